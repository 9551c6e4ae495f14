/*-------------------------------------------------------------------------
 *
 * snapshot_swap.c
 *		See snapshot_swap.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "tcop/pquery.h"
#include "utils/snapmgr.h"

#include "pg/snapshot_swap.h"

/* The portal that runs this very query, and is just starting it. */
static bool
is_portals_own(const QueryDesc *query)
{
	return ActivePortal != NULL && ActivePortal->strategy == PORTAL_ONE_SELECT &&
		ActivePortal->queryDesc == NULL &&
		list_member_ptr(ActivePortal->stmts, query->plannedstmt);
}

bool
snapshot_swap_is_possible(const QueryDesc *query, Portal utility_portal)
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
		bool		held = utility_portal != NULL &&
			utility_portal->holdSnapshot == snapshot;

		return snapshot->regd_count == (held ? 2 : 1);
	}
	return snapshot->active_count == 1 && snapshot->regd_count == 1 &&
		(ActivePortal == NULL || ActivePortal->portalSnapshot != snapshot);
}

void
snapshot_swap_query(QueryDesc *query)
{
	UnregisterSnapshot(query->snapshot);
	PopActiveSnapshot();
	/* a copy of its own: the command counter in it may be moved */
	PushCopiedSnapshot(GetTransactionSnapshot());
	query->snapshot = RegisterSnapshot(GetActiveSnapshot());
}

bool
snapshot_is_shared(const QueryDesc *query)
{
	return query->snapshot->regd_count > 1;
}

bool
snapshot_swap_utility(void)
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
