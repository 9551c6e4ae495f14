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

#include "catalog/pg_inherits.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "parser/parse_type.h"

#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"
#include "lib/internal_sql.h"
#include "node/status.h"
#include "rows/capture.h"

/* A function of another major version may round otherwise, or refuse other values. */
static bool
all_have_our_major(void)
{
	const NodeStatus *status = node_status();

	for (int i = 0; i < status->nmembers; i++)
		if (status->members[i].kind != RAFT_KIND_WITNESS &&
			status->members[i].report.server_version / 10000 != COMPAT_SERVER_VERSION / 10000)
			return false;
	return true;
}

/*
 * The members get the rows of a rewrite from us, and have to wait for those. But they convert a
 * large table by themselves if nothing that they evaluate can differ or fail there, and then
 * compare a digest of the rows (ddl/tables/ddl_rows.c). The column's definition has to change, or a
 * member whose table a repair has brought past the statement would convert the rows twice.
 */
static bool
members_can_convert(const AlterTableCmd *command, Oid relid)
{
	const ColumnDef *column = castNode(ColumnDef, command->def);
	const Oid	type = get_atttype(relid, get_attnum(relid, command->name));

	return quorum_require_same_result && OidIsValid(type) &&
		(column->raw_default == NULL || type != LookupTypeNameOid(NULL, column->typeName, true)) &&
		get_rel_relkind(relid) == RELKIND_RELATION && !has_subclass(relid) &&
		staged_rows_needed(relid) && all_have_our_major() &&
		ddl_value_is_portable(relid, alter_column_new_value(command), column->typeName) &&
		internal_sql_value("SELECT 1 FROM pg_index WHERE indrelid = $1 AND "
						   "(indexprs IS NOT NULL OR indpred IS NOT NULL)", SQL_OID(relid)) == NULL;
}

/* Members skip the scans for other constraints. Before the table is locked, relid is invalid. */
static bool
members_work_alike(const AlterTableStmt *stmt, Oid relid)
{
	foreach_node(AlterTableCmd, command, stmt->cmds)
	{
		const ConstrType type = command->subtype == AT_AddConstraint ?
			castNode(Constraint, command->def)->contype : CONSTR_NULL;

		if (command->subtype == AT_AlterColumnType ?
			OidIsValid(relid) && !members_can_convert(command, relid) :
			command->subtype != AT_SetNotNull && type != CONSTR_PRIMARY && type != CONSTR_UNIQUE)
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
	if (IsA(plan->stmt, AlterTableStmt) && members_work_alike(alter, InvalidOid) &&
		OidIsValid(relid = lock_table(plan, alter->relation)) && members_work_alike(alter, relid))
		return ddl_text_as_written(plan);
	return NULL;
}
