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

#include "compat.h"
#include "lib/commit_queue.h"
#include "lib/subxact.h"

#define BRIEF_MS	5000

LOCKTAG
commit_queue_tag(CommitQueueKind kind, uint32 id)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, ExtensionRelationId, id, kind);
	return tag;
}

/* False: the wait has ended with the tolerated error. */
static bool
queue_wait(const LOCKTAG *tag, LOCKMODE mode, bool keeps, int timeout_ms, int tolerated)
{
	int			lock_timeout = LockTimeout;
	ErrorData  *volatile edata = NULL;
	Subxact		subxact;

	subxact_begin(&subxact);
	LockTimeout = timeout_ms;
	PG_TRY();
	{
		if (keeps)
			(void) LockAcquire(tag, mode, false, false);
		else
			WaitForLockers(*tag, mode, false);
		subxact_end(&subxact, true);
	}
	PG_CATCH();
	{
		edata = subxact_catch(&subxact);
	}
	PG_END_TRY();
	LockTimeout = lock_timeout;
	if (edata != NULL && edata->sqlerrcode != tolerated)
		ReThrowError(edata);
	return edata == NULL;
}

static bool
queue_acquire(CommitQueueKind kind, uint32 id, LOCKMODE mode, int timeout_ms, int tolerated)
{
	LOCKTAG		tag = commit_queue_tag(kind, id);
	bool		acquired = LockAcquire(&tag, mode, false, true) != LOCKACQUIRE_NOT_AVAIL || queue_wait(&tag, mode, true, timeout_ms, tolerated);

	AcceptInvalidationMessages();	/* the previous holder may have just committed */
	return acquired;
}

bool
commit_queue_lock(CommitQueueKind kind, uint32 id, LOCKMODE mode, bool keeps)
{
	LOCKTAG		tag = commit_queue_tag(kind, id);

	if (keeps)
		return !compat_lock_held_by_me(&tag, mode) && queue_acquire(kind, id, mode, LockTimeout, ERRCODE_T_R_DEADLOCK_DETECTED);
	if (LockAcquire(&tag, mode, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return queue_wait(&tag, mode, false, LockTimeout, ERRCODE_T_R_DEADLOCK_DETECTED);
	return LockRelease(&tag, mode, false);
}

bool
commit_queue_enter(CommitQueueKind kind, uint32 id, int timeout_ms)
{
	return queue_acquire(kind, id, ExclusiveLock, timeout_ms, ERRCODE_LOCK_NOT_AVAILABLE);
}

void
commit_queue_enter_in_mode(CommitQueueKind kind, bool exclusive, int timeout_ms)
{
	(void) queue_acquire(kind, 0, exclusive ? ExclusiveLock : ShareLock, timeout_ms, ERRCODE_LOCK_NOT_AVAILABLE);
}

void
commit_queue_enter_briefly(CommitQueueKind kind, bool exclusive)
{
	commit_queue_enter_in_mode(kind, exclusive, LockTimeout > 0 ? Min(LockTimeout, BRIEF_MS) : BRIEF_MS);
}
