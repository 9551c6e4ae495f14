/*-------------------------------------------------------------------------
 *
 * plan_wrapper.h
 *		Seeing the rows that pass between the nodes of a running plan.
 *
 * The executor has no hook below ExecutorRun. After ExecutorStart we replace the
 * function of a node or of an expression by one that calls it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_PLAN_WRAPPER_H
#define PGQ_PG_PLAN_WRAPPER_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* Returns the function that the wrapper has to call. */
extern ExecProcNodeMtd plan_wrapper_put_on_node(PlanState *node, ExecProcNodeMtd wrapper);
extern bool plan_wrapper_is_on_node(const PlanState *node, ExecProcNodeMtd wrapper);

/* Likewise, but the wrapper calls it through plan_wrapper_evaluate(), which may change it. */
extern ExprStateEvalFunc plan_wrapper_put_on_expression(ExprState *expression, ExprStateEvalFunc wrapper);
extern Datum plan_wrapper_evaluate(ExprState *expression, ExprStateEvalFunc *wrapped, ExprContext *context, bool *isnull);

#endif							/* PGQ_PG_PLAN_WRAPPER_H */
