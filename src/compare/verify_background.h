/*-------------------------------------------------------------------------
 *
 * verify_background.h
 *		What the maintenance worker needs of verify_background.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_VERIFY_BACKGROUND_H
#define PGQ_VERIFY_BACKGROUND_H

#include "postgres.h"

#include "node/chore.h"

extern void verify_background_shmem_init(void);

/* The chore that takes the steps. */
extern bool verify_background_plan(ChoreRun *run);
extern void verify_background_step(ChoreRun *run);

/* The chore that compares this member's copies. */
extern void verify_copies(ChoreRun *run);

#endif							/* PGQ_VERIFY_BACKGROUND_H */
