/*-------------------------------------------------------------------------
 *
 * lock_drop.c
 *		Lock releases that cannot fail (see lock.h).
 *
 * A release is allocated while an error is still acceptable, and posted when
 * it no longer is. Sessions push it on a stack that the Raft worker pops as a
 * whole, so there is no ABA problem. It has two references: the session's,
 * until it stops waiting, and the worker's, until the release is committed.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "compat.h"
#include "features/lock/lock_internal.h"
#include "node/mailbox.h"

#define POLL_US		INT64CONST(100000)	/* interval for checking the quorum */

/* Free the releases that the Raft worker has finished. */
static void
free_spent(void)
{
	dsa_pointer at;

	if (pg_atomic_read_u64(&lock_shared->spent) == InvalidDsaPointer)
		return;
	at = (dsa_pointer) pg_atomic_exchange_u64(&lock_shared->spent, InvalidDsaPointer);
	while (DsaPointerIsValid(at))
	{
		dsa_pointer next = drop_at(at)->next;

		dsa_free(node_dsa(), at);
		at = next;
	}
}

dsa_pointer
lock_drop_prepare(uint8 key_type, const char *key, Size len)
{
	dsa_pointer dp;
	LockDrop   *drop;

	Assert(len <= LK_MAX_KEY_LEN);
	free_spent();
	dp = dsa_allocate(node_dsa(), offsetof(LockDrop, key) + len);
	drop = drop_at(dp);
	memset(drop, 0, offsetof(LockDrop, key));
	drop->next = drop->prev = InvalidDsaPointer;
	pg_atomic_init_u32(&drop->refs, 1);
	pg_atomic_init_u32(&drop->done, 0);
	drop->procno = compat_my_procno();
	drop->key_type = key_type;
	drop->len = (uint16) len;
	memcpy(drop->key, key, len);
	return dp;
}

/* Gives up the session's reference. */
void
lock_drop_cancel(dsa_pointer dp)
{
	if (pg_atomic_sub_fetch_u32(&drop_at(dp)->refs, 1) == 0)
		dsa_free(node_dsa(), dp);
}

static void
push_drop(pg_atomic_uint64 *stack, dsa_pointer dp)
{
	uint64		head = pg_atomic_read_u64(stack);

	do
	{
		drop_at(dp)->next = (dsa_pointer) head;
		pg_write_barrier();
	} while (!pg_atomic_compare_exchange_u64(stack, &head, dp));
}

void
lock_drop_finished(dsa_pointer dp)
{
	if (pg_atomic_sub_fetch_u32(&drop_at(dp)->refs, 1) == 0)
		push_drop(&lock_shared->spent, dp);
}

void
lock_drop_post(dsa_pointer dp, uint64 token, bool want_wait)
{
	LockDrop   *drop = drop_at(dp);

	drop->token = token;
	if (want_wait)
		pg_atomic_fetch_add_u32(&drop->refs, 1);
	push_drop(&lock_shared->drops, dp);
	node_wake_raft();
}

static bool
wait_is_over(const LockDrop *drop, int64 deadline_us)
{
	return pg_atomic_read_u32((pg_atomic_uint32 *) &drop->done) != 0 ||
		(deadline_us != 0 && node_monotonic_us() >= deadline_us) ||
		!member_may(NEED_MAJORITY);
}

uint64
lock_drop_wait(dsa_pointer dp, int64 deadline_us, bool interruptible, bool *was_revoked)
{
	LockDrop   *drop = drop_at(dp);
	volatile uint64 index = 0;

	PG_TRY();
	{
		while (!wait_is_over(drop, deadline_us))
		{
			int64		left_us = POLL_US;

			if (ProcDiePending && !interruptible)
				break;
			if (deadline_us != 0)
				left_us = Min(left_us, deadline_us - node_monotonic_us());
			(void) node_sleep_until(node_monotonic_us() + left_us, QUORUM_WAIT_COMMIT);
			if (interruptible)
				CHECK_FOR_INTERRUPTS();
		}
		if (pg_atomic_read_u32(&drop->done) != 0)
		{
			pg_read_barrier();
			index = drop->index;

			/* An earlier proposal of unknown outcome may have released it. */
			if (was_revoked != NULL && drop->proposals == 1)
				*was_revoked = drop->was_gone;
		}
	}
	PG_FINALLY();
	{
		lock_drop_cancel(dp);
	}
	PG_END_TRY();

	/* the latch may have been set for another reason */
	SetLatch(MyLatch);
	return index;
}
