/*-------------------------------------------------------------------------
 *
 * surveys.c
 *		Keeping the home database informed about the further databases.
 *
 * Health, the writer's fitness, healing and the scheduler all run at home, and cannot afford to
 * visit every database each time that they look. So the scheduler visits a database when it has
 * changed (node/databases/database_news.h), and stores a summary at home: the database's "survey". All others
 * read only that table (node/databases/23_surveys.sql).
 *
 * A survey is taken
 *
 *	at once		of a new database, after a change of marks or jobs, while a maintenance job runs,
 *				and after a survey that has failed;
 *	at leisure	after a change of the catalogs or a reload, and while jobs wait. Temporary tables can
 *				change the catalogs all the time, so these surveys keep to a share of the time;
 *	in turn		of one database now and then, for what nothing announces, such as a new library.
 *
 * The state here is private, and only paces the visits. A new scheduler surveys all databases.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/extension.h"
#include "storage/proc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "background/surveys.h"
#include "features/maintenance/maintenance.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "member/permits.h"
#include "node/databases/surveyed.h"
#include "node/databases/database_news.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/status.h"
#include "node/version.h"

/* The scheduler has other duties. It begins no visit after ROUND_US, and waits for no lock longer than this. */
#define ROUND_US			(USECS_PER_SEC / 5)
#define LOCK_TIMEOUT_MS		1000

/* The least time from one survey of a database to the next. */
#define PROMPT_GAP_US		(USECS_PER_SEC / 5)
#define LEISURE_GAP_US		(2 * USECS_PER_SEC)
#define ROUTINE_GAP_US		USECS_PER_MINUTE
#define RETRY_US			(2 * USECS_PER_SEC)

/* A lock or a DROP DATABASE makes a survey fail too, so only a failure that lasts this long is news. */
#define LASTING_US			(5 * USECS_PER_SEC)

/* The pauses between surveys of any databases: at leisure as a multiple of the last one's time, and in turn. */
#define LEISURE_REST_FACTOR 20
#define ROUTINE_REST_US		(10 * USECS_PER_SEC)

/* The length of a database's turn, in which its maintenance jobs get workers while those of other databases wait. */
#define MAINTENANCE_TURN_US (10 * USECS_PER_SEC)

/* Times are on the monotonic clock. */
typedef struct Surveyed
{
	DatabaseNumber database;
	DatabaseNews seen;			/* 0: never */
	int64		visited_us;
	int64		catalog_read_us;
	int64		retry_us;		/* after a failure, no survey is taken before this time */
	int64		failing_us;		/* since when its surveys fail; 0: the last one has not */
	bool		is_failure_stored;
	bool		is_watched;		/* it has requests to send, or a job that may have to yield */
	bool		has_jobs;
} Surveyed;

typedef enum Urgency
{
	URGENCY_NONE,
	URGENCY_ROUTINE,
	URGENCY_LEISURE,
	URGENCY_PROMPT
} Urgency;

/* In TopMemoryContext. */
static List *databases = NIL;

static int64 next_leisure_us = 0;
static int64 next_routine_us = 0;

/* The database whose maintenance jobs get workers; HOME_DATABASE stands for none. */
static DatabaseNumber maintained = HOME_DATABASE;

/* Has the table changed since the scheduler last read the jobs from it? */
static bool has_changed = true;

/* ---------- in the visiting worker ---------- */

static char *
survey_here(const char *query)
{
	bool		has_extension;

	StartTransactionCommand();
	has_extension = OidIsValid(get_extension_oid("pg_quorum", true));
	CommitTransactionCommand();

	/* A new database. The installation will count as a change of its catalogs. */
	if (!has_extension)
		return pstrdup("{}");
	WAIT_POINT("survey");
	maintenance_attend();
	return visit_with_sql(query);
}

/* ---------- the list of databases ---------- */

static Surveyed *
find_database(DatabaseNumber database)
{
	ListCell   *lc;

	foreach(lc, databases)
	{
		if (((Surveyed *) lfirst(lc))->database == database)
			return lfirst(lc);
	}
	return NULL;
}

/* In a transaction. A reload may have changed the limits that a survey compares with, or have followed an update of libraries. */
static void
update_databases(List *numbers)
{
	static TimestampTz reload_time = 0;
	MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);
	ListCell   *lc;

	foreach(lc, databases)
	{
		Surveyed   *surveyed = lfirst(lc);

		if (reload_time != PgReloadTime)
			surveyed->seen.catalog = 0;
		if (list_member_oid(numbers, surveyed->database))
			continue;
		databases = foreach_delete_current(databases, lc);
		pfree(surveyed);
		has_changed = true;
	}
	reload_time = PgReloadTime;
	for (int i = 0; i < list_length(numbers) && list_length(databases) < list_length(numbers); i++)
	{
		if (find_database(list_nth_oid(numbers, i)) != NULL)
			continue;
		databases = lappend(databases, palloc0_object(Surveyed));
		((Surveyed *) llast(databases))->database = list_nth_oid(numbers, i);
	}
	MemoryContextSwitchTo(old);
}

/* ---------- what is due ---------- */

static bool
has_unseen_work(const Surveyed *surveyed)
{
	return surveyed->seen.work != database_news(surveyed->database).work;
}

static bool
has_unseen_catalog(const Surveyed *surveyed)
{
	return surveyed->seen.catalog != database_news(surveyed->database).catalog;
}

static Urgency
urgency_of(const Surveyed *surveyed, int64 now_us)
{
	const int64 age_us = now_us - surveyed->visited_us;

	if (now_us < surveyed->retry_us)
		return URGENCY_NONE;
	if (age_us >= PROMPT_GAP_US &&
		(has_unseen_work(surveyed) || surveyed->is_watched || surveyed->database == maintained || surveyed->failing_us != 0))
		return URGENCY_PROMPT;
	if (now_us >= next_leisure_us && age_us >= LEISURE_GAP_US && (has_unseen_catalog(surveyed) || surveyed->has_jobs))
		return URGENCY_LEISURE;
	return now_us >= next_routine_us && now_us - surveyed->catalog_read_us >= ROUTINE_GAP_US ? URGENCY_ROUTINE : URGENCY_NONE;
}

/* Of the most urgent databases, the one that has waited longest. NULL if none is due. */
static Surveyed *
choose_database(int64 now_us, Urgency *urgency)
{
	Surveyed   *chosen = NULL;
	ListCell   *lc;

	*urgency = URGENCY_NONE;
	foreach(lc, databases)
	{
		Surveyed   *surveyed = lfirst(lc);
		const Urgency own = urgency_of(surveyed, now_us);

		if (own > *urgency || (own == *urgency && chosen != NULL && surveyed->visited_us < chosen->visited_us))
		{
			chosen = surveyed;
			*urgency = own;
		}
	}
	return chosen;
}

/* ---------- one survey ---------- */

static void
store_survey(DatabaseNumber database, const char *facts, uint64 catalog_news, bool has_failed)
{
	MemoryContext caller = CurrentMemoryContext;

	jobworker_start_xact();
	has_changed |= internal_sql_value("SELECT 1 WHERE quorum._note_survey($1, $2::jsonb, $3, $4)", SQL_OID(database),
									  SQL_TEXT(facts), SQL_INT8(catalog_news), SQL_BOOL(has_failed)) != NULL;
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
}

/* The error may quote what not every role may read, so it goes only into the server's log. */
static void
note_failure(Surveyed *surveyed, const char *error)
{
	if (surveyed->failing_us == 0)
		surveyed->failing_us = surveyed->visited_us;
	if (surveyed->is_failure_stored || surveyed->visited_us - surveyed->failing_us < LASTING_US)
		return;
	ereport(LOG, (errmsg("pg_quorum: could not examine the database with OID %u: %s", surveyed->database, error)));
	store_survey(surveyed->database, "{}", 0, true);
	surveyed->is_failure_stored = true;
}

static VisitOutcome
take_survey(Surveyed *surveyed, bool reads_catalog)
{
	MemoryContext caller = CurrentMemoryContext;
	const DatabaseNews news = database_news(surveyed->database);
	const char *query = reads_catalog ? "SELECT quorum._survey_work() || quorum._survey_catalog()" : "SELECT quorum._survey_work()";
	volatile VisitOutcome outcome = VISIT_CLOSED;
	const char *volatile error = "it is locked, or its directory is missing";
	char	   *facts = NULL;

	PG_TRY();
	{
		outcome = database_try_visit(surveyed->database, survey_here, query, &facts);
	}
	PG_CATCH();
	{
		error = jobworker_catch(caller)->message;
	}
	PG_END_TRY();
	surveyed->visited_us = node_monotonic_us();
	surveyed->retry_us = outcome == VISIT_CLOSED ? surveyed->visited_us + RETRY_US : 0;
	if (outcome == VISIT_CLOSED)
		note_failure(surveyed, error);
	if (outcome != VISIT_DONE)
		return outcome;
	store_survey(surveyed->database, facts, reads_catalog ? news.catalog : 0, false);
	surveyed->failing_us = 0;
	surveyed->is_failure_stored = false;
	surveyed->seen.work = news.work;
	if (reads_catalog)
	{
		surveyed->seen.catalog = news.catalog;
		surveyed->catalog_read_us = surveyed->visited_us;
	}
	return outcome;
}

/* Returns false if a survey has found no worker slot. */
static bool
take_due_surveys(void)
{
	const int64 end_us = node_monotonic_us() + ROUND_US;
	Surveyed   *surveyed;
	Urgency		urgency;

	for (int64 now_us; (now_us = node_monotonic_us()) < end_us && (surveyed = choose_database(now_us, &urgency)) != NULL;)
	{
		/* Prompt surveys can follow each other so closely that a database never gets one at leisure. */
		const bool	reads_catalog = urgency != URGENCY_PROMPT || surveyed->catalog_read_us == 0 || surveyed->failing_us != 0 ||
			(now_us >= next_leisure_us && has_unseen_catalog(surveyed));

		if (take_survey(surveyed, reads_catalog) == VISIT_NO_SLOT)
			return false;
		if (reads_catalog && surveyed->failing_us == 0)
			next_leisure_us = now_us + LEISURE_REST_FACTOR * Min(surveyed->visited_us - now_us, USECS_PER_SEC);
		if (urgency == URGENCY_ROUTINE)
			next_routine_us = now_us + ROUTINE_REST_US;
	}
	return true;
}

/* ---------- the jobs ---------- */

/*
 * Maintenance can wait, and should not take the disks from clients. So the further databases take
 * turns, in the order of their numbers. A job that is running goes on when its turn is over.
 */
static bool
pass_maintenance_turn(void)
{
	static int64 turn_ends_us = 0;
	const DatabaseNumber former = maintained;
	const bool	is_over = node_monotonic_us() >= turn_ends_us;
	const char *next;

	if (!has_changed && (maintained == HOME_DATABASE || !is_over))
		return false;
	next = internal_sql_value("SELECT database FROM quorum._surveyed WHERE maintenance_owners <> '{}' "
							  "ORDER BY database = $1 AND NOT $2 DESC, database <= $1, database LIMIT 1",
							  SQL_OID(former), SQL_BOOL(is_over));
	maintained = next != NULL ? atooid(next) : HOME_DATABASE;
	if (is_over || maintained != former)
		turn_ends_us = node_monotonic_us() + MAINTENANCE_TURN_US;
	return maintained != former;
}

static List *
role_names(const char *query, DatabaseNumber database)
{
	return internal_sql_column(query, SQL_OID(database));
}

static List *
databases_where(const char *query)
{
	List	   *numbers = NIL;
	ListCell   *lc;

	/* A statement without a parameter would be planned each time. */
	foreach(lc, internal_sql_column(query, SQL_OID(HOME_DATABASE)))
		numbers = lappend_oid(numbers, atooid(lfirst(lc)));
	return numbers;
}

/* In a transaction: passes on what the table says about jobs. */
static void
publish_jobs(const JobKind *index_jobs, const JobKind *maintenance_jobs)
{
	const List *with_jobs = databases_where("SELECT database FROM quorum._surveyed WHERE database <> $1 AND index_jobs + maintenance_jobs > 0");
	const List *watched = databases_where("SELECT database FROM quorum._surveyed WHERE database <> $1 AND (has_requests OR maintenance_runs)");
	ListCell   *lc;

	foreach(lc, databases)
	{
		Surveyed   *surveyed = lfirst(lc);
		const DatabaseNumber database = surveyed->database;

		/* Without a majority no request can be sent, and that can last. */
		surveyed->is_watched = list_member_oid(watched, database) && member_may(NEED_SHARED_JOB);
		surveyed->has_jobs = list_member_oid(with_jobs, database) || list_member_oid(watched, database);
		job_slots_set_due(index_jobs, database, !surveyed->has_jobs ? NIL :
						  role_names("SELECT pg_get_userbyid(unnest(index_owners)) FROM quorum._surveyed WHERE database = $1", database));
		job_slots_set_due(maintenance_jobs, database, database != maintained ? NIL :
						  role_names("SELECT pg_get_userbyid(unnest(maintenance_owners)) FROM quorum._surveyed WHERE database = $1", database));
	}
	node_note_failing_job(true, internal_sql_value("SELECT failing_job || place FROM quorum._surveyed "
												   "WHERE database <> $1 AND failing_job IS NOT NULL ORDER BY database LIMIT 1",
												   SQL_OID(HOME_DATABASE)));
	maintenance_note_news();
}

/* ---------- a round ---------- */

static bool
run_round(const JobKind *index_jobs, const JobKind *maintenance_jobs)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *numbers;
	bool		has_slots;

	jobworker_start_xact();
	numbers = member_may(NEED_JOB) && surveys_are_kept() ? further_databases() : NIL;
	update_databases(numbers);
	job_slots_keep_databases(numbers);
	if (has_changed && numbers != NIL)
		(void) internal_sql_value("DELETE FROM quorum._survey WHERE database NOT IN (SELECT quorum._further_databases())");
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);

	has_slots = take_due_surveys();

	jobworker_start_xact();
	if (pass_maintenance_turn() || has_changed)
		publish_jobs(index_jobs, maintenance_jobs);
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
	has_changed = false;
	return has_slots;
}

SurveyRound
surveys_work(const JobKind *index_jobs, const JobKind *maintenance_jobs)
{
	static uint64 surveyed_index = 0;
	static bool has_failed = false;
	MemoryContext caller = CurrentMemoryContext;
	const int	lock_timeout = LockTimeout;
	volatile bool has_slots = true;
	SurveyRound round = {node_applied_index()};
	bool		is_current = true;
	int64		now_us;
	ListCell   *lc;

	/* The extension may have been dropped since the last round. */
	if ((!databases_are_all() && databases == NIL) || published_catalog_version() == 0)
		return round;
	database_news_listen();
	LockTimeout = LOCK_TIMEOUT_MS;
	PG_TRY();
	{
		has_slots = run_round(index_jobs, maintenance_jobs);
		has_failed = false;
	}
	PG_CATCH();
	{
		const ErrorData *error = jobworker_catch(caller);

		if (!has_failed)
			ereport(LOG, (errmsg("pg_quorum: could not store what was found in the further databases: %s", error->message)));
		has_failed = true;
	}
	PG_END_TRY();
	LockTimeout = lock_timeout;

	/* A transaction counts its changes before its entry is applied. So we read the index before the counters. */
	round.index = node_applied_index();
	round.lacks_slot = !has_slots;
	now_us = node_monotonic_us();
	foreach(lc, databases)
	{
		const Surveyed *surveyed = lfirst(lc);

		is_current &= !has_unseen_work(surveyed);
		round.is_busy |= surveyed->is_watched;
	}
	if (is_current)
	{
		surveyed_index = round.index;
		database_news_note_heard(now_us);
	}
	round.index = Min(round.index, surveyed_index);
	round.is_busy = (round.is_busy || !is_current || maintained != HOME_DATABASE) && !has_failed;
	return round;
}
