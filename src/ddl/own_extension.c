/*-------------------------------------------------------------------------
 *
 * own_extension.c
 *		CREATE EXTENSION pg_quorum, where search_path has no schema.
 *
 * The control file names no schema (sqlsrc/01_placement.sql), so PostgreSQL
 * would ask for one, although the extension creates nothing in it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "nodes/makefuncs.h"

#include "ddl/ddl.h"

/* Returns the statement, or a copy of it with SCHEMA pg_catalog. */
PlannedStmt *
ddl_place_own_extension(PlannedStmt *pstmt)
{
	CreateExtensionStmt *stmt = (CreateExtensionStmt *) pstmt->utilityStmt;
	ListCell   *lc;

	if (!IsA(stmt, CreateExtensionStmt) || strcmp(stmt->extname, "pg_quorum") != 0)
		return pstmt;
	foreach(lc, stmt->options)
		if (strcmp(lfirst_node(DefElem, lc)->defname, "schema") == 0)
			return pstmt;

	pstmt = copyObject(pstmt);
	stmt = (CreateExtensionStmt *) pstmt->utilityStmt;
	stmt->options = lappend(stmt->options, makeDefElem("schema", (Node *) makeString("pg_catalog"), -1));
	return pstmt;
}
