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

#include "lib/ilist.h"
#include "nodes/execnodes.h"

/* The first member of a wrapper's state. That lives, and is in the wrapper's list, as long as its query. */
struct InputWatch
{
	dlist_node	link;
	const PlanState *node;
	ExecProcNodeMtd input;		/* the function that the wrapper has to call */
	MemoryContextCallback at_end;
};

/* Wraps the input of a node, and returns a new state of that size. */
extern void *plan_wrapper_watch(dlist_head *list, PlanState *input, ExecProcNodeMtd wrapper, Size size);

/* NULL: none. The newest queries are at the front. */
static inline void *
plan_wrapper_state(dlist_head *list, const PlanState *input)
{
	dlist_iter	iter;

	dlist_foreach(iter, list)
		if (((struct InputWatch *) iter.cur)->node == input)
			return iter.cur;
	return NULL;
}

/* Returns the function that the wrapper has to call. */
extern ExecProcNodeMtd plan_wrapper_put_on_node(PlanState *node, ExecProcNodeMtd wrapper);
extern bool plan_wrapper_is_on_node(const PlanState *node, ExecProcNodeMtd wrapper);

/* Between two rows of its input: the table and row that ON CONFLICT DO UPDATE has locked last. NULL: none. */
extern ResultRelInfo *plan_wrapper_conflicting_row(const ModifyTableState *node, ItemPointer tid);

#endif							/* PGQ_PG_PLAN_WRAPPER_H */
