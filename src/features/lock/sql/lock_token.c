/*-------------------------------------------------------------------------
 *
 * lock_token.c
 *		Fencing tokens as users see them.
 *
 * Within the extension, a token is the log index of its grant. A cluster that has
 * taken over the dump of another one must go on above the tokens of that one, so
 * users get the index plus a base. The base is 0 otherwise.
 *
 * It rises only above all tokens so far. Those of locks that are held at that
 * moment therefore become invalid, and never stand for another grant.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"

#include "features/lock/sql/lock_sql.h"
#include "lib/backend_util.h"
#include "lib/own_table.h"
#include "lib/tuple_scan.h"

static const TableShape token_base_shape = {false, {INT8OID}};

uint64
lock_token_base(void)
{
	Oid			relid = relid_by_name("quorum", "_token_base");
	Relation	rel;

	if (!OidIsValid(relid))
		return 0;				/* a catalog of 1.0 is being converted or dumped */
	rel = own_table_check(table_open(relid, AccessShareLock), &token_base_shape);
	foreach_tuple(row, tuple_scan(rel, AccessShareLock, InvalidOid, NULL))
		return (uint64) DatumGetInt64(tuple_value(row, 1));
	return 0;
}

int64
lock_show_token(uint64 token)
{
	return (int64) (token + lock_token_base());
}
