/*-------------------------------------------------------------------------
 *
 * defer.c
 *		Putting off a session's native PREPARE while its decision is expected.
 *
 * PostgreSQL flushes WAL at PREPARE and at COMMIT PREPARED, although the log has
 * made both durable. Most managers send COMMIT PREPARED at once, on the same
 * connection. So after the prepare entry the session keeps its transaction open,
 * with all locks, and reports to the client that it is idle. If that COMMIT PREPARED
 * comes next, the transaction commits like any other, as the decision's entry.
 *
 * In every other case the session "settles": it prepares natively after all. It
 * does so before it reads any other message, after PREPARED_DELAY_US, and when
 * another process needs the native transaction (prepared_hurry_sessions()).
 *
 * An error in between only loses this copy, and the apply worker makes another
 * from the row. So we defer only what the entry holds completely.
 *
 * The state is process-local.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/proc.h"
#include "utils/memutils.h"
#include "utils/portal.h"

#include "lib/next_statement.h"
#include "lib/wait_point.h"
#include "node/apply_conflict.h"
#include "node/prepared_state.h"
#include "pg/client_messages.h"
#include "pg/idle_client.h"
#include "pg/local_settings.h"
#include "pg/logical_slots.h"
#include "prepared/defer.h"
#include "prepared/prepared.h"
#include "rows/store/apply.h"

#define PEEK_SIZE		1024	/* enough for the messages of a COMMIT PREPARED */
#define TEST_DELAY_MS	600000

/* Of the current transaction. */
static struct
{
	bool		has_begin;		/* else the block may be implicit, and PostgreSQL would commit it */
	bool		is_deferred;
	bool		is_decided;
	uint64		hurries;		/* prepared_state's, from before the proposal */
	Oid			owner;
	PreparedRow row;			/* gid, index and payload, in TopTransactionContext */
}			current;

/* To the client, the block has ended with its PREPARE TRANSACTION. This outlasts an abort. */
static bool block_is_hidden = false;

/* ---------- at PREPARE TRANSACTION ---------- */

void
defer_note_begin(void)
{
	current.has_begin = true;
}

/* Does ReadyForQuery follow, with nothing run before it? */
static bool
is_last_statement(const PlannedStmt *pstmt, const char *query, CommandDest dest)
{
	if (dest != DestRemote)
		return client_messages_sync_is_next();
	return pstmt->stmt_len <= 0 || next_statement_is_blank(query + pstmt->stmt_location + pstmt->stmt_len);
}

/* The main loop would not start the timer of idle_session_timeout. */
bool
defer_begin(const PlannedStmt *pstmt, const char *query, CommandDest dest)
{
	if (!current.has_begin || MyBackendType != B_BACKEND || IsSubTransaction() || IsAbortedTransactionBlockState() ||
		IsolationIsSerializable() || IdleSessionTimeout > 0 || logical_slots_in_use() || !is_last_statement(pstmt, query, dest))
		return false;
	block_is_hidden = true;
	current.hurries = pg_atomic_read_u64(&prepared_state->hurries);
	AfterTriggerFireDeferred();
	return ThereAreNoReadyPortals() && prepare_is_only_rows();
}

/* Goes on in a new transaction, as VACUUM does. May throw. */
static void
settle(void)
{
	Oid			saved_user;
	int			saved_context;

	HOLD_CANCEL_INTERRUPTS();
	prepare_take_row();
	GetUserIdAndSecContext(&saved_user, &saved_context);
	SetUserIdAndSecContext(current.owner, saved_context);
	(void) PrepareTransactionBlock(current.row.gid);
	CommitTransactionCommand();
	SetUserIdAndSecContext(saved_user, saved_context);
	StartTransactionCommand();
	RESUME_CANCEL_INTERRUPTS();
}

void
defer_prepare(const NodePart *parts, int nparts, uint64 index)
{
	StringInfoData payload;
	MemoryContext old;

	current.row = (PreparedRow) {.gid = prepare_gid(),.index = index};
	current.owner = GetUserId();
	current.is_deferred = true;
	if (prepare_is_only_rows()) /* completing the write set may have changed that */
	{
		old = MemoryContextSwitchTo(TopTransactionContext);
		initStringInfo(&payload);
		for (int i = 0; i < nparts; i++)
			appendBinaryStringInfo(&payload, parts[i].data, (int) parts[i].len);
		current.row.payload = (NodePart) {payload.data, payload.len};
		MemoryContextSwitchTo(old);
		local_settings_end();
	}
	else
		settle();
	QueryCancelPending = false; /* it has come too late */
	RESUME_CANCEL_INTERRUPTS();
}

bool
defer_is_active(void)
{
	return current.is_deferred;
}

bool
defer_pre_commit(void)
{
	if (current.is_deferred && !current.is_decided)
		elog(ERROR, "prepared transaction cannot commit without a decision");
	return current.is_deferred;
}

void
defer_forget(void)
{
	current.has_begin = current.is_deferred = current.is_decided = false;
}

void
defer_block_has_ended(void)
{
	block_is_hidden = false;
}

/* ---------- between the two statements ---------- */

bool
defer_has_failed(void)
{
	return block_is_hidden && !current.is_deferred;
}

void
defer_end_failed_block(void)
{
	block_is_hidden = false;
	AbortOutOfAnyTransaction();
}

static bool
is_hurried(void)
{
	return pg_atomic_read_u64(&prepared_state->hurries) != current.hurries || conflict_is_victim();
}

static bool
commit_is_next(void)
{
	char		input[PEEK_SIZE];
	long		delay_ms = WAIT_POINT_IS_SET("prepare-deferred") ? TEST_DELAY_MS : PREPARED_DELAY_US / 1000;
	int			len;

	ConditionVariablePrepareToSleep(&prepared_state->hurried);
	len = idle_client_peek(input, sizeof(input), delay_ms, is_hurried);
	ConditionVariableCancelSleep();
	return next_statement_commits(input, len, current.row.gid) && (current.owner == GetUserId() || superuser());
}

/* PREPARE has succeeded, and the client knows that. */
static void
log_failure_to_settle(const char *gid)
{
	ErrorData  *edata;

	HOLD_INTERRUPTS();
	MemoryContextSwitchTo(MessageContext);
	edata = CopyErrorData();
	FlushErrorState();
	ereport(LOG,
			(errcode(edata->sqlerrcode),
			 errmsg("pg_quorum: session could not prepare transaction \"%s\" on this member: %s", gid, edata->message),
			 errdetail("It is prepared in the cluster regardless, and the apply worker takes it over.")));
	defer_end_failed_block();
	RESUME_INTERRUPTS();
}

void
defer_await_commit(void)
{
	const char *gid;

	if (commit_is_next())
		return;
	gid = MemoryContextStrdup(MessageContext, current.row.gid);
	HOLD_CANCEL_INTERRUPTS();	/* the main loop discards a cancel */
	PG_TRY();
	{
		StartTransactionCommand();
		settle();
		CommitTransactionCommand();
		RESUME_CANCEL_INTERRUPTS();
	}
	PG_CATCH();
	{
		log_failure_to_settle(gid);
	}
	PG_END_TRY();
	(void) pgstat_report_stat(true);
}

/* ---------- at COMMIT PREPARED ---------- */

const PreparedRow *
defer_row(void)
{
	return current.is_deferred ? &current.row : NULL;
}

/* Called before each sleep. A row that is there by then costs no time after the verdict. */
static bool
while_awaiting_verdict(void)
{
	if (node_applied_index() >= current.row.index)
		prepare_take_row();
	return is_hurried();
}

/* An earlier entry, such as a DDL lock, can pass a native transaction, but not a session. */
static bool
must_give_way(void)
{
	return is_hurried() || OidIsValid(conflict_take_release_request());
}

/* The entry is ours, and its turn has come. If the prepare entry is ours as well, there is no row. */
static void
commit_as(const NodeAnswer *answer)
{
	prepare_watch_errors();
	if (node_applied_index() >= current.row.index)
		prepare_take_row();
	current.is_decided = true;
	(void) EndTransactionBlock(false);
	ordercommit_arm(answer->index, (TimestampTz) answer->timestamp.physical_us);
	CommitTransactionCommand();
	StartTransactionCommand();
}

NodeVerdict
defer_commit(RaftXactId xact_id, const NodePart *parts, int nparts, NodeAnswer *answer)
{
	bool		is_ours;

	HOLD_CANCEL_INTERRUPTS();
	ConditionVariablePrepareToSleep(&prepared_state->hurried);
	is_ours = node_propose(xact_id, parts, nparts, while_awaiting_verdict, answer) == NODE_COMMITTED &&
		node_commit_order_wait(answer->index, must_give_way);
	ConditionVariableCancelSleep();
	conflict_clear_victim();
	if (is_ours)
		commit_as(answer);
	else
	{
		node_commit_order_abandon();
		settle();
	}
	RESUME_CANCEL_INTERRUPTS();
	return answer->verdict;
}
