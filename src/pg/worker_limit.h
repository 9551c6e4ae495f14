/*-------------------------------------------------------------------------
 *
 * worker_limit.h
 *		Raising max_worker_processes while the libraries are preloaded.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_WORKER_LIMIT_H
#define PGQ_PG_WORKER_LIMIT_H

#include "postgres.h"

/* Adds that many slots, unless max_worker_processes has been set. */
extern void worker_limit_raise_default(int added);

/*
 * Between these two calls, RegisterBackgroundWorker() accepts every worker.  If more workers are
 * registered at the end than max_worker_processes allows, the setting is raised to their number
 * plus `spare`.  The second call returns the configured value.
 */
extern void worker_limit_suspend(void);
extern int	worker_limit_resume(int spare);

#endif							/* PGQ_PG_WORKER_LIMIT_H */
