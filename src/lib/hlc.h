/*-------------------------------------------------------------------------
 *
 * hlc.h
 *		Hybrid logical clock: the algorithm, and nothing else.
 *
 * Kulkarni, Demirbas, Madappa, Avva, Leone, "Logical Physical Clocks and
 * Consistent Snapshots in Globally Distributed Databases" (2014), figure 5.
 * Pure C11: no PostgreSQL, no system clock (readings come in as arguments),
 * no I/O, no shared state. Used by the server's shared-memory clock, by the
 * Raft worker and by simulations.
 *
 * Physical time is in microseconds since 2000-01-01 00:00:00 UTC, PostgreSQL's
 * own epoch, so that a timestamptz and the physical part of a timestamp are the
 * same number.
 *
 * Two forms
 * ---------
 * HlcTimestamp is what is stored, sent and compared: physical, logical, node,
 * in this order of significance.
 *
 * HlcWord is one server's clock in 64 bits, so that a single compare-and-swap
 * moves it: physical in the upper 52 bits, logical in the lower 12. A counter
 * that is full carries into the microsecond by plain addition: the timestamp
 * stays larger than all before it, and is 1 us further ahead of the wall
 * clock. To drift that way a server would have to hand out more than 4,096
 * timestamps a microsecond. 52 bits of microseconds last until the year 2142.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_HLC_H
#define PGQ_HLC_H

#include <stdbool.h>
#include <stdint.h>

/*
 * Same layout as the timestamp in Raft's messages and entries (RaftTimestamp), and as
 * the SQL type quorum.hlc on disk. All zero means "no timestamp".
 */
typedef struct HlcTimestamp
{
	int64_t		physical_us;
	uint32_t	logical;
	uint32_t	node;
} HlcTimestamp;

_Static_assert(sizeof(HlcTimestamp) == 16, "HlcTimestamp is a fixed 16-byte layout");

typedef uint64_t HlcWord;

#define HLC_WORD_LOGICAL_BITS	12
#define HLC_WORD_LOGICAL_MAX	((UINT64_C(1) << HLC_WORD_LOGICAL_BITS) - 1)
#define HLC_WORD_PHYSICAL_MAX_US ((INT64_C(1) << (64 - HLC_WORD_LOGICAL_BITS)) - 2)

/* Total order: physical, then logical, then node. -1, 0, 1. */
extern int	hlc_compare(HlcTimestamp a, HlcTimestamp b);

extern bool hlc_is_zero(HlcTimestamp timestamp);

/*
 * May a timestamp of the remote's be merged? Not if its physical part is more
 * than max_offset_us ahead of this node's wall clock: one broken clock would
 * otherwise drag every other one along with it.
 */
extern bool hlc_within_offset(HlcTimestamp remote, int64_t wall_us, int64_t max_offset_us);

/* ---------- the 64-bit form ---------- */

/* First word at a physical time; times before the epoch give 0. */
extern HlcWord hlc_word_at(int64_t physical_us);

/* Smallest word that is not below the timestamp. */
extern HlcWord hlc_word_from_timestamp(HlcTimestamp timestamp);

extern HlcTimestamp hlc_word_timestamp(HlcWord word, uint32_t node);
extern int64_t hlc_word_physical_us(HlcWord word);

/* The two events of figure 5. Precondition: last and remote are below UINT64_MAX. */
extern HlcWord hlc_word_local_event(HlcWord last, int64_t wall_us);
extern HlcWord hlc_word_receive_event(HlcWord last, HlcWord remote, int64_t wall_us);

#endif							/* PGQ_HLC_H */
