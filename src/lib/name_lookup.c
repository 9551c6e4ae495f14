/*-------------------------------------------------------------------------
 *
 * name_lookup.c
 *		Resolving a host name without blocking.
 *
 * The thread of a lookup (lookup_thread.c) cannot be stopped. So that a silent
 * name server does not cost one for each attempt, an abandoned lookup is taken
 * up again by the next one for the same name.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <netdb.h>
#include <poll.h>
#include <unistd.h>

#include "lib/ilist.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#include "lib/lookup_thread.h"
#include "lib/monotonic.h"
#include "lib/name_lookup.h"

#define MAX_ABANDONED	32
#define FRESH_US		INT64CONST(10000000)	/* age up to which an answer
												 * is used */

/* In TopMemoryContext. */
struct NameLookup
{
	dlist_node	node;			/* while it is abandoned */
	int			fd;
	int64		begun_us;
	char		host[FLEXIBLE_ARRAY_MEMBER];
};

static dlist_head abandoned = DLIST_STATIC_INIT(abandoned);

bool
name_lookup_is_needed(const char *host)
{
	struct addrinfo hints = {.ai_flags = AI_NUMERICHOST};
	struct addrinfo *found;

	if (host[0] == '\0' || host[0] == '/' || host[0] == '@')
		return false;
	if (getaddrinfo(host, NULL, &hints, &found) != 0)
		return true;
	freeaddrinfo(found);
	return false;
}

static void
lookup_free(NameLookup *lookup)
{
	close(lookup->fd);
	ReleaseExternalFD();
	pfree(lookup);
}

static bool
lookup_is_stale(const NameLookup *lookup)
{
	struct pollfd answered = {.fd = lookup->fd,.events = POLLIN};

	return node_monotonic_us() - lookup->begun_us > FRESH_US && poll(&answered, 1, 0) > 0;
}

NameLookup *
name_lookup_start(const char *host)
{
	Size		size = strlen(host) + 1;
	int			others = 0;
	dlist_mutable_iter iter;
	NameLookup *lookup;

	dlist_foreach_modify(iter, &abandoned)
	{
		lookup = dlist_container(NameLookup, node, iter.cur);
		if (lookup_is_stale(lookup))
		{
			dlist_delete(&lookup->node);
			lookup_free(lookup);
		}
		else if (strcmp(lookup->host, host) == 0)
		{
			dlist_delete(&lookup->node);
			return lookup;
		}
		else
			others++;
	}

	/* Each abandoned lookup may still have a thread, so limit their number. */
	if (others >= MAX_ABANDONED)
	{
		errno = EAGAIN;
		return NULL;
	}
	lookup = MemoryContextAlloc(TopMemoryContext, offsetof(NameLookup, host) + size);
	memcpy(lookup->host, host, size);
	lookup->begun_us = node_monotonic_us();
	lookup->fd = lookup_thread_start(host);
	if (lookup->fd < 0)
	{
		int			saved_errno = errno;

		pfree(lookup);
		errno = saved_errno;
		return NULL;
	}
	ReserveExternalFD();
	return lookup;
}

pgsocket
name_lookup_socket(const NameLookup *lookup)
{
	return lookup->fd;
}

List *
name_lookup_finish(NameLookup *lookup, const char **reason)
{
	LookupAnswer answer = lookup_thread_answer(lookup->fd);
	List	   *addresses = NIL;

	lookup_free(lookup);
	for (int i = 0; i < answer.count; i++)
		addresses = lappend(addresses, pstrdup(answer.addresses[i]));
	*reason = gai_strerror(answer.status);
	return addresses;
}

void
name_lookup_abandon(NameLookup *lookup)
{
	dlist_push_tail(&abandoned, &lookup->node);
}
