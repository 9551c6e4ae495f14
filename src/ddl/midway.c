/*-------------------------------------------------------------------------
 *
 * midway.c
 *		What users' code changes in the middle of a schema statement.
 *
 * A schema statement can run users' code: a default, a check, the query of a materialized view, or
 * a table_rewrite trigger. That code can write rows and run schema statements of its own. At the
 * origin this happens "midway": the outer statement has resolved its names and made part of its
 * changes. But the outer statement has only one record, which is written when it is done. The other
 * members therefore see the nested changes first, and then all of the outer statement.
 *
 * A nested schema statement may have another result in that order. The trial or the comparison of
 * results (compare/result_check.c) then refuses the transaction. Neither looks at rows. A row
 * that is written into a table which is half altered fits neither the old nor the new definition,
 * so such a table is sent whole after the statement (rows/copied_tables.h).
 *
 * Other event triggers run before or after the statement's work, and so are not midway.
 * statement_triggers.c puts their changes on the right side of the record.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "rows/copied_tables.h"

DdlPlan    *ddl_midway = NULL;

/*
 * Called before a statement runs, and again after each of its ddl_command_start triggers.
 * midway_end() follows when the statement's record is written, or after an error (utility.c).
 */
void
midway_begin(DdlPlan *plan)
{
	/*
	 * Only the outermost statement counts, and only if the other members run its text. CREATE
	 * EXTENSION does not count: the other members run its script, including the nested statements,
	 * in the same order. CREATE TABLE AS is sent as its result, which already reflects what its
	 * query has changed.
	 */
	if (ddl_midway != NULL || plan->route != DDL_REPLICATED || plan->ops->runs_script ||
		(IsA(plan->stmt, CreateTableAsStmt) && castNode(CreateTableAsStmt, plan->stmt)->objtype == OBJECT_TABLE))
		return;
	ddl_midway = plan;

	/*
	 * The tables of an ALTER TABLE are half altered from now on. One that is written meanwhile is
	 * added to plan->scripted, the list of tables that are sent whole after the statement. The
	 * pointer to that list is used only while there are half altered tables, so it need not be
	 * reset.
	 */
	ddlrows_half_altered = ddl_summarize(plan->stmt).altered != NULL ? plan->table_ids : NIL;
	ddlrows_written_midway = &plan->scripted;
}

void
midway_end(const DdlPlan *plan)
{
	/* The end of a nested statement leaves the outer one midway. */
	if (ddl_midway != plan)
		return;
	ddl_midway = NULL;
	ddlrows_half_altered = NIL;
}

/* Raises an error unless `plan` may be sent before all of the outer statement, ddl_midway. */
void
midway_check(const DdlPlan *plan)
{
	if (ddl_midway == NULL)
		return;

	/* The rows of the view may have the altered type, which the other members would not have yet. */
	if (plan->route == DDL_REFRESH && ddl_summarize(ddl_midway->stmt).altered != NULL)
		ddl_refuse(psprintf("this %s cannot be replicated in the middle of %s", plan->tag, ddl_midway->tag),
				   "Run it before or after that statement, or in a ddl_command_end trigger.");
}
