/*-------------------------------------------------------------------------
 *
 * lag.c
 *		How far a member's tables are behind the log, in bytes and in time.
 *
 * Computed from this member's own log, so every member can show the lag of
 * every other. The log records neither arrival times nor byte positions, so we
 * sample its end at most every LAG_FINE_US, for a minute, and every
 * LAG_COARSE_US, for an hour. Larger lags are capped at that.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/worker.h"

#define LAG_FINE_US		INT64CONST(100000)
#define LAG_COARSE_US	INT64CONST(10000000)

static LagPoint *
lag_newest(LagRing *ring)
{
	return ring->count == 0 ? NULL : &ring->points[(ring->next + LAG_POINTS - 1) % LAG_POINTS];
}

static void
lag_put(LagRing *ring, LagPoint point, int64 interval_us)
{
	const LagPoint *newest = lag_newest(ring);

	if (newest != NULL && point.at_us - newest->at_us < interval_us)
		return;
	ring->points[ring->next] = point;
	ring->next = (ring->next + 1) % LAG_POINTS;
	ring->count = Min(ring->count + 1, LAG_POINTS);
}

/* The log ends with this entry, after so many more bytes. */
void
lag_note_appended(Worker *w, uint64 index, Size bytes)
{
	LagHistory *history = &w->lag;

	history->end.index = index;
	history->end.bytes += bytes;
	history->end.at_us = w->now_us;
	lag_put(&history->fine, history->end, LAG_FINE_US);
	lag_put(&history->coarse, history->end, LAG_COARSE_US);
}

/* The oldest point above index and the newest one not above it. */
static void
lag_find(const LagRing *ring, uint64 index, LagPoint *above, LagPoint *upto)
{
	for (int i = 1; i <= ring->count; i++)
	{
		const LagPoint *point = &ring->points[(ring->next + LAG_POINTS - i) % LAG_POINTS];

		if (point->index <= index)
		{
			if (upto->index == 0 || point->index > upto->index)
				*upto = *point;
			return;
		}
		if (point->at_us < above->at_us)
			*above = *point;
	}
}

/* Of a member that had applied the log up to `applied` at at_us. */
void
lag_of(const Worker *w, uint64 applied, int64 at_us, uint64 *bytes, int64 *lag_us)
{
	const LagHistory *history = &w->lag;
	LagPoint	above = history->end;
	LagPoint	upto = {0};		/* index 0: none found */

	*bytes = 0;
	*lag_us = 0;
	if (applied >= raft_commit_index(w->raft) || applied >= history->end.index)
		return;
	lag_find(&history->fine, applied, &above, &upto);
	lag_find(&history->coarse, applied, &above, &upto);
	*lag_us = Max(at_us - above.at_us, 0);
	/* Entries written after the report do not count as lag. */
	if (*lag_us > 0)
		*bytes = history->end.bytes - (upto.index != 0 ? upto : above).bytes;
}
