/*-------------------------------------------------------------------------
 *
 * kept_rows.c
 *		Keeping the rows that a repair removes or changes, so that it can be undone.
 *
 * Before a table is replaced, we hash its rows and the source's, and store those that only this
 * member has (27_kept_rows.sql). If they do not fit, the repair goes on only where it is certain
 * that they may be lost. README.md says when that is.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "funcapi.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "copy/kept_rows.h"
#include "copy/tablesync_internal.h"
#include "lib/subxact.h"
#include "node/version.h"

PG_FUNCTION_INFO_V1(quorum_readable_rows);
PG_FUNCTION_INFO_V1(quorum_source_row_hashes);

#define MAX_LOSSES_LEN	200		/* the server log has the rest */

/* The call of quorum._keep_rows() that is running. */
typedef struct Keeping
{
	const TablesyncSource *source;
	char	  **here;			/* a row of quorum._begin_keeping() */
	const TablesyncUnit *unit;	/* NULL if the source lacks the table */
	const char *lost;
} Keeping;

static Keeping keeping;

/* Returns the function's error if damaged data or files can cause that, and throws any other. */
static ErrorData *
damage_met_by(void (*function) (void *arg), void *arg)
{
	ErrorData  *edata = subxact_run(function, arg, true);
	const int	class = edata != NULL ? ERRCODE_TO_CATEGORY(edata->sqlerrcode) : 0;

	if (edata != NULL && class != ERRCODE_INTERNAL_ERROR && class != ERRCODE_SYSTEM_ERROR &&
		class != ERRCODE_DATA_EXCEPTION && class != ERRCODE_PROGRAM_LIMIT_EXCEEDED)
		ReThrowError(edata);
	return edata;
}

static void
detoast_in_place(void *value)
{
	*(Datum *) value = PointerGetDatum(PG_DETOAST_DATUM(*(Datum *) value));
}

static void
put_readable_row(const ReturnSetInfo *result, TupleTableSlot *row, MemoryContext scratch)
{
	TupleDesc	desc = row->tts_tupleDescriptor;
	List	   *unreadable = NIL;
	Datum		values[3] = {PointerGetDatum(&row->tts_tid)};
	bool		nulls[3] = {false};
	MemoryContext old = MemoryContextSwitchTo(scratch);

	slot_getallattrs(row);
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(desc, i);
		const char *value = DatumGetPointer(row->tts_values[i]);

		row->tts_isnull[i] |= column->attisdropped;
		if (row->tts_isnull[i] || column->attlen != -1 ||
			!(VARATT_IS_EXTERNAL(value) || VARATT_IS_COMPRESSED(value)) ||
			damage_met_by(detoast_in_place, &row->tts_values[i]) == NULL)
			continue;
		row->tts_isnull[i] = true;
		unreadable = lappend(unreadable, NameStr(column->attname));
	}
	values[1] = HeapTupleGetDatum(heap_form_tuple(desc, row->tts_values, row->tts_isnull));
	values[2] = PointerGetDatum(unreadable != NIL ? strlist_to_textarray(unreadable) : NULL);
	nulls[2] = unreadable == NIL;
	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	MemoryContextSwitchTo(old);
	MemoryContextReset(scratch);
}

/* A table whose access method cannot scan a range of blocks counts as one block. */
static void
put_readable_block(void *arg)
{
	FunctionCallInfo fcinfo = arg;
	const Oid	type = get_fn_expr_argtype(fcinfo->flinfo, 0);
	const BlockNumber block = (BlockNumber) PG_GETARG_INT64(1);
	Relation	rel = table_open(get_typ_typrelid(type), AccessShareLock);
	TupleTableSlot *row = table_slot_create(rel, NULL);
	const bool	has_ranges = rel->rd_tableam->scan_set_tidrange != NULL;
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum readable row",
												  ALLOCSET_DEFAULT_SIZES);
	ItemPointerData first;
	ItemPointerData last;
	TableScanDesc scan;

	ItemPointerSet(&first, block, FirstOffsetNumber);
	ItemPointerSet(&last, block, MaxOffsetNumber);
	scan = has_ranges ? table_beginscan_tidrange(rel, GetActiveSnapshot(), &first, &last) :
		table_beginscan(rel, GetActiveSnapshot(), 0, NULL);
	while (has_ranges ? table_scan_getnextslot_tidrange(scan, ForwardScanDirection, row) :
		   block == 0 && table_scan_getnextslot(scan, ForwardScanDirection, row))
		put_readable_row((ReturnSetInfo *) fcinfo->resultinfo, row, scratch);
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(row);
	table_close(rel, NoLock);
}

/* _readable_rows(base, block) */
Datum
quorum_readable_rows(PG_FUNCTION_ARGS)
{
	InitMaterializedSRF(fcinfo, 0);
	if (damage_met_by(put_readable_block, fcinfo) != NULL)
		ereport(LOG, (errmsg("pg_quorum: the rows in block " INT64_FORMAT " of %s cannot be read",
							 PG_GETARG_INT64(1),
							 format_type_be(get_fn_expr_argtype(fcinfo->flinfo, 0)))));
	return (Datum) 0;
}

/* _source_row_hashes(columns) */
Datum
quorum_source_row_hashes(PG_FUNCTION_ARGS)
{
	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	if (keeping.unit != NULL)
	{
		TablesyncUnit unit = *keeping.unit;

		unit.columns = tablesync_text_array(text_to_cstring(PG_GETARG_TEXT_PP(0)));
		tablesync_hash_rows(keeping.source->conn, &unit, (ReturnSetInfo *) fcinfo->resultinfo);
	}
	return (Datum) 0;
}

static void
call_keep_rows(void *arg)
{
	Keeping    *task = arg;
	ArrayType  *columns = strlist_to_textarray(task->unit != NULL ? task->unit->columns : NIL);

	task->lost = internal_sql_value("SELECT quorum._keep_rows($1::oid, $2::int, $3, $4, $5)",
									SQL_TEXT(task->here[0]), SQL_TEXT(task->here[1]),
									SQL_TEXT(task->source->sql.name),
									SQL_ARG(TEXTARRAYOID, PointerGetDatum(columns)),
									SQL_BOOL(task->source->may_lose_rows));
}

/* Adds to `losses`. Only a partition is matched by its name, which a missed entry may change. */
static void
keep_unit(const TablesyncSource *source, List *units, char **here, StringInfo losses)
{
	const uint32 table_id = atooid(here[1]);
	const TablesyncUnit large_objects = {0, here[3], here[4], list_make3("loid", "pageno", "data")};
	ErrorData  *edata;

	keeping = (Keeping) {source, here, table_id == 0 ? &large_objects : NULL};
	foreach_ptr(TablesyncUnit, unit, units)
	{
		if (unit->table_id == table_id && (here[2][0] == 't' ||
			(strcmp(unit->schema, here[3]) == 0 && strcmp(unit->name, here[4]) == 0)))
			keeping.unit = unit;
	}
	edata = damage_met_by(call_keep_rows, &keeping);

	/* A value here that cannot be printed must not keep an administrator from the repair. */
	if (edata != NULL &&
		(!source->may_lose_rows || PQtransactionStatus(source->conn) != PQTRANS_INTRANS))
		ReThrowError(edata);
	if (edata != NULL)
		keeping.lost = psprintf("the rows of %s that differed, which could not be read",
								quote_qualified_identifier(here[3], here[4]));
	if (keeping.lost != NULL)
		ereport(LOG, (errmsg("pg_quorum: the repair does not keep %s", keeping.lost),
					  edata != NULL ? errdetail_internal("%s", edata->message) : 0));
	if (keeping.lost != NULL && losses->len < MAX_LOSSES_LEN)
		appendStringInfo(losses, "%s%s", losses->len > 0 ? ", " : "", keeping.lost);
}

/* Also deletes what an earlier attempt has kept. */
static List *
units_to_keep(uint32 table_id, bool with_marked, bool with_all)
{
	return !catalog_version_at_least(PGQ_V1_4) ? NIL :
		internal_sql_rows("SELECT * FROM quorum._begin_keeping($1::int, $2, $3)",
						  SQL_INT8(table_id), SQL_BOOL(with_marked), SQL_BOOL(with_all));
}

char *
kept_rows_of_table(const TablesyncSource *source, uint32 table_id, bool with_marked)
{
	List	   *units = tablesync_source_units(source, with_marked ? 0 : table_id);
	StringInfo	losses = makeStringInfo();

	foreach_ptr(void, here, units_to_keep(table_id, with_marked, false))
		keep_unit(source, units, here, losses);
	return losses->len > 0 ? losses->data : NULL;
}

/* Each table has a transaction, since the locks of all might not fit the lock table. */
char *
kept_rows_before_sync(const TablesyncSource *source)
{
	StringInfo	losses = makeStringInfo();
	List	   *units;

	/* Closed tables have been given up by an earlier attempt, which has kept their rows. */
	tablesync_begin();
	units = tablesync_is_closed() ? NIL : units_to_keep(0, true, source->missed == MISSED_IGNORED);
	tablesync_end();
	foreach_ptr(void, here, units)
	{
		tablesync_begin_step();
		node_apply_busy(node_applied_index() + 1);	/* cancels the sessions that block us */
		keep_unit(source, source->units, here, losses);
		tablesync_end_unflushed();
		node_apply_busy(0);
	}
	return losses->len > 0 ? losses->data : NULL;
}

void
kept_rows_confirm(uint32 table_id)
{
	if (catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._confirm_kept_rows($1::int)", SQL_INT8(table_id));
}
