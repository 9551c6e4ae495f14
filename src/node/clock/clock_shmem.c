/*-------------------------------------------------------------------------
 *
 * clock_shmem.c
 *		The hybrid logical clock of a server, in shared memory.
 *
 * Every process moves it by compare-and-swap on one 64-bit word (hlc.h), so a
 * timestamp is unique, larger than all before it, and ticks are lock-free.
 * There is no write per tick: a bound above the word is kept on disk, and no
 * timestamp at or above the bound is handed out. After a crash the clock
 * continues from the bound, which is above all timestamps that can exist.
 *
 * Shared state (ClockShared)
 * --------------------------
 *	word			the last timestamp handed out or seen. Any process, by CAS; only grows.
 *	bound			what was handed out is below it. Raised under persist_lock,
 *					after the file was made durable; lowered only by the
 *					postmaster at a clean end, when it is alone. What was only
 *					seen may be above it: after a crash the timestamps that matter
 *					are seen again in the log.
 *	persist_failed_mono_us	under persist_lock; read without.
 *	node_id			Raft worker; atomic.
 *	state			start-up (BROKEN, CATCHING_UP), then CATCHING_UP -> READY
 *					once, by the process that notices; atomic.
 *	last_id			next_id()'s last result. Any process, by CAS; only grows.
 *	refusals		atomic counter.
 *	fenced, correction_us	clock_update_fence(), under peers_lock; read without.
 *	watch_*, jumps_*	under watch_lock (clock_watch.c).
 *	npeers, peers		under peers_lock; written by the Raft worker.
 *
 * What a crash leaves behind
 * --------------------------
 * The file pg_quorum/clock with a bound that is above every timestamp and id
 * that was handed out. Shared memory is never trusted after a crash of a
 * backend either: the word is rebuilt from the file.
 *
 * After a crash the bound is up to CLOCK_BOUND_AHEAD_US ahead of the wall
 * clock, and the other members would refuse timestamps from there. So the clock
 * waits (CATCHING_UP) until the wall clock is near the bound. If the wall
 * clock is further behind than that can explain, it was set back while the
 * server was down: waiting would be no use, the clock continues from the bound.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/sleep.h"
#include "node/clock/clock_internal.h"
#include "lib/small_file.h"
#include "lib/unreadable.h"
#include "settings.h"
#include "storage/shmem.h"

#define CLOCK_RETRY_US		INT64CONST(1000000)

ClockShared *clock_shared = NULL;

int64
clock_max_offset_us(void)
{
	return (int64) quorum_max_clock_offset_ms * 1000;
}

int64
clock_checked_physical_us(HlcWord last)
{
	int64		now_us = clock_physical_us();
	int64		ahead_us = now_us - hlc_word_physical_us(last);

	if (likely(ahead_us >= -CLOCK_JUMP_US && ahead_us <= CLOCK_SUSPECT_US))
		return now_us;
	clock_check_wall(ahead_us > 0);
	return clock_physical_us();
}

/* ---------- start and end ---------- */

bool
clock_is_loaded(void)
{
	return clock_shared != NULL;
}

/* ---------- the persisted bound ---------- */

FormatVerdict
clock_check_file_version(char *reason, Size size)
{
	SmallFileResult result = small_file_check(CLOCK_FILE_NAME, CLOCK_FILE_MAGIC, sizeof(ClockFile));

	return small_file_describe_version(CLOCK_FILE_NAME, result, reason, size);
}

bool
clock_persist_bound(HlcWord word, int64 left_us)
{
	ClockFile	file;
	bool		done;
	int64		now_us = node_monotonic_us();
	int64		failed_us;
	int64		front_us = hlc_word_physical_us(word);
	int64		ahead_us = clock_physical_us() - front_us;

	LWLockAcquire(&clock_shared->persist_lock, LW_EXCLUSIVE);
	done = word + hlc_word_at(left_us) < pg_atomic_read_u64(&clock_shared->bound);

	/* after a failure leave the disk, and the log, alone for a second */
	failed_us = (int64) pg_atomic_read_u64(&clock_shared->persist_failed_mono_us);
	if (!done && (failed_us == 0 || now_us - failed_us >= CLOCK_RETRY_US))
	{
		if (ahead_us > 0 && ahead_us <= CLOCK_FOLLOW_WALL_US)
			front_us += ahead_us;
		file.bound_us = front_us + CLOCK_BOUND_AHEAD_US;
		done = file.bound_us <= HLC_WORD_PHYSICAL_MAX_US &&
			small_file_update(CLOCK_FILE_NAME, CLOCK_FILE_MAGIC, &file, sizeof(file));
		if (done)
			pg_atomic_write_u64(&clock_shared->bound, hlc_word_at(file.bound_us));
		pg_atomic_write_u64(&clock_shared->persist_failed_mono_us, done ? 0 : now_us);
	}
	LWLockRelease(&clock_shared->persist_lock);
	return done;
}

/* ---------- ticks ---------- */

/* Slow path of clock_usable(): has the wall clock come near the bound yet? */
static ClockVerdict
try_to_catch_up(void)
{
	int64		limit_us = CLOCK_BOUND_AHEAD_US + clock_max_offset_us();
	int64		behind_us = hlc_word_physical_us(clock_shared->start_word) - clock_wall_us();

	if (pg_atomic_read_u32(&clock_shared->state) == CLOCK_STATE_BROKEN)
		return CLOCK_BROKEN;

	/*
	 * Half of the allowed offset is left to the difference between clocks. A
	 * wall clock that stands still or is set back meanwhile does not hold us
	 * up for longer than a healthy one would.
	 */
	if (behind_us > clock_max_offset_us() / 2 &&
		node_monotonic_us() - clock_shared->start_mono_us < limit_us)
		return CLOCK_NOT_READY;
	pg_atomic_write_u32(&clock_shared->state, CLOCK_STATE_READY);
	return CLOCK_OK;
}

ClockVerdict
clock_usable(void)
{
	Assert(clock_shared != NULL);
	if (likely(pg_atomic_read_u32(&clock_shared->state) == CLOCK_STATE_READY))
		return CLOCK_OK;
	return try_to_catch_up();
}

/*
 * Move the clock past its current value, and past seen; the result is
 * unique.
 */
static ClockVerdict
clock_advance(HlcWord seen, HlcTimestamp *timestamp)
{
	ClockVerdict verdict = clock_usable();
	int64		now_us;
	HlcWord		last;
	HlcWord		next;

	memset(timestamp, 0, sizeof(*timestamp));
	if (verdict != CLOCK_OK)
		return verdict;

	last = pg_atomic_read_u64(&clock_shared->word);
	now_us = clock_checked_physical_us(last);
	do
	{
		next = hlc_word_receive_event(last, seen, now_us);
		if (unlikely(next >= pg_atomic_read_u64(&clock_shared->bound)) &&
			!clock_persist_bound(next, 0))
			return CLOCK_BROKEN;
	} while (!pg_atomic_compare_exchange_u64(&clock_shared->word, &last, next));

	*timestamp = hlc_word_timestamp(next, pg_atomic_read_u32(&clock_shared->node_id));
	return CLOCK_OK;
}

ClockVerdict
clock_now(HlcTimestamp *timestamp)
{
	return clock_advance(0, timestamp);
}

void
clock_message_timestamp(HlcTimestamp *timestamp)
{
	HlcWord		word = pg_atomic_read_u64(&clock_shared->word);
	HlcWord		wall = hlc_word_at(clock_checked_physical_us(word));

	memset(timestamp, 0, sizeof(*timestamp));
	if (clock_usable() == CLOCK_OK)
		*timestamp = hlc_word_timestamp(Max(word, wall), pg_atomic_read_u32(&clock_shared->node_id));
}

/*
 * Merge without an event of our own. Never waits for the disk: nothing is handed
 * out here, and the process that does next looks at the bound.
 */
static ClockVerdict
clock_merge(HlcWord seen)
{
	HlcWord		last = pg_atomic_read_u64(&clock_shared->word);
	ClockVerdict verdict = clock_usable();

	while (verdict == CLOCK_OK && last < seen &&
		   !pg_atomic_compare_exchange_u64(&clock_shared->word, &last, seen))
		;
	return verdict;
}

static void
count_refusal(uint32 from_node)
{
	pg_atomic_fetch_add_u64(&clock_shared->refusals, 1);
	if (from_node == 0)
		return;
	LWLockAcquire(&clock_shared->peers_lock, LW_EXCLUSIVE);
	for (int i = 0; i < clock_shared->npeers; i++)
	{
		if (clock_shared->peers[i].node_id == from_node)
			clock_shared->peers[i].refusals++;
	}
	LWLockRelease(&clock_shared->peers_lock);
}

ClockVerdict
clock_observe(HlcTimestamp remote, uint32 from_node, HlcTimestamp *timestamp)
{
	HlcWord		word = pg_atomic_read_u64(&clock_shared->word);
	HlcTimestamp here = hlc_word_timestamp(word, UINT32_MAX);
	HlcWord		seen;

	if (timestamp != NULL)
		memset(timestamp, 0, sizeof(*timestamp));

	/*
	 * Where our own clock already stands nothing can be dragged along: after
	 * the wall clock was set back our own timestamps come home, too.
	 */
	if (hlc_compare(remote, here) > 0 &&
		!hlc_within_offset(remote, clock_checked_physical_us(word), clock_max_offset_us()) &&
		!clock_is_agreed(remote.physical_us, from_node != 0))
	{
		count_refusal(from_node);
		return CLOCK_TOO_FAR_AHEAD;
	}

	seen = hlc_word_from_timestamp(remote);
	return timestamp != NULL ? clock_advance(seen, timestamp) : clock_merge(seen);
}

/* ---------- for sessions ---------- */

void
clock_require_loaded(void)
{
	if (clock_shared == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the clock of pg_quorum is not running"),
				 errhint("Add pg_quorum to shared_preload_libraries and restart the server.")));
}

/* A crash was just recovered from: at most CLOCK_BOUND_AHEAD_US. */
void
clock_wait_ready(void)
{
	while (clock_usable() == CLOCK_NOT_READY)
	{
		node_pause(10);
	}
}

void
clock_report(ClockVerdict verdict)
{
	char		reason[MAXPGPATH];
	FormatVerdict format;

	switch (verdict)
	{
		case CLOCK_OK:
			return;
		case CLOCK_TOO_FAR_AHEAD:
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("timestamp is too far ahead of this server's clock"),
					 errdetail("More than quorum.max_clock_offset (%d ms).",
							   quorum_max_clock_offset_ms)));
			break;
		case CLOCK_NOT_READY:
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the clock has not caught up after a crash yet")));
			break;
		case CLOCK_BROKEN:
			format = clock_check_file_version(reason, sizeof(reason));
			if (format != FORMAT_OK)
				report_other_version(format, reason);
			ereport(ERROR,
					(errcode(ERRCODE_IO_ERROR),
					 errmsg("the clock's persisted bound could not be read or written"),
					 errdetail("See the server log for details."),
					 errhint("If the file \"pg_quorum/clock\" in the data directory is "
							 "damaged beyond repair, stop the server and remove it: the "
							 "clock then starts at the time of day.")));
			break;
	}
}

/* No room left in front of the clock, and no way to make some. */
static bool
runs_into_bound(void)
{
	HlcWord		word;
	int64		front_us;

	if (likely(pg_atomic_read_u64(&clock_shared->persist_failed_mono_us) == 0))
		return false;
	word = pg_atomic_read_u64(&clock_shared->word);
	front_us = Max(hlc_word_physical_us(word), clock_physical_us());
	return front_us + CLOCK_BOUND_SHORT_US >
		hlc_word_physical_us(pg_atomic_read_u64(&clock_shared->bound));
}

bool
clock_is_fenced(char *why, Size why_size)
{
	ClockVerdict verdict = clock_usable();
	const char *reason = NULL;

	if (verdict == CLOCK_BROKEN)
		reason = "the clock's persisted bound cannot be used";
	else if (verdict == CLOCK_NOT_READY)
		reason = "the clock has not caught up after a crash yet";
	else if (runs_into_bound())
		reason = "the clock's persisted bound cannot be written";
	else if (pg_atomic_read_u32(&clock_shared->fenced) != 0)
		reason = "the clock differs from a majority of the members by more than "
			"quorum.max_clock_offset";

	if (reason && why)
		strlcpy(why, reason, why_size);
	return reason != NULL;
}
