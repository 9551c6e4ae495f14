/*-------------------------------------------------------------------------
 *
 * read_plan.c
 *		Detecting plans that are too old for the read level.
 *
 * A statement is planned before it waits. Most schema changes that arrive
 * meanwhile need a lock that it holds, and cancel it. Those below do not, and
 * the plan would silently give the answer of the former schema.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_inherits.h"
#include "miscadmin.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rls.h"
#include "utils/syscache.h"

#include "compat.h"
#include "features/reads/read.h"
#include "node/apply_conflict.h"
#include "node/plan_basis.h"

static bool
relation_has_changed(const PlanBasis *basis, Oid relid)
{
	return plan_basis_has_changed(basis, PLAN_BASIS_RELATIONS, relid);
}

static bool
catalog_row_has_changed(const PlanBasis *basis, int cache, Oid object)
{
	return plan_basis_has_changed(basis, cache, GetSysCacheHashValue1(cache, ObjectIdGetDatum(object)));
}

/* ATTACH PARTITION and INHERIT change both tables. */
static bool
has_new_child(const PlanBasis *basis, Oid parent, const List *planned)
{
	if (!relation_has_changed(basis, parent))
		return false;
	foreach_oid(child, find_inheritance_children(parent, NoLock))
		if (relation_has_changed(basis, child) && !list_member_oid(planned, child))
			return true;
	return false;
}

/* Its schema was renamed, or a new table hides it in the search path. */
static bool
may_have_lost_name(const PlanBasis *basis, Oid relid)
{
	Oid			named = RelnameGetRelid(get_rel_name(relid));

	return catalog_row_has_changed(basis, NAMESPACEOID, get_rel_namespace(relid)) ||
		(OidIsValid(named) && named != relid && relation_has_changed(basis, named));
}

static bool
may_have_other_policies(const PlanBasis *basis, Oid relid)
{
	return (plan_basis_has_changed(basis, AUTHMEMROLEMEM, 0) || catalog_row_has_changed(basis, AUTHOID, GetUserId())) &&
		check_enable_rls(relid, InvalidOid, true) != RLS_NONE;
}

/*
 * A plan does not tell which labels the parser has looked up, and the invalidations of a new label look like those of a
 * renamed one. So a renaming invalidates pg_enum as a whole.
 */
void
read_note_schema_change(const Node *stmt)
{
	if (IsA(stmt, AlterEnumStmt) && ((const AlterEnumStmt *) stmt)->oldVal != NULL)
		CacheInvalidateRelcacheByRelid(EnumRelationId);
}

/* Where a label can have been looked up: for a column of a type that is not built in, or for such a constant. */
static bool
may_use_labels(const PlannedStmt *stmt)
{
	static const char constant[] = ":consttype ";

	foreach_node(RangeTblEntry, table, stmt->rtable)
	{
		for (int column = 1; table->rtekind == RTE_RELATION && column <= list_length(table->eref->colnames); column++)
			if (get_atttype(table->relid, (AttrNumber) column) >= FirstNormalObjectId)
				return true;
	}
	for (const char *at = nodeToString(stmt); (at = strstr(at, constant)) != NULL; at++)
		if (atooid(at + strlen(constant)) >= FirstNormalObjectId)
			return true;
	return false;
}

/* NULL: nothing that concerns the plan. */
static char *
describe_change(const PlanBasis *basis, const PlannedStmt *stmt)
{
	foreach_node(RangeTblEntry, table, stmt->rtable)
	{
		if (table->rtekind != RTE_RELATION)
			continue;
		if (has_new_child(basis, table->relid, stmt->relationOids))
			return psprintf("Table \"%s\" got a partition or child", get_rel_name(table->relid));
		if (may_have_lost_name(basis, table->relid))
			return psprintf("The schema of \"%s\", or another table of that name, was changed", get_rel_name(table->relid));
		if (may_have_other_policies(basis, table->relid))
			return psprintf("Roles that select the policies of table \"%s\" were changed", get_rel_name(table->relid));
	}

	if (relation_has_changed(basis, EnumRelationId) && may_use_labels(stmt))
		return pstrdup("A label of an enum was renamed");

	/* The planner may have put a function's body or result in the place of its call. */
	foreach_node(PlanInvalItem, item, stmt->invalItems)
	{
		if (item->cacheId == PROCOID && plan_basis_has_changed(basis, PROCOID, item->hashValue))
			return pstrdup("A function was changed");
	}
	return NULL;
}

void
read_check_plan(const PlannedStmt *stmt, ReadLevel level, uint64 index)
{
	const PlanBasis basis = plan_basis;
	const char *change;

	if (basis.index >= index)
		return;
	plan_basis = plan_basis_now();
	if (plan_basis.changes == basis.changes)
		return;
	change = describe_change(&basis, stmt);
	if (change != NULL)
		ereport(ERROR,
				(conflict_errcode(),
				 errmsg("the plan is older than read consistency \"%s\" requires", read_level_name(level)),
				 errdetail("%s while the statement waited.", change),
				 errhint("The transaction might succeed if retried.")));
}
