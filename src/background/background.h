/*-------------------------------------------------------------------------
 *
 * background.h
 *		The two workers that run chores on every server, and what features may ask of them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_BACKGROUND_H
#define PGQ_BACKGROUND_H

#include "postgres.h"

#include "node/chore.h"

extern void maintenance_register_worker(void);
extern void scheduler_register_worker(void);

/* Is this the member that does the jobs of the whole cluster, such as sagas and housekeeping? */
extern bool scheduler_acts_for_cluster(void);

/* The type of the housekeeper, and of the workers of saga steps. */
#define JOBS_WORKER_TYPE	"pg_quorum jobs"

#endif							/* PGQ_BACKGROUND_H */
