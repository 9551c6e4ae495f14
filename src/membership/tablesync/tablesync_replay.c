/*-------------------------------------------------------------------------
 *
 * tablesync_replay.c
 *		The first part of a catch-up: the schema statements that were missed.
 *
 * They come from the source's quorum._schema_log and are applied as they would
 * have been from the log, each entry in a transaction of its own. Local objects
 * and the rows of tables that are not replicated therefore fare exactly as on a
 * member that was never away.
 *
 * Our replicated tables lack the row changes between the statements, and a
 * statement could fail on what they have. So they are emptied first, once the saved
 * copy has all that is to replace them.
 *
 * Our own quorum._schema_log grows with each of these commits. Its last row is
 * where the next attempt continues.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xlog.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "apply/apply_worker.h"
#include "membership/tablesync/tablesync_internal.h"
#include "rows/schema_log.h"

#define ENTRIES_PER_FETCH	64

/* In microseconds, as TimestampTz counts them. */
#define COMMITTED_US	"(extract(epoch FROM committed - timestamptz '2000-01-01 00:00+00') * 1000000)::bigint"

static uint64
last_entry_here(void)
{
	return strtou64(internal_sql_get_result("SELECT coalesce(max(entry), 0) FROM quorum._schema_log"), NULL, 10);
}

static bool
source_has(const TablesyncSource *source, const char *condition)
{
	return member_query(source->conn, psprintf("SELECT FROM quorum._schema_log WHERE %s LIMIT 1", condition))->n > 0;
}

/* In a transaction. */
TablesyncMissed
tablesync_find_missed(const TablesyncSource *source)
{
	uint64		last;

	/* Statements are kept from the entry on that raises the cluster's version. */
	if (!catalog_version_at_least(PGQ_V1_1) || internal_sql_get_result("TABLE quorum._version") == NULL)
		return MISSED_NEVER_KEPT;
	last = last_entry_here();
	if (source_has(source, psprintf("entry > " UINT64_FORMAT " AND statements IS NULL", last)))
		return MISSED_PRUNED;
	if (last != 0)
	{
		char	   *committed = internal_sql_get_result("SELECT " COMMITTED_US " FROM quorum._schema_log ORDER BY entry DESC LIMIT 1");

		if (!source_has(source, psprintf("entry = " UINT64_FORMAT " AND " COMMITTED_US " = %s", last, committed)))
			return MISSED_DIVERGED;
	}
	return source_has(source, psprintf("entry > " UINT64_FORMAT, last)) ? MISSED_SOME : MISSED_NONE;
}

static void
empty_tables(void)
{
	List	   *names;
	ListCell   *lc;

	tablesync_begin();
	tablesync_drop_large_objects();	/* they would keep their owners from being dropped */
	names = tablesync_text_array(internal_sql_get_result("SELECT ARRAY(SELECT relid::regclass::text FROM ("
														 "SELECT relid FROM quorum._tablesync_relation WHERE relkind = 'r' "
														 "UNION TABLE quorum._catch_up) t WHERE pg_relation_size(relid) > 0)"));
	tablesync_end();
	foreach(lc, names)
	{
		tablesync_begin_step();
		(void) internal_sql_get_result(psprintf("SELECT quorum._truncate_partition(%s, false)", quote_literal_cstr(lfirst(lc))));
		tablesync_end_unflushed();
	}
}

static void
replay_context(void *arg)
{
	errcontext("schema statements of entry " UINT64_FORMAT, *(const uint64 *) arg);
}

static void
replay_entry(const MemberRows *rows, int i)
{
	uint64		index = strtou64(member_value(rows, i, 0), NULL, 10);
	TimestampTz committed = strtoi64(member_value(rows, i, 1), NULL, 10);
	char	   *data = member_value(rows, i, 3);
	Size		len = hex_decode(data, strlen(data), data);
	ErrorContextCallback context = {error_context_stack, replay_context, &index};
	ListCell   *lc;

	tablesync_begin_step();
	Assert(tablesync_is_closed());
	if (index <= last_entry_here())
	{
		tablesync_end();		/* an earlier attempt has run it */
		return;
	}
	error_context_stack = &context;
	schema_log_begin_replay();
	tablesync_guard_begin_entry();
	if (len > 0)
		apply_stored_write_set(index, (uint32) strtoul(member_value(rows, i, 2), NULL, 10), committed, data, len);
	tablesync_guard_check_entry();
	schema_log_store(index, committed);
	foreach(lc, schema_log_released())
		(void) internal_sql_get_result(psprintf("INSERT INTO quorum._catch_up VALUES (%u) ON CONFLICT DO NOTHING", lfirst_oid(lc)));
	error_context_stack = context.previous;
	tablesync_end_unflushed();
}

/* In a transaction. */
void
tablesync_save_missed(PGconn *conn)
{
	/* The copy will lack the statements that we have run, so no crash may take them back. */
	XLogFlush(XactLastCommitEnd);
	tablesync_scan(conn, "statements",
				   psprintf("SELECT entry, " COMMITTED_US ", origin, encode(statements, 'hex') FROM quorum._schema_log "
							"WHERE entry > " UINT64_FORMAT " ORDER BY entry", last_entry_here()), ENTRIES_PER_FETCH, NULL);
}

/* From the saved copy, with the tables closed. Outside a transaction. */
void
tablesync_replay(void)
{
	empty_tables();
	tablesync_scan(NULL, "statements", NULL, ENTRIES_PER_FETCH, replay_entry);
}

/* A witness takes from the statements only what concerns its roles. In the transaction that then replaces its state. */
void
tablesync_replay_roles(const TablesyncSource *source)
{
	uint64		last = node_applied_index();
	MemberRows *rows;

	if (source_has(source, psprintf("entry > " UINT64_FORMAT " AND statements IS NULL", last)))
	{
		rows = member_query(source->conn, "SELECT json_agg(r) FROM (SELECT *, ARRAY(SELECT pg_get_userbyid(roleid) "
							"FROM pg_auth_members WHERE member = a.oid) AS member_of FROM pg_authid a) r");
		if (catalog_version_at_least(PGQ_V1_2))
			(void) internal_sql_value("SELECT quorum._align_roles($1::json)", SQL_TEXT(member_value(rows, 0, 0)));
		return;
	}
	do
	{
		rows = member_query(source->conn, psprintf("SELECT entry, encode(statements, 'hex') FROM quorum._schema_log WHERE entry > " UINT64_FORMAT
												   " AND statements <> '' ORDER BY entry LIMIT %d", last, ENTRIES_PER_FETCH));
		for (int i = 0; i < rows->n; i++)
		{
			char	   *data = member_value(rows, i, 1);

			last = strtou64(member_value(rows, i, 0), NULL, 10);
			apply_stored_write_set(last, 0, 0, data, hex_decode(data, strlen(data), data));
			pfree(data);
		}
	} while (rows->n > 0);
}
