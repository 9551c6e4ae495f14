/*-------------------------------------------------------------------------
 *
 * snapshot_index.c
 *		Determining the log index of a snapshot.
 *
 * Entries become visible strictly in log order (node/commit_order.c), so a
 * snapshot sees a prefix of the log, ending at the last entry whose
 * transaction it sees. Each entry's xid is announced before its commit record
 * and remembered for the last NODE_COMMIT_ORDER_RING entries
 * (node_commit_xid). No locking or waiting is needed.
 *
 * We include any no-op entries that follow, such as membership changes, so
 * that a table sync at that index needs no outdated configuration. Within a
 * batch, only the last entry has a transaction.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "fmgr.h"
#include "utils/snapmgr.h"

#include "node/node.h"
#include "node/snapshot_index.h"
#include "node/starting.h"

PG_FUNCTION_INFO_V1(quorum_snapshot_index);

/* A transaction this many xids old is complete in every possible snapshot. */
#define LONG_AGO	INT64CONST(1000000000)

/* Is the transaction committed as far as the snapshot is concerned? */
static bool
is_visible(FullTransactionId full, Snapshot snapshot, uint64 next)
{
	TransactionId xid = XidFromFullTransactionId(full);

	if ((int64) (next - U64FromFullTransactionId(full)) > LONG_AGO)
		return true;
	/* An announced transaction may still have aborted. */
	return !XidInMVCCSnapshot(xid, snapshot) && TransactionIdDidCommit(xid);
}

/* Advance over following entries that are known to be no-ops. */
static uint64
include_empty_entries(uint64 index)
{
	while (node_commit_is_empty(index + 1))
		index++;
	return index;
}

static uint64
find_index(Snapshot snapshot, bool whole_entries)
{
	uint64		start = node_start_index();
	uint64		highest = node_committing_index();
	uint64		next = U64FromFullTransactionId(ReadNextFullTransactionId());

	Assert(IsMVCCSnapshot(snapshot));
	for (uint64 i = highest; i > start; i--)
	{
		FullTransactionId xid;
		uint64		first;

		if (highest - i >= NODE_COMMIT_ORDER_RING)
			return 0;
		if ((whole_entries ? node_commit_covers(i, &first, &xid) : node_commit_xid(i, &xid)) && is_visible(xid, snapshot, next))
			return include_empty_entries(i);
	}
	return include_empty_entries(start);
}

static uint64
require_known(uint64 index)
{
	if (index == 0 && node_committing_index() >= NODE_COMMIT_ORDER_RING)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("this transaction's snapshot is too old to determine its log index"),
				 errhint("Begin a new transaction.")));
	return index;
}

uint64
replication_snapshot_index_or_zero(Snapshot snapshot)
{
	return find_index(snapshot, false);
}

uint64
replication_snapshot_index(Snapshot snapshot)
{
	return require_known(find_index(snapshot, false));
}

uint64
replication_snapshot_whole_index(Snapshot snapshot)
{
	return require_known(find_index(snapshot, true));
}

/*
 * _snapshot_index() - the log index of the current snapshot.
 */
Datum
quorum_snapshot_index(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	node_await_applied_state();
	PG_RETURN_INT64((int64) replication_snapshot_index(GetActiveSnapshot()));
}
