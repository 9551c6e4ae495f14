/*-------------------------------------------------------------------------
 *
 * new_address.c
 *		Finding members that have changed their address.
 *
 * The cluster's configuration has each member's address, and changing it takes a leader
 * (membership.c). If a majority of the members has moved at once, they cannot reach each other at
 * the old addresses, and there is no leader to record the new ones.
 *
 * So a member that we do not reach is dialed at the address that it gives for itself. It gives that
 * in its pings. Since those need our address, which may be outdated too, it also sends a request to
 * each entry of quorum.peers. And two members that have both moved are introduced to each other by
 * any member that hears from both.
 *
 * None of this changes the configuration. It only lets the members elect a leader, which then can.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/own_address.h"
#include "node/raft_worker/new_address.h"

#define ANNOUNCE_TIMEOUT_MS 5000

/* By position in quorum.peers. */
static bool is_asked[NODE_MAX_MEMBERS];

void
new_address_try(Worker *w, const PeerInfo *peer, const char *address)
{
	if (!peer->up)
		(void) tp_peer_add(w->tp, peer->id, address);
}

/* Tell the peer's address to those that report not to reach it. */
void
new_address_pass_on(Worker *w, const PeerInfo *peer, const char *address)
{
	const RaftMember *m = raft_conf_find(raft_conf(w->raft), peer->id);
	WireAdmin	wire = {.kind = ADMIN_ADDRESS};

	if (m == NULL)
		return;
	strlcpy(wire.name, m->name, sizeof(wire.name));
	strlcpy(wire.address, address, sizeof(wire.address));
	for (const PeerInfo *other = w->peers; other < w->peers + w->npeers; other++)
		if (other != peer && other->up && other->gone_us == 0 && strstr(other->report.not_reached, m->name) != NULL)
			(void) peer_send(w, other->id, WIRE_ADMIN, &wire, sizeof(wire));
}

/* The receiving side. Only the member itself can have the configuration changed. */
void
new_address_passed_on(Worker *w, const WireAdmin *wire)
{
	for (const PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
		if (peer->gone_us == 0 && peer->name_hash == readmission_name_hash(wire->name))
			new_address_try(w, peer, wire->address);
}

/* Called for any request. The transport has authenticated `who`. */
void
new_address_announced(Worker *w, const TpIdentity *who, const char *address)
{
	const PeerInfo *peer = peer_find(w, who->member_id);
	const RaftMember *m = w->raft != NULL ? raft_conf_find(raft_conf(w->raft), who->member_id) : NULL;

	if (peer != NULL && m != NULL && strcmp(m->name, who->name) == 0 &&
		memcmp(m->instance, who->instance_id, RAFT_INSTANCE_LEN) == 0)
		new_address_try(w, peer, address);
}

static void
on_answer(void *arg, TpRefusal status, const char *error, TpMessage *msg)
{
	if (arg != NULL)
		*(bool *) arg = false;
}

/* The id of the member that has this address in the configuration, or RAFT_NONE. */
static uint32
member_at(const Worker *w, const char *address)
{
	const RaftMember *m = member_by_address(raft_conf(w->raft), address);

	return m != NULL ? m->id : RAFT_NONE;
}

static bool
announce_to(Worker *w, const char *address, bool *is_under_way)
{
	WireJoin	request = {.version = WIRE_JOIN_VERSION,.probe = WIRE_PROBE_STANDING};
	const RaftMember *self = raft_conf_find(raft_conf(w->raft), w->id);
	uint8		fields[WIRE_MAX_FIELDS];

	request.kind = self != NULL ? self->kind : RAFT_KIND_DATA;
	strlcpy(request.name, quorum_node_name, sizeof(request.name));
	strlcpy(request.address, quorum_address, sizeof(request.address));
	return tp_request(w->tp, address, WIRE_JOIN, fields, wire_encode(WIRE_JOIN, &request, fields),
					  ANNOUNCE_TIMEOUT_MS, on_answer, is_under_way);
}

/* Called periodically. Does nothing while all members know us, and the settings agree with the configuration. */
void
new_address_announce(Worker *w)
{
	static int64 next_us = 0;
	TpPeerStats stats;

	if (!w->listening)
		return;

	/* These have refused us as unknown: their logs end before we joined (newcomer.c). */
	for (PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
	{
		if (peer->says_unknown && peer->gone_us == 0 && tp_peer_stats(w->tp, peer->id, &stats))
			(void) announce_to(w, stats.address, NULL);
		peer->says_unknown = false;
	}

	/*
	 * Without a quorum, ask the entries of quorum.peers: all of them if we have moved ourselves,
	 * and otherwise those that the configuration does not know.
	 */
	if (w->now_us < next_us || raft_has_quorum(w->raft, w->now_us))
		return;
	next_us = w->now_us + WORKER_PING_US;
	for (int i = 0; i < quorum_peers.count; i++)
	{
		const char *address = quorum_peers.addresses[i];

		if (i != quorum_peers.own && !is_asked[i] && (member_at(w, quorum_address) != w->id || member_at(w, address) == RAFT_NONE))
			is_asked[i] = announce_to(w, address, &is_asked[i]);
	}
}
