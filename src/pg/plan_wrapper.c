/*-------------------------------------------------------------------------
 *
 * plan_wrapper.c
 *		See plan_wrapper.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "pg/plan_wrapper.h"

/* The first execution replaces ExecProcNode, and leaves ExecProcNodeReal alone. */
ExecProcNodeMtd
plan_wrapper_put_on_node(PlanState *node, ExecProcNodeMtd wrapper)
{
	ExecProcNodeMtd wrapped = node->ExecProcNodeReal;

	node->ExecProcNodeReal = wrapper;
	return wrapped;
}

bool
plan_wrapper_is_on_node(const PlanState *node, ExecProcNodeMtd wrapper)
{
	return node->ExecProcNodeReal == wrapper;
}

ExprStateEvalFunc
plan_wrapper_put_on_expression(ExprState *expression, ExprStateEvalFunc wrapper)
{
	ExprStateEvalFunc wrapped = expression->evalfunc;

	expression->evalfunc = wrapper;
	return wrapped;
}

/* The first evaluation replaces evalfunc. */
Datum
plan_wrapper_evaluate(ExprState *expression, ExprStateEvalFunc *wrapped, ExprContext *context, bool *isnull)
{
	ExprStateEvalFunc wrapper = plan_wrapper_put_on_expression(expression, *wrapped);
	Datum		result = expression->evalfunc(expression, context, isnull);

	*wrapped = plan_wrapper_put_on_expression(expression, wrapper);
	return result;
}
