/*-------------------------------------------------------------------------
 *
 * optimistic.h
 *		A schema statement on small, quiet tables first runs without its DDL lock.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OPTIMISTIC_H
#define PGQ_OPTIMISTIC_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* src/replay: the statement that begins is a whole transaction, and can be run again. */
extern void optimistic_allow(void);

/* In place of the DDL lock of these tables. False: it is needed. */
extern bool optimistic_begin(const List *table_ids, bool builds_index);

/* Does the transaction lack a DDL lock for that reason? */
extern bool optimistic_is_running(void);

/* If so, raises an error that makes it start over. Otherwise it will not begin any more. */
extern void optimistic_give_up(void);

/* Is the error that is being reported a reason to start over? */
extern bool optimistic_doubts_error(void);

/* Before the proposal. From then on the usual rules of a replay apply. May give up. */
extern void optimistic_before_proposal(void);

extern void optimistic_forget(void);

#endif							/* PGQ_OPTIMISTIC_H */
