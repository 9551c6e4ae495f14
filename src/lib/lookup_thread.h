/*-------------------------------------------------------------------------
 *
 * lookup_thread.h
 *		Resolving one host name on a thread. Plain C, so that the transport can use it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOOKUP_THREAD_H
#define PGQ_LOOKUP_THREAD_H

#define LOOKUP_MAX_ADDRESSES	8
#define LOOKUP_ADDRESS_LEN		64

typedef struct LookupAnswer
{
	int			status;			/* of getaddrinfo() */
	int			count;
	char		addresses[LOOKUP_MAX_ADDRESSES][LOOKUP_ADDRESS_LEN];	/* numeric */
} LookupAnswer;

/*
 * Returns a socket that becomes readable when the lookup has ended, or -1 with errno set.
 * The caller may close the socket at any time.
 */
extern int	lookup_thread_start(const char *host);

/* Once the socket is readable. An answer without an address has a status other than 0. */
extern LookupAnswer lookup_thread_answer(int fd);

#endif							/* PGQ_LOOKUP_THREAD_H */
