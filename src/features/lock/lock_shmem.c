/*-------------------------------------------------------------------------
 *
 * lock_shmem.c
 *		The lock service's shared memory; non-blocking queries; the
 *		hand-over from the apply worker to the Raft worker.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lwlock.h"

#include "features/lock/lock_internal.h"
#include "lib/shared_part.h"
#include "node/mailbox.h"

#define LOCK_TRANCHE "pg_quorum_lock"

LockShared *lock_shared = NULL;

void
lock_shmem_init(void)
{
	const Size	size = offsetof(LockShared, sessions) + MaxBackends * sizeof(LockSession);

	if (process_shmem_requests_in_progress)
		RequestNamedLWLockTranche(LOCK_TRANCHE, 1);
	if (!shared_part(&lock_shared, "pg_quorum locks", size))
		return;
	lock_shared->lock = &GetNamedLWLockTranche(LOCK_TRANCHE)[0].lock;
	pg_atomic_init_u64(&lock_shared->session_counter, 0);
	pg_atomic_init_u32(&lock_shared->attention, 0);
	pg_atomic_init_u32(&lock_shared->abandoned, 0);
	pg_atomic_init_u64(&lock_shared->drops, InvalidDsaPointer);
	pg_atomic_init_u64(&lock_shared->spent, InvalidDsaPointer);
	lock_shared->in_progress = InvalidDsaPointer;
	pg_atomic_init_u64(&lock_shared->safe_until_us, 0);
	pg_atomic_init_u64(&lock_shared->safe_since_us, 0);
	pg_atomic_init_u32(&lock_shared->is_sole_member, 0);
	node_init_index(&lock_shared->settles_at);
	pg_atomic_init_u64(&lock_shared->loss_index, 0);
	pg_atomic_init_u64(&lock_shared->overdue_index, 0);
	pg_atomic_init_u64(&lock_shared->unnoted_index, 0);
	for (int i = 0; i < LOCK_RELEASES; i++)
	{
		pg_atomic_init_u64(&lock_shared->releases[i].fence_key, 0);
		pg_atomic_init_u64(&lock_shared->releases[i].rows_index, 0);
		pg_atomic_init_u64(&lock_shared->releases[i].displaced_index, 0);
	}
	lock_shared->handover = InvalidDsaPointer;
	pg_atomic_init_u32(&lock_shared->handover_ready, 0);
	pg_atomic_init_u32(&lock_shared->handover_wanted, 0);
	for (int i = 0; i < MaxBackends; i++)
	{
		pg_atomic_init_u64(&lock_shared->sessions[i].number, 0);
		for (int k = 0; k < LOCK_ABANDONED; k++)
			pg_atomic_init_u64(&lock_shared->sessions[i].abandoned[k], 0);
	}
}

void
lock_request_cleanup(void)
{
	pg_memory_barrier();
	pg_atomic_exchange_u32(&lock_shared->attention, 1);
	node_wake_raft();
}

/* ---------- queries ---------- */

int64
lock_safe_us(void)
{
	if (lock_shared == NULL)
		return 0;
	return (int64) pg_atomic_read_u64(&lock_shared->safe_until_us) - node_monotonic_us();
}

LockQueueReader
lock_queue_open(const char *queue)
{
	LockQueueReader reader = {0};

	if (queue == NULL)
		return reader;
	memcpy(&reader.left, queue, sizeof(reader.left));
	reader.at = queue + sizeof(reader.left);
	return reader;
}

bool
lock_queue_read_lease(LockQueueReader *reader, LockQueueLease *lease)
{
	if (reader->left.nleases == 0)
		return false;
	reader->left.nleases--;
	memcpy(lease, reader->at, sizeof(*lease));
	reader->at += sizeof(*lease);
	return true;
}

bool
lock_queue_read_row(LockQueueReader *reader, LockWaitRow *waiter)
{
	if (reader->left.nrows == 0)
		return false;
	reader->at += reader->left.nleases * sizeof(LockQueueLease);
	reader->left = (LockQueueHead) {0, reader->left.nrows - 1};
	memcpy(&waiter->row, reader->at, sizeof(waiter->row));
	waiter->key = reader->at + sizeof(waiter->row);
	reader->at = waiter->key + waiter->row.len;
	return true;
}

/* A copy of the queue, palloc'ed; NULL: there is none. */
static char *
copy_queue(int64 *age_us)
{
	char	   *copy = NULL;

	if (lock_shared == NULL)
		return NULL;
	LWLockAcquire(lock_shared->lock, LW_SHARED);
	if (lock_shared->queue_len > 0)
	{
		*age_us = node_monotonic_us() - lock_shared->queue_us;
		copy = palloc(lock_shared->queue_len);
		memcpy(copy, lock_shared->queue, lock_shared->queue_len);
	}
	LWLockRelease(lock_shared->lock);
	return copy;
}

/* Does a session of this server wait for the answer to this request right now? */
static bool
is_awaited(RaftXactId request)
{
	RaftXactId	awaited;

	for (int i = 0; i < MaxBackends; i++)
		if (node_awaited_post(i, &awaited) && raft_xact_id_equal(awaited, request))
			return true;
	return false;
}

LockWaitRow *
lock_wait_rows(int *nrows)
{
	int64		age_us = 0;
	LockQueueReader reader = lock_queue_open(copy_queue(&age_us));
	LockWaitRow *rows = palloc_array(LockWaitRow, reader.left.nrows);
	LockWaitRow waiter;

	for (*nrows = 0; lock_queue_read_row(&reader, &waiter);)
	{
		/*
		 * the queue is slightly stale; for local sessions we know which have
		 * stopped waiting
		 */
		if (waiter.row.node == node_id() && !is_awaited(waiter.row.request))
			continue;
		waiter.row.waited_us += age_us;
		rows[(*nrows)++] = waiter;
	}
	return rows;
}

int64
lock_lease_left_us(const uint8 *id)
{
	int64		age_us = 0;
	char	   *copy = copy_queue(&age_us);
	LockQueueReader reader = lock_queue_open(copy);
	LockQueueLease lease;
	int64		left_us = -1;

	while (lock_queue_read_lease(&reader, &lease))
		if (memcmp(lease.id, id, LK_UUID_LEN) == 0)
			left_us = Max(lease.left_us - age_us, 0);
	if (copy != NULL)
		pfree(copy);
	return left_us;
}

/* ---------- hand-over ---------- */

bool
lock_hand_over_wanted(void)
{
	return lock_shared != NULL && pg_atomic_read_u32(&lock_shared->handover_wanted) != 0;
}

void
lock_hand_over(const LkState *ls, uint64 applied_index)
{
	const size_t len = lk_dump(ls, NULL);
	const dsa_pointer copy = dsa_allocate_extended(node_dsa(), len, DSA_ALLOC_HUGE);
	dsa_pointer old;

	(void) lk_dump(ls, dsa_get_address(node_dsa(), copy));

	LWLockAcquire(lock_shared->lock, LW_EXCLUSIVE);
	old = lock_shared->handover;
	lock_shared->handover = copy;
	lock_shared->handover_len = len;
	lock_shared->handover_index = applied_index;
	pg_atomic_write_u32(&lock_shared->handover_wanted, 0);
	pg_atomic_write_u32(&lock_shared->handover_ready, 1);
	LWLockRelease(lock_shared->lock);
	if (DsaPointerIsValid(old))
		dsa_free(node_dsa(), old);
	node_wake_raft();
}
