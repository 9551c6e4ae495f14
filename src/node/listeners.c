/*-------------------------------------------------------------------------
 *
 * listeners.c
 *		See listeners.h.
 *
 * Shared memory has an atomic for each process number, with the pid of a session that listens, or
 * 0. A session writes its own. The process that closes it takes the pid out, by which the session
 * knows why it is terminated. A crash leaves nothing behind.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/fmgrprotos.h"
#include "utils/memutils.h"

#include "compat.h"
#include "lib/background_job.h"
#include "lib/shared_part.h"
#include "node/databases/databases.h"
#include "node/listeners.h"

static pg_atomic_uint32 *listeners = NULL;

static bool is_listening = false;
static bool has_exit_callback = false;
static bool review_is_due = false;

void
listeners_shmem_init(void)
{
	if (!shared_part(&listeners, "pg_quorum listeners",
					 mul_size(MaxBackends, sizeof(pg_atomic_uint32))))
		return;
	for (int i = 0; i < MaxBackends; i++)
		pg_atomic_init_u32(&listeners[i], 0);
}

static void
set_listening(bool listens)
{
	if (listens != is_listening)
		pg_atomic_write_u32(&listeners[compat_my_procno()], listens ? (uint32) MyProcPid : 0);
	is_listening = listens;
}

static void
stop_listening(int code, Datum arg)
{
	set_listening(false);
}

/* Does pg_listening_channels() return a row? */
static bool
has_channels(void)
{
	LOCAL_FCINFO(call, 0);
	FmgrInfo	function = {.fn_mcxt = CurrentMemoryContext};
	ReturnSetInfo result = {.type = T_ReturnSetInfo,.econtext = CreateStandaloneExprContext()};

	InitFunctionCallInfoData(*call, &function, 0, InvalidOid, NULL, (Node *) &result);
	(void) pg_listening_channels(call);
	FreeExprContext(result.econtext, true);
	return result.isDone == ExprMultipleResult;
}

/*
 * LISTEN and UNLISTEN take effect after all transaction callbacks, and not at all after a rollback.
 * So we ask for the outcome when the transaction's memory is released, which comes later still.
 */
static void
review_channels(void *arg)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	review_is_due = false;
	set_listening(is_listening && has_channels());
	MemoryContextSwitchTo(caller);
}

void
listeners_before_utility(const Node *stmt)
{
	static MemoryContextCallback review = {.func = review_channels};

	if (IsA(stmt, ListenStmt) && session_in_replicated_database())
	{
		if (!has_exit_callback)
			before_shmem_exit(stop_listening, (Datum) 0);
		has_exit_callback = true;
		set_listening(true);
	}
	else if (!IsA(stmt, UnlistenStmt) && !IsA(stmt, DiscardStmt))
		return;
	if (is_listening && !review_is_due)
	{
		MemoryContextRegisterResetCallback(TopTransactionContext, &review);
		review_is_due = true;
	}
}

void
listeners_close(void)
{
	for (int i = 0; i < MaxBackends; i++)
	{
		const uint32 pid = pg_atomic_exchange_u32(&listeners[i], 0);

		if (pid != 0)
			(void) end_process((int) pid);
	}
}

void
listeners_explain_error(ErrorData *edata)
{
	if (edata->sqlerrcode != ERRCODE_ADMIN_SHUTDOWN || !is_listening ||
		pg_atomic_read_u32(&listeners[compat_my_procno()]) != 0)
		return;
	edata->message = pstrdup("terminating connection because it has missed notifications");
	edata->detail = pstrdup("The writer has changed, this member has skipped entries of the log, "
							"or its NOTIFY queue is full.");
	edata->hint = pstrdup("Connect again, repeat LISTEN, and then check the tables for changes.");
}
