/*-------------------------------------------------------------------------
 *
 * ddl_search.c
 *		Finding the replicated tables that a schema statement names.
 *
 * Names are resolved as the statement will resolve them, but without locks. A
 * concurrent change could make us wrong, but ddl_guard.c checks what the
 * statement really does. A schema counts as naming all its replicated tables.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "ddl/ddl_internal.h"
#include "ddl/tables/schema_commands.h"
#include "ddl/statement_summary.h"
#include "rows/loading/tablesync_guard.h"
#include "rows/tables.h"

/* The table that an index, a sequence or a table itself belongs to. */
static Oid
table_of(Oid relid)
{
	Oid			owner = InvalidOid;
	int32		column;

	if (get_rel_relkind(relid) != RELKIND_SEQUENCE)
		return ddl_table_if_index(relid);
	if (!sequenceIsOwned(relid, DEPENDENCY_AUTO, &owner, &column))
		(void) sequenceIsOwned(relid, DEPENDENCY_INTERNAL, &owner, &column);
	return owner;
}

void
ddl_search_relation(DdlPlan *plan, Oid relid)
{
	Oid			table;
	uint32		table_id;

	if (!OidIsValid(relid))
		return;
	/* TOAST tables are named by OIDs, so statements on them stay here, too */
	if (get_rel_persistence(relid) == RELPERSISTENCE_TEMP || IsToastNamespace(get_rel_namespace(relid)))
		plan->temporary++;
	else
		plan->permanent++;
	table = table_of(relid);
	if (OidIsValid(table))
		tablesync_guard_check_schema(table);
	table_id = OidIsValid(table) ? tables_id_of_oid(table) : 0;
	if (table_id == 0)
	{
		if (get_rel_persistence(relid) != RELPERSISTENCE_TEMP)
			plan->named = lappend_oid(plan->named, relid);
		return;
	}
	plan->replicated = true;
	plan->relids = lappend_oid(plan->relids, table);
	plan->table_ids = lappend_int(plan->table_ids, (int) table_id);
}

void
ddl_search_name(DdlPlan *plan, const RangeVar *name)
{
	Oid			relid = name ? RangeVarGetRelid(name, AccessShareLock, true) : InvalidOid;

	/*
	 * The lock waits for a transaction that drops or renames the relation. If
	 * we kept it, the statement's own lock could deadlock.
	 */
	if (OidIsValid(relid))
		UnlockRelationOid(relid, AccessShareLock);
	ddl_search_relation(plan, relid);
}

void
ddl_search_names(DdlPlan *plan, List *names)
{
	ListCell   *lc;

	foreach(lc, names)
	{
		if (IsA(lfirst(lc), RangeVar))
			ddl_search_name(plan, lfirst_node(RangeVar, lc));
	}
}

/* Its replicated tables only: the statement is about the schema. */
void
ddl_search_schema(DdlPlan *plan, const char *name)
{
	Oid			schema = name ? get_namespace_oid(name, true) : InvalidOid;
	ListCell   *lc;

	if (!OidIsValid(schema))
		return;
	foreach(lc, schema_replicated_tables(schema))
		ddl_search_relation(plan, lfirst_oid(lc));
	plan->replicated |= schema_is_replicated(schema);
}

/* A table that the statement changes without naming it. */
void
ddl_search_if_replicated(DdlPlan *plan, Oid relid)
{
	if (ddl_is_table(relid) && !get_rel_relispartition(relid) &&
		!list_member_oid(plan->relids, relid) && tables_id_of_oid(relid) != 0)
		ddl_search_relation(plan, relid);
}

/*
 * The tables that store values of this type, also within other types. Values travel as text:
 * a row that was written under the old definition must not follow the statement in the log.
 */
void
ddl_search_type_users(DdlPlan *plan, Oid type)
{
	ListCell   *lc;

	if (!OidIsValid(type))
		return;
	if (!OidIsValid(plan->searched_type))
		plan->searched_type = type;
	check_stack_depth();
	foreach(lc, ddl_dependents(TypeRelationId, type, 0))
	{
		const FormData_pg_depend *user = lfirst(lc);

		if (user->classid == TypeRelationId && (get_typtype(user->objid) != TYPTYPE_DOMAIN ||
												GetSysCacheOid1(TYPEOID, Anum_pg_type_typbasetype, ObjectIdGetDatum(user->objid)) == type))
			ddl_search_type_users(plan, user->objid);
		else if (user->classid == RelationRelationId && user->deptype == DEPENDENCY_NORMAL && user->objsubid > 0)
			ddl_search_type_users(plan, get_rel_type_id(user->objid));
		if (user->classid == RelationRelationId)
			ddl_search_if_replicated(plan, user->objid);
	}
}

List *
ddl_type_users(Oid type)
{
	DdlPlan		probe = {0};

	ddl_search_type_users(&probe, type);
	return probe.relids;
}

/*
 * Types and functions can be temporary, too. Other members lack them, or would take a permanent one of that name.
 * The permanent ones are counted only beside them.
 */
void
ddl_search_temporary(DdlPlan *plan, ObjectType type, List *names)
{
	bool		is_type = type == OBJECT_TYPE || type == OBJECT_DOMAIN;
	int			permanent = 0;
	Oid			schema;
	Oid			toast_schema;
	ListCell   *lc;

	GetTempNamespaceState(&schema, &toast_schema);
	if (!OidIsValid(schema) ||
		!(is_type || ddl_is_function_type(type)))
		return;
	foreach(lc, names)
	{
		Node	   *name = is_type && IsA(lfirst(lc), List) ? (Node *) makeTypeNameFromNameList(lfirst(lc)) : lfirst(lc);
		Relation	rel;
		ObjectAddress object = get_object_address(type, name, &rel, AccessShareLock, true);

		if (!OidIsValid(object.objectId))
			continue;
		if (get_object_namespace(&object) == schema)
			plan->temporary++;
		else
			permanent++;
		UnlockDatabaseObject(object.classId, object.objectId, 0, AccessShareLock);
	}
	if (plan->temporary > 0)
		plan->permanent += permanent;
}

/* What DROP, COMMENT and SECURITY LABEL name. */
void
ddl_search_object(DdlPlan *plan, ObjectType type, Node *object)
{
	/* Extended statistics belong to a table. */
	if (type == OBJECT_STATISTIC_EXT)
		ddl_search_relation(plan, GetSysCacheOid1(STATEXTOID, Anum_pg_statistic_ext_stxrelid,
												  ObjectIdGetDatum(get_statistics_object_oid(castNode(List, object), true))));
	else if (type == OBJECT_SCHEMA)
		ddl_search_schema(plan, strVal(object));
	else
		ddl_search_name(plan, ddl_relation_of_object(type, object));
}
