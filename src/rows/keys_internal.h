/*-------------------------------------------------------------------------
 *
 * keys_internal.h
 *		Declarations shared by keyplan.c, keys.c and table_check.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_KEYS_INTERNAL_H
#define PGQ_KEYS_INTERNAL_H

#include "postgres.h"

/* Makes names of objects print alike in all sessions, until AtEOXact_GUC() with the result. */
extern int	keys_fix_names(void);

#endif							/* PGQ_KEYS_INTERNAL_H */
