/*-------------------------------------------------------------------------
 *
 * address.c
 *		The look-up of an address, and what counts as loopback.
 *
 * Numeric addresses never touch the thread pool. Names do; the pool's threads
 * are made by the first use, and must not be the ones to get the server's
 * signals, hence the mask around it.
 *
 *-------------------------------------------------------------------------
 */
#include <arpa/inet.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "transport/internal.h"

_Static_assert(TP_ADDRESS_LEN == HOST_PORT_LEN, "the parser must take each address");

struct Resolve
{
	Transport  *tp;
	uv_getaddrinfo_t req;
	int			port;
	ResolveDone done;			/* NULL: abandoned */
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
address_collect(Addresses *addresses, const struct addrinfo *list, int port)
{
	memset(addresses, 0, sizeof(*addresses));
	for (; list != NULL && addresses->n < TP_MAX_ADDRESSES; list = list->ai_next)
	{
		struct sockaddr_storage *addr = &addresses->addr[addresses->n];

		if (list->ai_family == AF_INET && list->ai_addrlen == sizeof(struct sockaddr_in))
		{
			memcpy(addr, list->ai_addr, sizeof(struct sockaddr_in));
			((struct sockaddr_in *) addr)->sin_port = htons((uint16_t) port);
			addresses->n++;
		}
		else if (list->ai_family == AF_INET6 &&
				 list->ai_addrlen == sizeof(struct sockaddr_in6))
		{
			memcpy(addr, list->ai_addr, sizeof(struct sockaddr_in6));
			((struct sockaddr_in6 *) addr)->sin6_port = htons((uint16_t) port);
			addresses->n++;
		}
	}
}

static void
resolved_cb(uv_getaddrinfo_t *req, int status, struct addrinfo *list)
{
	Resolve    *resolve = req->data;
	Transport  *tp = resolve->tp;
	Addresses	addresses;

	if (resolve->done != NULL)
	{
		address_collect(&addresses, status == 0 ? list : NULL, resolve->port);
		if (status == 0 && addresses.n == 0)
			status = UV_EAI_NODATA;
		resolve->done(resolve->arg, status == 0 ? NULL : uv_strerror(status), &addresses);
	}
	uv_freeaddrinfo(list);
	free(resolve);
	tp_unref(tp);
}

Resolve *
tp_resolve(Transport *tp, const char *host, int port, ResolveDone done, void *arg,
		   const char **error)
{
	struct addrinfo hints = {.ai_family = AF_UNSPEC,.ai_socktype = SOCK_STREAM};
	Resolve    *resolve = calloc(1, sizeof(Resolve));
	sigset_t	all;
	sigset_t	before;
	int			status;

	if (resolve == NULL)
	{
		*error = "out of memory";
		return NULL;
	}
	resolve->tp = tp;
	resolve->port = port;
	resolve->done = done;
	resolve->arg = arg;
	resolve->req.data = resolve;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	status = uv_getaddrinfo(tp->loop, &resolve->req, resolved_cb, host, NULL, &hints);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (status != 0)
	{
		*error = uv_strerror(status);
		free(resolve);
		return NULL;
	}
	tp_ref(tp);
	return resolve;
}

void
tp_resolve_abandon(Resolve *resolve)
{
	resolve->done = NULL;
	(void) uv_cancel((uv_req_t *) &resolve->req);
}
