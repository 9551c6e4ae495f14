/*-------------------------------------------------------------------------
 *
 * log_command.h
 *		The extension's own commands in the log.
 *
 * A command is a call of a function in schema quorum, as SQL text in an 'X'
 * record without a role. Every member's apply worker runs it as superuser, so
 * the function must refuse other callers, and must not fail for reasons that
 * only one member has. Its name and arguments are part of the log's format.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOG_COMMAND_H
#define PGQ_LOG_COMMAND_H

typedef enum LogCommand
{
	LOG_ADD_DATABASE,
	LOG_ADD_SCHEMA,
	LOG_ADD_TABLE,
	LOG_ADD_TABLE_STAGED,
	LOG_ASYNC_SETTLE,
	LOG_CLAIM_SEQUENCE,
	LOG_CLUSTER_QUERY_BARRIER,
	LOG_ELECTION_VALUE,
	LOG_FINISH_INDEX_JOBS,
	LOG_INDEX_JOB,
	LOG_LATCH_CHANGE,
	LOG_MARK,
	LOG_PASS_TAGS,
	LOG_RAISE_VERSION,
	LOG_REMOVE_SCHEMA,
	LOG_REMOVE_TABLE,
	LOG_RESYNC,
	LOG_SET_ASYNCHRONOUS,
	LOG_SET_SEQUENCE,
	LOG_SET_TOKEN_KEY,
	LOG_SKIP_ENTRY,
	LOG_TRUNCATE_PARTITION,
	LOG_NO_COMMAND				/* last: any other text */
} LogCommand;

/* The statement that calls it, palloc'd. The arguments are SQL: quote them. */
extern char *log_command(LogCommand command, const char *arguments,...) pg_attribute_printf(2, 3);

/*
 * Which command is this statement, which need not end in a zero byte? Sets
 * *arguments_at, unless NULL, to the offset behind the opening parenthesis.
 */
extern LogCommand log_command_of(const char *statement, size_t len, size_t *arguments_at);

/* Does it need all earlier entries committed and visible when it runs? */
extern bool log_command_stands_alone(LogCommand command);

/* Do the other members run it in the trial of a schema change? */
extern bool log_command_is_tried(LogCommand command);

#endif							/* PGQ_LOG_COMMAND_H */
