/*-------------------------------------------------------------------------
 *
 * apply_bulk.c
 *		See apply_bulk.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "utils/memutils.h"

#include "rows/store/apply_bulk.h"
#include "rows/store/apply_map.h"

/* Rows that go into the table together, with one WAL record for each page. */
#define BATCH_ROWS	200
#define BATCH_BYTES	(Size) (256 * 1024)

struct ApplyBulk
{
	ApplyRel   *rel;
	BulkInsertState insert;
	MemoryContext values;		/* of the rows in slots */
	TupleDesc	desc;			/* a copy, which the slots need not pin */
	TupleTableSlot *slots[BATCH_ROWS];	/* made when they are first used */
	int			nslots;
	int			used;
	uint64		rows;
};

ApplyBulk *
apply_bulk_open(ApplyRel *rel)
{
	ApplyBulk  *bulk = palloc0_object(ApplyBulk);

	bulk->rel = rel;
	bulk->insert = GetBulkInsertState();
	bulk->desc = CreateTupleDescCopy(RelationGetDescr(rel->rel));
	bulk->values = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum rows to be stored",
										 ALLOCSET_DEFAULT_SIZES);
	return bulk;
}

ApplyBulk *
apply_bulk_begin(Relation rel)
{
	return apply_bulk_open(apply_map_open(RelationGetRelid(rel)));
}

TupleTableSlot *
apply_bulk_row(ApplyBulk *bulk, MemoryContext *values)
{
	if (bulk->used == bulk->nslots)
		bulk->slots[bulk->nslots++] = MakeSingleTupleTableSlot(bulk->desc, table_slot_callbacks(bulk->rel->rel));
	*values = bulk->values;
	return bulk->slots[bulk->used];
}

static void
store_batch(ApplyBulk *bulk)
{
	MemoryContext old = MemoryContextSwitchTo(bulk->values);

	table_multi_insert(bulk->rel->rel, bulk->slots, bulk->used, GetCurrentCommandId(true), bulk->rel->insert_options, bulk->insert);
	apply_index_rows(bulk->rel, bulk->slots, bulk->used);
	for (int i = 0; i < bulk->used; i++)
		ExecClearTuple(bulk->slots[i]);
	bulk->rows += bulk->used;
	bulk->used = 0;
	MemoryContextSwitchTo(old);
	MemoryContextReset(bulk->values);
}

void
apply_bulk_store(ApplyBulk *bulk)
{
	TupleTableSlot *slot = bulk->slots[bulk->used++];

	if (TTS_EMPTY(slot))
		ExecStoreVirtualTuple(slot);
	if (bulk->used == BATCH_ROWS || MemoryContextMemAllocated(bulk->values, false) > BATCH_BYTES)
		store_batch(bulk);
}

uint64
apply_bulk_close(ApplyBulk *bulk)
{
	uint64		rows;

	if (bulk->used > 0)
		store_batch(bulk);
	table_finish_bulk_insert(bulk->rel->rel, 0);
	FreeBulkInsertState(bulk->insert);
	for (int i = 0; i < bulk->nslots; i++)
		ExecDropSingleTupleTableSlot(bulk->slots[i]);
	FreeTupleDesc(bulk->desc);
	MemoryContextDelete(bulk->values);
	rows = bulk->rows;
	pfree(bulk);
	return rows;
}

uint64
apply_bulk_end(ApplyBulk *bulk)
{
	uint64		rows = apply_bulk_close(bulk);

	apply_map_close();
	return rows;
}
