/*-------------------------------------------------------------------------
 *
 * writer_statements.c
 *		Statements that read or lock: the writer's lease, and what the others refuse.
 *
 * Those that change something meet writer_require() in the kernel.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "executor/executor.h"
#include "parser/parsetree.h"
#include "tcop/tcopprot.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "features/reads/read.h"
#include "features/writer/writer_internal.h"
#include "lib/process_frame.h"
#include "node/databases/databases.h"
#include "node/starting.h"
#include "node/writer/unlogged.h"
#include "prepared/inherited.h"
#include "rows/session.h"
#include "rows/tables.h"

/* Monitoring has to answer, and with it the catalog queries of its functions. */
static bool
needs_lease(const QueryDesc *query)
{
	const PlannedStmt *stmt = query->plannedstmt;
	bool		is_clients = debug_query_string != NULL && strcmp(query->sourceText, debug_query_string) == 0;

	return read_has_to_wait(stmt) && (is_clients || !read_sees_only_catalogs(stmt));
}

/* The foreign keys of tables that any member writes may refer to the writer's. */
static void
check_row_locks(const PlannedStmt *stmt)
{
	foreach_node(PlanRowMark, mark, stmt->rowMarks)
	{
		if (RowMarkRequiresRowShareLock(mark->markType))
			readonly_check_table(rt_fetch(mark->rti, stmt->rtable)->relid);
	}
}

/* Is the snapshot of this SERIALIZABLE transaction not that of the one writer? */
static bool
is_outside_writer(void)
{
	writer_note_snapshot();
	return (writer_is_single() && !writer_is_here()) || writer_has_read_as_reader();
}

/* The writer's transactions leave nothing by which a reader here could find an anomaly. */
static void
refuse_serializable(void)
{
	if (writer_node() == node_id() || !writer_is_single())
		writer_require();
	else
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot use serializable mode on a member that is not the writer"),
				 errhint("Use REPEATABLE READ, or connect to the writer.")));
}

static void
check_serializable(List *relids, bool needs_writer)
{
	if (needs_writer)
		refuse_serializable();
	inherited_check_reads(relids);
}

/* Only the writer has their rows. COPY is left to work, for pg_dump. */
static void
refuse_unlogged(const PlannedStmt *stmt)
{
	foreach_node(RangeTblEntry, table, stmt->rtable)
	{
		if (table->rtekind != RTE_RELATION || table->rellockmode != AccessShareLock ||
			get_rel_persistence(table->relid) != RELPERSISTENCE_UNLOGGED || table->relkind != RELKIND_RELATION ||
			tables_is_own(table->relid))
			continue;
		node_await_applied_state();
		if (!writer_is_single() || !node_in_cluster())
			return;
		if (writer_node() != node_id())
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot read unlogged table \"%s\" on a member that is not the writer", get_rel_name(table->relid)),
					 errhint("Connect to the writer, or make it a logged table.")));
		if (member_may(NEED_MEMBERSHIP))
			writer_require();
	}
}

static bool
concerns_session(void)
{
	return writer_binds_process() && read_level_applies();
}

static bool
is_sessions_worker(void)
{
	return IsParallelWorker() && !frame_active && session_in_replicated_database();
}

void
writer_before_query(QueryDesc *query, int eflags)
{
	const PlannedStmt *stmt = query->plannedstmt;

	stale_database_await_reset_unless_reader();
	if ((eflags & EXEC_FLAG_EXPLAIN_ONLY) != 0)
		return;
	if (writer_is_single() && writer_has_just_retired() && concerns_session() && needs_lease(query))
		writer_await_proxies();
	if (IsolationIsSerializable() && concerns_session())
		check_serializable(stmt->relationOids, is_outside_writer() && read_has_to_wait(stmt) &&
						   !read_sees_only_catalogs(stmt) && read_may_see_replicated(stmt));

	/* A member that starts may not know of the writer yet. */
	if (!writer_is_single() && !node_is_replaying())
		return;
	if (writer_is_here() && !writer_has_lease() && concerns_session() && needs_lease(query))
		writer_await_lease();
	writer_check_client();
	if (writer_is_single() && stmt->rowMarks != NIL && concerns_session() && !read_is_implicit(query, eflags))
		check_row_locks(stmt);
	if (writer_is_here())
	{
		stale_database_await_reset();	/* the admission may have come since the call above */
		return;
	}
	if ((concerns_session() || is_sessions_worker()) && !read_is_implicit(query, eflags))
		refuse_unlogged(stmt);
	if (!writer_is_single() || !member_may(NEED_MEMBERSHIP) || !concerns_session())
		return;
	if (IsolationUsesXactSnapshot() || read_has_to_wait(stmt))
		writer_note_read();
}

static void
before_copy(const CopyStmt *copy)
{
	Oid			relid;

	writer_await_proxies();
	writer_await_lease();
	if (copy->is_from)
		return;
	relid = RangeVarGetRelid(copy->relation, NoLock, true);
	if (get_rel_relkind(relid) == RELKIND_RELATION &&
		get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED)
		stale_database_await_reset();	/* on a reader too */
	if (IsolationIsSerializable() && OidIsValid(relid))
		check_serializable(list_make1_oid(relid), is_outside_writer() && tables_id_of_oid(relid) != 0);
	writer_note_read();
}

PlannedStmt *
writer_before_utility(PlannedStmt *pstmt)
{
	Node	   *stmt = pstmt->utilityStmt;

	stale_database_await_reset_unless_reader();
	if (IsA(stmt, CopyStmt) && castNode(CopyStmt, stmt)->relation != NULL && concerns_session())
		before_copy(castNode(CopyStmt, stmt));
	if (!writer_is_single())
		return pstmt;
	writer_check_client();
	if (IsA(stmt, LockStmt) && castNode(LockStmt, stmt)->mode > RowExclusiveLock && concerns_session())
	{
		foreach_ptr(RangeVar, table, castNode(LockStmt, stmt)->relations)
			readonly_check_table(RangeVarGetRelid(table, NoLock, false));
	}
	return pstmt;
}

/* Large objects are read without a query. */
void
writer_object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if (access == OAT_FUNCTION_EXECUTE &&
		(object_id == F_LO_OPEN || object_id == F_LO_GET_OID || object_id == F_LO_GET_OID_INT8_INT4 || object_id == F_LO_EXPORT) &&
		writer_is_single() && concerns_session())
		writer_await_lease();
}
