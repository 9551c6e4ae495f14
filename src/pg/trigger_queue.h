/*-------------------------------------------------------------------------
 *
 * trigger_queue.h
 *		Keeping a statement's AFTER triggers from piling up in memory.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_TRIGGER_QUEUE_H
#define PGQ_PG_TRIGGER_QUEUE_H

#include "postgres.h"

#include "nodes/execnodes.h"

/*
 * Fire the events that the innermost running statement has queued so far, and
 * free them. Call it between two rows, and not if there are transition tables.
 */
extern void trigger_queue_fire(void);

/*
 * From now on, this AFTER ROW trigger of the table fires right after each row, and
 * the statement queues no events for it. It must have no WHEN clause, and gets
 * only the slots of TriggerData. A second call does nothing.
 */
extern void trigger_queue_bypass(EState *estate, ResultRelInfo *result, const char *trigger);

#endif							/* PGQ_PG_TRIGGER_QUEUE_H */
