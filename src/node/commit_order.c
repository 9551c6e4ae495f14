/*-------------------------------------------------------------------------
 *
 * commit_order.c
 *		Commit order: entries commit on each server strictly in log order.
 *
 * For each newly committed entry, the Raft worker records its owner (a waiting
 * session, or the apply worker) and then publishes the commit index. The
 * process that finishes entry i wakes the owner of i + 1, and the publisher
 * wakes the owner of applied + 1. Each side stores before it loads, with a
 * full barrier in between, so at least one sees the other and no wakeup is
 * lost.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/proc.h"

#include "compat.h"
#include "node/databases/apply_turn.h"
#include "node/shared_state.h"
#include "node/writer/writer.h"

static inline pg_atomic_uint32 *
owner_of(uint64 index)
{
	return &node_shared->owner[index % NODE_COMMIT_ORDER_RING];
}

static void
wake_owner(uint64 index)
{
	uint32		owner = pg_atomic_read_u32(owner_of(index));

	node_wake_proc(owner ? owner : pg_atomic_read_u32(&node_shared->apply_proc));
}

/* ---------- the Raft worker's side ---------- */

/*
 * Entry `index` is committed. If the session that posted xact_id is still
 * waiting in its slot, make it the owner, unless it asked for the apply worker
 * to commit it. detail becomes NodeAnswer.conflict_index, a lock's fencing
 * token.
 */
bool
node_commit_order_give(int procno, RaftXactId xact_id, uint64 index, uint64 rows_index, RaftTimestamp timestamp,
					   uint64 detail, bool *there)
{
	NodeSlot   *slot = &node_shared->slots[procno];
	bool		taken = false;
	bool		answered = false;

	/* owners are recorded before an entry is published, never after */
	NODE_ASSERT(procno >= 0 && procno < MaxBackends);
	NODE_ASSERT(index > pg_atomic_read_u64(&node_shared->commit_index));

	SpinLockAcquire(&slot->mutex);
	if (slot->state == SLOT_TAKEN && raft_xact_id_equal(slot->xact_id, xact_id))
	{
		slot->answer.verdict = NODE_COMMITTED;
		slot->answer.index = index;
		slot->answer.rows_index = rows_index;
		slot->answer.timestamp = timestamp;
		slot->answer.conflict_index = detail;
		*there = true;
		if (slot->apply_worker_commits)
		{
			slot->state = SLOT_ANSWERED;
			answered = true;
		}
		else
		{
			slot->state = SLOT_DECIDED;
			pg_atomic_write_u32(owner_of(index), procno + 1);
			taken = true;
		}
	}
	SpinLockRelease(&slot->mutex);
	if (answered)
		node_wake_proc(procno + 1);
	return taken;
}

/*
 * Publish entries first..last. The caller has recorded their owners with
 * node_commit_order_give(), or cleared the ring for the apply worker's.
 */
void
node_publish_commit(uint64 first, uint64 last)
{
	NODE_ASSERT(first <= last);
	NODE_ASSERT(last <= pg_atomic_read_u64(&node_shared->applied_index) + NODE_COMMIT_ORDER_RING);
	Assert(pg_atomic_read_u64(&node_shared->commit_index) == first - 1);

	pg_write_barrier();
	pg_atomic_write_u64(&node_shared->commit_index, last);
	pg_memory_barrier();
}

/* Entries from `first` on were published: wake the owner of the next one, if it is among them. */
void
node_wake_next_owner(uint64 first)
{
	uint64		next = pg_atomic_read_u64(&node_shared->applied_index) + 1;

	if (next < first || next > pg_atomic_read_u64(&node_shared->commit_index))
		return;
	pg_read_barrier();
	wake_owner(next);
}

/*
 * Deliver a final answer other than "committed". The slot may have been
 * reused.
 */
void
node_answer_slot(int procno, RaftXactId xact_id, const NodeAnswer *answer, int sqlstate)
{
	NodeSlot   *slot = &node_shared->slots[procno];
	bool		answered = false;

	NODE_ASSERT(procno >= 0 && procno < MaxBackends);

	SpinLockAcquire(&slot->mutex);
	if (slot->state == SLOT_TAKEN && raft_xact_id_equal(slot->xact_id, xact_id))
	{
		slot->answer = *answer;
		slot->sqlstate = sqlstate;
		slot->state = SLOT_ANSWERED;
		answered = true;
	}
	SpinLockRelease(&slot->mutex);
	if (answered)
		node_wake_proc(procno + 1);
}

/* ---------- the session's side ---------- */

/* Each entry commits once. Only a table sync moves the applied index otherwise. */
static inline bool
is_unapplied(uint64 index)
{
	return pg_atomic_read_u64(&node_shared->applied_index) < index ||
		member_is(MEMBER_SYNCING);
}

/* What this process announced by node_commit_order_committing and has not finished. */
static uint64 announced_index = 0;

static inline NodeSlot *
my_slot(void)
{
	return &node_shared->slots[compat_my_procno()];
}

bool
node_commit_order_wait(uint64 index, bool (*must_abort) (void))
{
	int64		deadline_us = quorum_commit_timeout_ms == 0 ? 0 :
		node_monotonic_us() + (int64) quorum_commit_timeout_ms * 1000;

	/*
	 * no other process commits this entry here, so the applied index cannot
	 * pass it
	 */
	NODE_ASSERT(my_slot()->state == SLOT_DECIDED && my_slot()->answer.index == index);
	Assert(is_unapplied(index));

	for (;;)
	{
		if (pg_atomic_read_u64(&node_shared->applied_index) == index - 1)
			return true;
		if (must_abort && must_abort())
			return false;
		if ((ProcDiePending || QueryCancelPending || !node_sleep_until(deadline_us, QUORUM_WAIT_COMMIT)) &&
			!writer_prolongs_commit(&deadline_us))
			return false;
		if (InterruptPending && !ProcDiePending)
			writer_check_commit_interrupts();
	}
}

/* Which transaction entry `index` is, and how much older the one with its rows. An older entry may be there. */
static void
record_commit(uint64 index, FullTransactionId xid, int32 rows_age)
{
	NodeCommit *commit = &node_shared->commits[index % NODE_COMMIT_ORDER_RING];

	pg_atomic_write_u64(&commit->index, 0);
	pg_write_barrier();
	pg_atomic_write_u64(&commit->first, pg_atomic_read_u64(&node_shared->applied_index) + 1);
	pg_atomic_write_u64(&commit->xid, U64FromFullTransactionId(xid));
	pg_atomic_write_u64(&commit->rows_xid, U64FromFullTransactionId(xid) - rows_age);
	pg_write_barrier();
	pg_atomic_write_u64(&commit->index, index);
}

/* Advance over entries first..last, which have no effect on the tables. */
void
node_commit_order_passed(uint64 first, uint64 last)
{
	NODE_ASSERT(first <= last && last - first < NODE_COMMIT_ORDER_RING);

	/* The apply worker's batches are too small to lap the ring. */
	for (uint64 i = first; i <= last; i++)
		record_commit(i, InvalidFullTransactionId, 0);
	node_commit_order_done(last);
}

bool
node_commit_is_empty(uint64 index)
{
	NodeCommit *commit = &node_shared->commits[index % NODE_COMMIT_ORDER_RING];
	uint64		xid;

	if (pg_atomic_read_u64(&commit->index) != index)
		return false;
	pg_read_barrier();
	xid = pg_atomic_read_u64(&commit->xid);
	pg_read_barrier();
	return xid == 0 && pg_atomic_read_u64(&commit->index) == index;
}

/* See node.h. */
bool
node_commit_xid(uint64 index, FullTransactionId *xid)
{
	NodeCommit *commit = &node_shared->commits[index % NODE_COMMIT_ORDER_RING];

	if (pg_atomic_read_u64(&commit->index) != index)
		return false;
	pg_read_barrier();
	*xid = FullTransactionIdFromU64(pg_atomic_read_u64(&commit->rows_xid));
	pg_read_barrier();
	return pg_atomic_read_u64(&commit->index) == index && FullTransactionIdIsValid(*xid);
}

/* See node.h. */
bool
node_commit_covers(uint64 index, uint64 *first, FullTransactionId *xid)
{
	NodeCommit *commit = &node_shared->commits[index % NODE_COMMIT_ORDER_RING];

	if (pg_atomic_read_u64(&commit->index) != index)
		return false;
	pg_read_barrier();
	*first = pg_atomic_read_u64(&commit->first);
	*xid = FullTransactionIdFromU64(pg_atomic_read_u64(&commit->xid));
	pg_read_barrier();
	return pg_atomic_read_u64(&commit->index) == index && FullTransactionIdIsValid(*xid);
}

/* See node.h. */
void
node_unpublish_after(uint64 last)
{
	if (pg_atomic_read_u64(&node_shared->commit_index) > last)
		pg_atomic_write_u64(&node_shared->commit_index, last);
}

uint64
node_committing_index(void)
{
	return Max(pg_atomic_read_u64(&node_shared->committing_index),
			   pg_atomic_read_u64(&node_shared->applied_index));
}

uint64
node_start_index(void)
{
	return pg_atomic_read_u64(&node_shared->start_index);
}

void
node_commit_order_committing(uint64 index, TransactionId xid, FullTransactionId completing_xid)
{
	NODE_ASSERT(is_unapplied(index));
	if (announced_index == index)
		return;
	record_commit(index, completing_xid, (int32) (XidFromFullTransactionId(completing_xid) - xid));
	pg_atomic_write_u32(&node_shared->committing_xid, xid);
	pg_write_barrier();
	announced_index = index;
	pg_atomic_write_u64(&node_shared->committing_index, index);
	/* no process may see the commit before the announcement */
	pg_memory_barrier();
}

bool
node_commit_order_begins_second(int64 second)
{
	bool		is_new = second != node_shared->committed_second;

	node_shared->committed_second = second;
	return is_new;
}

void
node_commit_order_done(uint64 index)
{
	NodeSlot   *slot = my_slot();

	NODE_ASSERT(is_unapplied(index));
	announced_index = 0;
	pg_atomic_write_u64(&node_shared->applied_index, index);
	pg_memory_barrier();
	pg_atomic_write_u32(&node_shared->committing_xid, InvalidTransactionId);
	if (pg_atomic_read_u64(&node_shared->commit_index) > index)
		wake_owner(index + 1);
	node_wake_waiters(index);
	if (pg_atomic_read_u64(&node_shared->applied_wanted) <= index || node_round_is_due())
		node_wake_proc(pg_atomic_read_u32(&node_shared->raft_proc));

	if (slot->state == SLOT_DECIDED)
	{
		SpinLockAcquire(&slot->mutex);
		slot->state = SLOT_FREE;
		SpinLockRelease(&slot->mutex);
	}
}

/*
 * Give up whatever this process has posted or owns. Idempotent. A decided
 * entry passes to the apply worker.
 */
void
node_commit_order_abandon(void)
{
	NodeSlot   *slot;
	uint64		index = 0;
	dsa_pointer large = InvalidDsaPointer;
	Size		len;

	if (node_shared == NULL || MyProc == NULL)
		return;
	if (announced_index != 0)
	{
		/* aborted after all: let node_snapshot_index() go on */
		announced_index = 0;
		pg_atomic_write_u64(&node_shared->committing_index, 0);
	}
	slot = my_slot();
	if (slot->state == SLOT_FREE)
		return;

	for (;;)
	{
		SpinLockAcquire(&slot->mutex);
		if (slot->state != SLOT_TAKING)
			break;
		SpinLockRelease(&slot->mutex);
		node_nap(100);			/* the worker is copying our payload */
	}
	if (slot->state == SLOT_DECIDED)
		index = slot->answer.index;
	large = slot->large;
	len = slot->len;
	slot->large = InvalidDsaPointer;
	slot->state = SLOT_FREE;
	SpinLockRelease(&slot->mutex);

	if (DsaPointerIsValid(large))
		node_payload_free(large, len);
	if (index != 0)
	{
		pg_atomic_write_u32(owner_of(index), 0);
		pg_memory_barrier();
		if (pg_atomic_read_u64(&node_shared->applied_index) == index - 1)
			node_wake_proc(pg_atomic_read_u32(&node_shared->apply_proc));
	}
}

/* ---------- the apply worker's side ---------- */

void
node_apply_ready(uint64 applied_index)
{
	/*
	 * Never move backwards: if the apply worker was restarted, sessions may
	 * have committed since it read the origin.
	 */
	if (pg_atomic_read_u64(&node_shared->applied_index) < applied_index)
	{
		pg_atomic_write_u64(&node_shared->start_index, applied_index);
		pg_atomic_write_u64(&node_shared->applied_index, applied_index);
	}
	if (pg_atomic_read_u64(&node_shared->commit_index) < applied_index)
		pg_atomic_write_u64(&node_shared->commit_index, applied_index);
	apply_turn_ready();
	node_apply_detail(NULL);
	pg_memory_barrier();
	member_set_apply_ready(true);
	node_wake_waiters(pg_atomic_read_u64(&node_shared->applied_index));
	node_wake_proc(pg_atomic_read_u32(&node_shared->raft_proc));
}

void
node_apply_not_ready(const char *reason)
{
	member_set_apply_ready(false);
	node_apply_busy(0);
	node_apply_detail(reason);
	node_wake_proc(pg_atomic_read_u32(&node_shared->raft_proc));
}

void
node_apply_detail(const char *reason)
{
	node_apply_trouble(0, reason);
}

void
node_apply_trouble(MemberCauses causes, const char *reason)
{
	LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
	member_set_causes(CAUSES_OF_APPLY_WORKER, causes);
	strlcpy(node_shared->apply_detail, reason ? reason : "",
			sizeof(node_shared->apply_detail));
	LWLockRelease(node_shared->status_lock);
}

void
node_apply_stopped(uint64 index, const char *reason)
{
	node_apply_stopped_by(index, 0, reason);
}

void
node_apply_stopped_by(uint64 index, MemberCauses causes, const char *reason)
{
	node_apply_trouble(causes, reason);
	if (member_set_stopped(index))
		node_wake_proc(pg_atomic_read_u32(&node_shared->raft_proc));
}

void
node_set_flushed_index(uint64 index)
{
	/* The log up to here may be truncated, so it must have been applied. */
	NODE_ASSERT(index <= pg_atomic_read_u64(&node_shared->applied_index));
	pg_atomic_write_u64(&node_shared->flushed_index, index);
}

void
node_log_suspect(uint64 index)
{
	pg_atomic_write_u64(&node_shared->suspect_index, index);
	node_wake_proc(pg_atomic_read_u32(&node_shared->raft_proc));
}

bool
node_apply_next(uint64 *index)
{
	uint64		next = pg_atomic_read_u64(&node_shared->applied_index) + 1;

	if (next > pg_atomic_read_u64(&node_shared->commit_index))
		return false;
	pg_read_barrier();
	if (pg_atomic_read_u32(owner_of(next)) != 0)
		return false;
	*index = next;
	return true;
}

uint64
node_neglected_entry(void)
{
	uint64		index;

	return pg_atomic_read_u64(&node_shared->apply_busy_index) == 0 && node_apply_next(&index) ?
		index : 0;
}

uint64
node_apply_run_end(uint64 first, uint64 limit)
{
	uint64		commit = pg_atomic_read_u64(&node_shared->commit_index);
	uint64		last = first;

	pg_read_barrier();
	while (last < limit && last < commit &&
		   pg_atomic_read_u32(owner_of(last + 1)) == 0)
		last++;
	return last;
}

void
node_apply_busy(uint64 index)
{
	if (index == 0)
	{
		if (apply_turn_is_mine())
			pg_atomic_write_u64(&node_shared->apply_busy_index, 0);
		return;
	}
	apply_turn_take();
	pg_atomic_write_u64(&node_shared->apply_busy_since_us, node_monotonic_us());
	pg_write_barrier();
	pg_atomic_write_u64(&node_shared->apply_busy_index, index);
}

bool
node_apply_is_busy(void)
{
	return pg_atomic_read_u64(&node_shared->apply_busy_index) != 0;
}
