/*-------------------------------------------------------------------------
 *
 * tablesync_released.c
 *		Tables that were removed from replication, or detached, while a member was away.
 *
 * We call such a table "released". On the other members it has kept the rows that it had at that
 * time. This member has missed the changes up to then, and a catch-up empties the table before it
 * runs the missed statements. So the table would stay empty. We give it the source's rows instead,
 * which are the nearest thing to those of that time.
 *
 * The difficulty is the order. Only running the missed statements shows which tables are released;
 * they are then listed in quorum._catch_up. But the copy of the source is saved before that
 * (tablesync_saved.c). So we save all unreplicated tables of the source whose names are not those
 * of our unreplicated tables. That misses a table that has taken the name of another unreplicated
 * one. Such a table is read from the source itself, if that is still connected.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "copy/tablesync_internal.h"
#include "rows/tables.h"

#define UNREPLICATED_TABLES \
	"FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'r' " \
	"AND nspname !~ '^(pg_|quorum$|information_schema$)' AND c.oid NOT IN (SELECT unnest(ARRAY(SELECT relid FROM quorum._tablesync_relation))) "
#define STORED_COLUMNS \
	"ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped " \
	"AND attgenerated <> 'v' ORDER BY attnum) "

static char *
name_literal(const TablesyncUnit *unit)
{
	return quote_literal_cstr(quote_qualified_identifier(unit->schema, unit->name));
}

/*
 * The positions of the table's sequences. quorum._sequence_positions() leaves them out, since the
 * table is not replicated.
 */
static MemberRows *
owned_sequences(PGconn *conn, const TablesyncUnit *unit)
{
	return tablesync_query(conn,
						   psprintf("SELECT objid::regclass, pg_sequence_last_value(objid) "
									"FROM pg_depend JOIN pg_sequence ON seqrelid = objid WHERE deptype IN ('a', 'i') "
									"AND (classid, refclassid, refobjid) = ('pg_class'::regclass, 'pg_class'::regclass, %s::regclass)",
									name_literal(unit)));
}

static void
copy_owned_sequences(PGconn *conn, const TablesyncUnit *unit)
{
	MemberRows *rows = owned_sequences(conn, unit);

	for (int i = 0; i < rows->n; i++)
	{
		if (member_value(rows, i, 1) != NULL)
			tablesync_set_sequence(member_value(rows, i, 0), member_value(rows, i, 1), true);
	}
}

/*
 * Saves the source's tables that may turn out to be released. Those that the source has created for
 * itself alone cannot be.
 */
void
tablesync_save_released(PGconn *conn)
{
	char	   *known = internal_sql_get_result("SELECT ARRAY(SELECT nspname || '.' || relname " UNREPLICATED_TABLES
												"AND c.oid NOT IN (TABLE quorum._catch_up))");
	MemberRows *rows = member_query(conn, psprintf("SELECT nspname, relname, " STORED_COLUMNS UNREPLICATED_TABLES
												   "AND nspname || '.' || relname <> ALL (%s) AND (c.tableoid, c.oid) NOT IN "
												   "(SELECT classid, objid FROM quorum._object_origin WHERE origin = 'local')",
												   quote_literal_cstr(known)));

	for (int i = 0; i < rows->n; i++)
	{
		TablesyncUnit unit = {.schema = member_value(rows, i, 0),.name = member_value(rows, i, 1)};

		unit.columns = tablesync_text_array(member_value(rows, i, 2));

		/* The source's snapshot no longer shows the rows of such a table. */
		if (tablesync_was_rewritten(conn, &unit))
			continue;
		tablesync_save_rows(conn, &unit);

		/* Asking is enough to put the answer into the saved copy. */
		(void) owned_sequences(conn, &unit);
	}
}

/*
 * Returns the released tables that can be loaded, and sets their sequences. Call it after the
 * missed statements have run. conn is NULL if the source is gone.
 */
List *
tablesync_released_units(PGconn *conn)
{
	List	   *units = NIL;

	foreach_oid(relid, internal_sql_oids("SELECT relid FROM quorum._catch_up "
										 "JOIN pg_class ON oid = relid WHERE relkind = 'r'"))
	{
		TablesyncUnit *unit = palloc0_object(TablesyncUnit);

		/* A later statement has made it replicated again, so it is copied like the others. */
		if (tables_id_of_oid(relid) != 0)
			continue;
		unit->schema = get_namespace_name(get_rel_namespace(relid));
		unit->name = get_rel_name(relid);
		unit->bytes = PG_INT64_MAX;
		unit->columns = tablesync_text_array(internal_sql_value("SELECT " STORED_COLUMNS "FROM pg_class c WHERE oid = $1", SQL_OID(relid)));
		if (tablesync_has_saved_rows(unit))
			copy_owned_sequences(NULL, unit);
		else if (conn != NULL && member_query(conn, psprintf("SELECT WHERE to_regclass(%s) IS NOT NULL", name_literal(unit)))->n > 0)
			copy_owned_sequences(conn, unit);
		else
		{
			ereport(WARNING,
					(errmsg("pg_quorum: table %s stays empty on this member", quote_qualified_identifier(unit->schema, unit->name)),
					 errdetail("It has ceased to be replicated, and the source of the table sync lacks it or is gone.")));
			continue;
		}
		units = lappend(units, unit);
	}
	return units;
}
