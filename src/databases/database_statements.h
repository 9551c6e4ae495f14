/*-------------------------------------------------------------------------
 *
 * database_statements.h
 *		Statements on databases, while the cluster replicates all of them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DATABASE_STATEMENTS_H
#define PGQ_DATABASE_STATEMENTS_H

#include "postgres.h"

#include "fmgr.h"
#include "nodes/nodes.h"

struct Utility;

/* Before each utility statement. True: it was CREATE, DROP or RENAME of a database, and is done. */
extern bool database_run_statement(const struct Utility *u);

/* After each other utility statement: warns if it has created a database that is not replicated. */
extern void database_warn_if_local(Node *stmt);

/* A trigger on pg_database, in any database: has the UPDATE of a row replicated. */
extern Datum database_row_updated(PG_FUNCTION_ARGS);

#endif							/* PGQ_DATABASE_STATEMENTS_H */
