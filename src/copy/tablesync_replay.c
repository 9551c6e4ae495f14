/*-------------------------------------------------------------------------
 *
 * tablesync_replay.c
 *		The first part of a catch-up: running the schema statements that a member has missed.
 *
 * A member that is behind the log cannot take its schema from a dump. A dump would not say what was
 * renamed or dropped, or how to change the rows of local tables. So every member keeps the schema
 * statements of past entries in quorum._schema_log, and we fetch the source's. They are applied as
 * they would have been from the log, each entry in a transaction of its own. Local objects and the
 * rows of tables that are not replicated therefore fare exactly as on a member that was never away.
 *
 * Our replicated tables lack the row changes between the statements, and a statement could fail on
 * the outdated rows, as a new constraint might. So those tables are emptied first. That happens
 * only once the saved copy has all that is to replace them, and with the tables closed to clients.
 *
 * Each entry's statements run exactly once, whatever crashes when: their transaction also adds the
 * entry to our quorum._schema_log, and the next attempt continues after its last row.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xlog.h"
#include "utils/builtins.h"

#include "apply_entry/apply_entry.h"
#include "lib/backend_util.h"
#include "copy/tablesync_internal.h"
#include "rows/schema_log.h"
#include "rows/tables.h"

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

/* Which schema statements does the source have that we lack? In a transaction. */
TablesyncMissed
tablesync_find_missed(const TablesyncSource *source)
{
	uint64		last = last_entry_here();

	/* A row without statements marks where the source has removed old ones. */
	if (source_has(source, psprintf("entry > " UINT64_FORMAT " AND statements IS NULL", last)))
		return MISSED_PRUNED;

	/*
	 * The source must know our last statement, or its later ones would not fit our schema. The
	 * index alone could be that of another entry, if the histories have split, so compare the time
	 * too.
	 */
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

	tablesync_begin();
	tablesync_drop_large_objects();	/* they would keep their owners from being dropped */
	names = tablesync_text_array(internal_sql_get_result("SELECT ARRAY(SELECT relid::regclass::text FROM ("
														 "SELECT relid FROM quorum._tablesync_relation WHERE relkind = 'r' "
														 "UNION TABLE quorum._catch_up) t WHERE pg_relation_size(relid) > 0)"));
	tablesync_end();

	/* One transaction for each table keeps us within the lock table. */
	foreach_ptr(char, table, names)
	{
		tablesync_begin_step();
		(void) internal_sql_get_result(psprintf("SELECT quorum._truncate_partition(%s, false)",
												quote_literal_cstr(table)));
		tablesync_end_unflushed();
	}
}

static void
missed_entry_context(void *arg)
{
	errcontext("schema statements of entry " UINT64_FORMAT, *(const uint64 *) arg);
}

static void
run_missed_entry(const MemberRows *rows, int i)
{
	uint64		index = strtou64(member_value(rows, i, 0), NULL, 10);
	TimestampTz committed = strtoi64(member_value(rows, i, 1), NULL, 10);
	char	   *data = member_value(rows, i, 3);
	Size		len = hex_decode(data, strlen(data), data);
	ErrorContextCallback context = {error_context_stack, missed_entry_context, &index};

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

	/* Note the tables that this entry has removed from replication (tablesync_released.c). */
	foreach_oid(released, schema_log_released())
		(void) internal_sql_get_result(psprintf("INSERT INTO quorum._catch_up VALUES (%u) "
												"ON CONFLICT DO NOTHING", released));
	error_context_stack = context.previous;
	tablesync_end_unflushed();
}

/*
 * Has a statement failed only because of this member's rows of a replicated table, which the
 * catch-up replaces? PostgreSQL names no table when a value cannot be converted, so any such error
 * is excused.
 */
static bool
is_error_of_rows(const ErrorData *edata)
{
	if (edata->schema_name == NULL || edata->table_name == NULL)
		return ERRCODE_TO_CATEGORY(edata->sqlerrcode) == ERRCODE_DATA_EXCEPTION;
	return ERRCODE_TO_CATEGORY(edata->sqlerrcode) == ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION &&
		tables_id_of_oid(relid_by_name(edata->schema_name, edata->table_name)) != 0;
}

static void
try_statements(const MemberRows *rows)
{
	char	   *data = member_value(rows, 0, 3);

	schema_log_begin_replay();
	apply_stored_write_set(strtou64(member_value(rows, 0, 0), NULL, 10), (uint32) strtoul(member_value(rows, 0, 2), NULL, 10),
						   strtoi64(member_value(rows, 0, 1), NULL, 10), data, hex_decode(data, strlen(data), data));
}

/*
 * If the next entry has schema statements, this member may have stopped at it. Emptying the tables
 * would then only lead to the same error, with nothing left to serve. So try the statements first,
 * and roll them back. An error in the rows of a replicated table does not count, since those rows
 * are replaced. Ends the caller's transaction, and begins another.
 */
void
tablesync_try_stopped_entry(const TablesyncSource *source)
{
	uint64		index = node_applied_index() + 1;
	MemberRows *rows = member_query(source->conn,
									psprintf("SELECT entry, " COMMITTED_US ", origin, encode(statements, 'hex') FROM quorum._schema_log "
											 "WHERE entry = " UINT64_FORMAT " AND statements <> ''", index));
	ErrorContextCallback context = {error_context_stack, missed_entry_context, &index};
	ErrorData  *volatile edata = NULL;
	volatile bool has_worked = false;

	if (rows->n == 0)
		return;
	tablesync_end();
	PG_TRY();
	{
		tablesync_begin_step();
		node_apply_busy(index);
		error_context_stack = &context;
		try_statements(rows);
		error_context_stack = context.previous;

		/* Only an error undoes all that applying keeps in this process. */
		has_worked = true;
		elog(ERROR, "the statements have been tried");
	}
	PG_CATCH();
	{
		edata = apply_clean_up_after_error();
	}
	PG_END_TRY();
	node_apply_busy(0);
	tablesync_begin();
	if (!has_worked && !is_error_of_rows(edata))
		ReThrowError(edata);
	FreeErrorData(edata);
}

/* In a transaction. */
void
tablesync_save_missed(PGconn *conn)
{
	/*
	 * The saved copy will lack the statements that we have run already. Their commits may not be
	 * flushed yet, and if a crash took them back, they would be lost.
	 */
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
	tablesync_scan(NULL, "statements", NULL, ENTRIES_PER_FETCH, run_missed_entry);
}

/*
 * For a witness, which takes from the statements only what concerns its roles. This runs in the
 * transaction that then replaces its state.
 */
void
tablesync_replay_roles(const TablesyncSource *source)
{
	uint64		last = node_applied_index();
	MemberRows *rows;

	/* If the statements are gone, or spread over several databases, make our roles like the source's of the same names. */
	if (source->has_all || source_has(source, psprintf("entry > " UINT64_FORMAT " AND statements IS NULL", last)))
	{
		rows = member_query(source->conn, "SELECT json_agg(r) FROM (SELECT *, ARRAY(SELECT pg_get_userbyid(roleid) "
							"FROM pg_auth_members WHERE member = a.oid) AS member_of FROM pg_authid a) r");
		(void) internal_sql_value("SELECT quorum._align_roles($1::json)",
								  SQL_TEXT(member_value(rows, 0, 0)));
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
