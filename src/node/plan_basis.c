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
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/memutils.h"

#include "compat.h"
#include "node/node.h"
#include "node/plan_basis.h"

/* The key of an entry that every change of its cache updates. */
#define ANY_KEY		INT64CONST(-1)

typedef struct CacheChange
{
	int64		cache;
	int64		key;
	uint64		last;			/* the number of its latest change */
} CacheChange;

PlanBasis	plan_basis;

/* In the memory of the transaction changes_lxid. */
static HTAB *noted_changes = NULL;
static LocalTransactionId changes_lxid = InvalidLocalTransactionId;
static uint64 nchanges = 0;

/* While the counter has this value, an invalidation is for a change of our own. */
static uint64 noted_messages = 0;

static bool
transaction_has_changes(void)
{
	return noted_changes != NULL && changes_lxid == compat_proc_lxid(MyProc);
}

static CacheChange *
search_change(int cache, int64 key, HASHACTION action)
{
	CacheChange sought = {cache, key};

	return hash_search(noted_changes, &sought, action, NULL);
}

PlanBasis
plan_basis_now(void)
{
	uint64		index = node_is_loaded() ? node_applied_index() : 0;

	AcceptInvalidationMessages();
	noted_messages = SharedInvalidMessageCounter;
	return (PlanBasis) {.index = index,.changes = nchanges};
}

/* What a transaction learns at its start precedes all its queries. */
void
plan_basis_note(int cache, uint32 key)
{
	if (!IsTransactionState())
		noted_messages = SharedInvalidMessageCounter;
	if (noted_messages == SharedInvalidMessageCounter)
		return;
	if (!transaction_has_changes())
	{
		HASHCTL		ctl = {.keysize = offsetof(CacheChange, last),.entrysize = sizeof(CacheChange),.hcxt = TopTransactionContext};

		noted_changes = hash_create("pg_quorum catalog changes", 16, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
		changes_lxid = compat_proc_lxid(MyProc);
	}
	nchanges++;
	search_change(cache, key, HASH_ENTER)->last = nchanges;
	search_change(cache, ANY_KEY, HASH_ENTER)->last = nchanges;
}

static bool
is_noted_since(const PlanBasis *basis, int cache, int64 key)
{
	const CacheChange *change = transaction_has_changes() ? search_change(cache, key, HASH_FIND) : NULL;

	return change != NULL && change->last > basis->changes;
}

bool
plan_basis_has_changed(const PlanBasis *basis, int cache, uint32 key)
{
	return is_noted_since(basis, cache, key) || is_noted_since(basis, cache, key == 0 ? ANY_KEY : 0);
}
