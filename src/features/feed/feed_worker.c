/*-------------------------------------------------------------------------
 *
 * feed_worker.c
 *		The worker that keeps a slot for each feed on this member.
 *
 * It creates missing slots, advances them, and drops those of dropped feeds. That
 * can wait for long transactions, so it is a process of its own. The maintenance
 * worker starts it, and it exits when there is neither a feed nor a slot.
 *
 * Each step is a transaction, and all state is in tables (82_feed.sql).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>

#include "access/xlog.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/standby.h"
#include "utils/memutils.h"

#include "features/feed/feed.h"
#include "lib/background_job.h"
#include "lib/process_frame.h"
#include "node/node.h"
#include "pg/logical_slots.h"

#define ROUND_MS		1000
#define REPEAT_LOG_US	USECS_PER_MINUTE

extern PGDLLEXPORT void feed_worker_main(Datum arg);

/* True if it returned or changed a row. A failure is left to the next round. */
static bool
try_step(const char *sql)
{
	static int64 next_log_us = 0;
	MemoryContext context = CurrentMemoryContext;
	volatile bool found = false;

	pgstat_report_activity(STATE_RUNNING, sql);
	PG_TRY();
	{
		found = jobworker_execute(sql);
	}
	PG_CATCH();
	{
		ErrorData  *edata = jobworker_catch(context);

		/* A lasting failure comes again in every round, and must not flood the server log. */
		if (node_monotonic_us() >= next_log_us)
		{
			next_log_us = node_monotonic_us() + REPEAT_LOG_US;
			ereport(LOG, (errmsg("pg_quorum: could not maintain change capture: %s", edata->message)));
		}
		FreeErrorData(edata);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	pgstat_report_stat(false);
	pgstat_report_activity(STATE_IDLE, NULL);
	return found;
}

/* ---------- the feed worker ---------- */

static void
tend_slots(void)
{
	(void) try_step("SELECT quorum._drop_feed_slots()");
	(void) try_step("DELETE FROM quorum._feed_slot WHERE quorum._has_skipped() OR NOT EXISTS ("
					"SELECT FROM quorum._usable_feed_slot WHERE slot_name = slot AND confirmed_flush_lsn <= lsn)");
	while (try_step("SELECT quorum._open_feed(slot, 0) FROM quorum._feed WHERE slot NOT IN (SELECT slot FROM quorum._feed_slot) "
					"AND NOT quorum._has_skipped() LIMIT 1"))
		CHECK_FOR_INTERRUPTS();

	/* Each reader decodes from the last such record that its slot has passed. */
	if (try_step("SELECT FROM quorum._advance_feeds() advanced WHERE advanced"))
		(void) LogStandbySnapshot();
}

void
feed_worker_main(Datum arg)
{
	static const char *const settings[][2] = {{"synchronous_commit", "local"}};
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "pg_quorum feeds", ALLOCSET_SMALL_SIZES);

	jobworker_begin();
	frame_fix_settings(settings, lengthof(settings));
	do
	{
		MemoryContextSwitchTo(context);
		if (member_may(NEED_JOB))
			tend_slots();
		else if (node_may(NEED_JOIN))
			(void) try_step("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name ^@ '" FEED_SLOT_PREFIX "'");
		jobworker_wait(ROUND_MS);
		MemoryContextReset(context);
	} while (kill(DatumGetInt32(arg), 0) == 0 &&
			 (logical_slots_have_prefix(FEED_SLOT_PREFIX) || (member_may(NEED_JOB) && try_step("SELECT FROM quorum._feed"))));
}

/* ---------- in the maintenance worker ---------- */

/* False: no worker slot is free. A worker exits when the process that started it has. */
static bool
start_worker(void)
{
	static BackgroundWorkerHandle *handle = NULL;
	BackgroundWorker worker;
	pid_t		pid;

	if (handle != NULL && GetBackgroundWorkerPid(handle, &pid) != BGWH_STOPPED)
		return true;
	if (handle != NULL)
		pfree(handle);
	handle = NULL;
	jobworker_describe(&worker, "pg_quorum feed worker", "feed_worker_main", BGW_NEVER_RESTART);
	worker.bgw_main_arg = Int32GetDatum(MyProcPid);
	return jobworker_start(&worker, &handle);
}

/* See unsent_messages.c. A backlog takes turns with the other work of the maintenance worker. */
static void
send_messages(void)
{
	const int64 until_us = node_monotonic_us() + ROUND_MS * INT64CONST(1000);
	bool		has_sent;

	do
		has_sent = OidIsValid(MyDatabaseId) && member_may(NEED_JOB) && member_may(NEED_PROMPT_WRITE) &&
			try_step("SELECT quorum._send_messages() WHERE EXISTS (TABLE quorum._unsent_message)");
	while (has_sent && node_monotonic_us() < until_us);
}

/* While the log is idle, it only looks for unsent messages. */
void
feed_maintain(void)
{
	static int64 next_us = 0;
	static uint64 seen_index = 0;
	static bool has_feeds = false;
	uint64		index = node_applied_index();

	if (node_monotonic_us() < next_us)
		return;
	send_messages();
	next_us = node_monotonic_us() + ROUND_MS * INT64CONST(1000);
	if (!XLogLogicalInfoActive())
		return;
	if (index != seen_index && OidIsValid(MyDatabaseId) && member_may(NEED_JOB))
	{
		if (seen_index == 0)
			(void) try_step("SELECT quorum._hide_from_decoding()");
		(void) try_step("DELETE FROM quorum._own_commit WHERE entry < (SELECT max(entry) FROM quorum._own_commit)");
		has_feeds = try_step("SELECT FROM quorum._feed");
		seen_index = index;
	}

	/* Without a worker, slots would hold WAL forever: do its work here. */
	if ((logical_slots_have_prefix(FEED_SLOT_PREFIX) || (has_feeds && member_may(NEED_JOB))) &&
		!start_worker() && OidIsValid(MyDatabaseId) && member_may(NEED_JOB))
		tend_slots();
}
