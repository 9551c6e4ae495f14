/*-------------------------------------------------------------------------
 *
 * session.h
 *		The commit path of a session, as called from hooks.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CAPTURE_SESSION_H
#define PGQ_CAPTURE_SESSION_H

#include "postgres.h"

#include "raft/raft.h"
#include "node/node.h"

/* ---------- commit.c, in the order in which hooks.c calls it ---------- */

/*
 * Does the transaction need a log entry? A fence alone requires one. May
 * throw.
 */
extern bool commit_has_to_propose(bool has_fences);

/* The write set, as WRITESET_PARTS parts. May throw. */
extern int	commit_seal(NodePart *parts);

/* Waits for the verdict, which commit_report_verdict() throws unless it is "committed". */
extern void commit_propose(const NodePart *parts, int nparts, bool prepares, NodeAnswer *answer);
extern void commit_report_verdict(const NodeAnswer *answer);

/* Waits for the entry's place in commit order; the local commit carries its index. */
extern void commit_decided(const NodeAnswer *answer);
extern void commit_pre_prepare(void);

/* At XACT_EVENT_COMMIT: the entry that is visible now; 0: the transaction had none. */
extern uint64 commit_committed(void);
extern void commit_forget(void);
extern bool commit_lost_conflict(void);
extern void commit_locks_released(bool is_commit);

/* read_only.c */
extern void readonly_install(void);
extern void readonly_pre_commit(void);

/* The current transaction's id, assigned on first use. */
extern RaftXactId commit_xact_id(void);

/* Mark the transaction as a no-op duplicate of xact_id. */
extern void commit_duplicate_of(RaftXactId xact_id);


#endif							/* PGQ_CAPTURE_SESSION_H */
