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

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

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

static SysScanDesc
lock_tables_scan(Relation rel, LockTable table, uint8 key_type, Datum key_text, bool by_token, uint64 token)
{
	ScanKeyData keys[3];

	ScanKeyInit(&keys[0], Anum_key, BTEqualStrategyNumber, F_TEXTEQ, key_text);
	ScanKeyInit(&keys[1], Anum_key_type, BTEqualStrategyNumber, F_INT2EQ, Int16GetDatum(key_type));
	ScanKeyInit(&keys[2], Anum_token, BTEqualStrategyNumber, F_INT8EQ, Int64GetDatum((int64) token));
	return systable_beginscan(rel, lock_table_index(table), true, NULL, by_token ? 3 : 2, keys);
}

SysScanDesc
lock_scan_key(Relation rel, LockTable table, uint8 key_type, Datum key_text)
{
	return lock_tables_scan(rel, table, key_type, key_text, false, 0);
}

SysScanDesc
lock_scan_token(Relation rel, LockTable table, uint8 key_type, Datum key_text, uint64 token)
{
	return lock_tables_scan(rel, table, key_type, key_text, true, token);
}

HeapTuple
lock_find_loser(Relation losers, HeapTuple loss, TupleDesc loss_desc, Snapshot snapshot)
{
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		isnull;

	ScanKeyInit(&keys[0], Anum_loss_index, BTEqualStrategyNumber, F_INT8EQ, heap_getattr(loss, Anum_loss_index, loss_desc, &isnull));
	ScanKeyInit(&keys[1], Anum_loss_n, BTEqualStrategyNumber, F_INT4EQ, heap_getattr(loss, Anum_loss_n, loss_desc, &isnull));
	scan = systable_beginscan(losers, lock_table_index(LOCK_LOSER), true, snapshot, 2, keys);
	tuple = heap_copytuple(systable_getnext(scan));
	systable_endscan(scan);
	return tuple;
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
lock_row_int(HeapTuple tuple, int attnum, TupleDesc desc)
{
	bool		isnull;
	Datum		value = heap_getattr(tuple, attnum, desc, &isnull);

	if (isnull)
		return 0;
	switch (TupleDescAttr(desc, attnum - 1)->attlen)
	{
		case 2:
			return DatumGetInt16(value);
		case 4:
			return DatumGetInt32(value);
		default:
			return DatumGetInt64(value);
	}
}

static void
scan_grants(LockTable table, uint8 key_type, Datum key_text, uint64 token, LockStanding *standing)
{
	Relation	rel = lock_table_open(table, AccessShareLock);
	TupleDesc	desc = RelationGetDescr(rel);
	SysScanDesc scan = lock_scan_key(rel, table, key_type, key_text);
	HeapTuple	tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		uint64		other = (uint64) lock_row_int(tuple, Anum_token, desc);
		bool		exclusive = lock_row_int(tuple, Anum_mode, desc) == LK_EXCLUSIVE;

		if (other == token)
		{
			standing->found = true;
			standing->exclusive |= exclusive;
		}
		standing->newest = Max(standing->newest, other);
		if (exclusive)
			standing->newest_exclusive = Max(standing->newest_exclusive, other);
	}
	systable_endscan(scan);
	table_close(rel, AccessShareLock);
}

LockStanding
lock_standing_of(uint8 key_type, const char *key, Size len, uint64 token)
{
	const Datum key_text = PointerGetDatum(lock_key_to_text(key_type, key, len));
	LockStanding standing = {0};

	/* A release moves a row from the first table to the second, so this order cannot miss it. */
	scan_grants(LOCK_GRANT, key_type, key_text, token, &standing);
	scan_grants(LOCK_MEMORY, key_type, key_text, token, &standing);
	return standing;
}
