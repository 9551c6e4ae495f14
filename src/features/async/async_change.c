/*-------------------------------------------------------------------------
 *
 * async_change.c
 *		Storage of changes to asynchronous tables; see async_change.h.
 *
 * Every write to an asynchronous table passes through here on every member, so
 * we access quorum.async_change directly rather than through the executor.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "common/hashfn.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/snapmgr.h"
#include "utils/xid8.h"

#include "features/async/async_change.h"
#include "node/clock/hlc_type.h"
#include "lib/own_table.h"
#include "rows/writeset_build.h"
#include "node/clock/clock_shmem.h"
#include "compat.h"
#include "lib/bytes.h"

#define CHANGE_HEADER_SIZE	24
#define CHANGE_MOVED		0x80000000U /* users' table ids are positive int4 */
#define CHECK_SIZE_BYTES	(32 * 1024) /* bytes a session writes between
										 * checks */

/*
 * Zero padding after the changes, so that parsing truncated input terminates.
 */
#define PARSE_PADDING		(CHANGE_HEADER_SIZE + 8)

static const TableShape change_shape = {true,
{HLC_COLUMN, INT8OID, XID8OID, CIDOID, BOOLOID, BYTEAOID, BYTEAOID}};
static const TableShape row_shape = {true, {INT8OID, INT8OID, HLC_COLUMN, TEXTOID, BYTEAOID}};
static const TableShape batch_shape = {false, {INT8OID}};

/* The name of each index begins with that of its table. */
static const TableShape *
shape_of(const char *index)
{
	if (strstr(index, "async_change") == index)
		return &change_shape;
	return strstr(index, "async_row") == index ? &row_shape : &batch_shape;
}

/* ---------- scans ---------- */

AsyncScan
async_scan_begin(const char *index, bool ranged, Snapshot snapshot)
{
	Oid			index_oid = own_table_oid(index);
	AsyncScan	scan;

	scan.heap = own_table_check(table_open(IndexGetRelation(index_oid, false), AccessShareLock),
								shape_of(index));
	scan.index = index_open(index_oid, AccessShareLock);
	scan.scan = compat_index_beginscan(scan.heap, scan.index, snapshot, ranged ? 2 : 0);
	scan.slot = table_slot_create(scan.heap, NULL);
	if (!ranged)
		index_rescan(scan.scan, NULL, 0, NULL, 0);
	return scan;
}

void
async_scan_range(AsyncScan *scan, int64 low, int64 high)
{
	MemoryContext caller = MemoryContextSwitchTo(scan->slot->tts_mcxt);
	ScanKeyData keys[2];

	ScanKeyInit(&keys[0], 1, BTGreaterEqualStrategyNumber, F_INT8GE, Int64GetDatum(low));
	ScanKeyInit(&keys[1], 1, BTLessEqualStrategyNumber, F_INT8LE, Int64GetDatum(high));
	index_rescan(scan->scan, keys, 2, NULL, 0);
	MemoryContextSwitchTo(caller);
}

bool
async_scan_next(AsyncScan *scan)
{
	/*
	 * The index allocates state as it goes, which must last as long as the
	 * scan.
	 */
	MemoryContext caller = MemoryContextSwitchTo(scan->slot->tts_mcxt);
	bool		found = index_getnext_slot(scan->scan, ForwardScanDirection, scan->slot);

	MemoryContextSwitchTo(caller);
	CHECK_FOR_INTERRUPTS();
	if (found)
		slot_getallattrs(scan->slot);
	return found;
}

void
async_scan_end(AsyncScan *scan)
{
	ExecDropSingleTupleTableSlot(scan->slot);
	index_endscan(scan->scan);
	index_close(scan->index, AccessShareLock);
	table_close(scan->heap, AccessShareLock);
}

AsyncScan
async_scan_between(const char *index, int64 low, int64 high, Snapshot snapshot)
{
	AsyncScan	scan = async_scan_begin(index, true, snapshot);

	async_scan_range(&scan, low, high);
	return scan;
}

bool
async_row_exists(const char *index, int64 low, int64 high, Snapshot snapshot)
{
	foreach_async_row(scan, async_scan_between(index, low, high, snapshot))
		return true;
	return false;
}

uint64
async_oldest_delay(uint32 table_id, Snapshot snapshot)
{
	foreach_async_row(scan, async_scan_placeholders(snapshot))
		if (table_id == 0 ||
			DatumGetInt64(async_scan_value(scan, Anum_change_row_id)) >> 32 == table_id)
			return DatumGetHlcP(async_scan_value(scan, Anum_change_timestamp))->physical_us;
	return ASYNC_NO_DELAY;
}

bool
async_is_merged(uint64 index, Snapshot snapshot)
{
	return !async_row_exists("async_batch_pkey", 0, index, snapshot);
}

bool
async_wait_merged(uint64 index, int64 deadline_us)
{
	while (!async_is_merged(index, SnapshotSelf) || async_oldest_delay(0, SnapshotSelf) <= index)
	{
		if (deadline_us != 0 && node_monotonic_us() >= deadline_us)
			return false;
		node_pause(ASYNC_POLL_MS);
	}
	return true;
}

/* ---------- reading ---------- */

int64
async_row_id(uint32 table_id, const char *key)
{
	return ASYNC_FIRST_ROW_ID(table_id) | hash_bytes((const unsigned char *) key, strlen(key));
}

static const char *
skip_image(const char *image)
{
	const char *name;
	const char *value;

	while (row_image_next(&image, &name, &value))
		;
	return image;
}

AsyncChange *
async_changes_parse(Datum data, int *count)
{
	bytea	   *bytes = DatumGetByteaPP(data);
	Size		size = VARSIZE_ANY_EXHDR(bytes);
	const char *next = memcpy(palloc0(size + PARSE_PADDING), VARDATA_ANY(bytes), size);
	const char *end = next + size;
	int			room = 1;
	AsyncChange *changes = palloc_array(AsyncChange, room);

	for (*count = 0; next < end; (*count)++)
	{
		AsyncChange *change;

		if (*count == room)
			changes = repalloc_array(changes, AsyncChange, room *= 2);
		change = &changes[*count];
		memset(change, 0, sizeof(*change));
		change->timestamp = (HlcTimestamp)
		{
			(int64) get_u64(next), get_u32(next + 8), get_u32(next + 12)
		};
		change->table_id = get_u32(next + 16) & ~CHANGE_MOVED;
		change->moved = (get_u32(next + 16) & CHANGE_MOVED) != 0;
		change->schema = get_u32(next + 20);
		change->key = next + CHANGE_HEADER_SIZE;
		change->old_image = change->key + strlen(change->key) + 1;
		change->new_image = skip_image(change->old_image);
		next = skip_image(change->new_image);
	}
	if (next != end)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("a change of an asynchronous table is truncated")));
	return changes;
}

/* ---------- writing ---------- */

int64
async_changes_size(void)
{
	const Oid	relid = own_table_oid("async_change");

	return DatumGetInt64(DirectFunctionCall1(pg_table_size, ObjectIdGetDatum(relid))) / 1024;
}

/* The merge worker truncates the table when it has sent a large backlog. */
static void
check_limits(Size change_size)
{
	static Size unchecked = CHECK_SIZE_BYTES;

	/* Unlike a transaction, it cannot be spread over several entries. */
	if (change_size > writeset_entry_limit())
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("row of an asynchronous table is too large for a log entry"),
				 errdetail("The limit is %zu kB.", writeset_entry_limit() / 1024),
				 errhint("A superuser can change it with quorum.max_transaction_size, up to 1000 MB.")));
	unchecked += change_size;
	if (unchecked < CHECK_SIZE_BYTES)
		return;
	if (async_changes_size() >= quorum_max_unsent_kb)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("too many changes to asynchronous tables are waiting to be sent"),
				 errdetail("This member has reached quorum.max_unsent."),
				 errhint("quorum.async_status shows them; they are sent when a majority of the members is reachable.")));
	unchecked = 0;
}

static void
index_change(Relation heap, HeapTuple tuple, const char *name, Datum first, Datum second)
{
	Relation	index = index_open(own_table_oid(name), RowExclusiveLock);
	Datum		values[] = {first, second};
	bool		nulls[] = {false, false};

	(void) index_insert(index, values, nulls, &tuple->t_self, heap, UNIQUE_CHECK_NO, false, NULL);
	index_close(index, NoLock);
}

/* Inserts a row of quorum.async_change, or updates the one at "replaced". */
static void
store_change(Datum *values, ItemPointer replaced)
{
	Relation	heap = own_table_check(table_open(own_table_oid("async_change"), RowExclusiveLock),
									   &change_shape);
	bool		nulls[Natts_change] = {[Anum_change_log_row - 1] = values[Anum_change_log_row - 1] == 0};
	HeapTuple	tuple = own_table_form_tuple(heap, Natts_change, values, nulls);
	Datum		timestamp = values[Anum_change_timestamp - 1];

	if (replaced)
		compat_simple_heap_update(heap, replaced, tuple);
	else
		simple_heap_insert(heap, tuple);
	if (!HeapTupleIsHeapOnly(tuple))
	{
		index_change(heap, tuple, "async_change_timestamp", timestamp, 0);
		index_change(heap, tuple, "async_change_row", values[Anum_change_row_id - 1], timestamp);
		if (DatumGetBool(values[Anum_change_follows - 1]))
			index_change(heap, tuple, "async_change_xid", values[Anum_change_xid - 1], timestamp);
	}
	table_close(heap, NoLock);
}

static void
put_timestamp(bytea *data, HlcTimestamp timestamp)
{
	put_u32(put_u32(put_u64(VARDATA(data), timestamp.physical_us), timestamp.logical),
			timestamp.node);
}

/* Gives the change its timestamp. */
static void
insert_change(int64 row_id, CommandId command, bytea *data)
{
	static FullTransactionId previous_xid;
	FullTransactionId xid = GetTopFullTransactionId();
	HlcTimestamp timestamp = clock_next();
	Datum		values[Natts_change] = {
		[Anum_change_timestamp - 1] = HlcPGetDatum(&timestamp),
		[Anum_change_row_id - 1] = Int64GetDatum(row_id),
		[Anum_change_xid - 1] = FullTransactionIdGetDatum(xid),
		[Anum_change_command - 1] = CommandIdGetDatum(command),
		[Anum_change_follows - 1] = BoolGetDatum(FullTransactionIdEquals(xid, previous_xid)),
		[Anum_change_data - 1] = PointerGetDatum(data),
	};

	put_timestamp(data, timestamp);
	store_change(values, NULL);
	previous_xid = xid;
}

Size
async_change_record(int64 row_id, CommandId command, const ImageLayout *layout, const char *key,
					const char **old_values, const char **new_values, bool moved)
{
	StringInfoData data;

	initStringInfo(&data);
	appendStringInfoSpaces(&data, VARHDRSZ + CHANGE_HEADER_SIZE);
	put_u32(VARDATA(data.data) + 16, (layout ? row_id >> 32 : 0) | (moved ? CHANGE_MOVED : 0));
	put_u32(VARDATA(data.data) + 20, layout ? layout->schema : 0);
	appendBinaryStringInfo(&data, key, strlen(key) + 1);
	(void) row_image_write(&data, layout, old_values, NULL);
	if (row_image_write(&data, layout, new_values, old_values) == 0 && new_values != NULL)
		return 0;
	SET_VARSIZE(data.data, data.len);
	if (layout)
		check_limits(data.len);
	insert_change(row_id, command, (bytea *) data.data);
	return data.len;
}

void
async_placeholder_insert(int64 row_id, const char *key, HlcTimestamp timestamp,
						 bool moved, bytea *log_row)
{
	const Size	size = VARHDRSZ + CHANGE_HEADER_SIZE + strlen(key) + 3;	/* ends of key and images */
	bytea	   *data = palloc0(size);
	Datum		values[Natts_change] = {
		[Anum_change_timestamp - 1] = HlcPGetDatum(&timestamp),
		[Anum_change_row_id - 1] = Int64GetDatum(row_id),
		[Anum_change_xid - 1] = FullTransactionIdGetDatum(InvalidFullTransactionId),
		[Anum_change_follows - 1] = BoolGetDatum(true), /* puts it into the index by xid */
		[Anum_change_data - 1] = PointerGetDatum(data),
		[Anum_change_log_row - 1] = PointerGetDatum(log_row),
	};

	SET_VARSIZE(data, size);
	put_timestamp(data, timestamp);
	put_u32(VARDATA(data) + 16, (row_id >> 32) | (moved ? CHANGE_MOVED : 0));
	strcpy(VARDATA(data) + CHANGE_HEADER_SIZE, key);
	store_change(values, NULL);
}

void
async_changes_postpone(int64 row_id, const char *key, CommandId from)
{
	bytea	   *data = NULL;
	CommandId	command = InvalidCommandId;
	ItemPointerData tid;
	Snapshot	snapshot;

	/*
	 * The snapshot sees all changes so far, but not the copies that are made
	 * here.
	 */
	CommandCounterIncrement();
	snapshot = RegisterSnapshot(GetTransactionSnapshot());
	foreach_async_row(scan, async_scan_between("async_change_row", row_id, row_id, snapshot))
	{
		FullTransactionId xid = DatumGetFullTransactionId(async_scan_value(scan, Anum_change_xid));
		CommandId	next_command = DatumGetCommandId(async_scan_value(scan, Anum_change_command));
		bytea	   *next;

		if (!FullTransactionIdEquals(xid, GetTopFullTransactionId()) || (data == NULL && next_command < from))
			continue;
		next = DatumGetByteaPCopy(async_scan_value(scan, Anum_change_data));
		if (strcmp(VARDATA(next) + CHANGE_HEADER_SIZE, key) != 0)
			continue;

		/* One step behind the scan, so that the newest stays. */
		if (data != NULL)
		{
			insert_change(row_id, command, data);
			simple_heap_delete(scan->heap, &tid);
		}
		data = next;
		command = next_command;
		tid = scan->slot->tts_tid;
	}
	UnregisterSnapshot(snapshot);
}

void
async_change_set_log_row(AsyncScan *scan, bytea *image)
{
	Datum		values[Natts_change];

	memcpy(values, scan->slot->tts_values, sizeof(values));
	values[Anum_change_log_row - 1] = PointerGetDatum(image);
	store_change(values, &scan->slot->tts_tid);
}

void
async_change_mark(AsyncScan *scan)
{
	bytea	   *data = DatumGetByteaPCopy(async_scan_value(scan, Anum_change_data));
	Datum		values[Natts_change];

	memcpy(values, scan->slot->tts_values, sizeof(values));
	put_u32(VARDATA(data) + 20, 0);
	values[Anum_change_data - 1] = PointerGetDatum(data);
	if (async_scan_isnull(scan, Anum_change_log_row))
		values[Anum_change_log_row - 1] = 0;
	store_change(values, &scan->slot->tts_tid);
}

/* The merge worker's own commands, which have row id 0, do not count, nor do placeholders. */
HlcWord
async_oldest_pending(Snapshot snapshot)
{
	foreach_async_row(scan, async_scan_begin("async_change_timestamp", false, snapshot))
	{
		const Datum xid = async_scan_value(scan, Anum_change_xid);
		const Datum timestamp = async_scan_value(scan, Anum_change_timestamp);

		if (DatumGetInt64(async_scan_value(scan, Anum_change_row_id)) != 0 &&
			FullTransactionIdIsValid(DatumGetFullTransactionId(xid)))
			return hlc_word_from_timestamp(*DatumGetHlcP(timestamp));
	}
	return PG_UINT64_MAX;
}

bool
async_has_pending_change(HlcTimestamp before)
{
	HlcWord		oldest = async_oldest_pending(SnapshotSelf);

	return oldest != PG_UINT64_MAX && hlc_compare(hlc_word_timestamp(oldest, 0), before) < 0;
}
