/*-------------------------------------------------------------------------
 *
 * ddl_search.c
 *		Finding the replicated tables that a schema statement names.
 *
 * Names are resolved as the statement will resolve them, but without locks. A
 * concurrent change could make us wrong, but ddl_guard.c checks what the
 * statement really does. A foreign key counts as naming its referenced table,
 * and a schema as naming all its replicated tables.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "commands/sequence.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "ddl/ddl_internal.h"
#include "membership/tablesync.h"
#include "ddl/schema_commands.h"
#include "rows/tables.h"

/* The table that an index, a sequence or a table itself belongs to. */
static Oid
table_of(Oid relid)
{
	Oid			owner = InvalidOid;
	int32		column;

	switch (get_rel_relkind(relid))
	{
		case RELKIND_INDEX:
		case RELKIND_PARTITIONED_INDEX:
			return IndexGetRelation(relid, true);
		case RELKIND_SEQUENCE:
			if (!sequenceIsOwned(relid, DEPENDENCY_AUTO, &owner, &column))
				(void) sequenceIsOwned(relid, DEPENDENCY_INTERNAL, &owner, &column);
			return owner;
		default:
			return relid;
	}
}

static void
inspect(DdlSearch *search, Oid relid)
{
	Oid			table;
	uint32		table_id;

	if (!OidIsValid(relid))
		return;
	/* TOAST tables are named by OIDs, so statements on them stay here, too */
	if (get_rel_persistence(relid) == RELPERSISTENCE_TEMP || IsToastNamespace(get_rel_namespace(relid)))
		search->temporary++;
	else
		search->permanent++;
	table = table_of(relid);
	if (OidIsValid(table))
		tablesync_guard_check_schema(table);
	table_id = OidIsValid(table) ? tables_id_of_oid(table) : 0;
	if (table_id == 0)
	{
		search->others++;
		if (get_rel_persistence(relid) != RELPERSISTENCE_TEMP)
			search->plan->named = lappend_oid(search->plan->named, relid);
		return;
	}
	search->plan->relids = lappend_oid(search->plan->relids, table);
	search->plan->table_ids = lappend_int(search->plan->table_ids, (int) table_id);
}

static void
inspect_name(DdlSearch *search, const RangeVar *name)
{
	Oid			relid = name ? RangeVarGetRelid(name, AccessShareLock, true) : InvalidOid;

	/*
	 * The lock waits for a transaction that drops or renames the relation. If
	 * we kept it, the statement's own lock could deadlock.
	 */
	if (OidIsValid(relid))
		UnlockRelationOid(relid, AccessShareLock);
	inspect(search, relid);
}

static void
inspect_names(DdlSearch *search, List *names)
{
	ListCell   *lc;

	foreach(lc, names)
	{
		if (IsA(lfirst(lc), RangeVar))
			inspect_name(search, lfirst_node(RangeVar, lc));
	}
}

/* A qualified name as a list of strings, less its last `drop` parts. */
static void
inspect_list(DdlSearch *search, Node *object, int drop)
{
	List	   *names;

	if (object == NULL || !IsA(object, List))
		return;
	names = list_copy((List *) object);
	if (list_length(names) <= drop)
		return;
	names = list_truncate(names, list_length(names) - drop);
	inspect_name(search, makeRangeVarFromNameList(names));
}

/* Extended statistics belong to a table. */
static void
inspect_statistics(DdlSearch *search, List *name)
{
	Oid			id = get_statistics_object_oid(name, true);
	HeapTuple	tuple;

	if (!OidIsValid(id))
		return;
	tuple = SearchSysCache1(STATEXTOID, ObjectIdGetDatum(id));
	if (!HeapTupleIsValid(tuple))
		return;
	inspect(search, ((Form_pg_statistic_ext) GETSTRUCT(tuple))->stxrelid);
	ReleaseSysCache(tuple);
}

/* Its replicated tables only: the statement is about the schema. */
static bool
inspect_schema(DdlSearch *search, const char *name)
{
	Oid			schema = name ? get_namespace_oid(name, true) : InvalidOid;
	List	   *tables;
	ListCell   *lc;

	if (!OidIsValid(schema))
		return false;
	tables = schema_replicated_tables(schema);
	foreach(lc, tables)
		inspect(search, lfirst_oid(lc));
	return tables != NIL || schema_is_replicated(schema);
}

/* The tables that foreign keys of this statement will refer to; search NULL: it stays here. */
static void
inspect_foreign_keys(DdlSearch *search, List *constraints)
{
	ListCell   *lc;

	foreach(lc, constraints)
	{
		Constraint *constraint = (Constraint *) lfirst(lc);
		Oid			target;

		if (!IsA(constraint, Constraint) || constraint->contype != CONSTR_FOREIGN ||
			constraint->pktable == NULL)
			continue;
		target = RangeVarGetRelid(constraint->pktable, NoLock, true);
		if (OidIsValid(target))
			tablesync_guard_check_schema(target);
		if (OidIsValid(target) && search && tables_id_of_oid(target) != 0)
			inspect(search, target);
	}
}

/* A table that the statement changes without naming it. */
static void
inspect_if_replicated(DdlSearch *search, Oid relid)
{
	char		kind = get_rel_relkind(relid);

	if ((kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE) && !get_rel_relispartition(relid) &&
		!list_member_oid(search->plan->relids, relid) && tables_id_of_oid(relid) != 0)
		inspect(search, relid);
}

/*
 * The tables that store values of this type, also within other types. Values travel as text:
 * a row that was written under the old definition must not follow the statement in the log.
 */
static void
inspect_type_users(DdlSearch *search, Oid type)
{
	Relation	catalog;
	ScanKeyData key[2];
	SysScanDesc scan;
	HeapTuple	tuple;

	if (!OidIsValid(type))
		return;
	check_stack_depth();
	catalog = table_open(DependRelationId, AccessShareLock);
	ScanKeyInit(&key[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(TypeRelationId));
	ScanKeyInit(&key[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(type));
	scan = systable_beginscan(catalog, DependReferenceIndexId, true, NULL, 2, key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_depend user = (Form_pg_depend) GETSTRUCT(tuple);

		if (user->classid == TypeRelationId && (get_typtype(user->objid) != TYPTYPE_DOMAIN ||
												GetSysCacheOid1(TYPEOID, Anum_pg_type_typbasetype, ObjectIdGetDatum(user->objid)) == type))
			inspect_type_users(search, user->objid);
		else if (user->classid == RelationRelationId && user->deptype == DEPENDENCY_NORMAL && user->objsubid > 0)
			inspect_type_users(search, get_rel_type_id(user->objid));
		if (user->classid == RelationRelationId)
			inspect_if_replicated(search, user->objid);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

static void
inspect_type_name(DdlSearch *search, List *name)
{
	inspect_type_users(search, LookupTypeNameOid(NULL, makeTypeNameFromNameList(name), true));
}

/* Children of the table, and tables that store its row type. */
static void
inspect_dependents(DdlSearch *search, const AlterTableStmt *stmt)
{
	Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	ListCell   *lc;

	if (!OidIsValid(relid) || AlterTableGetLockLevel(stmt->cmds) != AccessExclusiveLock)
		return;
	if (stmt->relation->inh && get_rel_relkind(relid) == RELKIND_RELATION)
		foreach(lc, find_all_inheritors(relid, NoLock, NULL))
			inspect_if_replicated(search, lfirst_oid(lc));
	inspect_type_users(search, get_rel_type_id(relid));
}

static void
search_alter(DdlSearch *search, const AlterTableStmt *stmt)
{
	ListCell   *lc;

	if (stmt->objtype != OBJECT_TYPE)
		inspect_name(search, stmt->relation);
	inspect_dependents(search, stmt);
	if (search->plan->relids == NIL)
		search = NULL;
	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

		if (command->subtype == AT_AddConstraint)
			inspect_foreign_keys(search, list_make1(command->def));
		else if (command->subtype == AT_AddColumn)
			inspect_foreign_keys(search, ((ColumnDef *) command->def)->constraints);
	}
}

/*
 * A partition of a replicated table is one, and so is a table in a replicated
 * schema.
 */
static void
search_create(DdlSearch *search, const CreateStmt *stmt)
{
	ListCell   *lc;

	if (stmt->relation->relpersistence == RELPERSISTENCE_TEMP)
	{
		search->temporary++;
		return;
	}
	search->permanent++;
	foreach(lc, stmt->tableElts)
	{
		Oid			model = IsA(lfirst(lc), TableLikeClause) ?
			RangeVarGetRelid(((TableLikeClause *) lfirst(lc))->relation, NoLock, true) : InvalidOid;

		if (OidIsValid(model) && get_rel_persistence(model) == RELPERSISTENCE_TEMP)
			search->plan->copies_temporary = true;
	}
	if (stmt->partbound)
		inspect_names(search, stmt->inhRelations);
	else if (stmt->relation->relpersistence == RELPERSISTENCE_PERMANENT && schema_is_replicated_name(stmt->relation))
		search->plan->replicated = true;
	if (!search->plan->replicated && search->plan->relids == NIL)
		search = NULL;
	inspect_foreign_keys(search, stmt->constraints);
	foreach(lc, stmt->tableElts)
	{
		if (IsA(lfirst(lc), ColumnDef))
			inspect_foreign_keys(search, lfirst_node(ColumnDef, lc)->constraints);
		else if (IsA(lfirst(lc), Constraint))
			inspect_foreign_keys(search, list_make1(lfirst(lc)));
	}
}

static void
note_new(DdlSearch *search, const RangeVar *name)
{
	if (name && (name->relpersistence == RELPERSISTENCE_TEMP ||
				 (name->schemaname && strcmp(name->schemaname, "pg_temp") == 0)))
		search->temporary++;
	else
		search->permanent++;
}

static void
search_rename(DdlSearch *search, const RenameStmt *stmt)
{
	switch (stmt->renameType)
	{
		case OBJECT_TYPE:
		case OBJECT_ATTRIBUTE:
			break;
		case OBJECT_STATISTIC_EXT:
			inspect_statistics(search, castNode(List, stmt->object));
			break;
		case OBJECT_SCHEMA:
			if (inspect_schema(search, stmt->subname))
				search->plan->replicated = true;
			break;
		default:
			inspect_name(search, stmt->relation);
			break;
	}
}

static void
search_grant(DdlSearch *search, const GrantStmt *stmt)
{
	ListCell   *lc;

	if (stmt->targtype == ACL_TARGET_DEFAULTS)
		return;
	if (stmt->targtype == ACL_TARGET_OBJECT && stmt->objtype != OBJECT_SCHEMA)
	{
		if (stmt->objtype == OBJECT_TABLE || stmt->objtype == OBJECT_SEQUENCE)
			inspect_names(search, stmt->objects);
		return;
	}
	if (stmt->objtype != OBJECT_SCHEMA && stmt->objtype != OBJECT_TABLE &&
		stmt->objtype != OBJECT_SEQUENCE)
		return;
	foreach(lc, stmt->objects)
	{
		if (inspect_schema(search, strVal(lfirst(lc))))
			search->plan->replicated = true;
	}
}

/* What DROP, COMMENT and SECURITY LABEL name. */
static void
inspect_object(DdlSearch *search, ObjectType type, Node *object)
{
	switch (type)
	{
		case OBJECT_TABLE:
		case OBJECT_INDEX:
		case OBJECT_SEQUENCE:
		case OBJECT_VIEW:
		case OBJECT_MATVIEW:
		case OBJECT_FOREIGN_TABLE:
			inspect_list(search, object, 0);
			break;
		case OBJECT_COLUMN:
		case OBJECT_TABCONSTRAINT:
		case OBJECT_TRIGGER:
		case OBJECT_RULE:
		case OBJECT_POLICY:
			inspect_list(search, object, 1);
			break;
		case OBJECT_STATISTIC_EXT:
			inspect_statistics(search, castNode(List, object));
			break;
		case OBJECT_SCHEMA:
			if (inspect_schema(search, strVal(object)))
				search->plan->replicated = true;
			break;
		default:
			break;
	}
}

static void
search_drop(DdlSearch *search, const DropStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->objects)
		inspect_object(search, stmt->removeType, lfirst(lc));
}

static void
search_moved(DdlSearch *search, const AlterObjectSchemaStmt *stmt)
{
	if (stmt->objectType == OBJECT_STATISTIC_EXT)
		inspect_statistics(search, castNode(List, stmt->object));
	else
		inspect_name(search, stmt->relation);
}

static void
search_owner(DdlSearch *search, const AlterOwnerStmt *stmt)
{
	if (stmt->objectType == OBJECT_STATISTIC_EXT)
		inspect_statistics(search, castNode(List, stmt->object));
	else if (stmt->objectType == OBJECT_SCHEMA &&
			 inspect_schema(search, strVal(stmt->object)))
		search->plan->replicated = true;
}

/*
 * Subcommands that PostgreSQL runs beside writers, and that do not change which rows are accepted.
 */
static bool
is_light_alter(const AlterTableStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		AlterTableType type = lfirst_node(AlterTableCmd, lc)->subtype;

		if (type != AT_ValidateConstraint && type != AT_SetStatistics && type != AT_SetOptions && type != AT_ResetOptions &&
			type != AT_SetRelOptions && type != AT_ResetRelOptions && type != AT_ClusterOn && type != AT_DropCluster)
			return false;
	}
	return AlterTableGetLockLevel(stmt->cmds) == ShareUpdateExclusiveLock;
}

/* SET NOT NULL, VALIDATE, or a new constraint without NOT VALID. */
static bool
validates_rows(const AlterDomainStmt *stmt)
{
	return stmt->subtype == 'O' || stmt->subtype == 'V' ||
		(stmt->subtype == 'C' && !castNode(Constraint, stmt->def)->skip_validation);
}

/* What leaves rows and writers alone. */
static bool
is_light(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_CommentStmt:
		case T_SecLabelStmt:
		case T_GrantStmt:
		case T_CreateStatsStmt:
		case T_AlterStatsStmt:
			return true;
		case T_AlterTableStmt:
			return is_light_alter((AlterTableStmt *) stmt);
		case T_DropStmt:
			return ((DropStmt *) stmt)->removeType == OBJECT_STATISTIC_EXT;
		case T_RenameStmt:
			return ((RenameStmt *) stmt)->renameType == OBJECT_STATISTIC_EXT;
		default:
			return false;
	}
}

void
ddl_search(DdlSearch *search, Node *stmt)
{
	search->plan->light = is_light(stmt);
	switch (nodeTag(stmt))
	{
		case T_AlterTableStmt:
			search_alter(search, (AlterTableStmt *) stmt);
			break;
		case T_RenameStmt:
			search_rename(search, (RenameStmt *) stmt);
			break;
		case T_AlterObjectSchemaStmt:
			search_moved(search, (AlterObjectSchemaStmt *) stmt);
			break;
		case T_AlterOwnerStmt:
			search_owner(search, (AlterOwnerStmt *) stmt);
			break;
		case T_AlterObjectDependsStmt:
			inspect_name(search, ((AlterObjectDependsStmt *) stmt)->relation);
			break;
		case T_AlterStatsStmt:
			inspect_statistics(search, ((AlterStatsStmt *) stmt)->defnames);
			break;
		case T_AlterEnumStmt:
			if (((AlterEnumStmt *) stmt)->oldVal != NULL)
				inspect_type_name(search, ((AlterEnumStmt *) stmt)->typeName);
			break;
		case T_AlterDomainStmt:
			if (validates_rows((AlterDomainStmt *) stmt))
				inspect_type_name(search, ((AlterDomainStmt *) stmt)->typeName);
			break;
		case T_ClusterStmt:
			inspect_name(search, ((ClusterStmt *) stmt)->relation);
			break;
		case T_IndexStmt:
			inspect_name(search, ((IndexStmt *) stmt)->relation);
			break;
		case T_DropStmt:
			search_drop(search, (DropStmt *) stmt);
			break;
		case T_CommentStmt:
			inspect_object(search, ((CommentStmt *) stmt)->objtype, ((CommentStmt *) stmt)->object);
			break;
		case T_SecLabelStmt:
			inspect_object(search, ((SecLabelStmt *) stmt)->objtype, ((SecLabelStmt *) stmt)->object);
			break;
		case T_GrantStmt:
			search_grant(search, (GrantStmt *) stmt);
			break;
		case T_CreateTrigStmt:
			inspect_name(search, ((CreateTrigStmt *) stmt)->relation);
			break;
		case T_CreatePolicyStmt:
			inspect_name(search, ((CreatePolicyStmt *) stmt)->table);
			break;
		case T_AlterPolicyStmt:
			inspect_name(search, ((AlterPolicyStmt *) stmt)->table);
			break;
		case T_RuleStmt:
			inspect_name(search, ((RuleStmt *) stmt)->relation);
			break;
		case T_CreateStatsStmt:
			inspect_names(search, ((CreateStatsStmt *) stmt)->relations);
			break;
		case T_AlterSeqStmt:
			inspect_name(search, ((AlterSeqStmt *) stmt)->sequence);
			break;
		case T_CreateStmt:
			search_create(search, (CreateStmt *) stmt);
			break;
		case T_CreateTableAsStmt:
			note_new(search, ((CreateTableAsStmt *) stmt)->into->rel);
			if (search->permanent > 0 && ((CreateTableAsStmt *) stmt)->objtype == OBJECT_TABLE &&
				schema_is_replicated_name(((CreateTableAsStmt *) stmt)->into->rel))
				search->plan->replicated = true;
			break;
		case T_ViewStmt:
			note_new(search, ((ViewStmt *) stmt)->view);
			if (((ViewStmt *) stmt)->replace && search->permanent > 0)	/* it may add columns */
				inspect_type_users(search, get_rel_type_id(RangeVarGetRelid(((ViewStmt *) stmt)->view, NoLock, true)));
			break;
		case T_CreateSeqStmt:
			note_new(search, ((CreateSeqStmt *) stmt)->sequence);
			break;
		default:
			break;
	}
	if (search->plan->relids != NIL)
		search->plan->replicated = true;
}
