/*-------------------------------------------------------------------------
 *
 * uncaptured.c
 *		Finding and capturing changes of replicated tables that have fired no trigger.
 *
 * Rows get into the write set by a trigger. But code in C, such as another extension's, can change
 * a table through the heap directly, and fires none. Such a change would commit on this member
 * alone. This file guarantees that it is replicated after all, or that the transaction fails with
 * 0A000.
 *
 * PostgreSQL counts the changed tuples of each table, whatever code has changed them
 * (pg/tuple_counts.h). Our trigger keeps a "tally" of those that it has captured (tally.h). At
 * COMMIT, and before each schema statement, we compare the two. That is all that an ordinary
 * transaction pays.
 *
 * Where they differ, we search the table for the transaction's tuples. These still have their
 * command ids. The tuples of commands that the trigger has not seen are captured as the trigger
 * would have done, and sealing the write set puts them in their place among the other records.
 * Their keys are as good now as then, since the rows have been locked ever since (keys.c). Unless
 * we find exactly the missing number, the transaction is refused.
 *
 * One difference is harmless. INSERT ... ON CONFLICT that loses a race counts an insertion and a
 * deletion, and leaves no tuple. Searching a large table at each such "lost race" would be too
 * slow. So if the table was the target of such a statement, each deletion that was counted during
 * the statement excuses one such pair.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/tableam.h"
#include "access/visibilitymap.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/partition.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "parser/parsetree.h"
#include "storage/bufmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "node/databases/databases.h"
#include "rows/capture.h"
#include "rows/copied_tables.h"
#include "rows/session.h"
#include "rows/tables.h"
#include "rows/tally.h"
#include "rows/truncate.h"
#include "rows/uncaptured.h"

/* A table of so many pages is searched in any case. */
#define SMALL_TABLE_BLOCKS	128

/* Within one command they are captured in this order, which suits unique indexes. */
typedef enum ChangeKind
{
	CHANGE_DELETE,
	CHANGE_UPDATE,
	CHANGE_INSERT
} ChangeKind;

typedef struct HeapChange
{
	CommandId	command;
	ChangeKind	kind;
	ItemPointerData old_tid;	/* invalid for an insertion */
	ItemPointerData new_tid;	/* invalid for a deletion */
} HeapChange;

typedef struct HeapSearch
{
	const Tally *tally;
	CommandId	from;			/* earlier commands do not count */
	TupleCounts missing;
	HeapChange *found;
	Size		nfound;
	Size		size;
} HeapSearch;

/*
 * The targets of INSERT ... ON CONFLICT, in TopTransactionContext, and the deletions during those.
 */
static List *upserted = NIL;	/* OIDs, in TopTransactionContext */
static int64 deleted_in_upserts = 0;

/* This process's WAL position, and the command id, at the end of the last schema statement. */
static XLogRecPtr statement_wal_end = InvalidXLogRecPtr;
static CommandId statement_end = FirstCommandId;

/* ---------- searching the heap ---------- */

/* Command ids are unsigned like OIDs, so oid_cmp() orders them. */
static int
compare_changes(const void *a, const void *b)
{
	const HeapChange *left = a;
	const HeapChange *right = b;

	if (left->command != right->command)
		return oid_cmp(&left->command, &right->command);
	return (int) left->kind - (int) right->kind;
}

static void
search_add(HeapSearch *search, HeapChange change)
{
	const Tally *tally = search->tally;

	/*
	 * Skip the commands that are accounted for: the settled ones, and those that the trigger has
	 * seen.
	 */
	if (change.command < search->from ||
		(tally->ncommands > 0 &&
		 bsearch(&change.command, tally->commands, tally->ncommands, sizeof(CommandId), oid_cmp)))
		return;
	if (search->nfound == search->size)
	{
		search->size *= 2;
		search->found = repalloc_huge(search->found, search->size * sizeof(HeapChange));
	}
	search->found[search->nfound++] = change;
	search->missing.inserted -= change.kind == CHANGE_INSERT;
	search->missing.updated -= change.kind == CHANGE_UPDATE;
	search->missing.deleted -= change.kind == CHANGE_DELETE;
}

/* Notes what our transaction has done to this tuple. It may have both inserted and deleted it. */
static void
search_tuple(HeapSearch *search, HeapTupleHeader tuple, ItemPointerData tid)
{
	/* The new version of an update is no insertion. We find an update by its old version. */
	if ((tuple->t_infomask & HEAP_UPDATED) == 0 && TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple)))
	{
		HeapChange	insertion = {HeapTupleHeaderGetCmin(tuple), CHANGE_INSERT,.new_tid = tid};

		search_add(search, insertion);
	}
	if ((tuple->t_infomask & HEAP_XMAX_INVALID) == 0 && !HEAP_XMAX_IS_LOCKED_ONLY(tuple->t_infomask) &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetUpdateXid(tuple)))
	{
		HeapChange	change = {HeapTupleHeaderGetCmax(tuple), CHANGE_DELETE,.old_tid = tid};

		/*
		 * An updated tuple points to its successor. A move to another partition is a deletion here.
		 */
		if (!HeapTupleHeaderIndicatesMovedPartitions(tuple) && !ItemPointerEquals(&tuple->t_ctid, &tid))
		{
			change.kind = CHANGE_UPDATE;
			change.new_tid = tuple->t_ctid;
		}
		search_add(search, change);
	}
}

static void
search_page(HeapSearch *search, Buffer buffer)
{
	Page		page = BufferGetPage(buffer);
	OffsetNumber last = PageGetMaxOffsetNumber(page);

	for (OffsetNumber offset = FirstOffsetNumber; offset <= last; offset++)
	{
		ItemId		item = PageGetItemId(page, offset);
		ItemPointerData tid;

		ItemPointerSet(&tid, BufferGetBlockNumber(buffer), offset);
		if (ItemIdIsNormal(item))
			search_tuple(search, (HeapTupleHeader) PageGetItem(page, item), tid);
	}
}

static int64
total(const TupleCounts *counts)
{
	return counts->inserted + counts->updated + counts->deleted;
}

static bool
is_zero(const TupleCounts *counts)
{
	return counts->inserted == 0 && counts->updated == 0 && counts->deleted == 0;
}

/*
 * Searches until nothing is missing. It goes backwards from the page of our last insertion, where
 * the tuples most likely are.
 */
static void
search_heap(HeapSearch *search, Relation rel)
{
	BlockNumber nblocks = RelationGetNumberOfBlocks(rel);
	BlockNumber block = Min(RelationGetTargetBlock(rel), nblocks - 1);
	BufferAccessStrategy strategy = GetAccessStrategy(BAS_BULKREAD);
	Buffer		map = InvalidBuffer;

	for (BlockNumber i = 0; i < nblocks && !is_zero(&search->missing); i++)
	{
		CHECK_FOR_INTERRUPTS();

		/* A page with an uncommitted change is never all-visible. */
		if (!VM_ALL_VISIBLE(rel, block, &map))
		{
			Buffer		buffer = ReadBufferExtended(rel, MAIN_FORKNUM, block, RBM_NORMAL, strategy);

			LockBuffer(buffer, BUFFER_LOCK_SHARE);
			search_page(search, buffer);
			UnlockReleaseBuffer(buffer);
		}
		block = (block == 0 ? nblocks : block) - 1;
	}
	if (BufferIsValid(map))
		ReleaseBuffer(map);
	FreeAccessStrategy(strategy);
}

/* ---------- rows ---------- */

static TupleTableSlot *
fetch_version(Relation rel, ItemPointer tid, TupleTableSlot *slot)
{
	if (!ItemPointerIsValid(tid))
		return NULL;
	if (!table_tuple_fetch_row_version(rel, tid, SnapshotAny, slot))
		elog(ERROR, "could not fetch a changed row of table \"%s\"", RelationGetRelationName(rel));
	return slot;
}

static void
capture_found(HeapSearch *search, Relation rel)
{
	TupleTableSlot *old_row = table_slot_create(rel, NULL);
	TupleTableSlot *new_row = table_slot_create(rel, NULL);
	MemoryContext per_row = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum uncaptured row", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(per_row);

	qsort(search->found, search->nfound, sizeof(HeapChange), compare_changes);
	for (Size i = 0; i < search->nfound; i++)
	{
		CHECK_FOR_INTERRUPTS();
		capture_row(rel, fetch_version(rel, &search->found[i].old_tid, old_row), fetch_version(rel, &search->found[i].new_tid, new_row));
		MemoryContextReset(per_row);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(per_row);
	ExecDropSingleTupleTableSlot(old_row);
	ExecDropSingleTupleTableSlot(new_row);
}

static void
refuse_changes(Relation rel, const char *detail, const char *hint)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("replicated table \"%s\" was changed without firing triggers, and the change cannot be replicated",
					RelationGetRelationName(rel)),
			 errdetail("%s", detail),
			 errhint("%s", hint)));
}

/* Can at most so many lost races of INSERT ... ON CONFLICT explain the difference? */
static bool
are_lost_races(const TupleCounts *missing, int64 at_most)
{
	return missing->updated == 0 && missing->inserted == missing->deleted && missing->deleted >= 0 && missing->deleted <= at_most;
}

static bool
was_upserted(Relation rel)
{
	Oid			relid = RelationGetRelid(rel);

	foreach_oid(parent, rel->rd_rel->relispartition ? get_partition_ancestors(relid) : NIL)
		if (list_member_oid(upserted, parent))
			return true;
	return list_member_oid(upserted, relid);
}

/* Captures the rows that PostgreSQL has counted and the tally has not, or raises an error. */
static void
collect_rows(Relation rel, Tally *tally, const TupleCounts *counts)
{
	HeapSearch	search = {.tally = tally,.from = tally->state.settled,.size = 16};

	search.missing.inserted = counts->inserted - tally->state.counts.inserted;
	search.missing.updated = counts->updated - tally->state.counts.updated;
	search.missing.deleted = counts->deleted - tally->state.counts.deleted;
	if (are_lost_races(&search.missing, was_upserted(rel) && RelationGetNumberOfBlocks(rel) > SMALL_TABLE_BLOCKS ? deleted_in_upserts : 0))
		return;
	if (rel->rd_tableam != GetHeapamTableAmRoutine())
	{
		/*
		 * We cannot search another access method. It need not count at all, so only a surplus
		 * matters.
		 */
		if (total(&search.missing) > 0 && !(was_upserted(rel) && are_lost_races(&search.missing, deleted_in_upserts)))
			refuse_changes(rel, "Such changes can be found only in a heap.", "Change the table with SQL statements.");
		return;
	}

	/*
	 * A schema statement that has rewritten the table has made all its tuples look like our
	 * insertions.
	 */
	if (compat_has_new_storage(rel))
		search.from = Max(search.from, statement_end);
	if (tally->ncommands > 0)
		qsort(tally->commands, tally->ncommands, sizeof(CommandId), oid_cmp);
	search.found = palloc_array(HeapChange, search.size);
	search_heap(&search, rel);

	/* What is still missing was changed by a command that has also fired our trigger. */
	if (!are_lost_races(&search.missing, was_upserted(rel) ? PG_INT64_MAX : 0))
		refuse_changes(rel, "The changed rows cannot be distinguished from others that the same statement has changed.",
					   "Call the function that writes the table in a statement of its own.");
	if (search.nfound > 0 && features_skip_table(RelationGetRelid(rel)))
		refuse_changes(rel, "The transaction repeats an idempotency key, so it must have no effect.",
					   "Do not retry: the first transaction with this key is committed.");
	capture_found(&search, rel);
	pfree(search.found);
}

/* ---------- truncation without a statement ---------- */

/*
 * PostgreSQL's counts show that a table was truncated, but not how often. So after a truncation we
 * note one inserted tuple, the "witness" (tally.h). If that is gone, there has been another
 * truncation.
 */
static bool
has_witness(Relation rel, const Tally *tally)
{
	const Witness *witness = &tally->state.witness;

	/* If a schema statement has rewritten the table since, the tuple's place means nothing. */
	return ItemPointerIsValid(&witness->tid) && (witness->storage == rel->rd_rel->relfilenode || witness->command >= statement_end);
}

static bool
witness_is_gone(Relation rel, const Tally *tally)
{
	const Witness *witness = &tally->state.witness;
	HeapTupleData tuple = {.t_self = witness->tid};
	Buffer		buffer;
	bool		gone;

	if (!has_witness(rel, tally))
		return false;
	if (ItemPointerGetBlockNumber(&witness->tid) >= RelationGetNumberOfBlocks(rel) || !heap_fetch(rel, SnapshotAny, &tuple, &buffer, false))
		return true;
	gone = !TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple.t_data)) ||
		HeapTupleHeaderGetCmin(tuple.t_data) != witness->command;
	ReleaseBuffer(buffer);
	return gone;
}

static bool
was_truncated_again(const Tally *tally)
{
	Relation	rel = ItemPointerIsValid(&tally->state.witness.tid) ? try_relation_open(tally->relid, AccessShareLock) : NULL;
	bool		again = rel != NULL && witness_is_gone(rel, tally);

	if (rel != NULL)
		relation_close(rel, NoLock);
	return again;
}

/*
 * Sends a truncation that no TRUNCATE statement has reported. `pending` is the number of rows that
 * PostgreSQL has counted and the caller is about to capture.
 */
static void
collect_truncation(Relation rel, const TupleCounts *counts, int pending)
{
	Tally	   *tally = tally_for_update(RelationGetRelid(rel));
	CommandId	command = Max(statement_end, tally->state.settled);

	/*
	 * A truncation resets PostgreSQL's counts. So there has been a new one if we know of none, if
	 * those counts have fallen behind the tally, or if the witness is gone.
	 */
	if (counts->truncated &&
		(!tally->state.counts.truncated || total(counts) < total(&tally->state.counts) + pending || witness_is_gone(rel, tally)))
		tally_truncated(RelationGetRelid(rel));
	if (!tally->state.truncation_unsent)
		return;

	/* The record must follow all that the write set has about this relation. */
	for (int i = 0; i < tally->ncommands; i++)
		command = Max(command, tally->commands[i]);
	truncate_send_relation(rel, false, command);
}

void
uncaptured_before_row(Relation rel, CommandId command, ItemPointer inserted)
{
	Tally	   *tally;
	TupleCounts counts;

	/*
	 * A table that this transaction has truncated has new storage, or is new itself. A TRUNCATE
	 * statement sends its own record, and the tables of an extension's script are sent whole.
	 */
	if (!(compat_has_new_storage(rel) || rel->rd_createSubid != InvalidSubTransactionId) ||
		truncate_is_running() || creating_extension)
		return;
	tally = tally_for_update(RelationGetRelid(rel));

	/* One check for each command is enough. */
	if (tally->ncommands > 0 && tally->commands[tally->ncommands - 1] == command)
		return;
	counts = tuple_counts_of(rel);
	collect_truncation(rel, &counts, 1);
	if (counts.truncated && inserted != NULL && !has_witness(rel, tally))
		tally->state.witness = (Witness) {*inserted, command, rel->rd_rel->relfilenode};
}

/* ---------- the transaction ---------- */

/* Makes the tally equal to PostgreSQL's counts: all changes so far are accounted for. */
static void
settle(Oid relid, const TupleCounts *counts)
{
	TallyState *state = &tally_for_update(relid)->state;

	CommandCounterIncrement();
	state->counts = *counts;
	state->settled = GetCurrentCommandId(false);
	state->truncation_unsent = false;
	if (was_truncated_again(tally_find(relid)))
		ItemPointerSetInvalid(&state->witness.tid);
}

static void
collect_relation(Oid relid, const TupleCounts *counts)
{
	Relation	rel = relation_open(relid, RowExclusiveLock);
	Tally	   *tally = tally_for_update(relid);
	int			ncommands = tally->ncommands;

	PushActiveSnapshot(GetTransactionSnapshot());
	if (!ddlrows_will_be_copied(tables_id_of(rel), GetCurrentCommandId(false), false))
	{
		collect_truncation(rel, counts, 0);
		collect_rows(rel, tally, counts);
	}
	PopActiveSnapshot();

	/*
	 * Capturing has added these commands to the tally. The rollback of a savepoint would drop their
	 * records but leave them in that list, and they would never be searched for again.
	 */
	tally->ncommands = ncommands;
	settle(relid, counts);
	relation_close(rel, NoLock);
}

static bool
is_checked(void)
{
	return TransactionIdIsValid(GetTopTransactionIdIfAny()) && !xact.allows_uncaptured && session_in_replicated_database() &&
		!node_acts_locally(NEED_MEMBERSHIP) && OidIsValid(tables_catalog_oid());
}

static bool
is_tallied(Oid relid, const TupleCounts *counts)
{
	const Tally *tally = tally_find(relid);

	if (tally == NULL)
		return is_zero(counts) && !counts->truncated;
	return counts->inserted == tally->state.counts.inserted && counts->updated == tally->state.counts.updated &&
		counts->deleted == tally->state.counts.deleted && counts->truncated == tally->state.counts.truncated &&
		!tally->state.truncation_unsent && !was_truncated_again(tally);
}

/*
 * Is a statement running on the table? Its triggers may have yet to fire, so a difference means
 * nothing.
 */
static bool
is_in_use(Oid relid)
{
	Relation	rel = relation_open(relid, AccessShareLock);
	bool		in_use = rel->rd_refcnt > 1;

	relation_close(rel, NoLock);
	return in_use;
}

/*
 * Returns the users' replicated tables whose counts differ from their tally. On the way, this
 * reports changes of ordinary tables to mixed.c.
 */
static List *
tables_with_differences(void)
{
	TupleCountScan scan = tuple_counts_begin();
	List	   *relids = NIL;
	Oid			relid;
	TupleCounts counts;

	while (tuple_counts_next(&scan, &relid, &counts))
	{
		RelKind		kind = relid < FirstNormalObjectId || is_tallied(relid, &counts) ? REL_FREE : keys_rel_kind_locking(relid);

		if (kind == REL_ORDINARY && !is_zero(&counts))
			mixed_found_change(relid);
		if (kind != REL_FREE && tables_id_of_oid(relid) != 0)
			relids = lappend_oid(relids, relid);
	}
	return relids;
}

static TupleCounts
counts_of(Oid relid)
{
	Relation	rel = relation_open(relid, AccessShareLock);
	TupleCounts counts = tuple_counts_of(rel);

	relation_close(rel, NoLock);
	return counts;
}

static void
collect(bool statements_may_run)
{
	foreach_oid(relid, is_checked() ? tables_with_differences() : NIL)
	{
		TupleCounts counts = counts_of(relid);

		if (!statements_may_run || !is_in_use(relid))
			collect_relation(relid, &counts);
	}
}

void
uncaptured_collect(void)
{
	collect(false);
}

void
uncaptured_before_statement(void)
{
	/*
	 * Without new WAL, nothing has changed since the last schema statement, unless wal_level is
	 * minimal. That saves much in a restore, which runs many statements in a transaction that has
	 * changed many tables.
	 */
	if (XactLastRecEnd != statement_wal_end || !XLogIsNeeded())
		collect(true);
}

void
uncaptured_after_statement(void)
{
	statement_wal_end = XactLastRecEnd;
	statement_end = GetCurrentCommandId(false);
}

void
uncaptured_settle_table(Oid relid)
{
	foreach_oid(partition, tables_with_partitions(relid, NoLock))
	{
		TupleCounts counts = counts_of(partition);

		settle(partition, &counts);
	}
}

List *
uncaptured_settle_all(void)
{
	List	   *relids = is_checked() ? tables_with_differences() : NIL;
	ListCell   *lc;

	foreach(lc, relids)
	{
		if (is_in_use(lfirst_oid(lc)))
			relids = foreach_delete_current(relids, lc);
		else
			uncaptured_settle_table(lfirst_oid(lc));
	}
	return relids;
}

static int64
count_deletions(void)
{
	TupleCountScan scan = tuple_counts_begin();
	int64		deleted = 0;
	Oid			relid;
	TupleCounts counts;

	while (tuple_counts_next(&scan, &relid, &counts))
		deleted += counts.deleted;
	return deleted;
}

static bool
note_upsert(const PlannedStmt *stmt, const Plan *plan)
{
	const ModifyTable *modify = (const ModifyTable *) plan;

	if (plan == NULL || !IsA(plan, ModifyTable) || modify->onConflictAction == ONCONFLICT_NONE)
		return false;
	remember_oid(TopTransactionContext, &upserted,
				 rt_fetch(modify->nominalRelation, stmt->rtable)->relid);
	return true;
}

int64
uncaptured_before_run(const PlannedStmt *stmt)
{
	bool		upserts = note_upsert(stmt, stmt->planTree);

	foreach_ptr(Plan, subplan, stmt->hasModifyingCTE ? stmt->subplans : NIL)
		upserts |= note_upsert(stmt, subplan);
	return upserts ? count_deletions() : -1;
}

void
uncaptured_after_run(int64 before)
{
	if (before >= 0)
		deleted_in_upserts += Max(count_deletions() - before, 0);
}

void
uncaptured_forget(void)
{
	tally_forget();
	upserted = NIL;
	deleted_in_upserts = 0;
	statement_wal_end = InvalidXLogRecPtr;
	statement_end = FirstCommandId;
}
