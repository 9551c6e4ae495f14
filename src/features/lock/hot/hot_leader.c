/*-------------------------------------------------------------------------
 *
 * hot_leader.c
 *		The leader's table of adaptive row locks (hot_rows.h).
 *
 * A transaction takes the rows of its request one after the other, and so waits in
 * at most one queue. Queues are first come, first served: a member far from the
 * leader is served like any other. A wait that would close a cycle is skipped.
 *
 * A free row stays in the table for a while, for the index of its last holder's
 * entry. Of a row that we do not know, any entry may be the last change.
 *
 * Nothing is done when leadership ends: members stop repeating their requests, and
 * these expire.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/lock/hot/hot_rows.h"

#define BUCKETS			4096
#define MAX_FREE_LOCKS	16384
#define KEEP_FREE_US	INT64CONST(10000000)
#define ANNOUNCE_US		INT64CONST(2000000) /* between two messages that a row is still hot */

typedef struct HotLock
{
	dlist_node	in_bucket;
	dlist_node	in_free;		/* if it has no holder */
	HotRow		row;
	struct HotOwner *holder;
	dlist_head	queue;			/* HotOwner; empty without a holder */
	uint64		last_index;
	uint32		last_node;		/* whose entry that is; 0: not known */
	int64		freed_us;
	int64		announced_us;
} HotLock;

typedef struct HotOwner
{
	dlist_node	in_bucket;
	dlist_node	in_heard;
	dlist_node	in_queue;		/* of `awaited` */
	HotRequest	request;
	HotGrant	grant;			/* so far */
	uint32		next;			/* of request.rows */
	uint32		taken;			/* of those from nheld on */
	HotLock    *awaited;
	int64		heard_us;
} HotOwner;

static dlist_head lock_buckets[BUCKETS];
static dlist_head owner_buckets[BUCKETS];
static dlist_head free_locks;	/* oldest first */
static dlist_head owners;		/* by heard_us */
static dlist_head releases;		/* HotOwner, by in_heard: see HotRequest.session */
static int	nfree = 0;

static HotLock *
find_lock(uint64 key)
{
	foreach_dlist(HotLock, lock, in_bucket, &lock_buckets[key % BUCKETS])
		if (lock->row.key == key)
			return lock;
	return NULL;
}

static HotOwner *
find_owner(RaftXactId xact_id)
{
	foreach_dlist(HotOwner, owner, in_bucket, &owner_buckets[xact_id.counter % BUCKETS])
		if (raft_xact_id_equal(owner->request.xact_id, xact_id))
			return owner;
	return NULL;
}

/* ---------- taking ---------- */

static void
set_free(Worker *w, HotLock *lock)
{
	lock->holder = NULL;
	lock->freed_us = worker_now_us(w);
	dlist_push_tail(&free_locks, &lock->in_free);
	nfree++;
}

static HotLock *
lock_of(Worker *w, const HotRow *row)
{
	HotLock    *lock = find_lock(row->key);

	if (lock != NULL)
		return lock;
	lock = lock_allocate(sizeof(HotLock));
	lock->row = *row;
	lock->last_index = raft_last_index(worker_raft(w));
	dlist_push_head(&lock_buckets[row->key % BUCKETS], &lock->in_bucket);
	set_free(w, lock);
	return lock;
}

/* A row stays hot while its lock prevents conflicts between members. */
static void
keep_hot(Worker *w, HotLock *lock, const HotRequest *request)
{
	uint32		other = lock->holder != NULL ? lock->holder->request.xact_id.node :
		lock->last_index > request->applied ? lock->last_node : 0;

	if (other == 0 || other == request->xact_id.node || worker_now_us(w) - lock->announced_us < ANNOUNCE_US)
		return;
	lock->announced_us = worker_now_us(w);
	hot_worker_announce(w, &lock->row, 1);
}

/* There is no cycle yet, since none is ever closed. */
static bool
would_wait_for_itself(const HotOwner *owner, const HotLock *lock)
{
	while (lock != NULL && lock->holder != owner)
		lock = lock->holder != NULL ? lock->holder->awaited : NULL;
	return lock != NULL;
}

/* Take rows until one has to be waited for, or the request can be answered. */
static void
advance(Worker *w, HotOwner *owner)
{
	const HotRequest *request = &owner->request;

	for (; owner->next < request->nrows && (request->at_most == 0 || owner->taken < request->at_most); owner->next++)
	{
		HotLock    *lock = lock_of(w, &request->rows[owner->next]);
		bool		is_new = owner->next >= request->nheld;

		keep_hot(w, lock, request);
		if (lock->holder == NULL)
		{
			dlist_delete(&lock->in_free);
			nfree--;
			lock->holder = owner;
		}
		if (lock->holder == owner)
		{
			/*
			 * The session must apply the last holder's entry before it reads the row. For a row of
			 * an earlier request it has done so already.
			 */
			owner->grant.rows |= UINT64CONST(1) << owner->next;
			owner->grant.index = Max(owner->grant.index, is_new ? lock->last_index : 0);
			owner->taken += is_new;
		}
		else if (is_new && request->at_most == 0 && !would_wait_for_itself(owner, lock))
		{
			owner->awaited = lock;
			dlist_push_tail(&lock->queue, &owner->in_queue);
			return;
		}
	}
	if (request->nheld < request->nrows)
		hot_worker_answer(w, request, &owner->grant);
}

/* ---------- releasing ---------- */

static bool
is_listed(const HotRequest *request, uint64 key)
{
	for (uint32 i = 0; request != NULL && i < request->nrows; i++)
		if (request->rows[i].key == key)
			return true;
	return false;
}

static void
leave_queue(HotOwner *owner)
{
	if (owner->awaited != NULL)
		dlist_delete(&owner->in_queue);
	owner->awaited = NULL;
}

/*
 * Releases the owner's rows, except those that `kept` lists, if it is given. `index` is that of the
 * owner's entry, or 0 if it has none.
 */
static void
release(Worker *w, HotOwner *owner, const HotRequest *kept, uint64 index)
{
	leave_queue(owner);
	for (uint32 i = 0; i < owner->request.nrows; i++)
	{
		HotLock    *lock = find_lock(owner->request.rows[i].key);

		if (lock == NULL || lock->holder != owner || is_listed(kept, lock->row.key))
			continue;

		/* The entry may have changed the row, so the next holder has to wait for it. */
		if (index != 0)
		{
			lock->last_index = index;
			lock->last_node = owner->request.xact_id.node;
		}
		set_free(w, lock);
		if (!dlist_is_empty(&lock->queue))
		{
			HotOwner   *first = dlist_head_element(HotOwner, in_queue, &lock->queue);

			leave_queue(first);
			advance(w, first);
		}
	}
}

static void
drop_owner(Worker *w, HotOwner *owner, uint64 index)
{
	release(w, owner, NULL, index);
	dlist_delete(&owner->in_bucket);
	dlist_delete(&owner->in_heard);
	if (index != 0 && owner->request.session != 0)
		dlist_push_tail(&releases, &owner->in_heard);
	else
		free(owner);
}

/* ---------- events ---------- */

void
hot_leader_request(Worker *w, const HotRequest *request)
{
	HotOwner   *owner = find_owner(request->xact_id);

	if (!worker_is_running(w) || (owner != NULL && request->number < owner->request.number))
		return;
	if (hot_request_is_empty(request))
	{
		if (owner != NULL)
			drop_owner(w, owner, 0);
		return;
	}
	if (owner == NULL)
	{
		owner = lock_allocate(sizeof(HotOwner));
		dlist_push_head(&owner_buckets[request->xact_id.counter % BUCKETS], &owner->in_bucket);
	}
	else
		dlist_delete(&owner->in_heard);
	dlist_push_tail(&owners, &owner->in_heard);
	owner->heard_us = worker_now_us(w);
	if (request->number != owner->request.number)
	{
		release(w, owner, request, 0);
		owner->request = *request;
		owner->grant = (HotGrant) {.number = request->number};
		owner->next = owner->taken = 0;
	}

	/* This also repeats an answer that may have been lost. */
	if (owner->awaited == NULL)
		advance(w, owner);
}

void
hot_leader_appended(Worker *w, uint64 index, RaftXactId xact_id)
{
	HotOwner   *owner = dlist_is_empty(&owners) || !worker_is_running(w) ? NULL : find_owner(xact_id);

	if (owner != NULL)
		drop_owner(w, owner, index);
}

/*
 * Appends the entries that release the sessions' locks in the log. A release that we fail to append
 * is proposed by its member.
 */
void
hot_leader_append_releases(Worker *w)
{
	foreach_dlist(HotOwner, owner, in_heard, &releases)
	{
		LkRecord	rec = {.op = LK_OP_RELEASE_SESSION,.session = owner->request.session,.last_token = owner->request.last_token};
		size_t		len;
		void	   *payload;

		rec.node = owner->request.xact_id.node;
		rec.incarnation = owner->request.xact_id.incarnation;
		payload = lk_write_new(&rec, NULL, &len);

		/* We may have lost the lead since the request arrived. */
		lock_lead_check(w);
		if (locks.leading && payload != NULL)
			(void) lock_append_now(w, node_fresh_xact_id(), payload, len);
		free(payload);
		dlist_delete(&owner->in_heard);
		free(owner);
	}
}

/*
 * Forgets old free rows and silent owners. Returns the time at which the next owner would expire.
 */
int64
hot_leader_expire(Worker *w)
{
	foreach_dlist(HotLock, lock, in_free, &free_locks)
	{
		/* Both lists have their oldest item first, so stop at the first one that may stay. */
		if (nfree <= MAX_FREE_LOCKS && worker_now_us(w) - lock->freed_us < KEEP_FREE_US)
			break;
		dlist_delete(&lock->in_free);
		dlist_delete(&lock->in_bucket);
		nfree--;
		free(lock);
	}
	foreach_dlist(HotOwner, owner, in_heard, &owners)
	{
		if (worker_now_us(w) < owner->heard_us + HOT_SILENCE_US)
			return owner->heard_us + HOT_SILENCE_US;
		drop_owner(w, owner, 0);
	}
	return INT64_MAX;
}
