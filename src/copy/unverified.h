/*-------------------------------------------------------------------------
 *
 * unverified.h
 *		Copies of tables that may be damaged.
 *
 * When a consistency check finds that a member's table differs, it marks the table on that member.
 * The mark names the member, but the damage is in the rows, and goes wherever they go: into a table
 * sync, a clone, or a backup. Such a copy has no mark. Two equally damaged members could then
 * outvote a sound one.
 *
 * So a server that has just got its tables lists in quorum._unverified those that are marked on any
 * member. It has no vote on them in a comparison, and has them compared soon. That either marks
 * them under its own id, or clears them.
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

/*
 * In the apply worker: this member has got its tables; or it has applied marks of these tables (an
 * integer[]).
 */
extern void unverified_note_copy(void);
extern void unverified_note_marks(Datum table_ids);

/*
 * Another member's table was repaired, perhaps without ever being marked. We may have copied our
 * rows from it earlier, so ours may have to be compared again.
 */
extern void unverified_note_repair_elsewhere(uint32 table_id);

/*
 * Our repair has failed, or its source may be damaged. That can also happen when a repair that had
 * succeeded is run again, after a crash or on a disk that was set back. The entry that has cleared
 * the mark then follows in the log all the same, so the mark cannot keep the doubt.
 */
extern void unverified_note_doubtful_repair(uint32 table_id);

/* Those tables were compared on those members (a bigint[]). */
extern void unverified_note_compared(Datum table_ids, Datum node_ids);

#endif							/* PGQ_UNVERIFIED_H */
