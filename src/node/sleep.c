/*-------------------------------------------------------------------------
 *
 * sleep.c
 *		Sleeping until another process has an answer, and waking a sleeper.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <sched.h>
#include <unistd.h>
#ifdef __linux__
#include <linux/futex.h>
#include <sys/syscall.h>
#endif

#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/wait_event.h"

#include "compat.h"
#include "node/shared_state.h"

#define FUTEX_MS	50

#ifdef SYS_sched_setattr
/* The first version of Linux's struct sched_attr, which older C libraries lack. */
typedef struct SchedAttr
{
	uint32		size;
	uint32		policy;
	uint64		flags;
	int32		nice;
	uint32		priority;
	uint64		slice_ns;		/* sched_runtime; 0 before Linux 6.12 */
	uint64		deadline_ns;
	uint64		period_ns;
} SchedAttr;
#endif

void
node_wake_proc(uint32 procno_plus_one)
{
	Latch	   *latch;

	if (procno_plus_one == 0)
		return;
	latch = &ProcGlobal->allProcs[procno_plus_one - 1].procLatch;
	SetLatch(latch);
#ifdef __linux__
	if (pg_atomic_exchange_u32(&node_shared->slots[procno_plus_one - 1].on_futex, 0) != 0)
		(void) syscall(SYS_futex, &latch->is_set, FUTEX_WAKE, 1);
#endif
}

/*
 * Waits up to FUTEX_MS for our latch, using its flag as a futex: a wake-up then needs no signal
 * and no epoll. node_wake_proc() and our own signal handlers end the wait at once. A plain
 * SetLatch() from another process is noticed at the timeout. False: the latch is not set.
 */
static bool
wait_latch_briefly(uint32 wait_event)
{
#ifdef __linux__
	pg_atomic_uint32 *on_futex = &node_shared->slots[compat_my_procno()].on_futex;
	struct timespec timeout = {.tv_nsec = FUTEX_MS * 1000000L};

	StaticAssertStmt(sizeof(MyLatch->is_set) == sizeof(uint32), "a futex has 32 bits");
	(void) pg_atomic_exchange_u32(on_futex, 1);
	pgstat_report_wait_start(wait_event);
	(void) syscall(SYS_futex, &MyLatch->is_set, FUTEX_WAIT, 0, &timeout);
	pgstat_report_wait_end();
	pg_atomic_write_u32(on_futex, 0);
#endif
	return MyLatch->is_set;
}

/* Sleep until the latch is set; false: deadline_us (0: none) has passed. */
bool
node_sleep_until(int64 deadline_us, QuorumWait why)
{
	int			events = WL_LATCH_SET | WL_EXIT_ON_PM_DEATH;
	long		timeout_ms = -1;

	if (deadline_us != 0)
	{
		int64		left_us = deadline_us - node_monotonic_us();

		if (left_us <= 0)
			return false;
		events |= WL_TIMEOUT;
		timeout_ms = (long) Min((left_us + 999) / 1000, INT_MAX);
	}
	if ((why == QUORUM_WAIT_COMMIT || why == QUORUM_WAIT_LOCK) && (timeout_ms < 0 || timeout_ms > FUTEX_MS) &&
		!wait_latch_briefly(node_wait_event(why)))
		timeout_ms -= FUTEX_MS;
	if (!MyLatch->is_set)
		(void) WaitLatch(MyLatch, events, timeout_ms, node_wait_event(why));
	ResetLatch(MyLatch);
	return true;
}

void
node_pause(long ms)
{
	(void) node_sleep_until(node_monotonic_us() + ms * INT64CONST(1000), QUORUM_WAIT_OTHER);
	CHECK_FOR_INTERRUPTS();
}

/*
 * Ask the scheduler for half of our time slice, for the rest of our life.
 *
 * Sessions commit one after the other, so one that is woken and then waits for
 * a processor holds up all that follow; so does the Raft worker. Since Linux
 * 6.12, a process with a shorter slice runs sooner when it wakes up. It gets
 * no more processor time than before, and needs no privilege. Much shorter
 * slices are no faster, and changing the slice for each commit costs more than
 * it gains.
 */
void
node_shorten_slice(void)
{
#ifdef SYS_sched_setattr
	static bool done = false;
	SchedAttr	attr;

	if (done)
		return;
	done = true;
	if (syscall(SYS_sched_getattr, 0, &attr, sizeof(attr), 0) != 0 || attr.policy != SCHED_OTHER || attr.slice_ns == 0)
		return;
	attr.slice_ns /= 2;
	(void) syscall(SYS_sched_setattr, 0, &attr, 0);
#endif
}
