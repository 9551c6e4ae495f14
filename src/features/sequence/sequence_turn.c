/*-------------------------------------------------------------------------
 *
 * sequence_turn.c
 *		Members take turns at a sequence, so that its values ascend.
 *
 * Claims ascend in the order of the log. So values ascend in time if no block is
 * used by a call that begins after a later claim. There are two kinds of block:
 *
 *	closed	only for the calls that had begun when its claim was sent. Members that
 *			alternate claim these, which costs one entry a turn.
 *	open	for any call on its member, the "holder". No other member may claim
 *			while the block can be used.
 *
 * A member that finds another one holding sends a "recall". The holder closes its
 * block when it applies that entry, and answers with a "release", which sets the
 * sequence back to the last value drawn. The release is certified like a claim, so
 * it takes effect only if nothing has moved the sequence meanwhile.
 *
 * A holder that lags, is frozen or is cut off sees no recall. Therefore it needs a
 * "lease": it must have applied all that was committed SEQUENCE_LEASE_US before the
 * call began. The Raft worker keeps that up in the background, by read indexes.
 * Without a release, the recalling member waits that long, and the rest of the block
 * is a gap. This assumes only that monotonic clocks run at nearly the same rate.
 *
 * After a start or a table sync, a member does not know the holder. It then waits
 * until all members have applied its recall, or again for the end of any lease.
 *
 * Of two concurrent claims the one nearer to the leader wins, every time. So a member
 * whose claims are refused joins a "queue", by an entry that cannot be refused, and
 * the others let it go first. The queue is only for fairness.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "features/sequence/sequence_blocks.h"
#include "features/sequence/sequences_internal.h"
#include "node/chore.h"
#include "node/node.h"
#include "node/status.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "rows/internal_entry.h"
#include "xact_state/state.h"

/* A lease, and what the rates of two clocks may differ by. */
#define LEASE_WAIT_US		(SEQUENCE_LEASE_US * 11 / 10)

/* One refusal may only mean that this member had not applied the last claim yet. */
#define REFUSALS_TO_QUEUE	2

#define KEEP_LEASE_US		(10 * USECS_PER_MINUTE)
#define POLL_MS				10

/* All that was committed before this time is applied here. Private to the process. */
static int64 fresh_us = 0;

bool
sequence_is_ordered(Oid seq)
{
	/* One writer has the only blocks, and members of the last release answer no recall. */
	return !writer_is_single() && sequence_definition(seq).seqcache == 1 &&
		cluster_version_at_least(PGQ_V1_4);
}

/* ---------- the holder ---------- */

bool
sequence_turn_take(SequenceDraw *draw)
{
	int64		as_of_us;
	uint64		index;

	if (!draw->is_ordered)
		return sequence_blocks_take(draw);

	/* A recall closes the block before it counts as applied, so look at the block last. */
	if (node_freshness(&as_of_us, &index) && node_applied_index() >= index)
		fresh_us = Max(fresh_us, as_of_us);
	pg_read_barrier();
	draw->fresh_us = fresh_us;
	if (!sequence_blocks_take(draw))
		return false;
	if (sequence_blocks_leased_since(draw->begun_us - 2 * SEQUENCE_LEASE_US))
		node_want_freshness(SEQUENCE_LEASE_US, draw->begun_us);
	return true;
}

bool
sequence_turn_renew_lease(SequenceDraw *draw)
{
	int64		now_us = node_monotonic_us();
	int64		timeout_us = (int64) quorum_commit_timeout_ms * 1000;
	uint64		index;

	if (!draw->is_ordered || !sequence_blocks_has_open(draw))
		return false;
	node_require(NEED_WRITE);
	if (!node_read_index(timeout_us > 0 ? now_us + timeout_us : 0, &index))
		node_report_no_quorum("", "No leader confirmed that this member may still draw values.");
	sequence_await_entry(index);
	fresh_us = now_us;
	return true;
}

/*
 * The Raft worker renews leases for a few seconds after each call. A distant member would feel
 * the round trip after a longer pause, so it keeps them up for longer.
 */
static bool
wants_lease(ChoreRun *run)
{
	return node_is_distant() && sequence_blocks_leased_since(node_monotonic_us() - KEEP_LEASE_US);
}

static void
keep_lease(void)
{
	node_want_freshness(SEQUENCE_LEASE_US, node_monotonic_us());
}

const Chore sequence_chores[] = {
	{
		.name = "keep the lease on blocks of sequences",
		.worker = CHORE_IN_SCHEDULER,
		.needs = CHORE_NEEDS(WRITE),
		.period_ms = 1000,
		.plan = wants_lease,
		.call = keep_lease,
	},
	{0}
};

/* A member that has restarted has forgotten its block, and answers if the recall names it. */
void
sequence_turn_answer(Oid seq, const char *name, uint32 holder)
{
	uint64		index = node_applied_index();	/* before the turn is read */
	SequenceTurn turn = sequence_blocks_turn(seq);

	if (turn.holder != HOLDER_UNKNOWN)
		holder = turn.holder;
	if (turn.is_recalled && holder == node_id() && member_may(NEED_MEMBERSHIP))
		logentry_send_certified(sequence_statement(name, STEP_RELEASE, &turn.unused),
								sequence_key(name), index);
}

/* ---------- the other members ---------- */

/* No block is open on a sequence that has given no value since it was created or set. */
bool
sequence_turn_is_elsewhere(const SequenceTurn *turn, bool is_called)
{
	if (turn->holder == HOLDER_UNKNOWN)
		return is_called && !node_is_alone();
	return turn->holder != HOLDER_NONE && turn->holder != node_id();
}

/* Only voters report what they apply, but a member that joins can write before it has a vote. */
static bool
is_applied_by_all_writers(uint64 index, int64 deadline_us)
{
	NodeStatus *status = node_status();
	char		message[NODE_DETAIL_LEN];
	bool		all_vote = true;

	for (int i = 0; i < status->nmembers; i++)
		if (status->members[i].is_learner && status->members[i].kind == RAFT_KIND_DATA)
			all_vote = false;
	pfree(status);
	return all_vote &&
		node_wait_applied_elsewhere(index, NODE_VOTERS_ALL, deadline_us, message) == NODE_APPLIED;
}

void
sequence_turn_outlast(Oid seq, const SequenceTurn *turn, uint64 index)
{
	int64		deadline_us = node_monotonic_us() + LEASE_WAIT_US;

	if (!is_applied_by_all_writers(index, deadline_us))
		while (node_monotonic_us() < deadline_us)
			node_pause(POLL_MS);
	sequence_blocks_end_turn(seq, turn);
}

void
sequence_turn_outlast_commit(void)
{
	int64		deadline_us = node_monotonic_us() + LEASE_WAIT_US;

	if (xact.entry.index != 0 && !is_applied_by_all_writers(xact.entry.index, deadline_us))
		while (node_monotonic_us() < deadline_us && !QueryCancelPending && !ProcDiePending)
			node_nap(POLL_MS * 1000L);
}

/* The key of a recall makes the leader refuse a claim that the holder has already sent. */
static void
recall(Oid seq, const char *name, const SequenceTurn *turn)
{
	const SequenceBlock holder = {.first = turn->holder};
	uint64		index = logentry_submit_key(sequence_statement(name, STEP_RECALL, &holder),
											sequence_key(name));
	int64		deadline_us = node_monotonic_us() + LEASE_WAIT_US;

	sequence_await_entry(index);
	if (sequence_blocks_turn(seq).holder == HOLDER_UNKNOWN)
	{
		sequence_turn_outlast(seq, turn, index);
		return;
	}
	while (node_monotonic_us() < deadline_us)
	{
		index = node_applied_index();	/* before the turn is read */
		if (!sequence_blocks_turn(seq).is_recalled)
			return;
		(void) node_wait_applied(index + 1, deadline_us);
	}
	sequence_blocks_end_turn(seq, turn);
}

bool
sequence_turn_allows_claim(const SequenceDraw *draw, const char *name, bool is_called,
						   uint64 index, bool wait)
{
	const SequenceTurn turn = sequence_blocks_turn(draw->seq);
	const SequenceBlock none = {0};
	bool		is_next = turn.nqueued == 0 || turn.queue[0] == node_id();
	bool		may_queue = turn.nqueued < TURN_QUEUE;

	if (!wait)
		return is_next && turn.holder == node_id() && !turn.is_recalled;
	for (int i = 0; i < turn.nqueued; i++)
		if (turn.queue[i] == node_id())
			may_queue = false;

	if (is_next && sequence_turn_is_elsewhere(&turn, is_called))
		recall(draw->seq, name, &turn);
	else if (may_queue && (!is_next || draw->refusals >= REFUSALS_TO_QUEUE))
		sequence_await_entry(logentry_submit(sequence_statement(name, STEP_QUEUE, &none)));
	else if (!is_next)
		(void) node_wait_applied(index + 1, turn.queue_until_us);
	else
		return true;
	return false;
}
