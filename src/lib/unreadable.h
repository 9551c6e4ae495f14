/*-------------------------------------------------------------------------
 *
 * unreadable.h
 *		The errors for data that cannot be read (see format.h).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_UNREADABLE_H
#define PGQ_UNREADABLE_H

#include "postgres.h"

#include "lib/format.h"

/* ERROR 0A000, with the hint that goes with the message. detail may be NULL. */
extern void report_other_version(const char *message, const char *detail);

/* ERROR: `what` is newer (0A000) or damaged (XX001). `why` is its reader's error. */
extern void report_unreadable(const char *what, const char *why, bool newer);

#endif							/* PGQ_UNREADABLE_H */
