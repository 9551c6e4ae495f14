/*-------------------------------------------------------------------------
 *
 * lock_deadlock.c
 *		Deadlocks that lead through locks of the cluster and locks of this server.
 *
 * The leader finds cycles of requests for locks of the cluster, PostgreSQL those of its own
 * locks: rows, tables, values of unique indexes. Neither sees one that has both, such as
 * a session that holds a row and asks for an advisory lock whose holder waits for the row. So a
 * session that has waited for long puts the two graphs together (quorum._deadlock). Of
 * those that find the same cycle one gives up.
 *
 * A cycle through PostgreSQL's locks on two servers is not found: each knows its own
 * only. lock_timeout ends it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/snapmgr.h"

#include "lib/internal_sql.h"
#include "lock/lock_sql.h"
#include "session/session.h"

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
