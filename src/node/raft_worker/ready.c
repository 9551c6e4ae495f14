/*-------------------------------------------------------------------------
 *
 * ready.c
 *		Processing the consensus core's ready (RaftReady).
 *
 * A ready contains messages to send at once, log writes, messages to send once
 * those are durable, entries to load for lagging peers, and commits.
 *
 * Entries are reported to their kinds (EntryKind.appended) in log order,
 * before the next proposal is certified. The leader reports its own as it
 * proposes them (fed_from..fed_to); all others are reported here.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/worker.h"

#define LOAD_MAX_ENTRIES	4096

static void
release_payload(void *arg)
{
	raft_buf_unref(arg);
}

/* Halt if the log rejected a change. Returns true if so. */
static bool
log_refused(Worker *w, RlogStatus status, const char *what)
{
	const char *text = NULL;

	if (status == RLOG_OK)
		return false;
	(void) rlog_health(w->log, &text);
	worker_halt(w, CAUSE_FAILURE, 0, "%s: %s", what,
				status == RLOG_NO_MEMORY ? "out of memory" :
				text !=NULL && text[0] != '\0' ? text : "the change contradicts the log");
	return true;
}

static bool
append_entries(Worker *w, const RaftReady *out)
{
	for (size_t i = 0; i < out->nentries; i++)
	{
		const RaftEntry *e = &out->entries[i];
		RlogRecord	rec;

		memset(&rec, 0, sizeof(rec));
		rec.index = e->index;
		rec.term = e->term;
		rec.type = e->type;
		StaticAssertStmt(sizeof(rec.timestamp) == sizeof(e->timestamp) &&
						 sizeof(rec.xact_id) == sizeof(e->xact_id), "log record fields");
		memcpy(rec.timestamp, &e->timestamp, sizeof(rec.timestamp));
		memcpy(rec.xact_id, &e->xact_id, sizeof(rec.xact_id));
		if (e->data != NULL)
		{
			rec.data = e->data->data;
			rec.len = e->data->len;
			rec.release = release_payload;
			rec.release_arg = raft_buf_ref(e->data);
		}
		if (rlog_append(w->log, &rec) != RLOG_OK)
		{
			const char *text = NULL;

			(void) rlog_health(w->log, &text);
			worker_halt(w, CAUSE_FAILURE, 0, "entry " UINT64_FORMAT " cannot be added to the log: %s",
						(uint64) e->index, text ? text : "out of memory");
			return false;
		}
		w->batch.bytes += rec.len;
		lag_note_appended(w, e->index, rec.len);
		if (w->fed_from != 0 && e->index >= w->fed_from && e->index <= w->fed_to)
			continue;
		ready_note_appended(w, e->index, e->xact_id, e->timestamp, e->type,
							rec.data, rec.len, e->data);
	}
	if (out->nentries > 0 && out->entries[out->nentries - 1].index >= w->fed_to)
		w->fed_from = w->fed_to = 0;
	return true;
}

static bool
write_log(Worker *w, const RaftReady *out)
{
	NODE_ASSERT(out->truncate_from == 0 || out->truncate_from > w->committed);

	/* ours to free, whatever happens */
	if (out->nmsgs_after > 0)
		io_collect_messages(&w->batch, out->msgs_after, out->nmsgs_after);

	/* Before any reset, so that both share one metadata write. */
	if (out->conf_committed &&
		log_refused(w, worker_save_conf(w), "the configuration cannot be saved in the log"))
		return false;
	if (out->reset_index != 0)
	{
		KINDS_CALL(restarted, w, out->reset_index + 1);
		w->rows_index = Max(w->rows_index, out->reset_index);
		pending_truncated(w, 1);
		xact_status_truncated(w, 1);
		if (log_refused(w, rlog_reset(w->log, out->reset_index, out->reset_term),
						"the log cannot be reset"))
			return false;
		rlog_reader_forget(w->reader);
		w->batch.writes = true;
	}
	if (out->truncate_from != 0)
	{
		kinds_truncated(w, out->truncate_from);
		pending_truncated(w, out->truncate_from);
		xact_status_truncated(w, out->truncate_from);
		w->fed_from = w->fed_to = 0;
		if (log_refused(w, rlog_truncate_suffix(w->log, out->truncate_from),
						"uncommitted entries cannot be truncated from the log"))
			return false;
		rlog_reader_forget(w->reader);
		w->batch.writes = true;
	}
	if (out->nentries > 0)
	{
		if (!append_entries(w, out))
			return false;
		w->batch.writes = true;
	}
	if (out->hard_changed)
	{
		if (log_refused(w, rlog_set_hard_state(w->log, out->hard.term, out->hard.vote,
											   out->hard.commit, out->must_sync),
						"term and vote cannot be saved in the log"))
			return false;
		if (out->must_sync)
			w->batch.writes = true;
	}
	if (out->append_id != 0)
		w->batch.append_id = out->append_id;
	return true;
}

/*
 * Load entries from disk for a peer that is behind the core's memory. Returns
 * false, with w halted, if the log is damaged (log_recovery.c) or newer.
 */
static bool
ready_load(Worker *w, const RaftLoad *wanted)
{
	static RaftEntry entries[LOAD_MAX_ENTRIES];
	uint64		durable = rlog_durable_index(w->log);
	uint64		last = Min(wanted->last_index, durable);
	size_t		n = 0;
	Size		bytes = 0;

	for (uint64 i = wanted->first_index; i <= last && n < LOAD_MAX_ENTRIES; i++)
	{
		RlogRecord	rec;
		RaftEntry  *e = &entries[n];
		char		error[RLOG_ERROR_LEN] = "";
		RlogStatus	status = rlog_reader_get(w->reader, i, durable, &rec, error);

		if (status == RLOG_OK && rec.type > RAFT_ENTRY_CONF)
			status = RLOG_NEWER;
		if (status == RLOG_DAMAGED || status == RLOG_NEWER)
		{
			for (size_t k = 0; k < n; k++)
				raft_buf_unref(entries[k].data);
			if (status == RLOG_NEWER)
				worker_halt_unreadable(w, "an entry of the log", FORMAT_NEWER);
			else
				log_recovery_reopen(w, i, error);
			return false;
		}
		if (status != RLOG_OK)
		{
			if (status != RLOG_COMPACTED)
				ereport(LOG, (errmsg("entry " UINT64_FORMAT " of the log cannot be read: %s",
									 i, error)));
			break;
		}
		if (n > 0 && bytes + rec.len > wanted->max_bytes)
			break;
		memset(e, 0, sizeof(*e));
		e->index = rec.index;
		e->term = rec.term;
		e->type = rec.type;
		memcpy(&e->timestamp, rec.timestamp, sizeof(e->timestamp));
		memcpy(&e->xact_id, rec.xact_id, sizeof(e->xact_id));
		if (rec.len > 0 || rec.type != RAFT_ENTRY_NOOP)
		{
			e->data = raft_buf_new(rec.data, rec.len);
			if (e->data == NULL)
				break;
		}
		bytes += rec.len;
		n++;
	}
	raft_loaded(w->raft, wanted->peer, entries, n, w->now_us);
	return true;
}

/* Log every change of leader. */
static void
report_leader(Worker *w)
{
	uint32		leader = raft_leader(w->raft);
	uint64		term = raft_term(w->raft);
	const RaftMember *m = raft_conf_find(raft_conf(w->raft), leader);

	if (leader == w->shown_leader && (leader == RAFT_NONE || term == w->shown_term))
		return;
	w->shown_leader = leader;
	w->shown_term = term;
	if (leader == RAFT_NONE)
		ereport(LOG, (errmsg("this member knows of no leader, in term " UINT64_FORMAT, term)));
	else if (leader == w->id)
		ereport(LOG, (errmsg("this member leads the cluster in term " UINT64_FORMAT, term)));
	else
		ereport(LOG, (errmsg("member %u \"%s\" leads the cluster in term " UINT64_FORMAT,
							 leader, m != NULL ? m->name : "", term)));
}

static void
role_changed(Worker *w)
{
	bool		leads = raft_role(w->raft) == RAFT_LEADER;

	member_set_leading(leads);
	pg_atomic_write_u64(&node_shared->raft_term, raft_term(w->raft));
	status_quorum(w);
	report_leader(w);
	pending_requeue(w);
	read_role_changed(w);
	w->retry_us = 0;
	w->status_dirty = true;
	w->status_us = 0;
}

/* This member is not in the committed configuration, and once was. */
static bool
was_removed(const Worker *w)
{
	const RaftConf *conf = raft_committed_conf(w->raft);

	return conf->index > 0 && conf->next_id > w->id && raft_conf_find(conf, w->id) == NULL;
}

static void
conf_changed(Worker *w)
{
	w->conf_dirty = true;
	node_kind_publish(raft_conf_find(raft_conf(w->raft), w->id));
	force_review(w);
	w->status_dirty = true;
	w->status_us = 0;
}

void
ready_process(Worker *w)
{
	bool		again = true;

	while (again && w->raft != NULL)
	{
		RaftReady	out;
		HlcTimestamp timestamp;
		bool		removed = false;

		clock_message_timestamp(&timestamp);
		raft_set_timestamp(w->raft, from_hlc(timestamp));
		pacing_pause_peers(w);
		raft_take_ready(w->raft, &out);
		w->deadline_us = out.next_deadline_us;
		again = false;

		read_publish_lease(w);
		if (out.nreads > 0)
		{
			KINDS_CALL(reads, w, out.reads, out.nreads);
			read_answered(w, out.reads, out.nreads);
		}
		for (size_t i = 0; i < out.nmsgs; i++)
			peer_send_raft(w, &out.msgs[i]);
		if (!write_log(w, &out))
			return;
		w->noted_commit = Max(w->noted_commit, out.known_commit);
		if (out.commit_first != 0)
		{
			NODE_ASSERT(out.commit_first <= out.commit_last);
			NODE_ASSERT(out.commit_last <= rlog_last_index(w->log));
			w->committed = out.commit_last;
			KINDS_CALL(committed, w);
			again = out.next_deadline_us <= w->now_us;
		}
		if (out.role_changed)
			role_changed(w);
		if (out.conf_changed || out.conf_committed)
		{
			conf_changed(w);
			removed = out.conf_committed && was_removed(w);
		}
		tablesync_offered(w, &out);
		for (size_t i = 0; i < out.nloads; i++)
		{
			RaftLoad	wanted = out.loads[i];

			if (!ready_load(w, &wanted))
				return;
			again = true;
		}
		if (removed)
		{
			publish_commits(w);
			worker_halt_removed(w);
			return;
		}
		/* The flush may run inline, and sessions need not wait for later entries. */
		if (out.commit_first != 0 && w->batch.writes && !pacing_holds_commits(w))
			publish_commits(w);
		if (io_start(w))
			again = true;
		if (w->raft == NULL)
			return;				/* the write failed, and the worker has halted */
		/* reads that arrived during this round start the next one at once */
		if (out.nreads > 0 && read_run(w))
			again = true;
	}
	if (w->raft == NULL)
		return;
	if (raft_is_fenced(w->raft))
	{
		worker_halt(w, CAUSE_HISTORY_SPLIT, 0,
					"the history has split: this member has commits that the leader lacks");
		return;
	}
	log_recovery_check(w);
	if (w->raft == NULL)
		return;
	if (w->conf_dirty)
		peer_sync(w);
	status_progress(w);
}
