/*-------------------------------------------------------------------------
 *
 * clock_start.c
 *		Creates shared memory, recovers the clocks from their bounds, and saves
 *		them at shutdown.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/timestamp.h"

#include "lib/shared_part.h"
#include "node/clock/clock_internal.h"
#include "lib/small_file.h"
#include "node/raft_worker/former_member.h"

/*
 * A clean end: every other process is gone, so write down exactly where the clock
 * stands and the next start has nothing to wait for.
 */
static void
write_final_bound(int code, Datum arg)
{
	int64		word_us = hlc_word_physical_us(pg_atomic_read_u64(&clock_shared->word));
	int64		id_us = clock_id_time_us(pg_atomic_read_u64(&clock_shared->last_id));
	ClockFile	file = {.bound_us = Max(word_us, id_us) + 1};

	if (code == 0 && !IsUnderPostmaster &&
		pg_atomic_read_u32(&clock_shared->state) == CLOCK_STATE_READY &&
		pg_atomic_read_u64(&clock_shared->bound) > clock_shared->start_word)
		(void) small_file_update(CLOCK_FILE_NAME, CLOCK_FILE_MAGIC, &file, sizeof(file));
}

/* Take up the clock where the file says the last server may have left it. */
static void
recover_clock(void)
{
	ClockFile	file = {0};
	Size		len = 0;
	int64		behind_us;
	SmallFileResult result;

	result = small_file_read(CLOCK_FILE_NAME, CLOCK_FILE_MAGIC, &file, sizeof(file), &len);
	if (result != SMALL_FILE_OK)
	{
		pg_atomic_write_u32(&clock_shared->state,
							result == SMALL_FILE_ABSENT ? CLOCK_STATE_READY : CLOCK_STATE_BROKEN);
		return;
	}
	if (len != sizeof(file) || file.bound_us < 0 ||
		file.bound_us > HLC_WORD_PHYSICAL_MAX_US)
	{
		ereport(LOG,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("file \"pg_quorum/clock\" cannot be used: no valid time in it")));
		pg_atomic_write_u32(&clock_shared->state, CLOCK_STATE_BROKEN);
		return;
	}

	clock_shared->start_word = hlc_word_at(file.bound_us);
	pg_atomic_write_u64(&clock_shared->word, clock_shared->start_word);
	pg_atomic_write_u64(&clock_shared->bound, clock_shared->start_word);
	pg_atomic_write_u64(&clock_shared->last_id, clock_id_before(clock_shared->start_word));

	behind_us = file.bound_us - clock_wall_us();
	if (behind_us > CLOCK_BOUND_AHEAD_US + clock_max_offset_us())
	{
		clock_count_jump(-behind_us);
		pg_atomic_write_u32(&clock_shared->state, CLOCK_STATE_READY);
	}
	else
		pg_atomic_write_u32(&clock_shared->state, CLOCK_STATE_CATCHING_UP);
}

void
clock_shmem_init(void)
{
	if (shared_part(&clock_shared, "pg_quorum clock", sizeof(ClockShared)))
	{
		ClockShared *shared = clock_shared;
		int			tranche = LWLockNewTrancheId();

		pg_atomic_init_u64(&shared->word, 0);
		pg_atomic_init_u64(&shared->bound, 0);
		pg_atomic_init_u32(&shared->node_id, former_member_own_id());
		pg_atomic_init_u32(&shared->state, CLOCK_STATE_CATCHING_UP);
		pg_atomic_init_u64(&shared->last_id, 0);
		pg_atomic_init_u64(&shared->refusals, 0);
		pg_atomic_init_u32(&shared->fenced, 0);
		pg_atomic_init_u64(&shared->persist_failed_mono_us, 0);
		pg_atomic_init_u64(&shared->correction_us, 0);
		pg_atomic_init_u64(&shared->agreed_us, 0);
		LWLockInitialize(&shared->persist_lock, tranche);
		LWLockInitialize(&shared->watch_lock, tranche);
		LWLockInitialize(&shared->peers_lock, tranche);
		shared->start_mono_us = node_monotonic_us();
		recover_clock();
		if (!IsUnderPostmaster)
			on_shmem_exit(write_final_bound, (Datum) 0);
	}
	if (clock_shared != NULL)
		LWLockRegisterTranche(clock_shared->persist_lock.tranche, "pg_quorum_clock");
}

PG_FUNCTION_INFO_V1(quorum_clock_start);

/* _clock_start() - the timestamps from before this start of the server are earlier, and none since then is */
Datum
quorum_clock_start(PG_FUNCTION_ARGS)
{
	clock_require_loaded();
	PG_RETURN_TIMESTAMPTZ(hlc_word_physical_us(clock_shared->start_word));
}
