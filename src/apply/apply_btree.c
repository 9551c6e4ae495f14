/*-------------------------------------------------------------------------
 *
 * apply_btree.c
 *		Adding a run of ascending keys to one B-tree leaf page.
 *
 * PostgreSQL has no counterpart of table_multi_insert() for indexes. Each key
 * costs a descent, a binary search and a WAL record, which is most of the work
 * of applying a bulk insert. But keys from sequences and clocks arrive in
 * order, and belong next to each other. We add such a run under one page lock,
 * with one generic WAL record.
 *
 * Only the simplest case is handled here: the tuple is small, has no nulls,
 * fits into the page, and sorts strictly between its neighbors. Page splits,
 * posting lists, deletion and duplicates in a unique index all end the run,
 * and are left to index_insert().
 *
 * Locking follows _bt_doinsert(). In a unique index we search without the heap
 * TID, and so lock the first page that the key could be on. If the key differs
 * from both neighbors there, the index has no duplicate of it, and a concurrent
 * inserter of that key will find ours.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/generic_xlog.h"
#include "access/nbtree.h"
#include "storage/predicate.h"

#include "compat.h"
#include "apply/apply_map.h"

/* Values of this size are not compressed, and are far below BTMaxItemSize. */
#define MAX_DATA_SIZE	(BLCKSZ / 32)

/*
 * Form the row's index tuple, or return NULL if it is not a simple one. This
 * reads no TOAST table, so the caller may hold a buffer lock.
 */
static IndexTuple
btree_form_tuple(Relation index, TupleTableSlot *row, Datum *values)
{
	TupleDesc	desc = RelationGetDescr(index);
	bool		isnull[INDEX_MAX_KEYS];
	IndexTuple	tuple;

	for (int i = 0; i < desc->natts; i++)
	{
		values[i] = slot_getattr(row, index->rd_index->indkey.values[i], &isnull[i]);
		if (isnull[i] || (TupleDescAttr(desc, i)->attlen == -1 && VARATT_IS_EXTERNAL(DatumGetPointer(values[i]))))
			return NULL;
	}
	if (heap_compute_data_size(desc, values, isnull) > MAX_DATA_SIZE)
		return NULL;
	tuple = index_form_tuple(desc, values, isnull);
	tuple->t_tid = row->tts_tid;
	return tuple;
}

/* Does the key sort before the item at this offset, or before the next page? */
static bool
btree_key_precedes(Relation index, BTScanInsert key, Page page, OffsetNumber offset)
{
	if (offset <= PageGetMaxOffsetNumber(page))
		return _bt_compare(index, key, page, offset) < 0;
	return P_RIGHTMOST(BTPageGetOpaque(page)) || _bt_compare(index, key, page, P_HIKEY) < 0;
}

int
apply_btree_insert_run(Relation index, Relation heap, TupleTableSlot **rows, int nrows)
{
	Datum		values[INDEX_MAX_KEYS];
	IndexTuple	tuple = btree_form_tuple(index, rows[0], values);
	BTInsertStateData search = {.itup = tuple};
	BTScanInsert key;
	GenericXLogState *xlog;
	OffsetNumber offset;
	Page		page;
	int			done = 0;

	if (tuple == NULL)
		return 0;
	key = search.itup_key = _bt_mkscankey(index, tuple);
	if (!key->heapkeyspace)		/* built before PostgreSQL 12 */
		return 0;
	if (index->rd_index->indisunique)
		key->scantid = NULL;
	_bt_freestack(compat_bt_search_for_insert(index, heap, key, &search.buf));
	CheckForSerializableConflictIn(index, NULL, BufferGetBlockNumber(search.buf));
	offset = _bt_binsrch_insert(index, &search);

	/* This is a copy of the page, so an error leaves the index unchanged. */
	xlog = GenericXLogStart(index);
	page = GenericXLogRegisterBuffer(xlog, search.buf, 0);
	while (PageGetFreeSpace(page) >= MAXALIGN(IndexTupleSize(tuple)) && btree_key_precedes(index, key, page, offset))
	{
		if (PageAddItem(page, (Item) tuple, IndexTupleSize(tuple), offset, false, false) == InvalidOffsetNumber)
			elog(ERROR, "failed to add new item to index \"%s\"", RelationGetRelationName(index));
		pfree(tuple);
		if (++done == nrows || (tuple = btree_form_tuple(index, rows[done], values)) == NULL)
			break;
		for (int i = 0; i < key->keysz; i++)
			key->scankeys[i].sk_argument = values[i];
		if (key->scantid != NULL)
			key->scantid = &tuple->t_tid;
		if (_bt_compare(index, key, page, offset++) <= 0)
			break;
	}
	if (done > 0)
		GenericXLogFinish(xlog);
	else
		GenericXLogAbort(xlog);
	_bt_relbuf(index, search.buf);
	return done;
}
