/*-------------------------------------------------------------------------
 *
 * next_type.c
 *		See next_type.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/binary_upgrade.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/typcache.h"

#include "compat.h"
#include "pg/next_type.h"

const Oid  *next_type_chosen = NULL;

/* The cache entries of this transaction's types. They stay in place until the process ends. */
static List *created = NIL;

void
next_type_choose(const Oid *oids)
{
	if (oids == next_type_chosen)
		return;					/* a real upgrade keeps its flag */
	next_type_chosen = oids;
	IsBinaryUpgrade = oids != NULL;
	if (oids == NULL)
		return;
	binary_upgrade_next_pg_type_oid = oids[TYPE_ITSELF];
	binary_upgrade_next_array_pg_type_oid = oids[TYPE_ARRAY];
	binary_upgrade_next_mrng_pg_type_oid = oids[TYPE_MULTIRANGE];
	binary_upgrade_next_mrng_array_pg_type_oid = oids[TYPE_MULTIRANGE_ARRAY];
}

/* What no invalidation resets. The next lookup loads it again. */
static void
clear_entry(TypeCacheEntry *entry)
{
	entry->domainBaseType = InvalidOid;
	entry->rngelemtype = NULL;
	entry->rng_canonical_finfo.fn_oid = InvalidOid;
	entry->rng_subdiff_finfo.fn_oid = InvalidOid;
	entry->rngtype = NULL;
}

/* An event trigger may already have used an entry, and kept a pointer. So it is filled again at once. */
void
next_type_created(const Oid *oids)
{
	MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);

	for (int part = 0; part < TYPE_PARTS; part++)
	{
		if (!get_typisdefined(oids[part]))
			continue;
		clear_entry(lookup_type_cache(oids[part], 0));
		created = lappend(created, lookup_type_cache(oids[part], TYPECACHE_DOMAIN_BASE_INFO | TYPECACHE_RANGE_INFO |
													 TYPECACHE_MULTIRANGE_INFO));
	}
	MemoryContextSwitchTo(old);
}

void
next_type_transaction_end(bool is_abort)
{
	foreach_ptr(TypeCacheEntry, entry, is_abort ? created : NIL)
		clear_entry(entry);
	created = NIL;
}
