/*-------------------------------------------------------------------------
 *
 * remote.c
 *		A libpq connection on which every wait has a limit and can be canceled.
 *
 * Even in its asynchronous interface libpq blocks in three places, and we stay
 * clear of each:
 *
 * - It resolves host names. So we do that (name_lookup.c), and give it one
 *   address at a time. It still gets the name, for TLS and the password file.
 * - It ignores connect_timeout when it is polled. We apply that to the lookup,
 *   and to each address.
 * - It waits for room to send, unless the connection is set to non-blocking.
 *
 * A statement may rightly take hours, and TCP keepalives cannot tell it from a
 * paused server, whose kernel still answers them. So whenever the other side
 * has been silent for connect_timeout, we open a second connection, and give
 * up if that gets no response either.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <ctype.h>

#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/latch.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

#include "compat.h"
#include "lib/monotonic.h"
#include "lib/sleep.h"
#include "node/remote/remote.h"

#define DEFAULT_TIMEOUT_S	10

/* How long an interrupt that cannot be served waits for the answer. */
#define GRACE_US			USECS_PER_SEC

/* What precedes the SQLSTATE in libpq's verbose message, after the translated severity. */
#define BEFORE_SQLSTATE		":  "
#define SQLSTATE_LEN		5

void
conninfo_append(StringInfo conninfo, const char *keyword, const char *value)
{
	appendStringInfo(conninfo, " %s='", keyword);
	for (const char *c = value; *c; c++)
	{
		if (*c == '\'' || *c == '\\')
			appendStringInfoChar(conninfo, '\\');
		appendStringInfoChar(conninfo, *c);
	}
	appendStringInfoString(conninfo, "' ");
}

static long
ms_until(int64 deadline_us)
{
	return (long) Min(Max(deadline_us - node_monotonic_us(), 0) / 1000 + 1, INT_MAX);
}

/* ---------- connecting ---------- */

static List *
split_at_commas(const char *value)
{
	List	   *items = NIL;

	for (;;)
	{
		Size		len = strcspn(value, ",");

		items = lappend(items, pnstrdup(value, len));
		if (value[len] == '\0')
			return items;
		value += len + 1;
	}
}

/*
 * Options may also come from a service file or the environment. To have libpq
 * merge them without connecting, we add one that it rejects afterwards.
 */
static void
remote_read_options(Remote *remote)
{
	char	   *rejected = psprintf("%s sslmode=none", remote->conninfo);
	PGconn	   *pg = PQconnectStart(rejected);
	PQconninfoOption *options = PQconninfo(pg);
	long		timeout_s = 0;

	/* The string may contain a password. */
	explicit_bzero(rejected, strlen(rejected));
	PQfinish(pg);
	for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
	{
		if (o->val == NULL)
			continue;
		if (strcmp(o->keyword, "host") == 0)
			remote->hosts = split_at_commas(o->val);
		else if (strcmp(o->keyword, "hostaddr") == 0)
			remote->hostaddrs = split_at_commas(o->val);
		else if (strcmp(o->keyword, "port") == 0)
			remote->ports = split_at_commas(o->val);
		else if (strcmp(o->keyword, "connect_timeout") == 0)
			timeout_s = strtol(o->val, NULL, 10);
	}
	PQconninfoFree(options);
	remote->timeout_us = (timeout_s > 0 ? Min(timeout_s, SECS_PER_DAY) : DEFAULT_TIMEOUT_S) * USECS_PER_SEC;
}

static char *
item_or_empty(const List *items, int position)
{
	return position < list_length(items) ? list_nth(items, position) : "";
}

/* End the lookup or the connection, whichever there is. */
static void
remote_hang_up(Remote *remote)
{
	if (remote->lookup != NULL)
		name_lookup_abandon(remote->lookup);
	remote->lookup = NULL;
	if (remote->pg != NULL)
		ReleaseExternalFD();
	PQfinish(remote->pg);
	remote->pg = NULL;
	if (remote->attempt != NULL)
		explicit_bzero(remote->attempt, strlen(remote->attempt));
}

/* Leaves out the line by which libpq's verbose message names the server's source file. */
static void
append_without_location(StringInfo reason, const char *message)
{
	for (const char *line = message; *line != '\0';)
	{
		const char *end = line + strcspn(line, "\n");
		const char *number = end;

		while (number > line && isdigit((unsigned char) number[-1]))
			number--;
		end += *end == '\n';
		if (number - line < 3 || memcmp(number - 3, ".c:", 3) != 0)
			appendBinaryStringInfo(reason, line, (int) (end - line));
		line = end;
	}
}

/* Note why the current lookup or address has failed. NULL: it has not answered in time. */
static void
remote_attempt_failed(Remote *remote, const char *reason)
{
	if (remote->pg == NULL)
		appendStringInfo(&remote->reason, "could not translate host name \"%s\" to address: %s\n",
						 item_or_empty(remote->hosts, remote->host), reason ? reason : "timeout expired");
	else if (reason == NULL)
		appendStringInfo(&remote->reason, "connection to server at \"%s\", port %s failed: timeout expired\n",
						 PQhost(remote->pg), PQport(remote->pg));
	else
		append_without_location(&remote->reason, reason);
	remote_hang_up(remote);
}

static bool
remote_try_address(Remote *remote, const char *address)
{
	StringInfoData attempt;

	initStringInfo(&attempt);

	/* A later keyword overrides an earlier one. With hostaddr, libpq does not resolve the name. */
	appendStringInfoString(&attempt, remote->conninfo);
	conninfo_append(&attempt, "host", item_or_empty(remote->hosts, remote->host));
	conninfo_append(&attempt, "hostaddr", address);
	conninfo_append(&attempt, "port", item_or_empty(remote->ports, list_length(remote->ports) == 1 ? 0 : remote->host));
	remote->attempt = attempt.data;
	if (!AcquireExternalFD())
	{
		appendStringInfoString(&remote->reason, "too many open files on this server\n");
		return false;
	}
	remote->pg = PQconnectStart(attempt.data);
	if (remote->pg == NULL)
	{
		ReleaseExternalFD();
		appendStringInfoString(&remote->reason, "out of memory\n");
		return false;
	}
	if (PQstatus(remote->pg) == CONNECTION_BAD)
	{
		remote_attempt_failed(remote, PQerrorMessage(remote->pg));
		return false;
	}
	(void) PQsetErrorVerbosity(remote->pg, PQERRORS_VERBOSE);
	remote->heard = 0;
	remote->socket = PQsocket(remote->pg);
	remote->events = WL_SOCKET_WRITEABLE;
	return true;
}

static bool
remote_try_host(Remote *remote)
{
	const char *host = item_or_empty(remote->hosts, remote->host);
	const char *hostaddr = item_or_empty(remote->hostaddrs, remote->host);

	if (hostaddr[0] != '\0' || !name_lookup_is_needed(host))
		return remote_try_address(remote, hostaddr);
	remote->lookup = name_lookup_start(host);
	if (remote->lookup == NULL)
	{
		remote_attempt_failed(remote, strerror(errno));
		return false;
	}
	remote->socket = name_lookup_socket(remote->lookup);
	remote->events = WL_SOCKET_READABLE;
	return true;
}

/* Go on to the next address or host for which there is something to wait for. */
static void
remote_try_next(Remote *remote)
{
	int			nhosts = Max(Max(list_length(remote->hosts), list_length(remote->hostaddrs)), 1);
	bool		waiting = false;

	while (!waiting && remote->state == REMOTE_CONNECTING)
	{
		if (remote->addresses != NIL)
		{
			waiting = remote_try_address(remote, linitial(remote->addresses));
			remote->addresses = list_delete_first(remote->addresses);
		}
		else if (++remote->host < nhosts)
			waiting = remote_try_host(remote);
		else
			remote->state = REMOTE_FAILED;
	}
	remote->deadline_us = node_monotonic_us() + remote->timeout_us;
}

Remote *
remote_start(const char *conninfo)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "pg_quorum connection", ALLOCSET_SMALL_SIZES);
	MemoryContext old = MemoryContextSwitchTo(context);
	Remote	   *remote = palloc0_object(Remote);

	remote->context = context;
	remote->conninfo = pstrdup(conninfo);
	remote->host = -1;
	initStringInfo(&remote->reason);
	remote_read_options(remote);
	remote_try_next(remote);
	MemoryContextSwitchTo(old);
	return remote;
}

void
remote_close(Remote *remote)
{
	remote_hang_up(remote);
	explicit_bzero(remote->conninfo, strlen(remote->conninfo));
	MemoryContextDelete(remote->context);
}

/*
 * libpq gives the SQLSTATE of a refused login only within its verbose message. Each step of
 * connecting adds at most one refusal to that message. The first SQLSTATE in the addition is the
 * server's, since what follows can quote the name of a database or a role.
 */
static void
remote_note_refusal(Remote *remote)
{
	const char *message = PQerrorMessage(remote->pg);
	const Size	len = strlen(message);
	const char *code = strstr(message + Min(remote->heard, len), BEFORE_SQLSTATE);

	remote->heard = len;
	code = code != NULL ? code + strlen(BEFORE_SQLSTATE) : "";
	if (strlen(code) > SQLSTATE_LEN && code[SQLSTATE_LEN] == ':')
		remote->refusal = MAKE_SQLSTATE(code[0], code[1], code[2], code[3], code[4]);
	else if (PQstatus(remote->pg) == CONNECTION_BAD && PQconnectionNeedsPassword(remote->pg))
		remote->refusal = ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION;
}

/* False: this address has failed. */
static bool
remote_poll(Remote *remote)
{
	PostgresPollingStatusType status = PQconnectPoll(remote->pg);

	remote_note_refusal(remote);
	if (status == PGRES_POLLING_FAILED || (status == PGRES_POLLING_OK && PQsetnonblocking(remote->pg, 1) != 0))
	{
		remote_attempt_failed(remote, PQerrorMessage(remote->pg));
		return false;
	}
	if (status == PGRES_POLLING_OK)
	{
		remote->state = REMOTE_CONNECTED;
		remote->refusal = 0;
		resetStringInfo(&remote->reason);
		(void) PQsetErrorVerbosity(remote->pg, PQERRORS_DEFAULT);
	}
	remote->socket = PQsocket(remote->pg);
	remote->events = status == PGRES_POLLING_READING ? WL_SOCKET_READABLE : WL_SOCKET_WRITEABLE;
	return true;
}

void
remote_advance(Remote *remote, bool ready)
{
	MemoryContext old = MemoryContextSwitchTo(remote->context);

	if (!ready)
		remote_attempt_failed(remote, NULL);
	else if (remote->lookup != NULL)
	{
		NameLookup *lookup = remote->lookup;
		const char *reason;

		remote->lookup = NULL;
		remote->addresses = name_lookup_finish(lookup, &reason);
		if (remote->addresses == NIL)
			remote_attempt_failed(remote, reason);
	}
	if (remote->pg == NULL || !remote_poll(remote))
		remote_try_next(remote);
	MemoryContextSwitchTo(old);
}

void
remote_connect(Remote **remotes, int count, int64 deadline_us)
{
	for (;;)
	{
		int64		next_us = deadline_us;
		WaitEventSet *set;
		WaitEvent	event = {0};
		bool		connecting = false;

		CHECK_FOR_INTERRUPTS();

		/* Build the set in each round, since a connection changes its socket with each address. */
		set = compat_create_wait_event_set(count + 2);
		AddWaitEventToSet(set, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
		AddWaitEventToSet(set, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
		for (int i = 0; i < count; i++)
		{
			if (remotes[i]->state != REMOTE_CONNECTING)
				continue;
			AddWaitEventToSet(set, remotes[i]->events, remotes[i]->socket, NULL, remotes[i]);
			next_us = Min(next_us, remotes[i]->deadline_us);
			connecting = true;
		}
		if (connecting)
			(void) WaitEventSetWait(set, ms_until(next_us), &event, 1, PG_WAIT_EXTENSION);
		FreeWaitEventSet(set);
		if (!connecting)
			return;
		ResetLatch(MyLatch);

		/* Advance the connection whose socket is ready, and then those whose time is up. */
		if (event.user_data != NULL)
			remote_advance(event.user_data, true);
		for (int i = 0; i < count; i++)
			while (remotes[i]->state == REMOTE_CONNECTING &&
				   node_monotonic_us() >= Min(deadline_us, remotes[i]->deadline_us))
				remote_advance(remotes[i], false);
	}
}

char *
remote_reason(const Remote *remote)
{
	return pchomp(remote->state == REMOTE_FAILED ? remote->reason.data : PQerrorMessage(remote->pg));
}

/* ---------- statements ---------- */

bool
remote_is_alive(const char *conninfo)
{
	Remote	   *probe = remote_start(conninfo);
	int64		deadline_us;

	/* Generously, since a busy server is about to lose a statement by it. */
	probe->deadline_us += probe->timeout_us;
	deadline_us = probe->deadline_us;
	PG_TRY();
	{
		remote_connect(&probe, 1, deadline_us);
	}
	PG_FINALLY();
	{
		remote_close(probe);
	}
	PG_END_TRY();
	return node_monotonic_us() < deadline_us;
}

static bool
remote_give_up(Remote *remote, const char *reason)
{
	append_without_location(&remote->reason, reason);
	remote->state = REMOTE_FAILED;
	return false;
}

bool
remote_receive(Remote *remote, int64 deadline_us)
{
	int64		begun_us = node_monotonic_us();
	int64		probe_us = deadline_us == REMOTE_WHILE_ALIVE ? begun_us + remote->timeout_us : deadline_us;
	bool		alive = true;

	while (remote->state == REMOTE_CONNECTED)
	{
		int			unsent;
		int			events;

		CHECK_FOR_INTERRUPTS();
		if (!INTERRUPTS_CAN_BE_PROCESSED() && (QueryCancelPending || ProcDiePending))
			deadline_us = Min(deadline_us, begun_us + GRACE_US);
		if ((unsent = PQflush(remote->pg)) < 0 || PQsocket(remote->pg) < 0)
			return false;
		events = node_sleep_on_socket(PQsocket(remote->pg), WL_SOCKET_READABLE | (unsent ? WL_SOCKET_WRITEABLE : 0),
									  ms_until(Min(deadline_us, probe_us)), PG_WAIT_EXTENSION);

		/* What has arrived is still read at the deadline, but not without end. */
		if ((events & WL_SOCKET_MASK) && node_monotonic_us() - GRACE_US < deadline_us)
			return PQconsumeInput(remote->pg) == 1;
		if (node_monotonic_us() >= deadline_us)
			return remote_give_up(remote, "the server has not answered in time");
		if (!alive && (events & WL_TIMEOUT))
			return remote_give_up(remote, "the server answers neither the statement nor a new connection");
		if (node_monotonic_us() >= probe_us && alive)
		{
			/* In any case, look once more: the answer may have come meanwhile. */
			alive = remote_is_alive(remote->attempt);
			probe_us = node_monotonic_us() + (alive ? remote->timeout_us : 0);
		}
	}
	return false;
}

PGresult *
remote_result(Remote *remote, int64 deadline_us)
{
	PGresult   *volatile last = NULL;

	PG_TRY();
	{
		for (;;)
		{
			PGresult   *next;

			while (PQisBusy(remote->pg) && remote_receive(remote, deadline_us))
				;
			if (PQisBusy(remote->pg))
			{
				/* A fatal error comes before the end of the connection. */
				if (PQresultStatus(last) != PGRES_FATAL_ERROR)
				{
					PQclear(last);
					last = NULL;
				}
				break;
			}
			if ((next = PQgetResult(remote->pg)) == NULL)
				break;
			PQclear(last);
			last = next;
			if (PQresultStatus(last) == PGRES_COPY_IN || PQresultStatus(last) == PGRES_COPY_OUT ||
				PQresultStatus(last) == PGRES_COPY_BOTH || PQstatus(remote->pg) == CONNECTION_BAD)
				break;
		}
	}
	PG_CATCH();
	{
		PQclear(last);
		PG_RE_THROW();
	}
	PG_END_TRY();
	return last;
}

PGresult *
remote_exec(Remote *remote, const char *sql, int64 deadline_us)
{
	if (remote->state != REMOTE_CONNECTED || !PQsendQuery(remote->pg, sql))
		return NULL;
	return remote_result(remote, deadline_us);
}
