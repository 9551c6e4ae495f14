/*-------------------------------------------------------------------------
 *
 * async_capture.c
 *		Records changes of asynchronous tables, in the transaction that makes
 *		them.
 *
 * Savepoints, rollback and crashes thus need no special handling. The merge
 * worker (src/features/async) sends what is committed.
 *
 * Invariant: the timestamps of a row's changes are in the order in which the
 * changes were made. Between transactions the row lock ensures that. Within
 * one, a nested statement can change a row before the outer statement's AFTER
 * trigger for that row has fired; its changes are then given new timestamps.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/xact.h"
#include "utils/snapmgr.h"

#include "features/async/async_change.h"
#include "features/async/async_tables.h"
#include "features/async/row_code.h"
#include "lib/database_number.h"
#include "rows/tables.h"
#include "node/apply_conflict.h"
#include "node/unsent.h"

#define LATE_WAIT_MS	2000

/* The highest command of this transaction whose changes are recorded. */
static CommandId highest_command;
static FullTransactionId highest_command_xid;

/* See async_has_written() and async_commit_reading(). */
static bool has_written = false;
static HlcWord committed_before = 0;

/* Changes of this row from command "later" on were made after this one. */
static void
record_change(RelPlan *plan, const char *key, const char **old_values, const char **new_values,
			  bool moved, CommandId command, CommandId later)
{
	int64		row_id = async_row_id(plan->table_id, key);
	Size		size = async_change_record(row_id, command, plan->layout, key, old_values, new_values, moved);

	if (!FullTransactionIdEquals(highest_command_xid, GetTopFullTransactionId()) || command > highest_command)
	{
		highest_command_xid = GetTopFullTransactionId();
		highest_command = command;
	}
	has_written |= size > 0;
	async_quota_charge(plan->relid, size);
	if (size > 0 && later <= highest_command)
		async_changes_postpone(row_id, key, later);
}

/* The command of this transaction that has updated or deleted the tuple, if any. */
static CommandId
superseded_by(TupleTableSlot *slot)
{
	HeapTupleHeader tuple = ExecFetchSlotHeapTuple(slot, false, NULL)->t_data;

	if ((tuple->t_infomask & HEAP_XMAX_INVALID) || HEAP_XMAX_IS_LOCKED_ONLY(tuple->t_infomask) ||
		!TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetUpdateXid(tuple)))
		return InvalidCommandId;
	return HeapTupleHeaderGetCmax(tuple);
}

ImageLayout *
async_layout(RelPlan *plan)
{
	if (plan->layout == NULL)
	{
		Relation	rel = relation_open(plan->relid, NoLock);
		MemoryContext caller = MemoryContextSwitchTo(plan->context);
		ImageLayout *layout = row_image_layout(rel);

		row_code_for_writer(layout, rel);
		plan->layout = layout;
		MemoryContextSwitchTo(caller);
		relation_close(rel, NoLock);
	}
	return plan->layout;
}

/* Called in the trigger's per-tuple memory context. */
void
async_capture(RelPlan *plan, TupleTableSlot *old_row, TupleTableSlot *new_row, CommandId command)
{
	ImageLayout *layout = async_layout(plan);
	const char **old_values = old_row ? row_image_values(layout, old_row) : NULL;
	const char **new_values = new_row ? row_image_values(layout, new_row) : NULL;
	const char *old_key = old_row ? row_image_key(layout, old_values) : NULL;
	const char *new_key = new_row ? row_image_key(layout, new_values) : NULL;
	const List *code;
	bool		moved = false;

	node_require(NEED_CHANGE);
	if (layout->nkeys == 0)
		async_table_check(plan->relid);

	/* Rows are merged by key, so a key change is a delete plus an insert. */
	if (old_row && (new_row == NULL || strcmp(old_key, new_key) != 0))
	{
		moved = new_row != NULL;
		record_change(plan, old_key, old_values, NULL, moved, command, command + 1);
		old_values = NULL;
	}
	if (new_row == NULL)
		return;
	record_change(plan, new_key, old_values, new_values, moved, command, superseded_by(new_row));
	if ((code = row_code_affected(layout, old_values, new_values)) != NIL)
		row_code_check(code, plan->relid, new_row);
}

bool
async_has_written(void)
{
	return has_written;
}

/* We do not know what a prepared transaction has changed, so any pending change may be one of its own. */
void
async_after_utility(Node *stmt, bool failed)
{
	if (IsA(stmt, TransactionStmt) && castNode(TransactionStmt, stmt)->kind == TRANS_STMT_COMMIT_PREPARED && !failed &&
		unsent_has_worker() && session_in_home_database())
		has_written = async_has_pending_change((HlcTimestamp) {.physical_us = PG_INT64_MAX});
}

/* The commit is visible by now, and not yet acknowledged. */
void
async_transaction_end(bool is_commit)
{
	committed_before = is_commit && has_written ? unsent_note_written() : 0;
	has_written = false;
}

HlcWord
async_commit_reading(void)
{
	return async_is_merge_worker ? 0 : committed_before;
}

static bool
has_unmerged_changes(uint32 table_id, Snapshot snapshot)
{
	return async_row_exists("async_change_row", ASYNC_FIRST_ROW_ID(table_id), ASYNC_LAST_ROW_ID(table_id), snapshot);
}

/*
 * A table that has just become synchronous does not show this member's unsent
 * changes until they have been through the log. An UPDATE or DELETE would miss
 * rows that the application has written, so it has to be retried.
 */
void
async_check_late_changes(Oid relid, Snapshot snapshot)
{
	Relation	rel = relation_open(relid, NoLock);
	RelPlan    *plan = keys_plan(rel);
	uint32		table_id = plan->table_id;

	if (!plan->no_late_changes && table_id < TABLES_FIRST_OWN_ID &&
		(has_unmerged_changes(table_id, snapshot) || has_unmerged_changes(table_id, SnapshotSelf)))
	{
		for (int ms = 0; ms < LATE_WAIT_MS && has_unmerged_changes(table_id, SnapshotSelf); ms += ASYNC_POLL_MS)
			node_pause(ASYNC_POLL_MS);
		ereport(ERROR,
				(conflict_errcode(),
				 errmsg("could not serialize access to table \"%s\", which has just become synchronous",
						RelationGetRelationName(rel)),
				 errdetail("Asynchronous changes of this member were not merged when the statement began."),
				 errhint("The transaction might succeed if retried.")));
	}
	plan->no_late_changes = true;
	relation_close(rel, NoLock);
}
