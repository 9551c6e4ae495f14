/*-------------------------------------------------------------------------
 *
 * tablesync_stop.c
 *		Stopping a table sync that fails twice for one reason; 23_failures.sql has the rules.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "copy/tablesync_internal.h"
#include "node/version.h"

static char stop_status[NODE_DETAIL_LEN];
static TimestampTz reload_time;

/*
 * After a failed attempt, outside a transaction. schema_entry is its source's last schema change.
 */
void
tablesync_stop_if_repeated(const ErrorData *edata, const char *status, int64 schema_entry,
						   bool was_new_copy)
{
	const int	code = edata->sqlerrcode;
	const char *object = tablesync_shared->culprit_sqlstate == code ? tablesync_shared->culprit :
		edata->table_name != NULL ? edata->table_name : "";

	tablesync_begin();
	status = !catalog_version_at_least(PGQ_V1_4) ? NULL :
		internal_sql_value("SELECT quorum._must_stop($1, $2, $3, $4, $5, $6)",
						   SQL_TEXT(unpack_sql_state(code)), SQL_TEXT(node_readable_detail(object)),
						   SQL_TEXT(node_readable_detail(status)), SQL_INT8(schema_entry),
						   SQL_BOOL(was_new_copy), SQL_INT8(NODE_DETAIL_LEN - 1));
	tablesync_end();
	if (status == NULL)
		return;
	strlcpy(stop_status, status, sizeof(stop_status));
	reload_time = PgReloadTime;
	(void) tablesync_stays_stopped();
	tablesync_show_phase(TABLESYNC_STOPPED);
	ereport(LOG, (errmsg("pg_quorum: the table sync has stopped"), errhint(TABLESYNC_GO_ON)));
}

/* Until a reload. Renews the status, since the set-up by quorum.peers writes to the same place. */
bool
tablesync_stays_stopped(void)
{
	if (PgReloadTime != reload_time)
		return false;
	node_apply_trouble(member_causes(CAUSES_OF_APPLY_WORKER) | CAUSE_SYNC_FAILED, stop_status);
	return true;
}
