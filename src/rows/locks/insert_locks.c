/*-------------------------------------------------------------------------
 *
 * insert_locks.c
 *		Cluster-wide locks for the unique values of a row that is about to be
 *		inserted (quorum.row_locks = cluster or adaptive).
 *
 * On one server, the second transaction to insert a value waits for the first. It
 * then gets a unique violation, or takes its ON CONFLICT action. Applications rely
 * on that to "find or create" a row. So a new value is locked in the cluster first;
 * by the grant, the previous holder's row has been applied here.
 *
 * A value that exists needs no lock, but ON CONFLICT DO UPDATE needs that of its row.
 *
 * Each request is a round trip, and certification decides in any case. So we leave
 * out bulk inserts, values that are drawn rather than given, and rows that may yet
 * be changed or routed.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/executor.h"
#include "optimizer/optimizer.h"
#include "storage/proc.h"

#include "compat.h"
#include "feature.h"
#include "lib/subxact.h"
#include "rows/locks/insert_locks.h"
#include "rows/keys.h"
#include "rows/locks/row_window.h"
#include "rows/tables.h"

#define MAX_STATEMENTS	32		/* of one transaction */
#define MAX_INDEXES		8

/* ---------- which indexes ---------- */

/*
 * Has the client given this column's value? One that is drawn, as from a sequence, is unlikely to
 * be inserted by two transactions.
 */
static bool
is_given(const ModifyTableState *node, AttrNumber attnum)
{
	return attnum > 0 && TupleDescAttr(RelationGetDescr(node->resultRelInfo->ri_RelationDesc), attnum - 1)->attgenerated == '\0' &&
		!contain_volatile_functions(list_nth(outerPlan(node->ps.plan)->targetlist, attnum - 1));
}

static List *
indexes_with_given_values(const ModifyTableState *node, const RelPlan *plan)
{
	List	   *indexes = NIL;
	bool		given = !plan->keyless;

	for (int i = 0; i < plan->nidentity && given; i++)
		given = is_given(node, plan->identity[i].attnum);
	if (given)
		indexes = list_make1_oid(plan->identity_index);
	for (const UniqueKey *unique = plan->uniques; unique < plan->uniques + plan->nuniques; unique++)
	{
		given = !unique->inexact && !unique->user_code && !unique->only_tried;
		for (int i = 0; i < unique->nattnums && given; i++)
			given = is_given(node, unique->attnums[i]);
		if (given)
			indexes = lappend_oid(indexes, unique->indexid);
	}
	return list_truncate(indexes, MAX_INDEXES);
}

List *
insert_locks_choose(ModifyTableState *node)
{
	static LocalTransactionId counted_in = InvalidLocalTransactionId;
	static int	statements = 0;
	const ModifyTable *insert = castNode(ModifyTable, node->ps.plan);
	Relation	rel = node->resultRelInfo->ri_RelationDesc;
	const RelPlan *plan;
	MemoryContext old;
	List	   *indexes;

	/* Only an INSERT of one row, which no partition routing or trigger will change, is worth it. */
	if (!row_window_is_wanted(ROW_LOCK_CHANGE) ||
		!IsA(outerPlan(insert), Result) || outerPlan(outerPlan(insert)) != NULL ||
		rel->rd_rel->relkind != RELKIND_RELATION || (rel->trigdesc != NULL && rel->trigdesc->trig_insert_before_row))
		return NIL;

	/* A single statement can lose only once, and its replay then finds the row. That is cheaper. */
	if (insert->onConflictAction != ONCONFLICT_UPDATE && !IsTransactionBlock())
		return NIL;
	if (counted_in != compat_proc_lxid(MyProc))
		statements = 0;
	counted_in = compat_proc_lxid(MyProc);
	plan = keys_plan(rel);
	if (plan->kind != REL_REPLICATED || plan->table_id >= TABLES_FIRST_OWN_ID || plan->coarse || statements == MAX_STATEMENTS)
		return NIL;
	old = MemoryContextSwitchTo(node->ps.state->es_query_cxt);
	indexes = indexes_with_given_values(node, plan);
	MemoryContextSwitchTo(old);
	statements += indexes != NIL;
	return indexes;
}

/* ---------- locks ---------- */

typedef struct Candidate
{
	Relation	rel;
	Oid			indexid;
	TupleTableSlot *row;
} Candidate;

static void
compute_value(void *arg)
{
	const Candidate *value = arg;
	char		name[KEYS_ROW_NAME_LEN];

	(void) keys_value_name(keys_plan(value->rel), value->indexid, value->row, name);
}

/*
 * Can the index's expressions be computed for this row? If not, we leave the error to PostgreSQL: a
 * constraint may refuse the row first, or ON CONFLICT may never insert it.
 */
static bool
has_value(const ResultRelInfo *result, int i, TupleTableSlot *row)
{
	const IndexInfo *info = result->ri_IndexRelationInfo[i];
	Candidate	value = {result->ri_RelationDesc, RelationGetRelid(result->ri_IndexRelationDescs[i]), row};

	return (info->ii_Expressions == NIL && info->ii_Predicate == NIL) || subxact_try(compute_value, &value) == NULL;
}

/* Those that PostgreSQL checks as the row is inserted. */
static List *
immediate_indexes(ResultRelInfo *result, const List *indexes, TupleTableSlot *row)
{
	List	   *immediate = NIL;

	if (result->ri_IndexRelationDescs == NULL)
		ExecOpenIndices(result, true);
	for (int i = 0; i < result->ri_NumIndices; i++)
	{
		Form_pg_index form = result->ri_IndexRelationDescs[i]->rd_index;

		if (form->indisunique && form->indimmediate && form->indisvalid && list_member_oid(indexes, form->indexrelid) &&
			has_value(result, i, row))
			immediate = lappend_oid(immediate, form->indexrelid);
	}
	return immediate;
}

static void
lock_new_values(Relation rel, const List *indexes, TupleTableSlot *row)
{
	char		buffers[MAX_INDEXES][KEYS_ROW_NAME_LEN];
	const char *names[MAX_INDEXES];
	int			n = 0;

	foreach_oid(index, indexes)
	{
		names[n] = buffers[n];
		n += keys_value_name(keys_plan(rel), index, row, buffers[n]);
	}
	if (n > 0)
		(void) features_lock_rows(names, n, ROW_LOCK_CHANGE, false);
}

static void
lock_existing_row(Relation rel, ItemPointer tid)
{
	char		buffer[KEYS_ROW_NAME_LEN];
	const char *name = buffer;

	if (!keys_plan(rel)->keyless && row_window_name(rel, tid, buffer))
		(void) features_lock_rows(&name, 1, ROW_LOCK_CHANGE, false);
}

void
insert_locks_take(ModifyTableState *node, const List *chosen, TupleTableSlot *row)
{
	ResultRelInfo *result = node->resultRelInfo;
	List	   *indexes = immediate_indexes(result, chosen, row);
	List	   *arbiters = list_difference_oid(indexes, list_difference_oid(indexes, result->ri_onConflictArbiterIndexes));
	ItemPointerData tid;

	if (indexes != NIL && !compat_find_duplicate(result, row, node->ps.state, indexes, &tid))
		lock_new_values(result->ri_RelationDesc, indexes, row);

	/* Look again: the row may have arrived while we waited for the lock of its value. */
	if (castNode(ModifyTable, node->ps.plan)->onConflictAction == ONCONFLICT_UPDATE && arbiters != NIL &&
		compat_find_duplicate(result, row, node->ps.state, arbiters, &tid))
		lock_existing_row(result->ri_RelationDesc, &tid);
}
