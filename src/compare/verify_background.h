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

extern void verify_background_shmem_init(void);

/*
 * The query that the maintenance worker should run now, or NULL. Lowers *sleep_ms if the next one
 * is due earlier.
 */
extern const char *verify_background_due(long *sleep_ms);

#endif							/* PGQ_VERIFY_BACKGROUND_H */
