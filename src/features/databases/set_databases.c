/*-------------------------------------------------------------------------
 *
 * set_databases.c
 *		Choosing which databases are replicated: by quorum.set_databases(), or when the cluster is founded.
 *
 * A change has two log entries, with the work in each database between them. If it
 * is canceled there, or the server crashes, a worker finishes it. The process that
 * works on a change holds a lock.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "storage/ipc.h"

#include "features/databases/databases_internal.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/commit_queue.h"
#include "lib/internal_sql.h"
#include "member/mode_choice.h"
#include "node/node.h"
#include "node/status.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "settings.h"

PG_FUNCTION_INFO_V1(quorum_set_databases);

PGDLLEXPORT void set_databases_worker_main(Datum arg);

/* Keeps other processes from changing the mode until this transaction ends. False: it would have had to wait. */
static bool
lock_mode(bool waits)
{
	const LOCKTAG tag = commit_queue_tag(QUEUE_OF_MODE_CHANGES, 0);

	return LockAcquire(&tag, ExclusiveLock, false, !waits) != LOCKACQUIRE_NOT_AVAIL;
}

static void
finish_change(void)
{
	if (mode_current() == DATABASES_FOUNDING)
		founding_finish();
	else if (mode_current() == DATABASES_RELEASING)
		releasing_finish();
}

/* ---------- resuming ---------- */

bool
set_databases_plan_resume(ChoreRun *run)
{
	return (mode_current() == DATABASES_FOUNDING || mode_current() == DATABASES_RELEASING) &&
		writer_is_here();
}

void
set_databases_worker_main(Datum arg)
{
	jobworker_begin();
	jobworker_start_xact();
	if (lock_mode(false))
		finish_change();
	jobworker_commit_xact();
	proc_exit(0);
}

void
set_databases_resume(void)
{
	static BackgroundWorkerHandle *handle = NULL;

	(void) jobworker_ensure(&handle, WORKER_TYPE_PREFIX "databases worker",
							"set_databases_worker_main");
}

/* ---------- changing ---------- */

static void
refuse_all_writers(const char *hint)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("replicating all databases requires one writer"),
			 errhint("%s", hint)));
}

/* The databases are changed outside the log, so no other member may have a copy of them. */
static void
require_only_copy(void)
{
	const NodeStatus *status = node_status();
	StringInfoData others;

	initStringInfo(&others);
	for (int i = 0; i < status->nmembers; i++)
	{
		if (status->members[i].id != node_id() && status->members[i].kind != RAFT_KIND_WITNESS)
			appendStringInfo(&others, "%s\"%s\"", others.len > 0 ? ", " : "", status->members[i].name);
	}
	if (others.len > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot change which databases are replicated while other members have tables"),
				 errdetail("These members have tables: %s.", others.data),
				 errhint("Remove them with quorum.remove_member(), and let them join again afterwards.")));
}

/* The worker that calls add_database() in the home database would wait for us, and we for that worker. */
static bool
has_locked_tables(void)
{
	return internal_sql_value("SELECT 1 FROM pg_locks JOIN pg_class c ON c.oid = relation "
							  "WHERE pid = pg_backend_pid() AND c.oid >= 16384 "
							  "AND relkind IN ('r', 'p') AND relpersistence = 'p' "
							  "AND relnamespace <> 'quorum'::regnamespace "
							  "AND NOT relname ^@ 'pg_quorum_' LIMIT 1") != NULL;
}

static void
report_deferral(void)
{
	ereport(NOTICE,
			(errmsg("the databases will be replicated shortly after this transaction has ended"),
			 errhint("Let other members join when column databases of quorum.status says \"all\".")));
}

static void
replicate_all(bool is_checked)
{
	if (mode_current() == DATABASES_RELEASING)
		finish_change();
	if (mode_current() == DATABASES_HOME)
	{
		if (!is_checked)
			founding_check();
		releasing_of_copies();
		mode_change(DATABASES_FOUNDING);
	}
	if (!writer_is_single())
		refuse_all_writers("Call quorum.set_writers('one') first.");
	if (mode_current() == DATABASES_FOUNDING && has_locked_tables())
		report_deferral();
	else
		finish_change();
}

static void
replicate_home(void)
{
	if (mode_current() == DATABASES_ALL && catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._refuse_further_prepared()");
	if (mode_current() != DATABASES_RELEASING)
		mode_change(DATABASES_RELEASING);
	finish_change();
}

static DatabasesMode
mode_argument(FunctionCallInfo fcinfo)
{
	const char *name = TextDatumGetCString(required_argument(fcinfo, 0, "databases"));

	if (pg_strcasecmp(name, "all") != 0 && pg_strcasecmp(name, "home") != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value \"%s\" for the cluster's databases", name),
				 errhint("Valid values are \"home\" and \"all\".")));
	return pg_strcasecmp(name, "all") == 0 ? DATABASES_ALL : DATABASES_HOME;
}

Datum
quorum_set_databases(PG_FUNCTION_ARGS)
{
	const DatabasesMode wanted = mode_argument(fcinfo);

	node_require(NEED_WRITE);
	if (!session_in_home_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database does not take part in the cluster"),
				 errhint("Connect to database \"%s\".", quorum_database)));
	(void) lock_mode(true);
	(void) node_catch_up_briefly();	/* a canceled call may have left its entry */
	if (mode_current() == wanted)
		PG_RETURN_VOID();
	if (!writer_is_single())
		refuse_all_writers("Call quorum.set_writers('one') first.");
	require_only_copy();
	if (wanted == DATABASES_ALL)
		replicate_all(false);
	else
		replicate_home();
	PG_RETURN_VOID();
}

/* ---------- in a new cluster ---------- */

/* After pg_upgrade, the cluster continues with the row that it had. */
static bool
is_due_in_founder(void)
{
	return choice_gives_all_databases() && mode_stored() == DATABASES_HOME;
}

void
set_databases_check_founder(void)
{
	if (databases_are_all() && mode_stored() == DATABASES_HOME)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the other databases have not been released from the former cluster yet"),
				 errhint("Commit the transaction that has left that cluster, and retry.")));
	if (!is_due_in_founder())
		return;

	/* The script in another database would wait for our role quorum_admin to be committed, and we for that script. */
	if (version_catalog_is_uncommitted())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("cannot replicate all databases in the transaction that has created or updated the extension"),
				 errdetail("The other databases need the extension's roles, and cannot see them yet."),
				 errhint("Commit that statement, and then call quorum.create_cluster().")));
	if (!choice_gives_one_writer())
		refuse_all_writers("Set quorum.writers to \"one\", or quorum.databases to \"home\", and reload the configuration.");
	founding_check();
}

void
set_databases_of_founder(void)
{
	(void) lock_mode(true);
	if (is_due_in_founder() || mode_current() == DATABASES_FOUNDING)
		replicate_all(true);
}

/* _rehearse_founding(): for "pg_quorum check" */
SQL_FUNCTION(quorum_rehearse_founding, (founding_check(), (Datum) 0))
