/*-------------------------------------------------------------------------
 *
 * require.c
 *		The waits and errors of the states in member/permits.c; see require.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/acl.h"

#include "lib/format.h"
#include "lib/process_frame.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/require.h"
#include "node/status.h"
#include "node/version.h"
#include "pg/client_socket.h"

#define POLL_MS		10L

PG_FUNCTION_INFO_V1(quorum_refuse_on_witness);

/* ---------- waiting ---------- */

/* Returns when the state is over, or has outlasted the patience that its row has. */
static void
await_end_of(MemberState state)
{
	int64		deadline_us = node_monotonic_us() + member_permits[state].wait_ms * INT64CONST(1000);

	/*
	 * Waiting for an entry is what ends a lag that a reader causes: the apply
	 * worker spares readers only while no session waits (quorum.max_apply_delay).
	 */
	if (state == MEMBER_BEHIND)
	{
		(void) node_wait_applied(member_behind_until(), deadline_us);
		return;
	}
	while (member_is(state) && node_monotonic_us() < deadline_us)
		node_pause(POLL_MS);
}

/* On a standby the Raft worker does not start. */
static void
await_start(void)
{
	if (unlikely(member_obstacle(NEED_MEMBERSHIP) == MEMBER_STARTING))
		await_end_of(MEMBER_STARTING);
}

MemberState
node_obstacle(MemberNeed need)
{
	await_start();
	return member_obstacle(need);
}

bool
node_may(MemberNeed need)
{
	return node_obstacle(need) == MEMBER_NO_STATE;
}

bool
node_is(MemberState state)
{
	await_start();
	return member_is(state);
}

bool
node_has_no_cluster(void)
{
	node_require_loaded();
	await_start();
	return member_phase() == PHASE_ALONE;
}

bool
node_acts_locally_slowly(MemberNeed need)
{
	MemberState state = node_obstacle(need);

	return state != MEMBER_NO_STATE && (member_permits[state].acts_locally & MEMBER_NEED_BIT(need)) != 0;
}

/* ---------- refusing ---------- */

static void
report_stopped(MemberNeed need)
{
	uint64		index = member_stopped_index();
	char		reason[NODE_DETAIL_LEN];
	MemberCauses causes = node_get_apply_detail(reason);

	if (need == NEED_LOCK)
		ereport(ERROR,
				(errcode(member_refusal_code(MEMBER_CANNOT_APPLY, need)),
				 errmsg("this member cannot use the cluster's locks, since it cannot apply entry " UINT64_FORMAT " of the log",
						index),
				 errhint("%s", member_permits[MEMBER_CANNOT_APPLY].hint)));
	ereport(ERROR,
			(errcode(member_refusal_code(MEMBER_CANNOT_APPLY, need)),
			 errmsg("replicated tables of this member are read-only, since it cannot apply entry " UINT64_FORMAT " of the log",
					index),
			 reason[0] ? errdetail("The apply worker %s.", node_visible_detail(reason)) : 0,
			 errhint("Use another member. %s",
					 (causes & CAUSE_NEWER_FORMAT) != 0 ? NEWER_HINT :
					 (causes & CAUSE_EARLIER_FORMAT) != 0 ? EARLIER_HINT :
					 (causes & CAUSE_DISK_FULL) != 0 ? "This one goes on by itself when its disk has room." :
					 (causes & CAUSE_REBUILD) != 0 ?
					 "This one serves again when its rebuild is complete." :
					 "An administrator can remove the cause, or call quorum.skip_entry here.")));
}

static void
report_refusal(MemberState state, MemberNeed need)
{
	const MemberPermits *row = &member_permits[state];
	const char *detail = row->detail;

	if (state == MEMBER_CANNOT_APPLY)
		report_stopped(need);

	/* The true reason may be a catalog that this library cannot run. */
	if (member_phase() != PHASE_RUNNING && state != MEMBER_STANDBY && state != MEMBER_REMOVED)
		version_require_fit();
	if (state == MEMBER_FENCED || state == MEMBER_STOPPED)
		detail = member_cause_detail(member_causes(CAUSES_OF_RAFT_WORKER));
	if (state == MEMBER_UPGRADING)
	{
		char	   *behind;

		(void) members_version(PGQ_LAST_RELEASE, &behind);
		detail = behind[0] != '\0' ? behind : NULL;
	}
	ereport(ERROR,
			(errcode(member_refusal_code(state, need)),
			 errmsg("%s", row->message != NULL ? row->message : row->summary),
			 detail != NULL ? errdetail("%s", detail) : 0,
			 errhint("%s", row->hint)));
}

void
node_require_slowly(MemberNeed need)
{
	MemberStates objectors = member_objectors[need];
	MemberStates awaited = 0;
	MemberState state;

	node_require_loaded();
	while ((state = member_first_of(objectors)) != MEMBER_NO_STATE)
	{
		const MemberPermits *row = &member_permits[state];

		if (row->spares_own_work && frame_is_trusted)
			objectors &= ~MEMBER_STATE_BIT(state);
		else if ((row->waits & MEMBER_NEED_BIT(need)) != 0 && (awaited & MEMBER_STATE_BIT(state)) == 0)
		{
			/* Any other state may have begun meanwhile, so all are examined again. */
			awaited |= MEMBER_STATE_BIT(state);
			await_end_of(state);
		}
		else
			report_refusal(state, need);
	}
}

/* For dumps. Despite its name, it also refuses on a server that is still loading the tables. */
Datum
quorum_refuse_on_witness(PG_FUNCTION_ARGS)
{
	node_require(NEED_DUMP);
	PG_RETURN_VOID();
}

/*
 * An application's role does not exist here, so it would hear that its
 * password is wrong. With 57P03, libpq goes on to the next host. All failures get
 * the same answer, which thus does not reveal which roles exist.
 */
void
node_explain_login(const Port *port, int status)
{
	MemberState state = member_obstacle(NEED_ROLES);
	const MemberPermits *row;

	if (state == MEMBER_NO_STATE || status == STATUS_EOF || !database_name_is_expected(port->database_name) ||
		(status == STATUS_OK && OidIsValid(get_role_oid(port->user_name, true))))
		return;
	row = &member_permits[state];
	ereport(FATAL,
			(errcode(member_refusal_code(state, NEED_ROLES)),
			 errmsg("%s, and authentication failed for user \"%s\"", row->summary, port->user_name),
			 row->detail != NULL ? errdetail("%s", row->detail) : 0,
			 errhint("%s", row->hint)));
}
