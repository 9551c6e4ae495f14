/*-------------------------------------------------------------------------
 *
 * wait_events.c
 *		See wait_events.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "compat.h"
#include "lib/wait_events.h"

const char *const quorum_wait_names[QUORUM_WAITS] = {
	[QUORUM_WAIT_COMMIT] = "QuorumCommit",
	[QUORUM_WAIT_APPLY] = "QuorumApply",
	[QUORUM_WAIT_MEMBERS_APPLY] = "QuorumMembersApply",
	[QUORUM_WAIT_READ_INDEX] = "QuorumReadIndex",
	[QUORUM_WAIT_LOCK] = "QuorumLock",
	[QUORUM_WAIT_DDL_LOCK] = "QuorumDdlLock",
	[QUORUM_WAIT_FLOW_CONTROL] = "QuorumFlowControl",
	[QUORUM_WAIT_MEMBER] = "QuorumMember",
};

static uint32 numbers[QUORUM_WAITS];

void
node_wait_events_init(void)
{
	for (int i = QUORUM_WAIT_OTHER + 1; i < QUORUM_WAITS; i++)
		numbers[i] = compat_wait_event(quorum_wait_names[i], i);
}

uint32
node_wait_event(QuorumWait wait)
{
	return numbers[wait] != 0 ? numbers[wait] : PG_WAIT_EXTENSION;
}

QuorumWait
node_wait_of_event(uint32 number)
{
	for (int i = QUORUM_WAIT_OTHER + 1; i < QUORUM_WAITS; i++)
		if (number != 0 && numbers[i] == number)
			return i;
	return QUORUM_WAIT_OTHER;
}
