/*-------------------------------------------------------------------------
 *
 * object.c
 *		RENAME, SET SCHEMA, OWNER TO, COMMENT and GRANT, on objects of any type.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "utils/guc.h"

#include "ddl/statement_summary.h"
#include "ddl/tables/schema_commands.h"
#include "ddl/statements/statements.h"
#include "ddl/tables/table_commands.h"
#include "feature.h"
#include "lib/commit_queue.h"
#include "lib/process_frame.h"
#include "node/databases/databases.h"
#include "rows/cover.h"

/* Tablespaces and subscriptions are local. So is a RENAME of a database, unless src/databases has taken it. */
DdlRoute
object_route(Node *stmt)
{
	const ObjectType type = ddl_object_of(stmt).type;

	/* A dump of the home database has this comment, which the owner of a further database may not set. */
	if (type == OBJECT_EXTENSION && IsA(stmt, CommentStmt) && !check_function_bodies && session_in_further_database() &&
		!frame_is_trusted && strcmp(strVal(ddl_object_of(stmt).name), "pg_quorum") == 0)
		return DDL_SKIPPED;
	if (type == OBJECT_DATABASE)
		return !IsA(stmt, RenameStmt) && database_name_is_replicated(strVal(ddl_object_of(stmt).name)) ? DDL_REPLICATED : DDL_LOCAL;
	return type == OBJECT_TABLESPACE || type == OBJECT_SUBSCRIPTION ? DDL_LOCAL : DDL_REPLICATED;
}

/* The owner of a schema may rename it or give it away, and so lock the tables in it. */
bool
object_permits(Node *stmt, Oid relid)
{
	return ddl_object_of(stmt).type == OBJECT_SCHEMA && compat_owns_schema(get_rel_namespace(relid), GetUserId());
}

bool
object_skippable(Node *stmt)
{
	return ddl_is_table_or_part(ddl_object_of(stmt).type);
}

/* The last part of an object's name, or NULL. */
static const char *
name_of(const RangeVar *relation, Node *object)
{
	if (relation != NULL)
		return relation->relname;
	if (object != NULL && IsA(object, ObjectWithArgs))
		object = (Node *) ((ObjectWithArgs *) object)->objname;
	if (object != NULL && IsA(object, List))
		object = llast((List *) object);
	return object != NULL && IsA(object, String) ? strVal(object) : NULL;
}

/* ---------- RENAME ---------- */

void
rename_search(DdlPlan *plan)
{
	const RenameStmt *stmt = castNode(RenameStmt, plan->stmt);

	plan->light = stmt->renameType == OBJECT_STATISTIC_EXT;
	if (stmt->renameType == OBJECT_STATISTIC_EXT)
		ddl_search_object(plan, stmt->renameType, stmt->object);
	else if (stmt->renameType == OBJECT_SCHEMA)
		ddl_search_schema(plan, stmt->subname);
	else if (stmt->renameType != OBJECT_ATTRIBUTE)
		ddl_search_name(plan, stmt->relation);
	else if (stmt->behavior == DROP_CASCADE)	/* the columns of typed tables */
		ddl_search_type_users(plan, get_rel_type_id(ddl_relid(stmt->relation)));

	/* Renaming a table's schema, index or sequence does not lock the table's writers out. */
	plan->admits_writers = stmt->relation == NULL || !list_member_oid(plan->relids, ddl_relid(stmt->relation));
}

void
rename_check(DdlPlan *plan)
{
	if (plan->replicated && castNode(RenameStmt, plan->stmt)->renameType == OBJECT_TRIGGER)
		ddl_refuse_own_trigger(castNode(RenameStmt, plan->stmt)->subname);
}

void
rename_reach(DdlPlan *plan)
{
	const RenameStmt *stmt = castNode(RenameStmt, plan->stmt);

	if (stmt->renameType == OBJECT_COLUMN || stmt->renameType == OBJECT_TABCONSTRAINT)
		ddl_reach_children(plan, ddl_owned_relid(stmt->relation));
}

void
rename_jobs(Node *node, IndexJobNeeds *needs)
{
	const RenameStmt *stmt = castNode(RenameStmt, node);

	needs->renamed = stmt->subname ? stmt->subname : name_of(stmt->relation, stmt->object);
}

void
rename_done(Node *node)
{
	const RenameStmt *stmt = castNode(RenameStmt, node);

	if (stmt->renameType == OBJECT_SCHEMA)
		schema_renamed(stmt->subname, stmt->newname);
	else if (stmt->renameType == OBJECT_COLUMN || stmt->renameType == OBJECT_ATTRIBUTE)
		FEATURES_CALL(column_renamed, stmt->relation, stmt->subname, stmt->newname);
}

/* ---------- SET SCHEMA ---------- */

void
set_schema_search(DdlPlan *plan)
{
	const AlterObjectSchemaStmt *stmt = castNode(AlterObjectSchemaStmt, plan->stmt);
	Oid			schema = stmt->objectType == OBJECT_TABLE ? get_namespace_oid(stmt->newschema, true) : InvalidOid;

	if (stmt->objectType == OBJECT_STATISTIC_EXT)
		ddl_search_object(plan, stmt->objectType, stmt->object);
	else
		ddl_search_name(plan, stmt->relation);
	if (OidIsValid(schema) && member_may(NEED_MEMBERSHIP) && schema_is_replicated(schema) && ddl_may_join(ddl_relid(stmt->relation)))
		plan->joins = ddl_relid(stmt->relation);
}

/*
 * The tables of an extension move with it. If that takes them into a replicated schema, they become
 * replicated.
 */
void
set_schema_prepare(DdlPlan *plan)
{
	const AlterObjectSchemaStmt *stmt = castNode(AlterObjectSchemaStmt, plan->stmt);
	List	   *joining = NIL;

	if (stmt->objectType != OBJECT_EXTENSION || !schema_is_replicated(get_namespace_oid(stmt->newschema, true)))
		return;
	foreach_ptr(const FormData_pg_depend, member,
				ddl_dependents(ExtensionRelationId, get_extension_oid(strVal(stmt->object), true),
							   0))
	{
		if (member->classid == RelationRelationId && member->deptype == DEPENDENCY_EXTENSION && ddl_may_join(member->objid) &&
			!schema_is_replicated(get_rel_namespace(member->objid)))
			joining = lappend_oid(joining, member->objid);
	}
	table_command_add_all(joining, ROWS_HERE);
}

void
set_schema_reach(DdlPlan *plan)
{
	const AlterObjectSchemaStmt *stmt = castNode(AlterObjectSchemaStmt, plan->stmt);

	if (stmt->objectType == OBJECT_EXTENSION)
		ddl_reach_extension(plan, strVal(stmt->object));
}

void
set_schema_jobs(Node *stmt, IndexJobNeeds *needs)
{
	needs->renamed = name_of(castNode(AlterObjectSchemaStmt, stmt)->relation, castNode(AlterObjectSchemaStmt, stmt)->object);
}

/* ---------- OWNER TO; that of a relation is an ALTER TABLE ---------- */

void
owner_search(DdlPlan *plan)
{
	ddl_search_object(plan, castNode(AlterOwnerStmt, plan->stmt)->objectType, castNode(AlterOwnerStmt, plan->stmt)->object);
}

/* ---------- COMMENT, SECURITY LABEL ---------- */

/* The tables of a schema make this a replicated change, but are not changed themselves. */
void
description_search(DdlPlan *plan)
{
	const ObjectType type = ddl_object_of(plan->stmt).type;

	ddl_search_object(plan, type, ddl_object_of(plan->stmt).name);
	ddl_search_temporary(plan, type, list_make1(ddl_object_of(plan->stmt).name));
	if (type == OBJECT_SCHEMA)
		plan->relids = plan->table_ids = NIL;
}

void
description_unreported(DdlPlan *plan)
{
	ddlkeys_add_unreported(plan, ddl_object_of(plan->stmt).type, list_make1(ddl_object_of(plan->stmt).name));
}

/* ---------- GRANT, REVOKE, ALTER DEFAULT PRIVILEGES ---------- */

DdlRoute
grant_route(Node *node)
{
	const GrantStmt *stmt = castNode(GrantStmt, node);

	if (stmt->objtype == OBJECT_DATABASE)
		return list_member(stmt->objects, makeString(quorum_database)) || database_name_is_replicated(strVal(linitial(stmt->objects))) ? DDL_REPLICATED : DDL_LOCAL;
	return object_route(node);
}

void
grant_search(DdlPlan *plan)
{
	const GrantStmt *stmt = castNode(GrantStmt, plan->stmt);
	bool		relations = stmt->objtype == OBJECT_TABLE || stmt->objtype == OBJECT_SEQUENCE;

	if (relations && stmt->targtype == ACL_TARGET_OBJECT)
		ddl_search_names(plan, stmt->objects);
	else if (relations || stmt->objtype == OBJECT_SCHEMA)
		foreach_ptr(Node, schema, stmt->objects)
			ddl_search_schema(plan, strVal(schema));
	else if (stmt->targtype == ACL_TARGET_OBJECT)
		ddl_search_temporary(plan, stmt->objtype, stmt->objects);
	if (!relations)
		plan->relids = plan->table_ids = NIL;	/* as in description_search() */
}

/*
 * Is this the first change of a transaction that came in one message? Such a transaction holds no
 * lock that others need, and will not wait for its client, so it is safe to make others queue
 * behind it.
 */
static bool
begins_short_transaction(void)
{
	return !TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
		(!IsTransactionBlock() || GetCurrentTransactionStartTimestamp() == GetCurrentStatementStartTimestamp());
}

/*
 * Concurrent GRANTs conflict by their keys more often than they would on one server. So those of
 * one member wait for each other's commit, instead of being refused.
 */
void
grant_prepare(DdlPlan *plan)
{
	if (begins_short_transaction() && !(cover_applies() && plan->permanent > 0))
		commit_queue_enter_briefly(QUEUE_OF_GRANTS, true);
}

void
grant_keys(DdlPlan *plan)
{
	const GrantStmt *stmt = castNode(GrantStmt, plan->stmt);

	ddlkeys_add_roles(stmt->grantees, false, plan->start_index);
	if (stmt->targtype == ACL_TARGET_ALL_IN_SCHEMA)
		ddlkeys_add_granted_schemas(plan, stmt->objects);
	foreach_oid(relid, stmt->is_grant ? NIL : list_concat_copy(plan->relids, plan->named))
	{
		const char *name = get_rel_name(relid);

		if (name != NULL)
			ddlkeys_add_words(name, true);	/* LIKE and REFERENCES need a privilege */
	}
}

/* Has this transaction created all of these schemas? Then no other can use their objects. */
static bool
are_new_schemas(List *names)
{
	bool		are_new = true;

	foreach_ptr(Node, name, names)
	{
		const Oid	schema = LookupExplicitNamespace(strVal(name), false);

		are_new &= ddl_former_catalog_rows(NamespaceRelationId, NamespaceOidIndexId, Anum_pg_namespace_oid, 1, &schema) == NIL;
	}
	return are_new;
}

/*
 * Will the statement take the key of the whole catalog? ON ALL does if it has no finer one: it
 * reaches no replicated table, and other transactions can use its schemas.
 */
bool
grant_excludes_all(const DdlPlan *plan)
{
	const GrantStmt *stmt = castNode(GrantStmt, plan->stmt);

	return stmt->targtype == ACL_TARGET_ALL_IN_SCHEMA && plan->relids == NIL && plan->named == NIL &&
		!are_new_schemas(stmt->objects);
}

/* A concurrent statement may need a revoked privilege without depending on the object. */
void
grant_unreported(DdlPlan *plan)
{
	const GrantStmt *stmt = castNode(GrantStmt, plan->stmt);

	if (stmt->objtype == OBJECT_PARAMETER_ACL)
		ddlkeys_add_property(plan, InvalidOid, "parameters");
	else if (stmt->targtype == ACL_TARGET_OBJECT && !IsA(linitial(stmt->objects), RangeVar))
		ddlkeys_add_unreported(plan, stmt->objtype, stmt->objects);
	else if (stmt->targtype == ACL_TARGET_ALL_IN_SCHEMA && are_new_schemas(stmt->objects))
		ddlkeys_add_unreported(plan, OBJECT_SCHEMA, stmt->objects);
	if (!stmt->is_grant && plan->effect == GRANT_CHANGES_RIGHTS)
		ddlkeys_change_rights(plan, stmt->grantees, stmt->behavior);
}

bool
grant_skippable(Node *node)
{
	const GrantStmt *stmt = castNode(GrantStmt, node);

	return stmt->objtype == OBJECT_TABLE && stmt->targtype == ACL_TARGET_OBJECT && list_length(stmt->objects) == 1;
}

void
default_privileges_keys(DdlPlan *plan)
{
	const List *options = castNode(AlterDefaultPrivilegesStmt, plan->stmt)->options;
	const DefElem *schemas = ddl_option(options, "schemas");

	ddlkeys_add_granted_schemas(plan, schemas != NULL ? (List *) schemas->arg : NIL);
}
