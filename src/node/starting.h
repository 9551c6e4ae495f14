/*-------------------------------------------------------------------------
 *
 * starting.h
 *		A member that is starting, or cannot act, is not a plain server.
 *
 * For a session, its server is in one of three states:
 *
 *	no cluster			!node_in_cluster(). It behaves like any PostgreSQL.
 *	member				node_is_member().
 *	cannot act now		node_in_cluster() && !node_is_member(): it has not started
 *						in time, is fenced or halted, has lost its log, or has yet
 *						to find its quorum.peers. What counts in the whole
 *						cluster raises 55000 (node_require_member), and never falls
 *						back to counting on this server.
 *
 * So a feature asks node_in_cluster() whether it applies at all. A standby and a
 * removed member are in no cluster.
 *
 * Local commits are not flushed, so after a crash the tables lack entries that
 * were acknowledged. Reads wait until those have been applied again.
 *
 * Shared state is NodeShared.replay, which the Raft worker writes each time it
 * opens the log, before it publishes NODE_MEMBER.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_STARTING_H
#define PGQ_STARTING_H

#include "postgres.h"

/* These two wait, with a limit, for the Raft worker to open the log. */
extern void node_await_start(void);
extern bool node_in_cluster(void);

/* It has no log, and is no plain server either. */
extern bool node_lacks_its_cluster(void);

/* May the tables lack what they had before the server's start? */
extern bool node_is_replaying(void);

/* Waits until they do not. False if deadline_us (0 for none) passes first. */
extern bool node_await_replay(int64 deadline_us);

/* May this transaction have a snapshot from that time? A read needs one that holds the index. */
extern bool node_xact_may_precede_replay(void);
extern uint64 node_replayed_index(void);

/* Waits only until the apply worker has published the tables' index and their writer. */
extern void node_await_applied_state(void);

/* Before a client's first statement. */
extern void node_admit_client(const char *database);

/* In the Raft worker. */
extern void node_log_opened(uint64 last_index);

#endif							/* PGQ_STARTING_H */
