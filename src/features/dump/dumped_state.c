/*-------------------------------------------------------------------------
 *
 * dumped_state.c
 *		quorum.dumped_state(), which reads the cluster's state on behalf of its caller.
 *
 * A SECURITY DEFINER function could not tell who has called it: the session's role is the wrong
 * one within another role's SECURITY DEFINER function.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "funcapi.h"
#include "miscadmin.h"

#include "lib/internal_sql.h"

PG_FUNCTION_INFO_V1(quorum_dumped_state);

Datum
quorum_dumped_state(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	const char *query = psprintf("SELECT * FROM quorum._dumped_state_for('%u')", GetUserId());
	SavedRole	saved;

	InitMaterializedSRF(fcinfo, 0);
	internal_sql_begin(&saved);
	internal_sql_store(query, result->setResult);
	internal_sql_end(&saved);
	PG_RETURN_VOID();
}
