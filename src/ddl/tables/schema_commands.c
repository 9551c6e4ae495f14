/*-------------------------------------------------------------------------
 *
 * schema_commands.c
 *		quorum.add_database, quorum.add_schema and quorum.remove_schema.
 *
 * Which schemas those are is in quorum.replicated_schema, by name, and in
 * quorum.replicated_database, written by statements of the log as
 * quorum.replicated_table is. What makes a table of such a schema a replicated
 * one:
 *
 *	- existing ones: the call;
 *	- CREATE TABLE: travels, whatever quorum.replicate_ddl says but "off", and the
 *	  table is added when the transaction commits (new_tables.c);
 *	- ALTER TABLE ... SET SCHEMA into it: the table is added first, and is then
 *	  moved as a replicated table (ddl.c).
 *
 * Temporary, unlogged and foreign tables, and partitions, which come with their
 * root, are left alone.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"

#include "compat.h"
#include "rows/large/large_object.h"
#include "rows/capture.h"
#include "rows/citus.h"
#include "ddl/ddl.h"
#include "ddl/tables/designation.h"
#include "ddl/tables/table_commands.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "ddl/tables/schema_commands.h"
#include "rows/internal_entry.h"

PG_FUNCTION_INFO_V1(quorum_add_database);
PG_FUNCTION_INFO_V1(quorum_do_add_database);
PG_FUNCTION_INFO_V1(quorum_add_schema);
PG_FUNCTION_INFO_V1(quorum_remove_schema);
PG_FUNCTION_INFO_V1(quorum_do_add_schema);
PG_FUNCTION_INFO_V1(quorum_do_remove_schema);

/* The (sub)transaction in which this session has made the whole database replicated. */
static TransactionId adding_xid = InvalidTransactionId;

/* ---------- our catalog ---------- */

static void
note_schema(const char *name)
{
	(void) internal_sql_value("INSERT INTO quorum.replicated_schema (schema_name) VALUES ($1) ON CONFLICT DO NOTHING", SQL_TEXT(name));
}

void
schema_renamed(const char *from, const char *to)
{
	(void) internal_sql_value("UPDATE quorum.replicated_schema SET schema_name = $2 WHERE schema_name = $1", SQL_TEXT(from), SQL_TEXT(to));
}

void
schema_dropped(const char *name)
{
	(void) internal_sql_value("DELETE FROM quorum.replicated_schema WHERE schema_name = $1", SQL_TEXT(name));
}

/* ---------- what others ask ---------- */

bool
schema_is_replicated_name(const RangeVar *name)
{
	Oid			schema;

	/* errors are the statement's own to raise */
	if (name->schemaname)
		schema = get_namespace_oid(name->schemaname, true);
	else
	{
		List	   *path = fetch_search_path(false);

		schema = path == NIL ? InvalidOid : linitial_oid(path);
	}
	return OidIsValid(schema) && schema_is_replicated(schema);
}

bool
schema_database_was_added(void)
{
	if (!TransactionIdIsCurrentTransactionId(adding_xid))
		adding_xid = InvalidTransactionId;
	return TransactionIdIsValid(adding_xid);
}

/* Those that are replicated, or else those that could be. */
static List *
tables_of(Oid schema, bool replicated)
{
	List	   *relids = NIL;

	foreach_oid(relid, internal_sql_oids("SELECT c.oid FROM pg_class c "
										 "LEFT JOIN quorum.replicated_table r ON r.relid = c.oid "
										 "WHERE c.relnamespace = $1 AND c.relkind IN ('r', 'p') "
										 "AND c.relpersistence = 'p' AND NOT c.relispartition "
										 "AND (r.relid IS NOT NULL) = $2 "
										 "ORDER BY c.relname COLLATE \"C\"",
										 SQL_OID(schema), SQL_BOOL(replicated)))
	{
		if (!extension_keeps_local(relid))
			relids = lappend_oid(relids, relid);
	}
	return relids;
}

List *
schema_replicated_tables(Oid schema)
{
	return schemas_are_known() ? tables_of(schema, true) : NIL;
}

/* ---------- here ---------- */

static Oid
check_schema(const char *name)
{
	Oid			schema = get_namespace_oid(name, false);

	table_command_check_here("schemas");
	if (schema_is_system(schema, name))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("system schema \"%s\" cannot be replicated", name)));
	if (!compat_owns_schema(schema, GetUserId()))
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_SCHEMA, name);
	table_command_check_version();
	return schema;
}

/*
 * add_schema(name) - every table of the schema, now and later, is replicated.
 */
Datum
quorum_add_schema(PG_FUNCTION_ARGS)
{
	char	   *name = NameStr(*PG_GETARG_NAME(0));
	Oid			schema = check_schema(name);
	List	   *tables = tables_of(schema, false);

	foreach_oid(relid, is_quorum_admin() ? NIL : tables)
		table_command_check_permission(relid);
	mixed_replicated_change();
	note_schema(name);
	keys_add_catalog(true);
	ddl_put_own_statement(log_command(LOG_ADD_SCHEMA, "%s", quote_literal_cstr(name)));
	designation_confirm_schema(name);
	table_command_add_all(tables, ROWS_HERE);
	PG_RETURN_VOID();
}

/* ---------- the whole database ---------- */

static void
note_database(Datum except)
{
	(void) internal_sql_value("DELETE FROM quorum.replicated_database");
	(void) internal_sql_value("INSERT INTO quorum.replicated_database VALUES ($1)", SQL_ARG(NAMEARRAYOID, except));
}

/* Relations whose rows stay on each server, in one message. */
static void
warn_of_left_out(void)
{
	char	   *names = internal_sql_value("SELECT string_agg(c.oid::regclass::text, ', ' ORDER BY c.oid::regclass::text) FROM pg_class c "
										   "JOIN pg_namespace n ON n.oid = c.relnamespace "
										   "WHERE (c.relkind = 'f' OR c.relkind = 'r' AND c.relpersistence = 'u') AND nspname !~ '^pg_' AND nspname <> 'quorum'");

	if (names)
		ereport(WARNING,
				(errmsg("rows of unlogged and foreign tables are not replicated: %s", names)));
}

/*
 * add_database(except_schemas) - every table of the database, now and later, is replicated,
 * but for those in schemas that are named. features/writer appoints one writer at the commit.
 */
Datum
quorum_add_database(PG_FUNCTION_ARGS)
{
	Datum		except = PG_GETARG_DATUM(0);
	bool		was_whole = schema_is_whole_database();
	List	   *tables = citus_tables_to_add();

	table_command_check_here("schemas");
	if (!compat_owns_database(MyDatabaseId, GetUserId()))
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_DATABASE, quorum_database);
	if (!is_quorum_admin())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to replicate the whole database"),
				 errdetail("That concerns the tables of all roles, "
						   "and decides which members write."),
				 errhint("Have an administrator do it, "
						 "or use quorum.add_schema or quorum.add_table for what you own.")));
	mixed_replicated_change();
	note_database(except);
	keys_add_catalog(true);
	ddl_put_own_statement(log_command(LOG_ADD_DATABASE, "%s",
									  quote_literal_cstr(OidOutputFunctionCall(F_ARRAY_OUT, except))));
	foreach_oid(id, internal_sql_oids("SELECT oid FROM pg_namespace "
									  "ORDER BY nspname COLLATE \"C\""))
	{
		if (schema_is_replicated(id))
			tables = list_concat(tables, tables_of(id, false));
	}
	table_command_add_all(tables, ROWS_HERE);
	if (!was_whole)
	{
		large_object_database_added();
		adding_xid = GetCurrentTransactionId();
	}
	warn_of_left_out();
	PG_RETURN_VOID();
}

Datum
quorum_do_add_database(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_add_database");
	note_database(PG_GETARG_DATUM(0));
	PG_RETURN_VOID();
}

/*
 * remove_schema(name) - later tables of the schema are ordinary ones; those that
 * are replicated stay so.
 */
Datum
quorum_remove_schema(PG_FUNCTION_ARGS)
{
	char	   *name = NameStr(*PG_GETARG_NAME(0));

	(void) check_schema(name);
	if (internal_sql_value("SELECT 1 FROM quorum.replicated_schema WHERE schema_name = $1", SQL_TEXT(name)) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("schema \"%s\" is not a replicated schema", name),
				 errhint("quorum.replicated_schema lists them.")));
	mixed_replicated_change();
	schema_dropped(name);
	keys_add_catalog(true);
	ddl_put_own_statement(log_command(LOG_REMOVE_SCHEMA, "%s", quote_literal_cstr(name)));
	PG_RETURN_VOID();
}

/* ---------- on the other members, in the apply worker ---------- */

Datum
quorum_do_add_schema(PG_FUNCTION_ARGS)
{
	char	   *name = NameStr(*PG_GETARG_NAME(0));

	logentry_require_applying("_add_schema");
	if (!OidIsValid(get_namespace_oid(name, true)))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_SCHEMA),
				 errmsg("schema \"%s\" does not exist on this server", name),
				 errdetail("It became a replicated schema of the cluster."),
				 errhint("Create it; applying resumes automatically.")));
	note_schema(name);
	PG_RETURN_VOID();
}

Datum
quorum_do_remove_schema(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_remove_schema");
	schema_dropped(NameStr(*PG_GETARG_NAME(0)));
	PG_RETURN_VOID();
}
