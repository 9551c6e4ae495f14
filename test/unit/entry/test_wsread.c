/*-------------------------------------------------------------------------
 *
 * test_wsread.c
 *		Reading write sets: what was written comes back, and nothing that is
 *		cut short or scribbled on is taken for whole or read past its end.
 *
 *-------------------------------------------------------------------------
 */
#include "payload.h"

#include <stdlib.h>

static WsColumn old_columns[WS_MAX_COLUMNS];
static WsColumn new_columns[WS_MAX_COLUMNS];
static uint32_t table_ids[WS_MAX_TRUNCATE];

static WsRecord
new_record(void)
{
	WsRecord	rec;

	memset(&rec, 0, sizeof(rec));
	rec.old_tuple.cols = old_columns;
	rec.new_tuple.cols = new_columns;
	rec.table_ids = table_ids;
	return rec;
}

/* One of everything. */
static void
build_all(Payload *p)
{
	WsKey		keys[] = {
		{UINT64_MAX, 100, true},
		{0, 7, false},
		{0, 9, true},
		{12345, 0, false},
	};

	put_header(p, keys, 4, 10);

	put_u8(p, 'M');
	put_varint(p, 200);

	put_u8(p, 'P');
	put_varint(p, 16400);
	put_string(p, "schema");
	put_string(p, "leaf");

	put_u8(p, 'I');
	put_varint(p, 300);
	put_varint(p, 16400);
	put_varint(p, 4);
	put_u8(p, 'n');
	put_u8(p, 'u');
	put_u8(p, 'b');
	put_bytes(p, "\1\0\2", 3);
	put_u8(p, 't');
	put_string(p, "text");

	put_u8(p, 'U');
	put_varint(p, UINT32_MAX);
	put_varint(p, 0);
	put_u8(p, WS_ROW_HAS_OLD | WS_ROW_OWN);
	put_varint(p, 199);
	put_varint(p, 1);
	put_u8(p, 't');
	put_string(p, "old");
	put_varint(p, 0);

	put_u8(p, 'U');
	put_varint(p, 3);
	put_varint(p, 0);
	put_u8(p, 0);
	put_varint(p, 1);
	put_varint(p, 1);
	put_varint(p, 2);
	put_u8(p, 'n');
	put_u8(p, 'b');
	put_bytes(p, "k", 1);

	put_u8(p, 'D');
	put_varint(p, 1);
	put_varint(p, 0);
	put_u8(p, WS_ROW_MOVED);
	put_varint(p, 1);
	put_u8(p, 'b');
	put_bytes(p, "", 0);

	put_u8(p, 'T');
	put_varint(p, 2);
	put_varint(p, 5);
	put_varint(p, 6);
	put_u8(p, 1);

	put_u8(p, 'X');
	put_u8(p, 1);
	put_string(p, "role");
	put_string(p, "a, b");
	put_varint(p, 1);
	put_string(p, "name");
	put_string(p, "value");
	put_string(p, "ALTER TABLE x");

	put_u8(p, 'G');
	put_u8(p, 2);
	put_u32(p, 1);
	put_u32(p, 2);
	put_u32(p, 3);
	put_u32(p, UINT32_C(1) << 24);
	put_varint(p, 1);
	put_varint(p, 300);

	put_u8(p, 'N');
	put_string(p, "channel");
	put_string(p, "");
}

static bool
is(WsString s, const char *text)
{
	return s.len == strlen(text) && memcmp(s.data, text, s.len) == 0;
}

static void
test_everything(void)
{
	Payload		p = {0};
	WsReader	rd;
	WsRecord	rec = new_record();
	WsKey		key;

	build_all(&p);
	CHECK(ws_read_open(&rd, p.data, p.len));
	CHECK(rd.nkeys == 4 && rd.nrecords == 10 && rd.max_snapshot_index == 100);
	key = ws_read_key(&rd, 0);
	CHECK(key.key == 0 && key.snapshot_index == 7 && !key.exclusive);
	key = ws_read_key(&rd, 1);
	CHECK(key.key == 0 && key.snapshot_index == 9 && key.exclusive);
	key = ws_read_key(&rd, 2);
	CHECK(key.key == 12345 && key.snapshot_index == 0 && !key.exclusive);
	key = ws_read_key(&rd, 3);
	CHECK(key.key == UINT64_MAX && key.snapshot_index == 100 && key.exclusive);

	CHECK(ws_read_record(&rd, &rec) && rec.type == 'M' && rec.command == 200);
	CHECK(ws_read_record(&rd, &rec) && rec.type == 'P' && rec.leaf == 16400);
	CHECK(is(rec.leaf_schema, "schema") && is(rec.leaf_name, "leaf"));

	CHECK(ws_read_record(&rd, &rec) && rec.type == 'I' && rec.table_id == 300 && rec.leaf == 16400);
	CHECK(!rec.has_old && rec.new_tuple.natts == 4);
	CHECK(new_columns[0].kind == 'n' && new_columns[1].kind == 'u');
	CHECK(new_columns[2].kind == 'b' && new_columns[2].len == 3 &&
		  memcmp(new_columns[2].data, "\1\0\2", 3) == 0);
	CHECK(new_columns[3].kind == 't' && new_columns[3].len == 4);

	CHECK(ws_read_record(&rd, &rec) && rec.type == 'U' && rec.table_id == UINT32_MAX);
	CHECK(rec.has_old && rec.old_tuple.natts == 1 && old_columns[0].len == 3);
	CHECK(rec.new_tuple.natts == 0 && rec.own && rec.command == 199 && rec.leaf == 0);

	CHECK(ws_read_record(&rd, &rec) && rec.type == 'U' && rec.table_id == 3 && !rec.own);
	CHECK(rec.has_old && rec.old_tuple.natts == 2 && old_columns[0].kind == 'u');
	CHECK(old_columns[1].kind == 'b' && old_columns[1].len == 1 && new_columns[0].kind == 'n');

	CHECK(ws_read_record(&rd, &rec) && rec.type == 'D' && rec.table_id == 1 && !rec.own && rec.moved);
	CHECK(rec.old_tuple.natts == 1 && old_columns[0].kind == 'b' && old_columns[0].len == 0);

	CHECK(ws_read_record(&rd, &rec) && rec.type == 'T' && rec.ntables == 2);
	CHECK(table_ids[0] == 5 && table_ids[1] == 6 && rec.restart_identity);

	CHECK(ws_read_record(&rd, &rec) && rec.type == 'X' && rec.may_fail);
	CHECK(is(rec.role, "role") && is(rec.search_path, "a, b") && is(rec.statement, "ALTER TABLE x"));
	CHECK(rec.nsettings == 1 && is(rec.setting_names[0], "name") && is(rec.setting_values[0], "value"));

	CHECK(ws_read_record(&rd, &rec) && rec.type == 'G' && rec.ddl_lock_action == 2);
	CHECK(rec.ddl_lock_owner.node == 1 && rec.ddl_lock_owner.incarnation == 2 &&
		  rec.ddl_lock_owner.counter == (UINT64_C(1) << 56 | 3));
	CHECK(rec.ntables == 1 && table_ids[0] == 300);

	CHECK(ws_read_record(&rd, &rec) && rec.type == 'N' && is(rec.channel, "channel") && rec.payload.len == 0);

	CHECK(!ws_read_record(&rd, &rec) && rd.error == NULL);
	CHECK(!ws_read_record(&rd, &rec) && rd.error == NULL);
	payload_free(&p);
}

/* Reads all of it; true when it was whole. */
static bool
read_all(const void *data, size_t len)
{
	WsReader	rd;
	WsRecord	rec = new_record();

	if (!ws_read_open(&rd, data, len))
		return false;
	for (uint32_t i = 0; i < rd.nkeys; i++)
		(void) ws_read_key(&rd, i);
	while (ws_read_record(&rd, &rec))
		;
	return rd.error == NULL;
}

/* Every shorter piece is refused; copies are exact so that a sanitizer sees. */
static void
test_cut(void)
{
	Payload		p = {0};

	build_all(&p);
	for (size_t len = 0; len < p.len; len++)
	{
		uint8_t    *copy = malloc(len ? len : 1);

		memcpy(copy, p.data, len);
		CHECK(!read_all(copy, len));
		free(copy);
	}
	put_u8(&p, 0);
	CHECK(!read_all(p.data, p.len));
	payload_free(&p);
}

static void
test_scribbled(void)
{
	Payload		p = {0};

	build_all(&p);
	for (int round = 0; round < 200000; round++)
	{
		uint8_t		saved[4];
		size_t		at[4];

		for (int i = 0; i < 4; i++)
		{
			at[i] = random_u64() % p.len;
			saved[i] = p.data[at[i]];
			p.data[at[i]] = (uint8_t) random_u64();
		}
		(void) read_all(p.data, p.len);
		for (int i = 3; i >= 0; i--)
			p.data[at[i]] = saved[i];
	}
	CHECK(read_all(p.data, p.len));
	payload_free(&p);
}

static void
refused(Payload *p, bool refuse)
{
	CHECK(read_all(p->data, p->len) == !refuse);
	payload_free(p);
}

static void
test_limits(void)
{
	Payload		p = {0};
	WsKey		far[] = {{1, 0, true}, {2, UINT64_C(1) << 40, true}};
	WsReader	rd;

	/* version, kind, flags */
	for (int i = 0; i < 4; i++)
	{
		put_header(&p, NULL, 0, 0);
		p.data[i] ^= 0x40;
		refused(&p, true);
	}
	put_header(&p, NULL, 0, 0);
	refused(&p, false);

	/* entries that stand alone */
	put_header(&p, NULL, 0, 0);
	CHECK(!ws_stands_alone(p.data, p.len));
	p.data[2] = WS_FLAG_ALONE;
	CHECK(ws_stands_alone(p.data, p.len));
	CHECK(!ws_stands_alone(p.data, WS_HEADER_SIZE - 1));
	refused(&p, false);

	/* counts that the length does not bear */
	put_header(&p, NULL, 0, 0);
	p.data[4] = 1;
	refused(&p, true);
	put_header(&p, NULL, 0, UINT32_MAX);
	refused(&p, true);
	put_header(&p, NULL, 0, 0);
	memset(p.data + 4, 0xff, 4);
	refused(&p, true);

	/* a difference that does not fit reads as base 0, one below zero is refused */
	put_header(&p, far, 2, 0);
	CHECK(ws_read_open(&rd, p.data, p.len) && ws_read_key(&rd, 0).snapshot_index == 0);
	CHECK(ws_read_key(&rd, 1).snapshot_index == UINT64_C(1) << 40);
	payload_free(&p);
	far[1].snapshot_index = 5;
	put_header(&p, far, 2, 0);
	p.data[WS_HEADER_SIZE + 8] = 6 << 1;
	refused(&p, true);

	/* order */
	far[0].key = 2;
	put_header(&p, far, 2, 0);
	refused(&p, true);

	/* numbers */
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'D');
	put_varint(&p, UINT64_C(1) << 32);
	put_varint(&p, 0);
	put_u8(&p, 0);
	put_varint(&p, 0);
	refused(&p, true);
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'D');
	put_u8(&p, 0x81);
	put_u8(&p, 0x00);
	put_varint(&p, 0);
	put_u8(&p, 0);
	put_varint(&p, 0);
	refused(&p, true);

	/* columns, tables, settings */
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'D');
	put_varint(&p, 1);
	put_varint(&p, 0);
	put_u8(&p, 0);
	put_varint(&p, WS_MAX_COLUMNS);
	for (int i = 0; i < WS_MAX_COLUMNS; i++)
		put_u8(&p, 'n');
	refused(&p, false);
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'D');
	put_varint(&p, 1);
	put_varint(&p, 0);
	put_u8(&p, 0);
	put_varint(&p, WS_MAX_COLUMNS + 1);
	for (int i = 0; i < WS_MAX_COLUMNS + 1; i++)
		put_u8(&p, 'n');
	refused(&p, true);
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'T');
	put_varint(&p, WS_MAX_TRUNCATE + 1);
	for (int i = 0; i < WS_MAX_TRUNCATE + 1; i++)
		put_varint(&p, 1);
	put_u8(&p, 0);
	refused(&p, true);
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'X');
	put_u8(&p, 0);
	put_string(&p, "r");
	put_string(&p, "s");
	put_varint(&p, WS_MAX_SETTINGS + 1);
	for (int i = 0; i < 2 * (WS_MAX_SETTINGS + 1); i++)
		put_string(&p, "v");
	put_string(&p, "x");
	refused(&p, true);
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'X');
	put_u8(&p, 0);
	put_bytes(&p, "a\0b", 3);
	put_string(&p, "s");
	put_varint(&p, 0);
	put_string(&p, "x");
	refused(&p, true);

	/* unknown kinds of record and column, flags */
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'Q');
	put_varint(&p, 1);
	put_varint(&p, 0);
	refused(&p, true);
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'D');
	put_varint(&p, 1);
	put_varint(&p, 0);
	put_u8(&p, 0);
	put_varint(&p, 1);
	put_u8(&p, 'z');
	refused(&p, true);

	/* what is said of the old row */
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'D');
	put_varint(&p, 1);
	put_varint(&p, 0);
	put_u8(&p, WS_ROW_HAS_OLD);
	put_varint(&p, 0);
	refused(&p, true);
	for (int position = 0; position < 2; position++)
	{
		put_header(&p, NULL, 0, 1);
		put_u8(&p, 'U');
		put_varint(&p, 1);
		put_varint(&p, 0);
		put_u8(&p, 0);
		put_varint(&p, 1);
		put_varint(&p, position);
		put_varint(&p, 1);
		put_u8(&p, 'n');
		refused(&p, position == 1);
	}
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'U');
	put_varint(&p, 1);
	put_varint(&p, 0);
	put_u8(&p, 0);
	put_varint(&p, WS_MAX_KEY + 1);
	for (int i = 0; i <= WS_MAX_KEY; i++)
		put_varint(&p, 0);
	put_varint(&p, 1);
	put_u8(&p, 'n');
	refused(&p, true);
	put_header(&p, NULL, 0, 1);
	put_u8(&p, 'T');
	put_varint(&p, 1);
	put_varint(&p, 1);
	put_u8(&p, WS_TRUNCATE_CASCADE << 1);
	refused(&p, true);
}

/* All pairs of write sets over two keys. Bits 0 and 2 of a set are shared uses, 1 and 3 exclusive ones. */
static void
test_keys_conflict(void)
{
	Payload		sets[16] = {0};
	WsReader	readers[16];
	Payload		marked = {0};
	WsReader	marks;

	for (int set = 0; set < 16; set++)
	{
		WsKey		keys[4];
		uint32_t	n = 0;

		for (int bit = 0; bit < 4; bit++)
			if (set >> bit & 1)
				keys[n++] = (WsKey) {.key = bit / 2, .exclusive = bit % 2};
		put_header(&sets[set], keys, n, 0);
		CHECK(ws_read_open(&readers[set], sets[set].data, sets[set].len));
	}
	for (int a = 0; a < 16; a++)
		for (int b = 0; b < 16; b++)
			CHECK(ws_keys_conflict(&readers[a], &readers[b], 1) ==
				  (((a & 3) && (b & 3) && ((a | b) & 2)) || ((a & 12) && (b & 12) && ((a | b) & 8))));

	/* a mark orders nothing */
	put_header(&marked, &(WsKey) {.key = 0, .snapshot_index = 2, .exclusive = true}, 1, 0);
	CHECK(ws_read_open(&marks, marked.data, marked.len));
	CHECK(!ws_keys_conflict(&marks, &readers[15], 1));
	CHECK(!ws_keys_conflict(&readers[15], &marks, 1));
	CHECK(ws_keys_conflict(&marks, &readers[15], 2));
	payload_free(&marked);
	for (int set = 0; set < 16; set++)
		payload_free(&sets[set]);
}

/* What only a newer version can have written is told apart from nonsense. */
static void
test_newer(void)
{
	static const struct
	{
		size_t		at;
		uint8_t		value;
		bool		newer;
	}			changes[] = {
		{0, WS_VERSION + 1, true},
		{1, WS_KIND_LOCK + 1, true},
		{2, 64, true},			/* flags */
		{3, 1, true},
		{24, 'Z', true},		/* record type */
		{27, WS_ROW_MOVED << 1, true},	/* row flags */
		{29, 'z', true},		/* column kind */
		{0, 0, false},
		{1, 0, false},
		{4, 9, false},			/* number of keys */
		{28, 9, false},			/* number of columns */
	};

	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++)
	{
		static const uint8_t deletion[] = {'D', 1, 0, 0, 1, 'n'};
		Payload		p = {0};
		WsReader	rd;
		WsRecord	rec = new_record();

		put_header(&p, (WsKey[1]) {{0}}, 0, 1);
		for (size_t k = 0; k < sizeof(deletion); k++)
			put_u8(&p, deletion[k]);
		CHECK(ws_read_open(&rd, p.data, p.len) && ws_read_record(&rd, &rec));
		p.data[changes[i].at] = changes[i].value;
		CHECK(!(ws_read_open(&rd, p.data, p.len) && ws_read_record(&rd, &rec)));
		CHECK(rd.error != NULL && rd.newer == changes[i].newer);

		/* a newer header may be shorter than ours */
		CHECK(!ws_read_open(&rd, p.data, 4) && rd.newer == (p.data[0] > WS_VERSION));
		payload_free(&p);
	}
}

/* Only a write set names a database. All other entries belong to home, whose number is 0. */
static void
test_database(void)
{
	Payload		p = {0};
	WsReader	rd;

	put_header(&p, (WsKey[1]) {{0}}, 0, 0);
	CHECK(ws_read_open(&rd, p.data, p.len) && rd.database == 0);
	p.data[12] = 5;
	p.data[15] = 0xf0;
	CHECK(ws_read_open(&rd, p.data, p.len) && rd.database == 0xf0000005);
	CHECK(ws_database_of(p.data, p.len) == 0xf0000005);
	CHECK(ws_database_of(p.data, WS_HEADER_SIZE - 1) == 0);
	p.data[1] = WS_KIND_LOCK;
	CHECK(ws_database_of(p.data, p.len) == 0);
	payload_free(&p);
}

void
test_wsread(void)
{
	CASE(test_database());
	CASE(test_newer());
	CASE(test_keys_conflict());
	CASE(test_everything());
	CASE(test_cut());
	CASE(test_scribbled());
	CASE(test_limits());
}
