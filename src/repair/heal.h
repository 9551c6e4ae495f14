/*-------------------------------------------------------------------------
 *
 * heal.h
 *		A member that cannot apply the log, or that differs, repairs itself.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_HEAL_H
#define PGQ_HEAL_H

#include "postgres.h"

#include "node/chore.h"
#include "node/report.h"

extern void heal_shmem_init(void);

/*
 * In the apply worker: that error keeps this member from going on, or with NULL, nothing does.
 * `reason` is the text for quorum.status. `is_of_log` says that the entry could not even be read.
 */
extern void heal_note_stop(const char *reason, const ErrorData *edata, bool is_of_log);

/* The same for a catch-up that keeps failing. A copy of one table cannot help that. */
extern void heal_note_failed_sync(const char *reason, const ErrorData *edata);

/*
 * The chore that looks for something to repair, and repairs it. The maintenance worker runs it, and
 * the apply worker does while a table sync keeps that one from its work.
 */
extern bool heal_plan(ChoreRun *run);
extern void heal_run(ChoreRun *run);
extern void heal_failed(ChoreRun *run, const ErrorData *edata);

/* The scheduler's chore that notes damaged files, and tells readers whether to stay away. */
extern bool heal_plan_damage(ChoreRun *run);
extern void heal_note_damage(ChoreRun *run);

/* What that chore has last found. These take no lock, as the HTTP thread needs. */
extern bool heal_has_damaged_files(void);
extern bool heal_deters_readers(void);

/* In the Raft worker. */
extern void heal_fill_report(NodeReport *report);

#endif							/* PGQ_HEAL_H */
