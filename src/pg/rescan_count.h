/*-------------------------------------------------------------------------
 *
 * rescan_count.h
 *		Noticing that a plan node was rescanned.
 *
 * There is no hook for that, but PostgreSQL counts the loops of instrumented
 * nodes. So we give the node an Instrumentation, as EXPLAIN ANALYZE would.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_RESCAN_COUNT_H
#define PGQ_PG_RESCAN_COUNT_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* Before the node's first execution, in the query's memory context. */
extern void rescan_count_begin(PlanState *node);

/* Changes with each rescan of a node that has been executed. */
extern double rescan_count(const PlanState *node);

#endif							/* PGQ_PG_RESCAN_COUNT_H */
