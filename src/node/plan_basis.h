/*-------------------------------------------------------------------------
 *
 * plan_basis.h
 *		What other transactions have changed in the catalogs since a query was planned.
 *
 * A query is planned before it can wait for an entry of the log. The basis is
 * the start of the latest planning. A kept plan is older, but PostgreSQL makes
 * it again if a change before the basis concerns it.
 *
 * The state is private to the process.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PLAN_BASIS_H
#define PGQ_PLAN_BASIS_H

#include "postgres.h"

/* Stands for the relation cache, beside the ids of the system caches. Its keys are OIDs. */
#define PLAN_BASIS_RELATIONS	(-1)

typedef struct PlanBasis
{
	uint64		index;			/* the caches know the entries up to here */
	uint64		changes;		/* how many the process had noted */
} PlanBasis;

/* The planner hook sets it last, since planning can run other queries. */
extern PlanBasis plan_basis;

/* Brings the caches up to date. */
extern PlanBasis plan_basis_now(void);

/* For invalidation callbacks. Key 0 stands for all. */
extern void plan_basis_note(int cache, uint32 key);
extern bool plan_basis_has_changed(const PlanBasis *basis, int cache, uint32 key);

#endif							/* PGQ_PLAN_BASIS_H */
