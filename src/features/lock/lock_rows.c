/*-------------------------------------------------------------------------
 *
 * lock_rows.c
 *		Cluster-wide row locks (quorum.row_locks; see rows/locks/row_window.c).
 *
 * These are transaction-level locks. One that is already held is neither
 * requested again nor verified: if it was lost with the server lease,
 * certification still prevents conflicting changes.
 *
 * The leader appends their release, and the grants that this enables, together
 * with the transaction's own entry. The session posts its usual releases too, in
 * case the leader has changed, but does not wait for them to be refused.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/lock/lock.h"
#include "features/lock/sql/lock_sql.h"

static bool released_with_entry = false;

static LockKey
key_of(const char *name)
{
	return (LockKey) {.type = LK_KEY_ROW,.len = (uint16) strlen(name),.data = name};
}

static bool
is_held(const LockKey *key, bool shared)
{
	LockName	name = {key->type, true, key->len, key->data};
	const LocalLock *lock = lock_local_find(&name);

	if ((lock == NULL || lock->token == 0) && shared)
	{
		name.exclusive = false;
		lock = lock_local_find(&name);
	}
	return lock != NULL && lock->token != 0;
}

bool
lock_rows_take_all(const char *const *names, int n, bool shared, bool nowait)
{
	LockKey    *keys = palloc(n * sizeof(LockKey));
	uint64	   *tokens = palloc(n * sizeof(uint64));
	int			nkeys = 0;
	bool		taken;

	for (int i = 0; i < n; i++)
	{
		keys[nkeys] = key_of(names[i]);
		if (!is_held(&keys[nkeys], shared))
			nkeys++;
	}
	taken = nkeys == 0 || lock_acquire(keys, nkeys, shared ? LK_SHARED : LK_EXCLUSIVE, LOCK_SCOPE_XACT,
									   nowait ? 0 : -1, tokens);
	pfree(keys);
	pfree(tokens);
	return taken;
}

int
lock_rows_take_free(const char *const *names, int n, int wanted, bool shared, bool *taken)
{
	LockKey    *keys = palloc(n * sizeof(LockKey));
	int			nkeys = 0;
	int			done;

	/* up to the first one that is held, or comes twice */
	for (; nkeys < n; nkeys++)
	{
		bool		twice = false;

		for (int i = 0; i < nkeys && !twice; i++)
			twice = strcmp(names[i], names[nkeys]) == 0;
		keys[nkeys] = key_of(names[nkeys]);
		if (twice || is_held(&keys[nkeys], shared))
			break;
	}
	if (nkeys == 0)
	{
		taken[0] = true;
		done = 1;
	}
	else
		done = lock_acquire_free(keys, nkeys, wanted, shared ? LK_SHARED : LK_EXCLUSIVE, taken);
	pfree(keys);
	return done;
}

/* The highest token; PG_UINT64_MAX if there is a lock that is not a row's. */
static void
find_last_token(LocalLock *lock, void *arg)
{
	uint64	   *last = arg;

	*last = Max(*last, lock->name.type == LK_KEY_ROW ? lock->token : PG_UINT64_MAX);
}

void
lock_rows_before_seal(void)
{
	uint64		last_token = 0;

	if (lock_local_count() == 0)
		return;
	lock_local_each(find_last_token, &last_token);
	released_with_entry = last_token != 0 && last_token != PG_UINT64_MAX;
	if (released_with_entry)
		hot_rows_release_with_entry(lock_session_register(), last_token);
}

void
lock_rows_transaction_end(bool is_commit)
{
	bool		released = released_with_entry && is_commit;

	released_with_entry = false;
	if (released)
		lock_settles_at(node_commit_index());
	lock_transaction_end(!released);
}
