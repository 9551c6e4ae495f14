/*-------------------------------------------------------------------------
 *
 * capture.h
 *		Turning a transaction's changes and row locks into a write set.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CAPTURE_H
#define PGQ_CAPTURE_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "nodes/parsenodes.h"
#include "utils/rel.h"

#include "entry/entry.h"
#include "lib/database_number.h"
#include "node/node.h"
#include "rows/keys.h"

/* capture.c */
extern void capture_prepare(RelPlan *plan);

/* old_row is NULL for an INSERT, new_row for a DELETE. */
extern void capture_row(Relation rel, TupleTableSlot *old_row, TupleTableSlot *new_row);

/* stream.c */
#define AHEAD_APPLICATION_NAME "pg_quorum apply ahead"

/*
 * Each piece follows a message of this size: the origin's applied index (u64),
 * the length of the piece (u64), and whether it is the last one (u8).
 */
#define STREAM_PREFIX_SIZE 17

extern void stream_row_captured(void);

/* A statement has changed this share of the rows that it was planned for. */
extern void stream_note_progress(double share);

/* What the transaction may still spend on waiting for a slow minority. */
extern struct MemberGrace *stream_grace(void);

/*
 * Send the rest of the sealed write set. Returns true if no member needs it
 * again. Otherwise *remaining names those that do; NIL means all.
 */
extern bool stream_finish(const NodePart *parts, int timeout_ms, struct MemberGrace *slower, List **remaining);
extern void stream_forget(void);

/* existing_rows.c */
extern void capture_existing_rows(Relation rel);
extern bool staged_rows_needed(Oid relid);	/* too large for
											 * capture_existing_rows()? */
extern char *staged_rows_capture(Relation rel, int *chunks);

/* Into the table of that number, or with number 0 into the materialized view. */
extern void staged_rows_apply(Datum id, int chunks, uint32 table_id, Oid view, bool frozen);

/* skipped.c: is a change to these tables to have no effect? May throw. */
extern bool skipped_query(const PlannedStmt *stmt);
extern bool skipped_tables(const List *names);

/* After ExecutorStart: let the plan find no row to change. */
extern void skipped_change_nothing(QueryDesc *query);

/* The same COPY, which reads its input to the end and stores none of it. */
extern PlannedStmt *skipped_copy_nothing(PlannedStmt *pstmt);

/* rowlocks.c */
extern void rowlocks_watch(QueryDesc *query);
extern void rowlocks_watch_changes(QueryDesc *query);	/* rowlocks_modify.c */
extern void rowlocks_protect_own_tables(const LockStmt *stmt);
extern void rowlocks_lock_table(const LockStmt *stmt);

/* notify.c */
extern void notify_not_replaced(void);
extern void notify_issued(const char *channel, const char *payload);
extern void notify_shmem_init(void);
extern void notify_before_proposal(bool may_use_outbox);
extern void notify_await_outbox(void);
extern bool notify_send_outbox(void);
extern void notify_follow_writer(bool is_new);
extern void notify_subcommit(int nest_level);
extern void notify_subabort(int nest_level);
extern void notify_apply(const WsRecord *record);
extern void notify_deliver(const char *channel, const char *payload);	/* while applying; dropped if the queue is full */

/* mixed.c */
extern void mixed_replicated_change(void);
extern void mixed_check_target(Oid relid, RelKind kind);
extern void mixed_found_change(Oid relid);
extern void mixed_local_ddl(const char *what);
extern void mixed_check_query(QueryDesc *query, int eflags);
extern bool mixed_has_replicated_change(void);
extern bool mixed_has_ordinary_change(void);
extern void mixed_subtransaction_end(int nest_level, bool is_commit);

/* ---------- release_lock.c ---------- */

/*
 * Like conflict_is_victim(), for a decided transaction waiting to commit. It
 * first tries releasing its read locks instead of aborting (release_lock.c).
 */
extern bool conflict_decided_must_abort(void);

/* ---------- keyplan.c ---------- */

extern uint64 keys_mix(uint64 a, uint64 b);

/*
 * The seed of one space of keys: of a table, or with table_id 0 of the database. Copies of a
 * template have the same table numbers, so the database's number goes in, too. keys_seed() uses this
 * process's database. Keys of what the whole server shares, such as roles, always use home's number.
 */
extern uint64 keys_seed(uint32 table_id, char space);
extern uint64 keys_seed_in(DatabaseNumber database, uint32 table_id, char space);

#define keys_seed_shared(space) keys_seed_in(HOME_DATABASE, 0, space)

#endif							/* PGQ_CAPTURE_H */
