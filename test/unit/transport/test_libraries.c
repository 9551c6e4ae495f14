/*-------------------------------------------------------------------------
 *
 * test_libraries.c
 *		What the transport does when the C library is slow or fails.
 *
 * This file replaces getaddrinfo() for the whole program, and calloc() for the
 * program's own objects (--wrap in the Makefile).
 *
 *-------------------------------------------------------------------------
 */
#define _GNU_SOURCE				/* RTLD_NEXT */
#include <dlfcn.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "harness.h"

#define SILENT_PEERS	20

typedef int LookUp(const char *, const char *, const struct addrinfo *, struct addrinfo **);

static atomic_bool server_is_silent;
static atomic_bool server_is_down;
static atomic_int waiting_lookups;
static int	failing_callocs;

/* The linker prescribes these names. */
/* NOLINTBEGIN(bugprone-reserved-identifier, cert-dcl37-c, cert-dcl51-cpp) */
extern void *__real_calloc(size_t count, size_t size);
extern void *__wrap_calloc(size_t count, size_t size);

void *
__wrap_calloc(size_t count, size_t size)
{
	if (failing_callocs == 0)
		return __real_calloc(count, size);
	failing_callocs--;
	return NULL;
}
/* NOLINTEND(bugprone-reserved-identifier, cert-dcl37-c, cert-dcl51-cpp) */

/* "silent.test" gets no answer while the name server is silent. "home.test" is this machine. */
int
getaddrinfo(const char *name, const char *service, const struct addrinfo *req,
			struct addrinfo **pai)
{
	if (name != NULL && strcmp(name, "home.test") == 0)
		return server_is_down ? EAI_AGAIN : getaddrinfo("127.0.0.1", service, req, pai);
	if (name == NULL || strcmp(name, "silent.test") != 0)
		return ((LookUp *) dlsym(RTLD_NEXT, "getaddrinfo")) (name, service, req, pai);
	waiting_lookups++;
	while (server_is_silent)
		usleep(10000);
	waiting_lookups--;
	return EAI_AGAIN;
}

static void
test_silent_names(void)
{
	Node	   *a = node_start(1, 1, NULL);
	Node	   *b = node_start(2, 1, NULL);
	char		address[64];

	begin("libraries: names that get no answer hold up neither another name nor closing");
	server_is_silent = true;
	for (uint32_t id = 10; id < 10 + SILENT_PEERS; id++)
		CHECK(tp_peer_add(a->tp, id, "silent.test:7432"));
	WAIT_FOR(waiting_lookups > 0);
	snprintf(address, sizeof(address), "localhost:%d", b->port);
	CHECK(tp_peer_add(a->tp, 2, address));
	CHECK(tp_peer_add(b->tp, 1, node_address(a)));
	WAIT_FOR(node_linked(a, b));
	node_close(a);
	WAIT_FOR(a->closed);
	server_is_silent = false;
	node_stop(a);
	node_stop(b);
	while (waiting_lookups > 0)
		usleep(10000);
}

static void
test_name_server_down(void)
{
	Node	   *a = node_start(1, 1, NULL);
	Node	   *b = node_start(2, 1, NULL);
	char		address[64];

	begin("libraries: while the name server is down, a member is dialled where it was before");
	snprintf(address, sizeof(address), "home.test:%d", b->port);
	CHECK(tp_peer_add(a->tp, 2, address));
	CHECK(tp_peer_add(b->tp, 1, node_address(a)));
	WAIT_FOR(node_linked(a, b));
	server_is_down = true;
	tp_peer_remove(b->tp, 1);
	WAIT_FOR(a->downs > 0);
	CHECK(tp_peer_add(b->tp, 1, node_address(a)));
	WAIT_FOR(node_linked(a, b));
	server_is_down = false;
	node_stop(a);
	node_stop(b);
}

static void
test_exit_during_lookup(void)
{
	pid_t		child;
	int			status = -1;

	begin("libraries: a name that gets no answer does not hold up the exit");
	CHECK(fflush(NULL) == 0);
	child = fork();
	if (child == 0)
	{
		alarm(20);
		CHECK(uv_loop_fork(loop) == 0);
		server_is_silent = true;
		CHECK(tp_peer_add(node_start(1, 1, NULL)->tp, 2, "silent.test:7432"));
		WAIT_FOR(waiting_lookups > 0);
		exit(waiting_lookups > 0 ? 0 : 1);
	}
	CHECK(waitpid(child, &status, 0) == child && status == 0);
}

static void
test_accept_without_memory(void)
{
	Node	   *a = node_start(1, 1, NULL);
	Node	   *b = node_start(2, 1, NULL);
	Raw		   *raw = raw_connect(b);

	begin("libraries: the listener goes on after it lacked the memory for a connection");
	failing_callocs = 1;
	WAIT_FOR(node_logged(b, "could not take an incoming connection: out of memory"));
	raw_close(raw);
	node_know(a, b);
	WAIT_FOR(node_linked(a, b));
	node_stop(a);
	node_stop(b);
}

void
test_libraries(void)
{
	test_exit_during_lookup();
	test_silent_names();
	test_name_server_down();
	test_accept_without_memory();
}
