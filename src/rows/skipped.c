/*-------------------------------------------------------------------------
 *
 * skipped.c
 *		Statements that run without changing a row (Feature.skips_change).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "executor/executor.h"
#include "parser/parsetree.h"

#include "feature.h"
#include "rows/capture.h"

bool
skipped_query(const PlannedStmt *stmt)
{
	bool		skip = false;

	foreach_int(result, stmt->resultRelations)
		skip |= features_skip_table(rt_fetch(result, stmt->rtable)->relid);
	return skip;
}

bool
skipped_tables(const List *names)
{
	bool		skip = false;

	foreach_node(RangeVar, name, names)
	{
		Oid			relid = RangeVarGetRelid(name, NoLock, true);

		skip |= OidIsValid(relid) && features_skip_table(relid);
	}
	return skip;
}

static TupleTableSlot *
no_row(PlanState *state)
{
	return NULL;
}

static void
skip_node(PlanState *state)
{
	ModifyTableState *node = castNode(ModifyTableState, state);

	/*
	 * one statement's tables are of one kind, but for partitions, which
	 * follow
	 */
	if (node->mt_nrels > 0 &&
		keys_rel_kind(RelationGetRelid(node->resultRelInfo[0].ri_RelationDesc)) != REL_FREE)
		ExecSetExecProcNode(state, no_row);
}

/*
 * The main statement's node is the top of the plan; those of writable WITH
 * clauses are run to their end by ExecutorFinish, from a list.
 */
void
skipped_change_nothing(QueryDesc *query)
{
	if (IsA(query->planstate, ModifyTableState))
		skip_node(query->planstate);
	foreach_ptr(PlanState, modify, query->estate->es_auxmodifytables)
		skip_node(modify);
}

PlannedStmt *
skipped_copy_nothing(PlannedStmt *pstmt)
{
	PlannedStmt *copy = copyObject(pstmt);
	CopyStmt   *stmt = castNode(CopyStmt, copy->utilityStmt);
	A_Const    *no = makeNode(A_Const);

	no->val.boolval.type = T_Boolean;
	no->val.boolval.boolval = false;
	no->location = -1;
	stmt->whereClause = (Node *) no;
	return copy;
}
