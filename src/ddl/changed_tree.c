/*-------------------------------------------------------------------------
 *
 * changed_tree.c
 *		Schema statements whose parse tree does not match their text.
 *
 * The origin runs a statement's parse tree, and the other members run its text. Normally both say
 * the same. But another extension can pass PostgreSQL a tree that it has built or changed, with any
 * text: Citus parses a statement about a table, and puts the name of a shard into the tree. Members
 * would then change different objects. So we parse the text of every schema statement again, and
 * compare. This file guarantees that a text is replicated only if it parses to the tree that has
 * run.
 *
 * PostgreSQL cannot print a utility statement. If the trees differ only in names, we replace those
 * in the text. Most names have no location, so we try each token that is spelled like the old name,
 * and let the parser show which one is right. The result is used only if it parses to an equal
 * tree. A name that is missing from statements/names.c can therefore cause a refusal, but never a
 * wrong text.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/defrem.h"
#include "commands/extension.h"
#include "parser/parser.h"
#include "parser/scanner.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/varlena.h"

#include "ddl/ddl_internal.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "node/starting.h"
#include "rows/store/apply.h"

/* ---------- the text ---------- */

/*
 * Returns the text's only statement, or NULL if it has a syntax error or is not exactly one
 * statement. The parser holds no resources, so its errors need no subtransaction.
 */
Node *
ddl_parse_one(const char *text)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *volatile parsed = NIL;

	PG_TRY();
	{
		parsed = raw_parser(text, RAW_PARSE_DEFAULT);
	}
	PG_CATCH();
	{
		int			category = ERRCODE_TO_CATEGORY(geterrcode());

		/* A cancel or a lack of memory says nothing about the text, and must not be swallowed. */
		if (category != ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION && category != ERRCODE_FEATURE_NOT_SUPPORTED &&
			category != ERRCODE_DATA_EXCEPTION)
			PG_RE_THROW();
		MemoryContextSwitchTo(caller);
		FlushErrorState();
	}
	PG_END_TRY();
	return list_length(parsed) == 1 ? linitial_node(RawStmt, parsed)->stmt : NULL;
}

static bool
token_spells(const char *token, const char *identifier)
{
	List	   *parts;

	return SplitIdentifierString(pstrdup(token), '.', &parts) && list_length(parts) == 1 &&
		strcmp(linitial(parts), identifier) == 0;
}

/*
 * Returns the text with one token `old` replaced, such that name number `place` of ddl_names_in()
 * becomes `result`. Returns NULL if no token has that effect.
 */
static char *
replace_token(const char *text, const char *old, const char *replacement, int place, List *result)
{
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(text, &extra, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE		at = 0;
	char	   *found = NULL;

	while (found == NULL && core_yylex(&value, &at, scanner) != 0)
	{
		const char *token = extra.scanbuf + at; /* the scanner has terminated it */
		char	   *candidate;
		List	   *names;

		if (!token_spells(token, old))
			continue;

		/* The same word may also name something else, so check that the right name has changed. */
		candidate = psprintf("%s %s %s", pnstrdup(text, at), replacement, &text[at + strlen(token)]);
		names = ddl_names_in(ddl_parse_one(candidate));
		if (place < list_length(names) && equal(list_nth(names, place), result))
			found = candidate;
	}
	scanner_finish(scanner);
	return found;
}

/*
 * Replaces a qualified name part by part, since the parts of a trigger's name are not adjacent in
 * the text. The first part gets the qualifiers that are new. Returns NULL if that is impossible.
 */
static char *
replace_name(char *text, int place, List *old, List *new)
{
	int			added = list_length(new) - list_length(old);

	if (added < 0)
		return NULL;
	for (int i = list_length(old) - 1; i >= 0 && text != NULL; i--)
	{
		List	   *parts = list_copy_tail(list_truncate(list_copy(new), added + i + 1), i > 0 ? added + i : 0);
		List	   *result = list_concat(list_truncate(list_copy(old), i), list_copy_tail(new, i > 0 ? added + i : 0));

		if (!equal(parts, list_make1(list_nth(old, i))))
			text = replace_token(text, strVal(list_nth(old, i)), NameListToQuotedString(parts), place, result);
	}
	return text;
}

/* The query of a materialized view has been analyzed, so it cannot be compared. */
static bool
says_the_same(Node *parsed, Node *stmt)
{
	if (parsed != NULL && IsA(parsed, CreateTableAsStmt) && IsA(stmt, CreateTableAsStmt))
		return equal(ddl_names_in(parsed), ddl_names_in(stmt));
	return equal(parsed, stmt);
}

/* Its expressions are beyond the raw walker. */
static bool
is_transformed_index(Node *stmt)
{
	return IsA(stmt, IndexStmt) && castNode(IndexStmt, stmt)->transformed;
}

/* Citus builds this statement, to give each worker a range of values. Only options that take a number come out right. */
static char *
sequence_text(const AlterSeqStmt *stmt)
{
	char	   *text = psprintf("ALTER SEQUENCE %s", quote_qualified_identifier(stmt->sequence->schemaname, stmt->sequence->relname));

	foreach_ptr(DefElem, option, stmt->options)
	{
		text = psprintf("%s %s %s", text, option->defname, option->arg != NULL ? defGetString(option) : "");
	}
	return text;
}

/* The text of another tree, with the names of this one. NULL: they do not correspond. */
static char *
text_with_names_of(Node *stmt, char *text, Node *parsed)
{
	List	   *old = ddl_names_in(parsed);
	List	   *new;

	if (parsed == NULL || is_transformed_index(stmt))
		return NULL;
	new = ddl_names_in(stmt);
	if (list_length(old) != list_length(new))
		return NULL;
	for (int i = 0; i < list_length(old) && text != NULL; i++)
		text = replace_name(text, i, list_nth(old, i), list_nth(new, i));
	return text;
}

/* ---------- the statement ---------- */

/* IMPORT FOREIGN SCHEMA is sent as the statements that the foreign server's answer has led to. */
bool
ddl_is_part(const Utility *u)
{
	return u->context == PROCESS_UTILITY_SUBCOMMAND &&
		!(ddl_running != NULL && IsA(ddl_running->stmt, ImportForeignSchemaStmt) && IsA(u->pstmt->utilityStmt, CreateForeignTableStmt));
}

/* Those that are left out are sent as the catalogs describe their result, or as part of another statement. */
static bool
is_sent_as_text(const Utility *u)
{
	Node	   *stmt = u->pstmt->utilityStmt;

	if (IsA(stmt, CreateExtensionStmt) || (IsA(stmt, CreateTableAsStmt) && castNode(CreateTableAsStmt, stmt)->objtype == OBJECT_TABLE))
		return false;
	return ddl_ops(stmt)->route == DDL_REPLICATED && !ddl_is_part(u) && !creating_extension;
}

/* An extension's location need not lie within its text. */
static char *
text_of(const Utility *u)
{
	int			start = Max(u->pstmt->stmt_location, 0);
	const char *from = u->query + strnlen(u->query, start);

	return u->pstmt->stmt_location >= 0 && u->pstmt->stmt_len > 0 ? pnstrdup(from, u->pstmt->stmt_len) : pstrdup(from);
}

/* Locations in the tree refer to the text, so both are replaced. */
static void
use_text(Utility *u, const char *text)
{
	u->pstmt = copyObject(u->pstmt);
	u->pstmt->stmt_location = u->pstmt->stmt_len = 0;
	u->query = text;
	if (!IsA(u->pstmt->utilityStmt, CreateTableAsStmt))
		u->pstmt->utilityStmt = ddl_parse_one(text);
}

/*
 * While applying. The text in the log says what its origin has done, after all hooks. If a hook
 * that runs before ours has changed the tree again, as Citus would, take that back.
 */
static void
take_tree_from_text(Utility *u, char *text, Node *parsed)
{
	Node	   *stmt = u->pstmt->utilityStmt;

	/* An index job passes a tree that it has transformed on purpose. */
	if (parsed == NULL || is_transformed_index(stmt))
		return;
	use_text(u, text);
	if (IsA(stmt, CreateTableAsStmt))
		castNode(CreateTableAsStmt, u->pstmt->utilityStmt)->into->rel = castNode(CreateTableAsStmt, parsed)->into->rel;
}

/*
 * At the origin. If no text can be made, lacks_text gets the statement refused if it is replicated.
 */
static void
take_text_from_tree(Utility *u, char *text, Node *parsed)
{
	Node	   *stmt = u->pstmt->utilityStmt;

	if (parsed == NULL && IsA(stmt, AlterSeqStmt))
		text = sequence_text(castNode(AlterSeqStmt, stmt));
	else
		text = text_with_names_of(stmt, text, parsed);
	u->lacks_text = text == NULL || !says_the_same(ddl_parse_one(text), stmt);
	if (!u->lacks_text)
		use_text(u, text);
}

void
ddl_reconcile_text(Utility *u, bool after_other_hook)
{
	int			nest_level;
	char	   *text;
	Node	   *parsed;

	if (!is_sent_as_text(u) || !node_in_cluster() || (replication_is_applying() && (!after_other_hook || ddl_depth > 0)))
		return;

	/* The client has had the parser's notices. A newer major may have more keywords. */
	nest_level = NewGUCNestLevel();
	set_nested_option("client_min_messages", "error");
	set_nested_option("quote_all_identifiers", "on");
	text = text_of(u);
	parsed = ddl_parse_one(text);
	if (!says_the_same(parsed, u->pstmt->utilityStmt))
		(replication_is_applying() ? take_tree_from_text : take_text_from_tree) (u, text, parsed);
	AtEOXact_GUC(true, nest_level);
}
