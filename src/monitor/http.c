/*-------------------------------------------------------------------------
 *
 * http.c
 *		The HTTP worker: health checks for load balancers, metrics, a status
 *		page.
 *
 * The worker is single-threaded, and waits on its latch and on libmicrohttpd's
 * epoll descriptor. /ready and /leader read only shared memory, so they answer
 * even when the database cannot. All other paths call quorum._http(path), as
 * pg_monitor in a read-only transaction. That has a timeout, since it blocks
 * other requests.
 *
 * There is no authentication, and nothing can be changed through it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <netdb.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"

#include "compat.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "monitor/microhttpd.h"
#include "monitor/monitor.h"
#include "session/session.h"

#define RESTART_S			5
#define QUERY_MS			5000
#define LOCK_WAIT			"1s"
#define CONNECTIONS			64
#define CONNECTION_IDLE_S	10
#define IDLE_MAX_MS			60000

PGDLLEXPORT void monitor_http_main(Datum arg);

static char *http_address = NULL;

static bool
http_check_address(char **newval, void **extra, GucSource source)
{
	char		host[NODE_ADDRESS_LEN];
	int			port;

	if (*newval == NULL || **newval == '\0' || node_parse_address(*newval, host, sizeof(host), &port))
		return true;
	GUC_check_errdetail("It must be host:port, or empty.");
	return false;
}

void
monitor_define_settings(void)
{
	DefineCustomStringVariable("quorum.http_address",
							   "Address (host:port) of health checks, metrics and the status page.",
							   "Empty: none. Any client that can connect may read them.",
							   &http_address, "",
							   process_shared_preload_libraries_in_progress ? PGC_POSTMASTER : PGC_SUSET,
							   0, http_check_address, NULL, NULL);
}

void
monitor_register_worker(void)
{
	BackgroundWorker worker;

	if (http_address == NULL || http_address[0] == '\0')
		return;
	jobworker_describe(&worker, "pg_quorum http", "monitor_http_main", RESTART_S);
	worker.bgw_start_time = BgWorkerStart_ConsistentState;	/* a standby says what
															 * it is */
	RegisterBackgroundWorker(&worker);
}

#ifdef HTTP_CAN_BE_BUILT

typedef struct HttpAnswer
{
	unsigned int status;
	char	   *type;
	char	   *body;
} HttpAnswer;

/* ---------- answers from shared memory ---------- */

static HttpAnswer
http_plain(unsigned int status, const char *body)
{
	return (HttpAnswer)
	{
		status, "text/plain; charset=utf-8", psprintf("%s\n", body)
	};
}

/* Why this member cannot serve reads and writes, or NULL if it can. */
static const char *
http_not_ready(void)
{
	if (RecoveryInProgress())
		return "this server is a standby";
	if (!node_is_member())
		return "this server is not a member of a cluster";
	if (!node_apply_is_ready() || pg_atomic_read_u32(&node_shared->tablesync_wanted) != 0)
		return "this member's tables are not up to date yet";
	if (node_stopped_index() != 0)
		return "this member cannot apply the log";
	if (pg_atomic_read_u32(&node_shared->has_quorum) == 0)
		return "this member does not reach a majority";
	return NULL;
}

static HttpAnswer
http_ready(bool leader)
{
	const char *why = http_not_ready();

	if (why == NULL && leader && !node_is_leader())
		why = "this member does not lead";
	return why != NULL ? http_plain(MHD_HTTP_SERVICE_UNAVAILABLE, why) :
		http_plain(MHD_HTTP_OK, leader ? "leader" : "ready");
}

/* ---------- answers from SQL ---------- */

static void
http_query(const char *path, HttpAnswer *answer, MemoryContext result)
{
	SavedRole	saved;
	Oid			types[] = {TEXTOID};
	Datum		values[] = {CStringGetTextDatum(path)};

	if (!OidIsValid(get_namespace_oid("quorum", true)))
	{
		*answer = http_plain(MHD_HTTP_SERVICE_UNAVAILABLE, "extension pg_quorum does not exist in this database");
		answer->body = MemoryContextStrdup(result, answer->body);
		return;
	}
	internal_sql_begin_as(&saved, ROLE_PG_MONITOR);
	internal_sql_run("SELECT status, type, body FROM quorum._http($1)", 1, types, values, NULL, SPI_OK_SELECT);
	if (internal_sql_text(0, 1) != NULL)
	{
		answer->status = (unsigned int) atoi(internal_sql_text(0, 1));
		answer->type = MemoryContextStrdup(result, internal_sql_text(0, 2));
		answer->body = MemoryContextStrdup(result, internal_sql_text(0, 3));
	}
	internal_sql_end(&saved);
}

static HttpAnswer
http_ask_database(const char *path)
{
	MemoryContext result = CurrentMemoryContext;
	volatile HttpAnswer answer = http_plain(MHD_HTTP_NOT_FOUND, "there are /, /ready, /leader, /health, /metrics and /cluster");
	HttpAnswer	got = answer;

	PG_TRY();
	{
		SetCurrentStatementStartTimestamp();
		StartTransactionCommand();
		XactReadOnly = true;
		enable_timeout_after(STATEMENT_TIMEOUT, QUERY_MS);
		PushActiveSnapshot(GetTransactionSnapshot());
		http_query(path, &got, result);
		PopActiveSnapshot();
		disable_timeout(STATEMENT_TIMEOUT, false);
		CommitTransactionCommand();
		answer = got;
	}
	PG_CATCH();
	{
		disable_timeout(STATEMENT_TIMEOUT, false);
		EmitErrorReport();
		FreeErrorData(jobworker_catch(result));
		answer = http_plain(MHD_HTTP_SERVICE_UNAVAILABLE, "the query failed; see the server log");
	}
	PG_END_TRY();
	MemoryContextSwitchTo(result);
	pgstat_report_stat(false);
	return answer;
}

/* ---------- requests ---------- */

static enum MHD_Result
http_send(struct MHD_Connection *connection, const HttpAnswer *answer)
{
	static const char *const headers[][2] = {
		{"Cache-Control", "no-store"},
		{"X-Content-Type-Options", "nosniff"},
		{"X-Frame-Options", "DENY"},
		{"Content-Security-Policy",
		"default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src 'self'"},
	};
	struct MHD_Response *response;
	enum MHD_Result sent;

	response = http_lib.MHD_create_response_from_buffer(strlen(answer->body), answer->body, MHD_RESPMEM_MUST_COPY);
	if (response == NULL)
		return MHD_NO;
	(void) http_lib.MHD_add_response_header(response, "Content-Type", answer->type);
	for (int i = 0; i < lengthof(headers); i++)
		(void) http_lib.MHD_add_response_header(response, headers[i][0], headers[i][1]);
	sent = http_lib.MHD_queue_response(connection, answer->status, response);
	http_lib.MHD_destroy_response(response);
	return sent;
}

static enum MHD_Result
http_request(void *arg, struct MHD_Connection *connection, const char *url, const char *method,
			 const char *version, const char *upload, size_t *upload_size, void **state)
{
	MemoryContext context;
	MemoryContext old;
	HttpAnswer	answer;
	enum MHD_Result sent;

	context = AllocSetContextCreate(TopMemoryContext, "pg_quorum http request", ALLOCSET_DEFAULT_SIZES);
	old = MemoryContextSwitchTo(context);
	/* OPTIONS is what HAProxy sends by default */
	if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0 && strcmp(method, "OPTIONS") != 0)
		answer = http_plain(MHD_HTTP_METHOD_NOT_ALLOWED, "only GET");
	else if (strcmp(url, "/ready") == 0)
		answer = http_ready(false);
	else if (strcmp(url, "/leader") == 0)
		answer = http_ready(true);
	else
		answer = http_ask_database(url);
	sent = http_send(connection, &answer);
	MemoryContextSwitchTo(old);
	MemoryContextDelete(context);
	return sent;
}

/* ---------- the process ---------- */

static struct MHD_Daemon *
http_listen(void)
{
	struct MHD_Daemon *server;
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM,.ai_flags = AI_PASSIVE};
	struct addrinfo *found = NULL;
	char		host[NODE_ADDRESS_LEN];
	char		service[16];
	int			port;
	int			failed;

	(void) node_parse_address(http_address, host, sizeof(host), &port);
	snprintf(service, sizeof(service), "%d", port);
	failed = getaddrinfo(strcmp(host, "*") == 0 ? NULL : host, service, &hints, &found);
	if (failed != 0)
		ereport(FATAL,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("quorum.http_address \"%s\" cannot be found: %s", http_address, gai_strerror(failed))));
	errno = 0;
	server = http_lib.MHD_start_daemon(MHD_USE_EPOLL | (found->ai_family == AF_INET6 ? MHD_USE_IPv6 : 0),
									   (uint16_t) port, NULL, NULL, http_request, NULL,
									   MHD_OPTION_SOCK_ADDR, found->ai_addr,
									   MHD_OPTION_CONNECTION_LIMIT, (unsigned int) CONNECTIONS,
									   MHD_OPTION_CONNECTION_TIMEOUT, (unsigned int) CONNECTION_IDLE_S,
									   MHD_OPTION_END);
	if (server == NULL)
		ereport(FATAL,
				(errcode_for_socket_access(),
				 errmsg("could not listen on quorum.http_address \"%s\": %m", http_address)));
	freeaddrinfo(found);
	return server;
}

static long
http_idle_ms(struct MHD_Daemon *server)
{
	MHD_UNSIGNED_LONG_LONG timeout_ms;

	if (http_lib.MHD_get_timeout(server, &timeout_ms) != MHD_YES)
		return IDLE_MAX_MS;
	return (long) Min(timeout_ms, IDLE_MAX_MS);
}

static void
http_serve(void)
{
	struct MHD_Daemon *server = http_listen();
	WaitEventSet *set = compat_create_wait_event_set(3);
	WaitEvent	event;

	AddWaitEventToSet(set, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(set, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
	AddWaitEventToSet(set, WL_SOCKET_READABLE,
					  http_lib.MHD_get_daemon_info(server, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd, NULL, NULL);
	ereport(LOG, (errmsg("pg_quorum: health checks, metrics and status page at http://%s/", http_address)));
	for (;;)
	{
		(void) WaitEventSetWait(set, http_idle_ms(server), &event, 1, PG_WAIT_EXTENSION);
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		(void) jobworker_reload_config();
		(void) http_lib.MHD_run(server);
	}
}

#else

static void
http_serve(void)
{
}

#endif

void
monitor_http_main(Datum arg)
{
	const char *missing;

	jobworker_begin();
	version_await_verdict();
	SetConfigOption("lock_timeout", LOCK_WAIT, PGC_SUSET, PGC_S_OVERRIDE);
	missing = http_library_load();
	if (missing == NULL)
		http_serve();
	ereport(LOG,
			(errmsg("quorum.http_address needs libmicrohttpd: %s", missing),
			 errhint("Install it (Debian: libmicrohttpd12) and restart the server, or clear the setting.")));
	proc_exit(0);				/* not started again */
}
