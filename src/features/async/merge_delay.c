/*-------------------------------------------------------------------------
 *
 * merge_delay.c
 *		Choosing the rows whose update a merge delays, because a session has locked one of them.
 *
 * A session may keep a row locked for hours. If the merge worker waited for it, this member would
 * neither merge nor send anything else. So the worker merges the row's changes into the log row as
 * usual, but leaves the table as it is, and keeps the log row in a placeholder (async_change.h).
 * Every later merge takes the placeholders up as if they were part of its batch, and writes those
 * rows that are free by then. Conflicts and timestamps are not delayed, so they are the same as on
 * the other members.
 *
 * Readers must see another member's transaction as a whole. So all rows of a transaction are
 * delayed together, and so are transactions that have a row in common. We call such a set a group.
 * The placeholders of a group have the same timestamp, which names its oldest entry.
 *
 * Most locks are gone in a moment, and a large group might never be free of those. So a lock counts
 * only if its transaction was already running when the worker last reached its lock_timeout. Other
 * processes delay nothing: a schema change needs all log rows in the tables.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "rewrite/rewriteHandler.h"
#include "utils/snapmgr.h"

#include "features/async/merge_table.h"
#include "node/version.h"
#include "rows/tables.h"

/* A node of a union-find forest, one for each transaction. Only a root's flags count. */
typedef struct DelayGroup
{
	int			parent;
	HlcTimestamp name;			/* the timestamp for its placeholders */
	bool		is_locked;
	bool		needs_merge;	/* has a row that cannot be delayed */
} DelayGroup;

/* The merge does not wait for transactions before this one. If invalid, it waits for all. */
static TransactionId patience_xid = InvalidTransactionId;

void
merge_delay_stop_waiting(void)
{
	patience_xid = ReadNextTransactionId();
}

AsyncChange *
merge_delay_add_placeholders(const AsyncChange *batch, int *count)
{
	List	   *placeholders = NIL;
	AsyncChange *changes;
	int			n = 0;

	foreach_async_row(scan, async_scan_placeholders(SnapshotSelf))
	{
		AsyncChange *found = async_changes_parse(async_scan_value(scan, Anum_change_data), &n);

		if (tables_is_asynchronous_id(found->table_id))
			placeholders = lappend(placeholders, found);
		else
			simple_table_tuple_delete(scan->heap, &scan->slot->tts_tid, SnapshotSelf);
	}

	/* The oldest come first, and get the lowest numbers. */
	changes = palloc_array(AsyncChange, list_length(placeholders) + *count);
	n = 0;
	foreach_ptr(const AsyncChange, placeholder, placeholders)
	{
		const bool	is_same = n > 0 &&
			hlc_compare(placeholder->timestamp, changes[n - 1].timestamp) == 0;

		changes[n] = *placeholder;
		changes[n].transaction = is_same ? changes[n - 1].transaction : n;
		n++;
	}
	for (int i = 0; i < *count; i++, n++)
	{
		const bool	is_same = i > 0 && hlc_compare(batch[i].timestamp, batch[i - 1].timestamp) > 0;

		changes[n] = batch[i];
		changes[n].transaction = is_same ? changes[n - 1].transaction : n;
	}
	*count = n;
	return changes;
}

static DelayGroup *
group_of(DelayGroup *groups, int transaction)
{
	while (groups[transaction].parent != transaction)
	{
		groups[transaction].parent = groups[groups[transaction].parent].parent;
		transaction = groups[transaction].parent;
	}
	return &groups[transaction];
}

/* The older group stays the root, and so keeps its name. */
static void
unite_groups(DelayGroup *one, DelayGroup *other)
{
	DelayGroup *older = Min(one, other);
	DelayGroup *younger = Max(one, other);

	older->is_locked |= younger->is_locked;
	older->needs_merge |= younger->needs_merge;
	younger->parent = older->parent;
}

/*
 * A placeholder has the row as text, and without its generated columns. If a statement renamed an
 * object or replaced a function meanwhile, this member would store another row than the others.
 */
static bool
rows_can_be_delayed(const MergeTable *table)
{
	TupleDesc	desc = RelationGetDescr(table->rel);

	for (int i = 0; i < desc->natts; i++)
	{
		if (TupleDescAttr(desc, i)->attgenerated != '\0' && !TupleDescAttr(desc, i)->attisdropped &&
			user_code_is_called(list_make1(build_column_default(table->rel, i + 1))))
			return false;
	}
	return table->asynchronous && table->obstacle == NULL && !table->layout->names_objects;
}

/* The changes are all of one table. */
static void
examine_rows(DelayGroup *groups, const AsyncChange *changes, int count, LOCKMODE lockmode)
{
	MergeTable *table = merge_table_open(changes[0].table_id, lockmode);
	bool		can_delay;

	if (table == NULL)
		return;
	can_delay = rows_can_be_delayed(table);
	for (int i = 0; i < count; i++)
	{
		DelayGroup *group = group_of(groups, changes[i].transaction);

		if (i > 0 && strcmp(changes[i].key, changes[i - 1].key) == 0)
			unite_groups(group, group_of(groups, changes[i - 1].transaction));
		else if (!can_delay)
			group->needs_merge = true;
		else if (!group->is_locked)
			group->is_locked = merge_table_row_is_locked(table, changes[i].key, patience_xid);
	}
	merge_table_close(table);
}

void
merge_delay_choose(AsyncChange *changes, int count, int64 entry, LOCKMODE lockmode)
{
	DelayGroup *groups;
	bool		delays_any = false;

	/* The SQL of an older catalog would send placeholders to the other members. */
	if (!TransactionIdIsValid(patience_xid) || !catalog_version_at_least(PGQ_V1_4))
		return;
	groups = palloc0_array(DelayGroup, count);
	for (const AsyncChange *change = changes; change < changes + count; change++)
	{
		const HlcTimestamp name = {.physical_us = entry,.logical = change->transaction};

		groups[change->transaction].parent = change->transaction;
		groups[change->transaction].name = async_is_placeholder(change) ? change->timestamp : name;
	}
	for (int first = 0, end = 0; first < count; first = end)
	{
		while (end < count && changes[end].table_id == changes[first].table_id)
			end++;
		if (changes[first].table_id != 0)
			examine_rows(groups, changes + first, end - first, lockmode);
	}
	for (AsyncChange *change = changes; change < changes + count; change++)
	{
		const DelayGroup *group = group_of(groups, change->transaction);

		if (group->is_locked && !group->needs_merge)
		{
			change->delayed_as = group->name;
			delays_any = true;
		}
	}

	/* Spare the next batches this work. */
	if (!delays_any)
		patience_xid = InvalidTransactionId;
}
