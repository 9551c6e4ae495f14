/*-------------------------------------------------------------------------
 *
 * lock_group.c
 *		See lock_group.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>

#include "storage/ipc.h"
#include "storage/proc.h"
#include "storage/procarray.h"

#include "pg/lock_group.h"

/* The leader's PGPROC is freed by the last member, and its successor may need it. */
static void
end_members(int code, Datum arg)
{
	LWLock	   *lock = LockHashPartitionLockByProc(MyProc);
	dlist_iter	iter;

	LWLockAcquire(lock, LW_SHARED);
	dlist_foreach(iter, &MyProc->lockGroupMembers)
	{
		const PGPROC *member = dlist_container(PGPROC, lockGroupLink, iter.cur);

		if (member != MyProc)
			(void) kill(member->pid, SIGTERM);
	}
	LWLockRelease(lock);
}

void
lock_group_lead(void)
{
	BecomeLockGroupLeader();
	on_shmem_exit(end_members, (Datum) 0);
}

LockGroupResult
lock_group_join(int leader_pid)
{
	PGPROC	   *leader = BackendPidGetProc(leader_pid);

	if (MyProc->lockGroupLeader != NULL)
		return MyProc->lockGroupLeader == leader ? LOCK_GROUP_JOINED : LOCK_GROUP_IN_ANOTHER;
	return leader != NULL && BecomeLockGroupMember(leader, leader_pid) ? LOCK_GROUP_JOINED : LOCK_GROUP_NO_LEADER;
}
