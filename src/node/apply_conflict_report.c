/*-------------------------------------------------------------------------
 *
 * apply_conflict_report.c
 *		Reporting an apply conflict to the victim's client.
 *
 * During execution, the cancel raises 57014, which WHEN OTHERS does not catch.
 * We convert it to 40001 at the end of the statement, outside all exception
 * blocks. Errors raised outside statements (planning, FATAL, a statement in a
 * failed transaction) or in a lone read are converted by an error context callback
 * at the bottom of the stack. Unlike emit_log_hook, that runs regardless of
 * log_min_messages. The main loop clears the stack after each error, so we
 * reinstall the callback at end of transaction, at ReadyForQuery and before planning.
 * A session that terminates itself gives its reason through the same callback.
 *
 * A session that is idle in a transaction rolls back while waiting for its
 * client, and starts an empty transaction in its place. Its locks are released
 * at once and the connection survives; the next statement or COMMIT gets 40001
 * when it is executed. Leaving a failed transaction instead would make the
 * Parse message of the extended protocol fail, which drivers and poolers blame
 * on the statement. Objects created by the lost transaction are gone, so "does
 * not exist" errors raised before execution are converted too.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/backend_status.h"
#include "utils/elog.h"

#include "node/apply_conflict.h"
#include "node/stats.h"

const TerminationReason *volatile termination_reason = NULL;

static int	nesting = 0;

/* rolled back while idle; the client has not been notified yet */
static bool rolled_back_idle = false;
static uint64 rolled_back_for;
static char rolled_back_table[NAMEDATALEN];

static bool raised = false;

int
conflict_errcode(void)
{
	raised = true;
	conflict_note_loss();
	return errcode(ERRCODE_T_R_SERIALIZATION_FAILURE);
}

bool
conflict_was_raised(void)
{
	bool		result = raised;

	raised = false;
	return result;
}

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

/* In PG_CATCH: at the top-level statement, convert our cancel to 40001. */
void
conflict_statement_fails(void)
{
	bool		is_ours = geterrcode() == ERRCODE_QUERY_CANCELED && conflict_cancelled_us();

	conflict_statement_ends();
	if (nesting == 0 && is_ours)
	{
		FlushErrorState();
		stats_add(STAT_ABORTED_BY_APPLY, 1);
		conflict_raise_if_victim();
	}
}

void
conflict_transaction_aborted(void)
{
	if (nesting == 0)
		conflict_forbid_cancel();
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

/*
 * Could this error be due to objects that the rolled-back transaction created?
 */
static bool
is_missing_object_error(int code)
{
	return ERRCODE_TO_CATEGORY(code) == ERRCODE_TO_CATEGORY(ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION) ?
		code != ERRCODE_SYNTAX_ERROR :
		code == ERRCODE_IN_FAILED_SQL_TRANSACTION || code == ERRCODE_UNDEFINED_CURSOR;
}

int
termination_errmsg(void)
{
	errmsg("%s", termination_reason->message);
	errdetail("%s", termination_reason->detail);
	return errhint("%s", termination_reason->hint);
}

/* Runs inside errfinish(), for messages of all levels. */
static void
convert_error(void *arg)
{
	int			code = geterrcode();
	uint64		index;
	const char *table;

	if (code == ERRCODE_ADMIN_SHUTDOWN && termination_reason != NULL)
		termination_errmsg();
	if (rolled_back_idle && is_missing_object_error(code))
	{
		index = rolled_back_for;
		table = rolled_back_table;
	}
	else if ((code == ERRCODE_ADMIN_SHUTDOWN && conflict_terminated_us()) ||
			 (code == ERRCODE_QUERY_CANCELED && nesting == 0 && conflict_cancelled_us()))
	{
		index = conflict_winner();
		table = conflict_table();
		stats_add(STAT_ABORTED_BY_APPLY, code == ERRCODE_QUERY_CANCELED);
	}
	else
		return;
	conflict_errcode();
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
	bottom.callback = convert_error;
	error_context_stack = &bottom;
}

/* ---------- idle in a transaction ---------- */

bool
conflict_is_rolled_back(void)
{
	return rolled_back_idle;
}

void
conflict_start_over(void)
{
	rolled_back_idle = false;
}

/* Roll back everything, including savepoints, and start an empty transaction. ROLLBACK AND CHAIN passes its characteristics on. */
void
conflict_begin_stand_in(void)
{
	SavedTransactionCharacteristics characteristics;

	SaveTransactionCharacteristics(&characteristics);
	rolled_back_for = conflict_winner();
	strlcpy(rolled_back_table, conflict_table(), sizeof(rolled_back_table));
	rolled_back_idle = true;
	AbortOutOfAnyTransaction();
	StartTransactionCommand();
	RestoreTransactionCharacteristics(&characteristics);
	BeginTransactionBlock();
	CommitTransactionCommand();
	conflict_watch_errors();
}

void
conflict_roll_back_idle(void)
{
	stats_add(STAT_ABORTED_BY_APPLY, 1);
	conflict_note_loss();
	conflict_begin_stand_in();
	pgstat_report_activity(STATE_IDLEINTRANSACTION_ABORTED, NULL);
}

void
conflict_raise_if_victim(void)
{
	conflict_raise(conflict_winner(), conflict_table());
}

int
conflict_errdetail(uint64 index, const char *table)
{
	if (index == CONFLICT_OF_TRIAL)
		return errdetail("It held a lock that a schema change or an asynchronous change of another "
						 "member needs here.");
	if (table[0] == '\0')
		return errdetail("It held a lock that the schema change in log entry " UINT64_FORMAT
						 " needs here.", index);
	return errdetail("It held a lock on table \"%s\" that log entry " UINT64_FORMAT " needs here.",
					 table, index);
}
