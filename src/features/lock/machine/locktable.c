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

static void
grow_table(LkTable *table)
{
	uint32_t	mask = 2 * table->mask + 1;
	LkChain   **bigger = calloc((size_t) mask + 1, sizeof(LkChain *));

	if (bigger == NULL)
		return;					/* we can live with longer chains */
	for (uint32_t i = 0; i <= table->mask; i++)
		while (table->buckets[i] != NULL)
		{
			LkChain    *item = table->buckets[i];

			table->buckets[i] = item->next;
			item->next = bigger[item->hash & mask];
			bigger[item->hash & mask] = item;
		}
	free(table->buckets);
	table->buckets = bigger;
	table->mask = mask;
}

void
lks_table_add(LkTable *table, LkChain *item, uint64_t hash)
{
	if (table->count++ > table->mask)
		grow_table(table);
	*item = (LkChain) {table->buckets[hash & table->mask], hash};
	table->buckets[hash & table->mask] = item;
}

void
lks_table_remove(LkTable *table, LkChain *item)
{
	LkChain   **at = &table->buckets[item->hash & table->mask];

	while (*at != item)
		at = &(*at)->next;
	*at = item->next;
	table->count--;
}

LkKey *
lks_find_key(const LkState *ls, uint8_t type, const char *key, size_t len)
{
	uint64_t	hash = splitmix_bytes(type, key, len);

	foreach_with_hash(LkKey, k, ls->keys, hash)
		if (k->chain.hash == hash && k->type == type && k->len == len &&
			memcmp(k->key, key, len) == 0)
			return k;
	return NULL;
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
		k->type = type;
		k->len = (uint16_t) len;
		memcpy(k->key, key, len);
		link_init(&k->holders);
		link_init(&k->waits);
		link_init(&k->waited);
		link_init(&k->dirty);
		link_init(&k->delayed);
		lks_table_add(&ls->keys, &k->chain, splitmix_bytes(type, key, len));
	}
	k->refs++;
	return k;
}

void
lks_key_unref(LkState *ls, LkKey *key)
{
	assert(key->refs > 0);
	if (--key->refs > 0)
		return;
	assert(link_alone(&key->holders) && link_alone(&key->waits) && link_alone(&key->delayed));
	link_remove(&key->dirty);
	link_remove(&key->waited);
	lks_table_remove(&ls->keys, &key->chain);
	free(key);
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
	foreach_with_hash(LkOwnerRec, owner, ls->owners, owner_hash(id))
		if (lk_owner_equal(&owner->id, id))
			return owner;
	return NULL;
}

/* With one more reference. NULL: no memory. */
LkOwnerRec *
lks_get_owner(LkState *ls, const LkOwner *id)
{
	LkOwnerRec *owner = lks_find_owner(ls, id);

	if (owner == NULL)
	{
		owner = calloc(1, sizeof(LkOwnerRec));
		if (owner == NULL)
			return NULL;
		owner->id = *id;
		link_init(&owner->by_node);
		link_init(&owner->grants);
		link_init(&owner->waiters);
		link_init(&owner->asking);
		lks_table_add(&ls->owners, &owner->chain, owner_hash(id));
	}
	owner->refs++;
	return owner;
}

void
lks_owner_unref(LkState *ls, LkOwnerRec *owner)
{
	assert(owner->refs > 0);
	if (--owner->refs > 0)
		return;
	assert(link_alone(&owner->grants) && link_alone(&owner->waiters) &&
		   link_alone(&owner->asking) && owner->lease == NULL && owner->node == NULL);
	lks_table_remove(&ls->owners, &owner->chain);
	free(owner);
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
lk_tick(LkState *ls, int64_t now_us)
{
	if (now_us < ls->delay_due_us)
		return;
	ls->delay_due_us = INT64_MAX;
	foreach_item(LkKey, key, delayed, &ls->delayed)
	{
		if (key->delayed_until_us <= now_us)
			lks_end_delay(ls, key);
		else if (key->delayed_until_us < ls->delay_due_us)
			ls->delay_due_us = key->delayed_until_us;
	}
}

LkLease *
lks_find_lease(const LkState *ls, const uint8_t *id)
{
	LkOwner		owner = {.kind = LK_OWNER_LEASE};
	LkOwnerRec *rec;

	memcpy(owner.lease, id, LK_UUID_LEN);
	rec = lks_find_owner(ls, &owner);
	return rec == NULL ? NULL : rec->lease;
}

/* The session that an LK_OP_RELEASE_SESSION names. */
LkOwnerRec *
lks_find_session(const LkState *ls, const LkRecord *rec)
{
	const LkOwner id = {
		.kind = LK_OWNER_SESSION,.node = rec->node,.incarnation = rec->incarnation,
		.session = rec->session
	};

	return lks_find_owner(ls, &id);
}

LkNode *
lks_find_node(const LkState *ls, uint32_t node, uint32_t incarnation)
{
	foreach_item(LkNode, n, link, &ls->nodes)
		if (n->node == node && n->incarnation == incarnation)
			return n;
	return NULL;
}

bool
lk_holds_from_before(const LkState *ls, uint32_t node, uint32_t incarnation)
{
	foreach_item(const LkNode, n, link, &ls->nodes)
		if (n->node == node && n->incarnation < incarnation)
			return true;
	return false;
}
