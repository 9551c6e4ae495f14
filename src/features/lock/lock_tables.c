/*-------------------------------------------------------------------------
 *
 * lock_tables.c
 *		Scans of the lock tables (see lock_tables.h).
 *
 * We use a fresh snapshot rather than the transaction's, because a session
 * needs the currently applied state.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "utils/builtins.h"

#include "lib/own_table.h"
#include "features/lock/lock_tables.h"

static const char *const table_names[] = {
	"lock_grant", "lock_memory", "lock_lease", "lock_loss", "_lock_loser"
};

/* In the same order. */
static const TableShape table_shapes[] = {
	{true,
	{TEXTOID, INT2OID, INT8OID, INT2OID, INT8OID, INT8OID, INT8OID, INT8OID, UUIDOID,
	INT8OID, INT8OID, INT8OID, INT8OID, INT8OID, INT8OID, INT8OID, TIMESTAMPTZOID, INT8OID}},
	{true, {TEXTOID, INT2OID, INT8OID, INT2OID, INT8OID, TIMESTAMPTZOID}},
	{true,
	{UUIDOID, INT8OID, INT8OID, INT8OID, INT8OID, INT8OID, TIMESTAMPTZOID, TEXTOID, INT8OID}},
	{true,
	{INT8OID, INT4OID, TEXTOID, INT2OID, INT8OID, INT2OID, INT8OID, INT8OID, UUIDOID,
	INT2OID, TIMESTAMPTZOID, TEXTOID, TEXTOID}},
	{true, {INT8OID, INT4OID, INT8OID}}
};

static const char *const index_names[] = {
	"lock_grant_pkey", "lock_memory_pkey", "lock_lease_pkey", "lock_loss_pkey", "_lock_loser_pkey"
};

static Oid
find_relation(const char *name)
{
	Oid			relid = own_table_oid(name);

	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("relation \"quorum.%s\" does not exist", name),
				 errhint("It belongs to extension pg_quorum: update the extension.")));
	return relid;
}

Relation
lock_table_open(LockTable table, LOCKMODE mode)
{
	return own_table_check(table_open(find_relation(table_names[table]), mode),
						   &table_shapes[table]);
}

Oid
lock_table_index(LockTable table)
{
	return find_relation(index_names[table]);
}

Oid
lock_memory_order_index(void)
{
	return find_relation("lock_memory_released");
}

TupleScan
lock_scan_begin(LockTable table, LOCKMODE mode, Snapshot snapshot, const ColumnValue *is)
{
	Relation	rel = lock_table_open(table, mode);
	const Oid	index = is->column != InvalidAttrNumber ? lock_table_index(table) : InvalidOid;

	return tuple_scan_begin(rel, mode, index, snapshot, is);
}

text *
lock_key_to_text(uint8 key_type, const char *key, Size len)
{
	char		number[32];

	if (key_type != LK_KEY_BIGINT || len != 8)
		return cstring_to_text_with_len(key, (int) len);
	snprintf(number, sizeof(number), INT64_FORMAT, (int64) lk_bigint_value(key));
	return cstring_to_text(number);
}

char *
lock_key_from_text(uint8 key_type, text *shown, uint16 *len)
{
	char	   *key;

	if (key_type != LK_KEY_BIGINT)
	{
		*len = (uint16) VARSIZE_ANY_EXHDR(shown);
		return pnstrdup(VARDATA_ANY(shown), *len);
	}
	key = palloc(8);
	*len = 8;
	lk_bigint_key(strtoi64(text_to_cstring(shown), NULL, 10), key);
	return key;
}

int64
lock_row_int(const TupleScan *row, int attnum)
{
	const Datum value = tuple_value(row, attnum);

	switch (TupleDescAttr(RelationGetDescr(row->rel), attnum - 1)->attlen)
	{
		case 2:
			return DatumGetInt16(value);
		case 4:
			return DatumGetInt32(value);
		default:
			return DatumGetInt64(value);
	}
}

LockStanding
lock_standing_of(uint8 key_type, const char *key, Size len, uint64 token)
{
	LockStanding standing = {0};

	/* A release moves a row from the first table to the second, so this order cannot miss it. */
	for (LockTable table = LOCK_GRANT; table <= LOCK_MEMORY; table++)
		foreach_tuple(row, lock_scan_key(table, AccessShareLock, key_type, key, len))
		{
			uint64		other = (uint64) lock_row_int(row, Anum_token);
			bool		exclusive = lock_row_int(row, Anum_mode) == LK_EXCLUSIVE;

			if (other == token)
			{
				standing.found = true;
				standing.exclusive |= exclusive;
			}
			standing.newest = Max(standing.newest, other);
			if (exclusive)
				standing.newest_exclusive = Max(standing.newest_exclusive, other);
		}
	return standing;
}
