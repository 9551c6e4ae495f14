/*-------------------------------------------------------------------------
 *
 * plan_basis.c
 *		See plan_basis.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "storage/proc.h"
#include "storage/sinval.h"
#include "utils/inval.h"
#include "utils/memutils.h"

#include "compat.h"
#include "node/node.h"
#include "node/plan_basis.h"

typedef struct CacheChange
{
	int			cache;
	uint32		key;
} CacheChange;

PlanBasis	plan_basis;

/* In the memory of the transaction changes_lxid. */
static List *noted_changes = NIL;
static LocalTransactionId changes_lxid = InvalidLocalTransactionId;

/* While the counter has this value, an invalidation is for a change of our own. */
static uint64 noted_messages = 0;

static List *
transaction_changes(void)
{
	return changes_lxid == compat_proc_lxid(MyProc) ? noted_changes : NIL;
}

PlanBasis
plan_basis_now(void)
{
	uint64		index = node_is_loaded() ? node_applied_index() : 0;

	AcceptInvalidationMessages();
	noted_messages = SharedInvalidMessageCounter;
	return (PlanBasis) {.index = index,.lxid = compat_proc_lxid(MyProc),.changes = list_length(transaction_changes())};
}

/* What a transaction learns at its start precedes all its queries. */
void
plan_basis_note(int cache, uint32 key)
{
	MemoryContext old;
	CacheChange *change;

	if (!IsTransactionState())
		noted_messages = SharedInvalidMessageCounter;
	if (noted_messages == SharedInvalidMessageCounter)
		return;
	old = MemoryContextSwitchTo(TopTransactionContext);
	change = palloc(sizeof(CacheChange));
	*change = (CacheChange) {cache, key};
	noted_changes = lappend(transaction_changes(), change);
	changes_lxid = compat_proc_lxid(MyProc);
	MemoryContextSwitchTo(old);
}

bool
plan_basis_has_changed(const PlanBasis *basis, int cache, uint32 key)
{
	const List *changes = transaction_changes();

	for (int i = basis->lxid == changes_lxid ? basis->changes : 0; i < list_length(changes); i++)
	{
		const CacheChange *change = list_nth(changes, i);

		if (change->cache == cache && (change->key == key || change->key == 0 || key == 0))
			return true;
	}
	return false;
}
