/*-------------------------------------------------------------------------
 *
 * leave_cluster.h
 *		Leaving the cluster by DROP EXTENSION.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LEAVE_CLUSTER_H
#define PGQ_LEAVE_CLUSTER_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* DROP EXTENSION pg_quorum: before the statement, and after its dependency checks. */
extern void leave_before_drop(const Node *stmt);
extern void leave_object_dropped(Oid class_id, Oid object_id);

/* Makes the tables of this database ordinary ones, and empties the extension's, on this server alone. */
extern void leave_release_database(void);

/* Returns when this member has applied all that is committed. */
extern void leave_await_whole_log(void);

#endif							/* PGQ_LEAVE_CLUSTER_H */
