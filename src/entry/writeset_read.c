/*-------------------------------------------------------------------------
 *
 * writeset_read.c
 *		Reading a write set. Layout: writeset.h.
 *
 * Plain C, no postgres.h: used by the Raft worker (keys), the apply worker
 * (records) and the tests. The bytes may come from a member of another version
 * or from a damaged file, so no length is believed: every read is bounded by
 * what is left, and a first error sticks.
 *
 *-------------------------------------------------------------------------
 */
#include <string.h>

#include "entry/writeset.h"
#include "lib/bytes.h"

#define FAIL(rd, text) ((rd)->error = (text), false)
#define UNKNOWN(rd, text) ((rd)->newer = true, FAIL(rd, text))

/* ---------- header and keys ---------- */

uint32_t
ws_read_nrecords(const void *header)
{
	return get_u32((const uint8_t *) header + 8);
}

bool
ws_read_open(WsReader *rd, const void *data, size_t len)
{
	const uint8_t *p = data;

	memset(rd, 0, sizeof(*rd));
	rd->data = p;
	rd->len = len;
	if (len > 0 && p[0] > WS_VERSION)
		return UNKNOWN(rd, "write set has an unknown version");
	if (len < WS_HEADER_SIZE)
		return FAIL(rd, "write set is shorter than its header");
	if (p[0] == 0 || p[1] == 0)
		return FAIL(rd, "write set has no version or no kind");
	if (p[1] > WS_KIND_LOCK)
		return UNKNOWN(rd, "write set is of an unknown kind");
	if ((get_u16(p + 2) & ~(WS_FLAG_ALONE | WS_FLAG_NO_OWN_ROWS | WS_FLAG_PIECE | WS_FLAG_LARGE | WS_FLAG_PREPARED |
							WS_FLAG_COVERED | WS_FLAG_BARRIER | WS_FLAG_PASSES_HELD |
							WS_FLAG_TRAILER)) != 0)
		return UNKNOWN(rd, "write set has unknown flags");
	rd->kind = p[1];
	rd->flags = get_u16(p + 2) & ~WS_FLAG_TRAILER;
	rd->nkeys = get_u32(p + 4);
	rd->nrecords = ws_read_nrecords(p);
	rd->database = get_u32(p + 12);
	rd->max_snapshot_index = get_u64(p + 16);
	rd->trailer.changes = rd->nrecords;
	if (get_u16(p + 2) & WS_FLAG_TRAILER)
	{
		if (len < WS_HEADER_SIZE + WS_TRAILER_SIZE)
			return FAIL(rd, "write set has no room for its trailer");
		rd->len = len -= WS_TRAILER_SIZE;
		rd->trailer = (WsTrailer) {get_u64(p + len), get_u32(p + len + 8), get_u32(p + len + 12)};
	}
	if (rd->nkeys > (len - WS_HEADER_SIZE) / WS_KEY_SIZE)
		return FAIL(rd, "write set has more keys than fit into it");
	rd->pos = WS_HEADER_SIZE + (size_t) rd->nkeys * WS_KEY_SIZE;
	/* the smallest record names a command: 2 bytes */
	if (rd->nrecords > (len - rd->pos) / 2)
		return FAIL(rd, "write set has more records than fit into it");

	for (uint32_t i = 0; i < rd->nkeys; i++)
	{
		const uint8_t *k = p + WS_HEADER_SIZE + (size_t) i * WS_KEY_SIZE;
		uint32_t	packed = get_u32(k + 8);

		if (packed >> 1 != WS_MAX_DELTA && packed >> 1 > rd->max_snapshot_index)
			return FAIL(rd, "write set has a key with a snapshot index below zero");
		if (i > 0)
		{
			uint64_t	previous = get_u64(k - WS_KEY_SIZE);
			uint64_t	current = get_u64(k);

			if (current < previous ||
				(current == previous && (packed & 1) <= (get_u32(k - 4) & 1)))
				return FAIL(rd, "write set has keys out of order");
		}
	}
	return true;
}

uint32_t
ws_database_of(const void *data, size_t len)
{
	const uint8_t *p = data;

	return len >= WS_HEADER_SIZE && p[0] == WS_VERSION && p[1] == WS_KIND_TRANSACTION ? get_u32(p + 12) : 0;
}

bool
ws_stands_alone(const void *data, size_t len)
{
	const uint8_t *p = data;

	return len >= WS_HEADER_SIZE && p[0] == WS_VERSION && p[1] == WS_KIND_TRANSACTION &&
		(p[2] & WS_FLAG_ALONE) != 0;
}

WsKey
ws_read_key(const WsReader *rd, uint32_t i)
{
	const uint8_t *k = rd->data + WS_HEADER_SIZE + (size_t) i * WS_KEY_SIZE;
	uint32_t	packed = get_u32(k + 8);
	WsKey		key;

	key.key = get_u64(k);
	key.exclusive = packed & 1;
	key.snapshot_index = packed >> 1 == WS_MAX_DELTA ? 0 : rd->max_snapshot_index - (packed >> 1);
	return key;
}

bool
ws_keys_conflict(const WsReader *a, const WsReader *b, uint64_t index)
{
	uint32_t	next = 0;		/* the first key of b that is not below a's */

	for (uint32_t i = 0; i < a->nkeys; i++)
	{
		WsKey		key = ws_read_key(a, i);

		if (key.snapshot_index > index)
			continue;
		while (next < b->nkeys && ws_read_key(b, next).key < key.key)
			next++;
		/* a key can be there twice, shared and exclusive */
		for (uint32_t k = next; k < b->nkeys && ws_read_key(b, k).key == key.key; k++)
			if ((key.exclusive || ws_read_key(b, k).exclusive) && ws_read_key(b, k).snapshot_index <= index)
				return true;
	}
	return false;
}

/* ---------- records ---------- */

static bool
read_u8(WsReader *rd, uint8_t *value)
{
	if (rd->pos >= rd->len)
		return FAIL(rd, "write set ends inside a record");
	*value = rd->data[rd->pos++];
	return true;
}

/* LEB128, at most 32 bits, no superfluous bytes */
static bool
read_long_varint(WsReader *rd, uint32_t *value)
{
	uint32_t	result = 0;

	for (int shift = 0; shift < 35; shift += 7)
	{
		uint8_t		b;

		if (!read_u8(rd, &b))
			return false;
		if (shift == 28 && b > 0x0f)
			return FAIL(rd, "write set has a number above 32 bits");
		if (shift > 0 && b == 0)
			return FAIL(rd, "write set has a number in noncanonical form");
		result |= (uint32_t) (b & 0x7f) << shift;
		if (!(b & 0x80))
		{
			*value = result;
			return true;
		}
	}
	return FAIL(rd, "write set has a number above 32 bits");
}

static inline bool
read_varint(WsReader *rd, uint32_t *value)
{
	if (rd->pos >= rd->len || rd->data[rd->pos] >= 0x80)
		return read_long_varint(rd, value);
	*value = rd->data[rd->pos++];
	return true;
}

static inline bool
read_bytes(WsReader *rd, const uint8_t **data, uint32_t *len)
{
	if (!read_varint(rd, len))
		return false;
	if (*len > rd->len - rd->pos)
		return FAIL(rd, "write set has a value that reaches past its end");
	*data = rd->data + rd->pos;
	rd->pos += *len;
	return true;
}

static bool
read_string(WsReader *rd, WsString *string)
{
	const uint8_t *data;

	if (!read_bytes(rd, &data, &string->len))
		return false;
	if (memchr(data, 0, string->len) != NULL)
		return FAIL(rd, "write set has a string with a zero byte");
	string->data = (const char *) data;
	return true;
}

/* Any bytes, as the record's chunk. */
static bool
read_chunk(WsReader *rd, WsRecord *rec)
{
	const uint8_t *data;

	if (!read_bytes(rd, &data, &rec->chunk.len))
		return false;
	rec->chunk.data = (const char *) data;
	return true;
}

static bool
read_tuple(WsReader *rd, WsTuple *tuple)
{
	if (!read_varint(rd, &tuple->natts))
		return false;
	if (tuple->natts > WS_MAX_COLUMNS)
		return FAIL(rd, "write set has a tuple with too many columns");
	for (uint32_t i = 0; i < tuple->natts; i++)
	{
		WsColumn   *col = &tuple->cols[i];
		uint8_t		kind;

		if (!read_u8(rd, &kind))
			return false;
		col->kind = (char) kind;
		col->data = NULL;
		col->len = 0;
		switch (kind)
		{
			case 'n':
			case 'u':
				break;
			case 'b':
			case 'c':
			case 't':
				if (!read_bytes(rd, &col->data, &col->len))
					return false;
				break;
			default:
				return UNKNOWN(rd, "write set has a column of an unknown kind");
		}
	}
	return true;
}

static bool
read_flag(WsReader *rd, bool *flag)
{
	uint8_t		b;

	if (!read_u8(rd, &b))
		return false;
	if (b > 1)
		return FAIL(rd, "write set has a flag that is neither 0 nor 1");
	*flag = b != 0;
	return true;
}

static bool
read_tables(WsReader *rd, WsRecord *rec)
{
	if (!read_varint(rd, &rec->ntables))
		return false;
	if (rec->ntables > WS_MAX_TRUNCATE)
		return FAIL(rd, "write set names too many tables at once");
	for (uint32_t i = 0; i < rec->ntables; i++)
	{
		if (!read_varint(rd, &rec->table_ids[i]))
			return false;
	}
	return true;
}

static bool
read_truncate(WsReader *rd, WsRecord *rec)
{
	uint8_t		flags;

	if (!read_tables(rd, rec) || !read_u8(rd, &flags))
		return false;
	if ((flags & ~(WS_TRUNCATE_RESTART | WS_TRUNCATE_CASCADE)) != 0)
		return UNKNOWN(rd, "write set has a truncation with unknown flags");
	rec->restart_identity = (flags & WS_TRUNCATE_RESTART) != 0;
	rec->cascade = (flags & WS_TRUNCATE_CASCADE) != 0;
	return true;
}

static bool
read_message(WsReader *rd, WsRecord *rec)
{
	return read_string(rd, &rec->channel) && read_flag(rd, &rec->is_text) && read_chunk(rd, rec);
}

static bool
read_ddl_lock(WsReader *rd, WsRecord *rec)
{
	if (!read_u8(rd, &rec->ddl_lock_action))
		return false;
	if (rd->len - rd->pos < 16)
		return FAIL(rd, "write set ends inside a record");
	rec->ddl_lock_owner.node = get_u32(rd->data + rd->pos);
	rec->ddl_lock_owner.incarnation = get_u32(rd->data + rd->pos + 4);
	rec->ddl_lock_owner.counter = get_u64(rd->data + rd->pos + 8);
	rd->pos += 16;
	return read_tables(rd, rec);
}

static bool
read_statement(WsReader *rd, WsRecord *rec)
{
	if (!read_flag(rd, &rec->may_fail) || !read_string(rd, &rec->role) || !read_string(rd, &rec->search_path) ||
		!read_varint(rd, &rec->nsettings))
		return false;
	if (rec->nsettings > WS_MAX_SETTINGS)
		return FAIL(rd, "write set has a statement with too many settings");
	for (uint32_t i = 0; i < rec->nsettings; i++)
	{
		if (!read_string(rd, &rec->setting_names[i]) ||
			!read_string(rd, &rec->setting_values[i]))
			return false;
	}
	return read_string(rd, &rec->statement);
}

static bool
read_batch(WsReader *rd, WsRecord *rec)
{
	if (!read_flag(rd, &rec->batch_late))
		return false;
	if (rd->len - rd->pos < 16)
		return FAIL(rd, "write set ends inside a record");
	rec->batch_number = get_u64(rd->data + rd->pos);
	rec->batch_seen = get_u64(rd->data + rd->pos + 8);
	rd->pos += 16;
	return read_chunk(rd, rec);
}

static bool
read_chunks(WsReader *rd, WsRecord *rec)
{
	if (!read_string(rd, &rec->chunk) || !read_varint(rd, &rec->first_chunk) || !read_varint(rd, &rec->last_chunk))
		return false;
	if (rec->first_chunk == 0 || rec->first_chunk > rec->last_chunk)
		return FAIL(rd, "write set names no chunk");
	return read_tables(rd, rec);
}

static bool
read_large_object(WsReader *rd, WsRecord *rec)
{
	return read_u8(rd, &rec->object_action) && read_varint(rd, &rec->object_id) &&
		read_varint(rd, &rec->object_page) && read_chunk(rd, rec);
}

static bool
read_prepared(WsReader *rd, WsPrepared *record)
{
	uint8_t		flags;
	size_t		fixed_len;

	if (!read_u8(rd, &record->action) || !read_u8(rd, &flags))
		return false;
	if ((flags & ~(WS_PREPARED_LOCAL_PART | WS_PREPARED_FLOOR)) != 0)
		return UNKNOWN(rd, "write set has unknown flags for a prepared transaction");
	if (record->action < WS_PREPARE || record->action > WS_ROLLBACK_PREPARED)
		return UNKNOWN(rd, "write set has an unknown action for a prepared transaction");
	fixed_len = (flags & WS_PREPARED_FLOOR) != 0 ? 16 : 8;
	if (rd->len - rd->pos < fixed_len)
		return FAIL(rd, "write set ends inside a record");
	record->has_local_part = (flags & WS_PREPARED_LOCAL_PART) != 0;
	record->prepare_index = get_u64(rd->data + rd->pos);
	record->floor = (flags & WS_PREPARED_FLOOR) != 0 ? get_u64(rd->data + rd->pos + 8) : 0;
	rd->pos += fixed_len;
	return read_varint(rd, &record->limit) && read_string(rd, &record->gid) && read_string(rd, &record->owner);
}

bool
ws_read_prepared(WsReader *rd, const void *data, size_t len, WsPrepared *record)
{
	const uint8_t *p = data;
	uint8_t		type;

	if (len < WS_HEADER_SIZE || p[1] != WS_KIND_TRANSACTION || (p[2] & WS_FLAG_PREPARED) == 0 ||
		!ws_read_open(rd, data, len) || rd->nrecords == 0 || !read_u8(rd, &type) || type != 'R')
		return false;
	rd->records_read++;
	return read_prepared(rd, record);
}

static bool
read_row_place(WsReader *rd, WsRecord *rec)
{
	return read_varint(rd, &rec->table_id) && read_varint(rd, &rec->leaf);
}

/* What is said of the old row. */
static bool
read_old_row(WsReader *rd, WsRecord *rec, uint8_t allowed)
{
	uint8_t		flags;

	if (!read_row_place(rd, rec) || !read_u8(rd, &flags))
		return false;
	if ((flags & ~allowed) != 0)
		return UNKNOWN(rd, "write set has a row with unknown flags");
	rec->own = (flags & WS_ROW_OWN) != 0;
	rec->has_old = (flags & WS_ROW_HAS_OLD) != 0;
	rec->moved = (flags & WS_ROW_MOVED) != 0;
	return !rec->own || read_varint(rd, &rec->command);
}

/* A new row, and the old one's key, which is part of it or comes first. */
static bool
read_update(WsReader *rd, WsRecord *rec)
{
	uint32_t	nkeys = 0;
	uint32_t	keys[WS_MAX_KEY];

	if (!read_old_row(rd, rec, WS_ROW_HAS_OLD | WS_ROW_OWN))
		return false;
	if (rec->has_old)
		return read_tuple(rd, &rec->old_tuple) && read_tuple(rd, &rec->new_tuple);
	if (!read_varint(rd, &nkeys))
		return false;
	if (nkeys > WS_MAX_KEY)
		return FAIL(rd, "write set has a key of too many columns");
	for (uint32_t i = 0; i < nkeys; i++)
		if (!read_varint(rd, &keys[i]))
			return false;
	if (!read_tuple(rd, &rec->new_tuple))
		return false;
	rec->old_tuple.natts = rec->new_tuple.natts;
	for (uint32_t i = 0; i < rec->old_tuple.natts; i++)
		rec->old_tuple.cols[i].kind = 'u';
	for (uint32_t i = 0; i < nkeys; i++)
	{
		if (keys[i] >= rec->new_tuple.natts)
			return FAIL(rd, "write set has a key column that the row does not have");
		rec->old_tuple.cols[keys[i]] = rec->new_tuple.cols[keys[i]];
	}
	rec->has_old = true;
	return true;
}

/* What follows the type of a record. */
static inline bool
read_fields(WsReader *rd, WsRecord *rec)
{
	WsPrepared	prepared;

	switch (rec->type)
	{
		case 'M':
			return read_varint(rd, &rec->command);
		case 'P':
			return read_varint(rd, &rec->leaf) && read_string(rd, &rec->leaf_schema) &&
				read_string(rd, &rec->leaf_name);
		case 'I':
			return read_row_place(rd, rec) && read_tuple(rd, &rec->new_tuple);
		case 'U':
			return read_update(rd, rec);
		case 'D':
			if (!read_old_row(rd, rec, WS_ROW_OWN | WS_ROW_MOVED))
				return false;
			rec->has_old = true;
			return read_tuple(rd, &rec->old_tuple);
		case 'T':
			return read_truncate(rd, rec);
		case 'X':
			return read_statement(rd, rec);
		case 'G':
			return read_ddl_lock(rd, rec);
		case 'B':
			return read_batch(rd, rec);
		case 'C':
			return read_chunks(rd, rec);
		case 'L':
			return read_large_object(rd, rec);
		case 'R':
			if (rd->records_read != 0 || (rd->flags & WS_FLAG_PREPARED) == 0)
				return FAIL(rd, "write set has a misplaced record of a prepared transaction");
			return read_prepared(rd, &prepared);
		case 'E':
			return read_message(rd, rec);
		case 'N':
			return read_string(rd, &rec->channel) && read_string(rd, &rec->payload);
		default:
			return UNKNOWN(rd, "write set has a record of an unknown type");
	}
}

bool
ws_read_record(WsReader *rd, WsRecord *rec)
{
	uint8_t		type;

	if (rd->error)
		return false;
	if (rd->records_read == rd->nrecords)
	{
		if (rd->pos != rd->len)
			return FAIL(rd, "write set has bytes after its last record");
		return false;
	}
	if (rd->kind != WS_KIND_TRANSACTION)
		return FAIL(rd, "entry is not a write set");
	if (!read_u8(rd, &type))
		return false;
	rec->type = (char) type;
	rec->table_id = 0;
	rec->leaf = 0;
	rec->own = false;
	rec->has_old = false;
	if (!read_fields(rd, rec))
		return false;
	rd->records_read++;
	return true;
}
