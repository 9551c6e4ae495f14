/*-------------------------------------------------------------------------
 *
 * tablesync_large_objects.c
 *		Large objects in a table sync.
 *
 * They are replaced in the transaction that loads the extension's own tables.
 * Those that a server had before large objects were replicated there exist
 * nowhere else. They are listed in quorum._own_large_object, and left alone.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "membership/tablesync/tablesync_internal.h"
#include "node/version.h"
#include "rows/large/large_object.h"

#define ROWS_PER_FETCH	1000

/* By our own tables, which a table sync replaces. */
static bool
are_replicated(void)
{
	return catalog_version_at_least(PGQ_V1_1) &&
		internal_sql_get_result("SELECT 1 FROM quorum.replicated_database, quorum._version") != NULL;
}

void
tablesync_note_own_large_objects(void)
{
	if (catalog_version_at_least(PGQ_V1_1) && !are_replicated())
		(void) internal_sql_get_result("INSERT INTO quorum._own_large_object SELECT oid FROM pg_largeobject_metadata ON CONFLICT DO NOTHING");
}

void
tablesync_drop_large_objects(void)
{
	if (are_replicated())
		large_object_drop_all(true);
	CommandCounterIncrement();
}

static void
store_fetched(const MemberRows *rows, int i, bool is_page)
{
	Oid			object = atooid(member_value(rows, i, 0));
	char	   *data = member_value(rows, i, 2);

	if (is_page)
		large_object_store_page(object, pg_strtoint32(member_value(rows, i, 1)), data, hex_decode(data, strlen(data), data));
	else
		large_object_define(object, member_value(rows, i, 1), data, member_value(rows, i, 3));
}

static void
copy_large_object_rows(PGconn *conn, const char *query, bool pages)
{
	MemoryContext fetched = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum large objects", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old = MemoryContextSwitchTo(fetched);

	(void) member_query(conn, psprintf("DECLARE large_objects NO SCROLL CURSOR FOR %s", query));
	for (int n = ROWS_PER_FETCH; n == ROWS_PER_FETCH; MemoryContextReset(fetched))
	{
		MemberRows *rows = member_query(conn, "FETCH " CppAsString2(ROWS_PER_FETCH) " FROM large_objects");

		n = rows->n;
		for (int i = 0; i < n; i++)
			store_fetched(rows, i, pages);
	}
	(void) member_query(conn, "CLOSE large_objects");
	MemoryContextSwitchTo(old);
	MemoryContextDelete(fetched);
}

void
tablesync_load_large_objects(PGconn *conn)
{
	MemberRows *both;

	if (!are_replicated())
		return;
	tablesync_drop_large_objects();
	both = member_query(conn, psprintf("SELECT oid FROM quorum._large_object WHERE oid = ANY ('%s') LIMIT 1",
									   internal_sql_get_result("SELECT ARRAY(SELECT oid FROM pg_largeobject_metadata)")));
	if (both->n > 0)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("large object %s exists both on this server and in the cluster", member_value(both, 0, 0)),
				 errdetail("Large objects of two servers are never merged."),
				 errhint("Remove it here with lo_unlink().")));
	(void) internal_sql_get_result("DELETE FROM quorum._own_large_object WHERE object NOT IN (SELECT oid FROM pg_largeobject_metadata)");
	copy_large_object_rows(conn, "TABLE quorum._large_object", false);
	copy_large_object_rows(conn, "SELECT loid, pageno, encode(data, 'hex') FROM pg_largeobject JOIN quorum._large_object ON oid = loid", true);
	CommandCounterIncrement();
}
