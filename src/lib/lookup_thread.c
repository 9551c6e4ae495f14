/*-------------------------------------------------------------------------
 *
 * lookup_thread.c
 *		Resolving one host name on a thread.
 *
 * getaddrinfo() can be neither polled nor interrupted, so it runs on a thread
 * of its own. The thread has all signals blocked, calls nothing of PostgreSQL,
 * and shares no memory with its caller: it sends its answer over a socket
 * pair, and ends. libuv's pool would not do. It makes a lookup wait for slow
 * ones, and makes the exit of the process wait for all.
 *
 *-------------------------------------------------------------------------
 */
#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/lookup_thread.h"

/* What the thread gets, and frees. */
typedef struct LookupQuestion
{
	int			fd;
	char		host[];
} LookupQuestion;

static void *
lookup_thread(void *arg)
{
	LookupQuestion *question = arg;
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *found = NULL;
	LookupAnswer answer = {0};

	answer.status = getaddrinfo(question->host, NULL, &hints, &found);
	if (answer.status == 0)
	{
		for (const struct addrinfo *a = found; a != NULL; a = a->ai_next)
			if (answer.count < LOOKUP_MAX_ADDRESSES &&
				getnameinfo(a->ai_addr, a->ai_addrlen, answer.addresses[answer.count],
							LOOKUP_ADDRESS_LEN, NULL, 0, NI_NUMERICHOST) == 0)
				answer.count++;
		freeaddrinfo(found);
		if (answer.count == 0)
			answer.status = EAI_NONAME;
	}

	/* The caller may have closed its end meanwhile, which must not raise SIGPIPE. */
	(void) send(question->fd, &answer, sizeof(answer), MSG_NOSIGNAL);
	close(question->fd);
	free(question);
	return NULL;
}

int
lookup_thread_start(const char *host)
{
	size_t		size = strlen(host) + 1;
	LookupQuestion *question = malloc(offsetof(LookupQuestion, host) + size);
	int			fds[2];
	sigset_t	all;
	sigset_t	saved;
	pthread_t	thread;
	int			failure;

	if (question == NULL || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) != 0)
	{
		free(question);
		return -1;
	}
	question->fd = fds[1];
	memcpy(question->host, host, size);

	/* The new thread inherits our signal mask, and PostgreSQL's handlers must never run in it. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &saved);
	failure = pthread_create(&thread, NULL, lookup_thread, question);
	pthread_sigmask(SIG_SETMASK, &saved, NULL);
	if (failure == 0)
	{
		pthread_detach(thread);
		return fds[0];
	}
	close(fds[0]);
	close(fds[1]);
	free(question);
	errno = failure;
	return -1;
}

LookupAnswer
lookup_thread_answer(int fd)
{
	LookupAnswer answer;

	if (recv(fd, &answer, sizeof(answer), MSG_DONTWAIT) != (ssize_t) sizeof(answer))
		answer = (LookupAnswer) {.status = EAI_AGAIN};
	return answer;
}
