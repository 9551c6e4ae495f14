/*-------------------------------------------------------------------------
 *
 * sequence_blocks.h
 *		Values of sequences that the log has given to this member.
 *
 * Shared memory, in buckets with a spinlock each. Only the order of the log
 * changes which blocks there are: the apply worker adds and drops them when
 * the transaction that applied the entry commits. Sessions take values out of
 * them. A crash or a restart loses what is left: a gap, never a value twice.
 *
 * An OID that is passed here names a sequence of the caller's database.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SEQUENCE_BLOCKS_H
#define PGQ_SEQUENCE_BLOCKS_H

#include "postgres.h"

#include "lib/database_object.h"

typedef struct SequenceBlock
{
	DatabaseObject seq;
	Oid			storage;		/* relfilenode: RESTART gives a sequence
								 * another one */
	int64		first;
	int64		increment;
	uint32		count;
} SequenceBlock;

extern void sequence_blocks_shmem_init(void);

/*
 * False: there is none left. nearly_empty is true for exactly one of the takers of a
 * block: the next one should be claimed now.
 */
extern bool sequence_blocks_take(Oid seq, Oid storage, int64 *value, bool *nearly_empty);

/* How many values the next claim should have, at the rate at which they are used. */
extern uint32 sequence_blocks_next_count(Oid seq);

/* Has a block arrived since that time of node_monotonic_us()? */
extern bool sequence_blocks_added_since(Oid seq, int64 since_us);

/* This server's last claim ahead of time. InvalidOid: none, or one in another database. */
extern void sequence_blocks_note_ahead(Oid seq, uint64 moves);
extern Oid	sequence_blocks_last_ahead(int64 *sent_us);

/* Was it for this sequence, which neither it nor a rival has moved since? */
extern bool sequence_blocks_ahead_is_open(Oid seq);

/* How long a session has waited for a claim. */
extern void sequence_blocks_note_wait(int64 wait_us);

/*
 * Counts the entries that have moved a sequence, except this member's claims of values that it had drawn
 * already. Atomics, written by the process that applies the entry. A few sequences share each mark.
 */
extern uint64 sequence_blocks_moves(void);
extern void sequence_blocks_note_move(Oid seq);
extern bool sequence_blocks_moved_since(Oid seq, uint64 moves);

/* Has an entry above this index moved the sequence? A move is counted before its entry counts as applied. */
extern bool sequence_blocks_moved_above(Oid seq, uint64 index);

/* The last claimed value, less those up to it that this member has yet to give out. */
extern int64 sequence_blocks_last_taken(Oid seq, Oid storage, int64 claimed);

/* The first is called before the relation shows the claim, the second when that has committed. */
extern void sequence_blocks_announce(const SequenceBlock *block);
extern void sequence_blocks_add(const SequenceBlock *block);
extern void sequence_blocks_drop(Oid seq);	/* InvalidOid: of all sequences, in all databases */

/* A later database may get the same number, and must find no blocks then. */
extern void sequence_blocks_forget_database(DatabaseNumber database);

#endif							/* PGQ_SEQUENCE_BLOCKS_H */
