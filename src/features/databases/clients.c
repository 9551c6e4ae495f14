/*-------------------------------------------------------------------------
 *
 * clients.c
 *		What a change of the mode, and a database without the extension, mean for clients.
 *
 * A statement in a further database that lacks the extension would take effect on
 * this server alone. So the statement waits until a worker has installed the
 * extension. The session starts that worker itself, and therefore depends on no
 * other process, whether the database is new, or a crash has come in between.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "tcop/utility.h"
#include "utils/backend_status.h"
#include "utils/inval.h"
#include "utils/timestamp.h"

#include "compat.h"
#include "ddl/remote/ddl_trial.h"
#include "features/databases/databases_internal.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/process_frame.h"
#include "lib/sleep.h"
#include "rows/capture.h"
#include "rows/store/apply.h"
#include "rows/tables.h"
#include "settings.h"

#define POLL_MS		10

void
clients_close(TimestampTz until)
{
	List	   *pids;

	do
	{
		pgstat_clear_backend_activity_snapshot();
		pids = internal_sql_oids("SELECT pid FROM pg_stat_activity "
								 "WHERE datname <> current_database() AND backend_start <= $1 "
								 "AND backend_type !~ '^(pg_quorum|autovacuum|parallel) '",
								 SQL_ARG(TIMESTAMPTZOID, TimestampTzGetDatum(until)));
		foreach_oid(pid, pids)
			(void) end_process((int) pid);
		if (pids != NIL)
			node_pause(POLL_MS);
	} while (pids != NIL);
}

/* An aborted transaction cannot read the catalogs, and runs nothing but its end. */
static bool
is_client_of_further_database(void)
{
	return session_in_further_database() && !frame_active && !IsParallelWorker() && IsTransactionState() &&
		!RecoveryInProgress() && !IsBinaryUpgrade;
}

static void
admit_statement(bool changes_schema)
{
	const bool	has_extension = OidIsValid(tables_catalog_oid());

	/* The statement could not wait, since it may have locked a table that is to be released. */
	if (has_extension && mode_current() == DATABASES_RELEASING)
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("this database is ceasing to be replicated"),
				 errdetail("Its tables are being made ordinary ones."),
				 errhint("Retry shortly.")));
	if (has_extension || mode_current() == DATABASES_RELEASING)
		return;

	/* A witness never gets the extension here, and a joining server gets it from its table sync. */
	if (node_may(NEED_TABLES))
	{
		(void) database_visit(my_database_number(), database_install_extension, "");
		AcceptInvalidationMessages();
	}
	else if (changes_schema && quorum_replicate_ddl != QUORUM_DDL_OFF)
		node_require(NEED_TABLES);
}

void
clients_before_query(QueryDesc *query, int eflags)
{
	/* A session that another member has opened stays connected while it is idle. */
	if (frame_active && MyProcPort != NULL && session_in_further_database())
	{
		frame_hide_database();

		/* A trial can be the first use of a new database. It begins with an empty query. */
		if (!replication_is_applying() && (strcmp(application_name, TRIAL_APPLICATION_NAME) == 0 ||
										   strcmp(application_name, AHEAD_APPLICATION_NAME) == 0))
			admit_statement(false);
	}
	if (is_client_of_further_database())
		admit_statement(false);
}

/* Settings work in any state: programs ask any database for quorum.database. */
void
clients_before_utility(Node *stmt)
{
	if (!IsA(stmt, VariableSetStmt) && !IsA(stmt, VariableShowStmt) && !IsA(stmt, AlterSystemStmt) && is_client_of_further_database())
		admit_statement(GetCommandLogLevel(stmt) == LOGSTMT_DDL);
}
