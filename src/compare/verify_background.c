/*-------------------------------------------------------------------------
 *
 * verify_background.c
 *		Comparing the members' rows in the background.
 *
 * quorum.verify() reads all rows under one snapshot, which on a large database would hold back
 * VACUUM for hours. Here the same work is cut into small pieces, and paced by quorum.verify_rate:
 *
 *	round	makes all tables due. Each member asks for one soon after its start, and the leader
 *			does every quorum.verify_interval.
 *	pass	goes through one table once, partition by partition and in the order of its key.
 *	step	compares one part of one table (table_part.h) on all members, at one log index and
 *			under a snapshot of its own. It marks a member that differs, as quorum.verify() does.
 *
 * The leader's maintenance worker takes the steps. Each goes to the table that has waited longest,
 * so neither a huge table nor one that fails holds up the others.
 *
 * Requests and progress are entries of the log, and every member keeps them in quorum._comparison
 * (26_background.sql). A new leader therefore goes on where the last one has stopped. All other
 * state only paces the maintenance worker.
 *
 * Each further database has its own quorum._comparison, and begins a round when it finds that home
 * has begun one. The maintenance worker visits it for each step.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "access/table.h"
#include "catalog/pg_class.h"
#include "fmgr.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "node/databases/surveyed.h"
#include "compare/schema_check.h"
#include "compare/verify.h"
#include "compare/verify_background.h"
#include "node/node.h"
#include "node/status.h"
#include "node/version.h"
#include "rows/internal_entry.h"

PG_FUNCTION_INFO_V1(quorum_request_comparison);
PG_FUNCTION_INFO_V1(quorum_compare_next_part);

#define START_DELAY_MS		10000	/* a starting server has other work */
#define IDLE_MS				2000
#define ABSENCE_US			(30 * USECS_PER_SEC)	/* see members_to_compare() */
#define MAX_LAG_US			(2 * USECS_PER_SEC)
#define POLL_MS				10
#define COPIES_MS			1000

/* The size of a step. It holds a snapshot and a lock, and pauses applying for a round trip. */
#define STEPS_PER_SECOND	2
#define MIN_STEP_BYTES		(INT64CONST(64) * 1024)
#define MAX_STEP_BYTES		(INT64CONST(4) * 1024 * 1024)
#define FIRST_STEP_ROWS		256
#define MAX_STEP_ROWS		200000
#define MAX_STEP_GROWTH		8

/* What cannot be divided is read at once, if it has no more than the rate allows in this time. */
#define UNDIVIDED_SECONDS	60

/* While clients commit this often, the comparison keeps to a share of the processors, which grows with a higher rate. */
#define BUSY_ENTRIES_PER_S	50
#define BUSY_SHARE			0.005
#define BUSY_SHARE_RATE_KB	8192
#define STEP_OVERHEAD_US	6000	/* of processor time, beside reading rows */

/*
 * A visit for a small table is all overhead, so the pause after it is several times as long. A visit
 * that takes more than MAX_VISIT_US has mostly waited, and that time does not count.
 */
#define VISIT_REST_FACTOR	10
#define MAX_VISIT_US		INT64CONST(50000)

/* A row of quorum._next_comparison(), and what the step makes of it. */
typedef struct ComparisonStep
{
	uint32		table_id;		/* as in quorum._comparison; 0: the large objects */
	Oid			relid;			/* of the partition, view or table; invalid: none is left */
	char	   *name;			/* of that relation */
	char	   *next_name;		/* of the one that follows it in this table, or NULL */
	int64		size;			/* of that relation, in bytes */
	int			rows;			/* how many a range should have */
	List	   *members;		/* the names of those that are asked */
	TablePart	part;
	PartOutcome outcome;
	char	   *omission;		/* why the relation is left out, or NULL */
} ComparisonStep;

/*
 * This is in shared memory because a step in a further database has a process of its own. The
 * maintenance worker waits for that process, so no lock is needed. A crash leaves nothing.
 */
typedef struct ComparisonPace
{
	int64		asked_us;		/* when the maintenance worker has last asked for a step */
	int64		pause_ms;		/* from the end of the last step to the next */
	uint64		awaited_index;	/* our last entry; the next step reads its effect */
	int64		looked_us;		/* these two are for cluster_is_busy() */
	uint64		looked_index;
	int64		incomplete_since_us;	/* for members_to_compare() */
} ComparisonPace;

static ComparisonPace *pace = NULL;
static bool has_requested = false;	/* a round, since this process began */

void
verify_background_shmem_init(void)
{
	(void) shared_part(&pace, "pg_quorum comparison", sizeof(ComparisonPace));
}

static int64
bytes_per_second(void)
{
	return (int64) quorum_verify_rate_kb * 1024;
}

/* ---------- pace ---------- */

/*
 * Have clients committed much since the last call? A few of the entries are the comparison's own,
 * and must not make an idle cluster look busy.
 */
static bool
cluster_is_busy(void)
{
	const int	own_entries = 4;
	int64		now_us = node_monotonic_us();
	int64		entries = (int64) (node_applied_index() - pace->looked_index) - own_entries;
	bool		is_busy = pace->looked_us != 0 && entries * USECS_PER_SEC > BUSY_ENTRIES_PER_S * (now_us - pace->looked_us);

	pace->looked_us = now_us;
	pace->looked_index = node_applied_index();
	return is_busy;
}

/*
 * The time from the beginning of this step to that of the next. It keeps the bytes that are read
 * within quorum.verify_rate. While clients are busy, it also keeps the processor time within its
 * share, because rows that are in memory cost little else.
 */
static int64
price_of_step_us(const PartOutcome *outcome)
{
	double		seconds = (double) Max(outcome->bytes, MIN_STEP_BYTES) / (double) bytes_per_second();
	double		processors = (double) Max(sysconf(_SC_NPROCESSORS_ONLN), 1);
	double		share = processors * BUSY_SHARE * Max(quorum_verify_rate_kb, BUSY_SHARE_RATE_KB) / BUSY_SHARE_RATE_KB;
	double		by_processor_us = cluster_is_busy() ? (double) (outcome->cpu_us + STEP_OVERHEAD_US) / share : 0;

	return (int64) Max(seconds * USECS_PER_SEC, by_processor_us);
}

/*
 * The number of rows that would have given the last range the right size. That range may be
 * untypical, as when most of its rows were dead, so the number grows by a limited factor.
 */
static int
rows_of_next_range(const ComparisonStep *step)
{
	int64		wanted_bytes = Min(Max(bytes_per_second() / STEPS_PER_SECOND, MIN_STEP_BYTES), MAX_STEP_BYTES);
	int64		rows = step->rows * wanted_bytes / Max(step->outcome.bytes, 1);

	return (int) Max(Min(rows, Min((int64) step->rows * MAX_STEP_GROWTH, MAX_STEP_ROWS)), 1);
}

/* ---------- who takes part ---------- */

/*
 * A step waits until each member has reached its log index, so it asks only members that will do so
 * promptly.
 */
static bool
keeps_up(const NodeMemberStatus *member)
{
	return member->reachable && member->stopped_index == 0 && member->report.copy_phase[0] == '\0' &&
		!member->is_behind && member->lag_us < MAX_LAG_US;
}

/*
 * The names of the members that a step should ask, or NIL if it has to wait. If only two members
 * are compared and they differ, neither has a majority, and both are marked. A member that restarts
 * or lags is soon back to decide that, so we wait for ABSENCE_US before we do without it.
 */
static List *
members_to_compare(void)
{
	NodeStatus *status = node_status();
	List	   *names = NIL;
	bool		is_complete = true;

	foreach_member(member, status)
	{
		if (node_names_witness(member->name))
			continue;
		if (keeps_up(member))
			names = lappend(names, member->name);
		else
			is_complete = false;
	}
	if (is_complete)
		pace->incomplete_since_us = 0;
	else if (pace->incomplete_since_us == 0)
		pace->incomplete_since_us = node_monotonic_us();
	if (!is_complete && node_monotonic_us() < pace->incomplete_since_us + ABSENCE_US)
		return NIL;
	return list_length(names) >= 2 ? names : NIL;
}

/* ---------- a step ---------- */

/* Fills in the table and the place at which its pass goes on. Returns false if no table is due. */
static bool
choose_step(ComparisonStep *step)
{
	List	   *rows = internal_sql_rows("SELECT table_id, relid, name, next_name, is_partition, "
										 "key, next_key, range_rows "
										 "FROM quorum._next_comparison()");
	char	  **row;

	if (rows == NIL)
		return false;
	row = linitial(rows);
	step->table_id = (uint32) strtoul(row[0], NULL, 10);
	step->relid = atooid(row[1]);
	step->name = row[2];
	step->next_name = row[3];
	step->part.partition = row[4][0] == 't' ? step->name : NULL;
	step->part.key = row[5];
	step->part.low = row[6];
	step->rows = step->part.low != NULL ? pg_strtoint32(row[7]) : FIRST_STEP_ROWS;
	return true;
}

/*
 * Sets the size of the relation, its key, and the end of the range. The caller rolls our
 * subtransaction back, so that we hold no lock on the relation while the members are asked.
 */
static void
measure_part(void *arg)
{
	ComparisonStep *step = arg;
	Relation	rel = table_open(step->relid, AccessShareLock);
	const char *former_key = step->part.key;
	SavedRole	saved;

	step->size = DatumGetInt64(DirectFunctionCall1(pg_table_size, ObjectIdGetDatum(step->relid)));

	/* Reading, comparing and printing keys can run functions of the table's owner. */
	user_code_begin(&saved, rel->rd_rel->relowner);
	fix_text_forms();
	step->part.key = rel->rd_rel->relkind == RELKIND_RELATION && step->table_id != 0 ? part_key(rel) : NULL;

	/* If the table has got another key since the last step, the saved place means nothing. */
	if (step->part.key == NULL || former_key == NULL || strcmp(step->part.key, former_key) != 0)
		step->part.low = NULL;

	/*
	 * A small table is read whole, without its index. Only a step that has compared all of a table
	 * can clear a mark.
	 */
	if (step->part.low == NULL && step->size <= MIN_STEP_BYTES)
		step->part.key = NULL;
	if (step->part.key != NULL)
		step->part.high = part_find_end(rel, step->part.low, step->rows);
	user_code_end(&saved);
	table_close(rel, NoLock);
}

/*
 * Compares a whole relation in one step, or leaves it out if its snapshot would be held for too
 * long. `reason` says why the relation cannot be divided. Large objects and materialized views have
 * comparisons of their own.
 */
static void
compare_undivided(ComparisonStep *step, const char *reason)
{
	step->part.key = step->part.low = step->part.high = NULL;
	if (step->size > bytes_per_second() * UNDIVIDED_SECONDS)
		step->omission = psprintf("%s is too large for one snapshot, and %s", step->name, reason);
	else if (step->table_id == 0 || get_rel_relkind(step->relid) == RELKIND_MATVIEW)
	{
		int64		began_us = node_monotonic_us();

		step->outcome.problem = internal_sql_value("SELECT quorum._compare_undivided($1)", SQL_OID(step->relid));
		step->outcome.bytes = step->size;

		/*
		 * This comparison reports no processor time, so the time that has passed stands in. For a
		 * small relation that time is mostly round trips, and is not counted.
		 */
		step->outcome.cpu_us = step->size > MIN_STEP_BYTES ? node_monotonic_us() - began_us : 0;
	}
	else
		verify_part(step->table_id, step->relid, &step->part, step->members, &step->outcome);
}

static void
compare_part(void *arg)
{
	ComparisonStep *step = arg;
	ErrorData  *error = subxact_try_and_undo(measure_part, step);

	/* The saved key may no longer fit the column's type. The relation then begins again. */
	if (error != NULL)
	{
		step->outcome.problem = error->message;
		step->part.low = NULL;
	}
	else if (step->part.key == NULL)
		compare_undivided(step, "has no key that divides it");
	else
	{
		verify_part(step->table_id, step->relid, &step->part, step->members, &step->outcome);

		/*
		 * The same bounds may enclose other rows on each member. A whole relation needs no bounds.
		 */
		if (step->outcome.order_is_doubtful)
			compare_undivided(step, "the members may sort its key differently");
	}
}

static char *
time_literal(void)
{
	return psprintf("to_timestamp(%.6f)",
					(double) (GetCurrentTimestamp() - SetEpochTimestamp()) / USECS_PER_SEC);
}

/*
 * Sends all members the place at which the table's next step begins. A step that has failed is
 * repeated. One that has reached the end of its relation is followed by the next partition, or else
 * ends the pass.
 */
static void
submit_progress(const ComparisonStep *step)
{
	bool		failed = step->outcome.problem != NULL;
	const char *next_key = failed ? step->part.low : step->part.high;
	const char *next_name = failed || next_key != NULL ? step->name : step->next_name;

	pace->awaited_index = logentry_submit(log_command(LOG_NOTE_COMPARISON, "%u, %s, %s, %s, %s, %d, " INT64_FORMAT ", %s, %s",
												step->table_id, time_literal(), verify_literal(next_name),
												verify_literal(step->part.key), verify_literal(next_key),
												failed ? step->rows : rows_of_next_range(step),
												failed ? 0 : step->outcome.rows,
												verify_literal(step->outcome.problem), verify_literal(step->omission)));
}

static void
submit_request(const char *time)
{
	pace->awaited_index = logentry_submit(log_command(LOG_BEGIN_COMPARISON, "%s", time));
}

static void
follow_round(Datum home_round)
{
	const char *time = internal_sql_value("SELECT quote_literal(to_json($1) #>> '{}') WHERE NOT EXISTS "
										  "(SELECT FROM quorum._comparison WHERE table_id = 0 AND requested_at = $1)",
										  SQL_ARG(TIMESTAMPTZOID, home_round));

	if (time != NULL)
		submit_request(psprintf("%s::timestamptz", time));
}

/*
 * _request_comparison() - after this member's start, makes all tables due. Its files may have been
 * damaged or replaced while it was down. The maintenance worker needs a number as the result of
 * this function and the next, and ignores it.
 */
Datum
quorum_request_comparison(PG_FUNCTION_ARGS)
{
	node_require(NEED_STORAGE);
	if (list_length(internal_sql_column("SELECT node_id FROM quorum._member_traits() WHERE kind <> 'witness'")) > 1)
	{
		submit_request(time_literal());
		has_requested = true;
	}
	PG_RETURN_INT32(0);
}

/*
 * _compare_next_part(home_round) - takes a step, or begins a round, if one is due. The argument is
 * for a further database, and says when home's last round was requested.
 */
Datum
quorum_compare_next_part(PG_FUNCTION_ARGS)
{
	int64		began_us = node_monotonic_us();
	ComparisonStep step = {0};
	int64		price_us;
	ErrorData  *error;

	node_require(NEED_STORAGE);
	step.members = members_to_compare();
	if (step.members == NIL || quorum_verify_rate_kb == 0)
		PG_RETURN_INT32(0);

	/* A table whose steps keep failing must not keep the other tables from their next round. */
	if (!PG_ARGISNULL(0))
		follow_round(PG_GETARG_DATUM(0));
	else if (internal_sql_value("SELECT 1 WHERE quorum._comparison_round_is_due()") != NULL)
		submit_request(time_literal());
	if (!choose_step(&step))
		PG_RETURN_INT32(0);
	WAIT_POINT_FOR("background-step", "%s", step.name != NULL ? step.name : "");

	/*
	 * No relation is left if the table has no partitions, or its last ones were dropped during the
	 * pass. The step then only ends the pass, and needs no pause.
	 */
	error = OidIsValid(step.relid) ? subxact_run(compare_part, &step, true) : NULL;

	/*
	 * An error is recorded as a failed step of this table. If it escaped, no progress would be
	 * noted, and the same table would be chosen again and again as the one that has waited longest.
	 */
	if (error != NULL)
		step.outcome.problem = error->message;
	submit_progress(&step);
	price_us = OidIsValid(step.relid) ? price_of_step_us(&step.outcome) : 0;
	if (!session_in_home_database() && step.outcome.bytes < MIN_STEP_BYTES)
		price_us = Max(price_us, VISIT_REST_FACTOR *
					   Min(node_monotonic_us() - pace->asked_us, MAX_VISIT_US));
	price_us -= node_monotonic_us() - began_us;
	pace->pause_ms = Max(price_us / 1000, 1);
	PG_RETURN_INT32(1);
}

/* ---------- the chore ---------- */

/*
 * Home and the further databases alternate in being asked first. A further database stays chosen
 * for both orders, or every second one would never be asked while home has work.
 */
static const char *
next_step_query(uint64 count)
{
	static const char at_home[] = "quorum._compare_next_part()";
	const bool	home_is_first = count % 2 == 0;
	const char *elsewhere;

	if (!surveys_are_kept())
		return psprintf("SELECT %s", at_home);
	elsewhere = surveyed_visit((uint32) (count / 2),
							   "database IN (TABLE quorum._database_to_compare)",
							   "(SELECT format('SELECT quorum._compare_next_part(%L)', to_json(requested_at) #>> '{}') "
							   "FROM quorum._comparison WHERE table_id = 0)");
	return psprintf("SELECT CASE WHEN %s > 0 THEN 1 ELSE %s END", home_is_first ? at_home : elsewhere, home_is_first ? elsewhere : at_home);
}

bool
verify_background_plan(ChoreRun *run)
{
	static int	paced_at_rate = 0;

	/* A pause that was worked out for a low rate can be very long. */
	if (paced_at_rate != quorum_verify_rate_kb)
		pace->pause_ms = POLL_MS;
	paced_at_rate = quorum_verify_rate_kb;
	run->period_ms = run->count > 0 ? pace->pause_ms :
		Min(START_DELAY_MS, quorum_verify_interval_s * INT64CONST(1000));

	/* Any member makes its one request. After that only the leader has anything to do. */
	return quorum_verify_rate_kb != 0 && (!has_requested || member_leads());
}

void
verify_background_step(ChoreRun *run)
{
	static uint64 steps = 0;

	/* Until our last entry is applied, quorum._comparison would give us the same step again. */
	pace->pause_ms = POLL_MS;
	if (node_applied_index() < pace->awaited_index)
		return;

	/* This pause holds if there is nothing to do, or after an error. A step sets its own. */
	pace->pause_ms = IDLE_MS;
	pace->asked_us = node_monotonic_us();
	(void) chore_sql(run, has_requested ? next_step_query(steps++) :
					 "SELECT quorum._request_comparison()");
}

/* ---------- this member's copies ---------- */

/*
 * Compares what this member has copied (copy/unverified.h). A copy changes the applied index, so
 * an idle chore is soon due after one. The older doubts of further databases are left to
 * schema_check_further_findings().
 */
void
verify_copies(ChoreRun *run)
{
	const char *visit = surveyed_visit((uint32) run->count,
									   "database IN (TABLE quorum._database_to_confirm)",
									   "'SELECT quorum._compare_copies()'");
	uint64		tried = 0;

	WAIT_POINT("copies-compared");
	(void) chore_sql(run, SCHEMA_COPIES_QUERY);
	if (published_cluster_version() >= PGQ_V1_4 && !member_is(MEMBER_WITNESS))
	{
		tried = chore_sql(run, "SELECT quorum._compare_copies()");
		if (surveys_are_kept())
			tried += chore_sql(run, psprintf("SELECT %s", visit));
	}
	run->period_ms = tried > 0 ? POLL_MS : COPIES_MS;
	run->idle_ms = SCHEMA_RECHECK_MS;
	run->is_idle = tried == 0;
}
