/*-------------------------------------------------------------------------
 *
 * apply_conflict_report.c
 *		The error that a doomed session (apply_conflict.c) reports to its client.
 *
 * Executing: the SIGINT raises 57014, which exception blocks do not catch with
 * WHEN OTHERS. Where the statement ends, outside of all of them, it becomes
 * 40001. What is raised outside of statements (planning, a FATAL, the refusal of
 * a statement in a failed transaction) is renamed by an error context callback at
 * the bottom of the stack, which runs inside errfinish(), whatever the level of
 * logging. The main loop empties that stack after each error, so the callback is put
 * there again at the end of each transaction and before each planning.
 *
 * Idle in a transaction: everything is rolled back where the session waits for
 * its client, and an empty transaction is put in its place. So locks are gone at
 * once and the connection lives; the next statement is refused with 40001 where it is
 * executed, and so is COMMIT. A failed transaction in its place would refuse
 * the Parse message of the extended protocol, an answer that drivers and poolers take for
 * a fault of the statement that they prepare. What the transaction had made is missing by then: an
 * error that says so before the statement is executed is renamed.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/proc.h"
#include "storage/sinval.h"
#include "tcop/utility.h"
#include "utils/backend_status.h"
#include "utils/elog.h"

#include "apply/apply.h"
#include "compat.h"
#include "apply/apply_conflict.h"
#include "lib/client_socket.h"
#include "session/session.h"

static int	nesting = 0;

/* rolled back while idle; the client has not been notified yet */
static bool rolled_back_idle = false;
static uint64 rolled_back_for;
static char rolled_back_table[NAMEDATALEN];

/* ---------- executing ---------- */

void
conflict_statement_begins(void)
{
	if (nesting++ == 0)
		conflict_allow_cancel();
}

void
conflict_statement_ends(void)
{
	if (--nesting == 0)
		conflict_forbid_cancel();
}

void
conflict_before_run(void)
{
	if (nesting == 1 && rolled_back_idle)
		conflict_raise(rolled_back_for, rolled_back_table);
	if (nesting > 1 || !conflict_is_victim())
		return;
	stats_add(STAT_ABORTED_BY_APPLY, 1);
	conflict_raise_if_victim();
}

/* In PG_CATCH: of the outermost statement our cancel leaves as 40001. */
void
conflict_statement_fails(void)
{
	conflict_statement_ends();
	if (nesting == 0 && geterrcode() == ERRCODE_QUERY_CANCELED && conflict_cancelled_us())
	{
		FlushErrorState();
		stats_add(STAT_ABORTED_BY_APPLY, 1);
		conflict_raise_if_victim();
	}
}

/* ---------- deferred report ---------- */

static bool
statement_commits(Node *stmt)
{
	return IsA(stmt, TransactionStmt) &&
		(castNode(TransactionStmt, stmt)->kind == TRANS_STMT_COMMIT ||
		 castNode(TransactionStmt, stmt)->kind == TRANS_STMT_PREPARE);
}

static bool
rolls_back(Node *stmt)
{
	return IsA(stmt, TransactionStmt) && castNode(TransactionStmt, stmt)->kind == TRANS_STMT_ROLLBACK;
}

void
conflict_before_utility(Node *stmt)
{
	/* those are reported when the transaction is over */
	if (rolled_back_idle && !statement_commits(stmt) && !rolls_back(stmt))
		conflict_raise(rolled_back_for, rolled_back_table);
}

void
conflict_after_utility(Node *stmt)
{
	if (!rolled_back_idle || !IsA(stmt, TransactionStmt))
		return;
	rolled_back_idle = false;
	/* the error ends what is left of the transaction */
	if (statement_commits(stmt))
		conflict_raise(rolled_back_for, rolled_back_table);
}

/* In a transaction that was replaced: the objects that the former one created are missing. */
static bool
is_missing_object_error(int code)
{
	return ERRCODE_TO_CATEGORY(code) == ERRCODE_TO_CATEGORY(ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION) ?
		code != ERRCODE_SYNTAX_ERROR :
		code == ERRCODE_IN_FAILED_SQL_TRANSACTION || code == ERRCODE_UNDEFINED_CURSOR;
}

/* Runs inside errfinish(), for messages of all levels. */
static void
rename_error(void *arg)
{
	int			code = geterrcode();
	uint64		index;
	const char *table;

	if (rolled_back_idle && is_missing_object_error(code))
	{
		index = rolled_back_for;
		table = rolled_back_table;
	}
	else if ((code == ERRCODE_ADMIN_SHUTDOWN || (code == ERRCODE_QUERY_CANCELED && nesting == 0)) &&
			 conflict_cancelled_us())
	{
		index = conflict_winner();
		table = conflict_table();
	}
	else
		return;
	errcode(ERRCODE_T_R_SERIALIZATION_FAILURE);
	errmsg("%s", CONFLICT_MESSAGE);
	conflict_errdetail(index, table);
	errhint("%s", CONFLICT_HINT);
}

void
conflict_watch_errors(void)
{
	static ErrorContextCallback bottom;

	if (error_context_stack != NULL || MyBackendType != B_BACKEND)
		return;
	bottom.callback = rename_error;
	error_context_stack = &bottom;
}

/* ---------- idle in a transaction ---------- */

static void
roll_back_idle(void)
{
	rolled_back_for = conflict_winner();
	strlcpy(rolled_back_table, conflict_table(), sizeof(rolled_back_table));
	rolled_back_idle = true;
	stats_add(STAT_ABORTED_BY_APPLY, 1);

	/* all of it, savepoints included, and an empty transaction instead */
	AbortOutOfAnyTransaction();
	StartTransactionCommand();
	BeginTransactionBlock();
	CommitTransactionCommand();
	conflict_watch_errors();
	pgstat_report_activity(STATE_IDLEINTRANSACTION_ABORTED, NULL);
}

/* Could there be input that polling the socket does not show? GSSAPI's buffer cannot be inspected. */
static bool
client_input_may_be_buffered(void)
{
#ifdef USE_OPENSSL
	if (MyProcPort->ssl_in_use && SSL_pending(MyProcPort->ssl) > 0)
		return true;
#endif
	return pq_buffer_has_data() || (MyBEEntry->st_gss && MyBEEntry->st_gssstatus->gss_enc);
}

/*
 * Waits in place of secure_read(), which calls no hook, and reads nothing. Only PostgresMain()
 * and ReadyForQuery() are on the stack, so the transaction can be rolled back safely.
 *
 * Interrupts are served as in ProcessClientReadInterrupt(). A cancel stays pending, and the main
 * loop discards it. Recovery conflicts of a standby need the main loop's own wait.
 */
void
conflict_wait_for_client(void)
{
	WaitEvent	event;

	if (MyBackendType != B_BACKEND || RecoveryInProgress() || client_input_may_be_buffered())
		return;

	/*
	 * The failed subtransaction may have had the lock. If not, the latch is
	 * set again.
	 */
	if (IsAbortedTransactionBlockState())
		ResetLatch(MyLatch);
	HOLD_CANCEL_INTERRUPTS();
	for (;;)
	{
		CheckClientConnectionPending = false;
		CHECK_FOR_INTERRUPTS();
		if (catchupInterruptPending)
			ProcessCatchupInterrupt();
		ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_READABLE, NULL);
		(void) WaitEventSetWait(FeBeWaitSet, -1, &event, 1, WAIT_EVENT_CLIENT_READ);
		if ((event.events & WL_LATCH_SET) == 0)
			break;				/* input, end of file or postmaster death */
		ResetLatch(MyLatch);
		if (conflict_is_victim())
			roll_back_idle();
	}
	RESUME_CANCEL_INTERRUPTS();
}
