/*-------------------------------------------------------------------------
 *
 * insert_locks.h
 *		Cluster-wide locks for the unique values of a row that is about to be
 *		inserted (insert_locks.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_INSERT_LOCKS_H
#define PGQ_INSERT_LOCKS_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* An INSERT has started: the indexes whose values it locks, in the query's memory. */
extern List *insert_locks_choose(ModifyTableState *node);

/* Before the node sees its row. May wait. */
extern void insert_locks_take(ModifyTableState *node, const List *chosen, TupleTableSlot *row);

#endif							/* PGQ_INSERT_LOCKS_H */
