/*-------------------------------------------------------------------------
 *
 * lock_lag.c
 *		Keeping a member that lags from holding a lock that it cannot use.
 *
 * A new holder cannot go on before its member has applied the previous holder's rows. If it kept
 * the lock meanwhile, one member's lag would stop the clients of all. So a session does not ask
 * while its member is known to lag, and gives a grant back unless the rows arrive promptly. It then
 * waits for them without the lock, and asks again.
 *
 * A member that lags steadily would never get a busy lock that way. Each further attempt therefore
 * keeps its grant twice as long.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/inval.h"

#include "features/lock/lock_internal.h"
#include "features/lock/sql/lock_sql.h"

#define RECHECK_US		INT64CONST(100000)
#define MAX_DOUBLINGS	16

/*
 * An entry with rows that has been committed for LOCK_LAG_US. This member lags for as long as it
 * has not applied that entry.
 */
static uint64
overdue_index(void)
{
	return pg_atomic_read_u64(&lock_shared->overdue_index);
}

/*
 * Waits until that entry is applied. Returns false if the deadline has passed. To the client this
 * is part of waiting for the lock, so lock_timeout applies. We wake up now and then to fail if this
 * member can no longer take locks.
 */
static bool
await_index(uint64 index, int64 deadline_us)
{
	if (node_applied_index() >= index)
		return true;
	lock_arm_timeout(true);
	PG_TRY();
	{
		while (!node_wait_applied(index, Min(deadline_us, node_monotonic_us() + RECHECK_US)) &&
			   node_monotonic_us() < deadline_us)
			node_require(member_is(MEMBER_LOADING) ? NEED_TABLES : NEED_LOCK);	/* loading can take hours */
	}
	PG_FINALLY();
	{
		lock_arm_timeout(false);
	}
	PG_END_TRY();
	return node_applied_index() >= index;
}

/* A request that does not wait asks at once, since it needs no rows to hear that the lock is taken. */
LockAttempt
lock_attempt_begin(int64 wait_us)
{
	LockAttempt attempt = {.wait_us = wait_us,.deadline_us = PG_INT64_MAX};

	if (wait_us > 0)
		attempt.deadline_us = node_monotonic_us() + wait_us;
	if (wait_us != 0)
		attempt.needed_index = overdue_index();
	return attempt;
}

bool
lock_attempt_may_ask(LockAttempt *attempt)
{
	if (attempt->wait_us == 0)
		lock_wait_applied(attempt->needed_index, quorum_commit_timeout_ms);
	else if (!await_index(attempt->needed_index, attempt->deadline_us))
		return false;

	/*
	 * The time that was spent here counts toward the caller's limit. 0 would mean not to wait at
	 * all.
	 */
	if (attempt->wait_us > 0)
		attempt->wait_us = Max(attempt->deadline_us - node_monotonic_us(), 1);
	return true;
}

bool
lock_attempt_keeps_grant(LockAttempt *attempt, uint64 index)
{
	int64		patience_us = LOCK_LAG_US << Min(attempt->grants, MAX_DOUBLINGS);

	/*
	 * If this member is known to lag, the rows will not arrive promptly, and the first grant goes
	 * back at once.
	 */
	if (attempt->grants++ == 0 && node_applied_index() < overdue_index())
		patience_us = 0;
	attempt->needed_index = index;
	if (!await_index(index, node_monotonic_us() + patience_us))
		return false;
	AcceptInvalidationMessages();	/* the previous holder may have changed the schema */
	return true;
}

bool
lock_catch_up(int64 deadline_us)
{
	uint64		index;

	return node_read_index(deadline_us, &index) && node_wait_applied(index, deadline_us);
}
