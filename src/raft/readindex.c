/*-------------------------------------------------------------------------
 *
 * readindex.c
 *		Linearizable reads (Ongaro 6.4) and leases.
 *
 * At the leader a read waits for: an entry of this term to be committed
 * (P-37), then a round of heartbeats begun after it came in and answered by a
 * quorum (P-39). Rounds are numbered by a counter that never goes back; the
 * caller's read id is not used for matching (P-38). All reads that come in
 * meanwhile share the next round.
 *
 * Such a round is narrow: it goes to as many voters as make a quorum with the
 * leader, those that answer fastest. When an answer is late, a round goes to
 * every member, which confirms the narrow ones too; and the member that owes
 * an answer for so long is not chosen until it has answered.
 *
 * Elsewhere reads are forwarded, in one message for all that came in. The
 * message is an answer at the same time: when it left, later than all its
 * reads came in, its sender was in the leader's term and followed it. Where
 * leader and sender are a quorum, as among three, no newer leader had been
 * elected by then: the leader's commit index is good, and no round is needed.
 * Contexts of forwarded reads count up from a random start, so that an answer
 * to an earlier incarnation of this member matches nothing. Every read ends,
 * with a failure when the leader changes or does not answer within an election
 * timeout (P-40).
 *
 * A follower may have committed early what the leader has not yet (README). So
 * the read index is the leader's highest offer, if that is above its commit
 * index. The read then ends when that entry is committed: were it lost with
 * the leader, a reader would wait for an index that may never be reached.
 *
 * Leases: a follower that answers round R, begun at time t by the leader's
 * clock, has promised not to vote for another member for a time T (lease_us)
 * that began after t. So with a quorum of such answers the leader may serve
 * reads until t + T less clock drift (P-42). A TIMEOUT_NOW breaks promises, so
 * the lease is off from then on until every target has an entry that makes it
 * void (P-41).
 *
 *-------------------------------------------------------------------------
 */
#include <string.h>

#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

static bool
push_wait(Raft *r, const RaftReadWait *w)
{
	RAFT_ASSERT(r->waits.n <= r->waits.cap);
	RAFT_ASSERT(w->round == 0);
	RAFT_ASSERT(r->leader != RAFT_NONE);
	RAFT_ASSERT(r->role == RAFT_LEADER || w->from == r->cfg.id);
	RAFT_ASSERT(r->waits.n == 0 || r->waits.waits[r->waits.n - 1].since_us <= w->since_us);

	if (!raft_array_grow((void **) &r->waits.waits, &r->waits.cap, r->waits.n, sizeof(*w)))
		return false;
	r->waits.waits[r->waits.n++] = *w;
	return true;
}

static void
drop_waits(Raft *r, size_t n)
{
	RAFT_ASSERT(n <= r->waits.n);
	if (n == 0)
		return;
	r->waits.n -= n;
	memmove(r->waits.waits, r->waits.waits + n, r->waits.n * sizeof(RaftReadWait));
}

static void
readindex_finish(Raft *r, const RaftReadWait *w, bool ok, uint64_t index)
{
	RaftMsg		m = {0};

	RAFT_ASSERT(w->from != RAFT_NONE);
	RAFT_ASSERT(!ok || w->from == r->cfg.id || r->role == RAFT_LEADER);
	/* a leader's read index is an entry of its own term (P-37) */
	RAFT_ASSERT(!ok || r->role != RAFT_LEADER || index >= r->term_start);
	RAFT_ASSERT(!ok || r->role != RAFT_LEADER || index <= r->hard.commit || w->from != r->cfg.id);

	if (w->from == r->cfg.id)
	{
		raft_emit_read(r, w->id, ok, index);
		return;
	}
	m.type = RAFT_MSG_READ_INDEX_RESP;
	m.reject = !ok;
	m.index = ok ? index : 0;
	m.hint = m.index > r->hard.commit;
	m.context = w->id;
	raft_send(r, w->from, &m, false);
}

void
raft_read_index(Raft *r, uint64_t id, int64_t now_us)
{
	RaftReadWait w = {0};

	if (now_us > r->now_us)
		r->now_us = now_us;
	w.id = id;
	w.from = r->cfg.id;
	w.since_us = r->now_us;
	if (r->fenced || r->leader == RAFT_NONE || !push_wait(r, &w))
		readindex_finish(r, &w, false, 0);
}

/* ---------- leader ---------- */

/* No member has committed more than this in our term. */
static uint64_t
read_index_now(const Raft *r)
{
	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->offer <= r->log.stable);

	return r->offer > r->hard.commit ? r->offer : r->hard.commit;
}

/* May this member's request be answered at once? It must be about to commit the index. */
static bool
needs_no_round(const Raft *r, uint32_t from)
{
	const Progress *p = raft_peer_const(r, from);

	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(from != r->cfg.id);

	return r->hard.commit >= r->term_start && raft_is_quorum_with(r, from) &&
		(r->offer <= r->hard.commit || (p != NULL && p->state == PROGRESS_REPLICATE));
}

void
raft_recv_read_index(Raft *r, const RaftMsg *m)
{
	RaftReadWait w = {0};

	RAFT_ASSERT(m->type == RAFT_MSG_READ_INDEX);
	RAFT_ASSERT(m->term == r->hard.term);

	w.id = m->context;
	w.from = m->from;
	w.since_us = r->now_us;
	if (r->role == RAFT_LEADER && needs_no_round(r, m->from))
		readindex_finish(r, &w, true, read_index_now(r));
	else if (r->role != RAFT_LEADER || !push_wait(r, &w))
		readindex_finish(r, &w, false, 0);
}

static uint64_t
round_of(const void *arg, uint32_t id)
{
	const Raft *r = arg;
	const Progress *p;

	RAFT_ASSERT(r->role == RAFT_LEADER);

	if (id == r->cfg.id)
		return r->round;
	p = raft_peer_const(r, id);
	RAFT_ASSERT(p == NULL || p->acked_round <= r->round);
	return p != NULL ? p->acked_round : 0;
}

/* Rounds may be confirmed now, or entries committed: answer the reads that waited for them. */
void
raft_rounds_acked(Raft *r)
{
	uint64_t	confirmed = raft_quorum_value(raft_active(r), round_of, r);
	size_t		n = 0;

	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->confirmed_round <= r->round);

	if (confirmed > r->round)
		confirmed = r->round;
	if (confirmed > r->confirmed_round)
		r->confirmed_round = confirmed;
	while (n < r->waits.n && r->waits.waits[n].round != 0 &&
		   r->waits.waits[n].round <= confirmed && r->waits.waits[n].index <= r->hard.commit)
	{
		readindex_finish(r, &r->waits.waits[n], true, r->waits.waits[n].index);
		n++;
	}
	drop_waits(r, n);
	RAFT_ASSERT(r->waits.n == 0 || r->waits.waits[0].round <= r->round);
}

int64_t
raft_lease_until(const Raft *r)
{
	uint64_t	round;
	int64_t		until;

	RAFT_ASSERT(r->lease_floor <= r->round);

	if (!r->cfg.lease_reads || r->role != RAFT_LEADER || r->hard.commit < r->term_start)
		return 0;
	if (r->order_lost || r->offer > r->hard.commit)
		return 0;
	for (uint32_t i = 0; i < r->npeers; i++)
		if (raft_order_open(&r->peers[i]))
			return 0;
	if (!raft_other_voters(r))
		return INT64_MAX;
	round = raft_quorum_value(raft_active(r), round_of, r);
	if (round <= r->lease_floor || round > r->round || r->round - round >= RAFT_ROUNDS)
		return 0;
	until = r->round_start_us[round % RAFT_ROUNDS] + r->cfg.lease_us - r->cfg.lease_us / 10;
	/* the lease ends no later than the followers' promises (P-42) */
	RAFT_ASSERT(until <= r->now_us + r->cfg.lease_us);
	return until > 0 ? until : 0;
}

bool
raft_lease_valid(const Raft *r, int64_t now_us)
{
	int64_t		until = raft_lease_until(r);

	return now_us < until && r->now_us < until;
}

/* How long an answer may take before every member is asked. */
static int64_t
patience_us(const Raft *r, const Progress *p)
{
	RAFT_ASSERT(p->rtt_us >= 0);

	return r->cfg.heartbeat_interval_us / 8 + 2 * p->rtt_us;
}

/* Likely to answer at once? */
static bool
is_prompt(const Raft *r, const Progress *p)
{
	RAFT_ASSERT(p->sent_round <= r->round);

	return p->state == PROGRESS_REPLICATE && !p->departing && p->acked_round != 0 &&
		(p->acked_round >= p->sent_round ||
		 r->now_us - p->silent_since_us < patience_us(r, p));
}

typedef struct Chosen
{
	const Raft *r;
	uint64_t	peers;			/* bit i: r->peers[i] */
} Chosen;

static int
is_chosen(const void *arg, uint32_t id)
{
	const Chosen *chosen = arg;
	const Raft *r = chosen->r;

	RAFT_ASSERT(r->npeers <= 8 * sizeof(chosen->peers));

	for (uint32_t i = 0; i < r->npeers; i++)
		if (r->peers[i].id == id)
			return (chosen->peers >> i) & 1;
	return id == r->cfg.id;
}

/* The fastest ones that make a quorum with this leader. False: there are none. */
static bool
choose_quorum(const Raft *r, Chosen *chosen)
{
	const RaftConf *conf = raft_active(r);

	RAFT_ASSERT(r->role == RAFT_LEADER);

	chosen->r = r;
	chosen->peers = 0;
	while (raft_quorum_vote(conf, is_chosen, chosen) != RAFT_VOTE_WON)
	{
		uint32_t	best = r->npeers;

		for (uint32_t i = 0; i < r->npeers; i++)
		{
			const Progress *p = &r->peers[i];

			if (((chosen->peers >> i) & 1) == 0 && is_prompt(r, p) &&
				raft_conf_is_voter(conf, p->id) &&
				(best == r->npeers || p->rtt_us < r->peers[best].rtt_us))
				best = i;
		}
		if (best == r->npeers)
			return false;
		chosen->peers |= (uint64_t) 1 << best;
	}
	return true;
}

/* A round for reads. */
static void
ask_quorum(Raft *r)
{
	Chosen		chosen;

	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->hard.commit >= r->term_start);
	RAFT_ASSERT(r->waits.n > 0);

	if (!choose_quorum(r, &chosen))
	{
		raft_broadcast_heartbeat(r);
		return;
	}
	raft_begin_round(r);
	for (uint32_t i = 0; i < r->npeers; i++)
		if ((chosen.peers >> i) & 1)
			raft_send_heartbeat(r, &r->peers[i]);
	RAFT_ASSERT(r->round > r->wide_round && r->round > r->confirmed_round);
}

/* When a narrow round is late; INT64_MAX: no read waits for one. */
int64_t
raft_narrow_deadline(const Raft *r)
{
	int64_t		slowest_us = 0;

	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->wide_round <= r->round);

	if (r->waits.n == 0 || r->waits.waits[0].round <= r->wide_round ||
		(r->waits.waits[0].round <= r->confirmed_round && r->waits.waits[0].index > r->hard.commit))
		return INT64_MAX;
	for (uint32_t i = 0; i < r->npeers; i++)
	{
		const Progress *p = &r->peers[i];

		if (p->sent_round > p->acked_round && p->sent_round > r->wide_round &&
			patience_us(r, p) > slowest_us)
			slowest_us = patience_us(r, p);
	}
	return r->waits.waits[0].since_us + slowest_us;
}

static void
flush_leader_reads(Raft *r)
{
	size_t		first = 0;

	RAFT_ASSERT(r->role == RAFT_LEADER);

	/* reads without a round are at the end of the queue */
	if (r->waits.n == 0 || r->waits.waits[r->waits.n - 1].round != 0 ||
		r->hard.commit < r->term_start)
		return;
	while (r->waits.waits[first].round != 0)
		first++;

	if (raft_lease_valid(r, r->now_us))
	{
		for (size_t i = first; i < r->waits.n; i++)
			readindex_finish(r, &r->waits.waits[i], true, r->hard.commit);
		r->waits.n = first;
		return;
	}

	/*
	 * A few rounds at a time, and beyond that one per heartbeat interval. That
	 * counts from the last round for reads: unanswered heartbeats alone may
	 * keep so many open.
	 */
	if (first > 0 && r->round - r->confirmed_round >= RAFT_OPEN_ROUNDS &&
		r->now_us - r->round_start_us[r->waits.waits[first - 1].round % RAFT_ROUNDS] < r->cfg.heartbeat_interval_us)
		return;
	ask_quorum(r);
	for (size_t i = first; i < r->waits.n; i++)
	{
		RAFT_ASSERT(r->waits.waits[i].round == 0);
		/* the round began after the read arrived (P-39) */
		RAFT_ASSERT(r->waits.waits[i].since_us <= r->round_start_us[r->round % RAFT_ROUNDS]);
		r->waits.waits[i].round = r->round;
		r->waits.waits[i].index = read_index_now(r);
	}
	raft_rounds_acked(r);
}

/* ---------- others ---------- */

static void
forward_reads(Raft *r)
{
	RaftMsg		m = {0};
	bool		any = false;

	RAFT_ASSERT(r->role != RAFT_LEADER);
	RAFT_ASSERT(r->leader != r->cfg.id);

	if (r->leader == RAFT_NONE)
		return;
	for (size_t i = r->waits.n; i > 0 && r->waits.waits[i - 1].round == 0; i--)
	{
		if (!any)
		{
			r->forward_seq++;
			if (r->forward_seq == 0)
				r->forward_seq = 1;
		}
		RAFT_ASSERT(r->waits.waits[i - 1].from == r->cfg.id);
		any = true;
		r->waits.waits[i - 1].round = r->forward_seq;
	}
	if (!any)
		return;
	m.type = RAFT_MSG_READ_INDEX;
	m.context = r->forward_seq;
	raft_send(r, r->leader, &m, false);
	RAFT_ASSERT(m.context != 0);
}

void
raft_recv_read_index_resp(Raft *r, const RaftMsg *m)
{
	size_t		kept = 0;

	RAFT_ASSERT(m->type == RAFT_MSG_READ_INDEX_RESP);
	RAFT_ASSERT(m->term == r->hard.term);

	if (r->role != RAFT_FOLLOWER || r->leader != m->from || m->context == 0)
		return;
	for (size_t i = 0; i < r->waits.n; i++)
	{
		RaftReadWait *w = &r->waits.waits[i];

		/* the index goes to the reader, never into our commit index (P-12) */
		if (w->round == m->context && !m->reject && m->hint != 0)
			w->index = m->index;
		if (w->round == m->context && w->index == 0)
			readindex_finish(r, w, !m->reject, m->reject ? 0 : m->index);
		else
			r->waits.waits[kept++] = *w;
	}
	r->waits.n = kept;
}

/* Ends the reads whose index was only offered, and is committed now. */
static void
finish_committed_reads(Raft *r)
{
	size_t		kept = 0;

	RAFT_ASSERT(r->role == RAFT_FOLLOWER);

	for (size_t i = 0; i < r->waits.n; i++)
	{
		const RaftReadWait *w = &r->waits.waits[i];

		RAFT_ASSERT(w->index == 0 || w->round != 0);
		if (w->index != 0 && w->index <= r->hard.commit)
			readindex_finish(r, w, true, w->index);
		else
			r->waits.waits[kept++] = *w;
	}
	r->waits.n = kept;
}

/* ---------- both ---------- */

void
raft_flush_reads(Raft *r)
{
	if (r->waits.n == 0)
		return;
	RAFT_ASSERT(r->leader != RAFT_NONE);
	RAFT_ASSERT(r->role == RAFT_LEADER || r->role == RAFT_FOLLOWER);
	if (r->role == RAFT_LEADER)
		flush_leader_reads(r);
	else
	{
		finish_committed_reads(r);
		forward_reads(r);
	}
}

/* The leader is another one or none: all that wait have to ask again. */
void
raft_fail_reads(Raft *r)
{
	RAFT_ASSERT(r->waits.n == 0 || r->leader != RAFT_NONE);

	for (size_t i = 0; i < r->waits.n; i++)
		readindex_finish(r, &r->waits.waits[i], false, 0);
	r->waits.n = 0;
}

void
raft_expire_reads(Raft *r)
{
	size_t		n = 0;

	while (n < r->waits.n &&
		   r->now_us - r->waits.waits[n].since_us >= r->cfg.election_timeout_us)
	{
		readindex_finish(r, &r->waits.waits[n], false, 0);
		n++;
	}
	drop_waits(r, n);
}

int64_t
raft_reads_deadline(const Raft *r)
{
	RAFT_ASSERT(r->waits.n == 0 || r->waits.waits[0].since_us <= r->now_us);

	return r->waits.n == 0 ? INT64_MAX :
		r->waits.waits[0].since_us + r->cfg.election_timeout_us;
}
