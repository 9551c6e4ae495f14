/*-------------------------------------------------------------------------
 *
 * plan_item.h
 *		Which function a plan depends on.
 *
 * A plan has only the hash of each such function's OID in the system cache. That
 * hash is murmurhash32(), whose steps can be undone.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PLAN_ITEM_H
#define PGQ_PLAN_ITEM_H

#include "postgres.h"

#include "nodes/plannodes.h"
#include "utils/syscache.h"

/* For an item of the cache PROCOID. Returns InvalidOid if PostgreSQL hashes in another way. */
static inline Oid
plan_item_function(const PlanInvalItem *item)
{
	uint32		oid = item->hashValue;

	Assert(item->cacheId == PROCOID);
	oid = (oid ^ (oid >> 16)) * 0x7ed1b41dU;
	oid = (oid ^ (oid >> 13) ^ (oid >> 26)) * 0xa5cb9243U;
	oid ^= oid >> 16;
	if (GetSysCacheHashValue1(PROCOID, ObjectIdGetDatum(oid)) != item->hashValue)
		return InvalidOid;
	return oid;
}

#endif							/* PGQ_PLAN_ITEM_H */
