/*-------------------------------------------------------------------------
 *
 * apply_check.c
 *		Test builds only: verify the constraints that applying normally skips.
 *
 * We check only constraints that must give the same result on every member:
 * validated, immutable, and free of user-defined functions, whose IMMUTABLE
 * label cannot be trusted.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#ifdef USE_ASSERT_CHECKING

#include "access/table.h"
#include "catalog/partition.h"
#include "executor/executor.h"
#include "optimizer/optimizer.h"
#include "utils/partcache.h"

#include "compat.h"
#include "rows/store/apply_map.h"
#include "lib/user_code.h"

typedef struct RowCheck
{
	const char *name;
	ExprState  *state;
} RowCheck;

static bool
is_virtual(Relation rel, AttrNumber attnum)
{
	return TupleDescAttr(RelationGetDescr(rel), attnum - 1)->attgenerated == ATTRIBUTE_GENERATED_VIRTUAL;
}

static bool
reads_virtual_column(Relation rel, List *quals)
{
	Bitmapset  *used = NULL;

	pull_varattnos((Node *) quals, 1, &used);
	for (AttrNumber i = 1; i <= RelationGetNumberOfAttributes(rel); i++)
		if (is_virtual(rel, i) && (bms_is_member(i - FirstLowInvalidHeapAttributeNumber, used) ||
								   bms_is_member(0 - FirstLowInvalidHeapAttributeNumber, used)))
			return true;
	return false;
}

static void
add_check(ApplyRel *rel, const char *name, List *quals)
{
	RowCheck   *check;

	if (quals == NIL || user_code_is_called(quals) || contain_mutable_functions((Node *) quals) ||
		reads_virtual_column(rel->rel, quals))
		return;
	check = palloc_object(RowCheck);
	check->name = pstrdup(name);
	check->state = ExecPrepareCheck(quals, rel->estate);
	rel->checks = lappend(rel->checks, check);
}

/*
 * Bounds over expressions prove nothing: PostgreSQL has put a constant of this member
 * in the place of what a function of a user returned.
 */
static bool
has_plain_bounds(Relation rel)
{
	List	   *ancestors = rel->rd_rel->relispartition ? get_partition_ancestors(RelationGetRelid(rel)) : NIL;
	bool		plain = ancestors != NIL;
	ListCell   *lc;

	foreach(lc, ancestors)
	{
		Relation	parent = table_open(lfirst_oid(lc), AccessShareLock);

		plain &= RelationGetPartitionKey(parent)->partexprs == NIL;
		table_close(parent, NoLock);
	}
	return plain;
}

void
apply_check_prepare(ApplyRel *rel)
{
	TupleConstr *constr = RelationGetDescr(rel->rel)->constr;

	for (int i = 0; constr && i < constr->num_check; i++)
		if (constr->check[i].ccvalid)
			add_check(rel, constr->check[i].ccname, list_make1(stringToNode(constr->check[i].ccbin)));
	if (has_plain_bounds(rel->rel))
		add_check(rel, "partition bound", RelationGetPartitionQual(rel->rel));
}

void
apply_check_row(ApplyRel *rel, TupleTableSlot *row)
{
	ExprContext *econtext = GetPerTupleExprContext(rel->estate);
	TupleDesc	desc = RelationGetDescr(rel->rel);

	econtext->ecxt_scantuple = row;
	foreach_ptr(const RowCheck, check, rel->checks)
	{
		if (!ExecCheck(check->state, econtext))
			elog(ERROR, "row of the log violates \"%s\" of table \"%s\"", check->name,
				 RelationGetRelationName(rel->rel));
	}
	for (int i = 0; i < desc->natts; i++)
		if (compat_column_has_no_nulls(rel->rel, i + 1) && !is_virtual(rel->rel, i + 1) && slot_attisnull(row, i + 1))
			elog(ERROR, "row of the log has a null value in column \"%s\" of table \"%s\"",
				 NameStr(TupleDescAttr(desc, i)->attname), RelationGetRelationName(rel->rel));
	ResetPerTupleExprContext(rel->estate);
}

#endif							/* USE_ASSERT_CHECKING */
