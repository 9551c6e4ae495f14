/*-------------------------------------------------------------------------
 *
 * leader.c
 *		The leader: proposals, acknowledgements, commit, transfer, and noticing
 *		that it does not lead any more.
 *
 * The leader sends entries to the others while it writes them itself, and
 * counts itself only as far as its own writes are done (log.stable). It
 * commits by counting only entries of its own term (Raft 5.4.2, P-05).
 *
 *-------------------------------------------------------------------------
 */
#include <string.h>

#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

/* ---------- appending ---------- */

RaftStatus
raft_propose(Raft *r, uint8_t type, RaftTimestamp timestamp, RaftXactId xact_id,
			 RaftBuf *data, uint64_t *index)
{
	RaftEntry	e = {0};
	RaftStatus	status;
	uint64_t	len = data != NULL ? data->len : 0;

	RAFT_ASSERT(data == NULL || data->refs > 0);

	if (r->fenced)
		return RAFT_FENCED;
	if (r->role != RAFT_LEADER)
		return RAFT_NOT_LEADER;
	if (type != RAFT_ENTRY_DATA && type != RAFT_ENTRY_NOOP)
		return RAFT_INVALID;
	if (r->transferee != RAFT_NONE || !raft_conf_is_voter(raft_active(r), r->cfg.id))
		return RAFT_TRANSFERRING;

	/* only payload counts, and one proposal always fits (P-22) */
	if (type == RAFT_ENTRY_DATA && len > 0 && r->uncommitted_bytes > 0 &&
		r->uncommitted_bytes + len > r->cfg.max_uncommitted_bytes)
		return RAFT_BUSY;

	e.type = type;
	e.timestamp = timestamp;
	e.xact_id = xact_id;
	e.data = data;
	status = raft_leader_append(r, &e);
	if (status != RAFT_OK)
		return status;
	if (type == RAFT_ENTRY_DATA)
		r->uncommitted_bytes += len;
	if (xact_id.node != RAFT_NONE && xact_id.node != r->cfg.id)
		r->awaited_index = e.index;
	if (index != NULL)
		*index = e.index;
	RAFT_ASSERT(e.index > r->term_start && e.index > r->hard.commit);
	return RAFT_OK;
}

void
raft_await_everywhere(Raft *r)
{
	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->awaited_index <= r->log.last_index);

	r->awaited_index = r->log.last_index;
	r->dirty = true;
}

/* ---------- role ---------- */

void
raft_become_leader(Raft *r)
{
	RaftEntry	noop = {0};

	RAFT_ASSERT(r->role == RAFT_CANDIDATE);
	RAFT_ASSERT(r->hard.vote == r->cfg.id);
	RAFT_ASSERT(raft_log_last_term(&r->log) <= r->hard.term);
	RAFT_ASSERT(!r->fenced);
	RAFT_ASSERT(!r->install);
	RAFT_ASSERT(r->nonvoting_until == 0);
	RAFT_ASSERT(r->waits.n == 0);

	r->role = RAFT_LEADER;
	r->leader = r->cfg.id;
	r->leader_contact_us = r->now_us;
	r->role_changed = true;
	r->hurry_until_us = 0;
	r->npeers = 0;
	r->uncommitted_bytes = 0;
	r->awaited_index = r->offer = 0;
	r->transferee = RAFT_NONE;
	r->order_lost = false;
	r->confirmed_round = r->round;
	r->term_start = r->log.last_index + 1;
	r->heartbeat_deadline_us = r->now_us;
	raft_rebuild_peers(r);

	/*
	 * The no-op: nothing of earlier terms is committed by counting, and the
	 * commit index is not known, before it is committed.
	 */
	noop.type = RAFT_ENTRY_NOOP;
	noop.timestamp = raft_own_timestamp(r);
	if (raft_leader_append(r, &noop) != RAFT_OK)
		raft_become_follower(r, r->hard.term, RAFT_NONE);
	RAFT_ASSERT(r->role != RAFT_LEADER || r->log.last_index == r->term_start);
}

/* ---------- commit ---------- */

static uint64_t
match_of(const void *arg, uint32_t id)
{
	const Raft *r = arg;
	const Progress *p;

	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT_SLOW(raft_conf_is_voter(raft_active(r), id));

	if (id == r->cfg.id)
		return r->log.stable;
	p = raft_peer_const(r, id);
	RAFT_ASSERT(p == NULL || p->match <= r->log.last_index);
	return p != NULL ? p->match : 0;
}

void
raft_advance_commit(Raft *r)
{
	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->term_start > 0);

	for (;;)
	{
		uint64_t	index = raft_quorum_value(raft_active(r), match_of, r);

		if (index <= r->hard.commit || index < r->term_start || index > r->log.last_index)
			break;
		RAFT_ASSERT_SLOW(raft_term_at(r, index) == r->hard.term);
		raft_set_commit(r, index);

		/* may put another configuration into force: count again */
		raft_conf_committed_here(r);
	}
	if (r->waits.n > 0)
		raft_rounds_acked(r);
	RAFT_ASSERT(r->role == RAFT_LEADER);
}

void
raft_recv_append_resp(Raft *r, const RaftMsg *m)
{
	Progress   *p = r->role == RAFT_LEADER ? raft_peer(r, m->from) : NULL;

	RAFT_ASSERT(m->type == RAFT_MSG_APPEND_RESP);
	RAFT_ASSERT(m->term == r->hard.term);

	if (p == NULL)
		return;
	p->last_contact_us = r->now_us;

	if (m->reject)
	{
		uint64_t	t;
		uint64_t	meet = raft_log_meet(&r->log, m->hint, m->log_term, &t);

		if (m->transfer && m->hint < p->match)
			progress_lost(p, m->hint);
		else if (!progress_rejected(p, m->index, meet))
			return;
		p->probe_sent = false;
		r->dirty = true;
		return;
	}
	if (m->index > r->log.last_index)
		return;					/* it cannot have that from us */

	if (progress_acked(p, m->index))
	{
		progress_round(p, r->log.last_index, r->now_us, r->cfg.election_timeout_us);
		raft_advance_commit(r);
		if (r->role != RAFT_LEADER || (p = raft_peer(r, m->from)) == NULL)
			return;
	}

	/*
	 * any success ends probing, and waiting for a table sync that is not
	 * needed
	 */
	if (p->state == PROGRESS_PROBE ||
		(p->state == PROGRESS_SNAPSHOT && p->match + 1 >= r->log.first_index))
		progress_to_replicate(p);
	if (r->transferee == p->id && p->match == r->log.last_index)
		raft_send_timeout_now(r, p->id);
	r->dirty = true;
	RAFT_ASSERT(p->match >= m->index);
	RAFT_ASSERT(p->state != PROGRESS_PROBE);
}

void
raft_recv_heartbeat_resp(Raft *r, const RaftMsg *m)
{
	Progress   *p = r->role == RAFT_LEADER ? raft_peer(r, m->from) : NULL;
	uint64_t	round = m->context;

	RAFT_ASSERT(m->type == RAFT_MSG_HEARTBEAT_RESP);
	RAFT_ASSERT(m->term == r->hard.term);

	if (p == NULL)
		return;
	p->last_contact_us = r->now_us;
	if (round > r->round)
		return;
	if (round > p->acked_round)
	{
		p->acked_round = round;
		p->silent_since_us = r->now_us;
		if (r->round - round < RAFT_ROUNDS)
			progress_answered(p, r->now_us - r->round_start_us[round % RAFT_ROUNDS]);
	}

	/* the peer is alive: retry what may have been lost (P-20, P-21) */
	p->probe_sent = false;
	p->snapshot_sent = false;
	r->dirty = true;
	raft_rounds_acked(r);
	RAFT_ASSERT(p->acked_round <= r->round);

	/* It has lost an uncommitted tail, and does not vote until the log is as long again. */
	if (m->hint > r->log.last_index && r->hard.commit == r->log.last_index)
		(void) raft_propose(r, RAFT_ENTRY_NOOP, raft_own_timestamp(r), (RaftXactId) {0}, NULL, NULL);
}

/* ---------- time ---------- */

/* The voter of highest rank that has the whole log, RAFT_NONE if there is none. */
static uint32_t
best_successor(const Raft *r)
{
	uint32_t	best = RAFT_NONE;

	RAFT_ASSERT(r->role == RAFT_LEADER);

	for (uint32_t i = 0; i < r->npeers; i++)
	{
		const Progress *p = &r->peers[i];
		const RaftMember *m = raft_conf_find(raft_active(r), p->id);

		if (m != NULL && m->voter && p->match == r->log.last_index &&
			r->now_us - p->last_contact_us < r->cfg.election_timeout_us &&
			(best == RAFT_NONE || raft_member_rank(m) > raft_rank_of(r, best)))
			best = p->id;
	}
	return best;
}

/* Give up leadership, to a member that is ready for it where there is one. */
static void
hand_over(Raft *r)
{
	uint32_t	to = best_successor(r);

	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(to != r->cfg.id);
	RAFT_ASSERT(raft_other_voters(r));

	if (to != RAFT_NONE)
		raft_send_timeout_now(r, to);
	raft_become_follower(r, r->hard.term, RAFT_NONE);
}

void
raft_tick_leader(Raft *r)
{
	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->leader == r->cfg.id);
	RAFT_ASSERT(r->term_start > 0 && r->term_start <= r->log.last_index);
	RAFT_ASSERT(r->hard.vote == r->cfg.id);

	/*
	 * Our own disk has hung for an election timeout: heartbeats from here
	 * would keep the cluster from finding a better leader (P-35).
	 */
	if (raft_stalled(r) && raft_other_voters(r))
	{
		hand_over(r);
		return;
	}
	/* check-quorum: a leader cut off from the majority stops to lead */
	if (r->now_us - raft_quorum_contact(r) > r->cfg.election_timeout_us)
	{
		raft_become_follower(r, r->hard.term, RAFT_NONE);
		return;
	}
	if (r->transferee != RAFT_NONE && r->now_us >= r->transfer_deadline_us)
		raft_abort_transfer(r);
	if (r->npeers > 0 &&
		(r->now_us >= r->heartbeat_deadline_us || r->now_us >= raft_narrow_deadline(r)))
		raft_broadcast_heartbeat(r);
	RAFT_ASSERT(r->npeers == 0 || r->heartbeat_deadline_us > r->now_us);
	RAFT_ASSERT(r->transferee == RAFT_NONE || r->transfer_deadline_us > r->now_us);
}

/* ---------- transfer ---------- */

RaftStatus
raft_transfer(Raft *r, uint32_t to, int64_t now_us)
{
	const RaftMember *m = raft_conf_find(raft_active(r), to);
	Progress   *p;

	if (now_us > r->now_us)
		r->now_us = now_us;
	if (r->fenced)
		return RAFT_FENCED;
	if (r->role != RAFT_LEADER)
		return RAFT_NOT_LEADER;
	if (to == r->cfg.id)
	{
		if (r->transferee != RAFT_NONE)
			raft_abort_transfer(r);
		return RAFT_OK;
	}
	p = raft_peer(r, to);
	if (m == NULL || p == NULL)
		return RAFT_UNKNOWN_MEMBER;
	if (!m->voter)
		return RAFT_INVALID;
	if (r->transferee == to)
		return RAFT_OK;			/* in progress; its time does not start again */
	if (r->transferee != RAFT_NONE)
		raft_abort_transfer(r);

	RAFT_ASSERT(r->transferee == RAFT_NONE);
	RAFT_ASSERT(!p->departing);
	r->transferee = to;
	r->transfer_deadline_us = r->now_us + r->cfg.election_timeout_us;
	r->timeout_now_sent = false;
	if (p->match == r->log.last_index)
		raft_send_timeout_now(r, to);
	p->probe_sent = false;
	r->dirty = true;
	return RAFT_OK;
}

/* ---------- queries ---------- */

bool
raft_caught_up(const Raft *r, uint32_t peer)
{
	const Progress *p = r->role == RAFT_LEADER ? raft_peer_const(r, peer) : NULL;

	if (peer == r->cfg.id)
		return r->role == RAFT_LEADER;
	return p != NULL && p->state == PROGRESS_REPLICATE &&
		r->now_us - p->last_contact_us < r->cfg.election_timeout_us &&
		(p->caught_up || p->match == r->log.last_index);
}

bool
raft_peer_status(const Raft *r, uint32_t peer, RaftPeerStatus *status)
{
	const Progress *p = r->role == RAFT_LEADER ? raft_peer_const(r, peer) : NULL;

	memset(status, 0, sizeof(*status));
	if (p == NULL)
		return false;
	RAFT_ASSERT(p->match < p->next);
	RAFT_ASSERT(p->last_contact_us <= r->now_us);
	status->match = p->match;
	status->next = p->next;
	status->last_contact_us = p->last_contact_us;
	status->recent_active = r->now_us - p->last_contact_us < r->cfg.election_timeout_us;
	status->replicating = p->state == PROGRESS_REPLICATE;
	status->snapshot = p->state == PROGRESS_SNAPSHOT;
	status->inflight_messages = p->count;
	status->inflight_bytes = p->inflight_bytes;
	return true;
}
