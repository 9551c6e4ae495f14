/*-------------------------------------------------------------------------
 *
 * peers.c
 *		Tracking the other members and sending messages to them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/timeouts.h"

#include "node/raft_worker/newcomer.h"
#include "node/raft_worker/worker.h"

#define COPY_MAX_BYTES	(Size) 16384	/* larger messages are sent without a
										 * copy */

PeerInfo *
peer_find(Worker *w, uint32 id)
{
	for (int i = 0; i < w->npeers; i++)
		if (w->peers[i].id == id)
			return &w->peers[i];
	return NULL;
}

bool
peer_is_up(Worker *w, uint32 id)
{
	PeerInfo   *peer = peer_find(w, id);

	return peer != NULL && peer->up;
}

/* Does the transport reach it? It may count as down all the same. */
bool
peer_is_connected(const Worker *w, const PeerInfo *peer)
{
	TpPeerStats stats;

	return tp_peer_stats(w->tp, peer->id, &stats) && stats.state == TP_PEER_UP;
}

/* ---------- non-voting until recovered ---------- */

bool
worker_may_campaign(const Worker *w)
{
	return w->nonvoting_until_us == 0 && !w->recovering && !w->clock_fenced;
}

/*
 * When the core needs its next tick. A member that has stopped applying delays
 * its campaign, so that it leads only if all members have stopped. So does one
 * that is behind, but briefly: its log may be the only one that can win.
 */
int64
worker_tick_us(const Worker *w)
{
	int			yields = w->stopped_index != 0 ? STOPPED_YIELDS : w->slow.own.is_behind ? BEHIND_YIELDS : 0;

	return worker_leads(w) ? w->deadline_us : w->deadline_us + yields * (int64) quorum_election_timeout_ms * 1000;
}

/* ---------- sending ---------- */

bool
peer_send(Worker *w, uint32 id, uint8 type, const void *data, Size len)
{
	Size		size = wire_format(type)->size;
	uint8		fields[WIRE_MAX_FIELDS];
	TpPart		parts[2] = {
		{fields, wire_encode(type, data, fields)},
		{(const uint8 *) data + size, len - size}
	};

	Assert(len >= size);
	return tp_send(w->tp, id, (uint8) type, TP_URGENT, parts, len > size ? 2 : 1, NULL, NULL) == TP_SEND_OK;
}

typedef struct Outgoing
{
	RaftMsg		msg;
	uint8_t    *head;
} Outgoing;

static void
release_outgoing(void *arg)
{
	Outgoing   *out = arg;

	raft_msg_free(&out->msg);
	free(out->head);
	free(out);
}

static void
add_part(void *arg, const void *data, size_t len)
{
	Worker	   *w = arg;

	if (w->nparts == w->parts_cap)
	{
		int			cap = Max(64, w->parts_cap * 2);
		TpPart	   *bigger = realloc(w->parts, sizeof(TpPart) * cap);

		if (bigger == NULL)
		{
			w->nparts = -1;
			return;
		}
		w->parts = bigger;
		w->parts_cap = cap;
	}
	if (w->nparts >= 0)
		w->parts[w->nparts++] = (TpPart)
	{
		data, len
	};
}

/*
 * Send and free a message from the core. Appends use one ordered lane; all
 * other messages can overtake them.
 */
void
peer_send_raft(Worker *w, RaftMsg *msg)
{
	uint32		to = msg->to;
	bool		append = msg->type == RAFT_MSG_APPEND || msg->type == RAFT_MSG_SNAPSHOT;
	Size		bytes = 0;
	uint8_t    *head;
	Outgoing   *out = NULL;
	TpSendResult result;

	w->nparts = 0;
	head = peer_is_up(w, to) ? raft_msg_encode(msg, add_part, w) : NULL;
	if (head == NULL || w->nparts < 0)
	{
		free(head);
		raft_msg_free(msg);
		return;
	}
	for (int i = 0; i < w->nparts; i++)
		bytes += w->parts[i].len;
	if (bytes > COPY_MAX_BYTES && (out = malloc(sizeof(Outgoing))) != NULL)
		*out = (Outgoing) {*msg, head};
	result = tp_send(w->tp, to, WIRE_RAFT, append ? TP_BULK : TP_URGENT,
					 w->parts, w->nparts, out != NULL ? release_outgoing : NULL, out);
	if (out == NULL)
	{
		free(head);
		raft_msg_free(msg);
	}
	else if (result != TP_SEND_OK)
		release_outgoing(out);
	if (result == TP_SEND_FULL && append && w->raft != NULL)
	{
		peer_find(w, to)->full = true;
		raft_peer_paused(w->raft, to, true);
	}
	else if (result == TP_SEND_TOO_LARGE)
		ereport(LOG, (errmsg("an entry of the log is too large to be sent to member %u", to)));
}

/* Would it give the lead away again? */
bool
peer_is_unfit(Worker *w, uint32 id)
{
	PeerInfo   *peer = peer_find(w, id);

	return peer != NULL && (peer->stopped_index != 0 || peer->backlog.is_behind || full_disk_disqualifies(w, peer) ||
							(peer->report.causes & CAUSE_HANG) != 0);
}

/* On the leader, before the core looks for a member of higher rank. */
void
peers_report_fitness(Worker *w)
{
	raft_prefer(w->raft, writer_node());
	for (const PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
		raft_peer_unfit(w->raft, peer->id, peer_is_unfit(w, peer->id) || !peer->heard ||
						peer->tablesync_index != 0 || peer->report.clock_fenced);
}

/* ---------- the set of peers ---------- */

void
peer_keep(Worker *w, const RaftMember *m)
{
	PeerInfo   *peer = peer_find(w, m->id);

	if (m->id == w->id)
		return;
	if (peer == NULL)
	{
		if (w->npeers == NODE_MAX_MEMBERS)
			return;
		peer = &w->peers[w->npeers++];
		memset(peer, 0, sizeof(*peer));
		peer->id = m->id;
	}
	peer->gone_us = 0;
	peer->name_hash = readmission_name_hash(m->name);
	/* The transport may have a newer address than the configuration (new_address.c). */
	if (strcmp(peer->listed_address, m->address) == 0)
		return;
	if (tp_peer_add(w->tp, m->id, m->address))
		strlcpy(peer->listed_address, m->address, sizeof(peer->listed_address));
	else
		ereport(LOG, (errmsg("member %u has an address that cannot be used: \"%s\"",
							 m->id, m->address)));
}

/* Open and close connections to match the configurations. */
void
peer_sync(Worker *w)
{
	static bool was_member = false; /* by the committed configuration of the last call */
	const RaftConf *confs[2] = {raft_conf(w->raft), raft_committed_conf(w->raft)};
	uint32		ids[NODE_MAX_MEMBERS];
	int			nids = 0;

	w->conf_dirty = false;
	for (int c = 0; c < 2; c++)
		for (int i = 0; i < confs[c]->nmembers; i++)
			if (c == 0 || raft_conf_find(confs[0], confs[c]->members[i].id) == NULL)
				peer_keep(w, &confs[c]->members[i]);

	/*
	 * The core keeps replicating to a removed member for a while. A joining
	 * member whose log does not reach yet to its own addition keeps those it
	 * was given.
	 */
	for (int i = 0; i < w->npeers; i++)
	{
		PeerInfo   *peer = &w->peers[i];

		if (raft_conf_find(confs[0], peer->id) != NULL || newcomer_find(w, peer->id) != NULL)
			ids[nids++] = peer->id;
		else if (raft_conf_find(confs[1], peer->id) == NULL && peer->gone_us == 0 &&
				 raft_conf_find(confs[0], w->id) != NULL)
		{
			peer->gone_us = w->now_us;
			node_shared->sql_key_is_stale = true;
			/* One from before our time may only have been left behind by a forced cluster. Pings tell of the others. */
			if (was_member)
				readmission_note_removed(confs[1], peer);
		}
	}
	was_member = raft_conf_find(confs[1], w->id) != NULL;
	clock_set_peers(ids, nids);
	readmission_note_returned(confs[1]);
	readmission_renew_ticket(w);
}

/*
 * Transfer leadership to another member: the highest in rank of those that keep up,
 * or else the most up-to-date.
 */
void
worker_hand_over(Worker *w)
{
	uint32		best = RAFT_NONE;
	uint64		best_match = 0;
	uint64		best_rank = 0;

	foreach_voter(m, raft_conf(w->raft))
	{
		uint64		rank = raft_caught_up(w->raft, m->id) ? raft_member_rank(m) + 1 : 0;
		RaftPeerStatus peer;

		if (m->id != w->id && !peer_is_unfit(w, m->id) && raft_peer_status(w->raft, m->id, &peer) &&
			peer.recent_active && peer.replicating && (rank > best_rank || (rank == best_rank && peer.match >= best_match)))
		{
			best = m->id;
			best_match = peer.match;
			best_rank = rank;
		}
	}
	if (best != RAFT_NONE)
		(void) raft_transfer(w->raft, best, w->now_us);
}

#define SEGMENTS_HELD		UINT64CONST(50331648)	/* the minimum size of a
													 * log: three segments */

/*
 * Has the log since the peer's table sync outgrown what we will retain for it?
 */
bool
tablesync_outlasts_log(const Worker *w, const PeerInfo *peer)
{
	uint64		limit = (uint64) quorum_max_log_size_mb * 1024 * 1024;
	uint64		from = peer->tablesync_index + 1;

	return from > 1 && (from < rlog_first_index(w->log) ||
						rlog_bytes_from(w->log, from) > Max(limit, SEGMENTS_HELD));
}
