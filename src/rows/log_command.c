/*-------------------------------------------------------------------------
 *
 * log_command.c
 *		The kernel's commands in the log, and the text of all commands.
 *
 * test/source/layers/commands.pl checks that each of these functions exists.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "feature.h"
#include "rows/log_command.h"

#define PREFIX	"SELECT quorum."

const LogCommandInfo kernel_commands[LOG_NO_COMMAND] = {
	/* among the records of a transaction */
	[LOG_ADD_DATABASE] = {"_add_database"},
	[LOG_ADD_SCHEMA] = {"_add_schema"},
	[LOG_ADD_TABLE] = {"_add_table"},
	[LOG_ADD_TABLE_STAGED] = {"_add_table_staged",.untried = true},
	[LOG_CHECK_RESULT] = {"_check_result",.untried = true},
	[LOG_CHECK_ROWS] = {"_check_rows",.untried = true},
	[LOG_CONFIRM_DESIGNATION] = {"_confirm_designation"},
	[LOG_CREATE_DATABASE] = {"_create_database"},
	[LOG_DROP_DATABASE] = {"_drop_database"},
	[LOG_HIDE_ROWS] = {"_hide_rows",.untried = true},
	[LOG_FILL_VIEW] = {"_fill_view"},
	[LOG_INDEX_JOB] = {"_index_job",.untried = true},
	[LOG_NOTE_UNLOGGED_COPY] = {"_note_unlogged_copy"},
	[LOG_REFUSE_OWN_LARGE_OBJECTS] = {"_refuse_own_large_objects"},
	[LOG_REFUSE_OWN_ROWS] = {"_refuse_own_rows"},
	[LOG_REMOVE_SCHEMA] = {"_remove_schema"},
	[LOG_REMOVE_TABLE] = {"_remove_table"},
	[LOG_RENAME_DATABASE] = {"_rename_database"},
	[LOG_SHOW_ROWS] = {"_show_rows",.untried = true},
	[LOG_TRUNCATE_PARTITION] = {"_truncate_partition",.untried = true},
	[LOG_USE_INDEX] = {"_use_index"},

	/* as entries of their own */
	[LOG_BARRIER] = {"_barrier",.is_preliminary = true},
	[LOG_BEGIN_COMPARISON] = {"_begin_comparison"},
	[LOG_CLUSTER_QUERY_BARRIER] = {"_cluster_query_barrier",.stands_alone = true,
	.is_preliminary = true},
	[LOG_CONFIRM_COPIES] = {"_confirm_copies"},
	[LOG_FINISH_INDEX_JOBS] = {"_finish_index_jobs",.stands_alone = true},
	[LOG_MARK] = {"_mark"},
	[LOG_NOTE_COMPARISON] = {"_note_comparison"},
	[LOG_NOTE_REPAIR] = {"_note_repair"},

	/*
	 * Sessions write as soon as the version rises. All earlier entries must be committed by then.
	 */
	[LOG_RAISE_VERSION] = {"_raise_version",.for_witness = true,.stands_alone = true},
	[LOG_RESYNC] = {"_resync",.stands_alone = true},
	[LOG_SKIP_ENTRY] = {"_skip_entry",.stands_alone = true},
};

char *
log_command_call(const LogCommandInfo *command, const char *arguments,...)
{
	StringInfoData text;
	int			needed = 0;

	initStringInfo(&text);
	appendStringInfo(&text, PREFIX "%s(", command->function);
	do
	{
		va_list		args;

		enlargeStringInfo(&text, needed);
		va_start(args, arguments);
		needed = appendStringInfoVA(&text, arguments, args);
		va_end(args);
	} while (needed != 0);
	appendStringInfoChar(&text, ')');
	Assert(log_command_find(text.data, text.len) == command);	/* it is registered */
	return text.data;
}

static bool
is_call_of(const LogCommandInfo *command, const char *statement, size_t len)
{
	size_t		end = strlen(PREFIX) + strlen(command->function);

	return end < len && statement[end] == '(' && memcmp(statement, PREFIX, strlen(PREFIX)) == 0 &&
		memcmp(statement + strlen(PREFIX), command->function, strlen(command->function)) == 0;
}

LogCommand
log_command_of(const char *statement, size_t len, size_t *arguments_at)
{
	LogCommand	command = 0;

	while (command < LOG_NO_COMMAND && !is_call_of(&kernel_commands[command], statement, len))
		command++;
	if (command != LOG_NO_COMMAND && arguments_at != NULL)
		*arguments_at = strlen(PREFIX) + strlen(kernel_commands[command].function) + 1;
	return command;
}

const LogCommandInfo *
log_command_find(const char *statement, size_t len)
{
	LogCommand	command = log_command_of(statement, len, NULL);

	if (command != LOG_NO_COMMAND)
		return &kernel_commands[command];
	foreach_feature(feature, log_commands)
	{
		for (int i = 0; feature->log_commands[i] != NULL; i++)
		{
			if (is_call_of(feature->log_commands[i], statement, len))
				return feature->log_commands[i];
		}
	}
	return NULL;
}
