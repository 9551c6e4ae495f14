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

#endif							/* PGQ_TABLESYNC_GUARD_H */
