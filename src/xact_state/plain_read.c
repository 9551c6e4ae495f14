/*-------------------------------------------------------------------------
 *
 * plain_read.c
 *		See plain_read.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/lsyscache.h"

#include "xact_state/plain_read.h"

char		plain_read_volatility[FirstGenbkiObjectId];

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
