/*-------------------------------------------------------------------------
 *
 * slow_members.c
 *		What follows when members apply more slowly than the cluster writes.
 *
 * A commit needs only the log of a majority, so nothing else ties the writers
 * to the speed of applying. Each member measures its own backlog and reports it
 * in its pings (Backlog), five times a second while it has one.
 *
 * A slow majority slows the writers. Take the slowest member of the fastest
 * majority. If it needs c seconds for a byte, and n sessions pause for
 * c * n * h seconds for each byte that they write, then together they write at
 * 1/h of its speed. h is the square of its backlog, in units of
 * quorum.flow_control_lag. So the backlog settles at that setting, or at
 * sqrt(m) times it if m members write. h is limited, so writers never stop.
 *
 * A slow minority slows no writer. A member that is more than
 * quorum.max_member_lag behind another one is "behind": it is not ready, refuses
 * writes and yields the lead. The measure is relative, so that an entry which
 * takes long everywhere does not put all members out of service. The other
 * member makes it, in its pong, since one that was down or receives the log
 * slowly does not know how old its tables are.
 *
 * A member cannot truncate entries that it has not applied, and must not drop
 * entries that it has acknowledged. So once those exceed quorum.max_log_size,
 * the leader sends it no more, provided that a majority commits without it. It
 * then is like an absent member, down to the table sync.
 *
 * None of this affects safety.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/proc.h"

#include "lib/bytes.h"
#include "node/apply_conflict.h"
#include "node/raft_worker/worker.h"
#include "node/stats.h"

#define SAMPLE_US			INT64CONST(1000000) /* the most that one sample weighs */
#define MEMORY_US			INT64CONST(2000000) /* what all samples weigh */
#define UNMEASURED_NS_PER_BYTE	250
#define RELEASE_SHARE		0.25	/* of quorum.flow_control_lag */
#define LASTING_US			INT64CONST(1000000)
#define SILENCE_US			(3 * WORKER_PING_US)

/* ---------- this member's backlog ---------- */

static ApplyWork
work_so_far(const Worker *w)
{
	ApplyWork	work;

	work.us = (double) w->now_us - (double) pg_atomic_read_u64(&node_shared->flow.statements_us);
	work.entries = (double) node_applied_index();
	work.bytes = (double) stats_get(STAT_APPLIED_BYTES);
	return work;
}

/* Add the work since the last sample to a moving sum. */
static void
add_sample(SlowMembers *slow, ApplyWork now)
{
	double		us = Max(now.us - slow->sampled.us, 1);
	double		weight = Min(1, SAMPLE_US / us);
	double		kept = 1 - weight * us / MEMORY_US;

	slow->recent.us = kept * slow->recent.us + weight * us;
	slow->recent.entries = kept * slow->recent.entries + weight * (now.entries - slow->sampled.entries);
	slow->recent.bytes = kept * slow->recent.bytes + weight * (now.bytes - slow->sampled.bytes);
}

/*
 * Speed can be measured only while there is work all the time. Schema statements
 * are left out, as their size says nothing about their duration. So one long
 * entry, which gives no sample while it lasts, costs the writers little.
 */
static void
measure_backlog(Worker *w)
{
	SlowMembers *slow = &w->slow;
	ApplyWork	now = work_so_far(w);
	uint64		applied = node_applied_index();
	bool		has_backlog = applied < Min(slow->was_committed, w->committed) && !w->needs_tablesync && w->stopped_index == 0;

	/* Pausing the writers would not end a query that the apply worker waits for. */
	has_backlog &= !conflict_apply_is_held_up();
	slow->was_committed = w->committed;
	if (!has_backlog)
	{
		memset(&slow->recent, 0, sizeof(slow->recent));
		slow->backlog_since_us = w->now_us;
	}
	else if (now.bytes > slow->sampled.bytes)
		add_sample(slow, now);
	if (!has_backlog || now.bytes > slow->sampled.bytes)
		slow->sampled = now;

	/*
	 * The backlog is the time spent since the last sample, plus the remaining entries at the recent
	 * speed.
	 */
	slow->own.us = (int64) Max(now.us - slow->sampled.us, 0);
	slow->own.ns_per_byte = has_backlog ? UNMEASURED_NS_PER_BYTE : 0;
	if (slow->recent.entries > 0)
	{
		slow->own.us += (int64) ((double) (w->committed - applied) * slow->recent.us / slow->recent.entries);
		slow->own.ns_per_byte = (uint64) (1000 * slow->recent.us / slow->recent.bytes) + 1;
	}
}

/*
 * The entry being applied does not count, as it may be of any size. Nor does what
 * a learner has stored during its table sync, or it could never join a busy cluster.
 */
static bool
log_is_full(Worker *w)
{
	SlowMembers *slow = &w->slow;
	const RaftMember *self = raft_conf_find(raft_conf(w->raft), w->id);
	uint64		next = node_applied_index() + 2;
	uint64		bytes = next <= rlog_last_index(w->log) ? rlog_bytes_from(w->log, next) : 0;

	if (self != NULL && self->voter)
		slow->stored_bytes = 0;
	else if (w->needs_tablesync || slow->stored_bytes == 0 || bytes < slow->stored_bytes)
		slow->stored_bytes = bytes;

	/* What ends a stop, quorum.skip_entry(), has to arrive through the log. */
	if (w->stopped_index != 0 ? w->npending > 0 : w->now_us - slow->backlog_since_us < LASTING_US)
		return false;
	return bytes > slow->stored_bytes + (uint64) quorum_max_log_size_mb * 1024 * 1024;
}

/* ---------- a slow minority ---------- */

static bool
is_heard(const Worker *w, const PeerInfo *peer)
{
	return peer->up && peer->has_applied && w->now_us - peer->applied_us < SILENCE_US;
}

/* For the pong: by how much our tables are more recent than those at this index. */
int64
slow_members_lead_over(const Worker *w, uint64 applied_index)
{
	uint64		bytes;
	int64		its_us;
	int64		ours_us;

	/* One that serves no writes must not put the last one that does out of service. */
	if (member_kind() != RAFT_KIND_DATA)
		return 0;
	lag_of(w, applied_index, w->now_us, &bytes, &its_us);
	lag_of(w, node_applied_index(), w->now_us, &bytes, &ours_us);
	return Max(its_us - ours_us, 0);
}

/*
 * A member is behind once the lag has lasted a moment, which one that has just
 * started may need, and until half of it is gone. One that has stopped or needs a
 * table sync is out of service by other rules.
 */
static void
review_behind(Worker *w)
{
	SlowMembers *slow = &w->slow;
	int64		limit_us = quorum_max_member_lag_ms * INT64CONST(1000) / (slow->own.is_behind ? 2 : 1);
	uint64		until = 0;
	bool		behind;

	for (const PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
		if (limit_us > 0 && is_heard(w, peer) && peer->lead_us > limit_us)
			until = Max(until, peer->lead_index);
	if (until <= node_applied_index() || w->stopped_index != 0 || w->needs_tablesync)
		slow->in_time_us = w->now_us;
	behind = w->now_us - slow->in_time_us >= LASTING_US;
	member_set_behind(behind ? until : 0);
	if (behind && !slow->own.is_behind)
		ereport(LOG,
				(errmsg("this member is more than quorum.max_member_lag behind another one"),
				 errdetail("It takes no writes and does not lead until it has caught up.")));
	else if (!behind && slow->own.is_behind)
		ereport(LOG, (errmsg("this member no longer counts as behind")));
	slow->own.is_behind = behind;
}

/* May the leader hold entries back from a member whose log is full? Not if commits wait for it. */
bool
slow_members_may_hold(const Worker *w, const RaftPeerStatus *status)
{
	/* Past the start of our log it has to learn that it needs a table sync. */
	return status->next > rlog_first_index(w->log) && w->now_us - w->slow.committing_us < election_timeout_us();
}

/* ---------- a slow majority ---------- */

typedef struct Applying
{
	Backlog		backlog;		/* first, since we sort by its time, which is not negative */
	uint64		applied_index;
} Applying;

/* It is no use waiting for one that has stopped, or that lacks the log and not the time. */
static bool
is_applying(const Worker *w, const PeerInfo *peer)
{
	return peer != NULL && is_heard(w, peer) && peer->stopped_index == 0 && peer->tablesync_index == 0 &&
		!(peer->backlog.is_behind && peer->backlog.ns_per_byte == 0);
}

/* The slowest member of the fastest majority, or of all that apply rows if those are fewer. */
static Applying
needed_member(Worker *w, int *voters)
{
	Applying	members[NODE_MAX_MEMBERS] = {0};
	int			n = 0;

	*voters = 0;
	foreach_voter(m, raft_conf(w->raft))
	{
		const PeerInfo *peer = peer_find(w, m->id);

		++*voters;
		if (m->kind == RAFT_KIND_WITNESS || (m->id != w->id && !is_applying(w, peer)))
			continue;
		members[n].backlog = m->id == w->id ? w->slow.own : peer->backlog;
		members[n++].applied_index = m->id == w->id ? node_applied_index() : peer->applied_index;
	}
	qsort(members, n, sizeof(Applying), compare_uint64s);
	return members[Max(Min(*voters / 2, n - 1), 0)];
}

static int
count_pausing_sessions(void)
{
	uint32		event = node_wait_event(QUORUM_WAIT_FLOW_CONTROL);
	int			n = 0;

	for (int i = 0; i < MaxBackends; i++)
		n += *(volatile uint32 *) &ProcGlobal->allProcs[i].wait_event_info == event;
	return n;
}

static void
set_pause(Worker *w)
{
	NodeFlow   *flow = &node_shared->flow;
	int			voters;
	Applying	needed = needed_member(w, &voters);
	double		ratio = quorum_flow_control_lag_ms == 0 ? 0 : (double) needed.backlog.us / 1000 / quorum_flow_control_lag_ms;
	double		pause = 0;

	/* Once begun, go on well below the setting: without a pause, writers would come in bursts. */
	if (ratio > (pg_atomic_read_u64(&flow->pause_ns_per_byte) != 0 ? RELEASE_SHARE : 1))
	{
		int			sessions = count_pausing_sessions();

		pause = (double) needed.backlog.ns_per_byte * Max(sessions, 1) * Min(ratio * ratio, 2 * voters);
	}
	pg_atomic_write_u64(&flow->majority_applied, needed.applied_index);
	pg_atomic_write_u64(&flow->pause_ns_per_byte, (uint64) pause);
}

/* Periodically, in every state. */
void
slow_members_review(Worker *w)
{
	SlowMembers *slow = &w->slow;
	Backlog		before = slow->own;

	if (w->state != WORKER_RUNNING || member_is(MEMBER_APPLY_STARTING))
	{
		memset(slow, 0, sizeof(*slow));
		slow->in_time_us = slow->backlog_since_us = w->now_us;
		pg_atomic_write_u64(&node_shared->flow.pause_ns_per_byte, 0);
		member_set_behind(0);
		return;
	}
	if (w->committed != slow->was_committed || w->committed == raft_last_index(w->raft))
		slow->committing_us = w->now_us;
	measure_backlog(w);
	review_behind(w);
	slow->own.log_is_full = log_is_full(w);
	set_pause(w);
	if (slow->own.ns_per_byte != 0 || slow->in_time_us != w->now_us || memcmp(&before, &slow->own, sizeof(Backlog)) != 0)
		w->ping_us = w->now_us;
}
