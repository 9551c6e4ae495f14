/*-------------------------------------------------------------------------
 *
 * statement_lock.c
 *		Which DDL locks a statement acquires, and which local writers it excludes.
 *
 * A statement that changes a replicated table has that table's key exclusive. So certification
 * refuses it if any writer of the table commits first, and under steady writes it would never
 * succeed. To prevent that, it keeps writers out while it runs.
 *
 * Writers on other members are kept out by a DDL lock (rows/locks/ddl_lock.c). Writers on this
 * member are normally kept out by PostgreSQL's own lock. But PostgreSQL admits them beside some
 * statements, and a partitioned table has one key for all its partitions, while PostgreSQL may lock
 * only one of them. In those cases we take a stronger local lock.
 *
 * None of this is needed for correctness. A lock that we miss costs a 40001.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "rows/locks/ddl_lock.h"
#include "node/node.h"
#include "rows/cover.h"
#include "rows/store/apply.h"
#include "rows/tables.h"

/* Makes this member's writers of the replicated table wait, in all its partitions. */
static void
lock_out_local_writers(Oid relid)
{
	uint32		id = tables_id_of_oid(relid);
	Oid			root = id ? tables_oid_of(id) : InvalidOid;

	if (!OidIsValid(root))
		return;
	LockRelationOid(root, ShareRowExclusiveLock);
	(void) tables_with_partitions(root, ShareRowExclusiveLock);
}

/*
 * Is it a partition whose replicated table is not among `relids`? Then PostgreSQL admits writers of
 * the other partitions, which use the same key.
 */
static bool
is_lone_partition(Oid relid, List *relids)
{
	uint32		id;

	if (!get_rel_relispartition(relid))
		return false;
	id = tables_id_of_oid(relid);
	foreach_oid(other, relids)
	{
		if (!get_rel_relispartition(other) && tables_id_of_oid(other) == id)
			return false;
	}
	return true;
}

/*
 * A DDL lock is taken before PostgreSQL checks the statement. Without the same privilege checks
 * here, any role could stop the cluster's writers of any table. If the checks fail we lock nothing,
 * and PostgreSQL raises its usual error.
 */
bool
ddl_is_permitted(const DdlPlan *plan)
{
	const DdlOps *ops = plan->ops;

	foreach_oid(relid, plan->relids)
	{
		if (!compat_owns_relation(relid, GetUserId()) && !(ops->permits != NULL && ops->permits(plan->stmt, relid)) &&
			!(ops->privilege != 0 && pg_class_aclcheck(relid, GetUserId(), ops->privilege) == ACLCHECK_OK))
			return false;
	}
	return true;
}

/* Does PostgreSQL lock each partition whose writers the statement concerns? */
static bool
has_enough_locks(Node *stmt)
{
	return IsA(stmt, LockStmt) || IsA(stmt, TruncateStmt) || IsA(stmt, IndexStmt) ||
		(IsA(stmt, DropStmt) && castNode(DropStmt, stmt)->removeType == OBJECT_INDEX);
}

void
ddl_lock_statement(DdlPlan *plan)
{
	List	   *named;
	List	   *all;
	List	   *type_users;

	Assert(!plan->light);
	Assert(!replication_is_applying());
	if (quorum_ddl_lock_timeout_ms == 0 || !member_may(NEED_MEMBERSHIP) || !ddl_is_permitted(plan))
		return;

	/* Also lock the tables that PostgreSQL will lock although the statement does not name them. */
	DDL_STEP(plan, reach);
	named = ddl_lock_synchronous_of(plan->relids);
	all = list_concat_unique_oid(list_copy(named), ddl_lock_synchronous_of(plan->reached));
	ddl_lock_acquire_behind_writers(all, plan->lockmode, plan->nowait, false);

	/*
	 * NOWAIT must not wait for further locks. And with one writer, a conflict on the table's key is
	 * ignored where PostgreSQL's locks have kept the two transactions apart (rows/cover.c).
	 */
	if (plan->nowait || (cover_applies() && has_enough_locks(plan->stmt)))
		return;
	type_users = ddl_type_users(plan->searched_type);
	foreach_oid(named_relid, named)
	{
		/* These are the cases in which PostgreSQL would let writers of a named table proceed. */
		if (plan->admits_writers || plan->lockmode < ShareLock ||
			list_member_oid(type_users, named_relid) ||
			is_lone_partition(named_relid, plan->reached))
			lock_out_local_writers(named_relid);
	}
	foreach_oid(other, list_difference_oid(all, named))
	{
		if (is_lone_partition(other, all))
			lock_out_local_writers(other);
	}
}
