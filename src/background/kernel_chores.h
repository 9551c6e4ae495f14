/*-------------------------------------------------------------------------
 *
 * kernel_chores.h
 *		The kernel's table of chores, and those of its functions that are in this folder.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_KERNEL_CHORES_H
#define PGQ_KERNEL_CHORES_H

#include "postgres.h"

#include "node/chore.h"

extern const Chore kernel_chores[];

/* ---------- scheduler.c ---------- */

extern bool scheduler_plan_housekeeping(ChoreRun *run);
extern void scheduler_start_housekeeper(ChoreRun *run);
extern void scheduler_start_housekeeper_anyway(ChoreRun *run, const ErrorData *error);

/* ---------- index_workers.c ---------- */

extern void index_workers_at_home(ChoreRun *run);
extern void index_workers_none_at_home(void);
extern bool index_workers_plan_further(ChoreRun *run);
extern void index_workers_further(void);

/* ---------- surveys.c ---------- */

extern bool surveys_plan_prompt(ChoreRun *run);
extern void surveys_take_prompt(ChoreRun *run);
extern bool surveys_plan_leisure(ChoreRun *run);
extern void surveys_take_leisure(ChoreRun *run);
extern bool surveys_plan_routine(ChoreRun *run);
extern void surveys_take_routine(ChoreRun *run);

#endif							/* PGQ_KERNEL_CHORES_H */
