/*-------------------------------------------------------------------------
 *
 * repair_rows.c
 *		Making a table's rows equal to another member's (see repair.c).
 *
 * For each table or partition we copy the source's rows into a temporary
 * table, delete local rows that differ, and insert the missing ones. Correct
 * rows are not touched. We bypass the executor, which would fire triggers and
 * reevaluate constraints, generated columns and partition bounds.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_operator.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"
#include "utils/snapmgr.h"

#include "copy/tablesync_source.h"
#include "repair/repair_rows.h"
#include "rows/store/apply_bulk.h"
#include "rows/tables.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/own_error.h"
#include "node/version.h"

#define STAGE		"pg_quorum_resync"
#define HERE		"pg_quorum_resync_here"
#define NO_KEY		"false"
#define FETCH_ROWS	1000

/* ---------- SQL ---------- */

/* That of an extension's type is not on the search path. */
static const char *
equality_of(Oid type)
{
	HeapTuple	tuple = SearchSysCache1(OPEROID, ObjectIdGetDatum(lookup_type_cache(type, TYPECACHE_EQ_OPR)->eq_opr));
	Form_pg_operator form;
	char	   *name;

	if (!HeapTupleIsValid(tuple))
		return "=";
	form = (Form_pg_operator) GETSTRUCT(tuple);
	name = psprintf("OPERATOR(%s.%s)", quote_identifier(get_namespace_name(form->oprnamespace)), NameStr(form->oprname));
	ReleaseSysCache(tuple);
	return name;
}

/* Without a key, rows cannot be matched, so all are replaced. */
static char *
same_key(Relation rel)
{
	Oid			identity = tables_identity_index(rel);
	Relation	index;
	StringInfoData text;

	if (!OidIsValid(identity))
		return NO_KEY;
	index = index_open(identity, AccessShareLock);
	initStringInfo(&text);
	for (int i = 0; i < index->rd_index->indnkeyatts; i++)
	{
		AttrNumber	column = index->rd_index->indkey.values[i];
		const char *name = quote_identifier(get_attname(RelationGetRelid(rel), column, false));

		appendStringInfo(&text, "%st.%s %s s.%s", i > 0 ? " AND " : "", name,
						 equality_of(get_atttype(RelationGetRelid(rel), column)), name);
	}
	index_close(index, AccessShareLock);
	return text.data;
}

/*
 * The table is the owner's, so that its types' code runs as that role. The view shows it our
 * own rows, even if it may not read them or use their schema.
 */
static void
create_stage(const char *name, const TablesyncUnit *unit, Oid owner)
{
	Oid			user;
	int			context;

	/*
	 * no code of users runs, and a restricted operation may not make
	 * temporary tables
	 */
	GetUserIdAndSecContext(&user, &context);
	SetUserIdAndSecContext(user, context & ~SECURITY_RESTRICTED_OPERATION);
	internal_sql_execute(psprintf("CREATE TEMP TABLE " STAGE " AS SELECT %s FROM %s WITH NO DATA",
								  tablesync_column_list(unit->columns, "", ""), name));
	internal_sql_execute(psprintf("CREATE TEMP VIEW " HERE " AS SELECT ctid, * FROM ONLY %s",
								  name));
	SetUserIdAndSecContext(user, context);
	internal_sql_execute(psprintf("GRANT SELECT ON pg_temp." HERE " TO %s",
								  quote_identifier(GetUserNameFromId(owner, false))));
	internal_sql_execute(psprintf("ALTER TABLE pg_temp." STAGE " OWNER TO %s",
								  quote_identifier(GetUserNameFromId(owner, false))));
	CommandCounterIncrement();
}

/* ---------- rows ---------- */

/*
 * The row may come back, but no update chain leads there. So we mark it as a
 * move to another partition does: a concurrent statement that changes or locks
 * it gets 40001, instead of taking it for deleted.
 */
static void
delete_as_moved(Relation rel, ItemPointer tid)
{
	TM_FailureData failure;

	if (table_tuple_delete(rel, tid, GetCurrentCommandId(true), GetActiveSnapshot(), InvalidSnapshot, true, &failure, true) != TM_Ok)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("a row of table \"%s\" was changed during its repair", RelationGetRelationName(rel))));
}

static uint64
delete_rows(Relation rel, const char *query)
{
	Portal		portal = SPI_cursor_open_with_args(NULL, query, 0, NULL, NULL, NULL, false, 0);
	uint64		n = 0;

	for (;;)
	{
		SPI_cursor_fetch(portal, true, FETCH_ROWS);
		if (SPI_processed == 0)
			break;
		for (uint64 i = 0; i < SPI_processed; i++)
		{
			bool		isnull;
			Datum		tid = SPI_getbinval(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1, &isnull);

			delete_as_moved(rel, (ItemPointer) DatumGetPointer(tid));
		}
		n += SPI_processed;
		SPI_freetuptable(SPI_tuptable);
		CHECK_FOR_INTERRUPTS();
	}
	SPI_cursor_close(portal);
	return n;
}

static void
store_row(ApplyBulk *bulk, Relation rel, List *columns, HeapTuple tuple, TupleDesc desc)
{
	MemoryContext values;
	TupleTableSlot *row = apply_bulk_row(bulk, &values);
	MemoryContext old = MemoryContextSwitchTo(values);
	int			i = 0;

	tuple = heap_copytuple(tuple);
	memset(row->tts_isnull, true, sizeof(bool) * RelationGetNumberOfAttributes(rel));
	foreach_ptr(char, column, columns)
	{
		AttrNumber	attnum = get_attnum(RelationGetRelid(rel), column);

		row->tts_values[attnum - 1] = heap_getattr(tuple, ++i, desc, &row->tts_isnull[attnum - 1]);
	}
	MemoryContextSwitchTo(old);
	apply_bulk_store(bulk);
}

static uint64
store_rows(Relation rel, List *columns, const char *query)
{
	Portal		portal = SPI_cursor_open_with_args(NULL, query, 0, NULL, NULL, NULL, false, 0);
	ApplyBulk  *bulk = apply_bulk_begin(rel);

	for (;;)
	{
		SPI_cursor_fetch(portal, true, FETCH_ROWS);
		if (SPI_processed == 0)
			break;
		for (uint64 i = 0; i < SPI_processed; i++)
			store_row(bulk, rel, columns, SPI_tuptable->vals[i], SPI_tuptable->tupdesc);
		SPI_freetuptable(SPI_tuptable);
		CHECK_FOR_INTERRUPTS();
	}
	SPI_cursor_close(portal);
	return apply_bulk_end(bulk);
}

/* ---------- a table ---------- */

/* Rows are matched by the condition `key`. */
static void
store_differences(Relation rel, List *columns, const char *key, uint64 *deleted, uint64 *inserted)
{
	const char *staged = tablesync_column_list(columns, "s.", "");

	*deleted += delete_rows(rel, psprintf("SELECT t.ctid FROM pg_temp." HERE " t WHERE NOT EXISTS "
										  "(SELECT 1 FROM pg_temp." STAGE " s WHERE %s AND ROW(%s)::record *= ROW(%s)::record)",
										  key, staged, tablesync_column_list(columns, "t.", "")));
	CommandCounterIncrement();
	*inserted += store_rows(rel, columns, psprintf("SELECT %s FROM pg_temp." STAGE " s "
												   "WHERE NOT EXISTS (SELECT 1 FROM pg_temp." HERE " t WHERE %s)",
												   staged, key));
	CommandCounterIncrement();
}

/* Under a broken unique index, two equal rows match the same one of the source. */
static bool
has_duplicates(void)
{
	internal_sql_execute("SELECT WHERE (SELECT count(*) FROM pg_temp." HERE ") > (SELECT count(*) FROM pg_temp." STAGE ")");
	return SPI_processed > 0;
}

static void
repair_relation(TablesyncSource *source, Oid relid, const TablesyncUnit *unit, uint64 *deleted, uint64 *inserted)
{
	Relation	rel = table_open(relid, RowExclusiveLock);
	char	   *name = qualified_name_of_rel(rel);
	char	   *key = same_key(rel);
	Oid			owner = rel->rd_rel->relowner;
	const char *damaged = !catalog_version_at_least(PGQ_V1_4) ? NULL :
		internal_sql_value("SELECT quorum._damaged_rows($1)", SQL_OID(relid));
	SavedRole	saved;

	/* A row with an unreadable value would fail the comparison. */
	if (damaged != NULL)
		*deleted += delete_rows(rel, damaged);
	create_stage(name, unit, owner);
	user_code_begin(&saved, owner);
	tablesync_copy_rows(source->conn, unit, RangeVarGetRelid(makeRangeVar("pg_temp", STAGE, -1), NoLock, false));
	CommandCounterIncrement();
	internal_sql_execute("ANALYZE pg_temp." STAGE);
	store_differences(rel, unit->columns, key, deleted, inserted);
	if (has_duplicates())
		store_differences(rel, unit->columns, NO_KEY, deleted, inserted);
	user_code_end(&saved);
	CommandCounterIncrement();
	internal_sql_execute("DROP VIEW pg_temp." HERE);
	internal_sql_execute("DROP TABLE pg_temp." STAGE);
	CommandCounterIncrement();
	table_close(rel, NoLock);
}

void
repair_rows(TablesyncSource *source, uint32 table_id, uint64 *deleted, uint64 *inserted)
{
	Oid			root = tables_oid_of(table_id);
	List	   *tree = find_all_inheritors(root, RowExclusiveLock, NULL);
	int			nest_level = NewGUCNestLevel();

	/* An index may be what is damaged. */
	set_nested_option("enable_indexscan", "off");
	set_nested_option("enable_bitmapscan", "off");

	/* The limit is meant for clients, and a comparison of all rows may need files of any size. */
	(void) set_config_option("temp_file_limit", "-1", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	*deleted = *inserted = 0;
	foreach_ptr(const TablesyncUnit, unit, tablesync_source_units(source, table_id))
	{
		Oid			relid = get_rel_relkind(root) != RELKIND_PARTITIONED_TABLE ? root :
			get_relname_relid(unit->name, get_namespace_oid(unit->schema, false));

		if (!list_member_oid(tree, relid))
			ereport(ERROR,
					(errcode(ERRCODE_QUORUM_NEEDS_REBUILD),
					 errmsg("partition \"%s.%s\" is missing on this member", unit->schema, unit->name)));
		repair_relation(source, relid, unit, deleted, inserted);
	}
	AtEOXact_GUC(true, nest_level);
}
