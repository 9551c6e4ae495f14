/*-------------------------------------------------------------------------
 *
 * worker_lock.h
 *		Declarations shared by the lock service's files in the Raft worker.
 *
 *	worker_lock.c		the lock state: replay, certification, startup
 *	worker_lock_leader.c	the leader: queue, deadlocks, expiry, renewals, broadcast
 *	worker_lock_sessions.c	a member: what its sessions have left behind, renewals
 *	worker_lock_queue.c	waiters, for quorum.locks
 *	worker_lock_idle.c	the idle times of leases, from one leader to the next
 *
 * Messages: WIRE_LOCK, a WireLock and what its kind says.
 *
 * Renewals are promises about time, so the leader answers one only when a
 * round of the majority, begun after it came in, has confirmed that it is
 * still leader: a successor then begins to count later than the sender did.
 * (Without it a leader that is cut off, and does not know yet, would confirm
 * leases that the next one ends.)
 *
 * A renewal does not restore locks that were lost before it: a server that was
 * cut off for longer than its lease may learn that it is renewed before it
 * learns which of its locks are gone. So the answer says up to where the log
 * has to be applied before the renewal takes effect.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WORKER_LOCK_H
#define PGQ_WORKER_LOCK_H

#include "features/lock/lock_internal.h"
#include "lib/message.h"
#include "node/raft_worker/entry_kind.h"

#define WIRE_LOCK		20		/* EntryKind.message_type */

typedef enum WireLockKind
{
	LOCK_RENEW = 1,				/* incarnation, lease_ms, id: a server lease */
	LOCK_RENEWED,				/* id, term: an index, what is lost stands up
								 * to there */
	LOCK_LEASE_RENEW,			/* lease, id */
	LOCK_LEASE_RENEWED,			/* id, lease_ms its time to live; 0: there is
								 * no such lease */
	LOCK_QUEUE,					/* lock_queue_encode() follows */
	LOCK_ROWS_WANTED,			/* these three: hot/hot_worker.c */
	LOCK_ROWS_GRANTED,
	LOCK_ROWS_HOT,
	LOCK_IDLE_TIMES,			/* term, id, and a list of all; these five:
								 * worker_lock_idle.c */
	LOCK_IDLE_ENDED,			/* term, id, and a list of renewed leases */
	LOCK_IDLE_NOTED,			/* term and id of that */
	LOCK_IDLE_QUESTION,			/* term */
	LOCK_IDLE_ANSWER			/* term, and a list of all */
} WireLockKind;

typedef struct WireLock
{
	uint32		kind;
	uint32		incarnation;
	uint64		term;
	uint64		id;				/* the sender's, for the answer */
	RaftXactId	xact_id;
	uint32		lease_ms;
	uint8		lease[LK_UUID_LEN];
} WireLock;

/* What this worker proposes by itself (Pending.own). */
typedef enum LockOwnKind
{
	LOCK_OWN_DROPS,				/* releases of sessions, many in one */
	LOCK_OWN_ORPHAN,			/* an abandoned grant */
	LOCK_OWN_SESSION,			/* all of a session that is gone */
	LOCK_OWN_NODE				/* all of former starts of the server */
} LockOwnKind;

typedef struct LockOwn
{
	dlist_node	link;			/* in locks.own */
	LockOwnKind kind;
	uint64		session;		/* SESSION */
	RaftXactId	request;		/* ORPHAN: of the grant */
	int			ndrops;
	dsa_pointer drops[FLEXIBLE_ARRAY_MEMBER];
} LockOwn;

typedef struct LockWorker
{
	/* the state; NULL, or behind the log, unless live */
	LkState    *ls;
	bool		live;
	uint64		next;			/* not live, ls: the next entry that it wants */
	int64		ask_us;			/* not live: ask for a hand-over again then */
	dlist_head	backlog;		/* lock entries while not live */
	uint64		backlog_first;	/* nothing is missing in it from here on */
	Size		backlog_bytes;
	uint64		unread_index;	/* the last entry that the state lacks because
								 * it cannot be read, or 0 */
	uint64		rows_index;		/* no later entry of the log changes rows */

	/* the leader */
	bool		leading;
	uint64		lead_term;
	int64		retry_us;
	int64		broadcast_us;
	bool		broadcast_any;	/* the last one was not empty */
	int64		stale_us;
	uint64		loss_index;		/* of the last entry that took a lock from a
								 * living owner, or above */
	dlist_head	confirm_next;	/* LockConfirm: to be confirmed by the next
								 * round */
	dlist_head	confirm_now;	/* by the one in progress */
	uint64		confirm_id;		/* 0: none in progress */
	bool		confirm_leads;	/* that round has shown that we still lead */
	uint64		confirm_last;
	int64		confirm_us;

	/* a member */
	uint64		lag_index;		/* committed since lag_us; is it applied? */
	int64		lag_us;
	dlist_head	own;			/* LockOwn */
	bool		inspect_sessions;
	bool		recheck_grants;
	int			waiting;		/* lock requests of own sessions among the
								 * proposals */
	uint64		renew_id;
	int64		renew_us;		/* the next one is due */
	int64		renew_sent_us[8];	/* by id */
	uint32		renew_lease_ms[8];
	int64		confirmed_us;	/* when the newest confirmed renewal was sent */
	int64		confirmed_until_us; /* the leader's confirmation, valid once
									 * loss_index is applied here; 0: none */
	uint64		confirmed_index;
	dlist_head	renewals;		/* LeaseRenewal: of sessions */
	uint64		renewal_id;
	char	   *queue;			/* the leader's last report, malloc'd */
	int64		queue_us;
	int64		publish_us;
	bool		publish_wanted;
	bool		published_any;
} LockWorker;

extern LockWorker locks;

/* Visits the items of a dlist, which are linked by this member. The body may delete the item. */
#define foreach_dlist(type, item, member, list) \
	for (type *item = dlist_item_after(list, &(list)->head, offsetof(type, member)), *item##_next; \
		 item != NULL && \
		 (item##_next = dlist_item_after(list, &item->member, offsetof(type, member)), true); \
		 item = item##_next)

/* The head of a list that has never had an item is still zeroed. */
static inline void *
dlist_item_after(const dlist_head *list, const dlist_node *node, size_t offset)
{
	return node->next == NULL || node->next == &list->head ? NULL : (char *) node->next - offset;
}

/* A session's request for a grant; payload-less: left to us by a former worker. */
static inline bool
lock_is_request(const Pending *p)
{
	return p->kind == &lock_entries && p->own == NULL &&
		(p->data->len == 0 || lk_op(p->data->data, p->data->len) == LK_OP_GRANT);
}

extern ProposalVerdict lock_append_now(Worker *w, RaftXactId xact_id, const void *payload, Size len);
extern void lock_lead_reads(Worker *w, const RaftRead *reads, size_t n);
extern void lock_lead_check(Worker *w);
extern void lock_lead_run(Worker *w);
extern void lock_lead_drop(Worker *w);
extern void lock_lead_withdraw(Worker *w, RaftXactId xact_id);
extern int64 lock_lead_deadline(const Worker *w);

/* A renewal of either kind, or its reply. A member handles those that it sends itself at once. */
extern void lock_renewal_send(Worker *w, uint32 to, const WireLock *wire);
extern void lock_renewal_message(Worker *w, uint32 from, const WireLock *wire);

/* worker_lock_idle.c */
extern void lock_idle_message(Worker *w, uint32 from, const WireLock *wire, const uint8 *data, Size len);
extern void lock_idle_closed(void);
extern void lock_idle_lead(void);
extern void lock_idle_run(Worker *w);

/* A round tells a majority of these renewals. It takes over the list, which is malloc'ed. */
extern void lock_idle_begin_round(Worker *w, LkIdle *renewed, size_t count);
extern bool lock_idle_round_is_done(Worker *w);
extern void lock_idle_end_round(void);

/* worker_lock_sessions.c */
extern void lock_own_start(Worker *w);
extern void lock_own_proposal(Worker *w, Pending *p, ProposalEvent event, uint64 index);
extern void lock_own_renewal(Worker *w, int procno, RaftXactId slot_xact_id, const char *data, Size len);
extern void lock_own_note_gone_grants(Worker *w, RaftXactId xact_id);
extern void lock_own_effect(Worker *w, const LkEffect *effect);
extern void lock_own_begin(Worker *w);	/* before proposals are certified */
extern void lock_own_end(Worker *w);	/* after */
extern int64 lock_own_deadline(const Worker *w);

/* worker_lock_queue.c: the leader's report to all members, and what views see. */
extern void lock_queue_broadcast(Worker *w);
extern void lock_queue_received(Worker *w, uint32 from, const uint8 *data, Size len);
extern void lock_queue_publish(Worker *w);

/* FATAL; the worker is started again. The second returns zeroed memory, or calls the first. */
extern _Noreturn void lock_out_of_memory(void);
extern void *lock_allocate(Size size);

/* A session renews a lease. */
typedef struct LeaseRenewal
{
	dlist_node	link;
	int			procno;
	RaftXactId	slot_xact_id;
	uint8		lease[LK_UUID_LEN];
	uint64		id;				/* of the newest message; 0: none sent */
	int64		sent_us;
	int64		deadline_us;
} LeaseRenewal;

/* worker_lock_replies.c */
extern void lock_own_publish_safe_time(void);
extern void lock_own_renewed(Worker *w, uint64 id, uint64 loss_index);
extern void lock_own_end_renewal(LeaseRenewal *r, NodeVerdict verdict, int64 left_us);
extern void lock_own_lease_renewed(Worker *w, uint64 id, uint32 ttl_ms);

#endif							/* PGQ_WORKER_LOCK_H */
