/*-------------------------------------------------------------------------
 *
 * commit_time.h
 *		Up to which time of the cluster this server's tables reach.
 *
 * A member that was down or slow applies an entry long after the cluster has
 * committed it. PostgreSQL's recovery compares recovery_target_time with that
 * later time, so a restored backup can lack commits from before its target.
 * Two things let an administrator notice and avoid that:
 *
 *	- The first commit of each second stores the cluster's time in a table, which
 *	  reaches a restored backup by WAL. quorum.force_new_cluster() checks it.
 *	- Each commit record has the cluster's time as its origin timestamp, and
 *	  "pg_quorum recover" stops recovery by that. Recovery cannot stop within a
 *	  transaction, so the apply worker puts only entries of nearly the same time
 *	  into one.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_COMMIT_TIME_H
#define PGQ_COMMIT_TIME_H

#include "postgres.h"

#include "datatype/timestamp.h"

/* The precision of "pg_quorum recover". It costs a backlog up to 100 commits for each second. */
#define COMMIT_TIME_STEP_US		10000

/* May entries with these two timestamps be applied in one transaction? */
static inline bool
commit_times_are_close(TimestampTz one, TimestampTz other)
{
	return one / COMMIT_TIME_STEP_US == other / COMMIT_TIME_STEP_US;
}

/* Called in the transaction that commits an entry, at its place in the commit order. */
extern void commit_time_note(TimestampTz committed);

/* Raises an error if the last commit before that time is well before recovery_target_time. */
extern void commit_time_require_target(TimestampTz before);

/* Tells the client how far the tables reach, counting only commits before that time. */
extern void commit_time_report(TimestampTz before);

#endif							/* PGQ_COMMIT_TIME_H */
