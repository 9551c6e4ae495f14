/*-------------------------------------------------------------------------
 *
 * tablesync_catchup.c
 *		Table sync for a member that has tables: it has fallen behind the other
 *		members' logs, or is being repaired.
 *
 * We replay the schema statements that it has missed (tablesync_replay.c), and
 * compare the schema with the source's. Then we load each table's rows into a
 * new heap and swap that in, as CLUSTER does.
 *
 * Without missed statements all of that is one transaction, if it fits the lock
 * table. Readers then see the old state or the new, and a crash leaves the old.
 *
 * Otherwise we first close the tables (tablesync_guard.c), since the states in
 * between are none that the log has had. The marker file is written before
 * that commits. After a crash or error the member thus stays closed and applies
 * nothing, until an attempt has reached its last transaction.
 *
 * Our old rows are lost on that way, and the source may be lost at any time. So before
 * closing we save all that we need of it (tablesync_saved.c), and load from there.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "commands/cluster.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "apply_entry/repair_ahead.h"
#include "feature.h"
#include "rows/loading/tablesync_stale.h"
#include "node/apply_conflict.h"
#include "node/status.h"
#include "lib/backend_util.h"
#include "lib/own_error.h"
#include "lib/user_code.h"
#include "lib/wait_point.h"
#include "copy/kept_rows.h"
#include "copy/tablesync_internal.h"
#include "rows/tables.h"

#define LOCKS_PER_TABLE		8	/* two heaps with TOAST and types; without indexes */
#define TABLES_PER_XACT		8	/* when closed */

/* Up to this size, adding to indexes is cheaper than creating a heap and rebuilding them. */
#define LOAD_IN_PLACE_BYTES	(256 * 1024)

typedef struct Swap
{
	Oid			old_heap;
	Oid			new_heap;
} Swap;

/* In the saved copy; the configuration follows. */
typedef struct SavedPoint
{
	uint64		index;
	uint64		term;
	uint64		conf_index;
	TablesyncMissed missed;
	char		source[NODE_NAME_LEN];
} SavedPoint;

/* ---------- when the missed statements are not to be had ---------- */

static void
require_statements(const TablesyncSource *source, TablesyncMissed missed)
{
	if (missed == MISSED_PRUNED || missed == MISSED_DIVERGED)
		ereport(ERROR,
				(errcode(missed == MISSED_PRUNED ? ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE :
						 ERRCODE_QUORUM_HISTORY_SPLIT),
				 missed == MISSED_PRUNED ?
				 errmsg("this member has missed more schema changes than quorum.max_schema_log_size keeps") :
				 errmsg("this member has had schema changes that member \"%s\" has not", source->sql.name),
				 errdetail("A catch-up cannot give it the schema of the cluster."),
				 errhint("Call quorum.rebuild(), or give this server a new data directory and let it join with replace => true.")));
}

/* ---------- closing ---------- */

/* Half of it: sessions go on meanwhile. */
bool
tablesync_fits_lock_table(const TablesyncSource *source)
{
	int64		indexes = strtoi64(internal_sql_get_result(psprintf("SELECT count(*) FROM pg_index WHERE indrelid >= %u",
																	FirstNormalObjectId)), NULL, 10);

	return (int64) list_length(source->units) * LOCKS_PER_TABLE + indexes < (int64) max_locks_per_xact * MaxBackends / 2;
}

/* Ends the transaction. */
static void
close_tables(const TablesyncSource *source)
{
	node_tablesync_require(&source->point);
	Assert(node_tablesync_is_marked());
	FEATURES_CALL(table_event, TABLES_CLOSED, InvalidOid);
	tablesync_guard_close();
	kept_rows_confirm(0);
	tablesync_end();
}

/* ---------- rows ---------- */

/* An index that calls functions may fail, which only tablesync_swap_heap() can deal with. */
static bool
can_load_in_place(Relation rel, const TablesyncUnit *unit)
{
	bool		can = unit->bytes <= LOAD_IN_PLACE_BYTES && RelationGetNumberOfBlocks(rel) == 0;
	ListCell   *lc;

	foreach(lc, RelationGetIndexList(rel))
	{
		HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(lfirst_oid(lc)));

		if (!HeapTupleIsValid(tuple))
			return false;
		can = can && heap_attisnull(tuple, Anum_pg_index_indexprs, NULL) && heap_attisnull(tuple, Anum_pg_index_indpred, NULL);
		ReleaseSysCache(tuple);
	}
	return can;
}

/* Returns the list, with the swap that is still to be done. */
static List *
load_unit(const TablesyncSource *source, const TablesyncUnit *unit, bool closed, List *swaps)
{
	Oid			relid = relid_by_name(unit->schema, unit->name);
	Oid			into = relid;
	Relation	rel;

	/* A rebuild registers its tables only in its last transaction. */
	if (get_rel_relkind(relid) != RELKIND_RELATION || (tables_id_of_oid(relid) != unit->table_id && !tablesync_rebuilds(source)))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("replicated table %s is missing on this member", quote_qualified_identifier(unit->schema, unit->name))));
	tablesync_show_table(unit->schema, unit->name);
	rel = table_open(relid, AccessShareLock);
	if (!closed || !can_load_in_place(rel, unit))
	{
		Swap	   *swap = palloc_object(Swap);

		swap->old_heap = relid;
		swap->new_heap = into = make_new_heap(relid, rel->rd_rel->reltablespace, rel->rd_rel->relam,
											  rel->rd_rel->relpersistence, AccessShareLock);
		swaps = lappend(swaps, swap);
	}
	table_close(rel, NoLock);
	CommandCounterIncrement();
	tablesync_copy_past_jobs(closed && tablesync_has_saved_rows(unit) ? NULL : source->conn, unit, into);
	if (unit->table_id != 0)
		pg_atomic_fetch_add_u32(&tablesync_shared->tables_done, 1);
	return swaps;
}

static void
swap_heaps(List *swaps)
{
	ListCell   *lc;

	foreach(lc, swaps)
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
	}
}

/* With the tables closed. Outside a transaction. */
static void
load_in_steps(const TablesyncSource *source, List *units)
{
	for (int first = 0; first < list_length(units); first += TABLES_PER_XACT)
	{
		List	   *swaps = NIL;

		tablesync_begin_step();
		Assert(tablesync_is_closed());
		for (int i = first; i < Min(first + TABLES_PER_XACT, list_length(units)); i++)
			swaps = load_unit(source, list_nth(units, i), true, swaps);
		swap_heaps(swaps);
		tablesync_end_unflushed();
	}
}

/* For a join, whose tables are guarded. Outside a transaction. */
void
tablesync_replace_rows(const TablesyncSource *source, List *units)
{
	ListCell   *lc;

	foreach(lc, units)
	{
		tablesync_begin_step();
		swap_heaps(load_unit(source, lfirst(lc), false, NIL));
		tablesync_end();
	}
}

/* ---------- all of it ---------- */

/*
 * Asynchronous tables are being written. A writer that waited for quorum.async_change while
 * it holds its table would be aborted when that is swapped, so it has to wait for the table.
 */
static void
lock_asynchronous_tables(List *swaps)
{
	ListCell   *lc;

	foreach(lc, swaps)
	{
		Oid			relid = ((Swap *) lfirst(lc))->old_heap;

		if (tables_is_asynchronous_oid(relid))
			conflict_lock_sparing(relid, AccessExclusiveLock);
	}
}

/* The last transaction. */
static void
finish_catch_up(TablesyncSource *source, List *swaps, bool closed)
{
	tablesync_note_replacing();
	lock_asynchronous_tables(swaps);
	WAIT_POINT_FOR("catch-up-loaded", "attempt %d", (int) tablesync_shared->attempts);
	FEATURES_CALL(table_event, TABLES_REPLACING, InvalidOid);
	tablesync_load_state(source);
	tablesync_source_leave(source);

	tablesync_show_phase(TABLESYNC_INDEXES);
	swap_heaps(swaps);
	kept_rows_confirm(0);
	/* No table is ahead of the others now (repair.c). */
	(void) internal_sql_get_result("UPDATE quorum.resync_state SET ahead_until = 0");
	if (closed)
		(void) internal_sql_get_result("DELETE FROM quorum._catch_up");
	tablesync_commit(source);
	repair_load();
}

/* A copy is of use only to the member that has saved it. */
static char *
point_key(void)
{
	pg_uuid_t	cluster = node_status()->cluster_id;

	return psprintf("format 1, for member %u of cluster %s", node_id(),
					DatumGetCString(DirectFunctionCall1(uuid_out, UUIDPGetDatum(&cluster))));
}

/* The source's description is in the file already, and the caller finishes the file. In a transaction. */
void
tablesync_save_copy(const TablesyncSource *source)
{
	SavedPoint	saved = {source->point.index, source->point.term, source->point.conf_index, source->missed};
	ListCell   *lc;

	tablesync_show_phase(TABLESYNC_DATA);
	strlcpy(saved.source, source->sql.name, sizeof(saved.source));
	saved_copy_put_key(point_key());
	saved_copy_put(&saved, sizeof(saved));
	saved_copy_put(source->point.conf, source->point.conf_len);
	if (source->missed == MISSED_SOME)
		tablesync_save_missed(source->conn);
	if (source->missed == MISSED_SOME || (source->missed == MISSED_NONE && tablesync_is_closed()))
		tablesync_save_released(source->conn);
	foreach(lc, source->units)
	{
		const TablesyncUnit *unit = lfirst(lc);

		tablesync_show_table(unit->schema, unit->name);
		tablesync_save_rows(source->conn, unit);
		WAIT_POINT("catch-up-saving");
	}
	tablesync_save_views(source->conn);
	tablesync_save_state(source->conn);
}

void
tablesync_open_saved(TablesyncSource *source)
{
	const SavedPoint *saved;
	int			len;

	memset(source, 0, sizeof(*source));
	saved_copy_open();
	(void) saved_copy_seek(point_key(), false);
	saved = (const SavedPoint *) saved_copy_get(&len);
	if (saved->index < node_applied_index() || saved->index + 1 < node_log_first_index())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the saved copy of entry " UINT64_FORMAT " is too old for this member", saved->index)));
	strlcpy(source->sql.name, saved->source, sizeof(source->sql.name));
	source->missed = saved->missed;
	source->skips_jobs = !tablesync_rebuilds(source);
	source->point.index = saved->index;
	source->point.term = saved->term;
	source->point.conf_index = saved->conf_index;
	source->point.conf = saved_copy_get(&len);
	source->point.conf_len = len;
}

/* The source's connection, if there is one, serves only tablesync_released.c. */
void
tablesync_load_saved(TablesyncSource *source)
{
	List	   *units;

	node_tablesync_begun(&source->point);
	tablesync_show_phase(TABLESYNC_SCHEMA);
	tablesync_begin();

	/* Cancel sessions that block us (apply_conflict.c). */
	node_apply_busy(source->point.index);
	close_tables(source);
	if (source->missed == MISSED_SOME)
		tablesync_replay();
	tablesync_begin();
	tablesync_check_schema(source);
	units = list_concat_copy(source->units, tablesync_released_units(source->conn));
	tablesync_end();
	tablesync_show_phase(TABLESYNC_DATA);
	load_in_steps(source, units);
	tablesync_load_views();
	tablesync_begin();
	tablesync_source_leave(source);
	node_apply_busy(source->point.index);
	finish_catch_up(source, NIL, true);
}

void
tablesync_catch_up(TablesyncSource *source, bool lacked_locks)
{
	List	   *swaps = NIL;
	ListCell   *lc;

	Assert(node_applied_index() != 0);
	tablesync_show_phase(TABLESYNC_SCHEMA);

	/* A repair that has ordered this catch-up has kept the rows itself. */
	if (tablesync_preferred_source == 0)
		(void) kept_rows_before_sync(source);
	tablesync_begin();
	tablesync_note_own_large_objects();
	source->missed = tablesync_find_missed(source);
	require_statements(source, source->missed);
	if (source->missed == MISSED_SOME && !tablesync_is_closed())
		tablesync_try_stopped_entry(source);
	source->skips_jobs = true;
	if (source->missed == MISSED_SOME || tablesync_is_closed() || saved_copy_is_pending() ||
		lacked_locks || !tablesync_fits_lock_table(source))
	{
		tablesync_save_copy(source);
		saved_copy_finish();
		tablesync_end();
		saved_copy_open();
		tablesync_load_saved(source);
		return;
	}
	saved_copy_close();
	tablesync_check_schema(source);
	tablesync_show_phase(TABLESYNC_DATA);
	foreach(lc, source->units)
		swaps = load_unit(source, lfirst(lc), false, swaps);
	node_apply_busy(source->point.index);
	finish_catch_up(source, swaps, false);
}
