/*-------------------------------------------------------------------------
 *
 * replay.c
 *		When a transaction is replayed, and what its client is spared.
 *
 * A conflict's error takes its usual way through PostgreSQL's main loop, which aborts the
 * transaction. We "absorb" the error: we keep its message from the client, and replay the
 * transaction at the ReadyForQuery that follows. If no attempt succeeds, we raise the error again
 * there, and the client cannot tell that it is late.
 *
 * After an error in Execute, PostgreSQL discards the client's messages up to Sync. That would lose
 * the rest of a pipeline. So we put a Sync of our own in front of those messages, and keep the
 * ReadyForQuery that answers it from the client.
 *
 * A transaction block can also lose while its client is idle. It is then rolled back at once, and
 * an empty "stand-in" takes its place (node/apply_conflict_report.c). The replay comes only when
 * the next statement fails in the stand-in. So a ROLLBACK, or a request that only prepares
 * statements, never has to wait for the block's row locks.
 *
 * Nothing is done twice, because we only replay what is certain to be in no log.
 *
 * Shared memory holds only counters, which sessions increment.
 *
 * Messages are named by their type in the protocol: '1' ParseComplete, '2' BindComplete, 'C'
 * CommandComplete, 'D' DataRow, 'E' ErrorResponse, 's' PortalSuspended, 'T' RowDescription and 'Z'
 * ReadyForQuery.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/async.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/portal.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "lib/result_row.h"
#include "lib/shared_part.h"
#include "lib/wait_point.h"
#include "node/apply_conflict.h"
#include "node/node.h"
#include "pg/client_messages.h"
#include "pg/idle_client.h"
#include "pg/session_settings.h"
#include "pg/start_time.h"
#include "replay/replay_internal.h"
#include "settings.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_stat_replay);

/* In the order of the columns of quorum.stat_replay. */
typedef enum ReplayCounter
{
	REPLAY_ATTEMPTS,
	REPLAY_SUCCEEDED,
	REPLAY_DIFFERED,
	REPLAY_GIVEN_UP,
	REPLAY_NOT_POSSIBLE,
	REPLAY_COUNTERS
} ReplayCounter;

typedef struct ReplayFailure
{
	ErrorData  *error;
	TimestampTz deadline;		/* of statement_timeout; 0: none */
	XactSession session;		/* as the first run has found it */
	bool		own_sync;		/* the next ReadyForQuery is for our Sync */
} ReplayFailure;

/* What ReadyForQuery leaves to the flush that follows it. */
typedef enum NextFlush
{
	FLUSH_SENDS,
	FLUSH_IS_SKIPPED,			/* the Sync was ours */
	FLUSH_AWAITS_CLIENT			/* in a block, or with a timer of our own */
} NextFlush;

static pg_atomic_uint64 *counters = NULL;
static ReplayFailure failure;
static MemoryContext error_context = NULL;
static NextFlush next_flush = FLUSH_SENDS;

void
replay_shmem_init(void)
{
	if (!shared_part(&counters, "pg_quorum replay counters", REPLAY_COUNTERS * sizeof(pg_atomic_uint64)))
		return;
	for (int i = 0; i < REPLAY_COUNTERS; i++)
		pg_atomic_init_u64(&counters[i], 0);
}

static void
count(ReplayCounter counter)
{
	pg_atomic_fetch_add_u64(&counters[counter], 1);
}

Datum
quorum_stat_replay(PG_FUNCTION_ARGS)
{
	SqlArg		columns[REPLAY_COUNTERS] = {};

	node_require_loaded();
	for (int i = 0; i < REPLAY_COUNTERS; i++)
		columns[i].value = Int64GetDatum((int64) pg_atomic_read_u64(&counters[i]));
	return result_row_with(fcinfo, columns, lengthof(columns));
}

/* ---------- the failure ---------- */

/* The error that is being handled. The copy lasts until the next failure. */
static ErrorData *
copy_error(void)
{
	MemoryContext old;
	ErrorData  *error;

	MemoryContextReset(error_context);
	old = MemoryContextSwitchTo(error_context);
	error = CopyErrorData();
	MemoryContextSwitchTo(old);
	return error;
}

/*
 * Can we go on with the client's request after a replay? We can if the error has come from a
 * recorded statement, or from the commit that follows such statements. A message that has failed
 * before its execution is not recorded, so we could not repeat it. The same goes for a simple query
 * that has executed nothing yet.
 */
static bool
can_resume(void)
{
	const ReplayStep *step = recording.current;

	if (step == NULL)
		return recording.committing && !recording.is_block &&
			(debug_query_string == NULL || ((ReplayStep *) llast(recording.steps))->ordinal >= 0);

	/* After a simple query, or if Sync is next anyway, PostgreSQL discards no message. */
	if (step->ordinal >= 0 || client_messages_sync_is_next())
		return true;
	failure.own_sync = client_messages_insert_sync();
	return failure.own_sync;
}

bool
replay_absorbs_error(void)
{
	ErrorData  *error;

	replay_end_rest();
	if (replay_phase == REPLAY_ABSORBING)
		return true;
	if (MyBackendType != B_BACKEND || !conflict_was_raised() || geterrcode() != ERRCODE_T_R_SERIALIZATION_FAILURE ||
		replay_phase != REPLAY_RECORDING)
		return false;
	error = copy_error();
	recording_make_step();
	if (error->elevel != ERROR || !recording_is_replayable() || !effects_are_undone() || !can_resume())
	{
		count(REPLAY_NOT_POSSIBLE);
		return false;
	}
	failure.error = error;
	failure.session = xact_session;

	/*
	 * The replays count against the failed statement's statement_timeout. Within a query string,
	 * that timer has started again with each statement.
	 */
	failure.deadline = StatementTimeout <= 0 ? 0 :
		TimestampTzPlusMilliseconds(Max(GetCurrentStatementStartTimestamp(), get_timeout_start_time(STATEMENT_TIMEOUT)), StatementTimeout);
	recording_interrupted();
	replay_enter(REPLAY_ABSORBING);
	return true;
}

void
replay_pre_commit(void)
{
	recording.committing = true;
	if (WAIT_POINT_IS_SET("lose-once") && replay_phase == REPLAY_RECORDING && recording.attempts == 0 &&
		recording_is_replayable() && effects_are_undone())
		ereport(ERROR, (conflict_errcode(), errmsg("transaction loses its first attempt, for a test")));
}

pg_noinline void
replay_transaction_end(bool is_commit)
{
	if (MyBackendType != B_BACKEND || replay_phase == REPLAY_LOST)
		return;
	if (!replay_is_running())
	{
		recording_transaction_end();
		return;
	}

	/* The steps are still in use. A procedure may go on in another transaction. */
	recording.forbidden = true;
	if (is_commit)
		replay_enter(REPLAY_COMMITTED);
}

void
replay_plain_read_ends(void)
{
	if (replay_phase != REPLAY_AT_REST)
		replay_transaction_end(true);
}

/* ---------- attempts ---------- */

/* Does what the main loop does after an error, but also leaves a transaction block. */
static void
roll_back(void)
{
	Assert(replay_phase == REPLAY_LOST);
	HOLD_INTERRUPTS();
	if (get_timeout_active(STATEMENT_TIMEOUT))
		disable_timeout(STATEMENT_TIMEOUT, false);
	debug_query_string = NULL;
	AbortOutOfAnyTransaction();
	PortalErrorCleanup();
	MemoryContextSwitchTo(MessageContext);
	RESUME_INTERRUPTS();
	recording_interrupted();
}

static void
begin_attempt(void)
{
	conflict_start_over();

	/* The main loop discards a pending cancel with any error. */
	if (conflict_user_has_canceled())
		QueryCancelPending = InterruptPending = true;
	else
		conflict_forget_user_cancel();	/* the steps get their first timestamps again */
	count(REPLAY_ATTEMPTS);
	recording.attempts++;
	recording.postponed = NULL;
	recording.differs = recording.is_block = false;

	/* Let the attempt find results, sequences and the session as the first run has found them. */
	output_rewind();
	effects_rewind();
	xact_session = failure.session;
	replay_enter(REPLAY_BEHIND);
	CHECK_FOR_INTERRUPTS();
}

/*
 * Called in PG_CATCH; returns the attempt's outcome. An error in a statement that the client takes
 * for done is one more way for the replay to differ. A cancel is reported as such, in the place of
 * the first error.
 */
static ReplayCounter
attempt_failed(void)
{
	int			code = geterrcode();
	bool		refused = conflict_was_raised() && code == ERRCODE_T_R_SERIALIZATION_FAILURE;

	/*
	 * The error is the client's true result if the attempt has committed, or if it is an ordinary
	 * error of the statement that the client is still waiting for.
	 */
	if (replay_phase == REPLAY_COMMITTED || (replay_phase == REPLAY_AHEAD && !refused))
	{
		replay_enter(REPLAY_RECORDING);
		recording.forbidden = true;
		PG_RE_THROW();
	}
	if (code == ERRCODE_QUERY_CANCELED)
		failure.error = copy_error();
	FlushErrorState();
	return refused ? REPLAY_ATTEMPTS : code == ERRCODE_QUERY_CANCELED ? REPLAY_GIVEN_UP : REPLAY_DIFFERED;
}

/*
 * Runs the transaction once more, and returns the outcome. REPLAY_ATTEMPTS means that it has lost
 * again, and calls for another attempt.
 */
static ReplayCounter
attempt(bool synced)
{
	volatile ReplayCounter outcome;

	PG_TRY();
	{
		begin_attempt();
		outcome = rerun_steps(synced, failure.deadline) ? REPLAY_SUCCEEDED : REPLAY_DIFFERED;

		/* Reporting the first error would tell the client that nothing has been committed. */
		if (outcome != REPLAY_SUCCEEDED && replay_phase == REPLAY_COMMITTED)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_TRANSACTION_TERMINATION),
					 errmsg("a procedure committed in a replay that gave other results"),
					 errhint("Set quorum.replay to \"off\" for such pipelines.")));
	}
	PG_CATCH();
	{
		outcome = attempt_failed();
	}
	PG_END_TRY();
	if (outcome != REPLAY_SUCCEEDED)
	{
		replay_enter(REPLAY_LOST);
		roll_back();
	}
	return outcome;
}

/* Leave the session as the first failure had left it. */
[[noreturn]] static void
give_up(ReplayCounter outcome, bool in_block, const XactSession *session)
{
	ErrorData  *error = failure.error;
	int			attempts = recording.attempts;

	/* The client expects a failed block, so give the error a block to abort. */
	if (in_block)
		conflict_begin_stand_in();
	xact_session = *session;
	output_restore();
	recording_clear();
	recording.forbidden = true;
	replay_enter(REPLAY_RECORDING);
	if (error->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE)
		error->detail = psprintf("%s%s%s", error->detail ? error->detail : "", error->detail ? "\n" : "",
								 outcome == REPLAY_DIFFERED ? "A replay did not give the results that the client has seen." :
								 psprintf("Replays that were refused as well: %d.", attempts));
	ReThrowError(error);
}

/* Replays the lost transaction until an attempt succeeds, or raises the first error again. */
static void
replay(void)
{
	ReplayStep	last = *(ReplayStep *) llast(recording.steps);
	bool		is_simple = last.ordinal >= 0;
	bool		in_block = IsTransactionBlock();
	XactSession after_failure = xact_session;
	ReplayCounter outcome = REPLAY_ATTEMPTS;

	/* We need the query string afterwards, when a commit may have freed the recording. */
	if (is_simple)
		last.source = MemoryContextStrdup(MessageContext, last.source);
	output_save();
	roll_back();
	while (outcome == REPLAY_ATTEMPTS)
		outcome = recording.attempts < quorum_max_replays && effects_are_undone() ? attempt(!failure.own_sync && !is_simple) : REPLAY_GIVEN_UP;
	count(outcome);
	if (outcome != REPLAY_SUCCEEDED)
		give_up(outcome, in_block, &after_failure);

	/*
	 * A procedure may have gone on in a new transaction after its commit. That one has no
	 * recording, and so cannot be replayed.
	 */
	if (replay_phase == REPLAY_COMMITTED)
	{
		recording_transaction_end();
		recording.forbidden = IsTransactionOrTransactionBlock();
		recording.left_open = recording.forbidden;
	}
	replay_enter(REPLAY_RECORDING);
	if (is_simple)
	{
		recording.left_open = false;

		/* The error has made PostgreSQL skip the rest of the query string, so run that too. */
		recording_resume_at(last.ordinal + 1);
		rerun_rest(&last);
	}
}

/* ---------- messages ---------- */

/*
 * Runs `work` at ReadyForQuery. The main loop takes the session for idle by then: it has reported
 * that state and started an idle timer, which must not fire during a replay. Afterwards we set both
 * according to the state that `work` has left.
 */
static void
while_not_idle(void (*work) (void))
{
	MemoryContext old = CurrentMemoryContext;
	bool		in_transaction_timer = get_timeout_active(IDLE_IN_TRANSACTION_SESSION_TIMEOUT);
	bool		session_timer = get_timeout_active(IDLE_SESSION_TIMEOUT);

	disable_timeout(IDLE_IN_TRANSACTION_SESSION_TIMEOUT, true);
	disable_timeout(IDLE_SESSION_TIMEOUT, true);
	work();
	if (notifyInterruptPending)
		ProcessNotifyInterrupt(false);	/* its own come before ReadyForQuery */
	MemoryContextSwitchTo(old);
	if (failure.own_sync)
		return;
	pgstat_report_activity(IsTransactionOrTransactionBlock() ? STATE_IDLEINTRANSACTION : STATE_IDLE, NULL);
	if (IsTransactionOrTransactionBlock() && in_transaction_timer)
		enable_timeout_after(IDLE_IN_TRANSACTION_SESSION_TIMEOUT, IdleInTransactionSessionTimeout);
	if (!IsTransactionOrTransactionBlock() && session_timer)
		enable_timeout_after(IDLE_SESSION_TIMEOUT, IdleSessionTimeout);
}

static pg_noinline int
ready_for_query(void)
{
	char		status;

	if (replay_phase == REPLAY_LOST)
		while_not_idle(replay);
	else if (failure.own_sync)
		while_not_idle(client_messages_skip_to_sync);	/* the replay has ended in an error */
	else if (recording.left_open)
		while_not_idle(rerun_commit_left_open);
	MemoryContextReset(rerun_context);
	if (failure.own_sync)
	{
		failure.own_sync = false;
		next_flush = FLUSH_IS_SKIPPED;
		return 0;
	}

	/*
	 * The main loop has reported settings and chosen the status before the replay, so do both
	 * again.
	 */
	ReportChangedGUCOptions();
	status = TransactionBlockStatusCode();
	(void) conflict_was_raised();
	conflict_watch_errors();
	recording_ready(status);
	next_flush = FLUSH_SENDS;

	/* If a block is open, or the idle timer is not running, await_client() does the waiting. */
	if (status != 'I' || (IdleSessionTimeout > 0 && !get_timeout_active(IDLE_SESSION_TIMEOUT)))
	{
		replay_end_rest();
		next_flush = FLUSH_AWAITS_CLIENT;
	}
	return output_release() != 0 ? EOF : client_messages_put('Z', &status, 1);
}

static pg_noinline int
put_error(const char *data, size_t len)
{
	/* The client never sees this message. The replay follows at ReadyForQuery. */
	if (replay_absorbs_error())
	{
		replay_enter(REPLAY_LOST);
		return 0;
	}

	/* It is FATAL, or an interrupt between the failure and its replay. */
	if (replay_phase != REPLAY_RECORDING)
	{
		replay_enter(REPLAY_RECORDING);
		recording_clear();
	}
	recording.forbidden = true;
	recording_interrupted();
	return output_release() != 0 ? EOF : client_messages_put('E', data, len);
}

static pg_noinline int
put_recorded(char type, const char *data, size_t len)
{
	int			result;

	replay_end_rest();
	if (MyBackendType != B_BACKEND)
		return client_messages_put(type, data, len);
	if (type == 'E')
		return put_error(data, len);
	if (type == 'Z')
		return ready_for_query();
	if (recording.stepless != NULL)
		recording_make_step();

	/* Since this Bind the main loop knows of the transaction, and will commit it. */
	if (type == '2' && recording.left_open)
	{
		recording.left_open = false;
		EndImplicitTransactionBlock();
	}
	result = output_put(type, data, len);
	if (type == 'C' || type == 's')
		recording_statement_done(type == 's');
	return result;
}

/*
 * Called at the CommandComplete of a lone read (README.md). If Sync follows and nothing was
 * written, the transaction cannot lose any more, so its rows can leave without being recorded.
 */
static pg_noinline int
end_lone_read(const char *data, size_t len)
{
	if (xact.state != XACT_LONE_READ || TransactionIdIsValid(MyProc->xid) || !client_messages_sync_is_next())
		return put_recorded('C', data, len);
	recording_interrupted();
	replay_enter(REPLAY_AT_REST);
	return output_release_rows() != 0 ? EOF : client_messages_put('C', data, len);
}

/* PostgreSQL sends every message through here. The first three cases keep a lone read cheap. */
static int
put_message(char type, const char *data, size_t len)
{
	if (replay_phase == REPLAY_AT_REST && (type == '2' || type == 'T' || type == 'Z' || type == '1'))
		return client_messages_put(type, data, len);
	if (recording.stepless != NULL && type == 'C')
		return end_lone_read(data, len);
	if (recording.stepless != NULL && type == 'D')
		return output_hold_row(data, len, put_recorded);
	return put_recorded(type, data, len);
}

/*
 * Called when a session that is idle in a block wakes up. If it blocks the apply worker, roll the
 * block back now. The next statement is parsed, bound and timed in the stand-in, which therefore
 * needs the block's settings and its now().
 */
static void
idle_wakeup(void)
{
	List	   *settings;

	if (!conflict_is_victim())
		return;
	MemoryContextSwitchTo(MessageContext);
	recording.forbidden = !recording_is_replayable() || !effects_are_undone();
	settings = session_settings_of_transaction();
	replay_enter(REPLAY_LOST);
	conflict_roll_back_idle();
	PG_TRY();
	{
		if (!recording.forbidden)
		{
			start_time_set(recording.began, GetCurrentStatementStartTimestamp());
			session_settings_set_local(settings);
		}
	}
	PG_CATCH();
	{
		/* An idle client must get no error. This one has ended idle_client_wait()'s hold. */
		HOLD_CANCEL_INTERRUPTS();
		FlushErrorState();
		recording.forbidden = true;
		conflict_begin_stand_in();
	}
	PG_END_TRY();
	replay_enter(REPLAY_RECORDING);
}

/*
 * Waits for the client's next message. If a replay has begun or ended the block, the main loop has
 * not set the right idle timer, and would not stop one of ours. So we run that timer here.
 */
static void
await_client(void)
{
	const TimeoutId timer = IsTransactionOrTransactionBlock() ? IDLE_IN_TRANSACTION_SESSION_TIMEOUT : IDLE_SESSION_TIMEOUT;
	const int	timeout_ms = timer == IDLE_SESSION_TIMEOUT ? IdleSessionTimeout : IdleInTransactionSessionTimeout;
	const bool	has_own_timer = timeout_ms > 0 && !get_timeout_active(timer);

	if (has_own_timer)
		enable_timeout_after(timer, timeout_ms);
	idle_client_wait(idle_wakeup);
	if (has_own_timer)
		disable_timeout(timer, false);
}

static pg_noinline int
flush_recorded(void)
{
	NextFlush	this_flush = next_flush;
	int			result;

	next_flush = FLUSH_SENDS;

	/*
	 * Between a failure and the end of its replay nothing may leave, since it may yet be replaced.
	 */
	if (this_flush == FLUSH_IS_SKIPPED || replay_phase != REPLAY_RECORDING)
		return 0;
	if (recording.stepless != NULL)
		recording_make_step();
	if (output_release() != 0)
		return EOF;
	result = client_messages_flush();
	if (result == 0 && this_flush == FLUSH_AWAITS_CLIENT)
		await_client();
	return result;
}

static int
flush(void)
{
	return replay_phase == REPLAY_AT_REST ? client_messages_flush() : flush_recorded();
}

void
replay_install(void)
{
	recording_context = AllocSetContextCreate(TopMemoryContext, "pg_quorum replay", ALLOCSET_DEFAULT_SIZES);
	rerun_context = AllocSetContextCreate(TopMemoryContext, "pg_quorum rerun", ALLOCSET_DEFAULT_SIZES);
	error_context = AllocSetContextCreate(TopMemoryContext, "pg_quorum replay error", ALLOCSET_SMALL_SIZES);
	client_messages_install(put_message, flush);
}
