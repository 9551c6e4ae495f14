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
	put_u64(key, __builtin_bswap64((uint64_t) value));
}

int64_t
lk_bigint_value(const char key[8])
{
	return (int64_t) __builtin_bswap64(get_u64(key));
}

/* Stored in the log: must never change. */
uint64_t
lk_fence_key(uint8_t key_type, const char *key, size_t len, bool of_all_grants)
{
	const uint64_t seed = of_all_grants ? UINT64_C(0x6c6f636b2d42) : UINT64_C(0x6c6f636b2d41);

	return splitmix(splitmix_bytes(seed ^ (uint64_t) key_type << 56, key, len));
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

/* ---------- the layout ---------- */

/*
 * The pass_...() functions serve both directions. Each writes its values if rd->out is set, and
 * reads them otherwise. Since both get the same checks, we write nothing that cannot be read.
 */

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
pass_int(LkReader *rd, size_t bytes, uint64_t *value)
{
	if (rd->len - rd->pos < bytes)
		return FAIL(rd, "lock entry ends too early");
	if (rd->out != NULL)
		put_int(rd->out + rd->pos, *value, (int) bytes);
	else
		*value = get_int(rd->data + rd->pos, (int) bytes);
	rd->pos += bytes;
	return true;
}

/* Defines a function for an integer of this many bits. */
#define DEFINE_PASS(name, bits) \
	static bool \
	name(LkReader *rd, uint##bits##_t *value) \
	{ \
		uint64_t	v = *value; \
\
		if (!pass_int(rd, bits / 8, &v)) \
			return false; \
		*value = (uint##bits##_t) v; \
		return true; \
	}

DEFINE_PASS(pass_u8, 8)
DEFINE_PASS(pass_u16, 16)
DEFINE_PASS(pass_u32, 32)

static bool
pass_flag(LkReader *rd, bool *value)
{
	uint8_t		v = *value;

	if (!pass_u8(rd, &v))
		return false;
	if (v > 1)
		return FAIL(rd, "lock entry has a flag that is neither 0 nor 1");
	*value = v != 0;
	return true;
}

static bool
pass_bytes(LkReader *rd, void *value, size_t len)
{
	if (rd->len - rd->pos < len)
		return FAIL(rd, "lock entry ends too early");
	if (rd->out != NULL)
		memcpy(rd->out + rd->pos, value, len);
	else
		memcpy(value, rd->data + rd->pos, len);
	rd->pos += len;
	return true;
}

static bool
pass_string(LkReader *rd, const char **data, uint16_t *len, size_t max)
{
	if (!pass_u16(rd, len))
		return false;
	if (*len > max)
		return FAIL(rd, "lock entry has a string that is too long");
	if (rd->len - rd->pos < *len)
		return FAIL(rd, "lock entry has a string that reaches past its end");
	if (rd->out == NULL)
		*data = (const char *) rd->data + rd->pos;
	else if (*len > 0)
		memcpy(rd->out + rd->pos, *data, *len);
	rd->pos += *len;
	return true;
}

static bool
pass_key(LkReader *rd, LkItem *item)
{
	if (!pass_string(rd, &item->key, &item->len, LK_MAX_KEY_LEN))
		return false;
	if (item->key_type > LK_KEY_TYPE_MAX)
		return UNKNOWN(rd, "lock entry has a key of an unknown type");
	if (!valid_key(item->key_type, item->len))
		return FAIL(rd, "lock entry has an invalid key");
	return true;
}

static bool
pass_owner(LkReader *rd, LkOwner *owner)
{
	uint8_t		zero = 0;

	if (!pass_u8(rd, &owner->kind) || !pass_u32(rd, &owner->node) ||
		!pass_u32(rd, &owner->incarnation) || !pass_int(rd, 8, &owner->session) ||
		!pass_bytes(rd, owner->lease, LK_UUID_LEN) || !pass_u32(rd, &owner->pid) ||
		!pass_int(rd, 8, &owner->role) || !pass_u8(rd, &zero))
		return false;
	if ((owner->kind != LK_OWNER_SESSION && owner->kind != LK_OWNER_LEASE) || zero != 0)
		return UNKNOWN(rd, "lock entry has an owner of an unknown kind");
	return true;
}

static bool
pass_item(LkReader *rd, LkItem *item)
{
	if (!pass_u8(rd, &item->key_type))
		return false;
	if (rd->rec.op != LK_OP_GRANT)
		return pass_flag(rd, &item->whole) && pass_int(rd, 8, &item->token) && pass_key(rd, item);
	if (!pass_u8(rd, &item->mode) || !pass_key(rd, item))
		return false;
	if (item->mode > LK_SHARED)
		return UNKNOWN(rd, "lock entry has an unknown mode");
	if (!valid_mode(item, rd->rec.flags))
		return FAIL(rd, "lock entry has an invalid mode");
	return true;
}

static bool
pass_delay(LkReader *rd, LkItem *item)
{
	return pass_u8(rd, &item->key_type) && pass_u32(rd, &item->delay_ms) && pass_key(rd, item);
}

static bool
pass_grant(LkReader *rd)
{
	LkRecord   *rec = &rd->rec;

	if (!pass_owner(rd, &rec->owner) || !pass_u8(rd, &rec->flags) ||
		!pass_u32(rd, &rec->deadlock_ms) || !pass_u32(rd, &rec->max_hold_ms) ||
		!pass_u32(rd, &rec->delay_ms) || !pass_u32(rd, &rec->lease_ms) ||
		!pass_u16(rd, &rec->wanted))
		return false;
	if ((rec->flags & ~LK_FLAGS) != 0)
		return UNKNOWN(rd, "lock entry has unknown flags");
	if ((rec->flags & LK_FREE) ? !(rec->flags & LK_TRY) || rec->wanted == 0 : rec->wanted != 0)
		return FAIL(rd, "lock entry wants an invalid number of keys");
	return !(rec->flags & LK_VALUE) ||
		pass_string(rd, &rec->value, &rec->value_len, LK_MAX_VALUE_LEN);
}

static bool
pass_release_reason(LkReader *rd)
{
	if (!pass_u8(rd, &rd->rec.reason))
		return false;
	if (rd->rec.reason < LK_RELEASED || rd->rec.reason > LK_BROKEN)
		return UNKNOWN(rd, "lock entry has an unknown reason");
	return true;
}

/* What comes before the items. */
static bool
pass_fixed_part(LkReader *rd)
{
	LkRecord   *rec = &rd->rec;

	switch ((LkOp) rec->op)
	{
		case LK_OP_GRANT:
			return pass_grant(rd);
		case LK_OP_RELEASE:
		case LK_OP_EXPIRE_HOLD:
			return pass_release_reason(rd);
		case LK_OP_RELEASE_SESSION:
			rec->reason = LK_SESSION_ENDED;
			return pass_u32(rd, &rec->node) && pass_u32(rd, &rec->incarnation) &&
				pass_int(rd, 8, &rec->session) && pass_int(rd, 8, &rec->last_token);
		case LK_OP_RELEASE_NODE:
			rec->reason = LK_NODE_RESTARTED;
			return pass_u32(rd, &rec->node) && pass_u32(rd, &rec->incarnation);
		case LK_OP_EXPIRE_NODE:
			rec->reason = LK_NODE_EXPIRED;
			return pass_u32(rd, &rec->node) && pass_u32(rd, &rec->incarnation);
		case LK_OP_LEASE_OPEN:
			if (!pass_bytes(rd, rec->lease, LK_UUID_LEN) || !pass_u32(rd, &rec->ttl_ms) ||
				!pass_u32(rd, &rec->node) || !pass_u32(rd, &rec->incarnation) ||
				!pass_u32(rd, &rec->pid) || !pass_int(rd, 8, &rec->opener) ||
				!pass_string(rd, &rec->name, &rec->name_len, LK_MAX_NAME_LEN - 1))
				return false;
			return rec->ttl_ms > 0 || FAIL(rd, "lock entry has a lease without time to live");
		case LK_OP_LEASE_CLOSE:
			rec->reason = LK_LEASE_CLOSED;
			return pass_bytes(rd, rec->lease, LK_UUID_LEN);
		case LK_OP_LEASE_EXPIRE:
			rec->reason = LK_LEASE_EXPIRED;
			return pass_bytes(rd, rec->lease, LK_UUID_LEN);
		case LK_OP_BREAK:
			rec->reason = LK_BROKEN;
			return pass_u8(rd, &rec->broken.key_type) && pass_key(rd, &rec->broken) &&
				pass_string(rd, &rec->role, &rec->role_len, LK_MAX_TEXT_LEN) &&
				pass_string(rd, &rec->text, &rec->text_len, LK_MAX_TEXT_LEN);
	}
	return UNKNOWN(rd, "lock entry has an unknown operation");
}

/* The whole record. `items` are those to write; *items_pos is set to where they begin. */
static bool
pass_record(LkReader *rd, const LkItem *items, size_t *items_pos)
{
	LkRecord   *rec = &rd->rec;

	if (!pass_u8(rd, &rec->op) || !pass_fixed_part(rd))
		return false;
	if (has_items(rec->op))
	{
		if (!pass_u16(rd, &rec->nitems))
			return false;
		if (rec->nitems == 0 || rec->nitems > ((rec->flags & LK_FREE) ? LK_MAX_FREE : LK_MAX_ITEMS))
			return FAIL(rd, "lock entry has no keys, or too many");
	}
	*items_pos = rd->pos;
	for (uint32_t i = 0; i < rec->nitems; i++)
	{
		LkItem		item = rd->out != NULL ? items[i] : (LkItem) {0};

		if (!pass_item(rd, &item))
			return false;
	}

	if (has_delays(rec->op) && !pass_u16(rd, &rec->ndelays))
		return false;
	if (rec->ndelays > LK_MAX_ITEMS)
		return FAIL(rd, "lock entry has too many delays");
	for (uint32_t i = 0; i < rec->ndelays; i++)
	{
		LkItem		item = rd->out != NULL ? items[rec->nitems + i] : (LkItem) {0};

		if (!pass_delay(rd, &item))
			return false;
	}
	return true;
}

/* ---------- writing ---------- */

/* Header and fence keys. Returns their size, or 0 if they do not fit. */
static size_t
put_keys(uint8_t *buf, size_t size, const LkRecord *rec, const LkItem *items)
{
	const bool	has_keys = rec->op == LK_OP_GRANT && !(rec->flags & LK_AGAIN);
	uint64_t	keys[2 * LK_MAX_ITEMS];
	uint32_t	n = 0;
	uint32_t	distinct = 0;
	uint8_t    *at = buf;

	for (uint32_t i = 0; has_keys && i < rec->nitems; i++)
	{
		if (items[i].key_type == LK_KEY_ROW || items[i].mode == 0)
			continue;
		if (items[i].mode == LK_EXCLUSIVE)
			keys[n++] = lk_fence_key(items[i].key_type, items[i].key, items[i].len, false);
		keys[n++] = lk_fence_key(items[i].key_type, items[i].key, items[i].len, true);
	}
	qsort(keys, n, sizeof(uint64_t), compare_uint64s);
	for (uint32_t i = 0; i < n; i++)
		if (i == 0 || keys[i] != keys[i - 1])
			keys[distinct++] = keys[i];
	if (size < WS_HEADER_SIZE + (size_t) distinct * WS_KEY_SIZE)
		return 0;

	at = put_int(at, WS_VERSION, 1);
	at = put_int(at, WS_KIND_LOCK, 1);
	at = put_u16(at, 0);
	at = put_u32(at, distinct);
	at = put_u32(at, 1);
	at = put_u32(at, 0);
	at = put_u64(at, 0);
	for (uint32_t i = 0; i < distinct; i++)
		at = put_u32(put_u64(at, keys[i]), 1);	/* snapshot index 0, exclusive */
	return (size_t) (at - buf);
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
	LkReader	writer = {.out = buf,.len = size,.rec = *rec};
	size_t		items_pos;

	if (rec->nitems > (has_items(rec->op) ? LK_MAX_ITEMS : 0) ||
		(rec->ndelays > 0 && !has_delays(rec->op)))
		return 0;
	writer.pos = put_keys(buf, size, rec, items);
	return writer.pos > 0 && pass_record(&writer, items, &items_pos) ? writer.pos : 0;
}

uint8_t *
lk_write_new(const LkRecord *rec, const LkItem *items, size_t *len)
{
	size_t		bound = lk_write_bound(rec, items);
	uint8_t    *buf = malloc(bound);

	if (buf == NULL)
		return NULL;
	*len = lk_write(buf, bound, rec, items);
	if (*len == 0)
	{
		free(buf);
		return NULL;
	}
	return buf;
}

/* ---------- reading ---------- */

bool
lk_read_open(LkReader *rd, const void *data, size_t len)
{
	WsReader	ws;
	size_t		items_pos;

	memset(rd, 0, sizeof(*rd));
	rd->data = data;
	rd->len = len;
	if (!ws_read_open(&ws, data, len))
		return ws.newer ? UNKNOWN(rd, ws.error) : FAIL(rd, ws.error);
	if (ws.kind != WS_KIND_LOCK || ws.nrecords != 1)
		return FAIL(rd, "entry is not a lock entry");
	rd->pos = ws.pos;
	if (!pass_record(rd, NULL, &items_pos))
		return false;
	if (rd->pos != len)
		return FAIL(rd, "lock entry has bytes after its end");
	rd->pos = items_pos;
	return true;
}

bool
lk_read_item(LkReader *rd, LkItem *item)
{
	if (rd->error != NULL || rd->items_read == rd->rec.nitems)
		return false;
	rd->items_read++;
	*item = (LkItem) {0};
	return pass_item(rd, item);
}

bool
lk_read_delay(LkReader *rd, LkItem *item)
{
	if (rd->error != NULL || rd->items_read != rd->rec.nitems ||
		rd->delays_read == rd->rec.ndelays)
		return false;
	if (rd->delays_read == 0)
		rd->pos += 2;			/* their number, read before */
	rd->delays_read++;
	*item = (LkItem) {0};
	return pass_delay(rd, item);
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
