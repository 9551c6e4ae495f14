/*-------------------------------------------------------------------------
 *
 * receive.c
 *		Transport callbacks, and the pings that members exchange.
 *
 * Callbacks never throw or block. They pass messages to the core, or queue
 * them for later in the same loop iteration.
 *
 * A ping shows that its sender is alive, even if it is not the leader, and
 * carries its applied index, its wall clock (clock_peer_sample), and how much
 * committed log it knows the receiver to have had. The latter detects a data
 * directory restored from an old copy. If a peer reports that we once had more
 * than our log holds, we have lost acknowledged entries, and neither vote nor
 * campaign until they are back.
 *
 * We must learn this before casting a vote. So a member starts out non-voting,
 * until it has heard from every other voter and the apply worker has reported
 * the tables' index (check_applied), or for at most one election timeout.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "postmaster/postmaster.h"

#include "node/own_address.h"
#include "lib/bytes.h"
#include "node/raft_worker/applied.h"
#include "node/raft_worker/floors.h"
#include "node/raft_worker/new_address.h"
#include "node/raft_worker/newcomer.h"
#include "node/raft_worker/unsent.h"
#include "node/raft_worker/worker.h"

#define KEEP_MIN_BYTES	(Size) (256 * 1024) /* larger messages are not copied */
#define GONE_US			INT64CONST(20000000)

static void
review_nonvoting(Worker *w)
{
	bool		all = !member_is(MEMBER_APPLY_STARTING);

	if (w->nonvoting_until_us == 0)
		return;
	foreach_voter(m, raft_conf(w->raft))
	{
		const PeerInfo *peer = peer_find(w, m->id);

		all &= m->id == w->id || (peer != NULL && peer->heard);
	}
	if (all || w->now_us >= w->nonvoting_until_us)
		w->nonvoting_until_us = 0;
}

/*
 * If all members have restarted, none knows what another once had. Even so,
 * voters that were set back must not outvote one that has later commits.
 */
static void
set_vote_floor(Worker *w)
{
	uint64		index = 0;
	uint64		term = 0;

	for (const PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
	{
		const RaftMember *m = raft_conf_find(raft_conf(w->raft), peer->id);

		if (peer->up && m != NULL && m->voter && peer->committed_index > index)
		{
			index = peer->committed_index;
			term = raft_history_term(&peer->history, index);
		}
	}
	raft_set_vote_floor(w->raft, index, term);
}

static void
send_ping(Worker *w, PeerInfo *peer)
{
	WirePing	ping;
	const RaftHistory *history = history_current(w);
	uint8		message[sizeof(WirePing) + sizeof(RaftHistory)];

	memset(&ping, 0, sizeof(ping));
	ping.sent_us = node_monotonic_us();
	ping.wall_us = clock_wall_us();
	ping.applied_index = pg_atomic_read_u64(&node_shared->applied_index);
	ping.committed_index = w->committed;
	ping.last_index = rlog_durable_index(w->log);
	ping.known_index = peer->known_index;
	ping.incarnation = pg_atomic_read_u32(&node_shared->incarnation);
	ping.recovering = w->recovering ? 1 : 0;
	strlcpy(ping.version, library_version_text(), sizeof(ping.version));
	ping.tablesync_index = pg_atomic_read_u64(&node_shared->tablesync_hold);
	/* a removed member stays connected for a while, to learn of its removal */
	if (peer->gone_us == 0)
	{
		ping.sql_port = node_sql_role_ready() ? PostPortNumber : 0;
		ping.sql_login = w->sql_login;
		readmission_fill_ping(&ping);
	}
	tablesync_socket_dir(ping.socket_dir, sizeof(ping.socket_dir));
	ping.stopped_index = w->stopped_index;
	strlcpy(ping.stopped_reason, w->stopped_reason, sizeof(ping.stopped_reason));
	other_version_fill_ping(peer, &ping);
	ping.report = w->report;
	ping.writer = writer_news();
	ping.backlog = w->slow.own;
	ping.idle = w->pacing.reported_idle = w->pacing.idle;
	strlcpy(ping.address, quorum_address, sizeof(ping.address));
	memcpy(message, &ping, sizeof(ping));
	memcpy(message + sizeof(ping), history, raft_history_size(history));
	(void) peer_send(w, peer->id, WIRE_PING, message, sizeof(ping) + raft_history_size(history));
}

/* Ping all members periodically. */
void
peer_ping(Worker *w)
{
	uint32		sql_role_set = pg_atomic_read_u32(&node_shared->sql_role_set);
	WriterNews	news = writer_news();
	const RaftMember *self;

	if (w->now_us < w->ping_us && w->sql_role_sent == sql_role_set && memcmp(&w->writer_sent, &news, sizeof(news)) == 0)
		return;
	w->writer_sent = news;
	w->sql_role_sent = sql_role_set;
	status_report(w);
	self = raft_conf_find(raft_conf(w->raft), w->id);
	/* the leader waits for a learner's tables */
	w->ping_us = w->now_us +
		(self == NULL || (self->learner && self->kind != RAFT_KIND_READ_ONLY) ? WORKER_PING_US / 10 : WORKER_PING_US);
	for (PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
	{
		RaftPeerStatus status;

		/* the leader knows at first hand what a peer has acknowledged */
		if (raft_peer_status(w->raft, peer->id, &status))
			peer->known_index = Max(peer->known_index, Min(status.match, w->committed));
		if (peer->up || history_is_split_from(peer->id) || other_version_is_too_old(peer))
			send_ping(w, peer);
	}
	w->status_dirty = true;		/* last_contact and the like */
}

/* A peer has stopped or resumed applying: this server's log and sessions report it. */
static void
peer_report_stopped(Worker *w, const PeerInfo *peer)
{
	const RaftMember *m = raft_conf_find(raft_conf(w->raft), peer->id);

	w->status_dirty = true;
	if (m == NULL)
		return;
	if (peer->stopped_index != 0)
		ereport(WARNING,
				(errmsg("member \"%s\" cannot apply entry " UINT64_FORMAT " of the log and has stopped there",
						m->name, peer->stopped_index),
				 errdetail("%s", peer->stopped_reason)));
	else
		ereport(LOG, (errmsg("member \"%s\" applies the log again", m->name)));
}

static void
on_ping(Worker *w, uint32 from, const WirePing *ping, const uint8 *rest, Size rest_len)
{
	PeerInfo   *peer = peer_find(w, from);
	WirePong	pong;

	if (peer == NULL)
		return;
	other_version_note_peer(w, peer, ping->version);
	if (other_version_is_too_old(peer))
		return;
	new_address_try(w, peer, ping->address);
	new_address_pass_on(w, peer, ping->address);
	raft_history_decode(&peer->history, rest, rest_len);
	if (!history_compare(w, peer))
		return;
	peer->committed_index =
		Min(Max(ping->committed_index, peer->history.last_index), ping->last_index);
	peer->recovering = ping->recovering != 0;

	pong.sent_us = ping->sent_us;
	pong.wall_us = clock_wall_us();
	pong.clock_us = clock_reached_us();
	pong.lead_us = slow_members_lead_over(w, ping->applied_index);
	pong.applied_index = node_applied_index();
	(void) peer_send(w, from, WIRE_PONG, &pong, sizeof(pong));

	if (!peer->has_applied || peer->applied_index != ping->applied_index)
		w->status_dirty = true;
	peer->has_applied = true;
	peer->applied_index = ping->applied_index;
	peer->applied_us = w->now_us;
	w->status_dirty |= peer->report.writer_fitness != ping->report.writer_fitness ||
		peer->report.writer_obstacle != ping->report.writer_obstacle;
	peer->report = ping->report;
	full_disk_review_room(w);
	writer_hear(ping->writer);
	peer->backlog = ping->backlog;
	peer->idle = ping->idle != 0;
	peer->reported_applied = ping->applied_index;
	peer->tablesync_index = ping->tablesync_index;
	if (peer->sql_port != ping->sql_port ||
		memcmp(&peer->sql_login, &ping->sql_login, sizeof(WireSqlLogin)) != 0)
		w->status_dirty = true;
	peer->sql_port = ping->sql_port;
	peer->sql_login = ping->sql_login;
	readmission_take_ping(w, peer, ping);
	strlcpy(peer->socket_dir, ping->socket_dir, sizeof(peer->socket_dir));
	strlcpy(peer->stopped_reason, ping->stopped_reason, sizeof(peer->stopped_reason));
	if (peer->stopped_index != ping->stopped_index)
	{
		peer->stopped_index = ping->stopped_index;
		peer_report_stopped(w, peer);
	}

	/* Trust its commit index only as far as its log goes. */
	if (ping->committed_index <= ping->last_index)
		peer->known_index = Max(peer->known_index, ping->committed_index);
	if (!peer->heard)
	{
		peer->heard = true;
		/* send it what we know of it immediately */
		send_ping(w, peer);
	}
	log_recovery_compare(w, peer, ping->known_index);
	review_nonvoting(w);
}

static void
on_pong(Worker *w, uint32 from, const WirePong *message)
{
	PeerInfo   *peer = peer_find(w, from);
	HlcTimestamp remote = {0};

	if (peer != NULL)
	{
		peer->lead_us = message->lead_us;
		peer->lead_index = message->applied_index;
		distance_note(w, peer, node_monotonic_us() - message->sent_us);
	}
	remote.physical_us = message->wall_us;
	remote.node = from;
	clock_peer_sample(from, remote, node_monotonic_us() - message->sent_us, message->clock_us);
}

static void
cb_log(void *user, TpLogLevel level, const char *text)
{
	ereport(level == TP_LOG_DEBUG ? DEBUG1 : LOG, (errmsg("%s", text)));
}

static uint64_t
cb_entropy(void *user)
{
	return worker_entropy(user);
}

static TpRefusal
cb_accept_peer(void *user, const TpIdentity *who, TpPurpose purpose, const char *address,
			   char *detail)
{
	Worker	   *w = user;
	const RaftMember *m;
	static const uint8 unknown[RAFT_INSTANCE_LEN];

	if (purpose == TP_PURPOSE_JOIN)
		return TP_ACCEPT;
	if (w->raft == NULL)
		return TP_REFUSED_NOT_READY;
	m = raft_conf_find(raft_conf(w->raft), who->member_id);
	if (m == NULL)
		m = raft_conf_find(raft_committed_conf(w->raft), who->member_id);
	if (m == NULL)
		m = newcomer_find(w, who->member_id);
	if (m == NULL)
	{
		/*
		 * Ids are never reused. A higher id means that our configuration is
		 * stale.
		 */
		if (who->member_id < raft_committed_conf(w->raft)->next_id)
			return TP_REFUSED_REMOVED;
		return TP_ACCEPT;
	}
	if (memcmp(m->instance, unknown, sizeof(unknown)) != 0 &&
		memcmp(m->instance, who->instance_id, sizeof(m->instance)) != 0)
	{
		snprintf(detail, TP_TEXT_LEN, "member %u is another server", who->member_id);
		return TP_REFUSED_INSTANCE;
	}

	/*
	 * A certificate vouches for a name; it must not claim another member's
	 * id.
	 */
	if (strcmp(m->name, who->name) != 0)
	{
		snprintf(detail, TP_TEXT_LEN, "member %u has another name", who->member_id);
		return TP_REFUSED_NAME;
	}
	return TP_ACCEPT;
}

static void
cb_peer_up(void *user, uint32_t id)
{
	Worker	   *w = user;
	PeerInfo   *peer = peer_find(w, id);

	if (peer == NULL || w->raft == NULL)
		return;
	peer->up = !history_is_split_from(id) && !other_version_is_too_old(peer);
	peer->refusal[0] = '\0';
	if (peer->port_is_closed)
		w->status_us = 0;		/* or it would be replaced as the writer meanwhile */
	peer->port_is_closed = false;
	peer->full = peer->held = false;
	peer->says_removed = false;
	applied_peer_changed(peer);
	w->status_dirty = true;
	raft_peer_up(w->raft, id, node_monotonic_us());
	send_ping(w, peer);
	if (raft_leader(w->raft) == id)
		w->retry_us = 0;
}

static void
cb_peer_down(void *user, uint32_t id, bool was_established, TpLoss loss, const char *why)
{
	Worker	   *w = user;
	PeerInfo   *peer = peer_find(w, id);

	if (peer == NULL || w->raft == NULL)
		return;
	if (loss == TP_LOSS_NEWER)
		other_version_heard(w, id);
	if (!peer_is_connected(w, peer))
		peer->up = false;
	if (!was_established)
	{
		/* A failure of TLS comes before the handshake, and so is no TpRefusal. */
		strlcpy(peer->refusal, loss == TP_LOSS_TLS ? why : "", sizeof(peer->refusal));
		peer->port_is_closed = loss == TP_LOSS_PORT_CLOSED;
		w->status_dirty = true;
		return;
	}
	applied_peer_changed(peer);
	w->status_dirty = true;
	if (raft_leader(w->raft) == id)
		pending_requeue(w);		/* a verdict may have been lost */
	if (worker_leads(w) || (worker_may_campaign(w) && w->stopped_index == 0 && !w->slow.own.is_behind))
		raft_peer_down(w->raft, id, node_monotonic_us());
}

static void
cb_peer_refused(void *user, uint32_t id, TpRefusal why, bool by_us, const char *detail)
{
	Worker	   *w = user;
	PeerInfo   *peer = peer_find(w, id);

	if (peer != NULL)
		strlcpy(peer->refusal, tp_is_authentication_failure(why) ? tp_refusal_text(why) : "", sizeof(peer->refusal));
	if (peer != NULL && why == TP_REFUSED_REMOVED && !by_us)
		peer->says_removed = true;
	if (peer != NULL && why == TP_REFUSED_UNKNOWN_MEMBER && !by_us)
		peer->says_unknown = true;
	/* We speak the first protocol version, so the other side is the newer. */
	if (peer != NULL && why == TP_REFUSED_VERSION && w->raft != NULL)
		other_version_heard(w, id);
	if (peer != NULL && why == TP_REFUSED_CLUSTER && w->raft != NULL)
	{
		const RaftMember *m = raft_conf_find(raft_conf(w->raft), id);
		char		buf[NODE_DETAIL_LEN];

		snprintf(buf, sizeof(buf),
				 "member \"%s\" belongs to another cluster now (was quorum.force_new_cluster called there?) and has no part in this one",
				 m != NULL ? m->name : "");
		worker_set_detail(w, buf);
	}
}

static void
cb_writable(void *user, uint32_t id)
{
	Worker	   *w = user;
	PeerInfo   *peer = peer_find(w, id);

	if (peer != NULL)
		peer->full = peer->held = false;
	if (w->raft != NULL)
		raft_peer_paused(w->raft, id, false);
}

/*
 * Take ownership of a large message, so that it outlives its callback without
 * a copy. Returns NULL if it is too small or we are out of memory.
 */
static RaftBuf *
keep_message(TpMessage *msg)
{
	uint8_t    *heap;
	RaftBuf    *buf;

	if (msg->heap == NULL || msg->len < KEEP_MIN_BYTES)
		return NULL;
	heap = tp_message_steal(msg);
	buf = raft_buf_take(heap, msg->len);
	if (buf == NULL)
		msg->heap = heap;		/* given back */
	return buf;
}

static bool
decode_raft(TpMessage *tp_msg, RaftMsg *msg)
{
	RaftBuf    *buf = keep_message(tp_msg);
	bool		ok;

	if (buf == NULL)
		return raft_msg_decode(tp_msg->data, tp_msg->len, msg);
	ok = raft_msg_decode_buf(buf, msg);
	raft_buf_unref(buf);
	return ok;
}

static void
on_raft(Worker *w, uint32 from, TpMessage *tp_msg)
{
	PeerInfo   *peer = peer_find(w, from);
	RaftMsg		msg;
	bool		asks_for_vote;

	if (raft_msg_is_newer(tp_msg->data, tp_msg->len))
	{
		other_version_heard(w, from);
		return;
	}
	if (!decode_raft(tp_msg, &msg))
	{
		ereport(LOG, (errmsg("member %u sent a malformed message", from)));
		return;
	}

	asks_for_vote = msg.type == RAFT_MSG_VOTE || msg.type == RAFT_MSG_PREVOTE;

	/*
	 * A message's timestamp is at least that of any entry in it. Ignore
	 * senders whose clock is out of bounds.
	 */
	if (msg.from != from || peer == NULL || !history_admits(w, peer, &msg) ||
		clock_observe(to_hlc(msg.timestamp), from, NULL) == CLOCK_TOO_FAR_AHEAD ||
		(msg.type == RAFT_MSG_TIMEOUT_NOW && (!worker_may_campaign(w) || clock_is_fenced(NULL, 0))) ||
		(asks_for_vote && (w->nonvoting_until_us != 0 || (w->recovering && !raft_is_recovering(w->raft)))))
	{
		raft_msg_free(&msg);
		return;
	}

	/*
	 * The leader caps this commit index at what we acknowledged, so if it
	 * exceeds our log we have lost entries. The core would stop permanently,
	 * but committed entries can be fetched again, and it asks for them once
	 * it knows of the loss.
	 */
	if (msg.type == RAFT_MSG_HEARTBEAT)
		log_recovery_compare(w, peer, msg.commit);
	if (asks_for_vote)
		set_vote_floor(w);
	(void) raft_recv(w->raft, &msg, node_monotonic_us());
}

/* Logged once for each type: a newer version may send an unknown one all the time. */
static void
report_dropped_message(uint32 from, uint8 type)
{
	static bool reported[PG_UINT8_MAX + 1];

	ereport(reported[type] ? DEBUG1 : LOG,
			(errmsg("a message of type %u from member %u cannot be understood", type, from),
			 wire_format(type) == NULL ? errdetail("This version of pg_quorum has no such message type.") : 0));
	reported[type] = true;
}

/*
 * A member whose library is below the cluster's version or the last release would
 * misread the log, and write entries by the old rules. It gets no majority.
 */
static bool
is_outdated(Worker *w, uint32 id)
{
	const PeerInfo *peer = peer_find(w, id);

	return peer != NULL && peer->library_version != 0 &&
		peer->library_version < Max(published_cluster_version(), PGQ_LAST_RELEASE);
}

static void
cb_message(void *user, uint32_t from, TpMessage *msg)
{
	Worker	   *w = user;
	const MessageFormat *format = wire_format(msg->type);
	union
	{
		uint64		alignment;
		uint8		bytes[WIRE_MAX_FIELDS];
	}			message;
	const uint8 *rest;
	Size		rest_len;
	RaftBuf    *kept;

	if (w->raft == NULL || (msg->type != WIRE_PING && (is_outdated(w, from) || history_is_split_from(from))))
		return;
	if (msg->type == WIRE_RAFT)
	{
		on_raft(w, from, msg);
		return;
	}
	if (format == NULL)
		other_version_heard(w, from);
	rest = format != NULL ? message_decode(format, msg->data, msg->len, message.bytes) : NULL;
	if (rest == NULL)
	{
		report_dropped_message(from, msg->type);
		return;
	}
	rest_len = msg->data + msg->len - rest;
	switch ((WireType) msg->type)
	{
		case WIRE_FORWARD:
			kept = keep_message(msg);
			remote_forward(w, from, (const WireForward *) message.bytes, rest, rest_len, kept);
			raft_buf_unref(kept);
			break;
		case WIRE_VERDICT:
			propose_verdict(w, from, (const WireVerdict *) message.bytes);
			break;
		case WIRE_PING:
			on_ping(w, from, (const WirePing *) message.bytes, rest, rest_len);
			break;
		case WIRE_PONG:
			on_pong(w, from, (const WirePong *) message.bytes);
			break;
		case WIRE_ADMIN:
			admin_message(w, from, (const WireAdmin *) message.bytes);
			break;
		case WIRE_ADMIN_REPLY:
			admin_reply(w, from, (const WireAdminReply *) message.bytes);
			break;
		case WIRE_ASK:
			xact_status_ask(w, from, (const WireAsk *) message.bytes);
			break;
		case WIRE_ANSWER:
			xact_status_answer(w, from, (const WireAnswer *) message.bytes);
			break;
		case WIRE_APPLIED_ASK:
			applied_ask(w, from, (const WireAppliedAsk *) message.bytes);
			break;
		case WIRE_APPLIED:
			applied_reported(w, from, (const WireApplied *) message.bytes);
			break;
		case WIRE_WITHDRAW:
			remote_withdraw(w, from, (const WireWithdraw *) message.bytes);
			break;
		case WIRE_FLOOR:
			floors_hear(w, from, (const WireFloor *) message.bytes);
			break;
		case WIRE_WATERMARK:
			watermark_publish((const Watermark *) message.bytes);
			break;
		case WIRE_UNSENT_ASK:
			unsent_asked(w, from, (const WireUnsentAsk *) message.bytes);
			break;
		case WIRE_UNSENT:
			unsent_answered(w, from, (const WireUnsent *) message.bytes);
			break;
		case WIRE_TRIAL:
			/* A member of 1.3 asks for its trials here first, then in a session. */
			(void) peer_send(w, from, WIRE_TRIAL_ANSWER, message.bytes, sizeof(WireTrial));
			break;
		default:
			kinds_message(w, msg->type, from, message.bytes, rest, rest_len);
			break;
	}
}

static void
cb_request(void *user, uint64_t request, const TpIdentity *who, TpMessage *msg)
{
	WireJoin	join;

	if (msg->type != WIRE_JOIN || message_decode(wire_format(WIRE_JOIN), msg->data, msg->len, &join) == NULL)
		return;
	newcomer_announced(user, who, &join);
	new_address_announced(user, who, join.address);
	join_request(user, request, who->name, &join);
}

bool
peer_create_transport(Worker *w)
{
	TpConfig	config;
	TpCallbacks callbacks = {
		.log = cb_log,
		.entropy = cb_entropy,
		.accept_peer = cb_accept_peer,
		.peer_up = cb_peer_up,
		.peer_down = cb_peer_down,
		.peer_refused = cb_peer_refused,
		.message = cb_message,
		.writable = cb_writable,
		.request = cb_request,
		.plain_request = join_refuse_plain,
	};

	tp_config_default(&config);
	config.max_message_bytes = NODE_MAX_PAYLOAD + 64 * 1024;
	config.listens_alone = quorum_peers.count > 0;
	config.widens_loopback = quorum_peers.is_own_host_name;
	w->tp = tp_create(&w->loop, &config, &callbacks, w);
	return w->tp != NULL;
}

void
peer_maintain(Worker *w)
{
	for (int i = 0; i < w->npeers; i++)
	{
		PeerInfo   *peer = &w->peers[i];

		if (peer->gone_us != 0 && w->now_us - peer->gone_us > GONE_US)
		{
			tp_peer_remove(w->tp, peer->id);
			w->peers[i--] = w->peers[--w->npeers];
			continue;
		}
		/* the others have it from their committed configuration */
		if (peer->says_removed)
		{
			worker_halt_removed(w);
			return;
		}
	}
	review_nonvoting(w);
	other_version_maintain(w);
}
