/*-------------------------------------------------------------------------
 *
 * lockstate.c
 *		Replicated lock state: applying and undoing lock entries (lockstate.h).
 *
 * An entry's effect depends only on grants and leases, never on the queue, the
 * time or the leader, so it is the same on every member. Every change is
 * recorded in an undo journal, which keeps removed grants and leases until
 * their removal is committed.
 *
 *-------------------------------------------------------------------------
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "features/lock/machine/lockstate_internal.h"

#define MIN_BUCKETS 64

/* ---------- lifecycle ---------- */

static bool
init_table(LkTable *table)
{
	*table = (LkTable) {calloc(MIN_BUCKETS, sizeof(LkChain *)), MIN_BUCKETS - 1, 0};
	return table->buckets != NULL;
}

LkState *
lk_create(void)
{
	LkState    *ls = calloc(1, sizeof(LkState));

	if (ls == NULL)
		return NULL;
	link_init(&ls->nodes);
	link_init(&ls->leases);
	link_init(&ls->timed);
	link_init(&ls->delayed);
	link_init(&ls->waiters);
	link_init(&ls->waited);
	link_init(&ls->dirty);
	ls->check_us = ls->due_us = ls->delay_due_us = INT64_MAX;
	if (!init_table(&ls->keys) || !init_table(&ls->owners) || !init_table(&ls->waiter_table) ||
		!init_table(&ls->roles))
	{
		lk_free(ls);
		return NULL;
	}
	return ls;
}

static void
free_table(LkTable *table)
{
	for (uint32_t i = 0; table->count > 0 && i <= table->mask; i++)
		while (table->buckets[i] != NULL)
		{
			LkChain    *item = table->buckets[i];

			table->buckets[i] = item->next;
			free(item);
		}
	free(table->buckets);
}

void
lk_free(LkState *ls)
{
	if (ls == NULL)
		return;
	for (size_t i = ls->undo_start; i < ls->undo_end; i++)
	{
		if (ls->journal[i].kind == UNDO_GONE)
			free(ls->journal[i].grant);
		if (ls->journal[i].kind == UNDO_LEASE_GONE)
			free(ls->journal[i].lease);
	}
	free(ls->journal);
	foreach_item(LkLease, lease, link, &ls->leases)
		free(lease);
	foreach_item(LkNode, n, link, &ls->nodes)
		free(n);
	if (ls->owners.count > 0)
		foreach_in_table(LkOwnerRec, owner, ls->owners)
			foreach_item(LkGrant, g, by_owner, &owner->grants)
				free(g);
	free_table(&ls->keys);
	free_table(&ls->owners);
	free_table(&ls->waiter_table);
	free_table(&ls->roles);
	free(ls);
}

/* ---------- owners and nodes ---------- */

static LkNode *
get_node(LkState *ls, uint32_t node, uint32_t incarnation, int64_t now_us)
{
	LkNode	   *n = lks_find_node(ls, node, incarnation);

	if (n != NULL)
		return n;
	n = calloc(1, sizeof(LkNode));
	if (n == NULL)
		return NULL;
	n->node = node;
	n->incarnation = incarnation;
	n->renewed_us = now_us;		/* its first lock: the lease begins */
	n->least_lease_ms = UINT32_MAX;
	link_init(&n->owners);
	link_before(&ls->nodes, &n->link);
	return n;
}

/* ---------- grants in their lists ---------- */

static bool
link_grant(LkState *ls, LkGrant *g, int64_t now_us)
{
	LkOwnerRec *owner = g->owner;

	if (owner->id.kind == LK_OWNER_SESSION)
	{
		LkNode	   *n = owner->node;

		if (n == NULL)
		{
			n = get_node(ls, owner->id.node, owner->id.incarnation, now_us);
			if (n == NULL)
				return false;
			owner->node = n;
			link_before(&n->owners, &owner->by_node);
		}
		n->grants++;
		if (n->lease_ms < g->info.lease_ms)
			n->lease_ms = g->info.lease_ms;
		if (n->least_lease_ms > g->info.lease_ms)
			n->least_lease_ms = g->info.lease_ms;
		lks_due_at(ls, n->renewed_us + (int64_t) n->lease_ms * 1000);
	}
	owner->ngrants++;
	ls->ngrants++;
	lks_use(ls, g->info.owner.role, 1);
	link_before(&g->key->holders, &g->by_key);
	link_before(&owner->grants, &g->by_owner);
	if (g->info.max_hold_ms > 0)
	{
		link_before(&ls->timed, &g->timed);
		lks_due_at(ls, g->seen_us + (int64_t) g->info.max_hold_ms * 1000);
	}
	return true;
}

static void
unlink_grant(LkState *ls, LkGrant *g)
{
	LkOwnerRec *owner = g->owner;

	link_remove(&g->by_key);
	link_remove(&g->by_owner);
	link_remove(&g->timed);
	owner->ngrants--;
	ls->ngrants--;
	lks_use(ls, g->info.owner.role, -1);
	if (owner->node != NULL)
	{
		LkNode	   *n = owner->node;

		n->grants--;
		if (owner->ngrants == 0)
		{
			link_remove(&owner->by_node);
			owner->node = NULL;
		}
		if (n->grants == 0)
		{
			link_remove(&n->link);
			free(n);
		}
	}
	lks_mark_dirty(ls, g->key);
}

/* The references to key and owner, too. It is in no list. */
static void
free_grant(LkState *ls, LkGrant *g)
{
	lks_key_unref(ls, g->key);
	lks_owner_unref(ls, g->owner);
	free(g);
}

static void
free_lease(LkState *ls, LkLease *lease)
{
	lks_owner_unref(ls, lease->owner);
	free(lease);
}

LkGrant *
lks_add_grant(LkState *ls, const LkGrantInfo *info, int64_t now_us)
{
	LkGrant    *g = calloc(1, sizeof(LkGrant));

	if (g == NULL)
		return NULL;
	g->info = *info;
	g->seen_us = now_us;
	link_init(&g->by_key);
	link_init(&g->by_owner);
	link_init(&g->timed);
	g->key = lks_get_key(ls, info->key_type, info->key, info->len);
	g->owner = lks_get_owner(ls, &info->owner);
	if (g->key == NULL || g->owner == NULL || !link_grant(ls, g, now_us))
		return NULL;			/* the caller discards the state */
	g->info.key = g->key->key;
	return g;
}

static void
link_lease(LkState *ls, LkLease *lease)
{
	lease->owner->lease = lease;
	link_before(&ls->leases, &lease->link);
	ls->nleases++;
	lks_use(ls, lease->info.role, 1);
	lks_due_at(ls, lease->renewed_us + (int64_t) lease->info.ttl_ms * 1000);
}

LkLease *
lks_add_lease(LkState *ls, const LkLeaseInfo *info, int64_t now_us)
{
	LkLease    *lease = calloc(1, sizeof(LkLease));
	LkOwner		id = {.kind = LK_OWNER_LEASE};

	if (lease == NULL)
		return NULL;
	memcpy(id.lease, info->id, LK_UUID_LEN);
	lease->info = *info;
	lease->renewed_us = now_us;
	lease->owner = lks_get_owner(ls, &id);
	if (lease->owner == NULL)
		return NULL;
	link_lease(ls, lease);
	return lease;
}

static void
unlink_lease(LkState *ls, LkLease *lease)
{
	link_remove(&lease->link);
	lease->owner->lease = NULL;
	ls->nleases--;
	lks_use(ls, lease->info.role, -1);
}

static LkGrant *
find_token(const LkKey *key, uint64_t token)
{
	foreach_item(LkGrant, g, by_key, &key->holders)
		if (g->info.token == token)
			return g;
	return NULL;
}

LkGrant *
lks_find_grant(const LkState *ls, uint8_t key_type, const char *name, size_t len, uint64_t token)
{
	const LkKey *key = lks_find_key(ls, key_type, name, len);

	return key != NULL ? find_token(key, token) : NULL;
}

LkGrant *
lks_find_held(const LkOwnerRec *owner, const LkKey *key, uint8_t mode)
{
	/*
	 * the newest first; owners of many hold few in one key's list, or the
	 * other way round
	 */
	for (Link *at = key->holders.prev; at != &key->holders; at = at->prev)
	{
		LkGrant    *g = container(LkGrant, by_key, at);

		if (g->owner == owner && g->info.mode == mode)
			return g;
	}
	return NULL;
}

bool
lks_fits_holders(const LkKey *key, const LkOwner *owner, uint8_t mode)
{
	foreach_item(const LkGrant, g, by_key, &key->holders)
	{
		if (mode == LK_SHARED && g->info.mode == LK_SHARED)
			continue;
		if (!lk_owner_equal(&g->info.owner, owner))
			return false;
	}
	return true;
}

/* ---------- the journal ---------- */

static bool
lockstate_note(LkState *ls, uint64_t index, UndoKind kind, LkGrant *grant, LkLease *lease, int32_t delta)
{
	if (ls->undo_end == ls->undo_cap)
	{
		if (ls->undo_start > ls->undo_cap / 2)
		{
			memmove(ls->journal, ls->journal + ls->undo_start,
					(ls->undo_end - ls->undo_start) * sizeof(Undo));
			ls->undo_end -= ls->undo_start;
			ls->undo_start = 0;
		}
		else
		{
			size_t		cap = ls->undo_cap ? 2 * ls->undo_cap : 64;
			Undo	   *bigger = realloc(ls->journal, cap * sizeof(Undo));

			if (bigger == NULL)
				return false;
			ls->journal = bigger;
			ls->undo_cap = cap;
		}
	}
	ls->journal[ls->undo_end++] = (Undo)
	{
		index, kind, delta, grant, lease
	};
	return true;
}

void
lk_commit(LkState *ls, uint64_t index)
{
	while (ls->undo_start < ls->undo_end && ls->journal[ls->undo_start].index <= index)
	{
		Undo	   *undo = &ls->journal[ls->undo_start++];

		if (undo->kind == UNDO_GONE)
			free_grant(ls, undo->grant);
		if (undo->kind == UNDO_LEASE_GONE)
			free_lease(ls, undo->lease);
	}
	if (ls->undo_start == ls->undo_end)
		ls->undo_start = ls->undo_end = 0;
}

void
lk_truncate(LkState *ls, uint64_t from, int64_t now_us)
{
	while (ls->undo_end > ls->undo_start && ls->journal[ls->undo_end - 1].index >= from)
	{
		Undo	   *undo = &ls->journal[--ls->undo_end];
		LkLease    *lease = undo->lease;

		switch (undo->kind)
		{
			case UNDO_GRANTED:
				unlink_grant(ls, undo->grant);
				free_grant(ls, undo->grant);
				break;
			case UNDO_GONE:
				if (!link_grant(ls, undo->grant, now_us))
					ls->broken = true;
				break;
			case UNDO_COUNTED:
				undo->grant->info.count -= (uint32_t) undo->delta;
				break;
			case UNDO_LEASE_OPENED:
				unlink_lease(ls, lease);
				free_lease(ls, lease);
				break;
			case UNDO_LEASE_GONE:
				lease->idle_ms = 0; /* we may have missed a renewal meanwhile */
				link_lease(ls, lease);
				break;
		}
	}
	foreach_item(LkKey, key, delayed, &ls->delayed)
		if (key->delay_index >= from)
			lks_end_delay(ls, key);
	for (int i = 0; i < ls->nfloors; i++)
		if (ls->floors[i].index >= from)
			ls->floors[i--] = ls->floors[--ls->nfloors];
	if (ls->last_index >= from)
		ls->last_index = from - 1;
}

/* ---------- entries ---------- */

/* The entry being processed. */
typedef struct Entry
{
	LkState    *ls;
	uint64_t	index;
	int64_t		now_us;
	LkEffectFn	effect;
	void	   *arg;
	bool		changed;
	bool		no_memory;
} Entry;

static void
lockstate_emit(Entry *e, LkEffectKind kind, const LkGrant *g, const LkLeaseInfo *lease, LkReason reason)
{
	const LkEffect effect = {kind, g != NULL ? &g->info : NULL, lease, reason};

	e->changed = true;
	if (e->effect != NULL)
		e->effect(e->arg, &effect);
}

static void
revoke_grant(Entry *e, LkGrant *g, LkReason reason)
{
	lockstate_emit(e, LK_GONE, g, NULL, reason);
	if (link_alone(&g->key->delayed) && g->info.delay_ms != 0)
		g->key->delay_role = g->info.owner.role;
	unlink_grant(e->ls, g);
	if (!lockstate_note(e->ls, e->index, UNDO_GONE, g, NULL, 0))
		e->no_memory = true;
}

static void
take_all_of(Entry *e, LkOwnerRec *owner, uint64_t last_token, LkReason reason)
{
	foreach_item(LkGrant, g, by_owner, &owner->grants)
		if (g->info.token <= last_token)
			revoke_grant(e, g, reason);
}

static void
change_count(Entry *e, LkGrant *g, int32_t delta)
{
	g->info.count += (uint32_t) delta;
	if (!lockstate_note(e->ls, e->index, UNDO_COUNTED, g, NULL, delta))
		e->no_memory = true;
	lockstate_emit(e, LK_COUNTED, g, NULL, 0);
}

static bool
grant_allowed(Entry *e, LkReader rd)
{
	const LkOwner *owner = &rd.rec.owner;
	LkItem		item;

	if (owner->kind == LK_OWNER_LEASE && lks_find_lease(e->ls, owner->lease) == NULL)
		return false;
	while (lk_read_item(&rd, &item))
	{
		LkKey	   *key = item.mode ? lks_find_key(e->ls, item.key_type, item.key, item.len) : NULL;

		if (key != NULL && !lks_fits_holders(key, owner, item.mode))
			return false;
	}
	return true;
}

static void
grant_one(Entry *e, const LkRecord *rec, const LkItem *item, RaftXactId request, int64_t timestamp_us)
{
	LkState    *ls = e->ls;
	LkKey	   *key = lks_find_key(ls, item->key_type, item->key, item->len);
	LkGrantInfo info;
	LkGrant    *g;

	if (key != NULL && find_token(key, e->index) != NULL)
		return;					/* the same key twice in one request */
	if (key != NULL && rec->owner.kind == LK_OWNER_LEASE)
	{
		LkOwnerRec *owner = lks_find_owner(ls, &rec->owner);

		g = owner ? lks_find_held(owner, key, item->mode) : NULL;
		if (g != NULL)
		{
			change_count(e, g, 1);
			return;
		}
	}
	memset(&info, 0, sizeof(info));
	info.token = e->index;
	info.key_type = item->key_type;
	info.key = item->key;
	info.len = item->len;
	info.mode = item->mode;
	info.owner = rec->owner;
	info.request = request;
	info.max_hold_ms = rec->max_hold_ms;
	info.delay_ms = rec->delay_ms;
	info.lease_ms = rec->lease_ms;
	info.count = 1;
	info.acquired_us = timestamp_us;
	g = lks_add_grant(ls, &info, e->now_us);
	if (g == NULL || !lockstate_note(ls, e->index, UNDO_GRANTED, g, NULL, 0))
	{
		e->no_memory = true;
		return;
	}
	lks_end_delay(ls, g->key);
	lockstate_emit(e, LK_GRANTED, g, NULL, 0);
}

static void
process_grant(Entry *e, LkReader *rd, RaftXactId request, int64_t timestamp_us)
{
	LkItem		item;

	if (!grant_allowed(e, *rd))
		return;
	while (!e->no_memory && lk_read_item(rd, &item))
		if (item.mode != 0)
			grant_one(e, &rd->rec, &item, request, timestamp_us);
}

static void
process_releases(Entry *e, LkReader *rd)
{
	LkItem		item;

	while (lk_read_item(rd, &item))
	{
		LkGrant    *g = lks_find_grant(e->ls, item.key_type, item.key, item.len, item.token);

		if (g == NULL)
			continue;
		if (item.whole || g->info.count == 1)
			revoke_grant(e, g, rd->rec.reason);
		else
			change_count(e, g, -1);
	}
}

static void
set_floor(LkState *ls, uint32_t node, uint32_t incarnation, uint64_t index)
{
	LkFloor    *floor = NULL;

	for (int i = 0; i < ls->nfloors; i++)
		if (ls->floors[i].node == node)
			floor = &ls->floors[i];
	if (floor == NULL)
	{
		if (ls->nfloors == LK_MAX_FLOORS)
			memmove(ls->floors, ls->floors + 1, sizeof(LkFloor) * --ls->nfloors);
		floor = &ls->floors[ls->nfloors++];
		memset(floor, 0, sizeof(*floor));
	}
	if (floor->incarnation < incarnation)
		*floor = (LkFloor)
	{
		node, incarnation, index
	};
}

/*
 * Release the locks of this node's sessions, for incarnations before (or up
 * to) the given one.
 */
static void
take_from_node(Entry *e, uint32_t node, uint32_t incarnation, bool this_start, LkReason reason)
{
	/* The node is freed with its last grant, so we count its owners' grants beforehand. */
	foreach_item(LkNode, n, link, &e->ls->nodes)
	{
		if (n->node != node || n->incarnation > incarnation ||
			(n->incarnation == incarnation && !this_start))
			continue;
		for (uint32_t left = n->grants; left > 0;)
		{
			LkOwnerRec *owner = container(LkOwnerRec, by_node, n->owners.next);

			left -= owner->ngrants;
			take_all_of(e, owner, UINT64_MAX, reason);
		}
	}
}

static void
process_lease_open(Entry *e, const LkRecord *rec, int64_t timestamp_us)
{
	LkLeaseInfo info = {0};
	LkLease    *lease;

	if (lks_find_lease(e->ls, rec->lease) != NULL)
		return;
	memcpy(info.id, rec->lease, LK_UUID_LEN);
	info.index = e->index;
	info.ttl_ms = rec->ttl_ms;
	info.node = rec->node;
	info.incarnation = rec->incarnation;
	info.pid = rec->pid;
	info.role = rec->opener;
	info.opened_us = timestamp_us;
	memcpy(info.name, rec->name, rec->name_len);
	lease = lks_add_lease(e->ls, &info, e->now_us);
	if (lease == NULL || !lockstate_note(e->ls, e->index, UNDO_LEASE_OPENED, NULL, lease, 0))
	{
		e->no_memory = true;
		return;
	}
	lockstate_emit(e, LK_LEASE_OPENED, NULL, &lease->info, 0);
}

static void
process_lease_end(Entry *e, const LkRecord *rec)
{
	LkLease    *lease = lks_find_lease(e->ls, rec->lease);

	if (lease == NULL)
		return;
	take_all_of(e, lease->owner, UINT64_MAX, rec->reason);
	lockstate_emit(e, LK_LEASE_GONE, NULL, &lease->info, rec->reason);
	unlink_lease(e->ls, lease);
	if (!lockstate_note(e->ls, e->index, UNDO_LEASE_GONE, NULL, lease, 0))
		e->no_memory = true;
}

static void
process_break(Entry *e, const LkRecord *rec)
{
	LkKey	   *key = lks_find_key(e->ls, rec->broken.key_type, rec->broken.key,
								   rec->broken.len);

	if (key == NULL)
		return;
	foreach_item(LkGrant, g, by_key, &key->holders)
		revoke_grant(e, g, LK_BROKEN);
}

LkStatus
lk_append(LkState *ls, uint64_t index, RaftXactId xact_id, int64_t timestamp_us,
		  const void *payload, size_t len, int64_t now_us, LkEffectFn effect, void *arg)
{
	Entry		e = {ls, index, now_us, effect, arg, false, false};
	LkReader	rd;
	LkItem		item;
	LkOwnerRec *owner;

	assert(index > ls->last_index);
	ls->last_index = index;
	lk_tick(ls, now_us);
	if (!lk_read_open(&rd, payload, len))
		return LK_MALFORMED;
	switch ((LkOp) rd.rec.op)
	{
		case LK_OP_GRANT:
			process_grant(&e, &rd, xact_id, timestamp_us);
			break;
		case LK_OP_RELEASE:
		case LK_OP_EXPIRE_HOLD:
			process_releases(&e, &rd);
			break;
		case LK_OP_RELEASE_SESSION:
			owner = lks_find_session(ls, &rd.rec);
			if (owner != NULL)
				take_all_of(&e, owner, rd.rec.last_token, rd.rec.reason);
			break;
		case LK_OP_RELEASE_NODE:
			take_from_node(&e, rd.rec.node, rd.rec.incarnation, false, rd.rec.reason);
			set_floor(ls, rd.rec.node, rd.rec.incarnation, index);
			break;
		case LK_OP_EXPIRE_NODE:
			take_from_node(&e, rd.rec.node, rd.rec.incarnation, true, rd.rec.reason);
			break;
		case LK_OP_LEASE_OPEN:
			process_lease_open(&e, &rd.rec, timestamp_us);
			break;
		case LK_OP_LEASE_CLOSE:
		case LK_OP_LEASE_EXPIRE:
			process_lease_end(&e, &rd.rec);
			break;
		case LK_OP_BREAK:
			process_break(&e, &rd.rec);
			break;
	}
	while (!e.no_memory && lk_read_delay(&rd, &item))
	{
		LkKey	   *key = lks_get_key(ls, item.key_type, item.key, item.len);

		if (key == NULL)
			e.no_memory = true;
		else
		{
			lks_set_delay(ls, key, item.delay_ms, index, now_us);
			lks_key_unref(ls, key);
		}
	}
	if (e.no_memory || ls->broken)
		return LK_NO_MEMORY;
	return e.changed ? LK_OK : LK_NO_EFFECT;
}
