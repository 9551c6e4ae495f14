/*-------------------------------------------------------------------------
 *
 * table_check.c
 *		Checks for table features that would make members diverge.
 *
 * Run when a table is added and after schema changes.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/partcache.h"
#include "utils/snapmgr.h"

#include "rows/keys.h"
#include "rows/tables.h"

#define TRIED_ROWS	100

/*
 * A row lies in the partition that the origin chose, but queries of other members
 * would look for it by their own hash.
 */
static void
check_partition_key(Relation rel)
{
	PartitionKey key = RelationGetPartitionKey(rel);

	for (int i = 0; key->strategy == PARTITION_STRATEGY_HASH && i < key->partnatts; i++)
		if (!keys_hashes_alike(key->parttypid[i]))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("table \"%s\" is partitioned by the hash of a value of type %s, which differs from member to member",
							RelationGetRelationName(rel), format_type_be(key->parttypid[i])),
					 errhint("Partition it by LIST or RANGE, or by the hash of another column.")));
}

/*
 * A new index's expressions worked in this session; check that they also work
 * without its search_path.
 */
static void
try_rows(Relation rel)
{
	RelPlan    *plan = keys_plan(rel);
	TupleTableSlot *slot;
	TableScanDesc scan;
	bool		any = false;

	for (int i = 0; i < plan->nuniques; i++)
		any |= plan->uniques[i].user_code;
	if (!any)
		return;
	slot = table_slot_create(rel, NULL);
	PushActiveSnapshot(GetLatestSnapshot());
	scan = table_beginscan(rel, GetActiveSnapshot(), 0, NULL);
	for (int i = 0; i < TRIED_ROWS && table_scan_getnextslot(scan, ForwardScanDirection, slot); i++)
		keys_try_row(plan, slot);
	table_endscan(scan);
	PopActiveSnapshot();
	ExecDropSingleTupleTableSlot(slot);
}

void
keys_check_table(Oid relid)
{
	List	   *relids = tables_with_partitions(relid, NoLock);
	ListCell   *lc;

	foreach(lc, relids)
	{
		Relation	rel = try_table_open(lfirst_oid(lc), AccessShareLock);

		if (rel == NULL)
			continue;			/* dropped */
		if (rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE)
			check_partition_key(rel);
		else if (keys_rel_kind(lfirst_oid(lc)) == REL_REPLICATED)
			try_rows(rel);
		table_close(rel, AccessShareLock);
	}
}
