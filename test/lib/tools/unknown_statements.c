/*-------------------------------------------------------------------------
 *
 * unknown_statements.c
 *		Statements that no grammar produces, as those of a later PostgreSQL
 *		would look to us.
 *
 *-------------------------------------------------------------------------
 */
#include <postgres.h>

#include <fmgr.h>
#include <nodes/makefuncs.h>
#include <tcop/utility.h>
#include <utils/builtins.h>

PG_MODULE_MAGIC;

PG_FUNCTION_INFO_V1(unknown_statement);
PG_FUNCTION_INFO_V1(unknown_subcommand);

static void
run(Node *stmt)
{
	PlannedStmt *pstmt = makeNode(PlannedStmt);

	pstmt->commandType = CMD_UTILITY;
	pstmt->utilityStmt = stmt;
	pstmt->stmt_location = -1;
	ProcessUtility(pstmt, "", false, PROCESS_UTILITY_QUERY, NULL, NULL, None_Receiver, NULL);
}

/* unknown_statement() */
Datum
unknown_statement(PG_FUNCTION_ARGS)
{
	run((Node *) makeNode(ReplicaIdentityStmt));
	PG_RETURN_VOID();
}

/* unknown_subcommand(table text) - a known subcommand, then one behind the last of any major */
Datum
unknown_subcommand(PG_FUNCTION_ARGS)
{
	AlterTableStmt *stmt = makeNode(AlterTableStmt);
	AlterTableCmd *known = makeNode(AlterTableCmd);
	AlterTableCmd *unknown = makeNode(AlterTableCmd);

	known->subtype = AT_EnableRowSecurity;
	unknown->subtype = AT_ReAddStatistics + 2;
	stmt->objtype = OBJECT_TABLE;
	stmt->relation = makeRangeVar(NULL, text_to_cstring(PG_GETARG_TEXT_PP(0)), -1);
	stmt->cmds = list_make2(known, unknown);
	run((Node *) stmt);
	PG_RETURN_VOID();
}
