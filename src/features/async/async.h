/*-------------------------------------------------------------------------
 *
 * async.h
 *		What other features use of asynchronous tables. See README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ASYNC_H
#define PGQ_ASYNC_H

#include "postgres.h"

#include "utils/snapshot.h"

#include "lib/hlc.h"
#include "node/chore.h"
#include "node/report.h"

#define ASYNC_POLL_MS	5

#define ASYNC_NO_DELAY	PG_UINT64_MAX

/*
 * Are all batches up to this index merged? Checks the snapshot, or waits until
 * the deadline (0 for none). Only the wait includes delayed rows.
 */
extern bool async_is_merged(uint64 index, Snapshot snapshot);
extern bool async_wait_merged(uint64 index, int64 deadline_us);

/*
 * The oldest merged entry that rows of this table (0: of any) may not show yet, because a row lock
 * delays them (merge_delay.c). ASYNC_NO_DELAY if there is none.
 */
extern uint64 async_oldest_delay(uint32 table_id, Snapshot snapshot);

/* Has this member a change from before that time that is not in the log yet? */
extern bool async_has_pending_change(HlcTimestamp before);

/* Has the current transaction changed asynchronous tables? */
extern bool async_has_written(void);

/*
 * After a commit: if it has, a reading for an UnsentMark (node/unsent.h), and otherwise 0.
 * The merge worker's own commits do not count, since it cannot wait for itself.
 */
extern HlcWord async_commit_reading(void);

/* Starting the worker where there are asynchronous tables, and its own periodic work. */
extern const Chore merge_worker_chores[];

/* How often the worker has failed to merge a batch, as it does when a lock is in its way. Wraps around. */
extern uint32 merge_worker_failures(void);
extern void merge_worker_fill_report(NodeReport *report);

extern void merge_worker_shmem_init(void);

#endif							/* PGQ_ASYNC_H */
