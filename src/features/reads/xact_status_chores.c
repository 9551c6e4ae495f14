/*-------------------------------------------------------------------------
 *
 * xact_status_chores.c
 *		Writing the transaction status log, and enforcing quorum.xact_status_retention.
 *
 * The maintenance worker appends the statuses of applied entries to quorum.xact_status_log
 * (55_xact_status.sql). The Raft log is truncated only up to the archived index, which is
 * published after the WAL of a batch is flushed, and its keys are saved for old transactions
 * (rows/key_history.c). All other state is in tables, so a crash loses nothing.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/reads/read.h"
#include "lib/wait_point.h"
#include "rows/key_history.h"

#define BATCH_ENTRIES	65536
#define BATCH_KEYS		1000
#define MIN_EXPIRE_MS	500
#define MAX_EXPIRE_MS	(10 * 60 * 1000)

/*
 * Table sync and leave_cluster() empty the table; no concurrent batch may survive that.
 * Any role could keep us from a stronger mode (rows/private_lock.c).
 */
#define LOCK_STATUS_LOG	"LOCK quorum.xact_status_log IN SHARE UPDATE EXCLUSIVE MODE; "

/* Appends a batch if one is full, or if the Raft worker wants to truncate its log. */
static void
archive(ChoreRun *run)
{
	uint64		archived;
	uint64		applied;
	uint64		end;

	WAIT_POINT("archiving");
	archived = node_archived_index();
	applied = node_applied_index();
	if (applied <= archived ||
		(applied - archived < BATCH_ENTRIES && node_archive_wanted() <= archived))
		return;
	end = Min(applied, Max(archived, node_log_first_index()) + BATCH_ENTRIES);
	end = chore_sql(run, psprintf(LOCK_STATUS_LOG "INSERT INTO quorum.xact_status_log "
								  "SELECT * FROM quorum._xact_status_tail(" UINT64_FORMAT "); "
								  "SELECT quorum._xact_status_end()", end));
	key_history_save(Max(archived + 1, node_log_first_index()), end);
	node_set_archived_index(end);
	WAIT_POINT("archived");
	run->has_more = end > archived;
}

/* While the member runs no jobs, its table may be replaced. */
static void
forget_archive(void)
{
	node_set_archived_index(0);
}

/* The period is a tenth of the retention. */
static bool
plan_expiry(ChoreRun *run)
{
	const int64 tenth_ms = quorum_xact_status_retention_s * INT64CONST(100);

	run->period_ms = Max(Min(tenth_ms, MAX_EXPIRE_MS), MIN_EXPIRE_MS);
	return true;
}

static void
expire_statuses(ChoreRun *run)
{
	(void) chore_sql(run, psprintf(LOCK_STATUS_LOG "SELECT 0 FROM "
								   "quorum._xact_status_expire(now() - interval '%d s')",
								   quorum_xact_status_retention_s));
}

/* A replicated transaction deletes the keys, so they expire at the same log index everywhere. */
static void
expire_keys(ChoreRun *run)
{
	const char *sql = psprintf("WITH expired AS (DELETE FROM quorum.idempotency "
							   "WHERE (role, key) IN (SELECT role, key FROM quorum.idempotency "
							   "WHERE committed_at < now() - interval '%d s' "
							   "ORDER BY committed_at LIMIT %d) RETURNING 1) "
							   "SELECT count(*) FROM expired",
							   quorum_xact_status_retention_s, BATCH_KEYS);

	run->has_more = chore_sql(run, sql) == BATCH_KEYS;
}

const Chore xact_status_chores[] = {
	{
		.name = "write the transaction status log",
		.needs = CHORE_NEEDS(JOB),
		.retry_ms = 2000,
		.otherwise = forget_archive,
		.run = archive,
		.detail = "The Raft log is not truncated until this succeeds.",
	},
	{
		.name = "delete expired statuses of transactions",
		.needs = CHORE_NEEDS(JOB),
		.after_reload = true,
		.plan = plan_expiry,
		.run = expire_statuses,
		.is_quiet = true,
	},
	{
		.name = "delete expired idempotency keys",
		.needs = CHORE_NEEDS(JOB),
		.on_leader = true,
		.after_reload = true,
		.plan = plan_expiry,
		.run = expire_keys,
		.is_quiet = true,
	},
	{0}
};
