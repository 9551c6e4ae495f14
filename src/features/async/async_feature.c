/*-------------------------------------------------------------------------
 *
 * async_feature.c
 *		What asynchronous tables register (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"
#include "features/async/async_change.h"
#include "features/async/async_quota.h"
#include "features/async/async_tables.h"
#include "rows/tables.h"

static void
table_event(TableEvent event, Oid relid)
{
	if (event == TABLE_ALTERED)
		async_table_check(relid);
	else if (event == TABLE_REMOVING && tables_is_asynchronous_oid(relid))
		async_tables_settle();
}

const Feature async_feature = {
	.define_settings = async_quota_define_settings,
	.record_type = 'B',
	.apply_record = async_batch_apply,
	.before_table_change = async_check_late_changes,
	.table_event = table_event,
	.column_renamed = async_tables_rename_column,
	.capture_row = async_capture,
	.lock_tables = async_tables_lock,
	.tables_of_entry = async_tables_of_entry,
	.rewind_tables = async_tables_rewind,
	.replay_tables = async_tables_replay,
};
