/*-------------------------------------------------------------------------
 *
 * commit_queue.c
 *		See commit_queue.h. The locks are sub-objects of extensions, which have
 *		none.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_extension.h"
#include "storage/lmgr.h"
#include "storage/proc.h"

#include "lib/commit_queue.h"
#include "lib/subxact.h"

bool
commit_queue_enter(CommitQueueKind kind, uint32 id, int timeout_ms)
{
	int			lock_timeout = LockTimeout;
	ErrorData  *volatile edata = NULL;
	Subxact		subxact;

	subxact_begin(&subxact);
	LockTimeout = timeout_ms;
	PG_TRY();
	{
		LockDatabaseObject(ExtensionRelationId, id, kind, ExclusiveLock);
		subxact_end(&subxact, true);
	}
	PG_CATCH();
	{
		edata = subxact_catch(&subxact);
	}
	PG_END_TRY();
	LockTimeout = lock_timeout;
	if (edata != NULL && edata->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE)
		ReThrowError(edata);
	return edata == NULL;
}
