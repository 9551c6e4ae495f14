/*-------------------------------------------------------------------------
 *
 * tuple_counts.h
 *		How many tuples the current transaction has changed in each relation.
 *
 * The heap counts them for the cumulative statistics, whatever code calls it.
 * A savepoint that is rolled back takes its counts along, and TRUNCATE resets
 * them. A speculative insertion that fails counts as inserted and deleted.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TUPLE_COUNTS_H
#define PGQ_TUPLE_COUNTS_H

#include "postgres.h"

#include "utils/relcache.h"

typedef struct TupleCounts
{
	int64		inserted;
	int64		updated;
	int64		deleted;
	bool		truncated;		/* or dropped; the others count from there */
} TupleCounts;

typedef struct TupleCountScan
{
	struct PgStat_SubXactStatus *level;
	struct PgStat_TableXactStatus *next;
} TupleCountScan;

/* Each changed relation once. One that is first changed during the scan is left out. */
extern TupleCountScan tuple_counts_begin(void);
extern bool tuple_counts_next(TupleCountScan *scan, Oid *relid, TupleCounts *counts);

extern TupleCounts tuple_counts_of(Relation rel);

/* In the postmaster: track_counts is on from now on, whatever it is set to. */
extern void tuple_counts_install(void);

#endif							/* PGQ_TUPLE_COUNTS_H */
