/*-------------------------------------------------------------------------
 *
 * open.c
 *		Opening the log and starting the consensus core.
 *
 * worker_open() is idempotent. It leaves the worker in WORKER_ALONE if there
 * is no log, WORKER_RUNNING, or WORKER_HALTED, with the reason in
 * quorum.status. Unsuitable settings halt the worker, and a configuration
 * reload retries.
 *
 * At startup we read the last WORKER_FEED_ENTRIES entries to rebuild the
 * certification map and the recent transaction ids, and every configuration
 * after the saved one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "node/timeouts.h"

#include "lib/wait_point.h"
#include "node/own_address.h"
#include "node/plain_text.h"
#include "node/raft_worker/worker.h"
#include "node/readindex.h"

#define LISTEN_RETRY_US		INT64CONST(1000000)

/* Members rely on each other's value, so a longer one needs a new cluster version. */
#define SHORT_LEASE_US		INT64CONST(250000)

/* ---------- settings ---------- */

static void
core_config(const Worker *w, RaftConfig *config)
{
	raft_config_default(config);
	config->heartbeat_interval_us = (int64) quorum_heartbeat_interval_ms * 1000;
	config->election_timeout_us =
		election_timeout_us();
	config->lease_reads = quorum_leader_lease || w->leases_for_writer;
	config->lease_us = Max(SHORT_LEASE_US, quorum_leader_lease ? election_timeout_us() : 0);
	config->early_commit = true;
	config->id = w->id;
	memcpy(config->instance, w->instance, sizeof(config->instance));
}

/* Has the core ask for leases for as long as the one writer's strong reads want them. */
void
worker_review_lease(Worker *w)
{
	const bool	is_wanted = w->now_us < (int64) pg_atomic_read_u64(&node_reads->lease_wanted_us);
	RaftConfig	config;

	if (is_wanted == w->leases_for_writer)
		return;
	w->leases_for_writer = is_wanted;
	core_config(w, &config);
	raft_set_config(w->raft, &config);
}

/* The configuration files were read again. */
void
worker_configure(Worker *w)
{
	char		error[TP_TEXT_LEN];
	RaftConfig	config;

	discover_configure();
	exposure_configure();
	if (w->state == WORKER_HALTED)
	{
		worker_open(w);
		return;
	}
	if (w->state != WORKER_RUNNING)
		return;
	if (!credentials_reload(w, error))
	{
		worker_halt(w, CAUSE_FAILURE, 0, "%s", error);
		return;
	}
	core_config(w, &config);
	raft_set_config(w->raft, &config);
}

/* ---------- listening ---------- */

static void
open_listened(void *user, TpListenStatus status, const char *error)
{
	Worker	   *w = user;

	if (status == TP_LISTEN_OK)
	{
		if (w->listen_logged)
			ereport(LOG, (errmsg("listening for members on \"%s\"", quorum_listen_address)));
		if (w->listen_logged)
			worker_set_detail(w, "");
		w->listening = w->status_dirty = true;
		w->listening_us = w->now_us;
		w->listen_logged = false;
		return;
	}
	w->listening = false;
	w->listen_retry_us = w->now_us + LISTEN_RETRY_US;
	if (!w->listen_logged)
	{
		char		detail[NODE_DETAIL_LEN];

		snprintf(detail, sizeof(detail), "could not listen on %s \"%s\": %.120s",
				 strcmp(quorum_listen_address, quorum_address) == 0 ? "quorum.address" : "address", quorum_listen_address, error);
		if (status == TP_LISTEN_IN_USE && atoi(strrchr(quorum_listen_address, ':') + 1) == PostPortNumber)
			snprintf(detail, sizeof(detail), "could not listen on \"%s\": that is the port for SQL, and members need another, such as %d",
					 quorum_listen_address, DEFAULT_PEER_PORT);
		ereport(LOG,
				(errmsg("%s", detail),
				 errdetail("This member cannot be reached by the others; it keeps retrying.")));
		worker_set_detail(w, detail);
	}
	w->listen_logged = true;
}

void
worker_listen(Worker *w)
{
	w->listen_retry_us = w->now_us + 10 * LISTEN_RETRY_US;
	tp_listen(w->tp, quorum_listen_address, open_listened);
}

/* ---------- what is on disk ---------- */

/* False: w is halted. */
static bool
read_entry(Worker *w, uint64 index, uint64 last, RlogRecord *rec)
{
	char		error[RLOG_ERROR_LEN] = "";
	RlogStatus	status = rlog_reader_get(w->reader, index, last, rec, error);

	if (status != RLOG_OK)
		worker_halt(w, worker_cause_of_log(status), 0,
					"entry " UINT64_FORMAT " of the log cannot be read: %s", index, error);
	return status == RLOG_OK;
}

/* Decode a configuration from the log. False: w is halted. */
static bool
read_conf(Worker *w, const void *data, size_t len, uint64 index, RaftConf *conf)
{
	if (!raft_conf_decode(data, len, conf))
	{
		worker_halt_unreadable(w, "the configuration in the log", raft_conf_examine(data, len));
		return false;
	}
	conf->index = index;
	return true;
}

/* Configurations in the log above the saved one. False: w is halted. */
static bool
load_confs(Worker *w, uint64 as_of, RaftConf **confs, size_t *nconfs)
{
	const uint64_t *indexes;
	size_t		n = rlog_watched(w->log, &indexes);
	uint64		last = rlog_last_index(w->log);

	*nconfs = 0;
	*confs = calloc(n + 1, sizeof(RaftConf));
	for (size_t i = 0; i < n && *confs != NULL; i++)
	{
		RlogRecord	rec;

		if (indexes[i] <= as_of)
			continue;
		if (!read_entry(w, indexes[i], last, &rec) ||
			!read_conf(w, rec.data, rec.len, rec.index, &(*confs)[*nconfs]))
			return false;
		(*nconfs)++;
	}
	return *confs != NULL;
}

/* Pass the tail of the log to the entry kinds and to the proposals in flight. */
static bool
feed_tail(Worker *w)
{
	uint64		last = rlog_last_index(w->log);
	uint64		first = rlog_first_index(w->log);

	if (last >= WORKER_FEED_ENTRIES)
		first = Max(first, last - WORKER_FEED_ENTRIES + 1);
	xact_status_truncated(w, 1);
	KINDS_CALL(restarted, w, first);
	w->rows_index = first - 1;
	for (uint64 i = first; i <= last; i++)
	{
		RlogRecord	rec;
		RaftXactId	xact_id;
		RaftTimestamp timestamp;

		if (!read_entry(w, i, last, &rec))
			return false;
		if (rec.type > RAFT_ENTRY_CONF)
		{
			worker_halt_unreadable(w, "an entry of the log", FORMAT_NEWER);
			return false;
		}
		memcpy(&xact_id, rec.xact_id, sizeof(xact_id));
		memcpy(&timestamp, rec.timestamp, sizeof(timestamp));
		ready_note_appended(w, i, xact_id, timestamp, rec.type, rec.data, rec.len, NULL);
		if ((i & 1023) == 0)
			CHECK_FOR_INTERRUPTS();
	}
	return true;
}

/* idle_detail is what to show if there is no log, and verdict says of which version that speaks. */
static bool
open_log(Worker *w, FormatVerdict verdict, const char *idle_detail)
{
	RlogOptions options = {.watch_type = RAFT_ENTRY_CONF};
	char		notice[RLOG_ERROR_LEN] = "";
	char		error[RLOG_ERROR_LEN] = "";
	RlogStatus	status;

	status = rlog_open(rlog_env_posix(), NODE_LOG_DIRECTORY, &options, &w->log, notice, error);
	member_set_log_missing(status == RLOG_NOT_FOUND && former_member_own_id() != 0);
	if (status == RLOG_NOT_FOUND)
	{
		w->state = WORKER_ALONE;
		w->retry_open_us = 0;
		worker_set_trouble(w, verdict != FORMAT_OK ? member_cause_of_format(verdict) : 0,
						   settings_rejected() != NULL ? settings_rejected() : idle_detail);
		status_publish(w);
		return false;
	}
	if (status == RLOG_DAMAGED)
	{
		if (log_recovery_open(w, &options, error) != RLOG_OK)
			return false;
	}
	else if (status != RLOG_OK)
	{
		w->log = NULL;
		worker_halt(w, worker_cause_of_log(status), status == RLOG_NEWER ? 0 : 2 * USECS_PER_SEC,
					"the log cannot be opened: %s", error);
		return false;
	}
	if (notice[0] != '\0')
		ereport(LOG, (errmsg("%s", notice)));
	status = rlog_reader_open(rlog_env_posix(), NODE_LOG_DIRECTORY, &w->reader, error);
	if (status != RLOG_OK)
	{
		w->reader = NULL;
		worker_halt(w, CAUSE_FAILURE, 2 * INT64CONST(1000000), "the log cannot be read: %s", error);
		return false;
	}
	return true;
}

static bool
create_core(Worker *w)
{
	RaftConfig	config;
	RaftDisk	disk;
	RaftConf   *confs = NULL;
	const void *saved;
	const RlogTermRun *runs;
	RaftTermRun *own_runs;
	size_t		len;
	uint64_t	as_of = 0;
	RaftStatus	status = RAFT_NO_MEMORY;

	memset(&disk, 0, sizeof(disk));
	core_config(w, &config);

	rlog_hard_state(w->log, &disk.hard.term, &disk.hard.vote, &disk.hard.commit);
	disk.first_index = rlog_first_index(w->log);
	disk.prev_term = rlog_prev_term(w->log);
	disk.last_index = rlog_last_index(w->log);
	disk.nonvoting_until = rlog_nonvoting_until(w->log);
	saved = rlog_conf(w->log, &len, &as_of);
	if (saved == NULL)
	{
		worker_halt(w, CAUSE_FAILURE, 0, "the log's metadata holds no configuration");
		return false;
	}
	if (!read_conf(w, saved, len, as_of, &disk.conf))
		return false;
	disk.nruns = rlog_term_runs(w->log, &runs);
	own_runs = malloc(sizeof(RaftTermRun) * (disk.nruns + 1));
	for (size_t i = 0; own_runs != NULL && i < disk.nruns; i++)
		own_runs[i] = (RaftTermRun)
	{
		runs[i].first_index, runs[i].term
	};
	disk.runs = own_runs;
	if (own_runs != NULL && load_confs(w, as_of, &confs, &disk.nconfs))
	{
		disk.confs = confs;
		status = raft_create(&config, &disk, w->now_us, worker_entropy(w), &w->raft);
	}
	free(own_runs);
	free(confs);
	if (w->state == WORKER_HALTED && w->log == NULL)
		return false;
	if (status != RAFT_OK)
	{
		w->raft = NULL;
		if (status == RAFT_FENCED)
			worker_halt(w, CAUSE_CONTRADICTION, 0,
						"the log contradicts itself: it ends with entry " UINT64_FORMAT
						", entries up to " UINT64_FORMAT " were committed",
						(uint64) disk.last_index, (uint64) disk.hard.commit);
		else
			worker_halt(w, CAUSE_FAILURE, 2 * INT64CONST(1000000), "out of memory");
		return false;
	}
	w->noted_commit = w->committed = Min(raft_commit_index(w->raft), disk.last_index);
	return true;
}

/* Do the settings allow this member to participate? */
static bool
settings_are_usable(Worker *w)
{
	const RaftMember *self = raft_conf_find(raft_conf(w->raft), w->id);

	if (self != NULL && strcmp(self->name, quorum_node_name) != 0)
	{
		worker_halt(w, CAUSE_FAILURE, 0,
					"quorum.node_name is \"%s\", but the cluster knows this member as \"%s\"",
					quorum_node_name, self->name);
		return false;
	}
	return true;
}

/*
 * Is this a copy of a member's data directory, or was the member renamed? We
 * do not consult the log, which may be torn if it was copied while in use.
 */
static bool
is_copy(Worker *w)
{
	FormerMember member;

	if (!former_member_read(&member) || access(NODE_LOG_DIRECTORY, F_OK) != 0 ||
		(!member.is_copy && strcmp(member.name, quorum_node_name) == 0))
		return false;
	memcpy(w->cluster_id, member.cluster_id, sizeof(w->cluster_id));
	w->id = member.id;
	pg_atomic_write_u32(&node_shared->id, w->id);
	worker_halt(w, CAUSE_COPY, 0,
				"this data directory is that of member \"%s\", or a copy of it, and quorum.node_name is \"%s\": quorum.join_cluster makes it a new member, quorum.force_new_cluster the first one of a new cluster",
				member.name, quorum_node_name);
	w->may_join_again = true;
	return true;
}

void
worker_set_identity(Worker *w)
{
	TpIdentity	self;

	memset(&self, 0, sizeof(self));
	memcpy(self.cluster_id, w->cluster_id, sizeof(self.cluster_id));
	memcpy(self.instance_id, w->instance, sizeof(self.instance_id));
	self.member_id = w->id;
	strlcpy(self.name, quorum_node_name, sizeof(self.name));
	tp_set_identity(w->tp, &self);

	/* A server without a cluster may be about to join one of the last release. */
	tp_allow_plain(w->tp, w->state == WORKER_ALONE || !plain_text_has_ended());
}

void
worker_open(Worker *w)
{
	const RlogIdentity *identity;
	char		error[TP_TEXT_LEN];
	char		reason[NODE_DETAIL_LEN];
	FormatVerdict verdict;

	Assert(w->raft == NULL && w->log == NULL);
	if (w->join != NULL)
		return;					/* it has our identity now, and opens the log
								 * when it ends */
	w->state = WORKER_HALTED;
	w->retry_open_us = 0;
	w->may_join_again = false;
	if (w->log_failed)
		return;					/* a failed sync cannot be trusted until a
								 * restart */
	verdict = other_version_check_files(reason);
	if (verdict != FORMAT_OK && file_exists(NODE_LOG_DIRECTORY))
	{
		worker_halt(w, member_cause_of_format(verdict), 0, "%s", reason);
		return;
	}
	if (settings_rejected() != NULL && file_exists(NODE_LOG_DIRECTORY))
	{
		worker_halt(w, CAUSE_FAILURE, 0, "%s", settings_rejected());
		return;
	}
	WAIT_POINT("log-opening");
	if (is_copy(w) || !open_log(w, verdict, reason))
		return;
	identity = rlog_identity(w->log);
	memcpy(w->cluster_id, identity->cluster_id, sizeof(w->cluster_id));
	memcpy(w->instance, identity->instance_id, sizeof(w->instance));
	w->id = identity->node_id;
	pg_atomic_write_u32(&node_shared->id, w->id);
	if (file_exists(WORKER_REMOVED_FILE))
	{
		worker_halt(w, CAUSE_REMOVAL, 0, "this member was removed from its cluster");
		w->may_join_again = true;
		return;
	}
	if (!credentials_load(w, error))
	{
		worker_halt(w, CAUSE_FAILURE, 0, "%s", error);
		return;
	}
	if (!create_core(w) || !settings_are_usable(w) || !tablesync_open(w))
		return;

	/*
	 * Increment once per server start; a restarted worker keeps the id
	 * counter.
	 */
	if (pg_atomic_read_u32(&node_shared->incarnation) == 0)
		pg_atomic_write_u32(&node_shared->incarnation, incarnation_start());
	if (!feed_tail(w))
		return;

	w->state = WORKER_RUNNING;
	w->last_at_open = rlog_last_index(w->log);
	w->tables_checked = w->tablesync_marked;	/* they are replaced anyway */
	if (node_sends_clear_text())
		ereport(WARNING,
				(errmsg("rows can cross the network unencrypted: "
						"the cluster's version is below 1.4, and quorum.ssl is off"),
				 errhint("Upgrade all members.")));
	former_member_write(w);
	node_kind_publish(raft_conf_find(raft_conf(w->raft), w->id));
	w->deadline_us = w->now_us;
	raft_set_term_floor(w->raft, seconds_since_2020());
	w->nonvoting_until_us = 0;
	foreach_voter(m, raft_conf(w->raft))
		if (m->id != w->id)
			w->nonvoting_until_us = w->now_us + election_timeout_us();
	w->conf_dirty = true;
	w->health = RLOG_OK;
	w->announce_us = 0;
	w->listen_logged = false;
	worker_set_detail(w, "");
	log_recovery_begin(w);
	force_show(w);
	clock_set_node(w->id);
	worker_set_identity(w);
	readmission_load();
	history_load(w->cluster_id);
	peer_sync(w);
	worker_listen(w);
	status_progress(w);
	node_log_opened(rlog_last_index(w->log));
	member_note_responsive(node_monotonic_us());
	status_publish(w);

	/* alone: there is no session to wait for */
	if (w->nonvoting_until_us == 0)
		raft_campaign(w->raft, w->now_us);
	w->status_dirty = true;
	w->status_us = 0;
	ereport(LOG,
			(errmsg("member %u of the cluster starts with entries " UINT64_FORMAT " to " UINT64_FORMAT
					" in its log", w->id,
					(uint64) rlog_first_index(w->log), (uint64) rlog_last_index(w->log))));
	WAIT_POINT("log-opened");
}

/*
 * Save the committed configuration, so that startup need only scan beyond it.
 */
RlogStatus
worker_save_conf(Worker *w)
{
	RaftBuf    *buf = raft_conf_encode(raft_committed_conf(w->raft));
	RlogStatus	status;

	if (buf == NULL)
		return RLOG_NO_MEMORY;
	status = rlog_set_conf(w->log, buf->data, buf->len, raft_committed_conf(w->raft)->index);
	if (status == RLOG_OK)
		w->batch.writes = true;
	raft_buf_unref(buf);
	return status;
}
