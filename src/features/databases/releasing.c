/*-------------------------------------------------------------------------
 *
 * releasing.c
 *		Making the further databases ordinary ones again.
 *
 * That happens by quorum.set_databases(), and when this server ceases to have a
 * cluster: its last member leaves, or a former member drops the extension. Those
 * two can be rolled back, so the further databases follow only after the commit,
 * in the apply worker. The flag of node/databases/databases.h outlives the row of the mode
 * until then, and so shows after a crash that this is still to do.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/timestamp.h"

#include "databases/local_database.h"
#include "features/databases/databases_internal.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "lib/sleep.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "cluster/leave_cluster.h"
#include "compat.h"
#include "node/databases/apply_turn.h"
#include "node/version.h"
#include "rows/forget_database.h"
#include "rows/store/apply.h"

#define POLL_US		10000L

static bool is_due = false;

static void
drop_extension(void *unused)
{
	(void) internal_sql_get_result("DROP EXTENSION pg_quorum");
}

/* A visitor. Its argument is a query that returns a row if the database is to be released. */
static char *
release_this_database(const char *condition)
{
	replication_begin_applying();	/* so that nothing is captured */
	jobworker_start_xact();
	if (OidIsValid(get_extension_oid("pg_quorum", true)) && internal_sql_value(condition) != NULL)
	{
		if (OidIsValid(own_table_oid("_subscription")))
			(void) internal_sql_value("SELECT quorum._keep_subscriptions()");
		leave_release_database();

		/*
		 * Dumps of a further database leave out quorum.dump. This one may become a home database.
		 */
		(void) internal_sql_value("UPDATE pg_extension SET extconfig = array_replace(extconfig, "
								  "0::oid, $1) WHERE extname = 'pg_quorum'",
								  SQL_OID(own_table_oid("dump")));
		if (subxact_try(drop_extension, NULL) != NULL)
			ereport(NOTICE,
					(errmsg("database \"%s\" keeps extension pg_quorum, because other objects depend on it", get_database_name(MyDatabaseId))));
	}
	WAIT_POINT_FOR("releasing-database", "%u", my_database_number());
	jobworker_commit_xact();
	return NULL;
}

void
releasing_of_copies(void)
{
	foreach_oid(database, databases_beside_home())
		(void) database_visit(database, release_this_database,
							  "SELECT 1 FROM quorum.replicated_table UNION ALL SELECT 1 FROM quorum.replicated_database LIMIT 1");
}

/* A visitor. Dropped databases are removed now, since the maintenance worker stops looking for them after the release. */
static char *
remove_dropped_databases(const char *unused)
{
	databases_remove_leftovers();
	return NULL;
}

static void
release_all(void)
{
	List	   *done = NIL;
	List	   *left;

	apply_workers_end_all();
	while ((left = list_difference_oid(further_databases(), done)) != NIL)
	{
		(void) database_visit(linitial_oid(left), release_this_database, "SELECT 1");
		forget_database(linitial_oid(left));
		done = lappend_oid(done, linitial_oid(left));
	}
	(void) database_visit(HOME_DATABASE, remove_dropped_databases, "");
}

void
releasing_finish(void)
{
	clients_close(GetCurrentTimestamp());
	leave_await_whole_log();

	/* A PREPARE can have come just before the change of mode. No client could finish it now. */
	if (catalog_version_at_least(PGQ_V1_4) &&
		internal_sql_value("SELECT quorum._further_prepared()") != NULL)
	{
		mode_change(DATABASES_ALL);
		(void) internal_sql_value("SELECT quorum._refuse_further_prepared(true)");
	}
	release_all();
	mode_change(DATABASES_HOME);
}

void
releasing_without_log(void)
{
	/* The databases of a witness have never been the cluster's. */
	if (!member_is(MEMBER_WITNESS))
	{
		mode_publish(DATABASES_RELEASING);
		clients_close(GetCurrentTimestamp());
		release_all();
	}
	mode_publish(DATABASES_HOME);
}

void
releasing_note_due(void)
{
	is_due = databases_are_all();
}

/* The caller may go on to remove the library. Interrupts are held off here, so we look for them ourselves. */
void
releasing_await(bool is_commit)
{
	const int64 deadline_us = is_due && is_commit ? node_monotonic_us() + USECS_PER_MINUTE : 0;

	is_due = false;
	while (deadline_us != 0 && databases_are_all() && !QueryCancelPending && !ProcDiePending && node_monotonic_us() < deadline_us)
		node_nap(POLL_US);
	if (deadline_us != 0 && databases_are_all())
		ereport(WARNING,
				(errmsg("the tables of the other databases are not ordinary ones yet"),
				 errhint("That continues in the background; see the server log.")));
}
