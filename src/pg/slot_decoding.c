/*-------------------------------------------------------------------------
 *
 * slot_decoding.c
 *		See slot_decoding.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xact.h"
#include "access/xlog_internal.h"
#include "access/xloginsert.h"
#include "catalog/pg_control.h"
#include "miscadmin.h"
#include "nodes/execnodes.h"
#include "port/pg_bswap.h"
#include "replication/decode.h"
#include "replication/origin.h"
#include "replication/snapbuild.h"
#include "replication/walsender_private.h"
#include "storage/fd.h"
#include "storage/standby.h"
#include "utils/inval.h"
#include "utils/pg_lsn.h"

#include "pg/client_socket.h"
#include "pg/slot_decoding.h"

#define MARK_MAGIC		0x71736c31
#define LABEL_PATH		"pg_replslot/%s/pg_quorum"
#define KEEPALIVE_LEN	18		/* 'k', the LSN, the time, and whether a reply is wanted */

/* A larger gap is left open, and a smaller one is closed in steps, so that no commit waits long. */
#define MAX_GAP			(1024 * 1024 * 1024)
#define MAX_PADDING		(32 * 1024 * 1024)

/* The first fields of PostgreSQL's private SnapBuild. */
typedef struct BuilderHead
{
	SnapBuildState state;
	MemoryContext context;
	TransactionId xmin;
	TransactionId xmax;
	XLogRecPtr	start_decoding_at;
} BuilderHead;

/* This process's pass over the WAL. */
static struct
{
	LogicalDecodingContext *ctx;
	OutputPluginCallbacks plugin;
	bool		is_labeled;
	XLogRecPtr	new_from;		/* if the slot is new: its snapshot must be later than this LSN */
	XLogRecPtr	start;			/* the position after which transactions are wanted */
	XLogRecPtr	position;		/* of the last commit that was decoded; 0: none yet */
	SlotMark	mark;			/* the last one, since entries commit one at a time */
	uint32		nchanges;		/* of that entry, so far */
}			pass;

/* The arguments of the SQL function that makes the pass. */
static struct SlotCall
{
	bool		is_running;
	bool		confirms;
	XLogRecPtr	upto;
	int32		max_rows;
	ReturnSetInfo *result;
}			call;

static XLogRecPtr (*slot_opened) (bool);
static XLogRecPtr (*slot_created) (XLogRecPtr);
static void (*originals[RM_N_BUILTIN_IDS]) (LogicalDecodingContext *, XLogRecordBuffer *);
static void (*put_to_client) (char, const char *, size_t);

/* ---------- marks and labels ---------- */

void
slot_decoding_mark(SlotMark *mark)
{
	static char zeros[BLCKSZ];
	const XLogRecPtr begin = GetXLogInsertRecPtr();
	const XLogRecPtr end = mark->position - begin > MAX_GAP ? 0 :
		Min(mark->position, begin + MAX_PADDING);

	for (XLogRecPtr at = begin; at < end; at = GetXLogInsertRecPtr())
	{
		XLogBeginInsert();
		XLogRegisterData(zeros, (int) Min(sizeof(zeros), end - at));
		(void) XLogInsert(RM_XLOG_ID, XLOG_NOOP);
	}
	mark->magic = MARK_MAGIC;
	mark->database = MyDatabaseId;
	XLogBeginInsert();
	XLogRegisterData((char *) mark, sizeof(*mark));
	(void) XLogInsert(RM_XLOG_ID, XLOG_NOOP);
}

bool
slot_has_label(const char *name)
{
	char		path[MAXPGPATH];

	snprintf(path, sizeof(path), LABEL_PATH, name);
	return ReplicationSlotValidateName(name, DEBUG5) && access(path, F_OK) == 0;
}

/* PostgreSQL syncs the directory when it next saves the slot. */
void
slot_add_label(void)
{
	const char *path = psprintf(LABEL_PATH, NameStr(MyReplicationSlot->data.name));
	const int	file = OpenTransientFile(path, O_CREAT | O_WRONLY);

	if (file < 0 || pg_fsync(file) != 0 || CloseTransientFile(file) != 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not create \"%s\": %m", path)));
}

/* ---------- what the plugin sees ---------- */

/*
 * Makes a call of the plugin, which writes at that position. Meanwhile the transaction has the
 * positions of its entry: it begins at the start of the entry's room, and commits at the end.
 */
#define SHOW(at, plugin_call) \
	do { \
		const XLogRecPtr real_[] = {txn->first_lsn, txn->final_lsn, txn->end_lsn}; \
		txn->first_lsn = pass.mark.position - SLOT_ROOM(pass.mark.changes) + 16; \
		txn->final_lsn = pass.mark.position - 8; \
		txn->end_lsn = pass.mark.position; \
		ctx->write_location = (at); \
		plugin_call; \
		txn->first_lsn = real_[0], txn->final_lsn = real_[1], txn->end_lsn = real_[2]; \
	} while (0)

/*
 * Members can order changes differently, so the low bits name the member. A consumer that resumes
 * within a transaction then finds no equal LSN on another member, and repeats the transaction.
 */
static XLogRecPtr
next_change(LogicalDecodingContext *ctx, ReorderBufferTXN *txn)
{
	if (pass.nchanges == 0)
		SHOW(txn->first_lsn, pass.plugin.begin_cb(ctx, txn));
	pass.nchanges = Min(pass.nchanges + 1, pass.mark.changes + 1);
	return pass.mark.position - SLOT_ROOM(pass.mark.changes - pass.nchanges + 1) + 24 +
		pass.mark.member % 8;
}

/* A transaction begins with its first change. Most others are the extension's own work. */
static void
on_begin(LogicalDecodingContext *ctx, ReorderBufferTXN *txn)
{
	pass.nchanges = 0;
}

static void
on_change(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, Relation rel,
		  ReorderBufferChange *change)
{
	ReorderBufferChange shown = *change;

	shown.lsn = next_change(ctx, txn);
	SHOW(shown.lsn, pass.plugin.change_cb(ctx, txn, rel, &shown));
}

static void
on_truncate(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, int nrels, Relation rels[],
			ReorderBufferChange *change)
{
	ReorderBufferChange shown = *change;

	shown.lsn = next_change(ctx, txn);
	SHOW(shown.lsn, pass.plugin.truncate_cb(ctx, txn, nrels, rels, &shown));
}

static void
on_message(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr lsn, bool in_xact,
		   const char *prefix, Size size, const char *message)
{
	lsn = ctx->write_location = in_xact ? next_change(ctx, txn) : pass.position;
	if (in_xact)
		SHOW(lsn, pass.plugin.message_cb(ctx, txn, lsn, true, prefix, size, message));
	else
		pass.plugin.message_cb(ctx, txn, lsn, false, prefix, size, message);
}

static void
on_commit(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr lsn)
{
	if (pass.nchanges > 0)
		SHOW(txn->end_lsn, pass.plugin.commit_cb(ctx, txn, txn->final_lsn));
}

static void
confirm(XLogRecPtr position)
{
	if (position <= MyReplicationSlot->data.confirmed_flush)
		return;
	LogicalConfirmReceivedLocation(position);
	ReplicationSlotMarkDirty();
}

/* PostgreSQL calls this only after a pass without an error, and still holds the slot. */
static void
on_shutdown(LogicalDecodingContext *ctx)
{
	if (pass.plugin.shutdown_cb != NULL)
		pass.plugin.shutdown_cb(ctx);
	if (call.confirms)
		confirm(pass.position);
}

/* ---------- keepalives ---------- */

static void
put_message(char type, const char *data, size_t len)
{
	const XLogRecPtr position = Max(pass.position, pass.start);
	const uint64 shown = pg_hton64(position);
	char		keepalive[KEEPALIVE_LEN];

	if (type == 'd' && len == KEEPALIVE_LEN && data[0] == 'k')
	{
		/* A consumer must not store the position of a copy that we are about to refuse. */
		if (pass.ctx == NULL && MyReplicationSlot != NULL &&
			slot_has_label(NameStr(MyReplicationSlot->data.name)))
			return;
		if (pass.ctx != NULL && pass.is_labeled)
		{
			/* At a shutdown, the walsender asks until the consumer has confirmed its real LSN. */
			if (data[KEEPALIVE_LEN - 1] && Max(MyWalSnd->write, MyWalSnd->flush) >= position)
				MyWalSnd->flush = MyWalSnd->sentPtr;
			data = memcpy(keepalive, data, len);
			memcpy(keepalive + 1, &shown, sizeof(shown));
		}
	}
	put_to_client(type, data, len);
}

void
slot_decoding_watch_client(void)
{
	static PQcommMethods methods;

	methods = *PqCommMethods;
	put_to_client = methods.putmessage_noblock;
	methods.putmessage_noblock = put_message;
	PqCommMethods = &methods;
}

/* ---------- the records ---------- */

static void
end_pass(void *ctx)
{
	if (pass.ctx == ctx)
		pass.ctx = NULL;
}

static void
begin_pass(LogicalDecodingContext *ctx)
{
	MemoryContextCallback *end = MemoryContextAlloc(ctx->context, sizeof(*end));
	const bool	is_new = XLogRecPtrIsInvalid(MyReplicationSlot->data.confirmed_flush);
	const XLogRecPtr confirmed = slot_opened(is_new);

	*end = (MemoryContextCallback) {.func = end_pass,.arg = ctx};
	MemoryContextRegisterResetCallback(ctx->context, end);
	pass = (typeof(pass)) {ctx, ctx->callbacks, slot_has_label(NameStr(ctx->slot->data.name))};
	if (!pass.is_labeled)
		return;
	if (!is_new && !call.is_running && !am_walsender)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("this function cannot read a replication slot of the cluster"),
				 errhint("Call PostgreSQL's functions for slots from a query.")));
	if (is_new)
	{
		/* The other members have begun their copies by now. */
		pass.new_from = GetXLogInsertRecPtr();
		XLogFlush(LogStandbySnapshot());
	}
	confirm(confirmed);
	pass.start = Max(((BuilderHead *) ctx->snapshot_builder)->start_decoding_at, confirmed);

	/* A transaction has no position before its commit. */
	ctx->streaming = ctx->twophase = false;
	ctx->callbacks.begin_cb = on_begin;
	ctx->callbacks.change_cb = on_change;
	ctx->callbacks.truncate_cb = pass.plugin.truncate_cb != NULL ? on_truncate : NULL;
	ctx->callbacks.message_cb = pass.plugin.message_cb != NULL ? on_message : NULL;
	ctx->callbacks.commit_cb = on_commit;
	ctx->callbacks.shutdown_cb = ctx->fast_forward ? NULL : on_shutdown;
}

static bool
is_marked_commit(XLogReaderState *record)
{
	const uint8 kind = XLogRecGetInfo(record) & XLOG_XACT_OPMASK;
	xl_xact_parsed_commit parsed;

	if (XLogRecGetRmid(record) != RM_XACT_ID || pass.mark.database != MyDatabaseId)
		return false;
	if (kind != XLOG_XACT_COMMIT_PREPARED)
		return kind == XLOG_XACT_COMMIT && XLogRecGetXid(record) == pass.mark.xid;
	ParseCommitRecord(XLogRecGetInfo(record), (xl_xact_commit *) XLogRecGetData(record), &parsed);
	return parsed.twophase_xid == pass.mark.xid;
}

static void
decode_commit(LogicalDecodingContext *ctx, XLogRecordBuffer *buf)
{
	static const char keepalive[KEEPALIVE_LEN] = {'k'};
	const XLogRecPtr commit = pass.mark.position - 8;

	/* The loops of PostgreSQL and of slot_decoding_next() end at such an LSN. */
	if ((call.upto != 0 && commit >= call.upto) ||
		(call.max_rows != 0 && tuplestore_tuple_count(call.result->setResult) >= call.max_rows))
	{
		buf->record->EndRecPtr = PG_UINT64_MAX;
		return;
	}
	if (pass.new_from == 0 && commit >= pass.start)
		((BuilderHead *) ctx->snapshot_builder)->start_decoding_at = 0;
	originals[RM_XACT_ID] (ctx, buf);
	pass.position = pass.mark.position;

	/* The walsender sends none while the consumer seems to be ahead of its WAL. */
	if (am_walsender && pass.new_from == 0 && pass.position > Max(pass.start, buf->origptr))
		put_message('d', keepalive, sizeof(keepalive));
}

/*
 * PostgreSQL finds what the slot can release once this record is confirmed. We let it note that in
 * a scratch slot, and offer it for the time when the next position is confirmed.
 */
static void
decode_running_xacts(LogicalDecodingContext *ctx, XLogRecordBuffer *buf)
{
	ReplicationSlot scratch = {.data = ctx->slot->data};

	SpinLockInit(&scratch.mutex);
	scratch.data.confirmed_flush = InvalidXLogRecPtr;
	HOLD_INTERRUPTS();			/* an exit would release the wrong slot */
	MyReplicationSlot = &scratch;
	PG_TRY();
	{
		originals[RM_STANDBY_ID] (ctx, buf);
	}
	PG_FINALLY();
	{
		MyReplicationSlot = ctx->slot;
	}
	PG_END_TRY();
	RESUME_INTERRUPTS();
	if (pass.position != 0 && scratch.candidate_xmin_lsn != 0)
		LogicalIncreaseXminForSlot(pass.position + 8, scratch.candidate_catalog_xmin);
	if (pass.position != 0 && scratch.candidate_restart_valid != 0)
		LogicalIncreaseRestartDecodingForSlot(pass.position + 8, scratch.candidate_restart_lsn);
}

static void
decode(LogicalDecodingContext *ctx, XLogRecordBuffer *buf)
{
	XLogReaderState *record = buf->record;
	const RmgrId kind = XLogRecGetRmid(record);
	bool		is_commit;

	if (pass.ctx != ctx)
		begin_pass(ctx);
	if (kind == RM_XLOG_ID && (XLogRecGetInfo(record) & ~XLR_INFO_MASK) == XLOG_NOOP &&
		XLogRecGetDataLen(record) == sizeof(SlotMark) &&
		*(const uint32 *) XLogRecGetData(record) == MARK_MAGIC)
		memcpy(&pass.mark, XLogRecGetData(record), sizeof(SlotMark));

	/* Each entry commits under our replication origin, which consumers take for a foreign one. */
	is_commit = is_marked_commit(record);
	if (is_commit && (pass.is_labeled ? !pass.mark.is_foreign : pass.mark.is_own))
		XLogRecGetOrigin(record) = InvalidRepOriginId;

	/* PostgreSQL skips all that is below this LSN. */
	if (pass.is_labeled)
		((BuilderHead *) ctx->snapshot_builder)->start_decoding_at =
			kind == RM_LOGICALMSG_ID && pass.position >= pass.start ? 0 : PG_UINT64_MAX;
	if (pass.is_labeled && is_commit && pass.mark.position > pass.position)
		decode_commit(ctx, buf);
	else if (pass.is_labeled && kind == RM_STANDBY_ID && pass.new_from == 0)
		decode_running_xacts(ctx, buf);
	else if (kind != RM_STANDBY_ID || buf->origptr >= pass.new_from)
		originals[kind] (ctx, buf);

	/* PostgreSQL takes the end of this record for the new slot's position. */
	if (pass.new_from != 0 && DecodingContextReady(ctx))
	{
		ctx->slot->candidate_xmin_lsn = ctx->slot->candidate_restart_valid = InvalidXLogRecPtr;
		record->EndRecPtr = slot_created(pass.position);
	}
}

void
slot_decoding_install(XLogRecPtr (*opened) (bool), XLogRecPtr (*created) (XLogRecPtr))
{
	static const RmgrId kinds[] = {RM_XLOG_ID, RM_XACT_ID, RM_STANDBY_ID, RM_LOGICALMSG_ID};

	slot_opened = opened;
	slot_created = created;
	for (int i = 0; i < lengthof(kinds); i++)
	{
		originals[kinds[i]] = RmgrTable[kinds[i]].rm_decode;
		RmgrTable[kinds[i]].rm_decode = decode;
	}
}

/* ---------- for SQL functions ---------- */

Datum
slot_decoding_read(PGFunction peek, FunctionCallInfo fcinfo, bool confirms)
{
	const NullableDatum limits[] = {fcinfo->args[1], fcinfo->args[2]};

	call = (struct SlotCall) {true, confirms, limits[0].isnull ? 0 : PG_GETARG_LSN(1),
		limits[1].isnull ? 0 : PG_GETARG_INT32(2), (ReturnSetInfo *) fcinfo->resultinfo};
	fcinfo->args[1].isnull = fcinfo->args[2].isnull = true;
	PG_TRY();
	{
		(void) peek(fcinfo);
	}
	PG_FINALLY();
	{
		call = (struct SlotCall) {0};
		memcpy(&fcinfo->args[1], limits, sizeof(limits));
	}
	PG_END_TRY();
	return (Datum) 0;
}

void
slot_decoding_advance(XLogRecPtr target)
{
	ResourceOwner owner = CurrentResourceOwner;
	const XLogRecPtr end = GetFlushRecPtr(NULL);
	LogicalDecodingContext *ctx =
		CreateDecodingContext(InvalidXLogRecPtr, NIL, true, LOCAL_WAL_READER, NULL, NULL, NULL);

	PG_TRY();
	{
		call = (struct SlotCall) {.is_running = true,.upto = target};
		begin_pass(ctx);
		confirm(target);
		XLogBeginRead(ctx->reader, MyReplicationSlot->data.restart_lsn);
		while (slot_decoding_next(ctx, end))
			LogicalDecodingProcessRecord(ctx, ctx->reader);
	}
	PG_FINALLY();
	{
		call = (struct SlotCall) {0};
		InvalidateSystemCaches();
	}
	PG_END_TRY();
	CurrentResourceOwner = owner;
	FreeDecodingContext(ctx);
}

bool
slot_decoding_next(LogicalDecodingContext *ctx, XLogRecPtr end)
{
	char	   *error = NULL;

	CHECK_FOR_INTERRUPTS();
	if (ctx->reader->EndRecPtr >= end)
		return false;
	if (XLogReadRecord(ctx->reader, &error) == NULL)
		elog(ERROR, "could not find record for logical decoding: %s", error != NULL ? error : "");
	return true;
}
