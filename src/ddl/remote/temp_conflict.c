/*-------------------------------------------------------------------------
 *
 * temp_conflict.c
 *		Temporary objects that make a committed schema statement fail.
 *
 * A temporary view, or a table made with LIKE, can depend on what the
 * statement drops or alters. The trial reports that to the statement's client,
 * but it may have been skipped, or the object may be newer. Then the session
 * is terminated, as in a hot standby recovery conflict, since that is the only
 * safe way to remove its temporary objects.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"

#include "ddl/ddl.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"

#define EXIT_WAIT_MS	5000

/* The DETAIL of "other objects depend on it" lists them with their schemas, in any language. */
#define SCHEMAS_NAMED \
	"SELECT oid FROM pg_namespace WHERE pg_is_other_temp_schema(oid) AND strpos($1, nspname || '.') > 0"

/*
 * ALTER TABLE refuses with 0A000 if a view, a child or a column of the row type is in its way,
 * and does not always say which. So this finds all that use a relation named in the statement.
 */
#define SCHEMAS_USING_NAMED \
	"SELECT DISTINCT t.relnamespace FROM pg_depend d " \
	"JOIN pg_class t ON t.oid = CASE d.classid WHEN 'pg_class'::regclass THEN d.objid " \
	"WHEN 'pg_rewrite'::regclass THEN (SELECT ev_class FROM pg_rewrite WHERE oid = d.objid) END " \
	"JOIN pg_class p ON (d.refclassid, d.refobjid) IN ((p.tableoid, p.oid), ('pg_type'::regclass, p.reltype)) " \
	"WHERE pg_is_other_temp_schema(t.relnamespace) AND p.relpersistence <> 't' AND quorum._mentions($1, p.relname)"

/* 0 if no session uses it. */
static int
owner_of(Oid schema)
{
	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		PGPROC	   *proc = &ProcGlobal->allProcs[i];
		int			pid = proc->pid;

		if (pid != 0 && proc->databaseId == MyDatabaseId && proc->tempNamespaceId == schema)
			return pid;
	}
	return 0;
}

static void
empty_schema(Oid schema, const ErrorData *cause)
{
	ObjectAddress address = {NamespaceRelationId, schema, 0};
	int			pid = owner_of(schema);

	if (pid != 0)
	{
		ereport(LOG,
				(errmsg("pg_quorum: terminating process %d, whose temporary objects conflict with a committed schema change", pid),
				 errdetail_internal("%s", cause->message)));
		(void) internal_sql_get_result(psprintf("SELECT pg_terminate_backend(%d, %d)", pid, EXIT_WAIT_MS));
		return;
	}

	/*
	 * left by a crash; a session that takes the schema over needs this lock,
	 * too
	 */
	LockDatabaseObject(NamespaceRelationId, schema, 0, AccessExclusiveLock);
	if (owner_of(schema) == 0)
		performDeletion(&address, DROP_CASCADE, PERFORM_DELETION_INTERNAL | PERFORM_DELETION_QUIETLY |
						PERFORM_DELETION_SKIP_ORIGINAL | PERFORM_DELETION_SKIP_EXTENSIONS);
}

bool
temp_conflict_resolve(const ErrorData *cause)
{
	bool		named = cause->sqlerrcode == ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST;
	const char *text = named ? cause->detail : cause->context;
	List	   *schemas;
	ListCell   *lc;

	if (text == NULL || (!named && cause->sqlerrcode != ERRCODE_FEATURE_NOT_SUPPORTED))
		return false;
	jobworker_start_xact();
	schemas = internal_sql_column(named ? SCHEMAS_NAMED : SCHEMAS_USING_NAMED, SQL_TEXT(text));
	foreach(lc, schemas)
		empty_schema(atooid(lfirst(lc)), cause);
	jobworker_commit_xact();
	return schemas != NIL;
}
