/*-------------------------------------------------------------------------
 *
 * pending.c
 *		State of local proposals that have been taken but not yet decided.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/worker.h"

static inline uint32
bucket_of(RaftXactId xact_id)
{
	return (uint32) xact_id.counter & (WORKER_PENDING_BUCKETS - 1);
}

Pending *
pending_find(const Worker *w, RaftXactId xact_id)
{
	Pending    *p = w->buckets[bucket_of(xact_id)];

	while (p != NULL && !raft_xact_id_equal(p->xact_id, xact_id))
		p = p->chain;
	return p;
}

/*
 * When the session posted it. Kept in the slot, so it survives a worker
 * restart.
 */
static int64
posted_at(const Worker *w, int procno, RaftXactId xact_id)
{
	int64		posted_us = w->now_us;
	NodeSlot   *slot;

	if (procno < 0)
		return posted_us;
	slot = &node_shared->slots[procno];
	SpinLockAcquire(&slot->mutex);
	if (raft_xact_id_equal(slot->xact_id, xact_id) && slot->posted_us < posted_us)
		posted_us = slot->posted_us;
	SpinLockRelease(&slot->mutex);
	return posted_us;
}

void
pending_notify(Worker *w, Pending *p, ProposalEvent event, uint64 index)
{
	if (p->kind->proposal != NULL)
		p->kind->proposal(w, p, event, index);
}

/* Takes over the payload. */
Pending *
pending_add(Worker *w, int procno, RaftXactId xact_id, RaftBuf *data)
{
	Pending    *p = calloc(1, sizeof(Pending));
	uint32		b = bucket_of(xact_id);

	if (p == NULL)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	p->procno = procno;
	p->xact_id = xact_id;
	p->data = data;
	p->state = PENDING_QUEUED;
	p->taken_us = posted_at(w, procno, xact_id);
	p->kind = kind_of(data->data, data->len);
	p->chain = w->buckets[b];
	w->buckets[b] = p;
	dlist_push_tail(&w->queued, &p->link);
	w->npending++;
	pending_notify(w, p, PROPOSAL_TAKEN, 0);
	return p;
}

void
pending_free(Worker *w, Pending *p)
{
	Pending   **at = &w->buckets[bucket_of(p->xact_id)];

	while (*at != p)
		at = &(*at)->chain;
	*at = p->chain;
	dlist_delete(&p->link);
	pending_notify(w, p, PROPOSAL_FREED, 0);
	raft_buf_unref(p->data);
	free(p);
	w->npending--;
}

/* Tell the session whether its proposal is queued on the leader. */
static void
set_parked(const Pending *p, bool parked)
{
	NodeSlot   *slot;

	if (p->procno < 0)
		return;
	slot = &node_shared->slots[p->procno];
	SpinLockAcquire(&slot->mutex);
	if (slot->state == SLOT_TAKEN && raft_xact_id_equal(slot->xact_id, p->xact_id))
		slot->parked = parked;
	SpinLockRelease(&slot->mutex);
	node_wake_proc((uint32) p->procno + 1);
}

void
pending_set_state(Worker *w, Pending *p, PendingState state)
{
	dlist_delete(&p->link);
	if ((p->state == PENDING_PARKED) != (state == PENDING_PARKED))
		set_parked(p, state == PENDING_PARKED);
	p->state = state;
	if (state == PENDING_QUEUED)
	{
		p->index = 0;
		p->waits_for = 0;
	}
	p->exposed |= state == PENDING_SENT || state == PENDING_APPENDED;
	dlist_push_tail(state == PENDING_APPENDED ? &w->appended : worker_pending(w, state), &p->link);
}

/* An entry with this transaction id is in our log now. Entries come in log order. */
void
pending_appended(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp, uint64 result)
{
	Pending    *p = pending_find(w, xact_id);

	if (p == NULL)
		return;
	pending_set_state(w, p, PENDING_APPENDED);
	p->index = index;
	p->timestamp = timestamp;
	p->result = result;

	/*
	 * Lock entries change no user rows. After a truncation rows_index may be
	 * too high, which only makes the session wait longer.
	 */
	p->rows_index = Min(w->rows_index, index - 1);
}

void
pending_truncated(Worker *w, uint64 from)
{
	while (!dlist_is_empty(&w->appended))
	{
		Pending    *p = dlist_tail_element(Pending, link, &w->appended);

		if (p->index < from)
			break;
		pending_set_state(w, p, PENDING_QUEUED);
	}
}

/* Leader or term changed: what was sent is to be sent again. */
void
pending_requeue(Worker *w)
{
	while (!dlist_is_empty(&w->parked) || !dlist_is_empty(&w->sent))
	{
		dlist_head *from = dlist_is_empty(&w->parked) ? &w->sent : &w->parked;
		Pending    *p = dlist_tail_element(Pending, link, from);

		pending_set_state(w, p, PENDING_QUEUED);
		dlist_move_head(&w->queued, &p->link);
	}
}

/* The log is being closed: its entries will be reported again. */
void
pending_forget_log(Worker *w)
{
	pending_truncated(w, 0);
	pending_requeue(w);
}

/* We are halting; the outcome of proposals in flight is unknown. */
void
pending_give_up(Worker *w, const char *why)
{
	while (!dlist_is_empty(&w->queued))
	{
		Pending    *p = dlist_head_element(Pending, link, &w->queued);

		if (p->procno >= 0)
			answer_slot(p->procno, p->xact_id, NODE_UNKNOWN, 0, why);
		pending_free(w, p);
	}
}

/*
 * A table sync moves our tables to entry `index`. Proposals in flight may be
 * included in it without our ever seeing their entries, so no session can
 * commit them.
 */
void
pending_jump(Worker *w, uint64 index)
{
	const char *why = "this member's tables were replaced by a table sync meanwhile";

	while (!dlist_is_empty(&w->appended))
	{
		Pending    *p = dlist_head_element(Pending, link, &w->appended);

		if (p->index > index)
			break;
		answer_slot(p->procno, p->xact_id, NODE_UNKNOWN, 0, why);
		pending_free(w, p);
	}
	pending_requeue(w);
	pending_give_up(w, why);
}

void
remote_free(Worker *w, RemoteProposal *rp)
{
	dlist_delete(&rp->link);
	w->remote_bytes -= rp->data->len;
	raft_buf_unref(rp->data);
	free(rp);
}

void
remote_drop(Worker *w)
{
	while (!dlist_is_empty(&w->remote))
		remote_free(w, dlist_head_element(RemoteProposal, link, &w->remote));
}
