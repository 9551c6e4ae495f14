/*-------------------------------------------------------------------------
 *
 * clock_maintain.c
 *		Renews persisted bounds ahead of time, and watches the wall clock.
 *
 * The maintenance worker calls this, so that the fsync delays neither a tick
 * nor the Raft worker's heartbeats. It is an optimization: a tick that reaches
 * the bound renews it itself.
 *
 * An idle clock (no tick for CLOCK_IDLE_US) causes no writes.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/clock/clock_internal.h"

#define CLOCK_ACTIVE_SLEEP_MS	200
#define CLOCK_IDLE_SLEEP_MS		1000
#define CLOCK_IDLE_US			INT64CONST(10000000)

/*
 * Half of the way to the bound is left at least, for timestamps and for ids. The
 * clock will follow the wall clock with its next tick, so measure from there,
 * unless that is out of the way (CLOCK_FOLLOW_WALL_US): then the tick that does
 * follow it writes.
 */
static void
renew_ahead(void)
{
	int64		front_us = Max(hlc_word_physical_us(pg_atomic_read_u64(&clock_shared->word)),
							   clock_id_time_us(pg_atomic_read_u64(&clock_shared->last_id)));

	if (clock_physical_us() - front_us <= CLOCK_FOLLOW_WALL_US)
		front_us = Max(front_us, clock_physical_us());
	if (clock_usable() == CLOCK_OK)
		(void) clock_persist_bound(hlc_word_at(front_us), CLOCK_BOUND_AHEAD_US / 2);
}

/* Has any process used the clock within the last CLOCK_IDLE_US? */
static bool
clock_in_use(void)
{
	static uint64 seen_word = 0;
	static uint64 seen_id = 0;
	static int64 seen_at_us = 0;
	uint64		word = pg_atomic_read_u64(&clock_shared->word);
	uint64		id = pg_atomic_read_u64(&clock_shared->last_id);
	int64		now_us = node_monotonic_us();

	if (word != seen_word || id != seen_id || seen_at_us == 0)
	{
		seen_word = word;
		seen_id = id;
		seen_at_us = now_us;
	}
	return now_us - seen_at_us < CLOCK_IDLE_US;
}

long
clock_maintain(void)
{
	bool		in_use = clock_in_use();

	clock_check_wall(true);
	if (in_use)
		renew_ahead();
	return in_use ? CLOCK_ACTIVE_SLEEP_MS : CLOCK_IDLE_SLEEP_MS;
}
