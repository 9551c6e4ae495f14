/*-------------------------------------------------------------------------
 *
 * tablesync.h
 *		What the apply worker, the hooks and monitoring need of a table sync.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TABLESYNC_H
#define PGQ_TABLESYNC_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "executor/execdesc.h"
#include "optimizer/planner.h"
#include "utils/snapshot.h"

#include "rows/loading/tablesync_guard.h"
#include "rows/loading/tablesync_progress.h"
#include "rows/loading/tablesync_stale.h"

/* ---------- tablesync_serve.c ---------- */

extern bool tablesync_skips_lock(const Node *stmt);
extern void tablesync_query_has_run(const QueryDesc *query, uint64 count);
extern PlannedStmt *tablesync_plan(planner_hook_type next, Query *query, const char *query_string, int cursor_options,
								   ParamListInfo params);

/* ---------- tablesync_source.c ---------- */

/*
 * Before a job replaces the file of a table or an index, which would make a copy of all databases begin
 * again. Returns false if such a copy from this member is running or about to begin. Otherwise
 * a copy waits until this process releases its advisory locks.
 */
extern bool tablesync_try_to_keep_out(void);

/* ---------- tablesync_yield.c ---------- */

/* Does a table sync wait here for a native prepared transaction? And does it still need the table afterwards? */
extern bool tablesync_is_blocked(void);
extern bool tablesync_is_passing(void);

/* In a transaction, before a native one with a local part commits: terminates the sessions that read past its locks. */
extern void tablesync_end_readers(TransactionId native_xid);

/* ---------- tablesync_copy.c ---------- */

extern void tablesync_copy_abandon(void);

/* ---------- tablesync_schema.c ---------- */

/* Run in a subtransaction and return its error, or NULL. */
extern ErrorData *tablesync_run_statement(const char *text);

/* ---------- tablesync_created.c ---------- */

extern void tablesync_object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id, void *arg);

/* ---------- tablesync_rebuild.c ---------- */

/*
 * In the apply worker: saves the copy for a rebuild, if one is wanted, else returns false.
 * tablesync_iteration() then loads it.
 */
extern bool tablesync_prepare_rebuild(void);

/* Ends the repair in quorum._own_repair, which has changed nothing. */
extern void tablesync_note_failed_repair(const ErrorData *edata, bool was_taking_turn);

/* ---------- tablesync.c ---------- */

/* In the apply worker: the error for which a catch-up keeps failing, or NULL. */
extern const ErrorData *tablesync_catch_up_error(void);

/*
 * In the apply worker: run a table sync if one is needed, else return false.
 * The caller is to pause for *pause_ms before the next call. Throws only FATAL.
 */
extern bool tablesync_iteration(int64 *pause_ms);

/* In a transaction of any process: are the tables open, with no saved copy to replace them? */
extern bool tablesync_has_whole_tables(void);

/* At its start: a table sync that was loaded just before a crash. */
extern void tablesync_resume(void);

#endif							/* PGQ_TABLESYNC_H */
