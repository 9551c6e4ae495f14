/*-------------------------------------------------------------------------
 *
 * on_conflict.c
 *		Noting what INSERT ... ON CONFLICT reads in a SERIALIZABLE transaction.
 *
 * A row that the statement inserts, or locks for DO UPDATE, has keys of its own. But DO NOTHING has
 * read that a row exists, and leaves no key. So has DO UPDATE, once its savepoint is rolled back.
 * If another member deletes that row meanwhile, the transaction's result is no longer true.
 *
 * No scan is involved, and PostgreSQL does not show which row it was. So we wrap the input of the
 * ModifyTable node, and note each candidate's values in each arbiter index as a lookup. Where a
 * trigger or an expression decides those values, the read stands for all rows. Only a row that
 * vanishes can make a difference, since one that appears conflicts by its unique key.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_am.h"
#include "executor/executor.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "pg/plan_wrapper.h"
#include "rows/serializable/reads.h"

typedef struct Arbiter
{
	Relation	index;
	NotedScan  *scan;
} Arbiter;

/* A ModifyTable node that is watched; in the query's memory. */
typedef struct Upsert
{
	struct InputWatch base;
	ModifyTableState *node;
	TupleTableSlot *candidate;	/* what the input returned last, or NULL */
	uint64		processed;		/* by the query, before that */
	UsedTable  *undoable;		/* the table, for DO UPDATE in a savepoint */
	List	   *arbiters;		/* of Arbiter */
} Upsert;

static dlist_head upserts = DLIST_STATIC_INIT(upserts);

static NotedScan **
scan_of_arbiter(Upsert *upsert, Relation index)
{
	Arbiter    *arbiter;

	foreach_ptr(Arbiter, known, upsert->arbiters)
	{
		if (known->index == index)
			return &known->scan;
	}
	arbiter = append_new_in(upsert->node->ps.state->es_query_cxt, &upsert->arbiters, Arbiter);
	arbiter->index = index;
	return &arbiter->scan;
}

/* The candidate's values in the leading columns of the index, as far as they are those of the row. */
static List *
arbiter_values(const Upsert *upsert, const ResultRelInfo *target, Relation index)
{
	Oid			root = RelationGetRelid(upsert->node->rootResultRelInfo->ri_RelationDesc);
	List	   *values = NIL;

	if (index->rd_rel->relam != BTREE_AM_OID || index->rd_index->indnullsnotdistinct ||
		(target->ri_TrigDesc != NULL && target->ri_TrigDesc->trig_insert_before_row))
		return NIL;
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		AttrNumber	attnum = index->rd_index->indkey.values[i];
		Form_pg_attribute att = attnum > 0 ? TupleDescAttr(RelationGetDescr(target->ri_RelationDesc), attnum - 1) : NULL;

		if (att == NULL || att->attgenerated)
			break;
		values = lappend(values, column_value(upsert->candidate, get_attnum(root, NameStr(att->attname))));
	}
	return values;
}

static void
note_target(Upsert *upsert, const ResultRelInfo *target, bool maybe_skipped)
{
	Relation	rel = target->ri_RelationDesc;
	const ModifyTable *plan = (const ModifyTable *) upsert->node->ps.plan;
	bool		has_read = upsert->undoable != NULL || (maybe_skipped && plan->onConflictAction == ONCONFLICT_NOTHING);

	if (rel->rd_rel->relkind != RELKIND_RELATION || reads_table_id(rel) == 0)
		return;
	reads_cover(RelationGetRelid(rel));
	for (int i = 0; has_read && i < target->ri_NumIndices; i++)
	{
		Relation	index = target->ri_IndexRelationDescs[i];

		if (target->ri_onConflictArbiterIndexes != NIL ? list_member_oid(target->ri_onConflictArbiterIndexes, RelationGetRelid(index)) :
			index->rd_index->indisunique || index->rd_index->indisexclusion)
			reads_add_lookup(scan_of_arbiter(upsert, index), rel, index, arbiter_values(upsert, target, index),
							 plan->onConflictAction == ONCONFLICT_NOTHING ? columns_add_index(NULL, rel, index) : columns_all(rel),
							 ROWS_VANISH);
	}
}

/* The node is done with the candidate. It went to one of the partitions that rows were routed to. */
static void
note_candidate(Upsert *upsert)
{
	ModifyTableState *node = upsert->node;
	EState	   *estate = node->ps.state;
	MemoryContext old = MemoryContextSwitchTo(GetPerTupleMemoryContext(estate));
	bool		maybe_skipped = !node->canSetTag || estate->es_processed == upsert->processed;

	note_target(upsert, node->rootResultRelInfo, maybe_skipped);
	foreach_ptr(ResultRelInfo, partition, estate->es_tuple_routing_result_relations)
	{
		if (partition->ri_RootResultRelInfo == node->rootResultRelInfo)
			note_target(upsert, partition, maybe_skipped);
	}
	if (upsert->undoable != NULL)
		upsert->undoable->running--;
	MemoryContextSwitchTo(old);
}

static UsedTable *
undoable_table(const ModifyTableState *node)
{
	uint32		table_id = 0;

	if (((ModifyTable *) node->ps.plan)->onConflictAction != ONCONFLICT_NOTHING && IsSubTransaction())
		table_id = reads_table_id(node->rootResultRelInfo->ri_RelationDesc);
	return table_id != 0 ? reads_table(table_id) : NULL;
}

static TupleTableSlot *
next_to_insert(PlanState *input)
{
	Upsert	   *upsert = plan_wrapper_state(&upserts, input);

	/* When the node asks for the next row, it is done with the previous one. */
	if (!TupIsNull(upsert->candidate))
		note_candidate(upsert);
	upsert->candidate = upsert->base.input(input);
	upsert->processed = input->state->es_processed;

	/*
	 * An error, which the savepoint may catch, also reveals something about the existing row. The
	 * count then stays above zero, and the table counts as read whole.
	 */
	upsert->undoable = TupIsNull(upsert->candidate) ? NULL : undoable_table(upsert->node);
	if (upsert->undoable != NULL)
		upsert->undoable->running++;
	return upsert->candidate;
}

static void
watch_upsert(PlanState *node)
{
	Upsert	   *upsert;

	if (node == NULL || !IsA(node, ModifyTableState) || ((ModifyTable *) node->plan)->onConflictAction == ONCONFLICT_NONE)
		return;
	upsert = plan_wrapper_watch(&upserts, outerPlanState(node), next_to_insert, sizeof(Upsert));
	upsert->node = (ModifyTableState *) node;
}

void
on_conflict_watch(QueryDesc *query)
{
	watch_upsert(query->planstate);
	foreach_ptr(PlanState, subplan, query->estate->es_subplanstates)
		watch_upsert(subplan);
}
