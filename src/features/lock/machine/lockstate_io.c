/*-------------------------------------------------------------------------
 *
 * lockstate_io.c
 *		Loading, dumping and querying the lock state.
 *
 * The dump is read by the same build on the same machine, but its lengths are
 * checked anyway.
 *
 *-------------------------------------------------------------------------
 */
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
	return lks_find_lease(ls, lease->id) == NULL && lks_add_lease(ls, lease, 0) != NULL;
}

bool
lk_restore_grant(LkState *ls, const LkGrantInfo *grant)
{
	return lks_find_grant(ls, grant->key_type, grant->key, grant->len, grant->token) == NULL &&
		lks_add_grant(ls, grant, 0) != NULL;
}

/* ---------- to and from another process ---------- */

/* Adds bytes to a dump of this size, and returns the new size. */
static size_t
dump_bytes(uint8_t *out, size_t size, const void *data, size_t len)
{
	if (out != NULL)
		memcpy(out + size, data, len);
	return size + len;
}

size_t
lk_dump(const LkState *ls, uint8_t *out)
{
	const DumpHead head = {DUMP_MAGIC, ls->nleases, ls->ngrants, 0};
	size_t		size = dump_bytes(out, 0, &head, sizeof(head));

	foreach_item(const LkLease, lease, link, &ls->leases)
		size = dump_bytes(out, size, &lease->info, sizeof(lease->info));
	foreach_in_table(const LkOwnerRec, owner, ls->owners)
		foreach_item(const LkGrant, g, by_owner, &owner->grants)
		{
			size = dump_bytes(out, size, &g->info, sizeof(g->info));
			size = dump_bytes(out, size, g->info.key, g->info.len);
		}
	return size;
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

		if (!load_bytes(&at, end, &info, sizeof(info)) || lks_add_lease(ls, &info, now_us) == NULL)
			return false;
	}
	for (uint32_t i = 0; i < head.ngrants; i++)
	{
		LkGrantInfo info;

		if (!load_bytes(&at, end, &info, sizeof(info)) || (size_t) (end - at) < info.len)
			return false;
		info.key = (const char *) at;
		at += info.len;
		if (lks_add_grant(ls, &info, now_us) == NULL)
			return false;
	}
	return at == end;
}

/* ---------- queries ---------- */

void
lk_each_grant(const LkState *ls, LkGrantFn fn, void *arg)
{
	foreach_in_table(const LkOwnerRec, owner, ls->owners)
		foreach_item(const LkGrant, g, by_owner, &owner->grants)
			fn(arg, &g->info);
}

void
lk_each_lease(const LkState *ls, LkLeaseFn fn, void *arg)
{
	foreach_item(const LkLease, lease, link, &ls->leases)
		fn(arg, &lease->info);
}

const LkGrantInfo *
lk_find_grant(const LkState *ls, uint8_t key_type, const char *key, size_t len, uint64_t token)
{
	const LkGrant *g = lks_find_grant(ls, key_type, key, len, token);

	return g != NULL ? &g->info : NULL;
}

void
lk_each_session(const LkState *ls, uint32_t node, LkSessionFn fn, void *arg)
{
	foreach_item(const LkNode, n, link, &ls->nodes)
	{
		if (n->node != node)
			continue;
		foreach_item(const LkOwnerRec, owner, by_node, &n->owners)
			fn(arg, n->incarnation, owner->id.session, owner->ngrants);
	}
}

uint32_t
lk_session_grants(const LkState *ls, uint32_t node)
{
	uint32_t	grants = 0;

	foreach_item(const LkNode, n, link, &ls->nodes)
		if (n->node == node)
			grants += n->grants;
	return grants;
}

uint32_t
lk_least_lease_ms(const LkState *ls, uint32_t node)
{
	uint32_t	least = UINT32_MAX;

	foreach_item(const LkNode, n, link, &ls->nodes)
		if (n->node == node && n->least_lease_ms < least)
			least = n->least_lease_ms;
	return least;
}

LkSize
lk_size(const LkState *ls)
{
	return (LkSize) {ls->nleases, ls->keys.count, ls->waiter_table.count};
}
