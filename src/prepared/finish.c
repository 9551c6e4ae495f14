/*-------------------------------------------------------------------------
 *
 * finish.c
 *		COMMIT PREPARED and ROLLBACK PREPARED in a session, on any member.
 *
 * The decision is an entry that names the prepare entry. The leader appends only
 * the first one (entry/held.h), and the apply worker carries it out.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/memutils.h"

#include "compat.h"
#include "feature.h"
#include "node/status_log.h"
#include "node/writer/writer.h"
#include "prepared/listing.h"
#include "prepared/prepared.h"
#include "rows/prepared_table.h"
#include "rows/own_relations.h"
#include "rows/session.h"
#include "rows/store/apply.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"

/* The session's last COMMIT PREPARED whose outcome was unknown, and the ids of its attempts. */
static char doubted_gid[GIDSIZE];
static List *doubted_ids = NIL;

/* ---------- transaction managers ---------- */

/*
 * Changes an error's SQLSTATE inside errfinish(). An XA driver takes any error outside class 08 to
 * mean that the transaction is rolled back, and would never repeat its decision.
 */
static void
error_for_manager(void *arg)
{
	const int	code = geterrcode();
	const int	category = ERRCODE_TO_CATEGORY(code);

	if (category != ERRCODE_SUCCESSFUL_COMPLETION && category != ERRCODE_WARNING &&
		category != ERRCODE_CONNECTION_EXCEPTION &&
		code != ERRCODE_UNDEFINED_OBJECT && code != ERRCODE_INSUFFICIENT_PRIVILEGE && code != ERRCODE_ACTIVE_SQL_TRANSACTION)
		errcode(ERRCODE_CONNECTION_FAILURE);
}

static void
note_doubt(const char *gid)
{
	MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);

	if (strcmp(gid, doubted_gid) != 0)
	{
		list_free_deep(doubted_ids);
		doubted_ids = NIL;
		strlcpy(doubted_gid, gid, sizeof(doubted_gid));
	}
	doubted_ids = lappend(doubted_ids,
						  memcpy(palloc(sizeof(RaftXactId)), &xact.entry.id, sizeof(RaftXactId)));
	MemoryContextSwitchTo(old);
}

/*
 * Has an earlier COMMIT PREPARED of this session, whose outcome was unknown, taken effect? Its
 * repetition must then succeed. It would otherwise get 42704, and on the connection that has
 * prepared the transaction, a driver takes even that for a rollback.
 */
static bool
earlier_attempt_has_committed(const char *gid)
{
	foreach_ptr(const RaftXactId, id, strcmp(gid, doubted_gid) == 0 ? doubted_ids : NIL)
	{
		char		role[NAMEDATALEN];

		node_require(NEED_MEMBERSHIP);
		if (status_log_find(*id, false, true, role) != NODE_XACT_STATUS_COMMITTED)
			continue;
		doubted_gid[0] = '\0';
		return true;
	}
	return false;
}

/* ---------- the decision ---------- */

/*
 * Only the owner or a superuser may decide. The row has the owner's name at the time of PREPARE, so
 * prefer the native transaction's OID, which is still right after the role is renamed.
 */
static void
check_may_finish(const PreparedRow *row)
{
	Oid			owner;

	if (superuser())
		return;
	owner = TransactionIdIsValid(row->native_xid) ? native_owner(row->gid) : InvalidOid;
	if (OidIsValid(owner) ? owner == GetUserId() : strcmp(row->owner, GetUserNameFromId(GetUserId(), false)) == 0)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied to finish prepared transaction"),
			 errhint("Must be superuser or the user that prepared the transaction.")));
}

/* False: another decision came first. */
static bool
propose_decision(const PreparedRow *row, bool commit, NodeAnswer *answer)
{
	const char *payload = row->payload.data;
	uint8		empty_head[WS_HEADER_SIZE];
	NodePart	parts[3] = {{empty_head, sizeof(empty_head)}};
	WsReader	rd;
	WsPrepared	record;

	if (!ws_read_prepared(&rd, payload, row->payload.len, &record))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the write set of prepared transaction \"%s\" is damaged on this member", row->gid),
				 errhint("Use another member.")));
	record.action = commit ? WS_COMMIT_PREPARED : WS_ROLLBACK_PREPARED;
	record.prepare_index = row->index;
	parts[1] = prepared_encode_record(&record);
	if (commit)
	{
		parts[0].data = payload;
		parts[0].len = WS_HEADER_SIZE + (Size) rd.nkeys * WS_KEY_SIZE;
		parts[2].data = payload + rd.pos;
		parts[2].len = rd.len - rd.pos;
	}
	else
		ws_encode_header(empty_head, WS_FLAG_PREPARED | WS_FLAG_ALONE, 0, 1, 0);
	node_require(NEED_WRITE);
	if (!commit)
		(void) commit_xact_id();	/* for quorum.last_xact_id(), whose status must be "aborted" */
	xact_enter(XACT_SEALED);
	commit_propose(commit ? XACT_FOR_COMMIT_PREPARED : XACT_FOR_ROLLBACK_PREPARED, node_next_xact_id(), parts, commit ? 3 : 2, answer);
	if (answer->verdict == NODE_REFUSED)
	{
		xact_enter(XACT_ACTIVE);
		return false;
	}
	if (answer->verdict == NODE_UNKNOWN && commit)
		note_doubt(row->gid);
	commit_report_verdict(answer);
	return true;
}

/* The decision stands, so a cancel must not be reported as a failure. */
static void
await_decision(uint64 index)
{
	int64		deadline_us = prepared_deadline_us();

	HOLD_CANCEL_INTERRUPTS();
	writer_await_applied(index);
	while (!node_wait_applied(index, node_monotonic_us() + USECS_PER_SEC / 10))
	{
		if (!QueryCancelPending && (deadline_us == 0 || node_monotonic_us() < deadline_us))
			continue;
		ereport(WARNING,
				(errmsg("the transaction is finished in the cluster, but this member has not applied that yet")));
		break;
	}
	QueryCancelPending = false;
	RESUME_CANCEL_INTERRUPTS();
}

static bool
finish_in_cluster(const char *gid, bool commit, bool is_top_level)
{
	bool		is_current = false;
	uint64		refused_index = 0;
	PreparedRow *row;
	NodeAnswer	answer;

	if (known_state_is_doubtful() && (!OidIsValid(native_owner(gid)) || prepared_row_find(gid) != NULL))
		known_state_check_finish();
	if (!prepared_are_replicated())
		return false;
	PreventInTransactionBlock(is_top_level, commit ? "COMMIT PREPARED" : "ROLLBACK PREPARED");
	for (;;)
	{
		/* A native transaction of the cluster appears after its row, hence the second look. */
		if ((row = prepared_row_find(gid)) == NULL && OidIsValid(native_owner(gid)) && (row = prepared_row_find(gid)) == NULL)
			return false;
		if (row == NULL && is_current && commit && earlier_attempt_has_committed(gid))
			return true;
		if (row == NULL ? is_current : row->index == refused_index)
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_OBJECT),
					 errmsg("prepared transaction with identifier \"%s\" does not exist", gid)));
		if (row != NULL)
		{
			node_require(NEED_CHANGE);
			writer_require();
			check_may_finish(row);
			if (propose_decision(row, commit, &answer))
				break;
			refused_index = row->index;
		}
		prepared_catch_up();
		is_current = true;
	}
	FEATURES_CALL(decided, &answer);
	await_decision(answer.index);

	/* A decision is not certified. If it came after our successor's appointment, that member may not show it yet. */
	writer_await_lease();
	xact.needs_writer = false;
	writeset_contents.statements = commit && apply_has_statements(row->payload.data, row->payload.len);
	commit_unwatch_errors();
	xact_enter(XACT_ACTIVE);
	return true;
}

bool
prepared_finish(const char *gid, bool commit, bool is_top_level)
{
	ErrorContextCallback for_manager = {error_context_stack, error_for_manager};
	bool		is_finished;

	error_context_stack = &for_manager;
	is_finished = finish_in_cluster(gid, commit, is_top_level);
	error_context_stack = for_manager.previous;
	return is_finished;
}
