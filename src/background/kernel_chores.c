/*-------------------------------------------------------------------------
 *
 * kernel_chores.c
 *		The kernel's table of chores. node/chore.h explains the columns.
 *
 * A worker runs these rows in their order. The maintenance worker runs the features' chores
 * before them, and the scheduler after them. Small functions that only serve a row are here too.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "background/kernel_chores.h"
#include "compare/schema_check.h"
#include "compare/verify_background.h"
#include "databases/local_database.h"
#include "lib/disk_reserve.h"
#include "lib/own_tables_upgrade.h"
#include "lib/wait_point.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/remote/sql_probe.h"
#include "node/version.h"
#include "repair/heal.h"
#include "rows/key_history.h"
#include "rows/large/staged_rows.h"
#include "settings.h"

#define PRUNE_SCHEMA_LOG	"SELECT quorum._prune_schema_log()"
#define TRIM_COMMIT_TIMES	"WITH old AS (DELETE FROM quorum._commit_time WHERE committed < " \
	"(SELECT max(committed) - interval '10 min' FROM quorum._commit_time)) SELECT 0"
#define EXPIRE_KEPT_ROWS	"SELECT quorum._delete_kept_sets(ARRAY(TABLE quorum._expired_kept_set))"

static bool
plan_kept_rows(ChoreRun *run)
{
	return published_catalog_version() >= PGQ_V1_4;
}

static void
keep_reserve(void)
{
	const uint64 megabytes = member_is(MEMBER_WITNESS) ? 0 : quorum_reserved_space_mb;

	disk_reserve_keep(megabytes * 1024 * 1024);
}

/* Deletes a batch of expired staged rows. The other members are given time to do the same. */
static void
expire_staged_rows(ChoreRun *run)
{
	const int64 began_us = node_monotonic_us();
	const char *sql = psprintf("SELECT quorum._expire_staged_rows(%u)", node_id());

	run->has_more = chore_sql(run, sql) > 0;
	if (run->has_more)
		staging_await_members(node_applied_index(), began_us);
}

static void
expire_staged_rows_at_home(ChoreRun *run)
{
	run->is_idle = chore_sql(run, "SELECT EXISTS (TABLE quorum.staged_rows)::int") == 0;
	if (!run->is_idle)
		expire_staged_rows(run);
}

/* Were all databases replicated at any time since the last removal began? */
static bool may_have_leftovers = false;

static bool
plan_removal(ChoreRun *run)
{
	may_have_leftovers |= databases_are_all();
	return may_have_leftovers && OidIsValid(MyDatabaseId) && !member_is(MEMBER_SYNCING);
}

/* A last run follows the end of their replication, since a drop may have come just before it. */
static void
remove_leftovers(void)
{
	may_have_leftovers = databases_are_all();
	databases_remove_leftovers();
}

#ifdef PGQ_WAIT_POINTS
static bool
plan_test_chore(ChoreRun *run)
{
	return WAIT_POINT_IS_SET("test-chore");
}
#endif

const Chore kernel_chores[] = {
	/* ---------- the maintenance worker ---------- */
	{
		.name = "reserve disk space",
		.needs = CHORE_NEEDS(JOB),
		.call = keep_reserve,
	},
	{
		.name = "return the extension's tables to pg_catalog after pg_upgrade",
		.needs = CHORE_NEEDS(JOB),
		.period_ms = 24 * 60 * 60 * 1000,
		.retry_ms = 1000,
		.if_sql = OWN_TABLES_ARE_AWAY,
		.sql = OWN_TABLES_RETURN,
	},
	{
		.name = "return the extension's tables to pg_catalog in a further database",
		.worker = CHORE_IN_SURVEY,
		.needs = CHORE_NEEDS(JOB),
		.if_sql = OWN_TABLES_ARE_AWAY,
		.sql = OWN_TABLES_RETURN,
	},
	{
		.name = "delete expired staged rows",
		.needs = CHORE_NEEDS(JOB),
		.period_ms = 500,
		.run = expire_staged_rows_at_home,
		.is_quiet = true,
	},
	{
		.name = "delete expired staged rows in a further database",
		.needs = CHORE_NEEDS(JOB),
		.period_ms = 2000,
		.run = expire_staged_rows,
		.surveyed = "has_staged_rows",
		.is_quiet = true,
	},
	{
		.name = "prune the log of schema statements",
		.needs = CHORE_NEEDS(JOB),
		.after_reload = true,
		.period_ms = 10 * 60 * 1000,
		.sql = PRUNE_SCHEMA_LOG,
		.is_quiet = true,
	},
	{
		.name = "delete old commit times",
		.needs = CHORE_NEEDS(JOB),
		.period_ms = 10 * 60 * 1000,
		.sql = TRIM_COMMIT_TIMES,
		.is_quiet = true,
	},
	{
		.name = "delete old schema statements and commit times in a further database",
		.needs = CHORE_NEEDS(JOB),
		.period_ms = 10 * 1000,
		.sql = PRUNE_SCHEMA_LOG "; " TRIM_COMMIT_TIMES,
		.surveyed = "needs_trimming",
		.is_quiet = true,
	},
	{
		.name = "delete the expired rows of repairs",
		.needs = CHORE_NEEDS(JOB),
		.after_reload = true,
		.period_ms = 10 * 60 * 1000,
		.plan = plan_kept_rows,
		.sql = EXPIRE_KEPT_ROWS,
	},
	{
		.name = "delete the expired rows of repairs in a further database",
		.needs = CHORE_NEEDS(JOB),
		.period_ms = 10 * 1000,
		.plan = plan_kept_rows,
		.sql = EXPIRE_KEPT_ROWS,
		.surveyed = "needs_trimming",
	},
	{
		.name = "trim the history of keys",
		.needs = CHORE_NEEDS(JOB),
		.call = key_history_trim,
	},

	/* These three follow a finding, and run even if the periodic check of schemas is off. */
	{
		.name = "compare the copies that may be damaged",
		.needs = CHORE_NEEDS(JOB),
		.rest_factor = 5,
		.max_rest_ms = SCHEMA_RECHECK_MS,
		.period_ms = SCHEMA_RECHECK_MS,
		.run = verify_copies,
	},
	{
		.name = "compare the members' schemas after a repair",
		.needs = CHORE_NEEDS_DATA,
		.period_ms = SCHEMA_RECHECK_MS,
		.rest_factor = 5,
		.sql = SCHEMA_OUTDATED_QUERY,
	},
	{
		.name = "check the findings in a further database",
		.needs = CHORE_NEEDS_DATA,
		.period_ms = SCHEMA_RECHECK_MS,
		.rest_factor = 5,
		.run = schema_check_further_findings,
		.surveyed = "has_unverified OR schema_differences IS NOT NULL "
		"OR unenforced_indexes IS NOT NULL",
	},
	{
		.name = "compare the members' schemas",
		.needs = CHORE_NEEDS_DATA,
		.on_leader = true,
		.starts_late = true,
		.rest_factor = 30,
		.plan = schema_check_plan,
		.sql = SCHEMA_CHECK_QUERY,
	},
	{
		/* An idle server with many databases must stay nearly idle. */
		.name = "compare the members' schemas in a further database",
		.needs = CHORE_NEEDS_DATA,
		.on_leader = true,
		.starts_late = true,
		.rest_factor = 100,
		.plan = schema_check_plan_further,
		.run = schema_check_further,
		.surveyed = "inventory IS NOT NULL",
	},
	{
		.name = "compare this member's schema again",
		.needs = CHORE_NEEDS_DATA,
		.starts_late = true,
		.rest_factor = 5,
		.plan = schema_check_plan_recheck,
		.sql = SCHEMA_RECHECK_QUERY,
	},
	{
		/* A step that fails says so in quorum.verify_progress. Without a majority it cannot. */
		.name = "compare the members' rows",
		.needs = CHORE_NEEDS(SHARED_JOB) | CHORE_NEEDS(STORAGE),
		.starts_late = true,
		.plan = verify_background_plan,
		.run = verify_background_step,
	},
	{
		.name = "probe the other members' SQL ports",
		.needs = CHORE_NEEDS(JOB),
		.retry_ms = 1000,
		.plan = sql_probe_plan,
		.sql = "SELECT quorum._probe_sql_ports()",
		.is_quiet = true,
	},
	{
		.name = "heal this member",
		.needs = CHORE_NEEDS_DATA,
		.plan = heal_plan,
		.run = heal_run,
		.failed = heal_failed,
	},
	{
		/* Each removal forces a checkpoint. */
		.name = "remove the files of a dropped database",
		.period_ms = 500,
		.retry_ms = 60 * 1000,
		.plan = plan_removal,
		.call = remove_leftovers,
	},

	/* ---------- the scheduler ---------- */
	{
		.name = "survey the further databases",
		.worker = CHORE_IN_SCHEDULER,
		.retry_ms = 1000,
		.plan = surveys_plan_prompt,
		.run = surveys_take_prompt,
	},
	{
		.name = "note this member's damage",
		.worker = CHORE_IN_SCHEDULER,
		.needs = CHORE_NEEDS_DATA,
		.period_ms = 500,
		.plan = heal_plan_damage,
		.run = heal_note_damage,
		.in_transaction = true,
		.is_quiet = true,
	},
	{
		/* Temporary tables can change the catalogs all the time. */
		.name = "survey a further database whose catalogs have changed",
		.worker = CHORE_IN_SCHEDULER,
		.rest_factor = 20,
		.max_rest_ms = 20 * 1000,
		.plan = surveys_plan_leisure,
		.run = surveys_take_leisure,
	},
	{
		.name = "survey the further database whose turn it is",
		.worker = CHORE_IN_SCHEDULER,
		.period_ms = 10 * 1000,
		.plan = surveys_plan_routine,
		.run = surveys_take_routine,
	},
	{
		/* No news tell of the jobs that come with a table sync, so it also looks after entries. */
		.name = "look for index jobs",
		.worker = CHORE_IN_SCHEDULER,
		.needs = CHORE_NEEDS(JOB),
		.after_news = true,
		.after_jobs = true,
		.period_ms = 2000,
		.otherwise = index_workers_none_at_home,
		.run = index_workers_at_home,
		.in_transaction = true,
	},
	{
		.name = "look for the index jobs of further databases",
		.worker = CHORE_IN_SCHEDULER,
		.needs = CHORE_NEEDS(JOB),
		.plan = index_workers_plan_further,
		.call = index_workers_further,
		.in_transaction = true,
	},
	{
		.name = "start the housekeeper",
		.worker = CHORE_IN_SCHEDULER,
		.needs = CHORE_NEEDS(MERGE),
		.plan = scheduler_plan_housekeeping,
		.run = scheduler_start_housekeeper,
		.failed = scheduler_start_housekeeper_anyway,
	},

#ifdef PGQ_WAIT_POINTS
	/* Only in the builds of tests: test/t/background/478_chore_follows_its_row.pl */
	{
		.name = "do the test's chore",
		.needs = CHORE_NEEDS(SHARED_JOB),
		.period_ms = 200,
		.rest_factor = 2,
		.retry_ms = 1000,
		.plan = plan_test_chore,
		.if_sql = "SELECT FROM public.chore_order",
		.sql = "INSERT INTO public.chore_run SELECT nextval('public.chore_attempt'), "
		"now(), pg_sleep(seconds)::text, clock_timestamp() FROM public.chore_order",
		.lock_timeout_ms = 77,
	},
#endif
	{0}
};
