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

#include "pg/open_cursors.h"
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

/* Of the utility command whose snapshot this active one is, or NULL. A portal inside it would have pushed it again. */
static Portal
utility_portal_of(Snapshot snapshot)
{
	if (ActivePortal != NULL && ActivePortal->portalSnapshot == snapshot)
		return ActivePortal;
	return snapshot->active_count > 1 ? open_cursors_owner_of(snapshot) : NULL;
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
snapshot_swap_is_possible(const QueryDesc *query)
{
	Snapshot	snapshot = query->snapshot;

	if (IsolationUsesXactSnapshot() || query->crosscheck_snapshot != InvalidSnapshot ||
		!ActiveSnapshotSet() || snapshot != GetActiveSnapshot())
		return false;
	return !snapshot_is_shared(query) && (snapshot->active_count == 1 || is_portals_own(query));
}

/* The replacement shows no more of the transaction's own changes. Pushing has copied it. */
static void
replace_active(Portal owner)
{
	const CommandId command = GetActiveSnapshot()->curcid;
	int			level = owner != NULL ? owner->createLevel : level_of_active();

	PopActiveSnapshot();
	PushActiveSnapshotWithLevel(GetTransactionSnapshot(), level);
	GetActiveSnapshot()->curcid = command;
	if (owner != NULL)
		owner->portalSnapshot = GetActiveSnapshot();
	while (++level <= GetCurrentTransactionNestLevel())
		inherited[level] = GetActiveSnapshot();
}

void
snapshot_swap_query(QueryDesc *query)
{
	Snapshot	old = query->snapshot;
	Portal		owner = utility_portal_of(old);

	if (old->active_count == 1)
		replace_active(owner);
	else
	{
		/* The query's portal has pushed its caller's snapshot again. */
		PopActiveSnapshot();
		if (GetActiveSnapshot() == old)
		{
			replace_active(owner);
			PushActiveSnapshot(GetActiveSnapshot());
		}
		else
		{
			PushCopiedSnapshot(GetTransactionSnapshot());
			GetActiveSnapshot()->curcid = old->curcid;
		}
	}
	UnregisterSnapshot(old);
	query->snapshot = RegisterSnapshot(GetActiveSnapshot());
}

/* A static snapshot would pass it on to later statements. */
static void
store_token(Snapshot snapshot, uint32 token)
{
	if (snapshot->snapshot_type == SNAPSHOT_MVCC && snapshot->copied)
		snapshot->speculativeToken = token;
}

void
snapshot_set_exempt(Snapshot snapshot)
{
	if (snapshot_mark(snapshot) == 0)
		store_token(snapshot, SNAPSHOT_EXEMPT);
}

uint32
snapshot_set_mark(Snapshot snapshot)
{
	static uint32 latest = 0;

	latest = latest % (SNAPSHOT_EXEMPT - 1) + 1;
	store_token(snapshot, latest);
	return latest;
}

/* A utility command that returns rows registers its snapshot, but reads nothing with it. A running query counts twice. */
bool
snapshot_is_shared(const QueryDesc *query)
{
	Portal		owner = query->snapshot->regd_count == 2 ? utility_portal_of(query->snapshot) : NULL;

	return query->snapshot->regd_count > 1 && (owner == NULL || owner->holdSnapshot != query->snapshot);
}

/* Unlike a function's cursor, the portal of EXECUTE is hidden, and that of DECLARE has the command's text. */
bool
snapshot_is_lent_by_command(const QueryDesc *query)
{
	Portal		owner = is_portals_own(query) ? utility_portal_of(query->snapshot) : NULL;

	return owner != NULL && (!ActivePortal->visible || strcmp(ActivePortal->sourceText, owner->sourceText) == 0);
}

bool
snapshot_swap_utility(void)
{
	Snapshot	snapshot = GetActiveSnapshot();
	Portal		owner = utility_portal_of(snapshot);

	if (IsolationUsesXactSnapshot() || snapshot_mark(snapshot) != 0 || snapshot->active_count != 1 ||
		snapshot->regd_count != (owner != NULL && owner->holdSnapshot == snapshot ? 1 : 0))
		return false;
	replace_active(owner);
	return true;
}

void
snapshot_push_without_own_changes(void)
{
	PushCopiedSnapshot(GetLatestSnapshot());
	GetActiveSnapshot()->curcid = FirstCommandId;
}
