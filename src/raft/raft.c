/*-------------------------------------------------------------------------
 *
 * raft.c
 *		Lifecycle of a core, time, dispatch of messages.
 *
 * Terms are compared once, at the top of raft_dispatch(), before anything
 * looks at the role. The vote is forgotten only where the term changes (P-03).
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

void
raft_config_default(RaftConfig *config)
{
	memset(config, 0, sizeof(*config));
	config->election_timeout_us = 1000000;
	config->heartbeat_interval_us = 100000;
	config->max_message_bytes = 1024 * 1024;
	config->max_inflight_messages = 256;
	config->max_inflight_bytes = 16 * 1024 * 1024;
	config->max_uncommitted_bytes = 256 * 1024 * 1024;
	config->cache_bytes = 32 * 1024 * 1024;
	config->max_apply_entries = 4096;
	config->settle_us = 10000000;
}

/* What makes no sense is moved to the nearest thing that does. */
static void
set_config(Raft *r, const RaftConfig *config)
{
	RAFT_ASSERT(config->id != RAFT_NONE);
	RAFT_ASSERT(r->cfg.id == RAFT_NONE || r->cfg.id == config->id);

	r->cfg = *config;
	if (r->cfg.heartbeat_interval_us < 1)
		r->cfg.heartbeat_interval_us = 1;
	if (r->cfg.election_timeout_us < 2 * r->cfg.heartbeat_interval_us)
		r->cfg.election_timeout_us = 2 * r->cfg.heartbeat_interval_us;
	if (r->cfg.max_message_bytes == 0)
		r->cfg.max_message_bytes = 1;
	if (r->cfg.max_inflight_messages == 0)
		r->cfg.max_inflight_messages = 1;
	if (r->cfg.max_inflight_bytes == 0)
		r->cfg.max_inflight_bytes = 1;
	if (r->cfg.max_apply_entries == 0)
		r->cfg.max_apply_entries = 1;
	if (r->cfg.lease_reads && r->cfg.lease_us <= 0)
		r->cfg.lease_us = r->cfg.election_timeout_us;
	RAFT_ASSERT(r->cfg.election_timeout_us > r->cfg.heartbeat_interval_us);
}

static void
set_now(Raft *r, int64_t now_us)
{
	if (now_us > r->now_us)
		r->now_us = now_us;
}

/* ---------- lifecycle ---------- */

/* Configurations above the saved one, and what the disk says about commit. */
static RaftStatus
load_disk(Raft *r, const RaftDisk *disk)
{
	RaftStatus	status = raft_log_init(&r->log, disk);
	uint64_t	last = 0;
	uint64_t	applied = disk->applied;

	RAFT_ASSERT(disk->nconfs == 0 || disk->confs != NULL);

	if (status != RAFT_OK)
		return status;
	if (disk->hard.term > RAFT_LIMIT || disk->last_index > RAFT_LIMIT)
		return RAFT_FENCED;

	/*
	 * Never a crash on what the disk says (etcd's panics made wiped disks
	 * into crash loops): a typed result that keeps this member out.
	 */
	if (disk->hard.commit > disk->last_index || !raft_conf_valid(&disk->conf) ||
		disk->nonvoting_until > RAFT_LIMIT ||
		(disk->applied > disk->last_index && disk->applied > disk->nonvoting_until))
		return RAFT_FENCED;

	if (!raft_confs_init(&r->confs, &disk->conf) ||
		!raft_confs_reserve(&r->confs, disk->nconfs))
		return RAFT_NO_MEMORY;
	last = disk->conf.index;
	for (size_t i = 0; i < disk->nconfs; i++)
	{
		RaftConf   *copy;

		if (disk->confs[i].index <= last || disk->confs[i].index > disk->last_index ||
			!raft_conf_valid(&disk->confs[i]))
			return RAFT_FENCED;
		last = disk->confs[i].index;
		copy = malloc(sizeof(RaftConf));
		if (copy == NULL)
			return RAFT_NO_MEMORY;
		*copy = disk->confs[i];
		raft_confs_push(&r->confs, copy);
	}

	/*
	 * What was saved as committed, applied or compacted was committed. A
	 * configuration above the log's end came with a table sync whose reset of
	 * the log was torn: it is still in force, and harmless, since a quorum of
	 * it has a longer log than this member.
	 */
	r->hard = disk->hard;
	r->handed_hard = r->hard;

	/*
	 * Entries of a newer term than the hard state: the write that was to make
	 * both durable was torn. No vote of that term was given yet.
	 */
	if (r->hard.term < raft_log_last_term(&r->log))
	{
		r->hard.term = raft_log_last_term(&r->log);
		r->hard.vote = RAFT_NONE;
	}
	if (r->hard.commit < disk->conf.index && disk->conf.index <= disk->last_index)
		r->hard.commit = disk->conf.index;
	if (r->hard.commit < disk->first_index - 1)
		r->hard.commit = disk->first_index - 1;
	if (applied > disk->last_index)
		applied = disk->last_index; /* the rest was lost; it comes again */
	if (r->hard.commit < applied)
		r->hard.commit = applied;
	r->emitted = disk->first_index - 1;
	if (r->emitted < applied)
		r->emitted = applied;
	r->nonvoting_until = disk->nonvoting_until;
	r->saved_conf = disk->conf.index;
	raft_confs_commit(&r->confs, r->hard.commit);
	RAFT_ASSERT(r->log.first_index - 1 <= r->emitted);
	RAFT_ASSERT(r->emitted <= r->hard.commit);
	RAFT_ASSERT(r->hard.commit <= r->log.stable);
	RAFT_ASSERT(raft_log_last_term(&r->log) <= r->hard.term);
	RAFT_ASSERT(r->hard.term > disk->hard.term || r->hard.vote == disk->hard.vote);
	return RAFT_OK;
}

RaftStatus
raft_create(const RaftConfig *config, const RaftDisk *disk, int64_t now_us,
			uint64_t entropy, Raft **raft)
{
	Raft	   *r;
	RaftStatus	status;

	*raft = NULL;
	if (config->id == RAFT_NONE)
		return RAFT_INVALID;
	r = calloc(1, sizeof(Raft));
	if (r == NULL)
		return RAFT_NO_MEMORY;
	r->now_us = now_us;
	r->rng = entropy;
	set_config(r, config);
	r->ring_cap = r->cfg.max_inflight_messages > 65536 ? 65536 : r->cfg.max_inflight_messages;
	r->rings = malloc((size_t) RAFT_MAX_MEMBERS * r->ring_cap * sizeof(RaftInflight));
	status = r->rings != NULL ? load_disk(r, disk) : RAFT_NO_MEMORY;
	if (status != RAFT_OK)
	{
		raft_free(r);
		return status;
	}
	r->forward_seq = raft_random(r) | 1;
	r->leader_contact_us = now_us;
	raft_conf_activated(r);
	raft_reset_election_timer(r);

	/*
	 * An earlier incarnation may have promised a leader its lease. Nothing on
	 * disk says so, hence where leases are in use it waits one out.
	 */
	r->promise_until_us = now_us + (raft_other_voters(r) ? r->cfg.lease_us : 0);

	/* no member to wait for */
	if (raft_is_promotable(r) && !raft_other_voters(r))
		r->election_deadline_us = now_us;
	RAFT_ASSERT(r->role == RAFT_FOLLOWER);
	RAFT_ASSERT(r->leader == RAFT_NONE);
	RAFT_ASSERT(r->ring_cap > 0);
	*raft = r;
	return RAFT_OK;
}

void
raft_free(Raft *r)
{
	if (r == NULL)
		return;
	raft_outbox_free(r);
	raft_log_free(&r->log);
	raft_confs_free(&r->confs);
	free(r->waits.waits);
	free(r->rings);
	free(r);
}

void
raft_set_config(Raft *r, const RaftConfig *config)
{
	RaftConfig	c = *config;

	/* the identity does not change, windows do not grow beyond their memory */
	c.id = r->cfg.id;
	memcpy(c.instance, r->cfg.instance, RAFT_INSTANCE_LEN);

	/* answers to earlier rounds promised the old duration */
	if (c.lease_reads != r->cfg.lease_reads || c.lease_us != r->cfg.lease_us ||
		c.election_timeout_us != r->cfg.election_timeout_us)
		r->lease_floor = r->round;
	set_config(r, &c);
	r->dirty = true;
}

/* ---------- inputs ---------- */

void
raft_tick(Raft *r, int64_t now_us, uint64_t entropy)
{
	RAFT_ASSERT(!r->fenced || r->role == RAFT_FOLLOWER);

	set_now(r, now_us);
	r->rng ^= entropy;
	if (r->fenced)
		return;
	raft_expire_reads(r);
	if (r->role == RAFT_LEADER)
		raft_tick_leader(r);
	else
		raft_tick_follower(r);
	if (r->role == RAFT_LEADER)
		raft_offer_lead(r);
	RAFT_ASSERT(raft_reads_deadline(r) > r->now_us);
}

void
raft_set_timestamp(Raft *r, RaftTimestamp timestamp)
{
	r->timestamp = timestamp;
}

/* A message of an older term. Never changes anything here. */
static void
answer_stale(Raft *r, const RaftMsg *m)
{
	RaftMsg		resp = {0};

	RAFT_ASSERT(m->term < r->hard.term);

	switch (m->type)
	{
		case RAFT_MSG_APPEND:
		case RAFT_MSG_HEARTBEAT:
		case RAFT_MSG_SNAPSHOT:

			/*
			 * A leader that this member cannot follow any more because it is
			 * ahead in terms: without an answer it would stay ahead forever
			 * (P-11, etcd's TestFreeStuckCandidateWithCheckQuorum).
			 */
			resp.type = RAFT_MSG_APPEND_RESP;
			resp.reject = true;
			resp.index = m->index;
			raft_send(r, m->from, &resp, true);
			break;
		case RAFT_MSG_PREVOTE:
			raft_refuse_vote(r, m);
			break;
		default:
			break;
	}
}

/* A message of a newer term. False: that was all. */
static bool
enter_term(Raft *r, const RaftMsg *m)
{
	RAFT_ASSERT(m->term > r->hard.term);

	switch (m->type)
	{
		case RAFT_MSG_PREVOTE:
		case RAFT_MSG_VOTE:
			if (!m->transfer && raft_leader_is_alive(r))
			{
				/* a leader that is heard is not voted out */
				if (m->type == RAFT_MSG_PREVOTE)
					raft_refuse_vote(r, m);
				return false;
			}
			if (m->type == RAFT_MSG_VOTE)
				raft_become_follower(r, m->term, RAFT_NONE);
			break;
		case RAFT_MSG_PREVOTE_RESP:
			/* granted: carries the term that the campaign would be in */
			if (m->reject)
				raft_become_follower(r, m->term, RAFT_NONE);
			break;
		case RAFT_MSG_APPEND:
		case RAFT_MSG_HEARTBEAT:
		case RAFT_MSG_SNAPSHOT:
			raft_become_follower(r, m->term, m->from);
			break;
		default:
			raft_become_follower(r, m->term, RAFT_NONE);
			break;
	}
	/* only pre-votes leave the term as it is */
	RAFT_ASSERT(m->term == r->hard.term || m->type <= RAFT_MSG_PREVOTE_RESP);
	return true;
}

/* APPEND, HEARTBEAT, SNAPSHOT of this term: its sender leads. */
static RaftStatus
from_leader(Raft *r, RaftMsg *m)
{
	RAFT_ASSERT(m->term == r->hard.term);

	if (r->role == RAFT_LEADER || (r->leader != RAFT_NONE && r->leader != m->from))
		return RAFT_INVALID;	/* two leaders in one term: not ours to follow */
	if (r->role != RAFT_FOLLOWER)
		raft_become_follower(r, m->term, m->from);
	raft_set_leader(r, m->from);
	r->leader_contact_us = r->now_us;
	r->hurry_until_us = 0;
	raft_reset_election_timer(r);
	RAFT_ASSERT(r->role == RAFT_FOLLOWER);
	RAFT_ASSERT(r->leader == m->from);

	switch (m->type)
	{
		case RAFT_MSG_APPEND:
			return raft_recv_append(r, m);
		case RAFT_MSG_HEARTBEAT:
			return raft_recv_heartbeat(r, m);
		default:
			return raft_recv_snapshot(r, m);
	}
}

static RaftStatus
raft_dispatch(Raft *r, RaftMsg *m)
{
	RAFT_ASSERT(!r->fenced);
	RAFT_ASSERT(m->to == r->cfg.id);
	RAFT_ASSERT(m->from != r->cfg.id);
	RAFT_ASSERT_SLOW(raft_msg_valid(m));

	if (m->term > r->hard.term)
	{
		if (!enter_term(r, m))
			return RAFT_OK;
	}
	else if (m->term < r->hard.term && m->type != RAFT_MSG_PREVOTE_RESP)
	{
		answer_stale(r, m);
		return RAFT_OK;
	}

	switch (m->type)
	{
		case RAFT_MSG_APPEND:
		case RAFT_MSG_HEARTBEAT:
		case RAFT_MSG_SNAPSHOT:
			return from_leader(r, m);
		case RAFT_MSG_PREVOTE:
			raft_recv_prevote(r, m);
			break;
		case RAFT_MSG_VOTE:
			raft_recv_vote(r, m);
			break;
		case RAFT_MSG_PREVOTE_RESP:
		case RAFT_MSG_VOTE_RESP:
			raft_recv_vote_resp(r, m);
			break;
		case RAFT_MSG_APPEND_RESP:
			raft_recv_append_resp(r, m);
			break;
		case RAFT_MSG_HEARTBEAT_RESP:
			raft_recv_heartbeat_resp(r, m);
			break;
		case RAFT_MSG_TIMEOUT_NOW:
			raft_recv_timeout_now(r, m);
			break;
		case RAFT_MSG_READ_INDEX:
			raft_recv_read_index(r, m);
			break;
		case RAFT_MSG_READ_INDEX_RESP:
			raft_recv_read_index_resp(r, m);
			break;
	}
	return RAFT_OK;
}

RaftStatus
raft_recv(Raft *r, RaftMsg *msg, int64_t now_us)
{
	RaftStatus	status;

	set_now(r, now_us);
	if (!raft_msg_valid(msg) || msg->to != r->cfg.id)
		status = RAFT_INVALID;
	else if (r->fenced)
		status = RAFT_FENCED;
	else if (!raft_is_instance_of(r, msg->from, msg->instance))
		status = RAFT_WRONG_INSTANCE;
	else if (r->foreign && (msg->type == RAFT_MSG_VOTE || msg->type == RAFT_MSG_PREVOTE ||
							msg->type == RAFT_MSG_TIMEOUT_NOW))
		status = RAFT_WRONG_INSTANCE;
	else
	{
		status = raft_dispatch(r, msg);
		if (msg->type == RAFT_MSG_PREVOTE)
			raft_step_in(r, msg);
	}
	raft_msg_free(msg);
	RAFT_ASSERT(status != RAFT_FENCED || r->fenced);
	RAFT_ASSERT(r->hard.commit <= r->log.last_index);
	RAFT_ASSERT((r->role == RAFT_LEADER) == (r->leader == r->cfg.id));
	return status;
}

void
raft_append_done(Raft *r, uint64_t append_id, int64_t now_us)
{
	set_now(r, now_us);

	/*
	 * An answer from before a change of term is ignored: the write of the new
	 * term stands for the earlier ones, too (P-17).
	 */
	if (!raft_log_durable(&r->log, append_id))
		return;
	RAFT_ASSERT(r->handed_hard.term == r->hard.term);
	r->reset_unsynced = r->reset_unsynced && r->reset_index != 0;
	if (r->fenced)
		return;
	if (r->role == RAFT_CANDIDATE && !r->self_vote)
		raft_own_vote_durable(r);
	else if (r->role == RAFT_LEADER)
	{
		raft_advance_commit(r);
		r->dirty |= r->awaited_index > r->hard.commit;	/* more to offer */
	}
	else if (r->role == RAFT_FOLLOWER)
		raft_commit_early(r);
}

void
raft_campaign(Raft *r, int64_t now_us)
{
	set_now(r, now_us);
	if (r->role != RAFT_LEADER && raft_is_promotable(r))
		raft_start_prevote(r);
}

void
raft_peer_down(Raft *r, uint32_t peer, int64_t now_us)
{
	Progress   *p;

	set_now(r, now_us);
	if (r->role == RAFT_LEADER)
	{
		p = raft_peer(r, peer);
		if (p != NULL && p->state == PROGRESS_REPLICATE)
		{
			/* what was in flight is lost; wait for a response */
			progress_to_probe(p);
			p->probe_sent = true;
		}
		return;
	}
	if (peer == RAFT_NONE || peer != r->leader)
		return;

	/*
	 * The leader's process is gone, most likely. Ask the others at once;
	 * those that are still in contact with it refuse. A promised lease puts
	 * that off until its end.
	 */
	RAFT_ASSERT(r->role == RAFT_FOLLOWER);
	raft_set_leader(r, RAFT_NONE);
	if (raft_is_promotable(r))
	{
		int64_t		begin_us = r->now_us < r->promise_until_us ? r->promise_until_us : r->now_us;

		r->hurry_until_us = begin_us + r->cfg.election_timeout_us / 4;
		raft_start_prevote(r);
	}
	RAFT_ASSERT(r->leader != peer || r->hard.term >= RAFT_LIMIT - 1);
}

void
raft_peer_up(Raft *r, uint32_t peer, int64_t now_us)
{
	Progress   *p;

	set_now(r, now_us);
	p = r->role == RAFT_LEADER ? raft_peer(r, peer) : NULL;
	if (p == NULL)
		return;
	if (p->state == PROGRESS_REPLICATE)
		progress_to_probe(p);
	p->probe_sent = false;
	p->snapshot_sent = false;
	p->driver_paused = false;
	r->dirty = true;
	RAFT_ASSERT(p->count == 0);
}

void
raft_peer_paused(Raft *r, uint32_t peer, bool paused)
{
	Progress   *p = r->role == RAFT_LEADER ? raft_peer(r, peer) : NULL;

	if (p == NULL)
		return;
	p->driver_paused = paused;
	r->dirty = true;
}

void
raft_compacted(Raft *r, uint64_t first_index)
{
	/* only what is committed and durable can be gone */
	if (first_index > r->hard.commit + 1 || first_index > r->log.stable + 1)
		return;
	raft_log_compact(&r->log, first_index);
	if (r->emitted + 1 < first_index)
		r->emitted = first_index - 1;
	r->dirty = true;
	RAFT_ASSERT(r->log.first_index >= first_index);
	RAFT_ASSERT(r->log.first_index - 1 <= r->emitted);
	RAFT_ASSERT(r->emitted <= r->hard.commit);
}
