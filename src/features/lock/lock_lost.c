/*-------------------------------------------------------------------------
 *
 * lock_lost.c
 *		The session-level holds of a lost lock, which the program has not unlocked yet.
 *
 * A session has to forget a revoked grant before it can ask for the lock again. Its program may
 * still be inside the section that the lock protects, though. So the holds are "set aside": they
 * move to a second entry of the session's table, which goes on refusing writes (lock_guard.c)
 * whenever the session has no newer grant of the lock. A failed request and a transaction-level
 * lock therefore change nothing. Each unlock removes one of the holds.
 *
 * A new session-level grant is either the program's recovery, which it will unlock just once, or a
 * nested call that knows nothing of the loss. If the session knows of the loss, we take the
 * grant for the recovery and drop the old holds. Otherwise we cannot tell, and the old holds become
 * "doubtful": they refuse writes only while another owner holds the lock. Adding them to the new
 * grant instead would let a program that has recovered keep the lock from all others forever.
 *
 * All state is private to the process.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/lock/lock_tables.h"
#include "features/lock/sql/lock_sql.h"
#include "node/node.h"

/* The entry that has the holds of a lost grant of this lock, or NULL. */
static LocalLock *
find_aside(const LockKey *key, uint8 mode)
{
	const LockName name = {key->type, mode == LK_EXCLUSIVE, key->len, key->data, true};

	return lock_local_find(&name);
}

/*
 * The entry may have the holds of an earlier loss already. They add up, and the newest grant
 * describes them all.
 */
void
lock_lost_set_aside(const LocalLock *lock)
{
	LockName	name = lock->name;
	LocalLock  *aside;

	Assert(!name.is_aside);
	if (lock->session_holds == 0)
		return;
	name.is_aside = true;
	lock_local_reserve(&name);
	aside = lock_local_find(&name);
	aside->token = lock->token;
	aside->index = lock->index;
	aside->log_number = lock->log_number;
	aside->held_until_us = lock->held_until_us;
	aside->other_mode_index = lock->other_mode_index;
	aside->has_warned = true;
	aside->has_failed_fence = lock->has_failed_fence;
	aside->is_loss_reported = lock->is_loss_reported;
	aside->session_holds += lock->session_holds;
}

bool
lock_lost_has_newer_grant(const LocalLock *lock)
{
	LockName	name = lock->name;
	const LocalLock *newer;

	if (!name.is_aside)
		return false;
	name.is_aside = false;
	newer = lock_local_find(&name);
	return newer != NULL && newer->token != 0;
}

/*
 * A further loss adds holds that are not doubtful, and the whole entry then counts as lost again.
 */
bool
lock_lost_may_be_recovered(const LocalLock *lock)
{
	return lock->name.is_aside && lock->session_holds <= lock->doubtful_holds;
}

bool
lock_has_other_holder(const LocalLock *lock)
{
	const LockName *name = &lock->name;
	const uint64 session = lock_session_register();

	foreach_tuple(row, lock_scan_key(LOCK_GRANT, AccessShareLock, name->type, name->key, name->len))
	{
		const bool	is_own = tuple_value(row, Anum_grant_lease) == 0 &&
			lock_row_int(row, Anum_grant_node) == node_id() &&
			lock_row_int(row, Anum_grant_incarnation) == node_incarnation() &&
			(uint64) lock_row_int(row, Anum_grant_session) == session;

		if (!is_own && (name->exclusive || lock_row_int(row, Anum_mode) == LK_EXCLUSIVE))
			return true;
	}
	return false;
}

bool
lock_is_lost(const LocalLock *lock)
{
	if (lock->token == 0 || lock_lost_has_newer_grant(lock))
		return false;
	return lock_lost_may_be_recovered(lock) ? lock_has_other_holder(lock) : !lock_is_held(lock);
}

bool
lock_lost_awaits_unlock(void)
{
	bool		found = false;

	foreach_local_lock(lock)
		found |= lock->name.is_aside;
	return found;
}

void
lock_lost_granted(const LockKey *key, uint8 mode)
{
	const LocalLock *aside = find_aside(key, mode);

	if (aside != NULL)
		lock_guard_keep(aside);
}

void
lock_lost_acquired(const LockKey *key, uint8 mode)
{
	LocalLock  *aside = find_aside(key, mode);

	if (aside == NULL)
		return;

	/*
	 * A program that has been notified of the loss is recovering. Otherwise this may be a nested
	 * call.
	 */
	if (aside->is_loss_reported || aside->has_failed_fence)
		lock_local_forget(aside);
	else
		aside->doubtful_holds = aside->session_holds;
}

void
lock_lost_unlock(const LockKey *key, uint8 mode, uint64 token)
{
	LocalLock  *aside = find_aside(key, mode);

	if (aside == NULL || (token != 0 && aside->token != token))
		return;

	/* Unlocking must not let the work that was done under the lost grant commit. */
	if (!lock_lost_has_newer_grant(aside))
		lock_guard_keep(aside);
	if (--aside->session_holds == 0 || aside->has_failed_fence)
		lock_local_forget(aside);
	else if (aside->is_loss_reported || aside->doubtful_holds > aside->session_holds)
	{
		/* A program that knows of the loss may consider one unlock enough. */
		aside->doubtful_holds = aside->session_holds;
	}
}
