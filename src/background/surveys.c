/*-------------------------------------------------------------------------
 *
 * surveys.c
 *		Keeping the home database informed about the further databases.
 *
 * Health, the writer's fitness, healing and the scheduler all run at home, and cannot afford to
 * visit every database each time that they look. So the scheduler visits a database when it has
 * changed (node/databases/database_news.h), and stores a summary at home: the database's "survey".
 * All others read only that table (node/databases/23_surveys.sql).
 *
 * A survey is taken
 *
 *	at once		of a new database, after a change of marks or jobs, while a feature's job runs,
 *				and after a survey that has failed;
 *	at leisure	after a change of the catalogs or a reload, and while jobs wait;
 *	round-robin	of one database now and then, for what nothing announces, such as a new library.
 *
 * Each of the three is a chore (kernel_chores.c). Features add facts by Feature.survey_facts.
 *
 * The state here is private, and only paces the visits. A new scheduler surveys all databases.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/extension.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "background/job_slots.h"
#include "background/kernel_chores.h"
#include "background/surveys.h"
#include "compat.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "member/permits.h"
#include "node/databases/surveyed.h"
#include "node/databases/database_news.h"
#include "node/databases/databases.h"
#include "node/node.h"

/* The scheduler has other duties. It begins no visit after ROUND_US. */
#define ROUND_US			(USECS_PER_SEC / 5)

/* The least time from one survey of a database to the next. */
#define PROMPT_GAP_US		(USECS_PER_SEC / 5)
#define LEISURE_GAP_US		(2 * USECS_PER_SEC)
#define ROUTINE_GAP_US		USECS_PER_MINUTE
#define RETRY_US			(2 * USECS_PER_SEC)

/*
 * A lock or a DROP DATABASE makes a survey fail too, so only a failure that
 * lasts this long is news.
 */
#define LASTING_US			(5 * USECS_PER_SEC)

/* Times are on the monotonic clock. */
typedef struct Surveyed
{
	DatabaseNumber database;
	DatabaseNews seen;			/* 0: never */
	int64		visited_us;
	int64		catalog_read_us;	/* 0: never, and a prompt survey will read them */
	int64		retry_us;		/* after a failure, no survey is taken before this time */
	int64		failing_us;		/* since when its surveys fail; 0: the last one has not */
	bool		is_failure_stored;
	int			reasons;		/* SurveyReason */
} Surveyed;

/* In TopMemoryContext. */
static List *databases = NIL;

/* For the functions of these names. */
static uint64 changes = 0;
static uint64 surveyed_index = 0;

/* ---------- in the visiting worker ---------- */

/* The argument is "catalog" if the survey is to read the catalogs too. */
static char *
survey_here(const char *extent)
{
	MemoryContext caller = CurrentMemoryContext;
	const bool	reads_catalog = strcmp(extent, "catalog") == 0;
	StringInfoData query;
	bool		has_extension;

	initStringInfo(&query);
	appendStringInfo(&query, "SELECT quorum._survey_work()%s",
					 reads_catalog ? " || quorum._survey_catalog()" : "");
	StartTransactionCommand();
	has_extension = OidIsValid(get_extension_oid("pg_quorum", true));
	foreach_feature(feature, survey_facts)
	{
		const char *facts = has_extension ? feature->survey_facts(reads_catalog) : NULL;

		if (facts != NULL)
			appendStringInfo(&query, " || %s", facts);
	}
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);

	/* A new database. The installation will count as a change of its catalogs. */
	if (!has_extension)
		return pstrdup("{}");
	WAIT_POINT("survey");
	(void) chores_run(chores_add_features(NIL, CHORE_IN_SURVEY), 0);
	return visit_with_sql(query.data);
}

/* ---------- the list of databases ---------- */

static Surveyed *
find_database(DatabaseNumber database)
{
	foreach_ptr(Surveyed, surveyed, databases)
	{
		if (surveyed->database == database)
			return surveyed;
	}
	return NULL;
}

/*
 * In a transaction. A reload may have changed the limits that a survey compares
 * with, or have followed an update of libraries.
 */
static void
update_databases(List *numbers)
{
	static TimestampTz reload_time = 0;

	foreach_ptr(Surveyed, surveyed, databases)
	{
		if (reload_time != PgReloadTime)
			surveyed->seen.catalog = 0;
		if (list_member_oid(numbers, surveyed->database))
			continue;
		databases = foreach_delete_current(databases, surveyed);
		pfree(surveyed);
		changes++;
	}
	reload_time = PgReloadTime;
	for (int i = 0; i < list_length(numbers) && list_length(databases) < list_length(numbers); i++)
	{
		if (find_database(list_nth_oid(numbers, i)) != NULL)
			continue;
		append_new_in(TopMemoryContext, &databases, Surveyed)->database = list_nth_oid(numbers, i);
		changes++;
	}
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

static bool
is_due_at_once(const Surveyed *surveyed, int64 now_us)
{
	return now_us - surveyed->visited_us >= PROMPT_GAP_US &&
		(has_unseen_work(surveyed) || (surveyed->reasons & SURVEY_FOR_RUNNING_JOBS) != 0 ||
		 surveyed->failing_us != 0);
}

static bool
is_due_at_leisure(const Surveyed *surveyed, int64 now_us)
{
	return surveyed->catalog_read_us != 0 && now_us - surveyed->catalog_read_us >= LEISURE_GAP_US &&
		(has_unseen_catalog(surveyed) || surveyed->reasons != 0);
}

static bool
is_due_in_turn(const Surveyed *surveyed, int64 now_us)
{
	return surveyed->catalog_read_us != 0 && now_us - surveyed->catalog_read_us >= ROUTINE_GAP_US;
}

/*
 * Of the databases that are due, the one that has waited longest, or NULL. Prompt surveys do not
 * read the catalogs, and so must not postpone a database's surveys of the other kinds.
 */
static Surveyed *
choose_database(bool (*is_due) (const Surveyed *surveyed, int64 now_us))
{
	const int64 now_us = node_monotonic_us();
	Surveyed   *chosen = NULL;

	foreach_ptr(Surveyed, surveyed, databases)
	{
		if (now_us < surveyed->retry_us || !is_due(surveyed, now_us))
			continue;
		if (chosen == NULL ||
			(is_due == is_due_at_once ? surveyed->visited_us < chosen->visited_us :
			 surveyed->catalog_read_us < chosen->catalog_read_us))
			chosen = surveyed;
	}
	return chosen;
}

/* ---------- one survey ---------- */

static void
store_survey(DatabaseNumber database, const char *facts, uint64 catalog_news, bool has_failed)
{
	changes += jobworker_value("SELECT 1 WHERE quorum._note_survey($1, $2::jsonb, $3, $4)",
							   SQL_OID(database), SQL_TEXT(facts), SQL_INT8(catalog_news),
							   SQL_BOOL(has_failed)) != NULL;
}

/* The error may quote what not every role may read, so it goes only into the server's log. */
static void
note_failure(Surveyed *surveyed, const char *error)
{
	if (surveyed->failing_us == 0)
		surveyed->failing_us = surveyed->visited_us;
	if (surveyed->is_failure_stored || surveyed->visited_us - surveyed->failing_us < LASTING_US)
		return;
	ereport(LOG, (errmsg("pg_quorum: could not examine the database with OID %u: %s",
						 surveyed->database, error)));
	store_survey(surveyed->database, "{}", 0, true);
	surveyed->is_failure_stored = true;
}

static VisitOutcome
take_survey(Surveyed *surveyed, bool reads_catalog)
{
	MemoryContext caller = CurrentMemoryContext;
	const DatabaseNews news = database_news(surveyed->database);
	const char *extent = reads_catalog ? "catalog" : "work";
	volatile VisitOutcome outcome = VISIT_CLOSED;
	const char *volatile error = "it is locked, or its directory is missing";
	char	   *facts = NULL;

	PG_TRY();
	{
		outcome = database_try_visit(surveyed->database, survey_here, extent, &facts);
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

/* ---------- the chores ---------- */

bool
surveys_plan_prompt(ChoreRun *run)
{
	run->is_busy = false;
	if (databases_are_all() || databases != NIL)
	{
		foreach_ptr(Surveyed, surveyed, databases)
			run->is_busy |= has_unseen_work(surveyed) ||
				(surveyed->reasons & SURVEY_FOR_RUNNING_JOBS) != 0;
		return true;
	}
	surveyed_index = node_applied_index();
	return false;
}

static void
list_databases(void)
{
	static uint64 tidied_at_changes = PG_UINT64_MAX;
	MemoryContext caller = CurrentMemoryContext;
	List	   *numbers;

	jobworker_start_xact();
	numbers = member_may(NEED_JOB) && surveys_are_kept() ? further_databases() : NIL;
	update_databases(numbers);
	job_slots_keep_databases(numbers);
	if (tidied_at_changes != changes && numbers != NIL)
	{
		(void) internal_sql_kept_column("DELETE FROM quorum._survey WHERE database "
										"NOT IN (SELECT quorum._further_databases())");
		tidied_at_changes = changes;
	}
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
}

/* Moves surveys_index() on if no database has work that its survey lacks. */
static void
note_progress(void)
{
	/* A transaction counts its changes before its entry is applied, so the index is read first. */
	const uint64 index = node_applied_index();
	const int64 now_us = node_monotonic_us();

	foreach_ptr(Surveyed, surveyed, databases)
	{
		if (has_unseen_work(surveyed))
			return;
	}
	surveyed_index = index;
	database_news_note_heard(now_us);
}

void
surveys_take_prompt(ChoreRun *run)
{
	const int64 end_us = node_monotonic_us() + ROUND_US;
	Surveyed   *surveyed;

	list_databases();
	while (!run->lacks_slot && node_monotonic_us() < end_us &&
		   (surveyed = choose_database(is_due_at_once)) != NULL)
	{
		const bool	reads_catalog = surveyed->catalog_read_us == 0 || surveyed->failing_us != 0;

		run->lacks_slot = take_survey(surveyed, reads_catalog) == VISIT_NO_SLOT;
	}
	note_progress();
}

bool
surveys_plan_leisure(ChoreRun *run)
{
	return choose_database(is_due_at_leisure) != NULL;
}

void
surveys_take_leisure(ChoreRun *run)
{
	const VisitOutcome outcome = take_survey(choose_database(is_due_at_leisure), true);

	/* A visit that has only waited is no reason to keep the other databases waiting. */
	run->rest_factor = outcome == VISIT_DONE ? run->chore->rest_factor : 0;
	run->lacks_slot = outcome == VISIT_NO_SLOT;
}

bool
surveys_plan_routine(ChoreRun *run)
{
	return choose_database(is_due_in_turn) != NULL;
}

void
surveys_take_routine(ChoreRun *run)
{
	run->lacks_slot = take_survey(choose_database(is_due_in_turn), true) == VISIT_NO_SLOT;
}

/* ---------- for other chores ---------- */

uint64
surveys_changes(void)
{
	return changes;
}

uint64
surveys_index(void)
{
	return surveyed_index;
}

void
surveys_watch(SurveyReason reason, const List *numbers)
{
	foreach_ptr(Surveyed, surveyed, databases)
	{
		surveyed->reasons &= ~reason;
		if (list_member_oid(numbers, surveyed->database))
			surveyed->reasons |= reason;
	}
}
