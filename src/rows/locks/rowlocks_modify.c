/*-------------------------------------------------------------------------
 *
 * rowlocks_modify.c
 *		Keys for rows that UPDATE, DELETE, MERGE or ON CONFLICT locked but did
 *		not change.
 *
 * This happens when a row fails the recheck after a concurrent update, when a
 * BEFORE trigger returns NULL, or when ON CONFLICT DO UPDATE ... WHERE is
 * false. The row stays locked and would block the apply worker, so it needs
 * keys, but no AFTER trigger fires for it.
 *
 * We wrap the input of the ModifyTable node. If the processed-row count has
 * not increased when the next row is fetched, the previous row was not
 * changed; we look up its latest version and add keys if this transaction has
 * locked it. Changed rows thus cost one comparison. Nodes in a WITH clause do
 * not count rows, so there every row is looked up.
 *
 * With quorum.row_locks = cluster or adaptive, candidates come through a
 * RowWindow. For INSERT, see insert_locks.c.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/tableam.h"
#include "access/transam.h"
#include "access/xact.h"
#include "executor/executor.h"
#include "executor/nodeModifyTable.h"
#include "nodes/execnodes.h"
#include "nodes/nodeFuncs.h"
#include "nodes/plannodes.h"
#include "parser/parsetree.h"
#include "utils/snapmgr.h"

#include "pg/plan_wrapper.h"
#include "node/node.h"
#include "rows/capture.h"
#include "rows/locks/insert_locks.h"
#include "rows/keys.h"
#include "rows/locks/row_window.h"

/* A ModifyTable node that is watched; in the query's memory. */
typedef struct Modified
{
	struct InputWatch base;
	ModifyTableState *node;
	RowWindow  *window;			/* or NULL */
	List	   *locked_indexes; /* insert_locks_choose() */
	TupleTableSlot *candidate;	/* what the input returned last, or NULL */
	uint64		processed;		/* by the query, before that */
} Modified;

static dlist_head modified = DLIST_STATIC_INIT(modified);

/*
 * The newest version of the row at tid goes into the slot, if this transaction has
 * locked and not changed it.
 */
static bool
find_locked(Relation rel, ItemPointer tid, TupleTableSlot *slot)
{
	while (table_tuple_fetch_row_version(rel, tid, SnapshotAny, slot))
	{
		HeapTupleHeader tuple = ExecFetchSlotHeapTuple(slot, false, NULL)->t_data;
		TransactionId changed_by;

		if (tuple->t_infomask & HEAP_XMAX_INVALID)
			return false;
		if (HEAP_XMAX_IS_LOCKED_ONLY(tuple->t_infomask))
			return (tuple->t_infomask & HEAP_XMAX_IS_MULTI) != 0 ||
				TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetRawXmax(tuple));
		changed_by = HeapTupleHeaderGetUpdateXid(tuple);
		if (TransactionIdIsCurrentTransactionId(changed_by))
			return false;
		if (!TransactionIdDidCommit(changed_by))
			return (tuple->t_infomask & HEAP_XMAX_IS_MULTI) != 0;
		if (HeapTupleHeaderIndicatesMovedPartitions(tuple) ||
			ItemPointerEquals(&tuple->t_ctid, tid))
			return false;
		*tid = tuple->t_ctid;
	}
	return false;
}

static bool
is_upsert(const ModifyTableState *node)
{
	return castNode(ModifyTable, node->ps.plan)->onConflictAction == ONCONFLICT_UPDATE;
}

/* The table and row that a candidate names; NULL: none. */
static ResultRelInfo *
row_of(ModifyTableState *node, TupleTableSlot *candidate, ItemPointer tid)
{
	ResultRelInfo *result = node->resultRelInfo;
	Datum		value;
	bool		isnull;

	if (node->operation == CMD_INSERT)
		return is_upsert(node) ? plan_wrapper_conflicting_row(node, tid) : NULL;
	if (AttributeNumberIsValid(node->mt_resultOidAttno))
	{
		value = ExecGetJunkAttribute(candidate, node->mt_resultOidAttno, &isnull);
		result = isnull ? NULL : ExecLookupResultRelByOid(node, DatumGetObjectId(value), true, false);
	}
	if (result == NULL || result->ri_RelationDesc->rd_rel->relkind != RELKIND_RELATION ||
		!AttributeNumberIsValid(result->ri_RowIdAttNo))
		return NULL;
	value = ExecGetJunkAttribute(candidate, result->ri_RowIdAttNo, &isnull);
	if (isnull)
		return NULL;
	*tid = *(ItemPointer) DatumGetPointer(value);
	return result;
}

static void
note_candidate(Modified *watch)
{
	ModifyTableState *node = watch->node;
	ItemPointerData tid;
	ResultRelInfo *result = row_of(node, watch->candidate, &tid);
	LockTupleMode mode;
	RelPlan    *plan;
	TupleTableSlot *slot;

	if (result == NULL)
		return;
	mode = node->operation == CMD_DELETE || node->operation == CMD_MERGE ?
		LockTupleExclusive : ExecUpdateLockMode(node->ps.state, result);
	plan = keys_plan(result->ri_RelationDesc);
	if (plan->kind != REL_REPLICATED)
		return;
	slot = table_slot_create(result->ri_RelationDesc, NULL);
	if (find_locked(result->ri_RelationDesc, &tid, slot))
		keys_add_lock(plan, slot, mode, node_snapshot_index());
	ExecDropSingleTupleTableSlot(slot);
}

/* For its RowWindow. */
static void
row_to_lock(RowWindow *window, void *node, TupleTableSlot *candidate)
{
	ItemPointerData tid;
	ResultRelInfo *result = row_of(node, candidate, &tid);

	if (result != NULL)
		row_window_add(window, result->ri_RelationDesc, &tid, ROW_LOCK_CHANGE, LockWaitBlock);
}

static TupleTableSlot *
next_candidate(PlanState *state)
{
	Modified   *watch = plan_wrapper_state(&modified, state);
	EState	   *estate = state->state;

	if (watch->candidate != NULL &&
		(estate->es_processed == watch->processed || !watch->node->canSetTag))
		note_candidate(watch);
	watch->candidate = watch->window ? row_window_next(watch->window) : watch->base.input(state);
	if (TupIsNull(watch->candidate))
		watch->candidate = NULL;
	else if (watch->locked_indexes != NIL)
		insert_locks_take(watch->node, watch->locked_indexes, watch->candidate);
	watch->processed = estate->es_processed;
	return watch->candidate;
}

static void
watch_node(ModifyTableState *node)
{
	PlanState  *input = outerPlanState(&node->ps);
	List	   *locked_indexes = node->operation == CMD_INSERT ? insert_locks_choose(node) : NIL;
	Modified   *watch;

	if (node->operation == CMD_INSERT && !is_upsert(node) && locked_indexes == NIL)
		return;
	watch = plan_wrapper_watch(&modified, input, next_candidate, sizeof(Modified));
	watch->node = node;
	watch->locked_indexes = locked_indexes;
	if (node->operation != CMD_INSERT && row_window_is_wanted(ROW_LOCK_CHANGE))
		watch->window = row_window_create(input, watch->base.input, node, row_to_lock, LockWaitBlock, true, NULL, NULL);
}

static bool
find_nodes(PlanState *state, void *context)
{
	if (state == NULL)
		return false;
	if (IsA(state, ModifyTableState) && plan_wrapper_state(&modified, outerPlanState(state)) == NULL)
		watch_node((ModifyTableState *) state);
	return planstate_tree_walker(state, find_nodes, context);
}

static bool
changes_replicated_table(const PlannedStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->resultRelations)
	{
		if (keys_rel_kind(rt_fetch(lfirst_int(lc), stmt->rtable)->relid) == REL_REPLICATED)
			return true;
	}
	return false;
}

/* After ExecutorStart, and after rowlocks_watch(), which wraps below this. */
void
rowlocks_watch_changes(QueryDesc *query)
{
	ListCell   *lc;

	if (!changes_replicated_table(query->plannedstmt))
		return;
	/* those of WITH clauses are not reached from the top */
	foreach(lc, query->estate->es_auxmodifytables)
		(void) find_nodes(lfirst(lc), NULL);
	(void) find_nodes(query->planstate, NULL);
}
