/*-------------------------------------------------------------------------
 *
 * raft.h
 *		Public header of the consensus core, a pure state machine.
 *
 * No I/O, no clock, no threads, no random numbers of its own, no PostgreSQL.
 * Time (monotonic microseconds) and entropy come in with the inputs; what is
 * to be persisted, sent and applied comes out in one RaftReady.
 *
 * Calling pattern
 * ---------------
 *	1. any number of inputs: raft_tick, raft_recv, raft_propose, ...
 *	2. raft_take_ready(): the driver then
 *		a. truncates and appends out.entries to its log, writes hard state;
 *		b. sends out.msgs at once (the leader's appends overlap its own write);
 *		c. keeps out.msgs_after for when all writes returned so far are
 *		   durable (votes, acknowledgements, their rejections too);
 *		d. applies out.committed (all committed AND durable here).
 *	3. when the write of step a is durable: raft_append_done(), then (c).
 *
 * Ownership: everything in RaftReady belongs to the core and is valid
 * until the next call into it, except messages, which the driver owns
 * (raft_msg_free). Payloads are refcounted and never copied.
 *
 * Crash: nothing in here survives; raft_create() starts from hard state, the
 * log's entries and the configuration, all as they are on disk.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_RAFT_H
#define PGQ_RAFT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/format.h"

#define RAFT_NONE			0
#define RAFT_MAX_MEMBERS	64
#define RAFT_NAME_LEN		64
#define RAFT_ADDRESS_LEN	256
#define RAFT_ZONE_LEN		64
#define RAFT_INSTANCE_LEN	16

/* ---------- words ---------- */

/* Identifies one proposal; never reused. */
typedef struct RaftXactId
{
	uint32_t	node;
	uint32_t	incarnation;
	uint64_t	counter;
} RaftXactId;

/* A hybrid logical clock timestamp; opaque to the core. */
typedef struct RaftTimestamp
{
	int64_t		physical_us;
	uint32_t	logical;
	uint32_t	node;
} RaftTimestamp;

static inline bool
raft_xact_id_equal(RaftXactId a, RaftXactId b)
{
	return a.counter == b.counter && a.node == b.node && a.incarnation == b.incarnation;
}

/* Immutable, refcounted bytes. */
typedef struct RaftBuf
{
	uint32_t	refs;			/* one thread only */
	uint32_t	len;
	uint8_t    *data;			/* points after this struct, or into one of
								 * these: */
	struct RaftBuf *whole;		/* the buffer that this is a part of, or NULL */
	void	   *heap;			/* a block that was taken over, or NULL */
} RaftBuf;

extern RaftBuf *raft_buf_new(const void *data, size_t len); /* data NULL:
															 * uninitialised */

/* Take ownership of a malloc'd block. On failure (NULL) the caller keeps it. */
extern RaftBuf *raft_buf_take(void *heap, size_t len);

/* A slice of another buffer, which it keeps referenced. */
extern RaftBuf *raft_buf_part(RaftBuf *whole, size_t offset, size_t len);
extern RaftBuf *raft_buf_ref(RaftBuf *buf);
extern void raft_buf_unref(RaftBuf *buf);	/* NULL is fine */

typedef enum RaftEntryType
{
	RAFT_ENTRY_NOOP = 1,
	RAFT_ENTRY_DATA = 2,
	RAFT_ENTRY_CONF = 3			/* payload: raft_conf_encode */
} RaftEntryType;

typedef struct RaftEntry
{
	uint64_t	index;
	uint64_t	term;
	RaftTimestamp timestamp;
	RaftXactId	xact_id;
	uint8_t		type;
	RaftBuf    *data;			/* may be NULL */
} RaftEntry;

/* ---------- membership ---------- */

/* The numbers are part of the formats. */
typedef enum RaftMemberKind
{
	RAFT_KIND_DATA = 0,
	RAFT_KIND_WITNESS = 1,		/* has the log, but no state to give to others */
	RAFT_KIND_READ_ONLY = 2		/* never becomes a voter */
} RaftMemberKind;

typedef struct RaftMember
{
	uint32_t	id;
	bool		voter;			/* in the incoming (or only) configuration */
	bool		voter_outgoing; /* in the outgoing half of a joint
								 * configuration */
	bool		learner;
	char		name[RAFT_NAME_LEN];
	char		address[RAFT_ADDRESS_LEN];
	uint8_t		instance[RAFT_INSTANCE_LEN];
	uint8_t		kind;			/* RaftMemberKind */
	uint32_t	priority;		/* for leading; see preference.c */
	char		zone[RAFT_ZONE_LEN];	/* means nothing to the core */
} RaftMember;

/*
 * A cluster configuration, with members sorted by id. It is joint while any
 * voter_outgoing is set. A configuration takes effect as soon as its entry is
 * appended (Ongaro, section 4.1), and is undone if that entry is truncated. So
 * raft_conf() can still be undone; raft_committed_conf() cannot, and is the
 * one to save.
 */
typedef struct RaftConf
{
	uint64_t	index;			/* of the entry that made it */
	uint32_t	next_id;		/* ids are never reused */
	bool		joint;
	bool		explicit_leave; /* joint: stays so until raft_leave_joint() */
	uint32_t	nmembers;
	RaftMember	members[RAFT_MAX_MEMBERS];
} RaftConf;

/* Visits the members of a RaftConf, or of another struct with these two fields. */
#define foreach_member(m, set) \
	for (typeof(*(set)) *m##_of = (set); m##_of != NULL; m##_of = NULL) \
		for (typeof(m##_of->members[0]) *(m) = m##_of->members; \
			 (m) < m##_of->members + m##_of->nmembers; (m)++)

extern RaftBuf *raft_conf_encode(const RaftConf *conf);
extern bool raft_conf_decode(const void *data, size_t len, RaftConf *conf);

/* Why raft_conf_decode() refuses these bytes, whose checksum was right. */
extern FormatVerdict raft_conf_examine(const void *data, size_t len);
extern const RaftMember *raft_conf_find(const RaftConf *conf, uint32_t id);
extern bool raft_conf_valid(const RaftConf *conf);	/* sorted, flags and sizes
													 * make sense */

/* Of two members, the one of higher rank is to lead. A witness has the lowest. */
extern uint64_t raft_member_rank(const RaftMember *m);

/*
 * Up to which entry a witness may drop its log, given how far each member of
 * conf, in its order, has applied it. More data members must have an entry
 * than voters may fail, or it would be lost with a minority's disks.
 */
extern uint64_t raft_witness_may_drop(const RaftConf *conf, const uint64_t *applied);

/* ---------- messages ---------- */

typedef enum RaftMsgType
{
	RAFT_MSG_PREVOTE = 1,
	RAFT_MSG_PREVOTE_RESP,
	RAFT_MSG_VOTE,
	RAFT_MSG_VOTE_RESP,
	RAFT_MSG_APPEND,
	RAFT_MSG_APPEND_RESP,
	RAFT_MSG_HEARTBEAT,
	RAFT_MSG_HEARTBEAT_RESP,
	RAFT_MSG_TIMEOUT_NOW,
	RAFT_MSG_READ_INDEX,
	RAFT_MSG_READ_INDEX_RESP,
	RAFT_MSG_SNAPSHOT			/* your entries are compacted; sync to index
								 * or later */
} RaftMsgType;

typedef struct RaftMsg
{
	uint8_t		type;
	bool		reject;
	bool		transfer;		/* VOTE: leadership transfer, ignores
								 * stickiness; APPEND_RESP: entries
								 * acknowledged before are lost, hint is the
								 * last */
	uint32_t	from;
	uint32_t	to;
	uint64_t	term;
	uint64_t	index;			/* APPEND: prev index; APPEND_RESP: match or
								 * rejected prev; votes, TIMEOUT_NOW: last
								 * index; SNAPSHOT: last compacted */
	uint64_t	log_term;		/* term of index; rejections: hint's term */
	uint64_t	commit;
	uint64_t	hint;			/* rejections: where to try next; APPEND: the
								 * offer of an early commit; READ_INDEX_RESP:
								 * 1 if index is only offered so far;
								 * HEARTBEAT_RESP: nonvoting_until */
	uint64_t	context;		/* read round / read id; APPEND: 1 if success
								 * needs no answer */
	RaftTimestamp timestamp;
	uint8_t		instance[RAFT_INSTANCE_LEN];	/* sender's */
	uint32_t	nentries;
	RaftEntry  *entries;		/* each holds a reference to its payload.
								 * SNAPSHOT: one, type CONF, the newest
								 * committed configuration */
} RaftMsg;

extern void raft_msg_free(RaftMsg *msg);	/* frees entries, not msg itself */

/*
 * Wire form (codec.c): fixed header, then per entry a fixed header; payloads
 * are separate parts, so nothing is copied. encode: *head is malloc'ed with
 * everything but the payloads; parts are emitted through the callback in order.
 */
typedef void (*RaftPartFn) (void *arg, const void *data, size_t len);
extern uint8_t *raft_msg_encode(const RaftMsg *msg, RaftPartFn part, void *arg);
extern bool raft_msg_decode(const void *data, size_t len, RaftMsg *msg);

/* Is the message, or a configuration in it, of a newer format? */
extern bool raft_msg_is_newer(const void *data, size_t len);

/* Likewise, but a large payload references buf instead of being copied. */
extern bool raft_msg_decode_buf(RaftBuf *buf, RaftMsg *msg);

/* ---------- configuration of the core ---------- */

typedef struct RaftConfig
{
	uint32_t	id;
	uint8_t		instance[RAFT_INSTANCE_LEN];
	int64_t		election_timeout_us;	/* drawn from [T, 2T) */
	int64_t		heartbeat_interval_us;
	uint32_t	max_message_bytes;	/* of entries in one append; one entry
									 * always fits */
	uint32_t	max_inflight_messages;
	uint64_t	max_inflight_bytes;
	uint64_t	max_uncommitted_bytes;
	uint64_t	cache_bytes;	/* recent entries kept in memory */
	uint32_t	max_apply_entries;
	bool		lease_reads;	/* reads on the leader without a round while
								 * its lease holds; may change at any time */
	int64_t		lease_us;		/* the same on all members, since a restart
								 * waits it out; 0 where none has lease_reads */
	bool		early_commit;	/* as leader, offer early commits (README);
								 * every member must understand them */
	int64_t		settle_us;		/* how long a voter of higher priority must
								 * have kept up before it is given the lead */
} RaftConfig;

extern void raft_config_default(RaftConfig *config);

typedef struct RaftHardState
{
	uint64_t	term;
	uint32_t	vote;
	uint64_t	commit;
} RaftHardState;

typedef struct RaftTermRun
{
	uint64_t	first_index;
	uint64_t	term;
} RaftTermRun;

/* What is on disk. first_index - 1 is the last compacted entry, or 0. */
typedef struct RaftDisk
{
	RaftHardState hard;
	RaftConf	conf;			/* newest committed one that was saved
								 * (raft_committed_conf) */
	uint64_t	first_index;
	uint64_t	prev_term;		/* term of first_index - 1 */
	uint64_t	last_index;
	const RaftTermRun *runs;
	size_t		nruns;
	const RaftConf *confs;		/* the decoded payloads of all CONF entries in
								 * the log above conf.index, ascending; .index
								 * set to the entry's index */
	size_t		nconfs;
	uint64_t	applied;		/* 0: commit_first starts at first_index; else
								 * behind this */

	/*
	 * If nonzero, entries up to here were acknowledged but some have been
	 * lost (rlog_salvage). The member neither votes nor campaigns until its
	 * log is durable and committed up to here, which RaftReady.recovered
	 * reports.
	 */
	uint64_t	nonvoting_until;
} RaftDisk;

typedef enum RaftRole
{
	RAFT_FOLLOWER = 0,
	RAFT_PRECANDIDATE,
	RAFT_CANDIDATE,
	RAFT_LEADER
} RaftRole;

typedef enum RaftStatus
{
	RAFT_OK = 0,
	RAFT_NOT_LEADER,
	RAFT_TRANSFERRING,			/* leadership is being handed over */
	RAFT_BUSY,					/* uncommitted size or a pending configuration
								 * change */
	RAFT_UNKNOWN_MEMBER,
	RAFT_INVALID,
	RAFT_FENCED,				/* the disk contradicts what this member
								 * acknowledged */
	RAFT_NO_MEMORY,
	RAFT_WRONG_INSTANCE			/* another server uses this member's id;
								 * message ignored */
} RaftStatus;

typedef struct Raft Raft;

/* ---------- output ---------- */

typedef struct RaftLoad
{
	uint32_t	peer;
	uint64_t	first_index;	/* entries wanted from the log for this peer */
	uint64_t	last_index;
	uint32_t	max_bytes;
} RaftLoad;

typedef struct RaftRead
{
	uint64_t	id;
	bool		ok;				/* false: no leader or it changed: ask again */
	uint64_t	index;
} RaftRead;

typedef struct RaftReady
{
	bool		hard_changed;
	bool		must_sync;		/* term, vote or entries: must be durable
								 * before msgs_after */
	RaftHardState hard;
	uint64_t	truncate_from;	/* 0: no; else cut the log from here first */
	const RaftEntry *entries;	/* to append */
	size_t		nentries;
	RaftMsg    *msgs;
	size_t		nmsgs;
	RaftMsg    *msgs_after;
	size_t		nmsgs_after;
	uint64_t	append_id;		/* give it to raft_append_done() when durable;
								 * 0: not wanted */
	uint64_t	commit_first;	/* 0: nothing; committed and durable here */
	uint64_t	commit_last;
	uint64_t	known_commit;	/* with these writes the log is final up to
								 * here; 0: no news */
	const RaftLoad *loads;
	size_t		nloads;
	const RaftRead *reads;
	size_t		nreads;
	bool		role_changed;	/* role, leader or term */
	bool		conf_changed;	/* raft_conf() has changed */
	bool		recovered;		/* the lost entries are durable again */
	bool		conf_committed; /* raft_committed_conf() changed and is
								 * durable; save it */

	/*
	 * The entries that we need are compacted on the leader. The driver must
	 * run a table sync at install_index or later, trying install_from first,
	 * make it durable and call raft_installed(). Set in every ready until
	 * then.
	 */
	bool		install;
	uint32_t	install_from;
	uint64_t	install_index;
	uint64_t	install_term;

	/*
	 * After raft_installed(), where the log had no such entry: drop the whole
	 * log, before truncate_from and entries, and continue after this one. 0:
	 * no. conf_committed is set in the same ready; that configuration must be
	 * durable no later than the reset.
	 */
	uint64_t	reset_index;
	uint64_t	reset_term;
	int64_t		next_deadline_us;
} RaftReady;

/* ---------- lifecycle ---------- */

/* RAFT_FENCED: commit above the log's end and the like; *raft is NULL then. */
extern RaftStatus raft_create(const RaftConfig *config, const RaftDisk *disk,
							  int64_t now_us, uint64_t entropy, Raft **raft);
extern void raft_free(Raft *r);
extern void raft_set_config(Raft *r, const RaftConfig *config); /* timeouts, sizes */

/* ---------- inputs ---------- */

extern void raft_tick(Raft *r, int64_t now_us, uint64_t entropy);
extern void raft_set_timestamp(Raft *r, RaftTimestamp timestamp);	/* for messages from now
																	 * on */

/* Takes over msg's entries (raft_msg_free is not needed any more). */
extern RaftStatus raft_recv(Raft *r, RaftMsg *msg, int64_t now_us);

/* Leader only. Payload references are taken over when RAFT_OK. */
extern RaftStatus raft_propose(Raft *r, uint8_t type, RaftTimestamp timestamp, RaftXactId xact_id,
							   RaftBuf *data, uint64_t *index);

/*
 * Leader only: the others are to commit the last entry early, if they can. For
 * an entry that another member has proposed this goes without saying.
 */
extern void raft_await_everywhere(Raft *r);

/*
 * Leader only: change to the voters and learners of *target. If more than one
 * voter changes, we go through a joint configuration and leave it
 * automatically.
 */
extern RaftStatus raft_propose_conf(Raft *r, const RaftConf *target, RaftTimestamp timestamp,
									RaftXactId xact_id, uint64_t *index);

/*
 * Report that the writes of the ready with this append_id, and of all
 * earlier ones, are durable.
 */
extern void raft_append_done(Raft *r, uint64_t append_id, int64_t now_us);

/* Leader only: leave a joint configuration that was made with explicit_leave. */
extern RaftStatus raft_leave_joint(Raft *r, RaftTimestamp timestamp, RaftXactId xact_id, uint64_t *index);

/*
 * Leader only: transfer leadership. Transferring to self cancels a transfer in
 * progress. It ends with a new leader (role_changed), or after an election
 * timeout with raft_transferee() back at 0.
 */
extern RaftStatus raft_transfer(Raft *r, uint32_t to, int64_t now_us);
extern uint32_t raft_transferee(const Raft *r);
extern void raft_campaign(Raft *r, int64_t now_us);

/* The connection to this peer dropped: if it leads, elect soon. */
extern void raft_peer_down(Raft *r, uint32_t peer, int64_t now_us);
extern void raft_peer_up(Raft *r, uint32_t peer, int64_t now_us);

/* Queue to this peer is full, or drained: stop and resume sending entries. */
extern void raft_peer_paused(Raft *r, uint32_t peer, bool paused);

/* Leader: this peer could not serve as leader now, whatever its rank; or can again. */
extern void raft_peer_unfit(Raft *r, uint32_t peer, bool unfit);

/* When the lead is offered, this member outranks all others; or RAFT_NONE. */
extern void raft_prefer(Raft *r, uint32_t member);

/*
 * Entries that a RaftLoad requested; n = 0: they are gone (compacted). References
 * to payloads are taken over, the array is not.
 */
extern void raft_loaded(Raft *r, uint32_t peer, RaftEntry *entries, size_t n, int64_t now_us);

/* Linearizable read; ends with a RaftRead of this id. */
extern void raft_read_index(Raft *r, uint64_t id, int64_t now_us);

/* The log was cut below first_index. */
extern void raft_compacted(Raft *r, uint64_t first_index);

/*
 * A table sync of the state at index is durable here; conf is the newest committed
 * configuration at that index. RAFT_INVALID: older than what is committed here.
 */
extern RaftStatus raft_installed(Raft *r, uint64_t index, uint64_t term, const RaftConf *conf,
								 int64_t now_us);

extern void raft_take_ready(Raft *r, RaftReady *out);

/* ---------- queries ---------- */

extern RaftRole raft_role(const Raft *r);
extern uint64_t raft_term(const Raft *r);
extern uint32_t raft_leader(const Raft *r);
extern uint64_t raft_commit_index(const Raft *r);
extern uint64_t raft_last_index(const Raft *r);
extern uint64_t raft_term_at(const Raft *r, uint64_t index);	/* 0: not known */
extern const RaftConf *raft_conf(const Raft *r);	/* in force */
extern const RaftConf *raft_committed_conf(const Raft *r);
extern bool raft_is_fenced(const Raft *r);
extern bool raft_is_recovering(const Raft *r);	/* nonvoting_until is not
												 * reached yet */
extern bool raft_has_quorum(const Raft *r, int64_t now_us); /* leader: in recent
															 * contact with a
															 * majority; else: knows
															 * a leader */
extern bool raft_is_promotable(const Raft *r);

/* Leader with lease_reads: does its lease hold? Check again after a read that used it. */
extern bool raft_lease_valid(const Raft *r, int64_t now_us);

/*
 * When the lease expires; 0 if there is none, INT64_MAX if we are the only
 * voter. Sending a later message from the core (a leadership transfer, a
 * configuration) can invalidate the result, so call this again before sending.
 */
extern int64_t raft_lease_until(const Raft *r);

/* Leader: this learner keeps up, so making it a voter costs no availability. */
extern bool raft_caught_up(const Raft *r, uint32_t peer);

typedef struct RaftPeerStatus
{
	uint64_t	match;
	uint64_t	next;
	bool		recent_active;
	int64_t		last_contact_us;
	bool		replicating;	/* neither probing nor waiting for a table
								 * sync */
	bool		snapshot;		/* waiting for a table sync */
	uint32_t	inflight_messages;
	uint64_t	inflight_bytes;
} RaftPeerStatus;

extern bool raft_peer_status(const Raft *r, uint32_t peer, RaftPeerStatus *status);

/*
 * Called where the core finds its own state broken (never because of input).
 * Must not return; NULL: abort().
 */
extern void (*raft_on_assert) (const char *file, int line, const char *expr);

#endif							/* PGQ_RAFT_H */
