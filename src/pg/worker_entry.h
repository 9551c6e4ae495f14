/*-------------------------------------------------------------------------
 *
 * worker_entry.h
 *		Running a function of ours in the place of another library's background worker.
 *
 * The postmaster keeps the workers of preloaded libraries in a list, which it
 * copies into shared memory at its start and after a crash.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_WORKER_ENTRY_H
#define PGQ_PG_WORKER_ENTRY_H

#include "postgres.h"

/* After all libraries are preloaded, and before shared memory exists. There need not be such a worker. */
extern void worker_entry_replace(const char *library, const char *function, const char *our_function);

#endif							/* PGQ_PG_WORKER_ENTRY_H */
