/*-------------------------------------------------------------------------
 *
 * lock_guard.c
 *		Fencing a transaction by the locks that it or its session holds.
 *
 * A transaction must not commit changes once such a lock has been granted to another owner. This
 * works like quorum.check_fence() (sql/lock_fence.c), with the tokens that the session knows. Just
 * before the write set is sealed, we find an index up to which the lock has not changed hands, and
 * add a key with that snapshot index. Certification then refuses the transaction if a conflicting
 * grant comes between that index and its entry, however long the proposal is under way.
 *
 * The locks that are checked in this way are the transaction's "guards". The check happens at three
 * places. lock_guard_before_query() fails a write early, as a courtesy. lock_guard_before_seal()
 * adds the keys, and is what makes the promise. lock_guard_before_commit() sees to it that a
 * transaction which has changed only tables that are not replicated gets an entry too, since
 * certification would not see it otherwise.
 *
 * A lock that was revoked, but has not been granted again, refuses nothing: no other holder can
 * have missed the changes, and quorum.lock_delay exists so that such a holder can finish.
 *
 * Most locks that guard a transaction are in the session's table (lock_local.h). The others are
 * "kept" here until the transaction ends: those that it has acquired under a lease, and those that
 * the session has lost and forgotten after the transaction had begun to rely on them. Without the
 * latter, unlocking a lost lock or acquiring it again would let the earlier work commit.
 *
 * A lost lock stays in the session's table until the program unlocks it or recovers (lock_lost.c).
 * When the session asks for that lock again, the old holds are set "aside" in an entry of their
 * own. That entry is "superseded", and does not guard, while the session has a newer grant.
 *
 * Row locks are left out, since the keys of their rows do the same job.
 *
 * All state is private to the process.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "parser/parsetree.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "compat.h"
#include "features/lock/lock_internal.h"
#include "features/lock/lock_tables.h"
#include "features/lock/sql/lock_sql.h"
#include "node/apply_conflict.h"
#include "node/writer/writer.h"
#include "pg/held_locks.h"
#include "rows/prepared_table.h"
#include "rows/capture.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

/* How long unlocking all locks waits to learn whether one of them was lost. */
#define UNLOCK_ALL_WAIT_US	INT64CONST(1500000)

typedef struct KeptLock
{
	LocalLock	lock;			/* a copy, with its own bytes of the key */
	bool		is_of_lease;
	pg_uuid_t	lease;
} KeptLock;

/* KeptLocks, in TopTransactionContext. */
static List *kept_locks = NIL;

/*
 * The last transaction that has used a table while the session held a lock. It "relies" on the lock:
 * even if it has only read so far, what it writes later may follow from what it has read.
 */
static LocalTransactionId relying_lxid = InvalidLocalTransactionId;

/* Up to this index the session had lost no lock. It saves looking at each statement. */
static uint64 examined_index = 0;

/* Set once the session has taken an advisory lock of the one writer's server alone. */
static bool has_used_local_lock = false;

/* ---------- the locks that guard the transaction ---------- */

static bool
has_guards(void)
{
	return (lock_local_count() > 0 || kept_locks != NIL) && member_may(NEED_MEMBERSHIP);
}

/*
 * Leaves out a request that is not granted yet, a row lock, and a lock whose loss check_fence() has
 * reported.
 */
static void
add_guard(LocalLock *lock, List **guards)
{
	if (lock->token != 0 && lock->name.type != LK_KEY_ROW && !lock->has_failed_fence)
		*guards = lappend(*guards, lock);
}

/*
 * A callback for lock_local_each(). The holds of a lost grant do not guard while the session has a
 * newer grant.
 */
static void
collect_guard(LocalLock *lock, void *guards)
{
	if (!lock_lost_is_superseded(lock))
		add_guard(lock, guards);
}

/* A list of LocalLocks. */
static List *
all_guards(void)
{
	List	   *guards = NIL;

	lock_local_each(collect_guard, &guards);
	foreach_ptr(KeptLock, kept, kept_locks)
		add_guard(&kept->lock, &guards);
	return guards;
}

static LockKey
key_of(const LocalLock *lock)
{
	return (LockKey) {.type = lock->name.type,.len = lock->name.len,.data = lock->name.key};
}

/*
 * Makes a copy of the lock guard the transaction until it ends, whatever becomes of the original.
 */
static KeptLock *
keep(const LocalLock *lock)
{
	MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);
	KeptLock   *kept = palloc0_object(KeptLock);

	kept->lock = *lock;
	kept->lock.name.key = memcpy(palloc(lock->name.len), lock->name.key, lock->name.len);

	/* A copy raises the error if its lock changes hands, but gives no warning before. */
	kept->lock.has_warned = true;
	kept_locks = lappend(kept_locks, kept);
	MemoryContextSwitchTo(old);
	return kept;
}

static bool
has_written(void)
{
	return TransactionIdIsValid(GetTopTransactionIdIfAny());
}

/*
 * The session is about to forget the lock. It goes on guarding a transaction that has done anything
 * under it. A transaction that has done nothing yet is free to give up a lost lock, and to acquire
 * it again.
 */
void
lock_guard_keep(const LocalLock *lock)
{
	if (lock->name.type != LK_KEY_ROW &&
		(lock->xact_holds > 0 || relying_lxid == compat_proc_lxid(MyProc) || has_written()))
		(void) keep(lock);
}

void
lock_guard_keep_of_lease(const LockKey *key, uint8 mode, uint64 token, const pg_uuid_t *lease)
{
	const LocalLock lock = {
		.name = {key->type, mode == LK_EXCLUSIVE, key->len, key->data},
		.token = token,.index = token,.log_number = node_log_number()
	};
	KeptLock   *kept = keep(&lock);

	kept->is_of_lease = true;
	kept->lease = *lease;
}

/*
 * Removes one kept copy, since the lock was held until the session released it. To commit after an
 * orderly unlock is the program's own choice, as on one server.
 */
void
lock_guard_released(const LockKey *key, uint64 token)
{
	for (int i = list_length(kept_locks) - 1; i >= 0; i--)
	{
		KeptLock   *kept = list_nth(kept_locks, i);
		const LockName *name = &kept->lock.name;

		if (kept->lock.token != token || name->type != key->type || name->len != key->len ||
			memcmp(name->key, key->data, key->len) != 0)
			continue;
		kept_locks = list_delete_nth_cell(kept_locks, i);
		pfree(unconstify(char *, name->key));
		pfree(kept);
		return;
	}
}

/*
 * Closing a lease releases its locks in an orderly way. Only those that it has lost go on guarding
 * the transaction.
 */
void
lock_guard_before_lease_close(const pg_uuid_t *lease)
{
	ListCell   *lc;

	foreach(lc, kept_locks)
	{
		const KeptLock *kept = lfirst(lc);

		if (kept->is_of_lease && memcmp(&kept->lease, lease, sizeof(*lease)) == 0 && lock_is_held(&kept->lock))
			kept_locks = foreach_delete_current(kept_locks, lc);
	}
}

/*
 * Keeps the lost ones among the locks that are about to be released. Unlike a single unlock, these
 * releases do not report whether their locks were lost, so we ask the lock tables first. A
 * transaction that has written waits for those tables to be current; if that takes too long, it
 * keeps all the locks.
 */
void
lock_guard_before_unlock_all(uint32 key_types)
{
	List	   *guards = NIL;
	bool		may_lag;

	if (!has_guards() || (relying_lxid != compat_proc_lxid(MyProc) && !has_written()))
		return;
	lock_local_each(collect_guard, &guards);
	may_lag = has_written() && !lock_catch_up(node_monotonic_us() + UNLOCK_ALL_WAIT_US);
	foreach_ptr(const LocalLock, lock, guards)
	{
		if ((key_types & (1U << lock->name.type)) != 0 && (may_lag || !lock_is_held(lock)))
			(void) keep(lock);
	}
	list_free(guards);
}

void
lock_guard_note_local_lock(void)
{
	has_used_local_lock = true;
}

void
lock_guard_transaction_end(void)
{
	kept_locks = NIL;
}

/* ---------- has a lock changed hands? ---------- */

/* An exclusive lock is challenged by any grant, and a shared one by an exclusive grant. */
static uint64
fence_key_of(const LocalLock *lock)
{
	uint64		exclusive_grants;
	uint64		all_grants;

	lk_fence_keys(lock->name.type, lock->name.key, lock->name.len, &exclusive_grants, &all_grants);
	return lock->name.exclusive ? all_grants : exclusive_grants;
}

/*
 * Has the transaction called check_fence() for this lock? That function gives the KeyOrigin of its
 * key a number in `relid`, whereas lock_guard_before_seal() leaves it 0.
 */
static bool
is_checked_by_client(const LocalLock *lock)
{
	const KeyOrigin *origin = writeset_origin_of(fence_key_of(lock));

	return origin != NULL && origin->kind == KEY_FENCE && origin->relid != 0;
}

/*
 * A program that calls check_fence() knows which of its writes need the lock. Once that has failed,
 * the session's later transactions may write other things without unlocking first.
 */
void
lock_guard_fence_failed(const LockKey *key, uint64 token)
{
	LocalLock  *lock = lock_local_by_token(key->type, key->data, key->len, token);

	/* A lock that the transaction itself holds goes on guarding it in any case. */
	if (lock == NULL || lock->xact_holds > 0)
		return;
	lock_guard_keep(lock);
	lock->has_failed_fence = true;
}

static const char *
unlock_function(const LockName *name)
{
	if (name->type == LK_KEY_ELECTION)
		return "quorum.election_resign";
	if (name->type == LK_KEY_PG_ADVISORY)
		return name->exclusive ? "pg_advisory_unlock" : "pg_advisory_unlock_shared";
	return name->exclusive ? "quorum.advisory_unlock" : "quorum.advisory_unlock_shared";
}

static int
errhint_recovery(const LocalLock *lock)
{
	if (lock->session_holds > 0)
		return errhint("Roll back, and give the lock up with %s(), as often as it was acquired. "
					   "That allows other writes, also while another session holds the lock. "
					   "Then acquire it again, and repeat the work that was done under it.",
					   unlock_function(&lock->name));
	if (lock->xact_holds > 0)
		return errhint("The transaction might succeed if retried.");
	return errhint("Roll back, acquire the lock again, and repeat the work that was done under it.");
}

/*
 * A retry acquires a transaction's lock again, so that error is the one that programs retry. It
 * would not bring back any other lock. A caller of check_fence() counts on Q0001 in any case.
 */
static _Noreturn void
report_lost(const LocalLock *lock)
{
	const LockKey key = key_of(lock);
	const char *shown = lock_show_key(&key);
	const int64 token = lock_show_token(lock->token);
	const bool	ends_with_transaction = lock->xact_holds > 0 && lock->session_holds == 0;
	const bool	is_checked = is_checked_by_client(lock);

	/* The argument may be a copy that ends with the transaction. */
	LocalLock  *original = lock_local_by_token(key.type, key.data, key.len, lock->token);

	if (original != NULL)
		original->is_loss_reported = true;
	if (is_checked)
		lock_guard_fence_failed(&key, lock->token);
	ereport(ERROR,
			(ends_with_transaction && !is_checked ? conflict_errcode() : errcode(ERRCODE_QUORUM_STALE_TOKEN),
			 errmsg("cannot write under lock \"%s\", which was lost", shown),
			 errdetail("The lock was held with token " INT64_FORMAT ", and another holder may have used it since.", token),
			 errhint_recovery(lock)));
}

/*
 * Returns a log index up to which the lock has had no conflicting grant, or raises the error of
 * report_lost(). Certification answers for the entries after that index.
 */
static uint64
require_unchallenged(LocalLock *lock)
{
	const LockKey key = key_of(lock);
	LockStanding standing;
	uint64		index;

	/*
	 * Holds of a lost grant are "doubtful" if we cannot tell whether the program still counts on
	 * them, as when it has acquired the lock again without having heard of the loss (lock_lost.c).
	 * They object only to a rival that has the lock now. If any later grant counted, a program that
	 * has recovered could never write again.
	 */
	if (lock_lost_is_doubtful(lock))
	{
		/* The index must include the session's own grants, or they would count as a rival's. */
		lock_settle();
		index = node_applied_index();
		if (lock_lost_has_rival(lock))
			report_lost(lock);
		return index;
	}

	/*
	 * This server has left its cluster since the grant (node/former_log.c), so the lock's index
	 * means nothing now. If it has joined the same cluster again, the tokens have gone on rising,
	 * and a higher one shows a later grant.
	 */
	if (lock->log_number != node_log_number())
	{
		index = node_applied_index();
		standing = lock_standing_of(key.type, key.data, key.len, lock->token);
		if (standing.newest > lock->token)
			report_lost(lock);
		return index;
	}

	/*
	 * The session may have got the same lock in the other mode later. Certification cannot tell
	 * that grant from a rival's, so our index must include it.
	 */
	lock_wait_applied(lock->other_mode_index, quorum_commit_timeout_ms);

	/* Read the index first, so that the tables show at least that much. */
	index = Max(node_applied_index(), lock->index);
	if (lock_is_held(lock))
		return index;

	/* It was revoked. If the tables have forgotten our grant, we cannot rule out a later one. */
	standing = lock_standing_of(key.type, key.data, key.len, lock->token);
	if (!standing.found || (lock->name.exclusive ? standing.newest : standing.newest_exclusive) > lock->token)
		report_lost(lock);
	if (!lock->has_warned)
		ereport(WARNING,
				(errmsg("lock \"%s\" was taken away from this session", lock_show_key(&key)),
				 errdetail("Changes can be committed only until the lock is granted again.")));
	lock->has_warned = true;
	return index;
}

/* False: one of the locks was revoked, but has not changed hands yet. */
static bool
require_all_unchallenged(void)
{
	List	   *guards = all_guards();
	bool		all_are_held = true;

	foreach_ptr(LocalLock, guard, guards)
	{
		if (lock_is_held(guard))
			continue;
		(void) require_unchallenged(guard);
		all_are_held = false;
	}
	list_free(guards);
	return all_are_held;
}

/* ---------- statements ---------- */

static bool
is_users_table(const RangeTblEntry *rte)
{
	return rte->rtekind == RTE_RELATION && rte->relid >= FirstNormalObjectId &&
		get_rel_persistence(rte->relid) != RELPERSISTENCE_TEMP &&
		!tables_is_own_namespace(get_rel_namespace(rte->relid));
}

static void
find_aside(LocalLock *lock, void *found)
{
	*(bool *) found |= lock->name.is_aside;
}

/*
 * Fails a statement that writes a user's table under a lock that has changed hands. This only
 * spares the client work that cannot commit; the check at COMMIT does not depend on it.
 */
static void
check_before_write(const PlannedStmt *stmt)
{
	const uint64 applied = node_applied_index();
	bool		has_aside = false;

	if (pg_atomic_read_u64(&lock_shared->loss_index) <= examined_index)
		return;
	foreach_int(result, stmt->resultRelations)
	{
		if (!is_users_table(rt_fetch(result, stmt->rtable)))
			continue;

		/*
		 * Later statements skip this until the next loss, but only if nothing else can change the
		 * result. A revoked lock may still be granted to a rival, and holds that are set aside
		 * guard again when the newer grant is released.
		 */
		lock_local_each(find_aside, &has_aside);
		if (require_all_unchallenged() && !has_aside)
			examined_index = applied;
		return;
	}
}

void
lock_guard_before_query(const PlannedStmt *stmt)
{
	if (!has_guards())
		return;
	check_before_write(stmt);
	foreach_ptr(RangeTblEntry, entry, stmt->rtable)
	{
		if (relying_lxid == compat_proc_lxid(MyProc))
			break;
		if (is_users_table(entry))
			relying_lxid = compat_proc_lxid(MyProc);
	}
}

/*
 * The cluster cannot refuse the decision of a prepared transaction. But the session that has lost
 * its lock can be kept from making it, and the transaction then stays prepared.
 */
void
lock_guard_before_commit_prepared(const char *gid)
{
	const int64 timeout_us = quorum_commit_timeout_ms * INT64CONST(1000);

	if (!has_guards() || prepared_row_find(gid) == NULL)
		return;
	if (!lock_catch_up(timeout_us == 0 ? 0 : node_monotonic_us() + timeout_us))
		node_report_no_quorum("", "Whether the session still has its locks could not be determined in time.");
	(void) require_all_unchallenged();
}

/* ---------- COMMIT and PREPARE TRANSACTION ---------- */

/*
 * Has the transaction changed what other sessions can see, but the write set does not show? That is
 * an ordinary or unlogged table, or a local large object.
 */
static bool
has_unreplicated_change(void)
{
	if (!has_written())
		return false;
	if (mixed_has_ordinary_change() || xact.has_local_large_object)
		return true;
	foreach_ptr(HeldLock, held,
				held_locks(LOCKBIT_ON(RowExclusiveLock) | LOCKBIT_ON(AccessExclusiveLock)))
	{
		const Oid	relid = held->relid;

		/* The first lookup also skips a table that the transaction has dropped. */
		if (get_rel_relkind(relid) == RELKIND_RELATION && get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED)
			return true;
	}
	return false;
}

/*
 * The one writer's advisory locks are those of its server. The key of its appointment guards the
 * changes that are in the write set. The others must wait for the writer's lease, since its
 * successor may have granted the same lock. That wait ends the session of a deposed writer.
 */
static void
guard_by_writers_lease(void)
{
	if (writer_is_single() && has_unreplicated_change() &&
		(held_locks_advisory(true) != NIL || held_locks_advisory(false) != NIL))
		writer_await_lease();
}

/*
 * Returns true if the transaction needs an entry although it has no records, so that its keys are
 * certified.
 */
bool
lock_guard_before_commit(void)
{
	List	   *guards;
	bool		all_are_safe = true;

	if (has_used_local_lock && !writeset_has_records())
		guard_by_writers_lease();
	if (!has_guards() || writeset_has_records() || !has_unreplicated_change())
		return false;
	guards = all_guards();
	foreach_ptr(LocalLock, guard, guards)
	{
		/*
		 * A lock is "safe" if it cannot have expired so far. We look at the time before the tables,
		 * so that they show any loss up to that time.
		 */
		all_are_safe &= lock_is_safe(guard);
		(void) require_unchallenged(guard);
	}

	/* A transaction that is prepared on this server alone can have no entry. */
	if (guards == NIL || xact.prepare.gid != NULL)
		return false;

	/*
	 * Where the cluster answers promptly, we always ask it. Elsewhere, tables that are not
	 * replicated should stay writable, so we do without an entry for as long as no lock can have
	 * expired. lock_is_safe() cannot tell that of a kept lock, which is lost already or depends on
	 * a lease of its own.
	 */
	return !all_are_safe || kept_locks != NIL || member_may(NEED_PROMPT_WRITE);
}

/*
 * Adds a shared key for each guard. A conflicting grant has the same key, and so makes
 * certification refuse us.
 */
void
lock_guard_before_seal(void)
{
	uint32		origin = 0;

	if (!has_guards() || (!writeset_has_records() && !has_unreplicated_change()))
		return;
	foreach_ptr(LocalLock, lock, all_guards())
	{
		const uint64 index = require_unchallenged(lock);

		if (origin == 0)
			origin = writeset_origin(InvalidOid, InvalidOid, KEY_FENCE);
		writeset_add_key(fence_key_of(lock), false, index, origin);
	}
}

/*
 * If certification has refused the transaction for the key of a guard, raises an error that names
 * the lock.
 */
void
lock_guard_check_refused(const NodeAnswer *answer)
{
	if (answer->verdict != NODE_REFUSED || !has_guards())
		return;
	foreach_ptr(const LocalLock, lock, all_guards())
	{
		const LockKey key = key_of(lock);

		if (fence_key_of(lock) != answer->conflict_key)
			continue;

		/* The abort then waits for that grant, so that the session's next calls know of the loss. */
		xact.loss.index = answer->conflict_index;
		if (!is_checked_by_client(lock))
			report_lost(lock);

		/* lock_fence_check_refused() raises the error. */
		lock_guard_fence_failed(&key, lock->token);
	}
}
