/*-------------------------------------------------------------------------
 *
 * shared_state.h
 *		Layout of the memory shared by sessions and the Raft worker. Private
 *		to src/node.
 *
 * Shared state, who writes it, under what
 * ---------------------------------------
 *	NodeShared.commit_index		Raft worker only; atomic. Highest index that is
 *								committed AND durable in the local log AND whose
 *								owner has been recorded. What may be applied.
 *	NodeShared.applied_index	the next committer; atomic. Raised only after
 *								the entry's transaction is visible here.
 *	NodeShared.owner[]			ring indexed by log index: which process commits
 *								that entry here (procno + 1), or 0 for the apply
 *								worker. Written by the Raft worker before it
 *								publishes commit_index, changed to 0 by a session
 *								that gives its entry up. The ring is never lapped:
 *								commit_index <= applied_index + NODE_COMMIT_ORDER_RING.
 *	NodeShared.commits[]		ring indexed by log index: which transaction commits
 *								that entry here. Written by the next committer,
 *								before the commit record; read without a lock, an unchanged index shows
 *								that the pair is consistent.
 *	NodeShared.start_index		apply worker, once: what was applied at the start.
 *	NodeSlot					state and transaction id under its own spinlock.
 *	NodeShared.wait_*, NodeSlot.wait_*	sessions waiting for an entry to be applied: a list
 *								under NodeShared.wait_lock. Sessions link
 *								and unlink themselves; the process that raises applied_index wakes.
 *	NodeShared.flushed_index	apply worker only; atomic. Highest entry whose local
 *								commit is flushed: older log can be removed.
 *	NodeShared.suspect_index	apply worker sets, Raft worker clears; atomic. An
 *								entry that is damaged in the log's files, 0: none.
 *	status part					Raft worker, under NodeShared.status_lock.
 *
 * Crash: a backend or worker that dies by a signal takes the whole server
 * through a restart, so all of this is rebuilt from the log and from the
 * replication origin; nothing in shared memory outlives it.
 *
 * A mailbox slot
 * --------------
 *
 *	FREE      -> POSTED     session, under mutex; then pushed on the stack
 *	POSTED    -> FREE       session (withdraw), under mutex
 *	POSTED    -> TAKING     worker, under mutex: payload is being copied
 *	TAKING    -> TAKEN      worker, under mutex: the session may free the payload
 *	TAKEN     -> FREE       session gives up (orphan): the worker still handles the
 *							proposal; the apply worker gets its entry
 *	TAKEN     -> DECIDED    worker, under mutex: owner[index] is the session
 *	TAKEN     -> ANSWERED   worker, under mutex: refused, or a request's answer, or
 *							committed with apply_worker_commits set
 *	DECIDED   -> FREE       session: committed, or abandoned its entry
 *	ANSWERED  -> FREE       session
 *
 * The worker detects slot reuse by the transaction id, which changes with
 * every post.
 *
 * The stack (head, NodeSlot.next) is a Treiber stack that is popped whole, so
 * it has no ABA problem; `queued` keeps a slot from being pushed twice.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SHARED_STATE_H
#define PGQ_SHARED_STATE_H

#include "node/mailbox.h"
#include "node/node.h"

#include "lib/ilist.h"
#include "storage/lwlock.h"
#include "utils/dsa.h"

#include "log/rlog.h"
#include "node/starting.h"
#include "node/status.h"
#include "node/version.h"
#include "lib/wait_events.h"

/*
 * For cheap invariants of a hand-over between processes; on in production builds. A violation
 * would apply an entry twice or never, and a restart rebuilds all shared state from the log.
 */
#define NODE_ASSERT(condition) \
	do { \
		if (unlikely(!(condition))) \
			elog(PANIC, "pg_quorum: assertion \"%s\" failed in %s", #condition, __func__); \
	} while (0)

#define NODE_LOG_DIRECTORY	"pg_quorum/log"
#define NODE_TABLESYNC_FILE		"pg_quorum/tablesync"
#define NODE_DISSOLVED_FILE	"dissolved" /* an empty small file; see member_set_dissolved() */
#define NODE_INLINE_SIZE	2048
#define NODE_DSA_INITIAL	(1024 * 1024)
#define NODE_STACK_END		UINT32_MAX

/* Upper bound of one entry's payload; above any quorum.max_transaction_size */
#define NODE_MAX_PAYLOAD	(Size) (1024 * 1024 * 1024 - 64 * 1024)

typedef enum NodeSlotState
{
	SLOT_FREE = 0,
	SLOT_POSTED,
	SLOT_TAKING,
	SLOT_TAKEN,
	SLOT_DECIDED,
	SLOT_ANSWERED
} NodeSlotState;

typedef struct NodeSlot
{
	slock_t		mutex;
	NodeSlotState state;
	NodeRequestKind kind;
	pg_atomic_uint32 queued;
	pg_atomic_uint32 next;
	bool		apply_worker_commits;	/* node_submit(): the session does not
										 * commit it */
	bool		parked;			/* queued on the leader; set by the Raft
								 * worker */
	int64		posted_us;		/* node_monotonic_us() */
	RaftXactId	xact_id;
	uint64		open_counter;	/* id of the session's open transaction; 0
								 * none. Session, under mutex */
	uint64		awaited_counter;	/* id of a transaction after which it will
									 * wait for other members; likewise */
	char		open_role[NAMEDATALEN]; /* role that owns that transaction */
	Size		len;
	Oid			role;			/* login role, for the quota */
	dsa_pointer large;			/* InvalidDsaPointer: payload is in small[] */
	NodeAnswer	answer;
	int			sqlstate;		/* for requests: 0 on success */
	uint64		wait_index;		/* index awaited, or 0; under wait_lock */
	dlist_node	wait_link;		/* in waiters; under wait_lock */
	char		small[NODE_INLINE_SIZE];
} NodeSlot;

/* An entry's local transaction; index is written last, and 0 while it changes. */
typedef struct NodeCommit
{
	pg_atomic_uint64 index;
	pg_atomic_uint64 first;		/* the transaction is that of entries
								 * first..index */
	pg_atomic_uint64 xid;		/* FullTransactionId */
	pg_atomic_uint64 rows_xid;	/* the same, or the prepared transaction that
								 * commits before it */
} NodeCommit;

typedef struct NodeVersions
{
	pg_atomic_uint32 verdict;	/* VersionVerdict */
	pg_atomic_uint32 catalog;
	pg_atomic_uint32 cluster;
	pg_atomic_uint64 cluster_index; /* it had that version at this log index */
	pg_atomic_uint32 cluster_is_stale;	/* a session wants it read again */
} NodeVersions;

typedef struct NodeReplay
{
	pg_atomic_uint64 last_index;	/* the end of the log when it was opened */
	pg_atomic_uint64 opened_us; /* monotonic */
} NodeReplay;

/* Written by the Raft worker (slow_members.c), read by sessions (flow_control.c). */
typedef struct NodeFlow
{
	pg_atomic_uint64 pause_ns_per_byte; /* 0: writers are not slowed */
	pg_atomic_uint64 majority_applied;
	pg_atomic_uint64 waited_us; /* sessions add their pauses */
	pg_atomic_uint64 statements_us; /* the apply worker adds the time of
									 * schema statements */
} NodeFlow;

typedef struct NodeShared
{
	/* identity: Raft worker writes, anyone reads */
	pg_atomic_uint32 id;
	pg_atomic_uint32 incarnation;	/* 0 until the worker has incremented it */
	pg_atomic_uint64 xact_id_counter;

	NodeVersions versions;
	NodeReplay	replay;
	NodeFlow	flow;
	struct
	{
		pg_atomic_uint32 decision;	/* the Raft worker's; the set-up worker takes it */
		pg_atomic_uint32 founding;	/* a Founding; the set-up worker's */
		pg_atomic_uint32 has_extension; /* the set-up workers' */
		char		superuser[NAMEDATALEN]; /* the apply worker's, under status_lock */
	}			formation;

	/* former_log.c */
	pg_atomic_uint32 log_number;
	int			nindexes;		/* these two are fixed at the server's start */
	pg_atomic_uint64 *indexes[32];

	/* progress */
	pg_atomic_uint64 commit_index;
	pg_atomic_uint64 applied_index;
	pg_atomic_uint64 flushed_index; /* apply worker writes */
	pg_atomic_uint64 suspect_index; /* apply worker sets, Raft worker clears */
	pg_atomic_uint64 committing_index;	/* written by the next committer; 0
										 * none */
	pg_atomic_uint32 committing_xid;
	int64		committed_second;	/* written by the next committer */
	pg_atomic_uint32 owner[NODE_COMMIT_ORDER_RING];

	/*
	 * which transaction committed an entry here (node_commit_xid): written by
	 * the next committer
	 */
	pg_atomic_uint64 start_index;	/* applied index at server start */
	NodeCommit	commits[NODE_COMMIT_ORDER_RING];

	/* sessions waiting for entries to be applied (wait.c) */
	LWLock	   *wait_lock;
	pg_atomic_uint64 wait_least;	/* lowest awaited index; UINT64_MAX if
									 * none */
	dlist_head	waiters;

	/*
	 * Raft worker writes: notify a peer as soon as this much is applied here;
	 * UINT64_MAX: none (applied.c)
	 */
	pg_atomic_uint64 applied_wanted;

	/* the core's view, for quorum.status: Raft worker writes */
	pg_atomic_uint64 max_loop_us;	/* survives a restart of the worker */
	pg_atomic_uint64 raft_term;
	pg_atomic_uint64 raft_commit;	/* may be ahead of commit_index */
	pg_atomic_uint64 durable_commit;	/* between the two */
	pg_atomic_uint64 raft_last;
	pg_atomic_uint32 client_seen;	/* set by sessions, cleared by the Raft
									 * worker (pacing.c) */
	pg_atomic_uint64 gathered;	/* proposals since the last round; likewise */
	pg_atomic_uint64 gather_index;	/* last entry while gathering a batch,
									 * else 0 */
	pg_atomic_uint32 is_distant;	/* see node_is_distant() */
	pg_atomic_uint32 peers_stopped; /* other members that have stopped
									 * applying: a hash of ids and indexes; 0
									 * none */

	/*
	 * Table syncs. tablesync_least (in MEMBER_SYNCING, the tables must be
	 * replaced by a table sync of an entry not below): Raft worker.
	 * tablesync_hold (index of the table sync in progress; 0 none; the others
	 * keep their log from there on): apply worker. The rest: Raft worker,
	 * under status_lock.
	 */
	pg_atomic_uint64 tablesync_least;
	pg_atomic_uint64 tablesync_hold;
	NodeSqlAddress probed;		/* answer to NODE_REQ_PROBE */
	uint64		tablesync_conf_index;	/* newest committed configuration,
										 * encoded */
	uint32		tablesync_conf_len;
	char		tablesync_conf[RLOG_MAX_CONF];
	pg_atomic_uint64 log_room;	/* of the cluster (log_room.h); set by the
								 * Raft worker */
	/* the transaction status log (xact_status_wait.c) */
	pg_atomic_uint64 log_first; /* first index of the log; set by the Raft
								 * worker */
	pg_atomic_uint64 archived_index;	/* maintenance worker writes:
										 * transaction ids up to here are
										 * archived */
	pg_atomic_uint64 archive_wanted;	/* raised by processes waiting for
										 * archival */
	pg_atomic_uint32 maintenance_proc;

	/* workers' latches by procno + 1; 0 not running */
	pg_atomic_uint32 raft_proc;
	pg_atomic_uint32 apply_proc;
	pg_atomic_uint32 apply_pid;
	pg_atomic_uint64 apply_busy_index;
	pg_atomic_uint64 apply_busy_since_us;	/* monotonic */

	pg_atomic_uint32 stack_head;
	pg_atomic_uint64 payload_bytes; /* of large payloads in DSA, in all slots */

	/*
	 * Password of the quorum_member role (sql_role.c). sql_key is the Raft
	 * worker's, and sql_key_is_stale says that a member which knows it was
	 * removed. The Raft worker stores the password under status_lock
	 * and then increments the "wanted" version; the apply worker stores the
	 * "set" version after altering the role.
	 */
	uint8		sql_key[NODE_SQL_KEY_LEN];
	bool		sql_key_is_stale;
	char		sql_password[NODE_SQL_PASSWORD_LEN];
	pg_atomic_uint32 sql_role_wanted;
	pg_atomic_uint32 sql_role_set;

	/* protects the five below */
	LWLock	   *status_lock;
	NodeTicket	ticket;			/* written by the Raft worker */
	NodeStatus	status;
	char		apply_detail[NODE_DETAIL_LEN];
	bool		sql_probe_wanted;	/* node/remote/sql_probe.c */
	char		failing_jobs[2][REPORT_TEXT_LEN];	/* see node_note_failing_job() */
	char		sql_failure[REPORT_FAILURE_LEN];	/* written by the maintenance
													 * worker */

	/* What is allocated in it is aligned no better than it is itself. */
	_Alignas(MAXIMUM_ALIGNOF) char dsa_space[NODE_DSA_INITIAL];
	NodeSlot	slots[FLEXIBLE_ARRAY_MEMBER];	/* MaxBackends of them */
} NodeShared;

extern NodeShared *node_shared;

/* The memory that a slot's large payload takes. */
static inline Size
node_slot_bytes(const volatile NodeSlot *slot)
{
	return DsaPointerIsValid(slot->large) ? slot->len : 0;
}

/* True if quorum.address is not a loopback address, and plain text is still allowed. */
extern bool node_sends_clear_text(void);

/* Duration of the Raft worker's longest loop iteration. */
extern uint64 node_max_loop_us(void);

/* Our setting quorum.NAME, or else PostgreSQL's setting NAME; "" if neither is set. */
extern const char *node_ssl_setting(const char *name);

/* The password of the quorum_member role (sql_role.c). */
extern void node_sql_own_password(char password[NODE_SQL_PASSWORD_LEN]);

/* sql_role.c: the Raft worker's side */
extern void node_sql_role_want(const char *password);
extern bool node_sql_role_ready(void);

/* tablesync_state.c: the marker file of a pending table sync */
typedef enum TablesyncPhase
{
	TABLESYNC_WANTED = 1,		/* needs a sync at point.index or later */
	TABLESYNC_LOADED			/* synced to point, if origin progress agrees */
} TablesyncPhase;

extern bool node_tablesync_mark_write(TablesyncPhase phase, const NodeTablesyncPoint *point, char *error);
extern bool node_tablesync_mark_read(TablesyncPhase *phase, NodeTablesyncPoint *point,
									 FormatVerdict *verdict, char *error);
extern void node_tablesync_mark_remove(void);

/* version.c */
extern void version_shmem_init(NodeVersions *versions);

/* wait.c: call after advancing applied_index */
extern void node_wake_waiters(uint64 applied);

/* mailbox.c */

/*
 * Like node_request(), for callers that hold interrupts and must not throw.
 * Returns NODE_UNAVAILABLE or NODE_UNKNOWN at deadline_us (0 for none), or as
 * soon as a cancel or termination is pending, which also sets *interrupted.
 */
extern NodeVerdict node_request_held(NodeRequestKind kind, const void *data, Size len,
									 int64 deadline_us, bool *interrupted,
									 NodeAnswer *answer);

/* member_kind.c. The last two are for the Raft worker; false: errno says why. */
extern void node_kind_init(void);
extern bool node_kind_store(RaftMemberKind kind);
extern void node_kind_publish(const RaftMember *self);

/* Payload of NODE_REQ_XACT_STATUS. */
typedef struct NodeXactStatusRequest
{
	RaftXactId	xact_id;
	uint64		absent_upto;	/* not in the status log up to this index */
	bool		looked;			/* the local status log was searched */
	bool		decide;			/* abort it, if its session has not proposed
								 * it yet */
	bool		may_abort;		/* also abort it if its origin is unreachable */
} NodeXactStatusRequest;

/* Payload of NODE_REQ_APPLIED. */
typedef struct NodeAppliedRequest
{
	uint64		index;
	NodeVoters	voters;
	int64		deadline_us;	/* 0: none */
} NodeAppliedRequest;

/* commit_order.c, the worker's side */
extern void node_publish_commit(uint64 first, uint64 last);
extern void node_wake_next_owner(uint64 first);
extern bool node_commit_order_give(int procno, RaftXactId xact_id, uint64 index, uint64 rows_index, RaftTimestamp timestamp,
								   uint64 detail, bool *there);

/*
 * Count a proposal for the next round, which becomes due at once unless the
 * proposal can wait.
 */
static inline void
node_gather(bool can_wait)
{
	(void) pg_atomic_fetch_add_u64(&node_shared->gathered, can_wait ? 1 : PG_UINT32_MAX);
}

/* Group commit (node/raft_worker/pacing.c): do twice as many proposals wait as there are entries ahead? */
static inline bool
node_round_is_due(void)
{
	uint64		gathered = pg_atomic_read_u64(&node_shared->gathered);

	return gathered > 0 &&
		pg_atomic_read_u64(&node_shared->applied_index) + gathered / 2 >= pg_atomic_read_u64(&node_shared->gather_index);
}

/* payload.c. A caller that gets an address passes *mapping to node_payload_unmap() when it is done. */
extern char *node_payload_allocate(Size len, dsa_pointer *payload, dsm_segment **mapping);
extern const uint8 *node_payload_map(dsa_pointer payload, Size len, dsm_segment **mapping);
extern void node_payload_unmap(dsm_segment *mapping);
extern void node_payload_free(dsa_pointer payload, Size len);

#endif							/* PGQ_SHARED_STATE_H */
