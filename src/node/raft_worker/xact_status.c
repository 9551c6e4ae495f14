/*-------------------------------------------------------------------------
 *
 * xact_status.c
 *		The Raft worker's side of quorum.xact_status().
 *
 * "committed" can be read from the log. "aborted" must be made final, because
 * a proposal that is in no log may still be in flight:
 *
 * 1. We ask the transaction's origin. While it is still proposing the
 * transaction, or a session has it open, the status is "in progress". Only the
 * transaction's own role may force an open one to abort (`decide`); the
 * calling session checks that. The same applies if the origin does not answer
 * (may_abort).
 *
 * 2. Otherwise the leader appends an abort marker, a NOOP entry with the
 * transaction id. Once that commits, all future leaders have it and none will
 * append the transaction (propose.c).
 *
 * The in-memory map covers only recent transaction ids. Older ones are in the
 * transaction status log, which the session searches first, since the worker
 * must never wait for a table. The session passes the index up to which the id
 * is absent, and the leader decides only if that reaches the start of its map.
 *
 * Markers are kept in memory and rebuilt from the log at startup. A marker may
 * be truncated away while its transaction is still open and idle. That
 * transaction still cannot commit: it locked something before its id was
 * exposed, and snapshot indexes below the start of the log are refused.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "node/timeouts.h"

#include "node/raft_worker/worker.h"

#define ASK_AGAIN_US	INT64CONST(30000)
#define MAX_MARKERS		100000	/* any session can create markers; beyond
								 * this, answer "unknown" */

typedef enum XactStatus
{
	XACT_STATUS_UNKNOWN = NODE_XACT_STATUS_UNKNOWN,
	XACT_STATUS_COMMITTED = NODE_XACT_STATUS_COMMITTED,
	XACT_STATUS_ABORTED = NODE_XACT_STATUS_ABORTED,
	XACT_STATUS_IN_PROGRESS = NODE_XACT_STATUS_IN_PROGRESS,
	XACT_STATUS_EVIDENCE = NODE_XACT_STATUS_EVIDENCE,
	XACT_STATUS_NOT_HERE,		/* origin: not pending here; leader: ask
								 * another */
} XactStatus;

/* A local session's query about a transaction id. */
typedef struct XactStatusOp
{
	dlist_node	link;
	int			procno;
	RaftXactId	slot_xact_id;
	NodeXactStatusRequest query;
	char		role[NAMEDATALEN];	/* for the answer */
	uint64		id;
	bool		origin_done;	/* the transaction id's origin has said it is
								 * not pending */
	uint32		request_member;
	int64		request_us;
	int64		deadline_us;
} XactStatusOp;

/* ---------- what can be said here ---------- */

/*
 * From this member's log alone; 0: nothing. The core's own commit index would not do: one message
 * can raise it and replace entries, which we go on finding until ready_process() has run.
 */
static XactStatus
from_log(Worker *w, RaftXactId xact_id)
{
	uint64		index = transaction_find(xact_id);

	if (index != 0)
		return index <= w->noted_commit ? XACT_STATUS_COMMITTED : XACT_STATUS_IN_PROGRESS;
	index = abort_marker_index(xact_id);
	if (index != 0 && index <= w->noted_commit)
		return XACT_STATUS_ABORTED;
	return 0;
}

/* Does a session have it open, before COMMIT? Whose is it? */
static bool
open_in_session(RaftXactId xact_id, char *role)
{
	bool		found = false;

	if (xact_id.incarnation != pg_atomic_read_u32(&node_shared->incarnation))
		return false;
	for (int i = 0; i < MaxBackends && !found; i++)
	{
		NodeSlot   *slot = &node_shared->slots[i];

		if (*(volatile uint64 *) &slot->open_counter != xact_id.counter)
			continue;
		SpinLockAcquire(&slot->mutex);
		found = slot->open_counter == xact_id.counter;
		if (found)
			memcpy(role, slot->open_role, NAMEDATALEN);
		SpinLockRelease(&slot->mutex);
	}
	return found;
}

/* As the transaction's origin: is it still in progress here? */
static XactStatus
as_origin(Worker *w, RaftXactId xact_id, bool decide, char *role)
{
	uint32		incarnation = pg_atomic_read_u32(&node_shared->incarnation);

	if (pending_find(w, xact_id) != NULL)
		return XACT_STATUS_IN_PROGRESS;
	for (int i = 0; i < w->nposted; i++)
	{
		NodeSlot   *slot = &node_shared->slots[w->posted[i]];
		bool		same;

		SpinLockAcquire(&slot->mutex);
		same = slot->state == SLOT_POSTED && raft_xact_id_equal(slot->xact_id, xact_id);
		SpinLockRelease(&slot->mutex);
		if (same)
			return XACT_STATUS_IN_PROGRESS;
	}
	if (!decide && open_in_session(xact_id, role))
		return XACT_STATUS_IN_PROGRESS;
	/* never assigned */
	if (xact_id.incarnation > incarnation ||
		(xact_id.incarnation == incarnation && xact_id.counter > pg_atomic_read_u64(&node_shared->xact_id_counter)))
		return XACT_STATUS_UNKNOWN;
	return XACT_STATUS_NOT_HERE;
}

/* As the leader: the final status, or NOT_HERE: not yet. */
static XactStatus
as_leader(Worker *w, const NodeXactStatusRequest *query)
{
	RaftXactId	xact_id = query->xact_id;
	XactStatus	xact_status = from_log(w, xact_id);
	HlcTimestamp timestamp;
	uint64_t	index;

	if (!worker_leader_ready(w))
		return XACT_STATUS_NOT_HERE;
	if (xact_status != 0)
		return xact_status;
	foreach_dlist(RemoteProposal, proposal, link, &w->remote)
	{
		if (raft_xact_id_equal(proposal->xact_id, xact_id))
			return XACT_STATUS_IN_PROGRESS;
	}
	if (abort_marker_index(xact_id) != 0)
		return XACT_STATUS_NOT_HERE;	/* as soon as it is committed */
	if (query->absent_upto + 1 < transaction_ids_floor())
		return XACT_STATUS_EVIDENCE;
	if (!query->may_abort)
		return XACT_STATUS_IN_PROGRESS;
	if (!abort_markers_have_room(MAX_MARKERS))
		return XACT_STATUS_UNKNOWN;
	if (!w->clock_fenced && full_disk_allows_append(w) && clock_now(&timestamp) == CLOCK_OK &&
		raft_propose(w->raft, RAFT_ENTRY_NOOP, from_hlc(timestamp), xact_id, NULL, &index) == RAFT_OK)
	{
		if (w->fed_from == 0)
			w->fed_from = index;
		w->fed_to = index;
		xact_status_note_marker(xact_id, index);
	}
	return XACT_STATUS_NOT_HERE;
}

/* ---------- queries of other members ---------- */

void
xact_status_ask(Worker *w, uint32 from, const WireAsk *ask)
{
	WireAnswer	answer;
	XactStatusOp *op;

	if (ask->origin == QUERY_AS_ORIGIN)
	{
		memset(&answer, 0, sizeof(answer));
		answer.id = ask->id;
		answer.xact_status = from_log(w, ask->xact_id);
		if (answer.xact_status == 0)
			answer.xact_status = as_origin(w, ask->xact_id, ask->decide != 0, answer.role);
		(void) peer_send(w, from, WIRE_ANSWER, &answer, sizeof(answer));
		return;
	}

	/* not inside a callback: it may propose */
	op = calloc(1, sizeof(XactStatusOp));
	if (op == NULL)
		return;
	op->procno = -1;
	op->request_member = from;
	op->id = ask->id;
	op->query.xact_id = ask->xact_id;
	op->query.absent_upto = ask->absent_upto;
	op->query.may_abort = ask->may_abort != 0;
	dlist_push_tail(&w->xact_status, &op->link);
}

/* ---------- queries of sessions ---------- */

static void
xact_status_finish(Worker *w, XactStatusOp *op, XactStatus xact_status)
{
	if (op->procno >= 0)
		answer_slot(op->procno, op->slot_xact_id, NODE_COMMITTED, xact_status, op->role);
	else
	{
		WireAnswer	answer;

		memset(&answer, 0, sizeof(answer));
		answer.id = op->id;
		answer.xact_status = xact_status;
		(void) peer_send(w, op->request_member, WIRE_ANSWER, &answer, sizeof(answer));
	}
	dlist_delete(&op->link);
	free(op);
}

void
xact_status_begin(Worker *w, int procno, RaftXactId slot_xact_id, const NodeXactStatusRequest *request)
{
	RaftXactId	xact_id = request->xact_id;
	XactStatusOp *op = calloc(1, sizeof(XactStatusOp));

	if (op == NULL || w->state != WORKER_RUNNING)
	{
		free(op);
		answer_slot(procno, slot_xact_id, NODE_COMMITTED, XACT_STATUS_UNKNOWN, "");
		return;
	}
	/* Member ids are assigned in sequence; this one does not exist yet. */
	if (xact_id.node >= raft_committed_conf(w->raft)->next_id)
	{
		free(op);
		answer_request(w, procno, slot_xact_id, ERRCODE_INVALID_PARAMETER_VALUE,
					   "no member of this cluster has assigned this transaction id");
		return;
	}
	op->query = *request;
	op->procno = procno;
	op->slot_xact_id = slot_xact_id;
	op->id = ++w->next_op;
	op->deadline_us = w->now_us + XACT_STATUS_PATIENCE_US;
	dlist_push_tail(&w->xact_status, &op->link);
}

void
xact_status_answer(Worker *w, uint32 from, const WireAnswer *answer)
{
	foreach_dlist(XactStatusOp, op, link, &w->xact_status)
	{
		if (op->procno < 0 || op->id != answer->id || op->request_member != from)
			continue;
		if (answer->xact_status == XACT_STATUS_NOT_HERE)
		{
			if (!op->origin_done)
			{
				op->origin_done = true;
				op->query.may_abort = true;
				op->request_us = 0;
			}
			op->request_member = 0;
		}
		else
		{
			strlcpy(op->role, answer->role, sizeof(op->role));
			xact_status_finish(w, op, answer->xact_status);
		}
		return;
	}
}

static void
xact_status_ask_one(Worker *w, XactStatusOp *op, uint32 whom, QueryAs as)
{
	WireAsk		wire;

	memset(&wire, 0, sizeof(wire));
	wire.id = op->id;
	wire.xact_id = op->query.xact_id;
	wire.origin = as;
	wire.decide = op->query.decide;
	wire.may_abort = op->query.may_abort;
	wire.absent_upto = op->query.absent_upto;
	if (peer_send(w, whom, WIRE_ASK, &wire, sizeof(wire)))
	{
		op->request_member = whom;
		op->request_us = w->now_us;
	}
}

/* Advances the query of a session. Returns its answer, or XACT_STATUS_NOT_HERE: not yet. */
static XactStatus
xact_status_step(Worker *w, XactStatusOp *op)
{
	XactStatus	xact_status = from_log(w, op->query.xact_id);
	uint32		leader;

	if (xact_status != 0)
		return xact_status;
	if (!op->query.looked && transaction_ids_floor() > 1)
		return XACT_STATUS_EVIDENCE;
	if (w->now_us >= op->deadline_us)
		return XACT_STATUS_UNKNOWN;

	if (!op->origin_done)
	{
		if (op->query.xact_id.node == w->id)
		{
			xact_status = as_origin(w, op->query.xact_id, op->query.decide, op->role);
			if (xact_status != XACT_STATUS_NOT_HERE)
				return xact_status;
			op->origin_done = true;
			op->query.may_abort = true;
		}
		else if (!peer_is_up(w, op->query.xact_id.node) ||
				 (op->request_us != 0 && w->now_us - op->request_us > ORIGIN_WAIT_US))
		{
			op->origin_done = true;
			/* a server that was removed cannot have anything committed */
			op->query.may_abort |=
				raft_conf_find(raft_committed_conf(w->raft), op->query.xact_id.node) == NULL;
		}
		else if (op->request_us == 0)
		{
			xact_status_ask_one(w, op, op->query.xact_id.node, QUERY_AS_ORIGIN);
			return XACT_STATUS_NOT_HERE;
		}
		else
			return XACT_STATUS_NOT_HERE;
		op->request_us = 0;
		op->request_member = 0;
	}

	if (worker_leads(w))
		return as_leader(w, &op->query);
	leader = raft_leader(w->raft);
	if (leader != RAFT_NONE && peer_is_up(w, leader) &&
		w->now_us - op->request_us > (op->request_member != 0 ? ORIGIN_WAIT_US : ASK_AGAIN_US))
		xact_status_ask_one(w, op, leader, QUERY_AS_LEADER);
	return XACT_STATUS_NOT_HERE;
}

void
xact_status_run(Worker *w)
{
	foreach_dlist(XactStatusOp, op, link, &w->xact_status)
	{
		XactStatus	status = op->procno < 0 ? as_leader(w, &op->query) : xact_status_step(w, op);

		if (op->procno < 0 || status != XACT_STATUS_NOT_HERE)
			xact_status_finish(w, op, status);
	}
}

/* This member stops running. */
void
xact_status_drop(Worker *w)
{
	foreach_dlist(XactStatusOp, op, link, &w->xact_status)
	{
		if (op->procno >= 0)
			answer_request(w, op->procno, op->slot_xact_id, 0, "unknown");
		dlist_delete(&op->link);
		free(op);
	}
}
