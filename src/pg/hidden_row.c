/*-------------------------------------------------------------------------
 *
 * hidden_row.c
 *		See hidden_row.h.
 *
 * We set the hint that the inserting transaction has aborted. All snapshots and VACUUM believe that
 * hint without asking further. The deletion has done the rest: it has cleared the page's bit in the
 * visibility map, deleted the TOAST values, and marked the page for pruning.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/tableam.h"
#include "storage/bufmgr.h"

#include "pg/hidden_row.h"

void
hide_deleted_row(Relation rel, TupleTableSlot *row)
{
	const BufferHeapTupleTableSlot *stored = (BufferHeapTupleTableSlot *) row;
	HeapTupleHeader header;

	/* No WAL is written. */
	Assert(rel->rd_rel->relpersistence == RELPERSISTENCE_UNLOGGED);
	if (rel->rd_tableam != GetHeapamTableAmRoutine())
		return;
	Assert(BufferIsValid(stored->buffer));
	header = stored->base.tuple->t_data;
	LockBuffer(stored->buffer, BUFFER_LOCK_EXCLUSIVE);
	header->t_infomask = (header->t_infomask & ~HEAP_XMIN_COMMITTED) | HEAP_XMIN_INVALID;
	MarkBufferDirty(stored->buffer);
	LockBuffer(stored->buffer, BUFFER_LOCK_UNLOCK);
}
