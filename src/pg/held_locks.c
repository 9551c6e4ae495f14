/*-------------------------------------------------------------------------
 *
 * held_locks.c
 *		See held_locks.h.
 *
 * Another process may move a lock from our fast-path slots to our lists in the
 * shared table. It clears the slot last, so we read the slots first.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/twophase.h"
#include "lib/ilist.h"
#include "miscadmin.h"
#include "port/pg_bitutils.h"
#include "storage/lock.h"
#include "storage/proc.h"

#include "compat.h"
#include "pg/held_locks.h"

/* As in lock.c: three bits for each slot, of which the first is AccessShareLock. */
#define SLOTS_PER_GROUP		16
#define BITS_PER_SLOT		3

static List *
held_add(List *held, Oid relid, LOCKMASK modes)
{
	HeldLock   *lock;

	if (relid < FirstNormalObjectId || modes == 0)
		return held;
	lock = palloc(sizeof(HeldLock));
	lock->relid = relid;
	lock->modes = modes;
	return lappend(held, lock);
}

static List *
in_fast_path(LOCKMASK wanted)
{
	List	   *held = NIL;

	for (int group = 0; group < compat_fast_path_groups(); group++)
	{
		uint64		bits = ((volatile uint64 *) compat_fast_path_bits(MyProc))[group];

		while (bits != 0)
		{
			int			slot = pg_rightmost_one_pos64(bits) / BITS_PER_SLOT;
			uint64		modes = (bits >> slot * BITS_PER_SLOT) % (1 << BITS_PER_SLOT);

			held = held_add(held, MyProc->fpRelId[group * SLOTS_PER_GROUP + slot], (LOCKMASK) (modes << AccessShareLock) & wanted);
			bits -= modes << slot * BITS_PER_SLOT;
		}
	}
	return held;
}

/* Its PROCLOCKs of this type. The caller makes sure that no other process removes them. */
static List *
in_shared_table(PGPROC *proc, LockTagType type)
{
	List	   *held = NIL;

	pg_read_barrier();
	for (int partition = 0; partition < NUM_LOCK_PARTITIONS; partition++)
	{
		/* PostgreSQL 15 has a SHM_QUEUE, whose layout is the same. */
		dlist_head *list = (dlist_head *) &proc->myProcLocks[partition];
		dlist_iter	iter;

		if (dlist_is_empty(list))
			continue;
		LWLockAcquire(LockHashPartitionLockByIndex(partition), LW_SHARED);
		dlist_foreach(iter, list)
		{
			PROCLOCK   *lock = (PROCLOCK *) ((char *) iter.cur - offsetof(PROCLOCK, procLink));

			if (lock->tag.myLock->tag.locktag_type == type)
				held = lappend(held, lock);
		}
		LWLockRelease(LockHashPartitionLockByIndex(partition));
	}
	return held;
}

List *
held_locks(LOCKMASK wanted)
{
	List	   *held = in_fast_path(wanted);

	foreach_ptr(const PROCLOCK, lock, in_shared_table(MyProc, LOCKTAG_RELATION))
	{
		held = held_add(held, lock->tag.myLock->tag.locktag_field2, lock->holdMask & wanted);
	}
	return held;
}

/* Of a lock that this process holds. */
static LOCALLOCK *
local_lock(const LOCKTAG *tag, LOCKMODE mode)
{
	LOCALLOCK  *local;

	(void) compat_lock_acquire_local(tag, mode, &local);
	(void) LockRelease(tag, mode, false);
	return local;
}

List *
held_locks_advisory(bool of_session)
{
	List	   *held = NIL;

	foreach_ptr(const PROCLOCK, lock, in_shared_table(MyProc, LOCKTAG_ADVISORY))
	{
		for (LOCKMODE mode = ShareLock; mode <= ExclusiveLock; mode++)
		{
			LOCALLOCK  *local = (lock->holdMask & LOCKBIT_ON(mode)) != 0 ? local_lock(&lock->tag.myLock->tag, mode) : NULL;

			for (int i = 0; local != NULL && i < local->numLockOwners; i++)
				if ((local->lockOwners[i].owner == NULL) == of_session)
					held = lappend(held, &local->tag);
		}
	}
	return held;
}

TransactionId
held_locks_prepared_blocker(const LOCKTAG *tag, LOCKMODE mode)
{
	const uint32 partition = LockHashPartition(LockTagHashCode(tag));
	TransactionId blocker = InvalidTransactionId;

	LWLockAcquire(TwoPhaseStateLock, LW_SHARED);	/* a PREPARE initializes the lists under it */
	LWLockAcquire(LockHashPartitionLockByIndex(partition), LW_SHARED);
	for (int i = 0; i < max_prepared_xacts; i++)
	{
		dlist_iter	iter;

		dlist_foreach(iter, (dlist_head *) &PreparedXactProcs[i].myProcLocks[partition])
		{
			const PROCLOCK *lock = (PROCLOCK *) ((char *) iter.cur - offsetof(PROCLOCK, procLink));

			if (memcmp(&lock->tag.myLock->tag, tag, sizeof(*tag)) == 0 && (lock->holdMask & GetLockTagsMethodTable(tag)->conflictTab[mode]) != 0)
				blocker = PreparedXactProcs[i].xid;
		}
	}
	LWLockRelease(LockHashPartitionLockByIndex(partition));
	LWLockRelease(TwoPhaseStateLock);
	return blocker;
}

static List *
add_prepared_locks(List *held, const PROCLOCK *proclock, LOCKMASK wanted)
{
	const LOCKTAG *tag = &proclock->tag.myLock->tag;

	if (tag->locktag_field1 != MyDatabaseId || tag->locktag_field2 < FirstNormalObjectId)
		return held;
	for (LOCKMODE mode = AccessShareLock; mode <= MaxLockMode; mode++)
	{
		PreparedLock *lock;

		if ((proclock->holdMask & wanted & LOCKBIT_ON(mode)) == 0)
			continue;
		lock = palloc_object(PreparedLock);
		lock->xid = proclock->tag.myProc->xid;
		lock->relid = tag->locktag_field2;
		lock->mode = mode;
		held = lappend(held, lock);
	}
	return held;
}

List *
held_locks_of_prepared(LOCKMASK wanted)
{
	List	   *held = NIL;

	Assert(!IsPostmasterEnvironment);
	for (int i = 0; i < max_prepared_xacts; i++)
	{
		foreach_ptr(PROCLOCK, proclock, in_shared_table(&PreparedXactProcs[i], LOCKTAG_RELATION))
			held = add_prepared_locks(held, proclock, wanted);
	}
	return held;
}

/* COMMIT PREPARED does the same for each lock, with lock.c's TwoPhaseLockRecord. */
void
held_locks_release_prepared(const PreparedLock *lock)
{
	struct
	{
		LOCKTAG		locktag;
		LOCKMODE	lockmode;
	}			record = {.lockmode = lock->mode};

	Assert(!IsPostmasterEnvironment);
	SET_LOCKTAG_RELATION(record.locktag, MyDatabaseId, lock->relid);
	LWLockAcquire(TwoPhaseStateLock, LW_EXCLUSIVE);
	lock_twophase_postcommit(lock->xid, 0, &record, sizeof(record));
	LWLockRelease(TwoPhaseStateLock);
}

int64
held_locks_times_acquired(Oid relid)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	return local_lock(&tag, RowExclusiveLock)->nLocks;
}
