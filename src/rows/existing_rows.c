/*-------------------------------------------------------------------------
 *
 * existing_rows.c
 *		Captures the rows that a table already has, as ordinary row records.
 *
 * Used when a table becomes replicated or is rewritten. The records of a small
 * table go into the write set. Those of a large one are staged: inserted in
 * chunks into the replicated table quorum.staged_rows, one entry each. The
 * transaction's own entry then names them, so the table still appears
 * atomically and its rows are on a majority's disk.
 *
 * Writers continue while rows are staged. The first round captures one
 * snapshot, each further round the difference to a newer one, and only the
 * last blocks writers. The older snapshot stays registered, so its row
 * versions are not removed. A round's deletions precede its insertions, for
 * the sake of unique indexes.
 *
 * The maintenance worker deletes the chunks when their transaction has ended,
 * also after a crash. If that races with the transaction's proposal and wins,
 * certification refuses the transaction.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "apply/apply.h"
#include "node/apply_conflict.h"
#include "rows/capture.h"
#include "compat.h"
#include "lib/internal_sql.h"
#include "lib/unreadable.h"
#include "node/node.h"
#include "rows/internal_entry.h"
#include "rows/row_encode.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"

#define MAX_ENTRY_BYTES		((Size) quorum_max_transaction_size_kb * 1024)
#define CHUNK_BYTES			Min(MAX_ENTRY_BYTES / 4, 1024 * 1024)
#define SMALL_BYTES			Max(MAX_ENTRY_BYTES / 64, 2 * BLCKSZ)	/* compressed values
																	 * grow */
#define FEW_CHANGES			1000	/* worth blocking writers for */
#define MAX_ROUNDS			10
#define RETRY_MS			100
#define NOTICE_EVERY_US		(10 * USECS_PER_SEC)

typedef struct StagedRows
{
	char	   *id;
	Relation	rel;
	Snapshot	snapshot;		/* the state that the staged chunks represent */
	int			chunks;
	int			first_attempt;	/* the attempt that stored chunk 1 */
	uint64		rows;
	uint64		changed;		/* rows changed since the first round */
	uint64		bytes;
	uint64		bytes_total;
	TimestampTz started_at;
	int64		next_notice_us;
} StagedRows;

/* One scan of a table and its partitions. */
typedef struct RowScan
{
	Snapshot	shown;			/* capture rows visible to this snapshot */
	Snapshot	hidden;			/* ... but not to this one, if set */
	bool		as_deleted;
	StagedRows *staged;			/* NULL: into the write set */
	bool		found_opposite; /* output: a row is visible only to `hidden` */
} RowScan;

static uint64
table_bytes(Oid relid)
{
	/* an ordinary table has no partition tree */
	return strtou64(internal_sql_get_result(psprintf("SELECT coalesce(sum(pg_table_size(relid)), pg_table_size(%u::oid)) "
													 "FROM pg_partition_tree(%u::oid)", relid, relid)), NULL, 10);
}

bool
staged_rows_needed(Oid relid)
{
	return table_bytes(relid) > SMALL_BYTES;
}

static List *
lock_with_partitions(Relation rel, LOCKMODE mode)
{
	Oid			relid = RelationGetRelid(rel);

	LockRelationOid(relid, mode);
	return rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE ? find_all_inheritors(relid, mode, NULL) : list_make1_oid(relid);
}

static char *
pretty_bytes(uint64 bytes)
{
	return text_to_cstring(DatumGetTextPP(DirectFunctionCall1(pg_size_pretty, Int64GetDatum((int64) bytes))));
}

/* ---------- chunks ---------- */

/* A row of quorum.staged_rows, in the current memory context, and that table's plan. */
static TupleTableSlot *
chunk_row(const StagedRows *staged, int chunk, int attempt, uint32 nrecords, const bytea *records, RelPlan **plan)
{
	Relation	store = table_open(tables_oid_of(TABLES_STAGED_ROWS_ID), AccessShareLock);
	TupleTableSlot *row = MakeSingleTupleTableSlot(CreateTupleDescCopy(RelationGetDescr(store)), &TTSOpsVirtual);
	Datum		values[] = {
		CStringGetTextDatum(staged->id), Int32GetDatum(chunk), Int32GetDatum(attempt),
		Int64GetDatum(node_id()), TransactionIdGetDatum(GetTopTransactionId()),
		CStringGetTextDatum(get_namespace_name(RelationGetNamespace(staged->rel))),
		CStringGetTextDatum(RelationGetRelationName(staged->rel)),
		Int64GetDatum(staged->bytes_total), TimestampTzGetDatum(staged->started_at),
		Int32GetDatum(nrecords), PointerGetDatum(records)
	};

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

	initStringInfo(&header);
	ws_put_header(&header, 0, 0, 0);
	parts[0] = (NodePart)
	{
		.data = header.data,.len = header.len
	};
	writeset_divert_empty();
	rowcodec_insert(plan, row, FirstCommandId);
	parts[1].data = writeset_diverted(&parts[1].len, &nrecords);
	(void) propose(node_next_xact_id(), parts, lengthof(parts),
				   VERDICT(NODE_UNKNOWN) | VERDICT(NODE_UNAVAILABLE) | VERDICT(NODE_NO_ROOM), &answer);
	writeset_divert_empty();
	if (answer.verdict == NODE_COMMITTED)
	{
		/* the apply worker may be waiting for one of our locks */
		while (!node_wait_applied(answer.index, node_monotonic_us() + RETRY_MS * 1000))
		{
			CHECK_FOR_INTERRUPTS();
			if (conflict_is_victim())
				conflict_raise_if_victim();
			node_require_member();
		}
		return true;
	}
	if (!may_retry)
		node_report_no_quorum(answer.message, "No leader took the request in time.");
	node_pause(RETRY_MS);
	return false;
}

/* Stores the diverted records as a chunk, if they have min_bytes. Survives a change of the leader. */
static void
chunk_flush(StagedRows *staged, Size min_bytes)
{
	Size		len;
	uint32		nrecords;
	const char *data = writeset_diverted(&len, &nrecords);
	bytea	   *records;
	int64		deadline_us;
	int			attempt = 0;
	TupleTableSlot *row;
	RelPlan    *plan;

	if (len < min_bytes)
		return;
	if (len > MAX_ENTRY_BYTES)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("a row of table \"%s\" exceeds quorum.max_transaction_size (%d kB)",
						RelationGetRelationName(staged->rel), quorum_max_transaction_size_kb),
				 errhint("Let a superuser raise quorum.max_transaction_size.")));
	records = cstring_to_text_with_len(data, (int) len);
	deadline_us = node_monotonic_us() + USECS_PER_MINUTE;
	do
		row = chunk_row(staged, staged->chunks + 1, ++attempt, nrecords, records, &plan);
	while (!chunk_insert(plan, row, node_monotonic_us() < deadline_us));
	pfree(records);
	if (++staged->chunks == 1)
		staged->first_attempt = attempt;
	staged->rows += nrecords;
	staged->bytes += len;

	if (node_monotonic_us() < staged->next_notice_us)
		return;
	staged->next_notice_us = node_monotonic_us() + NOTICE_EVERY_US;
	ereport(NOTICE,
			(errmsg("table \"%s\": " UINT64_FORMAT " rows copied (%s; the table has %s)", RelationGetRelationName(staged->rel),
					staged->rows, pretty_bytes(staged->bytes), pretty_bytes(staged->bytes_total))));
}

/* ---------- scans ---------- */

static bool
scan_wants_row(RowScan *scan, Relation rel, TupleTableSlot *row)
{
	bool		shown = table_tuple_satisfies_snapshot(rel, row, scan->shown);
	bool		hidden = table_tuple_satisfies_snapshot(rel, row, scan->hidden);

	scan->found_opposite |= hidden && !shown;
	return shown && !hidden;
}

static void
scan_relation(RowScan *scan, Oid relid)
{
	Relation	rel = table_open(relid, NoLock);
	RelPlan    *plan = scan->staged ? keys_plan_of_new(rel) : keys_plan(rel);
	TupleTableSlot *row = table_slot_create(rel, NULL);
	TableScanDesc desc = table_beginscan(rel, scan->hidden ? SnapshotAny : scan->shown, 0, NULL);
	MemoryContext per_row = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum existing row", ALLOCSET_DEFAULT_SIZES);
	CommandId	cid = GetCurrentCommandId(false);

	while (table_scan_getnextslot(desc, ForwardScanDirection, row))
	{
		MemoryContext old;

		CHECK_FOR_INTERRUPTS();
		if (scan->hidden && !scan_wants_row(scan, rel, row))
			continue;
		old = MemoryContextSwitchTo(per_row);
		if (scan->as_deleted)
			rowcodec_delete(plan, row, InvalidCommandId, cid);
		else
		{
			keys_try_row(plan, row);
			rowcodec_insert(plan, row, cid);
		}
		if (scan->staged)
			chunk_flush(scan->staged, CHUNK_BYTES);
		MemoryContextSwitchTo(old);
		MemoryContextReset(per_row);
	}
	table_endscan(desc);
	ExecDropSingleTupleTableSlot(row);
	MemoryContextDelete(per_row);
	if (scan->staged)
		keys_forget_plan_of_new(plan);
	table_close(rel, NoLock);
}

static void
scan_table(RowScan *scan, Relation rel)
{
	ListCell   *lc;

	foreach(lc, lock_with_partitions(rel, AccessShareLock))
	{
		if (RELKIND_HAS_STORAGE(get_rel_relkind(lfirst_oid(lc))))
			scan_relation(scan, lfirst_oid(lc));
	}
}

/* The caller blocks writers, and its exclusive key of the table stands for all rows. */
void
capture_existing_rows(Relation rel)
{
	RowScan		scan = {0};

	PushActiveSnapshot(GetLatestSnapshot());
	scan.shown = GetActiveSnapshot();
	scan_table(&scan, rel);
	PopActiveSnapshot();
}

/* ---------- staging ---------- */

/* Stages what has changed since the last round. Returns the number of records. */
static uint64
staged_rows_round(StagedRows *staged)
{
	Snapshot	before = staged->snapshot;
	Snapshot	now = RegisterSnapshot(GetLatestSnapshot());
	RowScan		deleted = {.shown = before,.hidden = now,.as_deleted = true,.staged = staged};
	RowScan		inserted = {.shown = now,.hidden = before,.staged = staged};
	uint64		rows = staged->rows;

	writeset_divert();
	if (before)
	{
		scan_table(&deleted, staged->rel);
		chunk_flush(staged, 1);
	}
	if (!before || deleted.found_opposite)
		scan_table(&inserted, staged->rel);
	chunk_flush(staged, 1);
	writeset_divert_end();
	if (before)
		staged->changed += staged->rows - rows;
	UnregisterSnapshot(before);
	staged->snapshot = now;
	return staged->rows - rows;
}

/* Makes this transaction conflict with the expiry of its chunks, which begins at the first. */
static void
staged_rows_protect(const StagedRows *staged)
{
	RelPlan    *plan;
	TupleTableSlot *first = chunk_row(staged, 1, staged->first_attempt, 0, NULL, &plan);
	Oid			types[] = {TEXTOID, INT4OID, INT4OID};
	SavedRole	saved;

	/*
	 * the key first: a deletion that is not visible yet is above its snapshot
	 * index
	 */
	keys_add_delete(plan, first, node_snapshot_index());
	internal_sql_begin(&saved);
	internal_sql_read_latest("SELECT FROM quorum.staged_rows WHERE (staging_id, chunk, attempt) = ($1, $2, $3)",
							 3, types, first->tts_values);
	if (SPI_processed == 0)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("the staged rows of table \"%s\" were deleted", RelationGetRelationName(staged->rel)),
				 errhint("The transaction might succeed if retried.")));
	internal_sql_end(&saved);
}

/* Stages all rows, and blocks writers from then on. Returns what staged_rows_apply() needs. */
char *
staged_rows_capture(Relation rel, int *chunks)
{
	/*
	 * up to PostgreSQL 16 this setting removes versions that a registered
	 * snapshot shows
	 */
	const char *threshold = GetConfigOption("old_snapshot_threshold", true, false);
	uint64		previous = PG_UINT64_MAX;
	StagedRows	staged = {
		.id = node_xact_id_out(node_next_xact_id()),
		.rel = rel,
		.bytes_total = table_bytes(RelationGetRelid(rel)),
		.started_at = GetCurrentTimestamp(),
		.next_notice_us = node_monotonic_us() + NOTICE_EVERY_US,
	};

	(void) lock_with_partitions(rel, threshold && strcmp(threshold, "-1") != 0 ? ShareRowExclusiveLock : ShareUpdateExclusiveLock);
	(void) staged_rows_round(&staged);
	for (int round = 0; round < MAX_ROUNDS; round++)
	{
		uint64		n = staged_rows_round(&staged);

		if (n < FEW_CHANGES || n > previous / 2)
			break;				/* done, or writers are as fast as we are */
		previous = n;
	}
	(void) lock_with_partitions(rel, ShareRowExclusiveLock);
	(void) staged_rows_round(&staged);
	UnregisterSnapshot(staged.snapshot);
	if (staged.chunks > 0)
		staged_rows_protect(&staged);
	ereport(NOTICE,
			(errmsg("table \"%s\": " UINT64_FORMAT " rows (%s) copied to all members, " UINT64_FORMAT " of them changed meanwhile",
					RelationGetRelationName(rel), staged.rows, pretty_bytes(staged.bytes), staged.changed)));
	*chunks = staged.chunks;
	return staged.id;
}

/* ---------- on the other members ---------- */

/* A chunk has insertions or deletions, never both, so it is one command. */
static void
chunk_apply(const bytea *records, uint32 nrecords, uint32 table_id)
{
	WsReader	rd = {.data = (const uint8_t *) VARDATA_ANY(records),.len = VARSIZE_ANY_EXHDR(records),
	.kind = WS_KIND_TRANSACTION,.nrecords = nrecords};
	WsRecord   *record = apply_make_record();

	while (ws_read_record(&rd, record))
	{
		if (record->type != 'I' && record->type != 'D' && record->type != 'P')
			elog(ERROR, "unexpected record of type \"%c\" in quorum.staged_rows", record->type);
		record->table_id = table_id;
		apply_rows_record(record);
		CHECK_FOR_INTERRUPTS();
	}
	if (rd.error)
		report_unreadable("a chunk of rows of a new replicated table", rd.error, rd.newer);
	apply_rows_end();
	CommandCounterIncrement();
}

void
staged_rows_apply(Datum id, int chunks, uint32 table_id)
{
	for (int i = 1; i <= chunks; i++)
	{
		Oid			types[] = {TEXTOID, INT4OID};
		Datum		args[] = {id, Int32GetDatum(i)};
		SavedRole	saved;
		bool		isnull;

		internal_sql_begin(&saved);
		internal_sql_run("SELECT records::bytea, record_count FROM quorum.staged_rows WHERE staging_id = $1 AND chunk = $2 LIMIT 1",
						 2, types, args, NULL, SPI_OK_SELECT);
		if (SPI_processed == 0)
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("chunk %d of %d of a new replicated table is missing in quorum.staged_rows", i, chunks),
					 errhint("Rejoin this server to the cluster.")));
		chunk_apply(DatumGetByteaPP(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull)),
					pg_strtoint32(internal_sql_text(0, 2)), table_id);
		internal_sql_end(&saved);
	}
}
