/*-------------------------------------------------------------------------
 *
 * lock_group.c
 *		See lock_group.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/proc.h"
#include "storage/procarray.h"

#include "pg/lock_group.h"

void
lock_group_lead(void)
{
	BecomeLockGroupLeader();
}

LockGroupResult
lock_group_join(int leader_pid)
{
	PGPROC	   *leader = BackendPidGetProc(leader_pid);

	if (MyProc->lockGroupLeader != NULL)
		return MyProc->lockGroupLeader == leader ? LOCK_GROUP_JOINED : LOCK_GROUP_IN_ANOTHER;
	return leader != NULL && BecomeLockGroupMember(leader, leader_pid) ? LOCK_GROUP_JOINED : LOCK_GROUP_NO_LEADER;
}
