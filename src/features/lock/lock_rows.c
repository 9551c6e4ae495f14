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
 * Unless quorum.row_locks is "cluster", the locks of a locking clause are "optional".
 * One server locks any number of rows, so a quota must not fail the statement, and
 * the rows beyond it are left to certification. Each transaction gets only a share
 * of the quota, so that a large one leaves room for the others.
 *
 * A program may also guard other things by a row's lock, such as local tables or
 * the sending of a mail, and certification knows nothing of those. So a transaction
 * whose row lock was revoked does not commit.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/lock/lock.h"
#include "features/lock/lock_internal.h"
#include "features/lock/sql/lock_sql.h"
#include "node/apply_conflict.h"

/* So many large transactions fit into a quota. */
#define SHARES_OF_QUOTA		4

/* Of the latest request. */
static bool is_optional = false;

/* Of the current transaction. */
static bool released_with_entry = false;
static int64 rows_locked = 0;
static bool is_over_quota = false;

static LockKey
key_of(const char *name)
{
	return (LockKey) {.type = LK_KEY_ROW,.len = (uint16) strlen(name),.data = name};
}

static bool
is_held(const LockKey *key, bool shared)
{
	const LocalLock *lock = lock_local_of(key, LK_EXCLUSIVE);

	if ((lock == NULL || lock->token == 0) && shared)
		lock = lock_local_of(key, LK_SHARED);
	return lock != NULL && lock->token != 0;
}

static void
note_over_quota(void)
{
	is_over_quota = true;
	ereport(LOG,
			(errmsg("pg_quorum: this transaction locks further rows on this server only"),
			 errdetail("It has its share of the quota of locks, or the quota is used up."),
			 errhint("Raise quorum.max_locks_per_role and quorum.max_locks, or lock fewer rows.")));
}

static bool
has_share_of(int quota)
{
	return quota != 0 && rows_locked * SHARES_OF_QUOTA >= quota;
}

/* Begins a request. False: its rows are left to certification. */
static bool
begin_request(RowLockCause cause)
{
	is_optional = cause != ROW_LOCK_CHANGE && quorum_row_locks != QUORUM_ROW_LOCKS_CLUSTER;
	if (!is_optional)
		return true;

	/* A rollback to a savepoint may have released some. */
	rows_locked = Min(rows_locked, lock_local_count());
	if (!is_over_quota &&
		(has_share_of(quorum_max_locks_per_role) || has_share_of(quorum_max_locks)))
		note_over_quota();
	return !is_over_quota;
}

bool
lock_rows_are_optional(uint8 key_type)
{
	return key_type == LK_KEY_ROW && is_optional;
}

void
lock_rows_check_result(const LockAnswer *answer)
{
	if (answer->result == LOCK_TOO_MANY && is_optional)
		note_over_quota();
	else if (answer->result == LOCK_NO_QUORUM && is_optional)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the cluster has no quorum"),
				 errdetail("A locking clause locks its rows on all members, "
						   "and no leader took the request in time."),
				 errhint("Retry when quorum.status shows has_quorum. "
						 "To lock rows on this server only, SET quorum.row_locks = certified.")));
	else
		lock_check_result(answer);
}

bool
lock_rows_take_all(const char *const *names, int n, RowLockCause cause, bool nowait)
{
	const bool	shared = cause == ROW_LOCK_FOR_SHARE;
	LockKey		keys[ROW_LOCKS_AT_ONCE];
	uint64		tokens[ROW_LOCKS_AT_ONCE];
	int			nkeys = 0;

	Assert(n <= ROW_LOCKS_AT_ONCE);
	if (!begin_request(cause))
		return true;
	for (int i = 0; i < n; i++)
	{
		keys[nkeys] = key_of(names[i]);
		if (!is_held(&keys[nkeys], shared))
			nkeys++;
	}

	/* A wait ends without the lock only if that is optional (lock_deadlock.c). */
	if (nkeys > 0 && !lock_acquire(keys, nkeys, shared ? LK_SHARED : LK_EXCLUSIVE,
								   LOCK_SCOPE_XACT, nowait ? 0 : -1, tokens))
		return !nowait || (is_optional && is_over_quota);
	rows_locked += nkeys;
	return true;
}

int
lock_rows_take_free(const char *const *names, int n, int wanted, RowLockCause cause, bool *taken)
{
	const bool	shared = cause == ROW_LOCK_FOR_SHARE;
	const bool	may_ask = begin_request(cause);
	LockKey		keys[ROW_LOCKS_AT_ONCE];
	int			nkeys = 0;

	/* up to the first one that is held, or comes twice */
	Assert(n <= ROW_LOCKS_AT_ONCE);
	for (; may_ask && nkeys < n; nkeys++)
	{
		bool		twice = false;

		for (int i = 0; i < nkeys && !twice; i++)
			twice = strcmp(names[i], names[nkeys]) == 0;
		keys[nkeys] = key_of(names[nkeys]);
		if (twice || is_held(&keys[nkeys], shared))
			break;
	}
	if (nkeys > 0)
	{
		int			done = lock_acquire_free(keys, nkeys, wanted, shared ? LK_SHARED : LK_EXCLUSIVE,
											 taken);

		for (int i = 0; i < done; i++)
			rows_locked += taken[i];
		if (!is_optional || !is_over_quota)
			return done;
	}
	taken[0] = true;
	return 1;
}

static bool
is_row_lock(const LocalLock *lock)
{
	return lock->name.type == LK_KEY_ROW && lock->token != 0;
}

void
lock_rows_before_commit(void)
{
	const int64 timeout_us = quorum_commit_timeout_ms * INT64CONST(1000);
	bool		is_unsafe = false;
	bool		is_revoked = false;

	if (rows_locked == 0)
		return;

	/* After the safe time, a revocation may be in the log that this member has yet to apply. */
	foreach_local_lock(lock)
		is_unsafe = is_unsafe || (is_row_lock(lock) && !lock_is_safe(lock));
	if (is_unsafe && !lock_catch_up(timeout_us == 0 ? 0 : node_monotonic_us() + timeout_us))
		node_report_no_quorum("", "Whether the transaction still has its row locks could not be "
							  "determined in time.");

	/* A lock that is younger than the last loss of any lock needs no look at the tables. */
	foreach_local_lock(lock)
		is_revoked = is_revoked ||
			(is_row_lock(lock) && lock->index < pg_atomic_read_u64(&lock_shared->loss_index) &&
			 !lock_is_held(lock));
	if (is_revoked)
		ereport(ERROR,
				(conflict_errcode(),
				 errmsg("could not serialize access due to the loss of a row lock"),
				 errdetail("The cluster has revoked the lock, as it does when a member is cut off, "
						   "and another transaction may have had the row since."),
				 errhint("The transaction might succeed if retried.")));
}

uint64
lock_rows_before_seal(void)
{
	uint64		last_token = 0;

	if (lock_local_count() == 0)
		return 0;

	/* The highest token; PG_UINT64_MAX if there is a lock that is not a row's. */
	foreach_local_lock(lock)
		last_token = Max(last_token, lock->name.type == LK_KEY_ROW ? lock->token : PG_UINT64_MAX);
	released_with_entry = last_token != 0 && last_token != PG_UINT64_MAX;
	return released_with_entry ? last_token : 0;
}

void
lock_rows_transaction_end(bool is_commit)
{
	bool		released = released_with_entry && is_commit;

	released_with_entry = is_over_quota = false;
	rows_locked = 0;
	if (released)
		lock_settles_at(node_commit_index());
	lock_transaction_end(!released);
}
