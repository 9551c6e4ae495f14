/*-------------------------------------------------------------------------
 *
 * worker_lock_sessions.c
 *		The Raft worker's handling of local sessions' locks: cleanup and
 *		renewal.
 *
 * We keep no to-do list that a crash could lose. What must be released is
 * derived by comparing the lock state with the existing sessions
 * (lock_internal.h):
 *
 * - all locks of a session that is not in the session table;
 * - all locks of earlier incarnations;
 * - orphans: grants whose request was abandoned, or whose session was no
 *   longer waiting when they committed;
 * - posted releases (drops), until their entry commits.
 *
 * Each yields a proposal of the worker's own, retried until it is in the log.
 * If the worker restarts, the comparison produces it again, and a duplicate
 * release is refused. An orphan's release has a transaction id derived from
 * its request's, so it takes effect only once even if a lease holds the grant
 * several times.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/memutils.h"

#include "features/lock/worker/worker_lock.h"
#include "lib/bytes.h"
#include "node/mailbox.h"

#define DROPS_AT_ONCE	64
#define ORPHAN_BIT		UINT64CONST(0x8000000000000000) /* of a transaction id's
														 * counter */
#define RENEW_RETRY_US	INT64CONST(100000)
#define CONFIRMED_RETRY_US	INT64CONST(5000)
#define LEASE_RETRY_US	INT64CONST(300000)
#define LEASE_PATIENCE_US INT64CONST(60000000)

static bool redo_drops = false;

/* ---------- proposals of our own ---------- */

static LockOwn *
propose_own(Worker *w, LockOwnKind kind, RaftXactId xact_id, const LkRecord *rec,
			const LkItem *items, int ndrops)
{
	LockOwn    *own = lock_allocate(offsetof(LockOwn, drops) + sizeof(dsa_pointer) * ndrops);
	Size		bound = lk_write_bound(rec, items);
	RaftBuf    *buf = raft_buf_new(NULL, bound);
	Pending    *p;

	if (buf == NULL)
		lock_out_of_memory();
	buf->len = (uint32_t) lk_write(buf->data, bound, rec, items);
	Assert(buf->len > 0);
	own->kind = kind;
	own->ndrops = ndrops;
	dlist_push_tail(&locks.own, &own->link);
	p = pending_add(w, -1, xact_id, buf);
	p->own = own;
	return own;
}

static bool
is_proposed(LockOwnKind kind, uint64 session)
{
	foreach_dlist(LockOwn, own, link, &locks.own)
		if (own->kind == kind && own->session == session)
			return true;
	return false;
}

/* ---------- drops ---------- */

static void
start_drop(dsa_pointer dp)
{
	LockDrop   *drop = drop_at(dp);

	drop->prev = InvalidDsaPointer;
	drop->next = lock_shared->in_progress;
	if (DsaPointerIsValid(drop->next))
		drop_at(drop->next)->prev = dp;
	lock_shared->in_progress = dp;
	drop->in_flight = false;
}

static void
finish_drop(dsa_pointer dp, uint64 index)
{
	LockDrop   *drop = drop_at(dp);

	if (DsaPointerIsValid(drop->next))
		drop_at(drop->next)->prev = drop->prev;
	if (DsaPointerIsValid(drop->prev))
		drop_at(drop->prev)->next = drop->next;
	else
		lock_shared->in_progress = drop->next;
	drop->index = index;
	drop->was_gone |= index == 0;
	pg_write_barrier();
	pg_atomic_write_u32(&drop->done, 1);
	pg_memory_barrier();
	node_wake_proc(drop->procno + 1);
	lock_drop_finished(dp);
}

/* One entry for these. */
static void
propose_drops(Worker *w, const dsa_pointer *drops, int n)
{
	LkItem		items[DROPS_AT_ONCE];
	LkRecord	rec = {.op = LK_OP_RELEASE,.reason = LK_RELEASED};
	LockOwn    *own;

	for (int i = 0; i < n; i++)
	{
		LockDrop   *drop = drop_at(drops[i]);

		items[i] = (LkItem) {
			.key_type = drop->key_type,.key = drop->key,.len = drop->len,
			.token = drop->token,.whole = true
		};
		drop->in_flight = true;
		drop->proposals++;
	}
	rec.nitems = (uint16_t) n;
	own = propose_own(w, LOCK_OWN_DROPS, node_fresh_xact_id(), &rec, items, n);
	memcpy(own->drops, drops, sizeof(dsa_pointer) * n);
}

static void
take_drops(Worker *w)
{
	dsa_pointer batch[DROPS_AT_ONCE];
	int			n = 0;
	dsa_pointer at;

	if (pg_atomic_read_u64(&lock_shared->drops) != InvalidDsaPointer)
	{
		at = (dsa_pointer) pg_atomic_exchange_u64(&lock_shared->drops, InvalidDsaPointer);
		pg_read_barrier();
		while (DsaPointerIsValid(at))
		{
			dsa_pointer next = drop_at(at)->next;

			start_drop(at);
			at = next;
		}
		redo_drops = true;
	}
	if (!redo_drops || !worker_is_running(w))
		return;
	redo_drops = false;

	/* what is not in flight is at the list's beginning, but after a failure */
	for (at = lock_shared->in_progress; DsaPointerIsValid(at); at = drop_at(at)->next)
	{
		if (drop_at(at)->in_flight)
			continue;
		batch[n++] = at;
		if (n == DROPS_AT_ONCE)
		{
			propose_drops(w, batch, n);
			n = 0;
		}
	}
	if (n > 0)
		propose_drops(w, batch, n);
}

/* Before an entry changes the state: the leader takes a batch of drops if any one of their grants exists. */
void
lock_own_note_gone_grants(Worker *w, RaftXactId xact_id)
{
	const Pending *p = xact_id.node == worker_id(w) ? pending_find(w, xact_id) : NULL;
	const LockOwn *own = p != NULL ? p->own : NULL;

	for (int i = 0; own != NULL && i < own->ndrops; i++)
	{
		LockDrop   *drop = drop_at(own->drops[i]);

		drop->was_gone =
			lk_find_grant(locks.ls, drop->key_type, drop->key, drop->len, drop->token) == NULL;
	}
}

/* ---------- what sessions have abandoned ---------- */

static void
clear_place(pg_atomic_uint64 *place)
{
	pg_atomic_write_u64(place, 0);
	pg_atomic_fetch_sub_u32(&lock_shared->abandoned, 1);
}

/* A session counts after it has set its place, and calls for attention after that. */
static pg_atomic_uint64 *
find_abandoned(uint64 counter)
{
	if (pg_atomic_read_u32(&lock_shared->abandoned) == 0)
		return NULL;
	for (int i = 0; i < MaxBackends; i++)
		for (int k = 0; k < LOCK_ABANDONED; k++)
			if (pg_atomic_read_u64(&lock_shared->sessions[i].abandoned[k]) == counter)
				return &lock_shared->sessions[i].abandoned[k];
	return NULL;
}

static void
clear_abandoned(uint64 counter)
{
	pg_atomic_uint64 *place;

	while ((place = find_abandoned(counter)) != NULL)
		clear_place(place);
}

static void
propose_orphan(Worker *w, RaftXactId request, const LkItem *items, uint16 nitems)
{
	LkRecord	rec = {.op = LK_OP_RELEASE,.reason = LK_GIVEN_UP,.nitems = nitems};
	RaftXactId	xact_id = request;
	LockOwn    *own;

	xact_id.counter |= ORPHAN_BIT;
	if (pending_find(w, xact_id) != NULL)
		return;
	own = propose_own(w, LOCK_OWN_ORPHAN, xact_id, &rec, items, 0);
	own->request = request;
}

/* Release a grant that committed when no session was waiting for it. */
static void
release_orphan(Worker *w, Pending *p, uint64 index)
{
	LkReader	rd;
	LkItem		items[LK_MAX_ITEMS];

	locks.recheck_grants = true;	/* a stub of a former worker's: by the
									 * state */
	if (!lk_read_open(&rd, p->data->data, p->data->len))
		return;
	for (int i = 0; i < rd.rec.nitems; i++)
	{
		(void) lk_read_item(&rd, &items[i]);
		items[i].token = p->result != 0 ? p->result : index;
		items[i].whole = false;
	}
	propose_orphan(w, p->xact_id, items, rd.rec.nitems);
}

typedef struct FindGrant
{
	RaftXactId	request;
	int			n;
	LkItem		items[LK_MAX_ITEMS];
} FindGrant;

static void
find_by_request(void *arg, const LkGrantInfo *grant)
{
	FindGrant  *find = arg;

	if (raft_xact_id_equal(grant->request, find->request) && find->n < LK_MAX_ITEMS)
		find->items[find->n++] = (LkItem) {
			.key_type = grant->key_type,.key = grant->key,.len = grant->len,.token = grant->token
		};
}

/* Check whether abandoned requests that are no longer pending were granted. */
static void
check_abandoned(Worker *w)
{
	FindGrant	find;

	find.request.node = worker_id(w);
	find.request.incarnation = node_incarnation();
	for (int i = 0; i < MaxBackends; i++)
		for (int k = 0; k < LOCK_ABANDONED; k++)
		{
			RaftXactId	release;

			find.request.counter = pg_atomic_read_u64(&lock_shared->sessions[i].abandoned[k]);
			if (find.request.counter == 0)
				continue;
			release = find.request;
			release.counter |= ORPHAN_BIT;
			if (pending_find(w, find.request) != NULL || pending_find(w, release) != NULL)
				continue;
			find.n = 0;
			lk_each_grant(locks.ls, find_by_request, &find);
			if (find.n > 0)
				propose_orphan(w, find.request, find.items, (uint16) find.n);
			else
				clear_place(&lock_shared->sessions[i].abandoned[k]);
		}
}

/* Definitely withdrawn, or unknown everywhere: it cannot be granted. */
static void
lock_own_withdrawn(Worker *w, Pending *p)
{
	if (locks.leading)
		raft_buf_unref(lk_withdraw(locks.ls, p->xact_id));

	/*
	 * a stub may stand for a grant that is older than the transaction ids in
	 * memory
	 */
	if (p->data->len == 0)
		locks.recheck_grants = true;
	else
		clear_abandoned(p->xact_id.counter);
}

static void
withdraw_left(Worker *w, dlist_head *list)
{
	foreach_dlist(Pending, p, link, list)
	{
		RaftXactId	awaited;

		if (!lock_is_request(p) || p->procno < 0 || p->withdrawn)
			continue;
		if (!node_awaited_post(p->procno, &awaited) || !raft_xact_id_equal(awaited, p->xact_id))
			propose_withdraw(w, p);
	}
}

static void
find_ended_sessions(Worker *w)
{
	if (pg_atomic_read_u32(&lock_shared->attention) == 0)
		return;
	pg_atomic_exchange_u32(&lock_shared->attention, 0);
	withdraw_left(w, worker_pending(w, PENDING_PARKED));
	withdraw_left(w, worker_pending(w, PENDING_SENT));
	withdraw_left(w, worker_pending(w, PENDING_QUEUED));
	locks.inspect_sessions = true;
	locks.recheck_grants = true;
	locks.publish_wanted = true;
}

/* ---------- sessions that are gone ---------- */

typedef struct Present
{
	Worker	   *w;
	uint32		incarnation;
	uint64	   *numbers;		/* sorted */
	int			n;
} Present;

static void
compare_session(void *arg, uint32_t incarnation, uint64_t session, uint32_t grants)
{
	Present    *present = arg;
	Worker	   *w = present->w;
	LkRecord	rec = {0};
	uint64		number = session;

	rec.node = worker_id(w);
	if (incarnation < present->incarnation)
	{
		if (is_proposed(LOCK_OWN_NODE, 0))
			return;
		rec.op = LK_OP_RELEASE_NODE;
		rec.incarnation = present->incarnation;
		(void) propose_own(w, LOCK_OWN_NODE, node_fresh_xact_id(), &rec, NULL, 0);
		return;
	}
	if (incarnation > present->incarnation ||
		bsearch(&number, present->numbers, present->n, sizeof(uint64), compare_uint64s) != NULL ||
		is_proposed(LOCK_OWN_SESSION, session))
		return;
	rec.op = LK_OP_RELEASE_SESSION;
	rec.incarnation = incarnation;
	rec.session = session;
	rec.last_token = PG_UINT64_MAX;
	propose_own(w, LOCK_OWN_SESSION, node_fresh_xact_id(), &rec, NULL, 0)->session = session;
}

static void
find_exited_sessions(Worker *w)
{
	static uint64 *numbers = NULL;
	Present		present = {.w = w,.incarnation = node_incarnation()};

	if (numbers == NULL)
		numbers = MemoryContextAlloc(TopMemoryContext, sizeof(uint64) * MaxBackends);
	present.numbers = numbers;
	for (int i = 0; i < MaxBackends; i++)
	{
		uint64		number = pg_atomic_read_u64(&lock_shared->sessions[i].number);

		if (number != 0)
			numbers[present.n++] = number;
	}
	qsort(numbers, present.n, sizeof(uint64), compare_uint64s);
	lk_each_session(locks.ls, worker_id(w), compare_session, &present);
}

static bool
session_exists(uint64 session)
{
	for (int i = 0; i < MaxBackends; i++)
		if (pg_atomic_read_u64(&lock_shared->sessions[i].number) == session)
			return true;
	return false;
}

/* What an entry has done, as it was appended. */
void
lock_own_effect(Worker *w, const LkEffect *effect)
{
	const LkGrantInfo *grant = effect->grant;

	if (effect->kind != LK_GRANTED || grant->owner.node != worker_id(w))
		return;
	if (grant->owner.kind == LK_OWNER_SESSION &&
		(grant->owner.incarnation != node_incarnation() || !session_exists(grant->owner.session)))
		locks.inspect_sessions = true;
	if (find_abandoned(grant->request.counter) != NULL)
		locks.recheck_grants = true;
}

/* ---------- own proposals end ---------- */

/* In the log at index, and committed; or 0: there is nothing to be released. */
static void
own_decided(LockOwn *own, uint64 index)
{
	for (int i = 0; i < own->ndrops; i++)
		finish_drop(own->drops[i], index);
	own->ndrops = 0;
	if (own->kind == LOCK_OWN_ORPHAN)
		clear_abandoned(own->request.counter);
}

static void
own_freed(LockOwn *own)
{
	/* not decided: it can be retried */
	for (int i = 0; i < own->ndrops; i++)
		drop_at(own->drops[i])->in_flight = false;
	redo_drops |= own->ndrops > 0;
	if (own->kind == LOCK_OWN_ORPHAN)
		locks.recheck_grants = true;
	else if (own->kind != LOCK_OWN_DROPS)
		locks.inspect_sessions = true;
	dlist_delete(&own->link);
	free(own);
}

static void
count_request(int change)
{
	locks.waiting += change;
	Assert(locks.waiting >= 0);
	locks.publish_wanted = true;
}

void
lock_own_proposal(Worker *w, Pending *p, ProposalEvent event, uint64 index)
{
	bool		is_request = lock_is_request(p);

	switch (event)
	{
		case PROPOSAL_TAKEN:
			if (is_request)
				count_request(1);
			break;
		case PROPOSAL_COMMITTED:
			if (p->own != NULL)
				own_decided(p->own, index);
			else if (is_request)
				release_orphan(w, p, index);
			break;
		case PROPOSAL_REFUSED:
			if (p->own != NULL)
				own_decided(p->own, 0);
			break;
		case PROPOSAL_WITHDRAWN:
			lock_own_withdrawn(w, p);
			break;
		case PROPOSAL_FREED:
			if (p->own != NULL)
				own_freed(p->own);
			else if (is_request)
				count_request(-1);
			break;
	}
}

/* ---------- the server lease ---------- */

static bool
lock_own_interest(const Worker *w)
{
	return locks.waiting > 0 || (locks.live && lk_session_grants(locks.ls, worker_id(w)) > 0);
}

/*
 * This member relies on the shortest time that the leader may use: it knows
 * what the grants say, and the longest that was ever requested.
 */
static uint32
lease_ms(const Worker *w)
{
	uint32		least = (uint32) quorum_lease_timeout_ms;

	if (locks.live)
		least = Min(least, lk_least_lease_ms(locks.ls, worker_id(w)));
	return least;
}

static void
lock_own_renew(Worker *w)
{
	uint32		leader = raft_leader(worker_raft(w));
	int64		every_us = (int64) quorum_lease_timeout_ms * 250;
	WireLock	wire = {.kind = LOCK_RENEW,.incarnation = node_incarnation()};

	if (worker_now_us(w) < locks.renew_us || !lock_own_interest(w))
		return;
	if (locks.confirmed_us != 0 && worker_now_us(w) - locks.confirmed_us < every_us)
	{
		locks.renew_us = locks.confirmed_us + every_us;
		return;
	}
	locks.renew_us = worker_now_us(w) + RENEW_RETRY_US;
	if (leader == RAFT_NONE)
		return;
	locks.renew_id++;
	locks.renew_sent_us[locks.renew_id % lengthof(locks.renew_sent_us)] = worker_now_us(w);
	locks.renew_lease_ms[locks.renew_id % lengthof(locks.renew_sent_us)] = lease_ms(w);
	wire.lease_ms = (uint32) quorum_lease_timeout_ms;
	wire.id = locks.renew_id;
	lock_renewal_send(w, leader, &wire);
}

/* ---------- leases of sessions ---------- */

void
lock_own_renewal(Worker *w, int procno, RaftXactId slot_xact_id, const char *data, Size len)
{
	LeaseRenewal *r = calloc(1, sizeof(LeaseRenewal));

	if (r == NULL || len != LK_UUID_LEN)
	{
		NodeAnswer	answer = {.verdict = NODE_UNAVAILABLE};

		free(r);
		node_answer_slot(procno, slot_xact_id, &answer, 0);
		return;
	}
	r->procno = procno;
	r->slot_xact_id = slot_xact_id;
	memcpy(r->lease, data, LK_UUID_LEN);
	r->deadline_us = worker_now_us(w) + LEASE_PATIENCE_US;
	dlist_push_tail(&locks.renewals, &r->link);
}

static void
send_renewals(Worker *w)
{
	uint32		leader = worker_raft(w) != NULL ? raft_leader(worker_raft(w)) : RAFT_NONE;
	WireLock	wire = {.kind = LOCK_LEASE_RENEW};

	foreach_dlist(LeaseRenewal, r, link, &locks.renewals)
	{
		if (worker_now_us(w) >= r->deadline_us)
		{
			lock_own_end_renewal(r, NODE_UNAVAILABLE, 0);
			continue;
		}
		if (leader == RAFT_NONE || (r->id != 0 && worker_now_us(w) - r->sent_us < LEASE_RETRY_US))
			continue;
		r->id = ++locks.renewal_id;
		r->sent_us = worker_now_us(w);
		wire.id = r->id;
		memcpy(wire.lease, r->lease, LK_UUID_LEN);
		lock_renewal_send(w, leader, &wire);
	}
}

/* ---------- in each iteration ---------- */

/* Resume the releases of a previous worker. */
void
lock_own_start(Worker *w)
{
	RaftXactId	xact_id = {.node = node_id(),.incarnation = node_incarnation()};

	for (dsa_pointer at = lock_shared->in_progress; DsaPointerIsValid(at); at = drop_at(at)->next)
		drop_at(at)->in_flight = false;
	redo_drops = true;
	for (int i = 0; i < MaxBackends && xact_id.incarnation != 0; i++)
		for (int k = 0; k < LOCK_ABANDONED; k++)
		{
			RaftBuf    *buf;
			Pending    *p;

			xact_id.counter = pg_atomic_read_u64(&lock_shared->sessions[i].abandoned[k]);
			if (xact_id.counter == 0 || pending_find(w, xact_id) != NULL)
				continue;
			buf = raft_buf_new(NULL, 0);
			if (buf == NULL)
				lock_out_of_memory();
			p = pending_add(w, -1, xact_id, buf);
			p->kind = &lock_entries;
			p->withdrawn = true;
			p->exposed = true;
			count_request(1);
		}
}

void
lock_own_begin(Worker *w)
{
	find_ended_sessions(w);
	take_drops(w);
	if (!locks.live)
		return;
	if (locks.inspect_sessions)
	{
		locks.inspect_sessions = false;
		find_exited_sessions(w);
	}
	if (locks.recheck_grants)
	{
		locks.recheck_grants = false;
		check_abandoned(w);
	}
}

void
lock_own_end(Worker *w)
{
	/* This stays as it is when the member is removed, or dissolves its cluster. */
	if (worker_is_running(w) && raft_conf_find(raft_conf(worker_raft(w)), worker_id(w)) != NULL)
		pg_atomic_write_u32(&lock_shared->is_sole_member, raft_conf(worker_raft(w))->nmembers == 1);
	lock_own_publish_safe_time();
	lock_own_renew(w);
	send_renewals(w);
	lock_queue_publish(w);
}

int64
lock_own_deadline(const Worker *w)
{
	int64		deadline_us = INT64_MAX;

	if (lock_own_interest(w))
		deadline_us = locks.renew_us;
	if (locks.publish_wanted || locks.waiting > 0)
		deadline_us = Min(deadline_us, locks.publish_us);
	if (locks.confirmed_until_us != 0)
		deadline_us = Min(deadline_us, worker_now_us(w) + CONFIRMED_RETRY_US);
	if (!dlist_is_empty(&locks.renewals))
		deadline_us = Min(deadline_us, worker_now_us(w) + LEASE_RETRY_US);
	if (locks.live && (locks.inspect_sessions || locks.recheck_grants))
		deadline_us = worker_now_us(w);
	return deadline_us;
}
