/*-------------------------------------------------------------------------
 *
 * copy_from.c
 *		Captures the rows of COPY FROM while it is running.
 *
 * AFTER triggers fire at the end of the statement. By then the first rows of a
 * large COPY have left the buffer cache, and the other members could have
 * applied them long ago (stream.c). But a trigger's WHEN condition is evaluated
 * as soon as the row and its index entries are stored. So we give the capture
 * trigger a condition that captures the row and returns false. That also saves
 * queueing the event and fetching the row again.
 *
 * COPY has no hook that leads to its executor state, so we add a WHERE clause
 * that is always true. Executing the statement ourselves would hide it from the
 * utility hooks of other extensions.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/copy.h"
#include "commands/copyfrom_internal.h"
#include "commands/trigger.h"
#include "nodes/makefuncs.h"
#include "parser/parse_func.h"

#include "rows/capture.h"
#include "compat.h"
#include "node/session.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_capture_copied_rows);

/* The innermost COPY, and the range of the write set's keys that it has added. */
static CommandId copy_command = InvalidCommandId;
static uint32 first_key;
static uint32 end_key;

static Datum
capture_in_condition(ExprState *state, ExprContext *econtext, bool *isnull)
{
	/* Once a nested statement has run, our keys would be mixed with its keys. */
	bool		early = GetCurrentCommandId(false) == copy_command;

	if (early)
	{
		capture_row(state->evalfunc_private, NULL, econtext->ecxt_outertuple);
		end_key = writeset_key_count();
	}
	*isnull = false;
	return BoolGetDatum(!early);
}

/* The result relation has its own copy of the triggers, and is only inserted into. */
static void
set_condition(ResultRelInfo *target, EState *estate)
{
	for (int i = 0; target->ri_TrigDesc != NULL && i < target->ri_TrigDesc->numtriggers; i++)
	{
		Trigger    *trigger = &target->ri_TrigDesc->triggers[i];
		ExprState  *condition;
		RelPlan    *plan;

		if (strcmp(trigger->tgname, CAPTURE_TRIGGER) != 0)
			continue;

		/* A coarse key also stands for other rows, so it must not be advanced. */
		plan = keys_plan(target->ri_RelationDesc);
		if (plan->kind != REL_REPLICATED || plan->coarse)
			return;
		condition = MemoryContextAllocZero(estate->es_query_cxt, sizeof(ExprState));
		NodeSetTag(condition, T_ExprState);
		condition->flags = EEO_FLAG_IS_QUAL;
		condition->evalfunc = capture_in_condition;
		condition->evalfunc_private = target->ri_RelationDesc;
		target->ri_TrigWhenExprs[i] = condition;
		trigger->tgqual = "";	/* not parsed, since its state exists */
	}
}

/* capture_copied_rows() - always true. Any user can call it, from anywhere. */
Datum
quorum_capture_copied_rows(PG_FUNCTION_ARGS)
{
	int		   *npartitions = fcinfo->flinfo->fn_extra;
	ExprState  *where;
	EState	   *estate;

	if (error_context_stack == NULL || error_context_stack->callback != CopyFromErrorCallback ||
		(where = ((CopyFromState) error_context_stack->arg)->qualexpr) == NULL)
		PG_RETURN_BOOL(true);
	estate = where->parent->state;
	if (npartitions == NULL)
	{
		npartitions = fcinfo->flinfo->fn_extra = MemoryContextAllocZero(fcinfo->flinfo->fn_mcxt, sizeof(int));
		set_condition(castNode(ModifyTableState, where->parent)->resultRelInfo, estate);
	}

	/* A partition is opened for its first row, which may be captured by the trigger. */
	while (*npartitions < list_length(estate->es_tuple_routing_result_relations))
		set_condition(list_nth(estate->es_tuple_routing_result_relations, (*npartitions)++), estate);
	PG_RETURN_BOOL(true);
}

CommandId
copy_from_begin(PlannedStmt **pstmt, RelKind kind)
{
	List	   *name = list_make2(makeString("quorum"), makeString("capture_copied_rows"));
	Oid			function;

	copy_command = InvalidCommandId;
	if (kind != REL_REPLICATED || castNode(CopyStmt, (*pstmt)->utilityStmt)->whereClause != NULL ||
		!compat_may_use_schema(get_namespace_oid("quorum", false)))
		return InvalidCommandId;
	function = LookupFuncName(name, 0, NULL, true);
	if (!OidIsValid(function) || !compat_may_execute(function))
		return InvalidCommandId;

	*pstmt = copyObject(*pstmt);
	castNode(CopyStmt, (*pstmt)->utilityStmt)->whereClause = (Node *) makeFuncCall(name, NIL, COERCE_EXPLICIT_CALL, -1);
	first_key = end_key = writeset_key_count();
	return copy_command = GetCurrentCommandId(false);
}

/*
 * Give the keys the snapshot index that the trigger would have given them.
 * After a long COPY the leader could otherwise find them too old to be
 * certified. They stand for new rows, whose index entries have kept any
 * conflicting entry from being applied here in the meantime (apply_index.c).
 */
void
copy_from_end(CommandId command)
{
	if (command != InvalidCommandId && command == copy_command)
		writeset_advance_key_range(first_key, end_key, node_snapshot_index());
	copy_command = InvalidCommandId;
}
