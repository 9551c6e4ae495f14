/*-------------------------------------------------------------------------
 *
 * long_statement.c
 *		Capturing the rows of a long statement while it runs.
 *
 * Our capture trigger is an AFTER trigger. PostgreSQL keeps an event in memory for each changed row
 * until the statement ends, and only then fires it. For a statement of many millions of rows, that
 * queue would fill the memory. It would also keep other members from applying the rows while the
 * statement still runs (stream.c). There are two remedies:
 *
 * - If all events in the queue are ours, we fire them. Users' triggers and foreign keys must wait
 *   for the end of the statement.
 * - The statement becomes "direct": our trigger bypasses the queue, and fires after each row. That
 *   also saves fetching the row again. A COPY that is not ours fires the queue repeatedly instead.
 *
 * Rows that are in the queue when a statement becomes direct are captured after later ones. That is
 * correct, but other members then store the rows in that order too. So a query that is planned to
 * be long is direct from its start.
 *
 * Memory needs this only after ROWS_AT_ONCE rows. For the sake of the stream we begin much sooner,
 * after EARLY_ROWS, where that keeps the order of the rows and locks no further tables.
 *
 * A query's rows are counted below its ModifyTable node. COPY has no plan, so it gets a WHERE
 * clause that calls a function of ours and is always true.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_trigger.h"
#include "executor/executor.h"
#include "nodes/makefuncs.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "pg/copy_defaults.h"
#include "pg/plan_wrapper.h"
#include "pg/trigger_queue.h"
#include "rows/capture.h"
#include "rows/large/large_xact.h"
#include "rows/own_copy.h"
#include "rows/tables.h"
#include "settings.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_capture_copied_rows);

/* 16 for each kB: at up to 16 bytes an event, they take a quarter of quorum.max_entry_size. */
#define ROWS_AT_ONCE		((int64) quorum_max_entry_size_kb * 16)

#define EARLY_ROWS			4096

/* No call that a user writes has this position in its statement. */
#define OUR_CALL_LOCATION	(-2)

#define ALL_EVENTS	(TRIGGER_TYPE_INSERT | TRIGGER_TYPE_UPDATE | TRIGGER_TYPE_DELETE)

/* How many result relations of an executor are direct. It opens partitions as rows come. */
typedef struct DirectTables
{
	int			opened;
	int			routed;
} DirectTables;

/* Lives as long as its query. */
typedef struct CountedInput
{
	struct InputWatch base;
	ModifyTableState *node;
	int64		rows;
	bool		shares_queue;	/* with other statements or nodes */
	bool		is_direct;
	DirectTables direct;
} CountedInput;

typedef struct CountedCopy
{
	Oid			relid;
	int64		rows;
	bool		fires_early;
	DirectTables direct;
} CountedCopy;

static dlist_head inputs = DLIST_STATIC_INIT(inputs);
static CountedCopy *innermost_copy = NULL;

static bool
has_other_triggers(Relation rel, int events)
{
	for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &rel->trigdesc->triggers[i];

		if (TRIGGER_FOR_AFTER(trigger->tgtype) && (trigger->tgtype & events) != 0 && strcmp(trigger->tgname, CAPTURE_TRIGGER) != 0)
			return true;
	}
	return false;
}

static bool
tree_has_other_triggers(Oid relid, int events)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum long statement", ALLOCSET_SMALL_SIZES);
	MemoryContext old = MemoryContextSwitchTo(scratch);
	bool		others = false;

	foreach_oid(child, find_all_inheritors(relid, AccessShareLock, NULL))
	{
		Relation	rel = table_open(child, NoLock);

		others = others || has_other_triggers(rel, events);
		table_close(rel, NoLock);
	}
	MemoryContextSwitchTo(old);
	MemoryContextDelete(scratch);
	return others;
}

/*
 * Will the queue have only our events? This quick test gives up on a table with children, which
 * tree_has_other_triggers() would have to lock.
 */
static bool
is_only_ours(Relation rel, int events)
{
	return !rel->rd_rel->relhassubclass && !has_other_triggers(rel, events);
}

static void
bypass_new_tables(EState *estate, const List *results, int *done)
{
	for (; *done < list_length(results); (*done)++)
	{
		ResultRelInfo *result = list_nth(results, *done);

		if (result->ri_RelationDesc->rd_rel->relkind == RELKIND_RELATION)
			trigger_queue_bypass(estate, result, CAPTURE_TRIGGER);
	}
}

static void
make_direct(EState *estate, DirectTables *direct)
{
	bypass_new_tables(estate, estate->es_opened_result_relations, &direct->opened);
	bypass_new_tables(estate, estate->es_tuple_routing_result_relations, &direct->routed);
}

bool
long_statement_is_direct(void)
{
	if (!dlist_is_empty(&inputs))
		return dlist_head_element(CountedInput, base.link, &inputs)->is_direct;
	return innermost_copy != NULL && innermost_copy->direct.opened > 0;
}

/* ---------- queries ---------- */

/*
 * The kinds of trigger events that the node can queue. An UPDATE that moves rows between partitions
 * also deletes and inserts.
 */
static int
events_of(const ModifyTableState *node)
{
	if (node->operation == CMD_DELETE)
		return TRIGGER_TYPE_DELETE;
	if (node->operation == CMD_INSERT && castNode(ModifyTable, node->ps.plan)->onConflictAction != ONCONFLICT_UPDATE)
		return TRIGGER_TYPE_INSERT;
	if (node->operation == CMD_UPDATE && !node->rootResultRelInfo->ri_RelationDesc->rd_rel->relhassubclass)
		return TRIGGER_TYPE_UPDATE;
	return ALL_EVENTS;
}

static bool
queue_is_ours(const CountedInput *counted)
{
	return !counted->shares_queue &&
		!tree_has_other_triggers(RelationGetRelid(counted->node->rootResultRelInfo->ri_RelationDesc), events_of(counted->node));
}

/* Is this the query of a foreign key's action? Its events join the queue of the outer statement. */
static bool
is_action(const EState *estate)
{
	return (estate->es_top_eflags & EXEC_FLAG_SKIP_TRIGGERS) != 0;
}

static void
capture_early(CountedInput *counted)
{
	const ModifyTableState *node = counted->node;

	if (!counted->is_direct && is_only_ours(node->rootResultRelInfo->ri_RelationDesc, events_of(node)))
	{
		trigger_queue_fire();
		counted->is_direct = true;
	}
	stream_note_progress((double) counted->rows / Max(outerPlanState(node)->plan->plan_rows, 1));
}

/*
 * Fetches the next row for the ModifyTable node. This is a place between two rows, so events may
 * fire.
 */
static TupleTableSlot *
count_row(PlanState *input)
{
	CountedInput *counted = plan_wrapper_state(&inputs, input);
	TupleTableSlot *row = counted->base.input(input);
	EState	   *estate = counted->node->ps.state;

	/*
	 * A cascade runs many small actions whose events pile up together, so their rows are counted
	 * for the whole transaction.
	 */
	if (TupIsNull(row))
		counted->is_direct = false;
	else if (!counted->is_direct &&
			 (is_action(estate) ? ++xact.action_rows : counted->rows) >= ROWS_AT_ONCE)
	{
		if (queue_is_ours(counted))
			trigger_queue_fire();
		counted->is_direct = true;
	}
	else if (++counted->rows % EARLY_ROWS == 0 && !counted->shares_queue)
		capture_early(counted);
	else if (counted->rows == CLAIM_LARGE_ROWS)
		claim_statement_is_large(RelationGetRelid(counted->node->rootResultRelInfo->ri_RelationDesc));

	/* Repeat this for each row, since the executor opens partitions as rows come. */
	if (counted->is_direct)
		make_direct(estate, &counted->direct);
	return row;
}

static void
count_input(QueryDesc *query, ModifyTableState *node)
{
	PlanState  *input = outerPlanState(node);
	Relation	rel = node->rootResultRelInfo->ri_RelationDesc;
	CountedInput *counted;
	int64		long_from = ROWS_AT_ONCE;

	/* A statement for a single row is not worth watching. */
	if ((IsA(input, ResultState) && outerPlanState(input) == NULL) || tables_id_of(rel) == 0)
		return;
	counted = plan_wrapper_watch(&inputs, input, count_row, sizeof(CountedInput));
	counted->node = node;
	counted->shares_queue = query->plannedstmt->hasModifyingCTE || is_action(query->estate);
	if (!counted->shares_queue && !rel->rd_rel->relhassubclass)
		long_from = Min(long_from, EARLY_ROWS);
	counted->is_direct = input->plan->plan_rows > (double) long_from && !queue_is_ours(counted);
}

void
long_statement_watch(QueryDesc *query, int eflags)
{
	if ((eflags & EXEC_FLAG_EXPLAIN_ONLY) != 0)
		return;
	foreach_node(ModifyTableState, modify, query->estate->es_auxmodifytables)
		count_input(query, modify);
	if (IsA(query->planstate, ModifyTableState) && !list_member_ptr(query->estate->es_auxmodifytables, query->planstate))
		count_input(query, (ModifyTableState *) query->planstate);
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
	CountedCopy *const outer = innermost_copy;
	CopyFromState outer_state = own_copy_state;
	CountedCopy copy = {.relid = relid};
	Relation	rel = table_open(relid, AccessShareLock);

	/* We can reach the executor of a COPY, and so make it direct, only if we run it ourselves. */
	own_copy_prefer(u);
	copy.fires_early = is_only_ours(rel, TRIGGER_TYPE_INSERT);
	table_close(rel, NoLock);

	/* The clause is checked with the user's rights, and must not make a permitted COPY fail. */
	if (may_call_counter())
	{
		Node	   *call = (Node *) makeFuncCall(list_make2(makeString("quorum"), makeString("capture_copied_rows")), NIL,
												 COERCE_EXPLICIT_CALL, OUR_CALL_LOCATION);
		CopyStmt   *stmt;

		u->pstmt = copyObject(u->pstmt);
		stmt = castNode(CopyStmt, u->pstmt->utilityStmt);
		stmt->whereClause = stmt->whereClause ? (Node *) makeBoolExpr(AND_EXPR, list_make2(stmt->whereClause, call), -1) : call;
	}
	innermost_copy = &copy;
	own_copy_state = NULL;
	PG_TRY();
	{
		utility_execute(u);
	}
	PG_FINALLY();
	{
		innermost_copy = outer;
		own_copy_state = outer_state;
	}
	PG_END_TRY();
}

/* capture_copied_rows() - true */
Datum
quorum_capture_copied_rows(PG_FUNCTION_ARGS)
{
	const Node *call = fcinfo->flinfo->fn_expr;
	CountedCopy *copy = innermost_copy;

	/*
	 * Any user can call this function. Firing the queue from elsewhere could run triggers too
	 * early.
	 */
	if (copy == NULL || call == NULL || !IsA(call, FuncExpr) || ((const FuncExpr *) call)->location != OUR_CALL_LOCATION)
		PG_RETURN_BOOL(true);
	if (copy->direct.opened == 0)
	{
		if (++copy->rows <= (copy->fires_early ? Min(EARLY_ROWS, ROWS_AT_ONCE) : ROWS_AT_ONCE))
			PG_RETURN_BOOL(true);
		copy->rows = 0;
		if (copy->fires_early || !tree_has_other_triggers(copy->relid, TRIGGER_TYPE_INSERT))
			trigger_queue_fire();
	}
	if (own_copy_state != NULL)
		make_direct(copy_defaults_executor(own_copy_state), &copy->direct);
	PG_RETURN_BOOL(true);
}
