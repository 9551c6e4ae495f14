/*-------------------------------------------------------------------------
 *
 * lock_queue.c
 *		See lock_queue.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lock.h"

#include "compat.h"
#include "pg/lock_queue.h"

bool
lock_queue_promote(PGPROC *proc, Oid relid)
{
	LOCKTAG		tag;
	LWLock	   *partition;
	LOCK	   *awaited;
	bool		waits;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	partition = LockHashPartitionLock(LockTagHashCode(&tag));
	LWLockAcquire(partition, LW_EXCLUSIVE);
	awaited = *(LOCK *volatile *) &proc->waitLock;
	waits = awaited != NULL && memcmp(&awaited->tag, &tag, sizeof(tag)) == 0;
	if (waits)
		compat_lock_queue_move_head(awaited, proc);
	LWLockRelease(partition);
	return waits;
}
