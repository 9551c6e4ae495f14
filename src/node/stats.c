/*-------------------------------------------------------------------------
 *
 * stats.c
 *		Counters in shared memory (stats.h) and the functions that show them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "port/atomics.h"
#include "utils/timestamp.h"

#include "lib/result_row.h"
#include "lib/shared_part.h"
#include "node/node.h"
#include "node/shared_state.h"
#include "node/stats.h"

/* A released function keeps its columns, so each later counter has a function of its own. */
#define RELEASED_COUNTERS	(STAT_SESSIONS_CANCELED + 1)

PG_FUNCTION_INFO_V1(quorum_stat_replication);
PG_FUNCTION_INFO_V1(quorum_prefetched_pages);

typedef struct StatsShared
{
	TimestampTz since;			/* written once, at start */
	pg_atomic_uint64 counters[STAT_COUNTERS];
} StatsShared;

static StatsShared *stats = NULL;

void
stats_shmem_init(void)
{
	if (!shared_part(&stats, "pg_quorum replication counters", sizeof(StatsShared)))
		return;
	stats->since = GetCurrentTimestamp();
	for (int i = 0; i < STAT_COUNTERS; i++)
		pg_atomic_init_u64(&stats->counters[i], 0);
}

void
stats_add(StatCounter counter, uint64 n)
{
	Assert(counter < STAT_COUNTERS);
	if (stats && n > 0)
		pg_atomic_fetch_add_u64(&stats->counters[counter], n);
}

uint64
stats_get(StatCounter counter)
{
	return stats ? pg_atomic_read_u64(&stats->counters[counter]) : 0;
}

/* The counters, the Raft worker's longest loop iteration, then the time they started from. */
Datum
quorum_stat_replication(PG_FUNCTION_ARGS)
{
	SqlArg		columns[RELEASED_COUNTERS + 2] = {};

	node_require_loaded();
	for (int i = 0; i < RELEASED_COUNTERS; i++)
		columns[i].value = Int64GetDatum((int64) pg_atomic_read_u64(&stats->counters[i]));
	columns[RELEASED_COUNTERS].value = Int64GetDatum((int64) node_max_loop_us());
	columns[RELEASED_COUNTERS + 1].value = TimestampTzGetDatum(stats->since);
	return result_row_with(fcinfo, columns, lengthof(columns));
}

Datum
quorum_prefetched_pages(PG_FUNCTION_ARGS)
{
	PG_RETURN_INT64((int64) stats_get(STAT_PREFETCHED_PAGES));
}
