/*-------------------------------------------------------------------------
 *
 * tablesync_guard.h
 *		Denying access to tables that a joining server is still loading.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TABLESYNC_GUARD_H
#define PGQ_TABLESYNC_GUARD_H

#include "nodes/plannodes.h"
#include "nodes/primnodes.h"

/* Is the table being loaded? */
extern bool tablesync_guard_active(Oid relid);

/* 55000 if so: around ExecutorStart, before COPY, a schema statement, a scan of ours, a call. */
extern void tablesync_guard_check_query(const PlannedStmt *plan, int eflags);
extern void tablesync_guard_check_copy(const RangeVar *name);
extern void tablesync_guard_check_schema(Oid relid);
extern void tablesync_guard_check_read(Oid relid);
extern void tablesync_guard_check_function(Oid function);

/* ---------- for the table sync ---------- */

/* Installs or removes the guard of the table with this quoted name. */
extern void tablesync_guard_table(const char *name, bool on);
extern void tablesync_guard_drop_all(void);
extern void tablesync_guard_review(void);
extern void tablesync_guard_over(void);

/*
 * All replicated tables at once, from this transaction's commit until
 * quorum._catch_up is emptied.
 */
extern void tablesync_guard_close(void);
extern bool tablesync_is_closed(void);

/*
 * Closes the replicated tables of all further databases to clients, or opens
 * them. A complete sync opens them too.
 */
extern void tablesync_guard_close_further(bool are_closed);

/* That, or a table has the guard of a first copy. */
extern bool tablesync_is_loading(void);

/*
 * Around the statements of a missed entry: 55000 if rows that this member keeps
 * were computed from a closed table.
 */
extern void tablesync_guard_begin_entry(void);
extern void tablesync_guard_check_entry(void);

#endif							/* PGQ_TABLESYNC_GUARD_H */
