/*-------------------------------------------------------------------------
 *
 * serializable.c
 *		The course of a SERIALIZABLE transaction.
 *
 * PostgreSQL's own checks see only the sessions of one server. Across members, a transaction that
 * writes may commit only if all that it has read is still true at its place in the log. README.md
 * has the idea; this file calls the parts at the right times:
 *
 * - While the transaction runs, its queries note what they read (scans.c), and its changes leave
 *   marks (ranges.c).
 * - At COMMIT, the reads become shared keys with the index of the transaction's snapshot, and the
 *   marks become exclusive keys that are never refused themselves.
 * - After a refusal for a read key, the table's scans are repeated (repeat.c). If they find the
 *   same, the transaction is proposed again.
 *
 * No read may be missed. So whatever was read in a way that we could not follow counts as a read of
 * the whole table that cannot be repeated. PostgreSQL's predicate locks show such reads.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "entry/recheck.h"
#include "lib/bytes.h"
#include "lib/monotonic.h"
#include "node/snapshot_index.h"
#include "node/apply_conflict.h"
#include "node/writer/writer.h"
#include "pg/predicate_locks.h"
#include "rows/capture.h"
#include "rows/key_history.h"
#include "rows/writeset_build.h"
#include "rows/serializable/reads.h"
#include "rows/serializable/serializable.h"

/* On a table that changes faster than a proposal travels, repeating the scans would never end. */
#define MAX_RECHECKS	50

/* For the entry that a refusal names. It may be lost with its leader. */
#define APPLY_WAIT_US	INT64CONST(10000000)
#define POLL_US			INT64CONST(5000)

typedef struct Transaction
{
	bool		decided;		/* whether it takes part */
	bool		takes_part;
	uint64		writer_since;	/* it does not because there is one writer */
	bool		has_snapshot_index;
	uint64		snapshot_index; /* 0: too old to tell */
	bool		has_unseen_reads;	/* also of relations that have scans */
	const Node *schema_statement;	/* the outermost one that is running */
	SubTransactionId schema_subxact;
	int			nrechecks;
} Transaction;

static Transaction current;

/*
 * With one writer, PostgreSQL's own checks see all writing transactions, so ours are skipped unless
 * quorum.serializable was set explicitly. The answer is kept, since keys for only a part of the
 * transaction would be useless.
 */
static bool
takes_part(void)
{
	Assert(IsolationIsSerializable());
	if (!current.decided)
	{
		current.writer_since = quorum_serializable_is_chosen ? 0 : writer_since();
		current.takes_part = quorum_serializable == SERIALIZABLE_CLUSTER &&
			current.writer_since == 0;
		current.decided = true;
	}
	return current.takes_part;
}

/*
 * Finds the log index of the transaction's snapshot. This is done at the first read, since it is
 * possible only for a recent snapshot.
 */
static void
find_snapshot_index(void)
{
	if (current.has_snapshot_index)
		return;
	current.snapshot_index = replication_snapshot_index_or_zero(GetTransactionSnapshot());
	current.has_snapshot_index = true;
	if (current.snapshot_index != 0)
		key_history_hold(current.snapshot_index);
}

/* Does what is read now have to be noted? */
static bool
notes_reads(void)
{
	if (!FirstSnapshotSet || !takes_part() || current.schema_statement != NULL)
		return false;

	/*
	 * A read-only transaction needs no keys. But it can still come to write, if read-only is just
	 * the setting of a function. So remember that there were reads which we have not noted.
	 */
	if (XactReadOnly && !IsSubTransaction() && !writeset_has_records())
	{
		current.has_unseen_reads = true;
		return false;
	}
	find_snapshot_index();
	return true;
}

void
serializable_forget(void)
{
	if (!current.decided)
		return;
	memset(&current, 0, sizeof(current));
	reads_forget();
}

/*
 * Notes as read whole the tables that have a predicate lock, but no noted scan. C code can read a
 * table without the executor, but not without such a lock.
 */
static void
add_unnoted_reads(void)
{
	foreach_oid(relid, predicate_locks_relations())
	{
		Relation	rel;

		if (!reads_are_covered(relid) && get_rel_relkind(relid) == RELKIND_INDEX)
			relid = IndexGetRelation(relid, true);
		if (reads_are_covered(relid) && !current.has_unseen_reads)
			continue;
		rel = try_relation_open(relid, AccessShareLock);
		if (rel == NULL)
			continue;

		/*
		 * We read ourselves, at COMMIT, a table that a schema statement has rewritten. That does
		 * not count.
		 */
		if (reads_table_id(rel) != 0 &&
			(current.has_unseen_reads || !writeset_contents.statements || !CheckRelationLockedByMe(rel, AccessExclusiveLock, false)))
			reads_add_unknown(reads_table_id(rel));
		relation_close(rel, AccessShareLock);
	}
}

/* ---------- statements ---------- */

void
serializable_query_started(QueryDesc *query)
{
	if ((query->estate->es_top_eflags & EXEC_FLAG_EXPLAIN_ONLY) != 0 || !notes_reads())
		return;

	/* Users' functions may run queries in the workers. */
	if (query->plannedstmt->parallelModeNeeded && query->plannedstmt->invalItems != NIL)
		current.has_unseen_reads = true;
	scans_watch(query);
	on_conflict_watch(query);
}

/* COPY table TO needs no executor. It is about to take the same lock. */
static void
note_copy(const CopyStmt *copy)
{
	Relation	rel;

	if (!notes_reads() || copy->is_from || copy->relation == NULL)
		return;
	rel = relation_openrv_extended(copy->relation, AccessShareLock, true);
	if (rel == NULL)
		return;
	if (rel->rd_rel->relkind == RELKIND_RELATION && reads_table_id(rel) != 0)
		reads_add_whole(rel, columns_all(rel), ROWS_ANY_CHANGE);
	relation_close(rel, NoLock);
}

/*
 * What a schema statement reads, to check a constraint for instance, is the latest rows, and its
 * locks and keys keep that true. If we noted those reads with the transaction's older snapshot, the
 * statement would be refused on any busy table.
 */
static bool
is_schema_statement(Node *stmt)
{
	return !IsA(stmt, CreateTableAsStmt) && !IsA(stmt, ExplainStmt) && !IsA(stmt, ExecuteStmt) &&
		GetCommandLogLevel(stmt) == LOGSTMT_DDL;
}

void
serializable_before_utility(Node *stmt)
{
	if (IsA(stmt, CopyStmt))
		note_copy((CopyStmt *) stmt);
	else if (is_schema_statement(stmt) && notes_reads())
	{
		/*
		 * Do this now. Afterwards we could not tell earlier predicate locks from the statement's.
		 */
		add_unnoted_reads();
		current.schema_statement = stmt;
		current.schema_subxact = GetCurrentSubTransactionId();
	}
}

void
serializable_after_utility(const Node *stmt)
{
	if (stmt != current.schema_statement)
		return;
	current.schema_statement = NULL;
	foreach_oid(relid, predicate_locks_relations())
		reads_cover(relid);
}

void
serializable_row_changed(Relation rel, TupleTableSlot *old_row, TupleTableSlot *new_row)
{
	uint32		table_id = takes_part() ? reads_table_id(rel) : 0;

	if (table_id != 0)
		ranges_mark(reads_table(table_id), rel, old_row, new_row);
}

/* Scans that began in this subtransaction or a later one cannot be repeated. */
static void
give_up_scans(SubTransactionId subxact)
{
	foreach_ptr(UsedTable, table, used_tables)
	{
		if (table->read_keys.n > 0 && table->last_subxact >= subxact)
			table->repeatable = false;
	}
}

/* The subtransaction's locks are released, so the tables that it has read may be altered now. */
void
serializable_subabort(SubTransactionId subxact)
{
	give_up_scans(subxact);
	if (current.schema_subxact >= subxact)
		current.schema_statement = NULL;
}

/* The transaction's own schema statements may change what its scans refer to. */
void
serializable_object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if (used_tables != NIL && class_id == RelationRelationId &&
		(access == OAT_POST_ALTER || access == OAT_DROP || access == OAT_TRUNCATE) &&
		!isAnyTempNamespace(get_rel_namespace(object_id)))
		give_up_scans(TopSubTransactionId);
}

/* ---------- COMMIT ---------- */

/*
 * Returns the index up to which the table's scans are shown to give the same rows, or 0. The index
 * is read before the scans take their snapshot, so that they see at least all entries up to it.
 */
static uint64
repeat_scans(const UsedTable *table)
{
	uint64		index = node_snapshot_index();	/* before the snapshot */

	return table->repeatable && repeat_finds_the_same(table) ? index : 0;
}

static void
add_keys(const KeyArray *array, const UsedTable *table, KeyKind kind, uint64 snapshot_index)
{
	uint32		origin = writeset_origin(table->relid, InvalidOid, kind);

	for (int i = 0; i < array->n; i++)
		writeset_add_key(array->keys[i], kind == KEY_MARK, snapshot_index, origin);
}

void
serializable_before_seal(void)
{
	uint64		above_all;

	/*
	 * We have noted no reads because this was the one writer, and that has changed. The key of the
	 * writer would not refuse us, since it begins to count only at the first write.
	 */
	if (current.writer_since != 0 && current.writer_since != writer_since())
		ereport(ERROR,
				(conflict_errcode(),
				 errmsg("could not serialize access due to a change of the cluster's writers"),
				 errhint("The transaction might succeed if retried.")));
	if (!current.takes_part || !writeset_has_records() || !FirstSnapshotSet)
		return;
	find_snapshot_index();
	add_unnoted_reads();

	/*
	 * If another member has been the one writer since our snapshot, its transactions have left no
	 * marks. Its appointment then conflicts with this key.
	 */
	if (current.snapshot_index != 0)
		writeset_add_key(keys_of_member(WRITER_KEY, node_id()), false, current.snapshot_index, 0);
	above_all = node_snapshot_index() + KEYS_ABOVE_ALL;
	foreach_ptr(UsedTable, table, used_tables)
	{
		/* A scan has ended in an error, or is still running, and so was not noted. */
		if (table->running > 0)
			reads_add_unknown(table->table_id);
		if (table->read_keys.n > 0)
			add_keys(&table->read_keys, table, KEY_READ, current.snapshot_index != 0 ? current.snapshot_index : repeat_scans(table));
		if (table->marked_whole)
			keys_mark_table(table->table_id, table->relid);
		else
			add_keys(&table->marks, table, KEY_MARK, above_all);
	}
}

/*
 * The table that has this read key, or NULL. Its keys are sorted afterwards, as the caller needs
 * them.
 */
static UsedTable *
table_of_read_key(uint64 key)
{
	foreach_ptr(UsedTable, used, used_tables)
	{
		KeyArray   *read = &used->read_keys;

		if (read->n == 0)
			continue;
		qsort(read->keys, read->n, sizeof(uint64), compare_uint64s);
		if (bsearch(&key, read->keys, read->n, sizeof(uint64), compare_uint64s) != NULL)
			return used;
	}
	return NULL;
}

/*
 * We keep our locks while we wait, and the entry may need one of them, so give up on an apply
 * conflict.
 */
static bool
wait_for_entry(uint64 index)
{
	int64		deadline_us = node_monotonic_us() + APPLY_WAIT_US;

	while (!node_wait_applied(index, node_monotonic_us() + POLL_US))
		if (conflict_is_victim() || QueryCancelPending || node_monotonic_us() > deadline_us)
			return false;
	return true;
}

bool
serializable_recheck(uint8 *head, NodeAnswer *answer)
{
	UsedTable  *table = answer->conflict_key != 0 ? table_of_read_key(answer->conflict_key) : NULL;
	uint64		index;

	if (table == NULL || !table->repeatable || ++current.nrechecks > MAX_RECHECKS)
		return false;

	/* Wait for all entries that are committed by now. They would only cause the next refusal. */
	index = wait_for_entry(Max(answer->conflict_index, node_commit_index())) ? repeat_scans(table) : 0;
	if (QueryCancelPending && !conflict_is_victim())
		answer->verdict = NODE_WITHDRAWN;
	if (index == 0 || QueryCancelPending || conflict_is_victim())
		return false;
	elog(DEBUG1, "repeated the scans of table \"%s\" at log entry " UINT64_FORMAT, get_rel_name(table->relid), index);
	recheck_advance_some(head, index, table->read_keys.keys, table->read_keys.n);
	return true;
}

const char *
serializable_show_setting(void)
{
	return quorum_serializable == SERIALIZABLE_CLUSTER &&
		(quorum_serializable_is_chosen || !writer_is_single()) ? "cluster" : "local";
}
