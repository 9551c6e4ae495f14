/*-------------------------------------------------------------------------
 *
 * read_plan.c
 *		Detecting plans that are too old for the read level.
 *
 * A statement is planned before it waits. Most schema changes that arrive
 * meanwhile need a lock that it holds, and cancel it. ATTACH PARTITION and
 * INHERIT do not, and the plan would silently lack the new table's rows.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_inherits.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "features/consistency/read.h"
#include "node/apply_conflict.h"

static bool
has_child_after(Oid parent, Snapshot snapshot)
{
	Relation	inherits = table_open(InheritsRelationId, AccessShareLock);
	bool		found = false;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_inherits_inhparent, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(parent));
	scan = systable_beginscan(inherits, InheritsParentIndexId, true, NULL, 1, &key);
	while (!found && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		TransactionId xmin = HeapTupleHeaderGetXmin(tuple->t_data);

		found = !TransactionIdIsCurrentTransactionId(xmin) && XidInMVCCSnapshot(xmin, snapshot);
	}
	systable_endscan(scan);
	table_close(inherits, AccessShareLock);
	return found;
}

void
read_check_plan(const QueryDesc *query, ReadLevel level)
{
	ListCell   *lc;

	foreach(lc, query->plannedstmt->rtable)
	{
		const RangeTblEntry *table = lfirst_node(RangeTblEntry, lc);

		if (table->rtekind == RTE_RELATION && has_child_after(table->relid, query->snapshot))
			ereport(ERROR,
					(conflict_errcode(),
					 errmsg("the plan is older than read consistency \"%s\" requires", read_level_name(level)),
					 errdetail("Table \"%s\" got a partition or child while the statement waited.", get_rel_name(table->relid)),
					 errhint("The transaction might succeed if retried.")));
	}
}
