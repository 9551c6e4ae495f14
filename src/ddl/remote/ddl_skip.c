/*-------------------------------------------------------------------------
 *
 * ddl_skip.c
 *		Which failed schema statements a member may skip.
 *
 * A member that cannot apply a committed statement normally stops applying, and retries until the
 * cause is removed. Going on would leave it with another schema than the others have.
 *
 * But a table that is not replicated has local rows on each member. A statement on such a table,
 * such as CREATE UNIQUE INDEX, can fail here although it has succeeded at its origin. That should
 * not take the member out of service. Skipping the statement leaves only that table different.
 *
 * So a statement is skipped only if all of these hold: it names no replicated table; it changes
 * nothing but such a table (DdlOps.skippable); and the failure comes from this member's copy of the
 * table. The last can be plain from the SQLSTATE. Otherwise apply_ddl.c finds it out by running the
 * statement on the emptied table, and rolling that back.
 *
 * A trial skips only what fails on rows. Any other error can still reach the origin's client.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/heap.h"
#include "catalog/namespace.h"

#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"
#include "rows/tables.h"

/*
 * Is the error plainly about rows? Or about a table, or a part of one, that this member lacks,
 * perhaps because it has skipped an earlier statement?
 */
static bool
comes_from_table(Node *stmt, int sqlstate)
{
	switch (ERRCODE_TO_CATEGORY(sqlstate))
	{
		case ERRCODE_DATA_EXCEPTION:
		case ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION:
		case ERRCODE_PROGRAM_LIMIT_EXCEEDED:
		case ERRCODE_PLPGSQL_ERROR:
		case ERRCODE_SQL_ROUTINE_EXCEPTION:
			return true;
		default:
			/* For GRANT, an undefined object is a role, and roles must be equal on all members. */
			return sqlstate == ERRCODE_UNDEFINED_TABLE || sqlstate == ERRCODE_UNDEFINED_COLUMN ||
				(sqlstate == ERRCODE_UNDEFINED_OBJECT && !IsA(stmt, GrantStmt));
	}
}

/* The parsed statement, if it is of a kind that may be skipped. Otherwise NULL. */
static Node *
parse_skippable(const char *statement)
{
	Node	   *stmt = ddl_parse_one(statement);

	return stmt != NULL && ddl_ops(stmt)->skippable != NULL && ddl_ops(stmt)->skippable(stmt) ? stmt : NULL;
}

/* For a statement that names no replicated table, and has failed with this error. */
bool
ddl_may_be_skipped(const char *statement, int sqlstate)
{
	Node	   *stmt = parse_skippable(statement);

	return stmt != NULL && comes_from_table(stmt, sqlstate);
}

/* The tables whose rows the statement may scan, as RangeVars. */
static List *
tables_of(Node *stmt)
{
	StatementSummary summary;

	if (stmt == NULL)
		return NIL;
	if (IsA(stmt, IndexStmt))
		return list_make1(castNode(IndexStmt, stmt)->relation);
	summary = ddl_summarize(stmt);
	if (summary.partition != NULL)
		return list_make2(summary.altered, summary.partition);
	return summary.altered != NULL ? list_make1(summary.altered) : NIL;
}

bool
ddl_scans_own_table(const char *statement)
{
	return tables_of(parse_skippable(statement)) != NIL;
}

/*
 * How many pages may the statement have to scan because of local tables? That sets its time limit.
 */
int64
ddl_scanned_pages(const char *statement)
{
	Node	   *stmt = ddl_parse_one(statement);
	List	   *tables = NIL;

	foreach_ptr(RangeVar, table, tables_of(stmt))
	{
		Oid			relid = RangeVarGetRelid(table, NoLock, true);

		/* An index of a replicated table is not built on its children, which may be local. */
		if (OidIsValid(relid) && !(IsA(stmt, IndexStmt) && tables_id_of_oid(relid) != 0))
			tables = list_concat(tables, ddl_altered_tables(relid));
	}

	/*
	 * A column's new type makes PostgreSQL check the foreign keys to it again, so count those
	 * tables.
	 */
	return own_rows_pages(tables, false) > 0 ? own_rows_pages(list_concat(tables, heap_truncate_find_FKs(tables)), true) : 0;
}

void
ddl_empty_scanned_tables(const char *statement)
{
	foreach_ptr(RangeVar, table, tables_of(parse_skippable(statement)))
		ddl_empty_until_rollback(RangeVarGetRelid(table, AccessExclusiveLock, true));
}
