/*-------------------------------------------------------------------------
 *
 * read_ahead.c
 *		Whether a plan's rows can be read before they are asked for.
 *
 * Locking each row in the cluster would cost a consensus round for each. So row_window.c reads
 * several rows of a plan in advance, and locks them together. This file says when the client cannot
 * notice that. It has nothing to do with applying ahead.
 *
 * PostgreSQL changes or returns one row before it evaluates the next. A volatile function sees
 * those changes, a stable one sees what a trigger has SET, and any function of a user may raise a
 * notice. Such an expression is "observable": evaluating it early gives another result. The lists
 * here name the nodes that are known not to be, so an unknown node counts as observable.
 *
 * The "risk" of a node is what reading early could change. The "demand" is how many of its rows the
 * query would read anyway; a row that it would not read must not be locked, nor raise an error.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_am.h"
#include "catalog/pg_proc.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "rows/locks/read_ahead.h"

typedef struct RiskSearch
{
	const EState *estate;
	bool		may_fail;
} RiskSearch;

typedef struct DemandSearch
{
	const PlanState *wanted;
	PlanState  *parent;
	RowDemand	of_parent;
	RowDemand  *found;
} DemandSearch;

/* Does it read all of its outer plan before it returns a row? */
static bool
reads_input_first(const Plan *plan)
{
	return IsA(plan, Sort) || IsA(plan, Hash) ||
		(IsA(plan, Agg) && (((const Agg *) plan)->aggstrategy == AGG_PLAIN || ((const Agg *) plan)->aggstrategy == AGG_HASHED));
}

/* ---------- the risk ---------- */

static bool
function_is_observable(Oid function, void *context)
{
	RiskSearch *search = context;

	/*
	 * These are common in queries on queues. They are only marked stable, but their result cannot
	 * change during a statement.
	 */
	if (function == F_NOW || function == F_ENUM_EQ || function == F_ENUM_NE || function == F_ENUM_LT || function == F_ENUM_LE)
		return false;
	if (function >= FirstGenbkiObjectId || func_volatile(function) != PROVOLATILE_IMMUTABLE)
		return true;

	/* Only a leakproof function is known to raise no error for any argument. */
	search->may_fail = search->may_fail || !get_func_leakproof(function);
	return false;
}

static bool
expression_is_observable(Node *node, void *context)
{
	RiskSearch *search = context;

	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_Param:
			/* Reading the parameter would run its subquery, unless that has run already. */
			return ((Param *) node)->paramkind == PARAM_EXEC && search->estate->es_param_exec_vals[((Param *) node)->paramid].execPlan != NULL;
		case T_SQLValueFunction:
			return ((SQLValueFunction *) node)->op != SVFOP_CURRENT_TIMESTAMP;
		case T_ArrayCoerceExpr:
		case T_ArrayExpr:
		case T_MinMaxExpr:
		case T_SubscriptingRef:
			search->may_fail = true;
			break;
		case T_BooleanTest:
		case T_BoolExpr:
		case T_CaseExpr:
		case T_CaseTestExpr:
		case T_CoalesceExpr:
		case T_CoerceViaIO:
		case T_Const:
		case T_DistinctExpr:
		case T_FieldSelect:
		case T_FuncExpr:
		case T_List:
		case T_NullIfExpr:
		case T_NullTest:
		case T_OpExpr:
		case T_RelabelType:
		case T_RowCompareExpr:
		case T_RowExpr:
		case T_ScalarArrayOpExpr:
		case T_TargetEntry:
		case T_Var:
			break;
		default:
			return true;
	}
	return check_functions_in_node(node, function_is_observable, context) ||
		expression_tree_walker(node, expression_is_observable, context);
}

#define IS_OBSERVABLE(type, field) expression_is_observable((Node *) ((const type *) node->plan)->field, search)

/* Apart from its target list, filter and children. */
static bool
node_is_observable(const PlanState *node, bool has_begun, RiskSearch *search)
{
	switch (nodeTag(node->plan))
	{
		case T_Append:
		case T_Material:
		case T_MergeAppend:
		case T_SeqScan:
		case T_Sort:
		case T_SubqueryScan:
		case T_Unique:
			return false;
		case T_Agg:
		case T_FunctionScan:
		case T_Limit:
		case T_TidRangeScan:
			/* These have evaluated their own expressions before they return the first row. */
			return !has_begun;
		case T_BitmapHeapScan:
			return IS_OBSERVABLE(BitmapHeapScan, bitmapqualorig);
		case T_CteScan:
			/*
			 * Until the CTE is read to its end, a further row runs a plan that we have not
			 * examined.
			 */
			return !((const CteScanState *) node)->leader->eof_cte;
		case T_Hash:
			return IS_OBSERVABLE(Hash, hashkeys);
		case T_HashJoin:
			return IS_OBSERVABLE(Join, joinqual) || IS_OBSERVABLE(HashJoin, hashclauses);
		case T_IndexOnlyScan:
			return IS_OBSERVABLE(IndexOnlyScan, indexqual) || IS_OBSERVABLE(IndexOnlyScan, indexorderby);
		case T_IndexScan:		/* a B-tree has its keys, and rechecks nothing */
			return !(has_begun && ((const IndexScanState *) node)->iss_RelationDesc->rd_rel->relam == BTREE_AM_OID) &&
				(IS_OBSERVABLE(IndexScan, indexqualorig) || IS_OBSERVABLE(IndexScan, indexorderbyorig));
		case T_Memoize:
			return IS_OBSERVABLE(Memoize, param_exprs);
		case T_MergeJoin:
			return IS_OBSERVABLE(Join, joinqual) || IS_OBSERVABLE(MergeJoin, mergeclauses);
		case T_NestLoop:
			return IS_OBSERVABLE(Join, joinqual);
		case T_Result:
			return !has_begun && IS_OBSERVABLE(Result, resconstantqual);
		case T_TidScan:
			return !has_begun && IS_OBSERVABLE(TidScan, tidquals);
		case T_ValuesScan:
			return IS_OBSERVABLE(ValuesScan, values_lists);
		default:
			return true;
	}
}

static bool plan_is_observable(PlanState *node, bool has_begun, RiskSearch *search);

static bool
later_plan_is_observable(PlanState *node, void *search)
{
	return plan_is_observable(node, false, search);
}

/* has_begun: it has run, and is not going to be rescanned. */
static bool
plan_is_observable(PlanState *node, bool has_begun, RiskSearch *search)
{
	if (node == NULL)
		return false;
	check_stack_depth();
	if (IS_OBSERVABLE(Plan, targetlist) || IS_OBSERVABLE(Plan, qual) || node_is_observable(node, has_begun, search) ||
		(!has_begun && node->initPlan != NIL))
		return true;

	/*
	 * The children have done their work already, or only build a bitmap from conditions that we
	 * have checked.
	 */
	if (IsA(node, BitmapHeapScanState) || (has_begun && reads_input_first(node->plan)))
		return false;

	/* Some of the children may have yet to begin, so assume that of all. */
	if (IsA(node, AppendState) || IsA(node, MergeAppendState))
		return planstate_tree_walker(node, later_plan_is_observable, search);
	if (IsA(node, SubqueryScanState))
		return plan_is_observable(((SubqueryScanState *) node)->subplan, has_begun, search);

	/* The inner side of a join is rescanned, except for a hash join's, which is read once. */
	return plan_is_observable(outerPlanState(node), has_begun, search) ||
		plan_is_observable(innerPlanState(node), has_begun && IsA(node, HashJoinState), search);
}

ReadAheadRisk
read_ahead_risk(PlanState *node)
{
	RiskSearch	search = {.estate = node->state};

	if (plan_is_observable(node, true, &search))
		return READ_AHEAD_OBSERVABLE;
	return search.may_fail ? READ_AHEAD_MAY_FAIL : READ_AHEAD_SAFE;
}

/* ---------- the demand ---------- */

/* Given the demand on a node, what is the demand on this child of it? In doubt it is DEMAND_ONE. */
static RowDemand
demand_on_child(const PlanState *parent, RowDemand of_parent, const PlanState *child)
{
	/*
	 * The parent may filter or multiply rows, so the count that the client fetches says nothing
	 * about the child.
	 */
	RowDemand	passed_on = of_parent == DEMAND_FETCHED ? DEMAND_WITH_QUERY : of_parent;

	/* ARRAY(...) reads all rows of its subquery. Any other kind may stop at the first. */
	foreach_ptr(const SubPlanState, subquery, parent->initPlan)
	{
		if (subquery->planstate == child)
			return subquery->subplan->subLinkType == ARRAY_SUBLINK ? DEMAND_ALL : DEMAND_ONE;
	}
	if (IsA(parent, SubqueryScanState) && child == ((const SubqueryScanState *) parent)->subplan)
		return passed_on;
	if (IsA(parent, CteScanState) && child == ((const CteScanState *) parent)->cteplanstate)
		return bms_is_empty(child->plan->extParam) ? passed_on : DEMAND_ONE;	/* else it is rescanned */

	/* An inner plan may be left early or rescanned. */
	if (child != outerPlanState(parent))
		return DEMAND_ONE;
	if (reads_input_first(parent->plan) || IsA(parent, ModifyTableState))
		return DEMAND_ALL;
	return IsA(parent, NestLoopState) || IsA(parent, ResultState) ? passed_on : DEMAND_ONE;
}

static bool
find_demand(PlanState *node, void *context)
{
	const DemandSearch *above = context;
	DemandSearch here = *above;

	here.parent = node;
	here.of_parent = above->parent ? demand_on_child(above->parent, above->of_parent, node) : DEMAND_FETCHED;
	if (node == here.wanted)
	{
		*here.found = here.of_parent;
		return here.of_parent != DEMAND_ONE;	/* a CTE can have several readers */
	}
	if (IsA(node, CteScanState) && ((CteScanState *) node)->cteplanstate == here.wanted)
		return find_demand(((CteScanState *) node)->cteplanstate, &here);
	return planstate_tree_walker(node, find_demand, &here);
}

RowDemand
read_ahead_demand(PlanState *top, PlanState *node)
{
	RowDemand	demand = DEMAND_ONE;
	DemandSearch search = {.wanted = node,.found = &demand};

	(void) find_demand(top, &search);
	return demand;
}
