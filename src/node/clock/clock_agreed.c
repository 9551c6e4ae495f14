/*-------------------------------------------------------------------------
 *
 * clock_agreed.c
 *		The time that the cluster's hybrid clocks have reached together.
 *
 * When the wall clocks of a majority are set back, the hybrid clocks stay where
 * they were, and go on by their counters until the wall clocks have caught up.
 * Measured against the wall clock alone, every member would then fence itself
 * and refuse all others. So members report their hybrid clocks, and the time
 * that a majority has reached counts like the wall clock's. One member cannot
 * move it, and only members whose wall clocks agree with ours are counted.
 *
 * If no more than a bare majority is in contact, nothing can be committed
 * without the member whose clock is fastest. After a while its time counts.
 *
 * ClockShared.agreed_us is written under peers_lock, and read without.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/clock/clock_internal.h"

/* The other members have this long to appear. */
#define BARE_MAJORITY_US	INT64CONST(5000000)

/*
 * How far hybrid clocks that have stopped may be apart: they stop a ping or two
 * after one another, and a crash moves one to its bound.
 */
#define SPREAD_US			(CLOCK_BOUND_AHEAD_US + INT64CONST(3000000))

/* What counters can add until the next ping. A client gains less by it than the wall clock does. */
#define COUNTED_US			INT64CONST(1000)

int
clock_compare_us(const void *a, const void *b)
{
	int64		left = *(const int64 *) a;
	int64		right = *(const int64 *) b;

	return (left > right) - (left < right);
}

/*
 * clocks_us: the hybrid clocks of this member and of those that agree with it
 * on the time of day. in_contact also counts the others that answer.
 */
void
clock_agree(int64 *clocks_us, int nclocks, int in_contact)
{
	int			majority = (clock_shared->npeers + 1) / 2 + 1;
	int64		now_us = node_monotonic_us();

	Assert(LWLockHeldByMe(&clock_shared->peers_lock));
	if (in_contact != majority)
		clock_shared->bare_since_us = 0;
	else if (clock_shared->bare_since_us == 0)
		clock_shared->bare_since_us = now_us;
	if (nclocks < majority)
		return;					/* silence changes nothing */
	qsort(clocks_us, nclocks, sizeof(int64), clock_compare_us);
	if (clock_shared->bare_since_us != 0 && now_us - clock_shared->bare_since_us > BARE_MAJORITY_US)
		majority = 1;
	if (clocks_us[nclocks - majority] > (int64) pg_atomic_read_u64(&clock_shared->agreed_us))
		pg_atomic_write_u64(&clock_shared->agreed_us, (uint64) clocks_us[nclocks - majority]);
}

/* Is this a time that the cluster has reached, whatever the wall clock says? */
bool
clock_is_agreed(int64 physical_us, bool of_member)
{
	int64		agreed_us = (int64) pg_atomic_read_u64(&clock_shared->agreed_us);
	int64		lead_us = agreed_us - clock_wall_us();

	if (lead_us <= 0)
		return false;
	return physical_us <= agreed_us +
		(of_member ? Min(lead_us, SPREAD_US) + clock_max_offset_us() : COUNTED_US);
}
