/*-------------------------------------------------------------------------
 *
 * plain_read.c
 *		See plain_read.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "tcop/pquery.h"
#include "utils/lsyscache.h"

#include "lib/plain_read.h"
#include "lib/process_frame.h"

PlainReadState plain_read_state = PLAIN_READ_NOT_BEGUN;
char		plain_read_volatility[FirstGenbkiObjectId];

void
plain_read_note_query(const PlannedStmt *stmt, bool in_utility)
{
	if (stmt->commandType != CMD_SELECT || stmt->hasModifyingCTE || stmt->rowMarks != NIL ||
		in_utility || ActivePortal == NULL || MyBackendType != B_BACKEND || frame_active || IsolationIsSerializable())
		plain_read_ends();
	else if (plain_read_state == PLAIN_READ_NOT_BEGUN)
		plain_read_state = PLAIN_READ_SO_FAR;
}

void
plain_read_note_function(Oid function)
{
	if (function >= FirstGenbkiObjectId || frame_active)
	{
		plain_read_ends();
		return;
	}
	if (plain_read_volatility[function] == '\0')
		plain_read_volatility[function] = func_volatile(function);
	if (plain_read_volatility[function] == PROVOLATILE_VOLATILE)
		plain_read_ends();
}
