/*-------------------------------------------------------------------------
 *
 * inspect.c
 *		Counting the parts of a lock state, and checking its invariants.
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "features/lock/machine/lockstate_internal.h"

#include "inspect.h"

#define foreach_link(at, head) \
	for (Link *(at) = (head)->next; (at) != (head); (at) = (at)->next)

uint8_t *
dump_of(const LkState *ls, size_t *len)
{
	uint8_t    *dump = malloc(*len = lk_dump(ls, NULL));

	if (dump == NULL || lk_dump(ls, dump) != *len)
		abort();
	return dump;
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
