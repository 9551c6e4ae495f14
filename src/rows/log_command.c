/*-------------------------------------------------------------------------
 *
 * log_command.c
 *		The table of the extension's own commands in the log.
 *
 * test/layers/commands.pl checks that each of these functions exists.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "rows/log_command.h"

#define PREFIX	"SELECT quorum."

typedef struct LogCommandInfo
{
	const char *function;
	bool		stands_alone;
	bool		untried;		/* it reads rows, or cannot be rolled back */
} LogCommandInfo;

static const LogCommandInfo commands[LOG_NO_COMMAND + 1] = {
	/* among the records of a transaction */
	[LOG_ADD_DATABASE] = {"_add_database"},
	[LOG_ADD_SCHEMA] = {"_add_schema"},
	[LOG_ADD_TABLE] = {"_add_table"},
	[LOG_ADD_TABLE_STAGED] = {"_add_table_staged",.untried = true},
	[LOG_ASYNC_SETTLE] = {"_async_settle"},
	[LOG_INDEX_JOB] = {"_index_job",.untried = true},
	[LOG_PASS_TAGS] = {"_pass_tags"},
	[LOG_REMOVE_SCHEMA] = {"_remove_schema"},
	[LOG_REMOVE_TABLE] = {"_remove_table"},
	[LOG_SET_ASYNCHRONOUS] = {"_set_asynchronous"},
	[LOG_TRUNCATE_PARTITION] = {"_truncate_partition",.untried = true},

	/* there, or as an entry of its own */
	[LOG_SET_SEQUENCE] = {"_set_sequence",.stands_alone = true},

	/* as entries of their own */
	[LOG_CLAIM_SEQUENCE] = {"_claim_sequence"},
	[LOG_CLUSTER_QUERY_BARRIER] = {"_cluster_query_barrier",.stands_alone = true},
	[LOG_ELECTION_VALUE] = {"_election_value"},
	[LOG_FINISH_INDEX_JOBS] = {"_finish_index_jobs",.stands_alone = true},
	[LOG_LATCH_CHANGE] = {"_latch_change"},
	[LOG_MARK] = {"_mark"},
	[LOG_RAISE_VERSION] = {"_raise_version"},
	[LOG_RESYNC] = {"_resync",.stands_alone = true},
	[LOG_SET_TOKEN_KEY] = {"_set_token_key"},
	[LOG_SKIP_ENTRY] = {"_skip_entry",.stands_alone = true},
};

char *
log_command(LogCommand command, const char *arguments,...)
{
	StringInfoData text;
	int			needed = 0;

	Assert(commands[command].function != NULL);
	initStringInfo(&text);
	appendStringInfo(&text, PREFIX "%s(", commands[command].function);
	do
	{
		va_list		args;

		enlargeStringInfo(&text, needed);
		va_start(args, arguments);
		needed = appendStringInfoVA(&text, arguments, args);
		va_end(args);
	} while (needed != 0);
	appendStringInfoChar(&text, ')');
	return text.data;
}

LogCommand
log_command_of(const char *statement, size_t len, size_t *arguments_at)
{
	if (len < strlen(PREFIX) || memcmp(statement, PREFIX, strlen(PREFIX)) != 0)
		return LOG_NO_COMMAND;
	for (LogCommand command = 0; command < LOG_NO_COMMAND; command++)
	{
		const char *function = commands[command].function;
		size_t		end = strlen(PREFIX) + strlen(function);

		if (end < len && statement[end] == '(' && memcmp(statement + strlen(PREFIX), function, strlen(function)) == 0)
		{
			if (arguments_at != NULL)
				*arguments_at = end + 1;
			return command;
		}
	}
	return LOG_NO_COMMAND;
}

bool
log_command_stands_alone(LogCommand command)
{
	return commands[command].stands_alone;
}

bool
log_command_is_tried(LogCommand command)
{
	return !commands[command].untried;
}
