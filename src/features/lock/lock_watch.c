/*-------------------------------------------------------------------------
 *
 * lock_watch.c
 *		Ending a session that cannot keep one of PostgreSQL's advisory locks.
 *
 * On one server, a session has such a lock until it unlocks or ends. Its program checks nothing
 * else, and may do work outside the database meanwhile. So the session has to end before the leader
 * can revoke the lock, that is, when its safe time is over.
 *
 * Each holder watches that time by itself, since any other process may be the one that hangs. It
 * has a timer of its own, because PostgreSQL's timeouts follow the wall clock, and are all canceled
 * by an error. The timer's handler sets it again if the server's lease has been renewed, and
 * otherwise sends the session a SIGTERM. A COMMIT that is under way treats that like any other
 * termination. A process that has stood still gets the signal before it does anything else.
 *
 * A lease that is renewed after it has run out does not bring its locks back. Therefore the session
 * accepts a renewal only if there was no gap since the last one that it knows.
 *
 * All state is private to the process.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>
#include <time.h>

#include "miscadmin.h"

#include "features/lock/lock_internal.h"
#include "features/lock/sql/lock_sql.h"
#include "node/apply_conflict.h"

/* The session ends a hundredth of the lease early, so as to be gone in time. */
#define MAX_MARGIN_US	(USECS_PER_SEC / 10)

/* The renewal that was sent with a request has normally been confirmed by then. */
#define RENEWAL_US		(USECS_PER_SEC / 2)
#define PATIENCE_US		(10 * USECS_PER_SEC)

#define REASON(detail) \
	{"terminating connection because it cannot keep its advisory lock", (detail), \
	 "Connect again, acquire the lock, and repeat the work that was done under it."}

static const TerminationReason lease_is_over =
REASON("This server has not been able to renew its lease within quorum.lease_timeout.");
static const TerminationReason hold_is_over =
REASON("The session has held the lock for quorum.lock_max_hold.");
static const TerminationReason was_revoked = REASON("The cluster has revoked the lock.");

static timer_t timer;
static bool has_timer = false;

/* The handler uses these. The times are monotonic, and change only while its signal is blocked. */
static volatile sig_atomic_t nwatched = 0;
static volatile int64 lease_until_us = 0;	/* no watched lock expires with the lease before */
static volatile int64 held_until_us = PG_INT64_MAX; /* nor by quorum.lock_max_hold */

static bool
is_sole_member(void)
{
	return pg_atomic_read_u32(&lock_shared->is_sole_member) != 0;
}

/* Sets the timer, or terminates the session. It runs as a signal handler, too. */
static void
check_time(int signal_number)
{
	const int	saved_errno = errno;
	const int64 now_us = node_monotonic_us();
	const int64 margin_us = Min(quorum_lease_timeout_ms * INT64CONST(10), MAX_MARGIN_US);
	const int64 safe_until_us = (int64) pg_atomic_read_u64(&lock_shared->safe_until_us);
	int64		left_us;

	if (nwatched == 0)
		return;
	pg_read_barrier();
	if (is_sole_member())
		lease_until_us = Max(safe_until_us, now_us + USECS_PER_SEC);
	else if ((int64) pg_atomic_read_u64(&lock_shared->safe_since_us) <= lease_until_us)
		lease_until_us = Max(safe_until_us, lease_until_us);
	left_us = Min(lease_until_us - margin_us, held_until_us) - now_us;
	if (left_us > 0)
	{
		struct itimerspec next = {.it_value.tv_sec = left_us / USECS_PER_SEC};

		next.it_value.tv_nsec = (left_us % USECS_PER_SEC) * 1000;
		(void) timer_settime(timer, 0, &next, NULL);
	}
	else
	{
		termination_reason = held_until_us <= now_us ? &hold_is_over : &lease_is_over;
		(void) kill(MyProcPid, SIGTERM);
	}
	errno = saved_errno;
}

static void
mask_timer(int how)
{
	sigset_t	signals;

	sigemptyset(&signals);
	sigaddset(&signals, SIGRTMIN);
	(void) sigprocmask(how, &signals, NULL);
}

static void
create_timer(void)
{
	struct sigaction action = {.sa_handler = check_time,.sa_flags = SA_RESTART};
	struct sigevent event = {.sigev_notify = SIGEV_SIGNAL,.sigev_signo = SIGRTMIN};

	sigemptyset(&action.sa_mask);
	if (sigaction(SIGRTMIN, &action, NULL) != 0 ||
		timer_create(CLOCK_MONOTONIC, &event, &timer) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("could not create a timer for an advisory lock: %m"),
				 errhint("Raise the limit of pending signals for the server's user.")));
	has_timer = true;
}

/*
 * A server renews its lease only while it needs one, so that of its first lock may be unconfirmed
 * yet, or be the rest of an earlier one. Returns the end of the safe time.
 */
static int64
await_lease(void)
{
	const int64 begun_us = node_monotonic_us();

	for (;;)
	{
		const int64 now_us = node_monotonic_us();
		const int64 safe_us = lock_safe_us();
		const int64 half_lease_us = quorum_lease_timeout_ms * INT64CONST(500);

		if (safe_us > (now_us - begun_us < RENEWAL_US ? half_lease_us : 2 * MAX_MARGIN_US) ||
			is_sole_member())
			return now_us + safe_us;
		if (now_us - begun_us > PATIENCE_US)
			node_report_no_quorum("", "This server has not been able to renew its lease in time.");
		node_pause(1L);
	}
}

bool
lock_watch_begin(LocalLock *lock)
{
	int64		safe_until_us;

	if (!has_timer)
		create_timer();
	safe_until_us = await_lease();

	/* Look after the time, so that the tables show any earlier loss. */
	if (!lock_is_held(lock))
		return false;
	Assert(!lock->is_watched);
	lock->is_watched = true;
	mask_timer(SIG_BLOCK);
	if (nwatched++ == 0)
		lease_until_us = safe_until_us;
	if (lock->held_until_us != 0)
		held_until_us = Min(held_until_us, lock->held_until_us);
	check_time(0);
	mask_timer(SIG_UNBLOCK);
	return true;
}

/* The timer stays set, since its handler looks at what is watched by then. */
void
lock_watch_end(LocalLock *lock)
{
	Assert(nwatched > 0);
	lock->is_watched = false;
	nwatched--;
	if (lock->held_until_us != held_until_us)
		return;
	mask_timer(SIG_BLOCK);
	held_until_us = PG_INT64_MAX;
	foreach_local_lock(other)
		if (other->is_watched && other->held_until_us != 0)
			held_until_us = Min(held_until_us, other->held_until_us);
	mask_timer(SIG_UNBLOCK);
}

void
lock_watch_note_loss(uint8 key_type)
{
	if (key_type != LK_KEY_PG_ADVISORY)
		return;
	termination_reason = &was_revoked;
	ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN), termination_errmsg()));
}
