/*-------------------------------------------------------------------------
 *
 * pacing.c
 *		Fewer and larger rounds under load.
 *
 * Group commit. A proposal cannot commit here before the entries ahead of it
 * have, so it loses little by waiting in the mailbox until the waiting ones
 * outnumber those two to one. Sessions then settle into two groups, of which
 * one executes while the other is replicated, and only the session that
 * completes a group wakes the worker. On the leader, forwarded proposals wait
 * and count likewise. Where flushes overlap (log_io.c), an entry that waits for
 * a disk holds up no other. Such entries then count only so much that they are
 * spread over io_depth() rounds. Those that wait for the processors count in
 * full, so that rounds become fewer again when the processors are the limit.
 *
 * Idle members. A round costs every follower two messages, a disk flush and a
 * transaction of its apply worker, however few entries it carries. Most of
 * that is not urgent on a member where no client has run a statement for
 * IDLE_US. So while entries come quickly, and for at most
 * quorum.idle_member_delay,
 *
 *	- the leader holds entries back from idle members that the majority does not need,
 *	- it sends the other idle members a new commit index only along with entries,
 *	- an idle member holds committed entries back from its apply worker.
 *
 * All of this is indistinguishable from a slow network, so it cannot affect
 * safety. If a needed member is slow or gone, the spare one overtakes it at
 * the next release and takes its place. A member reports the end of its
 * idleness at once, in a ping.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/worker.h"

#define IDLE_US			INT64CONST(100000)
#define WINDOW_US		INT64CONST(20000)
#define BUSY_ENTRIES	4		/* in one window */
#define GATHER_US		INT64CONST(16000)	/* the longest wait in the mailbox */

/* Are proposals to be collected and certified in this loop iteration? */
bool
pacing_round_is_due(Worker *w)
{
	w->pacing.gathering = pg_atomic_read_u64(&node_shared->gathered) > 0 && !node_round_is_due() &&
		w->now_us < w->pacing.collected_us + GATHER_US;
	if (w->pacing.gathering)
		return false;
	w->pacing.collected_us = w->now_us;
	(void) pg_atomic_exchange_u64(&node_shared->gathered, 0);
	return true;
}

/* The entries up to this index count as being ahead of a new proposal. */
static uint64
last_index_ahead(const Worker *w)
{
	const uint64 committed = raft_commit_index(w->raft);
	const uint64 last = raft_last_index(w->raft);

	return io_depth() > 1 ? committed + (last - committed) / (2 * io_depth()) : last;
}

/* Before the worker sleeps. A session skips the wake-up only while this deadline is near. */
int64
pacing_deadline(const Worker *w)
{
	bool		busy = w->state == WORKER_RUNNING && w->pacing.busy;

	(void) pg_atomic_exchange_u64(&node_shared->gather_index,
								  busy && !w->pacing.idle && !w->pacing.only_locks ?
								  last_index_ahead(w) : 0);
	if (node_round_is_due())
		return w->now_us;
	if (!busy)
		return PG_INT64_MAX;
	return w->pacing.idle ? w->pacing.release_us : Min(w->pacing.release_us, w->pacing.collected_us + GATHER_US);
}

/* At the start of each loop iteration. */
void
pacing_begin(Worker *w)
{
	Pacing	   *pacing = &w->pacing;
	uint64		last_index = raft_last_index(w->raft);
	bool		idle;

	/*
	 * A session of another member that waits for our apply worker counts as a
	 * client.
	 */
	if (pg_atomic_exchange_u32(&node_shared->client_seen, 0) != 0 || w->napplied_wants > 0 || worker_leads(w))
		pacing->client_us = w->now_us;
	if (w->now_us - pacing->window_us >= WINDOW_US)
	{
		pacing->busy = quorum_idle_member_delay_ms > 0 &&
			last_index >= pacing->window_index +
			(quorum_debug_always_busy ? 1 : BUSY_ENTRIES * ((w->now_us - pacing->window_us) / WINDOW_US));
		pacing->only_locks = w->rows_index <= pacing->window_index;
		pacing->window_us = w->now_us;
		pacing->window_index = last_index;
	}

	idle = w->now_us - pacing->client_us > IDLE_US;
	if (idle != pacing->reported_idle && pacing->busy)
		w->ping_us = w->now_us;
	pacing->idle = idle;

	pacing->holding = pacing->busy && w->now_us < pacing->release_us;
	if (!pacing->holding)
		pacing->release_us = w->now_us + quorum_idle_member_delay_ms * INT64CONST(1000);
}

bool
pacing_holds_commits(const Worker *w)
{
	return w->pacing.holding && w->pacing.idle;
}

/*
 * Lock requests are answered when their entries are published. The tables behind them can
 * follow in batches, as long as no process waits for those.
 */
bool
pacing_apply_can_wait(const Worker *w)
{
	return w->pacing.holding && w->pacing.only_locks && w->napplied_wants == 0 &&
		w->rows_index <= node_applied_index() && pg_atomic_read_u64(&node_shared->wait_least) == PG_UINT64_MAX;
}

static bool
is_replicating_voter(Worker *w, const PeerInfo *peer, RaftPeerStatus *status)
{
	const RaftMember *member = raft_conf_find(raft_conf(w->raft), peer->id);

	return peer->up && member != NULL && member->voter && raft_peer_status(w->raft, peer->id, status) && status->replicating;
}

/*
 * Is there a majority without this voter, of members that are ahead of it, or
 * level with it and served without delay?
 */
static bool
is_spare(Worker *w, const PeerInfo *peer, uint64 match)
{
	int			ahead = 1;		/* the leader */

	for (const PeerInfo *other = w->peers; other < w->peers + w->npeers; other++)
	{
		RaftPeerStatus status;

		if (other != peer && is_replicating_voter(w, other, &status))
			ahead += status.match > match || (status.match == match && !other->spare);
	}
	return ahead > raft_conf(w->raft)->nmembers / 2;
}

/* A member whose log is full (slow_members.c) gets nothing more, unless the majority needs it. */
static bool
is_cut_off(Worker *w, const PeerInfo *peer)
{
	RaftPeerStatus status;

	if (!peer->backlog.log_is_full || !raft_peer_status(w->raft, peer->id, &status) || !status.replicating ||
		!slow_members_may_hold(w, &status))
		return false;
	return !is_replicating_voter(w, peer, &status) || is_spare(w, peer, status.match);
}

/* On the leader, before the core decides what to send. */
void
pacing_pause_peers(Worker *w)
{
	for (PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
	{
		RaftPeerStatus status;
		bool		paced = w->pacing.busy && peer->idle && is_replicating_voter(w, peer, &status);
		bool		hold = is_cut_off(w, peer);

		peer->spare = hold || (paced && is_spare(w, peer, status.match));
		hold |= paced && w->pacing.holding && (peer->spare || status.next > raft_last_index(w->raft));
		if (quorum_debug_always_busy && paced && hold && !peer->held)
			elog(LOG, "entries are held back from idle member %u", peer->id);
		if (hold != peer->held)
			raft_peer_paused(w->raft, peer->id, hold || peer->full);
		peer->held = hold;
	}
}
