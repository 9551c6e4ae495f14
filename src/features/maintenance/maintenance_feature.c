/*-------------------------------------------------------------------------
 *
 * maintenance_feature.c
 *		What maintenance on all members registers (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "utils/guc.h"

#include "ddl/ddl.h"
#include "feature.h"
#include "features/maintenance/maintenance_internal.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/databases/database_news.h"
#include "node/version.h"
#include "rows/store/apply.h"
#include "rows/tables.h"

static void
define_settings(void)
{
	static const struct config_enum_entry modes[] = {
		{"auto", REPLICATE_MAINTENANCE_AUTO, false},
		{"on", REPLICATE_MAINTENANCE_ON, false},
		{"off", REPLICATE_MAINTENANCE_OFF, false},
		{"true", REPLICATE_MAINTENANCE_ON, true},
		{"false", REPLICATE_MAINTENANCE_OFF, true},
		{NULL, 0, false}
	};

	DefineCustomEnumVariable("quorum.replicate_maintenance",
							 "Sets whether the other members repeat ANALYZE, VACUUM, REINDEX and CLUSTER.",
							 "With \"auto\" they do if the cluster has one writer. What runs on a reader stays there.",
							 &quorum_replicate_maintenance, REPLICATE_MAINTENANCE_AUTO, modes,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.maintenance_warning_age",
							"Time after which quorum.health warns of a maintenance job of this member that is not done.",
							NULL, &quorum_maintenance_warning_age_s, 60, 1, 7 * SECS_PER_DAY,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);
}

static bool
catalog_has_jobs(void)
{
	return IsTransactionState() && OidIsValid(tables_catalog_oid());
}

/*
 * The origin's administrator vouches only for the origin's indexes. Here the new version must wait
 * until ours are rebuilt, since it silences the warning about them.
 */
static void
defer_collation_refresh(const AlterCollationStmt *stmt)
{
	(void) internal_sql_value("SELECT quorum._add_collation_jobs($1)", SQL_OID(get_collation_oid(stmt->collname, false)));
	database_news_note_work();
}

/* Runs a utility statement that has come through the log. */
static void
execute_applied(const Utility *u)
{
	Node	   *stmt = u->pstmt->utilityStmt;

	if (IsA(stmt, AlterCollationStmt) && catalog_has_jobs())
		defer_collation_refresh(castNode(AlterCollationStmt, stmt));
	else
		utility_execute(u);

	/*
	 * To get its lock, the statement may have canceled a job's REINDEX CONCURRENTLY, which leaves
	 * an invalid index. The next statement of the entry must not meet that index, since the origin
	 * does not have it.
	 */
	if (ddl_utility_depth == 1 && !ddl_ignores(stmt) && catalog_has_jobs() &&
		internal_sql_has_rows(relid_by_name("quorum", "_maintenance_job")))
	{
		CommandCounterIncrement();
		(void) internal_sql_value("SELECT quorum._drop_reindex_leftovers()");
	}
}

static void
execute_utility(const Utility *u)
{
	if (replication_is_applying())
		execute_applied(u);
	else
		maintenance_execute_and_request(u);
}

static void
table_event(TableEvent event, Oid relid)
{
	/*
	 * Other foreign tables are left alone: ANALYZE may read a whole remote table, or always fail.
	 */
	if (event == TABLE_ANALYZED_AT_SOURCE)
		(void) internal_sql_value("SELECT quorum._add_maintenance_job('ANALYZE', $1)",
								  SQL_OID(relid));
	if (event == TABLES_SYNCED || event == TABLES_OF_NEW_CLUSTER)
		maintenance_forget_log();
	if (event == TABLES_SYNCED && catalog_has_jobs())
	{
		(void) internal_sql_value("SELECT quorum._add_jobs_after_sync()");
		database_news_note_work();
	}
}

/* In the catalog of 1.3, quorum._survey_work() has these facts. */
static const char *
survey_facts(bool reads_catalog)
{
	return catalog_version_at_least(PGQ_V1_4) ? "quorum._survey_maintenance()" : NULL;
}

static const LogCommandInfo *const log_commands[] = {&maintain_command, NULL};

const Feature maintenance_feature = {
	.define_settings = define_settings,
	.shmem_init = maintenance_shmem_init,
	.log_commands = log_commands,
	.execute_utility = execute_utility,
	.table_event = table_event,
	.transaction_end = maintenance_transaction_end,
	.fill_report = maintenance_fill_report,
	.chores = maintenance_chores,
	.survey_facts = survey_facts,
};
