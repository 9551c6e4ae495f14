/*-------------------------------------------------------------------------
 *
 * ddl_lock_apply.c
 *		DDL locks in the apply worker: table locks that exclude writers, and
 *		entries that renew or release the locks of this server's sessions.
 *
 * When another server's session acquires a DDL lock, the apply worker locks
 * the table and its partitions in EXCLUSIVE mode, as a session lock, which
 * outlives the transaction: writers and row locks wait, readers do not. A
 * local transaction that has written the table and is not committed blocks it
 * and is aborted (apply_conflict.c); certification would refuse it anyway.
 *
 * Transactions on an asynchronous table are waited for instead. If the
 * statement needs ACCESS EXCLUSIVE, such a table is locked so from the start:
 * an upgrade would deadlock with every transaction that has read the table and
 * now waits to write it.
 *
 * On the server of the session itself the apply worker locks nothing: writers
 * there are not refused, and the session waits for them.
 *
 * An ahead session of the lock's owner (apply/apply_ahead.c) needs the
 * table itself. It queues for the same table locks; the apply worker moves it
 * to the head of the queue and unlocks, so that no writer gets in between. A
 * common lock group would be simpler, but would let the apply worker drop or
 * rewrite a table that the session is writing.
 *
 * An abort of the apply worker's transaction releases all its session locks;
 * they are acquired again at the start of the next one.
 *
 * Each database's apply worker has a private list of that database's locks. It
 * hands them over and ends them on time even while another worker has the apply
 * turn. When it exits, its table locks go; what is in shared memory expires.
 * Renewing and releasing the locks of this server's sessions needs no table, so
 * the worker that has the apply turn does that for all databases.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/twophase.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "rows/store/apply.h"
#include "rows/store/apply_handover.h"
#include "lib/backend_util.h"
#include "lib/sleep.h"
#include "lib/unreadable.h"
#include "lib/wait_point.h"
#include "node/apply_conflict.h"
#include "node/databases/apply_turn.h"
#include "node/node.h"
#include "node/writer/writer.h"
#include "rows/locks/ddl_lock_internal.h"
#include "pg/lock_queue.h"
#include "rows/tables.h"

#define TABLE_LOCK			ExclusiveLock
#define SEND_PATIENCE_US	INT64CONST(50000)
#define RETRY_MS			200
#define QUEUE_PATIENCE_US	1000	/* for an ahead session to ask for its next table */
#define QUEUE_POLL_US		20

typedef struct DdlLock
{
	uint32		table_id;
	RaftXactId	owner;
	int64		until_us;
	bool		remote;			/* of another server: locked beyond the
								 * transaction */
	bool		ending;			/* with this transaction */
	bool		asynchronous;
	bool		of_writer;		/* the one writer's: void once that is replaced */
	LOCKMODE	mode;
	List	   *locked;			/* relations, in TopMemoryContext */
	bool		passed_over;	/* a prepared transaction was in the way */
} DdlLock;

static DdlLock locks[DDL_LOCK_MAX_TABLES];
static int	nlocks = 0;

/* How many places of the shared array other databases had when we last published ours. */
static int	nlocks_elsewhere = 0;

/* In an ahead session: what ddl_lock_take_over() has locked, in TopTransactionContext. */
static List *taken_relids = NIL;
static List *taken_modes = NIL;

/* ---------- table locks ---------- */

static LockRelId
lock_id(Oid relid)
{
	return (LockRelId)
	{
		.relId = relid,.dbId = MyDatabaseId
	};
}

static void
table_unlock(DdlLock *lock)
{
	ListCell   *lc;

	foreach(lc, lock->locked)
	{
		LockRelId	id = lock_id(lfirst_oid(lc));

		UnlockRelationIdForSession(&id, lock->mode);
	}
	list_free(lock->locked);
	lock->locked = NIL;
}

/* Locks a table and its partitions for the transaction, and returns them. */
static List *
table_lock_tree(uint32 table_id, LOCKMODE mode)
{
	Oid			relid = tables_oid_of(table_id);

	if (!OidIsValid(relid))
		return NIL;
	conflict_note_table(get_rel_name(relid));
	LockRelationOid(relid, mode);
	return tables_with_partitions(relid, mode);
}

/* Does a prepared transaction, or else any other process, have a lock on the table that conflicts with this mode? */
static bool
is_blocked(Oid relid, LOCKMODE mode, bool only_by_prepared)
{
	LockData   *all;
	List	   *relids;

	if (max_prepared_xacts == 0 || !OidIsValid(relid))
		return false;
	relids = tables_with_partitions(relid, NoLock);
	all = GetLockStatusData();
	for (int i = 0; i < all->nelements; i++)
	{
		const LockInstanceData *lock = &all->locks[i];

		if (lock->pid == MyProcPid || (only_by_prepared && lock->pid != 0) ||
			lock->locktag.locktag_type != LOCKTAG_RELATION || lock->locktag.locktag_field1 != MyDatabaseId ||
			!list_member_oid(relids, lock->locktag.locktag_field2))
			continue;
		for (LOCKMODE held = AccessShareLock; held <= AccessExclusiveLock; held++)
			if ((lock->holdMask & LOCKBIT_ON(held)) != 0 && DoLockModesConflict(held, mode))
				return true;
	}
	return false;
}

static void
table_lock(DdlLock *lock)
{
	ListCell   *lc;

	if (lock->owner.node == node_id() || lock->mode == NoLock)
		return;

	/*
	 * The statement waits for it at its origin. ddl_lock_begin() tries again, but
	 * waits for no writer then: one that began meanwhile may be in the log already.
	 */
	lock->passed_over = is_blocked(tables_oid_of(lock->table_id), lock->mode, !lock->passed_over);
	if (lock->passed_over)
		return;
	conflict_spare_writers(lock->asynchronous);
	foreach(lc, table_lock_tree(lock->table_id, lock->mode))
	{
		LockRelId	id = lock_id(lfirst_oid(lc));

		LockRelationIdForSession(&id, lock->mode);
		append_oid_in(TopMemoryContext, &lock->locked, lfirst_oid(lc));
	}
	conflict_spare_writers(false);
}

/* ---------- ahead sessions ---------- */

bool
ddl_lock_take_over(RaftXactId owner)
{
	DdlLockTable *tables = palloc_array(DdlLockTable, DDL_LOCK_MAX_TABLES);
	int			ntables;
	MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);

	Assert(replication_is_applying());
	Assert(nlocks == 0);		/* the apply worker has its own list */
	SpinLockAcquire(&ddl_lock_shared->mutex);
	ntables = ddl_lock_shared->ntables;
	memcpy(tables, ddl_lock_shared->tables, ntables * sizeof(DdlLockTable));
	SpinLockRelease(&ddl_lock_shared->mutex);
	taken_relids = taken_modes = NIL;
	for (int i = 0; i < ntables; i++)
	{
		if (table_id_if_here(tables[i].table) == 0 || tables[i].mode == NoLock || !raft_xact_id_equal(tables[i].owner, owner))
			continue;
		taken_relids = list_concat(taken_relids, table_lock_tree(tables[i].table.id, tables[i].mode));
		while (list_length(taken_modes) < list_length(taken_relids))
			taken_modes = lappend_int(taken_modes, tables[i].mode);
	}
	MemoryContextSwitchTo(old);
	pfree(tables);
	return taken_relids != NIL;
}

bool
ddl_lock_pass_on(RaftXactId owner)
{
	PGPROC	   *successor;

	if (handover_find(owner, &successor) != HANDOVER_LOCKING)
		return false;
	for (int i = list_length(taken_relids) - 1; i >= 0; i--)
	{
		if (!lock_queue_promote(successor, list_nth_oid(taken_relids, i)))
			continue;
		UnlockRelationOid(list_nth_oid(taken_relids, i), list_nth_int(taken_modes, i));
		taken_relids = list_delete_nth_cell(taken_relids, i);
		taken_modes = list_delete_nth_cell(taken_modes, i);
	}
	return taken_relids != NIL;
}

/*
 * A session that takes over locks asks for each within microseconds, but cannot wake us once it is
 * in the queue. A sleep on the latch would cost a millisecond for each table. False: it has not come.
 */
static bool
await_in_queue(PGPROC *session)
{
	const int64 deadline_us = node_monotonic_us() + QUEUE_PATIENCE_US;

	while (!lock_queue_has(session))
	{
		if (node_monotonic_us() > deadline_us)
			return false;
		node_nap(QUEUE_POLL_US);
	}
	return true;
}

bool
ddl_lock_hand_over(void)
{
	RaftXactId	not_locking = {0};
	bool		wanted = false;
	bool		is_prompt = true;

	for (int i = 0; i < nlocks; i++)
	{
		PGPROC	   *proc = NULL;
		ListCell   *lc;

		if (locks[i].mode == NoLock || raft_xact_id_equal(locks[i].owner, not_locking))
			continue;
		if (handover_find(locks[i].owner, &proc) != HANDOVER_LOCKING)
		{
			not_locking = locks[i].owner;
			continue;
		}
		wanted = true;
		foreach(lc, locks[i].locked)
		{
			LockRelId	id = lock_id(lfirst_oid(lc));

			is_prompt = is_prompt && await_in_queue(proc);
			if (!lock_queue_promote(proc, id.relId))
				continue;
			UnlockRelationIdForSession(&id, locks[i].mode);
			locks[i].locked = foreach_delete_current(locks[i].locked, lc);
		}
	}
	return wanted;
}

/* ---------- shared memory ---------- */

static bool is_own(RaftXactId owner);
static void end_lock(int i);

/* Their transaction has committed, in its session. */
static void
end_own(void)
{
	RaftXactId	running = {0};	/* one transaction may have thousands */

	for (int i = nlocks - 1; i >= 0; i--)
	{
		if (locks[i].remote || raft_xact_id_equal(locks[i].owner, running))
			continue;
		if (is_own(locks[i].owner))
			running = locks[i].owner;
		else
			end_lock(i);
	}
}

/* Replaces this database's tables in shared memory, and removes those that an exited worker has left. */
static void
ddl_lock_apply_publish(void)
{
	const DatabaseNumber database = my_database_number();
	const uint32 self = node_id();
	const int64 now_us = node_monotonic_us();
	DdlLockTable *tables = ddl_lock_shared->tables;
	int			ntables = 0;
	int			nclaims = 0;

	end_own();
	SpinLockAcquire(&ddl_lock_shared->mutex);
	for (int i = 0; i < ddl_lock_shared->ntables; i++)
		if (tables[i].table.id != 0 && tables[i].table.database != database && tables[i].until_us > now_us)
			tables[ntables++] = tables[i];
	nlocks_elsewhere = ntables;
	for (int i = 0; i < nlocks && ntables < DDL_LOCK_MAX_TABLES; i++)
	{
		DdlLockTable *to = &tables[ntables++];

		to->table.database = database;
		to->table.id = locks[i].table_id;
		to->owner = locks[i].owner;
		to->mode = locks[i].mode;
		to->until_us = locks[i].until_us;
	}
	for (int i = 0; i < ntables; i++)
		nclaims += tables[i].mode == NoLock && tables[i].owner.node != self ? 1 : 0;
	ddl_lock_shared->ntables = ntables;
	ddl_lock_shared->nclaims = nclaims;
	SpinLockRelease(&ddl_lock_shared->mutex);
	ConditionVariableBroadcast(&ddl_lock_shared->released);
}

static void
end_lock(int i)
{
	table_unlock(&locks[i]);
	locks[i] = locks[--nlocks];
}

/* ---------- entries ---------- */

static bool
is_own(RaftXactId owner)
{
	bool		own = false;

	if (owner.node != node_id())
		return false;
	SpinLockAcquire(&ddl_lock_shared->mutex);
	own = ddl_lock_find_owner(owner) != NULL;
	SpinLockRelease(&ddl_lock_shared->mutex);
	return own;
}

static DdlLock *
ddl_lock_apply_find(uint32 table_id)
{
	for (int i = 0; i < nlocks; i++)
		if (locks[i].table_id == table_id && locks[i].mode != NoLock)
			return &locks[i];
	return NULL;
}

static void
apply_acquire(uint32 table_id, RaftXactId owner, DdlLockAction action)
{
	DdlLock    *lock = ddl_lock_apply_find(table_id);

	if (lock != NULL)
		table_unlock(lock);		/* of a transaction that has ended elsewhere */
	else if (nlocks + nlocks_elsewhere < DDL_LOCK_MAX_TABLES)
		lock = &locks[nlocks++];
	else
		return;
	memset(lock, 0, sizeof(*lock));
	lock->table_id = table_id;
	lock->owner = owner;
	lock->until_us = node_monotonic_us() + DDL_LOCK_LEASE_US;
	lock->remote = !is_own(owner);
	lock->of_writer = owner.node == writer_node();
	lock->asynchronous = owner.node != node_id() && tables_is_asynchronous_id(table_id);
	lock->mode = lock->asynchronous && action == DDL_LOCK_ACQUIRE_ACCESS ? AccessExclusiveLock : TABLE_LOCK;
	table_lock(lock);
	/* the table lock may have taken long */
	lock->until_us = node_monotonic_us() + DDL_LOCK_LEASE_US;
}

/* Claims leave half of the slots to schema changes. */
static void
apply_claim(uint32 table_id, RaftXactId owner)
{
	if (nlocks + nlocks_elsewhere >= DDL_LOCK_MAX_TABLES / 2)
		return;
	locks[nlocks++] = (DdlLock)
	{
		.table_id = table_id,.owner = owner,.mode = NoLock,.remote = !is_own(owner),.of_writer = owner.node == writer_node(),
		.until_us = node_monotonic_us() + DDL_LOCK_LEASE_US
	};
}

void
ddl_lock_apply_record(const WsRecord *rec)
{
	Assert(rec->type == 'G');
	Assert(replication_is_applying());
	ddl_lock_apply_publish();	/* to learn how much room is left */
	switch (rec->ddl_lock_action)
	{
		case DDL_LOCK_ACQUIRE:
		case DDL_LOCK_ACQUIRE_ACCESS:
			for (uint32 i = 0; i < rec->ntables; i++)
				apply_acquire(rec->table_ids[i], rec->ddl_lock_owner, rec->ddl_lock_action);
			break;
		case DDL_LOCK_CLAIM:
			for (uint32 i = 0; i < rec->ntables; i++)
				apply_claim(rec->table_ids[i], rec->ddl_lock_owner);
			break;
		case DDL_LOCK_RENEW:
			for (int i = 0; i < nlocks; i++)
				if (raft_xact_id_equal(locks[i].owner, rec->ddl_lock_owner))
					locks[i].until_us = node_monotonic_us() + DDL_LOCK_LEASE_US;
			break;
		case DDL_LOCK_RELEASE:
			ddl_lock_entry_applied(rec->ddl_lock_owner);
			break;
		default:
			report_unreadable("a DDL lock in the log", "action is unknown", true);
	}
	ddl_lock_apply_publish();
}

void
ddl_lock_entry_applied(RaftXactId xact_id)
{
	for (int i = 0; i < nlocks; i++)
		if (raft_xact_id_equal(locks[i].owner, xact_id))
			locks[i].ending = true;
}

void
ddl_lock_begin(void)
{
	for (int i = 0; i < nlocks; i++)
		if (locks[i].remote && locks[i].locked == NIL && handover_find(locks[i].owner, NULL) == HANDOVER_FREE)
			table_lock(&locks[i]);
}

void
ddl_lock_committed(void)
{
	bool		ended = false;

	for (int i = nlocks - 1; i >= 0; i--)
	{
		if (!locks[i].ending)
			continue;
		end_lock(i);
		ended = true;
	}
	if (ended)
		ddl_lock_apply_publish();
}

void
ddl_lock_aborted(void)
{
	for (int i = 0; i < nlocks; i++)
	{
		list_free(locks[i].locked);
		locks[i].locked = NIL;
		locks[i].ending = false;
	}
}

/* ---------- time ---------- */

static void
release_expired(int64 now_us)
{
	bool		ended = false;

	end_own();
	for (int i = nlocks - 1; i >= 0; i--)
	{
		if (locks[i].until_us > now_us && (!locks[i].of_writer || locks[i].owner.node == writer_node()))
			continue;
		end_lock(i);
		ended = true;
	}
	if (ended)
		ddl_lock_apply_publish();
}

/* One owner for whom an entry is due; false: none. */
static bool
find_due(int64 now_us, DdlLockOwner *due)
{
	bool		found = false;

	SpinLockAcquire(&ddl_lock_shared->mutex);
	for (int i = 0; i < DDL_LOCK_MAX_OWNERS && !found; i++)
	{
		DdlLockOwner *owner = &ddl_lock_shared->owners[i];

		if (owner->xact_id.node == 0)
			continue;
		if (!owner->ended &&
			(now_us < owner->renewed_us + DDL_LOCK_RENEW_US || now_us > owner->deadline_us))
			continue;
		*due = *owner;
		found = true;
	}
	SpinLockRelease(&ddl_lock_shared->mutex);
	return found;
}

/*
 * Renews or releases the locks of that owner. False: the entry could not be sent.
 *
 * This worker is not connected to the owner's database, so a session can drop that database
 * meanwhile. An entry that followed the DROP in the log would stop every member. Certification
 * refuses the entry only if its snapshot index is older than the DROP. A DROP removes the owner
 * before it commits, so we look for the owner again after the payload has got its snapshot index.
 */
static bool
send_for_owner(const DdlLockOwner *due)
{
	NodePart	part;
	bool		is_done;

	WAIT_POINT_FOR("ddl-lock-due", "%u", my_database_number());
	part = ddl_lock_payload(due->database, due->ended ? DDL_LOCK_RELEASE : DDL_LOCK_RENEW, due->xact_id, NIL, 0);
	is_done = !is_own(due->xact_id) || node_send_off(node_next_xact_id(), &part, 1, SEND_PATIENCE_US);
	pfree((void *) part.data);
	return is_done;
}

static void
note_sent(const DdlLockOwner *sent, int64 now_us)
{
	DdlLockOwner *owner;

	SpinLockAcquire(&ddl_lock_shared->mutex);
	owner = ddl_lock_find_owner(sent->xact_id);
	if (owner != NULL && sent->ended)
		owner->xact_id.node = 0;
	else if (owner != NULL)
		owner->renewed_us = now_us;
	SpinLockRelease(&ddl_lock_shared->mutex);
}

static bool
any_owner(void)
{
	bool		any = false;

	SpinLockAcquire(&ddl_lock_shared->mutex);
	for (int i = 0; i < DDL_LOCK_MAX_OWNERS; i++)
		any = any || ddl_lock_shared->owners[i].xact_id.node != 0;
	SpinLockRelease(&ddl_lock_shared->mutex);
	return any;
}

long
ddl_lock_work(void)
{
	const bool	has_turn = apply_turn_is_mine();
	int64		now_us = node_monotonic_us();
	DdlLockOwner due;

	if (nlocks > 0)
		release_expired(now_us);
	while (has_turn && find_due(now_us, &due))
	{
		if (!send_for_owner(&due))
			break;				/* no quorum at the moment */
		note_sent(&due, now_us);
	}
	if (ddl_lock_hand_over())
		return 1;
	return nlocks > 0 || (has_turn && any_owner()) ? RETRY_MS : LONG_MAX;
}
