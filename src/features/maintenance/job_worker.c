/*-------------------------------------------------------------------------
 *
 * job_worker.c
 *		The worker that runs the maintenance jobs of one table owner.
 *
 * It is an index worker to the rest of the extension (ddl/index_jobs/concurrent_index.c): the
 * scheduler gives it a slot, and the apply worker cancels it when it is in the way.
 *
 * A job that locks writers out, such as VACUUM FULL, would then never get through a busy table. So
 * after a few attempts the job "insists": it makes the apply worker wait instead, as long as the
 * cluster can spare this member. If several members did that at once, a majority would lag and slow
 * the writer down. So a job needs the maintenance lock, a cluster-wide advisory lock, to insist or
 * to rewrite a table.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "ddl/ddl.h"
#include "ddl/index_jobs/concurrent_index.h"
#include "features/maintenance/maintenance_internal.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "member/permits.h"
#include "copy/tablesync.h"
#include "node/apply_conflict.h"
#include "node/node.h"
#include "node/remote/member_conn.h"
#include "node/remote/remote.h"
#include "rows/store/apply.h"

/* Members rely on each other to use the same name. */
extern PGDLLEXPORT void maintenance_job_main(Datum arg);

#define TURN_LOCK			"pg_quorum maintenance"

/* In this many attempts a job that locks writers out yields to the apply worker, before it insists. */
#define YIELDING_ATTEMPTS	3

/* Clients' queries would queue up behind a job that waits for its lock, so the job gives up early. */
#define LOCK_TIMEOUT_MS		1000

typedef struct MaintenanceJob
{
	int64		id;
	Oid			relid;
	int			attempts;		/* before this one */
	bool		rewrites;		/* VACUUM FULL or CLUSTER */
} MaintenanceJob;

static MemoryContext job_context;

/* In a further database: the session at home that holds the maintenance lock for us, or NULL. */
static PGconn *turn_holder = NULL;

static void
start_xact(void)
{
	jobworker_start_xact();
	MemoryContextSwitchTo(job_context);
}

static void
commit_xact(void)
{
	if (ActiveSnapshotSet())
		PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(job_context);
}

/* The cluster's locks exist only in the home database, so we log in there. */
static bool
take_turn_at_home(void)
{
	int			count;
	const NodeSqlAddress *members = node_sql_addresses(true, &count);

	for (int i = 0; i < count && turn_holder == NULL; i++)
	{
		StringInfoData conninfo;

		if (strcmp(members[i].name, quorum_node_name) != 0 || members[i].port == 0)
			continue;
		initStringInfo(&conninfo);
		appendStringInfoString(&conninfo, member_conninfo(&members[i]));
		conninfo_append(&conninfo, "dbname", quorum_database);
		conninfo_append(&conninfo, "client_encoding", "SQL_ASCII");
		turn_holder = member_connect_to(conninfo.data, members[i].name, members[i].password);
	}
	return turn_holder != NULL &&
		member_value(member_query(turn_holder, "SELECT quorum.try_advisory_lock('" TURN_LOCK "')"), 0, 0) != NULL;
}

/* Resets the session, which releases the maintenance lock and lets table syncs begin. */
static void
end_job(void)
{
	if (turn_holder != NULL)
		member_disconnect_all();
	turn_holder = NULL;
	frame_reset_session();
}

/*
 * Takes the maintenance lock. Returns false if another member has it, or if the cluster cannot be
 * asked. The lock is released by end_job(). A read-only member needs no lock, since it has no vote
 * and so delays no commit.
 */
static bool
take_turn(void)
{
	bool		is_ours;

	if (member_kind() == RAFT_KIND_READ_ONLY)
		return true;
	if (!member_may(NEED_SHARED_JOB))
		return false;
	start_xact();

	/* The function returns the lock's token, or NULL. */
	if (session_in_home_database())
		is_ours = internal_sql_value("SELECT quorum.try_advisory_lock($1)", SQL_TEXT(TURN_LOCK)) != NULL;
	else
		is_ours = take_turn_at_home();
	commit_xact();
	return is_ours;
}

/*
 * Replaces *job by the next one of that role, in the order of their numbers. Returns false if there
 * is none. A job that we have passed is left to the next worker, which begins with the first job
 * again.
 */
static bool
find_job(MaintenanceJob *job, const char *role, bool may_rewrite)
{
	List	   *found;
	char	  **row;

	start_xact();
	found = internal_sql_rows("SELECT * FROM quorum._next_maintenance_job($1::name, $2, $3)",
							  SQL_TEXT(role), SQL_BOOL(may_rewrite), SQL_INT8(job->id));
	commit_xact();
	if (found == NIL)
		return false;
	row = linitial(found);
	job->id = strtoi64(row[0], NULL, 10);
	job->relid = atooid(row[1]);
	job->attempts = pg_strtoint32(row[2]);
	job->rewrites = row[3][0] == 't';
	return true;
}

/*
 * REINDEX and CLUSTER take a name, which may have passed to another table while they waited for
 * their lock. The job would then count as done although its table is unchanged. The error has it
 * tried again.
 */
static void
require_same_table(const MaintenanceJob *job, const RangeVar *name)
{
	const Oid	relid = RangeVarGetRelid(name, NoLock, true);

	if (relid != job->relid && IndexGetRelation(relid, true) != job->relid)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("relation \"%s\" was renamed during the job", name->relname)));
}

/*
 * Runs a job's statement as if a client had sent it. VACUUM and the concurrent statements commit by
 * themselves, and so refuse to run through SPI.
 */
static void
run_statement(const MaintenanceJob *job, const char *statement)
{
	PlannedStmt *pstmt = makeNode(PlannedStmt);
	Node	   *stmt = linitial_node(RawStmt, pg_parse_query(statement))->stmt;

	/* The only DROP is the DROP INDEX CONCURRENTLY of a job CLEAN UP. */
	const bool	is_concurrent = IsA(stmt, DropStmt) ||
		(IsA(stmt, ReindexStmt) && maintenance_option_is(castNode(ReindexStmt, stmt)->params, "concurrently", true));
	const bool	locks_out_writers = job->rewrites || (IsA(stmt, ReindexStmt) && !is_concurrent);

	/* quorum._startable_maintenance leaves such jobs out, but a copy may have begun since we looked. */
	if ((job->rewrites || !IsA(stmt, VacuumStmt)) && !tablesync_try_to_keep_out())
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("another member is copying the databases of this one")));

	/* A job that rewrites has the maintenance lock already. */
	if (locks_out_writers && job->attempts >= YIELDING_ATTEMPTS && maintenance_member_is_spare() && (job->rewrites || take_turn()))
		conflict_maintenance_insists();

	/* With an OID, PostgreSQL leaves out the table's partitions, which have jobs of their own. */
	if (IsA(stmt, VacuumStmt))
		linitial_node(VacuumRelation, castNode(VacuumStmt, stmt)->rels)->oid = job->relid;
	pstmt->commandType = CMD_UTILITY;
	pstmt->utilityStmt = stmt;
	pstmt->stmt_location = -1;
	debug_query_string = statement;
	pgstat_report_activity(STATE_RUNNING, statement);
	WAIT_POINT("maintenance-job");

	start_xact();

	/*
	 * This call flushes the WAL of the applied entries, which commit asynchronously. VACUUM marks a
	 * page all-visible only if the commits of its rows are flushed.
	 */
	(void) replorigin_get_progress(ordercommit_origin(), true);

	/*
	 * A concurrent statement waits for older transactions by way of their locks, which must not
	 * time out.
	 */
	LockTimeout = is_concurrent ? 0 : LOCK_TIMEOUT_MS;
	ProcessUtility(pstmt, statement, false, PROCESS_UTILITY_TOPLEVEL, NULL, NULL, None_Receiver, NULL);
	if (IsA(stmt, ReindexStmt))
		require_same_table(job, castNode(ReindexStmt, stmt)->relation);
	else if (IsA(stmt, ClusterStmt))
		require_same_table(job, castNode(ClusterStmt, stmt)->relation);
	commit_xact();
	LockTimeout = 0;
}

/*
 * Three transactions, or more. The attempt is counted first, so that it counts even if the
 * statement fails.
 */
static void
run_job(const MaintenanceJob *job)
{
	const char *statement;

	/* By this name quorum._maintenance_state knows that the job is running. */
	pgstat_report_appname(psprintf("maintenance job " INT64_FORMAT, job->id));
	statement = jobworker_value("SELECT quorum._begin_maintenance_job($1)", SQL_INT8(job->id));

	/* There is no statement if the table is gone, or if nothing is left to run for the job. */
	if (statement != NULL)
		run_statement(job, statement);
	(void) jobworker_value("DELETE FROM quorum._maintenance_job WHERE job_id = $1",
						   SQL_INT8(job->id));
}

/*
 * Records the error, and when to try again. A job that was canceled or has met a lock has only
 * yielded, which is normal. Another error counts as a failure, of which quorum.health warns, but
 * not in the first attempt: the table may just have been dropped or renamed.
 */
static void
postpone_job(const MaintenanceJob *job, const ErrorData *error)
{
	const bool	has_yielded = error->sqlerrcode == ERRCODE_QUERY_CANCELED || error->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE ||
		ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_TRANSACTION_ROLLBACK;

	LockTimeout = 0;
	ereport(has_yielded ? DEBUG1 : LOG,
			(errcode(error->sqlerrcode),
			 errmsg("pg_quorum: maintenance job " INT64_FORMAT " has failed: %s", job->id, error->message),
			 error->detail != NULL ? errdetail_internal("%s", error->detail) : 0,
			 errhint("It will be tried again; see quorum.maintenance_jobs.")));
	(void) jobworker_value("SELECT quorum._postpone_maintenance_job($1, $2, $3)", SQL_INT8(job->id),
						   SQL_TEXT(error->message), SQL_BOOL(!has_yielded && job->attempts > 0));
}

static void
try_job(const MaintenanceJob *job)
{
	PG_TRY();
	{
		run_job(job);
	}
	PG_CATCH();
	{
		postpone_job(job, jobworker_catch(job_context));
	}
	PG_END_TRY();
	debug_query_string = NULL;
	conflict_maintenance_ends();
	MemoryContextReset(job_context);	/* until then, pgaudit refuses another statement */
	end_job();
	pgstat_report_appname("");
	pgstat_report_stat(false);
	pgstat_report_activity(STATE_IDLE, NULL);
}

/*
 * A worker that is terminated while it insists must withdraw that. Its slot in shared memory would
 * otherwise make the apply worker wait for the next process that gets the slot.
 *
 * VACUUM and the concurrent statements hold session locks between their transactions. PostgreSQL
 * releases those at exit only by aborting a transaction, so they would outlive a worker that ends
 * between two.
 */
static void
at_exit(int code, Datum arg)
{
	conflict_maintenance_ends();
	jobworker_unlock_at_exit(code, arg);
}

void
maintenance_job_main(Datum arg)
{
	const int64 end_us = node_monotonic_us() + JOBWORKER_TURN_US;
	bool		may_rewrite = true;
	MaintenanceJob job = {0};

	jobworker_begin_as(NULL, FRAME_QUERIES);
	job_context = AllocSetContextCreate(TopMemoryContext, "pg_quorum maintenance job", ALLOCSET_DEFAULT_SIZES);
	PortalContext = job_context;	/* VACUUM and REINDEX keep their state there */
	MemoryContextSwitchTo(job_context);

	/* Our statements are not to be replicated, nor to fire event triggers. */
	ddl_depth = 1;
	indexjob_is_worker = true;

	/*
	 * PostgreSQL evaluates an index as the owner of its table. If that owner is a superuser and a
	 * function of the index belongs to another role, the guard of lib/user_code.h would raise an
	 * error, and the job could never succeed. After this call the guard runs such a function as its
	 * own owner instead.
	 */
	user_code_act_for(BOOTSTRAP_SUPERUSERID);
	before_shmem_exit(at_exit, (Datum) 0);

	/*
	 * We give up our slot after JOBWORKER_TURN_US, since the jobs of other roles may be waiting for
	 * it. That time has nothing to do with the maintenance lock.
	 */
	while (member_may(NEED_JOB) && find_job(&job, MyBgworkerEntry->bgw_extra, may_rewrite))
	{
		/* While another member has the maintenance lock, we go on with the jobs that need none. */
		if (job.rewrites && !take_turn())
			may_rewrite = false;
		else
			try_job(&job);
		if (node_monotonic_us() > end_us)
			break;
	}
	proc_exit(0);
}
