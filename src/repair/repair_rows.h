/*-------------------------------------------------------------------------
 *
 * repair_rows.h
 *		Making the rows of a table like those of another member.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPAIR_ROWS_H
#define PGQ_REPAIR_ROWS_H

#include "postgres.h"

#include "copy/tablesync_source.h"

/* The table's rows become those that the source's snapshot shows; with SPI connected. */
extern void repair_rows(TablesyncSource *source, uint32 table_id, uint64 *deleted,
						uint64 *inserted);

#endif							/* PGQ_REPAIR_ROWS_H */
