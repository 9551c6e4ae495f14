/*-------------------------------------------------------------------------
 *
 * tablesync_state.c
 *		Copying the extension's own state tables during a table sync.
 *
 * quorum._state_table lists them: all tables in schema quorum that are not
 * local to a server. Relation OIDs are sent as names and resolved here, so
 * these tables are loaded after the relations they refer to.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "lib/backend_util.h"
#include "lib/unreadable.h"
#include "copy/tablesync_internal.h"
#include "copy/unverified.h"
#include "rows/prepared_table.h"
#include "rows/tables.h"

/* What a witness keeps up to date (apply_entry/witness.c). */
static const char *const witness_tables[] = {
	"_databases", "_lock_loser", "_prepared", "_retired_tag", "_token_base", "_version", "_writer",
	"lock_grant", "lock_lease", "lock_loss", "lock_memory", "register_config", "xact_status_log",
	"_drained", "_history", "_known_members", NULL
};

/* Few rows, with names of relations in them. */
static MemberRows *
fetch_with_relations(PGconn *conn, const char *table, List *columns, List *relid_columns)
{
	StringInfoData query;

	initStringInfo(&query);
	appendStringInfoString(&query, "SELECT ");
	foreach_ptr(const char, name, columns)
	{
		const char *column = quote_identifier(name);

		appendStringInfoString(&query, foreach_current_index(name) > 0 ? ", " : "");
		if (list_member_cstring(relid_columns, name))
			appendStringInfo(&query, "(SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname) "
							 "FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = t.%s)", column);
		else
			appendStringInfo(&query, "t.%s::text", column);
	}
	appendStringInfo(&query, " FROM %s t", table);
	return tablesync_query(conn, query.data);
}

static void
load_with_relations(PGconn *conn, const char *table, List *columns, List *relid_columns)
{
	MemberRows *rows = fetch_with_relations(conn, table, columns, relid_columns);

	for (int i = 0; i < rows->n; i++)
	{
		const char *values = "";

		foreach_ptr(const char, column, columns)
		{
			const char *value = member_value(rows, i, foreach_current_index(column));

			value = value != NULL ? quote_literal_cstr(value) : "NULL";
			if (list_member_cstring(relid_columns, column))
				value = psprintf("to_regclass(%s)::oid", value);
			values = psprintf("%s%s%s", values, values[0] != '\0' ? ", " : "", value);
		}
		(void) internal_sql_get_result(psprintf("INSERT INTO %s (%s) VALUES (%s)", table,
												tablesync_column_list(columns, "", ""), values));
	}
}

static bool
has_columns(Oid relid, List *columns)
{
	foreach_ptr(const char, column, columns)
	{
		if (get_attnum(relid, column) == InvalidAttrNumber)
			return false;
	}
	return true;
}

static MemberRows *
state_tables(PGconn *conn)
{
	return tablesync_query(conn, "SELECT rel::text, relid_columns, columns, relname "
						   "FROM quorum._state_table JOIN pg_class ON oid = rel ORDER BY 1");
}

void
tablesync_save_state(PGconn *conn)
{
	MemberRows *tables = state_tables(conn);

	for (int i = 0; i < tables->n; i++)
	{
		List	   *relid_columns = tablesync_text_array(member_value(tables, i, 1));
		TablesyncUnit unit = {.schema = "quorum",.name = member_value(tables, i, 3)};

		unit.columns = tablesync_text_array(member_value(tables, i, 2));
		if (relid_columns != NIL)
			(void) fetch_with_relations(conn, member_value(tables, i, 0), unit.columns, relid_columns);
		else
			tablesync_save_rows(conn, &unit);
	}
	tablesync_save_large_objects(conn);
}

/* A witness keeps the prepared transactions of all databases at home. In 1.3 only home has any. */
static void
load_further_prepared(const TablesyncSource *source)
{
	MemberRows *rows = member_query(source->conn, "SELECT WHERE quorum._version_at_least('1.4')");

	if (rows->n > 0)
		rows = member_query(source->conn,
							psprintf("SELECT quorum._further_prepared_for(" UINT64_FORMAT ")",
									 source->point.index));
	for (int i = 0; i < rows->n; i++)
		prepared_row_insert(prepared_row_of_text(member_value(rows, i, 0)));
}

/* Replaces what is here. In a transaction. */
void
tablesync_load_state(const TablesyncSource *source)
{
	PGconn	   *conn = source->conn;
	MemberRows *tables = state_tables(conn);

	/* No batch of the maintenance worker may survive. */
	(void) internal_sql_get_result("LOCK quorum.xact_status_log IN SHARE UPDATE EXCLUSIVE MODE");
	for (int i = 0; i < tables->n; i++)
	{
		const char *table = member_value(tables, i, 0);
		List	   *relid_columns = tablesync_text_array(member_value(tables, i, 1));
		List	   *columns = tablesync_text_array(member_value(tables, i, 2));
		Oid			relid = relid_by_name("quorum", member_value(tables, i, 3));

		if (source->skips_jobs && strcmp(member_value(tables, i, 3), "index_job") == 0)
			continue;
		if (member_is(MEMBER_WITNESS) &&
			!name_is_listed(member_value(tables, i, 3), witness_tables))
			continue;
		/* A source of 1.3 has latches. Its own update will keep them. */
		if (!OidIsValid(relid) && strcmp(member_value(tables, i, 3), "latch") == 0)
			continue;
		if (!OidIsValid(relid) || !has_columns(relid, columns))
			report_newer_version(psprintf("table %s of the source was " WRITTEN_BY_NEWER, table),
								 NULL);
		(void) internal_sql_get_result(psprintf("DELETE FROM %s", table));
		if (relid_columns != NIL)
			load_with_relations(conn, table, columns, relid_columns);
		else
		{
			TablesyncUnit unit = {.schema = "quorum",.name = member_value(tables, i, 3),.columns = columns};

			tablesync_copy_rows(conn, &unit, tables_storage_of(relid));
		}
		CommandCounterIncrement();
	}
	(void) internal_sql_get_result(psprintf("INSERT INTO quorum.xact_status_log SELECT * FROM unnest(%s::quorum.xact_status_log[])",
											quote_literal_cstr(source->status_tail)));
	tables_forget_caches();
	CommandCounterIncrement();
	if (prepared_rows(NULL) != NIL)
		prepared_table_give_notice();
	if (!member_is(MEMBER_WITNESS))
		tablesync_load_large_objects(conn);
	else if (source->has_all)
		load_further_prepared(source);
	unverified_note_copy(source);
}
