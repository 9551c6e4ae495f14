/*-------------------------------------------------------------------------
 *
 * midway.c
 *		What users' code changes in the middle of a schema statement.
 *
 * Defaults, checks, queries and table_rewrite triggers run when their
 * statement has resolved its names and changed the catalog. Their changes
 * precede its record in the log, so they must be independent of it. Tables
 * that are both altered and written are sent whole afterwards (ddl_rows.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "utils/lsyscache.h"

#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "rows/copied_tables.h"

DdlPlan    *ddl_midway = NULL;

/* Its text is made from the catalog when its query has run. */
static bool
is_table_of_query(Node *stmt)
{
	return IsA(stmt, CreateTableAsStmt) && castNode(CreateTableAsStmt, stmt)->objtype == OBJECT_TABLE;
}

void
midway_begin(DdlPlan *plan)
{
	if (ddl_midway != NULL || plan->route != DDL_REPLICATED || plan->ops->runs_script || is_table_of_query(plan->stmt))
		return;
	ddl_midway = plan;
	ddlrows_half_altered = ddl_summarize(plan->stmt).altered != NULL ? plan->table_ids : NIL;
	ddlrows_written_midway = &plan->scripted;
}

void
midway_end(const DdlPlan *plan)
{
	if (ddl_midway != plan)
		return;
	ddl_midway = NULL;
	ddlrows_half_altered = NIL;
}

static List *
relations_of(const DdlPlan *plan)
{
	List	   *relids = list_concat_copy(plan->relids, plan->named);
	ListCell   *lc;

	if (!OidIsValid(plan->made))
		return relids;
	foreach(lc, ddl_dependencies(RelationRelationId, plan->made))
	{
		const FormData_pg_depend *parent = lfirst(lc);

		if (parent->refclassid == RelationRelationId)
			relids = lappend_oid(relids, parent->refobjid);
	}
	return lappend_oid(relids, plan->made);
}

/* Then the new table might hide what the statement means. Literals can name it too. */
static bool
may_be_named(Oid relid)
{
	const char *name = get_rel_name(relid);

	return name == NULL || strcasestr(ddl_text_as_written(ddl_midway), name) != NULL;
}

static bool
is_independent(const DdlPlan *plan)
{
	const List *relids = relations_of(plan);

	if (list_length(list_difference_oid(relids, relations_of(ddl_midway))) != list_length(relids))
		return false;
	if (IsA(plan->stmt, CreateStmt) || is_table_of_query(plan->stmt))
		return !may_be_named(plan->made);
	if (IsA(plan->stmt, GrantStmt))
		return castNode(GrantStmt, plan->stmt)->targtype == ACL_TARGET_OBJECT && castNode(GrantStmt, plan->stmt)->is_grant &&
			castNode(GrantStmt, plan->stmt)->objtype == OBJECT_TABLE;
	return IsA(plan->stmt, CommentStmt) || IsA(plan->stmt, IndexStmt);
}

void
midway_require_independence(const DdlPlan *plan)
{
	if (ddl_midway != NULL && (IsA(ddl_midway->stmt, CreateSchemaStmt) || !is_independent(plan)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("this %s cannot be replicated in the middle of %s", plan->tag, ddl_midway->tag),
				 errdetail("The other members would run it before that statement, and might get another result."),
				 errhint("Run it before or after that statement, or in a ddl_command_end trigger.")));
}
