/*-------------------------------------------------------------------------
 *
 * publish.c
 *		Publishing commits to their owners (node/commit_order.c), and
 *		truncating the log.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/wait_point.h"
#include "node/raft_worker/worker.h"

#define DROP_BYTES			UINT64CONST(33554432)
#define KEEP_BYTES			UINT64CONST(67108864)	/* log retained even if
													 * not needed */

/*
 * Record the owner of each committed entry, then publish. Bounded by the ring;
 * what does not fit follows when the tables have caught up (w->ring_limited).
 */
static void
publish_owners(Worker *w)
{
	uint64		published,
				applied,
				limit;

	w->ring_limited = false;
	if (!tables_are_known(w) || w->needs_tablesync)
		return;
	published = pg_atomic_read_u64(&node_shared->commit_index);
	if (w->committed <= published)
		return;
	applied = pg_atomic_read_u64(&node_shared->applied_index);
	NODE_ASSERT(applied >= published || published - applied <= NODE_COMMIT_ORDER_RING);
	limit = Min(w->committed, applied + NODE_COMMIT_ORDER_RING);
	w->ring_limited = limit < w->committed;
	if (limit <= published)
		return;

	for (uint64 i = published + 1; i <= limit; i++)
	{
		Pending    *p = dlist_is_empty(&w->appended) ? NULL :
			dlist_head_element(Pending, link, &w->appended);
		bool		given = false;

		while (p != NULL && p->index < i)
		{
			/* A previous worker already published it, with its owner. */
			if (p->procno < 0 || p->withdrawn)
				pending_notify(w, p, PROPOSAL_COMMITTED, p->index);
			pending_free(w, p);
			p = dlist_is_empty(&w->appended) ? NULL :
				dlist_head_element(Pending, link, &w->appended);
		}
		if (p != NULL && p->index == i)
		{
			bool		there = false;

			if (p->procno >= 0)
				given = node_commit_order_give(p->procno, p->xact_id, i, p->rows_index, p->timestamp,
											   p->result, &there);
			if (!there)
				pending_notify(w, p, PROPOSAL_COMMITTED, i);
			pending_free(w, p);
		}
		if (!given)
		{
			pg_atomic_write_u32(&node_shared->owner[i % NODE_COMMIT_ORDER_RING], 0);
			w->watched_index = i;
		}
	}
	node_publish_commit(published + 1, limit);
	if (w->unwoken_index == 0)
		w->unwoken_index = published + 1;
}

void
publish_commits(Worker *w)
{
	publish_owners(w);
	if (w->unwoken_index == 0 || pacing_apply_can_wait(w))
		return;
	node_wake_next_owner(w->unwoken_index);
	w->unwoken_index = 0;
}

/*
 * Check that the tables match the log, once the apply worker has reported
 * their index. Returns false if w is halted.
 *
 * The log goes on without that report. Entries that it has gained meanwhile
 * cannot be those in the tables, so the first check leaves them out.
 */
bool
check_applied(Worker *w)
{
	uint64		last = rlog_last_index(w->log);
	uint64		applied;

	if (member_is(MEMBER_APPLY_STARTING))
		return true;
	pg_read_barrier();
	applied = pg_atomic_read_u64(&node_shared->applied_index);
	if (!w->tables_checked)
		last = Min(last, w->last_at_open);
	w->tables_checked = true;
	if (applied > last &&
		(w->recovering || w->tablesync_marked || pg_atomic_read_u64(&node_shared->tablesync_hold) != 0))
		;						/* being repaired by log_recovery.c or
								 * need_tablesync.c */
	else if (applied > last)
	{
		/* The next start could no longer tell from the log. */
		if (last < rlog_last_index(w->log))
			(void) former_member_mark(COPY_BACKUP);
		worker_halt(w, CAUSE_CONTRADICTION, 0,
					"entries up to " UINT64_FORMAT " were applied here, but the log ends with "
					UINT64_FORMAT ": log and data directory do not belong together",
					applied, last);
		w->may_join_again = true;
	}
	else
		tablesync_review(w);
	return w->state == WORKER_RUNNING;
}

/* Has the apply worker reported the tables' index, and check_applied() seen it? */
bool
tables_are_known(const Worker *w)
{
	return w->tables_checked && !member_is(MEMBER_APPLY_STARTING);
}

/*
 * The lowest entry needed by a member in table sync, or UINT64_MAX. The log's
 * size limit still applies.
 */
static uint64
needed_for_tablesync(const Worker *w)
{
	uint64		keep = PG_UINT64_MAX;

	for (int i = 0; i < w->npeers; i++)
		if (w->peers[i].tablesync_index > 0 && !tablesync_outlasts_log(w, &w->peers[i]))
			keep = Min(keep, w->peers[i].tablesync_index + 1);
	return keep;
}

/* The lowest entry that a witness has to keep, whatever the log's size. */
static uint64
needed_of_witness(Worker *w)
{
	const RaftConf *conf = raft_conf(w->raft);
	uint64_t	applied[RAFT_MAX_MEMBERS] = {0};

	for (uint32 i = 0; i < conf->nmembers; i++)
	{
		const PeerInfo *peer = peer_find(w, conf->members[i].id);

		if (peer != NULL)
			applied[i] = peer->applied_index;
	}
	return raft_witness_may_drop(conf, applied) + 1;
}

/*
 * Truncate entries that are flushed to our tables and that every member has.
 * We keep enough to rebuild recent transaction ids and keys at startup. Beyond
 * quorum.max_log_size, lagging members no longer hold the log back.
 */
void
truncate_log(Worker *w)
{
	/* Each is read once: other processes raise them, and a second look could pass the other limits. */
	const uint64 committed = pg_atomic_read_u64(&node_shared->commit_index);
	const uint64 archived = pg_atomic_read_u64(&node_shared->archived_index);
	uint64		keep = pg_atomic_read_u64(&node_shared->flushed_index) + 1;
	uint64		bytes = rlog_bytes(w->log);
	uint64		limit = (uint64) quorum_max_log_size_mb * 1024 * 1024;
	uint64		spare = Min(KEEP_BYTES, limit / 2);
	bool		large = bytes > limit;
	uint64		before = rlog_first_index(w->log);

	if (bytes <= spare || rlog_last_index(w->log) < before)
		return;

	/* a start reads transaction ids and keys from what is left */
	keep = Min(keep, rlog_tail_index(w->log, spare));
	keep = Min(keep, w->committed + 1);
	keep = Min(keep, committed + 1);
	keep = Min(keep, needed_for_tablesync(w));
	if (member_is(MEMBER_WITNESS))
		keep = Min(keep, needed_of_witness(w));
	if (!large)
	{
		foreach_member(m, raft_conf(w->raft))
		{
			const PeerInfo *peer = peer_find(w, m->id);
			RaftPeerStatus status;
			uint64		has = 0;

			if (m->id == w->id)
				continue;
			if (raft_peer_status(w->raft, m->id, &status))
				has = status.match;
			else if (peer != NULL)
				has = peer->known_index;
			if (peer != NULL)
				has = Max(has, peer->tablesync_index);
			keep = Min(keep, has + 1);
		}
	}

	/* Transaction statuses must be archived first (xact_status_wait.c). */
	if (keep > archived + 1)
	{
		node_want_archived(keep - 1);
		WAIT_POINT("archive-wanted");
		keep = archived + 1;
	}
	if (keep <= before)
		return;

	/* Appends wait while segments are removed, so a long stretch goes in several steps. */
	while (!large && bytes - rlog_bytes_from(w->log, before + (keep - before) / 2) >= DROP_BYTES)
		keep = before + (keep - before) / 2;
	history_save(w);
	(void) rlog_truncate_prefix(w->log, keep);
	if (rlog_first_index(w->log) > before)
	{
		raft_compacted(w->raft, rlog_first_index(w->log));
		w->batch.writes = true;
	}
}
