/*-------------------------------------------------------------------------
 *
 * node.h
 *		Public face of the node layer: the Raft worker process, and the shared
 *		memory through which sessions and the apply worker talk to it.
 *
 * Who does what
 * -------------
 *	Raft worker		drives src/raft with src/log and src/transport.
 *	session			posts a proposal or a request into its mailbox slot (one
 *					slot a PGPROC) and sleeps on its own latch.
 *	apply worker	reads committed entries straight from the log files
 *					(RlogReader) up to the published commit index.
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
 *								before the commit record; read without a lock, the
 *								index is the proof that the pair belongs together.
 *	NodeShared.start_index		apply worker, once: what was applied at the start.
 *	NodeSlot					state and transaction id under its own spinlock.
 *	NodeShared.wait_*, NodeSlot.wait_*	sessions waiting for an entry to be applied: a list
 *								under NodeShared.wait_lock. Sessions put themselves in
 *								and out; the process that raises applied_index wakes.
 *	NodeShared.flushed_index	apply worker only; atomic. Highest entry whose local
 *								commit is flushed: the log below it may go.
 *	NodeShared.suspect_index	apply worker sets, Raft worker clears; atomic. An
 *								entry that is damaged in the log's files, 0: none.
 *	status part					Raft worker, under NodeShared.status_lock.
 *
 * Crash: a backend or worker that dies by a signal takes the whole server
 * through a restart, so all of this is rebuilt from the log and from the
 * replication origin; nothing in shared memory outlives it.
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
#include "port/atomics.h"
#include "storage/latch.h"
#include "storage/s_lock.h"
#include "storage/spin.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

#include "lib/monotonic.h"
#include "raft/raft.h"

#define NODE_COMMIT_ORDER_RING		16384	/* entries published ahead of
											 * applied */
#define NODE_MAX_MEMBERS	64
#define NODE_NAME_LEN		64
#define NODE_ADDRESS_LEN	256
#define NODE_DETAIL_LEN		256

/* Name of the replication origin that carries the applied index. */
#define REPLICATION_ORIGIN_NAME "pg_quorum"
#define NODE_SQL_KEY_LEN	32
#define NODE_SQL_PASSWORD_LEN 65	/* hex of a SHA-256 */
#define NODE_REASON_LEN		160 /* why a member has stopped applying, as
								 * others see it */
#define NODE_MESSAGE_LEN	1024	/* of an answer: names the members of a
									 * deadlock */

/* ---------- settings (settings.c) ---------- */

extern char *quorum_database;
extern char *quorum_node_name;
extern char *quorum_address;
extern char *quorum_secret_file;

typedef enum QuorumSsl
{
	QUORUM_SSL_OFF,
	QUORUM_SSL_REQUIRE
} QuorumSsl;

extern int	quorum_ssl;			/* QuorumSsl */
extern char *quorum_ssl_cert_file;
extern char *quorum_ssl_key_file;
extern char *quorum_ssl_ca_file;
extern int	quorum_heartbeat_interval_ms;
extern int	quorum_election_timeout_ms;
extern int	quorum_max_log_size_mb;
extern int	quorum_max_write_sets_mb;
extern int	quorum_max_write_sets_per_role_mb;
extern int	quorum_commit_timeout_ms;
extern int	quorum_idle_member_delay_ms;
extern bool quorum_leader_lease;

extern void node_define_settings(void);

/* ---------- start-up (called by pg_quorum.c) ---------- */

extern Size node_shmem_size(void);
extern void node_shmem_init(bool is_copy);	/* of another member's data
											 * directory */
extern void node_register_workers(void);

/* True when shared memory exists (loaded by shared_preload_libraries). */
extern bool node_is_loaded(void);

/* ERROR 55000 with a HINT unless loaded / unless member of a cluster. */
extern void node_require_loaded(void);
extern void node_require_member(void);

/* Never had one, or has dissolved it. Waits for the log to be opened, as the above does. */
extern bool node_has_no_cluster(void);

/* ERROR 55000, of something that was certainly not done. detail may be empty: otherwise. */
extern _Noreturn void node_report_no_quorum(const char *detail, const char *otherwise);

/* 55000 while this server loads the cluster's tables to join; proposals ask by themselves. */
extern void node_require_joined(void);

/* quorum.address is no loopback one, and there is no TLS: rows cross the network in clear. */
extern bool node_sends_clear_text(void);

/* ---------- lock-free queries ---------- */

extern uint64 node_applied_index(void);

/* The longest time that the Raft worker took for one loop iteration. */
extern uint64 node_max_loop_us(void);
extern uint64 node_commit_index(void);
extern bool node_is_member(void);	/* created or joined, and not removed */
extern bool node_is_removed(void);

/*
 * A member that has stopped applying: its apply worker cannot apply this entry
 * (0: it can). It does not lead, takes no writes, and says so (read_only.c).
 * 25006 if it is so.
 */
extern uint64 node_stopped_index(void);
extern void node_require_applying(void);

/* Can a transaction that writes succeed here? Not while a quorum is missing for long. */
extern bool node_takes_writes(void);

/* Changes with the other members that have stopped applying; 0: there is none. */
extern uint32 node_peers_stopped(void);
extern char *node_describe_stopped_peers(void); /* palloc'ed; names, entries
												 * and reasons */
extern uint32 node_id(void);	/* 0 before there is a cluster */
extern uint32 node_incarnation(void);	/* how often this server was started;
										 * 0 before that is known */
extern void node_note_client(void); /* a statement begins: this member is not
									 * idle */
extern bool node_is_leader(void);
extern bool node_is_alone(void);	/* no other member is known */
extern int	node_member_major(const char *name);	/* its PostgreSQL; ours if
													 * it never reported */
extern int	node_other_members(uint32 ids[NODE_MAX_MEMBERS]);	/* returns their number */
extern uint64 node_known_commit_index(void);	/* may be ahead of
												 * node_commit_index() */
extern bool node_cluster_id(pg_uuid_t *id); /* false: none, or not known yet */

/*
 * Snapshot index for a key of a row that the caller has locked already: every entry up
 * to the result was visible before this call, and none above it is visible
 * now. (Waits for a commit that is visible but not yet counted, so that a
 * session that follows another on the same row is not refused.)
 */
extern uint64 node_snapshot_index(void);

/* ---------- proposals (mailbox.c) ---------- */

typedef enum NodeVerdict
{
	NODE_COMMITTED = 1,			/* decided; answer.index is ours to commit */
	NODE_REFUSED,				/* certification conflict, nothing in the log */
	NODE_UNAVAILABLE,			/* no quorum, certainly never appended: 55000 */
	NODE_WITHDRAWN,				/* cancelled before it was taken: 57014 */
	NODE_UNKNOWN,				/* status unknown: 40003 */
	NODE_TOO_LARGE,				/* 54000 */
	NODE_NO_ROOM,				/* never posted, others' write sets take the
								 * memory: 53400 */
	NODE_APPLY_CONFLICT,		/* withdrawn because must_abort said so: 40001 */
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
	uint64		conflict_key;	/* 0: snapshot index older than the map covers */
	uint64		conflict_index; /* the winner */
	uint32		conflict_node;	/* where the winner came from, 0 unknown */
	char		message[NODE_MESSAGE_LEN];	/* reason, for DETAIL; may be
											 * empty */
} NodeAnswer;

typedef struct NodePart
{
	const void *data;
	Size		len;
} NodePart;

/* A fresh transaction id of this server start. Never returns the same one twice. */
extern RaftXactId node_next_xact_id(void);
extern void node_set_open(uint64 counter, const char *role);

/* palloc'ed text, which ends with a code that says whose transaction it is (node_xact_id_code) */
#define NODE_XACT_CODE_LEN	17
extern char *node_xact_id_out(RaftXactId xact_id);
extern bool node_xact_id_in(const char *text, RaftXactId *xact_id, const char **code);

/*
 * Post the payload (parts are concatenated) and wait for the verdict.
 * Interrupts: a cancel withdraws the proposal if it was not taken yet
 * (NODE_WITHDRAWN), else continues waiting. quorum.commit_timeout, or a
 * terminate: NODE_UNAVAILABLE when it could be withdrawn, else NODE_UNKNOWN.
 * Never throws once the proposal is posted, except FATAL on postmaster death.
 * The caller turns the verdict into an error. must_abort (may be NULL) is
 * called whenever the latch is set: true withdraws if that is still possible.
 */
extern NodeVerdict node_propose(RaftXactId xact_id, const NodePart *parts, int nparts,
								bool (*must_abort) (void), NodeAnswer *answer);

/*
 * Like node_propose(), but the entry is the apply worker's, on this member too:
 * for what a session does in the middle of a transaction. NODE_COMMITTED:
 * answer.index; it is not applied here yet (node_wait_applied). Nothing to be
 * abandoned afterwards.
 */
extern NodeVerdict node_submit(RaftXactId xact_id, const NodePart *parts, int nparts,
							   bool (*must_abort) (void), NodeAnswer *answer);

/*
 * Hand an entry over and do not wait for its fate; the applier owns it. False
 * when the worker does not take it within patience_us: it will not be in the log. For a
 * process that has no proposal of its own in flight; does not throw.
 */
extern bool node_send_off(RaftXactId xact_id, const NodePart *parts, int nparts, int64 patience_us);

/*
 * Sleep until applied_index >= index: true. False: deadline_us (of
 * node_monotonic_us(), 0: none) has passed. Ordinary interrupts: may throw.
 */
extern bool node_wait_applied(uint64 index, int64 deadline_us);

/* Sleep so long, or until the latch is set. Ordinary interrupts (may throw). */
extern void node_pause(long ms);

/* ---------- linearizable reads (readindex.c) ---------- */

/*
 * The read index: everything that was acknowledged anywhere before this call is
 * in the entries up to there (wait for them: node_wait_applied). Shared by
 * concurrent callers; without a round trip on a leader with a lease.
 * False: deadline_us has passed (0: none), without an answer. Ordinary interrupts.
 */
extern bool node_read_index(int64 deadline_us, uint64 *index);

/*
 * The newest thing known about the age of data: what was acknowledged before
 * *as_of_us (node_monotonic_us()) is in the entries up to *index. False: nothing
 * known yet. With a lease: the same as of now.
 */
extern bool node_freshness(int64 *as_of_us, uint64 *index);
extern bool node_freshness_is_now(uint64 *index);

/* The caller wants data no older than this: keep node_freshness() recent for a while. */
extern void node_want_freshness(int64 staleness_us, int64 now_us);

/*
 * After a commit, with interrupts held; never throws (applied.c). Wait until
 * entry `index` is applied on a majority of the voting members, or on all of
 * them. message: the members that had not applied when the time was over.
 */
typedef enum NodeApplied
{
	NODE_APPLIED = 1,
	NODE_APPLIED_LATE,			/* deadline_us has passed */
	NODE_APPLIED_INTERRUPTED,	/* a cancel or terminate is pending */
	NODE_APPLIED_HALTED			/* this member takes no part; message: why */
} NodeApplied;

extern NodeApplied node_wait_applied_elsewhere(uint64 index, bool all, int64 deadline_us,
											   char message[NODE_DETAIL_LEN]);

/*
 * Wait until applied_index == index - 1. False: must_abort returned true, the backend
 * is being terminated, a cancel is pending, or quorum.commit_timeout has passed; the
 * caller must then abort with 40003 (its entry stands, and goes to the apply worker
 * by node_commit_order_abandon).
 */
extern bool node_commit_order_wait(uint64 index, bool (*must_abort) (void));

/*
 * Bracket the commit record: node_commit_order_committing() as the last act of
 * PRE_COMMIT announces which xid is about to become visible under which
 * index (for node_snapshot_index); node_commit_order_done() at XACT_EVENT_COMMIT.
 */
extern void node_commit_order_committing(uint64 index, TransactionId xid);
extern void node_commit_order_done(uint64 index);
extern void node_commit_order_passed(uint64 first, uint64 last);	/* without effect, so
																	 * without a commit */

/*
 * To determine which entries a snapshot of this server holds
 * (replication_snapshot_index): the transaction that was last announced for entry
 * `index`; false: none, or too old to be known. The highest entry that was
 * announced or applied; and the one up to which everything was applied at server
 * start.
 */
extern bool node_commit_xid(uint64 index, FullTransactionId *xid);
extern bool node_commit_is_empty(uint64 index); /* known to have no effect */

/* ... and the first entry that this transaction carries (a batch ends with index). */
extern bool node_commit_covers(uint64 index, uint64 *first, FullTransactionId *xid);
extern uint64 node_committing_index(void);
extern uint64 node_start_index(void);
extern void node_commit_order_abandon(void);

/* The slot's state, for detectors: is this process waiting for a verdict? */
typedef enum NodeWaitState
{
	NODE_WAIT_NONE = 0,
	NODE_WAIT_VERDICT,			/* proposed, not decided */
	NODE_WAIT_COMMIT_ORDER		/* decided, not committed here yet */
} NodeWaitState;

extern NodeWaitState node_wait_state(int procno);

/* Does a session wait for what the apply worker does: in COMMIT, or for a read level? Racy, too. */
extern bool node_anyone_waits(void);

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
extern bool node_apply_is_ready(void);

/*
 * What the Raft workers know of a transaction id. absent_upto: the status log says that it is
 * in none of the entries up to there; looked: it was consulted.
 */
typedef enum NodeXactStatus
{
	NODE_XACT_STATUS_UNKNOWN = 1,
	NODE_XACT_STATUS_COMMITTED,
	NODE_XACT_STATUS_ABORTED,
	NODE_XACT_STATUS_IN_PROGRESS,
	NODE_XACT_STATUS_EVIDENCE	/* the status log has to rule out more entries */
} NodeXactStatus;

/*
 * role, of NAMEDATALEN bytes, is set with IN_PROGRESS while the transaction is open in
 * a session that has not reached COMMIT: with decide it is aborted instead. may_abort: so
 * may one whose origin does not answer; else that is IN_PROGRESS, too.
 */
extern NodeXactStatus node_ask_xact_status(RaftXactId xact_id, bool looked, uint64 absent_upto,
										   bool decide, bool may_abort, char *role);

/* ---------- the apply worker's side (commit_order.c) ---------- */

/*
 * Called by the apply worker once, when it knows the origin's progress; from
 * then on the Raft worker starts (or continues) and publishes commits.
 * node_apply_not_ready() takes it back with a reason shown in quorum.status
 * (extension missing, stopped on an error ...).
 */
extern void node_apply_ready(uint64 applied_index);
extern void node_apply_not_ready(const char *reason);
extern void node_apply_detail(const char *reason);	/* NULL clears */

/* The apply worker cannot apply entry `index`, and why; 0, NULL: it continues. */
extern void node_apply_stopped(uint64 index, const char *reason);

/*
 * The apply worker, now and then (it is what lets old log go): every entry up
 * to index is applied here and the WAL of that is flushed.
 */
extern void node_set_flushed_index(uint64 index);

/* The apply worker found this entry damaged in the log: have it looked through. */
extern void node_log_suspect(uint64 index);

/* True when entry applied_index + 1 is published and is the applier's. */
extern bool node_apply_next(uint64 *index);

/* Largest i >= first such that first..i are all published and the applier's. */
extern uint64 node_apply_run_end(uint64 first, uint64 limit);

/* Directory of the log (for RlogReader), valid once a member. */
extern char *node_log_dir(void);

/* Wake the apply worker. */
extern void node_wake_apply(void);

/* SetLatch() that also reaches a session waiting on its futex (shmem.c). 0: no process. */
extern void node_wake_proc(uint32 procno_plus_one);

/* Its pid; 0: there has been none yet. */
extern int	node_apply_pid(void);

/* For the detector: the apply worker publishes its current entry, 0 = idle. */
extern void node_apply_busy(uint64 index);

/* ---------- table syncs (tablesync_state.c; the Raft worker's side: need_tablesync.c) ---------- */

/*
 * The role by which members log in here (sql_role.c). due: it needs this password;
 * done: it has the one that due() said was number `version`.
 */
extern bool node_sql_role_due(char password[NODE_SQL_PASSWORD_LEN], uint32 *version);
extern void node_sql_role_done(uint32 version);
extern void node_sql_own_password(char password[NODE_SQL_PASSWORD_LEN]);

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
} NodeSqlAddress;

/* All other members, palloc'ed; port 0 where it is not known or the member not reachable. */
extern NodeSqlAddress *node_sql_addresses(bool with_self, int *count);

typedef struct NodeTablesyncSource
{
	NodeSqlAddress sql;
	uint32		id;
	bool		is_leader;
	uint64		applied_index;
} NodeTablesyncSource;

/* An entry as a table sync needs it: with the newest configuration up to there. */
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

/* Must this server's tables be replaced by a table sync, of which entry at least? */
extern bool node_tablesync_wanted(uint64 *least);

/* Reachable members whose SQL port and progress are known, best first; palloc'ed. */
extern NodeTablesyncSource *node_tablesync_sources(int *count);

/*
 * A server that joins with tables of its own (former_member.c): may they replace a
 * table sync? The term of an entry, of whose log it continues behind; 0: not known. The
 * point of such a table sync has no configuration.
 */
extern bool node_tablesync_may_adopt(void);
extern uint64 node_tablesync_term(uint64 index);
extern void node_tablesync_adopted(void);

/* A server that is halted, and may join with the tables it has. */
extern bool node_has_former_tables(void);

/* Source: ERROR 40001 when that cannot be said of this entry (now). */
extern void node_tablesync_position(uint64 index, NodeTablesyncPoint *point);

/*
 * Receiver, the apply worker only. begun: a table sync of that entry is being
 * loaded; a learner's log may go on behind it at once, and the others keep
 * theirs. loaded: durable before it returns; to be called before the last
 * transaction, whose origin progress decides whether it is true. done: after it
 * was flushed; returns when the log agrees, and entries are applied again.
 */
extern void node_tablesync_begun(const NodeTablesyncPoint *point);
extern void node_tablesync_loaded(const NodeTablesyncPoint *point);
extern void node_tablesync_done(const NodeTablesyncPoint *point);
extern void node_tablesync_over(void);	/* given up, or done: nothing is being
										 * loaded */

/* After a start: was a table sync loaded up to its last transaction? */
extern bool node_tablesync_was_loaded(NodeTablesyncPoint *point);

/*
 * Session, before and while this server joins. probe: identifies the server at
 * that address. join: returns when this server is a learner. joined: it votes.
 */
extern void node_join_probe(const char *address, const char *token, bool replace,
							NodeSqlAddress *sql);
extern void node_join(const char *address, const char *token, bool replace);

/* This server dissolved its cluster, and may join another one, whose entries count from 1, too. */
extern void node_forget_progress(void);

/*
 * leave: the others go on; returns when that is committed. dissolve: the only member
 * has no log any more, and no cluster.
 */
extern void node_leave(void);
extern void node_dissolve(void);
extern bool node_joined(char *detail);	/* NODE_DETAIL_LEN: what it says
										 * meanwhile */

/* ---------- what the layer above hangs in ---------- */

/*
 * Called in the Raft worker every 2 ms while the apply worker has been busy with one
 * entry for longer than that: abort the process that blocks it. Must not throw or block. Set
 * while shared_preload_libraries are loaded.
 */
extern void (*node_apply_watch) (int apply_pid, uint64 index, int64 busy_us);

/* The code at the end of a transaction id's text, perhaps empty (consistency/xact_id_owner.c). */
extern void (*node_xact_id_code) (RaftXactId xact_id, char code[NODE_XACT_CODE_LEN]);

#endif							/* PGQ_NODE_H */
