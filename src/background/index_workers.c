/*-------------------------------------------------------------------------
 *
 * index_workers.c
 *		Finding the roles whose index jobs need a worker.
 *
 * Each owner of tables has a worker of its own (job_slots.c), so that a long job holds up only
 * its own role. ddl/index_jobs/concurrent_index.c adds the jobs and runs them. A transaction that
 * adds one wakes the scheduler. At home the scheduler then reads quorum.index_job, and of a
 * further database it takes a survey.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "background/job_slots.h"
#include "background/kernel_chores.h"
#include "background/surveys.h"
#include "compat.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "node/databases/databases.h"
#include "node/status.h"

static const JobKind index_jobs = {INDEX_WORKER_TYPE, "indexjob_main"};

/* The value of surveys_changes() at the last look at the surveys. */
static uint64 seen_changes = 0;

void
index_workers_at_home(ChoreRun *run)
{
	List	   *owners = NIL;
	const char *failing = NULL;

	/* quorum.health names a job from its third failure on, as quorum._survey_work() does. */
	run->is_idle = internal_sql_kept_column("SELECT FROM quorum.index_job LIMIT 1") == NIL;
	if (!run->is_idle)
	{
		owners = internal_sql_kept_column("SELECT DISTINCT pg_get_userbyid(owner) "
										  "FROM quorum._startable_index_jobs()");
		failing = internal_sql_kept_value("SELECT format('%I.%I', schema_name, index_name) "
										  "FROM quorum.index_job WHERE attempts >= 3 "
										  "ORDER BY job_id LIMIT 1");
	}
	job_slots_set_due(&index_jobs, HOME_DATABASE, owners);
	node_note_failing_job(false, failing);
}

void
index_workers_none_at_home(void)
{
	job_slots_set_due(&index_jobs, HOME_DATABASE, NIL);
}

bool
index_workers_plan_further(ChoreRun *run)
{
	return seen_changes != surveys_changes();
}

void
index_workers_further(void)
{
	const List *with_jobs = internal_sql_kept_oids("SELECT database FROM quorum._surveyed "
												   "WHERE index_jobs > 0");

	foreach_oid(database, further_databases())
	{
		List	   *owners = NIL;

		if (list_member_oid(with_jobs, database))
			owners = internal_sql_column("SELECT pg_get_userbyid(unnest(index_owners)) "
										 "FROM quorum._surveyed WHERE database = $1",
										 SQL_OID(database));
		job_slots_set_due(&index_jobs, database, owners);
	}
	surveys_watch(SURVEY_FOR_INDEX_JOBS, with_jobs);
	node_note_failing_job(true, internal_sql_kept_value("SELECT failing_job || place "
														"FROM quorum._surveyed "
														"WHERE failing_job IS NOT NULL "
														"ORDER BY database LIMIT 1"));
	seen_changes = surveys_changes();
}
