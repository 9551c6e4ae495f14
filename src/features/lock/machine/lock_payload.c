/*-------------------------------------------------------------------------
 *
 * lock_payload.c
 *		Writing and reading lock entries. Layout: lock_payload.h.
 *
 * Plain C, no postgres.h. The reader validates the whole payload once, when it
 * is opened, so that iterating over the items cannot fail half-way.
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "lib/bytes.h"
#include "lib/splitmix.h"
#include "features/lock/machine/lock_payload.h"
#include "entry/entry.h"

#define FAIL(rd, text) ((rd)->error = (text), false)
#define UNKNOWN(rd, text) ((rd)->newer = true, FAIL(rd, text))

#define ITEM_BYTES		16		/* fixed part of an item, at most */

/* ---------- names ---------- */

#define NAME_IN(names, value) \
	((value) > 0 && (size_t) (value) < sizeof(names) / sizeof(*names) ? names[value] : "unknown")

const char *
lk_reason_name(LkReason reason)
{
	static const char *const names[] = {
		[LK_RELEASED] = "released",
		[LK_GIVEN_UP] = "given up",
		[LK_SESSION_ENDED] = "session ended",
		[LK_NODE_RESTARTED] = "server restarted",
		[LK_NODE_EXPIRED] = "server lease expired",
		[LK_HOLD_EXPIRED] = "hold time over",
		[LK_LEASE_CLOSED] = "lease closed",
		[LK_LEASE_EXPIRED] = "lease expired",
		[LK_BROKEN] = "broken",
	};

	return NAME_IN(names, reason);
}

const char *
lk_key_type_name(uint8_t key_type)
{
	static const char *const names[] = {
		[LK_KEY_TEXT] = "text",
		[LK_KEY_BIGINT] = "bigint",
		[LK_KEY_ELECTION] = "election",
		[LK_KEY_PG_ADVISORY] = "pg_advisory",
		[LK_KEY_ROW] = "row",
	};

	return NAME_IN(names, key_type);
}

const char *
lk_mode_name(uint8_t mode)
{
	static const char *const names[] = {
		[LK_EXCLUSIVE] = "exclusive",
		[LK_SHARED] = "shared",
	};

	return NAME_IN(names, mode);
}

bool
lk_owner_equal(const LkOwner *a, const LkOwner *b)
{
	if (a->kind != b->kind)
		return false;
	if (a->kind == LK_OWNER_LEASE)
		return memcmp(a->lease, b->lease, LK_UUID_LEN) == 0;
	return a->node == b->node && a->incarnation == b->incarnation && a->session == b->session;
}

/* ---------- keys ---------- */

void
lk_bigint_key(int64_t value, char key[8])
{
	for (int i = 0; i < 8; i++)
		key[i] = (char) ((uint64_t) value >> (56 - 8 * i));
}

int64_t
lk_bigint_value(const char key[8])
{
	uint64_t	value = 0;

	for (int i = 0; i < 8; i++)
		value = value << 8 | (uint8_t) key[i];
	return (int64_t) value;
}

/* Stored in the log: must never change. */
static uint64_t
hash_key(uint64_t seed, uint8_t key_type, const char *key, size_t len)
{
	return splitmix(splitmix_bytes(seed ^ (uint64_t) key_type << 56, key, len));
}

void
lk_fence_keys(uint8_t key_type, const char *key, size_t len, uint64_t *a, uint64_t *b)
{
	*a = hash_key(UINT64_C(0x6c6f636b2d41), key_type, key, len);
	*b = hash_key(UINT64_C(0x6c6f636b2d42), key_type, key, len);
}

bool
lk_is_lock(const void *data, size_t len)
{
	return len >= WS_HEADER_SIZE && ((const uint8_t *) data)[1] == WS_KIND_LOCK;
}

uint8_t
lk_op(const void *data, size_t len)
{
	const uint8_t *p = data;
	uint32_t	nkeys;

	if (!lk_is_lock(data, len))
		return 0;
	nkeys = get_u32(p + 4);
	if (nkeys >= (len - WS_HEADER_SIZE) / WS_KEY_SIZE + 1 ||
		len <= WS_HEADER_SIZE + (size_t) nkeys * WS_KEY_SIZE)
		return 0;
	return p[WS_HEADER_SIZE + (size_t) nkeys * WS_KEY_SIZE];
}

/* ---------- writing ---------- */

typedef struct Writer
{
	uint8_t    *at;
	uint8_t    *end;
	bool		bad;
} Writer;

static void
payload_put(Writer *w, const void *data, size_t len)
{
	if (w->bad || (size_t) (w->end - w->at) < len)
	{
		w->bad = true;
		return;
	}
	if (len > 0)
		memcpy(w->at, data, len);
	w->at += len;
}

static void
add_int(Writer *w, uint64_t value, size_t bytes)
{
	uint8_t		out[8];

	put_int(out, value, (int) bytes);
	payload_put(w, out, bytes);
}

static void
put_string(Writer *w, const char *data, size_t len)
{
	add_int(w, len, 2);
	payload_put(w, data, len);
}

static bool
valid_mode(const LkItem *item, uint8_t flags)
{
	return (item->mode == 0 && (flags & LK_FREE)) || item->mode == LK_EXCLUSIVE || item->mode == LK_SHARED;
}

static bool
valid_key(uint8_t key_type, size_t len)
{
	if (key_type == 0 || key_type > LK_KEY_TYPE_MAX)
		return false;
	if (key_type == LK_KEY_BIGINT)
		return len == 8;
	return len > 0 && len <= LK_MAX_KEY_LEN;
}

static void
put_header(Writer *w, uint32_t nkeys)
{
	add_int(w, WS_VERSION, 1);
	add_int(w, WS_KIND_LOCK, 1);
	add_int(w, 0, 2);
	add_int(w, nkeys, 4);
	add_int(w, 1, 4);
	add_int(w, 0, 4);
	add_int(w, 0, 8);
}

/* Header and fence keys. */
static void
put_keys(Writer *w, const LkRecord *rec, const LkItem *items)
{
	uint64_t	keys[2 * LK_MAX_ITEMS];
	uint32_t	n = 0;
	uint32_t	distinct = 0;

	if (rec->op != LK_OP_GRANT || (rec->flags & LK_AGAIN))
	{
		put_header(w, 0);
		return;
	}
	for (uint32_t i = 0; i < rec->nitems; i++)
	{
		uint64_t	a,
					b;

		if (items[i].key_type == LK_KEY_ROW || items[i].mode == 0)
			continue;
		lk_fence_keys(items[i].key_type, items[i].key, items[i].len, &a, &b);
		if (items[i].mode == LK_EXCLUSIVE)
			keys[n++] = a;
		keys[n++] = b;
	}
	qsort(keys, n, sizeof(uint64_t), compare_uint64s);
	for (uint32_t i = 0; i < n; i++)
		if (i == 0 || keys[i] != keys[i - 1])
			keys[distinct++] = keys[i];
	put_header(w, distinct);
	for (uint32_t i = 0; i < distinct; i++)
	{
		add_int(w, keys[i], 8);
		add_int(w, 1, 4);		/* snapshot index 0, exclusive */
	}
}

static void
put_owner(Writer *w, const LkOwner *owner)
{
	add_int(w, owner->kind, 1);
	add_int(w, owner->node, 4);
	add_int(w, owner->incarnation, 4);
	add_int(w, owner->session, 8);
	payload_put(w, owner->lease, LK_UUID_LEN);
	add_int(w, owner->pid, 4);
	add_int(w, owner->role, 8);
	add_int(w, 0, 1);
}

static void
put_grant(Writer *w, const LkRecord *rec, const LkItem *items)
{
	put_owner(w, &rec->owner);
	add_int(w, rec->flags, 1);
	add_int(w, rec->deadlock_ms, 4);
	add_int(w, rec->max_hold_ms, 4);
	add_int(w, rec->delay_ms, 4);
	add_int(w, rec->lease_ms, 4);
	add_int(w, rec->wanted, 2);
	if (rec->flags & LK_VALUE)
		put_string(w, rec->value, rec->value_len);
	add_int(w, rec->nitems, 2);
	for (uint32_t i = 0; i < rec->nitems; i++)
	{
		if (!valid_mode(&items[i], rec->flags))
			w->bad = true;
		add_int(w, items[i].key_type, 1);
		add_int(w, items[i].mode, 1);
		put_string(w, items[i].key, items[i].len);
	}
}

static void
put_releases(Writer *w, const LkRecord *rec, const LkItem *items)
{
	add_int(w, rec->reason, 1);
	add_int(w, rec->nitems, 2);
	for (uint32_t i = 0; i < rec->nitems; i++)
	{
		add_int(w, items[i].key_type, 1);
		add_int(w, items[i].whole, 1);
		add_int(w, items[i].token, 8);
		put_string(w, items[i].key, items[i].len);
	}
}

static void
put_delays(Writer *w, const LkRecord *rec, const LkItem *delays)
{
	add_int(w, rec->ndelays, 2);
	for (uint32_t i = 0; i < rec->ndelays; i++)
	{
		add_int(w, delays[i].key_type, 1);
		add_int(w, delays[i].delay_ms, 4);
		put_string(w, delays[i].key, delays[i].len);
	}
}

static bool
has_items(uint8_t op)
{
	return op == LK_OP_GRANT || op == LK_OP_RELEASE || op == LK_OP_EXPIRE_HOLD;
}

static bool
has_delays(uint8_t op)
{
	return op == LK_OP_RELEASE_NODE || op == LK_OP_EXPIRE_NODE || op == LK_OP_EXPIRE_HOLD ||
		op == LK_OP_LEASE_EXPIRE || op == LK_OP_BREAK;
}

static bool
in_bounds(const LkRecord *rec, const LkItem *items)
{
	if (has_items(rec->op) ? rec->nitems == 0 || rec->nitems > LK_MAX_ITEMS : rec->nitems != 0)
		return false;
	if (has_delays(rec->op) ? rec->ndelays > LK_MAX_ITEMS : rec->ndelays != 0)
		return false;
	for (uint32_t i = 0; i < (uint32_t) rec->nitems + rec->ndelays; i++)
		if (!valid_key(items[i].key_type, items[i].len))
			return false;
	if (rec->op == LK_OP_GRANT &&
		((rec->flags & ~LK_FLAGS) != 0 || rec->value_len > LK_MAX_VALUE_LEN ||
		 (rec->owner.kind != LK_OWNER_SESSION && rec->owner.kind != LK_OWNER_LEASE)))
		return false;
	if (rec->op == LK_OP_BREAK &&
		(!valid_key(rec->broken.key_type, rec->broken.len) ||
		 rec->role_len > LK_MAX_TEXT_LEN || rec->text_len > LK_MAX_TEXT_LEN))
		return false;
	if (rec->op == LK_OP_LEASE_OPEN && (rec->name_len >= LK_MAX_NAME_LEN || rec->ttl_ms == 0))
		return false;
	return true;
}

size_t
lk_write_bound(const LkRecord *rec, const LkItem *items)
{
	size_t		size = WS_HEADER_SIZE + 128;

	for (uint32_t i = 0; i < (uint32_t) rec->nitems + rec->ndelays; i++)
		size += 2 * WS_KEY_SIZE + ITEM_BYTES + items[i].len;
	if (rec->op == LK_OP_GRANT)
		size += rec->value_len;
	if (rec->op == LK_OP_LEASE_OPEN)
		size += rec->name_len;
	if (rec->op == LK_OP_BREAK)
		size += (size_t) rec->broken.len + rec->role_len + rec->text_len;
	return size;
}

size_t
lk_write(void *buf, size_t size, const LkRecord *rec, const LkItem *items)
{
	Writer		w = {buf, (uint8_t *) buf + size, false};

	if (!in_bounds(rec, items))
		return 0;
	put_keys(&w, rec, items);
	add_int(&w, rec->op, 1);
	switch ((LkOp) rec->op)
	{
		case LK_OP_GRANT:
			put_grant(&w, rec, items);
			break;
		case LK_OP_RELEASE:
		case LK_OP_EXPIRE_HOLD:
			put_releases(&w, rec, items);
			break;
		case LK_OP_RELEASE_SESSION:
			add_int(&w, rec->node, 4);
			add_int(&w, rec->incarnation, 4);
			add_int(&w, rec->session, 8);
			add_int(&w, rec->last_token, 8);
			break;
		case LK_OP_RELEASE_NODE:
		case LK_OP_EXPIRE_NODE:
			add_int(&w, rec->node, 4);
			add_int(&w, rec->incarnation, 4);
			break;
		case LK_OP_LEASE_OPEN:
			payload_put(&w, rec->lease, LK_UUID_LEN);
			add_int(&w, rec->ttl_ms, 4);
			add_int(&w, rec->node, 4);
			add_int(&w, rec->incarnation, 4);
			add_int(&w, rec->pid, 4);
			add_int(&w, rec->opener, 8);
			put_string(&w, rec->name, rec->name_len);
			break;
		case LK_OP_LEASE_CLOSE:
		case LK_OP_LEASE_EXPIRE:
			payload_put(&w, rec->lease, LK_UUID_LEN);
			break;
		case LK_OP_BREAK:
			add_int(&w, rec->broken.key_type, 1);
			put_string(&w, rec->broken.key, rec->broken.len);
			put_string(&w, rec->role, rec->role_len);
			put_string(&w, rec->text, rec->text_len);
			break;
		default:
			return 0;
	}
	if (has_delays(rec->op))
		put_delays(&w, rec, items + rec->nitems);
	return w.bad ? 0 : (size_t) (w.at - (uint8_t *) buf);
}

/* ---------- reading ---------- */

static bool
read_int(LkReader *rd, size_t bytes, uint64_t *value)
{
	if (rd->len - rd->pos < bytes)
		return FAIL(rd, "lock entry ends too early");
	*value = get_int(rd->data + rd->pos, (int) bytes);
	rd->pos += bytes;
	return true;
}

/* Defines a function that reads an integer of this many bits. */
#define DEFINE_READ(name, bits) \
	static bool \
	name(LkReader *rd, uint##bits##_t *value) \
	{ \
		uint64_t	v; \
\
		if (!read_int(rd, bits / 8, &v)) \
			return false; \
		*value = (uint##bits##_t) v; \
		return true; \
	}

DEFINE_READ(read_u8, 8)
DEFINE_READ(read_u16, 16)
DEFINE_READ(read_u32, 32)

static bool
get_flag(LkReader *rd, bool *value)
{
	uint8_t		v;

	if (!read_u8(rd, &v))
		return false;
	if (v > 1)
		return FAIL(rd, "lock entry has a flag that is neither 0 nor 1");
	*value = v != 0;
	return true;
}

static bool
get_bytes(LkReader *rd, void *out, size_t len)
{
	if (rd->len - rd->pos < len)
		return FAIL(rd, "lock entry ends too early");
	memcpy(out, rd->data + rd->pos, len);
	rd->pos += len;
	return true;
}

static bool
get_string(LkReader *rd, const char **data, uint16_t *len, size_t max)
{
	if (!read_u16(rd, len))
		return false;
	if (*len > max)
		return FAIL(rd, "lock entry has a string that is too long");
	if (rd->len - rd->pos < *len)
		return FAIL(rd, "lock entry has a string that reaches past its end");
	*data = (const char *) rd->data + rd->pos;
	rd->pos += *len;
	return true;
}

static bool
get_key(LkReader *rd, LkItem *item)
{
	if (!get_string(rd, &item->key, &item->len, LK_MAX_KEY_LEN))
		return false;
	if (item->key_type > LK_KEY_TYPE_MAX)
		return UNKNOWN(rd, "lock entry has a key of an unknown type");
	if (!valid_key(item->key_type, item->len))
		return FAIL(rd, "lock entry has an invalid key");
	return true;
}

static bool
get_owner(LkReader *rd, LkOwner *owner)
{
	uint8_t		zero;

	if (!read_u8(rd, &owner->kind) || !read_u32(rd, &owner->node) ||
		!read_u32(rd, &owner->incarnation) || !read_int(rd, 8, &owner->session) ||
		!get_bytes(rd, owner->lease, LK_UUID_LEN) || !read_u32(rd, &owner->pid) ||
		!read_int(rd, 8, &owner->role) || !read_u8(rd, &zero))
		return false;
	if ((owner->kind != LK_OWNER_SESSION && owner->kind != LK_OWNER_LEASE) || zero != 0)
		return UNKNOWN(rd, "lock entry has an owner of an unknown kind");
	return true;
}

static bool
get_item(LkReader *rd, LkItem *item)
{
	memset(item, 0, sizeof(*item));
	if (!read_u8(rd, &item->key_type))
		return false;
	if (rd->rec.op != LK_OP_GRANT)
		return get_flag(rd, &item->whole) && read_int(rd, 8, &item->token) && get_key(rd, item);
	if (!read_u8(rd, &item->mode) || !get_key(rd, item))
		return false;
	if (item->mode > LK_SHARED)
		return UNKNOWN(rd, "lock entry has an unknown mode");
	if (!valid_mode(item, rd->rec.flags))
		return FAIL(rd, "lock entry has an invalid mode");
	return true;
}

static bool
get_delay(LkReader *rd, LkItem *item)
{
	memset(item, 0, sizeof(*item));
	return read_u8(rd, &item->key_type) && read_u32(rd, &item->delay_ms) && get_key(rd, item);
}

static bool
get_grant(LkReader *rd)
{
	LkRecord   *rec = &rd->rec;

	if (!get_owner(rd, &rec->owner) || !read_u8(rd, &rec->flags) ||
		!read_u32(rd, &rec->deadlock_ms) || !read_u32(rd, &rec->max_hold_ms) ||
		!read_u32(rd, &rec->delay_ms) || !read_u32(rd, &rec->lease_ms) || !read_u16(rd, &rec->wanted))
		return false;
	if ((rec->flags & ~LK_FLAGS) != 0)
		return UNKNOWN(rd, "lock entry has unknown flags");
	if ((rec->flags & LK_FREE) ? !(rec->flags & LK_TRY) || rec->wanted == 0 : rec->wanted != 0)
		return FAIL(rd, "lock entry wants an invalid number of keys");
	return !(rec->flags & LK_VALUE) || get_string(rd, &rec->value, &rec->value_len, LK_MAX_VALUE_LEN);
}

static bool
get_release_reason(LkReader *rd)
{
	if (!read_u8(rd, &rd->rec.reason))
		return false;
	if (rd->rec.reason < LK_RELEASED || rd->rec.reason > LK_BROKEN)
		return UNKNOWN(rd, "lock entry has an unknown reason");
	return true;
}

/* What comes before the items. */
static bool
get_fixed_part(LkReader *rd)
{
	LkRecord   *rec = &rd->rec;

	switch ((LkOp) rec->op)
	{
		case LK_OP_GRANT:
			return get_grant(rd);
		case LK_OP_RELEASE:
		case LK_OP_EXPIRE_HOLD:
			return get_release_reason(rd);
		case LK_OP_RELEASE_SESSION:
			rec->reason = LK_SESSION_ENDED;
			return read_u32(rd, &rec->node) && read_u32(rd, &rec->incarnation) &&
				read_int(rd, 8, &rec->session) && read_int(rd, 8, &rec->last_token);
		case LK_OP_RELEASE_NODE:
			rec->reason = LK_NODE_RESTARTED;
			return read_u32(rd, &rec->node) && read_u32(rd, &rec->incarnation);
		case LK_OP_EXPIRE_NODE:
			rec->reason = LK_NODE_EXPIRED;
			return read_u32(rd, &rec->node) && read_u32(rd, &rec->incarnation);
		case LK_OP_LEASE_OPEN:
			if (!get_bytes(rd, rec->lease, LK_UUID_LEN) || !read_u32(rd, &rec->ttl_ms) ||
				!read_u32(rd, &rec->node) || !read_u32(rd, &rec->incarnation) ||
				!read_u32(rd, &rec->pid) || !read_int(rd, 8, &rec->opener) ||
				!get_string(rd, &rec->name, &rec->name_len, LK_MAX_NAME_LEN - 1))
				return false;
			return rec->ttl_ms > 0 || FAIL(rd, "lock entry has a lease without time to live");
		case LK_OP_LEASE_CLOSE:
			rec->reason = LK_LEASE_CLOSED;
			return get_bytes(rd, rec->lease, LK_UUID_LEN);
		case LK_OP_LEASE_EXPIRE:
			rec->reason = LK_LEASE_EXPIRED;
			return get_bytes(rd, rec->lease, LK_UUID_LEN);
		case LK_OP_BREAK:
			rec->reason = LK_BROKEN;
			return read_u8(rd, &rec->broken.key_type) && get_key(rd, &rec->broken) &&
				get_string(rd, &rec->role, &rec->role_len, LK_MAX_TEXT_LEN) &&
				get_string(rd, &rec->text, &rec->text_len, LK_MAX_TEXT_LEN);
	}
	return UNKNOWN(rd, "lock entry has an unknown operation");
}

bool
lk_read_open(LkReader *rd, const void *data, size_t len)
{
	WsReader	ws;
	LkItem		item;
	size_t		items_pos;

	memset(rd, 0, sizeof(*rd));
	rd->data = data;
	rd->len = len;
	if (!ws_read_open(&ws, data, len))
		return ws.newer ? UNKNOWN(rd, ws.error) : FAIL(rd, ws.error);
	if (ws.kind != WS_KIND_LOCK || ws.nrecords != 1)
		return FAIL(rd, "entry is not a lock entry");
	rd->pos = ws.pos;
	if (!read_u8(rd, &rd->rec.op) || !get_fixed_part(rd))
		return false;
	if (has_items(rd->rec.op))
	{
		if (!read_u16(rd, &rd->rec.nitems))
			return false;
		if (rd->rec.nitems == 0 || rd->rec.nitems > ((rd->rec.flags & LK_FREE) ? LK_MAX_FREE : LK_MAX_ITEMS))
			return FAIL(rd, "lock entry has no keys, or too many");
	}
	items_pos = rd->pos;
	for (uint32_t i = 0; i < rd->rec.nitems; i++)
		if (!get_item(rd, &item))
			return false;
	if (has_delays(rd->rec.op))
	{
		if (!read_u16(rd, &rd->rec.ndelays))
			return false;
		if (rd->rec.ndelays > LK_MAX_ITEMS)
			return FAIL(rd, "lock entry has too many delays");
		for (uint32_t i = 0; i < rd->rec.ndelays; i++)
			if (!get_delay(rd, &item))
				return false;
	}
	if (rd->pos != len)
		return FAIL(rd, "lock entry has bytes after its end");
	rd->pos = items_pos;
	return true;
}

bool
lk_read_item(LkReader *rd, LkItem *item)
{
	if (rd->error != NULL || rd->items_read == rd->rec.nitems || !get_item(rd, item))
		return false;
	rd->items_read++;
	return true;
}

bool
lk_read_delay(LkReader *rd, LkItem *item)
{
	if (rd->error != NULL || rd->items_read != rd->rec.nitems ||
		rd->delays_read == rd->rec.ndelays)
		return false;
	if (rd->delays_read == 0)
		rd->pos += 2;			/* their number, read before */
	if (!get_delay(rd, item))
		return false;
	rd->delays_read++;
	return true;
}

uint64_t
lk_granted_keys(const void *data, size_t len)
{
	LkReader	rd;
	LkItem		item;
	uint64_t	granted = 0;

	if (lk_op(data, len) != LK_OP_GRANT || !lk_read_open(&rd, data, len) || !(rd.rec.flags & LK_FREE))
		return 0;
	for (int i = 0; lk_read_item(&rd, &item); i++)
		if (item.mode != 0)
			granted |= UINT64_C(1) << i;
	return granted;
}
