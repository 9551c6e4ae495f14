/*-------------------------------------------------------------------------
 *
 * apply_conflict.c
 *		Canceling local sessions that block the apply worker.
 *
 * The order of the log is final, so a session that holds a lock needed by the
 * next entry must abort, much as in a hot standby recovery conflict. While the
 * apply worker is stuck on one entry, the Raft worker looks for its blockers
 * every 2 ms (conflict_apply_watch). It marks each blocker's transaction as a
 * victim and then wakes it:
 *
 * - With a cancel, if it is executing a statement or waiting for a lock. The
 *   resulting 57014 is converted to 40001 only when the statement ends
 *   (apply_conflict_report.c), so that exception blocks do not catch it. We
 *   send no cancel between statements: an error while parsing COMMIT would
 *   leave the transaction open, but drivers assume that a failed COMMIT ends
 *   it.
 * - With its latch, if it is idle in a transaction. It rolls back while
 *   waiting for the client, and its next statement gets 40001.
 * - With SIGTERM, if it is still blocking after TERMINATE_AFTER_US.
 *
 * A session waiting for its verdict is left alone: certification knows about
 * the entry being applied, so the verdict will end the wait. A decided session
 * waiting for its place in commit order can only block through locks on
 * relations that it did not change, and releases those on request
 * (release_lock.c). If it keeps blocking anyway, it is aborted and the apply
 * worker gets its entry. Neither argument holds during a table sync, which
 * locks whole tables and delays verdicts until it is done. Both kinds of
 * session are then aborted, in doubt if their proposal is in flight.
 *
 * Maintenance gets time (ddl/maintenance.c). While it only waits for its lock,
 * the apply worker passes it in the queue: the session that it waits for may be
 * waiting to commit after the entry.
 *
 * Blockers are found in PostgreSQL's lock table, whose tags include the database.
 * So only sessions of the entry's database can be in the way of a table, but any
 * session in that of a role.
 *
 * The trial of a schema change has no priority, but the change cannot be proposed
 * until one member has made it. A trial that "insists" therefore has its blockers
 * canceled in the same way (conflict_trials_watch). Its origin has locked the tables
 * against the application meanwhile, so all of that has to fit into a second.
 *
 * Shared state is one lock-free ConflictSlot per process. The process writes
 * in_statement and clears marks; the Raft worker writes the rest. A mark holds
 * the victim's full virtual transaction id, so it cannot affect a later
 * transaction or another process that reuses the PGPROC.
 *
 * A cancel must not arrive after its statement has ended. The Raft worker sets
 * `signalling`, checks in_statement, and signals. The process clears
 * in_statement, waits for `signalling` to clear, and discards the cancel. A
 * full barrier between each side's store and load ensures that one sees the
 * other.
 *
 * Our cancel may lead to a replay, and a user's must not. Two SIGINTs can merge
 * into one, so a client's session gets ours as it would get a recovery conflict:
 * by SIGUSR1, with the reason in its slot. SIGINT then is always another's.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/procsignal.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"
#include "utils/timeout.h"
#include "utils/wait_event.h"

#include "lib/shared_part.h"
#include "compat.h"
#include "lib/background_job.h"
#include "lib/database_object.h"
#include "lib/wait_point.h"
#include "node/node.h"
#include "node/apply_conflict.h"
#include "node/prepared_state.h"
#include "node/shared_state.h"
#include "node/stats.h"
#include "node/writer/writer.h"
#include "pg/held_locks.h"
#include "pg/lock_queue.h"
#include "settings.h"
#include "xact_state/state.h"

#define SIGNAL_INTERVAL_US		INT64CONST(20000)	/* between two wake-ups of
													 * one victim */
#define DECIDED_GRACE_US		INT64CONST(2000000) /* before a decided
													 * session is aborted */
#define VERDICT_GRACE_US		INT64CONST(200000)	/* the same while a table
													 * sync waits */
#define PLANNING_GRACE_US	INT64CONST(200000)	/* before one is interrupted
												 * between statements */
#define SPARED_GRACE_US		INT64CONST(2000000) /* see is_spared() */
#define TERMINATE_AFTER_US	INT64CONST(2000000)
#define TERMINATE_READER_US	INT64CONST(400000)	/* the same, if a trial waits */
#define TRIAL_GRACE_US		INT64CONST(150000)	/* for those in the way of one that insists */
#define HELD_UP_US			INT64CONST(100000)	/* see conflict_apply_is_held_up() */
#define WRITERS_WAIT_US		INT64CONST(500000)	/* see writers_wait() */
#define PREPARED_LOG_US		INT64CONST(60000000)

#define EVERY_TRANSACTION	PG_UINT64_MAX
#define WITHOUT_LIMIT		2	/* a value of holds_up, beside false and true */
#define MAINTENANCE_HINT \
	"Raise quorum.ddl_lock_timeout or quorum.max_apply_delay to the time that it takes. If the statement can name a table, name one."

typedef struct ConflictSlot
{
	pg_atomic_uint64 victim;	/* compat_proc_vxid(); 0: none */
	pg_atomic_uint64 index;		/* the entry that it blocks */
	char		table[NAMEDATALEN]; /* table being applied; written before
									 * victim */
	DatabaseTable applied;		/* likewise */
	pg_atomic_uint64 victim_since_us;
	pg_atomic_uint64 signalled_us;
	pg_atomic_uint32 in_statement;	/* a cancel would fail a running statement */
	pg_atomic_uint32 signalling;	/* the Raft worker is about to cancel */

	/* These hold the pid, so that they mean nothing to the slot's next owner. */
	pg_atomic_uint32 has_handlers;	/* conflict_install_handlers() */
	pg_atomic_uint32 canceled;	/* until the statement or transaction ends */
	pg_atomic_uint32 terminated;

	pg_atomic_uint64 spared;	/* its transaction has asked for time; the
								 * process writes it */
	pg_atomic_uint64 maintains; /* likewise; or EVERY_TRANSACTION */
	pg_atomic_uint32 holds_up;	/* ... even while sessions wait */

	pg_atomic_uint64 in_trial;	/* its transaction: conflict_note_trial() */
	pg_atomic_uint64 can_abstain;	/* likewise: conflict_wait_gently() */

	/* The process writes these, the first one last. The Raft worker then adds to waited_us. */
	pg_atomic_uint64 insists;	/* its transaction, a trial */
	int64		rivals_grace_us;
	int64		waited_us;
	pg_atomic_uint64 deadlocked;	/* the same, once it has met a deadlock */

	/* decided transaction asked to release its lock on the relation below */
	pg_atomic_uint64 releases;
	pg_atomic_uint32 release_relid;
} ConflictSlot;

typedef struct ConflictShared
{
	/* apply worker writes, anyone reads; a torn name is harmless */
	char		table[NAMEDATALEN];
	DatabaseTable applied;		/* id 0: it wants more than rows */
	pg_atomic_uint64 sparing_since_us;	/* conflict_spare_writers; 0: not */
	pg_atomic_uint32 anyone_insists;	/* a trial sets it, the Raft worker clears it */
	pg_atomic_uint64 held_up_at;	/* an entry; the Raft worker writes it */
	ConflictSlot slots[FLEXIBLE_ARRAY_MEMBER];	/* MaxBackends */
} ConflictShared;


static ConflictShared *shared = NULL;

/* The client's message during which SIGINT last came, identified by its statement_timestamp(). */
static volatile TimestampTz interrupted_message = 0;

/* the Raft worker's own */
static MemoryContext watch_context = NULL;
static int64 prepared_logged_us = 0;

void
conflict_shmem_init(void)
{
	(void) shared_part(&shared, "pg_quorum conflict",
					   add_size(offsetof(ConflictShared, slots),
								mul_size(MaxBackends, sizeof(ConflictSlot))));
}

/* ---------- the victim's side ---------- */

/* NULL for auxiliary processes, which have no slot. */
static inline ConflictSlot *
my_slot(void)
{
	static ConflictSlot *slot = NULL;

	if (unlikely(MyProc == NULL))
		return NULL;
	if (unlikely(slot == NULL) && shared != NULL && compat_my_procno() < MaxBackends)
		slot = &shared->slots[compat_my_procno()];
	return slot;
}

/* Does this mark name the transaction that this process is in? */
static inline bool
is_mine(pg_atomic_uint64 *mark)
{
	uint64		vxid = pg_atomic_read_u64(mark);

	return vxid != 0 && vxid == compat_proc_vxid(MyProc);
}

bool
conflict_is_victim(void)
{
	ConflictSlot *slot = my_slot();

	return slot != NULL && is_mine(&slot->victim);
}

void
conflict_note_loss(void)
{
	xact_lose();
	if (xact.loss.index != 0 || !conflict_is_victim())
		return;
	pg_read_barrier();
	xact.loss.index = conflict_winner();
	xact.loss.table_id = table_id_if_here(my_slot()->applied);
}

/*
 * Our entry is decided, although we may have been marked just before we posted
 * it. Aborting now would leave a doubt, so we release locks on request instead.
 * The Raft worker also delivered the verdict, so its mark and its cancel
 * precede this call. It marks us again if we keep blocking.
 */
void
conflict_clear_victim(void)
{
	if (!conflict_is_victim())
		return;
	pg_atomic_write_u64(&my_slot()->victim, 0);
	pg_atomic_write_u32(&my_slot()->canceled, 0);
	QueryCancelPending = false;
}

Oid
conflict_take_release_request(void)
{
	ConflictSlot *slot = my_slot();

	if (slot == NULL || !is_mine(&slot->releases))
		return InvalidOid;
	pg_atomic_write_u64(&slot->releases, 0);
	pg_read_barrier();
	return (Oid) pg_atomic_read_u32(&slot->release_relid);
}

void
conflict_allow_cancel(void)
{
	ConflictSlot *slot = my_slot();

	if (slot != NULL)
		pg_atomic_write_u32(&slot->in_statement, 1);
}

static pg_noinline void
discard_cancel(ConflictSlot *slot)
{
	do
		node_nap(10);			/* which also delivers the signal */
	while (pg_atomic_read_u32(&slot->signalling) != 0);
	if (pg_atomic_exchange_u32(&slot->canceled, 0) != (uint32) MyProcPid || !QueryCancelPending)
		return;
	QueryCancelPending = false;
	if (conflict_user_has_canceled())
		QueryCancelPending = true;
}

void
conflict_forbid_cancel(void)
{
	ConflictSlot *slot = my_slot();

	if (slot == NULL)
		return;
	pg_atomic_write_u32(&slot->in_statement, 0);
	pg_memory_barrier();
	if (pg_atomic_read_u32(&slot->signalling) != 0 || pg_atomic_read_u32(&slot->canceled) != 0)
		discard_cancel(slot);
}

/* lock_timeout also sends SIGINT, but raises an error of its own, which a function may catch. */
static void
handle_sigint(SIGNAL_ARGS)
{
	if (!get_timeout_indicator(LOCK_TIMEOUT, false))
		interrupted_message = GetCurrentStatementStartTimestamp();
	StatementCancelHandler(postgres_signal_arg);
}

static void
handle_sigusr1(SIGNAL_ARGS)
{
	if (conflict_is_victim() && pg_atomic_read_u32(&my_slot()->canceled) == (uint32) MyProcPid)
		StatementCancelHandler(postgres_signal_arg);
	procsignal_sigusr1_handler(postgres_signal_arg);
}

void
conflict_install_handlers(void)
{
	if (MyBackendType != B_BACKEND || my_slot() == NULL)
		return;
	pqsignal(SIGINT, handle_sigint);
	pqsignal(SIGUSR1, handle_sigusr1);
	pg_atomic_write_u32(&my_slot()->has_handlers, MyProcPid);
}

bool
conflict_user_has_canceled(void)
{
	return interrupted_message != 0 && interrupted_message == GetCurrentStatementStartTimestamp();
}

void
conflict_forget_user_cancel(void)
{
	interrupted_message = 0;
}

bool
conflict_cancelled_us(void)
{
	return my_slot() != NULL && pg_atomic_read_u32(&my_slot()->canceled) == (uint32) MyProcPid && !conflict_user_has_canceled();
}

bool
conflict_terminated_us(void)
{
	return my_slot() != NULL && pg_atomic_read_u32(&my_slot()->terminated) == (uint32) MyProcPid;
}

uint64
conflict_winner(void)
{
	ConflictSlot *slot = my_slot();

	return slot ? pg_atomic_read_u64(&slot->index) : 0;
}

const char *
conflict_table(void)
{
	ConflictSlot *slot = my_slot();

	/* A session of another database can only have been in the way of a role or a database. */
	return slot && slot->applied.database == my_database_number() ? slot->table : "";
}

void
conflict_note_rows(const char *name, uint32 table_id)
{
	if (MyProcPid != node_apply_pid())
		return;
	strlcpy(shared->table, name ? name : "", sizeof(shared->table));
	shared->applied = table_here(table_id);
}

void
conflict_note_table(const char *name)
{
	conflict_note_rows(name, 0);
}

void
conflict_spare_writers(bool spare)
{
	if (MyProcPid == node_apply_pid())
		pg_atomic_write_u64(&shared->sparing_since_us, spare ? node_monotonic_us() : 0);
}

void
conflict_lock_sparing(Oid relid, LOCKMODE mode)
{
	conflict_spare_writers(true);
	LockRelationOid(relid, mode);
	conflict_spare_writers(false);
}

void
conflict_spare_transaction(void)
{
	ConflictSlot *slot = my_slot();

	if (slot != NULL)
		pg_atomic_write_u64(&slot->spared, compat_proc_vxid(MyProc));
}

void
conflict_stop_sparing_transaction(void)
{
	ConflictSlot *slot = my_slot();

	if (slot != NULL)
		pg_atomic_write_u64(&slot->spared, 0);
}

void
conflict_maintenance_begins(bool holds_up)
{
	pg_atomic_write_u32(&my_slot()->holds_up, holds_up);
	pg_atomic_write_u64(&my_slot()->maintains, EVERY_TRANSACTION);
}

void
conflict_maintenance_insists(void)
{
	pg_atomic_write_u32(&my_slot()->holds_up, WITHOUT_LIMIT);
	pg_atomic_write_u64(&my_slot()->maintains, EVERY_TRANSACTION);
}

/* Its last transaction still has the locks. */
void
conflict_maintenance_ends(void)
{
	pg_atomic_write_u64(&my_slot()->maintains, compat_proc_vxid(MyProc));
}

void
conflict_insist(int64 rivals_grace_us)
{
	my_slot()->rivals_grace_us = rivals_grace_us;
	my_slot()->waited_us = 0;
	pg_write_barrier();
	pg_atomic_write_u64(&my_slot()->insists, compat_proc_vxid(MyProc));
	(void) pg_atomic_exchange_u32(&shared->anyone_insists, 1);
}

void
conflict_note_trial(void)
{
	pg_atomic_write_u64(&my_slot()->in_trial, compat_proc_vxid(MyProc));
}

void
conflict_wait_gently(bool gently)
{
	pg_atomic_write_u64(&my_slot()->can_abstain, gently ? compat_proc_vxid(MyProc) : 0);
}

bool
conflict_apply_is_held_up(void)
{
	return pg_atomic_read_u64(&shared->held_up_at) > node_applied_index();
}

void
conflict_note_deadlock(void)
{
	pg_atomic_write_u64(&my_slot()->deadlocked, compat_proc_vxid(MyProc));
}

void
conflict_raise(uint64 index, const char *table)
{
	ereport(ERROR,
			(conflict_errcode(),
			 errmsg("%s", CONFLICT_MESSAGE),
			 conflict_errdetail(index, table),
			 errhint("%s", my_slot() != NULL && is_mine(&my_slot()->maintains) ? MAINTENANCE_HINT : CONFLICT_HINT)));
}

/* ---------- the Raft worker's side ---------- */

/*
 * Cancel, unless the victim is between statements and will notice by
 * itself.
 */
static void
conflict_cancel(PGPROC *proc, int pid, ConflictSlot *slot, int64 victim_for_us)
{
	pg_atomic_write_u32(&slot->signalling, 1);
	pg_memory_barrier();
	if (compat_proc_vxid(proc) == pg_atomic_read_u64(&slot->victim) &&
		(pg_atomic_read_u32(&slot->in_statement) != 0 || proc->waitLock != NULL || victim_for_us > PLANNING_GRACE_US))
	{
		pg_atomic_write_u32(&slot->canceled, pid);
		(void) kill(pid, pg_atomic_read_u32(&slot->has_handlers) == (uint32) pid ? SIGUSR1 : SIGINT);
	}
	pg_memory_barrier();
	pg_atomic_write_u32(&slot->signalling, 0);
}

/* A process that cannot send to its client takes no cancel, and a function can catch one. */
static int64
terminate_after_us(const PGPROC *proc, uint64 index)
{
	if (proc->wait_event_info == WAIT_EVENT_CLIENT_WRITE ||
		(index == CONFLICT_OF_TRIAL && !TransactionIdIsValid(proc->xid)))
		return TERMINATE_READER_US;
	return TERMINATE_AFTER_US;
}

static void
conflict_mark_victim(PGPROC *proc, int pid, uint64 index, int64 now_us)
{
	ConflictSlot *slot = &shared->slots[compat_proc_procno(proc)];
	uint64		vxid = compat_proc_vxid(proc);
	int64		victim_for_us;

	if (compat_proc_lxid(proc) == InvalidLocalTransactionId)
		return;
	if (pg_atomic_read_u64(&slot->victim) != vxid)
	{
		pg_atomic_write_u64(&slot->index, index);
		strlcpy(slot->table, index == CONFLICT_OF_TRIAL ? "" : shared->table, sizeof(slot->table));
		slot->applied = index == CONFLICT_OF_TRIAL ? (DatabaseTable) {0} : shared->applied;
		pg_atomic_write_u64(&slot->victim_since_us, now_us);
		pg_atomic_write_u64(&slot->signalled_us, 0);
		pg_write_barrier();
		pg_atomic_write_u64(&slot->victim, vxid);
		stats_add(STAT_SESSIONS_CANCELED, 1);
	}
	else if (now_us - (int64) pg_atomic_read_u64(&slot->signalled_us) < SIGNAL_INTERVAL_US)
		return;

	pg_atomic_write_u64(&slot->signalled_us, now_us);
	pg_memory_barrier();
	victim_for_us = now_us - (int64) pg_atomic_read_u64(&slot->victim_since_us);
	if (victim_for_us > terminate_after_us(proc, index))
	{
		pg_atomic_write_u32(&slot->terminated, pid);
		(void) end_process(pid);
		return;
	}
	conflict_cancel(proc, pid, slot, victim_for_us);

	/*
	 * it may be waiting for its client, its verdict or its place in commit
	 * order
	 */
	node_wake_proc(compat_proc_procno(proc) + 1);
}

static void
log_prepared_blocker(uint64 index, int64 now_us)
{
	if (prepared_logged_us != 0 && now_us - prepared_logged_us < PREPARED_LOG_US)
		return;
	prepared_logged_us = now_us;
	ereport(LOG,
			(errmsg("pg_quorum: entry " UINT64_FORMAT " waits for a lock held by a prepared transaction", index),
			 errhint("Find it in quorum.local_prepared_xacts(), and finish it.")));
}

/* Ask a decided transaction to release a lock that it took only for reading. */
static void
ask_for_release(PGPROC *proc, const LOCKTAG *wanted)
{
	ConflictSlot *slot = &shared->slots[compat_proc_procno(proc)];
	uint64		vxid = compat_proc_vxid(proc);

	if (wanted->locktag_type != LOCKTAG_RELATION || pg_atomic_read_u64(&slot->releases) == vxid)
		return;
	pg_atomic_write_u32(&slot->release_relid, wanted->locktag_field2);
	pg_write_barrier();
	pg_atomic_write_u64(&slot->releases, vxid);
	node_wake_proc(compat_proc_procno(proc) + 1);
}

static int	blockers_of(int waiter_pid, int **pids);

static bool
is_blocked_by(int waiter_pid, int blocker_pid)
{
	int		   *pids;

	for (int n = blockers_of(waiter_pid, &pids); n > 0; n--)
		if (pids[n - 1] == blocker_pid)
			return true;
	return false;
}

/* Does a process wait for the apply worker, other than one that would rather abstain? */
static bool
sessions_wait(void)
{
	for (int i = 0; i < MaxBackends; i++)
	{
		if (node_shared->slots[i].wait_index != 0 &&
			pg_atomic_read_u64(&shared->slots[i].can_abstain) !=
			compat_proc_vxid(GetPGProcByNumber(i)))
			return true;
	}
	return node_anyone_waits_to_commit();
}

/*
 * Does a commit of another member wait until this one has applied it, or a writer of this member
 * for a table that the apply worker has locked or asked for?
 */
static bool
writers_wait(void)
{
	for (int i = 0; i < MaxBackends; i++)
	{
		const PGPROC *proc = GetPGProcByNumber(i);

		if (proc->waitLock != NULL &&
			(proc->waitLockMode == RowShareLock || proc->waitLockMode == RowExclusiveLock) &&
			GetBackgroundWorkerTypeByPid(proc->pid) == NULL &&
			is_blocked_by(proc->pid, node_apply_pid()))
			return true;
	}
	return pg_atomic_read_u64(&node_shared->applied_wanted) != PG_UINT64_MAX;
}

/* Beside the one writer, a report can have a transaction id for its temporary tables. */
static bool
is_writing(const PGPROC *proc, const LOCKTAG *wanted)
{
	if (OidIsValid(proc->tempNamespaceId) && wanted->locktag_type == LOCKTAG_RELATION &&
		writer_is_single() && !writer_is_here())
		return false;
	return TransactionIdIsValid(proc->xid) && !member_is(MEMBER_CANNOT_APPLY);
}

/*
 * Read-only transactions get a grace period, so that a schema change does not
 * kill every report. It ends as soon as a local session is waiting for the
 * apply worker, in COMMIT or for a read level, and soon after a writer waits otherwise.
 *
 * So do all transactions while the apply worker locks an asynchronous table.
 * Their applications need not know how to retry, so waiting sessions only
 * shorten that grace period.
 *
 * A transaction that is about to end can ask for the short period.
 *
 * On a member that has stopped, a writer is probably repairing it, and counts as a reader.
 */
static bool
is_spared(const PGPROC *proc, const LOCKTAG *wanted, int64 busy_us, int64 now_us)
{
	int64		limit_us = quorum_max_apply_delay_ms * INT64CONST(1000);
	int64		since_us = pg_atomic_read_u64(&shared->sparing_since_us);
	const LOCK *awaited = *(LOCK *const volatile *) &proc->waitLock;
	const char *type;
	int			procno = compat_proc_procno(proc);

	if (busy_us < SPARED_GRACE_US && procno < MaxBackends &&
		pg_atomic_read_u64(&shared->slots[procno].spared) == compat_proc_vxid(proc))
		return true;
	if (since_us != 0 &&
		now_us - since_us < (sessions_wait() ? Min(limit_us, SPARED_GRACE_US) : limit_us))
		return true;
	if (is_writing(proc, wanted) || sessions_wait() || busy_us >= limit_us ||
		(busy_us >= WRITERS_WAIT_US && writers_wait()))
		return false;

	/* A writer may wait for its first row, and that for the apply worker's own transaction. */
	if (awaited != NULL && (awaited->tag.locktag_type == LOCKTAG_TRANSACTION || awaited->tag.locktag_type == LOCKTAG_TUPLE))
		return false;

	/* A deadlock. PostgreSQL might abort the apply worker, whose next attempt would meet the next reader. */
	if (awaited != NULL && is_blocked_by(proc->pid, node_apply_pid()))
		return false;

	/* An index job has no transaction id while it waits, but is no report: it starts again. */
	type = GetBackgroundWorkerTypeByPid(proc->pid);
	return type == NULL || strcmp(type, INDEX_WORKER_TYPE) != 0;
}

/* Decided sessions may keep it from an index by having read that. */
static void
unblock_maintenance(PGPROC *proc)
{
	LOCK	   *lock = *(LOCK *volatile *) &proc->waitLock;
	LOCKTAG		wanted;
	int		   *pids;

	if (lock == NULL)
		return;
	wanted = lock->tag;
	for (int n = blockers_of(proc->pid, &pids); n > 0; n--)
	{
		PGPROC	   *blocker = BackendPidGetProc(pids[n - 1]);

		if (blocker != NULL && node_wait_state(compat_proc_procno(blocker)) == NODE_WAIT_COMMIT_ORDER)
			ask_for_release(blocker, &wanted);
	}
}

/* True: the process runs maintenance, and is not to be canceled yet. Its row locks get no time. */
static bool
spare_maintenance(PGPROC *proc, const LOCKTAG *wanted, int64 busy_us)
{
	ConflictSlot *slot = &shared->slots[compat_proc_procno(proc)];
	uint64		maintains = compat_proc_procno(proc) < MaxBackends ? pg_atomic_read_u64(&slot->maintains) : 0;
	int64		limit_us = quorum_max_apply_delay_ms * INT64CONST(1000);

	if (wanted->locktag_type != LOCKTAG_RELATION || maintains == 0 ||
		(maintains != EVERY_TRANSACTION && maintains != compat_proc_vxid(proc)))
		return false;
	if (lock_queue_overtake(BackendPidGetProc(node_apply_pid()), proc))
		return true;
	unblock_maintenance(proc);
	if (pg_atomic_read_u32(&slot->holds_up) == 0 && sessions_wait())
		limit_us = Min(limit_us, SPARED_GRACE_US);
	return busy_us < limit_us || pg_atomic_read_u32(&slot->holds_up) == WITHOUT_LIMIT;
}

static void
resolve_blocker(int pid, const LOCKTAG *wanted, uint64 index, int64 busy_us, int64 now_us)
{
	PGPROC	   *proc;

	if (pid == 0)
	{
		const int	apply_pid = node_apply_pid();
		const PGPROC *waiter = BackendPidGetProc(apply_pid);
		TransactionId xid = waiter != NULL ? held_locks_prepared_blocker(wanted, waiter->waitLockMode) : InvalidTransactionId;

		/* Only the apply worker can roll back those of the cluster (src/prepared). */
		if (!prepared_sum().can_yield)
			log_prepared_blocker(index, now_us);
		else if (TransactionIdIsValid(xid) && pg_atomic_exchange_u32(&prepared_state->must_yield, xid) == 0)
			(void) kill(apply_pid, SIGINT);
		return;
	}
	proc = BackendPidGetProc(pid);
	if (proc == NULL)
		return;
	switch (node_wait_state(compat_proc_procno(proc)))
	{
		case NODE_WAIT_VERDICT:
			if (!member_is(MEMBER_SYNCING))
				return;
			if (busy_us < VERDICT_GRACE_US)
				return;
			break;
		case NODE_WAIT_COMMIT_ORDER:
			ask_for_release(proc, wanted);
			if (busy_us < (member_is(MEMBER_SYNCING) ? VERDICT_GRACE_US : DECIDED_GRACE_US))
				return;
			break;
		case NODE_WAIT_NONE:
			if (!spare_maintenance(proc, wanted, busy_us))
			{
				if (!is_spared(proc, wanted, busy_us, now_us))
					break;
				(void) lock_queue_pass(BackendPidGetProc(node_apply_pid()));
			}
			if (busy_us >= HELD_UP_US)
				pg_atomic_write_u64(&shared->held_up_at, index);
			return;
	}
	conflict_mark_victim(proc, pid, index, now_us);
}

static bool
is_ahead_of(const BlockedProcsData *data, const BlockedProcData *waiter, int pid)
{
	for (int i = 0; i < waiter->num_waiters; i++)
		if (data->waiter_pids[waiter->first_waiter + i] == pid)
			return true;
	return false;
}

/* Find the direct blockers of a process, without those of its parallel workers. */
static int
blockers_of(int waiter_pid, int **pids)
{
	BlockedProcsData *data = GetBlockerStatusData(waiter_pid);
	int			n = 0;

	*pids = palloc_array(int, data->nlocks + 1);
	for (int i = 0; i < data->nprocs; i++)
	{
		const BlockedProcData *waiter = &data->procs[i];
		const LockInstanceData *locks = &data->locks[waiter->first_lock];
		LOCKMASK	conflicts = 0;

		if (waiter->pid != waiter_pid || waiter->num_locks == 0)
			continue;
		/* These are held for a moment, not until the end of a transaction. */
		if (locks->locktag.locktag_type == LOCKTAG_RELATION_EXTEND || locks->locktag.locktag_type == LOCKTAG_PAGE)
			continue;
		for (int k = 0; k < waiter->num_locks; k++)
			if (locks[k].pid == waiter_pid)
				conflicts = GetLockTagsMethodTable(&locks[k].locktag)->conflictTab[locks[k].waitLockMode];
		for (int k = 0; k < waiter->num_locks; k++)
			if (locks[k].leaderPid != waiter_pid &&
				((conflicts & locks[k].holdMask) != 0 ||
				 (locks[k].waitLockMode != NoLock && (conflicts & LOCKBIT_ON(locks[k].waitLockMode)) != 0 &&
				  is_ahead_of(data, waiter, locks[k].pid))))
				(*pids)[n++] = locks[k].leaderPid;
	}
	return n;
}

bool
conflict_blocks_anyone(void)
{
	for (int i = 0; i < MaxBackends; i++)
	{
		volatile PGPROC *proc = GetPGProcByNumber(i);

		if (proc->waitLock != NULL && is_blocked_by(proc->pid, MyProcPid))
			return true;
	}
	return false;
}

/*
 * How long may this process keep a trial waiting? One that is in a trial itself may be waiting for
 * the other transaction's member, which no deadlock detector would see. Only one of the two is to
 * lose, so their graces are longer, and differ.
 */
static int64
grace_of_blocker(const PGPROC *blocker, const ConflictSlot *trial)
{
	ConflictSlot *slot = &shared->slots[compat_proc_procno(blocker)];
	const int64 limit_us = quorum_max_apply_delay_ms * INT64CONST(1000);
	const char *type = GetBackgroundWorkerTypeByPid(blocker->pid);

	if (type != NULL && strcmp(type, INDEX_WORKER_TYPE) == 0)
		return 0;				/* its job starts again */
	if (trial->rivals_grace_us == 0)
		return 0;				/* the merge of asynchronous tables has waited already */
	if (pg_atomic_read_u64(&slot->in_trial) == compat_proc_vxid(blocker))
		return Min(limit_us, trial->rivals_grace_us);
	return WAIT_POINT_IS_SET("patient-trial") ? limit_us : Min(limit_us, TRIAL_GRACE_US);
}

/* The log's own work, and a transaction that is proposed, go before any trial. */
static bool
may_lose_to_trial(const PGPROC *proc)
{
	const char *type;

	if (proc == NULL || compat_proc_procno(proc) >= MaxBackends || node_wait_state(compat_proc_procno(proc)) != NODE_WAIT_NONE)
		return false;

	/* An apply worker keeps its DDL locks while another one has the apply turn. */
	type = GetBackgroundWorkerTypeByPid(proc->pid);
	return type == NULL || strcmp(type, APPLY_WORKER_TYPE) != 0;
}

/* A prepared transaction of the cluster can be made again later, without the locks of its reads. */
static void
ask_prepared_to_yield(const LOCKTAG *wanted, LOCKMODE mode)
{
	TransactionId xid = held_locks_prepared_blocker(wanted, mode);
	uint32		none = 0;

	if (TransactionIdIsValid(xid) && prepared_sum().can_yield &&
		pg_atomic_compare_exchange_u32(&prepared_state->must_yield, &none, xid))
		node_wake_apply();
}

static void
resolve_for_trial(const PGPROC *trial, int64 elapsed_us, int64 now_us)
{
	ConflictSlot *slot = &shared->slots[compat_proc_procno(trial)];
	const LOCK *lock = *(LOCK *const volatile *) &trial->waitLock;
	int		   *pids;

	if (lock != NULL)
	{
		const LOCKTAG wanted = lock->tag;

		slot->waited_us += elapsed_us;
		for (int n = blockers_of(trial->pid, &pids); n > 0; n--)
		{
			PGPROC	   *blocker = BackendPidGetProc(pids[n - 1]);

			if (pids[n - 1] == 0)
				ask_prepared_to_yield(&wanted, trial->waitLockMode);
			else if (may_lose_to_trial(blocker) &&
					 (slot->waited_us >= grace_of_blocker(blocker, slot) || is_blocked_by(pids[n - 1], trial->pid)))
				conflict_mark_victim(blocker, pids[n - 1], CONFLICT_OF_TRIAL, now_us);
		}
	}
	else if (pg_atomic_read_u64(&slot->deadlocked) == compat_proc_vxid(trial))
	{
		/*
		 * A session has read a table, and waits behind the DDL lock to write it. PostgreSQL does
		 * not even let the trial queue for a stronger lock then, so no wait shows that blocker.
		 */
		for (int i = 0; i < MaxBackends; i++)
		{
			PGPROC	   *proc = GetPGProcByNumber(i);

			if (proc->waitLock != NULL && proc->heldLocks != 0 && may_lose_to_trial(proc) && is_blocked_by(proc->pid, trial->pid))
				conflict_mark_victim(proc, proc->pid, CONFLICT_OF_TRIAL, now_us);
		}
	}
}

/* A watch runs in the Raft worker, where it must neither throw nor block. */
static MemoryContext
watch_begin(void)
{
	if (watch_context == NULL)
		watch_context = AllocSetContextCreate(TopMemoryContext, "pg_quorum conflict watch",
											  ALLOCSET_SMALL_SIZES);
	return MemoryContextSwitchTo(watch_context);
}

bool
conflict_trials_watch(volatile int64 now_us)
{
	static int64 last_us = 0;	/* 0: no trial insisted at the last call */
	MemoryContext old;

	if (pg_atomic_exchange_u32(&shared->anyone_insists, 0) == 0)
	{
		last_us = 0;
		return false;
	}
	old = watch_begin();
	PG_TRY();
	{
		for (int i = 0; i < MaxBackends; i++)
		{
			const uint64 insists = pg_atomic_read_u64(&shared->slots[i].insists);

			if (insists == 0 || insists != compat_proc_vxid(GetPGProcByNumber(i)))
				continue;
			pg_atomic_write_u32(&shared->anyone_insists, 1);
			pg_read_barrier();
			resolve_for_trial(GetPGProcByNumber(i), last_us == 0 ? 0 : now_us - last_us, now_us);
		}
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(old);
		EmitErrorReport();
		FlushErrorState();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(old);
	MemoryContextReset(watch_context);
	last_us = now_us;
	return true;
}

void
conflict_apply_watch(int apply_pid, uint64 index, int64 busy_us)
{
	PGPROC	   *proc = BackendPidGetProc(apply_pid);
	LOCK	   *lock = proc ? *(LOCK *volatile *) &proc->waitLock : NULL;
	LOCKTAG		wanted;
	MemoryContext old;

	/*
	 * Unlocked check whether it waits for a lock at all. If the lock changes
	 * meanwhile, a session may release a lock needlessly, which is harmless.
	 */
	if (lock == NULL)
		return;
	wanted = lock->tag;
	old = watch_begin();
	PG_TRY();
	{
		int		   *pids;
		int			count = blockers_of(apply_pid, &pids);
		int64		now_us = node_monotonic_us();

		for (int i = 0; i < count; i++)
			resolve_blocker(pids[i], &wanted, index, busy_us, now_us);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(old);
		EmitErrorReport();
		FlushErrorState();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(old);
	MemoryContextReset(watch_context);
}
