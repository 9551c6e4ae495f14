/*-------------------------------------------------------------------------
 *
 * http_server.h
 *		Connections and requests of the HTTP worker, served by a thread.
 *
 * The thread answers health checks itself, so that no query can delay
 * them. Requests for other paths wait until the process answers them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_HTTP_SERVER_H
#define PGQ_HTTP_SERVER_H

#include "postgres.h"

#include <netdb.h>

#define HTTP_PATH_LEN		64	/* longer paths are cut: none of ours is */
#define HTTP_PLAIN_TEXT		"text/plain; charset=utf-8"

typedef struct HttpAnswer
{
	unsigned int status;
	const char *type;
	const char *body;
} HttpAnswer;

/*
 * Start to listen. Returns a descriptor that becomes readable when a request
 * waits, or -1 with errno set.
 */
extern int	http_server_start(const struct addrinfo *address);

/* The path of the request that has waited longest. False: none waits. */
extern bool http_server_next(char path[HTTP_PATH_LEN]);

/* Answer all requests that wait for this path. The answer is copied. */
extern void http_server_answer(const char *path, const HttpAnswer *answer);

#endif							/* PGQ_HTTP_SERVER_H */
