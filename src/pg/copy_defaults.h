/*-------------------------------------------------------------------------
 *
 * copy_defaults.h
 *		Changing the default expressions that COPY FROM evaluates.
 *
 * They pass no planner hook. We replace them in COPY's private state, which also
 * leads to its executor.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_COPY_DEFAULTS_H
#define PGQ_PG_COPY_DEFAULTS_H

#include "postgres.h"

#include "commands/copy.h"

/* After BeginCopyFrom(). The function may change its argument. */
extern void copy_defaults_rewrite(CopyFromState copy, Node *(*rewrite) (Node *expression));

/* During CopyFrom(), if the statement has a WHERE clause. */
extern EState *copy_defaults_executor(CopyFromState copy);

#endif							/* PGQ_PG_COPY_DEFAULTS_H */
