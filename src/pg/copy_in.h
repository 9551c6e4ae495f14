/*-------------------------------------------------------------------------
 *
 * copy_in.h
 *		Receiving a stream from the client inside an SQL function.
 *
 * We speak the server's side of the COPY protocol ourselves. What the client
 * sends after our last message is ignored by the main loop, as after a failed COPY.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_COPY_IN_H
#define PGQ_PG_COPY_IN_H

#include "postgres.h"

#include "lib/stringinfo.h"

typedef enum CopyInResult
{
	COPY_IN_DATA,
	COPY_IN_NOTHING,			/* yet */
	COPY_IN_ENDED,				/* the connection is of no further use */
} CopyInResult;

/* The client's libpq returns PGRES_COPY_IN. Nothing of a result set may have been sent. */
extern void copy_in_begin(void);

/* Reads one CopyData message. If there is none, waits for input, our latch or the timeout. */
extern CopyInResult copy_in_read(StringInfo message, long timeout_ms);

/* Has the client sent more since the last read, or hung up? */
extern bool copy_in_has_data(void);

#endif							/* PGQ_PG_COPY_IN_H */
