/*-------------------------------------------------------------------------
 *
 * unverified.h
 *		Copies of tables that may be damaged.
 *
 * Damage is in the rows, and goes wherever they go: into a table sync, a repair, a clone or a
 * backup. Two equally damaged members could then outvote a sound one. So a server keeps two facts
 * about the rows that it has copied:
 *
 * - quorum._lineage has the members that the rows stem from, since any source may have damage that
 *   is not found yet. Two members are "kin" if one's rows stem from the other, or both stem from a
 *   third. Kin that agrees has one vote together (compare/verify_vote.c). The copy is "confirmed",
 *   and independent from then on, when a comparison finds its rows on two members that are not kin.
 *   Agreement of all members confirms it too, since no better rows are left to be outvoted.
 *   The schema has a row there too, which a comparison of schemas removes.
 * - quorum._unverified lists the tables that are marked on any member, and so are likely to be
 *   damaged. The server has no vote on them, is no source for them, and is a poor choice as the
 *   writer. The next comparison either marks them under its own id, or clears them.
 *
 * The server has both kinds compared soon, by itself (compare/26_lineage.sql, 24_verify.sql).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_UNVERIFIED_H
#define PGQ_UNVERIFIED_H

#include "postgres.h"

#include "copy/tablesync_source.h"

/* In place of a member's name: a data directory does not say whose backup it is. */
#define UNKNOWN_SOURCE	""

/* A query for the listed tables that can be compared, as in quorum.differences.rel. */
#define UNVERIFIED_TABLES \
	"SELECT CASE table_id WHEN 0 THEN 'pg_largeobject' ELSE rel END " \
	"FROM quorum._unverified LEFT JOIN quorum.tables USING (table_id) " \
	"WHERE table_id = 0 OR NOT is_asynchronous"

/* In the transaction that completes the copy of this database, or of one table. */
extern void unverified_note_copy(const TablesyncSource *source);
extern void unverified_note_repair(const TablesyncSource *source, uint32 table_id);

/* Outside a transaction: this server joins with the rows that it has, in all databases. */
extern void unverified_note_adoption(void);

/* In the apply worker: it has applied marks of these tables (an integer[]). */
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
