/*-------------------------------------------------------------------------
 *
 * row_encode.h
 *		Row changes as records of the write set (writeset.h), session side.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ROWCODEC_H
#define PGQ_ROWCODEC_H

#include "postgres.h"

#include "rows/keys.h"

/*
 * made_by: the command of this transaction that made the old row;
 * InvalidCommandId for a row that was there before.
 */
extern void rowcodec_insert(RelPlan *plan, TupleTableSlot *row, CommandId cid);
extern void rowcodec_update(RelPlan *plan, TupleTableSlot *old_row, TupleTableSlot *new_row,
							bool send_old, CommandId made_by, CommandId cid);
extern void rowcodec_delete(RelPlan *plan, TupleTableSlot *row, CommandId made_by, CommandId cid);

/* Does a column that identifies this row name an object that was dropped? */
extern bool rowcodec_identity_dangles(RelPlan *plan, TupleTableSlot *row);

#endif							/* PGQ_ROWCODEC_H */
