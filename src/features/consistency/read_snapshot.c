/*-------------------------------------------------------------------------
 *
 * read_snapshot.c
 *		Detecting and replacing snapshots that are too old for the read level.
 *
 * PostgreSQL takes a statement's snapshot before any hook runs, and thus
 * before we wait. Under READ COMMITTED we replace it afterwards, provided that
 * nothing else uses it:
 *
 * - it must be the active snapshot, and
 * - either the query's portal pushed it for this query, or only the snapshot
 *   stack and this query refer to it.
 *
 * We never touch the registered snapshot of an outer query, nor that of a
 * utility command's portal. Whatever pushed the old snapshot (SPI, SQL
 * functions, COPY, EXPLAIN, portals) simply pops the top of the stack, so it
 * pops the replacement.
 *
 * A snapshot that cannot be replaced may still be recent enough. Commits
 * become visible in log order, so if it sees an entry's transaction it sees
 * all earlier entries too.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "tcop/pquery.h"
#include "utils/portal.h"
#include "utils/snapmgr.h"

#include "features/consistency/read.h"
#include "node/session.h"

/* A transaction this many xids old is complete in every possible snapshot. */
#define LONG_AGO	INT64CONST(1000000000)
#define MARGIN	256				/* of the ring, for what is committed while we
								 * look */

Portal		read_utility_portal = NULL;

static bool
read_snapshot_sees(Snapshot snapshot, FullTransactionId full)
{
	uint64		next = U64FromFullTransactionId(ReadNextFullTransactionId());

	if ((int64) (next - U64FromFullTransactionId(full)) > LONG_AGO)
		return true;
	return !XidInMVCCSnapshot(XidFromFullTransactionId(full), snapshot);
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

/* The portal that runs this very query, and is just starting it. */
static bool
is_portals_own(const QueryDesc *query)
{
	return ActivePortal != NULL && ActivePortal->strategy == PORTAL_ONE_SELECT &&
		ActivePortal->queryDesc == NULL &&
		list_member_ptr(ActivePortal->stmts, query->plannedstmt);
}

bool
read_may_replace(const QueryDesc *query)
{
	Snapshot	snapshot = query->snapshot;

	if (IsolationUsesXactSnapshot() || query->crosscheck_snapshot != InvalidSnapshot ||
		!ActiveSnapshotSet() || snapshot != GetActiveSnapshot())
		return false;
	if (is_portals_own(query))
	{
		/*
		 * EXECUTE and DECLARE CURSOR lend their own, which reads nothing by
		 * itself
		 */
		bool		held = read_utility_portal != NULL &&
			read_utility_portal->holdSnapshot == snapshot;

		return snapshot->regd_count == (held ? 2 : 1);
	}
	return snapshot->active_count == 1 && snapshot->regd_count == 1 &&
		(ActivePortal == NULL || ActivePortal->portalSnapshot != snapshot);
}

void
read_replace_snapshot(QueryDesc *query)
{
	UnregisterSnapshot(query->snapshot);
	PopActiveSnapshot();
	/* a copy of its own: the command counter in it may be moved */
	PushCopiedSnapshot(GetTransactionSnapshot());
	query->snapshot = RegisterSnapshot(GetActiveSnapshot());
}

bool
read_replace_utility_snapshot(void)
{
	if (IsolationUsesXactSnapshot())
		return false;
	if (ActivePortal != NULL && ActivePortal->portalSnapshot == GetActiveSnapshot())
	{
		PopActiveSnapshot();
		ActivePortal->portalSnapshot = NULL;
		EnsurePortalSnapshotExists();
		return true;
	}
	if (GetActiveSnapshot()->active_count != 1 || GetActiveSnapshot()->regd_count != 0)
		return false;
	PopActiveSnapshot();
	PushCopiedSnapshot(GetTransactionSnapshot());
	return true;
}
