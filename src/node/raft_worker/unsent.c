/*-------------------------------------------------------------------------
 *
 * unsent.c
 *		Asking other members about their changes of asynchronous tables
 *		(node/unsent.h).
 *
 * A member answers a question at once, with its last commit. It also tells all
 * others whenever its merge worker has made progress. When that progress has
 * reached the commit in an answer, all that the member had acknowledged before the
 * question is in the log.
 *
 * We ask when a session waits, and regularly while there are asynchronous tables,
 * so that reads of bounded staleness rarely have to. A lost message is made up for
 * by the next question.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/unsent.h"

#define ROUTINE_US	INT64CONST(200000)

/* The oldest answer of a member whose last commit is not sent yet. */
typedef struct OpenAnswer
{
	int64		asked_us;		/* 0: none */
	HlcWord		written;
} OpenAnswer;

/* These two arrays have the order of the configuration, without this member. */
static UnsentPeers peers;
static OpenAnswer open_answers[NODE_MAX_MEMBERS];
static bool peers_changed = true;

static bool has_assumed_commit = false;
static UnsentState reported;
static int64 last_asked_us = 0;

/* ---------- this member's changes ---------- */

static void
tell(Worker *w, uint32 id, int64 asked_us)
{
	WireUnsent	message = {.asked_us = asked_us,.state = unsent_own()};

	/* Sending takes what the one writer needs: current tables, and a majority between elections. */
	message.can_send = member_may(NEED_WRITER);
	(void) peer_send(w, id, WIRE_UNSENT, &message, sizeof(message));
}

void
unsent_asked(Worker *w, uint32 from, const WireUnsentAsk *question)
{
	UnsentState own = unsent_own();

	if (!has_assumed_commit)
		return;
	tell(w, from, question->asked_us);
	if (question->is_urgent && own.written > own.sent)
		unsent_hurry();
}

/* ---------- those of the others ---------- */

static void
close_answer_if_sent(UnsentPeer *peer, OpenAnswer *open)
{
	if (open->asked_us == 0 || peer->state.sent < open->written)
		return;
	peer->complete_us = open->asked_us;
	peer->complete_index = peer->state.sent_index;
	open->asked_us = 0;
}

void
unsent_answered(Worker *w, uint32 from, const WireUnsent *answer)
{
	for (int i = 0; i < peers.count; i++)
	{
		UnsentPeer *peer = &peers.peer[i];
		OpenAnswer *open = &open_answers[i];

		if (peer->id != from)
			continue;

		/* A member that has restarted begins at 0, but what it had sent stays sent. */
		if (answer->state.sent > peer->state.sent)
		{
			peer->state.sent = answer->state.sent;
			peer->state.sent_index = answer->state.sent_index;
		}
		peer->state.merged_index = answer->state.merged_index;
		peer->can_send = answer->can_send != 0;
		peer->unanswered_us = 0;
		if (answer->asked_us > peer->answered_us)
		{
			peer->answered_us = answer->asked_us;
			peer->state.written = answer->state.written;
		}

		/* Under constant writes the newest answer is never sent yet, so the oldest is kept. */
		close_answer_if_sent(peer, open);
		if (open->asked_us == 0 && peer->answered_us > peer->complete_us)
			*open = (OpenAnswer) {peer->answered_us, peer->state.written};
		close_answer_if_sent(peer, open);
		peers_changed = true;
	}
}

static void
follow_configuration(Worker *w)
{
	static uint32 log_number = 0;
	const RaftConf *conf = raft_conf(w->raft);
	UnsentPeers former;

	if (peers.conf_index == conf->index && log_number == node_log_number() && peers.next_id == conf->next_id)
		return;
	former = peers;
	if (log_number != node_log_number())
		former.count = 0;
	log_number = node_log_number();
	peers = (UnsentPeers) {.conf_index = conf->index,.next_id = conf->next_id};
	memset(open_answers, 0, sizeof(open_answers));
	for (const RaftMember *m = conf->members; m < conf->members + conf->nmembers; m++)
	{
		UnsentPeer *peer = &peers.peer[peers.count];

		if (m->id == w->id)
			continue;
		for (int i = 0; i < former.count; i++)
			if (former.peer[i].id == m->id)
				*peer = former.peer[i];
		peer->id = m->id;
		strlcpy(peer->name, m->name, sizeof(peer->name));
		peer->is_voter = m->voter;
		peer->is_witness = m->kind == RAFT_KIND_WITNESS;
		peers.count++;
	}
	peers_changed = true;
}

static void
ask(Worker *w, UnsentPeer *peer, bool is_urgent)
{
	WireUnsentAsk question = {node_monotonic_us(), is_urgent};

	(void) peer_send(w, peer->id, WIRE_UNSENT_ASK, &question, sizeof(question));
	if (peer->unanswered_us == 0)
		peer->unanswered_us = question.asked_us;
	peers_changed = true;
}

void
unsent_run(Worker *w)
{
	const bool	is_urgent = unsent_take_question();
	const bool	asks = is_urgent || (unsent_has_worker() && w->now_us - last_asked_us >= ROUTINE_US);
	const UnsentState own = unsent_own();
	const bool	has_news = own.sent != reported.sent || own.merged_index != reported.merged_index;
	HlcTimestamp now;

	/* There may be changes from before the server's start. */
	if (!has_assumed_commit && clock_now(&now) == CLOCK_OK)
	{
		(void) unsent_note_written();
		has_assumed_commit = true;
	}
	follow_configuration(w);
	for (UnsentPeer *peer = peers.peer; peer < peers.peer + peers.count; peer++)
	{
		if (peer->can_be_asked != peer_is_up(w, peer->id))
		{
			peer->can_be_asked = !peer->can_be_asked;
			peer->unanswered_us = 0;
			peers_changed = true;
		}
		if (!peer->can_be_asked || peer->is_witness)
			continue;
		if (has_news)
			tell(w, peer->id, 0);
		if (asks)
			ask(w, peer, is_urgent);
	}
	reported = own;
	if (asks)
		last_asked_us = w->now_us;
	if (peers_changed)
		unsent_publish(&peers);
	peers_changed = false;
}
