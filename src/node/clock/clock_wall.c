/*-------------------------------------------------------------------------
 *
 * clock_wall.c
 *		The operating system's wall clock.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "node/clock/clock_internal.h"

/*
 * A time beyond the year 2100 or so is nonsense that must not overflow a word;
 * leave room above for offsets, bounds and carries.
 */
static int64
within_word(int64 time_us)
{
	return Min(time_us, HLC_WORD_PHYSICAL_MAX_US - (INT64CONST(1) << 40));
}

int64
clock_wall_us(void)
{
	return within_word(GetCurrentTimestamp());
}

int64
clock_physical_us(void)
{
	int64		correction_us = (int64) pg_atomic_read_u64(&clock_shared->correction_us);

	if (likely(correction_us == 0))
		return clock_wall_us();
	return within_word(Max(clock_wall_us() + correction_us, 0));
}
