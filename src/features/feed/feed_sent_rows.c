/*-------------------------------------------------------------------------
 *
 * feed_sent_rows.c
 *		Rows that the origin sends without having written them.
 *
 * When a table with rows becomes replicated, or a schema statement computes its
 * rows, the other members insert them, after a TRUNCATE in the second case. The
 * origin's WAL has neither. A feed must be the same on all members, so the origin
 * writes them to quorum._sent_row, where feed_decode.c finds them. They are deleted
 * at once. Logical messages would not do, since any role can forge them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_publication.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "features/feed/feed.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "pg/logical_slots.h"

/* A null row stands for TRUNCATE. */
static void
write_row(Relation to, Relation rel, TupleTableSlot *row)
{
	Datum		values[] = {ObjectIdGetDatum(RelationGetRelid(rel)), row != NULL ? ExecFetchSlotHeapTupleDatum(row) : (Datum) 0};
	bool		nulls[] = {false, row == NULL};
	HeapTuple	tuple = own_table_form_tuple(to, lengthof(values), values, nulls);

	simple_heap_insert(to, tuple);
}

static void
write_rows(Relation to, Relation rel)
{
	MemoryContext per_row = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum sent row", ALLOCSET_DEFAULT_SIZES);
	TupleTableSlot *row = table_slot_create(rel, NULL);
	TableScanDesc scan = table_beginscan(rel, GetActiveSnapshot(), 0, NULL);

	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		MemoryContext old = MemoryContextSwitchTo(per_row);

		write_row(to, rel, row);
		MemoryContextSwitchTo(old);
		MemoryContextReset(per_row);
		CHECK_FOR_INTERRUPTS();
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(row);
	MemoryContextDelete(per_row);
}

void
feed_note_sent(Oid relid, bool emptied)
{
	Relation	to;
	ListCell   *lc;

	/* A slot that is created later waits for this transaction. */
	(void) GetTopTransactionId();
	if (!logical_slots_have_prefix(FEED_SLOT_PREFIX) || !OidIsValid(relid_by_name("quorum", SENT_ROW_TABLE)))
		return;
	CommandCounterIncrement();
	PushActiveSnapshot(GetLatestSnapshot());
	to = own_table_check(table_open(relid_by_name("quorum", SENT_ROW_TABLE), RowExclusiveLock));
	foreach(lc, get_rel_relkind(relid) == RELKIND_RELATION ? list_make1_oid(relid) : find_all_inheritors(relid, AccessShareLock, NULL))
	{
		Relation	rel = table_open(lfirst_oid(lc), AccessShareLock);
		PublicationDesc published;

		RelationBuildPublicationDesc(rel, &published);
		if (emptied && published.pubactions.pubtruncate)
			write_row(to, rel, NULL);
		else if (!emptied && published.pubactions.pubinsert && rel->rd_rel->relkind == RELKIND_RELATION)
			write_rows(to, rel);
		table_close(rel, NoLock);
	}
	CommandCounterIncrement();
	(void) internal_sql_delete_rows(RelationGetRelid(to), RowExclusiveLock);
	table_close(to, NoLock);
	PopActiveSnapshot();
}
