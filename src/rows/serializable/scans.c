/*-------------------------------------------------------------------------
 *
 * scans.c
 *		Noting what the scan nodes of a query read.
 *
 * A SERIALIZABLE transaction needs keys for what it has read (ranges.c), and may have to repeat its
 * scans at COMMIT (repeat.c). For both, this file describes each scan of a replicated table: its
 * relation, its index and conditions, the columns that are used, and how far it was read.
 *
 * The description must include all rows and columns on which the query's result can depend. In
 * doubt it includes more. That can cause a needless refusal, but never hides a conflict. Most of
 * the code here narrows the description where that is known to be safe.
 *
 * We wrap each scan node. A node can be run many times with different parameters, and each run is a
 * "pass". After the first call of a pass, when the executor has evaluated the parameters, we note
 * their values. After every call we note how far the pass has come, so that taking the oldest row
 * of a queue does not depend on the rows behind it. For the same reason we wrap a Sort directly
 * above a scan.
 *
 * Parallel workers run no wrappers. The scans of a parallel plan are noted at its start, with the
 * values that are known then, and count as read to their end.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/relation.h"
#include "access/tableam.h"
#include "catalog/pg_am.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "lib/backend_util.h"
#include "lib/user_code.h"
#include "pg/plan_wrapper.h"
#include "pg/rescan_count.h"
#include "rows/keys.h"
#include "rows/locks/row_window.h"
#include "rows/serializable/reads.h"

/* A Sort that is read further counts as read to its end. */
#define MAX_SORTED_ROWS	1000

/* Where a node is in its plan. */
typedef struct Place
{
	PlanState  *parent;
	PlanState  *grandparent;
	bool		rewinds;		/* a merge join above may go back to an
								 * earlier row */
} Place;

/* A wrapped node. It is removed with the query's memory. */
typedef struct Watch
{
	PlanState  *node;			/* hash key */
	ExecProcNodeMtd wrapped;
	Place		place;
	double		loops;			/* rescan_count() at the last call */
	bool		has_run;
	ScanPass   *pass;			/* the current one; NULL if nothing is left to
								 * note in it */

	/* a scan */
	UsedTable  *table;
	Bitmapset  *columns;
	NotedScan  *scan;			/* NULL: not yet, or the whole relation */
	List	   *values;			/* of ScanValue */
	ScanPass   *last_pass;

	/* a Sort */
	int			nsorted;		/* rows that it has returned */
} Watch;

static HTAB *watches = NULL;

static inline Watch *
watch_of(PlanState *node)
{
	return watches ? hash_search(watches, &node, HASH_FIND, NULL) : NULL;
}

static inline Relation
scanned_relation(const Watch *watch)
{
	return ((ScanState *) watch->node)->ss_currentRelation;
}

/* ---------- what a scan node does ---------- */

/* The node's index, if it can be scanned again row by row, and the conditions for it. */
static Relation
scanned_index(PlanState *node, List **quals, ScanDirection *direction)
{
	Relation	index;

	*direction = ForwardScanDirection;
	switch (nodeTag(node))
	{
		case T_IndexScanState:
			*quals = ((IndexScan *) node->plan)->indexqual;
			*direction = ((IndexScan *) node->plan)->indexorderdir;
			return ((IndexScanState *) node)->iss_RelationDesc;
		case T_IndexOnlyScanState:
			*quals = ((IndexOnlyScan *) node->plan)->indexqual;
			*direction = ((IndexOnlyScan *) node->plan)->indexorderdir;
			return ((IndexOnlyScanState *) node)->ioss_RelationDesc;
		case T_BitmapHeapScanState:
			/*
			 * A combination of bitmaps has no single index. And only for a B-tree do we rely on a
			 * plain scan's being possible.
			 */
			if (!IsA(outerPlanState(node), BitmapIndexScanState))
				return NULL;
			*quals = ((BitmapIndexScan *) outerPlan(node->plan))->indexqual;
			index = ((BitmapIndexScanState *) outerPlanState(node))->biss_RelationDesc;
			return index->rd_rel->relam == BTREE_AM_OID ? index : NULL;
		default:
			return NULL;
	}
}

/* One for each of those conditions. */
static ScanKey
scan_keys(PlanState *node)
{
	return IsA(node, IndexScanState) ? ((IndexScanState *) node)->iss_ScanKeys :
		IsA(node, IndexOnlyScanState) ? ((IndexOnlyScanState *) node)->ioss_ScanKeys :
		castNode(BitmapIndexScanState, outerPlanState(node))->biss_ScanKeys;
}

static Node *
replace_index_vars(Node *node, void *index_tlist)
{
	if (node == NULL)
		return NULL;
	if (IsA(node, Var) && ((Var *) node)->varno == INDEX_VAR)
		return (Node *) list_nth_node(TargetEntry, index_tlist, ((Var *) node)->varattno - 1)->expr;
	return expression_tree_mutator(node, replace_index_vars, index_tlist);
}

/* The expressions of an index-only scan refer to the columns of the index. */
static Node *
in_terms_of_table(Plan *plan, void *expression)
{
	return IsA(plan, IndexOnlyScan) ? replace_index_vars(expression, ((IndexOnlyScan *) plan)->indextlist) : expression;
}

/*
 * The entries of the scan's target list that are really used. Below a join or an aggregate, the
 * planner lets a scan return all columns to save a projection. If we took all of them for read, an
 * update of any column would be a conflict.
 */
static List *
used_outputs(const Watch *watch)
{
	Plan	   *plan = watch->node->plan;
	Plan	   *parent = watch->place.parent ? watch->place.parent->plan : NULL;
	Bitmapset  *used = NULL;
	List	   *uses = NIL;
	List	   *outputs = NIL;
	ListCell   *lc;

	if (parent == NULL || (outerPlan(parent) != plan && innerPlan(parent) != plan))
		return plan->targetlist;

	/* Collect the parent's expressions. For a kind of parent that we do not know, all is used. */
	if (IsA(parent, NestLoop))
	{
		foreach(lc, ((NestLoop *) parent)->nestParams)
			uses = lappend(uses, lfirst_node(NestLoopParam, lc)->paramval);
	}
	else if (IsA(parent, HashJoin))
		uses = list_make2(((HashJoin *) parent)->hashclauses, ((HashJoin *) parent)->hashkeys);
	else if (IsA(parent, MergeJoin))
		uses = list_make1(((MergeJoin *) parent)->mergeclauses);
	else if (IsA(parent, Agg) && ((Agg *) parent)->groupingSets == NIL && ((Agg *) parent)->chain == NIL)
	{
		for (int i = 0; i < ((Agg *) parent)->numCols; i++)
			used = bms_add_member(used, ((Agg *) parent)->grpColIdx[i] - FirstLowInvalidHeapAttributeNumber);
	}
	else
		return plan->targetlist;

	uses = list_make4(uses, parent->targetlist, parent->qual, IsA(parent, Agg) ? NIL : ((Join *) parent)->joinqual);
	pull_varattnos((Node *) uses, outerPlan(parent) == plan ? OUTER_VAR : INNER_VAR, &used);
	foreach(lc, plan->targetlist)
	{
		if (bms_is_member(foreach_current_index(lc) + 1 - FirstLowInvalidHeapAttributeNumber, used))
			outputs = lappend(outputs, lfirst(lc));
	}
	return outputs;
}

static Bitmapset *
scanned_columns(const Watch *watch)
{
	Plan	   *plan = watch->node->plan;
	Relation	rel = scanned_relation(watch);
	int			varno = (int) ((Scan *) plan)->scanrelid;
	List	   *quals;
	ScanDirection direction;
	Relation	index = scanned_index(watch->node, &quals, &direction);
	List	   *uses = list_make2(used_outputs(watch), plan->qual);
	Bitmapset  *columns;

	/*
	 * For the target of a change, RETURNING, triggers and MERGE fetch the whole row by its place.
	 */
	if (list_member_int(watch->node->state->es_plannedstmt->resultRelations, varno))
		return columns_all(rel);
	if (IsA(plan, BitmapHeapScan))
		uses = lappend(uses, ((BitmapHeapScan *) plan)->bitmapqualorig);
	columns = columns_add_expression(NULL, rel, in_terms_of_table(plan, uses), varno);
	return index ? columns_add_index(columns, rel, index) : columns;
}

static inline bool
is_sorted(const Watch *watch)
{
	return watch->place.parent != NULL && IsA(watch->place.parent, SortState) &&
		outerPlanState(watch->place.parent) == watch->node;
}

/*
 * Under SKIP LOCKED each row is either locked, and cannot vanish, or is ignored
 * as if it had. FOR KEY SHARE is too weak for that: it admits updates.
 */
static bool
skips_locked_rows(const Watch *watch)
{
	PlanState  *input = is_sorted(watch) ? watch->place.parent : watch->node;
	PlanState  *above = is_sorted(watch) ? watch->place.grandparent : watch->place.parent;
	List	   *marks;

	if (above == NULL || !IsA(above, LockRowsState) || outerPlanState(above) != input)
		return false;
	marks = ((LockRows *) above->plan)->rowMarks;
	return list_length(marks) == 1 && linitial_node(PlanRowMark, marks)->waitPolicy == LockWaitSkip &&
		linitial_node(PlanRowMark, marks)->markType != ROW_MARK_KEYSHARE;
}

/*
 * A scan under SKIP LOCKED relies on its row locks. Such a lock ends with the savepoint in which a
 * cursor has fetched the row, so note the current subtransaction as a reader of the table.
 */
static void
note_lock_owner(const NotedScan *scan)
{
	if (scan != NULL && scan->depends_on == ROWS_APPEAR)
		(void) reads_use_table(scan->table->table_id);
}

/* The leading keys of the Sort above that are plain columns. */
static List *
sort_order(const Watch *watch)
{
	const Sort *sort = (const Sort *) watch->place.parent->plan;
	Plan	   *plan = watch->node->plan;
	List	   *order = NIL;

	for (int i = 0; i < sort->numCols; i++)
	{
		Node	   *key = in_terms_of_table(plan, list_nth_node(TargetEntry, plan->targetlist, sort->sortColIdx[i] - 1)->expr);
		SortColumn *column;

		if (!IsA(key, Var) || ((Var *) key)->varattno <= 0)
			break;
		column = palloc_object(SortColumn);
		*column = (SortColumn) {((Var *) key)->varattno, sort->sortOperators[i], sort->collations[i], sort->nullsFirst[i]};
		order = lappend(order, column);
	}
	return order;
}

/*
 * Makes the NotedScan for a node, at its first pass. watch->values point into the conditions, so
 * those are built in the query's memory, and copied afterwards.
 */
static void
describe_scan(Watch *watch)
{
	MemoryContext old = MemoryContextSwitchTo(watch->node->state->es_query_cxt);
	Plan	   *plan = watch->node->plan;
	List	   *index_quals = NIL;
	ScanDirection direction;
	Relation	index = scanned_index(watch->node, &index_quals, &direction);
	List	   *filter = (List *) in_terms_of_table(plan, plan->qual);
	NotedScan  *scan = reads_add_scan(scanned_relation(watch), watch->columns,
									  skips_locked_rows(watch) ? ROWS_APPEAR : ROWS_ANY_CHANGE);
	List	   *index_conditions = NIL;
	List	   *conditions = NIL;
	ListCell   *lc;

	/* The planner has removed the conditions that the index's predicate implies, so add that. */
	if (index != NULL)
		filter = list_concat_copy(filter, RelationGetIndexPredicate(index));
	else if (IsA(plan, BitmapHeapScan))
		filter = list_concat_copy(((BitmapHeapScan *) plan)->bitmapqualorig, filter);

	foreach(lc, index ? index_quals : NIL)
		index_conditions =
			lappend(index_conditions,
					conditions_convert(lfirst(lc), &watch->values,
									   &scan_keys(watch->node)[foreach_current_index(lc)], false));
	foreach(lc, filter)
	{
		Node	   *condition = conditions_convert(lfirst(lc), &watch->values, NULL,
												   row_window_fetch_count != 0);

		if (condition != NULL)
			conditions = lappend(conditions, condition);
	}

	/*
	 * A stable operator may give another range when the scan is repeated. Those of PostgreSQL's own
	 * B-trees depend only on the time zone, which we can watch. Otherwise do without the index.
	 */
	if (index != NULL && contain_mutable_functions((Node *) index_conditions))
	{
		if (index->rd_rel->relam == BTREE_AM_OID && !user_code_is_called(index_conditions))
			scan->time_zone = session_timezone;
		else
			index = NULL;
	}

	MemoryContextSwitchTo(reads_context());
	if (index != NULL && !list_member_ptr(index_conditions, NULL))
	{
		scan->indexid = RelationGetRelid(index);
		scan->direction = ScanDirectionIsBackward(direction) ? direction : ForwardScanDirection;
		scan->index_conditions = copyObject(index_conditions);
	}
	scan->filter = copyObject(conditions);
	if (is_sorted(watch))
		scan->order = sort_order(watch);
	MemoryContextSwitchTo(old);
	watch->scan = scan;
}

/* ---------- passes ---------- */

/* Is it set by a subquery that has not run yet? Without an EState, by any part of the plan? */
static bool
has_pending_param(Node *node, void *estate)
{
	if (node == NULL)
		return false;
	if (IsA(node, Param) && ((Param *) node)->paramkind == PARAM_EXEC)
		return estate == NULL || ((EState *) estate)->es_param_exec_vals[((Param *) node)->paramid].execPlan != NULL;
	return expression_tree_walker(node, has_pending_param, estate);
}

/*
 * Returns the value of a scan's Param as a Const, or NULL if it cannot be had without an effect on
 * the query. `reached` says what the executor has evaluated by now.
 */
static Const *
evaluate(PlanState *node, ScanValue *value, Availability reached)
{
	Node	   *expression = (Node *) value->expression;
	int16		typlen;
	bool		typbyval;
	bool		isnull;
	Datum		datum;

	if (IsA(expression, Const))
		return (Const *) expression;
	if (value->availability > reached)
		return NULL;
	if (value->key != NULL)
	{
		datum = value->key->sk_argument;
		isnull = (value->key->sk_flags & SK_ISNULL) != 0;
	}
	else
	{
		MemoryContext old;

		/* Evaluating it would run a subquery that the query itself may never need. */
		if (has_pending_param(expression, reached == AVAILABLE_ALWAYS ? NULL : node->state))
			return NULL;
		old = MemoryContextSwitchTo(node->state->es_query_cxt);
		if (value->state == NULL)
			value->state = ExecInitExpr(value->expression, node);
		MemoryContextSwitchTo(old);
		datum = ExecEvalExpr(value->state, node->ps_ExprContext, &isnull);
	}
	get_typlenbyval(exprType(expression), &typlen, &typbyval);
	return makeConst(exprType(expression), exprTypmod(expression), exprCollation(expression), typlen, datum, isnull, typbyval);
}

static void
read_to_end(ScanPass *pass)
{
	ItemPointerSetInvalid(&pass->last_row);
	pass->last_sorted = NIL;
	pass->stopped = false;
}

/* Notes a new pass and its keys. Sets watch->pass if the position in that pass is of interest. */
static void
begin_pass(Watch *watch, Availability reached)
{
	Relation	rel = scanned_relation(watch);
	List	   *values = NIL;

	watch->pass = NULL;

	/* We have used up work_mem, so note the whole relation instead. */
	if (reads_are_full())
	{
		watch->last_pass = NULL;
		reads_add_whole(rel, watch->columns, ROWS_ANY_CHANGE);
		return;
	}
	if (watch->scan == NULL)
		describe_scan(watch);
	foreach_ptr(ScanValue, value, watch->values)
		values = lappend(values, evaluate(watch->node, value, reached));

	/*
	 * The inner side of a nested loop is often the same each time. One pass then stands for all,
	 * and counts as read to its end, since they may stop at different rows.
	 */
	if (watch->last_pass != NULL && equal(values, watch->last_pass->values))
		read_to_end(watch->last_pass);
	else
		watch->pass = watch->last_pass = reads_add_pass(watch->scan, rel, values);
}

/*
 * Is this row the furthest that the node has returned, so that what follows was not read? Not at
 * the end of the scan, and not if a scroll cursor or a merge join may have been further already.
 */
static bool
is_furthest_row(const Watch *watch, const TupleTableSlot *row)
{
	return !TupIsNull(row) && !watch->place.rewinds && ScanDirectionIsForward(watch->node->state->es_direction);
}

static void
note_position(Watch *watch, const TupleTableSlot *row)
{
	PlanState  *node = watch->node;
	IndexScanDesc index_scan = IsA(node, IndexScanState) ? ((IndexScanState *) node)->iss_ScanDesc :
		IsA(node, IndexOnlyScanState) ? ((IndexOnlyScanState *) node)->ioss_ScanDesc : NULL;

	if (!is_furthest_row(watch, row))
	{
		read_to_end(watch->pass);
		watch->pass = NULL;
	}
	else if (IsA(node, SeqScanState) || IsA(node, BitmapHeapScanState))
		watch->pass->stopped = true;
	else if (index_scan != NULL && index_scan->indexRelation->rd_rel->relam == BTREE_AM_OID)
		watch->pass->last_row = index_scan->xs_heaptid;
}

/*
 * Notes a scan by ctid as lookups of its rows by their identity, since a ctid means nothing on
 * other members. Like PostgreSQL, we take such a scan to read the rows that it finds, and no gap.
 * Returns false for other scans, and if the table has no identity index.
 */
static bool
note_rows_by_place(Watch *watch)
{
	const TidScanState *node = (const TidScanState *) watch->node;
	Relation	rel = scanned_relation(watch);
	Oid			indexid = IsA(watch->node, TidScanState) ? keys_plan(rel)->identity_index : InvalidOid;
	TupleTableSlot *row;
	Relation	index;

	if (!OidIsValid(indexid))
		return false;
	index = index_open(indexid, AccessShareLock);
	row = table_slot_create(rel, NULL);

	/*
	 * Fetch the rows ourselves: under a RowWindow, the node has moved on from the row it returns.
	 */
	for (int n = 0; n < node->tss_NumTids; n++)
	{
		List	   *values = NIL;

		CHECK_FOR_INTERRUPTS();
		if (!table_tuple_fetch_row_version(rel, &node->tss_TidList[n], watch->node->state->es_snapshot, row))
			continue;
		for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
			values = lappend(values, column_value(row, index->rd_index->indkey.values[i]));
		reads_add_lookup(&watch->scan, rel, index, values, watch->columns, ROWS_ANY_CHANGE);
		list_free_deep(values);
	}
	ExecDropSingleTupleTableSlot(row);
	index_close(index, NoLock);
	return true;
}

/* The wrapper of a scan node. */
static TupleTableSlot *
scan_and_note(PlanState *node)
{
	Watch	   *watch = watch_of(node);
	bool		begins = !watch->has_run || watch->loops != rescan_count(node);
	TupleTableSlot *row;
	MemoryContext old;

	if (watch->table == NULL)
		watch->table = reads_use_table(reads_table_id(scanned_relation(watch)));

	/*
	 * An error in the scan, which a savepoint may catch, also reveals something about rows, and we
	 * would note nothing. The count then stays above zero, and the table counts as read whole.
	 */
	watch->table->running++;
	row = watch->wrapped(node);
	old = MemoryContextSwitchTo(node->ps_ExprContext->ecxt_per_tuple_memory);
	if (!watch->has_run)
	{
		MemoryContextSwitchTo(node->state->es_query_cxt);
		watch->columns = scanned_columns(watch);
		MemoryContextSwitchTo(node->ps_ExprContext->ecxt_per_tuple_memory);
	}
	if (begins && !note_rows_by_place(watch))
		begin_pass(watch, TupIsNull(row) ? AVAILABLE_WITH_SCAN : AVAILABLE_WITH_ROW);
	if (watch->pass != NULL)
		note_position(watch, row);
	MemoryContextSwitchTo(old);
	watch->table->running--;
	note_lock_owner(watch->scan);
	if (watch->scan != NULL && time_zone_has_changed(watch->scan))
		watch->table->repeatable = false;

	/*
	 * The checks of foreign keys look at rows that are newer than the transaction's snapshot, so
	 * comparing with that snapshot would prove nothing.
	 */
	if (node->state->es_crosscheck_snapshot != InvalidSnapshot && node->state->es_plannedstmt->commandType == CMD_SELECT &&
		!TupIsNull(row))
		watch->table->repeatable = false;
	watch->has_run = true;
	watch->loops = rescan_count(node);
	return row;
}

/*
 * The wrapper of a Sort. The scan below has read all rows, but under a LIMIT the query depends only
 * on those up to the last that the Sort has returned. So we note that row's sort keys in the scan's
 * pass.
 */
static TupleTableSlot *
sort_and_note(PlanState *node)
{
	Watch	   *watch = watch_of(node);
	const Watch *input = watch_of(outerPlanState(node));
	const ScanPass *before = input->last_pass;
	TupleTableSlot *row = watch->wrapped(node);

	note_lock_owner(input->scan);

	/* This call has run the scan, so the Sort's rows are now those of a new pass. */
	if (input->last_pass != before)
	{
		watch->pass = input->last_pass;
		watch->loops = rescan_count(node);
		watch->nsorted = 0;
	}
	if (watch->pass == NULL)
		return row;
	watch->pass->last_sorted = NIL;
	if (!is_furthest_row(watch, row) || watch->loops != rescan_count(node) || ++watch->nsorted > MAX_SORTED_ROWS ||
		reads_are_full())
		watch->pass = NULL;
	else
	{
		MemoryContext old = MemoryContextSwitchTo(reads_context());

		for (int i = 0; i < list_length(input->scan->order); i++)
			watch->pass->last_sorted = lappend(watch->pass->last_sorted,
											   copyObject(column_value(row, ((Sort *) node->plan)->sortColIdx[i])));
		MemoryContextSwitchTo(old);
	}
	return row;
}

/* ---------- the plan ---------- */

static void
unwatch(void *node)
{
	(void) hash_search(watches, &node, HASH_REMOVE, NULL);
}

static void
watch_node(PlanState *node, Place place, ExecProcNodeMtd wrapper)
{
	MemoryContextCallback *at_end = palloc_object(MemoryContextCallback);
	Watch	   *watch;

	if (watches == NULL)
		watches = blob_hash_create("pg_quorum scans", void *, Watch, 32, TopMemoryContext);
	rescan_count_begin(node);
	watch = hash_search(watches, &node, HASH_ENTER, NULL);
	*watch = (Watch) {.node = node,.place = place,.wrapped = plan_wrapper_put_on_node(node, wrapper)};
	at_end->func = unwatch;
	at_end->arg = node;
	MemoryContextRegisterResetCallback(node->state->es_query_cxt, at_end);
}

static void
watch_scan(PlanState *node, Place place)
{
	Watch		watch = {.node = node,.place = place};

	if (watch_of(node) != NULL || reads_table_id(scanned_relation(&watch)) == 0)
		return;
	if (node->state->es_plannedstmt->parallelModeNeeded)
	{
		watch.columns = scanned_columns(&watch);
		begin_pass(&watch, AVAILABLE_ALWAYS);
		return;
	}
	reads_cover(RelationGetRelid(scanned_relation(&watch)));
	watch_node(node, place, scan_and_note);
	if (is_sorted(&watch))
		watch_node(place.parent, place, sort_and_note);
}

/*
 * Notes that the query relies on the set of partitions or children of its tables. With read_whole,
 * it notes all its tables as read whole instead.
 */
static void
use_tables(const PlannedStmt *stmt, bool read_whole)
{
	foreach_ptr(const RangeTblEntry, rte, stmt->rtable)
	{
		Relation	rel;

		if (rte->rtekind != RTE_RELATION || !(read_whole || rte->inh || rte->relkind == RELKIND_PARTITIONED_TABLE))
			continue;

		/* The target of an INSERT is not read. */
		if (stmt->commandType == CMD_INSERT && IsA(stmt->planTree, ModifyTable) &&
			foreach_current_index(rte) + 1 == ((ModifyTable *) stmt->planTree)->nominalRelation)
			continue;
		rel = relation_open(rte->relid, AccessShareLock);
		if (reads_table_id(rel) != 0 && read_whole && rte->relkind == RELKIND_RELATION)
			reads_add_whole(rel, columns_all(rel), ROWS_ANY_CHANGE);
		else if (reads_table_id(rel) != 0)
			(void) reads_use_table(reads_table_id(rel));
		relation_close(rel, NoLock);
	}
}

static bool
find_scans(PlanState *node, void *context)
{
	const Place *place = context;
	Place		below = {node, place->parent, place->rewinds};

	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_BitmapHeapScanState:
		case T_IndexOnlyScanState:
		case T_IndexScanState:
		case T_SampleScanState:
		case T_SeqScanState:
		case T_TidRangeScanState:
		case T_TidScanState:
			watch_scan(node, *place);
			break;
		case T_CustomScanState:
			/* We cannot know what another extension's scan reads. */
			use_tables(node->state->es_plannedstmt, true);
			break;
		case T_MergeJoinState:
			below.rewinds = true;
			break;
		default:
			break;
	}
	return planstate_tree_walker(node, find_scans, &below);
}

void
scans_watch(QueryDesc *query)
{
	MemoryContext old = MemoryContextSwitchTo(query->estate->es_query_cxt);
	Place		top = {0};

	/* A partition or child that is added meanwhile has no scan in this plan, but must conflict. */
	use_tables(query->plannedstmt, false);
	(void) find_scans(query->planstate, &top);

	/* The walk from the top does not reach all subplans. */
	foreach_ptr(PlanState, subplan, query->estate->es_subplanstates)
		(void) find_scans(subplan, &top);
	MemoryContextSwitchTo(old);
}
