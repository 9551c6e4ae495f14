/*-------------------------------------------------------------------------
 *
 * async_affected.c
 *		The asynchronous tables whose merge a statement can affect without
 *		changing them.
 *
 * The merge looks up the objects that values name, and runs the table's code.
 * Both go by the catalog of the moment, so a statement that can change their
 * result is ordered with the merge like a change of the table (async_settle.c).
 *
 * That locks the table before PostgreSQL has checked any privilege. So a role
 * that could not change such a result affects no table.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "ddl/statement_summary.h"
#include "features/async/async_tables.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "rows/keys.h"

/* What a statement may change. */
#define RELATION_NAMES	1
#define ROLE_NAMES		2
#define OTHER_NAMES		4
#define ALL_NAMES		(RELATION_NAMES | ROLE_NAMES | OTHER_NAMES)
#define CODE			8		/* what a function does, or who may call it */

/* Of role $1; also true for a superuser. */
#define MANAGES_ROLES \
	"(EXISTS (SELECT FROM pg_roles WHERE oid = $1 AND (rolsuper OR rolcreaterole)) " \
	"OR EXISTS (SELECT FROM pg_auth_members WHERE admin_option AND pg_has_role($1, member, 'MEMBER')))"

static const char may_change_names[] =
"SELECT 1 WHERE " MANAGES_ROLES " OR has_database_privilege($1, current_database(), 'CREATE') "
"OR EXISTS (SELECT FROM pg_namespace WHERE nspname !~ '^pg_' AND has_schema_privilege($1, oid, 'CREATE')) "
"OR EXISTS (SELECT FROM pg_shdepend JOIN pg_database d ON d.oid = dbid WHERE CASE WHEN datname = current_database() "
"  AND deptype = 'o' AND pg_has_role($1, refobjid, 'MEMBER') THEN (pg_identify_object(classid, objid, 0)).schema !~ '^pg_temp' END)";

/*
 * The tables with code that role $1 has a say in, and that may call a function $2 unless that is empty.
 * A body records no dependencies, so it counts as calling all functions whose names it contains.
 * The merge evaluates no volatile default.
 */
static const char tables_with_code[] =
"WITH RECURSIVE used(rel, class, id) AS ("
"  SELECT relid::oid, 'pg_class'::regclass::oid, relid::oid FROM quorum.replicated_table WHERE asynchronous AND relid IS NOT NULL "
"  UNION SELECT rel, more.* FROM used, LATERAL ("
"    SELECT classid, objid FROM pg_depend WHERE (refclassid, refobjid) = (class, id) AND deptype IN ('a', 'i') "
"      AND classid = ANY ('{pg_class, pg_constraint, pg_attrdef}'::regclass[]) "
"    UNION ALL SELECT refclassid, refobjid FROM pg_depend WHERE (classid, objid) = (class, id) AND deptype IN ('n', 'i') "
"      AND (refclassid <> 'pg_class'::regclass OR class = 'pg_type'::regclass) "
"      AND (refclassid <> 'pg_proc'::regclass OR class <> 'pg_type'::regclass "
"        AND (class <> 'pg_attrdef'::regclass OR (SELECT provolatile <> 'v' FROM pg_proc WHERE oid = refobjid))) "
"    UNION ALL SELECT class, callee.oid FROM pg_proc caller, regexp_split_to_array(lower(caller.prosrc), '[^\\w$]+') words, pg_proc callee "
"      WHERE class = 'pg_proc'::regclass AND caller.oid = id AND callee.oid >= $3 AND callee.pronamespace <> 'quorum'::regnamespace "
"      AND (lower(callee.proname) = ANY (words) OR strpos(caller.prosrc, quote_ident(callee.proname)) > 0 AND callee.proname ~ '[^\\w$]')) more) "
"SELECT rel FROM used LEFT JOIN pg_proc p ON class = 'pg_proc'::regclass AND p.oid = id GROUP BY rel "
"HAVING bool_or(class = ANY ('{pg_proc, pg_ts_config, pg_ts_dict}'::regclass[])) "
"  AND ($2 = '' OR bool_or(proname = $2 OR strpos(lower(prosrc), lower($2)) > 0)) "
"  AND (" MANAGES_ROLES " OR bool_or(has_function_privilege($1, p.oid, 'EXECUTE WITH GRANT OPTION') "
"    OR class = 'pg_namespace'::regclass AND has_schema_privilege($1, id, 'USAGE WITH GRANT OPTION') "
"    OR EXISTS (SELECT FROM pg_shdepend JOIN pg_database d ON d.oid = dbid WHERE datname = current_database() "
"      AND (classid, objid, deptype) = (class, id, 'o') AND pg_has_role($1, refobjid, 'MEMBER')))) "
"ORDER BY rel";

/* Of a statement that drops, renames or moves an object. */
static int
changes_of_object(ObjectType type)
{
	switch (type)
	{
		case OBJECT_COLUMN:
		case OBJECT_INDEX:
		case OBJECT_POLICY:
		case OBJECT_PUBLICATION:
		case OBJECT_RULE:
		case OBJECT_STATISTIC_EXT:
		case OBJECT_TABCONSTRAINT:
		case OBJECT_TRIGGER:
			return 0;
		case OBJECT_FOREIGN_TABLE:
		case OBJECT_MATVIEW:
		case OBJECT_SEQUENCE:
		case OBJECT_TABLE:
		case OBJECT_VIEW:
			return RELATION_NAMES;
		case OBJECT_ROLE:
			return ROLE_NAMES | CODE;
		default:
			return ALL_NAMES | CODE;
	}
}

/* A role must not be able to delay its own NOLOGIN or a new password by keeping a table busy. */
static int
changes_of_role(const AlterRoleStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->options)
	{
		const char *name = lfirst_node(DefElem, lc)->defname;

		if (strcmp(name, "superuser") == 0 || strcmp(name, "inherit") == 0 || strcmp(name, "rolemembers") == 0)
			return CODE;
	}
	return 0;
}

/* ALTER TABLE and CREATE INDEX can take hours. Names of indexes, and the tables that a function reads, are not followed. */
static int
changes_of(Node *stmt)
{
	if (ddl_summarize(stmt).altered != NULL)
		return 0;
	switch (nodeTag(stmt))
	{
		case T_AlterDatabaseSetStmt:
		case T_AlterDefaultPrivilegesStmt:
		case T_AlterPolicyStmt:
		case T_AlterPublicationStmt:
		case T_AlterRoleSetStmt:
		case T_AlterSeqStmt:
		case T_AlterStatsStmt:
		case T_ClusterStmt:
		case T_CommentStmt:
		case T_CreatePolicyStmt:
		case T_CreatePublicationStmt:
		case T_CreateStatsStmt:
		case T_CreateTrigStmt:
		case T_IndexStmt:
		case T_RuleStmt:
		case T_SecLabelStmt:
			return 0;
		case T_CreateForeignTableStmt:
		case T_CreateSeqStmt:
		case T_CreateStmt:
		case T_CreateTableAsStmt:
		case T_ViewStmt:
			return RELATION_NAMES;
		case T_CreateRoleStmt:
			return ROLE_NAMES;
		case T_DropRoleStmt:
			return ROLE_NAMES | CODE;
		case T_CreateFunctionStmt:
			return strcmp(strVal(linitial(castNode(CreateFunctionStmt, stmt)->funcname)), "pg_temp") == 0 &&
				list_length(castNode(CreateFunctionStmt, stmt)->funcname) == 2 ? 0 : OTHER_NAMES | CODE;
		case T_AlterFunctionStmt:
		case T_AlterOwnerStmt:
		case T_GrantRoleStmt:
		case T_ReassignOwnedStmt:
			return CODE;
		case T_AlterRoleStmt:
			return changes_of_role(castNode(AlterRoleStmt, stmt));
		case T_GrantStmt:
			return changes_of_object(castNode(GrantStmt, stmt)->objtype) & CODE;
		case T_AlterObjectSchemaStmt:
			return changes_of_object(castNode(AlterObjectSchemaStmt, stmt)->objectType);
		case T_DropStmt:
			return changes_of_object(castNode(DropStmt, stmt)->removeType);
		case T_RenameStmt:
			return changes_of_object(castNode(RenameStmt, stmt)->renameType);
		default:
			return ALL_NAMES | CODE;
	}
}

/* The name of the one function that the statement is about, or "". */
static const char *
function_of(Node *stmt)
{
	if (IsA(stmt, CreateFunctionStmt))
		return strVal(llast(castNode(CreateFunctionStmt, stmt)->funcname));
	if (IsA(stmt, AlterFunctionStmt))
		return strVal(llast(castNode(AlterFunctionStmt, stmt)->func->objname));
	return "";
}

static int
names_in(Oid type)
{
	const Oid	element = get_base_element_type(type);
	const Oid	base = getBaseType(OidIsValid(element) ? element : type);

	if (base == REGCLASSOID)
		return RELATION_NAMES;
	if (base == REGROLEOID || base == ACLITEMOID)
		return ROLE_NAMES;
	return keys_names_objects(type) ? ALL_NAMES : 0;
}

static List *
tables_with_names(int changes)
{
	List	   *relids = NIL;
	ListCell   *type;
	ListCell   *lc;

	foreach(type, internal_sql_column("SELECT DISTINCT atttypid FROM quorum.replicated_table JOIN pg_attribute ON attrelid = relid "
									  "WHERE asynchronous AND attnum > 0 AND NOT attisdropped"))
	{
		if ((names_in(atooid(lfirst(type))) & changes) == 0)
			continue;
		foreach(lc, internal_sql_column("SELECT attrelid FROM quorum.replicated_table JOIN pg_attribute ON attrelid = relid "
										"WHERE asynchronous AND attnum > 0 AND atttypid = $1", SQL_OID(atooid(lfirst(type)))))
			relids = list_append_unique_oid(relids, atooid(lfirst(lc)));
	}
	return relids != NIL && internal_sql_value(may_change_names, SQL_OID(GetUserId())) != NULL ? relids : NIL;
}

List *
async_tables_affected(Node *stmt)
{
	const int	changes = changes_of(stmt);
	List	   *relids = NIL;
	ListCell   *lc;

	if (changes == 0 || !internal_sql_has_rows(relid_by_name("quorum", "async_table")))
		return NIL;
	if (changes & ALL_NAMES)
		relids = tables_with_names(changes);
	if (changes & CODE)
	{
		foreach(lc, internal_sql_column(tables_with_code, SQL_OID(GetUserId()), SQL_TEXT(function_of(stmt)), SQL_OID(FirstNormalObjectId)))
			relids = list_append_unique_oid(relids, atooid(lfirst(lc)));
	}
	return relids;
}
