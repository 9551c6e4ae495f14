/*-------------------------------------------------------------------------
 *
 * defaults.c
 *		The DEFAULT clause of ADD COLUMN, in the parse tree of ALTER TABLE.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/pg_inherits.h"
#include "storage/bufmgr.h"

#include "ddl/statements/statements.h"

Constraint *
ddl_column_constraint(const ColumnDef *column, ConstrType type)
{
	foreach_node(Constraint, constraint, column->constraints)
	{
		if (constraint->contype == type)
			return constraint;
	}
	return NULL;
}

/* The first ADD COLUMN of this name in the statement, or NULL. */
AlterTableCmd *
ddl_first_adding(const AlterTableStmt *stmt, const char *name)
{
	foreach_node(AlterTableCmd, command, stmt->cmds)
	{
		if (command->subtype == AT_AddColumn && strcmp(castNode(ColumnDef, command->def)->colname, name) == 0)
			return command;
	}
	return NULL;
}

/* The origin has emptied it. Children may have defaults of their own. */
static bool
is_empty_without_children(Oid relid)
{
	bool		empty = get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE || find_inheritance_children(relid, NoLock) == NIL;

	foreach_oid(child, find_all_inheritors(relid, AccessExclusiveLock, NULL))
	{
		Relation	rel = table_open(child, NoLock);

		if (rel->rd_rel->relkind == RELKIND_RELATION)
			empty &= RelationGetNumberOfBlocks(rel) == 0;
		table_close(rel, NoLock);
	}
	return empty;
}

AlterTableCmd *
ddl_set_default(char *column, Node *raw)
{
	AlterTableCmd *set = makeNode(AlterTableCmd);

	set->subtype = AT_ColumnDefault;
	set->name = column;
	set->def = raw;
	return set;
}

/*
 * ADD COLUMN evaluates a stable default even if there is no row, and that may need the origin's
 * session, or write. SET DEFAULT does not. It runs after ADD COLUMN wherever it stands, so it
 * goes first, before any SET DEFAULT of the user.
 */
void
ddl_split_off_default(AlterTableStmt *stmt, const AlterTableCmd *add)
{
	ColumnDef  *column = castNode(ColumnDef, add->def);
	Oid			relid = RangeVarGetRelid(stmt->relation, AccessExclusiveLock, true);
	Constraint *value = ddl_column_constraint(column, CONSTR_DEFAULT);

	if (!OidIsValid(relid) || value == NULL)
		return;
	if (add->missing_ok && (ddl_first_adding(stmt, column->colname) != add || get_attnum(relid, column->colname) != InvalidAttrNumber))
		return;
	if (!is_empty_without_children(relid))
		return;
	column->constraints = list_delete_ptr(column->constraints, value);
	stmt->cmds = lcons(ddl_set_default(column->colname, value->raw_expr), stmt->cmds);
}
