/*-------------------------------------------------------------------------
 *
 * inherited.c
 *		See inherited.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"

#include "entry/recheck.h"
#include "node/databases/databases.h"
#include "node/prepared_state.h"
#include "node/writer/writer.h"
#include "pg/held_locks.h"
#include "prepared/inherited.h"
#include "rows/prepared_table.h"
#include "rows/capture.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"

#define POLL_MS		20

static uint64
key_of_lock(const LOCKTAG *tag, LOCKMODE mode)
{
	uint64		kind = keys_mix(keys_mix(keys_seed(0, 'a'), mode), tag->locktag_field4);

	return keys_mix(kind, (uint64) tag->locktag_field2 << 32 | tag->locktag_field3);
}

static uint64
key_of_written_table(Oid relid)
{
	return keys_seed(tables_id_of_oid(relid), 's');
}

/* ---------- the transaction that is prepared ---------- */

void
inherited_add_keys(void)
{
	List	   *written = IsolationIsSerializable() ? held_locks(LOCK_MODES_FROM(RowExclusiveLock)) : NIL;

	foreach_ptr(const LOCALLOCKTAG, lock, writer_is_here() ? held_locks_advisory(false) : NIL)
	{
		writeset_add_key(key_of_lock(&lock->lock, lock->mode), false, node_snapshot_index(), 0);
	}
	foreach_ptr(const HeldLock, lock, written)
	{
		if (keys_rel_kind(lock->relid) == REL_REPLICATED)
			writeset_add_key(key_of_written_table(lock->relid), false, node_snapshot_index(), 0);
	}
}

/* ---------- later ones ---------- */

static List *
inherited_rows(void)
{
	static uint64 none_before = 0;
	uint64		since = writer_is_here() ? Max(writer_since(), pg_atomic_read_u64(&prepared_state->remade_before)) :
		writer_appointment().since;
	List	   *rows = since != none_before ? prepared_rows_before(since) : NIL;

	if (rows == NIL)
		none_before = since;
	return rows;
}

static bool
has_key(const PreparedRow *row, uint64 key)
{
	WsReader	entry;

	return ws_read_open(&entry, row->payload.data, row->payload.len) && recheck_snapshot_of(&entry, key) != 0;
}

static void
free_rows(List *rows)
{
	foreach_ptr(PreparedRow, row, rows)
		prepared_row_free(row);
	list_free(rows);
}

static bool
is_undecided(const PreparedRow *row)
{
	List	   *rows = prepared_rows(row->gid);
	bool		found = rows != NIL && ((PreparedRow *) llast(rows))->index == row->index;

	free_rows(rows);
	return found;
}

static void
await_decision(const PreparedRow *row)
{
	int64		deadline_us = node_monotonic_us() + LockTimeout * INT64CONST(1000);

	while (is_undecided(row))
	{
		if (LockTimeout != 0 && node_monotonic_us() > deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("canceling statement due to lock timeout"),
					 errdetail("Prepared transaction \"%s\" holds the advisory lock.", row->gid)));
		node_pause(POLL_MS);
	}
}

bool
inherited_await_lock(const LOCKTAG *tag, LOCKMODE mode, bool waits)
{
	List	   *rows = inherited_rows();
	bool		is_free = true;

	foreach_ptr(const PreparedRow, row, rows)
	{
		if (!has_key(row, key_of_lock(tag, ExclusiveLock)) && (mode == ShareLock || !has_key(row, key_of_lock(tag, ShareLock))))
			continue;
		if (waits)
			await_decision(row);
		else if (is_undecided(row))
			is_free = false;
	}
	free_rows(rows);
	return is_free;
}

/*
 * Refuses a SERIALIZABLE transaction that has read a table which an inherited prepared transaction
 * has changed. We no longer know what that one has read. But a cycle can lead from a later
 * transaction back to it only by a read that misses its changes. PostgreSQL refuses such reads
 * after a restart too, but knows the rows, whereas we know only the tables.
 */
void
inherited_check_reads(List *relids)
{
	List	   *rows = relids != NIL ? inherited_rows() : NIL;

	foreach_ptr(const PreparedRow, row, rows)
	{
		foreach_oid(relid, relids)
		{
			if (has_key(row, key_of_written_table(relid)))
				ereport(ERROR,
						(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						 errmsg("could not serialize access due to read/write dependencies among transactions"),
						 errdetail("Transaction \"%s\" has changed table \"%s\", and this server no longer knows what it has read.",
								   row->gid, get_rel_name(relid)),
						 errhint("The transaction might succeed if retried after that one is finished.")));
		}
	}
	free_rows(rows);
}

/* A native transaction may have yielded since those reads. */
void
inherited_recheck_reads(void)
{
	List	   *relids = NIL;

	if (!IsolationIsSerializable() || !writer_is_here())
		return;
	foreach_ptr(HeldLock, held, held_locks(LOCK_MODES_FROM(AccessShareLock)))
		relids = lappend_oid(relids, held->relid);
	inherited_check_reads(relids);
}

/* The apply worker withdraws is_complete before it rolls a native transaction back. */
bool
inherited_may_lack_locks(void)
{
	const PreparedDatabase sum = prepared_sum();

	return session_in_replicated_database() && node_in_cluster() &&
		(!sum.is_complete || sum.nfailed != 0);
}

char *
inherited_holder_of(uint64 key)
{
	List	   *rows = prepared_rows(NULL);
	char	   *gid = NULL;

	foreach_ptr(PreparedRow, row, rows)
	{
		if (has_key(row, key))
			gid = pstrdup(row->gid);
	}
	free_rows(rows);
	return gid;
}
