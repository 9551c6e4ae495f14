/*-------------------------------------------------------------------------
 *
 * spare_workers.h
 *		Idle workers that give up their slot when another worker needs one.
 *
 * A server can have more databases than worker slots. So the apply worker of a
 * further database declares itself spare whenever it sleeps. A process that finds
 * no free slot dismisses the worker that has been spare for longest, and tries again.
 *
 * Jobs in several databases can take all slots, so that no worker is spare. An apply
 * worker or a take-over then "demands" a slot, and the scheduler ends a job for it
 * (background/job_slots.c). A chore in another database ends too (node/databases/database_visit.c).
 *
 * Shared state is one entry for each spare worker, and the times of demands and shortages,
 * under a spinlock. A crash leaves nothing.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SPARE_WORKERS_H
#define PGQ_SPARE_WORKERS_H

#include "postgres.h"

extern void spare_workers_shmem_init(void);

/* Before a sleep. Of all spare workers, the one with the lowest last_used_us is dismissed first. */
extern void spare_worker_offer(int64 last_used_us);

/* After the sleep. False: this worker has been dismissed, and must exit. */
extern bool spare_worker_resume(void);

/* Does not wait for the worker's exit. */
extern void spare_worker_dismiss(void);

/*
 * PostgreSQL's own workers, those of subscriptions and parallel queries, cannot dismiss a spare worker.
 * So this function dismisses one if no slot is free, unless there is only one spare worker.
 */
extern void spare_workers_keep_slot_free(void);

/* Has a job or a chore ended for its slot. It is for work without which the member is of no use, and does not wait. */
extern void worker_slot_demand(void);

/* When worker_slot_demand() was last called (monotonic, 0: never). */
extern int64 worker_slot_demanded_us(void);

/* In each round of the scheduler: has a job or a worker of ours found no slot? */
extern void worker_slots_note_shortage(bool is_short);

/* For how long that has been so, or spare workers have been dismissed without a quiet spell. */
extern uint32 worker_slots_shortage_s(void);

#endif							/* PGQ_SPARE_WORKERS_H */
