/*-------------------------------------------------------------------------
 *
 * lock_session.c
 *		Acquiring and releasing this session's locks.
 *
 * The rules are those of pg_advisory_lock(). Locks are reentrant.
 * Session-level locks survive commit and abort; transaction-level locks are
 * released at end of transaction or on rollback to an earlier savepoint.
 *
 * The release is allocated before the request (LocalLock.drop), so that it
 * cannot fail, even during abort. At end of transaction we post it once the
 * commit is visible, and wait briefly with interrupts held, so that a client
 * that hears of the commit finds the lock free. We do not wait for it to be
 * applied here, which our own locks could prevent.
 *
 * A grant can be revoked without the session noticing, so we check the lock
 * table before relying on one. If the grant is not applied here yet, neither
 * is any revocation, which would come later in the log.
 *
 * A new holder must see everything that the previous holder wrote. That
 * requires applying the earlier entries that change rows, but not the grant
 * itself or other lock entries. quorum.locks waits for those separately
 * (lock_settle).
 *
 * The Raft worker releases the locks of sessions that have exited (lock.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "nodes/parsenodes.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "features/lock/lock.h"
#include "features/lock/lock_internal.h"
#include "features/lock/sql/lock_sql.h"
#include "features/lock/lock_tables.h"
#include "node/node.h"

/* At end of transaction, how long to wait for each release. */
#define RELEASE_WAIT_US		INT64CONST(1000000)

/* quorum.locks waits this long for the entries reported to local sessions. */
#define SETTLE_US			INT64CONST(2000000)

/*
 * A server's first lock starts its lease, and the first renewal confirms it
 * shortly after. Wait this long before reporting the lease as unsafe.
 */
#define SAFE_WAIT_US		INT64CONST(500000)

/* How long to wait for a leader if no other timeout applies. */
#define NO_QUORUM_MS		10000

/*
 * Backpressure: how far the tables may lag behind a grant before the session
 * waits. Otherwise locks could be granted faster than their entries are
 * applied, and commits would queue behind thousands of them.
 */
#define GRANT_LAG_MAX		64

/* ---------- what the tables say ---------- */

bool
lock_is_held(const LocalLock *lock)
{
	if (lock->log_number != node_log_number())
		return false;
	return node_applied_index() < lock->index ||
		tuple_exists(lock_scan_grant(AccessShareLock, lock->name.type, lock->name.key,
									 lock->name.len, lock->token));
}

/* ---------- requests ---------- */

void
lock_arm_timeout(bool on)
{
	if (LockTimeout <= 0)
		return;
	if (on)
		enable_timeout_after(LOCK_TIMEOUT, LockTimeout);
	else
		disable_timeout(LOCK_TIMEOUT, true);
}

LockResult
lock_request_with_timeout(LkRecord *rec, const LkItem *items, const text *value, int64 wait_us,
						  LockAnswer *answer)
{
	int			saved = quorum_commit_timeout_ms;

	node_require(NEED_LOCK);
	rec->op = LK_OP_GRANT;
	rec->value = value != NULL ? VARDATA_ANY(value) : NULL;
	rec->value_len = value != NULL ? (uint16) VARSIZE_ANY_EXHDR(value) : 0;
	rec->max_hold_ms = (uint32) quorum_lock_max_hold_ms;
	rec->delay_ms = (uint32) Min(quorum_lock_delay_ms, (int64) quorum_max_lease_time_s * 1000);

	if (saved == 0 && wait_us < 0)
		quorum_commit_timeout_ms = NO_QUORUM_MS;
	lock_arm_timeout(wait_us != 0);
	PG_TRY();
	{
		(void) lock_request(rec, items, wait_us, answer);
	}
	PG_FINALLY();
	{
		lock_arm_timeout(false);
		quorum_commit_timeout_ms = saved;
	}
	PG_END_TRY();
	return answer->result;
}

static LockName
name_of(const LockKey *key, uint8 mode)
{
	return (LockName) {key->type, mode == LK_EXCLUSIVE, key->len, key->data};
}

LocalLock *
lock_local_of(const LockKey *key, uint8 mode)
{
	const LockName name = name_of(key, mode);

	return lock_local_find(&name);
}

/* What is given back has no other use for its entry. */
static void
post_release(LocalLock *lock, bool want_wait)
{
	dsa_pointer drop = lock->drop;
	uint64		token = lock->token;

	lock_holds_set(lock, 0);
	lock_local_forget(lock);
	if (DsaPointerIsValid(drop))
		lock_drop_post(drop, token, want_wait);
}

static void
forget_lost(LocalLock *lock)
{
	dsa_pointer drop = lock->drop;

	lock_guard_keep(lock);
	lock_lost_set_aside(lock);
	lock_holds_set(lock, 0);
	lock_local_forget(lock);
	if (DsaPointerIsValid(drop))
		lock_drop_cancel(drop);
}

static void
warn_revoked(const LockKey *key, uint64 token)
{
	lock_watch_note_loss(key->type);
	ereport(WARNING,
			(errcode(ERRCODE_WARNING),
			 errmsg("lock \"%s\" was taken away from this session", lock_show_key(key)),
			 errdetail("Token " INT64_FORMAT " is not valid any more.", lock_show_token(token))));
}

/*
 * Find a lock that this session still holds, as far as this member knows. If
 * it was revoked, set its holds aside with a warning and return NULL.
 */
static LocalLock *
find_held(const LockKey *key, uint8 mode)
{
	LocalLock  *lock = lock_local_of(key, mode);

	if (lock == NULL || lock->token == 0)
		return NULL;
	if (lock_is_held(lock))
		return lock;
	warn_revoked(key, lock->token);
	forget_lost(lock);
	return NULL;
}

static void
lock_session_note(const LockName *name, uint64 token, LockScope scope)
{
	LocalLock  *lock = lock_local_note(name, token, scope);
	int64		count = lock->session_holds + lock->xact_holds;

	if (count > 1)
		lock_holds_set(lock, count);
}

bool
lock_wait_safe(int64 patience_us)
{
	int64		deadline_us = node_monotonic_us() + patience_us;

	while (lock_safe_us() <= 0)
	{
		if (node_monotonic_us() >= deadline_us)
			return false;
		node_pause(1L);
	}
	return true;
}

/* Do not rely on a lock if the server lease may have expired. */
static void
check_safe(const LockKey *key)
{
	if (!lock_wait_safe(SAFE_WAIT_US))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("lock \"%s\" may be lost", lock_show_key(key)),
				 errdetail("This server has not been able to renew its lease in time."),
				 errhint("Retry when quorum.status shows has_quorum.")));
}

/* Keys of one request that this session does not hold yet, each once. */
typedef struct Wanted
{
	int			count;
	int		   *at;				/* places in the caller's keys */
	LkItem	   *items;
	dsa_pointer *drops;
} Wanted;

static void
lock_session_want(Wanted *wanted, const LockKey *key, int at, uint8 mode)
{
	LockName	name = name_of(key, mode);

	lock_local_reserve(&name);
	wanted->items[wanted->count] =
		(LkItem) {.key_type = key->type,.mode = mode,.len = key->len,.key = key->data};
	wanted->at[wanted->count] = at;
	wanted->drops[wanted->count] = lock_drop_prepare(key->type, key->data, key->len);
	wanted->count++;
}

/* Gives up the keys, but for those of `kept`: a bit for each, as in LockAnswer.granted. */
static void
lock_session_unwant(Wanted *wanted, const LockKey *keys, uint8 mode, uint64 kept)
{
	const int	count = wanted->count;

	wanted->count = 0;
	for (int i = 0; i < count; i++, kept >>= 1)
	{
		LocalLock  *lock;

		if ((kept & 1) != 0)
		{
			wanted->at[wanted->count] = wanted->at[i];
			wanted->drops[wanted->count++] = wanted->drops[i];
			continue;
		}
		lock_drop_cancel(wanted->drops[i]);
		lock = lock_local_of(&keys[wanted->at[i]], mode);
		if (lock != NULL && lock->token == 0)
			lock_local_forget(lock);
	}
}

static bool
is_wanted(const Wanted *wanted, const LockKey *keys, const LockKey *key)
{
	for (int i = 0; i < wanted->count; i++)
	{
		const LockKey *other = &keys[wanted->at[i]];

		if (other->len == key->len && memcmp(other->data, key->data, key->len) == 0)
			return true;
	}
	return false;
}

/*
 * The leader counts from the grant. That is later than our request, and after a
 * long wait its timestamp gives a better bound.
 */
static int64
end_of_hold(const LockAnswer *answer, uint32 max_hold_ms, int64 requested_us)
{
	int64		now_us;
	int64		age_us;

	if (max_hold_ms == 0)
		return 0;
	now_us = node_monotonic_us();
	age_us = GetCurrentTimestamp() - answer->timestamp_us + quorum_max_clock_offset_ms * INT64CONST(1000);
	return (age_us < 0 ? requested_us : Max(requested_us, now_us - age_us)) + max_hold_ms * INT64CONST(1000);
}

/* Record all granted keys before anything can fail. */
static void
note_granted(Wanted *wanted, const LockKey *keys, uint8 mode, LockScope scope,
			 const LockAnswer *answer, int64 held_until_us)
{
	for (int i = 0; i < wanted->count; i++)
	{
		const LockKey *key = &keys[wanted->at[i]];
		LockName	name = name_of(key, mode);
		LocalLock  *lock = lock_local_find(&name);

		lock->drop = wanted->drops[i];
		lock->index = answer->index;
		lock->log_number = node_log_number();
		lock->held_until_us = held_until_us;
		lock_session_note(&name, answer->token, scope);
		name.exclusive = !name.exclusive;
		if ((lock = lock_local_find(&name)) != NULL)
			lock->other_mode_index = answer->index;
	}
}

static void
give_back(const Wanted *wanted, const LockKey *keys, uint8 mode)
{
	for (int i = 0; i < wanted->count; i++)
	{
		LocalLock  *lock = lock_local_of(&keys[wanted->at[i]], mode);

		if (lock != NULL)
			post_release(lock, false);
	}
}

/*
 * Waits until the previous holder's writes are visible. If they are late, or the wait fails, the
 * locks are given back.
 */
static bool
await_rows(const Wanted *wanted, const LockKey *keys, uint8 mode, const LockAnswer *answer, LockAttempt *attempt)
{
	const uint64 backlog_index = answer->index > GRANT_LAG_MAX ? answer->index - GRANT_LAG_MAX : 0;
	volatile bool is_kept = false;

	lock_settles_at(answer->index);
	PG_TRY();
	{
		is_kept = lock_attempt_keeps_grant(attempt, Max(answer->rows_index, backlog_index));
		for (int i = 0; is_kept && i < wanted->count; i++)
		{
			const LockKey *key = &keys[wanted->at[i]];

			lock_snapshot_after_grant(key, mode, answer->token);
			if (key->type == LK_KEY_PG_ADVISORY)
				is_kept = lock_watch_begin(lock_local_of(key, mode));
		}
	}
	PG_CATCH();
	{
		give_back(wanted, keys, mode);
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (!is_kept)
		give_back(wanted, keys, mode);
	return is_kept;
}

typedef enum RequestOutcome
{
	REQUEST_REFUSED,
	REQUEST_GRANTED,
	REQUEST_GIVEN_BACK			/* this member lags; ask again */
} RequestOutcome;

/* at_most 0: all keys, or none. */
static RequestOutcome
lock_session_request(Wanted *wanted, const LockKey *keys, uint8 mode, LockScope scope, LockAttempt *attempt, int at_most)
{
	int64		requested_us = node_monotonic_us();
	LockAnswer	answer;
	LkRecord	rec = {.nitems = (uint16) wanted->count,.wanted = (uint16) at_most};

	PG_TRY();
	{
		lock_own_owner(&rec.owner);

		/* These get a quota of their own, so that they cannot make the role's other locks fail. */
		if (lock_rows_are_optional(keys[0].type))
			rec.owner.role = ~rec.owner.role;
		if (!lock_attempt_may_ask(attempt))
			answer.result = LOCK_TIMED_OUT;
		else if (lock_request_with_timeout(&rec, wanted->items, keys[0].value, attempt->wait_us,
										   &answer) != LOCK_GRANTED)
			(keys[0].type == LK_KEY_ROW ? lock_rows_check_result : lock_check_result) (&answer);
	}
	PG_CATCH();
	{
		lock_session_unwant(wanted, keys, mode, 0);
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (answer.result != LOCK_GRANTED)
	{
		lock_session_unwant(wanted, keys, mode, 0);
		return REQUEST_REFUSED;
	}
	if (at_most > 0)
		lock_session_unwant(wanted, keys, mode, answer.granted);
	note_granted(wanted, keys, mode, scope, &answer, end_of_hold(&answer, rec.max_hold_ms, requested_us));
	return await_rows(wanted, keys, mode, &answer, attempt) ? REQUEST_GRANTED : REQUEST_GIVEN_BACK;
}

static void
want_those_not_held(Wanted *wanted, const LockKey *keys, int nkeys, uint8 mode)
{
	wanted->count = 0;
	PG_TRY();
	{
		for (int i = 0; i < nkeys; i++)
		{
			/*
			 * Check again: a loss may become visible only once the lease is
			 * confirmed.
			 */
			if (find_held(&keys[i], mode) != NULL)
				check_safe(&keys[i]);
			if (find_held(&keys[i], mode) == NULL && !is_wanted(wanted, keys, &keys[i]))
				lock_session_want(wanted, &keys[i], i, mode);
		}
	}
	PG_CATCH();
	{
		lock_session_unwant(wanted, keys, mode, 0);
		PG_RE_THROW();
	}
	PG_END_TRY();
}

/* Asks for the keys that are not held, until a grant is kept. False: the request was refused. */
static bool
request_not_held(Wanted *wanted, const LockKey *keys, int nkeys, uint8 mode, LockScope scope,
				 int64 wait_us, int at_most)
{
	LockAttempt attempt;
	RequestOutcome outcome;

	lock_require_cluster();
	(void) lock_session_register();
	lock_local_make_room(nkeys);
	wanted->at = palloc(nkeys * sizeof(int));
	wanted->items = palloc(nkeys * sizeof(LkItem));
	wanted->drops = palloc(nkeys * sizeof(dsa_pointer));

	attempt = lock_attempt_begin(wait_us);
	do
	{
		want_those_not_held(wanted, keys, nkeys, mode);
		outcome = wanted->count == 0 ? REQUEST_GRANTED :
			lock_session_request(wanted, keys, mode, scope, &attempt, at_most);
	} while (outcome == REQUEST_GIVEN_BACK);
	return outcome == REQUEST_GRANTED;
}

bool
lock_acquire(const LockKey *keys, int nkeys, uint8 mode, LockScope scope, int64 wait_us,
			 uint64 *tokens)
{
	Wanted		wanted;

	if (!request_not_held(&wanted, keys, nkeys, mode, scope, wait_us, 0))
		return false;

	for (int i = 0, next = 0; i < nkeys; i++)
	{
		LockName	name = name_of(&keys[i], mode);
		LocalLock  *lock = lock_local_find(&name);

		tokens[i] = lock->token;
		if (next < wanted.count && wanted.at[next] == i)
			next++;				/* counted when it was granted */
		else
		{
			lock_local_reserve(&name);
			lock_session_note(&name, lock->token, scope);
		}
	}
	for (int i = 0; i < wanted.count; i++)
		lock_lost_granted(&keys[wanted.at[i]], mode);
	for (int i = 0; i < nkeys && scope == LOCK_SCOPE_SESSION; i++)
		lock_lost_acquired(&keys[i], mode);
	return true;
}

int
lock_acquire_free(const LockKey *keys, int nkeys, int at_most, uint8 mode, bool *taken)
{
	Wanted		wanted;

	Assert(nkeys <= LK_MAX_FREE);
	memset(taken, 0, nkeys * sizeof(bool));
	if (!request_not_held(&wanted, keys, nkeys, mode, LOCK_SCOPE_XACT, 0, at_most))
		return nkeys;
	for (int i = 0; i < wanted.count; i++)
		taken[wanted.at[i]] = true;
	/* those after the last one were not examined */
	return wanted.count == at_most ? wanted.at[wanted.count - 1] + 1 : nkeys;
}

/* ---------- releases ---------- */

void
lock_settles_at(uint64 index)
{
	pg_atomic_uint64 *newest = &lock_shared->settles_at;
	uint64		old = pg_atomic_read_u64(newest);

	while (old < index && !pg_atomic_compare_exchange_u64(newest, &old, index))
		;
}

void
lock_settle(void)
{
	uint64		index = pg_atomic_read_u64(&lock_shared->settles_at);

	if (index > node_applied_index())
		(void) node_wait_applied(index, node_monotonic_us() + SETTLE_US);
}

/*
 * Remove one hold, releasing the lock if it was the last. Processes
 * interrupts. False: the release has found it revoked.
 */
static bool
lock_session_unhold(LocalLock *lock, bool wait)
{
	dsa_pointer drop = lock->drop;
	bool		was_revoked = false;

	Assert(lock->session_holds > 0);
	lock->session_holds--;
	if (lock->session_holds > 0 || lock->xact_holds > 0)
	{
		lock_holds_set(lock, lock->session_holds + lock->xact_holds);
		return true;
	}
	post_release(lock, wait);
	if (wait)
		lock_settles_at(lock_drop_wait(drop, node_monotonic_us() + RELEASE_WAIT_US, true, &was_revoked));
	return !was_revoked;
}

bool
lock_is_safe(const LocalLock *lock)
{
	return lock_safe_us() > 0 && (lock->held_until_us == 0 || lock->held_until_us > node_monotonic_us());
}

/* Waits briefly until the tables show whether it has been revoked. An error gives up the hold. */
static bool
await_fate(LocalLock *lock)
{
	const int64 deadline_us = node_monotonic_us() + SAFE_WAIT_US + RELEASE_WAIT_US;
	volatile bool is_known = false;

	PG_TRY();
	{
		is_known = (lock_wait_safe(SAFE_WAIT_US) && lock_is_safe(lock)) || lock_catch_up(deadline_us);
	}
	PG_CATCH();
	{
		(void) lock_session_unhold(lock, false);
		PG_RE_THROW();
	}
	PG_END_TRY();
	return is_known;
}

/* True promises that the lock has not expired. A member that lags learns of a break_lock() only by the release. */
bool
lock_unlock(const LockKey *key, uint8 mode, uint64 token)
{
	LocalLock  *lock;
	bool		is_certain;

	lock_require_cluster();
	lock = lock_local_of(key, mode);
	is_certain = lock == NULL || lock->is_watched || lock_is_safe(lock);
	lock = find_held(key, mode);
	if (lock == NULL || lock->session_holds == 0 || (token != 0 && lock->token != token))
	{
		ereport(WARNING,
				(errcode(ERRCODE_WARNING),
				 errmsg("you don't own a lock of type %s on \"%s\"", lk_mode_name(mode),
						lock_show_key(key)),
				 lock != NULL && token == 0 ?
				 errdetail("It is a transaction-level lock, and is released at the end of the transaction.") : 0));
		lock_lost_unlock(key, mode, token);
		return false;
	}
	if (!is_certain)
	{
		is_certain = await_fate(lock);
		if (find_held(key, mode) == NULL)
		{
			lock_lost_unlock(key, mode, token);
			return false;
		}
	}
	token = lock->token;
	lock_guard_keep(lock);
	if (!lock_session_unhold(lock, true))
	{
		warn_revoked(key, token);
		return false;
	}
	if (is_certain)
		lock_guard_released(key, token);
	else
		ereport(WARNING,
				(errcode(ERRCODE_WARNING),
				 errmsg("lock \"%s\" may have been taken away from this session", lock_show_key(key)),
				 errdetail("Its safe time is over, and this server has not caught up with the cluster.")));
	return is_certain;
}

/*
 * Release all locks that have no holds left. We post them all and then wait,
 * with interrupts held so that no lock is left half released. An exiting
 * process skips this; the Raft worker releases its locks.
 */
static void
release_unheld(bool wait)
{
	int64		deadline_us;
	uint64		index;
	LocalLock  *lock;
	slist_iter	iter;

	if (slist_is_empty(lock_local_releases()))
		return;					/* as at the end of almost every transaction */
	deadline_us = node_monotonic_us() + RELEASE_WAIT_US;
	wait &= !proc_exit_inprogress;
	if (wait)
		slist_foreach(iter, lock_local_releases())
		{
			lock = slist_container(LocalLock, link, iter.cur);
			lock_drop_post(lock->drop, lock->token, true);
		}
	while ((lock = lock_local_next_release()) != NULL)
	{
		dsa_pointer drop = lock->drop;

		if (!wait)
		{
			post_release(lock, false);
			continue;
		}
		lock->drop = InvalidDsaPointer;
		post_release(lock, false);	/* it is on its way */
		index = lock_drop_wait(drop, deadline_us, false, NULL);
		lock_settles_at(index);

		/*
		 * Thousands of releases take several entries; keep waiting while they
		 * progress.
		 */
		if (index != 0)
			deadline_us = node_monotonic_us() + RELEASE_WAIT_US;
	}
}

void
lock_unlock_all(uint32 key_types)
{
	lock_guard_before_unlock_all(key_types);
	lock_local_drop_session_holds(key_types);
	release_unheld(true);
}

/* ---------- the ends of transactions and sessions ---------- */

void
lock_transaction_end(bool wait)
{
	lock_local_end_level(1, false);
	release_unheld(wait);
}

/* Row locks end here: the prepared transaction holds the rows by their keys. */
void
lock_pre_prepare(void)
{
	bool		found = false;

	foreach_local_lock(lock)
		found |= lock->xact_holds > 0 && lock->name.type != LK_KEY_ROW;
	if (found)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that holds locks of the cluster"),
				 errhint("Use quorum.advisory_lock, whose locks are the session's.")));
}

void
lock_subtransaction_end(int nest_level, bool is_commit)
{
	lock_local_end_level(nest_level, is_commit);
	if (!is_commit)
		release_unheld(true);
}

void
lock_after_utility(Node *stmt)
{
	if (IsA(stmt, DiscardStmt) && castNode(DiscardStmt, stmt)->target == DISCARD_ALL &&
		lock_local_count() > 0)
		lock_unlock_all(LOCKS_ALL);
}
