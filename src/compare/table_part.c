/*-------------------------------------------------------------------------
 *
 * table_part.c
 *		See table_part.h.
 *
 * An ordinary index scan would pass the whole table through shared buffers, and push the
 * application's pages out. So we first collect the range's TIDs, and then read their pages in
 * physical order through a small ring of buffers, as a sequential scan of a large table does.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/nbtree.h"
#include "access/tableam.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "compare/table_digest.h"
#include "compare/table_part.h"
#include "rows/keys.h"

#define FIRST_TIDS	1024

/* A scan of the index alone, which also meets the entries of dead rows. */
typedef struct KeyWalk
{
	Relation	index;
	int			nkeys;
	IndexScanDesc scan;
} KeyWalk;

struct PartScan
{
	Relation	rel;
	IndexFetchTableData *fetch;
	ItemPointerData *tids;		/* sorted */
	Size		ntids;
	Size		next;
	Buffer		buffer;			/* of the last TID, or InvalidBuffer */
};

char *
part_key(Relation rel)
{
	Oid			index_oid = digest_range_index(rel);
	Relation	index;
	StringInfoData names;
	bool		is_usable;

	if (!OidIsValid(index_oid))
		return NULL;
	index = index_open(index_oid, AccessShareLock);
	is_usable = index->rd_index->indisvalid;
	initStringInfo(&names);
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(rel), index->rd_index->indkey.values[i] - 1);

		/* Bounds are taken from the index, so it must ascend, and store the column's own type. */
		is_usable &= (index->rd_indoption[i] & INDOPTION_DESC) == 0 &&
			TupleDescAttr(RelationGetDescr(index), i)->atttypid == column->atttypid;

		/* A regclass sorts by its OID, which differs between members. */
		is_usable &= !keys_names_objects(column->atttypid);
		appendStringInfo(&names, "%s%s", i > 0 ? ", " : "", NameStr(column->attname));
	}
	index_close(index, AccessShareLock);
	return is_usable ? names.data : NULL;
}

/* A domain is read as its base type, since a stored key may violate a constraint that is NOT VALID. */
Datum
part_read_value(Form_pg_attribute column, Datum text_form)
{
	int32		typmod = column->atttypmod;
	Oid			type = getBaseTypeAndTypmod(column->atttypid, &typmod);
	Oid			input;
	Oid			ioparam;

	getTypeInputInfo(type, &input, &ioparam);
	return OidInputFunctionCall(input, TextDatumGetCString(text_form), ioparam, typmod);
}

Datum *
part_split_key(const char *key, int nkeys)
{
	Datum		array = OidInputFunctionCall(F_ARRAY_IN, pstrdup(key), TEXTOID, -1);
	Datum	   *values;
	int			nvalues;

	deconstruct_array(DatumGetArrayTypeP(array), TEXTOID, -1, false, TYPALIGN_INT, &values, NULL, &nvalues);
	if (nvalues != nkeys)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("bound of a key range has %d columns instead of %d", nvalues, nkeys)));
	return values;
}

static Datum *
read_key(const KeyWalk *walk, const char *key)
{
	Datum	   *values = part_split_key(key, walk->nkeys);

	for (int i = 0; i < walk->nkeys; i++)
		values[i] = part_read_value(TupleDescAttr(RelationGetDescr(walk->index), i), values[i]);
	return values;
}

/* The scan key for "(a, b) >= (values)". A B-tree takes a row comparison only for several columns. */
static ScanKey
make_start_key(const KeyWalk *walk, const Datum *values)
{
	Relation	index = walk->index;
	ScanKey		start = palloc0_object(ScanKeyData);
	ScanKey		members;

	if (walk->nkeys == 1)
	{
		Oid			type = index->rd_opcintype[0];
		Oid			at_least = get_opfamily_member(index->rd_opfamily[0], type, type, BTGreaterEqualStrategyNumber);

		ScanKeyEntryInitialize(start, 0, 1, BTGreaterEqualStrategyNumber, type, index->rd_indcollation[0],
							   get_opcode(at_least), values[0]);
		return start;
	}
	members = palloc0_array(ScanKeyData, walk->nkeys);
	for (int i = 0; i < walk->nkeys; i++)
	{
		AttrNumber	attnum = (AttrNumber) (i + 1);

		ScanKeyEntryInitialize(&members[i], SK_ROW_MEMBER | (attnum == walk->nkeys ? SK_ROW_END : 0), attnum,
							   BTGreaterEqualStrategyNumber, index->rd_opcintype[i], index->rd_indcollation[i],
							   index_getprocid(index, attnum, BTORDER_PROC), values[i]);
	}
	start->sk_flags = SK_ROW_HEADER;
	start->sk_attno = 1;
	start->sk_strategy = BTGreaterEqualStrategyNumber;
	start->sk_argument = PointerGetDatum(members);
	return start;
}

static void
walk_begin(KeyWalk *walk, Relation rel, const char *low)
{
	int			nstart = low != NULL ? 1 : 0;

	walk->index = index_open(digest_range_index(rel), AccessShareLock);
	walk->nkeys = IndexRelationGetNumberOfKeyAttributes(walk->index);
	walk->scan = compat_index_beginscan(rel, walk->index, GetActiveSnapshot(), nstart);
	walk->scan->xs_want_itup = true;
	index_rescan(walk->scan, low != NULL ? make_start_key(walk, read_key(walk, low)) : NULL, nstart, NULL, 0);
}

static bool
walk_next(const KeyWalk *walk)
{
	CHECK_FOR_INTERRUPTS();
	return index_getnext_tid(walk->scan, ForwardScanDirection) != NULL;
}

static void
walk_end(const KeyWalk *walk)
{
	index_endscan(walk->scan);
	index_close(walk->index, AccessShareLock);
}

/* The columns of a key are NOT NULL, but the entry of a dead row may be older than that constraint. */
static bool
walk_value(const KeyWalk *walk, int column, Datum *value)
{
	bool		isnull;

	*value = index_getattr(walk->scan->xs_itup, column + 1, walk->scan->xs_itupdesc, &isnull);
	return !isnull;
}

/* Is the current entry below (< 0), at or above this key? */
static int
walk_compare(const KeyWalk *walk, const Datum *key)
{
	int			order = 0;

	for (int i = 0; i < walk->nkeys && order == 0; i++)
	{
		Datum		value;

		if (!walk_value(walk, i, &value))
			return (walk->index->rd_indoption[i] & INDOPTION_NULLS_FIRST) != 0 ? -1 : 1;
		order = DatumGetInt32(FunctionCall2Coll(index_getprocinfo(walk->index, (AttrNumber) (i + 1), BTORDER_PROC),
												walk->index->rd_indcollation[i], value, key[i]));
	}
	return order;
}

/* NULL if the current entry has a null. */
static char *
walk_print_key(const KeyWalk *walk)
{
	Datum	   *texts = palloc_array(Datum, walk->nkeys);

	for (int i = 0; i < walk->nkeys; i++)
	{
		Datum		value;
		Oid			output;
		bool		is_varlena;

		if (!walk_value(walk, i, &value))
			return NULL;
		getTypeOutputInfo(TupleDescAttr(RelationGetDescr(walk->index), i)->atttypid, &output, &is_varlena);
		texts[i] = CStringGetTextDatum(OidOutputFunctionCall(output, value));
	}
	return OidOutputFunctionCall(F_ARRAY_OUT,
								 PointerGetDatum(construct_array(texts, walk->nkeys, TEXTOID, -1, false, TYPALIGN_INT)));
}

/*
 * Counts the entries of the index without visiting the table. Dead rows count too, which only makes
 * the range smaller.
 */
char *
part_find_end(Relation rel, const char *low, int rows)
{
	KeyWalk		walk;
	const Datum *first;
	char	   *end = NULL;

	walk_begin(&walk, rel, low);
	first = low != NULL ? read_key(&walk, low) : NULL;

	/*
	 * One key has many entries if its row is often updated. The end must lie above the first key,
	 * or the range would be empty and the pass would never get on.
	 */
	for (int64 seen = 0; end == NULL && walk_next(&walk); seen++)
		if (seen >= rows && (first == NULL || walk_compare(&walk, first) > 0))
			end = walk_print_key(&walk);
	walk_end(&walk);
	return end;
}

static int
compare_tids(const void *a, const void *b)
{
	return ItemPointerCompare((ItemPointer) a, (ItemPointer) b);
}

PartScan *
part_scan_begin(Relation rel, const TablePart *part)
{
	PartScan   *scan = palloc0_object(PartScan);
	Size		room = FIRST_TIDS;
	KeyWalk		walk;
	const Datum *high;

	scan->rel = rel;
	scan->tids = palloc_array(ItemPointerData, room);
	walk_begin(&walk, rel, part->low);
	high = part->high != NULL ? read_key(&walk, part->high) : NULL;

	/*
	 * We test the upper bound ourselves. With a row comparison as a scan key, the B-tree would go
	 * on until the first column has changed, which can be at the end of the table.
	 */
	while (walk_next(&walk) && (high == NULL || walk_compare(&walk, high) < 0))
	{
		if (scan->ntids == room)
		{
			room *= 2;
			scan->tids = repalloc(scan->tids, room * sizeof(ItemPointerData));
		}
		scan->tids[scan->ntids++] = walk.scan->xs_heaptid;
	}
	walk_end(&walk);

	/*
	 * We hold no pin on the index from here on, so VACUUM may give the TID of a dead row to a new
	 * row. That is harmless, because our snapshot does not see the new row.
	 */
	qsort(scan->tids, scan->ntids, sizeof(ItemPointerData), compare_tids);
	scan->fetch = table_index_fetch_begin(rel);
	return scan;
}

/* A new ring for each range would take new buffers each time, so the process keeps one. */
static BufferAccessStrategy
ring_of_buffers(void)
{
	static BufferAccessStrategy ring = NULL;

	if (ring == NULL)
	{
		MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);

		ring = GetAccessStrategy(BAS_BULKREAD);
		MemoryContextSwitchTo(old);
	}
	return ring;
}

/*
 * Reads the page through the ring, before table_index_fetch_tuple() reads it in the ordinary way. A
 * second pin of the same process does not raise the buffer's usage count. A raised count would take
 * the buffer off the ring.
 */
static void
pin_page(PartScan *scan, BlockNumber block)
{
	if (BufferIsValid(scan->buffer) && BufferGetBlockNumber(scan->buffer) == block)
		return;
	if (BufferIsValid(scan->buffer))
		ReleaseBuffer(scan->buffer);
	scan->buffer = ReadBufferExtended(scan->rel, MAIN_FORKNUM, block, RBM_NORMAL, ring_of_buffers());
}

bool
part_scan_next(PartScan *scan, TupleTableSlot *slot)
{
	while (scan->next < scan->ntids)
	{
		ItemPointer tid = &scan->tids[scan->next++];
		bool		call_again = false;

		CHECK_FOR_INTERRUPTS();
		pin_page(scan, ItemPointerGetBlockNumber(tid));
		if (table_index_fetch_tuple(scan->fetch, tid, GetActiveSnapshot(), slot, &call_again, NULL))
			return true;
	}
	return false;
}

void
part_scan_end(PartScan *scan)
{
	table_index_fetch_end(scan->fetch);
	if (BufferIsValid(scan->buffer))
		ReleaseBuffer(scan->buffer);
}
