/*-------------------------------------------------------------------------
 *
 * database_statements.c
 *		CREATE, DROP and RENAME of a database, at their origin.
 *
 * Each runs on the writer first, in an open transaction, and adds a command to the write set
 * (database_commands.c). The command says what has resulted, so the other members check no
 * privileges. It commits like any entry of the database in which the statement was issued.
 *
 * Every entry shares the key of its database. These statements have the key of the database that
 * they copy, drop or rename exclusively. So no entry follows a drop, and the writer has copied its
 * template in the state that the other members find at the entry's place in the log.
 *
 * Other statements on databases go by the table in ddl/ddl_ops.c, and name the database in their
 * text. The keys of names keep those apart from the statements here.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_subscription.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "common/pg_prng.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "replication/slot.h"
#include "storage/lmgr.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "compat.h"
#include "databases/database_names.h"
#include "databases/database_sessions.h"
#include "databases/database_statements.h"
#include "databases/local_database.h"
#include "ddl/ddl.h"
#include "ddl/statement_summary.h"
#include "feature.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/writer/writer.h"
#include "rows/log_command.h"
#include "rows/store/apply.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"
#include "settings.h"

/* A copy of template0 names its locale, since that template differs between members. */
static const char *const creation_query =
"SELECT CASE $2 WHEN 'template0' THEN " DATABASE_LOCALE_OPTIONS " ELSE format('TEMPLATE %I', $2) END || "
"format(' OWNER %I TABLESPACE %I IS_TEMPLATE %s ALLOW_CONNECTIONS %s CONNECTION LIMIT %s', "
"pg_get_userbyid(datdba), spcname, datistemplate::text, datallowconn::text, datconnlimit) "
"FROM pg_database d JOIN pg_tablespace t ON t.oid = dattablespace WHERE d.oid = $1";

/*
 * Makes certification order this statement against all entries of that database. The caller has
 * locked the database and ended its processes, so none of its entries can have been applied since.
 */
static void
exclude_entries_of(Oid database)
{
	writeset_add_key(ws_database_key(database), true, node_snapshot_index(), writeset_origin(database, DatabaseRelationId, KEY_OBJECT));
}

static void
refuse_template0(const char *name)
{
	if (strcmp(name, "template0") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("database \"template0\" cannot be changed while the cluster replicates all databases"),
				 errdetail("Each member has its own template0, and new databases are equal only as long as those are."),
				 errhint("Make a template of your own with CREATE DATABASE ... TEMPLATE template0 IS_TEMPLATE true.")));
}

/* ---------- CREATE DATABASE ---------- */

/* Returns the OID of the new database, and adds it to the statement if that has none. */
static Oid
choose_oid(CreatedbStmt *stmt)
{
	DefElem    *given = ddl_option(stmt->options, "oid");
	Oid			database = given != NULL ? defGetObjectId(given) : InvalidOid;

	if (OidIsValid(database))
		return database;
	do
		database = (Oid) pg_prng_uint64_range(&pg_global_prng_state, FIRST_DRAWN_DATABASE_OID, PG_INT32_MAX);
	while (SearchSysCacheExists1(DATABASEOID, ObjectIdGetDatum(database)));
	stmt->options = lappend(stmt->options, makeDefElem("oid", (Node *) makeInteger((int) database), -1));
	return database;
}

/* Returns the template's OID, or InvalidOid for template0, which has no sessions and no entries. */
static Oid
await_template(const CreatedbStmt *stmt, const char *query)
{
	const char *name = database_template_of(stmt);
	Oid			template;

	do
	{
		database_check_creation(stmt, query);
		if (strcmp(name, quorum_database) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("database \"%s\" cannot be used as a template", name),
					 errdetail("It is the cluster's home database, whose workers stay connected."),
					 errhint("Create an empty database, and fill it with "
							 "\"pg_dump -T pg_quorum_dump\" of the home database.")));
		template = get_database_oid(name, false);
		if (template == Template0DbOid)
			return InvalidOid;
	} while (!database_await_vacancy(template, name, DATABASE_TO_COPY));
	return template;
}

static void
commit_early(void)
{
	if (ActiveSnapshotSet())
		PopActiveSnapshot();
	CommitTransactionCommand();
	StartTransactionCommand();
}

/*
 * A copy of template0 lacks the extension. We wait until the extension is installed, so that later
 * copies of the new database need no installation of their own. The statement has committed
 * by then, and must not seem to have failed. So an error or a cancel only ends the wait, and
 * the next process that needs the extension installs it.
 */
static void
commit_and_install(Oid database)
{
	ErrorData  *edata;

	commit_early();
	edata = subxact_run(database_have_extension, &database, true);
	if (edata != NULL)
		ereport(LOG,
				(errmsg("pg_quorum: a new database does not have the extension yet: %s",
						edata->message)));
}

static void
create_database(const Utility *u)
{
	Utility		with_oid = *u;
	CreatedbStmt *stmt;
	Oid			template;
	Oid			database;
	const char *options;

	with_oid.pstmt = copyObject(u->pstmt);
	stmt = castNode(CreatedbStmt, with_oid.pstmt->utilityStmt);
	database_refuse_reserved_name(stmt->dbname);
	template = await_template(stmt, u->query);
	database = choose_oid(stmt);
	database_claim_oid(database);
	utility_execute(&with_oid);
	CommandCounterIncrement();
	database_check_name(database);

	if (OidIsValid(template))
		exclude_entries_of(template);
	exclude_entries_of(database);	/* another creation may have asked for this OID */
	ddlkeys_change(DatabaseRelationId, database);
	ddlkeys_rely_on(AuthIdRelationId, GetSysCacheOid1(DATABASEOID, Anum_pg_database_datdba, ObjectIdGetDatum(database)));
	options = internal_sql_value(creation_query, SQL_OID(database), SQL_TEXT(database_template_of(stmt)));
	ddl_put_own_statement(log_command(LOG_CREATE_DATABASE, "%u, %s, %s", database, quote_literal_cstr(stmt->dbname), quote_literal_cstr(options)));
	database_start_worker_later(database);
	if (!OidIsValid(template))
		commit_and_install(database);
}

/* ---------- DROP DATABASE ---------- */

static DatabaseUse
use_of_drop(const DropdbStmt *stmt)
{
	/* The grammar knows no other option. */
	return stmt->options != NIL ? DATABASE_TO_CHANGE_BY_FORCE : DATABASE_TO_CHANGE;
}

/* PostgreSQL's checks. */
static void
check_drop(Oid database, const char *name)
{
	int			nslots;
	int			nactive;

	if (!compat_owns_database(database, GetUserId()))
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_DATABASE, name);
	if (internal_sql_value("SELECT 1 FROM pg_database WHERE oid = $1 AND datistemplate AND datconnlimit <> -2", SQL_OID(database)) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("cannot drop a template database")));
	if (database == MyDatabaseId)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot drop the currently open database")));
	if (ReplicationSlotsCountDBSlots(database, &nslots, &nactive) && nactive > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("database \"%s\" is used by an active logical replication slot", name)));
	if (CountDBSubscriptions(database) > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("database \"%s\" is being used by a subscription", name)));
	refuse_template0(name);
}

static void
drop_slots(void *database)
{
	LockSharedObject(DatabaseRelationId, *(Oid *) database, 0, AccessExclusiveLock);
	ReplicationSlotsDropDBSlots(*(Oid *) database);
}

/*
 * The next statement may want the name of a slot. No rollback brings a slot back, so we commit
 * first. After an error, the slots go with the database's files.
 */
static void
commit_and_drop_slots(Oid database)
{
	int			nslots;
	int			nactive;

	if (!ReplicationSlotsCountDBSlots(database, &nslots, &nactive))
		return;
	commit_early();
	(void) subxact_run(drop_slots, &database, true);
}

static void
drop_database(const Utility *u)
{
	const DropdbStmt *stmt = castNode(DropdbStmt, u->pstmt->utilityStmt);
	Oid			database;

	do
	{
		database = get_database_oid(stmt->dbname, stmt->missing_ok);
		if (!OidIsValid(database))
		{
			ereport(NOTICE, (errmsg("database \"%s\" does not exist, skipping", stmt->dbname)));
			return;
		}
		check_drop(database, stmt->dbname);

		/* An invalid database is not replicated, so only this member drops it. */
		if (!list_member_oid(further_databases(), database))
		{
			if (database_is_dropped(database))
				database_remove(database);
			else
				utility_execute(u);
			return;
		}
	} while (!database_await_vacancy(database, stmt->dbname, use_of_drop(stmt)));
	check_drop(database, stmt->dbname); /* now that it is locked */

	InvokeObjectDropHook(DatabaseRelationId, database, 0);
	exclude_entries_of(database);
	ddlkeys_change(DatabaseRelationId, database);
	database_drop_here(database);
	ddl_put_own_statement(log_command(LOG_DROP_DATABASE, "%u", database));
	commit_and_drop_slots(database);
}

/* ---------- ALTER DATABASE ... RENAME ---------- */

static void
rename_to_same_name(void *name)
{
	(void) RenameDatabase(name, name);
}

/*
 * PostgreSQL checks privileges, then the new name, then whether it is the current database, and last
 * for other sessions. No process may be ended for a statement that fails the earlier checks. So we first
 * rename the database to its own name, which passes the check of privileges and stops at the next one.
 */
static void
rename_database(const Utility *u)
{
	const RenameStmt *stmt = castNode(RenameStmt, u->pstmt->utilityStmt);
	Oid			database;

	database_refuse_reserved_name(stmt->newname);
	do
	{
		ErrorData  *edata = subxact_try_and_undo(rename_to_same_name, stmt->subname);

		if (edata->sqlerrcode != ERRCODE_DUPLICATE_DATABASE)
			ReThrowError(edata);
		database = get_database_oid(stmt->subname, false);
		if (OidIsValid(get_database_oid(stmt->newname, true)))
			ereport(ERROR,
					(errcode(ERRCODE_DUPLICATE_DATABASE),
					 errmsg("database \"%s\" already exists", stmt->newname)));
	} while (database != MyDatabaseId && !database_await_vacancy(database, stmt->subname, DATABASE_TO_CHANGE));

	exclude_entries_of(database);
	ddlkeys_change(DatabaseRelationId, database);
	utility_execute(u);
	CommandCounterIncrement();
	database_check_name(database);
	ForceSyncCommit();
	ddlkeys_change(DatabaseRelationId, database);
	ddl_note_touched(DatabaseRelationId, database);
	ddl_put_own_statement(log_command(LOG_RENAME_DATABASE, "%u, %s", database, quote_literal_cstr(stmt->newname)));
}

/* ---------- all statements ---------- */

static bool
is_rename(Node *stmt)
{
	return IsA(stmt, RenameStmt) && castNode(RenameStmt, stmt)->renameType == OBJECT_DATABASE;
}

/* The databases that a statement alters, as String nodes. */
static List *
altered_databases(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_AlterDatabaseStmt:
			return list_make1(makeString(castNode(AlterDatabaseStmt, stmt)->dbname));
		case T_AlterDatabaseSetStmt:
			return list_make1(makeString(castNode(AlterDatabaseSetStmt, stmt)->dbname));
		case T_AlterRoleSetStmt:
			return castNode(AlterRoleSetStmt, stmt)->database == NULL ? NIL : list_make1(makeString(castNode(AlterRoleSetStmt, stmt)->database));
		case T_RenameStmt:
			return is_rename(stmt) ? list_make1(makeString(castNode(RenameStmt, stmt)->subname)) : NIL;
		case T_AlterOwnerStmt:
		case T_CommentStmt:
		case T_SecLabelStmt:
			return ddl_object_of(stmt).type == OBJECT_DATABASE ?
				list_make1(ddl_object_of(stmt).name) : NIL;
		case T_GrantStmt:
			return castNode(GrantStmt, stmt)->objtype == OBJECT_DATABASE ? castNode(GrantStmt, stmt)->objects : NIL;
		default:
			return NIL;
	}
}

static void
check_option(const char *name, DefElem *option)
{
	if (strcmp(option->defname, "tablespace") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the tablespace of a replicated database cannot be changed"),
				 errhint("Copy it with CREATE DATABASE ... TEMPLATE ... TABLESPACE, or use ALTER TABLE ALL IN TABLESPACE.")));

	/* In the home database itself, PostgreSQL refuses this. */
	if (strcmp(option->defname, "allow_connections") == 0 && option->arg != NULL && !defGetBoolean(option) &&
		strcmp(name, quorum_database) == 0 && session_in_further_database())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("database \"%s\" must allow connections", name),
				 errdetail("It is the cluster's home database, to which workers and other members connect."),
				 errhint("Keep clients out with REVOKE CONNECT, or with pg_hba.conf.")));
}

static void
check_alteration(Node *stmt, const char *name)
{
	const Oid	database = get_database_oid(name, true);

	if (!OidIsValid(database))
		return;					/* PostgreSQL reports that */

	/* With that setting, an administrator has asked for a change of this server alone. */
	if (quorum_replicate_ddl != QUORUM_DDL_OFF || is_rename(stmt))
		refuse_template0(name);
	if (database_is_dropped(database))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_DATABASE),
				 errmsg("database \"%s\" does not exist", name),
				 errdetail("It has been dropped, and its files are about to be removed.")));
	foreach_node(DefElem, option,
				 IsA(stmt, AlterDatabaseStmt) ? castNode(AlterDatabaseStmt, stmt)->options : NIL)
		check_option(name, option);
}

/* Can this session put the statement into the log? The list of databases must not differ between members. */
static void
require_cluster(const Utility *u)
{
	const char *tag = GetCommandTagName(CreateCommandTag(u->pstmt->utilityStmt));

	PreventCommandIfReadOnly(tag);
	if (!is_rename(u->pstmt->utilityStmt))
		PreventInTransactionBlock(u->context == PROCESS_UTILITY_TOPLEVEL, tag);
	if (quorum_replicate_ddl == QUORUM_DDL_OFF && !ddl_forced)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s must go through the cluster, which replicates all databases", tag),
				 errhint("Set quorum.replicate_ddl to \"all\".")));
	if (!session_in_replicated_database() || !OidIsValid(tables_catalog_oid()) || creating_extension || ddl_depth > 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s cannot be replicated from here", tag),
				 errhint("Run it as a statement of its own, in database \"%s\".", quorum_database)));
	node_require(NEED_CHANGE);
	writer_require();
	ddl_await_current_catalog();
}

bool
database_run_statement(const Utility *u)
{
	Node	   *stmt = u->pstmt->utilityStmt;

	if (!databases_are_all() || replication_is_applying() || !node_in_cluster())
		return false;

	/*
	 * The files of dropped databases would keep a tablespace from being empty. Their removal cannot be
	 * rolled back, so it is left out where PostgreSQL is going to refuse the statement.
	 */
	if (IsA(stmt, DropTableSpaceStmt) && !XactReadOnly && !IsInTransactionBlock(u->context == PROCESS_UTILITY_TOPLEVEL))
		databases_remove_dropped();

	/* A superuser is repairing a member that has stopped applying. */
	if (member_is(MEMBER_CANNOT_APPLY) && quorum_replicate_ddl == QUORUM_DDL_OFF && IsTransactionState() && superuser())
		return false;
	database_check_shared_text(stmt);
	foreach_ptr(Node, name, altered_databases(stmt))
		check_alteration(stmt, strVal(name));
	if (!IsA(stmt, CreatedbStmt) && !IsA(stmt, DropdbStmt) && !is_rename(stmt))
		return false;

	require_cluster(u);
	if (features_skip_schema(false))
		return true;
	if (IsA(stmt, CreatedbStmt))
		create_database(u);
	else if (IsA(stmt, DropdbStmt))
		drop_database(u);
	else
		rename_database(u);
	return true;
}

void
database_warn_if_local(Node *stmt)
{
	const char *name = IsA(stmt, CreatedbStmt) ? castNode(CreatedbStmt, stmt)->dbname : NULL;

	if (name == NULL || quorum_replicate_ddl == QUORUM_DDL_OFF || !node_in_cluster())
		return;
	if (database_name_is_expected(name) && strcmp(name, quorum_database) != 0)
		ereport(WARNING,
				(errmsg("database \"%s\" exists on this server alone", name),
				 errdetail("This server is not a member yet. If it founds the cluster, the database will be replicated. "
						   "A join removes the database if it is empty, and otherwise waits."),
				 errhint("Create databases on the writer, once the cluster has formed.")));
	else
		ereport(WARNING,
				(errmsg("database \"%s\" exists on this server alone", name),
				 errdetail("Only database \"%s\" is replicated.", quorum_database),
				 errhint("For tables that all members are to have, use a schema in that database.")));
}
