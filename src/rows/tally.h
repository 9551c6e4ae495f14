/*-------------------------------------------------------------------------
 *
 * tally.h
 *		How many of the transaction's changes of each relation are captured.
 *
 * uncaptured.c compares this with PostgreSQL's counts (pg/tuple_counts.h), so
 * it follows savepoints and TRUNCATE as they do. Private to the process.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TALLY_H
#define PGQ_TALLY_H

#include "postgres.h"

#include "storage/itemptr.h"

#include "pg/tuple_counts.h"

/* A tuple that was inserted since the last truncation. If it is gone, there has been another one. */
typedef struct Witness
{
	ItemPointerData tid;		/* invalid: there is none */
	CommandId	command;
	Oid			storage;		/* relfilenode */
} Witness;

/* What the rollback of a savepoint restores. */
typedef struct TallyState
{
	TupleCounts counts;
	CommandId	settled;		/* all changes of earlier commands are counted */
	bool		truncation_unsent;
	Witness		witness;
	int			nest_level;		/* of the last change of this state */
} TallyState;

typedef struct Tally
{
	Oid			relid;			/* hash key */
	TallyState	state;
	CommandId  *commands;		/* that had captured changes, in any order */
	int			ncommands;
	int			commands_size;
	struct Tally *next;
} Tally;

/* NULL: nothing was counted. */
extern Tally *tally_find(Oid relid);

/* For a change of its state in the current subtransaction. */
extern Tally *tally_for_update(Oid relid);
extern void tally_add_command(Tally *tally, CommandId command);

/* One changed row: a deletion has no new row, an insertion no old one. */
extern Tally *tally_row(Oid relid, bool has_old_row, bool has_new_row);

/* Starts again from a truncation that the other members have yet to learn of. */
extern void tally_truncated(Oid relid);

/* Right after TRUNCATE has done its work: the same for each relation that it has emptied. */
extern void tally_truncations(void);

/* The write set has the truncation of this table and its partitions. */
extern void tally_truncation_sent(Oid relid);

extern void tally_subcommit(int nest_level);
extern void tally_subabort(int nest_level);
extern void tally_forget(void);

#endif							/* PGQ_TALLY_H */
