/*-------------------------------------------------------------------------
 *
 * sql_probe.c
 *		Reporting that this member cannot connect to another one's SQL port.
 *
 * The comparison of schemas goes on without a member that it cannot connect to,
 * and so does a trial that another member confirms.
 * If the cause is pg_hba.conf or a TLS
 * setting, they would do so forever. No error code tells that from a restart,
 * so we try again: the maintenance worker probes until it gets through to all
 * members that the Raft worker reaches. From the second failure on, the reason
 * is in this member's report, and thus in quorum.health.
 *
 * A schema change that reaches no other member fails, and any member may become the writer.
 * So the worker also probes regularly, as often as the schemas are compared. With further
 * databases it does so in any case, and each time in another one: pg_hba.conf may admit members to
 * the home database only, which might show only at the next rebuild.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "utils/timestamp.h"

#include "node/databases/databases.h"
#include "node/remote/sql_probe.h"
#include "node/shared_state.h"
#include "settings.h"

PG_FUNCTION_INFO_V1(quorum_probe_sql_ports);

#define APPLICATION_NAME	"pg_quorum probe"
#define TIMEOUT_MS			3000
#define LASTING_FAILURES	2
#define MAX_PAUSE_S			10
#define MAX_INTERVAL_S		60

/* In the maintenance worker. */
static int	failures = 0;		/* in a row */
static int	interval_s = 0;		/* short at first, when the members are just finding each other */
static int	next_database = 0;	/* a position among the further databases */

bool
member_is_reachable(uint32 id)
{
	bool		reachable = false;

	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	for (int i = 0; i < node_shared->status.nmembers; i++)
		reachable |= node_shared->status.members[i].id == id && member_is_responsive(&node_shared->status.members[i]);
	LWLockRelease(node_shared->status_lock);
	return reachable;
}

static const char *
first_failure(const MemberAnswer *answers, int nanswers)
{
	for (int i = 0; i < nanswers; i++)
		if (answers[i].rows == NULL && answers[i].sqlstate == ERRCODE_CONNECTION_FAILURE && member_is_reachable(answers[i].node_id))
			return answers[i].message;
	return NULL;
}

void
sql_probe_note(const MemberAnswer *answers, int nanswers)
{
	if (first_failure(answers, nanswers) == NULL)
		return;
	LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
	node_shared->sql_probe_wanted = true;
	LWLockRelease(node_shared->status_lock);
}

bool
sql_probe_plan(ChoreRun *run)
{
	const int	regular_s = databases_are_all() ? interval_s :
		Max(interval_s, quorum_schema_check_interval_s);
	bool		wanted;
	bool		is_due;

	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	wanted = node_shared->sql_probe_wanted;
	LWLockRelease(node_shared->status_lock);
	run->period_ms = (wanted ? Min(failures, MAX_PAUSE_S) : regular_s) * INT64CONST(1000);
	is_due = quorum_schema_check_interval_s > 0 && !node_is_alone() &&
		TimestampDifferenceExceeds(PgStartTime, GetCurrentTimestamp(), regular_s * 1000);
	return wanted || (!member_is(MEMBER_WITNESS) && (databases_are_all() || is_due));
}

/* Probes one further database, and the same again next time if a member refuses it. */
static const char *
further_failure(void)
{
	List	   *databases = member_is(MEMBER_WITNESS) ? NIL : further_databases();
	const char *name = databases != NIL ? get_database_name(list_nth_oid(databases, next_database % list_length(databases))) : NULL;
	int			nmembers;
	const NodeSqlAddress *members = node_sql_addresses(false, &nmembers);

	for (int i = 0; name != NULL && i < nmembers; i++)
	{
		if (members[i].port != 0 && member_refusal(&members[i], name) != NULL)
			return psprintf("pg_hba.conf of member \"%s\" needs \"host all quorum_member ...\": it refuses database \"%s\"", members[i].name, name);
	}
	next_database++;
	return NULL;
}

/*
 * _probe_sql_ports() - the number of failures in a row
 */
Datum
quorum_probe_sql_ports(PG_FUNCTION_ARGS)
{
	int			nanswers;
	MemberAnswer *answers;
	const char *failure;
	const char *shown;

	node_require(NEED_MEMBERSHIP);
	answers = member_query_all_as(APPLICATION_NAME, NIL, "SELECT 1", TIMEOUT_MS, &nanswers);
	member_disconnect_named(APPLICATION_NAME);
	failure = first_failure(answers, nanswers);
	if (failure == NULL)
		failure = further_failure();
	interval_s = Min(Max(2 * interval_s, 1), MAX_INTERVAL_S);
	shown = failure != NULL ? failure : "";
	failures = failure != NULL ? failures + 1 : 0;
	if (failures == LASTING_FAILURES)
		ereport(LOG,
				(errmsg("pg_quorum: %s", failure),
				 errdetail("Schema statements are not tried on that member.")));

	LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
	node_shared->sql_probe_wanted = failure != NULL;
	if (failure == NULL || failures >= LASTING_FAILURES)
		strlcpy(node_shared->sql_failure, shown, pg_mbcliplen(shown, (int) strlen(shown), REPORT_FAILURE_LEN - 1) + 1);
	LWLockRelease(node_shared->status_lock);
	PG_RETURN_INT32(failures);
}

void
sql_probe_fill_report(NodeReport *report)
{
	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	strlcpy(report->sql_failure, node_shared->sql_failure, sizeof(report->sql_failure));
	LWLockRelease(node_shared->status_lock);
}
