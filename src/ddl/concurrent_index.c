/*-------------------------------------------------------------------------
 *
 * concurrent_index.c
 *		CREATE INDEX CONCURRENTLY and DROP INDEX CONCURRENTLY on replicated
 *		tables, and large indexes without CONCURRENTLY.
 *
 * They run outside of any transaction and wait for all others, so the apply
 * worker cannot run them: others wait for it. The statement runs to its end where it
 * was issued. Then an entry makes it a job of each other member: a row of
 * quorum.index_job, which a background worker there executes, independently of the
 * log's order. That is correct because such an index changes nothing that members have
 * to agree on. A unique one does, and is created without CONCURRENTLY (ddl.c).
 *
 * CREATE INDEX without CONCURRENTLY is part of its transaction, and the members that apply
 * it would commit nothing else while they build. So they make it such a job as well where
 * the table is large (indexjob_defer).
 *
 * The job's text is the index's definition as it was created, name included, so
 * that it means the same everywhere. A job is repeated until it is done: a
 * crash, a cancel or an error leaves an invalid index behind, which is
 * dropped first, and an index that exists is not created again. Jobs for the same name
 * run in their order. Entries of the log have priority over a job on the same table: the
 * worker is cancelled, and tries again.
 *
 * A later schema statement ran on its origin with the job done. Where that can matter to the
 * statement, the apply worker first finishes the job itself, in the same transaction
 * (indexjob_settle). Other jobs stay, and end if the statement drops an object that they
 * depend on, as the index did on the origin (indexjob_follow). The same goes for a statement
 * that is issued on a member with jobs, since the others may have done theirs.
 *
 * Until all members have an index, one without it may commit a row that the index cannot take.
 * The index then ends up invalid, as after a failed CREATE INDEX CONCURRENTLY on one server,
 * and must not make any entry fail.
 *
 * One worker a server, started by the apply worker when there is a job, gone when
 * there is none. It holds a session lock on quorum.index_job, which keeps a
 * second one waiting, and tells the apply worker which process to cancel. The
 * table is this server's own.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "executor/spi.h"
#include "access/relation.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "parser/parse_utilcmd.h"
#include "pgstat.h"
#include "storage/bufmgr.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/relcache.h"
#include "utils/resowner.h"
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"

#include "apply/apply.h"
#include "compat.h"
#include "lib/subxact.h"
#include "session/session.h"
#include "ddl/ddl_internal.h"
#include "ddl/concurrent_index.h"
#include "lib/background_job.h"
#include "capture/capture.h"
#include "lib/internal_sql.h"
#include "tables/tables.h"

PG_FUNCTION_INFO_V1(quorum_do_index_job);
PG_FUNCTION_INFO_V1(quorum_finish_index_jobs);

#define RETRY_MS	5000

/* CREATE INDEX on tables up to this size is carried out with its transaction. */
#define BUILD_AT_ONCE_BLOCKS	1024

/* how the text of a job begins */
#define CREATE_CONCURRENTLY "CREATE INDEX CONCURRENTLY "
#define DROP_CONCURRENTLY "DROP INDEX CONCURRENTLY "

/* ---------- where it was issued ---------- */

bool
indexjob_is(Node *stmt)
{
	return (IsA(stmt, IndexStmt) && ((IndexStmt *) stmt)->concurrent) ||
		(IsA(stmt, DropStmt) && ((DropStmt *) stmt)->concurrent);
}

static char *
dependencies_of(Oid relid)
{
	return ownsql_call_text("quorum._index_job_dependencies", relid);
}

/* The statement of the log that makes it a job of the other members. */
static char *
job_call(const char *schema, const char *name, const char *statement, const char *depends_on)
{
	return psprintf("SELECT quorum._index_job(%u, %s, %s, %s, %s)", node_id(),
					quote_literal_cstr(schema), quote_literal_cstr(name),
					quote_literal_cstr(statement), quote_literal_cstr(depends_on));
}

char *
indexjob_refresh_call(Oid view, bool concurrent, bool skip_data)
{
	char	   *schema = get_namespace_name(get_rel_namespace(view));
	char	   *name = get_rel_name(view);

	return job_call(schema, name,
					psprintf("REFRESH MATERIALIZED VIEW %s%s%s", concurrent ? "CONCURRENTLY " : "",
							 quote_qualified_identifier(schema, name), skip_data ? " WITH NO DATA" : ""),
					dependencies_of(view));
}

static void
name_index(IndexJob *job, Oid index)
{
	job->table = IndexGetRelation(index, false);
	job->schema = get_namespace_name(get_rel_namespace(index));
	job->name = get_rel_name(index);
	job->depends_on = dependencies_of(index);
}

IndexJob *
indexjob_before(Node *stmt)
{
	/* the statement ends transactions, and their memory with it */
	MemoryContext old = MemoryContextSwitchTo(PortalContext ? PortalContext : CurrentMemoryContext);
	IndexJob   *job = palloc0_object(IndexJob);
	Relation	rel;

	if (IsA(stmt, DropStmt))
	{
		List	   *names = linitial_node(List, ((DropStmt *) stmt)->objects);
		Oid			index = RangeVarGetRelid(makeRangeVarFromNameList(names), NoLock, true);

		if (OidIsValid(index) && get_rel_relkind(index) == RELKIND_INDEX)
			name_index(job, index);
	}
	else
	{
		job->table = RangeVarGetRelid(((IndexStmt *) stmt)->relation, NoLock, true);
		if (OidIsValid(job->table))
		{
			rel = relation_open(job->table, AccessShareLock);
			job->before = RelationGetIndexList(rel);
			relation_close(rel, AccessShareLock);
			if (((IndexStmt *) stmt)->idxname)
			{
				job->schema = get_namespace_name(get_rel_namespace(job->table));
				job->name = pstrdup(((IndexStmt *) stmt)->idxname);
			}
		}
	}
	MemoryContextSwitchTo(old);
	return job;
}

/* The index that came to be, or that IF NOT EXISTS found. */
static Oid
made_index(const IndexJob *job)
{
	Relation	rel = relation_open(job->table, AccessShareLock);
	List	   *fresh = list_difference_oid(RelationGetIndexList(rel), job->before);

	relation_close(rel, AccessShareLock);
	if (fresh != NIL)
		return llast_oid(fresh);
	return job->name ? get_relname_relid(job->name, get_namespace_oid(job->schema, false)) : InvalidOid;
}

/* The statement of a job that creates an index like this one. */
static char *
creation_of(Oid index)
{
	static const char create[] = "CREATE INDEX ";
	OwnSql		saved;
	char	   *text;

	/* with its tablespace, and under a search_path that has all names qualified */
	ownsql_become(&saved, GetUserId());
	text = pg_get_indexdef_string(index);
	ownsql_return(&saved);
	if (strncmp(text, create, strlen(create)) != 0)
		elog(ERROR, "unexpected definition of an index: %s", text);
	return psprintf(CREATE_CONCURRENTLY "IF NOT EXISTS %s", text + strlen(create));
}

void
indexjob_after(Node *stmt, IndexJob *job)
{
	char	   *statement;
	bool		pushed = !ActiveSnapshotSet();

	if (!OidIsValid(job->table))
		return;
	/* the statement has left us a transaction, and nothing in it */
	if (pushed)
		PushActiveSnapshot(GetTransactionSnapshot());
	if (IsA(stmt, DropStmt))
		statement = psprintf(DROP_CONCURRENTLY "IF EXISTS %s",
							 quote_qualified_identifier(job->schema, job->name));
	else
	{
		Oid			index = made_index(job);

		if (!OidIsValid(index))
			elog(ERROR, "could not find the index that was made");
		statement = creation_of(index);
		name_index(job, index);
	}
	if (pushed)
		PopActiveSnapshot();
	(void) logentry_submit(job_call(job->schema, job->name, statement, job->depends_on), false);
}

/* ---------- the apply worker ---------- */

static bool
is_waiting(void)
{
	return jobworker_execute("SELECT 1 FROM quorum.index_job LIMIT 1");
}

static JobWorker job_worker = {
	.function = "indexjob_main",
	.name = "pg_quorum index worker",
	.restart_s = RETRY_MS / 1000,
	.is_waiting = is_waiting,
	.due = true,
};

/* Schema, name of the index, statement, dependencies. */
static void
add_job(Datum *values)
{
	OwnSql		saved;
	Oid			types[] = {TEXTOID, TEXTOID, TEXTOID, TEXTOID};

	ownsql_begin(&saved);
	ownsql_run("INSERT INTO quorum.index_job (job_id, schema_name, index_name, statement, depends_on) "
			   "SELECT coalesce(max(job_id), 0) + 1, $1, $2, $3, $4::jsonb FROM quorum.index_job",
			   4, types, values, NULL, SPI_OK_INSERT);
	ownsql_end(&saved);
	job_worker.due = true;
}

/* For add_job(). */
static Datum *
job_to_create(Oid index)
{
	Datum	   *values = palloc_array(Datum, 4);

	values[0] = CStringGetTextDatum(get_namespace_name(get_rel_namespace(index)));
	values[1] = CStringGetTextDatum(get_rel_name(index));
	values[2] = CStringGetTextDatum(creation_of(index));
	values[3] = CStringGetTextDatum(dependencies_of(index));
	return values;
}

Datum
quorum_do_index_job(PG_FUNCTION_ARGS)
{
	OwnSql		saved;
	Oid			types[] = {TEXTOID, TEXTOID};
	Datum		values[] = {PG_GETARG_DATUM(1), PG_GETARG_DATUM(2), PG_GETARG_DATUM(3), PG_GETARG_DATUM(4)};

	logentry_require_applying("_index_job");
	if ((uint32) PG_GETARG_INT64(0) == node_id())
		PG_RETURN_VOID();
	ownsql_begin(&saved);
	/* what was to be created first has gone where the statement was issued */
	if (strncmp(text_to_cstring(PG_GETARG_TEXT_PP(3)), DROP_CONCURRENTLY, strlen(DROP_CONCURRENTLY)) == 0)
		ownsql_run("DELETE FROM quorum.index_job WHERE schema_name = $1 AND index_name = $2",
				   2, types, values, NULL, SPI_OK_DELETE);
	ownsql_end(&saved);
	add_job(values);
	PG_RETURN_VOID();
}

void
indexjob_recheck(void)
{
	job_worker.due = true;
}

void
indexjob_work(void)
{
	jobworker_iteration(&job_worker);
}

/* ---------- schema statements while jobs wait ---------- */

/* What travels as a statement runs in the transaction of its entry. */
static void
drop_concurrently(Node *stmt)
{
	ListCell   *lc;

	if (IsA(stmt, IndexStmt))
		((IndexStmt *) stmt)->concurrent = false;
	else if (IsA(stmt, DropStmt))
		((DropStmt *) stmt)->concurrent = false;
	else if (IsA(stmt, AlterTableStmt))
		foreach(lc, ((AlterTableStmt *) stmt)->cmds)
		{
			AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

			if (command->subtype == AT_DetachPartition)
				((PartitionCmd *) command->def)->concurrent = false;
		}
}

static bool
is_invalid_index(const char *schema, const char *name)
{
	Oid			schema_id = get_namespace_oid(schema, true);
	Oid			relid = OidIsValid(schema_id) ? get_relname_relid(name, schema_id) : InvalidOid;
	Relation	index;
	bool		invalid;

	if (!OidIsValid(relid) || get_rel_relkind(relid) != RELKIND_INDEX)
		return false;
	index = try_relation_open(relid, AccessShareLock);
	if (index == NULL)
		return false;
	invalid = !index->rd_index->indisvalid;
	relation_close(index, AccessShareLock);
	return invalid;
}

/* An attempt that did not finish may have left one; the origin has no index of that name. */
static void
drop_invalid_index(const char *schema, const char *name)
{
	if (is_invalid_index(schema, name))
		ownsql_run(psprintf("DROP INDEX %s", quote_qualified_identifier(schema, name)),
				   0, NULL, NULL, NULL, SPI_OK_UTILITY);
}

static bool
creates_index(const char *statement)
{
	return strncmp(statement, CREATE_CONCURRENTLY, strlen(CREATE_CONCURRENTLY)) == 0;
}

static void
run_utility(void *statement)
{
	ownsql_run(statement, 0, NULL, NULL, NULL, SPI_OK_UTILITY);
}

/* An index that only the catalogs know: later statements can name it, and REINDEX builds it. */
static void
define_invalid_index(void *statement)
{
	IndexStmt  *stmt = castNode(IndexStmt, linitial_node(RawStmt, pg_parse_query(statement))->stmt);
	Oid			table = RangeVarGetRelid(stmt->relation, ShareLock, false);
	Oid			index;

	stmt->tableSpace = NULL;
	index = compat_define_index_unbuilt(table, transformIndexStmt(table, stmt, statement)).objectId;
	CommandCounterIncrement();
	index_set_state_flags(index, INDEX_DROP_CLEAR_VALID);
	CommandCounterIncrement();
	index_set_state_flags(index, INDEX_DROP_SET_DEAD);
	CacheInvalidateRelcacheByRelid(table);
	CommandCounterIncrement();
}

/* The job's statement, in this transaction. */
static void
run_here(const char *schema, const char *name, const char *statement)
{
	char	   *create;
	ErrorData  *error;

	if (!creates_index(statement))
	{
		run_utility(psprintf("DROP INDEX %s", statement + strlen(DROP_CONCURRENTLY)));
		return;
	}
	drop_invalid_index(schema, name);
	create = psprintf("CREATE INDEX %s", statement + strlen(CREATE_CONCURRENTLY));
	error = subxact_try(run_utility, create);
	if (error == NULL)
		return;
	ereport(WARNING,
			(errcode(error->sqlerrcode),
			 errmsg("could not build index \"%s\" on this member: %s", name, error->message),
			 errhint("Remove the cause, then use REINDEX.")));
	(void) subxact_try(define_invalid_index, create);
}

/* What the statement gives another name or schema; NULL: nothing. */
static const char *
renamed_name(Node *stmt)
{
	Node	   *object;
	RangeVar   *relation;

	if (IsA(stmt, AlterEnumStmt))
		return ((AlterEnumStmt *) stmt)->oldVal;
	if (IsA(stmt, RenameStmt))
	{
		if (((RenameStmt *) stmt)->subname != NULL)
			return ((RenameStmt *) stmt)->subname;
		relation = ((RenameStmt *) stmt)->relation;
		object = ((RenameStmt *) stmt)->object;
	}
	else if (IsA(stmt, AlterObjectSchemaStmt))
	{
		relation = ((AlterObjectSchemaStmt *) stmt)->relation;
		object = ((AlterObjectSchemaStmt *) stmt)->object;
	}
	else
		return NULL;
	if (relation != NULL)
		return relation->relname;
	if (object != NULL && IsA(object, ObjectWithArgs))
		object = (Node *) ((ObjectWithArgs *) object)->objname;
	if (object != NULL && IsA(object, List))
		object = llast((List *) object);
	return object != NULL && IsA(object, String) ? strVal(object) : NULL;
}

static List *
with_partitions(const RangeVar *name)
{
	Oid			relid = RangeVarGetRelid(name, NoLock, true);

	return OidIsValid(relid) ? find_all_inheritors(relid, NoLock, NULL) : NIL;
}

/* The tables whose indexes the statement copies, or attaches to those of a partitioned table. */
static List *
uses_indexes_of(Node *stmt)
{
	List	   *tables = NIL;
	ListCell   *lc;

	if (IsA(stmt, IndexStmt) && ((IndexStmt *) stmt)->relation->inh)
		return list_delete_first(with_partitions(((IndexStmt *) stmt)->relation));
	if (IsA(stmt, CreateSchemaStmt))
		foreach(lc, ((CreateSchemaStmt *) stmt)->schemaElts)
			tables = list_concat(tables, uses_indexes_of(lfirst(lc)));
	if (IsA(stmt, CreateStmt))
		foreach(lc, ((CreateStmt *) stmt)->tableElts)
		{
			TableLikeClause *like = lfirst(lc);

			if (IsA(like, TableLikeClause) && (like->options & CREATE_TABLE_LIKE_INDEXES))
				tables = lappend_oid(tables, RangeVarGetRelid(like->relation, NoLock, true));
		}
	if (IsA(stmt, AlterTableStmt))
		foreach(lc, ((AlterTableStmt *) stmt)->cmds)
		{
			AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

			if (command->subtype == AT_AttachPartition)
				tables = list_concat(tables, with_partitions(((PartitionCmd *) command->def)->name));
			/* the origin has to find out whether they take the new values */
			if (command->subtype == AT_AlterColumnType && !replication_is_applying())
				tables = list_concat(tables, with_partitions(((AlterTableStmt *) stmt)->relation));
		}
	return tables;
}

static bool
is_drop_index(Node *stmt)
{
	return stmt != NULL && IsA(stmt, DropStmt) && ((DropStmt *) stmt)->removeType == OBJECT_INDEX;
}

/* Could an index that is still to be dropped make it fail? */
static bool
needs_indexes_dropped(Node *stmt)
{
	ListCell   *lc;

	if (IsA(stmt, AlterTableStmt))
		foreach(lc, ((AlterTableStmt *) stmt)->cmds)
			if (lfirst_node(AlterTableCmd, lc)->subtype == AT_AlterColumnType)
				return true;
	return (IsA(stmt, DropStmt) && !is_drop_index(stmt)) || IsA(stmt, DropOwnedStmt) || IsA(stmt, AlterExtensionStmt);
}

/*
 * Does it drop this index, which need not be built first then? If so the name is qualified in
 * the statement, which would otherwise find an index further back in the search path.
 */
static bool
drops_index(Node *stmt, List *search_path, const char *schema, const char *name)
{
	bool		first_in_path = search_path != NIL && linitial_oid(search_path) == get_namespace_oid(schema, true);
	ListCell   *lc;

	foreach(lc, is_drop_index(stmt) ? ((DropStmt *) stmt)->objects : NIL)
	{
		RangeVar   *dropped = makeRangeVarFromNameList(lfirst(lc));

		if (strcmp(dropped->relname, name) == 0 &&
			(dropped->schemaname ? strcmp(dropped->schemaname, schema) == 0 : first_in_path))
		{
			MemoryContext old = MemoryContextSwitchTo(GetMemoryChunkContext(stmt));

			lfirst(lc) = list_make2(makeString(pstrdup(schema)), makeString(pstrdup(name)));
			MemoryContextSwitchTo(old);
			return true;
		}
	}
	return false;
}

static Datum
oid_array(List *oids)
{
	ArrayBuildState *array = initArrayResult(OIDOID, CurrentMemoryContext, false);
	ListCell   *lc;

	foreach(lc, oids)
		accumArrayResult(array, ObjectIdGetDatum(lfirst_oid(lc)), false, OIDOID, CurrentMemoryContext);
	return makeArrayResult(array, CurrentMemoryContext);
}

/* The ids of the jobs that the statement needs done, as an array literal; NULL if none. */
static char *
jobs_before(Node *stmt, const char *query, Oid owner)
{
	MemoryContext caller = CurrentMemoryContext;
	const char *renamed = renamed_name(stmt);
	Oid			types[] = {TEXTOID, TEXTOID, OIDARRAYOID, BOOLOID, OIDOID};
	Datum		values[] = {CStringGetTextDatum(query), CStringGetTextDatum(renamed ? renamed : ""),
	oid_array(uses_indexes_of(stmt)), BoolGetDatum(needs_indexes_dropped(stmt)), ObjectIdGetDatum(owner)};
	OwnSql		saved;
	char	   *ids;

	ownsql_begin(&saved);
	ownsql_run("SELECT quorum._index_jobs_before($1, nullif($2, ''), $3, $4, $5)", 5, types, values, NULL, SPI_OK_SELECT);
	ids = ownsql_text(0, 1);
	if (ids != NULL)
		ids = MemoryContextStrdup(caller, ids);
	ownsql_end(&saved);
	return ids;
}

/* In this transaction. stmt is the statement that follows, or NULL. */
static void
finish_jobs(const char *ids, Node *stmt)
{
	List	   *search_path = fetch_search_path(false);
	OwnSql		saved;
	SPITupleTable *jobs;

	Assert(ddl_depth > 0);		/* or their statements would become jobs again */
	ownsql_begin(&saved);
	/* the index worker is cancelled, and waits until this transaction is over */
	run_utility("LOCK TABLE quorum.index_job IN EXCLUSIVE MODE");
	ownsql_run("WITH due AS (DELETE FROM quorum.index_job WHERE job_id = ANY ($1::bigint[]) AND NOT statement ^@ 'REFRESH' RETURNING *) "
			   "SELECT schema_name, index_name, statement FROM due ORDER BY job_id",
			   1, (Oid[]) {TEXTOID}, (Datum[]) {CStringGetTextDatum(ids)}, NULL, SPI_OK_SELECT);
	jobs = SPI_tuptable;
	for (uint64 i = 0; i < jobs->numvals; i++)
	{
		char	   *schema = SPI_getvalue(jobs->vals[i], jobs->tupdesc, 1);
		char	   *name = SPI_getvalue(jobs->vals[i], jobs->tupdesc, 2);
		char	   *statement = SPI_getvalue(jobs->vals[i], jobs->tupdesc, 3);

		if (!creates_index(statement) || !drops_index(stmt, search_path, schema, name))
			run_here(schema, name, statement);
	}
	ownsql_end(&saved);
}

Datum
quorum_finish_index_jobs(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_finish_index_jobs");
	if ((uint32) PG_GETARG_INT64(0) != node_id())
		PG_RETURN_VOID();
	ddl_depth++;
	PG_TRY();
	{
		finish_jobs(text_to_cstring(PG_GETARG_TEXT_PP(1)), NULL);
	}
	PG_FINALLY();
	{
		ddl_depth--;
	}
	PG_END_TRY();
	PG_RETURN_VOID();
}

static bool
has_jobs(void)
{
	Oid			jobs = get_relname_relid("index_job", get_namespace_oid("quorum", true));

	return OidIsValid(tables_catalog_oid()) && OidIsValid(jobs) && ownsql_has_rows(jobs);
}

/* What the waiting jobs depend on, as JSON; NULL if there are none. */
static char *
objects_of_jobs(void)
{
	if (!has_jobs())
		return NULL;
	return ownsql_get_result("SELECT jsonb_agg(d) FROM (SELECT job_id, o.* "
							 "FROM quorum.index_job, quorum._index_job_objects(depends_on) o) d");
}

/*
 * The session cannot wait for the index worker, which waits for its snapshot, nor build the
 * index in a transaction that may never end. So the apply worker does.
 */
char *
indexjob_settle_at_origin(Node *stmt, const char *query)
{
	char	   *ids = has_jobs() ? jobs_before(stmt, query, GetUserId()) : NULL;

	if (ids != NULL)
	{
		uint64		index = logentry_submit(psprintf("SELECT quorum._finish_index_jobs(%u, '%s')", node_id(), ids), true);

		(void) node_wait_applied(index, 0);
		AcceptInvalidationMessages();
	}
	return objects_of_jobs();
}

/* A volatile default does not count: the table is empty then (ddl_rows.c). */
static bool
may_rebuild_indexes(const AlterTableCmd *command)
{
	ListCell   *lc;

	if (command->subtype != AT_AddColumn)
		return command->subtype == AT_AlterColumnType || command->subtype == AT_SetAccessMethod;
	foreach(lc, ((ColumnDef *) command->def)->constraints)
		if (lfirst_node(Constraint, lc)->contype == CONSTR_GENERATED)
			return true;
	return get_typtype(LookupTypeNameOid(NULL, ((ColumnDef *) command->def)->typeName, true)) == TYPTYPE_DOMAIN;
}

/*
 * ALTER TABLE rebuilds invalid indexes, too, and would fail for the reason that made them so.
 * They become jobs instead; what a failed build has left is just dropped.
 */
static void
defer_invalid_indexes(const AlterTableStmt *stmt)
{
	bool		rebuilds = false;
	Oid			relid;
	Datum		tables;
	OwnSql		saved;
	SPITupleTable *indexes;
	ListCell   *lc;

	foreach(lc, stmt->cmds)
		rebuilds |= may_rebuild_indexes(lfirst_node(AlterTableCmd, lc));
	relid = rebuilds ? RangeVarGetRelid(stmt->relation, AccessExclusiveLock, true) : InvalidOid;
	if (!OidIsValid(relid))
		return;
	tables = oid_array(find_all_inheritors(relid, AccessExclusiveLock, NULL));
	ownsql_begin(&saved);
	ownsql_run("SELECT c.oid, (indisready OR NOT indislive) AND "
			   "NOT EXISTS (SELECT FROM quorum.index_job WHERE to_regclass(format('%I.%I', schema_name, index_name)) = c.oid) "
			   "FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = ANY ($1) AND relkind = 'i' "
			   "AND NOT (indisvalid OR indisunique OR indisexclusion OR relispartition)",
			   1, (Oid[]) {OIDARRAYOID}, &tables, NULL, SPI_OK_SELECT);
	indexes = SPI_tuptable;
	for (uint64 i = 0; i < indexes->numvals; i++)
	{
		Oid			index = atooid(SPI_getvalue(indexes->vals[i], indexes->tupdesc, 1));

		if (SPI_getvalue(indexes->vals[i], indexes->tupdesc, 2)[0] == 't')
			add_job(job_to_create(index));
		drop_invalid_index(get_namespace_name(get_rel_namespace(index)), get_rel_name(index));
	}
	ownsql_end(&saved);
}

PlannedStmt *
indexjob_settle(PlannedStmt *pstmt, const char *query, char **objects)
{
	PlannedStmt *applied = copyObject(pstmt);
	Node	   *stmt = applied->utilityStmt;
	Oid			table = IsA(stmt, IndexStmt) ? RangeVarGetRelid(((IndexStmt *) stmt)->relation, NoLock, true) : InvalidOid;
	char	   *ids = has_jobs() ? jobs_before(stmt, query, BOOTSTRAP_SUPERUSERID) : NULL;

	if (ids != NULL)
		finish_jobs(ids, stmt);
	if (IsA(stmt, AlterTableStmt) && !replication_in_trial())
		defer_invalid_indexes((AlterTableStmt *) stmt);
	*objects = objects_of_jobs();
	if (OidIsValid(table) && ((IndexStmt *) stmt)->idxname)
	{
		OwnSql		saved;

		ownsql_begin(&saved);
		drop_invalid_index(get_namespace_name(get_rel_namespace(table)), ((IndexStmt *) stmt)->idxname);
		ownsql_end(&saved);
	}
	if (is_drop_index(stmt))	/* it may never have been built */
		((DropStmt *) stmt)->missing_ok = true;
	drop_concurrently(stmt);
	return applied;
}

void
indexjob_follow(const char *objects)
{
	if (objects != NULL && has_jobs())
		(void) ownsql_get_result(psprintf("SELECT quorum._index_jobs_follow(%s)", quote_literal_cstr(objects)));
}

/* ---------- the apply worker: CREATE INDEX on a large table ---------- */

static bool
is_large_table(Oid relid)
{
	Relation	rel;
	bool		large;

	if (!OidIsValid(relid) || get_rel_relkind(relid) != RELKIND_RELATION)
		return false;
	rel = relation_open(relid, NoLock);
	large = RelationGetNumberOfBlocks(rel) > BUILD_AT_ONCE_BLOCKS;
	relation_close(rel, NoLock);
	return large;
}

/* True: the index will be built by a job, and the statement is done. */
bool
indexjob_defer(PlannedStmt *pstmt, const char *query)
{
	IndexStmt  *stmt = (IndexStmt *) pstmt->utilityStmt;
	Subxact		subxact;
	Datum	   *values = NULL;
	Oid			relid;
	Oid			index;

	if (!IsA(stmt, IndexStmt) || stmt->unique)
		return false;
	relid = RangeVarGetRelidExtended(stmt->relation, ShareLock, 0, RangeVarCallbackOwnsRelation, NULL);
	if (!is_large_table(relid))
		return false;

	/* in the catalogs for as long as it takes to say what it is */
	subxact_begin(&subxact);
	index = compat_define_index_unbuilt(relid, transformIndexStmt(relid, copyObject(stmt), query)).objectId;
	CommandCounterIncrement();
	if (OidIsValid(index))		/* else IF NOT EXISTS */
		values = job_to_create(index);
	subxact_end(&subxact, false);
	if (values != NULL)
		add_job(values);
	return true;
}

/* ---------- the index worker ---------- */

static MemoryContext job_context;

typedef struct Job
{
	char	   *id;
	char	   *schema;
	char	   *name;
	char	   *statement;
} Job;

/* As the client of a session would send it: on its own, outside a transaction. */
static void
run_alone(const char *statement)
{
	RawStmt    *raw;
	PlannedStmt *pstmt;
	MemoryContext old = MemoryContextSwitchTo(job_context);

	raw = linitial_node(RawStmt, pg_parse_query(statement));
	pstmt = makeNode(PlannedStmt);
	pstmt->commandType = CMD_UTILITY;
	pstmt->canSetTag = true;
	pstmt->utilityStmt = raw->stmt;
	pstmt->stmt_location = -1;

	debug_query_string = statement;
	pgstat_report_activity(STATE_RUNNING, statement);
	jobworker_start_xact();
	MemoryContextSwitchTo(job_context);
	ProcessUtility(apply_adapt_statement(pstmt), statement, false, PROCESS_UTILITY_TOPLEVEL, NULL, NULL,
				   None_Receiver, NULL);
	if (ActiveSnapshotSet())
		PopActiveSnapshot();
	CommitTransactionCommand();
	debug_query_string = NULL;
	MemoryContextSwitchTo(old);
}

static bool
next_job(Job *job)
{
	OwnSql		saved;
	bool		found;

	jobworker_start_xact();
	ownsql_begin(&saved);
	ownsql_run("SELECT job_id::text, schema_name, index_name, statement FROM quorum.index_job j "
			   "WHERE NOT EXISTS (SELECT FROM quorum.index_job e WHERE e.job_id < j.job_id "
			   "AND e.schema_name = j.schema_name AND e.index_name = j.index_name) "
			   "ORDER BY attempts, job_id LIMIT 1 FOR SHARE OF j",
			   0, NULL, NULL, NULL, SPI_OK_SELECT);
	found = SPI_processed > 0;
	if (found)
	{
		job->id = MemoryContextStrdup(job_context, ownsql_text(0, 1));
		job->schema = MemoryContextStrdup(job_context, ownsql_text(0, 2));
		job->name = MemoryContextStrdup(job_context, ownsql_text(0, 3));
		job->statement = MemoryContextStrdup(job_context, ownsql_text(0, 4));
		/* while the row is locked: quorum._index_jobs_follow() looks for this name */
		pgstat_report_appname(psprintf("job %s", job->id));
	}
	ownsql_end(&saved);
	jobworker_commit_xact();
	return found;
}

/* Left behind by an attempt that did not get to its end. */
static bool
is_invalid(const Job *job)
{
	bool		invalid;

	StartTransactionCommand();
	invalid = is_invalid_index(job->schema, job->name);
	CommitTransactionCommand();
	return invalid;
}

static void
run_job(const Job *job)
{
	MemoryContext old = MemoryContextSwitchTo(job_context);
	char	   *drop = psprintf("DROP INDEX CONCURRENTLY IF EXISTS %s",
								quote_qualified_identifier(job->schema, job->name));
	char	   *finish = psprintf("DELETE FROM quorum.index_job WHERE job_id = %s", job->id);

	MemoryContextSwitchTo(old);
	if (is_invalid(job))
		run_alone(drop);
	run_alone(job->statement);
	(void) jobworker_execute(finish);
	ereport(LOG, (errmsg("pg_quorum: done: %s", job->statement)));
}

/* The table or schema has gone meanwhile, or so changed that it makes no sense. */
static bool
is_obsolete(int sqlstate)
{
	return sqlstate == ERRCODE_UNDEFINED_TABLE || sqlstate == ERRCODE_UNDEFINED_SCHEMA ||
		sqlstate == ERRCODE_UNDEFINED_COLUMN || sqlstate == ERRCODE_WRONG_OBJECT_TYPE;
}

/* False: it has to be tried again. */
static bool
try_job(const Job *job)
{
	volatile bool done = true;

	PG_TRY();
	{
		run_job(job);
	}
	PG_CATCH();
	{
		ErrorData  *edata = jobworker_catch(job_context);

		pgstat_report_appname("");
		debug_query_string = NULL;
		ereport(LOG,
				(errcode(edata->sqlerrcode),
				 errmsg("pg_quorum: could not run \"%s\": %s", job->statement, edata->message),
				 edata->detail ? errdetail_internal("%s", edata->detail) : 0,
				 is_obsolete(edata->sqlerrcode) ? errhint("What it was for has gone.") :
				 errhint("It will be tried again; quorum.index_job lists what waits.")));
		if (is_obsolete(edata->sqlerrcode))
			(void) jobworker_execute(psprintf("DELETE FROM quorum.index_job WHERE job_id = %s", job->id));
		else
		{
			done = false;
			/* the view may have lost the unique index or the rows that CONCURRENTLY needs */
			if (!error_is_transient(edata->sqlerrcode))
				(void) jobworker_execute(psprintf("UPDATE quorum.index_job SET statement = regexp_replace(statement, "
												  "'(?<=^REFRESH MATERIALIZED VIEW) CONCURRENTLY', '') WHERE job_id = %s", job->id));
			(void) jobworker_execute(psprintf("UPDATE quorum.index_job SET attempts = attempts + 1, last_error = %s WHERE job_id = %s",
											  quote_literal_cstr(edata->message), job->id));
		}
	}
	PG_END_TRY();
	return done;
}

/* Only one at a time; an abort has taken the lock away. */
static void
lock_out_others(void)
{
	static LockRelId id;

	if (!OidIsValid(id.relId))
	{
		StartTransactionCommand();
		id.relId = get_relname_relid("index_job", get_namespace_oid("quorum", false));
		id.dbId = MyDatabaseId;
		CommitTransactionCommand();
	}
	StartTransactionCommand();
	LockRelationIdForSession(&id, ShareUpdateExclusiveLock);
	CommitTransactionCommand();
}

/* Session locks outlive a process that ends outside a transaction. */
static void
at_exit(int code, Datum arg)
{
	LockReleaseSession(DEFAULT_LOCKMETHOD);
}

void
indexjob_main(Datum arg)
{
	Job			job;

	jobworker_begin();
	job_context = AllocSetContextCreate(TopMemoryContext, "pg_quorum index job",
										ALLOCSET_DEFAULT_SIZES);
	/* what it does is known to the cluster */
	ddl_depth = 1;

	before_shmem_exit(at_exit, (Datum) 0);
	lock_out_others();
	while (next_job(&job))
	{
		if (!try_job(&job))
		{
			pgstat_report_activity(STATE_IDLE, NULL);
			node_pause(RETRY_MS);
			lock_out_others();
		}
		MemoryContextReset(job_context);
	}
	proc_exit(0);
}
