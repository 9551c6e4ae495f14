/*-------------------------------------------------------------------------
 *
 * recertify.c
 *		Proposing again after a refusal that this server's locks show to be needless.
 *
 * The leader knows only keys, and keys are coarser than PostgreSQL's locks. So it can refuse a
 * transaction because of another one that has run beside it on the same server, without any real
 * conflict. Such a key is "covered" (rows/cover.c).
 *
 * After a refusal for a covered key, the session certifies its write set by itself. It compares its
 * keys with the committed entries, and ignores the conflicts that are covered. If no other conflict
 * is left, it raises its snapshot indexes past those entries and proposes again. The leader then
 * certifies it against all later entries as usual. Undecided prepared transactions are divided
 * between session and leader in the same way.
 *
 * So every entry is checked by either the session or the leader, and no conflict is ignored unless
 * it is covered.
 *
 * A "holder" is an undecided prepared transaction, whose keys the leader holds. On each member it
 * is a row of quorum._prepared and, usually, a "native" prepared transaction of PostgreSQL, which
 * has its locks (prepared/README.md).
 *
 * On a busy key, another commit can enter the log between our check and our next proposal, again
 * and again. Two steps keep a session from starving:
 *
 * 1. From its second refusal on, it holds the lock QUEUE_OF_REFUSED exclusively, so that such
 *    sessions retry one at a time.
 * 2. From its third refusal on, it also "insists": it sets a shared flag, which makes all new
 *    proposals of this server wait for that lock.
 *
 * The flag is written only under that lock. It saves ordinary commits from taking the lock, and has
 * no bearing on correctness.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "compat.h"
#include "entry/held.h"
#include "entry/recheck.h"
#include "lib/bytes.h"
#include "lib/commit_queue.h"
#include "lib/shared_part.h"
#include "rows/prepared_table.h"
#include "rows/key_history.h"
#include "rows/cover.h"
#include "xact/xact.h"

#define REFUSALS_TO_QUEUE	2
#define REFUSALS_TO_INSIST	3

/* Not zero if a session insists, or has insisted and no later proposal has cleared it yet. */
static pg_atomic_uint32 *is_insisting = NULL;

void
recertify_shmem_init(void)
{
	if (!shared_part(&is_insisting, "pg_quorum recertify", sizeof(*is_insisting)))
		return;
	pg_atomic_init_u32(is_insisting, 0);
}

/* ---------- waiting for other sessions ---------- */

/*
 * Called once for each transaction, before its first proposal. So the session that insists never
 * comes here, and cannot clear its own flag.
 */
void
recertify_before_proposal(void)
{
	LOCKTAG		tag;

	if (likely(pg_atomic_read_u32(is_insisting) == 0))
		return;
	tag = commit_queue_tag(QUEUE_OF_REFUSED, 0);
	(void) LockAcquire(&tag, ShareLock, false, false);

	/*
	 * We have the lock, so no session insists any more. Clearing the flag here, and not in the
	 * session that has set it, also works if that session has ended with an error.
	 */
	pg_atomic_write_u32(is_insisting, 0);
	(void) LockRelease(&tag, ShareLock, false);
}

/*
 * Waits for a lock, and allows a query cancel meanwhile. The caller holds off cancels because a
 * proposal might commit in spite of one, but between two proposals nothing can commit. And the
 * cancel of an apply conflict must get through: the session that we wait for may need the apply
 * worker, which may be waiting for one of our locks.
 */
static void
await_lock(LOCKTAG tag, LOCKMODE mode)
{
	RESUME_CANCEL_INTERRUPTS();
	(void) LockAcquire(&tag, mode, false, false);
	HOLD_CANCEL_INTERRUPTS();
}

/*
 * Releases QUEUE_OF_REFUSED if recertify() has taken it, whatever the verdict was. The end of the
 * transaction would release it too, as it does after an error, but the others need not wait for our
 * local commit.
 */
void
recertify_after_verdict(int nrefusals)
{
	LOCKTAG		tag;

	if (likely(nrefusals < REFUSALS_TO_QUEUE))
		return;
	tag = commit_queue_tag(QUEUE_OF_REFUSED, 0);
	(void) LockRelease(&tag, ExclusiveLock, false);
}

/* ---------- prepared transactions ---------- */

/*
 * Have this prepared transaction's locks been on this server all the time? They have if a session
 * of this server has prepared it, and its native transaction has not been rolled back and made
 * again since.
 *
 * The answer is also yes if the transaction has been decided meanwhile. It then holds no keys any
 * more, and the leader certifies us against the entry of its decision.
 */
static bool
holder_has_locks(const PreparedRow *row)
{
	LOCKTAG		tag = prepared_preparer_tag(row->preparer);
	const PreparedRow *settled;

	/*
	 * The row exists before the preparing session has finished its own PREPARE, and that session
	 * can still fail and lose its locks. Wait until it is done, and then read the row again.
	 */
	await_lock(tag, ShareLock);
	(void) LockRelease(&tag, ShareLock, false);
	settled = prepared_row_find(row->gid);
	return settled == NULL || settled->index != row->index ||
		(TransactionIdIsValid(settled->native_xid) && cover_prepared_kept_locks(row->index));
}

/*
 * Suppose that `later` commits at `index`, while the transaction `earlier` has taken its keys and
 * has yet to commit. Are all conflicts covered for which `earlier` would then be refused? `flags`
 * are those of the prepared transaction. *key is left at the last conflict that was found.
 */
static bool
conflicts_are_covered(const WsReader *earlier, const WsReader *later, uint64 index, uint16 flags, uint64 *key)
{
	for (uint32 place = 0; recheck_next_conflict(earlier, later, index, &place, key);)
		if (!cover_has_key(*key, flags))
			return false;
	return true;
}

/*
 * Does the leader's work (held_check()) for the undecided transactions that were prepared up to
 * index `last`, but ignores covered conflicts. False: *answer is the refusal that the leader would
 * give.
 */
static bool
passes_holders(const WsReader *keys, uint64 last, NodeAnswer *answer)
{
	foreach_ptr(const PreparedRow, row, prepared_rows(NULL))
	{
		uint64		key = 0;
		WsReader	holder;

		/* The leader still checks these. */
		if (row->index > last)
			continue;

		/*
		 * The holder commits after us, so our changes must not invalidate its keys. If we are being
		 * prepared too, the two can commit in either order, so the reverse must hold as well. If
		 * there was a conflict (key is not 0), it is covered only if the holder's locks are here.
		 *
		 * Each call needs an index above the ordinary snapshot indexes of its first write set: the
		 * holder's prepare entry, and the next entry for us. Keys with a snapshot index in the
		 * future are never refused, and only they make the two directions differ.
		 */
		if (ws_read_open(&holder, row->payload.data, row->payload.len) && conflicts_are_covered(&holder, keys, row->index, holder.flags, &key) &&
			((keys->flags & WS_FLAG_PREPARED) == 0 || conflicts_are_covered(keys, &holder, node_commit_index() + 1, holder.flags, &key)) &&
			(key == 0 || holder_has_locks(row)))
			continue;
		*answer = (NodeAnswer) {.verdict = NODE_REFUSED,.conflict_key = key,.conflict_index = row->index};
		snprintf(answer->message, sizeof(answer->message), HELD_KEY_IS_HELD "%s", row->gid);
		return false;
	}
	return true;
}

/* ---------- the refusal ---------- */

/*
 * Tries to lift the refusal in *answer. On true, the snapshot indexes and flags in `head`, which is
 * the header and keys of the write set, are changed so that the caller can propose it again. On
 * false, *answer is the refusal to report, and may name another conflict than before.
 */
bool
recertify(uint8 *head, Size len, NodeAnswer *answer, int *nrefusals)
{
	const uint16 flags = get_u16(head + 2);
	const bool	meets_holders = (flags & WS_FLAG_PASSES_HELD) != 0 || held_holder(answer->message) != NULL;
	WsReader	keys;
	uint64		last;

	Assert(answer->verdict == NODE_REFUSED);
	Assert(len >= WS_HEADER_SIZE);

	/*
	 * WS_FLAG_PASSES_HELD makes the leader skip all transactions that were prepared up to our
	 * lowest snapshot index. If we return false, the caller may raise that index for another
	 * reason, without looking at prepared transactions. So clear the flag, and set it again only
	 * after a new check.
	 */
	put_u16(head + 2, flags & ~WS_FLAG_PASSES_HELD);

	/*
	 * The refusal stands if the key is not covered even under the most favourable flags that the
	 * other entry could have. This saves reading the log for a real conflict.
	 */
	if (answer->conflict_key == 0 || !cover_has_key(answer->conflict_key, WS_FLAG_COVERED | WS_FLAG_PREPARED))
		return false;

	/* The head has no records, so fill in a reader by hand from its header (entry/entry.h). */
	keys = (WsReader) {.data = head,.flags = flags,.nkeys = get_u32(head + 4)};
	keys.max_snapshot_index = get_u64(head + 16);

	/* A holder that our flag has not passed is of another database, whose rows we cannot read. */
	if ((flags & WS_FLAG_PASSES_HELD) != 0 && held_holder(answer->message) != NULL &&
		answer->conflict_index <= recheck_lowest_snapshot(&keys))
		return false;

	/* Hold back competitors before the check, or they would outdate it again. */
	if (++*nrefusals == REFUSALS_TO_QUEUE)
		await_lock(commit_queue_tag(QUEUE_OF_REFUSED, 0), ExclusiveLock);
	if (*nrefusals >= REFUSALS_TO_INSIST)
		pg_atomic_write_u32(is_insisting, 1);

	/* Compare with the committed entries, and raise the snapshot indexes past them. */
	if (!key_history_recheck(head, len, answer->conflict_index, answer))
		return false;

	/*
	 * Unless the leader has objected to a prepared transaction, now or earlier, leave those to it.
	 */
	if (!meets_holders)
		return true;
	keys.max_snapshot_index = get_u64(head + 16);
	last = recheck_lowest_snapshot(&keys);

	/* quorum._prepared lists the holders up to `last` only once that entry is applied here. */
	if (!key_history_await(last, answer) || !passes_holders(&keys, last, answer))
		return false;
	put_u16(head + 2, flags | WS_FLAG_PASSES_HELD);
	return true;
}
