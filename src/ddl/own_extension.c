/*-------------------------------------------------------------------------
 *
 * own_extension.c
 *		CREATE EXTENSION pg_quorum where search_path has no schema, and its DROP in a restore.
 *
 * The control file names no schema (sqlsrc/01_placement.sql), so PostgreSQL
 * would ask for one, although the extension creates nothing in it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "nodes/makefuncs.h"
#include "utils/guc.h"

#include "ddl/ddl.h"
#include "ddl/statement_summary.h"
#include "lib/process_frame.h"
#include "node/databases/databases.h"

/* Returns the statement, or a copy of it with SCHEMA pg_catalog. */
PlannedStmt *
ddl_place_own_extension(PlannedStmt *pstmt)
{
	CreateExtensionStmt *stmt = (CreateExtensionStmt *) pstmt->utilityStmt;

	if (!IsA(stmt, CreateExtensionStmt) || strcmp(stmt->extname, "pg_quorum") != 0 ||
		ddl_option(stmt->options, "schema") != NULL)
		return pstmt;

	pstmt = copyObject(pstmt);
	stmt = (CreateExtensionStmt *) pstmt->utilityStmt;
	stmt->options = lappend(stmt->options, makeDefElem("schema", (Node *) makeString("pg_catalog"), -1));
	return pstmt;
}

bool
ddl_drops_own_extension(const DropStmt *stmt)
{
	return stmt->removeType == OBJECT_EXTENSION &&
		list_member(stmt->objects, makeString("pg_quorum"));
}

/* A restore goes on with CREATE EXTENSION IF NOT EXISTS. It turns check_function_bodies off. */
bool
ddl_skips_own_drop(const DropStmt *stmt)
{
	return ddl_drops_own_extension(stmt) && list_length(stmt->objects) == 1 &&
		stmt->behavior == DROP_RESTRICT && !check_function_bodies &&
		session_in_further_database() && !frame_is_trusted;
}
