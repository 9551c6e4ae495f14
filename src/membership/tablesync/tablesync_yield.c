/*-------------------------------------------------------------------------
 *
 * tablesync_yield.c
 *		On the source: letting a table sync pass prepared transactions.
 *
 * One that has altered or truncated a table keeps all readers out. Its decision
 * needs a majority, which may need the member that is waiting for that table. So
 * the apply worker rolls the native transactions back, as it does when they block
 * an entry, and makes them again once the table sync has left the table. Their keys
 * are held all the while (prepared/README.md).
 *
 * One that has changed ordinary tables cannot be made again. The table sync is
 * granted its locks in spite of that one, and sees catalogs and files as they were
 * before it. That is safe while it stays prepared, or if it is rolled back. Before
 * it commits, those sessions are terminated, and the table sync begins again.
 *
 * Only the apply worker calls these functions, and only it ends native transactions.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/memutils.h"

#include "lib/background_job.h"
#include "membership/tablesync/tablesync_internal.h"
#include "pg/lock_queue.h"

#define CHECK_INTERVAL_US	INT64CONST(250000)
#define NEXT_LOCK_MS		10

/* Any role can choose such a name. */
#define WITH_LOCKS \
	"WITH l AS MATERIALIZED (TABLE pg_locks), of_sync AS (SELECT l.*, usesysid FROM l JOIN pg_stat_activity USING (pid) " \
	"WHERE application_name IN ('pg_quorum table sync', '" TABLESYNC_DUMP_NAME "') AND pg_has_role(usesysid, 'quorum_admin', 'MEMBER')) "

/* Does the lock "held" conflict with that of a reader? Reading a sequence takes RowExclusiveLock. */
#define EXCLUDES_READER \
	"reader.locktype = 'relation' AND held.locktype = 'relation' AND held.granted AND (held.mode = 'AccessExclusiveLock' " \
	"OR reader.mode = 'RowExclusiveLock' AND held.mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock'))"

/* The relations that a table sync has waited for, as an array; or NULL. In TopMemoryContext. */
static char *contested = NULL;
static int64 checked_us = 0;

static bool
is_check_due(void)
{
	if (node_monotonic_us() - checked_us < CHECK_INTERVAL_US)
		return false;
	checked_us = node_monotonic_us();
	return true;
}

/* The query gets the present ones, and this member's id. */
static void
update_contested(const char *query)
{
	char	   *relations;

	jobworker_start_xact();
	node_apply_busy(node_applied_index() + 1);
	relations = internal_sql_value(query, SQL_TEXT(contested != NULL ? contested : "{}"), SQL_INT8(node_id()));
	if (contested != NULL)
		pfree(contested);
	contested = relations != NULL ? MemoryContextStrdup(TopMemoryContext, relations) : NULL;
	jobworker_commit_xact();
	node_apply_busy(0);
}

/* Without a lock: it only saves a query. */
static bool
any_process_waits(void)
{
	for (int i = 0; i < MaxBackends; i++)
		if (((volatile PGPROC *) GetPGProcByNumber(i))->waitLock != NULL)
			return true;
	return false;
}

/* Grants what only transactions with a local part stand in the way of. False if there is nothing. */
static bool
grant_awaited_locks(void)
{
	SavedRole	saved;
	bool		found;

	jobworker_start_xact();
	node_apply_busy(node_applied_index() + 1);
	internal_sql_begin(&saved);
	internal_sql_execute(psprintf(WITH_LOCKS "SELECT reader.pid, relation, reader.mode = 'AccessShareLock' "
								  "FROM of_sync reader JOIN l held USING (database, relation) JOIN pg_class c ON c.oid = relation "
								  "JOIN pg_roles r ON r.oid = usesysid WHERE NOT reader.granted AND rolsuper AND " EXCLUDES_READER
								  " AND (reader.mode = 'AccessShareLock' OR reader.mode = 'RowExclusiveLock' AND relkind = 'S') "
								  "GROUP BY 1, 2, 3 HAVING bool_and(held.pid IS NULL AND held.virtualtransaction IN ("
								  "SELECT virtualtransaction FROM l JOIN quorum._prepared p ON p.xmax = transactionid WHERE local_node = %u))",
								  node_id()));
	found = SPI_processed > 0;
	for (uint64 i = 0; i < SPI_processed; i++)
		lock_queue_force(BackendPidGetProc((int) strtol(internal_sql_text(i, 1), NULL, 10)), atooid(internal_sql_text(i, 2)),
						 internal_sql_text(i, 3)[0] == 't' ? AccessShareLock : RowExclusiveLock);
	internal_sql_end(&saved);
	jobworker_commit_xact();
	node_apply_busy(0);
	return found;
}

/* After a table it asks for indexes and TOAST, so stay for a moment. */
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

void
tablesync_end_readers(TransactionId native_xid)
{
	while (internal_sql_value("WITH l AS MATERIALIZED (TABLE pg_locks) SELECT bool_or(pg_terminate_backend(reader.pid)) "
							  "FROM l reader JOIN l held USING (database, relation) WHERE reader.granted AND " EXCLUDES_READER
							  " AND held.pid IS NULL AND held.virtualtransaction IN (SELECT virtualtransaction FROM l WHERE transactionid = $1)",
							  SQL_ARG(XIDOID, TransactionIdGetDatum(native_xid))) != NULL)
		node_pause(NEXT_LOCK_MS);
}

bool
tablesync_is_blocked(void)
{
	if (contested != NULL || !is_check_due() || !any_process_waits())
		return false;
	pass_local_parts();
	update_contested(WITH_LOCKS "SELECT array_agg(relation) FROM of_sync JOIN l held USING (database, relation) "
					 "WHERE NOT of_sync.granted AND held.pid IS NULL AND held.virtualtransaction IN ("
					 "SELECT virtualtransaction FROM l JOIN quorum._prepared p ON p.xmax = transactionid WHERE local_node <> $2)");
	return contested != NULL;
}

bool
tablesync_is_passing(void)
{
	if (contested != NULL && is_check_due())
	{
		pass_local_parts();
		update_contested(WITH_LOCKS "SELECT array_agg(relation) FROM of_sync WHERE relation = ANY ($1::oid[])");
	}
	return contested != NULL;
}
