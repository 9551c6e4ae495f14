/*-------------------------------------------------------------------------
 *
 * idle_client.h
 *		Running code in a session that is idle.
 *
 * PostgreSQL has no hook while it waits for its client. So we wait ourselves,
 * inside the flush that follows ReadyForQuery (client_messages.h).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_IDLE_CLIENT_H
#define PGQ_PG_IDLE_CLIENT_H

#include "postgres.h"

/*
 * Returns when the client has sent something. Meanwhile the callback runs whenever
 * the latch is set, and may end the transaction. Returns at once on a standby, and
 * if the connection is encrypted with GSSAPI.
 */
extern void idle_client_wait(void (*on_wakeup) (void));

#endif							/* PGQ_PG_IDLE_CLIENT_H */
