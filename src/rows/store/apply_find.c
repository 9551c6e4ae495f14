/*-------------------------------------------------------------------------
 *
 * apply_find.c
 *		Finding the row that an UPDATE or DELETE record refers to.
 *
 * We search by the columns that were sent: the row's identity, or all columns
 * if the table has none. Where no unique index has just these columns,
 * apply_search.c takes over.
 *
 * The snapshot sees all earlier entries and the current entry's changes so
 * far. Two rows with the same key can be visible at once, because changes are
 * in command order rather than time order: a trigger that deletes a row to
 * make room for a new one runs in a later command than the INSERT that fired
 * it. The record therefore says whether its row was inserted by this entry,
 * and by which command. That cannot be resolved in a piece of a transaction
 * (rows/large/stream.c), so such a piece fails.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/skey.h"
#include "access/stratnum.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_am.h"
#include "catalog/pg_index.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "compat.h"
#include "rows/store/apply_map.h"

#define NEIGHBORS	12			/* line pointers that cost less than an index */
#define HOT_VERSIONS	4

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
	char	   *texts[2];
	bool		same;

	if (datum_image_eq(sent, here, column->typbyval, column->typlen))
		return true;
	if (column->form == VALUE_IN_MEMORY)
		return (column->type == FLOAT4OID || column->type == FLOAT8OID) &&
			value_is_nan(sent, column->typlen) && value_is_nan(here, column->typlen);
	getTypeOutputInfo(column->type, &output, &varlena);
	texts[0] = OidOutputFunctionCall(output, sent);
	texts[1] = OidOutputFunctionCall(output, here);
	same = strcmp(texts[0], texts[1]) == 0;
	pfree(texts[0]);
	pfree(texts[1]);
	return same;
}

/* Of those that were sent, the columns in that form or the others. A rewrite can leave anything in virtual ones. */
static inline bool
has_same_columns(const ApplyRel *rel, const WsTuple *tuple, TupleTableSlot *row, bool in_memory)
{
	for (int i = 0; i < rel->ncolumns; i++)
	{
		const ApplyColumn *column = &rel->columns[i];
		int			at = column->attnum - 1;
		bool		isnull;
		Datum		value;

		if (tuple->cols[i].kind == 'u' || (column->form == VALUE_IN_MEMORY) != in_memory ||
			TupleDescAttr(RelationGetDescr(rel->rel), at)->attgenerated == ATTRIBUTE_GENERATED_VIRTUAL)
			continue;
		value = slot_getattr(row, column->attnum, &isnull);
		if (isnull != rel->key_slot->tts_isnull[at] ||
			(!isnull && !is_same_value(column, rel->key_slot->tts_values[at], value)))
			return false;
	}
	return true;
}

/* Most rows differ, and should show it before an output function is called. */
bool
apply_find_is_row(const ApplyRel *rel, const WsTuple *tuple, TupleTableSlot *row)
{
	return has_same_columns(rel, tuple, row, true) && has_same_columns(rel, tuple, row, false);
}

bool
apply_find_is_version(const TupleTableSlot *row, const ApplyVersion *version, CommandId *made_by)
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

int
apply_find_sent_keys(const ApplyRel *rel, Relation index)
{
	const int16 *attnums = index->rd_index->indkey.values;
	int			n = 0;

	while (n < IndexRelationGetNumberOfKeyAttributes(index) && attnums[n] > 0 && rel->sent[attnums[n] - 1])
		n++;
	return n;
}

/* WITHOUT OVERLAPS: the index finds the rows that overlap a key, and perhaps more. */
static bool
is_temporal(Relation index)
{
	return index->rd_index->indisunique && index->rd_index->indisexclusion;
}

/* Scans allocate as they go on, and outlive the record. */
void
apply_find_start_probe(ApplyRel *rel, int i, int nkeys, const Datum *values, const bool *isnull, Snapshot snapshot)
{
	Relation	index = rel->info->ri_IndexRelationDescs[i];
	const IndexInfo *info = rel->info->ri_IndexRelationInfo[i];
	ApplyProbe *probe = &rel->probes[i];
	StrategyNumber equal = index->rd_rel->relam == HASH_AM_OID ? HTEqualStrategyNumber : BTEqualStrategyNumber;
	MemoryContext old = MemoryContextSwitchTo(rel->estate->es_query_cxt);

	if (probe->scan != NULL && probe->scan->numberOfKeys != nkeys)
	{
		index_endscan(probe->scan);
		probe->scan = NULL;
	}
	if (probe->scan == NULL)
		probe->scan = compat_index_beginscan(rel->rel, index, snapshot, nkeys);
	if (probe->keys == NULL)
		probe->keys = palloc0_array(ScanKeyData, IndexRelationGetNumberOfKeyAttributes(index));
	for (int k = 0; k < nkeys; k++)
	{
		if (probe->keys[k].sk_attno == 0 && is_temporal(index))
			ScanKeyEntryInitialize(&probe->keys[k], 0, k + 1, info->ii_ExclusionStrats[k], InvalidOid,
								   index->rd_indcollation[k], info->ii_ExclusionProcs[k], 0);
		else if (probe->keys[k].sk_attno == 0)
		{
			Oid			type = index->rd_opcintype[k];
			Oid			operator = get_opfamily_member(index->rd_opfamily[k], type, type, equal);

			if (!OidIsValid(operator))
				elog(ERROR, "index \"%s\" cannot identify rows", RelationGetRelationName(index));
			ScanKeyEntryInitialize(&probe->keys[k], 0, k + 1, equal, type, index->rd_indcollation[k], get_opcode(operator), 0);
		}
		probe->keys[k].sk_flags = isnull[k] ? SK_ISNULL | SK_SEARCHNULL : 0;
		probe->keys[k].sk_argument = values[k];
	}
	index_rescan(probe->scan, probe->keys, nkeys, NULL, 0);
	MemoryContextSwitchTo(old);
}

/*
 * The number of a unique index on just the columns that were sent, and their
 * values; or -1. Any number of rows may have a NULL.
 */
static int
identifying_index(const ApplyRel *rel, Datum *values, bool *isnull)
{
	for (int i = 0; i < rel->info->ri_NumIndices; i++)
	{
		Relation	index = rel->info->ri_IndexRelationDescs[i];
		Form_pg_index form = index->rd_index;
		bool		has_null = false;

		if (!form->indisunique || !form->indisvalid || (index->rd_rel->relam != BTREE_AM_OID && !is_temporal(index)) ||
			rel->info->ri_IndexRelationInfo[i]->ii_Predicate != NIL ||
			form->indnkeyatts != rel->nsent || apply_find_sent_keys(rel, index) != rel->nsent)
			continue;
		for (int k = 0; k < rel->nsent; k++)
		{
			values[k] = slot_getattr(rel->key_slot, form->indkey.values[k], &isnull[k]);
			has_null |= isnull[k];
		}
		if (!has_null)
			return i;
	}
	return -1;
}

/* Counts the entries of versions that are gone. */
static bool
next_by_index(ApplyRel *rel, IndexScanDesc scan, int *passed)
{
	MemoryContext old = MemoryContextSwitchTo(rel->estate->es_query_cxt);
	bool		found = false;

	while (!found && index_getnext_tid(scan, ForwardScanDirection) != NULL)
	{
		found = index_fetch_heap(scan, rel->found_slot);
		*passed += !found;
	}
	MemoryContextSwitchTo(old);
	return found;
}

static bool
find_by_index(ApplyRel *rel, IndexScanDesc scan, const WsTuple *tuple, const ApplyVersion *version, Snapshot snapshot)
{
	TupleTableSlot *row = rel->found_slot;
	ItemPointerData chosen;
	CommandId	chosen_by = InvalidCommandId;
	int			ncandidates = 0;
	int			passed = 0;

	while (next_by_index(rel, scan, &passed))
	{
		CommandId	made_by = InvalidCommandId;
		bool		meant;

		rel->found_is_hot = rel->is_heap && passed >= HOT_VERSIONS;
		CHECK_FOR_INTERRUPTS();
		if (is_temporal(scan->indexRelation) && !apply_find_is_row(rel, tuple, row))
			continue;
		if (version->unknown && ncandidates > 0)
			ereport(ERROR,
					(errcode(ERRCODE_TRANSACTION_ROLLBACK),
					 errmsg("key of table \"%s\" is ambiguous without the rest of the transaction",
							RelationGetRelationName(rel->rel))));
		meant = !version->unknown && apply_find_is_version(row, version, &made_by);
		if (meant && !version->own)
			return true;

		/*
		 * The first of one command's rows went first; a rewritten table has
		 * none of it. Only the entry's first duplicate can have the command
		 * id of the row before it.
		 */
		if (ncandidates++ == 0 ||
			(meant && (made_by < chosen_by || (made_by == chosen_by && apply_index_is_first_doubt(rel, &chosen)))))
		{
			chosen = row->tts_tid;
			chosen_by = meant ? made_by : InvalidCommandId;
		}
	}
	return ncandidates > 0 &&
		table_tuple_fetch_row_version(rel->rel, &chosen, snapshot, row);
}

/* ---------- beside the last one ---------- */

/* Tries some line pointers from `tid` on. heap_fetch() would look the page up for each of them. */
static bool
find_on_page(ApplyRel *rel, ItemPointerData tid, const WsTuple *tuple, const ApplyVersion *version,
			 Snapshot snapshot)
{
	HeapTuple	row = &((BufferHeapTupleTableSlot *) rel->found_slot)->base.tupdata;
	Buffer		buffer = ReadBuffer(rel->rel, ItemPointerGetBlockNumber(&tid));
	Page		page = BufferGetPage(buffer);
	CommandId	made_by;
	bool		found = false;

	for (int i = 0; i < NEIGHBORS && !found; i++, tid.ip_posid++)
	{
		ItemId		item = PageGetItemId(page, tid.ip_posid);

		LockBuffer(buffer, BUFFER_LOCK_SHARE);
		if (tid.ip_posid <= PageGetMaxOffsetNumber(page) && ItemIdIsNormal(item))
		{
			*row = (HeapTupleData) {
				.t_len = ItemIdGetLength(item),.t_self = tid,.t_tableOid = rel->relid
			};
			row->t_data = (HeapTupleHeader) PageGetItem(page, item);
			found = HeapTupleSatisfiesVisibility(row, snapshot, buffer);
		}
		LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
		found = found &&
			apply_find_is_row(rel, tuple, ExecStoreBufferHeapTuple(row, rel->found_slot, buffer)) &&
			apply_find_is_version(rel->found_slot, version, &made_by);
	}
	ReleaseBuffer(buffer);
	return found;
}

/*
 * Rows that one statement changes are often neighbors here, as they were at
 * the origin. Once two were, we try the next line pointers before the index. The
 * key is unique among the rows of earlier entries, so a match is the row.
 */
static bool
find_neighbor(ApplyRel *rel, const WsTuple *tuple, const ApplyVersion *version, Snapshot snapshot)
{
	const BlockNumber next_block = ItemPointerGetBlockNumber(&rel->found_last) + 1;
	ItemPointerData tid = rel->found_last;

	tid.ip_posid++;
	if (find_on_page(rel, tid, tuple, version, snapshot))
		return true;
	ItemPointerSet(&tid, next_block, FirstOffsetNumber);
	return apply_search_has_block(rel, next_block) &&
		find_on_page(rel, tid, tuple, version, snapshot);
}

static void
note_found(ApplyRel *rel, ItemPointer tid)
{
	const int64 blocks = (int64) ItemPointerGetBlockNumber(tid) -
		ItemPointerGetBlockNumberNoCheck(&rel->found_last);
	const int	distance = tid->ip_posid - (blocks == 0 ? rel->found_last.ip_posid : 0);

	rel->in_sequence = ItemPointerIsValid(&rel->found_last) && (blocks == 0 || blocks == 1) &&
		distance > 0 && distance <= NEIGHBORS;
	rel->found_last = *tid;
}

/*
 * While any snapshot of this member keeps the old versions of a hot row, such as
 * that of a read which waits for us, the index leads past all of them. The origin
 * may have had none. So the update of such a row leaves a hint to its new version.
 */
static bool
find_hot_row(ApplyRel *rel, const WsTuple *tuple, const ApplyVersion *version, Snapshot snapshot)
{
	CommandId	made_by;

	rel->found_is_hot = apply_search_by_hint(rel, tuple, snapshot) && apply_find_is_version(rel->found_slot, version, &made_by);
	return rel->found_is_hot;
}

/* ---------- entry points ---------- */

bool
apply_find_row(ApplyRel *rel, const WsTuple *tuple, const ApplyVersion *version, Snapshot snapshot)
{
	Datum		values[INDEX_MAX_KEYS] = {0};
	bool		isnull[INDEX_MAX_KEYS] = {0};
	int			index;

	apply_map_key(rel, tuple, rel->key_slot);
	index = identifying_index(rel, values, isnull);
	rel->found_is_hot = false;
	if (index < 0)
		return apply_search_row(rel, tuple, version, snapshot);
	if (version->own || !rel->is_heap ||
		!(find_hot_row(rel, tuple, version, snapshot) || (rel->in_sequence && find_neighbor(rel, tuple, version, snapshot))))
	{
		apply_find_start_probe(rel, index, rel->nsent, values, isnull, snapshot);
		if (!find_by_index(rel, rel->probes[index].scan, tuple, version, snapshot))
			return false;
	}
	note_found(rel, &rel->found_slot->tts_tid);
	return true;
}

void
apply_find_end(ApplyRel *rel)
{
	for (int i = 0; i < rel->info->ri_NumIndices; i++)
	{
		if (rel->probes[i].scan != NULL)
			index_endscan(rel->probes[i].scan);
		rel->probes[i].scan = NULL;
	}
	if (rel->scan != NULL)
		table_endscan(rel->scan);
	rel->scan = NULL;
}
