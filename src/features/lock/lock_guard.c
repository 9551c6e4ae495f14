/*-------------------------------------------------------------------------
 *
 * lock_guard.c
 *		Refusing the changes of a transaction whose advisory lock another owner has got.
 *
 * The leader revokes a lock whose holder is silent, and may grant it again. The former holder may
 * not have noticed that, and must not commit beside the new one. We call the locks that a
 * transaction depends on in this way its guards. COMMIT checks each guard in two steps:
 *
 * 1. The lock tables of this member show that no other owner has got the lock up to some log index.
 * 2. The write set gets a key for the lock, with that index. Each grant has the same key, so the
 *    leader's certification refuses the transaction if a grant has followed the index.
 *
 * Together the steps leave no gap, however long the proposal takes. quorum.check_fence() does the
 * same for a token that the client passes (sql/lock_fence.c). A lock that was revoked, but not
 * granted again, only gives a warning, since no other holder can have missed the changes.
 *
 * The guards are the locks in the session's lock table (lock_local.h), and those that the
 * transaction remembers because that table lacks them. Row locks are no guards, since the keys of
 * their rows do the same job. All state is private to the process.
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
#include "rows/delivery.h"
#include "rows/prepared_table.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

/* How long unlocking all locks waits to learn whether one of them was lost. */
#define UNLOCK_ALL_WAIT_US	INT64CONST(1500000)

/*
 * A guard that is not in the session's lock table. Either the transaction has acquired it under a
 * lease, or the session has forgotten it. Otherwise a program could write under a lost lock, unlock
 * it or acquire it again, and then commit.
 */
typedef struct RememberedLock
{
	LocalLock	lock;			/* with its own bytes of the key */
	bool		is_of_lease;
	pg_uuid_t	lease;
} RememberedLock;

/* What a transaction has done with locks. */
typedef struct TransactionLocks
{
	LocalTransactionId lxid;
	List	   *remembered;		/* RememberedLock, in TopTransactionContext */
	bool		has_used_table; /* while it had a guard */
} TransactionLocks;

/* Has the session ever taken one of PostgreSQL's own advisory locks on the one writer? */
static bool has_used_local_lock = false;

/* ---------- which locks are guards ---------- */

/* No callback reports the end of a plain read, so we recognize a new transaction by its id. */
static TransactionLocks *
this_transaction(void)
{
	static TransactionLocks locks;

	if (locks.lxid != compat_proc_lxid(MyProc))
		locks = (TransactionLocks) {.lxid = compat_proc_lxid(MyProc)};
	return &locks;
}

static bool
has_written(void)
{
	return TransactionIdIsValid(GetTopTransactionIdIfAny());
}

/* Reading counts, since what the transaction writes later may follow from what it has read. */
static bool
has_begun_work(void)
{
	return this_transaction()->has_used_table || has_written();
}

/* A quick test. If it is true, the list of all_guards() can still be empty. */
static bool
may_have_guards(void)
{
	return (lock_local_count() > 0 || this_transaction()->remembered != NIL) &&
		member_may(NEED_MEMBERSHIP);
}

/* A lock has no token until it is granted. lock_guard_fence_failed() explains the last test. */
static bool
is_guard(const LocalLock *lock)
{
	return lock->token != 0 && lock->name.type != LK_KEY_ROW && !lock->has_failed_fence;
}

/* Those in the session's table. Of a lost grant and a newer one, only the newer one counts. */
static List *
local_guards(void)
{
	List	   *guards = NIL;

	foreach_local_lock(lock)
		if (is_guard(lock) && !lock_lost_has_newer_grant(lock))
			guards = lappend(guards, lock);
	return guards;
}

/* A list of LocalLocks. */
static List *
all_guards(void)
{
	List	   *guards = local_guards();

	foreach_ptr(RememberedLock, guard, this_transaction()->remembered)
	{
		if (is_guard(&guard->lock))
			guards = lappend(guards, &guard->lock);
	}
	return guards;
}

static LockKey
key_of(const LocalLock *lock)
{
	return (LockKey) {.type = lock->name.type,.len = lock->name.len,.data = lock->name.key};
}

/* Makes the lock a guard until the transaction ends, even if the session forgets the lock. */
static RememberedLock *
remember_lock(const LocalLock *lock)
{
	MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);
	TransactionLocks *locks = this_transaction();
	RememberedLock *guard = palloc0_object(RememberedLock);

	guard->lock = *lock;
	guard->lock.name.key = memcpy(palloc(lock->name.len), lock->name.key, lock->name.len);

	/* A new grant of this lock is still an error, but its revocation alone gets no warning. */
	guard->lock.has_warned = true;
	locks->remembered = lappend(locks->remembered, guard);
	MemoryContextSwitchTo(old);
	return guard;
}

/*
 * The session is about to forget the lock, so a transaction that has worked under it remembers it.
 * A transaction that has done nothing yet may give up a lost lock, and acquire it again.
 */
void
lock_guard_keep(const LocalLock *lock)
{
	if (lock->name.type != LK_KEY_ROW && (lock->xact_holds > 0 || has_begun_work()))
		(void) remember_lock(lock);
}

/* The transaction has acquired a lock under a lease, which the session's lock table never has. */
void
lock_guard_keep_of_lease(const LockKey *key, uint8 mode, uint64 token, const pg_uuid_t *lease)
{
	const LocalLock lock = {
		.name = {key->type, mode == LK_EXCLUSIVE, key->len, key->data},
		.token = token,.index = token,.log_number = node_log_number()
	};
	RememberedLock *guard = remember_lock(&lock);

	guard->is_of_lease = true;
	guard->lease = *lease;
}

/*
 * The program has released a lock that it still held, so the transaction need not remember it. To
 * commit after such an unlock is the program's own choice, as on one server.
 */
void
lock_guard_released(const LockKey *key, uint64 token)
{
	TransactionLocks *locks = this_transaction();

	for (int i = list_length(locks->remembered) - 1; i >= 0; i--)
	{
		RememberedLock *guard = list_nth(locks->remembered, i);
		const LockName *name = &guard->lock.name;

		if (guard->lock.token != token || name->type != key->type || name->len != key->len ||
			memcmp(name->key, key->data, key->len) != 0)
			continue;
		locks->remembered = list_delete_nth_cell(locks->remembered, i);
		pfree(unconstify(char *, name->key));
		pfree(guard);
		return;
	}
}

/* Closing a lease releases the locks that it still holds. Those that it has lost stay guards. */
void
lock_guard_before_lease_close(const pg_uuid_t *lease)
{
	TransactionLocks *locks = this_transaction();

	foreach_ptr(const RememberedLock, guard, locks->remembered)
	{
		if (guard->is_of_lease && memcmp(&guard->lease, lease, sizeof(*lease)) == 0 &&
			lock_is_held(&guard->lock))
			locks->remembered = foreach_delete_current(locks->remembered, guard);
	}
}

/*
 * Remembers the lost locks among those that are about to be released. Unlike a single unlock, these
 * releases do not report a loss, so we ask the lock tables first. A transaction that has written
 * waits for those tables to be current; if that takes too long, it remembers all the locks.
 */
void
lock_guard_before_unlock_all(uint32 key_types)
{
	List	   *guards = NIL;
	bool		may_lag;

	if (!may_have_guards() || !has_begun_work())
		return;
	guards = local_guards();
	may_lag = has_written() && !lock_catch_up(node_monotonic_us() + UNLOCK_ALL_WAIT_US);
	foreach_ptr(const LocalLock, lock, guards)
	{
		/* If lock_watch.c watches the lock, its expiry would have ended the session. */
		if ((key_types & (1U << lock->name.type)) != 0 &&
			((may_lag && !lock->is_watched) || !lock_is_held(lock)))
			(void) remember_lock(lock);
	}
	list_free(guards);
}

/*
 * A program that calls check_fence() knows which of its writes need the lock. Once that call has
 * failed, the lock is no guard of later transactions, so they may write without unlocking first.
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

/* The list is about to be freed with TopTransactionContext. */
void
lock_guard_transaction_end(void)
{
	this_transaction()->remembered = NIL;
}

/* ---------- the check of one guard ---------- */

/* A guard's key: an exclusive lock conflicts with any grant, a shared one with an exclusive one. */
static uint64
fence_key_of(const LocalLock *lock)
{
	return lk_fence_key(lock->name.type, lock->name.key, lock->name.len, lock->name.exclusive);
}

/*
 * Has the transaction called check_fence() for this lock? That function gives the KeyOrigin of its
 * key a number in `relid`, whereas lock_guard_before_seal() leaves it 0.
 */
static bool
has_called_check_fence(const LocalLock *lock)
{
	const KeyOrigin *origin = writeset_origin_of(fence_key_of(lock));

	return origin != NULL && origin->kind == KEY_FENCE && origin->relid != 0;
}

static const char *
unlock_function(const LockName *name)
{
	if (name->type == LK_KEY_ELECTION)
		return "quorum.election_resign";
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
 * Raises 40001 for a lock of the transaction, since a retry acquires that lock again. Any other
 * lock needs more than a retry, and gets Q0001. So does a lock that check_fence() was called for.
 */
[[noreturn]] static void
report_lost(const LocalLock *lock)
{
	const LockKey key = key_of(lock);
	const char *shown = lock_show_key(&key);
	const int64 token = lock_show_token(lock->token);
	const bool	is_checked = has_called_check_fence(lock);
	const bool	retry_helps = lock->xact_holds > 0 && lock->session_holds == 0 && !is_checked;

	/* The argument may be a RememberedLock, but the session has to know of the loss for longer. */
	LocalLock  *original = lock_local_by_token(key.type, key.data, key.len, lock->token);

	lock_watch_note_loss(key.type);
	if (original != NULL)
		original->is_loss_reported = true;
	if (is_checked)
		lock_guard_fence_failed(&key, lock->token);
	ereport(ERROR,
			(retry_helps ? conflict_errcode() : errcode(ERRCODE_QUORUM_STALE_TOKEN),
			 errmsg("cannot write under lock \"%s\", which was lost", shown),
			 errdetail("The lock was held with token " INT64_FORMAT
					   ", and another holder may have used it since.", token),
			 errhint_recovery(lock)));
}

/*
 * The session has lost the lock, and we cannot tell whether its program has recovered from that
 * (lock_lost.c has the cases). Only an owner that holds the lock now counts. If any later grant
 * did, a program that has recovered could never write again.
 */
static uint64
check_no_other_holder(const LocalLock *lock)
{
	uint64		index;

	/* Wait until the session's own grants are applied, or they would count as another owner's. */
	lock_settle();
	index = node_applied_index();
	if (lock_has_other_holder(lock))
		report_lost(lock);
	return index;
}

/*
 * This server has left its cluster since the grant (node/former_log.c), so the lock's index means
 * nothing now. If it has joined the same cluster again, the tokens have gone on rising, and a
 * higher one shows a later grant.
 */
static uint64
check_lock_from_before_leaving(const LocalLock *lock)
{
	const LockName *name = &lock->name;
	const uint64 index = node_applied_index();

	if (lock_standing_of(name->type, name->key, name->len, lock->token).newest > lock->token)
		report_lost(lock);
	return index;
}

/*
 * Raises the error if a revoked lock has been granted again, and otherwise warns. If the lock
 * tables no longer have our grant, we cannot rule out a later one.
 */
static void
check_revoked_lock(LocalLock *lock)
{
	const LockKey key = key_of(lock);
	const LockStanding standing = lock_standing_of(key.type, key.data, key.len, lock->token);
	const uint64 newest = lock->name.exclusive ? standing.newest : standing.newest_exclusive;

	if (!standing.found || newest > lock->token)
		report_lost(lock);
	lock_watch_note_loss(key.type);
	if (!lock->has_warned)
		ereport(WARNING,
				(errmsg("lock \"%s\" was taken away from this session", lock_show_key(&key)),
				 errdetail("Changes can be committed only until the lock is granted again.")));
	lock->has_warned = true;
}

/*
 * Step 1 of the check. Returns a log index up to which the lock has had no conflicting grant, or
 * raises the error of report_lost(). Each case reads the index before the lock tables, so that they
 * show at least that much.
 */
static uint64
check_guard(LocalLock *lock)
{
	uint64		index;

	Assert(lock->token != 0);
	Assert(lock->name.type != LK_KEY_ROW);
	if (lock_lost_may_be_recovered(lock))
		return check_no_other_holder(lock);
	if (lock->log_number != node_log_number())
		return check_lock_from_before_leaving(lock);

	/*
	 * The session may have got the same lock in the other mode later. Certification cannot tell
	 * that grant from another owner's, so our index must include it.
	 */
	lock_wait_applied(lock->other_mode_index, quorum_commit_timeout_ms);
	index = Max(node_applied_index(), lock->index);
	if (!lock_is_held(lock))
		check_revoked_lock(lock);
	return index;
}

/* Checks those guards that are not held any more. Returns whether there were any. */
static bool
check_revoked_guards(void)
{
	List	   *guards = all_guards();
	bool		found = false;

	foreach_ptr(LocalLock, guard, guards)
	{
		if (lock_is_held(guard))
			continue;
		(void) check_guard(guard);
		found = true;
	}
	list_free(guards);
	return found;
}

/* ---------- statements ---------- */

static bool
is_users_table(const RangeTblEntry *rte)
{
	return rte->rtekind == RTE_RELATION && rte->relid >= FirstNormalObjectId &&
		get_rel_persistence(rte->relid) != RELPERSISTENCE_TEMP &&
		!tables_is_own(rte->relid);
}

static bool
writes_users_table(const PlannedStmt *stmt)
{
	foreach_int(result, stmt->resultRelations)
	{
		if (is_users_table(rt_fetch(result, stmt->rtable)))
			return true;
	}
	return false;
}

/*
 * Fails a statement that writes a user's table under a lock that another owner has got. This only
 * spares the client work that cannot commit; the check at COMMIT does not depend on it.
 */
static void
check_before_write(const PlannedStmt *stmt)
{
	/* Up to this index the session had lost no lock. That saves looking at each statement. */
	static uint64 no_loss_until = 0;
	const uint64 applied = node_applied_index();

	if (pg_atomic_read_u64(&lock_shared->loss_index) <= no_loss_until || !writes_users_table(stmt))
		return;

	/*
	 * In two cases the result can change without a further loss. A revoked lock may be granted to
	 * another owner, and a lost grant is a guard again when the session releases its newer one.
	 */
	if (!check_revoked_guards() && !lock_lost_awaits_unlock())
		no_loss_until = applied;
}

void
lock_guard_before_query(const PlannedStmt *stmt)
{
	TransactionLocks *locks = this_transaction();

	if (!may_have_guards())
		return;
	check_before_write(stmt);
	foreach_ptr(RangeTblEntry, entry, stmt->rtable)
		locks->has_used_table = locks->has_used_table || is_users_table(entry);
}

/*
 * The cluster cannot refuse the decision of a prepared transaction. But the session that has lost
 * its lock can be kept from making it, and the transaction then stays prepared.
 */
void
lock_guard_before_commit_prepared(const char *gid)
{
	const int64 timeout_us = quorum_commit_timeout_ms * INT64CONST(1000);

	if (!may_have_guards() || prepared_row_find(gid) == NULL)
		return;
	if (!lock_catch_up(timeout_us == 0 ? 0 : node_monotonic_us() + timeout_us))
		node_report_no_quorum("", "Whether the session still has its locks could not be "
							  "determined in time.");
	(void) check_revoked_guards();
}

/* ---------- COMMIT and PREPARE TRANSACTION ---------- */

void
lock_guard_note_local_lock(void)
{
	has_used_local_lock = true;
}

/*
 * On the one writer, pg_advisory_lock() takes PostgreSQL's own lock, which the next writer may
 * grant again. Certification refuses a former writer's replicated changes anyway. Other changes
 * wait until this member is sure to be the writer still; if it is not, the session ends.
 */
static void
confirm_writer_for_local_locks(void)
{
	if (has_used_local_lock && writer_is_single() && unreplicated_has_change() &&
		(held_locks_advisory(true) != NIL || held_locks_advisory(false) != NIL))
		writer_await_lease();
}

/* The monotonic time before which the lock cannot expire, even if no lease is renewed. */
static int64
safe_until_us(const LocalLock *lock)
{
	const int64 now_us = node_monotonic_us();
	const int64 lease_ends_us = now_us + lock_safe_us();

	return lock->held_until_us == 0 ? lease_ends_us : Min(lease_ends_us, lock->held_until_us);
}

/*
 * A transaction that has changed only local or asynchronous tables has no log entry, so step 2
 * needs an entry with just the keys of its guards. Returns true if COMMIT depends on that entry.
 *
 * Such tables should stay writable without a majority. So while no guard can have expired, we only
 * note how long that lasts. src/xact/commit.c then asks the cluster if it can, which also catches
 * quorum.break_lock(), and otherwise commits within that time.
 */
bool
lock_guard_before_commit(void)
{
	List	   *guards;
	int64		until_us = PG_INT64_MAX;

	if (writeset_has_records())
		return false;
	confirm_writer_for_local_locks();
	if (!may_have_guards() || !unreplicated_has_change())
		return false;
	guards = all_guards();
	foreach_ptr(LocalLock, guard, guards)
	{
		/* We look at the time before the tables, so that they show any loss up to that time. */
		const int64 guard_until_us = safe_until_us(guard);

		until_us = Min(until_us, guard_until_us);
		(void) check_guard(guard);
	}

	/* A transaction that is prepared on this server alone can have no entry. */
	if (guards == NIL || xact.prepare.gid != NULL)
		return false;

	/* That time does not hold for a remembered lock, which is lost or has a lease of its own. */
	if (this_transaction()->remembered != NIL || until_us <= node_monotonic_us())
		return true;
	unreplicated_safe_until_us = until_us;
	return false;
}

/* Step 2 of the check, just before the write set is closed and proposed. */
void
lock_guard_before_seal(void)
{
	uint32		origin = 0;

	if (!may_have_guards() || (!writeset_has_records() && !unreplicated_has_change()))
		return;
	foreach_ptr(LocalLock, lock, all_guards())
	{
		const uint64 index = check_guard(lock);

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
	if (answer->verdict != NODE_REFUSED || !may_have_guards())
		return;
	foreach_ptr(const LocalLock, lock, all_guards())
	{
		const LockKey key = key_of(lock);

		if (fence_key_of(lock) != answer->conflict_key)
			continue;

		/* The abort then waits for that grant, so that the session's next calls know of the loss. */
		xact.loss.index = answer->conflict_index;
		if (!has_called_check_fence(lock))
			report_lost(lock);

		/* lock_fence_check_refused() raises the error. */
		lock_guard_fence_failed(&key, lock->token);
	}
}
