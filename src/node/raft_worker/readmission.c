/*-------------------------------------------------------------------------
 *
 * readmission.c
 *		A removed member joins again only with a token that was made after its removal.
 *
 * An administrator who removes a member does not want it to come back by itself. But it still has
 * the cluster's secret or its certificate, so these cannot tell it from a server that is welcome.
 *
 * Therefore each member draws a random "ticket" whenever the configuration loses a member, and
 * sends it to the remaining ones. quorum.join_token() includes it. A server that was removed, or
 * that has the name of one, must show a present ticket of any member, which it cannot know from
 * before. Other servers need none, so their tokens do not expire. Nor does a server that has left
 * by itself. We take its word for that: a person who controls its files could as well give it
 * another name.
 *
 * The ticket is in shared memory, under status_lock; a restart draws another. The names of the last
 * removed members are in the file pg_quorum/removed_names, as hashes. Pings carry them, so that
 * members which were down or have joined later learn them too. A crash before the file is written
 * is mended in the same way.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <openssl/crypto.h>
#include <unistd.h>

#include "lib/crc32c.h"
#include "lib/small_file.h"
#include "node/raft_worker/worker.h"

#define NAMES_FILE		"removed_names"
#define NAMES_MAGIC		"PGQRMNAM"

/* Raft worker only. */
static WireRemoved removed;

/* Ids are never reused, so this only grows. */
static uint32
count_removals(const RaftConf *conf)
{
	return conf->next_id - 1 - conf->nmembers;
}

uint32
readmission_name_hash(const char *name)
{
	return pgq_crc32c_finish(pgq_crc32c_add(pgq_crc32c_start(), name, strlen(name)));
}

/* ---------- who was removed ---------- */

void
readmission_load(void)
{
	if (!small_file_get(NAMES_FILE, NAMES_MAGIC, &removed, sizeof(removed)))
		memset(&removed, 0, sizeof(removed));
}

void
readmission_forget(void)
{
	(void) unlink(SMALL_FILE_DIRECTORY "/" NAMES_FILE);
	(void) unlink(SMALL_FILE_DIRECTORY "/" NODE_LEFT_FILE);
	memset(&removed, 0, sizeof(removed));
}

/* Keeps the names with the highest ids, so that all members' lists converge. True if it is new. */
static bool
add_name(uint32 id, uint32 name_hash)
{
	int			place = 0;

	/* Use the place that has this name, or else the one with the lowest id. */
	for (int i = 0; i < WIRE_REMOVED_MAX; i++)
	{
		if (removed.ids[i] != 0 && removed.name_hashes[i] == name_hash)
		{
			place = i;
			break;
		}
		if (removed.ids[i] < removed.ids[place])
			place = i;
	}
	if (removed.ids[place] >= id)
		return false;
	removed.ids[place] = id;
	removed.name_hashes[place] = name_hash;
	return true;
}

static void
save_names(void)
{
	(void) small_file_write(NAMES_FILE, NAMES_MAGIC, &removed, sizeof(removed));
}

/* Not the name of one that was replaced: that goes on in conf. */
void
readmission_note_removed(const RaftConf *conf, const PeerInfo *peer)
{
	for (uint32 i = 0; i < conf->nmembers; i++)
		if (readmission_name_hash(conf->members[i].name) == peer->name_hash)
			return;
	if (add_name(peer->id, peer->name_hash))
		save_names();
}

/* Has a server of that name been admitted since the removal of this id? */
static bool
has_returned(const RaftConf *conf, uint32 id, uint32 name_hash)
{
	for (uint32 i = 0; i < conf->nmembers; i++)
		if (conf->members[i].id > id && readmission_name_hash(conf->members[i].name) == name_hash)
			return true;
	return false;
}

/* Forget such names, or they would count as removed after quorum.force_new_cluster(). */
void
readmission_note_returned(const RaftConf *conf)
{
	for (int i = 0; i < WIRE_REMOVED_MAX; i++)
		if (removed.ids[i] != 0 && has_returned(conf, removed.ids[i], removed.name_hashes[i]))
		{
			removed.ids[i] = 0;
			save_names();
		}
}

/* ---------- tickets ---------- */

/* After the configuration has changed. */
void
readmission_renew_ticket(Worker *w)
{
	NodeTicket	ticket = {.removals = count_removals(raft_conf(w->raft))};

	if (ticket.removals == node_shared->ticket.removals)
		return;
	if (!pg_strong_random(ticket.random, sizeof(ticket.random)))
		ereport(FATAL, (errmsg("could not generate random bytes")));
	LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
	node_shared->ticket = ticket;
	LWLockRelease(node_shared->status_lock);
	w->ping_us = 0;
}

void
readmission_fill_ping(WirePing *ping)
{
	ping->ticket = node_shared->ticket;
	ping->removed = removed;
}

void
readmission_take_ping(Worker *w, PeerInfo *peer, const WirePing *ping)
{
	bool		changed = false;

	peer->ticket = ping->ticket;
	for (int i = 0; i < WIRE_REMOVED_MAX; i++)
		if (!has_returned(raft_committed_conf(w->raft), ping->removed.ids[i], ping->removed.name_hashes[i]))
			changed |= add_name(ping->removed.ids[i], ping->removed.name_hashes[i]);
	if (changed)
		save_names();
}

/* ---------- a server that wants to join ---------- */

/* On that server: did it leave by itself when it had this id? */
bool
readmission_has_left(uint32 former_id)
{
	uint32		id;

	return small_file_get(NODE_LEFT_FILE, NODE_LEFT_MAGIC, &id, sizeof(id)) && id == former_id;
}

static bool
was_removed(Worker *w, const WireJoin *join)
{
	const RaftConf *conf = raft_conf(w->raft);
	uint32		name_hash = readmission_name_hash(join->name);
	const RaftMember *m = member_by_name(conf, join->name);
	bool		has_name = false;

	for (int i = 0; i < WIRE_REMOVED_MAX; i++)
		has_name |= removed.ids[i] != 0 && removed.name_hashes[i] == name_hash;
	if (m != NULL && admin_has_added(w, m, join->instance))
		return false;
	if (m != NULL)
		has_name = false;		/* another has taken it since */
	return has_name ||
		(join->former_id != 0 && join->former_id < conf->next_id && raft_conf_find(conf, join->former_id) == NULL);
}

static bool
is_present_ticket(Worker *w, const NodeTicket *ticket)
{
	bool		found = CRYPTO_memcmp(ticket, &node_shared->ticket, sizeof(NodeTicket)) == 0;

	for (int i = 0; i < w->npeers; i++)
		found |= w->peers[i].gone_us == 0 && CRYPTO_memcmp(ticket, &w->peers[i].ticket, sizeof(NodeTicket)) == 0;

	/* A member that has yet to learn of the last removal still has a ticket from before it. */
	return found && ticket->removals >= count_removals(raft_conf(w->raft));
}

bool
readmission_allows(Worker *w, const WireJoin *join)
{
	return join->has_left != 0 || !was_removed(w, join) || is_present_ticket(w, &join->ticket);
}
