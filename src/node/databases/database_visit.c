/*-------------------------------------------------------------------------
 *
 * database_visit.c
 *		Doing a short piece of work in another database.
 *
 * A process can use only the database to which it is connected. So it starts a
 * worker in the other one, and waits for the worker's result or error. These
 * come through a message queue, as the errors of a parallel worker do.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_database.h"
#include "funcapi.h"
#include "libpq/pqformat.h"
#include "libpq/pqmq.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/dsm.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/shm_mq.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/monotonic.h"
#include "lib/result_row.h"
#include "lib/sleep.h"
#include "lib/spare_workers.h"
#include "node/databases/databases.h"
#include "settings.h"

PG_FUNCTION_INFO_V1(quorum_visit);
PG_FUNCTION_INFO_V1(quorum_further_databases);

#define QUEUE_SIZE			16384
#define SLOT_POLL_MS		5
#define DEMAND_POLL_MS		100
#define CHORE_SLOT_WAIT_US	USECS_PER_SEC
#define CHORE_GRACE_US		(USECS_PER_SEC / 2)

/* The kinds of messages. The first two are PostgreSQL's. */
#define MESSAGE_ERROR	'E'
#define MESSAGE_NOTICE	'N'
#define MESSAGE_RESULT	'r'

/* The shared segment has the queue, and then this. */
typedef struct Visit
{
	/* The library is preloaded, so a function has the same address in all processes. */
	DatabaseVisitor visitor;
	bool		is_chore;		/* of database_try_visit() */
	int			lock_timeout_ms;	/* the caller's */
	int			commit_timeout_ms;
	int			encoding;		/* of the visited database; set by the worker */
	char		argument[FLEXIBLE_ARRAY_MEMBER];
} Visit;

PGDLLEXPORT void database_visit_main(Datum arg);

static Visit *
visit_in(dsm_segment *segment)
{
	return (Visit *) ((char *) dsm_segment_address(segment) + QUEUE_SIZE);
}

/* ---------- the worker ---------- */

/*
 * The caller gets the error that ends a chore, and decides whether it is worth a line in the
 * server's log. It is not if DROP DATABASE has terminated the worker, for example.
 */
static void
stop_logging(void)
{
	log_min_messages = PANIC;
}

static void
die_quietly(SIGNAL_ARGS)
{
	stop_logging();
	die(postgres_signal_arg);
}

/* The postmaster would log the status with which an error ends the process. */
static void
exit_quietly(int code, Datum arg)
{
	if (code == 1)
		proc_exit(0);
}

static char *
do_chore(Visit *visit)
{
	const int	log_level = log_min_messages;
	char	   *volatile result = NULL;

	on_proc_exit(exit_quietly, (Datum) 0);
	pqsignal(SIGINT, StatementCancelHandler);
	pqsignal(SIGTERM, die_quietly);
	BackgroundWorkerUnblockSignals();
	stop_logging();
	frame_connect(NULL, FRAME_OWN);
	log_min_messages = log_level;
	CHECK_FOR_INTERRUPTS();
	visit->encoding = GetDatabaseEncoding();
	SetConfigOption("lock_timeout", psprintf("%d", visit->lock_timeout_ms), PGC_SUSET, PGC_S_OVERRIDE);
	SetConfigOption("quorum.commit_timeout", psprintf("%d", visit->commit_timeout_ms), PGC_SUSET, PGC_S_OVERRIDE);
	PG_TRY();
	{
		result = visit->visitor(visit->argument);
	}
	PG_CATCH();
	{
		ErrorData  *error = jobworker_catch(TopMemoryContext);

		error->output_to_server = false;
		ReThrowError(error);
	}
	PG_END_TRY();
	return result;
}

void
database_visit_main(Datum arg)
{
	dsm_segment *segment = dsm_attach(DatumGetUInt32(arg));
	shm_mq	   *queue;
	Visit	   *visit;
	char	   *result;
	StringInfoData message;

	if (segment == NULL)
		return;					/* the caller has given up */
	queue = dsm_segment_address(segment);
	visit = visit_in(segment);
	shm_mq_set_sender(queue, MyProc);
	pq_redirect_to_shm_mq(segment, shm_mq_attach(queue, segment, NULL));
	if (visit->is_chore)
		result = do_chore(visit);
	else
	{
		jobworker_begin();
		result = visit->visitor(visit->argument);
	}
	pq_beginmessage(&message, MESSAGE_RESULT);
	if (result != NULL)
		pq_sendbytes(&message, result, (int) strlen(result) + 1);
	pq_endmessage(&message);
}

char *
visit_with_sql(const char *sql)
{
	char	   *result;

	jobworker_start_xact();
	result = internal_sql_get_result(sql);
	if (result != NULL)
		result = MemoryContextStrdup(TopMemoryContext, result);
	jobworker_commit_xact();
	return result;
}

/* ---------- the caller ---------- */

/*
 * Returns NULL if a chore has found no slot. It stops waiting when another process demands one,
 * since the caller may be the scheduler, which has to free that slot.
 */
static BackgroundWorkerHandle *
start_worker(DatabaseNumber database, dsm_segment *segment)
{
	const int64 began_us = node_monotonic_us();
	BackgroundWorker worker;
	BackgroundWorkerHandle *handle;

	jobworker_describe(&worker, WORKER_TYPE_PREFIX "visiting worker", "database_visit_main", BGW_NEVER_RESTART);
	frame_place_worker(&worker, database);
	worker.bgw_main_arg = UInt32GetDatum(dsm_segment_handle(segment));
	worker.bgw_notify_pid = MyProcPid;
	while (!jobworker_start(&worker, &handle))
	{
		if (visit_in(segment)->is_chore && (node_monotonic_us() > began_us + CHORE_SLOT_WAIT_US || worker_slot_demanded_us() > began_us))
			return NULL;
		node_pause(SLOT_POLL_MS);
	}
	return handle;
}

/*
 * A chore that is not short is given up when another process demands a slot. The chore may be waiting
 * for an entry, which the apply worker cannot apply without the chore's slot.
 */
static VisitOutcome
receive_result(shm_mq_handle *queue, const Visit *visit, char **result)
{
	const int64 began_us = node_monotonic_us();
	shm_mq_result received;
	Size		len;
	void	   *data;

	while ((received = shm_mq_receive(queue, &len, &data, visit->is_chore)) != SHM_MQ_DETACHED)
	{
		StringInfoData message;
		int			kind;

		if (received == SHM_MQ_WOULD_BLOCK)
		{
			if (worker_slot_demanded_us() > began_us + CHORE_GRACE_US)
				return VISIT_NO_SLOT;
			node_pause(DEMAND_POLL_MS);
			continue;
		}
		initStringInfo(&message);
		appendBinaryStringInfo(&message, data, (int) len);
		if (visit->is_chore && visit->encoding != GetDatabaseEncoding())
			replace_foreign_bytes(message.data, message.len, true);
		kind = pq_getmsgbyte(&message);
		if (kind == MESSAGE_RESULT)
		{
			*result = len > 1 ? message.data + 1 : NULL;
			return VISIT_DONE;
		}
		if (kind == MESSAGE_ERROR || kind == MESSAGE_NOTICE)
		{
			ErrorData	edata;

			pq_parse_errornotice(&message, &edata);
			if (visit->is_chore && edata.elevel == FATAL && (edata.sqlerrcode == ERRCODE_ADMIN_SHUTDOWN ||
															 edata.sqlerrcode == ERRCODE_UNDEFINED_DATABASE))
				return VISIT_CLOSED;

			/* An invalid ALTER DATABASE ... SET warns each login there, but is no news here. */
			if (edata.elevel == WARNING && edata.sqlerrcode == ERRCODE_INVALID_PARAMETER_VALUE)
				continue;

			/* The end of the worker is no reason to end the caller. */
			edata.elevel = Min(edata.elevel, ERROR);
			ThrowErrorData(&edata);
		}
	}
	if (!visit->is_chore)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a worker has ended before it had done its work in another database"),
				 errhint("See the server log.")));
	return VISIT_CLOSED;
}

/* Runs when the caller leaves the segment, so also after its error and at its exit. */
static void
end_worker(dsm_segment *segment, Datum handle)
{
	TerminateBackgroundWorker((BackgroundWorkerHandle *) DatumGetPointer(handle));
	pfree(DatumGetPointer(handle));
}

static VisitOutcome
run_worker(DatabaseNumber database, dsm_segment *segment, char **result)
{
	shm_mq	   *queue = shm_mq_create(dsm_segment_address(segment), QUEUE_SIZE);
	BackgroundWorkerHandle *handle;
	VisitOutcome outcome;

	shm_mq_set_receiver(queue, MyProc);
	if ((handle = start_worker(database, segment)) == NULL)
		return VISIT_NO_SLOT;
	on_dsm_detach(segment, end_worker, PointerGetDatum(handle));
	if ((outcome = receive_result(shm_mq_attach(queue, segment, handle), visit_in(segment), result)) != VISIT_DONE)
		return outcome;

	/* The caller may go on to a statement that needs the database without connections. */
	(void) WaitForBackgroundWorkerShutdown(handle);
	return VISIT_DONE;
}

static VisitOutcome
make_visit(DatabaseNumber database, DatabaseVisitor visitor, const char *argument, bool is_chore, char **result)
{
	const Size	argument_size = strlen(argument) + 1;
	dsm_segment *segment = dsm_create(QUEUE_SIZE + offsetof(Visit, argument) + argument_size, 0);
	Visit	   *visit = visit_in(segment);
	volatile VisitOutcome outcome = VISIT_CLOSED;

	visit->visitor = visitor;
	visit->is_chore = is_chore;
	visit->lock_timeout_ms = LockTimeout;
	visit->commit_timeout_ms = quorum_commit_timeout_ms;
	visit->encoding = PG_SQL_ASCII;
	memcpy(visit->argument, argument, argument_size);
	*result = NULL;

	/* Outside a transaction, no resource owner would release the segment after an error. */
	PG_TRY();
	{
		outcome = run_worker(database, segment, result);
	}
	PG_FINALLY();
	{
		dsm_detach(segment);
	}
	PG_END_TRY();
	return outcome;
}

char *
database_visit(DatabaseNumber database, DatabaseVisitor visitor, const char *argument)
{
	char	   *result;

	(void) make_visit(database, visitor, argument, false, &result);
	return result;
}

/* A new connection would wait for as long as that database is being copied, renamed or dropped. */
static bool
is_locked(DatabaseNumber database)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, database, 0);
	if (LockAcquire(&tag, RowExclusiveLock, true, true) == LOCKACQUIRE_NOT_AVAIL)
		return true;
	(void) LockRelease(&tag, RowExclusiveLock, true);
	return false;
}

VisitOutcome
database_try_visit(DatabaseNumber database, DatabaseVisitor visitor, const char *argument, char **result)
{
	*result = NULL;
	return is_locked(database) ? VISIT_CLOSED : make_visit(database, visitor, argument, true, result);
}

void
database_require_visit(VisitOutcome outcome)
{
	if (outcome == VISIT_NO_SLOT)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("out of background worker slots for work in another database"),
				 errhint("Raise max_worker_processes.")));
	if (outcome == VISIT_CLOSED)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("could not work in a database that is being copied, renamed or dropped"),
				 errhint("Try again.")));
}

/* ---------- SQL functions ---------- */

/* _visit(database, query) - the first value of the query's result in that database */
Datum
quorum_visit(PG_FUNCTION_ARGS)
{
	char	   *result;

	database_require_visit(database_try_visit(PG_GETARG_OID(0), visit_with_sql, text_to_cstring(PG_GETARG_TEXT_PP(1)), &result));
	if (result == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(result));
}

/* _further_databases() */
Datum
quorum_further_databases(PG_FUNCTION_ARGS)
{
	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	foreach_oid(database, further_databases())
		result_add(fcinfo, SQL_OID(database));
	return (Datum) 0;
}
