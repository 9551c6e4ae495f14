/*-------------------------------------------------------------------------
 *
 * applied.c
 *		Tracking which members have applied an entry
 *		(quorum.write_consistency).
 *
 * The waiting session has already committed, so this member counts. Pings come
 * only once a second, so we ask the other members to report when they have
 * applied the entry. A peer keeps one subscription per member, a range of
 * indexes to report progress in; concurrent commits just extend the range, and
 * so share messages.
 *
 * The peer checks its applied_index in every loop iteration, and the process
 * that applies a subscribed entry wakes its Raft worker
 * (NodeShared.applied_wanted). The worker stores that and then reads
 * applied_index, and the committer does the reverse, each with a barrier in
 * between. So no wakeup is lost, and without waiters a commit pays one read.
 *
 * We wait for the voters of the latest configuration: a member removed
 * meanwhile no longer counts, and a learner does not count yet. A witness shows
 * no rows, so it counts only toward a majority.
 *
 * A report is valid only for the connection it arrived on, since a peer that
 * crashed may have to apply its last entries again. Requests are repeated
 * periodically because a full queue can drop them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/applied.h"
#include "node/raft_worker/worker.h"

#define ASK_AGAIN_US	INT64CONST(500000)

/* A session that waits until its entry is applied on other members. */
typedef struct AppliedOp
{
	dlist_node	link;
	int			procno;
	RaftXactId	slot_xact_id;
	NodeAppliedRequest request;
} AppliedOp;

/* ---------- subscriptions of other members ---------- */

void
applied_ask(Worker *w, uint32 from, const WireAppliedAsk *ask)
{
	PeerInfo   *peer = peer_find(w, from);

	if (peer == NULL || ask->upto == 0 || ask->from > ask->upto)
		return;
	w->napplied_wants++;
	peer->wants_from = ask->from;
	peer->wants_upto = ask->upto;
	peer->wants_reported = 0;
}

/* Notify subscribers, and find the next index to report. */
static uint64
applied_send(Worker *w, uint64 applied)
{
	uint64		next = PG_UINT64_MAX;

	w->napplied_wants = 0;
	for (PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
	{
		if (peer->wants_upto == 0)
			continue;
		if (applied >= peer->wants_from && applied > peer->wants_reported)
		{
			WireApplied wire;

			wire.index = applied;
			(void) peer_send(w, peer->id, WIRE_APPLIED, &wire, sizeof(wire));
			peer->wants_reported = applied;
		}
		if (applied >= peer->wants_upto)
		{
			peer->wants_upto = 0;
			continue;
		}
		w->napplied_wants++;
		next = Min(next, Max(peer->wants_from, peer->wants_reported + 1));
	}
	return next;
}

static void
applied_serve(Worker *w)
{
	uint64		applied;
	uint64		next;

	do
	{
		applied = pg_atomic_read_u64(&node_shared->applied_index);
		next = applied_send(w, applied);
		pg_atomic_write_u64(&node_shared->applied_wanted, next);
		pg_memory_barrier();
	} while (pg_atomic_read_u64(&node_shared->applied_index) >= next);
}

/* ---------- our subscriptions ---------- */

/* The connection changed, so forget what was reported over it. */
void
applied_peer_changed(PeerInfo *peer)
{
	peer->reported_applied = 0;
	peer->request_upto = 0;
}

void
applied_reported(Worker *w, uint32 from, const WireApplied *wire)
{
	PeerInfo   *peer = peer_find(w, from);

	if (peer == NULL)
		return;
	peer->has_applied = true;
	peer->applied_index = wire->index;
	peer->applied_us = w->now_us;
	peer->reported_applied = wire->index;
}

static bool
has_applied(Worker *w, const RaftMember *m, uint64 index)
{
	PeerInfo   *peer;

	if (m->id == w->id)
		return true;			/* the session comes from its own commit */
	peer = peer_find(w, m->id);
	return peer != NULL && peer->reported_applied >= index;
}

static bool
is_reached(Worker *w, const NodeAppliedRequest *request)
{
	int			voters = 0;
	int			have = 0;

	foreach_voter(m, raft_conf(w->raft))
	{
		PeerInfo   *peer = peer_find(w, m->id);

		if ((request->voters != NODE_VOTERS_MAJORITY && m->kind == RAFT_KIND_WITNESS) ||
			(request->voters == NODE_VOTERS_CONNECTED && (peer == NULL || !peer->up || peer->backlog.is_behind)))
			continue;
		voters++;
		if (has_applied(w, m, request->index))
			have++;
	}
	return request->voters == NODE_VOTERS_MAJORITY ? 2 * have > voters : have == voters;
}

static void
name_missing(Worker *w, uint64 index, char *names)
{
	Size		len = 0;

	names[0] = '\0';
	foreach_voter(m, raft_conf(w->raft))
	{
		if (has_applied(w, m, index))
			continue;
		if (len + strlen(m->name) + 8 > NODE_DETAIL_LEN)
		{
			strlcpy(names + len, ", ...", NODE_DETAIL_LEN - len);
			break;
		}
		len += snprintf(names + len, NODE_DETAIL_LEN - len, "%s\"%s\"", len > 0 ? ", " : "", m->name);
	}
}

static void
applied_finish(AppliedOp *op, NodeApplied xact_status, const char *message)
{
	if (op->procno >= 0)
		answer_slot(op->procno, op->slot_xact_id, NODE_COMMITTED, xact_status, message);
	dlist_delete(&op->link);
	free(op);
}

void
applied_drop(Worker *w, const char *why)
{
	foreach_dlist(AppliedOp, op, link, &w->applied)
		applied_finish(op, NODE_APPLIED_HALTED, why);
	w->napplied_wants = 0;		/* the peers go, too */
	pg_atomic_write_u64(&node_shared->applied_wanted, PG_UINT64_MAX);
}

void
applied_begin(Worker *w, int procno, RaftXactId slot_xact_id, const char *data, Size len)
{
	AppliedOp  *op = calloc(1, sizeof(AppliedOp));

	if (op == NULL || len != sizeof(op->request) || w->state != WORKER_RUNNING)
	{
		free(op);
		answer_slot(procno, slot_xact_id, NODE_COMMITTED, NODE_APPLIED_HALTED,
					w->state == WORKER_RUNNING ? "out of memory" :
					"this server takes no part in its cluster any more");
		return;
	}
	op->procno = procno;
	op->slot_xact_id = slot_xact_id;
	memcpy(&op->request, data, len);
	dlist_push_tail(&w->applied, &op->link);
}

/*
 * The leader has just appended this proposal of its own. If the session is going
 * to wait, our request travels with the entry, and the reports with its
 * acknowledgements.
 */
void
applied_expect(Worker *w, int procno, RaftXactId xact_id)
{
	AppliedOp  *op;

	if (procno < 0 || node_shared->slots[procno].awaited_counter != xact_id.counter ||
		(op = calloc(1, sizeof(AppliedOp))) == NULL)
		return;
	raft_await_everywhere(w->raft);
	op->procno = -1;
	op->request.index = raft_last_index(w->raft);
	op->request.voters = NODE_VOTERS_CONNECTED;
	op->request.deadline_us = w->now_us + ASK_AGAIN_US;
	dlist_push_tail(&w->applied, &op->link);
}

/* Ask every peer that a session waits for. */
static void
ask_peers(Worker *w, bool again)
{
	foreach_voter(m, raft_conf(w->raft))
	{
		PeerInfo   *peer = peer_find(w, m->id);
		WireAppliedAsk ask = {PG_UINT64_MAX, 0};

		if (peer == NULL || !peer->up)
			continue;
		foreach_dlist(AppliedOp, op, link, &w->applied)
		{
			uint64		index = op->request.index;

			if (index > peer->reported_applied)
			{
				ask.from = Min(ask.from, index);
				ask.upto = Max(ask.upto, index);
			}
		}
		if (ask.upto == 0 || (ask.upto <= peer->request_upto && !again))
			continue;
		if (peer_send(w, peer->id, WIRE_APPLIED_ASK, &ask, sizeof(ask)))
			peer->request_upto = Max(peer->request_upto, ask.upto);
	}
}

void
applied_run(Worker *w)
{
	int64		first_deadline_us = PG_INT64_MAX;
	bool		again;

	if (w->napplied_wants > 0)
		applied_serve(w);
	if (dlist_is_empty(&w->applied))
		return;

	foreach_dlist(AppliedOp, op, link, &w->applied)
	{
		char		names[NODE_DETAIL_LEN];

		if (is_reached(w, &op->request))
			applied_finish(op, NODE_APPLIED, "");
		else if (op->request.deadline_us != 0 && w->now_us >= op->request.deadline_us)
		{
			name_missing(w, op->request.index, names);
			applied_finish(op, NODE_APPLIED_LATE, names);
		}
		else if (op->request.deadline_us != 0)
			first_deadline_us = Min(first_deadline_us, op->request.deadline_us);
	}
	if (dlist_is_empty(&w->applied))
	{
		w->applied_us = 0;
		return;
	}
	again = w->applied_us != 0 && w->now_us >= w->applied_us;
	ask_peers(w, again);
	if (again || w->applied_us == 0)
		w->applied_us = w->now_us + ASK_AGAIN_US;
	w->applied_us = Min(w->applied_us, first_deadline_us);
}
