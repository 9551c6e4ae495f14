/*-------------------------------------------------------------------------
 *
 * unreadable.c
 *		The errors for data that cannot be read (see format.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/unreadable.h"

/* An error names the function that reports it. RAISE cannot forge that name. */
void
report_newer_version(const char *message, const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s", message),
			 detail != NULL ? errdetail("%s", detail) : 0,
			 errhint(NEWER_HINT)));
}

bool
error_is_of_newer_version(const ErrorData *edata)
{
	return edata->funcname != NULL && strcmp(edata->funcname, "report_newer_version") == 0;
}

void
report_other_version(FormatVerdict verdict, const char *message)
{
	Assert(verdict == FORMAT_NEWER || verdict == FORMAT_EARLIER);
	if (verdict == FORMAT_NEWER)
		report_newer_version(message, NULL);
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s", message),
			 errhint(EARLIER_HINT)));
}

void
report_unreadable(const char *what, const char *why, bool newer)
{
	if (newer)
		report_newer_version(psprintf("%s was " WRITTEN_BY_NEWER, what), psprintf("The %s.", why));
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("%s is damaged: %s", what, why)));
}
