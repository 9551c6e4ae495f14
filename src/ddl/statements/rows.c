/*-------------------------------------------------------------------------
 *
 * rows.c
 *		COPY, TRUNCATE and LOCK TABLE, which change rows or lock them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/heap.h"
#include "catalog/pg_inherits.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

#include "ddl/statements/statements.h"
#include "feature.h"
#include "lib/disk_reserve.h"
#include "rows/capture.h"
#include "rows/large/large_xact.h"
#include "rows/loading/tablesync_guard.h"
#include "rows/loading/tablesync_stale.h"
#include "rows/session.h"

/*
 * Check a table that a utility statement changes. We keep no lock on it: the
 * statement takes its own after checking privileges.
 */
static RelKind
check_target(const RangeVar *name)
{
	Oid			relid = ddl_relid(name);
	RelKind		kind;

	if (!OidIsValid(relid))
		return REL_FREE;
	kind = keys_rel_kind_locking(relid);
	mixed_check_target(relid, kind);
	return kind;
}

/* COPY of a table does not pass through ExecutorStart. */
void
copy_run(DdlPlan *plan, Utility *u)
{
	const CopyStmt *stmt = castNode(CopyStmt, u->pstmt->utilityStmt);
	Oid			replicated = InvalidOid;

	/* The query of COPY (query) TO passes through the executor's hooks like any other. */
	if (stmt->relation == NULL)
	{
		utility_execute(u);
		return;
	}
	tablesync_guard_check_copy(stmt->relation);
	if (stmt->is_from)
	{
		if (check_target(stmt->relation) == REL_REPLICATED)
			replicated = ddl_relid(stmt->relation);
		claim_await(replicated);
		if (skipped_tables(list_make1(stmt->relation)))
		{
			u->pstmt = skipped_copy_nothing(u->pstmt);
			utility_execute(u);
			return;
		}
	}
	if (OidIsValid(replicated))
		long_statement_copy(u, replicated);
	else
		utility_execute(u);
	tablesync_check_snapshot();
}

/* The tables that CASCADE adds need the privilege, unlike children. */
static void
truncate_search(DdlPlan *plan)
{
	const TruncateStmt *stmt = castNode(TruncateStmt, plan->stmt);
	List	   *children = NIL;
	int			before = 0;

	foreach_node(RangeVar, name, stmt->relations)
	{
		Oid			relid = ddl_relid(name);

		if (!OidIsValid(relid))
			continue;
		plan->relids = list_append_unique_oid(plan->relids, relid);
		if (!name->inh)
			continue;
		ddl_reach_children(plan, relid);
		children = list_concat(children, find_all_inheritors(relid, NoLock, NULL));
	}

	/* CASCADE follows foreign keys, and those of the tables that it finds in turn. */
	while (stmt->behavior == DROP_CASCADE && list_length(plan->relids) > before)
	{
		before = list_length(plan->relids);
		plan->relids = list_concat_unique_oid(plan->relids, heap_truncate_find_FKs(list_concat_copy(plan->relids, children)));
	}
}

/* Any role can have a temporary table, so those do not count. */
static bool
may_truncate_lasting_table(Oid relid)
{
	return ddl_is_table(relid) && get_rel_persistence(relid) != RELPERSISTENCE_TEMP &&
		pg_class_aclcheck(relid, GetUserId(), ACL_TRUNCATE) == ACLCHECK_OK;
}

/*
 * TRUNCATE builds empty indexes before its commit frees the old files.  So on a full disk this
 * member cannot wait with the release of its reserve until the entry is in the log, as the others
 * do (node/raft_worker/full_disk.c).  PostgreSQL has not checked the privileges yet.
 */
static void
truncate_make_room(const DdlPlan *plan)
{
	if (XactReadOnly || disk_free_bytes() >= DISK_NEARLY_FULL_BYTES)
		return;
	foreach_oid(relid, plan->relids)
	{
		if (may_truncate_lasting_table(relid) && disk_reserve_release())
			ereport(LOG,
					(errmsg("this member's disk is full, so its reserve is released for a TRUNCATE")));
	}
}

void
truncate_run(DdlPlan *plan, Utility *u)
{
	TruncateStmt *stmt = castNode(TruncateStmt, u->pstmt->utilityStmt);
	TruncateScope *scope;
	List	   *invalid_indexes;

	foreach_ptr(RangeVar, table, stmt->relations)
	{
		/* The table may have been created on another member just now. */
		if (!OidIsValid(ddl_relid(table)))
			ddl_await_current_catalog();
	}

	/* Truncating an ordinary table counts as changing it. */
	foreach_node(RangeVar, table, stmt->relations)
		(void) check_target(table);
	if (skipped_tables(stmt->relations))
		return;
	ddlkeys_note_utility();
	truncate_search(plan);
	ddl_lock_statement(plan);
	truncate_make_room(plan);
	invalid_indexes = invalid_indexes_of(plan->relids);
	scope = truncate_begin(stmt);
	utility_execute(u);
	truncate_end(scope);
	revived_indexes_send(invalid_indexes);
}

void
lock_table_run(DdlPlan *plan, Utility *u)
{
	const LockStmt *stmt = castNode(LockStmt, plan->stmt);

	ddlkeys_note_utility();
	rowlocks_protect_own_tables(stmt);
	plan->lockmode = stmt->mode;
	plan->nowait = stmt->nowait;
	/* In a weaker mode it admits writers. */
	foreach_node(RangeVar, table, stmt->mode >= ShareLock ? stmt->relations : NIL)
	{
		Oid			relid = ddl_relid(table);

		if (OidIsValid(relid) && ddl_may_look_at(plan, relid))
			plan->relids = lappend_oid(plan->relids, relid);
		ddl_reach_locked(plan, relid, table->inh);
	}
	foreach_oid(reached, plan->reached)
		readonly_check_table(reached);
	ddl_lock_statement(plan);
	utility_execute(u);
	rowlocks_lock_table(stmt);
	tablesync_check_snapshot();
}
