/*-------------------------------------------------------------------------
 *
 * wait.c
 *		Waiting for an entry to be applied locally.
 *
 * Waiters are in a list protected by wait_lock. wait_least is a lower bound on
 * the awaited indexes that can be read without the lock, so advancing
 * applied_index costs one read when there are no waiters. A waiter stores
 * wait_least and then reads applied_index; the committer does the reverse.
 * With a memory barrier in between, at least one sees the other's store, so no
 * wakeup is lost.
 *
 * Each waiter unlinks itself, including on error and at process exit.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"

#include "compat.h"
#include "node/shared_state.h"

static bool exit_registered = false;

static void
publish_least(void)
{
	uint64		least = PG_UINT64_MAX;
	dlist_iter	at;

	dlist_foreach(at, &node_shared->waiters)
		least = Min(least, dlist_container(NodeSlot, wait_link, at.cur)->wait_index);
	pg_atomic_write_u64(&node_shared->wait_least, least);
}

static void
wait_enter(uint64 index)
{
	NodeSlot   *slot = &node_shared->slots[compat_my_procno()];

	LWLockAcquire(node_shared->wait_lock, LW_EXCLUSIVE);
	Assert(slot->wait_index == 0);
	slot->wait_index = index;
	dlist_push_head(&node_shared->waiters, &slot->wait_link);
	if (index < pg_atomic_read_u64(&node_shared->wait_least))
		pg_atomic_write_u64(&node_shared->wait_least, index);
	LWLockRelease(node_shared->wait_lock);
	pg_memory_barrier();
}

static void
wait_leave(void)
{
	NodeSlot   *slot = &node_shared->slots[compat_my_procno()];

	if (slot->wait_index == 0)
		return;
	LWLockAcquire(node_shared->wait_lock, LW_EXCLUSIVE);
	dlist_delete(&slot->wait_link);
	slot->wait_index = 0;
	publish_least();
	LWLockRelease(node_shared->wait_lock);
}

static void
at_exit(int code, Datum arg)
{
	wait_leave();
}

static bool
sleep_until_applied(uint64 index, int64 deadline_us)
{
	while (node_applied_index() < index)
	{
		if (!node_sleep_until(deadline_us, QUORUM_WAIT_APPLY))
			return false;
		CHECK_FOR_INTERRUPTS();
	}
	return true;
}

bool
node_wait_applied(uint64 index, int64 deadline_us)
{
	volatile bool applied = false;

	if (node_applied_index() >= index)
		return true;
	if (!exit_registered)
	{
		before_shmem_exit(at_exit, (Datum) 0);
		exit_registered = true;
	}
	wait_enter(index);
	/* The Raft worker may have deferred this wakeup (node/raft_worker/pacing.c). */
	if (node_commit_index() > node_applied_index() &&
		pg_atomic_read_u32(&node_shared->owner[(node_applied_index() + 1) % NODE_COMMIT_ORDER_RING]) == 0)
		node_wake_proc(pg_atomic_read_u32(&node_shared->apply_proc));
	PG_TRY();
	{
		applied = sleep_until_applied(index, deadline_us);
	}
	PG_FINALLY();
	{
		wait_leave();
	}
	PG_END_TRY();
	return applied;
}

/*
 * Runs after a commit, where nothing may fail. Wakes the waiters concerned;
 * they unlink themselves.
 */
void
node_wake_waiters(uint64 applied)
{
	dlist_iter	at;

	pg_memory_barrier();
	if (pg_atomic_read_u64(&node_shared->wait_least) > applied)
		return;
	LWLockAcquire(node_shared->wait_lock, LW_SHARED);
	dlist_foreach(at, &node_shared->waiters)
	{
		const NodeSlot *slot = dlist_container(NodeSlot, wait_link, at.cur);

		if (slot->wait_index <= applied)
			node_wake_proc((uint32) (slot - node_shared->slots) + 1);
	}
	LWLockRelease(node_shared->wait_lock);
}
