/*-------------------------------------------------------------------------
 *
 * rescan_count.c
 *		See rescan_count.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "executor/instrument.h"

#include "pg/rescan_count.h"

void
rescan_count_begin(PlanState *node)
{
	if (node->instrument == NULL)
		node->instrument = InstrAlloc(1, INSTRUMENT_ROWS, false);
}

double
rescan_count(const PlanState *node)
{
	return node->instrument->nloops;
}
