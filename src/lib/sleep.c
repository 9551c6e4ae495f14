/*-------------------------------------------------------------------------
 *
 * sleep.c
 *		Sleeping until another process has an answer, and waking a sleeper.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/proc.h"

#include "lib/sleep.h"

void
node_wake_proc(uint32 procno_plus_one)
{
	if (procno_plus_one != 0)
		SetLatch(&ProcGlobal->allProcs[procno_plus_one - 1].procLatch);
}

/* We also sleep within a commit or an abort. The callbacks of proc_exit() would abort that transaction again. */
static int
after_wait(int occurred)
{
	if ((occurred & WL_POSTMASTER_DEATH) != 0)
	{
		if (!IsTransactionState() && IsTransactionOrTransactionBlock() && InterruptHoldoffCount > 0)
			_exit(1);
		proc_exit(1);
	}
	ResetLatch(MyLatch);
	return occurred;
}

bool
node_sleep_until(int64 deadline_us, QuorumWait why)
{
	int			events = WL_LATCH_SET | WL_POSTMASTER_DEATH;
	long		timeout_ms = -1;

	if (deadline_us != 0)
	{
		int64		left_us = deadline_us - node_monotonic_us();

		if (left_us <= 0)
			return false;
		events |= WL_TIMEOUT;
		timeout_ms = (long) Min((left_us + 999) / 1000, INT_MAX);
	}
	(void) after_wait(WaitLatch(MyLatch, events, timeout_ms, node_wait_event(why)));
	return true;
}

void
node_pause(long ms)
{
	(void) node_sleep_until(node_monotonic_us() + ms * INT64CONST(1000), QUORUM_WAIT_OTHER);
	CHECK_FOR_INTERRUPTS();
}

int
node_sleep_on_socket(pgsocket sock, int events, long ms, uint32 wait_event)
{
	events |= WL_LATCH_SET | WL_POSTMASTER_DEATH | (ms >= 0 ? WL_TIMEOUT : 0);
	return after_wait(WaitLatchOrSocket(MyLatch, events, sock, ms, wait_event));
}

void
node_nap(long us)
{
	pg_usleep(us);
}
