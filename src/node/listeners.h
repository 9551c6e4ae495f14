/*-------------------------------------------------------------------------
 *
 * listeners.h
 *		Closing the sessions that listen, when this member has missed notifications.
 *
 * On one server a listener gets every notification for as long as its connection lasts, so programs
 * look at their tables only after they have connected. A member that skips entries never
 * delivers their notifications. It closes its listeners, which is the only sign that they know.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LISTENERS_H
#define PGQ_LISTENERS_H

#include "postgres.h"

#include "nodes/nodes.h"

extern void listeners_shmem_init(void);

/* In a session, before any utility statement. */
extern void listeners_before_utility(const Node *stmt);

/* Ends all sessions that listen in a replicated database. It does not wait for them. */
extern void listeners_close(void);

/* In such a session: puts the reason into PostgreSQL's message about the termination. */
extern void listeners_explain_error(ErrorData *edata);

#endif							/* PGQ_LISTENERS_H */
