/*-------------------------------------------------------------------------
 *
 * revived_indexes.c
 *		Invalid indexes that a statement makes valid.
 *
 * A concurrent build that fails leaves an invalid index at its origin only. Whatever rebuilds the
 * table's indexes makes that one valid: REINDEX, which is PostgreSQL's documented remedy, but also
 * TRUNCATE, VACUUM FULL or a new type of a column. The other members then have to get the index.
 *
 * We note the invalid indexes by name, since a rebuild can give them new OIDs, and look again after
 * the statement. An index that the others have already is sent too, which does no harm.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/ruleutils.h"

#include "ddl/ddl_internal.h"
#include "lib/backend_util.h"
#include "lib/user_code.h"
#include "node/writer/writer.h"
#include "rows/capture.h"
#include "rows/tables.h"

#define CREATE_UNIQUE	"CREATE UNIQUE INDEX "

/*
 * Appends an IndexJob for each invalid one among these rows of pg_index. The list lies in the
 * portal's memory, because a statement such as REINDEX CONCURRENTLY outlasts its transaction.
 */
static List *
with_invalid(List *jobs, const List *indexes)
{
	foreach_ptr(const FormData_pg_index, index, indexes)
	{
		MemoryContext old;
		IndexJob   *job;

		if (index->indisvalid || get_rel_relkind(index->indexrelid) != RELKIND_INDEX)
			continue;
		old = MemoryContextSwitchTo(PortalContext != NULL ? PortalContext : CurrentMemoryContext);
		job = palloc0_object(IndexJob);
		job->table = index->indrelid;
		job->schema = get_namespace_name(get_rel_namespace(index->indexrelid));
		job->name = get_rel_name(index->indexrelid);
		if (job->schema != NULL && job->name != NULL)
			jobs = lappend(jobs, job);
		MemoryContextSwitchTo(old);
	}
	return jobs;
}

List *
invalid_indexes_of(const List *tables)
{
	List	   *jobs = NIL;

	foreach_oid(table, tables)
	{
		foreach_oid(child, find_all_inheritors(table, NoLock, NULL))
			jobs = with_invalid(jobs, ddl_catalog_rows(IndexRelationId, IndexIndrelidIndexId,
													   Anum_pg_index_indrelid, 1, &child));
	}
	return jobs;
}

List *
invalid_indexes_anywhere(void)
{
	return with_invalid(NIL, ddl_catalog_rows(IndexRelationId, InvalidOid, 0, 0, NULL));
}

/*
 * All members have to begin enforcing a unique index at the same place in the log, so it is sent as
 * a statement of the table's owner and not as a job. If the owner may not create objects in the
 * schema, that statement would fail on the other members, and we send nothing.
 */
static void
send_unique(Oid table, Oid index)
{
	SavedRole	saved;

	user_code_begin(&saved, user_code_owner_of(table));
	(void) ddl_text_print_exactly();
	if (DatumGetBool(DirectFunctionCall2(has_schema_privilege_id, ObjectIdGetDatum(get_rel_namespace(table)), CStringGetTextDatum("CREATE"))))
	{
		keys_add_table_id(tables_id_of_oid(table), table);
		ddlkeys_add_index_table(table);
		ddl_note_touched(RelationRelationId, table);
		ddl_put_statement(psprintf(CREATE_UNIQUE "IF NOT EXISTS %s", pg_get_indexdef_string(index) + strlen(CREATE_UNIQUE)), false, NIL);
	}
	user_code_end(&saved);
}

void
revived_indexes_send(const List *were_invalid)
{
	/* REINDEX must also work on a reader and on a member that is cut off, which cannot send anything. */
	if (were_invalid == NIL || quorum_replicate_ddl == QUORUM_DDL_OFF || XactReadOnly ||
		!member_may(NEED_DDL_LOCK) || (writer_is_single() && !writer_is_here()))
		return;
	CommandCounterIncrement();
	foreach_ptr(IndexJob, job, were_invalid)
	{
		const Oid	index_id = relid_by_name(job->schema, job->name);
		const FormData_pg_index *index = ddl_index_row(index_id);
		const bool	is_replicated = tables_id_of_oid(job->table) != 0;

		/* The index of a constraint, and a part of a partitioned one, have never been on one member alone. */
		if (index == NULL || !index->indisvalid || OidIsValid(get_index_constraint(index_id)) || get_rel_relispartition(index_id))
			continue;

		/* A unique index of an ordinary table could fail on the local rows of another member. */
		if (!is_replicated && (index->indisunique || quorum_replicate_ddl != QUORUM_DDL_ALL || schema_is_system(get_rel_namespace(index_id), job->schema)))
			continue;

		/* Only REINDEX builds a unique index concurrently, as a copy of another. All members have any other. */
		if (index->indisunique && !equal_index_may_exist(index_id))
			continue;

		/* With no new index on the table, indexjob_after() sends the one that the job names. */
		job->before = ddl_indexes_of(job->table);
		if (index->indisunique)
			send_unique(job->table, index_id);
		else
			indexjob_after((Node *) makeNode(IndexStmt), job);
	}
}
