/*-------------------------------------------------------------------------
 *
 * next_statement.c
 *		See next_statement.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "port/pg_bswap.h"

#include "lib/next_statement.h"

#define HEADER_SIZE 5			/* type and length */

/* Bytes that are still to be looked at. */
typedef struct Unread
{
	const char *data;
	Size		len;
} Unread;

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
