/*-------------------------------------------------------------------------
 *
 * unsent.c
 *		How far each member has sent its changes of asynchronous tables: the side
 *		of sessions and of the merge worker. See unsent.h.
 *
 * A change of an asynchronous table is "written" when it commits on its member, "sent" when that
 * member's merge worker has put it into the log, and "merged" on each member that has it in its
 * table. A session that needs other members' changes, or needs them to have its own, states a goal
 * and polls unsent_check(). That function has the Raft worker ask the other members
 * (raft_worker/unsent.c), and sorts those that keep the goal from being reached into "awaited" and
 * "missing". The wait is over when none is awaited, so the caller must still look at the missing
 * ones.
 *
 * An UnsentMark is a member's id with a reading of its clock, as a causal token carries it. It
 * stands for all that the member had written by then, and is unrelated to the mark of a member that
 * differs.
 *
 * Under the spinlock, sessions write own.written, the merge worker the rest of
 * own, and the Raft worker the peers. A crash leaves nothing: the Raft worker
 * then assumes a commit at its start, and the merge worker finds out whether any
 * change is left.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "compat.h"
#include "lib/shared_part.h"
#include "node/clock/clock_shmem.h"
#include "node/mailbox.h"
#include "node/timeouts.h"
#include "node/unsent.h"

#define ASK_AGAIN_US	INT64CONST(100000)

typedef struct UnsentShared
{
	pg_atomic_uint32 worker;	/* the merge worker's procno + 1, or 0 */
	pg_atomic_uint32 hurry;		/* the merge worker is to end its rest */
	pg_atomic_uint32 question;	/* the Raft worker is to ask the other members now */

	slock_t		mutex;
	uint32		log_number;		/* the log whose indexes own has */
	UnsentState own;
	UnsentPeers peers;
} UnsentShared;

static UnsentShared *shared = NULL;

void
unsent_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum unsent changes", sizeof(UnsentShared)))
		return;
	pg_atomic_init_u32(&shared->worker, 0);
	pg_atomic_init_u32(&shared->hurry, 0);
	pg_atomic_init_u32(&shared->question, 0);
	SpinLockInit(&shared->mutex);
}

/* ---------- this member ---------- */

/* Progress in a former log means nothing in this one. Only `written` does not depend on the log. */
UnsentState
unsent_own(void)
{
	uint32		log_number = node_log_number();
	UnsentState own;

	SpinLockAcquire(&shared->mutex);
	own = shared->log_number == log_number ? shared->own : (UnsentState) {.written = shared->own.written};
	SpinLockRelease(&shared->mutex);
	return own;
}

/*
 * This runs after a commit, and must not fail. If the clock refuses to tick, we take a time just
 * beyond the one that it has reached, since the result only has to exceed the earlier readings.
 */
HlcWord
unsent_note_written(void)
{
	HlcTimestamp now;
	HlcWord		word = clock_now(&now) == CLOCK_OK ? hlc_word_from_timestamp(now) : hlc_word_at(clock_reached_us() + 1);

	SpinLockAcquire(&shared->mutex);
	shared->own.written = Max(shared->own.written, word);
	SpinLockRelease(&shared->mutex);
	return word;
}

void
unsent_attach_worker(bool is_running)
{
	pg_atomic_write_u32(&shared->worker, is_running ? compat_my_procno() + 1 : 0);
}

void
unsent_note_progress(HlcWord sent, uint64 sent_index, uint64 merged_index)
{
	uint32		log_number = node_log_number();
	UnsentState own = unsent_own();

	if (sent <= own.sent && merged_index == own.merged_index)
		return;
	SpinLockAcquire(&shared->mutex);
	shared->log_number = log_number;
	shared->own.sent = Max(sent, own.sent);
	shared->own.sent_index = sent > own.sent ? sent_index : own.sent_index;
	shared->own.merged_index = merged_index;
	SpinLockRelease(&shared->mutex);
	node_wake_raft();
}

bool
unsent_has_worker(void)
{
	return pg_atomic_read_u32(&shared->worker) != 0;
}

void
unsent_hurry(void)
{
	if (pg_atomic_exchange_u32(&shared->hurry, 1) == 0)
		node_wake_proc(pg_atomic_read_u32(&shared->worker));
}

bool
unsent_take_hurry(void)
{
	return pg_atomic_exchange_u32(&shared->hurry, 0) != 0;
}

/* ---------- other members ---------- */

static void
copy_peers(UnsentPeers *to, const UnsentPeers *from)
{
	SpinLockAcquire(&shared->mutex);
	memcpy(to, from, offsetof(UnsentPeers, peer) + from->count * sizeof(UnsentPeer));
	SpinLockRelease(&shared->mutex);
}

void
unsent_publish(const UnsentPeers *peers)
{
	copy_peers(&shared->peers, peers);
}

bool
unsent_take_question(void)
{
	return pg_atomic_read_u32(&shared->question) != 0 && pg_atomic_exchange_u32(&shared->question, 0) != 0;
}

static const UnsentPeer *
find_peer(const UnsentPeers *peers, uint32 id)
{
	for (int i = 0; i < peers->count; i++)
		if (peers->peer[i].id == id)
			return &peers->peer[i];
	return NULL;
}

/* What a removed member has sent is before its removal, and the rest will not come. */
static bool
mark_is_sent(const UnsentPeers *peers, UnsentMark mark, uint64 *index)
{
	const UnsentPeer *peer = find_peer(peers, mark.node);

	*index = peer != NULL ? peer->state.sent_index : peers->conf_index;
	return peer != NULL ? peer->state.sent >= mark.word : mark.node < peers->next_id;
}

bool
unsent_mark_is_sent(UnsentMark mark, uint64 *index)
{
	UnsentPeers peers;
	UnsentState own;

	if (mark.node != node_id())
	{
		copy_peers(&peers, &shared->peers);
		return mark_is_sent(&peers, mark, index);
	}
	own = unsent_own();
	*index = own.sent_index;
	return own.sent >= mark.word;
}

static void
add_name(char *names, const char *name)
{
	Size		len = strlen(names);

	if (len + strlen(name) + 4 < NODE_DETAIL_LEN)
		snprintf(names + len, NODE_DETAIL_LEN - len, "%s\"%s\"", len > 0 ? ", " : "", name);
}

/*
 * Adds a member that keeps the goal from being reached to the missing or the awaited ones.
 *
 * It is missing if it cannot be asked, or leaves our questions unanswered: a member that is paused
 * keeps its connection, so only its silence gives it away. If it has answered since the wait began,
 * it is missing only if it says that it cannot send, for lack of a majority or because it does not
 * apply the log. An older answer may be out of date, so we wait a while for a new one.
 */
static void
note_lacking(const UnsentPeer *peer, const UnsentGoal *goal, bool is_last_try, UnsentResult *result)
{
	const int64 now_us = node_monotonic_us();
	bool		is_missing;

	if (!peer->can_be_asked || (peer->unanswered_us != 0 && now_us - peer->unanswered_us > REPLACE_SILENCE_US))
		is_missing = true;
	else if (peer->answered_us >= goal->begun_us)
		is_missing = !peer->can_send;
	else
		is_missing = is_last_try || now_us - goal->begun_us > REPLACE_SILENCE_US;
	add_name(is_missing ? result->missing : result->awaited, peer->name);
}

/*
 * Is all that the voters had acknowledged by goal->as_of_us in the log? result->as_of_us becomes
 * the latest time for which that is known of all of them, which can be later than the goal's. A
 * member that falls short does not lower it below the goal's, and is named in the result instead.
 */
static void
check_all_members(const UnsentPeers *peers, const UnsentGoal *goal, bool is_last_try, UnsentResult *result)
{
	for (const UnsentPeer *peer = peers->peer; peer < peers->peer + peers->count; peer++)
	{
		if (!peer->is_voter || peer->is_witness)
			continue;
		result->index = Max(result->index, peer->complete_index);
		result->as_of_us = Min(result->as_of_us, Max(peer->complete_us, goal->as_of_us));
		if (peer->complete_us < goal->as_of_us)
			note_lacking(peer, goal, is_last_try, result);
	}
}

static void
check_marks(const UnsentPeers *peers, const UnsentGoal *goal, bool is_last_try, UnsentResult *result)
{
	for (const UnsentMark *mark = goal->marks; mark < goal->marks + goal->nmarks; mark++)
	{
		const UnsentPeer *peer = find_peer(peers, mark->node);
		UnsentPeer	newcomer = {.can_be_asked = true};
		uint64		index;

		if (mark->node == node_id())
			continue;
		if (mark_is_sent(peers, *mark, &index))
		{
			result->index = Max(result->index, index);
			continue;
		}

		/* Our log may have yet to reach the entry that adds the member. */
		snprintf(newcomer.name, sizeof(newcomer.name), "%u", mark->node);
		note_lacking(peer != NULL ? peer : &newcomer, goal, is_last_try, result);
	}
}

/* As for synchronous tables, a witness counts toward a majority, and not toward all. */
static void
check_merges(const UnsentPeers *peers, const UnsentGoal *goal, bool is_last_try, UnsentResult *result)
{
	int			voters = 1;
	int			merged = 1;

	for (const UnsentPeer *peer = peers->peer; peer < peers->peer + peers->count; peer++)
	{
		if (!peer->is_voter || (peer->is_witness && !goal->majority_will_do))
			continue;
		voters++;
		if (peer->is_witness ? peer->can_be_asked : peer->state.merged_index >= goal->merged_index)
			merged++;
		else
			note_lacking(peer, goal, is_last_try, result);
	}
	if (goal->majority_will_do && 2 * merged > voters)
		result->missing[0] = result->awaited[0] = '\0';
}

bool
unsent_check(UnsentGoal *goal, bool is_last_try, UnsentResult *result)
{
	const int64 now_us = node_monotonic_us();
	UnsentPeers peers;

	if (goal->begun_us == 0)
		goal->begun_us = now_us;
	result->index = 0;
	result->as_of_us = now_us;
	result->missing[0] = result->awaited[0] = '\0';
	copy_peers(&peers, &shared->peers);
	if (goal->as_of_us != 0)
		check_all_members(&peers, goal, is_last_try, result);
	if (goal->merged_index != 0)
		check_merges(&peers, goal, is_last_try, result);
	check_marks(&peers, goal, is_last_try, result);
	if (result->awaited[0] == '\0')
		return true;
	if (now_us - goal->asked_us >= ASK_AGAIN_US)
	{
		goal->asked_us = now_us;
		(void) pg_atomic_exchange_u32(&shared->question, 1);
		node_wake_raft();
	}
	return false;
}
