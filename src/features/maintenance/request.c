/*-------------------------------------------------------------------------
 *
 * request.c
 *		Noting a client's maintenance for the other members.
 *
 * After the statement has run, we add a row to quorum._maintenance_request for each relation that
 * it has processed. The rows belong to the client's transaction, so a rollback takes them back. The
 * scheduler sends them later (schedule.c), so the client needs no majority and does not wait.
 *
 * A statement that processes several relations commits after each one. If it fails halfway, we add
 * the rows for the relations that it has finished, in a transaction of our own.
 *
 * Jobs run as a superuser. So a relation counts only if the client was allowed to process it:
 * VACUUM, ANALYZE and CLUSTER skip the others without an error.
 *
 * The rows are stored without the executor, which would refuse them in a read-only transaction.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_database.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "commands/vacuum.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/lmgr.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "compat.h"
#include "ddl/statement_summary.h"
#include "features/maintenance/maintenance_internal.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "lib/subxact.h"
#include "lib/tuple_scan.h"
#include "member/permits.h"
#include "node/databases/database_news.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "pg/session_settings.h"
#include "settings.h"

int			quorum_replicate_maintenance = REPLICATE_MAINTENANCE_AUTO;

/* The moment at which a statement began. */
typedef struct StatementStart
{
	TimestampTz time;
	TransactionId next_xid;
} StatementStart;

/* Set while we note the finished part of a statement that has failed, or that has SKIP_LOCKED. */
static const StatementStart *partial_statement = NULL;

static const TableShape maintenance_request_shape = {true,
{OIDOID, TEXTOID, TEXTOID, TEXTOID, INT4OID, TEXTARRAYOID}};

/* ---------- what a failed statement has finished ---------- */

/* This takes no lock on the table, since that lock may be what the statement has failed to get. */
static List *
indexes_of(Oid relid)
{
	List	   *indexes = NIL;

	foreach_tuple(row, catalog_scan(IndexRelationId, IndexIndrelidIndexId,
									{Anum_pg_index_indrelid, F_OIDEQ, ObjectIdGetDatum(relid)}))
		indexes = lappend_oid(indexes, tuple_form(Form_pg_index, row)->indexrelid);
	return indexes;
}

/*
 * Has the relation got a new file since the statement began? A new file means a new version of its
 * row in pg_class, whereas VACUUM and ANALYZE change that row in place. The upper bound rules out
 * the xmin of a frozen row, which can look recent after a wraparound.
 */
static bool
is_rebuilt_since(Oid relid, const StatementStart *start)
{
	HeapTuple	tuple = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(relid));
	const TransactionId xmin = HeapTupleIsValid(tuple) ? HeapTupleHeaderGetRawXmin(tuple->t_data) : InvalidTransactionId;

	return TransactionIdFollowsOrEquals(xmin, start->next_xid) && TransactionIdPrecedes(xmin, ReadNextTransactionId());
}

/*
 * Has the failed statement finished this relation? PostgreSQL does not report how far a statement
 * got, so we look for its traces. Those of another session can mislead us, but only into a needless
 * job. Without track_counts, VACUUM and ANALYZE leave no trace, and we assume that they have
 * finished.
 */
static bool
is_processed_since(Oid relid, const char *command, const StatementStart *start)
{
	const bool	is_analyze = strcmp(command, "ANALYZE") == 0;

	if (is_analyze || strcmp(command, "VACUUM") == 0)
		return !pgstat_track_counts ||
			internal_sql_value("SELECT 1 WHERE $3 <= CASE WHEN $2 THEN pg_stat_get_last_analyze_time($1) ELSE pg_stat_get_last_vacuum_time($1) END",
							   SQL_OID(relid), SQL_BOOL(is_analyze), SQL_ARG(TIMESTAMPTZOID, TimestampTzGetDatum(start->time))) != NULL;

	/* In a request for REINDEX, a TOAST table stands for its index. */
	foreach_oid(index, strcmp(command, "REINDEX") == 0 ? indexes_of(relid) : NIL)
	{
		if (get_index_isvalid(index) && is_rebuilt_since(index, start))
			return true;
	}
	return is_rebuilt_since(relid, start);
}

/* ---------- storing requests ---------- */

static void
store_request(Oid object, const char *command, const char *options, const char *columns)
{
	Relation	rel = own_table_check(table_open(relid_by_name("quorum", "_maintenance_request"),
												 RowExclusiveLock),
									  &maintenance_request_shape);
	const bool	is_analyze = strcmp(command, "ANALYZE") == 0;

	/* For the functions of indexes and statistics. A member of 1.3 would use it for all queries. */
	List	   *path = cluster_version_at_least(PGQ_V1_4) ?
		list_make2("search_path", namespace_search_path) : NIL;
	Datum		values[] = {
		ObjectIdGetDatum(object), CStringGetTextDatum(command), CStringGetTextDatum(options),
		CStringGetTextDatum(columns), Int32GetDatum(is_analyze ? default_statistics_target : 0),
		PointerGetDatum(strlist_to_textarray(list_concat(session_settings_resources(), path)))
	};
	bool		nulls[lengthof(values)] = {false};

	simple_heap_insert(rel, own_table_form_tuple(rel, lengthof(values), values, nulls));
	table_close(rel, NoLock);
	database_news_note_work();
}

/*
 * Stores a request if the other members have use for it. They have neither our temporary tables nor
 * the rows of our unlogged ones. The relation may also have been dropped, since we hold no lock on
 * it.
 */
static void
request_relation(Oid relid, const char *command, const char *options, const char *columns)
{
	if (SearchSysCacheExists1(RELOID, ObjectIdGetDatum(relid)) && get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT &&
		(partial_statement == NULL || is_processed_since(relid, command, partial_statement)))
		store_request(relid, command, options, columns);
}

/* ---------- the relations and options of a statement ---------- */

/* The tables and materialized views of a schema, or of the database for InvalidOid. */
static List *
all_tables(Oid schema)
{
	List	   *relids = NIL;

	foreach_tuple(row, catalog_scan(RelationRelationId, InvalidOid))
	{
		const FormData_pg_class *form = tuple_form(Form_pg_class, row);

		if ((form->relkind == RELKIND_RELATION || form->relkind == RELKIND_MATVIEW || form->relkind == RELKIND_PARTITIONED_TABLE) &&
			(!OidIsValid(schema) || form->relnamespace == schema))
			relids = lappend_oid(relids, form->oid);
	}
	return relids;
}

/*
 * The relation of that name, with its partitions at all levels; with_children adds inheritance
 * children too. The statement has run already, so we take no locks, and a name that is gone is no
 * error.
 */
static List *
named_relations(const RangeVar *name, bool with_children)
{
	const Oid	relid = RangeVarGetRelid(name, NoLock, true);

	if (!OidIsValid(relid))
		return NIL;
	if (with_children || (name->inh && RELKIND_HAS_PARTITIONS(get_rel_relkind(relid))))
		return find_all_inheritors(relid, NoLock, NULL);
	return list_make1_oid(relid);
}

static Oid
toast_table_of(Oid relid)
{
	HeapTuple	tuple = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(relid));

	return HeapTupleIsValid(tuple) ? ((Form_pg_class) GETSTRUCT(tuple))->reltoastrelid : InvalidOid;
}

bool
maintenance_option_is(List *options, const char *name, bool value)
{
	DefElem    *option = ddl_option(options, name);

	/* INDEX_CLEANUP can also be AUTO. */
	if (option == NULL || (option->arg != NULL && pg_strcasecmp(defGetString(option), "auto") == 0))
		return false;
	return defGetBoolean(option) == value;
}

static bool
may_maintain(Oid relid)
{
	return SearchSysCacheExists1(RELOID, ObjectIdGetDatum(relid)) && compat_may_maintain(relid, GetUserId());
}

/* ---------- VACUUM and ANALYZE ---------- */

/* The options that decide the result, and that every major knows. The others only tune the run. */
static char *
vacuum_options(List *options)
{
	static const char *const passed[] = {
		"freeze", "disable_page_skipping", "index_cleanup", "truncate", "process_toast"
	};
	StringInfoData list;

	initStringInfo(&list);
	for (size_t i = 0; i < lengthof(passed); i++)
	{
		if (ddl_option(options, passed[i]) != NULL)
			appendStringInfo(&list, "%s%s %s", list.len > 0 ? "," : "", passed[i],
							 maintenance_option_is(options, passed[i], true) ? "true" :
							 maintenance_option_is(options, passed[i], false) ? "false" : "auto");
	}
	return list.data;
}

static char *
column_numbers(Oid relid, List *names)
{
	StringInfoData list;

	initStringInfo(&list);
	foreach_ptr(Node, column, names)
		appendStringInfo(&list, "%s%d", list.len > 0 ? "," : "", get_attnum(relid, strVal(column)));
	return list.data;
}

static void
request_vacuum_of(const VacuumStmt *stmt, List *relids, List *columns)
{
	const bool	owns_database = compat_owns_database(MyDatabaseId, GetUserId());
	const char *command = maintenance_option_is(stmt->options, "full", true) ? "VACUUM FULL" : "VACUUM";
	const char *options = vacuum_options(stmt->options);

	foreach_oid(relid, relids)
	{
		/* PostgreSQL's rule for whether VACUUM has processed the relation, or has skipped it. */
		if (!(owns_database && !IsSharedRelation(relid)) && !may_maintain(relid))
			continue;
		if (stmt->is_vacuumcmd)
			request_relation(maintenance_option_is(stmt->options, "process_main", false) ? toast_table_of(relid) : relid, command, options, "");
		if (!stmt->is_vacuumcmd || maintenance_option_is(stmt->options, "analyze", true))
			request_relation(relid, "ANALYZE", "", column_numbers(relid, columns));
	}
}

static void
request_vacuum(const VacuumStmt *stmt)
{
	if (stmt->rels == NIL && !maintenance_option_is(stmt->options, "only_database_stats", true))
		request_vacuum_of(stmt, all_tables(InvalidOid), NIL);
	foreach_node(VacuumRelation, named, stmt->rels)
	{
		if (named->relation != NULL)
			request_vacuum_of(stmt, named_relations(named->relation, compat_vacuums_children(named->relation)), named->va_cols);
	}
}

/* ---------- CLUSTER ---------- */

/*
 * A job uses the index that is marked for CLUSTER when it runs, since that mark is replicated. The
 * marks that a partitioned table's CLUSTER leaves are not, so there we name each partition's index.
 */
static void
request_cluster(const ClusterStmt *stmt)
{
	const Oid	table = stmt->relation != NULL ? RangeVarGetRelid(stmt->relation, NoLock, true) : InvalidOid;

	foreach_oid(relid, stmt->relation != NULL ? named_relations(stmt->relation, false) :
				all_tables(InvalidOid))
	{
		foreach_oid(index, may_maintain(relid) ? indexes_of(relid) : NIL)
		{
			if (get_index_isclustered(index))
				request_relation(OidIsValid(table) && relid != table ? index : relid, "CLUSTER", "",
								 "");
		}
	}
}

/* ---------- REINDEX ---------- */

/*
 * An index that is still invalid was skipped by the statement. The name of a TOAST table's index
 * contains an OID, which means nothing on another member, so the request names that TOAST table
 * instead.
 */
static void
request_index(Oid index, const char *tablespace)
{
	if (get_rel_relkind(index) != RELKIND_INDEX || !get_index_isvalid(index))
		return;
	request_relation(IsToastNamespace(get_rel_namespace(index)) ? IndexGetRelation(index, true) : index, "REINDEX", tablespace, "");
}

/*
 * Has a REINDEX of a table, a schema or the database processed this table? The owner of a schema or
 * database may reindex all its tables, but no shared catalog. Catalogs cannot be reindexed
 * concurrently, and only some majors include them in REINDEX DATABASE.
 */
static bool
is_reindexed(const ReindexStmt *stmt, Oid relid)
{
	if (IsSharedRelation(relid) && !may_maintain(relid))
		return false;
	if (!IsCatalogRelationOid(relid))
		return stmt->kind != REINDEX_OBJECT_SYSTEM;
	return !maintenance_option_is(stmt->params, "concurrently", true) &&
		(stmt->kind != REINDEX_OBJECT_DATABASE || COMPAT_REINDEX_DATABASE_HAS_CATALOGS);
}

static void
request_reindex(const ReindexStmt *stmt)
{
	DefElem    *option = ddl_option(stmt->params, "tablespace");
	const char *tablespace = option != NULL ? defGetString(option) : "";
	const Oid	schema = stmt->kind == REINDEX_OBJECT_SCHEMA ? get_namespace_oid(stmt->name, false) : InvalidOid;

	foreach_oid(relid, stmt->relation != NULL ? named_relations(stmt->relation, false) :
				all_tables(schema))
	{
		if (stmt->kind == REINDEX_OBJECT_INDEX)
			request_index(relid, tablespace);
		else if (is_reindexed(stmt, relid))
		{
			foreach_oid(index, indexes_of(relid))
				request_index(index, tablespace);
			request_relation(toast_table_of(relid), "REINDEX", "", "");
		}
	}
}

/* ---------- ALTER DATABASE ... REFRESH COLLATION VERSION ---------- */

/* A DatabaseVisitor. */
static char *
request_default_collation(const char *unused)
{
	if (session_in_further_database())
		(void) database_install_extension("");
	jobworker_start_xact();
	store_request(DEFAULT_COLLATION_OID, "REFRESH VERSION", "", "");
	jobworker_commit_xact();
	return NULL;
}

/*
 * The jobs belong in the database that the statement names. A request in another database stays
 * after a rollback. That does no harm, since a member rebuilds its indexes before it records a version.
 */
static void
request_database_collation(const char *name)
{
	const Oid	database = get_database_oid(name, false);
	LOCKTAG		tag;

	if (database == MyDatabaseId)
		store_request(DEFAULT_COLLATION_OID, "REFRESH VERSION", "", "");
	if (database == MyDatabaseId || !database_name_is_replicated(name))
		return;

	/* The visitor needs this lock to connect, and the deadlock detector does not know that we wait for the visitor. */
	SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, database, 0);
	if (compat_lock_held_by_me(&tag, AccessExclusiveLock))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("database \"%s\" has been renamed in this transaction", name)));
	LockSharedObject(DatabaseRelationId, database, 0, RowExclusiveLock);
	UnlockSharedObject(DatabaseRelationId, database, 0, RowExclusiveLock);
	(void) database_visit(strcmp(name, quorum_database) == 0 ? HOME_DATABASE : database, request_default_collation, "");
}

/* ---------- any statement ---------- */

static void
request_statement(void *arg)
{
	Node	   *stmt = arg;

	if (IsA(stmt, VacuumStmt))
		request_vacuum(castNode(VacuumStmt, stmt));
	else if (IsA(stmt, ClusterStmt))
		request_cluster(castNode(ClusterStmt, stmt));
	else if (IsA(stmt, ReindexStmt))
		request_reindex(castNode(ReindexStmt, stmt));
	else if (IsA(stmt, AlterCollationStmt))
		store_request(get_collation_oid(castNode(AlterCollationStmt, stmt)->collname, false), "REFRESH VERSION", "", "");
	else
		request_database_collation(castNode(AlterDatabaseRefreshCollStmt, stmt)->dbname);
}

/*
 * Do the settings ask for this statement to be repeated on the other members?
 *
 * ALTER COLLATION is a schema statement, and replicated as such. But it is not sent if it changes
 * nothing here, while another member's library may have been updated later than ours. So it gets a
 * request too.
 */
static bool
is_for_other_members(Node *stmt)
{
	if (IsA(stmt, AlterCollationStmt))
		return quorum_replicate_ddl == QUORUM_DDL_ALL;
	if (!IsA(stmt, VacuumStmt) && !IsA(stmt, ClusterStmt) && !IsA(stmt, ReindexStmt) && !IsA(stmt, AlterDatabaseRefreshCollStmt))
		return false;
	if (!writer_is_single())
		return quorum_replicate_maintenance == REPLICATE_MAINTENANCE_ON && member_kind() == RAFT_KIND_DATA;

	/* A writer that has lost its majority is still the appointed one. */
	return quorum_replicate_maintenance != REPLICATE_MAINTENANCE_OFF && writer_node() == node_id();
}

/*
 * Does this statement get requests? Only in a client's session, and if the cluster has other
 * members that can apply them.
 */
static bool
is_passed_on(Node *stmt)
{
	return is_for_other_members(stmt) && writer_binds_process() && session_in_replicated_database() &&
		member_may(NEED_MEMBERSHIP) && !node_is_alone();
}

static void
request_with_snapshot(void *stmt)
{
	PushActiveSnapshot(GetTransactionSnapshot());
	request_statement(stmt);
	PopActiveSnapshot();
}

/*
 * Stores the requests for a statement. If `start` is given, the statement may have left relations
 * out, and only what it has finished since then is noted.
 *
 * An error here becomes a warning. VACUUM is the remedy when the server refuses new transaction ids
 * or has a full disk, and in both cases no row can be stored. It must not fail for that.
 */
static void
try_to_request(Node *stmt, const StatementStart *start)
{
	MemoryContext caller = CurrentMemoryContext;
	ErrorData  *error;

	partial_statement = start;
	CommandCounterIncrement();
	error = subxact_run(request_with_snapshot, stmt, true);
	if (error != NULL && error->sqlerrcode == ERRCODE_QUERY_CANCELED)
		ReThrowError(error);
	if (error != NULL)
		ereport(WARNING,
				(errcode(error->sqlerrcode),
				 errmsg("the other members will not repeat this statement: %s", error->message),
				 errhint("Run it again when the cause is removed, or run it on each member.")));
	MemoryContextSwitchTo(caller);
}

/*
 * Called with an error pending, which would roll our rows back. So we end the failed transaction
 * ourselves, as a procedure's ROLLBACK does, store the requests in a new one, and leave an empty
 * one for the error to abort.
 */
static void
request_finished_part(Node *stmt, const StatementStart *start)
{
	MemoryContext caller = CurrentMemoryContext;

	AbortCurrentTransaction();
	StartTransactionCommand();
	try_to_request(stmt, start);
	CommitTransactionCommand();
	StartTransactionCommand();
	MemoryContextSwitchTo(caller);
}

/* Outside a transaction block, where a statement can commit parts of its work. */
static void
execute_in_parts(const Utility *u)
{
	MemoryContext caller = CurrentMemoryContext;
	Node	   *stmt = copyObject(u->pstmt->utilityStmt);
	const StatementStart start = {GetCurrentTimestamp(), ReadNextTransactionId()};
	const uint64 commits = maintenance_commit_count();
	const bool	skips_locked = IsA(stmt, VacuumStmt) &&
		maintenance_option_is(castNode(VacuumStmt, stmt)->options, "skip_locked", true);

	PG_TRY();
	{
		utility_execute(u);
		try_to_request(stmt, skips_locked ? &start : NULL);
	}
	PG_CATCH();
	{
		ErrorData  *error;

		/*
		 * If the statement has committed nothing, there is nothing for the other members to repeat.
		 */
		if (maintenance_commit_count() == commits)
			PG_RE_THROW();
		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
		request_finished_part(stmt, &start);
		ReThrowError(error);
	}
	PG_END_TRY();
}

void
maintenance_execute_and_request(const Utility *u)
{
	if (u->context == PROCESS_UTILITY_TOPLEVEL && !IsTransactionBlock() && is_passed_on(u->pstmt->utilityStmt))
	{
		execute_in_parts(u);
		return;
	}
	utility_execute(u);
	if (is_passed_on(u->pstmt->utilityStmt))
		try_to_request(u->pstmt->utilityStmt, NULL);
}
