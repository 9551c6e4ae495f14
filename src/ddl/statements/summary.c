/*-------------------------------------------------------------------------
 *
 * summary.c
 *		See statement_summary.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_inherits.h"
#include "parser/parse_utilcmd.h"

#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"

/* Adds one subcommand of ALTER TABLE to the summary. */
static void
summarize_subcommand(StatementSummary *summary, const AlterTableStmt *stmt, const AlterTableCmd *command)
{
	ConstrType	type;

	switch (command->subtype)
	{
		case AT_AddColumn:
			summary->added_columns = lappend(summary->added_columns, castNode(ColumnDef, command->def)->colname);
			break;
		case AT_AddConstraint:
			type = castNode(Constraint, command->def)->contype;
			summary->builds_index |= type == CONSTR_PRIMARY || type == CONSTR_UNIQUE || type == CONSTR_EXCLUSION;

			/*
			 * Of all constraints, only an exclusion constraint can have expressions or a predicate.
			 */
			summary->index_computes |= type == CONSTR_EXCLUSION;
			break;
		case AT_AttachPartition:
		case AT_DetachPartition:
			/* ALTER INDEX ... ATTACH PARTITION has the same subcommand. */
			if (stmt->objtype == OBJECT_INDEX)
				summary->attached_index = castNode(PartitionCmd, command->def)->name;
			else
				summary->partition = castNode(PartitionCmd, command->def)->name;
			break;
		case AT_ChangeOwner:
			summary->new_owner = command->newowner;
			break;
		case AT_ClusterOn:
			summary->clusters_on = command->name;
			break;
		case AT_EnableAlwaysTrig:
			summary->enables_trigger_always = true;
			break;
		case AT_ReplicaIdentity:
			summary->sets_replica_identity = true;
			break;
		case AT_SetOptions:
			if (list_length(stmt->cmds) == 1)
				summary->column_options = castNode(List, command->def);
			break;
		default:
			break;
	}
}

StatementSummary
ddl_summarize(Node *stmt)
{
	StatementSummary summary = {0};

	if (IsA(stmt, AlterOwnerStmt))
		summary.new_owner = castNode(AlterOwnerStmt, stmt)->newowner;
	else if (IsA(stmt, IndexStmt))
	{
		summary.builds_index = true;
		summary.index_computes = castNode(IndexStmt, stmt)->whereClause != NULL;
		foreach_node(IndexElem, column, castNode(IndexStmt, stmt)->indexParams)
			summary.index_computes |= column->expr != NULL;
	}
	else if (IsA(stmt, AlterTableStmt))
	{
		const AlterTableStmt *alter = castNode(AlterTableStmt, stmt);

		summary.altered = alter->relation;

		/* ALTER TYPE ... ATTRIBUTE is an AlterTableStmt too. */
		summary.alters_type = alter->objtype == OBJECT_TYPE;
		foreach_node(AlterTableCmd, command, alter->cmds)
			summarize_subcommand(&summary, alter, command);
	}
	return summary;
}

DefElem *
ddl_option(const List *options, const char *name)
{
	for (int i = list_length(options) - 1; i >= 0; i--)
	{
		if (strcmp(list_nth_node(DefElem, options, i)->defname, name) == 0)
			return list_nth(options, i);
	}
	return NULL;
}

IndexStmt *
ddl_index_of(const Node *statement, Oid relid)
{
	Node	   *stmt = (Node *) copyObjectImpl(statement);
	List	   *before;
	List	   *after;

	if (IsA(stmt, IndexStmt))
		return transformIndexStmt(relid, castNode(IndexStmt, stmt), NULL);

	/* PostgreSQL turns a constraint that needs an index into a subcommand with an IndexStmt. */
	foreach_node(AlterTableCmd, command, transformAlterTableStmt(relid, (AlterTableStmt *) stmt,
																 NULL, &before, &after)->cmds)
	{
		if (command->subtype == AT_AddIndex)
			return castNode(IndexStmt, command->def);
	}
	elog(ERROR, "statement creates no index");
}

/* Such a child keeps its default, which SET DEFAULT would replace. */
static bool
merges_with_child(Oid relid, const char *column)
{
	foreach_oid(child, get_attnum(relid, column) > 0 ? NIL :
				find_all_inheritors(relid, NoLock, NULL))
	{
		if (get_attnum(child, column) > 0)
			return true;
	}
	return false;
}

void
ddl_rewrite_row_values(Node *node, Oid relid, void (*rewrite) (Node *raw))
{
	AlterTableStmt *stmt = castNode(AlterTableStmt, node);
	List	   *restores = NIL;

	foreach_node(AlterTableCmd, command, stmt->cmds)
	{
		const ColumnDef *column = (ColumnDef *) command->def;
		const Constraint *value = command->subtype == AT_AddColumn ? ddl_column_constraint(column, CONSTR_DEFAULT) : NULL;
		Node	   *written;

		if (command->subtype == AT_AlterColumnType)
			rewrite(column->raw_default);
		if (value == NULL || (command->missing_ok && get_attnum(relid, column->colname) > 0) || merges_with_child(relid, column->colname))
			continue;

		/*
		 * The rewritten default is meant only for the rows that exist now. A SET DEFAULT in the
		 * same statement restores the written one for later rows.
		 */
		written = copyObject(value->raw_expr);
		rewrite(value->raw_expr);
		if (!equal(written, value->raw_expr))
			restores = lappend(restores, ddl_set_default(column->colname, written));
	}
	stmt->cmds = list_concat(restores, stmt->cmds);
}
