/*-------------------------------------------------------------------------
 *
 * ddl_text.c
 *		Producing the text in which a schema statement is replicated.
 *
 * Most statements are sent as written, with their search_path, role and
 * settings. Whatever PostgreSQL resolved in a way that another server might
 * not repeat is spelled out: a query's rows and columns, index names,
 * partition bounds, extension versions. Passwords are replaced by their
 * verifiers. Temporary objects and references to them are omitted.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "executor/spi.h"
#include "nodes/makefuncs.h"
#include "parser/scanner.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/ruleutils.h"
#include "utils/syscache.h"

#include "ddl/ddl_internal.h"
#include "lib/internal_sql.h"

/* ---------- as it was written ---------- */

/* Of the statement in its query string: offset and length. */
static int
statement_range(const DdlPlan *plan, int *len)
{
	int			start = Max(plan->pstmt->stmt_location, 0);

	*len = plan->pstmt->stmt_location >= 0 && plan->pstmt->stmt_len > 0 ?
		plan->pstmt->stmt_len : (int) strlen(plan->query + start);
	while (*len > 0 && isspace((unsigned char) plan->query[start + *len - 1]))
		(*len)--;
	return start;
}

char *
ddl_text_as_written(const DdlPlan *plan)
{
	int			len;
	int			start = statement_range(plan, &len);

	return pnstrdup(plan->query + start, len);
}

/* ---------- roles ---------- */

static char *
verifier_of(const char *role)
{
	HeapTuple	tuple = SearchSysCache1(AUTHNAME, CStringGetDatum(role));
	bool		isnull = true;
	Datum		value = (Datum) 0;
	char	   *verifier;

	if (HeapTupleIsValid(tuple))
		value = SysCacheGetAttr(AUTHNAME, tuple, Anum_pg_authid_rolpassword, &isnull);
	verifier = isnull ? NULL : TextDatumGetCString(value);
	if (HeapTupleIsValid(tuple))
		ReleaseSysCache(tuple);
	return verifier;
}

static bool
is_word(const char *text, const char *word)
{
	return pg_strncasecmp(text, word, strlen(word)) == 0;
}

/*
 * The literal behind [ENCRYPTED] PASSWORD, which begins at `from`: its place in the
 * text. The scanner knows all the ways to write one.
 */
static void
find_literal(const char *text, int from, int *start, int *end)
{
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(text +from, &extra, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE		at = 0;
	int			token;

	extra.escape_string_warning = false;
	do
		token = core_yylex(&value, &at, scanner);
	while (token != 0 && (is_word(text +from + at, "encrypted") || is_word(text +from + at, "password")));
	*start = from + at;
	token = core_yylex(&value, &at, scanner);
	*end = token == 0 ? (int) strlen(text) : from + at;
	scanner_finish(scanner);
}

static char *
with_verifier(const DdlPlan *plan, const char *role, List *options)
{
	ListCell   *lc;
	int			len;
	int			start = statement_range(plan, &len);

	foreach(lc, options)
	{
		DefElem    *option = lfirst_node(DefElem, lc);
		char	   *verifier = strcmp(option->defname, "password") == 0 ? verifier_of(role) : NULL;
		int			from;
		int			to;

		if (verifier == NULL)
			continue;
		find_literal(pnstrdup(plan->query, start + len), option->location, &from, &to);
		return psprintf("%s %s %s", pnstrdup(plan->query + start, from - start), quote_literal_cstr(verifier),
						pnstrdup(plan->query + to, start + len - to));
	}
	return ddl_text_as_written(plan);
}

/* ---------- SET ... FROM CURRENT ---------- */

/* The clause is the first one from this offset on. search_path travels with the statement. */
static char *
with_current_value(char *text, int offset, const VariableSetStmt *set)
{
	core_yy_extra_type extra;
	core_yyscan_t scanner;
	core_YYSTYPE value;
	YYLTYPE		at = 0;
	int			from = ScanKeywordTokens[ScanKeywordLookup("from", &ScanKeywords)];
	int			token;
	char	   *head;

	if (set->kind != VAR_SET_CURRENT || (GetConfigOptionFlags(set->name, true) & GUC_LIST_QUOTE) != 0)
		return text;

	scanner = scanner_init(text +offset, &extra, &ScanKeywords, ScanKeywordTokens);
	do
		token = core_yylex(&value, &at, scanner);
	while (token != 0 && token != from);
	head = pnstrdup(text, offset + at);
	if (core_yylex(&value, &at, scanner) == 0)
		elog(ERROR, "could not find FROM CURRENT in the statement");
	scanner_finish(scanner);
	return psprintf("%sTO %s%s", head, quote_literal_cstr(GetConfigOptionByName(set->name, NULL, false)),
					text +offset + at + strlen("current"));
}

static char *
with_current_values(const DdlPlan *plan, List *options)
{
	char	   *text = ddl_text_as_written(plan);

	/* backwards, so that locations stay valid */
	for (int i = list_length(options) - 1; i >= 0; i--)
	{
		DefElem    *option = list_nth_node(DefElem, options, i);

		if (strcmp(option->defname, "set") == 0)
			text = with_current_value(text, option->location - Max(plan->pstmt->stmt_location, 0),
									  castNode(VariableSetStmt, option->arg));
	}
	return text;
}

/* ---------- partition bounds ---------- */

/* Behind the parentheses of IN (...) or FROM (...) TO (...). */
static int
end_of_bound(const char *text, int groups)
{
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(text, &extra, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE		at = 0;
	int			depth = 0;
	int			token;

	extra.escape_string_warning = false;
	while ((token = core_yylex(&value, &at, scanner)) != 0)
	{
		if (token == '(')
			depth++;
		else if (token == ')' && --depth == 0 && --groups == 0)
			break;
	}
	scanner_finish(scanner);
	return token == 0 ? (int) strlen(text) : at + 1;
}

/* A bound is computed once, when the statement is analysed: the others get the values. */
static char *
with_bound(const DdlPlan *plan, Oid partition, const PartitionBoundSpec *bound)
{
	static const char introduction[] = "FOR VALUES ";
	HeapTuple	tuple;
	Datum		stored;
	bool		isnull = true;
	char	   *values;
	char	   *written;
	int			len;
	int			start = statement_range(plan, &len);
	int			from = bound ? bound->location - start : -1;

	if (from < 0 || !ddl_bound_differs(bound) || !OidIsValid(partition))
		return ddl_text_as_written(plan);
	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(partition));
	if (!HeapTupleIsValid(tuple))
		return ddl_text_as_written(plan);
	stored = SysCacheGetAttr(RELOID, tuple, Anum_pg_class_relpartbound, &isnull);
	if (isnull)
		elog(ERROR, "partition %u has no bound", partition);
	values = TextDatumGetCString(OidFunctionCall2(F_PG_GET_EXPR_PG_NODE_TREE_OID, stored, ObjectIdGetDatum(partition)));
	ReleaseSysCache(tuple);
	Assert(strncmp(values, introduction, sizeof(introduction) - 1) == 0);
	written = ddl_text_as_written(plan);
	return psprintf("%s%s%s", pnstrdup(written, from), values + sizeof(introduction) - 1,
					written + from + end_of_bound(written + from, bound->strategy == PARTITION_STRATEGY_RANGE ? 2 : 1));
}

static char *
with_bound_of_attached(const DdlPlan *plan, const AlterTableStmt *stmt)
{
	const AlterTableCmd *command = linitial_node(AlterTableCmd, stmt->cmds);
	const PartitionCmd *partition = (PartitionCmd *) command->def;

	/* it is the only command of its statement */
	if (command->subtype != AT_AttachPartition || !IsA(partition, PartitionCmd))
		return ddl_text_as_written(plan);
	return with_bound(plan, RangeVarGetRelid(partition->name, NoLock, true), partition->bound);
}

/* ---------- tables and indexes ---------- */

/* DROP of several relations, some of them temporary: the others. */
static char *
without_temporary(const DdlPlan *plan, const DropStmt *stmt)
{
	StringInfoData text;
	ListCell   *lc;
	int			n = 0;

	if (plan->dropped_temporary == NIL)
		return ddl_text_as_written(plan);
	initStringInfo(&text);
	appendStringInfo(&text, "%s ", plan->tag);
	foreach(lc, stmt->objects)
	{
		if (!list_member_int(plan->dropped_temporary, foreach_current_index(lc)))
			appendStringInfo(&text, "%s%s", n++ > 0 ? ", " : "IF EXISTS ", NameListToQuotedString(lfirst(lc)));
	}
	appendStringInfoString(&text, stmt->behavior == DROP_CASCADE ? " CASCADE" : "");
	return text.data;
}

/*
 * PostgreSQL takes an invalid index of a partition, left behind by CONCURRENTLY, for part of
 * the new one. The other members have none: they would build it, and may fail as it has.
 */
static void
check_parts_valid(const IndexStmt *stmt, Oid index)
{
	bool		valid = true;
	ListCell   *lc;

	if (OidIsValid(index) && stmt->relation->inh && get_rel_relkind(index) == RELKIND_PARTITIONED_INDEX)
		foreach(lc, find_all_inheritors(index, NoLock, NULL))
			valid &= get_rel_relkind(lfirst_oid(lc)) != RELKIND_INDEX || get_index_isvalid(lfirst_oid(lc));
	if (!valid)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a partition has an invalid index that would become part of \"%s\"", get_rel_name(index)),
				 errhint("Drop the invalid index first.")));
}

char *
ddl_text(const DdlPlan *plan)
{
	Node	   *stmt = plan->pstmt->utilityStmt;

	if (ddlkeys_only_temporary(plan))
		return NULL;

	/*
	 * a view of a temporary table is one, too; ALTER TABLE makes indexes of
	 * temporary children again
	 */
	if (!IsA(stmt, AlterTableStmt) && OidIsValid(plan->made) && SearchSysCacheExists1(RELOID, ObjectIdGetDatum(plan->made)) &&
		get_rel_persistence(plan->made) == RELPERSISTENCE_TEMP)
		return NULL;
	switch (nodeTag(stmt))
	{
		case T_CreateTableAsStmt:
			return ((CreateTableAsStmt *) stmt)->objtype == OBJECT_TABLE && OidIsValid(plan->made) ?
				internal_sql_call_text("quorum._table_statement", plan->made) : ddl_text_as_written(plan);
		case T_CreateStmt:
			return plan->copies_temporary && OidIsValid(plan->made) ?
				internal_sql_call_text("quorum._table_statement", plan->made) :
				with_bound(plan, plan->made, ((CreateStmt *) stmt)->partbound);
		case T_AlterTableStmt:
			return with_bound_of_attached(plan, (AlterTableStmt *) stmt);
		case T_IndexStmt:
			check_parts_valid((IndexStmt *) stmt, plan->made);
			return ((IndexStmt *) stmt)->idxname == NULL && OidIsValid(plan->made) &&
				get_rel_relkind(plan->made) == RELKIND_INDEX ?
				pg_get_indexdef_string(plan->made) : ddl_text_as_written(plan);
		case T_ClusterStmt:
			/* the order of rows is each server's own */
			return psprintf("ALTER TABLE %s CLUSTER ON %s",
							quote_qualified_identifier(((ClusterStmt *) stmt)->relation->schemaname,
													   ((ClusterStmt *) stmt)->relation->relname),
							quote_identifier(((ClusterStmt *) stmt)->indexname));
		case T_CreateExtensionStmt:
			return internal_sql_call_text("quorum._extension_statement",
										  get_extension_oid(((CreateExtensionStmt *) stmt)->extname, false));
		case T_CreateRoleStmt:
			return with_verifier(plan, ((CreateRoleStmt *) stmt)->role, ((CreateRoleStmt *) stmt)->options);
		case T_AlterRoleStmt:
			return with_verifier(plan, get_rolespec_name(((AlterRoleStmt *) stmt)->role),
								 ((AlterRoleStmt *) stmt)->options);
		case T_DropStmt:
			return without_temporary(plan, (DropStmt *) stmt);
		case T_CreateFunctionStmt:
			return with_current_values(plan, ((CreateFunctionStmt *) stmt)->options);
		case T_AlterFunctionStmt:
			return with_current_values(plan, ((AlterFunctionStmt *) stmt)->actions);
		case T_AlterRoleSetStmt:
			return with_current_value(ddl_text_as_written(plan), 0, ((AlterRoleSetStmt *) stmt)->setstmt);
		case T_AlterDatabaseSetStmt:
			return with_current_value(ddl_text_as_written(plan), 0, ((AlterDatabaseSetStmt *) stmt)->setstmt);
		case T_AlterTableMoveAllStmt:
			/* which tablespace a table lies in is each server's own */
			return NULL;
		default:
			return ddl_text_as_written(plan);
	}
}
