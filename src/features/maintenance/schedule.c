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
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "storage/proc.h"
#include "storage/spin.h"

#include "compat.h"
#include "features/maintenance/maintenance_internal.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "lib/sleep.h"
#include "lib/wait_point.h"
#include "member/permits.h"
#include "node/databases/databases.h"
#include "node/status.h"
#include "node/writer/writer.h"
#include "rows/internal_entry.h"
#include "rows/tables.h"
#include "settings.h"

PG_FUNCTION_INFO_V1(quorum_maintain);
PG_FUNCTION_INFO_V1(quorum_maintenance_report);

/* Between two looks at jobs that all have to wait, and after an error. */
#define PAUSE_US		USECS_PER_SEC

/* The scheduler has other duties, so it waits no longer than this for a lock or for the cluster. */
#define PATIENCE_MS		2000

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
	uint32		scheduler;		/* its process number plus one, likewise */
	bool		has_news;		/* set by a process that has committed requests or jobs */
	uint64		last_request;	/* the last entry with requests; written by the apply worker */
	uint64		sent_index;		/* the last one that this member has sent; by the scheduler or its visit */
	int64		resend_us;		/* likewise */
} MaintenanceShared;

int			quorum_maintenance_warning_age_s = 60;

/* The command has an entry to itself, since quorum_maintain() needs the index of that entry. */
const LogCommandInfo maintain_command = {"_maintain",.stands_alone = true};

static MaintenanceShared *shared = NULL;
static bool transaction_has_work = false;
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

void
maintenance_note_work(void)
{
	transaction_has_work = true;
}

void
maintenance_note_news(void)
{
	SpinLockAcquire(&shared->mutex);
	shared->has_news = true;
	SpinLockRelease(&shared->mutex);
}

uint64
maintenance_commit_count(void)
{
	return commit_count;
}

/*
 * Wakes the scheduler only now, since it could not have seen the new rows before the commit. After
 * an abort that is needless, and harmless.
 */
void
maintenance_transaction_end(bool is_commit)
{
	commit_count += is_commit;
	if (likely(!transaction_has_work))
		return;
	transaction_has_work = false;
	maintenance_note_news();
	node_wake_proc(read_shared().scheduler);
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
	maintenance_note_work();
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

	for (const NodeMemberStatus *m = status->members; m < status->members + status->nmembers; m++)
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

	summary->jobs = atooid(internal_sql_value("SELECT count(*) FROM quorum._maintenance_job WHERE job_id > $1", SQL_INT8(0)));
	set_trouble(summary, trouble);
	make_jobs_yield();
	return internal_sql_column("SELECT quorum._maintenance_owners()");
}

static void
add_surveyed_jobs(JobSummary *summary)
{
	summary->jobs += atooid(internal_sql_value("SELECT coalesce(sum(maintenance_jobs), $1) FROM quorum._surveyed", SQL_INT8(0)));
	set_trouble(summary, internal_sql_value("SELECT maintenance_trouble || place FROM quorum._surveyed "
											"WHERE maintenance_trouble <> $1 ORDER BY database LIMIT 1", SQL_TEXT("")));
}

/* The survey that follows will tell the scheduler about the jobs that are left. */
static bool
look_in_further_database(void)
{
	jobworker_start_xact();
	if (has_rows("_maintenance_job"))
		make_jobs_yield();
	if (has_rows("_maintenance_request"))
		send_requests();
	jobworker_commit_xact();
	return false;
}

/*
 * One transaction that reads the jobs and sends the requests. Returns whether any job or request is
 * left. *roles is in the caller's memory.
 */
static bool
look_at_tables(uint64 surveyed_index, List **roles)
{
	MemoryContext caller = CurrentMemoryContext;
	JobSummary	summary = {surveyed_index};
	bool		has_requests = false;

	jobworker_start_xact();
	MemoryContextSwitchTo(caller);
	if (OidIsValid(tables_catalog_oid()))
	{
		if (has_rows("_maintenance_job"))
			*roles = watch_jobs(&summary);
		has_requests = has_rows("_maintenance_request");
		if (databases_are_all())
			add_surveyed_jobs(&summary);
	}

	/* Publish the summary first, since sending fails while there is no majority. */
	SpinLockAcquire(&shared->mutex);
	shared->summary = summary;
	SpinLockRelease(&shared->mutex);
	if (has_requests)
		send_requests();
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
	return has_requests || summary.jobs > 0;
}

/*
 * Calls look_at_tables() with a limit on waiting, and catches its errors. After an error this
 * returns true, so that we look again.
 */
static bool
try_to_look(uint64 surveyed_index, List **roles)
{
	MemoryContext caller = CurrentMemoryContext;
	const int	lock_timeout = LockTimeout;
	const int	commit_timeout = quorum_commit_timeout_ms;
	volatile bool has_work = true;

	LockTimeout = quorum_commit_timeout_ms = PATIENCE_MS;
	PG_TRY();
	{
		has_work = session_in_home_database() ? look_at_tables(surveyed_index, roles) : look_in_further_database();
	}
	PG_CATCH();
	{
		const ErrorData *error = jobworker_catch(caller);

		ereport(LOG,
				(errcode(error->sqlerrcode),
				 errmsg("pg_quorum: maintenance jobs are delayed: %s", error->message)));
	}
	PG_END_TRY();
	LockTimeout = lock_timeout;
	quorum_commit_timeout_ms = commit_timeout;
	return has_work;
}

/*
 * Is there a reason to look at once? Besides a wake-up, a summary that is older than the last
 * request is one, since quorum.health counts it as not current. Also publishes our process number
 * for later wake-ups.
 */
static bool
take_news(void)
{
	bool		has_news;

	SpinLockAcquire(&shared->mutex);
	has_news = shared->has_news || shared->summary.index < shared->last_request;
	shared->has_news = false;
	shared->scheduler = compat_my_procno() + 1;
	SpinLockRelease(&shared->mutex);
	return has_news;
}

void
maintenance_attend(void)
{
	List	   *unused = NIL;

	(void) try_to_look(0, &unused);
}

List *
maintenance_schedule(uint64 surveyed_index, bool *is_busy)
{
	static bool has_work = true;
	static int64 next_us = 0;
	List	   *roles = NIL;

	*is_busy = false;
	if (!member_may(NEED_JOB))
		return NIL;

	/* Nothing wakes us for the requests of a prepared transaction, so we also look while the log grows. */
	if (take_news() ||
		(node_monotonic_us() >= next_us && (has_work || read_shared().summary.index != surveyed_index)))
	{
		has_work = try_to_look(surveyed_index, &roles);

		/* A round without a look returns no roles, so we must not pause while one needs a worker. */
		next_us = roles != NIL ? 0 : node_monotonic_us() + PAUSE_US;
	}
	*is_busy = has_work;
	return roles;
}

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
	const NodeStatus *status;
	TupleDesc	desc;

	node_require_loaded();
	status = node_status();
	if (get_call_result_type(fcinfo, NULL, &desc) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	for (const NodeMemberStatus *m = status->members; m < status->members + status->nmembers; m++)
	{
		Datum		values[3];
		bool		nulls[lengthof(values)] = {false};

		if (m->id != PG_GETARG_INT64(0))
			continue;
		values[0] = Int64GetDatum(m->report.maintenance_jobs);
		values[1] = CStringGetTextDatum(m->report.maintenance_trouble);
		values[2] = BoolGetDatum(m->report.maintenance_index >= read_shared().last_request);
		PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(desc, values, nulls)));
	}
	PG_RETURN_NULL();
}
