/*-------------------------------------------------------------------------
 *
 * clock_shmem.h
 *		The server's hybrid logical clock, in shared memory, and its estimates
 *		of the other members' clocks.
 *
 * Nothing here throws, unless it says so: the Raft worker may call all of it.
 *
 * Physical time is microseconds since 2000-01-01 UTC, i.e. a TimestampTz.
 *
 * Which timestamp for what
 * --------------------
 *	clock_now()				an event of this node: a log entry that the leader
 *							appends, hlc_now(). Unique, strictly increasing.
 *	clock_message_timestamp()	what a message carries: not below anything this node
 *							has handed out or seen. Not unique, costs one atomic
 *							read, moves nothing.
 *	clock_observe()			the receive rule, for the timestamp of every message and
 *							entry that comes in, BEFORE acting on it.
 *
 * State, who writes it, under what, and what a crash leaves: clock_shmem.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CLOCK_SHMEM_H
#define PGQ_CLOCK_SHMEM_H

#include "postgres.h"

#include "lib/hlc.h"
#include "lib/monotonic.h"
#include "node/node.h"

/* ---------- start-up (pg_quorum.c) ---------- */

extern void clock_shmem_init(void); /* AddinShmemInitLock held */
extern long clock_maintain(void);	/* returns when to call again, in ms */

/* True when the shared clock exists (loaded by shared_preload_libraries). */
extern bool clock_is_loaded(void);

/* ---------- the clock ---------- */

typedef enum ClockVerdict
{
	CLOCK_OK = 0,
	CLOCK_TOO_FAR_AHEAD,		/* timestamp beyond quorum.max_clock_offset;
								 * nothing merged */
	CLOCK_NOT_READY,			/* just recovered: wall clock has not reached
								 * the bound of before the crash yet (2 s at
								 * most) */
	CLOCK_BROKEN				/* the bound could not be read or written */
} ClockVerdict;

/*
 * The next timestamp of this node. CLOCK_OK, or CLOCK_NOT_READY / CLOCK_BROKEN
 * and *timestamp is zero. Does not wait, except for one small fsync when the clock
 * has run into its persisted bound (never while the maintenance worker keeps up).
 *
 * Does not look at the fence: a member that leads or timestamps entries asks
 * clock_is_fenced() as well.
 */
extern ClockVerdict clock_now(HlcTimestamp *timestamp);

/* The same for sessions: waits until the clock is ready, and throws. */
extern HlcTimestamp clock_next(void);

/*
 * The time of day as ticks see it is the wall clock; while fenced by a majority,
 * that majority's (clock_watch.c).
 *
 * What a message carries. Zero while not ready; receivers skip a zero timestamp
 * (clock_observe takes it as OK and does nothing).
 */
extern void clock_message_timestamp(HlcTimestamp *timestamp);

/*
 * Merge a timestamp that came from elsewhere; waits for the disk only if a
 * timestamp is requested. With timestamp != NULL also tick: the receive event's
 * own timestamp, as hlc_observe() returns it. from_node != 0 counts a refusal
 * against that peer.
 */
extern ClockVerdict clock_observe(HlcTimestamp remote, uint32 from_node, HlcTimestamp *timestamp);

/*
 * This node's wall clock and its monotonic clock, microseconds. Put the wall
 * clock into messages if peers are to estimate offsets well (clock_peer_sample).
 */
extern int64 clock_wall_us(void);

/* ---------- membership (Raft worker) ---------- */

/*
 * Node id of all timestamps and ids from now on; 0 when not a member. Ids must
 * never be given to another member later. next_id() has room for 1 .. 1023.
 */
extern void clock_set_node(uint32 node_id);

/* The other members, self not among them: entries of others are dropped. */
extern void clock_set_peers(const uint32 *node_ids, int count);

/*
 * Record a clock sample from a reply that has just arrived. `remote` is the
 * peer's clock when it replied, and rtt_us the time since our request. Prefer
 * the peer's plain wall clock, since a hybrid timestamp follows the fastest
 * member and so hides offsets. Call this before clock_observe(), even for a
 * message that is then refused: that is how a member learns that its own clock
 * is wrong.
 */
extern void clock_peer_sample(uint32 node_id, HlcTimestamp remote, int64 rtt_us, int64 clock_us);

/* The physical part of our hybrid clock: what a peer passes as clock_us. */
extern int64 clock_reached_us(void);

/*
 * True while this node's wall clock is known to be off from a majority of the
 * members by more than quorum.max_clock_offset, or its clock is unusable: it
 * must neither lead nor timestamp entries. why may be NULL. Cheap (an atomic read)
 * while not fenced.
 */
extern bool clock_is_fenced(char *why, Size why_size);

/* The median of the known members' clocks, minus ours. */
extern int64 clock_offset_us(void);

/* ---------- transactions (replication layer) ---------- */

/* ERROR 55000 with a HINT unless the shared clock exists. */
extern void clock_require_loaded(void);

/* Was the file of the clock written by another version? */
extern FormatVerdict clock_check_file_version(char *reason, Size size);

#endif							/* PGQ_CLOCK_SHMEM_H */
