/*-------------------------------------------------------------------------
 *
 * apply_deadlock.c
 *		Getting past an entry that keeps deadlocking.
 *
 * Normally the apply worker always wins: when it waits for a lock, the Raft worker cancels the
 * sessions in its way (node/apply_conflict.c). But a schema change upgrades its lock on a table,
 * from the DDL lock or from that of an earlier statement. If a session has read the table and waits
 * to write it, PostgreSQL reports a deadlock to us at once. There is no wait that the Raft worker
 * could notice. Under a steady load each attempt meets another such session, and the member would
 * never get past the entry.
 *
 * So we note the tables on which that may have happened, and later attempts begin with the
 * strongest lock on them. They then need no upgrade.
 *
 * The error does not say which lock was refused, so we may note a table whose readers the entry
 * would not have kept out. For that reason the first retry does without.
 *
 * A trial that insists (apply_ahead.c) meets the same deadlocks, and does the same.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "apply/apply_worker.h"
#include "compat.h"
#include "node/apply_conflict.h"
#include "pg/held_locks.h"

static List *contested = NIL;	/* relations, in TopMemoryContext */

/* Does a process wait for the relation while it has a lock on it? */
static bool
has_waiting_holder(const LockData *all, Oid relid)
{
	for (int i = 0; i < all->nelements; i++)
	{
		const LockInstanceData *lock = &all->locks[i];

		if (lock->locktag.locktag_type == LOCKTAG_RELATION && lock->locktag.locktag_field1 == MyDatabaseId &&
			lock->locktag.locktag_field2 == relid && lock->holdMask != 0 && lock->waitLockMode != NoLock)
			return true;
	}
	return false;
}

/* Call in PG_CATCH, before the abort releases our locks. */
void
deadlock_note_contested(void)
{
	MemoryContext old;
	LockData   *all;
	List	   *held;

	if (geterrcode() != ERRCODE_T_R_DEADLOCK_DETECTED)
		return;
	old = MemoryContextSwitchTo(TopTransactionContext);
	all = GetLockStatusData();
	held = held_locks(LOCK_MODES_FROM(RowExclusiveLock));
	MemoryContextSwitchTo(TopMemoryContext);

	/* A refused upgrade needs a table that we have locked, and another holder that waits for it. */
	foreach_ptr(const HeldLock, lock, held)
	{
		if (has_waiting_holder(all, lock->relid))
			contested = list_append_unique_oid(contested, lock->relid);
	}
	MemoryContextSwitchTo(old);
}

/* Call before the transaction takes any other lock. */
void
deadlock_lock_contested(void)
{
	foreach_oid(relid, contested)
	{
		conflict_note_table(get_rel_name(relid));
		LockRelationOid(relid, AccessExclusiveLock);
	}
}

void
deadlock_forget_contested(void)
{
	list_free(contested);
	contested = NIL;
}
