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
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/snapshot_swap.h"

/* By nesting level: the snapshot that was active when that subtransaction began, or NULL. */
static Snapshot *inherited = NULL;
static int	inherited_size = 0;

void
snapshot_swap_subtransaction_begins(void)
{
	int			level = GetCurrentTransactionNestLevel();

	if (level >= inherited_size)
	{
		Size		bytes = sizeof(Snapshot) * 2 * level;

		inherited = inherited != NULL ? repalloc(inherited, bytes) : MemoryContextAlloc(TopMemoryContext, bytes);
		inherited_size = 2 * level;
	}
	inherited[level] = ActiveSnapshotSet() ? GetActiveSnapshot() : NULL;
}

/* The nesting level that has pushed the active snapshot, and whose abort pops it. */
static int
level_of_active(void)
{
	int			level = GetCurrentTransactionNestLevel();

	while (level > 1 && inherited[level] == GetActiveSnapshot())
		level--;
	return level;
}

static void
note_replaced(int level)
{
	while (++level <= GetCurrentTransactionNestLevel())
		inherited[level] = GetActiveSnapshot();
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

/* Pushing copies the transaction's snapshot, so its command counter may be moved. */
static void
push_replacement(int level)
{
	PushActiveSnapshotWithLevel(GetTransactionSnapshot(), level);
	note_replaced(level);
}

static void
replace_active(void)
{
	int			level = level_of_active();

	PopActiveSnapshot();
	push_replacement(level);
}

/* The portal has pushed its caller's snapshot again. The bottom of the stack may be a utility command's, and stays. */
static void
replace_borrowed(const QueryDesc *query)
{
	PopActiveSnapshot();
	if (GetActiveSnapshot() == query->snapshot && !snapshot_is_shared(query))
	{
		int			level = level_of_active();

		PopActiveSnapshot();
		if (ActiveSnapshotSet())
		{
			push_replacement(level);
			PushActiveSnapshot(GetActiveSnapshot());
			return;
		}
		PushActiveSnapshotWithLevel(query->snapshot, level);
	}
	PushCopiedSnapshot(GetTransactionSnapshot());
}

void
snapshot_swap_query(QueryDesc *query)
{
	if (query->snapshot->active_count > 1)
		replace_borrowed(query);
	else
		replace_active();
	UnregisterSnapshot(query->snapshot);
	query->snapshot = RegisterSnapshot(GetActiveSnapshot());
}

bool
snapshot_may_be_borrowed(const QueryDesc *query)
{
	return !snapshot_is_shared(query) && (query->snapshot->active_count > 1 || !is_portals_own(query));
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
		int			level = level_of_active();

		PopActiveSnapshot();
		ActivePortal->portalSnapshot = NULL;
		EnsurePortalSnapshotExists();
		note_replaced(level);
		return true;
	}
	if (GetActiveSnapshot()->active_count != 1 || GetActiveSnapshot()->regd_count != 0)
		return false;
	replace_active();
	return true;
}
