/*-------------------------------------------------------------------------
 *
 * watermark.c
 *		The timestamps of open transactions, and the watermarks that this member knows.
 *
 * Shared state
 * ------------
 *	floors		One for each backend, written by it and by its parallel workers.
 *	cut_off		Written by the Raft worker; only grows.
 *	used_us		Written by any session.
 *	the rest	Written by the Raft worker, under the spinlock.
 *
 * A crash leaves nothing. It also ends all open transactions, and the leader
 * announces a new watermark within moments.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "storage/proc.h"

#include "xact_state/plain_read.h"
#include "lib/shared_part.h"
#include "node/clock/clock_internal.h"
#include "node/clock/watermark.h"
#include "pg/parallel_leader.h"

/* A busy cluster adds five steps a second, so snapshots of the last quarter hour find theirs. */
#define MAX_STEPS	4096

/* The watermark counts as used for this long after a call. */
#define USE_US		USECS_PER_HOUR

typedef struct WatermarkStep
{
	uint64		index;
	HlcWord		word;
} WatermarkStep;

typedef struct WatermarkShared
{
	pg_atomic_uint64 cut_off;
	pg_atomic_uint64 used_us;

	slock_t		mutex;
	uint32		log_number;		/* the log whose indexes these are */
	Watermark	newest;
	int64		heard_us;

	/* A ring, from position first to before end. Both indexes and words rise strictly. */
	uint64		first;
	uint64		end;
	WatermarkStep steps[MAX_STEPS];

	pg_atomic_uint64 floors[FLEXIBLE_ARRAY_MEMBER];
} WatermarkShared;

static WatermarkShared *shared = NULL;

void
watermark_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum watermark",
					 offsetof(WatermarkShared, floors) + MaxBackends * sizeof(pg_atomic_uint64)))
		return;
	pg_atomic_init_u64(&shared->cut_off, 0);
	pg_atomic_init_u64(&shared->used_us, 0);
	SpinLockInit(&shared->mutex);
	for (int i = 0; i < MaxBackends; i++)
		pg_atomic_init_u64(&shared->floors[i], 0);
}

/* ---------- timestamps ---------- */

/* The timestamps of a parallel worker belong to the transaction of its leader. */
static pg_atomic_uint64 *
own_floor(void)
{
	Assert(parallel_leader_procno() < MaxBackends);
	return &shared->floors[parallel_leader_procno()];
}

/*
 * We publish a floor and then tick; the Raft worker ticks and then reads the floors. So it either
 * sees our floor, or our timestamp is later than its tick.
 */
bool
draw_begin(void)
{
	uint64		none = 0;

	if (floor_of_transaction() != 0)
		return false;

	/* The commit of a plain read calls no module, and would leave our floor in place. */
	plain_read_ends();

	/* A floor of 0 would mean that there is none. */
	return pg_atomic_compare_exchange_u64(own_floor(), &none, Max(pg_atomic_read_u64(&clock_shared->word), 1));
}

/*
 * The clock may have stood still for long before this tick, so raise the floor to the timestamp. In a
 * parallel query, another process may have drawn an earlier timestamp under our floor.
 */
void
draw_end(bool is_first, HlcTimestamp timestamp)
{
	if (is_first && !IsInParallelMode())
		pg_atomic_write_u64(own_floor(), hlc_word_from_timestamp(timestamp) - 1);
}

HlcWord
floor_of_transaction(void)
{
	return pg_atomic_read_u64(own_floor());
}

void
floor_release(void)
{
	if (floor_of_transaction() != 0)
		(void) pg_atomic_exchange_u64(own_floor(), 0);
}

void
floors_find_lowest(HlcWord from, HlcWord *floor, int32 *pid)
{
	pg_memory_barrier();
	for (int i = 0; i < MaxBackends; i++)
	{
		HlcWord		word = pg_atomic_read_u64(&shared->floors[i]);

		if (word != 0 && word >= from && word < *floor)
		{
			*floor = word;
			*pid = ProcGlobal->allProcs[i].pid;
		}
	}
}

void
floors_cut_off(HlcWord word)
{
	if (word > floors_cut_off_at())
		(void) pg_atomic_exchange_u64(&shared->cut_off, word);
}

HlcWord
floors_cut_off_at(void)
{
	return pg_atomic_read_u64(&shared->cut_off);
}

/* ---------- watermarks ---------- */

void
watermark_note_use(void)
{
	pg_atomic_write_u64(&shared->used_us, node_monotonic_us());
}

bool
watermark_is_used_here(int64 now_us)
{
	int64		used_us = (int64) pg_atomic_read_u64(&shared->used_us);

	return used_us != 0 && now_us - used_us < USE_US;
}

static WatermarkStep *
step_at(uint64 position)
{
	return &shared->steps[position % MAX_STEPS];
}

static void
add_step(uint64 index, HlcWord word, uint64 applied)
{
	if (shared->end > shared->first && step_at(shared->end - 1)->word >= word)
		return;

	/*
	 * The new step has a later word, so it replaces the steps whose index is not below its own. In
	 * an idle cluster that is the last step. It can be several, since a new leader's log may be
	 * shorter than that of the former one.
	 */
	while (shared->end > shared->first && step_at(shared->end - 1)->index >= index)
		shared->end--;

	/*
	 * The ring is full. The oldest step can go only if the tables have reached the next one, or a
	 * new snapshot of a member that lags would find no watermark. Otherwise the newest step goes.
	 */
	if (shared->end - shared->first == MAX_STEPS)
	{
		if (step_at(shared->first + 1)->index <= applied)
			shared->first++;
		else
			shared->end--;
	}
	*step_at(shared->end++) = (WatermarkStep) {index, word};
}

void
watermark_publish(const Watermark *watermark)
{
	uint32		log_number = node_log_number();
	uint64		applied = node_applied_index();
	int64		now_us = node_monotonic_us();

	SpinLockAcquire(&shared->mutex);
	if (shared->log_number != log_number)
		shared->first = shared->end;
	shared->log_number = log_number;
	shared->newest = *watermark;
	shared->heard_us = now_us;
	if (watermark->word != 0)
		add_step(watermark->index, watermark->word, applied);
	SpinLockRelease(&shared->mutex);
}

HlcWord
watermark_at(uint64 index)
{
	uint32		log_number = node_log_number();
	HlcWord		word = 0;
	uint64		low;
	uint64		high;

	SpinLockAcquire(&shared->mutex);
	low = shared->first;
	high = shared->log_number == log_number ? shared->end : low;
	while (low < high)
	{
		uint64		middle = low + (high - low) / 2;

		if (step_at(middle)->index <= index)
		{
			word = step_at(middle)->word;
			low = middle + 1;
		}
		else
			high = middle;
	}
	SpinLockRelease(&shared->mutex);
	return word;
}

bool
watermark_newest(Watermark *watermark, int64 *heard_us)
{
	uint32		log_number = node_log_number();

	SpinLockAcquire(&shared->mutex);
	*watermark = shared->newest;
	*heard_us = shared->log_number == log_number ? shared->heard_us : 0;
	SpinLockRelease(&shared->mutex);
	return *heard_us != 0;
}
