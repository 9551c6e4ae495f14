/*-------------------------------------------------------------------------
 *
 * watch.h
 *		Watching for workers that wait for a lock.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WORKER_WATCH_H
#define PGQ_WORKER_WATCH_H

#include "node/raft_worker/worker.h"

extern void watch_apply(Worker *w);
extern void watch_workers(Worker *w);	/* after watch_apply() */

#endif							/* PGQ_WORKER_WATCH_H */
