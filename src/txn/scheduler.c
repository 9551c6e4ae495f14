/*-------------------------------------------------------------------------
 *
 * scheduler.c
 *		The scheduler for saga steps and housekeeping.
 *
 * While its member is leader, the scheduler asks quorum._due_jobs which roles
 * have work due, and starts a background worker for each. That worker connects
 * as the role, so saga code runs with exactly the role's privileges and
 * settings. It runs one statement per transaction and exits when nothing is
 * due.
 *
 * Housekeeping (quorum._housekeeping) runs as superuser in a worker of its own
 * every HOUSEKEEPING_MS, under the empty role name. It resolves prepared
 * transactions on other servers and copies registers to new voters.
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
#include "executor/spi.h"
#include "libpq/pqsignal.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
#include "catalog/pg_type.h"
#include "utils/wait_event.h"

#include "multileader/multileader.h"
#include "session/session.h"
#include "txn/txn.h"
#include "lib/background_job.h"

#define POLL_MS			200		/* at the applied index, while this member
								 * leads */
#define IDLE_MS			2000	/* otherwise */
#define RETRY_MS		1000	/* after an error, or without a free worker */
#define ROLES_MAX		8		/* workers at a time; the rest has to wait */
#define LINGER_MS		1000	/* how long a worker waits for more jobs */
#define RESTART_S		5
#define HOUSEKEEPING_MS	5000

typedef struct RoleWorker
{
	NameData	role;
	BackgroundWorkerHandle *handle; /* NULL: free */
} RoleWorker;

/* private to the scheduler */
static RoleWorker workers[1 + ROLES_MAX];
static int64 housekeeping_us = 0;	/* not before */

/* ---------- what both kinds of workers do ---------- */

static void
begin_worker(const char *role)
{
	static const char *const settings[][2] = {
		{"quorum.idempotency_key", ""},
		{"default_transaction_isolation", "read committed"},
		{"default_transaction_read_only", "off"},
		{"idle_in_transaction_session_timeout", "0"},
	};

	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGINT, StatementCancelHandler);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	BackgroundWorkerInitializeConnection(quorum_database, role, 0);
	for (int i = 0; i < lengthof(settings); i++)
		SetConfigOption(settings[i][0], settings[i][1], PGC_SUSET, PGC_S_OVERRIDE);
}

/*
 * One query in a transaction of its own; the callback reads the result in SPI's
 * memory. False after an error, which is in the server's log then: *sqlstate.
 */
static bool
scheduler_run(const char *sql, int nargs, Oid *types, Datum *values, void (*result) (void *arg), void *arg, int *sqlstate)
{
	MemoryContext old = CurrentMemoryContext;
	volatile bool good = true;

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
		*sqlstate = geterrcode();
		EmitErrorReport();
		FreeErrorData(jobworker_catch(old));
		good = false;
	}
	PG_END_TRY();
	MemoryContextSwitchTo(old);
	pgstat_report_stat(false);
	pgstat_report_activity(STATE_IDLE, NULL);
	return good;
}

/* ---------- the scheduler ---------- */

/*
 * The role's worker, or a place for it; NULL: all places are taken. The first place is for
 * housekeeping: steps can last indefinitely.
 */
static RoleWorker *
find_worker(const char *role)
{
	RoleWorker *free_place = NULL;
	int			first = role[0] ? 1 : 0;

	for (int i = first; i <= (first ? ROLES_MAX : 0); i++)
	{
		pid_t		pid;

		if (workers[i].handle && GetBackgroundWorkerPid(workers[i].handle, &pid) == BGWH_STOPPED)
		{
			pfree(workers[i].handle);
			workers[i].handle = NULL;
		}
		if (workers[i].handle == NULL)
			free_place = &workers[i];
		else if (strcmp(NameStr(workers[i].role), role) == 0)
			return &workers[i];
	}
	return free_place;
}

/* False: try again later. */
static bool
start_worker(const char *role)
{
	RoleWorker *place = find_worker(role);
	BackgroundWorker worker;
	MemoryContext old;
	bool		started;

	if (place == NULL)
		return false;
	if (place->handle != NULL)
		return true;			/* looks for more before it ends */
	jobworker_describe(&worker, "pg_quorum jobs", "scheduler_job_main", BGW_NEVER_RESTART);
	snprintf(worker.bgw_name, BGW_MAXLEN, "pg_quorum jobs of %s", role[0] ? role : "the cluster");
	strlcpy(worker.bgw_extra, role, BGW_EXTRALEN);
	namestrcpy(&place->role, role);
	old = MemoryContextSwitchTo(TopMemoryContext);
	started = RegisterDynamicBackgroundWorker(&worker, &place->handle);
	MemoryContextSwitchTo(old);
	return started;
}

typedef struct Due
{
	bool		more;			/* some have no worker yet */
	int64		next_ms;		/* until the next job that is not due yet; -1:
								 * none */
} Due;

/* Rows: role, milliseconds until its next job is due. */
static void
start_workers(void *arg)
{
	Due		   *due = arg;

	for (uint64 i = 0; i < SPI_processed; i++)
	{
		char	   *role = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1);
		int64		in_ms = strtoll(SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 2), NULL, 10);

		if (role[0] == '\0')
			in_ms = (housekeeping_us - node_monotonic_us()) / 1000;
		if (in_ms <= 0)
		{
			due->more |= !start_worker(role);
			/* look again: it may be terminated before it has changed anything */
			in_ms = role[0] ? RETRY_MS : HOUSEKEEPING_MS;
			if (role[0] == '\0')
				housekeeping_us = node_monotonic_us() + in_ms * 1000;
		}
		if (due->next_ms < 0 || in_ms < due->next_ms)
			due->next_ms = in_ms;
	}
}

void
scheduler_main(Datum arg)
{
	uint64		seen_index = 0;
	int64		next_us = 0;	/* look then, whatever the log does */

	begin_worker(NULL);
	version_await_verdict();
	SetConfigOption("search_path", "pg_catalog, pg_temp", PGC_SUSET, PGC_S_OVERRIDE);
	for (;;)
	{
		uint64		index = node_applied_index();
		int64		now_us = node_monotonic_us();
		Due			due = {.next_ms = -1};
		int			sqlstate;

		if (node_is_member() && node_apply_is_ready())
			merge_worker_iteration(index);

		if (!node_is_leader() || !node_apply_is_ready())
		{
			seen_index = 0;
			jobworker_wait(IDLE_MS);
			continue;
		}
		if (index != seen_index || (next_us != 0 && now_us >= next_us))
		{
			if (!scheduler_run("SELECT * FROM quorum._due_jobs()", 0, NULL, NULL, start_workers, &due, &sqlstate) || due.more)
				due.next_ms = RETRY_MS;
			seen_index = index;
			next_us = due.next_ms < 0 ? 0 : now_us + due.next_ms * 1000;
		}
		jobworker_wait(POLL_MS);
	}
}

void
scheduler_register(void)
{
	BackgroundWorker worker;

	jobworker_describe(&worker, "pg_quorum scheduler", "scheduler_main", RESTART_S);
	RegisterBackgroundWorker(&worker);
}

/* ---------- the worker of a role ---------- */

static void
keep_flag(void *arg)
{
	*(bool *) arg = SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1)[0] == 't';
}

/* The name of a saga, copied out of SPI's memory; NULL: nothing is due. */
static void
keep_name(void *arg)
{
	char	  **name = arg;
	char	   *value = SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1);

	if (value)
		*name = MemoryContextStrdup(TopMemoryContext, value);
}

/*
 * An error that escapes the step is either transient or comes from its COMMIT.
 * Count the latter as a failed attempt, or it would be retried forever.
 */
static void
run_step(char *saga)
{
	Oid			types[] = {TEXTOID, TEXTOID};
	Datum		values[] = {CStringGetTextDatum(saga), (Datum) 0};
	int			sqlstate;

	if (scheduler_run("SELECT quorum._run_saga_step($1)", 1, types, values, NULL, NULL, &sqlstate))
		return;
	if (sqlstate == ERRCODE_T_R_SERIALIZATION_FAILURE || sqlstate == ERRCODE_T_R_DEADLOCK_DETECTED)
		return;
	jobworker_wait(RETRY_MS);
	if (sqlstate == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE || sqlstate == ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN)
		return;					/* the cluster's fault, not the step's */
	values[1] = CStringGetTextDatum(psprintf("canceled, or COMMIT failed: SQLSTATE %s", unpack_sql_state(sqlstate)));
	(void) scheduler_run("SELECT quorum._saga_failed($1, $2)", 2, types, values, NULL, NULL, &sqlstate);
}

void
scheduler_job_main(Datum arg)
{
	int64		idle_since_us = node_monotonic_us();

	begin_worker(MyBgworkerEntry->bgw_extra[0] ? MyBgworkerEntry->bgw_extra : NULL);
	if (MyBgworkerEntry->bgw_extra[0] == '\0')
	{
		bool		more = true;
		int			sqlstate;

		while (more && scheduler_run("SELECT quorum._housekeeping()", 0, NULL, NULL, keep_flag, &more, &sqlstate))
			CHECK_FOR_INTERRUPTS();
		proc_exit(0);
	}
	while (node_is_leader() && node_monotonic_us() - idle_since_us < LINGER_MS * 1000)
	{
		char	   *saga = NULL;
		int			sqlstate;

		if (!scheduler_run("SELECT quorum._due_saga()", 0, NULL, NULL, keep_name, &saga, &sqlstate))
			break;
		if (saga == NULL)
		{
			jobworker_wait(POLL_MS / 4);
			continue;
		}
		run_step(saga);
		pfree(saga);
		idle_since_us = node_monotonic_us();
	}
	proc_exit(0);
}
