/*-------------------------------------------------------------------------
 *
 * txn.h
 *		Transactions beyond one log entry: sagas, two-phase commit with other
 *		servers. Public header of src/txn.
 *
 *	scheduler.c		runs what is due in the background
 *	job_slots.c		shares background workers among roles
 *	two_phase.c		other servers' parts of the current transaction
 *
 * Everything else is SQL: src/features/saga/70_saga.sql, 72_two_phase.sql.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TXN_H
#define PGQ_TXN_H

#include "postgres.h"

#include "node/session.h"

extern void scheduler_register(void);

extern Size job_slots_shmem_size(void);
extern void job_slots_shmem_init(void);

/* For how long jobs have lacked a slot of max_worker_processes; 0 if they do not. */
extern uint32 job_slots_shortage_s(void);

/* ---------- two_phase.c: called at the end of a transaction ---------- */

/* Before the proposal; may throw. */
extern void two_phase_prepare(void);

/* None of these throws. */
extern void two_phase_decided(NodeVerdict verdict);
extern void two_phase_end(void);
extern void two_phase_end_subxact(int nest_level, bool is_commit);

/* entry points of background workers */
extern PGDLLEXPORT void scheduler_main(Datum arg);
extern PGDLLEXPORT void scheduler_job_main(Datum others_wait);

#endif							/* PGQ_TXN_H */
