/*-------------------------------------------------------------------------
 *
 * lock_deadlock.c
 *		Detecting deadlocks that involve both cluster-wide and local locks.
 *
 * The leader finds cycles among cluster-wide locks, and PostgreSQL finds them
 * among its own. Neither sees a mixed cycle, such as a session that holds a
 * row lock and requests an advisory lock whose holder waits for that row. So a
 * session that has waited for a while combines the two graphs
 * (quorum._deadlock). If several sessions find the same cycle, only one
 * aborts.
 *
 * A cycle through PostgreSQL locks on two different servers is not detected,
 * since each knows only its own. lock_timeout resolves it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/snapmgr.h"

#include "lib/internal_sql.h"
#include "features/lock/sql/lock_sql.h"
#include "node/node.h"

void
lock_check_deadlock(void)
{
	Oid			types[] = {INT8OID, INT4OID};
	Datum		values[] = {Int64GetDatum(node_id()), Int32GetDatum(MyProcPid)};
	SavedRole	saved;
	char	   *cycle;

	internal_sql_begin(&saved);

	/*
	 * Locks are read from memory. A new snapshot is not needed, and parallel
	 * mode allows none.
	 */
	PushActiveSnapshot(ActiveSnapshotSet() ? GetActiveSnapshot() : GetLatestSnapshot());
	internal_sql_read("SELECT quorum._deadlock($1, $2)", 2, types, values);
	PopActiveSnapshot();
	cycle = internal_sql_text(0, 1);
	if (cycle != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
				 errmsg("deadlock detected"),
				 errdetail("These processes wait for each other, for locks of the cluster and of this server: %s.", cycle),
				 errhint("See quorum.locks and pg_locks.")));
	internal_sql_end(&saved);
}
