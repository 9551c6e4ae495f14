/*-------------------------------------------------------------------------
 *
 * async_settle.c
 *		Schema changes of asynchronous tables, and the apply worker's part in
 *		them.
 *
 * A schema statement must find the same rows on every member, and all members
 * must merge a batch under the same schema. So each member, the origin in its
 * session and the others in the apply worker,
 *
 *	- merges every batch that is in the log ("settles"),
 *	- rewinds its own pending changes,
 *	- runs the statement, and
 *	- replays the pending changes under the new schema.
 *
 * A batch that enters the log in between makes certification refuse the schema
 * change, whose keys have the snapshot index from before the merge.
 *
 * Open transactions of other members are not aborted. The origin waits for the
 * long ones before it takes the DDL lock, which delays no other session; the
 * apply workers wait for the rest.
 *
 * Statements about anything else only wait for the merge (async_order.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/multixact.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "commands/cluster.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "parser/parse_type.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "node/apply_conflict.h"
#include "node/remote/member_conn.h"
#include "rows/capture.h"
#include "rows/schema_log.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "compat.h"
#include "features/async/async_change.h"
#include "features/async/async_tables.h"
#include "rows/locks/ddl_lock.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/node.h"
#include "node/version.h"
#include "xact_state/state.h"
#include "apply/apply_worker.h"
#include "rows/store/apply_handover.h"

PG_FUNCTION_INFO_V1(quorum_async_settle);

#define FLUSH_QUERY		"SELECT quorum.wait_sent('2 s')"
#define FLUSH_WAIT_MS	3000
#define SHORT_XACT_MS	500		/* younger transactions are left to the apply
								 * workers */
#define ASK_WAIT_MS		1000
#define ASK_AGAIN_MS	100

/* The last transactions that have had the members send their changes, and that have taken the merge lock. */
static LocalTransactionId flushed_in = InvalidLocalTransactionId;
static LocalTransactionId settled_in = InvalidLocalTransactionId;

/* The last transaction that has locked asynchronous tables for a statement, and one of them. */
static LocalTransactionId locked_in = InvalidLocalTransactionId;
static uint32 locked_table_id;

/* Most databases have never had one, and are spared a scan of all their tables. */
static List *
asynchronous_ids(void)
{
	const Oid	tables = relid_by_name("quorum", "async_table");

	return OidIsValid(tables) && internal_sql_has_rows(tables) ? tables_asynchronous_ids() : NIL;
}

/* Runs a query with one argument; returns its first column, as integers. */
static List *
query_ids(const char *query, int64 argument)
{
	List	   *ids = NIL;

	foreach_ptr(char, id, internal_sql_column(query, SQL_INT8(argument)))
		ids = lappend_int(ids, atoi(id));
	CommandCounterIncrement();
	return ids;
}

void
async_tables_settle(void)
{
	conflict_spare_writers(true);
	(void) query_ids("SELECT quorum._async_merge_all()", 0);
	conflict_spare_writers(false);
	settled_in = compat_proc_lxid(MyProc);
}

/* A holder of the merge lock would wait in vain. No batch is sent meanwhile (async_entry.c). */
void
async_tables_before_schema_commit(void)
{
	if (settled_in != compat_proc_lxid(MyProc))
		async_await_merge();
}

Datum
quorum_async_settle(PG_FUNCTION_ARGS)
{
	async_tables_settle();
	PG_RETURN_VOID();
}

/* Rewrites the table with its visible rows only, as ALTER TABLE does. */
static void
purge_dead_rows(Oid relid)
{
	Relation	rel = table_open(relid, AccessExclusiveLock);
	Oid			new_oid = make_new_heap(relid, rel->rd_rel->reltablespace, rel->rd_rel->relam,
										RELPERSISTENCE_PERMANENT, AccessExclusiveLock);
	Relation	new_heap = table_open(new_oid, AccessExclusiveLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	TableScanDesc scan = table_beginscan(rel, snapshot, 0, NULL);
	TupleTableSlot *row = table_slot_create(rel, NULL);
	TupleTableSlot *copy = MakeSingleTupleTableSlot(RelationGetDescr(new_heap), &TTSOpsVirtual);

	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
		simple_table_tuple_insert(new_heap, ExecCopySlot(copy, row));
	ExecDropSingleTupleTableSlot(copy);
	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(new_heap, NoLock);
	table_close(rel, NoLock);
	finish_heap_swap(relid, new_oid, false, false, true, true, RecentXmin, ReadNextMultiXactId(), RELPERSISTENCE_PERMANENT);
	CommandCounterIncrement();
}

void
async_tables_rewind(const List *table_ids)
{
	/* Writers first: the merge could deadlock with them. */
	foreach_int(table_id, table_ids)
		conflict_lock_sparing(tables_oid_of(table_id), ExclusiveLock);
	if (table_ids != NIL)
		async_tables_settle();
	foreach_int(table_id, table_ids)
	{
		(void) query_ids("SELECT quorum._async_rewind($1::int)", table_id);

		/*
		 * An index build also reads the row versions that were just rewound,
		 * and can fail on them. That is rare, so they are purged only when
		 * the entry is retried.
		 */
		if (member_is(MEMBER_CANNOT_APPLY))
			purge_dead_rows(tables_oid_of(table_id));
	}
}

void
async_tables_replay(const List *table_ids)
{
	foreach_int(table_id, table_ids)
		(void) query_ids("SELECT quorum._async_replay($1::int)", table_id);
}

/* ---------- at the origin ---------- */

/*
 * Waits until no reachable member has a long transaction that holds a conflicting lock on the
 * table. What counts as long grows with the wait, so that overlapping ones cannot starve us.
 */
static void
wait_for_other_members(uint32 table_id, LOCKMODE mode)
{
	int64		begun_us = node_monotonic_us();
	int			limit_ms = LockTimeout > 0 ? LockTimeout : quorum_ddl_lock_timeout_ms;

	while (limit_ms > 0)
	{
		int			waited_ms = (node_monotonic_us() - begun_us) / 1000;
		int			n;
		MemberAnswer *answers = member_query_all(NIL, psprintf("SELECT quorum._async_lock_holder(%u, %s, '%d ms')", table_id,
															   mode == AccessExclusiveLock ? "true" : "false",
															   Max(SHORT_XACT_MS, waited_ms / 2)), ASK_WAIT_MS, &n);

		while (n > 0 && (answers[n - 1].rows == NULL || member_value(answers[n - 1].rows, 0, 0) == NULL))
			n--;
		if (n == 0)
			return;
		if (waited_ms >= limit_ms)
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("could not obtain lock on asynchronous table \"%s\"", get_rel_name(tables_oid_of(table_id))),
					 errdetail("Process %s of member \"%s\" uses it in an open transaction.",
							   member_value(answers[n - 1].rows, 0, 0), answers[n - 1].node_name),
					 errhint("Retry when that transaction has ended, or raise lock_timeout.")));
		node_pause(ASK_AGAIN_MS);
	}
}

/*
 * Gives the reachable members a moment to send what they have written, so that
 * "UPDATE, then SET NOT NULL" works. Correctness does not depend on it.
 */
static void
flush_members(void)
{
	int			nanswers;

	if (flushed_in == compat_proc_lxid(MyProc))
		return;					/* this transaction keeps them from merging */
	(void) member_query_all(NIL, FLUSH_QUERY, FLUSH_WAIT_MS, &nanswers);
	(void) query_ids(FLUSH_QUERY, 0);
	flushed_in = compat_proc_lxid(MyProc);
}

/* A change is rejected if it arrives after an object that it names was renamed or dropped. */
bool
async_tables_before_commit(void)
{
	if (writeset_contents.statements && async_tables_using_catalog(asynchronous_ids(), USES_NAMES) != NIL)
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		flush_members();
		PopActiveSnapshot();
	}

	/*
	 * A prepared transaction keeps the merge lock, but not its DDL lock. So it holds the key by
	 * which that lock refuses batches that use the catalog. Its decision would overtake them.
	 */
	if (xact.prepare.gid != NULL && locked_in == compat_proc_lxid(MyProc))
		writeset_add_key(keys_of_member(keys_seed(locked_table_id, 'T'), KEYS_ANY_MEMBER), true,
						 node_snapshot_index(), 0);
	return false;
}

List *
async_tables_lock(Oid type, List *relids, LOCKMODE mode)
{
	List	   *table_ids = NIL;

	if (OidIsValid(type))
		table_ids = query_ids("SELECT quorum._async_tables_using($1::oid)", type);
	foreach_oid(relid, relids)
	{
		if (tables_is_asynchronous_oid(relid))
			table_ids = list_append_unique_int(table_ids, tables_id_of_oid(relid));
	}
	if (table_ids == NIL)
		return NIL;
	if (IsolationUsesXactSnapshot())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the schema of an asynchronous table can only be changed under READ COMMITTED"),
				 errdetail("Changes from other members must be merged first.")));

	foreach_int(table_id, table_ids)
		wait_for_other_members(table_id, mode);
	flush_members();
	relids = list_copy(relids);
	foreach_int(table_id, table_ids)
		relids = list_append_unique_oid(relids, tables_oid_of(table_id));
	ddl_lock_acquire_asynchronous(relids, mode);
	if (writeset_contents.statements)	/* which our own merge would see */
		async_tables_before_schema_commit();
	foreach_int(table_id, table_ids)		/* no upgrade later, as in ddl_lock_apply.c */
		LockRelationOid(tables_oid_of(table_id), Max(mode, ExclusiveLock));
	locked_in = compat_proc_lxid(MyProc);
	locked_table_id = linitial_int(table_ids);
	keys_add_catalog(true);		/* stands for the merge lock */
	foreach_int(table_id, table_ids)
		keys_add_table_id(table_id, tables_oid_of(table_id));
	return table_ids;
}

void
async_table_check(Oid relid)
{
	SavedRole	saved;
	Oid			types[] = {OIDOID};
	Datum		values[] = {ObjectIdGetDatum(relid)};

	if (!tables_is_asynchronous_oid(relid))
		return;
	internal_sql_begin(&saved);
	internal_sql_run("SELECT problem, hint FROM quorum._async_obstacle($1) LIMIT 1", 1, types, values, NULL, SPI_OK_SELECT);
	if (SPI_processed > 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("table \"%s\" cannot be asynchronous: %s", get_rel_name(relid), internal_sql_text(0, 1)),
				 errhint("%s", internal_sql_text(0, 2))));
	internal_sql_end(&saved);
}

/* A statement that does not name a table can take its primary key along, with the type or collation of a column. */
void
async_tables_check_keys(SchemaEvent event, Node *stmt)
{
	bool		cascades = IsA(stmt, DropOwnedStmt) || (IsA(stmt, DropStmt) && castNode(DropStmt, stmt)->behavior == DROP_CASCADE);

	if (event != SCHEMA_CHANGE_SENT || !cascades || !OidIsValid(relid_by_name("quorum", "async_table")))
		return;
	foreach_ptr(char, relid, internal_sql_column("SELECT relid::oid FROM quorum.replicated_table "
												 "WHERE asynchronous AND relid IS NOT NULL "
												 "AND NOT EXISTS (SELECT FROM pg_index "
												 "WHERE indrelid = relid AND indisprimary)"))
		async_table_check(atooid(relid));
}

/* ---------- on every member ---------- */

/*
 * The relation may be a composite type, whose typed tables change with it. An entry of 1.1 or
 * earlier that is still in the log must leave the former names of their columns as it has done on
 * the other members.
 */
void
async_tables_rename_column(const RangeVar *table, const char *name, const char *new_name)
{
	Oid			relid = RangeVarGetRelid(table, NoLock, true);

	if (get_rel_relkind(relid) != RELKIND_COMPOSITE_TYPE)
		(void) internal_sql_value("SELECT quorum._async_rename_column($1, $2, nullif($3, ''))",
								  SQL_OID(relid), SQL_TEXT(name), SQL_TEXT(new_name));
	else if (!entry_predates(PGQ_V1_2))
		(void) internal_sql_value("SELECT quorum._async_rename_column(oid, $2, nullif($3, '')) FROM pg_class WHERE reloftype = $1",
								  SQL_OID(get_rel_type_id(relid)), SQL_TEXT(name), SQL_TEXT(new_name));
}

/* ---------- in the apply worker ---------- */

static bool
is_changed_by(const WsReader *rd, uint32 table_id)
{
	const uint64 table_key = keys_seed(table_id, 'T');

	for (uint32 i = 0; i < rd->nkeys; i++)
		if (ws_read_key(rd, i).key == table_key && ws_read_key(rd, i).exclusive)
			return true;
	return false;
}

/*
 * Pending changes keep their log rows as text, so the names in those have to be read before a
 * statement and written after it. That is not worth a writer's transaction: without it, the
 * merge can undo most changes, and marks this member for the others.
 */
static bool
can_rewind_names(uint32 table_id, bool will_settle)
{
	return async_row_exists("async_change_row", ASYNC_FIRST_ROW_ID(table_id), ASYNC_LAST_ROW_ID(table_id), SnapshotSelf) &&
		async_tables_using_catalog(list_make1_int(table_id), USES_NAMES) != NIL &&
		(will_settle || async_await_all_merges()) && ConditionalLockRelationOid(tables_oid_of(table_id), ExclusiveLock);
}

List *
async_tables_of_entry(const WsReader *rd)
{
	const List *all = asynchronous_ids();
	List	   *table_ids = NIL;

	foreach_int(table_id, all)
	{
		if (is_changed_by(rd, table_id))
			table_ids = lappend_int(table_ids, table_id);
	}

	/*
	 * A batch that arrives between a trial and its entry may need what the trial has locked. Where a
	 * merge can depend on the catalog, a short trial is therefore not kept.
	 */
	if (is_trial_session && handover_is_registered() &&
		async_tables_using_catalog(all, USES_CODE) != NIL)
		handover_decline();

	/* The rest is for a transaction that commits at once. */
	if (all == NIL || MyProcPid != node_apply_pid() || (rd->flags & WS_FLAG_PREPARED) != 0 || schema_log_is_replaying())
		return table_ids;
	if (table_ids == NIL)		/* before the statement's locks can block the merge */
		async_tables_before_schema_commit();
	foreach_int(table_id, all)
	{
		if (!list_member_int(table_ids, table_id) && can_rewind_names(table_id, table_ids != NIL))
			table_ids = lappend_int(table_ids, table_id);
	}
	return table_ids;
}

void
async_batch_apply(const WsRecord *rec, uint64 index, uint32 node, RaftTimestamp timestamp)
{
	Oid			types[] = {INT8OID, InvalidOid, INT8OID, INT8OID, INT8OID, BYTEAOID};
	Datum		values[] = {Int64GetDatum(index), PointerGetDatum(&timestamp), Int64GetDatum(node),
		Int64GetDatum(rec->batch_number), Int64GetDatum(rec->batch_seen),
	PointerGetDatum(cstring_to_text_with_len(rec->chunk.data, rec->chunk.len))};
	SavedRole	saved;

	internal_sql_begin(&saved);
	types[1] = LookupTypeNameOid(NULL, makeTypeNameFromNameList(list_make2(makeString("quorum"), makeString("hlc"))), false);
	internal_sql_run("INSERT INTO quorum.async_batch VALUES ($1, $2, $3, $4, $5, $6)",
					 lengthof(types), types, values, NULL, SPI_OK_INSERT);
	internal_sql_end(&saved);
	if (rec->batch_late)
		async_tables_settle();
}
