/*-------------------------------------------------------------------------
 *
 * scheduler.c
 *		The scheduler, which starts the workers of jobs, and the housekeeper.
 *
 * The scheduler's chores (node/chore.h) find out which roles have jobs due, and tell job_slots.c.
 * After each round of chores, that file starts and evicts the roles' workers.
 *
 * The chores of housekeeping, such as resolving prepared transactions, may wait for other servers.
 * So they have a worker of their own, which the scheduler starts every HOUSEKEEPING_MS while one
 * of them has work. If no slot is free, the scheduler runs them itself.
 *
 * The scheduler is stateless: jobs are in tables, and a step counts only when its transaction
 * commits. A crash, or two members that both believe they are leader, costs only an attempt.
 * No query runs while the log is idle and no job is due.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/ipc.h"
#include "utils/memutils.h"

#include "background/background.h"
#include "background/job_slots.h"
#include "background/kernel_chores.h"
#include "compat.h"
#include "lib/background_job.h"
#include "lib/spare_workers.h"
#include "lib/wait_point.h"
#include "node/databases/database_news.h"
#include "node/version.h"
#include "node/writer/writer.h"

extern PGDLLEXPORT void scheduler_main(Datum arg);
extern PGDLLEXPORT void housekeeper_main(Datum arg);

#define IDLE_MS			2000
#define RESTART_S		5
#define HOUSEKEEPING_MS	5000

/* Between two looks for housekeeping, while the log grows and there is none. */
#define LOOK_MS			1000

/* Such jobs write as a client does. */
bool
scheduler_acts_for_cluster(void)
{
	return writer_is_single() ? writer_is_here() : member_leads();
}

/* ---------- housekeeping ---------- */

static BackgroundWorkerHandle *housekeeper = NULL;

static const List *
housekeeping(void)
{
	static List *chores = NIL;

	if (chores == NIL)
		chores = chores_add_features(NIL, CHORE_IN_HOUSEKEEPER);
	return chores;
}

static void
do_housekeeping(void)
{
	WAIT_POINT("housekeeping");
	(void) chores_run(housekeeping(), 0);
}

void
housekeeper_main(Datum arg)
{
	jobworker_begin();
	do_housekeeping();
	proc_exit(0);
}

bool
scheduler_plan_housekeeping(ChoreRun *run)
{
	run->period_ms = run->is_idle ? LOOK_MS : HOUSEKEEPING_MS;
	return scheduler_acts_for_cluster();
}

static void
start_housekeeper(void)
{
	BackgroundWorker worker;

	Assert(housekeeper == NULL);
	jobworker_describe(&worker, JOBS_WORKER_TYPE, "housekeeper_main", BGW_NEVER_RESTART);
	strlcat(worker.bgw_name, " of the cluster", BGW_MAXLEN);
	if (!jobworker_start(&worker, &housekeeper))
		do_housekeeping();
}

static bool
has_housekeeping(void)
{
	foreach_ptr(ChoreRun, run, housekeeping())
	{
		if (chore_has_work(run->chore))
			return true;
	}
	return false;
}

void
scheduler_start_housekeeper(ChoreRun *run)
{
	if (jobworker_is_running(&housekeeper))
		return;
	run->is_idle = !has_housekeeping();
	if (!run->is_idle)
		start_housekeeper();
}

/* A locked table of one chore must not keep the others from running. The housekeeper logs it. */
void
scheduler_start_housekeeper_anyway(ChoreRun *run, const ErrorData *error)
{
	start_housekeeper();
}

/* ---------- the scheduler ---------- */

void
scheduler_main(Datum arg)
{
	/* A chore waits no longer than this for a lock, since the other chores wait for it. */
	static const char *const settings[][2] = {{"lock_timeout", "1s"}};
	MemoryContext context = AllocSetContextCreate(TopMemoryContext,
												  "pg_quorum scheduler", ALLOCSET_SMALL_SIZES);
	List	   *chores = chores_add(NIL, kernel_chores, CHORE_IN_SCHEDULER, NULL);

	chores = chores_add_features(chores, CHORE_IN_SCHEDULER);
	on_shmem_exit(job_slots_end_workers, (Datum) 0);

	/* The scheduler has got its slot, even if the database is missing and it has to start again. */
	worker_slots_note_shortage(false);
	jobworker_begin();
	version_await_verdict();
	frame_fix_settings(settings, lengthof(settings));
	database_news_listen();
	for (;;)
	{
		ChoreRound	round;

		MemoryContextSwitchTo(context);

		/* The role of a worker that has ended may have no jobs left, and must not get another. */
		if (job_slots_reap())
			chores_note_ended_job(chores);
		round = chores_run(chores, IDLE_MS);
		if (job_slots_assign(round.lacks_slot))
			round.sleep_ms = Min(round.sleep_ms, CHORE_BUSY_MS);
		jobworker_wait(round.sleep_ms);
		MemoryContextReset(context);
	}
}

void
scheduler_register_worker(void)
{
	BackgroundWorker worker;

	jobworker_describe(&worker, "pg_quorum scheduler", "scheduler_main", RESTART_S);
	RegisterBackgroundWorker(&worker);
}
