/*-------------------------------------------------------------------------
 *
 * merge_batch.c
 *		Merges a batch into the tables, row by row, and keeps this member's
 *		pending changes on top. README.md defines the log row and the merge
 *		lock.
 *
 * All rows of a table are tried in one subtransaction. If the data causes an
 * error, each row gets a subtransaction of its own, and the changes of a row
 * that fails are recorded as rejected. Every member stores the log row before
 * it puts its pending changes on top, or rehearses that where the table shows it
 * already. So the same rows fail everywhere.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "catalog/indexing.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#include "features/async/async_change.h"
#include "features/async/async_tables.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "features/async/merge_table.h"
#include "node/clock/hlc_type.h"
#include "node/node.h"
#include "node/version.h"
#include "pg/start_time.h"
#include "rows/store/apply.h"

PG_FUNCTION_INFO_V1(quorum_async_merge_batch);
PG_FUNCTION_INFO_V1(quorum_async_last_written);
PG_FUNCTION_INFO_V1(quorum_async_rewind);
PG_FUNCTION_INFO_V1(quorum_async_replay);

/* The failures of an index job after which a merge ceases to wait for it. */
#define INDEX_ATTEMPTS	3

/* Columns of quorum.async_row. */
enum
{
	Anum_row_id = 1,
	Anum_row_entry,
	Anum_row_deleted,
	Anum_row_key,
	Anum_row_written,			/* of each column its name, zero-terminated,
								 * and an HlcTimestamp */
	Natts_row = Anum_row_written
};

/* One row, and what the batch does to it. */
typedef struct RowChanges
{
	int64		row_id;
	const char *key;
	AsyncChange *changes;		/* by timestamp */
	int			nchanges;
	const char *rejected;		/* why none of them can be merged, or NULL */
} RowChanges;

/* Some rows of one table, in one subtransaction. */
typedef struct RowPass
{
	MergeTable *table;
	void		(*action) (struct RowPass *pass, RowChanges *row);
	RowChanges *rows;
	int			nrows;

	AsyncScan	pending;		/* quorum.async_change */
	AsyncScan	timestamps;		/* quorum.async_row */
	CatalogIndexState timestamp_indexes;

	/* of the current row */
	bool		has_timestamps; /* the scan is positioned on them */
	MergeValues locked;
	MergeValues shown;
} RowPass;

typedef void (*RowAction) (RowPass *pass, RowChanges *row);

/* ---------- timestamps of recently changed rows ---------- */

static MergeRow
load_timestamps(RowPass *pass, const RowChanges *row, MergeValues values)
{
	AsyncScan  *scan = &pass->timestamps;
	MergeRow	state = {values, palloc0_array(HlcTimestamp, pass->table->layout->ncolumns)};
	bytea	   *written;
	int			column = -1;

	async_scan_range(scan, row->row_id, row->row_id);
	while ((pass->has_timestamps = async_scan_next(scan)) &&
		   strcmp(TextDatumGetCString(async_scan_value(scan, Anum_row_key)), row->key) != 0)
		;
	if (!pass->has_timestamps)
		return state;
	state.deleted = *DatumGetHlcP(async_scan_value(scan, Anum_row_deleted));
	written = DatumGetByteaPP(async_scan_value(scan, Anum_row_written));
	for (char *next = VARDATA_ANY(written); next < (char *) written + VARSIZE_ANY(written); next += sizeof(HlcTimestamp))
	{
		column = merge_table_column(pass->table, next, column + 1);
		next += strlen(next) + 1;
		if (column >= 0)
			memcpy(&state.written[column], next, sizeof(HlcTimestamp));
	}
	return state;
}

static void
store_timestamps(RowPass *pass, const RowChanges *row, const MergeRow *state)
{
	const ImageLayout *layout = pass->table->layout;
	Relation	heap = pass->timestamps.heap;
	StringInfoData written;
	Datum		values[Natts_row];
	bool		nulls[Natts_row] = {false};
	HeapTuple	tuple;

	pq_begintypsend(&written);
	for (int i = 0; i < layout->ncolumns; i++)
	{
		if (hlc_is_zero(state->written[i]))
			continue;
		appendBinaryStringInfo(&written, layout->columns[i].name,
							   strlen(layout->columns[i].name) + 1);
		appendBinaryStringInfo(&written, (const char *) &state->written[i], sizeof(HlcTimestamp));
	}
	values[Anum_row_id - 1] = Int64GetDatum(row->row_id);
	values[Anum_row_entry - 1] = Int64GetDatum(pass->table->entry->index);
	values[Anum_row_deleted - 1] = HlcPGetDatum(&state->deleted);
	values[Anum_row_key - 1] = CStringGetTextDatum(row->key);
	values[Anum_row_written - 1] = PointerGetDatum(pq_endtypsend(&written));
	tuple = own_table_form_tuple(heap, Natts_row, values, nulls);
	if (pass->has_timestamps)
		CatalogTupleUpdateWithInfo(heap, &pass->timestamps.slot->tts_tid, tuple, pass->timestamp_indexes);
	else
		CatalogTupleInsertWithInfo(heap, tuple, pass->timestamp_indexes);
}

/* ---------- pending changes ---------- */

static AsyncChange *
next_pending(RowPass *pass, const RowChanges *row)
{
	while (async_scan_next(&pass->pending))
	{
		int			count;
		AsyncChange *change = async_changes_parse(async_scan_value(&pass->pending, Anum_change_data), &count);

		if (strcmp(change->key, row->key) == 0)
			return change;
	}
	return NULL;
}

static AsyncChange *
first_pending(RowPass *pass, const RowChanges *row)
{
	async_scan_range(&pass->pending, row->row_id, row->row_id);
	return next_pending(pass, row);
}

/* The scan must be positioned on the row's first pending change. */
static MergeValues
read_log_row(RowPass *pass, const AsyncChange *first)
{
	const char *image = first->old_image;

	if (!async_scan_isnull(&pass->pending, Anum_change_log_row))
		image = VARDATA(DatumGetByteaPCopy(async_scan_value(&pass->pending, Anum_change_log_row)));
	return merge_table_read_image(pass->table, image, NULL);
}

/*
 * The objects that the log row names may have been renamed since it was saved. Where no
 * pending change has touched a column, the row that the table shows has today's names.
 */
static void
refresh_names(RowPass *pass, const RowChanges *row, MergeValues log_row)
{
	const int	ncolumns = pass->table->layout->ncolumns;
	MergeValues touched = palloc0_array(const char *, ncolumns);

	if (log_row == NULL || pass->locked == NULL)
		return;
	for (const AsyncChange *change = first_pending(pass, row); change != NULL; change = next_pending(pass, row))
	{
		const char *image = change->new_image;
		int			column = -1;

		if (*image == '\0')
			return;
		foreach_image_column(name, value, image)
			if ((column = merge_table_column(pass->table, name, column + 1)) >= 0)
				touched[column] = name;
	}
	for (int i = 0; i < ncolumns; i++)
		if (touched[i] == NULL && keys_names_objects(pass->table->columns[i].type))
			log_row[i] = pass->locked[i];
}

/* Deletes the pending changes that are in the batch. */
static void
delete_pending(RowPass *pass, const RowChanges *row)
{
	AsyncChange *pending = first_pending(pass, row);

	for (int i = 0; i < row->nchanges && pending != NULL;)
	{
		int			order = hlc_compare(pending->timestamp, row->changes[i].timestamp);

		if (order == 0)
			simple_heap_delete(pass->pending.heap, &pass->pending.slot->tts_tid);
		if (order <= 0)
			pending = next_pending(pass, row);
		if (order >= 0)
			i++;
	}
}

static MergeValues
copy_values(const MergeRules *rules, MergeValues values)
{
	MergeValues copy = values ? palloc_array(const char *, rules->ncolumns) : NULL;

	for (int i = 0; values && i < rules->ncolumns; i++)
		copy[i] = values[i] ? pstrdup(values[i]) : NULL;
	return copy;
}

/*
 * Merges all pending changes into the state. A hot row can have millions after an
 * outage, so a run of updates that each continue the previous one is merged as one
 * change, and only the last two changes are kept in memory.
 */
static void
merge_pending(RowPass *pass, const RowChanges *row, MergeRow *state)
{
	const MergeRules *rules = &pass->table->rules;
	MemoryContext caller = CurrentMemoryContext;
	MemoryContext scratch[2];
	MergeChange run = {0};
	int			current = 0;
	bool		more = true;

	for (int i = 0; i < 2; i++)
		scratch[i] = AllocSetContextCreate(caller, "pending change", ALLOCSET_DEFAULT_SIZES);
	async_scan_range(&pass->pending, row->row_id, row->row_id);
	while (more)
	{
		AsyncChange *pending;
		MergeChange next = {0};

		MemoryContextReset(scratch[current]);
		MemoryContextSwitchTo(scratch[current]);
		more = (pending = next_pending(pass, row)) != NULL;
		if (more && async_is_placeholder(pending))
			continue;
		if (more && merge_table_decode(pass->table, pending, &next) != NULL)
			continue;			/* it will be rejected */
		MemoryContextSwitchTo(caller);
		current = 1 - current;
		if (run.old_values && run.new_values && next.new_values && run.stale == next.stale &&
			merge_values_equal(rules, run.new_values, next.old_values))
			next.old_values = run.old_values;
		else
		{
			run.new_values = copy_values(rules, run.new_values);
			if (run.old_values || run.new_values)
				merge_change(rules, state, &run, NULL);
			next.old_values = copy_values(rules, next.old_values);
		}
		run = next;
	}
}

static void
write_shown_row(void *arg)
{
	RowPass    *pass = arg;

	merge_table_write_row(pass->table, pass->locked, pass->shown);
}

/* ---------- what can be done to a row ---------- */

/* pass->shown is the log row. Saves it, and shows the pending changes on top. False if the table is left as it is. */
static bool
replay_row(RowPass *pass, RowChanges *row)
{
	StringInfoData image;
	MergeRow	state;

	if (!pass->table->asynchronous || first_pending(pass, row) == NULL)
		return false;
	pq_begintypsend(&image);
	(void) row_image_write(&image, pass->table->layout, pass->shown, NULL);
	async_change_set_log_row(&pass->pending, pq_endtypsend(&image));
	CommandCounterIncrement();

	pass->locked = merge_table_lock_row(pass->table, row->key);
	state = load_timestamps(pass, row, pass->shown);
	merge_pending(pass, row, &state);
	pass->shown = state.values;

	/*
	 * If only this row cannot be stored, the table continues showing the log
	 * row.
	 */
	if (pass->nrows == 1)
		return merge_try(pass->table, write_shown_row, pass) == NULL;
	write_shown_row(pass);
	return true;
}

static void
lock_and_replay_row(RowPass *pass, RowChanges *row)
{
	pass->shown = merge_table_lock_row(pass->table, row->key);
	(void) replay_row(pass, row);
}

/* Makes the table show the log row. */
static void
rewind_row(RowPass *pass, RowChanges *row)
{
	MergeValues locked = merge_table_lock_row(pass->table, row->key);

	merge_table_write_row(pass->table, locked, read_log_row(pass, first_pending(pass, row)));
}

/* A delayed row has its placeholder before the batch's changes. */
static int
first_real_change(const RowChanges *row)
{
	return async_is_placeholder(&row->changes[0]) ? 1 : 0;
}

/* Merges the batch's changes into the log row, and returns the new log row. */
static MergeValues
advance_log_row(RowPass *pass, const RowChanges *row, MergeValues log_row)
{
	MergeTable *table = pass->table;
	const MergeEntry *entry = table->entry;
	const int	first = first_real_change(row);
	MergeRow	state;

	table->key = row->key;
	table->row_has_moved = first > 0 && row->changes[0].moved;
	if (first == row->nchanges)
		return log_row;
	state = load_timestamps(pass, row, log_row);
	for (int i = first; i < row->nchanges; i++)
	{
		MergeChange change;
		const char *problem = row->rejected ? row->rejected : merge_table_decode(table, &row->changes[i], &change);

		if (problem)
		{
			merge_conflict_reject(table, &row->changes[i], problem);
			continue;
		}

		/*
		 * Written before its server was removed and joined again: timestamps
		 * were not kept for it.
		 */
		change.stale |= change.timestamp.node != entry->node_id;

		/* No write is from the future, whatever the writer's clock says. */
		if (hlc_compare(change.timestamp, entry->timestamp) > 0)
			change.timestamp = (HlcTimestamp)
		{
			entry->timestamp.physical_us, entry->timestamp.logical, change.timestamp.node
		};
		merge_change(&table->rules, &state, &change, merge_conflict_record);
		table->row_has_moved |= change.moved && state.values == NULL;
	}
	store_timestamps(pass, row, &state);
	return state.values;
}

/*
 * The usual case on the writer's own member: the changes are the row's first pending
 * ones, and nothing was merged underneath them. The table shows them already, and
 * the row need not even be locked.
 */
static bool
merge_uncontested_row(RowPass *pass, RowChanges *row)
{
	ItemPointer tids = palloc_array(ItemPointerData, row->nchanges);
	MergeValues log_row;
	MergeValues merged;

	async_scan_range(&pass->pending, row->row_id, row->row_id);
	for (int i = 0; i < row->nchanges; i++)
	{
		if (!async_scan_next(&pass->pending) || !async_scan_isnull(&pass->pending, Anum_change_log_row) ||
			hlc_compare(*DatumGetHlcP(async_scan_value(&pass->pending, Anum_change_timestamp)), row->changes[i].timestamp) != 0 ||
			row->changes[i].schema != pass->table->layout->schema)
			return false;
		tids[i] = pass->pending.slot->tts_tid;
	}
	for (int i = 0; i < row->nchanges; i++)
		simple_heap_delete(pass->pending.heap, &tids[i]);
	(void) merge_table_read_key(pass->table, row->key); /* fails for a former label of an enum */
	log_row = merge_table_read_image(pass->table, row->changes[0].old_image, NULL);
	merged = advance_log_row(pass, row, log_row);
	merge_table_rehearse(pass->table, log_row, merged);
	merge_table_regenerate(pass->table, row->key, log_row, merged);
	return true;
}

/* Advances the log row in a placeholder, and neither locks nor writes the table's row. */
static void
delay_row(RowPass *pass, RowChanges *row)
{
	MergeTable *table = pass->table;
	const AsyncChange *oldest = &row->changes[0];
	StringInfoData image;
	const AsyncChange *first;
	MergeValues log_row;
	MergeValues merged;

	if (row->nchanges == 1 && hlc_compare(oldest->timestamp, oldest->delayed_as) == 0)
		return;					/* its placeholder is up to date */

	/* In this order: a change that commits in between has the log row as its old row. */
	log_row = merge_table_read_row(table, row->key);
	if ((first = first_pending(pass, row)) != NULL)
		log_row = read_log_row(pass, first);
	merged = advance_log_row(pass, row, log_row);
	merge_table_rehearse(table, log_row, merged);
	delete_pending(pass, row);
	pq_begintypsend(&image);
	(void) row_image_write(&image, table->layout, merged, NULL);
	async_placeholder_insert(row->row_id, row->key, oldest->delayed_as, table->row_has_moved,
							 pq_endtypsend(&image));
}

static void
merge_row(RowPass *pass, RowChanges *row)
{
	MergeTable *table = pass->table;
	AsyncChange *first;
	MergeValues log_row;

	/* A value that names an object is rejected if that is gone, and its row must go here too. */
	if (table->entry->node_id == node_id() && table->asynchronous && !table->layout->names_objects && row->rejected == NULL &&
		merge_uncontested_row(pass, row))
		return;
	if (!hlc_is_zero(row->changes[0].delayed_as))
	{
		delay_row(pass, row);
		return;
	}

	/* In this order: once the row is locked, all its changes are visible. */
	pass->locked = merge_table_lock_row(table, row->key);
	first = first_pending(pass, row);
	log_row = first && table->asynchronous ? read_log_row(pass, first) : pass->locked;
	if (log_row != pass->locked && table->layout->names_objects)
		refresh_names(pass, row, log_row);
	pass->shown = advance_log_row(pass, row, log_row);
	if (log_row != pass->locked)
		merge_table_rehearse(table, log_row, pass->shown);

	/* A running statement would miss a row that is deleted, and then brought back by a pending change. */
	if (first && pass->shown == NULL)
	{
		delete_pending(pass, row);
		if (!replay_row(pass, row) && pass->locked != NULL)
			merge_table_write_row(table, merge_table_lock_row(table, row->key), NULL);
		return;
	}
	if (merge_values_equal(&table->rules, pass->locked, pass->shown))
		merge_table_regenerate(table, row->key, log_row, pass->shown);
	else
		write_shown_row(pass);
	if (first)
		delete_pending(pass, row);

	/*
	 * A missing row cannot be locked: a session may have inserted and deleted
	 * it since.
	 */
	if (first || pass->locked == NULL)
		(void) replay_row(pass, row);
}

/*
 * The row cannot even be looked up, or its log row not be stored. If a name has caused that,
 * the table still shows our pending change, unless a replay has found that and cleared its hash.
 */
static void
reject_row(RowPass *pass, RowChanges *row)
{
	const ImageLayout *layout = pass->table->layout;
	const AsyncChange *first = layout->names_objects && pass->table->asynchronous ? first_pending(pass, row) : NULL;

	pass->table->may_differ |= first != NULL && first->schema == layout->schema;

	/* Other members have stored the log row that a placeholder has. */
	pass->table->may_differ |= async_is_placeholder(&row->changes[0]);
	for (int i = first_real_change(row); i < row->nchanges; i++)
		merge_conflict_reject(pass->table, &row->changes[i], row->rejected);
	delete_pending(pass, row);
}

/* ---------- passes over rows ---------- */

static void
run_pass(void *arg)
{
	RowPass    *pass = arg;
	MemoryContext caller = CurrentMemoryContext;
	MemoryContext per_row = AllocSetContextCreate(caller, "merged row", 64 * 1024, 64 * 1024, ALLOCSET_DEFAULT_MAXSIZE);

	pass->pending = async_scan_begin("async_change_row", true, SnapshotSelf);
	pass->timestamps = async_scan_begin("async_row_id", true, SnapshotSelf);
	LockRelation(pass->pending.heap, RowExclusiveLock);
	LockRelation(pass->timestamps.heap, RowExclusiveLock);
	pass->timestamp_indexes = CatalogOpenIndexes(pass->timestamps.heap);
	for (int i = 0; i < pass->nrows; i++)
	{
		MemoryContextSwitchTo(per_row);
		merge_restart_time_limit();
		pass->action(pass, &pass->rows[i]);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(per_row);
	}
	CatalogCloseIndexes(pass->timestamp_indexes);
	async_scan_end(&pass->timestamps);
	async_scan_end(&pass->pending);
}

/* Returns the error message if the data made it fail; nothing has changed then. */
static const char *
try_rows(MergeTable *table, RowAction action, RowChanges *rows, int nrows)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "merge pass", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	int			nconflicts = table->entry ? table->entry->nconflicts : 0;
	RowPass		pass = {table, action, rows, nrows};
	const char *error = merge_try(table, run_pass, &pass);

	MemoryContextSwitchTo(caller);
	if (error && table->entry)
		table->entry->nconflicts = nconflicts;
	error = error ? pstrdup(error) : NULL;
	MemoryContextDelete(context);
	return error;
}

static void
merge_rows(MergeTable *table, RowChanges *rows, int nrows)
{
	if (table->obstacle == NULL && try_rows(table, merge_row, rows, nrows) == NULL)
		return;
	for (RowChanges *row = rows; row < rows + nrows; row++)
	{
		const char *error;

		row->rejected = table->obstacle ? table->obstacle : try_rows(table, merge_row, row, 1);
		if (row->rejected == NULL || (table->obstacle == NULL && try_rows(table, merge_row, row, 1) == NULL))
			continue;
		if ((error = try_rows(table, reject_row, row, 1)) != NULL)
			elog(ERROR, "could not record a rejected change: %s", error);
	}
}

/* ---------- a batch ---------- */

static int
compare_changes(const void *left, const void *right)
{
	const AsyncChange *a = left;
	const AsyncChange *b = right;
	int			order = a->table_id != b->table_id ? (a->table_id < b->table_id ? -1 : 1) : strcmp(a->key, b->key);

	return order != 0 ? order : hlc_compare(a->timestamp, b->timestamp);
}

static bool
mentions(const char *image, const char *word)
{
	foreach_image_column(name, value, image)
		if (value != NULL && strstr(value, word) != NULL)
			return true;
	return false;
}

/*
 * An index that is built in the background gets its name at no place in the log. The merge
 * worker tries again when it is there; other processes cannot wait, and none does for a job that fails.
 */
static void
await_named_indexes(MergeTable *table, const AsyncChange *changes, int count)
{
	foreach_ptr(char, index, internal_sql_column("SELECT index_name FROM quorum.index_job "
												 "WHERE statement ^@ 'CREATE'"))
	{
		int			i = 0;

		while (i < count && !mentions(changes[i].old_image, index) &&
			   !mentions(changes[i].new_image, index))
			i++;
		if (i == count)
			continue;
		if (MyBackendType == B_BG_WORKER && !replication_is_applying() &&
			internal_sql_value("SELECT 1 FROM quorum.index_job WHERE index_name = $1 AND attempts > $2",
							   SQL_TEXT(index), SQL_INT8(INDEX_ATTEMPTS)) == NULL)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("a change names index \"%s\", which is not built yet", index)));
		table->may_differ = true;
	}
}

/* The changes are sorted, and all of one table. Returns false if that is gone. */
static bool
merge_table_changes(MergeEntry *entry, AsyncChange *changes, int count, LOCKMODE lockmode)
{
	uint32		table_id = changes[0].table_id;
	MergeTable *table = merge_table_open(table_id, lockmode);
	RowChanges *rows = palloc_array(RowChanges, count);
	int			nrows = 0;

	if (table == NULL)
		return false;
	for (int i = 0; i < count; i++)
	{
		changes[i].key = merge_table_own_key(table, changes[i].key);
		if (i == 0 || strcmp(changes[i].key, changes[i - 1].key) != 0)
			rows[nrows++] = (RowChanges)
		{
			async_row_id(table_id, changes[i].key), changes[i].key, &changes[i]
		};
		rows[nrows - 1].nchanges++;
	}
	table->entry = entry;
	if (table->layout->names_objects)
		await_named_indexes(table, changes, count);
	merge_rows(table, rows, nrows);
	if (table->has_evaluated && table->asynchronous && entry->node_id != 0 &&
		async_is_overtaken(entry->index))
		table->may_differ |= async_catalog_use(table->rel) != USES_NO_CATALOG;
	merge_table_close(table);
	return true;
}

/* Commands, and changes of a table that is gone, are left to SQL. */
static void
merge_other_changes(const AsyncChange *changes, int count, Oid hlc_type)
{
	for (const AsyncChange *change = changes; change < changes + count; change++)
		if (!async_is_placeholder(change))	/* the next merge deletes a placeholder */
			(void) internal_sql_value("SELECT quorum._async_run_command($1, $2::jsonb)",
									  SQL_ARG(hlc_type, HlcPGetDatum(&change->timestamp)),
									  SQL_TEXT(change->table_id == 0 ? change->key : "{}"));
}

/* Leaves out what another copy of its author has sent before. Returns how many changes remain. */
static int
drop_repeated(AsyncChange *changes, int count, uint32 sender, Oid hlc_type)
{
	int			kept = 0;

	for (int i = 0; i < count; i++)
	{
		if (changes[i].timestamp.node == sender ||
			internal_sql_value("INSERT INTO quorum._async_adopted VALUES ($1) ON CONFLICT DO NOTHING RETURNING 1",
							   SQL_ARG(hlc_type, HlcPGetDatum(&changes[i].timestamp))) != NULL)
			changes[kept++] = changes[i];
	}
	return kept;
}

/*
 * _async_merge_batch(entry, timestamp, node_id, changes, lock_tables) - returns the
 * number of conflicts, or NULL if the batch had no rows. An empty batch of node 0
 * only writes the delayed rows that are free.
 */
Datum
quorum_async_merge_batch(PG_FUNCTION_ARGS)
{
	MergeEntry	entry = {PG_GETARG_INT64(0), *PG_GETARG_HLC_P(1), (uint32) PG_GETARG_INT64(2)};
	const TimestampTz transaction_start = GetCurrentTransactionStartTimestamp();
	const TimestampTz statement_start = GetCurrentStatementStartTimestamp();
	const LOCKMODE lockmode = PG_GETARG_BOOL(4) ? ExclusiveLock : RowExclusiveLock;
	volatile bool has_rows = false;
	int			count;
	AsyncChange *volatile changes = async_changes_parse(PG_GETARG_DATUM(3), &count);

	/* Other members have merged a batch of 1.1 or earlier with its repeated changes. */
	if (!entry_predates(PGQ_V1_2))
		count = drop_repeated(changes, count, entry.node_id, get_fn_expr_argtype(fcinfo->flinfo, 1));
	for (int i = 0; i < count && !has_rows; i++)
		has_rows = changes[i].table_id != 0;
	changes = merge_delay_add_placeholders(changes, &count);
	qsort(changes, count, sizeof(AsyncChange), compare_changes);
	merge_delay_choose(changes, count, entry.index, lockmode);

	/*
	 * now() in a CHECK constraint or a default must be the same on all
	 * members.
	 */
	start_time_set(entry.timestamp.physical_us, entry.timestamp.physical_us);
	PG_TRY();
	{
		for (int first = 0, end = 0; first < count; first = end)
		{
			while (end < count && changes[end].table_id == changes[first].table_id)
				end++;
			if (changes[first].table_id == 0 ||
				!merge_table_changes(&entry, changes + first, end - first, lockmode))
				merge_other_changes(changes + first, end - first, get_fn_expr_argtype(fcinfo->flinfo, 1));
		}
	}
	PG_FINALLY();
	{
		start_time_set(transaction_start, statement_start);
	}
	PG_END_TRY();
	if (!has_rows)
		PG_RETURN_NULL();
	PG_RETURN_INT32(entry.nconflicts);
}

/* _async_last_written(changes) - the highest timestamp in a batch */
Datum
quorum_async_last_written(PG_FUNCTION_ARGS)
{
	HlcTimestamp *last = palloc0_object(HlcTimestamp);
	int			count;
	AsyncChange *changes = async_changes_parse(PG_GETARG_DATUM(0), &count);

	for (int i = 0; i < count; i++)
		if (hlc_compare(changes[i].timestamp, *last) > 0)
			*last = changes[i].timestamp;
	PG_RETURN_DATUM(HlcPGetDatum(last));
}

/* ---------- around schema changes and table sync ---------- */

/* The rows of a table that have pending changes. */
static RowChanges *
pending_rows(uint32 table_id, int *nrows)
{
	MemoryContext caller = CurrentMemoryContext;
	MemoryContext scratch = AllocSetContextCreate(caller, "pending change", ALLOCSET_DEFAULT_SIZES);
	Size		room = 64;
	RowChanges *rows = palloc_array(RowChanges, room);

	*nrows = 0;
	foreach_async_row(scan, async_scan_table("async_change_row", table_id, SnapshotSelf))
	{
		int64		row_id = DatumGetInt64(async_scan_value(scan, Anum_change_row_id));
		bool		known = false;
		const char *key;
		int			count;

		MemoryContextReset(scratch);
		MemoryContextSwitchTo(scratch);
		key = async_changes_parse(async_scan_value(scan, Anum_change_data), &count)->key;
		MemoryContextSwitchTo(caller);
		for (int i = *nrows - 1; i >= 0 && rows[i].row_id == row_id; i--)
			known |= strcmp(rows[i].key, key) == 0;
		if (*nrows == room)
			rows = repalloc_huge(rows, (room *= 2) * sizeof(RowChanges));
		if (!known)
			rows[(*nrows)++] = (RowChanges)
		{
			row_id, pstrdup(key)
		};
	}
	return rows;
}

/*
 * The schema's hash in a change knows constraints by their names at most: their text is not
 * the same on all members. So the writer tells the others what has ceased to fit.
 */
static void
mark_forbidden_changes(MergeTable *table)
{
	MemoryContext caller = CurrentMemoryContext;
	MemoryContext scratch = AllocSetContextCreate(caller, "pending change", ALLOCSET_DEFAULT_SIZES);

	foreach_async_row(scan, async_scan_table("async_change_row", table->table_id, SnapshotSelf))
	{
		const Datum data = async_scan_value(scan, Anum_change_data);
		int			count;

		MemoryContextSwitchTo(scratch);
		if (merge_table_forbids(table, async_changes_parse(data, &count)))
			async_change_mark(scan);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(scratch);
	}
	MemoryContextDelete(scratch);
	CommandCounterIncrement();
}

/* A row whose key does not fit the table any more is not shown; its changes will be rejected. */
static void
for_pending_rows(uint32 table_id, RowAction action)
{
	MergeTable *table = merge_table_open(table_id, ExclusiveLock);
	RowChanges *rows;
	int			nrows;

	if (table == NULL)
		return;
	if (action == lock_and_replay_row)
		mark_forbidden_changes(table);
	rows = pending_rows(table_id, &nrows);
	if (table->asynchronous && table->obstacle == NULL && try_rows(table, action, rows, nrows) != NULL)
		for (int i = 0; i < nrows; i++)
			(void) try_rows(table, action, &rows[i], 1);
	merge_table_close(table);
}

/* _async_rewind(table_id) - the table shows the log rows; _async_replay() must follow */
Datum
quorum_async_rewind(PG_FUNCTION_ARGS)
{
	for_pending_rows(PG_GETARG_INT32(0), rewind_row);
	PG_RETURN_VOID();
}

/* _async_replay(table_id) - what the table shows are the log rows; pending changes go on top */
Datum
quorum_async_replay(PG_FUNCTION_ARGS)
{
	for_pending_rows(PG_GETARG_INT32(0), lock_and_replay_row);
	PG_RETURN_VOID();
}
