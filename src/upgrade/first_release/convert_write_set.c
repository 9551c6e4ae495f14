/*-------------------------------------------------------------------------
 *
 * convert_write_set.c
 *		Translating a write set of the first release.
 *
 * Its header and keys are laid out as today's. Besides row changes
 * (old_bytes.c) it has these records:
 *
 *		'T' as today
 *		'X' as today, without may_fail
 *		'G' as today: a DDL lock. Its owner has ended with its server
 *		'C' string, 2 x varint, string: rows of a large table that is being added
 *
 * Today's row changes name their partition and have generated values, which
 * depend on the table as it is at the entry. So the old ones are kept as they
 * are, inside a statement that calls replay_rows.c.
 *
 * Keys were hashed differently, and are replaced by WS_FLAG_BARRIER.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "upgrade/first_release/first_release.h"
#include "lib/backend_util.h"
#include "rows/writeset_put.h"

/* In hexadecimal, it has to fit into a statement and into an entry. */
#define MAX_WRITE_SET_BYTES		((Size) 256 * 1024 * 1024)

#define CALL_PREFIX				"SELECT quorum."

/* What a call of one of the first release's log commands becomes. */
typedef struct OldCommand
{
	const char *name;
	const char *query;			/* of the arguments a, b, ...; empty: nothing
								 * is done; NULL: no equivalent */
	const char *arguments;		/* NULL: the call stays as it is */
} OldCommand;

/* Commands that are not listed have kept their name, arguments and role. */
static const OldCommand old_commands[] = {
	/* These ran as the transaction's role, which may not call them any more. */
	{"_add_table", CALL_PREFIX},
	{"_remove_table", CALL_PREFIX},
	{"_add_schema", CALL_PREFIX},
	{"_remove_schema", CALL_PREFIX},

	/* questions whose askers have ended */
	{"_inquire", ""},
	{"_answer", ""},

	/* rows that were staged or repaired outside the entry */
	{"_copy_begin", ""},
	{"_copy_forget", ""},
	{"_add_table_copied", NULL},
	{"_resync", NULL},

	/*
	 * Values below a claim were not claimed again, even after setval(). So
	 * both only advance the sequence, by a block that no member owns.
	 */
	{"_claim_sequence", "SELECT quorum._claim_sequence(a, 0, 0, d, 1, 1)", "a, b, c, d"},
	{"_setval", "SELECT quorum._claim_sequence(a, 0, 0, b - (NOT c)::integer, 1, 1)", "a, b, c"},

	/* member a has done it already */
	{"_index_job", "SELECT (SELECT quorum._index_job(b, c, d, '[]') FROM quorum._status() WHERE node_id <> a)", "a, b, c, d"},
};

static void
put_own_statement(StringInfo to, const char *statement)
{
	ws_put_statement(to, "", "pg_catalog, pg_temp", statement);
}

/* The function exists only while the entry is applied. */
static void
put_rows(StringInfo to, const char *rows, Size len)
{
	put_own_statement(to, psprintf("CREATE FUNCTION quorum._replay_rows(bytea) RETURNS void "
								   "AS '$libdir/pg_quorum', 'first_release_replay_rows' LANGUAGE C STRICT; "
								   "SELECT quorum._replay_rows(decode('%s', 'hex')); "
								   "DROP FUNCTION quorum._replay_rows(bytea)", as_hex(rows, len)));
}

static const OldCommand *
find_old_command(const char *statement, const char **arguments)
{
	for (int i = 0; i < lengthof(old_commands); i++)
	{
		char	   *call = psprintf(CALL_PREFIX "%s(", old_commands[i].name);

		if (strncmp(statement, call, strlen(call)) == 0)
		{
			*arguments = statement + strlen(call) - 1;
			return &old_commands[i];
		}
	}
	return NULL;
}

/*
 * Is this a list of constants in parentheses, and nothing else? Called like
 * that by a user, a command would have been refused at the origin. Any other
 * text may be the user's own, and must not run with the apply worker's rights.
 */
static bool
are_constants(const char *arguments)
{
	const char *at = arguments + 1;

	for (; *at != ')'; at++)
	{
		if (*at == '\'')
		{
			bool		has_escapes = at[-1] == 'E' && (at[-2] == ' ' || at[-2] == '(');

			/* quote_literal() doubles quotes and backslashes */
			for (at++; *at != '\'' || *++at == '\''; at++)
				if (*at == '\0' || (*at == '\\' && (!has_escapes || *++at != '\\')))
					return false;
			at--;
		}
		else if (*at == '\0' || strchr("0123456789, -Etruefals", *at) == NULL || (*at == '-' && at[1] == '-'))
			return false;
	}
	return at[1] == '\0';
}

/* Returns the number of records written, or -1 if there is no equivalent. */
static int
convert_statement(OldBytes *from, StringInfo to)
{
	const char *start = from->at;
	const OldCommand *command;
	const char *arguments;
	OldBytes	role = old_string(from);
	OldBytes	text;
	char	   *statement;

	(void) old_string(from);	/* search_path */
	for (uint64 n = 2 * old_varint(from); n > 0; n--)
		(void) old_string(from);
	text = old_string(from);

	statement = pnstrdup(text.at, old_left(&text));
	command = find_old_command(statement, &arguments);
	if (command == NULL || (old_left(&role) > 0 && !are_constants(arguments)))
	{
		appendStringInfoChar(to, 'X');
		appendStringInfoChar(to, false);
		appendBinaryStringInfo(to, start, (int) (from->at - start));
		return 1;
	}
	if (command->query == NULL)
		return -1;
	if (command->query[0] == '\0')
		return 0;
	if (command->arguments != NULL)
		statement = psprintf("%s FROM (VALUES %s) arguments (%s)", command->query, arguments, command->arguments);
	put_own_statement(to, statement);
	return 1;
}

static void
skip_table_ids(OldBytes *from)
{
	for (uint64 n = old_varint(from); n > 0; n--)
		(void) old_varint(from);
}

/* Like convert_statement(), for the next record or run of row changes. */
static int
convert_records(OldBytes *from, OldRow *row, StringInfo to)
{
	const char *start = from->at;

	switch (*old_take(from, 1))
	{
		case 'X':
			return convert_statement(from, to);
		case 'T':
			skip_table_ids(from);
			(void) old_take(from, 1);
			appendBinaryStringInfo(to, start, (int) (from->at - start));
			return 1;
		case 'G':
			/* The lock's owner has ended with its server, so the record is dropped. */
			(void) old_take(from, 1 + sizeof(RaftXactId));
			skip_table_ids(from);
			return 0;
		case 'C':
			(void) old_string(from);
			(void) old_varint(from);
			(void) old_varint(from);
			(void) old_string(from);
			return 0;
		default:
			/* Consecutive row changes go into one statement. */
			from->at = start;
			do
				old_row_read(from, row);
			while (old_left(from) > 0 && (*from->at == 'I' || *from->at == 'U' || *from->at == 'D'));
			put_rows(to, start, from->at - start);
			return 1;
	}
}

bool
convert_write_set(OldBytes from, StringInfo to)
{
	OldRow	   *row = old_row_create();
	uint32		nrecords = 0;
	uint64		nkeys;

	/* Skip the header and the keys. */
	(void) old_take(&from, 4);
	nkeys = old_int(&from, 4);
	(void) old_take(&from, WS_HEADER_SIZE - 8 + nkeys * WS_KEY_SIZE);
	if (old_left(&from) > MAX_WRITE_SET_BYTES)
		return false;

	/* Leave room for the header, which needs the number of records. */
	appendStringInfoSpaces(to, WS_HEADER_SIZE);
	while (old_left(&from) > 0)
	{
		int			written = convert_records(&from, row, to);

		if (written < 0)
			return false;
		nrecords += written;
	}
	ws_encode_header((uint8 *) to->data, WS_FLAG_ALONE | WS_FLAG_BARRIER, 0, nrecords, 0);
	return true;
}
