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
 * A locking clause takes the cluster's lock of a row before PostgreSQL's, and other
 * statements take only the latter. That can close a cycle which one server does not
 * have: a session holds the first lock and waits for the second, whose holder then
 * asks for the first. So if all sessions of a cycle are on this server, one that
 * waits for an optional row lock goes on without it, and PostgreSQL's locks decide.
 *
 * A cycle through PostgreSQL locks on two different servers is not detected,
 * since each knows only its own. lock_timeout resolves it. A locking clause must
 * not hang without that setting, so it fails once it has long seen this server's
 * part of such a cycle.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/snapmgr.h"

#include "lib/internal_sql.h"
#include "features/lock/sql/lock_sql.h"
#include "node/node.h"

/* A cycle that cannot be proved is assumed after so many times deadlock_timeout. */
#define SUSPICION_TIMEOUTS	10

/* The sessions of a cycle, and whether all of them are on this server. */
#define CYCLE_SQL \
	"SELECT c, c ~ ('^(' || $1 || '/[0-9]+(, )?)+$') FROM quorum._deadlock($1, $2) c"

/*
 * A session that waits for this one in PostgreSQL, and has a lock of the cluster for which another
 * waits. A cycle through a second server also has a session there that waits in the cluster.
 */
#define SUSPECT_SQL \
	"WITH RECURSIVE lock AS MATERIALIZED (SELECT * FROM quorum._locks()), " \
	"behind(pid) AS (SELECT $2 UNION SELECT l.pid FROM behind b, pg_locks l " \
	"WHERE NOT l.granted AND b.pid = ANY (pg_blocking_pids(l.pid))) " \
	"SELECT min(g.pid) FROM lock g JOIN lock w USING (key_type, key) " \
	"WHERE g.granted AND NOT w.granted AND g.node_id = $1 AND g.pid <> $2 " \
	"AND g.pid IN (SELECT pid FROM behind) " \
	"AND EXISTS (SELECT FROM lock WHERE NOT granted AND node_id <> $1)"

/* Runs one of those queries, and returns its first column. */
static char *
ask_about_session(const char *sql)
{
	Oid			types[] = {INT8OID, INT4OID};
	Datum		values[] = {Int64GetDatum(node_id()), Int32GetDatum(MyProcPid)};

	/*
	 * Locks are read from memory. A new snapshot is not needed, and parallel
	 * mode allows none.
	 */
	PushActiveSnapshot(ActiveSnapshotSet() ? GetActiveSnapshot() : GetLatestSnapshot());
	internal_sql_read(sql, 2, types, values);
	PopActiveSnapshot();
	return internal_sql_text(0, 1);
}

bool
lock_check_deadlock(bool is_optional, int64 waited_us)
{
	SavedRole	saved;
	char	   *cycle;
	char	   *suspect = NULL;
	bool		goes_on;

	internal_sql_begin(&saved);
	cycle = ask_about_session(CYCLE_SQL);
	goes_on = is_optional && cycle != NULL && internal_sql_text(0, 2)[0] == 't';
	if (cycle != NULL && !goes_on)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
				 errmsg("deadlock detected"),
				 errdetail("These processes wait for each other, for locks of the cluster and of this server: %s.", cycle),
				 errhint("See quorum.locks and pg_locks.")));
	if (is_optional && !goes_on && waited_us / 1000 / SUSPICION_TIMEOUTS >= DeadlockTimeout)
		suspect = ask_about_session(SUSPECT_SQL);
	if (suspect != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
				 errmsg("deadlock suspected"),
				 errdetail("Process %s waits for this transaction and has a lock that others wait "
						   "for, which may close a cycle through another member.", suspect),
				 errhint("The transaction might succeed if retried.")));
	internal_sql_end(&saved);
	return goes_on;
}
