/*-------------------------------------------------------------------------
 *
 * views.c
 *		quorum.status and quorum.members.
 *
 * These show what the Raft worker last published. They must work when the
 * cluster does not, so they wait for nothing but the status lock, which is
 * held only while copying.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

#include "member/permits.h"
#include "node/shared_state.h"
#include "lib/backend_util.h"

#define STATUS_COLUMNS	11
#define MEMBER_COLUMNS	16

PG_FUNCTION_INFO_V1(quorum_status);
PG_FUNCTION_INFO_V1(quorum_members);
PG_FUNCTION_INFO_V1(quorum_member_traits);
PG_FUNCTION_INFO_V1(quorum_states);
PG_FUNCTION_INFO_V1(quorum_causes);
PG_FUNCTION_INFO_V1(quorum_write_sets);

Datum
quorum_status(PG_FUNCTION_ARGS)
{
	Datum		values[STATUS_COLUMNS];
	bool		nulls[STATUS_COLUMNS] = {false};
	char		apply_detail[NODE_DETAIL_LEN];
	NodeStatus *status;
	MemberPhase phase;
	StringInfoData detail;
	bool		hangs = member_is(MEMBER_HANGING);
	uint64		applied,
				commit,
				last;

	node_require_loaded();
	status = node_status();
	(void) node_get_apply_detail(apply_detail);
	phase = member_phase();
	/* Applied implies committed, even before we learn the commit index. */
	applied = node_applied_index();
	commit = Max(pg_atomic_read_u64(&node_shared->raft_commit), applied);
	last = Max(pg_atomic_read_u64(&node_shared->raft_last), commit);

	initStringInfo(&detail);
	/* the workers, which know the details, start after recovery */
	if (member_is(MEMBER_STANDBY))
		strlcpy(status->role, member_permits[MEMBER_STANDBY].role, sizeof(status->role));
	appendStringInfoString(&detail, hangs ? MEMBER_HANGS_TEXT : status->detail);
	if (apply_detail[0] != '\0')
		appendStringInfo(&detail, "%s%s", detail.len > 0 ? "; " : "", apply_detail);
	if (version_advice()[0] != '\0')
		appendStringInfo(&detail, "%s%s", detail.len > 0 ? "; " : "", version_advice());

	if (phase == PHASE_ALONE || phase == PHASE_STARTING)
		nulls[0] = nulls[2] = nulls[5] = nulls[6] = nulls[8] = true;
	values[0] = UUIDPGetDatum(&status->cluster_id);
	values[1] = CStringGetTextDatum(quorum_node_name);
	values[2] = Int64GetDatum((int64) node_id());
	values[3] = CStringGetTextDatum(status->role);
	if (status->leader[0] == '\0')
		nulls[4] = true;
	values[4] = CStringGetTextDatum(status->leader);
	values[5] = Int64GetDatum((int64) pg_atomic_read_u64(&node_shared->raft_term));
	values[6] = Int64GetDatum((int64) commit);
	values[7] = Int64GetDatum((int64) applied);
	values[8] = Int64GetDatum((int64) last);
	values[9] = BoolGetDatum(member_may(NEED_MAJORITY) && !hangs);
	if (detail.len == 0)
		nulls[10] = true;
	values[10] = CStringGetTextDatum(node_visible_detail(detail.data));
	PG_RETURN_DATUM(function_result_row(fcinfo, values, nulls));
}

char *
node_describe_stopped_peers(void)
{
	NodeStatus *status = node_status();
	StringInfoData text;

	initStringInfo(&text);
	for (int i = 0; i < status->nmembers; i++)
	{
		const NodeMemberStatus *m = &status->members[i];

		if (m->stopped_index != 0 && m->id != node_id())
			appendStringInfo(&text, "%smember \"%s\" %s", text.len > 0 ? "; " : "", m->name,
							 node_visible_detail(m->stopped_reason));
	}
	pfree(status);
	return text.data;
}

Datum
quorum_members(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	char		apply_detail[NODE_DETAIL_LEN];
	NodeStatus *status;
	uint64		commit,
				last;

	node_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	status = node_status();
	(void) node_get_apply_detail(apply_detail);
	commit = pg_atomic_read_u64(&node_shared->raft_commit);
	last = Max(pg_atomic_read_u64(&node_shared->raft_last), commit);

	for (int i = 0; i < status->nmembers; i++)
	{
		NodeMemberStatus *m = &status->members[i];
		Datum		values[MEMBER_COLUMNS];
		bool		nulls[MEMBER_COLUMNS] = {false};
		bool		self = m->id == node_id();
		uint64		applied = self ? node_applied_index() : m->applied_index;
		uint64		stopped = self ? member_stopped_index() : m->stopped_index;

		values[0] = CStringGetTextDatum(m->name);
		values[1] = Int64GetDatum((int64) m->id);
		values[2] = CStringGetTextDatum(m->address);
		values[3] = CStringGetTextDatum(m->is_leader ? "leader" :
										m->is_learner ? "learner" : "follower");
		values[4] = BoolGetDatum(!m->is_learner);
		values[5] = BoolGetDatum(self || m->reachable);
		values[6] = TimestampTzGetDatum(m->last_contact);
		nulls[6] = m->last_contact == 0;
		values[7] = Int64GetDatum((int64) m->match_index);
		nulls[7] = !m->has_match;
		values[8] = Int64GetDatum((int64) (last - Min(m->match_index, last)));
		nulls[8] = !m->has_match;
		values[9] = Int64GetDatum((int64) (commit - Min(applied, commit)));
		nulls[9] = !m->has_match || !(self || m->has_applied);
		values[10] = Int64GetDatum((int64) applied);
		nulls[10] = !(self || m->has_applied);
		values[11] = CStringGetTextDatum(m->version);
		nulls[11] = m->version[0] == '\0';
		values[12] = Int64GetDatum((int64) stopped);
		values[13] = CStringGetTextDatum(node_visible_detail(self ? apply_detail : m->stopped_reason));
		nulls[12] = nulls[13] = stopped == 0;
		values[14] = Int64GetDatum((int64) m->lag_bytes);
		values[15] = Float8GetDatum((double) m->lag_us / 1e6);
		nulls[14] = nulls[15] = !(self || m->has_applied);
		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}

Datum
quorum_member_traits(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	NodeStatus *status;

	node_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	status = node_status();
	for (const NodeMemberStatus *m = status->members; m < status->members + status->nmembers; m++)
	{
		Datum		values[4];
		bool		nulls[4] = {false, false, false, m->zone[0] == '\0'};

		values[0] = Int64GetDatum((int64) m->id);
		values[1] = CStringGetTextDatum(member_kind_name(m->kind));
		values[2] = Int32GetDatum((int32) m->priority);
		values[3] = CStringGetTextDatum(m->zone);
		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}

/* _states() - the names of the states that this server is in */
Datum
quorum_states(PG_FUNCTION_ARGS)
{
	ArrayBuildState *names = initArrayResult(TEXTOID, CurrentMemoryContext, false);

	node_require_loaded();
	for (int state = 0; state < MEMBER_NO_STATE; state++)
	{
		if (member_first_of(MEMBER_STATE_BIT(state)) != MEMBER_NO_STATE)
			(void) accumArrayResult(names, CStringGetTextDatum(member_permits[state].name), false, TEXTOID, CurrentMemoryContext);
	}
	PG_RETURN_DATUM(makeArrayResult(names, CurrentMemoryContext));
}

/*
 * One row per large in-flight write set. Reads without locks, like mailbox.c.
 */
Datum
quorum_write_sets(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;

	node_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	for (int i = 0; i < MaxBackends; i++)
	{
		const volatile NodeSlot *slot = &node_shared->slots[i];
		Size		bytes = node_slot_bytes(slot);
		Datum		values[2] = {ObjectIdGetDatum(slot->role), Int64GetDatum((int64) bytes)};
		bool		nulls[2] = {false, false};

		if (bytes > 0)
			tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}

/* _causes(node_id) - the names of the causes of that member's trouble; 0 stands for this server */
Datum
quorum_causes(PG_FUNCTION_ARGS)
{
	int64		id = PG_GETARG_INT64(0);
	ArrayBuildState *names = initArrayResult(TEXTOID, CurrentMemoryContext, false);
	const NodeStatus *status;
	MemberCauses causes = 0;

	node_require_loaded();
	status = node_status();
	for (const NodeMemberStatus *m = status->members; m < status->members + status->nmembers; m++)
	{
		if (m->id == id)
			causes = m->report.causes;
	}
	if (id == 0 || id == node_id())
		causes = node_own_causes() | (causes & (CAUSE_REPAIR_IS_OFF | CAUSE_DAMAGED_FILES));
	for (MemberCauses bit = 1; bit != 0; bit <<= 1)
	{
		const char *name = member_cause_name(causes & bit);

		if (name != NULL)
			(void) accumArrayResult(names, CStringGetTextDatum(name), false, TEXTOID,
									CurrentMemoryContext);
	}
	PG_RETURN_DATUM(makeArrayResult(names, CurrentMemoryContext));
}
