/*-------------------------------------------------------------------------
 *
 * step_down.c
 *		The transition to follower, from any role.
 *
 *-------------------------------------------------------------------------
 */
#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

/*
 * Campaigns begin after [T, 2T). Where the ranks of the voters differ, the
 * highest has the first half of that, and the others have the second. The
 * leader does not count, since it is its loss that the timer waits for.
 */
void
raft_reset_election_timer(Raft *r)
{
	const RaftConf *conf = raft_active(r);
	int64_t		t = r->cfg.election_timeout_us;
	uint64_t	own = raft_rank_of(r, r->cfg.id);
	bool		has_higher = false;
	bool		has_lower = false;
	int64_t		extra;

	RAFT_ASSERT(t > 0);

	foreach_member(m, conf)
	{
		if (!m->voter || m->id == r->leader)
			continue;
		has_higher |= raft_member_rank(m) > own;
		has_lower |= raft_member_rank(m) < own;
	}
	extra = (int64_t) (raft_random(r) % (uint64_t) t);
	if (has_higher || has_lower)
		extra = extra / 2 + (has_higher ? t / 2 : 0);
	RAFT_ASSERT(extra < t);
	r->election_deadline_us = r->now_us + t + extra;
}

/* Called while the role still is RAFT_LEADER. */
static void
raft_leave_leader(Raft *r)
{
	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->leader == r->cfg.id);

	raft_fail_reads(r);
	r->npeers = 0;
	r->uncommitted_bytes = 0;
	r->transferee = RAFT_NONE;
	r->dirty = false;
}

void
raft_set_leader(Raft *r, uint32_t leader)
{
	RAFT_ASSERT(leader != r->cfg.id);
	RAFT_ASSERT(leader == RAFT_NONE || !r->fenced);

	if (r->leader == leader)
		return;
	raft_fail_reads(r);
	r->leader = leader;
	r->role_changed = true;
}

void
raft_become_follower(Raft *r, uint64_t term, uint32_t leader)
{
	RAFT_ASSERT(term >= r->hard.term);
	RAFT_ASSERT(term <= RAFT_LIMIT);
	/* at most one leader in a term */
	RAFT_ASSERT(term > r->hard.term || leader == RAFT_NONE || r->leader == RAFT_NONE);

	if (r->role == RAFT_LEADER)
		raft_leave_leader(r);
	raft_set_leader(r, leader);
	if (term != r->hard.term)
	{
		r->hard.term = term;
		r->hard.vote = RAFT_NONE;
		raft_log_drop_handouts(&r->log);
		r->role_changed = true;
		raft_reset_election_timer(r);
	}
	if (r->role != RAFT_FOLLOWER)
	{
		r->role = RAFT_FOLLOWER;
		r->role_changed = true;
		raft_reset_election_timer(r);
	}
	RAFT_ASSERT(r->npeers == 0);
	RAFT_ASSERT(r->transferee == RAFT_NONE);
	RAFT_ASSERT(r->uncommitted_bytes == 0);
}

void
raft_fence(Raft *r)
{
	if (r->fenced)
		return;
	raft_become_follower(r, r->hard.term, RAFT_NONE);
	r->fenced = true;
	r->role_changed = true;
	RAFT_ASSERT(r->role == RAFT_FOLLOWER);
	RAFT_ASSERT(r->waits.n == 0);
}
