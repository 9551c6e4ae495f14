/*-------------------------------------------------------------------------
 *
 * state.c
 *		Queries and small updates of the state that all roles share. Sends
 *		nothing.
 *
 *-------------------------------------------------------------------------
 */
#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

/* splitmix64; entropy comes in with ticks. */
uint64_t
raft_random(Raft *r)
{
	return splitmix_next(&r->rng);
}

bool
raft_stalled(const Raft *r)
{
	int64_t		at;

	return raft_log_oldest_handout(&r->log, &at) &&
		r->now_us - at > r->cfg.election_timeout_us;
}

bool
raft_other_voters(const Raft *r)
{
	const RaftConf *conf = raft_active(r);

	for (uint32_t i = 0; i < conf->nmembers; i++)
		if (conf->members[i].id != r->cfg.id &&
			(conf->members[i].voter || conf->members[i].voter_outgoing))
			return true;
	return false;
}

typedef struct Pair
{
	uint32_t	one;
	uint32_t	other;
} Pair;

static int
is_of_pair(const void *arg, uint32_t id)
{
	const Pair *pair = arg;

	RAFT_ASSERT(pair->one != pair->other);

	return id == pair->one || id == pair->other;
}

/* Are this member and that one a quorum by themselves? */
bool
raft_is_quorum_with(const Raft *r, uint32_t other)
{
	Pair		both = {r->cfg.id, other};

	RAFT_ASSERT(other != RAFT_NONE);
	RAFT_ASSERT(other != r->cfg.id);

	return raft_quorum_vote(raft_active(r), is_of_pair, &both) == RAFT_VOTE_WON;
}

bool
raft_is_witness(const Raft *r)
{
	const RaftMember *self = raft_conf_find(raft_active(r), r->cfg.id);

	return self != NULL && self->kind == RAFT_KIND_WITNESS;
}

uint64_t
raft_rank_of(const Raft *r, uint32_t id)
{
	RAFT_ASSERT(id != RAFT_NONE);

	return raft_member_rank(raft_conf_find(raft_active(r), id));
}

void
raft_set_commit(Raft *r, uint64_t commit)
{
	uint64_t	old = r->hard.commit;

	RAFT_ASSERT(commit <= r->log.last_index);
	RAFT_ASSERT(!r->fenced);

	if (commit <= old)
		return;
	r->hard.commit = commit;
	raft_confs_commit(&r->confs, commit);
	RAFT_ASSERT(r->confs.n == 1 || r->confs.confs[1]->index > commit);

	if (r->role != RAFT_LEADER)
		return;

	/* what this leadership proposed is in memory until committed */
	for (uint64_t i = (old > r->term_start ? old : r->term_start) + 1; i <= commit; i++)
	{
		const RaftEntry *e = raft_log_get(&r->log, i);

		RAFT_ASSERT(e != NULL);
		RAFT_ASSERT(e->term == r->hard.term);
		if (e->type == RAFT_ENTRY_DATA && e->data != NULL)
		{
			RAFT_ASSERT(r->uncommitted_bytes >= e->data->len);
			r->uncommitted_bytes -= e->data->len;
		}
	}
	r->dirty = true;
	RAFT_ASSERT(commit < r->log.last_index || r->uncommitted_bytes == 0);
}

RaftRole
raft_role(const Raft *r)
{
	RAFT_ASSERT((r->role == RAFT_LEADER) == (r->leader == r->cfg.id));

	return r->role;
}

uint64_t
raft_term(const Raft *r)
{
	RAFT_ASSERT(r->hard.term >= r->handed_hard.term);

	return r->hard.term;
}

uint32_t
raft_leader(const Raft *r)
{
	RAFT_ASSERT(r->leader == RAFT_NONE || r->role == RAFT_FOLLOWER || r->role == RAFT_LEADER);

	return r->leader;
}

uint64_t
raft_commit_index(const Raft *r)
{
	RAFT_ASSERT(r->emitted <= r->hard.commit);
	RAFT_ASSERT(r->hard.commit <= r->log.last_index);

	return r->hard.commit;
}

uint64_t
raft_last_index(const Raft *r)
{
	return r->log.last_index;
}

uint64_t
raft_term_at(const Raft *r, uint64_t index)
{
	uint64_t	term;

	return raft_log_term(&r->log, index, &term) ? term : 0;
}

const RaftConf *
raft_conf(const Raft *r)
{
	return raft_active(r);
}

const RaftConf *
raft_committed_conf(const Raft *r)
{
	RAFT_ASSERT(r->confs.n > 0);

	return r->confs.confs[0];
}

bool
raft_is_fenced(const Raft *r)
{
	RAFT_ASSERT(!r->fenced || r->leader == RAFT_NONE);

	return r->fenced;
}

bool
raft_is_recovering(const Raft *r)
{
	RAFT_ASSERT(r->nonvoting_until == 0 || r->role == RAFT_FOLLOWER);

	return r->nonvoting_until != 0;
}

bool
raft_is_promotable(const Raft *r)
{
	if (r->fenced || r->foreign || r->install || r->nonvoting_until != 0 || raft_stalled(r))
		return false;

	/*
	 * A voter that an entry takes away is needed until that entry is
	 * committed: it may be the only one that has it (Ongaro 4.2.2). It asks
	 * the quorum of the new configuration, without counting itself.
	 */
	for (size_t i = 0; i < r->confs.n; i++)
		if (raft_conf_is_voter(r->confs.confs[i], r->cfg.id))
			return true;
	return false;
}

bool
raft_has_quorum(const Raft *r, int64_t now_us)
{
	/* alone: there are no peers, and no input that moves r->now_us on */
	if (r->role == RAFT_LEADER)
		return !raft_other_voters(r) ||
			now_us - raft_quorum_contact(r) <= r->cfg.election_timeout_us;
	return r->leader != RAFT_NONE &&
		now_us - r->leader_contact_us <= 2 * r->cfg.election_timeout_us;
}

uint32_t
raft_transferee(const Raft *r)
{
	RAFT_ASSERT(r->transferee == RAFT_NONE || r->role == RAFT_LEADER);
	RAFT_ASSERT(r->transferee != r->cfg.id);

	return r->transferee;
}

const Progress *
raft_peer_const(const Raft *r, uint32_t id)
{
	RAFT_ASSERT(r->role == RAFT_LEADER);

	for (uint32_t i = 0; i < r->npeers; i++)
		if (r->peers[i].id == id)
			return &r->peers[i];
	return NULL;
}

Progress *
raft_peer(Raft *r, uint32_t id)
{
	return (Progress *) raft_peer_const(r, id);
}

/* The newer of the clock's last reading and what is in the log already. */
RaftTimestamp
raft_own_timestamp(const Raft *r)
{
	RaftTimestamp a = r->timestamp,
				b = r->last_timestamp;

	if (a.physical_us != b.physical_us)
		return a.physical_us > b.physical_us ? a : b;
	return a.logical >= b.logical ? a : b;
}

/* Takes over the entry's payload when RAFT_OK. Index and term are filled in. */
RaftStatus
raft_leader_append(Raft *r, RaftEntry *e)
{
	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->hard.vote == r->cfg.id);
	RAFT_ASSERT(e->index == 0);
	RAFT_ASSERT(e->term == 0);

	if (r->log.last_index >= RAFT_LIMIT)
		return RAFT_INVALID;
	if (!raft_log_reserve(&r->log, 1))
		return RAFT_NO_MEMORY;
	e->index = r->log.last_index + 1;
	e->term = r->hard.term;
	raft_log_append(&r->log, e);
	if (e->timestamp.physical_us > r->last_timestamp.physical_us ||
		(e->timestamp.physical_us == r->last_timestamp.physical_us &&
		 e->timestamp.logical > r->last_timestamp.logical))
		r->last_timestamp = e->timestamp;
	r->dirty = true;
	RAFT_ASSERT(e->index > r->term_start || (e->index == r->term_start && e->type == RAFT_ENTRY_NOOP));
	return RAFT_OK;
}

static uint64_t
contact_of(const void *arg, uint32_t id)
{
	const Raft *r = arg;
	const Progress *p;

	if (id == r->cfg.id)
		return (uint64_t) r->now_us ^ ((uint64_t) 1 << 63);
	p = raft_peer_const(r, id);
	RAFT_ASSERT(p == NULL || p->last_contact_us <= r->now_us);
	return p != NULL ? (uint64_t) p->last_contact_us ^ ((uint64_t) 1 << 63) : 0;
}

/* The latest time by which a quorum had been heard. */
int64_t
raft_quorum_contact(const Raft *r)
{
	uint64_t	v = raft_quorum_value(raft_active(r), contact_of, r);

	RAFT_ASSERT(r->role == RAFT_LEADER);

	return (int64_t) (v ^ ((uint64_t) 1 << 63));
}

void
raft_abort_transfer(Raft *r)
{
	RaftEntry	noop = {0};
	bool		sent = r->timeout_now_sent;

	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->transferee != RAFT_NONE);
	RAFT_ASSERT(!sent || r->timeout_now_index <= r->log.last_index);

	r->transferee = RAFT_NONE;
	r->timeout_now_sent = false;
	r->role_changed = true;

	/*
	 * A TIMEOUT_NOW that is still on its way acts only on the log it names.
	 * One more entry, and it is void as soon as the target has that entry
	 * (P-41).
	 */
	if (sent && r->timeout_now_index == r->log.last_index)
	{
		noop.type = RAFT_ENTRY_NOOP;
		noop.timestamp = raft_own_timestamp(r);
		(void) raft_leader_append(r, &noop);
	}
}
