/*-------------------------------------------------------------------------
 *
 * floors.c
 *		How the Raft workers agree on the watermark.
 *
 * The watermark is a timestamp of the hybrid clock up to which no row is still to come: each
 * transaction that has drawn such a timestamp has its entry in the log, or never gets one. A
 * member's "floor" is its promise to propose no more transactions with a timestamp up to that one.
 * Each member sends the leader its floor, and the leader announces the lowest one as the watermark,
 * together with the end of its log.
 *
 * A silent member would hold the watermark back forever. So the leader "cuts it off": it appends an
 * entry that has the member's FLOOR_KEY as an exclusive key. Each transaction of that member which
 * has drawn a timestamp has the same key shared, and can no longer commit if its timestamp is
 * older. So the entry's timestamp stands in for the member's floor. node/clock/README.md has the
 * whole argument.
 *
 * A proposal can outlive its session, after a time-out or a crash. Therefore a
 * floor is held back twice: on its member until the proposals that were made
 * before it are decided, and on the leader until those that have arrived before
 * it are appended or refused.
 *
 * All state here is private to the Raft worker.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/database_number.h"
#include "node/raft_worker/floors.h"
#include "utils/builtins.h"

#define ROUND_US	INT64CONST(200000)

/* After a gap of this length in our own work, the silence of others proves nothing. */
#define STALL_US	INT64CONST(1500000)

/* A floor that does not count yet; see the file header. */
typedef struct HeldFloor
{
	HlcWord		floor;			/* 0: none */
	int32		pid;			/* the session that keeps the floor from being later, or 0 */
	int64		since_us;
} HeldFloor;

typedef struct FloorMember
{
	uint32		id;				/* 0: this place is free */

	/* The last entry that has cut it off, and the last such entry that is committed. */
	uint64		cut_index;
	HlcWord		cut_word;
	HlcWord		committed_cut_word;

	/* The rest is only used on the leader. */
	HeldFloor	held;
	HlcWord		floor;
	int32		pid;
	bool		uses_watermark;
	int64		heard_us;		/* of its last floor, or when we began to expect one */
} FloorMember;

static FloorMember members[NODE_MAX_MEMBERS + 1];

static HeldFloor own_held;
static int64 next_round_us = 0;
static int64 awake_since_us = 0;

/* The last term in which we have led, and our clock when we began to. */
static uint64 led_term = 0;
static HlcWord led_since = 0;

/* A member is cut off when the leader has not heard from it for this long. */
static int64
patience_us(void)
{
	return REPLACE_SILENCE_US + 2 * election_timeout_us();
}

/* The member must be this one or a peer. The place of a former peer is used again. */
static FloorMember *
member_of(Worker *w, uint32 id)
{
	FloorMember *unused = NULL;

	for (FloorMember *m = members; m < members + lengthof(members); m++)
		if (m->id == id)
			return m;
	for (FloorMember *m = members; unused == NULL; m++)
	{
		Assert(m < members + lengthof(members));
		if (m->id == 0 || (m->id != w->id && peer_find(w, m->id) == NULL))
			unused = m;
	}
	*unused = (FloorMember) {.id = id,.heard_us = w->now_us};
	return unused;
}

/* Transactions of the member with a timestamp up to this word have their entry, or never get one. */
static HlcWord
cut_off_at(const Worker *w, FloorMember *m)
{
	if (m->cut_index != 0 && m->cut_index <= w->committed)
		m->committed_cut_word = m->cut_word;
	return m->committed_cut_word;
}

/* ---------- the log ---------- */

void
floors_appended(Worker *w, uint64 index, RaftTimestamp timestamp, const void *payload, Size len)
{
	WsReader	entry;

	/* This runs for every entry, so those that have records are ruled out before any parsing. */
	if (len < WS_HEADER_SIZE || ws_read_nrecords(payload) != 0 ||
		!ws_read_open(&entry, payload, len))
		return;
	for (uint32 i = 0; i < entry.nkeys; i++)
	{
		WsKey		key = ws_read_key(&entry, i);
		uint32		id = (uint32) key.key;
		FloorMember *m;

		if (!key.exclusive || key.key != FLOOR_KEY(id) || (id != w->id && peer_find(w, id) == NULL))
			continue;
		m = member_of(w, id);

		/* Keep the previous cut if it is committed, since the new one does not count until then. */
		(void) cut_off_at(w, m);
		m->cut_index = index;
		m->cut_word = hlc_word_from_timestamp(to_hlc(timestamp));
		if (id == w->id)
			floors_cut_off(m->cut_word);
	}
}

void
floors_truncated(uint64 from)
{
	for (FloorMember *m = members; m < members + lengthof(members); m++)
		if (m->cut_index >= from)
			m->cut_index = 0;
}

/* One of the entries that we skip may have cut us off, so the timestamps drawn so far are void. */
void
floors_restarted(uint64 first)
{
	HlcTimestamp now;

	memset(members, 0, sizeof(members));
	memset(&own_held, 0, sizeof(own_held));
	led_term = 0;
	clock_message_timestamp(&now);
	if (first > 1)
		floors_cut_off(hlc_word_from_timestamp(now));
}

/* ---------- every member ---------- */

static bool
has_transaction_from(dlist_head *proposals, int64 until_us, uint64 committed)
{
	foreach_dlist(Pending, p, link, proposals)
	{
		if (p->kind == &transaction_entries && p->taken_us <= until_us &&
			(p->state != PENDING_APPENDED || p->index > committed))
			return true;
	}
	return false;
}

/* Sessions that are cut off cannot commit, so they hold nothing back. */
static void
take_own_floor(Worker *w)
{
	HlcTimestamp now;

	if (own_held.floor != 0 || clock_now(&now) != CLOCK_OK)
		return;
	own_held = (HeldFloor) {.floor = hlc_word_from_timestamp(now)};
	floors_find_lowest(cut_off_at(w, member_of(w, w->id)), &own_held.floor, &own_held.pid);
	own_held.since_us = node_monotonic_us();
}

/* A floor of 0 promises nothing, and only shows that we are alive. */
static void
send_floor(Worker *w, HlcWord floor, int32 pid)
{
	uint32		leader = raft_leader(w->raft);
	WireFloor	message = {raft_term(w->raft), floor, pid, watermark_is_used_here(w->now_us)};

	if (leader == w->id)
		floors_hear(w, leader, &message);
	else if (peer_is_up(w, leader))
		(void) peer_send(w, leader, WIRE_FLOOR, &message, sizeof(message));
}

static bool
send_own_floor_if_ripe(Worker *w)
{
	if (own_held.floor == 0 ||
		has_transaction_from(&w->appended, own_held.since_us, w->committed) ||
		has_transaction_from(&w->sent, own_held.since_us, w->committed) ||
		has_transaction_from(&w->queued, own_held.since_us, w->committed))
		return false;
	send_floor(w, own_held.floor, own_held.pid);
	own_held.floor = 0;
	return true;
}

/* ---------- the leader ---------- */

/*
 * A member that has restarted knows none of the earlier watermarks, and must not be given a lower
 * one. So a new leader announces none until it has news of every member.
 */
static void
begin_term_if_new(Worker *w)
{
	if (led_term == raft_term(w->raft))
		return;
	led_term = raft_term(w->raft);
	led_since = hlc_word_at(clock_reached_us());
	for (FloorMember *m = members; m < members + lengthof(members); m++)
	{
		m->floor = m->held.floor = 0;
		m->heard_us = w->now_us;
	}
}

static void
accept_floor_if_ripe(Worker *w, FloorMember *m)
{
	if (m->held.floor == 0)
		return;
	foreach_dlist(RemoteProposal, proposal, link, &w->remote)
	{
		if (proposal->from == m->id && proposal->arrived_us <= m->held.since_us)
			return;
	}
	m->floor = Max(m->floor, m->held.floor);
	m->pid = m->held.pid;
	m->held.floor = 0;
}

/*
 * Only an established leader of the sender's term knows that its log has all of the sender's
 * earlier proposals that can still commit.
 */
void
floors_hear(Worker *w, uint32 from, const WireFloor *message)
{
	FloorMember *m;

	if (!worker_leader_ready(w) || message->term != raft_term(w->raft) || (from != w->id && peer_find(w, from) == NULL))
		return;
	begin_term_if_new(w);
	m = member_of(w, from);
	m->heard_us = w->now_us;
	m->uses_watermark = message->is_in_use != 0;
	if (m->held.floor == 0)
		m->held = (HeldFloor) {message->floor, message->pid, w->now_us};
	accept_floor_if_ripe(w, m);
}

/*
 * A member is silent if its floors or its pings have stopped; applied_us is the time of its last
 * ping. Floors only come to a leader, so heard_us begins again with each term. Pings come to all
 * members, and keep frequent elections from giving a dead member a new time-out each. A member that
 * has been removed (gone_us) gets no time-out at all.
 */
static bool
is_silent(const Worker *w, const PeerInfo *peer, const FloorMember *m)
{
	int64		last_us = Max(Min(m->heard_us, peer->applied_us), awake_since_us);

	return peer->gone_us != 0 || w->now_us - last_us > patience_us();
}

/*
 * Appends an entry without records that has the keys of these members. If that is not possible now,
 * the next round tries again.
 */
static void
cut_off(Worker *w, uint32 *ids, int count)
{
	uint8		entry[WS_HEADER_SIZE + NODE_MAX_MEMBERS * WS_KEY_SIZE];
	const uint64 index = raft_last_index(w->raft);
	uint8	   *end;
	RaftBuf    *buf;

	/* An entry with keys would make the certification of a large transaction begin again. */
	if (w->certifying.counter != 0)
		return;
	qsort(ids, count, sizeof(uint32), oid_cmp);
	end = ws_write_header(entry, 0, count, 0, HOME_DATABASE, index);
	for (int i = 0; i < count; i++)
	{
		const WsKey key = {FLOOR_KEY(ids[i]), index, true};

		end = ws_write_key(end, key, index);
	}
	buf = raft_buf_new(entry, end - entry);
	if (buf != NULL && full_disk_allows_proposal(w, buf))
		(void) propose_append(w, node_fresh_xact_id(), buf);
	raft_buf_unref(buf);
}

static void
count_member(Worker *w, FloorMember *m, Watermark *watermark)
{
	HlcWord		floor;

	accept_floor_if_ripe(w, m);

	/*
	 * Only a floor or a cut of our own term is news of the member (see begin_term_if_new()). An
	 * older cut may be below what a former leader has announced. Without news the floor is 0, which
	 * stands for no watermark.
	 */
	floor = m->floor != 0 || cut_off_at(w, m) >= led_since ? Max(m->floor, cut_off_at(w, m)) : 0;
	watermark->is_in_use |= m->uses_watermark;
	if (floor >= watermark->word)
		return;
	watermark->word = floor;
	watermark->holder = m->id;
	watermark->holder_is_silent = w->now_us - m->heard_us > WORKER_PING_US;
	watermark->holder_pid = watermark->holder_is_silent ? 0 : m->pid;
}

static bool
is_witness(Worker *w, uint32 id)
{
	const RaftMember *m = raft_conf_find(raft_conf(w->raft), id);

	return m != NULL && m->kind == RAFT_KIND_WITNESS;
}

/* A member that was removed counts for as long as it is connected, since it can still propose. */
static void
announce(Worker *w)
{
	Watermark	watermark = {.word = PG_UINT64_MAX,.index = raft_last_index(w->raft)};
	uint32		silent[NODE_MAX_MEMBERS];
	int			nsilent = 0;

	begin_term_if_new(w);
	count_member(w, member_of(w, w->id), &watermark);
	for (const PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
	{
		FloorMember *m = member_of(w, peer->id);

		if (is_witness(w, peer->id))
			continue;
		count_member(w, m, &watermark);
		if (is_silent(w, peer, m))
			silent[nsilent++] = peer->id;
	}
	watermark_publish(&watermark);
	for (const PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
		if (peer->up && peer->gone_us == 0)
			(void) peer_send(w, peer->id, WIRE_WATERMARK, &watermark, sizeof(watermark));

	/* Where no client polls, a member's absence costs neither entries nor its transactions. */
	if (nsilent > 0 && watermark.is_in_use)
		cut_off(w, silent, nsilent);
}

/* ---------- the loop ---------- */

void
floors_run(Worker *w)
{
	if (w->now_us < next_round_us)
	{
		(void) send_own_floor_if_ripe(w);
		return;
	}
	if (w->now_us - next_round_us > STALL_US)
		awake_since_us = w->now_us;
	next_round_us = w->now_us + ROUND_US;

	/*
	 * A member without contact to a leader cannot tell if its wall clock is wrong, and has nowhere
	 * to send a floor. So it does not tick.
	 */
	if (!worker_leads(w) && !peer_is_up(w, raft_leader(w->raft)))
		return;
	take_own_floor(w);

	/* A member whose clock does not work is silent, so that the watermark goes on without it. */
	if (own_held.floor != 0 && !send_own_floor_if_ripe(w))
		send_floor(w, 0, 0);
	if (worker_leader_ready(w))
		announce(w);
}

int64
floors_deadline(void)
{
	return next_round_us;
}
