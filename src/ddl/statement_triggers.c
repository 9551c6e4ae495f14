/*-------------------------------------------------------------------------
 *
 * statement_triggers.c
 *		The place of a statement among the changes that its triggers make.
 *
 * Event triggers and TRUNCATE triggers run inside the utility statement,
 * before or after its work. Other members do not run them. They get the
 * changes, and those must be on the same side of the statement's record: a row
 * that a ddl_command_end trigger writes has the new columns, and one that an
 * AFTER TRUNCATE trigger writes must stay.
 *
 * PostgreSQL has no hook between a statement's work and its triggers.
 * fmgr_hook sees the call of a trigger function but not its event, so it
 * points that one call at a wrapper.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "commands/event_trigger.h"
#include "commands/extension.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/lsyscache.h"
#include "utils/plancache.h"

#include "ddl/index_jobs/concurrent_index.h"
#include "ddl/ddl_internal.h"
#include "lib/process_frame.h"
#include "lib/replace_calls.h"
#include "node/node.h"
#include "node/writer/writer.h"
#include "pg/call_wrapper.h"
#include "pg/next_type.h"
#include "rows/store/apply.h"

static Datum call_trigger(PG_FUNCTION_ARGS);
static CallWrapper wrapper = {call_trigger};

/*
 * Login triggers (from 17 on) are for users. One that refuses strangers or records visits would break
 * trials, repairs and joins. A superuser could also pass them with event_triggers = off.
 */
static bool
is_member_session(void)
{
	return frame_active && MyProcPort != NULL && superuser_arg(GetAuthenticatedUserId());
}

/*
 * Event triggers have fired at the origin, and their changes are in the log. That includes those
 * enabled ALWAYS, except within the script of an extension, whose changes are not logged.
 *
 * Nor do they fire for the statements with which a member repairs itself or catches up. A trigger
 * that refuses those could leave the member without its tables. A join may fail, and so fires them.
 */
static bool
is_repeating(void)
{
	const bool	applies_on_member = replication_is_applying() && node_applied_index() != 0;

	return ((apply_in_statement || applies_on_member) && !creating_extension) || indexjob_is_worker;
}

bool
statement_triggers_watch(Oid function)
{
	return ((ddl_followed != NULL || next_type_chosen != NULL || is_member_session() ||
			 is_repeating() ||
			 (MyProcPort != NULL && debug_query_string == NULL)) &&	/* a client logs in */
			get_func_rettype(function) == EVENT_TRIGGEROID) ||
		(truncate_is_running() && get_func_rettype(function) == TRIGGEROID);
}

static Datum
call_event_trigger(DdlPlan *plan, FunctionCallInfo fcinfo)
{
	const char *event = ((EventTriggerData *) fcinfo->context)->event;
	const bool	rewrites = strcmp(event, "table_rewrite") == 0;
	const bool	starts = strcmp(event, "ddl_command_start") == 0;
	Datum		result;

	plan->unfinished = starts || rewrites;
	if (starts)
		midway_end(plan);
	else if (!rewrites)
		ddl_send(plan);
	result = FunctionCallInvoke(fcinfo);
	if (starts)
		midway_begin(plan);
	plan->unfinished = false;
	plan->ending_event = event;
	if (!rewrites)
		ddl_note_start(plan);
	return result;
}

/* If the script catches an error, the count stays too high. The other members then fire triggers needlessly. */
static Datum
call_within_script(DdlPlan *script, FunctionCallInfo fcinfo)
{
	Datum		result;

	script->event_triggers++;
	result = FunctionCallInvoke(fcinfo);
	script->event_triggers--;
	return result;
}

/*
 * PostgreSQL's manual tells a login trigger to write only if pg_is_in_recovery() is false. So that
 * function is true for such a trigger while this member takes no writes. No plan may outlast that.
 */
static Datum
call_at_login(FunctionCallInfo fcinfo)
{
	Datum		result;

	replace_calls_as_standby = !writer_serves_clients();
	result = FunctionCallInvoke(fcinfo);	/* an error ends the session */
	replace_calls_as_standby = false;
	ResetPlanCache();
	return result;
}

static Datum
call_in_order(FunctionCallInfo fcinfo)
{
	if (CALLED_AS_EVENT_TRIGGER(fcinfo) &&
		strcmp(((EventTriggerData *) fcinfo->context)->event, "login") == 0)
		return is_member_session() ? (Datum) 0 : call_at_login(fcinfo);
	if (CALLED_AS_EVENT_TRIGGER(fcinfo) && is_repeating())
		PG_RETURN_VOID();
	if (CALLED_AS_EVENT_TRIGGER(fcinfo) && ddl_followed != NULL && ddl_followed->depth == ddl_utility_depth)
		return call_event_trigger(ddl_followed, fcinfo);
	if (CALLED_AS_EVENT_TRIGGER(fcinfo) && ddl_running != NULL && creating_extension)
		return call_within_script(ddl_running, fcinfo);
	if (CALLED_AS_TRIGGER(fcinfo) && TRIGGER_FIRED_BY_TRUNCATE(((TriggerData *) fcinfo->context)->tg_event) &&
		TRIGGER_FIRED_AFTER(((TriggerData *) fcinfo->context)->tg_event))
		truncate_note_done();
	return FunctionCallInvoke(fcinfo);
}

static Datum
call_trigger(PG_FUNCTION_ARGS)
{
	const Oid  *chosen = next_type_chosen;
	Datum		result;

	call_wrapper_take_off(&wrapper, fcinfo);
	next_type_choose(NULL);
	result = call_in_order(fcinfo);
	next_type_choose(chosen);
	return result;
}

void
statement_triggers_intercept(FmgrInfo *function)
{
	call_wrapper_put_on(&wrapper, function);
}

void
statement_triggers_returned(void)
{
	const char *event = ddl_followed != NULL ? ddl_followed->ending_event : NULL;

	if (event == NULL)
		return;
	ddl_followed->ending_event = NULL;
	if (strcmp(event, "ddl_command_start") == 0)
		ddl_follow_issuer(ddl_followed);
	else if (strcmp(event, "table_rewrite") == 0 && !ddl_is_issuer_now(ddl_followed->issuer))
		ddl_followed->computes_rows = true; /* under settings that are not sent */
}
