/*-------------------------------------------------------------------------
 *
 * uncaptured.h
 *		Changes of replicated tables that have fired no trigger.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_UNCAPTURED_H
#define PGQ_UNCAPTURED_H

#include "postgres.h"

#include "nodes/plannodes.h"
#include "storage/itemptr.h"
#include "utils/relcache.h"

/* Captures them, or raises an error. At the commit; and around schema statements, which must follow them in the write set. */
extern void uncaptured_collect(void);
extern void uncaptured_before_statement(void);
extern void uncaptured_after_statement(void);

/* A row of it is about to be captured: a truncation that was missed has to come first. inserted may be NULL. */
extern void uncaptured_before_row(Relation rel, CommandId command, ItemPointer inserted);

/* The other members get all rows of this table and its partitions, as they are now. */
extern void uncaptured_settle_table(Oid relid);

/* Returns the tables that have such changes. The caller sends them whole. */
extern List *uncaptured_settle_all(void);

/* Around ExecutorRun. The second takes the result of the first. */
extern int64 uncaptured_before_run(const PlannedStmt *stmt);
extern void uncaptured_after_run(int64 before);

extern void uncaptured_forget(void);

#endif							/* PGQ_UNCAPTURED_H */
