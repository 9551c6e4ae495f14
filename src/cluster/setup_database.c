/*-------------------------------------------------------------------------
 *
 * setup_database.c
 *		Creating quorum.database on a server with quorum.peers.
 *
 * The database is created before any peer has answered, since quorum.status must
 * be able to say what the server is waiting for. It may then turn out that the
 * cluster's has another encoding or locale, or that a further database of the
 * cluster has its OID. If the database is still the empty one
 * that we made, one transaction shuts out all other processes, renames it, marks it
 * as invalid, and creates one like the cluster's. So a crash, or a locale that is
 * missing here, changes nothing.
 *
 * A worker in template1 creates the first database and drops an invalid one. It
 * stays no longer than that takes, since it keeps others from copying template1.
 * File pg_quorum/database says which database is ours.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "commands/tablespace.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "storage/procarray.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"

#include "compat.h"
#include "cluster/cluster.h"
#include "copy/tablesync_source.h"
#include "databases/local_database.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/small_file.h"
#include "cluster/setup.h"
#include "node/formation.h"
#include "node/node.h"
#include "node/remote/member_conn.h"
#include "settings.h"

#define MADE_FILE		"database"
#define MADE_MAGIC		"PGQMADDB"
#define WORKER_NAME		"pg_quorum database set-up"

typedef struct MadeDatabase
{
	Oid			oid;
	char		unused[1020];
} MadeDatabase;

/* The options that make a database like the current one, for any major version. */
static const char *const options_query =
"SELECT " DATABASE_LOCALE_OPTIONS
", (SELECT spcname FROM pg_catalog.pg_tablespace WHERE oid = dattablespace) "
"FROM pg_catalog.pg_database d WHERE datname = current_database()";

PGDLLEXPORT void setup_database_main(Datum arg);

static Oid
made_database(void)
{
	MadeDatabase made;

	return small_file_get(MADE_FILE, MADE_MAGIC, &made, sizeof(made)) ? made.oid : InvalidOid;
}

static Oid
create_database(const char *options)
{
	List	   *statements = pg_parse_query(psprintf("CREATE DATABASE %s %s", quote_identifier(quorum_database), options));

	return createdb(make_parsestate(NULL), castNode(CreatedbStmt, linitial_node(RawStmt, statements)->stmt));
}

/* ---------- in template1 ---------- */

/* PostgreSQL marks a database so, too, when it begins to drop it. */
static void
drop_if_invalid(Oid database)
{
	const char *name = internal_sql_value("SELECT datname FROM pg_database WHERE oid = $1 AND datconnlimit = -2", SQL_OID(database));

	if (name == NULL)
		return;
	dropdb(name, true, false);
	jobworker_commit_xact();
	jobworker_start_xact();
}

static void
create_if_missing(void)
{
	MadeDatabase made = {0};

	drop_if_invalid(get_database_oid(quorum_database, true));
	if (OidIsValid(get_database_oid(quorum_database, true)))
		return;
	made.oid = create_database("");
	if (!small_file_write(MADE_FILE, MADE_MAGIC, &made, sizeof(made)))
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", SMALL_FILE_DIRECTORY "/" MADE_FILE)));
	ereport(LOG, (errmsg("pg_quorum: created database \"%s\"", quorum_database)));
}

void
setup_database_main(Datum arg)
{
	BackgroundWorkerUnblockSignals();
	frame_require();
	BackgroundWorkerInitializeConnection("template1", NULL, 0);
	jobworker_start_xact();
	drop_if_invalid(made_database());
	if (node_has_no_cluster())
		create_if_missing();
	jobworker_commit_xact();
	proc_exit(0);
}

/* Without a free slot, the worker runs when the server next starts. */
void
setup_database_register(void)
{
	BackgroundWorker worker;

	jobworker_describe(&worker, WORKER_NAME, "setup_database_main", 1);
	if (IsUnderPostmaster)
		(void) RegisterDynamicBackgroundWorker(&worker, NULL);
	else
		RegisterBackgroundWorker(&worker);
}

/* ---------- in quorum.database ---------- */

/* Each attempt ends all sessions, so one that has failed is not repeated. */
static bool has_failed = false;

/* The options of that member's database; NULL if they are ours, and no further database there has our OID. */
static const char *
other_options(const char *address)
{
	NodeSqlAddress sql;
	TablesyncSource source = {0};
	MemberRows *theirs;
	const char *space;
	const char *options;
	bool		differs;

	(void) node_join_probe(address, NULL, true, quorum_member_kind, &sql);
	source.sql = sql;
	source.conn = member_connect_to(member_conninfo(&sql), sql.name, sql.password);
	theirs = member_query(source.conn, options_query);
	space = quorum_member_kind == RAFT_KIND_WITNESS ? "pg_default" : member_value(theirs, 0, 1);
	if (!OidIsValid(get_tablespace_oid(space, true)))
		return NULL;			/* the join names it, and is tried again */
	options = psprintf("%s TABLESPACE %s", member_value(theirs, 0, 0), quote_identifier(space));
	differs = strcmp(member_value(theirs, 0, 0), internal_sql_get_result(options_query)) != 0 ||
		get_tablespace_oid(space, false) != MyDatabaseTableSpace;
	if (quorum_member_kind != RAFT_KIND_WITNESS)
		tablesync_list_databases(&source);
	if (tablesync_home_oid_is_taken(&source) || (source.has_all && differs))
		return psprintf("%s OID %u", options, tablesync_free_database_oid(&source));
	return differs ? options : NULL;
}

/* For the rest of the transaction. False: some process has not ended in time. */
static bool
shut_out_others(void)
{
	int			nsessions;
	int			nprepared;

	LockSharedObject(DatabaseRelationId, MyDatabaseId, 0, AccessExclusiveLock);
	foreach_oid(pid, internal_sql_oids("SELECT pid FROM pg_stat_activity WHERE datid = $1 "
									   "AND pid <> pg_backend_pid()", SQL_OID(MyDatabaseId)))
		(void) end_process((int) pid);
	return !CountOtherDBBackends(MyDatabaseId, &nsessions, &nprepared);
}

/* The new database is not noted as ours, so it stays. */
static void
replace_database(const char *options)
{
	PG_TRY();
	{
		/* ALTER DATABASE refuses this for the current one. */
		(void) internal_sql_value("UPDATE pg_database SET datname = 'pg_quorum_replaced_' || oid, datconnlimit = -2, "
								  "datallowconn = false, datistemplate = false WHERE datname = current_database()");
		(void) create_database(options);
	}
	PG_CATCH();
	{
		has_failed = geterrcode() != ERRCODE_QUERY_CANCELED;
		PG_RE_THROW();
	}
	PG_END_TRY();
	ereport(LOG, (errmsg("pg_quorum: created database \"%s\" again, like the cluster's: %s", quorum_database, options)));
}

void
setup_database_match(const char *address)
{
	const char *volatile options = NULL;

	if (has_failed || made_database() != MyDatabaseId)
		return;
	jobworker_start_xact();
	PG_TRY();
	{
		if (database_is_empty())
			options = other_options(address);
	}
	PG_FINALLY();
	{
		member_disconnect_all();
	}
	PG_END_TRY();
	if (options == NULL || !shut_out_others() || !database_is_empty())
	{
		jobworker_commit_xact();
		return;
	}
	replace_database(options);
	HOLD_INTERRUPTS();
	formation_note_extension(false);
	jobworker_commit_xact();
	setup_database_register();
	proc_exit(1);				/* to be started again, in the new database */
}
