/*-------------------------------------------------------------------------
 *
 * row_callback.c
 *		See row_callback.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "utils/fmgroids.h"

#include "pg/row_callback.h"

void
row_callback_after_update(EState *estate, ResultRelInfo *catalog, PGFunction function)
{
	Trigger		trigger = {
		.tgname = "pg_quorum",
		/* any trigger function; its address is replaced */
		.tgfoid = F_SUPPRESS_REDUNDANT_UPDATES_TRIGGER,
		.tgtype = TRIGGER_TYPE_ROW | TRIGGER_TYPE_AFTER | TRIGGER_TYPE_UPDATE,
		.tgenabled = TRIGGER_FIRES_ALWAYS,
	};
	TriggerDesc triggers = {.triggers = &trigger,.numtriggers = 1,.trig_update_after_row = true};
	MemoryContext caller = MemoryContextSwitchTo(estate->es_query_cxt);

	Assert(catalog->ri_TrigDesc == NULL);
	catalog->ri_TrigDesc = CopyTriggerDesc(&triggers);
	catalog->ri_TrigFunctions = palloc0_object(FmgrInfo);
	fmgr_info(trigger.tgfoid, catalog->ri_TrigFunctions);
	catalog->ri_TrigFunctions->fn_addr = function;
	MemoryContextSwitchTo(caller);
}
