/*-------------------------------------------------------------------------
 *
 * member.c
 *		Changes of membership, on the leader. The rules are in conf.h.
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

/*
 * Bring the peers into line with the configuration in force. Remaining peers keep
 * their progress; removed ones are replicated to for a while, to learn of their
 * removal.
 */
void
raft_rebuild_peers(Raft *r)
{
	const RaftConf *conf = raft_active(r);
	Progress	peers[RAFT_MAX_MEMBERS];
	bool		ring_taken[RAFT_MAX_MEMBERS] = {false};
	uint32_t	n = 0;
	uint32_t	ndeparting = 0;
	uint32_t	free_ring = 0;

	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->npeers <= RAFT_MAX_MEMBERS);

	for (uint32_t i = 0; i < r->npeers; i++)
	{
		const RaftMember *m = raft_conf_find(conf, r->peers[i].id);

		if (m == NULL)
			continue;
		peers[n] = r->peers[i];
		peers[n].departing = false;
		n++;
	}
	for (uint32_t i = 0; i < r->npeers; i++)
	{
		if (raft_conf_find(conf, r->peers[i].id) != NULL)
			continue;
		if (ndeparting + conf->nmembers >= RAFT_MAX_MEMBERS)
		{
			r->order_lost |= raft_order_open(&r->peers[i]);
			continue;
		}
		peers[n] = r->peers[i];
		if (!peers[n].departing)
		{
			peers[n].departing = true;
			peers[n].departing_index = conf->index;
			peers[n].departing_until_us = r->now_us + 10 * r->cfg.election_timeout_us;
			peers[n].departing_grace = 0;
		}
		ndeparting++;
		n++;
	}
	for (uint32_t i = 0; i < n; i++)
		ring_taken[(size_t) (peers[i].ring - r->rings) / r->ring_cap] = true;

	for (uint32_t i = 0; i < conf->nmembers; i++)
	{
		uint32_t	id = conf->members[i].id;

		if (id == r->cfg.id || raft_peer(r, id) != NULL)
			continue;
		while (ring_taken[free_ring])
			free_ring++;
		RAFT_ASSERT(n < RAFT_MAX_MEMBERS);
		RAFT_ASSERT(free_ring < RAFT_MAX_MEMBERS);
		ring_taken[free_ring] = true;
		progress_init(&peers[n++], id, r->log.last_index + 1, r->now_us,
					  r->rings + (size_t) free_ring * r->ring_cap, r->ring_cap);
	}
	memcpy(r->peers, peers, n * sizeof(Progress));
	r->npeers = n;
	RAFT_ASSERT(raft_peer(r, r->cfg.id) == NULL);
	RAFT_ASSERT(n - ndeparting + (raft_conf_find(conf, r->cfg.id) != NULL) == conf->nmembers);
	if (r->transferee != RAFT_NONE && !raft_conf_is_voter(conf, r->transferee))
		raft_abort_transfer(r);
	r->dirty = true;
	raft_rounds_acked(r);		/* a smaller quorum may be complete (P-40) */
}

/* Append *conf as an entry; in force from now on. */
static RaftStatus
append_conf(Raft *r, const RaftConf *conf, RaftTimestamp timestamp, RaftXactId xact_id, uint64_t *index)
{
	RaftEntry	e = {0};
	RaftConf   *copy = malloc(sizeof(RaftConf));
	RaftStatus	status = RAFT_NO_MEMORY;

	/* the safety rules of conf.h */
	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->hard.commit >= r->term_start);
	RAFT_ASSERT(r->confs.n == 1);
	RAFT_ASSERT(raft_active(r)->index <= r->hard.commit);
	RAFT_ASSERT(!(conf->joint && raft_active(r)->joint));

	if (copy != NULL)
	{
		*copy = *conf;
		copy->index = r->log.last_index + 1;
		e.type = RAFT_ENTRY_CONF;
		e.timestamp = timestamp;
		e.xact_id = xact_id;
		e.data = raft_conf_encode(copy);
		if (e.data != NULL && raft_confs_reserve(&r->confs, 1))
			status = raft_leader_append(r, &e);
	}
	if (status != RAFT_OK)
	{
		raft_buf_unref(e.data);
		free(copy);
		return status;
	}
	RAFT_ASSERT(e.index == copy->index);
	raft_confs_push(&r->confs, copy);
	raft_conf_activated(r);
	if (index != NULL)
		*index = e.index;
	RAFT_ASSERT(raft_active(r)->index == e.index);
	return RAFT_OK;
}

/* P-06: own term committed, and no change in progress. */
static RaftStatus
may_change(const Raft *r)
{
	if (r->fenced)
		return RAFT_FENCED;
	if (r->role != RAFT_LEADER)
		return RAFT_NOT_LEADER;
	if (r->transferee != RAFT_NONE)
		return RAFT_TRANSFERRING;
	if (r->hard.commit < r->term_start || raft_active(r)->index > r->hard.commit)
		return RAFT_BUSY;
	RAFT_ASSERT(raft_active(r) == raft_committed_conf(r));
	return RAFT_OK;
}

RaftStatus
raft_propose_conf(Raft *r, const RaftConf *target, RaftTimestamp timestamp, RaftXactId xact_id,
				  uint64_t *index)
{
	RaftConf	next;
	RaftStatus	status = may_change(r);

	if (status == RAFT_OK)
		status = raft_conf_change(raft_active(r), target, &next);
	if (status != RAFT_OK)
		return status;
	RAFT_ASSERT(!raft_active(r)->joint);
	RAFT_ASSERT(next.nmembers > 0);
	return append_conf(r, &next, timestamp, xact_id, index);
}

RaftStatus
raft_leave_joint(Raft *r, RaftTimestamp timestamp, RaftXactId xact_id, uint64_t *index)
{
	RaftConf	next;
	RaftStatus	status = may_change(r);

	if (status != RAFT_OK)
		return status;
	if (!raft_active(r)->joint)
		return RAFT_INVALID;
	raft_conf_leave(raft_active(r), &next);
	return append_conf(r, &next, timestamp, xact_id, index);
}

/*
 * The commit index moved on: leave a joint configuration that is committed
 * itself (P-08), once (P-09: it is not the one in force any more then).
 */
void
raft_conf_committed_here(Raft *r)
{
	RaftXactId	none = {0};
	RaftConf	next;

	RAFT_ASSERT(r->role == RAFT_LEADER);
	RAFT_ASSERT(r->hard.commit <= r->log.last_index);

	if (r->hard.commit < r->term_start || raft_active(r)->index > r->hard.commit)
		return;
	if (!raft_active(r)->joint || raft_active(r)->explicit_leave)
		return;
	raft_conf_leave(raft_active(r), &next);
	(void) append_conf(r, &next, r->last_timestamp, none, NULL);
}

/*
 * A leader that the committed configuration does not have as a voter steps down
 * (Ongaro 4.2.2), after every member was sent the commit index, and hands over.
 */
void
raft_retire(Raft *r)
{
	uint32_t	to = RAFT_NONE;

	if (r->role != RAFT_LEADER || raft_active(r)->index > r->hard.commit ||
		raft_conf_is_voter(raft_active(r), r->cfg.id))
		return;
	RAFT_ASSERT(raft_active(r) == raft_committed_conf(r));
	for (uint32_t i = 0; i < r->npeers; i++)
		if (r->peers[i].match == r->log.last_index &&
			raft_conf_is_voter(raft_active(r), r->peers[i].id) &&
			(to == RAFT_NONE || raft_rank_of(r, r->peers[i].id) >= raft_rank_of(r, to)))
			to = r->peers[i].id;
	if (to != RAFT_NONE)
		raft_send_timeout_now(r, to);
	raft_become_follower(r, r->hard.term, RAFT_NONE);
	RAFT_ASSERT(!raft_is_promotable(r));
}

/*
 * May this instance use this id? Checked against the committed configuration too: a
 * member that is about to be removed still counts, and its id is not free for
 * a server without its disk (P-34).
 */
bool
raft_is_instance_of(const Raft *r, uint32_t id, const uint8_t *instance)
{
	static const uint8_t none[RAFT_INSTANCE_LEN];
	const RaftConf *confs[2] = {raft_active(r), r->confs.confs[0]};

	RAFT_ASSERT(id != RAFT_NONE);

	for (int i = 0; i < 2; i++)
	{
		const RaftMember *m = raft_conf_find(confs[i], id);

		if (m != NULL && memcmp(m->instance, none, RAFT_INSTANCE_LEN) != 0 &&
			memcmp(m->instance, instance, RAFT_INSTANCE_LEN) != 0)
			return false;
	}
	return true;
}

/* Another configuration is in force. */
void
raft_conf_activated(Raft *r)
{
	RAFT_ASSERT(r->confs.n > 0);
	RAFT_ASSERT(r->confs.n == 1 || raft_active(r)->index <= r->log.last_index);
	RAFT_ASSERT(r->confs.n == 1 || raft_active(r)->index > r->hard.commit);

	r->conf_changed = true;
	r->foreign = !raft_is_instance_of(r, r->cfg.id, r->cfg.instance);
	if (r->role == RAFT_LEADER)
		raft_rebuild_peers(r);
}
