/*-------------------------------------------------------------------------
 *
 * cases.c
 *		See cases.h.
 *
 *-------------------------------------------------------------------------
 */
#include "cases.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

/* A check in a loop can fail thousands of times. */
#define SHOWN_PER_CASE	20
#define TRACE_LINES		400

/* Of processor time, which a busy machine does not use up. */
#define SECONDS_APART	60

static int	cases;
static int	failed_cases;
static bool verbose;

/* of the current case */
static char current[200] = "set-up";
static long failed_checks;
static char lines[TRACE_LINES][300];
static unsigned long nlines;

/* ---------- checks ---------- */

static void
count_failure(const char *file, int line, const char *format, va_list args)
{
	if (cases == 0)
		cases++;
	if (failed_checks++ == 0)
		failed_cases++;
	if (failed_checks > SHOWN_PER_CASE)
		return;
	printf("FAILED %s\n  at %s:%d: ", current, file, line);
	vprintf(format, args);
	printf("\n");
	fflush(stdout);
}

bool
check_failed(const char *file, int line, const char *format,...)
{
	va_list		args;

	va_start(args, format);
	count_failure(file, line, format, args);
	va_end(args);
	return false;
}

void
fail_at(const char *file, int line, const char *format,...)
{
	va_list		args;

	va_start(args, format);
	count_failure(file, line, format, args);
	va_end(args);
	for (unsigned long i = nlines > TRACE_LINES ? nlines - TRACE_LINES : 0; i < nlines && !verbose; i++)
		printf("    %s\n", lines[i % TRACE_LINES]);
	fflush(stdout);
	_exit(1);
}

bool
case_has_failed(void)
{
	return failed_checks > 0;
}

void
trace(const char *format,...)
{
	char	   *text = lines[nlines++ % TRACE_LINES];
	va_list		args;

	va_start(args, format);
	vsnprintf(text, sizeof(lines[0]), format, args);
	va_end(args);
	if (verbose)
		printf("    %s\n", text);
}

/* ---------- cases ---------- */

/* The name is printed at once, so that a crash shows where it happened. */
void
begin(const char *name)
{
	cases++;
	failed_checks = 0;
	nlines = 0;
	snprintf(current, sizeof(current), "%s", name);
	printf("# %s\n", name);
	fflush(stdout);
}

bool
run_apart(const char *name, void (*run) (const void *arg), const void *arg)
{
	int			status = -1;
	pid_t		pid;

	begin(name);
	pid = fork();
	if (pid == 0)
	{
		struct rlimit limit = {SECONDS_APART, SECONDS_APART};

		(void) setrlimit(RLIMIT_CPU, &limit);
		run(arg);
		exit(case_has_failed());
	}
	if (pid < 0 || waitpid(pid, &status, 0) != pid || !WIFEXITED(status) || WEXITSTATUS(status) > 1)
		printf("FAILED %s\n  ended with wait status %d\n", name, status);
	failed_cases += status != 0;
	return status == 0;
}

typedef struct Framed
{
	void		(*before) (void);
	void		(*run) (void);
	void		(*after) (void);
} Framed;

static void
run_framed(const void *arg)
{
	const Framed *test = arg;

	if (test->before != NULL)
		test->before();
	test->run();
	if (test->after != NULL)
		test->after();
}

static bool
has_part(const char *name, char **parts)
{
	for (; *parts != NULL; parts++)
		if (strstr(name, *parts) != NULL)
			return true;
	return false;
}

int
run_tests(int argc, char **argv, const Test *const *tables, void (*before) (void), void (*after) (void))
{
	bool		list = false;
	bool		no_fork = false;
	bool		stop = false;
	int			first = 1;

	for (; first < argc && argv[first][0] == '-'; first++)
	{
		verbose |= argv[first][1] == 'v';
		list |= argv[first][1] == 'l';
		no_fork |= argv[first][1] == 'n';
		stop |= argv[first][1] == 'x';
	}
	for (; *tables != NULL; tables++)
		for (const Test *test = *tables; test->name != NULL && !(stop && failed_cases > 0); test++)
		{
			Framed		framed = {before, test->run, after};

			if (first < argc && !has_part(test->name, argv + first))
				continue;
			if (list)
				printf("%s\n", test->name);
			else if (no_fork)
			{
				begin(test->name);
				run_framed(&framed);
			}
			else
				(void) run_apart(test->name, run_framed, &framed);
		}
	return list ? 0 : report_cases();
}

int
report_cases(void)
{
	printf("%d passed, %d failed\n", cases - failed_cases, failed_cases);
	return failed_cases > 0;
}
