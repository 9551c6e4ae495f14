/*-------------------------------------------------------------------------
 *
 * merge_function.c
 *		Following a merge function that is renamed or moved.
 *
 * A table knows its function by name, since OIDs differ between members and a
 * table sync copies the setting. Each member notes the new name as it runs the
 * statement. The name that was set still comes first, so that a function can be
 * replaced by another of that name.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"

#include "features/async/async_tables.h"
#include "lib/backend_util.h"
#include "lib/database_number.h"
#include "lib/internal_sql.h"
#include "node/version.h"

static bool
may_move_functions(const Node *stmt)
{
	ObjectType	type;

	if (IsA(stmt, RenameStmt))
		type = ((const RenameStmt *) stmt)->renameType;
	else if (IsA(stmt, AlterObjectSchemaStmt))
		type = ((const AlterObjectSchemaStmt *) stmt)->objectType;
	else
		return false;
	return type == OBJECT_FUNCTION || type == OBJECT_ROUTINE || type == OBJECT_SCHEMA || type == OBJECT_EXTENSION;
}

void
merge_function_follow(const Utility *u)
{
	const char *before = NULL;

	/* A statement in an entry of 1.1 or earlier has left no such row on the other members. */
	if (may_move_functions(u->pstmt->utilityStmt) && session_in_home_database() &&
		OidIsValid(relid_by_name("quorum", "_async_merge_function")) && !entry_predates(PGQ_V1_2))
		before = internal_sql_value("SELECT json_agg(f) FROM quorum._async_merge_function f WHERE function IS NOT NULL");
	utility_execute(u);
	if (before == NULL)
		return;
	CommandCounterIncrement();
	(void) internal_sql_value("INSERT INTO quorum._async_moved_function SELECT table_id, moved "
							  "FROM json_populate_recordset(NULL::quorum._async_merge_function, $1::json) f JOIN pg_proc p ON p.oid = function, "
							  "format('%s.%I', pronamespace::regnamespace, proname) moved WHERE moved <> name "
							  "ON CONFLICT (table_id) DO UPDATE SET name = excluded.name", SQL_TEXT(before));
}
