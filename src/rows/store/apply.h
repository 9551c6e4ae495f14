/*-------------------------------------------------------------------------
 *
 * apply.h
 *		Applying rows and committing entries, in any process.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_APPLY_H
#define PGQ_APPLY_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/plannodes.h"
#include "port/atomics.h"
#include "utils/timestamp.h"

#include "entry/entry.h"

/* Zeroed at server start and crash restart. Written by the apply worker. */
typedef struct ApplyShared
{
	pg_atomic_uint32 announced; /* node_apply_ready() was called since server
								 * start */
	pg_atomic_uint32 failed_starts; /* consecutive; determines the backoff */
	pg_atomic_uint32 has_reported_failure;	/* by any apply worker, and not yet taken back */
} ApplyShared;

/* ---------- applying.c ---------- */

extern ApplyShared *apply_shared;
extern void apply_shmem_init(void);

/* True in the apply worker while it applies: capture does nothing. */
extern bool replication_is_applying(void);

/* While apply_statement() runs a statement of a user; stays set if that fails. */
extern bool apply_in_user_statement;

/* The rows that the running statement would validate have been, where they come from. */
extern bool apply_rows_are_checked;

/* Disable capture in a process that stores already replicated data. */
extern void replication_begin_applying(void);

/* The same for a transaction that the cluster has yet to decide (apply/apply_ahead.c). */
extern void replication_begin_ahead(void);
extern bool replication_is_ahead(void);

/* Ends either. */
extern void replication_end_applying(void);

/*
 * Is the apply worker applying an entry that this member proposed? That
 * happens if the session failed after the decision, or a crash lost its
 * commit.
 */
extern bool replication_is_own_entry(void);
extern void replication_note_entry(uint32 node);	/* the apply worker,
													 * before it applies an
													 * entry */

/* ---------- ordered_commit.c ---------- */

/* At XACT_EVENT_COMMIT and XACT_EVENT_ABORT (hooks.c). */
extern void ordercommit_committed(void);
extern void ordercommit_aborted(void);

/* After the commit's invalidations: the entry counts as applied, if it does not yet. */
extern void ordercommit_publish(void);

/* The origin's id; InvalidRepOriginId when there is none. Needs a transaction. */
extern RepOriginId ordercommit_origin(void);
extern void ordercommit_origin_invalidated(Datum arg, int cache, uint32 hash);

/*
 * Make the current transaction the local commit of entry `index`: set up the
 * replication origin and commit asynchronously. Both are undone at COMMIT or
 * ABORT, which also calls node_commit_order_done() or _abandon(). Used by
 * sessions in PRE_COMMIT and by the apply worker.
 */
extern void ordercommit_arm(uint64 index, TimestampTz timestamp);

/* ---------- apply_rows.c ---------- */

/*
 * Applying row records within one transaction. Relations stay open between
 * calls; apply_rows_end() closes them, and must be called before commit and
 * before any statement that may alter them. After an abort, call only
 * apply_rows_forget().
 */
extern void apply_rows_record(WsRecord *rec);	/* 'M', 'P', 'I', 'U', 'D' */
extern void apply_rows_entry(const WsReader *rd);	/* start of the next entry */
extern void apply_rows_entry_done(void);
extern void apply_rows_end(void);
extern void apply_rows_forget(void);

/* Between the pieces of a transaction: the next takes a new snapshot, and finds the relations open. */
extern void apply_rows_pause(void);

/* After so many entries: would further ones be cheaper in another transaction? */
extern bool apply_rows_want_commit(uint64 entries);

/* ---------- apply_map.c ---------- */

/* The partition to which the entry's applied records have given this number, or InvalidOid. */
extern Oid	apply_map_leaf_oid(uint32 number);

/* ---------- apply_hints.c ---------- */

/* Now and then, outside a transaction. */
extern void apply_hints_expire(void);

/* ---------- apply_index.c ---------- */

/* After an error: an index could not take a row, and the next attempt will leave the row out. */
extern bool apply_index_has_failed(int sqlstate);

/* A record with the arrays that ws_read_record() needs (applying.c). */
extern WsRecord *apply_make_record(void);

/* Does this entry change the schema, or truncate? */
extern bool apply_has_statements(const void *payload, Size len);

#endif							/* PGQ_APPLY_H */
