/*-------------------------------------------------------------------------
 *
 * apply_map.c
 *		Mapping tables and partitions named in the log to local relations.
 *
 * Open relations are cached until apply_map_close(), which is called before
 * each statement from the log and at end of transaction. We need not process
 * invalidations, since our locks keep the definitions stable until then.
 *
 * Values are stored as the origin stored them. The origin has checked domain
 * constraints, which may be NOT VALID or time-dependent.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/partition.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "lib/backend_util.h"
#include "rows/store/apply.h"
#include "compat.h"
#include "rows/store/apply_map.h"
#include "node/apply_conflict.h"
#include "lib/bytes.h"
#include "lib/unreadable.h"
#include "rows/tables.h"
#include "lib/user_code.h"

#define FEW_RELS	16			/* a hash table would cost more than it saves */

/* A partition that the entry has named. */
typedef struct Leaf
{
	uint32		number;			/* hash key */
	Oid			relid;
	ApplyRel   *rel;			/* NULL until it is used, and after
								 * apply_map_close() */
} Leaf;

typedef struct OpenRel
{
	Oid			relid;			/* hash key */
	ApplyRel   *rel;
} OpenRel;

static MemoryContext map_context = NULL;	/* child of TopTransactionContext */
static List *open_rels = NIL;
static HTAB *open_by_oid = NULL;	/* those beyond the first FEW_RELS */
static ApplyRel *recent = NULL; /* the most recent lookup */
static uint32 recent_leaf = 0;
static HTAB *leaves = NULL;		/* of the entry; child of TopMemoryContext */

/* ---------- columns ---------- */

/* Live columns in the order of the root, which is the log's. */
static void
describe_columns(ApplyRel *r, Relation root)
{
	TupleDesc	desc = RelationGetDescr(root);
	AttrMap    *map = r->is_leaf ? compat_build_attrmap_by_name(RelationGetDescr(r->rel), desc) : NULL;

	r->columns = palloc0_array(ApplyColumn, Max(desc->natts, 1));
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(desc, i);
		ApplyColumn *column;

		if (att->attisdropped)
			continue;
		column = &r->columns[r->ncolumns++];
		column->attnum = map ? map->attnums[i] : att->attnum;
		column->typlen = att->attlen;
		column->typbyval = att->attbyval;
		column->typmod = att->atttypmod;
		column->type = att->atttypid < FirstGenbkiObjectId ? att->atttypid : getBaseTypeAndTypmod(att->atttypid, &column->typmod);
		column->form = value_form(column->type);
	}
	if (map)
		free_attrmap(map);
}

/* ---------- open and close ---------- */

static void
open_indexes(ApplyRel *r)
{
	r->estate = CreateExecutorState();
	r->info = makeNode(ResultRelInfo);
	r->info->ri_RelationDesc = r->rel;	/* as CatalogOpenIndexes(): no copy of the triggers */
	apply_index_open(r);
}

static Relation
open_table(Oid relid)
{
	Relation	rel = try_table_open(relid, RowExclusiveLock);

	if (rel == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("replicated table with OID %u does not exist on this member", relid)));
	if (!RELKIND_HAS_TABLE_AM(rel->rd_rel->relkind))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("\"%s\" has no storage, so rows from the log cannot be applied to it",
						RelationGetRelationName(rel))));
	return rel;
}

static ApplyRel *
find_open(Oid relid)
{
	const OpenRel *found;

	for (int i = 0; i < Min(list_length(open_rels), FEW_RELS); i++)
		if (((ApplyRel *) list_nth(open_rels, i))->relid == relid)
			return list_nth(open_rels, i);
	found = open_by_oid ? hash_search(open_by_oid, &relid, HASH_FIND, NULL) : NULL;
	return found ? found->rel : NULL;
}

static void
note_open(ApplyRel *r)
{
	open_rels = lappend(open_rels, r);
	if (list_length(open_rels) <= FEW_RELS)
		return;
	if (open_by_oid == NULL)
		open_by_oid = blob_hash_create("pg_quorum open relations", Oid, OpenRel, 256, map_context);
	((OpenRel *) hash_search(open_by_oid, &r->relid, HASH_ENTER, NULL))->rel = r;
}

static bool
is_foreign_c_function(Oid function)
{
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	Form_pg_proc form;
	bool		answer;

	if (!HeapTupleIsValid(tuple))
		return false;
	form = (Form_pg_proc) GETSTRUCT(tuple);
	answer = form->prolang == ClanguageId && !tables_is_own_namespace(form->pronamespace);
	ReleaseSysCache(tuple);
	return answer;
}

/* An extension that caches its table has a trigger in C, which invalidates the relation. We do that in its place. */
static void
extension_table_changes(Relation rel)
{
	for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &rel->trigdesc->triggers[i];

		if (trigger->tgisinternal || !is_foreign_c_function(trigger->tgfoid))
			continue;
		if (OidIsValid(getExtensionOfObject(RelationRelationId, RelationGetRelid(rel))))
			CacheInvalidateRelcache(rel);
		return;
	}
}

static ApplyRel *
open_rel(Oid relid, uint32 table_id, Oid root_id)
{
	MemoryContext old;
	ApplyRel   *r = find_open(relid);
	Relation	rel;
	Relation	root;
	SavedRole	saved;

	if (r != NULL)
		return r;
	conflict_note_table(get_rel_name(relid));
	rel = open_table(relid);
	extension_table_changes(rel);
	root = relid == root_id ? rel : table_open(root_id, AccessShareLock);
	if (map_context == NULL)
		map_context = AllocSetContextCreate(TopTransactionContext,
											"pg_quorum apply relations",
											ALLOCSET_DEFAULT_SIZES);
	old = MemoryContextSwitchTo(map_context);
	r = palloc0_object(ApplyRel);
	r->relid = relid;
	r->table_id = table_id;
	r->is_leaf = root != rel;
	r->is_heap = rel->rd_tableam == GetHeapamTableAmRoutine();
	r->rel = rel;
	describe_columns(r, root);
	user_code_begin(&saved, rel->rd_rel->relowner);
	open_indexes(r);
	apply_check_prepare(r);
	user_code_end(&saved);
	r->new_slot = MakeSingleTupleTableSlot(RelationGetDescr(rel), &TTSOpsVirtual);
	r->key_slot = MakeSingleTupleTableSlot(RelationGetDescr(rel), &TTSOpsVirtual);
	r->found_slot = table_slot_create(rel, NULL);
	r->sent = palloc0_array(bool, RelationGetDescr(rel)->natts);
	r->probes = palloc0_array(ApplyProbe, r->info->ri_NumIndices);
	r->habit = r->is_heap ? apply_hints_habit_if_any(relid) : NULL;
	note_open(r);
	MemoryContextSwitchTo(old);
	if (root != rel)
		table_close(root, NoLock);
	return r;
}

static Oid
table_of(uint32 table_id)
{
	Oid			relid = tables_oid_of(table_id);

	if (!OidIsValid(relid) && table_id >= TABLES_FIRST_OWN_ID)
		report_unreadable("a row in the log", "extension has no such table on this member", true);
	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("replicated table number %u is not known on this member", table_id),
				 errdetail("The log contains changes to it. Table quorum.replicated_table lists the numbers.")));
	return relid;
}

static ApplyRel *
open_leaf(const WsRecord *rec)
{
	Leaf	   *leaf = leaves ? hash_search(leaves, &rec->leaf, HASH_FIND, NULL) : NULL;
	Oid			root;
	List	   *ancestors;

	if (leaf == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the log has a row of a partition that it does not name")));
	if (leaf->rel == NULL)
		leaf->rel = find_open(leaf->relid);
	if (leaf->rel != NULL && leaf->rel->table_id == rec->table_id)
		return leaf->rel;
	root = table_of(rec->table_id);
	ancestors = get_rel_relispartition(leaf->relid) ? get_partition_ancestors(leaf->relid) : NIL;
	if (ancestors == NIL || llast_oid(ancestors) != root)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is not a partition of \"%s\" on this member",
						get_rel_name(leaf->relid), get_rel_name(root)),
				 errhint("Replicated tables must be defined identically on all members.")));
	list_free(ancestors);
	return leaf->rel = open_rel(leaf->relid, rec->table_id, root);
}

ApplyRel *
apply_map_relation(const WsRecord *rec)
{
	if (recent && recent->table_id == rec->table_id && recent_leaf == rec->leaf)
		return recent;
	if (rec->leaf != 0)
		recent = open_leaf(rec);
	else
	{
		Oid			relid = table_of(rec->table_id);

		recent = open_rel(relid, rec->table_id, relid);
	}
	conflict_note_rows(RelationGetRelationName(recent->rel), rec->table_id);
	recent_leaf = rec->leaf;
	return recent;
}

ApplyRel *
apply_map_open(Oid relid)
{
	return open_rel(relid, 0, relid);
}

ApplyRel *
apply_map_unnumbered(Oid relid)
{
	recent = apply_map_open(relid);
	recent_leaf = 0;
	return recent;
}

void
apply_map_name_leaf(const WsRecord *rec)
{
	char	   *schema = pnstrdup(rec->leaf_schema.data, rec->leaf_schema.len);
	char	   *name = pnstrdup(rec->leaf_name.data, rec->leaf_name.len);
	Oid			relid = relid_by_name(schema, name);
	Leaf	   *leaf;

	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("partition \"%s.%s\" does not exist on this member", schema, name),
				 errhint("Replicated tables must be defined identically on all members.")));
	if (leaves == NULL)
		leaves = blob_hash_create("pg_quorum partitions", uint32, Leaf, 32, TopMemoryContext);
	leaf = hash_search(leaves, &rec->leaf, HASH_ENTER, NULL);
	leaf->relid = relid;
	leaf->rel = NULL;
	recent = NULL;
}

Oid
apply_map_leaf_oid(uint32 number)
{
	const Leaf *leaf = leaves ? hash_search(leaves, &number, HASH_FIND, NULL) : NULL;

	return leaf ? leaf->relid : InvalidOid;
}

void
apply_map_forget_leaves(void)
{
	if (leaves)
		hash_destroy(leaves);
	leaves = NULL;
	recent = NULL;
}

int
apply_map_count(void)
{
	return list_length(open_rels);
}

void
apply_map_end_scans(void)
{
	ListCell   *lc;

	foreach(lc, open_rels)
		apply_find_end(lfirst(lc));
}

void
apply_map_close(void)
{
	apply_index_forget();
	foreach_ptr(ApplyRel, r, open_rels)
	{
		apply_find_end(r);
		ExecDropSingleTupleTableSlot(r->new_slot);
		ExecDropSingleTupleTableSlot(r->key_slot);
		ExecDropSingleTupleTableSlot(r->found_slot);
		ExecCloseIndices(r->info);
		FreeExecutorState(r->estate);
		table_close(r->rel, NoLock);
	}
	if (map_context)
		MemoryContextDelete(map_context);
	map_context = NULL;
	open_rels = NIL;
	open_by_oid = NULL;
	recent = NULL;
	if (leaves)
	{
		HASH_SEQ_STATUS all;
		Leaf	   *leaf;

		hash_seq_init(&all, leaves);
		while ((leaf = hash_seq_search(&all)) != NULL)
			leaf->rel = NULL;
	}
}

void
apply_map_forget(void)
{
	map_context = NULL;
	open_rels = NIL;
	open_by_oid = NULL;
	apply_index_forget();
	apply_map_forget_leaves();
}

/* ---------- rows ---------- */

static void
bad_column(ApplyRel *rel, const ApplyColumn *column, const char *what)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("the log has a value for column \"%s\" of table \"%s\" that this member cannot use",
					NameStr(TupleDescAttr(RelationGetDescr(rel->rel), column->attnum - 1)->attname),
					RelationGetRelationName(rel->rel)),
			 errdetail_internal("%s", what)));
}

static bool
is_view(const ApplyRel *rel)
{
	return rel->rel->rd_rel->relkind == RELKIND_MATVIEW;
}

static Datum
binary_value(ApplyRel *rel, const ApplyColumn *column, const WsColumn *from)
{
	if (column->typlen > 0 && from->len != column->typlen)
		bad_column(rel, column, "Its length does not match the column's type.");
	if (from->len > MaxAllocSize - VARHDRSZ)
		bad_column(rel, column, "It is too long.");
	if (column->form == VALUE_PACKED)
	{
		StringInfoData packed = {.data = (char *) from->data,.len = (int) from->len};

		return value_unpack(&packed, column->type, is_view(rel));
	}
	return value_from_bytes(from->data, from->len, column->typlen, column->typbyval);
}

static Datum
compressed_value(ApplyRel *rel, const ApplyColumn *column, const WsColumn *from)
{
	uint32		expanded = from->len > sizeof(uint32) ? get_u32(from->data) : 0;
	Size		len = from->len - sizeof(uint32);

	if (column->typlen != -1 || expanded == 0 || expanded > MaxAllocSize - VARHDRSZ || len > expanded)
		bad_column(rel, column, "It is not a compressed value of the column's type.");
	return PointerGetDatum(value_from_compressed(from->data + sizeof(uint32), len, expanded, TOAST_PGLZ_COMPRESSION_ID));
}

static Datum
text_value(ApplyRel *rel, ApplyColumn *column, const WsColumn *from)
{
	char	   *text = pnstrdup((const char *) from->data, from->len);

	if (!OidIsValid(column->input.fn_oid))
	{
		Oid			function;

		getTypeInputInfo(column->type, &function, &column->ioparam);
		fmgr_info_cxt(function, &column->input, map_context);
	}

	/* The packed form of a name is its text with the terminating zero. */
	if (is_view(rel) && value_is_object_name(getBaseType(column->type)))
	{
		StringInfoData packed = {.data = text,.len = (int) from->len + 1};

		return value_unpack(&packed, column->type, true);
	}
	return value_from_text(column->type, &column->input, text, column->ioparam, column->typmod);
}

static void
check_shape(ApplyRel *rel, const WsTuple *tuple)
{
	if (tuple->natts != (uint32) rel->ncolumns)
		ereport(ERROR,
				(errcode(ERRCODE_DATATYPE_MISMATCH),
				 errmsg("table \"%s\" has %d columns on this member, and the log has a row of %u",
						RelationGetRelationName(rel->rel), rel->ncolumns, tuple->natts),
				 errhint("Replicated tables must be defined identically on all members.")));
}

static void
set_column(ApplyRel *rel, ApplyColumn *column, const WsColumn *from, TupleTableSlot *slot)
{
	int			i = column->attnum - 1;

	slot->tts_isnull[i] = false;
	if (from->kind == 'b')
		slot->tts_values[i] = binary_value(rel, column, from);
	else if (from->kind == 'c')
		slot->tts_values[i] = compressed_value(rel, column, from);
	else if (from->kind == 't')
		slot->tts_values[i] = text_value(rel, column, from);
	else
		slot->tts_isnull[i] = true;
}

static void
start_row(TupleTableSlot *slot)
{
	int			natts = slot->tts_tupleDescriptor->natts;

	ExecClearTuple(slot);
	memset(slot->tts_isnull, true, natts * sizeof(bool));
	memset(slot->tts_values, 0, natts * sizeof(Datum));
}

void
apply_map_row(ApplyRel *rel, const WsTuple *tuple, TupleTableSlot *slot, TupleTableSlot *old)
{
	check_shape(rel, tuple);
	start_row(slot);
	if (old)
		slot_getallattrs(old);
	for (int i = 0; i < rel->ncolumns; i++)
	{
		ApplyColumn *column = &rel->columns[i];
		const WsColumn *from = &tuple->cols[i];

		if (from->kind != 'u')
			set_column(rel, column, from, slot);
		else if (old)
		{
			slot->tts_values[column->attnum - 1] = old->tts_values[column->attnum - 1];
			slot->tts_isnull[column->attnum - 1] = old->tts_isnull[column->attnum - 1];
		}
		else
			bad_column(rel, column, "It is marked as unchanged in a newly inserted row.");
	}
	ExecStoreVirtualTuple(slot);
}

void
apply_map_key(ApplyRel *rel, const WsTuple *tuple, TupleTableSlot *slot)
{
	check_shape(rel, tuple);
	start_row(slot);
	rel->nsent = 0;
	for (int i = 0; i < rel->ncolumns; i++)
	{
		rel->sent[rel->columns[i].attnum - 1] = tuple->cols[i].kind != 'u';
		if (tuple->cols[i].kind == 'u')
			continue;
		set_column(rel, &rel->columns[i], &tuple->cols[i], slot);
		rel->nsent++;
	}
	ExecStoreVirtualTuple(slot);
}

char *
apply_map_describe_key(ApplyRel *rel, const WsTuple *tuple)
{
	StringInfoData names,
				values;

	initStringInfo(&names);
	initStringInfo(&values);
	for (int i = 0; i < rel->ncolumns; i++)
	{
		ApplyColumn *column = &rel->columns[i];
		TupleTableSlot *slot = rel->key_slot;
		Oid			function;
		bool		varlena;
		char	   *text;

		if (tuple->cols[i].kind == 'u')
			continue;
		getTypeOutputInfo(column->type, &function, &varlena);
		text = slot->tts_isnull[column->attnum - 1] ? "null" :
			OidOutputFunctionCall(function, slot->tts_values[column->attnum - 1]);

		appendStringInfo(&names, "%s%s", names.len ? ", " : "",
						 NameStr(TupleDescAttr(RelationGetDescr(rel->rel),
											   column->attnum - 1)->attname));
		appendStringInfo(&values, "%s%s", values.len ? ", " : "", text);
	}
	return psprintf("(%s) = (%s)", names.data, values.data);
}
