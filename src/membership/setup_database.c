/*-------------------------------------------------------------------------
 *
 * setup_database.c
 *		Creating quorum.database on a server with quorum.peers.
 *
 * The database is created before any peer has answered, since quorum.status must
 * be able to say what the server is waiting for. It may then turn out that the
 * cluster's has another encoding or locale. If the database is still the empty one
 * that we made, we make it again, like the cluster's. The new one is complete
 * before the old one is dropped, so a locale that is missing here changes nothing.
 *
 * A process cannot drop the database that it is connected to, so all this is done
 * by a worker in template1. It stays no longer than it takes, since it keeps
 * others from copying that. It cannot look into the old database, so it keeps that
 * if anything has been written there since it was found empty.
 *
 * File pg_quorum/database says which database is ours,
 * and carries the wish to the worker. After a crash at any point, the next start
 * finds the old database, the new one, or none.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "storage/procarray.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"

#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/small_file.h"
#include "membership/setup.h"
#include "node/formation.h"
#include "node/node.h"
#include "node/remote/member_conn.h"
#include "settings.h"

#define MADE_FILE		"database"
#define MADE_MAGIC		"PGQMADDB"
#define NEXT_DATABASE	"pg_quorum_set_up"
#define WORKER_NAME		"pg_quorum database set-up"

typedef struct MadeDatabase
{
	Oid			oid;
	char		options[1020];	/* of CREATE DATABASE, to make it again with */
} MadeDatabase;

/* The options that make a database like the current one, for any major version. */
static const char *const options_query =
"SELECT format('TEMPLATE template0 ENCODING %L LC_COLLATE %L LC_CTYPE %L LOCALE_PROVIDER ', "
"pg_encoding_to_char(encoding), datcollate, datctype) || "
"format(CASE datlocprovider WHEN 'i' THEN 'icu ICU_LOCALE %L' WHEN 'b' THEN 'builtin BUILTIN_LOCALE %L' ELSE 'libc' END, "
"coalesce(j->>'datlocale', j->>'daticulocale')) || coalesce(' ICU_RULES ' || quote_literal(j->>'daticurules'), '') "
"FROM pg_catalog.pg_database d, to_jsonb(d) j WHERE datname = current_database()";

PGDLLEXPORT void setup_database_main(Datum watcher_pid);

static void
save(const MadeDatabase *made)
{
	if (!small_file_write(MADE_FILE, MADE_MAGIC, made, sizeof(*made)))
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", SMALL_FILE_DIRECTORY "/" MADE_FILE)));
}

/* ---------- in template1 ---------- */

static Oid
create_database(const char *name, const char *options)
{
	List	   *statements = pg_parse_query(psprintf("CREATE DATABASE %s %s", quote_identifier(name), options));

	return createdb(make_parsestate(NULL), castNode(CreatedbStmt, linitial_node(RawStmt, statements)->stmt));
}

static void
next_transaction(void)
{
	jobworker_commit_xact();
	jobworker_start_xact();
}

static void
create_if_missing(void)
{
	MadeDatabase made = {0};

	/* what is left of a database if the server crashes while it is dropped */
	if (internal_sql_value("SELECT 1 FROM pg_database WHERE datname = $1 AND datconnlimit = -2", SQL_TEXT(quorum_database)) != NULL)
	{
		dropdb(quorum_database, false, false);
		next_transaction();
	}
	if (OidIsValid(get_database_oid(quorum_database, true)))
		return;
	made.oid = create_database(quorum_database, "");
	save(&made);
	ereport(LOG, (errmsg("pg_quorum: created database \"%s\"", quorum_database)));
}

/* Either way its processes end, among them the watcher, which then starts over. */
static bool
drop_if_unwritten(Oid database, int watcher_pid)
{
	int			nsessions;
	int			nprepared;

	LockSharedObject(DatabaseRelationId, database, 0, AccessExclusiveLock);
	TerminateOtherDBBackends(database);
	if (CountOtherDBBackends(database, &nsessions, &nprepared) || !formation_is_unwritten(watcher_pid) ||
		database != get_database_oid(quorum_database, true))
		return false;
	dropdb(quorum_database, false, false);
	return true;
}

/* A failure uses up the wish; an interrupt does not. The new database is not noted as ours, so it stays. */
static void
create_again(int watcher_pid)
{
	MadeDatabase made;
	MadeDatabase taken = {0};
	volatile bool is_dropped = false;

	if (!small_file_get(MADE_FILE, MADE_MAGIC, &made, sizeof(made)) || made.options[0] == '\0' ||
		made.oid != get_database_oid(quorum_database, true))
		return;
	taken.oid = made.oid;
	PG_TRY();
	{
		if (OidIsValid(get_database_oid(NEXT_DATABASE, true)))
			dropdb(NEXT_DATABASE, false, false);
		next_transaction();
		(void) create_database(NEXT_DATABASE, made.options);
		next_transaction();
		is_dropped = drop_if_unwritten(made.oid, watcher_pid);
	}
	PG_CATCH();
	{
		if (geterrcode() != ERRCODE_QUERY_CANCELED)
			save(&taken);
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (!is_dropped)
	{
		dropdb(NEXT_DATABASE, true, false);
		return;
	}
	next_transaction();
	formation_note_extension(false);
	(void) RenameDatabase(NEXT_DATABASE, quorum_database);
	ereport(LOG, (errmsg("pg_quorum: created database \"%s\" again, like the cluster's: %s", quorum_database, made.options)));
	next_transaction();
}

void
setup_database_main(Datum watcher_pid)
{
	BackgroundWorkerUnblockSignals();
	frame_require();
	BackgroundWorkerInitializeConnection("template1", NULL, 0);
	jobworker_start_xact();
	if (node_has_no_cluster() && DatumGetInt32(watcher_pid) != 0)
		create_again(DatumGetInt32(watcher_pid));
	if (node_has_no_cluster())
		create_if_missing();
	jobworker_commit_xact();
	proc_exit(0);
}

void
setup_database_register(void)
{
	BackgroundWorker worker;

	jobworker_describe(&worker, WORKER_NAME, "setup_database_main", 1);
	RegisterBackgroundWorker(&worker);
}

/* ---------- in quorum.database ---------- */

/* A lock without a process is that of a prepared transaction, which could commit unnoticed. */
static bool
is_empty(void)
{
	if (internal_sql_value("SELECT 1 FROM pg_locks WHERE pid IS NULL") != NULL)
		return false;
	return internal_sql_value("SELECT 1 FROM pg_namespace n WHERE nspname !~ '^(pg_.*|information_schema|quorum)$' AND "
							  "(nspname <> 'public' OR oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = n.tableoid)) "
							  "UNION ALL SELECT 1 FROM pg_largeobject_metadata") == NULL;
}

/* False if this database need not, or must not, be made again. */
static bool
note_wish(const char *address)
{
	MadeDatabase made;
	NodeSqlAddress sql;
	PGconn	   *conn;
	char	   *options;

	if (!small_file_get(MADE_FILE, MADE_MAGIC, &made, sizeof(made)) || made.oid != MyDatabaseId || !is_empty())
		return false;
	(void) node_join_probe(address, NULL, true, quorum_member_kind, &sql);
	conn = member_connect_to(member_conninfo(&sql), sql.name, sql.password);
	options = member_value(member_query(conn, options_query), 0, 0);
	if (strcmp(options, internal_sql_get_result(options_query)) == 0 || strlen(options) >= sizeof(made.options))
		return false;
	strlcpy(made.options, options, sizeof(made.options));
	save(&made);
	return true;
}

void
setup_database_match(const char *address)
{
	static bool has_tried = false;
	BackgroundWorker worker;
	BackgroundWorkerHandle *handle;
	volatile bool is_wished = false;

	if (has_tried)
		return;
	formation_watch_database();
	jobworker_start_xact();
	PG_TRY();
	{
		is_wished = note_wish(address);
	}
	PG_FINALLY();
	{
		member_disconnect_all();
	}
	PG_END_TRY();
	jobworker_commit_xact();

	jobworker_describe(&worker, WORKER_NAME, "setup_database_main", 1);
	worker.bgw_main_arg = Int32GetDatum(MyProcPid);
	worker.bgw_notify_pid = MyProcPid;
	if (is_wished && jobworker_start(&worker, &handle))
	{
		has_tried = true;
		(void) WaitForBackgroundWorkerShutdown(handle);
	}
}
