/*-------------------------------------------------------------------------
 *
 * sim_set_back.c
 *		Runs in which any members' disks are set back, to snapshots of any age.
 *
 * No consensus survives that, so from the first time on the oracle has no single
 * committed log. What must hold even so:
 *
 * log-matching	no term is used twice
 * erased			no member loses an entry that it has applied, but by its own disk
 * split			in the end two members are equal, or both know of their split
 * liveness		without a split, the member with the best log gets all going
 *
 * The driver does as receive.c and history.c of the Raft worker. A ping is no
 * message here: the receiver reads what it would carry.
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "sim.h"

#define END_ROUNDS	400			/* election timeouts until all must be well */

void
sim_set_back_options(SimOptions *options)
{
	options->set_back = true;
	options->machines = options->voters = options->voters > 4 ? 5 : 3;
	options->membership = false;
	options->fault_mix &= ~(uint32_t) (SIM_FAULT_ROT | SIM_FAULT_MISDIRECT | SIM_FAULT_WIPE);
	options->fault_mix |= SIM_FAULT_CRASH | SIM_FAULT_PARTITION;
	options->client_gap_us += options->election_timeout_us * options->clients / 20;	/* for longer runs */
}

/* ---------- the driver ---------- */

static bool
is_running(const SimNode *node)
{
	return node->up && node->raft != NULL && !node->dying;
}

static void
compare_log(SimNode *node, const SimNode *from, uint64_t known)
{
	if (!raft_history_shows_loss(&from->history, node->raft, known))
		return;
	sim_trace(node->world, "n%u has lost entries up to %lu", node->id, (unsigned long) known);
	SIM_CHECK(node->world, node->snapshot != NULL, "split: n%u, never set back, is said to have lost entries", node->id);
	raft_lost_entries(node->raft, known);
	SIM_CHECK(node->world, rlog_suspend_voting(node->log, known) == RLOG_OK, "trust-status: n%u: rlog_suspend_voting", node->id);
	node->recovering = node->next.wanted = node->next.writes = true;
}

bool
sim_set_back_ping(SimNode *node, SimNode *from)
{
	uint64_t   *known = &node->known_index[from->machine];
	RaftPeerStatus status;

	node->split_index[from->machine] = raft_history_split(&node->history, &from->history);
	if (node->split_index[from->machine] != 0)
	{
		*known = 0;
		return false;
	}
	(void) raft_history_adopt(&node->history, &from->history);
	if (*known < from->published)
		*known = from->published;
	if (raft_peer_status(node->raft, from->id, &status) && *known < status.match && *known < node->published)
		*known = status.match < node->published ? status.match : node->published;
	compare_log(node, from, from->known_index[node->machine]);
	return true;
}

bool
sim_set_back_admits(SimNode *node, const RaftMsg *msg)
{
	SimNode    *from = sim_node_of(node->world, msg->from);

	if (!is_running(from) || !sim_set_back_ping(node, from) || raft_history_split_by(&node->history, node->raft, msg) != 0)
		return false;
	if (msg->type == RAFT_MSG_HEARTBEAT)
		compare_log(node, from, msg->commit);
	return true;
}

/* ---------- snapshots ---------- */

static void
copy_disk(SimDisk *to, const SimDisk *from)
{
	sim_disk_wipe(to);
	for (const SimName *file = from->current.names; file < from->current.names + from->current.count; file++)
	{
		int			fd = sim_disk_open(to, file->name, true);

		if (fd < 0 || (file->inode->size > 0 && sim_disk_write(to, fd, 0, file->inode->current, file->inode->size) < 0) ||
			sim_disk_sync(to, fd) < 0 || sim_disk_close(to, fd) < 0 || sim_disk_sync_names(to) < 0)
			abort();
	}
}

static void
take_snapshot(SimNode *node)
{
	if (node->snapshot == NULL)
	{
		node->snapshot = calloc(1, sizeof(SimSnapshot));
		if (node->snapshot == NULL)
			abort();
		sim_disk_init(&node->snapshot->disk, &node->world->rand);
	}
	sim_trace(node->world, "n%u: a snapshot of its disk", node->id);
	copy_disk(&node->snapshot->disk, &node->disk);
	node->snapshot->flushed = node->flushed;
	node->snapshot->history = node->history;
}

/* That takes longer than an election, and no connection outlasts it. */
static void
set_back(SimNode *node)
{
	SimWorld   *world = node->world;

	if (node->up)
		sim_node_stop(node, true);
	sim_trace(world, "n%u is set back", node->id);
	world->stats.set_back++;
	copy_disk(&node->disk, &node->snapshot->disk);
	node->applied = node->flushed = node->snapshot->flushed;
	node->history = node->snapshot->history;
	for (SimEvent *event = world->queue.heap; event < world->queue.heap + world->queue.count; event++)
		if (event->kind == SIM_EV_MESSAGE && (event->from == node->id || event->to == node->id))
			event->to = RAFT_NONE;
	node->incarnation++;
	sim_later(node, SIM_EV_RESTART, world->options.election_timeout_us * (int64_t) sim_between(&world->rand, 2, 6), 0);
}

/* Once in each election timeout. */
void
sim_set_back_event(SimWorld *world)
{
	SimEvent	next = {.kind = SIM_EV_SET_BACK, .machine = -1, .at_us = world->now_us + world->options.election_timeout_us};
	bool		strikes = world->phase == SIM_PHASE_SAFETY && sim_chance(&world->rand, SIM_PPM / 8);

	sim_queue_push(&world->queue, next);
	for (SimNode *node = world->nodes; node < world->nodes + world->nnodes; node++)
	{
		if (strikes && node->snapshot != NULL && sim_chance(&world->rand, SIM_PPM / 2))
			set_back(node);
		else if (world->phase == SIM_PHASE_SAFETY && sim_chance(&world->rand, SIM_PPM / 6))
			take_snapshot(node);
		for (SimNode *from = world->nodes; from < world->nodes + world->nnodes; from++)
			if (from != node && is_running(node) && is_running(from) && !world->links[from->machine][node->machine].blocked)
				(void) sim_set_back_ping(node, from);
		if (is_running(node))
			sim_node_drain(node);
	}
}

/* ---------- the end ---------- */

/* Could all vote for it? If there is none, what one knows it has lost is gone, and an administrator has to act. */
static bool
has_best_log(const SimWorld *world, const SimNode *node)
{
	uint64_t	last = raft_last_index(node->raft);
	uint64_t	term = raft_term_at(node->raft, last);

	for (const SimNode *other = world->nodes; other < world->nodes + world->nnodes; other++)
	{
		uint64_t	its_last = raft_last_index(other->raft);
		uint64_t	its_term = raft_term_at(other->raft, its_last);

		if (its_term > term || (its_term == term && its_last > last) || rlog_nonvoting_until(other->log) > last)
			return false;
	}
	return !node->recovering;
}

static const char *
unfinished(SimWorld *world)
{
	const SimNode *leader = sim_world_leader(world);
	const SimNode *end = world->nodes + world->nnodes;

	world->stats.splits = 0;
	for (const SimNode *a = world->nodes; a < end; a++)
		for (const SimNode *b = world->nodes; b < end; b++)
		{
			bool		is_split = !sim_oracle_precedes(world, &a->applied, &b->applied) && !sim_oracle_precedes(world, &b->applied, &a->applied);

			if (!is_running(a))
				return "liveness: a member is down";
			if (is_split && a->split_index[b->machine] == 0)
				return "split: two members differ, and do not know";
			world->stats.splits |= a->split_index[b->machine] != 0;
		}
	for (const SimNode *node = world->nodes; node < end && world->stats.splits == 0; node++)
	{
		if (leader == NULL && has_best_log(world, node))
			return "liveness: no leader";
		if (leader != NULL && (node->applied.index != raft_last_index(leader->raft) || node->applied.chain != leader->applied.chain))
			return "liveness: a member does not become equal to the leader";
	}
	return NULL;
}

void
sim_set_back_end(SimWorld *world)
{
	const char *why = "liveness: nothing happens";

	world->phase = SIM_PHASE_LIVENESS;
	sim_faults_heal(world);
	sim_client_finish(world);
	for (int round = 0; round < END_ROUNDS && (why != NULL || round < END_ROUNDS / 10); round++)
	{
		int64_t		until_us = world->now_us + world->options.election_timeout_us;
		SimEvent	event;

		while (world->now_us < until_us && sim_queue_pop(&world->queue, &event))
			sim_world_step(world, &event);
		why = unfinished(world);
	}
	SIM_CHECK(world, why == NULL, "%s, after disks were set back", why);
	SIM_CHECK(world, world->stats.splits == 0 || world->stats.set_back > 0, "split: reported, but no disk was set back");
}
