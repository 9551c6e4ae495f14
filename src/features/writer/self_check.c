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
 * Each step of a round gets the Round, adds to its finding, and has a struct of its own for what it
 * remembers. No step sees another's struct. The steps that run SQL or wait for the disk are chores
 * of this worker alone, so no other periodic work can delay them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"

#include "features/writer/writer_internal.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "member/permits.h"
#include "node/databases/surveyed.h"
#include "node/databases/database_news.h"
#include "node/version.h"
#include "node/writer/session_errors.h"
#include "repair/heal.h"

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
	bool		may_be_marked;	/* only the worker reads these three (writer_internal.h) */
	bool		awaits_marks;
	bool		lacks_index;
} SelfCheckShared;

/* What all steps of one round share. The finding only gets graver. All times are monotonic. */
typedef struct Round
{
	const Appointment *appointment;
	bool		is_appointed;	/* this member is */
	int64		now_us;
	Finding		finding;
} Round;

typedef struct Probes
{
	List	   *chores;
	bool		is_suspected;	/* the write probes are to be thorough */
	Finding		storage;		/* these two are the results of the last write probes */
	Finding		commits;
	Finding		last_failure;	/* of any probe; a reader keeps it for RECOVERY_US */
	int64		failed_us;
} Probes;

typedef struct Quarantine
{
	uint64		judged_since;	/* the appointment that the last round has seen */
	int64		until_us;
} Quarantine;

typedef struct Neglect
{
	uint64		entry;			/* that the apply worker leaves untouched; 0: none */
	int64		since_us;
} Neglect;

/* What the catalogs and the surveys say about this member. */
typedef struct Flaws
{
	List	   *chores;
	bool		of_schema;
	char		missing_index[REPORT_TEXT_LEN];
	NameData	unexamined_database;
	NameData	missing_slot;
} Flaws;

typedef struct Marks
{
	List	   *chores;
	bool		rows_differ;
	bool		are_current;	/* the last attempt to read them has succeeded */
	bool		are_awaited;	/* a further database has one that no survey has yet */
} Marks;

/* What the steps remember from one round to the next. */
typedef struct SelfCheck
{
	Probes		probes;
	Quarantine	quarantine;
	Neglect		neglect;
	Flaws		flaws;
	Marks		marks;
	WriterObstacle logged;		/* the last one that the server's log has named */
} SelfCheck;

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

/* ---------- the chores ---------- */

/* The survey with a further database's mark comes a moment after the entry. */
static bool
plan_marks(ChoreRun *run)
{
	run->idle_ms = PROBE_INTERVAL_MS;
	if (((const Marks *) run->arg)->are_awaited)
		run->is_idle = false;
	return true;
}

#define HAS_ROW(from)	(internal_sql_kept_column("SELECT FROM " from " LIMIT 1") != NIL)
#define MARKED_IN(view) "SELECT DISTINCT node_id FROM quorum." view

/* Marks of rows come by the log, and must count before the next failover. */
static void
read_marks(ChoreRun *run)
{
	Marks	   *marks = run->arg;
	const bool	of_all = surveys_are_kept();
	List	   *by_rows = internal_sql_kept_oids(of_all ? MARKED_IN("_all_differences") :
												 MARKED_IN("differences"));

	marks->rows_differ = list_member_oid(by_rows, node_id());
	writer_publish_marks(by_rows,
						 internal_sql_kept_oids(of_all ? MARKED_IN("_all_schema_differences") :
												MARKED_IN("_schema_difference")));
	marks->are_current = true;
	run->is_idle = true;
}

static void
marks_failed(ChoreRun *run, const ErrorData *error)
{
	((Marks *) run->arg)->are_current = false;
}

/* An index that was built with another version of its collation is as good as missing. */
static void
read_missing_index(Flaws *flaws)
{
	const char *name = internal_sql_kept_value("SELECT quorum._missing_index()");

	if (name == NULL && surveys_are_kept())
		name = internal_sql_kept_value("SELECT missing_index || place FROM quorum._surveyed "
									   "WHERE missing_index <> '' ORDER BY database LIMIT 1");
	if (name == NULL)
		name = "";
	strlcpy(flaws->missing_index, name,
			pg_mbcliplen(name, (int) strlen(name), REPORT_TEXT_LEN - 1) + 1);
}

static void
read_unexamined_database(Flaws *flaws)
{
	const char *name = !surveys_are_kept() ? NULL :
		internal_sql_kept_value("SELECT datname FROM quorum._survey JOIN pg_database d "
								"ON d.oid = database WHERE has_failed ORDER BY database LIMIT 1");

	namestrcpy(&flaws->unexamined_database, name != NULL ? name : "");
}

/* These are known only here. The view is costly, so it is read only if some index is invalid. */
static void
read_flaws(ChoreRun *run)
{
	Flaws	   *flaws = run->arg;

	flaws->of_schema = HAS_ROW("quorum._unverified") ||
		(HAS_ROW("pg_index WHERE NOT indisvalid") && HAS_ROW("quorum._unenforced_index")) ||
		(surveys_are_kept() &&
		 HAS_ROW("quorum._surveyed WHERE has_unverified OR unenforced_indexes IS NOT NULL"));
	read_missing_index(flaws);
	read_unexamined_database(flaws);
	if (catalog_version_at_least(PGQ_V1_4))
		namestrcpy(&flaws->missing_slot, internal_sql_kept_value("SELECT quorum._missing_slot()"));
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
	Probes	   *probes = run->arg;

	set_finding(&probes->storage, OBSTACLE_NONE, "");
	write_probe_storage(probes->is_suspected);
}

static void
storage_failed(ChoreRun *run, const ErrorData *error)
{
	note_probe_error(&((Probes *) run->arg)->storage, OBSTACLE_STORAGE, error);
}

static bool
storage_works(ChoreRun *run)
{
	return ((const Probes *) run->arg)->storage.obstacle == OBSTACLE_NONE;
}

static void
probe_commit(ChoreRun *run)
{
	Probes	   *probes = run->arg;

	Assert(probes->storage.obstacle == OBSTACLE_NONE);
	set_finding(&probes->commits, OBSTACLE_NONE, "");
	write_probe_commit(probes->is_suspected);
}

static void
commit_failed(ChoreRun *run, const ErrorData *error)
{
	note_probe_error(&((Probes *) run->arg)->commits, OBSTACLE_COMMITS, error);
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
	{0}
};

static const Chore flaw_chores[] = {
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

/* Runs the probes that are due. Returns the first failure among the latest results of all. */
static Finding
run_probes(Probes *probes)
{
	const char *no_connection = postmaster_probe();
	Finding		failure = {OBSTACLE_NONE};

	probes->is_suspected = probes->storage.obstacle != OBSTACLE_NONE ||
		probes->commits.obstacle != OBSTACLE_NONE || session_errors_within(SUSPICION_US);
	(void) chores_run(probes->chores, 0);

	if (no_connection != NULL)
		set_finding(&failure, OBSTACLE_CONNECTIONS, no_connection);
	else if (probes->storage.obstacle != OBSTACLE_NONE)
		failure = probes->storage;
	else if (probes->commits.obstacle != OBSTACLE_NONE)
		failure = probes->commits;
	else if (login_probe_failure() != NULL)
		set_finding(&failure, OBSTACLE_LOGINS, login_probe_failure());
	return failure;
}

static void
check_probes(Round *round, Probes *probes)
{
	const Finding failure = run_probes(probes);
	Finding    *last = &probes->last_failure;

	Assert(probes->failed_us <= round->now_us);
	if (failure.obstacle != OBSTACLE_NONE)
	{
		*last = failure;
		probes->failed_us = round->now_us;
	}
	else if (round->is_appointed || round->now_us - probes->failed_us > RECOVERY_US)
		last->obstacle = OBSTACLE_NONE;
	add_finding(&round->finding, last->obstacle, last->detail);

	/* A full disk or a wraparound stop soon leads to a graver obstacle, which it then explains. */
	if (last->obstacle != OBSTACLE_NONE &&
		writer_obstacle_fitness(round->finding.obstacle) == WRITER_UNFIT)
		set_finding(&round->finding, round->finding.obstacle, last->detail);
}

static void
check_sessions(Round *round, Quarantine *quarantine)
{
	bool		persist;

	/*
	 * A member that is appointed again has clients to judge by, so its quarantine ends. The errors
	 * from before must not count either, or a member that is appointed right after its repair
	 * would be replaced again.
	 */
	if (round->is_appointed && round->appointment->since != quarantine->judged_since)
		session_errors_begin_again();
	quarantine->judged_since = round->appointment->since;

	/* Damage that has been traced to a table counts until the table is well, and no longer. */
	if (heal_has_damaged_files())
	{
		add_finding(&round->finding, OBSTACLE_FILES, "");
		session_errors_begin_again();
		quarantine->until_us = 0;
	}
	persist = session_errors_persist();
	if (round->is_appointed)
		quarantine->until_us = persist ? round->now_us + QUARANTINE_US : 0;
	Assert(quarantine->until_us <= round->now_us + QUARANTINE_US);
	if (persist || round->now_us < quarantine->until_us)
		add_finding(&round->finding, OBSTACLE_SESSION_ERRORS, "");
}

/*
 * On a reader this shows as a backlog, for which no writer is replaced. The time that an
 * entry takes once it is begun must not count, since a role's function can prolong that.
 */
static void
check_apply_worker(Round *round, Neglect *neglect)
{
	const uint64 neglected = writer_is_here() ? node_neglected_entry() : 0;

	if (neglected != neglect->entry)
		neglect->since_us = round->now_us;
	neglect->entry = neglected;
	Assert(neglect->since_us <= round->now_us);
	if (neglected != 0 && round->now_us - neglect->since_us > NEGLECT_US)
		add_finding(&round->finding, OBSTACLE_APPLY_HANGS, "");
}

/*
 * This obstacle makes a member a worse successor, but replaces no writer: the administrator wants
 * those commits to wait, and another writer would confirm commits that the standbys lack.
 */
static void
check_standbys(Round *round)
{
	SyncRepStandbyData *standbys;

	/* PostgreSQL ignores synchronous_standby_names on a server that can have no standby. */
	if (SyncRepConfig == NULL || max_wal_senders == 0)
		return;
	if (SyncRepGetCandidateStandbys(&standbys) < SyncRepConfig->num_sync)
		add_finding(&round->finding, OBSTACLE_STANDBYS, "");
	pfree(standbys);
}

static void
check_marks(Round *round, Marks *marks)
{
	marks->are_awaited = database_news_has_unheard_marks();
	(void) chores_run(marks->chores, 0);

	/* A reader that cannot tell whether it is marked must not pass for sound. */
	if (!marks->are_current && writer_node() != node_id())
		add_finding(&round->finding, OBSTACLE_WORKER_FAILS, "it cannot read quorum.differences");
	if (marks->rows_differ)
		add_finding(&round->finding, OBSTACLE_ROWS_DIFFER, "");
}

/* A flaw makes a member a worse successor, but replaces no writer. */
static void
check_flaws(Round *round, Flaws *flaws)
{
	(void) chores_run(flaws->chores, 0);
	if (NameStr(flaws->unexamined_database)[0] != '\0')
		add_finding(&round->finding, OBSTACLE_DATABASE, NameStr(flaws->unexamined_database));
	if (flaws->of_schema)
		add_finding(&round->finding, OBSTACLE_SCHEMA, "");
	if (flaws->missing_index[0] != '\0')
		add_finding(&round->finding, OBSTACLE_INDEX, flaws->missing_index);
	if (NameStr(flaws->missing_slot)[0] != '\0')
		add_finding(&round->finding, OBSTACLE_SLOT, NameStr(flaws->missing_slot));
}

static void
check_xids(Round *round)
{
	const Appointment *appointment = round->appointment;
	Finding    *finding = &round->finding;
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
log_change(const Finding *finding, WriterObstacle *logged)
{
	NodeMemberStatus self = {0};
	WriterCandidate candidate = {&self, writer_obstacle_fitness(finding->obstacle), finding->obstacle};

	if (finding->obstacle == *logged ||
		(candidate.fitness != WRITER_FAILING && finding->obstacle != OBSTACLE_NONE))
		return;
	*logged = finding->obstacle;
	writer_report_obstacle(&self.report, finding->obstacle, finding->detail);
	if (*logged == OBSTACLE_NONE)
		ereport(LOG, (errmsg("pg_quorum: this member is fit to be the writer again")));
	else
		ereport(LOG,
				(errmsg("pg_quorum: this member is not fit to be the writer, since %s", writer_obstacle_detail(&candidate)),
				 errhint("%s", writer_obstacle_hint(&candidate))));
}

static void
run_steps(Round *round, SelfCheck *check)
{
	if (self_check_state() == OBSTACLE_COPYING)
		add_finding(&round->finding, OBSTACLE_COPYING, "");
	else if (postmaster_is_stopping())
		add_finding(&round->finding, OBSTACLE_STOPPING, "");
	else if (member_kind() == RAFT_KIND_DATA)
	{
		check_xids(round);
		check_probes(round, &check->probes);
		check_sessions(round, &check->quarantine);
		check_apply_worker(round, &check->neglect);
		check_standbys(round);
		check_flaws(round, &check->flaws);

		/* This comes last, since it is often disregarded, and must not hide an equally grave obstacle. */
		if (login_probe_finds_read_only())
			add_finding(&round->finding, OBSTACLE_READ_ONLY, "");
	}
	if (round->finding.obstacle != OBSTACLE_COPYING)
		check_marks(round, &check->marks);
	log_change(&round->finding, &check->logged);
}

void
self_check_run(const Appointment *appointment, WriterObstacle known)
{
	static SelfCheck check;
	Round		round = {appointment, appointment->node == node_id(), node_monotonic_us(), {known}};

	StaticAssertStmt(OBSTACLE_NONE == 0, "a zeroed Finding has no obstacle");
	Assert(appointment->node != 0);
	if (check.probes.chores == NIL)
	{
		check.probes.chores = chores_add(NIL, probe_chores, CHORE_IN_OWN_WORKER, &check.probes);
		check.flaws.chores = chores_add(NIL, flaw_chores, CHORE_IN_OWN_WORKER, &check.flaws);
		check.marks.chores = chores_add(NIL, mark_chores, CHORE_IN_OWN_WORKER, &check.marks);
	}
	self_check_note_progress();
	run_steps(&round, &check);

	/* No step hides an obstacle, and a member with wrong rows never passes for a worthy writer. */
	Assert(writer_obstacle_fitness(round.finding.obstacle) <= writer_obstacle_fitness(known));
	Assert(!check.marks.rows_differ ||
		   writer_obstacle_fitness(round.finding.obstacle) < WRITER_SERVES);
	SpinLockAcquire(&shared->mutex);
	shared->finding = round.finding;
	shared->may_be_marked = check.marks.rows_differ || !check.marks.are_current;
	shared->awaits_marks = check.marks.are_awaited;
	shared->lacks_index = check.flaws.missing_index[0] != '\0';
	SpinLockRelease(&shared->mutex);
}

bool
self_check_lacks_index(void)
{
	return shared->lacks_index;
}

bool
self_check_awaits_marks(void)
{
	return shared->awaits_marks;
}

bool
self_check_may_be_marked(void)
{
	return shared->may_be_marked;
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
