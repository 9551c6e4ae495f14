/*-------------------------------------------------------------------------
 *
 * cases.c
 *		See cases.h.
 *
 *-------------------------------------------------------------------------
 */
#include "cases.h"

#include <stdio.h>

/* A check in a loop can fail thousands of times. */
#define SHOWN_PER_CASE 20

static int	cases;
static int	failed_cases;
static long failed_checks;		/* of the current case */

/* The name is printed at once, so that a crash shows where it happened. */
void
begin(const char *name)
{
	cases++;
	failed_checks = 0;
	printf("# %s\n", name);
	fflush(stdout);
}

bool
check_at(bool ok, const char *file, int line, const char *what)
{
	if (ok)
		return true;
	if (cases == 0)
		begin("set-up");
	if (failed_checks++ == 0)
		failed_cases++;
	if (failed_checks <= SHOWN_PER_CASE)
		printf("FAILED %s:%d: %s\n", file, line, what);
	fflush(stdout);
	return false;
}

int
report_cases(void)
{
	printf("%d passed, %d failed\n", cases - failed_cases, failed_cases);
	return failed_cases > 0;
}
