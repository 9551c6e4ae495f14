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

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_database.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "apply/apply.h"
#include "compat.h"
#include "node/node.h"
#include "node/starting.h"
#include "node/version.h"
#include "rows/capture.h"
#include "ddl/ddl.h"
#include "ddl/table_commands.h"
#include "lib/internal_sql.h"
#include "ddl/schema_commands.h"
#include "rows/internal_entry.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_add_database);
PG_FUNCTION_INFO_V1(quorum_do_add_database);
PG_FUNCTION_INFO_V1(quorum_add_schema);
PG_FUNCTION_INFO_V1(quorum_remove_schema);
PG_FUNCTION_INFO_V1(quorum_do_add_schema);
PG_FUNCTION_INFO_V1(quorum_do_remove_schema);

/* ---------- our catalog ---------- */

static bool
has_row(const char *sql, const char *name)
{
	SavedRole	saved;
	Oid			types[] = {TEXTOID};
	Datum		values[] = {CStringGetTextDatum(name)};
	bool		found;

	internal_sql_begin(&saved);
	internal_sql_run(sql, 1, types, values, NULL, SPI_OK_SELECT);
	found = SPI_processed > 0;
	internal_sql_end(&saved);
	return found;
}

static bool
is_known(const char *name)
{
	return has_row("SELECT 1 FROM quorum.replicated_schema WHERE schema_name = $1", name);
}

static void
schema_commands_change(const char *sql, const char *a, const char *b, int expected)
{
	SavedRole	saved;
	Oid			types[] = {TEXTOID, TEXTOID};
	Datum		values[2];

	values[0] = CStringGetTextDatum(a);
	values[1] = CStringGetTextDatum(b ? b : "");
	internal_sql_begin(&saved);
	internal_sql_run(sql, b ? 2 : 1, types, values, NULL, expected);
	internal_sql_end(&saved);
	CommandCounterIncrement();
}

static void
note_schema(const char *name)
{
	schema_commands_change("INSERT INTO quorum.replicated_schema (schema_name) VALUES ($1) ON CONFLICT DO NOTHING",
						   name, NULL, SPI_OK_INSERT);
}

void
schema_renamed(const char *from, const char *to)
{
	schema_commands_change("UPDATE quorum.replicated_schema SET schema_name = $2 WHERE schema_name = $1",
						   from, to, SPI_OK_UPDATE);
}

void
schema_dropped(const char *name)
{
	schema_commands_change("DELETE FROM quorum.replicated_schema WHERE schema_name = $1",
						   name, NULL, SPI_OK_DELETE);
}

/* ---------- what others ask ---------- */

/* Whose tables are never replicated. */
static bool
is_system_schema(Oid schema, const char *name)
{
	return IsCatalogNamespace(schema) || IsToastNamespace(schema) || isAnyTempNamespace(schema) ||
		tables_is_own_namespace(schema) || strcmp(name, "information_schema") == 0;
}

static bool
knows_schemas(void)
{
	return node_in_cluster() && version_fits() && OidIsValid(tables_catalog_oid());
}

bool
schema_is_replicated(Oid schema)
{
	char	   *name = get_namespace_name(schema);

	return name != NULL && knows_schemas() &&
		!is_system_schema(schema, name) &&
		has_row("SELECT 1 FROM quorum.replicated_schema WHERE schema_name = $1 UNION ALL "
				"SELECT 1 FROM quorum.replicated_database WHERE $1 <> ALL (except_schemas::text[])", name);
}

bool
schema_is_whole_database(void)
{
	return knows_schemas() &&
		has_row("SELECT 1 FROM quorum.replicated_database WHERE $1 = ''", "");
}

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

static List *
tables_of(Oid schema, const char *condition)
{
	SavedRole	saved;
	Oid			types[] = {OIDOID};
	Datum		values[] = {ObjectIdGetDatum(schema)};
	MemoryContext caller = CurrentMemoryContext;
	List	   *result = NIL;

	internal_sql_begin(&saved);
	internal_sql_run(psprintf("SELECT c.oid FROM pg_class c LEFT JOIN quorum.replicated_table r ON r.relid = c.oid "
							  "WHERE c.relnamespace = $1 AND c.relkind IN ('r', 'p') AND c.relpersistence = 'p' "
							  "AND NOT c.relispartition AND %s ORDER BY c.relname COLLATE \"C\"", condition),
					 1, types, values, NULL, SPI_OK_SELECT);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		bool		isnull;
		Datum		relid = SPI_getbinval(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1, &isnull);
		MemoryContext old = MemoryContextSwitchTo(caller);

		result = lappend_oid(result, DatumGetObjectId(relid));
		MemoryContextSwitchTo(old);
	}
	internal_sql_end(&saved);
	return result;
}

List *
schema_replicated_tables(Oid schema)
{
	return knows_schemas() ?
		tables_of(schema, "r.relid IS NOT NULL") : NIL;
}

/* ---------- here ---------- */

static void
check_here(void)
{
	node_require_member();
	if (!session_in_quorum_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("only schemas of database \"%s\" can be replicated", quorum_database),
				 errhint("Connect to that database, or change quorum.database.")));
}

static void
check_admin(const char *owned)
{
	Oid			admin = get_role_oid("quorum_admin", true);

	if (!OidIsValid(admin) || !has_privs_of_role(GetUserId(), admin))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to change which tables are replicated"),
				 errhint("You must own the %s and be a member of role quorum_admin.", owned)));
}

static Oid
check_schema(const char *name)
{
	Oid			schema = get_namespace_oid(name, false);

	check_here();
	if (is_system_schema(schema, name))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("system schema \"%s\" cannot be replicated", name)));
	if (superuser())
		return schema;
	if (!compat_owns_schema(schema, GetUserId()))
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_SCHEMA, name);
	check_admin("schema");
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

	mixed_replicated_change();
	note_schema(name);
	keys_add_catalog(true);
	ddl_put_own_statement(log_command(LOG_ADD_SCHEMA, "%s", quote_literal_cstr(name)));
	table_command_add_all(tables_of(schema, "r.relid IS NULL"));
	PG_RETURN_VOID();
}

/* ---------- the whole database ---------- */

static List *
replicated_schemas(void)
{
	SavedRole	saved;
	MemoryContext caller = CurrentMemoryContext;
	List	   *schemas = NIL;

	internal_sql_begin(&saved);
	internal_sql_run("SELECT oid FROM pg_namespace ORDER BY nspname COLLATE \"C\"", 0, NULL, NULL, NULL, SPI_OK_SELECT);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		bool		isnull;
		Oid			schema = DatumGetObjectId(SPI_getbinval(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1, &isnull));
		MemoryContext old = MemoryContextSwitchTo(caller);

		schemas = lappend_oid(schemas, schema);
		MemoryContextSwitchTo(old);
	}
	internal_sql_end(&saved);
	return schemas;
}

static void
note_database(Datum except)
{
	SavedRole	saved;
	Oid			types[] = {NAMEARRAYOID};
	Datum		values[] = {except};

	internal_sql_begin(&saved);
	internal_sql_run("DELETE FROM quorum.replicated_database", 0, NULL, NULL, NULL, SPI_OK_DELETE);
	internal_sql_run("INSERT INTO quorum.replicated_database VALUES ($1)", 1, types, values, NULL, SPI_OK_INSERT);
	internal_sql_end(&saved);
	CommandCounterIncrement();
}

/* Relations whose rows stay on each server, in one message. */
static void
warn_of_left_out(void)
{
	SavedRole	saved;
	char	   *names;

	internal_sql_begin(&saved);
	internal_sql_run("SELECT string_agg(c.oid::regclass::text, ', ' ORDER BY c.oid::regclass::text) FROM pg_class c "
					 "JOIN pg_namespace n ON n.oid = c.relnamespace "
					 "WHERE (c.relkind = 'f' OR c.relkind = 'r' AND c.relpersistence = 'u') AND nspname !~ '^pg_' AND nspname <> 'quorum'",
					 0, NULL, NULL, NULL, SPI_OK_SELECT);
	names = internal_sql_text(0, 1);
	if (names)
		ereport(WARNING,
				(errmsg("rows of unlogged and foreign tables are not replicated: %s", names)));
	internal_sql_run("SELECT 1 FROM pg_largeobject_metadata LIMIT 1", 0, NULL, NULL, NULL, SPI_OK_SELECT);
	if (SPI_processed > 0)
		ereport(WARNING,
				(errmsg("large objects of this database are not replicated"),
				 errhint("Store their content in columns of type bytea.")));
	internal_sql_end(&saved);
}

/*
 * add_database(except_schemas) - every table of the database, now and later, is replicated,
 * but for those in schemas that are named.
 */
Datum
quorum_add_database(PG_FUNCTION_ARGS)
{
	Datum		except = PG_GETARG_DATUM(0);
	List	   *tables = NIL;
	ListCell   *lc;

	check_here();
	if (!superuser())
	{
		if (!compat_owns_database(MyDatabaseId, GetUserId()))
			aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_DATABASE, quorum_database);
		check_admin("database");
	}
	mixed_replicated_change();
	note_database(except);
	keys_add_catalog(true);
	ddl_put_own_statement(log_command(LOG_ADD_DATABASE, "%s",
									  quote_literal_cstr(OidOutputFunctionCall(F_ARRAY_OUT, except))));
	foreach(lc, replicated_schemas())
	{
		if (schema_is_replicated(lfirst_oid(lc)))
			tables = list_concat(tables, tables_of(lfirst_oid(lc), "r.relid IS NULL"));
	}
	table_command_add_all(tables);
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
	if (!is_known(name))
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

static void
require_applying(const char *function)
{
	if (!replication_is_applying())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("quorum.%s is part of the log and cannot be called", function),
				 errhint("Use quorum.add_schema or quorum.remove_schema.")));
}

Datum
quorum_do_add_schema(PG_FUNCTION_ARGS)
{
	char	   *name = NameStr(*PG_GETARG_NAME(0));

	require_applying("_add_schema");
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
	require_applying("_remove_schema");
	schema_dropped(NameStr(*PG_GETARG_NAME(0)));
	PG_RETURN_VOID();
}
