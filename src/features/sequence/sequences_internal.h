/*-------------------------------------------------------------------------
 *
 * sequences_internal.h
 *		Between the files of this folder.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SEQUENCES_INTERNAL_H
#define PGQ_SEQUENCES_INTERNAL_H

#include "postgres.h"

#include "catalog/pg_sequence.h"
#include "nodes/pg_list.h"
#include "utils/rel.h"

#include "features/sequence/sequence_blocks.h"
#include "node/chore.h"

/* ---------- sequences.c ---------- */

/* Is there a cluster that shares sequences, and is this a session of its database? */
extern bool sequences_session(void);

/* Does this one give each value once in the cluster? Locked by the caller. */
extern bool sequences_is_shared(Relation rel);

/* Created or restarted by this transaction, so that no other session can use it yet. */
extern bool sequences_is_new(Relation rel);

/* As PostgreSQL's own of DISCARD. */
extern void sequences_discard(void);

/* The transaction has RowExclusiveLock on it. Is it a sequence, and did anything but our functions take that? */
extern bool sequences_locked_by_other_code(Oid relid);

/* PostgreSQL's own currval(), once it needs no further action. The second returns the value. */
extern bool sequences_is_known_value(Oid seq, int64 value);
extern int64 sequences_know_value(Oid seq, int64 value);

/* ---------- sequence_direct.c ---------- */

/* Has an entry moved it since this transaction may have drawn from it directly? */
extern bool sequence_direct_is_disturbed(Oid seq);

/* An entry of this session has covered all such values so far, and is applied. */
extern void sequence_direct_covered(Oid seq);

/* ---------- sequence_notes.c ---------- */

/* This transaction's commit replicates its state. */
extern void sequences_note(Oid seq);
extern List *sequences_take_noted(void);

/* ---------- sequence_turn.c ---------- */

/* Do the values of this shared sequence have to ascend across members? */
extern bool sequence_is_ordered(Oid seq);

/* Takes a value from this member's blocks, if the order allows it. Does not wait. */
extern bool sequence_turn_take(SequenceDraw *draw);

/* If only the lease on its open block is missing, renews that and returns true. */
extern bool sequence_turn_renew_lease(SequenceDraw *draw);

/*
 * May this member claim, as of that applied index? If not, and with `wait`, takes one step toward
 * its turn. is_called: of the sequence's position.
 */
extern bool sequence_turn_allows_claim(const SequenceDraw *draw, const char *name, bool is_called,
									   uint64 index, bool wait);

/* Might another member have an open block in that turn? */
extern bool sequence_turn_is_elsewhere(const SequenceTurn *turn, bool is_called);

/*
 * The entry has set or recalled the sequence, and is applied here. Waits until the block of that
 * earlier turn cannot be used any more.
 */
extern void sequence_turn_outlast(Oid seq, const SequenceTurn *turn, uint64 index);

/* Likewise for the entry of the transaction that has just committed. Does not throw. */
extern void sequence_turn_outlast_commit(void);

/* In the apply worker, after the commit of a recall that names this holder. */
extern void sequence_turn_answer(Oid seq, const char *name, uint32 holder);

extern const Chore sequence_chores[];

/* ---------- sequence_claim.c ---------- */

typedef struct SequencePosition
{
	int64		last_value;
	bool		is_called;
	bool		maybe_set;		/* by setval(); nextval() leaves it so once in 33 calls */
} SequencePosition;

extern FormData_pg_sequence sequence_definition(Oid seq);

/* Its relfilenode; InvalidOid if it does not exist. */
extern Oid	sequence_storage(Oid seq);
extern void sequence_read_position(Relation rel, SequencePosition *at);

/* The key and the statement of an entry for the sequence with this qualified name. */
extern uint64 sequence_key(const char *name);
extern char *sequence_statement(const char *name, SequenceStep step, const SequenceBlock *block);

/* Raises an error if this member ceases to take writes meanwhile. */
extern void sequence_await_entry(uint64 index);

/* One attempt to get a block. The caller then looks for one, which may be from an earlier claim. */
extern void sequence_claim(Relation rel, SequenceDraw *draw);

/* The same in the background. */
extern void sequence_claim_ahead(Relation rel, SequenceDraw *draw);

/*
 * Claims the values up to where it stands, which PostgreSQL's own nextval() has given out, and raises
 * 40001 if they may have been given out twice. Without has_drawn, passes on where its setval() has left it.
 */
extern void sequence_claim_drawn(Relation rel, bool has_drawn);

/*
 * Waits until this server's last such claim is applied. It would otherwise conflict with
 * the client's next statement that locks the sequence.
 */
extern void sequence_await_claim_ahead(void);

/* Makes it new (sequences_is_new) at the same position. The caller has locked out all other users. */
extern void sequence_renew_storage(Relation rel);

/* After ALTER SEQUENCE has given it new storage: sets it back from the last claimed value to the last drawn one. */
extern void sequence_give_back_unused(Relation rel, Oid former_storage);

/* For all members, at once. */
extern void sequence_set(Relation rel, int64 value, bool is_called);

/* This transaction has locked it: it conflicts with claims that are not applied yet. */
extern void sequence_add_key(Relation rel);

/* In the write set of this transaction: the others continue from its value. */
extern void sequence_publish(Relation rel);

/* Likewise, but a member that has drawn further by itself stays where it is. */
extern void sequence_publish_drawn(Relation rel);

/* The apply worker's transaction, before any session learns that its entries are applied. */
extern void sequence_claims_end(bool is_commit);

/* Any transaction, when its entries count as applied and its locks are released. */
extern void sequence_claims_after_end(bool is_commit);

/* sequence_feature.c: commands of the log */
extern const struct LogCommandInfo claim_sequence_command;
extern const struct LogCommandInfo set_sequence_command;

#endif							/* PGQ_SEQUENCES_INTERNAL_H */
