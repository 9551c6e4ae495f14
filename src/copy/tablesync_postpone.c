/*-------------------------------------------------------------------------
 *
 * tablesync_postpone.c
 *		Which statements of a dump have to wait for the last transaction of a table sync.
 *
 * A join that fails must leave the server as it was. A failed initial sync drops what it has
 * created (tablesync_undo.c), but that does not undo changes of what was here before: the owners,
 * privileges, comments and settings of the database, of schema public, and of existing roles and
 * tables. So statements that make such changes are postponed to the last transaction. They then
 * take effect together with the sync, or not at all.
 *
 * The exception is an existing function. It is replaced at once, since an index that the sync
 * builds may call it. tablesync_created.c keeps its former definition.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "catalog/pg_parameter_acl.h"
#include "nodes/makefuncs.h"
#include "utils/acl.h"

#include "ddl/statement_summary.h"
#include "copy/tablesync_internal.h"

/*
 * May this statement on an existing table run at once? It may if it concerns a new object, which a
 * failed attempt drops, or the rows, which a failed attempt removes.
 */
static bool
adds_to_table(const TablesyncStatement *statement)
{
	Node	   *stmt = statement->stmt;
	StatementSummary summary = ddl_summarize(stmt);

	return summary.enables_trigger_always || summary.builds_index || IsA(stmt, CreateTrigStmt) ||
		IsA(stmt, CreateStatsStmt) || IsA(stmt, DeleteStmt);
}

ObjectAddress
tablesync_find_object(ObjectType type, Node *name, bool missing_ok)
{
	Relation	rel = NULL;
	ObjectAddress object;

	if (type == OBJECT_PARAMETER_ACL)
		return (ObjectAddress) {ParameterAclRelationId};
	if (IsA(name, RangeVar))
		return (ObjectAddress) {
			RelationRelationId, RangeVarGetRelid((RangeVar *) name, NoLock, missing_ok)
		};

	/* GRANT and OWNER TO name a type differently than COMMENT does. */
	if ((type == OBJECT_TYPE || type == OBJECT_DOMAIN) && IsA(name, List))
		name = (Node *) makeTypeNameFromNameList((List *) name);
	object = get_object_address(type == OBJECT_DOMAIN ? OBJECT_TYPE : type, name, &rel,
								AccessShareLock, missing_ok);
	if (rel != NULL)
		relation_close(rel, NoLock);
	return object;
}

/* The object that the statement changes; its classId is invalid if it is of another kind. */
static ObjectAddress
subject_of(const TablesyncStatement *statement)
{
	Node	   *stmt = statement->stmt;

	if (statement->target != NULL)
		return (ObjectAddress) {RelationRelationId, RangeVarGetRelid(statement->target, NoLock, true)};
	switch (nodeTag(stmt))
	{
		case T_AlterOwnerStmt:
		case T_CommentStmt:
		case T_SecLabelStmt:
			return tablesync_find_object(ddl_object_of(stmt).type, ddl_object_of(stmt).name, true);
		case T_GrantStmt:
			return tablesync_find_object(((GrantStmt *) stmt)->objtype,
										 linitial(((GrantStmt *) stmt)->objects), true);
		default:
			return InvalidObjectAddress;
	}
}

/*
 * Would this statement of the dump change a local object of this server? The source may have a
 * local object of the same name, and a rebuild must leave ours alone. By now the rebuild has
 * removed all other objects from quorum._object_origin, so a row there means a local one.
 */
bool
tablesync_concerns_own_object(const TablesyncStatement *statement)
{
	const ObjectAddress object = subject_of(statement);

	return object.classId != AuthIdRelationId && tablesync_was_here(object.classId, object.objectId) &&
		internal_sql_value("SELECT 1 FROM quorum._object_origin WHERE (classid, objid) = ($1, $2)",
						   SQL_OID(object.classId), SQL_OID(object.objectId)) != NULL;
}

/*
 * A membership is dropped with either of its roles, so it has to wait only if neither is new.
 * pg_dumpall grants one membership at a time.
 */
static bool
both_were_here(const GrantRoleStmt *stmt)
{
	const char *role = linitial_node(AccessPriv, stmt->granted_roles)->priv_name;

	return tablesync_was_here(AuthIdRelationId, get_role_oid(role, true)) &&
		tablesync_was_here(AuthIdRelationId, get_rolespec_oid(linitial(stmt->grantee_roles), true));
}

/* Call it just before the statement would run, when the objects that it names exist. */
bool
tablesync_must_postpone(const TablesyncStatement *statement)
{
	Node	   *stmt = statement->stmt;
	ObjectAddress object;

	/* The grantor may need privileges that are postponed themselves. */
	if (statement->grantor != NULL)
		return true;
	if (statement->target != NULL)
		return tablesync_was_here(RelationRelationId, RangeVarGetRelid(statement->target, NoLock, true)) &&
			!adds_to_table(statement);
	switch (nodeTag(stmt))
	{
		case T_AlterDatabaseStmt:
		case T_AlterDatabaseSetStmt:
		case T_AlterDefaultPrivilegesStmt:
		case T_AlterEventTrigStmt:
		case T_AlterRoleSetStmt:
		case T_InsertStmt:		/* into a catalog (tablesync_omitted.c) */
			return true;
		case T_GrantRoleStmt:
			return both_were_here((GrantRoleStmt *) stmt);
		default:
			object = subject_of(statement);

			/* No statement of the dump creates a setting or a database. */
			return object.classId == ParameterAclRelationId || object.classId == DatabaseRelationId ||
				tablesync_was_here(object.classId, object.objectId);
	}
}
