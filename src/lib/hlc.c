/*-------------------------------------------------------------------------
 *
 * hlc.c
 *		Hybrid logical clock: the algorithm. See hlc.h.
 *
 * The names in comments are those of Kulkarni et al. 2014, figure 5: pt is the
 * node's physical clock, l.j the largest physical time heard of, c.j the
 * counter that tells events with the same l.j apart.
 *
 *-------------------------------------------------------------------------
 */
#include "lib/hlc.h"

#include <stdlib.h>

/*
 * Cheap enough to stay on in production: a clock that breaks its own order
 * must not go on handing out timestamps.
 */
#define hlc_assert(cond) \
	do { \
		if (!(cond)) \
			abort(); \
	} while (0)

int
hlc_compare(HlcTimestamp a, HlcTimestamp b)
{
	if (a.physical_us != b.physical_us)
		return a.physical_us < b.physical_us ? -1 : 1;
	if (a.logical != b.logical)
		return a.logical < b.logical ? -1 : 1;
	if (a.node != b.node)
		return a.node < b.node ? -1 : 1;
	return 0;
}

bool
hlc_is_zero(HlcTimestamp timestamp)
{
	return timestamp.physical_us == 0 && timestamp.logical == 0 && timestamp.node == 0;
}

bool
hlc_within_offset(HlcTimestamp remote, int64_t wall_us, int64_t max_offset_us)
{
	hlc_assert(max_offset_us >= 0);

	/* in two comparisons, since remote may be anything and must not overflow */
	if (remote.physical_us <= wall_us)
		return true;
	return (uint64_t) remote.physical_us - (uint64_t) wall_us <= (uint64_t) max_offset_us;
}

HlcWord
hlc_word_at(int64_t physical_us)
{
	if (physical_us <= 0)
		return 0;
	hlc_assert(physical_us <= HLC_WORD_PHYSICAL_MAX_US);
	return (HlcWord) physical_us << HLC_WORD_LOGICAL_BITS;
}

HlcWord
hlc_word_from_timestamp(HlcTimestamp timestamp)
{
	if (timestamp.physical_us < 0)
		return 0;
	if (timestamp.logical > HLC_WORD_LOGICAL_MAX)
		return hlc_word_at(timestamp.physical_us + 1);
	return hlc_word_at(timestamp.physical_us) | timestamp.logical;
}

HlcTimestamp
hlc_word_timestamp(HlcWord word, uint32_t node)
{
	return (HlcTimestamp)
	{
		.physical_us = hlc_word_physical_us(word),
			.logical = (uint32_t) (word & HLC_WORD_LOGICAL_MAX),
			.node = node
	};
}

int64_t
hlc_word_physical_us(HlcWord word)
{
	return (int64_t) (word >> HLC_WORD_LOGICAL_BITS);
}

HlcWord
hlc_word_local_event(HlcWord last, int64_t wall_us)
{
	HlcWord		wall = hlc_word_at(wall_us);

	hlc_assert(last < UINT64_MAX);
	return wall > last ? wall : last + 1;
}

HlcWord
hlc_word_receive_event(HlcWord last, HlcWord remote, int64_t wall_us)
{
	return hlc_word_local_event(last > remote ? last : remote, wall_us);
}
