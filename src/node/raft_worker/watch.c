/*-------------------------------------------------------------------------
 *
 * watch.c
 *		Watching for workers that wait for a lock.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "compat.h"
#include "lib/background_job.h"
#include "node/apply_conflict.h"
#include "node/raft_worker/worker.h"
#include "pg/lock_queue.h"

#define WATCH_US			INT64CONST(2000)
#define WATCH_LONG_US		INT64CONST(10000)
#define WATCH_SHORT_FOR_US	INT64CONST(100000)

/*
 * While published entries are unapplied, check whether a local session blocks
 * the apply worker, and schedule the next check.
 */
void
watch_apply(Worker *w)
{
	uint64		busy = pg_atomic_read_u64(&node_shared->apply_busy_index);
	int64		busy_us;

	if (busy == 0 && pg_atomic_read_u64(&node_shared->commit_index) <=
		pg_atomic_read_u64(&node_shared->applied_index))
	{
		w->watch_us = 0;
		w->lag_since_us = 0;
		return;
	}
	if (w->lag_since_us == 0)
		w->lag_since_us = w->now_us;
	if (busy != 0)
	{
		pg_read_barrier();
		busy_us = node_monotonic_us() -
			(int64) pg_atomic_read_u64(&node_shared->apply_busy_since_us);
		if (busy_us >= WATCH_US && w->now_us >= w->watch_us)
			conflict_apply_watch((int) pg_atomic_read_u32(&node_shared->apply_pid), busy, busy_us);
		else if (w->watch_us > w->now_us)
			return;
		w->watch_us = w->now_us + WATCH_US;
		return;
	}

	/*
	 * A short timeout makes each sleep dearer, as the kernel has to program
	 * the hardware timer. Entries that sessions commit need none.
	 */
	if (w->watched_index > node_applied_index() && w->now_us - w->lag_since_us < WATCH_SHORT_FOR_US)
		w->watch_us = w->now_us + WATCH_US;
	else
		w->watch_us = w->now_us + WATCH_LONG_US;
}

static bool
is_our_worker(int pid)
{
	const char *type = GetBackgroundWorkerTypeByPid(pid);

	return type != NULL && strncmp(type, WORKER_TYPE_PREFIX, strlen(WORKER_TYPE_PREFIX)) == 0;
}

/*
 * Our other workers serve all roles too, so none of them stays behind a session that only
 * waits for a lock. One that has passed is likely to need that again soon.
 */
void
watch_workers(Worker *w)
{
	static int64 next_us = 0;
	static int64 alert_until_us = 0;

	if (w->now_us >= next_us)
	{
		next_us = w->now_us + WATCH_LONG_US;
		for (int i = 0; i < MaxBackends; i++)
		{
			PGPROC	   *proc = GetPGProcByNumber(i);

			if (proc->waitLock != NULL && proc->waitLockMode <= RowExclusiveLock && is_our_worker(proc->pid) && lock_queue_pass(proc))
				alert_until_us = w->now_us + WATCH_SHORT_FOR_US;
		}
		if (conflict_trials_watch(w->now_us))
			alert_until_us = w->now_us + WATCH_SHORT_FOR_US;
	}
	if (w->watch_us == 0 && w->now_us < alert_until_us)
		w->watch_us = next_us;
}
