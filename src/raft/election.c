/*-------------------------------------------------------------------------
 *
 * election.c
 *		Pre-votes, votes and campaigns.
 *
 * A member that has no contact with a leader first asks whether it could win
 * (pre-vote, Ongaro 9.6); only then does it raise its term. Members in contact
 * with a leader refuse.
 *
 * Vote requests, unlike in most implementations, leave only when the new term
 * and its own vote are durable: a candidate that crashes and comes back with a
 * shorter log must never be able to collect the answers to its earlier
 * requests.
 *
 * Hurry: when a leader's process dies, all others lose their connection at
 * about the same time, and would split the vote. So for a moment
 * pre-candidates that campaign for that reason rank themselves: one refuses a
 * lower-ranking pre-vote (and asks that member in turn), and yields to a
 * higher-ranking one. Refusing is always safe; the moment is bounded, so it
 * costs no liveness.
 *
 * A member that has lost acknowledged entries cannot judge a candidate's log
 * (P-32). Its vote counts only if all voters agree, for then none has a better
 * log. It is sent as a refusal with hint 1, which earlier versions overlook.
 *
 *-------------------------------------------------------------------------
 */

#include "raft/history.h"
#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

#define TERM_LEAD_MAX	60		/* over the floor, by quick elections alone */
#define TERM_STEP_MAX	65536

bool
raft_leader_is_alive(const Raft *r)
{
	RAFT_ASSERT(r->leader_contact_us <= r->now_us);

	if (r->now_us < r->promise_until_us)
		return true;
	if (r->leader == RAFT_NONE)
		return false;
	if (r->role == RAFT_LEADER)
		return r->now_us - raft_quorum_contact(r) <= r->cfg.election_timeout_us;
	return r->now_us - r->leader_contact_us < r->cfg.election_timeout_us;
}

/* ---------- counting ---------- */

static RaftBallot
find_ballot(const Raft *r, uint32_t id)
{
	RAFT_ASSERT(r->role == RAFT_PRECANDIDATE || r->role == RAFT_CANDIDATE);
	RAFT_ASSERT_SLOW(raft_conf_is_voter(raft_active(r), id));

	if (id == r->cfg.id)
		return r->role == RAFT_PRECANDIDATE || r->self_vote ? BALLOT_GRANTED : BALLOT_MISSING;
	for (uint32_t i = 0; i < r->nballots; i++)
		if (r->ballots[i].id == id)
			return r->ballots[i].ballot;
	return BALLOT_MISSING;
}

static RaftBallot
worst_ballot(const Raft *r)
{
	const RaftConf *conf = raft_active(r);
	RaftBallot	worst = BALLOT_GRANTED;

	RAFT_ASSERT(r->nballots > 0);
	RAFT_ASSERT(r->nonvoting_until == 0);

	foreach_member(m, conf)
		if ((m->voter || m->voter_outgoing) && find_ballot(r, m->id) < worst)
			worst = find_ballot(r, m->id);
	return worst;
}

static int
ballot_of(const void *arg, uint32_t id)
{
	RaftBallot	ballot = find_ballot(arg, id);

	if (ballot == BALLOT_IF_UNANIMOUS)
		ballot = worst_ballot(arg);
	return ballot == BALLOT_MISSING ? -1 : ballot != BALLOT_REFUSED;
}

/* The first answer of each member counts. */
static void
record_ballot(Raft *r, uint32_t id, RaftBallot ballot)
{
	RAFT_ASSERT(r->role == RAFT_PRECANDIDATE || r->role == RAFT_CANDIDATE);
	RAFT_ASSERT(raft_conf_is_voter(raft_active(r), id));
	RAFT_ASSERT(id != r->cfg.id);
	RAFT_ASSERT(ballot != BALLOT_MISSING);

	for (uint32_t i = 0; i < r->nballots; i++)
		if (r->ballots[i].id == id)
		{
			/* a pre-vote may be requested again */
			if (r->role == RAFT_PRECANDIDATE && ballot > r->ballots[i].ballot)
				r->ballots[i].ballot = ballot;
			return;
		}
	if (r->nballots < RAFT_MAX_MEMBERS)
	{
		r->ballots[r->nballots].id = id;
		r->ballots[r->nballots].ballot = ballot;
		r->nballots++;
	}
}

static void
count_ballots(Raft *r)
{
	RAFT_ASSERT(r->role == RAFT_PRECANDIDATE || r->role == RAFT_CANDIDATE);
	RAFT_ASSERT(!r->fenced);
	RAFT_ASSERT(r->leader == RAFT_NONE);
	RAFT_ASSERT(r->nballots <= RAFT_MAX_MEMBERS);

	switch (raft_quorum_vote(raft_active(r), ballot_of, r))
	{
		case RAFT_VOTE_WON:
			if (r->role == RAFT_PRECANDIDATE)
				raft_start_vote(r, false);
			else
				raft_become_leader(r);
			break;
		case RAFT_VOTE_LOST:

			/*
			 * Same term: the vote stays (P-03). So does the timer, and in a
			 * hurry the campaign: a member that refused may just not have
			 * noticed yet.
			 */
			if (r->role == RAFT_PRECANDIDATE && r->now_us < r->hurry_until_us)
				break;
			{
				int64_t		deadline = r->election_deadline_us;

				raft_become_follower(r, r->hard.term, RAFT_NONE);
				r->election_deadline_us = deadline;
			}
			break;
		case RAFT_VOTE_PENDING:
			break;
	}
}

static void
election_ask(Raft *r, uint32_t to)
{
	RaftMsg		m = {0};
	bool		pre = r->role == RAFT_PRECANDIDATE;

	RAFT_ASSERT(r->role == RAFT_PRECANDIDATE || r->role == RAFT_CANDIDATE);
	RAFT_ASSERT(r->role != RAFT_CANDIDATE || r->hard.vote == r->cfg.id);
	RAFT_ASSERT(r->nonvoting_until == 0);

	m.type = pre ? RAFT_MSG_PREVOTE : RAFT_MSG_VOTE;
	m.term = pre ? r->hard.term + 1 : r->hard.term;
	m.index = r->log.last_index;
	m.log_term = raft_log_last_term(&r->log);
	m.transfer = !pre && r->transfer_campaign;
	RAFT_ASSERT(m.log_term < m.term || !pre);
	RAFT_ASSERT(m.term < RAFT_LIMIT);
	raft_send(r, to, &m, !pre);
}

static void
ask_all(Raft *r)
{
	const RaftConf *conf = raft_active(r);

	RAFT_ASSERT(r->nballots == 0);
	RAFT_ASSERT(!r->self_vote);

	foreach_member(m, conf)
	{
		if (m->id != r->cfg.id && (m->voter || m->voter_outgoing))
			election_ask(r, m->id);
	}
}

/* ---------- campaigns ---------- */

/* A campaign in a hurry that fails is retried soon. */
static void
reset_campaign_timer(Raft *r)
{
	uint64_t	quarter = (uint64_t) r->cfg.election_timeout_us / 4 + 1;

	RAFT_ASSERT(r->role == RAFT_PRECANDIDATE || r->role == RAFT_CANDIDATE);

	raft_reset_election_timer(r);
	if (r->now_us < r->hurry_until_us)
		r->election_deadline_us = r->hurry_until_us + (int64_t) (raft_random(r) % quarter);
	RAFT_ASSERT(r->election_deadline_us > r->now_us);
}

void
raft_start_prevote(Raft *r)
{
	RAFT_ASSERT(r->role != RAFT_LEADER);
	RAFT_ASSERT(raft_is_promotable(r));
	if (r->hard.term >= RAFT_LIMIT - 1)
		return;
	if (r->now_us < r->promise_until_us)
	{
		/* our own vote counts too, and is promised not to be given */
		r->election_deadline_us = r->promise_until_us;
		return;
	}
	raft_set_leader(r, RAFT_NONE);
	r->role = RAFT_PRECANDIDATE;
	r->role_changed = true;
	r->nballots = 0;
	r->self_vote = false;
	r->transfer_campaign = false;
	reset_campaign_timer(r);
	ask_all(r);
	count_ballots(r);
}

void
raft_set_term_floor(Raft *r, uint64_t term)
{
	RAFT_ASSERT(term < RAFT_LIMIT);

	r->term_floor = term;
}

/*
 * After a clock has been far ahead, the floor stays below the terms. Then a
 * random step keeps a forgotten term from being used again.
 */
static uint64_t
next_term(Raft *r)
{
	uint64_t	term = r->hard.term + 1;

	RAFT_ASSERT(term < RAFT_LIMIT);
	RAFT_ASSERT(r->role != RAFT_LEADER);

	if (r->term_floor != 0 && term > r->term_floor + TERM_LEAD_MAX && term < RAFT_LIMIT - TERM_STEP_MAX)
		return term + raft_random(r) % TERM_STEP_MAX;
	return term > r->term_floor ? term : r->term_floor;
}

void
raft_start_vote(Raft *r, bool transfer)
{
	RAFT_ASSERT(r->role != RAFT_LEADER);
	RAFT_ASSERT(!r->fenced);
	RAFT_ASSERT(r->role == (transfer ? RAFT_FOLLOWER : RAFT_PRECANDIDATE));
	RAFT_ASSERT(r->nonvoting_until == 0);
	RAFT_ASSERT(!r->install);
	RAFT_ASSERT(r->now_us >= r->promise_until_us);

	if (r->hard.term >= RAFT_LIMIT - 1)
		return;
	raft_become_follower(r, next_term(r), RAFT_NONE);
	r->role = RAFT_CANDIDATE;
	r->hard.vote = r->cfg.id;
	r->nballots = 0;
	r->self_vote = false;		/* counts when durable (P-04) */
	r->transfer_campaign = transfer;
	reset_campaign_timer(r);
	ask_all(r);
	/* no earlier write may pass for that of this vote */
	RAFT_ASSERT(r->log.nout == 0);
	RAFT_ASSERT(r->hard.term > r->handed_hard.term);
}

void
raft_own_vote_durable(Raft *r)
{
	RAFT_ASSERT(r->role == RAFT_CANDIDATE);
	RAFT_ASSERT(r->hard.vote == r->cfg.id);
	RAFT_ASSERT(!r->self_vote);
	RAFT_ASSERT(r->handed_hard.term == r->hard.term);
	RAFT_ASSERT(r->handed_hard.vote == r->cfg.id);

	r->self_vote = true;
	count_ballots(r);
}

void
raft_tick_follower(Raft *r)
{
	RAFT_ASSERT(r->role != RAFT_LEADER);
	RAFT_ASSERT(r->uncommitted_bytes == 0);
	RAFT_ASSERT(!r->fenced);

	if (r->now_us < r->election_deadline_us)
		return;
	if (raft_is_promotable(r))
	{
		raft_start_prevote(r);
		return;
	}
	/* there is no leader as far as this member knows */
	raft_become_follower(r, r->hard.term, RAFT_NONE);
	raft_reset_election_timer(r);
}

void
raft_recv_timeout_now(Raft *r, const RaftMsg *m)
{
	RAFT_ASSERT(m->type == RAFT_MSG_TIMEOUT_NOW);
	RAFT_ASSERT(m->term == r->hard.term);
	RAFT_ASSERT(!r->fenced);
	RAFT_ASSERT(!r->foreign);

	/*
	 * Only from the leader of this term and only with exactly the log that it
	 * meant: so a late one dies with the first entry behind it (P-41).
	 */
	if (r->role != RAFT_FOLLOWER || r->leader != m->from || !raft_is_promotable(r) ||
		m->index != r->log.last_index || m->log_term != raft_log_last_term(&r->log))
		return;
	r->promise_until_us = r->now_us;
	raft_start_vote(r, true);
}

/* ---------- answers ---------- */

void
raft_refuse_vote(Raft *r, const RaftMsg *m)
{
	RaftMsg		resp = {0};

	RAFT_ASSERT(m->type == RAFT_MSG_PREVOTE || m->type == RAFT_MSG_VOTE);
	RAFT_ASSERT(m->type == RAFT_MSG_PREVOTE || m->term == r->hard.term);

	resp.type = m->type == RAFT_MSG_PREVOTE ? RAFT_MSG_PREVOTE_RESP : RAFT_MSG_VOTE_RESP;
	resp.reject = true;
	resp.term = r->hard.term;
	raft_send(r, m->from, &resp, true);
}

static void
grant_vote(Raft *r, const RaftMsg *m)
{
	RaftMsg		resp = {0};

	RAFT_ASSERT(m->term >= r->hard.term);
	RAFT_ASSERT(m->type == RAFT_MSG_PREVOTE || r->hard.vote == m->from);
	RAFT_ASSERT(m->index >= r->nonvoting_until);
	RAFT_ASSERT(m->log_term >= raft_log_last_term(&r->log));

	resp.type = m->type == RAFT_MSG_PREVOTE ? RAFT_MSG_PREVOTE_RESP : RAFT_MSG_VOTE_RESP;
	resp.reject = r->nonvoting_until != 0;
	resp.hint = resp.reject ? 1 : 0;
	resp.term = resp.reject ? r->hard.term : m->term;
	raft_send(r, m->from, &resp, true);
}

void
raft_set_vote_floor(Raft *r, uint64_t index, uint64_t term)
{
	RAFT_ASSERT(index != 0 || term == 0);

	r->vote_floor_index = index;
	r->vote_floor_term = term;
}

/* Is the sender's log at least as new as ours? (Raft 5.4.1) */
static bool
up_to_date(const Raft *r, const RaftMsg *m)
{
	uint64_t	last_term = raft_log_last_term(&r->log);

	RAFT_ASSERT(m->type == RAFT_MSG_PREVOTE || m->type == RAFT_MSG_VOTE);
	RAFT_ASSERT(m->log_term <= m->term);

	if (m->index < r->nonvoting_until || m->index < r->vote_floor_index || m->log_term < r->vote_floor_term)
		return false;
	return m->log_term > last_term ||
		(m->log_term == last_term && m->index >= r->log.last_index);
}

static bool
election_outranks(const Raft *r, const RaftMsg *m)
{
	uint64_t	last_term = raft_log_last_term(&r->log);

	RAFT_ASSERT(r->role == RAFT_PRECANDIDATE);
	RAFT_ASSERT(r->now_us < r->hurry_until_us);
	RAFT_ASSERT(m->from != r->cfg.id);

	if (last_term != m->log_term)
		return last_term > m->log_term;
	if (r->log.last_index != m->index)
		return r->log.last_index > m->index;
	if (raft_rank_of(r, r->cfg.id) != raft_rank_of(r, m->from))
		return raft_rank_of(r, r->cfg.id) > raft_rank_of(r, m->from);
	return r->cfg.id < m->from;
}

void
raft_recv_prevote(Raft *r, const RaftMsg *m)
{
	RAFT_ASSERT(m->type == RAFT_MSG_PREVOTE);
	RAFT_ASSERT(!r->fenced);
	RAFT_ASSERT(!r->foreign);
	RAFT_ASSERT(m->term >= r->hard.term);

	/* nothing is promised by a pre-vote, so only the term and the log count */
	if ((m->term <= r->hard.term &&
		 (r->leader != RAFT_NONE || (r->hard.vote != RAFT_NONE && r->hard.vote != m->from))) ||
		!up_to_date(r, m))
	{
		raft_refuse_vote(r, m);
		if (r->role == RAFT_PRECANDIDATE && r->now_us < r->hurry_until_us)
			election_ask(r, m->from);
		return;
	}
	if (r->role == RAFT_PRECANDIDATE && r->now_us < r->hurry_until_us)
	{
		if (election_outranks(r, m))
		{
			raft_refuse_vote(r, m);
			election_ask(r, m->from);
			return;
		}
		r->hurry_until_us = 0;
		raft_become_follower(r, r->hard.term, RAFT_NONE);
	}
	grant_vote(r, m);
}

/*
 * After a pre-vote was answered. A witness that has refused it for a shorter log
 * may be the only one left with the last commits. The asking member can get them
 * from a leader alone, so the witness campaigns at once.
 */
void
raft_step_in(Raft *r, const RaftMsg *m)
{
	RAFT_ASSERT(m->type == RAFT_MSG_PREVOTE);
	RAFT_ASSERT(m->from != r->cfg.id);

	if (raft_is_witness(r) && (r->role == RAFT_FOLLOWER || r->role == RAFT_PRECANDIDATE) &&
		raft_is_promotable(r) && !raft_leader_is_alive(r) && !up_to_date(r, m))
		raft_start_prevote(r);
}

void
raft_recv_vote(Raft *r, const RaftMsg *m)
{
	RAFT_ASSERT(m->term == r->hard.term);
	RAFT_ASSERT(m->type == RAFT_MSG_VOTE);
	RAFT_ASSERT(!r->fenced);
	RAFT_ASSERT(!r->foreign);

	if ((r->hard.vote != m->from && (r->hard.vote != RAFT_NONE || r->leader != RAFT_NONE)) ||
		!up_to_date(r, m))
	{
		raft_refuse_vote(r, m);
		return;
	}
	RAFT_ASSERT(r->hard.vote == RAFT_NONE || r->hard.vote == m->from);
	r->hard.vote = m->from;
	if (r->role == RAFT_PRECANDIDATE)
		raft_become_follower(r, r->hard.term, RAFT_NONE);
	raft_reset_election_timer(r);
	grant_vote(r, m);
	RAFT_ASSERT(r->role == RAFT_FOLLOWER);
}

void
raft_recv_vote_resp(Raft *r, const RaftMsg *m)
{
	RAFT_ASSERT(m->type == RAFT_MSG_PREVOTE_RESP || m->type == RAFT_MSG_VOTE_RESP);
	RAFT_ASSERT(!r->fenced);

	if (m->type == RAFT_MSG_VOTE_RESP)
	{
		if (r->role != RAFT_CANDIDATE || m->term != r->hard.term)
			return;
	}
	else
	{
		if (r->role != RAFT_PRECANDIDATE ||
			(m->reject ? m->term > r->hard.term : m->term != r->hard.term + 1))
			return;
	}
	if (!raft_conf_is_voter(raft_active(r), m->from))
		return;
	record_ballot(r, m->from, !m->reject ? BALLOT_GRANTED : m->hint == 1 ? BALLOT_IF_UNANIMOUS : BALLOT_REFUSED);
	count_ballots(r);
}
