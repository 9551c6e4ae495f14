/*-------------------------------------------------------------------------
 *
 * async_feature.c
 *		What asynchronous tables register (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/guc.h"
#include "utils/snapmgr.h"

#include "feature.h"
#include "features/async/async.h"
#include "features/async/async_change.h"
#include "features/async/async_tables.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/sleep.h"
#include "node/timeouts.h"
#include "rows/log_command.h"
#include "rows/tables.h"

int			quorum_max_unsent_kb = 10 * 1024 * 1024;
static int	quorum_conflict_retention_s = 30 * SECS_PER_DAY;	/* read in SQL */

static void
define_settings(void)
{
	DefineCustomIntVariable("quorum.max_unsent",
							"Maximum size of unsent changes to asynchronous tables on this server.",
							"Beyond it, writes to asynchronous tables fail.", &quorum_max_unsent_kb,
							10 * 1024 * 1024, 64, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.conflict_retention",
							"How long conflicts of asynchronous tables are kept.",
							"The leader's value counts.", &quorum_conflict_retention_s,
							30 * SECS_PER_DAY, 1, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);
	async_quota_define_settings();
}

static bool
has_unsent_changes(void)
{
	return async_has_pending_change((HlcTimestamp) {.physical_us = PG_INT64_MAX});
}

/* Only this server has them, and its data directory is likely to go. */
static void
await_unsent_changes(void)
{
	int64		deadline_us = node_monotonic_us() + CLUSTER_REQUEST_TIMEOUT_MS * INT64CONST(1000);

	while (has_unsent_changes() && member_may(NEED_MAJORITY) && node_monotonic_us() < deadline_us)
		node_pause(ASYNC_POLL_MS);
}

static void
table_event(TableEvent event, Oid relid)
{
	if (event == TABLE_ALTERED)
		async_table_check(relid);
	else if (event == TABLE_REMOVING && tables_is_asynchronous_oid(relid))
		async_tables_settle();
	else if (event == TABLES_CLOSED)	/* leave the merge worker nothing */
		(void) internal_sql_get_result("SELECT quorum._async_settle()");
	else if (event == TABLES_REPLACING)
		(void) internal_sql_get_result("SELECT quorum._async_before_sync()");
	else if (event == TABLES_SYNCED)
		(void) internal_sql_get_result("SELECT quorum._async_after_sync()");
	else if (event == TABLES_LEAVING)
		await_unsent_changes();
	else if (event == TABLES_LEFT && has_unsent_changes())
		ereport(WARNING,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this server has changes of asynchronous tables that the other members may lack"),
				 errhint("They get them if it joins again with its tables.")));
	else if (event == TABLES_RELEASING &&
			 (internal_sql_has_rows(relid_by_name("quorum", "async_batch")) ||
			  async_oldest_delay(0, SnapshotSelf) != ASYNC_NO_DELAY))
		async_tables_settle();
	else if (event == TABLES_RELEASED)
		(void) internal_sql_delete_rows(relid_by_name("quorum", "async_sending"), RowExclusiveLock);
	if (event == TABLES_RELEASED || event == TABLES_SYNC_UNDONE)
		(void) internal_sql_get_result("INSERT INTO quorum.async_progress VALUES (0, 0, 0, '-infinity')");
}

const LogCommandInfo async_settle_command = {"_async_settle"};
const LogCommandInfo set_asynchronous_command = {"_set_asynchronous"};

static const LogCommandInfo *const log_commands[] = {&async_settle_command, &set_asynchronous_command, NULL};

const Feature async_feature = {
	.define_settings = define_settings,
	.shmem_init = merge_worker_shmem_init,
	.fill_report = merge_worker_fill_report,
	.log_commands = log_commands,
	.record_type = 'B',
	.apply_record = async_batch_apply,
	.before_plan = async_check_updates,
	.before_table_change = async_check_late_changes,
	.execute_utility = merge_function_follow,
	.after_utility = async_after_utility,
	.table_event = table_event,
	.schema_event = async_tables_check_keys,
	.column_renamed = async_tables_rename_column,
	.capture_row = async_capture,
	.lock_tables = async_tables_lock,
	.tables_of_entry = async_tables_of_entry,
	.rewind_tables = async_tables_rewind,
	.replay_tables = async_tables_replay,
	.before_schema_commit = async_tables_before_schema_commit,
	.before_commit = async_tables_before_commit,
	.transaction_end = async_transaction_end,
	.chores = merge_worker_chores,
};
