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
 * Each step of a round gets the SelfCheck, and adds to its finding. The steps that run SQL or
 * wait for the disk are chores of this worker alone, so no other periodic work can delay them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"

#include "background/surveys.h"
#include "features/writer/writer_internal.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "member/damage.h"
#include "member/permits.h"
#include "node/databases/surveyed.h"
#include "node/databases/database_news.h"
#include "node/writer/session_errors.h"

#define PROBE_INTERVAL_MS	1000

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

/* What the steps of a round pass on to each other, and to the next round. Times are monotonic. */
typedef struct SelfCheck
{
	/* Valid during a round. The finding only gets graver. */
	const Appointment *appointment;
	int64		now_us;
	Finding		finding;

	/* The probes */
	List	   *probe_chores;
	bool		is_suspected;	/* the write probes are to be thorough */
	Finding		storage;		/* these two are the results of the last write probes */
	Finding		commits;
	Finding		last_failure;	/* of any probe; a reader keeps it for RECOVERY_US */
	int64		failed_us;

	/* Sessions' errors */
	uint64		judged_since;	/* the appointment that the last round has seen */
	int64		quarantine_until_us;

	/* The apply worker */
	uint64		neglected_entry;	/* 0: none */
	int64		neglected_since_us;

	/* What the tables say about this member */
	List	   *mark_chores;
	bool		rows_differ;
	bool		marks_are_current;	/* the last attempt to read them has succeeded */
	bool		awaits_marks;	/* a further database has one that no survey has yet */
	bool		has_flaws;
	char		missing_index[REPORT_TEXT_LEN];
	NameData	unexamined_database;

	WriterObstacle logged;		/* the last one that the server's log has named */
} SelfCheck;

static SelfCheckShared *shared = NULL;

/* That of the writer worker. Only the functions that other files call use this name. */
static SelfCheck own_check;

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

/* ---------- the chores ---------- */

static bool
has_row(const char *sql)
{
	return internal_sql_kept_column(sql) != NIL;
}

/* The survey with a further database's mark comes a moment after the entry. */
static bool
plan_marks(ChoreRun *run)
{
	run->idle_ms = PROBE_INTERVAL_MS;
	if (((const SelfCheck *) run->arg)->awaits_marks)
		run->is_idle = false;
	return true;
}

#define MARKED_IN(view) "SELECT DISTINCT node_id FROM quorum." view

/* Marks of rows come by the log, and must count before the next failover. */
static void
read_marks(ChoreRun *run)
{
	SelfCheck  *check = run->arg;
	const bool	of_all = surveys_are_kept();
	List	   *by_rows = internal_sql_kept_oids(of_all ? MARKED_IN("_all_differences") :
												 MARKED_IN("differences"));

	check->rows_differ = list_member_oid(by_rows, node_id());
	writer_publish_marks(by_rows,
						 internal_sql_kept_oids(of_all ? MARKED_IN("_all_schema_differences") :
												MARKED_IN("_schema_difference")));
	check->marks_are_current = true;
	run->is_idle = true;
}

static void
marks_failed(ChoreRun *run, const ErrorData *error)
{
	((SelfCheck *) run->arg)->marks_are_current = false;
}

/* An index that was built with another version of its collation is as good as missing. */
static void
read_missing_index(SelfCheck *check)
{
	const char *name = internal_sql_kept_value("SELECT quorum._missing_index()");

	if (name == NULL && surveys_are_kept())
		name = internal_sql_kept_value("SELECT missing_index || place FROM quorum._surveyed "
									   "WHERE missing_index <> '' ORDER BY database LIMIT 1");
	if (name == NULL)
		name = "";
	strlcpy(check->missing_index, name,
			pg_mbcliplen(name, (int) strlen(name), REPORT_TEXT_LEN - 1) + 1);
}

static void
read_unexamined_database(SelfCheck *check)
{
	const char *name = !surveys_are_kept() ? NULL :
		internal_sql_kept_value("SELECT datname FROM quorum._survey JOIN pg_database d "
								"ON d.oid = database WHERE has_failed ORDER BY database LIMIT 1");

	namestrcpy(&check->unexamined_database, name != NULL ? name : "");
}

/* These are known only here. The view is costly, so it is read only if some index is invalid. */
static void
read_flaws(ChoreRun *run)
{
	SelfCheck  *check = run->arg;

	check->has_flaws = has_row("SELECT FROM quorum._unverified LIMIT 1") ||
		(has_row("SELECT FROM pg_index WHERE NOT indisvalid LIMIT 1") &&
		 has_row("SELECT FROM quorum._unenforced_index LIMIT 1")) ||
		(surveys_are_kept() && has_row("SELECT FROM quorum._surveyed WHERE has_unverified "
									   "OR unenforced_indexes IS NOT NULL LIMIT 1"));
	read_missing_index(check);
	read_unexamined_database(check);
}

/* A lock timeout, a cancel or a conflict with the apply worker says nothing about the server. */
static void
note_probe_error(Finding *result, WriterObstacle obstacle, const ErrorData *error)
{
	if (error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE &&
		error->sqlerrcode != ERRCODE_QUERY_CANCELED &&
		ERRCODE_TO_CATEGORY(error->sqlerrcode) != ERRCODE_TRANSACTION_ROLLBACK)
		set_finding(result, obstacle, error->message);
}

static void
probe_storage(ChoreRun *run)
{
	SelfCheck  *check = run->arg;

	set_finding(&check->storage, OBSTACLE_NONE, "");
	write_probe_storage(check->is_suspected);
}

static void
storage_failed(ChoreRun *run, const ErrorData *error)
{
	note_probe_error(&((SelfCheck *) run->arg)->storage, OBSTACLE_STORAGE, error);
}

static bool
storage_works(ChoreRun *run)
{
	return ((const SelfCheck *) run->arg)->storage.obstacle == OBSTACLE_NONE;
}

static void
probe_commit(ChoreRun *run)
{
	SelfCheck  *check = run->arg;

	Assert(check->storage.obstacle == OBSTACLE_NONE);
	set_finding(&check->commits, OBSTACLE_NONE, "");
	write_probe_commit(check->is_suspected);
}

static void
commit_failed(ChoreRun *run, const ErrorData *error)
{
	note_probe_error(&((SelfCheck *) run->arg)->commits, OBSTACLE_COMMITS, error);
}

#define OF_SELF_CHECK	.worker = CHORE_IN_OWN_WORKER, .lock_timeout_ms = LOCK_TIMEOUT_MS

static const Chore probe_chores[] = {
	{
		.name = "read the settings that clients get",
		OF_SELF_CHECK,
		.call = login_probe_read_settings,
		.is_quiet = true,
	},
	{
		.name = "probe a login",
		OF_SELF_CHECK,
		.call = login_probe_run,
		.is_quiet = true,
	},
	{
		.name = "probe the storage",
		OF_SELF_CHECK,
		.period_ms = PROBE_INTERVAL_MS,
		.run = probe_storage,
		.failed = storage_failed,
	},
	{
		.name = "probe a commit",
		OF_SELF_CHECK,
		.period_ms = PROBE_INTERVAL_MS,
		.plan = storage_works,
		.run = probe_commit,
		.failed = commit_failed,
	},
	{
		.name = "look for flaws of this member's schema",
		OF_SELF_CHECK,
		.period_ms = PROBE_INTERVAL_MS,
		.run = read_flaws,
		.in_transaction = true,
		.is_quiet = true,
	},
	{0}
};

static const Chore mark_chores[] = {
	{
		.name = "read the members' marks",
		OF_SELF_CHECK,
		.plan = plan_marks,
		.run = read_marks,
		.in_transaction = true,
		.failed = marks_failed,
	},
	{0}
};

/* ---------- the steps of a round ---------- */

static bool
is_appointed(const SelfCheck *check)
{
	Assert(check->appointment != NULL);
	return check->appointment->node == node_id();
}

/* Runs the probes that are due. Returns the first failure among the latest results of all. */
static Finding
run_probes(SelfCheck *check)
{
	const char *no_connection = postmaster_probe();
	Finding		failure = {OBSTACLE_NONE};

	check->is_suspected = check->storage.obstacle != OBSTACLE_NONE ||
		check->commits.obstacle != OBSTACLE_NONE || session_errors_within(SUSPICION_US);
	(void) chores_run(check->probe_chores, 0);
	Assert(check->storage.obstacle == OBSTACLE_NONE || check->storage.obstacle == OBSTACLE_STORAGE);
	Assert(check->commits.obstacle == OBSTACLE_NONE || check->commits.obstacle == OBSTACLE_COMMITS);

	if (no_connection != NULL)
		set_finding(&failure, OBSTACLE_CONNECTIONS, no_connection);
	else if (check->storage.obstacle != OBSTACLE_NONE)
		failure = check->storage;
	else if (check->commits.obstacle != OBSTACLE_NONE)
		failure = check->commits;
	else if (login_probe_failure() != NULL)
		set_finding(&failure, OBSTACLE_LOGINS, login_probe_failure());
	return failure;
}

static void
check_probes(SelfCheck *check)
{
	const Finding failure = run_probes(check);
	Finding    *last = &check->last_failure;

	Assert(check->failed_us <= check->now_us);
	if (failure.obstacle != OBSTACLE_NONE)
	{
		*last = failure;
		check->failed_us = check->now_us;
	}
	else if (is_appointed(check) || check->now_us - check->failed_us > RECOVERY_US)
		last->obstacle = OBSTACLE_NONE;
	add_finding(&check->finding, last->obstacle, last->detail);

	/* A full disk or a wraparound stop soon leads to a graver obstacle, which it then explains. */
	if (last->obstacle != OBSTACLE_NONE &&
		writer_obstacle_fitness(check->finding.obstacle) == WRITER_UNFIT)
		set_finding(&check->finding, check->finding.obstacle, last->detail);
}

static void
check_sessions(SelfCheck *check)
{
	bool		persist;

	/*
	 * A member that is appointed again has clients to judge by, so its quarantine ends. The errors
	 * from before must not count either, or a member that is appointed right after its repair
	 * would be replaced again.
	 */
	if (is_appointed(check) && check->appointment->since != check->judged_since)
		session_errors_begin_again();
	check->judged_since = check->appointment->since;

	/* Damage that has been traced to a table counts until the table is well, and no longer. */
	if (damage_is_in_files())
	{
		add_finding(&check->finding, OBSTACLE_FILES, "");
		session_errors_begin_again();
		check->quarantine_until_us = 0;
	}
	persist = session_errors_persist();
	if (is_appointed(check))
		check->quarantine_until_us = persist ? check->now_us + QUARANTINE_US : 0;
	Assert(check->quarantine_until_us <= check->now_us + QUARANTINE_US);
	if (persist || check->now_us < check->quarantine_until_us)
		add_finding(&check->finding, OBSTACLE_SESSION_ERRORS, "");
}

/*
 * On a reader this shows as a backlog, for which no writer is replaced. The time that an
 * entry takes once it is begun must not count, since a role's function can prolong that.
 */
static void
check_apply_worker(SelfCheck *check)
{
	const uint64 neglected = writer_is_here() ? node_neglected_entry() : 0;

	if (neglected != check->neglected_entry)
		check->neglected_since_us = check->now_us;
	check->neglected_entry = neglected;
	Assert(check->neglected_since_us <= check->now_us);
	if (neglected != 0 && check->now_us - check->neglected_since_us > NEGLECT_US)
		add_finding(&check->finding, OBSTACLE_APPLY_HANGS, "");
}

/*
 * This obstacle makes a member a worse successor, but replaces no writer: the administrator wants
 * those commits to wait, and another writer would confirm commits that the standbys lack.
 */
static void
check_standbys(SelfCheck *check)
{
	SyncRepStandbyData *standbys;

	/* PostgreSQL ignores synchronous_standby_names on a server that can have no standby. */
	if (SyncRepConfig == NULL || max_wal_senders == 0)
		return;
	if (SyncRepGetCandidateStandbys(&standbys) < SyncRepConfig->num_sync)
		add_finding(&check->finding, OBSTACLE_STANDBYS, "");
	pfree(standbys);
}

static void
check_marks(SelfCheck *check)
{
	Finding    *finding = &check->finding;

	check->awaits_marks = database_news_has_unheard_marks();
	(void) chores_run(check->mark_chores, 0);

	/* A reader that cannot tell whether it is marked must not pass for sound. */
	if (!check->marks_are_current && writer_node() != node_id())
		add_finding(finding, OBSTACLE_WORKER_FAILS, "it cannot read quorum.differences");
	if (check->rows_differ)
		add_finding(finding, OBSTACLE_ROWS_DIFFER, "");
	if (NameStr(check->unexamined_database)[0] != '\0')
		add_finding(finding, OBSTACLE_DATABASE, NameStr(check->unexamined_database));
	if (check->has_flaws)
		add_finding(finding, OBSTACLE_SCHEMA, "");
	if (check->missing_index[0] != '\0')
		add_finding(finding, OBSTACLE_INDEX, check->missing_index);
}

bool
self_check_lacks_index(void)
{
	return own_check.missing_index[0] != '\0';
}

bool
self_check_awaits_marks(void)
{
	return own_check.awaits_marks;
}

bool
self_check_may_be_marked(void)
{
	return own_check.rows_differ || !own_check.marks_are_current;
}

static void
check_xids(SelfCheck *check)
{
	const Appointment *appointment = check->appointment;
	Finding    *finding = &check->finding;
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
log_change(SelfCheck *check)
{
	const Finding *finding = &check->finding;
	NodeMemberStatus self = {0};
	WriterCandidate candidate = {&self, writer_obstacle_fitness(finding->obstacle), finding->obstacle};

	if (finding->obstacle == check->logged ||
		(candidate.fitness != WRITER_FAILING && finding->obstacle != OBSTACLE_NONE))
		return;
	check->logged = finding->obstacle;
	writer_report_obstacle(&self.report, finding->obstacle, finding->detail);
	if (check->logged == OBSTACLE_NONE)
		ereport(LOG, (errmsg("pg_quorum: this member is fit to be the writer again")));
	else
		ereport(LOG,
				(errmsg("pg_quorum: this member is not fit to be the writer, since %s", writer_obstacle_detail(&candidate)),
				 errhint("%s", writer_obstacle_hint(&candidate))));
}

static void
run_steps(SelfCheck *check)
{
	if (self_check_state() == OBSTACLE_COPYING)
		add_finding(&check->finding, OBSTACLE_COPYING, "");
	else if (postmaster_is_stopping())
		add_finding(&check->finding, OBSTACLE_STOPPING, "");
	else if (member_kind() == RAFT_KIND_DATA)
	{
		check_xids(check);
		check_probes(check);
		check_sessions(check);
		check_apply_worker(check);
		check_standbys(check);

		/* This comes last, since it is often disregarded, and must not hide an equally grave obstacle. */
		if (login_probe_finds_read_only())
			add_finding(&check->finding, OBSTACLE_READ_ONLY, "");
	}
	if (check->finding.obstacle != OBSTACLE_COPYING)
		check_marks(check);
	log_change(check);
}

void
self_check_run(const Appointment *appointment, WriterObstacle known)
{
	SelfCheck  *check = &own_check;

	StaticAssertStmt(OBSTACLE_NONE == 0, "a zeroed Finding has no obstacle");
	Assert(appointment->node != 0);
	if (check->probe_chores == NIL)
	{
		check->probe_chores = chores_add(NIL, probe_chores, CHORE_IN_OWN_WORKER, check);
		check->mark_chores = chores_add(NIL, mark_chores, CHORE_IN_OWN_WORKER, check);
	}
	check->appointment = appointment;
	check->now_us = node_monotonic_us();
	set_finding(&check->finding, known, "");
	self_check_note_progress();

	run_steps(check);
	Assert(writer_obstacle_fitness(check->finding.obstacle) <= writer_obstacle_fitness(known));
	check->appointment = NULL;
	SpinLockAcquire(&shared->mutex);
	shared->finding = check->finding;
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
