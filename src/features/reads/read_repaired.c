/*-------------------------------------------------------------------------
 *
 * read_repaired.c
 *		Reading a table that a repair has brought further on in the log than the others.
 *
 * Such a table shows parts of transactions whose changes the other tables still lack. So at every
 * read level, a statement on it waits until the others have caught up. Statements on other tables
 * see an earlier, whole state, as do snapshots from before the repair. A standby knows no log
 * indexes, and refuses the table until its primary has recorded that the others have caught up.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xlog.h"
#include "utils/lsyscache.h"

#include "features/reads/read.h"
#include "apply_entry/repair_ahead.h"
#include "compat.h"
#include "node/apply_conflict.h"
#include "node/node.h"
#include "rows/tables.h"

#define POLL_US		INT64CONST(50000)

static bool
is_among(const Ahead *table, const List *relids)
{
	foreach_oid(relid, relids)
		if (tables_id_of_oid(relid) == table->table_id)
			return true;
	return false;
}

/* A former member applies what it knows to be committed. Beyond that, it serves what it has. */
static bool
can_catch_up(const Ahead *table)
{
	return member_may(NEED_MEMBERSHIP) || (table->until <= node_commit_index() && !member_is(MEMBER_CANNOT_APPLY));
}

/* The entry never comes if quorum.force_new_cluster() has dropped it. */
static void
await_other_tables(const Ahead *table)
{
	const int64 deadline_us = node_monotonic_us() + quorum_read_timeout_ms * INT64CONST(1000);

	while (repair_any_is_ahead() && can_catch_up(table) && !node_wait_applied(table->until, node_monotonic_us() + POLL_US))
		if (quorum_read_timeout_ms > 0 && node_monotonic_us() >= deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this member has not caught up with repaired table \"%s\" within quorum.read_timeout (%d ms)",
							get_rel_name(tables_oid_of(table->table_id)), quorum_read_timeout_ms),
					 errdetail("That table is at entry " UINT64_FORMAT " of the log, the others are at entry " UINT64_FORMAT ".",
							   table->until, node_applied_index()),
					 errhint("Retry, or use another member; quorum.status shows the progress.")));
}

bool
read_reach_repaired(const List *relids, bool reads_others, Snapshot snapshot)
{
	bool		is_whole = true;
	List	   *tables;

	if (!repair_xact_may_see_ahead())
		return true;
	tables = repair_ahead_in(snapshot);
	foreach_ptr(const Ahead, table, tables)
	{
		if (!reads_others && !is_among(table, relids))
			continue;
		if (RecoveryInProgress())
			read_report_repaired();
		await_other_tables(table);

		/*
		 * A snapshot from before the wait still lacks the other tables' changes. Let the caller
		 * know.
		 */
		is_whole &= !can_catch_up(table) || read_snapshot_holds(snapshot, table->until);
	}
	list_free_deep(tables);
	return is_whole;
}

void
read_report_repaired(void)
{
	ereport(ERROR,
			(conflict_errcode(),
			 errmsg("could not read a repaired table with a snapshot taken before the other tables had caught up"),
			 errdetail("The table has changes of transactions that the snapshot shows nowhere else."),
			 errhint("The transaction might succeed if retried.")));
}
