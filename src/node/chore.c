/*-------------------------------------------------------------------------
 *
 * chore.c
 *		The runner of chores. See chore.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/proc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "compat.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "node/chore.h"
#include "node/databases/database_news.h"
#include "node/databases/surveyed.h"
#include "node/node.h"
#include "settings.h"

#define REPEAT_LOG_US	USECS_PER_MINUTE

/* The time of a chore that waits for an event. */
#define NEVER			PG_INT64_MAX

/* ---------- the list of a worker ---------- */

List *
chores_add(List *runs, const Chore *table, ChoreWorker worker, void *arg)
{
	for (const Chore *chore = table; chore->name != NULL; chore++)
	{
		ChoreRun   *run;

		Assert((chore->sql != NULL) + (chore->run != NULL) + (chore->call != NULL) == 1);
		Assert(chore->sql == NULL || !chore->in_transaction);
		Assert(chore->worker != CHORE_IN_HOUSEKEEPER || chore->if_sql != NULL);
		if (chore->worker != worker)
			continue;
		run = append_new_in(TopMemoryContext, &runs, ChoreRun);
		run->chore = chore;
		run->arg = arg;
		run->period_ms = chore->period_ms;
		run->rest_factor = chore->rest_factor;
		run->max_rest_ms = chore->max_rest_ms;
	}
	return runs;
}

List *
chores_add_features(List *runs, ChoreWorker worker)
{
	foreach_feature(feature, chores)
		runs = chores_add(runs, feature->chores, worker, NULL);
	return runs;
}

void
chores_note_ended_job(const List *runs)
{
	foreach_ptr(ChoreRun, run, runs)
		run->job_has_ended = true;
}

/* ---------- when ---------- */

static bool
needs_are_met(const Chore *chore)
{
	if (chore->needs != 0 && !OidIsValid(MyDatabaseId))
		return false;
	for (int need = 0; need < MEMBER_NEEDS; need++)
	{
		if ((chore->needs & MEMBER_NEED_BIT(need)) != 0 && !member_may(need))
			return false;
	}
	return true;
}

static bool
is_wanted(ChoreRun *run)
{
	const Chore *chore = run->chore;

	if (!needs_are_met(chore))
	{
		run->is_busy = false;
		return false;
	}
	if (run->ended_us == 0)
		run->ended_us = node_monotonic_us();
	if ((chore->on_leader && !member_leads()) || (chore->surveyed != NULL && !surveys_are_kept()))
		return false;
	return chore->plan == NULL || chore->plan(run);
}

/* Is there a reason not to wait for the period? */
static bool
is_urgent(const ChoreRun *run)
{
	const Chore *chore = run->chore;

	if (run->count == 0)
		return !chore->starts_late;
	return run->has_more || run->lacks_slot || (chore->after_jobs && run->job_has_ended) ||
		(chore->after_reload && run->reload_time != PgReloadTime) ||
		(chore->after_news && run->news != database_news(HOME_DATABASE).work);
}

/* The time from the end of the last run to the next one. */
static int64
pause_us(const ChoreRun *run)
{
	const int64 retry_us = run->next_log_us != 0 ? run->chore->retry_ms * INT64CONST(1000) : 0;
	int64		rest_us = run->rest_factor * run->took_us;

	if (is_urgent(run))
		return retry_us;
	if (run->max_rest_ms != 0)
		rest_us = Min(rest_us, run->max_rest_ms * 1000);
	rest_us = Max(rest_us, run->period_ms * 1000);
	if (run->is_idle && run->index == node_applied_index())
		return run->idle_ms == 0 ? NEVER : Max(rest_us, run->idle_ms * 1000);
	return Max(rest_us, retry_us);
}

/* For how long the worker may sleep, as far as this chore is concerned. */
static int64
sleep_us(const ChoreRun *run)
{
	const int64 pause = pause_us(run);

	if (pause == 0)
		return run->has_more ? 0 : NEVER;
	return pause == NEVER ? NEVER : Max(run->ended_us + pause - node_monotonic_us(), 0);
}

/* ---------- one run ---------- */

bool
chore_has_work(const Chore *chore)
{
	MemoryContext caller = CurrentMemoryContext;
	bool		found;

	if (chore->if_sql == NULL)
		return true;
	jobworker_start_xact();
	found = internal_sql_kept_column(chore->if_sql) != NIL;
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
	return found;
}

uint64
chore_sql(ChoreRun *run, const char *sql)
{
	const char *surveyed = run->chore->surveyed;
	const char *value;

	Assert(!IsTransactionState());
	if (surveyed != NULL)
		sql = psprintf("SELECT %s", surveyed_visit(run->turn++, surveyed, quote_literal_cstr(sql)));
	SetCurrentStatementStartTimestamp();
	pgstat_report_activity(STATE_RUNNING, sql);
	value = jobworker_value(sql);
	pgstat_report_stat(false);
	pgstat_report_activity(STATE_IDLE, NULL);
	return value != NULL ? strtou64(value, NULL, 10) : 0;
}

static void
do_work(ChoreRun *run)
{
	const Chore *chore = run->chore;

	if (!chore_has_work(chore))
		return;
	if (chore->in_transaction)
		jobworker_start_xact();
	if (chore->run != NULL)
		chore->run(run);
	else if (chore->call != NULL)
		chore->call();
	else
		(void) chore_sql(run, chore->sql);
	if (chore->in_transaction)
		jobworker_commit_xact();
}

/* Returns the error, in the current memory context, or NULL. */
static const ErrorData *
try_work(ChoreRun *run)
{
	MemoryContext caller = CurrentMemoryContext;
	const int	lock_timeout = LockTimeout;
	const int	commit_timeout = quorum_commit_timeout_ms;
	const ErrorData *volatile error = NULL;

	/* A SET would be undone by an abort, and a run can have several transactions. */
	if (run->chore->lock_timeout_ms != 0)
		LockTimeout = run->chore->lock_timeout_ms;
	if (run->chore->commit_timeout_ms != 0)
		quorum_commit_timeout_ms = run->chore->commit_timeout_ms;
	PG_TRY();
	{
		do_work(run);
	}
	PG_CATCH();
	{
		/* Outside a transaction, no abort releases them. */
		LWLockReleaseAll();
		error = jobworker_catch(caller);
		pgstat_report_activity(STATE_IDLE, NULL);
	}
	PG_END_TRY();
	LockTimeout = lock_timeout;
	quorum_commit_timeout_ms = commit_timeout;
	MemoryContextSwitchTo(caller);
	return error;
}

static void
report_failure(ChoreRun *run, const ErrorData *error)
{
	const Chore *chore = run->chore;

	run->has_more = run->is_idle = false;
	if (run->next_log_us == 0)
		run->next_log_us = run->ended_us + (chore->is_quiet ? REPEAT_LOG_US : 0);
	if (chore->failed != NULL)
		chore->failed(run, error);
	else if (run->ended_us >= run->next_log_us)
	{
		run->next_log_us = run->ended_us + REPEAT_LOG_US;
		ereport(LOG,
				(errcode(error->sqlerrcode),
				 errmsg("pg_quorum: could not %s: %s", chore->name, error->message),
				 chore->detail != NULL ? errdetail_internal("%s", chore->detail) : 0));
	}
}

static void
run_chore(ChoreRun *run)
{
	const int64 began_us = node_monotonic_us();
	const ErrorData *error;

	/* These are read first, so that what happens during the run leads to another one. */
	run->index = node_applied_index();
	run->news = database_news(HOME_DATABASE).work;
	run->reload_time = PgReloadTime;
	run->has_more = run->lacks_slot = run->is_idle = run->job_has_ended = false;

	error = try_work(run);
	Assert(!IsTransactionState());
	run->count++;
	run->ended_us = node_monotonic_us();
	run->took_us = run->ended_us - began_us;
	if (error != NULL)
		report_failure(run, error);
	else
		run->next_log_us = 0;
}

/* ---------- a round ---------- */

/* Runs the chore if it is due. Returns false if it is not wanted, or is not after that run. */
static bool
attend_to(ChoreRun *run)
{
	if (!is_wanted(run))
	{
		/* The tables may be replaced meanwhile, so what made the chore idle may not hold. */
		run->is_idle = false;
		if (run->chore->otherwise != NULL)
			run->chore->otherwise();
		return false;
	}
	if (node_monotonic_us() - run->ended_us < pause_us(run))
		return true;
	run_chore(run);
	return is_wanted(run);
}

ChoreRound
chores_run(const List *runs, long max_sleep_ms)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "pg_quorum chores",
												  ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	int64		wake_us = node_monotonic_us() + max_sleep_ms * INT64CONST(1000);
	const uint64 news = database_news(HOME_DATABASE).work;
	ChoreRound	round = {0};

	Assert(!IsTransactionState());
	foreach_ptr(ChoreRun, run, runs)
	{
		int64		wait_us = max_sleep_ms * INT64CONST(1000);

		if (attend_to(run))
		{
			const int64 own_us = sleep_us(run);

			wait_us = Min(wait_us, own_us);
			round.lacks_slot |= run->lacks_slot;
		}
		if (run->is_busy)
			wait_us = Min(wait_us, CHORE_BUSY_MS * INT64CONST(1000));
		wait_us += node_monotonic_us();
		wake_us = Min(wake_us, wait_us);
		MemoryContextReset(context);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);

	/* A chore that has waited on the latch may have used up the wake-up for the news. */
	wake_us -= node_monotonic_us();
	if (wake_us > 0 && news == database_news(HOME_DATABASE).work)
		round.sleep_ms = (long) ((wake_us + 999) / 1000);
	return round;
}
