/*-------------------------------------------------------------------------
 *
 * trigger_queue.c
 *		See trigger_queue.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heaptoast.h"
#include "access/tableam.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "utils/snapmgr.h"

#include "pg/trigger_queue.h"

/* Stands in for a compiled WHEN clause. */
typedef struct TriggerBypass
{
	ExprState	when;
	Relation	rel;
	Trigger    *trigger;
	FmgrInfo	function;
	TupleTableSlot *stored;
} TriggerBypass;

/* To trigger.c, one statement ends and another begins. */
void
trigger_queue_fire(void)
{
	EState	   *estate = CreateExecutorState();
	MemoryContext old = MemoryContextSwitchTo(estate->es_query_cxt);

	AfterTriggerEndQuery(estate);
	AfterTriggerBeginQuery();
	ExecCloseResultRelations(estate);
	ExecResetTupleTable(estate->es_tupleTable, false);
	MemoryContextSwitchTo(old);
	FreeExecutorState(estate);
}

/* The heap has stored this very tuple, and has filled in its header, unless TOAST was needed. */
static bool
is_as_stored(TupleTableSlot *row, Relation rel)
{
	HeapTuple	tuple = TTS_IS_BUFFERTUPLE(row) ? ((HeapTupleTableSlot *) row)->tuple : NULL;

	return tuple != NULL && row->tts_tupleDescriptor == RelationGetDescr(rel) &&
		tuple->t_len <= TOAST_TUPLE_THRESHOLD && !HeapTupleHasExternal(tuple);
}

/* The old row comes from the table. The new one may be as it was before TOAST, and is fetched. */
static Datum
fire_and_decline(ExprState *when, ExprContext *context, bool *isnull)
{
	LOCAL_FCINFO(fcinfo, 0);
	TriggerBypass *bypass = (TriggerBypass *) when;
	TupleTableSlot *old_row = context->ecxt_innertuple;
	TupleTableSlot *new_row = context->ecxt_outertuple;
	const bool	must_fetch = new_row && (old_row || !is_as_stored(new_row, bypass->rel));
	TriggerData data = {.type = T_TriggerData,.tg_relation = bypass->rel,.tg_trigger = bypass->trigger};

	if (must_fetch &&
		!table_tuple_fetch_row_version(bypass->rel, &new_row->tts_tid, SnapshotAny, bypass->stored))
		elog(ERROR, "could not fetch a new row of table \"%s\"", RelationGetRelationName(bypass->rel));
	data.tg_event = TRIGGER_EVENT_ROW | (old_row == NULL ? TRIGGER_EVENT_INSERT : new_row == NULL ? TRIGGER_EVENT_DELETE : TRIGGER_EVENT_UPDATE);
	data.tg_trigslot = old_row != NULL ? old_row : must_fetch ? bypass->stored : new_row;
	data.tg_newslot = TRIGGER_FIRED_BY_UPDATE(data.tg_event) ? bypass->stored : NULL;
	InitFunctionCallInfoData(*fcinfo, &bypass->function, 0, InvalidOid, (Node *) &data, NULL);
	(void) FunctionCallInvoke(fcinfo);
	ExecClearTuple(bypass->stored);
	*isnull = false;
	return BoolGetDatum(false);
}

/* The statement has a copy of the table's triggers. */
void
trigger_queue_bypass(EState *estate, ResultRelInfo *result, const char *trigger)
{
	TriggerDesc *triggers = result->ri_TrigDesc;
	MemoryContext old = MemoryContextSwitchTo(estate->es_query_cxt);

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
	{
		TriggerBypass *bypass;

		if (triggers->triggers[i].tgqual != NULL || strcmp(triggers->triggers[i].tgname, trigger) != 0)
			continue;

		/*
		 * Give the trigger a WHEN clause of our own. PostgreSQL evaluates that for each row before
		 * it queues an event. Ours calls the trigger's function at once and returns false, so that
		 * nothing is queued.
		 */
		bypass = palloc0(sizeof(TriggerBypass));
		bypass->when.type = T_ExprState;
		bypass->when.flags = EEO_FLAG_IS_QUAL;
		bypass->when.evalfunc = fire_and_decline;
		bypass->rel = result->ri_RelationDesc;
		bypass->stored = table_slot_create(bypass->rel, &estate->es_tupleTable);
		bypass->trigger = &triggers->triggers[i];
		fmgr_info(bypass->trigger->tgfoid, &bypass->function);

		/* Any text will do: with a compiled clause in place, PostgreSQL only tests it for NULL. */
		bypass->trigger->tgqual = pstrdup("");
		result->ri_TrigWhenExprs[i] = &bypass->when;
	}
	MemoryContextSwitchTo(old);
}
