/*-------------------------------------------------------------------------
 *
 * status.c
 *		What quorum.status and quorum.members show.
 *
 * Progress goes to atomics with every iteration; the rest is copied when
 * something changed, and at most every STATUS_MIN_US unless it is a change of
 * role.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/twophase.h"
#include <sys/statvfs.h>

#include "common/hashfn.h"
#include "postmaster/postmaster.h"
#include "utils/timestamp.h"

#include "compat.h"
#include "feature.h"
#include "lib/small_file.h"
#include "lib/spare_workers.h"
#include "node/prepared_state.h"
#include "node/raft_worker/newcomer.h"
#include "node/raft_worker/worker.h"
#include "node/writer/writer.h"

/* The directories that a member writes to, apart from tablespaces. */
static const char *const written_to[] = {".", "pg_wal", NODE_LOG_DIRECTORY};

#define STATUS_MIN_US	INT64CONST(200000)

static void
store_if_changed(pg_atomic_uint64 *at, uint64 value)
{
	/* Skip redundant stores, which would invalidate readers' cache lines. */
	if (pg_atomic_read_u64(at) != value)
		pg_atomic_write_u64(at, value);
}

void
status_progress(Worker *w)
{
	uint64		last = raft_last_index(w->raft);

	if (pg_atomic_read_u64(&node_shared->raft_last) != last)
	{
		pg_atomic_write_u64(&node_shared->raft_last, last);
		w->status_dirty = true;
	}
	store_if_changed(&node_shared->log_first, rlog_first_index(w->log));
	store_if_changed(&node_shared->raft_commit, raft_commit_index(w->raft));
	store_if_changed(&node_shared->durable_commit, w->committed);
	store_if_changed(&node_shared->raft_term, raft_term(w->raft));
}

/* Tell sessions whether we reach a majority. After a loss they take it for an election for a while. */
void
status_quorum(Worker *w)
{
	bool		has_quorum = raft_has_quorum(w->raft, w->now_us);

	if (has_quorum == member_may(NEED_MAJORITY))
		return;
	if (!has_quorum)
		member_note_quorum_lost(w->now_us + NO_QUORUM_TIMEOUTS * INT64CONST(1000) * quorum_election_timeout_ms);
	member_set_quorum(has_quorum);
	w->status_dirty = true;
}

static MemberPhase
phase_of_worker(const Worker *w)
{
	if (w->state != WORKER_HALTED)
		return w->state == WORKER_RUNNING ? PHASE_RUNNING : PHASE_ALONE;
	if (w->halt_cause == CAUSE_HISTORY_SPLIT || w->halt_cause == CAUSE_CONTRADICTION)
		return PHASE_FENCED;
	return w->halt_cause == CAUSE_REMOVAL ? PHASE_REMOVED : PHASE_STOPPED;
}

static const char *
role_name(const Worker *w)
{
	const RaftMember *self;

	if (w->state != WORKER_RUNNING)
		return member_phase_role(phase_of_worker(w));
	if (history_is_outvoted(w))
		return "fenced";
	switch (raft_role(w->raft))
	{
		case RAFT_LEADER:
			return "leader";
		case RAFT_CANDIDATE:
		case RAFT_PRECANDIDATE:
			return "candidate";
		default:
			break;
	}
	self = raft_conf_find(raft_conf(w->raft), w->id);
	return self == NULL || (!self->voter && !self->voter_outgoing) ? "learner" : "follower";
}

/* The gravest trouble, in NODE_DETAIL_LEN bytes. */
static MemberCauses
describe_trouble(const Worker *w, char *detail)
{
	MemberCauses causes = w->detail_causes;

	strlcpy(detail, w->detail, NODE_DETAIL_LEN);
	if (w->state != WORKER_RUNNING)
		return w->state == WORKER_HALTED ? causes | w->halt_cause : causes;
	if (history_describe_split(w, detail))
		return CAUSE_HISTORY_SPLIT;
	if (detail[0] == '\0' && other_version_describe_peer(w, detail))
		return causes;
	for (const PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
	{
		const RaftMember *m = raft_conf_find(raft_conf(w->raft), peer->id);
		Size		len = strlen(detail);

		if (m == NULL || peer->refusal[0] == '\0')
			continue;
		snprintf(detail + len, NODE_DETAIL_LEN - len, "%sauthentication with member \"%s\" fails: %s",
				 len > 0 ? "; " : "", m->name, peer->refusal);
		return causes | CAUSE_AUTHENTICATION;
	}
	return causes;
}

/* Report the fullest file system. */
static void
report_disk(NodeReport *report)
{
	for (int i = 0; i < lengthof(written_to); i++)
	{
		struct statvfs fs;

		if (statvfs(written_to[i], &fs) != 0 || fs.f_blocks == 0)
			continue;
		if (report->disk_size != 0 &&
			(double) fs.f_bavail / fs.f_blocks >= (double) report->disk_free / report->disk_size)
			continue;
		report->disk_free = (uint64) fs.f_bavail * fs.f_frsize;
		report->disk_size = (uint64) fs.f_blocks * fs.f_frsize;
	}
}

/* This member's own report, when a new one is due. */
void
status_report(Worker *w)
{
	const RaftConf *conf = raft_conf(w->raft);
	NodeReport *report = &w->report;
	const char *apply = node_shared->apply_detail;
	char		detail[NODE_DETAIL_LEN] = MEMBER_HANGS_TEXT;
	Size		len = 0;

	if (w->now_us < w->report_us)
		return;
	w->report_us = w->now_us + WORKER_PING_US;
	memset(report, 0, sizeof(*report));
	report->server_version = COMPAT_SERVER_VERSION;
	report->catalog_version = published_catalog_version();
	report->cluster_version = published_cluster_version();
	report->sends_clear_text = node_sends_clear_text();
	report->certificate_expires = w->certificate_expires;
	strlcpy(report->certificate_trouble, w->certificate_trouble, sizeof(report->certificate_trouble));
	report->exposed = w->exposed;
	report->clock_fenced = clock_is_fenced(NULL, 0);
	report->clock_offset_us = clock_offset_us();
	report->max_prepared = (uint32) max_prepared_xacts;
#ifdef USE_LZ4
	report->has_lz4 = true;
#endif
	report->failed_prepares = prepared_sum().nfailed;
	report->log_awaits_tables = w->tablesync_offered != 0;
	report->writer_since = writer_since();
	report_disk(report);
	full_disk_fill_report(w, report);
	report->worker_shortage_s = worker_slots_shortage_s();
	FEATURES_CALL(fill_report, report);
	for (int i = 0; i < conf->nmembers && len < sizeof(report->not_reached) - 1; i++)
		if (conf->members[i].id != w->id && !peer_is_up(w, conf->members[i].id))
			len += snprintf(report->not_reached + len, sizeof(report->not_reached) - len, "%s%s",
							len > 0 ? ", " : "", conf->members[i].name);
	if (!member_is(MEMBER_HANGING) ||
		(io_busy_since_us() == PG_INT64_MAX && wal_responsive_us(w->now_us) == w->now_us))
		report->causes |= describe_trouble(w, detail);
	else
		report->causes |= CAUSE_HANG;
	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	strlcpy(report->failing_job, node_shared->failing_jobs[node_shared->failing_jobs[0][0] == '\0'], sizeof(report->failing_job));
	report->causes |= member_causes(CAUSES_OF_APPLY_WORKER) | CAUSES_ARE_STATED;
	snprintf(report->detail, sizeof(report->detail), "%s%s%s", detail,
			 detail[0] != '\0' && apply[0] != '\0' ? "; " : "", apply);
	LWLockRelease(node_shared->status_lock);
	if (report->detail[0] == '\0')
		strlcpy(report->detail, version_advice(), sizeof(report->detail));
}

static void
fill_member(Worker *w, const RaftMember *m, NodeMemberStatus *to)
{
	TpPeerStats stats;
	char		socket_dir[NODE_ADDRESS_LEN];
	RaftPeerStatus progress;
	PeerInfo   *peer;

	memset(to, 0, sizeof(*to));
	strlcpy(to->name, m->name, sizeof(to->name));
	strlcpy(to->address, m->address, sizeof(to->address));
	to->id = m->id;
	to->kind = m->kind;
	to->priority = m->priority;
	strlcpy(to->zone, m->zone, sizeof(to->zone));
	to->is_learner = !m->voter;
	to->is_leader = raft_leader(w->raft) == m->id;
	if (m->id == w->id)
	{
		strlcpy(to->version, library_version_text(), sizeof(to->version));
		to->reachable = true;
		to->last_contact = GetCurrentTimestamp();
		to->has_match = worker_leads(w);
		to->match_index = rlog_durable_index(w->log);
		to->report = w->report;
		to->is_behind = w->slow.own.is_behind;
		lag_of(w, node_applied_index(), w->now_us, &to->lag_bytes, &to->lag_us);
		tablesync_socket_dir(socket_dir, sizeof(socket_dir));
		strlcpy(to->sql.name, m->name, sizeof(to->sql.name));
		tablesync_sql_address(m->address, socket_dir, node_sql_role_ready() ? PostPortNumber : 0,
							  &w->sql_login, &to->sql);
		tp_own_ip(w->tp, to->ip, sizeof(to->ip));
		return;
	}
	if (tp_peer_stats(w->tp, m->id, &stats))
	{
		to->reachable = stats.state == TP_PEER_UP && stats.incoming && !history_is_split_from(m->id);
		if (stats.last_contact_us != 0)
			to->last_contact = GetCurrentTimestamp() -
				(node_monotonic_us() - stats.last_contact_us);
	}
	if (raft_peer_status(w->raft, m->id, &progress))
	{
		to->has_match = true;
		to->match_index = progress.match;
	}
	peer = peer_find(w, m->id);
	if (peer != NULL)
	{
		to->reachable &= !other_version_is_too_old(peer);
		to->has_applied = peer->has_applied;
		to->applied_index = peer->applied_index;
		to->report = peer->report;
		to->port_is_closed = peer->port_is_closed;
		to->is_behind = peer->backlog.is_behind;
		/* what it says is a second old at most, unless it has fallen silent */
		if (peer->has_applied)
			lag_of(w, peer->applied_index,
				   peer->up && w->now_us - peer->applied_us < 3 * WORKER_PING_US ? peer->applied_us : w->now_us,
				   &to->lag_bytes, &to->lag_us);
		to->stopped_index = peer->stopped_index;
		strlcpy(to->stopped_reason, peer->stopped_reason, sizeof(to->stopped_reason));
		strlcpy(to->version, peer->version, sizeof(to->version));
		strlcpy(to->sql.name, m->name, sizeof(to->sql.name));
		tablesync_sql_address(m->address, peer->socket_dir, peer->sql_port, &peer->sql_login, &to->sql);
		tp_peer_ip(w->tp, m->id, to->ip, sizeof(to->ip));
	}
}

/*
 * Call this at once when w->state has changed. The phase changes under
 * the same lock as the list of members, or a session could find itself on a
 * member without any others, and skip what it owes them.
 */
void
status_publish(Worker *w)
{
	NodeStatus *status = &node_shared->status;
	uint32		stopped = 0;

	w->status_dirty = false;
	w->status_us = w->now_us + STATUS_MIN_US;
	LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
	memcpy(&status->cluster_id, w->cluster_id, sizeof(status->cluster_id));
	strlcpy(status->role, role_name(w), sizeof(status->role));
	member_set_causes(CAUSES_OF_RAFT_WORKER, describe_trouble(w, status->detail));
	status->leader[0] = '\0';
	status->awaits_port = w->state == WORKER_RUNNING && !w->listening;
	if (w->state == WORKER_RUNNING)
	{
		const RaftConf *conf = raft_conf(w->raft);
		const RaftMember *leader = raft_conf_find(conf, raft_leader(w->raft));

		if (leader != NULL)
			strlcpy(status->leader, leader->name, sizeof(status->leader));
		status->conf_index = conf->index;
		status->nmembers = Min(conf->nmembers, NODE_MAX_MEMBERS);
		for (int i = 0; i < status->nmembers; i++)
		{
			const NodeMemberStatus *m = &status->members[i];

			fill_member(w, &conf->members[i], &status->members[i]);
			if (m->id != w->id && m->stopped_index != 0)
				stopped = hash_combine(stopped, m->id ^ (uint32) m->stopped_index) | 1;
		}
		/* They may be the only sources, and the configuration comes with the tables. */
		for (int i = 0; w->needs_tablesync && i < w->npeers && status->nmembers < NODE_MAX_MEMBERS; i++)
			if (newcomer_find(w, w->peers[i].id) != NULL)
				fill_member(w, &w->peers[i].announced, &status->members[status->nmembers++]);
	}
	else if (w->state == WORKER_ALONE)
		status->nmembers = 0;
	member_set_has_others(status->nmembers > 1);
	member_enter(phase_of_worker(w));
	LWLockRelease(node_shared->status_lock);
	pg_atomic_write_u32(&node_shared->peers_stopped, stopped);
}

/* At startup, report a forced cluster for as long as it has one member. */
void
force_show(Worker *w)
{
	ForcedFile	file;

	w->forced_shown = false;
	if (raft_conf(w->raft)->nmembers != 1 || w->default_detail[0] != '\0')
		return;
	if (!small_file_get(FORCED_FILE, FORCED_MAGIC, &file, sizeof(file)) ||
		memcmp(file.cluster_id, w->cluster_id, sizeof(file.cluster_id)) != 0)
		return;
	file.detail[sizeof(file.detail) - 1] = '\0';
	strlcpy(w->default_detail, file.detail, sizeof(w->default_detail));
	w->forced_shown = true;
	worker_set_detail(w, "");
}

/* The configuration changed. */
void
force_review(Worker *w)
{
	if (!w->forced_shown || raft_conf(w->raft)->nmembers == 1)
		return;
	w->forced_shown = false;
	w->default_detail[0] = '\0';
	worker_set_detail(w, "");
}
