/*-------------------------------------------------------------------------
 *
 * held_locks.h
 *		The locks that this process holds, and those of prepared transactions.
 *
 * GetLockStatusData() would copy the locks of all processes, under the locks
 * of all partitions. This is cheap enough for every commit.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_HELD_LOCKS_H
#define PGQ_HELD_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lock.h"

typedef struct HeldLock
{
	Oid			relid;
	LOCKMASK	modes;
} HeldLock;

typedef struct PreparedLock
{
	TransactionId xid;
	Oid			relid;
	LOCKMODE	mode;
} PreparedLock;

#define LOCK_MODES_FROM(mode)	(-LOCKBIT_ON(mode))

/* Those of the wanted modes, without system catalogs. A relation may occur twice. */
extern List *held_locks(LOCKMASK wanted);

/* The LOCALLOCKTAGs of the advisory locks that the session holds, or else of those that its transaction holds. */
extern List *held_locks_advisory(bool of_session);

/* A prepared transaction whose lock conflicts with this request, or InvalidTransactionId. */
extern TransactionId held_locks_prepared_blocker(const LOCKTAG *tag, LOCKMODE mode);

/*
 * For a single-user backend: the PreparedLocks of the wanted modes on this database's relations,
 * without system catalogs. One that is released is held again after the next start.
 */
extern List *held_locks_of_prepared(LOCKMASK wanted);
extern void held_locks_release_prepared(const PreparedLock *lock);

/* How often this process has acquired RowExclusiveLock, which it holds. */
extern int64 held_locks_times_acquired(Oid relid);

#endif							/* PGQ_HELD_LOCKS_H */
