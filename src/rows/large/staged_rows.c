/*-------------------------------------------------------------------------
 *
 * staged_rows.c
 *		See staged_rows.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "lib/tuple_scan.h"
#include "node/log_room.h"
#include "rows/store/apply.h"
#include "lib/internal_sql.h"
#include "node/apply_conflict.h"
#include "node/flow_control.h"
#include "node/node.h"
#include "rows/large/chunk_compression.h"
#include "rows/internal_entry.h"
#include "rows/large/large_xact.h"
#include "rows/row_encode.h"
#include "rows/large/staged_rows.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"

#define RETRY_MS	100
#define PATIENCE_FACTOR	3

/* The schema_name of a note. Its table_name is empty. */
#define NOTE_MARK	"note"

/* Some columns of quorum.staged_rows. */
enum
{
	Anum_node_id = 4,
	Anum_schema_name = 6,
	Anum_table_name = 7,
	Anum_records = 11
};

/* ---------- at the origin ---------- */

void
staging_begin(Staging *staging, Relation rel, uint64 bytes_total)
{
	memset(staging, 0, sizeof(*staging));
	staging->id = node_xact_id_out(node_next_xact_id());
	staging->schema_name = rel ? get_namespace_name(RelationGetNamespace(rel)) : "";
	staging->table_name = rel ? pstrdup(RelationGetRelationName(rel)) : "";
	staging->bytes_total = bytes_total;
	staging->started_at = GetCurrentTimestamp();
}

/*
 * Paces the chunks. A member's commits wait behind its backlog of chunks, which flow control would
 * let grow to a second or more. So wait until a majority has applied this chunk, and a little
 * longer for the other members. Both limits are relative to the time that the chunk has taken, so
 * that a slow member cannot stall us.
 */
void
staging_await_members(uint64 index, int64 begun_us)
{
	int64		now_us = node_monotonic_us();
	char		missing[NODE_DETAIL_LEN];

	(void) node_wait_applied_elsewhere(index, NODE_VOTERS_MAJORITY, now_us + PATIENCE_FACTOR * (now_us - begun_us), missing);
	now_us = node_monotonic_us();
	(void) node_wait_applied_elsewhere(index, NODE_VOTERS_CONNECTED, now_us + (now_us - begun_us) / 4, missing);
	CHECK_FOR_INTERRUPTS();
}

/* A row of quorum.staged_rows, in the current memory context, and that table's plan. */
static TupleTableSlot *
chunk_row(const Staging *staging, int chunk, int attempt, uint32 nrecords, const bytea *records, RelPlan **plan)
{
	Relation	store = table_open(tables_oid_of(TABLES_STAGED_ROWS_ID), AccessShareLock);
	TupleTableSlot *row = MakeSingleTupleTableSlot(CreateTupleDescCopy(RelationGetDescr(store)), &TTSOpsVirtual);
	Datum		values[] = {
		CStringGetTextDatum(staging->id), Int32GetDatum(chunk), Int32GetDatum(attempt),
		Int64GetDatum(node_id()), TransactionIdGetDatum(GetTopTransactionId()),
		CStringGetTextDatum(staging->schema_name),
		CStringGetTextDatum(staging->table_name),
		UInt64GetDatum(staging->bytes_total), TimestampTzGetDatum(staging->started_at),
		UInt32GetDatum(nrecords), PointerGetDatum(records)
	};

	/*
	 * The row is never inserted here. It is only encoded as a record, since the chunk has to commit
	 * by itself while our transaction stays open.
	 */
	if (RelationGetNumberOfAttributes(store) != lengthof(values))
		elog(ERROR, "unexpected columns in quorum.staged_rows");
	memcpy(row->tts_values, values, sizeof(values));
	memset(row->tts_isnull, false, lengthof(values));
	*plan = keys_plan(store);
	table_close(store, NoLock);
	return ExecStoreVirtualTuple(row);
}

/* Inserts the row by an entry of its own, and waits until that is applied here. False: try again. */
static bool
chunk_insert(RelPlan *plan, TupleTableSlot *row, bool may_retry)
{
	StringInfoData header;
	NodePart	parts[2];
	NodeAnswer	answer;
	uint32		nrecords;
	int64		begun_us = node_monotonic_us();

	initStringInfo(&header);
	ws_put_head(&header, my_database_number(), 0, NULL, 0);
	parts[0] = (NodePart)
	{
		.data = header.data,.len = header.len
	};
	writeset_divert_empty();
	rowcodec_insert(plan, row, FirstCommandId);
	parts[1].data = writeset_diverted(&parts[1].len, &nrecords);
	log_room_require(SPACE_ADDS, parts[1].len);
	(void) propose(node_next_xact_id(), parts, lengthof(parts),
				   VERDICT(NODE_UNKNOWN) | VERDICT(NODE_UNAVAILABLE) | VERDICT(NODE_NO_ROOM), &answer);
	writeset_divert_empty();
	if (answer.verdict == NODE_COMMITTED)
	{
		/* the apply worker may be waiting for one of our locks */
		while (!node_wait_applied(answer.index, node_monotonic_us() + RETRY_MS * INT64CONST(1000)))
		{
			CHECK_FOR_INTERRUPTS();
			if (conflict_is_victim())
				conflict_raise_if_victim();
			node_require(NEED_MEMBERSHIP);
		}
		staging_await_members(answer.index, begun_us);
		return true;
	}
	if (!may_retry)
		node_report_no_quorum(answer.message, "No leader took the request in time.");
	node_pause(RETRY_MS);
	return false;
}

void
staging_store(Staging *staging, const char *data, Size len, uint32 nrecords)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum chunk", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old = MemoryContextSwitchTo(scratch);
	bytea	   *records = cstring_to_text_with_len(data, (int) len);

	/*
	 * Limit the retries. The session keeps its locks meanwhile, and the table sync that would
	 * restore the majority may need them.
	 */
	int64		patience_us = quorum_commit_timeout_ms == 0 ? USECS_PER_MINUTE : 2 * INT64CONST(1000) * quorum_commit_timeout_ms;
	int64		deadline_us = node_monotonic_us() + Min(patience_us, USECS_PER_MINUTE);
	int			attempt = 0;
	TupleTableSlot *row;
	RelPlan    *plan;

	/*
	 * An attempt whose outcome is unknown may still be applied. So each attempt has a number, which
	 * is part of the primary key, and a chunk can be stored twice without harm.
	 */
	do
		row = chunk_row(staging, staging->chunks + 1, ++attempt, nrecords, records, &plan);
	while (!chunk_insert(plan, row, node_monotonic_us() < deadline_us));
	if (++staging->chunks == 1)
		staging->first_attempt = attempt;
	MemoryContextSwitchTo(old);
	MemoryContextDelete(scratch);
	flow_control_wait();
}

/*
 * Makes sure that the chunks still exist where the transaction is applied. The maintenance worker
 * removes abandoned chunks beginning with the first, so it is enough to conflict with a deletion of
 * that one.
 */
void
staging_protect(const Staging *staging)
{
	RelPlan    *plan;
	TupleTableSlot *first;

	if (staging->chunks == 0)
		return;
	first = chunk_row(staging, 1, staging->first_attempt, 0, NULL, &plan);

	/*
	 * Add the key before looking for the row. A deletion is then either visible to the query, or
	 * above the key's snapshot index.
	 */
	keys_add_delete(plan, first, node_snapshot_index());
	if (internal_sql_value("SELECT 1 FROM quorum.staged_rows "
						   "WHERE (staging_id, chunk, attempt) = ($1, 1, $2)",
						   SQL_TEXT(staging->id), SQL_INT8(staging->first_attempt)) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 staging->table_name[0] == '\0' ? errmsg("the staged rows of the transaction were deleted") :
				 errmsg("the staged rows of table \"%s\" were deleted", staging->table_name),
				 errhint("The transaction might succeed if retried.")));
}

/* ---------- notes ---------- */

void
staging_post_note(const char *note)
{
	Staging		staging;

	staging_begin(&staging, NULL, 0);
	staging.schema_name = NOTE_MARK;
	writeset_divert();
	staging_store(&staging, note, strlen(note), 0);
	writeset_divert_end();
	staging_protect(&staging);
	(void) internal_sql_value("DELETE FROM quorum.staged_rows WHERE staging_id = $1",
							  SQL_TEXT(staging.id));
	CommandCounterIncrement();
}

/*
 * Every commit of an ordinary table asks, so this runs no query, and leaves neither a lock nor a
 * predicate lock. Ordinary tables stay writable while a table sync has locked ours.
 */
char *
staging_notes_of_others(void)
{
	const Oid	relid = tables_oid_of(TABLES_STAGED_ROWS_ID);
	char	   *notes = NULL;

	if (!OidIsValid(relid) || !ConditionalLockRelationOid(relid, AccessShareLock))
		return NULL;
	PushActiveSnapshot(GetTransactionSnapshot());	/* for values that are stored out of line */
	foreach_tuple(row, tuple_scan(table_open(relid, NoLock), AccessShareLock, InvalidOid,
								  SnapshotSelf))
	{
		if (DatumGetInt64(tuple_value(row, Anum_node_id)) != node_id() &&
			strcmp(TextDatumGetCString(tuple_value(row, Anum_schema_name)), NOTE_MARK) == 0 &&
			TextDatumGetCString(tuple_value(row, Anum_table_name))[0] == '\0')
			notes = psprintf("%s%s", notes != NULL ? notes : "",
							 TextDatumGetCString(tuple_value(row, Anum_records)));
	}
	PopActiveSnapshot();
	return notes;
}

/* ---------- where the transaction is applied ---------- */

uint32
staging_fetch(Datum id, int chunk, StringInfo to)
{
	Oid			types[] = {TEXTOID, INT4OID};
	Datum		args[] = {id, Int32GetDatum(chunk)};
	SavedRole	saved;
	const bytea *records;
	uint32		nrecords;
	bool		isnull;

	internal_sql_begin(&saved);

	/* Any attempt at the chunk will do, since all have the same records. */
	internal_sql_read_latest("SELECT records::bytea, record_count FROM quorum.staged_rows WHERE staging_id = $1 AND chunk = $2 LIMIT 1",
							 2, types, args);
	if (SPI_processed == 0)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("chunk %d of a transaction is missing in quorum.staged_rows", chunk),
				 errhint("Rejoin this server to the cluster.")));
	records = DatumGetByteaPP(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull));
	nrecords = pg_strtoint32(internal_sql_text(0, 2));
	if (nrecords > 0)
		chunk_expand(VARDATA_ANY(records), VARSIZE_ANY_EXHDR(records), to);
	else
		appendBinaryStringInfo(to, VARDATA_ANY(records), (int) VARSIZE_ANY_EXHDR(records));
	internal_sql_end(&saved);
	return nrecords;
}

static void
open_chunks(const WsRecord *record, WsReader *chunk)
{
	text	   *id = cstring_to_text_with_len(record->chunk.data, (int) record->chunk.len);
	StringInfoData records;

	initStringInfo(&records);
	for (uint64 i = record->first_chunk; i <= record->last_chunk; i++)
		chunk->nrecords += staging_fetch(PointerGetDatum(id), (int) i, &records);
	chunk->kind = WS_KIND_TRANSACTION;
	chunk->data = (const uint8 *) records.data;
	chunk->len = records.len;
	pfree(id);
}

/*
 * Reads the next record of an entry. A 'C' record stands for the records of staged chunks, which
 * are returned in its place; `chunk` is the reader for those.
 */
bool
staged_read_record(WsReader *rd, WsReader *chunk, WsRecord *record)
{
	for (;;)
	{
		if (chunk->data != NULL)
		{
			if (ws_read_record(chunk, record))
				return true;

			/* The chunks are used up, or unreadable. The caller looks for an error only in `rd`. */
			rd->error = chunk->error;
			rd->newer = chunk->newer;
			pfree(unconstify(uint8 *, chunk->data));
			memset(chunk, 0, sizeof(*chunk));
		}
		if (!ws_read_record(rd, record))
			return false;
		if (replication_is_own_entry())
			claim_note_own_record(rd, record);
		if (record->type != 'C')
			return true;
		open_chunks(record, chunk);
	}
}
