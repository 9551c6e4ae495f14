/*-------------------------------------------------------------------------
 *
 * long_statement.c
 *		Captures the rows of a long statement while it runs.
 *
 * PostgreSQL keeps an event in memory for each row until the statement ends and
 * our trigger fires. So we fire the events every so many rows, provided that all
 * of them are ours. If the table has other AFTER triggers, PostgreSQL would keep
 * their events on a single server too.
 *
 * A query's rows are counted below its ModifyTable node. COPY has no plan, so it
 * gets a WHERE clause that is always true.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "access/table.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "lib/ilist.h"
#include "nodes/makefuncs.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "pg/plan_wrapper.h"
#include "pg/trigger_queue.h"
#include "rows/large_xact.h"
#include "rows/tables.h"
#include "settings.h"

PG_FUNCTION_INFO_V1(quorum_capture_copied_rows);

/* An event has at most 16 bytes, so they take a quarter of quorum.max_entry_size. */
#define ROWS_AT_ONCE		((int64) quorum_max_entry_size_kb * 1024 / 64)

/* No call that a user writes has this position in its statement. */
#define OUR_CALL_LOCATION	(-2)

#define ALL_EVENTS	(TRIGGER_TYPE_INSERT | TRIGGER_TYPE_UPDATE | TRIGGER_TYPE_DELETE)

/* Lives as long as its query. */
typedef struct CountedInput
{
	dlist_node	link;
	MemoryContextCallback forget;
	ModifyTableState *node;
	ExecProcNodeMtd input;
	int64		rows;
} CountedInput;

static dlist_head inputs = DLIST_STATIC_INIT(inputs);

/* Of the innermost COPY FROM. */
static Oid	copy_relid = InvalidOid;
static int64 copy_rows = 0;

static bool
has_other_triggers(Relation rel, int events, bool ignore_foreign_keys)
{
	for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &rel->trigdesc->triggers[i];

		if (TRIGGER_FOR_AFTER(trigger->tgtype) && (trigger->tgtype & events) != 0 && strcmp(trigger->tgname, CAPTURE_TRIGGER) != 0 &&
			!(ignore_foreign_keys && RI_FKey_trigger_type(trigger->tgfoid) != RI_TRIGGER_NONE))
			return true;
	}
	return false;
}

static void
fire_if_all_ours(Oid relid, int events, bool ignore_foreign_keys)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum long statement", ALLOCSET_SMALL_SIZES);
	MemoryContext old = MemoryContextSwitchTo(scratch);
	bool		others = false;
	ListCell   *lc;

	foreach(lc, find_all_inheritors(relid, AccessShareLock, NULL))
	{
		Relation	rel = table_open(lfirst_oid(lc), NoLock);

		others = others || has_other_triggers(rel, events, ignore_foreign_keys);
		table_close(rel, NoLock);
	}
	MemoryContextSwitchTo(old);
	MemoryContextDelete(scratch);
	if (!others)
		trigger_queue_fire();
}

/* ---------- queries ---------- */

/* Could this UPDATE of a table without children change a column at either end of a foreign key? */
static bool
may_change_foreign_key(ModifyTableState *node)
{
	Relation	rel = node->rootResultRelInfo->ri_RelationDesc;
	Bitmapset  *updated = ExecGetAllUpdatedCols(node->rootResultRelInfo, node->ps.state);
	ListCell   *lc;

	if (rel->trigdesc == NULL || rel->trigdesc->trig_update_before_row ||
		bms_overlap(updated, RelationGetIndexAttrBitmap(rel, INDEX_ATTR_BITMAP_KEY)))
		return true;
	foreach(lc, RelationGetFKeyList(rel))
	{
		const ForeignKeyCacheInfo *key = lfirst(lc);

		for (int i = 0; i < key->nkeys; i++)
			if (bms_is_member(key->conkey[i] - FirstLowInvalidHeapAttributeNumber, updated))
				return true;
	}
	return false;
}

static void
fire_for_query(ModifyTableState *node)
{
	Relation	rel = node->rootResultRelInfo->ri_RelationDesc;
	Oid			relid = RelationGetRelid(rel);

	if (node->operation == CMD_DELETE)
		fire_if_all_ours(relid, TRIGGER_TYPE_DELETE, false);
	else if (node->operation == CMD_INSERT && castNode(ModifyTable, node->ps.plan)->onConflictAction != ONCONFLICT_UPDATE)
		fire_if_all_ours(relid, TRIGGER_TYPE_INSERT, false);
	else if (node->operation == CMD_UPDATE && !rel->rd_rel->relhassubclass)
		fire_if_all_ours(relid, TRIGGER_TYPE_UPDATE, !may_change_foreign_key(node));
	else
		fire_if_all_ours(relid, ALL_EVENTS, false);
}

static TupleTableSlot *
next_counted_row(PlanState *input)
{
	dlist_iter	iter;

	dlist_foreach(iter, &inputs)
	{
		CountedInput *counted = dlist_container(CountedInput, link, iter.cur);

		if (outerPlanState(counted->node) != input)
			continue;
		if (++counted->rows > ROWS_AT_ONCE)
		{
			counted->rows = 1;
			fire_for_query(counted->node);
		}
		return counted->input(input);
	}
	elog(ERROR, "input of a query is not counted");
}

static void
forget_input(void *counted)
{
	dlist_delete(&((CountedInput *) counted)->link);
}

/* The events of a foreign key's action, and those of a WITH clause, share their queue with others. */
void
long_statement_watch(QueryDesc *query, int eflags)
{
	PlanState  *input = outerPlanState(query->planstate);
	CountedInput *counted;

	if (!IsA(query->planstate, ModifyTableState) || query->plannedstmt->hasModifyingCTE ||
		(eflags & (EXEC_FLAG_SKIP_TRIGGERS | EXEC_FLAG_EXPLAIN_ONLY)) != 0 ||
		(IsA(input, ResultState) && outerPlanState(input) == NULL) ||
		tables_id_of(((ModifyTableState *) query->planstate)->rootResultRelInfo->ri_RelationDesc) == 0)
		return;
	counted = MemoryContextAllocZero(query->estate->es_query_cxt, sizeof(CountedInput));
	counted->node = (ModifyTableState *) query->planstate;
	counted->input = plan_wrapper_put_on_node(input, next_counted_row);
	counted->forget.func = forget_input;
	counted->forget.arg = counted;
	MemoryContextRegisterResetCallback(query->estate->es_query_cxt, &counted->forget);
	dlist_push_head(&inputs, &counted->link);
}

/* ---------- COPY FROM ---------- */

static bool
may_call_counter(void)
{
	return DatumGetBool(DirectFunctionCall2(has_schema_privilege_name, CStringGetTextDatum("quorum"), CStringGetTextDatum("USAGE"))) &&
		DatumGetBool(DirectFunctionCall2(has_function_privilege_name, CStringGetTextDatum("quorum.capture_copied_rows()"),
										 CStringGetTextDatum("EXECUTE")));
}

void
long_statement_copy(Utility *u, Oid relid)
{
	const Oid	outer_relid = copy_relid;

	if (may_call_counter())
	{
		Node	   *call = (Node *) makeFuncCall(list_make2(makeString("quorum"), makeString("capture_copied_rows")), NIL,
												 COERCE_EXPLICIT_CALL, OUR_CALL_LOCATION);
		CopyStmt   *stmt;

		u->pstmt = copyObject(u->pstmt);
		stmt = castNode(CopyStmt, u->pstmt->utilityStmt);
		stmt->whereClause = stmt->whereClause ? (Node *) makeBoolExpr(AND_EXPR, list_make2(stmt->whereClause, call), -1) : call;
	}
	copy_relid = relid;
	PG_TRY();
	{
		utility_execute(u);
	}
	PG_FINALLY();
	{
		copy_relid = outer_relid;
	}
	PG_END_TRY();
}

/* capture_copied_rows() - true */
Datum
quorum_capture_copied_rows(PG_FUNCTION_ARGS)
{
	const Node *call = fcinfo->flinfo->fn_expr;

	if (call != NULL && IsA(call, FuncExpr) && ((const FuncExpr *) call)->location == OUR_CALL_LOCATION && ++copy_rows > ROWS_AT_ONCE)
	{
		copy_rows = 0;
		fire_if_all_ours(copy_relid, TRIGGER_TYPE_INSERT, false);
	}
	PG_RETURN_BOOL(true);
}
