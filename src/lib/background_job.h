/*-------------------------------------------------------------------------
 *
 * background_job.h
 *		Background workers that start on demand and exit when idle, and ending other processes.
 *
 * Work is queued in a table or in memory. The process that starts the worker
 * checks the queue after each insertion, and whenever the worker has
 * exited. No work is therefore lost if either process crashes, or if no worker
 * slot is free at first.
 *
 * The handle is private to the process that starts the worker. The postmaster
 * must not restart such a worker: its handle says "stopped" meanwhile, and is
 * lost in a crash, so there would be two.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_JOBWORKER_H
#define PGQ_JOBWORKER_H

#include "postgres.h"

#include "postmaster/bgworker.h"

#include "lib/internal_sql.h"
#include "lib/process_frame.h"

/* What the type of each of our workers begins with. */
#define WORKER_TYPE_PREFIX	"pg_quorum "

#define APPLY_WORKER_TYPE	"pg_quorum apply worker"

/* Runs index jobs or maintenance jobs. */
#define INDEX_WORKER_TYPE	"pg_quorum index worker"

/*
 * Describe a worker that connects to the caller's database, unless
 * frame_place_worker() chooses another. restart_s is in seconds, or BGW_NEVER_RESTART.
 */
extern void jobworker_describe(BackgroundWorker *worker, const char *name, const char *function, int restart_s);

/* How long a role's worker goes on to further jobs before it gives up its slot. */
#define JOBWORKER_TURN_US	INT64CONST(1000000)

/*
 * False: no slot is free. A spare worker has then been asked to exit, so that another attempt
 * may succeed. The handle, if one is wanted, is in TopMemoryContext.
 */
extern bool jobworker_start(BackgroundWorker *worker, BackgroundWorkerHandle **handle);

/* False if there is no handle, or if its worker has ended. The handle is then freed and NULL. */
extern bool jobworker_is_running(BackgroundWorkerHandle **handle);

/* Starts a worker with no arguments, unless that of the handle still runs. False: no free slot. */
extern bool jobworker_ensure(BackgroundWorkerHandle **handle, const char *name,
							 const char *function);

/* ---------- for all background workers ---------- */

/* A transaction with an active snapshot. */
extern void jobworker_start_xact(void);
extern void jobworker_commit_xact(void);

/* In PG_CATCH: aborts the transaction and returns the error, in that context, which becomes current. */
extern ErrorData *jobworker_catch(MemoryContext context);

/* Internal SQL in a transaction of its own. True if it returned or changed a row. */
extern bool jobworker_execute(const char *sql);

/* internal_sql_column() and internal_sql_value() in a transaction of their own. */
#define jobworker_column(sql, ...) \
	jobworker_column_with(sql, (const SqlArg[]) {{0}, ##__VA_ARGS__, {0}} + 1)
#define jobworker_value(...) internal_sql_first(jobworker_column(__VA_ARGS__))

extern List *jobworker_column_with(const char *sql, const SqlArg *args);

/* Reads the configuration if a SIGHUP is pending; true if so. */
extern bool jobworker_reload_config(void);

/* Waits for the latch, then serves interrupts and SIGHUP. */
extern void jobworker_wait(long timeout_ms);

/* In the worker: signals, the frame and the database. */
extern void jobworker_begin(void);
extern void jobworker_begin_as(const char *role, ProcessFrame kind);
extern void jobworker_unlock_at_exit(int code, Datum arg);	/* for before_shmem_exit() */

/* As pg_terminate_backend(). Another extension's worker returns if it has a restart time. */
extern bool end_process(int pid);

/* After each commit. A worker's first one is part of connecting to its database. */
extern void end_process_watch_worker(void);

#endif							/* PGQ_JOBWORKER_H */
