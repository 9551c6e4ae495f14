/*-------------------------------------------------------------------------
 *
 * large_xact.c
 *		Staging the records of a large transaction.
 *
 * A log entry is held in memory and sent as a whole, and all later commits wait for it. So a
 * transaction whose records exceed quorum.max_entry_size sends them in advance, in chunks. Each
 * chunk is a small entry of its own, which stores the records in the table quorum.staged_rows
 * (staged_rows.h). They have no effect until the transaction's entry refers to them, so the
 * transaction still commits atomically.
 *
 * This happens at COMMIT, when savepoints have had their effect and the order of the records is
 * known. Each stretch of rows becomes a chunk, and a 'C' record takes its place in the write set.
 * Statements stay in the entry, where the trial and the schema log look for them. What remains is
 * an ordinary write set, which is proposed like any other.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "compat.h"
#include "lib/wait_point.h"
#include "rows/large/chunk_compression.h"
#include "rows/large/large_xact.h"
#include "rows/record_scan.h"
#include "rows/large/staged_rows.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"
#include "settings.h"

/* Fewer bytes between two statements are not worth an entry of their own. */
#define MIN_CHUNK_BYTES		1024
#define MAX_CHUNK_TABLES	64

/* The write set's records, while they are replaced. */
typedef struct Reduction
{
	Staging		staging;
	StringInfoData chunk;		/* records that are not stored yet */
	uint32		chunk_records;
	List	   *chunk_tables;
	bool		compresses;
	StringInfoData compressed;
	StringInfoData entry;		/* what remains */
	uint32		entry_records;
} Reduction;

static Size
large_chunk_bytes(void)
{
	return Min(STAGED_CHUNK_BYTES, (Size) quorum_max_entry_size_kb * 1024 / 4);
}

/* Stages the collected records, and puts a 'C' record that refers to them into the entry. */
static void
reduction_store(Reduction *r)
{
	int			first = r->staging.chunks + 1;

	/* One row may be larger than any entry should be, and then spans several chunks. */
	for (Size done = 0, len; done < (Size) r->chunk.len; done += len)
	{
		len = r->chunk.len - done;
		if (len > 2 * large_chunk_bytes())
			len = large_chunk_bytes();
		if (done == 0 && r->compresses && chunk_compress(r->chunk.data, len, &r->compressed))
			staging_store(&r->staging, r->compressed.data, r->compressed.len, r->chunk_records);
		else
			staging_store(&r->staging, r->chunk.data + done, len, done == 0 ? r->chunk_records : 0);
		large_xact_report_staged(len);
		WAIT_POINT_FOR("chunk-staged", "%d", r->staging.chunks);
	}
	appendStringInfoChar(&r->entry, 'C');
	ws_put_string(&r->entry, r->staging.id);
	ws_put_varint(&r->entry, first);
	ws_put_varint(&r->entry, r->staging.chunks);
	ws_put_varint(&r->entry, list_length(r->chunk_tables));
	foreach_int(table_id, r->chunk_tables)
		ws_put_varint(&r->entry, (uint32) table_id);
	r->entry_records++;
}

static void
reduction_flush(Reduction *r)
{
	if (r->chunk.len >= MIN_CHUNK_BYTES)
		reduction_store(r);
	else
	{
		appendBinaryStringInfo(&r->entry, r->chunk.data, r->chunk.len);
		r->entry_records += r->chunk_records;
	}
	resetStringInfo(&r->chunk);
	r->chunk_records = 0;
	list_free(r->chunk_tables);
	r->chunk_tables = NIL;
}

static void
reduction_add(Reduction *r, const WsRecord *record, NodePart bytes)
{
	if (record->type == 'X' || record->type == 'T')
	{
		reduction_flush(r);
		appendBinaryStringInfo(&r->entry, bytes.data, (int) bytes.len);
		r->entry_records++;
		return;
	}
	appendBinaryStringInfo(&r->chunk, bytes.data, (int) bytes.len);
	r->chunk_records++;
	if (record->table_id != 0)
		r->chunk_tables = list_append_unique_int(r->chunk_tables, (int) record->table_id);
	if ((Size) r->chunk.len >= large_chunk_bytes() || list_length(r->chunk_tables) == MAX_CHUNK_TABLES)
		reduction_flush(r);
}

void
large_xact_before_commit(void)
{
	uint64		total = writeset_record_bytes();
	Reduction	r = {0};
	RecordScan *scan;
	const WsRecord *record;
	NodePart	bytes;
	uint64		offset = 0;
	Size		taken_bytes = 0;
	uint32		taken_records = 0;

	claim_before_commit();
	if (total <= (uint64) quorum_max_entry_size_kb * 1024)
		return;
	node_require(NEED_WRITE);
	large_xact_report_size(total);
	large_xact_report_phase(LARGE_STAGING);
	staging_begin(&r.staging, NULL, total);
	initStringInfo(&r.chunk);
	initStringInfo(&r.entry);
	initStringInfo(&r.compressed);
	r.compresses = chunk_compression_is_possible();

	scan = writeset_scan_records();
	writeset_divert();
	while ((record = record_scan_next(scan, &bytes)) != NULL)
	{
		reduction_add(&r, record, bytes);
		offset += bytes.len;

		/*
		 * Other members may already have the records up to this offset, from the stream (stream.c).
		 * They get the rest from the entry, so no chunk may span that place.
		 */
		if (offset != writeset_taken_bytes())
			continue;
		reduction_flush(&r);
		taken_bytes = r.entry.len;
		taken_records = r.entry_records;
	}
	reduction_flush(&r);
	writeset_divert_end();
	record_scan_end(scan);

	writeset_replace_records(&r.entry, r.entry_records, taken_bytes, taken_records);

	/* Chunks expire if their transaction never commits. We must not commit without them. */
	staging_protect(&r.staging);
	writeset_contents.large = true;
	large_xact_report_phase(LARGE_COMMITTING);
}
