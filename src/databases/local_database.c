/*-------------------------------------------------------------------------
 *
 * local_database.c
 *		Creating, renaming and dropping a database on this server alone.
 *
 * An entry has to take effect in one transaction, which can abort until it commits. PostgreSQL's
 * DROP DATABASE cannot be rolled back, and forces a checkpoint, for which all later commits would
 * have to wait. So a drop only renames the database, marks it as invalid, and removes what ties it
 * to roles. That frees its name and its owner at once. The maintenance worker removes it later.
 *
 * PostgreSQL's CREATE DATABASE can be rolled back, but its directory stays. The maintenance worker
 * removes that too, unless a repetition needs the OID first. A process that creates or removes
 * a directory holds the lock on its OID.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "commands/comment.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "commands/seclabel.h"
#include "commands/tablespace.h"
#include "common/relpath.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/syscache.h"

#include "databases/database_sessions.h"
#include "databases/local_database.h"
#include "ddl/statement_summary.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "node/writer/unlogged.h"
#include "rows/forget_database.h"

#define DROPPED_PREFIX	"pg_quorum_dropped_"
#define IS_DROPPED		"datconnlimit = -2 AND datname = '" DROPPED_PREFIX "' || oid"
#define ALL_DROPPED		"SELECT oid FROM pg_database WHERE " IS_DROPPED " ORDER BY oid"

/* The OIDs that have a directory in some tablespace, and no row in pg_database. */
#define STRAY_DIRECTORIES "SELECT name::oid FROM pg_tablespace, pg_ls_dir(" \
	"CASE spcname WHEN 'pg_default' THEN 'base' " \
	"ELSE 'pg_tblspc/' || oid || '/" TABLESPACE_VERSION_DIRECTORY "' END, true, false) name " \
	"WHERE name ~ '^[0-9]+$' EXCEPT SELECT oid FROM pg_database"
#define LEFTOVERS "(" ALL_DROPPED ") UNION ALL " \
	"SELECT * FROM (" STRAY_DIRECTORIES ") d WHERE name >= $1"

static char *
name_when_dropped(Oid database)
{
	return psprintf(DROPPED_PREFIX "%u", database);
}

void
database_refuse_reserved_name(const char *name)
{
	if (strncmp(name, DROPPED_PREFIX, strlen(DROPPED_PREFIX)) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_RESERVED_NAME),
				 errmsg("database name \"%s\" is reserved", name),
				 errdetail("A dropped database has a name that begins with \"%s\" until its files are removed.", DROPPED_PREFIX),
				 errhint("Choose a name that begins differently.")));
}

/* ---------- renaming and dropping ---------- */

static void
update_row(Oid database, const char *assignments)
{
	if (internal_sql_value(psprintf("UPDATE pg_database SET %s WHERE oid = %u RETURNING 1", assignments, database)) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_DATABASE),
				 errmsg("database with OID %u does not exist", database)));

	/* After a crash, clients connect before the log has brought back what was not flushed. */
	ForceSyncCommit();
}

void
database_set_name(Oid database, const char *name)
{
	update_row(database, psprintf("datname = %s", quote_literal_cstr(name)));
}

/* pg_dumpall and vacuumdb pass over an invalid database. Many other programs pass over a template. */
void
database_mark_dropped(Oid database)
{
	database_refuse_if_prepared(database, DATABASE_TO_CHANGE);	/* it could never be finished */
	DeleteSharedComments(database, DatabaseRelationId);
	DeleteSharedSecurityLabel(database, DatabaseRelationId);
	DropSetting(database, InvalidOid);
	dropDatabaseDependencies(database);
	update_row(database, psprintf("datname = '%s', datconnlimit = -2, datallowconn = false, datistemplate = true, datdba = %u, datacl = NULL",
								  name_when_dropped(database), BOOTSTRAP_SUPERUSERID));
}

void
database_rename_here(Oid database, const char *name)
{
	database_end_sessions(database, DATABASE_TO_CHANGE);
	database_set_name(database, name);
}

void
database_drop_here(Oid database)
{
	database_end_sessions(database, DATABASE_TO_CHANGE);
	database_mark_dropped(database);
	forget_database(database);
}

/* ---------- removing the files ---------- */

bool
database_is_dropped(Oid database)
{
	return internal_sql_value("SELECT 1 FROM pg_database WHERE oid = $1 AND " IS_DROPPED, SQL_OID(database)) != NULL;
}

/*
 * Deleting a stray directory is not enough, since buffers, open files and WAL may refer to it. So the
 * directory gets a row in pg_database, and PostgreSQL's DROP DATABASE then takes care of all that.
 */
static void
add_row_for_directory(Oid database)
{
	(void) internal_sql_value("INSERT INTO pg_database SELECT new.* FROM pg_database d, "
							  "jsonb_populate_record(d, jsonb_build_object('oid', $1, "
							  "'datname', $2, 'datacl', NULL)) new WHERE d.oid = $3",
							  SQL_OID(database), SQL_TEXT(name_when_dropped(database)),
							  SQL_OID(MyDatabaseId));
	CommandCounterIncrement();
	database_mark_dropped(database);
}

void
database_remove(Oid database)
{
	SavedRole	saved;

	LockSharedObject(DatabaseRelationId, database, 0, AccessExclusiveLock);
	if (list_member_oid(internal_sql_oids(STRAY_DIRECTORIES), database))
		add_row_for_directory(database);
	if (!database_is_dropped(database))
		return;
	update_row(database, "datistemplate = false");
	WAIT_POINT("database-removing");
	internal_sql_begin(&saved);
	dropdb(name_when_dropped(database), false, false);
	internal_sql_end(&saved);
	CommandCounterIncrement();
}

void
databases_remove_dropped(void)
{
	foreach_oid(dropped, internal_sql_oids(ALL_DROPPED))
		database_remove(dropped);
}

void
databases_remove_leftovers(void)
{
	/* A directory with a lower OID may be older than the cluster, and is not ours to remove. */
	List	   *oids = jobworker_column(LEFTOVERS, SQL_OID(FIRST_DRAWN_DATABASE_OID));
	MemoryContext caller = CurrentMemoryContext;

	foreach_oid(database, internal_sql_as_oids(oids))
	{
		LOCKTAG		tag;

		/* The lock is taken while a database of that OID is being created. */
		SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, database, 0);
		jobworker_start_xact();
		if (LockAcquire(&tag, AccessExclusiveLock, false, true) != LOCKACQUIRE_NOT_AVAIL)
			database_remove(database);
		jobworker_commit_xact();
	}
	MemoryContextSwitchTo(caller);
}

/* ---------- creating ---------- */

/* If a live database has the OID, the creation fails with PostgreSQL's own error. We do not lock that database for nothing. */
void
database_claim_oid(Oid database)
{
	if (!SearchSysCacheExists1(DATABASEOID, ObjectIdGetDatum(database)) || database_is_dropped(database))
		database_remove(database);
}

const char *
database_template_of(const CreatedbStmt *stmt)
{
	DefElem    *option = ddl_option(stmt->options, "template");

	return option != NULL && option->arg != NULL ? defGetString(option) : "template1";
}

typedef struct Creation
{
	CreatedbStmt stmt;
	const char *query;			/* for the position of an error, or NULL */
} Creation;

static void
run_creation(void *arg)
{
	Creation   *creation = arg;
	ParseState *state = make_parsestate(NULL);

	state->p_sourcetext = creation->query;
	(void) createdb(state, &creation->stmt);
}

static void
run_creation_quietly(void *arg)
{
	(void) NewGUCNestLevel();	/* the rollback ends it */
	set_nested_option("client_min_messages", "error");
	run_creation(arg);
}

/*
 * PostgreSQL checks the new name after all other options. So we run the statement with the name of an
 * existing database: it then makes those checks, and fails before it copies anything.
 */
void
database_check_creation(const CreatedbStmt *stmt, const char *query)
{
	Creation	creation = {*stmt, query};
	ErrorData  *edata;

	creation.stmt.dbname = get_database_name(MyDatabaseId);
	edata = subxact_try_and_undo(run_creation_quietly, &creation);
	Assert(edata != NULL);
	if (edata->sqlerrcode != ERRCODE_DUPLICATE_DATABASE)
		ReThrowError(edata);
	if (OidIsValid(get_database_oid(stmt->dbname, true)))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_DATABASE),
				 errmsg("database \"%s\" already exists", stmt->dbname)));
}

/* Tablespaces and the versions of collations are each member's own. */
static CreatedbStmt *
statement_for_this_server(const char *name, const char *options)
{
	List	   *parsed = pg_parse_query(psprintf("CREATE DATABASE %s %s", quote_identifier(name), options));
	CreatedbStmt *stmt = castNode(CreatedbStmt, linitial_node(RawStmt, parsed)->stmt);
	char	   *version = internal_sql_value("SELECT datcollversion FROM pg_database WHERE datname = $1", SQL_TEXT(database_template_of(stmt)));
	DefElem    *tablespace = ddl_option(stmt->options, "tablespace");

	if (tablespace != NULL && !OidIsValid(get_tablespace_oid(defGetString(tablespace), true)))
		tablespace->arg = NULL;

	/* Otherwise PostgreSQL refuses a template whose indexes have yet to be rebuilt for a new library. */
	if (version != NULL)
		stmt->options = lappend(stmt->options, makeDefElem("collation_version", (Node *) makeString(version), -1));
	return stmt;
}

void
database_try_creation(Oid database, const char *name, const char *options)
{
	const char *holder = get_database_name(database);
	const CreatedbStmt *stmt = statement_for_this_server(name, options);

	database_check_creation(stmt, NULL);
	database_refuse_if_prepared(get_database_oid(database_template_of(stmt), false),
								DATABASE_TO_COPY);
	if (holder != NULL && !database_is_dropped(database))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("database OID %u is already in use by database \"%s\"", database, holder)));
}

void
database_create_here(Oid database, const char *name, const char *options)
{
	Creation	creation = {*statement_for_this_server(name, psprintf("OID %u %s", database, options))};
	int			nest_level;

	database_claim_oid(database);
	database_end_sessions(get_database_oid(database_template_of(&creation.stmt), false), DATABASE_TO_COPY);

	/* The databases of initdb have reserved OIDs. */
	nest_level = NewGUCNestLevel();
	set_nested_option("allow_system_table_mods", "on");
	run_creation(&creation);
	AtEOXact_GUC(true, nest_level);
	database_pass_on_staleness(&creation.stmt);
}

void
database_pass_on_staleness(const CreatedbStmt *stmt)
{
	Oid			copy;

	CommandCounterIncrement();
	copy = get_database_oid(stmt->dbname, true);
	if (OidIsValid(copy))
		stale_database_note_copy(copy, get_database_oid(database_template_of(stmt), true));
}

/* ---------- contents ---------- */

/* Returns a row if a user has stored something in the current database. */
static const char *const contents_query =
"SELECT 1 FROM pg_namespace WHERE nspname !~ '^(pg_.*|information_schema|quorum|public)$' "
"UNION ALL SELECT 1 FROM pg_depend d JOIN pg_namespace n ON (n.tableoid, n.oid) = (refclassid, refobjid) "
"WHERE nspname = 'public' OR nspname = 'quorum' AND classid <> 'pg_extension'::regclass "
"AND (classid, objid) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype IN ('e', 'i')) "
"UNION ALL SELECT 1 FROM pg_extension WHERE extname NOT IN ('plpgsql', 'pg_quorum') "
"UNION ALL SELECT 1 FROM pg_largeobject_metadata "
"UNION ALL SELECT 1 FROM pg_publication "
"UNION ALL SELECT 1 FROM pg_foreign_data_wrapper "
"UNION ALL SELECT 1 FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database() "
"UNION ALL SELECT 1 FROM pg_replication_slots WHERE database = current_database()";

bool
database_is_empty(void)
{
	return internal_sql_value(contents_query) == NULL;
}
