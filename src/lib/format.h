/*-------------------------------------------------------------------------
 *
 * format.h
 *		What all readers say about data of another version. Plain C.
 *
 * Data that is intact but has a version, kind or flag that we do not know was
 * written by a newer version. It is never treated as damage: nothing is cut,
 * replaced or skipped. doc/internals/formats.md lists the formats.
 *
 * A reader reports that by a code, such as a FormatVerdict. The phrases below are only for people.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FORMAT_H
#define PGQ_FORMAT_H

#include <stddef.h>

typedef enum FormatVerdict
{
	FORMAT_OK,
	FORMAT_DAMAGED,
	FORMAT_NEWER,
	FORMAT_EARLIER				/* needs conversion by "pg_quorum upgrade" */
} FormatVerdict;

#define WRITTEN_BY_NEWER	"written by a newer version of pg_quorum"
#define WRITTEN_BY_EARLIER	"written by an earlier version of pg_quorum"

#define NEWER_HINT \
	"Install that version of pg_quorum or a later one on this server, restart it, and run ALTER EXTENSION pg_quorum UPDATE."
#define EARLIER_HINT \
	"Stop all members and run \"pg_quorum upgrade\" on each."

/* What to do about data of another version; NULL for the other verdicts. */
static inline const char *
format_hint(FormatVerdict verdict)
{
	return verdict == FORMAT_NEWER ? NEWER_HINT : verdict == FORMAT_EARLIER ? EARLIER_HINT : NULL;
}

#endif							/* PGQ_FORMAT_H */
