/*-------------------------------------------------------------------------
 *
 * trigger_queue.h
 *		Firing a statement's AFTER triggers before its end.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_TRIGGER_QUEUE_H
#define PGQ_PG_TRIGGER_QUEUE_H

#include "postgres.h"

/*
 * Fire the events that the innermost running statement has queued so far, and
 * free them. Call it between two rows, and not if there are transition tables.
 */
extern void trigger_queue_fire(void);

#endif							/* PGQ_PG_TRIGGER_QUEUE_H */
