/*-------------------------------------------------------------------------
 *
 * schema_check.c
 *		Checking that all members have the same objects.
 *
 * Each member lists its objects with their digests (23_schema_objects.sql),
 * and the listings are compared in SQL (25_schema_check.sql). That happens
 *
 *	- at the end of a table sync, against the source's snapshot. A difference
 *	  fails the attempt, so the member does not serve (copy/tablesync_check.c);
 *	- in quorum.verify(), after a repair and periodically, among all members.
 *	  Differences are sent to each of them, and show in quorum.health.
 *
 * The leader makes the periodic check. A member that is known to differ makes
 * its own more often, so that its finding goes soon after the repair. So does
 * one with an invalid unique index, so that the others learn of it. A table
 * sync clears the findings only on its own member, so the others ask whether
 * theirs still hold. Nothing enters the log while the members agree.
 *
 * The further databases are compared one after the other, in the periodic check
 * and in those that follow a finding.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "executor/spi.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"

#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/result_row.h"
#include "rows/cluster_query.h"
#include "compare/schema_check.h"
#include "node/remote/sql_probe.h"
#include "node/status.h"
#include "node/version.h"

PG_FUNCTION_INFO_V1(quorum_ask_members);

#define APPLICATION_NAME	"pg_quorum schema check"
#define ANSWER_TIMEOUT_MS	60000
#define MAX_INTERVALS		5
#define VERIFY_COLUMNS		8

/* In the maintenance worker: the number of further databases at the last periodic check. */
static int64 further_count = 1;

static bool
has_our_version(const char *name)
{
	NodeStatus *status = node_status();
	bool		same = strcmp(name, quorum_node_name) == 0;

	foreach_member(member, status)
		same |= strcmp(member->name, name) == 0 &&
			member->report.catalog_version == published_catalog_version();
	pfree(status);
	return same;
}

/*
 * _ask_members(node_names, query, at_one_index) - runs the query on those members, and returns the
 * first value of each answer.
 */
Datum
quorum_ask_members(PG_FUNCTION_ARGS)
{
	ArrayIterator iterator = array_create_iterator(PG_GETARG_ARRAYTYPE_P(0), 0, NULL);
	char	   *query = text_to_cstring(PG_GETARG_TEXT_PP(1));
	List	   *names = NIL;
	Datum		name;
	bool		isnull;
	uint64		index = 0;
	MemberAnswer *answers;
	int			nanswers;

	node_require(NEED_MEMBERSHIP);
	InitMaterializedSRF(fcinfo, 0);

	/*
	 * Witnesses have no schema, and the digests of another version mean something else. If fewer
	 * than two members are left, there is nothing to compare.
	 */
	while (array_iterate(iterator, &name, &isnull))
		if (!isnull && has_our_version(TextDatumGetCString(name)) &&
			!node_names_witness(TextDatumGetCString(name)))
			names = lappend(names, TextDatumGetCString(name));
	if (list_length(names) < 2)
		return (Datum) 0;

	/* The periodic comparison must not have a report canceled that keeps a member behind. */
	if (PG_GETARG_BOOL(2) && MyProcPort == NULL)
		answers = cluster_query_in_background(names, query, NIL, &index, &nanswers);
	else if (PG_GETARG_BOOL(2))
		answers = cluster_query_among(names, query, NIL, ANSWER_TIMEOUT_MS, &index, &nanswers);
	else
	{
		answers = member_query_cluster(APPLICATION_NAME, names, query, ANSWER_TIMEOUT_MS,
									   &nanswers);
		member_disconnect_named(APPLICATION_NAME);
	}
	sql_probe_note(answers, nanswers);
	for (int i = 0; i < nanswers; i++)
	{
		const MemberRows *rows = answers[i].rows;
		const char *value = rows != NULL && rows->n > 0 ? member_value(rows, 0, 0) : NULL;
		const char *failure = rows == NULL ? answers[i].message : NULL;

		result_add(fcinfo, SQL_INT8(answers[i].node_id), SQL_TEXT(answers[i].node_name),
				   SQL_NULL_IF(index == 0, SQL_INT8(index)),
				   SQL_NULL_IF(value == NULL, SQL_TEXT(value)),
				   SQL_NULL_IF(failure == NULL, SQL_TEXT(failure)));
	}
	return (Datum) 0;
}

/* ---------- quorum.verify() ---------- */

/* There is no digest in these rows: one of a password or an option would help to guess it. */
void
schema_check_verify(ReturnSetInfo *result)
{
	SavedRole	saved;
	const char *first = NULL;

	internal_sql_begin(&saved);
	internal_sql_execute("SELECT coalesce(object, 'schema'), node_name, "
						 "CASE WHEN object IS NOT NULL THEN false END, log_index, "
						 "NULL::bigint, NULL::text, NULL::text[], concat(object || ' ', problem) "
						 "FROM quorum._compare_schemas()");
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		if (result != NULL)
			tuplestore_puttuple(result->setResult, SPI_tuptable->vals[i]);

		/* A row with a verdict is a difference; the warning names the first. */
		if (first == NULL && internal_sql_text(i, 3) != NULL)
			first = psprintf("On member \"%s\", %s.", internal_sql_text(i, 2),
							 internal_sql_text(i, VERIFY_COLUMNS));
	}
	if (first != NULL)
		ereport(WARNING,
				(errmsg("the schema is not the same on all members"),
				 errdetail_internal("%s", first),
				 errhint("See quorum.health.")));
	internal_sql_end(&saved);
}

/* ---------- periodically ---------- */

/* A check that takes long is made less often, within limits. */
bool
schema_check_plan(ChoreRun *run)
{
	run->period_ms = quorum_schema_check_interval_s * INT64CONST(1000);
	run->max_rest_ms = MAX_INTERVALS * run->period_ms;
	return run->period_ms != 0;
}

/* Each further database is due once in an interval. */
bool
schema_check_plan_further(ChoreRun *run)
{
	const bool	is_on = schema_check_plan(run);

	run->period_ms /= further_count;
	return is_on;
}

bool
schema_check_plan_recheck(ChoreRun *run)
{
	const bool	is_on = schema_check_plan(run);

	run->period_ms = Min(run->period_ms, SCHEMA_RECHECK_MS);
	return is_on;
}

void
schema_check_further(ChoreRun *run)
{
	const List *numbers = jobworker_column("SELECT quorum._further_databases()");

	further_count = Max(list_length(numbers), 1);
	(void) chore_sql(run, SCHEMA_CHECK_QUERY);
}

/* In a further database, one visit makes all the checks that depend on a finding. */
void
schema_check_further_findings(ChoreRun *run)
{
	(void) chore_sql(run, quorum_schema_check_interval_s == 0 ?
					 SCHEMA_COPIES_QUERY "; " SCHEMA_OUTDATED_QUERY :
					 SCHEMA_COPIES_QUERY "; " SCHEMA_OUTDATED_QUERY "; " SCHEMA_RECHECK_QUERY);
}
