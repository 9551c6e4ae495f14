/*-------------------------------------------------------------------------
 *
 * index_job_settle.c
 *		Schema statements on a member that has index jobs left
 *		(concurrent_index.c).
 *
 * A later schema statement ran on its origin with the job done. Where that can
 * matter to the statement, the apply worker first finishes the job itself, in
 * the same transaction (indexjob_settle). Other jobs stay, and end if the
 * statement drops an object that they depend on, as the index did on the
 * origin (indexjob_follow). The same goes for a statement that is issued on a
 * member with jobs, since the others may have done theirs.
 *
 * Until all members have an index, one without it may commit a row that the
 * index cannot take. The index then ends up invalid, as after a failed CREATE
 * INDEX CONCURRENTLY on one server, and must not make any entry fail.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "rows/store/apply.h"
#include "compat.h"
#include "ddl/index_jobs/concurrent_index.h"
#include "ddl/ddl_internal.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "node/node.h"
#include "rows/internal_entry.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_finish_index_jobs);

/* ---------- a job in the apply worker ---------- */

/* An attempt that did not finish may have left one; the origin has no index of that name. */
static void
drop_invalid_index(const char *schema, const char *name)
{
	if (indexjob_is_invalid_index(schema, name))
		internal_sql_execute(psprintf("DROP INDEX %s", quote_qualified_identifier(schema, name)));
}

static bool
creates_index(const char *statement)
{
	return strncmp(statement, CREATE_CONCURRENTLY, strlen(CREATE_CONCURRENTLY)) == 0;
}

static void
build_index(void *statement)
{
	PushActiveSnapshot(GetTransactionSnapshot());
	indexjob_execute(statement, PROCESS_UTILITY_QUERY);
	PopActiveSnapshot();
	CommandCounterIncrement();
}

/* An index that only the catalogs know: later statements can name it, and REINDEX builds it. */
static void
define_invalid_index(void *statement)
{
	IndexStmt  *stmt = castNode(IndexStmt, linitial_node(RawStmt, pg_parse_query(statement))->stmt);
	Oid			table;
	Oid			index;

	stmt->tableSpace = NULL;
	stmt = indexjob_transform(stmt, statement, ShareLock, &table);
	index = compat_define_index_unbuilt(table, stmt).objectId;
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
		internal_sql_execute(psprintf("DROP INDEX %s", statement + strlen(DROP_CONCURRENTLY)));
		return;
	}
	drop_invalid_index(schema, name);
	create = psprintf("CREATE INDEX %s", statement + strlen(CREATE_CONCURRENTLY));
	error = subxact_try(build_index, create);
	if (error == NULL)
		return;
	ereport(WARNING,
			(errcode(error->sqlerrcode),
			 errmsg("could not build index \"%s\" on this member: %s", name, error->message),
			 errhint("Remove the cause, then use REINDEX.")));
	(void) subxact_try(define_invalid_index, create);
}

/* ---------- the jobs that a statement needs ---------- */

static bool
is_drop_index(Node *stmt)
{
	return stmt != NULL && IsA(stmt, DropStmt) && ((DropStmt *) stmt)->removeType == OBJECT_INDEX;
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
jobs_before(const IndexJobNeeds *needs, const char *query, Oid owner)
{
	return internal_sql_value("SELECT quorum._index_jobs_before($1, nullif($2, ''), $3, $4, $5)",
							  SQL_TEXT(query), SQL_TEXT(needs->renamed ? needs->renamed : ""),
							  SQL_ARG(OIDARRAYOID, oid_array(needs->tables)), SQL_BOOL(needs->drops), SQL_OID(owner));
}

/* ---------- before and after the statement ---------- */

/* In this transaction. stmt is the statement that follows, or NULL. */
static void
finish_jobs(const char *ids, Node *stmt)
{
	List	   *search_path = fetch_search_path(false);
	SavedRole	saved;
	SavedRole	door;
	List	   *jobs;
	ListCell   *lc;

	Assert(ddl_depth > 0);		/* or their statements would become jobs again */

	internal_sql_begin(&saved);
	/* the index worker is cancelled, and waits until this transaction is over */
	internal_sql_execute("LOCK TABLE quorum.index_job IN EXCLUSIVE MODE");
	jobs = internal_sql_rows("WITH due AS (DELETE FROM quorum.index_job WHERE job_id = ANY "
							 "($1::bigint[]) AND NOT statement ^@ 'REFRESH' RETURNING *) "
							 "SELECT schema_name, index_name, statement FROM due ORDER BY job_id",
							 SQL_TEXT(ids));

	/* PostgreSQL builds each index as its owner, who may be a superuser. */
	user_code_begin_for(&door, BOOTSTRAP_SUPERUSERID);
	set_nested_option("standard_conforming_strings", "on"); /* as the jobs were printed */
	foreach(lc, jobs)
	{
		char	  **job = lfirst(lc);

		if (!creates_index(job[2]) || !drops_index(stmt, search_path, job[0], job[1]))
			run_here(job[0], job[1], job[2]);
	}
	user_code_end(&door);
	internal_sql_end(&saved);
}

/*
 * Outside an applied statement. A session cannot wait for the index worker, which waits for its
 * snapshot, nor build the index in a transaction that may never end. So it asks the apply worker.
 */
static void
finish_jobs_now(const char *ids)
{
	if (ids == NULL)
		return;
	if (!replication_is_applying())
	{
		uint64		index = logentry_submit(log_command(LOG_FINISH_INDEX_JOBS, "%u, '%s'", node_id(), ids));

		while (!node_wait_applied(index, node_monotonic_us() + USECS_PER_SEC))
		{
			node_require(NEED_PROGRESS);
		}
		AcceptInvalidationMessages();
		return;
	}
	DDL_UNEXAMINED(finish_jobs(ids, NULL));
}

Datum
quorum_finish_index_jobs(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_finish_index_jobs");
	if ((uint32) PG_GETARG_INT64(0) == node_id())
		finish_jobs_now(text_to_cstring(PG_GETARG_TEXT_PP(1)));
	PG_RETURN_VOID();
}

void
indexjob_finish_table(Oid relid)
{
	finish_jobs_now(internal_sql_get_result(psprintf("SELECT quorum._index_jobs_before(NULL, NULL, '{%u}', false, %u)",
													 relid, BOOTSTRAP_SUPERUSERID)));
}

void
indexjob_finish_all(void)
{
	finish_jobs_now(internal_sql_get_result("SELECT array_agg(job_id) FROM quorum.index_job"));
}

/* Is any job waiting? */
static bool
indexjob_any(void)
{
	Oid			jobs = own_table_oid("index_job");
	bool		found;

	if (!OidIsValid(tables_catalog_oid()) || !OidIsValid(jobs))
		return false;
	found = internal_sql_has_rows(jobs);
	UnlockRelationOid(jobs, AccessShareLock);	/* every schema statement asks */
	return found;
}

/* What the waiting jobs depend on, as JSON; NULL if there are none. */
static char *
objects_of_jobs(void)
{
	if (!indexjob_any())
		return NULL;
	return internal_sql_get_result("SELECT jsonb_agg(d) FROM (SELECT job_id, o.* "
								   "FROM quorum.index_job, quorum._index_job_objects(depends_on) o) d");
}

char *
indexjob_settle_at_origin(const DdlPlan *plan)
{
	IndexJobNeeds needs = {0};

	if (!indexjob_any())
		return NULL;
	if (plan->ops->jobs != NULL)
		plan->ops->jobs(plan->stmt, &needs);
	finish_jobs_now(jobs_before(&needs, ddl_text_as_written(plan), GetUserId()));
	return objects_of_jobs();
}

/*
 * ALTER TABLE rebuilds invalid indexes, too, and would fail for the reason that made them so.
 * They become jobs instead; what a failed build has left is just dropped.
 */
void
indexjob_defer_invalid(Oid relid)
{
	Datum		tables;
	SavedRole	saved;
	List	   *indexes;
	ListCell   *lc;

	if (!OidIsValid(relid))
		return;

	/* Without the lock, an index that a job is still building could be dropped once it is valid. */
	LockRelationOid(relid, AccessExclusiveLock);
	tables = oid_array(find_all_inheritors(relid, AccessExclusiveLock, NULL));
	internal_sql_begin(&saved);
	indexes =
		internal_sql_rows("SELECT c.oid, (indisready OR NOT indislive) AND relname !~ "
						  "'_cc(new|old)[0-9]*$' AND NOT EXISTS (SELECT FROM quorum.index_job "
						  "WHERE to_regclass(format('%I.%I', schema_name, index_name)) = c.oid) "
						  "FROM pg_index JOIN pg_class c ON c.oid = indexrelid "
						  "WHERE indrelid = ANY ($1) AND relkind = 'i' "
						  "AND NOT (indisvalid OR indisunique OR indisexclusion OR relispartition)",
						  SQL_ARG(OIDARRAYOID, tables));
	foreach(lc, indexes)
	{
		char	  **row = lfirst(lc);
		Oid			index = atooid(row[0]);

		WAIT_POINT("invalid-index-found");
		if (row[1][0] == 't')
			indexjob_add(index);
		drop_invalid_index(get_namespace_name(get_rel_namespace(index)), get_rel_name(index));
	}
	internal_sql_end(&saved);
}

char *
indexjob_settle(const DdlOps *ops, Node *stmt, const char *query)
{
	Oid			table = IsA(stmt, IndexStmt) ? RangeVarGetRelid(((IndexStmt *) stmt)->relation, NoLock, true) : InvalidOid;
	IndexJobNeeds needs = {0};
	char	   *ids;
	char	   *objects;

	Assert(replication_is_applying());
	if (ops->jobs != NULL)
		ops->jobs(stmt, &needs);
	if (indexjob_any() && (ids = jobs_before(&needs, query, BOOTSTRAP_SUPERUSERID)) != NULL)
		finish_jobs(ids, stmt);
	if (needs.rebuilt != NULL)
		indexjob_defer_invalid(RangeVarGetRelid(needs.rebuilt, AccessExclusiveLock, true));
	objects = objects_of_jobs();
	if (OidIsValid(table) && ((IndexStmt *) stmt)->idxname)
	{
		SavedRole	saved;

		internal_sql_begin(&saved);
		drop_invalid_index(get_namespace_name(get_rel_namespace(table)), ((IndexStmt *) stmt)->idxname);
		internal_sql_end(&saved);
	}
	if (is_drop_index(stmt))	/* it may never have been built */
		((DropStmt *) stmt)->missing_ok = true;
	return objects;
}

void
indexjob_follow(const char *objects)
{
	if (objects != NULL && indexjob_any())
		(void) internal_sql_get_result(psprintf("SELECT quorum._index_jobs_follow(%s)", quote_literal_cstr(objects)));
}
