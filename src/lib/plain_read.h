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
 * The state is process-local.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PLAIN_READ_H
#define PGQ_PLAIN_READ_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* A utility statement may span several transactions. */
extern void plain_read_note_query(const PlannedStmt *stmt, bool in_utility);

/* The function may be called. True: it is built in and immutable, and so concerns no module. */
extern bool plain_read_note_function(Oid function);

extern void plain_read_ends(void);
extern bool plain_read_so_far(void);

/* At the end of each transaction. */
extern void plain_read_forget(void);

#endif							/* PGQ_PLAIN_READ_H */
