/*-------------------------------------------------------------------------
 *
 * lockstate.h
 *		The lock state machine: grants and, on the leader, waiting requests.
 *		Plain C, no postgres.h, no clock, no random numbers: time comes in as
 *		monotonic microseconds of the calling process.
 *
 * Two kinds of state
 * ------------------
 *	1. Replicated state: grants and leases. A function of the lock entries alone,
 *	   the same on every member. lk_append() takes one entry after the other; with
 *	   a journal of what is not committed, so that lk_truncate() undoes exactly.
 *	   The index of the entry that grants is the fencing token; several keys of
 *	   one entry share it. An entry that has nothing to do (a release of what is
 *	   gone, a grant that the state forbids) has no effect, on any member.
 *	2. Leader-only state: the queue of requests that wait (never in the
 *	   log), and when leases were renewed. Lost with the leadership: a new leader
 *	   gets the requests again from their members, and the idle times of leases from a majority.
 *	   When holds and lock delays began each member knows for itself: when it saw
 *	   the entry, which is later than the leader did. So nothing ever ends early.
 *
 * Three users
 * -----------
 *	Raft worker (worker_lock.c): both kinds; certifies requests where it leads.
 *	Apply worker: the first kind only, one entry after the other as it applies
 *	  them; the effects (LkEffect) are what it does to the tables
 *	  quorum.lock_grant and so on. After an error that undid its transaction it
 *	  calls lk_truncate() with the first entry that was undone.
 *	Tests.
 *
 * Rules of granting
 * -----------------
 *	- exclusive excludes every session but the same owner; shared goes with shared.
 *	- FIFO for each key: a request waits behind every earlier one that it
 *	  conflicts with, be that one granted or not. So readers do not starve a
 *	  writer. A request of several keys has a place in the queue of each, and is
 *	  granted as a whole or not at all.
 *	- an owner's own grants never block it. Holding shared and asking for exclusive is a second grant; its
 *	  request goes ahead of those that wait for the first.
 *	- a session that is granted a key again gets another grant with another
 *	  token: the session counts reentrant holds itself. A lease that is
 *	  granted a key again in the same mode keeps its grant and token, and the
 *	  grant's count goes up.
 *
 * Memory: a key, an owner or a node is here as long as something refers to it.
 * Out of memory, functions report failure and the state must not be used
 * any more (the Raft worker starts again).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOCKSTATE_H
#define PGQ_LOCKSTATE_H

#include "features/lock/machine/lock_payload.h"
#include "raft/raft.h"

typedef struct LkState LkState;

extern LkState *lk_create(void);	/* NULL: no memory */
extern void lk_free(LkState *ls);

/* ---------- what is held ---------- */

typedef struct LkGrantInfo
{
	uint64_t	token;			/* index of the entry that granted it */
	uint8_t		key_type;
	uint8_t		mode;			/* LkMode */
	uint16_t	len;
	const char *key;			/* not zero-terminated */
	LkOwner		owner;			/* node, incarnation, pid of the requester,
								 * for a lease too */
	RaftXactId	request;		/* token of the granting entry */
	uint32_t	max_hold_ms;
	uint32_t	delay_ms;
	uint32_t	lease_ms;
	uint32_t	count;			/* above 1 if a lease acquired it repeatedly */
	int64_t		acquired_us;	/* timestamp of the granting entry
								 * (physical_us) */
} LkGrantInfo;

typedef struct LkLeaseInfo
{
	uint8_t		id[LK_UUID_LEN];
	uint64_t	index;			/* of the entry that opened it */
	uint32_t	ttl_ms;
	uint32_t	node;			/* the opener */
	uint32_t	incarnation;
	uint32_t	pid;
	uint64_t	role;			/* hash of its opener's name */
	int64_t		opened_us;		/* timestamp of the entry */
	char		name[LK_MAX_NAME_LEN];	/* empty: none */
} LkLeaseInfo;

/* ---------- entries ---------- */

typedef enum LkEffectKind
{
	LK_GRANTED = 1,				/* grant */
	LK_COUNTED,					/* the grant's count changed */
	LK_GONE,					/* grant (as it was), reason */
	LK_LEASE_OPENED,			/* lease */
	LK_LEASE_GONE				/* lease (as it was), reason; its grants went
								 * before */
} LkEffectKind;

typedef struct LkEffect
{
	LkEffectKind kind;
	const LkGrantInfo *grant;
	const LkLeaseInfo *lease;
	LkReason	reason;
} LkEffect;

typedef void (*LkEffectFn) (void *arg, const LkEffect *effect);

typedef enum LkStatus
{
	LK_OK = 0,					/* had an effect */
	LK_NO_EFFECT,				/* nothing to do, or forbidden by the state */
	LK_MALFORMED,				/* no effect either; of a newer version? */
	LK_NO_MEMORY				/* the state is unusable */
} LkStatus;

/*
 * Entry `index` is in the log (Raft worker) or applied (apply worker). Indexes
 * rise; only lock entries are given. timestamp_us: physical_us of the entry's timestamp.
 * effect may be NULL. The journal grows until lk_commit().
 */
extern LkStatus lk_append(LkState *ls, uint64_t index, RaftXactId xact_id, int64_t timestamp_us,
						  const void *payload, size_t len, int64_t now_us,
						  LkEffectFn effect, void *arg);

/* Entries at and above `from` are not in the log (not applied) after all. */
extern void lk_truncate(LkState *ls, uint64_t from, int64_t now_us);

/* Entries up to `index` are committed. */
extern void lk_commit(LkState *ls, uint64_t index);

/* ---------- from tables, and from one process to another ---------- */

/* Into an empty state. False: no memory, or it already exists. */
extern bool lk_restore_lease(LkState *ls, const LkLeaseInfo *lease);	/* leases first */
extern bool lk_restore_grant(LkState *ls, const LkGrantInfo *grant);

/* Returns the size of a dump of grants and leases, and writes the dump unless `out` is NULL. */
extern size_t lk_dump(const LkState *ls, uint8_t *out);

/* Into an empty state. False: no memory or malformed. */
extern bool lk_load(LkState *ls, const void *handover, size_t len, int64_t now_us);

/* Everything, in no particular order. */
typedef void (*LkGrantFn) (void *arg, const LkGrantInfo *grant);
typedef void (*LkLeaseFn) (void *arg, const LkLeaseInfo *lease);
extern void lk_each_grant(const LkState *ls, LkGrantFn fn, void *arg);
extern void lk_each_lease(const LkState *ls, LkLeaseFn fn, void *arg);
extern const LkGrantInfo *lk_find_grant(const LkState *ls, uint8_t key_type, const char *key,
										size_t len, uint64_t token);

typedef struct LkSize
{
	uint32_t	leases;
	uint32_t	keys;			/* held, waited for or delayed */
	uint32_t	waiters;
} LkSize;

extern LkSize lk_size(const LkState *ls);

/* ---------- the leader: certifying ---------- */

typedef enum LkDecision
{
	LK_DECIDED_APPEND = 1,		/* may be appended now */
	LK_DECIDED_WAIT,			/* not grantable yet; call lk_wait() */
	LK_DECIDED_REFUSE
} LkDecision;

/* Why not. Goes to the session as NodeAnswer.conflict_key. */
typedef enum LkRefusal
{
	LK_NOT_REFUSED = 0,
	LK_REFUSED_TAKEN,			/* LK_TRY, and another owner holds it or is
								 * first in line */
	LK_REFUSED_NOT_HELD,		/* release or break of what is not held (any
								 * more) */
	LK_REFUSED_NO_LEASE,		/* no lease with this id (any more) */
	LK_REFUSED_LEASE_EXISTS,
	LK_REFUSED_DEADLOCK,		/* 40P01; the message names the cycle */
	LK_REFUSED_TOO_MANY,		/* a quota is used up (lk_set_quotas) */
	LK_REFUSED_TOO_MANY_OF_ROLE,
	LK_REFUSED_OLD_START,		/* from a former start of its server */
	LK_REFUSED_MALFORMED
} LkRefusal;

typedef struct LkVerdict
{
	LkDecision	verdict;
	LkRefusal	refusal;
	uint64_t	depends;		/* the refusal is certain once this entry is
								 * committed; 0: now */
	uint64_t	token;			/* TAKEN: of the conflicting grant, 0: another
								 * request is first in line */
	uint32_t	node;			/* TAKEN: of its owner */
} LkVerdict;

/*
 * How many grants, leases and waits there may be in all, and how many of one role.
 * Only requests that come afterwards are refused. 0: no bound.
 */
extern void lk_set_quotas(LkState *ls, uint32_t all, uint32_t of_role);

/* Grants, leases and waits of one role. */
extern uint32_t lk_used_by_role(const LkState *ls, uint64_t role);

/*
 * May this be appended? from: member that asks. Requests that only the leader
 * itself makes are refused.
 */
extern void lk_certify(const LkState *ls, uint32_t from, const void *payload, size_t len,
					   int64_t now_us, LkVerdict *verdict);

/*
 * Return the malloc'd payload to append, with lock delays filled in, fence
 * keys removed if a lease gains nothing new, and LK_FREE resolved. *len is
 * both input and output. Returns NULL to use the payload unchanged; if that is
 * for lack of memory we lose a delay or invalidate a token, but stay safe.
 */
extern uint8_t *lk_final_payload(const LkState *ls, const void *payload, size_t *len);

/* ---------- the leader: wait queues ---------- */

/*
 * Put a request into the queue; age_us: how long it has waited (it was first
 * sent to an earlier leader). data is the caller's and comes back with the
 * request. False: no memory.
 */
extern bool lk_wait(LkState *ls, uint32_t from, RaftXactId xact_id, const void *payload, size_t len,
					int64_t age_us, int64_t now_us, void *data);

/* The member repeated its request. Returns false if it is not queued. */
extern bool lk_refresh(LkState *ls, RaftXactId xact_id, int64_t now_us);

/* Take it out of the queue: its data, or NULL. */
extern void *lk_withdraw(LkState *ls, RaftXactId xact_id);

/*
 * The next request that may be granted, out of the queue, or NULL. The caller
 * appends it at once (lk_append) or puts it back (lk_wait with its age).
 */
extern void *lk_take_grantable(LkState *ls, int64_t now_us, RaftXactId *xact_id, uint32_t *from,
							   int64_t *age_us);

/* Dequeue one request not refreshed since before_us; NULL if there are none. */
extern void *lk_take_stale(LkState *ls, int64_t before_us, RaftXactId *xact_id);

/* Requests of an unreachable member are not granted, and block no others. */
extern void lk_member_up(LkState *ls, uint32_t node, bool up);

/*
 * Look for cycles among the requests whose deadlock timeout has expired. A victim, the
 * youngest of its cycle, out of the queue: its data; message (size bytes) names
 * the cycle, nodes by node_name. NULL: none (left).
 */
typedef const char *(*LkNodeNameFn) (void *arg, uint32_t node);
extern void *lk_take_deadlocked(LkState *ls, int64_t now_us, LkNodeNameFn node_name, void *arg,
								RaftXactId *xact_id, uint32_t *from,
								char *message, size_t size);

/* Time of the next check; INT64_MAX: none. */
extern int64_t lk_deadlock_check_us(const LkState *ls);

typedef struct LkWaiterInfo
{
	RaftXactId	request;
	LkOwner		owner;
	uint8_t		key_type;
	uint8_t		mode;
	uint16_t	len;
	const char *key;
	uint32_t	position;		/* in the queue of this key, from 1 */
	int64_t		since_us;
} LkWaiterInfo;

/* A row for each key that has waiters. */
typedef void (*LkWaiterFn) (void *arg, const LkWaiterInfo *waiter);
extern void lk_each_waiter(const LkState *ls, LkWaiterFn fn, void *arg);

/* ---------- the leader: time ---------- */

/*
 * Leadership has begun: every lease starts afresh, until lk_idle_resume(). Holds and delays count
 * from when this member saw the entry, which is no earlier than the leader then did.
 */
extern void lk_lead(LkState *ls, int64_t now_us);

/* Leadership has ended: the queue is dropped; `drop` gets each one's data. */
extern void lk_follow(LkState *ls, void (*drop) (void *arg, void *data), void *arg);

/* This process was stalled for this long; that must not make a lease expire. */
extern void lk_shift(LkState *ls, int64_t gap_us);

/* A member renews its server lease; lease_ms: its quorum.lease_timeout. */
extern void lk_renew_node(LkState *ls, uint32_t node, uint32_t incarnation, uint32_t lease_ms,
						  int64_t now_us);

/* False: there is no such lease. */
extern bool lk_renew_lease(LkState *ls, const uint8_t *id, int64_t now_us, uint32_t *ttl_ms);

/* Remaining time, for views; -1: not known here. */
extern int64_t lk_lease_left_us(const LkState *ls, const uint8_t *id, int64_t now_us);

/*
 * An entry that is due: the payload (malloc'ed) of an expiry, to be appended at
 * once. NULL: none (left), or no memory. Never earlier than the time to live
 * after the last renewal.
 */
extern uint8_t *lk_expiry(LkState *ls, int64_t now_us, size_t *len);

/* When to call again at the latest, INT64_MAX: nothing is timed. */
extern int64_t lk_deadline(const LkState *ls);

/* End expired lock delays. Called periodically on every member. */
extern void lk_tick(LkState *ls, int64_t now_us);

/* ---------- idle times of leases (lockidle.c) ---------- */

typedef struct LkIdle
{
	uint32_t	node;			/* of a server's lease; 0: `lease` counts */
	uint32_t	incarnation;
	uint8_t		lease[LK_UUID_LEN];
	uint32_t	idle_ms;
} LkIdle;

/* Fills in up to `max` idle times, and returns their number. */
extern size_t lk_idle_list(const LkState *ls, LkIdle *list, size_t max);

/* On a follower: store what the leader says. */
extern void lk_idle_clear(LkState *ls);
extern void lk_idle_set(LkState *ls, const LkIdle *list, size_t count);

/* On a new leader: keep the lower of its own time and another member's. Overwrites the list. */
extern void lk_idle_lower(LkState *ls, LkIdle *list, size_t count);

/* After that for a majority: let each lease go on from its idle time. */
extern void lk_idle_resume(LkState *ls, int64_t now_us);

/* On the leader, from then on: bring the idle times up to date. */
extern void lk_idle_measure(LkState *ls, int64_t now_us);

/* ---------- a member: its own ---------- */

/* Sessions of this member that hold something, and how much. */
typedef void (*LkSessionFn) (void *arg, uint32_t incarnation, uint64_t session, uint32_t grants);
extern void lk_each_session(const LkState *ls, uint32_t node, LkSessionFn fn, void *arg);

/* Grants of sessions of this member. */
extern uint32_t lk_session_grants(const LkState *ls, uint32_t node);

/* The shortest server lease that any of them was granted under; UINT32_MAX: none. */
extern uint32_t lk_least_lease_ms(const LkState *ls, uint32_t node);
extern bool lk_holds_from_before(const LkState *ls, uint32_t node, uint32_t incarnation);

#endif							/* PGQ_LOCKSTATE_H */
