/*-------------------------------------------------------------------------
 *
 * logical_messages.c
 *		Transactional messages of pg_logical_emit_message(), on all members.
 *
 * We see the calls through lib/replace_calls.h. A message is an 'E' record among
 * the rows of its transaction, and each member writes it to its own WAL.
 *
 * Some calls pass no planner, as in a CHECK constraint. The executor only reports that
 * it may make one. The commit then looks for their messages in the WAL, and sends them last.
 *
 * A transaction that has nothing else for the log needs no majority (unsent_messages.c).
 *
 * A feed does not read it from there, since the WAL also has messages that stayed
 * on one member. It gets a row of quorum._sent_row instead.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "mb/pg_wchar.h"
#include "replication/logicalworker.h"
#include "replication/message.h"
#include "replication/origin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/pg_lsn.h"

#include "compat.h"
#include "feature.h"
#include "features/feed/feed.h"
#include "lib/backend_util.h"
#include "lib/replace_calls.h"
#include "node/databases/databases.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "pg/slot_decoding.h"
#include "replay/replay.h"
#include "rows/capture.h"
#include "rows/store/apply.h"
#include "rows/store/position.h"
#include "rows/writeset_build.h"

/* In hexadecimal it must fit into the jsonb of a feed. */
#define MAX_MESSAGE_MB	120

/* Since when the transaction may have called PostgreSQL's own functions, and which. */
static struct
{
	XLogRecPtr	since;
	bool		has_text;
	bool		has_bytea;
	List	   *known;			/* where the messages of our own calls end since; in TopTransactionContext */
}			direct;

/* The transaction may have records of messages. */
static bool has_messages = false;

/* Majors before 17 ignore the last argument. */
static Datum
write_to_wal(bool is_transactional, const char *prefix, const bytea *content, bool flush)
{
	return DirectFunctionCall4(pg_logical_emit_message_bytea, BoolGetDatum(is_transactional), CStringGetTextDatum(prefix),
							   PointerGetDatum(content), BoolGetDatum(flush));
}

static bool
is_for_cluster(void)
{
	return node_is_loaded() && session_in_replicated_database() && node_in_cluster() &&
		(session_in_home_database() || cluster_version_at_least(PGQ_V1_4));
}

static const char *
why_not_replicated(void)
{
	if (member_kind() != RAFT_KIND_DATA)
		return "This kind of member takes no writes.";
	if (replorigin_session_origin != InvalidRepOriginId && !IsLogicalWorker())
		return "The session has a replication origin.";
	return NULL;
}

void
logical_message_put_record(const char *prefix, const bytea *content, bool is_text)
{
	writeset_begin(GetCurrentCommandId(false));
	writeset_put_byte('E');
	writeset_put_string(prefix);
	writeset_put_value(is_text ? 1 : 0, VARDATA_ANY(content), VARSIZE_ANY_EXHDR(content));
	writeset_end();
	feed_note_message(prefix, content, is_text);
}

static void
put_message(const char *prefix, const bytea *content, bool is_text)
{
	if (strlen(prefix) + VARSIZE_ANY_EXHDR(content) > (Size) MAX_MESSAGE_MB * 1024 * 1024)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("message is too long to be replicated"),
				 errdetail("Prefix and content may have %d MB together.", MAX_MESSAGE_MB),
				 errhint("Split it into several messages.")));

	/* Rows of the running statement are captured later, and must come first. */
	CommandCounterIncrement();
	logical_message_put_record(prefix, content, is_text);
	has_messages = true;
}

/* False: it is a repetition, by a statement of the log or by a duplicate transaction. */
static bool
send_message(const char *prefix, const bytea *content, bool is_text)
{
	const char *reason = why_not_replicated();

	/* An entry of 1.1 or earlier has no record for the message that its statement emits. */
	if (replication_is_applying())
		return entry_predates(PGQ_V1_2);

	/* After a change of an ordinary or asynchronous table it is too late to claim an idempotency key. */
	if (reason == NULL && features_skip_schema(!mixed_has_ordinary_change()))
		return false;
	if (reason == NULL)
		put_message(prefix, content, is_text);
	else
		ereport(WARNING,
				(errmsg("the message is delivered on this server alone"),
				 errdetail("%s", reason)));
	return true;
}

/* ---------- calls that are replaced ---------- */

static Datum
emit_message(FunctionCallInfo fcinfo, Oid original)
{
	bool		is_transactional = PG_GETARG_BOOL(0);
	const char *prefix = text_to_cstring(PG_GETARG_TEXT_PP(1));
	const bytea *content = PG_GETARG_BYTEA_PP(2);
	XLogRecPtr	end;

	/* Not replace_calls_check_privilege(): our function may have the arguments of another major. */
	if (!compat_may_execute(original))
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_FUNCTION, "pg_logical_emit_message");
	if (!is_transactional)
		replay_note_function(original); /* no rollback undoes it */
	else if (is_for_cluster() && !send_message(prefix, content, original == F_EMIT_MESSAGE_TEXT))
		PG_RETURN_LSN(GetXLogInsertRecPtr());
	end = DatumGetLSN(write_to_wal(is_transactional, prefix, content, PG_NARGS() > 3 && PG_GETARG_BOOL(3)));

	/* A slot of the cluster delivers such a message until it has passed the next entry. */
	if (!is_transactional && writer_is_here() && is_for_cluster() && position_last() != 0)
		position_request(TRAILER_TICK, 0);
	if (is_transactional && direct.since != InvalidXLogRecPtr)
		*append_new_in(TopTransactionContext, &direct.known, XLogRecPtr) = end;
	PG_RETURN_LSN(end);
}

SQL_FUNCTION(quorum_emit_message_text, emit_message(fcinfo, F_EMIT_MESSAGE_TEXT))
SQL_FUNCTION(quorum_emit_message_bytea, emit_message(fcinfo, F_EMIT_MESSAGE_BYTEA))

/* ---------- other calls ---------- */

void
logical_message_object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if (access != OAT_FUNCTION_EXECUTE || (object_id != F_EMIT_MESSAGE_TEXT && object_id != F_EMIT_MESSAGE_BYTEA) ||
		RecoveryInProgress() || !is_for_cluster())
		return;
	if (direct.since == InvalidXLogRecPtr)
		direct.since = GetXLogInsertRecPtr();
	direct.has_text |= object_id == F_EMIT_MESSAGE_TEXT;
	direct.has_bytea |= object_id == F_EMIT_MESSAGE_BYTEA;
}

/* The WAL does not say of which type the content was. */
static void
send_from_wal(const xl_logical_message *message)
{
	const char *bytes = message->message + message->prefix_size;
	bytea	   *content = cstring_to_text_with_len(bytes, (int) message->message_size);

	(void) send_message(message->message, content,
						direct.has_text && (!direct.has_bytea || pg_verifymbstr(bytes, (int) message->message_size, true)));
	pfree(content);
}

static void
search_wal(XLogReaderState *wal, XLogRecPtr end)
{
	int			next_known = 0;

	XLogFlush(end);
	XLogBeginRead(wal, direct.since);
	while (wal->EndRecPtr < end)
	{
		char	   *problem = "A checkpoint has removed it.";

		CHECK_FOR_INTERRUPTS();
		if (wal->EndRecPtr / wal_segment_size <= XLogGetLastRemovedSegno() || XLogReadRecord(wal, &problem) == NULL)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("could not search the WAL for the transaction's logical messages"),
					 problem ? errdetail_internal("%s", problem) : 0,
					 errhint("Call quorum.pg_logical_emit_message() in constraints and trigger conditions.")));
		if (next_known < list_length(direct.known) && *(XLogRecPtr *) list_nth(direct.known, next_known) == wal->EndRecPtr)
			next_known++;
		else if (XLogRecGetRmid(wal) == RM_LOGICALMSG_ID && ((xl_logical_message *) XLogRecGetData(wal))->transactional &&
				 TransactionIdIsCurrentTransactionId(XLogRecGetXid(wal)))
			send_from_wal((xl_logical_message *) XLogRecGetData(wal));
	}
}

static void
send_direct_calls(void)
{
	XLogReaderState *wal;

	if (direct.since == InvalidXLogRecPtr || XactLastRecEnd <= direct.since)
		return;
	wal = XLogReaderAllocate(wal_segment_size, NULL, LOCAL_WAL_READER, NULL);
	if (wal == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	PG_TRY();
	{
		search_wal(wal, XactLastRecEnd);
	}
	PG_FINALLY();
	{
		XLogReaderFree(wal);	/* closes its file */
	}
	PG_END_TRY();
}

bool
logical_message_before_commit(void)
{
	send_direct_calls();
	if (!has_messages || !writeset_has_records())
		return false;

	/* A message may tell of a change that any member can make, and may come before that change. */
	if (!mixed_has_ordinary_change())
		writer_require();
	if (session_in_home_database())
		unsent_messages_before_commit();
	return false;
}

void
logical_message_transaction_end(bool is_commit)
{
	memset(&direct, 0, sizeof(direct));
	has_messages = false;
	position_request(0, 0);
}

/* ---------- the other members ---------- */

/* With index 0, it only writes the message to the WAL. */
void
logical_message_apply(const WsRecord *rec, uint64 index, uint32 node, RaftTimestamp timestamp)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum message", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old = MemoryContextSwitchTo(scratch);
	const char *prefix = pnstrdup(rec->channel.data, rec->channel.len);
	const bytea *content = cstring_to_text_with_len(rec->chunk.data, (int) rec->chunk.len);

	if (index != 0)
		feed_note_message(prefix, content, rec->is_text);
	(void) write_to_wal(true, prefix, content, false);
	MemoryContextSwitchTo(old);
	MemoryContextDelete(scratch);
}
