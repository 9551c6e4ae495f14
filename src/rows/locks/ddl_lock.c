/*-------------------------------------------------------------------------
 *
 * ddl_lock.c
 *		Lock a table against writers on all servers while its schema changes.
 *
 * A statement that changes a table takes the table's key exclusive, so
 * certification refuses it if any row of the table was written on another
 * server between its start and its place in the log. Where other servers write
 * without pause it would starve. So before the statement takes its locks, the
 * session acquires a DDL lock: an entry of its own with the other members'
 * keys of each table (rows/keys.c), exclusive, which always passes
 * certification.
 *
 *	- A transaction of another server that wrote the table before this entry was applied there
 *	  is refused (40001), since the snapshot index of its key is lower. No other one is.
 *	- When it is applied on another server, the apply worker there takes a table lock
 *	  that excludes writers, and keeps it: they queue as they would for a schema change
 *	  of their own server (ddl_lock_apply.c). Readers are not affected.
 *	- The session waits until the entry is applied on its own server.
 *
 * The lock belongs to the transaction whose id it carries, and ends with that
 * transaction's entry. If it ends without one, the apply worker of its server
 * submits an entry that releases the lock; while it lasts, one a second that
 * renews it. Each server releases by itself what was not renewed for
 * DDL_LOCK_LEASE_US of its own monotonic clock, so no crash leaves a table
 * locked. Correctness does not depend on any of this: certification alone
 * decides, DDL locks avoid refusals. quorum.ddl_lock_timeout bounds how long a
 * transaction excludes others.
 *
 * Transactions of the same server are left to the lock manager: as on a single
 * server they are never aborted, and lock_timeout and deadlock detection work.
 * So the only writer needs no DDL lock, except on asynchronous tables.
 *
 * Of two transactions that lock the same table the second must not make the
 * first one's statement conflict. A second exclusive key stands for the lock
 * itself: its snapshot index is the one at which the second transaction found
 * the table unlocked. If it is refused, it waits until it has applied the
 * first one's entry, then for the release.
 *
 * The tables that this transaction has locked are private to the process; what
 * is shared is described in ddl_lock_internal.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

#include "lib/shared_part.h"
#include "rows/capture.h"
#include "compat.h"
#include "node/apply_conflict.h"
#include "node/node.h"
#include "rows/locks/ddl_lock_internal.h"
#include "rows/internal_entry.h"
#include "rows/session.h"
#include "rows/tables.h"
#include "rows/cover.h"
#include "rows/writeset_put.h"

#define LOCKED_POLL_MS	100

DdlLockShared *ddl_lock_shared = NULL;
bool		session_has_cluster_locks = false;

/* Of the current transaction, in TopTransactionContext. */
static List *locked_ids = NIL;
static bool has_claims = false;
static uint64 first_index = 0;

static bool is_locked(const List *ids, RaftXactId mine, VirtualTransactionId *holder);

/* The owner of the locks of a statement that spans transactions; node 0: none. */
static RaftXactId statement_id;

void
ddl_lock_shmem_init(void)
{
	if (!shared_part(&ddl_lock_shared, "pg_quorum DDL locks", sizeof(DdlLockShared)))
		return;
	SpinLockInit(&ddl_lock_shared->mutex);
	ConditionVariableInit(&ddl_lock_shared->released);
}

void
ddl_lock_forget_database(DatabaseNumber database)
{
	SpinLockAcquire(&ddl_lock_shared->mutex);
	for (int i = 0; i < DDL_LOCK_MAX_OWNERS; i++)
		if (ddl_lock_shared->owners[i].database == database)
			ddl_lock_shared->owners[i].xact_id.node = 0;
	for (int i = 0; i < ddl_lock_shared->ntables; i++)
		if (ddl_lock_shared->tables[i].table.database == database)
			ddl_lock_shared->tables[i].table.id = 0;
	SpinLockRelease(&ddl_lock_shared->mutex);
}

/* ---------- payload ---------- */

NodePart
ddl_lock_payload(DatabaseNumber database, DdlLockAction action, RaftXactId owner, const List *table_ids, uint64 snapshot_index)
{
	int			ntables = list_length(table_ids);
	uint32		members[1 + NODE_MAX_MEMBERS] = {KEYS_ANY_MEMBER};
	int			nmembers = 1 + node_other_members(members + 1);
	int			nkeys = (nmembers + 1) * ntables;
	WsKey	   *keys = palloc_array(WsKey, nkeys + 1);
	StringInfoData to;
	const ListCell *lc;
	int			n = 0;

	Assert(table_ids == NIL || database == my_database_number());
	foreach(lc, table_ids)
	{
		for (int i = 0; i < nmembers; i++)
			keys[n++] = (WsKey) {keys_of_member(keys_seed((uint32) lfirst_int(lc), 'T'), members[i]), snapshot_index + KEYS_ABOVE_ALL, true};
		keys[n++] = (WsKey) {keys_seed((uint32) lfirst_int(lc), 'G'), snapshot_index, true};
	}

	initStringInfo(&to);
	ws_put_head(&to, database, 0, keys, nkeys);
	appendStringInfoChar(&to, 'G');
	appendStringInfoChar(&to, (char) action);
	ws_put_fixed(&to, owner.node, 4);
	ws_put_fixed(&to, owner.incarnation, 4);
	ws_put_fixed(&to, owner.counter, 8);
	ws_put_varint(&to, ntables);
	foreach(lc, table_ids)
		ws_put_varint(&to, (uint32) lfirst_int(lc));
	pfree(keys);
	return (NodePart)
	{
		to.data, to.len
	};
}

/* ---------- which tables ---------- */

/* Has the transaction written or locked it? Then the holder of its DDL lock waits for us. */
static bool
is_used_already(Oid relid)
{
	Relation	rel = try_relation_open(relid, AccessShareLock);
	bool		used = true;

	if (rel)
	{
		used = CheckRelationLockedByMe(rel, RowShareLock, true);
		relation_close(rel, AccessShareLock);
	}
	return used;
}

static List *
tables_to_lock(List *relids)
{
	List	   *ids = NIL;
	RaftXactId	mine = has_claims ? commit_xact_id() : (RaftXactId) {0};
	VirtualTransactionId holder;

	foreach_oid(relid, relids)
	{
		uint32		id = tables_id_of_oid(relid);
		Oid			root = id ? tables_oid_of(id) : InvalidOid;

		if (!OidIsValid(root) || list_member_int(locked_ids, (int) id))
			continue;
		if ((!is_used_already(root) && !is_used_already(relid)) ||
			!is_locked(list_make1_int((int) id), mine, &holder))
			ids = list_append_unique_int(ids, (int) id);
	}
	return ids;
}

/* ---------- the owner's slot ---------- */

/* A superuser's bound on what every role may set. */
static int64
lock_timeout_us(void)
{
	return (int64) Min(quorum_ddl_lock_timeout_ms, quorum_max_ddl_lock_timeout_ms) * 1000;
}

DdlLockOwner *
ddl_lock_find_owner(RaftXactId xact_id)
{
	for (int i = 0; i < DDL_LOCK_MAX_OWNERS; i++)
		if (ddl_lock_shared->owners[i].xact_id.node != 0 &&
			raft_xact_id_equal(ddl_lock_shared->owners[i].xact_id, xact_id))
			return &ddl_lock_shared->owners[i];
	return NULL;
}

/* False: too many at once. */
static bool
enter_owner(RaftXactId xact_id)
{
	const DatabaseNumber database = my_database_number();
	int64		now_us = node_monotonic_us();
	bool		is_entered;

	SpinLockAcquire(&ddl_lock_shared->mutex);
	is_entered = ddl_lock_find_owner(xact_id) != NULL;
	for (int i = 0; !is_entered && i < DDL_LOCK_MAX_OWNERS; i++)
	{
		DdlLockOwner *owner = &ddl_lock_shared->owners[i];

		if (owner->xact_id.node != 0)
			continue;
		*owner = (DdlLockOwner) {
			.xact_id = xact_id,.database = database,
			.deadline_us = now_us + lock_timeout_us(),.renewed_us = now_us
		};
		GET_VXID_FROM_PGPROC(owner->vxid, *MyProc);
		is_entered = true;
	}
	SpinLockRelease(&ddl_lock_shared->mutex);
	return is_entered;
}

static void
release_own_tables(RaftXactId xact_id)
{
	for (int i = 0; i < ddl_lock_shared->ntables; i++)
		if (ddl_lock_shared->tables[i].table.id != 0 &&
			raft_xact_id_equal(ddl_lock_shared->tables[i].owner, xact_id))
			ddl_lock_shared->tables[i].table.id = 0;
}

void
ddl_lock_transaction_end(bool in_log)
{
	RaftXactId	xact_id;
	DdlLockOwner *owner;

	if (locked_ids == NIL && !has_claims)
		return;
	has_claims = false;
	first_index = 0;
	locked_ids = NIL;			/* its memory goes with the transaction */
	xact_id = commit_xact_id();
	SpinLockAcquire(&ddl_lock_shared->mutex);
	owner = ddl_lock_find_owner(xact_id);
	if (owner && in_log)
	{
		owner->xact_id.node = 0;
		release_own_tables(xact_id);
	}
	else if (owner)
		owner->ended = true;
	SpinLockRelease(&ddl_lock_shared->mutex);
	if (in_log)
		ConditionVariableBroadcast(&ddl_lock_shared->released);
	else
		node_wake_apply();
}

/* ---------- acquiring ---------- */

/* *holder is valid if that is a transaction of this server. */
static bool
is_locked(const List *ids, RaftXactId mine, VirtualTransactionId *holder)
{
	const DatabaseNumber database = my_database_number();
	int64		now_us = node_monotonic_us();
	bool		locked = false;

	SetInvalidVirtualTransactionId(*holder);
	SpinLockAcquire(&ddl_lock_shared->mutex);
	for (int i = 0; i < ddl_lock_shared->ntables && !locked; i++)
	{
		const DdlLockTable *table = &ddl_lock_shared->tables[i];
		const DdlLockOwner *owner;

		locked = table->table.id != 0 && table->table.database == database && table->until_us > now_us &&
			!raft_xact_id_equal(table->owner, mine) &&
			list_member_int(ids, (int) table->table.id);
		if (locked && (owner = ddl_lock_find_owner(table->owner)) != NULL && !owner->ended)
			*holder = owner->vxid;
	}
	SpinLockRelease(&ddl_lock_shared->mutex);
	return locked;
}

bool
ddl_lock_is_held(const List *table_ids)
{
	RaftXactId	none = {0};
	VirtualTransactionId holder;

	return is_locked(table_ids, none, &holder);
}

uint64
ddl_lock_first_index(void)
{
	return first_index;
}

/* Time spent waiting for a transaction of this server does not count. */
static void
wait_until_released(const List *ids, RaftXactId mine, int64 *deadline_us)
{
	VirtualTransactionId holder;

	while (is_locked(ids, mine, &holder))
	{
		int64		now_us = node_monotonic_us();

		if (now_us > *deadline_us)
			ereport(ERROR,
					(conflict_errcode(),
					 errmsg("could not lock the table against writers of the whole cluster"),
					 errdetail("Another transaction that changes the table's schema "
							   "holds its DDL lock."),
					 errhint("The transaction might succeed if retried.")));
		if (VirtualTransactionIdIsValid(holder))
		{
			(void) VirtualXactLock(holder, true);
			*deadline_us += node_monotonic_us() - now_us;
		}
		else
			(void) ConditionVariableTimedSleep(&ddl_lock_shared->released, LOCKED_POLL_MS,
											   node_wait_event(QUORUM_WAIT_DDL_LOCK));
	}
	ConditionVariableCancelSleep();
}

/*
 * Waits for the local transactions that the statement would wait for, before other members have to
 * wait too. Not by acquiring the table lock: the apply worker may need the table meanwhile.
 * False: NOWAIT, and the statement is going to fail.
 */
static bool
wait_for_local_writers(LOCKMODE lockmode, bool nowait, const List *relids)
{
	LOCKMODE	mode = Min(lockmode, ExclusiveLock);
	List	   *tables = NIL;

	foreach_oid(relid, relids)
		tables = list_concat(tables, tables_with_partitions(relid, NoLock));
	foreach_oid(relid, tables)
	{
		LOCKTAG		tag;

		SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
		for (VirtualTransactionId *v = GetLockConflicts(&tag, mode, NULL); VirtualTransactionIdIsValid(*v); v++)
			if (compat_vxid_is_client(*v) && !VirtualXactLock(*v, !nowait))
				return false;
	}
	return true;
}

static void
wait_applied(uint64 index, int64 deadline_us)
{
	if (node_wait_applied(index, deadline_us))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this server has not applied the log in time"),
			 errdetail("A schema change has to see everything that was written before it."),
			 errhint("See column detail of quorum.status, and quorum.ddl_lock_timeout.")));
}

/*
 * One attempt; false: to be repeated. The snapshot index is read before the tables are
 * found unlocked: a lock acquired in between makes certification refuse this one.
 */
static bool
try_to_acquire(DdlLockAction action, const List *ids, RaftXactId xact_id, int64 *deadline_us)
{
	uint64		snapshot_index = node_applied_index();
	NodePart	part;
	NodeAnswer	answer;

	wait_until_released(ids, xact_id, deadline_us);
	part = ddl_lock_payload(my_database_number(), action, xact_id, ids, snapshot_index);
	(void) propose(node_next_xact_id(), &part, 1,
				   VERDICT(NODE_REFUSED) | VERDICT(NODE_UNKNOWN) | VERDICT(NODE_UNAVAILABLE), &answer);
	if (answer.verdict == NODE_REFUSED)
	{
		wait_applied(answer.conflict_index, *deadline_us);
		return false;
	}
	CHECK_FOR_INTERRUPTS();
	if (answer.verdict != NODE_COMMITTED)
		node_report_no_quorum(answer.message, "The table could not be locked against writers on other servers.");
	if (first_index == 0 && locked_ids != NIL)
		first_index = answer.index;
	wait_applied(answer.index, *deadline_us);
	return true;
}

/* NoLock: not for a statement. */
static void
lock_other_members(DdlLockAction action, LOCKMODE lockmode, bool nowait, List *relids)
{
	RaftXactId	xact_id;
	List	   *ids;
	int64		deadline_us;
	VirtualTransactionId holder;
	MemoryContext old;

	if (node_is_alone())
		return;
	ids = list_truncate(tables_to_lock(relids), DDL_LOCK_MAX_TABLES - list_length(locked_ids));
	if (ids == NIL || (lockmode != NoLock && !wait_for_local_writers(lockmode, nowait, relids)))
		return;
	node_require(NEED_PROGRESS);	/* the lock's entry would never be applied here */

	xact_id = commit_xact_id();
	if (nowait && is_locked(ids, xact_id, &holder))
		return;
	if (!enter_owner(xact_id))
		return;
	deadline_us = node_monotonic_us() + lock_timeout_us();
	/* two transactions may wait for each other's tables */
	if (locked_ids != NIL)
		deadline_us = Min(deadline_us, node_monotonic_us() + (int64) DeadlockTimeout * 2000);

	/*
	 * noted first: once proposed, the entry may be committed whatever happens
	 * here
	 */
	old = MemoryContextSwitchTo(TopTransactionContext);
	locked_ids = list_concat(locked_ids, ids);
	MemoryContextSwitchTo(old);
	while (!try_to_acquire(action, ids, xact_id, &deadline_us))
		;
}

List *
ddl_lock_synchronous_of(List *relids)
{
	List	   *synchronous = NIL;

	foreach_oid(relid, relids)
	{
		if (!tables_is_asynchronous_oid(relid))
			synchronous = lappend_oid(synchronous, relid);
	}
	return synchronous;
}

void
ddl_lock_acquire_behind_writers(List *relids, LOCKMODE lockmode, bool nowait, bool commits)
{
	List	   *ids;
	int64		deadline_us;
	VirtualTransactionId holder;

	relids = ddl_lock_synchronous_of(relids);
	if (quorum_ddl_lock_timeout_ms == 0 || node_is_alone() || cover_is_complete())
		return;
	if (!commits)
	{
		lock_other_members(DDL_LOCK_ACQUIRE, lockmode, nowait, relids);
		return;
	}
	ids = tables_to_lock(relids);
	if (ids == NIL || !wait_for_local_writers(lockmode, nowait, relids) || (nowait && is_locked(ids, statement_id, &holder)))
		return;
	statement_id = node_next_xact_id();
	if (!enter_owner(statement_id))
		return;

	/* There is no one transaction that others could wait for. */
	SpinLockAcquire(&ddl_lock_shared->mutex);
	SetInvalidVirtualTransactionId(ddl_lock_find_owner(statement_id)->vxid);
	SpinLockRelease(&ddl_lock_shared->mutex);
	deadline_us = node_monotonic_us() + lock_timeout_us();
	while (!try_to_acquire(DDL_LOCK_ACQUIRE, ids, statement_id, &deadline_us))
		;
}

void
ddl_lock_statement_end(void)
{
	DdlLockOwner *owner;

	if (statement_id.node == 0)
		return;
	SpinLockAcquire(&ddl_lock_shared->mutex);
	if ((owner = ddl_lock_find_owner(statement_id)) != NULL)
		owner->ended = true;
	SpinLockRelease(&ddl_lock_shared->mutex);
	statement_id.node = 0;
	node_wake_apply();
}

void
ddl_lock_acquire(List *relids)
{
	if (quorum_ddl_lock_timeout_ms != 0 && member_may(NEED_MEMBERSHIP) && !cover_is_complete())
		lock_other_members(DDL_LOCK_ACQUIRE, NoLock, false, ddl_lock_synchronous_of(relids));
}

void
ddl_lock_acquire_asynchronous(List *relids, LOCKMODE mode)
{
	if (quorum_ddl_lock_timeout_ms != 0 && member_may(NEED_MEMBERSHIP))
		lock_other_members(mode == AccessExclusiveLock ? DDL_LOCK_ACQUIRE_ACCESS : DDL_LOCK_ACQUIRE, NoLock, false, relids);
}

/* ---------- claims ---------- */

uint64
ddl_lock_try_claim(const List *table_ids, bool times_out)
{
	RaftXactId	xact_id = commit_xact_id();
	NodePart	part = ddl_lock_payload(my_database_number(), DDL_LOCK_CLAIM, xact_id, table_ids, node_applied_index());
	NodeAnswer	answer;
	DdlLockOwner *owner;

	/* Without a slot the claim is not renewed, and certification alone protects the transaction. */
	has_claims = true;
	(void) enter_owner(xact_id);
	SpinLockAcquire(&ddl_lock_shared->mutex);
	if (!times_out && (owner = ddl_lock_find_owner(xact_id)) != NULL)
		owner->deadline_us = PG_INT64_MAX;
	SpinLockRelease(&ddl_lock_shared->mutex);

	if (propose(node_next_xact_id(), &part, 1, VERDICT(NODE_REFUSED) | VERDICT(NODE_UNKNOWN), &answer) != NODE_UNKNOWN)
		wait_applied(answer.verdict == NODE_COMMITTED ? answer.index : answer.conflict_index,
					 node_monotonic_us() + USECS_PER_MINUTE);
	CHECK_FOR_INTERRUPTS();
	return answer.verdict == NODE_COMMITTED ? answer.index : 0;
}

bool
ddl_lock_has_claims(void)
{
	return ((volatile DdlLockShared *) ddl_lock_shared)->nclaims > 0;
}

bool
ddl_lock_is_claimed(uint32 table_id)
{
	const DatabaseTable sought = table_here(table_id);
	int64		now_us = node_monotonic_us();
	uint32		self = node_id();
	bool		claimed = false;

	SpinLockAcquire(&ddl_lock_shared->mutex);
	for (int i = 0; i < ddl_lock_shared->ntables && table_id != 0 && !claimed; i++)
	{
		const DdlLockTable *table = &ddl_lock_shared->tables[i];

		claimed = same_table(table->table, sought) && table->mode == NoLock && table->owner.node != self && table->until_us > now_us;
	}
	SpinLockRelease(&ddl_lock_shared->mutex);
	return claimed;
}

/*
 * No deadlock detector sees this wait. So a session that may hold row locks or locks of the cluster
 * waits for a bounded time, and only briefly if it keeps other members waiting.
 */
void
ddl_lock_await_claim(uint32 table_id)
{
	int64		begun_us = node_monotonic_us();
	int64		limit_us = has_claims || locked_ids != NIL ? (int64) DeadlockTimeout * 2000 :
		TransactionIdIsValid(GetTopTransactionIdIfAny()) || session_has_cluster_locks ? lock_timeout_us() : PG_INT64_MAX;

	while (ddl_lock_is_claimed(table_id) && node_monotonic_us() - begun_us < limit_us)
	{
		if (LockTimeout > 0 && node_monotonic_us() - begun_us > (int64) LockTimeout * 1000)
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("canceling statement due to lock timeout"),
					 errdetail("A large transaction of another member has claimed table \"%s\".",
							   get_rel_name(tables_oid_of(table_id)))));
		(void) ConditionVariableTimedSleep(&ddl_lock_shared->released, LOCKED_POLL_MS, node_wait_event(QUORUM_WAIT_DDL_LOCK));
	}
	ConditionVariableCancelSleep();
}
