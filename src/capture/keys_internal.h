/*-------------------------------------------------------------------------
 *
 * keys_internal.h
 *		Between keyplan.c, keys.c and tables.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_KEYS_INTERNAL_H
#define PGQ_KEYS_INTERNAL_H

#include "postgres.h"

/* Makes names of objects print alike in all sessions, until AtEOXact_GUC() with the result. */
extern int	keys_fix_names(void);

#endif							/* PGQ_KEYS_INTERNAL_H */
