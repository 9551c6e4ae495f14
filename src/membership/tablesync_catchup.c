/*-------------------------------------------------------------------------
 *
 * tablesync_catchup.c
 *		Table sync for a member that has fallen behind the other members' logs.
 *
 * Its tables are old but consistent, and stay readable. The whole sync is
 * therefore one transaction: readers see the old state or the new, never a
 * mixture, and a crash or error leaves the old state.
 *
 * If a table has the same definition as at the source
 * (quorum._table_fingerprint), we load its rows into a new heap and swap it in
 * at the end, as CLUSTER does. Readers are locked out only for the swap and
 * the index rebuild.
 *
 * If we missed schema changes, the table is dropped and recreated from the
 * source's dump, as are tables with foreign keys to it; these stay locked from
 * then on. We never drop an object that is not replicated, so a dependent
 * local view, for example, blocks the sync until it is removed.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/cluster.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "ddl/ddl.h"
#include "rows/capture.h"
#include "compat.h"
#include "apply/apply.h"
#include "lib/backend_util.h"
#include "lib/user_code.h"
#include "membership/tablesync.h"
#include "membership/tablesync_internal.h"
#include "membership/tablesync_stale.h"
#include "rows/tables.h"

/* What happens to a replicated table. */
typedef struct Replacement
{
	const TablesyncSource *source;
	List	   *recreate;		/* numbers of tables to be made (again) */
	List	   *swaps;			/* of Swap */
} Replacement;

typedef struct Swap
{
	Oid			old_heap;
	Oid			new_heap;
} Swap;

/* ---------- what is to be done ---------- */

static bool
is_same(const TablesyncRelation *root, Oid relid)
{
	return OidIsValid(relid) && relid_by_name(root->schema, root->name) == relid &&
		strcmp(tablesync_describe_here("quorum._table_fingerprint", relid), root->fingerprint) == 0;
}

/* Tables whose foreign keys prevent dropping those in the list. */
static void
add_referencing(Replacement *plan)
{
	for (bool more = true; more;)
	{
		ListCell   *lc;

		more = false;
		foreach(lc, plan->source->relations)
		{
			const TablesyncRelation *root = lfirst(lc);
			Oid			relid;
			ListCell   *target;

			if (!root->is_root || list_member_int(plan->recreate, (int) root->table_id))
				continue;
			relid = tables_oid_of(root->table_id);
			foreach(target, plan->recreate)
			{
				Oid			dropped = tables_oid_of((uint32) lfirst_int(target));

				if (OidIsValid(dropped) && OidIsValid(relid) &&
					internal_sql_get_result(psprintf("SELECT 1 FROM pg_constraint WHERE contype = 'f' "
													 "AND conrelid = %u AND confrelid = %u LIMIT 1", relid, dropped)))
				{
					plan->recreate = lappend_int(plan->recreate, (int) root->table_id);
					more = true;
					break;
				}
			}
		}
	}
}

/* Replicated here, and not there: dropped or removed from the cluster meanwhile. */
static void
release_former_tables(Replacement *plan, List **to_drop)
{
	char	   *list = internal_sql_get_result("SELECT array_agg(table_id::text) FROM quorum.replicated_table r "
											   "JOIN pg_class c ON c.oid = r.relid");
	ListCell   *lc;

	if (list == NULL)
		return;
	foreach(lc, tablesync_text_array(list))
	{
		uint32		id = (uint32) strtoul(lfirst(lc), NULL, 10);
		Oid			relid = tables_oid_of(id);
		bool		known = false;
		ListCell   *other;

		foreach(other, plan->source->relations)
			known |= ((TablesyncRelation *) lfirst(other))->table_id == id;
		if (known || !OidIsValid(relid))
			continue;
		if (tablesync_source_relation(plan->source, get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid)))
			*to_drop = lappend_oid(*to_drop, relid);
		else
			table_command_remove_here(id);
	}
}

static void
make_plan(Replacement *plan, List **to_drop)
{
	ListCell   *lc;

	foreach(lc, plan->source->relations)
	{
		const TablesyncRelation *root = lfirst(lc);
		Oid			relid;
		Oid			here;

		if (!root->is_root)
			continue;
		relid = tables_oid_of(root->table_id);
		here = relid_by_name(root->schema, root->name);
		if (OidIsValid(here) && tables_id_of_oid(here) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_DUPLICATE_TABLE),
					 errmsg("\"%s.%s\" exists on this server and is not replicated, in the cluster it is a replicated table",
							root->schema, root->name),
					 errhint("Rename or drop it here.")));
		if (!is_same(root, relid))
			plan->recreate = lappend_int(plan->recreate, (int) root->table_id);
	}
	add_referencing(plan);
	foreach(lc, plan->recreate)
	{
		Oid			relid = tables_oid_of((uint32) lfirst_int(lc));

		if (OidIsValid(relid))
			*to_drop = lappend_oid(*to_drop, relid);
	}
	release_former_tables(plan, to_drop);
}

/* ---------- tables that are as they were ---------- */

/* Its rows into a new heap. */
static void
load_new_heap(Replacement *plan, const TablesyncUnit *unit)
{
	Oid			relid = relid_by_name(unit->schema, unit->name);
	Relation	rel = table_open(relid, AccessShareLock);
	Swap	   *swap = palloc(sizeof(Swap));

	swap->old_heap = relid;
	swap->new_heap = make_new_heap(relid, rel->rd_rel->reltablespace, rel->rd_rel->relam,
								   rel->rd_rel->relpersistence, AccessShareLock);
	table_close(rel, NoLock);
	CommandCounterIncrement();
	tablesync_copy_rows(plan->source->conn, unit, swap->new_heap);
	plan->swaps = lappend(plan->swaps, swap);
}

/*
 * Asynchronous tables are being written. A writer that waited for quorum.async_change while
 * it holds its table would be aborted when that is swapped, so it has to wait for the table.
 */
static void
lock_asynchronous_table(Oid relid)
{
	if (tables_is_asynchronous_oid(relid))
		conflict_lock_sparing(relid, AccessExclusiveLock);
}

static void
swap_heaps(Replacement *plan)
{
	ListCell   *lc;

	foreach(lc, plan->swaps)
	{
		Swap	   *swap = lfirst(lc);
		SavedRole	saved;

		conflict_note_table(get_rel_name(swap->old_heap));
		LockRelationOid(swap->old_heap, AccessExclusiveLock);
		LockRelationOid(swap->new_heap, AccessExclusiveLock);
		user_code_begin_for(&saved, user_code_owner_of(swap->old_heap));
		tablesync_swap_heap(swap->old_heap, swap->new_heap);
		user_code_end(&saved);
		CommandCounterIncrement();
		tablesync_unlock_created();
	}
}

/* ---------- tables that are made again ---------- */

/*
 * Drop them in one statement, to handle mutual references. We first do this as
 * a trial and roll back, rather than failing after hours of copying.
 */
static void
drop_tables(List *relids, bool trial)
{
	StringInfoData sql;
	ErrorData  *edata;
	ListCell   *lc;

	if (relids == NIL)
		return;
	initStringInfo(&sql);
	foreach(lc, relids)
	{
		Oid			relid = lfirst_oid(lc);

		lock_asynchronous_table(relid);
		appendStringInfo(&sql, "%s%s", sql.len > 0 ? ", " : "DROP TABLE ",
						 quote_qualified_identifier(get_namespace_name(get_rel_namespace(relid)),
													get_rel_name(relid)));
	}
	edata = tablesync_run_statement(sql.data, trial);
	if (edata && edata->sqlerrcode == ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST)
		ereport(ERROR,
				(errcode(edata->sqlerrcode),
				 errmsg("tables whose schema was changed in the cluster cannot be recreated here, because other objects depend on them"),
				 edata->detail ? errdetail_internal("%s", edata->detail) : 0,
				 errhint("Drop what depends on them on this server, and create it again when this member has caught up.")));
	if (edata)
		ReThrowError(edata);
	CommandCounterIncrement();
}

/*
 * Drop types that nothing else uses, since their definitions may have changed.
 */
static void
drop_unused_types(List *statements)
{
	ListCell   *lc;

	foreach(lc, statements)
	{
		TypeName   *name = tablesync_made_type(lfirst(lc));
		Oid			type = name ? LookupTypeNameOid(NULL, name, true) : InvalidOid;
		ErrorData  *edata;

		if (!OidIsValid(type))
			continue;
		edata = tablesync_run_statement(psprintf("DROP TYPE %s", format_type_be_qualified(type)), false);
		if (edata)
			FreeErrorData(edata);
	}
}

static TablesyncUse
use_recreated(const char *schema, const char *name, void *arg)
{
	const Replacement *plan = arg;
	const TablesyncRelation *r = tablesync_source_relation(plan->source, schema, name);

	return r && list_member_int(plan->recreate, (int) r->table_id) ? TABLESYNC_CREATE : TABLESYNC_LEAVE;
}

/* ---------- all of it ---------- */

static void
load_units(Replacement *plan, bool recreate)
{
	ListCell   *lc;

	foreach(lc, plan->source->units)
	{
		const TablesyncUnit *unit = lfirst(lc);

		if (list_member_int(plan->recreate, (int) unit->table_id) != recreate)
			continue;
		tablesync_show_table(unit->schema, unit->name);
		if (recreate)
			tablesync_copy_rows(plan->source->conn, unit, relid_by_name(unit->schema, unit->name));
		else
			load_new_heap(plan, unit);
		pg_atomic_fetch_add_u32(&tablesync_shared->tables_done, 1);
		tablesync_unlock_created();
	}
}

void
tablesync_replace(TablesyncSource *source)
{
	Replacement plan = {.source = source};
	List	   *to_drop = NIL;
	List	   *before;
	List	   *after;

	tablesync_show_phase(TABLESYNC_SCHEMA);
	before = tablesync_dump(source->conninfo, "pre-data", source->snapshot, source->excluded);
	after = tablesync_dump(source->conninfo, "post-data", source->snapshot, source->excluded);
	tablesync_begin();
	tablesync_created_begin();
	tablesync_add_extensions(source, &before, &after);
	tablesync_copy_roles(source);
	make_plan(&plan, &to_drop);
	node_apply_busy(source->point.index);
	drop_tables(to_drop, true);
	node_apply_busy(0);

	tablesync_show_phase(TABLESYNC_DATA);
	load_units(&plan, false);

	/* From here on, cancel sessions that block us (apply_conflict.c). */
	node_apply_busy(source->point.index);
	tablesync_note_replacing();
	drop_tables(to_drop, false);
	if (plan.recreate != NIL)
		drop_unused_types(before);
	tablesync_run_statements(before, false, use_recreated, &plan);
	CommandCounterIncrement();
	load_units(&plan, true);
	for (int i = 0; i < list_length(plan.swaps); i++)
		lock_asynchronous_table(((Swap *) list_nth(plan.swaps, i))->old_heap);
	(void) internal_sql_get_result("SELECT quorum._async_before_sync()");
	tablesync_load_state(source);
	member_disconnect(source->conn);
	source->conn = NULL;

	tablesync_show_phase(TABLESYNC_INDEXES);
	tablesync_run_statements(after, true, use_recreated, &plan);
	CommandCounterIncrement();
	swap_heaps(&plan);
	tablesync_commit(source);
}
