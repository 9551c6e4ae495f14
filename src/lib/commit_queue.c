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
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/inval.h"

#include "lib/commit_queue.h"
#include "lib/subxact.h"

#define BRIEF_MS	5000

static bool
queue_acquire(CommitQueueKind kind, uint32 id, LOCKMODE mode, int timeout_ms)
{
	int			lock_timeout = LockTimeout;
	ErrorData  *volatile edata = NULL;
	Subxact		subxact;
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, ExtensionRelationId, id, kind);
	if (LockAcquire(&tag, mode, false, true) != LOCKACQUIRE_NOT_AVAIL)
	{
		AcceptInvalidationMessages();	/* the previous holder may have just committed */
		return true;
	}
	subxact_begin(&subxact);
	LockTimeout = timeout_ms;
	PG_TRY();
	{
		LockDatabaseObject(ExtensionRelationId, id, kind, mode);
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

bool
commit_queue_enter(CommitQueueKind kind, uint32 id, int timeout_ms)
{
	return queue_acquire(kind, id, ExclusiveLock, timeout_ms);
}

void
commit_queue_enter_briefly(CommitQueueKind kind, bool exclusive)
{
	(void) queue_acquire(kind, 0, exclusive ? ExclusiveLock : ShareLock, LockTimeout > 0 ? Min(LockTimeout, BRIEF_MS) : BRIEF_MS);
}
