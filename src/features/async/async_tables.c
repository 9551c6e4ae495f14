/*-------------------------------------------------------------------------
 *
 * async_tables.c
 *		Table commands of asynchronous tables: quorum.add_table with its second
 *		argument, merge methods, conflicts.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"

#include "ddl/index_jobs/concurrent_index.h"
#include "node/databases/databases.h"
#include "rows/capture.h"
#include "rows/internal_entry.h"
#include "rows/tables.h"
#include "features/async/async_tables.h"
#include "ddl/ddl.h"
#include "rows/locks/ddl_lock.h"
#include "ddl/tables/table_commands.h"
#include "lib/internal_sql.h"
#include "rows/schema_log.h"

PG_FUNCTION_INFO_V1(quorum_add_table_kind);
PG_FUNCTION_INFO_V1(quorum_do_set_asynchronous);
PG_FUNCTION_INFO_V1(quorum_set_merge);
PG_FUNCTION_INFO_V1(quorum_set_merge_function);
PG_FUNCTION_INFO_V1(quorum_resolve_conflict);

/* ---------- table commands ---------- */

/*
 * A synchronous table shows the log rows only. Changes that are still pending arrive
 * in late batches (features/async/async_entry.c). since NULL: now; it is returned.
 */
static char *
set_here(uint32 table_id, bool asynchronous, const char *since)
{
	Relation	rel;
	char	   *result;

	if (!asynchronous && !schema_log_is_replaying())
		async_tables_rewind(list_make1_int(table_id));
	rel = relation_open(tables_oid_of(table_id), ShareRowExclusiveLock);
	result = internal_sql_value("SELECT quorum._async_set_kind($1::int, $2, nullif($3, '')::quorum.hlc)",
								SQL_INT8(table_id), SQL_BOOL(asynchronous), SQL_TEXT(since ? since : ""));
	table_command_make_triggers(table_id, rel, asynchronous);
	relation_close(rel, NoLock);
	tables_forget_caches();
	CommandCounterIncrement();
	if (since == NULL)
		async_table_check(tables_oid_of(table_id));
	if (asynchronous && !schema_log_is_replaying())
		async_tables_replay(list_make1_int(table_id));
	return result;
}

static void
set_asynchronous(Oid relid, bool asynchronous)
{
	uint32		table_id = tables_id_of_oid(relid);

	indexjob_finish_table(relid);	/* all members merge with the same indexes */
	mixed_replicated_change();
	(void) async_tables_lock(InvalidOid, list_make1_oid(relid), ExclusiveLock);
	ddl_lock_acquire(list_make1_oid(relid));
	LockRelationOid(relid, ExclusiveLock);
	keys_add_catalog(false);
	keys_add_table_id(table_id, relid);
	ddl_put_own_statement(log_command_call(&set_asynchronous_command, "%u, %s, '%s'", table_id,
									  asynchronous ? "true" : "false", set_here(table_id, asynchronous, NULL)));
}

/* add_table(rel, asynchronous) - one that is replicated already changes sides. */
Datum
quorum_add_table_kind(PG_FUNCTION_ARGS)
{
	Oid			relid = PG_GETARG_OID(0);
	bool		asynchronous = PG_GETARG_BOOL(1);

	if (asynchronous)
		refuse_in_further_database("an asynchronous table");
	table_command_check_permission(relid);
	if (tables_id_of_oid(relid) == 0 || tables_is_asynchronous_oid(relid) == asynchronous)
		table_command_add_table(relid);
	if (tables_is_asynchronous_oid(relid) != asynchronous)
		set_asynchronous(relid, asynchronous);
	PG_RETURN_VOID();
}

/* _set_asynchronous(table_id, asynchronous, since) - on the other members, in the apply worker */
Datum
quorum_do_set_asynchronous(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_set_asynchronous");
	indexjob_finish_table(tables_oid_of((uint32) PG_GETARG_INT32(0)));
	(void) set_here((uint32) PG_GETARG_INT32(0), PG_GETARG_BOOL(1), text_to_cstring(PG_GETARG_TEXT_PP(2)));
	PG_RETURN_VOID();
}

/* ---------- merge methods and conflicts: privileges are checked here, the rest is SQL ---------- */

/*
 * Options take effect between two batches, at the same place on every member. The
 * query checks its three arguments and returns the statement that all of them run.
 */
static void
set_option(const char *query, Oid relid, SqlArg second, Datum third)
{
	char	   *statement;

	node_require(NEED_MEMBERSHIP);
	table_command_check_permission(relid);
	if (!tables_is_asynchronous_oid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is not asynchronous", get_rel_name(relid)),
				 errhint("Use quorum.add_table with asynchronous => true.")));
	statement = psprintf("%s; %s", log_command_call(&async_settle_command, "%s", ""),
						 internal_sql_value(query, SQL_ARG(REGCLASSOID, ObjectIdGetDatum(relid)), second, SQL_ARG(TEXTOID, third)));
	(void) async_tables_lock(InvalidOid, list_make1_oid(relid), ExclusiveLock);
	(void) internal_sql_value(statement);
	ddl_put_own_statement(statement);

	/* A rollback must discard what this session has cached since (async_update.c). */
	CacheInvalidateRelcacheByRelid(relid);
	CommandCounterIncrement();
}

/* set_merge(rel, column, method) */
Datum
quorum_set_merge(PG_FUNCTION_ARGS)
{
	SqlArg		column = SQL_ARG(NAMEOID, PG_GETARG_DATUM(1));

	set_option("SELECT quorum._async_set_merge($1, $2, $3)", PG_GETARG_OID(0), column, PG_GETARG_DATUM(2));
	PG_RETURN_VOID();
}

/* set_merge_function(rel, function) - NULL removes it */
Datum
quorum_set_merge_function(PG_FUNCTION_ARGS)
{
	SqlArg		function = SQL_OID(PG_ARGISNULL(1) ? InvalidOid : PG_GETARG_OID(1));

	if (PG_ARGISNULL(0))
		PG_RETURN_NULL();
	set_option("SELECT quorum._async_set_merge_function($1, $2, $3)", PG_GETARG_OID(0), function, CStringGetTextDatum(namespace_search_path));
	PG_RETURN_VOID();
}

/* resolve_conflict(id) - for roles that may correct the row */
Datum
quorum_resolve_conflict(PG_FUNCTION_ARGS)
{
	char	   *found;
	Oid			relid;

	node_require(NEED_MEMBERSHIP);
	found = internal_sql_value("SELECT r.relid FROM quorum.async_conflict c JOIN quorum.replicated_table r ON r.table_id = c.row_id >> 32 "
							   "WHERE c.id = $1 AND r.relid IS NOT NULL", SQL_INT8(PG_GETARG_INT64(0)));
	relid = found ? atooid(found) : InvalidOid;
	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("conflict " INT64_FORMAT " does not exist", PG_GETARG_INT64(0)),
				 errhint("quorum.conflicts lists them.")));
	if (pg_class_aclcheck(relid, GetUserId(), ACL_UPDATE) != ACLCHECK_OK)
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_TABLE, get_rel_name(relid));

	/* Once is enough: each command is stored until it is merged. */
	(void) internal_sql_value("SELECT quorum._async_resolve(id, true) FROM quorum.async_conflict c WHERE id = $1 AND NOT resolved "
							  "AND NOT EXISTS (SELECT FROM quorum.async_change p "
							  "WHERE p.row_id = -c.id AND position('\"resolved\" : true' IN p.data) > 0)", SQL_INT8(PG_GETARG_INT64(0)));
	PG_RETURN_VOID();
}
