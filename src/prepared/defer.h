/*-------------------------------------------------------------------------
 *
 * defer.h
 *		What defer.c, prepare.c and finish.c share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PREPARED_DEFER_H
#define PGQ_PREPARED_DEFER_H

#include "postgres.h"

#include "node/node.h"
#include "prepared/prepared_table.h"

/* ---------- prepare.c ---------- */

extern char *prepare_gid(void);

/* Is all that the transaction has done a small change of replicated rows? */
extern bool prepare_is_only_rows(void);

/* ---------- defer.c ---------- */

/* The session's deferred transaction, or NULL. */
extern const PreparedRow *defer_row(void);

/*
 * Propose its COMMIT PREPARED. Whatever the verdict, it is committed here or prepared
 * natively afterwards, and the session is in a new transaction.
 */
extern NodeVerdict defer_commit(RaftXactId xact_id, const NodePart *parts, int nparts, NodeAnswer *answer);

#endif							/* PGQ_PREPARED_DEFER_H */
