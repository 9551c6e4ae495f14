/*-------------------------------------------------------------------------
 *
 * replace_calls.h
 *		Redirecting calls of built-in functions to cluster-aware versions.
 *
 * nextval(), pg_notify(), pg_advisory_lock() and others must take effect
 * cluster-wide. At planning time, calls to them are replaced by calls to the
 * function with the same name and arguments in schema quorum, which wraps the
 * original.
 *
 * We also replace identity column expressions, column last_value of a sequence, and calls in the arguments of
 * CALL and EXECUTE, which bypass the planner. Other paths that bypass it are
 * not covered: CHECK constraints, fast-path function calls, and defaults
 * evaluated by COPY (but see sequence_calls.c for those that use sequences).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPLACE_CALLS_H
#define PGQ_REPLACE_CALLS_H

#include "postgres.h"

#include "fmgr.h"
#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

/* pg_logical_emit_message(); its names in fmgroids.h differ between majors. */
#define F_EMIT_MESSAGE_TEXT		3577
#define F_EMIT_MESSAGE_BYTEA	3578

/* While this is set, plans are made in which pg_is_in_recovery() is true. */
extern bool replace_calls_as_standby;

/* Before the query is planned, in the replicated database. */
extern Query *replace_calls(Query *parse);

/* In any expression; changes it in place where it can. */
extern Node *replace_calls_in_expression(Node *node);

/* In an expression that has not been analyzed, by name; in place. */
extern void replace_calls_in_raw_expression(Node *node);

/* The statement itself, or a copy with calls replaced in arguments of CALL and EXECUTE. */
extern PlannedStmt *replace_calls_in_arguments(PlannedStmt *pstmt);

/* The replacement for this function, or InvalidOid. */
extern Oid	replace_calls_of(Oid function);

/*
 * Every replacement calls this first: ERROR unless the current role may execute
 * the original. Uses fn_extra, so as to check once in a statement.
 */
extern void replace_calls_check_privilege(FunctionCallInfo fcinfo);

/* Does this call of nextval() stand for the default of an identity column? */
extern bool replace_calls_is_identity(FunctionCallInfo fcinfo);

/*
 * True if this SQL function must not be inlined, because that would hide calls
 * in its body from replace_calls(). Its body is then planned separately.
 */
extern bool replace_calls_in_body(Oid function);

#endif							/* PGQ_REPLACE_CALLS_H */
