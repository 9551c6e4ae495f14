/*-------------------------------------------------------------------------
 *
 * reads_feature.c
 *		What read and write levels, tokens and transaction statuses register (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"
#include "features/async/async.h"
#include "features/reads/idempotency.h"
#include "features/reads/read.h"
#include "features/reads/token.h"
#include "rows/log_command.h"

static void
define_settings(void)
{
	read_define_settings();
	write_define_settings();
	idempotency_define_settings();
	xact_status_define_settings();
}

/* COMMIT PREPARED seals no write set, and no table can be read when its token is made. */
static PlannedStmt *
before_utility(PlannedStmt *pstmt)
{
	Node	   *stmt = pstmt->utilityStmt;

	if (IsA(stmt, TransactionStmt) && castNode(TransactionStmt, stmt)->gid != NULL && read_level_applies())
		(void) token_key_load();
	return pstmt;
}

static void
execute_utility(const Utility *u)
{
	Node	   *stmt = u->pstmt->utilityStmt;
	Utility		served = *u;

	served.dest = read_before_utility(stmt, u->context, u->dest);
	utility_execute(&served);
	read_after_utility(stmt, u->context);
	read_note_schema_change(stmt);
}

/* The commit of changes to asynchronous tables gives a token, although it has no entry. */
static bool
before_commit(void)
{
	idempotency_before_commit(async_has_written());
	if (async_has_written())
		token_before_commit();
	return false;
}

/* The entry stands even if the local commit fails. */
static void
decided(const NodeAnswer *answer)
{
	if (answer->verdict == NODE_COMMITTED)
		token_entry_decided(answer->index, answer->timestamp);
}

static void
transaction_end(bool is_commit)
{
	if (is_commit)
		return;
	idempotency_transaction_end();
	token_aborted();
}

static void
committed(uint64 index)
{
	HlcWord		written = async_commit_reading();

	if (index != 0)
		write_level_committed(index);
	if (written != 0)
	{
		token_add_mark((UnsentMark) {node_id(), written});
		write_level_written(written);
	}
	idempotency_committed(index != 0);
	idempotency_transaction_end();

	/* Must come last, to report a token that includes all of the above. */
	token_committed();
}

static void
table_event(TableEvent event, Oid relid)
{
	if (event == TABLES_OF_NEW_CLUSTER)
		xact_status_begin_cluster();
	if (event == TABLES_OPENED || event == TABLES_SYNCED)
		token_key_share();
}

const LogCommandInfo set_token_key_command = {"_set_token_key"};

static const LogCommandInfo *const log_commands[] = {&set_token_key_command, NULL};

const Feature reads_feature = {
	.define_settings = define_settings,
	.shmem_init = token_key_shmem_init,
	.log_commands = log_commands,
	.before_query = read_before_query,
	.skips_change = idempotency_skips_change,
	.before_utility = before_utility,
	.execute_utility = execute_utility,
	.object_access = read_object_access,
	.relation_invalidated = token_key_relation_invalidated,
	.table_event = table_event,
	.lease_got_lock = token_saw,
	.before_commit = before_commit,
	.before_seal = token_before_propose,
	.before_proposal = write_before_proposal,
	.decided = decided,
	.subtransaction_end = idempotency_subtransaction_end,
	.transaction_end = transaction_end,
	.committed = committed,
	.locks_released = write_locks_released,
	.xact_id_code = xact_id_code,
	.chores = xact_status_chores,
};
