/*-------------------------------------------------------------------------
 *
 * names.c
 *		Where statements have the names of relations, and of their parts.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "nodes/nodeFuncs.h"

#include "ddl/statements/statements.h"

/* A C string, or a node that is a name or contains some. */
#define STRING(type, field) {T_##type, offsetof(type, field), true}
#define NODE(type, field) {T_##type, offsetof(type, field), false}

static const struct
{
	NodeTag		tag;
	size_t		offset;
	bool		is_string;
}			name_fields[] = {
	NODE(AlterObjectDependsStmt, relation), NODE(AlterObjectDependsStmt, object),
	NODE(AlterObjectSchemaStmt, relation), NODE(AlterObjectSchemaStmt, object), STRING(AlterObjectSchemaStmt, newschema),
	NODE(AlterOwnerStmt, relation), NODE(AlterOwnerStmt, object),
	NODE(AlterPolicyStmt, table), STRING(AlterPolicyStmt, policy_name),
	NODE(AlterSeqStmt, sequence),
	NODE(AlterStatsStmt, defnames),
	NODE(AlterTableCmd, def), STRING(AlterTableCmd, name),
	NODE(AlterTableStmt, relation), NODE(AlterTableStmt, cmds),
	NODE(ColumnDef, constraints), STRING(ColumnDef, colname),
	NODE(CommentStmt, object),
	NODE(Constraint, pktable), STRING(Constraint, conname), STRING(Constraint, indexname),
	NODE(CreateForeignTableStmt, base.relation),
	NODE(CreatePolicyStmt, table), STRING(CreatePolicyStmt, policy_name),
	NODE(CreateSeqStmt, sequence),
	NODE(CreateStatsStmt, defnames), NODE(CreateStatsStmt, relations),
	NODE(CreateStmt, relation), NODE(CreateStmt, tableElts), NODE(CreateStmt, inhRelations),
	NODE(CreateTableAsStmt, into),
	NODE(CreateTrigStmt, relation), NODE(CreateTrigStmt, constrrel), STRING(CreateTrigStmt, trigname),
	NODE(DropStmt, objects),
	NODE(GrantStmt, objects),
	NODE(IndexStmt, relation), NODE(IndexStmt, indexParams), STRING(IndexStmt, idxname),
	NODE(IntoClause, rel),
	NODE(PartitionCmd, name),
	NODE(RenameStmt, relation), NODE(RenameStmt, object), STRING(RenameStmt, subname), STRING(RenameStmt, newname),
	STRING(ReplicaIdentityStmt, name),
	NODE(RuleStmt, relation), STRING(RuleStmt, rulename),
	NODE(SecLabelStmt, object),
	NODE(TableLikeClause, relation),
	NODE(ViewStmt, view),
};

/* The strings of a list, which may end with a star. */
static List *
strings_of(List *list)
{
	List	   *strings = NIL;

	foreach_ptr(Node, item, list)
	{
		if (IsA(item, String))
			strings = lappend(strings, item);
	}
	return strings;
}

static bool
add_column_names(Node *node, void *context)
{
	List	  **names = context;

	if (node != NULL && IsA(node, ColumnRef))
		*names = lappend(*names, strings_of(castNode(ColumnRef, node)->fields));
	return node != NULL && raw_expression_tree_walker(node, add_column_names, context);
}

/*
 * Returns the names in a raw parse tree. changed_tree.c compares the lists of two trees place by
 * place, to find the names that another extension has replaced, so the order must depend only on
 * the shape of the tree.
 */
List *
ddl_names_in(Node *node)
{
	List	   *names = NIL;

	if (node == NULL)
		return NIL;
	if (IsA(node, String))
		return list_make1(list_make1(node));
	if (IsA(node, RangeVar))
	{
		RangeVar   *name = castNode(RangeVar, node);
		List	   *parts = list_make1(makeString(name->relname));

		return list_make1(name->schemaname != NULL ? lcons(makeString(name->schemaname), parts) : parts);
	}

	/* A list of strings is one qualified name. Any other list contains several names. */
	if (IsA(node, List) && IsA(linitial((List *) node), String))
		return list_make1(strings_of((List *) node));
	if (IsA(node, List))
		foreach_ptr(Node, item, (List *) node)
			names = list_concat(names, ddl_names_in(item));
	if (IsA(node, IndexElem))
		(void) add_column_names(castNode(IndexElem, node)->expr, &names);

	/* A node that the table does not list has no names for us. */
	for (int i = 0; i < lengthof(name_fields); i++)
	{
		void	   *field = name_fields[i].tag == nodeTag(node) ? *(void **) ((char *) node + name_fields[i].offset) : NULL;

		if (field != NULL)
			names = list_concat(names, ddl_names_in(name_fields[i].is_string ? (Node *) makeString(field) : field));
	}
	return names;
}
