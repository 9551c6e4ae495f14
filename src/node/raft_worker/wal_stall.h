/*-------------------------------------------------------------------------
 *
 * wal_stall.h
 *		Noticing that the disk of the WAL hangs (wal_stall.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WORKER_WAL_STALL_H
#define PGQ_WORKER_WAL_STALL_H

#include "postgres.h"

/* When WAL was last seen to advance, or not to wait for its disk. To be called periodically. */
extern int64 wal_responsive_us(int64 now_us);

#endif							/* PGQ_WORKER_WAL_STALL_H */
