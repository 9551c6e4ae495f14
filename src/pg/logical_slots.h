/*-------------------------------------------------------------------------
 *
 * logical_slots.h
 *		Finding and invalidating the logical replication slots of this database.
 *
 * PostgreSQL invalidates a slot only for reasons of its own, and exports no
 * function for it. We do what InvalidatePossiblyObsoleteSlot() does, so the slot
 * shows as "lost", as if its WAL had been removed. Dropping it would not do: some
 * consumers create a missing slot again, and go on.
 *
 * A standby invalidates its own slots when WAL replay reaches the removal of catalog rows
 * that they need. The record for the reuse of a B-tree page says just that, and
 * changes no page, so we write one.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_LOGICAL_SLOTS_H
#define PGQ_PG_LOGICAL_SLOTS_H

#include "postgres.h"

/*
 * May the current transaction be decoded, here or on a standby? If it has an
 * xid, "false" holds until its end: a new slot waits for running transactions.
 */
extern bool logical_slots_in_use(void);

extern bool logical_slots_have_two_phase(void);

/* Does any database have a slot whose name begins so, or that has a label? It need not be valid. */
extern bool logical_slots_have_prefix(const char *prefix, bool or_label);

/* The names of the other permanent logical slots, each followed by a space, as far as they fit. */
extern void logical_slots_list(const char *prefix, char *names, Size size);

/*
 * Durable at once. Terminates the processes that use them; the reason goes into the server log.
 * On standbys it is a recovery conflict, also for the queries that are running.
 */
extern void logical_slots_invalidate(const char *reason, bool only_labeled);

#endif							/* PGQ_PG_LOGICAL_SLOTS_H */
