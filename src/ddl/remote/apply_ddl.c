/*-------------------------------------------------------------------------
 *
 * apply_ddl.c
 *		Applying TRUNCATE and schema statements from the log.
 *
 * A statement runs as the role that issued it, with the original search_path
 * and settings, and with only the privileges that the role has here (but see lend_database()).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_tablespace.h"
#include "commands/extension.h"
#include "commands/sequence.h"
#include "commands/tablespace.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "parser/parsetree.h"
#include "nodes/parsenodes.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/varlena.h"

#include "rows/store/apply.h"
#include "ddl/index_jobs/forced_index.h"
#include "compat.h"
#include "lib/code_limit.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "lib/user_code.h"
#include "ddl/ddl.h"
#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "node/apply_conflict.h"
#include "pg/decoding.h"
#include "pg/hidden_triggers.h"
#include "pg/start_time.h"
#include "lib/unreadable.h"
#include "rows/internal_entry.h"
#include "rows/schema_log.h"
#include "rows/tables.h"
#include "ddl/other_extensions.h"
#include "ddl/type_oids.h"

PG_FUNCTION_INFO_V1(quorum_truncate_partition);

bool		apply_in_statement = false;
bool		apply_is_decided = false;

/* ---------- TRUNCATE ---------- */

typedef struct TruncateList
{
	List	   *rels;
	List	   *relids;
} TruncateList;

static void
add_relation(TruncateList *list, Oid relid, LOCKMODE lockmode)
{
	Relation	rel;

	if (list_member_oid(list->relids, relid))
		return;
	conflict_note_table(get_rel_name(relid));
	rel = table_open(relid, lockmode);

	/* The rows of a foreign partition are not this member's, and its wrapper may be unable to truncate. */
	if (RELATION_IS_OTHER_TEMP(rel) || rel->rd_rel->relkind == RELKIND_FOREIGN_TABLE)
	{
		table_close(rel, lockmode);
		return;
	}
	list->relids = lappend_oid(list->relids, relid);
	decoding_note_truncated(rel);

	/*
	 * has no rows itself, and PostgreSQL would look at the foreign keys that
	 * refer to it
	 */
	if (rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE)
		table_close(rel, NoLock);
	else
		list->rels = lappend(list->rels, rel);
}

static void
add_tree(TruncateList *list, Oid relid)
{
	ListCell   *lc;

	add_relation(list, relid, AccessExclusiveLock);
	for_each_from(lc, tables_with_partitions(relid, AccessExclusiveLock), 1)
		add_relation(list, lfirst_oid(lc), NoLock);
}

/*
 * Truncate without checking foreign keys: the entry covers everything that the
 * origin truncated, with separate calls for partitions.
 */
static void
truncate_listed(TruncateList *list, bool restart_identity)
{
	SavedRole	saved;
	ListCell   *lc;
	ListCell   *seq;

	foreach_oid(relid, restart_identity ? list->relids : NIL)
	{
		foreach(seq, getOwnedSequences(relid))
			ResetSequence(lfirst_oid(seq));
	}
	if (list->rels == NIL)
		return;

	/*
	 * Hide a table's triggers from TRUNCATE. They have already fired at the
	 * origin, and ENABLE ALWAYS triggers would fire again with this worker's
	 * privileges.
	 */
	foreach(lc, list->rels)
		hidden_triggers_begin(lfirst(lc));

	/* PostgreSQL rebuilds each index as its owner, who may be a superuser. */
	user_code_begin_for(&saved, BOOTSTRAP_SUPERUSERID);
	DDL_UNEXAMINED(compat_truncate(list->rels, list->relids, NIL, false));
	user_code_end(&saved);

	foreach(lc, list->rels)
		table_close((Relation) lfirst(lc), NoLock);
}

/* The origin's rows follow, which an invalid index may be unable to take once TRUNCATE has made it valid. */
static void
make_room_for_rows(Oid relid)
{
	if (invalid_indexes_of(list_make1_oid(relid)) == NIL)
		return;
	PushActiveSnapshot(GetTransactionSnapshot());
	ddl_depth++;
	apply_in_statement = true;
	PG_TRY();
	{
		indexjob_defer_invalid(relid);
	}
	PG_FINALLY();
	{
		ddl_depth--;
		apply_in_statement = false;
	}
	PG_END_TRY();
	PopActiveSnapshot();
}

/* All that the statement emptied there is named; nothing cascades here. */
void
apply_truncate(WsRecord *rec)
{
	TruncateList list = {0};

	for (uint32 i = 0; i < rec->ntables; i++)
	{
		Oid			relid = tables_oid_of(rec->table_ids[i]);

		if (!OidIsValid(relid))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_TABLE),
					 errmsg("replicated table number %u is not known on this member",
							rec->table_ids[i]),
					 errdetail("The log truncates it. Table quorum.replicated_table lists the numbers.")));
		if (ddlrows_are_replaced)
			make_room_for_rows(relid);
		add_tree(&list, relid);
	}

	truncate_listed(&list, rec->restart_identity);
	decoding_note_options(rec->restart_identity, rec->cascade);
}

/* _truncate_partition(name, restart_identity): of the log, for partitions have no numbers */
Datum
quorum_truncate_partition(PG_FUNCTION_ARGS)
{
	RangeVar   *name = makeRangeVarFromNameList(textToQualifiedNameList(PG_GETARG_TEXT_PP(0)));
	TruncateList list = {0};

	logentry_require_applying("_truncate_partition");
	add_tree(&list, RangeVarGetRelid(name, AccessExclusiveLock, false));
	truncate_listed(&list, PG_GETARG_BOOL(1));
	decoding_note_options(PG_GETARG_BOOL(1), false);
	PG_RETURN_VOID();
}

/* ---------- statements ---------- */

static char *
zero_terminated(WsString string)
{
	return pnstrdup(string.data, string.len);
}

/*
 * Locales, time zone abbreviations and tablespaces depend on the machine. If
 * one is missing, we run the statement without that setting.
 */
static void
set_for_statement(const char *name, const char *value)
{
	bool		may_miss = strncmp(name, "lc_", 3) == 0 ||
		strcmp(name, "timezone_abbreviations") == 0 ||
		strcmp(name, "default_tablespace") == 0;
	const char *current = GetConfigOption(name, true, false);

	/*
	 * Some settings read a file, even for the value that they have. One of a
	 * newer major version is ignored if it is not set there either.
	 */
	if (strcmp(value, current != NULL ? current : "") == 0)
		return;
	(void) set_config_option(name, value, PGC_SUSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, may_miss ? DEBUG1 : 0, false);
}

/*
 * The setting may be this member's, or what the database's owner had chosen when this process
 * began. pg_global, the database's own tablespace, or one that the role may not use, can fail the statement.
 */
static void
avoid_unusable_tablespace(Oid role)
{
	const char *name = GetConfigOption("default_tablespace", false, false);
	const Oid	tablespace = name[0] != '\0' ? get_tablespace_oid(name, true) : InvalidOid;

	if (OidIsValid(tablespace) &&
		(tablespace == GLOBALTABLESPACE_OID || tablespace == MyDatabaseTableSpace ||
		 !DatumGetBool(DirectFunctionCall3(has_tablespace_privilege_id_id, ObjectIdGetDatum(role), ObjectIdGetDatum(tablespace),
										   CStringGetTextDatum("CREATE")))))
		set_for_statement("default_tablespace", "");
}

static void
apply_ddl_run(void *arg)
{
	const char *statement = arg;
	int			result;

	PushActiveSnapshot(GetTransactionSnapshot());
	if (SPI_connect() != SPI_OK_CONNECT)
		elog(ERROR, "SPI_connect failed");
	result = SPI_execute(statement, false, 0);
	if (result < 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("statement of the log cannot be run here: %s",
						SPI_result_code_string(result)),
				 errdetail_internal("%s", statement)));
	SPI_finish();
	PopActiveSnapshot();
}

/* Built-in functions pass no guard, and may take any time over rows that the origin has not seen. */
static void
run_with_limit(void *statement)
{
	code_limit_scan(apply_ddl_run, statement, ddl_scanned_pages(statement));
}

static void
run_without_rows(void *statement)
{
	ddl_empty_scanned_tables(statement);
	run_with_limit(statement);
}

/* Like subxact_try(), but much code in C reports bad data as an internal error. */
static ErrorData *
error_of(void (*run) (void *statement), char *statement, bool keeps)
{
	ErrorData  *edata = subxact_run(run, statement, keeps);

	if (edata != NULL && error_is_transient(edata->sqlerrcode) && edata->sqlerrcode != ERRCODE_INTERNAL_ERROR)
		ReThrowError(edata);
	return edata;
}

/* Rows can cause any SQLSTATE. An internal error may also come from a race, so it has to recur. */
static bool
fails_on_rows(char *statement, int sqlstate)
{
	return ddl_scans_own_table(statement) && error_of(run_without_rows, statement, false) == NULL &&
		(sqlstate != ERRCODE_INTERNAL_ERROR || error_of(run_with_limit, statement, false) != NULL);
}

static TransactionId skipped_in = InvalidTransactionId;

bool
apply_has_skipped(void)
{
	return skipped_in == GetTopTransactionId() || own_rows_failed_in == GetTopTransactionId();
}

/*
 * Run a statement that no replicated table depends on. It may legitimately
 * fail on the rows of this server's ordinary tables.
 */
static void
run_if_possible(char *statement)
{
	ErrorData  *edata = error_of(run_with_limit, statement, true);

	/* In a trial, what is missing is an objection, unless a skipped statement would have made it. */
	const bool	may_lack = !replication_is_ahead() || skipped_in == GetTopTransactionId();

	if (edata == NULL)
		return;
	if (!(may_lack && ddl_may_be_skipped(statement, edata->sqlerrcode)) && !fails_on_rows(statement, edata->sqlerrcode))
		ReThrowError(edata);
	skipped_in = GetTopTransactionId();
	ereport(WARNING,
			(errcode(edata->sqlerrcode),
			 errmsg("schema statement of another member was skipped: %s", edata->message),
			 errdetail_internal("%s", statement),
			 errhint("It affects no replicated table. If it is needed, fix the cause and run it on this server.")));
}

/*
 * It is too late to object. Functions that fail here must not stop the
 * member: as for a row (apply_index.c), they cost their index.
 */
static void
run_decided(char *statement)
{
	Node	   *stmt = ddl_parse_one(statement);
	ErrorData  *edata;

	if (stmt == NULL || !IsA(stmt, IndexStmt) || !ddl_summarize(stmt).index_computes)
		run_with_limit(statement);
	else if ((edata = subxact_try(apply_ddl_run, statement)) != NULL &&
			 !forced_index_create(stmt, castNode(IndexStmt, stmt)->relation, edata))
		ReThrowError(edata);
}

/* Does the error say that the statement itself names an object of ours that is not there? */
static bool
lacks_own_object(const ErrorData *edata, const char *statement)
{
	static const char schema[] = "quorum.";

	if ((edata->sqlerrcode != ERRCODE_UNDEFINED_FUNCTION && edata->sqlerrcode != ERRCODE_UNDEFINED_TABLE) ||
		edata->internalpos <= 0 || edata->internalquery == NULL || strcmp(edata->internalquery, statement) != 0)
		return false;
	return strncmp(statement + pg_mbcharcliplen(statement, strlen(statement), edata->internalpos - 1),
				   schema, strlen(schema)) == 0;
}

/* Run an internal command. One that we do not have comes from a newer version. */
static void
run_command(char *statement)
{
	MemoryContext caller = CurrentMemoryContext;

	PG_TRY();
	{
		apply_ddl_run(statement);
	}
	PG_CATCH();
	{
		MemoryContext error_context = MemoryContextSwitchTo(caller);
		ErrorData  *edata = CopyErrorData();

		if (lacks_own_object(edata, statement))
		{
			FlushErrorState();
			report_newer_version("a command in the log was " WRITTEN_BY_NEWER,
								 psprintf("On this member, %s.", edata->message));
		}
		MemoryContextSwitchTo(error_context);
		PG_RE_THROW();
	}
	PG_END_TRY();
}

/*
 * The database may have got another owner since the statement was issued, which no key prevents. The former one
 * has it back for this statement, invisibly to other transactions. Returns the query that ends that, or NULL.
 */
static char *
lend_database(Oid owner)
{
	char	   *restore;

	if (!OidIsValid(owner) || owner == GetSysCacheOid1(DATABASEOID, Anum_pg_database_datdba, ObjectIdGetDatum(MyDatabaseId)))
		return NULL;
	restore = internal_sql_value("UPDATE pg_database d SET datdba = $1, datacl = o.datacl || acldefault('d', $1) "
								 "FROM pg_database o WHERE d.oid = $2 AND o.oid = $2 RETURNING format("
								 "'UPDATE pg_database SET datdba = %s, datacl = %L WHERE oid = %s AND datdba = %s AND datacl = %L RETURNING 1', "
								 "o.datdba, o.datacl, $2, $1, d.datacl)", SQL_OID(owner), SQL_OID(MyDatabaseId));
	CommandCounterIncrement();
	return restore;
}

/*
 * Run a statement as the role that issued it, such that user code cannot gain
 * other privileges. Our own statements have no role, and open no door to users'
 * code. On error, transaction abort restores the settings.
 */
void
apply_statement(WsRecord *rec)
{
	bool		own = rec->role.len == 0;
	const bool	is_nested = apply_in_statement;
	Oid			role = own ? GetUserId() : get_role_oid(zero_terminated(rec->role), false);
	Oid			saved_session_user = GetSessionUserId();
	Oid			session_user = saved_session_user;
	char	   *statement = zero_terminated(rec->statement);
	SavedRole	saved;
	const TimestampTz saved_time = GetCurrentTransactionStartTimestamp();
	const TimestampTz saved_statement_time = GetCurrentStatementStartTimestamp();
	TimestampTz transaction_time = saved_time;
	TimestampTz statement_time = saved_statement_time;
	char	   *volatile script_settings = NULL;
	char	   *volatile own_search_path = NULL;
	char	   *volatile restore_owner = NULL;
	char	   *volatile index_names = NULL;
	char	   *volatile privilege_changes = NULL;

	Assert(rec->type == 'X');
	Assert(replication_is_applying());
	conflict_note_table(NULL);
	type_oids_expect(NULL, false);
	column_values_expect(NULL);
	user_code_begin_for(&saved, own ? InvalidOid : role);
	for (uint32 i = 0; i < rec->nsettings; i++)
	{
		char	   *name = zero_terminated(rec->setting_names[i]);
		char	   *value = zero_terminated(rec->setting_values[i]);

		if (strcmp(name, WS_TRANSACTION_TIME) == 0)
			transaction_time = strtoi64(value, NULL, 10);
		else if (strcmp(name, WS_STATEMENT_TIME) == 0)
			statement_time = strtoi64(value, NULL, 10);
		else if (strcmp(name, OWNS_DATABASE) == 0)
			restore_owner = lend_database(get_role_oid(value, true));
		else if (strcmp(name, SCRIPT_SETTINGS) == 0)
			script_settings = value;
		else if (strcmp(name, TYPE_OIDS) == 0)
			type_oids_expect(value, false);
		else if (strcmp(name, COLUMN_VALUES) == 0)
			column_values_expect(value);
		else if (strcmp(name, INDEX_NAMES) == 0)
			index_names = value;
		else if (strcmp(name, PRIVILEGE_CHANGES) == 0)
			privilege_changes = value;
		else if (strcmp(name, "temp_file_limit") == 0 && schema_log_is_replaying())
			continue;			/* a catch-up has emptied the tables, and must get through */
		else if (strcmp(name, "session_authorization") != 0)
			set_for_statement(name, value);
		else if (!own)
			session_user = get_role_oid(value, false);
	}
	set_for_statement("search_path", zero_terminated(rec->search_path));
	avoid_unusable_tablespace(role);
	start_time_set(transaction_time, statement_time);
	apply_in_statement = true;
	apply_is_decided = MyProcPort == NULL && !replication_is_ahead();
	apply_in_user_statement = !own;
	apply_rows_are_checked = !own && !rec->may_fail;
	PG_TRY();
	{
		if (script_settings != NULL)
			own_search_path = script_settings_begin(script_settings);
		if (session_user != GetSessionUserId())
			SetSessionAuthorization(session_user, superuser_arg(session_user));
		SetUserIdAndSecContext(role, saved.sec_context | SECURITY_LOCAL_USERID_CHANGE |
							   (superuser_arg(role) ? 0 : SECURITY_RESTRICTED_OPERATION));
		if (privilege_changes != NULL)
			privilege_changes_apply(privilege_changes);
		else if (rec->may_fail)
			run_if_possible(statement);
		else if (own)
			run_command(statement);
		else if (apply_is_decided)
			run_decided(statement);
		else
			run_with_limit(statement);
		if (index_names != NULL)
			index_names_apply(index_names);
	}
	PG_FINALLY();
	{
		apply_in_statement = is_nested;
		apply_rows_are_checked = false;
		SetUserIdAndSecContext(saved.user, saved.sec_context);
		if (session_user != saved_session_user)
			SetSessionAuthorization(saved_session_user, superuser_arg(saved_session_user));
		start_time_set(saved_time, saved_statement_time);
		if (own_search_path != NULL)
			script_settings_end(own_search_path);
	}
	PG_END_TRY();
	apply_in_user_statement = false;
	user_code_end(&saved);
	if (restore_owner != NULL && internal_sql_value(restore_owner) == NULL)
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_DATABASE, quorum_database);	/* it has changed the database itself */
}

/* ---------- functions that would change this member alone ---------- */

/*
 * Is a user's statement being applied, or an expression of an index evaluated for an applied row?
 * The tables that a script changes are replaced after it (ddl_rows.c), and so are those of a catch-up.
 */
bool
apply_evaluates_here_alone(void)
{
	return ((apply_in_statement && apply_in_user_statement) || (code_limit_is_running() && replication_is_applying())) &&
		!creating_extension && !schema_log_is_replaying();
}

void
apply_refuse_change(const char *what)
{
	ereport(ERROR,
			(errcode(ERRCODE_S_R_E_MODIFYING_SQL_DATA_NOT_PERMITTED),
			 errmsg("a function of a schema statement or index would change %s on one member alone", what),
			 errdetail("Each member calls the function for its own rows and indexes."),
			 errhint("Call the function in an UPDATE instead.")));
}

/* We write our own tables as internal_sql_begin() does. */
static void
refuse_if_replicated(Oid relid)
{
	if (tables_id_of_oid(relid) != 0 &&
		!(tables_is_own(relid) && superuser() && InNoForceRLSOperation()))
		apply_refuse_change(psprintf("replicated table \"%s\"", get_rel_name(relid)));
}

static void
refuse_replicated_changes(const PlannedStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, apply_evaluates_here_alone() ? stmt->resultRelations : NIL)
		refuse_if_replicated(rt_fetch(lfirst_int(lc), stmt->rtable)->relid);
}

static bool
changes_large_object(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if (access == OAT_FUNCTION_EXECUTE)
		return object_id == F_LO_PUT || object_id == F_LOWRITE || object_id == F_LO_TRUNCATE || object_id == F_LO_TRUNCATE64;
	return access == OAT_DROP && class_id == LargeObjectRelationId;
}

/*
 * Some events count only within a function or a scan: DROP OWNED drops large objects by itself, and a statement prepares
 * its calls even for an empty table. A setval() that comes here was not replaced by ours, and its sequence is unknown.
 */
void
apply_check_object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	const bool	is_evaluating = code_limit_is_running() || code_limit_is_scanning();

	/* The first release has logged a partition's TRUNCATE as a statement. */
	if (access == OAT_TRUNCATE && !(apply_in_statement && ddl_utility_depth == 1) && apply_evaluates_here_alone())
		refuse_if_replicated(object_id);
	if (((access == OAT_POST_CREATE && class_id == LargeObjectRelationId) || (is_evaluating && changes_large_object(access, class_id, object_id))) &&
		apply_evaluates_here_alone() && schema_is_whole_database())
		apply_refuse_change("a large object");
	if (is_evaluating && access == OAT_FUNCTION_EXECUTE && (object_id == F_SETVAL_REGCLASS_INT8 || object_id == F_SETVAL_REGCLASS_INT8_BOOL) &&
		apply_evaluates_here_alone())
		apply_refuse_change("a sequence");
}

/* A temporary function does not outlast the call that creates it (lib/user_code.h). */
void
apply_check_nested_statement(Node *stmt)
{
	char	   *name;

	if (IsA(stmt, CopyStmt) && castNode(CopyStmt, stmt)->is_from && apply_evaluates_here_alone())
		refuse_if_replicated(RangeVarGetRelid(castNode(CopyStmt, stmt)->relation, RowExclusiveLock, false));
	if (!code_limit_is_running() || !apply_evaluates_here_alone() || ddl_route(stmt) <= DDL_LOCAL)
		return;
	if (!IsA(stmt, CreateFunctionStmt) ||
		!isTempNamespace(QualifiedNameGetCreationNamespace(castNode(CreateFunctionStmt, stmt)->funcname, &name)))
		apply_refuse_change("the schema");
}

/* ---------- queries ---------- */

/*
 * VALIDATE, ATTACH, DETACH and ALTER COLUMN TYPE check foreign keys, although the rows that are
 * referred to may follow in the same entry. There is no hook for that, so we answer PostgreSQL's
 * queries in the executor's place. RI_Initial_Check() looks for violations, and gets none. With
 * PERIOD, or for a role that may not read both tables, each row's parent is looked up, and found.
 */
bool
apply_answers_query(QueryDesc *query)
{
	static const char violations[] = "SELECT fk.\"";
	static const char parent[] = "SELECT 1 FROM ";
	const char *sql = query->sourceText;
	bool		seeks_parent;

	if (query->plannedstmt->resultRelations != NIL)
		refuse_replicated_changes(query->plannedstmt);
	if (!apply_rows_are_checked || sql == NULL)
		return false;
	seeks_parent = !creating_extension && strncmp(sql, parent, strlen(parent)) == 0 && strstr(sql, " FOR KEY SHARE OF x") != NULL;
	if (!seeks_parent && strncmp(sql, violations, strlen(violations)) != 0)
		return false;
	query->dest->rStartup(query->dest, CMD_SELECT, query->tupDesc);
	if (seeks_parent)
		(void) query->dest->receiveSlot(ExecInitNullTupleSlot(query->estate, query->tupDesc, &TTSOpsVirtual), query->dest);
	query->dest->rShutdown(query->dest);
	query->estate->es_processed = seeks_parent ? 1 : 0;
	return true;
}
