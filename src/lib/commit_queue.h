/*-------------------------------------------------------------------------
 *
 * commit_queue.h
 *		Local locks that make transactions of one server commit in turn.
 *
 * Some keys are coarser than PostgreSQL's locks, and clients that write on one
 * member do not retry. So their transactions queue for a local lock before
 * they read their snapshot index. That only saves refusals: correctness does
 * not depend on it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_COMMIT_QUEUE_H
#define PGQ_COMMIT_QUEUE_H

#include "postgres.h"

#include "storage/lock.h"

typedef enum CommitQueueKind
{
	QUEUE_OF_GRANTS = 1,
	QUEUE_OF_TABLE_ID,
	QUEUE_OF_RELATION,
	QUEUE_OF_INDEX_VALUES,
	QUEUE_OF_CLAIMS,			/* rows/large/claim.c takes this lock itself */
	QUEUE_OF_PREPARE,			/* so does src/prepared */
	QUEUE_OF_CATALOG,
	QUEUE_OF_TWIN,
	QUEUE_OF_REFUSED,
	QUEUE_OF_MODE_CHANGES,		/* features/databases/set_databases.c takes this lock itself */
	QUEUE_OF_NOTIFICATIONS		/* so does rows/notify.c, which depends on it for their order */
} CommitQueueKind;

/* The lock is held until the transaction ends. False after the timeout (0: none); go on without it then. */
extern bool commit_queue_enter(CommitQueueKind kind, uint32 id, int timeout_ms);

/* The same for a queue without an id, which can be shared. */
extern void commit_queue_enter_in_mode(CommitQueueKind kind, bool exclusive, int timeout_ms);

/* For one whose holders may go on for any time. A session does not wait twice for the same. */
extern void commit_queue_enter_briefly(CommitQueueKind kind, bool exclusive);

/*
 * Waits up to lock_timeout, which is an error. Unless `keeps`, only for those that hold the lock
 * now. For other login roles and prepared transactions it waits briefly, and once in a transaction.
 * False: that would be a deadlock, or the lock that is to be kept was not taken by this call.
 */
extern bool commit_queue_lock(CommitQueueKind kind, uint32 id, LOCKMODE mode, bool keeps);

extern LOCKTAG commit_queue_tag(CommitQueueKind kind, uint32 id);

#endif							/* PGQ_COMMIT_QUEUE_H */
