/*-------------------------------------------------------------------------
 *
 * prepared_table.c
 *		See prepared_table.h.
 *
 * The executor is not used: a session comes here from within its PREPARE, and
 * must not take predicate locks.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "catalog/pg_extension.h"
#include "common/hashfn.h"
#include "replication/origin.h"
#include "storage/lmgr.h"
#include "storage/procarray.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/commit_queue.h"
#include "lib/own_table.h"
#include "node/prepared_state.h"
#include "rows/prepared_table.h"
#include "rows/store/apply.h"
#include "rows/writeset_put.h"

#define LOCK_POLL_MS		10
#define POLLS_BEFORE_YIELD	20

enum
{
	COLUMN_GID, COLUMN_ENTRY, COLUMN_OWNER, COLUMN_PREPARED, COLUMN_PREPARER, COLUMN_LOCAL_NODE, COLUMN_PAYLOAD, NCOLUMNS
};

static const TableShape prepared_shape = {true,
{TEXTOID, INT8OID, TEXTOID, TIMESTAMPTZOID, INT8OID, INT8OID, BYTEAOID}};

/*
 * VACUUM FULL and REINDEX of the table wait for native transactions, which wait
 * for a session to finish them. So a session does not join the queue, but has them
 * rolled back for the moment. A lock holder and the apply worker pass the queue.
 */
static void
lock_outside_queue(Oid relid, LOCKMODE mode)
{
	if (replication_is_applying() || holds_row_exclusive(relid))
	{
		LockRelationOid(relid, mode);
		return;
	}
	for (int polls = 1; !ConditionalLockRelationOid(relid, mode); polls++)
	{
		if (polls % POLLS_BEFORE_YIELD == 0)
			prepared_ask_to_yield(my_database_number(), FrozenTransactionId);
		node_pause(LOCK_POLL_MS);
	}
}

void
prepared_table_lock(void)
{
	Oid			relid = relid_by_name("quorum", "_prepared");

	if (OidIsValid(relid))
		lock_outside_queue(relid, RowExclusiveLock);
}

/* NULL if there is none. The snapshot is for TOAST. */
static Relation
prepared_table_open(LOCKMODE mode)
{
	Oid			relid = relid_by_name("quorum", "_prepared");
	Relation	rel;

	if (!OidIsValid(relid))
		return NULL;
	lock_outside_queue(relid, mode);
	rel = own_table_check(table_open(relid, NoLock), &prepared_shape);
	PushActiveSnapshot(IsInParallelMode() ? GetActiveSnapshot() : GetLatestSnapshot());
	return rel;
}

static void
prepared_table_close(Relation rel, LOCKMODE release)
{
	PopActiveSnapshot();
	table_close(rel, release);
}

static PreparedRow *
prepared_row_of(Relation rel, HeapTuple tuple)
{
	PreparedRow *row = palloc0_object(PreparedRow);
	Datum		values[MaxHeapAttributeNumber];
	bool		nulls[MaxHeapAttributeNumber];
	TransactionId deleter = HeapTupleHeaderGetRawXmax(tuple->t_data);
	bytea	   *payload;

	heap_deform_tuple(tuple, RelationGetDescr(rel), values, nulls);
	row->gid = TextDatumGetCString(values[COLUMN_GID]);
	row->index = (uint64) DatumGetInt64(values[COLUMN_ENTRY]);
	row->owner = TextDatumGetCString(values[COLUMN_OWNER]);
	row->prepared = DatumGetTimestampTz(values[COLUMN_PREPARED]);
	row->preparer = (uint32) DatumGetInt64(values[COLUMN_PREPARER]);
	row->local_node = (uint32) DatumGetInt64(values[COLUMN_LOCAL_NODE]);
	payload = DatumGetByteaPCopy(values[COLUMN_PAYLOAD]);
	row->payload.data = VARDATA(payload);
	row->payload.len = VARSIZE(payload) - VARHDRSZ;
	row->tid = tuple->t_self;

	/* The native transaction has deleted the row, and counts as running while it is prepared. */
	if ((tuple->t_data->t_infomask & (HEAP_XMAX_INVALID | HEAP_XMAX_LOCK_ONLY)) == 0 && TransactionIdIsInProgress(deleter))
		row->native_xid = deleter;
	return row;
}

List *
prepared_rows(const char *gid)
{
	Relation	rel = prepared_table_open(AccessShareLock);
	List	   *rows = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	if (rel == NULL)
		return NIL;
	if (gid != NULL)
		ScanKeyInit(&key, COLUMN_GID + 1, BTEqualStrategyNumber, F_TEXTEQ, CStringGetTextDatum(gid));
	scan = systable_beginscan(rel, relid_by_name("quorum", "_prepared_pkey"), gid != NULL, SnapshotSelf, gid != NULL ? 1 : 0, &key);
	while ((tuple = systable_getnext(scan)) != NULL)
		rows = lappend(rows, prepared_row_of(rel, tuple));
	systable_endscan(scan);
	prepared_table_close(rel, replication_is_applying() ? NoLock : AccessShareLock);
	return rows;
}

/*
 * The rows below that index which one of the snapshots shows; the second may be NULL. A scan with
 * the transaction's snapshot would take a predicate lock.
 */
static List *
prepared_rows_shown(uint64 index, Snapshot snapshot, Snapshot other)
{
	Relation	rel = prepared_table_open(AccessShareLock);
	List	   *rows = NIL;
	TupleTableSlot *slot;
	TableScanDesc scan;
	bool		isnull;

	if (rel == NULL)
		return NIL;
	slot = table_slot_create(rel, NULL);
	scan = table_beginscan(rel, SnapshotAny, 0, NULL);
	while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		if ((uint64) DatumGetInt64(slot_getattr(slot, COLUMN_ENTRY + 1, &isnull)) < index &&
			(table_tuple_satisfies_snapshot(rel, slot, snapshot) || (other != NULL && table_tuple_satisfies_snapshot(rel, slot, other))))
			rows = lappend(rows, prepared_row_of(rel, ExecFetchSlotHeapTuple(slot, false, NULL)));
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	prepared_table_close(rel, AccessShareLock);
	return rows;
}

/*
 * A transaction that has been decided since our snapshot still counts under SERIALIZABLE, since we
 * do not see its changes.
 */
List *
prepared_rows_before(uint64 index)
{
	return prepared_rows_shown(index, SnapshotSelf, IsolationIsSerializable() ? GetTransactionSnapshot() : NULL);
}

List *
prepared_rows_in(Snapshot snapshot)
{
	return prepared_rows_shown(PG_UINT64_MAX, snapshot, NULL);
}

void
prepared_row_free(PreparedRow *row)
{
	pfree((char *) unconstify(void *, row->payload.data) - VARHDRSZ);
	pfree(row->owner);
	pfree(row->gid);
	pfree(row);
}

PreparedRow *
prepared_row_find(const char *gid)
{
	List	   *rows = prepared_rows(gid);

	return rows != NIL ? llast(rows) : NULL;
}

/* The notice is a replication origin: that is transactional, and all databases can read it. */
void
prepared_table_give_notice(void)
{
	const char *name = psprintf("pg_quorum prepared %u", MyDatabaseId);

	if (my_database_number() == HOME_DATABASE)
		return;
	prepared_database_add(MyDatabaseId);
	if (replorigin_by_name(name, true) == InvalidRepOriginId)
		(void) replorigin_create(name);
}

PreparedRow *
prepared_row_of_entry(uint64 index, NodePart payload)
{
	PreparedRow *row = palloc_object(PreparedRow);
	WsPrepared	record;
	WsReader	rd;

	if (!ws_read_prepared(&rd, payload.data, payload.len, &record))
		elog(ERROR, "entry " UINT64_FORMAT " prepares no transaction", index);
	*row = (PreparedRow) {pnstrdup(record.gid.data, record.gid.len), index,
		pnstrdup(record.owner.data, record.owner.len),.payload = payload};
	return row;
}

PreparedRow *
prepared_row_of_text(const char *line)
{
	char	   *hex;
	uint64		index = strtou64(line, &hex, 10);
	char	   *bytes = palloc(strlen(hex) / 2);
	NodePart	payload = {bytes, hex_decode(hex, strlen(hex), bytes)};

	return prepared_row_of_entry(index, payload);
}

void
prepared_row_insert(const PreparedRow *row)
{
	Relation	rel = prepared_table_open(RowExclusiveLock);
	Datum		values[NCOLUMNS] = {
		[COLUMN_GID] = CStringGetTextDatum(row->gid),
		[COLUMN_ENTRY] = Int64GetDatum((int64) row->index),
		[COLUMN_OWNER] = CStringGetTextDatum(row->owner),
		[COLUMN_PREPARED] = TimestampTzGetDatum(row->prepared),
		[COLUMN_PREPARER] = Int64GetDatum(row->preparer),
		[COLUMN_LOCAL_NODE] = Int64GetDatum(row->local_node),
		[COLUMN_PAYLOAD] = PointerGetDatum(cstring_to_text_with_len(row->payload.data, (int) row->payload.len))
	};
	bool		nulls[NCOLUMNS] = {false};

	if (rel == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("table quorum._prepared does not exist")));
	prepared_table_give_notice();
	CatalogTupleInsert(rel, own_table_form_tuple(rel, NCOLUMNS, values, nulls));
	prepared_table_close(rel, NoLock);
}

void
prepared_row_delete(const PreparedRow *row)
{
	Relation	rel = prepared_table_open(RowExclusiveLock);
	ItemPointerData tid = row->tid;

	simple_heap_delete(rel, &tid);
	prepared_table_close(rel, NoLock);
}

uint32
prepared_preparer_of(RaftXactId xact_id)
{
	return hash_combine(murmurhash32(xact_id.node), xact_id.incarnation * 0x9e3779b1U) + (uint32) xact_id.counter;
}

LOCKTAG
prepared_preparer_tag(uint32 preparer)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, ExtensionRelationId, preparer, QUEUE_OF_PREPARE);
	return tag;
}

static void
put_ws_string(StringInfo to, WsString string)
{
	ws_put_varint(to, string.len);
	appendBinaryStringInfo(to, string.data, (int) string.len);
}

NodePart
prepared_encode_record(const WsPrepared *record)
{
	StringInfoData to;

	initStringInfo(&to);
	appendStringInfoChar(&to, 'R');
	ws_put_fixed(&to, record->action, 1);
	ws_put_fixed(&to, (record->has_local_part ? WS_PREPARED_LOCAL_PART : 0) |
				 (record->floor != 0 ? WS_PREPARED_FLOOR : 0), 1);
	ws_put_fixed(&to, record->prepare_index, 8);
	if (record->floor != 0)
		ws_put_fixed(&to, record->floor, 8);
	ws_put_varint(&to, record->limit);
	put_ws_string(&to, record->gid);
	put_ws_string(&to, record->owner);
	return (NodePart) {to.data, to.len};
}

/*
 * On a copy of a member any local part may be its own: its WAL may have gone on under a
 * later id than its files have, and until its Raft worker has started it knows none.
 */
bool
prepared_has_local_part(const PreparedRow *row)
{
	MemberPhase phase = member_phase();

	return row->local_node != 0 &&
		(row->local_node == node_id() || node_id() == 0 || phase == PHASE_FENCED || phase == PHASE_STOPPED);
}
