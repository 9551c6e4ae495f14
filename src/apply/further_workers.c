/*-------------------------------------------------------------------------
 *
 * further_workers.c
 *		Starting the apply workers of further databases, and letting them rest.
 *
 * Home's apply worker starts another database's when it meets an entry of that
 * database, or when a process has requested one. It does so while it has the apply
 * turn and within its attempt at the entry. So a worker that cannot be started, or
 * that fails again and again, stops the member like any entry that cannot be applied.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/builtins.h"

#include "apply/apply_worker.h"
#include "lib/background_job.h"
#include "lib/sleep.h"
#include "lib/spare_workers.h"
#include "node/databases/apply_turn.h"
#include "node/databases/databases.h"

#define START_POLL_MS		1
#define REQUEST_RETRY_MS	10
#define SLOT_CHECK_MS		1000

/* Parallel queries and short jobs free their slots by themselves, so a lack of slots is not reported at once. */
#define SLOT_PATIENCE_US	(2 * USECS_PER_SEC)

/* When the worker has lacked a slot for this long, a job is ended for it. A visit that has the slot is usually over sooner. */
#define SLOT_DEMAND_US		(USECS_PER_SEC / 2)

/* An idle worker exits after this time, since parallel queries cannot ask for its slot. */
#define IDLE_EXIT_US		(60 * USECS_PER_SEC)

/* ---------- in home's worker ---------- */

/* Returns when the worker has attached or stopped. False: no slot is free. */
static bool
try_to_start(DatabaseNumber database)
{
	BackgroundWorker worker;
	BackgroundWorkerHandle *handle;
	pid_t		pid;
	bool		has_slot;

	if (!apply_worker_expect(database))
		return true;
	jobworker_describe(&worker, APPLY_WORKER_TYPE, "replication_apply_main", BGW_NEVER_RESTART);
	snprintf(worker.bgw_name, BGW_MAXLEN, APPLY_WORKER_TYPE " for database %u", database);
	frame_place_worker(&worker, database);
	worker.bgw_notify_pid = MyProcPid;
	has_slot = jobworker_start(&worker, &handle);
	if (has_slot)
	{
		while (!apply_worker_has_attached(database, false) && GetBackgroundWorkerPid(handle, &pid) != BGWH_STOPPED)
			node_pause(START_POLL_MS);
		pfree(handle);
	}
	(void) apply_worker_has_attached(database, true);
	return has_slot;
}

/* The name of a further database, valid until the next call. NULL if this server has no such database. */
static const char *
name_of(DatabaseNumber database)
{
	static NameData name;
	const char *found;

	jobworker_start_xact();
	found = list_member_oid(further_databases(), database) ? get_database_name(database) : NULL;
	if (found != NULL)
		namestrcpy(&name, found);
	jobworker_commit_xact();
	return found != NULL ? NameStr(name) : NULL;
}

/* Raises an error unless the database's worker has the turn afterwards, or another one wants it. */
static void
start_and_pass_turn(DatabaseNumber database)
{
	const int64 began_us = node_monotonic_us();
	const char *name = name_of(database);
	bool		has_slot = true;

	if (name == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_DATABASE),
				 errmsg("database with OID %u does not exist on this member", database),
				 errhint("Use quorum.rebuild() to copy the cluster's databases from another member.")));
	if (apply_worker_has_failed(database))
		ereport(ERROR,
				(errcode(ERRCODE_QUERY_CANCELED),
				 errmsg("the apply worker of database \"%s\" has exited", name),
				 errhint("The server log has its error.")));
	while (node_monotonic_us() < began_us + SLOT_PATIENCE_US)
	{
		has_slot = try_to_start(database);

		/* A worker that waits for the turn keeps its slot, so it has to get the turn first. */
		if (apply_turn_pass(database) || (!has_slot && apply_turn_others_wait()))
			return;
		if (!has_slot && node_monotonic_us() >= began_us + SLOT_DEMAND_US)
			worker_slot_demand();
		node_pause(START_POLL_MS);
	}
	ereport(ERROR,
			(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
			 errmsg("could not start the apply worker of database \"%s\"", name),
			 has_slot ? errhint("See the server log.") :
			 errhint("No worker slot is free. Raise max_worker_processes, and restart the server.")));
}

/* Returns the milliseconds until it should be called again. */
long
further_workers_serve_requests(void)
{
	static DatabaseNumber wanted = HOME_DATABASE;	/* a request that has found no slot */

	/* During a table sync the databases are incomplete, and the sync has ended their workers. */
	if (!databases_are_all() || member_is(MEMBER_SYNCING))
		return LONG_MAX;
	while (wanted != HOME_DATABASE || apply_worker_next_request(&wanted))
	{
		if (name_of(wanted) != NULL && !try_to_start(wanted))
			return REQUEST_RETRY_MS;
		wanted = HOME_DATABASE;
	}
	spare_workers_keep_slot_free();
	return SLOT_CHECK_MS;
}

/* ---------- in any apply worker ---------- */

void
further_workers_pass_turn(DatabaseNumber database)
{
	Assert(database != my_database_number());
	if (apply_turn_pass(database))
		return;
	if (my_database_number() == HOME_DATABASE)
		start_and_pass_turn(database);
	else
		(void) apply_turn_pass(HOME_DATABASE);
}

void
further_worker_rest(long timeout_ms, int64 last_used_us)
{
	if (node_monotonic_us() - last_used_us > IDLE_EXIT_US || !databases_are_all())
		proc_exit(0);
	spare_worker_offer(last_used_us);
	jobworker_wait(timeout_ms);
	if (spare_worker_resume())
		return;
	prepared_tidy();
	proc_exit(0);
}
