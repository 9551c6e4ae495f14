/*-------------------------------------------------------------------------
 *
 * row_window.h
 *		Taking cluster-wide row locks before PostgreSQL's own (quorum.row_locks).
 *
 * A plan node that locks rows, LockRows or ModifyTable, gets its candidates
 * through a RowWindow. It reads some ahead and locks them in the cluster by
 * one request; only then does the node see them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ROW_WINDOW_H
#define PGQ_ROW_WINDOW_H

#include "postgres.h"

#include "nodes/execnodes.h"
#include "nodes/lockoptions.h"
#include "utils/rel.h"

#include "feature.h"

typedef struct RowWindow RowWindow;

/* Calls row_window_add() for each row that the node is going to lock for this candidate. */
typedef void (*RowsOfCandidate) (RowWindow *window, void *node, TupleTableSlot *candidate);

/* Does a query that begins now lock its rows in the cluster, for this cause? */
extern bool row_window_is_wanted(RowLockCause cause);

/*
 * In the query's memory. input: the outer plan of node; next: how it is executed.
 * single: at most one row of a candidate is locked. limit: above the node, or NULL.
 * top: of the query's plan; NULL if the node reads all of its input in any case.
 */
extern RowWindow *row_window_create(PlanState *input, ExecProcNodeMtd next, void *node,
									RowsOfCandidate rows_of, LockWaitPolicy policy, bool single,
									LimitState *limit, PlanState *top);
extern TupleTableSlot *row_window_next(RowWindow *window);

extern void row_window_add(RowWindow *window, Relation rel, ItemPointer tid, RowLockCause cause,
						   LockWaitPolicy policy);

/* keys_row_name() of a replicated table's row. False: it is gone. */
extern bool row_window_name(Relation rel, ItemPointer tid, char *name);

/* ExecutorRun's row count, 0: all; hooks.c keeps it while queries nest. */
extern uint64 row_window_fetch_count;

#endif							/* PGQ_ROW_WINDOW_H */
