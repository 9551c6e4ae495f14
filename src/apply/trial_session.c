/*-------------------------------------------------------------------------
 *
 * trial_session.c
 *		An ahead session that makes the trials of one session of another member, one after another.
 *
 * A migration has hundreds of transactions, and a new connection for each would take longer than
 * its statements. So this session stays within one procedure, which reads COPY data. Each trial
 * is a head (ddl/remote/ddl_trial.h), and pieces of the write set as in rows/large/stream.c.
 * apply_ahead.c applies them, answers, and says when to commit.
 *
 * Any failure ends the session, since libpq shows no error while it sends COPY data. If the member
 * abstains, the origin gets a notice first. Otherwise the origin asks again in a session of the
 * plain kind, which returns the error.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "storage/sinval.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"
#include "utils/portal.h"
#include "utils/timeout.h"

#include "apply/apply_worker.h"
#include "ddl/remote/ddl_trial.h"
#include "lib/background_job.h"
#include "lib/bytes.h"
#include "lib/wait_point.h"
#include "node/apply_conflict.h"
#include "pg/copy_in.h"
#include "rows/store/apply.h"

PG_FUNCTION_INFO_V1(quorum_make_trials);

#define IDLE_US				INT64CONST(5000000)
#define IDLE_POLL_MS		1000
#define CONNECTION_POLL_MS	100 /* so that a canceled statement soon ends here, too */

bool		is_trial_session = false;
static bool owes_answer = false;

/* Outside a transaction. False: the origin has gone, or has been silent for a while. */
static bool
await_head(StringInfo head)
{
	const int64 deadline_us = node_monotonic_us() + IDLE_US;
	CopyInResult result;

	pgstat_report_activity(STATE_IDLE, NULL);
	while ((result = copy_in_read(head, IDLE_POLL_MS)) == COPY_IN_NOTHING &&
		   node_monotonic_us() < deadline_us)
	{
		CHECK_FOR_INTERRUPTS();
		pgstat_report_stat(false);
		if (catchupInterruptPending)
			ProcessCatchupInterrupt();
	}
	(void) jobworker_reload_config();
	return result == COPY_IN_DATA && head->len == TRIAL_HEAD_SIZE;
}

static void
make_trial(const uint8 *head)
{
	AheadRequest request = {
		.xact_id = {get_u32(head), get_u32(head + 4), get_u64(head + 8)},
		.lock_wait_ms = (int) get_u32(head + 16)
	};
	ErrorData  *failure = NULL;

	pgstat_report_activity(STATE_RUNNING, "trying schema statements of another member");
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	conflict_allow_cancel();
	client_connection_check_interval = CONNECTION_POLL_MS;
	enable_timeout_after(CLIENT_CONNECTION_CHECK_TIMEOUT, CONNECTION_POLL_MS);
	owes_answer = true;
	if (head[20] != 0)
		ahead_apply_pieces(&request);
	else
	{
		(void) ahead_read_piece(&request, makeStringInfo());
		failure = ahead_apply(&request);
	}
	owes_answer = false;
	ahead_answer(failure);
	WAIT_POINT("trial-kept");
	ahead_await_entry(&request);
	CommitTransactionCommand();
	replication_end_applying();
}

static void
make_trials(void)
{
	StringInfoData head;
	Oid			user;
	int			restrictions;

	MemoryContextSwitchTo(TopMemoryContext);
	initStringInfo(&head);
	ForgetPortalSnapshots();
	CommitTransactionCommand();
	GetUserIdAndSecContext(&user, &restrictions);
	while (await_head(&head))
	{
		make_trial((const uint8 *) head.data);
		SetUserIdAndSecContext(user, restrictions); /* a transaction is prepared as its owner */
	}
}

/* _make_trials(); the only statement of its session */
Datum
quorum_make_trials(PG_FUNCTION_ARGS)
{
	if (MyProcPort == NULL || castNode(CallContext, fcinfo->context)->atomic)
		elog(ERROR, "quorum._make_trials() needs a session of its own");
	is_trial_session = true;
	copy_in_begin();
	PG_TRY();
	{
		make_trials();
	}
	PG_CATCH();
	{
		ErrorData  *edata;

		HOLD_INTERRUPTS();
		MemoryContextSwitchTo(TopMemoryContext);
		edata = CopyErrorData();
		FlushErrorState();
		elog(DEBUG1, "trial is not kept: %s", edata->message);
		if (owes_answer && !ddltrial_is_objection(edata->sqlerrcode, edata->message))
			ahead_answer(edata);
	}
	PG_END_TRY();
	proc_exit(0);
}
