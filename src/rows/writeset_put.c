/*-------------------------------------------------------------------------
 *
 * writeset_put.c
 *		See writeset_put.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/guc.h"

#include "lib/database_number.h"
#include "rows/writeset_put.h"
#include "lib/bytes.h"
#include "node/node.h"

#define DATABASE_KEYS	UINT64CONST(0x6461746100000000)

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
ws_encode_header(uint8 *to, uint16 flags, uint32 nkeys, uint32 nrecords, uint64 max_snapshot_index)
{
	(void) ws_write_header(to, flags, nkeys, nrecords, my_database_number(), max_snapshot_index);
}

uint64
ws_database_key(DatabaseNumber database)
{
	return DATABASE_KEYS | database;
}

static int
compare_keys(const void *a, const void *b)
{
	const WsKey *left = a;
	const WsKey *right = b;

	if (left->key != right->key)
		return left->key < right->key ? -1 : 1;
	return left->exclusive - right->exclusive;
}

void
ws_put_head(StringInfo to, DatabaseNumber database, uint16 flags, const WsKey *keys, int nkeys)
{
	WsKey	   *all = palloc_array(WsKey, nkeys + 1);
	uint64		highest = 0;
	uint8		header[WS_HEADER_SIZE];
	uint8		key[WS_KEY_SIZE];

	for (int i = 0; i < nkeys; i++)
		all[i] = keys[i];
	if (database != HOME_DATABASE)
	{
		const WsKey shared = {ws_database_key(database), node_snapshot_index(), false};

		/* The format stores only short distances between snapshot indexes. */
		for (int i = 0; i < nkeys; i++)
			all[i].snapshot_index = Min(all[i].snapshot_index, shared.snapshot_index + WS_MAX_DELTA - 1);
		all[nkeys++] = shared;
	}
	qsort(all, nkeys, sizeof(WsKey), compare_keys);
	for (int i = 0; i < nkeys; i++)
		highest = Max(highest, all[i].snapshot_index);

	(void) ws_write_header(header, flags, nkeys, 1, database, highest);
	appendBinaryStringInfo(to, (char *) header, sizeof(header));
	for (int i = 0; i < nkeys; i++)
	{
		(void) ws_write_key(key, all[i], highest);
		appendBinaryStringInfo(to, (char *) key, sizeof(key));
	}
	pfree(all);
}

void
ws_put_statement(StringInfo to, const char *role, const char *search_path, const char *statement)
{
	ws_put_statement_with(to, role, search_path, NIL, statement);
}

void
ws_put_statement_with(StringInfo to, const char *role, const char *search_path, List *settings, const char *statement)
{
	ListCell   *lc;

	appendStringInfoCharMacro(to, 'X');
	appendStringInfoCharMacro(to, '\0');	/* must not fail */
	ws_put_string(to, role);
	ws_put_string(to, search_path);
	ws_put_varint(to, list_length(settings));
	foreach(lc, settings)
	{
		ws_put_string(to, lfirst(lc));
		ws_put_string(to, GetConfigOption(lfirst(lc), false, false));
	}
	ws_put_string(to, statement);
}
