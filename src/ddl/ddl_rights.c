/*-------------------------------------------------------------------------
 *
 * ddl_rights.c
 *		Checking privileges before taking a DDL lock.
 *
 * A DDL lock blocks writers on all servers, and is taken before PostgreSQL
 * checks the statement. So we first make the same privilege checks on the
 * tables concerned. If they fail we lock nothing, and PostgreSQL raises its
 * usual error. Any role that passes could lock the table on a single server
 * too.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "ddl/ddl_lock.h"

static bool
owns_schema_of(Oid relid)
{
	return compat_owns_schema(get_rel_namespace(relid), GetUserId());
}

static bool
has_privilege(Oid relid, AclMode mode)
{
	return pg_class_aclcheck(relid, GetUserId(), mode) == ACLCHECK_OK;
}

/* A table that a foreign key of the statement refers to, and not its own one. */
bool
ddl_may_refer_to(Oid relid, const RangeVar *own)
{
	if (own != NULL && RangeVarGetRelid(own, NoLock, true) == relid)
		return false;
	return has_privilege(relid, ACL_REFERENCES) ||
		pg_attribute_aclcheck_all(relid, GetUserId(), ACL_REFERENCES, ACLMASK_ANY) == ACLCHECK_OK;
}

static bool
is_permitted_on(Node *stmt, Oid relid)
{
	if (compat_owns_relation(relid, GetUserId()))
		return true;
	switch (nodeTag(stmt))
	{
		case T_LockStmt:
			return has_privilege(relid, COMPAT_ACL_LOCK_TABLE);
		case T_TruncateStmt:
			return has_privilege(relid, ACL_TRUNCATE);
		case T_CreateTrigStmt:
			return has_privilege(relid, ACL_TRIGGER);
		case T_AlterTableStmt:
			return ddl_may_refer_to(relid, ((AlterTableStmt *) stmt)->relation);
		case T_CreateStmt:
			return ((CreateStmt *) stmt)->partbound == NULL && ddl_may_refer_to(relid, NULL);
		case T_DropStmt:
			return owns_schema_of(relid);
		case T_RenameStmt:
			return ((RenameStmt *) stmt)->renameType == OBJECT_SCHEMA && owns_schema_of(relid);
		case T_AlterOwnerStmt:
			return ((AlterOwnerStmt *) stmt)->objectType == OBJECT_SCHEMA && owns_schema_of(relid);
		default:
			return false;
	}
}

bool
ddl_is_permitted(Node *stmt, List *relids)
{
	ListCell   *lc;

	foreach(lc, relids)
	{
		if (OidIsValid(lfirst_oid(lc)) && !is_permitted_on(stmt, lfirst_oid(lc)))
			return false;
	}
	return true;
}
