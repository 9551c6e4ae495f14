/*-------------------------------------------------------------------------
 *
 * cluster_query.h
 *		Running one query on all members as of the same log index.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CLUSTER_QUERY_H
#define PGQ_CLUSTER_QUERY_H

#include "postgres.h"

#include "node/node.h"
#include "node/remote/member_conn.h"

/*
 * Run a query, which returns rows of one text column, as superuser on every
 * member. Each sees exactly the entries below *index. The listed tables are
 * locked against rewrites before any later entry is applied (see
 * cluster_query_locked). Returns one answer per member; an unreachable or
 * lagging member delays the others only briefly.
 */
extern MemberAnswer *cluster_query(const char *query, List *table_ids, uint64 *index, int *nanswers);

/* Likewise on the named members only (NIL: all), which get that long to run it. */
extern MemberAnswer *cluster_query_among(List *node_names, const char *query, List *table_ids, int timeout_ms,
										 uint64 *index, int *nanswers);

/*
 * Likewise, for work that can be repeated later. A member that lags fails soon, and cancels no
 * reader in order to catch up.
 */
extern MemberAnswer *cluster_query_in_background(List *node_names, const char *query, List *table_ids,
												 uint64 *index, int *nanswers);

/*
 * For use inside the query: was this table locked in time, and at which index?
 */
extern bool cluster_query_locked(uint32 table_id);
extern uint64 cluster_query_index(void);

/*
 * Until the end of the GUC nesting level, print constants as a member's connection does. Keys are
 * hashed from such text, so all versions must use the same values.
 */
extern void cluster_query_fix_settings(void);

#endif							/* PGQ_CLUSTER_QUERY_H */
