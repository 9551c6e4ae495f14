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
#include "utils/uuid.h"

#include "lib/result_row.h"
#include "member/permits.h"
#include "node/shared_state.h"
#include "node/status.h"

PG_FUNCTION_INFO_V1(quorum_status);
PG_FUNCTION_INFO_V1(quorum_members);
PG_FUNCTION_INFO_V1(quorum_member_traits);
PG_FUNCTION_INFO_V1(quorum_states);
PG_FUNCTION_INFO_V1(quorum_causes);
PG_FUNCTION_INFO_V1(quorum_write_sets);

Datum
quorum_status(PG_FUNCTION_ARGS)
{
	char		apply_detail[NODE_DETAIL_LEN];
	NodeStatus *status;
	MemberPhase phase;
	bool		lacks_log;
	StringInfoData detail;
	bool		hangs = member_is(MEMBER_HANGING);
	uint64		applied,
				commit,
				last;

	node_require_loaded();
	status = node_status();
	(void) node_get_apply_detail(apply_detail);
	phase = member_phase();
	lacks_log = phase == PHASE_ALONE || phase == PHASE_STARTING;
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

	return result_row(fcinfo,
					  SQL_NULL_IF(lacks_log, SQL_ARG(UUIDOID, UUIDPGetDatum(&status->cluster_id))),
					  SQL_TEXT(quorum_node_name),
					  SQL_NULL_IF(lacks_log, SQL_INT8(node_id())),
					  SQL_TEXT(status->role),
					  SQL_NULL_IF_EMPTY(status->leader),
					  SQL_NULL_IF(lacks_log, SQL_INT8(pg_atomic_read_u64(&node_shared->raft_term))),
					  SQL_NULL_IF(lacks_log, SQL_INT8(commit)),
					  SQL_INT8(applied),
					  SQL_NULL_IF(lacks_log, SQL_INT8(last)),
					  SQL_BOOL(member_may(NEED_MAJORITY) && !hangs),
					  SQL_NULL_IF(detail.len == 0, SQL_TEXT(node_visible_detail(detail.data))));
}

char *
node_describe_stopped_peers(void)
{
	NodeStatus *status = node_status();
	StringInfoData text;

	initStringInfo(&text);
	foreach_member(m, status)
	{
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

	foreach_member(m, status)
	{
		bool		self = m->id == node_id();
		uint64		applied = self ? node_applied_index() : m->applied_index;
		uint64		stopped = self ? member_stopped_index() : m->stopped_index;
		const char *reason = self ? apply_detail : m->stopped_reason;
		bool		is_silent = !self && !m->has_applied;

		result_add(fcinfo,
				   SQL_TEXT(m->name),
				   SQL_INT8(m->id),
				   SQL_TEXT(m->address),
				   SQL_TEXT(m->is_leader ? "leader" : m->is_learner ? "learner" : "follower"),
				   SQL_BOOL(!m->is_learner),
				   SQL_BOOL(self || m->reachable),
				   SQL_NULL_IF(m->last_contact == 0, SQL_TIME(m->last_contact)),
				   SQL_NULL_IF(!m->has_match, SQL_INT8(m->match_index)),
				   SQL_NULL_IF(!m->has_match, SQL_INT8(last - Min(m->match_index, last))),
				   SQL_NULL_IF(!m->has_match || is_silent, SQL_INT8(commit - Min(applied, commit))),
				   SQL_NULL_IF(is_silent, SQL_INT8(applied)),
				   SQL_NULL_IF_EMPTY(m->version),
				   SQL_NULL_IF(stopped == 0, SQL_INT8(stopped)),
				   SQL_NULL_IF(stopped == 0, SQL_TEXT(node_visible_detail(reason))),
				   SQL_NULL_IF(is_silent, SQL_INT8(m->lag_bytes)),
				   SQL_NULL_IF(is_silent, SQL_FLOAT8((double) m->lag_us / 1e6)));
	}
	return (Datum) 0;
}

Datum
quorum_member_traits(PG_FUNCTION_ARGS)
{
	NodeStatus *status;

	node_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	status = node_status();
	foreach_member(m, status)
		result_add(fcinfo,
				   SQL_INT8(m->id), SQL_TEXT(member_kind_name(m->kind)),
				   SQL_INT4(m->priority), SQL_NULL_IF_EMPTY(m->zone));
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
	node_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	for (int i = 0; i < MaxBackends; i++)
	{
		const volatile NodeSlot *slot = &node_shared->slots[i];
		Size		bytes = node_slot_bytes(slot);

		if (bytes > 0)
			result_add(fcinfo, SQL_OID(slot->role), SQL_INT8(bytes));
	}
	return (Datum) 0;
}

/* _causes(node_id) - the names of the causes of that member's trouble; 0 stands for this server */
Datum
quorum_causes(PG_FUNCTION_ARGS)
{
	int64		id = PG_GETARG_INT64(0);
	ArrayBuildState *names = initArrayResult(TEXTOID, CurrentMemoryContext, false);
	const NodeMemberStatus *member;
	MemberCauses causes;

	node_require_loaded();
	member = status_find_member(node_status(), id);
	causes = member != NULL ? member->report.causes : 0;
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
