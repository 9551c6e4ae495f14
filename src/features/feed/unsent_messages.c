/*-------------------------------------------------------------------------
 *
 * unsent_messages.c
 *		Logical messages of transactions that commit without the log.
 *
 * Writes to asynchronous and ordinary tables need no majority, and a message must not change
 * that. So if a member cannot reach the log, and messages are all that a transaction has for it,
 * their records move to quorum._unsent_message, and the transaction commits locally. The slots of
 * this member get the messages with that commit, as on one server.
 *
 * The maintenance worker sends the records when the log is available again. Feeds and the other
 * members' slots get them then. They are not written to this member's WAL a second time, unless
 * the apply worker has to apply that entry after a crash.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "replication/logicalworker.h"
#include "utils/builtins.h"
#include "utils/pg_lsn.h"
#include "utils/snapmgr.h"

#include "features/feed/feed.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/unreadable.h"
#include "node/node.h"
#include "rows/capture.h"
#include "rows/record_scan.h"
#include "rows/store/apply.h"
#include "rows/store/position.h"
#include "rows/writeset_build.h"
#include "settings.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_put_messages);

/* Why the transaction's messages have to wait, or NULL. */
static const char *
reason_to_wait(void)
{
	const bool	has_local_changes = mixed_has_ordinary_change();

	/* Other transactions wait for an election, but those that could commit at once do not. */
	if (!member_may(has_local_changes ? NEED_PROMPT_WRITE : NEED_SHOW_WRITABLE))
		return "This member cannot reach a majority of the cluster, or does not apply its log.";
	if (!has_local_changes)
		return NULL;
	if (xact.prepare.gid != NULL && quorum_mixed_transactions == QUORUM_MIXED_ERROR)
		return "The transaction is prepared on this server alone.";
	if (internal_sql_has_rows(relid_by_name("quorum", UNSENT_MESSAGE_TABLE)))
		return "Earlier messages of this member have yet to be sent.";
	return NULL;
}

/* Copies the records of the write set and returns their number, or 0 if one is no message. */
static int
copy_messages(StringInfo to)
{
	RecordScan *scan = writeset_scan_records();
	const WsRecord *record;
	NodePart	bytes;
	int			count = 0;

	while ((record = record_scan_next(scan, &bytes)) != NULL && (record->type == 'E' || record->type == 'M'))
	{
		appendBinaryStringInfo(to, bytes.data, (int) bytes.len);
		count++;
	}
	record_scan_end(scan);
	return record == NULL ? count : 0;
}

void
unsent_messages_before_commit(void)
{
	const bool	is_read_only = XactReadOnly;
	const char *reason;
	StringInfoData records;
	int			count;

	/* The progress of a subscription and an id that was given out depend on an entry. */
	if (!writeset_has_records() || !member_may(NEED_MEMBERSHIP) ||
		IsLogicalWorker() || xact.id_is_given_out || writeset_contents.large ||
		writeset_taken_bytes() > 0 || (reason = reason_to_wait()) == NULL)
		return;
	initStringInfo(&records);
	count = copy_messages(&records);
	if (count == 0)
		return;

	/* A read-only transaction may emit messages, too. */
	XactReadOnly = false;
	PushActiveSnapshot(GetTransactionSnapshot());
	(void) internal_sql_value("INSERT INTO quorum._unsent_message VALUES ($1, $2, $3, $4)",
							  SQL_ARG(LSNOID, LSNGetDatum(GetXLogInsertRecPtr())),
							  SQL_TEXT(node_xact_id_out(node_next_xact_id())),
							  SQL_ARG(BYTEAOID, PointerGetDatum(cstring_to_text_with_len(records.data, records.len))),
							  SQL_ARG(INT4OID, Int32GetDatum(count)));
	PopActiveSnapshot();
	XactReadOnly = is_read_only;
	resetStringInfo(&records);
	writeset_replace_records(&records, 0, 0, 0);
	ereport(WARNING,
			(errmsg("the transaction's messages will reach feeds and other members later"),
			 errdetail("%s", reason)));
}

/* _put_messages(records, record_count) - adds the messages to the write set, and not to the WAL */
Datum
quorum_put_messages(PG_FUNCTION_ARGS)
{
	const bytea *records = PG_GETARG_BYTEA_PP(0);
	WsRecord   *record = apply_make_record();
	WsReader	reader = {
		.data = (const uint8 *) VARDATA_ANY(records),.len = VARSIZE_ANY_EXHDR(records),
		.kind = WS_KIND_TRANSACTION,.nrecords = (uint32) PG_GETARG_INT32(1)
	};

	while (ws_read_record(&reader, record))
	{
		/* A slot of the cluster has skipped the first commit, which was no entry. */
		if (record->type == 'E' && position_last() != 0)
			logical_message_apply(record, 0, 0, (RaftTimestamp) {0});
		if (record->type == 'E')
			logical_message_put_record(pnstrdup(record->channel.data, record->channel.len),
									   cstring_to_text_with_len(record->chunk.data, (int) record->chunk.len),
									   record->is_text);
	}
	if (reader.error != NULL)
		report_unreadable("an unsent logical message", reader.error, reader.newer);
	PG_RETURN_VOID();
}
