/*-------------------------------------------------------------------------
 *
 * plain_read.c
 *		See plain_read.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_proc.h"
#include "miscadmin.h"
#include "tcop/pquery.h"
#include "utils/lsyscache.h"

#include "lib/plain_read.h"
#include "lib/process_frame.h"

static bool has_read = false;
static bool has_done_more = false;

void
plain_read_note_query(const PlannedStmt *stmt, bool in_utility)
{
	has_read = true;
	if (stmt->commandType != CMD_SELECT || stmt->hasModifyingCTE || stmt->rowMarks != NIL ||
		in_utility || ActivePortal == NULL || MyBackendType != B_BACKEND || frame_active || IsolationIsSerializable())
		has_done_more = true;
}

bool
plain_read_note_function(Oid function)
{
	static char volatility[FirstGenbkiObjectId];

	if (function >= FirstGenbkiObjectId || frame_active)
	{
		has_done_more = true;
		return false;
	}
	if (unlikely(volatility[function] == '\0'))
		volatility[function] = func_volatile(function);
	has_done_more |= volatility[function] == PROVOLATILE_VOLATILE;
	return volatility[function] == PROVOLATILE_IMMUTABLE;
}

void
plain_read_ends(void)
{
	has_done_more = true;
}

bool
plain_read_so_far(void)
{
	return has_read && !has_done_more && !TransactionIdIsValid(GetTopTransactionIdIfAny());
}

void
plain_read_forget(void)
{
	has_read = has_done_more = false;
}
