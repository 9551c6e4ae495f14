/*-------------------------------------------------------------------------
 *
 * keyplan.c
 *		Builds and caches the RelPlan of a relation (see keys.h).
 *
 * The cache is process-local and keyed by relation OID. Relcache invalidation
 * is sufficient, since it covers triggers, columns, indexes and REPLICA
 * IDENTITY, and a plan refers only to its own table, its indexes and its
 * partition root.
 *
 * Hashes must be the same on all members and consistent with the index's
 * equality, so we take the function from a hash operator family that contains
 * the index's equality operator. Values that are local OIDs (enums, regclass
 * and similar) are hashed in text form. If neither works, or members may
 * disagree on the result (key_portable.c), the column is left out of the key,
 * which causes false conflicts but never misses one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/attmap.h"
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/transam.h"
#include "catalog/catalog.h"
#include "catalog/pg_amop.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_index.h"
#include "catalog/pg_am.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_coerce.h"
#include "utils/catcache.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/relcache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "rows/capture.h"
#include "compat.h"
#include "rows/cluster_query.h"
#include "rows/keys.h"
#include "rows/keys_internal.h"
#include "pg/unfolded_index.h"
#include "lib/backend_util.h"
#include "rows/tables.h"
#include "lib/process_frame.h"
#include "lib/user_code.h"

static HTAB *plans = NULL;
static uint64 generation = 1;	/* of the plans that are valid */

/* ---------- hashing methods ---------- */

static bool
columns_name_objects(TupleDesc desc)
{
	for (int i = 0; i < desc->natts; i++)
		if (keys_names_objects(TupleDescAttr(desc, i)->atttypid))
			return true;
	return false;
}

/*
 * Not by its row type: entries of the type cache are never removed, and before PostgreSQL 18
 * all are visited whenever a relation changes. Work on all tables would take quadratic time.
 */
bool
keys_relation_names_objects(Oid relid)
{
	Relation	rel = try_relation_open(relid, AccessShareLock);
	bool		found;

	if (rel == NULL)
		return false;
	found = columns_name_objects(RelationGetDescr(rel));
	relation_close(rel, AccessShareLock);
	return found;
}

bool
keys_names_objects(Oid type)
{
	bool		found;
	TupleDesc	desc;

	check_stack_depth();
	switch (get_typtype(type))
	{
		case TYPTYPE_BASE:
			return value_is_object_name(type) || TypeCategory(type) == TYPCATEGORY_INTERNAL ?
				type != CHAROID : keys_names_objects(get_element_type(type));
		case TYPTYPE_DOMAIN:
			return keys_names_objects(getBaseType(type));
		case TYPTYPE_RANGE:
			return keys_names_objects(get_range_subtype(type));
		case TYPTYPE_MULTIRANGE:
			return keys_names_objects(get_multirange_range(type));
		case TYPTYPE_COMPOSITE:
			desc = lookup_rowtype_tupdesc(type, -1);
			found = columns_name_objects(desc);
			ReleaseTupleDesc(desc);
			return found;
		default:
			return false;
	}
}

/* Do the type's components allow using its own hash function? */
static HashMethod
contents_method(Oid type)
{
	Oid			part;

	check_stack_depth();
	type = getBaseType(type);
	if (value_is_object_name(type) || get_typtype(type) == TYPTYPE_ENUM)
		return HASH_TEXT;
	part = get_element_type(type);
	if (OidIsValid(part))
		return contents_method(part);
	switch (get_typtype(type))
	{
		case TYPTYPE_RANGE:
			part = get_range_subtype(type);
			return contents_method(part) == HASH_EXTENDED ? HASH_EXTENDED : HASH_NONE;
		case TYPTYPE_MULTIRANGE:
			part = get_multirange_range(type);
			return contents_method(part) == HASH_EXTENDED ? HASH_EXTENDED : HASH_NONE;
		case TYPTYPE_COMPOSITE:
			{
				TupleDesc	desc = lookup_rowtype_tupdesc(type, -1);
				HashMethod	method = HASH_EXTENDED;

				for (int i = 0; i < desc->natts; i++)
					if (!TupleDescAttr(desc, i)->attisdropped &&
						contents_method(TupleDescAttr(desc, i)->atttypid) != HASH_EXTENDED)
						method = HASH_NONE;
				ReleaseTupleDesc(desc);
				return method;
			}
		default:
			return HASH_EXTENDED;
	}
}

bool
keys_hashes_alike(Oid type)
{
	return contents_method(type) == HASH_EXTENDED;
}

/*
 * The hash function that goes with an equality operator, of the operator's
 * own left input type.
 */
static HashMethod
hash_function_of(Oid equality, FmgrInfo *function, MemoryContext context)
{
	HashMethod	method = HASH_NONE;
	CatCList   *list = SearchSysCacheList1(AMOPOPID, ObjectIdGetDatum(equality));

	for (int i = 0; i < list->n_members && method == HASH_NONE; i++)
	{
		Form_pg_amop amop = (Form_pg_amop) GETSTRUCT(&list->members[i]->tuple);
		Oid			proc;

		if (amop->amopmethod != HASH_AM_OID || amop->amopstrategy != 1 ||
			amop->amoplefttype != amop->amoprighttype)
			continue;
		proc = get_opfamily_proc(amop->amopfamily, amop->amoplefttype,
								 amop->amoplefttype, 2);
		if (OidIsValid(proc))
			method = HASH_EXTENDED;
		else
		{
			proc = get_opfamily_proc(amop->amopfamily, amop->amoplefttype,
									 amop->amoplefttype, 1);
			if (OidIsValid(proc))
				method = HASH_PLAIN;
		}
		if (method != HASH_NONE)
			fmgr_info_cxt(proc, function, context);
	}
	ReleaseSysCacheList(list);
	return method;
}

static List *
expressions_in(Relation index)
{
	return unfolded_index_node(index->rd_indextuple, Anum_pg_index_indexprs);
}

static List *
predicate_in(Relation index)
{
	Node	   *predicate = unfolded_index_node(index->rd_indextuple, Anum_pg_index_indpred);

	return predicate ? list_make1(predicate) : NIL;
}

/* Not the type that the index stores, which differs for name and in GiST. */
static Oid
indexed_type(Relation rel, Relation index, int i)
{
	const AttrNumber attnum = index->rd_index->indkey.values[i];

	if (attnum > 0)
		return TupleDescAttr(RelationGetDescr(rel), attnum - 1)->atttypid;
	return exprType(keys_stored_expression(index, i));
}

/* The operator by which two values in column number `i` of an index collide, if any. */
static Oid
collision_operator(Relation index, int i)
{
	Oid		   *operators;
	Oid		   *procs;
	uint16	   *strategies;

	if (index->rd_index->indisexclusion)
	{
		RelationGetExclusionInfo(index, &operators, &procs, &strategies);
		return operators[i];
	}
	if (index->rd_rel->relam != BTREE_AM_OID)
		return InvalidOid;
	return get_opfamily_member(index->rd_opfamily[i], index->rd_opcintype[i], index->rd_opcintype[i], BTEqualStrategyNumber);
}

static void
plan_text_form(RelPlan *plan, KeyColumn *column, Oid type)
{
	char		category = TypeCategory(getBaseType(type));
	Oid			output;
	bool		varlena;

	getTypeOutputInfo(type, &output, &varlena);
	fmgr_info_cxt(output, &column->function, plan->context);
	column->method = keys_names_objects(type) ? HASH_NAME : HASH_TEXT;
	column->needs_settings = category != TYPCATEGORY_ENUM && category != TYPCATEGORY_STRING;
}

/* Column number `i` of an index. */
static void
plan_key_column(RelPlan *plan, KeyColumn *column, Relation rel, Relation index, int i)
{
	Oid			type = indexed_type(rel, index, i);
	HashMethod	contents = contents_method(type);

	get_typlenbyval(type, &column->typlen, &column->typbyval);
	column->attnum = index->rd_index->indkey.values[i];
	column->collation = index->rd_indcollation[i];
	column->method = hash_function_of(collision_operator(index, i), &column->function, plan->context);
	if (column->method == HASH_NONE || contents == HASH_NONE)
		column->method = HASH_NONE;
	else if (contents == HASH_TEXT)
		plan_text_form(plan, column, type);

	/*
	 * the function of arrays, ranges and records fails if their elements have
	 * none
	 */
	else if (get_typtype(index->rd_opcintype[i]) == TYPTYPE_PSEUDO &&
			 !OidIsValid(lookup_type_cache(getBaseType(type), TYPECACHE_HASH_EXTENDED_PROC)->hash_extended_proc))
		column->method = HASH_NONE;
	column->method = keys_portable_method(column, type, index, i);
}

/* ---------- columns ---------- */

static void
plan_send_columns(RelPlan *plan, Relation rel, Relation root)
{
	TupleDesc	desc = RelationGetDescr(root);
	AttrMap    *map = NULL;

	if (RelationGetRelid(rel) != RelationGetRelid(root))
		map = compat_build_attrmap_by_name(RelationGetDescr(rel), desc);
	plan->send = palloc0(sizeof(SendColumn) * desc->natts);
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(desc, i);
		SendColumn *column;

		if (att->attisdropped)
			continue;
		column = &plan->send[plan->natts++];
		column->attnum = map ? map->attnums[i] : i + 1;
		column->typlen = att->attlen;
		column->typbyval = att->attbyval;
		column->type = att->atttypid;
		column->form = value_form(att->atttypid);
		if (column->form != VALUE_IN_MEMORY)
		{
			Oid			output;
			bool		varlena;

			getTypeOutputInfo(att->atttypid, &output, &varlena);
			fmgr_info_cxt(output, &column->output, plan->context);
			plan->text_columns = true;
			column->names_objects = keys_names_objects(att->atttypid);
			if (contents_method(att->atttypid) != HASH_EXTENDED ||
				get_typtype(getBaseType(att->atttypid)) == TYPTYPE_COMPOSITE)
				plan->named_objects = true;
		}
	}
	if (map)
		free_attrmap(map);
}

/* ---------- keys ---------- */

uint64
keys_mix(uint64 a, uint64 b)
{
	uint64		h = a ^ (b + UINT64CONST(0x9e3779b97f4a7c15) + (a << 12) + (a >> 4));

	h ^= h >> 33;
	h *= UINT64CONST(0xff51afd7ed558ccd);
	h ^= h >> 33;
	h *= UINT64CONST(0xc4ceb9fe1a85ec53);
	h ^= h >> 33;
	return h;
}

uint64
keys_seed_in(DatabaseNumber database, uint32 table_id, char space)
{
	/* Home's number is 0, so its keys are those of the versions that knew only one database. */
	return keys_mix(hash_bytes_uint32_extended(table_id, (uint64) database << 32 | 0x7067), (uint64) space);
}

uint64
keys_seed(uint32 table_id, char space)
{
	return keys_seed_in(my_database_number(), table_id, space);
}

int
keys_fix_settings(void)
{
	int			nest_level = NewGUCNestLevel();

	set_nested_option("search_path", SAFE_SEARCH_PATH);
	cluster_query_fix_settings();
	return nest_level;
}

/*
 * Turns a set like that of pull_varattnos() into an array, and frees the set. System columns are
 * left out. Number 0 stands for the whole row: anything may matter.
 */
static AttrNumber *
attnums_of(Bitmapset *columns, int *n)
{
	AttrNumber *attnums = palloc_array(AttrNumber, bms_num_members(columns) + 1);
	int			member = -1;

	*n = 0;
	while ((member = bms_next_member(columns, member)) >= 0)
	{
		if (member + FirstLowInvalidHeapAttributeNumber >= 0)
			attnums[(*n)++] = member + FirstLowInvalidHeapAttributeNumber;
	}
	bms_free(columns);
	return attnums;
}

static void
plan_unique(RelPlan *plan, Relation rel, Relation index)
{
	UniqueKey  *unique = &plan->uniques[plan->nuniques++];
	List	   *expressions = expressions_in(index);
	List	   *predicate = predicate_in(index);
	Bitmapset  *used = NULL;

	unique->indexid = RelationGetRelid(index);
	unique->seed = keys_portable_seed(plan->table_id, rel, index);
	unique->nulls_distinct = !index->rd_index->indnullsnotdistinct;
	unique->computed = expressions != NIL || predicate != NIL;
	unique->user_code = user_code_is_called(expressions) || user_code_is_called(predicate);
	unique->only_tried = !index->rd_index->indisunique && !index->rd_index->indisexclusion;
	unique->may_be_given_up = unique->computed || index->rd_index->indisexclusion || !index->rd_index->indimmediate;
	unique->ncolumns = IndexRelationGetNumberOfKeyAttributes(index);
	unique->columns = palloc0(sizeof(KeyColumn) * unique->ncolumns);
	for (int i = 0; i < unique->ncolumns; i++)
	{
		plan_key_column(plan, &unique->columns[i], rel, index, i);
		if (unique->columns[i].method == HASH_NONE)
			unique->inexact = true;
		if (unique->columns[i].attnum > 0)
			used = bms_add_member(used, unique->columns[i].attnum -
								  FirstLowInvalidHeapAttributeNumber);
	}
	pull_varattnos((Node *) expressions, 1, &used);
	pull_varattnos((Node *) predicate, 1, &used);
	unique->attnums = attnums_of(used, &unique->nattnums);

	/* Such as those over two fields of one JSON column. */
	for (UniqueKey *other = plan->uniques; other < unique; other++)
		if (other->seed == unique->seed && unique->computed && !other->only_tried && !unique->only_tried)
			other->inexact = unique->inexact = true;
}

/*
 * If equal values of a column have no exact hash, a row is known by their text
 * instead. The index then needs keys of its own against duplicates.
 */
static void
plan_identity(RelPlan *plan, Relation rel, Relation index)
{
	bool		by_text = false;

	plan->identity_index = RelationGetRelid(index);
	plan->has_primary_key = index->rd_index->indisprimary;
	plan->nidentity = IndexRelationGetNumberOfKeyAttributes(index);
	plan->identity = palloc0(sizeof(KeyColumn) * plan->nidentity);
	for (int i = 0; i < plan->nidentity; i++)
	{
		plan_key_column(plan, &plan->identity[i], rel, index, i);
		if (plan->identity[i].method == HASH_NONE || plan->identity[i].method == HASH_CITEXT)
		{
			plan_text_form(plan, &plan->identity[i], indexed_type(rel, index, i));
			by_text = true;
		}
		for (int c = 0; c < plan->natts; c++)
			if (plan->send[c].attnum == plan->identity[i].attnum)
				plan->send[c].is_key = true;
	}
	if (by_text)
		plan_unique(plan, rel, index);
}

/*
 * Rows that the apply worker cannot tell apart (apply_find.c) must have the same hash. Columns
 * whose text form depends on settings are left out, which only makes the key coarser.
 */
static void
plan_whole_row(RelPlan *plan, Relation rel)
{
	plan->keyless = true;
	plan->identity = palloc0_array(KeyColumn, plan->natts + 1);
	for (int i = 0; i < plan->natts; i++)
	{
		SendColumn *send = &plan->send[i];
		KeyColumn  *column = &plan->identity[plan->nidentity];

		send->is_key = true;
		if (TupleDescAttr(RelationGetDescr(rel), send->attnum - 1)->attgenerated == ATTRIBUTE_GENERATED_VIRTUAL)
			continue;
		if (send->form != VALUE_IN_MEMORY && send->output.fn_oid != F_ENUM_OUT)
			continue;
		column->attnum = send->attnum;
		column->method = send->form == VALUE_IN_MEMORY ? HASH_IMAGE : HASH_TEXT;
		column->function = send->output;
		column->typlen = send->typlen;
		column->typbyval = send->typbyval;
		if (getBaseType(send->type) == FLOAT4OID || getBaseType(send->type) == FLOAT8OID)
			column->method = HASH_FLOAT_IMAGE;
		plan->nidentity++;
	}

	/*
	 * Foreign key locks must survive updates of other columns; this hash does
	 * not.
	 */
	for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
		if (RI_FKey_trigger_type(rel->trigdesc->triggers[i].tgfoid) == RI_TRIGGER_PK)
			plan->coarse = true;
}

static void
plan_key_attnums(RelPlan *plan, Relation rel)
{
	Bitmapset  *columns = RelationGetIndexAttrBitmap(rel, INDEX_ATTR_BITMAP_KEY);

	/* the identity's columns are always among them */
	for (int i = 0; i < plan->nidentity; i++)
		columns = bms_add_member(columns, plan->identity[i].attnum -
								 FirstLowInvalidHeapAttributeNumber);
	plan->key_attnums = attnums_of(columns, &plan->nkey_attnums);
}

static void
plan_indexes(RelPlan *plan, Relation rel)
{
	List	   *indexes = RelationGetIndexList(rel);
	Oid			identity = tables_identity_index(rel);
	ListCell   *lc;

	plan->uniques = palloc0(sizeof(UniqueKey) * Max(list_length(indexes), 1));
	foreach(lc, indexes)
	{
		Relation	index = index_open(lfirst_oid(lc), AccessShareLock);

		for (int i = 0; index->rd_rel->relam == BTREE_AM_OID && i < index->rd_index->indnatts; i++)
			for (int c = 0; c < plan->natts; c++)
				plan->send[c].in_btree |= plan->send[c].attnum == index->rd_index->indkey.values[i];
		if (lfirst_oid(lc) == identity)
			plan_identity(plan, rel, index);
		else if (index->rd_index->indisready &&
				 (index->rd_index->indisunique || index->rd_index->indisexclusion ||
				  user_code_is_called(expressions_in(index)) ||
				  user_code_is_called(predicate_in(index))))
			plan_unique(plan, rel, index);
		index_close(index, AccessShareLock);
	}
	list_free(indexes);
	if (plan->nidentity == 0)
		plan_whole_row(plan, rel);
	plan_key_attnums(plan, rel);
}

static void
plan_replicated(RelPlan *plan, Relation rel)
{
	MemoryContext old = MemoryContextSwitchTo(plan->context);
	Oid			root_id = tables_root_of(rel);
	Relation	root = rel;
	SavedRole	saved;
	bool		needs_snapshot = !ActiveSnapshotSet();

	if (root_id != RelationGetRelid(rel))
		root = relation_open(root_id, AccessShareLock);

	/*
	 * The definition of an index may be toasted, and its constants have users'
	 * output functions. That needs a snapshot, which COMMIT and LOCK TABLE
	 * lack; the latter must not take the transaction's.
	 */
	if (needs_snapshot)
		PushCopiedSnapshot(GetCatalogSnapshot(RelationRelationId));
	user_code_begin(&saved, rel->rd_rel->relowner);
	plan->table_key = keys_seed(plan->table_id, 'T');
	plan->lockers_key = keys_seed(plan->table_id, 'K');
	plan->row_seed = keys_seed(plan->table_id, 'R');
	plan->identity_seed = keys_seed(plan->table_id, 'I');
	plan->is_leaf = root != rel;
	plan_send_columns(plan, rel, root);
	plan_indexes(plan, rel);
	user_code_end(&saved);
	if (needs_snapshot)
		PopActiveSnapshot();

	if (root != rel)
		relation_close(root, AccessShareLock);
	MemoryContextSwitchTo(old);
}

static RelKind
keyplan_classify(Relation rel, uint32 table_id)
{
	if (rel->rd_rel->relkind == RELKIND_FOREIGN_TABLE)
		return REL_ORDINARY;	/* also as a partition of a replicated table */
	if (table_id != 0)
		return REL_REPLICATED;
	if (rel->rd_rel->relkind != RELKIND_RELATION &&
		rel->rd_rel->relkind != RELKIND_PARTITIONED_TABLE)
		return REL_FREE;
	if (rel->rd_rel->relpersistence != RELPERSISTENCE_PERMANENT ||
		IsCatalogRelation(rel) || IsToastRelation(rel) ||
		tables_is_own(RelationGetRelid(rel)))
		return REL_FREE;
	return REL_ORDINARY;
}

/* ---------- the cache ---------- */

void
keys_relation_invalidated(Oid relid)
{
	RelPlan    *plan;

	if (plans == NULL)
		return;
	if (OidIsValid(relid))
	{
		plan = hash_search(plans, &relid, HASH_FIND, NULL);
		if (plan)
			plan->generation = 0;

		/*
		 * A partition's plan takes its root's number from
		 * quorum.replicated_table.
		 */
		if (relid != tables_catalog_oid_cached())
			return;
	}
	generation++;
}

static bool
keys_plan_is_valid(const RelPlan *plan)
{
	return plan->generation == generation;
}

static RelPlan *
keyplan_enter(Oid relid)
{
	bool		found;
	RelPlan    *plan;

	if (plans == NULL)
		plans = blob_hash_create("pg_quorum relations", Oid, RelPlan, 64, TopMemoryContext);
	plan = hash_search(plans, &relid, HASH_ENTER, &found);

	/* A caller may be using its parts: an index's function can query the table. */
	if (found && plan->context)
		MemoryContextSetParent(plan->context, TopTransactionContext);
	memset(plan, 0, sizeof(*plan));
	plan->relid = relid;
	return plan;
}

/* A row with foreign keys asks for several tables in turn. */
static inline RelPlan *
find_plan(Oid relid)
{
	static RelPlan *recent[61]; /* entries are never removed */
	RelPlan   **place = &recent[relid % lengthof(recent)];

	if (plans && (*place == NULL || (*place)->relid != relid))
		*place = hash_search(plans, &relid, HASH_FIND, NULL);
	return *place;
}

RelPlan *
keys_plan(Relation rel)
{
	Oid			relid = RelationGetRelid(rel);
	RelPlan    *plan = find_plan(relid);
	RelPlan		made;

	if (plan && keys_plan_is_valid(plan))
		return plan;

	/*
	 * Build in a local variable, since catalog lookups can process
	 * invalidations. We hold a lock on the relation, so what we read is
	 * consistent.
	 */
	memset(&made, 0, sizeof(made));
	made.table_id = tables_id_of(rel);
	made.asynchronous = made.table_id != 0 && tables_is_asynchronous(rel);
	made.kind = keyplan_classify(rel, made.asynchronous ? 0 : made.table_id);
	if (made.table_id != 0)
	{
		made.context = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum relation",
											 ALLOCSET_SMALL_SIZES);
		if (!made.asynchronous)
			plan_replicated(&made, rel);
		MemoryContextSetParent(made.context, CacheMemoryContext);
	}
	plan = keyplan_enter(relid);
	made.relid = relid;
	made.generation = generation;
	*plan = made;
	return plan;
}

RelPlan *
keys_plan_of_new(Relation rel)
{
	RelPlan    *plan = palloc0_object(RelPlan);

	plan->relid = RelationGetRelid(rel);
	plan->kind = REL_REPLICATED;
	plan->context = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum relation", ALLOCSET_SMALL_SIZES);
	plan_replicated(plan, rel);
	return plan;
}

void
keys_forget_plan_of_new(RelPlan *plan)
{
	MemoryContextDelete(plan->context);
	pfree(plan);
}

static RelKind
rel_kind(Oid relid, LOCKMODE lock)
{
	RelPlan    *plan = find_plan(relid);
	Relation	rel;
	RelKind		kind;

	if (plan && keys_plan_is_valid(plan))
		return plan->kind;
	if (relid < FirstNormalObjectId)
		return REL_FREE;
	rel = try_relation_open(relid, lock);
	if (rel == NULL)
		return REL_FREE;
	kind = keys_plan(rel)->kind;
	relation_close(rel, lock);
	return kind;
}

RelKind
keys_rel_kind(Oid relid)
{
	return rel_kind(relid, NoLock);
}

bool
keys_is_asynchronous(Oid relid)
{
	return rel_kind(relid, AccessShareLock) == REL_ORDINARY &&
		((RelPlan *) hash_search(plans, &relid, HASH_FIND, NULL))->asynchronous;
}

RelKind
keys_rel_kind_locking(Oid relid)
{
	return rel_kind(relid, AccessShareLock);
}
