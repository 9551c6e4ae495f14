/*-------------------------------------------------------------------------
 *
 * tablesync_yield.c
 *		On the source of a table sync: letting the sync pass prepared transactions.
 *
 * A prepared transaction that has altered or truncated a table keeps all readers out of it, and so
 * blocks a table sync that copies from this member. That can be a deadlock: the transaction's
 * decision needs a majority, and the majority may need the member that is waiting for the copy.
 *
 * On each member, a prepared transaction of the cluster is a row of quorum._prepared and a "native"
 * prepared transaction of PostgreSQL, which has the locks (prepared/README.md). This file
 * guarantees that a native transaction does not hold up a table sync permanently, and that no
 * change of the prepared transaction is lost by that. There are two cases:
 *
 * 1. Usually the native transaction can be made again from the row. When tablesync_is_blocked()
 *    says so, the apply worker rolls back all such native transactions, and makes them again once
 *    tablesync_is_passing() is false. The leader holds their keys all the while, so no conflicting
 *    write can commit although the locks are gone.
 *
 * 2. A transaction that has also changed ordinary tables on this member has a "local part". That
 *    part is not in the log, and a rollback would lose it. So we grant the table sync its locks in
 *    spite of that transaction. The sync then sees catalogs and files as they were before it. This
 *    is safe while the transaction stays prepared, and if it is rolled back. A commit, however,
 *    could remove the files that are being read. So tablesync_end_readers() first terminates those
 *    sessions, and the table sync begins again.
 *
 * Case 2 applies only if the table sync connects as a superuser. Any other waits for the decision.
 *
 * Only the apply worker calls these functions, and only it ends native transactions. So none can
 * commit between our look at the locks and our granting one.
 *
 * In the queries, a lock without a pid belongs to a prepared transaction. A native transaction
 * deletes its row of quorum._prepared, so that its commit removes the row atomically. Until then
 * the row's xmax identifies it. Column local_node of the row names the member that has the local
 * part, and is 0 if there is none.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/memutils.h"

#include "lib/background_job.h"
#include "lib/own_table.h"
#include "copy/tablesync_internal.h"
#include "pg/lock_queue.h"

#define CHECK_INTERVAL_US	INT64CONST(250000)
#define NEXT_LOCK_MS		10

/*
 * Defines "l", one snapshot of pg_locks, and "of_sync", the locks of the sessions of table syncs.
 * Any role can choose their application_name, so the role is checked too. Otherwise an ordinary
 * user could make prepared transactions give up their locks.
 */
#define WITH_LOCKS \
	"WITH l AS MATERIALIZED (TABLE pg_locks), of_sync AS (SELECT l.*, usesysid FROM l JOIN pg_stat_activity USING (pid) " \
	"WHERE application_name IN ('pg_quorum table sync', '" TABLESYNC_DUMP_NAME "') AND pg_has_role(usesysid, 'quorum_admin', 'MEMBER')) "

/* Does the lock "held" conflict with that of a reader? Reading a sequence takes RowExclusiveLock. */
#define EXCLUDES_READER \
	"reader.locktype = 'relation' AND held.locktype = 'relation' AND held.granted AND (held.mode = 'AccessExclusiveLock' " \
	"OR reader.mode = 'RowExclusiveLock' AND held.mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock'))"

/*
 * The relations that a table sync has waited for, and still has or awaits a lock on, as an array
 * literal in TopMemoryContext; or NULL. While there are any, no native transaction is made again.
 *
 * This has nothing to do with the contested tables of large transactions.
 */
static char *contested = NULL;
static int64 checked_us = 0;

/* The apply worker asks between entries, and reading pg_locks that often would slow it down. */
static bool
is_check_due(void)
{
	if (node_monotonic_us() - checked_us < CHECK_INTERVAL_US)
		return false;
	checked_us = node_monotonic_us();
	return true;
}

/* Replaces `contested` by the query's result. $1 is the present value, and $2 this member's id. */
static void
update_contested(const char *query)
{
	char	   *relations;

	jobworker_start_xact();

	/* A session whose lock blocks this query is canceled, as if it blocked the next entry. */
	node_apply_busy(node_applied_index() + 1);
	relations = internal_sql_value(psprintf("WITH prepared AS (SELECT xmax AS deleter, local_node "
											"FROM %s) SELECT * FROM (%s) q",
											own_table_in_sql("_prepared"), query),
								   SQL_TEXT(contested != NULL ? contested : "{}"),
								   SQL_INT8(node_id()));
	if (contested != NULL)
		pfree(contested);
	contested = relations != NULL ? MemoryContextStrdup(TopMemoryContext, relations) : NULL;
	jobworker_commit_xact();
	node_apply_busy(0);
}

/*
 * This reads without a lock. A wrong answer only costs a query, or delays us until the next check.
 */
static bool
any_process_waits(void)
{
	for (int i = 0; i < MaxBackends; i++)
		if (((volatile PGPROC *) GetPGProcByNumber(i))->waitLock != NULL)
			return true;
	return false;
}

/*
 * Case 2: grants the sessions of table syncs the locks that they wait for, if all conflicting
 * holders are native transactions with a local part here. Returns false if there is no such lock.
 *
 * This overrides PostgreSQL's locking, so it is limited to superusers' sessions, and to the modes
 * that reading a table or a sequence needs.
 *
 * A conflicting holder that is a running session could commit at any time and remove the files,
 * without a call of tablesync_end_readers(). That is why the query asks about all holders.
 */
static bool
grant_awaited_locks(void)
{
	List	   *locks;
	ListCell   *lc;

	jobworker_start_xact();
	node_apply_busy(node_applied_index() + 1);
	locks = internal_sql_rows(psprintf(WITH_LOCKS "SELECT reader.pid, relation, "
									   "reader.mode = 'AccessShareLock' "
									   "FROM of_sync reader JOIN l held USING (database, relation) "
									   "JOIN pg_class c ON c.oid = relation "
									   "JOIN pg_roles r ON r.oid = usesysid "
									   "WHERE NOT reader.granted AND rolsuper AND " EXCLUDES_READER
									   " AND (reader.mode = 'AccessShareLock' "
									   "OR reader.mode = 'RowExclusiveLock' AND relkind = 'S') "
									   "GROUP BY 1, 2, 3 HAVING bool_and(held.pid IS NULL "
									   "AND held.virtualtransaction IN ("
									   "SELECT virtualtransaction FROM l JOIN %s p "
									   "ON p.xmax = transactionid WHERE local_node = %u))",
									   own_table_in_sql("_prepared"), node_id()));
	foreach(lc, locks)
	{
		char	  **row = lfirst(lc);

		lock_queue_force(BackendPidGetProc(atoi(row[0])), atooid(row[1]),
						 row[2][0] == 't' ? AccessShareLock : RowExclusiveLock);
	}
	jobworker_commit_xact();
	node_apply_busy(0);
	return locks != NIL;
}

/*
 * Once the sync has a table's lock, it asks for those of the indexes and the TOAST table. So after
 * a grant we keep looking until the next check is due, instead of granting one lock for each check.
 */
static void
pass_local_parts(void)
{
	if (!any_process_waits() || !grant_awaited_locks())
		return;
	while (!is_check_due())
	{
		node_pause(NEXT_LOCK_MS);
		if (any_process_waits())
			(void) grant_awaited_locks();
	}
}

/*
 * Terminates the sessions that have a lock which conflicts with one of this native transaction.
 * Only grant_awaited_locks() can have caused that. Repeats until those sessions are gone.
 *
 * The join also pairs the native transaction's locks with themselves. Those have no pid, so they
 * add only NULLs, which bool_or() ignores.
 */
void
tablesync_end_readers(TransactionId native_xid)
{
	Assert(IsTransactionState());
	Assert(TransactionIdIsValid(native_xid));
	while (internal_sql_value("WITH l AS MATERIALIZED (TABLE pg_locks) SELECT bool_or(pg_terminate_backend(reader.pid)) "
							  "FROM l reader JOIN l held USING (database, relation) WHERE reader.granted AND " EXCLUDES_READER
							  " AND held.pid IS NULL AND held.virtualtransaction IN (SELECT virtualtransaction FROM l WHERE transactionid = $1)",
							  SQL_ARG(XIDOID, TransactionIdGetDatum(native_xid))) != NULL)
		node_pause(NEXT_LOCK_MS);
}

/*
 * Does a table sync wait for a native transaction of case 1? The caller then rolls those back. Case
 * 2 is dealt with on the way.
 */
bool
tablesync_is_blocked(void)
{
	/*
	 * If relations are contested, the native transactions of case 1 that existed then are rolled
	 * back already. One that a session has prepared since is noticed only when none is contested.
	 */
	if (contested != NULL || !is_check_due() || !any_process_waits())
		return false;
	pass_local_parts();

	/* Case 1: what the sync still waits for, because of a transaction without a local part here. */
	update_contested(WITH_LOCKS "SELECT array_agg(relation) FROM of_sync "
					 "JOIN l held USING (database, relation) "
					 "WHERE NOT of_sync.granted AND held.pid IS NULL "
					 "AND held.virtualtransaction IN ("
					 "SELECT virtualtransaction FROM l JOIN prepared ON deleter = transactionid "
					 "WHERE local_node <> $2)");
	return contested != NULL;
}

/*
 * Is a table sync still using a relation for which native transactions were rolled back? Making
 * them again too early would block the apply worker behind the sync's locks, or get the sync
 * canceled.
 */
bool
tablesync_is_passing(void)
{
	if (contested != NULL && is_check_due())
	{
		pass_local_parts();

		/*
		 * Keep the relations that the sync still uses. A new native transaction would wait for
		 * those.
		 */
		update_contested(WITH_LOCKS "SELECT array_agg(relation) FROM of_sync WHERE relation = ANY ($1::oid[])");
	}
	return contested != NULL;
}
