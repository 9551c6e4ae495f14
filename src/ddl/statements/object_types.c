/*-------------------------------------------------------------------------
 *
 * object_types.c
 *		Which object a statement names, and which kinds of object are relations or belong to one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"

#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"

/* For the statements that work on objects of any type. The name is NULL unless it is a single node. */
NamedObject
ddl_object_of(Node *stmt)
{
	if (IsA(stmt, AlterObjectSchemaStmt))
		return (NamedObject) {castNode(AlterObjectSchemaStmt, stmt)->objectType, castNode(AlterObjectSchemaStmt, stmt)->object};
	if (IsA(stmt, AlterOwnerStmt))
		return (NamedObject) {castNode(AlterOwnerStmt, stmt)->objectType, castNode(AlterOwnerStmt, stmt)->object};
	if (IsA(stmt, CommentStmt))
		return (NamedObject) {castNode(CommentStmt, stmt)->objtype, castNode(CommentStmt, stmt)->object};
	if (IsA(stmt, RenameStmt))
		return (NamedObject) {castNode(RenameStmt, stmt)->renameType, castNode(RenameStmt, stmt)->object};
	if (IsA(stmt, SecLabelStmt))
		return (NamedObject) {castNode(SecLabelStmt, stmt)->objtype, castNode(SecLabelStmt, stmt)->object};
	return (NamedObject) {IsA(stmt, GrantStmt) ? castNode(GrantStmt, stmt)->objtype : castNode(AlterTableStmt, stmt)->objtype, NULL};
}

bool
ddl_is_relation_type(ObjectType type)
{
	return type == OBJECT_TABLE || type == OBJECT_INDEX || type == OBJECT_SEQUENCE || type == OBJECT_VIEW ||
		type == OBJECT_MATVIEW || type == OBJECT_FOREIGN_TABLE;
}

bool
ddl_is_function_type(ObjectType type)
{
	return type == OBJECT_FUNCTION || type == OBJECT_PROCEDURE || type == OBJECT_ROUTINE ||
		type == OBJECT_AGGREGATE;
}

bool
ddl_is_table_or_part(ObjectType type)
{
	return type == OBJECT_TABLE || type == OBJECT_COLUMN || type == OBJECT_TABCONSTRAINT || type == OBJECT_INDEX ||
		type == OBJECT_TRIGGER || type == OBJECT_RULE || type == OBJECT_POLICY;
}

RangeVar *
ddl_relation_of_object(ObjectType type, Node *object)
{
	List	   *names = (List *) object;

	if (ddl_is_relation_type(type))
		return makeRangeVarFromNameList(names);
	if (ddl_is_table_or_part(type) && list_length(names) > 1)
		return makeRangeVarFromNameList(list_copy_head(names, list_length(names) - 1));
	return NULL;
}
