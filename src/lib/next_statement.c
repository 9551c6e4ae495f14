/*-------------------------------------------------------------------------
 *
 * next_statement.c
 *		See next_statement.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/prepare.h"
#include "common/string.h"
#include "port/pg_bswap.h"

#include "lib/next_statement.h"

#define HEADER_SIZE 5			/* type and length */
#define SPACE		" \t\r\n"
#define COMMAND		"COMMIT PREPARED '"

/* Bytes that are still to be looked at. */
typedef struct Unread
{
	const char *data;
	Size		len;
} Unread;

bool
next_statement_is_blank(const char *text)
{
	return text[strspn(text, SPACE ";")] == '\0';
}

/* A name with quotes, backslashes or other than ASCII is spelled according to settings. */
static bool
is_commit_of(const char *text, const char *gid)
{
	Size		len = strlen(gid);

	if (text == NULL || !pg_is_ascii(gid) || strpbrk(gid, "'\\") != NULL)
		return false;
	text += strspn(text, SPACE);
	if (pg_strncasecmp(text, COMMAND, strlen(COMMAND)) != 0)
		return false;
	text += strlen(COMMAND);
	return strncmp(text, gid, len) == 0 && text[len] == '\'' && next_statement_is_blank(text + len + 1);
}

/* False: the next message is of another type, or incomplete. */
static bool
take_message(Unread *input, char type, Unread *body)
{
	uint32		len;

	if (input->len < HEADER_SIZE || input->data[0] != type)
		return false;
	memcpy(&len, input->data + 1, sizeof(len));
	len = pg_ntoh32(len);
	if (len < sizeof(len) || len >= input->len)
		return false;
	*body = (Unread) {input->data + HEADER_SIZE, len - sizeof(len)};
	*input = (Unread) {input->data + 1 + len, input->len - 1 - len};
	return true;
}

/* NULL: there is none. */
static const char *
take_string(Unread *body)
{
	const char *string = body->data;
	Size		len = strnlen(string, body->len);

	if (len == body->len)
		return NULL;
	*body = (Unread) {string + len + 1, body->len - len - 1};
	return string;
}

static bool
is_same_name(const char *a, const char *b)
{
	return a != NULL && b != NULL && strcmp(a, b) == 0;
}

/* The text of a statement that the client has prepared earlier, or NULL. */
static const char *
text_of_statement(const char *name)
{
	PreparedStatement *statement = name != NULL && pg_is_ascii(name) ? FetchPreparedStatement(name, false) : NULL;

	return statement != NULL ? statement->plansource->query_string : NULL;
}

bool
next_statement_commits(const char *input, int len, const char *gid)
{
	Unread		rest = {input, (Size) len};
	Unread		parse;
	Unread		body;
	const char *portal;
	const char *statement;
	bool		is_parsed;

	if (take_message(&rest, 'Q', &body))
		return is_commit_of(take_string(&body), gid);

	is_parsed = take_message(&rest, 'P', &parse);
	if (!take_message(&rest, 'B', &body))
		return false;
	portal = take_string(&body);
	statement = take_string(&body);
	if (is_parsed && !is_same_name(take_string(&parse), statement))
		return false;
	if (!is_commit_of(is_parsed ? take_string(&parse) : text_of_statement(statement), gid))
		return false;
	if (take_message(&rest, 'D', &body) && (body.len == 0 || body.data[0] != 'P'))
		return false;
	return take_message(&rest, 'E', &body) && is_same_name(take_string(&body), portal);
}

bool
next_statement_is_not_run(const char *input, int len)
{
	Unread		rest = {input, (Size) len};
	Unread		body;

	while (!take_message(&rest, 'S', &body))
	{
		if (take_message(&rest, 'P', &body))
			continue;
		if (!(take_message(&rest, 'D', &body) || take_message(&rest, 'C', &body)) || body.len == 0 || body.data[0] != 'S')
			return false;
	}
	return true;
}
