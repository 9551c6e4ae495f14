/*-------------------------------------------------------------------------
 *
 * background_job.c
 *		See background_job.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "replication/slot.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/sleep.h"
#include "lib/spare_workers.h"

void
jobworker_describe(BackgroundWorker *worker, const char *name, const char *function, int restart_s)
{
	memset(worker, 0, sizeof(*worker));
	worker->bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION;
	worker->bgw_start_time = BgWorkerStart_RecoveryFinished;
	worker->bgw_restart_time = restart_s;
	strlcpy(worker->bgw_library_name, "pg_quorum", BGW_MAXLEN);
	strlcpy(worker->bgw_function_name, function, BGW_MAXLEN);
	strlcpy(worker->bgw_name, name, BGW_MAXLEN);
	strlcpy(worker->bgw_type, name, BGW_MAXLEN);
	frame_place_worker(worker, my_database_number());
}

void
jobworker_start_xact(void)
{
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
}

void
jobworker_commit_xact(void)
{
	PopActiveSnapshot();
	CommitTransactionCommand();
}

ErrorData *
jobworker_catch(MemoryContext context)
{
	ErrorData  *edata;

	HOLD_INTERRUPTS();
	MemoryContextSwitchTo(context);
	edata = CopyErrorData();
	FlushErrorState();
	AbortOutOfAnyTransaction();
	if (MyReplicationSlot != NULL)	/* no transaction owns it */
		ReplicationSlotRelease();
	MemoryContextSwitchTo(context);
	QueryCancelPending = false;
	RESUME_INTERRUPTS();
	return edata;
}

bool
jobworker_execute(const char *sql)
{
	SavedRole	saved;
	bool		found;

	jobworker_start_xact();
	internal_sql_begin(&saved);
	internal_sql_execute(sql);
	found = SPI_processed > 0;
	internal_sql_end(&saved);
	jobworker_commit_xact();
	return found;
}

List *
jobworker_column_with(const char *sql, const SqlArg *args)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *column;

	jobworker_start_xact();
	MemoryContextSwitchTo(caller);
	column = internal_sql_column_with(sql, args);
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
	return column;
}

bool
jobworker_reload_config(void)
{
	if (!ConfigReloadPending)
		return false;
	ConfigReloadPending = false;
	ProcessConfigFile(PGC_SIGHUP);
	return true;
}

void
jobworker_wait(long timeout_ms)
{
	node_pause(timeout_ms);
	(void) jobworker_reload_config();
}

bool
jobworker_start(BackgroundWorker *worker, BackgroundWorkerHandle **handle)
{
	MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);
	bool		started = RegisterDynamicBackgroundWorker(worker, handle);

	MemoryContextSwitchTo(old);
	if (!started)
		spare_worker_dismiss();
	return started;
}

bool
jobworker_is_running(BackgroundWorkerHandle **handle)
{
	pid_t		pid;

	if (*handle != NULL && GetBackgroundWorkerPid(*handle, &pid) == BGWH_STOPPED)
	{
		pfree(*handle);
		*handle = NULL;
	}
	return *handle != NULL;
}

bool
jobworker_ensure(BackgroundWorkerHandle **handle, const char *name, const char *function)
{
	BackgroundWorker worker;

	if (jobworker_is_running(handle))
		return true;
	jobworker_describe(&worker, name, function, BGW_NEVER_RESTART);
	return jobworker_start(&worker, handle);
}

void
jobworker_begin_as(const char *role, ProcessFrame kind)
{
	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGINT, StatementCancelHandler);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	frame_connect(role, kind);
}

void
jobworker_begin(void)
{
	jobworker_begin_as(NULL, FRAME_OWN);
}

/* PostgreSQL releases session locks only if the process ends within a transaction. */
void
jobworker_unlock_at_exit(int code, Datum arg)
{
	LockReleaseSession(DEFAULT_LOCKMETHOD);
}

/*
 * Many workers take SIGTERM for a shutdown, and exit with status 0, after which the postmaster does
 * not restart them. So we first send SIGWINCH, which all other processes ignore, and a worker that
 * has got it exits with status 1.
 */
static volatile sig_atomic_t was_ended = false;

bool
end_process(int pid)
{
	/* The process leads a group, which has the programs of its COPY. */
	return pid > 1 && kill(pid, SIGWINCH) == 0 && kill(-pid, SIGTERM) == 0;
}

static void
note_ending(SIGNAL_ARGS)
{
	was_ended = true;
}

static void
worker_exits(int code, Datum arg)
{
	if (was_ended && code == 0)
		proc_exit(1);
}

void
end_process_watch_worker(void)
{
	static bool is_watched = false;

	if (MyBgworkerEntry == NULL || is_watched)
		return;
	pqsignal(SIGWINCH, note_ending);
	on_proc_exit(worker_exits, (Datum) 0);
	is_watched = true;
}
