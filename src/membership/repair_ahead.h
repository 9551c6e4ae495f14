/*-------------------------------------------------------------------------
 *
 * repair_ahead.h
 *		Tables that a repair has left ahead of the others (see repair.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPAIR_AHEAD_H
#define PGQ_REPAIR_AHEAD_H

#include "postgres.h"

/* In the apply worker, in the transaction of a repair that was tried after entry `index`. */
extern void repair_remember(uint32 table_id, uint64 index, uint64 until, bool good, const char *message);

#endif							/* PGQ_REPAIR_AHEAD_H */
