/*-------------------------------------------------------------------------
 *
 * plan_wrapper.h
 *		Seeing the rows that pass between the nodes of a running plan.
 *
 * The executor has no hook below ExecutorRun. After ExecutorStart we replace the
 * function of a node by one that calls it.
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

/* Between two rows of its input: the table and row that ON CONFLICT DO UPDATE has locked last. NULL: none. */
extern ResultRelInfo *plan_wrapper_conflicting_row(const ModifyTableState *node, ItemPointer tid);

#endif							/* PGQ_PG_PLAN_WRAPPER_H */
