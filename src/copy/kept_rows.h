/*-------------------------------------------------------------------------
 *
 * kept_rows.h
 *		Keeping the rows that a repair removes or changes, so that it can be undone.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_KEPT_ROWS_H
#define PGQ_KEPT_ROWS_H

#include "postgres.h"

#include "nodes/execnodes.h"

#include "copy/tablesync_source.h"

/*
 * Both keep the rows that the source's snapshot lacks, as pending ones. If those do not fit they
 * raise 53400, or, if source->may_lose_rows, return a description of the rest; otherwise NULL.
 * The first runs in a transaction. The second runs outside one, before a table sync.
 */
extern char *kept_rows_of_table(const TablesyncSource *source, uint32 table_id, bool with_marked);
extern char *kept_rows_before_sync(const TablesyncSource *source);

/* In the transaction that gives up the rows of that table, or with 0 of all tables. */
extern void kept_rows_confirm(uint32 table_id);

/* tablesync_copy.c: for each row at the source, hash_array_extended() of its packed values. */
extern void tablesync_hash_rows(PGconn *conn, const TablesyncUnit *unit, const ReturnSetInfo *to);

#endif							/* PGQ_KEPT_ROWS_H */
