/*-------------------------------------------------------------------------
 *
 * worker_lock_leader.c
 *		The leader's part of the lock service.
 *
 * The leader grants parked requests, breaks deadlocks, expires leases,
 * confirms renewals and broadcasts the queue. It does so only once it has
 * committed an entry of its own term (worker_leader_ready), so that its lock
 * state includes everything that may be committed.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/timeouts.h"

#include "features/lock/worker/worker_lock.h"

#define LATE_US			INT64CONST(1000000) /* the loop did not run for longer
											 * than that */
#define RETRY_US		INT64CONST(5000)
#define CONFIRM_US		INT64CONST(2000000)
#define READ_IDS		UINT64CONST(0x8000000000000000) /* of our reads
														 * (RaftRead.id) */

/* A renewal that is to be confirmed. */
typedef struct LockConfirm
{
	dlist_node	link;
	uint32		to;
	WireLock	reply;
	LkIdle		renewed;		/* the lease of a server, or one with an id */
} LockConfirm;

/* ---------- leadership ---------- */

static void
drop_parked(void *arg, void *data)
{
	raft_buf_unref(data);
}

static void
drop_confirms(dlist_head *list)
{
	foreach_dlist(LockConfirm, c, link, list)
		free(c);
	dlist_init(list);
}

/* Members repeat the renewals that are left unanswered. */
static void
end_confirm_round(void)
{
	drop_confirms(&locks.confirm_now);
	locks.confirm_id = 0;
	locks.confirm_leads = false;
	lock_idle_end_round();
}

void
lock_lead_drop(Worker *w)
{
	if (locks.leading)
	{
		lk_follow(locks.ls, drop_parked, NULL);
		pending_requeue(w);		/* ours were among them */
	}
	locks.leading = false;
	drop_confirms(&locks.confirm_next);
	end_confirm_round();
}

/* Does this member lead now, and is it the same leadership as before? */
void
lock_lead_check(Worker *w)
{
	/* An entry that we cannot read may have granted any lock. */
	bool		leads = locks.live && worker_leader_ready(w) && locks.unread_index <= node_applied_index();

	if (locks.leading && (!leads || locks.lead_term != raft_term(worker_raft(w))))
		lock_lead_drop(w);
	if (!leads || locks.leading)
		return;
	locks.leading = true;
	locks.lead_term = raft_term(worker_raft(w));
	lk_lead(locks.ls, worker_now_us(w));
	lock_idle_lead();
	locks.broadcast_us = 0;
	locks.broadcast_any = true; /* Supersede the previous leader's report. */
	locks.stale_us = worker_now_us(w) + PARKED_STALE_US;
}

/* ---------- granting ---------- */

static void
grant_parked(Worker *w)
{
	RaftXactId	xact_id;
	uint32		from;
	int64		age_us;
	RaftBuf    *data;

	if (worker_now_us(w) < locks.retry_us || !propose_may_append(w))
		return;
	while ((data = lk_take_grantable(locks.ls, worker_now_us(w), &xact_id, &from, &age_us)) != NULL)
	{
		if (lock_append_now(w, xact_id, data->data, data->len) != VERDICT_APPENDED)
		{
			locks.retry_us = worker_now_us(w) + RETRY_US;
			if (!lk_wait(locks.ls, from, xact_id, data->data, data->len, age_us, worker_now_us(w), data))
				ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
			return;
		}
		raft_buf_unref(data);
	}
}

/* ---------- deadlocks ---------- */

static const char *
node_name(void *arg, uint32 node)
{
	Worker	   *w = arg;
	const RaftMember *m = raft_conf_find(raft_conf(worker_raft(w)), node);

	return m != NULL ? m->name : "an unknown server";
}

static void
break_deadlocks(Worker *w)
{
	RaftXactId	xact_id;
	uint32		from;
	NodeAnswer	answer = {.verdict = NODE_REFUSED,.conflict_key = LK_REFUSED_DEADLOCK};
	RaftBuf    *data;

	while ((data = lk_take_deadlocked(locks.ls, worker_now_us(w), node_name, w, &xact_id, &from,
									  answer.message, sizeof(answer.message))) != NULL)
	{
		propose_refuse(w, from, locks.lead_term, xact_id, &answer);
		raft_buf_unref(data);
	}
}

/* ---------- what runs out ---------- */

static void
lock_lead_expire(Worker *w)
{
	size_t		len;
	uint8_t    *entry;

	if (worker_now_us(w) < locks.retry_us || !propose_may_append(w))
		return;
	while ((entry = lk_expiry(locks.ls, worker_now_us(w), &len)) != NULL)
	{
		ProposalVerdict verdict = lock_append_now(w, node_fresh_xact_id(), entry, len);

		free(entry);
		if (verdict != VERDICT_APPENDED)
		{
			locks.retry_us = worker_now_us(w) + RETRY_US;
			return;
		}
	}
}

/* Requests whose members have forgotten them. */
static void
drop_stale(Worker *w)
{
	RaftXactId	xact_id;
	RaftBuf    *data;

	if (worker_now_us(w) < locks.stale_us)
		return;
	locks.stale_us = worker_now_us(w) + PARKED_STALE_US / 10;

	/* our own are not sent again */
	foreach_dlist(Pending, p, link, worker_pending(w, PENDING_PARKED))
		(void) lk_refresh(locks.ls, p->xact_id, worker_now_us(w));
	while ((data = lk_take_stale(locks.ls, worker_now_us(w) - PARKED_STALE_US, &xact_id)) != NULL)
		raft_buf_unref(data);
}

/* ---------- renewals ---------- */

static void
want_confirmation(uint32 to, const WireLock *reply, const LkIdle *renewed)
{
	LockConfirm *c = malloc(sizeof(LockConfirm));

	if (c == NULL)
		return;					/* the request is retried */
	*c = (LockConfirm) {.to = to,.reply = *reply,.renewed = *renewed};
	dlist_push_tail(&locks.confirm_next, &c->link);
}

/* The reply has the loss_index of the moment when the renewal came in. */
static void
lock_lead_renew(Worker *w, uint32 from, const WireLock *request)
{
	const LkIdle renewed = {.node = from,.incarnation = request->incarnation};
	WireLock	reply = {.kind = LOCK_RENEWED,.id = request->id};

	lock_lead_check(w);
	if (!locks.leading)
		return;
	lk_renew_node(locks.ls, from, request->incarnation, request->lease_ms, worker_now_us(w));
	reply.term = locks.loss_index;
	want_confirmation(from, &reply, &renewed);
}

static void
lock_lead_lease_renew(Worker *w, uint32 from, const WireLock *request)
{
	LkIdle		renewed = {0};
	WireLock	reply = {.kind = LOCK_LEASE_RENEWED,.id = request->id};

	lock_lead_check(w);
	if (!locks.leading)
		return;
	memcpy(renewed.lease, request->lease, LK_UUID_LEN);
	if (lk_renew_lease(locks.ls, request->lease, worker_now_us(w), &reply.lease_ms))
		want_confirmation(from, &reply, &renewed);
	else
		lock_renewal_send(w, from, &reply);
}

void
lock_renewal_message(Worker *w, uint32 from, const WireLock *wire)
{
	if (wire->kind == LOCK_RENEW)
		lock_lead_renew(w, from, wire);
	else if (wire->kind == LOCK_LEASE_RENEW)
		lock_lead_lease_renew(w, from, wire);
	else if (wire->kind == LOCK_RENEWED)
		lock_own_renewed(w, wire->id, wire->term);
	else
		lock_own_lease_renewed(w, wire->id, wire->lease_ms);
}

void
lock_renewal_send(Worker *w, uint32 to, const WireLock *wire)
{
	if (to == worker_id(w))
		lock_renewal_message(w, to, wire);
	else
		(void) peer_send(w, to, WIRE_LOCK, wire, sizeof(*wire));
}

/* A majority must have confirmed our leadership, and a majority must know of the renewals. */
static void
finish_confirm_round(Worker *w)
{
	if (!lock_idle_round_is_done(w) || !locks.confirm_leads)
		return;
	foreach_dlist(LockConfirm, c, link, &locks.confirm_now)
		lock_renewal_send(w, c->to, &c->reply);
	end_confirm_round();
}

static void
begin_confirm_round(Worker *w)
{
	size_t		count = 0;
	LkIdle	   *renewed;

	for (; !dlist_is_empty(&locks.confirm_next); count++)
		dlist_push_tail(&locks.confirm_now, dlist_pop_head_node(&locks.confirm_next));
	Assert(count > 0);
	renewed = lock_allocate(Max(count, 1) * sizeof(LkIdle));
	count = 0;
	foreach_dlist(LockConfirm, c, link, &locks.confirm_now)
		renewed[count++] = c->renewed;
	lock_idle_begin_round(w, renewed, count);
	locks.confirm_id = READ_IDS | ++locks.confirm_last;
	raft_read_index(worker_raft(w), locks.confirm_id, worker_now_us(w));
}

static void
lock_lead_confirm(Worker *w)
{
	if (locks.confirm_id != 0)
		finish_confirm_round(w);
	if (locks.confirm_id != 0)
	{
		/* the core ends every read; but not while it is not ticked */
		if (worker_now_us(w) - locks.confirm_us < CONFIRM_US)
			return;
		end_confirm_round();
	}
	if (dlist_is_empty(&locks.confirm_next))
		return;
	locks.confirm_us = worker_now_us(w);
	begin_confirm_round(w);
}

/* The core's answers to reads; others' are among them. */
void
lock_lead_reads(Worker *w, const RaftRead *reads, size_t n)
{
	for (size_t i = 0; i < n; i++)
	{
		if (reads[i].id != locks.confirm_id || locks.confirm_id == 0)
			continue;
		locks.confirm_leads = reads[i].ok;
		if (reads[i].ok)
			finish_confirm_round(w);
		else
			end_confirm_round();
	}
}

/* ---------- messages ---------- */

void
lock_lead_withdraw(Worker *w, RaftXactId xact_id)
{
	lock_lead_check(w);
	if (locks.leading)
		raft_buf_unref(lk_withdraw(locks.ls, xact_id));
}

/* ---------- in each iteration ---------- */

void
lock_lead_run(Worker *w)
{
	lock_lead_check(w);
	if (!locks.leading)
		return;

	/*
	 * We were stalled and renewals may be unread; no lease must expire for
	 * that.
	 */
	if (worker_late_us(w) > LATE_US)
		lk_shift(locks.ls, worker_late_us(w));
	for (int i = 0; i < worker_npeers(w); i++)
		lk_member_up(locks.ls, worker_peer_id(w, i), worker_peer_is_up(w, i));

	/* before deadlocks: a request granted now is in no cycle */
	grant_parked(w);
	drop_stale(w);
	break_deadlocks(w);
	lock_idle_run(w);
	lock_lead_expire(w);
	grant_parked(w);			/* what has expired just now */
	lock_lead_confirm(w);
	lock_queue_broadcast(w);
}

int64
lock_lead_deadline(const Worker *w)
{
	int64		deadline_us;

	if (!locks.leading)
		return INT64_MAX;
	deadline_us = lk_deadlock_check_us(locks.ls);
	if (worker_now_us(w) < locks.retry_us)
		deadline_us = Min(deadline_us, locks.retry_us);
	if (locks.broadcast_any)
		deadline_us = Min(deadline_us, locks.broadcast_us);
	if (!dlist_is_empty(&locks.confirm_next) || locks.confirm_id != 0)
		deadline_us = Min(deadline_us, locks.confirm_us + CONFIRM_US);
	return deadline_us;
}

/* Finalize the payload and append it. */
ProposalVerdict
lock_append_now(Worker *w, RaftXactId xact_id, const void *payload, Size len)
{
	size_t		final_len = len;
	uint8_t    *final = lk_final_payload(locks.ls, payload, &final_len);
	RaftBuf    *buf = final ? raft_buf_new(final, final_len) : raft_buf_new(payload, len);
	ProposalVerdict verdict;

	free(final);
	if (buf == NULL)
		return VERDICT_RETRY;
	verdict = propose_append(w, xact_id, buf);
	raft_buf_unref(buf);
	return verdict;
}
