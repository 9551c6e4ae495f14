/*-------------------------------------------------------------------------
 *
 * ready.c
 *		raft_take_ready: flushes what is due and empties the outbox.
 *
 * Two sets of queues alternate: what was handed out stays as it is while the
 * next inputs fill the other one.
 *
 *-------------------------------------------------------------------------
 */
#include <string.h>

#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

#define REPLICATED_SHARE	128 /* 1/n of the cache, for entries that all peers
								 * have */

/* ---------- handing out ---------- */

static uint64_t
payload_bytes(const RaftReady *out)
{
	uint64_t	bytes = 0;

	RAFT_ASSERT((out->entries == NULL) == (out->nentries == 0));

	for (size_t i = 0; i < out->nentries; i++)
		if (out->entries[i].data != NULL)
			bytes += out->entries[i].data->len;
	return bytes;
}

static void
hand_out_writes(Raft *r, RaftReady *out)
{
	RaftLog    *log = &r->log;
	bool		voted = r->hard.term != r->handed_hard.term ||
		r->hard.vote != r->handed_hard.vote;
	uint64_t	durable = r->reset_unsynced ? 0 : log->stable;

	/* term and commit index are monotonic; a vote is final within its term */
	RAFT_ASSERT(r->hard.term >= r->handed_hard.term);
	RAFT_ASSERT(r->hard.commit >= r->handed_hard.commit);
	RAFT_ASSERT(!voted || r->hard.term > r->handed_hard.term || r->handed_hard.vote == RAFT_NONE);

	/*
	 * The commit index is written only as far as the entries are durable: so
	 * one above the log's end, found later, means that the disk lost
	 * something.
	 */
	out->hard = r->hard;
	if (out->hard.commit > durable)
		out->hard.commit = durable > r->handed_hard.commit ?
			durable : r->handed_hard.commit;
	out->hard_changed = voted || out->hard.commit != r->handed_hard.commit;
	out->reset_index = r->reset_index;
	out->reset_term = r->reset_term;
	out->truncate_from = log->truncate_from;
	if (log->last_index > log->handed)
	{
		out->entries = raft_log_get(log, log->handed + 1);
		out->nentries = log->last_index - log->handed;
		RAFT_ASSERT(out->entries != NULL);
		RAFT_ASSERT(out->entries[out->nentries - 1].index == log->last_index);
	}
	out->must_sync = voted || out->nentries > 0 || out->truncate_from != 0 ||
		out->reset_index != 0;

	RAFT_ASSERT(out->hard.commit <= r->hard.commit);
	RAFT_ASSERT(out->truncate_from == 0 || out->truncate_from > r->handed_hard.commit);
	RAFT_ASSERT(out->truncate_from == 0 || out->truncate_from == log->handed + 1);
	RAFT_ASSERT((out->reset_index == 0) == (out->reset_term == 0));
	log->truncate_from = 0;
	log->handed = log->last_index;
	r->reset_index = r->reset_term = 0;
	r->handed_hard = out->hard;

	if (out->must_sync)
		out->append_id = raft_log_push_handout(log, r->now_us, payload_bytes(out));
	RAFT_ASSERT(!out->must_sync || log->nout > 0);
}

/* Committed and durable here, and not while a table sync is to come. */
static bool
hand_out_commits(Raft *r, RaftReady *out)
{
	uint64_t	last = r->hard.commit < r->log.stable ? r->hard.commit : r->log.stable;

	RAFT_ASSERT(r->emitted <= r->hard.commit);
	RAFT_ASSERT(r->hard.commit <= r->log.last_index);

	if ((r->confs.confs[0]->index > r->saved_conf || r->conf_unsaved) &&
		r->confs.confs[0]->index <= last)
	{
		r->conf_unsaved = false;
		out->conf_committed = true;
		r->saved_conf = r->confs.confs[0]->index;
	}
	/* The log's length proves nothing: one that was set back may have a stale tail. */
	if (r->nonvoting_until != 0 && last >= r->nonvoting_until && !r->reset_unsynced)
	{
		r->nonvoting_until = 0;
		out->recovered = true;
	}
	if (r->install || last <= r->emitted)
		return false;
	out->commit_first = r->emitted + 1;
	if (last - r->emitted > r->cfg.max_apply_entries)
		last = r->emitted + r->cfg.max_apply_entries;
	out->commit_last = last;
	r->emitted = last;
	RAFT_ASSERT(out->commit_first >= r->log.first_index);
	RAFT_ASSERT(out->commit_first <= out->commit_last);
	RAFT_ASSERT(out->commit_last <= r->hard.commit && out->commit_last <= r->log.stable);
	return r->hard.commit > last && r->log.stable > last;
}

static int64_t
next_deadline(const Raft *r)
{
	int64_t		deadline = raft_reads_deadline(r);
	int64_t		at;

	RAFT_ASSERT(!r->fenced || r->waits.n == 0);

	if (r->fenced)
		return INT64_MAX;
	if (r->role != RAFT_LEADER)
		return r->election_deadline_us < deadline ? r->election_deadline_us : deadline;
	if (r->npeers > 0 && r->heartbeat_deadline_us < deadline)
		deadline = r->heartbeat_deadline_us;
	at = raft_narrow_deadline(r);
	if (at < deadline)
		deadline = at;
	if (r->transferee != RAFT_NONE && r->transfer_deadline_us < deadline)
		deadline = r->transfer_deadline_us;
	if (raft_log_oldest_handout(&r->log, &at) && raft_other_voters(r) &&
		at + r->cfg.election_timeout_us + 1 < deadline)
		deadline = at + r->cfg.election_timeout_us + 1;
	return deadline;
}

/*
 * The cache is for peers that lag. It keeps little of what they all have, so
 * that new entries reuse memory that is still in the processor's caches.
 */
static void
evict_entries(Raft *r)
{
	uint64_t	everywhere = r->hard.commit;

	RAFT_ASSERT(r->hard.commit <= r->log.last_index);

	for (uint32_t i = 0; r->role == RAFT_LEADER && i < r->npeers; i++)
		if (r->peers[i].match < everywhere)
			everywhere = r->peers[i].match;
	raft_log_evict(&r->log, r->cfg.cache_bytes / REPLICATED_SHARE, everywhere);
	raft_log_evict(&r->log, r->cfg.cache_bytes,
				   r->role == RAFT_LEADER ? r->hard.commit : r->log.stable);
	RAFT_ASSERT(raft_log_cache_first(&r->log) <= r->log.stable + 1);
}

void
raft_take_ready(Raft *r, RaftReady *out)
{
	RaftOutSet *set;
	bool		more;

	RAFT_ASSERT(r->log.first_index - 1 <= r->log.stable);
	RAFT_ASSERT(r->log.stable <= r->log.handed);
	RAFT_ASSERT(r->log.handed <= r->log.last_index);
	RAFT_ASSERT(raft_log_last_term(&r->log) <= r->hard.term);
	RAFT_ASSERT(r->role == RAFT_FOLLOWER || (!r->fenced && !r->install && r->nonvoting_until == 0));

	memset(out, 0, sizeof(*out));
	if (!raft_log_reserve_handout(&r->log))
	{
		/* nothing may leave that is not accounted for; later, then */
		out->hard = r->handed_hard;
		out->next_deadline_us = r->now_us;
		return;
	}
	if (r->role == RAFT_LEADER)
	{
		raft_flush_peers(r);
		raft_retire(r);
	}
	raft_flush_reads(r);

	hand_out_writes(r, out);
	out->known_commit = r->hard.commit;
	more = hand_out_commits(r, out);
	evict_entries(r);

	set = &r->sets[r->filling];
	out->msgs = set->now.msgs;
	out->nmsgs = set->now.n;
	out->msgs_after = set->after.msgs;
	out->nmsgs_after = set->after.n;
	out->loads = set->loads;
	out->nloads = set->nloads;
	out->reads = set->reads.reads;
	out->nreads = set->reads.n;
	r->filling ^= 1;
	set = &r->sets[r->filling];
	set->now.n = set->after.n = set->reads.n = 0;
	set->nloads = 0;

	out->install = r->install;
	out->install_from = r->install_from;
	out->install_index = r->install_index;
	out->install_term = r->install_term;
	out->role_changed = r->role_changed;
	out->conf_changed = r->conf_changed;
	r->role_changed = r->conf_changed = false;
	out->next_deadline_us = more ? r->now_us : next_deadline(r);
	RAFT_ASSERT(r->log.handed == r->log.last_index);
	RAFT_ASSERT(out->hard.term == r->hard.term);
	RAFT_ASSERT(out->hard.vote == r->hard.vote);
	RAFT_ASSERT(!out->must_sync || out->append_id != 0);
	RAFT_ASSERT(!out->install || (out->commit_first == 0 && out->install_from != RAFT_NONE));
}
