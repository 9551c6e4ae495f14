/*-------------------------------------------------------------------------
 *
 * own_commit.c
 *		Commits of this member's own entries, while the WAL is being decoded.
 *
 * Normally an entry's commit record carries its index as the progress of our replication origin,
 * which tells after a crash which entries the tables have. But a consumer of logical decoding that
 * asks for local changes only (origin = none, only-local) skips each transaction whose commit
 * record has a replication origin. It would miss this member's own writes.
 *
 * So while there is a logical slot, the commit record of an own entry has none. A row of
 * quorum._own_commit carries the index instead, and commits with the entry. The replication origin
 * is advanced in memory afterwards, which crash recovery does not repeat.
 *
 * The applied index after a crash is therefore the higher of the replication origin's progress and
 * the highest row. That row is never deleted.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "replication/logicalworker.h"
#include "replication/origin.h"

#include "rows/store/apply.h"
#include "rows/store/own_commit.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "pg/logical_slots.h"

static const TableShape own_commit_shape = {true, {INT8OID, TIMESTAMPTZOID}};

/* What a subscription writes has come from elsewhere, and must not be sent back there. */
static bool
is_local_change(void)
{
	return replication_is_applying() ? replication_is_own_entry() : !IsLogicalWorker();
}

/*
 * Returns true if a row carries the index, so that the commit record must have no replication
 * origin.
 */
bool
own_commit_store(uint64 index, TimestampTz timestamp)
{
	Datum		values[] = {Int64GetDatum((int64) index), TimestampTzGetDatum(timestamp)};
	bool		nulls[lengthof(values)] = {false};
	Relation	rel;

	Assert(TransactionIdIsValid(GetTopTransactionIdIfAny()));

	/*
	 * While the progress is 0, own_commit_progress() would ignore the row, so use the normal way.
	 */
	if (!is_local_change() || !logical_slots_in_use() ||
		replorigin_get_progress(ordercommit_origin(), false) == 0)
		return false;
	rel = own_table_check(table_open(relid_by_name("quorum", OWN_COMMIT_TABLE), RowExclusiveLock),
						  &own_commit_shape);
	simple_heap_insert(rel, own_table_form_tuple(rel, lengthof(values), values, nulls));
	table_close(rel, NoLock);
	return true;
}

uint64
own_commit_progress(uint64 origin_progress)
{
	uint64		highest;

	/* An origin that was reset says that the rows are of another log. */
	if (origin_progress == 0)
		return origin_progress;
	highest = strtou64(internal_sql_get_result("SELECT coalesce(max(entry), 0) FROM quorum." OWN_COMMIT_TABLE), NULL, 10);
	return Max(origin_progress, highest);
}
