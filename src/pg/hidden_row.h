/*-------------------------------------------------------------------------
 *
 * hidden_row.h
 *		Making a deleted row of an unlogged table invisible to older snapshots too.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_HIDDEN_ROW_H
#define PGQ_HIDDEN_ROW_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/rel.h"

/*
 * For the current row of a scan, which this transaction has just deleted. A rollback does not bring
 * the row back. With another access method than heap, this does nothing.
 */
extern void hide_deleted_row(Relation rel, TupleTableSlot *row);

#endif							/* PGQ_HIDDEN_ROW_H */
