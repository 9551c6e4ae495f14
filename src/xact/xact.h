/*-------------------------------------------------------------------------
 *
 * xact.h
 *		The end of a transaction, as hooks.c reports it. See README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_XACT_H
#define PGQ_XACT_H

#include "postgres.h"

#include "access/xact.h"

#include "node/node.h"
#include "xact_state/state.h"

/* ---------- commit.c ---------- */

/* After deferred constraints and triggers, at the last point where an error still aborts cleanly. */
extern void xact_pre_commit(void);
extern void xact_pre_prepare(void);

/* ---------- end.c: these must not throw ---------- */

/* Every transaction passes here. The outcome is XACT_COMMITTED, XACT_PREPARED or XACT_ABORTED. */
extern void xact_end(XactState outcome);

/* Follows if xact_end() has left the transaction in the state of its outcome. May wait. */
extern void xact_locks_released(void);

extern void xact_subcommit(void);
extern void xact_subabort(SubTransactionId subxact);

/* After DISCARD ALL. */
extern void xact_discard_session(void);

/* ---------- lost.c, for end.c ---------- */

/* At the abort, and after the release of locks, which the winner may need. */
extern void lost_protect_next_attempt(void);
extern void lost_await_winner(void);

/* ---------- send_ahead.c ---------- */

/* At the origin, with the sealed write set. ERROR if a member objects to a statement. */
extern void ahead_before_proposal(const NodePart *parts, int nparts);

/* ---------- recertify.c ---------- */

extern void recertify_shmem_init(void);

/* Before the first proposal. Waits while another session insists on going first. */
extern void recertify_before_proposal(void);

/*
 * After each refusal, with query cancel held off. True: head, the header and keys of the write set,
 * is changed so that it can be proposed again. Otherwise *answer is the verdict. *nrefusals counts
 * the refusals for covered keys, and begins at 0.
 */
extern bool recertify(uint8 *head, Size len, NodeAnswer *answer, int *nrefusals);

/* After the final verdict. Lets the next refused session proceed. */
extern void recertify_after_verdict(int nrefusals);

#endif							/* PGQ_XACT_H */
