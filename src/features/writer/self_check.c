/*-------------------------------------------------------------------------
 *
 * self_check.c
 *		What stands in the way of this member's being the writer.
 *
 * The writer worker examines its own server, on the writer and on the readers
 * alike, and publishes the gravest obstacle. The Raft worker puts that into the
 * member's report, from which all members judge it (node/writer/writer_fitness.h).
 *
 * An error in a session is weak evidence, since a role can raise any SQLSTATE,
 * and can fill a disk for a moment. So most errors only make the probes more
 * thorough. Only those that node/writer/session_errors.c finds to be the server's own
 * count by themselves, and only if they keep coming.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "storage/proc.h"

#include "features/writer/writer_internal.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "member/permits.h"
#include "node/databases/surveyed.h"
#include "node/databases/database_news.h"
#include "node/writer/session_errors.h"
#include "node/version.h"

#define PROBE_INTERVAL_US	USECS_PER_SEC

/* For so long after a session's error, the probes are thorough. */
#define SUSPICION_US		(5 * USECS_PER_SEC)

/* A reader counts as repaired once its probes have passed for this long, so that a fault which comes and goes attracts no appointment. */
#define RECOVERY_US			(3 * USECS_PER_SEC)

/*
 * No probe can tell whether sessions' errors are over, and a former writer has no clients
 * that could. If it counted as fit at once, a cause that all members share would send the
 * appointment round in a circle.
 */
#define QUARANTINE_US		(5 * USECS_PER_MINUTE)

/* A worker that has not begun a round for this long could not take over, nor reserve transaction ids. */
#define STALL_US			(4 * USECS_PER_SEC)

/* An apply worker that leaves an entry untouched for this long hangs. */
#define NEGLECT_US			(2 * USECS_PER_SEC)

/* The worker also keeps the lease, so it must not queue behind VACUUM FULL or an update of the extension. */
#define LOCK_TIMEOUT_MS		50

typedef struct Finding
{
	WriterObstacle obstacle;
	char		detail[REPORT_TEXT_LEN];
} Finding;

/* The writer worker writes this, under the mutex. After a crash the member has no worker, and so is unfit. */
typedef struct SelfCheckShared
{
	slock_t		mutex;
	Finding		finding;
	int64		alive_us;		/* when the worker has last shown that it runs; 0: never */
} SelfCheckShared;

static SelfCheckShared *shared = NULL;

void
self_check_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum writer self-check", sizeof(SelfCheckShared)))
		return;
	SpinLockInit(&shared->mutex);
	shared->finding.obstacle = OBSTACLE_NO_WORKER;
}

static void
set_finding(Finding *finding, WriterObstacle obstacle, const char *detail)
{
	finding->obstacle = obstacle;
	strlcpy(finding->detail, detail, pg_mbcliplen(detail, (int) strlen(detail), REPORT_TEXT_LEN - 1) + 1);
}

/* Of two obstacles that are equally grave, the finding keeps the first. */
static void
add_finding(Finding *finding, WriterObstacle obstacle, const char *detail)
{
	if (writer_obstacle_fitness(obstacle) < writer_obstacle_fitness(finding->obstacle))
		set_finding(finding, obstacle, detail);
}

/* ---------- the member's state ---------- */

WriterObstacle
self_check_state(void)
{
	if (member_kind() != RAFT_KIND_DATA)
		return OBSTACLE_KIND;
	if (member_may(NEED_WRITER))
		return OBSTACLE_NONE;
	return member_is(MEMBER_SYNCING) ? OBSTACLE_COPYING : OBSTACLE_NO_SERVICE;
}

/* ---------- steps that may fail ---------- */

typedef enum CheckStep
{
	STEP_STORAGE,
	STEP_COMMIT,
	STEP_SETTINGS,
	STEP_LOGIN,
	STEP_MARKS,
	STEP_FLAWS
} CheckStep;

/* What the last STEP_MARKS and STEP_FLAWS have found about this member. */
static bool rows_differ = false;
static bool has_flaws = false;
static bool marks_are_current = false;
static bool awaits_marks = false;
static char missing_index[REPORT_TEXT_LEN] = "";
static NameData unexamined_database;

static List *
query_ids(const char *sql)
{
	List	   *ids = NIL;
	ListCell   *lc;

	/* A statement without a parameter would be planned each time. */
	foreach(lc, internal_sql_column(sql, SQL_INT8(0)))
		ids = lappend_oid(ids, atooid(lfirst(lc)));
	return ids;
}

static void
read_marks(void)
{
	const bool	of_all = surveys_are_kept();
	List	   *marked;

	jobworker_start_xact();
	marked = query_ids(of_all ? "SELECT DISTINCT node_id FROM quorum._all_differences WHERE node_id > $1" :
					   "SELECT DISTINCT node_id FROM quorum.differences WHERE node_id > $1");
	rows_differ = list_member_oid(marked, node_id());
	writer_publish_marks(marked, query_ids(of_all ? "SELECT DISTINCT node_id FROM quorum._all_schema_differences WHERE node_id > $1" :
										   "SELECT DISTINCT node_id FROM quorum._schema_difference WHERE node_id > $1"));
	jobworker_commit_xact();
}

/* An index that was built with another version of its collation is as good as missing. See also quorum._missing_index(). */
static void
read_missing_index(void)
{
	const char *name = internal_sql_value("SELECT format('%I.%I', schema_name, index_name) FROM quorum.index_job "
										  "WHERE statement ^@ $1 ORDER BY job_id LIMIT 1", SQL_TEXT("CREATE"));

	if (name == NULL)
		name = internal_sql_value("SELECT 'for the new version of collation ' || object::regcollation "
								  "FROM quorum._maintenance_job WHERE relid = $1 LIMIT 1", SQL_OID(InvalidOid));
	if (name == NULL && surveys_are_kept())
		name = internal_sql_value("SELECT missing_index || place FROM quorum._surveyed WHERE missing_index <> $1 ORDER BY database LIMIT 1",
								  SQL_TEXT(""));
	if (name == NULL)
		name = "";
	strlcpy(missing_index, name, pg_mbcliplen(name, (int) strlen(name), REPORT_TEXT_LEN - 1) + 1);
}

static void
read_unexamined_database(void)
{
	const char *name = !surveys_are_kept() ? NULL :
		internal_sql_value("SELECT datname FROM quorum._survey JOIN pg_database d ON d.oid = database "
						   "WHERE has_failed = $1 ORDER BY database LIMIT 1", SQL_BOOL(true));

	namestrcpy(&unexamined_database, name != NULL ? name : "");
}

/* These are known only here. The view is costly, so it is read only if some index is invalid. */
static void
read_flaws(void)
{
	jobworker_start_xact();
	has_flaws = query_ids("SELECT 1 FROM quorum._unverified WHERE table_id >= $1 LIMIT 1") != NIL ||
		(query_ids("SELECT 1 FROM pg_index WHERE NOT indisvalid AND indexrelid > $1 LIMIT 1") != NIL &&
		 query_ids("SELECT 1 FROM quorum._unenforced_index WHERE indexrelid > $1 LIMIT 1") != NIL) ||
		(surveys_are_kept() &&
		 query_ids("SELECT 1 FROM quorum._surveyed WHERE database > $1 AND (has_unverified OR unenforced_indexes IS NOT NULL) LIMIT 1") != NIL);
	read_missing_index();
	read_unexamined_database();
	jobworker_commit_xact();
}

/* Returns the step's error, or NULL. The error is not logged, since it would come each second. */
static const ErrorData *
try_step(CheckStep step, bool is_suspected)
{
	MemoryContext caller = CurrentMemoryContext;
	const int	lock_timeout = LockTimeout;
	const ErrorData *volatile error = NULL;

	LockTimeout = LOCK_TIMEOUT_MS;
	PG_TRY();
	{
		if (step == STEP_STORAGE)
			write_probe_storage(is_suspected);
		else if (step == STEP_COMMIT)
			write_probe_commit(is_suspected);
		else if (step == STEP_SETTINGS)
			login_probe_read_settings();
		else if (step == STEP_LOGIN)
			login_probe_run();
		else if (step == STEP_MARKS)
			read_marks();
		else
			read_flaws();
	}
	PG_CATCH();
	{
		error = jobworker_catch(caller);
	}
	PG_END_TRY();
	LockTimeout = lock_timeout;
	MemoryContextSwitchTo(caller);
	return error;
}

/* A lock timeout, a cancel or a conflict with the apply worker says nothing about the server. */
static bool
is_failure(const ErrorData *error)
{
	return error != NULL && error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE && error->sqlerrcode != ERRCODE_QUERY_CANCELED &&
		ERRCODE_TO_CATEGORY(error->sqlerrcode) != ERRCODE_TRANSACTION_ROLLBACK;
}

/* ---------- the checks ---------- */

static void
check_probes(Finding *finding, const Appointment *appointment, int64 now_us)
{
	static Finding writes = {OBSTACLE_NONE};	/* the result of the last write probes */
	static Finding last_failure = {OBSTACLE_NONE};
	static int64 next_us = 0;
	static int64 failed_us = 0;
	const char *no_connection = postmaster_probe();
	const char *no_login;

	(void) try_step(STEP_SETTINGS, false);
	(void) try_step(STEP_LOGIN, false);
	no_login = login_probe_failure();
	if (now_us >= next_us)
	{
		const bool	is_suspected = writes.obstacle != OBSTACLE_NONE || session_errors_within(SUSPICION_US);
		const ErrorData *error;

		if (is_failure(error = try_step(STEP_STORAGE, is_suspected)))
			set_finding(&writes, OBSTACLE_STORAGE, error->message);
		else if (is_failure(error = try_step(STEP_COMMIT, is_suspected)))
			set_finding(&writes, OBSTACLE_COMMITS, error->message);
		else
			set_finding(&writes, OBSTACLE_NONE, "");
		(void) try_step(STEP_FLAWS, false);
		next_us = now_us + PROBE_INTERVAL_US;
	}
	if (no_connection != NULL)
		set_finding(&last_failure, OBSTACLE_CONNECTIONS, no_connection);
	else if (writes.obstacle != OBSTACLE_NONE)
		last_failure = writes;
	else if (no_login != NULL)
		set_finding(&last_failure, OBSTACLE_LOGINS, no_login);
	else if (appointment->node == node_id() || now_us - failed_us > RECOVERY_US)
		last_failure.obstacle = OBSTACLE_NONE;
	if (no_connection != NULL || no_login != NULL || writes.obstacle != OBSTACLE_NONE)
		failed_us = now_us;
	add_finding(finding, last_failure.obstacle, last_failure.detail);

	/* A full disk or a wraparound stop soon leads to a graver obstacle, which it then explains. */
	if (last_failure.obstacle != OBSTACLE_NONE && writer_obstacle_fitness(finding->obstacle) == WRITER_UNFIT)
		set_finding(finding, finding->obstacle, last_failure.detail);
}

static void
check_sessions(Finding *finding, const Appointment *appointment, int64 now_us)
{
	static int64 quarantine_until_us = 0;
	static uint64 judged_since = 0;
	bool		persist;

	/*
	 * A member that is appointed again has clients to judge by, so its quarantine ends. The errors
	 * from before must not count either, or a member that is appointed right after its repair
	 * would be replaced again.
	 */
	if (appointment->node == node_id() && appointment->since != judged_since)
		session_errors_begin_again();
	judged_since = appointment->since;
	persist = session_errors_persist();
	if (appointment->node == node_id())
		quarantine_until_us = persist ? now_us + QUARANTINE_US : 0;
	if (persist || now_us < quarantine_until_us)
		add_finding(finding, OBSTACLE_SESSION_ERRORS, "");
}

/*
 * On a reader this shows as a backlog, for which no writer is replaced. The time that an
 * entry takes once it is begun must not count, since a role's function can prolong that.
 */
static void
check_apply_worker(Finding *finding, int64 now_us)
{
	static uint64 watched = 0;
	static int64 since_us = 0;
	const uint64 neglected = writer_is_here() ? node_neglected_entry() : 0;

	if (neglected != watched)
		since_us = now_us;
	watched = neglected;
	if (neglected != 0 && now_us - since_us > NEGLECT_US)
		add_finding(finding, OBSTACLE_APPLY_HANGS, "");
}

/*
 * This obstacle makes a member a worse successor, but replaces no writer: the administrator wants
 * those commits to wait, and another writer would confirm commits that the standbys lack.
 */
static void
check_standbys(Finding *finding)
{
	SyncRepStandbyData *standbys;

	/* PostgreSQL ignores synchronous_standby_names on a server that can have no standby. */
	if (SyncRepConfig == NULL || max_wal_senders == 0)
		return;
	if (SyncRepGetCandidateStandbys(&standbys) < SyncRepConfig->num_sync)
		add_finding(finding, OBSTACLE_STANDBYS, "");
	pfree(standbys);
}

/* Marks of rows come by the log, and must count before the next failover. */
static void
check_marks(Finding *finding, int64 now_us)
{
	static uint64 read_at_index = 0;
	static int64 next_us = 0;
	const uint64 applied = node_applied_index();
	const ErrorData *error = NULL;

	/* The survey with a further database's mark comes a moment after the entry. */
	if (awaits_marks)
		next_us = 0;
	awaits_marks = database_news_has_unheard_marks();
	if ((applied != read_at_index || now_us >= next_us) && (error = try_step(STEP_MARKS, false)) == NULL)
	{
		read_at_index = applied;
		next_us = now_us + PROBE_INTERVAL_US;
	}

	marks_are_current = error == NULL;

	/* A reader that cannot tell whether it is marked must not pass for sound. */
	if (error != NULL && writer_node() != node_id())
		add_finding(finding, OBSTACLE_WORKER_FAILS, "it cannot read quorum.differences");
	if (rows_differ)
		add_finding(finding, OBSTACLE_ROWS_DIFFER, "");
	if (NameStr(unexamined_database)[0] != '\0')
		add_finding(finding, OBSTACLE_DATABASE, NameStr(unexamined_database));
	if (has_flaws)
		add_finding(finding, OBSTACLE_SCHEMA, "");
	if (self_check_lacks_index())
		add_finding(finding, OBSTACLE_INDEX, missing_index);
}

bool
self_check_lacks_index(void)
{
	return missing_index[0] != '\0';
}

bool
self_check_awaits_marks(void)
{
	return awaits_marks;
}

bool
self_check_may_be_marked(void)
{
	return rows_differ || !marks_are_current;
}

static void
check_xids(Finding *finding, const Appointment *appointment)
{
	double		millions;
	int64		seconds;

	if (!xid_ceiling_is_far(appointment))
		return;
	millions = (double) xid_ceiling_gap(appointment) / 1e6;
	seconds = xid_ceiling_seconds_left(appointment);
	if (seconds == XID_CEILING_AWAITS_VACUUM)
		add_finding(finding, OBSTACLE_XIDS, psprintf("%.0f million, after a vacuum against wraparound", millions));
	else
		add_finding(finding, OBSTACLE_XIDS, psprintf("%.0f million, about " INT64_FORMAT " s", millions, seconds));
}

/* Other obstacles have messages of their own, or pass too quickly to be of interest. */
static void
log_change(const Finding *finding)
{
	static WriterObstacle logged = OBSTACLE_NONE;
	NodeMemberStatus self = {0};
	WriterCandidate candidate = {&self, writer_obstacle_fitness(finding->obstacle), finding->obstacle};

	if (finding->obstacle == logged || (candidate.fitness != WRITER_FAILING && finding->obstacle != OBSTACLE_NONE))
		return;
	logged = finding->obstacle;
	writer_report_obstacle(&self.report, finding->obstacle, finding->detail);
	if (logged == OBSTACLE_NONE)
		ereport(LOG, (errmsg("pg_quorum: this member is fit to be the writer again")));
	else
		ereport(LOG,
				(errmsg("pg_quorum: this member is not fit to be the writer, since %s", writer_obstacle_detail(&candidate)),
				 errhint("%s", writer_obstacle_hint(&candidate))));
}

void
self_check_run(const Appointment *appointment, WriterObstacle known)
{
	const int64 now_us = node_monotonic_us();
	Finding		finding = {known};

	self_check_note_progress();
	if (self_check_state() == OBSTACLE_COPYING)
		add_finding(&finding, OBSTACLE_COPYING, "");
	else if (postmaster_is_stopping())
		add_finding(&finding, OBSTACLE_STOPPING, "");
	else if (member_kind() == RAFT_KIND_DATA)
	{
		check_xids(&finding, appointment);
		check_probes(&finding, appointment, now_us);
		check_sessions(&finding, appointment, now_us);
		check_apply_worker(&finding, now_us);
		check_standbys(&finding);

		/* This comes last, since it is often disregarded, and must not hide an equally grave obstacle. */
		if (login_probe_finds_read_only())
			add_finding(&finding, OBSTACLE_READ_ONLY, "");
	}
	if (finding.obstacle != OBSTACLE_COPYING)
		check_marks(&finding, now_us);
	log_change(&finding);
	SpinLockAcquire(&shared->mutex);
	shared->finding = finding;
	SpinLockRelease(&shared->mutex);
}

void
self_check_note_progress(void)
{
	const int64 now_us = node_monotonic_us();

	SpinLockAcquire(&shared->mutex);
	shared->alive_us = now_us;
	SpinLockRelease(&shared->mutex);
}

/* ---------- the report ---------- */

void
self_check_fill_report(NodeReport *report)
{
	const WriterObstacle of_state = self_check_state();
	Finding		finding;
	int64		alive_us;

	SpinLockAcquire(&shared->mutex);
	finding = shared->finding;
	alive_us = shared->alive_us;
	SpinLockRelease(&shared->mutex);

	/* The detail of a failed probe says why the member has stopped to apply the log. */
	if (of_state == OBSTACLE_NO_SERVICE && finding.obstacle != OBSTACLE_XIDS)
		writer_report_obstacle(report, of_state, finding.detail);
	else if (of_state != OBSTACLE_NONE)
		writer_report_obstacle(report, of_state, "");
	else if (!writer_has_worker() || alive_us == 0)
		writer_report_obstacle(report, OBSTACLE_NO_WORKER, "");
	else if (node_monotonic_us() - alive_us > STALL_US)
		writer_report_obstacle(report, OBSTACLE_WORKER_FAILS, "");
	else
		writer_report_obstacle(report, finding.obstacle, finding.detail);
}
