/*-------------------------------------------------------------------------
 *
 * readindex.c
 *		Linearizable reads, the session's side. See readindex.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <errno.h>
#include <limits.h>
#include <time.h>

#ifdef __linux__
#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>
#endif

#include "miscadmin.h"

#include "compat.h"
#include "node/readindex.h"

/* How long a cancel may go unnoticed. */
#define FUTEX_NS	4000000

NodeReads  *node_reads = NULL;

/*
 * Try to read under the leader's lease. See readindex.h for why this is safe.
 */
bool
node_freshness_is_now(uint64 *index)
{
	uint64		commit;
	int64		until_us;

	if (pg_atomic_read_u64(&node_reads->lease_until_us) == 0)
		return false;
	pg_memory_barrier();
	commit = pg_atomic_read_u64(&node_shared->raft_commit);
	pg_memory_barrier();
	until_us = (int64) pg_atomic_read_u64(&node_reads->lease_until_us);
	if (node_monotonic_us() >= until_us)
		return false;
	*index = commit;
	return true;
}

/* A lease delays a failover a little, so it is kept only for 5 to 10 s after the last call. */
void
node_want_lease(int64 now_us)
{
	if ((int64) pg_atomic_read_u64(&node_reads->lease_wanted_us) < now_us + 5 * USECS_PER_SEC)
		pg_atomic_write_u64(&node_reads->lease_wanted_us, now_us + 10 * USECS_PER_SEC);
}

/* ---------- sleeping ---------- */

/*
 * Most rounds take a fraction of a millisecond, so a session first sleeps
 * briefly on a futex shared by its batch; that wakeup costs less than half as
 * much as a latch. It then waits on its latch, where interrupts can reach it.
 */

static bool
is_answered(uint64 ticket)
{
	return pg_atomic_read_u64(&node_reads->done_ticket) >= ticket;
}

/* Sleep briefly. Spurious wakeups are fine; the caller rechecks. */
static void
sleep_on_futex(uint64 ticket)
{
#ifdef __linux__
	struct timespec until;

	/* FUTEX_WAIT_BITSET takes an absolute time on CLOCK_MONOTONIC. */
	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_nsec += FUTEX_NS;
	if (until.tv_nsec >= 1000000000)
	{
		until.tv_sec++;
		until.tv_nsec -= 1000000000;
	}
	while (!InterruptPending)
	{
		uint32		count = pg_atomic_read_u32(&node_reads->done_count);
		uint64		begun;

		pg_read_barrier();
		if (is_answered(ticket))
			break;
		pg_read_barrier();
		begun = pg_atomic_read_u64(&node_reads->begun);
		if (syscall(SYS_futex, &node_reads->done_count, FUTEX_WAIT_BITSET, count, &until, NULL,
					read_begun_bit(begun, ticket)) < 0 && errno != EAGAIN)
			break;				/* timeout or signal */
	}
#endif
}

/* False: deadline_us has passed. */
static bool
sleep_on_latch(ReadSlot *slot, uint64 ticket, int64 deadline_us)
{
	pg_atomic_write_u32(&slot->on_latch, 1);
	pg_write_barrier();
	pg_atomic_write_u32(&node_reads->any_on_latch, 1);
	pg_memory_barrier();
	return is_answered(ticket) || node_sleep_until(deadline_us, QUORUM_WAIT_READ_INDEX);
}

/* Wake the sessions of these batches; the worker has stored their answer. */
void
node_reads_wake(uint32 batches)
{
	pg_memory_barrier();
	pg_atomic_write_u32(&node_reads->done_count, pg_atomic_read_u32(&node_reads->done_count) + 1);
#ifdef __linux__
	(void) syscall(SYS_futex, &node_reads->done_count, FUTEX_WAKE_BITSET, INT_MAX, NULL, NULL,
				   batches);
#endif
	if (pg_atomic_read_u32(&node_reads->any_on_latch) == 0)
		return;
	pg_atomic_exchange_u32(&node_reads->any_on_latch, 0);
	for (int procno = 0; procno < MaxBackends; procno++)
	{
		ReadSlot   *slot = &node_reads->slots[procno];

		if (pg_atomic_read_u32(&slot->on_latch) == 0)
			continue;
		if (!is_answered(pg_atomic_read_u64(&slot->ticket)))
			pg_atomic_write_u32(&node_reads->any_on_latch, 1);
		else if (pg_atomic_exchange_u32(&slot->on_latch, 0) != 0)
			node_wake_proc((uint32) procno + 1);
	}
}

/* ---------- asking ---------- */

bool
node_read_index(int64 deadline_us, uint64 *index)
{
	ReadSlot   *slot = &node_reads->slots[compat_my_procno()];
	uint64		ticket;

	if (node_freshness_is_now(index))
		return true;

	ticket = pg_atomic_fetch_add_u64(&node_reads->last_ticket, 1) + 1;
	pg_atomic_write_u64(&slot->ticket, ticket);
	pg_memory_barrier();
	if (ticket >= pg_atomic_read_u64(&node_reads->wake_at))
		node_wake_proc(pg_atomic_read_u32(&node_shared->raft_proc));

	if (!is_answered(ticket))
		sleep_on_futex(ticket);
	while (!is_answered(ticket))
	{
		CHECK_FOR_INTERRUPTS();
		if (!sleep_on_latch(slot, ticket, deadline_us))
		{
			pg_atomic_write_u64(&slot->ticket, 0);
			return false;
		}
		CHECK_FOR_INTERRUPTS();
	}
	pg_read_barrier();
	*index = pg_atomic_read_u64(&node_reads->done_index);
	pg_atomic_write_u64(&slot->ticket, 0);
	return true;
}

bool
node_freshness(int64 *as_of_us, uint64 *index)
{
	/* in this order: see readindex.h */
	*as_of_us = (int64) pg_atomic_read_u64(&node_reads->fresh_us);
	pg_read_barrier();
	*index = pg_atomic_read_u64(&node_reads->fresh_index);
	return *as_of_us != 0;
}

/*
 * Record the smallest staleness requested recently. This is only a hint for
 * the worker, so races between sessions are harmless.
 */
void
node_want_freshness(int64 staleness_us, int64 now_us)
{
	uint64		known = pg_atomic_read_u64(&node_reads->demand_staleness_us);

	if (known == 0 || (uint64) staleness_us < known)
		pg_atomic_write_u64(&node_reads->demand_staleness_us, Max(staleness_us, 1));
	/* Avoid writing the shared cache line on every call. */
	if (now_us - (int64) pg_atomic_read_u64(&node_reads->demand_us) > 100000)
		pg_atomic_write_u64(&node_reads->demand_us, now_us);
}
