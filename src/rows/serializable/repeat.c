/*-------------------------------------------------------------------------
 *
 * repeat.c
 *		Finding out whether a transaction's scans would still give the same rows.
 *
 * We go through all versions of the rows in a pass's range, and look at those
 * that only one of two snapshots sees: the transaction's, and the latest. The
 * transaction's own changes are the same for both. Of the versions that pass
 * the filter we count the hashes of the scanned columns, up for one that has
 * appeared and down for one that has vanished. An UPDATE of other columns
 * cancels out.
 *
 * The scans use SnapshotAny, so they take no predicate locks and PostgreSQL's
 * own serializability check does not notice them. Nothing that they find reaches
 * the client, not even in an error or a notice.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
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
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/sortsupport.h"

#include "compat.h"
#include "node/apply_conflict.h"
#include "rows/capture.h"
#include "rows/serializable/reads.h"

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

/* Does the row come after the last one that was taken from the Sort? */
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
		if (order != 0)
			return order > 0;
	}
	return false;
}

/* It stays set if the filter fails. */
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
	r->gave_up |= QueryCancelPending || conflict_is_victim();
	if (change == 0)
		return;
	if (r->balances == NULL)
	{
		HASHCTL		ctl = {.keysize = sizeof(uint64),.entrysize = sizeof(Balance),.hcxt = CurrentMemoryContext};

		r->balances = hash_create("pg_quorum changed rows", 16, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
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

/* The conditions are the query's own, so the entries come in the same order. */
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
	while (!at_last && !r->gave_up && index_getnext_tid(scan, r->scan->direction) != NULL)
	{
		/* An index-only scan knows the root of a HOT chain, any other the version. */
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

/* While the transaction's snapshot exists, a page that has changed since cannot become all-visible. */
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

static bool
pass_is_the_same(Repetition *r, Relation index)
{
	List	   *conditions = conditions_bind(r->scan->index_conditions, r->pass->values);
	int			depends_on = r->scan->depends_on & (r->pass->stopped ? ROWS_VANISH : ROWS_ANY_CHANGE);
	bool		same = true;
	HASH_SEQ_STATUS all;
	Balance    *balance;

	r->balances = NULL;
	if (depends_on == 0)
		return true;
	if (index != NULL && list_length(conditions) == list_length(r->scan->index_conditions) && !time_zone_has_changed(r->scan))
		repeat_in_index(r, index, conditions);
	else
		repeat_in_heap(r);
	if (r->balances == NULL)
		return !r->gave_up;
	hash_seq_init(&all, r->balances);
	while ((balance = hash_seq_search(&all)) != NULL)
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
	ListCell   *lc;

	r->rel = table_open(r->scan->relid, AccessShareLock);
	r->row = table_slot_create(r->rel, NULL);
	same = r->rel->rd_rel->relam == HEAP_TABLE_AM_OID && (index == NULL || index->rd_index->indisvalid);
	foreach(lc, r->scan->passes)
	{
		MemoryContext old;

		if (!same)
			break;
		old = MemoryContextSwitchTo(pass_context);
		r->pass = lfirst(lc);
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
 * Our locks have kept out all schema changes that matter, except ATTACH PARTITION and new children.
 * The caches may not know of these yet: a commit is visible before it sends its invalidations.
 */
static bool
children_are_the_same(const Repetition *r, Oid relid)
{
	Relation	catalog = table_open(InheritsRelationId, AccessShareLock);
	bool		same = true;
	ListCell   *lc;

	foreach(lc, find_all_inheritors(relid, NoLock, NULL))
	{
		ScanKeyData key;
		SysScanDesc scan;

		ScanKeyInit(&key, Anum_pg_inherits_inhparent, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(lfirst_oid(lc)));
		scan = systable_beginscan(catalog, InheritsParentIndexId, true, SnapshotAny, 1, &key);
		while (same && HeapTupleIsValid(systable_getnext(scan)))
			same = change_of(r, catalog, scan->slot) == 0;
		systable_endscan(scan);
	}
	table_close(catalog, AccessShareLock);
	return same;
}

static bool
table_is_the_same(const UsedTable *table)
{
	MemoryContext pass_context = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum pass", ALLOCSET_DEFAULT_SIZES);
	Repetition	r = {0};
	bool		same;
	ListCell   *lc;

	r.then = RegisterSnapshot(GetTransactionSnapshot());
	r.now = RegisterSnapshot(GetLatestSnapshot());
	PushActiveSnapshot(r.then);
	AcceptInvalidationMessages();
	same = children_are_the_same(&r, table->relid);
	foreach(lc, table->scans)
	{
		r.scan = lfirst(lc);
		same = same && scan_is_the_same(&r, pass_context);
	}
	PopActiveSnapshot();
	UnregisterSnapshot(r.now);
	UnregisterSnapshot(r.then);
	return same;
}

/* The filter has failed on a row that the query has not seen, and perhaps may not see. */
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
