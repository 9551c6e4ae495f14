/*-------------------------------------------------------------------------
 *
 * lock_snapshot.c
 *		Snapshots that are older than what a lock's previous holder has written.
 *
 * A new holder waits until its member has the previous holder's rows. Under REPEATABLE READ that
 * does not help, because the transaction's snapshot was taken before the wait. On one server this
 * matters only if the lock was held at that moment. On a member that lags, the lock may have been
 * free for a long time. Such a transaction must not read with its snapshot.
 *
 * To demand every entry before the grant would refuse most transactions of a busy cluster. So the
 * Raft worker notes for each lock how far the rows went at its last release. Releases by this
 * member's own sessions are left out: their rows were visible here before, as on one server.
 *
 * The notes are in a table of fixed size in shared memory, which only the Raft worker writes. What
 * the table cannot hold counts for more locks than necessary, and never for fewer. A crash leaves
 * no snapshot that could need it.
 *
 * The Raft worker empties the table when it starts, or when the log begins again, and it makes no
 * notes until it has the state of the locks. unnoted_index stands in for the notes that are
 * missing, and counts for all locks.
 *
 * A wait for a causal token has the same trouble with an older snapshot, and gets the same error
 * through lock_snapshot_outdated().
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "storage/proc.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "features/lock/lock_internal.h"
#include "features/lock/lock_tables.h"
#include "features/lock/sql/lock_sql.h"
#include "node/apply_conflict.h"
#include "node/snapshot_index.h"
#include "pg/snapshot_swap.h"
#include "rows/keys.h"
#include "rows/tables.h"

/* The last transaction whose snapshot was found too old, and the entry that it lacks. */
static LocalTransactionId outdated_lxid = InvalidLocalTransactionId;
static uint64 lacking_index = 0;

/* ---------- in the Raft worker ---------- */

static ReleaseNote *
place_of(uint64 fence_key)
{
	return &lock_shared->releases[fence_key % LOCK_RELEASES];
}

/*
 * Several locks share one place in the table. A note that has to make room is merged into
 * displaced_index, which counts for all locks of that place.
 */
static void
note_release(uint64 fence_key, uint64 rows_index)
{
	ReleaseNote *place = place_of(fence_key);

	/*
	 * There is no lock. rows_of_earlier_holders() reads the fields in the reverse order: if it sees
	 * the new key, it also sees the old note in displaced_index.
	 */
	if (pg_atomic_read_u64(&place->fence_key) != fence_key)
	{
		pg_atomic_write_u64(&place->displaced_index,
							Max(pg_atomic_read_u64(&place->displaced_index), pg_atomic_read_u64(&place->rows_index)));
		pg_write_barrier();
		pg_atomic_write_u64(&place->fence_key, fence_key);
		pg_write_barrier();
	}
	pg_atomic_write_u64(&place->rows_index, rows_index);
}

void
lock_snapshot_note_release(const LkGrantInfo *grant, uint64 rows_index)
{
	/* A holder under which no rows have changed leaves the note of the one before it. */
	if (grant->key_type == LK_KEY_ROW || rows_index < grant->token)
		return;
	note_release(lk_fence_key(grant->key_type, grant->key, grant->len, true), rows_index);
	if (grant->mode == LK_EXCLUSIVE)
		note_release(lk_fence_key(grant->key_type, grant->key, grant->len, false), rows_index);
}

void
lock_snapshot_forget_releases(void)
{
	for (int i = 0; i < LOCK_RELEASES; i++)
	{
		pg_atomic_write_u64(&lock_shared->releases[i].rows_index, 0);
		pg_atomic_write_u64(&lock_shared->releases[i].displaced_index, 0);
	}
}

/* ---------- in sessions ---------- */

/*
 * A log index at or below which are the rows of all earlier holders whose modes conflict with this
 * one.
 */
static uint64
rows_of_earlier_holders(const LockKey *key, bool exclusive)
{
	const uint64 fence_key = lk_fence_key(key->type, key->data, key->len, exclusive);
	ReleaseNote *place = place_of(fence_key);
	uint64		rows_index = pg_atomic_read_u64(&place->rows_index);

	pg_read_barrier();
	if (pg_atomic_read_u64(&place->fence_key) != fence_key)
		rows_index = 0;
	pg_read_barrier();
	return Max(rows_index, pg_atomic_read_u64(&place->displaced_index));
}

/*
 * A lower bound for the snapshot's log index. Entries become visible in order, so a snapshot that
 * shows the release of any lock shows all entries before that release.
 */
static uint64
last_visible_release(Snapshot snapshot)
{
	Relation	rel = lock_table_open(LOCK_MEMORY, AccessShareLock);
	Relation	index = index_open(lock_memory_order_index(), AccessShareLock);
	SysScanDesc scan = systable_beginscan_ordered(rel, index, snapshot, 0, NULL);
	TupleScan	row = {rel,.tuple = systable_getnext_ordered(scan, BackwardScanDirection)};
	uint64		released = 0;

	if (HeapTupleIsValid(row.tuple))
		released = (uint64) lock_row_int(&row, Anum_memory_released);
	systable_endscan_ordered(scan);
	index_close(index, AccessShareLock);
	table_close(rel, AccessShareLock);
	return released;
}

/*
 * Returns an entry that the holder with this token has to see, and that the snapshot lacks; or else
 * 0.
 */
static uint64
find_lacking_entry(Snapshot snapshot, const LockKey *key, bool exclusive, uint64 token)
{
	uint64		needed = rows_of_earlier_holders(key, exclusive);
	uint64		seen = replication_snapshot_index_or_zero(snapshot);

	/*
	 * After NODE_COMMIT_ORDER_RING entries a snapshot's index is no longer known, and we make do
	 * with a lower bound. That bound stays put while no lock is released, and so can be below
	 * unnoted_index however new the snapshot is. Such a snapshot is compared with the notes alone.
	 */
	if (seen == 0)
		seen = last_visible_release(snapshot);
	else
		needed = Max(needed, pg_atomic_read_u64(&lock_shared->unnoted_index));

	/* Whatever an earlier holder has written precedes our grant, whose index is the token. */
	needed = Min(needed, token - 1);
	return needed > seen ? needed : 0;
}

[[noreturn]] static void
report_outdated(uint64 index)
{
	ereport(ERROR,
			(conflict_errcode(),
			 errmsg("could not serialize access with a snapshot that is older than a lock or token"),
			 errdetail("The snapshot was taken before entry " UINT64_FORMAT " of the log was applied here.", index),
			 errhint("The transaction might succeed if retried. To avoid this, acquire the lock or wait for the token before the transaction begins.")));
}

void
lock_snapshot_outdated(uint64 index)
{
	Assert(IsolationUsesXactSnapshot());
	outdated_lxid = compat_proc_lxid(MyProc);
	lacking_index = index;
}

/*
 * Notes that the transaction's snapshot is too old, and leaves the error to the first query that
 * reads. Many a transaction only acquires a session's lock, and the next one has a new snapshot.
 */
void
lock_snapshot_after_grant(const LockKey *key, uint8 mode, uint64 token)
{
	uint64		index;

	if (!IsolationUsesXactSnapshot() || !FirstSnapshotSet || key->type == LK_KEY_ROW)
		return;
	index = find_lacking_entry(GetTransactionSnapshot(), key, mode == LK_EXCLUSIVE, token);
	if (index != 0)
		lock_snapshot_outdated(index);
}

/*
 * For check_fence(), which raises the error at once. Under READ COMMITTED each later statement gets
 * a new snapshot. So only that of the calling statement can be too old, and only if the statement
 * reads tables with it. Such a snapshot has a mark (pg/snapshot_swap.h).
 */
void
lock_snapshot_check_fence(const LockKey *key, bool exclusive, uint64 token)
{
	uint64		index = 0;

	if (IsolationUsesXactSnapshot() && FirstSnapshotSet)
		index = find_lacking_entry(GetTransactionSnapshot(), key, exclusive, token);
	else if (ActiveSnapshotSet() && snapshot_mark(GetActiveSnapshot()) != 0)
		index = find_lacking_entry(GetActiveSnapshot(), key, exclusive, token);
	if (index != 0)
		report_outdated(index);
}

static bool
is_outdated(void)
{
	return LocalTransactionIdIsValid(outdated_lxid) && outdated_lxid == compat_proc_lxid(MyProc);
}

static void
check_read(Oid relid)
{
	if ((keys_rel_kind_locking(relid) == REL_REPLICATED || keys_is_asynchronous(relid)) &&
		!tables_is_own(relid))
		report_outdated(lacking_index);
}

void
lock_snapshot_before_query(const PlannedStmt *stmt)
{
	if (likely(!is_outdated()))
		return;
	foreach_node(RangeTblEntry, rte, stmt->rtable)
	{
		const bool	is_only_filled = stmt->commandType == CMD_INSERT && !stmt->hasModifyingCTE &&
			list_member_int(stmt->resultRelations, foreach_current_index(rte) + 1);

		/* The target of a plain INSERT is not read, so the age of the snapshot does not matter. */
		if (rte->rtekind == RTE_RELATION && !is_only_filled)
			check_read(rte->relid);
	}
}

void
lock_snapshot_before_copy(const CopyStmt *stmt)
{
	Oid			relid;

	if (!is_outdated() || stmt->is_from || stmt->relation == NULL)
		return;
	relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	if (OidIsValid(relid))
		check_read(relid);
}
