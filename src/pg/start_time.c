/*-------------------------------------------------------------------------
 *
 * start_time.c
 *		See start_time.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"

#include "pg/start_time.h"

void
start_time_set(TimestampTz transaction_time, TimestampTz statement_time)
{
	int			saved = ParallelWorkerNumber;

	ParallelWorkerNumber = 0;
	SetParallelStartTimestamps(transaction_time, statement_time);
	ParallelWorkerNumber = saved;
}
