/*-------------------------------------------------------------------------
 *
 * hooks.c
 *		All PostgreSQL hooks and callbacks of pg_quorum, and their call order.
 *
 * Each hook, transaction callback and invalidation callback is installed once,
 * here, as a function that calls the interested modules in turn. Where the
 * order matters, a comment says why. A module of the kernel that needs an event
 * adds a call to that function, and a feature sets a member of its Feature.
 * Neither installs a hook of its own, because the order would then depend on
 * the order of registration. The steps that end a transaction are in src/xact.
 *
 * The exception is before_shmem_exit callbacks, which stay with the state they
 * clean up.
 *
 * These hooks run for every statement, so the path for statements that touch
 * no replicated table is kept short: a plan without result relations and row
 * marks needs no work, and any other costs one hash lookup per relation. The
 * commit of a plain read (xact_state/plain_read.h) calls no module but src/replay.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_database.h"
#include "catalog/pg_sequence.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/plannodes.h"
#include "optimizer/planner.h"
#include "parser/analyze.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/resowner.h"
#include "utils/syscache.h"

#include "databases/database_statements.h"
#include "lib/spare_workers.h"
#include "compare/verify_background.h"
#include "node/databases/apply_turn.h"
#include "node/databases/database_news.h"
#include "node/databases/databases.h"
#include "node/remote/member_conn.h"
#include "node/version.h"
#include "rows/store/apply_handover.h"
#include "rows/store/apply.h"
#include "rows/locks/ddl_lock.h"
#include "ddl/object_origin.h"
#include "ddl/other_extensions.h"
#include "ddl/type_oids.h"
#include "feature.h"
#include "lib/background_job.h"
#include "lib/own_tables_upgrade.h"
#include "lib/own_views.h"
#include "repair/heal.h"
#include "cluster/leave_cluster.h"
#include "cluster/log_secrets.h"
#include "repair/repair.h"
#include "compare/result_check.h"
#include "rows/loading/tablesync_guard.h"
#include "rows/loading/tablesync_stale.h"
#include "node/apply_conflict.h"
#include "node/listeners.h"
#include "node/preload_guard.h"
#include "node/remote/member_role.h"
#include "node/starting.h"
#include "node/stats.h"
#include "node/prepared_state.h"
#include "pg/hba_rules.h"
#include "pg/own_certificate.h"
#include "prepared/prepared.h"
#include "replay/replay.h"
#include "rows/capture.h"
#include "rows/key_history.h"
#include "rows/large/large_object.h"
#include "rows/large/large_xact.h"
#include "pg/client_socket.h"
#include "pg/closed_database.h"
#include "pg/hidden_indexes.h"
#include "pg/read_only_line.h"
#include "pg/slot_decoding.h"
#include "pg/snapshot_swap.h"
#include "node/node.h"
#include "node/plan_basis.h"
#include "rows/locks/row_window.h"
#include "rows/schema_log.h"
#include "rows/session.h"
#include "rows/own_relations.h"
#include "rows/tables.h"
#include "rows/tally.h"
#include "rows/uncaptured.h"
#include "node/clock/clock_shmem.h"
#include "node/clock/watermark.h"
#include "node/unsent.h"
#include "node/writer/session_errors.h"
#include "node/writer/writer.h"
#include "node/writer/writer_fitness.h"
#include "compat.h"
#include "ddl/ddl.h"
#include "hooks.h"
#include "xact_state/plain_read.h"
#include "lib/process_frame.h"
#include "lib/replace_calls.h"
#include "lib/user_code.h"
#include "copy/tablesync.h"
#include "rows/cover.h"
#include "rows/serializable/serializable.h"
#include "xact/xact.h"

static shmem_request_hook_type prev_shmem_request = NULL;
static shmem_startup_hook_type prev_shmem_startup = NULL;
static ClientAuthentication_hook_type prev_client_authentication = NULL;
static openssl_tls_init_hook_typ prev_tls_init = NULL;
static post_parse_analyze_hook_type prev_post_parse_analyze = NULL;
static planner_hook_type prev_planner = NULL;
static needs_fmgr_hook_type prev_needs_fmgr = NULL;
static fmgr_hook_type prev_fmgr = NULL;
static ExecutorCheckPerms_hook_type prev_check_permissions = NULL;
static ExecutorStart_hook_type prev_executor_start = NULL;
static ExecutorRun_hook_type prev_executor_run = NULL;
static ProcessUtility_hook_type prev_process_utility = NULL;
static object_access_hook_type prev_object_access = NULL;
static emit_log_hook_type prev_emit_log = NULL;
static bool awaits_tls_init = false;

#define INSTALL(hook, saved, function) (saved = hook, hook = function)

/* ---------- shared memory ---------- */

/* Runs twice: see lib/shared_part.h. */
static void
shared_parts(void)
{
	node_shmem_init();
	clock_shmem_init();
	databases_shmem_init();
	database_news_shmem_init();
	spare_workers_shmem_init();
	apply_turn_shmem_init();
	writer_shmem_init();
	writer_clients_shmem_init();
	writer_fitness_shmem_init();
	session_errors_shmem_init();
	listeners_shmem_init();
	notify_shmem_init();
	stats_shmem_init();
	repair_shmem_init();
	heal_shmem_init();
	verify_background_shmem_init();
	conflict_shmem_init();
	key_history_shmem_init();
	large_xact_shmem_init();
	claim_shmem_init();
	cover_shmem_init();
	recertify_shmem_init();
	apply_shmem_init();
	handover_shmem_init();
	ddl_lock_shmem_init();
	schema_log_shmem_init();
	tablesync_shmem_init();
	prepared_shmem_init();
	watermark_shmem_init();
	unsent_shmem_init();
	replay_shmem_init();
	FEATURES_CALL(shmem_init);
}

/* The postmaster is about to load its certificate, at its start or at a reload. */
static void
tls_init(SSL_CTX *context, bool is_server_start)
{
	awaits_tls_init = false;
	own_certificate_choose();
	hba_rules_reload(context, ssl_setting_is_on(), MEMBER_ROLE);
	prev_tls_init(context, is_server_start);
}

static void
shmem_request(void)
{
	/*
	 * A later library has taken that hook without calling ours, as PostgreSQL's
	 * example of it does.
	 */
	if (awaits_tls_init)
		INSTALL(openssl_tls_init_hook, prev_tls_init, tls_init);
	if (prev_shmem_request)
		prev_shmem_request();
	shared_parts();
}

static void
shmem_startup(void)
{
	if (prev_shmem_startup)
		prev_shmem_startup();
	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	shared_parts();
	LWLockRelease(AddinShmemInitLock);
}

/* ---------- connections ---------- */

/* This comes before the settings of the database and the role are read. */
static void
client_authentication(Port *port, int status)
{
	if (prev_client_authentication)
		prev_client_authentication(port, status);
	if (strcmp(port->user_name, MEMBER_ROLE) != 0)
		node_explain_login(port, status);
	else if (status == STATUS_OK)
		hba_rules_demand_scram(port);	/* or the other member could not bind the channel */
	if (status != STATUS_OK)
		return;
	if (am_db_walsender)
		slot_decoding_watch_client();
	conflict_install_handlers();
	frame_client_authenticated(port, MEMBER_ROLE);
	if (!frame_active)
		node_admit_client(port->database_name);
	else if (databases_are_all())
		closed_database_enter(port->database_name); /* other members copy and compare templates, too */
}

/* ---------- queries ---------- */

/*
 * Is this a transaction in a replicated database, with the extension
 * installed? Parallel workers never take part.
 */
static bool
extension_is_active(void)
{
	return node_is_loaded() && !IsParallelWorker() && IsTransactionState() &&
		session_in_replicated_database() && OidIsValid(tables_catalog_oid());
}

static bool
is_replicating_session(void)
{
	return extension_is_active() && !replication_is_applying();
}

/* A transaction manager also comes to a server that has yet to get the extension. */
static bool
may_be_manager(void)
{
	return !IsParallelWorker() && IsTransactionState() && session_in_replicated_database() &&
		!replication_is_applying();
}

/*
 * pg_stat_statements leaves out a statement that has no query id, and so our own get none. It reads
 * the id after it has called the previous hook, so the order of the libraries does not matter.
 */
static void
query_analyzed(ParseState *state, Query *query, JumbleState *jumble)
{
	if (query->queryId != 0 && (frame_active || !own_statements_is_from_client()))
		query->queryId = 0;
	if (prev_post_parse_analyze)
		prev_post_parse_analyze(state, query, jumble);
}

/*
 * Planner hook. Calls are replaced even before the server is a member, because
 * cached plans survive joining a cluster.
 */
static PlannedStmt *
plan_query(Query *parse, const char *query_string, int cursor_options, ParamListInfo params)
{
	const PlanBasis basis = plan_basis_now();
	Oid			owner = user_code_planning_owner(parse);
	SavedRole	saved;
	PlannedStmt *plan;

	conflict_watch_errors();
	if (session_in_replicated_database())
	{
		FEATURES_CALL(before_plan, parse);
		parse = replace_calls(parse);
	}
	if (OidIsValid(owner))
		user_code_begin(&saved, owner);
	plan = tablesync_plan(prev_planner ? prev_planner : standard_planner, parse, query_string, cursor_options, params);
	if (OidIsValid(owner))
		user_code_end(&saved);
	own_views_forbid_jit(plan);
	plan_basis = basis;
	return plan;
}

/*
 * Keep the planner from inlining SQL functions whose bodies contain calls that
 * we must replace, or that are guarded. Calls for which this is true also pass
 * function_event().
 */
static bool
needs_fmgr(Oid function)
{
	plain_read_ends();			/* built-in functions do not come here */
	replay_note_function(function);	/* triggers pass no other hook */
	return (prev_needs_fmgr && prev_needs_fmgr(function)) || statement_triggers_watch(function) ||
		user_code_is_guarded(function) || home_only_function(function) ||
		version_refuses_function(function) || own_statements_must_see_call(function) ||
		(session_in_replicated_database() && replace_calls_in_body(function));
}

static void
function_event(FmgrHookEventType event, FmgrInfo *function, Datum *arg)
{
	if (event != FHET_START)
		own_statements_call_ends();
	if (prev_fmgr)
		prev_fmgr(event, function, arg);
	if (event == FHET_START && statement_triggers_watch(function->fn_oid))
		statement_triggers_intercept(function);
	if (event == FHET_START)
	{
		version_check_function(function->fn_oid);
		user_code_guard(function);
		replay_note_function(function->fn_oid); /* with SECURITY DEFINER or SET it has not come to needs_fmgr() */

		/* Must come last: after an error in this hook, PostgreSQL reports no end of the call. */
		own_statements_call_begins(function->fn_oid);
	}
	if (event == FHET_END)
		statement_triggers_returned();
}

/* Before a query with result relations starts. True: it is to change nothing. */
static pg_noinline bool
before_changes(const PlannedStmt *stmt, int eflags)
{
	return (eflags & EXEC_FLAG_EXPLAIN_ONLY) == 0 && is_replicating_session() && skipped_query(stmt);
}

/* A query has started that changes or locks rows, or is SERIALIZABLE. */
static pg_noinline void
watch_query(QueryDesc *query, int eflags, bool no_effect)
{
	const PlannedStmt *stmt = query->plannedstmt;

	if (!is_replicating_session())
		return;
	if ((eflags & EXEC_FLAG_EXPLAIN_ONLY) == 0)
		claim_before_query(query);
	if (no_effect)
		skipped_change_nothing(query);
	else if (stmt->resultRelations != NIL)
		mixed_check_query(query, eflags);
	if (stmt->rowMarks != NIL)
		rowlocks_watch(query);
	/* Must follow rowlocks_watch(), which wraps the lower plan nodes. */
	if (stmt->resultRelations != NIL && !no_effect)
	{
		rowlocks_watch_changes(query);
		long_statement_watch(query, eflags);
	}
	if (IsolationIsSerializable())
		serializable_query_started(query);
}

/* For queries and COPY, after PostgreSQL's own check. */
static bool
check_permissions(COMPAT_RANGE_TABLE_PARAM List *permissions, bool report)
{
	if (prev_check_permissions && !prev_check_permissions(COMPAT_RANGE_TABLE_ARG permissions, report))
		return false;
	if (unlikely(!member_may(NEED_ALL_STATE)))
		known_state_check(permissions);
	if (session_in_further_database())
		home_only_check_relations(permissions);
	if (xact.state == XACT_PLAIN_READ)
		return true;
	if (!own_rights_check(permissions, report))
		return false;
	own_statements_check_rows(permissions);
	return true;
}

static void
executor_start(QueryDesc *query, int eflags)
{
	const PlannedStmt *stmt = query->plannedstmt;
	bool		no_effect;

	plain_read_note_query(stmt, ddl_utility_depth > 0);
	replay_before_start(stmt);
	node_note_client();
	tablesync_guard_check_query(stmt, eflags);
	no_effect = stmt->resultRelations != NIL && before_changes(stmt, eflags);

	/* Must come last: it may wait, and then takes a new snapshot. */
	FEATURES_CALL(before_query, query, eflags);

	prev_executor_start(query, eflags);

	/* Check again, since the snapshot may have been replaced. */
	tablesync_guard_check_query(stmt, eflags);
	tablesync_check_query(stmt, query->snapshot);
	if (stmt->resultRelations != NIL)
	{
		own_statements_watch_catalog(query->estate, DatabaseRelationId, database_row_updated);
		own_statements_watch_catalog(query->estate, ConstraintRelationId, revalidation_row_updated);
	}
	if (stmt->resultRelations != NIL || stmt->rowMarks != NIL || IsolationIsSerializable())
		watch_query(query, eflags, no_effect);
}

static void
run_query(QueryDesc *query, ScanDirection direction, uint64 count COMPAT_EXECUTE_ONCE_PARAM)
{
	const uint64 outer_count = row_window_fetch_count;
	const bool	only_reads = query->operation == CMD_SELECT && !query->plannedstmt->hasModifyingCTE;
	const int64 deletions = only_reads ? -1 : uncaptured_before_run(query->plannedstmt);

	replay_before_run(count);
	row_window_fetch_count = count;
	conflict_statement_begins();
	PG_TRY();
	{
		conflict_before_run();
		if (!apply_answers_query(query))
			prev_executor_run(query, direction, count COMPAT_EXECUTE_ONCE_ARG);
		conflict_statement_ends();
	}
	PG_CATCH();
	{
		row_window_fetch_count = outer_count;
		conflict_statement_fails();
		PG_RE_THROW();
	}
	PG_END_TRY();
	row_window_fetch_count = outer_count;
	if (deletions >= 0)
		uncaptured_after_run(deletions);
	tablesync_query_has_run(query, count);
}

/* A lone read needs no PG_TRY: no exception block can catch its error, so xact_end() follows. */
static void
executor_run(QueryDesc *query, ScanDirection direction, uint64 count COMPAT_EXECUTE_ONCE_PARAM)
{
	if (count == 0 && query->dest->mydest == DestRemoteExecute && xact.state == XACT_PLAIN_READ && replay_begins_lone_read())
	{
		xact_enter(XACT_LONE_READ);
		conflict_allow_cancel();
		prev_executor_run(query, direction, count COMPAT_EXECUTE_ONCE_ARG);
		conflict_forbid_cancel();
	}
	else
		run_query(query, direction, count COMPAT_EXECUTE_ONCE_ARG);
}

/* ---------- utility statements ---------- */

/* True: it was COMMIT or ROLLBACK PREPARED of one of the cluster's transactions. */
static bool
run_two_phase_statement(const Utility *u)
{
	TransactionStmt *stmt = (TransactionStmt *) u->pstmt->utilityStmt;

	if (!IsA(stmt, TransactionStmt) || stmt->gid == NULL || !may_be_manager())
		return false;
	if (stmt->kind != TRANS_STMT_PREPARE)
		return prepared_finish(stmt->gid, stmt->kind == TRANS_STMT_COMMIT_PREPARED, u->context == PROCESS_UTILITY_TOPLEVEL);
	if (is_replicating_session())
		prepare_note_gid(stmt->gid);
	return false;
}

static void
run_utility(Utility *u)
{
	Node	   *stmt = u->pstmt->utilityStmt;

	if (run_two_phase_statement(u) || ddl_run_server_statement(u) || database_run_statement(u))
		return;
	if (IsolationIsSerializable() && is_replicating_session())
		serializable_before_utility(stmt);
	listeners_before_utility(stmt);
	if (IsA(stmt, AlterSystemStmt))
		preload_guard_before_alter_system(castNode(AlterSystemStmt, stmt));
	if (ddl_ignores(stmt) || !extension_is_active())
	{
		utility_execute(u);
		if (IsA(stmt, NotifyStmt))
			notify_issued(castNode(NotifyStmt, stmt)->conditionname, castNode(NotifyStmt, stmt)->payload);
		FEATURES_CALL(schema_event, SCHEMA_CHANGE_LOCAL, stmt);
	}
	else if (replication_is_applying())
		ddl_run_utility(u);
	else if (!tablesync_skips_lock(stmt) && !large_object_run_utility(u))
	{
		leave_before_drop(stmt);
		ddl_run_utility(u);
	}
	if (IsA(stmt, GrantStmt))
		ddl_grant_on_own_tables(castNode(GrantStmt, stmt));
	ddl_server_statement_done(stmt);
	database_warn_if_local(stmt);
	serializable_after_utility(stmt);
	if (IsA(stmt, AlterSystemStmt))
		preload_guard_after_alter_system();
	if (IsA(stmt, DiscardStmt) && castNode(DiscardStmt, stmt)->target == DISCARD_ALL)
		xact_discard_session();
}

/* How many statements with a query id have gone on to the hooks of other extensions. */
static uint64 passed_on = 0;

static void
pass_on(PlannedStmt *pstmt, const char *query, bool read_only_tree, ProcessUtilityContext context,
		ParamListInfo params, QueryEnvironment *env, DestReceiver *dest, QueryCompletion *qc)
{
	passed_on += pstmt->queryId != 0;
	prev_process_utility(pstmt, query, read_only_tree, context, params, env, dest, qc);
}

/*
 * We run a few statements ourselves, such as DROP DATABASE and COMMIT PREPARED.
 * So that pg_stat_statements counts them even if its hook comes after ours, the
 * hooks get a SHOW with the statement's text and query id.
 */
static void
pass_on_stand_in(const Utility *u)
{
	VariableShowStmt show = {.type = T_VariableShowStmt,.name = "server_version"};
	PlannedStmt stand_in = *u->pstmt;

	stand_in.utilityStmt = (Node *) &show;
	pass_on(&stand_in, u->query, true, u->context, NULL, NULL, None_Receiver, NULL);
}

/* ProcessUtility hook. Utility statements nest. */
static void
process_utility(PlannedStmt *pstmt, const char *query, bool read_only_tree,
				ProcessUtilityContext context, ParamListInfo params,
				QueryEnvironment *env, DestReceiver *dest, QueryCompletion *qc)
{
	Utility		u = {pstmt, query, read_only_tree, context, params, env, dest, qc,
	prev_process_utility ? pass_on : standard_ProcessUtility};
	Node	   *stmt = pstmt->utilityStmt;
	const int	nesting = ddl_utility_depth;
	const uint64 passed_before = passed_on;

	plain_read_ends();
	node_note_client();
	if (nesting == 0)
		origin_forget();
	replay_before_utility(stmt);
	conflict_before_utility(stmt);
	conflict_statement_begins();
	PG_TRY();
	{
		if (!ddl_spare_own_objects(&u))
		{
			/* Must come before we change the tree in ways that the other members repeat. */
			if (!ddl_ignores(stmt) && extension_is_active())
				ddl_reconcile_text(&u, ProcessUtility_hook != process_utility);
			u.pstmt = ddl_before_own_tables(u.pstmt);
			u.pstmt = replace_calls_in_arguments(ddl_place_own_extension(u.pstmt));
			u.pstmt = features_before_utility(u.pstmt);
			ddl_utility_depth = nesting + 1;
			run_utility(&u);
			ddl_utility_depth = nesting;
			FEATURES_CALL(after_utility, stmt, false);
		}
		conflict_statement_ends();
	}
	PG_CATCH();
	{
		ddl_utility_depth = nesting;
		FEATURES_CALL(after_utility, stmt, true);
		conflict_statement_fails();
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (prev_process_utility && passed_on == passed_before && u.pstmt->queryId != 0)
		pass_on_stand_in(&u);
	conflict_after_utility(stmt);
}

static pg_noinline void
note_object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id, void *arg)
{
	type_oids_object_access(access);	/* first: the others may run SQL */
	if (prev_object_access)
		prev_object_access(access, class_id, object_id, sub_id, arg);
	if (access == OAT_FUNCTION_EXECUTE)
	{
		/* A FunctionCall message, as for large objects, passes no other hook. */
		if (debug_query_string == NULL && conflict_is_rolled_back())
			conflict_raise_if_victim();
		home_only_check_call(object_id);
		plain_read_note_function(object_id);
		replay_note_function(object_id);
	}
	if (access == OAT_FUNCTION_EXECUTE && object_id == F_PG_PREPARED_XACT && may_be_manager())
		prepared_before_listing();
	if (access == OAT_FUNCTION_EXECUTE && object_id == F_PG_NOTIFY)
		notify_not_replaced();
	if (access == OAT_TRUNCATE)
		own_statements_check_truncate(object_id);
	user_code_object_access(access, class_id, object_id, sub_id);
	ddlguard_object_access(access, class_id, object_id, sub_id, arg);
	large_object_access(access, class_id, object_id);
	if (access == OAT_DROP)
	{
		leave_object_dropped(class_id, object_id);
		result_check_note_drop(class_id, object_id, sub_id, ((ObjectAccessDrop *) arg)->dropflags);
	}
	FEATURES_CALL(object_access, access, class_id, object_id);
	serializable_object_access(access, class_id, object_id);
	origin_object_access(access, class_id, object_id, sub_id);
	script_settings_object_access(access, class_id, object_id);
	tablesync_object_access(access, class_id, object_id, sub_id, arg);
}

static void
object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id, void *arg)
{
	if (access == OAT_FUNCTION_EXECUTE ? frame_active || !plain_read_ignores_function(object_id) : access != OAT_NAMESPACE_SEARCH)
		note_object_access(access, class_id, object_id, sub_id, arg);
	else if (prev_object_access)
		prev_object_access(access, class_id, object_id, sub_id, arg);
}

/* ---------- transactions ---------- */

/* Parallel workers change nothing, so their events are left out. */
static void
xact_event(XactEvent event, void *arg)
{
	if (event == XACT_EVENT_COMMIT)
	{
		closed_database_entered();
		end_process_watch_worker();
		xact_end(XACT_COMMITTED);
	}
	else if (event == XACT_EVENT_PRE_COMMIT && !plain_read_so_far())
	{
		database_news_pre_commit();
		xact_pre_commit();
	}
	else if (event == XACT_EVENT_ABORT)
		xact_end(XACT_ABORTED);
	else if (event == XACT_EVENT_PRE_PREPARE)
		xact_pre_prepare();
	else if (event == XACT_EVENT_PREPARE)
		xact_end(XACT_PREPARED);
}

static void
subxact_event(SubXactEvent event, SubTransactionId mine, SubTransactionId parent, void *arg)
{
	if (event == SUBXACT_EVENT_START_SUB)
		snapshot_swap_subtransaction_begins();
	else if (event == SUBXACT_EVENT_COMMIT_SUB)
		xact_subcommit();
	else if (event == SUBXACT_EVENT_ABORT_SUB)
		xact_subabort(mine);
}

/*
 * Resource release callback. It is called for every resource owner, children
 * first. The first call after the top-level transaction has released its locks
 * does the deferred work.
 */
static void
resources_released(ResourceReleasePhase phase, bool is_commit, bool is_top_level, void *arg)
{
	if (phase == RESOURCE_RELEASE_BEFORE_LOCKS)
		member_owner_released(is_commit, is_top_level);
	else if (xact.state >= XACT_COMMITTED && phase == RESOURCE_RELEASE_AFTER_LOCKS && is_top_level)
		xact_locks_released();
}

/* ---------- the server log ---------- */

static void
emit_log(ErrorData *edata)
{
	/* Must come first: another hook may write the message elsewhere. */
	log_secrets_hide(edata, replication_is_applying());
	node_explain_error(edata);
	listeners_explain_error(edata);
	session_errors_note(edata);
	if (edata->elevel == ERROR && edata->output_to_client && replay_absorbs_error())
		edata->output_to_server = false;
	else if (prev_emit_log)
		prev_emit_log(edata);
}

/* ---------- invalidation ---------- */

static void
relation_invalidated(Datum arg, Oid relid)
{
	/* Must precede tables.c, whose cached catalog OID it compares with. */
	keys_relation_invalidated(relid);
	tables_relation_invalidated(relid);
	hidden_indexes_renew();
	replay_relation_invalidated(relid);
	plan_basis_note(PLAN_BASIS_RELATIONS, relid);
	FEATURES_CALL(relation_invalidated, relid);
}

static void
sequence_invalidated(Datum arg, int cache, uint32 hash)
{
	FEATURES_CALL(relation_invalidated, SequenceRelationId);
}

static void
plan_source_invalidated(Datum arg, int cache, uint32 hash)
{
	plan_basis_note(cache, hash);
}

/* ---------- installation ---------- */

void
hooks_install_invalidation(void)
{
	CacheRegisterRelcacheCallback(relation_invalidated, (Datum) 0);
	CacheRegisterSyscacheCallback(SEQRELID, sequence_invalidated, (Datum) 0);
	CacheRegisterSyscacheCallback(PROCOID, replay_function_invalidated, (Datum) 0);
	CacheRegisterSyscacheCallback(REPLORIGNAME, ordercommit_origin_invalidated, (Datum) 0);
	CacheRegisterSyscacheCallback(PROCOID, plan_source_invalidated, (Datum) 0);
	CacheRegisterSyscacheCallback(NAMESPACEOID, plan_source_invalidated, (Datum) 0);
	CacheRegisterSyscacheCallback(AUTHOID, plan_source_invalidated, (Datum) 0);
	CacheRegisterSyscacheCallback(AUTHMEMROLEMEM, plan_source_invalidated, (Datum) 0);
}

/*
 * A query gets its snapshot after it is planned, so even the first one sees the
 * tables in their new place.
 */
static PlannedStmt *
plan_for_pg_upgrade(Query *parse, const char *query_string, int cursor_options,
					ParamListInfo params)
{
	own_tables_show_to_pg_upgrade();
	return (prev_planner ? prev_planner : standard_planner) (parse, query_string, cursor_options,
															 params);
}

void
hooks_install_for_pg_upgrade(void)
{
	INSTALL(planner_hook, prev_planner, plan_for_pg_upgrade);
}

void
hooks_install(void)
{
	replay_install();
	INSTALL(shmem_request_hook, prev_shmem_request, shmem_request);
	INSTALL(shmem_startup_hook, prev_shmem_startup, shmem_startup);
	INSTALL(ClientAuthentication_hook, prev_client_authentication, client_authentication);
	awaits_tls_init = own_certificate_install();
	if (awaits_tls_init)
		INSTALL(openssl_tls_init_hook, prev_tls_init, tls_init);
	INSTALL(post_parse_analyze_hook, prev_post_parse_analyze, query_analyzed);
	INSTALL(planner_hook, prev_planner, plan_query);
	INSTALL(needs_fmgr_hook, prev_needs_fmgr, needs_fmgr);
	INSTALL(fmgr_hook, prev_fmgr, function_event);
	INSTALL(ExecutorCheckPerms_hook, prev_check_permissions, check_permissions);
	INSTALL(ExecutorStart_hook, prev_executor_start, executor_start);
	if (prev_executor_start == NULL)
		prev_executor_start = standard_ExecutorStart;
	INSTALL(ExecutorRun_hook, prev_executor_run, executor_run);
	if (prev_executor_run == NULL)
		prev_executor_run = standard_ExecutorRun;
	INSTALL(ProcessUtility_hook, prev_process_utility, process_utility);
	INSTALL(object_access_hook, prev_object_access, object_access);
	INSTALL(emit_log_hook, prev_emit_log, emit_log);
	readonly_install();
	read_only_line_cancel();
	tuple_counts_install();
	RegisterXactCallback(xact_event, NULL);
	RegisterSubXactCallback(subxact_event, NULL);
	RegisterResourceReleaseCallback(resources_released, NULL);
}
