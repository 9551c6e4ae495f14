/*-------------------------------------------------------------------------
 *
 * lock_feature.c
 *		What the lock service registers (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/guc.h"

#include "feature.h"
#include "features/lock/lock.h"
#include "features/lock/sql/lock_sql.h"
#include "node/chore.h"
#include "rows/log_command.h"

int			quorum_lease_timeout_ms = 10000;
int			quorum_hot_row_time_ms = 30000;
int			quorum_max_locks = 100000;
int			quorum_max_locks_per_role = 10000;
int			quorum_lock_max_hold_ms = 0;
int			quorum_lock_delay_ms = 0;
int			quorum_max_lease_time_s = 24 * 3600;

static void
define_settings(void)
{
	DefineCustomIntVariable("quorum.lease_timeout",
							"Time after which the leader revokes the locks of a server that it has not heard from.",
							NULL,
							&quorum_lease_timeout_ms,
							10000, 1000, 3600 * 1000,
							PGC_SIGHUP,
							GUC_UNIT_MS,
							NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.hot_row_time",
							"How long after its last conflict between members a row is locked in the cluster.",
							"Counts if quorum.row_locks is adaptive. A conflict that the lock has prevented counts too.",
							&quorum_hot_row_time_ms, 30000, 1, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_locks",
							"Maximum number of locks, leases and waiting requests in the cluster; 0 means no limit.",
							"Counts on the leader.",
							&quorum_max_locks, 100000, 0, INT_MAX,
							PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_locks_per_role",
							"Maximum number of locks, leases and waiting requests of one role; 0 means no limit.",
							"Counts on the leader.",
							&quorum_max_locks_per_role, 10000, 0, INT_MAX,
							PGC_SIGHUP, 0, NULL, NULL, NULL);
	lock_pg_define_setting();
	DefineCustomIntVariable("quorum.lock_max_hold",
							"Longest time that a lock acquired from now on is held; 0 means no limit.",
							"After that the cluster revokes the lock, whatever its session is doing.",
							&quorum_lock_max_hold_ms, 0, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.lock_delay",
							"How long a lock stays unavailable after its holder has lost it; 0: no delay.",
							"Counts for locks acquired from now on that are taken away from their "
							"holder, not for those that are released.",
							&quorum_lock_delay_ms, 0, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_lease_time",
							"Upper limit for a lease's time to live and for quorum.lock_delay.",
							"This is how long a failed holder can block a lock.",
							&quorum_max_lease_time_s, 24 * 3600, 1, 30 * 24 * 3600,
							PGC_SUSET, GUC_UNIT_S, NULL, NULL, NULL);
}

static void
shmem_init(void)
{
	lock_shmem_init();
	lock_holds_shmem_init();
	hot_rows_shmem_init();
}

static void
before_query(QueryDesc *query, int eflags)
{
	if (query->plannedstmt->relationOids == NIL || (eflags & EXEC_FLAG_EXPLAIN_ONLY) != 0)
		return;
	lock_guard_before_query(query->plannedstmt);
	lock_snapshot_before_query(query->plannedstmt);
}

static PlannedStmt *
before_utility(PlannedStmt *pstmt)
{
	Node	   *stmt = pstmt->utilityStmt;

	if (IsA(stmt, CopyStmt))
		lock_snapshot_before_copy(castNode(CopyStmt, stmt));
	else if (IsA(stmt, TransactionStmt) && castNode(TransactionStmt, stmt)->kind == TRANS_STMT_COMMIT_PREPARED)
		lock_guard_before_commit_prepared(castNode(TransactionStmt, stmt)->gid);
	return pstmt;
}

static void
execute_utility(const Utility *u)
{
	utility_execute(u);
	lock_after_utility(u->pstmt->utilityStmt);
}

static void
object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	lock_pg_object_access(access, class_id, object_id);
	lock_fence_object_access(access, class_id, object_id);
}

static void
table_event(TableEvent event, Oid relid)
{
	if (event == TABLES_RELEASED)
		lock_fence_drop_all();
}

/*
 * Under quorum.row_locks = adaptive, a locking clause takes two locks. That in the log excludes
 * other clauses, as under auto. That of a hot row also makes changes without a clause wait. The
 * latter comes first, since a session that has locks in the log waits for it only briefly.
 */
static bool
lock_rows(const char *const *names, int n, RowLockCause cause, bool nowait)
{
	if (quorum_row_locks != QUORUM_ROW_LOCKS_ADAPTIVE)
		return lock_rows_take_all(names, n, cause, nowait);
	return hot_rows_take_all(names, n, cause == ROW_LOCK_FOR_SHARE, nowait) &&
		(cause == ROW_LOCK_CHANGE || lock_rows_take_all(names, n, cause, nowait));
}

static int
lock_free_rows(const char *const *names, int n, int wanted, RowLockCause cause, bool *taken)
{
	const int	done = lock_rows_take_free(names, n, wanted, cause, taken);

	for (int i = 0; i < done && quorum_row_locks == QUORUM_ROW_LOCKS_ADAPTIVE; i++)
		taken[i] = taken[i] && hot_rows_take_all(&names[i], 1, cause == ROW_LOCK_FOR_SHARE, true);
	return done;
}

static bool
before_commit(void)
{
	lock_rows_before_commit();
	return lock_guard_before_commit() || lock_fence_is_used();
}

static void
before_seal(void)
{
	uint64		last_token;

	lock_guard_before_seal();
	last_token = lock_rows_before_seal();
	if (last_token != 0)
		hot_rows_release_with_entry(lock_session_register(), last_token);
}

static void
decided(const NodeAnswer *answer)
{
	lock_guard_check_refused(answer);
	lock_fence_check_refused(answer);
}

static void
transaction_end(bool is_commit)
{
	lock_guard_transaction_end();
	lock_fence_transaction_end();
	if (!is_commit)
		hot_rows_transaction_end(false);
}

static void
committed(uint64 index)
{
	hot_rows_transaction_end(index != 0);
}

static void
subtransaction_end(int nest_level, bool is_commit)
{
	hot_rows_subtransaction_end(nest_level, is_commit);
	lock_subtransaction_end(nest_level, is_commit);
}

/* SQL functions send these, through quorum._submit_statement(). */
static const LogCommandInfo election_value_command = {"_election_value"};
static const LogCommandInfo token_base_command = {"_raise_token_base",.stands_alone = true,.for_witness = true};

static const LogCommandInfo *const log_commands[] = {
	&election_value_command, &token_base_command, NULL
};

static const Chore chores[] = {
	{
		.name = "close the leases of dropped roles",
		.worker = CHORE_IN_HOUSEKEEPER,
		.if_sql = "SELECT FROM quorum._dropped_leases LIMIT 1",
		.sql = "SELECT count(quorum.lease_close(lease)) FROM quorum._dropped_leases",
	},
	{0}
};

const Feature lock_feature = {
	.define_settings = define_settings,
	.shmem_init = shmem_init,
	.entry_kind = &lock_entries,
	.log_commands = log_commands,
	.before_query = before_query,
	.before_utility = before_utility,
	.execute_utility = execute_utility,
	.after_utility = lock_fence_after_utility,
	.object_access = object_access,
	.table_event = table_event,
	.lock_rows = lock_rows,
	.lock_free_rows = lock_free_rows,
	.before_commit = before_commit,
	.before_seal = before_seal,
	.decided = decided,
	.before_prepare = lock_pre_prepare,
	.subtransaction_end = subtransaction_end,
	.transaction_end = transaction_end,
	.committed = committed,
	.locks_released = lock_rows_transaction_end,
	.chores = chores,
};
