/*-------------------------------------------------------------------------
 *
 * tablesync_extensions.c
 *		Giving the extensions of a joining server the same objects, with the same owners, as on the
 *		source.
 *
 * For an extension, pg_dump writes only CREATE EXTENSION. It assumes that the objects of the
 * extension, which PostgreSQL calls its members, are what the script creates. After ALTER EXTENSION
 * ADD or DROP that is wrong, and no catalog records the difference. A joining server would silently
 * lack objects, or have too many.
 *
 * So the joining server first runs the scripts, and compares the resulting objects ("here") with
 * those of the source ("there"):
 *
 * - An object that only the source's extension has was added. It comes from a second dump, for
 *   which the source hides that it belongs to an extension (tablesync_serve.c). We add it to the
 *   extension in the last transaction.
 * - An object that only our extension has was taken out. We drop it. If it still exists at the
 *   source, as an ordinary object, the dump creates it again.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_extension.h"

#include "compat.h"
#include "copy/tablesync_internal.h"

/*
 * Lists the objects of all extensions, without row types and array types, which follow their
 * objects. `name` is the same in all majors. Two scripts can be expected to create the same objects
 * only if `script`, the versions of extension and server, is equal. `owner` is null for the
 * bootstrap superuser, which has no entries in pg_shdepend.
 */
#define MEMBERS \
	"SELECT e.oid AS extension, extname, extversion || ' ' || current_setting('server_version_num')::int / 10000 AS script, " \
	"classid, objid, translate(replace(type, ' object', ''), '-', ' ') AS type, identity, " \
	"regexp_replace(identity, '\"|pg_catalog[.]', '', 'g') AS name, " \
	"(SELECT pg_get_userbyid(s.refobjid) FROM pg_shdepend s JOIN pg_database db ON db.oid = dbid " \
	"WHERE (s.classid, s.objid, s.deptype, datname) = (d.classid, d.objid, 'o', current_database())) AS owner " \
	"FROM pg_depend d JOIN pg_extension e ON e.oid = refobjid, pg_identify_object(classid, objid, 0) " \
	"WHERE deptype = 'e' AND NOT EXISTS (SELECT FROM pg_depend i " \
	"WHERE (i.classid, i.objid, i.deptype) = (d.classid, d.objid, 'i') AND i.classid <> 'pg_class'::regclass)"

#define WITH_BOTH \
	"WITH here AS MATERIALIZED (" MEMBERS "), there AS MATERIALIZED (SELECT * FROM json_to_recordset($1::json) " \
	"m(extname name, script text, objid bigint, type text, name text, owner name)) "

/*
 * The source's OIDs of the objects that were added, as ranges. The result has to fit into a startup
 * packet, so each range reaches to the next object of any extension, and neighbors merge. If our
 * extension has another version, its objects may rightly differ, and only tables and sequences
 * count.
 */
static const char *const added_members =
WITH_BOTH "SELECT range_agg(int8range(objid, next)) FROM (SELECT *, lead(objid) OVER (ORDER BY objid) AS next FROM there) t "
"WHERE (extname, type, name) NOT IN (SELECT extname, type, name FROM here) AND extname IN (SELECT extname FROM pg_extension) "
"AND extname <> 'pg_quorum' AND (type IN ('table', 'sequence') OR extname NOT IN (SELECT extname FROM here) "
"OR (extname, split_part(script, ' ', 1)) IN (SELECT extname, split_part(script, ' ', 1) FROM here))";

/*
 * The commands that drop what the source's extensions lack. $2 lists the extensions that this
 * attempt has created: those that the server had before must not lose anything.
 */
static const char *const drop_extra_members =
WITH_BOTH "SELECT format(command, extname, type, identity) "
"FROM here, (VALUES (1, 'ALTER EXTENSION %I DROP %s %s'), (2, 'DROP %2$s IF EXISTS %3$s')) c(step, command) "
"WHERE extension = ANY ($2::oid[]) AND (extname, script) IN (SELECT extname, script FROM there) "
"AND (type, name) NOT IN (SELECT type, name FROM there) ORDER BY step, objid DESC";

/*
 * Run on the source, this returns the commands that add the objects. ADD records an object's
 * present privileges as its initial ones, which later dumps would leave out. So the commands also
 * replace that record by the source's.
 */
static const char *const add_members =
"SELECT format('ALTER EXTENSION %I ADD %s %s; ', extname, m.type, identity) || "
"format('DELETE FROM pg_init_privs p USING %s a WHERE (classoid, objoid, p.objsubid) = (classid, objid, 0); ', address) || "
"coalesce((SELECT format('INSERT INTO pg_init_privs SELECT objid, classid, 0, ''e'', %L FROM %s', initprivs, address) "
"FROM pg_init_privs WHERE (classoid, objoid, objsubid) = (classid, objid, 0) AND initprivs::text !~ '[{,/][0-9]+[=,}]'), '') "
"FROM (" MEMBERS ") m, pg_identify_object_as_address(classid, objid, 0) a, "
"format('pg_get_object_address(%L, %L, %L)', a.type, object_names, object_args) address WHERE objid::bigint <@ ";

/*
 * Here the scripts run as the bootstrap superuser, unless the extension was here before. Members that
 * are still to be added get their owners from the dump. A sequence follows its table.
 */
static const char *const set_owners =
WITH_BOTH "SELECT format('ALTER %s %s OWNER TO %I', replace(type, 'composite ', ''), identity, coalesce(there.owner, pg_get_userbyid(10))) "
"FROM here JOIN there USING (extname, type, name) WHERE here.owner IS DISTINCT FROM there.owner "
"AND extname <> 'pg_quorum' AND type <> 'user mapping' ORDER BY type = 'sequence'";

/* The OIDs of the extensions that this attempt has created, as an array literal. */
static char *
new_extensions(void)
{
	StringInfoData array;

	initStringInfo(&array);
	foreach_ptr(char, extension, internal_sql_column("SELECT oid FROM pg_extension"))
	{
		if (!tablesync_was_here(ExtensionRelationId, atooid(extension)))
			appendStringInfo(&array, ",%s", extension);
	}
	return psprintf("{0%s}", array.data);
}

/*
 * A failure is only logged. If it matters, what depends on the command fails later, or the
 * comparison of the schemas at the end of the sync does.
 */
void
tablesync_adjust_extensions(List *commands)
{
	foreach_ptr(char, command, commands)
	{
		ErrorData  *edata = tablesync_run_statement(command);

		if (edata != NULL)
			ereport(LOG,
					(errcode(edata->sqlerrcode),
					 errmsg("pg_quorum: could not give an extension the contents that it has in the cluster: %s", edata->message),
					 errdetail_internal("%s", command)));
	}
}

/* The first statements of a dump, up to its last CREATE EXTENSION. */
List *
tablesync_extension_part(List *statements)
{
	int			length = list_length(statements);

	while (length > 0 && !IsA(((TablesyncStatement *) list_nth(statements, length - 1))->stmt, CreateExtensionStmt))
		length--;
	return list_truncate(list_copy(statements), length);
}

/*
 * Call it when the statements of tablesync_extension_part() have run. True: objects were added to
 * extensions, source->added_members is set, and the dump has to be repeated.
 */
bool
tablesync_compare_extensions(TablesyncSource *source)
{
	char	   *there = member_value(tablesync_query(source->conn, "SELECT json_agg(m) FROM (" MEMBERS ") m"), 0, 0);

	tablesync_adjust_extensions(internal_sql_column(drop_extra_members, SQL_TEXT(there),
													SQL_TEXT(new_extensions())));
	source->added_members = internal_sql_value(added_members, SQL_TEXT(there));
	if (source->added_members != NULL)
	{
		MemberRows *rows = tablesync_query(source->conn,
										   psprintf("SELECT ARRAY(%s'%s'::int8multirange)",
													add_members, source->added_members));

		source->add_commands = tablesync_text_array(member_value(rows, 0, 0));
	}
	source->add_commands = list_concat(source->add_commands, internal_sql_column(set_owners, SQL_TEXT(there)));
	return source->added_members != NULL;
}
