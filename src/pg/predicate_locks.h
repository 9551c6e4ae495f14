/*-------------------------------------------------------------------------
 *
 * predicate_locks.h
 *		Which relations a SERIALIZABLE transaction has read.
 *
 * GetPredicateLockStatusData() copies the locks of all transactions, and stops
 * them meanwhile. We walk the list of our own.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_PREDICATE_LOCKS_H
#define PGQ_PG_PREDICATE_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* OIDs of the tables and indexes in which it holds predicate locks. Not in parallel mode. */
extern List *predicate_locks_relations(void);

#endif							/* PGQ_PG_PREDICATE_LOCKS_H */
