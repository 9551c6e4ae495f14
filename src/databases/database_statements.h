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

#include "nodes/nodes.h"

struct EState;
struct Utility;

/* Before each utility statement. True: it was CREATE, DROP or RENAME of a database, and is done. */
extern bool database_run_statement(const struct Utility *u);

/* After each other utility statement: warns if it has created a database that is not replicated. */
extern void database_warn_if_local(Node *stmt);

/*
 * After a query with result relations has started, in any database: has its UPDATE of pg_database
 * replicated.
 */
extern void database_watch_updates(struct EState *estate);

#endif							/* PGQ_DATABASE_STATEMENTS_H */
