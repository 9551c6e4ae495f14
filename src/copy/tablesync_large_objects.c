/*-------------------------------------------------------------------------
 *
 * tablesync_large_objects.c
 *		Large objects in a table sync.
 *
 * If the whole database is replicated, so are its large objects. A table sync then drops ours and
 * copies the source's, in the transaction that loads the extension's own tables.
 *
 * But a server may have had large objects before they were replicated there. Those exist nowhere
 * else, and must survive the sync. So they are listed in quorum._own_large_object before anything
 * is changed, and are left alone. If the source has an object with the same OID, the sync fails.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_largeobject.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "copy/tablesync_internal.h"
#include "rows/large/large_object.h"

#define ROWS_PER_FETCH	1000

/*
 * Are large objects replicated, according to this server's tables? A table sync replaces those
 * tables, so the answer can change during it.
 */
static bool
are_replicated(void)
{
	return internal_sql_get_result("SELECT 1 FROM quorum.replicated_database, "
								   "quorum._version") != NULL;
}

/*
 * Lists the large objects that exist only on this server. We cannot see those of a prepared
 * transaction. They would later pass for replicated objects and be dropped, so a join refuses.
 */
void
tablesync_note_own_large_objects(void)
{
	if (are_replicated())
		return;

	/* Any other transaction lists its objects when it commits. */
	if (member_is(MEMBER_LOADING) &&
		internal_sql_value("SELECT 1 FROM pg_locks WHERE database = $1 AND relation = 'pg_largeobject_metadata'::regclass "
						   "AND mode = 'RowExclusiveLock' AND pid IS NULL", SQL_OID(MyDatabaseId)) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("a prepared transaction of this server has changed large objects"),
				 errhint("Finish it with COMMIT PREPARED or ROLLBACK PREPARED.")));
	(void) internal_sql_get_result("INSERT INTO quorum._own_large_object SELECT oid FROM pg_largeobject_metadata ON CONFLICT DO NOTHING");
}

/* A rebuild must learn of a collision before it drops anything. */
void
tablesync_check_large_objects(PGconn *conn)
{
	const char *own = internal_sql_value("SELECT ARRAY(SELECT object FROM quorum._own_large_object JOIN pg_largeobject_metadata ON oid = object)");
	MemberRows *rows = member_query(conn, psprintf("SELECT oid FROM quorum._large_object, quorum.replicated_database "
												   "WHERE oid = ANY ('%s') LIMIT 1", own));

	if (rows->n > 0)
		large_object_report_collision(atooid(member_value(rows, 0, 0)));
}

void
tablesync_drop_large_objects(void)
{
	if (are_replicated())
		large_object_drop_all(true);
	CommandCounterIncrement();
}

static void
store_object(const MemberRows *rows, int i)
{
	Oid			object = atooid(member_value(rows, i, 0));

	if (LargeObjectExists(object))
		large_object_report_collision(object);
	large_object_define(object, member_value(rows, i, 1), member_value(rows, i, 2), member_value(rows, i, 3));
}

static void
store_page(const MemberRows *rows, int i)
{
	char	   *data = member_value(rows, i, 2);

	large_object_store_page(atooid(member_value(rows, i, 0)), pg_strtoint32(member_value(rows, i, 1)),
							data, hex_decode(data, strlen(data), data));
}

/* Without `store`, the rows are only fetched, which puts them into the saved copy. */
static void
scan_large_objects(PGconn *conn, bool store)
{
	tablesync_scan(conn, "large_objects", "TABLE quorum._large_object", ROWS_PER_FETCH, store ? store_object : NULL);
	tablesync_scan(conn, "pages", "SELECT loid, pageno, encode(data, 'hex') FROM pg_largeobject JOIN quorum._large_object ON oid = loid",
				   ROWS_PER_FETCH, store ? store_page : NULL);
}

void
tablesync_save_large_objects(PGconn *conn)
{
	if (member_query(conn, "SELECT FROM quorum.replicated_database")->n > 0)
		scan_large_objects(conn, false);
}

void
tablesync_load_large_objects(PGconn *conn)
{
	if (!are_replicated())
		return;
	tablesync_drop_large_objects();
	(void) internal_sql_get_result("DELETE FROM quorum._own_large_object WHERE object NOT IN (SELECT oid FROM pg_largeobject_metadata)");
	(void) internal_sql_get_result("SELECT quorum._share_large_objects()");
	scan_large_objects(conn, true);
	CommandCounterIncrement();
}
