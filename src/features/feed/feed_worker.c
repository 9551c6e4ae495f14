/*-------------------------------------------------------------------------
 *
 * feed_worker.c
 *		The slot worker, which keeps a real slot for each feed and each slot of the cluster.
 *
 * It creates missing slots, advances them, and drops those that are no longer wanted. That
 * can wait for long transactions, so it is a process of its own. The maintenance
 * worker starts it, and it exits when there is neither a feed nor a slot.
 *
 * Each step is a transaction, and all state is in tables (82_feed.sql, 82_slots.sql).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>

#include "access/xlog.h"
#include "miscadmin.h"
#include "storage/standby.h"

#include "features/feed/feed.h"
#include "lib/background_job.h"
#include "lib/process_frame.h"
#include "node/node.h"
#include "node/version.h"
#include "pg/logical_slots.h"

#define ROUND_MS		1000
#define ADVANCE_ROUNDS	10
#define RECORD_BYTES	(8 * 1024 * 1024)

extern PGDLLEXPORT void feed_worker_main(Datum arg);

/* What the process has found when it last looked. */
static bool has_work = false;

/* When the process last looked, both quorum._feed and quorum._feed_slot were empty. */
static bool lacks_feeds = false;

static bool
is_needed(void)
{
	return logical_slots_have_prefix(FEED_SLOT_PREFIX, true) || (has_work && member_may(NEED_JOB));
}

static void
look_for_feeds(ChoreRun *run)
{
	lacks_feeds = chore_sql(run, "SELECT count(*) FROM quorum._feed "
							"FULL JOIN quorum._feed_slot USING (slot)") == 0;
	has_work = chore_sql(run, "SELECT count(*) FROM quorum._feed") > 0 ||
		(catalog_version_at_least(PGQ_V1_4) &&
		 chore_sql(run,
				   "SELECT count(*) FROM quorum._slot FULL JOIN quorum._slot_copy USING (id)"));
	run->is_idle = true;
}

/* ---------- the slot worker ---------- */

/* Planning the queries for feeds would double the worker's time where there are only slots. */
static bool
concerns_feeds(ChoreRun *run)
{
	return !lacks_feeds || logical_slots_have_prefix(FEED_SLOT_PREFIX, false);
}

static void
open_feeds(ChoreRun *run)
{
	while (chore_sql(run, "SELECT 1, quorum._open_feed(slot, 0) FROM quorum._feed "
					 "WHERE slot NOT IN (SELECT slot FROM quorum._feed_slot) "
					 "AND NOT quorum._has_skipped() LIMIT 1") != 0)
		CHECK_FOR_INTERRUPTS();
}

static void
advance_feeds(ChoreRun *run)
{
	/* Each reader decodes from the last such record that its slot has passed. */
	if (chore_sql(run, "SELECT count(*) FROM quorum._advance_feeds() advanced WHERE advanced") > 0)
		(void) LogStandbySnapshot();
}

/*
 * Advancing a copy empties this process's caches and plans, so it is done rarely. Each pass over a
 * slot begins at an earlier record of running transactions, of which PostgreSQL writes one in 15
 * seconds. Under load we write more, so that neither we nor a consumer that polls read much twice.
 */
static void
tend_cluster_slots(ChoreRun *run)
{
	static XLogRecPtr recorded_at = InvalidXLogRecPtr;

	if (!catalog_version_at_least(PGQ_V1_4) ||
		!chore_sql(run, "SELECT quorum._forget_slot_copies()"))
		return;
	(void) chore_sql(run, "SELECT quorum._make_slot_copies()");
	if ((run->count % ADVANCE_ROUNDS == 0 &&
		 chore_sql(run, "SELECT quorum._advance_slot_copies()") > 0) ||
		GetXLogInsertRecPtr() - recorded_at > RECORD_BYTES)
		recorded_at = LogStandbySnapshot();
	if (member_may(NEED_PROMPT_WRITE))
		(void) chore_sql(run, "SELECT quorum._store_slots()");
}

static bool
has_left_cluster(ChoreRun *run)
{
	return node_may(NEED_JOIN);
}

/* All of them run in each round, which the worker makes every ROUND_MS. */
static const Chore slot_chores[] = {
	{
		.name = "drop the slots of dropped feeds",
		.worker = CHORE_IN_OWN_WORKER,
		.needs = CHORE_NEEDS(JOB),
		.plan = concerns_feeds,
		.sql = "SELECT quorum._drop_feed_slots()",
	},
	{
		.name = "forget the slots of feeds that cannot be used",
		.worker = CHORE_IN_OWN_WORKER,
		.needs = CHORE_NEEDS(JOB),
		.plan = concerns_feeds,
		.sql = "DELETE FROM quorum._feed_slot WHERE quorum._has_skipped() OR NOT EXISTS ("
		"SELECT FROM quorum._usable_feed_slot "
		"WHERE slot_name = slot AND confirmed_flush_lsn <= lsn)",
	},
	{
		.name = "create the slot of a feed",
		.worker = CHORE_IN_OWN_WORKER,
		.needs = CHORE_NEEDS(JOB),
		.plan = concerns_feeds,
		.run = open_feeds,
	},
	{
		.name = "advance the slots of feeds",
		.worker = CHORE_IN_OWN_WORKER,
		.needs = CHORE_NEEDS(JOB),
		.plan = concerns_feeds,
		.run = advance_feeds,
	},
	{
		.name = "maintain the cluster's replication slots",
		.worker = CHORE_IN_OWN_WORKER,
		.needs = CHORE_NEEDS_DATA,
		.run = tend_cluster_slots,
	},
	{
		.name = "drop the slots of a former member",
		.worker = CHORE_IN_OWN_WORKER,
		.plan = has_left_cluster,
		.sql = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
		"WHERE slot_name ^@ '" FEED_SLOT_PREFIX "' OR (pg_stat_file("
		"'pg_replslot/' || slot_name || '/pg_quorum', true)).size IS NOT NULL",
	},
	{
		.name = "look for feeds",
		.worker = CHORE_IN_OWN_WORKER,
		.needs = CHORE_NEEDS(JOB),
		.run = look_for_feeds,
	},
	{0}
};

static void
tend_slots(void)
{
	static List *chores = NIL;

	if (chores == NIL)
		chores = chores_add(NIL, slot_chores, CHORE_IN_OWN_WORKER, NULL);
	(void) chores_run(chores, ROUND_MS);
}

/* It exits when the process that has started it does, whose pid is the argument. */
void
feed_worker_main(Datum arg)
{
	static const char *const settings[][2] = {{"synchronous_commit", "local"}};

	jobworker_begin();
	frame_fix_settings(settings, lengthof(settings));
	do
	{
		tend_slots();
		jobworker_wait(ROUND_MS);
	} while (kill(DatumGetInt32(arg), 0) == 0 && is_needed());
}

/* ---------- in the maintenance worker ---------- */

/* See unsent_messages.c. */
static void
send_messages(ChoreRun *run)
{
	run->has_more = chore_sql(run, "SELECT 1, quorum._send_messages() "
							  "WHERE EXISTS (TABLE quorum._unsent_message)") != 0;
}

static bool
can_decode(ChoreRun *run)
{
	return XLogLogicalInfoActive();
}

static void
follow_log(ChoreRun *run)
{
	static bool has_hidden = false;

	look_for_feeds(run);
	if (!has_hidden)
		(void) chore_sql(run, "SELECT quorum._hide_from_decoding()");
	has_hidden = true;
}

static bool
plan_worker(ChoreRun *run)
{
	return XLogLogicalInfoActive() && is_needed();
}

static void
start_worker(void)
{
	static BackgroundWorkerHandle *handle = NULL;
	BackgroundWorker worker;

	if (jobworker_is_running(&handle))
		return;
	jobworker_describe(&worker, "pg_quorum slot worker", "feed_worker_main", BGW_NEVER_RESTART);
	worker.bgw_main_arg = Int32GetDatum(MyProcPid);

	/* Without a worker, slots would hold WAL forever, so its work is done here. */
	if (!jobworker_start(&worker, &handle) && OidIsValid(MyDatabaseId))
		tend_slots();
}

const Chore feed_chores[] = {
	{
		.name = "send logical messages",
		.needs = CHORE_NEEDS(JOB) | CHORE_NEEDS(PROMPT_WRITE),
		.period_ms = ROUND_MS,
		.run = send_messages,
	},
	{
		.name = "maintain change capture",
		.needs = CHORE_NEEDS(JOB),
		.period_ms = ROUND_MS,
		.plan = can_decode,
		.run = follow_log,
	},
	{
		.name = "start the slot worker",
		.period_ms = ROUND_MS,
		.plan = plan_worker,
		.call = start_worker,
	},
	{0}
};
