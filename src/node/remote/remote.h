/*-------------------------------------------------------------------------
 *
 * remote.h
 *		A libpq connection on which every wait has a limit and can be canceled.
 *
 * All SQL connections of the extension are made here: to members, and to the
 * servers of a two-phase commit.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REMOTE_H
#define PGQ_REMOTE_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "libpq-fe.h"

#include "lib/name_lookup.h"

/* For deadline_us: wait for as long as the other server shows that it runs. */
#define REMOTE_WHILE_ALIVE	PG_INT64_MAX

typedef enum RemoteState
{
	REMOTE_CONNECTING,
	REMOTE_CONNECTED,			/* pg is set, and does not block */
	REMOTE_FAILED				/* see remote_reason() */
} RemoteState;

/* In a memory context of its own, until remote_close(). */
typedef struct Remote
{
	RemoteState state;
	PGconn	   *pg;
	char	   *conninfo;
	int64		timeout_us;		/* its connect_timeout */

	/*
	 * The SQLSTATE of the last refusal of a login, or 0 if no server has refused. A server that
	 * asks for a password which we lack counts as 28000.
	 */
	int			refusal;

	/* While it is connecting: what to wait for, and until when. */
	pgsocket	socket;
	uint32		events;			/* WL_SOCKET_... */
	int64		deadline_us;

	/* private */
	MemoryContext context;
	List	   *hosts;			/* three lists from conninfo */
	List	   *hostaddrs;
	List	   *ports;
	int			host;			/* the position in them */
	NameLookup *lookup;			/* of that host, or NULL */
	List	   *addresses;		/* of that host, not tried yet */
	char	   *attempt;		/* conninfo, narrowed down to one address */
	Size		heard;			/* bytes of libpq's message that were searched for a SQLSTATE */
	StringInfoData reason;
} Remote;

/* Append keyword='value' to a connection string. */
extern void conninfo_append(StringInfo conninfo, const char *keyword, const char *value);

/* Begin to connect. The caller must close it, after an error too. */
extern Remote *remote_start(const char *conninfo);
extern void remote_close(Remote *remote);

/* For a caller that waits by itself: the socket is ready, or else the deadline has passed. */
extern void remote_advance(Remote *remote, bool ready);

/* Otherwise: wait until all are connected or have failed, as the rest does at deadline_us. */
extern void remote_connect(Remote **remotes, int count, int64 deadline_us);

/* Does that server respond to a new connection? A refusal is a response. */
extern bool remote_is_alive(const char *conninfo);

/* Why connecting or a statement has failed without an answer of the other server. */
extern char *remote_reason(const Remote *remote);

/*
 * The functions below serve interrupts. Where these are held, as at the end of
 * a transaction, they throw nothing, and a pending one shortens the wait.
 *
 * A connection that has reached a limit is REMOTE_FAILED, and can only be closed.
 */

/* Send what is unsent, and receive some more input. False: the connection has failed. */
extern bool remote_receive(Remote *remote, int64 deadline_us);

/* The last result of what was sent, or the one that begins a COPY. NULL: no answer. */
extern PGresult *remote_result(Remote *remote, int64 deadline_us);
extern PGresult *remote_exec(Remote *remote, const char *sql, int64 deadline_us);

#endif							/* PGQ_REMOTE_H */
