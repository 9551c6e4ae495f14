/*-------------------------------------------------------------------------
 *
 * local_settings.h
 *		Ending the effect of SET LOCAL before the transaction ends.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_LOCAL_SETTINGS_H
#define PGQ_PG_LOCAL_SETTINGS_H

#include "postgres.h"

#include "utils/guc.h"

/* As a commit does: a plain SET stays, even if the transaction aborts. Only outside subtransactions and functions. */
static inline void
local_settings_end(void)
{
	AtEOXact_GUC(true, 1);
	AtStart_GUC();
}

#endif							/* PGQ_PG_LOCAL_SETTINGS_H */
