/*-------------------------------------------------------------------------
 *
 * wait_point.c
 *		The code behind src/lib/wait_point.h, which only test builds link into the library.
 *
 * A point is set while $PGDATA/wait_points has a file of its name, so it can be
 * set before a server starts, and outlasts a crash. The file holds a shell
 * pattern for "PROCESS: SUBJECT". A process that waits has a file NAME.PID there.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <unistd.h>

#include "fmgr.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/pmsignal.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "lib/sleep.h"
#include "lib/wait_point.h"

PG_FUNCTION_INFO_V1(wait_point_in_sql);

#define DIRECTORY	"wait_points"
#define POLL_US		10000
#define TEXT_LEN	1024

static bool
read_pattern(const char *name, char *pattern)
{
	char		path[MAXPGPATH];
	ssize_t		len;
	int			fd;

	snprintf(path, sizeof(path), DIRECTORY "/%s", name);
	if ((fd = open(path, O_RDONLY)) < 0)
		return false;
	len = read(fd, pattern, TEXT_LEN - 1);
	pattern[Max(len, 0)] = '\0';
	close(fd);
	return true;
}

bool
wait_point_is_set(const char *name)
{
	static int	has_directory = -1; /* other tests are spared the system calls */
	char		pattern[TEXT_LEN];

	if (has_directory < 0)
		has_directory = access(DIRECTORY, F_OK) == 0;
	return has_directory && read_pattern(name, pattern);
}

static bool
is_held(const char *name, const char *subject)
{
	char		pattern[TEXT_LEN];

	return read_pattern(name, pattern) && fnmatch(pattern, subject, 0) == 0;
}

void
wait_point_wait(const char *name, const char *format,...)
{
	char		subject[TEXT_LEN];
	char		mark[MAXPGPATH];
	int			len = snprintf(subject, sizeof(subject), "%s: ", MyBgworkerEntry ? MyBgworkerEntry->bgw_type : application_name);
	va_list		args;

	va_start(args, format);
	vsnprintf(subject + len, sizeof(subject) - len, format, args);
	va_end(args);
	if (!is_held(name, subject))
		return;

	snprintf(mark, sizeof(mark), DIRECTORY "/%s.%d", name, MyProcPid);
	close(creat(mark, 0600));
	PG_TRY();
	{
		while (is_held(name, subject))
		{
			if (!PostmasterIsAlive())
				proc_exit(1);
			CHECK_FOR_INTERRUPTS();
			node_nap(POLL_US);
		}
	}
	PG_FINALLY();
	{
		unlink(mark);
	}
	PG_END_TRY();
}

/* For a wait point within a test's own SQL. The test declares it; it returns 1. */
Datum
wait_point_in_sql(PG_FUNCTION_ARGS)
{
	const char *name = text_to_cstring(PG_GETARG_TEXT_PP(0));

	WAIT_POINT(name);
	PG_RETURN_INT32(1);
}
