/*-------------------------------------------------------------------------
 *
 * recertify.c
 *		Lifting a refusal for a key that this server's locks cover.
 *
 * The session certifies its write set by itself, against the log and against the
 * prepared transactions, and ignores what is covered (rows/cover.h). It then
 * proposes again, and the leader certifies what has come since.
 *
 * That can be another use of the same key. So sessions that are refused twice
 * take turns, and after a third time all other commits of this server wait.
 * The one shared flag is written under that queue's lock.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "entry/held.h"
#include "entry/recheck.h"
#include "lib/bytes.h"
#include "lib/commit_queue.h"
#include "lib/shared_part.h"
#include "prepared/prepared_table.h"
#include "rows/key_history.h"
#include "rows/cover.h"
#include "xact/recertify.h"

#define REFUSALS_TO_QUEUE	2
#define REFUSALS_TO_INSIST	3

static pg_atomic_uint32 *is_insisting = NULL;

void
recertify_shmem_init(void)
{
	if (!shared_part(&is_insisting, "pg_quorum recertify", sizeof(*is_insisting)))
		return;
	pg_atomic_init_u32(is_insisting, 0);
}

/* ---------- taking turns ---------- */

void
recertify_before_proposal(void)
{
	LOCKTAG		tag;

	if (likely(pg_atomic_read_u32(is_insisting) == 0))
		return;
	tag = commit_queue_tag(QUEUE_OF_REFUSED, 0);
	(void) LockAcquire(&tag, ShareLock, false, false);
	pg_atomic_write_u32(is_insisting, 0);
	(void) LockRelease(&tag, ShareLock, false);
}

/* Nothing is proposed at the moment, so a cancel is truthful. That of an apply conflict must get through. */
static void
await_lock(LOCKTAG tag, LOCKMODE mode)
{
	RESUME_CANCEL_INTERRUPTS();
	(void) LockAcquire(&tag, mode, false, false);
	HOLD_CANCEL_INTERRUPTS();
}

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

/* Is its native transaction still that of its own session? Or is it decided, which the leader then certifies? */
static bool
holder_has_locks(const PreparedRow *row)
{
	LOCKTAG		tag = prepared_preparer_tag(row->preparer);
	const PreparedRow *settled;

	await_lock(tag, ShareLock);
	(void) LockRelease(&tag, ShareLock, false);
	settled = prepared_row_find(row->gid);
	return settled == NULL || settled->index != row->index ||
		(TransactionIdIsValid(settled->native_xid) && cover_prepared_kept_locks(row->index));
}

static bool
conflicts_are_covered(const WsReader *earlier, const WsReader *later, uint64 index, uint16 flags, uint64 *key)
{
	for (uint32 place = 0; recheck_next_conflict(earlier, later, index, &place, key);)
		if (!cover_has_key(*key, flags))
			return false;
	return true;
}

/* As held_check() does, for those that are prepared up to `last`. */
static bool
passes_holders(const WsReader *keys, uint64 last, NodeAnswer *answer)
{
	ListCell   *lc;

	foreach(lc, prepared_rows(NULL))
	{
		const PreparedRow *row = lfirst(lc);
		uint64		key = 0;
		WsReader	holder;

		if (row->index > last)
			continue;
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

bool
recertify(uint8 *head, Size len, NodeAnswer *answer, int *nrefusals)
{
	const uint16 flags = get_u16(head + 2);
	const bool	meets_holders = (flags & WS_FLAG_PASSES_HELD) != 0 || held_holder(answer->message) != NULL;
	WsReader	keys;
	uint64		last;

	/* Others advance snapshot indexes without looking at prepared transactions. */
	put_u16(head + 2, flags & ~WS_FLAG_PASSES_HELD);
	if (answer->conflict_key == 0 || !cover_has_key(answer->conflict_key, WS_FLAG_COVERED | WS_FLAG_PREPARED))
		return false;
	if (++*nrefusals == REFUSALS_TO_QUEUE)
		await_lock(commit_queue_tag(QUEUE_OF_REFUSED, 0), ExclusiveLock);
	if (*nrefusals >= REFUSALS_TO_INSIST)
		pg_atomic_write_u32(is_insisting, 1);
	if (!key_history_recheck(head, len, answer->conflict_index, answer))
		return false;
	if (!meets_holders)
		return true;

	keys = (WsReader) {.data = head,.flags = flags,.nkeys = get_u32(head + 4),.max_snapshot_index = get_u64(head + 16)};
	last = recheck_lowest_snapshot(&keys);
	if (!key_history_await(last, answer) || !passes_holders(&keys, last, answer))
		return false;
	put_u16(head + 2, flags | WS_FLAG_PASSES_HELD);
	return true;
}
