/*-------------------------------------------------------------------------
 *
 * tablesync_stale.h
 *		Snapshots from before the tables were replaced by a table sync.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TABLESYNC_STALE_H
#define PGQ_TABLESYNC_STALE_H

#include "nodes/plannodes.h"
#include "utils/snapshot.h"

/* The apply worker's transaction is about to exchange tables. */
extern void tablesync_note_replacing(void);

/* 40001 when a replicated table of the plan would look empty to the snapshot. */
extern void tablesync_check_query(const PlannedStmt *plan, Snapshot snapshot);

/* The same for a utility statement that has locked, or read, its tables. */
extern void tablesync_check_snapshot(void);

#endif							/* PGQ_TABLESYNC_STALE_H */
