/*-------------------------------------------------------------------------
 *
 * trial_worker.c
 *		The process that makes the trials of all other members' sessions.
 *
 * Before a schema change is proposed, each member tries it, so that an error reaches the client
 * while the transaction can still be aborted. The requests come from ddl/remote/trial_request.c.
 * This worker starts with the first, and exits when it has been idle for a while, or when a request
 * is for another database. Like the apply worker, it runs the statements of all roles.
 *
 * It does just what an ahead session does (apply_ahead.c): it applies the write set, answers, and
 * commits when the apply worker reaches the entry. It only saves the origin a connection. Since all
 * trials share it, it waits for nothing for long, and leaves a trial that needs more time to a
 * session.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "pgstat.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timeout.h"

#include "apply/apply_worker.h"
#include "node/databases/databases.h"
#include "rows/store/apply.h"
#include "rows/store/apply_handover.h"
#include "ddl/ddl.h"
#include "ddl/remote/ddl_trial.h"
#include "lib/background_job.h"
#include "lib/wait_point.h"
#include "miscadmin.h"
#include "node/trial_relay.h"
#include "rows/tables.h"
#include "rows/writeset_put.h"

#define IDLE_MS			5000
#define WORK_MS			5000	/* for one trial */

static void
put_text(StringInfo to, const char *string)
{
	appendStringInfoString(to, string != NULL ? string : "");
	appendStringInfoChar(to, '\0');
}

/* The format is in ddl/remote/trial_request.c. NULL: the member confirms. */
static void
answer(const ErrorData *failure)
{
	StringInfoData message;

	initStringInfo(&message);
	ws_put_fixed(&message, failure != NULL ? (uint32) failure->sqlerrcode : 0, 4);
	if (failure != NULL)
	{
		put_text(&message, failure->message);
		put_text(&message, failure->detail);
		put_text(&message, failure->hint);
	}
	trial_relay_answer(&message);
}

/* The request's memory is another's once we have answered. */
static void
apply_and_keep(const TrialRequest *trial, volatile bool *is_answered)
{
	AheadRequest request = {.xact_id = trial->xact_id,.applied_index = trial->applied_index,
	.write_set = trial->data,.lock_wait_ms = trial->lock_wait_ms};
	ErrorData  *failure = ahead_apply(&request);

	disable_timeout(STATEMENT_TIMEOUT, false);
	answer(failure);
	*is_answered = true;
	WAIT_POINT("trial-kept");
	ahead_await_entry(&request);
	CommitTransactionCommand();
}

static void
make_trial(TrialRequest trial)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool is_answered = false;
	Oid			user;
	int			restrictions;

	GetUserIdAndSecContext(&user, &restrictions);
	PG_TRY();
	{
		SetCurrentStatementStartTimestamp();
		StartTransactionCommand();
		enable_timeout_after(STATEMENT_TIMEOUT, WORK_MS);
		if (trial.xact_id.node != 0)
			apply_and_keep(&trial, &is_answered);
		else
		{
			ahead_catch_up(trial.applied_index, false);
			ddltrial_check_job(&trial.data);
			disable_timeout(STATEMENT_TIMEOUT, false);
			AbortCurrentTransaction();
			MemoryContextSwitchTo(context);
			answer(NULL);
		}
	}
	PG_CATCH();
	{
		ErrorData  *edata;

		disable_all_timeouts(false);
		edata = jobworker_catch(context);
		apply_rows_forget();
		apply_in_user_statement = false;
		ddl_depth = 0;
		if (!is_answered)
			answer(edata);
		elog(DEBUG1, "trial is not kept: %s", edata->message);
	}
	PG_END_TRY();
	SetUserIdAndSecContext(user, restrictions); /* a transaction is prepared as its owner */
	replication_end_applying();
	handover_unregister();
	tables_relation_invalidated(InvalidOid);	/* in this process only */
	MemoryContextSwitchTo(context);
}

void
trial_worker_main(Datum arg)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "pg_quorum trial", ALLOCSET_DEFAULT_SIZES);
	int64		used_us = node_monotonic_us();

	jobworker_begin();

	/* A table sync installs the extension itself, and ahead_catch_up() declines all trials until it ends. */
	if (session_in_further_database() && !member_is(MEMBER_SYNCING))
		(void) database_install_extension(NULL);
	if (!trial_relay_attach())
		return;
	SetConfigOption("application_name", "pg_quorum trial", PGC_USERSET, PGC_S_OVERRIDE);

	/* As in the apply worker, a commit need not be flushed: the entry is durable in the log. */
	SetConfigOption("synchronous_commit", "off", PGC_USERSET, PGC_S_OVERRIDE);
	while (node_monotonic_us() < used_us + IDLE_MS * INT64CONST(1000))
	{
		Size		len;
		const char *request = trial_relay_take(&len);

		if (request == NULL)
		{
			if (!ahead_worker_rest(IDLE_MS / 5))
				return;
			continue;
		}
		pgstat_report_activity(STATE_RUNNING, "trying schema statements of another member");
		MemoryContextReset(context);
		MemoryContextSwitchTo(context);
		make_trial(trial_request_read(request, len));
		used_us = node_monotonic_us();
	}
}
