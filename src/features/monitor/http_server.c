/*-------------------------------------------------------------------------
 *
 * http_server.c
 *		See http_server.h.
 *
 * libmicrohttpd's thread runs the callbacks of this file. They read atomic
 * variables in shared memory, and must not use anything else of PostgreSQL's:
 * no palloc(), no ereport(), no locks. The thread has all signals blocked.
 *
 * A load balancer takes a member out when a check fails, so a new connection
 * is always accepted: the oldest one makes room for it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include "lib/ilist.h"

#include "features/monitor/http_server.h"
#include "features/monitor/microhttpd.h"
#include "lib/backend_util.h"
#include "node/writer/writer.h"
#include "node/writer/writer_fitness.h"
#include "repair/heal.h"

#ifdef HTTP_CAN_BE_BUILT

#define CLIENTS_MAX			256
#define WAITING_MAX			(CLIENTS_MAX / 2)	/* these cannot make room */
#define CLOSING_MAX			64	/* have made room, and are not closed yet */
#define CLIENT_IDLE_S		10
#define DRAINED				"this member is drained"	/* haproxy.cfg knows this wording */

/* All but "/writer" and "/readable" are Patroni's. */
static const char *const writer_paths[] = {"/writer", "/primary", "/master", "/read-write", NULL};
static const char *const readable_paths[] =
{"/readable", "/read-only", "/read-only-sync", "/read-only-quorum", NULL};
static const char *const reader_paths[] =
{"/replica", "/sync", "/synchronous", "/quorum", "/async", "/asynchronous", NULL};

typedef struct HttpClient
{
	/* the thread's */
	struct MHD_Connection *connection;
	dlist_node	link;			/* in clients, unless it is closing */
	bool		closing;
	bool		suspended;		/* until it has the process's answer */

	/* under queue_lock */
	dlist_node	queue_link;
	char		path[HTTP_PATH_LEN];
	struct MHD_Response *response;
	unsigned int status;
} HttpClient;

/* The thread's, oldest first. */
static dlist_head clients = DLIST_STATIC_INIT(clients);
static int	nclients = 0;

/* Requests that wait for the process. libmicrohttpd never closes these. */
static pthread_mutex_t queue_lock = PTHREAD_MUTEX_INITIALIZER;
static dlist_head queue = DLIST_STATIC_INIT(queue);
static int	nwaiting = 0;
static int	queue_event = -1;

/* ---------- answers ---------- */

/* NULL if there is no memory. */
static struct MHD_Response *
make_response(const char *type, const char *body)
{
	const char *const headers[][2] = {
		{"Content-Type", type},
		{"Cache-Control", "no-store"},
		{"X-Content-Type-Options", "nosniff"},
		{"X-Frame-Options", "DENY"},
		{"Content-Security-Policy",
		"default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src 'self'"},
	};
	struct MHD_Response *response;

	response = http_lib.MHD_create_response_from_buffer(strlen(body), unconstify(char *, body), MHD_RESPMEM_MUST_COPY);
	for (int i = 0; response != NULL && i < lengthof(headers); i++)
		(void) http_lib.MHD_add_response_header(response, headers[i][0], headers[i][1]);
	return response;
}

static enum MHD_Result
send_response(struct MHD_Connection *connection, unsigned int status, struct MHD_Response *response)
{
	enum MHD_Result sent;

	if (response == NULL)
		return MHD_NO;
	sent = http_lib.MHD_queue_response(connection, status, response);
	http_lib.MHD_destroy_response(response);
	return sent;
}

static enum MHD_Result
send_text(struct MHD_Connection *connection, unsigned int status, const char *body)
{
	return send_response(connection, status, make_response(HTTP_PLAIN_TEXT, body));
}

/* The lease expires by the clock, so the answer is right even if all other processes stand still. */
static const char *
why_not_writer(void)
{
	const char *why;

	/*
	 * contrib/haproxy/haproxy.cfg knows this wording, and keeps the connections
	 * meanwhile. A member that hangs may be unable to close them itself.
	 */
	if (writer_is_here() && !member_is(MEMBER_HANGING) && (!writer_has_lease() || !member_may(NEED_MAJORITY)))
		return "the writer waits for its lease";
	if ((why = member_why_not(NEED_WRITE_TRAFFIC)) != NULL)
		return why;
	if (!writer_is_single() && member_is_drained(node_id()))
		return DRAINED;
	return writer_serves_clients() ? NULL : "this member is not the writer";
}

static const char *
why_not_readable(void)
{
	const char *why = heal_deters_readers() ? "this member has damaged tables" :
		member_why_not(NEED_READ_TRAFFIC);

	return why == NULL && member_is_drained(node_id()) ? DRAINED : why;
}

static const char *
why_not_leader(void)
{
	const char *why = member_why_not(NEED_WRITE_TRAFFIC);

	return why != NULL || member_leads() ? why : "this member does not lead";
}

static enum MHD_Result
send_check(struct MHD_Connection *connection, const char *why_not, const char *passed)
{
	char		line[NODE_DETAIL_LEN];

	if (why_not == NULL)
		return send_text(connection, MHD_HTTP_OK, passed);
	strlcpy(line, why_not, sizeof(line) - 1);
	strlcat(line, "\n", sizeof(line));
	return send_text(connection, MHD_HTTP_SERVICE_UNAVAILABLE, line);
}

/* ---------- requests that the process answers ---------- */

static enum MHD_Result
queue_request(HttpClient *client, const char *path)
{
	pthread_mutex_lock(&queue_lock);
	if (nwaiting < WAITING_MAX)
	{
		strlcpy(client->path, path, sizeof(client->path));
		dlist_push_tail(&queue, &client->queue_link);
		nwaiting++;
		client->suspended = true;
		http_lib.MHD_suspend_connection(client->connection);
		(void) eventfd_write(queue_event, 1);
	}
	pthread_mutex_unlock(&queue_lock);
	return client->suspended ? MHD_YES :
		send_text(client->connection, MHD_HTTP_SERVICE_UNAVAILABLE, "too many requests wait for the database\n");
}

/* Only the process can read this member's lag. */
static enum MHD_Result
check_reader(HttpClient *client)
{
	const char *lag = http_lib.MHD_lookup_connection_value(client->connection,
														   MHD_GET_ARGUMENT_KIND, "lag");
	const char *why = why_not_readable();
	char		path[HTTP_PATH_LEN] = "/replica?lag=";

	if (why == NULL && writer_node() == node_id())
		why = "this member is the writer";
	if (why != NULL || lag == NULL)
		return send_check(client->connection, why, "ready\n");
	strlcat(path, lag, sizeof(path));
	return queue_request(client, path);
}

static struct MHD_Response *
take_response(HttpClient *client)
{
	struct MHD_Response *response;

	pthread_mutex_lock(&queue_lock);
	response = client->response;
	client->response = NULL;
	pthread_mutex_unlock(&queue_lock);
	client->suspended = false;
	return response;
}

bool
http_server_next(char path[HTTP_PATH_LEN])
{
	eventfd_t	count;
	bool		found;

	pthread_mutex_lock(&queue_lock);
	found = !dlist_is_empty(&queue);
	if (found)
		strlcpy(path, dlist_head_element(HttpClient, queue_link, &queue)->path, HTTP_PATH_LEN);
	else
		(void) eventfd_read(queue_event, &count);
	pthread_mutex_unlock(&queue_lock);
	return found;
}

void
http_server_answer(const char *path, const HttpAnswer *answer)
{
	dlist_mutable_iter iter;

	pthread_mutex_lock(&queue_lock);
	dlist_foreach_modify(iter, &queue)
	{
		HttpClient *client = dlist_container(HttpClient, queue_link, iter.cur);

		if (strcmp(client->path, path) != 0)
			continue;
		dlist_delete(iter.cur);
		nwaiting--;
		client->status = answer->status;
		client->response = make_response(answer->type, answer->body);
		http_lib.MHD_resume_connection(client->connection);
	}
	pthread_mutex_unlock(&queue_lock);
}

/* ---------- callbacks ---------- */

/* Called once more for a request that was suspended, when it is resumed. */
static enum MHD_Result
on_request(void *arg, struct MHD_Connection *connection, const char *path, const char *method,
		   const char *version, const char *upload, size_t *upload_size, void **state)
{
	HttpClient *client = http_lib.MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;

	if (client == NULL || client->closing)
		return MHD_NO;
	if (client->suspended)
	{
		struct MHD_Response *response = take_response(client);

		return send_response(connection, client->status, response);
	}
	/* OPTIONS is what HAProxy sends by default */
	if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0 && strcmp(method, "OPTIONS") != 0)
		return send_text(connection, MHD_HTTP_METHOD_NOT_ALLOWED, "only GET\n");
	if (strcmp(path, "/ready") == 0 || strcmp(path, "/readiness") == 0)
		return send_check(connection, member_why_not(NEED_WRITE_TRAFFIC), "ready\n");
	if (name_is_listed(path, readable_paths))
		return send_check(connection, why_not_readable(), "ready\n");
	if (name_is_listed(path, reader_paths))
		return check_reader(client);
	if (name_is_listed(path, writer_paths) || (!strcmp(path, "/") && !strcmp(method, "OPTIONS")))
		return send_check(connection, why_not_writer(), "writer\n");
	if (strcmp(path, "/leader") == 0)
		return send_check(connection, why_not_leader(), "leader\n");
	return queue_request(client, path);
}

static void
forget_client(HttpClient *client)
{
	if (client->closing)
		return;
	client->closing = true;
	dlist_delete(&client->link);
	nclients--;
}

/* libmicrohttpd closes the connection when it reads the end of the stream. */
static void
make_room(void)
{
	dlist_iter	iter;

	dlist_foreach(iter, &clients)
	{
		HttpClient *client = dlist_container(HttpClient, link, iter.cur);

		if (client->suspended)
			continue;
		(void) shutdown(http_lib.MHD_get_connection_info(client->connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
						SHUT_RDWR);
		forget_client(client);
		return;
	}
}

static void
on_connection(void *arg, struct MHD_Connection *connection, void **context, enum MHD_ConnectionNotificationCode event)
{
	HttpClient *client = *context;

	if (event == MHD_CONNECTION_NOTIFY_STARTED)
	{
		if (nclients == CLIENTS_MAX)
			make_room();
		*context = client = calloc(1, sizeof(HttpClient));
		if (client == NULL)
			return;
		client->connection = connection;
		dlist_push_tail(&clients, &client->link);
		nclients++;
	}
	else if (client != NULL)
	{
		/* The client may have gone before it was sent a response that is ready. */
		struct MHD_Response *unsent = take_response(client);

		if (unsent != NULL)
			http_lib.MHD_destroy_response(unsent);
		forget_client(client);
		free(client);
	}
}

int
http_server_start(const struct addrinfo *address)
{
	unsigned int flags = MHD_USE_EPOLL_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME;
	struct MHD_Daemon *server;
	sigset_t	all;
	sigset_t	saved;

	queue_event = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (queue_event < 0)
		return -1;

	/* The new thread inherits our signal mask, and PostgreSQL's handlers must never run in it. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &saved);
	server = http_lib.MHD_start_daemon(flags |
									   (address->ai_family == AF_INET6 ? MHD_USE_DUAL_STACK : 0),
									   0, NULL, NULL, on_request, NULL,
									   MHD_OPTION_SOCK_ADDR, address->ai_addr,
									   MHD_OPTION_NOTIFY_CONNECTION, on_connection, NULL,
									   MHD_OPTION_CONNECTION_LIMIT,
									   (unsigned int) (CLIENTS_MAX + CLOSING_MAX),
									   MHD_OPTION_CONNECTION_TIMEOUT, (unsigned int) CLIENT_IDLE_S,
									   MHD_OPTION_END);
	pthread_sigmask(SIG_SETMASK, &saved, NULL);
	return server != NULL ? queue_event : -1;
}

#endif							/* HTTP_CAN_BE_BUILT */
