/*-------------------------------------------------------------------------
 *
 * preference.c
 *		Moving the lead to the voter of highest rank.
 *
 * Rank never decides whether a member may lead: the logs do that. A leader
 * merely transfers to a voter of higher rank that has kept up, and been fit, for
 * RaftConfig.settle_us, so that one which keeps failing does not take the lead
 * with it each time. A witness does not wait, since it leads only to pass on its
 * entries.
 *
 * A transfer holds proposals back, for an election timeout if it fails. So each
 * one that fails doubles the pause before the next to that member.
 *
 *-------------------------------------------------------------------------
 */
#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

#define FIRST_PAUSE_TIMEOUTS	4
#define MAX_DOUBLINGS			6

void
raft_peer_unfit(Raft *r, uint32_t peer, bool unfit)
{
	Progress   *p = r->role == RAFT_LEADER ? raft_peer(r, peer) : NULL;

	RAFT_ASSERT(peer != RAFT_NONE);
	RAFT_ASSERT(p == NULL || p->id != r->cfg.id);

	if (p != NULL)
		p->unfit = unfit;
}

void
raft_prefer(Raft *r, uint32_t member)
{
	RAFT_ASSERT(r->cfg.id != RAFT_NONE);

	r->preferred = member;
}

static uint64_t
rank_for_offer(const Raft *r, uint32_t member)
{
	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(member != RAFT_NONE);

	return member == r->preferred ? UINT64_MAX : raft_rank_of(r, member);
}

/* At each tick of a leader, which comes at least once for each heartbeat. */
void
raft_offer_lead(Raft *r)
{
	const RaftConf *conf = raft_active(r);
	int64_t		settle_us = raft_is_witness(r) ? 0 : r->cfg.settle_us;
	uint64_t	best_rank = rank_for_offer(r, r->cfg.id);
	Progress   *best = NULL;

	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->npeers <= RAFT_MAX_MEMBERS);

	for (Progress *p = r->peers; p < r->peers + r->npeers; p++)
	{
		const RaftMember *m = raft_conf_find(conf, p->id);

		if (m == NULL || !m->voter || p->unfit || !raft_caught_up(r, p->id))
			p->ready_since_us = r->now_us;
		else if (rank_for_offer(r, p->id) > best_rank && r->now_us - p->ready_since_us >= settle_us &&
				 r->now_us >= p->offer_after_us)
		{
			best = p;
			best_rank = rank_for_offer(r, p->id);
		}
	}

	/* Let a change of membership end first: it may be this very change of rank. */
	if (best == NULL || r->transferee != RAFT_NONE || r->hard.commit < r->term_start ||
		conf->index > r->hard.commit || conf->joint)
		return;
	best->offer_after_us = r->now_us + (FIRST_PAUSE_TIMEOUTS * r->cfg.election_timeout_us << best->offers);
	if (best->offers < MAX_DOUBLINGS)
		best->offers++;
	(void) raft_transfer(r, best->id, r->now_us);
	RAFT_ASSERT(r->transferee == best->id);
}
