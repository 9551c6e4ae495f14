/*-------------------------------------------------------------------------
 *
 * applied.c
 *		Waiting for other members to apply a session's entry.
 *
 * This runs after commit with interrupts held, so nothing here may throw. The
 * request is repeated if the Raft worker restarts. The session enforces the
 * timeout itself, in case the worker never answers. See node/raft_worker/applied.c for
 * the other side.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "compat.h"
#include "node/shared_state.h"

#define GRACE_US	INT64CONST(2000000)

void
node_will_wait_elsewhere(RaftXactId xact_id)
{
	NodeSlot   *slot = &node_shared->slots[compat_my_procno()];

	SpinLockAcquire(&slot->mutex);
	slot->awaited_counter = xact_id.counter;
	SpinLockRelease(&slot->mutex);
}

NodeApplied
node_wait_applied_elsewhere(uint64 index, NodeVoters voters, int64 deadline_us,
							char message[NODE_DETAIL_LEN])
{
	NodeAppliedRequest request;

	memset(&request, 0, sizeof(request));
	request.index = index;
	request.voters = voters;
	request.deadline_us = deadline_us;
	message[0] = '\0';
	for (;;)
	{
		NodeAnswer	answer;
		bool		interrupted;
		NodeVerdict verdict = node_request_held(NODE_REQ_APPLIED, &request, sizeof(request),
												deadline_us ? deadline_us + GRACE_US : 0,
												&interrupted, &answer);

		if (interrupted)
			return NODE_APPLIED_INTERRUPTED;
		if (verdict == NODE_UNAVAILABLE || verdict == NODE_UNKNOWN)
			return NODE_APPLIED_LATE;
		if (answer.index == 0)
			continue;			/* worker restarted; retry */
		strlcpy(message, answer.message, NODE_DETAIL_LEN);
		return (NodeApplied) answer.index;
	}
}
