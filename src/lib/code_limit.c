/*-------------------------------------------------------------------------
 *
 * code_limit.c
 *		Keeping one role's code from holding up a worker that serves all.
 *
 * Code can do that by running for long, or by raising an error that the worker
 * takes for a passing fault and retries forever.
 *
 * The time limit is a query cancel, which an exception block can catch. But
 * each error passes our context callback first, and that requests the cancel
 * again. So the handler is canceled at its first statement, and so on outwards.
 *
 * Time is counted in ticks of a timer as well as by the clock, so that a pause
 * of the whole machine costs the code one tick only.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <limits.h>

#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "lib/code_limit.h"
#include "lib/monotonic.h"
#include "lib/subxact.h"

#define TICK_MS		100
#define TICK_US		(TICK_MS * INT64CONST(1000))
#define FREE_US		1000		/* of each call: the limit is not for many
								 * rows */
#define PAGE_TICKS	1			/* likewise, for each page of a scan */

int			quorum_max_evaluation_time_ms = 5000;

static int64 limit_us = 0;
static int64 spent_us = 0;
static bool for_each_call = false;
static volatile sig_atomic_t running = false;
static TimeoutId timer = MAX_TIMEOUTS;

/* of the current call; the timer's handler writes ticks and reached */
static volatile sig_atomic_t ticks;
static volatile sig_atomic_t ticks_allowed;
static volatile sig_atomic_t reached = false;

/* of the current scan; the handler of its timer counts down */
static bool scanning = false;
static volatile sig_atomic_t scan_ticks_left;
static TimeoutId scan_timer = MAX_TIMEOUTS;

void
code_limit_set(int64 limit_ms)
{
	if (running)
		return;
	limit_us = limit_ms * 1000;
	spent_us = 0;
	for_each_call = false;
}

void
code_limit_set_each(int64 limit_ms)
{
	code_limit_set(limit_ms);
	for_each_call = !running;
}

bool
code_limit_is_running(void)
{
	return running;
}

bool
code_limit_was_reached(void)
{
	bool		result = reached;

	reached = false;
	return result;
}

static void
cancel_if_reached(void *arg)
{
	if (reached)
		QueryCancelPending = InterruptPending = true;
}

/* In a signal handler, which also sets our latch. */
static void
timer_tick(void)
{
	if (++ticks > ticks_allowed)
		reached = true;
	cancel_if_reached(NULL);
}

static void
timer_start(void)
{
	if (timer == MAX_TIMEOUTS)
		timer = RegisterTimeout(USER_TIMEOUT, timer_tick);
	ticks = 0;
	ticks_allowed = (int) Min((limit_us - spent_us) / TICK_US, INT_MAX - 1);
	enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), TICK_MS), TICK_MS);
}

static void
timer_stop(int64 begun_us)
{
	disable_timeout(timer, false);
	spent_us += Max(Min(node_monotonic_us() - begun_us, (ticks + 1) * TICK_US) - FREE_US, 0);
	if (reached)
		QueryCancelPending = false;
	if (spent_us > limit_us)
		reached = true;
	if (reached || for_each_call)
		spent_us = 0;
}

/* Each language has a message domain of its own. */
bool
error_is_raised_by_code(const ErrorData *edata)
{
	return strcmp(edata->domain, PG_TEXTDOMAIN("postgres")) != 0;
}

bool
error_is_cancel_signal(const ErrorData *edata)
{
	return edata->sqlerrcode == ERRCODE_QUERY_CANCELED && edata->funcname != NULL && strcmp(edata->funcname, "ProcessInterrupts") == 0;
}

/* In PG_CATCH: give the error another SQLSTATE if its own would mislead. */
static void
blame_code(bool blame_all)
{
	ErrorData  *edata = CopyErrorData();
	int			sqlstate = edata->sqlerrcode;
	bool		looks_passing = error_is_transient(sqlstate) || ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_CONNECTION_EXCEPTION ||
		sqlstate == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE;

	/*
	 * Any code can provoke the last two. They would pass for damage to this
	 * member, and for a concurrent insertion of the row that is being stored.
	 */
	if ((looks_passing && !error_is_cancel_signal(edata) && (blame_all || error_is_raised_by_code(edata))) ||
		sqlstate == ERRCODE_INTERNAL_ERROR || sqlstate == ERRCODE_UNIQUE_VIOLATION)
		errcode(ERRCODE_EXTERNAL_ROUTINE_EXCEPTION);
	FreeErrorData(edata);
}

[[noreturn]] static void
report_limit(int64 allowed_us)
{
	ereport(ERROR,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("evaluation took more than %lld ms in a worker that serves all roles", (long long) allowed_us / 1000),
			 errhint("Make the function faster, or raise quorum.max_evaluation_time.")));
}

void
code_limit_run(void (*function) (void *arg), void *arg, bool blame_all)
{
	ErrorContextCallback insist = {.previous = error_context_stack,.callback = cancel_if_reached};
	MemoryContext context = CurrentMemoryContext;
	const int64 begun_us = limit_us > 0 ? node_monotonic_us() : 0;
	volatile bool failed = false;

	/* A nested call is under the outer one's limit already. */
	if (running)
	{
		function(arg);
		return;
	}
	reached = false;
	if (limit_us > 0)
		timer_start();
	running = true;
	PG_TRY();
	{
		error_context_stack = &insist;
		function(arg);
	}
	PG_CATCH();
	{
		failed = true;
	}
	PG_END_TRY();
	running = false;
	if (limit_us > 0)
		timer_stop(begun_us);
	if (failed)
		MemoryContextSwitchTo(context);

	/*
	 * Report the limit, whether the code has failed with our cancel, with another error, or has
	 * caught the cancel and returned.
	 */
	if (reached)
	{
		if (failed)
			FlushErrorState();
		report_limit(limit_us);
	}
	if (failed)
	{
		blame_code((blame_all || for_each_call) && limit_us > 0);
		PG_RE_THROW();
	}
}

/* ---------- scans ---------- */

bool
code_limit_is_scanning(void)
{
	return scanning;
}

/* An expression can choose to wait for an advisory lock. */
static bool
waits_for_others(void)
{
	const uint32 event = MyProc->wait_event_info;
	const uint32 class = event & 0xFF000000U;

	return class == PG_WAIT_IO || class == PG_WAIT_LWLOCK || (class == PG_WAIT_LOCK && event != (PG_WAIT_LOCK | LOCKTAG_ADVISORY));
}

/* In a signal handler. If code catches the cancel, a later tick repeats it. */
static void
scan_tick(void)
{
	if (running || waits_for_others())
		return;
	if (scan_ticks_left >= 0)
		scan_ticks_left--;
	if (scan_ticks_left < 0)
		QueryCancelPending = InterruptPending = true;
}

void
code_limit_scan(void (*function) (void *arg), void *arg, int64 pages)
{
	volatile int allowed = (int) Min(limit_us / TICK_US + pages * PAGE_TICKS, INT_MAX);
	MemoryContext context = CurrentMemoryContext;
	volatile bool failed = false;

	if (scanning || pages == 0)
	{
		function(arg);
		return;
	}
	if (scan_timer == MAX_TIMEOUTS)
		scan_timer = RegisterTimeout(USER_TIMEOUT, scan_tick);
	scan_ticks_left = allowed;
	if (limit_us > 0)
		enable_timeout_every(scan_timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), TICK_MS), TICK_MS);
	scanning = true;
	PG_TRY();
	{
		function(arg);
	}
	PG_CATCH();
	{
		failed = true;
	}
	PG_END_TRY();
	scanning = false;
	disable_timeout(scan_timer, false);
	if (scan_ticks_left < 0)
	{
		/*
		 * Our cancel may still be pending if the scan has just finished. It must not hit later
		 * work.
		 */
		QueryCancelPending = false;
		MemoryContextSwitchTo(context);
		if (failed)
			FlushErrorState();
		report_limit(allowed * TICK_US);
	}
	if (failed)
		PG_RE_THROW();
}
