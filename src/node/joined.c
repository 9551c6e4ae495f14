/*-------------------------------------------------------------------------
 *
 * joined.c
 *		Whether a server that joins has become what it is to be.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/node.h"
#include "node/status.h"

#define CATCH_UP_US				INT64CONST(2000000)

static bool
status_is_voter(const NodeStatus *status)
{
	const NodeMemberStatus *self = node_id() != 0 ? status_find_member(status, node_id()) : NULL;

	return self != NULL && !self->is_learner && strcmp(status->role, "learner") != 0;
}

/* Wait a little until all that is committed now is applied here. */
bool
node_catch_up_briefly(void)
{
	int64		deadline_us = node_monotonic_us() + CATCH_UP_US;
	uint64		index;

	return member_may(NEED_MEMBERSHIP) && node_read_index(deadline_us, &index) && node_wait_applied(index, deadline_us);
}

bool
node_joined(char *detail, MemberCauses *causes)
{
	NodeStatus *status = node_status();
	bool		voter = status_is_voter(status);

	*causes = node_get_apply_detail(detail);
	if (detail[0] == '\0')
		strlcpy(detail, status->detail, NODE_DETAIL_LEN);
	pfree(status);

	/*
	 * the leader may promote us before the Raft worker has ended the table
	 * sync
	 */
	if (member_is(MEMBER_SYNCING))
		return false;
	return member_kind() == RAFT_KIND_READ_ONLY ? node_catch_up_briefly() : voter;
}
