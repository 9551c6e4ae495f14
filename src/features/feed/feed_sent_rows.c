/*-------------------------------------------------------------------------
 *
 * feed_sent_rows.c
 *		What a feed has of an entry, although a slot does not.
 *
 * When a table with rows becomes replicated, the origin sends them without having
 * written them. When a schema statement computes the rows of a table, no member's WAL
 * shows them (ddl/tables/ddl_rows.c). They are written to quorum._sent_row, where feed_decode.c
 * finds them, and deleted at once. Logical messages would not do, since any role can
 * forge them.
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

static const TableShape sent_row_shape = {true, {OIDOID, BYTEAOID}};

/* NULL: there is no feed. */
static Relation
begin_writing(void)
{
	/* A slot that is created later waits for this transaction. */
	(void) GetTopTransactionId();
	if (!logical_slots_have_prefix(FEED_SLOT_PREFIX, false) ||
		!OidIsValid(relid_by_name("quorum", SENT_ROW_TABLE)))
		return NULL;
	CommandCounterIncrement();
	PushActiveSnapshot(GetLatestSnapshot());
	return own_table_check(table_open(relid_by_name("quorum", SENT_ROW_TABLE), RowExclusiveLock),
						   &sent_row_shape);
}

static void
end_writing(Relation to)
{
	table_close(to, NoLock);
	PopActiveSnapshot();
}

/* No data stands for TRUNCATE, and no relation for a message. */
static ItemPointer
write_row(Relation to, Oid relid, Datum data)
{
	Datum		values[] = {ObjectIdGetDatum(relid), data};
	bool		nulls[] = {false, data == (Datum) 0};
	HeapTuple	tuple = own_table_form_tuple(to, lengthof(values), values, nulls);

	simple_heap_insert(to, tuple);
	return &tuple->t_self;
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

		(void) write_row(to, RelationGetRelid(rel), ExecFetchSlotHeapTupleDatum(row));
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
	Relation	to = begin_writing();

	if (to == NULL)
		return;
	foreach_oid(part, get_rel_relkind(relid) == RELKIND_RELATION ? list_make1_oid(relid) :
				find_all_inheritors(relid, AccessShareLock, NULL))
	{
		Relation	rel = table_open(part, AccessShareLock);
		PublicationDesc published;

		/* Write only what some publication would send, since the rows can be many. */
		RelationBuildPublicationDesc(rel, &published);
		if (emptied && published.pubactions.pubtruncate)
			(void) write_row(to, RelationGetRelid(rel), (Datum) 0);
		else if (!emptied && published.pubactions.pubinsert && rel->rd_rel->relkind == RELKIND_RELATION)
			write_rows(to, rel);
		table_close(rel, NoLock);
	}

	/* Only the WAL records of the insertions are needed. */
	CommandCounterIncrement();
	(void) internal_sql_delete_rows(RelationGetRelid(to), RowExclusiveLock);
	end_writing(to);
}

void
feed_note_message(const char *prefix, const bytea *content, bool is_text)
{
	Relation	to = begin_writing();
	ItemPointer row;

	if (to == NULL)
		return;
	row = write_row(to, InvalidOid, feed_message_object(prefix, content, is_text));
	CommandCounterIncrement();
	simple_heap_delete(to, row);
	end_writing(to);
}
