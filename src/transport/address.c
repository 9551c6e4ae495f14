/*-------------------------------------------------------------------------
 *
 * address.c
 *		The look-up of an address, and what counts as loopback.
 *
 * Each name is looked up on a thread of its own (lib/lookup_thread.h).
 *
 *-------------------------------------------------------------------------
 */
#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/lookup_thread.h"
#include "transport/internal.h"

_Static_assert(TP_ADDRESS_LEN == HOST_PORT_LEN, "the parser must take each address");

struct Resolve
{
	Transport  *tp;
	int			fd;				/* brings the answer */
	uv_poll_t	poll;
	int			port;
	ResolveDone done;
	void	   *arg;
};

bool
tp_address_valid(const char *address)
{
	char		host[TP_ADDRESS_LEN];
	int			port;

	return host_port_parse(address, host, &port);
}

bool
tp_address_numeric(const char *host, int port, Addresses *addresses)
{
	memset(addresses, 0, sizeof(*addresses));
	if (uv_ip4_addr(host, port, (struct sockaddr_in *) &addresses->addr[0]) != 0 &&
		uv_ip6_addr(host, port, (struct sockaddr_in6 *) &addresses->addr[0]) != 0)
		return false;
	addresses->n = 1;
	return true;
}

bool
tp_address_is_loopback(const struct sockaddr_storage *addr)
{
	if (addr->ss_family == AF_INET)
	{
		const struct sockaddr_in *in = (const struct sockaddr_in *) addr;

		return (ntohl(in->sin_addr.s_addr) >> 24) == 127;
	}
	if (addr->ss_family == AF_INET6)
	{
		const struct in6_addr *in6 = &((const struct sockaddr_in6 *) addr)->sin6_addr;

		/* a socket on [::] sees v4 peers as mapped addresses */
		return IN6_IS_ADDR_LOOPBACK(in6) ||
			(IN6_IS_ADDR_V4MAPPED(in6) && in6->s6_addr[12] == 127);
	}
	return false;
}

void
tp_address_ip(const struct sockaddr_storage *addr, char *ip, size_t size)
{
	if (addr->ss_family == AF_INET6)
		uv_ip6_name((const struct sockaddr_in6 *) addr, ip, size);
	else if (addr->ss_family == AF_INET)
		uv_ip4_name((const struct sockaddr_in *) addr, ip, size);
}

void
tp_address_format(const struct sockaddr_storage *addr, char *text)
{
	char		ip[INET6_ADDRSTRLEN] = "?";

	tp_address_ip(addr, ip, sizeof(ip));
	if (addr->ss_family == AF_INET6)
		snprintf(text, TP_ADDRESS_LEN, "[%s]:%d", ip, ntohs(((const struct sockaddr_in6 *) addr)->sin6_port));
	else
		snprintf(text, TP_ADDRESS_LEN, "%s:%d", ip, ntohs(((const struct sockaddr_in *) addr)->sin_port));
}

static void
resolve_closed_cb(uv_handle_t *handle)
{
	Resolve    *resolve = handle->data;
	Transport  *tp = resolve->tp;

	close(resolve->fd);
	free(resolve);
	tp_unref(tp);
}

void
tp_resolve_abandon(Resolve *resolve)
{
	uv_close((uv_handle_t *) &resolve->poll, resolve_closed_cb);
}

static void
answered_cb(uv_poll_t *poll, [[maybe_unused]] int status, [[maybe_unused]] int events)
{
	Resolve    *resolve = poll->data;
	LookupAnswer answer = lookup_thread_answer(resolve->fd);
	Addresses	addresses = {0};
	Addresses	one;

	for (int i = 0; i < answer.count && addresses.n < TP_MAX_ADDRESSES; i++)
		if (tp_address_numeric(answer.addresses[i], resolve->port, &one))
			addresses.addr[addresses.n++] = one.addr[0];

	/* The memory stays until the loop has closed the handle. */
	tp_resolve_abandon(resolve);
	resolve->done(resolve->arg, addresses.n > 0 ? NULL : gai_strerror(answer.status), &addresses);
}

Resolve *
tp_resolve(Transport *tp, const char *host, int port, ResolveDone done, void *arg,
		   const char **error)
{
	Resolve    *resolve = malloc(sizeof(Resolve));
	int			fd = resolve != NULL ? lookup_thread_start(host) : -1;
	int			status = fd >= 0 ? uv_poll_init(tp->loop, &resolve->poll, fd) : -errno;

	if (fd < 0 || status != 0)
	{
		*error = uv_strerror(status);
		if (fd >= 0)
			close(fd);
		free(resolve);
		return NULL;
	}
	resolve->tp = tp;
	resolve->fd = fd;
	resolve->port = port;
	resolve->done = done;
	resolve->arg = arg;
	resolve->poll.data = resolve;
	(void) uv_poll_start(&resolve->poll, UV_READABLE, answered_cb);
	tp_ref(tp);
	return resolve;
}
