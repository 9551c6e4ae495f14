/*-------------------------------------------------------------------------
 *
 * own_error.h
 *		The SQLSTATEs by which repairs decide, and where an error comes from.
 *
 * No decision goes by the text of an error, which may be translated, and may quote any name or
 * value. A user's function can raise any SQLSTATE, too. So a code that leads to the overwriting of
 * data counts only if the error comes from the file that should raise it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OWN_ERROR_H
#define PGQ_OWN_ERROR_H

#include "postgres.h"

#include "utils/memutils.h"

/* This member may have changes that exist nowhere else, which a rebuild would erase. */
#define ERRCODE_QUORUM_HISTORY_SPLIT MAKE_SQLSTATE('Q','0','0','3','0')

/* No copy of the table can succeed, since the schemas differ. quorum._try_repair() has the code. */
#define ERRCODE_QUORUM_NEEDS_REBUILD MAKE_SQLSTATE('Q','0','0','3','1')

/* RAISE can forge the SQLSTATE and the message, but not the source file that reports the error. */
static inline bool
error_comes_from(const ErrorData *edata, const char *file)
{
	return edata->filename != NULL && strcmp(edata->filename, file) == 0;
}

/* For an error context callback: the level of the message that is being reported. */
static inline int
error_current_level(void)
{
	MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);
	ErrorData  *edata = CopyErrorData();
	const int	level = edata->elevel;

	FreeErrorData(edata);
	MemoryContextSwitchTo(old);
	return level;
}

#endif							/* PGQ_OWN_ERROR_H */
