/*-------------------------------------------------------------------------
 *
 * tablesync_index.c
 *		Completing a table sync although an index cannot be built from the copied rows.
 *
 * The rows are committed in the cluster, so this member has to take them. But an index can fail on
 * them here, for example because its function is falsely marked IMMUTABLE. Such an index is
 * "forced": built without checks or empty, and if need be marked invalid
 * (ddl/index_jobs/forced_index.h). This file has the two places in which a table sync needs more
 * than that: later statements of a dump that name such an index, and the rebuild of all indexes
 * when a table gets a new heap.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/multixact.h"
#include "access/table.h"
#include "access/toast_internals.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_constraint.h"
#include "commands/cluster.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "ddl/index_jobs/forced_index.h"
#include "ddl/statement_summary.h"
#include "lib/code_limit.h"
#include "lib/subxact.h"
#include "copy/tablesync_internal.h"

/* ---------- statements about such an index ---------- */

/*
 * Called when a statement of a dump has failed. If it is one that fails on a forced index, makes
 * its change directly in the catalogs, and returns true.
 */
bool
tablesync_force_on_index(const TablesyncStatement *statement)
{
	StatementSummary summary = ddl_summarize(statement->stmt);
	Oid			target = summary.altered ? RangeVarGetRelid(summary.altered, NoLock, true) : InvalidOid;
	Oid			index;
	Relation	rel;

	/* CLUSTER ON refuses an invalid index. */
	if (OidIsValid(target) && summary.clusters_on != NULL)
		return internal_sql_get_result(psprintf("UPDATE pg_index SET indisclustered = true WHERE indexrelid = %u RETURNING 1",
												get_relname_relid(summary.clusters_on, get_rel_namespace(target)))) != NULL;
	if (!OidIsValid(target) || summary.attached_index == NULL)
		return false;

	/* ATTACH PARTITION evaluates the index's expressions, to compare them with the parent's. */
	index = RangeVarGetRelid(summary.attached_index, AccessExclusiveLock, true);
	if (!OidIsValid(index) || get_rel_relispartition(index))
		return false;
	rel = index_open(index, NoLock);
	IndexSetParentIndex(rel, target);
	if (OidIsValid(get_index_constraint(target)))
		ConstraintSetParentConstraint(get_index_constraint(index), get_index_constraint(target), rel->rd_index->indrelid);
	index_close(rel, NoLock);
	CommandCounterIncrement();
	return true;
}

/* ---------- the indexes of a new heap ---------- */

static void
swap(void *arg)
{
	const Oid  *heaps = arg;
	Relation	new_heap = table_open(heaps[1], NoLock);

	/* finish_heap_swap() expects the TOAST table and its index to be locked. */
	if (OidIsValid(new_heap->rd_rel->reltoastrelid))
		(void) toast_get_valid_index(new_heap->rd_rel->reltoastrelid, AccessExclusiveLock);
	table_close(new_heap, NoLock);
	finish_heap_swap(heaps[0], heaps[1], false, false, false, true,
					 RecentXmin, ReadNextMultiXactId(), get_rel_persistence(heaps[0]));
}

/* PostgreSQL ignores an index that is not live, and so does not rebuild it with its table. */
static void
set_live(Oid table, const char *index, bool live)
{
	(void) internal_sql_get_result(psprintf("UPDATE pg_index SET indislive = %s WHERE indexrelid = %s",
											live ? "true" : "false", index));
	CacheInvalidateRelcacheByRelid(table);
	CommandCounterIncrement();
}

/* Gives the table the rows of new_heap, and rebuilds its indexes. */
void
tablesync_swap_heap(Oid relid, Oid new_heap)
{
	Oid			heaps[] = {relid, new_heap};
	List	   *indexes;

	code_limit_set_each(quorum_max_evaluation_time_ms);
	if (subxact_try(swap, heaps) == NULL)
		return;

	/*
	 * Probably an index has failed, and we do not know which. Hide the indexes from the swap, and
	 * build them one by one afterwards. Plain unique indexes stay: applying finds rows by them, and
	 * a failure of one means that the copy is damaged, which has to fail the sync.
	 */
	indexes = internal_sql_column("SELECT indexrelid FROM pg_index WHERE indrelid = $1 "
								  "AND indislive AND (indexprs IS NOT NULL OR indpred IS NOT NULL "
								  "OR NOT indisunique)", SQL_OID(relid));
	foreach_ptr(char, index, indexes)
		set_live(relid, index, false);
	swap(heaps);
	CommandCounterIncrement();
	foreach_ptr(char, index, indexes)
	{
		set_live(relid, index, true);
		forced_index_rebuild(relid, atooid(index));
	}
}
