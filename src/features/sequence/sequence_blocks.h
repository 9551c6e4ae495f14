/*-------------------------------------------------------------------------
 *
 * sequence_blocks.h
 *		Values of sequences that the log has given to this member.
 *
 * Shared memory, in buckets with a spinlock each. Only the order of the log
 * changes which blocks there are: the apply worker adds and drops them when
 * the transaction that applied the entry commits. Sessions take values out of
 * them. A crash or a restart loses what is left: a gap, never a value twice.
 * It also loses the turns, whose holder is then unknown.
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

/*
 * A member uses an open block for so long after it has last made sure that the block is not
 * recalled. Members rely on each other's value, so another one needs a new cluster version.
 */
#define SEQUENCE_LEASE_US	INT64CONST(1000000)

#define HOLDER_NONE			0
#define HOLDER_UNKNOWN		PG_UINT32_MAX
#define TURN_QUEUE			8

/* What an entry does; sequence_turn.c explains the terms. The numbers are in the log. */
typedef enum SequenceStep
{
	STEP_CLAIM = 0,				/* of a block whose values need not ascend across members */
	STEP_OPEN_CLAIM = 1,
	STEP_CLOSED_CLAIM = 2,
	STEP_QUEUE = 3,
	STEP_RECALL = 4,
	STEP_RELEASE = 5,
	STEP_SET = 6				/* has a command of its own */
} SequenceStep;

/* Whose turn it is to draw, as of what this member has applied. Times are this server's. */
typedef struct SequenceTurn
{
	uint32		holder;			/* the member that may have an open block */
	int64		claimed_us;		/* tells the last claim from all others */
	bool		is_recalled;
	SequenceBlock unused;		/* what this member has to release */
	int			nqueued;
	uint32		queue[TURN_QUEUE];	/* members that wait to claim, the next one first */
	int64		queue_until_us; /* the queue is void from then on */
} SequenceTurn;

/* One call of nextval(). */
typedef struct SequenceDraw
{
	Oid			seq;
	Oid			storage;
	bool		is_ordered;		/* values ascend across members; the next four are for that */
	int64		begun_us;
	int64		fresh_us;		/* all that was committed before this time is applied here */
	uint32		in_statement;	/* earlier calls by the same statement */
	int			refusals;		/* of its claims */

	/* The result. The second is true for one taker of a block, who claims the next block. */
	int64		value;
	bool		nearly_empty;
} SequenceDraw;

extern void sequence_blocks_shmem_init(void);

/* False: there is no value that this call may use. */
extern bool sequence_blocks_take(SequenceDraw *draw);

/* Has this member values in an open block, whether or not its lease holds? */
extern bool sequence_blocks_has_open(const SequenceDraw *draw);

/* Has it drawn from an open block of any sequence since about that time? */
extern bool sequence_blocks_leased_since(int64 since_us);

/*
 * How many values the next claim should have, at the rate at which they are used. In an ordered
 * draw, `waiting` calls wait for the claim, and a recall will leave so many values to them.
 */
extern uint32 sequence_blocks_next_count(const SequenceDraw *draw, uint32 waiting);

/* The caller's claim, which it has sent after that time, is granted and applied. */
extern void sequence_blocks_note_grant(Oid seq, int64 sent_us);

extern SequenceTurn sequence_blocks_turn(Oid seq);

/* The block that was open in that turn cannot be used any more. Void after a later claim. */
extern void sequence_blocks_end_turn(Oid seq, const SequenceTurn *turn);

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

/* Before the relation shows this member's claim. */
extern void sequence_blocks_announce(const SequenceBlock *block);

/* That member's entry has committed here. The count is 0 unless it gives this server values. */
extern void sequence_blocks_follow(SequenceStep step, uint32 node, const SequenceBlock *block);
extern void sequence_blocks_drop(Oid seq);	/* InvalidOid: of all sequences, in all databases */

/* A later database may get the same number, and must find no blocks then. */
extern void sequence_blocks_forget_database(DatabaseNumber database);

#endif							/* PGQ_SEQUENCE_BLOCKS_H */
