/*-------------------------------------------------------------------------
 *
 * unreadable.c
 *		The errors for data that cannot be read (see format.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/unreadable.h"

void
report_other_version(const char *message, const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s", message),
			 detail != NULL ? errdetail("%s", detail) : 0,
			 errhint("%s", format_hint(message, NEWER_HINT))));
}

void
report_unreadable(const char *what, const char *why, bool newer)
{
	if (newer)
		report_other_version(psprintf("%s was " WRITTEN_BY_NEWER, what), psprintf("The %s.", why));
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("%s is damaged: %s", what, why)));
}
