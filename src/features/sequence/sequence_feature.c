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
	if (!IsA(u->pstmt->utilityStmt, CopyStmt) || !sequences_copy(u->pstmt, u->query, u->env, u->qc))
		utility_execute(u);
}

static void
table_event(TableEvent event, Oid relid)
{
	if (event == TABLE_ADDED || event == TABLE_RESTARTED)
		sequences_note_table(relid);
	else if (event == TABLES_SYNCED)
		sequence_blocks_drop(InvalidOid);	/* claimed before, elsewhere in the log */
}

static bool
before_commit(void)
{
	sequences_before_commit();
	return false;
}

const LogCommandInfo claim_sequence_command = {"_claim_sequence"};
const LogCommandInfo set_sequence_command = {"_set_sequence",.stands_alone = true};

static const LogCommandInfo *const log_commands[] = {&claim_sequence_command, &set_sequence_command, NULL};

const Feature sequence_feature = {
	.shmem_size = sequence_blocks_shmem_size,
	.shmem_init = sequence_blocks_shmem_init,
	.log_commands = log_commands,
	.before_utility = sequences_before_utility,
	.after_utility = after_utility,
	.execute_utility = execute_utility,
	.object_access = sequences_object_access,
	.table_event = table_event,
	.relation_invalidated = sequences_relation_invalidated,
	.before_commit = before_commit,
	.transaction_end = sequences_transaction_end,
};
