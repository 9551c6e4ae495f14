/*-------------------------------------------------------------------------
 *
 * tablesync_grantor.c
 *		Copying a privilege with its grantor.
 *
 * The grantor of a privilege must be equal on all members, or a later REVOKE would have different
 * effects on them. A dump lets the grantor repeat its GRANT, but that role may be unable to. It may
 * have lost the use of the schema, or have become a superuser, whose grants are recorded as the
 * owner's.
 *
 * We use that last rule: a superuser runs the statement, while the object's catalog row names the
 * grantor as its owner. The caller restores the owner in the same transaction, so no other
 * transaction sees the exchange.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaddress.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

#include "copy/tablesync_internal.h"

static bool
is_on_columns(const GrantStmt *stmt)
{
	return stmt->privileges != NIL && linitial_node(AccessPriv, stmt->privileges)->cols != NIL;
}

Oid
tablesync_exchange_owner(const GrantStmt *stmt, Oid new_owner)
{
	/* The GRANT statements of a dump name one object each. */
	const ObjectAddress object = tablesync_find_object(stmt->objtype, linitial(stmt->objects),
													   false);
	const char *catalog = get_rel_name(object.classId);
	const char *owner_column = get_attname(object.classId, get_object_attnum_owner(object.classId), false);
	const char *acl_column = get_attname(object.classId, get_object_attnum_acl(object.classId), false);
	const Oid	owner = atooid(internal_sql_value(psprintf("SELECT %s FROM %s WHERE oid = $1", owner_column, catalog), SQL_OID(object.objectId)));
	const bool	is_routine = stmt->objtype == OBJECT_PROCEDURE || stmt->objtype == OBJECT_ROUTINE;

	/*
	 * A null ACL stands for the owner's default privileges. GRANT would fill in those of the wrong
	 * owner, so store the right ones first.
	 */
	if (!is_on_columns(stmt))
		(void) internal_sql_value(psprintf("UPDATE %1$s SET %2$s = $2 WHERE oid = $1 AND %2$s IS NULL", catalog, acl_column), SQL_OID(object.objectId),
								  SQL_ARG(ACLITEMARRAYOID, PointerGetDatum(acldefault(is_routine ? OBJECT_FUNCTION : stmt->objtype, owner))));
	(void) internal_sql_value(psprintf("UPDATE %s SET %s = $2 WHERE oid = $1", catalog, owner_column), SQL_OID(object.objectId), SQL_OID(new_owner));
	return owner;
}
