/*-------------------------------------------------------------------------
 *
 * rowlocks.c
 *		Certification keys for row locks and LOCK TABLE.
 *
 * SELECT ... FOR UPDATE and the other locking clauses run through LockRows
 * plan nodes, as do foreign key checks (FOR KEY SHARE). For replicated tables
 * we wrap the node's ExecProcNode. After the node has locked a row, we compute
 * the key from its EvalPlanQual slot, which holds the latest version even
 * after a concurrent update.
 *
 * A row that fails the recheck stays locked but is not returned. To see those
 * rows we also wrap the node's input: when the next candidate is fetched, the
 * slots still hold the previous one. This is not done for SKIP LOCKED, which
 * leaves rows in the slots that it did not lock.
 *
 * A transaction that only locks rows proposes nothing (commit.c). Where its
 * rows are locked in the cluster, the input comes through a RowWindow.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/pg_inherits.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/execnodes.h"
#include "nodes/nodeFuncs.h"
#include "nodes/plannodes.h"
#include "parser/parsetree.h"
#include "rewrite/rewriteHandler.h"
#include "utils/lsyscache.h"

#include "pg/plan_wrapper.h"
#include "node/node.h"
#include "rows/capture.h"
#include "rows/keys.h"
#include "rows/large/large_xact.h"
#include "rows/locks/row_window.h"
#include "rows/tables.h"

/* The static ExecLockRows, the same for all nodes. */
static ExecProcNodeMtd lock_rows = NULL;

/* For the kinds of row marks that lock. */
static const LockTupleMode lock_modes[] = {
	[ROW_MARK_EXCLUSIVE] = LockTupleExclusive,
	[ROW_MARK_NOKEYEXCLUSIVE] = LockTupleNoKeyExclusive,
	[ROW_MARK_SHARE] = LockTupleShare,
	[ROW_MARK_KEYSHARE] = LockTupleKeyShare,
};

/* A LockRows node that is wrapped; in the query's memory. */
typedef struct Watched
{
	struct InputWatch base;
	LockRowsState *node;
	RowWindow  *window;			/* or NULL */
	bool		noted;			/* keys were added for the slots' contents */
} Watched;

static dlist_head watched = DLIST_STATIC_INIT(watched);

static void
note_locked(LockRowsState *node, bool returned)
{
	uint64		snapshot_index = node_snapshot_index();
	ListCell   *lc;

	foreach(lc, node->lr_arowMarks)
	{
		ExecRowMark *mark = ((ExecAuxRowMark *) lfirst(lc))->rowmark;
		TupleTableSlot *slot;
		RelPlan    *plan;

		if (!mark->ermActive || mark->relation == NULL ||
			(!returned && mark->waitPolicy != LockWaitBlock))
			continue;
		plan = keys_plan(mark->relation);
		if (plan->kind != REL_REPLICATED)
			continue;
		slot = EvalPlanQualSlot(&node->lr_epqstate, mark->relation, mark->rti);
		if (!TupIsNull(slot))
			keys_add_lock(plan, slot, lock_modes[mark->markType], snapshot_index);
	}
	claim_if_needed();
}

static TupleTableSlot *
next_candidate(PlanState *state)
{
	Watched    *watch = plan_wrapper_state(&watched, state);

	if (!watch->noted)
		note_locked(watch->node, false);
	watch->noted = false;
	return watch->window ? row_window_next(watch->window) : watch->base.input(state);
}

static TupleTableSlot *
lock_rows_and_note(PlanState *state)
{
	TupleTableSlot *result = lock_rows(state);

	if (!TupIsNull(result))
	{
		note_locked((LockRowsState *) state, true);
		((Watched *) plan_wrapper_state(&watched, outerPlanState(state)))->noted = true;
	}
	return result;
}

/* As LockRows itself finds them. */
static void
rows_to_lock(RowWindow *window, void *node, TupleTableSlot *candidate)
{
	ListCell   *lc;

	foreach(lc, ((LockRowsState *) node)->lr_arowMarks)
	{
		ExecAuxRowMark *aux = lfirst(lc);
		ExecRowMark *mark = aux->rowmark;
		Datum		datum;
		bool		isnull;

		if (mark->relation == NULL || mark->markType == ROW_MARK_KEYSHARE ||
			mark->relation->rd_rel->relkind != RELKIND_RELATION)
			continue;
		if (mark->rti != mark->prti)
		{
			datum = ExecGetJunkAttribute(candidate, aux->toidAttNo, &isnull);
			if (isnull || DatumGetObjectId(datum) != mark->relid)
				continue;
		}
		datum = ExecGetJunkAttribute(candidate, aux->ctidAttNo, &isnull);
		if (!isnull)
			row_window_add(window, mark->relation, (ItemPointer) DatumGetPointer(datum),
						   mark->markType == ROW_MARK_SHARE ?
						   ROW_LOCK_FOR_SHARE : ROW_LOCK_FOR_UPDATE, mark->waitPolicy);
	}
}

static RowWindow *
make_window(LockRowsState *node, ExecProcNodeMtd input, LimitState *limit, PlanState *top)
{
	Index		table = 0;		/* a partitioned one has a mark for each
								 * partition */
	bool		single = true;
	bool		only_keys = true;	/* as in the check of a foreign key */
	LockWaitPolicy policy = LockWaitBlock;
	ListCell   *lc;

	if (!row_window_is_wanted(ROW_LOCK_FOR_UPDATE))
		return NULL;
	foreach(lc, node->lr_arowMarks)
	{
		ExecRowMark *mark = ((ExecAuxRowMark *) lfirst(lc))->rowmark;

		single &= table == 0 || table == mark->prti;
		only_keys &= mark->markType == ROW_MARK_KEYSHARE;
		table = mark->prti;
		policy = mark->waitPolicy;
	}
	if (only_keys)
		return NULL;
	return row_window_create(outerPlanState(&node->ps), input, node, rows_to_lock, policy, single, limit, top);
}

static void
watch_node(LockRowsState *node, LimitState *limit, PlanState *top)
{
	Watched    *watch = plan_wrapper_watch(&watched, outerPlanState(node), next_candidate, sizeof(Watched));

	watch->node = node;
	watch->window = make_window(node, watch->base.input, limit, top);
	watch->noted = true;		/* nothing in the slots yet */
	lock_rows = plan_wrapper_put_on_node(&node->ps, lock_rows_and_note);
}

static bool
rowlocks_wrap(PlanState *state, void *top)
{
	if (state == NULL)
		return false;
	if (IsA(state, LimitState) && IsA(outerPlanState(state), LockRowsState) &&
		!plan_wrapper_is_on_node(outerPlanState(state), lock_rows_and_note))
		watch_node((LockRowsState *) outerPlanState(state), (LimitState *) state, top);
	if (IsA(state, LockRowsState) && !plan_wrapper_is_on_node(state, lock_rows_and_note))
		watch_node((LockRowsState *) state, NULL, top);
	return planstate_tree_walker(state, rowlocks_wrap, top);
}

/* After ExecutorStart. */
void
rowlocks_watch(QueryDesc *query)
{
	ListCell   *lc;

	foreach(lc, query->plannedstmt->rowMarks)
	{
		PlanRowMark *mark = lfirst_node(PlanRowMark, lc);
		RangeTblEntry *rte = rt_fetch(mark->rti, query->plannedstmt->rtable);

		/* a parent's children have marks of their own */
		if (rte->rtekind == RTE_RELATION && RowMarkRequiresRowShareLock(mark->markType) &&
			keys_rel_kind(rte->relid) == REL_REPLICATED)
		{
			(void) rowlocks_wrap(query->planstate, query->planstate);
			return;
		}
	}
}

/* ---------- LOCK TABLE ---------- */

static void
lock_one(Oid relid)
{
	Relation	rel = try_table_open(relid, NoLock);

	if (rel == NULL)
		return;
	if (keys_rel_kind(relid) == REL_REPLICATED)
	{
		RelPlan    *plan = keys_plan(rel);

		capture_prepare(plan);
		keys_add_table_as_locked(plan->table_id, relid);
	}
	table_close(rel, NoLock);
}

static bool find_own_table(Node *node, void *views);

/* Would LOCK TABLE on this relation reach one of the extension's? views: those seen so far. */
static bool
reaches_own_table(Oid relid, List **views)
{
	Relation	view;
	bool		found;

	if (tables_is_own(relid))
		return true;
	if (get_rel_relkind(relid) != RELKIND_VIEW)
		return false;
	if (list_member_oid(*views, relid) || (view = try_relation_open(relid, AccessShareLock)) == NULL)
		return false;
	*views = lappend_oid(*views, relid);
	found = find_own_table((Node *) get_view_query(view), views);
	relation_close(view, AccessShareLock);
	return found;
}

static bool
find_own_table(Node *node, void *views)
{
	if (node == NULL)
		return false;
	if (IsA(node, RangeTblEntry))
		return ((RangeTblEntry *) node)->rtekind == RTE_RELATION && reaches_own_table(((RangeTblEntry *) node)->relid, views);
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, find_own_table, views, QTW_EXAMINE_RTES_BEFORE);
	return expression_tree_walker(node, find_own_table, views);
}

/*
 * The right to delete one's own rows of quorum.saga would include that to lock
 * the table against all other roles, directly or through a view.
 */
void
rowlocks_protect_own_tables(const LockStmt *stmt)
{
	List	   *views = NIL;
	ListCell   *lc;

	if (stmt->mode <= RowExclusiveLock || superuser())
		return;
	foreach(lc, stmt->relations)
	{
		RangeVar   *name = lfirst_node(RangeVar, lc);

		if (reaches_own_table(RangeVarGetRelid(name, NoLock, true), &views))
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					 errmsg("permission denied to lock \"%s\" in this mode", name->relname),
					 errdetail("The tables of pg_quorum are shared by all roles."),
					 errhint("Lock your own rows with SELECT ... FOR UPDATE.")));
	}
}

/* After LOCK TABLE has got its locks. */
void
rowlocks_lock_table(const LockStmt *stmt)
{
	ListCell   *lc;

	rowlocks_protect_own_tables(stmt);	/* a view may have changed meanwhile */

	/* Weaker modes do not block writers. */
	if (stmt->mode < ShareLock)
		return;
	foreach(lc, stmt->relations)
	{
		RangeVar   *name = lfirst_node(RangeVar, lc);
		Oid			relid = RangeVarGetRelid(name, NoLock, true);
		ListCell   *child;

		if (!OidIsValid(relid))
			continue;
		foreach(child, name->inh ? find_all_inheritors(relid, NoLock, NULL) : list_make1_oid(relid))
			lock_one(lfirst_oid(child));
	}
}
