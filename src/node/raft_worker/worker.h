/*-------------------------------------------------------------------------
 *
 * worker.h
 *		State and functions of the Raft worker.
 *
 * One process, one thread of our own. Callbacks of libuv and of the transport
 * only feed the core and queues; nothing in them throws (a longjmp would leave
 * uv_run half done). The work of a loop iteration is in worker_iterate()
 * (worker.c):
 *
 *		uv_run()			messages in: raft_recv, queues
 *		mailbox				proposals and requests of sessions
 *		proposals			certify, append; or forward to the leader
 *		ready_process()		the core's ready: send, write, publish commits
 *		tp_flush()			send all messages of this iteration together
 *
 * README.md lists the files.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_NODE_WORKER_H
#define PGQ_NODE_WORKER_H

#include "lib/small_file.h"
#include "lib/splitmix.h"
#include "node/node.h"

#include <uv.h>

#include "node/clock/clock_shmem.h"
#include "lib/ilist.h"
#include "node/shared_state.h"
#include "node/timeouts.h"
#include "log/rlog.h"
#include "lib/message.h"
#include "raft/history.h"
#include "transport/transport.h"
#include "node/raft_worker/entry_kind.h"
#include "node/raft_worker/former_member.h"
#include "node/writer/writer.h"

#define INCARNATION_FILE		"boot"
#define INCARNATION_MAGIC		"PGQSTART"
#define WORKER_REMOVED_NAME		"removed"
#define WORKER_REMOVED_FILE		NODE_DIRECTORY "/" WORKER_REMOVED_NAME
#define WORKER_PENDING_BUCKETS	1024
#define WORKER_FEED_ENTRIES		65536	/* read again at start */
#define WORKER_REMOTE_MAX_BYTES	(Size) (256 * 1024 * 1024)

/*
 * ---------- messages of our own ----------
 *
 * Structs here, bytes between members: a new field goes to the end of its table in
 * wire.c, and is zero when it comes from a member that does not have it yet.
 */

#define WIRE_SOCKET_DIR_LEN 128

/* Is a forwarded entry well-formed? Applies to all kinds. */
typedef enum EntryForm
{
	ENTRY_MALFORMED,
	ENTRY_WELL_FORMED,
	ENTRY_UNFINISHED			/* continue in the next loop iteration */
} EntryForm;

typedef enum WireType
{
	WIRE_RAFT = 1,				/* raft_msg_encode */
	WIRE_FORWARD,				/* WireForward and payload: a proposal for the
								 * leader */
	WIRE_VERDICT,				/* WireVerdict: why it was not appended */
	WIRE_PING,
	WIRE_PONG,
	WIRE_ADMIN,
	WIRE_ADMIN_REPLY,
	WIRE_ASK,					/* WireAsk: request a transaction's status */
	WIRE_ANSWER,
	WIRE_APPLIED_ASK,			/* WireAppliedAsk: subscribe to the applied index */
	WIRE_APPLIED,				/* WireApplied */
	WIRE_WITHDRAW,				/* WireWithdraw: withdraw a proposal */
	WIRE_FLOOR = 13,			/* WireFloor (floors.h) */
	WIRE_WATERMARK,				/* Watermark */
	WIRE_UNSENT_ASK,			/* WireUnsentAsk (unsent.h) */
	WIRE_UNSENT,				/* WireUnsent */
	WIRE_TRIAL = 18,			/* WireTrial, and a request; only 1.3 sends it */
	WIRE_TRIAL_ANSWER,			/* WireTrial */
	/* 20 to 63: of kinds of log entries (EntryKind.message_type) */
	WIRE_JOIN = 64,				/* requests */
	WIRE_JOIN_REPLY
} WireType;

typedef struct WireForward
{
	uint64		term;			/* valid in this term only */
	RaftXactId	xact_id;
	RaftTimestamp timestamp;	/* the origin's clock: the entry's is larger */
	int64		age_us;			/* time since the proposal was taken */
	uint32		is_repeated;	/* it may have reached a leader before */
} WireForward;

/*
 * Sent in the same lane as proposals, so that it cannot overtake its proposal.
 */
typedef struct WireWithdraw
{
	uint64		term;
	RaftXactId	xact_id;
} WireWithdraw;

/* Answers of a leader beside NodeVerdict, in WireVerdict.verdict. */
#define WIRE_VERDICT_PARKED		100
#define WIRE_VERDICT_WITHDRAWN	101

typedef struct WireVerdict
{
	uint64		term;
	RaftXactId	xact_id;
	uint32		verdict;		/* NODE_REFUSED; NODE_UNAVAILABLE: not taken,
								 * try again */
	uint32		conflict_node;
	uint64		conflict_key;
	uint64		conflict_index;
	char		message[NODE_MESSAGE_LEN];	/* sent up to its end */
} WireVerdict;

/* What other members need to log in to the sender's SQL port (credentials.c). */
typedef struct WireSqlLogin
{
	uint8		key[NODE_SQL_KEY_LEN];
	uint8		mask[NODE_SQL_KEY_LEN]; /* zero unless it has two secrets */
	uint8		check[8];		/* of the password */
	uint32		certificate;	/* NodeSqlCertificate */
} WireSqlLogin;

typedef struct WireTrial
{
	RaftXactId	id;
} WireTrial;

#define WIRE_REMOVED_MAX	32

/* The members that were removed last (readmission.c); id 0: none. Also a file's content. */
typedef struct WireRemoved
{
	uint32		ids[WIRE_REMOVED_MAX];
	uint32		name_hashes[WIRE_REMOVED_MAX];
} WireRemoved;

/* How a member copes with the log (slow_members.c); all zero if it does. */
typedef struct Backlog
{
	int64		us;				/* estimated time to apply what is committed */
	uint64		ns_per_byte;	/* its speed */
	uint32		is_behind;		/* past quorum.max_member_lag */
	uint32		log_is_full;	/* of entries that it has not applied */
} Backlog;

typedef struct WirePing
{
	int64		sent_us;		/* sender's monotonic clock */
	int64		wall_us;
	uint64		applied_index;
	uint64		committed_index;	/* and durable at the sender */
	uint64		last_index;		/* durable */
	uint64		known_index;	/* committed index that the receiver once had */
	uint32		incarnation;
	uint32		recovering;		/* entries were lost, the core has them sent
								 * again */
	char		version[32];
	uint64		tablesync_index;	/* the sender is loading a table sync of
									 * this entry; 0 no */
	uint32		sql_port;		/* 0: members cannot log in yet */
	WireSqlLogin sql_login;
	char		socket_dir[WIRE_SOCKET_DIR_LEN];
	uint64		stopped_index;	/* the sender cannot apply this entry; 0 */
	char		stopped_reason[NODE_REASON_LEN];
	NodeReport	report;
	uint32		idle;			/* the sender has no clients (pacing.c) */
	NodeTicket	ticket;
	WireRemoved removed;
	Backlog		backlog;
	WriterNews	writer;
	char		address[NODE_ADDRESS_LEN];	/* the sender's quorum.address */
	/* its RaftHistory follows */
} WirePing;

typedef struct WirePong
{
	int64		sent_us;		/* as in the ping */
	int64		wall_us;
	int64		clock_us;		/* clock_reached_us() */
	int64		lead_us;		/* how far the ping's sender is behind us */
	uint64		applied_index;
} WirePong;

typedef enum AdminKind
{
	ADMIN_ADD = 1,
	ADMIN_REMOVE,
	ADMIN_TRANSFER,
	ADMIN_ADDRESS,
	ADMIN_ALTER = 6				/* 5 is refused */
} AdminKind;

typedef struct WireAdmin
{
	uint64		id;				/* the asking member's */
	uint32		kind;			/* AdminKind */
	char		name[NODE_NAME_LEN];
	char		address[NODE_ADDRESS_LEN];
	MemberChange change;		/* ADMIN_ALTER, ADMIN_REMOVE */
} WireAdmin;

typedef struct WireAdminReply
{
	uint64		id;
	int32		sqlstate;		/* 0: done; -1: not leader, try again */
	char		message[NODE_DETAIL_LEN];
} WireAdminReply;

typedef enum QueryAs
{
	QUERY_AS_ORIGIN = 1,
	QUERY_AS_LEADER
} QueryAs;

typedef struct WireAsk
{
	uint64		id;
	RaftXactId	xact_id;
	uint32		origin;			/* QueryAs */
	uint32		decide;			/* QUERY_AS_ORIGIN: as in
								 * NodeXactStatusRequest */
	uint64		absent_upto;	/* QUERY_AS_LEADER: what the status log says */
	uint64		may_abort;		/* QUERY_AS_LEADER: the leader may mark it
								 * aborted */
} WireAsk;

typedef struct WireAnswer
{
	uint64		id;
	uint32		xact_status;	/* XactStatus */
	char		role[NAMEDATALEN];	/* XACT_STATUS_IN_PROGRESS: of
									 * node_ask_xact_status() */
} WireAnswer;

typedef struct WireJoin
{
	uint32		version;		/* WIRE_JOIN_VERSION */
	uint32		catalog_version;
	uint32		probe;			/* only identify yourself, or WIRE_PROBE_STANDING */
	uint32		replace;
	uint8		instance[RAFT_INSTANCE_LEN];
	char		name[NODE_NAME_LEN];
	char		address[NODE_ADDRESS_LEN];
	uint32		former_id;		/* if its data directory was a member's */
	uint32		has_left;		/* by leave_cluster() */
	NodeTicket	ticket;			/* from the token */
	uint32		has_kind;		/* else the cluster chooses it */
	uint32		kind;			/* RaftMemberKind */
} WireJoin;

#define WIRE_JOIN_VERSION 3
#define WIRE_PROBE_STANDING 2

/* The answer to that probe (discover.c). */
typedef enum WireStanding
{
	STANDING_MEMBER = 0,
	STANDING_FOUNDING = 1,		/* a member of a cluster that is being founded */
	STANDING_NO_QUORUM = 2,		/* a member that cannot admit another */
	STANDING_FORMER = 3,		/* it has the tables of a cluster, and no log */
	STANDING_NEVER = 4,
	STANDING_BUSY = 5,			/* ask again */
	STANDING_HEARS_TWIN = 6		/* a member that has lately heard one of the
								 * asker's name or address */
} WireStanding;

/* %s: the name */
#define JOIN_NAME_IS_TAKEN \
	"the cluster already has a member named \"%s\", which is another server or this one before it lost its data; " \
	"join_cluster(address, replace => true) takes its place"

typedef struct WireJoinReply
{
	int32		sqlstate;		/* 0: member; -1: try address (or later, if
								 * empty) */
	uint32		id;
	uint8		cluster_id[16];
	char		address[NODE_ADDRESS_LEN];
	char		message[NODE_DETAIL_LEN];
	uint64		conf_index;		/* of the configuration that has the new
								 * member */
	/* the responding member: */
	char		name[NODE_NAME_LEN];
	uint32		sql_port;
	WireSqlLogin sql_login;
	char		socket_dir[WIRE_SOCKET_DIR_LEN];
	uint32		standing;		/* a WireStanding */
	uint32		list_checksum;	/* of its quorum.peers */
	uint32		kind;			/* to a probe, that of the new member; with
								 * the standing, its own quorum.member_kind */
	char		database[NAMEDATALEN];	/* with the standing: quorum.database */
	char		superuser[NAMEDATALEN]; /* and the role that initdb has made */
	uint32		is_encrypted;	/* the cluster allows no plain text */
	/* sqlstate 0: an encoded RaftConf follows */
} WireJoinReply;

/* ---------- proposals ---------- */

/*
 * A large proposal being copied from its slot over several iterations. The
 * slot stays in SLOT_TAKING, so its session keeps waiting; a restarted worker
 * begins the copy again.
 */
typedef struct LargeTake
{
	RaftBuf    *buf;			/* NULL: none */
	Size		done;
	int			procno;
	RaftXactId	xact_id;
	const uint8 *from;
	dsm_segment *mapping;
} LargeTake;

/* A proposal that another member forwarded to us. */
typedef struct RemoteProposal
{
	dlist_node	link;
	uint32		from;
	uint64		term;
	RaftXactId	xact_id;
	RaftBuf    *data;
	WsReader	reader;
	EntryForm	form;			/* as far as it was read */
	uint64		waits_for;
	int64		age_us;
	int64		arrived_us;
} RemoteProposal;

/* ---------- peers ---------- */

typedef struct PeerInfo
{
	uint32		id;
	bool		up;				/* tp_send works, and it has our history */
	char		listed_address[NODE_ADDRESS_LEN];	/* in the configuration */
	bool		port_is_closed; /* at the last attempt to connect */
	char		refusal[NODE_REASON_LEN];	/* why authentication fails, if so */
	RaftHistory history;		/* this and the next two: from its last ping */
	uint64		committed_index;
	bool		recovering;
	bool		has_applied;
	uint64		applied_index;
	uint64		known_index;	/* committed, and durable there: final */
	uint64		tablesync_index;	/* it is loading a table sync of this
									 * entry; 0 no */
	uint32		sql_port;
	WireSqlLogin sql_login;
	char		socket_dir[WIRE_SOCKET_DIR_LEN];
	uint64		stopped_index;	/* it cannot apply this entry; 0 */
	char		stopped_reason[NODE_REASON_LEN];
	bool		heard;			/* a ping came since we started */
	bool		says_removed;
	bool		says_unknown;	/* this and the next: see newcomer.c */
	RaftMember	announced;
	uint32		name_hash;		/* this and the next: see readmission.c */
	NodeTicket	ticket;
	int64		gone_us;		/* when it left the configuration */

	/* subscriptions to applied indexes (applied.c) */
	uint64		reported_applied;	/* by the peer, over this connection */
	uint64		request_upto;	/* by us, over this connection; 0 nothing */
	uint64		wants_from;		/* the peer's subscription to ours */
	uint64		wants_upto;		/* 0: nothing */
	uint64		wants_reported; /* what we last sent it */
	char		version[32];
	uint32		library_version;	/* the same as a number */
	int64		applied_us;		/* when it reported applied_index */
	NodeReport	report;
	Backlog		backlog;
	int64		lead_us;		/* how far we were behind it at our last ping */
	uint64		lead_index;		/* its applied index then */
	int64		slow_since_us;	/* since when all pings were slow; 0: no */
	bool		is_distant;		/* see distance.c */

	/* why entries are not sent to it at the moment */
	bool		full;			/* the transport's queue is full */
	bool		idle;			/* this and the next two: see pacing.c */
	bool		spare;
	bool		held;
} PeerInfo;

/* pacing.c */
typedef struct Pacing
{
	int64		client_us;		/* when a client was last seen */
	bool		idle;
	bool		reported_idle;	/* in the last pings */
	int64		window_us;		/* when counting entries began, ... */
	uint64		window_index;	/* ... and at which one */
	bool		busy;			/* the last window had a high entry rate */
	bool		only_locks;		/* no rows were changed in the last window */
	bool		gathering;		/* proposals wait for the next round */
	bool		holding;		/* in this loop iteration */
	int64		release_us;		/* while busy: when the next one does not hold */
	int64		collected_us;	/* when the mailbox was last collected or
								 * empty */
} Pacing;

/* ---------- lag.c ---------- */

#define LAG_POINTS	600

/* The log ended with this entry, after so many bytes since the worker's start. */
typedef struct LagPoint
{
	uint64		index;
	uint64		bytes;
	int64		at_us;
} LagPoint;

typedef struct LagRing
{
	LagPoint	points[LAG_POINTS];
	int			next;
	int			count;
} LagRing;

typedef struct LagHistory
{
	LagPoint	end;
	LagRing		fine;
	LagRing		coarse;
} LagHistory;

/* ---------- slow_members.c ---------- */

typedef struct ApplyWork
{
	double		us;
	double		entries;
	double		bytes;
} ApplyWork;

typedef struct SlowMembers
{
	Backlog		own;
	uint64		was_committed;	/* at the last review */
	ApplyWork	sampled;		/* totals when the last sample ended */
	ApplyWork	recent;			/* moving sums of this backlog's samples */
	int64		backlog_since_us;
	int64		in_time_us;		/* when the lag was last within its limit */
	int64		committing_us;	/* when commits last advanced, or had no need to */
	uint64		stored_bytes;	/* what is left of the log that a learner has
								 * stored during its table sync */
} SlowMembers;

/* ---------- writing the log ---------- */

/* What waits for one round of log I/O. */
typedef struct IoBatch
{
	RaftMsg    *msgs;			/* may leave when it is durable */
	size_t		nmsgs;
	size_t		cap;
	bool		writes;			/* something was queued in the log */
	uint64		append_id;		/* the newest one for raft_append_done(), or 0 */
	Size		bytes;
} IoBatch;

typedef enum WorkerState
{
	WORKER_ALONE,				/* no cluster */
	WORKER_RUNNING,
	WORKER_HALTED				/* not participating; see detail */
} WorkerState;

struct Worker
{
	uv_loop_t	loop;
	uv_timer_t	keepalive;		/* keeps the loop alive, or it would not poll */
	Transport  *tp;
	int64		now_us;			/* of this iteration */
	uint64		entropy;

	WorkerState state;
	MemberCause halt_cause;		/* it decides the phase (status.c) */
	bool		may_join_again; /* HALTED: removed, or a copy of another
								 * member */
	int64		retry_open_us;	/* HALTED: open again then; 0 never */
	bool		leaving;		/* shutting down */
	int64		leave_deadline_us;

	/* running */
	Rlog	   *log;
	RlogReader *reader;
	Raft	   *raft;
	uint8		cluster_id[16];
	uint8		instance[RAFT_INSTANCE_LEN];
	uint32		id;
	int64		deadline_us;	/* the core's */
	uint64		committed;		/* and durable here */
	uint64		noted_commit;	/* the core's, when its last output was
								 * processed */
	bool		needs_tablesync;	/* if so, no commits are published
									 * (need_tablesync.c) */
	bool		tablesync_marked;	/* the marker file exists */
	uint64		tablesync_least;	/* minimum index, from the marker */
	uint64		tablesync_offered;	/* index requested by the core, or 0 */
	bool		tablesync_procno_set;	/* the apply worker waits for the log */
	bool		tablesync_driven;
	int			tablesync_procno;
	RaftXactId	tablesync_xact_id;
	uint64		tablesync_index;
	bool		conf_dirty;
	int64		nonvoting_until_us; /* at the start: see receive.c */
	bool		recovering;		/* refetching lost entries (log_recovery.c) */
	uint64		last_at_open;	/* the log's last entry when it was opened */
	bool		tables_checked; /* against that, by check_applied() */
	bool		log_failed;		/* a write or fsync failed; never reopen */
	bool		clock_fenced;

	/* the entry that the apply worker cannot apply; 0: none */
	uint64		stopped_index;
	char		stopped_reason[NODE_REASON_LEN];

	/* listening */
	bool		listening;
	int64		listen_retry_us;
	bool		listen_logged;
	int64		listening_us;	/* since when */

	/* log I/O */
	IoBatch		batch;			/* being collected */
	bool		pool_started;
	RlogStatus	health;
	TpPart	   *parts;			/* scratch */
	int			nparts;
	int			parts_cap;

	/* proposals */
	dlist_head	queued;
	dlist_head	sent;
	dlist_head	parked;
	dlist_head	appended;
	int			npending;
	Pending    *buckets[WORKER_PENDING_BUCKETS];
	dlist_head	remote;
	Size		remote_bytes;
	int		   *posted;			/* procnos whose proposals were not taken yet */
	int			nposted;
	bool	   *is_posted;
	int64		retry_us;		/* leave queued ones alone until then */
	RaftXactId	certifying;		/* proposal being certified over several
								 * iterations, or 0 */
	bool		certifying_seen;	/* it is still queued */
	bool		reading;		/* another member's proposal is read over
								 * several iterations */
	bool		unfinished;		/* EntryKind.begin left something */
	LargeTake	taking;
	uint64		fed_from;		/* entries reported to their kinds already,
								 * not yet output */
	uint64		fed_to;
	uint64		rows_index;		/* no entry of the log above it changes rows
								 * of tables */
	uint64		unwoken_index;	/* published from here on without a wake-up;
								 * 0: none */
	bool		ring_limited;
	bool		leases_for_writer;	/* see node_want_lease() */
	uint64		watched_index;	/* last one published to the apply worker */
	int64		watch_us;
	int64		lag_since_us;
	int64		apply_missing_us;	/* no apply worker since then */

	/* administration */
	dlist_head	admin;
	dlist_head	xact_status;
	dlist_head	applied;		/* AppliedOp */
	int			napplied_wants; /* 0: no peer has wants_upto */
	int64		applied_us;		/* time of the next check */
	uint64		next_op;
	struct JoinOp *join;
	int64		announce_us;	/* of an address that changed */

	PeerInfo	peers[NODE_MAX_MEMBERS];
	int			npeers;
	Pacing		pacing;
	int64		ping_us;
	int64		report_us;		/* the next one is due */
	NodeReport	report;			/* this member's own */
	WireSqlLogin sql_login;		/* ours */
	WriterNews	writer_sent;	/* what peers know of the writer */
	uint32		sql_role_sent;	/* the password's version that peers know */
	uint32		exposed;		/* see NodeReport */
	uint64		certificate_expires;	/* seconds since 1970; 0: none */
	char		certificate_trouble[REPORT_FAILURE_LEN];	/* empty: none */
	LagHistory	lag;
	SlowMembers slow;

	/* status */
	uint32		shown_leader;	/* in the server's log */
	uint64		shown_term;
	bool		status_dirty;
	int64		status_us;
	char		detail[NODE_DETAIL_LEN];
	MemberCauses detail_causes;	/* of the trouble that detail describes */
	char		default_detail[NODE_DETAIL_LEN];	/* shown while there is no
													 * other detail */
	bool		forced_shown;	/* it is force_new_cluster.c's */
	int64		maintain_us;

	/* sleeping */
	int64		awake_us;		/* when the loop was due to wake up */
	int64		late_us;		/* how late it was; 0 from the second check on */
};

static inline HlcTimestamp
to_hlc(RaftTimestamp timestamp)
{
	return (HlcTimestamp)
	{
		timestamp.physical_us, timestamp.logical, timestamp.node
	};
}

static inline RaftTimestamp
from_hlc(HlcTimestamp timestamp)
{
	return (RaftTimestamp)
	{
		timestamp.physical_us, timestamp.logical, timestamp.node
	};
}

/* Visits the members of a configuration that vote in its incoming half. */
#define foreach_voter(m, conf) foreach_member(m, conf) if ((m)->voter)

/* incarnation.c */
extern uint32 seconds_since_2020(void);
extern uint32 incarnation_start(void);
extern uint32 incarnation_raise(uint32 seen);

/* open.c */
extern void worker_open(Worker *w);
extern void worker_set_identity(Worker *w);
extern void worker_listen(Worker *w);
extern void worker_configure(Worker *w);
extern void worker_review_lease(Worker *w);
extern RlogStatus worker_save_conf(Worker *w);

/* abort_markers.c */
extern void xact_status_note_marker(RaftXactId xact_id, uint64 index);
extern void xact_status_truncated(Worker *w, uint64 from);
extern uint64 abort_marker_index(RaftXactId xact_id);
extern bool abort_markers_have_room(int most);

/* credentials.c; an error has TP_TEXT_LEN bytes */
extern bool credentials_load(Worker *w, char *error);
extern bool credentials_reload(Worker *w, char *error);
extern bool credentials_are_left_out(void);
extern bool credentials_secret_is_cluster_id(const Worker *w);
extern bool credentials_create(Worker *w, char *error);
extern bool credentials_offer(Worker *w, const uint8 *token, size_t token_len, char *error);
extern bool credentials_keep(const uint8 *token, size_t token_len, char *error);
extern void credentials_sql_password(const WireSqlLogin *login, char *password);

/* distance.c */
extern void distance_note(Worker *w, PeerInfo *peer, int64 round_trip_us);

/* full_disk.c */
/* Publishes the cluster's room.  Call this when the log's health or a peer's report has changed. */
extern void full_disk_review_room(Worker *w);
extern void full_disk_fill_report(const Worker *w, NodeReport *report);

/* On the leader: may it append at all, and does this proposal fit? */
extern bool full_disk_allows_append(const Worker *w);
extern bool full_disk_allows_proposal(const Worker *w, const RaftBuf *data);

/* Would this peer be no better a leader than we are, because its disk is full? */
extern bool full_disk_disqualifies(const Worker *w, const PeerInfo *peer);

/*
 * These release the reserve.  Call them for each new data entry, when a write of the log has found
 * no space, and periodically.
 */
extern void full_disk_note_entry(const void *data, Size len);
extern void full_disk_note_blocked_log(void);
extern void full_disk_maintain(Worker *w);

/* history.c */
extern void history_load(const uint8 *cluster_id);
extern const RaftHistory *history_current(Worker *w);
extern void history_save(Worker *w);
extern uint64 history_save_former(const uint8 *cluster_id, RaftTermRun of_tables);
extern void history_forget(void);
extern bool history_compare(Worker *w, PeerInfo *peer);
extern bool history_admits(Worker *w, PeerInfo *peer, const RaftMsg *msg);
extern bool history_is_split_from(uint32 member);
extern bool history_is_outvoted(const Worker *w);
extern bool history_describe_split(const Worker *w, char *detail);

/* wal_stall.c */
/* When WAL was last seen to advance, or not to wait for its disk. To be called periodically. */
extern int64 wal_responsive_us(int64 now_us);

/* watch.c */
extern void watch_apply(Worker *w);
extern void watch_workers(Worker *w);	/* after watch_apply() */

/* readmission.c */
extern uint32 readmission_name_hash(const char *name);
extern void readmission_load(void);
extern void readmission_forget(void);
extern void readmission_note_removed(const RaftConf *conf, const PeerInfo *peer);
extern void readmission_note_returned(const RaftConf *conf);
extern void readmission_renew_ticket(Worker *w);
extern void readmission_fill_ping(WirePing *ping);
extern void readmission_take_ping(Worker *w, PeerInfo *peer, const WirePing *ping);
extern bool readmission_has_left(uint32 former_id);
extern bool readmission_allows(Worker *w, const WireJoin *join);

/* exposure.c */
extern void exposure_configure(void);
extern void exposure_review(Worker *w);

/* ready.c */
extern void ready_process(Worker *w);

/* log_io.c */
extern void io_collect_messages(IoBatch *batch, const RaftMsg *msgs, size_t n);
extern bool io_start(Worker *w);
extern void io_abandon(Worker *w);
extern int64 io_busy_since_us(void);
extern int	io_depth(void);

/* proposals_in.c */
extern void mailbox_init(Worker *w);
extern void mailbox_collect(Worker *w);
extern void mailbox_take_posted(Worker *w, const char *refusal);
extern void mailbox_copy_some(Worker *w);

/* propose.c */
extern void propose_run(Worker *w);
extern bool propose_may_take(const Worker *w);
extern void remote_forward(Worker *w, uint32 from, const WireForward *forward,
						   const uint8 *data, Size len, RaftBuf *kept);
extern void propose_verdict(Worker *w, uint32 from, const WireVerdict *v);
extern bool propose_has_work(const Worker *w);
extern void remote_withdraw(Worker *w, uint32 from, const WireWithdraw *wire);

/* publish.c */
extern void publish_commits(Worker *w);
extern bool check_applied(Worker *w);
extern bool tables_are_known(const Worker *w);
extern void truncate_log(Worker *w);

/* need_tablesync.c */
extern bool tablesync_open(Worker *w);
extern void tablesync_offered(Worker *w, const RaftReady *out);
extern void tablesync_review(Worker *w);
extern void tablesync_request(Worker *w, int procno, RaftXactId xact_id, NodeRequestKind kind,
							  const char *data, Size len);
extern void tablesync_run(Worker *w);

/* log_recovery.c */
extern RlogStatus log_recovery_open(Worker *w, const RlogOptions *options, const char *error);
extern void log_recovery_begin(Worker *w);
extern void log_recovery_compare(Worker *w, const PeerInfo *peer, uint64 known_index);
extern void log_recovery_check(Worker *w);
extern void log_recovery_reopen(Worker *w, uint64 index, const char *error);

/* wire.c */
#define WIRE_MAX_FIELDS		6144	/* of an encoded struct */

extern const MessageFormat *wire_format(uint8 type);	/* NULL: of a newer
														 * version */
extern Size wire_encode(uint8 type, const void *message, uint8 *out);
extern void wire_check(void);

/* peers.c */
extern bool tablesync_outlasts_log(const Worker *w, const PeerInfo *peer);
extern void worker_hand_over(Worker *w);
extern void peer_keep(Worker *w, const RaftMember *m);
extern void peer_sync(Worker *w);
extern PeerInfo *peer_find(Worker *w, uint32 id);
extern bool peer_is_up(Worker *w, uint32 id);
extern bool peer_is_connected(const Worker *w, const PeerInfo *peer);

extern void peer_send_raft(Worker *w, RaftMsg *msg);
extern bool worker_may_campaign(const Worker *w);
extern int64 worker_tick_us(const Worker *w);
extern bool peer_is_unfit(Worker *w, uint32 id);
extern void peers_report_fitness(Worker *w);

/* membership.c */
extern void join_introduce(const Worker *w, WireJoinReply *reply);
extern void admin_request(Worker *w, int procno, RaftXactId xact_id, NodeRequestKind kind,
						  const char *data, Size len);
extern void admin_message(Worker *w, uint32 from, const WireAdmin *wire);
extern void admin_reply(Worker *w, uint32 from, const WireAdminReply *reply);
extern void admin_add(Worker *w, uint64 request, const WireJoin *join);
extern bool admin_has_added(Worker *w, const RaftMember *m, const uint8 *instance);
extern void admin_run(Worker *w);
extern void admin_drop(Worker *w);
extern void admin_announce_address(Worker *w);
extern void admin_confirm_removal(Worker *w);

/* former_member.c */
extern bool log_open_aside(const char *directory, bool may_be_torn, Rlog **log, char *error);

/* join.c */
extern void join_create_cluster(Worker *w, int procno, RaftXactId xact_id);
extern void join_begin(Worker *w, int procno, RaftXactId xact_id, const char *data, Size len,
					   bool probe);
extern void join_dissolve(Worker *w, int procno, RaftXactId xact_id);
extern void join_run(Worker *w);
extern bool log_finish_change(Rlog *log, RlogStatus status, char *error);
extern bool draw_cluster_id(Worker *w, int procno, RaftXactId xact_id, uint8 *id);
extern void conf_of_founder(RaftConf *conf, uint32 id, const uint8 *instance);
extern void begin_membership(Worker *w, int procno, RaftXactId xact_id);

/* discover.c */
extern void discover_run(Worker *w);
extern void discover_configure(void);
extern void discover_answer(Worker *w, const WireJoin *question, WireJoinReply *reply);
extern void join_request(Worker *w, uint64 request, const char *name, const WireJoin *join);
extern void join_refuse_plain(void *worker, uint64_t request);

/* other_version.c; reason has NODE_DETAIL_LEN bytes */
extern FormatVerdict other_version_check_files(char *reason);
extern void other_version_maintain(Worker *w);
extern bool other_version_is_too_old(const PeerInfo *peer);
extern void other_version_note_peer(Worker *w, PeerInfo *peer, const char *version);
extern void other_version_fill_ping(const PeerInfo *peer, WirePing *ping);
extern bool other_version_describe_peer(const Worker *w, char *detail);

/* force_new_cluster.c */
#define FORCED_FILE		"forced"
#define FORCED_MAGIC	"PGQFORCE"

typedef struct ForcedFile
{
	uint8		cluster_id[16];
	char		detail[NODE_DETAIL_LEN - sizeof(uint64)];
	uint64		last_index;		/* of the former cluster; 0 in a file that does not tell */
} ForcedFile;

extern void force_begin(Worker *w, int procno, RaftXactId xact_id, bool tables_are_whole);

/* xact_status.c */
extern void xact_status_begin(Worker *w, int procno, RaftXactId slot_xact_id,
							  const NodeXactStatusRequest *request);
extern void xact_status_run(Worker *w);
extern void xact_status_drop(Worker *w);
extern void xact_status_ask(Worker *w, uint32 from, const WireAsk *ask);
extern void xact_status_answer(Worker *w, uint32 from, const WireAnswer *answer);

/* readindex.c */
extern void read_init(Worker *w);
extern bool read_run(Worker *w);
extern void read_answered(Worker *w, const RaftRead *answers, size_t n);
extern void read_wake(void);
extern void read_role_changed(Worker *w);
extern void read_forget(Worker *w);
extern int64 read_deadline(const Worker *w);
extern void read_publish_lease(Worker *w);

/* lag.c */
extern void lag_note_appended(Worker *w, uint64 index, Size bytes);
extern void lag_of(const Worker *w, uint64 applied, int64 at_us, uint64 *bytes, int64 *lag_us);

/* slow_members.c */
extern void slow_members_review(Worker *w);
extern int64 slow_members_lead_over(const Worker *w, uint64 applied_index);
extern bool slow_members_may_hold(const Worker *w, const RaftPeerStatus *status);

/* status.c */
extern void force_show(Worker *w);
extern void force_review(Worker *w);
extern void status_quorum(Worker *w);
extern void status_report(Worker *w);
extern void status_progress(Worker *w);
extern void status_publish(Worker *w);

/* state.c */
extern void answer_slot(int procno, RaftXactId xact_id, NodeVerdict verdict, uint64 index,
						const char *message);
extern void answer_request(Worker *w, int procno, RaftXactId xact_id, int sqlstate, const char *fmt,...) pg_attribute_printf(5, 6);
extern bool worker_has_other_voters(const Worker *w);
extern bool worker_leads(const Worker *w);
extern void worker_set_detail(Worker *w, const char *detail);
extern void worker_set_trouble(Worker *w, MemberCauses causes, const char *detail);
extern uint64 worker_entropy(Worker *w);
extern RaftMember *member_by_name(const RaftConf *conf, const char *name);
extern RaftMember *member_by_address(const RaftConf *conf, const char *address);

/* receive.c */
extern void peer_ping(Worker *w);
extern bool peer_create_transport(Worker *w);
extern void peer_maintain(Worker *w);

/* close.c */
extern void worker_halt_removed(Worker *w);
extern MemberCause worker_cause_of_log(RlogStatus status);
extern void worker_halt_unreadable(Worker *w, const char *what, FormatVerdict verdict);
extern void worker_halt(Worker *w, MemberCause cause, int64 retry_us, const char *fmt,...) pg_attribute_printf(4, 5);
extern void worker_close(Worker *w);

/* sql_address.c */
extern void tablesync_socket_dir(char *dir, Size size);
extern void tablesync_sql_address(const char *address, const char *socket_dir, uint32 port,
								  const WireSqlLogin *login, NodeSqlAddress *sql);

/* pending.c */

/* Its kind is notified (entry_kind.h). */
extern void pending_notify(Worker *w, Pending *p, ProposalEvent event, uint64 index);
extern void pending_free(Worker *w, Pending *p);
extern void pending_set_state(Worker *w, Pending *p, PendingState state);
extern void pending_appended(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
							 uint64 result);
extern void pending_truncated(Worker *w, uint64 from);
extern void pending_forget_log(Worker *w);
extern void pending_give_up(Worker *w, const char *why);
extern void pending_jump(Worker *w, uint64 index);
extern void remote_free(Worker *w, RemoteProposal *rp);
extern void remote_drop(Worker *w);

/* append.c */
extern void ready_note_appended(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
								uint8 type, const void *data, Size len, RaftBuf *buf);

/* ---------- worker.c ---------- */

/* Background worker entry point. */
extern PGDLLEXPORT void node_raft_main(Datum arg);

/* pacing.c */
extern bool pacing_round_is_due(Worker *w);
extern int64 pacing_deadline(const Worker *w);
extern bool pacing_holds_commits(const Worker *w);
extern bool pacing_apply_can_wait(const Worker *w);
extern void pacing_begin(Worker *w);
extern void pacing_pause_peers(Worker *w);

/* ---------- entry_kind.c: calls all kinds that want to know ---------- */

extern const EntryKind *kind_of(const void *payload, Size len);
extern uint64 kinds_appended(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
							 const void *payload, Size len, RaftBuf *buf);
extern void kinds_truncated(Worker *w, uint64 from);
extern int64 kinds_deadline(const Worker *w);
extern void kinds_message(Worker *w, uint8 type, uint32 from, const void *message, const uint8 *rest, Size len);
extern const struct MessageFormat *kinds_format(uint8 type);
extern void kinds_request(Worker *w, uint32 request, int procno, RaftXactId xact_id, const char *data, Size len);

/* ---------- transactions.c ---------- */

extern const EntryKind transaction_entries;

/* In every loop iteration. True: work remains for the next. */
extern bool transactions_begin_iteration(Worker *w);

/* The index under which a recent entry, of any kind, carries this id; 0: none known. */
extern uint64 transaction_find(RaftXactId xact_id);

extern EntryForm transaction_read_some(WsReader *rd);

/* Ids of entries below may be forgotten already. */
extern uint64 transaction_ids_floor(void);

#endif							/* PGQ_NODE_WORKER_H */
