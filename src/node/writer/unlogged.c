/*-------------------------------------------------------------------------
 *
 * unlogged.c
 *		Resetting unlogged tables and sequences when another member becomes the writer.
 *
 * Unlogged tables are not replicated, so their rows are local to each member. After a change of
 * writer, clients would find whatever the new writer had in such a table when it last wrote,
 * perhaps months ago. Applications do not expect old rows, but they do expect that a crash empties
 * these tables. So we reset them as recovery from a crash does.
 *
 * Unlike recovery we are not alone, and no client can write here until we are done. Sessions may
 * be using a table, and a prepared transaction may keep its locks until there is a writer to decide
 * it. So this file waits for neither: it deletes rows where it cannot truncate, and leaves alone
 * what a prepared transaction has locked. No trigger fires and no user's function runs, since those
 * could fail or never end.
 *
 * A sequence with a cache is not restarted. Sessions that stay connected have cached values, which
 * would then be given out a second time.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/heap.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "lib/background_job.h"
#include "lib/database_number.h"
#include "lib/internal_sql.h"
#include "node/remote/member_role.h"
#include "node/writer/unlogged.h"
#include "node/writer/writer.h"
#include "pg/hidden_row.h"

#define BLOCKS_WRITES	"mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')"

/*
 * Deletes rows without waiting, so a row that a prepared transaction has changed or locked stays.
 * The statement that waits for this reset has an older snapshot, and must not see the rows either.
 */
static void
delete_free_rows(Relation rel)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	TupleTableSlot *row = table_slot_create(rel, NULL);
	TableScanDesc scan = table_beginscan(rel, snapshot, 0, NULL);
	TM_FailureData failure;

	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		CHECK_FOR_INTERRUPTS();
		if (table_tuple_delete(rel, &row->tts_tid, GetCurrentCommandId(true), snapshot,
							   InvalidSnapshot, false, &failure, false) == TM_Ok)
			hide_deleted_row(rel, row);
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(row);
	UnregisterSnapshot(snapshot);
}

/*
 * The indexes need their own check, since a statement such as ALTER INDEX locks one without its
 * table.
 */
static bool
try_lock_for_truncation(Relation rel)
{
	if (!ConditionalLockRelation(rel, AccessExclusiveLock))
		return false;
	foreach_oid(index, RelationGetIndexList(rel))
	{
		if (!ConditionalLockRelationOid(index, AccessExclusiveLock))
			return false;
	}
	return true;
}

static void
empty_table(Relation rel)
{
	if (RelationGetNumberOfBlocks(rel) == 0)
		return;

	/* A reader is using the table. Deleting is slower, but needs no exclusive lock. */
	if (!try_lock_for_truncation(rel))
	{
		delete_free_rows(rel);
		return;
	}

	/*
	 * TRUNCATE would evaluate the expressions of indexes, so we truncate the files in place. That
	 * cannot be rolled back, and must not stop between the table and its indexes.
	 */
	HOLD_INTERRUPTS();
	heap_truncate_one_rel(rel);
	RESUME_INTERRUPTS();
}

static void
restart_sequence(Oid seq)
{
	char	   *start = internal_sql_value("SELECT seqstart FROM pg_sequence WHERE seqrelid = $1", SQL_OID(seq));

	(void) DirectFunctionCall3(setval3_oid, ObjectIdGetDatum(seq), Int64GetDatum(strtoi64(start, NULL, 10)), BoolGetDatum(false));
}

/* Locks the relation for writing. False: a prepared transaction is in the way. */
static bool
lock_for_reset(Oid relid)
{
	if (ConditionalLockRelationOid(relid, RowExclusiveLock))
		return true;
	if (internal_sql_value("SELECT 1 FROM pg_locks WHERE relation = $1 AND database = $2 AND pid IS NULL AND " BLOCKS_WRITES,
						   SQL_OID(relid), SQL_OID(MyDatabaseId)) != NULL)
		return false;

	/*
	 * A user's session or job that blocks us may itself be waiting for the new writer, or may never
	 * end, so terminate it. The extension's own processes and connections finish by themselves.
	 */
	foreach_oid(pid, internal_sql_oids("SELECT pid FROM pg_locks JOIN pg_stat_activity USING (pid) "
									   "WHERE relation = $1 AND database = $2 "
									   "AND backend_type !~ '^pg_quorum (?!jobs$)' "
									   "AND usename <> '" MEMBER_ROLE "' AND " BLOCKS_WRITES,
									   SQL_OID(relid), SQL_OID(MyDatabaseId)))
		(void) end_process((int) pid);
	LockRelationOid(relid, RowExclusiveLock);
	return true;
}

static void
reset_relation(Oid relid)
{
	Relation	rel;

	if (!lock_for_reset(relid))
	{
		ereport(WARNING, (errmsg("pg_quorum: unlogged relation \"%s\" is not reset, since a prepared transaction has locked it",
								 get_rel_name(relid))));
		return;
	}
	if ((rel = try_relation_open(relid, NoLock)) == NULL)
		return;

	/*
	 * Since we made the list, the table may have become logged, or all members may have become
	 * writers again. Its rows would then be valid data. In a stale database no session can have
	 * written any.
	 */
	if (rel->rd_rel->relpersistence == RELPERSISTENCE_UNLOGGED &&
		(writer_is_single() || my_database_number() != HOME_DATABASE))
	{
		if (rel->rd_rel->relkind == RELKIND_SEQUENCE)
			restart_sequence(relid);
		else
			empty_table(rel);
	}
	relation_close(rel, NoLock);
}

/* Each relation gets a transaction of its own, to stay within the lock table. */
void
unlogged_reset(void (*progress) (void))
{
	MemoryContext caller = CurrentMemoryContext;

	foreach_ptr(char, relid,
				jobworker_column("SELECT oid FROM pg_class "
								 "WHERE relpersistence = 'u' AND relkind IN ('r', 'S') "
								 "AND relnamespace IS DISTINCT FROM to_regnamespace('quorum') "
								 "AND oid NOT IN (SELECT seqrelid FROM pg_sequence "
								 "WHERE seqcache > 1)"))
	{
		jobworker_start_xact();
		reset_relation(atooid(relid));
		jobworker_commit_xact();
		if (progress != NULL)
			progress();
	}
	MemoryContextSwitchTo(caller);
}
