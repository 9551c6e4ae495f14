/*-------------------------------------------------------------------------
 *
 * lock.h
 *		Public header of src/features/lock, the cluster-wide lock service.
 *
 * Path of a request
 * -----------------
 *	session		lock_session_register() once, then lock_request(): a proposal in
 *				its mailbox slot, like a transaction's.
 *	Raft worker	forwards it to the leader, which grants (the entry is in the log,
 *				its index is the token), queues it in memory, or refuses.
 *	session		LOCK_GRANTED: the grant is committed. The caller then waits until
 *				the rows that were changed before it are here (node_wait_applied() of
 *				answer.rows_index), so that it sees what the former holder wrote. The
 *				grant's own entry need not be applied yet.
 *	release		a LockDrop, prepared before the request (so that it cannot fail
 *				later), posted when the lock is no longer held. The Raft worker
 *				ensures that the release gets into the log, whatever happens to
 *				the session; many at once become one entry.
 *
 * Giving up. A session that stops waiting (a cancel, a timeout, the end of its
 * wait) abandons its request: lock_request() returns or throws at once. The
 * Raft worker withdraws the request; if it was granted nevertheless, it
 * releases it (reason "given up"). So "not acquired" is always the truth.
 *
 * The end of sessions. Locks belong to (node, incarnation, session). A session
 * that is registered but gone has its locks released by the Raft worker, which
 * compares what the log says with the registered sessions; the same goes for
 * an earlier incarnation. So nothing has to be remembered, and nothing is lost
 * by a crash in between. In particular, no call at session exit is required.
 *
 * Shared memory (lock_shmem.c)
 * ----------------------------
 *	session table	one element per PGPROC: session number, abandoned requests. Written
 *					by the session itself, read by the Raft worker; atomics, no lock.
 *	drops			chunks of the node layer's DSA area, in a list that sessions push
 *					to (lock-free, popped whole by the Raft worker) and one that the
 *					Raft worker alone keeps: releases in progress, which a restarted worker resumes.
 *	safe time		until when this member's server lease is certainly good; atomic,
 *					Raft worker writes.
 *	queue			waiters as reported by the leader, and local ones; under queue_lock,
 *					Raft worker writes.
 *	hand-over		dump of grants and leases from the apply worker to a Raft worker
 *					that has just started; under queue_lock.
 *	A crash loses all of it. The next start has
 *	a new incarnation, which releases every lock of the old sessions.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOCK_H
#define PGQ_LOCK_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "utils/dsa.h"

#include "feature.h"
#include "features/lock/machine/lock_payload.h"
#include "features/lock/machine/lockstate.h"
#include "node/node.h"

/* ---------- settings and start-up (lock_feature.c) ---------- */

extern int	quorum_lease_timeout_ms;	/* quorum.lease_timeout */

extern int	quorum_hot_row_time_ms;
extern int	quorum_max_locks;
extern int	quorum_max_locks_per_role;

extern void lock_shmem_init(void);

/* The lock service's entry kind (worker_lock.c, node/raft_worker/entry_kind.h). */
extern const struct EntryKind lock_entries;

/* ---------- sessions ---------- */

/*
 * This session's number, unique within the incarnation. The first call
 * registers the session. The caller must have called node_require(NEED_MEMBERSHIP).
 */
extern uint64 lock_session_register(void);

/*
 * Fill in an owner for the current session. For a lease, the caller then sets
 * kind and lease.
 */
extern void lock_own_owner(LkOwner *owner);

typedef enum LockResult
{
	LOCK_GRANTED = 1,			/* or, for other operations, committed */
	LOCK_TAKEN,					/* wait_us was 0 and the lock is not free */
	LOCK_TIMED_OUT,				/* not acquired within wait_us */
	LOCK_DEADLOCK,				/* 40P01; message names the cycle, for DETAIL */
	LOCK_NOT_HELD,				/* nothing to release or break */
	LOCK_NO_LEASE,				/* unknown or expired lease */
	LOCK_TOO_MANY,				/* 53400; the message names the limit */
	LOCK_LEASE_EXISTS,
	LOCK_NO_QUORUM,				/* 55000, certainly not acquired */
	LOCK_NOT_MEMBER,			/* no cluster here, or removed */
	LOCK_UNKNOWN,				/* outcome unknown: 40003; never for a grant */
	LOCK_REFUSED				/* otherwise; message */
} LockResult;

typedef struct LockAnswer
{
	LockResult	result;
	uint64		index;			/* GRANTED: the entry */
	uint64		rows_index;		/* GRANTED: apply up to here to see the
								 * previous holder's writes */

	/*
	 * GRANTED: the fencing token of the first key. This equals index, unless
	 * a lease reacquired a lock that it already held.
	 */
	uint64		token;
	uint64		granted;		/* GRANTED, LK_FREE: which keys
								 * (lk_granted_keys); the token is index */
	int64		timestamp_us;	/* GRANTED: of the entry (as TimestampTz) */
	RaftXactId	request;		/* id of the request */
	char		message[NODE_MESSAGE_LEN];
} LockAnswer;

/*
 * Request a lock. rec->op is LK_OP_GRANT, with the owner from
 * lock_own_owner(); we set lease_ms and LK_TRY here. wait_us is -1 to wait
 * indefinitely, 0 not to wait.
 *
 * Interrupts are processed. If one throws, the lock is not held and nothing
 * needs to be undone. The caller arms LOCK_TIMEOUT if needed.
 *
 * Without a quorum we keep waiting. If no leader has seen the request within
 * quorum.commit_timeout, or this member knows of no majority when wait_us is
 * over, the result is LOCK_NO_QUORUM.
 */
extern LockResult lock_request(LkRecord *rec, const LkItem *items, int64 wait_us,
							   LockAnswer *answer);

/*
 * Have the Raft worker release an unwanted grant. Returns false if too many
 * are outstanding. This is for leases; sessions use a LockDrop.
 */
extern bool lock_abandon(RaftXactId request);

/* The same if the session ends before the next call, which passes NULL. */
extern void lock_abandon_at_exit(const RaftXactId *request);

/*
 * Submit any other operation: RELEASE by token, LEASE_OPEN, LEASE_CLOSE or
 * BREAK. Waits like a commit: a cancel throws only if the request was not yet
 * taken, and quorum.commit_timeout yields LOCK_NO_QUORUM or LOCK_UNKNOWN.
 */
extern LockResult lock_submit(const LkRecord *rec, const LkItem *items, LockAnswer *answer);

/*
 * Renew a lease. The leader confirms this with a majority, but logs nothing.
 * Returns GRANTED with the remaining time in *left_us, counted from before the
 * call; NO_LEASE if it has expired; or NO_QUORUM after timeout_us.
 */
extern LockResult lock_renew_lease(const uint8 *id, int64 timeout_us, int64 *left_us);

/* ---------- releasing ---------- */

/*
 * Releasing one key of one grant. Call lock_drop_prepare() before the request;
 * it allocates, and may throw. Then call either lock_drop_post(), which passes
 * the release to the Raft worker and cannot fail, or lock_drop_cancel() if
 * there is no grant. Both invalidate the pointer, except as follows.
 *
 * After posting with want_wait, call lock_drop_wait() exactly once. It waits
 * until the release is committed, until deadline_us (0 for none), or not at
 * all without a quorum. It returns the entry's index, or 0 if the release is
 * still pending or was needless. If `interruptible`, it may throw, which does
 * not stop the release. It sets *was_revoked, if given, where the log has shown
 * that the grant was revoked first.
 */
extern dsa_pointer lock_drop_prepare(uint8 key_type, const char *key, Size len);
extern void lock_drop_cancel(dsa_pointer drop);
extern void lock_drop_post(dsa_pointer drop, uint64 token, bool want_wait);
extern uint64 lock_drop_wait(dsa_pointer drop, int64 deadline_us, bool interruptible, bool *was_revoked);

/* ---------- non-blocking queries ---------- */

/*
 * Microseconds for which this member's server lease is certainly valid, based
 * on when the last confirmed renewal was sent. Zero or less means that the
 * lease, and all session locks with it, may be lost. Locks lost earlier are
 * already gone from the tables. The lease is not renewed while no local
 * session holds a lock.
 */
extern int64 lock_safe_us(void);

/* Remaining time of a lease, per the leader's last report (at most a second old); -1: not known. */
extern int64 lock_lease_left_us(const uint8 *id);

/* ---------- the apply worker's side ---------- */

/*
 * Initializing the Raft worker's lock state. The apply worker keeps its own
 * LkState, loaded from the tables and advanced with each applied entry. It
 * passes a copy to the Raft worker just before node_apply_ready(), and again
 * whenever lock_hand_over_wanted() is true, which it checks in every loop
 * iteration. The copy reflects exactly the entries up to applied_index.
 */
extern bool lock_hand_over_wanted(void);
extern void lock_hand_over(const LkState *ls, uint64 applied_index);

/* ---------- lock_fence.c ---------- */

/* Has the transaction checked a fence? Then it is proposed even if it has changed nothing. */
extern bool lock_fence_is_used(void);

/* If the transaction was refused because of a fence, raise that error. */
extern void lock_fence_check_refused(const NodeAnswer *answer);

/* ---------- lock_snapshot.c ---------- */

/*
 * Under REPEATABLE READ or SERIALIZABLE: the transaction was promised this entry, and its snapshot
 * lacks it. Its next query that reads a table of the cluster fails with 40001.
 */
extern void lock_snapshot_outdated(uint64 index);

/* ---------- lock_session.c ---------- */

extern void lock_arm_timeout(bool on);	/* lock_timeout */
extern void lock_after_utility(Node *stmt);
extern void lock_pre_prepare(void);
extern void lock_transaction_end(bool wait);
extern void lock_subtransaction_end(int nest_level, bool is_commit);

/* ---------- lock_apply.c ---------- */

extern const struct EntryApplySide lock_apply_side;

/* ---------- lock_rows.c ---------- */

/* Raises an error if the transaction has lost a row lock. */
extern void lock_rows_before_commit(void);

/* The last token of the locks that the transaction's entry is to release, or 0. */
extern uint64 lock_rows_before_seal(void);
extern void lock_rows_transaction_end(bool is_commit);
extern bool lock_rows_take_all(const char *const *names, int n, RowLockCause cause, bool nowait);
extern int	lock_rows_take_free(const char *const *names, int n, int wanted, RowLockCause cause,
								bool *taken);

/* Is the request in progress, whose keys have this type, one that the session can do without? */
extern bool lock_rows_are_optional(uint8 key_type);

/* As lock_check_result(), for a request of row locks. */
extern void lock_rows_check_result(const LockAnswer *answer);

/* ---------- hot/: the same for quorum.row_locks = adaptive ---------- */

extern void hot_rows_shmem_init(void);
extern bool hot_rows_take_all(const char *const *names, int n, bool shared, bool nowait);
extern void hot_rows_release_with_entry(uint64 session, uint64 last_token);
extern void hot_rows_subtransaction_end(int nest_level, bool is_commit);
extern void hot_rows_transaction_end(bool has_entry);

/* ---------- lock_holds.c ---------- */

extern void lock_holds_shmem_init(void);

#endif							/* PGQ_LOCK_H */
