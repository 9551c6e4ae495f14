/*-------------------------------------------------------------------------
 *
 * discover.c
 *		Asking quorum.peers whether there is a cluster; see node/formation.h.
 *
 * A server without a cluster listens, too, and all servers answer one
 * authenticated question: what is your standing, and what is your list? If one
 * is a member, we join through it. Only the first data member of the list creates a cluster,
 * and only if all others say that they have never been in one, and have the
 * same list. Silence never counts: a member that is down, halted or cut off
 * keeps wiped servers from founding a second cluster.
 *
 * A server takes the place of a member with its name or address only when no member
 * has heard that one for quorum.lease_timeout. Otherwise a second server with the
 * same configuration would oust a member that merely restarts.
 *
 * Each peer is asked again shortly after it has answered or failed to. An answer
 * counts only while it is fresh.
 *
 * If the file pg_quorum/dry_run exists, the server only writes its decision there,
 * "found" or "join", and shuts down. A container's entry point learns so whether
 * to run the init scripts: only the founder may have rows. After "join", two more lines name
 * the cluster's database and bootstrap superuser.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>
#include <unistd.h>

#include "miscadmin.h"

#include "lib/small_file.h"
#include "node/formation.h"
#include "node/own_address.h"
#include "node/raft_worker/worker.h"
#include "settings.h"

#define ASK_AGAIN_US	INT64CONST(200000)
#define ASK_TIMEOUT_MS	5000
#define FRESH_US		INT64CONST(3000000)
#define DRY_RUN_FILE	"dry_run"

typedef struct Answer
{
	bool		is_asked;
	int64		at_us;			/* 0: none yet */
	bool		is_valid;		/* else `error` says why */
	WireJoinReply reply;		/* the last valid one */
	char		error[TP_TEXT_LEN];
} Answer;

static Answer answers[NODE_MAX_MEMBERS];
static bool has_credentials = false;

/* ---------- answering ---------- */

static WireStanding
own_standing(Worker *w)
{
	if (w->state == WORKER_ALONE)
		return w->join != NULL || member_is(MEMBER_APPLY_STARTING) ? STANDING_BUSY :
			node_applied_index() != 0 ? STANDING_FORMER : STANDING_NEVER;
	if (w->state != WORKER_RUNNING || formation_founding() == FOUNDING_CLOSED)
		return STANDING_BUSY;
	if (!raft_has_quorum(w->raft, w->now_us))
		return STANDING_NO_QUORUM;
	return formation_founding() == FOUNDING_OPEN ? STANDING_FOUNDING : STANDING_MEMBER;
}

/* The setting is the lock service's, which the kernel does not know. */
static int64
twin_silence_us(void)
{
	return strtol(GetConfigOption("quorum.lease_timeout", false, false), NULL, 10) * INT64CONST(1000);
}

/* Silence counts only from when we could have heard it. */
static bool
hears_twin(Worker *w, const WireJoin *question)
{
	foreach_member(m, raft_conf(w->raft))
	{
		TpPeerStats stats;

		if ((strcmp(m->name, question->name) != 0 && pg_strcasecmp(m->address, question->address) != 0) ||
			admin_has_added(w, m, question->instance))
			continue;
		if (m->id == w->id || !tp_peer_stats(w->tp, m->id, &stats) ||
			w->now_us - Max(stats.last_contact_us, w->listening_us) < twin_silence_us())
			return true;
	}
	return false;
}

static RaftMemberKind
wanted_kind(void)
{
	return quorum_member_kind == MEMBER_KIND_AUTO ? RAFT_KIND_DATA : quorum_member_kind;
}

void
discover_answer(Worker *w, const WireJoin *question, WireJoinReply *reply)
{
	reply->sqlstate = 0;
	reply->standing = own_standing(w);
	if ((reply->standing == STANDING_MEMBER || reply->standing == STANDING_FOUNDING) && hears_twin(w, question))
		reply->standing = STANDING_HEARS_TWIN;
	reply->list_checksum = quorum_peers.checksum;
	reply->kind = wanted_kind();
	strlcpy(reply->database, quorum_database, sizeof(reply->database));
	formation_copy_superuser(reply->superuser);
	memcpy(reply->cluster_id, w->cluster_id, sizeof(reply->cluster_id));
}

/* ---------- asking ---------- */

static void
on_answer(void *arg, TpRefusal status, const char *error, TpMessage *msg)
{
	Answer	   *answer = arg;
	WireJoinReply reply = {0};

	answer->is_asked = false;
	answer->at_us = node_monotonic_us();
	answer->is_valid = status == TP_ACCEPT && msg != NULL &&
		message_decode(wire_format(WIRE_JOIN_REPLY), msg->data, msg->len, &reply) != NULL;
	strlcpy(answer->error, error != NULL && error[0] != '\0' ? error : tp_refusal_text(status), sizeof(answer->error));
	if (answer->is_valid)
		answer->reply = reply;
}

static void
ask(Worker *w, int peer)
{
	WireJoin	question = {.version = WIRE_JOIN_VERSION,.probe = WIRE_PROBE_STANDING};
	uint8		fields[WIRE_MAX_FIELDS];

	strlcpy(question.name, quorum_node_name, sizeof(question.name));
	strlcpy(question.address, quorum_address, sizeof(question.address));
	memcpy(question.instance, w->instance, sizeof(question.instance));
	answers[peer].is_asked = tp_request(w->tp, quorum_peers.addresses[peer], WIRE_JOIN, fields,
										wire_encode(WIRE_JOIN, &question, fields), ASK_TIMEOUT_MS, on_answer, &answers[peer]);
}

/* ---------- deciding ---------- */

static bool
says(const Worker *w, int peer, WireStanding standing)
{
	return answers[peer].is_valid && w->now_us - answers[peer].at_us < FRESH_US &&
		answers[peer].reply.standing == standing;
}

static bool
is_wanted_cluster(const uint8 *id)
{
	return quorum_cluster_id == NULL ||
		memcmp(id, quorum_cluster_id, sizeof(answers[0].reply.cluster_id)) == 0;
}

/* Why this peer keeps us from founding a cluster, or NULL. */
static const char *
objection_of(const Worker *w, int peer)
{
	if (says(w, peer, STANDING_NEVER))
		return answers[peer].reply.list_checksum == quorum_peers.checksum ? NULL :
			"has another quorum.peers";
	if (says(w, peer, STANDING_NO_QUORUM))
		return "is a member of a cluster that has no majority; bring its other members back, or call quorum.force_new_cluster() there";
	if (says(w, peer, STANDING_FORMER))
		return "has the tables of a former cluster; call quorum.force_new_cluster() there";
	if (says(w, peer, STANDING_MEMBER) || says(w, peer, STANDING_FOUNDING))
		return "is a member of a cluster other than quorum.cluster_id";
	return answers[peer].is_valid || answers[peer].at_us == 0 ? "is not ready" : "does not answer";
}

/* When all have answered. -1: none of them is to have tables and vote. */
static int
find_founder(void)
{
	for (int i = 0; i < quorum_peers.count; i++)
	{
		if ((i == quorum_peers.own ? wanted_kind() : answers[i].reply.kind) == RAFT_KIND_DATA)
			return i;
	}
	return -1;
}

/* Why no cluster can be founded here now; false if one can. A peer that has been in a cluster matters most. */
static bool
must_wait(Worker *w, char *reason)
{
	int			worst = -1;

	for (int i = 0; i < quorum_peers.count; i++)
	{
		/*
		 * Any objection is enough to wait. For the message, prefer a peer that has given a definite
		 * answer to one that is silent or busy.
		 */
		if (i != quorum_peers.own && objection_of(w, i) != NULL &&
			(worst < 0 || (answers[i].is_valid && answers[i].reply.standing != STANDING_BUSY)))
			worst = i;
	}
	if (worst >= 0)
		snprintf(reason, NODE_DETAIL_LEN, "waiting for a cluster: %.60s %s%s%.130s", quorum_peers.addresses[worst], objection_of(w, worst),
				 answers[worst].is_valid || answers[worst].at_us == 0 ? "" : ": ", answers[worst].is_valid ? "" : answers[worst].error);
	else if (quorum_cluster_id != NULL)
		strlcpy(reason, "waiting for a cluster: no peer is a member, and quorum.cluster_id forbids founding a new one", NODE_DETAIL_LEN);
	else if (find_founder() < 0)
		strlcpy(reason, "waiting for a cluster: by their quorum.member_kind, none of the peers can found it", NODE_DETAIL_LEN);
	else if (quorum_peers.own != find_founder())
		snprintf(reason, NODE_DETAIL_LEN, "waiting for a cluster: %.100s is to found it", quorum_peers.addresses[find_founder()]);
	else
		return false;
	if (quorum_peers.own < 0)
		snprintf(reason + strlen(reason), NODE_DETAIL_LEN - strlen(reason), "; quorum.address %.60s is not in quorum.peers", quorum_address);
	return true;
}

static void
carry_out(FormationAction action, int peer)
{
	char		lines[2 * NAMEDATALEN + 8] = "found\n";

	if (action != FORMATION_CREATE)
		snprintf(lines, sizeof(lines), "join\n%s\n%s\n", answers[peer].reply.database,
				 answers[peer].reply.superuser);
	if (access(SMALL_FILE_DIRECTORY "/" DRY_RUN_FILE, F_OK) != 0)
		formation_decide(action, peer);
	else if (small_file_write(DRY_RUN_FILE, NULL, lines, strlen(lines)))
		(void) kill(PostmasterPid, SIGINT);
}

static void
decide(Worker *w)
{
	char		detail[NODE_DETAIL_LEN];
	int			first = (int) (worker_entropy(w) % (uint64) quorum_peers.count);

	for (int i = 0; i < quorum_peers.count; i++)
	{
		if (says(w, i, STANDING_HEARS_TWIN))
		{
			formation_decide(FORMATION_WAIT, 0);
			snprintf(detail, sizeof(detail), "the cluster has a member with this server's name or address, %.64s or %.64s; "
					 "it is replaced when it has been silent for quorum.lease_timeout", quorum_node_name, quorum_address);
			worker_set_detail(w, detail);
			return;
		}
	}

	/* Any member will do; if one fails us, the next attempt may take another. */
	for (int i = 0; i < quorum_peers.count; i++)
	{
		int			peer = (first + i) % quorum_peers.count;

		if ((says(w, peer, STANDING_MEMBER) || says(w, peer, STANDING_FOUNDING)) &&
			is_wanted_cluster(answers[peer].reply.cluster_id))
		{
			carry_out(says(w, peer, STANDING_MEMBER) ? FORMATION_JOIN : FORMATION_JOIN_FOUNDING, peer);
			worker_set_detail(w, "joining the cluster of quorum.peers");
			return;
		}
	}
	if (must_wait(w, detail))
	{
		formation_decide(FORMATION_WAIT, 0);
		worker_set_detail(w, detail);
		return;
	}
	carry_out(FORMATION_CREATE, 0);
	worker_set_detail(w, "founding the cluster of quorum.peers");
}

/* False: the detail says why this server cannot ask or answer. */
static bool
is_prepared(Worker *w)
{
	char		error[TP_TEXT_LEN];

	if (settings_rejected() != NULL)
		return false;

	/* Without authentication, any process that reaches the port could pose as a cluster to join. */
	if (quorum_secret_file[0] == '\0' && quorum_ssl == QUORUM_SSL_OFF)
	{
		worker_set_detail(w, "quorum.peers needs quorum.secret_file or quorum.ssl, so that the servers can recognize each other");
		return false;
	}
	if (!has_credentials && !credentials_load(w, error))
	{
		worker_set_detail(w, error);
		return false;
	}
	has_credentials = true;
	worker_set_identity(w);
	if (!w->listening && w->now_us >= w->listen_retry_us)
		worker_listen(w);
	return w->listening;
}

void
discover_configure(void)
{
	has_credentials = false;
}

/* Periodically, while the server has no log. */
void
discover_run(Worker *w)
{
	if (quorum_peers.count == 0 || w->join != NULL || !is_prepared(w) || own_standing(w) == STANDING_BUSY)
	{
		formation_decide(FORMATION_WAIT, 0);
		return;
	}
	if (own_standing(w) == STANDING_FORMER)
	{
		worker_set_detail(w, "this server has the tables of a former cluster: quorum.force_new_cluster() makes them the beginning of a new one");
		return;
	}
	for (int i = 0; i < quorum_peers.count; i++)
	{
		if (i != quorum_peers.own && !answers[i].is_asked && w->now_us - answers[i].at_us >= ASK_AGAIN_US)
			ask(w, i);
	}
	decide(w);
}
