/*-------------------------------------------------------------------------
 *
 * utility.c
 *		Running a utility statement: in a session, or from the log.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "tcop/utility.h"

#include "apply/apply.h"
#include "ddl/ddl_internal.h"
#include "feature.h"
#include "membership/tablesync.h"
#include "node/session.h"
#include "rows/capture.h"
#include "rows/tables.h"

/* The part of ddl_depth that counts users' statements rather than our own. */
static int	user_ddl_depth = 0;

/*
 * Check a table that a utility statement changes. We keep no lock on it: the
 * statement takes its own after checking privileges.
 */
static RelKind
check_target(const RangeVar *name)
{
	Oid			relid = RangeVarGetRelid(name, NoLock, true);
	RelKind		kind;

	if (!OidIsValid(relid))
		return REL_FREE;
	kind = keys_rel_kind_locking(relid);
	mixed_check_target(relid, kind);
	return kind;
}

/* COPY of a table does not pass through ExecutorStart. */
static void
run_copy(Utility *u)
{
	const CopyStmt *stmt = castNode(CopyStmt, u->pstmt->utilityStmt);

	if (stmt->relation == NULL)
	{
		utility_execute(u);
		return;
	}
	tablesync_guard_check_copy(stmt->relation);
	if (stmt->is_from)
	{
		(void) check_target(stmt->relation);
		if (skipped_tables(list_make1(stmt->relation)))
		{
			u->pstmt = skipped_copy_nothing(u->pstmt);
			utility_execute(u);
			return;
		}
	}
	utility_execute(u);
	tablesync_check_snapshot();
}

static void
run_truncate(const Utility *u)
{
	TruncateStmt *stmt = castNode(TruncateStmt, u->pstmt->utilityStmt);
	TruncateScope *scope;
	ListCell   *lc;

	/* Truncating an ordinary table counts as changing it. */
	foreach(lc, stmt->relations)
		(void) check_target(lfirst_node(RangeVar, lc));
	if (skipped_tables(stmt->relations))
		return;
	ddlkeys_note_utility();
	scope = truncate_begin(stmt);
	utility_execute(u);
	truncate_end(scope);
}

static void
run_schema_statement(Utility *u)
{
	DdlPlan		plan;
	bool		known;

	if (ddl_depth == 0 && ddl_is_about_own_trigger(u->pstmt->utilityStmt))
		return;
	memset(&plan, 0, sizeof(plan));
	/* Skip subcommands of a statement already examined, and our own DDL. */
	if (!creating_extension &&
		(ddl_depth == 0 ||
		 (ddl_depth == user_ddl_depth &&
		  (u->context == PROCESS_UTILITY_QUERY || u->context == PROCESS_UTILITY_QUERY_NONATOMIC))))
		ddl_examine(u->pstmt, u->query, u->context == PROCESS_UTILITY_TOPLEVEL, &plan);
	if (plan.kind == DDL_NONE)
	{
		utility_execute(u);
		return;
	}
	if (plan.kind != DDL_MAINTENANCE && plan.kind != DDL_CONCURRENTLY &&
		features_skip_schema(plan.replicated))
		return;
	known = plan.kind != DDL_LOCAL;
	ddl_depth += known;
	user_ddl_depth += known;
	if (plan.kind == DDL_REPLICATED)
		ddl_running = &plan;
	if (!IsA(u->pstmt->utilityStmt, ExplainStmt))
		u->pstmt = plan.pstmt;
	utility_execute(u);
	ddl_running = plan.outer;
	ddl_depth -= known;
	user_ddl_depth -= known;
	plan.commits_next = u->context == PROCESS_UTILITY_TOPLEVEL && !IsTransactionBlock();
	ddl_done(&plan);
	writeset_contents.nested_statements |= plan.sent && u->context != PROCESS_UTILITY_TOPLEVEL;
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

/*
 * Run a statement from the log. The cluster has already accepted it, so it is
 * neither checked nor captured again.
 */
static void
run_applied_statement(Utility *u)
{
	Oid			user;
	int			restrictions;
	char	   *job_objects = NULL;

	GetUserIdAndSecContext(&user, &restrictions);
	u->pstmt = apply_adapt_statement(u->pstmt);
	if (u->pstmt == NULL)
		return;
	ddl_depth++;
	if (ddl_depth == 1)			/* from the log, not from an index worker */
		u->pstmt = indexjob_settle(u->pstmt, u->query, &job_objects);
	if (replication_in_trial())
		u->pstmt = ddltrial_without_rows(u->pstmt, u->query);
	else if (ddl_depth == 1 && indexjob_defer(u->pstmt, u->query))
		u->pstmt = NULL;
	if (u->pstmt != NULL && ddl_depth == 1 && apply_in_user_statement && apply_needs_no_restrictions(u->pstmt->utilityStmt))
		SetUserIdAndSecContext(user, 0);
	if (u->pstmt != NULL)
		utility_execute(u);

	/* We added WITH NO DATA, but SPI still expects a row count. */
	if (u->pstmt != NULL && u->qc != NULL && IsA(u->pstmt->utilityStmt, CreateTableAsStmt))
		SetQueryCompletion(u->qc, CMDTAG_SELECT, 0);
	SetUserIdAndSecContext(user, restrictions);
	indexjob_follow(job_objects);
	ddl_depth--;
	ddlguard_forget_dropped_tables();
	if (u->pstmt == NULL)
		return;
	apply_statement_done(u->pstmt->utilityStmt);
	ddl_note_catalog(u->pstmt->utilityStmt);
}

/* Frequent statements that replication never needs to examine. */
bool
ddl_ignores(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_ExplainStmt:
			return GetCommandLogLevel(stmt) != LOGSTMT_DDL;
		case T_TransactionStmt:
		case T_VariableSetStmt:
		case T_VariableShowStmt:
		case T_FetchStmt:
		case T_ClosePortalStmt:
		case T_DeclareCursorStmt:
		case T_PrepareStmt:
		case T_ExecuteStmt:
		case T_DeallocateStmt:
		case T_DoStmt:
		case T_CallStmt:
		case T_ListenStmt:
		case T_UnlistenStmt:
		case T_NotifyStmt:
		case T_CheckPointStmt:
		case T_DiscardStmt:
		case T_ConstraintsSetStmt:
			return true;
		default:
			return false;
	}
}

static void
run_statement(Utility *u)
{
	Node	   *stmt = u->pstmt->utilityStmt;

	if (replication_is_applying())
		run_applied_statement(u);
	else if (IsA(stmt, CopyStmt))
		run_copy(u);
	else if (IsA(stmt, TruncateStmt))
		run_truncate(u);
	else if (IsA(stmt, LockStmt))
	{
		if (tablesync_skips_lock(castNode(LockStmt, stmt)))
			return;
		ddlkeys_note_utility();
		rowlocks_protect_own_tables(castNode(LockStmt, stmt));
		ddl_lock_for(stmt);
		utility_execute(u);
		rowlocks_lock_table(castNode(LockStmt, stmt));
		tablesync_check_snapshot();
	}
	else if (u->context == PROCESS_UTILITY_SUBCOMMAND)
		utility_execute(u);
	else if (ddl_depth == 0 && node_stopped_index() != 0 && superuser())
		run_repair_statement(u);
	else
		run_schema_statement(u);
}

/* Statements nest. Their state is restored here on error, so that no step needs a PG_TRY block. */
void
ddl_run_utility(Utility *u)
{
	const int	depth = ddl_depth;
	const int	users = user_ddl_depth;
	DdlPlan    *const running = ddl_running;

	PG_TRY();
	{
		run_statement(u);
	}
	PG_CATCH();
	{
		ddl_depth = depth;
		user_ddl_depth = users;
		ddl_running = running;
		PG_RE_THROW();
	}
	PG_END_TRY();
	Assert(ddl_depth == depth);
	Assert(ddl_running == running);
}
