/*-------------------------------------------------------------------------
 *
 * wait_events.h
 *		Named wait events, shown in quorum.waits and, from PostgreSQL 17 on, in
 *		pg_stat_activity.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WAIT_EVENTS_H
#define PGQ_WAIT_EVENTS_H

#include "postgres.h"

typedef enum QuorumWait
{
	QUORUM_WAIT_OTHER,			/* PostgreSQL's "Extension" */
	QUORUM_WAIT_COMMIT,			/* the majority, then the commit order:
								 * quorum.waits shows which */
	QUORUM_WAIT_APPLY,
	QUORUM_WAIT_MEMBERS_APPLY,
	QUORUM_WAIT_READ_INDEX,
	QUORUM_WAIT_LOCK,
	QUORUM_WAIT_DDL_LOCK,
	QUORUM_WAIT_FLOW_CONTROL,
	QUORUM_WAIT_MEMBER,
	QUORUM_WAITS
} QuorumWait;

extern const char *const quorum_wait_names[QUORUM_WAITS];

/* For WaitLatch() and the like. */
extern uint32 node_wait_event(QuorumWait wait);

/* The reverse; QUORUM_WAIT_OTHER: none of ours. */
extern QuorumWait node_wait_of_event(uint32 number);

/* Postmaster, when shared memory exists: processes inherit the numbers. */
extern void node_wait_events_init(void);

#endif							/* PGQ_WAIT_EVENTS_H */
