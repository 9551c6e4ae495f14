/*-------------------------------------------------------------------------
 *
 * view_rows.h
 *		The rows of materialized views.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_VIEW_ROWS_H
#define PGQ_VIEW_ROWS_H

#include "postgres.h"

#include "storage/lockdefs.h"

/* Stands for all materialized views in quorum.difference. */
#define VIEWS_TABLE_ID	2147483647

/* Is it a materialized view, and not one of this server alone? */
extern bool viewrows_are_shared(Oid relid);

/* Before REFRESH. */
extern void viewrows_lock(Oid relid, LOCKMODE lockmode);

/* After CREATE or REFRESH, and after the script of an extension. The statement began at start_index. */
extern void viewrows_send(Oid relid, uint64 start_index, bool concurrent, bool skip_data);
extern void viewrows_send_scripted(uint64 start_index);

/* Deletes all rows, before those of another member are stored. */
extern void viewrows_reset(Oid relid, bool populated);

#endif							/* PGQ_VIEW_ROWS_H */
