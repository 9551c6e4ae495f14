/*-------------------------------------------------------------------------
 *
 * history_feature.c
 *		What the history registers (feature.h). Its work is done in SQL.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/version.h"
#include "rows/internal_entry.h"

SQL_FUNCTION(quorum_submit_command,
			 Int64GetDatum(logentry_submit(text_to_cstring(PG_GETARG_TEXT_PP(0)))))

static const LogCommandInfo note_members = {"_note_members",.for_witness = true};
static const LogCommandInfo *const log_commands[] = {&note_members, NULL};

/* An entry about the last removal would cancel the last member's leave_cluster(). */
static void
table_event(TableEvent event, Oid relid)
{
	if (event == TABLES_RELEASING && catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._private_lock('quorum._known_members', true)");
}

const Feature history_feature = {.log_commands = log_commands,.table_event = table_event};
