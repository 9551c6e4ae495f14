/*-------------------------------------------------------------------------
 *
 * session_errors.h
 *		Errors of sessions that suggest a fault of this server.
 *
 * They are evidence for the choice of the one writer (features/writer/self_check.c).
 * An error of corruption, of any process, is also kept for repair/heal.c. Any process writes the
 * shared state: that error under a spinlock, and the rest in atomics. A crash forgets all of it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SESSION_ERRORS_H
#define PGQ_SESSION_ERRORS_H

#include "postgres.h"

/* The texts are in the encoding of the database. */
typedef struct Corruption
{
	Oid			database;		/* InvalidOid: there is no error */
	bool		names_relation; /* the message has the name or the file of a relation */
	int64		raised;			/* a TimestampTz */
	char		message[256];
	char		place[1024];	/* the statement, or else the context of the error */
} Corruption;

extern void session_errors_shmem_init(void);

/*
 * For each message that goes to the server log, and each error of the apply worker. Does not throw.
 */
extern void session_errors_note(const ErrorData *edata);

/* The last error of corruption. An earlier one is lost, but comes again when the damage is read. */
extern Corruption session_errors_corruption(bool forget);

/* Has a session had an error so recently that might be the server's fault? Any role can make this true. */
extern bool session_errors_within(int64 period_us);

/* Does a login that ends with this SQLSTATE suggest a broken server, rather than a full or a strict one? */
extern bool session_errors_login_is_broken(int sqlstate);

/* Has a login ended that way since then? Any client can make this true. */
extern bool session_errors_login_failed_since(int64 since_us);

/* Do sessions keep meeting errors that no role can cause on a sound server? */
extern bool session_errors_persist(void);

/* Only errors from now on count for that. */
extern void session_errors_begin_again(void);

#endif							/* PGQ_SESSION_ERRORS_H */
