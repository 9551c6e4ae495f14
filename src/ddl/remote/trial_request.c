/*-------------------------------------------------------------------------
 *
 * trial_request.c
 *		How a session asks the other members' trial workers (apply/trial_worker.c).
 *
 * Before a schema change is proposed, the other members try it (xact/send_ahead.c). Opening an
 * SQL session on each of them would be slow, so a worker on each member serves all trials, and the Raft
 * workers carry the messages (node/trial_relay.h). A member that cannot be asked in this way is
 * left to the caller, which falls back to a session.
 *
 * A request has these parts:
 *
 *   8 bytes   the origin's applied index
 *   16 bytes  a transaction id
 *   1 byte    how long to wait for a lock, in units of LOCK_WAIT_UNIT_MS; 0 or 1: the usual time
 *   the rest  the write set
 *
 * If the id is zero, the rest is only records of statements, and nothing is kept.
 *
 * An answer is a SQLSTATE (4 bytes), which is 0 for success. After an error, its message, detail
 * and hint follow, each with a zero byte at its end.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "ddl/remote/ddl_trial.h"
#include "lib/bytes.h"
#include "node/trial_relay.h"
#include "rows/writeset_put.h"

#define HEAD_SIZE	25
#define LOCK_WAIT_UNIT_MS 2

/* The next text of an answer; NULL if it is empty. */
static char *
next_text(const TrialReply *reply, Size *at)
{
	char	   *string = reply->answer + Min(*at, reply->len);

	*at += strlen(string) + 1;
	return string[0] != '\0' ? string : NULL;
}

/*
 * Turns a reply into an answer. False: the reply says nothing, so the member has to be asked in a
 * session.
 */
static bool
read_reply(const TrialReply *reply, MemberAnswer *answer)
{
	Size		at = 4;

	/* A member that has not answered in time has not agreed. */
	if (reply->is_late)
	{
		answer->sqlstate = ERRCODE_QUERY_CANCELED;
		answer->message = psprintf("it has not answered within %d ms", TRIAL_TIMEOUT_MS);
		return true;
	}
	if (reply->len < at)
		return false;
	answer->sqlstate = (int) get_u32((const uint8 *) reply->answer);

	/* For our caller, as for any query on members, a result without rows means success. */
	answer->rows = answer->sqlstate == 0 ? palloc0_object(MemberRows) : NULL;
	answer->message = next_text(reply, &at);
	answer->detail = next_text(reply, &at);
	answer->hint = next_text(reply, &at);
	return answer->rows != NULL || answer->message != NULL;
}

TrialRequest
trial_request_read(const char *data, Size len)
{
	const uint8 *head = (const uint8 *) data;
	TrialRequest request = {0};

	if (len < HEAD_SIZE)
		return request;
	request.applied_index = get_u64(head);
	request.xact_id.node = get_u32(head + 8);
	request.xact_id.incarnation = get_u32(head + 12);
	request.xact_id.counter = get_u64(head + 16);
	request.lock_wait_ms = head[24] > 1 ? head[24] * LOCK_WAIT_UNIT_MS : 0;
	request.data.data = data + HEAD_SIZE;
	request.data.len = len - HEAD_SIZE;
	return request;
}

static void
put_request(StringInfo to, RaftXactId xact_id, int lock_wait_ms, const NodePart *parts, int nparts)
{
	ws_put_fixed(to, node_snapshot_index(), 8);
	ws_put_fixed(to, xact_id.node, 4);
	ws_put_fixed(to, xact_id.incarnation, 4);
	ws_put_fixed(to, xact_id.counter, 8);
	ws_put_fixed(to, lock_wait_ms == 0 ? 0 : Min(Max(lock_wait_ms / LOCK_WAIT_UNIT_MS, 2), PG_UINT8_MAX), 1);
	for (int i = 0; i < nparts; i++)
		appendBinaryStringInfo(to, parts[i].data, (int) parts[i].len);
}

int
trial_workers_ask(RaftXactId xact_id, int lock_wait_ms, const NodePart *parts, int nparts,
				  MemberAnswer *answers, List **others)
{
	int			nmembers;
	NodeSqlAddress *members = node_sql_addresses(false, &nmembers);
	TrialReply	replies[NODE_MAX_MEMBERS];
	char	   *names[NODE_MAX_MEMBERS];
	int			nreplies = 0;
	int			nanswers = 0;
	StringInfoData request;

	*others = NIL;
	for (int i = 0; i < nmembers; i++)
	{
		/* Port 0 means that we cannot reach the member now. */
		if (members[i].port == 0)
		{
			*others = lappend(*others, members[i].name);
			continue;
		}
		names[nreplies] = members[i].name;
		replies[nreplies++] = (TrialReply) {.member = members[i].id};
	}
	initStringInfo(&request);
	put_request(&request, xact_id, lock_wait_ms, parts, nparts);
	trial_relay_ask(&request, replies, nreplies);
	pfree(request.data);

	for (int i = 0; i < nreplies; i++)
	{
		MemberAnswer answer = {.node_id = replies[i].member};

		strlcpy(answer.node_name, names[i], sizeof(answer.node_name));
		if (read_reply(&replies[i], &answer))
			answers[nanswers++] = answer;
		else
			*others = lappend(*others, names[i]);
	}
	return nanswers;
}
