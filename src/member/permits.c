/*-------------------------------------------------------------------------
 *
 * permits.c
 *		The table of states against needs (permits.h).
 *
 * A row says what its state allows, and everything else is refused. So a new
 * state refuses every caller until its row says otherwise. doc/reference/states.md
 * shows a part of this table, and test/source/layers/states.pl compares the two.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "member/cause.h"
#include "member/permits.h"

#define N(need)		MEMBER_NEED_BIT(NEED_##need)
#define ALL			(~(MemberNeeds) 0)
#define ALL_BUT(needs)	(~(needs))

/* What any server can do that takes no part in a cluster. */
#define OUTSIDE		(N(DUMP) | N(ROLES) | N(JOIN))

/* What gets clients sent here to write, and what gets any clients sent here. */
#define WRITERS_COME	(N(SHOW_WRITABLE) | N(WRITE_TRAFFIC) | N(WRITER) | N(PROMPT_WRITE))
#define CLIENTS_COME	(WRITERS_COME | N(READ_TRAFFIC))

/* The tables are not ready. That usually passes soon, so sessions wait, and drivers may come. */
#define TABLES_READY	(N(JOB) | N(SHARED_JOB) | N(WRITER) | N(READ_TRAFFIC) | N(WRITE_TRAFFIC))

#define MAJORITY_NOW	(N(MAJORITY) | N(DDL_LOCK) | N(SHARED_JOB) | N(APPOINT))

#define NO_MEMBER	"this server is not a member of a cluster"
#define NO_CLUSTER	"this server is not part of a cluster"
#define NOT_READY	"this member's tables are not up to date yet"
#define NO_MAJORITY	"this member does not reach a majority"
#define STATUS_HINT	"See column detail of quorum.status."
#define FORM_HINT	"Call quorum.create_cluster or quorum.join_cluster first."

const MemberPermits member_permits[MEMBER_NO_STATE] = {
	/* A standby is also in a phase, whose state judges the needs that are allowed here. */
	[MEMBER_STANDBY] = {
		.name = "standby",
		.role = "standby",
		.allows = OUTSIDE | N(REJOIN) | N(SHOW_WRITABLE),
		.acts_locally = N(MEMBERSHIP) | N(REPLICATION),
		.summary = "this server is a standby",
		.message = "this server is a standby, and not a member of the cluster",
		.detail = "It cannot tell how far it is behind, and takes no part in the cluster's locks and transactions.",
		.hint = "Connect to a member. To read what the standby has, SET quorum.read_consistency = eventual.",
	},
	[MEMBER_AWAITING_PEERS] = {
		.name = "awaiting peers",
		.role = "stopped",
		.allows = OUTSIDE & ALL_BUT(N(ROLES)),
		.summary = NO_MEMBER,
		.message = NO_CLUSTER,
		.hint = "It is to become so by quorum.peers; see column detail of quorum.status.",
	},
	[MEMBER_LOG_MISSING] = {
		.name = "log missing",
		.role = "stopped",
		.allows = OUTSIDE,
		.summary = NO_MEMBER,
		.message = NO_CLUSTER,
		.hint = "Its log is missing. Put \"pg_quorum/log\" back, or replace the member.",
	},

	/* It works like a plain server, so that it can be prepared, but host lists are to pass it by. */
	[MEMBER_UNJOINED] = {
		.name = "unjoined",
		.role = "stopped",
		.allows = OUTSIDE & ALL_BUT(N(ROLES)),
		.acts_locally = N(MEMBERSHIP) | N(REPLICATION),
		.summary = NO_MEMBER,
		.message = NO_CLUSTER,
		.hint = FORM_HINT,
	},
	[MEMBER_PLAIN] = {
		.name = "plain",
		.role = "stopped",
		.allows = OUTSIDE | N(SHOW_WRITABLE),
		.acts_locally = N(MEMBERSHIP) | N(REPLICATION),
		.summary = NO_MEMBER,
		.message = NO_CLUSTER,
		.hint = FORM_HINT,
	},
	[MEMBER_STARTING] = {
		.name = "starting",
		.role = "follower",
		.allows = N(DUMP) | N(ROLES),
		.waits = ALL,
		.wait_ms = 30000,
		.summary = NO_MEMBER,
		.message = "the Raft worker of this member has not started",
		.hint = "See the server log and column detail of quorum.status.",
	},
	[MEMBER_REMOVED] = {
		.name = "removed",
		.role = "removed",
		.allows = OUTSIDE | N(REJOIN),
		.acts_locally = N(REPLICATION),
		.read_only = ALL,
		.summary = NO_MEMBER,
		.message = "this server was removed from its cluster",
		.hint = "It can become a member again with quorum.join_cluster.",
	},
	[MEMBER_FENCED] = {
		.name = "fenced",
		.role = "fenced",
		.allows = OUTSIDE | N(REJOIN),
		.summary = NO_MEMBER,
		.message = "this member is fenced",
		.hint = STATUS_HINT,
	},
	[MEMBER_STOPPED] = {
		.name = "stopped",
		.role = "stopped",
		.allows = OUTSIDE | N(REJOIN),
		.summary = NO_MEMBER,
		.message = "this member is stopped, and takes no part in its cluster",
		.hint = STATUS_HINT,
	},
	[MEMBER_EMPTY] = {
		.name = "empty",
		.allows = ALL_BUT(N(ALL_STATE) | N(ROLES)),
		.summary = "this server has not finished joining its cluster",
		.hint = "See quorum.join_progress, or use another member.",
	},
	[MEMBER_WITNESS] = {
		.name = "witness",
		.allows = ALL_BUT(N(STORAGE) | N(TABLES) | N(ALL_STATE) | N(DUMP) | N(CHANGE) | N(WRITE) |
						  N(MERGE) | N(APPOINT) | N(ROLES) | CLIENTS_COME),
		.read_only = N(CHANGE) | N(WRITE),
		.spares_own_work = true,
		.summary = "this member is a witness",
		.detail = "A witness votes and keeps the log, but has neither the cluster's tables nor its roles.",
		.hint = MEMBER_ELSEWHERE_HINT,
	},
	[MEMBER_READ_ONLY] = {
		.name = "read-only",
		.allows = ALL_BUT(N(ALL_STATE) | N(CHANGE) | N(WRITE) | WRITERS_COME),
		.read_only = ALL,
		.spares_own_work = true,
		.summary = "this member is read-only",
		.detail = "It serves reads, and changes nothing that is replicated.",
		.hint = MEMBER_ELSEWHERE_HINT,
	},
	[MEMBER_APPLY_STARTING] = {
		.name = "apply starting",
		.allows = ALL_BUT(TABLES_READY | N(MERGE) | N(APPOINT)),
		.summary = NOT_READY,
		.hint = STATUS_HINT,
	},

	/* Loading can take arbitrarily long, so sessions fail instead of waiting. */
	[MEMBER_LOADING] = {
		.name = "loading",
		.allows = ALL_BUT(N(TABLES) | N(DUMP) | N(DDL_LOCK) | N(REPLAY) | TABLES_READY | CLIENTS_COME),
		.summary = NOT_READY,
		.message = "this server is still loading the cluster's tables",
		.detail = "It takes part as soon as they are complete.",
		.hint = "See quorum.join_progress, or use another member.",
	},
	[MEMBER_SYNCING] = {
		.name = "syncing",
		.allows = ALL_BUT(N(DDL_LOCK) | N(REPLAY) | TABLES_READY),
		.summary = NOT_READY,
		.hint = STATUS_HINT,
	},
	[MEMBER_CANNOT_APPLY] = {
		.name = "cannot apply",
		.allows = ALL_BUT(N(WRITE) | N(PROGRESS) | N(LOCK) | N(CURRENT) | N(DDL_LOCK) |
						  N(REPLAY) | N(CATCH_UP) | CLIENTS_COME),
		.read_only = N(WRITE) | N(PROGRESS),
		.summary = "this member cannot apply the log",
		.hint = "Use another member. " STATUS_HINT,
	},
	[MEMBER_BEHIND] = {
		.name = "behind",
		.allows = ALL_BUT(N(WRITE) | N(CATCH_UP) | CLIENTS_COME),
		.waits = N(WRITE),
		.wait_ms = 1000,
		.read_only = ALL,
		.summary = "this member is more than quorum.max_member_lag behind",
		.message = "replicated tables of this member are read-only, since it is too far behind",
		.detail = "It fell behind another member by more than quorum.max_member_lag, and has not caught up.",
		.hint = "Use another member. See quorum.members for the lag.",
	},

	/*
	 * The log has entries of an earlier version up to here, and new ones would follow today's
	 * rules. The first leader ends this state, so sessions wait. A new cluster and a new member
	 * pass through it too, since they begin without a version.
	 */
	[MEMBER_UPGRADING] = {
		.name = "upgrading",
		.allows = ALL_BUT(N(CHANGE) | N(WRITE) | N(LOCK) | N(JOB) | N(SHARED_JOB) | N(MERGE) |
						  N(APPOINT) | WRITERS_COME),
		.waits = N(CHANGE) | N(WRITE) | N(LOCK),
		.wait_ms = 10000,
		.read_only = N(CHANGE) | N(WRITE),
		.summary = "the cluster's version has yet to rise on this member",
		.message = "this member takes no writes until the cluster's version has risen",
		.hint = "That needs a majority of upgraded members. Stop the others, "
		"run \"pg_quorum upgrade -D DIRECTORY\" on each, and start them.",
	},

	/* The founder becomes the one writer before the others vote. */
	[MEMBER_FOUNDING] = {
		.name = "founding",
		.allows = ALL_BUT(N(WRITE) | CLIENTS_COME) | N(WRITER),
		.read_only = ALL,
		.spares_own_work = true,
		.summary = "the cluster is being founded",
		.message = "the cluster takes no writes while it is being founded",
		.detail = "Fewer than a majority of the servers in quorum.peers vote so far.",
		.hint = "Retry shortly. If it lasts, see quorum.status on the other servers.",
	},
	[MEMBER_HANGING] = {
		.name = "hanging",
		.allows = ALL_BUT(CLIENTS_COME),
		.summary = MEMBER_HANGS_TEXT,
		.hint = STATUS_HINT,
	},

	/* Without a majority a write is still allowed. Its COMMIT waits for one. */
	[MEMBER_SEEKING] = {
		.name = "seeking",
		.allows = ALL_BUT(MAJORITY_NOW | N(CURRENT) | CLIENTS_COME),
		.summary = NO_MAJORITY,
		.hint = STATUS_HINT,
	},

	/* Elections are short, so sessions wait them out, and the writer stays. */
	[MEMBER_ELECTING] = {
		.name = "electing",
		.allows = ALL_BUT(MAJORITY_NOW | CLIENTS_COME) | N(SHOW_WRITABLE) | N(WRITER),
		.summary = NO_MAJORITY,
		.hint = STATUS_HINT,
	},
	[MEMBER_CUT_OFF] = {
		.name = "cut off",
		.allows = ALL_BUT(MAJORITY_NOW | N(CURRENT) | CLIENTS_COME),
		.summary = NO_MAJORITY,
		.hint = STATUS_HINT,
	},
	[MEMBER_RUNNING] = {
		.name = "running",
		.allows = ALL_BUT(N(JOIN) | N(REJOIN)),
		.summary = "this server is a member of a cluster",
		.hint = "Call quorum.leave_cluster first.",
	},
};

MemberStates member_objectors[MEMBER_NEEDS];

void
member_permits_index(void)
{
	for (int state = 0; state < MEMBER_NO_STATE; state++)
	{
		const MemberPermits *row = &member_permits[state];

		Assert(row->name != NULL && row->summary != NULL && row->hint != NULL);
		Assert((row->allows & row->acts_locally) == 0);
		Assert((row->waits != 0) == (row->wait_ms > 0));
		for (int need = 0; need < MEMBER_NEEDS; need++)
		{
			if ((row->allows & MEMBER_NEED_BIT(need)) == 0)
				member_objectors[need] |= MEMBER_STATE_BIT(state);
		}
	}
}

const char *
member_why_not(MemberNeed need)
{
	MemberState state = member_obstacle(need);

	return state == MEMBER_NO_STATE ? NULL : member_permits[state].summary;
}

const char *
member_phase_role(MemberPhase phase)
{
	static const MemberState states[] = {
		[PHASE_ALONE] = MEMBER_PLAIN,
		[PHASE_STARTING] = MEMBER_STARTING,
		[PHASE_REMOVED] = MEMBER_REMOVED,
		[PHASE_FENCED] = MEMBER_FENCED,
		[PHASE_STOPPED] = MEMBER_STOPPED,
	};

	Assert(phase != PHASE_RUNNING);
	return member_permits[states[phase]].role;
}

int
member_refusal_code(MemberState state, MemberNeed need)
{
	Assert((member_objectors[need] & MEMBER_STATE_BIT(state)) != 0);
	if (need == NEED_ROLES)
		return ERRCODE_CANNOT_CONNECT_NOW;
	if ((member_permits[state].read_only & MEMBER_NEED_BIT(need)) != 0)
		return ERRCODE_READ_ONLY_SQL_TRANSACTION;
	return ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE;
}
