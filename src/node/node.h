/*-------------------------------------------------------------------------
 *
 * node.h
 *		How sessions and the apply worker communicate with the Raft worker.
 *
 * Process roles
 * -------------
 *	Raft worker		drives src/raft with src/log and src/transport.
 *	session			posts a proposal or a request into its mailbox slot (one
 *					slot a PGPROC) and sleeps on its own latch.
 *	apply worker	reads committed entries straight from the log files
 *					(RlogReader) up to the published commit index.
 *
 * An entry in commit order
 * ------------------------
 *	node_propose()		-> verdict. On NODE_COMMITTED the session owns answer.index.
 *	node_commit_order_wait()	-> returns when applied_index == index - 1.
 *	(commit locally with origin LSN = index)
 *	node_commit_order_done()	-> at XACT_EVENT_COMMIT: applied_index = index, next woken.
 *	node_commit_order_abandon()	-> at XACT_EVENT_ABORT and at exit, in whatever state: a
 *						   proposal not yet taken is withdrawn; an entry that is
 *						   or will be decided goes to the apply worker.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_NODE_H
#define PGQ_NODE_H

#include "postgres.h"

#include "access/transam.h"
#include "lib/member_limits.h"
#include "lib/sleep.h"
#include "port/atomics.h"
#include "storage/latch.h"
#include "storage/s_lock.h"
#include "storage/spin.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

#include "lib/monotonic.h"
#include "node/require.h"
#include "raft/raft.h"
#include "settings.h"

#define NODE_COMMIT_ORDER_RING		16384	/* max. entries published but not
											 * applied */

#define NODE_DIRECTORY		"pg_quorum"
#define NODE_LEFT_FILE		"left"	/* a small file: the id with which this server has left by itself */
#define NODE_LEFT_MAGIC		"PGQLEFT1"

/* Name of the replication origin that carries the applied index. */
#define REPLICATION_ORIGIN_NAME "pg_quorum"
#define NODE_SQL_KEY_LEN	32
#define NODE_SQL_PASSWORD_LEN 65	/* hex of a SHA-256 */
#define NODE_REASON_LEN		160 /* why a member stopped applying */
#define NODE_MESSAGE_LEN	1024	/* long enough to describe a deadlock */

/* ---------- names and join tokens ---------- */

/* Is this data directory that of a member with this name? Needs no shared memory. */
extern bool node_had_name(const char *name);

/*
 * Prefix of the result of quorum.join_token(). The secret as hex follows, if
 * there is one; and once a member was removed, "-" and the ticket as hex.
 */
#define NODE_TOKEN_PREFIX	"pgq1-"

/* ---------- start-up (called by pg_quorum.c) ---------- */

extern void node_shmem_init(void);
extern void node_register_workers(void);

/* True when shared memory exists (loaded by shared_preload_libraries). */
extern bool node_is_loaded(void);

/* Raise 55000 unless preloaded. */
extern void node_require_loaded(void);

/*
 * Raise 55000 for an operation that certainly had no effect. detail may be
 * empty.
 */
extern _Noreturn void node_report_no_quorum(const char *detail, const char *otherwise);

/* ---------- lock-free queries ---------- */

extern uint64 node_applied_index(void);

extern uint64 node_commit_index(void);

/*
 * A hash of the other members that have stopped applying; 0 if there are none.
 */
extern uint32 node_peers_stopped(void);

/*
 * A member's detail or stopped_reason as the current role may see it; palloc'ed.
 * An error of the apply worker can quote any row.
 */
extern char *node_visible_detail(const char *detail);

/*
 * A palloc'ed copy with a question mark for each byte that is invalid in this database. The apply
 * worker that has written the detail may be of a database with another encoding.
 */
extern char *node_readable_detail(const char *detail);

extern char *node_describe_stopped_peers(void); /* palloc'ed; names, entries
												 * and reasons */
extern uint32 node_id(void);	/* 0 before there is a cluster */
extern uint32 node_incarnation(void);	/* number of server starts; 0 if not
										 * yet known */
extern void node_note_client(void); /* mark this member as having active
									 * clients */
extern bool node_session_is_background; /* this session is no such client */
extern bool node_is_distant(void);	/* the network costs each entry milliseconds */
extern bool node_is_alone(void);	/* no other member is known */
extern int	node_member_major(const char *name);	/* its major version; ours
													 * if unknown */
extern int	node_other_members(uint32 ids[NODE_MAX_MEMBERS]);	/* returns their number */
extern uint64 node_known_commit_index(void);	/* may be ahead of
												 * node_commit_index() */

/* How far the log's files may be read. Beyond that they can hold entries that are being replaced. */
extern uint64 node_durable_commit_index(void);
extern bool node_cluster_id(pg_uuid_t *id); /* false: none, or not known yet */

/*
 * Return the snapshot index for a row that the caller has already locked: all
 * entries up to it are visible, and no later entry is. If a commit is visible
 * but not yet counted in applied_index, we wait for it; otherwise a session
 * that was queued behind it on the same row would be refused needlessly.
 */
extern uint64 node_snapshot_index(void);

/* ---------- kinds of members (member_kind.c) ---------- */

extern bool node_names_witness(const char *name);	/* of any member */

extern const char *member_kind_name(RaftMemberKind kind);
extern RaftMemberKind member_kind_parse(const char *name);	/* raises 22023 */

/* For hooks.c: tell a client that has come to a witness why it finds no table. */
extern void node_explain_error(ErrorData *edata);

/* ---------- proposals (mailbox.c) ---------- */

typedef enum NodeVerdict
{
	NODE_COMMITTED = 1,			/* the caller must commit answer.index */
	NODE_REFUSED,				/* certification conflict, nothing in the log */
	NODE_UNAVAILABLE,			/* no quorum, certainly never appended: 55000 */
	NODE_WITHDRAWN,				/* canceled before it was taken: 57014 */
	NODE_UNKNOWN,				/* status unknown: 40003 */
	NODE_TOO_LARGE,				/* 54000 */
	NODE_NO_ROOM,				/* no memory for the write set: 53400 */
	NODE_APPLY_CONFLICT,		/* withdrawn by must_abort: 40001 */
	NODE_NOT_MEMBER				/* no cluster here, or removed */
} NodeVerdict;

typedef struct NodeAnswer
{
	NodeVerdict verdict;
	uint64		index;			/* NODE_COMMITTED: our entry */
	RaftTimestamp timestamp;	/* NODE_COMMITTED: the leader's HLC */
	uint64		rows_index;		/* NODE_COMMITTED: rows as of index are those
								 * as of here */
	/* NODE_REFUSED: */
	uint64		conflict_key;	/* 0 if the snapshot index was too old */
	uint64		conflict_index; /* the winner */
	uint32		conflict_node;	/* origin of the winner; 0 if unknown */
	char		message[NODE_MESSAGE_LEN];	/* reason, for DETAIL; may be
											 * empty */
} NodeAnswer;

typedef struct NodePart
{
	const void *data;
	Size		len;
} NodePart;

/* Assign a new transaction id. Ids are never reused, even across restarts. */
extern RaftXactId node_next_xact_id(void);
extern RaftXactId node_fresh_xact_id(void); /* the same for the Raft worker; does not throw */
extern void node_set_open(uint64 counter, const char *role);

/*
 * Format a transaction id as palloc'd text. It ends with a code that
 * identifies the owning role (Feature.xact_id_code).
 */
#define NODE_XACT_CODE_LEN	17
extern char *node_xact_id_out(RaftXactId xact_id);
extern bool node_xact_id_in(const char *text, RaftXactId *xact_id, const char **code);

/*
 * Post a proposal, the concatenation of parts, and wait for the verdict.
 *
 * A query cancel withdraws the proposal if the worker has not yet taken it
 * (NODE_WITHDRAWN); otherwise we keep waiting. On quorum.commit_timeout or
 * termination, the result is NODE_UNAVAILABLE if it could be withdrawn and
 * NODE_UNKNOWN if not. must_abort, if not NULL, is called at each wakeup; if
 * it returns true we withdraw the proposal if still possible.
 *
 * Never throws once the proposal is posted, except FATAL on postmaster death.
 * The caller turns the verdict into an error.
 */
extern NodeVerdict node_propose(RaftXactId xact_id, const NodePart *parts, int nparts,
								bool (*must_abort) (void), NodeAnswer *answer);

/*
 * Like node_propose(), but the apply worker applies the entry, on this member
 * too. For use in the middle of a transaction. On NODE_COMMITTED, answer.index
 * may not be applied here yet (see node_wait_applied). No cleanup is needed.
 */
extern NodeVerdict node_submit(RaftXactId xact_id, const NodePart *parts, int nparts,
							   bool (*must_abort) (void), NodeAnswer *answer);

/*
 * Like node_submit(), without waiting for the verdict. Returns false if the
 * worker does not take the entry within patience_us; it then never reaches the
 * log. The caller must have no other proposal in flight. Does not throw.
 */
extern bool node_send_off(RaftXactId xact_id, const NodePart *parts, int nparts, int64 patience_us);

/*
 * Wait until applied_index >= index. Returns false if deadline_us (in
 * node_monotonic_us() time; 0 for none) passes first. Processes interrupts.
 */
extern bool node_wait_applied(uint64 index, int64 deadline_us);

/* ---------- linearizable reads (readindex.c) ---------- */

/*
 * Obtain a read index: every write acknowledged anywhere before this call is
 * at or below it. The caller then uses node_wait_applied(). Concurrent callers
 * share one round trip, and a leader with a lease needs none. Returns false if
 * deadline_us (0 for none) passes first. Processes interrupts.
 */
extern bool node_read_index(int64 deadline_us, uint64 *index);

/*
 * Return the most recent known read index: every write acknowledged before
 * *as_of_us (node_monotonic_us() time) is at or below *index. Returns false if
 * none is known. Under a lease, *as_of_us is the current time.
 */
extern bool node_freshness(int64 *as_of_us, uint64 *index);
extern bool node_freshness_is_now(uint64 *index);

/* Ask the worker to keep node_freshness() within staleness_us for a while. */
extern void node_want_freshness(int64 staleness_us, int64 now_us);
extern void node_want_lease(int64 now_us);	/* likewise to keep node_freshness_is_now() */

typedef enum NodeVoters
{
	NODE_VOTERS_MAJORITY,
	NODE_VOTERS_CONNECTED,
	NODE_VOTERS_ALL
} NodeVoters;

/*
 * Wait until entry `index` is applied on these voters. On timeout, message names the members that lag. Called after commit
 * with interrupts held, so it never throws.
 */
typedef enum NodeApplied
{
	NODE_APPLIED = 1,
	NODE_APPLIED_LATE,			/* deadline_us has passed */
	NODE_APPLIED_INTERRUPTED,	/* a cancel or terminate is pending */
	NODE_APPLIED_HALTED			/* this member is halted; see message */
} NodeApplied;

extern NodeApplied node_wait_applied_elsewhere(uint64 index, NodeVoters voters, int64 deadline_us,
											   char message[NODE_DETAIL_LEN]);

/* Before the proposal of a transaction that this will be called for. It saves a round trip. */
extern void node_will_wait_elsewhere(RaftXactId xact_id);

/*
 * Wait until applied_index == index - 1. Returns false if must_abort returns
 * true, on termination or query cancel, or after quorum.commit_timeout. The
 * caller must then abort with 40003: its entry remains committed in the log,
 * and node_commit_order_abandon() passes it to the apply worker.
 */
extern bool node_commit_order_wait(uint64 index, bool (*must_abort) (void));

/* For the next committer: is the timestamp of its entry in another second than the last one's? */
extern bool node_commit_order_begins_second(int64 second);

/*
 * These bracket the commit record. node_commit_order_committing(), the last
 * step of PRE_COMMIT, announces which xid is about to become visible for which
 * index (see node_snapshot_index). node_commit_order_done() is called at
 * XACT_EVENT_COMMIT. COMMIT PREPARED takes two commits: the first announcement
 * counts, and a snapshot that sees completing_xid has all of the entry.
 */
extern void node_commit_order_committing(uint64 index, TransactionId xid, FullTransactionId completing_xid);
extern void node_commit_order_done(uint64 index);
extern void node_commit_order_passed(uint64 first, uint64 last);	/* for no-op entries,
																	 * which need no commit */

/*
 * Support for replication_snapshot_index(), which maps an MVCC snapshot to a
 * log index. node_commit_xid() returns the transaction last announced for
 * entry `index`, or false if there is none or it is too old. The other two
 * return the highest entry announced or applied, and the applied index at
 * server start.
 */
extern bool node_commit_xid(uint64 index, FullTransactionId *xid);
extern bool node_commit_is_empty(uint64 index); /* known to have no effect */

/*
 * Also returns the first entry of that transaction's batch, which ends at
 * index.
 */
extern bool node_commit_covers(uint64 index, uint64 *first, FullTransactionId *xid);
extern uint64 node_committing_index(void);
extern uint64 node_start_index(void);
extern void node_commit_order_abandon(void);

/* What a process is waiting for; used by apply conflict detection. */
typedef enum NodeWaitState
{
	NODE_WAIT_NONE = 0,
	NODE_WAIT_VERDICT,			/* proposed, not decided */
	NODE_WAIT_COMMIT_ORDER		/* decided, not committed here yet */
} NodeWaitState;

extern NodeWaitState node_wait_state(int procno);

/*
 * Is any other session waiting for the apply worker, in COMMIT or for a read?
 * Lock-free, so the result may be stale.
 */
extern bool node_anyone_waits(void);
extern bool node_anyone_waits_to_commit(void);

/* ---------- statuses of transactions (xact_status_wait.c, xact_status_sql.c) ---------- */

/*
 * The log is kept until the transaction ids of its entries are archived in the transaction
 * status log. Lock-free. node_want_archived() wakes the maintenance worker.
 */
extern uint64 node_log_first_index(void);	/* 0: not known yet */
extern uint64 node_archived_index(void);
extern void node_set_archived_index(uint64 index);
extern void node_want_archived(uint64 index);
extern uint64 node_archive_wanted(void);
extern void node_maintenance_ready(void);

/*
 * Transaction status as known to the Raft workers. If `looked` is set, the
 * caller has searched the status log and found that the id is in no entry up
 * to absent_upto.
 */
typedef enum NodeXactStatus
{
	NODE_XACT_STATUS_UNKNOWN = 1,
	NODE_XACT_STATUS_COMMITTED,
	NODE_XACT_STATUS_ABORTED,
	NODE_XACT_STATUS_IN_PROGRESS,
	NODE_XACT_STATUS_EVIDENCE	/* search more of the status log and ask again */
} NodeXactStatus;

/*
 * If the transaction is still open in a session that has not reached COMMIT,
 * the result is IN_PROGRESS and role (NAMEDATALEN bytes) is set; with `decide`
 * it is aborted instead. If its origin does not answer, it is aborted only
 * with may_abort, and is otherwise IN_PROGRESS too.
 */
extern NodeXactStatus node_ask_xact_status(RaftXactId xact_id, bool looked, uint64 absent_upto,
										   bool decide, bool may_abort, char *role);

/* ---------- the apply worker's side (commit_order.c) ---------- */

/*
 * The apply worker calls node_apply_ready() once it has read the replication
 * origin's progress; only then does the Raft worker publish commits.
 * node_apply_not_ready() revokes that, with a reason for quorum.status.
 */
extern void node_apply_ready(uint64 applied_index);
extern void node_apply_not_ready(const char *reason);
extern void node_apply_detail(const char *reason);	/* NULL clears */

/* The same for a reason that has a code of its own. */
extern void node_apply_trouble(MemberCauses causes, const char *reason);

/*
 * Report that entry `index` cannot be applied, and why. (0, NULL) clears this.
 */
extern void node_apply_stopped(uint64 index, const char *reason);
extern void node_apply_stopped_by(uint64 index, MemberCauses causes, const char *reason);

/*
 * Report that all entries up to index are applied and their WAL is flushed,
 * which allows the log to be truncated. Called periodically by the apply
 * worker.
 */
extern void node_set_flushed_index(uint64 index);

/*
 * Ask the Raft worker to check the log: the apply worker found this entry
 * damaged.
 */
extern void node_log_suspect(uint64 index);

/*
 * True if entry applied_index + 1 is published and belongs to the apply
 * worker.
 */
extern bool node_apply_next(uint64 *index);

/*
 * The next entry, if it is left to the apply worker and that has not begun it;
 * otherwise 0. Commits queue behind it.
 */
extern uint64 node_neglected_entry(void);

/*
 * Largest i such that first..i are all published and belong to the apply
 * worker.
 */
extern uint64 node_apply_run_end(uint64 first, uint64 limit);

/* Directory of the log (for RlogReader), valid once a member. */
extern char *node_log_dir(void);

/* Wake the apply worker that has the turn (apply_turn.h), and that of the caller's database. */
extern void node_wake_apply(void);

/* The pid of the apply worker that has the turn; 0 if none runs. */
extern int	node_apply_pid(void);

/*
 * Publish the entry being applied (0 if idle), for apply conflict detection. Only the
 * worker that has the turn can be busy, so another one first waits for the turn.
 */
extern void node_apply_busy(uint64 index);
extern bool node_apply_is_busy(void);

/* ---------- table syncs (tablesync_state.c; the Raft worker's side: need_tablesync.c) ---------- */

/* What lets a removed member join again (node/raft_worker/readmission.c). Zero until one was removed. */
typedef struct NodeTicket
{
	uint32		removals;		/* how many members were removed before it */
	uint8		random[16];
} NodeTicket;

/* A session's request to join. The NUL-terminated address follows, and then the token's secret. */
typedef struct NodeJoinRequest
{
	bool		replace;
	int			kind;			/* may be MEMBER_KIND_AUTO in a probe */
	NodeTicket	ticket;
	RaftTermRun last_term;		/* of the tables (copy/last_term.h) */
} NodeJoinRequest;

/* For whom the members' authority has signed the certificate of an SQL port. Sent to other members. */
typedef enum NodeSqlCertificate
{
	SQL_CERTIFICATE_FOREIGN = 1,	/* for neither of these, or it has not */
	SQL_CERTIFICATE_OF_HOST,	/* of the member's quorum.address */
	SQL_CERTIFICATE_OF_NAME,	/* the member's quorum.node_name */
	SQL_CERTIFICATE_UNSIGNED	/* quorum.ssl is off; 1.3 sends 0 then, and may offer no TLS */
} NodeSqlCertificate;

/* How a member's SQL port is reached. */
typedef struct NodeSqlAddress
{
	uint32		id;				/* set by node_sql_addresses() only */
	char		name[NODE_NAME_LEN];	/* the member's */
	char		host[NODE_ADDRESS_LEN]; /* a name, or the directory of a
										 * socket */
	uint32		port;
	char		password[NODE_SQL_PASSWORD_LEN];	/* of role quorum_member
													 * there */
	NodeSqlCertificate certificate;
} NodeSqlAddress;

/*
 * The other members that have tables, palloc'ed; port 0 where it is not known or the
 * member not reachable. The second has all members, witnesses too.
 */
extern NodeSqlAddress *node_sql_addresses(bool with_self, int *count);
extern NodeSqlAddress *node_all_sql_addresses(int *count);

typedef struct NodeTablesyncSource
{
	NodeSqlAddress sql;
	uint32		id;
	bool		is_leader;
	uint64		applied_index;
} NodeTablesyncSource;

/* A log position for table sync, with the configuration in effect there. */
typedef struct NodeTablesyncPoint
{
	uint64		index;
	uint64		term;
	uint64		conf_index;
	uint32		conf_len;
	char	   *conf;			/* raft_conf_encode() */
} NodeTablesyncPoint;

/* Does the marker file exist? For shared memory initialization. */
extern bool node_tablesync_is_marked(void);

/* Does this server need a table sync? If so, *least is the minimum index. */
extern bool node_tablesync_wanted(uint64 *least);

/* Reachable members whose SQL port and progress are known, best first; palloc'ed. */
extern NodeTablesyncSource *node_tablesync_sources(int *count);

/*
 * A joining server may keep its existing tables instead of running a table
 * sync (former_member.c). node_tablesync_term() returns the term of an entry,
 * or 0 if unknown. The NodeTablesyncPoint has no configuration in this case.
 */
extern uint64 node_tablesync_term(uint64 index);

/*
 * On the source: describe entry `index`. Raises 40001 if that is not possible
 * now.
 */
extern void node_tablesync_position(uint64 index, NodeTablesyncPoint *point);

/*
 * On the receiver; apply worker only.
 *
 * begun: a table sync at this entry is in progress. A learner's log may
 * continue from it at once, and the other members retain their logs.
 * loaded: call before the final transaction; durable on return. After a crash,
 * the origin progress shows whether that transaction committed.
 * done: call after that transaction is flushed. Returns once the log matches
 * the tables and applying has resumed.
 */
extern void node_tablesync_begun(const NodeTablesyncPoint *point);
extern void node_tablesync_require(const NodeTablesyncPoint *point);	/* or a later one; durable */
extern void node_tablesync_loaded(const NodeTablesyncPoint *point);
extern void node_tablesync_done(const NodeTablesyncPoint *point);
extern void node_tablesync_over(void);	/* finished or abandoned */

/* At startup: had a table sync reached its final transaction? */
extern bool node_tablesync_was_loaded(NodeTablesyncPoint *point);

/*
 * Reset progress after dissolving the cluster: the next cluster's log starts
 * at 1. See former_log.c.
 */
extern void node_forget_progress(void);
extern void node_init_index(pg_atomic_uint64 *index);
extern uint32 node_log_number(void);

/* Another log continues after this entry: forget what the previous one has published beyond it. */
extern void node_unpublish_after(uint64 last);

extern bool node_catch_up_briefly(void);

/* While it is false, detail (NODE_DETAIL_LEN) and causes say how far the join has come. */
extern bool node_joined(char *detail, MemberCauses *causes);

#endif							/* PGQ_NODE_H */
