/*-------------------------------------------------------------------------
 *
 * current_catalog.c
 *		A schema statement decides on the cluster's current catalog.
 *
 * Certification refuses a statement that has changed an outdated catalog. But one that
 * finds nothing to do (IF [NOT] EXISTS, GRANT), or fails, is never certified. So each
 * first waits for a read index, as a strong read does.
 *
 * A member that cannot have one runs the statement all the same, since it may turn out to
 * concern temporary objects only. If there was nothing to do, a member that lags raises an error.
 * One without a majority only warns: applications run such statements when they start, and must
 * be able to start then, for their asynchronous tables.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/inval.h"

#include "ddl/statements/statements.h"
#include "node/node.h"
#include "node/writer/writer.h"
#include "settings.h"

#define RECHECK_US		INT64CONST(500000)
#define START_TIMEOUTS	3

/* All that was acknowledged before the client's message of this time is applied here. */
static TimestampTz current_for = 0;

/* An application may send hundreds of statements to a member that has started without a majority. */
static bool has_awaited_start = false;

static bool
is_current(void)
{
	return current_for == GetCurrentStatementStartTimestamp();
}

/* An election, or the start of this member, is worth waiting for. */
static bool
may_get_read_index(int64 begun_us)
{
	MemberState obstacle = member_obstacle(NEED_CURRENT);

	if (obstacle != MEMBER_SEEKING)
		return obstacle == MEMBER_NO_STATE;
	if (node_monotonic_us() - begun_us >= START_TIMEOUTS * INT64CONST(1000) * quorum_election_timeout_ms)
		has_awaited_start = true;
	return !has_awaited_start;
}

void
ddl_await_current_catalog(void)
{
	int64		begun_us = node_monotonic_us();
	int64		deadline_us = quorum_read_timeout_ms == 0 ? PG_INT64_MAX : begun_us + quorum_read_timeout_ms * INT64CONST(1000);
	uint64		index = 0;

	if (is_current() || XactReadOnly || !member_may(NEED_MEMBERSHIP))
		return;
	if (writer_is_here() && writer_has_lease())
	{
		current_for = GetCurrentStatementStartTimestamp();	/* no other member changes the schema */
		return;
	}
	while (may_get_read_index(begun_us) && node_monotonic_us() < deadline_us)
	{
		int64		until_us = Min(deadline_us, node_monotonic_us() + RECHECK_US);

		/* Between distant members this takes long, and asking again would start it over. */
		if (index == 0 && !node_read_index(Min(deadline_us, until_us + quorum_election_timeout_ms * INT64CONST(1000)), &index))
			continue;
		if (node_wait_applied(index, until_us))
		{
			current_for = GetCurrentStatementStartTimestamp();
			AcceptInvalidationMessages();
			return;
		}
		CHECK_FOR_INTERRUPTS();
	}
}

/* DROP ... IF EXISTS often comes before CREATE TEMPORARY, which has to work without a majority. */
static bool
may_mean_temporary(Node *node)
{
	const DropStmt *stmt = (DropStmt *) node;

	if (!IsA(node, DropStmt) || (stmt->removeType != OBJECT_TABLE && stmt->removeType != OBJECT_VIEW &&
								 stmt->removeType != OBJECT_SEQUENCE && stmt->removeType != OBJECT_INDEX))
		return false;
	foreach_ptr(List, function, stmt->objects)
	{
		if (list_length(function) > 1 && strcmp(strVal(linitial(function)), "pg_temp") != 0)
			return false;
	}
	return true;
}

static bool
lacks_majority(void)
{
	return !is_current() && !member_may(NEED_MAJORITY);
}

static bool
is_grant(Node *stmt)
{
	return (IsA(stmt, GrantStmt) && castNode(GrantStmt, stmt)->is_grant) ||
		(IsA(stmt, GrantRoleStmt) && castNode(GrantRoleStmt, stmt)->is_grant);
}

void
ddl_await_cluster(DdlPlan *plan)
{
	const bool	may_skip = ddl_is_conditional(plan) || is_grant(plan->stmt);

	if (!may_skip || member_may(NEED_MAJORITY))
		writer_require();
	ddl_await_current_catalog();
	plan->can_only_skip = may_skip && lacks_majority();
}

/* The WAL does not tell, since it also has a record for each ACCESS EXCLUSIVE lock. */
bool
ddl_has_skipped(const DdlPlan *plan)
{
	if (!plan->can_only_skip && !(plan->replicated && ddl_is_conditional(plan)))
		return false;
	CommandCounterIncrement();
	if (GetCurrentCommandId(false) == plan->first_command)
		return true;

	/* GRANT writes catalog rows even if it changes nothing, and has missed no DDL lock. */
	if (!plan->can_only_skip || IsA(plan->stmt, GrantStmt))
		return false;

	/* Any other statement has missed nothing, and may have concerned temporary objects only. */
	if (plan->relids != NIL || OidIsValid(plan->type) || writer_is_single())
		node_report_no_quorum("", "A schema change needs a majority of the members.");
	return false;
}

/*
 * After a statement that has changed nothing, and before one that would wait for the log without
 * a limit. A REVOKE must not seem to have worked while other members may have the privilege.
 */
void
ddl_require_current_catalog(const DdlPlan *plan)
{
	const bool	revokes = (IsA(plan->stmt, GrantStmt) || IsA(plan->stmt, GrantRoleStmt)) &&
		!is_grant(plan->stmt);
	const bool	passes = may_mean_temporary(plan->stmt) ||
		(plan->route == DDL_REPLICATED && !revokes && lacks_majority());

	if (is_current() || XactReadOnly)
		return;
	if (!passes)
		node_require(NEED_WRITE);
	ereport(passes ? WARNING : ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("%s needs the current schema, and that of this member may be out of date", plan->tag),
			 member_may(NEED_MAJORITY) ? errdetail("It has not applied all of the log within quorum.read_timeout.") : errdetail("The cluster has no quorum."),
			 errhint("Retry on a member for which quorum.health is ok.")));
}
