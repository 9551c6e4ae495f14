/*-------------------------------------------------------------------------
 *
 * tally.c
 *		See tally.h.
 *
 * The first change of a tally in a subtransaction pushes its state on a stack,
 * so the end of a subtransaction costs only as much as it has changed. The hash
 * table outlives the transaction; all else is in TopTransactionContext.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "rows/tally.h"
#include "rows/tables.h"
#include "lib/backend_util.h"

typedef struct SavedTally
{
	Tally	   *tally;
	TallyState	state;
	struct SavedTally *below;
} SavedTally;

static HTAB *tallies = NULL;
static Tally *all_tallies = NULL;
static Tally *last_found = NULL;
static SavedTally *saved_tallies = NULL;

Tally *
tally_find(Oid relid)
{
	if (all_tallies != NULL && (last_found == NULL || last_found->relid != relid))
		last_found = hash_search(tallies, &relid, HASH_FIND, NULL);
	return last_found;
}

static Tally *
tally_create(Oid relid)
{
	Tally	   *tally;

	if (tallies == NULL)
		tallies = blob_hash_create("pg_quorum captured changes", Oid, Tally, 16, TopMemoryContext);
	tally = hash_search(tallies, &relid, HASH_ENTER, NULL);
	*tally = (Tally) {.relid = relid,.state.nest_level = 1,.next = all_tallies};
	all_tallies = tally;
	return tally;
}

Tally *
tally_for_update(Oid relid)
{
	Tally	   *tally = tally_find(relid);
	int			nest_level = GetCurrentTransactionNestLevel();

	if (tally == NULL)
		tally = last_found = tally_create(relid);

	/*
	 * At the first change in this subtransaction, save the state that its rollback would restore.
	 */
	if (tally->state.nest_level < nest_level)
	{
		SavedTally *saved = MemoryContextAlloc(TopTransactionContext, sizeof(SavedTally));

		*saved = (SavedTally) {tally, tally->state, saved_tallies};
		saved_tallies = saved;
		tally->state.nest_level = nest_level;
	}
	return tally;
}

void
tally_add_command(Tally *tally, CommandId command)
{
	if (tally->ncommands > 0 && tally->commands[tally->ncommands - 1] == command)
		return;
	if (tally->ncommands == tally->commands_size)
	{
		int			size = Max(4, 2 * tally->commands_size);

		tally->commands = tally->commands ? repalloc_huge(tally->commands, size * sizeof(CommandId)) :
			MemoryContextAlloc(TopTransactionContext, size * sizeof(CommandId));
		tally->commands_size = size;
	}
	tally->commands[tally->ncommands++] = command;
}

Tally *
tally_row(Oid relid, bool has_old_row, bool has_new_row)
{
	Tally	   *tally = tally_for_update(relid);

	if (!has_old_row)
		tally->state.counts.inserted++;
	else if (has_new_row)
		tally->state.counts.updated++;
	else
		tally->state.counts.deleted++;
	return tally;
}

/* ---------- TRUNCATE ---------- */

void
tally_truncated(Oid relid)
{
	TallyState *state = &tally_for_update(relid)->state;

	state->counts = (TupleCounts) {.truncated = true};
	state->truncation_unsent = true;
	ItemPointerSetInvalid(&state->witness.tid);
}

static bool
is_just_truncated(const TupleCounts *counts)
{
	return counts->truncated && counts->inserted + counts->updated + counts->deleted == 0;
}

void
tally_truncations(void)
{
	TupleCountScan scan = tuple_counts_begin();
	Oid			relid;
	TupleCounts counts;

	while (tuple_counts_next(&scan, &relid, &counts))
	{
		const Tally *tally = tally_find(relid);

		if (is_just_truncated(&counts) && (tally == NULL || !is_just_truncated(&tally->state.counts)))
			tally_truncated(relid);
	}
}

void
tally_truncation_sent(Oid relid)
{
	foreach_oid(partition, tables_with_partitions(relid, NoLock))
		tally_for_update(partition)->state.truncation_unsent = false;
}

/* ---------- the end of a transaction ---------- */

/*
 * The subtransaction's changes now belong to its parent. A saved state is still needed only if the
 * parent has not saved an earlier one itself.
 */
void
tally_subcommit(int nest_level)
{
	SavedTally **link = &saved_tallies;

	while (*link != NULL && (*link)->tally->state.nest_level >= nest_level)
	{
		SavedTally *saved = *link;

		saved->tally->state.nest_level = nest_level - 1;
		if (saved->state.nest_level < nest_level - 1)
			link = &saved->below;	/* the parent inherits it */
		else
		{
			*link = saved->below;
			pfree(saved);
		}
	}
}

void
tally_subabort(int nest_level)
{
	while (saved_tallies != NULL && saved_tallies->tally->state.nest_level >= nest_level)
	{
		SavedTally *saved = saved_tallies;

		saved->tally->state = saved->state;
		saved_tallies = saved->below;
		pfree(saved);
	}
}

void
tally_forget(void)
{
	while (all_tallies != NULL)
	{
		Tally	   *tally = all_tallies;

		all_tallies = tally->next;
		(void) hash_search(tallies, &tally->relid, HASH_REMOVE, NULL);
	}
	last_found = NULL;
	saved_tallies = NULL;
}
