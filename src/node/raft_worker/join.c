/*-------------------------------------------------------------------------
 *
 * join.c
 *		How a server becomes a member: by creating a cluster or joining one.
 *
 * Joining: the new server asks a member, which redirects it to the leader; the
 * leader adds it as a learner and answers with the cluster's id, the new
 * member's id and the configuration. Then the new server creates its log and
 * starts. The instance id is made durable before the first request, so that a
 * server that asks again after a crash may take the place of the learner that
 * was added for it.
 *
 * Files, and what a crash leaves
 *		pg_quorum/instance	16 bytes, written once, before anything else
 *		pg_quorum/tablesync		the mark (tablesync_state.c): this server's tables are not what the
 *							log begins with. Alone it means nothing, and is written
 *							again by the next try
 *		pg_quorum/log.new	a log being made; removed when seen at the next try
 *		pg_quorum/log		renamed from it when complete with its configuration:
 *							from then on this server is a member
 * For a server that was a member before: former_member.c.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "node/timeouts.h"
#include "storage/fd.h"

#include "lib/disk_reserve.h"
#include "lib/small_file.h"
#include "node/plain_text.h"
#include "node/raft_worker/secret_file.h"
#include "node/raft_worker/worker.h"

#define NEW_LOG_DIRECTORY	NODE_DIRECTORY "/log.new"
#define KIND_NOT_STORED		"could not record the kind of this member: %s"
#define LOG_NOT_CREATED		"the log could not be created: %.200s"
#define JOIN_NEEDS_UPGRADE \
	"the cluster runs a newer version of pg_quorum, %s: install that on this server, " \
	"stop it, and run \"pg_quorum upgrade -D DIRECTORY\""
#define RETRY_US			INT64CONST(200000)

typedef struct JoinOp
{
	int			procno;
	RaftXactId	xact_id;
	bool		replace;
	int			kind;			/* may be MEMBER_KIND_AUTO in a probe */
	bool		probe;			/* only identify the server */
	bool		was_member;		/* was a member, or is a copy of one: its
								 * cluster */
	uint8		former_cluster[16];
	RaftTermRun last_term;		/* of its tables */
	char		seed[NODE_ADDRESS_LEN]; /* the user's */
	char		address[NODE_ADDRESS_LEN];	/* where to ask now */
	bool		waiting;		/* a request is in progress */
	int64		again_us;
	int64		deadline_us;
	uint8		secret[TP_SECRET_MAX_BYTES];	/* from the join token */
	Size		secret_len;		/* 0 if there is none */
	NodeTicket	ticket;			/* from the join token, too */
	uint32		former_id;

	/* the last answer */
	bool		answered;
	TpRefusal	status;
	char		error[TP_TEXT_LEN];
	uint8	   *reply;
	Size		reply_len;
	const uint8 *conf;			/* follows the reply's fields */
} JoinOp;

/* ---------- on disk ---------- */

/*
 * Makes the changes to a log durable if their status is RLOG_OK, and closes the log. On failure,
 * error gets the log's own reason if it has one.
 */
bool
log_finish_change(Rlog *log, RlogStatus status, char *error)
{
	RlogIo	   *io;
	const char *text = NULL;

	if (status == RLOG_OK && (io = rlog_io_begin(log)) != NULL)
	{
		rlog_io_run(io);
		status = rlog_io_done(log, io);
	}
	if (status != RLOG_OK && rlog_health(log, &text) != RLOG_OK && text != NULL)
		strlcpy(error, text, RLOG_ERROR_LEN);
	rlog_close(log);
	return status == RLOG_OK;
}

/* behind: the tables' applied index in a former cluster, or 0 */
static bool
save_first_conf(const RaftConf *conf, uint64 behind, char *error)
{
	RaftBuf    *buf;
	Rlog	   *log;
	RlogStatus	status;

	if (!log_open_aside(NEW_LOG_DIRECTORY, false, &log, error))
		return false;
	strlcpy(error, "out of memory", RLOG_ERROR_LEN);
	status = RLOG_NO_MEMORY;
	buf = raft_conf_encode(conf);
	if (buf != NULL)
		status = behind == 0 ? RLOG_OK : rlog_reset(log, behind, 1);
	if (status == RLOG_OK)
		status = rlog_set_conf(log, buf->data, buf->len, behind);
	raft_buf_unref(buf);
	return log_finish_change(log, status, error);
}

static bool
create_new_log(const RlogIdentity *identity, char *reason)
{
	RlogOptions options = {.watch_type = RAFT_ENTRY_CONF};

	if (access(NEW_LOG_DIRECTORY, F_OK) != 0 || rmtree(NEW_LOG_DIRECTORY, true))
		return rlog_create(rlog_env_posix(), NEW_LOG_DIRECTORY, &options, identity, reason) == RLOG_OK;
	snprintf(reason, RLOG_ERROR_LEN, "could not remove directory \"%s\"", NEW_LOG_DIRECTORY);
	return false;
}

/* Each request that is granted uses up a member id, so we make none that we know to be in vain. */
static bool
can_make_log(char *reason)
{
	RlogIdentity trial = {.node_id = 1};
	bool		can = create_new_log(&trial, reason);

	if (access(NEW_LOG_DIRECTORY, F_OK) == 0)
		(void) rmtree(NEW_LOG_DIRECTORY, true);
	return can;
}

/* Create the log of a new member, atomically. */
static bool
make_log(const RlogIdentity *identity, const RaftConf *conf, uint64 behind, bool was_member, char *error)
{
	char		reason[RLOG_ERROR_LEN] = "";

	if (create_new_log(identity, reason) && save_first_conf(conf, behind, reason))
	{
		if (!was_member)
			former_member_forget(); /* of a copy that lacks the log */
		if (was_member ? former_member_swap() : rename(NEW_LOG_DIRECTORY, NODE_LOG_DIRECTORY) == 0)
		{
			fsync_fname(NODE_DIRECTORY, true);
			return true;
		}
		snprintf(reason, sizeof(reason), "could not rename \"%s\": %s",
				 NEW_LOG_DIRECTORY, strerror(errno));
	}
	snprintf(error, NODE_DETAIL_LEN, LOG_NOT_CREATED, reason);
	return false;
}

/* ---------- what both ways have in common ---------- */

/* May this server become a member now? If not, sends the session an error. */
static bool
join_ready(Worker *w, int procno, RaftXactId xact_id, bool founds)
{
	char		error[NODE_DETAIL_LEN];

	if (w->state == WORKER_RUNNING)
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this server is a member of a cluster already");
	else if (w->state == WORKER_HALTED && (founds || !w->may_join_again))
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this server is, or was, a member of a cluster: %s", w->detail);
	else if (settings_rejected() != NULL)
		answer_request(w, procno, xact_id, ERRCODE_CONFIG_FILE_ERROR, "%s", settings_rejected());
	else if (w->join != NULL)
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_IN_USE,
					   "this server is already joining a cluster");
	else if (other_version_check_files(error) != FORMAT_OK ||
			 !instance_get(w->state == WORKER_HALTED ? INSTANCE_NEW_FILE : INSTANCE_FILE,
						   w->instance, error))
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE, "%s", error);
	else
		return true;
	return false;
}

/* The log exists: start participating. */
void
begin_membership(Worker *w, int procno, RaftXactId xact_id)
{
	worker_open(w);
	if (w->state == WORKER_RUNNING)
		answer_request(w, procno, xact_id, 0, "%s", "");
	else
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "%s", w->detail);
}

/* ---------- founding ---------- */

/* Draws a version 4 UUID. If that fails, sends the session an error. */
bool
draw_cluster_id(Worker *w, int procno, RaftXactId xact_id, uint8 *id)
{
	if (!pg_strong_random(id, sizeof(w->cluster_id)))
	{
		answer_request(w, procno, xact_id, ERRCODE_INTERNAL_ERROR, "could not get random bytes");
		return false;
	}
	id[6] = (id[6] & 0x0f) | 0x40;
	id[8] = (id[8] & 0x3f) | 0x80;
	return true;
}

/* Makes a configuration whose only member is this server. */
void
conf_of_founder(RaftConf *conf, uint32 id, const uint8 *instance)
{
	*conf = (RaftConf) {.next_id = id + 1,.nmembers = 1,.members = {{.id = id,.voter = true}}};
	memcpy(conf->members[0].instance, instance, RAFT_INSTANCE_LEN);
	strlcpy(conf->members[0].name, quorum_node_name, sizeof(conf->members[0].name));
	strlcpy(conf->members[0].address, quorum_address, sizeof(conf->members[0].address));
}

void
join_create_cluster(Worker *w, int procno, RaftXactId xact_id)
{
	RlogIdentity identity;
	RaftConf	conf;
	char		error[Max(TP_TEXT_LEN, NODE_DETAIL_LEN)];

	if (!join_ready(w, procno, xact_id, true))
		return;
	if (!node_kind_store(RAFT_KIND_DATA))	/* after a failed attempt to join */
	{
		answer_request(w, procno, xact_id, ERRCODE_IO_ERROR, KIND_NOT_STORED, strerror(errno));
		return;
	}
	if (!credentials_create(w, error))
	{
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE, "%s", error);
		return;
	}
	memset(&identity, 0, sizeof(identity));
	if (!draw_cluster_id(w, procno, xact_id, identity.cluster_id))
		return;
	memcpy(identity.instance_id, w->instance, sizeof(identity.instance_id));
	identity.node_id = 1;

	conf_of_founder(&conf, identity.node_id, w->instance);

	plain_text_set_ended(published_catalog_version() >= PGQ_V1_4);
	node_tablesync_mark_remove();	/* left by a failed attempt to join */
	node_unpublish_after(node_applied_index());	/* a member that had stopped may have dissolved its log */
	if (!make_log(&identity, &conf, pg_atomic_read_u64(&node_shared->applied_index), false, error))
	{
		answer_request(w, procno, xact_id, ERRCODE_IO_ERROR, "%s", error);
		return;
	}
	begin_membership(w, procno, xact_id);
}

/* ---------- the end ---------- */

/*
 * Dissolve the cluster: its only member leaves, or a former member drops the
 * extension. Renaming the log is the commit point. Files left by a crash after
 * that are ignored, and removed when the next log is created.
 */
void
join_dissolve(Worker *w, int procno, RaftXactId xact_id)
{
	static const char *const files[] = {
		INSTANCE_FILE, INSTANCE_NEW_FILE, INCARNATION_FILE, FORCED_FILE, PLAIN_TEXT_ENDED_FILE
	};

	if (w->state == WORKER_HALTED)
	{
		if (!join_ready(w, procno, xact_id, false))
			return;
	}
	else if (w->state != WORKER_RUNNING || !worker_leads(w) || raft_conf(w->raft)->nmembers != 1)
	{
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "only a member that is alone in its cluster can dissolve it");
		return;
	}
	worker_close(w);
	if (access(NEW_LOG_DIRECTORY, F_OK) == 0)
		(void) rmtree(NEW_LOG_DIRECTORY, true);
	/* first, or after a crash it would apply to the next cluster's log */
	(void) unlink(WORKER_REMOVED_FILE);
	if (rename(NODE_LOG_DIRECTORY, NEW_LOG_DIRECTORY) != 0 && errno != ENOENT)
	{
		int			failed = errno;

		worker_open(w);
		answer_request(w, procno, xact_id, ERRCODE_IO_ERROR, "could not rename directory \"%s\": %s",
					   NODE_LOG_DIRECTORY, strerror(failed));
		return;
	}
	fsync_fname(NODE_DIRECTORY, true);
	(void) rmtree(NEW_LOG_DIRECTORY, true);
	secret_files_remove();
	readmission_forget();
	history_forget();
	(void) disk_reserve_release();
	node_tablesync_mark_remove();
	former_member_forget();
	(void) node_kind_store(RAFT_KIND_DATA);
	for (int i = 0; i < lengthof(files); i++)
		small_file_remove(files[i]);
	if (member_set_dissolved())
		(void) small_file_write(NODE_DISSOLVED_FILE, NULL, "", 0);
	w->may_join_again = false;
	memset(w->cluster_id, 0, sizeof(w->cluster_id));
	w->id = 0;
	w->state = WORKER_ALONE;
	pg_atomic_fetch_add_u32(&node_shared->log_number, 1);
	pg_atomic_write_u32(&node_shared->id, 0);
	worker_set_detail(w, "");
	status_publish(w);
	ereport(LOG, (errmsg("this server no longer belongs to a cluster, its log was removed")));
	answer_request(w, procno, xact_id, 0, "%s", "");
}

/* ---------- joining: the new server ---------- */

static void
join_free(Worker *w)
{
	free(w->join->reply);
	explicit_bzero(w->join->secret, sizeof(w->join->secret));
	free(w->join);
	w->join = NULL;
}

/* There is no new log; return to the previous state. */
static void
join_end(Worker *w)
{
	join_free(w);
	if (w->state == WORKER_HALTED)
		worker_open(w);
}

/*
 * data: a NodeJoinRequest and what follows it. A probe only identifies the server and checks
 * whether the name is free: nothing changes.
 */
void
join_begin(Worker *w, int procno, RaftXactId xact_id, const char *data, Size len, bool probe)
{
	JoinOp	   *op;
	NodeJoinRequest request;
	const Size	head = sizeof(request);
	Size		address_len = len > head ? strnlen(data + head, len - head) : 0;
	FormerMember former;
	char		error[Max(TP_TEXT_LEN, RLOG_ERROR_LEN)];

	if (w->state == WORKER_ALONE && pg_atomic_read_u64(&node_shared->applied_index) != 0)
	{
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this server has replicated tables of a former cluster: they can only begin a new one, with quorum.force_new_cluster");
		return;
	}
	if (!join_ready(w, procno, xact_id, false))
		return;
	if (!probe && !can_make_log(error))
	{
		answer_request(w, procno, xact_id, ERRCODE_IO_ERROR, LOG_NOT_CREATED, error);
		return;
	}
	op = calloc(1, sizeof(JoinOp));
	if (op == NULL || address_len == 0 || address_len >= sizeof(op->seed) ||
		head + address_len + 1 > len || len - head - address_len - 1 > sizeof(op->secret))
	{
		free(op);
		answer_request(w, procno, xact_id, ERRCODE_INVALID_PARAMETER_VALUE, "invalid address or token");
		return;
	}
	op->secret_len = len - head - address_len - 1;
	memcpy(op->secret, data + head + address_len + 1, op->secret_len);
	if (!credentials_offer(w, op->secret, op->secret_len, error))
	{
		free(op);
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE, "%s", error);
		return;
	}
	op->procno = procno;
	op->xact_id = xact_id;
	op->probe = probe;
	memcpy(&request, data, head);
	op->replace = request.replace;
	op->kind = request.kind;
	if (op->kind == MEMBER_KIND_AUTO && member_is(MEMBER_WITNESS))
		op->kind = RAFT_KIND_WITNESS;
	op->ticket = request.ticket;
	op->last_term = request.last_term;
	memcpy(op->seed, data + head, address_len);
	strlcpy(op->address, op->seed, sizeof(op->address));
	op->deadline_us = w->now_us + ADMIN_PATIENCE_US;
	op->was_member = w->state == WORKER_HALTED;
	op->former_id = op->was_member && former_member_read(&former) ? former.id : 0;
	memcpy(op->former_cluster, w->cluster_id, sizeof(op->former_cluster));
	w->join = op;
	w->id = 0;
	memset(w->cluster_id, 0, sizeof(w->cluster_id));
	worker_set_identity(w);
}

static void
on_join_reply(void *arg, TpRefusal status, const char *error, TpMessage *msg)
{
	Worker	   *w = arg;
	JoinOp	   *op = w->join;

	if (op == NULL)
		return;
	op->waiting = false;
	op->answered = true;
	op->status = status;
	strlcpy(op->error, error ? error : "", sizeof(op->error));
	free(op->reply);
	op->reply = NULL;
	if (status == TP_ACCEPT && msg != NULL)
	{
		op->reply_len = msg->len;
		op->reply = tp_message_steal(msg);
	}
}

static void
join_ask(Worker *w, JoinOp *op)
{
	WireJoin	join;
	uint8		fields[WIRE_MAX_FIELDS];
	Size		len;

	memset(&join, 0, sizeof(join));
	join.version = WIRE_JOIN_VERSION;
	join.catalog_version = published_catalog_version();
	join.replace = op->replace;
	join.has_kind = op->kind != MEMBER_KIND_AUTO;
	join.kind = join.has_kind ? op->kind : RAFT_KIND_DATA;
	join.probe = op->probe;
	join.former_id = op->former_id;
	join.has_left = readmission_has_left(op->former_id);
	join.ticket = op->ticket;
	memcpy(join.instance, w->instance, sizeof(join.instance));
	strlcpy(join.name, quorum_node_name, sizeof(join.name));
	strlcpy(join.address, quorum_address, sizeof(join.address));
	op->answered = false;
	len = wire_encode(WIRE_JOIN, &join, fields);
	op->waiting = tp_request(w->tp, op->address, WIRE_JOIN, fields, len,
							 JOIN_REQUEST_TIMEOUT_MS, on_join_reply, w);
	if (!op->waiting)
	{
		op->answered = true;
		op->status = TP_REFUSED_INTERNAL;
		strlcpy(op->error, "the address cannot be used", sizeof(op->error));
	}
}

static void
try_again(Worker *w, JoinOp *op, const char *address)
{
	strlcpy(op->address, address, sizeof(op->address));
	op->again_us = w->now_us + RETRY_US;
	op->answered = false;
}

/* Have the tables of a former member entries that the cluster lacks? It has added us by entry conf_index. */
static bool
is_beyond_cluster(JoinOp *op, uint64 conf_index)
{
	/* Tables that do not know their term have no history to show it later. */
	return history_save_former(op->former_cluster, op->last_term) >= conf_index ||
		(op->last_term.term == 0 && node_applied_index() >= conf_index);
}

/* If not, sends the session an error. */
static bool
became_member(Worker *w, JoinOp *op, const WireJoinReply *reply)
{
	RlogIdentity identity;
	RaftConf	conf;
	char		error[Max(TP_TEXT_LEN, NODE_DETAIL_LEN)];

	memset(&identity, 0, sizeof(identity));
	memcpy(identity.cluster_id, reply->cluster_id, sizeof(identity.cluster_id));
	memcpy(identity.instance_id, w->instance, sizeof(identity.instance_id));
	identity.node_id = reply->id;
	if (raft_conf_examine(op->conf, op->reply + op->reply_len - op->conf) == FORMAT_NEWER)
		answer_request(w, op->procno, op->xact_id, ERRCODE_FEATURE_NOT_SUPPORTED,
					   "the configuration of the cluster was " WRITTEN_BY_NEWER);
	else if (reply->id == 0 ||
			 !raft_conf_decode(op->conf, op->reply + op->reply_len - op->conf, &conf) ||
			 raft_conf_find(&conf, reply->id) == NULL)
		answer_request(w, op->procno, op->xact_id, ERRCODE_PROTOCOL_VIOLATION,
					   "the answer of the cluster cannot be understood");
	else if (op->was_member && is_beyond_cluster(op, reply->conf_index))
		answer_request(w, op->procno, op->xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "the history has split: the tables of this server have commits that the cluster has gone on without; "
					   "dump them, and join with a new data directory and replace => true");
	else if (!node_kind_store(raft_conf_find(&conf, reply->id)->kind))
		answer_request(w, op->procno, op->xact_id, ERRCODE_IO_ERROR, KIND_NOT_STORED, strerror(errno));
	else
	{
		NodeTablesyncPoint wanted = {.index = reply->conf_index};

		/* the log is empty: nothing of it is committed here yet */
		conf.index = 0;
		plain_text_set_ended(reply->is_encrypted || (op->was_member && plain_text_has_ended()));
		if (!credentials_keep(op->secret, op->secret_len, error) ||
			!node_tablesync_mark_write(TABLESYNC_WANTED, &wanted, error) ||
			!make_log(&identity, &conf, 0, op->was_member, error))
			answer_request(w, op->procno, op->xact_id, ERRCODE_IO_ERROR, "%s", error);
		else
		{
			int			procno = op->procno;
			RaftXactId	xact_id = op->xact_id;

			join_free(w);
			begin_membership(w, procno, xact_id);
			return true;
		}
	}
	return false;
}

/* May this server join as the kind that the cluster has named? If not, sends the session an error. */
static bool
kind_fits(Worker *w, JoinOp *op, uint32 kind)
{
	if (kind > RAFT_KIND_READ_ONLY)
		answer_request(w, op->procno, op->xact_id, ERRCODE_FEATURE_NOT_SUPPORTED,
					   "the answer to the request to join was " WRITTEN_BY_NEWER);
	else if (node_applied_index() != 0 && member_is(MEMBER_WITNESS) != (kind == RAFT_KIND_WITNESS))
		answer_request(w, op->procno, op->xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this server %s; to join as a member of kind %s it needs a new data directory",
					   member_is(MEMBER_WITNESS) ? "was a witness" : "has the cluster's tables", member_kind_name(kind));
	else
		return true;
	return false;
}

static void
join_probed(Worker *w, JoinOp *op, const WireJoinReply *reply)
{
	NodeSqlAddress sql;

	if (!kind_fits(w, op, reply->kind))
		return;
	memset(&sql, 0, sizeof(sql));
	strlcpy(sql.name, reply->name, sizeof(sql.name));
	tablesync_sql_address(op->address, reply->socket_dir, reply->sql_port, &reply->sql_login, &sql);
	LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
	node_shared->probed = sql;
	LWLockRelease(node_shared->status_lock);
	answer_slot(op->procno, op->xact_id, NODE_COMMITTED, reply->kind, "");
}

static void
check_answer(Worker *w, JoinOp *op)
{
	WireJoinReply reply;

	if (op->status == TP_REFUSED_NOT_READY ||
		((op->status == TP_REFUSED_INTERNAL || op->status == TP_REFUSED_PLAIN) &&
		 strcmp(op->address, op->seed) != 0))
	{
		/*
		 * The leader we were redirected to may have changed; restart at the
		 * seed.
		 */
		try_again(w, op, op->seed);
		return;
	}
	if (op->status != TP_ACCEPT)
		answer_request(w, op->procno, op->xact_id, tp_is_authentication_failure(op->status) ?
					   ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION : ERRCODE_CONNECTION_FAILURE,
					   "could not join the cluster at \"%s\": %s", op->address,
					   op->error[0] ? op->error : tp_refusal_text(op->status));
	else if (op->reply == NULL ||
			 (op->conf = message_decode(wire_format(WIRE_JOIN_REPLY), op->reply, op->reply_len,
										&reply)) == NULL)
		answer_request(w, op->procno, op->xact_id, ERRCODE_PROTOCOL_VIOLATION,
					   "the answer of \"%s\" cannot be understood", op->address);
	else if (reply.sqlstate < 0)
	{
		try_again(w, op, reply.address[0] ? reply.address : op->seed);
		return;
	}
	else if (reply.sqlstate > 0)
		answer_request(w, op->procno, op->xact_id, reply.sqlstate, "%s", reply.message);
	else if (op->was_member &&
			 memcmp(reply.cluster_id, op->former_cluster, sizeof(reply.cluster_id)) != 0)
		answer_request(w, op->procno, op->xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "the replicated tables of this server belong to a different cluster than the one at \"%s\"; "
					   "to join that one it needs a new data directory", op->address);
	else if (op->probe)
		join_probed(w, op, &reply);
	else if (became_member(w, op, &reply))
		return;
	join_end(w);
}

void
join_run(Worker *w)
{
	JoinOp	   *op = w->join;

	if (op->answered)
	{
		check_answer(w, op);
		return;
	}
	if (op->waiting)
		return;
	if (w->now_us >= op->deadline_us)
	{
		answer_request(w, op->procno, op->xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "the cluster at \"%s\" has no leader that could add a member", op->seed);
		join_end(w);
		return;
	}
	if (w->now_us >= op->again_us)
		join_ask(w, op);
}

/* ---------- joining: the contacted member ---------- */

static bool
is_taken(Worker *w, const WireJoin *join)
{
	const RaftMember *m = member_by_name(raft_conf(w->raft), join->name);

	return m != NULL && !admin_has_added(w, m, join->instance);
}

/* Unless it has asked for one, a server takes the kind of the member that it replaces. */
static RaftMemberKind
kind_of_joiner(const Worker *w, const WireJoin *join)
{
	const RaftConf *conf = raft_conf(w->raft);
	RaftMemberKind kind = join->kind;

	for (uint32 i = 0; i < conf->nmembers && !join->has_kind; i++)
	{
		const RaftMember *m = &conf->members[i];

		if (strcmp(m->name, join->name) == 0)
			return m->kind;
		if (join->replace && pg_strcasecmp(m->address, join->address) == 0)
			kind = m->kind;
	}
	return kind;
}

/*
 * Answer any request of a library that cannot encrypt. Without STANDING_BUSY, a
 * server with quorum.peers would take the empty fields for facts about the cluster.
 */
void
join_refuse_plain(void *worker, uint64_t request)
{
	Worker	   *w = worker;
	uint8		fields[WIRE_MAX_FIELDS];
	WireJoinReply reply = {.sqlstate = ERRCODE_FEATURE_NOT_SUPPORTED,.standing = STANDING_BUSY};

	snprintf(reply.message, sizeof(reply.message), JOIN_NEEDS_UPGRADE, library_version_text());
	(void) tp_reply(w->tp, request, WIRE_JOIN_REPLY, fields,
					wire_encode(WIRE_JOIN_REPLY, &reply, fields));
}

/* Handle a join request. The peer's certificate was checked against `name`. */
void
join_request(Worker *w, uint64 request, const char *name, const WireJoin *join)
{
	uint8		fields[WIRE_MAX_FIELDS];
	WireJoinReply reply;

	memset(&reply, 0, sizeof(reply));
	reply.sqlstate = ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE;
	if (join->probe == WIRE_PROBE_STANDING)
		discover_answer(w, join, &reply);
	else if (w->raft == NULL || w->leaving)
		strlcpy(reply.message, "the contacted server takes no part in a cluster now",
				sizeof(reply.message));
	else if (join->version != WIRE_JOIN_VERSION)
		snprintf(reply.message, sizeof(reply.message),
				 "the request to join was %s than the cluster runs, which is %s",
				 join->version > WIRE_JOIN_VERSION ? WRITTEN_BY_NEWER : WRITTEN_BY_EARLIER, library_version_text());
	else if (join->catalog_version < PGQ_LAST_RELEASE)
	{
		reply.sqlstate = ERRCODE_FEATURE_NOT_SUPPORTED;
		snprintf(reply.message, sizeof(reply.message), JOIN_NEEDS_UPGRADE, library_version_text());
	}
	else if (join->catalog_version < published_cluster_version())
	{
		reply.sqlstate = ERRCODE_FEATURE_NOT_SUPPORTED;
		snprintf(reply.message, sizeof(reply.message),
				 "the cluster has a newer version of pg_quorum, " VERSION_FORMAT ": install that on this server, "
				 "restart it, and run ALTER EXTENSION pg_quorum UPDATE", VERSION_ARGS(published_cluster_version()));
	}
	else if (join->kind > RAFT_KIND_READ_ONLY)
		strlcpy(reply.message, "the request to join was " WRITTEN_BY_NEWER, sizeof(reply.message));
	else if (strcmp(join->name, name) != 0)
	{
		reply.sqlstate = ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION;
		strlcpy(reply.message, "a server can join under its own name only", sizeof(reply.message));
	}
	else if (!readmission_allows(w, join))
	{
		reply.sqlstate = ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION;
		snprintf(reply.message, sizeof(reply.message),
				 "server \"%s\" was removed from the cluster; to join again it needs a new token from quorum.join_token()",
				 join->name);
	}
	else if (join->probe != 0 && join->replace == 0 && is_taken(w, join))
	{
		reply.sqlstate = ERRCODE_DUPLICATE_OBJECT;
		snprintf(reply.message, sizeof(reply.message), JOIN_NAME_IS_TAKEN, join->name);
	}
	else if (join->probe != 0)
	{
		/*
		 * The joining server will log in next, so have it retry until that
		 * works.
		 */
		reply.sqlstate = node_sql_role_ready() ? 0 : -1;
		reply.kind = kind_of_joiner(w, join);
		join_introduce(w, &reply);
	}
	else if (join->name[0] == '\0' || !tp_address_valid(join->address))
	{
		reply.sqlstate = ERRCODE_INVALID_PARAMETER_VALUE;
		strlcpy(reply.message, "name or address of the new member cannot be used",
				sizeof(reply.message));
	}
	else
	{
		admin_add(w, request, join);
		return;
	}
	(void) tp_reply(w->tp, request, WIRE_JOIN_REPLY, fields, wire_encode(WIRE_JOIN_REPLY, &reply, fields));
}
