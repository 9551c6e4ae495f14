/*-------------------------------------------------------------------------
 *
 * apply_find.c
 *		Finding the row that an UPDATE or DELETE record refers to.
 *
 * We search by the columns that were sent: the row's identity, or all columns
 * if the table has none. Any suitable local index can be used.
 *
 * The snapshot sees all earlier entries and the current entry's changes so
 * far. Two rows with the same key can be visible at once, because changes are
 * in command order rather than time order: a trigger that deletes a row to
 * make room for a new one runs in a later command than the INSERT that fired
 * it. The record therefore says whether its row was inserted by this entry,
 * and by which command. That cannot be resolved in a piece of a transaction
 * (rows/stream.c), so such a piece fails.
 *
 * Among rows that are equal in all columns, any will do.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/skey.h"
#include "access/stratnum.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_am.h"
#include "catalog/pg_index.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "apply/apply.h"
#include "compat.h"
#include "apply/apply_map.h"

/* ---------- comparing ---------- */

/*
 * Compare a sent value with the row's. Equal values may differ in memory if
 * one was parsed from text or assembled from parts.
 */
static bool
is_same_value(const ApplyColumn *column, Datum sent, Datum here)
{
	Oid			output;
	bool		varlena;

	if (datum_image_eq(sent, here, column->typbyval, column->typlen))
		return true;
	if (column->form == VALUE_IN_MEMORY)
		return (column->type == FLOAT4OID || column->type == FLOAT8OID) &&
			value_is_nan(sent, column->typlen) && value_is_nan(here, column->typlen);
	getTypeOutputInfo(column->type, &output, &varlena);
	return strcmp(OidOutputFunctionCall(output, sent), OidOutputFunctionCall(output, here)) == 0;
}

static bool
is_same_row(const ApplyRel *rel, const WsTuple *tuple, TupleTableSlot *row)
{
	slot_getallattrs(row);
	for (int i = 0; i < rel->ncolumns; i++)
	{
		const ApplyColumn *column = &rel->columns[i];
		int			at = column->attnum - 1;
		bool		isnull = rel->key_slot->tts_isnull[at];

		if (tuple->cols[i].kind == 'u')
			continue;
		if (isnull != row->tts_isnull[at])
			return false;
		if (!isnull && !is_same_value(column, rel->key_slot->tts_values[at], row->tts_values[at]))
			return false;
	}
	return true;
}

static bool
is_version(const TupleTableSlot *row, const ApplyVersion *version, CommandId *made_by)
{
	HeapTupleHeader header;
	bool		own;

	if (!TTS_IS_BUFFERTUPLE(row))
		return true;
	header = ((const BufferHeapTupleTableSlot *) row)->base.tuple->t_data;
	own = TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(header));
	if (own)
	{
		*made_by = HeapTupleHeaderGetCmin(header);
		own = *made_by >= version->entry;
	}
	if (own != version->own)
		return false;
	return !own || (*made_by >= version->first && *made_by < version->end);
}

/* ---------- by an index ---------- */

typedef struct Lookup
{
	Relation	index;
	int			nkeys;			/* leading columns that were sent */
	bool		exact;			/* no two rows have the same, and no other
								 * column was sent */
} Lookup;

static bool
was_sent(const ApplyRel *rel, const WsTuple *tuple, AttrNumber attnum)
{
	for (int i = 0; i < rel->ncolumns; i++)
		if (rel->columns[i].attnum == attnum)
			return tuple->cols[i].kind != 'u';
	return false;
}

static int
count_sent(const WsTuple *tuple)
{
	int			n = 0;

	for (uint32 i = 0; i < tuple->natts; i++)
		n += tuple->cols[i].kind != 'u' ? 1 : 0;
	return n;
}

static Lookup
choose_index(const ApplyRel *rel, const WsTuple *tuple)
{
	Lookup		best = {0};
	int			nsent = count_sent(tuple);

	for (int i = 0; i < rel->info->ri_NumIndices && !best.exact; i++)
	{
		Relation	index = rel->info->ri_IndexRelationDescs[i];
		Form_pg_index form = index->rd_index;
		int			n = 0;

		if (index->rd_rel->relam != BTREE_AM_OID || !form->indisvalid ||
			rel->info->ri_IndexRelationInfo[i]->ii_Predicate != NIL)
			continue;
		while (n < form->indnkeyatts && was_sent(rel, tuple, form->indkey.values[n]))
			n++;
		if (n <= best.nkeys && !(form->indisunique && n == form->indnkeyatts))
			continue;
		best.index = index;
		best.nkeys = n;
		best.exact = form->indisunique && n == form->indnkeyatts && n == nsent;
	}
	return best;
}

static void
make_scan_keys(const Lookup *lookup, TupleTableSlot *key, ScanKey keys)
{
	Relation	index = lookup->index;

	for (int i = 0; i < lookup->nkeys; i++)
	{
		int			at = index->rd_index->indkey.values[i] - 1;
		Oid			type = index->rd_opcintype[i];
		Oid			operator = get_opfamily_member(index->rd_opfamily[i], type, type,
												   BTEqualStrategyNumber);

		if (!OidIsValid(operator))
			elog(ERROR, "index \"%s\" cannot identify rows", RelationGetRelationName(index));
		ScanKeyEntryInitialize(&keys[i], key->tts_isnull[at] ? SK_ISNULL | SK_SEARCHNULL : 0,
							   i + 1, BTEqualStrategyNumber, type, index->rd_indcollation[i],
							   get_opcode(operator), key->tts_values[at]);
	}
}

/* Scans allocate as they go on, and outlive the record. */
static bool
next_by_index(ApplyRel *rel)
{
	MemoryContext old = MemoryContextSwitchTo(rel->estate->es_query_cxt);
	bool		found = index_getnext_slot(rel->index_scan, ForwardScanDirection, rel->found_slot);

	MemoryContextSwitchTo(old);
	return found;
}

static void
start_index_scan(ApplyRel *rel, const Lookup *lookup, Snapshot snapshot)
{
	ScanKeyData keys[INDEX_MAX_KEYS];
	MemoryContext old;

	make_scan_keys(lookup, rel->key_slot, keys);
	if (rel->index_scan && (rel->index_scan->indexRelation != lookup->index ||
							rel->index_scan->numberOfKeys != lookup->nkeys))
		apply_find_end(rel);
	old = MemoryContextSwitchTo(rel->estate->es_query_cxt);
	if (rel->index_scan == NULL)
		rel->index_scan = compat_index_beginscan(rel->rel, lookup->index, snapshot, lookup->nkeys);
	index_rescan(rel->index_scan, keys, lookup->nkeys, NULL, 0);
	MemoryContextSwitchTo(old);
}

static bool
find_by_index(ApplyRel *rel, const Lookup *lookup, const WsTuple *tuple,
			  const ApplyVersion *version, Snapshot snapshot)
{
	TupleTableSlot *row = rel->found_slot;
	ItemPointerData chosen;
	CommandId	chosen_by = InvalidCommandId;
	int			ncandidates = 0;

	start_index_scan(rel, lookup, snapshot);
	while (next_by_index(rel))
	{
		CommandId	made_by = InvalidCommandId;
		bool		meant;

		CHECK_FOR_INTERRUPTS();
		if (!lookup->exact)
		{
			if (is_same_row(rel, tuple, row))
				return true;
			continue;
		}
		if (version->unknown && ncandidates > 0)
			ereport(ERROR,
					(errcode(ERRCODE_TRANSACTION_ROLLBACK),
					 errmsg("key of table \"%s\" is ambiguous without the rest of the transaction",
							RelationGetRelationName(rel->rel))));
		meant = !version->unknown && is_version(row, version, &made_by);
		if (meant && !version->own)
			return true;

		/*
		 * the first of one command's rows went first; a rewritten table has
		 * none of it
		 */
		if (ncandidates++ == 0 || (meant && made_by < chosen_by))
		{
			chosen = row->tts_tid;
			chosen_by = meant ? made_by : InvalidCommandId;
		}
	}
	return ncandidates > 0 &&
		table_tuple_fetch_row_version(rel->rel, &chosen, snapshot, row);
}

/*
 * Rows that one statement changes are often neighbors here, as they were at
 * the origin. Once two were, we try the next line pointer before the index. The
 * key is unique among the rows of earlier entries, so a match is the row.
 */
static bool
find_by_unique_key(ApplyRel *rel, const Lookup *lookup, const WsTuple *tuple,
				   const ApplyVersion *version, Snapshot snapshot)
{
	TupleTableSlot *row = rel->found_slot;
	CommandId	made_by;

	if (!(rel->in_sequence && table_tuple_fetch_row_version(rel->rel, &rel->successor, snapshot, row) &&
		  is_same_row(rel, tuple, row) && is_version(row, version, &made_by)) &&
		!find_by_index(rel, lookup, tuple, version, snapshot))
		return false;
	rel->in_sequence = ItemPointerIsValid(&rel->successor) && ItemPointerEquals(&row->tts_tid, &rel->successor);
	ItemPointerSet(&rel->successor, ItemPointerGetBlockNumber(&row->tts_tid),
				   OffsetNumberNext(ItemPointerGetOffsetNumber(&row->tts_tid)));
	return true;
}

/* ---------- without one ---------- */

/*
 * Rows changed by one statement are usually in the same physical order as at
 * the origin, so the scan resumes at the last match and wraps around once.
 */
static bool
next_by_scan(ApplyRel *rel, Snapshot snapshot)
{
	MemoryContext old = MemoryContextSwitchTo(rel->estate->es_query_cxt);
	bool		found;

	if (rel->scan == NULL)
		rel->scan = table_beginscan_strat(rel->rel, snapshot, 0, NULL, true, false);
	found = table_scan_getnextslot(rel->scan, ForwardScanDirection, rel->found_slot);
	MemoryContextSwitchTo(old);
	return found;
}

static bool
find_by_scan(ApplyRel *rel, const WsTuple *tuple, Snapshot snapshot)
{
	bool		whole = rel->scan == NULL;

	for (;;)
	{
		while (next_by_scan(rel, snapshot))
		{
			CHECK_FOR_INTERRUPTS();

			/*
			 * Recheck visibility: the scan checks a page at a time, before
			 * our changes.
			 */
			if (is_same_row(rel, tuple, rel->found_slot) &&
				table_tuple_satisfies_snapshot(rel->rel, rel->found_slot, snapshot))
				return true;
		}
		table_endscan(rel->scan);
		rel->scan = NULL;
		if (whole)
			return false;
		whole = true;
	}
}

/* ---------- entry points ---------- */

bool
apply_find_row(ApplyRel *rel, const WsTuple *tuple, const ApplyVersion *version, Snapshot snapshot)
{
	Lookup		lookup;

	apply_map_key(rel, tuple, rel->key_slot);
	lookup = choose_index(rel, tuple);
	if (lookup.exact && !version->own && !version->unknown && rel->rel->rd_tableam == GetHeapamTableAmRoutine())
		return find_by_unique_key(rel, &lookup, tuple, version, snapshot);
	if (lookup.nkeys > 0)
		return find_by_index(rel, &lookup, tuple, version, snapshot);
	return find_by_scan(rel, tuple, snapshot);
}
