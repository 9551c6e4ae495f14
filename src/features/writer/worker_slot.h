/*-------------------------------------------------------------------------
 *
 * worker_slot.h
 *		The writer's workers go before the jobs of roles.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WRITER_WORKER_SLOT_H
#define PGQ_WRITER_WORKER_SLOT_H

#include "postgres.h"

#include "postmaster/bgworker.h"

/* jobworker_start(), for a caller that tries again each second. */
extern bool writer_start_worker(BackgroundWorker *worker, BackgroundWorkerHandle **handle);

/* Has that just failed? Then the scheduler makes room. */
extern bool writer_lacks_slot(void);

#endif							/* PGQ_WRITER_WORKER_SLOT_H */
