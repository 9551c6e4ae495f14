/*-------------------------------------------------------------------------
 *
 * cluster.h
 *		The steps of joining and leaving that cluster.c has for the other files of this folder.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CLUSTER_H
#define PGQ_CLUSTER_H

#include "postgres.h"

#include "node/node.h"

/* Before a server begins a log: afterwards node_applied_index() is that of its tables. */
extern void node_await_apply_worker(void);

/*
 * Joining, from a session. node_join_probe() identifies the server at an
 * address, and returns the kind to join as (kind may be MEMBER_KIND_AUTO);
 * node_join() returns once this server is a learner; node_joined() is true once
 * it is a voter, or a read-only member that has caught up.
 */
extern RaftMemberKind node_join_probe(const char *address, const char *token, bool replace,
									  int kind, NodeSqlAddress *sql);
extern void node_join(const char *address, const char *token, bool replace, RaftMemberKind kind);

/*
 * node_leave() removes this member and returns once that is committed.
 * node_dissolve() removes the log and the cluster of a sole member.
 */
extern void node_leave(bool force);	/* even if that leaves no writer */
extern void node_dissolve(void);

#endif							/* PGQ_CLUSTER_H */
