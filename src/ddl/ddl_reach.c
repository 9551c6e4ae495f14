/*-------------------------------------------------------------------------
 *
 * ddl_reach.c
 *		Finding the tables that a statement locks without naming them.
 *
 * DROP TABLE locks the tables that its foreign keys refer to, DROP TYPE ...
 * CASCADE those that lose a column. Each such lock gets a key at commit
 * (ddl_keys.c), which conflicts with writers on other members. So these tables
 * need their DDL lock before the statement runs, as the named ones do.
 *
 * The catalogs are read without locks. A table that is missed costs a 40001,
 * never correctness. As in PostgreSQL, the role needs no privilege on the
 * tables that are reached: callers check that it may change what it has named.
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
#include "catalog/index.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_trigger.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "rewrite/rewriteHandler.h"
#include "storage/lmgr.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "rows/tables.h"

void
ddl_reach_table(DdlPlan *plan, Oid relid)
{
	char		kind = get_rel_relkind(relid);

	if ((kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE) && tables_id_of_oid(relid) != 0)
		plan->reached = list_append_unique_oid(plan->reached, relid);
}

void
ddl_reach_children(DdlPlan *plan, Oid relid)
{
	ListCell   *lc;

	if (get_rel_relkind(relid) == RELKIND_RELATION)
		for_each_from(lc, find_all_inheritors(relid, NoLock, NULL), 1)
			ddl_reach_table(plan, lfirst_oid(lc));
}

/* ---------- catalogs ---------- */

/* Copies of the object's rows in pg_depend: what depends on it, or else what it depends on. */
static List *
dependencies(const ObjectAddress *object, bool referenced)
{
	Relation	catalog = table_open(DependRelationId, AccessShareLock);
	AttrNumber	first = referenced ? Anum_pg_depend_refclassid : Anum_pg_depend_classid;
	List	   *rows = NIL;
	ScanKeyData key[3];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key[0], first, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object->classId));
	ScanKeyInit(&key[1], first + 1, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object->objectId));
	ScanKeyInit(&key[2], first + 2, BTEqualStrategyNumber, F_INT4EQ, Int32GetDatum(object->objectSubId));
	scan = systable_beginscan(catalog, referenced ? DependReferenceIndexId : DependDependerIndexId, true, NULL,
							  object->objectSubId != 0 ? 3 : 2, key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		rows = lappend(rows, GETSTRUCT(heap_copytuple(tuple)));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return rows;
}

/* A column of type oid in the object's catalog row. */
static Oid
oid_column(const ObjectAddress *object, Oid index, AttrNumber attnum)
{
	Relation	catalog = table_open(object->classId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	Oid			value = InvalidOid;
	bool		isnull;

	ScanKeyInit(&key, 1, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object->objectId));
	scan = systable_beginscan(catalog, index, true, NULL, 1, &key);
	if (HeapTupleIsValid(tuple = systable_getnext(scan)))
		value = DatumGetObjectId(heap_getattr(tuple, attnum, RelationGetDescr(catalog), &isnull));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return value;
}

/* The relation whose writers have to wait when the object is dropped, if any. */
static Oid
table_of_object(const ObjectAddress *object)
{
	switch (object->classId)
	{
		case RelationRelationId:
			if (get_rel_relkind(object->objectId) == RELKIND_INDEX || get_rel_relkind(object->objectId) == RELKIND_PARTITIONED_INDEX)
				return IndexGetRelation(object->objectId, true);
			return object->objectId;
		case AttrDefaultRelationId:
			return oid_column(object, AttrDefaultOidIndexId, Anum_pg_attrdef_adrelid);
		case ConstraintRelationId:
			return oid_column(object, ConstraintOidIndexId, Anum_pg_constraint_conrelid);
		case PolicyRelationId:
			return oid_column(object, PolicyOidIndexId, Anum_pg_policy_polrelid);
		case RewriteRelationId:
			return oid_column(object, RewriteOidIndexId, Anum_pg_rewrite_ev_class);
		case TriggerRelationId: /* a foreign key has some on both tables */
			return oid_column(object, TriggerOidIndexId, Anum_pg_trigger_tgrelid);
		default:
			return InvalidOid;
	}
}

/* ---------- what is dropped with an object ---------- */

/* Follows the rules of findDependentObjects(), which locks what it finds. */
static void
reach_dropped(DdlPlan *plan, Oid class_id, Oid object_id, int sub_id, DropBehavior behavior, ObjectAddresses *seen)
{
	ObjectAddress object = {class_id, object_id, sub_id};
	ListCell   *lc;

	if (object_address_present(&object, seen) || IsPinnedObject(class_id, object_id))
		return;
	check_stack_depth();
	add_exact_object_address(&object, seen);
	ddl_reach_table(plan, table_of_object(&object));
	foreach(lc, dependencies(&object, true))
	{
		const FormData_pg_depend *row = lfirst(lc);

		if (row->deptype == DEPENDENCY_NORMAL && behavior != DROP_CASCADE)
			continue;
		reach_dropped(plan, row->classid, row->objid, row->objsubid, behavior, seen);

		/* A part that is reached by CASCADE takes its whole along. */
		if (row->deptype == DEPENDENCY_NORMAL)
		{
			ObjectAddress part = {row->classid, row->objid, row->objsubid};
			ListCell   *each;

			foreach(each, dependencies(&part, false))
			{
				const FormData_pg_depend *whole = lfirst(each);

				if (whole->objsubid == part.objectSubId && (whole->deptype == DEPENDENCY_INTERNAL || whole->deptype == DEPENDENCY_EXTENSION))
					reach_dropped(plan, whole->refclassid, whole->refobjid, whole->refobjsubid, behavior, seen);
			}
		}
	}
}

void
ddl_reach_dropped(DdlPlan *plan, Oid class_id, Oid object_id, int sub_id, DropBehavior behavior)
{
	if (OidIsValid(object_id))
		reach_dropped(plan, class_id, object_id, sub_id, behavior, new_object_addresses());
}

/* DROP OWNED, or else REASSIGN OWNED, which changes the objects themselves only. */
void
ddl_reach_owned(DdlPlan *plan, List *roles, bool drops, DropBehavior behavior)
{
	Relation	catalog = table_open(SharedDependRelationId, AccessShareLock);
	ObjectAddresses *seen = new_object_addresses();
	ListCell   *lc;

	foreach(lc, roles)
	{
		Oid			role = get_rolespec_oid(lfirst(lc), false);
		ScanKeyData key[2];
		SysScanDesc scan;
		HeapTuple	tuple;

		if (!has_privs_of_role(GetUserId(), role))
			continue;
		ScanKeyInit(&key[0], Anum_pg_shdepend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(AuthIdRelationId));
		ScanKeyInit(&key[1], Anum_pg_shdepend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(role));
		scan = systable_beginscan(catalog, SharedDependReferenceIndexId, true, NULL, 2, key);
		while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		{
			Form_pg_shdepend row = (Form_pg_shdepend) GETSTRUCT(tuple);

			if (row->dbid != MyDatabaseId)
				continue;
			if (drops && (row->deptype == SHARED_DEPENDENCY_OWNER || row->deptype == SHARED_DEPENDENCY_POLICY))
				reach_dropped(plan, row->classid, row->objid, 0, behavior, seen);
			else if (row->deptype == SHARED_DEPENDENCY_OWNER && row->classid == RelationRelationId)
				ddl_reach_table(plan, row->objid);
		}
		systable_endscan(scan);
	}
	table_close(catalog, AccessShareLock);
}

/* ---------- foreign keys and views ---------- */

/* Both tables of each foreign key from or to this column; 0: any column. */
void
ddl_reach_foreign_keys(DdlPlan *plan, Oid relid, AttrNumber attnum)
{
	ObjectAddress column = {RelationRelationId, relid, attnum};
	ListCell   *lc;

	foreach(lc, dependencies(&column, true))
	{
		const FormData_pg_depend *row = lfirst(lc);
		ObjectAddress constraint = {row->classid, row->objid, 0};
		Oid			target = row->classid == ConstraintRelationId ?
			oid_column(&constraint, ConstraintOidIndexId, Anum_pg_constraint_confrelid) : InvalidOid;

		if (!OidIsValid(target))
			continue;
		ddl_reach_table(plan, target);
		ddl_reach_table(plan, table_of_object(&constraint));
	}
}

typedef struct LockedView
{
	DdlPlan    *plan;
	Oid			role;			/* whose privileges count for its relations */
	List	   *views;			/* those around it, and itself */
} LockedView;

static void reach_locked(const LockedView *outer, Oid relid, bool children);

static bool
view_walker(Node *node, void *view)
{
	if (node == NULL)
		return false;
	if (IsA(node, RangeTblEntry))
	{
		if (((RangeTblEntry *) node)->rtekind == RTE_RELATION)
			reach_locked(view, ((RangeTblEntry *) node)->relid, ((RangeTblEntry *) node)->inh);
		return false;
	}
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, view_walker, view, QTW_EXAMINE_RTES_BEFORE);
	return expression_tree_walker(node, view_walker, view);
}

static void
reach_locked(const LockedView *outer, Oid relid, bool children)
{
	Relation	rel;
	LockedView	view = {outer->plan, InvalidOid, NIL};

	if (!OidIsValid(relid) || list_member_oid(outer->views, relid) ||
		pg_class_aclcheck(relid, outer->role, COMPAT_ACL_LOCK_TABLE) != ACLCHECK_OK)
		return;
	if (outer->views != NIL)
		ddl_reach_table(outer->plan, relid);
	if (children)
		ddl_reach_children(outer->plan, relid);
	if (get_rel_relkind(relid) != RELKIND_VIEW || !ConditionalLockRelationOid(relid, AccessShareLock))
		return;
	if ((rel = try_relation_open(relid, NoLock)) != NULL)
	{
		view.role = RelationHasSecurityInvoker(rel) ? GetUserId() : rel->rd_rel->relowner;
		view.views = lappend_oid(list_copy(outer->views), relid);
		(void) view_walker(copyObject((Node *) get_view_query(rel)), &view);
		relation_close(rel, NoLock);
	}
	UnlockRelationOid(relid, AccessShareLock);
}

/* LOCK TABLE also locks children, and the tables of a view. */
void
ddl_reach_locked(DdlPlan *plan, Oid relid, bool children)
{
	LockedView	none = {plan, GetUserId(), NIL};

	reach_locked(&none, relid, children);
}
