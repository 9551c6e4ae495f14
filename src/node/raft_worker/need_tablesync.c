/*-------------------------------------------------------------------------
 *
 * need_tablesync.c
 *		The Raft worker's part in a table sync.
 *
 * The apply worker performs the sync (copy/tablesync.c). One is needed
 * when
 *
 * - the server has just joined, or is in the middle of a catch-up, as recorded
 *   by the marker file (node/tablesync_state.c);
 * - the leader's log begins after the end of ours, also if ours is a salvaged
 *   one and our tables have the entries between (log_recovery.c); or
 * - our own log no longer reaches back to our tables.
 *
 * Meanwhile we publish no commits and take no proposals. Once the sync is
 * durable we notify the core (raft_installed) and, unless the log contains the
 * sync's entry, restart the log after it. When that is durable too, we remove
 * the marker and resume publishing. After a crash at any earlier point, the
 * marker makes the next start resume the procedure.
 *
 * A learner may restart its log as soon as the sync's index is known, before
 * the rows have arrived, because it counts toward no majority. That spares the
 * leader from retaining its log during the copy. A voter must not: its
 * acknowledgements would rest on tables that it does not have. If the leader's
 * log cannot wait for a voter, the leader demotes it (membership.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/small_file.h"
#include "node/raft_worker/worker.h"

/* ---------- is one needed? ---------- */

static void
notify_apply_worker(Worker *w, uint64 least)
{
	bool		was = member_is(MEMBER_SYNCING);

	pg_atomic_write_u64(&node_shared->tablesync_least, least);
	pg_write_barrier();
	member_set_tablesync(w->needs_tablesync, w->tablesync_marked);
	if (was != w->needs_tablesync)
		node_wake_apply();
}

/* Is the log as quorum.force_new_cluster() has left it, without an entry of the new cluster? */
static bool
was_just_forced(Worker *w)
{
	ForcedFile	file;

	return raft_conf(w->raft)->nmembers == 1 && small_file_get(FORCED_FILE, FORCED_MAGIC, &file, sizeof(file)) &&
		memcmp(file.cluster_id, w->cluster_id, sizeof(file.cluster_id)) == 0 &&
		file.last_index == rlog_last_index(w->log);
}

/* Read the marker file after opening the log. Returns false if w is halted. */
bool
tablesync_open(Worker *w)
{
	TablesyncPhase phase;
	NodeTablesyncPoint point;
	char		error[NODE_DETAIL_LEN];
	FormatVerdict verdict;

	/* No earlier, so that a failure or a crash leaves the marker with the old log only. */
	if (was_just_forced(w))
		node_tablesync_mark_remove();
	w->tablesync_marked = node_tablesync_mark_read(&phase, &point, &verdict, error);
	if (verdict != FORMAT_OK)
	{
		worker_halt(w, member_cause_of_format(verdict), 0, "%s", error);
		return false;
	}
	w->tablesync_least = w->tablesync_marked && phase == TABLESYNC_WANTED ? point.index : 0;
	free(point.conf);
	w->needs_tablesync = w->tablesync_marked;
	w->tablesync_offered = 0;
	notify_apply_worker(w, w->tablesync_least);
	return true;
}

/* Called with each ready: has the core asked for a table sync? */
void
tablesync_offered(Worker *w, const RaftReady *out)
{
	uint64		offered = out->install ? out->install_index : 0;

	if (offered == w->tablesync_offered)
		return;
	w->tablesync_offered = offered;
	tablesync_review(w);
}

/* Does this member need a table sync, as things are now? */
void
tablesync_review(Worker *w)
{
	uint64		applied = pg_atomic_read_u64(&node_shared->applied_index);
	uint64		first = rlog_first_index(w->log);
	bool		ready = !member_is(MEMBER_APPLY_STARTING);
	bool		behind = ready && applied + 1 < first;
	bool		loading = w->needs_tablesync && pg_atomic_read_u64(&node_shared->tablesync_hold) != 0;
	bool		lost = w->recovering && w->tablesync_offered != 0;
	bool		needed = w->tablesync_marked || w->tablesync_offered > applied || lost || behind || loading;
	uint64		least = Max(Max(w->tablesync_least, w->tablesync_offered), first - 1);
	char		detail[NODE_DETAIL_LEN];

	if (needed && !w->needs_tablesync && !w->tablesync_marked)
	{
		if (behind)
			snprintf(detail, sizeof(detail),
					 "this member needs a table sync: its tables are at entry " UINT64_FORMAT
					 ", its log begins with " UINT64_FORMAT, applied, first);
		else
			snprintf(detail, sizeof(detail),
					 "this member needs a table sync: the others' logs begin after entry " UINT64_FORMAT,
					 w->tablesync_offered);
		ereport(LOG, (errmsg("%s", detail)));
		worker_set_detail(w, detail);
	}
	if (!needed && w->needs_tablesync)
		worker_set_detail(w, "");
	if (needed == w->needs_tablesync && !needed)
		return;
	w->needs_tablesync = needed;
	if (lost)					/* the tables must not go back */
		least = Max(least, Max(applied, node_commit_index()));
	notify_apply_worker(w, least);
}

/* ---------- requests ---------- */

/* Source: the term of an entry, and the newest committed configuration. */
static void
tablesync_position(Worker *w, int procno, RaftXactId xact_id, uint64 index)
{
	RaftBuf    *conf;

	if (w->state != WORKER_RUNNING || w->needs_tablesync)
	{
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this member cannot serve a table sync now%s%s",
					   w->detail[0] ? ": " : "", w->detail);
		return;
	}
	conf = raft_conf_encode(raft_committed_conf(w->raft));
	if (conf == NULL || conf->len > sizeof(node_shared->tablesync_conf))
	{
		raft_buf_unref(conf);
		answer_request(w, procno, xact_id, ERRCODE_OUT_OF_MEMORY, "out of memory");
		return;
	}
	LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
	node_shared->tablesync_conf_index = raft_committed_conf(w->raft)->index;
	node_shared->tablesync_conf_len = conf->len;
	memcpy(node_shared->tablesync_conf, conf->data, conf->len);
	LWLockRelease(node_shared->status_lock);
	raft_buf_unref(conf);
	answer_slot(procno, xact_id, NODE_COMMITTED, raft_term_at(w->raft, index), "");
}

/* Restart the log after this entry, unless it already contains it. */
static RaftStatus
tablesync_install(Worker *w, uint64 index, uint64 term, const RaftConf *conf)
{
	RaftStatus	status;

	if (index <= raft_commit_index(w->raft))
		return index + 1 >= rlog_first_index(w->log) ? RAFT_OK : RAFT_INVALID;
	status = raft_installed(w->raft, index, term, conf, w->now_us);

	/* We now acknowledge entries that we have not seen, so a refusal would prove nothing. */
	if (status == RAFT_OK)
		pending_jump(w, index);
	return status;
}

static bool
is_learner(const Worker *w)
{
	const RaftMember *self = raft_conf_find(raft_committed_conf(w->raft), w->id);
	const RaftMember *now = raft_conf_find(raft_conf(w->raft), w->id);

	return self != NULL && self->learner && now != NULL && now->learner;
}

/* From now on, and after a crash, only a table sync at this entry or a later one will do. */
static bool
mark_wanted(Worker *w, uint64 index, char *error)
{
	NodeTablesyncPoint wanted = {.index = index};

	if (!node_tablesync_mark_write(TABLESYNC_WANTED, &wanted, error))
		return false;
	w->tablesync_marked = true;
	w->tablesync_least = index;
	tablesync_review(w);
	Assert(w->needs_tablesync);
	return true;
}

/*
 * Restart the log at the sync's index before the rows have arrived. This is
 * safe if the sync's configuration, which is committed, has us as a learner: a
 * majority of the others then holds everything that we acknowledged as a
 * voter. The marker file records that the tables are still to come.
 */
static void
begin_log_early(Worker *w, uint64 index, uint64 term, const RaftConf *conf)
{
	const RaftMember *self = raft_conf_find(conf, w->id);
	char		error[NODE_DETAIL_LEN];

	if ((self == NULL || !self->learner || conf->joint) && !(w->tablesync_marked && is_learner(w)))
		return;
	if (!w->tablesync_marked && !mark_wanted(w, index, error))
	{
		ereport(LOG, (errmsg("%s", error)));
		return;
	}
	(void) tablesync_install(w, index, term, conf);
}

void
tablesync_request(Worker *w, int procno, RaftXactId xact_id, NodeRequestKind kind,
				  const char *data, Size len)
{
	uint64		index;
	uint64		term;
	uint64		conf_index;
	RaftConf	conf;

	if (kind == NODE_REQ_TABLESYNC_AT)
	{
		memcpy(&index, data, sizeof(index));
		tablesync_position(w, procno, xact_id, index);
		return;
	}
	if (w->state != WORKER_RUNNING)
	{
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this server takes no part in its cluster now");
		return;
	}
	memcpy(&index, data, sizeof(uint64));
	if (kind == NODE_REQ_TABLESYNC_REQUIRE)
	{
		char		error[NODE_DETAIL_LEN] = "";
		bool		marked = mark_wanted(w, index, error);

		answer_request(w, procno, xact_id, marked ? 0 : ERRCODE_IO_ERROR, "%s", error);
		return;
	}
	memcpy(&term, data + sizeof(uint64), sizeof(uint64));
	memcpy(&conf_index, data + 2 * sizeof(uint64), sizeof(uint64));
	if (len == 3 * sizeof(uint64))
		conf = *raft_committed_conf(w->raft);	/* the one that it was given
												 * when it joined */
	else if (raft_conf_examine(data + 3 * sizeof(uint64), len - 3 * sizeof(uint64)) == FORMAT_NEWER)
	{
		answer_request(w, procno, xact_id, ERRCODE_FEATURE_NOT_SUPPORTED,
					   "the configuration that came with the table sync was " WRITTEN_BY_NEWER);
		return;
	}
	else if (!raft_conf_decode(data + 3 * sizeof(uint64), len - 3 * sizeof(uint64), &conf))
	{
		answer_request(w, procno, xact_id, ERRCODE_DATA_CORRUPTED,
					   "the configuration that came with the table sync is damaged");
		return;
	}
	conf.index = conf_index;
	if (kind == NODE_REQ_TABLESYNC_BEGUN && !w->needs_tablesync)
	{
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "no table sync is needed any more");
		return;
	}
	if (kind == NODE_REQ_TABLESYNC_BEGUN)
	{
		w->ping_us = 0;			/* let the others know what to keep */
		begin_log_early(w, index, term, &conf);
		answer_request(w, procno, xact_id, 0, "%s", "");
		return;
	}
	if (tablesync_install(w, index, term, &conf) != RAFT_OK)
	{
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "the table sync at entry " UINT64_FORMAT " does not match this member's log", index);
		return;
	}

	/* answered when the log is as durable as the tables (tablesync_run) */
	w->tablesync_procno_set = true;
	w->tablesync_procno = procno;
	w->tablesync_xact_id = xact_id;
	w->tablesync_index = index;
	w->tablesync_driven = false;
}

/* Called with every iteration, after the core's ready was dealt with. */
void
tablesync_run(Worker *w)
{
	if (!w->tablesync_procno_set)
		return;

	/* Wait for the next ready to write out the effects of raft_installed(). */
	if (!w->tablesync_driven)
	{
		w->tablesync_driven = true;
		return;
	}
	if (w->batch.writes || rlog_io_busy(w->log))
		return;
	if (w->tablesync_index + 1 < rlog_first_index(w->log) || w->tablesync_index > rlog_last_index(w->log))
		return;
	pending_jump(w, w->tablesync_index);
	w->committed = Max(w->committed, w->tablesync_index);
	if (pg_atomic_read_u64(&node_shared->applied_index) < w->tablesync_index)
		pg_atomic_write_u64(&node_shared->applied_index, w->tablesync_index);
	if (pg_atomic_read_u64(&node_shared->commit_index) < w->tablesync_index)
		pg_atomic_write_u64(&node_shared->commit_index, w->tablesync_index);
	pg_atomic_write_u64(&node_shared->tablesync_hold, 0);
	node_tablesync_mark_remove();
	w->tablesync_marked = false;
	w->tablesync_least = 0;
	w->tablesync_procno_set = false;
	ereport(LOG,
			(errmsg("this member has completed table sync at entry " UINT64_FORMAT " and continues from there",
					w->tablesync_index)));
	tablesync_review(w);
	worker_set_detail(w, "");
	w->status_us = 0;
	w->status_dirty = true;
	w->ping_us = 0;
	answer_request(w, w->tablesync_procno, w->tablesync_xact_id, 0, "%s", "");
}
