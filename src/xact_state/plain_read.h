/*-------------------------------------------------------------------------
 *
 * plain_read.h
 *		Recognizing transactions for which there is nothing to do at COMMIT.
 *
 * Most transactions of most applications are a SELECT. Asking each module whether
 * it has something to commit would add a tenth to their cost. A client's
 * transaction is a plain read while it has only run queries that neither change nor
 * lock rows, and has called only built-in functions that are not volatile. Then no
 * code of ours has run but hooks. A hook that leaves something for the end of
 * such a transaction calls plain_read_ends().
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PLAIN_READ_H
#define PGQ_PLAIN_READ_H

#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_proc.h"
#include "miscadmin.h"
#include "nodes/plannodes.h"
#include "storage/proc.h"
#include "tcop/pquery.h"

#include "lib/process_frame.h"
#include "xact_state/state.h"

/* For the inline functions below. A built-in function's volatility is 0 until it is noted. */
extern char plain_read_volatility[FirstGenbkiObjectId];

/* The function may be called. */
extern void plain_read_note_function(Oid function);

/* True: it is built in and immutable, and so concerns no module. */
static inline bool
plain_read_ignores_function(Oid function)
{
	return function < FirstGenbkiObjectId && plain_read_volatility[function] == PROVOLATILE_IMMUTABLE;
}

static inline void
plain_read_ends(void)
{
	if (xact.state < XACT_ACTIVE)
		xact_enter(XACT_ACTIVE);
}

/* A utility statement may span several transactions. */
static inline void
plain_read_note_query(const PlannedStmt *stmt, bool in_utility)
{
	if (stmt->commandType != CMD_SELECT || stmt->hasModifyingCTE || stmt->rowMarks != NIL ||
		in_utility || ActivePortal == NULL || MyBackendType != B_BACKEND || frame_active || IsolationIsSerializable())
		plain_read_ends();
	else if (xact.state == XACT_NEW || xact.state == XACT_LONE_READ)
		xact_enter(XACT_PLAIN_READ);
}

static inline bool
plain_read_so_far(void)
{
	return (xact.state == XACT_PLAIN_READ || xact.state == XACT_LONE_READ) && !TransactionIdIsValid(MyProc->xid);
}

#endif							/* PGQ_PLAIN_READ_H */
