/*-------------------------------------------------------------------------
 *
 * saga_worker.c
 *		Running the steps of sagas in the background.
 *
 * While its member is leader, or the one writer, the scheduler asks quorum._due_jobs() which roles
 * have steps due, and has a background worker started for each (background/job_slots.c). That
 * worker connects as the role, so saga code runs with exactly the role's privileges and settings.
 * It runs one statement per transaction.
 *
 * Sagas are in replicated tables, and a step counts only when its transaction commits.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "utils/timeout.h"

#include "background/background.h"
#include "background/job_slots.h"
#include "compat.h"
#include "feature.h"
#include "features/saga/fatal_attempts.h"
#include "lib/background_job.h"
#include "lib/code_limit.h"
#include "lib/internal_sql.h"
#include "lib/monotonic.h"
#include "lib/own_table.h"

extern PGDLLEXPORT void saga_worker_main(Datum others_wait);

#define POLL_MS			50		/* of a worker, for its role's next step */
#define RETRY_MS		1000	/* after an error */

static const JobKind saga_jobs = {JOBS_WORKER_TYPE, "saga_worker_main"};

/* ---------- in the scheduler ---------- */

static bool
plan_steps(ChoreRun *run)
{
	run->is_busy = scheduler_acts_for_cluster();
	return run->is_busy;
}

static void
find_due_steps(ChoreRun *run)
{
	List	   *roles = NIL;

	run->is_idle = true;
	run->idle_ms = 0;

	/* The catalog of 1.3 also has a row for housekeeping, under the empty name. */
	foreach_ptr(char, row,
				internal_sql_kept_column("SELECT least(due_in_ms, 2147483647) || ' ' || role "
										 "FROM quorum._due_jobs() WHERE role <> ''"))
	{
		char	   *rest;
		const int64 in_ms = strtoi64(row, &rest, 10);

		if (in_ms <= 0)
			roles = lappend(roles, rest + 1);
		else if (run->idle_ms == 0 || in_ms < run->idle_ms)
			run->idle_ms = in_ms;
	}
	job_slots_set_due(&saga_jobs, HOME_DATABASE, roles);
}

static void
no_due_steps(void)
{
	job_slots_set_due(&saga_jobs, HOME_DATABASE, NIL);
}

/* ---------- the worker of a role ---------- */

/*
 * One query in a transaction of its own, with strings as parameters. Unless `row` is NULL, it gets
 * the columns of the first row, if there is one. Returns the error, which is in the server's log
 * then, or NULL.
 */
static ErrorData *
run_as_role(const char *sql, const List *args, List **row)
{
	MemoryContext old = CurrentMemoryContext;
	Oid			types[] = {TEXTOID, TEXTOID, TEXTOID};
	Datum		values[lengthof(types)] = {0};
	ErrorData  *volatile error = NULL;

	Assert(list_length(args) <= lengthof(types));
	for (int i = 0; i < list_length(args); i++)
		values[i] = CStringGetTextDatum(list_nth(args, i));
	PG_TRY();
	{
		jobworker_start_xact();
		SPI_connect();
		pgstat_report_activity(STATE_RUNNING, sql);
		SPI_execute_with_args(sql, list_length(args), types, values, NULL, false, 0);
		MemoryContextSwitchTo(old);
		for (int i = 1; row != NULL && SPI_processed > 0 && i <= SPI_tuptable->tupdesc->natts; i++)
			*row = lappend(*row, internal_sql_text(0, i));
		SPI_finish();
		jobworker_commit_xact();
	}
	PG_CATCH();
	{
		EmitErrorReport();
		error = jobworker_catch(old);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(old);
	pgstat_report_stat(false);
	pgstat_report_activity(STATE_IDLE, NULL);
	return error;
}

static char *
due_saga_query(void)
{
	MemoryContext caller = CurrentMemoryContext;
	char	   *query;

	StartTransactionCommand();
	MemoryContextSwitchTo(caller);
	query = psprintf("SELECT name, xmin FROM %s "
					 "WHERE name OPERATOR(pg_catalog.=) (SELECT quorum._due_saga())",
					 own_table_in_sql("saga"));
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	return query;
}

static void
count_failure(char *saga, char *error, int sqlerrcode)
{
	if (run_as_role("SELECT quorum._saga_failed($1, $2, $3)",
					list_make3(saga, error, unpack_sql_state(sqlerrcode)), NULL) != NULL)
		jobworker_wait(RETRY_MS);
}

/*
 * An error that escapes the step may be a conflict, or the cluster's fault.
 * Count any other as a failed attempt, or it would be retried forever.
 */
static void
run_step(char *saga, const char *xmin)
{
	/* A hash that changes with the saga's row. */
	const uint64 attempt = hash_bytes_extended((const unsigned char *) saga, strlen(saga),
											   strtou64(xmin, NULL, 10));
	List	   *left_ms = NIL;	/* until the step's deadline; 0: it has none, or is past it */
	ErrorData  *error;

	if (attempt_was_fatal(attempt))
	{
		count_failure(saga, "the step has ended its worker; see the server log",
					  ERRCODE_ADMIN_SHUTDOWN);
		return;
	}
	(void) run_as_role("SELECT quorum._saga_time_left($1)", list_make1(saga), &left_ms);
	attempt_begin(attempt);

	/* A step that hangs would outlast its deadline, and hold up the role's other sagas. */
	if (left_ms != NIL && pg_strtoint32(linitial(left_ms)) > 0)
		enable_timeout_after(STATEMENT_TIMEOUT, pg_strtoint32(linitial(left_ms)));
	error = run_as_role("SELECT quorum._run_saga_step($1)", list_make1(saga), NULL);
	disable_timeout(STATEMENT_TIMEOUT, true);
	if (get_timeout_indicator(STATEMENT_TIMEOUT, true))
		QueryCancelPending = false; /* the step ended just in time */
	attempt_end();
	frame_reset_session();
	if (error == NULL)
		return;
	if (!error_is_raised_by_code(error))
	{
		if (error->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE ||
			error->sqlerrcode == ERRCODE_T_R_DEADLOCK_DETECTED)
			return;
		if (error->sqlerrcode == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE ||
			error->sqlerrcode == ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN)
		{
			jobworker_wait(RETRY_MS);
			return;
		}
	}
	count_failure(saga, psprintf("%s (%s)", error->message, unpack_sql_state(error->sqlerrcode)),
				  error->sqlerrcode);
}

/* Unless others wait for a slot, it stays for all of JOBWORKER_TURN_US: more may become due. */
void
saga_worker_main(Datum others_wait)
{
	const char *role = MyBgworkerEntry->bgw_extra;
	int64		end_us;

	jobworker_begin_as(role, FRAME_ROLE);
	fatal_attempts_watch();
	end_us = node_monotonic_us() + JOBWORKER_TURN_US;
	while (scheduler_acts_for_cluster() && node_monotonic_us() < end_us)
	{
		List	   *due = NIL;

		if (run_as_role(due_saga_query(), NIL, &due) != NULL)
			break;
		if (due != NIL)
			run_step(linitial(due), lsecond(due));
		else if (DatumGetBool(others_wait))
			break;
		else
			jobworker_wait(POLL_MS);
	}
	proc_exit(0);
}

static const Chore chores[] = {
	{
		.name = "look for steps of sagas",
		.worker = CHORE_IN_SCHEDULER,
		.needs = CHORE_NEEDS(MERGE),
		.after_jobs = true,
		.retry_ms = RETRY_MS,
		.plan = plan_steps,
		.otherwise = no_due_steps,
		.run = find_due_steps,
		.in_transaction = true,
	},
	{0}
};

const Feature saga_feature = {
	.shmem_init = fatal_attempts_shmem_init,
	.chores = chores,
};
