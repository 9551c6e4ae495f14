/*-------------------------------------------------------------------------
 *
 * read_hooks.c
 *		Enforcing quorum.read_consistency for each statement.
 *
 * Every query, however nested, passes through ExecutorStart after taking its
 * snapshot but before reading anything. There it waits for its level, and gets
 * a newer snapshot if necessary (read_snapshot.c). COPY of a table is handled
 * in the utility hook, and a large object when a function opens it. That hook
 * also waits before a statement loads users' code outside of any query.
 *
 * Under REPEATABLE READ and SERIALIZABLE we must wait before the transaction's
 * snapshot is taken: at BEGIN, and again if a setting changes before the first
 * query. A query that finds that the snapshot was taken too early, as always
 * without BEGIN, waits and is then replayed, or fails with 40001. Stable
 * functions likewise use their caller's snapshot, so we mark each snapshot that
 * has been read with, and remember which level it reached. The queries of foreign
 * keys count as part of their statement, and so do the actions of rules.
 *
 * With eventual consistency the cost is that mark. A lazy level (read_default.c) is
 * strong for some statements and eventual for the others.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "executor/executor.h"
#include "nodes/nodeFuncs.h"
#include "storage/proc.h"
#include "tcop/utility.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "tcop/pquery.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "node/databases/databases.h"
#include "rows/locks/ddl_lock.h"
#include "features/reads/read.h"
#include "features/reads/token.h"
#include "pg/snapshot_swap.h"
#include "node/node.h"
#include "node/snapshot_index.h"
#include "node/starting.h"
#include "replay/replay.h"
#include "lib/backend_util.h"
#include "lib/process_frame.h"
#include "rows/tables.h"
#include "apply_entry/repair_ahead.h"
#include "xact_state/state.h"

/* What a statement that may be running has reached. */
typedef struct Known
{
	Snapshot	snapshot;		/* hash key */
	uint64		mark;			/* tells snapshots apart that had one address */
	ReadReached reached;
	bool		has_rules;		/* further queries of the statement may follow */
} Known;

/* Creating the table takes long for a short query, so the next transaction reuses a small one. */
#define KEPT_SIZE	16
static HTAB *known = NULL;
static uint32 known_lxid = 0;	/* the last transaction that has added to it */

/* By level: what was reached last, and the start of the client's message for which it was. */
static ReadReached latest[READ_STRONG + 1];
static TimestampTz latest_for[READ_STRONG + 1];

/* The transaction's snapshot: what was reached before it was taken. */
static ReadReached transaction_reached;
static uint32 transaction_lxid = 0; /* of which transaction that is; 0 none */

/* What a transaction with too early a snapshot has waited for, and its now(), which a replay keeps. */
static ReadReached missed;
static TimestampTz missed_by = 0;

/* The latest transaction that has called a function for large objects. */
static uint32 large_object_lxid = 0;

/* Even an eventual read waits for what this member had before its start (node/starting.h), and after a repair. */
static bool
may_have_to_wait(ReadLevel level)
{
	return level != READ_EVENTUAL || (node_xact_may_precede_replay() && !frame_active) ||
		(repair_xact_may_see_ahead() && (!frame_active || frame_kind == FRAME_ROLE));
}

/* ---------- what was reached ---------- */

/* With the transaction, since the hash table may still have the snapshots of earlier ones. */
static uint64
mark_of(Snapshot snapshot)
{
	return (uint64) compat_proc_lxid(MyProc) << 32 | snapshot_mark(snapshot);
}

/* A copy, such as EXPLAIN makes, has the mark of its original. */
static Known *
find_known(Snapshot snapshot)
{
	const uint64 mark = mark_of(snapshot);
	Known	   *found;
	HASH_SEQ_STATUS all;

	if (snapshot_mark(snapshot) == 0 || known_lxid != compat_proc_lxid(MyProc))
		return NULL;
	found = hash_search(known, &snapshot, HASH_FIND, NULL);
	if (found != NULL && found->mark == mark)
		return found;
	hash_seq_init(&all, known);
	while ((found = hash_seq_search(&all)) != NULL && found->mark != mark)
		;
	if (found != NULL)
		hash_seq_term(&all);
	return found;
}

static void
remember_snapshot(Snapshot snapshot, const ReadReached *reached, bool has_rules)
{
	Known		entry = {snapshot, 0, *reached, has_rules};

	(void) snapshot_set_mark(snapshot);
	entry.mark = mark_of(snapshot);
	if (known_lxid != compat_proc_lxid(MyProc) &&
		(known == NULL || hash_get_num_entries(known) > KEPT_SIZE))
	{
		HTAB	   *former = known;

		known = blob_hash_create("pg_quorum snapshots", void *, Known, KEPT_SIZE, TopMemoryContext);
		hash_destroy(former);
	}
	known_lxid = compat_proc_lxid(MyProc);
	*(Known *) hash_search(known, &snapshot, HASH_ENTER, NULL) = entry;
	latest[entry.reached.level] = entry.reached;
	latest_for[entry.reached.level] = GetCurrentStatementStartTimestamp();
}

/* A stable function runs nothing but plain queries, and rules make none. */
static void
remember_query(const QueryDesc *query, const ReadReached *reached)
{
	const PlannedStmt *stmt = query->plannedstmt;

	remember_snapshot(query->snapshot, reached, !stmt->canSetTag || stmt->commandType != CMD_SELECT);
}

/* Rules make several queries of a statement, which share its snapshot. A command may read before it starts its query. */
static bool
continues_statement(const QueryDesc *query)
{
	const Known *before = find_known(query->snapshot);

	return (before != NULL && (before->has_rules || before->snapshot != query->snapshot)) || snapshot_is_lent_by_command(query);
}

/* Has the statement that owns the snapshot reached this level? Staleness counts from its start. */
static bool
owner_has_reached(Snapshot snapshot, ReadLevel level)
{
	const Known *owner = find_known(snapshot);

	if (owner != NULL && level == READ_BOUNDED)
		return owner->reached.as_of_us != 0 &&
			owner->reached.begun_us - owner->reached.as_of_us <= (int64) quorum_max_staleness_ms * 1000;
	return owner != NULL && read_still_good(level, &owner->reached, snapshot);
}

/* ---------- queries ---------- */

/* What the transaction's snapshot shows goes into the token, once. */
static void
note_transaction_seen(Snapshot snapshot)
{
	static uint32 noted_lxid = 0;

	if (noted_lxid == compat_proc_lxid(MyProc))
		return;
	token_saw(replication_snapshot_index(snapshot));
	noted_lxid = compat_proc_lxid(MyProc);
}

/* A replay asks for no later read index, which its snapshot could miss again. */
static void
reach_for_transaction(Snapshot snapshot, ReadLevel level, ReadReached *reached)
{
	if (replay_is_running() && missed_by == GetCurrentTransactionStartTimestamp() && missed.level == level &&
		read_still_good(level, &missed, snapshot))
		*reached = missed;
	else
		read_reach(level, reached);

	/* No statement's snapshot shows its own DDL lock. What was acknowledged before it began is below that entry. */
	if (level == READ_STRONG && !IsTransactionBlock() && ddl_lock_first_index() != 0)
		reached->index = Min(reached->index, ddl_lock_first_index() - 1);
	if (read_snapshot_holds(snapshot, reached->index))
		return;
	missed = *reached;
	missed_by = GetCurrentTransactionStartTimestamp();
	read_report_too_old(level, reached->index);
}

/* The transaction's snapshot exists. What a cascade calls has a newer one, which says nothing about it. */
static void
serve_in_transaction(ReadLevel level)
{
	Snapshot	snapshot = GetTransactionSnapshot();
	ReadReached reached;

	if (transaction_lxid == compat_proc_lxid(MyProc) &&
		read_still_good(level, &transaction_reached, snapshot))
	{
		reached = transaction_reached;
		reached.level = level;
		reached.waited_us = 0;
	}
	else
	{
		reach_for_transaction(snapshot, level, &reached);
		transaction_reached = reached;
		transaction_lxid = compat_proc_lxid(MyProc);
	}
	read_note(&reached);
	if (level == READ_CAUSAL)
		note_transaction_seen(snapshot);
}

/* Handle a query whose snapshot cannot be replaced. */
static void
serve_fixed(QueryDesc *query, ReadLevel level)
{
	ReadReached reached;

	if (owner_has_reached(query->snapshot, level))
		return;
	read_reach(level, &reached);
	if (!read_snapshot_holds(query->snapshot, reached.index))
		read_report_too_old(level, reached.index);
	remember_query(query, &reached);
	read_note(&reached);
	if (level == READ_CAUSAL)
		token_saw(node_snapshot_index());
}

/* PlannedStmt.relationOids also has those that a constant names, and opening one could wait for a lock. */
static List *
relations_of(const PlannedStmt *stmt)
{
	List	   *relids = NIL;

	foreach_node(RangeTblEntry, rte, stmt->rtable)
		if (rte->rtekind == RTE_RELATION)
			relids = lappend_oid(relids, rte->relid);
	return relids;
}

/* A lazy level demands nothing of asynchronous tables, which are to wait for no other member. */
static bool
reach_merged(const List *relids, ReadReached *reached, Snapshot snapshot)
{
	return read_level_is_lazy() || read_reach_merged(relids, reached, snapshot);
}

static bool
reach_merged_in_advance(ReadReached *reached, Snapshot snapshot)
{
	return read_level_is_lazy() || read_reach_merged_in_advance(reached, snapshot);
}

/* For a snapshot that has to stay. `reached` says what was reached before it was taken, and is kept up to date. */
static void
require_merged(const List *relids, ReadLevel level, ReadReached *reached, Snapshot snapshot)
{
	ReadReached at_level = *reached;

	/* A snapshot that has reached one level may be serving another now. */
	at_level.level = level;
	if (!reach_merged(relids, &at_level, snapshot))
		read_report_too_old(level, read_merged_index());
	reached->merged_as_of_us = at_level.merged_as_of_us;
	reached->lacks_members = at_level.lacks_members;
}

/* A function may read any table, and cannot wait in a worker. */
static bool
reach_repaired(const QueryDesc *query)
{
	List	   *relids = relations_of(query->plannedstmt);
	bool		is_whole = read_reach_repaired(relids, read_calls_in_workers(query->plannedstmt), query->snapshot);

	list_free(relids);
	return is_whole;
}

static void
read_hooks_serve(QueryDesc *query, ReadLevel level)
{
	const PlannedStmt *stmt = query->plannedstmt;
	List	   *relids = relations_of(stmt);
	ReadReached reached;

	if (level == READ_CAUSAL && (stmt->rowMarks != NIL || stmt->resultRelations != NIL))
		token_follows_updates();
	if (!snapshot_swap_is_possible(query) || (snapshot_mark(query->snapshot) != 0 && !continues_statement(query)))
	{
		if (IsolationUsesXactSnapshot())
		{
			serve_in_transaction(level);
			read_check_plan(stmt, level, transaction_reached.index);
		}
		else
			serve_fixed(query, level);
		require_merged(relids, level, IsolationUsesXactSnapshot() ? &transaction_reached : &find_known(query->snapshot)->reached,
					   query->snapshot);
		if (!reach_repaired(query))
			read_report_repaired();
		if (level == READ_CAUSAL)
			read_saw_changes(relids);
		list_free(relids);
		return;
	}
	if (owner_has_reached(query->snapshot, level))
	{
		reached = find_known(query->snapshot)->reached;
		read_check_plan(stmt, level, reached.index);
	}
	else
	{
		read_reach(level, &reached);
		read_check_plan(stmt, level, reached.index);
		reached.index = Max(reached.index, node_snapshot_index());
		if (!read_snapshot_holds(query->snapshot, reached.index))
			snapshot_swap_query(query);
	}
	reached.level = level;
	if (!reach_merged(relids, &reached, query->snapshot))
		snapshot_swap_query(query);
	if (read_may_share_snapshot(stmt) && !reach_merged_in_advance(&reached, query->snapshot))
		snapshot_swap_query(query);
	while (!reach_repaired(query))
		snapshot_swap_query(query);
	remember_query(query, &reached);
	read_note(&reached);
	if (level == READ_CAUSAL)
	{
		read_saw_changes(relids);
		token_saw(node_snapshot_index());
	}
	list_free(relids);
}

static void
serve_or_replay(QueryDesc *query, ReadLevel level)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		read_hooks_serve(query, level);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		if (geterrcode() != ERRCODE_T_R_SERIALIZATION_FAILURE || xact.state != XACT_LOST || !replay_postpones_error())
			PG_RE_THROW();
	}
	PG_END_TRY();
}

/* The stable functions of a cascade use its snapshot, which is newer than that of its statement. */
static void
pass_on_to_cascade(const QueryDesc *query, ReadLevel level)
{
	if (query->plannedstmt->commandType != CMD_SELECT && !IsolationUsesXactSnapshot() &&
		latest_for[level] == GetCurrentStatementStartTimestamp())
		remember_snapshot(query->snapshot, &latest[level], false);
}

/* A worker cannot wait. Its first query is its part of the plan, and has the level that the session has reached. */
static void
check_level_in_worker(const QueryDesc *query)
{
	static ReadLevel reached = READ_STRONG; /* an index is built without a plan */
	const ReadLevel level = read_level();

	if (query->dest->mydest == DestTupleQueue)
		reached = level;
	else if (level != READ_EVENTUAL && level != reached && reached != READ_STRONG &&
			 !frame_active && session_in_replicated_database() && read_has_to_wait(query->plannedstmt))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot change to read consistency \"%s\" in a parallel worker",
						read_level_name(level)),
				 errhint("Declare the function PARALLEL RESTRICTED, or set the level for the calling query.")));
}

static ReadLevel
level_of_large_objects(void)
{
	if (read_level_is_lazy() && read_default_covers_large_objects())
		return READ_STRONG;
	return read_level_of_local();
}

/* PL/pgSQL prepares a simple expression once in a transaction, and only that passes read_object_access(). */
static bool
may_open_large_object(void)
{
	return large_object_lxid == compat_proc_lxid(MyProc) && read_level_applies() &&
		may_have_to_wait(level_of_large_objects());
}

/*
 * A monitoring query that joins catalogs may have the snapshot of a stable function, which a later query must not
 * replace. So it waits too, unless its statement has been able to do without the cluster so far.
 */
static bool
must_fix_snapshot(const QueryDesc *query)
{
	return read_statement_has_waited() && query->plannedstmt->relationOids != NIL && read_sees_only_catalogs(query->plannedstmt) &&
		snapshot_mark(query->snapshot) == 0 && snapshot_swap_is_possible(query);
}

static pg_noinline void
examine_query(QueryDesc *query, int eflags, ReadLevel level)
{
	const PlannedStmt *stmt = query->plannedstmt;
	Snapshot	snapshot = query->snapshot;

	if (!read_level_applies())
		return;
	if (read_is_implicit(query, eflags))
	{
		if (read_is_for_extension())
			return;

		/* The triggers of a cascade see its rows. */
		if (stmt->commandType != CMD_SELECT && !reach_repaired(query))
			read_report_repaired();
		pass_on_to_cascade(query, level);
		return;
	}
	if (!read_has_to_wait(stmt) && !read_fires_triggers(stmt) && !must_fix_snapshot(query))
	{
		if (!snapshot_is_shared(query))
			snapshot_set_exempt(snapshot);
		return;
	}

	/* Catalogs do not make such a query wait, nor do those that its stable functions read. */
	if (snapshot_is_exempt(snapshot) && snapshot_is_shared(query) && read_sees_only_catalogs(stmt))
		return;
	if (level != READ_EVENTUAL || read_may_see_replicated(stmt) || read_returns_large_object(stmt))
		serve_or_replay(query, level);
}

static void
serve_at_level(QueryDesc *query, int eflags, ReadLevel level)
{
	if (may_have_to_wait(level))
		examine_query(query, eflags, level);
	else if (query->plannedstmt->relationOids != NIL && snapshot_mark(query->snapshot) == 0 &&
			 !read_is_implicit(query, eflags))
		(void) snapshot_set_mark(query->snapshot);
}

/* A function would read stale rows in a worker, which cannot wait. The plan may be a kept one. */
static void
forbid_workers_unless_strong(QueryDesc *query)
{
	PlannedStmt *copy;

	if (IsolationUsesXactSnapshot() ?
		transaction_lxid == compat_proc_lxid(MyProc) && transaction_reached.strong :
		owner_has_reached(query->snapshot, READ_STRONG))
		return;
	copy = MemoryContextAlloc(GetMemoryChunkContext(query), sizeof(PlannedStmt));
	*copy = *query->plannedstmt;
	copy->parallelModeNeeded = false;
	query->plannedstmt = copy;
}

/* The query of a foreign key has to wait itself if its statement has changed a local table. */
static pg_noinline void
serve_lazily(QueryDesc *query, int eflags)
{
	const PlannedStmt *stmt = query->plannedstmt;
	ReadReached reached;

	if (!read_level_applies() || read_is_for_extension())
		return;
	if (read_is_implicit(query, eflags) && read_statement_has_waited())
		examine_query(query, eflags, READ_STRONG);
	else if (read_default_covers_query(stmt) ||
			 (snapshot_mark(query->snapshot) == 0 && snapshot_swap_is_possible(query) &&
			  read_default_may_lend_snapshot(stmt) && read_try_strong(&reached)))
		serve_or_replay(query, READ_STRONG);
	else
	{
		serve_at_level(query, eflags, READ_EVENTUAL);
		if (read_calls_in_workers(stmt))
			forbid_workers_unless_strong(query);
	}
}

void
read_before_query(QueryDesc *query, int eflags)
{
	if (query->snapshot == InvalidSnapshot || (eflags & EXEC_FLAG_EXPLAIN_ONLY) != 0)
		return;
	if (IsParallelWorker())
		check_level_in_worker(query);
	else if (read_level_is_lazy())
		serve_lazily(query, eflags);
	else
		serve_at_level(query, eflags, read_level_of_local());
}

/* ---------- utility commands ---------- */

/*
 * The transaction's snapshot is still to be taken: now is the time to wait. Also
 * where another level or token was set since.
 */
static void
prepare_transaction_snapshot(void)
{
	ReadReached reached;
	ReadLevel	level = read_level();

	if (!may_have_to_wait(level) || !IsTransactionBlock() ||
		IsAbortedTransactionBlockState() || !IsolationUsesXactSnapshot() ||
		HaveRegisteredOrActiveSnapshot() || !read_level_applies())
		return;
	if (transaction_lxid == compat_proc_lxid(MyProc) &&
		(level == READ_STRONG || level == READ_BOUNDED) &&
		read_still_good(level, &transaction_reached, InvalidSnapshot))
	{
		/* BEGIN may have waited under a lazy level, and so left out asynchronous tables. */
		if (level == READ_STRONG)
			(void) reach_merged_in_advance(&transaction_reached, InvalidSnapshot);
		return;
	}
	if (!read_level_is_lazy() || !read_try_strong(&reached))
		read_reach(read_level_of_local(), &reached);
	(void) reach_merged_in_advance(&reached, InvalidSnapshot);
	reached.index = Max(reached.index, node_snapshot_index());
	transaction_reached = reached;
	transaction_lxid = compat_proc_lxid(MyProc);
}

static bool
begins_or_sets(const Node *stmt)
{
	return IsA(stmt, VariableSetStmt) ||
		((const TransactionStmt *) stmt)->kind == TRANS_STMT_BEGIN ||
		((const TransactionStmt *) stmt)->kind == TRANS_STMT_START;
}

/* For what reads with the active snapshot, and starts no query. */
static void
serve_active_snapshot(const List *relids, ReadLevel level)
{
	ReadReached reached;
	uint64		newest;

	if (IsolationUsesXactSnapshot())
	{
		serve_in_transaction(level);
		require_merged(relids, level, &transaction_reached, GetActiveSnapshot());
	}
	else
	{
		read_reach(level, &reached);
		newest = Max(reached.index, node_snapshot_index());
		if (read_snapshot_holds(GetActiveSnapshot(), newest) || snapshot_swap_utility())
			reached.index = newest;
		else if (!read_snapshot_holds(GetActiveSnapshot(), reached.index))
			read_report_too_old(level, reached.index);
		if (!reach_merged(relids, &reached, GetActiveSnapshot()) && !snapshot_swap_utility())
			read_report_too_old(level, read_merged_index());
	}
	while (!read_reach_repaired(relids, false, GetActiveSnapshot()))
		if (!snapshot_swap_utility())
			read_report_repaired();
	if (level == READ_CAUSAL)
		read_saw_changes(relids);
	if (IsolationUsesXactSnapshot())
		return;
	remember_snapshot(GetActiveSnapshot(), &reached, false);
	read_note(&reached);
	if (level == READ_CAUSAL)
		token_saw(node_snapshot_index());
}

/* COPY FROM reads too: its foreign keys are checked as part of the statement. */
static void
serve_copy(const CopyStmt *stmt)
{
	ReadLevel	level = read_level_of_local();
	Oid			relid;

	if (stmt->relation == NULL || !read_level_applies() || !ActiveSnapshotSet())
		return;
	relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	if (read_level_is_lazy() && read_default_covers_table(relid))
		level = READ_STRONG;
	else if (stmt->is_from && may_open_large_object())
		level = level_of_large_objects();
	if (!may_have_to_wait(level))
		return;
	if (read_table_has_to_wait(relid) || (stmt->is_from && (may_open_large_object() || read_is_temporary_with_triggers(relid))))
		serve_active_snapshot(list_make1_oid(relid), level);
	else if (!stmt->is_from && !IsolationUsesXactSnapshot())
	{
		const ReadReached nothing = {0};

		/* The scan has not registered the snapshot, so the query of an output function must not replace it. */
		remember_snapshot(GetActiveSnapshot(), &nothing, false);
	}
}

/* Drivers call these functions without a query, and so without a portal. A query has mostly waited already. */
void
read_object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	const Known *before;
	ReadLevel	level;

	if (access != OAT_FUNCTION_EXECUTE)
		return;
	if (read_level_is_lazy())
		read_default_note_function(object_id);
	if (!read_function_has_to_wait(object_id))
		return;
	large_object_lxid = compat_proc_lxid(MyProc);
	if (!read_level_applies() || read_is_for_extension() || !ActiveSnapshotSet())
		return;
	level = level_of_large_objects();
	if (!may_have_to_wait(level))
		return;
	before = find_known(GetActiveSnapshot());
	if (before == NULL || before->reached.level != level)
		serve_active_snapshot(NIL, level);
}

static bool
names_function(Node *node, void *context)
{
	return node != NULL && (IsA(node, FuncCall) || raw_expression_tree_walker(node, names_function, context));
}

static bool
runs_code_outside_query(Node *stmt)
{
	if (IsA(stmt, CallStmt))
		return !tables_is_own_namespace(get_func_namespace(castNode(CallStmt, stmt)->funcexpr->funcid));
	return IsA(stmt, DoStmt) || (IsA(stmt, ExecuteStmt) && names_function((Node *) castNode(ExecuteStmt, stmt)->params, NULL));
}

/* By the time that a query inside waits, the code is running and the right to run it has been checked. */
static void
serve_code(Node *stmt, ReadLevel level)
{
	ReadReached reached;

	if (!runs_code_outside_query(stmt) || !read_level_applies())
		return;

	/* BEGIN may have waited for the whole transaction. */
	if (transaction_lxid != compat_proc_lxid(MyProc) || transaction_reached.level != level)
		read_reach(level, &reached);
	AcceptInvalidationMessages();
}

DestReceiver *
read_before_utility(Node *stmt, ProcessUtilityContext context, DestReceiver *dest)
{
	if (context == PROCESS_UTILITY_TOPLEVEL && may_have_to_wait(read_level_of_local()))
		serve_code(stmt, read_level_of_local());
	switch (nodeTag(stmt))
	{
		case T_CopyStmt:
			if (may_have_to_wait(read_level()))
				serve_copy((CopyStmt *) stmt);
			break;
		case T_CallStmt:
			if (may_open_large_object() && context == PROCESS_UTILITY_TOPLEVEL &&
				ActiveSnapshotSet())
				serve_active_snapshot(NIL, level_of_large_objects());
			break;
		case T_ExplainStmt:
			if (read_level_applies() && member_may(NEED_MEMBERSHIP))
				return read_explain_begin(dest, ((ExplainStmt *) stmt)->options);
			break;
		default:
			break;
	}
	return dest;
}

void
read_after_utility(Node *stmt, ProcessUtilityContext context)
{
	if ((IsA(stmt, TransactionStmt) || IsA(stmt, VariableSetStmt)) &&
		context == PROCESS_UTILITY_TOPLEVEL && begins_or_sets(stmt))
		prepare_transaction_snapshot();
}
