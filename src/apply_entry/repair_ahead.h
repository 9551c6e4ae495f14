/*-------------------------------------------------------------------------
 *
 * repair_ahead.h
 *		Tables that a repair has brought further on in the log than the others
 *		(see repair/repair.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPAIR_AHEAD_H
#define PGQ_REPAIR_AHEAD_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/snapshot.h"

typedef struct Ahead
{
	uint32		table_id;
	uint64		until;			/* entries up to here are in the table */
} Ahead;

extern void repair_ahead_shmem_init(void);

/* At the apply worker's start, and now and then; outside a transaction. May throw. */
extern void repair_load(void);
extern void repair_tidy(void);

/* Does a repaired table already include the changes of entry `index`? */
extern bool repair_covers(uint32 table_id, uint64 index);
extern bool repair_covers_any(uint64 index);

/* In the apply worker, in the transaction of a repair that was tried after entry `index`. */
extern void repair_remember(uint32 table_id, uint64 index, uint64 until, bool good, const char *message);

extern bool repair_any_is_ahead(void);

/* A cheap test for all snapshots that the transaction has taken so far. */
extern bool repair_xact_may_see_ahead(void);

/*
 * A list of Ahead. In that snapshot, each of these tables is further on than the others, unless the
 * snapshot also has the entry `until`.
 */
extern List *repair_ahead_in(Snapshot snapshot);

#endif							/* PGQ_REPAIR_AHEAD_H */
