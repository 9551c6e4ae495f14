/*-------------------------------------------------------------------------
 *
 * existing_rows.c
 *		Captures the rows that a table already has, as ordinary row records.
 *
 * Used when a table becomes replicated or is rewritten. The records of a small
 * table go into the write set. Those of a large one are staged (staged_rows.h).
 *
 * Writers continue while rows are staged. The first round captures one
 * snapshot, each further round the difference to a newer one, and only the
 * last blocks writers. The older snapshot stays registered, so its row
 * versions are not removed. A round's deletions precede its insertions, for
 * the sake of unique indexes.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "rows/store/apply.h"
#include "rows/store/apply_map.h"
#include "rows/capture.h"
#include "lib/internal_sql.h"
#include "lib/unreadable.h"
#include "rows/row_encode.h"
#include "rows/large/staged_rows.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"

#define MAX_ENTRY_BYTES		writeset_entry_limit()
#define CHUNK_BYTES			Min(MAX_ENTRY_BYTES / 4, STAGED_CHUNK_BYTES)
#define SMALL_BYTES			Max(MAX_ENTRY_BYTES / 64, 2 * BLCKSZ)	/* compressed values
																	 * grow */
#define FEW_CHANGES			1000	/* worth blocking writers for */
#define MAX_ROUNDS			10
#define NOTICE_EVERY_US		(10 * USECS_PER_SEC)

typedef struct StagedRows
{
	Staging		staging;
	Relation	rel;
	Snapshot	snapshot;		/* the state that the staged chunks represent */
	uint64		rows;
	uint64		changed;		/* rows changed since the first round */
	uint64		bytes;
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
	return strtou64(internal_sql_value("SELECT coalesce(sum(pg_table_size(relid)), pg_table_size($1)) FROM pg_partition_tree($1)",
									   SQL_OID(relid)), NULL, 10);
}

bool
staged_rows_needed(Oid relid)
{
	return table_bytes(relid) > SMALL_BYTES;
}

static List *
lock_with_partitions(Relation rel, LOCKMODE mode)
{
	LockRelationOid(RelationGetRelid(rel), mode);
	return tables_with_partitions(RelationGetRelid(rel), mode);
}

static char *
pretty_bytes(uint64 bytes)
{
	return text_to_cstring(DatumGetTextPP(DirectFunctionCall1(pg_size_pretty, Int64GetDatum((int64) bytes))));
}

/* ---------- chunks ---------- */

/* Stores the diverted records as a chunk, if they have min_bytes. */
static void
chunk_flush(StagedRows *staged, Size min_bytes)
{
	Size		len;
	uint32		nrecords;
	const char *data = writeset_diverted(&len, &nrecords);

	if (len < min_bytes)
		return;
	if (writeset_exceeds_limit(len))
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("a row of table \"%s\" exceeds quorum.max_transaction_size (%d kB)",
						RelationGetRelationName(staged->rel), quorum_max_transaction_size_kb),
				 errhint("Let a superuser raise quorum.max_transaction_size.")));
	staging_store(&staged->staging, data, len, nrecords);
	staged->rows += nrecords;
	staged->bytes += len;

	if (node_monotonic_us() < staged->next_notice_us)
		return;
	staged->next_notice_us = node_monotonic_us() + NOTICE_EVERY_US;
	ereport(NOTICE,
			(errmsg("table \"%s\": " UINT64_FORMAT " rows copied (%s; the table has %s)", RelationGetRelationName(staged->rel),
					staged->rows, pretty_bytes(staged->bytes), pretty_bytes(staged->staging.bytes_total))));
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
		.rel = rel,
		.next_notice_us = node_monotonic_us() + NOTICE_EVERY_US,
	};

	staging_begin(&staged.staging, rel, table_bytes(RelationGetRelid(rel)));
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
	staging_protect(&staged.staging);
	ereport(NOTICE,
			(errmsg("table \"%s\": " UINT64_FORMAT " rows (%s) copied to all members, " UINT64_FORMAT " of them changed meanwhile",
					RelationGetRelationName(rel), staged.rows, pretty_bytes(staged.bytes), staged.changed)));
	*chunks = staged.staging.chunks;
	return staged.staging.id;
}

char *
staged_rows_capture_view(Relation view, int *chunks)
{
	StagedRows	staged = {.rel = view,.next_notice_us = PG_INT64_MAX};

	node_require(NEED_WRITE);	/* storing a chunk would be retried for a minute */
	staging_begin(&staged.staging, NULL, 0);
	(void) staged_rows_round(&staged);
	UnregisterSnapshot(staged.snapshot);
	staging_protect(&staged.staging);
	*chunks = staged.staging.chunks;
	return staged.staging.id;
}

/* ---------- on the other members ---------- */

/* A chunk has insertions or deletions, never both, so it is one command. */
static void
chunk_apply(const StringInfoData *records, uint32 nrecords, uint32 table_id, WsRecord *record)
{
	WsReader	rd = {.data = (const uint8_t *) records->data,.len = records->len,
	.kind = WS_KIND_TRANSACTION,.nrecords = nrecords};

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
staged_rows_apply(Datum id, int chunks, uint32 table_id, Oid view, bool frozen)
{
	WsRecord   *record = apply_make_record();
	StringInfoData records;

	initStringInfo(&records);
	for (int i = 1; i <= chunks; i++)
	{
		resetStringInfo(&records);
		if (OidIsValid(view))
			apply_map_unnumbered(view)->insert_options = frozen ? TABLE_INSERT_FROZEN : 0;
		chunk_apply(&records, staging_fetch(id, i, &records), table_id, record);
	}
	pfree(records.data);
}
