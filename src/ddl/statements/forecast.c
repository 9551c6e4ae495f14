/*-------------------------------------------------------------------------
 *
 * forecast.c
 *		The statements that other members may run while their origin does.
 *
 * These take long, or flush a new file, and their record is nearly always their text. A wrong guess
 * costs only time, since ddl/remote/trial_stream.c compares the record with it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/defrem.h"
#include "commands/tablecmds.h"

#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"

/* Members skip the scans for other constraints. */
static bool
members_work_alike(const AlterTableStmt *stmt)
{
	foreach_node(AlterTableCmd, command, stmt->cmds)
	{
		const ConstrType type = command->subtype == AT_AddConstraint ?
			castNode(Constraint, command->def)->contype : CONSTR_NULL;

		if (command->subtype != AT_SetNotNull && type != CONSTR_PRIMARY && type != CONSTR_UNIQUE)
			return false;
	}
	return true;
}

/* The first lock that PostgreSQL would take, so that the members find the table as we will. */
static Oid
lock_table(const DdlPlan *plan, const RangeVar *table)
{
	return RangeVarGetRelidExtended(table, plan->lockmode, RVR_MISSING_OK,
									RangeVarCallbackOwnsRelation, NULL);
}

/* With the name that PostgreSQL is going to choose, which the record will have. */
static char *
index_forecast(const DdlPlan *plan, const IndexStmt *stmt, Oid relid)
{
	StringInfo	columns = makeStringInfo();

	if (stmt->idxname != NULL)
		return ddl_text_as_written(plan);
	if (get_rel_relkind(relid) != RELKIND_RELATION || ddl_summarize(plan->stmt).index_computes)
		return NULL;
	foreach_node(IndexElem, column, list_concat_copy(stmt->indexParams, stmt->indexIncludingParams))
		appendStringInfo(columns, "_%s", column->name != NULL ? column->name : "expr");
	return ddl_text_with_index_name(plan,
									ChooseRelationName(get_rel_name(relid), columns->data + 1,
													   "idx", get_rel_namespace(relid), false));
}

char *
ddl_forecast(const DdlPlan *plan)
{
	const IndexStmt *index = (IndexStmt *) plan->stmt;
	const AlterTableStmt *alter = (AlterTableStmt *) plan->stmt;
	Oid			relid;

	if (!plan->replicated || ddl_is_conditional(plan) || !ddl_is_permitted(plan))
		return NULL;
	if (IsA(plan->stmt, CreateStmt) && castNode(CreateStmt, plan->stmt)->inhRelations == NIL)
		return ddl_text_as_written(plan);
	if (IsA(plan->stmt, IndexStmt) && OidIsValid(relid = lock_table(plan, index->relation)))
		return index_forecast(plan, index, relid);
	if (IsA(plan->stmt, AlterTableStmt) && members_work_alike(alter) &&
		OidIsValid(lock_table(plan, alter->relation)))
		return ddl_text_as_written(plan);
	return NULL;
}
