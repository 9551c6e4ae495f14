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
 * The apply worker calls both functions, between entries.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/memutils.h"

#include "lib/background_job.h"
#include "membership/tablesync/tablesync_internal.h"

#define CHECK_INTERVAL_US	INT64CONST(250000)

/* Any role can choose such a name. */
#define WITH_LOCKS \
	"WITH l AS MATERIALIZED (TABLE pg_locks), of_sync AS (SELECT l.* FROM l JOIN pg_stat_activity USING (pid) " \
	"WHERE application_name IN ('pg_quorum table sync', '" TABLESYNC_DUMP_NAME "') AND pg_has_role(usesysid, 'quorum_admin', 'MEMBER')) "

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

bool
tablesync_is_blocked(void)
{
	if (contested != NULL || !is_check_due() || !any_process_waits())
		return false;
	update_contested(WITH_LOCKS "SELECT array_agg(relation) FROM of_sync JOIN l held USING (database, relation) "
					 "WHERE NOT of_sync.granted AND held.pid IS NULL AND held.virtualtransaction IN ("
					 "SELECT virtualtransaction FROM l JOIN quorum._prepared p ON p.xmax = transactionid WHERE local_node <> $2)");
	return contested != NULL;
}

bool
tablesync_is_passing(void)
{
	if (contested != NULL && is_check_due())
		update_contested(WITH_LOCKS "SELECT array_agg(relation) FROM of_sync WHERE relation = ANY ($1::oid[])");
	return contested != NULL;
}
