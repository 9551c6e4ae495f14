/*-------------------------------------------------------------------------
 *
 * lock_sql.h
 *		Declarations shared by the backend side of the lock service.
 *
 *	lock_sql.c		functions that acquire and release
 *	lock_session.c	this session's locks, from the request to the release; the
 *					ends of transactions and sessions
 *	lock_pg.c		pg_advisory_lock() and its family
 *	lock_rows.c		row locks
 *	lock_deadlock.c	cycles that PostgreSQL's locks are part of
 *	lock_local.c	the counts behind them
 *	lock_lease.c	leases and what is held under them; break_lock
 *	lock_args.c		arguments and errors
 *	lock_views.c	quorum.locks and the like
 *	lock_election.c	elections
 *	lock_holds.c	counts above one, for other sessions to see
 *	lock_fence.c	check_fence
 *	lock_fence_table.c	fence_table's trigger
 *	lock_fence_children.c	children and new partitions of a fenced table
 *	lock_statement.c	statements as entries of their own
 *	lock_tables.c, lock_apply.c		the tables, and the apply worker's part
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOCK_SQL_H
#define PGQ_LOCK_SQL_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "datatype/timestamp.h"
#include "fmgr.h"
#include "nodes/nodes.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"
#include "nodes/plannodes.h"
#include "utils/uuid.h"

#include "features/lock/lock.h"
#include "features/lock/lock_local.h"

#define HOW_TRY		0x1			/* in lock_sql.c, second argument: how long to wait */
#define HOW_SHARED	0x2
#define HOW_XACT	0x4

#define ERRCODE_QUORUM_STALE_TOKEN MAKE_SQLSTATE('Q','0','0','0','1')

/* ---------- lock_token.c ---------- */

extern uint64 lock_token_base(void);
extern int64 lock_show_token(uint64 token);

/* ---------- lock_args.c ---------- */

/* A key that was given: the bytes are the caller's for the call. */
typedef struct LockKey
{
	uint8		type;
	uint16		len;
	const char *data;
	char		number[8];
	const text *value;			/* what a candidate publishes with its grant, or NULL */
} LockKey;

extern void lock_require_cluster(void);
extern void lock_get_key(FunctionCallInfo fcinfo, int argno, uint8 type, LockKey *key);
[[noreturn]] extern void lock_refuse_null(const char *what);
extern void lock_text_key(text *given, uint8 type, LockKey *key);
extern int64 lock_get_time(FunctionCallInfo fcinfo, int argno, const char *what);
extern int64 lock_get_wait(FunctionCallInfo fcinfo, int argno);
extern uint64 lock_get_token(FunctionCallInfo fcinfo, int argno);
extern pg_uuid_t *lock_get_lease(FunctionCallInfo fcinfo, int argno);
extern char *lock_show_key(const LockKey *key); /* for messages */

/* Everything but LOCK_GRANTED, TAKEN, TIMED_OUT and NOT_HELD is an error. */
extern void lock_check_result(const LockAnswer *answer);

/* Wait until the entry is applied here. Raises 55000 after timeout_ms (0 for none), or if this member stops. */
extern void lock_wait_applied(uint64 index, int64 timeout_ms);

/*
 * The same after other requests than grants, until quorum.commit_timeout. The entry is
 * committed, so any error meanwhile is reported as 40003.
 */
extern void lock_wait_effect(uint64 index);

extern int	quorum_lock_max_hold_ms;
extern int	quorum_lock_delay_ms;
extern int	quorum_max_lease_time_s;
extern void lock_pg_define_setting(void);
extern void lock_pg_object_access(ObjectAccessType access, Oid class_id, Oid object_id);

/* ---------- lock_deadlock.c ---------- */

/*
 * While this session waits for a lock; throws if it must give up. True: it is to go on without the
 * lock, which is optional (lock_rows.c).
 */
extern bool lock_check_deadlock(bool is_optional, int64 waited_us);

/* ---------- lock_session.c ---------- */

/*
 * Acquire for this session. False: not within wait_us (-1: no bound). All keys
 * or none; tokens: one per key.
 */
extern bool lock_acquire(const LockKey *keys, int nkeys, uint8 mode, LockScope scope,
						 int64 wait_us, uint64 *tokens);

/*
 * For the transaction, the first `wanted` keys that no session holds, at once; none of them is held here, and there
 * are LK_MAX_FREE at most. Returns how many were looked at; taken: of these, which it got.
 */
extern int	lock_acquire_free(const LockKey *keys, int nkeys, int wanted, uint8 mode, bool *taken);

/* The entry of the session's table that is not set aside, or NULL. */
extern LocalLock *lock_local_of(const LockKey *key, uint8 mode);

/* Remove one hold. Warns and returns false if not held. Token 0 matches any. */
extern bool lock_unlock(const LockKey *key, uint8 mode, uint64 token);

/* What the session holds, of these types of key. */
#define LOCKS_PG_ADVISORY	(1u << LK_KEY_PG_ADVISORY)
#define LOCKS_ALL			(~0u)
extern void lock_unlock_all(uint32 key_types);

/* Waits until this server's lease is certainly valid; false on timeout. */
extern bool lock_wait_safe(int64 patience_us);

/* The answer to a request, with lock_timeout and a bound where there is no quorum. */
extern LockResult lock_request_with_timeout(LkRecord *rec, const LkItem *items, const text *value,
											int64 wait_us, LockAnswer *answer);

/* It cannot have expired so far. So the tables, if read afterwards, show any revocation but a break. */
extern bool lock_is_safe(const LocalLock *lock);

/* True when the tables still have this session's grant, or cannot know of it yet. */
extern bool lock_is_held(const LocalLock *lock);

/*
 * A session was notified of a grant or release at that entry. lock_settle()
 * waits, for a moment, until the newest of them is applied here: after it the
 * tables show everything reported to local sessions so far.
 */
extern void lock_settles_at(uint64 index);
extern void lock_settle(void);

/* ---------- lock_lag.c ---------- */

/* One call's requests for a lock. There are several if it has to give a grant back. */
typedef struct LockAttempt
{
	int64		wait_us;		/* for the next request, as in lock_request() */
	int64		deadline_us;
	uint64		needed_index;	/* to be applied before the next request */
	int			grants;
} LockAttempt;

extern LockAttempt lock_attempt_begin(int64 wait_us);

/* Before each request: waits while this member lags. False: the time to wait is over. */
extern bool lock_attempt_may_ask(LockAttempt *attempt);

/* After a grant: waits briefly until `index` is applied. False: the caller gives the grant back. */
extern bool lock_attempt_keeps_grant(LockAttempt *attempt, uint64 index);

/* Waits until all that is committed now is applied here. False: the deadline (0: none) has passed. */
extern bool lock_catch_up(int64 deadline_us);

/* ---------- lock_watch.c ---------- */

/*
 * The session has been granted one of PostgreSQL's advisory locks, and is to end before that can be
 * revoked. May wait and throw. False: it is revoked already.
 */
extern bool lock_watch_begin(LocalLock *lock);
extern void lock_watch_end(LocalLock *lock);

/* The session has found a lock revoked. If that is one of PostgreSQL's, the session ends. */
extern void lock_watch_note_loss(uint8 key_type);

/* ---------- lock_lost.c ---------- */

/* The session is about to forget this revoked grant. Its session-level holds stay. */
extern void lock_lost_set_aside(const LocalLock *lock);

/* The session has got a new grant, in either scope. That does not rescue earlier work. */
extern void lock_lost_granted(const LockKey *key, uint8 mode);

/* A call that acquires the lock for the session has succeeded. */
extern void lock_lost_acquired(const LockKey *key, uint8 mode);

/* Removes one hold that is set aside, if there is one. Token 0 matches any. */
extern void lock_lost_unlock(const LockKey *key, uint8 mode, uint64 token);

/* True for holds that are set aside while the session has a newer grant, which guards instead. */
extern bool lock_lost_has_newer_grant(const LocalLock *lock);

/* True for holds that count only while lock_has_other_holder(). */
extern bool lock_lost_may_be_recovered(const LocalLock *lock);

/* Do the tables show another owner that holds the lock in a conflicting mode? */
extern bool lock_has_other_holder(const LocalLock *lock);

/* Has the session asked again for a lost lock that its program has yet to unlock? */
extern bool lock_lost_awaits_unlock(void);

/* Is this entry of the session's table to be reported as lost? */
extern bool lock_is_lost(const LocalLock *lock);

/* ---------- lock_guard.c ---------- */

/* The session is about to forget the lock. If the transaction has relied on it, it stays a guard. */
extern void lock_guard_keep(const LocalLock *lock);
extern void lock_guard_keep_of_lease(const LockKey *key, uint8 mode, uint64 token, const pg_uuid_t *lease);

/* Undoes one of those: the lock was held until the session released it. */
extern void lock_guard_released(const LockKey *key, uint64 token);
extern void lock_guard_before_lease_close(const pg_uuid_t *lease);
extern void lock_guard_before_unlock_all(uint32 key_types);

/* check_fence() is about to report that this token is stale. */
extern void lock_guard_fence_failed(const LockKey *key, uint64 token);

/* With one writer, the session has got an advisory lock of this server alone. */
extern void lock_guard_note_local_lock(void);

extern void lock_guard_before_query(const PlannedStmt *stmt);
extern void lock_guard_before_commit_prepared(const char *gid);
extern bool lock_guard_before_commit(void);
extern void lock_guard_before_seal(void);
extern void lock_guard_check_refused(const NodeAnswer *answer);
extern void lock_guard_transaction_end(void);

/* ---------- lock_snapshot.c ---------- */

extern void lock_snapshot_after_grant(const LockKey *key, uint8 mode, uint64 token);

/* These raise 40001 if the snapshot lacks what an earlier holder has written. */
extern void lock_snapshot_check_fence(const LockKey *key, bool exclusive, uint64 token);
extern void lock_snapshot_before_query(const PlannedStmt *stmt);
extern void lock_snapshot_before_copy(const CopyStmt *stmt);

/* ---------- lock_request.c ---------- */

/* Has the client closed its connection? The session then ends at the next CHECK_FOR_INTERRUPTS(). */
extern bool lock_client_is_gone(void);

/* ---------- lock_lease.c ---------- */

extern bool lock_acquire_for_lease(const LockKey *keys, int nkeys, uint8 mode, const pg_uuid_t *lease,
								   int64 wait_us, uint64 *tokens);
extern bool lock_release_token(const LockKey *key, uint64 token);

/*
 * Wait until a token's entry is applied here. Returns false if it is beyond
 * the cluster's log. Raises an error if we cannot tell, since a lagging member
 * must not reject a valid token.
 */
extern bool lock_wait_for_token(uint64 token);

/* ---------- lock_fence_table.c ---------- */

/* The tokens in the rows of this table count as seen by the fences of its ancestors. */
extern void lock_fence_see_rows(Oid relid);

/* On this server alone. The memory tables stay, as ordinary ones. */
extern void lock_fence_drop_all(void);

/* ---------- lock_fence_children.c ---------- */

/* The OIDs of those of its ancestors that have a fence of their own. */
extern List *lock_fenced_ancestors(Oid relid);

extern void lock_fence_object_access(ObjectAccessType access, Oid class_id, Oid object_id);
extern void lock_fence_after_utility(Node *stmt, bool failed);
extern void lock_fence_transaction_end(void);

/* ---------- lock_election.c, for the apply worker ---------- */

/*
 * Notify listeners on the election's channel that it has a leader, with this
 * token, or (0) has lost it. Inside a transaction.
 */
extern void election_notify(Datum name, uint64 token);

/* In the apply worker: stores the value of the leader with this token, and notifies. */
extern void election_publish(Datum name, uint64 token, text *value);

/* ---------- lock_holds.c ---------- */

extern void lock_holds_set(const LocalLock *lock, int64 count);
extern int64 lock_holds_get(uint8 type, const char *key, Size len, uint64 token);

#endif							/* PGQ_LOCK_SQL_H */
