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
 * The kernel's commands are in log_command.c. A feature defines its own, and
 * lists them in Feature.log_commands.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOG_COMMAND_H
#define PGQ_LOG_COMMAND_H

typedef struct LogCommandInfo
{
	const char *function;
	bool		stands_alone;	/* needs all earlier entries committed and
								 * visible */
	bool		untried;		/* a transaction needs no trial for its sake */
	bool		for_witness;	/* a witness runs it too (apply_entry/witness.c) */
	bool		is_preliminary; /* it only precedes the work of a client's statement */
} LogCommandInfo;

typedef enum LogCommand
{
	LOG_ADD_DATABASE,
	LOG_ADD_SCHEMA,
	LOG_ADD_TABLE,
	LOG_ADD_TABLE_STAGED,
	LOG_BARRIER,
	LOG_BEGIN_COMPARISON,
	LOG_CHECK_RESULT,
	LOG_CHECK_ROWS,
	LOG_CLUSTER_QUERY_BARRIER,
	LOG_CONFIRM_COPIES,
	LOG_CONFIRM_DESIGNATION,
	LOG_CREATE_DATABASE,
	LOG_DROP_DATABASE,
	LOG_FILL_VIEW,
	LOG_FINISH_INDEX_JOBS,
	LOG_HIDE_ROWS,
	LOG_INDEX_JOB,
	LOG_MARK,
	LOG_NOTE_COMPARISON,
	LOG_NOTE_REPAIR,
	LOG_NOTE_UNLOGGED_COPY,
	LOG_RAISE_VERSION,
	LOG_REFUSE_OWN_LARGE_OBJECTS,
	LOG_REFUSE_OWN_ROWS,
	LOG_REMOVE_SCHEMA,
	LOG_REMOVE_TABLE,
	LOG_RENAME_DATABASE,
	LOG_RESYNC,
	LOG_SHOW_ROWS,
	LOG_SKIP_ENTRY,
	LOG_TRUNCATE_PARTITION,
	LOG_USE_INDEX,
	LOG_NO_COMMAND				/* last: any other text */
} LogCommand;

extern const LogCommandInfo kernel_commands[];

/* The statement that calls it, palloc'd. The arguments are SQL: quote them. */
extern char *log_command_call(const LogCommandInfo *command, const char *arguments,...) pg_attribute_printf(2, 3);

#define log_command(command, ...) log_command_call(&kernel_commands[command], __VA_ARGS__)

/*
 * Which of the kernel's commands is this statement, which need not end in a zero byte? Sets
 * *arguments_at, unless NULL, to the offset behind the opening parenthesis.
 */
extern LogCommand log_command_of(const char *statement, size_t len, size_t *arguments_at);

/* The same among all commands. NULL: it is none. */
extern const LogCommandInfo *log_command_find(const char *statement, size_t len);

#endif							/* PGQ_LOG_COMMAND_H */
