/*-------------------------------------------------------------------------
 *
 * sequence_feature.c
 *		What cluster-wide sequences register (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"
#include "features/sequence/sequence_blocks.h"
#include "features/sequence/sequences.h"
#include "features/sequence/sequences_internal.h"
#include "rows/log_command.h"
#include "xact_state/state.h"

static void
after_utility(Node *stmt, bool failed)
{
	if (failed)
		sequences_utility_failed();
	else
		sequences_after_utility(stmt);
}

static void
execute_utility(const Utility *u)
{
	if (IsA(u->pstmt->utilityStmt, AlterSeqStmt))
		sequences_alter(u);
	else if (!IsA(u->pstmt->utilityStmt, CopyStmt) || !sequences_copy(u))
		utility_execute(u);
}

static void
table_event(TableEvent event, Oid relid)
{
	if (event == TABLE_ADDED || event == TABLE_RESTARTED)
		sequences_note_table(relid);
	else if (event == TABLES_SYNCED || event == TABLES_OF_NEW_CLUSTER)
		sequence_blocks_drop(InvalidOid);	/* claimed before, elsewhere in the log */
	else if (event == TABLES_OF_DROPPED_DATABASE)
		sequence_blocks_forget_database(relid);
}

static bool
before_commit(void)
{
	sequence_direct_collect();
	sequences_before_commit();
	return false;
}

const LogCommandInfo claim_sequence_command = {"_claim_sequence",.is_preliminary = true};
const LogCommandInfo set_sequence_command = {"_set_sequence",.stands_alone = true};

static const LogCommandInfo *const log_commands[] = {&claim_sequence_command, &set_sequence_command, NULL};

/* A plain read draws nothing, until it meets a function that ends it. */
static void
before_query(QueryDesc *query, int eflags)
{
	if (xact.state != XACT_PLAIN_READ)
		sequence_direct_statement();
}

static void
object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if (access == OAT_FUNCTION_EXECUTE && xact.state >= XACT_ACTIVE)
		sequence_direct_statement();
	sequences_object_access(access, class_id, object_id);
}

static PlannedStmt *
before_utility(PlannedStmt *pstmt)
{
	sequence_direct_statement();
	return sequences_before_utility(pstmt);
}

static void
transaction_end(bool is_commit)
{
	sequences_transaction_end(is_commit);
	sequence_direct_transaction_end();
}

const Feature sequence_feature = {
	.shmem_init = sequence_blocks_shmem_init,
	.log_commands = log_commands,
	.before_query = before_query,
	.before_utility = before_utility,
	.after_utility = after_utility,
	.execute_utility = execute_utility,
	.object_access = object_access,
	.table_event = table_event,
	.relation_invalidated = sequences_relation_invalidated,
	.before_commit = before_commit,
	.before_prepare = sequence_direct_collect,
	.transaction_end = transaction_end,
	.locks_released = sequence_claims_after_end,
	.chores = sequence_chores,
};
