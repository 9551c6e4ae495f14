/*-------------------------------------------------------------------------
 *
 * idle_client.h
 *		Running code in a session that is idle in a transaction block.
 *
 * PostgreSQL has no hook while it waits for its client. We replace the methods
 * that send messages, and wait inside the flush that follows ReadyForQuery.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_IDLE_CLIENT_H
#define PGQ_PG_IDLE_CLIENT_H

#include "postgres.h"

/*
 * In the postmaster. The callback runs whenever the latch of such a session is
 * set, and may end the transaction. It is not called on a standby, nor if the
 * connection is encrypted with GSSAPI.
 */
extern void idle_client_install(void (*callback) (void));

#endif							/* PGQ_PG_IDLE_CLIENT_H */
