/*-------------------------------------------------------------------------
 *
 * lock_apply.c
 *		Applying lock entries to the lock tables.
 *
 * The apply worker runs the same state machine as the Raft worker
 * (lockstate.h) and turns its effects into rows: lock_grant for each grant,
 * lock_memory for a released grant whose token may still be valid, and
 * lock_loss for a revoked one. The tables are authoritative: the state machine
 * is loaded from them on first use and discarded when a transaction aborts.
 *
 * A fencing token is stale once a later grant of its key conflicts with it. A
 * grant therefore deletes the lock_memory rows that it makes stale, and a
 * token without a row is always rejected. Other rows are pruned after a day,
 * or oldest first beyond MEMORY_ROWS. Pruning is incremental, and driven by
 * log timestamps and indexes so that all members delete the same rows.
 *
 * Election changes are announced with NOTIFY in the entry's transaction.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

#include "lib/own_table.h"
#include "lib/unreadable.h"
#include "features/lock/lock_internal.h"
#include "features/lock/sql/lock_sql.h"
#include "features/lock/lock_tables.h"
#include "node/raft_worker/entry_kind.h"
#include "node/node.h"
#include "node/version.h"

#define MEMORY_ROWS		16384
#define MEMORY_AGE_US	(USECS_PER_DAY)
#define LOSS_ROWS		16384
#define PRUNE_MORE		2		/* rows deleted beyond those that were added */
#define PRUNE_AGED_EVERY 64		/* log entries between checks for old rows */
#define PRUNE_AGED_ROWS 256
#define DEFERRED_ROWS	128

static LkState *state = NULL;
static bool in_machine = false; /* an error now leaves the machine unusable */
static int64 memory_rows = -1;	/* -1: to be counted */
static int64 loss_rows = -1;

/* ---------- effects, collected ---------- */

/*
 * An error must not unwind through the state machine, so we copy its effects
 * and act on them afterwards. Keys and names must be copied too: they may be
 * freed when lk_append() returns.
 */
typedef struct Change
{
	LkEffectKind kind;
	LkReason	reason;
	LkGrantInfo grant;
	LkLeaseInfo lease;
} Change;

static void
lock_apply_collect(void *arg, const LkEffect *effect)
{
	List	  **changes = arg;
	Change	   *change = palloc0_object(Change);

	*changes = lappend(*changes, change);
	change->kind = effect->kind;
	change->reason = effect->reason;
	if (effect->grant)
	{
		change->grant = *effect->grant;
		/* Keys are binary and may contain zero bytes. */
		change->grant.key = memcpy(palloc(effect->grant->len + 1), effect->grant->key, effect->grant->len);
	}
	if (effect->lease)
		change->lease = *effect->lease;
}

/* ---------- rows ---------- */

static Datum
key_datum(const LkGrantInfo *grant)
{
	return PointerGetDatum(lock_key_to_text(grant->key_type, grant->key, grant->len));
}

static void
insert_row(LockTable table, int natts, Datum *values, bool *nulls)
{
	Relation	rel = lock_table_open(table, RowExclusiveLock);
	HeapTuple	tuple = own_table_form_tuple(rel, natts, values, nulls);

	CatalogTupleInsert(rel, tuple);
	heap_freetuple(tuple);
	table_close(rel, RowExclusiveLock);
	CommandCounterIncrement();
}

/*
 * A row of lock_grant or lock_memory that is not inserted yet. In a batch of entries most are
 * deleted again before the transaction ends, and never reach the table.
 */
typedef struct DeferredRow
{
	LockTable	table;
	LkGrantInfo grant;
	Datum		values[Natts_grant];	/* they point into the transaction's
										 * memory */
	bool		nulls[Natts_grant];
} DeferredRow;

StaticAssertDecl((int) Natts_memory <= (int) Natts_grant, "DeferredRow holds rows of both tables");

static DeferredRow deferred[DEFERRED_ROWS];
static int	ndeferred = 0;
static int64 deferred_since_us; /* by the log's timestamps */

static void
insert_deferred_rows(void)
{
	for (int i = 0; i < ndeferred; i++)
		insert_row(deferred[i].table, deferred[i].table == LOCK_GRANT ? Natts_grant : Natts_memory,
				   deferred[i].values, deferred[i].nulls);
	ndeferred = 0;
}

static DeferredRow *
defer_row(LockTable table, const LkGrantInfo *grant, Datum key)
{
	DeferredRow *row;

	if (ndeferred == DEFERRED_ROWS)
		insert_deferred_rows();
	row = &deferred[ndeferred++];
	*row = (DeferredRow)
	{
		.table = table,.grant = *grant
	};
	row->values[Anum_key - 1] = key;
	row->values[Anum_key_type - 1] = Int16GetDatum(grant->key_type);
	row->values[Anum_token - 1] = Int64GetDatum((int64) grant->token);
	row->values[Anum_mode - 1] = Int16GetDatum(grant->mode);
	return row;
}

/* Drops the grant's own row from lock_grant, or from lock_memory those that it makes stale. Returns how many. */
static int
drop_deferred_rows(LockTable table, const LkGrantInfo *grant)
{
	int			before = ndeferred;

	ndeferred = 0;
	for (int i = 0; i < before; i++)
	{
		const LkGrantInfo *other = &deferred[i].grant;
		bool		affected = table == LOCK_GRANT ? other->token == grant->token :
			other->mode == LK_EXCLUSIVE || grant->mode == LK_EXCLUSIVE;

		if (deferred[i].table != table || !affected || other->key_type != grant->key_type ||
			other->len != grant->len || memcmp(other->key, grant->key, grant->len) != 0)
			deferred[ndeferred++] = deferred[i];
	}
	return before - ndeferred;
}

static void
insert_grant(const LkGrantInfo *grant, Datum key)
{
	DeferredRow *row = defer_row(LOCK_GRANT, grant, key);

#define SET(column, datum) row->values[Anum_grant_ ## column - 1] = (datum)
	SET(node, Int64GetDatum(grant->owner.node));
	SET(incarnation, Int64GetDatum(grant->owner.incarnation));
	SET(session, Int64GetDatum((int64) grant->owner.session));
	SET(pid, Int64GetDatum(grant->owner.pid));
	SET(lease, PointerGetDatum(grant->owner.lease));
	row->nulls[Anum_grant_lease - 1] = grant->owner.kind != LK_OWNER_LEASE;
	SET(request_node, Int64GetDatum(grant->request.node));
	SET(request_incarnation, Int64GetDatum(grant->request.incarnation));
	SET(request_counter, Int64GetDatum((int64) grant->request.counter));
	SET(max_hold, Int64GetDatum(grant->max_hold_ms));
	SET(delay, Int64GetDatum(grant->delay_ms));
	SET(lease_time, Int64GetDatum(grant->lease_ms));
	SET(count, Int64GetDatum(grant->count));
	SET(acquired, TimestampTzGetDatum((TimestampTz) grant->acquired_us));
	SET(role, Int64GetDatum((int64) grant->owner.role));
#undef SET
}

/* Deletes the grant's row, or updates its count. The machine rules out that there is none. */
static void
change_grant(const LkGrantInfo *grant, bool is_gone)
{
	int			column = Anum_grant_count;
	Datum		count = Int64GetDatum(grant->count);
	bool		isnull = false;

	foreach_tuple(row, lock_scan_grant(RowExclusiveLock, grant->key_type, grant->key, grant->len,
									   grant->token))
	{
		if (is_gone)
			CatalogTupleDelete(row->rel, &row->tuple->t_self);
		else
			CatalogTupleUpdate(row->rel, &row->tuple->t_self,
							   heap_modify_tuple_by_cols(row->tuple, RelationGetDescr(row->rel), 1,
														 &column, &count, &isnull));
		CommandCounterIncrement();
		return;
	}
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("table quorum.lock_grant has no row for token " UINT64_FORMAT,
					(uint64) grant->token),
			 errdetail("Only the apply worker may change this table.")));
}

/* ---------- fencing memory ---------- */

static int64
count_rows(LockTable table)
{
	int64		count = 0;

	foreach_tuple(row, lock_scan_all(table))
		count++;
	return count;
}

/*
 * A grant makes tokens stale: exclusive ones always, others if it is exclusive.
 *
 * A key can have thousands of shared tokens. An exclusive grant has deleted
 * those that were released before it, so its token is below every release here.
 */
static void
forget_stale(const LkGrantInfo *grant)
{
	int64		first_release = PG_INT64_MAX;

	foreach_tuple(row, lock_scan_key(LOCK_MEMORY, RowExclusiveLock,
									 grant->key_type, grant->key, grant->len))
	{
		if (grant->mode != LK_EXCLUSIVE && lock_row_int(row, Anum_mode) != LK_EXCLUSIVE)
		{
			if (!IgnoreSystemIndexes && lock_row_int(row, Anum_token) > first_release)
				break;			/* the index gives them in the order of tokens */
			first_release = Min(first_release, lock_row_int(row, Anum_memory_released));
			continue;
		}
		CatalogTupleDelete(row->rel, &row->tuple->t_self);
		memory_rows--;
	}
	CommandCounterIncrement();
}

static void
lock_apply_remember(const LkGrantInfo *grant, Datum key, uint64 index, RaftTimestamp timestamp)
{
	DeferredRow *row = defer_row(LOCK_MEMORY, grant, key);

	row->values[Anum_memory_released - 1] = Int64GetDatum((int64) index);
	row->values[Anum_memory_released_at - 1] = TimestampTzGetDatum((TimestampTz) timestamp.physical_us);
	memory_rows++;
}

static void
delete_loser(const TupleScan *loss)
{
	foreach_tuple(row, lock_scan_loser(RowExclusiveLock, loss, NULL))
		CatalogTupleDelete(row->rel, &row->tuple->t_self);
}

/* Oldest first, as far as there are too many or, in lock_memory, they are too old. */
static void
prune_rows(LockTable table, int most, RaftTimestamp timestamp)
{
	const bool	is_memory = table == LOCK_MEMORY;
	int64	   *rows = is_memory ? &memory_rows : &loss_rows;
	Relation	rel = lock_table_open(table, RowExclusiveLock);
	Oid			index_oid = is_memory ? lock_memory_order_index() : lock_table_index(table);
	Relation	index = index_open(index_oid, AccessShareLock);
	SysScanDesc scan = systable_beginscan_ordered(rel, index, NULL, 0, NULL);
	TupleScan	row = {rel};

	while (most-- > 0 &&
		   HeapTupleIsValid(row.tuple = systable_getnext_ordered(scan, ForwardScanDirection)))
	{
		const bool	is_old = is_memory &&
			lock_row_int(&row, Anum_memory_released_at) <=
			(int64) timestamp.physical_us - MEMORY_AGE_US;

		if (*rows <= (is_memory ? MEMORY_ROWS : LOSS_ROWS) && !is_old)
			break;
		if (!is_memory && !entry_predates(PGQ_V1_4))
			delete_loser(&row);
		CatalogTupleDelete(rel, &row.tuple->t_self);
		(*rows)--;
	}
	systable_endscan_ordered(scan);
	index_close(index, AccessShareLock);
	table_close(rel, RowExclusiveLock);
	CommandCounterIncrement();
}

/* ---------- losses ---------- */

static bool
is_loss(LkReason reason)
{
	return lock_was_revoked(reason) && reason != LK_LEASE_CLOSED;
}

static void
insert_loss(const LkGrantInfo *grant, Datum key, LkReason reason, const LkRecord *rec,
			uint64 index, int n, RaftTimestamp timestamp)
{
	Datum		values[Natts_loss];
	bool		nulls[Natts_loss] = {false};

#define SET(column, datum) values[Anum_loss_ ## column - 1] = (datum)
	SET(index, Int64GetDatum((int64) index));
	SET(n, Int32GetDatum(n));
	SET(key, key);
	SET(key_type, Int16GetDatum(grant->key_type));
	SET(token, Int64GetDatum((int64) grant->token));
	SET(mode, Int16GetDatum(grant->mode));
	SET(node, Int64GetDatum(grant->owner.node));
	SET(pid, Int64GetDatum(grant->owner.pid));
	SET(lease, PointerGetDatum(grant->owner.lease));
	nulls[Anum_loss_lease - 1] = grant->owner.kind != LK_OWNER_LEASE;
	SET(cause, Int16GetDatum(reason));
	SET(at, TimestampTzGetDatum((TimestampTz) timestamp.physical_us));
	if (rec->op == LK_OP_BREAK)
	{
		SET(role, PointerGetDatum(cstring_to_text_with_len(rec->role, rec->role_len)));
		SET(reason, PointerGetDatum(cstring_to_text_with_len(rec->text, rec->text_len)));
	}
	else
		nulls[Anum_loss_role - 1] = nulls[Anum_loss_reason - 1] = true;
#undef SET
	insert_row(LOCK_LOSS, Natts_loss, values, nulls);
	loss_rows++;
	if (!entry_predates(PGQ_V1_4))
	{
		values[Anum_loser_role - 1] = Int64GetDatum((int64) grant->owner.role);
		insert_row(LOCK_LOSER, Natts_loser, values, nulls);
	}
}

/* ---------- leases ---------- */

static void
insert_lease(const LkLeaseInfo *lease)
{
	Datum		values[Natts_lease];
	bool		nulls[Natts_lease] = {false};

#define SET(column, datum) values[Anum_lease_ ## column - 1] = (datum)
	SET(id, PointerGetDatum(lease->id));
	SET(index, Int64GetDatum((int64) lease->index));
	SET(ttl, Int64GetDatum(lease->ttl_ms));
	SET(node, Int64GetDatum(lease->node));
	SET(incarnation, Int64GetDatum(lease->incarnation));
	SET(pid, Int64GetDatum(lease->pid));
	SET(opened, TimestampTzGetDatum((TimestampTz) lease->opened_us));
	SET(name, PointerGetDatum(cstring_to_text(lease->name)));
	SET(role, Int64GetDatum((int64) lease->role));
	nulls[Anum_lease_name - 1] = lease->name[0] == '\0';
#undef SET
	insert_row(LOCK_LEASE, Natts_lease, values, nulls);
}

static void
delete_lease(const LkLeaseInfo *lease)
{
	foreach_tuple(row, lock_scan_lease(RowExclusiveLock, lease->id))
		CatalogTupleDelete(row->rel, &row->tuple->t_self);
	CommandCounterIncrement();
}

/* ---------- from the tables ---------- */

static void
load_leases(LkState *into)
{
	foreach_tuple(row, lock_scan_all(LOCK_LEASE))
	{
		LkLeaseInfo lease = {0};
		Datum		name = tuple_value(row, Anum_lease_name);

		if (name != 0)
			text_to_cstring_buffer(DatumGetTextPP(name), lease.name, sizeof(lease.name));
		memcpy(lease.id, DatumGetUUIDP(tuple_value(row, Anum_lease_id))->data, LK_UUID_LEN);
		lease.index = (uint64) lock_row_int(row, Anum_lease_index);
		lease.ttl_ms = (uint32) lock_row_int(row, Anum_lease_ttl);
		lease.node = (uint32) lock_row_int(row, Anum_lease_node);
		lease.incarnation = (uint32) lock_row_int(row, Anum_lease_incarnation);
		lease.pid = (uint32) lock_row_int(row, Anum_lease_pid);
		lease.opened_us = lock_row_int(row, Anum_lease_opened);
		lease.role = (uint64) lock_row_int(row, Anum_lease_role);
		if (!lk_restore_lease(into, &lease))
			elog(ERROR, "could not load a lease");
	}
}

static void
load_grants(LkState *into)
{
	foreach_tuple(row, lock_scan_all(LOCK_GRANT))
	{
		LkGrantInfo grant = {0};
		Datum		lease = tuple_value(row, Anum_grant_lease);
		text	   *shown = DatumGetTextPP(tuple_value(row, Anum_key));

		grant.key_type = (uint8) lock_row_int(row, Anum_key_type);
		grant.key = lock_key_from_text(grant.key_type, shown, &grant.len);
		grant.token = (uint64) lock_row_int(row, Anum_token);
		grant.mode = (uint8) lock_row_int(row, Anum_mode);
		grant.owner.node = (uint32) lock_row_int(row, Anum_grant_node);
		grant.owner.incarnation = (uint32) lock_row_int(row, Anum_grant_incarnation);
		grant.owner.session = (uint64) lock_row_int(row, Anum_grant_session);
		grant.owner.pid = (uint32) lock_row_int(row, Anum_grant_pid);
		grant.owner.kind = lease == 0 ? LK_OWNER_SESSION : LK_OWNER_LEASE;
		if (lease != 0)
			memcpy(grant.owner.lease, DatumGetUUIDP(lease)->data, LK_UUID_LEN);
		grant.request.node = (uint32) lock_row_int(row, Anum_grant_request_node);
		grant.request.incarnation = (uint32) lock_row_int(row, Anum_grant_request_incarnation);
		grant.request.counter = (uint64) lock_row_int(row, Anum_grant_request_counter);
		grant.max_hold_ms = (uint32) lock_row_int(row, Anum_grant_max_hold);
		grant.delay_ms = (uint32) lock_row_int(row, Anum_grant_delay);
		grant.lease_ms = (uint32) lock_row_int(row, Anum_grant_lease_time);
		grant.count = (uint32) lock_row_int(row, Anum_grant_count);
		grant.acquired_us = lock_row_int(row, Anum_grant_acquired);
		grant.owner.role = (uint64) lock_row_int(row, Anum_grant_role);
		if (!lk_restore_grant(into, &grant))
			elog(ERROR, "could not load the grant with token " UINT64_FORMAT, (uint64) grant.token);
	}
}

static LkState *
lock_apply_load(void)
{
	LkState    *loaded = lk_create();

	if (loaded == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	PG_TRY();
	{
		load_leases(loaded);
		load_grants(loaded);
	}
	PG_CATCH();
	{
		lk_free(loaded);
		PG_RE_THROW();
	}
	PG_END_TRY();
	return loaded;
}

/* ---------- entries ---------- */

static void
grant_is_over(const Change *change, Datum key, const LkRecord *rec, uint64 index, int n,
			  RaftTimestamp timestamp)
{
	if (drop_deferred_rows(LOCK_GRANT, &change->grant) == 0)
		change_grant(&change->grant, true);

	/* No client has the token of a row lock, and these would displace the tokens of other locks. */
	if (change->grant.key_type != LK_KEY_ROW || entry_predates(PGQ_V1_4))
		lock_apply_remember(&change->grant, key, index, timestamp);
	if (is_loss(change->reason))
		insert_loss(&change->grant, key, change->reason, rec, index, n, timestamp);
	if (change->grant.key_type == LK_KEY_ELECTION)
		election_notify(key, 0);
}

/* The value becomes visible together with the grant. A witness has the lock, but not the value. */
static void
announce_leader(Datum name, uint64 token, const LkRecord *rec)
{
	if ((rec->flags & LK_VALUE) == 0 || member_kind() == RAFT_KIND_WITNESS)
	{
		election_notify(name, token);
		return;
	}
	insert_deferred_rows();
	election_publish(name, token, cstring_to_text_with_len(rec->value, rec->value_len));
}

static void
lock_apply_perform(const List *changes, const LkRecord *rec, uint64 index, RaftTimestamp timestamp)
{
	int			over = 0;
	int			lost = 0;

	for (int i = 0; i < list_length(changes); i++)
	{
		const Change *change = list_nth(changes, i);
		Datum		key = (Datum) 0;

		if (change->grant.key != NULL)
			key = key_datum(&change->grant);
		switch (change->kind)
		{
			case LK_GRANTED:
				memory_rows -= drop_deferred_rows(LOCK_MEMORY, &change->grant);
				forget_stale(&change->grant);
				insert_grant(&change->grant, key);
				if (change->grant.key_type == LK_KEY_ELECTION)
					announce_leader(key, change->grant.token, rec);
				break;
			case LK_COUNTED:
				insert_deferred_rows();
				change_grant(&change->grant, false);
				break;
			case LK_GONE:
				grant_is_over(change, key, rec, index, i, timestamp);
				over++;
				lost += is_loss(change->reason);
				break;
			case LK_LEASE_OPENED:
				insert_lease(&change->lease);
				break;
			case LK_LEASE_GONE:
				delete_lease(&change->lease);
				break;
		}
	}
	if (memory_rows > MEMORY_ROWS)
		prune_rows(LOCK_MEMORY, over + PRUNE_MORE, timestamp);
	else if (index % PRUNE_AGED_EVERY == 0)
		prune_rows(LOCK_MEMORY, PRUNE_AGED_ROWS, timestamp);
	if (lost > 0)
	{
		pg_atomic_write_u64(&lock_shared->loss_index, index);
		prune_rows(LOCK_LOSS, lost + PRUNE_MORE, timestamp);
	}
}

static void
apply_entry(uint64 index, RaftXactId xact_id, RaftTimestamp timestamp, const void *data, Size len)
{
	List	   *changes = NIL;
	LkReader	rd;
	LkStatus	status;

	if (!lk_read_open(&rd, data, len))
		report_unreadable(psprintf("lock entry " UINT64_FORMAT " of the log", index), rd.error, rd.newer);
	if (state == NULL)
		state = lock_apply_load();
	if (memory_rows < 0)
		memory_rows = count_rows(LOCK_MEMORY);
	if (loss_rows < 0)
		loss_rows = count_rows(LOCK_LOSS);

	/*
	 * prune_rows() has to find the same rows on all members, however they
	 * batch
	 */
	if (ndeferred == 0 || (int64) timestamp.physical_us - deferred_since_us >= MEMORY_AGE_US)
	{
		insert_deferred_rows();
		deferred_since_us = (int64) timestamp.physical_us;
	}

	in_machine = true;
	lk_commit(state, node_applied_index());
	status = lk_append(state, index, xact_id, (int64) timestamp.physical_us, data, len, 0,
					   lock_apply_collect, &changes);
	lk_tick(state, PG_INT64_MAX);	/* delays are the Raft worker's concern */
	in_machine = false;
	if (status == LK_NO_MEMORY)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	lock_apply_perform(changes, &rd.rec, index, timestamp);
}

static void
hand_over(uint64 applied_index)
{
	if (state == NULL)
	{
		StartTransactionCommand();
		state = lock_apply_load();
		CommitTransactionCommand();
	}
	lk_commit(state, applied_index);
	lock_hand_over(state, applied_index);
}

static void
lock_apply_forget(void)
{
	/* After an error in mid-entry the state cannot even be freed safely. */
	if (state != NULL && !in_machine)
		lk_free(state);
	state = NULL;
	in_machine = false;
	ndeferred = 0;
	memory_rows = -1;
	loss_rows = -1;
}

const EntryApplySide lock_apply_side = {
	.apply = apply_entry,
	.flush = insert_deferred_rows,
	.forget = lock_apply_forget,
	.hand_over = hand_over,
	.between_batches = lock_hand_over_wanted,
};
