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

/* ERROR 0A000 for data of a newer version, with the hint what to install. detail may be NULL. */
extern void report_newer_version(const char *message, const char *detail);

/* Has report_newer_version() raised this error? Many other errors have 0A000, too. */
extern bool error_is_of_newer_version(const ErrorData *edata);

/* ERROR 0A000 for a file that is FORMAT_NEWER or FORMAT_EARLIER, with the hint for that. */
extern void report_other_version(FormatVerdict verdict, const char *message);

/* ERROR: `what` is newer (0A000) or damaged (XX001). `why` is its reader's error. */
extern void report_unreadable(const char *what, const char *why, bool newer);

#endif							/* PGQ_UNREADABLE_H */
