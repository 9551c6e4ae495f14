/*-------------------------------------------------------------------------
 *
 * private_lock.c
 *		Locks for the extension's tables that only its own code can take.
 *
 * Any role can hold ROW EXCLUSIVE on any table, by preparing a statement that it may
 * not run. A periodic job must therefore not need a mode that conflicts with that one.
 * SHARE UPDATE EXCLUSIVE serves where one lock is enough; this, where some share it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lock.h"

PG_FUNCTION_INFO_V1(quorum_private_lock);

/* _private_lock(rel, exclusive, wait). PostgreSQL never locks a relation as an object. */
Datum
quorum_private_lock(PG_FUNCTION_ARGS)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, RelationRelationId, PG_GETARG_OID(0), 0);
	PG_RETURN_BOOL(LockAcquire(&tag, PG_GETARG_BOOL(1) ? ExclusiveLock : ShareLock, false, !PG_GETARG_BOOL(2)) != LOCKACQUIRE_NOT_AVAIL);
}
