/*-------------------------------------------------------------------------
 *
 * tablesync_copy.c
 *		Copying the rows of a table sync, with parallel workers.
 *
 * quorum._tablesync_table has one row per table or partition to copy. A worker
 * claims one with FOR UPDATE SKIP LOCKED, copies it and marks it done in the
 * same transaction, so each table is loaded entirely or not at all. A worker
 * that loses its connection reconnects and continues, as long as the source's
 * exported snapshot exists. The apply worker monitors the workers and the
 * connection that holds that snapshot.
 *
 * We use COPY on both sides, one row at a time, with the values of tablesync_value.c.
 * The tables have no indexes or triggers yet.
 *
 * A worker exits when TablesyncShared.attempt no longer matches its own.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/pg_type.h"
#include "commands/copy.h"
#include "common/hashfn.h"
#include "executor/spi.h"
#include "libpq-fe.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_node.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/latch.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

#include "rows/store/apply.h"
#include "rows/store/apply_bulk.h"
#include "ddl/index_jobs/concurrent_index.h"
#include "lib/internal_sql.h"
#include "lib/sleep.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "copy/kept_rows.h"
#include "copy/tablesync.h"
#include "copy/tablesync_internal.h"
#include "lib/background_job.h"
#include "pg/unchecked_input.h"
#include "rows/keys.h"

#define MAX_WORKERS			16
#define RECONNECTS			20	/* in a row, without a table in between */
#define RECONNECT_PAUSE_MS	500
#define WATCH_MS			200

/* ---------- names ---------- */

List *
tablesync_text_array(const char *literal)
{
	Datum		array = OidInputFunctionCall(F_ARRAY_IN, pstrdup(literal != NULL ? literal : "{}"),
											 TEXTOID, -1);
	Datum	   *items;
	int			n;
	List	   *list = NIL;

	deconstruct_array(DatumGetArrayTypeP(array), TEXTOID, -1, false, TYPALIGN_INT, &items, NULL, &n);
	for (int i = 0; i < n; i++)
		list = lappend(list, TextDatumGetCString(items[i]));
	return list;
}

char *
tablesync_column_list(List *columns, const char *before, const char *after)
{
	StringInfoData text;
	ListCell   *lc;

	initStringInfo(&text);
	foreach(lc, columns)
		appendStringInfo(&text, "%s%s%s%s", text.len > 0 ? ", " : "",
						 before, quote_identifier(lfirst(lc)), after);
	return text.data;
}

/* ---------- one COPY ---------- */

static PGconn *copy_conn = NULL;	/* NULL: from the saved copy */
static char *copy_row = NULL;	/* libpq's, or in tablesync_context */
static int	copy_row_len = 0;
static int	copy_row_pos = 0;
static uint64 copy_messages = 0;
static bool copy_ended = false;

static void
copy_forget_row(void)
{
	if (copy_row != NULL && copy_conn != NULL)
		PQfreemem(copy_row);
	else if (copy_row != NULL)
		pfree(copy_row);
	copy_row = NULL;
	copy_row_len = copy_row_pos = 0;
}

static bool
copy_next_saved_row(void)
{
	MemoryContext old = MemoryContextSwitchTo(tablesync_context);

	copy_row = saved_copy_get(&copy_row_len);
	MemoryContextSwitchTo(old);
	copy_ended = copy_row == NULL;
	if (copy_ended)
		copy_row_len = 0;
	return !copy_ended;
}

/* The next row into copy_row; false: there are no more. */
static bool
copy_next_row(void)
{
	copy_forget_row();
	if (copy_conn == NULL)
		return !copy_ended && copy_next_saved_row();
	while (!copy_ended)
	{
		int			len = PQgetCopyData(copy_conn, &copy_row, 1);

		/* More has usually arrived, and to prepare a sleep takes several system calls. */
		if (len == 0 && PQconsumeInput(copy_conn) == 1)
			len = PQgetCopyData(copy_conn, &copy_row, 1);
		if (len > 0)
		{
			copy_row_len = len;
			copy_messages++;
			pg_atomic_fetch_add_u64(&tablesync_shared->bytes, len);
			pg_atomic_fetch_add_u64(&tablesync_shared->rows, 1);
			return true;
		}
		if (len == -1)
		{
			copy_ended = true;
			break;
		}
		if (len < -1 || !member_receive(copy_conn))
			member_remote_error(copy_conn, NULL, "could not receive rows");
	}
	return false;
}

static int
copy_source(void *to, int least, int most)
{
	int			have = 0;

	while (have < least)
	{
		int			take;

		if (copy_row_pos == copy_row_len && !copy_next_row())
			break;
		take = Min(copy_row_len - copy_row_pos, most - have);
		memcpy((char *) to + have, copy_row + copy_row_pos, take);
		copy_row_pos += take;
		have += take;
	}
	if (copy_row_pos == copy_row_len)
		copy_forget_row();		/* it may be a large one, and more is made of
								 * it now */
	CHECK_FOR_INTERRUPTS();
	return have;
}

static bool
copy_read_row(CopyFromState state, const PackedColumn *packed, ApplyBulk *bulk)
{
	MemoryContext values;
	TupleTableSlot *row = apply_bulk_row(bulk, &values);
	MemoryContext old = MemoryContextSwitchTo(values);
	bool		found;

	if (WAIT_POINT_IS_SET("discard-caches"))
		InvalidateSystemCaches();
	found = NextCopyFrom(state, NULL, row->tts_values, row->tts_isnull);
	if (found)
		tablesync_unpack_row(packed, row);
	MemoryContextSwitchTo(old);
	return found;
}

static void
copy_store_rows(CopyFromState state, Relation rel, ApplyBulk *bulk, bool may_dangle)
{
	const PackedColumn *packed = tablesync_packed_columns(RelationGetDescr(rel), may_dangle);

	unchecked_input_begin(rel);
	PG_TRY();
	{
		while (copy_read_row(state, packed, bulk))
			apply_bulk_store(bulk);
	}
	PG_FINALLY();
	{
		unchecked_input_end();
	}
	PG_END_TRY();
}

/*
 * A rewritten table looks empty to an older snapshot, and the source's table is
 * not locked before its turn. So compare the storage that the snapshot knows
 * with the present one, while the copy's lock is still held.
 */
bool
tablesync_was_rewritten(PGconn *conn, const TablesyncUnit *unit)
{
	return member_query(conn, psprintf("SELECT FROM pg_class WHERE oid = %s::regclass AND relfilenode = coalesce(pg_relation_filenode(oid), 0)",
									   quote_literal_cstr(quote_qualified_identifier(unit->schema, unit->name))))->n == 0;
}

/*
 * COPY finds its table and columns, and prints labels of enums, by the present catalogs. After an
 * exchange of names the rows would be stored under the wrong ones, which the log then exchanges again.
 */
static bool
was_renamed(PGconn *conn, const TablesyncUnit *unit)
{
	return member_query(conn,
						psprintf("SELECT FROM pg_namespace n JOIN pg_class c ON relnamespace = n.oid JOIN pg_attribute ON attrelid = c.oid "
								 "WHERE nspname = %s AND relname = %s AND attnum >= -1 AND NOT attisdropped AND "
								 "(pg_identify_object_as_address(c.tableoid, c.oid, attnum)).object_names <> ARRAY[nspname, relname, attname]::text[] "
								 "UNION ALL SELECT FROM pg_enum WHERE CASE WHEN xmax <> 0 THEN currtid2('pg_enum', ctid) <> ctid END",
								 quote_literal_cstr(unit->schema), quote_literal_cstr(unit->name)))->n > 0;
}

/* The columns whose values name objects, as a list for SQL; NULL if none. A catch-up may not have the table yet. */
static char *
naming_columns(PGconn *conn, const char *table)
{
	static const char query[] =
		"WITH RECURSIVE part(name, type) AS (SELECT attname, atttypid FROM pg_attribute WHERE attrelid = %s::regclass "
		"UNION SELECT name, unnest((SELECT ARRAY[typelem, typbasetype] || ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid) || "
		"ARRAY(SELECT rngsubtype FROM pg_range WHERE type IN (rngtypid, rngmultitypid)) FROM pg_type WHERE oid = type)) FROM part) "
		"SELECT string_agg(DISTINCT quote_ident(name), ', ') FROM part "
		"WHERE type < %u AND type::regtype::text ~ '^\"?(reg|aclitem)' HAVING count(*) > 0";
	MemberRows *columns = member_query(conn, psprintf(query, quote_literal_cstr(table), FirstNormalObjectId));

	return columns->n > 0 ? member_value(columns, 0, 0) : NULL;
}

/*
 * The same for the objects that values name: has one taken the name that another has in the snapshot?
 * Or has one been dropped since, so that a number was sent where the log will look for a name?
 */
static bool
has_changed_objects(PGconn *conn, const TablesyncUnit *unit)
{
	static const char query[] =
		"WITH changed(class, id, namespace, name) AS ("
		"SELECT tableoid, oid, relnamespace, relname FROM pg_class WHERE xmax <> 0 "
		"UNION ALL SELECT tableoid, oid, typnamespace, typname FROM pg_type WHERE xmax <> 0 "
		"UNION ALL SELECT tableoid, oid, pronamespace, proname FROM pg_proc WHERE xmax <> 0 "
		"UNION ALL SELECT tableoid, oid, oprnamespace, oprname FROM pg_operator WHERE xmax <> 0 "
		"UNION ALL SELECT tableoid, oid, collnamespace, collname FROM pg_collation WHERE xmax <> 0 "
		"UNION ALL SELECT tableoid, oid, cfgnamespace, cfgname FROM pg_ts_config WHERE xmax <> 0 "
		"UNION ALL SELECT tableoid, oid, dictnamespace, dictname FROM pg_ts_dict WHERE xmax <> 0 "
		"UNION ALL SELECT tableoid, oid, NULL, nspname FROM pg_namespace WHERE xmax <> 0 "
		"UNION ALL SELECT tableoid, oid, NULL, rolname FROM pg_authid WHERE xmax <> 0), "
		"named AS (SELECT class, id, i.identity IS NULL AS is_gone, concat(namespace::regnamespace, '.', quote_ident(c.name)) AS old, "
		"concat(i.schema, '.', coalesce(i.name, quote_ident(a.object_names[2]))) AS new "
		"FROM changed c, pg_identify_object(class, id, 0) i, pg_identify_object_as_address(class, id, 0) a) "
		"SELECT FROM named WHERE new <> old AND (class, new) IN (SELECT class, old FROM named) "
		"UNION ALL (SELECT FROM ONLY %s, regexp_matches(concat_ws(' ', %s), '\\m[0-9]+\\M', 'g') AS \"pg_quorum number\" "
		"WHERE EXISTS (SELECT FROM named WHERE is_gone) AND \"pg_quorum number\" IN (SELECT ARRAY[id::text] FROM named WHERE is_gone) LIMIT 1)";
	const char *table = quote_qualified_identifier(unit->schema, unit->name);
	const char *columns = naming_columns(conn, table);

	return columns != NULL && member_query(conn, psprintf(query, table, columns))->n > 0;
}

/* COPY of a table rejects generated columns, so use a query. */
static char *
copy_statement(const TablesyncUnit *unit)
{
	return psprintf("COPY (SELECT %s FROM ONLY %s) TO STDOUT (FORMAT binary)",
					tablesync_column_list(unit->columns, "quorum._packed_value(", ")"),
					quote_qualified_identifier(unit->schema, unit->name));
}

static void
copy_begin(PGconn *conn, const TablesyncUnit *unit)
{
	PGresult   *result;

	copy_forget_row();
	copy_conn = conn;
	copy_messages = 0;
	copy_ended = false;
	if (conn == NULL)
	{
		(void) saved_copy_seek(copy_statement(unit), false);
		return;
	}

	/* The rollback releases the locks there, which would add up over all tables. */
	(void) member_query(conn, "SAVEPOINT copy");
	result = member_exec(conn, copy_statement(unit));
	if (PQresultStatus(result) != PGRES_COPY_OUT)
		member_remote_error(conn, result, "could not copy rows");
	PQclear(result);
}

static void
copy_end(PGconn *conn, const TablesyncUnit *unit, uint64 rows)
{
	PGresult   *result = member_result(conn);

	if (PQresultStatus(result) != PGRES_COMMAND_OK)
		member_remote_error(conn, result, "could not copy rows");
	PQclear(result);
	if (!unit->is_view && tablesync_was_rewritten(conn, unit))
		tablesync_conflict("table %s was rewritten at the source after the table sync began",
						   quote_qualified_identifier(unit->schema, unit->name));
	if (was_renamed(conn, unit) || has_changed_objects(conn, unit))
		tablesync_conflict("names that the rows of %s depend on were changed at the source after "
						   "the copy began", quote_qualified_identifier(unit->schema, unit->name));
	(void) member_query(conn, "ROLLBACK TO copy; RELEASE copy");
	/* messages are rows, but for the ends of the binary form */
	pg_atomic_fetch_add_u64(&tablesync_shared->rows, rows - copy_messages);
}

void
tablesync_save_rows(PGconn *conn, const TablesyncUnit *unit)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum saved table", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old = MemoryContextSwitchTo(scratch);

	copy_begin(conn, unit);
	saved_copy_put_key(copy_statement(unit));
	while (copy_next_row())
	{
		CHECK_FOR_INTERRUPTS();
		saved_copy_put(copy_row, copy_row_len);
	}
	copy_end(conn, unit, copy_messages - 1);
	MemoryContextSwitchTo(old);
	MemoryContextDelete(scratch);
}

/*
 * Each message of a binary COPY is one row, but the first begins with a header. The hash of arrays
 * cannot change between majors, since hash partitions depend on it.
 */
void
tablesync_hash_rows(PGconn *conn, const TablesyncUnit *unit, const ReturnSetInfo *to)
{
	const int	header_len = 19;
	bool		isnull = false;

	copy_begin(conn, unit);
	while (copy_next_row())
	{
		StringInfoData row = {
			copy_row, copy_row_len,.cursor = copy_messages == 1 ? header_len : 0
		};
		int			fields = (int16) pq_getmsgint(&row, 2);	/* -1: the end */
		Datum		hash = 1;

		for (int i = 0; i < fields; i++)
		{
			const int	len = (int) pq_getmsgint(&row, 4);

			hash *= 31;
			if (len >= 0)
				hash += hash_bytes_extended((const uint8 *) pq_getmsgbytes(&row, len), len, 0);
		}
		if (fields >= 0)
			tuplestore_putvalues(to->setResult, to->setDesc, &hash, &isnull);
		/* this is no progress */
		pg_atomic_fetch_sub_u64(&tablesync_shared->bytes, copy_row_len);
		CHECK_FOR_INTERRUPTS();
	}
	copy_end(conn, unit, 0);
}

bool
tablesync_has_saved_rows(const TablesyncUnit *unit)
{
	return saved_copy_seek(copy_statement(unit), true);
}

static void
name_unit(void *arg)
{
	const TablesyncUnit *unit = arg;

	tablesync_blame(geterrcode(), psprintf("table %s.%s", unit->schema, unit->name));
	errcontext("copying the rows of %s", quote_qualified_identifier(unit->schema, unit->name));
}

/* may_dangle: names of objects that are not here are no error (rows/packed_value.h). */
static void
copy_rows(PGconn *conn, const TablesyncUnit *unit, Oid into, bool may_dangle)
{
	Relation	rel = table_open(into, RowExclusiveLock);
	List	   *options = list_make1(makeDefElem("format", (Node *) makeString("binary"), -1));
	ErrorContextCallback context = {error_context_stack, name_unit, unconstify(TablesyncUnit *, unit)};
	List	   *names = NIL;
	CopyFromState state;
	ApplyBulk  *bulk;
	ListCell   *lc;
	SavedRole	saved;
	uint64		rows;

	copy_begin(conn, unit);
	foreach(lc, unit->columns)
		names = lappend(names, makeString(lfirst(lc)));

	/*
	 * Use COPY only as a parser; the source has checked and computed
	 * everything.
	 */
	user_code_begin(&saved, rel->rd_rel->relowner);
	state = BeginCopyFrom(make_parsestate(NULL), unchecked_input_relation(rel), NULL, NULL, false,
						  copy_source, names, options);
	bulk = apply_bulk_begin(rel);
	error_context_stack = &context;
	copy_store_rows(state, rel, bulk, may_dangle);
	error_context_stack = context.previous;
	rows = apply_bulk_end(bulk);
	EndCopyFrom(state);
	user_code_end(&saved);

	/* what COPY leaves unread behind its end mark, and how it ended there */
	while (copy_next_row())
		;
	if (conn != NULL)
		copy_end(conn, unit, rows);
	table_close(rel, NoLock);
}

void
tablesync_copy_rows(PGconn *conn, const TablesyncUnit *unit, Oid into)
{
	copy_rows(conn, unit, into, unit->is_view);
}

typedef struct Attempt
{
	PGconn	   *conn;
	const TablesyncUnit *unit;
	Oid			into;
} Attempt;

static void
attempt_rows(void *arg)
{
	const Attempt *attempt = arg;

	copy_rows(attempt->conn, attempt->unit, attempt->into, false);
}

/*
 * False, and nothing is copied, if a value names an object that is not here. A dump
 * creates indexes after the rows, and so the views and functions that rely on one.
 */
bool
tablesync_try_rows(PGconn *conn, const TablesyncUnit *unit, Oid into)
{
	Attempt		attempt = {conn, unit, into};
	ErrorData  *edata = subxact_try(attempt_rows, &attempt);

	if (edata == NULL)
		return true;
	apply_rows_forget();
	if ((conn != NULL && copy_messages == 0) || copy_ended ||
		(ERRCODE_TO_CATEGORY(edata->sqlerrcode) != ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION && !unit->is_view))
		ReThrowError(edata);
	while (copy_next_row())
		CHECK_FOR_INTERRUPTS();
	if (conn != NULL)
		copy_end(conn, unit, 0);
	return false;
}

/* In a catch-up, a value may name an index that is still a job here. No job runs meanwhile. */
void
tablesync_copy_past_jobs(PGconn *conn, const TablesyncUnit *unit, Oid into)
{
	if (keys_relation_names_objects(into))
	{
		if (tablesync_try_rows(conn, unit, into))
			return;
		indexjob_finish_all();
	}
	tablesync_copy_rows(conn, unit, into);
}

/* ---------- one table ---------- */

/* One table in one transaction, the next after unit *last. False: none is left. */
static bool
copy_one_table(PGconn *conn, int32 *last)
{
	Oid			type = INT4OID;
	Datum		after = Int32GetDatum(*last);
	SavedRole	saved;
	bool		found;

	jobworker_start_xact();
	internal_sql_begin(&saved);
	internal_sql_run("UPDATE quorum._tablesync_table SET done = true WHERE unit = (SELECT unit FROM quorum._tablesync_table "
					 "WHERE unit > $1 AND NOT done ORDER BY unit LIMIT 1 FOR UPDATE SKIP LOCKED) "
					 "RETURNING relid, schema_name, table_name, columns, unit",
					 1, &type, &after, NULL, SPI_OK_UPDATE_RETURNING);
	found = SPI_processed > 0;
	if (found)
	{
		TablesyncUnit unit = {
			.schema = internal_sql_text(0, 2),
			.name = internal_sql_text(0, 3),
			.columns = tablesync_text_array(internal_sql_text(0, 4)),
		};

		*last = pg_strtoint32(internal_sql_text(0, 5));
		WAIT_POINT_FOR("join-table", "%s", unit.name);
		tablesync_show_table(unit.schema, unit.name);
		pgstat_report_activity(STATE_RUNNING, psprintf("copying rows of %s.%s", unit.schema, unit.name));
		tablesync_copy_rows(conn, &unit, atooid(internal_sql_text(0, 1)));
	}
	internal_sql_end(&saved);
	jobworker_commit_xact();
	if (found)
		pg_atomic_fetch_add_u32(&tablesync_shared->tables_done, 1);
	return found;
}

/* ---------- a worker ---------- */

void
tablesync_import_snapshot(PGconn *conn, const char *snapshot)
{
	(void) member_query(conn, psprintf("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT %s",
									   quote_literal_cstr(snapshot)));
}

static bool
is_connection_error(int sqlstate)
{
	return ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_CONNECTION_EXCEPTION ||
		sqlstate == ERRCODE_ADMIN_SHUTDOWN || sqlstate == ERRCODE_CRASH_SHUTDOWN ||
		sqlstate == ERRCODE_CANNOT_CONNECT_NOW;
}

static void
leave_error(const ErrorData *edata)
{
	SpinLockAcquire(&tablesync_shared->mutex);
	if (tablesync_shared->error_sqlstate == 0)
	{
		tablesync_shared->error_sqlstate = edata->sqlerrcode;
		strlcpy(tablesync_shared->error, edata->message, sizeof(tablesync_shared->error));
	}
	SpinLockRelease(&tablesync_shared->mutex);
}

/* Copy tables over one connection. Returns false if it broke. */
static bool
copy_tables(uint32 attempt, const char *conninfo, const char *snapshot, const char *member,
			int *reconnects)
{
	volatile bool good = true;
	PGconn	   *volatile conn = NULL;

	PG_TRY();
	{
		int32		last = -1;

		conn = member_connect_to(conninfo, member, NULL);
		tablesync_import_snapshot(conn, snapshot);
		while (pg_atomic_read_u32(&tablesync_shared->attempt) == attempt && copy_one_table(conn, &last))
			*reconnects = 0;
	}
	PG_CATCH();
	{
		ErrorData  *edata = jobworker_catch(TopMemoryContext);

		apply_rows_forget();
		copy_forget_row();
		good = !is_connection_error(edata->sqlerrcode) || ++*reconnects > RECONNECTS;
		if (good)
			leave_error(edata);
		else
			ereport(LOG,
					(errmsg("copying rows from member \"%s\" is being retried: %s",
							member, edata->message)));
		FreeErrorData(edata);
	}
	PG_END_TRY();
	/* the apply worker, if it copies by itself, has the snapshot's, too */
	if (conn != NULL)
		member_disconnect(conn);
	return good;
}

/* Runs until no table is left, an error cannot be overcome, or it is over. */
static void
copy_until_done(uint32 attempt)
{
	char	   *conninfo = palloc(TABLESYNC_CONNINFO_LEN);
	char		snapshot[sizeof(tablesync_shared->snapshot)];
	char		member[NODE_NAME_LEN];
	int			reconnects = 0;

	SpinLockAcquire(&tablesync_shared->mutex);
	memcpy(conninfo, tablesync_shared->conninfo, TABLESYNC_CONNINFO_LEN);
	memcpy(snapshot, tablesync_shared->snapshot, sizeof(snapshot));
	memcpy(member, tablesync_shared->source, sizeof(member));
	SpinLockRelease(&tablesync_shared->mutex);
	while (pg_atomic_read_u32(&tablesync_shared->attempt) == attempt &&
		   !copy_tables(attempt, conninfo, snapshot, member, &reconnects))
	{
		node_pause(RECONNECT_PAUSE_MS);
	}
}

void
tablesync_copy_main(Datum arg)
{
	jobworker_begin();
	replication_begin_applying();
	tablesync_lift_limits(true);
	copy_until_done(DatumGetUInt32(arg));
}

/* ---------- the apply worker: all tables ---------- */

#define COUNT_UNDONE "SELECT count(*) FROM quorum._tablesync_table WHERE NOT done"

static BackgroundWorkerHandle *handles[MAX_WORKERS];
static int	nhandles = 0;

static void
start_workers(uint32 attempt, int wanted)
{
	BackgroundWorker worker;
	MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);

	jobworker_describe(&worker, "pg_quorum copy worker", "tablesync_copy_main", BGW_NEVER_RESTART);
	worker.bgw_main_arg = UInt32GetDatum(attempt);
	worker.bgw_notify_pid = MyProcPid;
	while (nhandles < wanted && nhandles < MAX_WORKERS &&
		   RegisterDynamicBackgroundWorker(&worker, &handles[nhandles]))
		nhandles++;
	MemoryContextSwitchTo(old);
}

/* How many of them still run. */
static int
running_workers(void)
{
	int			running = 0;

	for (int i = 0; i < nhandles; i++)
	{
		pid_t		pid;
		BgwHandleStatus status = GetBackgroundWorkerPid(handles[i], &pid);

		running += status == BGWH_STARTED || status == BGWH_NOT_YET_STARTED;
	}
	return running;
}

/* This process ends: so do its copy workers. */
void
tablesync_copy_abandon(void)
{
	if (nhandles == 0)
		return;
	pg_atomic_write_u32(&tablesync_shared->attempt, 0);
	for (int i = 0; i < nhandles; i++)
		TerminateBackgroundWorker(handles[i]);
}

/* End all copy workers, and wait until they have. Never throws. */
void
tablesync_copy_stop(void)
{
	pg_atomic_write_u32(&tablesync_shared->attempt, 0);
	copy_forget_row();
	tablesync_copy_abandon();
	while (running_workers() > 0)
	{
		(void) node_sleep_until(node_monotonic_us() + 10000, QUORUM_WAIT_OTHER);
	}
	for (int i = 0; i < nhandles; i++)
		pfree(handles[i]);
	nhandles = 0;
}

static void
raise_workers_error(void)
{
	char		message[NODE_DETAIL_LEN];
	int			sqlstate;

	SpinLockAcquire(&tablesync_shared->mutex);
	sqlstate = tablesync_shared->error_sqlstate;
	memcpy(message, tablesync_shared->error, sizeof(message));
	SpinLockRelease(&tablesync_shared->mutex);
	if (sqlstate != 0)
		ereport(ERROR, (errcode(sqlstate), errmsg("%s", message)));
}

/* Outside a transaction. */
void
tablesync_copy_all(PGconn *holder, const char *conninfo, const char *snapshot)
{
	int64		undone = pg_strtoint64(jobworker_value(COUNT_UNDONE));
	uint32		attempt = tablesync_shared->attempts;

	if (undone == 0)
		return;
	if (strlen(conninfo) >= TABLESYNC_CONNINFO_LEN || strlen(snapshot) >= sizeof(tablesync_shared->snapshot))
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("quorum.copy_conninfo is too long")));
	SpinLockAcquire(&tablesync_shared->mutex);
	strlcpy(tablesync_shared->conninfo, conninfo, sizeof(tablesync_shared->conninfo));
	strlcpy(tablesync_shared->snapshot, snapshot, sizeof(tablesync_shared->snapshot));
	tablesync_shared->error_sqlstate = 0;
	SpinLockRelease(&tablesync_shared->mutex);
	pg_atomic_write_u32(&tablesync_shared->attempt, attempt);
	start_workers(attempt, (int) Min(undone, quorum_copy_workers));
	if (nhandles == 0)
		copy_until_done(attempt);	/* no slot of max_worker_processes is free */

	while (running_workers() > 0)
	{
		(void) node_sleep_on_socket(PQsocket(holder), WL_SOCKET_READABLE, WATCH_MS, PG_WAIT_EXTENSION);
		CHECK_FOR_INTERRUPTS();
		if (!member_is_connected(holder))
			member_remote_error(holder, NULL, "the connection to the source member was lost");
		raise_workers_error();
	}
	tablesync_copy_stop();
	raise_workers_error();
	if (pg_strtoint64(jobworker_value(COUNT_UNDONE)) > 0)
		ereport(ERROR,
				(errcode(ERRCODE_INTERNAL_ERROR),
				 errmsg("copy workers exited before all rows were copied")));
}
