/*-------------------------------------------------------------------------
 *
 * subscription.c
 *		Lets the workers of a subscription write replicated tables, each
 *		transaction exactly once, and has it follow the one writer. See README.md.
 *
 * A process can have only one replication origin. A subscription's worker has its own attached, but
 * needs that of the log when it commits an entry. So we detach the worker's once the entry is
 * decided, and attach it again before the next commit, where an error is harmless.
 *
 * After a crash, the log can have entries that the local WAL lacks. Whatever else progress
 * depends on is therefore flushed before the proposal: transactions on ordinary
 * tables, and the states of tables in pg_subscription_rel. The state that the
 * transaction of a copy itself sets is restored when the next worker starts.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_subscription_rel.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "replication/logicallauncher.h"
#include "replication/logicalworker.h"
#include "replication/origin.h"
#include "replication/walreceiver.h"
#include "replication/worker_internal.h"
#include "storage/lmgr.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/pg_lsn.h"

#include "background/surveys.h"
#include "compat.h"
#include "ddl/ddl.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/own_table.h"
#include "lib/wait_point.h"
#include "node/chore.h"
#include "node/databases/databases.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "rows/due_tables.h"
#include "rows/own_relations.h"
#include "rows/store/apply.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_lock_subscription);

static bool has_started = false;
static bool must_flush = true;
static int64 progress_key[3];	/* of the worker's row in quorum._subscription_progress */
static bool is_stored = false;	/* the worker's subscription is in quorum._subscription */
static uint64 admission = 0;	/* of this member as the writer, when the worker started */
static bool must_reconcile = false; /* at the commit of this session's transaction */
static WalReceiverFunctionsType plain_calls;

/* From the proposal until the next commit. */
static RepOriginId detached_origin = InvalidRepOriginId;
static XLogRecPtr proposed_lsn = InvalidXLogRecPtr;

/* The catalog of the last release has no such table. */
static bool
can_store(void)
{
	return session_in_replicated_database() && OidIsValid(own_table_oid("_subscription"));
}

static void
attach_origin(void)
{
	if (detached_origin == InvalidRepOriginId)
		return;
	compat_replorigin_session_setup(detached_origin);
	replorigin_session_origin = detached_origin;
	detached_origin = InvalidRepOriginId;
}

/* ---------- the publisher's slots ---------- */

/*
 * Names the slot that a table's copy really has. May first drop the slots that finished copies have
 * left; a failure of that is ignored, since the next worker tries again.
 */
static char *
with_copy_slot(WalReceiverConn *conn, const char *command, bool tidies)
{
	const SqlArg args[] = {SQL_TEXT(command), SQL_OID(is_stored ? MySubscription->oid : 0), {0}};
	List	   *answer = (IsTransactionState() ? internal_sql_column_with : jobworker_column_with)
		("VALUES (quorum._with_copy_slot($1)), (quorum._drop_left_slots($2))", args);

	if (tidies && lsecond(answer) != NULL)
		walrcv_clear_result((plain_calls.walrcv_exec) (conn, lsecond(answer), 0, NULL));
	return linitial(answer);
}

static WalRcvExecResult *
run_command(WalReceiverConn *conn, const char *command, const int ntypes, const Oid *types)
{
	if (strstr(command, "DROP_REPLICATION_SLOT ") == command && (is_stored || must_reconcile))
		command = with_copy_slot(conn, command, must_reconcile);
	return (plain_calls.walrcv_exec) (conn, command, ntypes, types);
}

static bool
start_streaming(WalReceiverConn *conn, const WalRcvStreamOptions *options)
{
	WalRcvStreamOptions ours = *options;

	ours.slotname = with_copy_slot(conn, options->slotname, !OidIsValid(MyLogicalRepWorker->relid));
	return (plain_calls.walrcv_startstreaming) (conn, &ours);
}

/* PostgreSQL commits the end of a copy after dropping its slot. A failover between would stall. */
static void
end_streaming(WalReceiverConn *conn, TimeLineID *timeline)
{
	if (IsTransactionState())
	{
		CommitTransactionCommand();
		StartTransactionCommand();
		attach_origin();
		WAIT_POINT("subscription-copied");
	}
	(plain_calls.walrcv_endstreaming) (conn, timeline);
}

static void
intercept_publisher(void)
{
	load_file("libpqwalreceiver", false);
	if (plain_calls.walrcv_exec != NULL)
		return;
	plain_calls = *WalReceiverFunctions;
	WalReceiverFunctions->walrcv_exec = run_command;
	WalReceiverFunctions->walrcv_startstreaming = start_streaming;
	WalReceiverFunctions->walrcv_endstreaming = end_streaming;
}

/* ---------- progress ---------- */

/*
 * In the worker's first transaction, before it reads its replication origin or the state of its
 * table.
 */
static void
restore_progress(void)
{
	Oid			subid = MyLogicalRepWorker->subid;
	Oid			relid = MyLogicalRepWorker->relid;
	const char *sql = can_store() ? "SELECT * FROM quorum._resume_subscription($1, $2, $3)" :
		"SELECT quorum._subscription_node($1, $2::bigint), $2, $3, "
		"quorum._subscription_start($1, $2::bigint, $3::bigint), NULL";
	char	  **row = linitial(internal_sql_rows(sql, SQL_INT8(node_in_cluster() ? node_id() : 0),
												 SQL_OID(subid), SQL_OID(relid)));

	for (size_t i = 0; i < lengthof(progress_key); i++)
		progress_key[i] = strtoi64(row[i], NULL, 10);
	is_stored = row[4] != NULL;
	if (is_stored)
		intercept_publisher();
	if (row[3] != NULL)
		(void) internal_sql_value("WITH copied AS (UPDATE pg_subscription_rel SET srsubstate = 'f' "
								  "WHERE (srsubid, srrelid, srsubstate) = ($1, $2, 'd')) "
								  "SELECT pg_replication_origin_advance(roname, $3::pg_lsn) "
								  "FROM pg_replication_origin LEFT JOIN "
								  "pg_replication_origin_status ON local_id = roident "
								  "WHERE roname = concat_ws('_', 'pg', $1, nullif($2, 0)) "
								  "AND (remote_lsn >= $3::pg_lsn) IS NOT TRUE",
								  SQL_OID(subid), SQL_OID(relid), SQL_TEXT(row[3]));
}

static void
start_worker(void)
{
	static const char *const parallel = "max_parallel_apply_workers_per_subscription";

	has_started = true;
	progress_key[1] = MyLogicalRepWorker->subid;
	progress_key[2] = MyLogicalRepWorker->relid;
	admission = writer_since();
	if (!session_in_replicated_database())
		return;

	/* Those of PostgreSQL 16 share their leader's origin, which could not be detached. */
	if (GetConfigOption(parallel, true, false) != NULL)
		SetConfigOption(parallel, "0", PGC_SIGHUP, PGC_S_OVERRIDE);
	if (can_store() || (node_in_cluster() && OidIsValid(tables_catalog_oid())))
		restore_progress();
}

static void
store_progress(void)
{
	/* The copy of a table is no transaction of the publisher. Its origin stands at the copy's snapshot. */
	bool		is_copy = XLogRecPtrIsInvalid(replorigin_session_origin_lsn);

	proposed_lsn = is_copy ? replorigin_session_get_progress(false) : replorigin_session_origin_lsn;
	if (!internal_sql_value("INSERT INTO quorum._subscription_progress AS p VALUES ($1, $2, $3, "
							"$4) ON CONFLICT (node_id, subscription, copied_table) DO UPDATE "
							"SET lsn = $4 WHERE p.lsn IS NULL OR p.lsn < $4 AND NOT $5 RETURNING 1",
							SQL_INT8(progress_key[0] != 0 ? progress_key[0] : node_id()),
							SQL_INT8(progress_key[1]), SQL_INT8(progress_key[2]),
							SQL_ARG(PG_LSNOID, LSNGetDatum(proposed_lsn)), SQL_BOOL(is_copy)))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("this transaction of subscription \"%s\" is in the log already", MySubscription->name),
				 errdetail("The next worker will continue after it.")));
	if (must_flush || OidIsValid(MyLogicalRepWorker->relid) || !AllTablesyncsReady())
		XLogFlush(XactLastRecEnd);
	must_flush = false;
}

/* ---------- a worker's transaction ---------- */

/* True: the transaction has progress even without rows, as after an empty table's copy. */
static bool
store_catalogs(void)
{
	if (!holds_row_exclusive(SubscriptionRelRelationId))
		return false;
	(void) internal_sql_value("SELECT quorum._store_table_states($1, $2)",
							  SQL_OID(MySubscription->oid), SQL_OID(MyLogicalRepWorker->relid));
	return replorigin_session_origin != InvalidRepOriginId &&
		MyLogicalRepWorker->relstate == SUBREL_STATE_DATASYNC;
}

/* The catalogs can be restored from our tables, so changing both is no mixed transaction. */
static void
reconcile(const char *before)
{
	const typeof(xact.mixed) mixed = xact.mixed;

	intercept_publisher();
	xact.mixed.other_level = 0;
	(void) internal_sql_value("SELECT quorum._reconcile_subscriptions($1, $2, $3)",
							  SQL_INT8(node_id()), SQL_INT8(writer_node()), SQL_TEXT(before));
	xact.mixed = mixed;
	must_reconcile = true;
}

static bool
before_commit(void)
{
	const bool	has_rows = writeset_has_records();

	if (must_reconcile)
		reconcile("COMMIT");
	if (!IsLogicalWorker() || MySubscription == NULL)
		return false;
	attach_origin();
	if (!has_started)
		start_worker();
	else if ((is_stored && store_catalogs()) || has_rows)
		store_progress();
	else
		must_flush = true;

	/* FATAL, since disable_on_error must not take a change of writer for an error. */
	if (is_stored && (progress_key[0] == 0 ||
					  (writer_is_single() && (admission == 0 || admission != writer_since()))))
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("subscription \"%s\" runs only on the writer", MySubscription->name)));
	return false;
}

/*
 * A transaction without replicated rows can need an entry, as for a notification. Its commit
 * record then cannot have the worker's origin, and the log must not have its progress.
 */
static void
before_seal(void)
{
	if (IsLogicalWorker() && !XLogRecPtrIsInvalid(replorigin_session_origin_lsn) &&
		replorigin_session_origin_lsn != proposed_lsn)
		(void) internal_sql_value("INSERT INTO quorum._subscription_local_progress VALUES "
								  "($1, $2, $3) ON CONFLICT (subscription, copied_table) "
								  "DO UPDATE SET lsn = $3", SQL_INT8(MySubscription->oid),
								  SQL_INT8(MyLogicalRepWorker->relid),
								  SQL_ARG(PG_LSNOID, LSNGetDatum(replorigin_session_origin_lsn)));
}

/* From PostgreSQL 16 on an abort would advance it, too. */
static void
before_proposal(void)
{
	if (!IsLogicalWorker() || replorigin_session_origin == InvalidRepOriginId)
		return;
	detached_origin = replorigin_session_origin;
	replorigin_session_origin = InvalidRepOriginId;
}

/* After any other verdict the worker exits. */
static void
decided(const NodeAnswer *answer)
{
	if (detached_origin == InvalidRepOriginId || answer->verdict != NODE_COMMITTED)
		return;
	WAIT_POINT_FOR("subscription-decided", "%s", OidIsValid(MyLogicalRepWorker->relid) ? get_rel_name(MyLogicalRepWorker->relid) : "main");
	replorigin_session_advance(proposed_lsn, InvalidXLogRecPtr);
	replorigin_session_reset();
}

/*
 * With disable_on_error the worker commits once more before it exits. That must not advance
 * its replication origin past the transaction that has failed, as it would in PostgreSQL 15.
 */
static void
transaction_end(bool is_commit)
{
	const LogicalRepWorker *main_worker;

	must_reconcile = false;
	if (xact.state != XACT_ABORTED || !IsLogicalWorker())
		return;
	replorigin_session_origin_lsn = InvalidXLogRecPtr;
	detached_origin = InvalidRepOriginId;
	if (!is_stored || MyLogicalRepWorker->relstate != SUBREL_STATE_SYNCDONE)
		return;

	/* The log may have the end of this copy. The main worker must not go on to skip the table. */
	LWLockAcquire(LogicalRepWorkerLock, LW_SHARED);
	if ((main_worker = logicalrep_worker_find(MyLogicalRepWorker->subid, InvalidOid, true)) != NULL)
		(void) kill(main_worker->proc->pid, SIGTERM);
	LWLockRelease(LogicalRepWorkerLock);
}

/* ---------- this member's copies ---------- */

static void
drop_copies(void)
{
	if (can_store() && (internal_sql_has_rows(SubscriptionRelationId) ||
						internal_sql_has_rows(SubscriptionRelRelationId)))
		(void) internal_sql_value("SELECT quorum._drop_subscription_copies()");
}

/* _lock_subscription(sub, is_dropped) */
Datum
quorum_lock_subscription(PG_FUNCTION_ARGS)
{
	LockSharedObject(SubscriptionRelationId, PG_GETARG_OID(0), 0, AccessExclusiveLock);
	if (PG_GETARG_BOOL(1))
		pgstat_drop_subscription(PG_GETARG_OID(0));
	ApplyLauncherWakeupAtCommit();
	PG_RETURN_VOID();
}

static void
table_event(TableEvent event, Oid relid)
{
	if (event == TABLES_RELEASING && can_store())
		(void) internal_sql_value("SELECT quorum._keep_subscriptions()");
	else if (event == TABLES_CLOSED)
		drop_copies();
}

/* A former writer's copies would refuse the drop of their owner, or of a table. */
static void
object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if (access == OAT_DROP && replication_is_applying() && writer_is_single() && !writer_is_here())
		drop_copies();
}

/* A member that is appointed, but not admitted, may lack entries. */
static void
follow(ChoreRun *run)
{
	uint64		found = 1;

	if (published_cluster_version() >= PGQ_V1_4 && (writer_node() != node_id() || writer_is_here()))
		found = chore_sql(run, psprintf("SELECT quorum._follow_subscriptions(%u, %u, %u)",
										node_id(), writer_node(), (uint32) run->count));
	run->period_ms = found == 2 ? CHORE_BUSY_MS : 1000;
	run->is_idle = found == 0 && surveys_index() >= node_applied_index();
}

static const char *
survey_facts(bool reads_catalog)
{
	return can_store() ? "quorum._survey_subscriptions()" : NULL;
}

static const Chore chores[] = {
	{
		.name = "have the subscriptions follow the writer",
		.worker = CHORE_IN_SCHEDULER,
		.needs = CHORE_NEEDS_DATA,
		.retry_ms = 1000,
		.commit_timeout_ms = 2000,
		.run = follow,
		.is_quiet = true,
	},
	{0}
};

/* ---------- statements ---------- */

/* All this precedes the statement, whose effects on the publisher no rollback would undo. */
static PlannedStmt *
before_utility(PlannedStmt *pstmt)
{
	Node	   *stmt = pstmt->utilityStmt;
	const bool	is_ours = strstr(CreateCommandName(stmt), "SUBSCRIPTION") != NULL;
	const bool	changes_names = (IsA(stmt, DropStmt) && !castNode(DropStmt, stmt)->concurrent) ||
		IsA(stmt, RenameStmt) || IsA(stmt, AlterObjectSchemaStmt) || IsA(stmt, DropOwnedStmt) ||
		IsA(stmt, ReassignOwnedStmt) || IsA(stmt, CommentStmt);

	/* Without the extension, the copies of a former member would run. */
	if (IsA(stmt, DropStmt) && ddl_drops_own_extension((DropStmt *) stmt) && superuser() &&
		session_in_home_database() && !node_in_cluster())
		drop_copies();
	if (!(is_ours || changes_names) || !session_in_replicated_database() || !node_in_cluster())
		return pstmt;
	foreach_node(DefElem, option,
				 IsA(stmt, AlterSubscriptionStmt) ? ((AlterSubscriptionStmt *) stmt)->options :
				 IsA(stmt, CreateSubscriptionStmt) ?
				 ((CreateSubscriptionStmt *) stmt)->options : NIL)
	{
		if (strcmp(option->defname, "two_phase") == 0 &&
			defGetBoolean(option) && schema_is_whole_database())
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("a subscription to replicated tables cannot use two_phase"),
					 errdetail("Only the statement PREPARE TRANSACTION is replicated."),
					 errhint("Leave the option out: the publisher's prepared transactions then arrive when they commit.")));
	}
	if (!XactReadOnly && own_statements_is_from_client() && can_store() &&
		node_may(NEED_TABLES) && cluster_version_at_least(PGQ_V1_4) &&
		(is_ours || (!must_reconcile && (writer_is_here() || !writer_is_single()) &&
					 internal_sql_has_rows(own_table_oid("_subscription")))))
		reconcile(CreateCommandName(stmt));
	return pstmt;
}

const Feature subscription_feature = {
	.before_utility = before_utility,
	.object_access = object_access,
	.table_event = table_event,
	.before_commit = before_commit,
	.before_seal = before_seal,
	.before_proposal = before_proposal,
	.decided = decided,
	.before_prepare = attach_origin,
	.transaction_end = transaction_end,
	.chores = chores,
	.survey_facts = survey_facts,
};
