/*-------------------------------------------------------------------------
 *
 * feed_decode.c
 *		Reading the entries of a feed from this member's WAL.
 *
 * The WAL is decoded rather than the log, whose records omit unchanged columns and
 * need the schema of their time. Each entry with rows is one local transaction while
 * a slot exists, and entries commit in log order. So the transactions of a slot are
 * the same on all members, and only their positions differ. The index is the
 * progress of our replication origin in the commit record. In WAL of version 1.3 it can be in a
 * row of quorum._own_commit instead. A transaction with neither is no entry,
 * unless it was prepared: then the next one with an index is the rest of its entry.
 *
 * The slots are pgoutput's, which knows what a publication means: column lists, row
 * filters, partitions. We wrap its callbacks to keep from it the tables whose changes
 * differ between members: those that are not replicated, and asynchronous ones. Its
 * messages become rows (feed_message.c), which wait until the commit tells the index.
 *
 * The callbacks see the catalogs of the past, and no ordinary table.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "mb/pg_wchar.h"
#include "nodes/makefuncs.h"
#include "replication/decode.h"
#include "replication/logical.h"
#include "replication/snapbuild.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/timestamp.h"

#include "rows/store/apply.h"
#include "pg/slot_decoding.h"
#include "compat.h"
#include "features/feed/feed.h"
#include "rows/tables.h"
#include "lib/own_table.h"

typedef struct FeedDecoder
{
	FeedRead   *read;
	RepOriginId origin;
	HTAB	   *relations;
	MemoryContext scratch;		/* for one change */
	bool		is_done;

	/* the transaction that is being decoded */
	uint64		index;			/* 0: not known, so far */
	TimestampTz committed;
	Tuplestorestate *pending;	/* NULL: changes are only counted */
	int64		npending;
	int64		nearlier;		/* how many of them were pending at its start */
	XLogRecPtr	prepared_lsn;	/* they are of this earlier commit, if valid */
} FeedDecoder;

static OutputPluginCallbacks pgoutput;
static FeedDecoder *decoder = NULL; /* during feed_decode() */

/* ---------- which changes count ---------- */

static bool
is_wanted(uint64 index)
{
	return index > decoder->read->after && index <= decoder->read->upto;
}

/* The capture trigger has a second argument on an asynchronous table. */
static bool
is_in_feed(Relation rel)
{
	const Trigger *capture;

	if ((decoder->index != 0 && !is_wanted(decoder->index)) || OidIsValid(rel->rd_rel->relrewrite) ||
		tables_is_own(RelationGetRelid(rel)))
		return false;
	capture = tables_find_trigger(rel, CAPTURE_TRIGGER);	/* a catalog lookup may replace it */
	return capture != NULL && capture->tgnargs == 1;
}

/* ---------- the extension's own tables ---------- */

/* See feed_sent_rows.c. */
static void
decode_sent_row(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, Relation from, HeapTuple tuple)
{
	ReorderBufferChange change = {0};
	bool		is_truncate;
	Oid			relid = DatumGetObjectId(heap_getattr(tuple, Anum_sent_row_relid, RelationGetDescr(from), &is_truncate));
	Datum		data = heap_getattr(tuple, Anum_sent_row_data, RelationGetDescr(from), &is_truncate);
	Relation	rel;

	if (!OidIsValid(relid))
	{
		decoder->npending += feed_message_store_object(PointerGetDatum(PG_DETOAST_DATUM(data)), decoder->pending, decoder->read->desc);
		return;
	}
	rel = RelationIdGetRelation(relid);
	if (rel == NULL)
		elog(ERROR, "could not open relation with OID %u", relid);
	change.txn = txn;
	change.action = is_truncate ? REORDER_BUFFER_CHANGE_TRUNCATE : REORDER_BUFFER_CHANGE_INSERT;
	if (is_in_feed(rel) && is_truncate)
		pgoutput.truncate_cb(ctx, txn, 1, &rel, &change);
	else if (is_in_feed(rel))
	{
		HeapTuple	row;

		change.data.tp.newtuple = MemoryContextAllocZero(decoder->scratch, sizeof(*change.data.tp.newtuple)); /* NOLINT(bugprone-sizeof-expression) */
		row = compat_change_new_tuple(&change);
		row->t_data = (HeapTupleHeader) PG_DETOAST_DATUM_COPY(data);
		row->t_len = HeapTupleHeaderGetDatumLength(row->t_data);
		pgoutput.change_cb(ctx, txn, rel, &change);
	}
	RelationClose(rel);
}

/* Moves the first rows, and discards the others. */
static void
move_rows(Tuplestorestate *from, Tuplestorestate *to, int64 count)
{
	TupleTableSlot *row = MakeSingleTupleTableSlot(decoder->read->desc, &TTSOpsMinimalTuple);

	for (int64 i = 0; i < count && tuplestore_gettupleslot(from, true, false, row); i++)
		tuplestore_puttupleslot(to, row);
	ExecDropSingleTupleTableSlot(row);
	tuplestore_clear(from);
}

/* The transaction has only messages, and those come with a later entry (unsent_messages.c). */
static void
forget_messages(void)
{
	Tuplestorestate *earlier;

	decoder->npending = decoder->nearlier;
	if (decoder->pending == NULL)
		return;
	earlier = tuplestore_begin_heap(false, false, work_mem);
	move_rows(decoder->pending, earlier, decoder->nearlier);
	move_rows(earlier, decoder->pending, decoder->nearlier);
	tuplestore_end(earlier);
}

static void
decode_own_insert(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, Relation rel, HeapTuple tuple)
{
	const char *name = own_table_name(RelationGetRelid(rel));
	bool		isnull;

	if (strcmp(name, SENT_ROW_TABLE) == 0)
		decode_sent_row(ctx, txn, rel, tuple);
	else if (strcmp(name, UNSENT_MESSAGE_TABLE) == 0)
		forget_messages();
	else if (strcmp(name, "_own_commit") == 0 && txn->origin_id == InvalidRepOriginId)
	{
		decoder->index = (uint64) DatumGetInt64(heap_getattr(tuple, 1, RelationGetDescr(rel),
															 &isnull));
		decoder->committed = DatumGetTimestampTz(heap_getattr(tuple, 2, RelationGetDescr(rel),
															  &isnull));
	}
}

/* ---------- the callbacks ---------- */

static void
on_begin(LogicalDecodingContext *ctx, ReorderBufferTXN *txn)
{
	/* The origin of this member's own entries is hidden, but its progress is not. */
	decoder->index = txn->origin_id == decoder->origin || !txn->origin_id ? txn->origin_lsn : 0;
	decoder->committed = txn->xact_time.commit_time;
	decoder->nearlier = decoder->npending;
	pgoutput.begin_cb(ctx, txn);
}

static void
on_change(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, Relation rel, ReorderBufferChange *change)
{
	MemoryContext old = MemoryContextSwitchTo(decoder->scratch);

	if (is_in_feed(rel))
		pgoutput.change_cb(ctx, txn, rel, change);
	else if (change->action == REORDER_BUFFER_CHANGE_INSERT && tables_is_own(RelationGetRelid(rel)))
		decode_own_insert(ctx, txn, rel, compat_change_new_tuple(change));
	MemoryContextSwitchTo(old);
	MemoryContextReset(decoder->scratch);
}

static void
on_truncate(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, int nrelations, Relation relations[], ReorderBufferChange *change)
{
	for (int i = 0; i < nrelations; i++)
		if (is_in_feed(relations[i]))
			pgoutput.truncate_cb(ctx, txn, 1, &relations[i], change);
}

static void
deliver_pending(void)
{
	TupleTableSlot *row = MakeSingleTupleTableSlot(decoder->read->desc, &TTSOpsMinimalTuple);
	Datum		values[FEED_COLUMNS];
	bool		nulls[FEED_COLUMNS];

	while (tuplestore_gettupleslot(decoder->pending, true, false, row))
	{
		slot_getallattrs(row);
		memcpy(values, row->tts_values, sizeof(values));
		memcpy(nulls, row->tts_isnull, sizeof(nulls));
		values[FEED_LOG_INDEX] = Int64GetDatum((int64) decoder->index);
		values[FEED_COMMIT_TIME] = TimestampTzGetDatum(decoder->committed);
		nulls[FEED_LOG_INDEX] = nulls[FEED_COMMIT_TIME] = false;
		tuplestore_putvalues(decoder->read->result, decoder->read->desc, values, nulls);
	}
	ExecDropSingleTupleTableSlot(row);
}

static void
on_commit(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr commit_lsn)
{
	FeedRead   *read = decoder->read;
	bool		delivers = is_wanted(decoder->index) && decoder->npending > 0;

	pgoutput.commit_cb(ctx, txn, commit_lsn);

	/*
	 * COMMIT PREPARED may carry no index. Its changes then stay pending until the next commit that
	 * has one, and count as being at the first commit's position, so that the slot is not advanced
	 * past them.
	 */
	if (decoder->index == 0 && decoder->npending > 0 && decoder->prepared_lsn == InvalidXLogRecPtr &&
		(XLogRecGetInfo(ctx->reader) & XLOG_XACT_OPMASK) == XLOG_XACT_COMMIT_PREPARED)
		decoder->prepared_lsn = commit_lsn;
	if (decoder->prepared_lsn != InvalidXLogRecPtr)
	{
		if (decoder->index == 0)
			return;
		commit_lsn = decoder->prepared_lsn;
		decoder->prepared_lsn = InvalidXLogRecPtr;
	}

	/* This is the first commit that the consumer still needs. The slot may advance up to it. */
	if (read->changes == 0 && (delivers || decoder->index > read->upto))
		read->quiet_until = commit_lsn;
	if (delivers)
		read->changes += decoder->npending;
	if (delivers && decoder->pending != NULL)
		deliver_pending();
	if (decoder->pending != NULL)
		tuplestore_clear(decoder->pending);
	decoder->npending = 0;
	decoder->is_done = read->changes >= read->max_changes || decoder->index > read->upto;
}

static void
wrap_pgoutput(LogicalDecodingContext *ctx)
{
	pgoutput = ctx->callbacks;
	ctx->callbacks.begin_cb = on_begin;
	ctx->callbacks.change_cb = on_change;
	ctx->callbacks.truncate_cb = on_truncate;
	ctx->callbacks.commit_cb = on_commit;
	ctx->reorder->output_rewrites = true;	/* see quorum._hide_from_decoding() */
}

/* ---------- one pass ---------- */

static void
begin_message(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool last_write)
{
	resetStringInfo(ctx->out);
}

static void
end_message(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool last_write)
{
	MemoryContext old = MemoryContextSwitchTo(decoder->scratch);

	decoder->npending += feed_message_store(ctx->out, decoder->relations, decoder->pending, decoder->read->desc);
	MemoryContextSwitchTo(old);
}

/* PostgreSQL skips a transaction without changes, but the rest of a prepared one's entry may be just that. */
static void
decode_record(LogicalDecodingContext *ctx)
{
	XLogReaderState *record = ctx->reader;

	if (decoder->prepared_lsn != InvalidXLogRecPtr && XLogRecGetOrigin(record) == decoder->origin && TransactionIdIsValid(XLogRecGetXid(record)))
		(void) SnapBuildProcessChange(ctx->snapshot_builder, XLogRecGetXid(record), record->ReadRecPtr);
	LogicalDecodingProcessRecord(ctx, record);
}

/* As pg_logical_slot_get_changes() does it. */
static void
decode_wal(FeedRead *read)
{
	List	   *options = list_make2(makeDefElem("proto_version", (Node *) makeString("1"), -1),
									 makeDefElem("publication_names", (Node *) makeString(pstrdup(quote_identifier(read->publication))), -1));
	XLogRecPtr	end = GetFlushRecPtr(NULL);
	LogicalDecodingContext *ctx = CreateDecodingContext(read->start, options, false,
														LOCAL_WAL_READER,
														begin_message, end_message, NULL);

	wrap_pgoutput(ctx);
	XLogBeginRead(ctx->reader, MyReplicationSlot->data.restart_lsn);
	InvalidateSystemCaches();
	while (!decoder->is_done && slot_decoding_next(ctx, end))
		decode_record(ctx);
	if (XLogRecPtrIsInvalid(read->quiet_until))
		read->quiet_until = decoder->prepared_lsn != InvalidXLogRecPtr ? decoder->prepared_lsn : Max(ctx->reader->EndRecPtr, read->start);

	/*
	 * Confirm only what the consumer had before this read. It may ask for the same changes again.
	 */
	LogicalConfirmReceivedLocation(read->start);
	ReplicationSlotMarkDirty();
	FreeDecodingContext(ctx);
}

void
feed_decode(FeedRead *read)
{
	FeedDecoder state = {.read = read,.origin = ordercommit_origin()};
	ResourceOwner owner = CurrentResourceOwner;
	int			encoding = pg_get_client_encoding();

	/* Entries commit asynchronously, and only flushed WAL can be read. */
	(void) replorigin_get_progress(state.origin, true);
	state.relations = feed_message_relations();
	state.scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum feed change", ALLOCSET_DEFAULT_SIZES);
	if (read->result != NULL)
		state.pending = tuplestore_begin_heap(false, false, work_mem);
	read->changes = 0;
	read->quiet_until = InvalidXLogRecPtr;
	PG_TRY();
	{
		/* pgoutput writes for a client, but its messages stay in this process. */
		(void) SetClientEncoding(GetDatabaseEncoding());
		decoder = &state;
		decode_wal(read);
	}
	PG_FINALLY();
	{
		decoder = NULL;
		(void) SetClientEncoding(encoding);
		InvalidateSystemCaches();
	}
	PG_END_TRY();
	CurrentResourceOwner = owner;
	if (state.pending != NULL)
		tuplestore_end(state.pending);
	MemoryContextDelete(state.scratch);
	hash_destroy(state.relations);
}
