/*-------------------------------------------------------------------------
 *
 * tablesync_undo.c
 *		Removing what a failed initial table sync has left.
 *
 * quorum._tablesync_table lists the objects that the attempt has created
 * (tablesync_created.c) and the tables that it has filled.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "utils/lsyscache.h"

#include "lib/subxact.h"
#include "lib/user_code.h"
#include "rows/tables.h"
#include "membership/tablesync/tablesync_internal.h"

/* The query returns an array of objects, each as "class OID". */
static List *
objects_of(const char *query)
{
	char	   *array = internal_sql_get_result(query);
	List	   *objects = array ? tablesync_text_array(array) : NIL;
	ListCell   *lc;

	foreach(lc, objects)
	{
		ObjectAddress *object = palloc0_object(ObjectAddress);
		char	   *rest;

		object->classId = (Oid) strtoul(lfirst(lc), &rest, 10);
		object->objectId = atooid(rest);
		lfirst(lc) = object;
	}
	return objects;
}

static bool
is_table_or_view(const ObjectAddress *object)
{
	char		kind = object->classId == RelationRelationId ? get_rel_relkind(object->objectId) : '\0';

	return kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE || kind == RELKIND_FOREIGN_TABLE ||
		kind == RELKIND_VIEW || kind == RELKIND_MATVIEW;
}

/* Only tables and views cascade: a type would take the columns of local tables along. */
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
 * Each in a transaction of its own. What something else has come to depend on stays. A role
 * that has granted a membership can go only after the member, hence the further rounds.
 */
static void
drop_objects(List *objects, bool tables_and_views)
{
	List	   *left = NIL;
	bool		dropped = false;
	ListCell   *lc;

	foreach(lc, objects)
	{
		ObjectAddress *object = lfirst(lc);
		bool		is_left = false;

		tablesync_begin_step();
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
	if (dropped)
		drop_objects(left, tables_and_views);
}

/* Oldest last, in case that one was replaced twice. */
static void
restore_functions(void)
{
	char	   *script = internal_sql_get_result("SELECT string_agg(table_name, '' ORDER BY unit) "
												 "FROM quorum._tablesync_table WHERE unit < 0");

	if (script != NULL)
		tablesync_run_statements(tablesync_parse(script), false, NULL);
}

/* As in a new installation. Its tables become ordinary ones, whose triggers can be dropped. */
static void
clear_state(void)
{
	(void) internal_sql_get_result("DO $$ DECLARE t regclass; BEGIN "
								   "FOR t IN SELECT rel FROM quorum._state_table LOOP EXECUTE format('DELETE FROM %s', t); END LOOP; "
								   "INSERT INTO quorum.async_progress VALUES (0, 0, 0, '-infinity'); END $$");
	tables_forget_caches();
}

/* The tables that were here before had no rows. */
static void
empty_reused_tables(void)
{
	static const char from[] = "FROM quorum._tablesync_table t JOIN pg_class c ON c.oid = t.relid";
	char	   *filled = internal_sql_get_result(psprintf("SELECT string_agg(c.oid::regclass::text, ', ') %s", from));
	ErrorData  *edata = filled ? tablesync_run_statement(psprintf("TRUNCATE %s", filled)) : NULL;
	ListCell   *lc;

	if (edata == NULL)
		return;
	if (edata->sqlerrcode != ERRCODE_FEATURE_NOT_SUPPORTED)
		ReThrowError(edata);

	/* A local table refers to one of them. */
	foreach(lc, internal_sql_column(psprintf("SELECT c.oid %s", from)))
		(void) internal_sql_delete_rows(atooid(lfirst(lc)), RowExclusiveLock);
}

/*
 * Remove what a failed attempt has left, if anything. Outside a transaction.
 * No table loses its guard while it has rows, and an interruption does no harm.
 */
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

	/* Newest first. Version 1.0 lists only the tables that it copies. */
	objects = objects_of("SELECT array_agg(object ORDER BY unit, n DESC) FROM quorum._tablesync_table, "
						 "unnest(columns) WITH ORDINALITY o(object, n) WHERE unit < 0");
	tables = objects_of("SELECT array_agg(c.tableoid || ' ' || coalesce(pg_partition_root(c.oid), c.oid)::oid) "
						"FROM quorum._tablesync_table t JOIN pg_class c ON c.oid = t.relid WHERE t.created");
	tablesync_drop_large_objects();
	clear_state();
	restore_functions();
	tablesync_end();
	drop_objects(list_concat_copy(objects, tables), true);

	tablesync_begin();
	empty_reused_tables();
	tablesync_guard_drop_all();
	tablesync_end();
	drop_objects(objects, false);

	tablesync_begin();
	(void) internal_sql_get_result("DELETE FROM quorum._tablesync_table");
	tablesync_end();
}
