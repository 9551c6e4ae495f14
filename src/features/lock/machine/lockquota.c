/*-------------------------------------------------------------------------
 *
 * lockquota.c
 *		Quotas on grants, leases, waits and delays, in total and per role.
 *
 * Every member keeps all of these in memory and in tables, so they must be
 * bounded. The leader refuses requests over quota; entries already in the log
 * are always accepted. Roles are identified by a hash of their name, so
 * colliding roles share a quota. If a counter cannot be allocated, that role
 * goes uncounted rather than failing.
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>

#include "features/lock/machine/lockstate_internal.h"

static LkRole *
find_role(const LkState *ls, uint64_t role)
{
	foreach_with_hash(LkRole, r, ls->roles, role)
		if (r->chain.hash == role)
			return r;
	return NULL;
}

void
lks_use(LkState *ls, uint64_t role, int32_t change)
{
	LkRole	   *r = find_role(ls, role);

	if (r == NULL)
	{
		if (change <= 0 || (r = calloc(1, sizeof(LkRole))) == NULL)
			return;
		lks_table_add(&ls->roles, &r->chain, role);
	}
	if (change < 0 && r->used <= (uint32_t) -change)
	{
		lks_table_remove(&ls->roles, &r->chain);
		free(r);
		return;
	}
	r->used += (uint32_t) change;
}

uint32_t
lk_used_by_role(const LkState *ls, uint64_t role)
{
	const LkRole *r = find_role(ls, role);

	return r != NULL ? r->used : 0;
}

void
lk_set_quotas(LkState *ls, uint32_t all, uint32_t of_role)
{
	ls->quota = all;
	ls->role_quota = of_role;
}

LkRefusal
lks_over_quota(const LkState *ls, uint64_t role, uint32_t more)
{
	uint64_t	used = (uint64_t) ls->ngrants + ls->nleases + ls->nwaits + ls->ndelays;

	if (ls->quota != 0 && used + more > ls->quota)
		return LK_REFUSED_TOO_MANY;
	if (ls->role_quota != 0 && (uint64_t) lk_used_by_role(ls, role) + more > ls->role_quota)
		return LK_REFUSED_TOO_MANY_OF_ROLE;
	return LK_NOT_REFUSED;
}
