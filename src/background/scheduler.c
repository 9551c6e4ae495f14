/*-------------------------------------------------------------------------
 *
 * scheduler.c
 *		The scheduler for saga steps, index jobs and housekeeping.
 *
 * While its member is leader, or the one writer, the scheduler asks quorum._due_jobs which roles
 * have saga steps due, and has a background worker started for each
 * (job_slots.c). That worker connects as the role, so saga code runs with
 * exactly the role's privileges and settings. It runs one statement per
 * transaction. On every member, roles whose index jobs wait behind those of
 * another get a worker in the same way (ddl/index_jobs/concurrent_index.c). So do the
 * owners of tables with maintenance jobs (features/maintenance). The scheduler learns of the jobs
 * in further databases by visiting them (surveys.c).
 *
 * Housekeeping (quorum._housekeeping) runs as superuser every HOUSEKEEPING_MS.
 * It resolves prepared transactions on other servers and looks after registers.
 * It has a worker of its own, under the empty role name, since it may wait for
 * those servers. If no slot is free, the scheduler does it itself.
 *
 * The scheduler is stateless: jobs are in replicated tables, and a step counts
 * only when its transaction commits. A crash, or two members that both believe
 * they are leader, costs only an attempt. No query runs while the log is idle
 * and no job is due.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "common/hashfn.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timeout.h"
#include "catalog/pg_type.h"

#include "feature.h"
#include "features/async/async.h"
#include "background/surveys.h"
#include "lib/spare_workers.h"
#include "lib/wait_point.h"
#include "node/node.h"
#include "features/saga/fatal_attempts.h"
#include "background/job_slots.h"
#include "features/maintenance/maintenance.h"
#include "features/register/register.h"
#include "features/writer/worker_slot.h"
#include "lib/background_job.h"
#include "lib/code_limit.h"
#include "node/version.h"
#include "node/writer/writer.h"

extern PGDLLEXPORT void scheduler_main(Datum arg);
extern PGDLLEXPORT void scheduler_job_main(Datum others_wait);

#define POLL_MS			200		/* at the applied index, while this member
								 * leads */
#define IDLE_MS			2000	/* otherwise */
#define RETRY_MS		1000	/* after an error */
#define RESTART_S		5
#define HOUSEKEEPING_MS	5000
#define QUIET_SPELL_US	(3 * USECS_PER_SEC)

static const JobKind saga_jobs = {"pg_quorum jobs", "scheduler_job_main"};
static const JobKind index_jobs = {INDEX_WORKER_TYPE, "indexjob_main"};
static const JobKind maintenance_jobs = {INDEX_WORKER_TYPE, "maintenance_job_main"};

/* ---------- what both kinds of workers do ---------- */

/*
 * One query in a transaction of its own; the callback reads the result in SPI's
 * memory. Returns the error, which is in the server's log then, or NULL.
 */
static ErrorData *
scheduler_run(const char *sql, int nargs, Oid *types, Datum *values, void (*result) (void *arg), void *arg)
{
	MemoryContext old = CurrentMemoryContext;
	ErrorData  *volatile error = NULL;

	PG_TRY();
	{
		jobworker_start_xact();
		SPI_connect();
		pgstat_report_activity(STATE_RUNNING, sql);
		SPI_execute_with_args(sql, nargs, types, values, NULL, false, 0);
		if (result)
			result(arg);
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

/* A saga's steps write as a client does. */
static bool
runs_jobs(void)
{
	return writer_is_single() ? writer_is_here() : member_leads();
}

static void
keep_flag(void *arg)
{
	*(bool *) arg = SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1)[0] == 't';
}

static void
do_housekeeping(void)
{
	bool		more = true;

	WAIT_POINT("housekeeping");
	while (more && scheduler_run("SELECT quorum._housekeeping()", 0, NULL, NULL, keep_flag, &more) == NULL)
		CHECK_FOR_INTERRUPTS();
}

/* ---------- the scheduler ---------- */

/* What the last queries have found. Times are on the monotonic clock. */
typedef struct Schedule
{
	uint64		saga_index;		/* the applied index then; 0: ask again */
	int64		next_saga_us;	/* when the next step is due; 0: none */
	bool		has_housekeeping;
	int64		housekeeping_us;	/* not before */
	BackgroundWorkerHandle *housekeeper;
	uint64		index_job_index;	/* like saga_index */
	int64		index_job_us;	/* do not ask before */
} Schedule;

/* Rows: role, milliseconds until its next job is due. */
static void
read_due_sagas(void *arg)
{
	Schedule   *schedule = arg;
	List	   *roles = NIL;

	schedule->has_housekeeping = false;
	schedule->next_saga_us = 0;
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		char	   *role = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1);
		int64		in_ms = strtoll(SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 2), NULL, 10);
		int64		due_us = node_monotonic_us() + Min(in_ms, INT_MAX) * 1000;

		if (role[0] == '\0')
			schedule->has_housekeeping = true;
		else if (in_ms <= 0)
			roles = lappend(roles, role);
		else if (schedule->next_saga_us == 0 || due_us < schedule->next_saga_us)
			schedule->next_saga_us = due_us;
	}
	job_slots_set_due(&saga_jobs, HOME_DATABASE, roles);
}

static void
schedule_sagas(Schedule *schedule, uint64 index)
{
	if (index == schedule->saga_index && (schedule->next_saga_us == 0 || node_monotonic_us() < schedule->next_saga_us))
		return;
	schedule->saga_index = index;

	/* Housekeeping must go on while an administrator has locked the sagas. */
	if (scheduler_run("SET LOCAL lock_timeout = '1s'; SELECT * FROM quorum._due_jobs()", 0, NULL, NULL, read_due_sagas, schedule) != NULL)
	{
		schedule->has_housekeeping = true;
		schedule->next_saga_us = node_monotonic_us() + RETRY_MS * INT64CONST(1000);
	}
}

static void
schedule_housekeeping(Schedule *schedule)
{
	BackgroundWorker worker;
	pid_t		pid;

	if (!schedule->has_housekeeping || node_monotonic_us() < schedule->housekeeping_us)
		return;
	if (schedule->housekeeper != NULL)
	{
		if (GetBackgroundWorkerPid(schedule->housekeeper, &pid) != BGWH_STOPPED)
			return;
		pfree(schedule->housekeeper);
		schedule->housekeeper = NULL;
	}
	jobworker_describe(&worker, saga_jobs.name, saga_jobs.function, BGW_NEVER_RESTART);
	strlcat(worker.bgw_name, " of the cluster", BGW_MAXLEN);
	if (!jobworker_start(&worker, &schedule->housekeeper))
		do_housekeeping();
	schedule->housekeeping_us = node_monotonic_us() + HOUSEKEEPING_MS * INT64CONST(1000);
}

/* Rows: the owners of jobs that could start, and a null if there are others. */
static void
read_due_index_jobs(void *arg)
{
	List	   *roles = NIL;

	for (uint64 i = 0; i < SPI_processed; i++)
	{
		char	   *role = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1);

		if (role != NULL)
			roles = lappend(roles, role);
		((Schedule *) arg)->index_job_index = 0;
	}
	job_slots_set_due(&index_jobs, HOME_DATABASE, roles);
}

static void
schedule_index_jobs(Schedule *schedule, uint64 index)
{
	if (!member_may(NEED_JOB))
	{
		job_slots_set_due(&index_jobs, HOME_DATABASE, NIL);
		schedule->index_job_index = 0;
	}
	else if (index != schedule->index_job_index && node_monotonic_us() >= schedule->index_job_us)
	{
		schedule->index_job_index = index;
		schedule->index_job_us = node_monotonic_us() + IDLE_MS * INT64CONST(1000);
		if (scheduler_run("SET LOCAL lock_timeout = '1s'; SELECT DISTINCT pg_get_userbyid(owner) "
						  "FROM quorum.index_job LEFT JOIN quorum._startable_index_jobs() USING (job_id)",
						  0, NULL, NULL, read_due_index_jobs, schedule) != NULL)
			schedule->index_job_index = 0;
	}
}

void
scheduler_main(Datum arg)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "pg_quorum scheduler", ALLOCSET_SMALL_SIZES);
	Schedule	schedule = {0};

	on_shmem_exit(job_slots_end_workers, (Datum) 0);
	jobworker_begin();
	version_await_verdict();
	for (;;)
	{
		uint64		index = node_applied_index();
		bool		leads = runs_jobs() && member_may(NEED_MERGE);
		bool		merges_wait;
		bool		checks_registers;
		bool		maintains;
		bool		has_jobs;
		SurveyRound surveys;

		MemoryContextSwitchTo(context);
		if (job_slots_reap())
		{
			schedule.saga_index = 0;
			schedule.index_job_us = 0;
		}
		surveys = surveys_work(&index_jobs, &maintenance_jobs);
		schedule_index_jobs(&schedule, index);
		job_slots_set_due(&maintenance_jobs, HOME_DATABASE, maintenance_schedule(surveys.index, &maintains));
		if (leads)
		{
			schedule_sagas(&schedule, index);
			schedule_housekeeping(&schedule);
		}
		else
		{
			job_slots_set_due(&saga_jobs, HOME_DATABASE, NIL);
			schedule.saga_index = 0;
		}
		merges_wait = member_may(NEED_MERGE) && !merge_worker_iteration(index);
		MemoryContextSwitchTo(context);
		checks_registers = register_check_iteration();
		has_jobs = job_slots_assign(merges_wait || surveys.lacks_slot || writer_lacks_slot());
		jobworker_wait(has_jobs || leads || checks_registers || maintains || surveys.is_busy ? POLL_MS : IDLE_MS);
		MemoryContextReset(context);
	}
}

static void
scheduler_register(void)
{
	BackgroundWorker worker;

	jobworker_describe(&worker, "pg_quorum scheduler", "scheduler_main", RESTART_S);
	RegisterBackgroundWorker(&worker);
}

/* ---------- the worker of a role ---------- */

typedef struct DueSaga
{
	char	   *name;			/* NULL: none is due */
	uint64		attempt;		/* a hash that changes with the saga's row */
	int			time_left_ms;	/* until the step's deadline; 0: it has none, or is past it */
} DueSaga;

static const char due_saga_query[] = "SELECT name, xmin FROM quorum.saga WHERE name OPERATOR(pg_catalog.=) (SELECT quorum._due_saga())";

static void
keep_saga(void *arg)
{
	DueSaga    *saga = arg;

	if (SPI_processed == 0)
		return;
	saga->name = MemoryContextStrdup(TopMemoryContext, SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1));
	saga->attempt = hash_bytes_extended((const unsigned char *) saga->name, (int) strlen(saga->name),
										strtou64(SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 2), NULL, 10));
}

static void
keep_time_left(void *arg)
{
	((DueSaga *) arg)->time_left_ms = pg_strtoint32(SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1));
}

static void
count_failure(const DueSaga *saga, const char *error, int sqlerrcode)
{
	Oid			types[] = {TEXTOID, TEXTOID, TEXTOID};
	Datum		values[] = {CStringGetTextDatum(saga->name), CStringGetTextDatum(error), CStringGetTextDatum(unpack_sql_state(sqlerrcode))};
	const char *sql = "SELECT quorum._saga_failed($1, $2, $3)";

	if (scheduler_run(sql, lengthof(types), types, values, NULL, NULL) != NULL)
		jobworker_wait(RETRY_MS);
}

/*
 * An error that escapes the step may be a conflict, or the cluster's fault.
 * Count any other as a failed attempt, or it would be retried forever.
 */
static void
run_step(DueSaga *saga)
{
	Oid			type = TEXTOID;
	Datum		name = CStringGetTextDatum(saga->name);
	ErrorData  *error;

	if (attempt_was_fatal(saga->attempt))
	{
		count_failure(saga, "the step has ended its worker; see the server log", ERRCODE_ADMIN_SHUTDOWN);
		return;
	}
	(void) scheduler_run("SELECT quorum._saga_time_left($1)", 1, &type, &name, keep_time_left, saga);
	attempt_begin(saga->attempt);

	/* A step that hangs would otherwise outlast its deadline, and hold up the role's other sagas. */
	if (saga->time_left_ms > 0)
		enable_timeout_after(STATEMENT_TIMEOUT, saga->time_left_ms);
	error = scheduler_run("SELECT quorum._run_saga_step($1)", 1, &type, &name, NULL, NULL);
	disable_timeout(STATEMENT_TIMEOUT, true);
	if (get_timeout_indicator(STATEMENT_TIMEOUT, true))
		QueryCancelPending = false; /* the step ended just in time */
	attempt_end();
	frame_reset_session();
	if (error == NULL)
		return;
	if (!error_is_raised_by_code(error))
	{
		if (error->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE || error->sqlerrcode == ERRCODE_T_R_DEADLOCK_DETECTED)
			return;
		if (error->sqlerrcode == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE || error->sqlerrcode == ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN)
		{
			jobworker_wait(RETRY_MS);
			return;
		}
	}
	count_failure(saga, psprintf("%s (%s)", error->message, unpack_sql_state(error->sqlerrcode)), error->sqlerrcode);
}

/* Unless others wait for a slot, it stays for its whole turn: more may become due. */
void
scheduler_job_main(Datum others_wait)
{
	const char *role = MyBgworkerEntry->bgw_extra;
	int64		end_us;

	if (role[0] == '\0')
	{
		jobworker_begin();
		do_housekeeping();
		proc_exit(0);
	}
	jobworker_begin_as(role, FRAME_ROLE);
	fatal_attempts_watch();
	end_us = node_monotonic_us() + JOBWORKER_TURN_US;
	while (runs_jobs() && node_monotonic_us() < end_us)
	{
		DueSaga		saga = {0};

		if (scheduler_run(due_saga_query, 0, NULL, NULL, keep_saga, &saga) != NULL)
			break;
		if (saga.name != NULL)
			run_step(&saga);
		else if (DatumGetBool(others_wait))
			break;
		else
			jobworker_wait(POLL_MS / 4);
	}
	proc_exit(0);
}

/*
 * For how long apply workers have been dismissed for their slot, without a quiet spell. One
 * dismissal after a burst of work is no shortage. Called once a second, in the Raft worker.
 */
static uint32
dismissal_shortage_s(void)
{
	static int64 since_us = 0;
	int64		last_us;

	if (spare_worker_dismissals(&last_us) == 0 || node_monotonic_us() - last_us > QUIET_SPELL_US)
		since_us = 0;
	else if (since_us == 0)
		since_us = last_us;
	return since_us == 0 ? 0 : (uint32) ((last_us - since_us) / USECS_PER_SEC);
}

static void
fill_report(NodeReport *report)
{
	report->worker_shortage_s = Max(job_slots_shortage_s(), dismissal_shortage_s());
}

static Size
shmem_size(void)
{
	return CACHELINEALIGN(job_slots_shmem_size()) + fatal_attempts_shmem_size();
}

static void
shmem_init(void)
{
	job_slots_shmem_init();
	fatal_attempts_shmem_init();
}

const Feature jobs_feature = {
	.shmem_size = shmem_size,
	.shmem_init = shmem_init,
	.register_workers = scheduler_register,
	.fill_report = fill_report,
};
