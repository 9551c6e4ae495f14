/*-------------------------------------------------------------------------
 *
 * view_rows.c
 *		The rows of a materialized view, which all members get from the one that
 *		has run its query.
 *
 * After CREATE or REFRESH the origin stages all rows (rows/existing_rows.c), and
 * the command _fill_view puts them in the place of the other members'. That does
 * not rely on what a member had before, so REFRESH also repairs a view.
 *
 * As at the origin, the view gets new storage with frozen rows, which every snapshot sees and
 * no slot. After CONCURRENTLY, or if that would cancel readers, rows are deleted and inserted.
 *
 * A view that was created on one server alone has no such rows. Members that have
 * one of that name refresh it in an index job.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "commands/matview.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "ddl/values/view_rows.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/apply_conflict.h"
#include "node/databases/databases.h"
#include "pg/decoding.h"
#include "rows/capture.h"
#include "rows/delivery.h"
#include "rows/internal_entry.h"
#include "rows/large/staged_rows.h"
#include "rows/schema_log.h"

PG_FUNCTION_INFO_V1(quorum_fill_view);

bool
viewrows_are_shared(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_MATVIEW &&
		internal_sql_value("SELECT 1 FROM quorum._own_relation WHERE relid = $1", SQL_OID(relid)) == NULL;
}

static char *
column_types(Oid relid)
{
	return keys_without_quotes(internal_sql_value("SELECT coalesce(string_agg(format_type(atttypid, NULL), ', ' ORDER BY attnum), '') "
												  "FROM pg_attribute WHERE attrelid = $1 AND attnum > 0", SQL_OID(relid)));
}

/* ---------- at the origin ---------- */

/* Refreshes of one view follow one another, as on one server. No table has number 0. */
void
viewrows_lock(Oid relid, LOCKMODE lockmode)
{
	const char *name;

	if (XactReadOnly || !viewrows_are_shared(relid) || !compat_may_maintain(relid, GetUserId()))
		return;

	/* A reader that we would wait for may refresh it too. The apply worker needs the view while we wait below. */
	LockRelationOid(relid, lockmode);
	if (session_in_further_database())
		return;					/* only the writer refreshes there, so this lock is enough */
	UnlockRelationOid(relid, lockmode);
	if (!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(relid)))
		return;
	name = psprintf("0/#" UINT64_FORMAT,
					keys_hash_name(qualified_rel_name(relid), 0));
	(void) features_lock_rows(&name, 1, ROW_LOCK_CHANGE, false);
}

static void
send_rows(Oid relid, uint64 start_index, bool concurrent)
{
	Relation	view = table_open(relid, NoLock);
	int			chunks;
	char	   *staging_id;

	ddlkeys_add_filled_view(relid, start_index);
	foreach_oid(index, RelationGetIndexList(view))
		keys_rely_on_index(index);
	staging_id = staged_rows_capture_view(view, &chunks);
	if (staged_rows_needed(relid))
		delivery_note(FACT_ROW_WORK);
	ddl_put_own_statement(log_command(LOG_FILL_VIEW, "%s, %s, %s, %s, %s, %d, %s",
									  quote_literal_cstr(get_namespace_name(RelationGetNamespace(view))),
									  quote_literal_cstr(RelationGetRelationName(view)), quote_literal_cstr(column_types(relid)),
									  RelationIsPopulated(view) ? "true" : "false", quote_literal_cstr(staging_id), chunks,
									  concurrent ? "true" : "false"));
	table_close(view, NoLock);
}

void
viewrows_send(Oid relid, uint64 start_index, bool concurrent, bool skip_data)
{
	if (!OidIsValid(relid))
		return;
	CommandCounterIncrement();
	keys_add_catalog(false);
	if (viewrows_are_shared(relid))
		send_rows(relid, start_index, concurrent);
	else
		ddl_put_own_statement(indexjob_refresh_call(relid, concurrent, skip_data));
}

/* Creating and refreshing a view both write its row of pg_class. */
void
viewrows_send_scripted(uint64 start_index)
{
	const Datum xid = TransactionIdGetDatum(GetCurrentTransactionId());

	foreach_oid(view, internal_sql_oids("SELECT oid FROM pg_class WHERE relkind = 'm' "
										"AND xmin = $1 EXCEPT TABLE quorum._own_relation",
										SQL_ARG(XIDOID, xid)))
	{
		LockRelationOid(view, ExclusiveLock);
		send_rows(view, start_index, false);
	}
}

/* ---------- on the other members ---------- */

static Relation
open_for_filling(Oid relid, bool populated)
{
	Relation	view = table_open(relid, RowExclusiveLock);

	if (RelationIsPopulated(view) != populated)
		LockRelationOid(relid, AccessExclusiveLock);
	return view;
}

void
viewrows_reset(Oid relid, bool populated)
{
	Relation	view;

	conflict_note_table(get_rel_name(relid));
	view = open_for_filling(relid, populated);
	(void) internal_sql_value("DELETE FROM quorum.index_job WHERE schema_name = $1 AND index_name = $2 AND statement ^@ 'REFRESH'",
							  SQL_TEXT(get_namespace_name(RelationGetNamespace(view))), SQL_TEXT(RelationGetRelationName(view)));
	if (RelationIsPopulated(view) != populated)
		SetMatViewPopulatedState(view, populated);
	table_close(view, NoLock);
	(void) internal_sql_delete_rows(relid, RowExclusiveLock);
}

/* False: it keeps its storage. Slots do get the rows of a new view. */
static bool
replace_storage(Oid relid, bool populated)
{
	Relation	view = open_for_filling(relid, populated);
	bool		is_unused = ConditionalLockRelationOid(relid, AccessExclusiveLock);
	SavedRole	saved;

	if (is_unused)
	{
		/* PostgreSQL rebuilds each index as its owner, who may be a superuser. */
		user_code_begin_for(&saved, BOOTSTRAP_SUPERUSERID);
		compat_truncate(list_make1(view), list_make1_oid(relid), NIL, false);
		user_code_end(&saved);
		CommandCounterIncrement();
		decoding_hide(view->rd_createSubid == InvalidSubTransactionId);
	}
	table_close(view, NoLock);
	return is_unused;
}

/* _fill_view(schema, name, column_types, populated, staging_id, chunks, concurrent) - part of the log */
Datum
quorum_fill_view(PG_FUNCTION_ARGS)
{
	char	   *schema = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(1));
	bool		is_replaced;
	Oid			relid;

	logentry_require_applying("_fill_view");
	relid = relid_by_name(schema, name);
	if (get_rel_relkind(relid) != RELKIND_MATVIEW || strcmp(column_types(relid), text_to_cstring(PG_GETARG_TEXT_PP(2))) != 0)
	{
		/* The comparison of schemas reports it. */
		ereport(WARNING,
				(errmsg("materialized view \"%s.%s\" was not refreshed", schema, name),
				 errdetail("This member does not have it, or has it with other columns.")));
		PG_RETURN_VOID();
	}

	conflict_note_table(name);
	is_replaced = !PG_GETARG_BOOL(6) && replace_storage(relid, PG_GETARG_BOOL(3));

	/* In a catch-up it cannot be read until it has the source's rows. */
	viewrows_reset(relid, PG_GETARG_BOOL(3) && !schema_log_is_replaying());
	if (!schema_log_is_replaying())
		staged_rows_apply(PG_GETARG_DATUM(4), PG_GETARG_INT32(5), 0, relid, is_replaced);
	decoding_hide(false);
	PG_RETURN_VOID();
}
