/*-------------------------------------------------------------------------
 *
 * unlogged_rows.c
 *		SET LOGGED must not destroy rows that only another member has.
 *
 * It replaces the other members' rows by the origin's. A member objects unless it
 * has the same rows, or only the copy that SET UNLOGGED has left there: loading a
 * table between the two statements is their usual purpose.
 *
 * SET UNLOGGED rewrites the table, so the rows of that copy are known by their xmin,
 * which quorum._unlogged_copy keeps. A later ALTER TABLE may rewrite them again; its
 * id is added if there were no other rows before it. At the origin the same transaction
 * can also write rows, and then its id does not count.
 *
 * While SET LOGGED is prepared, the lock of the native transaction keeps writers out. That
 * transaction can yield, though. A row that was written then would stop this member at the
 * decision, so writers also look for a key in the prepared entry.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_inherits.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "ddl/ddl_internal.h"
#include "ddl/tables/designation.h"
#include "ddl/tables/unlogged_rows.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "node/writer/writer.h"
#include "pg/held_locks.h"
#include "prepared/inherited.h"
#include "rows/delivery.h"
#include "rows/internal_entry.h"
#include "rows/schema_log.h"
#include "rows/store/apply.h"
#include "rows/writeset_build.h"

PG_FUNCTION_INFO_V1(quorum_note_unlogged_copy);
PG_FUNCTION_INFO_V1(quorum_refuse_own_rows);

static bool
is_unlogged_table(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_RELATION && get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED;
}

/* Of the rows that are there now, whatever the isolation level. */
static char *
latest_digest(Oid relid)
{
	return internal_sql_value("SELECT quorum.table_digest($1::oid)", SQL_OID(relid));
}

static void
note_copy(Oid relid)
{
	(void) internal_sql_value("INSERT INTO quorum._unlogged_copy VALUES ($1, $2)",
							  SQL_OID(relid), SQL_ARG(XIDOID, TransactionIdGetDatum(GetCurrentTransactionId())));
}

static List *
copy_xids(Oid relid)
{
	return internal_sql_oids("SELECT xid FROM quorum._unlogged_copy WHERE relid = $1",
							 SQL_OID(relid));
}

/* ---------- at the origin ---------- */

static char *
name_arguments(Oid relid)
{
	return psprintf("%s, %s", quote_literal_cstr(get_namespace_name(get_rel_namespace(relid))), quote_literal_cstr(get_rel_name(relid)));
}

void
unlogged_send_note(Oid relid)
{
	if (!is_unlogged_table(relid))
		return;
	ddl_put_own_statement(log_command(LOG_NOTE_UNLOGGED_COPY, "%s", name_arguments(relid)));
	note_copy(relid);
}

static uint64
key_of_check(Oid relid)
{
	Oid			owner;

	return designation_key_of_name(relid, &owner);
}

void
unlogged_check_writes(void)
{
	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()) || !inherited_may_lack_locks())
		return;
	foreach_ptr(HeldLock, held, held_locks(LOCKBIT_ON(RowExclusiveLock)))
	{
		const Oid	relid = held->relid;
		const char *gid = is_unlogged_table(relid) ? inherited_holder_of(key_of_check(relid)) : NULL;

		if (gid != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not serialize access to unlogged table \"%s\"", get_rel_name(relid)),
					 errdetail("Prepared transaction \"%s\" makes it a logged table, with the rows that it had then.",
							   gid),
					 errhint("The transaction might succeed if retried.")));
	}
}

void
unlogged_before_commit(void)
{
	foreach_ptr(HeldLock, held, held_locks(LOCKBIT_ON(RowExclusiveLock)))
	{
		Oid			relid = held->relid;

		if (!is_unlogged_table(relid))
			continue;
		PushActiveSnapshot(GetTransactionSnapshot());
		foreach_oid(xid, copy_xids(relid))
			if (TransactionIdIsCurrentTransactionId(xid))
				(void) internal_sql_value("DELETE FROM quorum._unlogged_copy WHERE relid = $1 AND xid = $2",
										  SQL_OID(relid),
										  SQL_ARG(XIDOID, TransactionIdGetDatum(xid)));
		PopActiveSnapshot();
	}
}

/* In the trial, the check keeps its lock until the commit. */
void
unlogged_send_check(Oid relid)
{
	if (writer_is_single())
		return;					/* only the writer's rows count */
	if (!is_unlogged_table(relid))
		return;
	ddl_put_own_statement(log_command(LOG_REFUSE_OWN_ROWS, "%s, %s, %u", name_arguments(relid),
									  quote_literal_cstr(latest_digest(relid)), node_id()));
	delivery_note(FACT_ROW_WORK);
	if (ddl_is_new_relation(relid))
		return;
	delivery_note(FACT_SET_LOGGED);
	writeset_add_key(key_of_check(relid), false, node_snapshot_index(), 0);
}

/* ---------- on the other members ---------- */

/*
 * Does the table have a row that none of these transactions has written? Such a row is not part of
 * the copy that SET UNLOGGED has left. The lock keeps writers out from now on.
 */
static bool
has_own_rows(Oid relid, List *xids)
{
	Relation	rel = table_open(relid, AccessExclusiveLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	TupleTableSlot *row = table_slot_create(rel, NULL);
	TableScanDesc scan = table_beginscan(rel, snapshot, 0, NULL);
	bool		found = false;
	bool		isnull;

	while (!found && table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		CHECK_FOR_INTERRUPTS();

		/* Another access method than heap may have no xmin, so any row counts as local. */
		found = !TTS_IS_BUFFERTUPLE(row) ||
			!list_member_oid(xids, DatumGetTransactionId(slot_getsysattr(row, MinTransactionIdAttributeNumber, &isnull)));
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(row);
	UnregisterSnapshot(snapshot);
	table_close(rel, NoLock);
	return found;
}

/* A member that catches up may have been the writer when it left. */
void
unlogged_discard_on_reader(Oid relid)
{
	if (!OidIsValid(relid) || !writer_is_single() || (writer_node() == node_id() && !schema_log_is_replaying()))
		return;
	foreach_oid(child, find_all_inheritors(relid, NoLock, NULL))
	{
		if (is_unlogged_table(child) && internal_sql_delete_rows(child, ShareRowExclusiveLock))
			CommandCounterIncrement();
	}
}

void
unlogged_before_rewrite(Oid relid)
{
	List	   *xids;

	if (!is_unlogged_table(relid))
		return;
	xids = copy_xids(relid);
	if (xids != NIL && !has_own_rows(relid, xids))
		note_copy(relid);
}

static Oid
table_argument(FunctionCallInfo fcinfo)
{
	return relid_by_name(text_to_cstring(PG_GETARG_TEXT_PP(0)), text_to_cstring(PG_GETARG_TEXT_PP(1)));
}

/* _note_unlogged_copy(schema, name) - part of the log, after SET UNLOGGED of a replicated table */
Datum
quorum_note_unlogged_copy(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_note_unlogged_copy");
	(void) internal_sql_value(psprintf("DELETE FROM %1$s WHERE ctid IN (SELECT ctid FROM %1$s "
									   "WHERE relid NOT IN (SELECT oid FROM pg_class "
									   "WHERE relpersistence = 'u') FOR UPDATE SKIP LOCKED)",
									   own_table_in_sql("_unlogged_copy")));
	note_copy(table_argument(fcinfo));
	unlogged_discard_on_reader(table_argument(fcinfo));
	PG_RETURN_VOID();
}

/*
 * _refuse_own_rows(schema, name, digest [, origin]) - part of the log, before SET LOGGED
 *
 * The entry does not tell the origin of a prepared transaction, which any member can decide.
 */
Datum
quorum_refuse_own_rows(PG_FUNCTION_ARGS)
{
	Oid			relid = table_argument(fcinfo);
	bool		is_origin = PG_NARGS() > 3 ? PG_GETARG_INT64(3) == node_id() : replication_is_own_entry();

	logentry_require_applying("_refuse_own_rows");
	if (!is_origin && is_unlogged_table(relid) && has_own_rows(relid, copy_xids(relid)) &&
		strcmp(latest_digest(relid), text_to_cstring(PG_GETARG_TEXT_PP(2))) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("unlogged table \"%s\" has rows that SET LOGGED on another member would destroy", get_rel_name(relid)),
				 errdetail("All members get the rows of the one where the statement is issued."),
				 errhint("Copy the rows that you need to that member, and TRUNCATE the table on the others.")));
	PG_RETURN_VOID();
}
