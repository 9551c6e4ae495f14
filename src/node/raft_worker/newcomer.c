/*-------------------------------------------------------------------------
 *
 * newcomer.c
 *		Members that have joined since this member's log ends.
 *
 * The transport admits only members that we have an address for, and we learn of new members only
 * from a leader. But if we have been away, a member that we do not know may be that leader, or may
 * need our vote to elect one. The cluster would then be stuck. So a member that we refuse as
 * unknown announces itself in a request (new_address.c). It is our peer from then on, and the log
 * brings the rest.
 *
 * A sole voter approves every join. If it meets a member that it has never admitted, it was
 * restored from an older snapshot of its disk. It must stop, or two clusters would accept writes.
 * So it marks itself as a copy.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/former_member.h"
#include "node/raft_worker/newcomer.h"

/* The member that has shown us to be set back, or empty. Raft worker only. */
static char later_member[NODE_NAME_LEN];

/* NULL once the configuration has reached it. */
const RaftMember *
newcomer_find(Worker *w, uint32 id)
{
	const PeerInfo *peer = peer_find(w, id);

	return peer != NULL && peer->announced.id >= raft_conf(w->raft)->next_id ? &peer->announced : NULL;
}

/* Called for any request. The transport has authenticated `who`. */
void
newcomer_announced(Worker *w, const TpIdentity *who, const WireJoin *request)
{
	RaftMember	m = {.id = who->member_id,.voter = true,.kind = (uint8) request->kind};

	if (w->raft == NULL || m.id < raft_conf(w->raft)->next_id || request->kind > RAFT_KIND_READ_ONLY ||
		memcmp(who->cluster_id, w->cluster_id, sizeof(who->cluster_id)) != 0)
		return;
	if (worker_leads(w) && !worker_has_other_voters(w))
		strlcpy(later_member, who->name, sizeof(later_member));
	if (raft_has_quorum(w->raft, w->now_us) || !tp_address_valid(request->address))
		return;
	memcpy(m.instance, who->instance_id, sizeof(m.instance));
	strlcpy(m.name, who->name, sizeof(m.name));
	strlcpy(m.address, request->address, sizeof(m.address));
	peer_keep(w, &m);
	if (peer_find(w, m.id) != NULL)
		peer_find(w, m.id)->announced = m;
}

/* Called periodically. Returns false if w is halted. */
bool
newcomer_check_set_back(Worker *w)
{
	if (later_member[0] == '\0')
		return true;
	if (!former_member_mark(COPY_SNAPSHOT))
		ereport(LOG, (errmsg("could not note that this data directory was set back")));
	worker_halt(w, CAUSE_COPY, 0, "this data directory was set back to before member \"%s\" joined: "
				"dump what was written here since, and join with a new data directory", later_member);
	w->may_join_again = true;
	later_member[0] = '\0';
	return false;
}
