/*-------------------------------------------------------------------------
 *
 * worker_lock_replies.c
 *		The leader's replies to this member: the confirmations of renewals.
 *
 * On the leader itself these functions are called without a message.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/lock/worker/worker_lock.h"
#include "node/mailbox.h"

/*
 * The confirmation takes effect: sessions look for their grants in the tables,
 * and what was lost before the renewal is gone.
 */
void
lock_own_publish_safe_time(void)
{
	if (locks.confirmed_until_us == 0 || node_applied_index() < locks.confirmed_index)
		return;
	if (lock_safe_us() <= 0)
		pg_atomic_write_u64(&lock_shared->safe_since_us, (uint64) node_monotonic_us());
	pg_write_barrier();
	pg_atomic_write_u64(&lock_shared->safe_until_us, (uint64) locks.confirmed_until_us);
	locks.confirmed_until_us = 0;
}

/* Confirmed by a majority. */
void
lock_own_renewed(Worker *w, uint64 id, uint64 loss_index)
{
	int			at = (int) (id % lengthof(locks.renew_sent_us));

	if (id == 0 || id > locks.renew_id || locks.renew_id - id >= lengthof(locks.renew_sent_us) ||
		locks.renew_sent_us[at] < locks.confirmed_us)
		return;
	locks.confirmed_us = locks.renew_sent_us[at];
	locks.renew_us = locks.confirmed_us + (int64) quorum_lease_timeout_ms * 250;
	locks.confirmed_until_us = locks.confirmed_us + (int64) locks.renew_lease_ms[at] * 1000;
	locks.confirmed_index = loss_index;
	lock_own_publish_safe_time();
}

void
lock_own_end_renewal(LeaseRenewal *r, NodeVerdict verdict, int64 left_us)
{
	NodeAnswer	answer = {.verdict = verdict,.index = (uint64) left_us};

	node_answer_slot(r->procno, r->slot_xact_id, &answer, 0);
	dlist_delete(&r->link);
	free(r);
}

void
lock_own_lease_renewed(Worker *w, uint64 id, uint32 ttl_ms)
{
	foreach_dlist(LeaseRenewal, r, link, &locks.renewals)
	{
		if (r->id != id)
			continue;
		if (ttl_ms == 0)
			lock_own_end_renewal(r, NODE_REFUSED, 0);
		else
			lock_own_end_renewal(r, NODE_COMMITTED,
								 Max(r->sent_us + (int64) ttl_ms * 1000 - node_monotonic_us(), 0));
		return;
	}
}
