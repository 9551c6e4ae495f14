/*-------------------------------------------------------------------------
 *
 * tables.c
 *		Mapping between replicated relations and their cluster-wide numbers.
 *
 * Each process caches the number-to-OID map and the OIDs of our own catalog
 * objects. Both caches are reset by a relcache invalidation of
 * quorum.replicated_table. Changing its rows does not send one, so
 * table_commands.c does so explicitly. Any catalog lookup can process an
 * invalidation, which also frees the trigger descriptor of an open relation.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_inherits.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "commands/trigger.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/own_table.h"
#include "lib/tuple_scan.h"
#include "rows/tables.h"

/* Columns of quorum.replicated_table (src/rows/20_tables.sql). */
#define Anum_table_id	1
#define Anum_relid		2
#define Anum_removed_at	5
#define Anum_asynchronous 6

static Oid	catalog_oid = InvalidOid;
static Oid	last_catalog_oid = InvalidOid;	/* for what is cached while that is reset */
static Oid	namespace_oid = InvalidOid;
static Oid	capture_oid = InvalidOid;	/* the trigger function */

/* The extension's own replicated tables, by number from TABLES_FIRST_OWN_ID on. */
static const char *const own_names[] = {"idempotency", "saga", "saga_step", "register_config", "staged_rows", "_feed",
"_subscription_progress", "saga_retry", "_allowed_drift", "_read_grant", "_subscription",
"_subscribed_table", "_slot"};
static Oid	own_oids[lengthof(own_names)];
static HTAB *numbers = NULL;

typedef struct NumberEntry
{
	uint32		table_id;
	Oid			relid;
} NumberEntry;

static const TableShape replicated_table_shape = {false, {INT4OID, OIDOID}};

static void
drop_numbers(void)
{
	if (numbers)
		hash_destroy(numbers);
	numbers = NULL;
}

void
tables_relation_invalidated(Oid relid)
{
	if (OidIsValid(relid) && relid != last_catalog_oid)
		return;
	drop_numbers();
	catalog_oid = InvalidOid;
	namespace_oid = InvalidOid;
	capture_oid = InvalidOid;
	memset(own_oids, 0, sizeof(own_oids));
}

Oid
tables_catalog_oid_cached(void)
{
	return last_catalog_oid;
}

Oid
tables_catalog_oid(void)
{
	if (!OidIsValid(catalog_oid))
	{
		Oid			namespace_id = get_namespace_oid("quorum", true);

		if (OidIsValid(namespace_id))
			catalog_oid = last_catalog_oid = own_table_oid("replicated_table");
		namespace_oid = namespace_id;
	}
	return catalog_oid;
}

bool
tables_is_own_namespace(Oid namespace_id)
{
	(void) tables_catalog_oid();
	return OidIsValid(namespace_oid) && namespace_id == namespace_oid;
}

bool
tables_is_own(Oid relid)
{
	const Oid	schema = relid >= FirstNormalObjectId ? get_rel_namespace(relid) : InvalidOid;

	return IsCatalogNamespace(schema) ? own_table_or_view(relid) : tables_is_own_namespace(schema);
}

Oid
tables_storage_of(Oid relid)
{
	if (get_rel_relkind(relid) == RELKIND_VIEW)
		relid = own_table_oid(get_rel_name(relid));
	if (get_rel_relkind(relid) != RELKIND_VIEW)
		return relid;
	return get_relname_relid(psprintf("_%s", get_rel_name(relid)), get_rel_namespace(relid));
}

void
tables_forget_caches(void)
{
	if (OidIsValid(tables_catalog_oid()))
		CacheInvalidateRelcacheByRelid(catalog_oid);
}

/* ---------- by relation ---------- */

static bool
is_capture_function(Oid function)
{
	char	   *name = function != capture_oid ? get_func_name(function) : NULL;

	if (name == NULL)
		return function == capture_oid;
	if (strcmp(name, "capture") == 0 && tables_is_own_namespace(get_func_namespace(function)))
		capture_oid = function;
	pfree(name);
	return function == capture_oid;
}

Oid
tables_root_of(Relation rel)
{
	Oid			relid = RelationGetRelid(rel);
	List	   *ancestors = rel->rd_rel->relispartition ? get_partition_ancestors(relid) : NIL;
	Oid			root = ancestors != NIL ? llast_oid(ancestors) : relid;

	list_free(ancestors);
	return root;
}

List *
tables_with_partitions(Oid relid, LOCKMODE mode)
{
	return get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ?
		find_all_inheritors(relid, mode, NULL) : list_make1_oid(relid);
}

const Trigger *
tables_find_trigger(Relation rel, const char *name)
{
	/* names are sorted, and ours come early */
	for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
		if (strcmp(rel->trigdesc->triggers[i].tgname, name) == 0)
			return &rel->trigdesc->triggers[i];
	return NULL;
}

/* Is the number registered for this table or for its partition root? */
static bool
is_registered(uint32 table_id, Relation rel)
{
	Oid			known = tables_oid_of(table_id);

	return OidIsValid(known) && (known == RelationGetRelid(rel) || known == tables_root_of(rel));
}

uint32
tables_id_of(Relation rel)
{
	const Trigger *trigger = tables_find_trigger(rel, CAPTURE_TRIGGER);
	uint32		table_id;

	if (trigger == NULL || trigger->tgnargs < 1)
		return 0;
	table_id = (uint32) strtoul(trigger->tgargs[0], NULL, 10);
	return is_capture_function(trigger->tgfoid) && is_registered(table_id, rel) ? table_id : 0;
}

bool
tables_is_asynchronous(Relation rel)
{
	const Trigger *trigger = tables_find_trigger(rel, CAPTURE_TRIGGER);

	return trigger != NULL && trigger->tgnargs == 2 && tables_id_of(rel) != 0;
}

bool
tables_is_asynchronous_oid(Oid relid)
{
	Relation	rel = try_relation_open(relid, AccessShareLock);
	bool		answer = rel != NULL && tables_is_asynchronous(rel);

	if (rel)
		relation_close(rel, AccessShareLock);
	return answer;
}

uint32
tables_id_of_oid(Oid relid)
{
	Relation	rel = try_relation_open(relid, AccessShareLock);
	uint32		id = 0;

	if (rel)
	{
		if (!tables_is_own(RelationGetRelid(rel)))
			id = tables_id_of(rel);
		relation_close(rel, AccessShareLock);
	}
	return id;
}

/*
 * Can this index identify rows? It must be immediate, on plain NOT NULL
 * columns.
 */
static bool
identifies_rows(Relation rel, Relation index)
{
	Form_pg_index form = index->rd_index;

	if (!form->indisunique || !form->indimmediate || !form->indislive ||
		!heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL))
		return false;
	for (int i = 0; i < form->indnkeyatts; i++)
		if (form->indkey.values[i] <= 0 || !compat_column_has_no_nulls(rel, form->indkey.values[i]))
			return false;
	return true;
}

static bool
comes_first(Relation index, Relation other)
{
	Form_pg_index a = index->rd_index;
	Form_pg_index b = other->rd_index;

	if (a->indnkeyatts != b->indnkeyatts)
		return a->indnkeyatts < b->indnkeyatts;
	for (int i = 0; i < a->indnkeyatts; i++)
		if (a->indkey.values[i] != b->indkey.values[i])
			return a->indkey.values[i] < b->indkey.values[i];
	return strcmp(RelationGetRelationName(index), RelationGetRelationName(other)) < 0;
}

/*
 * Choose a unique index as the row identity.
 *
 * All members must make the same choice at each log index, or they would use
 * different keys for the same row. Constraints are created and dropped by log
 * entries, so we can choose among them by their definitions. A plain index
 * built CONCURRENTLY may exist on only some members, so it is used only if it
 * is the sole candidate. A member that lacks it, or has a second one, falls
 * back to the table's key, which conflicts with all writers.
 */
static Oid
unique_identity(Relation rel)
{
	List	   *indexes = RelationGetIndexList(rel);
	Relation	constraint = NULL;
	Oid			plain = InvalidOid;
	int			nplain = 0;
	Oid			chosen;
	ListCell   *lc;

	foreach(lc, indexes)
	{
		Relation	index = index_open(lfirst_oid(lc), AccessShareLock);

		if (identifies_rows(rel, index))
		{
			if (!OidIsValid(get_index_constraint(lfirst_oid(lc))))
			{
				nplain++;
				plain = index->rd_index->indisvalid ? lfirst_oid(lc) : InvalidOid;
			}
			else if (constraint == NULL || comes_first(index, constraint))
			{
				if (constraint)
					index_close(constraint, AccessShareLock);
				constraint = index;
				continue;
			}
		}
		index_close(index, AccessShareLock);
	}
	list_free(indexes);
	if (constraint == NULL)
		return nplain == 1 ? plain : InvalidOid;
	chosen = RelationGetRelid(constraint);
	index_close(constraint, AccessShareLock);
	return chosen;
}

Oid
tables_identity_index(Relation rel)
{
	Oid			primary = compat_primary_key_index(rel);

	if (OidIsValid(primary))
		return primary;
	if (rel->rd_rel->relreplident == REPLICA_IDENTITY_INDEX &&
		OidIsValid(RelationGetReplicaIndex(rel)))
	{
		Relation	index = index_open(RelationGetReplicaIndex(rel), AccessShareLock);
		bool		identifies = identifies_rows(rel, index);	/* its NOT NULL may be NOT VALID */

		index_close(index, AccessShareLock);
		if (identifies)
			return RelationGetReplicaIndex(rel);
	}
	return unique_identity(rel);
}

/* ---------- by number ---------- */

/* Opening the table processes invalidations, so we read current data. */
static Relation
open_catalog(LOCKMODE mode)
{
	return own_table_check(table_open(tables_catalog_oid(), mode), &replicated_table_shape);
}

/*
 * Copies of the rows of quorum.replicated_table that have this value. A scan with the snapshot itself would
 * take predicate locks, and SERIALIZABLE transactions would conflict with those that create or drop a table.
 */
static List *
find_rows(Relation catalog, AttrNumber given, Datum value)
{
	Snapshot	snapshot = RegisterSnapshot(GetCatalogSnapshot(RelationGetRelid(catalog)));
	bool		by_id = given == Anum_table_id;
	List	   *rows = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, given, BTEqualStrategyNumber, by_id ? F_INT4EQ : given == Anum_relid ? F_OIDEQ : F_BOOLEQ, value);
	scan = systable_beginscan(catalog, compat_primary_key_index(catalog), by_id, SnapshotAny, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		if (table_tuple_satisfies_snapshot(catalog, scan->slot, snapshot))
			rows = lappend(rows, heap_copytuple(tuple));
	}
	systable_endscan(scan);
	UnregisterSnapshot(snapshot);
	return rows;
}

/* Column `wanted` of the row that has this value in column `given`; 0 if there is none. */
static uint32
look_up(AttrNumber given, Datum value, AttrNumber wanted)
{
	Relation	catalog = open_catalog(AccessShareLock);
	List	   *rows = find_rows(catalog, given, value);
	Datum		found = (Datum) 0;
	bool		isnull = true;

	if (rows != NIL)
		found = heap_getattr((HeapTuple) linitial(rows), wanted, RelationGetDescr(catalog), &isnull);
	list_free_deep(rows);
	table_close(catalog, AccessShareLock);
	return isnull ? 0 : DatumGetUInt32(found);
}

void
tables_unregister(uint32 table_id)
{
	Relation	catalog = open_catalog(RowExclusiveLock);
	int			columns[] = {Anum_relid, Anum_removed_at};
	Datum		values[] = {(Datum) 0, TimestampTzGetDatum(GetCurrentTransactionStartTimestamp())};
	bool		nulls[] = {true, false};
	ListCell   *lc;

	CommandCounterIncrement();
	foreach(lc, find_rows(catalog, Anum_table_id, UInt32GetDatum(table_id)))
	{
		HeapTuple	row = heap_modify_tuple_by_cols(lfirst(lc), RelationGetDescr(catalog), lengthof(columns), columns, values, nulls);

		CatalogTupleUpdate(catalog, &row->t_self, row);
	}
	table_close(catalog, NoLock);
}

Oid
tables_oid_of(uint32 table_id)
{
	NumberEntry *entry;
	Oid			relid;

	if (!OidIsValid(tables_catalog_oid()))
		return InvalidOid;
	if (table_id >= TABLES_FIRST_OWN_ID)
	{
		uint32		i = table_id - TABLES_FIRST_OWN_ID;

		if (i >= lengthof(own_names))
			return InvalidOid;
		if (!OidIsValid(own_oids[i]))
			own_oids[i] = tables_storage_of(own_table_oid(own_names[i]));
		return own_oids[i];
	}
	if (numbers != NULL && (entry = hash_search(numbers, &table_id, HASH_FIND, NULL)) != NULL)
		return entry->relid;
	relid = look_up(Anum_table_id, UInt32GetDatum(table_id), Anum_relid);
	if (numbers == NULL)
		numbers = blob_hash_create("pg_quorum table numbers", uint32, NumberEntry, 64,
								   TopMemoryContext);
	((NumberEntry *) hash_search(numbers, &table_id, HASH_ENTER, NULL))->relid = relid;
	return relid;
}

uint32
tables_registered_id(Oid relid)
{
	return look_up(Anum_relid, ObjectIdGetDatum(relid), Anum_table_id);
}

bool
tables_id_is_taken(uint32 table_id)
{
	Relation	catalog = open_catalog(AccessShareLock);

	return tuple_exists(tuple_scan(catalog, AccessShareLock, compat_primary_key_index(catalog),
								   SnapshotAny,
								   {Anum_table_id, F_INT4EQ, UInt32GetDatum(table_id)}));
}

bool
tables_is_asynchronous_id(uint32 table_id)
{
	return look_up(Anum_table_id, UInt32GetDatum(table_id), Anum_asynchronous) != 0;
}

List *
tables_asynchronous_ids(void)
{
	Relation	catalog = open_catalog(AccessShareLock);
	List	   *ids = NIL;
	ListCell   *lc;
	bool		isnull;

	foreach(lc, find_rows(catalog, Anum_asynchronous, BoolGetDatum(true)))
	{
		HeapTuple	tuple = lfirst(lc);

		if (!heap_attisnull(tuple, Anum_relid, RelationGetDescr(catalog)))
			ids = lappend_int(ids, DatumGetInt32(heap_getattr(tuple, Anum_table_id, RelationGetDescr(catalog), &isnull)));
	}
	table_close(catalog, AccessShareLock);
	return ids;
}
