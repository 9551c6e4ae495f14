/*-------------------------------------------------------------------------
 *
 * last_term.h
 *		Which cluster and term the tables' last entry is of.
 *
 * The tables of a backup or standby go on by WAL, while the Raft worker's files
 * stay those of the base backup. Their index alone does not tell whether a
 * cluster has the same entries: the original may have gone on in another
 * cluster, or on the other side of a split (raft/history.h). So the tables
 * carry the answer themselves, in quorum._last_term.
 *
 * A term begins with a no-op, which is the apply worker's. Its note therefore
 * precedes all commits of the term.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LAST_TERM_H
#define PGQ_LAST_TERM_H

#include "raft/raft.h"

/* In the transaction that takes the tables to this entry. */
extern void last_term_note(uint64 index, uint64 term);

/* False for tables whose last entry was applied by a release that noted no term. */
extern bool last_term_is_known(void);

/*
 * For a former member that joins with its tables: their entries from first_index on
 * have this term. All zero if that is not known. ERROR if they have left its cluster.
 */
extern RaftTermRun last_term_of_tables(void);

#endif							/* PGQ_LAST_TERM_H */
