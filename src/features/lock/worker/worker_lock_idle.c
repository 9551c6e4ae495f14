/*-------------------------------------------------------------------------
 *
 * worker_lock_idle.c
 *		Passing the idle times of leases from one leader to the next.
 *
 * If each leader restarted every lease, frequent elections would keep a dead holder's locks
 * forever. But renewals are not in the log, and a leader must never end a lease before the time that
 * another leader has promised. Three steps give it the idle times (machine/lockidle.c):
 *
 * 1. The leader broadcasts the idle times, and the other members store them. The times stand still
 *    there, so a holder loses nothing while there is no leader that could take its renewal.
 * 2. The leader confirms a renewal only when a majority has set that lease's idle time to 0.
 * 3. A new leader asks a majority, and goes on from the lowest time that it hears for each lease.
 *    One of those members has taken part in step 2 for the last confirmed renewal. Until they have
 *    answered, the leader counts from its election, and broadcasts nothing.
 *
 * A member that has answered takes no message of an earlier term. It forgets all idle times when
 * the configuration changes, since majorities of distant configurations need not overlap.
 *
 * The state is private to the Raft worker.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/lock/worker/worker_lock.h"
#include "lib/bytes.h"

#define REPEAT_US		INT64CONST(100000)

/* A long list is broadcast less often. */
#define US_PER_LEASE	250

/* Further leases restart with each leader, until the ones before them have ended. */
#define MAX_LISTED		8192

/* On the wire: u32 node, u32 incarnation, u32 idle_ms, and the lease's id. */
#define IDLE_BYTES		(12 + LK_UUID_LEN)

typedef struct MemberSet
{
	int			count;
	uint32		ids[RAFT_MAX_MEMBERS];
} MemberSet;

static struct
{
	/* on each member */
	uint64		conf_index;
	uint64		heard_term;		/* with heard_id: the newest list that was stored */
	uint64		heard_id;

	/* on the leader */
	uint64		last_id;		/* of a message */
	int64		send_us;		/* when to ask or broadcast again */
	bool		has_resumed;	/* step 3 is done */
	MemberSet	answered;

	/* step 2 */
	LkIdle	   *renewed;		/* malloc'ed; NULL: no round is in progress */
	size_t		nrenewed;
	uint64		round_id;		/* of the round's first message */
	int64		repeat_us;
	MemberSet	noted;
}			idle;

static LkIdle listed[MAX_LISTED];

/* ---------- majorities ---------- */

static bool
set_has(const MemberSet *set, uint32 id)
{
	for (int i = 0; i < set->count; i++)
		if (set->ids[i] == id)
			return true;
	return false;
}

static void
set_add(MemberSet *set, uint32 id)
{
	if (!set_has(set, id) && set->count < RAFT_MAX_MEMBERS)
		set->ids[set->count++] = id;
}

/*
 * Are these members and the leader itself a majority? While the configuration changes, that must
 * hold among both the old and the new voters.
 */
static bool
is_majority(const Worker *w, const MemberSet *set)
{
	const RaftConf *conf = raft_conf(worker_raft(w));
	int			lead = 0;
	int			outgoing_lead = 0;

	foreach_member(m, conf)
	{
		const int	vote = m->id == worker_id(w) || set_has(set, m->id) ? 1 : -1;

		lead += m->voter ? vote : 0;
		outgoing_lead += m->voter_outgoing ? vote : 0;
	}
	return lead > 0 && (!conf->joint || outgoing_lead > 0);
}

/* ---------- messages ---------- */

static void
send_list(Worker *w, uint32 to, const WireLock *wire, const LkIdle *list, size_t count)
{
	const Size	len = sizeof(*wire) + count * IDLE_BYTES;
	uint8	   *message = malloc(len);
	uint8	   *at;

	if (message == NULL)
		return;					/* like a lost message */
	memcpy(message, wire, sizeof(*wire));
	at = message + sizeof(*wire);
	for (size_t i = 0; i < count; i++, at += IDLE_BYTES)
	{
		put_u32(at, list[i].node);
		put_u32(at + 4, list[i].incarnation);
		put_u32(at + 8, list[i].idle_ms);
		memcpy(at + 12, list[i].lease, LK_UUID_LEN);
	}
	(void) peer_send(w, to, WIRE_LOCK, message, len);
	free(message);
}

static void
send_to_peers(Worker *w, WireLockKind kind, const MemberSet *except, const LkIdle *list, size_t count)
{
	const WireLock wire = {.kind = kind,.term = locks.lead_term,.id = ++idle.last_id};

	for (int i = 0; i < worker_npeers(w); i++)
		if (worker_peer_is_up(w, i) && (except == NULL || !set_has(except, worker_peer_id(w, i))))
			send_list(w, worker_peer_id(w, i), &wire, list, count);
}

/* Decodes the first MAX_LISTED records into `listed`, and returns their number. */
static size_t
decode_list(const uint8 *data, Size len)
{
	const size_t count = Min(len / IDLE_BYTES, MAX_LISTED);

	for (size_t i = 0; i < count; i++, data += IDLE_BYTES)
	{
		listed[i].node = get_u32(data);
		listed[i].incarnation = get_u32(data + 4);
		listed[i].idle_ms = get_u32(data + 8);
		memcpy(listed[i].lease, data + 12, LK_UUID_LEN);
	}
	return count;
}

/* ---------- on each member ---------- */

static void
follow_configuration(const Worker *w)
{
	const uint64 index = raft_conf(worker_raft(w))->index;

	if (index != idle.conf_index && locks.ls != NULL)
		lk_idle_clear(locks.ls);
	idle.conf_index = index;
}

/*
 * Step 1 for LOCK_IDLE_TIMES, whose list replaces all times; step 2 for LOCK_IDLE_ENDED, whose list
 * sets the times of the renewed leases to 0. A member without a lock state can confirm the latter
 * too, since the state that it will get has no idle times.
 */
static void
store_list(Worker *w, uint32 from, const WireLock *wire, const uint8 *data, Size len)
{
	const WireLock reply = {.kind = LOCK_IDLE_NOTED,.term = wire->term,.id = wire->id};
	const size_t count = decode_list(data, len);

	/* A message that has been overtaken could bring back a time from before a renewal. */
	if (wire->term < raft_term(worker_raft(w)) || wire->term < idle.heard_term ||
		(wire->term == idle.heard_term && wire->id <= idle.heard_id))
		return;
	idle.heard_term = wire->term;
	idle.heard_id = wire->id;
	if (locks.ls != NULL)
	{
		/*
		 * If we could not decode all renewals, any lease may be among the rest. 0 is safe for all
		 * of them.
		 */
		if (wire->kind == LOCK_IDLE_TIMES || count * IDLE_BYTES != len)
			lk_idle_clear(locks.ls);
		lk_idle_set(locks.ls, listed, count);
	}
	if (wire->kind == LOCK_IDLE_ENDED)
		send_list(w, from, &reply, NULL, 0);
}

/*
 * Step 3. We answer only a leader of our own term, so that store_list() ignores earlier leaders
 * from now on.
 */
static void
answer_leader(Worker *w, uint32 from, const WireLock *wire)
{
	const WireLock reply = {.kind = LOCK_IDLE_ANSWER,.term = wire->term};

	if (wire->term == raft_term(worker_raft(w)))
		send_list(w, from, &reply, listed, locks.live ? lk_idle_list(locks.ls, listed, MAX_LISTED) : 0);
}

void
lock_idle_message(Worker *w, uint32 from, const WireLock *wire, const uint8 *data, Size len)
{
	const bool	is_for_this_leader = locks.leading && wire->term == locks.lead_term;

	if (!worker_is_running(w))
		return;
	follow_configuration(w);
	if (wire->kind == LOCK_IDLE_TIMES || wire->kind == LOCK_IDLE_ENDED)
		store_list(w, from, wire, data, len);
	else if (wire->kind == LOCK_IDLE_QUESTION)
		answer_leader(w, from, wire);
	else if (wire->kind == LOCK_IDLE_NOTED && is_for_this_leader && wire->id >= idle.round_id)
		set_add(&idle.noted, from);
	else if (wire->kind == LOCK_IDLE_ANSWER && is_for_this_leader && !idle.has_resumed)
	{
		lk_idle_lower(locks.ls, listed, decode_list(data, len));
		set_add(&idle.answered, from);
	}
}

void
lock_idle_closed(void)
{
	lock_idle_end_round();
	idle.heard_term = idle.heard_id = 0;
}

/* ---------- on the leader ---------- */

void
lock_idle_lead(void)
{
	idle.has_resumed = false;
	idle.answered.count = 0;
	idle.send_us = 0;
}

void
lock_idle_begin_round(Worker *w, LkIdle *renewed, size_t count)
{
	lock_idle_end_round();
	idle.renewed = renewed;
	idle.nrenewed = count;
	idle.noted.count = 0;
	idle.round_id = idle.last_id + 1;
	idle.repeat_us = 0;
	(void) lock_idle_round_is_done(w);
}

/*
 * Has a majority noted the round's renewals? If not, this sends them again to the members that have
 * not answered.
 */
bool
lock_idle_round_is_done(Worker *w)
{
	if (idle.renewed == NULL || is_majority(w, &idle.noted))
		return true;
	if (worker_now_us(w) >= idle.repeat_us)
	{
		idle.repeat_us = worker_now_us(w) + REPEAT_US;
		send_to_peers(w, LOCK_IDLE_ENDED, &idle.noted, idle.renewed, idle.nrenewed);
	}
	return false;
}

void
lock_idle_end_round(void)
{
	free(idle.renewed);
	idle.renewed = NULL;
}

/*
 * On the leader: step 3 until a majority has answered, and step 1 from then on. This needs no timer
 * of its own, since a leader that has peers wakes up for its heartbeats.
 */
void
lock_idle_run(Worker *w)
{
	const int64 now_us = worker_now_us(w);
	size_t		count;

	follow_configuration(w);
	if (!idle.has_resumed && is_majority(w, &idle.answered))
	{
		lk_idle_resume(locks.ls, now_us);
		idle.has_resumed = true;
		idle.send_us = 0;
	}
	if (now_us < idle.send_us)
		return;
	idle.send_us = now_us + REPEAT_US;
	if (!idle.has_resumed)
	{
		send_to_peers(w, LOCK_IDLE_QUESTION, &idle.answered, NULL, 0);
		return;
	}
	lk_idle_measure(locks.ls, now_us);
	count = lk_idle_list(locks.ls, listed, MAX_LISTED);
	idle.send_us += (int64) count * US_PER_LEASE;
	if (count > 0)
		send_to_peers(w, LOCK_IDLE_TIMES, NULL, listed, count);
}
