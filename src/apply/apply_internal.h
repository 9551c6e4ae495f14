/*-------------------------------------------------------------------------
 *
 * apply_internal.h
 *		What the files of the apply side share among themselves.
 *
 *	apply.c			the worker: start-up, the loop, errors, shutdown
 *	apply_ahead.c	slow transactions, before they are decided
 *	apply_rows.c	row changes, stored as they are
 *	apply_map.c		relation cache, tuples from the log's form
 *	apply_find.c	the row that a record means
 *	apply_index.c	index entries of rows
 *	apply_ddl.c		TRUNCATE and statements
 *	ordered_commit.c	the commit of an entry, here and in sessions
 *	apply_conflict.c		sessions that stand in the applier's way
 *	apply_conflict_report.c	what they tell their clients
 *	release_lock.c	what a decided transaction has only read
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_APPLY_INTERNAL_H
#define PGQ_APPLY_INTERNAL_H

#include "postgres.h"

#include "access/attmap.h"
#include "access/tupconvert.h"
#include "nodes/execnodes.h"
#include "nodes/plannodes.h"
#include "port/atomics.h"
#include "storage/lock.h"
#include "utils/rel.h"

#include "capture/replication.h"
#include "entry/writeset.h"

/* ---------- shared memory (apply.c) ---------- */

/*
 * Made zero at the server's start, crash restarts included. Written by the apply worker;
 * atomic, no lock.
 */
typedef struct ApplyShared
{
	pg_atomic_uint32 announced; /* node_apply_ready() was called in this life */
	pg_atomic_uint32 failed_starts; /* in a row; paces the next one */
} ApplyShared;

extern ApplyShared *apply_shared;

extern Size apply_shmem_size(void);
extern void apply_shmem_init(void);

/* The caller is in a PG_CATCH block; everything of the transaction is gone. */
extern ErrorData *apply_clean_up_after_error(void);
extern void apply_pause_ms(int64 duration_ms);

/* For apply_ahead.c: a write set that has no entry yet, in the current transaction; its commit. */
extern void apply_undecided(RaftXactId xact_id, const void *data, Size len);
extern void apply_undecided_commit(uint64 index, TimestampTz commit_time);

/* ---------- ordered_commit.c ---------- */

/* At XACT_EVENT_COMMIT and XACT_EVENT_ABORT (hooks.c). */
extern void ordercommit_committed(void);
extern void ordercommit_aborted(void);

/* The origin's id; InvalidRepOriginId when there is none. Needs a transaction. */
extern RepOriginId ordercommit_origin(void);

/* ---------- apply_conflict.c ---------- */

extern Size conflict_shmem_size(void);
extern void conflict_shmem_init(void);

/* node_apply_watch */
extern void conflict_apply_watch(int apply_pid, uint64 index, int64 busy_us);

/* ---------- apply_rows.c ---------- */

/*
 * Bracket of one PostgreSQL transaction of the apply worker. Relations stay
 * open in between; apply_rows_end() closes all of them (before a statement
 * that may change them, and before the commit). An abort needs no call but
 * apply_rows_forget().
 */
extern void apply_rows_record(WsRecord *rec);	/* 'M', 'P', 'I', 'U', 'D' */
extern void apply_rows_entry(void);	/* what follows is another entry's */
extern void apply_rows_entry_done(void);
extern void apply_rows_end(void);
extern void apply_rows_forget(void);

/* apply_index.c, after an error: it came from an index expression, and will not come again. */
extern bool apply_index_has_failed(void);

/* ---------- apply_ddl.c ---------- */

/* While apply_statement() runs a statement of a user; stays set if that fails. */
extern bool apply_in_user_statement;

extern void apply_truncate(WsRecord *rec, uint64 index);
extern void apply_statement(WsRecord *rec);
extern PlannedStmt *apply_adapt_statement(PlannedStmt *pstmt);
extern bool apply_skips_query(const char *text);

#endif							/* PGQ_APPLY_INTERNAL_H */
