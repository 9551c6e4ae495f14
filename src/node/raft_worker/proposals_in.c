/*-------------------------------------------------------------------------
 *
 * proposals_in.c
 *		The Raft worker's side of the mailbox (node/shared_state.h).
 *
 * We take a proposal from its slot only when we can act on it at once. Until
 * then its session can withdraw it and truthfully report that nothing
 * happened. Such proposals wait in `posted`, in arrival order.
 *
 * A restarted worker finds slots that its predecessor had taken. It resumes
 * those proposals by their transaction ids, and learns their fate from the
 * log.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "compat.h"
#include "node/raft_worker/applied.h"
#include "node/raft_worker/worker.h"

#define TAKE_WHOLE_BYTES	(Size) (1024 * 1024)	/* copied in one step */
#define TAKE_ITERATION_BYTES		(Size) (4 * 1024 * 1024)	/* per iteration, for
																 * larger ones */

static void
remember_posted(Worker *w, int procno)
{
	if (w->is_posted[procno])
		return;
	w->is_posted[procno] = true;
	w->posted[w->nposted++] = procno;
}

/*
 * Copy the payload out of the slot. Returns NULL if it was withdrawn, or if we
 * are out of memory, in which case it stays posted.
 */
static RaftBuf *
mailbox_take(Worker *w, int procno, NodeRequestKind *kind, RaftXactId *xact_id, bool again)
{
	NodeSlot   *slot = &node_shared->slots[procno];
	RaftBuf    *buf = NULL;
	dsa_pointer large = InvalidDsaPointer;
	Size		len = 0;
	dsm_segment *mapping = NULL;
	bool		mine;

	SpinLockAcquire(&slot->mutex);
	mine = slot->state == SLOT_POSTED ||
		(again && (slot->state == SLOT_TAKEN || slot->state == SLOT_TAKING));
	if (mine)
	{
		slot->state = SLOT_TAKING;
		*kind = slot->kind;
		*xact_id = slot->xact_id;
		len = slot->len;
		large = slot->large;
	}
	SpinLockRelease(&slot->mutex);
	if (!mine)
		return NULL;

	NODE_ASSERT(DsaPointerIsValid(large) || len <= NODE_INLINE_SIZE);
	buf = raft_buf_new(NULL, len);
	if (buf != NULL)
		memcpy(buf->data,
			   DsaPointerIsValid(large) ? node_payload_map(large, len, &mapping) : (const uint8 *) slot->small, len);
	node_payload_unmap(mapping);
	SpinLockAcquire(&slot->mutex);
	slot->state = buf != NULL || again ? SLOT_TAKEN : SLOT_POSTED;
	SpinLockRelease(&slot->mutex);
	if (buf == NULL && !again)
		remember_posted(w, procno);
	return buf;
}

/* ---------- large proposals ---------- */

static bool
is_large(int procno)
{
	NodeSlot   *slot = &node_shared->slots[procno];
	bool		large;

	SpinLockAcquire(&slot->mutex);
	large = slot->state == SLOT_POSTED && slot->kind == NODE_REQ_PROPOSE &&
		slot->len > TAKE_WHOLE_BYTES && DsaPointerIsValid(slot->large);
	SpinLockRelease(&slot->mutex);
	return large;
}

/* Begin to copy. False: not now, it stays posted. */
static bool
begin_large(Worker *w, int procno)
{
	NodeSlot   *slot = &node_shared->slots[procno];
	LargeTake  *taking = &w->taking;
	dsa_pointer from = InvalidDsaPointer;
	Size		len = 0;

	if (taking->buf != NULL)
		return false;			/* one at a time */
	SpinLockAcquire(&slot->mutex);
	if (slot->state == SLOT_POSTED && slot->kind == NODE_REQ_PROPOSE && DsaPointerIsValid(slot->large))
	{
		slot->state = SLOT_TAKING;
		taking->xact_id = slot->xact_id;
		from = slot->large;
		len = slot->len;
	}
	SpinLockRelease(&slot->mutex);
	if (!DsaPointerIsValid(from))
		return true;			/* withdrawn just now; a new post is on the
								 * stack */
	taking->buf = raft_buf_new(NULL, len);
	if (taking->buf == NULL)
	{
		SpinLockAcquire(&slot->mutex);
		slot->state = SLOT_POSTED;
		SpinLockRelease(&slot->mutex);
		return false;
	}
	taking->procno = procno;
	taking->from = node_payload_map(from, len, &taking->mapping);
	taking->done = 0;
	return true;
}

/* Continue copying. Called in every state, because a session is waiting. */
void
mailbox_copy_some(Worker *w)
{
	LargeTake  *taking = &w->taking;
	RaftBuf    *buf = taking->buf;
	NodeSlot   *slot;
	Size		n;

	if (buf == NULL)
		return;
	n = Min(buf->len - taking->done, TAKE_ITERATION_BYTES);
	memcpy(buf->data + taking->done, taking->from + taking->done, n);
	taking->done += n;
	if (taking->done < buf->len)
		return;
	node_payload_unmap(taking->mapping);
	slot = &node_shared->slots[taking->procno];
	SpinLockAcquire(&slot->mutex);
	slot->state = SLOT_TAKEN;
	SpinLockRelease(&slot->mutex);
	taking->buf = NULL;
	(void) pending_add(w, taking->procno, taking->xact_id, buf);
}

/* ---------- requests and proposals ---------- */

static void
take_request(Worker *w, int procno)
{
	NodeRequestKind kind;
	RaftXactId	xact_id;
	RaftBuf    *buf = mailbox_take(w, procno, &kind, &xact_id, false);

	if (buf == NULL)
		return;
	switch (kind)
	{
		case NODE_REQ_CREATE:
			join_create_cluster(w, procno, xact_id);
			break;
		case NODE_REQ_JOIN:
		case NODE_REQ_PROBE:
			join_begin(w, procno, xact_id, (const char *) buf->data, buf->len,
					   kind == NODE_REQ_PROBE);
			break;
		case NODE_REQ_REMOVE:
		case NODE_REQ_TRANSFER:
		case NODE_REQ_ALTER:
			admin_request(w, procno, xact_id, kind, (const char *) buf->data, buf->len);
			break;
		case NODE_REQ_XACT_STATUS:
			{
				NodeXactStatusRequest query;

				memcpy(&query, buf->data, sizeof(query));
				xact_status_begin(w, procno, xact_id, &query);
				break;
			}
		case NODE_REQ_APPLIED:
			applied_begin(w, procno, xact_id, (const char *) buf->data, buf->len);
			break;
		case NODE_REQ_FORCE:
			force_begin(w, procno, xact_id, *(const bool *) buf->data);
			break;
		case NODE_REQ_DISSOLVE:
			join_dissolve(w, procno, xact_id);
			break;
		case NODE_REQ_TABLESYNC_AT:
		case NODE_REQ_TABLESYNC_BEGUN:
		case NODE_REQ_TABLESYNC_DONE:
		case NODE_REQ_TABLESYNC_REQUIRE:
			tablesync_request(w, procno, xact_id, kind, (const char *) buf->data, buf->len);
			break;
		case NODE_REQ_PROPOSE:
			break;
		default:
			kinds_request(w, kind, procno, xact_id, (const char *) buf->data, buf->len);
			break;
	}
	raft_buf_unref(buf);
}

void
mailbox_init(Worker *w)
{
	w->posted = MemoryContextAllocZero(TopMemoryContext, sizeof(int) * MaxBackends);
	w->is_posted = MemoryContextAllocZero(TopMemoryContext, sizeof(bool) * MaxBackends);
	(void) node_dsa();

	for (int procno = 0; procno < MaxBackends; procno++)
	{
		NodeSlot   *slot = &node_shared->slots[procno];
		NodeSlotState state = *(volatile NodeSlotState *) &slot->state;
		NodeRequestKind kind = NODE_REQ_PROPOSE;	/* a slot that has gone needs no answer */
		RaftXactId	xact_id;
		RaftBuf    *buf;

		/* the former worker may have taken it off the stack */
		if (state == SLOT_POSTED && slot->kind == NODE_REQ_PROPOSE)
			remember_posted(w, procno);
		if (state != SLOT_TAKEN && state != SLOT_TAKING)
			continue;
		buf = mailbox_take(w, procno, &kind, &xact_id, true);
		if (buf != NULL && kind == NODE_REQ_PROPOSE)
		{
			(void) pending_add(w, procno, xact_id, buf);
			continue;
		}
		raft_buf_unref(buf);
		if (kind != NODE_REQ_PROPOSE)
			answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "the Raft worker was restarted meanwhile");
	}
}

/* Collect newly posted slots from the stack. */
void
mailbox_collect(Worker *w)
{
	static uint32 *order = NULL;
	int			n = 0;
	uint32		at = pg_atomic_read_u32(&node_shared->stack_head);

	if (at == NODE_STACK_END)
		return;
	if (order == NULL)
		order = MemoryContextAlloc(TopMemoryContext, sizeof(uint32) * MaxBackends);
	at = pg_atomic_exchange_u32(&node_shared->stack_head, NODE_STACK_END);
	while (at != NODE_STACK_END)
	{
		NodeSlot   *slot = &node_shared->slots[at];

		order[n++] = at;

		/*
		 * Read the link first: once `queued` is clear, the slot can be pushed
		 * again.
		 */
		at = pg_atomic_read_u32(&slot->next);
		pg_memory_barrier();
		pg_atomic_exchange_u32(&slot->queued, 0);
	}

	/* the stack has the newest first */
	while (n-- > 0)
	{
		NodeSlot   *slot = &node_shared->slots[order[n]];
		bool		is_proposal = false;
		bool		is_request = false;

		SpinLockAcquire(&slot->mutex);
		if (slot->state == SLOT_POSTED)
		{
			is_proposal = slot->kind == NODE_REQ_PROPOSE;
			is_request = !is_proposal;
		}
		SpinLockRelease(&slot->mutex);
		if (is_proposal)
			remember_posted(w, (int) order[n]);
		else if (is_request)
			take_request(w, (int) order[n]);
	}
}

/*
 * Take the waiting proposals. The caller has checked that we can act on them.
 *
 * With a refusal, fail them instead, because this member will not be running
 * soon. They were never taken, so they are certainly not in the log.
 */
void
mailbox_take_posted(Worker *w, const char *refusal)
{
	int			n = w->nposted;

	w->nposted = 0;
	for (int i = 0; i < n; i++)
	{
		int			procno = w->posted[i];
		NodeRequestKind kind;
		RaftXactId	xact_id;
		RaftBuf    *buf;

		w->is_posted[procno] = false;
		if (refusal == NULL && is_large(procno))
		{
			if (!begin_large(w, procno))
				remember_posted(w, procno);
			continue;
		}
		/* a slot may have been withdrawn and posted again, with a request */
		if (node_shared->slots[procno].kind != NODE_REQ_PROPOSE)
		{
			take_request(w, procno);
			continue;
		}
		buf = mailbox_take(w, procno, &kind, &xact_id, false);
		if (buf == NULL)
			continue;
		if (refusal == NULL)
			(void) pending_add(w, procno, xact_id, buf);
		else
		{
			answer_slot(procno, xact_id, NODE_UNAVAILABLE, 0, refusal);
			raft_buf_unref(buf);
		}
	}
}
