/*-------------------------------------------------------------------------
 *
 * surveyed.h
 *		Doing a chore in the further databases whose survey asks for it (23_surveys.sql).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SURVEYED_H
#define PGQ_SURVEYED_H

#include "postgres.h"

#include "member/state.h"
#include "node/databases/databases.h"

/* A witness replicates all databases, too, but has only home. */
static inline bool
surveys_are_kept(void)
{
	return databases_are_all() && !member_is(MEMBER_WITNESS);
}

/*
 * An SQL expression for a chore. It runs a query in one of the databases that meet a condition on
 * quorum._surveyed, another one for each turn. `query` is an expression of type text. The value is
 * the query's number, or 0 if no database was visited.
 */
static inline char *
surveyed_visit(uint32 turn, const char *condition, const char *query)
{
	return psprintf("quorum._visit_in_turn(%u, "
					"ARRAY(SELECT database FROM quorum._surveyed WHERE %s ORDER BY 1), %s)",
					turn, condition, query);
}

#endif							/* PGQ_SURVEYED_H */
