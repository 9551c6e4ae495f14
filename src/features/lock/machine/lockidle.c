/*-------------------------------------------------------------------------
 *
 * lockidle.c
 *		The idle times of leases, which one leader passes on to the next.
 *
 * The idle time of a lease, or of a server's lease, is for how long leaders have waited in vain for
 * its renewal. Too small a value only makes the lease end late. So it is 0 whenever a member does
 * not know better, and lists leave out the leases for which it is 0.
 *
 * worker/worker_lock_idle.c has the protocol.
 *
 *-------------------------------------------------------------------------
 */
#include <string.h>

#include "features/lock/machine/lockstate_internal.h"

/* NULL: there is no such lease. */
static uint32_t *
find_idle_ms(const LkState *ls, const LkIdle *idle)
{
	LkLease    *lease = idle->node == 0 ? lks_find_lease(ls, idle->lease) : NULL;
	LkNode	   *n = idle->node != 0 ? lks_find_node(ls, idle->node, idle->incarnation) : NULL;

	return lease != NULL ? &lease->idle_ms : n != NULL ? &n->idle_ms : NULL;
}

size_t
lk_idle_list(const LkState *ls, LkIdle *list, size_t max)
{
	size_t		count = 0;

	foreach_item(const LkNode, n, link, &ls->nodes)
		if (n->idle_ms > 0 && count < max)
			list[count++] = (LkIdle) {.node = n->node,.incarnation = n->incarnation,.idle_ms = n->idle_ms};
	foreach_item(const LkLease, lease, link, &ls->leases)
	{
		if (lease->idle_ms == 0 || count == max)
			continue;
		list[count] = (LkIdle) {.idle_ms = lease->idle_ms};
		memcpy(list[count++].lease, lease->info.id, LK_UUID_LEN);
	}
	return count;
}

void
lk_idle_clear(LkState *ls)
{
	foreach_item(LkNode, n, link, &ls->nodes)
		n->idle_ms = 0;
	foreach_item(LkLease, lease, link, &ls->leases)
		lease->idle_ms = 0;
}

void
lk_idle_set(LkState *ls, const LkIdle *list, size_t count)
{
	for (size_t i = 0; i < count; i++)
	{
		uint32_t   *idle_ms = find_idle_ms(ls, &list[i]);

		if (idle_ms != NULL)
			*idle_ms = list[i].idle_ms;
	}
}

void
lk_idle_lower(LkState *ls, LkIdle *list, size_t count)
{
	for (size_t i = 0; i < count; i++)
	{
		const uint32_t *own_ms = find_idle_ms(ls, &list[i]);

		if (own_ms != NULL && *own_ms < list[i].idle_ms)
			list[i].idle_ms = *own_ms;
	}

	/* A lease that the other member has not listed has the time 0 there, which is the lower one. */
	lk_idle_clear(ls);
	lk_idle_set(ls, list, count);
}

static uint32_t
ms_since(int64_t renewed_us, int64_t now_us)
{
	const int64_t ms = (now_us - renewed_us) / 1000;

	if (ms < 0)
		return 0;
	return ms < UINT32_MAX ? (uint32_t) ms : UINT32_MAX;
}

void
lk_idle_measure(LkState *ls, int64_t now_us)
{
	foreach_item(LkNode, n, link, &ls->nodes)
		n->idle_ms = ms_since(n->renewed_us, now_us);
	foreach_item(LkLease, lease, link, &ls->leases)
		lease->idle_ms = ms_since(lease->renewed_us, now_us);
}

/*
 * Moves the last renewal back, so that the lease has been idle for at least idle_ms. A renewal that
 * this leader has taken since its election is not moved, since it has set the idle time to 0.
 */
static int64_t
backdate(int64_t renewed_us, uint32_t idle_ms, int64_t now_us)
{
	const int64_t idle_since_us = now_us - (int64_t) idle_ms * 1000;

	return idle_since_us < renewed_us ? idle_since_us : renewed_us;
}

void
lk_idle_resume(LkState *ls, int64_t now_us)
{
	foreach_item(LkNode, n, link, &ls->nodes)
		n->renewed_us = backdate(n->renewed_us, n->idle_ms, now_us);
	foreach_item(LkLease, lease, link, &ls->leases)
		lease->renewed_us = backdate(lease->renewed_us, lease->idle_ms, now_us);
	lks_due_at(ls, now_us);
}
