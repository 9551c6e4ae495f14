/*-------------------------------------------------------------------------
 *
 * tablesync_schema.c
 *		Copying the schema of replicated tables with pg_dump.
 *
 * The script of pg_dump (tablesync_dump.c) is split by the parser and run
 * statement by statement. Errors for objects other than relations (types,
 * functions, extensions) are tolerated, since they may already exist or not be
 * needed. If a replicated table does need one, its own statement fails, and that
 * is an error. quorum._check_sync() decides whether the member can do without the rest.
 *
 * The script needs a superuser, but most of it is users' text (lib/user_text.h).
 * Constraints are not validated: the source has done that for the same rows.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "commands/tablespace.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "parser/parser.h"
#include "parser/scanner.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "rows/store/apply.h"
#include "ddl/index_jobs/forced_index.h"
#include "lib/backend_util.h"
#include "lib/code_limit.h"
#include "lib/process_frame.h"
#include "lib/subxact.h"
#include "lib/user_code.h"
#include "lib/user_text.h"
#include "node/remote/member_role.h"
#include "node/version.h"
#include "pg/built_in_settings.h"
#include "copy/tablesync.h"
#include "copy/tablesync_internal.h"
#include "ddl/statement_summary.h"

PG_FUNCTION_INFO_V1(quorum_rehearse_schema);

#define MAX_PER_SUBXACT		1024	/* statements */

/* ---------- reading its script ---------- */

/* The first backslash outside of literals, names and comments; NULL if there is none. */
static char *
find_psql_command(char *script)
{
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(script, &extra, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE		location;
	int			token;

	do
		token = core_yylex(&value, &location, scanner);
	while (token != 0 && token != '\\');
	scanner_finish(scanner);
	return token != 0 ? script + location : NULL;
}

/* Blank out the commands for psql: \connect, \encoding, \restrict and so on. */
static void
blank_psql_lines(char *script)
{
	while ((script = find_psql_command(script)) != NULL)
		memset(script, ' ', strcspn(script, "\n"));
}

/* The relation that the statement is about, if any. */
static RangeVar *
target_of(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_CreateStmt:
		case T_CreateForeignTableStmt:
			return ((CreateStmt *) stmt)->relation;
		case T_CreateSeqStmt:
			return ((CreateSeqStmt *) stmt)->sequence;
		case T_AlterSeqStmt:
			return ((AlterSeqStmt *) stmt)->sequence;
		case T_IndexStmt:
			return ((IndexStmt *) stmt)->relation;
		case T_DeleteStmt:
			return ((DeleteStmt *) stmt)->relation;
		case T_CreateTrigStmt:
			return ((CreateTrigStmt *) stmt)->relation;
		case T_RuleStmt:
			return ((RuleStmt *) stmt)->relation;
		case T_ViewStmt:
			return ((ViewStmt *) stmt)->view;
		case T_CreateTableAsStmt:
			return ((CreateTableAsStmt *) stmt)->into->rel;
		case T_CreatePolicyStmt:
			return ((CreatePolicyStmt *) stmt)->table;
		case T_CreateStatsStmt:
			{
				List	   *from = ((CreateStatsStmt *) stmt)->relations;

				return from != NIL && IsA(linitial(from), RangeVar) ? linitial(from) : NULL;
			}
		case T_CommentStmt:
		case T_SecLabelStmt:
			return ddl_relation_of_object(ddl_object_of(stmt).type, ddl_object_of(stmt).name);
		case T_GrantStmt:
			{
				GrantStmt  *grant = (GrantStmt *) stmt;

				if (grant->targtype == ACL_TARGET_OBJECT && grant->objects != NIL &&
					(grant->objtype == OBJECT_TABLE || grant->objtype == OBJECT_SEQUENCE))
					return linitial(grant->objects);
				return NULL;
			}
		default:
			return ddl_summarize(stmt).alters_type ? NULL : ddl_summarize(stmt).altered;
	}
}

/*
 * Recent minor versions of PostgreSQL keep a number of their own among a column's options. A
 * pg_dump that does not know of it writes it out, and its server refuses it.
 *
 * Overwrites that option in the script with blanks. False if there is no other.
 */
static bool
blank_servers_own_option(char *script, Node *stmt)
{
	List	   *options = ddl_summarize(stmt).column_options;
	ListCell   *lc;

	foreach(lc, options)
	{
		char	   *from = script + lfirst_node(DefElem, lc)->location;
		char	   *to = from + strcspn(from, ",)");

		if (strcmp(lfirst_node(DefElem, lc)->defname, "pg_attver") != 0)
			continue;
		if (list_length(options) == 1)
			return false;
		/* with one comma */
		if (*to == ',')
			to++;
		else
			while (*from != ',')
				from--;
		memset(from, ' ', to - from);
	}
	return true;
}

static bool
is_of_interest(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_VariableSetStmt:	/* see setting_after() */
		case T_SelectStmt:
		case T_CreateSubscriptionStmt:
		case T_CreatedbStmt:
			return false;
		case T_CreateExtensionStmt:
			return strcmp(((CreateExtensionStmt *) stmt)->extname, "pg_quorum") != 0;
		case T_CommentStmt:
			return ((CommentStmt *) stmt)->objtype != OBJECT_EXTENSION ||
				strcmp(strVal(((CommentStmt *) stmt)->object), "pg_quorum") != 0;
		default:
			return true;
	}
}

/* Replace an existing function, since the source's version may be newer. */
static char *
statement_text(const char *script, const RawStmt *raw)
{
	int			len = raw->stmt_len > 0 ? raw->stmt_len : (int) strlen(script + raw->stmt_location);
	char	   *text = pnstrdup(script + raw->stmt_location, len);
	char	   *create;

	if (!IsA(raw->stmt, CreateFunctionStmt) || ((CreateFunctionStmt *) raw->stmt)->replace)
		return text;

	/*
	 * from PostgreSQL 18 on, the text does not include the comment that
	 * precedes it
	 */
	create = strstr(psprintf("\n%s", text), "\nCREATE ");
	return create == NULL ? text :
				psprintf("CREATE OR REPLACE %s", create + strlen("\nCREATE "));
}

/* A dump names a tablespace, an access method and an unusual grantor by an earlier SET. */
static const char *
setting_after(Node *stmt, const char *name, const char *before)
{
	if (IsA(stmt, VariableSetStmt) && strcmp(((VariableSetStmt *) stmt)->name, name) == 0)
		return ExtractSetVariableArgs((VariableSetStmt *) stmt);
	return before;
}

List *
tablesync_parse(char *script)
{
	List	   *statements = NIL;
	const char *grantor = NULL;
	const char *tablespace = NULL;
	const char *method = NULL;
	int			owned = 0;
	ListCell   *lc;

	blank_psql_lines(script);
	foreach(lc, raw_parser(script, RAW_PARSE_DEFAULT))
	{
		RawStmt    *raw = lfirst_node(RawStmt, lc);
		TablesyncStatement *statement;

		grantor = setting_after(raw->stmt, "session_authorization", grantor);
		tablespace = setting_after(raw->stmt, "default_tablespace", tablespace);
		method = setting_after(raw->stmt, "default_table_access_method", method);
		if (!is_of_interest(raw->stmt) || !blank_servers_own_option(script, raw->stmt))
			continue;
		statement = palloc0(sizeof(TablesyncStatement));
		statement->text = statement_text(script, raw);
		statement->stmt = raw->stmt;
		statement->target = target_of(raw->stmt);
		statement->tablespace = tablespace;
		statement->method = IsA(raw->stmt, CreateStmt) || IsA(raw->stmt, CreateTableAsStmt) ?
			method : NULL;
		statement->grantor = IsA(raw->stmt, GrantStmt) ? grantor : NULL;
		statements = lappend(statements, statement);
		while (owned < list_length(statements) && ddl_summarize(raw->stmt).new_owner != NULL)
			((TablesyncStatement *) list_nth(statements, owned++))->next_owner = ddl_summarize(raw->stmt).new_owner;
	}
	return statements;
}

/* ---------- running it ---------- */

static void
execute_for(Oid owner, const char *text)
{
	SavedRole	saved;

	user_code_begin_for(&saved, owner);
	if (SPI_connect() != SPI_OK_CONNECT)
		elog(ERROR, "SPI_connect failed");
	internal_sql_execute(text);
	SPI_finish();
	user_code_end(&saved);
}

static void
execute_for_superuser(void *text)
{
	execute_for(BOOTSTRAP_SUPERUSERID, text);
}

ErrorData *
tablesync_run_statement(const char *text)
{
	return subxact_run(execute_for_superuser, unconstify(char *, text), true);
}

/* Whose object the statement creates or changes. pg_dump names the owner right after creating it. */
static Oid
owner_of(const TablesyncStatement *statement)
{
	Oid			relid = statement->target ? RangeVarGetRelid(statement->target, NoLock, true) : InvalidOid;

	if (OidIsValid(relid))
		return user_code_owner_of(relid);
	if (IsA(statement->stmt, AlterDomainStmt))
	{
		TypeName   *name = makeTypeNameFromNameList(((AlterDomainStmt *) statement->stmt)->typeName);

		return GetSysCacheOid1(TYPEOID, Anum_pg_type_typowner, ObjectIdGetDatum(LookupTypeNameOid(NULL, name, true)));
	}
	return statement->next_owner ? get_rolespec_oid(statement->next_owner, true) : InvalidOid;
}

/* Functions in an index may rely on the checks of domains, but not before there are rows. */
static void
hide_checks(bool has_rows)
{
	if (has_rows)
		user_text_hide_checks();
	else
		user_text_hide_all_checks();
}

static bool
already_exists(int sqlstate)
{
	return sqlstate == ERRCODE_DUPLICATE_OBJECT || sqlstate == ERRCODE_DUPLICATE_TABLE ||
		sqlstate == ERRCODE_DUPLICATE_FUNCTION || sqlstate == ERRCODE_DUPLICATE_SCHEMA;
}

/* A second primary key has an error code of its own. */
static bool
was_there(const TablesyncStatement *statement, const ErrorData *edata)
{
	Oid			relid = statement->target ? RangeVarGetRelid(statement->target, NoLock, true) : InvalidOid;

	return (statement->may_exist || tablesync_was_here(RelationRelationId, relid)) &&
		(already_exists(edata->sqlerrcode) || edata->sqlerrcode == ERRCODE_INVALID_TABLE_DEFINITION);
}

/* A list of statements, and how to run them. */
typedef struct Script
{
	List	   *statements;
	bool		has_rows;
	const TablesyncSource *source;
} Script;

/* The replicated relation that the statement is about, or NULL. An index is its table's. */
static const TablesyncRelation *
replicated_target(const Script *script, const TablesyncStatement *statement)
{
	const RangeVar *target = statement->target;
	Oid			relid;

	if (target == NULL || target->schemaname == NULL || script->source == NULL)
		return NULL;
	relid = RangeVarGetRelid(target, NoLock, true);
	if (get_rel_relkind(relid) != RELKIND_INDEX && get_rel_relkind(relid) != RELKIND_PARTITIONED_INDEX)
		return tablesync_source_relation(script->source, target->schemaname, target->relname);
	return tablesync_source_relation(script->source, target->schemaname, get_rel_name(IndexGetRelation(relid, false)));
}

static void
grant_as(Oid grantor, const GrantStmt *stmt, const char *text)
{
	SavedRole	saved;
	Oid			owner;

	/* A parameter has neither owner nor schema. */
	if (stmt->objtype == OBJECT_PARAMETER_ACL)
	{
		user_code_begin(&saved, grantor);
		execute_for(grantor, text);
		user_code_end(&saved);
		return;
	}
	owner = tablesync_exchange_owner(stmt, grantor);
	execute_for(owner, text);
	(void) tablesync_exchange_owner(stmt, owner);
}

static void
run_dumped_statement(const Script *script, const TablesyncStatement *statement)
{
	Node	   *stmt = statement->stmt;
	int			nest_level;

	if (statement->grantor != NULL)
	{
		grant_as(get_role_oid(statement->grantor, false), castNode(GrantStmt, stmt), statement->text);
		return;
	}

	/* The table of an extension may be published, and have no replica identity. */
	if (IsA(stmt, DeleteStmt))
	{
		(void) internal_sql_delete_rows(RangeVarGetRelid(statement->target, RowExclusiveLock, false), NoLock);
		return;
	}

	/* The time limit for users' functions would not hold in parallel workers. */
	nest_level = NewGUCNestLevel();
	if (ddl_summarize(statement->stmt).index_computes)
		set_nested_option("max_parallel_maintenance_workers", "0");
	if (statement->method != NULL)
		set_nested_option("default_table_access_method", statement->method);

	/* A rebuild does without it. A partitioned table must not name that of its database. */
	if (statement->tablespace != NULL && statement->target != NULL)
	{
		const Oid	space = get_tablespace_oid(statement->tablespace, true);

		set_nested_option("default_tablespace", OidIsValid(space) && space != MyDatabaseTableSpace ?
						  statement->tablespace : "");
	}

	/* A table that is not replicated may have been here before, with rows. */
	apply_rows_are_checked = statement->target == NULL || replicated_target(script, statement) != NULL;
	execute_for(owner_of(statement), statement->text);
	AtEOXact_GUC(true, nest_level);

	/* The constraints of a new domain are a user's from its OWNER TO on. */
	if (IsA(stmt, AlterDomainStmt) ||
		(IsA(stmt, AlterOwnerStmt) && ((AlterOwnerStmt *) stmt)->objectType == OBJECT_DOMAIN))
		hide_checks(script->has_rows);
}

/* Runs that many statements in one subtransaction. Returns the error, or NULL. */
static ErrorData *
try_statements(const Script *script, int first, int count)
{
	Subxact		subxact;
	ErrorData  *volatile edata = NULL;

	if (!script->has_rows)
		tablesync_unlock_created_now();
	else if (((TablesyncStatement *) list_nth(script->statements, first))->is_due)
		tablesync_unlock_created(); /* all that are due share a transaction */
	subxact_begin(&subxact);
	PG_TRY();
	{
		for (int i = first; i < first + count; i++)
		{
			TablesyncStatement *statement = list_nth(script->statements, i);

			if (script->source != NULL && tablesync_rebuilds(script->source) && tablesync_concerns_own_object(statement))
				continue;
			if (!statement->is_due && tablesync_must_postpone(statement))
				statement->postponed = true;
			else
				run_dumped_statement(script, statement);
			if (!script->has_rows)
				tablesync_unlock_created();
		}
		subxact_end(&subxact, true);
	}
	PG_CATCH();
	{
		edata = subxact_catch(&subxact);
	}
	PG_END_TRY();
	apply_rows_are_checked = false;
	return edata;
}

/* For a statement that has failed: returns true if it works in another way. */
static bool
works_otherwise(const Script *script, const TablesyncStatement *statement)
{
	TablesyncStatement other = *statement;
	const Script second = {list_make1(&other), script->has_rows, script->source};
	ErrorData  *edata;

	other.text = internal_sql_value("SELECT quorum._second_try($1)", SQL_TEXT(statement->text));
	if (other.text == NULL)
		return false;
	edata = try_statements(&second, 0, 1);
	if (edata != NULL && ERRCODE_TO_CATEGORY(edata->sqlerrcode) == ERRCODE_OPERATOR_INTERVENTION)
		ReThrowError(edata);
	return edata == NULL;
}

/* Returns if the table sync can go on. */
static void
statement_has_failed(const Script *script, const TablesyncStatement *statement, ErrorData *edata)
{
	const TablesyncRelation *replicated = replicated_target(script, statement);
	const Node *stmt = statement->stmt;

	/* A table can do without statistics objects, and without an index that enforces nothing. */
	const bool	is_needed = replicated != NULL && !replicated->here &&
		!IsA(stmt, CreateStatsStmt) &&
		(!IsA(stmt, IndexStmt) || ((const IndexStmt *) stmt)->unique);

	if (was_there(statement, edata))
		return;

	/* The grantor has since lost its own privilege on a parameter, so a superuser stands in. */
	if (statement->grantor != NULL && edata->sqlerrcode == ERRCODE_INSUFFICIENT_PRIVILEGE &&
		tablesync_run_statement(statement->text) == NULL)
		return;

	/* Lack of memory, say, is no reason to leave anything out. */
	if (error_is_transient(edata->sqlerrcode) && !error_is_raised_by_code(edata) &&
		ERRCODE_TO_CATEGORY(edata->sqlerrcode) != ERRCODE_INTERNAL_ERROR && edata->sqlerrcode != ERRCODE_UNDEFINED_FILE)
		ReThrowError(edata);
	if (script->has_rows && !already_exists(edata->sqlerrcode) &&
		(forced_index_create(statement->stmt, statement->target, edata) || tablesync_force_on_index(statement)))
		return;
	if (already_exists(edata->sqlerrcode) && !is_needed)
		return;
	if (script->source != NULL && catalog_version_at_least(PGQ_V1_4))
	{
		if (works_otherwise(script, statement))
			return;
		(void) internal_sql_value("SELECT quorum._statement_failed($1, $2, $3, $4, $5)",
								  SQL_TEXT(statement->text),
								  SQL_TEXT(unpack_sql_state(edata->sqlerrcode)),
								  SQL_TEXT(edata->message),
								  SQL_TEXT(edata->detail ? edata->detail : ""),
								  SQL_BOOL(is_needed));
	}
	if (is_needed)
		ReThrowError(edata);

	/* Whatever needs it fails by itself. */
	ereport(LOG,
			(errcode(edata->sqlerrcode),
			 errmsg("pg_quorum: a statement of the cluster's schema was skipped: %s", edata->message),
			 errdetail_internal("%s", statement->text)));
}

/*
 * The end of a subtransaction takes time in proportion to the relations that its transaction has
 * created. So cheap statements share one, the more of them the longer none has failed.
 */
void
tablesync_run_statements(List *statements, bool has_rows, const TablesyncSource *source)
{
	Script		script = {statements, has_rows, source};
	int			done = 0;
	int			count = 1;

	hide_checks(has_rows);
	code_limit_set_each(quorum_max_evaluation_time_ms);
	while (done < list_length(statements))
	{
		ErrorData  *edata;

		CHECK_FOR_INTERRUPTS();
		count = Min(count, list_length(statements) - done);
		edata = try_statements(&script, done, count);
		if (edata != NULL && count == 1)
			statement_has_failed(&script, list_nth(statements, done), edata);

		/* A cancel comes only once. */
		else if (edata != NULL && ERRCODE_TO_CATEGORY(edata->sqlerrcode) == ERRCODE_OPERATOR_INTERVENTION)
			ReThrowError(edata);
		if (edata == NULL || count == 1)
			done += count;
		count = edata != NULL || has_rows ? 1 : Min(2 * count, MAX_PER_SUBXACT);
		if (edata != NULL)
			FreeErrorData(edata);
	}
	code_limit_set(0);
	user_text_show_checks();
}

/* _rehearse_schema(script): for "pg_quorum check"; fills quorum._skipped_statement. */
Datum
quorum_rehearse_schema(PG_FUNCTION_ARGS)
{
	const TablesyncSource no_tables = {0};

	frame_require();			/* users' functions must not run as a superuser */
	foreign_settings_reset(true);
	tablesync_run_statements(tablesync_parse(text_to_cstring(PG_GETARG_TEXT_PP(0))), false,
							 &no_tables);
	PG_RETURN_VOID();
}

/* ---------- roles ---------- */

/* The role that the statement of pg_dumpall is about; NULL for others. */
static const char *
role_of(Node *stmt)
{
	const RoleSpec *role = NULL;

	if (IsA(stmt, CreateRoleStmt))
		return ((CreateRoleStmt *) stmt)->role;
	if ((IsA(stmt, CommentStmt) || IsA(stmt, SecLabelStmt)) &&
		ddl_object_of(stmt).type == OBJECT_ROLE)
		return strVal(ddl_object_of(stmt).name);
	if (IsA(stmt, AlterRoleStmt))
		role = ((AlterRoleStmt *) stmt)->role;
	else if (IsA(stmt, AlterRoleSetStmt))
		role = ((AlterRoleSetStmt *) stmt)->role;
	return role != NULL && role->roletype == ROLESPEC_CSTRING ? role->rolename : NULL;
}

/*
 * In a further database. The home database has copied the roles, but in a rehearsal it has rolled
 * them back. Objects need no more than an owner of the right name then.
 */
static void
create_missing_roles(const TablesyncSource *source)
{
	MemberRows *roles = tablesync_query(source->conn, "SELECT rolname, rolsuper FROM pg_roles WHERE rolname !~ '^pg_'");

	for (int i = 0; i < roles->n; i++)
	{
		if (!OidIsValid(get_role_oid(member_value(roles, i, 0), true)))
			(void) internal_sql_get_result(psprintf("CREATE ROLE %s %s", quote_identifier(member_value(roles, i, 0)),
													member_value(roles, i, 1)[0] == 't' ? "SUPERUSER" : ""));
		tablesync_unlock_created();
	}
}

/*
 * In a cluster that replicates all databases, every role is the cluster's, except for
 * quorum_member. The role of initdb has a rule of its own.
 */
static bool
is_taken_over(const TablesyncSource *source, const char *role)
{
	if (tablesync_rebuilds(source))
		return false;
	if (get_role_oid(role, false) != BOOTSTRAP_SUPERUSERID)
		return source->has_all && strcmp(role, MEMBER_ROLE) != 0;
	return internal_sql_value("SELECT 1 FROM quorum._shared_roles($1::json) WHERE role = $2",
							  SQL_TEXT(source->schema), SQL_OID(BOOTSTRAP_SUPERUSERID)) != NULL;
}

/* For a role that exists here, in place of its CREATE ROLE. A dump has no statement for what is at its default, so we reset that. */
static char *
reset_statements(const char *role)
{
	const char *name = quote_identifier(role);

	return psprintf("UPDATE pg_authid SET rolpassword = NULL, rolvaliduntil = NULL, rolconnlimit = -1 WHERE oid = %u; "
					"ALTER ROLE %s RESET ALL; COMMENT ON ROLE %s IS NULL", get_role_oid(role, false), name, name);
}

/*
 * Existing roles are left unchanged, including their passwords: they may be
 * the administrator's choice.
 *
 * A rebuild changes those that are the cluster's, too. It postpones all but their attributes,
 * because its last transaction removes their memberships, settings and comments first.
 * A join changes those that it takes over, and postpones all of that, since it may yet fail.
 */
List *
tablesync_copy_roles(TablesyncSource *source)
{
	char	   *script;
	List	   *known = NIL;
	List	   *taken_over = NIL;
	List	   *postponed = NIL;
	const char *grantor = NULL;
	ListCell   *lc;

	if (source->further != NULL)
	{
		create_missing_roles(source);
		return NIL;
	}
	script = tablesync_dump_roles(source);
	blank_psql_lines(script);
	foreach(lc, raw_parser(script, RAW_PARSE_DEFAULT))
	{
		RawStmt    *raw = lfirst_node(RawStmt, lc);
		const char *role = role_of(raw->stmt);
		TablesyncStatement *statement = palloc0_object(TablesyncStatement);
		ErrorData  *edata;

		grantor = setting_after(raw->stmt, "session_authorization", grantor);
		if (IsA(raw->stmt, CreateRoleStmt) && OidIsValid(get_role_oid(role, true)))
		{
			if (is_taken_over(source, role))
			{
				statement->text = reset_statements(role);
				statement->stmt = raw->stmt;
				statement->postponed = true;
				postponed = lappend(postponed, statement);
				taken_over = lappend(taken_over, (char *) role);
			}
			else if (!list_member_cstring(source->shared_roles, role))
				known = lappend(known, (char *) role);
			continue;
		}
		if (role != NULL ? list_member_cstring(known, role) : !IsA(raw->stmt, GrantRoleStmt) && !IsA(raw->stmt, GrantStmt))
			continue;
		statement->text = statement_text(script, raw);
		statement->stmt = raw->stmt;
		statement->grantor = IsA(raw->stmt, GrantStmt) ? grantor : NULL;
		statement->postponed = tablesync_rebuilds(source) ? !IsA(raw->stmt, CreateRoleStmt) && !IsA(raw->stmt, AlterRoleStmt) :
			role != NULL ? list_member_cstring(taken_over, role) : tablesync_must_postpone(statement);
		if (statement->postponed)
		{
			postponed = lappend(postponed, statement);
			continue;
		}
		edata = tablesync_run_statement(statement->text);
		tablesync_unlock_created();
		/* without the statement: there may be a password in it */
		if (edata != NULL)
			ereport(LOG,
					(errcode(edata->sqlerrcode),
					 errmsg("pg_quorum: could not copy a role from the cluster: %s", edata->message)));
	}
	return postponed;
}
