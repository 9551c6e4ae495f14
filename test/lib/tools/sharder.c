/*-------------------------------------------------------------------------
 *
 * sharder.c
 *		Passes PostgreSQL a changed parse tree with the old text, as Citus does
 *		on its workers. test/lib/tools/extensions has the SQL.
 *
 * It does so in a function, and in a ProcessUtility hook.
 *
 *-------------------------------------------------------------------------
 */
#include <postgres.h>

#include <catalog/pg_class.h>
#include <catalog/pg_namespace.h>
#include <commands/extension.h>
#include <executor/executor.h>
#include <fmgr.h>
#include <tcop/tcopprot.h>
#include <tcop/utility.h>
#include <utils/builtins.h>
#include <utils/lsyscache.h>

PG_MODULE_MAGIC;

PG_FUNCTION_INFO_V1(sharder_run);

PGDLLEXPORT void _PG_init(void);

static ProcessUtility_hook_type next_hook;
static ExecutorStart_hook_type next_executor_start;

static Node *
parse(const char *sql)
{
	return linitial_node(RawStmt, pg_parse_query(sql))->stmt;
}

/* run(tree, text): runs the statement "tree", and says that it is "text" */
Datum
sharder_run(PG_FUNCTION_ARGS)
{
	PlannedStmt *pstmt = makeNode(PlannedStmt);

	pstmt->commandType = CMD_UTILITY;
	pstmt->utilityStmt = parse(text_to_cstring(PG_GETARG_TEXT_PP(0)));
	ProcessUtility(pstmt, text_to_cstring(PG_GETARG_TEXT_PP(1)), false, PROCESS_UTILITY_QUERY, NULL, NULL, None_Receiver, NULL);
	PG_RETURN_VOID();
}

/*
 * Renames a new table whose name begins with "hooked", and makes "hooked_unlogged" unlogged.
 * Takes over COPY of "hooked_result", which is no table.
 */
static void
process_utility(PlannedStmt *pstmt, const char *query, bool read_only_tree, ProcessUtilityContext context,
				ParamListInfo params, QueryEnvironment *env, DestReceiver *dest, QueryCompletion *qc)
{
	const RangeVar *copied = IsA(pstmt->utilityStmt, CopyStmt) ? castNode(CopyStmt, pstmt->utilityStmt)->relation : NULL;

	if (copied != NULL && strcmp(copied->relname, "hooked_result") == 0)
		return;
	if (IsA(pstmt->utilityStmt, CreateStmt) && strncmp(castNode(CreateStmt, pstmt->utilityStmt)->relation->relname, "hooked", 6) == 0)
	{
		RangeVar   *name;

		pstmt = copyObject(pstmt);
		name = castNode(CreateStmt, pstmt->utilityStmt)->relation;
		if (strcmp(name->relname, "hooked_unlogged") == 0)
			name->relpersistence = RELPERSISTENCE_UNLOGGED;
		name->relname = psprintf("%s_7", name->relname);
	}
	(next_hook ? next_hook : standard_ProcessUtility) (pstmt, query, read_only_tree, context, params, env, dest, qc);
}

/* Once the extension exists, every query relies on its catalogs. */
static void
executor_start(QueryDesc *query, int eflags)
{
	if (!creating_extension && OidIsValid(get_extension_oid("sharder", true)) &&
		!OidIsValid(get_relname_relid("pg_dist_node", PG_CATALOG_NAMESPACE)))
		elog(ERROR, "a query runs before the script of sharder");
	(next_executor_start ? next_executor_start : standard_ExecutorStart) (query, eflags);
}

void
_PG_init(void)
{
	next_executor_start = ExecutorStart_hook;
	ExecutorStart_hook = executor_start;
	next_hook = ProcessUtility_hook;
	ProcessUtility_hook = process_utility;
}
