/*-------------------------------------------------------------------------
 *
 * http.c
 *		The HTTP worker: health checks for load balancers, metrics, a status
 *		page.
 *
 * A thread serves the connections, and answers the health checks from shared
 * memory (http_server.c). For all other paths the process calls
 * quorum._http(path), as pg_monitor in a read-only transaction. That has a
 * timeout, since other such requests wait for it.
 *
 * There is no authentication, and nothing can be changed through it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <netdb.h>

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"

#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "features/monitor/http_server.h"
#include "features/monitor/microhttpd.h"
#include "features/monitor/monitor.h"
#include "node/own_address.h"
#include "node/version.h"

#define RESTART_S			5
#define QUERY_MS			5000
#define LOCK_WAIT			"1s"

#define DEFAULT_HTTP_PORT	8008

PGDLLEXPORT void monitor_http_main(Datum arg);

static char *http_address = NULL;

static bool
http_check_address(char **newval, void **extra, GucSource source)
{
	bool		is_on;

	/* These would pass for host names. */
	if (*newval != NULL && strlen(*newval) > 1 && parse_bool(*newval, &is_on))
	{
		GUC_check_errdetail("Give a port, such as %d, or host:port.", DEFAULT_HTTP_PORT);
		if (!is_on)
			**newval = '\0';
		return !is_on;
	}
	return address_check_setting(newval, DEFAULT_HTTP_PORT);
}

void
monitor_define_settings(void)
{
	DefineCustomStringVariable("quorum.http_address",
							   "Address (host:port) of health checks, metrics and the status page.",
							   "Empty: none. A port alone stands for all addresses. Any client that can connect may read them.",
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

static HttpAnswer
http_plain(unsigned int status, const char *body)
{
	return (HttpAnswer)
	{
		status, HTTP_PLAIN_TEXT, psprintf("%s\n", body)
	};
}

/* ---------- answers from SQL ---------- */

/*
 * The body is in the database's encoding, but for what comes from configuration
 * files and messages that were cut short. A byte that makes no sense becomes "?".
 */
static char *
http_to_utf8(char *body)
{
	int			encoding = GetDatabaseEncoding();
	Oid			conversion = FindDefaultConversionProc(encoding, PG_UTF8);
	int			len = (int) strlen(body);
	int			size = len * MAX_CONVERSION_GROWTH + 1;
	char	   *converted = palloc0(size);

	if (pg_encoding_max_length(encoding) == 1 && pg_encoding_verifymbstr(PG_UTF8, body, len) == len)
		return body;
	for (;;)
	{
		int			good = !OidIsValid(conversion) ? pg_encoding_verifymbstr(PG_UTF8, body, len) :
			pg_do_encoding_conversion_buf(conversion, encoding, PG_UTF8, (unsigned char *) body, len, (unsigned char *) converted, size, true);

		if (good == len)
			return OidIsValid(conversion) ? converted : body;
		body[good] = '?';
	}
}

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
		answer->body = MemoryContextStrdup(result, http_to_utf8(internal_sql_text(0, 3)));
	}
	internal_sql_end(&saved);
}

static HttpAnswer
http_ask_database(const char *path)
{
	MemoryContext result = CurrentMemoryContext;
	volatile HttpAnswer answer = http_plain(MHD_HTTP_NOT_FOUND,
											"there are /, /ready, /readable, /writer, /replica, "
											"/leader, /health, /metrics and /cluster");
	HttpAnswer	got = answer;

	PG_TRY();
	{
		QueryCancelPending = false; /* it came while we were idle */
		RESUME_CANCEL_INTERRUPTS();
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
	HOLD_CANCEL_INTERRUPTS();
	MemoryContextSwitchTo(result);
	pgstat_report_stat(false);
	return answer;
}

/* ---------- the process ---------- */

static int
http_listen(void)
{
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM,.ai_flags = AI_PASSIVE};
	struct addrinfo *found = NULL;
	char		host[NODE_ADDRESS_LEN];
	char		service[16];
	int			port;
	int			failed;
	int			requests;

	(void) host_port_parse(http_address, host, &port);
	snprintf(service, sizeof(service), "%d", port);
	failed = getaddrinfo(strcmp(host, "*") == 0 ? NULL : host, service, &hints, &found);
	if (failed != 0)
		ereport(FATAL,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("quorum.http_address \"%s\" cannot be found: %s", http_address, gai_strerror(failed))));
	errno = 0;
	requests = http_server_start(found);
	if (requests < 0)
		ereport(FATAL,
				(errcode_for_socket_access(),
				 errmsg("could not listen on quorum.http_address \"%s\": %m", http_address)));
	freeaddrinfo(found);
	return requests;
}

static void
http_serve(void)
{
	int			requests = http_listen();
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "pg_quorum http request", ALLOCSET_DEFAULT_SIZES);

	/* As in a session, only a query can be canceled. An error elsewhere would end the health checks. */
	HOLD_CANCEL_INTERRUPTS();
	ereport(LOG, (errmsg("pg_quorum: health checks, metrics and status page at http://%s/", http_address)));
	MemoryContextSwitchTo(context);
	for (;;)
	{
		char		path[HTTP_PATH_LEN];

		CHECK_FOR_INTERRUPTS();
		(void) jobworker_reload_config();
		if (http_server_next(path))
		{
			HttpAnswer	answer = http_ask_database(path);

			http_server_answer(path, &answer);
			MemoryContextReset(context);
			continue;
		}
		(void) node_sleep_on_socket(requests, WL_SOCKET_READABLE, -1, PG_WAIT_EXTENSION);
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
