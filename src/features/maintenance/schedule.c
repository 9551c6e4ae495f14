/*-------------------------------------------------------------------------
 *
 * schedule.c
 *		The scheduler's part: sending requests, and watching this member's jobs.
 *
 * A request is a client's maintenance that the other members have yet to learn of (request.c). The
 * scheduler sends requests as the log command quorum._maintain(). Applying that command turns them
 * into jobs on the other members, and deletes them at their origin. So a request is sent again until
 * its entry has been applied, whatever crashes. One that arrives twice costs a needless job at most.
 *
 * The scheduler looks at the tables while they have rows, and when it is woken for new ones. It sums
 * the jobs up for the member's report, from which quorum.health knows about all members.
 *
 * In a further database, the visit that takes its survey sends the requests. The surveys say which
 * roles have jobs there.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "storage/spin.h"

#include "background/job_slots.h"
#include "background/surveys.h"
#include "features/maintenance/maintenance_internal.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/result_row.h"
#include "lib/shared_part.h"
#include "lib/wait_point.h"
#include "member/permits.h"
#include "node/databases/database_news.h"
#include "node/databases/databases.h"
#include "node/status.h"
#include "node/writer/writer.h"
#include "rows/internal_entry.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_maintain);
PG_FUNCTION_INFO_V1(quorum_maintenance_report);

/* Between two looks at jobs that all have to wait, and after an error. */
#define PAUSE_MS		1000

/* The scheduler has other duties, so it waits no longer than this for a lock or for the cluster. */
#define PATIENCE_MS		2000

/* For so long the jobs of one further database get workers, while those of the others wait. */
#define TURN_MS			10000

/* What the scheduler has found when it last looked at the jobs. */
typedef struct JobSummary
{
	uint64		index;			/* the applied index before it looked */
	uint32		jobs;
	char		trouble[REPORT_TEXT_LEN];
} JobSummary;

/* All of it is under the mutex. After a crash the scheduler looks at the tables in any case. */
typedef struct MaintenanceShared
{
	slock_t		mutex;
	JobSummary	summary;		/* written by the scheduler */
	uint64		last_request;	/* the last entry with requests; written by the apply worker */
	uint64		sent_index;		/* the last one that this member has sent; by the scheduler or its visit */
	int64		resend_us;		/* likewise */
} MaintenanceShared;

int			quorum_maintenance_warning_age_s = 60;

/* The command has an entry to itself, since quorum_maintain() needs the index of that entry. */
const LogCommandInfo maintain_command = {"_maintain",.stands_alone = true};

static const JobKind maintenance_jobs = {INDEX_WORKER_TYPE, "maintenance_job_main"};

static MaintenanceShared *shared = NULL;
static uint64 commit_count = 0;

void
maintenance_shmem_init(void)
{
	if (shared_part(&shared, "pg_quorum maintenance jobs", sizeof(MaintenanceShared)))
		SpinLockInit(&shared->mutex);
}

static MaintenanceShared
read_shared(void)
{
	MaintenanceShared copy;

	SpinLockAcquire(&shared->mutex);
	copy = *shared;
	SpinLockRelease(&shared->mutex);
	return copy;
}

/* ---------- new work ---------- */

uint64
maintenance_commit_count(void)
{
	return commit_count;
}

void
maintenance_transaction_end(bool is_commit)
{
	commit_count += is_commit;
}

static void
set_last_request(uint64 index)
{
	SpinLockAcquire(&shared->mutex);
	shared->last_request = index;
	SpinLockRelease(&shared->mutex);
}

void
maintenance_forget_log(void)
{
	set_last_request(0);
}

/* _maintain(origin, requests) - part of the log */
Datum
quorum_maintain(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_maintain");
	(void) internal_sql_value("SELECT quorum._accept_maintenance($1::jsonb, $2)",
							  SQL_ARG(TEXTOID, PG_GETARG_DATUM(1)), SQL_BOOL(PG_GETARG_INT64(0) == node_id()));
	set_last_request(logentry_current_index());
	database_news_note_work();
	PG_RETURN_VOID();
}

/* ---------- the scheduler ---------- */

/*
 * Two things must hold. The other reachable voters are a majority without this member, since the
 * writer slows down if its majority lags (node/flow_control.h). And another member is the writer
 * and can be reached, since otherwise this one may have to take over at once.
 */
bool
maintenance_member_is_spare(void)
{
	const NodeStatus *status = node_status();
	const uint32 writer = writer_node();
	bool		hears_writer = false;
	int			voters = 0;
	int			other_voters = 0;

	foreach_member(m, status)
	{
		const bool	works = m->id != node_id() && m->reachable;

		hears_writer |= works && m->id == writer;
		voters += !m->is_learner;
		other_voters += works && !m->is_learner;
	}
	return hears_writer && other_voters > voters / 2;
}

static bool
has_rows(const char *table)
{
	return internal_sql_has_rows(relid_by_name("quorum", table));
}

static void
send_requests(void)
{
	const MaintenanceShared last = read_shared();
	const char *requests;
	uint64		index;
	int64		resend_us;

	/*
	 * Until our last entry is applied, its requests are still in the table, and we would send them
	 * twice. We do not wait forever, since the log may be replaced by one that never reaches that
	 * index.
	 */
	if ((last.sent_index > node_applied_index() && node_monotonic_us() < last.resend_us) || !member_may(NEED_SHARED_JOB))
		return;
	requests = internal_sql_value("SELECT quorum._maintenance_to_send()");
	if (requests == NULL)
		return;
	WAIT_POINT("maintenance-sends");
	index = logentry_submit(log_command_call(&maintain_command, "%u, %s", node_id(), quote_literal_cstr(requests)));
	resend_us = node_monotonic_us() + USECS_PER_MINUTE;
	SpinLockAcquire(&shared->mutex);
	shared->sent_index = index;
	shared->resend_us = resend_us;
	SpinLockRelease(&shared->mutex);
}

static void
set_trouble(JobSummary *summary, const char *trouble)
{
	if (trouble != NULL && summary->trouble[0] == '\0')
		strlcpy(summary->trouble, trouble, pg_mbcliplen(trouble, (int) strlen(trouble), REPORT_TEXT_LEN - 1) + 1);
}

static void
make_jobs_yield(void)
{
	(void) internal_sql_value("SELECT quorum._maintenance_yields($1)", SQL_BOOL(maintenance_member_is_spare()));
}

/*
 * Fills the summary, cancels the jobs that are in the way of other processes, and returns the roles
 * that are to have a worker. While there are jobs this runs several times a second, and a table
 * sync adds two jobs for each table. So none of these queries may compare each job with all others.
 */
static List *
watch_jobs(JobSummary *summary)
{
	const char *trouble = internal_sql_value("SELECT quorum._maintenance_trouble($1::integer)",
											 SQL_INT8(quorum_maintenance_warning_age_s));

	summary->jobs = atooid(internal_sql_kept_value("SELECT count(*) FROM quorum._maintenance_job"));
	set_trouble(summary, trouble);
	make_jobs_yield();
	return internal_sql_column("SELECT quorum._maintenance_owners()");
}

static void
add_surveyed_jobs(JobSummary *summary)
{
	summary->jobs += atooid(internal_sql_kept_value("SELECT coalesce(sum(maintenance_jobs), 0) "
													"FROM quorum._surveyed"));
	set_trouble(summary, internal_sql_kept_value("SELECT maintenance_trouble || place "
												 "FROM quorum._surveyed "
												 "WHERE maintenance_trouble <> '' "
												 "ORDER BY database LIMIT 1"));
}

/* The survey that follows will tell the scheduler about the jobs that are left. */
static void
look_in_further_database(void)
{
	if (has_rows("_maintenance_job"))
		make_jobs_yield();
	if (has_rows("_maintenance_request"))
		send_requests();
}

/* The value of surveys_changes() that the summary has counted. */
static uint64 counted_changes = 0;

/*
 * A summary that is older than the last request must not wait, since quorum.health counts it as
 * not current. Nothing wakes us for the requests of a prepared transaction, so we also look while
 * the log grows, and until the surveys have caught up with it.
 */
static bool
plan_look(ChoreRun *run)
{
	const MaintenanceShared last = read_shared();

	if (last.summary.index < last.last_request || counted_changes != surveys_changes())
		run->period_ms = 0;
	if (run->period_ms == 0 || last.summary.index != surveys_index())
		run->is_idle = false;
	return true;
}

/* Reads the jobs, and sends the requests. */
static void
look_at_home(ChoreRun *run)
{
	JobSummary	summary = {surveys_index()};
	List	   *roles = NIL;
	bool		has_requests = false;

	counted_changes = surveys_changes();
	if (OidIsValid(tables_catalog_oid()))
	{
		if (has_rows("_maintenance_job"))
			roles = watch_jobs(&summary);
		has_requests = has_rows("_maintenance_request");
		if (databases_are_all())
			add_surveyed_jobs(&summary);
	}
	job_slots_set_due(&maintenance_jobs, HOME_DATABASE, roles);
	run->is_busy = has_requests || summary.jobs > 0;
	run->is_idle = !run->is_busy;
	run->period_ms = roles != NIL ? 0 : PAUSE_MS;

	/* Publish the summary first, since sending fails while there is no majority. */
	SpinLockAcquire(&shared->mutex);
	shared->summary = summary;
	SpinLockRelease(&shared->mutex);
	if (has_requests)
		send_requests();
}

static void
no_jobs_at_home(void)
{
	job_slots_set_due(&maintenance_jobs, HOME_DATABASE, NIL);
}

/* ---------- the time slices of further databases ---------- */

typedef struct MaintenanceTurn
{
	DatabaseNumber database;	/* whose jobs get workers; HOME_DATABASE stands for none */
	int64		ends_us;
	uint64		seen_changes;	/* surveys_changes() at the last look */
} MaintenanceTurn;

static MaintenanceTurn turn = {HOME_DATABASE};

static bool
plan_turn(ChoreRun *run)
{
	return turn.seen_changes != surveys_changes() ||
		(turn.database != HOME_DATABASE && node_monotonic_us() >= turn.ends_us);
}

/* A database is surveyed often while a job there may have to yield, or a request waits. */
static void
watch_further_databases(void)
{
	List	   *active = internal_sql_kept_oids("SELECT database FROM quorum._surveyed "
												"WHERE has_requests OR maintenance_runs");

	surveys_watch(SURVEY_FOR_WAITING_JOBS,
				  internal_sql_kept_oids("SELECT database FROM quorum._surveyed "
										 "WHERE has_requests OR maintenance_jobs > 0"));

	/* Without a majority no request can be sent, and that can last. */
	surveys_watch(SURVEY_FOR_RUNNING_JOBS,
				  lappend_oid(member_may(NEED_SHARED_JOB) ? active : NIL, turn.database));
}

/*
 * Maintenance can wait, and should not take the disks from clients. So the further databases get
 * one time slice each, in the order of their numbers. A job that is running goes on when the slice
 * of its database is over.
 */
static void
pass_turn(void)
{
	const DatabaseNumber former = turn.database;
	const bool	is_over = node_monotonic_us() >= turn.ends_us;
	const char *next;

	next = internal_sql_value("SELECT database FROM quorum._surveyed "
							  "WHERE maintenance_owners <> '{}' ORDER BY "
							  "database = $1 AND NOT $2 DESC, database <= $1, database LIMIT 1",
							  SQL_OID(former), SQL_BOOL(is_over));
	turn.database = next != NULL ? atooid(next) : HOME_DATABASE;
	if (is_over || turn.database != former)
		turn.ends_us = node_monotonic_us() + TURN_MS * INT64CONST(1000);
	if (former != HOME_DATABASE && former != turn.database)
		job_slots_set_due(&maintenance_jobs, former, NIL);
	if (turn.database != HOME_DATABASE)
		job_slots_set_due(&maintenance_jobs, turn.database,
						  internal_sql_column("SELECT pg_get_userbyid(unnest(maintenance_owners)) "
											  "FROM quorum._surveyed WHERE database = $1",
											  SQL_OID(turn.database)));
	watch_further_databases();
	turn.seen_changes = surveys_changes();
}

const Chore maintenance_chores[] = {
	{
		.name = "choose the further database whose maintenance jobs run",
		.worker = CHORE_IN_SCHEDULER,
		.needs = CHORE_NEEDS(JOB),
		.plan = plan_turn,
		.call = pass_turn,
		.in_transaction = true,
	},
	{
		.name = "attend to maintenance jobs",
		.worker = CHORE_IN_SCHEDULER,
		.needs = CHORE_NEEDS(JOB),
		.after_news = true,
		.after_jobs = true,
		.retry_ms = PAUSE_MS,
		.plan = plan_look,
		.otherwise = no_jobs_at_home,
		.run = look_at_home,
		.in_transaction = true,
		.lock_timeout_ms = PATIENCE_MS,
		.commit_timeout_ms = PATIENCE_MS,
	},
	{
		.name = "attend to the maintenance jobs of a further database",
		.worker = CHORE_IN_SURVEY,
		.call = look_in_further_database,
		.in_transaction = true,
		.lock_timeout_ms = PATIENCE_MS,
		.commit_timeout_ms = PATIENCE_MS,
	},
	{0}
};

/* ---------- the report ---------- */

void
maintenance_fill_report(NodeReport *report)
{
	const JobSummary summary = read_shared().summary;

	report->maintenance_index = summary.index;
	report->maintenance_jobs = summary.jobs;
	strlcpy(report->maintenance_trouble, summary.trouble, sizeof(report->maintenance_trouble));
}

/* _maintenance_report(node_id) - jobs, trouble, is_current */
Datum
quorum_maintenance_report(PG_FUNCTION_ARGS)
{
	const NodeMemberStatus *member;

	node_require_loaded();
	member = status_find_member(node_status(), PG_GETARG_INT64(0));
	if (member == NULL)
		PG_RETURN_NULL();
	return result_row(fcinfo,
					  SQL_INT8(member->report.maintenance_jobs),
					  SQL_TEXT(member->report.maintenance_trouble),
					  SQL_BOOL(member->report.maintenance_index >= read_shared().last_request));
}
