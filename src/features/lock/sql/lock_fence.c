/*-------------------------------------------------------------------------
 *
 * lock_fence.c
 *		quorum.check_fence(): commit only if a fencing token is still valid.
 *
 * We first check the lock tables, and fail at once if the token is stale. If
 * it is valid at applied index N, we add the lock's keys to the write set,
 * shared, with snapshot index N. Grants use those keys exclusively, so
 * certification refuses the transaction exactly if a conflicting grant is
 * ordered between N and the transaction. This relies only on log order, not on
 * clocks, so it also stops a holder that was paused beyond the end of its
 * lease.
 *
 * A transaction that checks a fence is proposed even if it changes no
 * replicated table (rows/commit.c), so changes to local tables are
 * protected too.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"

#include "features/lock/lock.h"
#include "features/lock/sql/lock_sql.h"
#include "features/lock/lock_tables.h"
#include "lib/backend_util.h"
#include "node/node.h"
#include "rows/writeset_build.h"

typedef struct Fence
{
	char	   *key;			/* as shown */
	uint64		token;
} Fence;

static List *fences = NIL;
static uint64 serial = 0;		/* of the write set they belong to */

/* ---------- what the tables say ---------- */

static _Noreturn void
report_stale(const char *key, uint64 token, uint64 newer)
{
	ereport(ERROR,
			(errcode(ERRCODE_QUORUM_STALE_TOKEN),
			 errmsg("fencing token " INT64_FORMAT " of lock \"%s\" is stale", lock_show_token(token), key),
			 errdetail("The lock was granted again, with token " INT64_FORMAT ".", lock_show_token(newer)),
			 errhint("Acquire the lock again.")));
}

static _Noreturn void
report_unknown(const char *key, uint64 token)
{
	ereport(ERROR,
			(errcode(ERRCODE_QUORUM_STALE_TOKEN),
			 errmsg("fencing token " INT64_FORMAT " of lock \"%s\" is not valid", lock_show_token(token), key),
			 errdetail("The lock was never granted with it, or it was released too long ago to be remembered."),
			 errhint("Acquire the lock again.")));
}

/* ---------- the write set ---------- */

bool
lock_fence_is_used(void)
{
	return fences != NIL && writeset_has_keys() && serial == writeset_serial();
}

/* Numbers begin with 1. */
static uint32
lock_fence_remember(const char *key, uint64 token)
{
	MemoryContext old = MemoryContextSwitchTo(writeset_context());
	Fence	   *fence = palloc_object(Fence);

	*fence = (Fence) {pstrdup(key), token};
	fences = lappend(serial == writeset_serial() ? fences : NIL, fence);
	serial = writeset_serial();
	MemoryContextSwitchTo(old);
	return list_length(fences);
}

void
lock_fence_check_refused(const NodeAnswer *answer)
{
	const KeyOrigin *origin = answer->verdict == NODE_REFUSED && answer->conflict_key != 0 ? writeset_origin_of(answer->conflict_key) : NULL;
	const Fence *fence;

	/* The keys of lock_guard.c have no number. */
	if (origin == NULL || origin->kind != KEY_FENCE || origin->relid == 0)
		return;
	if (origin->relid > list_length(fences))
		elog(ERROR, "fence %u of the transaction is not known", origin->relid);
	fence = list_nth(fences, origin->relid - 1);
	report_stale(fence->key, fence->token, answer->conflict_index);
}

static void
add_keys(const LockKey *key, const char *shown, uint64 token, bool exclusive, uint64 snapshot_index)
{
	uint32		origin = writeset_origin((Oid) lock_fence_remember(shown, token), InvalidOid, KEY_FENCE);

	writeset_add_key(lk_fence_key(key->type, key->data, key->len, false), false,
					 snapshot_index, origin);
	if (exclusive)
		writeset_add_key(lk_fence_key(key->type, key->data, key->len, true), false,
						 snapshot_index, origin);
}

static Datum
check_fence(FunctionCallInfo fcinfo, uint8 key_type)
{
	LockKey		key;
	char	   *shown;
	uint64		token;
	uint64		snapshot_index;
	uint64		newer;
	LockStanding standing;

	lock_require_cluster();
	lock_get_key(fcinfo, 0, key_type, &key);
	token = lock_get_token(fcinfo, 1);
	shown = lock_show_key(&key);
	if (!lock_wait_for_token(token))
		report_unknown(shown, token);

	/*
	 * a later grant to a session of this server is known at once, not at
	 * COMMIT only
	 */
	lock_settle();

	/*
	 * Read the snapshot index first, so that the scans see at least that
	 * much.
	 */
	snapshot_index = node_applied_index();
	standing = lock_standing_of(key.type, key.data, key.len, token);
	newer = standing.found && !standing.exclusive ? standing.newest_exclusive : standing.newest;
	if (!standing.found || newer > token)
	{
		lock_guard_fence_failed(&key, token);
		if (newer > token)
			report_stale(shown, token, newer);
		report_unknown(shown, token);
	}
	lock_snapshot_check_fence(&key, standing.exclusive, token);
	add_keys(&key, shown, token, standing.exclusive, snapshot_index);
	PG_RETURN_VOID();
}

/* check_fence(key, token) - Q0001 now or at COMMIT when the token is stale. */
SQL_FUNCTION(quorum_check_fence_text, check_fence(fcinfo, LK_KEY_TEXT))
SQL_FUNCTION(quorum_check_fence_int8, check_fence(fcinfo, LK_KEY_BIGINT))

/* election_check_fence(name, token) - the same for the token of a leader. */
SQL_FUNCTION(quorum_check_fence_election, check_fence(fcinfo, LK_KEY_ELECTION))
