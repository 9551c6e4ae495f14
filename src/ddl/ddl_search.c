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
#include "access/relation.h"
#include "access/table.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/heap.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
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

#include "compat.h"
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
			break;
		case OBJECT_ATTRIBUTE:	/* CASCADE renames the columns of typed tables */
			if (stmt->behavior == DROP_CASCADE)
				inspect_type_users(search, get_rel_type_id(RangeVarGetRelid(stmt->relation, NoLock, true)));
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

/* ---------- tables that are locked without being named ---------- */

/* The relation, if the current role may alter it. */
static Oid
owned_relation(const RangeVar *name)
{
	Oid			relid = name ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;

	return OidIsValid(relid) && compat_owns_relation(relid, GetUserId()) ? relid : InvalidOid;
}

/* The tables that new foreign keys refer to, also from a table that is not replicated yet. */
static void
reach_referenced(DdlPlan *plan, List *elements)
{
	ListCell   *lc;

	foreach(lc, elements)
	{
		const Constraint *constraint = lfirst(lc);
		Oid			target;

		if (IsA(constraint, ColumnDef))
			reach_referenced(plan, lfirst_node(ColumnDef, lc)->constraints);
		if (!IsA(constraint, Constraint) || constraint->contype != CONSTR_FOREIGN)
			continue;
		target = RangeVarGetRelid(constraint->pktable, NoLock, true);
		if (OidIsValid(target) && ddl_may_refer_to(target, NULL))
			ddl_reach_table(plan, target);
	}
}

static void
reach_alter(DdlPlan *plan, const AlterTableStmt *stmt)
{
	Oid			relid = owned_relation(stmt->relation);
	ListCell   *lc;
	ListCell   *table;

	if (!OidIsValid(relid))
		return;
	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

		if (command->subtype == AT_AddConstraint || command->subtype == AT_AddColumn)
			reach_referenced(plan, list_make1(command->def));
		else if (command->subtype == AT_DropConstraint)
			ddl_reach_dropped(plan, ConstraintRelationId, get_relation_constraint_oid(relid, command->name, true), 0, command->behavior);
		else if (command->subtype == AT_AttachPartition || command->subtype == AT_DetachPartition)
		{
			ddl_reach_foreign_keys(plan, relid, 0);
			ddl_reach_table(plan, owned_relation(((PartitionCmd *) command->def)->name));
		}
		else if (command->subtype == AT_DropColumn || command->subtype == AT_AlterColumnType)
			foreach(table, stmt->relation->inh ? find_all_inheritors(relid, NoLock, NULL) : list_make1_oid(relid))
		{
			AttrNumber	attnum = get_attnum(lfirst_oid(table), command->name);

			if (attnum > 0 && command->subtype == AT_DropColumn)
				ddl_reach_dropped(plan, RelationRelationId, lfirst_oid(table), attnum, command->behavior);
			else if (attnum > 0)
				ddl_reach_foreign_keys(plan, lfirst_oid(table), attnum);
		}
	}
}

static void
reach_create(DdlPlan *plan, const CreateStmt *stmt)
{
	Oid			parent = stmt->partbound ? owned_relation(linitial(stmt->inhRelations)) : InvalidOid;

	if (stmt->if_not_exists && OidIsValid(get_relname_relid(stmt->relation->relname, RangeVarGetCreationNamespace(stmt->relation))))
		return;
	reach_referenced(plan, stmt->tableElts);
	ddl_reach_table(plan, parent);
	if (OidIsValid(parent))
		ddl_reach_foreign_keys(plan, parent, 0);
}

static bool
is_relation_type(ObjectType type)
{
	return type == OBJECT_TABLE || type == OBJECT_INDEX || type == OBJECT_SEQUENCE || type == OBJECT_VIEW ||
		type == OBJECT_MATVIEW || type == OBJECT_FOREIGN_TABLE;
}

static void
reach_drop(DdlPlan *plan, const DropStmt *stmt)
{
	ListCell   *lc;

	/* Without CASCADE, other objects take no part of a table along. */
	if (stmt->behavior != DROP_CASCADE && stmt->removeType != OBJECT_TABLE && stmt->removeType != OBJECT_EXTENSION)
		return;
	foreach(lc, stmt->objects)
	{
		ObjectAddress object = {RelationRelationId, InvalidOid, 0};
		Relation	rel = NULL;
		Oid			schema;

		if (is_relation_type(stmt->removeType))
			object.objectId = RangeVarGetRelid(makeRangeVarFromNameList(lfirst(lc)), NoLock, true);
		else
			object = get_object_address(stmt->removeType, lfirst(lc), &rel, AccessShareLock, true);
		if (!OidIsValid(object.objectId))
			continue;
		schema = get_object_namespace(&object);
		if (OidIsValid(schema) && compat_owns_schema(schema, GetUserId()))
			;
		else if (object.classId != RelationRelationId)
			check_object_ownership(GetUserId(), stmt->removeType, object, lfirst(lc), rel);
		else if (!compat_owns_relation(object.objectId, GetUserId()))
			return;

		/* If we kept these locks, the statement's own could deadlock. */
		if (rel != NULL)
			relation_close(rel, AccessShareLock);
		if (object.classId != RelationRelationId)
			UnlockDatabaseObject(object.classId, object.objectId, 0, AccessShareLock);
		ddl_reach_dropped(plan, object.classId, object.objectId, 0, stmt->behavior);
	}
}

void
ddl_reach(DdlPlan *plan, Node *stmt)
{
	ListCell   *lc;

	switch (nodeTag(stmt))
	{
		case T_AlterTableStmt:
			reach_alter(plan, (AlterTableStmt *) stmt);
			break;
		case T_CreateStmt:
		case T_CreateForeignTableStmt:
			reach_create(plan, (CreateStmt *) stmt);
			break;
		case T_CreateSchemaStmt:
			foreach(lc, ((CreateSchemaStmt *) stmt)->schemaElts)
			{
				if (IsA(lfirst(lc), CreateStmt))
					reach_referenced(plan, lfirst_node(CreateStmt, lc)->tableElts);
			}
			break;
		case T_DropStmt:
			reach_drop(plan, (DropStmt *) stmt);
			break;
		case T_DropOwnedStmt:
			ddl_reach_owned(plan, ((DropOwnedStmt *) stmt)->roles, true, ((DropOwnedStmt *) stmt)->behavior);
			break;
		case T_ReassignOwnedStmt:
			ddl_reach_owned(plan, ((ReassignOwnedStmt *) stmt)->roles, false, DROP_RESTRICT);
			break;
		case T_RenameStmt:
			if (((RenameStmt *) stmt)->renameType == OBJECT_COLUMN || ((RenameStmt *) stmt)->renameType == OBJECT_TABCONSTRAINT)
				ddl_reach_children(plan, owned_relation(((RenameStmt *) stmt)->relation));
			break;
		default:
			break;
	}
}

void
ddl_lock_for(Node *stmt)
{
	DdlPlan		plan = {0};
	List	   *emptied = NIL;
	ListCell   *lc;
	int			before;

	if (IsA(stmt, LockStmt) && ((LockStmt *) stmt)->mode < ShareLock)
		return;
	foreach(lc, IsA(stmt, LockStmt) ? ((LockStmt *) stmt)->relations : ((TruncateStmt *) stmt)->relations)
	{
		Oid			relid = RangeVarGetRelid(lfirst_node(RangeVar, lc), NoLock, true);

		if (!OidIsValid(relid))
			continue;
		plan.relids = list_append_unique_oid(plan.relids, relid);
		if (IsA(stmt, LockStmt))
			ddl_reach_locked(&plan, relid, lfirst_node(RangeVar, lc)->inh);
		else if (lfirst_node(RangeVar, lc)->inh)
		{
			ddl_reach_children(&plan, relid);
			emptied = list_concat_unique_oid(emptied, find_all_inheritors(relid, NoLock, NULL));
		}
	}
	/* The tables that CASCADE adds need the privilege, unlike children. */
	if (IsA(stmt, TruncateStmt) && ((TruncateStmt *) stmt)->behavior == DROP_CASCADE && plan.relids != NIL)
		do
		{
			before = list_length(plan.relids);
			plan.relids = list_concat_unique_oid(plan.relids, heap_truncate_find_FKs(list_union_oid(plan.relids, emptied)));
		} while (list_length(plan.relids) > before);
	ddl_lock_acquire_reached(stmt, plan.relids, plan.reached);
}
