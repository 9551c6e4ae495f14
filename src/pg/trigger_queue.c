/*-------------------------------------------------------------------------
 *
 * trigger_queue.c
 *		See trigger_queue.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/trigger.h"
#include "executor/executor.h"

#include "pg/trigger_queue.h"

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
