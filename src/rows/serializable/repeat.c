/*-------------------------------------------------------------------------
 *
 * repeat.c
 *		Finding out whether a transaction's scans would still give the same rows.
 *
 * The read keys of a SERIALIZABLE transaction are coarse, so most refusals for them are needless:
 * the other transaction has changed a row that fails our filter, or a column that we have not read.
 * After such a refusal the session repeats its scans of that table here. If they find the same, its
 * reads are still true, and it may propose again with a later snapshot index (README.md).
 *
 * This file guarantees that the answer is yes only if every scan would give the same result under
 * the latest snapshot. Whatever cannot be checked counts as a change.
 *
 * A "pass" is one execution of a scan, with the values that its parameters had. We go through all
 * row versions in the pass's range, and look at those that only one of two snapshots sees: the
 * transaction's, and the latest. The transaction's own changes are the same for both. For the
 * versions that pass the filter, we keep a balance by the hash of the columns that were read: up
 * for a version that has appeared, and down for one that has vanished. An UPDATE of other columns
 * thus cancels out. A balance that is not zero is a change.
 *
 * The scans use SnapshotAny, so they take no predicate locks, and PostgreSQL's own serializability
 * check does not notice them. They see rows that the client may not see. So nothing that they find
 * reaches the client, not even in an error or a notice.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/relscan.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/visibilitymap.h"
#include "catalog/pg_am.h"
#include "catalog/pg_inherits.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "executor/nodeIndexscan.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/datum.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/sortsupport.h"

#include "compat.h"
#include "lib/tuple_scan.h"
#include "node/apply_conflict.h"
#include "rows/capture.h"
#include "rows/serializable/reads.h"
#include "lib/backend_util.h"

/* A pass in which more versions differ is not followed further. */
#define MAX_VERSIONS	100000

typedef struct Balance
{
	uint64		row;			/* hash key */
	int			appeared;		/* less those that have vanished */
} Balance;

typedef struct Repetition
{
	Snapshot	then;
	Snapshot	now;
	bool		gave_up;

	/* of the current scan */
	const NotedScan *scan;
	Relation	rel;
	TupleTableSlot *row;

	/* of the current pass */
	const ScanPass *pass;
	ExprContext *econtext;		/* these two are set up at the first version */
	ExprState  *filter;
	HTAB	   *balances;
} Repetition;

/* ---------- one version of a row ---------- */

/* 1: it has appeared; -1: it has vanished; 0: neither. */
static int
change_of(const Repetition *r, Relation rel, TupleTableSlot *row)
{
	return (int) table_tuple_satisfies_snapshot(rel, row, r->now) - (int) table_tuple_satisfies_snapshot(rel, row, r->then);
}

static uint64
hash_columns(TupleTableSlot *row, const Bitmapset *columns)
{
	uint64		hash = 0;
	int			attnum = -1;

	while ((attnum = bms_next_member(columns, attnum)) >= 0)
	{
		const Const *value = column_value(row, (AttrNumber) attnum);
		uint64		part = value->constvalue;

		if (!value->constisnull && !value->constbyval)
			part = hash_bytes_extended((const unsigned char *) DatumGetPointer(value->constvalue),
									   (int) datumGetSize(value->constvalue, false, value->constlen), 0);
		hash = value->constisnull ? keys_mix(hash, 0) : keys_mix(keys_mix(hash, 1), part);
	}
	return hash;
}

/*
 * Does the row come after the last one that the query has taken from its Sort? Then it is beyond
 * what was read, as under a LIMIT.
 */
static bool
is_sorted_behind(const Repetition *r)
{
	ListCell   *lc;
	ListCell   *last;

	forboth(lc, r->scan->order, last, r->pass->last_sorted)
	{
		const SortColumn *column = lfirst(lc);
		const Const *value = column_value(r->row, column->attnum);
		SortSupportData sort = {.ssup_cxt = CurrentMemoryContext,.ssup_collation = column->collation,
		.ssup_nulls_first = column->nulls_first};
		int			order;

		PrepareSortSupportFromOrderingOp(column->operator, &sort);
		order = ApplySortComparator(value->constvalue, value->constisnull,
									lfirst_node(Const, last)->constvalue, lfirst_node(Const, last)->constisnull, &sort);

		/*
		 * The first column that differs decides. A row that ties in all might have been returned.
		 */
		if (order != 0)
			return order > 0;
	}
	return false;
}

/* Stays set if the filter raises an error, so that repeat_finds_the_same() can tell. */
static bool is_in_filter = false;

static bool
passes_filter(const Repetition *r)
{
	bool		passes;

	is_in_filter = true;
	passes = ExecQual(r->filter, r->econtext) && !is_sorted_behind(r);
	is_in_filter = false;
	return passes;
}

static void
count_version(Repetition *r)
{
	int			change = change_of(r, r->rel, r->row);
	MemoryContext old;

	CHECK_FOR_INTERRUPTS();

	/* Query cancel is held off during a proposal, so look for one ourselves. */
	r->gave_up |= QueryCancelPending || conflict_is_victim();
	if (change == 0)
		return;

	/* Most passes meet no changed version, so set all this up only for the first. */
	if (r->balances == NULL)
	{
		r->balances = blob_hash_create("pg_quorum changed rows", uint64, Balance, 16,
									   CurrentMemoryContext);
		r->filter = ExecInitQual(conditions_bind(r->scan->filter, r->pass->values), NULL);
		r->econtext = CreateStandaloneExprContext();
		r->econtext->ecxt_scantuple = r->row;
	}
	ResetExprContext(r->econtext);
	old = MemoryContextSwitchTo(r->econtext->ecxt_per_tuple_memory);
	if (passes_filter(r))
	{
		uint64		hash = hash_columns(r->row, r->scan->columns);
		bool		found;
		Balance    *balance = hash_search(r->balances, &hash, HASH_ENTER, &found);

		balance->appeared = (found ? balance->appeared : 0) + change;
		r->gave_up |= hash_get_num_entries(r->balances) > MAX_VERSIONS;
	}
	MemoryContextSwitchTo(old);
}

/* ---------- one pass ---------- */

/*
 * Scans the index as far as the query has. The conditions are the query's own, so the entries come
 * in the same order.
 */
static void
repeat_in_index(Repetition *r, Relation index, List *conditions)
{
	ItemPointerData last_row = r->pass->last_row;
	bool		has_last = ItemPointerIsValid(&last_row);
	bool		at_last = false;
	ScanKey		keys;
	int			nkeys;
	IndexRuntimeKeyInfo *runtime_keys = NULL;
	int			nruntime_keys = 0;
	IndexScanDesc scan;

	ExecIndexBuildScanKeys(NULL, index, conditions, false, &keys, &nkeys, &runtime_keys, &nruntime_keys, NULL, NULL);
	Assert(nruntime_keys == 0);
	scan = compat_index_beginscan(r->rel, index, SnapshotAny, nkeys);
	index_rescan(scan, keys, nkeys, NULL, 0);

	/*
	 * Stop after the query's last row. An index-only scan has noted the root of that row's HOT
	 * chain, and any other scan the version itself, so compare with both.
	 */
	while (!at_last && !r->gave_up && index_getnext_tid(scan, r->scan->direction) != NULL)
	{
		at_last = has_last && ItemPointerEquals(&scan->xs_heaptid, &last_row);
		while (index_fetch_heap(scan, r->row))
		{
			at_last |= has_last && ItemPointerEquals(&scan->xs_heaptid, &last_row);
			count_version(r);
			if (!scan->xs_heap_continue)
				break;
		}
	}
	index_endscan(scan);
}

static void
repeat_in_heap(Repetition *r)
{
	BlockNumber nblocks = RelationGetNumberOfBlocks(r->rel);
	Buffer		map = InvalidBuffer;
	TableScanDesc scan = NULL;

	for (BlockNumber block = 0; block < nblocks && !r->gave_up; block++)
	{
		ItemPointerData first;
		ItemPointerData last;

		/*
		 * While the transaction's snapshot exists, a page that has changed since cannot become
		 * all-visible. So such a page has no version that matters.
		 */
		if (VM_ALL_VISIBLE(r->rel, block, &map))
			continue;
		ItemPointerSet(&first, block, FirstOffsetNumber);
		ItemPointerSet(&last, block, MaxOffsetNumber);
		if (scan == NULL)
			scan = table_beginscan_tidrange(r->rel, SnapshotAny, &first, &last);
		else
			table_rescan_tidrange(scan, &first, &last);
		while (table_scan_getnextslot_tidrange(scan, ForwardScanDirection, r->row))
			count_version(r);
	}
	if (scan != NULL)
		table_endscan(scan);
	if (BufferIsValid(map))
		ReleaseBuffer(map);
}

/*
 * A pass that has stopped early, in no particular order, would have been content with its rows
 * whatever else has appeared. So only vanished rows matter for it.
 */
static bool
pass_is_the_same(Repetition *r, Relation index)
{
	List	   *conditions = conditions_bind(r->scan->index_conditions, r->pass->values);
	int			depends_on = r->scan->depends_on & (r->pass->stopped ? ROWS_VANISH : ROWS_ANY_CHANGE);
	bool		same = true;

	r->balances = NULL;
	if (depends_on == 0)
		return true;

	/*
	 * Use the index only if it would give the query's range. That is not so if the value of a
	 * condition is unknown, or depends on a time zone that has changed.
	 */
	if (index != NULL && list_length(conditions) == list_length(r->scan->index_conditions) && !time_zone_has_changed(r->scan))
		repeat_in_index(r, index, conditions);
	else
		repeat_in_heap(r);
	if (r->balances == NULL)
		return !r->gave_up;
	foreach_hash(Balance, balance, r->balances)
		if (balance->appeared != 0 && (depends_on & (balance->appeared > 0 ? ROWS_APPEAR : ROWS_VANISH)) != 0)
			same = false;
	FreeExprContext(r->econtext, true);
	return same && !r->gave_up;
}

/* ---------- one table ---------- */

static bool
scan_is_the_same(Repetition *r, MemoryContext pass_context)
{
	Relation	index = OidIsValid(r->scan->indexid) ? index_open(r->scan->indexid, AccessShareLock) : NULL;
	bool		same;

	r->rel = table_open(r->scan->relid, AccessShareLock);
	r->row = table_slot_create(r->rel, NULL);

	/* Only a heap shows us all row versions, and an invalid index may lack some. */
	same = r->rel->rd_rel->relam == HEAP_TABLE_AM_OID && (index == NULL || index->rd_index->indisvalid);
	foreach_ptr(ScanPass, pass, r->scan->passes)
	{
		MemoryContext old;

		if (!same)
			break;
		old = MemoryContextSwitchTo(pass_context);
		r->pass = pass;
		same = pass_is_the_same(r, index);
		MemoryContextSwitchTo(old);
		MemoryContextReset(pass_context);
	}
	ExecDropSingleTupleTableSlot(r->row);
	table_close(r->rel, AccessShareLock);
	if (index != NULL)
		index_close(index, AccessShareLock);
	return same;
}

/*
 * Our locks have kept out all schema changes that matter, except ATTACH PARTITION and new children,
 * whose rows no scan has read. The caches may not know of these yet, since a commit is visible
 * before it sends its invalidations. So compare pg_inherits itself under both snapshots.
 */
static bool
children_are_the_same(const Repetition *r, Oid relid)
{
	foreach_oid(parent, find_all_inheritors(relid, NoLock, NULL))
		foreach_tuple(row, tuple_scan(table_open(InheritsRelationId, AccessShareLock),
									  AccessShareLock, InheritsParentIndexId, SnapshotAny,
									  {Anum_pg_inherits_inhparent, F_OIDEQ, parent}))
			if (change_of(r, row->rel, row->scan->slot) != 0)
				return false;
	return true;
}

static bool
table_is_the_same(const UsedTable *table)
{
	MemoryContext pass_context = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum pass", ALLOCSET_DEFAULT_SIZES);
	Repetition	r = {0};
	bool		same;

	r.then = RegisterSnapshot(GetTransactionSnapshot());
	r.now = RegisterSnapshot(GetLatestSnapshot());
	PushActiveSnapshot(r.then);
	AcceptInvalidationMessages();

	/* A new partition or child changes the result, although no noted scan would show that. */
	same = children_are_the_same(&r, table->relid);
	foreach_ptr(NotedScan, scan, table->scans)
	{
		r.scan = scan;
		same = same && scan_is_the_same(&r, pass_context);
	}
	PopActiveSnapshot();
	UnregisterSnapshot(r.now);
	UnregisterSnapshot(r.then);
	return same;
}

/*
 * The filter has raised an error on a row that the query has not seen, and perhaps may not see. The
 * message could reveal that row, so it is replaced by that of an ordinary conflict.
 */
static void
report_changed_row(const UsedTable *table)
{
	FlushErrorState();
	ereport(ERROR,
			(conflict_errcode(),
			 errmsg("transaction conflicts with one that was ordered before it in the cluster"),
			 errdetail("Rows that the transaction read from table \"%s\" have changed.", get_rel_name(table->relid)),
			 errhint("The transaction might succeed if retried.")));
}

bool
repeat_finds_the_same(const UsedTable *table)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum repetition", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old = MemoryContextSwitchTo(context);
	const int	min_messages = client_min_messages;
	volatile bool same = false;

	Assert(table->repeatable);
	is_in_filter = false;

	/* A notice could reveal a row, too. */
	client_min_messages = ERROR;
	PG_TRY();
	{
		same = table_is_the_same(table);
	}
	PG_CATCH();
	{
		int			category = ERRCODE_TO_CATEGORY(geterrcode());

		client_min_messages = min_messages;
		MemoryContextSwitchTo(old);
		if (category == ERRCODE_DATA_EXCEPTION || (is_in_filter && category != ERRCODE_OPERATOR_INTERVENTION))
			report_changed_row(table);
		PG_RE_THROW();
	}
	PG_END_TRY();
	client_min_messages = min_messages;
	MemoryContextSwitchTo(old);
	MemoryContextDelete(context);
	return same;
}
