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
#include "lib/ilist.h"
#include "storage/lock.h"
#include "storage/proc.h"

#include "compat.h"
#include "pg/held_locks.h"

/* As in lock.c: three bits for each slot, of which the first is AccessShareLock. */
#define SLOTS_PER_GROUP		16
#define ROW_EXCLUSIVE_BIT(slot) (UINT64CONST(1) << (3 * (slot) + RowExclusiveLock - 1))

static List *
in_fast_path(void)
{
	List	   *relids = NIL;

	for (int group = 0; group < compat_fast_path_groups(); group++)
	{
		uint64		bits = ((volatile uint64 *) compat_fast_path_bits(MyProc))[group];

		for (int slot = 0; bits >= ROW_EXCLUSIVE_BIT(slot); slot++)
		{
			Oid			relid = MyProc->fpRelId[group * SLOTS_PER_GROUP + slot];

			if ((bits & ROW_EXCLUSIVE_BIT(slot)) != 0 && relid >= FirstNormalObjectId)
				relids = lappend_oid(relids, relid);
		}
	}
	return relids;
}

List *
held_locks_row_exclusive(void)
{
	List	   *relids = in_fast_path();

	pg_read_barrier();
	for (int partition = 0; partition < NUM_LOCK_PARTITIONS; partition++)
	{
		/* PostgreSQL 15 has a SHM_QUEUE, whose layout is the same. */
		dlist_head *list = (dlist_head *) &MyProc->myProcLocks[partition];
		dlist_iter	iter;

		if (dlist_is_empty(list))
			continue;
		LWLockAcquire(LockHashPartitionLockByIndex(partition), LW_SHARED);
		dlist_foreach(iter, list)
		{
			const PROCLOCK *held = (PROCLOCK *) ((char *) iter.cur - offsetof(PROCLOCK, procLink));
			const LOCKTAG *tag = &held->tag.myLock->tag;

			if (tag->locktag_type == LOCKTAG_RELATION && tag->locktag_field2 >= FirstNormalObjectId &&
				(held->holdMask & LOCKBIT_ON(RowExclusiveLock)) != 0)
				relids = lappend_oid(relids, tag->locktag_field2);
		}
		LWLockRelease(LockHashPartitionLockByIndex(partition));
	}
	return relids;
}

int64
held_locks_times_acquired(Oid relid)
{
	LOCKTAG		tag;
	LOCALLOCK  *local;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	(void) compat_lock_acquire_local(&tag, RowExclusiveLock, &local);
	(void) LockRelease(&tag, RowExclusiveLock, false);
	return local->nLocks;
}
