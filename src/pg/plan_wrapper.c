/*-------------------------------------------------------------------------
 *
 * plan_wrapper.c
 *		See plan_wrapper.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "compat.h"
#include "pg/plan_wrapper.h"

/* The first execution replaces ExecProcNode, and leaves ExecProcNodeReal alone. */
ExecProcNodeMtd
plan_wrapper_put_on_node(PlanState *node, ExecProcNodeMtd wrapper)
{
	ExecProcNodeMtd wrapped = node->ExecProcNodeReal;

	node->ExecProcNodeReal = wrapper;
	return wrapped;
}

bool
plan_wrapper_is_on_node(const PlanState *node, ExecProcNodeMtd wrapper)
{
	return node->ExecProcNodeReal == wrapper;
}

static void
end_watch(void *link)
{
	dlist_delete(link);
}

void *
plan_wrapper_watch(dlist_head *list, PlanState *input, ExecProcNodeMtd wrapper, Size size)
{
	struct InputWatch *watch = MemoryContextAllocZero(input->state->es_query_cxt, size);

	*watch = (struct InputWatch) {.node = input,.input = plan_wrapper_put_on_node(input, wrapper),.at_end = {end_watch, watch}};
	MemoryContextRegisterResetCallback(input->state->es_query_cxt, &watch->at_end);
	dlist_push_head(list, &watch->link);
	return watch;
}

static bool
is_slot_of_conflicts(const ResultRelInfo *result, const TupleTableSlot *slot)
{
	return result->ri_onConflict != NULL && result->ri_onConflict->oc_Existing == slot;
}

/* The row was the scan tuple of the node's expressions. Clearing its slot has left `tupdata` alone. */
ResultRelInfo *
plan_wrapper_conflicting_row(const ModifyTableState *node, ItemPointer tid)
{
	const TupleTableSlot *slot = node->ps.ps_ExprContext->ecxt_scantuple;

	if (slot == NULL || !TTS_IS_BUFFERTUPLE(slot))
		return NULL;
	*tid = ((const BufferHeapTupleTableSlot *) slot)->base.tupdata.t_self;
	if (is_slot_of_conflicts(node->resultRelInfo, slot))
		return node->resultRelInfo;
	foreach_ptr(ResultRelInfo, partition, node->ps.state->es_tuple_routing_result_relations)
	{
		if (is_slot_of_conflicts(partition, slot))
			return partition;
	}
	return NULL;
}
