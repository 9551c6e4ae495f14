/*-------------------------------------------------------------------------
 *
 * job_slots.h
 *		Sharing background workers among the roles that have jobs.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_JOB_SLOTS_H
#define PGQ_JOB_SLOTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "lib/database_number.h"

/* Its workers find the role's name in bgw_extra. Their argument says whether others wait. */
typedef struct JobKind
{
	const char *name;
	const char *function;
} JobKind;

/* ---------- in the scheduler ---------- */

/* Forget the workers that have exited; true if there were any. */
extern bool job_slots_reap(void);

/* At its exit: the next one could neither count nor evict them. */
extern void job_slots_end_workers(int code, Datum arg);

/* These roles, and no others, have jobs of that kind in that database now. */
extern void job_slots_set_due(const JobKind *kind, DatabaseNumber database, List *role_names);

/* Only home and the databases of these numbers have jobs now. */
extern void job_slots_keep_databases(const List *numbers);

/*
 * Start and evict workers. own_work_waits: one of the extension's own has found
 * no slot. Returns true if it should be called again soon: a role is left
 * waiting, or a job has a slot that an apply worker may demand.
 */
extern bool job_slots_assign(bool own_work_waits);

#endif							/* PGQ_JOB_SLOTS_H */
