/*-------------------------------------------------------------------------
 *
 * replace_calls.h
 *		Calls of some of PostgreSQL's functions become calls of our own.
 *
 * nextval(), pg_notify(), pg_advisory_lock() and others mean something for the whole cluster. When
 * a query is planned, calls of them are turned into calls of the function of the same name and
 * arguments in schema quorum, which begins or ends with a call of the original.
 *
 * So are the expressions that draw the value of an identity column, and calls in
 * arguments of CALL and EXECUTE, which PostgreSQL evaluates without asking the
 * planner. It does the same with defaults that COPY fills in (sequence_calls.c
 * handles those that draw from sequences), CHECK constraints, and calls by the
 * client's fast path, which are not replaced.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPLACE_CALLS_H
#define PGQ_REPLACE_CALLS_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

/* Before the query is planned, in the replicated database. */
extern Query *replace_calls(Query *parse);

/* In any expression; changes it in place where it can. */
extern Node *replace_calls_in_expression(Node *node);

/* In an expression that has not been analyzed, by name; in place. */
extern void replace_calls_in_raw_expression(Node *node);

/* The statement itself, or a copy with calls replaced in arguments of CALL and EXECUTE. */
extern PlannedStmt *replace_calls_in_arguments(PlannedStmt *pstmt);

/* What a call of this function becomes; 0: it stays. */
extern Oid	replace_calls_of(Oid function);

/*
 * True: the planner must not take this function in SQL apart, which would hide calls in its
 * body from replace_calls(). Its body is planned by itself then.
 */
extern bool replace_calls_in_body(Oid function);

#endif							/* PGQ_REPLACE_CALLS_H */
