/*-------------------------------------------------------------------------
 *
 * apply_bulk.h
 *		Bulk loading of another member's rows, for table sync and repair.
 *
 * Like rows from the log (apply_rows.c), they are stored without any checks.
 * In the apply worker or a copy worker, in a transaction:
 *
 *	bulk = apply_bulk_begin(rel);
 *	while (... apply_bulk_row(bulk, &context) can be filled ...)
 *		apply_bulk_store(bulk);
 *	apply_bulk_end(bulk);
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_APPLY_BULK_H
#define PGQ_APPLY_BULK_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/rel.h"

typedef struct ApplyBulk ApplyBulk;

/* The relation stays the caller's; locked for writing. */
extern ApplyBulk *apply_bulk_begin(Relation rel);

/*
 * An empty row, to be filled as for ExecStoreVirtualTuple(). Values in the context live
 * until the row is in the table.
 */
extern TupleTableSlot *apply_bulk_row(ApplyBulk *bulk, MemoryContext *values);

/* The row is complete. */
extern void apply_bulk_store(ApplyBulk *bulk);

/* Closes what the apply side has open; returns how many rows there were. */
extern uint64 apply_bulk_end(ApplyBulk *bulk);

#endif							/* PGQ_APPLY_BULK_H */
