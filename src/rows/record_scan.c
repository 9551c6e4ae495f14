/*-------------------------------------------------------------------------
 *
 * record_scan.c
 *		See record_scan.h.
 *
 * Records are parsed in a window. It is refilled from the file, or holds one
 * run of a command's records as it comes out of the sort.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_operator.h"
#include "catalog/pg_type.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/tuplesort.h"
#include "utils/wait_event.h"

#include "rows/store/apply.h"
#include "rows/record_scan.h"

#define READ_BYTES		((Size) 1024 * 1024)
#define RUN_BYTES		(32 * 1024)
#define SORT_MEMORY_KB	(16 * 1024)

struct RecordScan
{
	MemoryContext context;
	WsRecord   *record;
	const char *window;
	Size		len;
	Size		pos;

	File		file;
	uint64		file_pos;
	uint64		file_len;
	char	   *buffer;
	Size		buffer_size;

	Tuplesortstate *sorted;		/* of (command, place, records) */
	TupleTableSlot *run;
};

/* Keeps the incomplete record at the end of the window. */
static bool
scan_read_more(RecordScan *scan)
{
	Size		kept = scan->len - scan->pos;
	int			wanted;

	if (scan->file_pos == scan->file_len)
		return false;
	if (scan->buffer == NULL)
		scan->buffer = MemoryContextAlloc(scan->context, scan->buffer_size = 2 * READ_BYTES);
	memmove(scan->buffer, scan->buffer + scan->pos, kept);

	/* One record can be larger than the buffer. */
	if (kept + READ_BYTES > scan->buffer_size)
		scan->buffer = repalloc_huge(scan->buffer, scan->buffer_size *= 2);
	wanted = (int) Min(READ_BYTES, scan->file_len - scan->file_pos);
	if (FileRead(scan->file, scan->buffer + kept, wanted, (off_t) scan->file_pos, WAIT_EVENT_BUFFILE_READ) != wanted)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not read back the temporary file of a write set: %m")));
	scan->file_pos += wanted;
	scan->window = scan->buffer;
	scan->len = kept + wanted;
	scan->pos = 0;
	return true;
}

static bool
scan_next_run(RecordScan *scan)
{
	bool		isnull;
	const bytea *records;

	if (!tuplesort_gettupleslot(scan->sorted, true, false, scan->run, NULL))
		return false;
	records = DatumGetByteaPP(slot_getattr(scan->run, 3, &isnull));
	scan->window = VARDATA_ANY(records);
	scan->len = VARSIZE_ANY_EXHDR(records);
	scan->pos = 0;
	return true;
}

const WsRecord *
record_scan_next(RecordScan *scan, NodePart *bytes)
{
	do
	{
		WsReader	rd = {.data = (const uint8 *) scan->window,.len = scan->len,.pos = scan->pos,
		.kind = WS_KIND_TRANSACTION,.nrecords = 1};

		/*
		 * A record that cannot be read is taken to be incomplete, until there is nothing more to
		 * read.
		 */
		if (ws_read_record(&rd, scan->record))
		{
			Assert(scan->window != NULL);
			bytes->data = scan->window + scan->pos;
			bytes->len = rd.pos - scan->pos;
			scan->pos = rd.pos;
			return scan->record;
		}
		CHECK_FOR_INTERRUPTS();
	} while (scan->sorted != NULL ? scan_next_run(scan) : scan_read_more(scan));
	if (scan->pos != scan->len)
		elog(ERROR, "could not read the write set");
	return NULL;
}

/* run begins with room for a varlena header, and is emptied. */
static void
sort_put_run(Tuplesortstate *sort, TupleTableSlot *slot, int64 command, int64 place, StringInfo run)
{
	SET_VARSIZE(run->data, run->len);
	ExecClearTuple(slot);
	slot->tts_values[0] = Int64GetDatum(command);
	slot->tts_values[1] = Int64GetDatum(place);
	slot->tts_values[2] = PointerGetDatum(run->data);
	memset(slot->tts_isnull, false, 3);
	tuplesort_puttupleslot(sort, ExecStoreVirtualTuple(slot));
	run->len = VARHDRSZ;
}

/*
 * Sorts the records by their command, and keeps their order within each. It sorts runs of records
 * instead of single ones, which is much cheaper.
 */
static void
scan_sort(RecordScan *scan)
{
	AttrNumber	columns[] = {1, 2};
	Oid			operators[] = {Int8LessOperator, Int8LessOperator};
	Oid			collations[] = {InvalidOid, InvalidOid};
	bool		nulls_first[] = {false, false};
	TupleDesc	desc = CreateTemplateTupleDesc(3);
	Tuplesortstate *sort;
	TupleTableSlot *slot;
	const WsRecord *record;
	StringInfoData run;
	NodePart	bytes;
	int64		command = 0;
	int64		place = 0;

	TupleDescInitEntry(desc, 1, "command", INT8OID, -1, 0);
	TupleDescInitEntry(desc, 2, "place", INT8OID, -1, 0);
	TupleDescInitEntry(desc, 3, "records", BYTEAOID, -1, 0);
	slot = MakeSingleTupleTableSlot(desc, &TTSOpsVirtual);
	sort = tuplesort_begin_heap(desc, lengthof(columns), columns, operators, collations, nulls_first,
								SORT_MEMORY_KB, NULL, TUPLESORT_NONE);
	initStringInfo(&run);
	run.len = VARHDRSZ;
	while ((record = record_scan_next(scan, &bytes)) != NULL)
	{
		/* An 'M' record says to which command the following records belong, and so ends a run. */
		if (record->type == 'M' || run.len > RUN_BYTES)
			sort_put_run(sort, slot, command, place++, &run);
		if (record->type == 'M')
			command = record->command;
		appendBinaryStringInfo(&run, bytes.data, (int) bytes.len);
	}
	sort_put_run(sort, slot, command, place, &run);
	tuplesort_performsort(sort);
	scan->sorted = sort;
	scan->run = MakeSingleTupleTableSlot(desc, &TTSOpsMinimalTuple);
}

RecordScan *
record_scan_begin(const char *data, File file, uint64 len, bool sort)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum record scan", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old = MemoryContextSwitchTo(context);
	RecordScan *scan = palloc0_object(RecordScan);

	scan->context = context;
	scan->record = apply_make_record();
	scan->window = data;
	scan->file = file;
	if (data != NULL)
		scan->len = len;
	else
		scan->file_len = len;
	if (sort)
		scan_sort(scan);
	MemoryContextSwitchTo(old);
	return scan;
}

void
record_scan_end(RecordScan *scan)
{
	if (scan->sorted != NULL)
		tuplesort_end(scan->sorted);
	MemoryContextDelete(scan->context);
}
