/*-------------------------------------------------------------------------
 *
 * cluster_query.h
 *		The same question to all members, answered by each as of the same entry
 *		of the log.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CLUSTER_QUERY_H
#define PGQ_CLUSTER_QUERY_H

#include "postgres.h"

#include "session/session.h"

/*
 * Each member runs the query, which returns rows of one text, as superuser, and
 * sees exactly what the entries below *index have made. The tables of those
 * numbers are locked there against being rewritten before anything above it is
 * applied (cluster_query_locked). Returns one answer a member; a member that
 * cannot be reached, or does not get that far, does not keep the others waiting
 * for long.
 */
extern MemberAnswer *cluster_query(const char *query, List *table_ids, uint64 *index, int *nanswers);

/* In the query: was the lock on this table granted immediately? And the entry. */
extern bool cluster_query_locked(uint32 table_id);
extern uint64 cluster_query_index(void);

#endif							/* PGQ_CLUSTER_QUERY_H */
