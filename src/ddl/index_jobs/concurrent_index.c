/*-------------------------------------------------------------------------
 *
 * concurrent_index.c
 *		CREATE INDEX CONCURRENTLY and DROP INDEX CONCURRENTLY on replicated
 *		tables, and large indexes without CONCURRENTLY.
 *
 * These run outside a transaction and wait for all other transactions. The
 * apply worker cannot do that, since other transactions wait for it. The
 * statement runs to its end where it was issued. Its last transaction has an
 * entry, which makes it a job wherever the apply worker commits that entry (on
 * the origin too, after a crash): a row of quorum.index_job, which a
 * background worker there executes, independently of the log's order. That is
 * correct because such an index changes nothing that members have to agree on.
 * A unique one does, and is created without CONCURRENTLY (ddl.c).
 *
 * CREATE INDEX without CONCURRENTLY is part of its transaction, and the
 * members that apply it would commit nothing else while they build. So they
 * make it such a job as well where the table is large (indexjob_defer).
 *
 * The job's text is the index's definition as it was created, name included,
 * so that it means the same everywhere. A job is repeated until it is done: a
 * crash, a cancel or an error leaves an invalid index behind, which is dropped
 * first, and an index that exists is not created again. Jobs for the same name
 * run in their order. Entries of the log have priority over a job on the same
 * table: the worker is cancelled, and tries again.
 *
 * For schema statements that come while jobs wait, see index_job_settle.c.
 *
 * So that a long job holds up only its own role, the scheduler starts a worker for each owner
 * whose jobs wait (background/index_workers.c). During a job a worker holds two session locks:
 * one for the owner, which keeps other workers off its jobs, and one on quorum.index_job,
 * which tells the apply worker whom to cancel. The table is this server's own.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "access/relation.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "parser/parse_utilcmd.h"
#include "pgstat.h"
#include "storage/bufmgr.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/relcache.h"
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/subxact.h"
#include "node/databases/database_news.h"
#include "rows/loading/tablesync_guard.h"
#include "ddl/ddl_internal.h"
#include "ddl/index_jobs/concurrent_index.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/user_text.h"
#include "lib/wait_point.h"
#include "rows/internal_entry.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_do_index_job);

/* CREATE INDEX on tables up to this size is carried out with its transaction. */
#define BUILD_AT_ONCE_BLOCKS	1024

/* ---------- where it was issued ---------- */

static char *
dependencies_of(Oid relid)
{
	return internal_sql_call_text("quorum._index_job_dependencies", relid);
}

/* The statement of the log that makes it a job of the other members. */
static char *
job_call(const char *schema, const char *name, const char *statement, const char *depends_on)
{
	return log_command(LOG_INDEX_JOB, "%s, %s, %s, %s",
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

/* The index that came to be, or that IF NOT EXISTS found. Invalid if it found a relation that no job could have made. */
static Oid
made_index(const IndexJob *job)
{
	List	   *fresh = list_difference_oid(ddl_indexes_of(job->table), job->before);
	Oid			found;

	if (fresh != NIL)
		return llast_oid(fresh);
	found = job->name ? relid_by_name(job->schema, job->name) : InvalidOid;
	return list_member_oid(job->before, found) && get_rel_relkind(found) == RELKIND_INDEX && !ddl_index_row(found)->indisunique ? found : InvalidOid;
}

/* The statement of a job that creates an index like this one. */
static char *
creation_of(Oid index)
{
	static const char create[] = "CREATE INDEX ";
	SavedRole	saved;
	char	   *text;

	/*
	 * with its tablespace, and under a search_path that has all names
	 * qualified
	 */
	user_code_begin(&saved, GetUserId());
	(void) ddl_text_print_exactly();
	set_nested_option("standard_conforming_strings", "on");
	text = pg_get_indexdef_string(index);
	user_code_end(&saved);
	if (strncmp(text, create, strlen(create)) != 0)
		elog(ERROR, "unexpected definition of an index: %s", text);
	return psprintf(CREATE_CONCURRENTLY "IF NOT EXISTS %s", text +strlen(create));
}

void
indexjob_after(Node *stmt, IndexJob *job)
{
	char	   *statement = NULL;
	Oid			index;
	bool		pushed = !ActiveSnapshotSet();

	if (!OidIsValid(job->table))
		return;
	ddlkeys_add_index_table(job->table);
	ddl_note_touched(RelationRelationId, job->table);
	if (pushed)
		PushActiveSnapshot(GetTransactionSnapshot());
	if (IsA(stmt, DropStmt))
		statement = psprintf(DROP_CONCURRENTLY "IF EXISTS %s",
							 quote_qualified_identifier(job->schema, job->name));
	else if (OidIsValid(index = made_index(job)))
	{
		statement = creation_of(index);
		name_index(job, index);
	}
	if (statement != NULL)
		ddl_put_own_statement(job_call(job->schema, job->name, statement, job->depends_on));
	if (pushed)
		PopActiveSnapshot();
}

/* ---------- adding jobs ---------- */

static void
add_job(const char *schema, const char *name, const char *statement, const char *depends_on)
{
	if (strncmp(statement, CREATE_CONCURRENTLY, strlen(CREATE_CONCURRENTLY)) == 0)
		statement = ddl_job_with_resources(statement);

	/*
	 * Refreshes must not pile up behind one that never ends. The new one
	 * stands for those that are far from being begun.
	 */
	(void) internal_sql_value("DELETE FROM quorum.index_job WHERE job_id IN (SELECT job_id FROM quorum.index_job WHERE job_id IN ("
							  "SELECT job_id FROM quorum.index_job WHERE (schema_name, index_name) = ($1, $2) AND $3 ^@ 'REFRESH' "
							  "AND statement = $3 ORDER BY job_id OFFSET 9) FOR UPDATE SKIP LOCKED)",
							  SQL_TEXT(schema), SQL_TEXT(name), SQL_TEXT(statement));

	/*
	 * by the clock, since trials and transactions applied ahead add jobs at
	 * the same time
	 */
	(void) internal_sql_value("INSERT INTO quorum.index_job (job_id, schema_name, index_name, statement, depends_on) "
							  "SELECT greatest(max(job_id) + 1, extract(epoch FROM clock_timestamp()) * 1000000), "
							  "$1, $2, $3, $4::jsonb FROM quorum.index_job",
							  SQL_TEXT(schema), SQL_TEXT(name), SQL_TEXT(statement), SQL_TEXT(depends_on));
	database_news_note_work();
}

void
indexjob_add(Oid index)
{
	add_job(get_namespace_name(get_rel_namespace(index)), get_rel_name(index), creation_of(index), dependencies_of(index));
}

Datum
quorum_do_index_job(PG_FUNCTION_ARGS)
{
	char	   *schema = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(1));
	char	   *statement = text_to_cstring(PG_GETARG_TEXT_PP(2));

	logentry_require_applying("_index_job");
	/* what was to be created first has gone where the statement was issued */
	if (strncmp(statement, DROP_CONCURRENTLY, strlen(DROP_CONCURRENTLY)) == 0)
		(void) internal_sql_value("DELETE FROM quorum.index_job WHERE schema_name = $1 AND index_name = $2", SQL_TEXT(schema), SQL_TEXT(name));
	add_job(schema, name, statement, text_to_cstring(PG_GETARG_TEXT_PP(3)));
	PG_RETURN_VOID();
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

/*
 * True: the index will be built by a job, and the statement is done. The trial of CREATE INDEX
 * CONCURRENTLY builds nothing on a table of any size, since it must keep no writer waiting.
 */
bool
indexjob_defer(PlannedStmt *pstmt, const char *query, bool was_concurrent)
{
	IndexStmt  *stmt = (IndexStmt *) pstmt->utilityStmt;
	Subxact		subxact;
	IndexJob	job = {0};
	char	   *statement = NULL;
	Oid			relid;
	Oid			index;

	if (!IsA(stmt, IndexStmt) || stmt->unique)
		return false;
	relid = RangeVarGetRelidExtended(stmt->relation, ShareLock, 0, RangeVarCallbackOwnsRelation, NULL);
	if (!(was_concurrent || is_large_table(relid)) || tables_is_asynchronous_oid(relid))
		return false;

	/* A joining server holds up no writer, and must not serve without its indexes. */
	if (tablesync_guard_active(relid))
		return false;

	/* in the catalogs for as long as it takes to say what it is */
	subxact_begin(&subxact);
	index = compat_define_index_unbuilt(relid, transformIndexStmt(relid, copyObject(stmt), query)).objectId;
	CommandCounterIncrement();
	if (OidIsValid(index))		/* else IF NOT EXISTS */
	{
		name_index(&job, index);
		statement = creation_of(index);
	}
	subxact_end(&subxact, false);
	if (was_concurrent)
		UnlockRelationOid(relid, ShareLock);	/* the origin may yet wait for a slower member */
	if (statement != NULL)
		add_job(job.schema, job.name, statement, job.depends_on);
	return true;
}

/* ---------- the index worker ---------- */

bool		indexjob_is_worker = false;

static MemoryContext job_context;

typedef struct Job
{
	char	   *id;
	char	   *schema;
	char	   *name;
	char	   *statement;
} Job;

IndexStmt *
indexjob_transform(IndexStmt *stmt, const char *statement, LOCKMODE lockmode, Oid *table)
{
	SavedRole	saved;

	*table = RangeVarGetRelid(stmt->relation, lockmode, false);
	user_code_begin_for(&saved, user_code_owner_of(*table));
	user_text_hide_checks();
	stmt = transformIndexStmt(*table, stmt, statement);
	user_text_show_checks();
	user_code_end(&saved);
	return stmt;
}

void
indexjob_execute(const char *statement, ProcessUtilityContext context)
{
	PlannedStmt *pstmt = makeNode(PlannedStmt);
	Node	   *stmt = linitial_node(RawStmt, pg_parse_query(statement))->stmt;
	Oid			table;

	if (IsA(stmt, IndexStmt))
	{
		IndexStmt  *index = (IndexStmt *) stmt;

		ddl_job_take_resources(statement, index->concurrent);
		ddl_adapt_tablespace(&index->tableSpace);
		stmt = (Node *) indexjob_transform(index, statement, index->concurrent ? ShareUpdateExclusiveLock : ShareLock, &table);

		/*
		 * PostgreSQL releases the table before it commits that the index is valid. An ALTER TABLE
		 * that waits for the table would take the index for a failed one, and drop it
		 * (indexjob_defer_invalid()). So we keep the table until the job's row is deleted.
		 */
		if (index->concurrent)
		{
			LockRelId	id = {table, MyDatabaseId};

			LockRelationIdForSession(&id, ShareUpdateExclusiveLock);
		}
	}
	pstmt->commandType = CMD_UTILITY;
	pstmt->canSetTag = true;
	pstmt->utilityStmt = stmt;
	pstmt->stmt_location = -1;
	ProcessUtility(pstmt, statement, false, context, NULL, NULL, None_Receiver, NULL);
}

/* As the client of a session would send it: on its own, outside a transaction. */
static void
run_alone(const char *statement)
{
	MemoryContext old = MemoryContextSwitchTo(job_context);

	debug_query_string = statement;
	pgstat_report_activity(STATE_RUNNING, statement);
	jobworker_start_xact();
	MemoryContextSwitchTo(job_context);
	indexjob_execute(statement, PROCESS_UTILITY_TOPLEVEL);
	WAIT_POINT("index-job-commit");
	if (ActiveSnapshotSet())
		PopActiveSnapshot();
	CommitTransactionCommand();
	debug_query_string = NULL;
	MemoryContextSwitchTo(old);
}

/* Workers choose their jobs one at a time. An abort takes the session locks away. */
static Oid
lock_jobs(void)
{
	LockRelId	id = {relid_by_name("quorum", "index_job"), MyDatabaseId};

	LockRelationOid(id.relId, ShareUpdateExclusiveLock);
	LockRelationIdForSession(&id, RowExclusiveLock);
	return id.relId;
}

static bool
lock_owner(Oid jobs, Oid owner)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, jobs, owner, 0);
	return LockAcquire(&tag, ExclusiveLock, true, true) != LOCKACQUIRE_NOT_AVAIL;
}

/* Of that role. */
static bool
next_job(Job *job, const char *role)
{
	Oid			jobs;
	List	   *rows;
	char	  **row;
	bool		found;

	jobworker_start_xact();
	MemoryContextSwitchTo(job_context);
	jobs = lock_jobs();
	rows = internal_sql_rows("SELECT job_id::text, schema_name, index_name, statement, owner "
							 "FROM quorum.index_job j JOIN quorum._startable_index_jobs() "
							 "USING (job_id) WHERE pg_get_userbyid(owner) = $1 "
							 "ORDER BY attempts, job_id LIMIT 1 FOR SHARE OF j", SQL_TEXT(role));
	row = rows != NIL ? linitial(rows) : NULL;
	found = row != NULL && lock_owner(jobs, atooid(row[4]));
	if (found)
	{
		*job = (Job) {row[0], row[1], row[2], row[3]};

		/*
		 * while the row is locked: quorum._index_jobs_follow() looks for this
		 * name
		 */
		pgstat_report_appname(psprintf("job %s", job->id));
	}
	jobworker_commit_xact();
	return found;
}

bool
indexjob_is_invalid_index(const char *schema, const char *name)
{
	const FormData_pg_index *index = ddl_index_row(relid_by_name(schema, name));

	return index != NULL && !index->indisvalid && get_rel_relkind(index->indexrelid) == RELKIND_INDEX;
}

static void
run_job(const Job *job)
{
	MemoryContext old = MemoryContextSwitchTo(job_context);
	char	   *drop = psprintf("DROP INDEX CONCURRENTLY IF EXISTS %s",
								quote_qualified_identifier(job->schema, job->name));
	char	   *finish = psprintf("DELETE FROM quorum.index_job WHERE job_id = %s", job->id);
	bool		is_invalid;

	MemoryContextSwitchTo(old);

	/* An attempt that did not get to its end leaves an invalid index behind. */
	StartTransactionCommand();
	is_invalid = indexjob_is_invalid_index(job->schema, job->name);
	CommitTransactionCommand();
	if (is_invalid)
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
				 is_obsolete(edata->sqlerrcode) ? errhint("The object that it refers to no longer exists.") :
				 errhint("It will be retried; see quorum.index_job for pending jobs.")));
		if (is_obsolete(edata->sqlerrcode))
			(void) jobworker_execute(psprintf("DELETE FROM quorum.index_job WHERE job_id = %s", job->id));
		else
		{
			done = false;

			/*
			 * the view may have lost the unique index or the rows that
			 * CONCURRENTLY needs
			 */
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

void
indexjob_main(Datum arg)
{
	const char *role = MyBgworkerEntry->bgw_extra;
	int64		end_us = node_monotonic_us() + JOBWORKER_TURN_US;

	jobworker_begin_as(NULL, FRAME_QUERIES);
	job_context = AllocSetContextCreate(TopMemoryContext, "pg_quorum index job",
										ALLOCSET_DEFAULT_SIZES);
	/* what it does is known to the cluster */
	ddl_depth = 1;
	indexjob_is_worker = true;
	/* PostgreSQL builds and refreshes as the owner, who may be a superuser. */
	user_code_act_for(BOOTSTRAP_SUPERUSERID);

	before_shmem_exit(jobworker_unlock_at_exit, (Datum) 0);
	WAIT_POINT("index-worker");
	for (bool more = true; more;)
	{
		Job			job;
		bool		done;

		MemoryContextSwitchTo(job_context);
		done = next_job(&job, role) && try_job(&job);
		LockReleaseSession(DEFAULT_LOCKMETHOD);
		MemoryContextReset(job_context);	/* until then, pgaudit refuses another statement */
		frame_reset_session();
		pgstat_report_activity(STATE_IDLE, NULL);

		/* A job that fails must not keep the slot. */
		more = done && node_monotonic_us() < end_us;
	}
	proc_exit(0);
}
