/*-------------------------------------------------------------------------
 *
 * force_new_cluster.c
 *		quorum.force_new_cluster(): continuing as a new single-member cluster.
 *
 * This is for a permanently lost majority, or a server that is a copy of a
 * member (a restored backup or a promoted standby).
 *
 * One atomic write of the log's metadata (rlog_force) sets a new cluster id
 * and a configuration, as of the last entry, in which we are the only voter.
 * Everything in our log then counts as committed, even beyond our commit
 * index, because a client may have received an acknowledgement for it. A crash
 * leaves either the old state, and the call can be repeated, or the new one.
 *
 * On a backup or a removed server we trust only the tables, which WAL replay has
 * taken beyond the log or to a recovery target. The log is first reset to
 * their applied index (rlog_reset). So it is on a member whose log has gone ahead
 * for a table sync that never came.
 *
 * The new cluster id fences off the old members: the handshake rejects
 * connections between different clusters in either direction (handshake.c).
 *
 * A base backup lacks the secret, so it makes a new one first.
 *
 * The file pg_quorum/forced holds the new cluster id and a message that
 * quorum.status shows while we are alone. It is written before the metadata,
 * and ignored unless the log has the same id. By it tablesync_open() knows that
 * the marker of an unfinished table sync is the old cluster's.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "lib/small_file.h"
#include "node/raft_worker/worker.h"

#define CLUSTER_ID_LEN	16

static void
id_out(const uint8 *id, char *out)
{
	for (int i = 0; i < CLUSTER_ID_LEN; i++)
		out += sprintf(out, "%s%02x", i == 4 || i == 6 || i == 8 || i == 10 ? "-" : "", id[i]);
}

/* A server that hangs keeps its connections. */
static bool
peer_answers(Worker *w, uint32 id)
{
	TpPeerStats stats;

	return peer_is_up(w, id) && tp_peer_stats(w->tp, id, &stats) && w->now_us - stats.last_contact_us <= REPLACE_SILENCE_US;
}

/* Do enough voters answer to make a majority? One that has lost entries does not vote. */
static bool
majority_is_up(Worker *w)
{
	int			voters = 0;
	int			up = 0;

	foreach_member(m, raft_conf(w->raft))
	{
		if (!m->voter && !m->voter_outgoing)
			continue;
		voters++;
		up += m->id == w->id ? !w->recovering : peer_answers(w, m->id) && !peer_find(w, m->id)->recovering;
	}
	return 2 * up > voters;
}

/*
 * Make a configuration with this member as sole voter, under its current name
 * and address. A read-only member becomes a data member.
 */
static RaftBuf *
make_conf(const Worker *w, const Rlog *log)
{
	const uint64_t *later;
	uint64_t	index;
	size_t		len;
	const void *saved = rlog_conf(log, &len, &index);
	RaftConf	old;
	RaftConf	conf;
	const RaftMember *self = NULL;

	conf_of_founder(&conf, w->id, rlog_identity(log)->instance_id);
	/* Each configuration after the saved one may have assigned a member id. */
	if (saved != NULL && raft_conf_decode(saved, len, &old))
	{
		conf.next_id = Max(conf.next_id, old.next_id + rlog_watched(log, &later));
		self = raft_conf_find(&old, w->id);
	}
	if (self != NULL && strcmp(self->name, quorum_node_name) == 0)
	{
		conf.members[0].priority = self->priority;
		strlcpy(conf.members[0].zone, self->zone, sizeof(conf.members[0].zone));
	}
	return raft_conf_encode(&conf);
}

/*
 * If tables_count, the new log begins after `last`, the tables' applied index.
 */
static RlogStatus
change_log(const Worker *w, Rlog *log, const uint8 *cluster_id, bool tables_count, uint64 last)
{
	RaftBuf    *conf = make_conf(w, log);
	RlogStatus	status;
	uint64_t	term;
	uint64_t	commit;
	uint32_t	vote;

	if (conf == NULL)
		return RLOG_NO_MEMORY;
	rlog_hard_state(log, &term, &vote, &commit);
	status = rlog_force(log, cluster_id, conf->data, conf->len, tables_count ? last : rlog_last_index(log));
	/* A server that has joined, but never heard a leader, knows no term. */
	if (status == RLOG_OK && tables_count)
		status = rlog_reset(log, last, last == 0 ? 0 : Max(term, 1));
	raft_buf_unref(conf);
	return status;
}

static bool
force_log(const Worker *w, const uint8 *cluster_id, bool tables_count, uint64 last, char *error)
{
	Rlog	   *log;

	strlcpy(error, "out of memory", RLOG_ERROR_LEN);
	return log_open_aside(NODE_LOG_DIRECTORY, tables_count, &log, error) &&
		log_finish_change(log, change_log(w, log, cluster_id, tables_count, last), error);
}

/*
 * A snapshot's log has the commits that its tables had yet to get, or to flush.
 * Sets *last to its end, unless it does not continue the tables.
 */
static bool
snapshot_has_log(uint64 applied, uint64 *last)
{
	char		error[RLOG_ERROR_LEN];
	FormerMember member;
	Rlog	   *log;
	bool		continues;

	if (!former_member_read(&member) || member.is_copy != COPY_SNAPSHOT ||
		!log_open_aside(NODE_LOG_DIRECTORY, false, &log, error))
		return false;
	continues = rlog_first_index(log) <= applied + 1 && applied <= rlog_last_index(log);
	if (continues)
		*last = rlog_last_index(log);
	rlog_close(log);
	return continues;
}

/* Is a process at work on a published entry, which the new log may lack? */
static bool
may_commit_after(uint64 last)
{
	return node_commit_index() > last &&
		(pg_atomic_read_u64(&node_shared->apply_busy_index) != 0 || node_anyone_waits_to_commit());
}

/* last: the entry that the new cluster begins behind. */
static bool
may_force(Worker *w, int procno, RaftXactId xact_id, bool tables_are_whole, uint64 *last, bool *tables_count)
{
	bool		ready = !member_is(MEMBER_APPLY_STARTING);
	uint64		applied = pg_atomic_read_u64(&node_shared->applied_index);

	*tables_count = w->state != WORKER_RUNNING || applied > rlog_last_index(w->log) ||
		(w->needs_tablesync && applied + 1 < rlog_first_index(w->log));
	*last = *tables_count ? applied : rlog_last_index(w->log);
	if (w->join != NULL)
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_IN_USE, "this server is still trying to join a cluster: try again");
	else if (w->state != WORKER_RUNNING && !w->may_join_again)
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this server takes no part in a cluster%s%s", w->detail[0] ? ": " : "", w->detail);
	else if (w->state == WORKER_RUNNING ? !tables_are_known(w) || may_commit_after(*last) : !ready || applied < node_commit_index())
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this server still applies entries of its log: try again");
	else if (w->state == WORKER_RUNNING && (raft_has_quorum(w->raft, w->now_us) || majority_is_up(w)))
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "a majority of the members can be reached");
	else if (!tables_are_whole || ((w->needs_tablesync || node_tablesync_is_marked()) &&
								   (applied == 0 || pg_atomic_read_u64(&node_shared->tablesync_hold) != 0)))
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this member's tables are incomplete: %s",
					   w->state == WORKER_RUNNING ? w->detail : "they were in the middle of a table sync");
	else if (!*tables_count && rlog_durable_index(w->log) < *last)
		answer_request(w, procno, xact_id, ERRCODE_IO_ERROR,
					   "this member's log has entries that are not on disk yet: the disk is slow or full");
	else
		return true;
	return false;
}

/*
 * Handle the request; the session has checked that quorum was lost for a
 * while. Blocks the worker for a few writes, as creating a cluster does.
 */
void
force_begin(Worker *w, int procno, RaftXactId xact_id, bool tables_are_whole)
{
	uint64		last;
	bool		tables_count;
	ForcedFile	file;
	char		old_id[64];
	char		new_id[64];
	char		error[Max(RLOG_ERROR_LEN, TP_TEXT_LEN)];

	if (!may_force(w, procno, xact_id, tables_are_whole, &last, &tables_count))
		return;
	if (credentials_are_left_out() && !credentials_create(w, error))
	{
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE, "%s", error);
		return;
	}
	if (w->state != WORKER_RUNNING && snapshot_has_log(last, &last))
		tables_count = false;
	memset(&file, 0, sizeof(file));
	if (!draw_cluster_id(w, procno, xact_id, file.cluster_id))
		return;
	id_out(w->cluster_id, old_id);
	id_out(file.cluster_id, new_id);
	file.last_index = last;
	snprintf(file.detail, sizeof(file.detail),
			 "continues alone after entry " UINT64_FORMAT
			 " of cluster %s (quorum.force_new_cluster)",
			 last, old_id);
	if (!small_file_write(FORCED_FILE, FORCED_MAGIC, &file, sizeof(file)))
	{
		answer_request(w, procno, xact_id, ERRCODE_IO_ERROR, "could not write file \"%s/%s\": %s",
					   SMALL_FILE_DIRECTORY, FORCED_FILE, strerror(errno));
		return;
	}
	ereport(LOG,
			(errmsg("this member is forced to continue alone as cluster %s", new_id),
			 errdetail("It was a member of cluster %s; everything up to entry " UINT64_FORMAT
					   " in its %s counts as committed. Members of that cluster are refused from now on.",
					   old_id, last, tables_count ? "tables" : "log")));
	worker_close(w);
	(void) unlink(SMALL_FILE_DIRECTORY "/" NODE_LEFT_FILE); /* the id stays, but has not left this cluster */
	if (!force_log(w, file.cluster_id, tables_count, last, error))
	{
		ereport(LOG, (errmsg("it could not be forced: %s", error)));
		worker_open(w);
		answer_request(w, procno, xact_id, ERRCODE_IO_ERROR, "the log could not be changed: %s", error);
		return;
	}
	node_unpublish_after(last);
	former_member_forget();
	(void) unlink(WORKER_REMOVED_FILE);
	begin_membership(w, procno, xact_id);
}
