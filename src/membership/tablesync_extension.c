/*-------------------------------------------------------------------------
 *
 * tablesync_extension.c
 *		What pg_dump leaves out about extensions.
 *
 * For an extension it writes CREATE EXTENSION without a version, and nothing
 * of the definitions of its tables. But those can be replicated like any
 * others. Their rows then replace what the extension's script has inserted,
 * and they need the triggers, indexes and constraints that were added to them,
 * ours among them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "membership/tablesync_internal.h"

/* The replicated tables that belong to an extension. */
#define WITH_OWNED \
	"WITH owned AS (SELECT r.relid, r.relkind, format('%I.%I', r.schema_name, r.relation_name) AS name " \
	"FROM quorum._tablesync_relation r JOIN pg_depend d ON d.classid = 'pg_class'::regclass " \
	"AND d.objid = r.relid AND d.deptype = 'e' WHERE r.relkind IN ('r', 'p')) "

static const char *const before_rows =
WITH_OWNED "SELECT 'DELETE FROM ONLY ' || name FROM owned WHERE relkind = 'r'";

/* Partitions get from their parents what these have. */
static const char *const after_rows =
WITH_OWNED "SELECT statement FROM ("
"SELECT 1, replace(pg_get_indexdef(indexrelid), ' ON ONLY ' || name, ' ON ' || name) "
"FROM owned JOIN pg_index ON indrelid = relid JOIN pg_class i ON i.oid = indexrelid "
"WHERE indisvalid AND NOT i.relispartition "
"AND NOT EXISTS (SELECT FROM pg_constraint WHERE conindid = indexrelid AND contype <> 'f') "
"UNION ALL SELECT CASE contype WHEN 'f' THEN 3 ELSE 2 END, "
"format('ALTER TABLE %s ADD CONSTRAINT %I %s', name, conname, pg_get_constraintdef(c.oid)) "
"FROM owned JOIN pg_constraint c ON conrelid = relid WHERE contype IN ('p', 'u', 'x', 'c', 'f') AND conislocal AND conparentid = 0 "
"UNION ALL SELECT 4, pg_get_triggerdef(t.oid) "
"FROM owned JOIN pg_trigger t ON tgrelid = relid WHERE NOT tgisinternal AND tgparentid = 0 "
"UNION ALL SELECT 5, format('ALTER TABLE %s %s TRIGGER %I', name, "
"CASE tgenabled WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA' ELSE 'DISABLE' END, tgname) "
"FROM owned JOIN pg_trigger ON tgrelid = relid WHERE NOT tgisinternal AND tgenabled <> 'O'"
") s(step, statement) ORDER BY step";

static List *
statements_from(const TablesyncSource *source, const char *query)
{
	MemberRows *rows = member_query(source->conn, query);
	List	   *statements = NIL;
	ListCell   *lc;

	for (int i = 0; i < rows->n; i++)
		statements = list_concat(statements, tablesync_parse(member_value(rows, i, 0)));
	foreach(lc, statements)
		((TablesyncStatement *) lfirst(lc))->may_exist = true;
	return statements;
}

/* A server of a newer major may have only a newer version, and then takes that. */
static void
add_version(const TablesyncSource *source, TablesyncStatement *statement)
{
	char	   *name = quote_literal_cstr(castNode(CreateExtensionStmt, statement->stmt)->extname);
	MemberRows *rows = member_query(source->conn,
									psprintf("SELECT quote_literal(extversion) FROM pg_extension WHERE extname = %s", name));
	const char *version = member_value(rows, 0, 0);

	if (internal_sql_get_result(psprintf("SELECT 1 FROM pg_available_extension_versions WHERE name = %s AND version = %s",
										 name, version)) != NULL)
		statement->text = psprintf("%s VERSION %s", statement->text, version);
}

/* Complete the two sections of a dump. In a transaction. */
void
tablesync_add_extensions(const TablesyncSource *source, List **before, List **after)
{
	ListCell   *lc;

	foreach(lc, *before)
	{
		TablesyncStatement *statement = lfirst(lc);

		if (IsA(statement->stmt, CreateExtensionStmt))
			add_version(source, statement);
	}
	*before = list_concat(*before, statements_from(source, before_rows));

	/*
	 * Foreign keys may lead to and from these tables, and need the other
	 * one's index. The dump has its own after all of its indexes.
	 */
	foreach(lc, statements_from(source, after_rows))
	{
		TablesyncStatement *statement = lfirst(lc);

		*after = tablesync_builds_index(statement) ? lcons(statement, *after) : lappend(*after, statement);
	}
}
