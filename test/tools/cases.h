/*-------------------------------------------------------------------------
 *
 * cases.h
 *		Counts the test cases of a C test program.
 *
 * A case is one named test, however many checks and seeds it goes through. It
 * lasts until the next one begins, and it has failed if one of its checks has.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TEST_CASES_H
#define PGQ_TEST_CASES_H

#include <stdbool.h>

extern void begin(const char *name);

/* A test function as one case. */
#define CASE(call) (begin(#call), (call))

/* Returns ok. */
extern bool check_at(bool ok, const char *file, int line, const char *what);

#define CHECK(condition) check_at((condition), __FILE__, __LINE__, #condition)

/* Prints "N passed, N failed" and returns the program's exit status. */
extern int	report_cases(void);

#endif							/* PGQ_TEST_CASES_H */
