/*-------------------------------------------------------------------------
 *
 * job_slots.c
 *		Sharing background workers among the roles that have jobs.
 *
 * A role has one worker at most for each kind of job and database. Roles get free slots in
 * the order in which they began to wait. A worker gives up its slot between two
 * jobs, after JOBWORKER_TURN_US, and its role then waits like any other.
 *
 * A single job can take any time, and its code can catch a cancel. So while
 * others wait, a worker that has run for more than a slice is terminated. Its
 * job is rolled back, and starts again later. Three rules let long jobs finish
 * nevertheless:
 *
 * - The oldest worker is spared, unless it is the only one.
 * - Each eviction doubles the time that a role must grant before it evicts.
 * - The first few also double the role's own slice.
 *
 * These rules do not hold when a slot is demanded (lib/spare_workers.h). The youngest
 * worker is then terminated at once, and its slot is given to no job for a while.
 *
 * The state is private to the scheduler, and a restart only forgets who was slow.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/monotonic.h"
#include "lib/spare_workers.h"
#include "background/job_slots.h"
#include "node/databases/databases.h"

#define MAX_WORKERS			8
#define SLICE_US			INT64CONST(3000000)
#define OWN_DOUBLINGS		2
#define MAX_DOUBLINGS		20

/* After a demand: the time in which the ended worker frees its slot, and for which the slot is left to others. */
#define DEMAND_MET_US		INT64CONST(500000)
#define DEMAND_KEPT_US		INT64CONST(10000000)

/* The jobs of one kind, database and role. */
typedef struct JobQueue
{
	const JobKind *kind;
	DatabaseNumber database;
	NameData	role;
	bool		due;
	BackgroundWorkerHandle *worker; /* NULL: it has none */
	int64		started_us;		/* of its last worker */
	bool		evicted;		/* that worker */
	int			evictions;		/* since a worker last ended by itself */
} JobQueue;

/* In the order in which they get a slot; in TopMemoryContext. */
static List *queues = NIL;

static void
move_queue(JobQueue *queue, bool to_front)
{
	MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);

	queues = list_delete_ptr(queues, queue);
	queues = to_front ? lcons(queue, queues) : lappend(queues, queue);
	MemoryContextSwitchTo(old);
}

/* Notes the workers that have ended. True if there was one, so that a slot has become free. */
bool
job_slots_reap(void)
{
	bool		any = false;

	foreach_ptr(JobQueue, queue, list_copy(queues))
	{
		if (queue->worker == NULL || jobworker_is_running(&queue->worker))
			continue;

		/* A worker that has ended by itself shows that its role's jobs are short again. */
		queue->evictions = queue->evicted ? Min(queue->evictions + 1, MAX_DOUBLINGS) : 0;
		queue->evicted = false;

		/* The role has had a worker, and goes behind all that wait. */
		move_queue(queue, false);
		any = true;
	}
	return any;
}

void
job_slots_end_workers(int code, Datum arg)
{
	foreach_ptr(JobQueue, queue, queues)
		if (queue->worker != NULL)
			TerminateBackgroundWorker(queue->worker);
}

void
job_slots_set_due(const JobKind *kind, DatabaseNumber database, List *role_names)
{
	List	   *known = NIL;

	foreach_ptr(JobQueue, queue, queues)
	{
		if (queue->kind != kind || queue->database != database)
			continue;
		queue->due = list_member_cstring(role_names, NameStr(queue->role));

		/*
		 * A role that still has jobs keeps its place. One without is forgotten once its worker is
		 * gone.
		 */
		if (queue->due || queue->worker != NULL)
			known = lappend(known, NameStr(queue->role));
		else
		{
			queues = foreach_delete_current(queues, queue);
			pfree(queue);
		}
	}

	/* Roles that had no jobs so far begin at the end. */
	foreach_ptr(char, role_name, role_names)
	{
		JobQueue   *queue;

		if (list_member_cstring(known, role_name))
			continue;
		queue = MemoryContextAllocZero(TopMemoryContext, sizeof(JobQueue));
		queue->kind = kind;
		queue->database = database;
		namestrcpy(&queue->role, role_name);
		queue->due = true;
		move_queue(queue, false);
	}
}

void
job_slots_keep_databases(const List *numbers)
{
	foreach_ptr(JobQueue, queue, queues)
	{
		if (queue->database == HOME_DATABASE || list_member_oid(numbers, queue->database))
			continue;
		queue->due = false;
		if (queue->worker == NULL)
		{
			queues = foreach_delete_current(queues, queue);
			pfree(queue);
		}
	}
}

/* The pause keeps a worker that fails at once from being started again and again. */
static bool
is_waiting(const JobQueue *queue, int64 now_us)
{
	return queue->due && queue->worker == NULL && now_us - queue->started_us >= JOBWORKER_TURN_US;
}

static bool
start_worker(JobQueue *queue, bool others_wait, int64 now_us)
{
	BackgroundWorker worker;

	jobworker_describe(&worker, queue->kind->name, queue->kind->function, BGW_NEVER_RESTART);
	snprintf(worker.bgw_name, BGW_MAXLEN, "%s of %s", queue->kind->name, NameStr(queue->role));
	strlcpy(worker.bgw_extra, NameStr(queue->role), NAMEDATALEN);
	frame_place_worker(&worker, queue->database);
	worker.bgw_main_arg = BoolGetDatum(others_wait);
	worker.bgw_notify_pid = MyProcPid;
	if (!jobworker_start(&worker, &queue->worker))
		return false;
	queue->started_us = now_us;
	return true;
}

static void
end_worker(JobQueue *victim)
{
	ereport(LOG,
			(errmsg("pg_quorum: ending a long job of role \"%s\", since others wait for a background worker",
					NameStr(victim->role)),
			 errdetail("It is rolled back, and run again later."),
			 errhint("If the job never gets to its end, raise max_worker_processes, and restart the server.")));
	TerminateBackgroundWorker(victim->worker);
	victim->evicted = true;
}

/* Ends the youngest worker if a slot has been demanded. Returns how many workers the slots leave room for. */
static int
meet_demand(int64 now_us)
{
	static int64 met_us = 0;
	static int	room = 0;
	const int64 demanded_us = worker_slot_demanded_us();
	JobQueue   *youngest = NULL;

	if (demanded_us > met_us + DEMAND_MET_US)
	{
		met_us = now_us;
		room = 0;
		foreach_ptr(JobQueue, queue, queues)
		{
			if (queue->worker == NULL || queue->evicted)
				continue;
			room += youngest != NULL;
			if (youngest == NULL || queue->started_us > youngest->started_us)
				youngest = queue;
		}
		if (youngest != NULL)
			end_worker(youngest);
	}
	return met_us != 0 && now_us < met_us + DEMAND_KEPT_US ? room : INT_MAX;
}

/* Terminate the youngest worker that has had its time, for a waiter with that many evictions. */
static bool
evict_worker(int evictions, int64 now_us)
{
	JobQueue   *oldest = NULL;
	JobQueue   *victim = NULL;
	int			running = 0;

	foreach_ptr(JobQueue, queue, queues)
	{
		if (queue->evicted)
			return false;		/* a slot is about to be free */
		if (queue->worker == NULL)
			continue;
		running++;
		if (oldest == NULL || queue->started_us < oldest->started_us)
			oldest = queue;
	}
	foreach_ptr(JobQueue, queue, queues)
	{
		if (queue->worker != NULL && (queue != oldest || running == 1) &&
			now_us - queue->started_us >= SLICE_US << Max(evictions, Min(queue->evictions, OWN_DOUBLINGS)) &&
			(victim == NULL || queue->started_us > victim->started_us))
			victim = queue;
	}
	if (victim != NULL)
		end_worker(victim);
	return victim != NULL;
}

bool
job_slots_assign(bool own_work_waits)
{
	int64		now_us = node_monotonic_us();
	const int	room = meet_demand(now_us);
	JobQueue   *claimant = NULL;	/* the waiter with the fewest evictions */
	bool		no_slot = own_work_waits;
	bool		any_left = false;
	int			running = 0;
	int			waiting = 0;

	foreach_ptr(JobQueue, queue, queues)
	{
		running += queue->worker != NULL;
		waiting += is_waiting(queue, now_us);
	}
	foreach_ptr(JobQueue, queue, queues)
	{
		if (is_waiting(queue, now_us) && running < MAX_WORKERS && !no_slot)
		{
			no_slot = running >= room || !start_worker(queue, --waiting > 0, now_us);
			running += !no_slot;
		}
		if (is_waiting(queue, now_us) && (claimant == NULL || queue->evictions < claimant->evictions))
			claimant = queue;
		any_left |= queue->due && queue->worker == NULL;
	}
	if (own_work_waits)
		(void) evict_worker(0, now_us);
	else if (claimant != NULL && evict_worker(claimant->evictions, now_us))
		move_queue(claimant, true);

	worker_slots_note_shortage(no_slot);
	return any_left || (running > 0 && databases_are_all());
}
