/*-------------------------------------------------------------------------
 *
 * tablesync_undo.c
 *		Removing what a failed initial table sync has left.
 *
 * An initial sync commits many transactions, so a failed attempt leaves objects and rows behind.
 * They have to go, so that the next attempt can begin, or the server is again as it was before the
 * join. quorum._tablesync_table lists the objects that the attempt has created
 * (tablesync_created.c) and the tables that it has filled.
 *
 * This file guarantees three things:
 *
 * - Objects that the server had before are not dropped with the new ones, except for what depends
 *   on a new table or view.
 * - No client sees the rows of the incomplete copy: a table keeps its guard (tablesync_guard.c)
 *   until it is dropped or empty.
 * - An interruption does no harm. Each step can be repeated, and the list is deleted last.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/subxact.h"
#include "lib/user_code.h"
#include "rows/tables.h"
#include "copy/tablesync_internal.h"

List *
tablesync_parse_objects(const char *array)
{
	List	   *objects = NIL;

	foreach_ptr(const char, item, tablesync_text_array(array))
	{
		ObjectAddress *object = append_new_in(CurrentMemoryContext, &objects, ObjectAddress);
		char	   *rest;

		object->classId = (Oid) strtoul(item, &rest, 10);
		object->objectId = atooid(rest);
	}
	return objects;
}

static List *
objects_of(const char *query)
{
	return tablesync_parse_objects(internal_sql_get_result(query));
}

static bool
is_table_or_view(const ObjectAddress *object)
{
	char		kind = object->classId == RelationRelationId ? get_rel_relkind(object->objectId) : '\0';

	return kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE || kind == RELKIND_FOREIGN_TABLE ||
		kind == RELKIND_VIEW || kind == RELKIND_MATVIEW;
}

/*
 * Only tables and views are dropped with CASCADE. For a type, that would take along the columns of
 * local tables that have come to use it.
 */
static void
drop_object(void *arg)
{
	const ObjectAddress *object = arg;
	const char *drop = NULL;
	ErrorData  *edata;
	SavedRole	saved;

	user_code_begin_for(&saved, object->classId == RelationRelationId ? user_code_owner_of(object->objectId) : InvalidOid);
	if (object->classId == AuthIdRelationId)
		drop = psprintf("DROP ROLE %s", getObjectIdentity(object, false));
	else if (is_table_or_view(object))
		drop = psprintf("DROP %s %s CASCADE", getObjectTypeDescription(object, false), getObjectIdentity(object, false));
	else
		performDeletion(object, DROP_RESTRICT, PERFORM_DELETION_QUIETLY);
	if (drop != NULL && (edata = tablesync_run_statement(drop)) != NULL)
		ReThrowError(edata);
	user_code_end(&saved);
}

/*
 * Drops those of the objects that are tables or views, or those that are not. Each has a
 * transaction of its own, to stay within the lock table. An object that something else has come to
 * depend on stays.
 */
static void
drop_objects(List *objects, bool tables_and_views)
{
	List	   *left = NIL;
	bool		dropped = false;

	foreach_ptr(ObjectAddress, object, objects)
	{
		bool		is_left = false;

		tablesync_begin_step();

		/* An object without a description is gone already, by a cascade or an earlier run. */
		if (is_table_or_view(object) == tables_and_views && getObjectDescription(object, true) != NULL)
		{
			if (subxact_try(drop_object, object) == NULL)
				dropped = true;
			else
				is_left = true;
		}
		tablesync_end();
		if (is_left)
			left = lappend(left, object);
	}

	/*
	 * One drop can make another possible: a role that has granted a membership can go only after
	 * the member. Try the rest again as long as there is progress.
	 */
	if (dropped)
		drop_objects(left, tables_and_views);
}

/*
 * Restores the functions that the attempt has replaced. Later transactions have lower units, so the
 * oldest definition comes last, and wins if a function was replaced twice.
 */
static void
restore_functions(void)
{
	char	   *script = internal_sql_get_result("SELECT string_agg(table_name, '' ORDER BY unit) "
												 "FROM quorum._tablesync_table WHERE unit < 0");

	if (script != NULL)
		tablesync_run_statements(tablesync_parse(script), false, NULL);
}

/*
 * Empties the extension's state tables, as in a new installation. No table counts as replicated
 * afterwards, so the tables and their triggers can be dropped.
 */
static void
clear_state(void)
{
	(void) internal_sql_get_result("DO $$ DECLARE t regclass; BEGIN "
								   "FOR t IN SELECT rel FROM quorum._state_table LOOP EXECUTE format('DELETE FROM %s', t); END LOOP; "
								   "END $$");
	FEATURES_CALL(table_event, TABLES_SYNC_UNDONE, InvalidOid);
	tables_forget_caches();
}

/*
 * Empties the tables that the server had before, and that the attempt has filled. They had no rows,
 * or the sync would not have begun.
 */
static void
empty_reused_tables(void)
{
	static const char from[] = "FROM quorum._tablesync_table t JOIN pg_class c ON c.oid = t.relid";
	char	   *filled = internal_sql_get_result(psprintf("SELECT string_agg(c.oid::regclass::text, ', ') %s", from));
	ErrorData  *edata = filled ? tablesync_run_statement(psprintf("TRUNCATE %s", filled)) : NULL;

	if (edata == NULL)
		return;
	if (edata->sqlerrcode != ERRCODE_FEATURE_NOT_SUPPORTED)
		ReThrowError(edata);

	/* TRUNCATE has refused, because a local table has a foreign key to one of them. */
	foreach_ptr(char, view, internal_sql_column(psprintf("SELECT c.oid %s", from)))
		(void) internal_sql_delete_rows(atooid(view), RowExclusiveLock);
}

/* Removes what a failed attempt has left, if anything. Call it outside a transaction. */
void
tablesync_undo(void)
{
	List	   *objects;
	List	   *tables;

	tablesync_begin();
	if (internal_sql_get_result("SELECT 1 FROM quorum._tablesync_table LIMIT 1") == NULL)
	{
		tablesync_guard_drop_all();
		tablesync_end();
		return;
	}

	/*
	 * Take the newest object first, since it may depend on older ones. A join that a server of 1.0
	 * has left unfinished lists only the tables that it copied, hence the second list.
	 */
	objects = objects_of("SELECT array_agg(object ORDER BY unit, n DESC) FROM quorum._tablesync_table, "
						 "unnest(columns) WITH ORDINALITY o(object, n) WHERE unit < 0");
	tables = objects_of("SELECT array_agg(c.tableoid || ' ' || coalesce(pg_partition_root(c.oid), c.oid)::oid) "
						"FROM quorum._tablesync_table t JOIN pg_class c ON c.oid = t.relid WHERE t.created");
	tablesync_drop_large_objects();
	clear_state();
	restore_functions();
	tablesync_end();
	objects = tablesync_undo_databases(objects);
	drop_objects(list_concat_copy(objects, tables), true);

	tablesync_begin();
	empty_reused_tables();

	/* Only now are all tables gone or empty. */
	tablesync_guard_drop_all();
	tablesync_end();
	drop_objects(objects, false);

	(void) jobworker_value("DELETE FROM quorum._tablesync_table");
	tablesync_guard_close_further(false);
}
