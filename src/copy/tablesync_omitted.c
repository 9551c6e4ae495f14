/*-------------------------------------------------------------------------
 *
 * tablesync_omitted.c
 *		Adding to a dump what pg_dump leaves out.
 *
 * Later schema statements and rows come from the log, and must find on this server exactly the
 * schema that the other members have. A dump and restore does not quite give that. So we query the
 * source for what is missing, and add statements to the dump's two scripts, for before and after
 * the rows. Most queries below run on the source, and return the text of such statements.
 *
 * - For an extension, pg_dump writes CREATE EXTENSION without version, owner and settings, and
 *   nothing about its tables. But those can be replicated like any others. Their rows then replace
 *   what the extension's script has inserted, and they need the triggers, indexes and constraints
 *   that were added to them, our capture trigger among them.
 * - pg_dump omits the privileges on the built-in language sql.
 * - pg_dump omits invalid indexes, although they may be valid on the other members.
 * - A restored table that inherits gets its parents' columns first, even those that the parents
 *   have gained later. The order of columns would then differ between members.
 * - A restore derives some properties again, from a parent, a column or a base type, although the
 *   source's object has others.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "compat.h"
#include "ddl/other_extensions.h"
#include "ddl/type_oids.h"
#include "ddl/statement_summary.h"
#include "copy/tablesync_internal.h"

/* The replicated tables that the script of an extension creates. */
#define WITH_OWNED \
	"WITH owned AS (SELECT r.relid, r.relkind, format('%I.%I', r.schema_name, r.relation_name) AS name " \
	"FROM quorum._tablesync_relation r JOIN pg_depend d ON d.classid = 'pg_class'::regclass " \
	"AND d.objid = r.relid AND d.deptype = 'e' WHERE r.relkind IN ('r', 'p') " \
	"AND NOT r.relid::bigint <@ current_setting('" TABLESYNC_ADDED_MEMBERS "')::int8multirange) "

/* Removes the rows that the script has inserted, since the copy has them too. */
static const char *const before_rows =
WITH_OWNED "SELECT 'DELETE FROM ONLY ' || name FROM owned WHERE relkind = 'r'";

/*
 * The indexes, constraints and triggers of those tables. Those of a partition that come from its
 * parent are left out, since the parent's statement creates them.
 */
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

/* There is no ALTER EXTENSION ... OWNER TO. The bootstrap superuser has no entries in pg_shdepend. */
static const char *const extension_owners =
"SELECT format('WITH e(class, id, role_class, role_id, db) AS (UPDATE pg_extension x SET extowner = r.oid FROM pg_authid r, pg_database d "
"WHERE extname = %L AND %s AND extowner <> r.oid AND datname = current_database() RETURNING x.tableoid, x.oid, r.tableoid, r.oid, d.oid), "
"former AS (DELETE FROM pg_shdepend USING e WHERE (dbid, classid, objid, deptype) = (db, class, id, ''o'')) "
"INSERT INTO pg_shdepend SELECT db, class, id, 0, role_class, role_id, ''o'' FROM e WHERE role_id <> 10', "
"extname, CASE extowner WHEN 10 THEN 'r.oid = 10' ELSE format('rolname = %L', pg_get_userbyid(extowner)) END) "
"FROM pg_extension WHERE extname <> 'pg_quorum'";

/*
 * ALTER ROLE ALL SET. We copy the stored form, whose lists need no quoting. If this server has such
 * settings already, they stay.
 */
static const char *const settings_of_all_roles =
"SELECT format('INSERT INTO pg_db_role_setting SELECT 0, 0, %L "
"WHERE NOT EXISTS (SELECT FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = 0)', setconfig) "
"FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = 0";

/* Of the built-in languages that are no extension, only sql is trusted, and so can have privileges. */
static const char *const language_privileges =
"SELECT 'REVOKE ALL ON LANGUAGE sql FROM PUBLIC;' || coalesce((SELECT string_agg(format('GRANT USAGE ON LANGUAGE sql TO %s%s;', "
"CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END), '') "
"FROM aclexplode(nullif(lanacl, '{}')) WHERE grantee <> lanowner), '') FROM pg_language WHERE lanname = 'sql' AND lanacl IS NOT NULL";

/*
 * The indexes that are invalid on the source. This leaves out the remains of a failed CREATE INDEX
 * CONCURRENTLY or REINDEX, which only the source has, and the indexes that its index worker is
 * still building, whose jobs are copied.
 */
static const char *const invalid_indexes =
"SELECT concat_ws(';', "
"CASE WHEN k.oid IS NULL THEN pg_get_indexdef(c.oid) "
"ELSE format('ALTER TABLE ONLY %s ADD CONSTRAINT %I %s', indrelid::regclass, conname, pg_get_constraintdef(k.oid)) END, "
"(SELECT format('ALTER INDEX %s ATTACH PARTITION %s', inhparent::regclass, c.oid::regclass) FROM pg_inherits WHERE inhrelid = c.oid), "
"(SELECT string_agg(format('ALTER INDEX %s ALTER %s SET STATISTICS %s', c.oid::regclass, attnum, attstattarget), ';') "
"FROM pg_attribute WHERE attrelid = c.oid AND attstattarget >= 0), "
"CASE WHEN indisclustered THEN format('ALTER TABLE %s CLUSTER ON %I', indrelid::regclass, relname) END, "
"'COMMENT ON INDEX ' || c.oid::regclass || ' IS ' || quote_literal(obj_description(c.oid, 'pg_class')), "
"format('COMMENT ON CONSTRAINT %I ON %s IS ', relname, indrelid::regclass) || quote_literal(obj_description(k.oid, 'pg_constraint'))) "
"FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_namespace n ON n.oid = relnamespace "
"LEFT JOIN pg_constraint k ON conrelid = indrelid AND conindid = c.oid AND contype <> 'f' "
"WHERE indisready AND NOT indisvalid AND relkind = 'i' AND nspname !~ '^pg_' AND nspname <> 'quorum' "
"AND relname !~ '_cc(new|old)[0-9]*$' "
"AND NOT EXISTS (SELECT FROM quorum.index_job WHERE schema_name = nspname AND index_name = relname) ORDER BY c.oid";

/*
 * From 18 on NOT NULL has a name, which a dump omits if it is the default. The restore chooses another
 * if a copy of the table, made by LIKE, has that name by then. An inherited one cannot be renamed.
 */
static const char *const not_null_names =
"SELECT format('UPDATE pg_constraint SET conname = %1$L FROM pg_attribute WHERE conrelid = to_regclass(%2$L) AND contype = ''n'' "
"AND (attrelid, attnum, attname) = (conrelid, conkey[1], %3$L) AND conname <> %1$L', conname, conrelid::regclass, attname) "
"FROM (SELECT conrelid, conname, conkey, contype, count(*) OVER (PARTITION BY connamespace, conname) AS namesakes "
"FROM pg_constraint) c JOIN pg_attribute ON (attrelid, attnum) = (conrelid, conkey[1]) JOIN pg_class r ON r.oid = conrelid "
"WHERE contype = 'n' AND namesakes > 1 AND relpersistence <> 't'";

/*
 * What a restore derives: the type of an identity's sequence, which LIKE makes bigint; the storage, compression and
 * NOT NULL of an inherited column; a domain's default. And a replica identity outlasts its index.
 */
static const char *const derived_properties =
"WITH parent AS (SELECT DISTINCT attname, attstorage, attcompression, attnotnull FROM pg_attribute "
"WHERE attrelid IN (SELECT inhparent FROM pg_inherits)) "
"SELECT format('ALTER SEQUENCE %s AS %s MINVALUE %s MAXVALUE %s', seqrelid::regclass, seqtypid::regtype, seqmin, seqmax) "
"FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid JOIN pg_depend ON (classid, objid, deptype) = (c.tableoid, c.oid, 'i') "
"JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid) WHERE seqtypid <> atttypid AND relpersistence <> 't' "
"UNION SELECT format('ALTER TABLE ONLY %s ALTER %I %s', c.oid::regclass, a.attname, change) "
"FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid JOIN parent p USING (attname), LATERAL (VALUES "
"(relkind = 'r' AND a.attstorage <> p.attstorage, 'SET STORAGE ' || "
"CASE a.attstorage WHEN 'p' THEN 'PLAIN' WHEN 'e' THEN 'EXTERNAL' WHEN 'm' THEN 'MAIN' ELSE 'EXTENDED' END), "
"(relkind = 'r' AND a.attcompression = '' AND p.attcompression <> '', 'SET COMPRESSION DEFAULT'), "
"(p.attnotnull AND NOT a.attnotnull, 'DROP NOT NULL')) v(is_needed, change) "
"WHERE is_needed AND a.attinhcount > 0 AND NOT a.attisdropped AND NOT relispartition AND relpersistence <> 't' "
"UNION SELECT format('ALTER DOMAIN %s DROP DEFAULT', d.oid::regtype) FROM pg_type d JOIN pg_type b ON b.oid = d.typbasetype "
"WHERE d.typdefault IS NULL AND (b.typtype = 'd' OR b.typdefault IS NOT NULL) AND NOT pg_is_other_temp_schema(d.typnamespace) "
"UNION SELECT format('UPDATE pg_class SET relreplident = ''i'' WHERE oid = to_regclass(%L)', c.oid::regclass) FROM pg_class c "
"WHERE relreplident = 'i' AND relpersistence <> 't' AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisreplident)";

/*
 * This one runs here. On the source, a partitioned index that has all of its parts stays valid when
 * one of them becomes invalid. A restore would leave it invalid.
 */
static const char *const complete_indexes =
"UPDATE pg_index SET indisvalid = true WHERE CASE WHEN NOT indisvalid THEN "
"(SELECT count(*) FROM pg_partition_tree(indexrelid) HAVING count(*) > 1) = "
"(SELECT count(*) FROM pg_partition_tree(indrelid) JOIN pg_class c ON c.oid = relid WHERE relkind <> 'f') END";

/* The template table below, which is the first parent of another table for a moment. */
#define TEMPLATE_NAME	"\"!pg_quorum_columns\""

/*
 * The tables whose columns are in another order than INHERITS would give them. For each, the query
 * returns statements that create a template table with the right order; see keep_column_order().
 * Parents must agree on a column's storage, so the template copies that. They must also agree on
 * whether it is generated, so the template lacks generated columns, which then come last.
 */
static const char *const reordered_tables =
"SELECT nspname, relname, format('CREATE TABLE %I." TEMPLATE_NAME " (%s);', nspname, "
"string_agg(format('%I %s', a.attname, format_type(a.atttypid, a.atttypmod)) || "
"coalesce(' COLLATE ' || nullif(a.attcollation, 0)::regcollation, ''), ', ' ORDER BY a.attnum) FILTER (WHERE a.attgenerated = '')) || "
"coalesce(string_agg(format('ALTER TABLE %I." TEMPLATE_NAME " ALTER %I SET STORAGE %s;', nspname, a.attname, "
"CASE p.attstorage WHEN 'p' THEN 'PLAIN' WHEN 'e' THEN 'EXTERNAL' WHEN 'm' THEN 'MAIN' ELSE 'EXTENDED' END), '') "
"FILTER (WHERE a.attgenerated = '' AND p.attstorage IS NOT NULL), '') "
"FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute a ON a.attrelid = c.oid "
"LEFT JOIN LATERAL (SELECT inhseqno, attnum, attstorage FROM pg_inherits JOIN pg_attribute ON attrelid = inhparent "
"WHERE inhrelid = c.oid AND attname = a.attname ORDER BY 1 LIMIT 1) p ON true "
"WHERE c.oid IN (SELECT inhrelid FROM pg_inherits) AND NOT relispartition AND a.attnum > 0 AND NOT a.attisdropped GROUP BY 1, 2 "
"HAVING array_agg(a.attnum ORDER BY a.attnum) <> array_agg(a.attnum ORDER BY p.inhseqno, p.attnum, a.attnum)";

static List *
statements_from(const TablesyncSource *source, const char *query)
{
	MemberRows *rows = tablesync_query(source->conn, query);
	List	   *statements = NIL;

	for (int i = 0; i < rows->n; i++)
		statements = list_concat(statements, tablesync_parse(member_value(rows, i, 0)));

	/* We cannot tell what an extension's script has created already, so a duplicate is no error. */
	foreach_ptr(TablesyncStatement, statement, statements)
		statement->may_exist = true;
	return statements;
}

/*
 * Asks for the source's version of the extension. A server of a newer major may have only a newer
 * version, and then takes that.
 */
static void
add_version(const TablesyncSource *source, TablesyncStatement *statement)
{
	char	   *name = quote_literal_cstr(castNode(CreateExtensionStmt, statement->stmt)->extname);
	MemberRows *rows = tablesync_query(source->conn,
									psprintf("SELECT quote_literal(extversion) FROM pg_extension WHERE extname = %s", name));
	const char *version = member_value(rows, 0, 0);

	if (internal_sql_get_result(psprintf("SELECT 1 FROM pg_available_extension_versions WHERE name = %s AND version = %s",
										 name, version)) != NULL)
		statement->text = psprintf("%s VERSION %s", statement->text, version);
}

static void
keep_script_settings(const TablesyncSource *source)
{
	MemberRows *rows = tablesync_query(source->conn,
									   "SELECT extension, settings FROM quorum._script_settings");

	for (int i = 0; i < rows->n; i++)
		script_settings_keep(member_value(rows, i, 0), member_value(rows, i, 1));
}

static void
keep_type_oids(const TablesyncSource *source)
{
	MemberRows *rows;

	rows = tablesync_query(source->conn, "SELECT string_agg(format('%I,%I,%s', schema, name, oids), ',') FROM quorum._type_oids");
	type_oids_expect(member_value(rows, 0, 0), true);
}

/*
 * A table gets the columns of its first parent first. So CREATE TABLE is rewritten to inherit from
 * the template before its real parents, and the template is detached and dropped again.
 */
static void
keep_column_order(const MemberRows *reordered, TablesyncStatement *statement)
{
	static const char clause[] = "\nINHERITS (";
	const RangeVar *table = statement->target;
	const char *schema = quote_identifier(table->schemaname);
	const char *parents = NULL;

	/* Find the last occurrence, since a literal in a default may look like the clause. */
	for (const char *found = statement->text; (found = strstr(found, clause)) != NULL;)
		parents = found += strlen(clause);
	for (int i = 0; parents != NULL && i < reordered->n; i++)
	{
		if (strcmp(member_value(reordered, i, 0), table->schemaname) != 0 ||
			strcmp(member_value(reordered, i, 1), table->relname) != 0)
			continue;
		statement->text = psprintf("%s %s%s." TEMPLATE_NAME ", %s; ALTER TABLE %s.%s NO INHERIT %s." TEMPLATE_NAME "; "
								   "DROP TABLE %s." TEMPLATE_NAME,
								   member_value(reordered, i, 2), pnstrdup(statement->text, parents - statement->text),
								   schema, parents, schema, quote_identifier(table->relname), schema, schema);
		return;
	}
}

/* Complete the two sections of a dump. In a transaction. */
void
tablesync_add_omitted(const TablesyncSource *source, List **before, List **after)
{
	MemberRows *reordered = tablesync_query(source->conn, reordered_tables);

	(void) tablesync_query(source->conn, psprintf("SET " TABLESYNC_ADDED_MEMBERS " = '%s'",
											   source->added_members != NULL ? source->added_members : "{}"));
	keep_script_settings(source);
	keep_type_oids(source);
	foreach_ptr(TablesyncStatement, statement, *before)
	{
		if (IsA(statement->stmt, CreateExtensionStmt))
			add_version(source, statement);
		if ((IsA(statement->stmt, CreateStmt) || IsA(statement->stmt, CreateForeignTableStmt)) &&
			((CreateStmt *) statement->stmt)->inhRelations != NIL)
			keep_column_order(reordered, statement);
	}
	*before = list_concat(*before, statements_from(source, before_rows));

	/*
	 * Foreign keys may lead from the dump's tables to those of extensions, and back, and each needs
	 * the index of the table that it refers to. So our indexes go before the dump's statements, and
	 * the rest after them.
	 */
	foreach_ptr(TablesyncStatement, statement, statements_from(source, after_rows))
	{
		*after = ddl_summarize(statement->stmt).builds_index ? lcons(statement, *after) : lappend(*after, statement);
	}

	/*
	 * A dump can add NOT NULL ... NOT VALID after the replica identity that needs it, so move those
	 * last.
	 */
	foreach_ptr(TablesyncStatement, statement, list_copy(*after))
	{
		if (ddl_summarize(statement->stmt).sets_replica_identity)
			*after = lappend(list_delete_ptr(*after, statement), statement);
	}
	*after = list_concat(*after, statements_from(source, extension_owners));
	*after = list_concat(*after, statements_from(source, settings_of_all_roles));
	*after = list_concat(*after, statements_from(source, language_privileges));
	*after = list_concat(*after, statements_from(source, invalid_indexes));
	*after = list_concat(*after, statements_from(source, not_null_names));
	*after = list_concat(*after, statements_from(source, derived_properties));
	*after = list_concat(*after, tablesync_parse(pstrdup(complete_indexes)));
}
