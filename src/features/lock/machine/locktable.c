/*-------------------------------------------------------------------------
 *
 * locktable.c
 *		Hash tables of keys and owners, and the marks that keys carry. Plain C.
 *
 *-------------------------------------------------------------------------
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "features/lock/machine/lockstate_internal.h"

LkKey *
lks_find_key(const LkState *ls, uint8_t type, const char *key, size_t len)
{
	uint64_t	hash = splitmix_bytes(type, key, len);
	LkKey	   *k = ls->keys[hash & ls->key_mask];

	while (k != NULL &&
		   (k->hash != hash || k->type != type || k->len != len ||
			memcmp(k->key, key, len) != 0))
		k = k->chain;
	return k;
}

static void
grow_keys(LkState *ls)
{
	uint32_t	mask = 2 * ls->key_mask + 1;
	LkKey	  **bigger = calloc((size_t) mask + 1, sizeof(LkKey *));

	if (bigger == NULL)
		return;					/* we can live with longer chains */
	for (uint32_t i = 0; i <= ls->key_mask; i++)
		while (ls->keys[i] != NULL)
		{
			LkKey	   *k = ls->keys[i];

			ls->keys[i] = k->chain;
			k->chain = bigger[k->hash & mask];
			bigger[k->hash & mask] = k;
		}
	free(ls->keys);
	ls->keys = bigger;
	ls->key_mask = mask;
}

/* With one more reference. NULL: no memory. */
LkKey *
lks_get_key(LkState *ls, uint8_t type, const char *key, size_t len)
{
	LkKey	   *k = lks_find_key(ls, type, key, len);

	if (k == NULL)
	{
		k = calloc(1, sizeof(LkKey) + len);
		if (k == NULL)
			return NULL;
		if (ls->nkeys > ls->key_mask)
			grow_keys(ls);
		k->hash = splitmix_bytes(type, key, len);
		k->type = type;
		k->len = (uint16_t) len;
		memcpy(k->key, key, len);
		link_init(&k->holders);
		link_init(&k->waits);
		link_init(&k->waited);
		link_init(&k->dirty);
		link_init(&k->delayed);
		k->chain = ls->keys[k->hash & ls->key_mask];
		ls->keys[k->hash & ls->key_mask] = k;
		ls->nkeys++;
	}
	k->refs++;
	return k;
}

void
lks_key_unref(LkState *ls, LkKey *key)
{
	LkKey	  **at = &ls->keys[key->hash & ls->key_mask];

	assert(key->refs > 0);
	if (--key->refs > 0)
		return;
	assert(link_alone(&key->holders) && link_alone(&key->waits) && link_alone(&key->delayed));
	link_remove(&key->dirty);
	link_remove(&key->waited);
	while (*at != key)
		at = &(*at)->chain;
	*at = key->chain;
	free(key);
	ls->nkeys--;
}

static uint64_t
owner_hash(const LkOwner *id)
{
	if (id->kind == LK_OWNER_LEASE)
		return splitmix_bytes(1, id->lease, LK_UUID_LEN);
	return splitmix(id->session ^ splitmix((uint64_t) id->node << 32 | id->incarnation));
}

LkOwnerRec *
lks_find_owner(const LkState *ls, const LkOwner *id)
{
	LkOwnerRec *owner = ls->owners[owner_hash(id) & ls->owner_mask];

	while (owner != NULL && !lk_owner_equal(&owner->id, id))
		owner = owner->chain;
	return owner;
}

static void
grow_owners(LkState *ls)
{
	uint32_t	mask = 2 * ls->owner_mask + 1;
	LkOwnerRec **bigger = calloc((size_t) mask + 1, sizeof(LkOwnerRec *));

	if (bigger == NULL)
		return;
	for (uint32_t i = 0; i <= ls->owner_mask; i++)
		while (ls->owners[i] != NULL)
		{
			LkOwnerRec *owner = ls->owners[i];
			uint64_t	hash = owner_hash(&owner->id);

			ls->owners[i] = owner->chain;
			owner->chain = bigger[hash & mask];
			bigger[hash & mask] = owner;
		}
	free(ls->owners);
	ls->owners = bigger;
	ls->owner_mask = mask;
}

/* With one more reference. NULL: no memory. */
LkOwnerRec *
lks_get_owner(LkState *ls, const LkOwner *id)
{
	LkOwnerRec *owner = lks_find_owner(ls, id);

	if (owner == NULL)
	{
		uint64_t	hash = owner_hash(id);

		owner = calloc(1, sizeof(LkOwnerRec));
		if (owner == NULL)
			return NULL;
		if (ls->nowners > ls->owner_mask)
			grow_owners(ls);
		owner->id = *id;
		link_init(&owner->by_node);
		link_init(&owner->grants);
		link_init(&owner->waiters);
		link_init(&owner->asking);
		owner->chain = ls->owners[hash & ls->owner_mask];
		ls->owners[hash & ls->owner_mask] = owner;
		ls->nowners++;
	}
	owner->refs++;
	return owner;
}

void
lks_owner_unref(LkState *ls, LkOwnerRec *owner)
{
	LkOwnerRec **at = &ls->owners[owner_hash(&owner->id) & ls->owner_mask];

	assert(owner->refs > 0);
	if (--owner->refs > 0)
		return;
	assert(link_alone(&owner->grants) && link_alone(&owner->waiters) &&
		   link_alone(&owner->asking) && owner->lease == NULL && owner->node == NULL);
	while (*at != owner)
		at = &(*at)->chain;
	*at = owner->chain;
	free(owner);
	ls->nowners--;
}

void
lks_mark_dirty(LkState *ls, LkKey *key)
{
	if (link_alone(&key->dirty) && !link_alone(&key->waits))
		link_before(&ls->dirty, &key->dirty);
}

void
lks_due_at(LkState *ls, int64_t at_us)
{
	if (at_us < ls->due_us)
		ls->due_us = at_us;
}

void
lks_set_delay(LkState *ls, LkKey *key, uint32_t delay_ms, uint64_t index, int64_t now_us)
{
	int64_t		until_us = now_us + (int64_t) delay_ms * 1000;

	if (delay_ms == 0)
		return;
	if (link_alone(&key->delayed))
	{
		key->refs++;
		link_before(&ls->delayed, &key->delayed);
		key->delayed_until_us = until_us;
		key->delay_index = index;
		ls->ndelays++;
		lks_use(ls, key->delay_role, 1);
		if (until_us < ls->delay_due_us)
			ls->delay_due_us = until_us;
	}
	else if (key->delayed_until_us < until_us)
	{
		key->delayed_until_us = until_us;
		key->delay_index = index;
	}
}

void
lks_end_delay(LkState *ls, LkKey *key)
{
	if (link_alone(&key->delayed))
		return;
	link_remove(&key->delayed);
	ls->ndelays--;
	lks_use(ls, key->delay_role, -1);
	lks_mark_dirty(ls, key);
	lks_key_unref(ls, key);
}

void
lks_end_delays(LkState *ls, int64_t now_us)
{
	if (now_us < ls->delay_due_us)
		return;
	ls->delay_due_us = INT64_MAX;
	foreach_link_safe(at, following, &ls->delayed)
	{
		LkKey	   *key = container(LkKey, delayed, at);

		if (key->delayed_until_us <= now_us)
			lks_end_delay(ls, key);
		else if (key->delayed_until_us < ls->delay_due_us)
			ls->delay_due_us = key->delayed_until_us;
	}
}

LkLease *
lks_find_lease(const LkState *ls, const uint8_t *id)
{
	LkOwner		owner;
	LkOwnerRec *rec;

	memset(&owner, 0, sizeof(owner));
	owner.kind = LK_OWNER_LEASE;
	memcpy(owner.lease, id, LK_UUID_LEN);
	rec = lks_find_owner(ls, &owner);
	return rec == NULL ? NULL : rec->lease;
}

bool
lk_find_lease(const LkState *ls, const uint8_t *id, LkLeaseInfo *info)
{
	LkLease    *lease = lks_find_lease(ls, id);

	if (lease == NULL)
		return false;
	*info = lease->info;
	return true;
}

bool
lk_holds_from_before(const LkState *ls, uint32_t node, uint32_t incarnation)
{
	foreach_link(at, &ls->nodes)
	{
		const LkNode *n = container(LkNode, link, at);

		if (n->node == node && n->incarnation < incarnation)
			return true;
	}
	return false;
}
