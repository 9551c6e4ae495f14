/*-------------------------------------------------------------------------
 *
 * worker_lock.c
 *		The lock service's entry kind: maintains the lock state in the Raft
 *		worker.
 *
 * Grants can be older than the log, so the initial state comes from the
 * tables: the apply worker hands it over as of its applied index (lock.h).
 * Until it arrives we keep lock entries in a backlog, starting with the log
 * tail read at startup. Any gap between the applied index and the backlog is
 * read from the log files, a little per loop iteration. The state is then
 * "live" and follows the log, including truncations.
 *
 * Until it is live, lock requests wait; nothing else is affected.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#ifdef __GLIBC__
#include <malloc.h>
#endif


#include "features/lock/hot/hot_rows.h"
#include "features/lock/worker/worker_lock.h"
#include "node/mailbox.h"

#define ASK_US			INT64CONST(1000000)
#define FEED_AT_ONCE	4096
#define BACKLOG_MAX		(Size) (64 * 1024 * 1024)
#define TRIM_KEYS		10000

typedef struct Backlog
{
	dlist_node	link;
	uint64		index;
	RaftXactId	xact_id;
	RaftTimestamp timestamp;
	Size		len;
	char		data[FLEXIBLE_ARRAY_MEMBER];
} Backlog;

LockWorker	locks = {.backlog_first = 1};

/* ---------- the backlog ---------- */

static void
free_backlog(Backlog *b)
{
	locks.backlog_bytes -= b->len + sizeof(Backlog);
	dlist_delete(&b->link);
	free(b);
}

/* Drops the entries at and above this index. */
static void
drop_backlog(uint64 from)
{
	while (!dlist_is_empty(&locks.backlog) &&
		   dlist_tail_element(Backlog, link, &locks.backlog)->index >= from)
		free_backlog(dlist_tail_element(Backlog, link, &locks.backlog));
}

static void
keep_backlog(uint64 index, RaftXactId xact_id, RaftTimestamp timestamp, const void *data, Size len)
{
	Backlog    *b = lock_allocate(sizeof(Backlog) + len);

	*b = (Backlog) {.index = index,.xact_id = xact_id,.timestamp = timestamp,.len = len};
	memcpy(b->data, data, len);
	dlist_push_tail(&locks.backlog, &b->link);
	locks.backlog_bytes += len + sizeof(Backlog);

	/* Dropped entries can be reread from disk. */
	while (locks.backlog_bytes > BACKLOG_MAX)
	{
		b = dlist_head_element(Backlog, link, &locks.backlog);
		locks.backlog_first = b->index + 1;
		free_backlog(b);
	}
}

/* ---------- entries ---------- */

typedef struct Taken
{
	Worker	   *w;
	uint64		index;
	uint64		token;			/* of the first grant that the entry made or
								 * counted */
} Taken;

/* Such a session's commits were visible on this member before its lock was released. */
static bool
is_released_here(const Worker *w, const LkEffect *effect)
{
	const LkOwner *owner = &effect->grant->owner;

	return owner->kind == LK_OWNER_SESSION && owner->node == worker_id(w) &&
		owner->incarnation == node_incarnation() && !lock_was_revoked(effect->reason);
}

static void
on_effect(void *arg, const LkEffect *effect)
{
	Taken	   *taken = arg;

	if ((effect->kind == LK_GRANTED || effect->kind == LK_COUNTED) && taken->token == 0)
		taken->token = effect->grant->token;
	if (effect->kind == LK_GONE && lock_was_revoked(effect->reason))
		locks.loss_index = taken->index;
	if (effect->kind == LK_GONE && !is_released_here(taken->w, effect))
		lock_snapshot_note_release(effect->grant, locks.rows_index);
	lock_own_effect(taken->w, effect);
}

static bool
is_newer(const void *data, Size len)
{
	LkReader	rd;

	return !lk_read_open(&rd, data, len) && rd.newer;
}

static uint64
take_in(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp, const void *data, Size len)
{
	Taken		taken = {w, index, 0};
	LkStatus	status;

	lock_own_note_gone_grants(w, xact_id);
	status = lk_append(locks.ls, index, xact_id, timestamp.physical_us, data, len,
					   worker_now_us(w), on_effect, &taken);
	if (status == LK_NO_MEMORY)
		lock_out_of_memory();
	if (status == LK_MALFORMED)
	{
		bool		newer = is_newer(data, len);

		locks.unread_index = index;
		ereport(LOG,
				(errmsg("lock entry " UINT64_FORMAT " of the log %s", index,
						newer ? "was " WRITTEN_BY_NEWER : "is damaged"),
				 newer ? errhint(NEWER_HINT) : 0));
	}
	return taken.token;
}

/* The token of the grant that the entry makes, or 0. */
static uint64
lock_kind_appended(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
				   const void *data, Size len, RaftBuf *buf)
{
	uint64		token = 0;
	uint64		granted;

	if (!lk_is_lock(data, len))
	{
		locks.rows_index = index;
		hot_leader_appended(w, index, xact_id);
		return 0;
	}
	if (locks.live)
		token = take_in(w, index, xact_id, timestamp, data, len);
	else
	{
		keep_backlog(index, xact_id, timestamp, data, len);
		pg_atomic_write_u64(&lock_shared->unnoted_index, locks.rows_index);
	}
	granted = lk_granted_keys(data, len);
	return granted != 0 ? granted : token;
}

/* The state begins again. */
static void
lock_kind_closed(Worker *w)
{
	lock_lead_drop(w);
	lock_idle_closed();
	lk_free(locks.ls);
	locks.ls = NULL;
	locks.live = false;
	locks.ask_us = 0;
	locks.unread_index = 0;
}

static void
lock_kind_restarted(Worker *w, uint64 first)
{
	lock_kind_closed(w);
	drop_backlog(0);
	locks.backlog_first = first;
	locks.rows_index = first - 1;
	locks.lag_index = 0;
	lock_snapshot_forget_releases();
	pg_atomic_write_u64(&lock_shared->overdue_index, 0);
	pg_atomic_write_u64(&lock_shared->unnoted_index, locks.rows_index);
}

static void
lock_kind_truncated(Worker *w, uint64 from)
{
	/* Earlier entries may be unreadable too, so the bound only comes down. */
	locks.unread_index = Min(locks.unread_index, from - 1);
	locks.rows_index = Min(locks.rows_index, from - 1);
	if (!locks.live && locks.ls != NULL && from <= locks.next)
		lock_kind_closed(w);
	else if (locks.live)
	{
		lk_truncate(locks.ls, from, worker_now_us(w));
		locks.loss_index = Min(locks.loss_index, from - 1);
		locks.inspect_sessions = true;
	}
	drop_backlog(from);
}

static void
lock_kind_committed(Worker *w)
{
	if (locks.live)
		lk_commit(locks.ls, worker_committed(w));
}

/* ---------- the beginning ---------- */

static void
ask_for_handover(Worker *w)
{
	if (worker_now_us(w) < locks.ask_us)
		return;
	locks.ask_us = worker_now_us(w) + ASK_US;
	pg_atomic_write_u32(&lock_shared->handover_wanted, 1);
	pg_memory_barrier();
	node_wake_apply();
}

static void
take_handover(Worker *w)
{
	uint64		index;
	bool		good;

	if (!LWLockConditionalAcquire(lock_shared->lock, LW_EXCLUSIVE))
		return;
	pg_atomic_write_u32(&lock_shared->handover_ready, 0);
	locks.ls = lk_create();
	if (locks.ls == NULL)
		lock_out_of_memory();
	index = lock_shared->handover_index;
	good = DsaPointerIsValid(lock_shared->handover) &&
		lk_load(locks.ls, dsa_get_address(node_dsa(), lock_shared->handover),
				lock_shared->handover_len, worker_now_us(w));
	LWLockRelease(lock_shared->lock);

	/*
	 * the tables are ahead of a log that was cut, or behind one that begins
	 * later
	 */
	if (!good || index > rlog_last_index(worker_log(w)) || index + 1 < rlog_first_index(worker_log(w)))
	{
		lk_free(locks.ls);
		locks.ls = NULL;
		return;
	}
	locks.next = index + 1;
	locks.loss_index = index;	/* there may be some below */
}

/*
 * Replay the entries between the tables and the backlog. Returns false if
 * unfinished.
 */
static bool
feed_from_log(Worker *w)
{
	for (int n = 0; locks.next < locks.backlog_first; n++)
	{
		RlogRecord	rec;
		RaftXactId	xact_id;
		RaftTimestamp timestamp;
		char		error[RLOG_ERROR_LEN] = "";

		if (n >= FEED_AT_ONCE)
			return false;
		if (rlog_reader_get(worker_reader(w), locks.next, rlog_durable_index(worker_log(w)), &rec,
							error) != RLOG_OK)
		{
			/* Truncated meanwhile, or damaged; retry with a newer handover. */
			lk_free(locks.ls);
			locks.ls = NULL;
			return false;
		}
		memcpy(&xact_id, rec.xact_id, sizeof(xact_id));
		memcpy(&timestamp, rec.timestamp, sizeof(timestamp));
		if (rec.type == RAFT_ENTRY_DATA && lk_is_lock(rec.data, rec.len))
			(void) take_in(w, locks.next, xact_id, timestamp, rec.data, rec.len);
		locks.next++;
	}
	return true;
}

/* Bring the state to where the log is. */
static void
begin_state(Worker *w)
{
	if (locks.ls == NULL)
	{
		if (pg_atomic_read_u32(&lock_shared->handover_ready) != 0 && !TransactionIdIsValid(member_dissolving_xid()))
			take_handover(w);
		if (locks.ls == NULL)
		{
			ask_for_handover(w);
			return;
		}
	}
	if (!feed_from_log(w))
		return;
	foreach_dlist(Backlog, b, link, &locks.backlog)
		if (b->index >= locks.next)
			(void) take_in(w, b->index, b->xact_id, b->timestamp, b->data, b->len);
	drop_backlog(0);
	locks.live = true;
	lk_commit(locks.ls, worker_committed(w));
	locks.inspect_sessions = true;
	locks.recheck_grants = true;
}

/* ---------- certifying ---------- */

static void
lock_kind_explain(const LkVerdict *verdict, NodeAnswer *answer)
{
	answer->conflict_key = verdict->refusal;
	answer->conflict_index = verdict->token;
	answer->conflict_node = verdict->node;
	if (verdict->refusal == LK_REFUSED_OLD_START)
		strlcpy(answer->message, "the request is from before the last restart of its server",
				sizeof(answer->message));
	else if (verdict->refusal == LK_REFUSED_TOO_MANY)
		snprintf(answer->message, sizeof(answer->message),
				 "The cluster has quorum.max_locks (%d) of them.", quorum_max_locks);
	else if (verdict->refusal == LK_REFUSED_TOO_MANY_OF_ROLE)
		snprintf(answer->message, sizeof(answer->message),
				 "The role has quorum.max_locks_per_role (%d) of them.", quorum_max_locks_per_role);
	else if (verdict->refusal == LK_REFUSED_MALFORMED)
		strlcpy(answer->message, "the leader does not understand the request",
				sizeof(answer->message));
}

static ProposalVerdict
lock_kind_certify(Worker *w, uint32 from, RaftXactId xact_id, RaftBuf *data, int64 age_us,
				  uint64 *waits_for, NodeAnswer *answer)
{
	LkVerdict	verdict;

	lock_lead_check(w);
	if (!locks.live || !locks.leading)
		return VERDICT_WAITS;
	if (lk_refresh(locks.ls, xact_id, worker_now_us(w)))
		return VERDICT_PARKED;
	lk_set_quotas(locks.ls, (uint32) quorum_max_locks, (uint32) quorum_max_locks_per_role);
	lk_certify(locks.ls, from, data->data, data->len, worker_now_us(w), &verdict);
	switch (verdict.verdict)
	{
		case LK_DECIDED_APPEND:
			return lock_append_now(w, xact_id, data->data, data->len);
		case LK_DECIDED_WAIT:
			if (!lk_wait(locks.ls, from, xact_id, data->data, data->len, age_us, worker_now_us(w),
						 raft_buf_ref(data)))
			{
				raft_buf_unref(data);
				return VERDICT_RETRY;
			}
			return VERDICT_PARKED;
		case LK_DECIDED_REFUSE:
			break;
	}
	lock_kind_explain(&verdict, answer);
	if (verdict.refusal == LK_REFUSED_MALFORMED && is_newer(data->data, data->len))
		other_version_heard(w, from);

	/* what it was refused for must not be undone; but it may be over by then */
	if (*waits_for == 0)
		*waits_for = verdict.depends;
	if (*waits_for > raft_commit_index(worker_raft(w)))
		return VERDICT_WAITS;
	return VERDICT_REFUSED;
}

/* ---------- in each loop iteration ---------- */

static void
lock_kind_start(Worker *w)
{
	/* a table sync from before may lie there: better a new one */
	pg_atomic_write_u32(&lock_shared->handover_ready, 0);
	lock_own_start(w);
}

static void
lock_kind_before(Worker *w)
{
	if (!locks.live && !member_is(MEMBER_APPLY_STARTING))
		begin_state(w);
	lock_own_begin(w);
	hot_worker_run(w);
}

/* malloc() keeps the memory of many locks unless it is trimmed. */
static void
release_free_memory(void)
{
	static uint32 most = 0;
	const LkSize counts = lk_size(locks.ls);

	most = Max(most, counts.keys);
	if (most < TRIM_KEYS || counts.keys > most / 4)
		return;
	most = counts.keys;
#ifdef __GLIBC__
	(void) malloc_trim(0);
#endif
}

/* Tells sessions when committed rows have waited for the apply worker for long (lock_lag.c). */
static void
watch_lag(const Worker *w)
{
	if (node_applied_index() >= locks.lag_index)
	{
		locks.lag_index = Min(locks.rows_index, worker_committed(w));
		locks.lag_us = worker_now_us(w);
	}
	else if (worker_now_us(w) - locks.lag_us >= LOCK_LAG_US)
		pg_atomic_write_u64(&lock_shared->overdue_index, locks.lag_index);
}

static void
lock_kind_after(Worker *w)
{
	watch_lag(w);
	hot_leader_append_releases(w);
	lock_lead_run(w);
	lock_own_end(w);
	if (locks.live)
	{
		lk_tick(locks.ls, worker_now_us(w));
		release_free_memory();
	}
}

static int64
lock_kind_deadline(const Worker *w)
{
	int64		deadline_us = INT64_MAX;

	if (locks.live)
	{
		deadline_us = lk_deadline(locks.ls);
		deadline_us = Min(deadline_us, lock_lead_deadline(w));
	}
	else if (locks.ls != NULL)
		deadline_us = worker_now_us(w);	/* more to be read */
	else if (!member_is(MEMBER_APPLY_STARTING))
		deadline_us = locks.ask_us;
	if (worker_is_running(w))
		deadline_us = Min(deadline_us, hot_worker_deadline());
	return Min(deadline_us, lock_own_deadline(w));
}

static const MessageField wire_fields[] = {
	INT_FIELD(WireLock, kind),
	INT_FIELD(WireLock, incarnation),
	INT_FIELD(WireLock, term),
	INT_FIELD(WireLock, id),
	XACT_ID_FIELDS(WireLock, xact_id),
	INT_FIELD(WireLock, lease_ms),
	BYTES_FIELD(WireLock, lease),
};

static const MessageFormat wire_format_lock = MESSAGE_FORMAT(WireLock, wire_fields);

static void
lock_kind_message(Worker *w, uint32 from, const void *data, const uint8 *rest, Size len)
{
	const WireLock *wire = data;

	switch ((WireLockKind) wire->kind)
	{
		case LOCK_RENEW:
		case LOCK_LEASE_RENEW:
		case LOCK_RENEWED:
		case LOCK_LEASE_RENEWED:
			lock_renewal_message(w, from, wire);
			break;
		case LOCK_QUEUE:
			lock_queue_received(w, from, rest, len);
			break;
		case LOCK_ROWS_WANTED:
		case LOCK_ROWS_GRANTED:
		case LOCK_ROWS_HOT:
			hot_worker_message(w, from, wire, rest, len);
			break;
		case LOCK_IDLE_TIMES:
		case LOCK_IDLE_ENDED:
		case LOCK_IDLE_NOTED:
		case LOCK_IDLE_QUESTION:
		case LOCK_IDLE_ANSWER:
			lock_idle_message(w, from, wire, rest, len);
			break;
		default:
			other_version_heard(w, from);
			break;
	}
}

const EntryKind lock_entries = {
	.is_mine = lk_is_lock,
	.changes_no_rows = true,
	.apply_side = &lock_apply_side,
	.certify = lock_kind_certify,
	.appended = lock_kind_appended,
	.restarted = lock_kind_restarted,
	.truncated = lock_kind_truncated,
	.committed = lock_kind_committed,
	.closed = lock_kind_closed,
	.proposal = lock_own_proposal,
	.withdraw = lock_lead_withdraw,
	.start = lock_kind_start,
	.before = lock_kind_before,
	.after = lock_kind_after,
	.deadline = lock_kind_deadline,
	.message_type = WIRE_LOCK,
	.message_format = &wire_format_lock,
	.message = lock_kind_message,
	.request_kind = NODE_REQ_LEASE_RENEW,
	.request = lock_own_renewal,
	.reads = lock_lead_reads,
};
