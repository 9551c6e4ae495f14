/*-------------------------------------------------------------------------
 *
 * writeset_put.c
 *		See writeset_put.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "entry/entry.h"
#include "capture/writeset_put.h"
#include "lib/bytes.h"

void
ws_put_varint(StringInfo to, uint64 value)
{
	uint8		bytes[BYTES_MAX_VARINT];

	appendBinaryStringInfo(to, (char *) bytes, put_varint(bytes, value) - bytes);
}

void
ws_put_fixed(StringInfo to, uint64 value, int bytes)
{
	char		out[sizeof(value)];

	put_int(out, value, bytes);
	appendBinaryStringInfo(to, out, bytes);
}

void
ws_put_string(StringInfo to, const char *text)
{
	ws_put_varint(to, strlen(text));
	appendStringInfoString(to, text);
}

void
ws_put_header(StringInfo to, uint16 flags, uint32 nkeys, uint64 snapshot_index)
{
	ws_put_fixed(to, WS_VERSION, 1);
	ws_put_fixed(to, WS_KIND_TRANSACTION, 1);
	ws_put_fixed(to, flags, 2);
	ws_put_fixed(to, nkeys, 4);
	ws_put_fixed(to, 1, 4);
	ws_put_fixed(to, 0, 4);
	ws_put_fixed(to, snapshot_index, 8);
}

void
ws_put_statement(StringInfo to, const char *role, const char *search_path, const char *statement)
{
	appendStringInfoCharMacro(to, 'X');
	appendStringInfoCharMacro(to, '\0');	/* must not fail */
	ws_put_string(to, role);
	ws_put_string(to, search_path);
	ws_put_varint(to, 0);		/* settings */
	ws_put_string(to, statement);
}
