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

#include "access/relation.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_trigger.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "rewrite/rewriteHandler.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "rows/tables.h"

/*
 * Even to see whether a table is replicated we need a lock, and a statement with NOWAIT must not
 * wait for that. PostgreSQL will refuse or skip a table that is not free, so we can ignore it.
 */
bool
ddl_may_look_at(const DdlPlan *plan, Oid relid)
{
	if (!plan->nowait)
		return true;
	if (!ConditionalLockRelationOid(relid, AccessShareLock))
		return false;
	UnlockRelationOid(relid, AccessShareLock);
	return true;
}

void
ddl_reach_table(DdlPlan *plan, Oid relid)
{
	if (ddl_is_table(relid) && ddl_may_look_at(plan, relid) && tables_id_of_oid(relid) != 0)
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

/* The relation whose writers have to wait when the object is dropped, if any. */
static Oid
table_of_object(const ObjectAddress *object)
{
	const void *row;

#define COLUMN_OF(index, form, column) \
	((row = ddl_catalog_row(object->classId, index, object->objectId)) != NULL ? ((const form *) row)->column : InvalidOid)

	switch (object->classId)
	{
		case RelationRelationId:
			return ddl_table_if_index(object->objectId);
		case AttrDefaultRelationId:
			return COLUMN_OF(AttrDefaultOidIndexId, FormData_pg_attrdef, adrelid);
		case ConstraintRelationId:
			return COLUMN_OF(ConstraintOidIndexId, FormData_pg_constraint, conrelid);
		case PolicyRelationId:
			return COLUMN_OF(PolicyOidIndexId, FormData_pg_policy, polrelid);
		case RewriteRelationId:
			return COLUMN_OF(RewriteOidIndexId, FormData_pg_rewrite, ev_class);
		case TriggerRelationId: /* a foreign key has some on both tables */
			return COLUMN_OF(TriggerOidIndexId, FormData_pg_trigger, tgrelid);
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

	if (object_address_present(&object, seen) || IsPinnedObject(class_id, object_id))
		return;
	check_stack_depth();
	add_exact_object_address(&object, seen);
	ddl_reach_table(plan, table_of_object(&object));
	foreach_ptr(const FormData_pg_depend, row, ddl_dependents(class_id, object_id, sub_id))
	{
		if (row->deptype == DEPENDENCY_NORMAL && behavior != DROP_CASCADE)
			continue;
		reach_dropped(plan, row->classid, row->objid, row->objsubid, behavior, seen);

		/* A part that is reached by CASCADE takes its whole along. */
		if (row->deptype == DEPENDENCY_NORMAL)
		{
			foreach_ptr(const FormData_pg_depend, whole, ddl_dependencies(row->classid, row->objid))
			{
				if (whole->objsubid == row->objsubid && (whole->deptype == DEPENDENCY_INTERNAL || whole->deptype == DEPENDENCY_EXTENSION))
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
	ObjectAddresses *seen = new_object_addresses();

	foreach_ptr(RoleSpec, spec, roles)
	{
		Oid			role[] = {AuthIdRelationId, get_rolespec_oid(spec, false)};

		/* PostgreSQL will refuse the statement, which must not have stopped any writers by then. */
		if (!has_privs_of_role(GetUserId(), role[1]))
			continue;
		foreach_ptr(const FormData_pg_shdepend, row,
					ddl_catalog_rows(SharedDependRelationId, SharedDependReferenceIndexId,
									 Anum_pg_shdepend_refclassid, 2, role))
		{
			if (row->dbid != MyDatabaseId)
				continue;
			if (drops && (row->deptype == SHARED_DEPENDENCY_OWNER || row->deptype == SHARED_DEPENDENCY_POLICY))
				reach_dropped(plan, row->classid, row->objid, 0, behavior, seen);
			else if (row->deptype == SHARED_DEPENDENCY_OWNER && row->classid == RelationRelationId)
				ddl_reach_table(plan, row->objid);
		}
	}
}

/* ---------- extensions ---------- */

/* The tables that belong to it, if the current role may alter it. */
void
ddl_reach_extension(DdlPlan *plan, const char *name)
{
	const FormData_pg_extension *extension = ddl_catalog_row(ExtensionRelationId, ExtensionOidIndexId, get_extension_oid(name, true));

	if (extension == NULL || !has_privs_of_role(GetUserId(), extension->extowner))
		return;
	foreach_ptr(const FormData_pg_depend, row,
				ddl_dependents(ExtensionRelationId, extension->oid, 0))
	{
		if (row->classid == RelationRelationId && row->deptype == DEPENDENCY_EXTENSION)
			ddl_reach_table(plan, row->objid);
	}
}

/* ---------- foreign keys and views ---------- */

/* Both tables, if it is a foreign key. */
void
ddl_reach_foreign_key(DdlPlan *plan, Oid constraint)
{
	const FormData_pg_constraint *row = ddl_catalog_row(ConstraintRelationId, ConstraintOidIndexId, constraint);

	if (row == NULL || row->contype != CONSTRAINT_FOREIGN)
		return;
	ddl_reach_table(plan, row->confrelid);
	ddl_reach_table(plan, row->conrelid);
}

/* Those from or to this column; 0: any column. */
void
ddl_reach_foreign_keys(DdlPlan *plan, Oid relid, AttrNumber attnum)
{
	foreach_ptr(FormData_pg_depend, dependent, ddl_dependents(RelationRelationId, relid, attnum))
	{
		if (dependent->classid == ConstraintRelationId)
			ddl_reach_foreign_key(plan, dependent->objid);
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

	/*
	 * As PostgreSQL does, stop at a view that refers to itself, and where the privilege is missing.
	 */
	if (!OidIsValid(relid) || list_member_oid(outer->views, relid) ||
		pg_class_aclcheck(relid, outer->role, COMPAT_ACL_LOCK_TABLE) != ACLCHECK_OK)
		return;

	/* A table outside any view is named by the statement, and so is in plan->relids already. */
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
