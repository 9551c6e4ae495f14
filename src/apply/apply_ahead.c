/*-------------------------------------------------------------------------
 *
 * apply_ahead.c
 *		Schema changes and slow transactions are applied on the other members
 *		before they are proposed.
 *
 * Entries commit in log order. An entry that takes seconds to apply would
 * delay every later commit of the member, however many workers apply in
 * parallel. So the work is done before the transaction has a place in the log:
 * the origin sends its write set to an "ahead session" on each other member
 * (xact/send_ahead.c), and proposes when these have applied it, each in a transaction that stays
 * open. When the apply worker reaches the entry it lets that session commit
 * or prepare (apply_handover.c).
 *
 * The result is the one that the apply worker would have had. The session
 * begins when its member has applied all that the origin had, and
 * certification refuses the transaction if a conflicting entry lies between
 * that point and its own. This is the argument that lets the origin commit its
 * own transaction.
 *
 * A schema change takes the same way for another reason: after the decision no
 * member may fail. This application is its "trial". An error in a statement makes
 * the origin abort. So does an error in a row whose values name objects that the
 * member lacks. To save connections, one session can make many trials
 * (trial_session.c).
 *
 * An undecided transaction has no priority. The session waits for locks for a
 * short time, and is aborted like any other if it blocks the apply worker.
 * If it fails or never began, the apply worker applies the entry from the log.
 * But if no member has confirmed a schema change, the origin asks again and
 * "insists". The session then waits for locks as the statement would, and those
 * who hold them for too long are canceled (node/apply_conflict.c).
 *
 * The rows of a large transaction arrive earlier, in pieces, while it is still
 * running (rows/large/stream.c), and so do the statements of the one writer
 * (ddl/remote/trial_stream.c). The argument above holds for each piece. The
 * origin may then take arbitrarily long, and may itself be waiting for a
 * session of this member, which no deadlock detector would see. So until the
 * last piece, we give up as soon as anyone waits for one of our locks.
 *
 * The origin closes the connection when its transaction ends. The session then
 * takes a read index, and rolls back if the entry is not among those up to
 * there.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"

#include "rows/store/apply_handover.h"
#include "apply_entry/apply_entry.h"
#include "apply/apply_worker.h"
#include "rows/store/apply.h"
#include "rows/locks/ddl_lock.h"
#include "ddl/remote/ddl_trial.h"
#include "pg/copy_in.h"
#include "node/apply_conflict.h"
#include "node/stats.h"
#include "rows/capture.h"
#include "ddl/ddl.h"
#include "lib/background_job.h"
#include "lib/bytes.h"
#include "pg/client_socket.h"
#include "lib/spare_workers.h"
#include "lib/subxact.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "lib/wait_point.h"
#include "node/writer/writer.h"

PG_FUNCTION_INFO_V1(quorum_apply_ahead);
PG_FUNCTION_INFO_V1(quorum_apply_ahead_receive);
PG_FUNCTION_INFO_V1(quorum_apply_ahead_stream);

#define CATCH_UP_US		INT64CONST(2000000) /* to catch up with the origin */
#define READ_INDEX_US	INT64CONST(1000000)
#define POLL_MS			20
#define WAITERS_POLL_MS	100
#define WORKER_WAIT_US	INT64CONST(5000000) /* of a parallel worker, for an
											 * entry or for its commit */
#define DEADLOCKS_US	INT64CONST(5000000) /* for which a trial tries again */

#define NEXT_TRIAL_US	INT64CONST(100000)	/* see keeps_next_trial_waiting() */

/* ---------- the ahead session ---------- */

static bool applied;			/* else it only holds the tables of DDL locks */
static bool holds_ddl_locks;
static int64 begun_us;
static int64 next_check_us;		/* for sessions that wait for our locks */
static int64 next_trial_us;		/* when we found that one waiting, or 0 */
static bool origin_was_writer;
static StringInfoData write_set;

static _Noreturn void
ahead_fail(int sqlstate, const char *reason)
{
	ereport(ERROR,
			(errcode(sqlstate),
			 errmsg("transaction of another member is not applied ahead of the log: %s", reason),
			 errdetail("If the cluster commits it, the apply worker applies it.")));
}

static _Noreturn void
ahead_give_up(const char *reason)
{
	ahead_fail(ERRCODE_TRANSACTION_ROLLBACK, reason);
}

static void
ahead_set_lock_timeout(int64 ms)
{
	SetConfigOption("lock_timeout", psprintf("%d", (int) Min(Max(ms, 1), INT_MAX)), PGC_SUSET, PGC_S_OVERRIDE);
}

/*
 * A lock wait mostly means a conflict, so we give up before the deadlock detector can choose the
 * other session. With DDL locks, writers are kept out, and we wait for short queries.
 */
static void
ahead_limit_lock_waits(const AheadRequest *request, bool with_ddl_locks)
{
	int64		ms = with_ddl_locks ? (int64) DeadlockTimeout * 2 : DeadlockTimeout / 2;

	ahead_set_lock_timeout(request->lock_wait_ms > 0 ? request->lock_wait_ms : ms);
}

/* _apply_ahead_receive(piece) - appends to the session's write set */
Datum
quorum_apply_ahead_receive(PG_FUNCTION_ARGS)
{
	bytea	   *piece = PG_GETARG_BYTEA_PP(0);
	MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);

	if (write_set.data == NULL)
		initStringInfo(&write_set);
	MemoryContextSwitchTo(old);
	appendBinaryStringInfo(&write_set, VARDATA_ANY(piece), VARSIZE_ANY_EXHDR(piece));
	PG_RETURN_VOID();
}

/*
 * Without patience we would rather abstain than have a query canceled, since another member may be
 * free. The origin takes 55P03 as the sign that insisting would help.
 */
static bool
ahead_wait_applied(uint64 index, bool patience)
{
	const int64 deadline_us = node_monotonic_us() + CATCH_UP_US;

	conflict_wait_gently(!patience);
	while (node_applied_index() < index && node_monotonic_us() < deadline_us)
	{
		if (!patience && conflict_apply_is_held_up())
			ahead_fail(ERRCODE_LOCK_NOT_AVAILABLE, "an earlier entry waits for a query");
		(void) node_wait_applied(index, node_monotonic_us() + POLL_MS * 1000);
	}
	conflict_wait_gently(false);
	return node_applied_index() >= index;
}

/* The origin goes on without a member that answers 57P03, and asks any other again if it must. */
static void
ahead_catch_up(uint64 applied_index, bool patience)
{
	for (;;)
	{
		const uint64 before = node_applied_index();
		const bool	is_current = member_may(NEED_CATCH_UP);

		if (member_is(MEMBER_SYNCING))
			ahead_fail(ERRCODE_CANNOT_CONNECT_NOW, "this member is copying the tables");
		if (member_is(MEMBER_CANNOT_APPLY) || (quorum_debug_apply_hold && before < applied_index))
			ahead_fail(ERRCODE_CANNOT_CONNECT_NOW, "this member lags behind");

		/* A member that is out of service for its lag holds up no transaction that can do without it. */
		if (!patience && !is_current)
			ahead_give_up("this member is far behind");
		if (ahead_wait_applied(applied_index, patience))
			break;
		if (node_applied_index() == before && (!node_apply_is_busy() || !is_current))
			ahead_fail(ERRCODE_CANNOT_CONNECT_NOW, "this member lags behind");
		if (!patience)
			ahead_give_up("this member is still applying earlier entries");
	}
	AcceptInvalidationMessages();
}

/*
 * An ahead session connects by the database's name. Until this member has applied a DROP or a
 * RENAME that the origin has, the name stands for another database, perhaps with the same tables.
 */
static void
ahead_check_database(const NodePart *piece)
{
	WsReader	rd;

	if (!ws_read_open(&rd, piece->data, piece->len) || rd.database == my_database_number())
		return;

	/*
	 * With index 0 this call does not wait. It only raises 57P03 if this member has stopped or is
	 * copying tables, so that the origin does not ask this member again.
	 */
	ahead_catch_up(0, true);
	ahead_give_up("another database still has that name here");
}

static void
ahead_begin(const AheadRequest *request)
{
	begun_us = node_monotonic_us();
	next_check_us = begun_us + WAITERS_POLL_MS * 1000;
	next_trial_us = 0;
	applied = holds_ddl_locks = false;
	origin_was_writer = request->xact_id.node == writer_node();
	if (IsTransactionBlock() || replication_is_applying())
		ahead_give_up("it needs a session of its own");
	SetSessionAuthorization(BOOTSTRAP_SUPERUSERID, true);
	replication_begin_ahead();
	conflict_note_trial();
	(void) GetTopTransactionId();	/* apply conflicts spare transactions
									 * without one */
	ahead_limit_lock_waits(request, false);
}

/*
 * Catch up, make the session known to the apply worker, and take over its DDL locks.
 *
 * The chunks of a large transaction may have left this member behind. We then
 * register first, or the apply worker might go right on to the entry.
 */
static void
ahead_register(const AheadRequest *request)
{
	WsReader	rd;
	bool		large = ws_read_open(&rd, request->write_set.data, request->write_set.len) && (rd.flags & WS_FLAG_LARGE) != 0;

	Assert(replication_is_applying());
	if (large)
		handover_register(request->xact_id);
	ahead_catch_up(request->applied_index,
				   large || request->insists || request->lock_wait_ms > BRIEF_LOCK_WAIT_MS);
	ahead_limit_lock_waits(request, true);

	/* Of two transactions whose trials wait for each other, that of the lower member wins. */
	if (request->insists)
		conflict_insist(DeadlockTimeout * (request->xact_id.node < node_id() ? INT64CONST(1000) : INT64CONST(2000)));
	if (!large)
		handover_register(request->xact_id);
	holds_ddl_locks = ddl_lock_take_over(request->xact_id);
	handover_locked();
	if (!holds_ddl_locks)
		ahead_limit_lock_waits(request, false);
}

/* Applies the write set in a subtransaction, so that an error leaves us the DDL locks. */
static ErrorData *
ahead_attempt(const AheadRequest *request)
{
	Subxact		subxact;
	ErrorData  *volatile edata = NULL;

	subxact_begin(&subxact);
	PG_TRY();
	{
		ddltrial_watch_locks(request->insists ? 0 : request->lock_wait_ms);
		WAIT_POINT("trying");
		deadlock_lock_contested();
		apply_undecided(request->xact_id, request->write_set.data, request->write_set.len, false);
		subxact_end(&subxact, true);
	}
	PG_CATCH();
	{
		if (request->insists)
			deadlock_note_contested();
		edata = subxact_catch(&subxact);
		apply_rows_forget();
		apply_in_user_statement = false;
		ddl_depth = 0;
	}
	PG_END_TRY();
	ddltrial_judge_locks(edata, apply_is_at_statement);
	return edata;
}

ErrorData *
ahead_apply(const AheadRequest *request)
{
	int64		deadline_us = 0;
	ErrorData  *edata;

	ahead_check_database(&request->write_set);
	ahead_begin(request);
	ahead_register(request);
	while ((edata = ahead_attempt(request)) != NULL && edata->sqlerrcode == ERRCODE_T_R_DEADLOCK_DETECTED && request->insists)
	{
		if (deadline_us == 0)
			deadline_us = node_monotonic_us() + DEADLOCKS_US;
		else if (node_monotonic_us() > deadline_us)
			break;

		/* The DDL lock stays, so even a first lock may be an upgrade. Those who prevent it must go. */
		conflict_note_deadlock();
		FreeErrorData(edata);
		node_pause(1);
	}
	applied = edata == NULL;
	if (applied)
		return NULL;

	if (ddltrial_is_objection(edata->sqlerrcode, edata->message))
	{
		if (request->try_rows || apply_is_at_statement || ERRCODE_TO_CATEGORY(edata->sqlerrcode) == ERRCODE_INSUFFICIENT_RESOURCES)
			ReThrowError(edata);

		/* A row fails through a conflict, which certification reports, or through local damage. */
		edata->sqlerrcode = ERRCODE_TRANSACTION_ROLLBACK;
		if (!holds_ddl_locks)
			ahead_give_up(edata->message);
	}
	if (!holds_ddl_locks || request->insists)
		ReThrowError(edata);
	return edata;
}

/*
 * Has the origin's next trial waited for us for too long? Our entry is decided then, but the apply
 * worker is not there yet. We keep the origin waiting for as long as our work would take again.
 */
static bool
keeps_next_trial_waiting(int64 answered_us)
{
	if (next_trial_us == 0 && copy_in_has_data())
		next_trial_us = node_monotonic_us();
	return next_trial_us != 0 && pq_check_connection() &&
		(conflict_apply_is_held_up() ||
		 node_monotonic_us() > next_trial_us + NEXT_TRIAL_US + answered_us - begun_us);
}

/* A session learns of the transaction's end by its connection. It then waits for a read index. */
static void
session_pause(const AheadRequest *request, int64 answered_us)
{
	static uint64 last_chance = 0;
	const int64 patience_ms = (int64) AHEAD_PATIENCE_MS + (request->insists ? 0 : request->lock_wait_ms);
	uint64		index;

	/* the origin may wait as long again for slower members */
	if (node_monotonic_us() > 2 * answered_us - begun_us + patience_ms * 1000)
		ahead_give_up("its entry has not arrived in time");
	if (is_trial_session && keeps_next_trial_waiting(answered_us))
		ahead_give_up("this member is still applying earlier entries");
	if (last_chance != 0 && node_applied_index() >= last_chance)
		ahead_give_up("it has ended without an entry");
	if (last_chance != 0 || pq_check_connection())
		node_pause(POLL_MS);
	else if (node_read_index(node_monotonic_us() + READ_INDEX_US, &index))
		last_chance = index;
}

void
ahead_await_entry(const AheadRequest *request)
{
	const int64 answered_us = node_monotonic_us();
	uint64		index;
	TimestampTz commit_time;
	HandoverState state;

	while ((state = handover_state(&index, &commit_time)) == HANDOVER_APPLYING)
	{
		if (conflict_is_victim())
			ahead_give_up("an earlier entry needs its locks");
		if (origin_was_writer && request->xact_id.node != writer_node())
			ahead_give_up("its member is no longer the writer");
		session_pause(request, answered_us);
	}
	while (state == HANDOVER_CANCELED && holds_ddl_locks && ddl_lock_pass_on(request->xact_id))
		node_pause(1);
	if (state == HANDOVER_CANCELED || !applied)
		ahead_give_up("a table was locked, or is being repaired");
	if (state == HANDOVER_PREPARE)
		prepared_take_over(request->xact_id, index);
}

/* ---------- its statements ---------- */

/* The transaction id is in the first three arguments. */
static AheadRequest
session_request(FunctionCallInfo fcinfo)
{
	AheadRequest request = {0};

	if (MyProcPort == NULL)
		ahead_give_up("it needs a session of its own");
	request.xact_id.node = (uint32) PG_GETARG_INT64(0);
	request.xact_id.incarnation = (uint32) PG_GETARG_INT64(1);
	request.xact_id.counter = (uint64) PG_GETARG_INT64(2);
	return request;
}

void
ahead_answer(const ErrorData *failure)
{
	client_connection_check_interval = 0;
	ereport(INFO,
			(errcode(ERRCODE_SQL_STATEMENT_NOT_YET_COMPLETE),
			 errmsg_internal("waiting for the entry"),
			 failure != NULL ? errdetail_internal("%s %s", unpack_sql_state(failure->sqlerrcode), failure->message) : 0));
}

static void
session_answer(const AheadRequest *request, const ErrorData *failure)
{
	ahead_answer(failure);
	ahead_await_entry(request);

	/* the origin does not wait for the answer: a broken pipe is expected */
	log_min_messages = PANIC;
}

/*
 * _apply_ahead(node, incarnation, counter, applied_index, try_rows, lock_wait_ms, insists);
 * the last statement of its session.
 */
Datum
quorum_apply_ahead(PG_FUNCTION_ARGS)
{
	AheadRequest request = session_request(fcinfo);

	/* The catalog of the last release also declares this function with five arguments. */
	if (PG_NARGS() != 7)
		elog(ERROR, "quorum._apply_ahead() needs seven arguments");
	request.applied_index = (uint64) PG_GETARG_INT64(3);
	request.try_rows = PG_GETARG_BOOL(4);
	request.lock_wait_ms = PG_GETARG_INT32(5);
	request.insists = PG_GETARG_BOOL(6);
	request.write_set.data = write_set.data;
	request.write_set.len = write_set.len;
	session_answer(&request, ahead_apply(&request));
	PG_RETURN_VOID();
}

/* Read the origin's next CopyData message. */
static void
ahead_read_message(StringInfo message)
{
	CopyInResult result;

	do
	{
		CHECK_FOR_INTERRUPTS();
		if (node_monotonic_us() >= next_check_us)
		{
			MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum lock waiters", ALLOCSET_SMALL_SIZES);
			MemoryContext old = MemoryContextSwitchTo(scratch);

			if (conflict_blocks_anyone())
				ahead_give_up("another session needs its locks");
			MemoryContextSwitchTo(old);
			MemoryContextDelete(scratch);
			next_check_us = node_monotonic_us() + WAITERS_POLL_MS * 1000;
		}
	} while ((result = copy_in_read(message, WAITERS_POLL_MS)) == COPY_IN_NOTHING);

	/* The origin has rolled back or given up on us, which is not worth a message. */
	if (result == COPY_IN_ENDED)
		proc_exit(0);
}

bool
ahead_read_piece(AheadRequest *request, StringInfo piece)
{
	StringInfoData message;
	uint64		len;
	bool		last;

	initStringInfo(&message);
	ahead_read_message(&message);
	if (message.len != STREAM_PREFIX_SIZE)
		ahead_give_up("it comes in an unknown format");
	request->applied_index = get_u64((uint8 *) message.data);
	len = get_u64((uint8 *) message.data + 8);
	last = message.data[16] != 0;
	resetStringInfo(piece);
	while (piece->len < len)
	{
		ahead_read_message(&message);
		appendBinaryStringInfo(piece, message.data, message.len);
	}
	request->write_set.data = piece->data;
	request->write_set.len = piece->len;
	return last;
}

void
ahead_apply_pieces(AheadRequest *request)
{
	MemoryContext piece_context = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum piece", ALLOCSET_DEFAULT_SIZES);
	StringInfo	piece = makeStringInfo();
	MemoryContext old;
	bool		last = false;

	ahead_begin(request);
	old = MemoryContextSwitchTo(piece_context);
	while (!last)
	{
		last = ahead_read_piece(request, piece);
		ahead_check_database(&request->write_set);
		if (last)
			ahead_register(request);
		else
			ahead_catch_up(request->applied_index, false);
		apply_undecided(request->xact_id, piece->data, piece->len, !last);
		MemoryContextReset(piece_context);
	}
	MemoryContextSwitchTo(old);
	applied = true;
}

/* _apply_ahead_stream(node, incarnation, counter); the only statement of its session */
Datum
quorum_apply_ahead_stream(PG_FUNCTION_ARGS)
{
	AheadRequest request = session_request(fcinfo);

	copy_in_begin();
	ahead_apply_pieces(&request);
	session_answer(&request, NULL);
	PG_RETURN_VOID();
}

void
ahead_pre_commit(void)
{
	uint64		index;
	TimestampTz commit_time;

	if (!handover_is_registered() || MyProcPort == NULL)
		return;
	if (handover_state(&index, &commit_time) != HANDOVER_COMMIT)
		elog(ERROR, "ahead session commits without its entry");
	apply_undecided_commit(index, commit_time);
}

/* ---------- the parallel apply worker (apply_parallel.c) ---------- */

static void
parallel_apply_entry(RaftXactId xact_id, uint64 index)
{
	RlogRecord	entry;
	TimestampTz commit_time;
	HandoverState state;
	int64		deadline_us;

	Assert(index > node_applied_index());	/* the apply worker waits for us */
	StartTransactionCommand();
	pgstat_report_activity(STATE_RUNNING, "applying an entry of the log");
	(void) GetTopTransactionId();
	if (!parallel_read_entry(index, &entry) || memcmp(entry.xact_id, &xact_id, sizeof(xact_id)) != 0)
		ahead_give_up("its entry cannot be read");
	apply_undecided(xact_id, entry.data, entry.len, false);

	deadline_us = node_monotonic_us() + WORKER_WAIT_US;
	while ((state = handover_state(&index, &commit_time)) == HANDOVER_APPLYING &&
		   !conflict_is_victim() && node_monotonic_us() < deadline_us)
		node_pause(POLL_MS);
	if (state != HANDOVER_COMMIT)
		ahead_give_up("an earlier entry is held up");
	apply_undecided_commit(index, commit_time);
	stats_add(STAT_APPLIED_IN_PARALLEL, 1);
	CommitTransactionCommand();
	if (quorum_debug_always_busy)
		elog(LOG, "entry " UINT64_FORMAT " was applied in parallel", index);
	Assert(node_applied_index() >= index);
	Assert(!handover_is_registered());
}

/* Returns when no entry has come for a while, or when the slot is needed. */
static void
parallel_apply_entries(void)
{
	int64		deadline_us = node_monotonic_us() + WORKER_WAIT_US;

	while (node_monotonic_us() < deadline_us)
	{
		RaftXactId	xact_id;
		uint64		index;

		(void) jobworker_reload_config();
		if (handover_take(&xact_id, &index))
		{
			parallel_apply_entry(xact_id, index);
			deadline_us = node_monotonic_us() + WORKER_WAIT_US;
			continue;
		}
		pgstat_report_stat(false);
		pgstat_report_activity(STATE_IDLE, NULL);

		/* With several databases, no entry is applied until its apply worker has a slot. */
		if (databases_are_all())
			spare_worker_offer(0);
		jobworker_wait(WORKER_WAIT_US / 1000);
		if (!spare_worker_resume())
			return;
	}
}

void
parallel_apply_main(Datum arg)
{
	jobworker_begin();
	replication_begin_applying();
	/* only the apply worker can abort a session that holds a lock */
	ahead_set_lock_timeout(POLL_MS);
	if (!handover_offer())
		return;
	for (volatile bool idle = false; !idle;)
	{
		PG_TRY();
		{
			parallel_apply_entries();
			idle = true;
		}
		PG_CATCH();
		{
			ErrorData  *edata = jobworker_catch(TopMemoryContext);

			apply_rows_forget();
			handover_unregister();
			elog(DEBUG1, "entry is left to the apply worker: %s", edata->message);
			FreeErrorData(edata);
		}
		PG_END_TRY();
	}
}
