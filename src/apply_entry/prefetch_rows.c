/*-------------------------------------------------------------------------
 *
 * prefetch_rows.c
 *		Finding and requesting the pages that some row changes will need.
 *
 * WAL names its pages, but the log has only values, and each page on the way to
 * a row tells which page comes next. So we run many searches at once. A search
 * proceeds until it needs a page that is not in shared buffers, requests that
 * page with PrefetchBuffer(), and joins a queue. When it comes to the front, the
 * kernel has had the time to read its page together with those of the others.
 * The last page of a search is only requested; applying will read it.
 *
 *	INSERT	the leaf of each index
 *	DELETE	the leaf of the key's index, then the row's page
 *	UPDATE	as DELETE; then as INSERT, unless the old row shows that the update
 *			will be HOT
 *
 * We must wait for no lock and run no user's code, so this file shares nothing
 * with rows/store/apply_map.c. It skips a relation whose lock is not free. It
 * uses only the labels of enums and the values that the log has in their
 * in-memory form, which need no user's input function, and only B-trees with
 * PostgreSQL's own comparison functions. It evaluates no predicate, and takes a
 * partial index to include every row.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/tableam.h"
#include "catalog/pg_index.h"
#include "miscadmin.h"
#include "optimizer/optimizer.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "apply_entry/prefetch.h"
#include "compat.h"
#include "pg/btree_pages.h"
#include "pg/unfolded_index.h"
#include "rows/packed_value.h"

/* A key has an index entry for each version of its row that was not a HOT update. */
#define MAX_VERSIONS	4

/* A key column of an index. */
typedef struct PrefetchKey
{
	AttrNumber	attnum;			/* in the table */
	const FuncExpr *function;	/* is applied to the value; mostly NULL */
} PrefetchKey;

typedef struct PrefetchIndex
{
	Relation	rel;
	BtreePage	root;
	bool		identifies_rows;
	PrefetchKey keys[FLEXIBLE_ARRAY_MEMBER];
} PrefetchIndex;

typedef struct PrefetchTable
{
	Oid			relid;
	Relation	rel;
	uint32		ncolumns;		/* of its rows in the log */
	int		   *positions;		/* of each attribute among those columns */
	List	   *indexes;		/* PrefetchIndex; only those that we can search */
	Bitmapset  *indexed;		/* the attributes of all indexes, as pull_varattnos() numbers them */
} PrefetchTable;

typedef struct PrefetchSearch
{
	const PrefetchTable *table;
	BtreeSearch btree;
	const WsColumn *new_row;	/* of an UPDATE that may need other leaves */
	int			nversions;		/* not 0: the search has left the index */
	ItemPointerData versions[MAX_VERSIONS];
} PrefetchSearch;

struct PrefetchRows
{
	List	   *tables;			/* PrefetchTable */
	List	   *queue;			/* PrefetchSearch; their next pages are requested */
	int			nlocks;
	uint64		npages;
};

/* ---------- relations ---------- */

/* Returns NULL if the relation is locked or gone. */
static Relation
open_without_waiting(PrefetchRows *rows, Oid relid)
{
	if (!OidIsValid(relid) || !ConditionalLockRelationOid(relid, AccessShareLock))
		return NULL;
	rows->nlocks++;
	return try_relation_open(relid, NoLock);
}

/*
 * Keys that ignore case are common, and lower() and upper() are known to be
 * harmless. Other built-in functions can take any time, or call users' code.
 */
static bool
describe_expression(const Node *expression, PrefetchKey *key)
{
	const FuncExpr *call = (const FuncExpr *) expression;
	const Node *argument;

	if (!IsA(expression, FuncExpr) || (call->funcid != F_LOWER_TEXT && call->funcid != F_UPPER_TEXT))
		return false;
	argument = linitial(call->args);
	while (IsA(argument, RelabelType))
		argument = (const Node *) ((const RelabelType *) argument)->arg;
	if (!IsA(argument, Var))
		return false;
	key->attnum = ((const Var *) argument)->varattno;
	key->function = call;
	return key->attnum > 0;
}

static void
add_index(PrefetchTable *table, Relation rel)
{
	int			nkeys = IndexRelationGetNumberOfKeyAttributes(rel);
	const int16 *attnums = rel->rd_index->indkey.values;
	PrefetchIndex *index = palloc0(offsetof(PrefetchIndex, keys) + nkeys * sizeof(PrefetchKey));
	List	   *expressions = unfolded_index_node(rel->rd_indextuple, Anum_pg_index_indexprs);
	List	   *predicate = unfolded_index_node(rel->rd_indextuple, Anum_pg_index_indpred);
	int			nexpressions = 0;

	pull_varattnos((Node *) expressions, 1, &table->indexed);
	pull_varattnos((Node *) predicate, 1, &table->indexed);
	for (int i = 0; i < IndexRelationGetNumberOfAttributes(rel); i++)
		table->indexed = bms_add_member(table->indexed, attnums[i] - FirstLowInvalidHeapAttributeNumber);
	if (!btree_has_built_in_order(rel))
		return;
	for (int i = 0; i < nkeys; i++)
	{
		index->keys[i].attnum = attnums[i];
		if (attnums[i] == 0 && !describe_expression(list_nth(expressions, nexpressions++), &index->keys[i]))
			return;
	}
	index->rel = rel;
	index->identifies_rows = rel->rd_index->indisunique && predicate == NIL;
	if (btree_find_root(rel, &index->root))
		table->indexes = lappend(table->indexes, index);
}

/* The log has the root's columns without the dropped ones. A partition may have them in another order. */
static void
map_columns(PrefetchTable *table, Relation root)
{
	TupleDesc	desc = RelationGetDescr(root);
	const AttrMap *map = root != table->rel ? compat_build_attrmap_by_name(RelationGetDescr(table->rel), desc) : NULL;

	table->positions = palloc0_array(int, RelationGetNumberOfAttributes(table->rel));
	for (int i = 0; i < desc->natts; i++)
	{
		if (!TupleDescAttr(desc, i)->attisdropped)
			table->positions[map ? map->attnums[i] - 1 : i] = (int) table->ncolumns++;
	}
}

/* A table that we cannot use gets no indexes. */
static PrefetchTable *
open_table(PrefetchRows *rows, Oid relid, Oid root_id)
{
	PrefetchTable *table = palloc0_object(PrefetchTable);
	Relation	root = open_without_waiting(rows, root_id);
	List	   *index_ids;

	table->relid = relid;
	table->rel = relid == root_id || root == NULL ? root : open_without_waiting(rows, relid);
	if (table->rel == NULL || table->rel->rd_tableam != GetHeapamTableAmRoutine())
		return table;
	map_columns(table, root);
	index_ids = RelationGetIndexList(table->rel);
	foreach_oid(index_id, index_ids)
	{
		Relation	index = open_without_waiting(rows, index_id);

		if (index != NULL && index->rd_index->indisready)
			add_index(table, index);
	}
	return table;
}

/* Returns NULL rather than take more locks than one transaction may expect. */
static const PrefetchTable *
find_table(PrefetchRows *rows, Oid relid, Oid root_id)
{
	foreach_ptr(const PrefetchTable, table, rows->tables)
	{
		if (table->relid == relid)
			return table;
	}
	if (rows->nlocks >= max_locks_per_xact)
		return NULL;
	rows->tables = lappend(rows->tables, open_table(rows, relid, root_id));
	return llast(rows->tables);
}

/* ---------- values ---------- */

/* Takes an unchanged value from old_row, if there is one. Returns false if we cannot have the value. */
static bool
column_value(const PrefetchTable *table, const WsColumn *row, TupleTableSlot *old_row, AttrNumber attnum,
			 Datum *value, bool *isnull)
{
	Form_pg_attribute att = TupleDescAttr(RelationGetDescr(table->rel), attnum - 1);
	const WsColumn *column = &row[table->positions[attnum - 1]];

	*isnull = column->kind == 'n';
	if (*isnull)
		return true;
	if (column->kind == 't' && type_is_enum(getBaseType(att->atttypid)))
	{
		*value = DirectFunctionCall2(enum_in, CStringGetDatum(pnstrdup((const char *) column->data, column->len)),
									 ObjectIdGetDatum(getBaseType(att->atttypid)));
		return true;
	}
	if (value_form(att->atttypid) != VALUE_IN_MEMORY)
		return false;
	if (column->kind == 'u' && old_row != NULL)
	{
		/* The search outlasts the pin on the old row's page. */
		*value = slot_getattr(old_row, attnum, isnull);
		if (!*isnull)
			*value = datumCopy(*value, att->attbyval, att->attlen);
		return true;
	}
	if (column->kind != 'b' || (att->attlen > 0 && column->len != (uint32) att->attlen))
		return false;
	*value = value_from_bytes(column->data, column->len, att->attlen, att->attbyval);
	return true;
}

/* A value that we cannot have counts as unchanged, since a needless request costs the disk a read. */
static bool
changes_indexed_column(const PrefetchTable *table, const WsColumn *new_row, TupleTableSlot *old_row)
{
	for (int member = -1; (member = bms_next_member(table->indexed, member)) >= 0;)
	{
		AttrNumber	attnum = (AttrNumber) (member + FirstLowInvalidHeapAttributeNumber);
		Form_pg_attribute att;
		Datum		value;
		Datum		old_value;
		bool		isnull;
		bool		was_null;

		if (attnum <= 0 || !column_value(table, new_row, NULL, attnum, &value, &isnull))
			continue;
		att = TupleDescAttr(RelationGetDescr(table->rel), attnum - 1);
		old_value = slot_getattr(old_row, attnum, &was_null);
		if (isnull != was_null || (!isnull && !datum_image_eq(value, old_value, att->attbyval, att->attlen)))
			return true;
	}
	return false;
}

/* ---------- searches ---------- */

/* Returns true if the page is in shared buffers. */
static bool
request_page(PrefetchRows *rows, Relation rel, BlockNumber block)
{
	PrefetchBufferResult result = PrefetchBuffer(rel, MAIN_FORKNUM, block);

	rows->npages += result.initiated_io;
	return BufferIsValid(result.recent_buffer);
}

/* Returns NULL if we cannot have all values of the key. */
static PrefetchSearch *
make_search(const PrefetchTable *table, const PrefetchIndex *index, const WsColumn *row, TupleTableSlot *old_row)
{
	int			nkeys = IndexRelationGetNumberOfKeyAttributes(index->rel);
	PrefetchSearch *search = palloc0_object(PrefetchSearch);
	BtreeSearch *btree = &search->btree;

	search->table = table;
	btree->index = index->rel;
	btree->next = index->root;
	btree->values = palloc0_array(Datum, nkeys);
	btree->isnull = palloc_array(bool, nkeys);
	for (int i = 0; i < nkeys; i++)
	{
		const FuncExpr *function = index->keys[i].function;

		if (!column_value(table, row, old_row, index->keys[i].attnum, &btree->values[i], &btree->isnull[i]))
			return NULL;
		if (function != NULL && !btree->isnull[i])
			btree->values[i] = OidFunctionCall1Coll(function->funcid, function->inputcollid, btree->values[i]);
	}
	return search;
}

/* Reads the search's next page of the index. Returns true if another page of the index follows. */
static bool
read_index_page(PrefetchRows *rows, PrefetchSearch *search)
{
	if (search->btree.next.level > 0)
		return btree_descend(&search->btree);
	search->nversions = btree_read_leaf(&search->btree, search->versions, MAX_VERSIONS);
	for (int i = 0; i < search->nversions; i++)
		(void) request_page(rows, search->table->rel, ItemPointerGetBlockNumber(&search->versions[i]));
	if (search->nversions > 0 && search->new_row != NULL)
		rows->queue = lappend(rows->queue, search);
	return false;
}

/* Goes down the index as far as its pages are in shared buffers. */
static void
descend(PrefetchRows *rows, PrefetchSearch *search)
{
	const BtreeSearch *btree = &search->btree;

	do
	{
		bool		is_cached = request_page(rows, btree->index, btree->next.block);

		if (btree->is_insertion && btree->next.level == 0)
			return;
		if (!is_cached)
		{
			rows->queue = lappend(rows->queue, search);
			return;
		}
	} while (read_index_page(rows, search));
}

static void
search_new_entries(PrefetchRows *rows, const PrefetchTable *table, const WsColumn *new_row, TupleTableSlot *old_row)
{
	foreach_ptr(PrefetchIndex, index, table->indexes)
	{
		PrefetchSearch *search = make_search(table, index, new_row, old_row);

		if (search == NULL)
			continue;

		/* The check of uniqueness may visit the row's old versions, so we look these up as well. */
		search->btree.is_insertion = old_row == NULL || !search->btree.index->rd_index->indisunique;
		descend(rows, search);
	}
}

static void
search_old_row(PrefetchRows *rows, const PrefetchTable *table, const WsRecord *row)
{
	Size		size = table->ncolumns * sizeof(WsColumn);

	foreach_ptr(const PrefetchIndex, index, table->indexes)
	{
		PrefetchSearch *search = index->identifies_rows ? make_search(table, index, row->old_tuple.cols, NULL) : NULL;
		int			key = table->positions[index->keys[0].attnum - 1];

		if (search == NULL)
			continue;

		/*
		 * With one index and the same key, a new entry goes to the leaf that
		 * this search reads. The log has the bytes of such a key only once.
		 */
		if (row->type == 'U' &&
			(list_length(table->indexes) > 1 || row->old_tuple.cols[key].data != row->new_tuple.cols[key].data))
			search->new_row = memcpy(palloc(size), row->new_tuple.cols, size);
		descend(rows, search);
		return;
	}
}

/* Would another version of this size fit on the row's page? */
static bool
has_room_beside(TupleTableSlot *row)
{
	const BufferHeapTupleTableSlot *slot = (const BufferHeapTupleTableSlot *) row;
	Size		room;

	LockBuffer(slot->buffer, BUFFER_LOCK_SHARE);
	room = PageGetHeapFreeSpace(BufferGetPage(slot->buffer));
	LockBuffer(slot->buffer, BUFFER_LOCK_UNLOCK);
	return room >= MAXALIGN(slot->base.tuple->t_len);
}

/* Reads the old row of an UPDATE, to see whether the new version will need index entries. */
static void
read_old_row(PrefetchRows *rows, PrefetchSearch *search)
{
	const PrefetchTable *table = search->table;
	IndexFetchTableData *fetch = table_index_fetch_begin(table->rel);
	TupleTableSlot *old_row = table_slot_create(table->rel, NULL);
	bool		found = false;

	for (int i = 0; i < search->nversions && !found; i++)
	{
		bool		call_again = false;

		found = table_index_fetch_tuple(fetch, &search->versions[i], SnapshotSelf, old_row, &call_again, NULL);
	}
	if (found && (!has_room_beside(old_row) || changes_indexed_column(table, search->new_row, old_row)))
		search_new_entries(rows, table, search->new_row, old_row);
	ExecDropSingleTupleTableSlot(old_row);
	table_index_fetch_end(fetch);
}

/* ---------- entry points ---------- */

PrefetchRows *
prefetch_rows_begin(void)
{
	return palloc0_object(PrefetchRows);
}

bool
prefetch_rows_add(PrefetchRows *rows, const WsRecord *row, Oid relid, Oid root_id)
{
	const PrefetchTable *table = find_table(rows, relid, root_id);

	if (table == NULL)
		return false;
	if ((row->type != 'I' && row->old_tuple.natts != table->ncolumns) ||
		(row->type != 'D' && row->new_tuple.natts != table->ncolumns))
		return true;
	if (row->type == 'I')
		search_new_entries(rows, table, row->new_tuple.cols, NULL);
	else
		search_old_row(rows, table, row);
	return true;
}

void
prefetch_rows_finish(PrefetchRows *rows)
{
	/* The queue grows while we go through it. */
	for (int i = 0; i < list_length(rows->queue); i++)
	{
		PrefetchSearch *search = list_nth(rows->queue, i);

		CHECK_FOR_INTERRUPTS();
		if (search->nversions > 0)
			read_old_row(rows, search);
		else if (read_index_page(rows, search))
			descend(rows, search);
	}
}

uint64
prefetch_rows_requested(const PrefetchRows *rows)
{
	return rows->npages;
}
