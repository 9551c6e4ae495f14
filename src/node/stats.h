/*-------------------------------------------------------------------------
 *
 * stats.h
 *		Counters behind quorum.stat_replication.
 *
 * One array of atomics in shared memory, since the server's start. Each
 * counter names its writer; counters are monotonic, and a crash restarts
 * all of them at zero.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_STATS_H
#define PGQ_STATS_H

#include "postgres.h"

typedef enum StatCounter
{
	/* sessions, at the end of a replicated transaction */
	STAT_COMMITS,				/* committed here by their own session */
	STAT_PROPOSED_BYTES,		/* payload of all proposals */
	STAT_REFUSED,				/* certification conflicts */
	STAT_REFUSED_TOO_OLD,		/* subset: snapshot index too old */
	STAT_UNKNOWN,				/* 08007 or 40003 */
	STAT_UNAVAILABLE,			/* 55000, certainly not appended */
	STAT_WITHDRAWN,				/* canceled before it was taken */
	STAT_ABORTED_BY_APPLY,		/* aborted by an apply conflict */
	STAT_VERDICT_WAIT_US,		/* time between proposal and verdict */
	STAT_ORDER_WAITS,			/* commits that had to wait for earlier
								 * entries */
	STAT_ORDER_WAIT_US,
	STAT_DEFECTS,				/* committed in the log but aborted locally */

	/* apply worker */
	STAT_APPLIED_ENTRIES,
	STAT_APPLIED_ROWS,
	STAT_APPLIED_BYTES,
	STAT_APPLIED_STATEMENTS,
	STAT_APPLY_BUSY_US,
	STAT_APPLY_COMMITS,			/* PostgreSQL transactions that carried them */
	STAT_APPLIED_IN_PARALLEL,	/* entries that parallel workers committed */

	/* the process that runs apply_watch (apply_conflict.c) */
	STAT_SESSIONS_CANCELED,		/* sessions canceled */

	/* any process that applies rows; quorum._stat_replication() ends before this one */
	STAT_PREFETCHED_PAGES,

	STAT_COUNTERS
} StatCounter;

extern void stats_add(StatCounter counter, uint64 n);
extern uint64 stats_get(StatCounter counter);

extern void stats_shmem_init(void);

#endif							/* PGQ_STATS_H */
