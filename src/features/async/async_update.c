/*-------------------------------------------------------------------------
 *
 * async_update.c
 *		Refusing an UPDATE that computes a column from itself, until its merge method is chosen.
 *
 * If two members run "SET n = n + 1" at the same time, the default method keeps one result and
 * loses the other. One writer is no protection, since its readers write asynchronous tables too.
 *
 * We look at a statement when it is planned. Views and rules are expanded by then, and the
 * statements of functions pass here as well. A cached plan is made again when its table becomes
 * asynchronous, or a choice is rolled back. What a called function or a trigger reads is not seen.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parsetree.h"
#include "rewrite/rewriteHandler.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "features/async/merge_table.h"

/* The search for a column among the sources of a value. */
typedef struct ColumnSearch
{
	Oid			relid;
	Bitmapset  *attnums;		/* the column, and those that are generated from it */
	List	   *queries;		/* around the current expression, the innermost first */
} ColumnSearch;

static bool reads_column(Node *node, void *search);

/* ---------- where a value comes from ---------- */

static ColumnSearch
search_within(const ColumnSearch *search, Query *query)
{
	return (ColumnSearch) {
		search->relid, search->attnums, lcons(query, list_copy(search->queries))
	};
}

static ColumnSearch
search_outside(const ColumnSearch *search, Index levels)
{
	return (ColumnSearch) {
		search->relid, search->attnums, list_copy_tail(search->queries, (int) levels)
	};
}

/* Number 0 stands for the whole row, here and below. */
static bool
target_reads_column(const List *targets, AttrNumber resno, ColumnSearch *search)
{
	foreach_node(TargetEntry, target, targets)
	{
		if ((resno == 0 || target->resno == resno) && reads_column((Node *) target->expr, search))
			return true;
	}
	return false;
}

static bool
output_reads_column(Query *query, AttrNumber resno, const ColumnSearch *outer)
{
	ColumnSearch search = search_within(outer, query);

	check_stack_depth();
	if (query->commandType != CMD_SELECT)
		return target_reads_column(query->returningList, resno, &search);
	if (query->setOperations == NULL)
		return target_reads_column(query->targetList, resno, &search);
	foreach_node(RangeTblEntry, branch, query->rtable)
	{
		if (branch->rtekind == RTE_SUBQUERY &&
			output_reads_column(branch->subquery, resno, &search))
			return true;
	}
	return false;
}

/* A recursive query can move values from one of its columns to another, so all of it counts. */
static bool
cte_reads_column(const RangeTblEntry *rte, AttrNumber resno, const ColumnSearch *inner)
{
	ColumnSearch search = search_outside(inner, rte->ctelevelsup);

	foreach_node(CommonTableExpr, cte, linitial_node(Query, search.queries)->cteList)
	{
		if (!rte->self_reference && strcmp(cte->ctename, rte->ctename) == 0)
			return output_reads_column(castNode(Query, cte->ctequery),
									   cte->cterecursive ? 0 : resno, &search);
	}
	return false;
}

static bool
var_reads_column(const Var *var, const ColumnSearch *inner)
{
	ColumnSearch search = search_outside(inner, var->varlevelsup);
	const Query *query = linitial_node(Query, search.queries);
	RangeTblEntry *rte = rt_fetch(var->varno, query->rtable);

	/* EXCLUDED is the row that the INSERT has proposed. */
	if (query->onConflict != NULL && var->varno == query->onConflict->exclRelIndex)
		return target_reads_column(query->targetList, var->varattno, &search);
	if (rte->rtekind == RTE_RELATION)
		return rte->relid == search.relid && var->varattno >= 0 &&
			(var->varattno == 0 || bms_is_member(var->varattno, search.attnums));
	if (rte->rtekind == RTE_SUBQUERY)
		return output_reads_column(rte->subquery, var->varattno, &search);
	if (rte->rtekind == RTE_CTE)
		return cte_reads_column(rte, var->varattno, &search);
	return range_table_entry_walker(rte, reads_column, &search, 0);
}

/* In "SET (a, b) = (SELECT ...)", each column gets a Param that names the subquery's output. */
static bool
multiexpr_reads_column(const Param *param, const ColumnSearch *outer)
{
	const Query *query = linitial_node(Query, outer->queries);
	List	   *targets = query->onConflict != NULL ?
		query->onConflict->onConflictSet : query->targetList;

	foreach_node(MergeAction, action, query->mergeActionList)
		targets = list_concat_copy(targets, action->targetList);
	foreach_node(TargetEntry, target, targets)
	{
		const SubLink *link = (const SubLink *) target->expr;

		if (IsA(link, SubLink) && link->subLinkId == param->paramid >> 16)
		{
			Query	   *subquery = castNode(Query, link->subselect);
			ColumnSearch search = search_within(outer, subquery);

			if (output_reads_column(subquery, (AttrNumber) (param->paramid & 0xFFFF), outer) ||
				reads_column((Node *) subquery->jointree, &search))
				return true;
		}
	}
	return false;
}

/* Does the column have any part in this expression's value? A subquery's conditions have. */
static bool
reads_column(Node *node, void *search)
{
	if (node == NULL)
		return false;
	CHECK_FOR_INTERRUPTS();
	if (IsA(node, Var))
		return var_reads_column(castNode(Var, node), search);
	if (IsA(node, Param) && castNode(Param, node)->paramkind == PARAM_MULTIEXPR)
		return multiexpr_reads_column(castNode(Param, node), search);
	if (IsA(node, Query))
	{
		ColumnSearch inner = search_within(search, castNode(Query, node));

		return query_tree_walker(castNode(Query, node), reads_column, &inner,
								 QTW_IGNORE_RANGE_TABLE | QTW_IGNORE_CTE_SUBQUERIES);
	}
	return expression_tree_walker(node, reads_column, search);
}

/*
 * The same, but it loses nothing to leave the column as it is. Programs do that where they have no
 * new value, as in "SET n = coalesce($1, n)", or with CASE.
 */
static bool
computes_from_column(Node *value, AttrNumber attnum, ColumnSearch *search)
{
	check_stack_depth();
	value = strip_implicit_coercions(value);
	if (IsA(value, Var) && castNode(Var, value)->varattno == attnum &&
		castNode(Var, value)->varno == linitial_node(Query, search->queries)->resultRelation)
		return false;
	if (IsA(value, CoalesceExpr))
	{
		const List *args = castNode(CoalesceExpr, value)->args;

		return reads_column((Node *) list_truncate(list_copy(args), list_length(args) - 1),
							search) ||
			computes_from_column(llast(args), attnum, search);
	}
	if (!IsA(value, CaseExpr))
		return reads_column(value, search);
	foreach_node(CaseWhen, when, castNode(CaseExpr, value)->args)
	{
		if (reads_column((Node *) when->expr, search) ||
			computes_from_column((Node *) when->result, attnum, search))
			return true;
	}
	return reads_column((Node *) castNode(CaseExpr, value)->arg, search) ||
		computes_from_column((Node *) castNode(CaseExpr, value)->defresult, attnum, search);
}

static Bitmapset *
with_generated_columns(Relation rel, AttrNumber attnum)
{
	Bitmapset  *attnums = bms_make_singleton(attnum);

	for (int other = 1; other <= RelationGetNumberOfAttributes(rel); other++)
	{
		Bitmapset  *sources = NULL;

		if (TupleDescAttr(RelationGetDescr(rel), other - 1)->attgenerated != '\0')
			pull_varattnos(build_column_default(rel, other), 1, &sources);
		if (bms_is_member(attnum - FirstLowInvalidHeapAttributeNumber, sources))
			attnums = bms_add_member(attnums, other);
	}
	return attnums;
}

/* ---------- the choice ---------- */

/* NULL for a column that is never merged: one of the primary key, or a generated one. */
static ImageColumn *
merged_column(ImageLayout *layout, AttrNumber attnum)
{
	for (int k = 0; k < layout->nkeys; k++)
	{
		if (layout->columns[layout->keys[k]].attnum == attnum)
			return NULL;
	}
	for (int i = 0; i < layout->ncolumns; i++)
	{
		if (layout->columns[i].attnum == attnum)
			return &layout->columns[i];
	}
	return NULL;
}

/* A method that does not fit the column's new type is no choice, since "latest" replaces it. */
static bool
has_chosen_method(uint32 table_id, const char *column, Oid type)
{
	const char *method = internal_sql_value("SELECT method FROM quorum.async_column "
											"WHERE table_id = $1 AND column_name = $2",
											SQL_INT8(table_id), SQL_TEXT(column));

	return (method != NULL && strcmp(method, "latest") == 0) ||
		merge_type_method(type, method) != MERGE_LATEST;
}

[[noreturn]] static void
report_no_method(Relation rel, const char *column, Oid type)
{
	const char *schema = get_namespace_name(RelationGetNamespace(rel));
	const char *table = quote_qualified_identifier(schema, RelationGetRelationName(rel));
	const char *method = merge_type_method(type, "counter") == MERGE_COUNTER ? "counter" :
		merge_type_method(type, "set") == MERGE_SET ? "set" : "latest";

	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot compute column \"%s\" of asynchronous table \"%s\" from itself",
					column, RelationGetRelationName(rel)),
			 errdetail("The column has no merge method. If two members changed it at the same "
					   "time, one of the changes would be lost."),
			 errhint("Choose a method, as in SELECT quorum.set_merge(%s, %s, '%s'). "
					 "The method \"latest\" accepts that loss.",
					 quote_literal_cstr(table), quote_literal_cstr(column), method)));
}

/* The targets are those of one SET clause, and have the numbers of their columns. */
static void
check_assignments(const List *targets, List *queries)
{
	const Query *query = linitial_node(Query, queries);
	const Oid	relid = rt_fetch(query->resultRelation, query->rtable)->relid;
	Relation	rel;

	if (!keys_is_asynchronous(relid))
		return;
	rel = relation_open(relid, NoLock);
	foreach_node(TargetEntry, target, targets)
	{
		ImageColumn *column = merged_column(async_layout(keys_plan(rel)), target->resno);
		ColumnSearch search = {.relid = relid,.queries = queries};
		const char *name;
		Oid			type;

		if (target->resjunk || column == NULL || column->has_method)
			continue;
		search.attnums = with_generated_columns(rel, target->resno);
		if (!computes_from_column((Node *) target->expr, target->resno, &search))
			continue;
		name = get_attname(relid, target->resno, false);
		type = get_atttype(relid, target->resno);
		if (!has_chosen_method(keys_plan(rel)->table_id, name, type))
			report_no_method(rel, name, type);

		/* That query may have replaced the layout. */
		merged_column(async_layout(keys_plan(rel)), target->resno)->has_method = true;
	}
	relation_close(rel, NoLock);
}

static void
check_statement(List *queries)
{
	const Query *query = linitial_node(Query, queries);

	if (query->commandType == CMD_UPDATE)
		check_assignments(query->targetList, queries);
	if (query->onConflict != NULL)
		check_assignments(query->onConflict->onConflictSet, queries);
	foreach_node(MergeAction, action, query->mergeActionList)
	{
		if (action->commandType == CMD_UPDATE)
			check_assignments(action->targetList, queries);
	}
	foreach_node(CommonTableExpr, cte, query->cteList)
		check_statement(lcons(cte->ctequery, list_copy(queries)));
}

/* A merge function is its owner's way to resolve a conflict, and no session could see its error. */
void
async_check_updates(Query *query)
{
	if (!async_is_merge_worker)
		check_statement(list_make1(query));
}
