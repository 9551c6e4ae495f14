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

#include "nodes/plannodes.h"
#include "tcop/cmdtag.h"
#include "utils/queryenvironment.h"

/* Calls are being prepared that will be replaced before they are made. */
extern bool own_copy_is_beginning;

/* False: nothing was done, since PostgreSQL will refuse the statement. */
extern bool own_copy_run(PlannedStmt *pstmt, const char *query, QueryEnvironment *env, QueryCompletion *qc);

#endif							/* PGQ_OWN_COPY_H */
