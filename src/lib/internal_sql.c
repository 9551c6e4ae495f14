/*-------------------------------------------------------------------------
 *
 * internal_sql.c
 *		All SQL that the extension runs itself. See internal_sql.h.
 *
 * State is private to the process: the plans that were kept.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "common/hashfn.h"
#include "executor/spi.h"
#include "jit/jit.h"
#include "miscadmin.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/process_frame.h"
#include "lib/tuple_scan.h"

/* More statements than the extension has; what does not fit is planned each time. */
#define MAX_KEPT	256
#define MAX_ARGS	8

#define RESTRICTION_SETTING	"restrict_nonsystem_relation_kind"

typedef struct KeptPlan
{
	uint64		hash;			/* of the text */
	char	   *sql;
	SPIPlanPtr	plan;
} KeptPlan;

static KeptPlan kept[MAX_KEPT];

static void
connect_spi(void)
{
	const char *restricted = GetConfigOption(RESTRICTION_SETTING, true, false);

	/* JIT would dominate the cost of queries on large catalogs. */
	if (jit_enabled)
		set_nested_option("jit", "off");

	/*
	 * pg_dump forbids views, but our SQL reaches our tables through views.
	 * Older minor releases lack the setting.
	 */
	if (restricted != NULL && restricted[0] != '\0')
		set_nested_option(RESTRICTION_SETTING, "");
	if (SPI_connect() != SPI_OK_CONNECT)
		elog(ERROR, "SPI_connect failed");
}

void
internal_sql_begin_as(SavedRole *saved, Oid role)
{
	user_code_begin(saved, role);
	connect_spi();
}

/* This opens no door: the guard refuses users' functions here. */
void
internal_sql_begin(SavedRole *saved)
{
	GetUserIdAndSecContext(&saved->user, &saved->sec_context);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, saved->sec_context |
						   SECURITY_LOCAL_USERID_CHANGE | SECURITY_RESTRICTED_OPERATION |
						   SECURITY_NOFORCE_RLS);
	saved->nest_level = NewGUCNestLevel();
	saved->keep_settings = true;
	set_nested_option("search_path", SAFE_SEARCH_PATH);
	connect_spi();
}

void
internal_sql_end(const SavedRole *saved)
{
	SPI_finish();
	user_code_end(saved);
}

static bool
has_row(Oid relid, Snapshot snapshot)
{
	Relation	rel = table_open(relid, AccessShareLock);
	bool		found = false;

	if (RELKIND_HAS_TABLE_AM(rel->rd_rel->relkind))
	{
		TupleTableSlot *slot = table_slot_create(rel, NULL);
		TableScanDesc scan = table_beginscan(rel, snapshot, 0, NULL);

		found = table_scan_getnextslot(scan, ForwardScanDirection, slot);
		table_endscan(scan);
		ExecDropSingleTupleTableSlot(slot);
	}
	table_close(rel, NoLock);
	return found;
}

bool
internal_sql_has_rows(Oid relid)
{
	List	   *relids = get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ?
		find_all_inheritors(relid, AccessShareLock, NULL) : list_make1_oid(relid);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	bool		found = false;

	foreach_oid(part, relids)
		found = found || has_row(part, snapshot);
	UnregisterSnapshot(snapshot);
	return found;
}

/* A plan is planned again by PostgreSQL when what it refers to has changed, but keeps the types of its arguments. */
static SPIPlanPtr
plan_of(const char *sql, int nargs, Oid *types)
{
	uint64		seed = hash_bytes_extended((const unsigned char *) types, nargs * sizeof(Oid), 0);
	uint64		hash = hash_bytes_extended((const unsigned char *) sql, strlen(sql), seed) | 1;
	KeptPlan   *place = &kept[hash / 2 % MAX_KEPT];
	SPIPlanPtr	plan;

	for (int i = 0; i < MAX_KEPT / 16 && place->hash != 0 && place->hash != hash; i++)
		place = place == &kept[MAX_KEPT - 1] ? kept : place + 1;
	if (place->hash == hash && strcmp(place->sql, sql) == 0)
		return place->plan;
	plan = SPI_prepare(sql, nargs, types);
	if (plan == NULL)
		elog(ERROR, "could not prepare \"%s\": %s", sql, SPI_result_code_string(SPI_result));
	if (place->hash == 0 && SPI_keepplan(plan) == 0)
	{
		place->sql = MemoryContextStrdup(TopMemoryContext, sql);
		place->plan = plan;
		place->hash = hash;
	}
	return plan;
}

static void
execute_plan(const char *sql, int nargs, Oid *types, Datum *values, const char *nulls,
			 bool read_only, int expected)
{
	const int	result = nargs == 0 ? SPI_execute(sql, read_only, 0) :
		SPI_execute_plan(plan_of(sql, nargs, types), values, nulls, read_only, 0);

	if (result != expected)
		elog(ERROR, "unexpected result %d of \"%s\"", result, sql);
}

static void
require_success(int result, const char *sql)
{
	if (result < 0)
		elog(ERROR, "could not run \"%s\": %s", sql, SPI_result_code_string(result));
}

void
internal_sql_run(const char *sql, int nargs, Oid *types, Datum *values, const char *nulls, int expected)
{
	execute_plan(sql, nargs, types, values, nulls, false, expected);
}

void
internal_sql_read(const char *sql, int nargs, Oid *types, Datum *values)
{
	execute_plan(sql, nargs, types, values, NULL, true, SPI_OK_SELECT);
}

void
internal_sql_read_latest(const char *sql, int nargs, Oid *types, Datum *values)
{
	PushActiveSnapshot(GetLatestSnapshot());
	internal_sql_read(sql, nargs, types, values);
	PopActiveSnapshot();
}

void
internal_sql_execute(const char *sql)
{
	require_success(SPI_execute(sql, false, 0), sql);
}

char *
internal_sql_text(uint64 row, int column)
{
	if (row >= SPI_processed || SPI_tuptable == NULL)
		return NULL;
	return SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, column);
}

/* An error leaves user and settings to the end of the (sub)transaction. */
char *
internal_sql_get_result(const char *sql)
{
	MemoryContext caller = CurrentMemoryContext;
	SavedRole	saved;
	char	   *value;

	PushActiveSnapshot(GetLatestSnapshot());
	internal_sql_begin(&saved);
	internal_sql_execute(sql);
	value = internal_sql_text(0, 1);
	if (value)
		value = MemoryContextStrdup(caller, value);
	internal_sql_end(&saved);
	PopActiveSnapshot();
	return value;
}

static int
execute_on_latest(const char *sql, int nargs, Oid *types, Datum *values, bool keeps_plan)
{
	SPIPlanPtr	plan = keeps_plan || nargs > 0 ? plan_of(sql, nargs, types) : NULL;

	if (!IsolationUsesXactSnapshot() || IsInParallelMode())
		return plan ? SPI_execute_plan(plan, values, NULL, false, 0) : SPI_execute(sql, false, 0);
	if (plan == NULL)
		plan = SPI_prepare(sql, 0, NULL);
	return SPI_execute_snapshot(plan, values, NULL, GetLatestSnapshot(), InvalidSnapshot, false, true, 0);
}

void
internal_sql_execute_latest(const char *sql)
{
	require_success(execute_on_latest(sql, 0, NULL, NULL, false), sql);
}

static char **
texts_of_row(uint64 row)
{
	char	  **texts = palloc(SPI_tuptable->tupdesc->natts * sizeof(char *));

	for (int i = 0; i < SPI_tuptable->tupdesc->natts; i++)
		texts[i] = internal_sql_text(row, i + 1);
	return texts;
}

static List *
fetch_result(const char *sql, const SqlArg *args, bool keeps_plan, bool whole_rows)
{
	MemoryContext caller = CurrentMemoryContext;
	Oid			types[MAX_ARGS];
	Datum		values[MAX_ARGS];
	List	   *items = NIL;
	const bool	lacks_snapshot = !ActiveSnapshotSet();
	SavedRole	saved;
	int			n;

	for (n = 0; OidIsValid(args[n].type); n++)
	{
		Assert(n < MAX_ARGS);
		types[n] = args[n].type;
		values[n] = args[n].value;
	}
	internal_sql_begin(&saved);

	/* SPI demands an active snapshot, and a transaction that is committing has none. */
	if (lacks_snapshot)
		PushActiveSnapshot(GetLatestSnapshot());
	require_success(execute_on_latest(sql, n, types, values, keeps_plan), sql);
	MemoryContextSwitchTo(caller);
	for (uint64 row = 0; SPI_tuptable != NULL && row < SPI_processed; row++)
		items = lappend(items, whole_rows ? (void *) texts_of_row(row) : internal_sql_text(row, 1));
	if (lacks_snapshot)
		PopActiveSnapshot();
	internal_sql_end(&saved);
	return items;
}

List *
internal_sql_column_with(const char *sql, const SqlArg *args)
{
	return fetch_result(sql, args, false, false);
}

List *
internal_sql_rows_with(const char *sql, const SqlArg *args)
{
	return fetch_result(sql, args, false, true);
}

List *
internal_sql_kept_column(const char *sql)
{
	static const SqlArg none = {0};

	return fetch_result(sql, &none, true, false);
}

char *
internal_sql_first(const List *column)
{
	return column != NIL ? linitial(column) : NULL;
}

List *
internal_sql_as_oids(const List *column)
{
	List	   *oids = NIL;

	foreach_ptr(char, number, column)
		oids = lappend_oid(oids, atooid(number));
	return oids;
}

char *
internal_sql_call_text(const char *function, Oid object)
{
	return internal_sql_value(psprintf("SELECT coalesce(%s($1), '')", function), SQL_OID(object));
}

bool
internal_sql_delete_rows(Oid relid, LOCKMODE mode)
{
	bool		found = false;

	foreach_oid(part, get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ?
				find_all_inheritors(relid, mode, NULL) : list_make1_oid(relid))
	{
		Relation	rel = table_open(part, mode);

		if (RELKIND_HAS_TABLE_AM(rel->rd_rel->relkind))
		{
			Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
			TupleTableSlot *row = table_slot_create(rel, NULL);
			TableScanDesc scan = table_beginscan(rel, snapshot, 0, NULL);

			while (table_scan_getnextslot(scan, ForwardScanDirection, row))
			{
				simple_table_tuple_delete(rel, &row->tts_tid, snapshot);
				found = true;
			}
			table_endscan(scan);
			ExecDropSingleTupleTableSlot(row);
			UnregisterSnapshot(snapshot);
		}
		table_close(rel, NoLock);
	}
	CommandCounterIncrement();
	return found;
}

HeapTuple
internal_sql_find_row(Oid relid, Oid index, Snapshot snapshot, Oid object)
{
	foreach_tuple(row, tuple_scan(table_open(relid, AccessShareLock), AccessShareLock, index,
								  snapshot, {1, F_OIDEQ, ObjectIdGetDatum(object)}))
		return heap_copytuple(row->tuple);
	return NULL;
}
