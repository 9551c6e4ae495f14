/*-------------------------------------------------------------------------
 *
 * read_ahead.h
 *		Whether a plan's rows can be read before they are asked for.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_READ_AHEAD_H
#define PGQ_READ_AHEAD_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* By what a client could tell that a row was read early. */
typedef enum ReadAheadRisk
{
	READ_AHEAD_SAFE,			/* by nothing */
	READ_AHEAD_MAY_FAIL,		/* by an error of an immutable built-in function */
	READ_AHEAD_OBSERVABLE		/* by other values, or by effects */
} ReadAheadRisk;

/* How many of a node's rows are certain to be asked for, if any is. */
typedef enum RowDemand
{
	DEMAND_ONE,
	DEMAND_FETCHED,				/* as many as the client fetches */
	DEMAND_WITH_QUERY,			/* all, if the client fetches all */
	DEMAND_ALL
} RowDemand;

/* For the further rows of a node that has returned one, until it is rescanned. */
extern ReadAheadRisk read_ahead_risk(PlanState *node);

extern RowDemand read_ahead_demand(PlanState *top, PlanState *node);

#endif							/* PGQ_READ_AHEAD_H */
