/*-------------------------------------------------------------------------
 *
 * maintenance.c
 *		The maintenance worker: periodic work that has to wait for the disk.
 *
 * It renews the clocks' persisted bounds, appends to the transaction status
 * log (src/features/reads/55_xact_status.sql), enforces
 * quorum.xact_status_retention and quorum.max_schema_log_size, compares schemas and rows, and
 * deletes staged rows (rows/existing_rows.c) and dropped databases. A long statement here cannot
 * endanger the clocks: a tick that reaches its bound renews it.
 *
 * In a further database it does the same chores by a visit, when the database's survey asks for
 * one (node/databases/surveyed.h).
 *
 * The Raft log is truncated only up to the archived index, which is published
 * after the WAL of a batch is flushed, and its keys are saved for old transactions
 * (rows/key_history.c). All other state is in tables, so a crash
 * loses nothing.
 *
 * The clocks also work without a cluster and without quorum.database. The
 * worker therefore connects only when this server has become a member.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/interrupt.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "databases/local_database.h"
#include "feature.h"
#include "lib/disk_reserve.h"
#include "repair/heal.h"
#include "compare/schema_check.h"
#include "node/databases/surveyed.h"
#include "compare/verify_background.h"
#include "node/clock/clock_shmem.h"
#include "features/reads/xact_status_sql.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "copy/tablesync.h"
#include "node/databases/databases.h"
#include "node/remote/sql_probe.h"
#include "node/node.h"
#include "node/version.h"
#include "rows/key_history.h"
#include "rows/large/staged_rows.h"

#define BATCH_ENTRIES	65536
#define BATCH_KEYS		1000
#define RESTART_S		1
#define RETRY_US		(2 * USECS_PER_SEC)
#define MIN_EXPIRE_US	(USECS_PER_SEC / 2)
#define MAX_EXPIRE_US	(10 * USECS_PER_MINUTE)

/*
 * Table sync and leave_cluster() empty the table; no concurrent batch may survive that.
 * Any role could keep us from a stronger mode (rows/private_lock.c).
 */
#define LOCK_STATUS_LOG	"LOCK quorum.xact_status_log IN SHARE UPDATE EXCLUSIVE MODE; "

#define PRUNE_SCHEMA_LOG	"SELECT quorum._prune_schema_log()"
#define TRIM_COMMIT_TIMES	"WITH old AS (DELETE FROM quorum._commit_time WHERE committed < " \
	"(SELECT max(committed) - interval '10 min' FROM quorum._commit_time)) SELECT 0"
#define EXPIRE_STAGED_ROWS	"SELECT quorum._expire_staged_rows(%u)"

static void
maintenance_connect(void)
{
	static const char *const settings[][2] = {
		{"quorum.commit_timeout", "10s"},
		{"lock_timeout", "500ms"},
	};

	jobworker_begin();
	frame_fix_settings(settings, lengthof(settings));
}

/* Run statements in one transaction; the last returns a number. Returns an error message, or NULL. */
static const char *
maintenance_run(const char *sql, uint64 *result)
{
	MemoryContext context = CurrentMemoryContext;
	const char *volatile error = NULL;

	PG_TRY();
	{
		SavedRole	saved;

		jobworker_start_xact();
		pgstat_report_activity(STATE_RUNNING, sql);
		internal_sql_begin(&saved);
		internal_sql_execute(sql);
		*result = strtou64(internal_sql_text(0, 1), NULL, 10);
		internal_sql_end(&saved);
		jobworker_commit_xact();
	}
	PG_CATCH();
	{
		error = jobworker_catch(context)->message;
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	pgstat_report_stat(false);
	pgstat_report_activity(STATE_IDLE, NULL);
	return error;
}

/* Append a batch if one is full or wanted. True: there may be more. */
static bool
maintenance_archive(int64 now_us)
{
	static int64 retry_us = 0;
	static int64 next_log_us = 0;
	uint64		archived = node_archived_index();
	uint64		applied = node_applied_index();
	uint64		end;
	const char *error;

	if (now_us < retry_us || applied <= archived ||
		(applied - archived < BATCH_ENTRIES && node_archive_wanted() <= archived))
		return false;
	error = maintenance_run(psprintf(LOCK_STATUS_LOG "INSERT INTO quorum.xact_status_log "
									 "SELECT * FROM quorum._xact_status_tail(" UINT64_FORMAT "); "
									 "SELECT quorum._xact_status_end()",
									 Min(applied, Max(archived, node_log_first_index()) + BATCH_ENTRIES)), &end);
	if (error == NULL)
	{
		key_history_save(Max(archived + 1, node_log_first_index()), end);
		node_set_archived_index(end);
		WAIT_POINT("archived");
		return end > archived;
	}
	retry_us = now_us + RETRY_US;
	if (now_us >= next_log_us)
	{
		next_log_us = now_us + USECS_PER_MINUTE;
		ereport(LOG,
				(errmsg("pg_quorum: could not write the transaction status log: %s", error),
				 errdetail("The Raft log is not truncated until this succeeds.")));
	}
	return false;
}

/*
 * Idempotency keys are deleted by a replicated transaction, so that they expire at the same
 * log index everywhere. Failures (no quorum, a conflict) are left to the next round. True:
 * there may be more.
 */
static bool
maintenance_expire(void)
{
	char	   *before = psprintf("now() - interval '%d s'", quorum_xact_status_retention_s);
	uint64		count;

	(void) maintenance_run(psprintf(LOCK_STATUS_LOG "SELECT 0 FROM quorum._xact_status_expire(%s)", before), &count);
	(void) maintenance_run(PRUNE_SCHEMA_LOG, &count);
	(void) maintenance_run(TRIM_COMMIT_TIMES, &count);
	if (surveys_are_kept())
		(void) maintenance_run("SELECT count(quorum._visit_in_turn(0, ARRAY[database], $$" PRUNE_SCHEMA_LOG "; " TRIM_COMMIT_TIMES "$$)) "
							   "FROM quorum._surveyed WHERE needs_trimming", &count);
	return member_leads() &&
		maintenance_run(psprintf("WITH expired AS (DELETE FROM quorum.idempotency WHERE (role, key) IN ("
								 "SELECT role, key FROM quorum.idempotency WHERE committed_at < %s "
								 "ORDER BY committed_at LIMIT %d) RETURNING 1) SELECT count(*) FROM expired",
								 before, BATCH_KEYS), &count) == NULL && count == BATCH_KEYS;
}

/* Runs no query while there are no staged rows and the log is idle. True: there may be more. */
static bool
maintenance_expire_staged_rows(int64 now_us)
{
	static uint64 empty_at_index = 0;
	static int64 next_us = 0;
	uint64		applied = node_applied_index();
	uint64		count = 1;

	if (applied == empty_at_index || now_us < next_us)
		return false;
	(void) maintenance_run("SELECT EXISTS (TABLE quorum.staged_rows)::int", &count);
	if (count == 0)
		empty_at_index = applied;
	else if (maintenance_run(psprintf(EXPIRE_STAGED_ROWS, node_id()), &count) == NULL && count > 0)
	{
		staging_await_members(node_applied_index(), now_us);
		return true;
	}
	next_us = now_us + MIN_EXPIRE_US;
	return false;
}

/* Deletes expired staged rows in one further database. Returns true if there were any. */
static bool
maintenance_expire_further_staged_rows(int64 now_us)
{
	static uint32 turn = 0;
	static int64 next_us = 0;
	const char *chore;
	uint64		count;

	if (now_us < next_us || !surveys_are_kept())
		return false;
	chore = surveyed_chore(&turn, "has_staged_rows", psprintf("'" EXPIRE_STAGED_ROWS "'", node_id()));
	if (maintenance_run(psprintf("SELECT %s", chore), &count) == NULL && count > 0)
	{
		staging_await_members(node_applied_index(), now_us);
		return true;
	}
	next_us = now_us + RETRY_US;
	return false;
}

/* A check that fails, for lack of a quorum say, is left to the next round. */
static void
maintenance_check_schemas(void)
{
	const char *sql = schema_check_due();
	const char *error;
	uint64		count = 0;

	if (sql == NULL)
		return;
	error = maintenance_run(sql, &count);
	if (error != NULL)
		ereport(LOG, (errmsg("pg_quorum: could not compare the members' schemas: %s", error)));
	schema_check_done(count);
}

/* A step that fails says so in quorum.verify_progress. Without a quorum it cannot, and is repeated. */
static void
maintenance_compare_rows(long *sleep_ms)
{
	const char *sql = verify_background_due(sleep_ms);
	const char *error;
	uint64		steps;

	if (sql != NULL && (error = maintenance_run(sql, &steps)) != NULL)
		ereport(LOG, (errmsg("pg_quorum: could not compare the members' rows: %s", error)));
}

static void
maintenance_probe(void)
{
	const char *sql = sql_probe_due();
	uint64		failures;

	if (sql != NULL)
		(void) maintenance_run(sql, &failures);
}

/*
 * Each removal forces a checkpoint. One that fails is repeated later. A last round follows when the
 * further databases have ceased to be replicated, since a drop may have come just before that.
 */
static void
maintenance_remove_databases(int64 now_us)
{
	static int64 next_us = 0;
	static bool is_due = false;
	MemoryContext context = CurrentMemoryContext;

	is_due |= databases_are_all();
	if (!is_due || !OidIsValid(MyDatabaseId) || member_is(MEMBER_SYNCING) || now_us < next_us)
		return;
	is_due = databases_are_all();
	PG_TRY();
	{
		databases_remove_leftovers();
		next_us = now_us + MIN_EXPIRE_US;
	}
	PG_CATCH();
	{
		const char *error = jobworker_catch(context)->message;

		ereport(LOG, (errmsg("pg_quorum: could not remove the files of a dropped database: %s", error)));
		next_us = now_us + USECS_PER_MINUTE;
	}
	PG_END_TRY();
}

void
maintenance_main(Datum arg)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "pg_quorum maintenance", ALLOCSET_SMALL_SIZES);
	int64		expire_us = 0;

	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	version_await_verdict();
	node_maintenance_ready();

	for (;;)
	{
		long		sleep_ms = clock_maintain();
		int64		now_us = node_monotonic_us();

		FEATURES_CALL(maintain);
		if (jobworker_reload_config())
			expire_us = 0;
		if (member_may(NEED_JOB))
		{
			if (!OidIsValid(MyDatabaseId))
				maintenance_connect();
			MemoryContextSwitchTo(context);
			disk_reserve_keep(member_is(MEMBER_WITNESS) ? 0 : (uint64) quorum_reserved_space_mb * 1024 * 1024);
			WAIT_POINT("archiving");
			if (maintenance_archive(now_us) || maintenance_expire_staged_rows(now_us) ||
				maintenance_expire_further_staged_rows(now_us))
				sleep_ms = 0;
			if (now_us >= expire_us && maintenance_expire())
				sleep_ms = 0;
			else if (now_us >= expire_us)
				expire_us = now_us + Max(Min(quorum_xact_status_retention_s * USECS_PER_SEC / 10, MAX_EXPIRE_US),
										 MIN_EXPIRE_US);
			key_history_trim();
			maintenance_check_schemas();
			maintenance_compare_rows(&sleep_ms);
			maintenance_probe();
			heal_work();
		}
		else
			node_set_archived_index(0); /* the table may be replaced */
		MemoryContextSwitchTo(context);
		maintenance_remove_databases(now_us);
		MemoryContextSwitchTo(TopMemoryContext);
		MemoryContextReset(context);
		node_pause(sleep_ms);
	}
}

void
maintenance_register_worker(void)
{
	BackgroundWorker worker;

	jobworker_describe(&worker, "pg_quorum maintenance", "maintenance_main", RESTART_S);
	RegisterBackgroundWorker(&worker);
}
