/*-------------------------------------------------------------------------
 *
 * conditions.c
 *		The conditions of a scan, in a form that outlives its query.
 *
 * At COMMIT a scan may be repeated (repeat.c), long after its plan is gone. So each part of a
 * condition that refers to no column, such as a parameter or now(), is replaced by a Param. Its
 * value is noted while the query runs. The rest, the "template", is evaluated at COMMIT, perhaps
 * under another role and other settings. So it may call only immutable built-in functions.
 *
 * Noting a value must not change what the query does. We must not evaluate an expression that the
 * query itself might not reach, if it could raise an error or have an effect.
 *
 * A condition that does not fit these rules is left out. That is always safe: the scan then stands
 * for more rows than it has read, which can cause a needless refusal, but never hides a conflict.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_proc.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/clauses.h"
#include "optimizer/optimizer.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "lib/user_code.h"
#include "rows/serializable/reads.h"

typedef struct Template
{
	List	   *values;			/* of ScanValue */
	List	   *operands;		/* evaluated whenever the condition is */
	ScanKey		key;			/* NULL for a filter */
	bool		in_pieces;
	bool		failed;
} Template;

typedef struct Binding
{
	List	   *values;			/* of Const */
	bool		failed;
} Binding;

/* Could evaluating the expression raise an error, or have an effect? In doubt it could. */
static bool
may_fail(Node *node, void *context)
{
	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_Const:
		case T_Param:
			return false;
		case T_FuncExpr:
			/* A leakproof function raises no error that depends on its arguments. */
			if (!get_func_leakproof(((FuncExpr *) node)->funcid) || func_volatile(((FuncExpr *) node)->funcid) != PROVOLATILE_IMMUTABLE)
				return true;
			break;
		case T_ArrayExpr:
			/* Building an array of arrays fails if their dimensions differ. */
			if (((ArrayExpr *) node)->multidims)
				return true;
			break;
		case T_List:
		case T_RelabelType:
			break;
		default:
			return true;
	}
	return expression_tree_walker(node, may_fail, context);
}

/*
 * Returns the Param that replaces an expression without columns, and notes when its value can be
 * had.
 */
static Node *
param_for(Node *expression, Template *template)
{
	ScanValue  *value = palloc0_object(ScanValue);
	Param	   *param = makeNode(Param);
	bool		is_operand = list_member_ptr(template->operands, expression);

	value->expression = (Expr *) expression;
	value->availability = template->key ? AVAILABLE_WITH_SCAN : AVAILABLE_WITH_ROW;

	/*
	 * A harmless expression can be evaluated at any time. For the operand of an index condition, we
	 * take the result that the executor has computed. Any other we evaluate again, which is right
	 * only if the executor is sure to have evaluated it, and a second call gives the same.
	 */
	if (!may_fail(expression, NULL))
		value->availability = AVAILABLE_ALWAYS;
	else if (template->key != NULL && is_operand)
		value->key = template->key;
	else if ((template->key == NULL && !is_operand) || contain_volatile_functions(expression) || contain_subplans(expression))
		template->failed = true;

	/* Between two rows of a cursor the client may change a setting, and with it a stable value. */
	if (template->in_pieces && contain_mutable_functions(expression))
		template->failed = true;

	param->paramkind = PARAM_EXTERN;
	param->paramid = list_length(template->values);
	param->paramtype = exprType(expression);
	param->paramtypmod = exprTypmod(expression);
	param->paramcollid = exprCollation(expression);
	template->values = lappend(template->values, value);
	return (Node *) param;
}

static Node *
make_template(Node *node, void *context)
{
	Template   *template = context;

	if (node == NULL || template->failed)
		return NULL;
	if (!IsA(node, List) && !contain_var_clause(node))
		return param_for(node, template);
	switch (nodeTag(node))
	{
		case T_Var:
			/* System columns and whole rows are not supported. */
			template->failed = ((Var *) node)->varattno <= 0;
			break;
		case T_BooleanTest:
		case T_BoolExpr:
		case T_CoalesceExpr:
		case T_DistinctExpr:
		case T_FuncExpr:
		case T_List:
		case T_NullTest:
		case T_OpExpr:
		case T_RelabelType:
		case T_RowCompareExpr:
		case T_ScalarArrayOpExpr:
			break;
		default:
			template->failed = true;
			return NULL;
	}
	return expression_tree_mutator(node, make_template, context);
}

Node *
conditions_convert(Node *clause, List **values, ScanKey key, bool in_pieces)
{
	Template	template = {.values = *values,.key = key,.in_pieces = in_pieces};
	Node	   *condition;
	int			nvalues = list_length(*values);

	if (IsA(clause, OpExpr))
		template.operands = ((OpExpr *) clause)->args;
	else if (IsA(clause, ScalarArrayOpExpr))
		template.operands = ((ScalarArrayOpExpr *) clause)->args;
	condition = make_template(clause, &template);
	if (!template.failed && template.key == NULL)
		template.failed = contain_mutable_functions(condition) || user_code_is_called(list_make1(condition));

	/* A condition that is left out needs none of the values that it has added. */
	*values = template.failed ? list_truncate(template.values, nvalues) : template.values;
	return template.failed ? NULL : condition;
}

static Node *
bind_values(Node *node, void *context)
{
	Binding    *binding = context;

	if (node == NULL)
		return NULL;
	if (!IsA(node, Param))
		return expression_tree_mutator(node, bind_values, context);
	node = list_nth(binding->values, ((Param *) node)->paramid);
	binding->failed |= node == NULL;
	return node;
}

List *
conditions_bind(const List *conditions, List *values)
{
	List	   *bound = NIL;

	foreach_ptr(Node, unbound, conditions)
	{
		Binding		binding = {.values = values};
		Node	   *condition = bind_values(unbound, &binding);

		if (!binding.failed)
			bound = lappend(bound, condition);
	}
	return bound;
}
