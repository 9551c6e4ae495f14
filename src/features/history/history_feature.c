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
#include "rows/internal_entry.h"

SQL_FUNCTION(quorum_submit_command,
			 Int64GetDatum(logentry_submit(text_to_cstring(PG_GETARG_TEXT_PP(0)))))

static const LogCommandInfo note_members = {"_note_members",.for_witness = true};
static const LogCommandInfo *const log_commands[] = {&note_members, NULL};

const Feature history_feature = {.log_commands = log_commands};
