/*-------------------------------------------------------------------------
 *
 * oid_counter.c
 *		See oid_counter.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/lwlock.h"

#include "compat.h"
#include "pg/oid_counter.h"

#define RANGE_BITS	24
#define OWNERS		16

/* Owner 1 has the first range. GetNewObjectId() logs the new value when none is left in stock. */
void
oid_counter_enter_range(uint32 owner)
{
	uint32		range;
	uint32		ahead;

	LWLockAcquire(OidGenLock, LW_EXCLUSIVE);
	range = compat_transam_variables->nextOid >> RANGE_BITS;
	ahead = (owner - 1 - range) % OWNERS;
	if (ahead != 0)
	{
		compat_transam_variables->nextOid = (range + ahead) << RANGE_BITS;
		compat_transam_variables->oidCount = 0;
	}
	LWLockRelease(OidGenLock);
}
