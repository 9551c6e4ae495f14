/*-------------------------------------------------------------------------
 *
 * trials.c
 *		The Raft worker's part in carrying trials to other members (node/trial_relay.h).
 *
 * At the origin, we send a session's request to the members that it names, collect their replies,
 * and answer the session when none is left to wait for. On the member that tries, requests pass one
 * at a time through the "inbox" in shared memory, to the trial worker, which we start if there is
 * none. That worker is connected to one database, and makes way when a request is for another.
 *
 * Nothing here has to succeed. A request that cannot be sent, stored or begun in time is returned
 * without an answer, and the session then asks that member over an SQL connection. So a request
 * that has not begun after PATIENCE_US is sent back, and one slow trial keeps no other from being
 * made.
 *
 * We set no timer: the event loop comes by often enough for these time-outs.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/background_job.h"
#include "node/raft_worker/trials.h"
#include "node/trial_inbox.h"

#define PATIENCE_US		INT64CONST(500000)
#define MAX_WAITING		64
#define MAX_URGENT		(Size) (64 * 1024)	/* a longer request would delay heartbeats */

/* The request of one of our sessions. */
typedef struct OwnTrial
{
	dlist_node	link;
	int			procno;
	RaftXactId	slot_xact_id;
	RaftXactId	id;
	int64		deadline_us;
	int			nsilent;
	uint32		silent[NODE_MAX_MEMBERS];
	Size		len;
	char		replies[NODE_INLINE_SIZE];
} OwnTrial;

/* The request of another member, until the inbox is empty. */
typedef struct WaitingTrial
{
	dlist_node	link;
	uint32		from;
	RaftXactId	id;
	DatabaseNumber database;
	int64		arrived_us;
	Size		len;
	uint8		data[FLEXIBLE_ARRAY_MEMBER];
} WaitingTrial;

static dlist_head own = DLIST_STATIC_INIT(own);
static dlist_head waiting = DLIST_STATIC_INIT(waiting);
static int	nwaiting = 0;
static bool worker_started = false; /* for the request in the inbox */

static bool
trials_send(Worker *w, uint32 to, WireType type, WireTrial trial, const void *data, Size len)
{
	uint8		fields[WIRE_MAX_FIELDS];
	TpPart		parts[2] = {{fields, wire_encode(type, &trial, fields)}, {data, len}};

	return w->state == WORKER_RUNNING &&
		tp_send(w->tp, to, type, len <= MAX_URGENT ? TP_URGENT : TP_BULK, parts, len > 0 ? 2 : 1, NULL, NULL) == TP_SEND_OK;
}

static void
trials_send_answer(Worker *w, uint32 to, RaftXactId id, const void *data, Size len)
{
	WireTrial	trial = {id};

	(void) trials_send(w, to, WIRE_TRIAL_ANSWER, trial, data, len);
}

/* ---------- the origin ---------- */

void
trials_begin(Worker *w, int procno, RaftXactId slot_xact_id, const uint8 *data, Size len)
{
	OwnTrial   *trial = calloc(1, sizeof(OwnTrial));
	WireTrial	wire;
	uint32		count;
	Size		start;

	if (trial == NULL)
	{
		answer_request(w, procno, slot_xact_id, ERRCODE_OUT_OF_MEMORY, "out of memory");
		return;
	}
	memcpy(&wire.database, data, sizeof(uint32));
	memcpy(&count, data + sizeof(uint32), sizeof(count));
	start = (2 + count) * sizeof(uint32);
	NODE_ASSERT(count <= NODE_MAX_MEMBERS && start <= len);
	trial->procno = procno;
	trial->slot_xact_id = trial->id = slot_xact_id;

	/*
	 * With the incarnation, a late answer from before a restart cannot pass for one to this trial.
	 */
	trial->id.incarnation = pg_atomic_read_u32(&node_shared->incarnation);
	trial->deadline_us = w->now_us + TRIAL_TIMEOUT_MS * INT64CONST(1000);
	wire.id = trial->id;
	for (uint32 i = 2; i < 2 + count; i++)
	{
		uint32		member;

		memcpy(&member, data + i * sizeof(uint32), sizeof(member));
		if (trials_send(w, member, WIRE_TRIAL, wire, data + start, len - start))
			trial->silent[trial->nsilent++] = member;
	}
	dlist_push_tail(&own, &trial->link);
}

/* A reply that does not fit is dropped, so the session asks that member again in the other way. */
static void
add_reply(OwnTrial *trial, uint32 member, const void *answer, Size len)
{
	TrialReplyHead head = {member, (uint32) len};

	if (trial->len + sizeof(head) + len > sizeof(trial->replies))
		return;
	memcpy(trial->replies + trial->len, &head, sizeof(head));
	memcpy(trial->replies + trial->len + sizeof(head), answer, len);
	trial->len += sizeof(head) + len;
}

void
trials_answered(uint32 from, const WireTrial *wire, const uint8 *answer, Size len)
{
	dlist_iter	iter;

	dlist_foreach(iter, &own)
	{
		OwnTrial   *trial = dlist_container(OwnTrial, link, iter.cur);

		for (int i = 0; i < trial->nsilent && raft_xact_id_equal(trial->id, wire->id); i++)
		{
			if (trial->silent[i] != from)
				continue;
			trial->silent[i] = trial->silent[--trial->nsilent];
			if (len > 0)
				add_reply(trial, from, answer, len);
			return;
		}
	}
}

/* Is there a member left to wait for? */
static bool
still_waits(Worker *w, OwnTrial *trial)
{
	for (int i = trial->nsilent - 1; i >= 0; i--)
	{
		const PeerInfo *peer = w->state == WORKER_RUNNING ? peer_find(w, trial->silent[i]) : NULL;
		bool		is_up = peer != NULL && peer->up;

		if (is_up && w->now_us < trial->deadline_us)
			continue;

		/* An empty reply says that the member is late. One that is down gets no reply at all. */
		if (is_up)
			add_reply(trial, trial->silent[i], "", 0);
		trial->silent[i] = trial->silent[--trial->nsilent];
	}
	return trial->nsilent > 0;
}

static void
finish_own(OwnTrial *trial)
{
	NodeSlot   *slot = &node_shared->slots[trial->procno];

	SpinLockAcquire(&slot->mutex);
	if (slot->state == SLOT_TAKEN && raft_xact_id_equal(slot->xact_id, trial->slot_xact_id))
		memcpy(slot->small, trial->replies, trial->len);
	SpinLockRelease(&slot->mutex);
	answer_slot(trial->procno, trial->slot_xact_id, NODE_COMMITTED, trial->len, "");
	dlist_delete(&trial->link);
	free(trial);
}

/* ---------- the member that tries ---------- */

void
trials_asked(Worker *w, uint32 from, const WireTrial *wire, const uint8 *request, Size len)
{
	WaitingTrial *trial = len <= TRIAL_MAX_BYTES && nwaiting < MAX_WAITING ? malloc(sizeof(WaitingTrial) + len) : NULL;

	if (trial == NULL)
	{
		trials_send_answer(w, from, wire->id, NULL, 0);
		return;
	}
	w->pacing.client_us = w->now_us;	/* it needs what the origin has applied, now */
	trial->from = from;
	trial->id = wire->id;
	trial->database = wire->database;
	trial->arrived_us = node_monotonic_us();
	trial->len = len;
	memcpy(trial->data, request, len);
	dlist_push_tail(&waiting, &trial->link);
	nwaiting++;
}

/* False: there is none, and no slot for one. */
static bool
have_trial_worker(void)
{
	BackgroundWorker worker;

	if (worker_started || pg_atomic_read_u32(&trial_inbox->worker_proc) != 0)
		return true;
	jobworker_describe(&worker, "pg_quorum trial worker", "trial_worker_main", BGW_NEVER_RESTART);
	frame_place_worker(&worker, trial_inbox->database);
	worker_started = RegisterDynamicBackgroundWorker(&worker, NULL);
	return worker_started;
}

/* Sends the answer, or gives the request up. True if the inbox is empty now. */
static bool
tend_inbox(Worker *w)
{
	uint32		state = pg_atomic_read_u32(&trial_inbox->state);

	if (state == INBOX_EMPTY || state == INBOX_RUNNING)
		return state == INBOX_EMPTY;
	pg_read_barrier();

	/* Leave a request to the trial worker, unless it has waited too long or there can be none. */
	if (state == INBOX_REQUEST && w->now_us < trial_inbox->arrived_us + PATIENCE_US && have_trial_worker())
		return false;
	if (!pg_atomic_compare_exchange_u32(&trial_inbox->state, &state, INBOX_EMPTY))
		return false;			/* the trial worker has taken it just now */
	trials_send_answer(w, trial_inbox->from, trial_inbox->id, trial_inbox->data,
					   state == INBOX_ANSWER ? trial_inbox->len : 0);
	return true;
}

static void
fill_inbox(const WaitingTrial *trial)
{
	trial_inbox->from = trial->from;
	trial_inbox->id = trial->id;
	trial_inbox->database = trial->database;
	trial_inbox->arrived_us = trial->arrived_us;
	trial_inbox->len = trial->len;
	memcpy(trial_inbox->data, trial->data, trial->len);
	worker_started = false;
	(void) pg_atomic_exchange_u32(&trial_inbox->state, INBOX_REQUEST);
	node_wake_proc(pg_atomic_read_u32(&trial_inbox->worker_proc));
}

/*
 * Passes the oldest request to the trial worker if the inbox is free, and sends back those that
 * have waited too long.
 */
static void
serve_waiting(Worker *w)
{
	for (;;)
	{
		bool		is_empty = tend_inbox(w);
		WaitingTrial *trial;

		if (dlist_is_empty(&waiting))
			return;

		/* The list is in the order of arrival, so if its first request may wait, all may. */
		trial = dlist_head_element(WaitingTrial, link, &waiting);
		if (is_empty)
			fill_inbox(trial);
		else if (w->now_us < trial->arrived_us + PATIENCE_US)
			return;
		else
			trials_send_answer(w, trial->from, trial->id, NULL, 0);
		dlist_delete(&trial->link);
		nwaiting--;
		free(trial);
	}
}

/* In every loop iteration and state. */
void
trials_run(Worker *w)
{
	dlist_mutable_iter iter;

	serve_waiting(w);
	dlist_foreach_modify(iter, &own)
	{
		OwnTrial   *trial = dlist_container(OwnTrial, link, iter.cur);

		if (!still_waits(w, trial))
			finish_own(trial);
	}
}
