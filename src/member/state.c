/*-------------------------------------------------------------------------
 *
 * state.c
 *		The facts about this member, and the states that follow from them (state.h).
 *
 * One word has a bit for each state that may hold. On a sound member almost all
 * bits are clear, so that most questions cost one read of that word. A state
 * that the clock or the applied index can end keeps its bit, and holds() decides.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "port/pg_bitutils.h"

#include "lib/monotonic.h"
#include "lib/shared_part.h"
#include "member/mode_choice.h"
#include "member/state.h"

#define HANG_US		INT64CONST(4000000)

#define S(state)	MEMBER_STATE_BIT(MEMBER_##state)
#define TO(phase)	(1U << PHASE_##phase)

#define ALONE_STATES	(S(STANDBY) | S(AWAITING_PEERS) | S(LOG_MISSING) | S(UNJOINED) | S(PLAIN))
#define NO_QUORUM		(S(SEEKING) | S(ELECTING) | S(CUT_OFF))
#define ANY_OUT			(TO(REMOVED) | TO(FENCED) | TO(STOPPED))

/*
 * The Raft worker opens its log again after a join, a reload or its own restart,
 * and may find anything then. But no phase leads back to PHASE_STARTING: sessions
 * rely on having to wait for the start only once.
 */
static const struct
{
	MemberStates states;		/* all of them are suspects in that phase */
	uint32		next;
}			phases[] = {
	[PHASE_ALONE] = {ALONE_STATES, TO(RUNNING) | ANY_OUT},
	[PHASE_STARTING] = {S(STANDBY) | S(STARTING), TO(ALONE) | TO(RUNNING) | ANY_OUT},
	[PHASE_RUNNING] = {S(RUNNING) | S(EMPTY) | S(HANGING), TO(ALONE) | ANY_OUT},
	[PHASE_REMOVED] = {S(STANDBY) | S(REMOVED), TO(ALONE) | TO(RUNNING) | ANY_OUT},
	[PHASE_FENCED] = {S(STANDBY) | S(FENCED), TO(ALONE) | TO(RUNNING) | ANY_OUT},
	[PHASE_STOPPED] = {S(STANDBY) | S(STOPPED), TO(ALONE) | TO(RUNNING) | ANY_OUT},
};

typedef struct MemberShared
{
	pg_atomic_uint32 suspects;	/* MemberStates */
	pg_atomic_uint32 leads;
	pg_atomic_uint32 has_others;	/* it knows of another member */
	pg_atomic_uint32 log_is_missing;
	pg_atomic_uint32 has_cluster_tables;	/* they have a version above 1.0 */
	pg_atomic_uint32 dissolving_xid;
	pg_atomic_uint32 has_dissolved; /* it was the last member of a cluster */
	pg_atomic_uint64 stopped_index;
	pg_atomic_uint64 behind_until;
	pg_atomic_uint64 responsive_us; /* monotonic */
	pg_atomic_uint64 election_ends_us;	/* monotonic; 0: never lost a majority */

	/* These are fixed at the server's start. */
	bool		has_peers;
	pg_atomic_uint64 *applied_index;
} MemberShared;

/* Stands in when the library is not preloaded. */
static MemberShared unloaded = {.suspects = {ALONE_STATES}};
static MemberShared *shared = &unloaded;

pg_atomic_uint32 *member_suspects = &unloaded.suspects;

/* ---------- reading ---------- */

static MemberPhase
phase_of(MemberStates suspects)
{
	for (int phase = 0; phase < lengthof(phases); phase++)
	{
		if ((suspects & phases[phase].states) == phases[phase].states)
			return (MemberPhase) phase;
	}
	Assert(false);
	return PHASE_STOPPED;
}

/* Leaving deletes the cluster's version, which the apply worker publishes a little later. */
static bool
has_left(void)
{
	TransactionId xid = member_dissolving_xid();

	pg_read_barrier();
	return pg_atomic_read_u32(&shared->has_cluster_tables) == 0 ||
		(TransactionIdIsValid(xid) &&
		 (TransactionIdIsCurrentTransactionId(xid) || TransactionIdDidCommit(xid)));
}

/* Which of the states of PHASE_ALONE applies? */
static MemberState
state_when_alone(void)
{
	if (shared->has_peers)
		return MEMBER_AWAITING_PEERS;
	if (pg_atomic_read_u32(&shared->log_is_missing) != 0 && !has_left())
		return MEMBER_LOG_MISSING;

	/* The last member keeps the tables, and their clients, even if the setting is still there. */
	if (shared != &unloaded && choice_asks_for_one_writer() &&
		pg_atomic_read_u32(&shared->has_dissolved) == 0)
		return MEMBER_UNJOINED;
	return MEMBER_PLAIN;
}

/* Which of the states without a majority applies? */
static MemberState
state_without_quorum(void)
{
	int64		ends_us = (int64) pg_atomic_read_u64(&shared->election_ends_us);

	if (ends_us == 0)
		return MEMBER_SEEKING;
	return node_monotonic_us() < ends_us ? MEMBER_ELECTING : MEMBER_CUT_OFF;
}

/* Does this state, whose bit is among the suspects, really hold? */
static inline bool
holds(MemberState state, MemberStates suspects)
{
	switch (state)
	{
		case MEMBER_STANDBY:
			return RecoveryInProgress();	/* takes no lock */
		case MEMBER_AWAITING_PEERS:
		case MEMBER_LOG_MISSING:
		case MEMBER_UNJOINED:
		case MEMBER_PLAIN:
			return state == state_when_alone();
		case MEMBER_EMPTY:

			/*
			 * The index is also 0 until the apply worker has read it. So it is on a
			 * founder, even before its election, but there is no state that it could lack.
			 */
			return pg_atomic_read_u64(shared->applied_index) == 0 &&
				((suspects & S(SYNCING)) != 0 ||
				 ((suspects & S(APPLY_STARTING)) == 0 && !member_leads() &&
				  pg_atomic_read_u32(&shared->has_others) != 0));
		case MEMBER_WITNESS:
		case MEMBER_READ_ONLY:
			return (suspects & S(PLAIN)) == 0;	/* the kind is stored before the log is */
		case MEMBER_BEHIND:
			return pg_atomic_read_u64(shared->applied_index) < member_behind_until();
		case MEMBER_UPGRADING:
			return (suspects & S(LOADING)) == 0;	/* the version comes with the tables */
		case MEMBER_HANGING:
			return node_monotonic_us() - (int64) pg_atomic_read_u64(&shared->responsive_us) > HANG_US;
		case MEMBER_SEEKING:
		case MEMBER_ELECTING:
		case MEMBER_CUT_OFF:
			return state == state_without_quorum();
		default:
			return true;
	}
}

MemberState
member_first_of(MemberStates states)
{
	MemberStates suspects = pg_atomic_read_u32(&shared->suspects);

	pg_read_barrier();
	if ((suspects & S(PLAIN)) != 0)
		states &= ALONE_STATES;
	for (states &= suspects; states != 0; states &= states - 1)
	{
		MemberState state = (MemberState) pg_rightmost_one_pos32(states);

		if (holds(state, suspects))
			return state;
	}
	return MEMBER_NO_STATE;
}

bool
member_is(MemberState state)
{
	MemberStates suspects = pg_atomic_read_u32(&shared->suspects);

	Assert(state < MEMBER_NO_STATE);
	pg_read_barrier();
	return (suspects & MEMBER_STATE_BIT(state)) != 0 && holds(state, suspects);
}

MemberPhase
member_phase(void)
{
	return phase_of(pg_atomic_read_u32(&shared->suspects));
}

RaftMemberKind
member_kind(void)
{
	MemberState state = member_first_of(S(WITNESS) | S(READ_ONLY));

	if (state == MEMBER_NO_STATE)
		return RAFT_KIND_DATA;
	return state == MEMBER_WITNESS ? RAFT_KIND_WITNESS : RAFT_KIND_READ_ONLY;
}

bool
member_leads(void)
{
	return pg_atomic_read_u32(&shared->leads) != 0;
}

uint64
member_stopped_index(void)
{
	return shared == &unloaded ? 0 : pg_atomic_read_u64(&shared->stopped_index);
}

uint64
member_behind_until(void)
{
	return pg_atomic_read_u64(&shared->behind_until);
}

TransactionId
member_dissolving_xid(void)
{
	return pg_atomic_read_u32(&shared->dissolving_xid);
}

/* ---------- writing ---------- */

void
member_shmem_init(MemberPhase phase, bool has_peers, pg_atomic_uint64 *applied_index)
{
	const bool	is_new = shared_part(&shared, "pg_quorum member", sizeof(MemberShared));

	if (shared != NULL)
		member_suspects = &shared->suspects;
	if (!is_new)
		return;
	pg_atomic_init_u32(&shared->suspects, phases[phase].states | S(APPLY_STARTING) | NO_QUORUM);
	pg_atomic_init_u32(&shared->leads, 0);
	pg_atomic_init_u32(&shared->has_others, 0);
	pg_atomic_init_u32(&shared->log_is_missing, 0);
	pg_atomic_init_u32(&shared->has_cluster_tables, 0);
	pg_atomic_init_u32(&shared->dissolving_xid, InvalidTransactionId);
	pg_atomic_init_u32(&shared->has_dissolved, 0);
	pg_atomic_init_u64(&shared->stopped_index, 0);
	pg_atomic_init_u64(&shared->behind_until, 0);
	pg_atomic_init_u64(&shared->responsive_us, 0);
	pg_atomic_init_u64(&shared->election_ends_us, 0);
	shared->has_peers = has_peers;
	shared->applied_index = applied_index;
}

/*
 * Of the bits in `group`, leave only those in `chosen`. Other processes change
 * other groups at the same time. A store that changes nothing is left out, since
 * it would take the cache line away from all sessions.
 */
static void
set_suspects(MemberStates group, MemberStates chosen)
{
	MemberStates old = pg_atomic_read_u32(&shared->suspects);

	Assert((chosen & ~group) == 0);
	while ((old & group) != chosen &&
		   !pg_atomic_compare_exchange_u32(&shared->suspects, &old, (old & ~group) | chosen))
		continue;
}

/* False if the present phase is not in the set `from`. */
static bool
change_phase(uint32 from, MemberPhase next)
{
	MemberStates old = pg_atomic_read_u32(&shared->suspects);

	for (;;)
	{
		MemberPhase phase = phase_of(old);

		if ((from & (1U << phase)) == 0)
			return false;
		Assert((phases[phase].next & (1U << next)) != 0);
		if (pg_atomic_compare_exchange_u32(&shared->suspects, &old,
										   (old & ~phases[phase].states) | phases[next].states))
			return true;
	}
}

void
member_enter(MemberPhase phase)
{
	(void) change_phase(~(1U << phase), phase);
}

bool
member_stop_before_start(void)
{
	return change_phase(TO(STARTING), PHASE_STOPPED);
}

void
member_set_log_missing(bool is_missing)
{
	pg_atomic_write_u32(&shared->log_is_missing, is_missing);
}

bool
member_set_dissolved(void)
{
	pg_atomic_write_u32(&shared->has_dissolved, 1);
	return choice_asks_for_one_writer();
}

void
member_set_kind(RaftMemberKind kind)
{
	set_suspects(S(WITNESS) | S(READ_ONLY),
				 kind == RAFT_KIND_WITNESS ? S(WITNESS) : kind == RAFT_KIND_READ_ONLY ? S(READ_ONLY) : 0);
}

void
member_set_leading(bool leads)
{
	pg_atomic_write_u32(&shared->leads, leads);
}

void
member_set_has_others(bool has_others)
{
	pg_atomic_write_u32(&shared->has_others, has_others);
}

void
member_set_quorum(bool has_quorum)
{
	set_suspects(NO_QUORUM, has_quorum ? 0 : NO_QUORUM);
}

void
member_note_quorum_lost(int64 election_ends_us)
{
	Assert(election_ends_us > 0);
	pg_atomic_write_u64(&shared->election_ends_us, (uint64) election_ends_us);
}

void
member_note_responsive(int64 at_us)
{
	pg_atomic_write_u64(&shared->responsive_us, (uint64) at_us);
}

void
member_set_tablesync(bool is_needed, bool is_loading)
{
	set_suspects(S(SYNCING) | S(LOADING), !is_needed ? 0 : S(SYNCING) | (is_loading ? S(LOADING) : 0));
}

void
member_set_behind(uint64 until_index)
{
	pg_atomic_write_u64(&shared->behind_until, until_index);
	set_suspects(S(BEHIND), until_index != 0 ? S(BEHIND) : 0);
}

void
member_set_apply_ready(bool is_ready)
{
	set_suspects(S(APPLY_STARTING), is_ready ? 0 : S(APPLY_STARTING));
}

bool
member_set_stopped(uint64 index)
{
	uint64		old;

	/* The bit is set only while the index is, so that an error can name the entry. */
	if (index == 0)
		set_suspects(S(CANNOT_APPLY), 0);
	old = pg_atomic_exchange_u64(&shared->stopped_index, index);
	if (index != 0)
		set_suspects(S(CANNOT_APPLY), S(CANNOT_APPLY));
	return old != index;
}

void
member_set_cluster_tables(bool has_them)
{
	pg_atomic_write_u32(&shared->has_cluster_tables, has_them);
}

void
member_set_upgrading(bool is_upgrading)
{
	set_suspects(S(UPGRADING), is_upgrading ? S(UPGRADING) : 0);
}

void
member_set_founding(bool is_founding)
{
	set_suspects(S(FOUNDING), is_founding ? S(FOUNDING) : 0);
}

void
member_begin_dissolution(void)
{
	pg_atomic_write_u32(&shared->dissolving_xid, GetCurrentTransactionId());
}

void
member_finish_dissolution(TransactionId xid)
{
	(void) pg_atomic_compare_exchange_u32(&shared->dissolving_xid, &xid, InvalidTransactionId);
}
