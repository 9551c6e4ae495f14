/*-------------------------------------------------------------------------
 *
 * apply_handover.c
 *		Shared memory between the apply worker and ahead sessions (apply_ahead.c).
 *
 * One slot for each ahead session, all under one spinlock. The session takes the
 * slot, moves it from LOCKING to APPLYING, and frees it when its transaction has
 * ended. The apply worker moves it from APPLYING to COMMIT or CANCELED, and does
 * not touch the entry until the slot is free. The applied index then shows whether
 * the session has committed, also to an apply worker that was restarted meanwhile.
 * A crash frees all slots and rolls back their transactions.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/shmem.h"
#include "storage/spin.h"

#include "apply/apply.h"
#include "apply/apply_ahead.h"

#define HANDOVER_SLOTS 16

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
static HandoverSlot *my_slot = NULL;

Size
handover_shmem_size(void)
{
	return MAXALIGN(sizeof(HandoverShared));
}

void
handover_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("pg_quorum handover", handover_shmem_size(), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(*shared));
	SpinLockInit(&shared->mutex);
}

/* The caller holds the mutex. */
static HandoverSlot *
handover_slot_of(RaftXactId xact_id)
{
	for (int i = 0; i < HANDOVER_SLOTS; i++)
		if (shared->slots[i].state != HANDOVER_FREE && raft_xact_id_equal(shared->slots[i].xact_id, xact_id))
			return &shared->slots[i];
	return NULL;
}

/* ---------- the ahead session ---------- */

void
handover_register(RaftXactId xact_id)
{
	HandoverSlot *slot = NULL;

	SpinLockAcquire(&shared->mutex);
	if (my_slot == NULL && handover_slot_of(xact_id) == NULL)
		for (int i = 0; i < HANDOVER_SLOTS && slot == NULL; i++)
			if (shared->slots[i].state == HANDOVER_FREE)
				slot = &shared->slots[i];
	if (slot != NULL)
		*slot = (HandoverSlot) {.state = HANDOVER_LOCKING, .xact_id = xact_id, .proc = MyProc};
	SpinLockRelease(&shared->mutex);
	if (slot == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("too many transactions are being applied ahead of the log")));
	my_slot = slot;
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
	my_slot->state = state;
	SpinLockRelease(&shared->mutex);
	node_wake_apply();
}

void
handover_locked(void)
{
	handover_set_state(HANDOVER_APPLYING);
}

HandoverState
handover_state(uint64 *index, TimestampTz *commit_time)
{
	HandoverState state;

	SpinLockAcquire(&shared->mutex);
	state = my_slot->state;
	*index = my_slot->index;
	*commit_time = my_slot->commit_time;
	SpinLockRelease(&shared->mutex);
	return state;
}

void
handover_unregister(void)
{
	if (my_slot != NULL)
		handover_set_state(HANDOVER_FREE);
	my_slot = NULL;
}

/* ---------- the apply worker ---------- */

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
handover_decide(RaftXactId xact_id, bool commit, uint64 index, TimestampTz commit_time)
{
	HandoverSlot *slot;
	PGPROC	   *proc = NULL;

	SpinLockAcquire(&shared->mutex);
	slot = handover_slot_of(xact_id);
	if (slot != NULL && slot->state == HANDOVER_APPLYING)
	{
		slot->state = commit ? HANDOVER_COMMIT : HANDOVER_CANCELED;
		slot->index = index;
		slot->commit_time = commit_time;
		proc = slot->proc;
	}
	SpinLockRelease(&shared->mutex);
	if (proc != NULL)
		SetLatch(&proc->procLatch);
	return slot != NULL;
}
