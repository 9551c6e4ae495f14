/*-------------------------------------------------------------------------
 *
 * cases.h
 *		The harness of all C tests: cases, checks and their count.
 *
 * A case is one named test, however many checks and seeds it goes through. It
 * has failed if one of its checks has. Cases that share state follow one another
 * in one process (begin, CASE). Independent ones get a process each (run_tests,
 * run_apart), so that one that crashes or never ends costs only itself.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TEST_CASES_H
#define PGQ_TEST_CASES_H

/* ---------- cases ---------- */

/* The case lasts until the next one begins. */
extern void begin(const char *name);

/* A test function as one case. */
#define CASE(call) (begin(#call), (call))

/* run(arg) as one case, in a process of its own. Returns whether it passed. */
extern bool run_apart(const char *name, void (*run) (const void *arg), const void *arg);

typedef struct Test
{
	const char *name;
	void		(*run) (void);
} Test;

#define TEST(name) {#name, name}

/*
 * The main() of a program whose tests stand in tables; each table, and their
 * list, ends in NULL. before and after, unless NULL, run around each test.
 *
 *	PROGRAM [-v] [-l] [-n] [-x] [PART OF A NAME ...]
 *		-v	print the trace of every test
 *		-l	list the names
 *		-n	do not fork (for a debugger)
 *		-x	stop at the first failure
 */
extern int	run_tests(int argc, char **argv, const Test *const *tables, void (*before) (void), void (*after) (void));

/* Prints "N passed, N failed" and returns the program's exit status. */
extern int	report_cases(void);

/* ---------- checks ---------- */

/* Fails the case, which goes on. Returns false. */
extern bool check_failed(const char *file, int line, const char *format,...)
			__attribute__((format(printf, 3, 4)));

/* Fails the case, prints the end of its trace, and ends the process. */
extern void fail_at(const char *file, int line, const char *format,...)
			__attribute__((format(printf, 3, 4), noreturn));

extern bool case_has_failed(void);

/* A line that is shown if the case ends in fail_at(). */
extern void trace(const char *format,...) __attribute__((format(printf, 1, 2)));

/* Where going on makes no sense. */
#define MUST(condition, ...) ((condition) ? (void) 0 : fail_at(__FILE__, __LINE__, __VA_ARGS__))

/* Yields the condition, unless the including file has asked that every failure end the case. */
#ifdef CHECKS_ARE_FATAL
#define CHECK_THAT MUST
#else
#define CHECK_THAT(condition, ...) \
	({ bool ok_ = (condition) || check_failed(__FILE__, __LINE__, __VA_ARGS__); ok_; })
#endif

#define CHECK(condition) CHECK_THAT(condition, "%s", #condition)

#define CHECK_EQ(a, b) \
	do { \
		long long	a_ = (long long) (a); \
		long long	b_ = (long long) (b); \
		CHECK_THAT(a_ == b_, "%s is %lld, not %s = %lld", #a, a_, #b, b_); \
	} while (0)

#endif							/* PGQ_TEST_CASES_H */
