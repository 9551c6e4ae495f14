/*-------------------------------------------------------------------------
 *
 * idempotency.h
 *		quorum.idempotency_key, towards hooks.c and pg_quorum.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_IDEMPOTENCY_H
#define PGQ_IDEMPOTENCY_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

extern char *quorum_idempotency_key;

extern void idempotency_define_settings(void);

/* ---------- hooks.c ---------- */

/* Cheap: is there a key, or is this transaction a duplicate? */
extern bool idempotency_requested(void);

/* May throw. True: the statement is to have no effect. */
extern bool idempotency_skips_query(QueryDesc *query, int eflags);
extern bool idempotency_skips_target(const RangeVar *target);
extern bool idempotency_skips_truncate(const TruncateStmt *stmt);
extern bool idempotency_skips_schema(bool replicated);

/* After ExecutorStart: let the plan find no row to change. */
extern void idempotency_skip_changes(QueryDesc *query);

/* The same COPY, which reads its input to the end and stores none of it. */
extern PlannedStmt *idempotency_copy_nothing(PlannedStmt *pstmt);

extern void idempotency_committed(bool with_entry);
extern void idempotency_forget(void);
extern void idempotency_subcommit(int nest_level);
extern void idempotency_subabort(int nest_level);

#endif							/* PGQ_IDEMPOTENCY_H */
