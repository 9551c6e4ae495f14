/*-------------------------------------------------------------------------
 *
 * lock_group.h
 *		Sharing heavyweight locks between two independent processes.
 *
 * Lock groups are meant for parallel queries. The lock manager does not check
 * that their members have one transaction, and lets them take conflicting locks.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_LOCK_GROUP_H
#define PGQ_PG_LOCK_GROUP_H

#include "postgres.h"

typedef enum LockGroupResult
{
	LOCK_GROUP_JOINED,			/* now, or earlier */
	LOCK_GROUP_NO_LEADER,		/* no such process, or it leads no group */
	LOCK_GROUP_IN_ANOTHER,
} LockGroupResult;

/*
 * Both hold for the rest of the process's life, and members are terminated when
 * their leader exits. A pid of 0 is no process.
 */
extern void lock_group_lead(void);
extern LockGroupResult lock_group_join(int leader_pid);

#endif							/* PGQ_PG_LOCK_GROUP_H */
