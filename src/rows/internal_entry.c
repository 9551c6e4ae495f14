/*-------------------------------------------------------------------------
 *
 * internal_entry.c
 *		Log entries for internal statements; see internal_entry.h.
 *
 * The payload is a write set with one 'X' record, an empty role and at most
 * one key of its own. A key whose snapshot index lies in the future is never refused.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "miscadmin.h"

#include "rows/store/apply.h"
#include "node/apply_conflict.h"
#include "node/node.h"
#include "rows/internal_entry.h"
#include "rows/writeset_put.h"

/* Others wait a second or two for an entry that is withdrawn, so outlast a busy Raft worker. */
#define SEND_PATIENCE_US	INT64CONST(500000)

/* key 0: none. */
static NodePart
put_payload(StringInfo to, const char *statement, uint64 key, uint64 snapshot_index)
{
	const LogCommandInfo *command = log_command_find(statement, strlen(statement));
	const WsKey only_key = {key, snapshot_index, true};

	if (command == NULL)
		elog(ERROR, "statement is no command of the log");
	initStringInfo(to);
	ws_put_head(to, my_database_number(), command->stands_alone ? WS_FLAG_ALONE : 0,
				&only_key, key != 0 ? 1 : 0);
	ws_put_statement(to, "", "pg_catalog, pg_temp", statement);
	return (NodePart) {to->data, to->len};
}

NodeVerdict
propose(RaftXactId xact_id, const NodePart *parts, int nparts, uint32 handled, NodeAnswer *answer)
{
	NodeVerdict verdict = node_submit(xact_id, parts, nparts, conflict_is_victim, answer);

	if (verdict == NODE_COMMITTED || (handled & VERDICT(verdict)))
		return verdict;
	switch (verdict)
	{
		case NODE_APPLY_CONFLICT:
			conflict_raise_if_victim();
			/* FALLTHROUGH */
		case NODE_WITHDRAWN:
			CHECK_FOR_INTERRUPTS();
			ereport(ERROR,
					(errcode(ERRCODE_QUERY_CANCELED),
					 errmsg("canceling statement due to user request")));
		case NODE_REFUSED:
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("the cluster refused the request"),
					 answer->message[0] ? errdetail("%s", answer->message) : 0));
		case NODE_UNKNOWN:
			ereport(ERROR,
					(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
					 errmsg("it is not known whether the cluster took the request"),
					 answer->message[0] ? errdetail("%s", answer->message) : 0,
					 errhint("Check it later with SELECT quorum.xact_status('%s').",
							 node_xact_id_out(xact_id))));
		case NODE_TOO_LARGE:
			ereport(ERROR,
					(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
					 errmsg("the request is too large for one log entry")));
		case NODE_NOT_MEMBER:
			node_require(NEED_MEMBERSHIP);
			/* FALLTHROUGH */
		default:
			node_report_no_quorum(answer->message, "No leader took the request in time.");
	}
}

static NodeVerdict
propose_statement(RaftXactId xact_id, const char *statement, uint64 key, uint64 snapshot_index,
				  uint32 handled, NodeAnswer *answer)
{
	StringInfoData payload;
	NodePart	part = put_payload(&payload, statement, key, snapshot_index);
	const bool	is_preliminary = log_command_find(statement, strlen(statement))->is_preliminary;
	const uint32 no_doubt = is_preliminary ? VERDICT(NODE_UNKNOWN) & ~handled : 0;

	(void) propose(xact_id, &part, 1, handled | no_doubt, answer);
	explicit_bzero(payload.data, payload.len);	/* it may hold a secret */
	pfree(payload.data);

	/* The client's work has certainly failed, and it would take this entry's status for its own. */
	if (no_doubt & VERDICT(answer->verdict))
	{
		CHECK_FOR_INTERRUPTS();
		node_report_no_quorum(answer->message, "No majority answered in time.");
	}
	return answer->verdict;
}

NodeVerdict
logentry_propose(RaftXactId xact_id, const char *statement, uint32 handled, NodeAnswer *answer)
{
	return propose_statement(xact_id, statement, 0, 0, handled, answer);
}

void
logentry_require_applying(const char *function)
{
	if (!replication_is_applying())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("quorum.%s is part of the log and cannot be called", function)));
}

uint64
logentry_submit(const char *statement)
{
	return logentry_submit_key(statement, 0);
}

uint64
logentry_submit_key(const char *statement, uint64 key)
{
	uint64		index;

	(void) logentry_submit_certified(statement, key, PG_INT64_MAX, &index);
	return index;
}

bool
logentry_submit_certified(const char *statement, uint64 key, uint64 snapshot_index, uint64 *index)
{
	NodeAnswer	answer;

	node_require(NEED_MEMBERSHIP);
	(void) propose_statement(node_next_xact_id(), statement, key, snapshot_index,
							 VERDICT(NODE_REFUSED), &answer);
	*index = answer.verdict == NODE_COMMITTED ? answer.index : answer.conflict_index;
	return answer.verdict == NODE_COMMITTED;
}

void
logentry_send_certified(const char *statement, uint64 key, uint64 snapshot_index)
{
	StringInfoData payload;
	NodePart	part = put_payload(&payload, statement, key, snapshot_index);

	(void) node_send_off(node_next_xact_id(), &part, 1, SEND_PATIENCE_US);
	pfree(payload.data);
}

/* It is next in commit order: everything below is applied. */
uint64
logentry_current_index(void)
{
	Assert(replication_is_applying());
	return node_applied_index() + 1;
}
