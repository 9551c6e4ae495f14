/*-------------------------------------------------------------------------
 *
 * apply_search.c
 *		Finding a row by all its values, where no unique index identifies it.
 *
 * The origin may have reached the row by any plan, and we must not spend much
 * more. Statistics would not tell us how: an index that is selective for most
 * values can have a million rows under this one. So the ways to the row race.
 * Each usable index is one, and so is a scan of the table that goes on from the
 * last row found, since statements tend to change rows in physical order. The
 * last winner starts, and gets most of the steps; usually no other way is tried.
 *
 * That bounds the cost of one row, but the same rows could still be passed for
 * each of the next. So once searches in a table have proved long, they leave a
 * hint for each row that they pass (apply_hints.c). An index scan cannot resume,
 * so it also reads on for as far as it has come: the next one that is needed goes
 * at least twice as far, and all together cost a few times the last.
 *
 * Among rows that are equal in all columns, any will do. The only writer lets
 * transactions change such rows side by side, also prepared ones. So we prefer a
 * row that no other transaction has changed. Running statements do tell a row
 * that the entry has made from an older one, so we follow the record in that.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "catalog/pg_am.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/procarray.h"
#include "utils/datum.h"
#include "utils/memutils.h"

#include "rows/store/apply_map.h"
#include "lib/user_code.h"
#include "node/writer/writer.h"

#define SHORT_SEARCH	32		/* steps of the last winner alone */
#define WINNER_STEPS	8		/* then, for each step of another way */
#define SCAN_ROWS		4		/* a step of the table scan costs as much as
								 * one of an index */
#define LAPS_BEFORE_HINTS 2

typedef enum WayState
{
	WAY_UNTRIED = 0,
	WAY_OPEN,
	WAY_ENDED
} WayState;

typedef struct Way
{
	WayState	state;
	uint64		steps;
} Way;

/* The search for one row. Ways are numbered as the indexes; the last is the table scan. */
typedef struct RowSearch
{
	ApplyRel   *rel;
	const WsTuple *tuple;
	const ApplyVersion *version;
	Snapshot	snapshot;
	SearchHabit *habit;
	bool		may_hint;		/* all columns were sent, and it is a heap */
	bool		whole_lap;		/* the table scan has begun in this search */
	int			table_way;
	Way		   *ways;
	ItemPointerData taken;		/* the last resorts; see ends_search() */
	ItemPointerData unmeant;
} RowSearch;

/*
 * Has another running or prepared transaction changed the row in found_slot? With one writer, that
 * one may rightly have taken one of several equal rows, and we would wait for it in vain.
 */
static bool
is_taken(const ApplyRel *rel)
{
	HeapTupleHeader header;

	if (!rel->is_heap || !writer_is_single())
		return false;
	header = ExecFetchSlotHeapTuple(rel->found_slot, false, NULL)->t_data;
	return (header->t_infomask & (HEAP_XMAX_INVALID | HEAP_XMAX_IS_MULTI | HEAP_XMAX_LOCK_ONLY)) == 0 &&
		TransactionIdIsInProgress(HeapTupleHeaderGetRawXmax(header));
}

/* Of a piece we know only that the row is older than the record's command. */
static bool
is_meant(const RowSearch *search)
{
	const ApplyVersion *version = search->version;
	CommandId	made_by = InvalidCommandId;
	bool		meant = apply_find_is_version(search->rel->found_slot, version, &made_by);

	return version->unknown ? made_by == InvalidCommandId || made_by < version->command : meant;
}

/*
 * found_slot has a row with the right values. Returns true if it will do. Otherwise it is kept as a
 * last resort, in case we find no better one.
 */
static bool
ends_search(RowSearch *search)
{
	const ApplyRel *rel = search->rel;

	if (is_taken(rel))
		search->taken = rel->found_slot->tts_tid;
	else if (rel->lacks_versions || is_meant(search))
		return true;
	else
		search->unmeant = rel->found_slot->tts_tid;
	return false;
}

static bool
fetch_last_resort(RowSearch *search)
{
	ApplyRel   *rel = search->rel;
	ItemPointer tid = &search->taken;

	/*
	 * After a rewrite or a load, it may be that no row is of the version that the record means. One
	 * whole scan is enough to learn that, so later searches take any equal row.
	 */
	if (ItemPointerIsValid(&search->unmeant))
	{
		rel->lacks_versions = true;
		tid = &search->unmeant;
	}
	return ItemPointerIsValid(tid) && table_tuple_fetch_row_version(rel->rel, tid, search->snapshot, rel->found_slot);
}

/* ---------- hints ---------- */

/* A value that is assembled from parts need not have the image of the stored one. */
static uint32
hash_of_parts(Oid type, Datum value)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "packed value", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(scratch);
	StringInfo	packed = makeStringInfo();
	uint32		hash;

	value_pack(packed, type, value);
	hash = hash_bytes((const unsigned char *) packed->data, packed->len);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
	return hash;
}

/* Of the columns that the last record has sent, or of all. */
static uint32
hash_of_row(const ApplyRel *rel, TupleTableSlot *row)
{
	uint32		hash = rel->relid;

	slot_getallattrs(row);
	for (int i = 0; i < rel->ncolumns; i++)
	{
		const ApplyColumn *column = &rel->columns[i];
		Datum		value = row->tts_values[column->attnum - 1];

		/*
		 * Rows that match the record must get the same hash, so a column that is not compared must
		 * not count.
		 */
		if (row->tts_isnull[column->attnum - 1] || (rel->nsent > 0 && !rel->sent[column->attnum - 1]))
			hash = hash_combine(hash, 0);
		else if (column->form == VALUE_PACKED)
			hash = hash_combine(hash, hash_of_parts(column->type, value));
		else if (column->typbyval)
			hash = hash_combine(hash, murmurhash32((uint32) value ^ (column->typlen == 8 ? murmurhash32((uint64) value >> 32) : 0)));
		else
			hash = hash_combine(hash, datum_image_hash(value, false, column->typlen));
	}
	return murmurhash32(hash);
}

static void
leave_hint(SearchHabit *habit, const ApplyRel *rel, TupleTableSlot *row)
{
	apply_hints_add(habit, hash_of_row(rel, row), &row->tts_tid);
}

void
apply_search_note_row(ApplyRel *rel, TupleTableSlot *row)
{
	if (rel->found_is_hot && rel->habit == NULL)
		rel->habit = apply_hints_habit(rel->relid);
	if (rel->found_is_hot || (rel->habit != NULL && rel->habit->was_searched && rel->habit->has_hints))
		leave_hint(rel->habit, rel, row);
	rel->found_is_hot = false;
}

/* Our lock keeps the table from shrinking. */
bool
apply_search_has_block(ApplyRel *rel, uint64 block)
{
	if (block >= rel->nblocks)
		rel->nblocks = RelationGetNumberOfBlocks(rel->rel);
	return block < rel->nblocks;
}

static bool
follow_hint(ApplyRel *rel, uint32 hash, const WsTuple *tuple, Snapshot snapshot)
{
	ItemPointerData tid;

	while (apply_hints_take(hash, &tid))
	{
		if (apply_search_has_block(rel, ItemPointerGetBlockNumber(&tid)) &&
			table_tuple_fetch_row_version(rel->rel, &tid, snapshot, rel->found_slot) &&
			apply_find_is_row(rel, tuple, rel->found_slot))
			return true;
	}
	return false;
}

bool
apply_search_by_hint(ApplyRel *rel, const WsTuple *tuple, Snapshot snapshot)
{
	return rel->habit != NULL && rel->habit->has_hints && follow_hint(rel, hash_of_row(rel, rel->key_slot), tuple, snapshot);
}

/* made_by is invalid for the rows from before the entry. */
static uint32
hash_of_version(uint32 row_hash, CommandId made_by)
{
	return hash_combine(row_hash, murmurhash32(made_by));
}

static bool
search_hints(RowSearch *search)
{
	ApplyRel   *rel = search->rel;
	const ApplyVersion *version = search->version;
	const uint32 hash = hash_of_row(rel, rel->key_slot);

	/* First try the hints for exactly this version of the row. */
	while (follow_hint(rel, hash_of_version(hash, version->own ? version->first : InvalidCommandId), search->tuple, search->snapshot))
		if (ends_search(search))
			return true;

	/*
	 * Then try those for its values. An equal row that will not do gets a new hint under its
	 * version, so that no other search has to pass it again.
	 */
	while (follow_hint(rel, hash, search->tuple, search->snapshot))
	{
		CommandId	made_by = InvalidCommandId;

		if (ends_search(search))
			return true;
		(void) apply_find_is_version(rel->found_slot, version, &made_by);
		apply_hints_add(search->habit, hash_of_version(hash, made_by >= version->entry ? made_by : InvalidCommandId),
						&rel->found_slot->tts_tid);
	}
	return false;
}

/* ---------- an index ---------- */

/* Starts a scan of index number i for the row. False: that index is of no use. */
static bool
open_index_way(RowSearch *search, int i)
{
	ApplyRel   *rel = search->rel;
	Relation	index = rel->info->ri_IndexRelationDescs[i];
	const IndexInfo *info = rel->info->ri_IndexRelationInfo[i];
	Oid			method = index->rd_rel->relam;
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];
	int			nkeys = apply_find_sent_keys(rel, index);

	if (!index->rd_index->indisvalid || (method != BTREE_AM_OID && method != HASH_AM_OID))
		return false;

	/*
	 * Computing the index's values needs the whole row, and we call no user's function to find a
	 * row. Such an index may still lack the row, so only the table scan can prove that it is
	 * missing.
	 */
	if (info->ii_Expressions != NIL || info->ii_Predicate != NIL)
	{
		if (rel->nsent < rel->ncolumns || user_code_is_called(info->ii_Expressions) || user_code_is_called(info->ii_Predicate))
			return false;
		nkeys = IndexRelationGetNumberOfKeyAttributes(index);
	}
	if (nkeys == 0 || !apply_index_values(rel, i, rel->key_slot, values, isnull) || (method == HASH_AM_OID && isnull[0]))
		return false;
	apply_find_start_probe(rel, i, nkeys, values, isnull, search->snapshot);
	return true;
}

/* One index entry, so that dead ones count too. True: found_slot has its row. */
static bool
next_of_index_way(RowSearch *search, int i)
{
	ApplyRel   *rel = search->rel;
	IndexScanDesc scan = rel->probes[i].scan;
	MemoryContext old = MemoryContextSwitchTo(rel->estate->es_query_cxt);
	bool		visible = false;

	CHECK_FOR_INTERRUPTS();
	search->ways[i].steps++;
	if (index_getnext_tid(scan, ForwardScanDirection) == NULL)
		search->ways[i].state = WAY_ENDED;
	else
		visible = index_fetch_heap(scan, rel->found_slot);
	MemoryContextSwitchTo(old);
	return visible;
}

static bool
index_way_leaves_hints(const RowSearch *search, int i)
{
	return search->may_hint && search->habit->long_searches > 0 && search->ways[i].steps > SHORT_SEARCH;
}

static bool
step_index_way(RowSearch *search, int i)
{
	ApplyRel   *rel = search->rel;

	if (search->ways[i].state == WAY_UNTRIED)
		search->ways[i].state = open_index_way(search, i) ? WAY_OPEN : WAY_ENDED;
	if (search->ways[i].state == WAY_ENDED || !next_of_index_way(search, i))
		return false;
	if (apply_find_is_row(rel, search->tuple, rel->found_slot) && ends_search(search))
		return true;
	if (index_way_leaves_hints(search, i))
		leave_hint(search->habit, rel, rel->found_slot);
	return false;
}

/* Leaves found_slot as it is. */
static void
read_index_ahead(RowSearch *search, int i)
{
	ApplyRel   *rel = search->rel;
	ItemPointerData found = rel->found_slot->tts_tid;
	uint64		end = 2 * search->ways[i].steps;

	while (search->ways[i].state == WAY_OPEN && search->ways[i].steps < end && index_way_leaves_hints(search, i))
		if (next_of_index_way(search, i))
			leave_hint(search->habit, rel, rel->found_slot);
	if (!table_tuple_fetch_row_version(rel->rel, &found, search->snapshot, rel->found_slot))
		elog(ERROR, "row of table \"%s\" has vanished", RelationGetRelationName(rel->rel));
}

/* ---------- the table ---------- */

static void
end_table_scan(ApplyRel *rel)
{
	if (rel->scan != NULL)
		table_endscan(rel->scan);
	rel->scan = NULL;
}

/* A scan makes one lap, from where the last row was found. */
static bool
next_of_table_way(RowSearch *search)
{
	ApplyRel   *rel = search->rel;
	MemoryContext old = MemoryContextSwitchTo(rel->estate->es_query_cxt);
	bool		found;

	if (rel->scan == NULL)
	{
		rel->scan = table_beginscan_strat(rel->rel, search->snapshot, 0, NULL, true, false);

		/* Begin at the block of the last row found. A heap scan wraps around from there. */
		search->habit->scanned_last = rel->is_heap &&
			apply_search_has_block(rel, search->habit->found_in) ? search->habit->found_in : 0;
		if (search->habit->scanned_last > 0)
			heap_setscanlimits(rel->scan, search->habit->scanned_last, InvalidBlockNumber);
		search->whole_lap = true;
	}
	found = table_scan_getnextslot(rel->scan, ForwardScanDirection, rel->found_slot);
	MemoryContextSwitchTo(old);
	if (found)
		return true;
	end_table_scan(rel);

	/*
	 * If the scan began in an earlier search, it has not shown us all rows, and we begin another.
	 */
	if (search->whole_lap)
		search->ways[search->table_way].state = WAY_ENDED;
	return false;
}

static bool
step_table_way(RowSearch *search)
{
	ApplyRel   *rel = search->rel;
	SearchHabit *habit = search->habit;

	CHECK_FOR_INTERRUPTS();
	for (int i = 0; i < SCAN_ROWS && search->ways[search->table_way].state != WAY_ENDED && next_of_table_way(search); i++)
	{
		BlockNumber block = ItemPointerGetBlockNumber(&rel->found_slot->tts_tid);

		/* Empty blocks count too. From PostgreSQL 16 on, a bulk insert leaves many. */
		if (block < habit->scanned_last)
			habit->blocks_scanned += Max(rel->nblocks, habit->scanned_last) - habit->scanned_last + block;
		else
			habit->blocks_scanned += block - habit->scanned_last;
		habit->scanned_last = block;

		/* The scan has checked the visibility of the whole page, before our changes. */
		if (apply_find_is_row(rel, search->tuple, rel->found_slot) &&
			table_tuple_satisfies_snapshot(rel->rel, rel->found_slot, search->snapshot) && ends_search(search))
			return true;
		if (search->may_hint && habit->blocks_scanned > (uint64) LAPS_BEFORE_HINTS * rel->nblocks)
			leave_hint(habit, rel, rel->found_slot);
	}
	return false;
}

/* ---------- the race ---------- */

static bool
take_steps(RowSearch *search, int way, int steps)
{
	for (int i = 0; i < steps && search->ways[way].state != WAY_ENDED; i++)
		if (way == search->table_way ? step_table_way(search) : step_index_way(search, way))
			return true;
	return false;
}

/* The way that has found the row, or -1. */
static int
run_race(RowSearch *search, int first)
{
	if (take_steps(search, first, SHORT_SEARCH))
		return first;
	while (search->ways[search->table_way].state != WAY_ENDED)
	{
		for (int way = 0; way <= search->table_way; way++)
			if (take_steps(search, way, way == first ? WINNER_STEPS : 1))
				return way;
	}
	return -1;
}

bool
apply_search_row(ApplyRel *rel, const WsTuple *tuple, const ApplyVersion *version, Snapshot snapshot)
{
	RowSearch	search = {
		.rel = rel,.tuple = tuple,.version = version,.snapshot = snapshot,.habit = apply_hints_habit(rel->relid),
		.may_hint = rel->is_heap && rel->nsent == rel->ncolumns,.table_way = rel->info->ri_NumIndices
	};
	int			winner;

	rel->habit = search.habit;
	search.habit->was_searched = true;

	/* An earlier search may have passed this row, and saves us the race. */
	if (search.may_hint && search.habit->has_hints && search_hints(&search))
		return true;
	ResetPerTupleExprContext(rel->estate);
	search.ways = palloc0_array(Way, search.table_way + 1);
	winner = run_race(&search, Min(search.habit->winner, search.table_way));
	if (winner < 0)
		return fetch_last_resort(&search);

	/* The next search in this table begins with the same way, and at the same place. */
	search.habit->winner = winner;
	search.habit->found_in = ItemPointerGetBlockNumber(&rel->found_slot->tts_tid);
	if (winner == search.table_way)
		return true;
	end_table_scan(rel);
	if (index_way_leaves_hints(&search, winner))
		read_index_ahead(&search, winner);
	search.habit->long_searches += search.ways[winner].steps > SHORT_SEARCH;
	return true;
}
