/*-------------------------------------------------------------------------
 *
 * tablesync_state.c
 *		What a table sync has besides the rows of replicated tables: the extension's
 *		own tables that are part of the state, and sequences.
 *
 * quorum._state_table lists those tables: all in schema quorum that are not listed
 * as a server's own. Columns of theirs that hold OIDs of relations are sent as
 * names and looked up here, so they come after the tables they name.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "tablesync/tablesync_internal.h"
#include "sequence/sequence_blocks.h"
#include "capture/tables.h"

static bool
contains(List *names, const char *name)
{
	ListCell   *lc;

	foreach(lc, names)
		if (strcmp(lfirst(lc), name) == 0)
			return true;
	return false;
}

/* Few rows, with names of relations in them. */
static void
load_with_relations(PGconn *conn, const char *table, List *columns, List *relid_columns)
{
	StringInfoData query;
	MemberRows  *rows;
	ListCell   *lc;

	initStringInfo(&query);
	appendStringInfoString(&query, "SELECT ");
	foreach(lc, columns)
	{
		const char *column = quote_identifier(lfirst(lc));

		appendStringInfoString(&query, foreach_current_index(lc) > 0 ? ", " : "");
		if (contains(relid_columns, lfirst(lc)))
			appendStringInfo(&query, "(SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname) "
							 "FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = t.%s)", column);
		else
			appendStringInfo(&query, "t.%s::text", column);
	}
	appendStringInfo(&query, " FROM %s t", table);
	rows = member_query(conn, query.data);

	for (int i = 0; i < rows->n; i++)
	{
		resetStringInfo(&query);
		appendStringInfo(&query, "INSERT INTO %s (%s) VALUES (", table, tablesync_column_list(columns));
		foreach(lc, columns)
		{
			int			k = foreach_current_index(lc);
			const char *value = member_value(rows, i, k);

			appendStringInfoString(&query, k > 0 ? ", " : "");
			if (value == NULL)
				appendStringInfoString(&query, "NULL");
			else if (contains(relid_columns, lfirst(lc)))
				appendStringInfo(&query, "to_regclass(%s)::oid", quote_literal_cstr(value));
			else
				appendStringInfoString(&query, quote_literal_cstr(value));
		}
		appendStringInfoChar(&query, ')');
		(void) tablesync_execute(query.data);
	}
}

static void
load_rows(PGconn *conn, const char *table, List *columns)
{
	Oid			relid = DatumGetObjectId(strtoul(tablesync_execute(psprintf("SELECT %s::regclass::oid::text",
																			quote_literal_cstr(table))), NULL, 10));
	Relation	rel = table_open(relid, RowExclusiveLock);

	(void) tablesync_copy_rows(conn, psprintf("COPY %s (%s) TO STDOUT", table, tablesync_column_list(columns)),
							   rel, columns, false);
	table_close(rel, NoLock);
}

/* Replaces what is here. In a transaction. */
void
tablesync_load_state(const TablesyncSource *source)
{
	PGconn	   *conn = source->conn;
	MemberRows  *tables = member_query(conn,
									 "SELECT rel::text, relid_columns, columns FROM quorum._state_table ORDER BY 1");

	for (int i = 0; i < tables->n; i++)
	{
		const char *table = member_value(tables, i, 0);
		List	   *relid_columns = tablesync_text_array(member_value(tables, i, 1));
		List	   *columns = tablesync_text_array(member_value(tables, i, 2));

		(void) tablesync_execute(psprintf("DELETE FROM %s", table));
		if (relid_columns != NIL)
			load_with_relations(conn, table, columns, relid_columns);
		else
			load_rows(conn, table, columns);
		CommandCounterIncrement();
	}
	(void) tablesync_execute(psprintf("INSERT INTO quorum.xact_status_log SELECT * FROM unnest(%s::quorum.xact_status_log[])",
									  quote_literal_cstr(source->status_tail)));
	tables_forget_caches();
	CommandCounterIncrement();
}

/* ---------- sequences ---------- */

/* Where the source's stand; entries that come after the image move them on. */
void
tablesync_set_sequences(const TablesyncSource *source)
{
	for (int i = 0; i < source->sequences->n; i++)
		(void) tablesync_execute(psprintf("SELECT setval(oid, %s, %s) FROM pg_class WHERE oid = to_regclass(%s) AND relkind = 'S'",
										  member_value(source->sequences, i, 1),
										  member_value(source->sequences, i, 2)[0] == 't' ? "true" : "false",
										  quote_literal_cstr(member_value(source->sequences, i, 0))));
	sequence_blocks_drop(InvalidOid);	/* claimed before, elsewhere in the log */
}
