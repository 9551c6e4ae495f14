/*-------------------------------------------------------------------------
 *
 * callbacks.h
 *		Callbacks from capture and apply into higher layers.
 *
 * Each higher layer fills in its part while the library is preloaded
 * (pg_quorum.c). Nothing changes afterwards, so the pointers are read without
 * a lock. They are all set in a preloaded library; otherwise no code that uses
 * them runs.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CALLBACKS_H
#define PGQ_CALLBACKS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "raft/raft.h"
#include "node/session.h"

/* Applying entries other than write sets (features/lock/lock_apply.c). */
typedef struct EntryCallbacks
{
	bool		(*is_theirs) (const void *data, Size len);

	/* Called in the batch's transaction. If it throws, forget() follows. */
	void		(*apply) (uint64 index, RaftXactId xact_id, RaftTimestamp timestamp, const void *data, Size len);

	/*
	 * Discard cached state: the transaction aborted, or the tables were
	 * replaced.
	 */
	void		(*forget) (void);

	/*
	 * Pass the state at applied_index to the Raft worker. No transaction; may
	 * throw.
	 */
	void		(*hand_over) (uint64 applied_index);
	bool		(*hand_over_wanted) (void);

	/*
	 * Before an entry of another kind, and before the commit: write what
	 * apply() has deferred.
	 */
	void		(*flush) (void);
} EntryCallbacks;

/*
 * Cluster-wide row locks (features/lock/lock_rows.c), held until end of transaction.
 * Each call takes at most ROW_LOCKS_AT_ONCE names from keys_row_name(). A new
 * holder sees everything that the previous holder committed.
 *
 * take_all acquires all of the locks, or returns false if one is busy and
 * nowait is set. take_free acquires the first `wanted` free ones; it returns
 * the number of names examined (at least 1) and sets taken[] for those. Both
 * may throw.
 */
#define ROW_LOCKS_AT_ONCE 64

typedef struct RowLockCallbacks
{
	bool		(*take_all) (const char *const *names, int n, bool shared, bool nowait);
	int			(*take_free) (const char *const *names, int n, int wanted, bool shared, bool *taken);
} RowLockCallbacks;

extern EntryCallbacks entry_callbacks;
extern RowLockCallbacks row_lock_callbacks;

#endif							/* PGQ_CALLBACKS_H */
