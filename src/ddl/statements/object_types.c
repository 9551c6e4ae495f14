/*-------------------------------------------------------------------------
 *
 * object_types.c
 *		Which kinds of object are relations, or belong to one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"

#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"

bool
ddl_is_relation_type(ObjectType type)
{
	return type == OBJECT_TABLE || type == OBJECT_INDEX || type == OBJECT_SEQUENCE || type == OBJECT_VIEW ||
		type == OBJECT_MATVIEW || type == OBJECT_FOREIGN_TABLE;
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
