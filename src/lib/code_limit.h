/*-------------------------------------------------------------------------
 *
 * code_limit.h
 *		Keeping one role's code from holding up a worker that serves all.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CODE_LIMIT_H
#define PGQ_CODE_LIMIT_H

#include "postgres.h"

/* quorum.max_evaluation_time; 0 is no limit */
extern int	quorum_max_evaluation_time_ms;

/*
 * From now on, the calls of code_limit_run() may take this long together, not
 * counting the first millisecond of each. 0, as at the start of a transaction:
 * no limit. The time starts again whenever it has run out.
 */
extern void code_limit_set(int64 limit_ms);

/* Instead, each of the calls may take this long, and is to blame for all of its errors. */
extern void code_limit_set_each(int64 limit_ms);

/*
 * Runs users' code. When the time is up it fails with 54000, whatever it
 * catches. An error of its own never leaves with a SQLSTATE that would have
 * the caller try again. With blame_all, neither does any other error but a cancel.
 */
extern void code_limit_run(void (*function) (void *arg), void *arg, bool blame_all);

/* Within code_limit_run(), with or without a limit? */
extern bool code_limit_is_running(void);

/*
 * Runs a scan of that many pages, whose expressions may call built-in functions, which pass no hook. It
 * fails with 54000 if it takes longer than the limit plus an allowance for each page. Waits for
 * locks and for the disk do not count, nor does code_limit_run(). Without pages it is a plain call.
 */
extern void code_limit_scan(void (*function) (void *arg), void *arg, int64 pages);
extern bool code_limit_is_scanning(void);

/* After an error: did the last call fail for lack of time? True only once. */
extern bool code_limit_was_reached(void);

/* Has a procedural language made up this error, rather than the server met a condition? */
extern bool error_is_raised_by_code(const ErrorData *edata);

/* Has this process been canceled? Users' code has no right to signal a worker that serves all. */
extern bool error_is_cancel_signal(const ErrorData *edata);

#endif							/* PGQ_CODE_LIMIT_H */
