/*-------------------------------------------------------------------------
 *
 * maintenance.c
 *		VACUUM, CLUSTER and REINDEX on a member while others write the table.
 *
 * These statements are local, but their locks exclude the apply
 * worker, which would cancel them. There are two ways out.
 *
 * The apply worker waits, for quorum.max_apply_delay. No other member notices,
 * and it needs no majority. But all commits of this member wait too, so it is
 * for small tables, and for roles that may hold up the server.
 *
 * Otherwise the statement takes the table's DDL lock. Its writers then wait on
 * all members, as on one server, and no entry needs the table. Only statements
 * that name their tables do: the others would close all tables for as long as
 * it takes to process all.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_inherits.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "lib/backend_util.h"
#include "node/writer/writer.h"
#include "rows/locks/ddl_lock.h"
#include "feature.h"
#include "node/apply_conflict.h"
#include "node/node.h"
#include "rows/tables.h"

/* What is read and written in about a second. */
#define SMALL_BLOCKS	(64 * 1024 * 1024 / BLCKSZ)

static bool
has_option(List *options, const char *name)
{
	DefElem    *option = ddl_option(options, name);

	return option != NULL && defGetBoolean(option);
}

/* Does it exclude writers for more than a moment? *names are the relations that it names. */
static bool
excludes_writers(DdlPlan *plan, List **names)
{
	if (IsA(plan->stmt, ClusterStmt))
	{
		*names = list_make1(castNode(ClusterStmt, plan->stmt)->relation);
		return true;
	}
	if (IsA(plan->stmt, ReindexStmt))
	{
		*names = list_make1(castNode(ReindexStmt, plan->stmt)->relation);
		return !has_option(castNode(ReindexStmt, plan->stmt)->params, "concurrently");
	}
	foreach_node(VacuumRelation, table, castNode(VacuumStmt, plan->stmt)->rels)
		*names = lappend(*names, table->relation);
	plan->nowait = has_option(castNode(VacuumStmt, plan->stmt)->options, "skip_locked");
	return has_option(castNode(VacuumStmt, plan->stmt)->options, "full");
}

bool
maintenance_rebuilds_indexes(Node *stmt)
{
	return !IsA(stmt, VacuumStmt) || has_option(castNode(VacuumStmt, stmt)->options, "full");
}

/* Each index means a pass over the table. One that is locked counts as large. */
static uint64
blocks_to_process(Oid relid)
{
	Relation	rel;
	uint64		blocks = 0;

	if (!ConditionalLockRelationOid(relid, AccessShareLock))
		return SMALL_BLOCKS;
	rel = try_relation_open(relid, NoLock);
	if (rel != NULL && RELKIND_HAS_TABLE_AM(rel->rd_rel->relkind))
	{
		blocks = (uint64) RelationGetNumberOfBlocks(rel) * (1 + list_length(RelationGetIndexList(rel)));
		if (OidIsValid(rel->rd_rel->reltoastrelid))
			blocks += blocks_to_process(rel->rd_rel->reltoastrelid);
	}
	if (rel != NULL)
		relation_close(rel, NoLock);
	UnlockRelationOid(relid, AccessShareLock);
	return blocks;
}

/* A DDL lock closes all partitions, while the one that is named is often not written any more. */
static bool
apply_worker_can_wait_for(Oid relid)
{
	uint64		blocks = 0;

	if (get_rel_relispartition(relid))
		return true;
	foreach_oid(member, tables_with_partitions(relid, NoLock))
		blocks += blocks_to_process(member);
	return blocks < SMALL_BLOCKS;
}

static List *
tables_to_process(const DdlPlan *plan, List *names)
{
	List	   *relids = NIL;

	foreach_ptr(RangeVar, name, names)
	{
		Oid			relid = name != NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;

		relid = ddl_table_if_index(relid);
		if (IsA(plan->stmt, VacuumStmt) && get_rel_relkind(relid) == RELKIND_RELATION &&
			compat_vacuums_children(name))
			relids = list_concat(relids, find_all_inheritors(relid, NoLock, NULL));
		else if (OidIsValid(relid))
			relids = lappend_oid(relids, relid);
	}
	return relids;
}

static List *
tables_to_close(const DdlPlan *plan, List *names, bool may_hold_up)
{
	List	   *relids = NIL;

	foreach_oid(relid, tables_to_process(plan, names))
	{
		if (compat_may_maintain(relid, GetUserId()) && ddl_may_look_at(plan, relid) &&
			tables_id_of_oid(relid) != 0 && !(may_hold_up && apply_worker_can_wait_for(relid)))
			relids = lappend_oid(relids, relid);
	}
	return relids;
}

/* Maintenance is also what repairs a member that is cut off or has stopped. */
static bool
can_take_ddl_locks(void)
{
	if (writer_is_single() && !writer_is_here())
		return false;			/* it would abort the writer's transactions */
	return member_may(NEED_DDL_LOCK);
}

static void
end_maintenance(int code, Datum arg)
{
	ddl_lock_statement_end();
	conflict_maintenance_ends();
}

static pg_noinline void
begin_maintenance(DdlPlan *plan, bool is_top_level)
{
	List	   *names = NIL;
	bool		is_long = excludes_writers(plan, &names);
	bool		may_hold_up = is_quorum_admin();

	if (is_long && can_take_ddl_locks())
		ddl_lock_acquire_behind_writers(tables_to_close(plan, names, may_hold_up), plan->lockmode, plan->nowait,
										!IsInTransactionBlock(is_top_level));
	conflict_maintenance_begins(is_long && may_hold_up);
}

void
maintenance_execute(DdlPlan *plan, Utility *u)
{
	static bool exit_registered = false;

	/* Not PG_ENSURE_ERROR_CLEANUP(): the statement may register such callbacks of its own. */
	if (!exit_registered)
		before_shmem_exit(end_maintenance, 0);
	exit_registered = true;
	PG_TRY();
	{
		begin_maintenance(plan, u->context == PROCESS_UTILITY_TOPLEVEL);
		utility_execute(u);
	}
	PG_FINALLY();
	{
		end_maintenance(0, 0);
	}
	PG_END_TRY();
}
