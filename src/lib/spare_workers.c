/*-------------------------------------------------------------------------
 *
 * spare_workers.c
 *		Idle workers that give up their slot when another worker needs one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>

#include "datatype/timestamp.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "storage/spin.h"

#include "lib/monotonic.h"
#include "lib/shared_part.h"
#include "lib/spare_workers.h"

#define QUIET_SPELL_US	(3 * USECS_PER_SEC)

typedef struct SpareWorker
{
	PGPROC	   *proc;			/* NULL: the entry is free */
	int64		last_used_us;
} SpareWorker;

typedef struct SpareWorkers
{
	slock_t		mutex;
	int			dismissed_pid;	/* of the last one */
	int64		last_dismissal_us;
	int64		demanded_us;
	int64		short_since_us; /* of jobs that lack a slot; 0: none does */
	int64		dismissing_since_us;	/* the first dismissal after a quiet spell */
	SpareWorker workers[FLEXIBLE_ARRAY_MEMBER]; /* max_worker_processes of them */
} SpareWorkers;

static SpareWorkers *shared = NULL;

/* This worker's entry, between spare_worker_offer() and spare_worker_resume(). */
static SpareWorker *my_entry = NULL;

void
spare_workers_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum spare workers",
					 offsetof(SpareWorkers, workers) + max_worker_processes * sizeof(SpareWorker)))
		return;
	SpinLockInit(&shared->mutex);

	/* The scheduler, which would report a shortage, may not get a slot itself. */
	shared->short_since_us = node_monotonic_us();
}

static void
withdraw_at_exit(int code, Datum arg)
{
	(void) spare_worker_resume();
}

void
spare_worker_offer(int64 last_used_us)
{
	static bool exit_is_registered = false;

	Assert(MyBackendType == B_BG_WORKER);
	Assert(my_entry == NULL);
	if (!exit_is_registered)
		before_shmem_exit(withdraw_at_exit, (Datum) 0);
	exit_is_registered = true;

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < max_worker_processes && my_entry == NULL; i++)
		if (shared->workers[i].proc == NULL)
			my_entry = &shared->workers[i];
	if (my_entry != NULL)
		*my_entry = (SpareWorker) {MyProc, last_used_us};
	SpinLockRelease(&shared->mutex);
}

bool
spare_worker_resume(void)
{
	bool		is_kept;

	if (my_entry == NULL)
		return true;

	/* A dismissal frees the entry, which another worker may have taken since. */
	SpinLockAcquire(&shared->mutex);
	is_kept = my_entry->proc == MyProc;
	if (is_kept)
		my_entry->proc = NULL;
	SpinLockRelease(&shared->mutex);
	my_entry = NULL;
	return is_kept;
}

void
spare_worker_dismiss(void)
{
	const int64 now_us = node_monotonic_us();
	const int	leaving_pid = shared->dismissed_pid;
	SpareWorker *oldest = NULL;
	PGPROC	   *proc = NULL;

	/*
	 * A slot is free only once the postmaster has reaped its process. Callers try again sooner
	 * than that, and would dismiss all workers to get one slot. The time limit is for a pid
	 * that the system has given to another process.
	 */
	if (leaving_pid != 0 && now_us - shared->last_dismissal_us < USECS_PER_SEC && kill(leaving_pid, 0) == 0)
		return;

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < max_worker_processes; i++)
		if (shared->workers[i].proc != NULL && (oldest == NULL || shared->workers[i].last_used_us < oldest->last_used_us))
			oldest = &shared->workers[i];
	if (oldest != NULL)
	{
		proc = oldest->proc;
		oldest->proc = NULL;
		shared->dismissed_pid = proc->pid;
		if (now_us - shared->last_dismissal_us > QUIET_SPELL_US)
			shared->dismissing_since_us = now_us;
		shared->last_dismissal_us = now_us;
	}
	SpinLockRelease(&shared->mutex);
	if (proc != NULL)
		SetLatch(&proc->procLatch);
}

/* A process disowns its latch when it exits. The answer may be out of date at once, so no lock is needed. */
static bool
slot_is_free(void)
{
	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		const PGPROC *proc = &ProcGlobal->allProcs[i];

		if (proc->procgloballist == &ProcGlobal->bgworkerFreeProcs && proc->procLatch.owner_pid == 0)
			return true;
	}
	return false;
}

void
spare_workers_keep_slot_free(void)
{
	const int64 now_us = node_monotonic_us();
	int			idle = 0;

	/* A worker that would rather stay has given a time in the future. */
	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < max_worker_processes; i++)
		if (shared->workers[i].proc != NULL && shared->workers[i].last_used_us <= now_us)
			idle++;
	SpinLockRelease(&shared->mutex);
	if (idle > 1 && !slot_is_free())
		spare_worker_dismiss();
}

void
worker_slot_demand(void)
{
	const int64 now_us = node_monotonic_us();

	SpinLockAcquire(&shared->mutex);
	shared->demanded_us = now_us;
	SpinLockRelease(&shared->mutex);
}

int64
worker_slot_demanded_us(void)
{
	int64		demanded_us;

	SpinLockAcquire(&shared->mutex);
	demanded_us = shared->demanded_us;
	SpinLockRelease(&shared->mutex);
	return demanded_us;
}

void
worker_slots_note_shortage(bool is_short)
{
	const int64 now_us = node_monotonic_us();

	SpinLockAcquire(&shared->mutex);
	if (!is_short || shared->short_since_us == 0)
		shared->short_since_us = is_short ? now_us : 0;
	SpinLockRelease(&shared->mutex);
}

uint32
worker_slots_shortage_s(void)
{
	const int64 now_us = node_monotonic_us();
	int64		lasted_us = 0;

	/* One dismissal after a burst of work is no shortage, so only the time between them counts. */
	SpinLockAcquire(&shared->mutex);
	if (now_us - shared->last_dismissal_us <= QUIET_SPELL_US)
		lasted_us = shared->last_dismissal_us - shared->dismissing_since_us;
	if (shared->short_since_us != 0)
		lasted_us = Max(lasted_us, now_us - shared->short_since_us);
	SpinLockRelease(&shared->mutex);
	return (uint32) (lasted_us / USECS_PER_SEC);
}
