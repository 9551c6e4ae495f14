/*-------------------------------------------------------------------------
 *
 * writer_clients.c
 *		What the one writer means for a client's session; see writer.h.
 *
 * A session that has seen this member as the writer must never go on to read it
 * as a replica. So each one notes the count of retirements, and ends at its next
 * statement once that has changed. Idle ones are terminated.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "replication/logicalworker.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "storage/procsignal.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "lib/background_job.h"
#include "lib/process_frame.h"
#include "lib/shared_part.h"
#include "node/apply_conflict.h"
#include "node/status.h"
#include "node/writer/unlogged.h"
#include "node/writer/writer.h"
#include "node/writer/writer_fitness.h"
#include "xact_state/state.h"

#define POLL_MS				5
#define RECHECK_US			(USECS_PER_SEC / 10)
#define LOGIN_PATIENCE_US	(2 * WRITER_LEASE_US)
#define WRITER_HINT			"Connect with a list of all hosts and target_session_attrs=read-write, or through a proxy that asks /writer."

/* By procno: the count that a session has noted, and below it the pid. Each session writes its own. */
static pg_atomic_uint64 *clients = NULL;

static bool is_enrolled = false;
static bool is_spared = false;
static uint32 retirements = 0;

/* See writer_prolongs_commit(). */
static int64 prolonged_until_us = 0;
static bool is_terminated = false;
static bool is_canceled = false;
static bool is_interrupted = false;

/* See writer_note_read(). The end of a plain read would not reset a field of `xact`. */
static LocalTransactionId reader_lxid = InvalidLocalTransactionId;

/* A member that is only nominated counts as a reader once another has been appointed after all. */
static LocalTransactionId nominee_lxid = InvalidLocalTransactionId;
static FullTransactionId nominee_change;

void
writer_clients_shmem_init(void)
{
	if (!shared_part(&clients, "pg_quorum writer's clients", mul_size(MaxBackends, sizeof(pg_atomic_uint64))))
		return;
	for (int i = 0; i < MaxBackends; i++)
		pg_atomic_init_u64(&clients[i], 0);
}

bool
writer_binds_process(void)
{
	return (!frame_is_trusted || frame_kind == FRAME_ROLE) && !IsLogicalWorker();
}

/* ---------- closing connections ---------- */

static void
leave_clients(int code, Datum arg)
{
	pg_atomic_write_u64(&clients[compat_my_procno()], 0);
}

static void
enter_clients(void)
{
	retirements = writer_retirements();
	pg_atomic_write_u64(&clients[compat_my_procno()], (uint64) retirements << 32 | (uint32) MyProcPid);
}

/* The next writer would grant it to another session. */
static bool
holds_advisory_lock(void)
{
	const LockData *all = GetLockStatusData();

	for (const LockInstanceData *lock = all->locks; lock < all->locks + all->nelements; lock++)
	{
		if (lock->pid == MyProcPid && lock->locktag.locktag_type == LOCKTAG_ADVISORY && lock->locktag.locktag_field1 == MyDatabaseId)
			return true;
	}
	return false;
}

void
writer_spare_client(bool spare)
{
	if (spare == is_spared || !is_enrolled || (spare && holds_advisory_lock()))
		return;
	is_spared = spare;
	if (spare)
		leave_clients(0, (Datum) 0);
	else
		enter_clients();
}

void
writer_close_clients(void)
{
	for (int i = 0; i < MaxBackends; i++)
	{
		uint64		client = pg_atomic_read_u64(&clients[i]);

		if (client != 0 && client >> 32 != writer_retirements() && pg_atomic_compare_exchange_u64(&clients[i], &client, 0))
			(void) end_process((int) (uint32) client);
	}
}

static void
report_retirement(void)
{
	ereport(FATAL,
			(errcode(ERRCODE_ADMIN_SHUTDOWN),
			 errmsg("terminating connection because this member has ceased to be the writer"),
			 errhint(WRITER_HINT)));
}

void
writer_check_client(void)
{
	pg_read_barrier();
	if (retirements != writer_retirements() && is_enrolled && !is_spared)
		report_retirement();
}

/* ---------- waiting ---------- */

/* A member that is about to be admitted is worth waiting for. */
static void
await_admission(int64 patience_us)
{
	int64		begun_us = node_monotonic_us();

	while (writer_is_single() && writer_node() == node_id() && !writer_is_here() && member_may(NEED_PROMPT_WRITE) &&
		   (patience_us == 0 || node_monotonic_us() - begun_us < patience_us))
		node_pause(POLL_MS);
}

void
writer_enrol_client(void)
{
	if (am_walsender && !am_db_walsender)
		return;
	await_admission(LOGIN_PATIENCE_US);
	before_shmem_exit(leave_clients, (Datum) 0);
	is_enrolled = true;
	enter_clients();
}

void
writer_await_proxies(void)
{
	while (writer_has_just_retired() && is_enrolled && !is_spared)
	{
		writer_check_client();
		node_pause(POLL_MS);
	}
}

/* The writer worker sets the limit, by retiring. */
void
writer_await_lease(void)
{
	while (writer_is_here() && !writer_has_lease())
	{
		node_want_freshness(WRITER_LEASE_US, node_monotonic_us());
		node_pause(POLL_MS);
	}
	writer_check_client();
}

/* ---------- writing ---------- */

static bool
is_current(LocalTransactionId lxid)
{
	return LocalTransactionIdIsValid(lxid) && lxid == compat_proc_lxid(MyProc);
}

void
writer_note_read(void)
{
	if (writer_is_single() && writer_node() != node_id())
		reader_lxid = compat_proc_lxid(MyProc);
	else if (writer_is_single() && !writer_is_here() && !is_current(nominee_lxid))
	{
		nominee_lxid = compat_proc_lxid(MyProc);
		nominee_change = writer_last_change();
	}
}

/* Parsing or EXPLAIN may have taken it long before the first read, or another transaction. */
void
writer_note_snapshot(void)
{
	static LocalTransactionId checked_lxid = InvalidLocalTransactionId;
	FullTransactionId change = writer_last_change();

	if (is_current(checked_lxid) || !FirstSnapshotSet)
		return;
	checked_lxid = compat_proc_lxid(MyProc);
	if (FullTransactionIdIsValid(change) && XidInMVCCSnapshot(XidFromFullTransactionId(change), GetTransactionSnapshot()) &&
		U64FromFullTransactionId(ReadNextFullTransactionId()) - U64FromFullTransactionId(change) < PG_INT32_MAX)
		reader_lxid = checked_lxid;
}

bool
writer_has_read_as_reader(void)
{
	return is_current(reader_lxid) || (is_current(nominee_lxid) && !FullTransactionIdEquals(nominee_change, writer_last_change()));
}

static void
report_not_writer(void)
{
	const NodeMemberStatus *writer = status_find_member(node_status(), writer_node());
	const char *vacancy = writer_describe_vacancy();
	const char *name = writer != NULL && writer->id != node_id() ? writer->name : NULL;

	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("this member is read-only, since it is not the cluster's writer"),
			 vacancy != NULL ? errdetail("At the moment %s.", vacancy) :
			 name != NULL ? errdetail("Member \"%s\" was appointed last.", name) : errdetail("It knows of no writer at the moment."),
			 errhint(WRITER_HINT)));
}

/* The transaction has relied on there being no other writer. */
static void
report_changed(void)
{
	/* A saga's step must not count as failed. */
	if (frame_active && writer_is_single())
		report_retirement();
	ereport(ERROR,
			(conflict_errcode(),
			 errmsg("could not serialize access due to a change of the cluster's writers"),
			 errhint("The transaction might succeed if retried.")));
}

static pg_noinline void
require_admission(void)
{
	uint64		since;

	if (xact.writer_since != 0 && xact.writer_since == writer_since())
		return;
	if (!writer_binds_process())
		return;
	writer_check_client();
	if (xact.writer_since != 0)
		report_changed();
	writer_await_proxies();
	await_admission(quorum_commit_timeout_ms * INT64CONST(1000));
	writer_await_lease();
	since = writer_since();

	/* The statement may have begun before the admission. */
	if (since != 0)
		stale_database_await_reset();
	xact.writer_since = since;
	writer_check_client();
	if (xact.writer_since != 0 && FullTransactionIdIsValid(GetTopFullTransactionIdIfAny()) &&
		FullTransactionIdPrecedes(GetTopFullTransactionIdIfAny(), writer_first_xid()))
		reader_lxid = compat_proc_lxid(MyProc);
	if (xact.writer_since != 0 || !writer_is_single())
		return;
	if (frame_kind == FRAME_ROLE)
		report_changed();
	node_require(NEED_CHANGE);
	report_not_writer();
}

void
writer_require(void)
{
	if (writer_is_single() || xact.writer_since != 0)
		require_admission();
	if (unlikely(writer_has_read_as_reader()))
	{
		xact.writer_since = 0;	/* the error may be caught */
		report_changed();
	}
	xact.needs_writer = true;
}

/* ---------- committing ---------- */

/* Advisory and predicate locks have no keys, so their next holder would miss an entry that is left to the apply worker. */
static int64
end_of_prolongation(void)
{
	if (quorum_commit_timeout_ms == 0 || IsolationIsSerializable() || holds_advisory_lock())
		return PG_INT64_MAX;
	return node_monotonic_us() + (QueryCancelPending || ProcDiePending ? quorum_commit_timeout_ms * INT64CONST(1000) : 0);
}

/* One server does not interrupt a commit, and its clients take an error for a rollback. Without a majority, our retirement ends the wait. */
static bool
commit_is_shielded(void)
{
	return writer_is_here() && !member_is(MEMBER_CANNOT_APPLY) && (xact.state == XACT_PROPOSED || xact.state == XACT_DECIDED);
}

bool
writer_prolongs_commit(int64 *deadline_us)
{
	if (!commit_is_shielded())
		return false;
	if (prolonged_until_us == 0)
		prolonged_until_us = end_of_prolongation();
	if (node_monotonic_us() >= prolonged_until_us)
		return false;

	/*
	 * Put the interrupts aside until writer_transaction_end(). The cancel of an apply conflict is
	 * dropped, since it is not the client's.
	 */
	if (ProcDiePending)
	{
		is_terminated = true;
		ProcDiePending = false;
	}
	if (QueryCancelPending)
	{
		is_canceled |= !conflict_is_victim();
		QueryCancelPending = false;
	}
	*deadline_us = node_monotonic_us() + POLL_MS * INT64CONST(1000);
	return true;
}

/* A lost client or transaction_timeout would end the session. A barrier may be that of the entry before ours. */
void
writer_check_commit_interrupts(void)
{
	if (!commit_is_shielded())
	{
		HOLD_CANCEL_INTERRUPTS();
		CHECK_FOR_INTERRUPTS();
		RESUME_CANCEL_INTERRUPTS();
		return;
	}
	is_interrupted = true;
	InterruptPending = false;
	if (QueryCancelPending || ProcDiePending)
		InterruptPending = true;
	if (ProcSignalBarrierPending)
		ProcessProcSignalBarrier();
}

void
writer_transaction_end(void)
{
	writer_spare_client(false);
	if (is_terminated)
		ProcDiePending = true;
	if (is_canceled)
		QueryCancelPending = true;
	if (is_terminated || is_canceled || is_interrupted)
	{
		InterruptPending = true;
		SetLatch(MyLatch);
	}
	is_terminated = is_canceled = is_interrupted = false;
	prolonged_until_us = 0;
}

/* A writer that does not get there is replaced. */
void
writer_await_applied(uint64 index)
{
	while (writer_is_here() && !member_is(MEMBER_CANNOT_APPLY) && node_applied_index() < index)
		(void) node_wait_applied(index, node_monotonic_us() + RECHECK_US);
}
