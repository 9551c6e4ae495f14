/*-------------------------------------------------------------------------
 *
 * repair.h
 *		Repairing a table from another member's copy.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPAIR_H
#define PGQ_REPAIR_H

#include "postgres.h"

extern void repair_shmem_init(void);

/* A missing or duplicate row of edata->table_name, which means that this member has diverged. */
extern bool repair_is_row_clash(const ErrorData *edata);

/* ---------- in the apply worker ---------- */

/*
 * Outside a transaction, at an entry that cannot be applied: does a session ask
 * for a table to be repaired at this point? Also true if a rebuild is to begin.
 */
extern bool repair_wanted_here(void);
extern void repair_requested_here(void);	/* may throw */

/* stopped: this member cannot apply what comes next */
extern void repair_note_stopped(bool stopped);

#endif							/* PGQ_REPAIR_H */
