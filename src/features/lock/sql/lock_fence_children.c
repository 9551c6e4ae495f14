/*-------------------------------------------------------------------------
 *
 * lock_fence_children.c
 *		Keeping a fence whole when a table gets partitions or children.
 *
 * PostgreSQL copies a row trigger to partitions, but not to children that
 * inherit. So we give a trigger to each child of a table with a fence. The
 * rows that a new partition or child brings along pass no trigger at all.
 *
 * Both are dealt with at the origin, after the statement, by statements and
 * row changes of the same transaction. All state is process-local.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "ddl/ddl.h"
#include "features/lock/sql/lock_sql.h"
#include "lib/backend_util.h"
#include "lib/database_number.h"
#include "lib/internal_sql.h"
#include "rows/store/apply.h"
#include "rows/tables.h"

#define CHILD_TRIGGER	"quorum_inherited_fence"

PG_FUNCTION_INFO_V1(quorum_fence_children);

/* Tables that have got or lost a parent in the running statement; in TopTransactionContext. */
static List *moved_tables = NIL;

List *
lock_fenced_ancestors(Oid relid)
{
	return internal_sql_oids("WITH RECURSIVE above(relid) AS (SELECT $1 UNION SELECT inhparent "
							 "FROM above JOIN pg_inherits ON inhrelid = relid) "
							 "SELECT relid FROM above JOIN pg_trigger ON tgrelid = relid "
							 "WHERE relid <> $1 AND tgname = 'quorum_fence' AND tgparentid = 0 "
							 "AND tgfoid = 'quorum.fence_row'::regproc ORDER BY 1", SQL_OID(relid));
}

/* As the current role, and on all members. */
static void
set_child_trigger(Oid relid, bool wanted)
{
	const char *name = qualified_rel_name(relid);
	const char *statement = wanted ?
		psprintf("CREATE TRIGGER " CHILD_TRIGGER " AFTER INSERT OR UPDATE ON %s FOR EACH ROW EXECUTE FUNCTION quorum.inherited_fence_row()", name) :
		psprintf("DROP TRIGGER " CHILD_TRIGGER " ON %s", name);

	(void) DirectFunctionCall1(quorum_execute_ddl, CStringGetTextDatum(statement));
}

/*
 * Of this table and all below it, exactly those whose ancestor has a fence have the trigger
 * afterwards.
 */
static void
set_child_triggers(Oid root)
{
	if (get_rel_relkind(root) == RELKIND_PARTITIONED_TABLE || get_rel_relispartition(root))
		return;
	foreach_oid(relid, find_all_inheritors(root, AccessShareLock, NULL))
	{
		bool		wanted = lock_fenced_ancestors(relid) != NIL;

		if (!isOtherTempNamespace(get_rel_namespace(relid)) && wanted != OidIsValid(get_trigger_oid(relid, CHILD_TRIGGER, true)))
			set_child_trigger(relid, wanted);
	}
}

/* _fence_children(rel) - after the table has got or lost its fence */
Datum
quorum_fence_children(PG_FUNCTION_ARGS)
{
	if (get_rel_name(PG_GETARG_OID(0)) != NULL &&
		compat_owns_relation(PG_GETARG_OID(0), GetUserId()))
		set_child_triggers(PG_GETARG_OID(0));
	PG_RETURN_VOID();
}

/*
 * A fence writes its memory table with the rights of the owner, and its arguments name that table.
 * So the TRIGGER privilege is not enough. The copy that a partition gets has the arguments that the
 * owner chose.
 */
static void
check_new_trigger(Oid trigger_id)
{
	HeapTuple	row = internal_sql_find_row(TriggerRelationId, TriggerOidIndexId, SnapshotSelf,
											trigger_id);
	const FormData_pg_trigger *trigger = row != NULL ? (Form_pg_trigger) GETSTRUCT(row) : NULL;

	if (trigger != NULL && !OidIsValid(trigger->tgparentid) &&
		tables_is_own_namespace(get_func_namespace(trigger->tgfoid)) &&
		strcmp(get_func_name(trigger->tgfoid), "fence_row") == 0 &&
		!compat_owns_relation(trigger->tgrelid, GetUserId()))
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_TABLE, get_rel_name(trigger->tgrelid));
}

void
lock_fence_object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if (access == OAT_POST_CREATE && class_id == TriggerRelationId && !superuser() &&
		!replication_is_applying())
		check_new_trigger(object_id);
	if (access != OAT_POST_ALTER || class_id != InheritsRelationId || replication_is_applying() || !session_in_home_database())
		return;
	append_oid_in(TopTransactionContext, &moved_tables, object_id);
}

/* A repair of a stopped member must not need the cluster. */
void
lock_fence_after_utility(Node *stmt, bool failed)
{
	List	   *tables = moved_tables;

	if (tables == NIL || ddl_depth > 0)
		return;
	moved_tables = NIL;
	if (failed)
		return;
	CommandCounterIncrement();
	if (!OidIsValid(tables_catalog_oid()) || !member_may(NEED_PROGRESS))
		return;
	foreach_oid(table, tables)
	{
		const char	relkind = get_rel_relkind(table);

		if (relkind != RELKIND_RELATION && relkind != RELKIND_PARTITIONED_TABLE && relkind != RELKIND_FOREIGN_TABLE)
			continue;
		set_child_triggers(table);
		if (!IsA(stmt, CreateForeignTableStmt)) /* its server need not answer yet */
			lock_fence_see_rows(table);
	}
}

void
lock_fence_transaction_end(void)
{
	moved_tables = NIL;
}
