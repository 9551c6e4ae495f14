/*-------------------------------------------------------------------------
 *
 * propose.c
 *		Certifying and appending proposals, or forwarding them to the leader.
 *
 * Transaction ids make this exactly-once. These rules make a verdict final:
 *
 * - A leader certifies only after committing an entry of its own term. From
 *   then on, an entry that is only in other members' logs can never commit, so
 *   "refused" is final.
 * - A forwarded proposal and its verdict are valid for one term only. A member
 *   resends a proposal only after seeing the new leader's term, and from then
 *   on ignores verdicts from the old leader.
 * - A transaction id already in the log is not appended again. The origin
 *   learns of success when the entry is replicated back to it.
 * - A proposal is not resent while it is in our own log. If it is truncated,
 *   it is treated as never sent.
 *
 * A proposal therefore survives any number of leader changes, and its session
 * gets "committed" if and only if it is committed.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/applied.h"
#include "node/timeouts.h"

#include "entry/held.h"
#include "entry/recheck.h"
#include "node/raft_worker/worker.h"

#define RETRY_US		INT64CONST(5000)
#define APPLY_LAG_MAX	(NODE_COMMIT_ORDER_RING / 2)
#define FORWARD_COPY_MAX	(64 * 1024)
#define FORWARD_FIELDS		128 /* bytes of an encoded WireForward, at most */

/* ---------- leadership ---------- */

/* Can something be done with a new proposal now? */
bool
propose_may_take(const Worker *w)
{
	uint64		lag = pg_atomic_read_u64(&node_shared->commit_index) -
		pg_atomic_read_u64(&node_shared->applied_index);

	if (w->state != WORKER_RUNNING || w->leaving)
		return false;

	/*
	 * Backpressure: our tables lag, so do not let sessions get further ahead.
	 * A member that has stopped takes no writes, but quorum.skip_entry() must
	 * get through however much has been committed since.
	 */
	if (!tables_are_known(w) || w->needs_tablesync ||
		((w->ring_limited || lag > APPLY_LAG_MAX) && w->stopped_index == 0))
		return false;
	if (worker_leads(w))
		return propose_may_append(w);
	return peer_is_up((Worker *) w, raft_leader(w->raft));
}

/* ---------- the table of proposals ---------- */

/* Deliver a final refusal, waking the session if it is still waiting. */
static void
answer_pending(Worker *w, Pending *p, const NodeAnswer *answer)
{
	pending_notify(w, p, PROPOSAL_REFUSED, 0);
	if (p->procno >= 0)
		node_answer_slot(p->procno, p->xact_id, answer, 0);
	pending_free(w, p);
}

/* ---------- the leader ---------- */

/* Have its kind certify and append it. The reference to data stays the caller's. */
static ProposalVerdict
propose_certify(Worker *w, uint32 from, RaftXactId xact_id, RaftBuf *data, int64 age_us,
				uint64 *waits_for, NodeAnswer *answer)
{
	if (transaction_find(xact_id) != 0)
		return VERDICT_APPENDED;
	if (!propose_may_append(w))
		return VERDICT_RETRY;
	memset(answer, 0, sizeof(*answer));
	answer->verdict = NODE_REFUSED;
	if (abort_marker_index(xact_id) != 0)
	{
		strlcpy(answer->message, "The transaction was aborted by quorum.xact_status().",
				sizeof(answer->message));
		return VERDICT_REFUSED;
	}
	if (!full_disk_allows_proposal(w, data))
		return VERDICT_WAITS;
	return kind_of(data->data, data->len)->certify(w, from, xact_id, data, age_us, waits_for, answer);
}

/*
 * While one proposal is being certified over several iterations, all others
 * wait: they might conflict with the part already checked.
 */
static bool
must_wait(Worker *w, RaftXactId xact_id)
{
	if (w->certifying.counter == 0)
		return false;
	if (!raft_xact_id_equal(w->certifying, xact_id))
		return true;
	w->certifying_seen = true;
	return false;
}

/* Notes that certification must resume in the next iteration, or wait for a moment. */
static void
note_verdict(Worker *w, RaftXactId xact_id, ProposalVerdict verdict)
{
	if (verdict == VERDICT_UNFINISHED)
	{
		w->certifying = xact_id;
		w->certifying_seen = true;
	}
	else
		memset(&w->certifying, 0, sizeof(w->certifying));
	if (verdict == VERDICT_RETRY)
		w->retry_us = w->now_us + RETRY_US;
}

static void
certify_own(Worker *w)
{
	foreach_dlist(Pending, p, link, &w->queued)
	{
		NodeAnswer	answer;
		ProposalVerdict verdict;

		if (must_wait(w, p->xact_id))
			continue;
		if (p->withdrawn)
		{
			/*
			 * If it is not in an established leader's log, it can never
			 * commit.
			 */
			pending_notify(w, p, PROPOSAL_WITHDRAWN, 0);
			pending_free(w, p);
			continue;
		}
		verdict = propose_certify(w, w->id, p->xact_id, p->data, w->now_us - p->taken_us,
								  &p->waits_for, &answer);
		note_verdict(w, p->xact_id, verdict);
		switch (verdict)
		{
			case VERDICT_UNFINISHED:
			case VERDICT_RETRY:
				return;
			case VERDICT_APPENDED:
				/* pending_appended() has moved it; or it lies further back */
				if (p->state == PENDING_QUEUED)
				{
					/*
					 * Should not happen: pending proposals are registered
					 * before the log is read, so ready_note_appended() would
					 * have seen it.
					 */
					elog(LOG, "proposal %u-%u-" UINT64_FORMAT " is in the log unseen",
						 p->xact_id.node, p->xact_id.incarnation, (uint64) p->xact_id.counter);
					memset(&answer, 0, sizeof(answer));
					answer.verdict = NODE_UNKNOWN;
					answer_pending(w, p, &answer);
				}
				else
					applied_expect(w, p->procno, p->xact_id);
				break;
			case VERDICT_REFUSED:
				answer_pending(w, p, &answer);
				break;
			case VERDICT_WAITS:
				break;
			case VERDICT_PARKED:
				pending_set_state(w, p, PENDING_PARKED);
				p->sent_us = w->now_us;
				break;
		}
	}
}

static void
send_verdict(Worker *w, uint32 to, uint64 term, RaftXactId xact_id, const NodeAnswer *answer)
{
	WireVerdict v;

	memset(&v, 0, sizeof(v));
	v.term = term;
	v.xact_id = xact_id;
	v.verdict = (uint32) answer->verdict;
	v.conflict_key = answer->conflict_key;
	v.conflict_index = answer->conflict_index;
	v.conflict_node = answer->conflict_node;
	strlcpy(v.message, answer->message, sizeof(v.message));
	(void) peer_send(w, to, WIRE_VERDICT, &v, sizeof(v));
}

/* Tell the origin that its proposal is parked or withdrawn. */
static void
send_state(Worker *w, uint32 to, uint64 term, RaftXactId xact_id, uint32 verdict)
{
	WireVerdict v = {.term = term,.xact_id = xact_id,.verdict = verdict};

	(void) peer_send(w, to, WIRE_VERDICT, &v, sizeof(v));
}

/* Refuse a parked request. */
void
propose_refuse(Worker *w, uint32 from, uint64 term, RaftXactId xact_id, const NodeAnswer *answer)
{
	Pending    *p;

	if (from != w->id)
		send_verdict(w, from, term, xact_id, answer);
	else if ((p = pending_find(w, xact_id)) != NULL)
		answer_pending(w, p, answer);
}

/* Tell the origin to resend; it may even have become leader itself. */
static void
ask_to_resend(Worker *w, uint32 to, uint64 term, RaftXactId xact_id)
{
	send_state(w, to, term, xact_id, NODE_UNAVAILABLE);
}

/*
 * Could this be the repetition of an entry whose id we have forgotten? We would
 * refuse what is committed. The origin finds out when it has our log that far.
 */
static bool
may_be_forgotten(Worker *w, uint32 from, const WireForward *forward)
{
	RaftPeerStatus origin;

	/* An old proposal may also have been appended while its origin was the leader. */
	return (forward->is_repeated != 0 || forward->age_us > election_timeout_us()) &&
		raft_peer_status(w->raft, from, &origin) && origin.match + 1 < transaction_ids_floor();
}

/*
 * Queue a forwarded proposal for certification later in this iteration. kept
 * is the buffer that holds data, or NULL if data must be copied.
 */
void
remote_forward(Worker *w, uint32 from, const WireForward *forward, const uint8 *data, Size len,
			   RaftBuf *kept)
{
	RemoteProposal *rp;

	/*
	 * The commit timestamp must exceed everything that the session has seen.
	 * An origin whose clock is out of bounds retries until it is corrected.
	 */
	if (!worker_leads(w) || forward->term != raft_term(w->raft) ||
		clock_observe(to_hlc(forward->timestamp), from, NULL) == CLOCK_TOO_FAR_AHEAD ||
		(w->remote_bytes > 0 && w->remote_bytes + len > WORKER_REMOTE_MAX_BYTES) ||
		may_be_forgotten(w, from, forward) ||
		(rp = calloc(1, sizeof(*rp))) == NULL)
	{
		ask_to_resend(w, from, forward->term, forward->xact_id);
		return;
	}
	rp->from = from;
	rp->term = forward->term;
	rp->xact_id = forward->xact_id;
	rp->age_us = forward->age_us;
	rp->arrived_us = w->now_us;
	rp->data = kept != NULL ? raft_buf_part(kept, data - kept->data, len) : raft_buf_new(data, len);
	if (rp->data == NULL)
	{
		free(rp);
		ask_to_resend(w, from, forward->term, forward->xact_id);
		return;
	}
	rp->form = ws_read_open(&rp->reader, rp->data->data, len) ? ENTRY_UNFINISHED : ENTRY_MALFORMED;
	w->remote_bytes += len;
	dlist_push_tail(&w->remote, &rp->link);
	(void) node_gather(!kind_of(rp->data->data, len)->changes_no_rows);
}

static void
certify_remote(Worker *w)
{
	foreach_dlist(RemoteProposal, rp, link, &w->remote)
	{
		NodeAnswer	answer;
		ProposalVerdict verdict;

		if (rp->form == ENTRY_UNFINISHED)
			rp->form = transaction_read_some(&rp->reader);
		if (rp->form == ENTRY_MALFORMED)
		{
			if (rp->reader.newer)
				other_version_heard(w, rp->from);
			else
				ereport(LOG,
						(errmsg("member %u sent an entry that cannot be read", rp->from),
						 errdetail("The entry is damaged: %s.", rp->reader.error)));
			remote_free(w, rp);
			continue;
		}
		if (rp->form == ENTRY_UNFINISHED)
		{
			w->reading = true;
			continue;
		}
		if (worker_leads(w) && must_wait(w, rp->xact_id))
			continue;
		if (!worker_leads(w) || rp->term != raft_term(w->raft) ||
			raft_transferee(w->raft) != RAFT_NONE || w->clock_fenced ||
			!full_disk_allows_append(w))
		{
			ask_to_resend(w, rp->from, rp->term, rp->xact_id);
			remote_free(w, rp);
			continue;
		}
		verdict = propose_certify(w, rp->from, rp->xact_id, rp->data, rp->age_us, &rp->waits_for, &answer);
		note_verdict(w, rp->xact_id, verdict);
		switch (verdict)
		{
			case VERDICT_UNFINISHED:
			case VERDICT_RETRY:
				return;
			case VERDICT_APPENDED:
				break;
			case VERDICT_REFUSED:
				send_verdict(w, rp->from, rp->term, rp->xact_id, &answer);
				break;
			case VERDICT_WAITS:
				continue;
			case VERDICT_PARKED:
				send_state(w, rp->from, rp->term, rp->xact_id, WIRE_VERDICT_PARKED);
				break;
		}
		remote_free(w, rp);
	}
}

/* Certify in arrival order, resuming a partly certified proposal first. */
static void
certify_all(Worker *w)
{
	bool		one = w->certifying.counter != 0;

	w->certifying_seen = false;
	w->reading = false;
	certify_remote(w);
	certify_own(w);
	if (one && !w->certifying_seen)
		memset(&w->certifying, 0, sizeof(w->certifying));	/* it has gone */
	if (one && w->certifying.counter == 0)
	{
		certify_remote(w);
		certify_own(w);
	}
}

/* ---------- every other session ---------- */

/* One that is sent without a copy. */
typedef struct Forwarded
{
	uint8		fields[FORWARD_FIELDS];
	RaftBuf    *data;
} Forwarded;

static void
release_forwarded(void *arg)
{
	Forwarded  *large = arg;

	raft_buf_unref(large->data);
	free(large);
}

/* Forward a proposal to the leader, or withdraw it if it was abandoned. */
static bool
propose_forward(Worker *w, Pending *p, uint32 leader)
{
	TpPart		parts[2];
	uint8		fields[FORWARD_FIELDS];

	if (p->withdrawn)
	{
		WireWithdraw wire = {raft_term(w->raft), p->xact_id};

		parts[0] = (TpPart)
		{
			fields, wire_encode(WIRE_WITHDRAW, &wire, fields)
		};
		return tp_send(w->tp, leader, WIRE_WITHDRAW, TP_BULK, parts, 1, NULL, NULL) == TP_SEND_OK;
	}
	else
	{
		WireForward message;
		HlcTimestamp timestamp;
		Forwarded  *large;

		memset(&message, 0, sizeof(message));
		message.term = raft_term(w->raft);
		message.xact_id = p->xact_id;
		message.age_us = w->now_us - p->taken_us;
		message.is_repeated = p->was_forwarded;
		p->was_forwarded = p->exposed = true;
		clock_message_timestamp(&timestamp);
		message.timestamp = from_hlc(timestamp);
		Assert(message_bound(wire_format(WIRE_FORWARD)) <= FORWARD_FIELDS);
		parts[0] = (TpPart)
		{
			fields, wire_encode(WIRE_FORWARD, &message, fields)
		};
		parts[1] = (TpPart)
		{
			p->data->data, p->data->len
		};
		if (p->data->len < FORWARD_COPY_MAX || (large = malloc(sizeof(Forwarded))) == NULL)
			return tp_send(w->tp, leader, WIRE_FORWARD, TP_BULK, parts, 2, NULL, NULL) == TP_SEND_OK;

		memcpy(large->fields, fields, sizeof(fields));
		large->data = raft_buf_ref(p->data);
		parts[0].data = large->fields;
		if (tp_send(w->tp, leader, WIRE_FORWARD, TP_BULK, parts, 2, release_forwarded, large) == TP_SEND_OK)
			return true;
		release_forwarded(large);
		return false;
	}
}

static void
forward_queued(Worker *w)
{
	uint32		leader = raft_leader(w->raft);

	foreach_dlist(Pending, p, link, &w->queued)
	{
		if (!propose_forward(w, p, leader))
		{
			w->retry_us = w->now_us + RETRY_US;
			return;
		}
		pending_set_state(w, p, PENDING_SENT);
		p->sent_term = raft_term(w->raft);
		p->sent_us = w->now_us;
	}
}

/*
 * Withdraw a proposal that its session has abandoned. If it may be in some
 * log, ask the leader to drop it. If it was already appended, the grant is
 * released once it commits (publish_commits).
 */
void
propose_withdraw(Worker *w, Pending *p)
{
	p->withdrawn = true;
	switch (p->state)
	{
		case PENDING_QUEUED:
			if (!p->exposed)
				pending_free(w, p);
			break;
		case PENDING_SENT:
		case PENDING_PARKED:
			pending_set_state(w, p, PENDING_QUEUED);
			w->retry_us = 0;
			break;
		case PENDING_APPENDED:
			break;
	}
}

/*
 * A member withdraws a forwarded proposal. Because of resends we may hold
 * several copies: queued, parked, or in the log.
 */
void
remote_withdraw(Worker *w, uint32 from, const WireWithdraw *wire)
{
	if (!worker_leader_ready(w) || wire->term != raft_term(w->raft))
	{
		send_state(w, from, wire->term, wire->xact_id, NODE_UNAVAILABLE);
		return;
	}
	foreach_dlist(RemoteProposal, rp, link, &w->remote)
	{
		if (rp->from == from && raft_xact_id_equal(rp->xact_id, wire->xact_id))
			remote_free(w, rp);
	}
	KINDS_CALL(withdraw, w, wire->xact_id);

	/* If it is in the log, its origin will see it there and clean up. */
	if (transaction_find(wire->xact_id) == 0)
		send_state(w, from, wire->term, wire->xact_id, WIRE_VERDICT_WITHDRAWN);
}

/*
 * A refused transaction may be proposed again, with later snapshot indexes
 * (rows/commit.c), while a resent copy of the first attempt may still get a
 * verdict. If that names an entry above those indexes, it holds for this attempt too.
 * So does one about a held key, which no snapshot index escapes.
 */
static bool
is_for_earlier_attempt(const Pending *p, const WireVerdict *v)
{
	WsReader	keys;

	return v->conflict_index != 0 && held_holder(v->message) == NULL && ws_read_open(&keys, p->data->data, p->data->len) &&
		keys.kind == WS_KIND_TRANSACTION && keys.nkeys > 0 &&
		v->conflict_index <= (v->conflict_key != 0 ? recheck_snapshot_of(&keys, v->conflict_key) : recheck_lowest_snapshot(&keys));
}

/* The leader's answer to a proposal that it did not append. */
void
propose_verdict(Worker *w, uint32 from, const WireVerdict *v)
{
	Pending    *p;
	NodeAnswer	answer;

	p = pending_find(w, v->xact_id);
	if (p == NULL || (p->state != PENDING_SENT && p->state != PENDING_PARKED) ||
		p->sent_term != v->term)
		return;
	if (v->verdict == WIRE_VERDICT_PARKED)
	{
		if (!p->withdrawn && p->state == PENDING_SENT)
			pending_set_state(w, p, PENDING_PARKED);
		return;
	}
	if (v->verdict == WIRE_VERDICT_WITHDRAWN)
	{
		if (p->withdrawn)
		{
			pending_notify(w, p, PROPOSAL_WITHDRAWN, 0);
			pending_free(w, p);
		}
		return;
	}
	if (v->verdict == NODE_REFUSED)
	{
		if (is_for_earlier_attempt(p, v))
			return;
		memset(&answer, 0, sizeof(answer));
		answer.verdict = NODE_REFUSED;
		answer.conflict_key = v->conflict_key;
		answer.conflict_index = v->conflict_index;
		answer.conflict_node = v->conflict_node;
		strlcpy(answer.message, v->message, sizeof(answer.message));
		answer_pending(w, p, &answer);
		return;
	}
	/* not taken */
	pending_set_state(w, p, PENDING_QUEUED);
	w->retry_us = w->now_us + RETRY_US;
}

/* Resend in case a message or its reply was lost on a live connection. */
static void
resend_stale(Worker *w)
{
	int64		patience_us = 2 * election_timeout_us();

	foreach_dlist(Pending, p, link, &w->sent)
	{
		if (w->now_us - p->sent_us < patience_us)
			break;
		pending_set_state(w, p, PENDING_QUEUED);
	}
}

/* Repeat parked requests, which the leader would otherwise expire. */
static void
refresh_parked(Worker *w)
{
	uint32		leader = raft_leader(w->raft);

	if (leader == w->id || leader == RAFT_NONE)
		return;
	for (;;)
	{
		Pending    *p = dlist_head_element(Pending, link, &w->parked);

		if (w->now_us - p->sent_us < PARKED_REFRESH_US || !propose_forward(w, p, leader))
			return;
		p->sent_us = w->now_us;
		dlist_delete(&p->link);
		dlist_push_tail(&w->parked, &p->link);
	}
}

/* Is a proposal partly read or certified, so that the loop must not sleep? */
bool
propose_has_work(const Worker *w)
{
	return (w->certifying.counter != 0 || w->reading) && w->state == WORKER_RUNNING && worker_leader_ready(w) &&
		w->retry_us <= w->now_us;
}

void
propose_run(Worker *w)
{
	if (w->nposted > 0 && propose_may_take(w))
		mailbox_take_posted(w, NULL);
	if (!dlist_is_empty(&w->sent))
		resend_stale(w);
	if (!dlist_is_empty(&w->parked))
		refresh_parked(w);
	KINDS_CALL(before, w);
	if (dlist_is_empty(&w->queued) && dlist_is_empty(&w->remote))
	{
		memset(&w->certifying, 0, sizeof(w->certifying));
		w->reading = false;
		return;
	}
	if (w->now_us < w->retry_us)
		return;
	w->retry_us = 0;
	if (worker_leads(w))
	{
		if (worker_leader_ready(w) && (!w->pacing.gathering || propose_has_work(w)))
			certify_all(w);
		return;
	}
	memset(&w->certifying, 0, sizeof(w->certifying));
	certify_remote(w);			/* sends everything back */
	if (peer_is_up(w, raft_leader(w->raft)))
		forward_queued(w);
}
