/*-------------------------------------------------------------------------
 *
 * commit_time.c
 *		See commit_time.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "access/xact.h"
#include "utils/guc.h"
#include "utils/timestamp.h"

#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "rows/store/commit_time.h"

/* The stored time can be up to a second before the last commit, so a shorter gap means nothing. */
#define SUSPICIOUS_GAP_US	(2 * USECS_PER_SEC)

static const TableShape commit_time_shape = {true, {TIMESTAMPTZOID}};

void
commit_time_note(TimestampTz committed)
{
	Datum		value = TimestampTzGetDatum(committed);
	bool		isnull = false;
	Oid			relid;
	Relation	rel;

	/* A table sync commits with the time of its end, which its copy does not reach. */
	if (member_is(MEMBER_SYNCING) || !node_commit_order_begins_second(committed / USECS_PER_SEC))
		return;

	/* The extension may be dropped, also while we wait for the lock. */
	relid = relid_by_name("quorum", "_commit_time");
	if (!OidIsValid(relid) || (rel = try_table_open(relid, RowExclusiveLock)) == NULL)
		return;

	/* A further database keeps only its last row, so that the maintenance worker need not visit it to delete old ones. */
	if (session_in_further_database())
		(void) internal_sql_delete_rows(relid, RowExclusiveLock);

	/* A consumer of logical decoding must not find this row in a client's transaction. */
	heap_insert(own_table_check(rel, &commit_time_shape),
				own_table_form_tuple(rel, 1, &value, &isnull),
				GetCurrentCommandId(true), HEAP_INSERT_NO_LOGICAL, NULL);
	table_close(rel, NoLock);
}

static TimestampTz
parse_time(const char *time)
{
	return DatumGetTimestampTz(DirectFunctionCall3(timestamptz_in, CStringGetDatum(time),
												   ObjectIdGetDatum(InvalidOid), Int32GetDatum(-1)));
}

/* A visitor. A new database may not have the extension yet. */
static char *
query_with_extension(const char *query)
{
	return visit_with_sql("SELECT to_regclass('quorum._commit_time')") != NULL ? visit_with_sql(query) : NULL;
}

/* Of the last commit before that time in any database, as text; NULL if none is known. */
static const char *
last_commit_before(TimestampTz before)
{
	const char *query = psprintf("SELECT to_json(max(committed)) #>> '{}' FROM quorum._commit_time WHERE committed < %s",
								 internal_sql_value("SELECT quote_literal(to_json($1) #>> '{}')", SQL_ARG(TIMESTAMPTZOID, TimestampTzGetDatum(before))));
	const char *last = internal_sql_value(query);

	foreach_oid(database, further_databases())
	{
		const char *there = database_visit(database, query_with_extension, query);

		if (there != NULL && (last == NULL || parse_time(there) > parse_time(last)))
			last = there;
	}
	return last;
}

void
commit_time_require_target(TimestampTz before)
{
	const char *target = GetConfigOption("recovery_target_time", false, false);
	const char *reached;

	if (target[0] == '\0')
		return;
	reached = last_commit_before(before);
	if (reached != NULL && parse_time(target) - parse_time(reached) < SUSPICIOUS_GAP_US)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 reached != NULL ?
			 errmsg("the tables have the cluster's commits only up to %s, but "
					"recovery_target_time is %s", timestamptz_to_str(parse_time(reached)), target) :
			 errmsg("it is not known whether the tables have the cluster's commits up to "
					"recovery_target_time"),
			 errdetail("Unless the cluster was idle, the member of this backup was down or behind "
					   "at that time, and commits are missing."),
			 errhint("Restore the backup again, "
					 "and run \"pg_quorum recover\" before you start the server. "
					 "To accept the tables as they are, remove recovery_target_time from the "
					 "configuration, and restart.")));
}

void
commit_time_report(TimestampTz before)
{
	const char *reached = last_commit_before(before);

	if (reached != NULL)
		ereport(NOTICE,
				(errmsg("the tables have the cluster's commits up to %s", timestamptz_to_str(parse_time(reached))),
				 errdetail("Commits of the second after that time may be there, too.")));
}
