/*-------------------------------------------------------------------------
 *
 * own_tables.c
 *		Utility statements that name the extension's own tables.
 *
 * A client may not change their definitions (rows/own_statements.c). Other
 * statements that name a stand-in (src/sqlsrc/README.md) are given its table
 * here, since PostgreSQL passes only queries through a view.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_trigger.h"
#include "nodes/makefuncs.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "ddl/ddl.h"
#include "ddl/statements/statements.h"
#include "lib/internal_sql.h"
#include "rows/own_relations.h"

/* The relation in the name of an object, as DROP and ALTER EXTENSION have it. */
static List *
relation_of_object(ObjectType type, Node *object)
{
	if (type == OBJECT_TABLE || type == OBJECT_VIEW || type == OBJECT_INDEX)
		return list_make1(makeRangeVarFromNameList((List *) object));
	if ((type == OBJECT_TRIGGER || type == OBJECT_RULE || type == OBJECT_POLICY) &&
		list_length((List *) object) > 1)
		return list_make1(makeRangeVarFromNameList(list_delete_last(list_copy((List *) object))));
	return NIL;
}

/*
 * The relations that get a child, a parent or a foreign key's triggers by these parts of a
 * statement.
 */
static List *
linked_relations(List *parts)
{
	List	   *names = NIL;

	foreach_ptr(Node, part, parts)
	{
		Node	   *item = IsA(part, AlterTableCmd) ? castNode(AlterTableCmd, part)->def : part;

		if (item == NULL)
			continue;
		if (IsA(item, RangeVar))
			names = lappend(names, item);
		else if (IsA(item, PartitionCmd))
			names = lappend(names, castNode(PartitionCmd, item)->name);
		else if (IsA(item, Constraint))
			names = lappend(names, castNode(Constraint, item)->pktable);
		else if (IsA(item, ColumnDef))
			names = list_concat(names, linked_relations(castNode(ColumnDef, item)->constraints));
	}
	return names;
}

/* The names of the relations whose definitions a statement changes. Some may be NULL. */
static List *
altered_relations(Node *stmt)
{
	List	   *names = NIL;

	switch (nodeTag(stmt))
	{
		case T_AlterTableStmt:
			return lappend(linked_relations(((AlterTableStmt *) stmt)->cmds),
						   ((AlterTableStmt *) stmt)->relation);
		case T_CreateStmt:
		case T_CreateForeignTableStmt:
			return list_concat(linked_relations(((CreateStmt *) stmt)->tableElts),
							   ((CreateStmt *) stmt)->inhRelations);
		case T_RenameStmt:
			return list_make1(((RenameStmt *) stmt)->relation);
		case T_AlterObjectSchemaStmt:
			return list_make1(((AlterObjectSchemaStmt *) stmt)->relation);
		case T_IndexStmt:
			return list_make1(((IndexStmt *) stmt)->relation);
		case T_CreateTrigStmt:
			return list_make1(((CreateTrigStmt *) stmt)->relation);
		case T_RuleStmt:
			return list_make1(((RuleStmt *) stmt)->relation);
		case T_CreatePolicyStmt:
			return list_make1(((CreatePolicyStmt *) stmt)->table);
		case T_AlterPolicyStmt:
			return list_make1(((AlterPolicyStmt *) stmt)->table);
		case T_ViewStmt:
			return ((ViewStmt *) stmt)->replace ? list_make1(((ViewStmt *) stmt)->view) : NIL;
		case T_AlterExtensionContentsStmt:
			return relation_of_object(((AlterExtensionContentsStmt *) stmt)->objtype,
									  ((AlterExtensionContentsStmt *) stmt)->object);
		case T_DropStmt:
			foreach_ptr(Node, object, ((DropStmt *) stmt)->objects)
				names = list_concat(names,
									relation_of_object(((DropStmt *) stmt)->removeType, object));
			return names;
		default:
			return NIL;
	}
}

/*
 * The names in a statement that mean the table, if they are those of a stand-in. Some may be NULL.
 */
static List *
relations_for_tables(Node *stmt)
{
	List	   *names = NIL;

	switch (nodeTag(stmt))
	{
		case T_CopyStmt:
			return list_make1(((CopyStmt *) stmt)->relation);
		case T_TruncateStmt:
			return ((TruncateStmt *) stmt)->relations;
		case T_ReindexStmt:
			return list_make1(((ReindexStmt *) stmt)->relation);
		case T_VacuumStmt:
			foreach_node(VacuumRelation, item, ((VacuumStmt *) stmt)->rels)
				names = lappend(names, item->relation);
			return names;
		case T_AlterTableStmt:
			return ((AlterTableStmt *) stmt)->objtype == OBJECT_TABLE ?
				altered_relations(stmt) : NIL;
		case T_CreateTrigStmt:
			return ((CreateTrigStmt *) stmt)->timing != TRIGGER_TYPE_INSTEAD ?
				altered_relations(stmt) : NIL;
		case T_IndexStmt:
			return altered_relations(stmt);
		default:
			return NIL;
	}
}

/* Unlike RangeVarGetRelid(), this raises no error and checks no privilege. */
Oid
ddl_relation_named(const RangeVar *name)
{
	if (name == NULL)
		return InvalidOid;
	return name->schemaname == NULL ? RelnameGetRelid(name->relname) :
		get_relname_relid(name->relname, get_namespace_oid(name->schemaname, true));
}

/* The name of the table for which this relation stands in, or NULL. */
static RangeVar *
table_of_stand_in(Oid relid)
{
	const Oid	table = get_rel_relkind(relid) == RELKIND_VIEW ? own_table_of(relid) : InvalidOid;

	return IsCatalogNamespace(get_rel_namespace(table)) ?
		makeRangeVar("pg_catalog", get_rel_name(table), -1) : NULL;
}

PlannedStmt *
ddl_before_own_tables(PlannedStmt *pstmt)
{
	bool		names_stand_in = false;

	foreach_ptr(RangeVar, name, altered_relations(pstmt->utilityStmt))
		own_statements_check_definition(ddl_relation_named(name));
	foreach_ptr(RangeVar, name, relations_for_tables(pstmt->utilityStmt))
		names_stand_in |= table_of_stand_in(ddl_relation_named(name)) != NULL;
	if (!names_stand_in)
		return pstmt;

	pstmt = copyObject(pstmt);
	foreach_ptr(RangeVar, name, relations_for_tables(pstmt->utilityStmt))
	{
		const RangeVar *table = table_of_stand_in(ddl_relation_named(name));

		if (table == NULL)
			continue;
		name->schemaname = table->schemaname;
		name->relname = table->relname;
	}
	return pstmt;
}

void
ddl_grant_on_own_tables(const GrantStmt *stmt)
{
	List	   *tables = NIL;
	List	   *relids = NIL;
	GrantStmt  *same;

	if (stmt->objtype != OBJECT_TABLE)
		return;
	if (stmt->targtype == ACL_TARGET_OBJECT)
	{
		foreach_node(RangeVar, name, stmt->objects)
			relids = lappend_oid(relids, ddl_relation_named(name));
	}
	else if (list_member(stmt->objects, makeString("quorum")))
		relids = internal_sql_oids("SELECT oid FROM pg_class "
								   "WHERE relnamespace = 'quorum'::regnamespace");
	foreach_oid(relid, relids)
	{
		RangeVar   *table = table_of_stand_in(relid);

		if (table != NULL)
			tables = lappend(tables, table);
	}
	if (tables == NIL)
		return;
	same = (GrantStmt *) copyObjectImpl(stmt);
	same->targtype = ACL_TARGET_OBJECT;
	same->objects = tables;
	CommandCounterIncrement();
	ExecuteGrantStmt(same);
}
