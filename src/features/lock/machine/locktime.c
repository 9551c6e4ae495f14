/*-------------------------------------------------------------------------
 *
 * locktime.c
 *		Timeouts in the lock state: leases, maximum hold times and lock delays.
 *
 * All times are monotonic microseconds of one process. Nothing expires by
 * itself; the leader appends an entry. It counts from when it received a
 * renewal and the holder counts from when it sent it, so the holder always
 * stops first. A leader that was stalled extends every lease by that time
 * (lk_shift), since renewals may be waiting in its sockets.
 *
 * Expirations are found by a full scan, at most every SCAN_US. due_us is a
 * lower bound for the next one, so renewals need not update it.
 *
 *-------------------------------------------------------------------------
 */
#include <string.h>

#include "features/lock/machine/lockstate_internal.h"

#define SCAN_US			INT64_C(20000)
#define HOLDS_AT_ONCE	64

/* ---------- leadership ---------- */

void
lk_lead(LkState *ls, int64_t now_us)
{
	ls->leading = true;
	foreach_item(LkNode, n, link, &ls->nodes)
		n->renewed_us = now_us;
	foreach_item(LkLease, lease, link, &ls->leases)
		lease->renewed_us = now_us;
	ls->due_us = now_us;
	ls->scanned_us = 0;
}

void
lk_follow(LkState *ls, void (*drop) (void *arg, void *data), void *arg)
{
	ls->leading = false;
	while (!link_alone(&ls->waiters))
	{
		LkWaiter   *w = container(LkWaiter, link, ls->waiters.prev);
		void	   *data = lk_withdraw(ls, w->xact_id);

		if (drop != NULL)
			drop(arg, data);
	}
	ls->ndown = 0;
	ls->check_us = INT64_MAX;
}

void
lk_shift(LkState *ls, int64_t gap_us)
{
	foreach_item(LkNode, n, link, &ls->nodes)
		n->renewed_us += gap_us;
	foreach_item(LkLease, lease, link, &ls->leases)
		lease->renewed_us += gap_us;
}

/* ---------- renewal ---------- */

void
lk_renew_node(LkState *ls, uint32_t node, uint32_t incarnation, uint32_t lease_ms, int64_t now_us)
{
	LkNode	   *n = lks_find_node(ls, node, incarnation);

	if (n == NULL)
		return;
	if (n->renewed_us < now_us)
		n->renewed_us = now_us;
	n->idle_ms = 0;
	if (n->lease_ms < lease_ms)
		n->lease_ms = lease_ms;
}

bool
lk_renew_lease(LkState *ls, const uint8_t *id, int64_t now_us, uint32_t *ttl_ms)
{
	LkLease    *lease = lks_find_lease(ls, id);

	if (lease == NULL)
		return false;
	if (lease->renewed_us < now_us)
		lease->renewed_us = now_us;
	lease->idle_ms = 0;
	*ttl_ms = lease->info.ttl_ms;
	return true;
}

int64_t
lk_lease_left_us(const LkState *ls, const uint8_t *id, int64_t now_us)
{
	LkLease    *lease = lks_find_lease(ls, id);
	int64_t		left_us;

	if (lease == NULL || !ls->leading)
		return -1;
	left_us = lease->renewed_us + (int64_t) lease->info.ttl_ms * 1000 - now_us;
	return left_us > 0 ? left_us : 0;
}

/* ---------- entries that the leader makes ---------- */

/* An entry that takes locks away. Its delays follow its items. */
typedef struct Loss
{
	LkRecord	rec;
	LkItem		items[LK_MAX_ITEMS];
} Loss;

static void
add_delay(Loss *loss, const LkGrant *g)
{
	const int	at = loss->rec.nitems + loss->rec.ndelays;

	if (g->info.delay_ms == 0 || at == LK_MAX_ITEMS)
		return;
	loss->items[at] = (LkItem) {
		.key_type = g->key->type,.key = g->key->key,.len = g->key->len,.delay_ms = g->info.delay_ms
	};
	loss->rec.ndelays++;
}

static void
add_delays_of(Loss *loss, const LkOwnerRec *owner)
{
	foreach_item(const LkGrant, g, by_owner, &owner->grants)
		add_delay(loss, g);
}

static void
add_delays_of_node(const LkState *ls, Loss *loss, uint32_t node, uint32_t incarnation,
				   bool this_start)
{
	foreach_item(LkNode, n, link, &ls->nodes)
	{
		if (n->node != node || n->incarnation > incarnation || (n->incarnation == incarnation && !this_start))
			continue;
		foreach_item(const LkOwnerRec, owner, by_node, &n->owners)
			add_delays_of(loss, owner);
	}
}

static uint8_t *
expire_node(const LkState *ls, const LkNode *n, size_t *len)
{
	Loss		loss = {
		.rec = {.op = LK_OP_EXPIRE_NODE,.node = n->node,.incarnation = n->incarnation}
	};

	add_delays_of_node(ls, &loss, n->node, n->incarnation, true);
	return lk_write_new(&loss.rec, loss.items, len);
}

static uint8_t *
expire_lease(const LkLease *lease, size_t *len)
{
	Loss		loss = {.rec = {.op = LK_OP_LEASE_EXPIRE}};

	memcpy(loss.rec.lease, lease->info.id, LK_UUID_LEN);
	add_delays_of(&loss, lease->owner);
	return lk_write_new(&loss.rec, loss.items, len);
}

/* Has this time to live run out? If not, brings *due_us forward to when it will. */
static bool
has_run_out(int64_t since_us, uint32_t ttl_ms, int64_t now_us, int64_t *due_us)
{
	const int64_t end_us = since_us + (int64_t) ttl_ms * 1000;

	if (now_us <= end_us && end_us + 1 < *due_us)
		*due_us = end_us + 1;
	return now_us > end_us;
}

static uint8_t *
expire_holds(const LkState *ls, int64_t now_us, size_t *len)
{
	Loss		loss = {.rec = {.op = LK_OP_EXPIRE_HOLD,.reason = LK_HOLD_EXPIRED}};
	const LkGrant *over[HOLDS_AT_ONCE];
	int64_t		ignored_us = 0;

	foreach_item(const LkGrant, g, timed, &ls->timed)
	{
		if (loss.rec.nitems == HOLDS_AT_ONCE)
			break;
		if (!has_run_out(g->seen_us, g->info.max_hold_ms, now_us, &ignored_us))
			continue;
		over[loss.rec.nitems] = g;
		loss.items[loss.rec.nitems++] = (LkItem)
		{
			.key_type = g->key->type,.key = g->key->key,
				.len = g->key->len,.token = g->info.token,.whole = true
		};
	}
	for (int i = 0; i < loss.rec.nitems; i++)
		add_delay(&loss, over[i]);
	return lk_write_new(&loss.rec, loss.items, len);
}

uint8_t *
lk_expiry(LkState *ls, int64_t now_us, size_t *len)
{
	int64_t		due_us = INT64_MAX;

	if (!ls->leading || now_us < ls->due_us ||
		(ls->scanned_us != 0 && now_us < ls->scanned_us + SCAN_US))
		return NULL;
	foreach_item(LkNode, n, link, &ls->nodes)
		if (has_run_out(n->renewed_us, n->lease_ms, now_us, &due_us))
			return expire_node(ls, n, len);
	foreach_item(const LkLease, lease, link, &ls->leases)
		if (has_run_out(lease->renewed_us, lease->info.ttl_ms, now_us, &due_us))
			return expire_lease(lease, len);
	foreach_item(const LkGrant, g, timed, &ls->timed)
		if (has_run_out(g->seen_us, g->info.max_hold_ms, now_us, &due_us))
			return expire_holds(ls, now_us, len);
	ls->due_us = due_us;
	ls->scanned_us = now_us;
	return NULL;
}

int64_t
lk_deadline(const LkState *ls)
{
	int64_t		deadline_us = INT64_MAX;

	if (ls->leading && ls->due_us != INT64_MAX)
	{
		deadline_us = ls->due_us;
		if (ls->scanned_us != 0 && deadline_us < ls->scanned_us + SCAN_US)
			deadline_us = ls->scanned_us + SCAN_US;
	}
	return ls->delay_due_us < deadline_us ? ls->delay_due_us : deadline_us;
}

/* ---------- a payload as it is to be appended ---------- */

/* If its lease holds all of this grant already: the same with LK_AGAIN. Otherwise NULL. */
static uint8_t *
grant_again(const LkState *ls, LkReader *rd, size_t *len)
{
	const LkOwnerRec *owner = lks_find_owner(ls, &rd->rec.owner);
	LkItem		items[LK_MAX_ITEMS];

	if (owner == NULL || rd->rec.owner.kind != LK_OWNER_LEASE)
		return NULL;
	for (uint32_t i = 0; i < rd->rec.nitems && lk_read_item(rd, &items[i]); i++)
	{
		const LkKey *key = lks_find_key(ls, items[i].key_type, items[i].key, items[i].len);

		if (key == NULL || lks_find_held(owner, key, items[i].mode) == NULL)
			return NULL;
	}
	rd->rec.flags |= LK_AGAIN;
	return lk_write_new(&rd->rec, items, len);
}

/* The first keys that are free stay, as many as are wanted. */
static uint8_t *
grant_free(const LkState *ls, LkReader *rd, size_t *len)
{
	LkItem		items[LK_MAX_FREE];
	uint32_t	left = rd->rec.wanted;

	for (uint32_t i = 0; i < rd->rec.nitems; i++)
	{
		(void) lk_read_item(rd, &items[i]);
		if (left > 0 && items[i].mode != 0 && lks_is_free(ls, &items[i], &rd->rec.owner))
			left--;
		else
			items[i].mode = 0;
	}
	return lk_write_new(&rd->rec, items, len);
}

uint8_t *
lk_final_payload(const LkState *ls, const void *payload, size_t *len)
{
	LkReader	rd;
	Loss		loss;
	LkKey	   *key;
	bool		opened = lk_read_open(&rd, payload, *len);

	*len = 0;
	if (!opened)
		return NULL;
	if (rd.rec.op == LK_OP_GRANT && (rd.rec.flags & LK_FREE))
		return grant_free(ls, &rd, len);
	if (rd.rec.op == LK_OP_GRANT)
		return grant_again(ls, &rd, len);
	if (rd.rec.op != LK_OP_RELEASE_NODE && rd.rec.op != LK_OP_BREAK)
		return NULL;

	loss.rec = rd.rec;
	loss.rec.ndelays = 0;
	if (rd.rec.op == LK_OP_RELEASE_NODE)
		add_delays_of_node(ls, &loss, rd.rec.node, rd.rec.incarnation, false);
	else
	{
		key = lks_find_key(ls, rd.rec.broken.key_type, rd.rec.broken.key, rd.rec.broken.len);
		if (key != NULL)
			foreach_item(const LkGrant, g, by_key, &key->holders)
				add_delay(&loss, g);
	}
	return lk_write_new(&loss.rec, loss.items, len);
}
