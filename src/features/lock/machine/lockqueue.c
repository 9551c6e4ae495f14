/*-------------------------------------------------------------------------
 *
 * lockqueue.c
 *		Leader-only lock state: grant decisions, wait queues, deadlock
 *		detection.
 *
 * Each key has a FIFO queue, and a request waits in the queue of every key it
 * wants. It can be granted when, for each key, it is compatible with the
 * holders, no lock delay is in effect, and no conflicting request is ahead of
 * it. Only keys on the dirty list are reexamined, from the front of the queue
 * to the first request that blocks all others.
 *
 * In the waits-for graph, a request has an edge to each conflicting holder
 * that is itself waiting, and to the conflicting requests ahead of it, back to
 * the nearest exclusive one (which in turn waits for everything before it). A
 * session requesting on behalf of a lease is blocked too, so its own locks
 * count.
 *
 * We search from a request once it has waited for its deadlock_timeout. The
 * last request to join a cycle thus finds it. Searches are repeated at
 * increasing intervals, in case reordering a queue completes a cycle later.
 *
 *-------------------------------------------------------------------------
 */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "features/lock/machine/lockstate_internal.h"

#define CHECK_MAX_US	INT64_C(60000000)
#define KEY_SHOWN		40		/* bytes of a key in a message */
#define PATH_SHOWN		32		/* members of a cycle, at most */

/* ---------- the table of waiters ---------- */

static uint32_t
xact_id_hash(RaftXactId xact_id)
{
	uint64_t	h = xact_id.counter * UINT64_C(0x9e3779b97f4a7c15);

	h ^= ((uint64_t) xact_id.node << 32 | xact_id.incarnation) * UINT64_C(0xc2b2ae3d27d4eb4f);
	h ^= h >> 29;
	return (uint32_t) (h >> 7);
}

LkWaiter *
lks_find_waiter(const LkState *ls, RaftXactId xact_id)
{
	foreach_with_hash(LkWaiter, w, ls->waiter_table, xact_id_hash(xact_id))
		if (raft_xact_id_equal(w->xact_id, xact_id))
			return w;
	return NULL;
}

static void
mark_keys_dirty(LkState *ls, LkWaiter *w)
{
	for (uint32_t i = 0; i < w->nwaits; i++)
		lks_mark_dirty(ls, w->waits[i].key);
}

/* Unlink and free a waiter, and return its data. */
static void *
remove_waiter(LkState *ls, LkWaiter *w)
{
	void	   *data = w->data;

	lks_table_remove(&ls->waiter_table, &w->chain);
	link_remove(&w->link);
	link_remove(&w->by_owner);
	if (w->session != NULL)
	{
		link_remove(&w->by_session);
		lks_owner_unref(ls, w->session);
	}
	lks_owner_unref(ls, w->owner);
	mark_keys_dirty(ls, w);
	ls->nwaits -= w->nwaits;
	lks_use(ls, w->requester.role, -(int32_t) w->nwaits);
	for (uint32_t i = 0; i < w->nwaits; i++)
	{
		link_remove(&w->waits[i].by_key);
		if (link_alone(&w->waits[i].key->waits))
		{
			link_remove(&w->waits[i].key->dirty);
			link_remove(&w->waits[i].key->waited);
		}
		lks_key_unref(ls, w->waits[i].key);
	}
	free(w);
	return data;
}

/* ---------- queue order ---------- */

/* Would these two exclude each other? */
static inline bool
modes_conflict(uint8_t a, uint8_t b)
{
	return !(a == LK_SHARED && b == LK_SHARED);
}

/* Does owner hold a lock on this key that blocks this wait? */
static bool
waits_for_owner(const LkWait *wait, const LkKey *key, const LkOwner *owner)
{
	if (lk_owner_equal(&wait->waiter->owner->id, owner))
		return false;
	foreach_item(const LkGrant, g, by_key, &key->holders)
		if (lk_owner_equal(&g->info.owner, owner) && modes_conflict(wait->mode, g->info.mode))
			return true;
	return false;
}

static bool
holds_any(const LkKey *key, const LkOwnerRec *owner)
{
	foreach_item(const LkGrant, g, by_key, &key->holders)
		if (g->owner == owner)
			return true;
	return false;
}

/*
 * Find the queue element to insert a request before; normally the list head,
 * meaning the tail. A request that already waited under a previous leader goes
 * ahead of younger ones. One whose owner holds the key goes ahead of those
 * waiting for that owner.
 */
static Link *
queue_position(const LkState *ls, const LkKey *key, const LkOwner *owner, int64_t since_us)
{
	const Link *place = &key->waits;
	const LkOwnerRec *rec;

	while (place->prev != &key->waits &&
		   container(LkWait, by_key, place->prev)->waiter->since_us > since_us)
		place = place->prev;
	rec = lks_find_owner(ls, owner);
	if (rec != NULL && rec->ngrants > 0 && holds_any(key, rec))
		for (const Link *at = key->waits.next; at != place; at = at->next)
			if (waits_for_owner(container(LkWait, by_key, at), key, owner))
				return (Link *) at;
	return (Link *) place;
}

/* Must a request before `place` in the queue be granted first? */
static bool
has_waiter_ahead(const LkKey *key, const Link *place, const LkOwner *owner, uint8_t mode)
{
	for (const Link *at = place->prev; at != &key->waits; at = at->prev)
	{
		const LkWait *other = container(LkWait, by_key, at);

		if (!other->waiter->suspended && modes_conflict(mode, other->mode) &&
			!lk_owner_equal(&other->waiter->owner->id, owner))
			return true;
	}
	return false;
}

static bool
blocked_by_delay(const LkKey *key, int64_t now_us)
{
	return !link_alone(&key->delayed) && now_us < key->delayed_until_us;
}

static bool
is_grantable(const LkWaiter *w, int64_t now_us)
{
	const LkOwner *owner = &w->owner->id;

	if (w->suspended)
		return false;
	for (uint32_t i = 0; i < w->nwaits; i++)
	{
		const LkWait *wait = &w->waits[i];

		if (!lks_fits_holders(wait->key, owner, wait->mode) ||
			blocked_by_delay(wait->key, now_us) ||
			has_waiter_ahead(wait->key, &wait->by_key, owner, wait->mode))
			return false;
	}
	return true;
}

/* ---------- certifying ---------- */

static bool
is_old_start(const LkState *ls, uint32_t node, uint32_t incarnation)
{
	for (int i = 0; i < ls->nfloors; i++)
		if (ls->floors[i].node == node && incarnation < ls->floors[i].incarnation)
			return true;
	return false;
}

/* What blocks the request at this key. False: nothing. */
static bool
find_blocker(const LkState *ls, const LkItem *item, const LkOwner *owner, int64_t now_us,
			 int64_t since_us, LkVerdict *verdict)
{
	const LkKey *key = lks_find_key(ls, item->key_type, item->key, item->len);

	if (key == NULL)
		return false;
	if (!lks_fits_holders(key, owner, item->mode))
	{
		foreach_item(const LkGrant, g, by_key, &key->holders)
		{
			if (lk_owner_equal(&g->info.owner, owner))
				continue;
			verdict->token = g->info.token;
			verdict->node = g->info.owner.node;
			verdict->depends = g->info.token;
			break;
		}
		return true;
	}
	return blocked_by_delay(key, now_us) ||
		has_waiter_ahead(key, queue_position(ls, key, owner, since_us), owner, item->mode);
}

/* For LK_FREE; a delay counts until lk_tick() has ended it. */
bool
lks_is_free(const LkState *ls, const LkItem *item, const LkOwner *owner)
{
	LkVerdict	ignored;

	return !find_blocker(ls, item, owner, 0, INT64_MAX, &ignored);
}

/* LK_REFUSED_TAKEN also stands for a request that has to wait. */
static LkRefusal
certify_grant(const LkState *ls, LkReader *rd, uint32_t from, int64_t now_us, LkVerdict *verdict)
{
	const LkOwner *owner = &rd->rec.owner;
	const bool	any_key = (rd->rec.flags & LK_FREE) != 0;
	const uint32_t more = any_key ? rd->rec.wanted : rd->rec.nitems;
	const LkRefusal refusal = lks_over_quota(ls, owner->role, more);
	LkItem		item;

	if (owner->node != from || (rd->rec.flags & LK_AGAIN))
		return LK_REFUSED_MALFORMED;
	if (refusal != LK_NOT_REFUSED)
		return refusal;
	if (is_old_start(ls, owner->node, owner->incarnation))
		return LK_REFUSED_OLD_START;
	if (owner->kind == LK_OWNER_LEASE && lks_find_lease(ls, owner->lease) == NULL)
		return LK_REFUSED_NO_LEASE;

	while (lk_read_item(rd, &item))
	{
		if (any_key && item.mode != 0 && lks_is_free(ls, &item, owner))
			return LK_NOT_REFUSED;
		if (!any_key && find_blocker(ls, &item, owner, now_us, now_us, verdict))
			return LK_REFUSED_TAKEN;
	}
	return any_key ? LK_REFUSED_TAKEN : LK_NOT_REFUSED;
}

/* Does what this release, close or break is about still exist? */
static bool
finds_its_object(const LkState *ls, LkReader *rd)
{
	const LkRecord *rec = &rd->rec;
	const LkOwnerRec *owner;
	const LkKey *key;
	LkItem		item;

	switch (rec->op)
	{
		case LK_OP_RELEASE:
			while (lk_read_item(rd, &item))
				if (lks_find_grant(ls, item.key_type, item.key, item.len, item.token) != NULL)
					return true;
			return false;
		case LK_OP_RELEASE_SESSION:
			if ((owner = lks_find_session(ls, rec)) != NULL)
				foreach_item(const LkGrant, g, by_owner, &owner->grants)
					if (g->info.token <= rec->last_token)
						return true;
			return false;
		case LK_OP_RELEASE_NODE:
			return lk_holds_from_before(ls, rec->node, rec->incarnation);
		case LK_OP_LEASE_CLOSE:
			return lks_find_lease(ls, rec->lease) != NULL;
		default:
			assert(rec->op == LK_OP_BREAK);
			key = lks_find_key(ls, rec->broken.key_type, rec->broken.key, rec->broken.len);
			return key != NULL && !link_alone(&key->holders);
	}
}

static LkRefusal
certify_entry(const LkState *ls, LkReader *rd, uint32_t from, int64_t now_us, LkVerdict *verdict)
{
	const LkRecord *rec = &rd->rec;

	if (rec->op == LK_OP_GRANT)
		return certify_grant(ls, rd, from, now_us, verdict);
	if (rec->op == LK_OP_LEASE_OPEN)
		return lks_find_lease(ls, rec->lease) != NULL ? LK_REFUSED_LEASE_EXISTS :
			lks_over_quota(ls, rec->opener, 1);

	/* Only the leader lets something expire, and a member speaks only for its own sessions. */
	if (rec->op == LK_OP_EXPIRE_NODE || rec->op == LK_OP_EXPIRE_HOLD ||
		rec->op == LK_OP_LEASE_EXPIRE ||
		((rec->op == LK_OP_RELEASE_SESSION || rec->op == LK_OP_RELEASE_NODE) && rec->node != from))
		return LK_REFUSED_MALFORMED;
	return finds_its_object(ls, rd) ? LK_NOT_REFUSED : LK_REFUSED_NOT_HELD;
}

void
lk_certify(const LkState *ls, uint32_t from, const void *payload, size_t len,
		   int64_t now_us, LkVerdict *verdict)
{
	LkReader	rd;
	LkRefusal	refusal = LK_REFUSED_MALFORMED;

	*verdict = (LkVerdict) {.verdict = LK_DECIDED_APPEND};
	if (lk_read_open(&rd, payload, len))
		refusal = certify_entry(ls, &rd, from, now_us, verdict);

	if (refusal == LK_REFUSED_TAKEN && !(rd.rec.flags & LK_TRY))
		verdict->verdict = LK_DECIDED_WAIT;
	else if (refusal != LK_NOT_REFUSED)
	{
		verdict->verdict = LK_DECIDED_REFUSE;
		verdict->refusal = refusal;
	}
	if (refusal == LK_REFUSED_NOT_HELD || refusal == LK_REFUSED_NO_LEASE ||
		refusal == LK_REFUSED_LEASE_EXISTS)
		verdict->depends = ls->last_index;
}

/* ---------- the queue ---------- */

static bool
is_down(const LkState *ls, uint32_t node)
{
	for (int i = 0; i < ls->ndown; i++)
		if (ls->down[i] == node)
			return true;
	return false;
}

static void
insert_by_age(LkState *ls, LkWaiter *w)
{
	Link	   *place = &ls->waiters;

	while (place->prev != &ls->waiters &&
		   container(LkWaiter, link, place->prev)->since_us > w->since_us)
		place = place->prev;
	link_before(place, &w->link);
}

bool
lk_wait(LkState *ls, uint32_t from, RaftXactId xact_id, const void *payload, size_t len,
		int64_t age_us, int64_t now_us, void *data)
{
	LkReader	rd;
	LkItem		item;
	LkWaiter   *w;
	LkOwner		session;

	assert(lks_find_waiter(ls, xact_id) == NULL);
	if (!lk_read_open(&rd, payload, len) || rd.rec.op != LK_OP_GRANT)
		return false;
	w = calloc(1, sizeof(LkWaiter) + rd.rec.nitems * sizeof(LkWait));
	if (w == NULL)
		return false;
	w->xact_id = xact_id;
	w->from = from;
	w->requester = rd.rec.owner;
	w->data = data;
	w->since_us = now_us - (age_us > 0 ? age_us : 0);
	w->refreshed_us = now_us;
	w->suspended = is_down(ls, from);
	w->check_interval_us = (int64_t) rd.rec.deadlock_ms * 1000;
	w->check_us = rd.rec.deadlock_ms > 0 ? now_us + w->check_interval_us : INT64_MAX;

	session = rd.rec.owner;
	session.kind = LK_OWNER_SESSION;
	memset(session.lease, 0, LK_UUID_LEN);
	w->owner = lks_get_owner(ls, &rd.rec.owner);
	if (w->owner == NULL)
	{
		free(w);
		return false;
	}
	if (rd.rec.owner.kind == LK_OWNER_LEASE)
		w->session = lks_get_owner(ls, &session);
	while (lk_read_item(&rd, &item))
	{
		LkKey	   *key = lks_get_key(ls, item.key_type, item.key, item.len);
		LkWait	   *wait = &w->waits[w->nwaits];

		if (key == NULL)
			break;
		*wait = (LkWait)
		{
			.waiter = w,.key = key,.mode = item.mode
		};
		w->nwaits++;
		link_before(queue_position(ls, key, &w->owner->id, w->since_us), &wait->by_key);
		if (link_alone(&key->waited))
			link_before(&ls->waited, &key->waited);
	}
	link_before(&w->owner->waiters, &w->by_owner);
	if (w->session != NULL)
		link_before(&w->session->asking, &w->by_session);
	insert_by_age(ls, w);
	lks_table_add(&ls->waiter_table, &w->chain, xact_id_hash(xact_id));
	ls->nwaits += w->nwaits;
	lks_use(ls, w->requester.role, (int32_t) w->nwaits);

	/* Memory has run out. The waiter is complete as far as it goes, so it can leave as usual. */
	if (w->nwaits < rd.rec.nitems || (rd.rec.owner.kind == LK_OWNER_LEASE && w->session == NULL))
	{
		(void) remove_waiter(ls, w);
		return false;
	}
	if (w->check_us < ls->check_us)
		ls->check_us = w->check_us;

	/* it may have become grantable between the verdict and now */
	mark_keys_dirty(ls, w);
	return true;
}

bool
lk_refresh(LkState *ls, RaftXactId xact_id, int64_t now_us)
{
	LkWaiter   *w = lks_find_waiter(ls, xact_id);

	if (w == NULL)
		return false;
	w->refreshed_us = now_us;
	return true;
}

void *
lk_withdraw(LkState *ls, RaftXactId xact_id)
{
	LkWaiter   *w = lks_find_waiter(ls, xact_id);

	return w == NULL ? NULL : remove_waiter(ls, w);
}

/* The first grantable request in this queue. */
static LkWaiter *
first_grantable(LkKey *key, int64_t now_us)
{
	foreach_item(LkWait, wait, by_key, &key->waits)
	{
		if (is_grantable(wait->waiter, now_us))
			return wait->waiter;
		if (wait->waiter->suspended || wait->mode == LK_SHARED)
			continue;

		/*
		 * Everything behind this request must wait, except those of the same
		 * owner.
		 */
		foreach_item(LkWaiter, other, by_owner, &wait->waiter->owner->waiters)
			for (uint32_t i = 0; i < other->nwaits; i++)
				if (other->waits[i].key == key && is_grantable(other, now_us))
					return other;
		return NULL;
	}
	return NULL;
}

void *
lk_take_grantable(LkState *ls, int64_t now_us, RaftXactId *xact_id, uint32_t *from, int64_t *age_us)
{
	lk_tick(ls, now_us);
	while (!link_alone(&ls->dirty))
	{
		LkKey	   *key = container(LkKey, dirty, ls->dirty.next);
		LkWaiter   *w = first_grantable(key, now_us);

		if (w == NULL)
		{
			link_remove(&key->dirty);
			continue;
		}
		*xact_id = w->xact_id;
		*from = w->from;
		*age_us = now_us - w->since_us;
		return remove_waiter(ls, w);
	}
	return NULL;
}

void *
lk_take_stale(LkState *ls, int64_t before_us, RaftXactId *xact_id)
{
	foreach_item(LkWaiter, w, link, &ls->waiters)
		if (w->refreshed_us < before_us)
		{
			*xact_id = w->xact_id;
			return remove_waiter(ls, w);
		}
	return NULL;
}

void
lk_member_up(LkState *ls, uint32_t node, bool up)
{
	bool		was_down = is_down(ls, node);

	if (was_down != up)
		return;
	if (up)
	{
		for (int i = 0; i < ls->ndown; i++)
			if (ls->down[i] == node)
				ls->down[i--] = ls->down[--ls->ndown];
	}
	else if (ls->ndown < LK_MAX_DOWN)
		ls->down[ls->ndown++] = node;
	foreach_item(LkWaiter, w, link, &ls->waiters)
	{
		if (w->from == node)
		{
			w->suspended = !up;
			mark_keys_dirty(ls, w);
		}
	}
}

void
lk_each_waiter(const LkState *ls, LkWaiterFn fn, void *arg)
{
	foreach_item(const LkKey, key, waited, &ls->waited)
	{
		uint32_t	position = 0;

		foreach_item(const LkWait, wait, by_key, &key->waits)
		{
			const LkWaiterInfo info = {
				.request = wait->waiter->xact_id,.owner = wait->waiter->requester,
				.key_type = key->type,.mode = wait->mode,.len = key->len,.key = key->key,
				.position = ++position,.since_us = wait->waiter->since_us
			};

			fn(arg, &info);
		}
	}
}

/* ---------- deadlocks ---------- */

typedef struct Search
{
	LkState    *ls;
	LkWaiter   *start;
	LkWaiter   *tail;			/* of those to be looked at, by visit_next */
	bool		found;
} Search;

/* `from` waits, at `wait`, for `to`. */
static void
add_edge(Search *search, LkWaiter *from, LkWait *wait, LkWaiter *to)
{
	if (search->found || (to != search->start && to->visit == search->ls->visit))
		return;
	to->parent = from;
	to->parent_wait = wait;
	search->found = to == search->start;
	if (search->found)
		return;
	to->visit = search->ls->visit;
	to->visit_next = NULL;
	search->tail->visit_next = to;
	search->tail = to;
}

/* All requests that keep this owner waiting. */
static void
add_owner(Search *search, LkWaiter *from, LkWait *wait, LkOwnerRec *owner)
{
	foreach_item(LkWaiter, to, by_owner, &owner->waiters)
		add_edge(search, from, wait, to);
	foreach_item(LkWaiter, to, by_session, &owner->asking)
		add_edge(search, from, wait, to);
}

static void
add_holders(Search *search, LkWaiter *w, LkWait *wait)
{
	foreach_item(LkGrant, g, by_key, &wait->key->holders)
		if (g->owner != w->owner && modes_conflict(wait->mode, g->info.mode))
			add_owner(search, w, wait, g->owner);
}

static void
add_those_ahead(Search *search, LkWaiter *w, LkWait *wait)
{
	for (Link *at = wait->by_key.prev; at != &wait->key->waits; at = at->prev)
	{
		LkWait	   *other = container(LkWait, by_key, at);

		if (other->waiter->suspended || other->waiter->owner == w->owner ||
			!modes_conflict(wait->mode, other->mode))
			continue;
		add_edge(search, w, wait, other->waiter);
		if (other->mode != LK_SHARED)
			return;
	}
}

/* Breadth-first, to find the shortest cycle. */
static bool
is_in_cycle(LkState *ls, LkWaiter *start)
{
	Search		search = {.ls = ls,.start = start,.tail = start};

	start->visit = ++ls->visit;
	start->visit_next = NULL;
	for (LkWaiter *w = start; w != NULL && !search.found; w = w->visit_next)
		for (uint32_t i = 0; i < w->nwaits && !search.found; i++)
		{
			add_holders(&search, w, &w->waits[i]);
			add_those_ahead(&search, w, &w->waits[i]);
		}
	return search.found;
}

/* A key in text form; at most KEY_SHOWN bytes of it. */
static void
show_key(const LkKey *key, char *out, size_t size)
{
	size_t		n = key->len;

	if (key->type == LK_KEY_BIGINT)
	{
		snprintf(out, size, "%" PRId64, lk_bigint_value(key->key));
		return;
	}
	if (n > KEY_SHOWN)
	{
		n = KEY_SHOWN;
		/* not in the middle of a character */
		while (n > 0 && ((uint8_t) key->key[n] & 0xc0) == 0x80)
			n--;
	}
	snprintf(out, size, "\"%.*s%s\"", (int) n, key->key, n < key->len ? "..." : "");
}

/*
 * Keys other than numbers are private to their role. The victim's client knows those for which its
 * role waits, and the one at which another waits for the victim.
 */
static bool
victim_knows_key(const LkWaiter *victim, const LkWaiter *w, const LkWaiter *next)
{
	const uint8_t type = next->parent_wait->key->type;

	return type == LK_KEY_BIGINT || type == LK_KEY_PG_ADVISORY || next == victim ||
		w->requester.role == victim->requester.role;
}

/* Describe the cycle to its victim, truncating between members if it does not fit. */
static void
describe_cycle(LkWaiter *start, const LkWaiter *victim, LkNodeNameFn node_name, void *arg,
			   char *message, size_t size)
{
	LkWaiter   *path[PATH_SHOWN];
	size_t		n = 0;
	size_t		used = 0;

	/* parents lead backwards: from the start to its waiter, and so on */
	for (LkWaiter *w = start->parent;; w = w->parent)
	{
		if (n < PATH_SHOWN)
			path[n] = w;
		n++;
		if (w == start)
			break;
	}
	message[0] = '\0';
	for (size_t i = 0; i < n; i++)
	{
		/* path[n - 1] is the start: it waits for path[n - 2], and so on */
		LkWaiter   *w = n - 1 - i < PATH_SHOWN ? path[n - 1 - i] : NULL;
		LkWaiter   *next = i + 1 < n ? (n - 2 - i < PATH_SHOWN ? path[n - 2 - i] : NULL) : start;
		char		key[KEY_SHOWN + 8] = "of another role";
		char		line[256];
		int			len;

		if (w == NULL || next == NULL)
			continue;
		if (victim_knows_key(victim, w, next))
			show_key(next->parent_wait->key, key, sizeof(key));
		len = snprintf(line, sizeof(line), "%sprocess %u on %s waits for %s lock %s%s",
					   used > 0 ? "; " : "", w->requester.pid, node_name(arg, w->requester.node),
					   lk_mode_name(next->parent_wait->mode), key,
					   w->requester.kind == LK_OWNER_LEASE ? " for a lease" : "");
		if (len < 0 || used + (size_t) len + 5 > size)
		{
			if (used + 5 <= size)
				snprintf(message + used, size - used, " ...");
			return;
		}
		memcpy(message + used, line, (size_t) len + 1);
		used += (size_t) len;
	}
}

static LkWaiter *
youngest_in_cycle(LkWaiter *start)
{
	LkWaiter   *youngest = start;

	for (LkWaiter *w = start->parent; w != start; w = w->parent)
		if (w->since_us > youngest->since_us ||
			(w->since_us == youngest->since_us && w->xact_id.counter > youngest->xact_id.counter))
			youngest = w;
	return youngest;
}

void *
lk_take_deadlocked(LkState *ls, int64_t now_us, LkNodeNameFn node_name, void *arg,
				   RaftXactId *xact_id, uint32_t *from, char *message, size_t size)
{
	if (now_us < ls->check_us)
		return NULL;
	ls->check_us = INT64_MAX;
	foreach_item(LkWaiter, w, link, &ls->waiters)
	{
		if (w->check_us <= now_us)
		{
			w->check_interval_us = 2 * w->check_interval_us < CHECK_MAX_US ?
				2 * w->check_interval_us : CHECK_MAX_US;
			if (is_in_cycle(ls, w))
			{
				LkWaiter   *victim = youngest_in_cycle(w);

				describe_cycle(w, victim, node_name, arg, message, size);
				*xact_id = victim->xact_id;
				*from = victim->from;
				ls->check_us = now_us;	/* there may be more */
				return remove_waiter(ls, victim);
			}
			w->check_us = now_us + w->check_interval_us;
		}
		if (w->check_us < ls->check_us)
			ls->check_us = w->check_us;
	}
	return NULL;
}

int64_t
lk_deadlock_check_us(const LkState *ls)
{
	return ls->check_us;
}
