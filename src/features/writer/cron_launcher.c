/*-------------------------------------------------------------------------
 *
 * cron_launcher.c
 *		Running pg_cron's launcher on the writer alone, as on a primary.
 *
 * Its table of jobs is replicated, and it is not enough that the other members
 * refuse writes: a job may have other effects, or connect to the writer's port.
 * So the launcher's process begins here, and waits until its member may write.
 * When that is over the writer worker ends it, and the postmaster starts the next.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "postmaster/postmaster.h"
#include "storage/ipc.h"
#include "utils/guc.h"

#include "compat.h"
#include "features/writer/writer_internal.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "lib/wait_point.h"
#include "node/databases/databases.h"
#include "node/starting.h"
#include "pg/worker_entry.h"

#define CRON_LIBRARY	"pg_cron"
#define CRON_LAUNCHER	"PgCronLauncherMain"
#define POLL_MS			100

extern PGDLLEXPORT void cron_launcher_main(Datum arg);
extern PGDLLEXPORT void cron_ports_main(Datum arg);

typedef struct CronShared
{
	/* Set by the launcher when its wait is over, and cleared by the process that ends it. */
	pg_atomic_uint32 launcher_pid;

	/* Cleared by the launcher, and set by the worker that it then starts, after its commit. */
	pg_atomic_uint32 ports_are_set;
} CronShared;

static CronShared *shared = NULL;

void
cron_launcher_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum cron launcher", sizeof(CronShared)))
		return;
	pg_atomic_init_u32(&shared->launcher_pid, 0);
	pg_atomic_init_u32(&shared->ports_are_set, false);
}

/* NULL unless pg_cron is loaded. */
static const char *
cron_database(void)
{
	return GetConfigOption("cron.database_name", true, false);
}

/* In a database that is not replicated, the jobs are local to each server. */
static bool
jobs_are_replicated(void)
{
	return cron_database() != NULL && database_name_is_replicated(cron_database());
}

/* Any database can become a replicated one while the server runs. */
void
cron_launcher_install(void)
{
	if (cron_database() != NULL)
		worker_entry_replace(CRON_LIBRARY, CRON_LAUNCHER, "cron_launcher_main");
}

/* ---------- the jobs' ports ---------- */

static List *
other_members_ports(void)
{
	const NodeStatus *status = node_status();
	List	   *ports = NIL;

	for (int i = 0; i < status->nmembers; i++)
	{
		int			port = (int) status->members[i].sql.port;

		if (port != 0 && port != PostPortNumber)
			ports = lappend_int(ports, port);
	}
	return ports;
}

/* A job connects to cron.host, at the port of the member that has scheduled it. */
static char *
set_ports(const char *unused)
{
	jobworker_start_xact();
	if (writer_is_here() && OidIsValid(get_extension_oid(CRON_LIBRARY, true)))
	{
		foreach_int(port, other_members_ports())
			(void) internal_sql_value("UPDATE cron.job SET nodeport = $1 WHERE nodeport = $2"
									  " AND nodename IN ('', 'localhost', current_setting('cron.host'))",
									  SQL_INT8(PostPortNumber), SQL_INT8(port));
	}
	jobworker_commit_xact();
	return NULL;
}

/* The launcher cannot look up the number of its database, so this worker begins at home. */
void
cron_ports_main(Datum arg)
{
	Oid			database;

	jobworker_begin();
	WAIT_POINT("cron-ports");
	jobworker_start_xact();
	database = get_database_oid(cron_database(), true);
	jobworker_commit_xact();
	if (database == MyDatabaseId)
		(void) set_ports(NULL);
	else if (OidIsValid(database))
		(void) database_visit(database, set_ports, "");
	pg_atomic_write_u32(&shared->ports_are_set, true);
}

/*
 * Gives pg_cron's jobs this member's port, since they connect to the one in their row. The
 * update needs another process: pg_cron will connect this one to the database, and a process can do
 * that only once.
 */
static void
point_jobs_here(void)
{
	BackgroundWorker worker;
	BackgroundWorkerHandle *handle;

	jobworker_describe(&worker, "pg_quorum cron ports", "cron_ports_main", BGW_NEVER_RESTART);
	worker.bgw_notify_pid = MyProcPid;
	pg_atomic_write_u32(&shared->ports_are_set, false);
	if (!writer_start_worker(&worker, &handle))
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("pg_quorum: out of background worker slots, so this member cannot take over the jobs of pg_cron"),
				 errhint("Raise max_worker_processes.")));
	(void) WaitForBackgroundWorkerShutdown(handle);

	/* The worker may have failed. The jobs would then connect to the former writer's port. */
	if (!pg_atomic_read_u32(&shared->ports_are_set))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pg_quorum: could not give the jobs of pg_cron the port of this member"),
				 errdetail("No job runs until a restart of the launcher has succeeded in that."),
				 errhint("If this repeats, see the error of worker \"%s\" in the server log.", worker.bgw_name)));
}

/* ---------- the launcher ---------- */

static bool
may_start_jobs(void)
{
	/* A server that joins gets the jobs before it learns of the writer. */
	return !jobs_are_replicated() ||
		(writer_is_single() ? writer_is_here() : !member_is(MEMBER_SYNCING));
}

void
cron_launcher_end_on_reader(void)
{
	uint32		pid = may_start_jobs() ? 0 : pg_atomic_exchange_u32(&shared->launcher_pid, 0);

	if (pid != 0)
		(void) end_process((int) pid);
}

static void
launcher_exits(int code, Datum arg)
{
	pg_atomic_write_u32(&shared->launcher_pid, 0);
}

void
cron_launcher_main(Datum arg)
{
	bgworker_main_type launcher = (bgworker_main_type) load_external_function(CRON_LIBRARY, CRON_LAUNCHER, true, NULL);

	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	while ((node_is_replaying() && jobs_are_replicated()) || !may_start_jobs())
		jobworker_wait(POLL_MS);

	end_process_watch_worker();
	before_shmem_exit(launcher_exits, (Datum) 0);
	pg_atomic_write_u32(&shared->launcher_pid, MyProcPid);
	if (writer_is_here() && jobs_are_replicated() && other_members_ports() != NIL)
		point_jobs_here();

	/* From here on, signals are for pg_cron's handlers. */
	BackgroundWorkerBlockSignals();
	CHECK_FOR_INTERRUPTS();
	launcher(arg);
}
