/*-------------------------------------------------------------------------
 *
 * ddl_guard.c
 *		A safety net for changes to replicated tables that ddl.c did not
 *		foresee.
 *
 * The object access hook sees every drop and alteration of a catalog object.
 * We use it to refuse unreplicated changes to replicated tables, as from DROP
 * ... CASCADE, DROP OWNED, ALTER ... ALL IN TABLESPACE or other extensions.
 * During a statement known to the cluster (ddl_depth > 0) we only note the
 * dropped tables, to remove them from quorum.replicated_table afterwards.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_class.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "commands/extension.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "rows/loading/tablesync_guard.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "ddl/ddl_internal.h"
#include "ddl/tables/table_commands.h"
#include "rows/capture.h"
#include "rows/tables.h"

/* Numbers of dropped tables, in TopTransactionContext. */
static List *dropped = NIL;

static void
ddl_guard_refuse(Oid relid)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("replicated table \"%s\" cannot be changed by this statement",
					get_rel_name(relid)),
			 errdetail("The change would take place on this server only."),
			 errhint("Name the table in a statement of its own, or use quorum.execute_ddl or quorum.remove_table.")));
}

static Oid
table_of(Oid relid)
{
	return ddl_is_table(relid) || ddl_is_index(relid) ? ddl_table_if_index(relid) : InvalidOid;
}

static void
note_change(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id)
{
	ddlkeys_note(ddl_running, access, class_id, object_id, sub_id);
	if (access != OAT_DROP && class_id == RelationRelationId && sub_id != 0)
		(void) ddlrows_note_script(object_id);
	if (access == OAT_POST_CREATE && class_id == RelationRelationId && sub_id != 0 && ddl_running->new_columns != NULL)
	{
		const ObjectAddress column = {class_id, object_id, sub_id};

		add_exact_object_address(&column, ddl_running->new_columns);
	}
	if (access != OAT_POST_CREATE || class_id != RelationRelationId || sub_id != 0)
		return;

	/* Not by one of its parts: the sequences of a table's columns are created before it. */
	if (!OidIsValid(ddl_running->made) && ddl_running->depth == ddl_utility_depth)
		ddl_running->made = object_id;
	newtables_note(object_id);
}

/* Indirectly, by a replicated statement: it still excludes the table's writers. */
static void
note_table(Oid table, uint32 table_id)
{
	if (ddl_running == NULL || list_member_oid(ddl_running->relids, table))
		return;
	keys_add_table_id(table_id, table);
	ddl_running->replicated = true;
}

static void
relation_dropped(Oid relid, int column, int flags)
{
	Oid			table = table_of(relid);
	uint32		table_id;

	if (!OidIsValid(table) || (flags & PERFORM_DELETION_INTERNAL))
		return;
	tablesync_guard_check_schema(table);
	table_id = tables_id_of_oid(table);
	if (table_id == 0 && ddl_depth > 0)
		table_id = tables_registered_id(table); /* its triggers are dropped
												 * before it is */
	if (table_id == 0)
		return;
	if (ddl_depth == 0)
		ddl_guard_refuse(table);
	note_table(table, table_id);
	if (table == relid && column == 0 && tables_oid_of(table_id) == relid)
	{
		MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);

		dropped = list_append_unique_int(dropped, (int) table_id);
		MemoryContextSwitchTo(old);
	}
}

/* A trigger by itself; with its table it goes in a known statement. */
static void
trigger_dropped(Oid trigger_id)
{
	const FormData_pg_trigger *trigger = ddl_depth == 0 ? ddl_catalog_row(TriggerRelationId, TriggerOidIndexId, trigger_id) : NULL;

	/* those of a foreign key go with the other table */
	if (trigger != NULL && !trigger->tgisinternal && tables_id_of_oid(trigger->tgrelid) != 0)
		ddl_guard_refuse(trigger->tgrelid);
}

void
ddlguard_object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id, void *arg)
{
	if (access == OAT_FUNCTION_EXECUTE && ddl_running != NULL &&
		(object_id >= FirstNormalObjectId || func_volatile(object_id) != PROVOLATILE_IMMUTABLE))
		ddl_running->calls_functions = true;
	apply_check_object_access(access, class_id, object_id);
	if (access != OAT_DROP && access != OAT_POST_ALTER && access != OAT_POST_CREATE)
		return;
	if (!node_is_loaded() || !IsTransactionState() || !session_in_replicated_database())
		return;
	if (class_id == LargeObjectRelationId)
		return;					/* rows/large/large_object.c */
	if (ddl_running != NULL)
		note_change(access, class_id, object_id, sub_id);
	else if (access == OAT_POST_CREATE && class_id == RelationRelationId && sub_id == 0 && ddl_depth == 0 &&
			 quorum_replicate_ddl == QUORUM_DDL_ALL && member_may(NEED_MEMBERSHIP))
		newtables_note_without_statement(object_id);
	if (access == OAT_POST_CREATE)
		return;
	if (class_id != RelationRelationId && class_id != TriggerRelationId)
		return;

	if (access == OAT_DROP)
	{
		if (!OidIsValid(tables_catalog_oid()))
			return;
		if (class_id == RelationRelationId)
			relation_dropped(object_id, sub_id, ((ObjectAccessDrop *) arg)->dropflags);
		else
			trigger_dropped(object_id);
	}
	else if (class_id == RelationRelationId && (ddl_depth == 0 || ddl_running != NULL) &&
			 !((ObjectAccessPostAlter *) arg)->is_internal &&
			 OidIsValid(tables_catalog_oid()))
	{
		Oid			table = table_of(object_id);
		uint32		table_id = OidIsValid(table) ? tables_id_of_oid(table) : 0;

		if (OidIsValid(table))
			tablesync_guard_check_schema(table);

		/* pg_repack gives its copy the owner of the table, and then drops it on all members. */
		if (table_id != 0 && ddl_depth == 0 &&
			(strcmp(get_namespace_name(get_rel_namespace(table)), "repack") != 0 ||
			 !OidIsValid(get_extension_oid("pg_repack", true))))
			ddl_guard_refuse(table);
		if (table_id != 0)
			note_table(table, table_id);
	}
}

void
ddlguard_forget(void)
{
	dropped = NIL;
}

void
ddlguard_forget_dropped_tables(void)
{
	List	   *numbers = dropped;
	ListCell   *lc;

	dropped = NIL;
	foreach(lc, numbers)
		table_command_clear((uint32) lfirst_int(lc));
}
