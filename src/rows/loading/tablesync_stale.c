/*-------------------------------------------------------------------------
 *
 * tablesync_stale.c
 *		Rejecting snapshots taken before a table sync replaced the tables.
 *
 * Swapping in new heaps (tablesync_catchup.c) is not MVCC-safe: like after
 * TRUNCATE, an older snapshot would see empty tables. That can happen under
 * REPEATABLE READ, in a function that uses its caller's snapshot, or in a COPY
 * that waited for its lock. Such statements fail with 40001. The same applies
 * after an initial sync, whose many transactions an older snapshot would see
 * only partly.
 *
 * The apply worker publishes its xid in TablesyncShared.replaced_xid before
 * locking tables for the swap. A checking statement holds a lock on its table,
 * so either the swap is complete and the xid is visible, or the swap happens
 * after the statement.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "nodes/parsenodes.h"
#include "utils/snapmgr.h"

#include "rows/loading/tablesync_progress.h"
#include "rows/loading/tablesync_stale.h"
#include "node/apply_conflict.h"
#include "rows/store/apply.h"
#include "rows/tables.h"

#define FORGET_AFTER_XIDS	(UINT64CONST(1) << 30)	/* no snapshot lives that
													 * long */

void
tablesync_note_replacing(void)
{
	pg_atomic_write_u64(&tablesync_shared->replaced_xid,
						U64FromFullTransactionId(GetTopFullTransactionId()));
	/* the locks that follow are a barrier */
}

/* 0: no table was replaced since the server's start. */
static uint64
replaced_xid(void)
{
	return tablesync_shared ? pg_atomic_read_u64(&tablesync_shared->replaced_xid) : 0;
}

static bool
is_from_before(Snapshot snapshot)
{
	uint64		full = replaced_xid();
	TransactionId xid = XidFromFullTransactionId(FullTransactionIdFromU64(full));

	if (full == 0 || snapshot == NULL || snapshot->snapshot_type != SNAPSHOT_MVCC ||
		TransactionIdPrecedes(xid, snapshot->xmin))
		return false;
	if (U64FromFullTransactionId(ReadNextFullTransactionId()) - full > FORGET_AFTER_XIDS)
		return false;
	return XidInMVCCSnapshot(xid, snapshot) && TransactionIdDidCommit(xid);
}

static void
tablesync_stale_report(void)
{
	ereport(ERROR,
			(conflict_errcode(),
			 errmsg("could not read replicated tables with a snapshot taken before they were replaced"),
			 errdetail("This server's tables were replaced by a table sync meanwhile."),
			 errhint("The transaction might succeed if retried.")));
}

/* After ExecutorStart: the tables are locked. */
void
tablesync_check_query(const PlannedStmt *plan, Snapshot snapshot)
{
	ListCell   *lc;

	if (replaced_xid() == 0 || !is_from_before(snapshot) || replication_is_applying())
		return;
	foreach(lc, plan->rtable)
	{
		const RangeTblEntry *rte = lfirst_node(RangeTblEntry, lc);

		if (rte->rtekind == RTE_RELATION && (tables_id_of_oid(rte->relid) != 0 || rte->relkind == RELKIND_MATVIEW))
			tablesync_stale_report();
	}
}

/* After COPY, which reads by itself, and LOCK TABLE, after which others read. */
void
tablesync_check_snapshot(void)
{
	Snapshot	snapshot = ActiveSnapshotSet() ? GetActiveSnapshot() :
		IsolationUsesXactSnapshot() && FirstSnapshotSet ? GetTransactionSnapshot() : NULL;

	if (is_from_before(snapshot))
		tablesync_stale_report();
}
