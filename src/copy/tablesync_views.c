/*-------------------------------------------------------------------------
 *
 * tablesync_views.c
 *		Copying the rows of materialized views in a table sync.
 *
 * A restore fills materialized views by running their queries. That would give this member other
 * rows than the others have, since the tables have changed since the last refresh, and a query may
 * fail or never end. So we copy the source's rows, as for a table.
 *
 * A refresh is not subject to snapshots: a view that the source has refreshed since the sync's
 * snapshot shows the newer rows. We take those. The refresh follows in the log, and replaces all
 * rows anyway.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "utils/builtins.h"

#include "ddl/values/view_rows.h"
#include "lib/backend_util.h"
#include "copy/tablesync_internal.h"

/*
 * The source's populated views, as a list of TablesyncUnit. A view that the source has yet to
 * refresh in an index job is left to that job. In a transaction.
 */
static List *
source_views(PGconn *conn)
{
	MemberRows *rows = tablesync_query(conn,
									   "SELECT nspname, relname, "
									   "ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 ORDER BY attnum) "
									   "FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'm' AND relispopulated "
									   "AND (nspname, relname) NOT IN (SELECT schema_name, index_name FROM quorum.index_job) ORDER BY c.oid");
	List	   *views = NIL;

	for (int i = 0; i < rows->n; i++)
	{
		TablesyncUnit *view = palloc0_object(TablesyncUnit);

		view->schema = member_value(rows, i, 0);
		view->name = member_value(rows, i, 1);
		view->columns = tablesync_text_array(member_value(rows, i, 2));
		view->is_view = true;
		views = lappend(views, view);
	}
	return views;
}

/*
 * Replaces the view's rows by the source's. Returns false, and does nothing, if the view is local
 * to this server. Call it only after the schemas have been compared.
 */
static bool
copy_if_shared(PGconn *conn, const TablesyncUnit *view)
{
	Oid			relid = relid_by_name(view->schema, view->name);

	if (!viewrows_are_shared(relid))
		return false;
	viewrows_reset(relid, true);
	tablesync_copy_past_jobs(conn, view, relid);
	return true;
}

/* ---------- a join ---------- */

/*
 * Copies the views after the first script of the dump has run, outside a transaction. Returns those
 * that have to wait for tablesync_copy_late_views().
 */
List *
tablesync_copy_views(const TablesyncSource *source)
{
	List	   *views;
	List	   *late = NIL;

	tablesync_begin();
	views = source_views(source->conn);
	tablesync_end();
	foreach_ptr(TablesyncUnit, view, views)
	{
		Oid			relid;
		bool		is_new;
		bool		is_copied;

		tablesync_begin_step();
		relid = relid_by_name(view->schema, view->name);

		/*
		 * A view has to wait in three cases. It may not exist yet, since a dump creates a view that
		 * relies on a primary key after the rows. It may be older than this attempt, and a failed
		 * attempt could not bring its rows back. Or one of its values may name an index that does
		 * not exist yet.
		 */
		is_new = OidIsValid(relid) && !tablesync_was_here(RelationRelationId, relid);
		if (is_new)
			viewrows_reset(relid, true);
		is_copied = is_new && tablesync_try_rows(source->conn, view, relid);
		tablesync_end();
		if (!is_copied)
			late = lappend(late, view);
	}
	return late;
}

/* In the last transaction. */
void
tablesync_copy_late_views(const TablesyncSource *source, List *views)
{
	foreach_ptr(const TablesyncUnit, view, views)
	{
		/* If we cannot take the source's rows, an index job refreshes the view after the sync. */
		if (!copy_if_shared(source->conn, view))
			(void) internal_sql_value("SELECT quorum._index_job($1, $2, 'REFRESH MATERIALIZED VIEW ' || $3, quorum._index_job_dependencies(oid)) "
									  "FROM pg_class WHERE oid = to_regclass($3) AND relkind = 'm'",
									  SQL_TEXT(view->schema), SQL_TEXT(view->name),
									  SQL_TEXT(quote_qualified_identifier(view->schema, view->name)));
		tablesync_unlock_created();
	}
}

/* ---------- a catch-up from a saved copy ---------- */

void
tablesync_save_views(PGconn *conn)
{
	foreach_ptr(TablesyncUnit, view, source_views(conn))
		tablesync_save_rows(conn, view);
}

/*
 * Loads the views from the saved copy, outside a transaction. Each view gets a transaction of its
 * own, to stay within the lock table. Readers see no mixed state: a view whose refresh was missed
 * cannot be read until it is loaded.
 */
void
tablesync_load_views(void)
{
	List	   *views;

	tablesync_begin();
	views = source_views(NULL);
	tablesync_end();
	foreach_ptr(TablesyncUnit, view, views)
	{
		tablesync_begin_step();
		(void) copy_if_shared(NULL, view);
		tablesync_end_unflushed();
	}
}
