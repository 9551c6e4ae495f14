/*-------------------------------------------------------------------------
 *
 * logical_messages.c
 *		Transactional messages of pg_logical_emit_message(), on all members.
 *
 * We see the calls through lib/replace_calls.h. A message is an 'E' record among
 * the rows of its transaction, and each member writes it to its own WAL.
 *
 * A feed does not read it from there, since the WAL also has messages that stayed
 * on one member. It gets a row of quorum._sent_row instead.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "replication/logicalworker.h"
#include "replication/origin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/pg_lsn.h"

#include "compat.h"
#include "entry/entry.h"
#include "feature.h"
#include "features/feed/feed.h"
#include "lib/replace_calls.h"
#include "node/starting.h"
#include "node/version.h"
#include "rows/session.h"
#include "rows/store/apply.h"
#include "rows/writeset_build.h"

/* In hexadecimal it must fit into the jsonb of a feed. */
#define MAX_MESSAGE_MB	120

PG_FUNCTION_INFO_V1(quorum_emit_message_text);
PG_FUNCTION_INFO_V1(quorum_emit_message_bytea);

/* Majors before 17 ignore the last argument. */
static Datum
write_to_wal(bool is_transactional, const char *prefix, const bytea *content, bool flush)
{
	return DirectFunctionCall4(pg_logical_emit_message_bytea, BoolGetDatum(is_transactional), CStringGetTextDatum(prefix),
							   PointerGetDatum(content), BoolGetDatum(flush));
}

static const char *
why_not_replicated(void)
{
	if (!cluster_version_at_least(PGQ_V1_2))
		return "Not all members have version 1.2.";
	if (node_member_kind() != RAFT_KIND_DATA)
		return "This kind of member takes no writes.";
	if (replorigin_session_origin != InvalidRepOriginId && !IsLogicalWorker())
		return "The session has a replication origin.";
	return NULL;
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
	writeset_begin(GetCurrentCommandId(false));
	writeset_put_byte('E');
	writeset_put_string(prefix);
	writeset_put_value(is_text ? 1 : 0, VARDATA_ANY(content), VARSIZE_ANY_EXHDR(content));
	writeset_end();
	feed_note_message(prefix, content, is_text);
}

static Datum
emit_message(FunctionCallInfo fcinfo, Oid original)
{
	bool		is_transactional = PG_GETARG_BOOL(0);
	const char *prefix = text_to_cstring(PG_GETARG_TEXT_PP(1));
	const bytea *content = PG_GETARG_BYTEA_PP(2);

	/* Not replace_calls_check_privilege(): our function may have the arguments of another major. */
	if (!compat_may_execute(original))
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_FUNCTION, "pg_logical_emit_message");
	if (!is_transactional)
		InvokeFunctionExecuteHook(original);	/* no rollback undoes it, which rules out a replay */
	else if (node_is_loaded() && session_in_quorum_database() && node_in_cluster())
	{
		const char *reason = why_not_replicated();

		/* A statement of the log repeats its origin's message, and a duplicate transaction its original's. */
		if (replication_is_applying() ? cluster_version_at_least(PGQ_V1_2) : reason == NULL && features_skip_schema(true))
			PG_RETURN_LSN(GetXLogInsertRecPtr());
		if (reason == NULL)
			put_message(prefix, content, original == F_EMIT_MESSAGE_TEXT);
		else
			ereport(WARNING,
					(errmsg("the message is delivered on this server alone"),
					 errdetail("%s", reason)));
	}
	return write_to_wal(is_transactional, prefix, content, PG_NARGS() > 3 && PG_GETARG_BOOL(3));
}

Datum
quorum_emit_message_text(PG_FUNCTION_ARGS)
{
	return emit_message(fcinfo, F_EMIT_MESSAGE_TEXT);
}

Datum
quorum_emit_message_bytea(PG_FUNCTION_ARGS)
{
	return emit_message(fcinfo, F_EMIT_MESSAGE_BYTEA);
}

void
logical_message_apply(const WsRecord *rec, uint64 index, uint32 node, RaftTimestamp timestamp)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum message", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old = MemoryContextSwitchTo(scratch);
	const char *prefix = pnstrdup(rec->channel.data, rec->channel.len);
	const bytea *content = cstring_to_text_with_len(rec->chunk.data, (int) rec->chunk.len);

	feed_note_message(prefix, content, rec->is_text);
	(void) write_to_wal(true, prefix, content, false);
	MemoryContextSwitchTo(old);
	MemoryContextDelete(scratch);
}
