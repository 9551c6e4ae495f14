/*-------------------------------------------------------------------------
 *
 * publications.c
 *		Keeping the extension's tables out of publications.
 *
 * A subscriber learns of a table in two ways. It asks pg_get_publication_tables(),
 * whose calls we replace (lib/replace_calls.h); and it receives changes, which
 * 98_publications.sql keeps from being decoded.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"

#include "node/databases/databases.h"
#include "rows/store/apply.h"
#include "features/feed/feed.h"
#include "lib/internal_sql.h"
#include "lib/replace_calls.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_pg_get_publication_tables);

static bool
names_own_table(Datum row)
{
	bool		isnull;
	Datum		relid = GetAttributeByName(DatumGetHeapTupleHeader(row), "relid", &isnull);

	return tables_is_own(DatumGetObjectId(relid));
}

/* The original returns a row for each call, and keeps its state in fn_extra. */
Datum
quorum_pg_get_publication_tables(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	Datum		row;

	if (fcinfo->flinfo->fn_extra == NULL)
	{
		if (fcinfo->flinfo->fn_oid != replace_calls_of(F_PG_GET_PUBLICATION_TABLES))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_FUNCTION),
					 errmsg("pg_get_publication_tables() has other arguments in this version of PostgreSQL"),
					 errhint("Use view pg_publication_tables.")));
		replace_calls_check_privilege(fcinfo);
		fcinfo->flinfo->fn_extra = NULL;
	}
	do
		row = pg_get_publication_tables(fcinfo);
	while (result->isDone == ExprMultipleResult && names_own_table(row));
	return row;
}

/* The query that checks the outcome of this statement, or NULL. */
static const char *
check_for(Node *stmt)
{
	if (IsA(stmt, CreatePublicationStmt) || IsA(stmt, AlterPublicationStmt))
		return psprintf("SELECT quorum._check_publication(%s)",
						quote_literal_cstr(IsA(stmt, CreatePublicationStmt) ? castNode(CreatePublicationStmt, stmt)->pubname :
										   castNode(AlterPublicationStmt, stmt)->pubname));
	if ((IsA(stmt, DropStmt) && castNode(DropStmt, stmt)->removeType == OBJECT_PUBLICATION) || IsA(stmt, DropOwnedStmt) ||
		(IsA(stmt, RenameStmt) && castNode(RenameStmt, stmt)->renameType == OBJECT_PUBLICATION))
		return "SELECT quorum._check_feeds()";
	return NULL;
}

void
publications_after_utility(Node *stmt, bool failed)
{
	const char *check = failed || replication_is_applying() ? NULL : check_for(stmt);

	if (check != NULL && session_in_replicated_database() && OidIsValid(tables_catalog_oid()))
	{
		CommandCounterIncrement();
		(void) internal_sql_value(check);
	}
}
