/*-------------------------------------------------------------------------
 *
 * role.c
 *		Statements on roles and databases.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "parser/scanner.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/formatting.h"
#include "utils/syscache.h"

#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"
#include "entry/writeset.h"
#include "node/databases/databases.h"

/* ---------- CREATE ROLE, ALTER ROLE: a password is sent as its verifier ---------- */

static char *
verifier_of(const char *role)
{
	HeapTuple	tuple = SearchSysCacheCopy1(AUTHNAME, CStringGetDatum(role));
	bool		isnull = true;
	Datum		value = HeapTupleIsValid(tuple) ? SysCacheGetAttr(AUTHNAME, tuple, Anum_pg_authid_rolpassword, &isnull) : (Datum) 0;

	return isnull ? NULL : TextDatumGetCString(value);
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

	/* Skip the keywords. The token after them is the literal. */
	do
		token = core_yylex(&value, &at, scanner);
	while (token != 0 && (is_word(text +from + at, "encrypted") || is_word(text +from + at, "password")));
	*start = from + at;
	token = core_yylex(&value, &at, scanner);

	/* U&'...' can be followed by UESCAPE and one more string, which belong to the literal. */
	if (token == ScanKeywordTokens[ScanKeywordLookup("uescape", &ScanKeywords)] && core_yylex(&value, &at, scanner) != 0)
		token = core_yylex(&value, &at, scanner);
	*end = token == 0 ? (int) strlen(text) : from + at;
	scanner_finish(scanner);
}

/*
 * Returns the statement's text with the password replaced by the verifier that PostgreSQL has
 * stored. The plain password must not reach the log, and each member would salt it differently.
 */
char *
role_text(const DdlPlan *plan)
{
	const AlterRoleStmt *alter = IsA(plan->stmt, AlterRoleStmt) ? (AlterRoleStmt *) plan->stmt : NULL;
	const char *role = alter != NULL ? get_rolespec_name(alter->role) : castNode(CreateRoleStmt, plan->stmt)->role;
	List	   *options = alter != NULL ? alter->options : castNode(CreateRoleStmt, plan->stmt)->options;
	const bool	is_ordinary = alter != NULL && !is_member_of_role(get_role_oid(role, false), get_role_oid("quorum_admin", true));
	const char *prefix = is_ordinary ? WS_ORDINARY_PASSWORD : "";
	const DefElem *password = ddl_option(options, "password");
	const char *verifier = password != NULL ? verifier_of(role) : NULL;
	int			len;
	int			start = ddl_text_range(plan, &len);
	int			from;
	int			to;

	/* The statement has no password, or the password is null or empty. */
	if (verifier == NULL)
		return ddl_text_as_written(plan);

	find_literal(pnstrdup(plan->query, start + len), password->location, &from, &to);
	return psprintf("%s%s %s %s", prefix, pnstrdup(plan->query + start, from - start),
					quote_literal_cstr(verifier), pnstrdup(plan->query + to, start + len - to));
}

/* ---------- memberships: one key for all, since they must form no circle ---------- */

void
role_members_keys(DdlPlan *plan)
{
	foreach_node(DefElem, option, IsA(plan->stmt, AlterRoleStmt) ?
				 castNode(AlterRoleStmt, plan->stmt)->options :
				 castNode(CreateRoleStmt, plan->stmt)->options)
	{
		if (strstr(option->defname, "members") != NULL)
			ddlkeys_add_property(plan, InvalidOid, "memberships");
	}
}

void
grant_role_keys(DdlPlan *plan)
{
	const GrantRoleStmt *stmt = castNode(GrantRoleStmt, plan->stmt);
	const char *sql = ddl_text_as_written(plan);
	List	   *roles = stmt->grantor != NULL ? list_make1(stmt->grantor) : NIL;

	foreach_node(AccessPriv, granted, stmt->granted_roles)
	{
		RoleSpec   *role = makeNode(RoleSpec);

		role->roletype = ROLESPEC_CSTRING;
		role->rolename = granted->priv_name;
		roles = lappend(roles, role);
	}
	ddlkeys_add_roles(list_concat(roles, stmt->grantee_roles), false, plan->start_index);
	ddlkeys_add_property(plan, InvalidOid, "memberships");

	/*
	 * From PostgreSQL 16 on, GRANT ... WITH INHERIT FALSE withdraws rights too. Searching the text
	 * works with any major, and a false match only costs needless keys.
	 */
	ddlkeys_change_rights(plan, !stmt->is_grant || strstr(asc_tolower(sql, strlen(sql)), "false") ?
						  stmt->grantee_roles : NIL, stmt->behavior);
}

/* ---------- DROP OWNED, REASSIGN OWNED ---------- */

void
owned_reach(DdlPlan *plan)
{
	if (IsA(plan->stmt, DropOwnedStmt))
		ddl_reach_owned(plan, castNode(DropOwnedStmt, plan->stmt)->roles, true, castNode(DropOwnedStmt, plan->stmt)->behavior);
	else
		ddl_reach_owned(plan, castNode(ReassignOwnedStmt, plan->stmt)->roles, false, DROP_RESTRICT);
}

/* Other members would also act on what the roles have got meanwhile. */
void
owned_keys(DdlPlan *plan)
{
	plan->had_permanent = true; /* no hook reports privileges and large objects */
	ddlkeys_add_roles(IsA(plan->stmt, DropOwnedStmt) ? castNode(DropOwnedStmt, plan->stmt)->roles :
					  castNode(ReassignOwnedStmt, plan->stmt)->roles, true, plan->start_index);
}

/* ---------- ALTER ROLE ... SET, ALTER DATABASE ---------- */

/* ALTER ROLE ... SET may name no database, and then concerns all. */
static const char *
database_of(Node *stmt)
{
	return IsA(stmt, AlterRoleSetStmt) ? castNode(AlterRoleSetStmt, stmt)->database :
		IsA(stmt, AlterDatabaseSetStmt) ? castNode(AlterDatabaseSetStmt, stmt)->dbname : castNode(AlterDatabaseStmt, stmt)->dbname;
}

DdlRoute
database_route(Node *stmt)
{
	return database_of(stmt) == NULL || database_name_is_replicated(database_of(stmt)) ? DDL_REPLICATED : DDL_LOCAL;
}

/* ALTER ROLE ALL IN DATABASE is ALTER DATABASE. */
void
setting_keys(DdlPlan *plan)
{
	RoleSpec   *role = IsA(plan->stmt, AlterRoleSetStmt) ? castNode(AlterRoleSetStmt, plan->stmt)->role : NULL;

	ddlkeys_add_roles(role != NULL ? list_make1(role) : NIL, false, plan->start_index);
	if (database_of(plan->stmt) != NULL && databases_are_all())
		ddlkeys_add_referenced(DatabaseRelationId, get_database_oid(database_of(plan->stmt), false), false, plan->start_index);
	ddlkeys_add_property(plan, InvalidOid, psprintf("settings %s", role != NULL ? get_rolespec_name(role) : ""));
}
