/*-------------------------------------------------------------------------
 *
 * held_locks.h
 *		The relations on which this process holds RowExclusiveLock.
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

/* OIDs, without those of system catalogs. One may occur twice. */
extern List *held_locks_row_exclusive(void);

/* How often this process has acquired that lock, which it holds. */
extern int64 held_locks_times_acquired(Oid relid);

#endif							/* PGQ_HELD_LOCKS_H */
