/*-------------------------------------------------------------------------
 *
 * position.c
 *		See position.h.
 *
 * The last position is the row of quorum._position, which is overwritten outside of transactions,
 * so that it leaves no dead rows. After a crash or a table sync, the row can thus be ahead of the
 * tables. Entries up to the row's then keep the row's position. That is right for the one entry
 * that a crash has interrupted, and after a table sync no slot begins before it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/xloginsert.h"
#include "replication/logicalworker.h"
#include "storage/proc.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/bytes.h"
#include "lib/database_number.h"
#include "lib/own_table.h"
#include "lib/shared_part.h"
#include "lib/tuple_scan.h"
#include "node/writer/writer.h"
#include "pg/logical_slots.h"
#include "pg/slot_decoding.h"
#include "rows/store/apply.h"
#include "rows/store/position.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

/* A consumer may resume at an LSN of the former writer that is above that writer's last entry. */
#define NEW_WRITER_STEP		(16 * 1024 * 1024)

typedef struct PositionRow
{
	int64		committed;		/* the time orders entries, too, since indexes can be used again */
	uint64		entry;
	uint64		lsn;			/* the position of that entry */
	uint64		changes;		/* these two are of its trailer */
	uint64		flags;
	uint64		writer;			/* the last member that has written as such */
	uint64		ticked;			/* the index of the last tick; 0 after a stop */
	uint64		database;		/* a copy by TEMPLATE has no slots */
} PositionRow;

/* Advanced when any database may have begun to count. Processes compare it with `idle_at`. */
static pg_atomic_uint64 *beginnings = NULL;
static uint64 idle_at = PG_UINT64_MAX;

/* The row as this process has last read or written it. Another may have changed it since. */
static PositionRow known;

/* The transaction that has counted an entry last. No other can change the row before it commits. */
static LocalTransactionId counted_in = InvalidLocalTransactionId;

static WsTrailer own_trailer;

void
position_shmem_init(void)
{
	if (shared_part(&beginnings, "pg_quorum positions", sizeof(*beginnings)))
		pg_atomic_init_u64(beginnings, 0);
}

void
position_forget(void)
{
	pg_atomic_fetch_add_u64(beginnings, 1);
}

/* Sets `known` to the row of that table, or to zeros. Returns where the row is. */
static ItemPointerData
scan_row(Oid relid)
{
	ItemPointerData tid = {0};

	known = (PositionRow) {0};
	foreach_tuple(found, tuple_scan(table_open(relid, AccessShareLock), AccessShareLock,
									InvalidOid, SnapshotSelf))
	{
		memcpy(&known, GETSTRUCT(found->tuple), sizeof(known));
		tid = found->tuple->t_self;
	}
	if (known.database != my_database_number())
		known.ticked = 0;
	return tid;
}

/* Brings `known` up to date. That takes no time while the database has no slots. */
static void
read_row(void)
{
	const uint64 seen = pg_atomic_read_u64(beginnings);
	const Oid	relid = seen != idle_at ? own_table_oid("_position") : InvalidOid;

	known = (PositionRow) {0};
	if (OidIsValid(relid))
		(void) scan_row(relid);
	if (known.ticked == 0)
		idle_at = seen;
}

/*
 * May entries of this database need positions? A wrong "true" is harmless, since count_entry()
 * reads the row anyway. So a commit beside a slot saves reading the row here.
 */
static bool
may_count(void)
{
	return known.ticked != 0 || position_last() != 0;
}

static void
write_row(Relation rel, const PositionRow *row, ItemPointer tid)
{
	static const bool nulls[sizeof(*row) / sizeof(Datum)];
	Buffer		buffer;
	Page		page;

	if (!ItemPointerIsValid(tid))
	{
		heap_insert(rel, own_table_form_tuple(rel, lengthof(nulls), (const Datum *) row, nulls),
					GetCurrentCommandId(true), HEAP_INSERT_FROZEN | HEAP_INSERT_NO_LOGICAL, NULL);
		return;
	}

	/* Readers have only a pin, and must not see half of the change. */
	buffer = ReadBuffer(rel, ItemPointerGetBlockNumber(tid));
	LockBufferForCleanup(buffer);
	page = BufferGetPage(buffer);
	START_CRIT_SECTION();
	memcpy(PageGetItem(page, PageGetItemId(page, tid->ip_posid)) +
		   MAXALIGN(SizeofHeapTupleHeader), row, sizeof(*row));
	MarkBufferDirty(buffer);
	(void) log_newpage_buffer(buffer, true);	/* without its free space, the page is short */
	END_CRIT_SECTION();
	UnlockReleaseBuffer(buffer);
}

static void
count_entry(uint64 index, int64 committed, uint32 node, WsTrailer trailer)
{
	ItemPointerData tid;
	Relation	rel;
	PositionRow row;

	if (member_is(MEMBER_WITNESS) || (!(trailer.flags & TRAILER_TICK) && !may_count()))
		return;
	rel = table_open(own_table_oid("_position"), RowExclusiveLock);
	tid = scan_row(RelationGetRelid(rel));
	row = known;
	if ((row.ticked != 0 || trailer.flags & TRAILER_TICK) &&
		(committed > row.committed || (committed == row.committed && index > row.entry)))
	{
		const bool	begins = row.ticked == 0;
		const uint64 writer = trailer.flags & TRAILER_WRITER ? node : row.writer;
		const uint64 step = writer != row.writer && !begins ? NEW_WRITER_STEP : 0;

		row = (PositionRow) {committed, index,
			Max(row.lsn + step + SLOT_ROOM(trailer.changes),
				trailer.flags & TRAILER_STOP ? 0 : trailer.lsn),
			trailer.changes, trailer.flags, writer, row.ticked, my_database_number()};
		if (trailer.flags & TRAILER_TICK)
			row.ticked = index;
		else if (trailer.flags & TRAILER_STOP && row.ticked <= trailer.lsn)
			row.ticked = 0;
		write_row(rel, &row, &tid);
		known = row;
		if (begins)
			position_forget();
	}
	counted_in = compat_proc_lxid(MyProc);
	table_close(rel, RowExclusiveLock);
}

XLogRecPtr
position_last(void)
{
	read_row();
	return known.ticked != 0 ? known.lsn : 0;
}

void
position_request(uint32 flag, uint64 index)
{
	own_trailer = (WsTrailer) {.lsn = index,.flags = flag};
}

/* A large transaction replaces its records afterwards. */
bool
position_before_commit(void)
{
	own_trailer.changes = writeset_record_count();
	return own_trailer.flags != 0;
}

const NodePart *
position_add_trailer(const NodePart *parts, int *nparts)
{
	static NodePart longer[WRITESET_PARTS + 3];
	static uint8 start[4];
	static uint8 bytes[WS_TRAILER_SIZE];
	const uint8 *given = parts[0].data;

	if (own_trailer.flags == 0 && !may_count())
	{
		own_trailer.changes = ws_read_nrecords(given);
		return parts;
	}
	own_trailer.changes = Max(own_trailer.changes, ws_read_nrecords(given));
	own_trailer.flags |= (writer_is_here() ? TRAILER_WRITER : 0) |
		(IsLogicalWorker() ? TRAILER_FOREIGN : 0);
	if (!(own_trailer.flags & TRAILER_STOP) && (writer_is_here() || !writer_is_single()))
		own_trailer.lsn = GetXLogInsertRecPtr();
	put_u32(put_u32(put_u64(bytes, own_trailer.lsn), own_trailer.changes), own_trailer.flags);

	/* The flag goes into a copy, since the caller may read its header again. */
	put_u32(start, get_u32(given) | WS_FLAG_TRAILER << 16);
	memcpy(&longer[1], parts, *nparts * sizeof(NodePart));
	longer[0] = (NodePart) {start, sizeof(start)};
	longer[1] = (NodePart) {given + sizeof(start), parts[0].len - sizeof(start)};
	longer[*nparts + 1] = (NodePart) {bytes, sizeof(bytes)};
	*nparts += 2;
	return longer;
}

void
position_of_entry(const RlogRecord *entry)
{
	const bool	has_trailer = entry->len >= WS_HEADER_SIZE &&
		(get_u16((const uint8 *) entry->data + 2) & WS_FLAG_TRAILER) != 0;
	RaftTimestamp timestamp;
	RaftXactId	xact_id;
	WsReader	rd;

	memcpy(&timestamp, entry->timestamp, sizeof(timestamp));
	memcpy(&xact_id, entry->xact_id, sizeof(xact_id));
	if ((has_trailer || may_count()) && ws_read_open(&rd, entry->data, entry->len) &&
		rd.kind == WS_KIND_TRANSACTION && rd.database == my_database_number())
		count_entry(entry->index, timestamp.physical_us, xact_id.node, rd.trailer);
}

void
position_of_own_entry(void)
{
	count_entry(xact.entry.index, xact.entry.timestamp.physical_us, node_id(), own_trailer);
}

void
position_mark(TransactionId xid)
{
	SlotMark	mark;

	if (counted_in != compat_proc_lxid(MyProc))
		read_row();
	mark = (SlotMark) {
		.position = known.ticked != 0 ? known.lsn : 0,.xid = xid,.changes = (uint32) known.changes,
		.member = node_id(),.is_foreign = (known.flags & TRAILER_FOREIGN) != 0,
		.is_own = replication_is_applying() ? replication_is_own_entry() : !IsLogicalWorker()
	};
	if (mark.position != 0 || (mark.is_own && logical_slots_in_use()))
		slot_decoding_mark(&mark);
}

SQL_FUNCTION(quorum_slot_has_label, BoolGetDatum(slot_has_label(NameStr(*PG_GETARG_NAME(0)))))
