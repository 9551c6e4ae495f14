/*-------------------------------------------------------------------------
 *
 * convert_lock_entry.c
 *		Translating a lock entry of the first release.
 *
 * It differs from features/lock/machine/lock_payload.h in that
 *
 *	- owners and leases have no role, and a grant has no number of wanted keys;
 *	- each item of a grant has u32 weight and u32 limit after its mode;
 *	- key type 3 is a semaphore, and 4 an election.
 *
 * A semaphore's grant becomes a shared lock whose key has its weight. Releases
 * do not repeat the weight, so pg_temp.permit has the key for each token.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "upgrade/first_release/first_release.h"
#include "lib/internal_sql.h"
#include "features/lock/lock.h"

#define OLD_KEY_SEMAPHORE	3
#define OLD_KEY_ELECTION	4

static const char *
read_text(OldBytes *from, uint16 *len)
{
	*len = (uint16) old_int(from, 2);
	return old_take(from, *len);
}

/*
 * Gives a semaphore's item the key that the query returns for name, token,
 * weight and delay. False: it returns none.
 */
static bool
set_permit_key(LkItem *item, const char *query, uint64 token, uint64 weight, uint32 delay_ms)
{
	const char *key = internal_sql_value(query, SQL_TEXT(pnstrdup(item->key, item->len)),
										 SQL_INT8((int64) token),
										 SQL_ARG(INT4OID, Int32GetDatum((int32) weight)),
										 SQL_ARG(INT4OID, Int32GetDatum((int32) delay_ms)));

	if (key == NULL)
		return false;
	item->key = key;
	item->len = (uint16) strlen(key);
	return true;
}

/* Returns whether it was a semaphore's. */
static bool
convert_key_type(LkItem *item, OldBytes *from)
{
	uint8		type = (uint8) old_int(from, 1);

	item->key_type = type == OLD_KEY_ELECTION ? LK_KEY_ELECTION : type == OLD_KEY_SEMAPHORE ? LK_KEY_TEXT : type;
	return type == OLD_KEY_SEMAPHORE;
}

static void
read_grant(OldBytes *from, uint64 index, LkRecord *rec, LkItem *items)
{
	rec->owner.kind = (uint8) old_int(from, 1);
	rec->owner.node = (uint32) old_int(from, 4);
	rec->owner.incarnation = (uint32) old_int(from, 4);
	rec->owner.session = old_int(from, 8);
	memcpy(rec->owner.lease, old_take(from, LK_UUID_LEN), LK_UUID_LEN);
	rec->owner.pid = (uint32) old_int(from, 4);
	(void) old_take(from, 1);
	rec->flags = (uint8) old_int(from, 1);
	rec->deadlock_ms = (uint32) old_int(from, 4);
	rec->max_hold_ms = (uint32) old_int(from, 4);
	rec->delay_ms = (uint32) old_int(from, 4);
	rec->lease_ms = (uint32) old_int(from, 4);
	rec->nitems = (uint16) old_int(from, 2);
	if (rec->nitems > LK_MAX_ITEMS)
		old_malformed();
	for (LkItem *item = items; item < items + rec->nitems; item++)
	{
		bool		is_permit = convert_key_type(item, from);
		uint64		weight;

		item->mode = (uint8) old_int(from, 1);
		weight = old_int(from, 4);
		(void) old_take(from, 4);
		item->key = read_text(from, &item->len);

		/*
		 * A semaphore's permit becomes a shared lock. Remember its key under the grant's index,
		 * which is the token by which the release names it.
		 */
		if (!is_permit)
			continue;
		item->mode = LK_SHARED;
		(void) set_permit_key(item, "WITH new AS (INSERT INTO pg_temp.permit "
							  "VALUES ($2, quorum._semaphore_key($1, $3, $4, $2::text)) RETURNING key) TABLE new",
							  index, weight, rec->delay_ms);
	}
}

/* False: a semaphore's grant is neither held nor in the log. */
static bool
read_release(OldBytes *from, LkRecord *rec, LkItem *items)
{
	bool		all_known = true;

	rec->reason = (uint8) old_int(from, 1);
	rec->nitems = (uint16) old_int(from, 2);
	if (rec->nitems > LK_MAX_ITEMS)
		old_malformed();
	for (LkItem *item = items; item < items + rec->nitems; item++)
	{
		bool		is_permit = convert_key_type(item, from);

		item->whole = old_int(from, 1) != 0;
		item->token = old_int(from, 8);
		item->key = read_text(from, &item->len);
		if (is_permit && !set_permit_key(item, "SELECT key FROM pg_temp.permit WHERE token = $2", item->token, 0, 0))
			all_known = false;
	}
	return all_known;
}

/* A semaphore's delay follows from the key of its lost grant. */
static void
read_delays(OldBytes *from, LkRecord *rec, LkItem *items)
{
	for (uint64 n = old_int(from, 2); n > 0; n--)
	{
		LkItem	   *item = &items[rec->nitems + rec->ndelays];
		bool		is_permit = convert_key_type(item, from);

		item->delay_ms = (uint32) old_int(from, 4);
		item->key = read_text(from, &item->len);
		if (!is_permit)
			rec->ndelays++;
	}
}

static void
read_lease(OldBytes *from, LkRecord *rec)
{
	memcpy(rec->lease, old_take(from, LK_UUID_LEN), LK_UUID_LEN);
	if (rec->op != LK_OP_LEASE_OPEN)
		return;
	rec->ttl_ms = (uint32) old_int(from, 4);
	rec->node = (uint32) old_int(from, 4);
	rec->incarnation = (uint32) old_int(from, 4);
	rec->pid = (uint32) old_int(from, 4);
	rec->name = read_text(from, &rec->name_len);
}

bool
convert_lock_entry(OldBytes from, uint64 index, bool is_applied, StringInfo to)
{
	/* an item has more than four bytes */
	LkItem	   *items = palloc0_array(LkItem, old_left(&from) / 4);
	LkRecord	rec = {0};
	uint64		nkeys;
	Size		bound;

	(void) old_take(&from, 4);
	nkeys = old_int(&from, 4);
	(void) old_take(&from, WS_HEADER_SIZE - 8 + nkeys * WS_KEY_SIZE);
	rec.op = (uint8) old_int(&from, 1);
	switch (rec.op)
	{
		case LK_OP_GRANT:
			read_grant(&from, index, &rec, items);
			break;
		case LK_OP_RELEASE:
		case LK_OP_EXPIRE_HOLD:

			/*
			 * A grant that is not held before the entry is held on no member,
			 * so any key will do. After the entry that is not known.
			 */
			if (!read_release(&from, &rec, items) && is_applied)
				return false;
			break;
		case LK_OP_RELEASE_SESSION:
		case LK_OP_RELEASE_NODE:
		case LK_OP_EXPIRE_NODE:
			rec.node = (uint32) old_int(&from, 4);
			rec.incarnation = (uint32) old_int(&from, 4);
			if (rec.op != LK_OP_RELEASE_SESSION)
				break;
			rec.session = old_int(&from, 8);
			rec.last_token = old_int(&from, 8);
			break;
		case LK_OP_LEASE_OPEN:
		case LK_OP_LEASE_CLOSE:
		case LK_OP_LEASE_EXPIRE:
			read_lease(&from, &rec);
			break;
		case LK_OP_BREAK:
			(void) convert_key_type(&rec.broken, &from);
			rec.broken.key = read_text(&from, &rec.broken.len);
			rec.role = read_text(&from, &rec.role_len);
			rec.text = read_text(&from, &rec.text_len);
			break;
		default:
			old_malformed();
	}
	if (old_left(&from) > 0)
		read_delays(&from, &rec, items);

	bound = lk_write_bound(&rec, items);
	enlargeStringInfo(to, (int) bound);
	to->len = (int) lk_write(to->data, bound, &rec, items);
	if (to->len == 0 || old_left(&from) > 0)
		old_malformed();
	return true;
}
