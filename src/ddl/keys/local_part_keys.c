/*-------------------------------------------------------------------------
 *
 * local_part_keys.c
 *		Keys for the locks of a prepared transaction with a local part.
 *
 * A "local part" is a change of tables that are not replicated. A prepared transaction that has one
 * cannot yield to the apply worker, since a rollback would lose that change. If an entry had to
 * wait for its locks, the apply worker would never reach the decision that releases them. So the
 * transaction holds keys that make the leader refuse every such entry.
 *
 * Another member's statement has no key for a local relation of this one. But it can reach that
 * relation only through something that the relation depends on, such as a type or a role, and has a
 * key for that. So we add the keys of all those objects.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"

#include "ddl/ddl_internal.h"
#include "ddl/keys/implied_keys.h"
#include "lib/backend_util.h"
#include "node/node.h"
#include "pg/held_locks.h"
#include "rows/large/large_object.h"
#include "rows/tables.h"

/* As they are, and as they were before this transaction: what it has dropped stays locked. */
static List *
catalog_rows(Oid catalog_id, Oid index, AttrNumber first, int nkeys, const Oid *values)
{
	return list_concat(ddl_former_catalog_rows(catalog_id, index, first, nkeys, values), ddl_catalog_rows(catalog_id, index, first, nkeys, values));
}

static void
add_dependencies(Oid class_id, Oid object_id, ObjectAddresses *seen)
{
	ObjectAddress object = {class_id, object_id, 0};
	Oid			here[] = {MyDatabaseId, class_id, object_id};

	if (object_address_present(&object, seen))
		return;
	add_exact_object_address(&object, seen);
	check_stack_depth();
	if (class_id == TypeRelationId)
	{
		Oid			row = get_typ_typrelid(object_id);

		/*
		 * Two statements reach a table through the type of a column without changing that type
		 * itself: the validation of a domain, and a change of the relation behind a row type.
		 */
		implied_keys_of_domain(object_id, false);
		if (OidIsValid(row))
		{
			ddlkeys_add_referenced(RelationRelationId, row, false, node_snapshot_index());
			add_dependencies(RelationRelationId, row, seen);
		}
	}
	foreach_ptr(const FormData_pg_depend, dependency,
				catalog_rows(DependRelationId, DependDependerIndexId, Anum_pg_depend_classid, 2,
							 here + 1))
	{
		ddlkeys_add_referenced(dependency->refclassid, dependency->refobjid, false, node_snapshot_index());
		add_dependencies(dependency->refclassid, dependency->refobjid, seen);
	}

	/* DROP OWNED and REASSIGN OWNED reach the object through its owner or a grantee. */
	foreach_ptr(const FormData_pg_shdepend, dependency,
				catalog_rows(SharedDependRelationId, SharedDependDependerIndexId,
							 Anum_pg_shdepend_dbid, 3, here))
	{
		if (dependency->refclassid == AuthIdRelationId && GetUserNameFromId(dependency->refobjid, true) != NULL)
			large_object_share_role(dependency->refobjid);
	}
}

/* With its defaults, constraints, indexes, triggers, rules and policies. */
static void
add_own_relation(const HeldLock *lock, ObjectAddresses *seen)
{
	Oid			key[] = {RelationRelationId, lock->relid};

	/* It may have changed the row of pg_class, as GRANT ON ALL TABLES does. */
	foreach_ptr(const FormData_pg_class, row, lock->modes >= LOCKBIT_ON(ShareUpdateExclusiveLock) ?
			catalog_rows(RelationRelationId, ClassOidIndexId, Anum_pg_class_oid, 1, &lock->relid) : NIL)
		ddlkeys_add_content_of(row->relnamespace, node_snapshot_index());
	add_dependencies(RelationRelationId, lock->relid, seen);
	foreach_ptr(const FormData_pg_depend, part,
				catalog_rows(DependRelationId, DependReferenceIndexId,
							 Anum_pg_depend_refclassid, 2, key))
	{
		if (part->deptype != DEPENDENCY_NORMAL)
			add_dependencies(part->classid, part->objid, seen);
	}
}

/* Not by SQL, whose locks would last until the decision. */
static bool
others_may_lack(Oid relid)
{
	Oid			key[] = {RelationRelationId, relid};

	return get_rel_relkind(relid) != RELKIND_INDEX && tables_id_of_oid(relid) == 0 &&
		catalog_rows(relid_by_name("quorum", "_object_origin"), relid_by_name("quorum", "_object_origin_pkey"), 1, 2, key) != NIL;
}

void
local_part_add_keys(void)
{
	ObjectAddresses *seen = new_object_addresses();

	foreach_ptr(const HeldLock, lock, held_locks(LOCK_MODES_FROM(AccessShareLock)))
	{
		ddlkeys_add_referenced(RelationRelationId, lock->relid, lock->modes >= LOCKBIT_ON(AccessExclusiveLock), node_snapshot_index());
		if (others_may_lack(lock->relid))
			add_own_relation(lock, seen);
	}
}
