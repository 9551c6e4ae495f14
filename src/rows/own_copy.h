/*-------------------------------------------------------------------------
 *
 * own_copy.h
 *		COPY FROM, run by us in place of DoCopy().
 *
 * No hook sees the expressions or the executor of a COPY. Here, calls in defaults
 * are replaced as in a query (lib/replace_calls.h), and long_statement.c gets at
 * the executor.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OWN_COPY_H
#define PGQ_OWN_COPY_H

#include "postgres.h"

#include "commands/copy.h"

#include "feature.h"

/* Calls are being prepared that will be replaced before they are made. */
extern bool own_copy_is_beginning;

/* Of the innermost COPY, if it is ours. */
extern CopyFromState own_copy_state;

/* Before utility_execute() of a COPY that would gain from being ours. */
extern void own_copy_prefer(Utility *u);

/* For one that has to be. False: nothing was done, since PostgreSQL will refuse the statement. */
extern bool own_copy_run(const Utility *u, Relation rel);

#endif							/* PGQ_OWN_COPY_H */
