/*-------------------------------------------------------------------------
 *
 * tablesync_check.c
 *		Checking the preconditions of a table sync, and the schema that results.
 *
 * The joining session runs these checks before the server becomes a member,
 * and the apply worker repeats them. An existing table of the same name is
 * reused if it has the same definition and is empty. Otherwise it is an error;
 * we never merge rows. The rows of an extension's table are taken for those of
 * its script, and replaced.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "pg/icu_locale.h"
#include "rows/loading/tablesync_guard.h"
#include "copy/tablesync_internal.h"
#include "rows/capture.h"
#include "rows/store/apply.h"
#include "rows/tables.h"
#include "lib/internal_sql.h"

static void
check_table(const TablesyncSource *source, const TablesyncRelation *r, Oid relid)
{
	char	   *name = quote_qualified_identifier(r->schema, r->name);
	char	   *definition;
	char	   *wanted;

	if (get_rel_relkind(relid) != r->relkind)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_TABLE),
				 errmsg("\"%s\" is a replicated table of the cluster, and something else on this server", name),
				 errhint("Rename or drop it here.")));
	if (tables_id_of_oid(relid) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_TABLE),
				 errmsg("table \"%s\" on this server is left from a cluster that it was a member of", name),
				 errhint("Drop it here; its rows come with the table sync.")));

	/* No row may arrive between this check and the guard. The caller of join_cluster() would block the sync. */
	if (replication_is_applying())
	{
		LockRelationOid(relid, ShareRowExclusiveLock);
		list_free(find_all_inheritors(relid, ShareRowExclusiveLock, NULL));
	}
	definition = tablesync_table_definition(relid);
	wanted = member_value(member_query(source->conn, psprintf("SELECT coalesce(quorum._table_definition(%s), '')",
															  quote_literal_cstr(name))), 0, 0);
	if (strcmp(keys_without_quotes(definition), keys_without_quotes(wanted)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_TABLE),
				 errmsg("table \"%s\" of this server is defined differently in the cluster", name),
				 errdetail("Here: %s; in the cluster: %s.", definition, wanted),
				 errhint("Rename or drop it here.")));
	if (!OidIsValid(getExtensionOfObject(RelationRelationId, relid)) &&
		internal_sql_get_result(psprintf("SELECT 1 FROM %s LIMIT 1", name)) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_TABLE),
				 errmsg("table \"%s\" of this server has rows", name),
				 errdetail("It is a replicated table of the cluster; rows of two servers are never merged."),
				 errhint("Empty, rename or drop it here.")));
}

/*
 * For two values that end with TABLESYNC_LOCALE. en_US.UTF-8 and en_US.utf8
 * count as equal there.
 */
bool
tablesync_same_locale(const char *one, const char *other)
{
	const char *icu = strstr(one, ", ICU, ");
	const size_t start = icu != NULL ? icu - one + strlen(", ICU, ") : strlen(one) + 1;

	return strncmp(one, other, start) == 0 &&
		(icu == NULL || strcmp(icu_locale_tag(one + start), icu_locale_tag(other + start)) == 0);
}

/*
 * With a different collation, partition bounds, CHECK constraints and key
 * ranges would select different rows.
 */
static void
check_locale(const TablesyncSource *source)
{
	static const char *const query =
		"SELECT " TABLESYNC_LOCALE " FROM pg_catalog.pg_database d WHERE d.datname = pg_catalog.current_database()";
	char	   *there = member_value(member_query(source->conn, query), 0, 0);
	char	   *here = internal_sql_get_result(query);

	if (!tablesync_same_locale(here, there))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("database \"%s\" of member \"%s\" has a different locale than this server's",
						PQdb(source->conn), source->sql.name),
				 errdetail("Here: %s; in the cluster: %s.", here, there),
				 errhint("Create this server's database with the same locale.")));
}

/* pg_dump refuses a server of a newer major version. */
static void
check_version(const TablesyncSource *source)
{
	int			major = PQserverVersion(source->conn) / 10000;

	if (major > COMPAT_SERVER_VERSION / 10000)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot copy the database from member \"%s\", which runs a newer PostgreSQL", source->sql.name),
				 errdetail("This server runs PostgreSQL %d, the member PostgreSQL %d.", COMPAT_SERVER_VERSION / 10000, major),
				 errhint("Upgrade this server, or join through a member that is not newer.")));
}

/* The names that the source's query gives and ours does not, as a list in quotes; or NULL. */
static char *
find_missing(const TablesyncSource *source, const char *here, const char *there)
{
	MemberRows *rows = member_query(source->conn, psprintf("SELECT ARRAY(%s)", there));

	return internal_sql_value(psprintf("SELECT string_agg('\"' || n || '\"', ', ') "
									   "FROM unnest($1::name[]) n WHERE n NOT IN (%s)", here),
							  SQL_TEXT(member_value(rows, 0, 0)));
}

/* Those that the tables, their types and their operator classes come from. */
static void
check_extensions(const TablesyncSource *source)
{
	char	   *missing =
		find_missing(source, "SELECT name FROM pg_available_extensions",
					 "SELECT DISTINCT e.extname FROM ("
					 "SELECT 'pg_type'::regclass, coalesce(nullif(t.typelem, 0), t.oid) "
					 "FROM quorum._tablesync_relation r JOIN pg_attribute a "
					 "ON a.attrelid = r.relid AND a.attnum > 0 AND NOT a.attisdropped "
					 "JOIN pg_type t ON t.oid = a.atttypid "
					 "UNION ALL SELECT 'pg_class'::regclass, relid FROM quorum._tablesync_relation "
					 "UNION ALL SELECT 'pg_opclass'::regclass, unnest(i.indclass) "
					 "FROM quorum._tablesync_relation r "
					 "JOIN pg_index i ON i.indrelid = r.relid) used(class, id) "
					 "JOIN pg_depend d ON d.classid = used.class "
					 "AND d.objid = used.id AND d.deptype = 'e' JOIN pg_extension e "
					 "ON d.refclassid = 'pg_extension'::regclass AND e.oid = d.refobjid "
					 "WHERE e.extname <> 'pg_quorum' ORDER BY 1");

	if (missing != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("extensions that replicated tables need are not installed on "
						"this server: %s", missing),
				 errhint("Install their files; CREATE EXTENSION is run automatically.")));
}

/* Tablespaces are each server's own, and only its administrator knows where they belong. */
static void
check_tablespaces(const TablesyncSource *source)
{
	char	   *missing =
		find_missing(source, "SELECT spcname FROM pg_tablespace",
					 "SELECT spcname FROM pg_tablespace t WHERE oid IN (SELECT reltablespace "
					 "FROM pg_class WHERE relpersistence <> 't') "
					 "OR oid >= 16384 AND EXISTS (SELECT FROM pg_database d "
					 "WHERE datconnlimit <> -2 AND CASE WHEN datname = current_database() "
					 "THEN dattablespace = t.oid ELSE EXISTS (TABLE quorum._databases) "
					 "AND d.oid IN (SELECT pg_tablespace_databases(t.oid)) END)");

	if (missing != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("this server lacks tablespaces that the cluster uses: %s", missing),
				 errhint("Run CREATE TABLESPACE here, with a directory of this machine.")));
}

void
tablesync_check_server(const TablesyncSource *source)
{
	check_version(source);
	check_locale(source);
	check_extensions(source);
}

/* Roots come first among the relations of a table. In a transaction. */
void
tablesync_check(TablesyncSource *source)
{
	const TablesyncRelation *root = NULL;

	tablesync_check_server(source);
	check_tablespaces(source);
	foreach_ptr(TablesyncRelation, r, source->relations)
	{
		Oid			relid = relid_by_name(r->schema, r->name);

		if (r->is_root)
			root = r;
		r->here = OidIsValid(relid);
		if (!r->here || tablesync_guard_active(relid))
			continue;			/* what is left of a former attempt goes first */
		if (r->is_root)
			check_table(source, r, relid);
		else if (root && !root->here && (r->relkind != RELKIND_SEQUENCE || r->owner_table))
			ereport(ERROR,
					(errcode(ERRCODE_DUPLICATE_TABLE),
					 errmsg("\"%s\" exists on this server, but table \"%s\", which it belongs to in the cluster, does not",
							quote_qualified_identifier(r->schema, r->name),
							quote_qualified_identifier(root->schema, root->name)),
					 errhint("Rename or drop it here.")));
	}
}

/* ---------- the result ---------- */

char *
tablesync_fetch_schema(const TablesyncSource *source)
{
	return member_value(tablesync_query(source->conn, "SELECT quorum._schema_listing()"), 0, 0);
}

/*
 * The listing must be a parameter, since an error copies the text of the calling statement into its
 * CONTEXT.
 */
void
tablesync_check_schema(const TablesyncSource *source)
{
	(void) internal_sql_value("SELECT quorum._check_sync($1::json)", SQL_TEXT(source->schema));
}
