/*-------------------------------------------------------------------------
 *
 * unverified.h
 *		Copies of tables that may be damaged.
 *
 * A mark names a member, but the damage is in its rows, and goes wherever they go:
 * into a table sync, a clone, a backup. So a server that has just got its tables lists
 * in quorum._unverified those that are marked on any member. It has no vote on them,
 * and has them compared. That marks them under its own id, or clears them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_UNVERIFIED_H
#define PGQ_UNVERIFIED_H

#include "postgres.h"

/* A query for the listed tables that can be compared, as in quorum.differences.rel. */
#define UNVERIFIED_TABLES \
	"SELECT CASE table_id WHEN 0 THEN 'pg_largeobject' ELSE rel END " \
	"FROM quorum._unverified LEFT JOIN quorum.tables USING (table_id) WHERE table_id = 0 OR NOT is_asynchronous"

/* In the apply worker: it has got its tables, or has applied marks of these (an integer[]). */
extern void unverified_note_copy(void);
extern void unverified_note_marks(Datum table_ids);

/* A repair needs no mark, and mends only its target, not the copies that were made of that before. */
extern void unverified_note_repair_elsewhere(uint32 table_id);

/*
 * Our repair has failed, or its source may be damaged. After a crash, or on a disk that was set
 * back, one that had succeeded is run again. The entry that has cleared the mark follows all the same.
 */
extern void unverified_note_doubtful_repair(uint32 table_id);

/* Those tables were compared on those members (a bigint[]). */
extern void unverified_note_compared(Datum table_ids, Datum node_ids);

#endif							/* PGQ_UNVERIFIED_H */
