/*-------------------------------------------------------------------------
 *
 * state.h
 *		The states of this server as a member, and the facts that they follow from.
 *
 * A server is always in one phase, which the Raft worker sets. Further states
 * can hold on top of it, and several at once: a read-only member can be behind,
 * and cut off as well. Code that wants to know what it may do does not test
 * states. It names a need (permits.h).
 *
 * Everything is in shared memory, in atomics, so that reading takes no lock and
 * works in the HTTP thread. Each setter below names its only caller. A crash
 * leaves nothing: the Raft worker and the apply worker find the facts again.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MEMBER_STATE_H
#define PGQ_MEMBER_STATE_H

#include "postgres.h"

#include "port/atomics.h"

#include "raft/raft.h"

typedef enum MemberPhase
{
	PHASE_ALONE,				/* it has no log */
	PHASE_STARTING,				/* it has a log, which is not open yet */
	PHASE_RUNNING,
	PHASE_REMOVED,
	PHASE_FENCED,
	PHASE_STOPPED
} MemberPhase;

/*
 * The table in permits.c has a row for each. When several states stand in the
 * way of an operation, the one that comes first here is reported.
 */
typedef enum MemberState
{
	MEMBER_STANDBY,				/* in recovery, whatever the phase */

	/* PHASE_ALONE is one of these. The first that applies counts. */
	MEMBER_AWAITING_PEERS,		/* it is to become a member by quorum.peers */
	MEMBER_LOG_MISSING,			/* it is a member, but has lost its log */
	MEMBER_UNJOINED,			/* its settings ask for a cluster with one writer */
	MEMBER_PLAIN,

	/* The other phases in which it takes no part. */
	MEMBER_STARTING,
	MEMBER_REMOVED,
	MEMBER_FENCED,				/* its log contradicts its tables or the leader */
	MEMBER_STOPPED,				/* it cannot use its log, or is a copy */

	/* These hold on top of a phase. They do not count in PHASE_ALONE. */
	MEMBER_EMPTY,				/* it has joined, and applied no entry so far */
	MEMBER_WITNESS,
	MEMBER_READ_ONLY,
	MEMBER_APPLY_STARTING,		/* the apply worker has not opened the tables */
	MEMBER_LOADING,				/* its tables are incomplete until a table sync ends */
	MEMBER_SYNCING,				/* it needs a table sync; also while loading */
	MEMBER_CANNOT_APPLY,
	MEMBER_BEHIND,				/* by more than quorum.max_member_lag */
	MEMBER_UPGRADING,			/* the cluster's version is below the last release */
	MEMBER_FOUNDING,			/* no majority of quorum.peers votes yet */
	MEMBER_HANGING,				/* its disk or Raft worker has stood still */
	MEMBER_SEEKING,				/* it has not reached a majority since its start */
	MEMBER_ELECTING,			/* it has lost its majority a moment ago */
	MEMBER_CUT_OFF,				/* it has lost its majority for longer */

	MEMBER_RUNNING,				/* PHASE_RUNNING */

	MEMBER_NO_STATE				/* the answer when none applies */
} MemberState;

/* A set of states. */
typedef uint32 MemberStates;

#define MEMBER_STATE_BIT(state)	((MemberStates) 1 << (state))

StaticAssertDecl(MEMBER_NO_STATE <= 32, "each state needs a bit of MemberStates");

/* ---------- reading; also without shared memory, where the server is plain ---------- */

/*
 * The states that may hold. Some of them depend on the clock or on the applied
 * index, which member_first_of() looks at. For member_may(), which is inline.
 */
extern pg_atomic_uint32 *member_suspects;

/* The first of these states that holds, or MEMBER_NO_STATE. */
extern MemberState member_first_of(MemberStates states);

/* A single fact, for code that deals with that state itself. It counts in any phase. */
extern bool member_is(MemberState state);

extern MemberPhase member_phase(void);

/* Data, if there is no cluster. A witness stays one when it is removed. */
extern RaftMemberKind member_kind(void);
extern bool member_leads(void);

/* The entry that the apply worker cannot apply, or 0. */
extern uint64 member_stopped_index(void);

/* The member is behind until it has applied this entry. */
extern uint64 member_behind_until(void);

/* The transaction that dissolves the cluster; invalid if none is unfinished. */
extern TransactionId member_dissolving_xid(void);

/* ---------- writing ---------- */

/* applied_index stays the caller's, which raises it with each commit. */
extern void member_shmem_init(MemberPhase phase, bool has_peers, pg_atomic_uint64 *applied_index);

/* The Raft worker's. */
extern void member_enter(MemberPhase phase);
extern void member_set_log_missing(bool is_missing);
extern void member_set_kind(RaftMemberKind kind);
extern void member_set_leading(bool leads);
extern void member_set_has_others(bool has_others);
extern void member_set_quorum(bool has_quorum);
extern void member_note_quorum_lost(int64 election_ends_us);
extern void member_note_responsive(int64 at_us);
extern void member_set_tablesync(bool is_needed, bool is_loading);
extern void member_set_behind(uint64 until_index);	/* 0: it is not */

/*
 * This server was the last member of its cluster. True: without that knowledge
 * it would be MEMBER_UNJOINED, so the caller has to keep it for the next start.
 */
extern bool member_set_dissolved(void);

/* The apply worker's. The first is false, and does nothing, unless the phase is PHASE_STARTING. */
extern bool member_stop_before_start(void);
extern void member_set_apply_ready(bool is_ready);
extern bool member_set_stopped(uint64 index);	/* true: that is a change */
extern void member_set_cluster_tables(bool has_them);
extern void member_set_upgrading(bool is_upgrading);
extern void member_finish_dissolution(TransactionId xid);

/* The set-up worker's. */
extern void member_set_founding(bool is_founding);

/*
 * In the session that dissolves the cluster. The log goes at once, but the
 * cluster's rows only with the session's transaction. The apply worker then
 * reads the tables again, and finishes the dissolution. Until then, what it has
 * handed over may be the former cluster's.
 */
extern void member_begin_dissolution(void);

#endif							/* PGQ_MEMBER_STATE_H */
