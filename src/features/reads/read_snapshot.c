/*-------------------------------------------------------------------------
 *
 * read_snapshot.c
 *		Detecting snapshots that are too old for the read level.
 *
 * A snapshot that cannot be replaced (pg/snapshot_swap.h) may still be recent
 * enough. Commits become visible in log order, so if it sees an entry's
 * transaction it sees all earlier entries too.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "utils/snapmgr.h"

#include "features/reads/read.h"
#include "node/node.h"

/* A transaction this many xids old is complete in every possible snapshot. */
#define LONG_AGO	INT64CONST(1000000000)
#define MARGIN	256				/* of the ring, for what is committed while we
								 * look */

/* The next xid is read only if it matters, since that takes a lock which all writers need. */
static bool
read_snapshot_sees(Snapshot snapshot, FullTransactionId full)
{
	return !XidInMVCCSnapshot(XidFromFullTransactionId(full), snapshot) ||
		(int64) (ReadNextFullTransactionId().value - full.value) > LONG_AGO;
}

bool
read_snapshot_holds(Snapshot snapshot, uint64 index)
{
	uint64		applied = node_applied_index();
	uint64		first;
	FullTransactionId xid;

	if (index <= node_start_index())
		return true;
	if (index > applied || snapshot->snapshot_type != SNAPSHOT_MVCC)
		return false;
	if (applied - index >= NODE_COMMIT_ORDER_RING - MARGIN)
	{
		/* long ago: the oldest one that is remembered is younger */
		for (uint64 i = applied - NODE_COMMIT_ORDER_RING + 1 + MARGIN; i <= applied; i++)
			if (node_commit_covers(i, &first, &xid))
				return read_snapshot_sees(snapshot, xid);
		return true;
	}

	/* the transaction that brought it, with those that came with it */
	for (uint64 i = index; i <= applied; i++)
	{
		if (!node_commit_covers(i, &first, &xid))
			continue;
		if (first <= index)
			return read_snapshot_sees(snapshot, xid);
		break;
	}
	/* it has no effect of its own: then the last one before that has */
	for (uint64 i = index - 1; i > node_start_index() && applied - i < NODE_COMMIT_ORDER_RING; i--)
		if (node_commit_covers(i, &first, &xid))
			return read_snapshot_sees(snapshot, xid);
	return true;
}
