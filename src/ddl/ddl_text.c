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
#include "catalog/pg_class.h"
#include "nodes/makefuncs.h"
#include "parser/scanner.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
#include "utils/varlena.h"

#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"

/* ---------- as it was written ---------- */

/* Of the statement in its query string: offset and length. */
int
ddl_text_range(const DdlPlan *plan, int *len)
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
	int			start = ddl_text_range(plan, &len);

	return pnstrdup(plan->query + start, len);
}

/* The offset of the first such keyword in the text. *next gets that of the token behind it. */
static int
find_keyword(const char *text, const char *keyword, int *next)
{
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(text, &extra, &ScanKeywords, ScanKeywordTokens);
	const int	wanted = ScanKeywordTokens[ScanKeywordLookup(keyword, &ScanKeywords)];
	core_YYSTYPE value;
	YYLTYPE		at = 0;
	int			token;

	do
		token = core_yylex(&value, &at, scanner);
	while (token != 0 && token != wanted);
	if (token == 0 || core_yylex(&value, next, scanner) == 0)
		elog(ERROR, "could not find \"%s\" in the statement", keyword);
	scanner_finish(scanner);
	return at;
}

/* Of a CREATE INDEX that has none. */
char *
ddl_text_with_index_name(const DdlPlan *plan, const char *name)
{
	const char *written = ddl_text_as_written(plan);
	int			table_at;
	const int	on = find_keyword(written, "on", &table_at);

	return psprintf("%s %s %s", pnstrdup(written, on), quote_identifier(name), written + on);
}

/* ---------- as the catalogs have it ---------- */

/* A session's settings may round a constant, or print the abbreviation of a time zone that reads as another. */
int
ddl_text_print_exactly(void)
{
	int			nest_level = NewGUCNestLevel();

	set_nested_option("DateStyle", "ISO");
	set_nested_option("IntervalStyle", "postgres");
	set_nested_option("extra_float_digits", "3");
	return nest_level;
}

char *
ddl_text_of_table(Oid relid)
{
	int			nest_level = ddl_text_print_exactly();
	char	   *definition = internal_sql_call_text("quorum._table_statement", relid);

	AtEOXact_GUC(true, nest_level);
	return definition;
}

/* ---------- the settings of a record ---------- */

void
ddl_add_setting(DdlPlan *plan, const char *name, const char *value)
{
	if (value != NULL && value[0] != '\0')
		plan->settings = lappend(lappend(plan->settings, pstrdup(name)), pstrdup(value));
}

void
ddl_text_add_item(StringInfo list, const char *item)
{
	appendStringInfo(list, "%s%s", list->len > 0 ? "," : "", quote_identifier(item));
}

List *
ddl_text_items(const char *list, int group)
{
	List	   *items;

	if (!SplitGUCList(pstrdup(list), ',', &items) || list_length(items) % group != 0)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("a list among the settings of another member's statement is malformed")));
	return items;
}

/* ---------- SET ... FROM CURRENT ---------- */

List *
ddl_set_clauses(Node *stmt)
{
	List	   *clauses = NIL;
	ListCell   *lc;

	if (IsA(stmt, AlterRoleSetStmt))
		return list_make1(makeDefElem("set", (Node *) castNode(AlterRoleSetStmt, stmt)->setstmt, -1));
	if (IsA(stmt, AlterDatabaseSetStmt))
		return list_make1(makeDefElem("set", (Node *) castNode(AlterDatabaseSetStmt, stmt)->setstmt, -1));
	foreach(lc, IsA(stmt, CreateFunctionStmt) ? castNode(CreateFunctionStmt, stmt)->options :
			IsA(stmt, AlterFunctionStmt) ? castNode(AlterFunctionStmt, stmt)->actions : NIL)
	{
		if (strcmp(lfirst_node(DefElem, lc)->defname, "set") == 0)
			clauses = lappend(clauses, lfirst(lc));
	}
	return clauses;
}

/* The clause is the first one from this offset on. search_path travels with the statement. */
static char *
with_current_value(char *text, int offset, const VariableSetStmt *set)
{
	int			at;
	char	   *head;

	if (set->kind != VAR_SET_CURRENT || (GetConfigOptionFlags(set->name, true) & GUC_LIST_QUOTE) != 0)
		return text;

	head = pnstrdup(text, offset + find_keyword(text +offset, "from", &at));
	return psprintf("%sTO %s%s", head, quote_literal_cstr(GetConfigOptionByName(set->name, NULL, false)),
					text +offset + at + strlen("current"));
}

/* Replaces each SET ... FROM CURRENT by the value, since the other members have other settings. */
char *
ddl_text_with_current_values(const DdlPlan *plan)
{
	const List *clauses = ddl_set_clauses(plan->stmt);
	char	   *text = ddl_text_as_written(plan);

	/* Go backwards, so that the locations of the remaining clauses stay valid. */
	for (int i = list_length(clauses) - 1; i >= 0; i--)
	{
		const DefElem *clause = list_nth_node(DefElem, clauses, i);

		text = with_current_value(text, Max(clause->location - Max(plan->pstmt->stmt_location, 0), 0), castNode(VariableSetStmt, clause->arg));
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

static char *
stored_bound(Oid partition)
{
	HeapTuple	tuple = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(partition));
	bool		isnull = true;
	Datum		stored = HeapTupleIsValid(tuple) ? SysCacheGetAttr(RELOID, tuple, Anum_pg_class_relpartbound, &isnull) : (Datum) 0;

	if (isnull)
		elog(ERROR, "partition %u has no bound", partition);
	return TextDatumGetCString(OidFunctionCall2(F_PG_GET_EXPR_PG_NODE_TREE_OID, stored, ObjectIdGetDatum(partition)));
}

/* A bound is computed once, when the statement is analysed: the others get the values. Text behind it may have been replaced. */
char *
ddl_text_with_bound(const DdlPlan *plan, char *written, Oid partition, const PartitionBoundSpec *bound)
{
	static const char introduction[] = "FOR VALUES ";
	char	   *values;
	int			nest_level;
	int			len;
	int			from = bound ? bound->location - ddl_text_range(plan, &len) : -1;

	if (from < 0 || bound->is_default || bound->strategy == PARTITION_STRATEGY_HASH || !get_rel_relispartition(partition))
		return written;
	nest_level = ddl_text_print_exactly();
	values = stored_bound(partition);
	AtEOXact_GUC(true, nest_level);
	Assert(strncmp(values, introduction, sizeof(introduction) - 1) == 0);
	return psprintf("%s%s%s", pnstrdup(written, from), values + sizeof(introduction) - 1,
					written + from + end_of_bound(written + from, bound->strategy == PARTITION_STRATEGY_RANGE ? 2 : 1));
}
