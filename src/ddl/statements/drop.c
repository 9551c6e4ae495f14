/*-------------------------------------------------------------------------
 *
 * drop.c
 *		DROP of objects of any type.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/objectaddress.h"
#include "catalog/partition.h"
#include "catalog/pg_index.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "parser/parse_type.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "ddl/tables/schema_commands.h"
#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"
#include "rows/capture.h"

DdlRoute
drop_route(Node *node)
{
	const DropStmt *stmt = castNode(DropStmt, node);

	if (stmt->removeType == OBJECT_TRIGGER && list_length(stmt->objects) == 1 &&
		ddl_is_own_trigger(strVal(llast(linitial(stmt->objects))), ddl_relation_of_object(OBJECT_TRIGGER, linitial(stmt->objects))))
		return DDL_SKIPPED;
	if (ddl_skips_own_drop(stmt))
		return DDL_SKIPPED;
	if (ddl_drops_own_extension(stmt) && !member_may(NEED_MEMBERSHIP))
		return DDL_LOCAL;
	return stmt->concurrent ? DDL_CONCURRENTLY : DDL_REPLICATED;
}

void
drop_search(DdlPlan *plan)
{
	const DropStmt *stmt = castNode(DropStmt, plan->stmt);

	plan->light = stmt->removeType == OBJECT_STATISTIC_EXT;
	foreach_ptr(Node, object, stmt->objects)
	{
		const int	temporary_relations = plan->temporary;
		DdlPlan		probe = {0};

		/* drop_text() has to leave out the temporary objects, so note their places in the list. */
		ddl_search_object(plan, stmt->removeType, object);
		ddl_search_temporary(&probe, stmt->removeType, list_make1(object));
		if (plan->temporary > temporary_relations || probe.temporary > 0)
			plan->dropped_temporary = lappend_int(plan->dropped_temporary,
												  foreach_current_index(object));
	}
	ddl_search_temporary(plan, stmt->removeType, stmt->objects);
}

void
drop_check(DdlPlan *plan)
{
	const DropStmt *stmt = castNode(DropStmt, plan->stmt);

	if (plan->replicated && stmt->removeType == OBJECT_TRIGGER)
		foreach_ptr(List, name, stmt->objects)
			ddl_refuse_own_trigger(strVal(llast(name)));
}

/* All members have to enforce a unique index up to the same place in the log. */
const char *
drop_make_plain(Node *node, bool always)
{
	DropStmt   *stmt = castNode(DropStmt, node);
	const FormData_pg_index *index;

	if (!stmt->concurrent)
		return NULL;
	index = always ? NULL : ddl_index_row(ddl_relid(makeRangeVarFromNameList(linitial(stmt->objects))));
	if (!always && (index == NULL || !index->indisunique || get_rel_relkind(index->indexrelid) != RELKIND_INDEX))
		return NULL;
	stmt->concurrent = false;
	return "DROP INDEX CONCURRENTLY";
}

bool
drop_permits(Node *stmt, Oid relid)
{
	return compat_owns_schema(get_rel_namespace(relid), GetUserId());
}

void
drop_reach(DdlPlan *plan)
{
	const DropStmt *stmt = castNode(DropStmt, plan->stmt);

	/* Without CASCADE, other objects take no part of a table along. */
	if (stmt->behavior != DROP_CASCADE && stmt->removeType != OBJECT_TABLE && stmt->removeType != OBJECT_EXTENSION)
		return;
	foreach_ptr(Node, name, stmt->objects)
	{
		ObjectAddress object = {RelationRelationId, InvalidOid, 0};
		Relation	rel = NULL;
		Oid			schema;

		if (ddl_is_relation_type(stmt->removeType))
			object.objectId = ddl_relid(makeRangeVarFromNameList(castNode(List, name)));
		else
			object = get_object_address(stmt->removeType, name, &rel, AccessShareLock, true);
		if (!OidIsValid(object.objectId))
			continue;
		schema = get_object_namespace(&object);
		if (!OidIsValid(schema) || !compat_owns_schema(schema, GetUserId()))
		{
			/* The first check throws the error that the statement would. */
			if (object.classId != RelationRelationId)
				check_object_ownership(GetUserId(), stmt->removeType, object, name, rel);
			else if (!compat_owns_relation(object.objectId, GetUserId()))
				return;
		}

		/* If we kept these locks, the statement's own could deadlock. */
		if (rel != NULL)
			relation_close(rel, AccessShareLock);
		if (object.classId != RelationRelationId)
			UnlockDatabaseObject(object.classId, object.objectId, 0, AccessShareLock);
		else if (stmt->removeType == OBJECT_TABLE && get_rel_relispartition(object.objectId))
			ddl_reach_table(plan, get_partition_parent(object.objectId, true));
		ddl_reach_dropped(plan, object.classId, object.objectId, 0, stmt->behavior);
	}
}

/* The catalog of these objects, if their keys go by their names. Otherwise InvalidOid. */
static Oid
class_of_named(ObjectType type)
{
	if (ddl_is_relation_type(type))
		return RelationRelationId;
	if (ddl_is_function_type(type))
		return ProcedureRelationId;
	if (type == OBJECT_TYPE || type == OBJECT_DOMAIN)
		return TypeRelationId;
	return type == OBJECT_SCHEMA ? NamespaceRelationId : InvalidOid;
}

List *
ddl_qualified_name_of(Node *object)
{
	if (IsA(object, TypeName))
		return castNode(TypeName, object)->names;
	if (IsA(object, ObjectWithArgs))
		return castNode(ObjectWithArgs, object)->objname;
	return IsA(object, String) ? list_make1(object) : castNode(List, object);
}

/*
 * Does the statement need the key of the whole catalog, since it may miss objects that have no key
 * by name? A single missing object needs none: a statement that has dropped nothing is not sent.
 */
bool
drop_excludes_all(const DdlPlan *plan)
{
	const DropStmt *stmt = castNode(DropStmt, plan->stmt);

	return stmt->missing_ok && list_length(stmt->objects) > 1 && !OidIsValid(class_of_named(stmt->removeType));
}

/*
 * Add keys for objects that DROP IF EXISTS did not find. The statement is
 * replicated if it found any other.
 */
void
drop_keys(DdlPlan *plan)
{
	const DropStmt *stmt = castNode(DropStmt, plan->stmt);
	const Oid	class_id = class_of_named(stmt->removeType);

	if (!stmt->missing_ok || list_length(stmt->objects) < 2)
		return;
	if (drop_excludes_all(plan))
	{
		keys_add_catalog(true);
		return;
	}
	foreach_ptr(Node, object, stmt->objects)
	{
		List	   *names = ddl_qualified_name_of(object);
		char	   *schema;
		char	   *name;

		if (class_id == RelationRelationId && OidIsValid(ddl_relid(makeRangeVarFromNameList(names))))
			continue;
		DeconstructQualifiedName(names, &schema, &name);
		ddlkeys_add_absent(plan, class_id, schema, name);
	}
}

/* How DROP names a relation, type or function. NULL: it has an argument of a missing type. */
static char *
text_of_name(ObjectType type, Node *object)
{
	const ObjectWithArgs *function = IsA(object, ObjectWithArgs) ? (ObjectWithArgs *) object : NULL;
	char	   *name = NameListToQuotedString(ddl_qualified_name_of(object));
	StringInfoData arguments;

	if (function == NULL || function->args_unspecified)
		return name;
	initStringInfo(&arguments);
	foreach_ptr(TypeName, type_name, function->objargs)
	{
		const Oid	argument = LookupTypeNameOid(NULL, type_name, true);

		if (!OidIsValid(argument))
			return NULL;
		appendStringInfo(&arguments, "%s%s", arguments.len > 0 ? ", " : "", format_type_be_qualified(argument));
	}
	return psprintf("%s(%s)", name, type == OBJECT_AGGREGATE && arguments.len == 0 ? "*" : arguments.data);
}

/* DROP of several objects, some of them temporary: the others. */
char *
drop_text(const DdlPlan *plan)
{
	const DropStmt *stmt = castNode(DropStmt, plan->stmt);
	StringInfoData text;
	int			n = 0;

	if (plan->dropped_temporary == NIL)
		return ddl_text_as_written(plan);
	initStringInfo(&text);
	appendStringInfo(&text, "%s ", plan->tag);
	foreach_ptr(Node, object, stmt->objects)
	{
		const char *name = list_member_int(plan->dropped_temporary, foreach_current_index(object)) ?
			NULL : text_of_name(stmt->removeType, object);

		if (name != NULL)
			appendStringInfo(&text, "%s%s", n++ > 0 ? ", " : "IF EXISTS ", name);
	}
	appendStringInfoString(&text, stmt->behavior == DROP_CASCADE ? " CASCADE" : "");
	return text.data;
}

void
drop_jobs(Node *stmt, IndexJobNeeds *needs)
{
	needs->drops = castNode(DropStmt, stmt)->removeType != OBJECT_INDEX;
}

void
drop_done(Node *stmt)
{
	if (castNode(DropStmt, stmt)->removeType == OBJECT_SCHEMA)
		foreach_ptr(Node, schema, castNode(DropStmt, stmt)->objects)
			schema_dropped(strVal(schema));
}

/* With several objects, skipping would affect those that we have. */
bool
drop_skippable(Node *stmt)
{
	return ddl_is_table_or_part(castNode(DropStmt, stmt)->removeType) && list_length(castNode(DropStmt, stmt)->objects) == 1;
}
