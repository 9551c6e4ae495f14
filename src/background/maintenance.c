/*-------------------------------------------------------------------------
 *
 * maintenance.c
 *		The maintenance worker: periodic work that has to wait for the disk.
 *
 * It renews the clocks' persisted bounds, and runs the chores that may take long (node/chore.h).
 * A long statement here cannot endanger the clocks: a tick that reaches its bound renews it.
 * All that matters of the chores' state is in tables, so a crash loses nothing.
 *
 * The clocks also work without a cluster and without quorum.database. The
 * worker therefore connects only when this server has become a member.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "tcop/tcopprot.h"

#include "background/background.h"
#include "background/kernel_chores.h"
#include "lib/background_job.h"
#include "node/clock/clock_shmem.h"
#include "node/node.h"
#include "node/version.h"

#define RESTART_S		1

extern PGDLLEXPORT void maintenance_main(Datum arg);

static void
maintenance_connect(void)
{
	static const char *const settings[][2] = {
		{"quorum.commit_timeout", "10s"},
		{"lock_timeout", "500ms"},
	};

	jobworker_begin();
	frame_fix_settings(settings, lengthof(settings));
}

void
maintenance_main(Datum arg)
{
	/* The features' chores come first, since they are brief or keep the log short. */
	const List *chores = chores_add(chores_add_features(NIL, CHORE_IN_MAINTENANCE),
									kernel_chores, CHORE_IN_MAINTENANCE, NULL);

	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	version_await_verdict();
	node_maintenance_ready();

	for (;;)
	{
		const long	sleep_ms = clock_maintain();

		if (!OidIsValid(MyDatabaseId) && member_may(NEED_JOB))
			maintenance_connect();
		jobworker_wait(chores_run(chores, sleep_ms).sleep_ms);
	}
}

void
maintenance_register_worker(void)
{
	BackgroundWorker worker;

	jobworker_describe(&worker, "pg_quorum maintenance", "maintenance_main", RESTART_S);
	RegisterBackgroundWorker(&worker);
}
