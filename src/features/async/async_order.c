/*-------------------------------------------------------------------------
 *
 * async_order.c
 *		The order of merges and schema changes.
 *
 * A merge looks up the objects that values name, and runs the table's code. Both
 * go by the catalog of the moment, and any statement may change their result. So
 * a member commits a schema change, of whatever kind, only when its merge worker
 * has finished the batches that are before it in the log. Until then that worker
 * sees the former catalog, and the statement's transaction needs no lock or key.
 *
 * The wait holds up the log, and the merge may be blocked by any session, or by
 * the statement's own locks. So it is limited. A batch that the statement has
 * overtaken is merged nevertheless, and marks this member (merge_batch.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/transam.h"
#include "catalog/pg_index.h"
#include "catalog/pg_type.h"
#include "optimizer/optimizer.h"
#include "rewrite/rewriteHandler.h"
#include "storage/lmgr.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "features/async/async_change.h"
#include "features/async/async_tables.h"
#include "lib/own_table.h"
#include "lib/user_code.h"
#include "node/apply_conflict.h"
#include "node/node.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "settings.h"

/* How long others may wait for us while the merge is blocked. */
#define STALL_US	INT64CONST(2000000)

/* A batch that has failed so often, and just now, is blocked. Time alone does not tell that from a large one. */
#define BLOCKED_FAILURES	5

/* A pause of the whole machine costs the merge no more. */
#define LONGEST_POLL_US	INT64CONST(100000)

/* Columns of quorum.async_batch. */
#define Anum_batch_entry	1
#define Anum_batch_changes	6

/* ---------- which tables ---------- */

static bool
column_has_code(Relation rel, const FormData_pg_attribute *column)
{
	Node	   *value;

	/* A type of a user may be a domain, or contain one. */
	if (column->attgenerated != '\0' ||
		(column->atttypid >= FirstNormalObjectId &&
		 !tables_is_own_namespace(GetSysCacheOid1(TYPEOID, Anum_pg_type_typnamespace, ObjectIdGetDatum(column->atttypid)))))
		return true;

	/* A late change gets the default of a new column, unless that is volatile. */
	value = column->atthasdef ? build_column_default(rel, column->attnum) : NULL;
	if (value != NULL && IsA(value, CoerceToDomain))	/* one of ours, without constraints */
		value = (Node *) castNode(CoerceToDomain, value)->arg;
	return value != NULL && user_code_is_called(list_make1(value)) && !contain_volatile_functions(value);
}

static bool
index_has_code(Oid index)
{
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));

	return HeapTupleIsValid(tuple) && !(heap_attisnull(tuple, Anum_pg_index_indexprs, NULL) && heap_attisnull(tuple, Anum_pg_index_indpred, NULL));
}

CatalogUse
async_catalog_use(Relation rel)
{
	TupleDesc	desc = RelationGetDescr(rel);
	bool		has_code = desc->constr != NULL && desc->constr->num_check > 0;

	for (int i = 0; i < desc->natts; i++)
	{
		if (TupleDescAttr(desc, i)->attisdropped)
			continue;
		if (keys_names_objects(TupleDescAttr(desc, i)->atttypid))
			return USES_NAMES;
		has_code = has_code || column_has_code(rel, TupleDescAttr(desc, i));
	}
	foreach_oid(index, RelationGetIndexList(rel))
		has_code = has_code || index_has_code(index);
	return has_code ? USES_CODE : USES_NO_CATALOG;
}

/* One that cannot be looked at is being changed, and counts as using code. */
static CatalogUse
catalog_use_of(Oid relid)
{
	CatalogUse	use = USES_NO_CATALOG;
	Relation	rel;

	if (!ConditionalLockRelationOid(relid, AccessShareLock))
		return USES_CODE;
	if ((rel = try_relation_open(relid, NoLock)) != NULL)
	{
		use = async_catalog_use(rel);
		relation_close(rel, NoLock);
	}
	UnlockRelationOid(relid, AccessShareLock);
	return use;
}

List *
async_tables_using_catalog(const List *table_ids, CatalogUse least)
{
	List	   *using = NIL;

	foreach_int(table_id, table_ids)
	{
		const Oid	relid = tables_oid_of(table_id);

		if (OidIsValid(relid) && catalog_use_of(relid) >= least)
			using = lappend_int(using, table_id);
	}
	return using;
}

/* ---------- which batches ---------- */

/* 0 if all are merged. */
static int64
next_batch(void)
{
	foreach_async_row(scan, async_scan_begin("async_batch_pkey", false, SnapshotSelf))
		return DatumGetInt64(async_scan_value(scan, Anum_batch_entry));
	return 0;
}

static bool
has_change_of(Datum batch, const List *table_ids)
{
	int			count;
	const AsyncChange *changes = async_changes_parse(batch, &count);

	while (count > 0 && !list_member_int(table_ids, (int) changes[count - 1].table_id))
		count--;
	return count > 0;
}

static bool
has_schema_change_after(int64 entry)
{
	return async_row_exists("_schema_log_pkey", entry + 1, PG_INT64_MAX, SnapshotSelf);
}

/* The last one with changes of these tables; 0 if there is none, or if one was waited for in vain already. */
static int64
batch_to_await(const List *table_ids)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "unmerged batch", ALLOCSET_DEFAULT_SIZES);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());	/* for TOAST */
	int64		entry = 0;

	foreach_async_row(scan, async_scan_begin("async_batch_pkey", false, snapshot))
	{
		MemoryContext caller = MemoryContextSwitchTo(scratch);
		const int64 batch = DatumGetInt64(async_scan_value(scan, Anum_batch_entry));
		const bool	counts = has_change_of(async_scan_value(scan, Anum_batch_changes), table_ids);

		MemoryContextSwitchTo(caller);
		MemoryContextReset(scratch);
		if (counts && entry == 0 && has_schema_change_after(batch))
			break;
		if (counts)
			entry = batch;
	}
	UnregisterSnapshot(snapshot);
	MemoryContextDelete(scratch);
	return entry;
}

bool
async_is_overtaken(int64 entry)
{
	return writeset_contents.statements || has_schema_change_after(entry);
}

/* ---------- waiting ---------- */

static bool
holds_up_others(void)
{
	return node_anyone_waits() || conflict_blocks_anyone();
}

/* A process does not wait a second time for the batch that has made it give up. */
static bool
await_batch(int64 last)
{
	static int64 given_up = 0;
	int64		next = next_batch();
	int64		idle_us = 0;	/* since a batch was merged */
	int64		stalled_us = 0; /* of that, while others waited */
	int64		held_up_us = 0; /* in all, while others waited */
	uint32		earlier_failures = merge_worker_failures(); /* of other batches */
	uint32		seen_failures = earlier_failures;

	while (next != 0 && next <= last)
	{
		const int64 limit_us = quorum_max_apply_delay_ms * INT64CONST(1000);
		const int64 before = next;
		const uint32 failures = merge_worker_failures();
		const bool	is_blocked = failures != seen_failures && failures - earlier_failures >= BLOCKED_FAILURES;
		int64		took_us = -node_monotonic_us();

		if (Max(idle_us, held_up_us) > Max(limit_us, STALL_US) || (is_blocked && stalled_us > STALL_US))
			given_up = next;
		if (next == given_up)
			return false;
		seen_failures = failures;
		node_pause(ASYNC_POLL_MS);
		took_us = Min(took_us + node_monotonic_us(), LONGEST_POLL_US);
		idle_us += took_us;
		if (holds_up_others())
		{
			stalled_us += took_us;
			held_up_us += took_us;
		}
		if ((next = next_batch()) != before)
		{
			idle_us = stalled_us = 0;
			earlier_failures = merge_worker_failures();
		}
	}
	return true;
}

void
async_await_merge(void)
{
	const bool	has_batches = OidIsValid(own_table_oid("async_batch_pkey")) && next_batch() != 0;
	const List *using = has_batches ? async_tables_using_catalog(tables_asynchronous_ids(), USES_CODE) : NIL;

	if (using != NIL)
		(void) await_batch(batch_to_await(using));
}

bool
async_await_all_merges(void)
{
	return await_batch(PG_INT64_MAX);
}
