/*-------------------------------------------------------------------------
 *
 * utility.c
 *		Running a utility statement: in a session, or from the log.
 *
 * run_statement() chooses the way. A statement from the log is adapted and run. A client's
 * statement is examined, run, and then sent (ddl.c has those steps). The statements that PostgreSQL
 * or this extension makes as parts of another are simply run, since the outer one's text stands for
 * them.
 *
 * ddl_depth counts the schema statements that are running, and user_ddl_depth those that came from
 * users. While both are equal, a nested statement comes from a user's function, and not from us.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <sys/resource.h>

#include "access/xact.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "tcop/utility.h"

#include "rows/store/apply.h"
#include "ddl/ddl_internal.h"
#include "ddl/remote/ddl_trial.h"
#include "ddl/object_origin.h"
#include "ddl/other_extensions.h"
#include "ddl/type_oids.h"
#include "feature.h"
#include "lib/monotonic.h"
#include "rows/citus.h"
#include "rows/delivery.h"
#include "rows/writeset_build.h"

/*
 * rows/delivery.c takes a transaction for slow once its index expressions have taken 100 ms. For
 * schema statements the threshold is a second, so only this fraction of their time counts.
 */
#define STATEMENT_DISCOUNT	10

/* The part of ddl_depth that counts users' statements rather than our own. */
static int	user_ddl_depth = 0;

static void
set_running(DdlPlan *plan)
{
	ddl_running = plan;
	ddlrows_scripted = plan != NULL ? &plan->scripted : NULL;
}

/* EXPLAIN ANALYZE is examined as the statement in it. */
static void
plan_explained(DdlPlan *plan)
{
	PlannedStmt *pstmt = copyObject(plan->pstmt);

	pstmt->utilityStmt = castNode(Query, castNode(ExplainStmt, pstmt->utilityStmt)->query)->utilityStmt;
	if (IsA(pstmt->utilityStmt, ExecuteStmt) && node_in_cluster())
		ddl_refuse("EXPLAIN ANALYZE of a prepared SELECT INTO cannot be replicated",
				   "Use EXPLAIN ANALYZE CREATE TABLE ... AS EXECUTE.");
	*plan = ddl_plan(pstmt, plan->query);
	if (!IsA(plan->stmt, CreateTableAsStmt))
		plan->route = DDL_NONE;
}

/* Not for parts of a statement that is examined already, nor for our own DDL. */
static bool
needs_examining(const Utility *u)
{
	if (creating_extension)
		return false;
	return ddl_depth == 0 ||
		(ddl_depth == user_ddl_depth && u->context != PROCESS_UTILITY_TOPLEVEL && !ddl_is_part(u));
}

static bool
is_of_replicated_script(const DdlPlan *plan)
{
	return creating_extension && ddl_running != NULL && ddl_depth == user_ddl_depth && plan->route == DDL_REPLICATED;
}

static int64
cpu_time_us(void)
{
	struct rusage usage;

	(void) getrusage(RUSAGE_SELF, &usage);
	return (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * USECS_PER_SEC + usage.ru_utime.tv_usec + usage.ru_stime.tv_usec;
}

/*
 * Runs the statement, and notes how long it will take on the other members, where a slow one would
 * hold up the apply worker. Our waits for locks are not repeated there, so we count CPU time. But a
 * user's function may sleep there too, so with one we count all the time.
 */
static void
execute_timed(const DdlPlan *plan, const Utility *u)
{
	const int64 begun_us = node_monotonic_us();
	const int64 begun_cpu_us = cpu_time_us();

	type_oids_execute(u);
	writeset_contents.evaluation_us +=
		(plan->calls_functions ? node_monotonic_us() - begun_us : cpu_time_us() - begun_cpu_us) / STATEMENT_DISCOUNT;
}

/* TRUNCATE asks for itself. Maintenance can concern tables that it does not name. */
static List *
indexes_it_may_revive(const DdlPlan *plan)
{
	if (plan->route == DDL_REFRESH || (plan->route == DDL_MAINTENANCE && maintenance_rebuilds_indexes(plan->stmt)))
		return invalid_indexes_anywhere();
	if (plan->route == DDL_REPLICATED && plan->lockmode == AccessExclusiveLock)
		return invalid_indexes_of(list_concat_copy(plan->relids, plan->named));
	return NIL;
}

static void
run_schema_statement(DdlPlan *plan, Utility *u)
{
	bool		explained = IsA(plan->stmt, ExplainStmt);
	DdlPlan    *const followed = ddl_followed;
	List	   *invalid_indexes;
	bool		known;

	if (plan->route == DDL_SKIPPED)
		return;
	if (is_of_replicated_script(plan))
	{
		script_run_statement(plan, u);
		return;
	}
	if (!needs_examining(u))
	{
		type_oids_execute(u);
		return;
	}
	if (explained)
		plan_explained(plan);
	plan->outer = ddl_running;
	if (plan->route != DDL_NONE)
		ddl_examine(plan, u->context == PROCESS_UTILITY_TOPLEVEL);

	/* A transaction that repeats an idempotency key must have no effect. */
	if ((plan->route == DDL_LOCAL || plan->route == DDL_REPLICATED || plan->route == DDL_REFRESH) && features_skip_schema(plan->replicated))
		return;
	if (!explained)
		u->pstmt = plan->pstmt;
	if (plan->route == DDL_REPLICATED)
		u->pstmt = ddl_as_read_now(plan, u->pstmt);
	invalid_indexes = indexes_it_may_revive(plan);
	if (plan->route == DDL_REPLICATED)
		trial_stream_before_statement(plan);

	/*
	 * The object access hook reports to ddl_running. Clear that for a statement that is not
	 * replicated. The outer statement would otherwise be credited with its objects, and might pass
	 * for a temporary one.
	 */
	set_running(plan->route == DDL_REPLICATED ? plan : NULL);
	ddl_followed = plan->issuer != NULL ? plan : NULL;
	midway_begin(plan);
	known = plan->route != DDL_NONE && plan->route != DDL_LOCAL;
	ddl_depth += known;
	user_ddl_depth += known;
	if (plan->route == DDL_MAINTENANCE && !IsA(plan->stmt, RefreshMatViewStmt))
		maintenance_execute(plan, u);
	else if (plan->route == DDL_REPLICATED)
		execute_timed(plan, u);
	else
		type_oids_execute(u);
	set_running(plan->outer);
	ddl_followed = followed;
	ddl_depth -= known;
	user_ddl_depth -= known;
	if (plan->route == DDL_NONE)
		return;

	plan->commits_next = u->context == PROCESS_UTILITY_TOPLEVEL && !IsTransactionBlock();
	ddl_done(plan);
	revived_indexes_send(invalid_indexes);
	if (plan->route == DDL_REPLICATED && plan->sent && u->context != PROCESS_UTILITY_TOPLEVEL)
		delivery_note(FACT_NESTED_STATEMENT);
	if (plan->route == DDL_REPLICATED)
		trial_stream_after_statement(plan);
}

/*
 * A superuser is repairing a member that has stopped applying. The statement
 * takes effect on this server only.
 */
static void
run_repair_statement(Utility *u)
{
	ddl_depth++;
	utility_execute(u);
	ddl_depth--;
	ddlguard_forget_dropped_tables();
	origin_note_local();
}

/* Runs an extension's script under the settings that it had at its origin. */
static void
run_applied_script(Utility *u)
{
	char	   *settings = script_settings_substitute(u->pstmt->utilityStmt);
	char	   *volatile own_search_path = settings != NULL ? script_settings_begin(settings) : NULL;

	PG_TRY();
	{
		utility_execute(u);
	}
	PG_FINALLY();
	{
		if (own_search_path != NULL)
			script_settings_end(own_search_path);
	}
	PG_END_TRY();
}

/*
 * Run a statement from the log. The cluster has already accepted it, so it is
 * neither checked nor captured again.
 */
static void
run_applied_statement(const DdlOps *ops, Utility *u)
{
	bool		from_log = ddl_depth == 0;	/* not a part of one, nor an index
											 * job */
	bool		runs = true;
	bool		was_concurrent = false;
	char	   *job_objects = NULL;
	Oid			user;
	int			restrictions;
	Node	   *stmt;

	Assert(ddl_running == NULL);
	apply_check_nested_statement(u->pstmt->utilityStmt);
	GetUserIdAndSecContext(&user, &restrictions);
	u->pstmt = copyObject(u->pstmt);
	stmt = u->pstmt->utilityStmt;
	trigger_names_restore(stmt);
	if (ops->adapt != NULL && !ops->adapt(stmt))
		return;

	citus_before_applying();
	if (apply_in_user_statement)
		ddl_load_libraries_for(stmt);
	ddl_depth++;
	if (from_log)
		job_objects = indexjob_settle(ops, stmt, u->query);
	if (from_log && ops->make_plain != NULL)
		was_concurrent = ops->make_plain(stmt, true) != NULL;	/* it runs in the transaction
																 * of its entry */
	if (from_log)
		runs = !indexjob_defer(u->pstmt, u->query, was_concurrent);

	/* Lift SECURITY_RESTRICTED_OPERATION where that is safe; it would refuse "SET role" clauses. */
	if (from_log && apply_in_user_statement && ops->unrestricted != NULL && ops->unrestricted(stmt))
		SetUserIdAndSecContext(user, 0);
	if (runs && ops->runs_script)
		run_applied_script(u);
	else if (runs)
		type_oids_execute(u);

	/* We added WITH NO DATA, but SPI still expects a row count. */
	if (u->qc != NULL && IsA(stmt, CreateTableAsStmt) && castNode(CreateTableAsStmt, stmt)->into->skipData)
		SetQueryCompletion(u->qc, CMDTAG_SELECT, 0);
	SetUserIdAndSecContext(user, restrictions);
	indexjob_follow(job_objects);
	ddl_depth--;
	ddlguard_forget_dropped_tables();
	if (runs)
		ddl_note_catalog(stmt);
}

/* Frequent statements that replication never needs to examine. This reads no catalogs of ours. */
bool
ddl_ignores(Node *stmt)
{
	return ddl_ops(stmt)->route == DDL_NONE && ddl_route(stmt) == DDL_NONE;
}

/* We cannot tell what it would do to replicated tables, or whether the other members need it. */
static void
run_unknown_statement(Utility *u)
{
	if (node_in_cluster())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("pg_quorum does not know this kind of statement"),
				 errdetail("It might make the members of the cluster differ."),
				 errhint("Install a version of pg_quorum that supports it.")));
	utility_execute(u);
}

static void
run_statement(Utility *u)
{
	const DdlOps *ops = ddl_ops(u->pstmt->utilityStmt);
	DdlPlan		plan;

	if (replication_is_applying())
	{
		run_applied_statement(ops, u);
		return;
	}
	if (ops->route != DDL_ROWS && ddl_is_part(u))
	{
		utility_execute(u);
		return;
	}
	plan = ddl_plan(u->pstmt, u->query);
	plan.lacks_text = u->lacks_text;
	if (plan.route == DDL_UNKNOWN)
		run_unknown_statement(u);
	else if (plan.route == DDL_ROWS)
		ops->run(&plan, u);
	else if (ddl_depth == 0 && member_is(MEMBER_CANNOT_APPLY) && quorum_replicate_ddl == QUORUM_DDL_OFF && !ddl_forced && superuser())
		run_repair_statement(u);
	else
		run_schema_statement(&plan, u);
}

/* Statements nest. Their state is restored here on error, so that no step needs a PG_TRY block. */
void
ddl_run_utility(Utility *u)
{
	const int	depth = ddl_depth;
	const int	users = user_ddl_depth;
	DdlPlan    *const running = ddl_running;
	DdlPlan    *const followed = ddl_followed;
	const bool	was_midway = ddl_midway != NULL;

	PG_TRY();
	{
		run_statement(u);
	}
	PG_CATCH();
	{
		ddl_depth = depth;
		user_ddl_depth = users;
		set_running(running);
		ddl_followed = followed;
		if (!was_midway)
			midway_end(ddl_midway);
		PG_RE_THROW();
	}
	PG_END_TRY();
	Assert(ddl_depth == depth);
	Assert(ddl_running == running);
}
