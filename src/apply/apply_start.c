/*-------------------------------------------------------------------------
 *
 * apply_start.c
 *		What the apply worker needs before its first entry: an extension of a version that it can
 *		run, and the index that the tables have reached.
 *
 * Each entry must take effect exactly once. If we began too early in the log, we would repeat
 * entries, and if too late, lose some. The index comes from our replication origin, which each
 * entry's commit record advances, so that it is right after any crash. This file handles the cases
 * in which the replication origin alone is not enough:
 *
 * - Some commits of version 1.3 carry their index in quorum._own_commit instead.
 * - The replication origin has been dropped, although the tables have entries. We cannot know
 *   which, so we apply nothing, and report that.
 * - There is no log, as after pg_upgrade. The new log must then begin above the old one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <time.h>
#include <unistd.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "commands/extension.h"
#include "replication/origin.h"
#include "storage/ipc.h"
#include "utils/snapmgr.h"

#include "rows/store/apply.h"
#include "apply/apply_worker.h"
#include "lib/background_job.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "rows/tables.h"

#define WAIT_EXTENSION_MS	200
#define WAIT_PROGRESS_MS	2000
#define INDEX_EPOCH_S		1577836800	/* 2020-01-01 */
#define ENTRIES_PER_S		10000	/* indexes have 44 bits (writeset_build.c) */

static RepOriginId origin = InvalidRepOriginId;

bool
apply_extension_exists(void)
{
	bool		exists;

	StartTransactionCommand();
	exists = OidIsValid(get_extension_oid("pg_quorum", true));
	CommitTransactionCommand();
	return exists;
}

static void
run_statement(void *sql)
{
	(void) internal_sql_get_result(sql);
}

/*
 * DROP EXTENSION leaves the objects that an extension cannot own: our roles and our replication
 * origin. They are dropped when this process starts, so also after a crash. The replication origin
 * goes last, and so shows that this is still to do.
 */
static void
clean_up_after_extension(void)
{
	static const char *const statements[] = {
		"DROP ROLE IF EXISTS quorum_member", "DROP ROLE IF EXISTS quorum_admin",
		("SELECT pg_replication_origin_drop(roname) FROM pg_replication_origin "
		 "WHERE roname ^@ 'pg_quorum prepared '")
	};

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	if (replorigin_by_name(REPLICATION_ORIGIN_NAME, true) != InvalidRepOriginId && node_has_no_cluster())
	{
		for (int i = 0; i < lengthof(statements); i++)
		{
			/* A role may still own objects or have privileges, which must not stop the rest. */
			ErrorData  *edata = subxact_try(run_statement, unconstify(char *, statements[i]));

			if (edata != NULL)
				ereport(LOG, (errmsg("pg_quorum: a role stays behind: %s", edata->message)));
		}
		replorigin_drop_by_name(REPLICATION_ORIGIN_NAME, true, false);
		node_forget_progress();
	}
	PopActiveSnapshot();
	CommitTransactionCommand();
}

/* Exit, not to be started again, if this library cannot run the catalog. */
static void
compare_versions(void)
{
	VersionVerdict verdict = cluster_version_read();

	version_publish_verdict(verdict);
	if (verdict == VERSION_FITS)
		return;
	node_apply_not_ready(NULL);
	proc_exit(0);
}

static void
wait_for_extension(void)
{
	bool		said = false;

	/* Report the reason, and clean up, only once. */
	while (!apply_extension_exists())
	{
		if (!said)
		{
			char		reason[NODE_DETAIL_LEN];

			snprintf(reason, sizeof(reason), "extension pg_quorum is missing in database \"%s\" (quorum.database)",
					 quorum_database);
			node_apply_not_ready(reason);
			clean_up_after_extension();
			if (member_may(NEED_MEMBERSHIP))
				ereport(LOG,
						(errmsg("pg_quorum: extension pg_quorum is missing in database \"%s\"",
								quorum_database),
						 errhint("Create it there, or change quorum.database.")));
			said = true;
		}
		jobworker_wait(WAIT_EXTENSION_MS);
	}

	/* The extension has just been created, perhaps in a version that we cannot run. */
	if (said)
	{
		node_apply_detail(NULL);
		compare_versions();
	}
}

/* A cluster without replicated tables leaves only its version in the database. */
static bool
has_cluster_version(void)
{
	return internal_sql_has_rows(relid_by_name("quorum", "_version"));
}

/*
 * Determine the applied index when there is no log. Replicated tables, or the version of
 * a cluster, can then only have come through pg_upgrade, which keeps neither log nor origin. Log
 * indexes serve as fencing tokens, so the new log must start above every index
 * of the old one. We derive such an index from the current time, which is safe
 * if the cluster averaged fewer than ENTRIES_PER_S entries per second.
 */
static uint64
progress_without_log(uint64 progress)
{
	uint64		begins = 0;
	bool		has_tables;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	has_tables = internal_sql_has_rows(tables_catalog_oid());
	if (has_tables || has_cluster_version())
		begins = progress != 0 ? progress : (uint64) (time(NULL) - INDEX_EPOCH_S) * ENTRIES_PER_S;
	if (!has_tables)			/* log indexes may be used again */
		(void) internal_sql_get_result("DELETE FROM quorum.xact_status_log; "
									   "DELETE FROM quorum._schema_log; "
									   "DELETE FROM quorum._own_commit");
	PopActiveSnapshot();
	if (begins != progress)
	{
		replorigin_advance(origin, begins, InvalidXLogRecPtr, true, true);
		XLogFlush(XactLastRecEnd);
	}
	CommitTransactionCommand();
	return begins;
}

/*
 * Do the tables show entries of the log, although the origin does not? It was
 * dropped then, and applying from the start would repeat them.
 */
static bool
progress_is_lost(void)
{
	bool		is_lost;

	jobworker_start_xact();
	origin = replorigin_by_name(REPLICATION_ORIGIN_NAME, true);
	is_lost = (origin == InvalidRepOriginId || replorigin_get_progress(origin, false) == 0) &&
		access(node_log_dir(), F_OK) == 0 && !node_tablesync_is_marked() &&
		(has_cluster_version() || internal_sql_has_rows(tables_catalog_oid()));
	jobworker_commit_xact();
	return is_lost;
}

static void
wait_for_progress(void)
{
	const char *reason = "does not know which entries its tables have: replication origin \"" REPLICATION_ORIGIN_NAME "\" is missing or empty";

	if (!progress_is_lost())
		return;
	node_apply_stopped(1, reason);
	ereport(WARNING,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("pg_quorum: the apply worker %s", reason),
			 errhint("Give this server a new data directory, and let it join with replace => true.")));
	while (progress_is_lost())
		jobworker_wait(WAIT_PROGRESS_MS);
	node_apply_stopped(0, NULL);
}

/* Return the index up to which the local tables reflect the log. */
static uint64
find_progress(void)
{
	char	   *log_dir = node_log_dir();
	uint64		progress;

	StartTransactionCommand();
	origin = replorigin_by_name(REPLICATION_ORIGIN_NAME, true);
	if (origin == InvalidRepOriginId)
		origin = replorigin_create(REPLICATION_ORIGIN_NAME);
	CommitTransactionCommand();

	progress = replorigin_get_progress(origin, false);

	/*
	 * These corrections are for the server's start. If only this worker has restarted, the progress
	 * in memory is right.
	 */
	if (progress != 0 && pg_atomic_read_u32(&apply_shared->announced) == 0)
	{
		jobworker_start_xact();
		progress = strtou64(internal_sql_value("SELECT greatest(max(entry), $1) "
											   "FROM quorum._own_commit", SQL_INT8(progress)),
							NULL, 10);
		replorigin_advance(origin, progress, InvalidXLogRecPtr, false, false);
		jobworker_commit_xact();
	}
	if (access(log_dir, F_OK) != 0 && pg_atomic_read_u32(&apply_shared->announced) == 0)
		progress = progress_without_log(progress);
	pfree(log_dir);
	return progress;
}

uint64
apply_find_start(RepOriginId *origin_id)
{
	uint64		progress;

	compare_versions();
	wait_for_extension();
	wait_for_progress();
	progress = find_progress();
	*origin_id = origin;
	return progress;
}
