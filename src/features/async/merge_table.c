/*-------------------------------------------------------------------------
 *
 * merge_table.c
 *		Reads, checks and writes the rows of an asynchronous table for the
 *		merge.
 *
 * A row that some member has stored under the current schema is copied without
 * evaluating constraints again. Only two kinds of rows are validated: those
 * that a merge has produced, and those written before a schema change. Every
 * member validates the same rows, under the same schema and settings.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/pg_type.h"
#include "executor/nodeModifyTable.h"
#include "executor/spi.h"
#include "optimizer/optimizer.h"
#include "rewrite/rewriteHandler.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "features/async/async_change.h"
#include "node/clock/hlc_type.h"
#include "rows/internal_entry.h"
#include "rows/packed_value.h"
#include "rows/tables.h"
#include "rows/store/apply.h"
#include "compat.h"
#include "lib/backend_util.h"
#include "lib/code_limit.h"
#include "lib/subxact.h"
#include "features/async/merge_table.h"
#include "features/async/row_code.h"
#include "ddl/ddl.h"
#include "rows/tally.h"
#include "node/version.h"

/* Arguments and results of functions that run under merge_try(). Each uses those that it needs. */
typedef struct TableCall
{
	MergeTable *table;
	MergeValues values;
	const char *key;
	const List *code;
	const AsyncChange *from;
	MergeChange *to;
	TransactionId locker;
} TableCall;

typedef struct Evaluation
{
	void		(*function) (void *arg);
	void	   *arg;
} Evaluation;

/*
 * Other members may have been faster, and have the row. Going on is safe only
 * once the log says that this member may differ; without a quorum we throw, and
 * the batch is merged again later. A process that applies an entry cannot wait for another.
 */
static void
mark_as_different(const MergeTable *table)
{
	const char *mark = log_command(LOG_MARK, UINT64_FORMAT ", '{}', '{}', '{%u}', '{%u}', ARRAY[%s], ARRAY['{true}']",
								   node_applied_index(), table->table_id, node_id(), quote_literal_cstr(quorum_node_name));

	if (replication_is_applying())
		logentry_send_certified(mark, 0, PG_INT64_MAX);
	else
		(void) logentry_submit(mark);
}

void
merge_restart_time_limit(void)
{
	/* Sessions, and the apply worker's schema statements, have their own limits. */
	if (MyBackendType == B_BG_WORKER && !replication_is_applying())
		code_limit_set(quorum_max_evaluation_time_ms);
}

const char *
merge_try(MergeTable *table, void (*function) (void *arg), void *arg)
{
	ErrorData  *edata;

	merge_restart_time_limit();
	edata = subxact_try(function, arg);
	if (edata == NULL)
		return NULL;
	if (table->constraints != NULL)
		MemoryContextDelete(table->constraints_estate->es_query_cxt);
	table->constraints = NULL;
	if (!replication_is_applying() && code_limit_was_reached())
		mark_as_different(table);

	/*
	 * The primary key is the only unique index, and the row was not there
	 * when we looked.
	 */
	if (edata->sqlerrcode == ERRCODE_UNIQUE_VIOLATION)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not merge a change due to a concurrent insert")));
	return edata->message;
}

static void
run_evaluation(void *arg)
{
	const Evaluation *evaluation = arg;

	code_limit_run(evaluation->function, evaluation->arg, false);
}

/*
 * For a function that only evaluates the table's types and expressions. Much code in C reports
 * bad data as an internal error, which would otherwise have the batch tried again forever.
 */
static const char *
try_evaluation(MergeTable *table, void (*function) (void *arg), void *arg)
{
	Evaluation	evaluation = {function, arg};

	table->has_evaluated = true;
	return merge_try(table, run_evaluation, &evaluation);
}

/* ---------- from text to tuples ---------- */

int
merge_table_column(const MergeTable *table, const char *name, int guess)
{
	int			n = table->layout->ncolumns;

	for (int i = guess; i < guess + n; i++)
		if (strcmp(table->layout->columns[i % n].name, name) == 0)
			return i % n;
	for (int i = 0; i < n; i++)
		if (list_member_cstring(table->columns[i].former_names, name))
			return i;
	return -1;
}

MergeValues
merge_table_read_image(const MergeTable *table, const char *image, MergeValues others)
{
	MergeValues values;
	int			column = -1;

	if (*image == '\0')
		return NULL;
	values = palloc0_array(const char *, table->layout->ncolumns);
	if (others)
		memcpy(values, others, table->layout->ncolumns * sizeof(char *));
	foreach_image_column(name, value, image)
		if ((column = merge_table_column(table, name, column + 1)) >= 0)
			values[column] = value;
	return values;
}

/* A type may fail to read its own text with an internal error, which would have the batch tried again forever. */
Datum
merge_table_input(MergeTable *table, int i, const char *str)
{
	MergeColumn *column = &table->columns[i];
	volatile Datum value = 0;

	PG_TRY();
	{
		value = value_from_text(column->type, &column->input, unconstify(char *, str), column->ioparam, column->typmod);
	}
	PG_CATCH();
	{
		if (geterrcode() == ERRCODE_INTERNAL_ERROR)
			errcode(ERRCODE_INVALID_TEXT_REPRESENTATION);
		PG_RE_THROW();
	}
	PG_END_TRY();
	return value;
}

/* Fills new_slot. Values that the locked row has already keep their TOAST pointers. */
static TupleTableSlot *
form_row(MergeTable *table, MergeValues values, MergeValues locked)
{
	TupleTableSlot *slot = ExecStoreAllNullTuple(table->new_slot);

	ResetPerTupleExprContext(table->estate);
	for (int i = 0; i < table->layout->ncolumns; i++)
	{
		int			at = table->layout->columns[i].attnum - 1;

		if (values[i] == NULL)
			continue;
		slot->tts_isnull[at] = false;
		if (locked && locked[i] && strcmp(locked[i], values[i]) == 0)
			slot->tts_values[at] = table->old_slot->tts_values[at];
		else
			slot->tts_values[at] = merge_table_input(table, i, values[i]);
	}
	return slot;
}

/*
 * Fills in the generated columns of new_slot. PostgreSQL prepares them and the constraints at their
 * first use, and an error leaves that half done. So merge_try() then discards their state.
 */
static void
compute_row(MergeTable *table, bool check_constraints)
{
	TupleConstr *constr = RelationGetDescr(table->rel)->constr;

	if (constr == NULL)
		return;
	if (table->constraints == NULL)
	{
		MemoryContext old = MemoryContextSwitchTo(table->estate->es_query_cxt);

		table->constraints_estate = CreateExecutorState();
		MemoryContextSwitchTo(table->constraints_estate->es_query_cxt);
		table->constraints = makeNode(ResultRelInfo);
		InitResultRelInfo(table->constraints, table->rel, 0, NULL, 0);
		MemoryContextSwitchTo(old);
	}
	ResetPerTupleExprContext(table->constraints_estate);
	if (constr->has_generated_stored)
		ExecComputeStoredGenerated(table->constraints, table->constraints_estate, table->new_slot, CMD_INSERT);
	if (check_constraints)
		ExecConstraints(table->constraints, table->new_slot, table->constraints_estate);
}

static void
run_row_code(void *arg)
{
	const TableCall *evaluation = arg;

	compute_row(evaluation->table, false);
	row_code_run(evaluation->code, evaluation->table->estate, evaluation->table->new_slot);
}

/* Completes new_slot. Index expressions are tried here, so that their errors count as the row's. */
static void
complete_row(MergeTable *table, const List *code)
{
	TableCall	evaluation = {table,.code = code};

	if (table->layout->code != NIL)
		code_limit_run(run_row_code, &evaluation, false);
}

/* ---------- validation ---------- */

/* Returns the values as the table would store them. ERROR if it would not. */
static MergeValues
check_values(MergeTable *table, MergeValues values)
{
	TupleTableSlot *slot = form_row(table, values, NULL);

	for (int i = 0; i < table->layout->ncolumns; i++)
	{
		MergeColumn *column = &table->columns[i];

		if (column->type != column->att->atttypid)
			domain_check(slot->tts_values[column->att->attnum - 1], values[i] == NULL, column->att->atttypid,
						 &column->domain_cache, table->estate->es_query_cxt);
	}
	compute_row(table, true);
	return row_image_values(table->layout, slot);
}

static void
run_row_check(void *arg)
{
	TableCall  *check = arg;

	check->values = check_values(check->table, check->values);
}

static MergeValues
validate_merged_row(void *table, MergeValues values)
{
	TableCall	check = {table,.values = values};

	return try_evaluation(table, run_row_check, &check) == NULL ? check.values : NULL;
}

/* A batch of 1.1 or earlier must get the defaults that it has got on the other members. */
static bool
default_differs(Expr *expr)
{
	if (entry_predates(PGQ_V1_2))
		return contain_volatile_functions((Node *) expr);
	return ddl_expr_differs((Node *) expr);
}

/*
 * Defaults of the columns that were added after the image was made. One that
 * could differ between members gives NULL.
 */
static MergeValues
missing_values(MergeTable *table, const char *image)
{
	TupleTableSlot *slot = ExecStoreAllNullTuple(table->new_slot);
	Bitmapset  *present = NULL;
	int			column = -1;

	foreach_image_column(name, value, image)
		if ((column = merge_table_column(table, name, column + 1)) >= 0)
			present = bms_add_member(present, column);
	for (int i = 0; i < table->layout->ncolumns; i++)
	{
		int			at = table->layout->columns[i].attnum - 1;
		Expr	   *expr = bms_is_member(i, present) ? NULL : (Expr *) build_column_default(table->rel, at + 1);

		if (expr && !default_differs(expr))
			slot->tts_values[at] = ExecEvalExpr(ExecInitExpr(expression_planner(expr), NULL),
												GetPerTupleExprContext(table->estate), &slot->tts_isnull[at]);
	}
	return row_image_values(table->layout, slot);
}

static void
read_change(MergeTable *table, const AsyncChange *from, MergeChange *to, MergeValues missing)
{
	to->old_values = merge_table_read_image(table, from->old_image, missing);
	to->new_values = merge_table_read_image(table, from->new_image, to->old_values ? to->old_values : missing);
}

static const char *
rename_in_image(const MergeTable *table, const char *image, const List *written_names)
{
	StringInfo	renamed = makeStringInfo();

	foreach_image_column(name, value, image)
	{
		foreach_ptr(char, written, written_names)
		{
			if (strcmp(written, name) != 0)
				continue;
			name = table->layout->columns[foreach_current_index(written)].name;
			break;
		}
		row_image_append(renamed, name, value);
	}
	return renamed->data;
}

/*
 * A renamed column's former name may be that of another one by now. But columns keep their
 * order, and new ones come last. So if a whole image fits the first columns, that decides.
 */
static void
follow_renames(const MergeTable *table, AsyncChange *change)
{
	const char *image = *change->old_image ? change->old_image : change->new_image;
	List	   *written_names = NIL;

	foreach_image_column(name, value, image)
	{
		int			next = list_length(written_names);

		if (merge_table_column(table, name, next) < 0)
			continue;
		if (next == table->layout->ncolumns ||
			(strcmp(table->layout->columns[next].name, name) != 0 && !list_member_cstring(table->columns[next].former_names, name)))
			return;
		written_names = lappend(written_names, unconstify(char *, name));
	}
	change->old_image = rename_in_image(table, change->old_image, written_names);
	change->new_image = rename_in_image(table, change->new_image, written_names);
}

static void
convert_change(void *arg)
{
	TableCall  *conversion = arg;
	MergeTable *table = conversion->table;
	AsyncChange renamed = *conversion->from;
	const AsyncChange *from = &renamed;
	MergeChange *to = conversion->to;

	/* Other members have merged a batch of 1.1 or earlier without following renames. */
	if (from->schema != table->layout->schema && !entry_predates(PGQ_V1_2))
		follow_renames(table, &renamed);
	read_change(table, from, to, missing_values(table, *from->old_image ? from->old_image : from->new_image));
	if (to->old_values)
		to->old_values = row_image_values(table->layout, form_row(table, to->old_values, NULL));
	if (to->new_values)
		to->new_values = check_values(table, to->new_values);
	if (strcmp(from->key, row_image_key(table->layout, to->new_values ? to->new_values : to->old_values)) != 0)
		ereport(ERROR, (errcode(ERRCODE_DATATYPE_MISMATCH), errmsg("the primary key has changed")));
}

const char *
merge_table_decode(MergeTable *table, const AsyncChange *from, MergeChange *to)
{
	to->timestamp = from->timestamp;
	to->moved = from->moved;
	/* Synchronous writes leave no timestamps. */
	to->stale = !table->asynchronous || hlc_compare(from->timestamp, table->since) < 0;
	if (from->schema != table->layout->schema || table->layout->names_objects)
	{
		TableCall	conversion = {table,.from = from,.to = to};

		return try_evaluation(table, convert_change, &conversion);
	}
	read_change(table, from, to, NULL);
	return NULL;
}

static void
run_row_input(void *arg)
{
	TableCall  *check = arg;

	(void) form_row(check->table, check->values, NULL);
}

bool
merge_table_forbids(MergeTable *table, const AsyncChange *change)
{
	MergeChange read;
	TableCall	old_row = {table};

	if (change->schema != table->layout->schema)
		return false;
	if (table->layout->names_objects)
		return merge_table_decode(table, change, &read) != NULL;
	read_change(table, change, &read, NULL);
	if (read.new_values == NULL || validate_merged_row(table, read.new_values) != NULL)
		return false;

	/* An old row with a former label of an enum differs from the log row. So the merged row is validated. */
	old_row.values = read.old_values;
	return read.old_values == NULL || try_evaluation(table, run_row_input, &old_row) == NULL;
}

static void
convert_key(void *arg)
{
	TableCall  *conversion = arg;
	MergeTable *table = conversion->table;
	const char *rest = conversion->key;
	MergeValues values = palloc0_array(const char *, table->layout->ncolumns);

	for (int k = 0; k < table->layout->nkeys; k++)
		if ((values[table->layout->keys[k]] = row_image_next_key_value(&rest)) == NULL)
			return;
	if (*rest == '\0')
		conversion->key = row_image_key(table->layout, row_image_values(table->layout, form_row(table, values, NULL)));
}

const char *
merge_table_own_key(MergeTable *table, const char *key)
{
	TableCall	conversion = {table,.key = key};

	if (table->layout->names_objects && merge_try(table, convert_key, &conversion) == NULL)
		return conversion.key;
	return key;
}

/* ---------- the heap ---------- */

/* A dirty snapshot could miss a row that is being updated, so this uses MVCC. keep: in old_slot. */
static bool
find_row(MergeTable *table, ItemPointer tid, bool keep)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	IndexScanDesc scan = compat_index_beginscan(table->rel, table->primary_key, snapshot, table->layout->nkeys);
	bool		found;

	index_rescan(scan, table->scan_keys, table->layout->nkeys, NULL, 0);
	found = index_getnext_slot(scan, ForwardScanDirection, table->old_slot);
	*tid = table->old_slot->tts_tid;
	if (found && keep)
		ExecMaterializeSlot(table->old_slot);
	else
		ExecClearTuple(table->old_slot);
	index_endscan(scan);
	UnregisterSnapshot(snapshot);
	return found;
}

bool
merge_table_read_key(MergeTable *table, const char *key)
{
	for (int k = 0; k < table->layout->nkeys; k++)
	{
		char	   *value = row_image_next_key_value(&key);

		if (value == NULL)
			return false;
		table->scan_keys[k].sk_argument = merge_table_input(table, table->layout->keys[k], value);
	}
	return true;
}

MergeValues
merge_table_lock_row(MergeTable *table, const char *key)
{
	ItemPointerData tid;

	if (!merge_table_read_key(table, key))
		return NULL;
	while (find_row(table, &tid, false))
	{
		TM_FailureData failure;
		TM_Result	result = table_tuple_lock(table->rel, &tid, GetActiveSnapshot(), table->old_slot,
											  GetCurrentCommandId(false), LockTupleNoKeyExclusive, LockWaitBlock,
											  TUPLE_LOCK_FLAG_FIND_LAST_VERSION, &failure);
		MergeValues values;

		if (result == TM_Deleted)
			continue;
		if (result != TM_Ok)
			elog(ERROR, "unexpected table_tuple_lock status: %u", result);
		ExecMaterializeSlot(table->old_slot);
		table->old_slot->tts_tid = tid;
		values = row_image_values(table->layout, table->old_slot);
		if (strcmp(key, row_image_key(table->layout, values)) == 0)
			return values;
		if (!failure.traversed)
			break;				/* from before the primary key was changed */
	}
	return NULL;
}

MergeValues
merge_table_read_row(MergeTable *table, const char *key)
{
	ItemPointerData tid;
	MergeValues values;

	if (!merge_table_read_key(table, key) || !find_row(table, &tid, true))
		return NULL;
	values = row_image_values(table->layout, table->old_slot);
	return strcmp(key, row_image_key(table->layout, values)) == 0 ? values : NULL;
}

/* A dirty snapshot also finds a row that is being inserted. Several lockers count as an old one. */
static void
find_locker(void *arg)
{
	TableCall  *search = arg;
	MergeTable *table = search->table;
	TupleTableSlot *slot;
	SnapshotData dirty;
	IndexScanDesc scan;

	if (!merge_table_read_key(table, search->key))
		return;
	InitDirtySnapshot(dirty);
	slot = table_slot_create(table->rel, NULL);
	scan = compat_index_beginscan(table->rel, table->primary_key, &dirty, table->layout->nkeys);
	index_rescan(scan, table->scan_keys, table->layout->nkeys, NULL, 0);
	if (index_getnext_slot(scan, ForwardScanDirection, slot) && TTS_IS_BUFFERTUPLE(slot))
	{
		const Buffer buffer = ((BufferHeapTupleTableSlot *) slot)->buffer;
		HeapTuple	tuple = ExecFetchSlotHeapTuple(slot, false, NULL);

		LockBuffer(buffer, BUFFER_LOCK_SHARE);
		if (HeapTupleSatisfiesUpdate(tuple, GetCurrentCommandId(false), buffer) != TM_BeingModified)
			search->locker = dirty.xmin;
		else if ((tuple->t_data->t_infomask & HEAP_XMAX_IS_MULTI) != 0)
			search->locker = FrozenTransactionId;
		else
			search->locker = HeapTupleHeaderGetRawXmax(tuple->t_data);
		LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
	}
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
}

bool
merge_table_row_is_locked(MergeTable *table, const char *key, TransactionId before)
{
	TableCall	search = {table,.key = key,.locker = InvalidTransactionId};

	/* A key that does not fit the table is rejected by the merge. */
	(void) merge_try(table, find_locker, &search);
	return TransactionIdIsValid(search.locker) && TransactionIdPrecedes(search.locker, before);
}

/*
 * No update chain leads to a row's new key. So it is marked as if it had moved to another
 * partition: a running statement gets 40001, instead of taking it for deleted.
 */
static void
delete_row(MergeTable *table)
{
	TM_FailureData failure;

	tally_add_command(tally_row(RelationGetRelid(table->rel), true, false), GetCurrentCommandId(true));
	if (table_tuple_delete(table->rel, &table->old_slot->tts_tid, GetCurrentCommandId(true), GetActiveSnapshot(),
						   InvalidSnapshot, true, &failure, table->row_has_moved) != TM_Ok)
		elog(ERROR, "locked row was concurrently updated");
}

/* A row that takes the key of a moved one must not become its next version. */
static void
store_row(MergeTable *table, MergeValues locked, MergeValues values)
{
	const bool	is_update = locked != NULL && values != NULL && !table->row_has_moved;
	bool		indexes = true;
	bool		only_summarizing = false;

	if (locked != NULL && !is_update)
		delete_row(table);
	if (values == NULL)
		return;
	tally_add_command(tally_row(RelationGetRelid(table->rel), is_update, true), GetCurrentCommandId(true));
	(void) form_row(table, values, locked);
	complete_row(table, row_code_affected(table->layout, locked, values));
	if (!is_update)
		simple_table_tuple_insert(table->rel, table->new_slot);
	else if (compat_table_tuple_update(table->rel, table->old_slot, table->new_slot, GetCurrentCommandId(true),
									   GetActiveSnapshot(), &indexes, &only_summarizing) != TM_Ok)
		elog(ERROR, "locked row was concurrently updated");
	if (indexes && table->index_error)
		ereport(ERROR, (errcode(ERRCODE_EXTERNAL_ROUTINE_EXCEPTION), errmsg_internal("%s", table->index_error)));
	if (indexes)
		(void) compat_insert_index_tuples(table->target, table->new_slot, table->estate, only_summarizing);
}

void
merge_table_write_row(MergeTable *table, MergeValues locked, MergeValues values)
{
	if (!merge_values_equal(&table->rules, locked, values))
		store_row(table, locked, values);
}

/* Has old_slot these values, but other generated columns than they give now? */
static bool
has_stale_columns(MergeTable *table, MergeValues values)
{
	TupleDesc	desc = table->new_slot->tts_tupleDescriptor;

	if (!merge_values_equal(&table->rules, row_image_values(table->layout, table->old_slot), values))
		return false;
	(void) form_row(table, values, values);
	complete_row(table, NIL);
	for (int i = 0; i < desc->natts; i++)
	{
		const FormData_pg_attribute *att = TupleDescAttr(desc, i);
		const bool	isnull = table->new_slot->tts_isnull[i];

		if (att->attgenerated == ATTRIBUTE_GENERATED_STORED &&
			(isnull != table->old_slot->tts_isnull[i] ||
			 (!isnull && !datum_image_eq(table->new_slot->tts_values[i], table->old_slot->tts_values[i], att->attbyval, att->attlen))))
			return true;
	}
	return false;
}

/*
 * A function may have been replaced since the writer has computed them. That is rare, so
 * the row is locked only then. One that has changed again is looked at with that change.
 */
void
merge_table_regenerate(MergeTable *table, const char *key, MergeValues log_row, MergeValues values)
{
	const TupleConstr *constr = RelationGetDescr(table->rel)->constr;
	ItemPointerData tid;

	if (constr == NULL || !constr->has_generated_stored || values == NULL || merge_values_equal(&table->rules, log_row, values))
		return;
	if (merge_table_read_key(table, key) && find_row(table, &tid, true) && has_stale_columns(table, values) &&
		merge_values_equal(&table->rules, merge_table_lock_row(table, key), values))
		store_row(table, values, values);
}

void
merge_table_rehearse(MergeTable *table, MergeValues log_row, MergeValues values)
{
	const List *code;

	if (values == NULL || merge_values_equal(&table->rules, log_row, values))
		return;
	if ((code = row_code_affected(table->layout, log_row, values)) != NIL)
	{
		(void) form_row(table, values, NULL);
		complete_row(table, code);
		return;
	}
	for (int i = 0; i < table->layout->ncolumns; i++)
		if (values[i] != NULL && (log_row == NULL || !row_image_same_value(log_row[i], values[i])))
			(void) merge_table_input(table, i, values[i]);
}

/* ---------- opening ---------- */

static void
describe_columns(MergeTable *table)
{
	table->layout = row_image_layout(table->rel);
	row_code_for_merge(table->layout, table->rel);
	table->columns = palloc0_array(MergeColumn, table->layout->ncolumns);
	for (int i = 0; i < table->layout->ncolumns; i++)
	{
		MergeColumn *column = &table->columns[i];
		Oid			input;

		column->att = TupleDescAttr(table->new_slot->tts_tupleDescriptor, table->layout->columns[i].attnum - 1);
		column->typmod = column->att->atttypmod;
		column->type = getBaseTypeAndTypmod(column->att->atttypid, &column->typmod);
		getTypeInputInfo(column->type, &input, &column->ioparam);
		fmgr_info(input, &column->input);
		table->has_evaluated |= column->type >= FirstNormalObjectId && !type_is_enum(column->type);	/* it may contain a domain */
	}
	table->rules.ncolumns = table->layout->ncolumns;
	table->rules.methods = palloc0_array(MergeMethod, table->layout->ncolumns);
	table->rules.arg = table;
	table->rules.validate = validate_merged_row;
	merge_types_install(&table->rules);
}

static void
read_options(MergeTable *table)
{
	MemoryContext context = CurrentMemoryContext;
	Oid			type = INT4OID;
	Datum		id = Int32GetDatum(table->table_id);
	SavedRole	saved;
	bool		isnull;

	internal_sql_begin(&saved);
	internal_sql_run("SELECT since::quorum.hlc, merge_function, CASE WHEN NOT asynchronous THEN "
					 "(SELECT problem FROM quorum._async_obstacle(relid) LIMIT 1) END "
					 "FROM quorum.async_table JOIN quorum.replicated_table USING (table_id) WHERE table_id = $1",
					 1, &type, &id, NULL, SPI_OK_SELECT);
	if (SPI_processed != 1)
		elog(ERROR, "table %u has never been asynchronous", table->table_id);
	MemoryContextSwitchTo(context);
	table->since = *DatumGetHlcP(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull));
	table->has_function = internal_sql_text(0, 2) != NULL;
	table->obstacle = internal_sql_text(0, 3);

	internal_sql_run("SELECT column_name, method, former FROM quorum.async_column "
					 "LEFT JOIN unnest(former_names) former ON true WHERE table_id = $1",
					 1, &type, &id, NULL, SPI_OK_SELECT);
	MemoryContextSwitchTo(context);
	for (int i = 0; i < table->layout->ncolumns; i++)
		table->rules.methods[i] = merge_type_method(table->columns[i].att->atttypid, NULL);
	for (uint64 row = 0; row < SPI_processed; row++)
	{
		int			i = merge_table_column(table, internal_sql_text(row, 1), 0);

		if (i < 0)
			continue;
		table->rules.methods[i] = merge_type_method(table->columns[i].att->atttypid, internal_sql_text(row, 2));
		if (internal_sql_text(row, 3))
			table->columns[i].former_names = lappend(table->columns[i].former_names, internal_sql_text(row, 3));
	}
	internal_sql_end(&saved);
}

static void
open_primary_key(MergeTable *table)
{
	Relation	index = index_open(compat_primary_key_index(table->rel), RowExclusiveLock);

	for (int k = 0; k < table->layout->nkeys; k++)
	{
		Oid			equal = get_opfamily_member(index->rd_opfamily[k], index->rd_opcintype[k], index->rd_opcintype[k],
												BTEqualStrategyNumber);

		ScanKeyInit(&table->scan_keys[k], k + 1, BTEqualStrategyNumber, get_opcode(equal), (Datum) 0);
		table->scan_keys[k].sk_collation = index->rd_indcollation[k];
	}
	table->primary_key = index;
}

/* Opening an index calls those of its functions whose arguments are constant. The relcache keeps the results. */
static void
try_indexes(void *rel)
{
	ResultRelInfo *target = makeNode(ResultRelInfo);

	InitResultRelInfo(target, rel, 0, NULL, 0);
	ExecOpenIndices(target, false);
	ExecCloseIndices(target);
}

MergeTable *
merge_table_open(uint32 table_id, LOCKMODE lockmode)
{
	Oid			relid = tables_oid_of(table_id);
	MergeTable *table = palloc0_object(MergeTable);
	TupleDesc	desc;

	if (!OidIsValid(relid) || (table->rel = try_table_open(relid, lockmode)) == NULL)
		return NULL;
	table->table_id = table_id;
	table->asynchronous = tables_is_asynchronous(table->rel);
	desc = CreateTupleDescCopyConstr(RelationGetDescr(table->rel));
	table->old_slot = MakeSingleTupleTableSlot(desc, table_slot_callbacks(table->rel));
	table->new_slot = MakeSingleTupleTableSlot(desc, &TTSOpsVirtual);
	describe_columns(table);
	read_options(table);
	if (table->layout->nkeys == 0)
		table->obstacle = "it has no primary key";

	user_code_begin(&table->caller, table->rel->rd_rel->relowner);
	row_image_fix_settings();
	table->estate = CreateExecutorState();
	table->target = makeNode(ResultRelInfo);
	InitResultRelInfo(table->target, table->rel, 0, NULL, 0);
	if (table->layout->code != NIL)
		table->index_error = try_evaluation(table, try_indexes, table->rel);
	if (table->index_error == NULL)
		ExecOpenIndices(table->target, false);
	if (table->obstacle == NULL)
		open_primary_key(table);
	return table;
}

void
merge_table_close(MergeTable *table)
{
	if (table->primary_key)
		index_close(table->primary_key, NoLock);
	ExecCloseIndices(table->target);
	ExecDropSingleTupleTableSlot(table->old_slot);
	ExecDropSingleTupleTableSlot(table->new_slot);
	if (table->constraints != NULL)
		FreeExecutorState(table->constraints_estate);
	FreeExecutorState(table->estate);
	user_code_end(&table->caller);
	if (table->may_differ)
		mark_as_different(table);
	table_close(table->rel, NoLock);
	CommandCounterIncrement();
}
