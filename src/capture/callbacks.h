/*-------------------------------------------------------------------------
 *
 * callbacks.h
 *		What the layers above have replication do for them.
 *
 * Replication knows none of them. Each fills in its own part at its install
 * function (pg_quorum.c), before any session exists, and nothing changes after;
 * so these are read without a lock, and every pointer is set wherever the
 * library is preloaded. Elsewhere no hook of replication's runs at all.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CALLBACKS_H
#define PGQ_CALLBACKS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "raft/raft.h"
#include "session/session.h"

/* Entries that are no write sets (lock/lock_apply.c), in the apply worker. */
typedef struct EntryCallbacks
{
	bool		(*is_theirs) (const void *data, Size len);

	/* inside the transaction of a batch; may throw, then forget() */
	void		(*apply) (uint64 index, RaftXactId xact_id, RaftTimestamp timestamp, const void *data, Size len);

	/* the transaction was undone, or other hands have changed the tables */
	void		(*forget) (void);

	/*
	 * outside a transaction: the state at applied_index goes to the Raft
	 * worker; may throw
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
 * Locks of rows in the whole cluster (lock/lock_rows.c), until the end of the transaction; at most
 * ROW_LOCKS_AT_ONCE a call. names: keys_row_name(). The session that gets one sees what its former holder has
 * committed. take_all: all of them; false: one is taken, and nowait. take_free: the first `wanted` that are
 * free; returns how many were looked at, 1 at the least, and taken[] of these. May throw.
 */
#define ROW_LOCKS_AT_ONCE 64

typedef struct RowLockCallbacks
{
	bool		(*take_all) (const char *const *names, int n, bool shared, bool nowait);
	int			(*take_free) (const char *const *names, int n, int wanted, bool shared, bool *taken);
} RowLockCallbacks;

/* What writes, sequences and table sync need of src/ddl; hooks.c names the functions. */
typedef struct DdlCallbacks
{
	void		(*lock_tables) (Node *stmt, List *relids);
	void		(*before_proposal) (const NodePart *parts);
	bool		(*will_be_replicated) (Oid relid);
	bool		(*is_whole_database) (void);
	void		(*put_own_statement) (const char *text);
	void		(*remove_table) (uint32 table_id);
	char	   *(*table_definition) (Oid relid);
} DdlCallbacks;

extern const DdlCallbacks ddl_callbacks;
extern EntryCallbacks entry_callbacks;
extern RowLockCallbacks row_lock_callbacks;

#endif							/* PGQ_CALLBACKS_H */
