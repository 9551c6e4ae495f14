/*-------------------------------------------------------------------------
 *
 * lockstate_io.c
 *		Loading, dumping and querying the lock state, and checking its
 *		invariants.
 *
 * The dump is read by the same build on the same machine, but its lengths are
 * checked anyway.
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "features/lock/machine/lockstate_internal.h"

#define DUMP_MAGIC 0x4c6b4931u

typedef struct DumpHead
{
	uint32_t	magic;
	uint32_t	nleases;
	uint32_t	ngrants;
	uint32_t	unused;
} DumpHead;

/* ---------- from tables ---------- */

bool
lk_restore_lease(LkState *ls, const LkLeaseInfo *lease)
{
	LkLeaseInfo there;

	return !lk_find_lease(ls, lease->id, &there) && lks_add_lease(ls, lease, 0, NULL);
}

bool
lk_restore_grant(LkState *ls, const LkGrantInfo *grant)
{
	LkKey	   *key = lks_find_key(ls, grant->key_type, grant->key, grant->len);

	if (key != NULL && lks_find_grant(key, grant->token) != NULL)
		return false;
	return lks_add_grant(ls, grant, 0, NULL);
}

/* ---------- to and from another process ---------- */

static void
count_grant(void *size, const LkGrantInfo *grant)
{
	*(size_t *) size += sizeof(*grant) + grant->len;
}

static void
dump_grant(void *arg, const LkGrantInfo *grant)
{
	uint8_t   **at = arg;

	memcpy(*at, grant, sizeof(*grant));
	memcpy(*at + sizeof(*grant), grant->key, grant->len);
	*at += sizeof(*grant) + grant->len;
}

uint8_t *
lk_dump(const LkState *ls, size_t *len)
{
	size_t		size = sizeof(DumpHead) + ls->nleases * sizeof(LkLeaseInfo);
	DumpHead	head = {DUMP_MAGIC, ls->nleases, ls->ngrants, 0};
	uint8_t    *handover;
	uint8_t    *at;

	lk_each_grant(ls, count_grant, &size);
	handover = at = malloc(size);
	if (handover == NULL)
		return NULL;
	memcpy(at, &head, sizeof(head));
	at += sizeof(head);
	foreach_link(l, &ls->leases)
	{
		memcpy(at, &container(LkLease, link, l)->info, sizeof(LkLeaseInfo));
		at += sizeof(LkLeaseInfo);
	}
	lk_each_grant(ls, dump_grant, &at);
	*len = size;
	return handover;
}

/* Copies the next bytes of a dump. False: the dump ends before. */
static bool
load_bytes(const uint8_t **at, const uint8_t *end, void *out, size_t len)
{
	if ((size_t) (end - *at) < len)
		return false;
	memcpy(out, *at, len);
	*at += len;
	return true;
}

bool
lk_load(LkState *ls, const void *handover, size_t len, int64_t now_us)
{
	const uint8_t *at = handover;
	const uint8_t *end = at + len;
	DumpHead	head;

	if (!load_bytes(&at, end, &head, sizeof(head)) || head.magic != DUMP_MAGIC)
		return false;
	for (uint32_t i = 0; i < head.nleases; i++)
	{
		LkLeaseInfo info;

		if (!load_bytes(&at, end, &info, sizeof(info)) || !lks_add_lease(ls, &info, now_us, NULL))
			return false;
	}
	for (uint32_t i = 0; i < head.ngrants; i++)
	{
		LkGrantInfo info;

		if (!load_bytes(&at, end, &info, sizeof(info)) || (size_t) (end - at) < info.len)
			return false;
		info.key = (const char *) at;
		at += info.len;
		if (!lks_add_grant(ls, &info, now_us, NULL))
			return false;
	}
	return at == end;
}

/* ---------- queries ---------- */

void
lk_each_grant(const LkState *ls, LkGrantFn fn, void *arg)
{
	foreach_in_table(const LkOwnerRec, owner, ls->owners)
		foreach_link(l, &owner->grants)
	{
		LkGrantInfo info;

		lks_fill(container(LkGrant, by_owner, l), &info);
		fn(arg, &info);
	}
}

void
lk_each_lease(const LkState *ls, LkLeaseFn fn, void *arg)
{
	foreach_link(l, &ls->leases)
		fn(arg, &container(LkLease, link, l)->info);
}

bool
lk_find_grant(const LkState *ls, uint8_t key_type, const char *key, size_t len,
			  uint64_t token, LkGrantInfo *grant)
{
	LkKey	   *k = lks_find_key(ls, key_type, key, len);
	LkGrant    *g = k ? lks_find_grant(k, token) : NULL;

	if (g == NULL)
		return false;
	lks_fill(g, grant);
	return true;
}

void
lk_each_session(const LkState *ls, uint32_t node, LkSessionFn fn, void *arg)
{
	foreach_link(at, &ls->nodes)
	{
		const LkNode *n = container(LkNode, link, at);

		if (n->node != node)
			continue;
		foreach_link(o, &n->owners)
		{
			const LkOwnerRec *owner = container(LkOwnerRec, by_node, o);

			fn(arg, n->incarnation, owner->id.session, owner->ngrants);
		}
	}
}

uint32_t
lk_session_grants(const LkState *ls, uint32_t node)
{
	uint32_t	grants = 0;

	foreach_link(at, &ls->nodes)
	{
		const LkNode *n = container(LkNode, link, at);

		if (n->node == node)
			grants += n->grants;
	}
	return grants;
}

uint32_t
lk_least_lease_ms(const LkState *ls, uint32_t node)
{
	uint32_t	least = UINT32_MAX;

	foreach_link(at, &ls->nodes)
	{
		const LkNode *n = container(LkNode, link, at);

		if (n->node == node && n->least_lease_ms < least)
			least = n->least_lease_ms;
	}
	return least;
}

void
lk_counts(const LkState *ls, LkCounts *counts)
{
	memset(counts, 0, sizeof(*counts));
	counts->grants = ls->ngrants;
	counts->leases = ls->nleases;
	counts->keys = ls->keys.count;
	counts->owners = ls->owners.count;
	foreach_link(at, &ls->nodes)
		counts->nodes++;
	counts->waiters = ls->waiter_table.count;
	counts->waits = ls->nwaits;
	counts->journal = (uint32_t) (ls->undo_end - ls->undo_start);
}

/* ---------- invariants ---------- */

static const char *
check_key(const LkKey *key)
{
	uint32_t	refs = 0;
	bool		exclusive = false;
	const LkOwner *first = NULL;
	bool		several = false;

	foreach_link(at, &key->holders)
	{
		const LkGrant *g = container(LkGrant, by_key, at);

		refs++;
		exclusive |= g->info.mode == LK_EXCLUSIVE;
		if (g->key != key)
			return "a grant in the list of another key";
		if (g->info.count == 0)
			return "a grant that is held no times";
		if (first == NULL)
			first = &g->info.owner;
		else if (!lk_owner_equal(first, &g->info.owner))
			several = true;
		foreach_link(other, &key->holders)
		{
			if (other != at && container(LkGrant, by_key, other)->info.token == g->info.token)
				return "two grants of one key with the same token";
		}
	}
	if (several && exclusive)
		return "owners that exclude each other";
	foreach_link(at, &key->waits)
		refs++;
	if (!link_alone(&key->delayed))
		refs++;
	if (refs > key->refs)
		return "a key with too few references";
	return NULL;
}

const char *
lk_check(const LkState *ls)
{
	uint32_t	keys = 0,
				owners = 0,
				grants = 0,
				waiters = 0,
				delays = 0,
				node_grants = 0,
				session_grants = 0;
	uint64_t	used = 0;

	foreach_in_table(const LkRole, r, ls->roles)
		used += r->used;
	if (used != (uint64_t) ls->ngrants + ls->nleases + ls->nwaits + ls->ndelays)
		return "quotas that do not add up";
	foreach_in_table(const LkKey, key, ls->keys)
	{
		const char *wrong = check_key(key);

		if (wrong != NULL)
			return wrong;
		if (key->refs == 0)
			return "an unreferenced key";
		if (link_alone(&key->waits) != link_alone(&key->waited))
			return "a key that is waited for and not listed so, or the other way round";
		keys++;
	}
	foreach_in_table(const LkOwnerRec, owner, ls->owners)
	{
		uint32_t	n = 0;

		owners++;
		foreach_link(at, &owner->grants)
		{
			if (container(LkGrant, by_owner, at)->owner != owner)
				return "a grant in the list of another owner";
			n++;
		}
		if (n != owner->ngrants)
			return "an owner with a wrong count of grants";
		if (owner->id.kind == LK_OWNER_LEASE && n > 0 && owner->lease == NULL)
			return "a lease that is closed holds something";
		if (owner->id.kind == LK_OWNER_SESSION)
			session_grants += n;
		if ((owner->node != NULL) != (owner->id.kind == LK_OWNER_SESSION && n > 0))
			return "a session that is in no node, or the other way round";
		grants += n;
	}
	foreach_link(at, &ls->nodes)
	{
		if (container(LkNode, link, at)->grants == 0)
			return "a node that holds nothing";
		node_grants += container(LkNode, link, at)->grants;
	}
	foreach_link(at, &ls->waiters)
	{
		const LkWaiter *w = container(LkWaiter, link, at);

		waiters++;
		if (lks_find_waiter(ls, w->xact_id) != w)
			return "a waiter that cannot be found";
		if (at->next != &ls->waiters &&
			container(LkWaiter, link, at->next)->since_us < w->since_us)
			return "waiters out of order";
	}
	foreach_link(at, &ls->delayed)
	{
		if (container(LkKey, delayed, at)->delayed_until_us < ls->delay_due_us)
			return "a delay that would end late";
		delays++;
	}
	if (keys != ls->keys.count || owners != ls->owners.count || grants != ls->ngrants ||
		delays != ls->ndelays || waiters != ls->waiter_table.count || node_grants != session_grants)
		return "a wrong count";
	if (ls->ngrants == 0 && waiters == 0 && ls->nleases == 0 && ls->undo_start == ls->undo_end &&
		link_alone(&ls->delayed) && (keys > 0 || owners > 0))
		return "something is left behind";
	return NULL;
}
