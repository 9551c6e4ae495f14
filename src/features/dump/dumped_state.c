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

#include "executor/spi.h"
#include "funcapi.h"
#include "miscadmin.h"

#include "lib/internal_sql.h"

PG_FUNCTION_INFO_V1(quorum_dumped_state);

/* The state can be larger than memory, and so passes through a cursor. */
Datum
quorum_dumped_state(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	const char *query = psprintf("SELECT * FROM quorum._dumped_state_for('%u')", GetUserId());
	SavedRole	saved;
	Portal		cursor;

	InitMaterializedSRF(fcinfo, 0);
	internal_sql_begin(&saved);
	cursor = SPI_cursor_open_with_args(NULL, query, 0, NULL, NULL, NULL, false, CURSOR_OPT_NO_SCROLL);
	for (SPI_cursor_fetch(cursor, true, 1); SPI_processed > 0; SPI_cursor_fetch(cursor, true, 1))
	{
		tuplestore_puttuple(result->setResult, SPI_tuptable->vals[0]);
		SPI_freetuptable(SPI_tuptable);
	}
	SPI_cursor_close(cursor);
	internal_sql_end(&saved);
	PG_RETURN_VOID();
}
