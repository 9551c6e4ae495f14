/*-------------------------------------------------------------------------
 *
 * client_messages.h
 *		Standing between a session and its client.
 *
 * PostgreSQL has no hook for messages. For those that it sends, we replace
 * PqCommMethods. Those that it receives are in a private buffer, which is
 * refilled from Port.sock; to put a message there, we let it refill once from a
 * socket of our own.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_CLIENT_MESSAGES_H
#define PGQ_PG_CLIENT_MESSAGES_H

#include "postgres.h"

typedef int (*ClientPut) (char type, const char *data, size_t len);
typedef int (*ClientFlush) (void);

/* In the postmaster. These are called in place of pq_putmessage() and pq_flush(). */
extern void client_messages_install(ClientPut put, ClientFlush flush);

/* What they replace. */
extern ClientPut client_messages_put;
extern ClientFlush client_messages_flush;

/* False also if no message has been received. */
extern bool client_messages_sync_is_next(void);

/* Make Sync the next message, before all that the client has sent. False: that is not possible now. */
extern bool client_messages_insert_sync(void);

/* Discard the client's messages up to the next Sync, as PostgreSQL does after an error. */
extern void client_messages_skip_to_sync(void);

#endif							/* PGQ_PG_CLIENT_MESSAGES_H */
