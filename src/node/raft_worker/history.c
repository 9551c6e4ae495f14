/*-------------------------------------------------------------------------
 *
 * history.c
 *		Noticing that the history has split (raft/history.h).
 *
 * Every ping carries its sender's history, and a ping is the first message on a
 * connection. Members whose histories have split exchange nothing but pings, and
 * count as unreachable for each other. So neither side's log or tables are
 * overwritten, a side with a majority goes on, and both report the split until
 * an administrator has replaced one of them.
 *
 * File pg_quorum/history holds our history and the splits that we know of. It is
 * written when those change, and before the log loses a term that the file lacks.
 * Its history outlasts a join with existing tables, which it describes.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/small_file.h"
#include "node/raft_worker/worker.h"

#define HISTORY_FILE		"history"
#define HISTORY_MAGIC		"PGQHISTO"

typedef struct Split
{
	uint64		index;			/* the first entry that is known to differ */
	uint32		member;			/* the other side */
	uint32		ours_is_earlier;
} Split;

typedef struct HistoryFile
{
	uint8		cluster_id[16];
	uint64		nsplits;
	Split		splits[NODE_MAX_MEMBERS];
	RaftHistory history;
} HistoryFile;

/* Raft worker only. */
static HistoryFile known;
static uint64 saved_term;		/* the last one in the file */

/* ---------- our own history ---------- */

static uint64
last_term(void)
{
	return raft_history_term(&known.history, known.history.last_index);
}

void
history_load(const uint8 *cluster_id)
{
	if (!small_file_get(HISTORY_FILE, HISTORY_MAGIC, &known, sizeof(known)) ||
		memcmp(known.cluster_id, cluster_id, sizeof(known.cluster_id)) != 0)
		memset(&known, 0, sizeof(known));
	memcpy(known.cluster_id, cluster_id, sizeof(known.cluster_id));
	saved_term = last_term();
}

static void
write_file(void)
{
	if (small_file_update(HISTORY_FILE, HISTORY_MAGIC, &known, sizeof(known)))
		saved_term = last_term();
}

static void
add_from_log(const Rlog *log, uint64 committed)
{
	const RlogTermRun *runs;
	size_t		nruns = rlog_term_runs(log, &runs);
	uint64		base = rlog_first_index(log) - 1;
	size_t		from = nruns;

	while (from > 0 && runs[--from].first_index > known.history.last_index)
		;
	raft_history_add(&known.history, base, base, rlog_prev_term(log));
	for (size_t i = from; i < nruns; i++)
	{
		uint64		last = i + 1 < nruns ? runs[i + 1].first_index - 1 : rlog_last_index(log);

		raft_history_add(&known.history, runs[i].first_index, Min(last, committed), runs[i].term);
	}
}

/* After a crash, the tables may know of later commits than the log does. */
const RaftHistory *
history_current(Worker *w)
{
	bool		tables_follow_log = !w->needs_tablesync && !w->recovering && node_applied_index() <= rlog_last_index(w->log);

	add_from_log(w->log, Max(w->committed, tables_follow_log ? node_applied_index() : 0));
	return &known.history;
}

/* Before the log is truncated. */
void
history_save(Worker *w)
{
	(void) history_current(w);
	if (last_term() != saved_term)
		write_file();
}

/*
 * Before a former member, or a copy of one, replaces its log to join again. Its tables may have
 * other entries than those that this log has beyond its commit index.
 *
 * Returns the history's first entry, or 0: a cluster that has yet to commit that has nothing to compare.
 */
uint64
history_save_former(const uint8 *cluster_id, RaftTermRun of_tables)
{
	char		error[RLOG_ERROR_LEN];
	Rlog	   *log;

	history_load(cluster_id);
	if (log_open_aside(NODE_LOG_DIRECTORY, false, &log, error))
	{
		RaftHardState hard;

		rlog_hard_state(log, &hard.term, &hard.vote, &hard.commit);
		add_from_log(log, Min(hard.commit, node_applied_index()));
		rlog_close(log);
	}
	raft_history_add(&known.history, of_tables.first_index, Max(of_tables.first_index, node_applied_index()), of_tables.term);
	write_file();
	return known.history.runs[0].first_index;
}

void
history_forget(void)
{
	small_file_remove(HISTORY_FILE);
}

/* ---------- splits ---------- */

static Split *
find_split(uint32 member)
{
	for (Split *split = known.splits; split < known.splits + known.nsplits; split++)
		if (split->member == member)
			return split;
	return NULL;
}

bool
history_is_split_from(uint32 member)
{
	return find_split(member) != NULL;
}

/* Are the voters that may share our history too few for a majority? */
bool
history_is_outvoted(const Worker *w)
{
	int			lead = 0;

	foreach_voter(m, raft_conf(w->raft))
		lead += history_is_split_from(m->id) ? -1 : 1;
	return lead <= 0;
}

/* False if there is none with a present member. quorum.health takes the first name from the text. */
bool
history_describe_split(const Worker *w, char *detail)
{
	for (const Split *split = known.splits; split < known.splits + known.nsplits; split++)
	{
		const RaftMember *other = raft_conf_find(raft_conf(w->raft), split->member);

		if (other == NULL)
			continue;
		snprintf(detail, NODE_DETAIL_LEN,
				 "the history has split at entry " UINT64_FORMAT ": member \"%s\" has commits that \"%s\" has gone on without",
				 split->index, split->ours_is_earlier ? quorum_node_name : other->name,
				 split->ours_is_earlier ? other->name : quorum_node_name);
		return true;
	}
	return false;
}

static void
begin_split(Worker *w, PeerInfo *peer, uint64 index, uint64 other_term)
{
	Split		split = {index, peer->id, raft_history_term(&known.history, index) < other_term};
	char		detail[NODE_DETAIL_LEN];

	/* The newest comes first, and the oldest makes room. */
	known.nsplits = Min(known.nsplits + 1, lengthof(known.splits));
	memmove(known.splits + 1, known.splits, (known.nsplits - 1) * sizeof(Split));
	known.splits[0] = split;
	write_file();
	peer->up = false;
	w->ping_us = w->status_us = 0;
	w->status_dirty = true;
	if (history_describe_split(w, detail))
		ereport(WARNING,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("%s", detail),
				 errdetail("A member has voted after its disk was set back."),
				 errhint("Dump and replace the first of the two, or call quorum.force_new_cluster() there and replace the others.")));
}

/* The peer was itself set back to before the split. */
static void
end_split(Worker *w, PeerInfo *peer, Split *split)
{
	*split = known.splits[--known.nsplits];
	write_file();
	peer->up = peer_is_connected(w, peer);
	peer->known_index = 0;
	w->status_dirty = true;
}

/* Compare with the history of the peer's last ping. False if they have split. */
bool
history_compare(Worker *w, PeerInfo *peer)
{
	uint64		index = raft_history_split(history_current(w), &peer->history);
	Split	   *split = find_split(peer->id);

	if (index != 0 && split == NULL)
		begin_split(w, peer, index, raft_history_term(&peer->history, index));
	else if (index == 0 && split != NULL)
	{
		/* Histories that have grown apart until they do not overlap prove nothing. */
		uint64		common = Min(peer->history.last_index, known.history.last_index);

		if (raft_history_term(&peer->history, common) != 0 && raft_history_term(&known.history, common) != 0)
			end_split(w, peer, split);
	}
	else if (index == 0 && raft_history_adopt(&known.history, &peer->history))
		write_file();
	return !history_is_split_from(peer->id);
}

static bool
would_overwrite(const Worker *w, const RaftMsg *msg)
{
	for (uint32 i = 0; i < msg->nentries; i++)
	{
		uint64		term = raft_term_at(w->raft, msg->entries[i].index);

		if (term != 0 && term != msg->entries[i].term)
			return true;
	}
	return msg->type == RAFT_MSG_SNAPSHOT;
}

/* May the core have this message, or would it erase commits? The leader repeats what we drop. */
bool
history_admits(Worker *w, PeerInfo *peer, const RaftMsg *msg)
{
	uint64		index;

	if (msg->type != RAFT_MSG_APPEND && msg->type != RAFT_MSG_SNAPSHOT)
		return true;

	/* Our history is complete only when the apply worker has reported the tables' index. */
	if (member_is(MEMBER_APPLY_STARTING) && would_overwrite(w, msg))
		return false;
	if (msg->type == RAFT_MSG_SNAPSHOT && !history_compare(w, peer))
		return false;

	/* The leader's entries may not be committed yet, so its history need not show the split. */
	index = raft_history_split_by(history_current(w), w->raft, msg);
	if (index != 0)
		begin_split(w, peer, index, msg->term);
	return index == 0;
}
