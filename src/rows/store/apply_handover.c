/*-------------------------------------------------------------------------
 *
 * apply_handover.c
 *		Shared memory between the apply worker and ahead sessions
 *		(apply_ahead.c).
 *
 * One slot for each ahead session, all under one spinlock. The session takes
 * the slot, moves it from LOCKING to APPLYING, and frees it when its
 * transaction has ended. The apply worker moves it from APPLYING to COMMIT, PREPARE or
 * CANCELED, and does not touch the entry until the slot is free. The applied
 * index then shows whether the session has committed, also to an apply worker
 * that was restarted meanwhile. A crash frees all slots and rolls back their
 * transactions.
 *
 * A parallel apply worker keeps its slot, IDLE instead of free. The apply
 * worker of the same database moves it from IDLE to APPLYING, for an entry that
 * it has not reached yet.
 *
 * If the origin asks this member again, the new session takes the slot from the
 * process that has it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/spin.h"

#include "lib/shared_part.h"
#include "rows/store/apply_handover.h"

#define HANDOVER_SLOTS	32

typedef struct HandoverSlot
{
	HandoverState state;
	RaftXactId	xact_id;
	PGPROC	   *proc;
	uint64		index;
	TimestampTz commit_time;
} HandoverSlot;

typedef struct HandoverShared
{
	slock_t		mutex;
	HandoverSlot slots[HANDOVER_SLOTS];
} HandoverShared;

static HandoverShared *shared = NULL;
static HandoverSlot *my_slot = NULL;	/* of the current transaction */
static HandoverSlot *worker_slot = NULL;
static bool is_declined = false;	/* in the current transaction */

void
handover_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum handover", sizeof(HandoverShared)))
		return;
	SpinLockInit(&shared->mutex);
}

/* The caller holds the mutex. */
static HandoverSlot *
handover_slot_of(RaftXactId xact_id)
{
	for (int i = 0; i < HANDOVER_SLOTS; i++)
		if (shared->slots[i].state > HANDOVER_IDLE && raft_xact_id_equal(shared->slots[i].xact_id, xact_id))
			return &shared->slots[i];
	return NULL;
}

/* A slot in this state that is free, or whose process is connected to our database. */
static HandoverSlot *
handover_slot_in(HandoverState state)
{
	for (int i = 0; i < HANDOVER_SLOTS; i++)
		if (shared->slots[i].state == state && (state == HANDOVER_FREE || shared->slots[i].proc->databaseId == MyDatabaseId))
			return &shared->slots[i];
	return NULL;
}

/* ---------- the ahead session ---------- */

void
handover_register(RaftXactId xact_id)
{
	HandoverSlot *slot;
	PGPROC	   *predecessor = NULL;

	Assert(my_slot == NULL);
	SpinLockAcquire(&shared->mutex);
	slot = handover_slot_of(xact_id);
	if (slot == NULL)
		slot = handover_slot_in(HANDOVER_FREE);
	else if (slot->state == HANDOVER_APPLYING && slot->index == 0)
		predecessor = slot->proc;
	else
		slot = NULL;
	if (slot != NULL)
		*slot = (HandoverSlot)
	{
		.state = HANDOVER_LOCKING,.xact_id = xact_id,.proc = MyProc
	};
	SpinLockRelease(&shared->mutex);
	if (slot == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_TRANSACTION_ROLLBACK),
				 errmsg("too many transactions are being applied ahead of the log")));
	my_slot = slot;
	if (predecessor != NULL)
		SetLatch(&predecessor->procLatch);
	node_wake_apply();
}

bool
handover_is_registered(void)
{
	return my_slot != NULL;
}

static void
handover_set_state(HandoverState state)
{
	SpinLockAcquire(&shared->mutex);
	if (my_slot->proc == MyProc)
		my_slot->state = state;
	SpinLockRelease(&shared->mutex);
	node_wake_apply();
}

void
handover_locked(void)
{
	Assert(my_slot != NULL);
	Assert(my_slot->state == HANDOVER_LOCKING); /* only we move it on from there */
	handover_set_state(HANDOVER_APPLYING);
}

void
handover_decline(void)
{
	Assert(my_slot != NULL);
	is_declined = true;
}

HandoverState
handover_state(uint64 *index, TimestampTz *commit_time)
{
	HandoverState state;

	Assert(my_slot != NULL);
	SpinLockAcquire(&shared->mutex);
	state = my_slot->proc == MyProc ? my_slot->state : HANDOVER_CANCELED;
	*index = my_slot->index;
	*commit_time = my_slot->commit_time;
	SpinLockRelease(&shared->mutex);
	Assert(state >= HANDOVER_APPLYING);
	Assert(state != HANDOVER_COMMIT || *index != 0);
	return is_declined && state != HANDOVER_APPLYING ? HANDOVER_CANCELED : state;
}

void
handover_unregister(void)
{
	if (my_slot != NULL)
		handover_set_state(my_slot == worker_slot ? HANDOVER_IDLE : HANDOVER_FREE);
	my_slot = NULL;
	is_declined = false;
}

/* ---------- a parallel worker ---------- */

/* Runs after the abort of an open transaction. */
static void
handover_at_exit(int code, Datum arg)
{
	my_slot = worker_slot;
	worker_slot = NULL;
	handover_unregister();
}

bool
handover_offer(void)
{
	Assert(worker_slot == NULL);
	on_shmem_exit(handover_at_exit, (Datum) 0);
	SpinLockAcquire(&shared->mutex);
	worker_slot = handover_slot_in(HANDOVER_FREE);
	if (worker_slot != NULL)
		*worker_slot = (HandoverSlot)
	{
		.state = HANDOVER_IDLE,.proc = MyProc
	};
	SpinLockRelease(&shared->mutex);
	return worker_slot != NULL;
}

bool
handover_take(RaftXactId *xact_id, uint64 *index)
{
	Assert(worker_slot != NULL);
	Assert(my_slot == NULL);
	SpinLockAcquire(&shared->mutex);
	if (worker_slot->state != HANDOVER_IDLE)
		my_slot = worker_slot;
	*xact_id = worker_slot->xact_id;
	*index = worker_slot->index;
	SpinLockRelease(&shared->mutex);
	return my_slot != NULL;
}

/* ---------- the apply worker ---------- */

bool
handover_assign(RaftXactId xact_id, uint64 index)
{
	HandoverSlot *slot;
	PGPROC	   *proc = NULL;

	Assert(index > node_applied_index() + 1);	/* we keep the next entry */
	SpinLockAcquire(&shared->mutex);
	slot = handover_slot_in(HANDOVER_IDLE);
	if (slot != NULL && handover_slot_of(xact_id) == NULL)
	{
		slot->state = HANDOVER_APPLYING;
		slot->xact_id = xact_id;
		slot->index = index;
		proc = slot->proc;
	}
	SpinLockRelease(&shared->mutex);
	if (proc != NULL)
		SetLatch(&proc->procLatch);
	return proc != NULL;
}

HandoverState
handover_find(RaftXactId xact_id, PGPROC **proc)
{
	HandoverSlot *slot;
	HandoverState state;

	SpinLockAcquire(&shared->mutex);
	slot = handover_slot_of(xact_id);
	state = slot ? slot->state : HANDOVER_FREE;
	if (slot != NULL && proc != NULL)
		*proc = slot->proc;
	SpinLockRelease(&shared->mutex);
	return state;
}

bool
handover_decide(RaftXactId xact_id, HandoverState decision, uint64 index, TimestampTz commit_time)
{
	HandoverSlot *slot;
	PGPROC	   *proc = NULL;

	/* All earlier entries are committed here; this one too, if we are called again. */
	Assert(index <= node_applied_index() + 1);
	SpinLockAcquire(&shared->mutex);
	slot = handover_slot_of(xact_id);
	if (slot != NULL && slot->state == HANDOVER_APPLYING)
	{
		slot->state = decision;
		slot->index = index;
		slot->commit_time = commit_time;
		proc = slot->proc;
	}
	SpinLockRelease(&shared->mutex);
	if (proc != NULL)
		SetLatch(&proc->procLatch);
	return slot != NULL;
}
