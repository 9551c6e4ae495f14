/*-------------------------------------------------------------------------
 *
 * merge_worker.h
 *		The background worker that sends and merges changes of asynchronous
 *		tables.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MERGE_WORKER_H
#define PGQ_MERGE_WORKER_H

#include "postgres.h"

/*
 * In the scheduler, in each iteration of its loop and outside a transaction: starts the
 * worker where there are asynchronous tables. They come and go with entries of the log.
 */
extern bool merge_worker_iteration(uint64 applied_index);	/* false: no slot */

/* entry point */
extern PGDLLEXPORT void merge_worker_main(Datum arg);

#endif							/* PGQ_MERGE_WORKER_H */
