/*-------------------------------------------------------------------------
 *
 * session.h
 *		A session's proposal and its transaction id.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CAPTURE_SESSION_H
#define PGQ_CAPTURE_SESSION_H

#include "postgres.h"

#include "raft/raft.h"
#include "node/node.h"
#include "xact_state/state.h"

/* ---------- commit.c ---------- */

/*
 * Proposes the entry of a sealed transaction, and enters the state of the verdict.
 * Unless that is XACT_SEALED again, every error until commit_unwatch_errors() reports
 * an unknown outcome, which ends most sessions.
 */
extern void commit_propose(XactPurpose purpose, RaftXactId xact_id, const NodePart *parts, int nparts, NodeAnswer *answer);
extern void commit_unwatch_errors(void);

/* Throws unless the verdict is "committed". */
extern void commit_report_verdict(const NodeAnswer *answer);
extern _Noreturn void commit_report_unknown(const char *detail);

/* read_only.c */
extern void readonly_install(void);
extern void readonly_pre_commit(void);

/* Before a statement changes or locks the table. With one writer, replicated and unlogged ones are that member's. */
extern void readonly_check_table(Oid relid);

/* The current transaction's id, assigned on first use. */
extern RaftXactId commit_xact_id(void);

/* Mark the transaction as a no-op duplicate of xact_id. */
extern void commit_duplicate_of(RaftXactId xact_id);


#endif							/* PGQ_CAPTURE_SESSION_H */
