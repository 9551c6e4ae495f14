/*-------------------------------------------------------------------------
 *
 * mailbox.c
 *		The session's side of the mailbox: post, wait, withdraw.
 *
 * See shared_state.h for slot states and their transitions. Invariant: a
 * session never reports "canceled" or "no quorum" for a proposal that may
 * still commit. Those errors are raised only if the proposal was withdrawn
 * before the Raft worker took it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "compat.h"
#include "node/flow_control.h"
#include "node/shared_state.h"
#include "node/writer/writer.h"

#define CANCEL_PATIENCE_US	INT64CONST(1000000)

static void
push_on_stack(uint32 procno)
{
	NodeSlot   *slot = &node_shared->slots[procno];
	uint32		head;

	/* Already on the stack from a withdrawn post; the worker will see it. */
	if (pg_atomic_exchange_u32(&slot->queued, 1) != 0)
		return;
	head = pg_atomic_read_u32(&node_shared->stack_head);
	do
	{
		pg_atomic_write_u32(&slot->next, head);
	} while (!pg_atomic_compare_exchange_u32(&node_shared->stack_head, &head, procno));
}

/*
 * Total size of a role's large in-flight write sets. Read without locks, so it
 * may be slightly stale.
 */
static uint64
bytes_of_role(Oid role)
{
	uint64		bytes = 0;

	for (int i = 0; i < MaxBackends; i++)
	{
		const volatile NodeSlot *slot = &node_shared->slots[i];

		if (slot->role == role)
			bytes += node_slot_bytes(slot);
	}
	return bytes;
}

static bool
mailbox_exceeds(uint64 used, Size len, int limit_mb, const char *setting, char message[NODE_MESSAGE_LEN])
{
	if (used == 0 || used + len <= (uint64) limit_mb * 1024 * 1024)
		return false;
	snprintf(message, NODE_MESSAGE_LEN, "%s is %d MB; " UINT64_FORMAT " MB are in flight, and this one has %zu MB.",
			 setting, limit_mb, used >> 20, len >> 20);
	return true;
}

/*
 * Admission control for large write sets. If every session had one of
 * quorum.max_transaction_size in flight they would not fit in memory, and one
 * role must not starve the others. A lone write set is always admitted.
 * Concurrent callers can each overshoot the limits by one write set, which is
 * harmless.
 */
static bool
has_room(Size len, char message[NODE_MESSAGE_LEN])
{
	uint64		used = pg_atomic_read_u64(&node_shared->payload_bytes);

	if (len <= NODE_INLINE_SIZE || mailbox_exceeds(used, len, quorum_max_write_sets_mb, "quorum.max_write_sets", message))
		return len <= NODE_INLINE_SIZE;
	return !mailbox_exceeds(used, len, quorum_max_write_sets_per_role_mb, "quorum.max_write_sets_per_role", message) ||
		!mailbox_exceeds(bytes_of_role(GetSessionUserId()), len, quorum_max_write_sets_per_role_mb,
						 "quorum.max_write_sets_per_role", message);
}

void
node_post(NodeRequestKind kind, RaftXactId xact_id, const NodePart *parts, int nparts, Size len,
		  bool apply_worker_commits)
{
	uint32		procno = compat_my_procno();
	NodeSlot   *slot = &node_shared->slots[procno];
	dsa_pointer large = InvalidDsaPointer;
	dsm_segment *mapping = NULL;
	char	   *dest = slot->small;
	int64		posted_us = node_monotonic_us();

	Assert(slot->state == SLOT_FREE);
	node_note_client();			/* its statement may have begun long ago */
	if (len > NODE_INLINE_SIZE)
		dest = node_payload_allocate(len, &large, &mapping);
	for (int i = 0; i < nparts; i++)
	{
		if (parts[i].len > 0)
			memcpy(dest, parts[i].data, parts[i].len);
		dest += parts[i].len;
	}
	NODE_ASSERT(len > NODE_INLINE_SIZE || dest == slot->small + len);
	node_payload_unmap(mapping);

	SpinLockAcquire(&slot->mutex);
	slot->kind = kind;
	slot->apply_worker_commits = apply_worker_commits;
	slot->xact_id = xact_id;
	slot->len = len;
	slot->role = GetSessionUserId();
	slot->large = large;
	slot->sqlstate = 0;
	slot->answer.verdict = 0;
	slot->parked = false;
	slot->posted_us = posted_us;
	slot->state = SLOT_POSTED;
	SpinLockRelease(&slot->mutex);

	pg_memory_barrier();
	push_on_stack(procno);

	/*
	 * Only proposals that commit in order are batched; others are due at
	 * once.
	 */
	node_gather(kind == NODE_REQ_PROPOSE && !apply_worker_commits);
	if (node_round_is_due())
		node_wake_proc(pg_atomic_read_u32(&node_shared->raft_proc));
}

/* Withdraw the post, unless the worker has already taken it. */
bool
node_post_withdraw(void)
{
	NodeSlot   *slot = &node_shared->slots[compat_my_procno()];
	bool		done = false;

	SpinLockAcquire(&slot->mutex);
	if (slot->state == SLOT_POSTED)
	{
		slot->state = SLOT_ANSWERED;	/* the caller frees it */
		done = true;
	}
	SpinLockRelease(&slot->mutex);
	return done;
}

static bool
node_answered(const NodeSlot *slot)
{
	NodeSlotState state = *(volatile const NodeSlotState *) &slot->state;

	return state == SLOT_ANSWERED || state == SLOT_DECIDED;
}

static NodeVerdict
mailbox_propose(RaftXactId xact_id, const NodePart *parts, int nparts, bool apply_worker_commits,
				bool (*must_abort) (void), NodeAnswer *answer)
{
	NodeSlot   *slot = &node_shared->slots[compat_my_procno()];
	Size		len = 0;
	int64		deadline_us = 0;
	bool		in_doubt = false;
	bool		canceled = false;

	memset(answer, 0, offsetof(NodeAnswer, message) + 1);
	if (!member_may(NEED_MEMBERSHIP))
		return answer->verdict = NODE_NOT_MEMBER;
	for (int i = 0; i < nparts; i++)
		len += parts[i].len;
	if (len > NODE_MAX_PAYLOAD)
		return answer->verdict = NODE_TOO_LARGE;
	node_require(NEED_TABLES);
	if (!has_room(len, answer->message))
		return answer->verdict = NODE_NO_ROOM;
	if (quorum_commit_timeout_ms > 0)
		deadline_us = node_monotonic_us() + (int64) quorum_commit_timeout_ms * 1000;

	node_post(NODE_REQ_PROPOSE, xact_id, parts, nparts, len, apply_worker_commits);

	while (!node_answered(slot))
	{
		NodeVerdict taken_back = 0;

		if (ProcDiePending)
			taken_back = NODE_UNAVAILABLE;
		else if (must_abort && must_abort())
			taken_back = NODE_APPLY_CONFLICT;
		else if (QueryCancelPending)
			taken_back = NODE_WITHDRAWN;

		if (taken_back != 0 && node_post_withdraw())
		{
			answer->verdict = taken_back;
			break;
		}
		if (ProcDiePending)
			in_doubt = true;
		else if (taken_back == NODE_APPLY_CONFLICT && member_is(MEMBER_SYNCING))
		{
			/*
			 * Deadlock: table sync waits for our locks, and the verdict for
			 * table sync.
			 */
			in_doubt = true;
			strlcpy(answer->message, "this member's tables are being replaced by a table sync",
					sizeof(answer->message));
		}
		else if (InterruptPending)
			writer_check_commit_interrupts();
		if (taken_back == NODE_WITHDRAWN && !canceled)
		{
			/* Too late to withdraw; the verdict is usually imminent. */
			canceled = true;
			deadline_us = node_monotonic_us() + CANCEL_PATIENCE_US;
		}

		if (!in_doubt && !node_sleep_until(deadline_us, QUORUM_WAIT_COMMIT))
		{
			if (node_post_withdraw())
			{
				answer->verdict = NODE_UNAVAILABLE;
				break;
			}
			in_doubt = true;
		}
		if (in_doubt && taken_back != NODE_APPLY_CONFLICT && writer_prolongs_commit(&deadline_us))
			in_doubt = false;
		if (in_doubt && !node_answered(slot))
		{
			/*
			 * The worker keeps proposing it; if it commits, the apply worker
			 * applies it.
			 */
			answer->verdict = NODE_UNKNOWN;
			node_commit_order_abandon();
			return answer->verdict;
		}
	}

	if (slot->state == SLOT_DECIDED)
		memcpy(answer, &slot->answer, offsetof(NodeAnswer, message));	/* it has none */
	else if (answer->verdict == 0)
		*answer = slot->answer;
	if (DsaPointerIsValid(slot->large))
	{
		dsa_pointer large = slot->large;

		slot->large = InvalidDsaPointer;
		node_payload_free(large, slot->len);
	}
	Assert(answer->verdict != 0);
	Assert(answer->verdict != NODE_COMMITTED || answer->index != 0);
	if (answer->verdict == NODE_COMMITTED)
		flow_control_charge(answer->index, len);
	if (answer->verdict != NODE_COMMITTED || apply_worker_commits)
	{
		SpinLockAcquire(&slot->mutex);
		slot->state = SLOT_FREE;
		SpinLockRelease(&slot->mutex);
	}
	return answer->verdict;
}

NodeVerdict
node_propose(RaftXactId xact_id, const NodePart *parts, int nparts,
			 bool (*must_abort) (void), NodeAnswer *answer)
{
	return mailbox_propose(xact_id, parts, nparts, false, must_abort, answer);
}

NodeVerdict
node_submit(RaftXactId xact_id, const NodePart *parts, int nparts,
			bool (*must_abort) (void), NodeAnswer *answer)
{
	return mailbox_propose(xact_id, parts, nparts, true, must_abort, answer);
}

bool
node_send_off(RaftXactId xact_id, const NodePart *parts, int nparts, int64 patience_us)
{
	NodeSlot   *slot = &node_shared->slots[compat_my_procno()];
	int64		deadline_us = node_monotonic_us() + patience_us;
	NodeSlotState state;
	Size		len = 0;

	if (!member_may(NEED_MEMBERSHIP))
		return false;
	for (int i = 0; i < nparts; i++)
		len += parts[i].len;
	node_post(NODE_REQ_PROPOSE, xact_id, parts, nparts, len, true);
	for (;;)
	{
		state = *(volatile const NodeSlotState *) &slot->state;
		if (state != SLOT_POSTED && state != SLOT_TAKING)
			break;
		if (node_monotonic_us() > deadline_us)
			break;
		node_nap(200);			/* the worker does not set our latch on taking
								 * it */
	}
	/* If it was taken the worker keeps proposing it; otherwise withdraw it. */
	if (state == SLOT_POSTED && !node_post_withdraw())
		state = SLOT_TAKEN;
	node_commit_order_abandon();
	return state != SLOT_POSTED;
}

/* With `interrupted`, an interrupt sets that flag and ends the wait, instead of being processed. */
static void
post_and_wait(NodeRequestKind kind, NodePart part, int64 deadline_us, bool *interrupted,
			  NodeAnswer *answer, int *sqlstate)
{
	const NodeSlot *slot = &node_shared->slots[compat_my_procno()];
	const QuorumWait why = kind == NODE_REQ_APPLIED ? QUORUM_WAIT_MEMBERS_APPLY : QUORUM_WAIT_OTHER;
	RaftXactId	xact_id = {0};

	/* Use node 0, so that this id can never match an entry in the log. */
	xact_id.counter = pg_atomic_fetch_add_u64(&node_shared->xact_id_counter, 1) + 1;
	memset(answer, 0, sizeof(*answer));
	*sqlstate = 0;
	node_post(kind, xact_id, &part, 1, part.len, false);
	while (!node_answered(slot))
	{
		if (interrupted != NULL && (ProcDiePending || QueryCancelPending))
			*interrupted = true;
		if ((interrupted != NULL && *interrupted) || !node_sleep_until(deadline_us, why))
		{
			answer->verdict = node_post_withdraw() ? NODE_UNAVAILABLE : NODE_UNKNOWN;
			break;
		}
		if (interrupted == NULL)
			CHECK_FOR_INTERRUPTS();
	}
	if (answer->verdict == 0)
	{
		*answer = slot->answer;
		*sqlstate = slot->sqlstate;
	}
	node_commit_order_abandon();	/* frees the slot and the payload */
}

/*
 * Send the worker a request other than a proposal (create, join, ...).
 * Interrupts are processed normally. The caller reports the returned SQLSTATE
 * with answer->message.
 */
NodeVerdict
node_request(NodeRequestKind kind, const void *data, Size len, int timeout_ms,
			 NodeAnswer *answer, int *sqlstate)
{
	const NodePart part = {data, len};

	PG_TRY();
	{
		const int64 deadline_us = timeout_ms > 0 ?
			node_monotonic_us() + (int64) timeout_ms * 1000 : 0;

		post_and_wait(kind, part, deadline_us, NULL, answer, sqlstate);
	}
	PG_CATCH();
	{
		node_commit_order_abandon();
		PG_RE_THROW();
	}
	PG_END_TRY();
	return answer->verdict;
}

NodeVerdict
node_request_held(NodeRequestKind kind, const void *data, Size len, int64 deadline_us,
				  bool *interrupted, NodeAnswer *answer)
{
	const NodePart part = {data, len};
	int			sqlstate;

	Assert(len <= NODE_INLINE_SIZE);	/* nothing is allocated */

	*interrupted = false;
	post_and_wait(kind, part, deadline_us, interrupted, answer, &sqlstate);
	return answer->verdict;
}

/* ---------- for those who wait by themselves (mailbox.h) ---------- */

bool
node_has_post(void)
{
	return node_shared->slots[compat_my_procno()].state != SLOT_FREE;
}

bool
node_post_is_parked(void)
{
	return *(volatile bool *) &node_shared->slots[compat_my_procno()].parked;
}

const NodeAnswer *
node_post_answer(void)
{
	const NodeSlot *slot = &node_shared->slots[compat_my_procno()];

	return node_answered(slot) ? &slot->answer : NULL;
}

bool
node_awaited_post(int procno, RaftXactId *xact_id)
{
	NodeSlot   *slot = &node_shared->slots[procno];
	bool		waits;

	/* most are not in use */
	if (*(volatile NodeSlotState *) &slot->state != SLOT_TAKEN)
		return false;
	SpinLockAcquire(&slot->mutex);
	waits = slot->state == SLOT_TAKEN;
	*xact_id = slot->xact_id;
	SpinLockRelease(&slot->mutex);
	return waits;
}

void
node_wake_raft(void)
{
	node_wake_proc(pg_atomic_read_u32(&node_shared->raft_proc));
}
