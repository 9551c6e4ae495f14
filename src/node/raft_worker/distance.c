/*-------------------------------------------------------------------------
 *
 * distance.c
 *		Is this member far from those that must take its entries?
 *
 * The round trips of pings tell. A busy machine delays some of them, distance
 * delays all: so a peer is distant after some seconds without a fast one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/worker.h"
#include "node/timeouts.h"

#define SLOW_US			INT64CONST(5000)
#define SLOW_FOR_US		(7 * WORKER_PING_US / 2)

static bool
member_is_distant(Worker *w, uint32 id)
{
	const PeerInfo *peer = peer_find(w, id);

	return peer != NULL && peer->is_distant;
}

/* Does every majority include a distant voter? */
static bool
majority_is_distant(Worker *w)
{
	int			voters = 0;
	int			near = 0;

	foreach_voter(m, raft_conf(w->raft))
	{
		voters++;
		near += !member_is_distant(w, m->id);
	}
	return 2 * near <= voters;
}

void
distance_note(Worker *w, PeerInfo *peer, int64 round_trip_us)
{
	int64		now_us = node_monotonic_us();

	if (round_trip_us < SLOW_US)
		peer->slow_since_us = 0;
	else if (peer->slow_since_us == 0)
		peer->slow_since_us = now_us;
	peer->is_distant = peer->slow_since_us != 0 && now_us - peer->slow_since_us >= SLOW_FOR_US;
	pg_atomic_write_u32(&node_shared->is_distant, member_is_distant(w, raft_leader(w->raft)) || majority_is_distant(w));
}
