/*-------------------------------------------------------------------------
 *
 * two_phase.c
 *		Transactions that span other PostgreSQL servers: two-phase commit whose
 *		decision is this transaction's own log entry.
 *
 * quorum.execute_on() opens one remote transaction per foreign server. At
 * PRE_COMMIT all of them are prepared, under a gid that contains this
 * transaction's id, and only then is the transaction proposed. What follows
 * needs no coordinator:
 *
 *	- the entry is committed: COMMIT PREPARED, by this session if it lives, or else
 *	  by the resolver of whichever member leads (quorum.resolve_prepared_xacts);
 *	- it was refused: ROLLBACK PREPARED, the same way;
 *	- undecided: quorum.xact_status(id, decide => true) settles it permanently,
 *	  since a transaction that has not reached the log by then is refused later.
 *
 * So a remote transaction that is prepared waits for the cluster's majority,
 * and never for a particular server.
 *
 * Asking for this transaction's id, which the gid needs, makes it propose an
 * entry even where nothing replicated was changed; otherwise nothing would
 * record the decision.
 *
 * State is private to the process and ends with the transaction. A crash
 * leaves prepared transactions on other servers, which the resolver finds by
 * their gid.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "commands/defrem.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "foreign/foreign.h"
#include "libpq-fe.h"
#include "libpq/libpq-be-fe-helpers.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/uuid.h"
#include "utils/wait_event.h"

#include "compat.h"
#include "lib/internal_sql.h"
#include "session/session.h"
#include "txn/txn.h"

#define FINISH_TIMEOUT_MS	5000	/* of COMMIT PREPARED and ROLLBACK
									 * PREPARED */
#define CONNECT_TIMEOUT_S	"10"

PG_FUNCTION_INFO_V1(quorum_execute_on);
PG_FUNCTION_INFO_V1(quorum_query_server);

/* A server in which this transaction has a part. In TopTransactionContext. */
typedef struct Participant
{
	char	   *server;
	PGconn	   *conn;
	int			level;			/* savepoints up to this nesting level are set
								 * there */
	char	   *gid;			/* NULL: not prepared */
} Participant;

/* What the log says of the current transaction. */
static enum
{
	ABORTED,					/* or not proposed yet */
	UNKNOWN,					/* proposed; the log knows, or will */
	COMMITTED
}			decision = ABORTED;

static List *participants = NIL;
static char *gid = NULL;		/* of this transaction, without the
								 * participant's number */

/* ---------- connections ---------- */

static bool
is_libpq_option(const PQconninfoOption *known, const char *name)
{
	for (; known->keyword; known++)
		if (strcmp(known->keyword, name) == 0)
			return strcmp(name, "client_encoding") != 0 && !strchr(known->dispchar, 'D');
	return false;
}

/* For an empty one libpq would look into the .pgpass file of this server's user. */
static bool
has_password(List *options)
{
	ListCell   *lc;

	foreach(lc, options)
	{
		if (strcmp(lfirst_node(DefElem, lc)->defname, "password") == 0)
			return defGetString(lfirst_node(DefElem, lc))[0] != '\0';
	}
	return false;
}

/* Options that are the wrapper's own (fetch_size, ...) mean nothing to libpq. */
static void
add_options(const char **keywords, const char **values, int *n, List *options)
{
	static PQconninfoOption *known = NULL;
	ListCell   *lc;

	if (known == NULL && (known = PQconndefaults()) == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	foreach(lc, options)
	{
		DefElem    *option = lfirst_node(DefElem, lc);

		if (!is_libpq_option(known, option->defname))
			continue;
		keywords[*n] = option->defname;
		values[(*n)++] = defGetString(option);
	}
}

/*
 * As in dblink, only superusers may rely on the server's own identity (peer
 * authentication, or the postgres user's .pgpass).
 */
static void
require_password(Oid userid, bool used, const char *server)
{
	if (!superuser_arg(userid) && !used)
		ereport(ERROR,
				(errcode(ERRCODE_S_R_E_PROHIBITED_SQL_STATEMENT_ATTEMPTED),
				 errmsg("password is required"),
				 errdetail("Server \"%s\" must ask a non-superuser for a password.", server),
				 errhint("Put it into the user mapping, and require it in the server's pg_hba.conf.")));
}

/*
 * With the user mapping of this role; whose rights the caller trusts with what this
 * server can do without a password. Closed by the caller, errors included.
 */
static PGconn *
connect_to(const char *server_name, Oid userid, Oid trusted)
{
	ForeignServer *server = GetForeignServerByName(server_name, false);
	UserMapping *mapping = GetUserMapping(userid, server->serverid);
	int			most = list_length(server->options) + list_length(mapping->options) + 5;
	const char **keywords = palloc0_array(const char *, most);
	const char **values = palloc0_array(const char *, most);
	int			n = 0;
	PGconn	   *conn;

	add_options(keywords, values, &n, server->options);
	add_options(keywords, values, &n, mapping->options);
	require_password(trusted, has_password(mapping->options), server_name);
	keywords[n] = "client_encoding";
	values[n++] = GetDatabaseEncodingName();
	keywords[n] = "fallback_application_name";
	values[n++] = "pg_quorum";
	keywords[n] = "connect_timeout";
	values[n++] = CONNECT_TIMEOUT_S;
	conn = libpqsrv_connect_params(keywords, values, false, PG_WAIT_EXTENSION);
	if (PQstatus(conn) != CONNECTION_OK)
	{
		char	   *reason = pchomp(PQerrorMessage(conn));

		libpqsrv_disconnect(conn);
		ereport(ERROR,
				(errcode(ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION),
				 errmsg("could not connect to server \"%s\"", server_name),
				 errdetail_internal("%s", reason)));
	}
	if (!superuser_arg(trusted) && !PQconnectionUsedPassword(conn))
	{
		libpqsrv_disconnect(conn);
		require_password(trusted, false, server_name);
	}
	return conn;
}

/* Throws what the other side says, with its SQLSTATE. */
static _Noreturn void
report_result(const char *server, PGconn *conn, PGresult *result)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
	const char *detail = PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL);
	const char *hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
	int			code = state ? MAKE_SQLSTATE(state[0], state[1], state[2], state[3], state[4]) :
		ERRCODE_CONNECTION_FAILURE;

	message = message ? pstrdup(message) : pchomp(PQerrorMessage(conn));
	detail = detail ? pstrdup(detail) : NULL;
	hint = hint ? pstrdup(hint) : NULL;
	PQclear(result);
	ereport(ERROR,
			(errcode(code),
			 errmsg_internal("%s", message),
			 detail ? errdetail_internal("%s", detail) : 0,
			 hint ? errhint("%s", hint) : 0,
			 errcontext("on server \"%s\"", server)));
}

static PGresult *
two_phase_run(const char *server, PGconn *conn, const char *sql)
{
	PGresult   *result = libpqsrv_exec(conn, sql, PG_WAIT_EXTENSION);
	ExecStatusType status = PQresultStatus(result);

	if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK)
		report_result(server, conn, result);
	return result;
}

/*
 * The same where nothing may throw and cancellation is impossible: the end of a
 * transaction. False: not known to be done.
 */
static bool
run_bounded(PGconn *conn, const char *sql)
{
	int64		end_us = node_monotonic_us() + FINISH_TIMEOUT_MS * INT64CONST(1000);
	PGresult   *result;
	bool		good = false;

	if (!PQsendQuery(conn, sql))
		return false;
	while (PQisBusy(conn))
	{
		int64		left_us = end_us - node_monotonic_us();

		if (left_us <= 0)
			return false;
		(void) WaitLatchOrSocket(NULL, WL_SOCKET_READABLE | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
								 PQsocket(conn), left_us / 1000 + 1, PG_WAIT_EXTENSION);
		if (!PQconsumeInput(conn))
			return false;
	}
	while ((result = PQgetResult(conn)) != NULL)
	{
		const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

		/* 42704: the resolver was faster */
		good = PQresultStatus(result) == PGRES_COMMAND_OK || (state && strcmp(state, "42704") == 0);
		PQclear(result);
	}
	return good;
}

/* ---------- one server's part ---------- */

static Participant *
begin_on(const char *server_name)
{
	MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);
	Participant *p = palloc0_object(Participant);
	PGresult   *result;

	node_require_member();
	compat_check_server_usage(GetForeignServerByName(server_name, false)->serverid, server_name);
	p->server = pstrdup(server_name);
	p->conn = connect_to(server_name, GetUserId(), GetUserId());
	participants = lappend(participants, p);
	MemoryContextSwitchTo(old);
	result = two_phase_run(p->server, p->conn, "SHOW max_prepared_transactions");
	if (strcmp(PQgetvalue(result, 0, 0), "0") == 0)
	{
		PQclear(result);
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("server \"%s\" cannot take part in a transaction of several servers", p->server),
				 errdetail("max_prepared_transactions is 0 there."),
				 errhint("Set it to the number of connections there, and restart that server.")));
	}
	PQclear(result);
	PQclear(two_phase_run(p->server, p->conn, IsolationUsesXactSnapshot() ?
						  "START TRANSACTION ISOLATION LEVEL REPEATABLE READ" : "START TRANSACTION"));
	p->level = 1;
	return p;
}

static Participant *
participant_for(const char *server_name)
{
	ListCell   *lc;

	foreach(lc, participants)
	{
		Participant *p = lfirst(lc);

		if (strcmp(p->server, server_name) == 0)
			return p;
	}
	return begin_on(server_name);
}

/* Savepoints are set where a statement follows them, as postgres_fdw does. */
static void
follow_savepoints(Participant *p)
{
	for (; p->level < GetCurrentTransactionNestLevel(); p->level++)
		PQclear(two_phase_run(p->server, p->conn, psprintf("SAVEPOINT s%d", p->level + 1)));
}

/* Of the whole transaction: its log entry is the decision, so it gets one now. */
static void
assign_gid(void)
{
	SavedRole	saved;

	internal_sql_begin(&saved);
	internal_sql_run("SELECT quorum.prepare_gid()", 0, NULL, NULL, NULL, SPI_OK_SELECT);
	gid = MemoryContextStrdup(TopTransactionContext, internal_sql_text(0, 1));
	internal_sql_end(&saved);
}

/*
 * execute_on(server, sql) - run there, as part of this transaction; returns how many
 * rows it has changed or returned.
 */
Datum
quorum_execute_on(PG_FUNCTION_ARGS)
{
	char	   *server = NameStr(*PG_GETARG_NAME(0));
	char	   *sql = text_to_cstring(PG_GETARG_TEXT_PP(1));
	Participant *p = participant_for(server);
	PGresult   *result;
	int64		rows;

	if (gid == NULL)
		assign_gid();
	follow_savepoints(p);
	result = two_phase_run(p->server, p->conn, sql);
	rows = PQcmdTuples(result)[0] ? strtoll(PQcmdTuples(result), NULL, 10) : PQntuples(result);
	PQclear(result);
	if (PQtransactionStatus(p->conn) != PQTRANS_INTRANS)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_TRANSACTION_TERMINATION),
				 errmsg("the statement has ended the transaction on server \"%s\"", p->server),
				 errhint("It is committed with this server's own.")));
	PG_RETURN_INT64(rows);
}

/* ---------- the end of the transaction ---------- */

/*
 * Before the proposal. An error aborts the transaction: what is prepared by then
 * is rolled back in two_phase_end().
 */
void
two_phase_prepare(void)
{
	ListCell   *lc;

	foreach(lc, participants)
	{
		Participant *p = lfirst(lc);
		char	   *mine = MemoryContextStrdup(TopTransactionContext,
											   psprintf("%s/%d", gid, foreach_current_index(lc)));
		PGresult   *result;
		bool		prepared;

		p->gid = mine;			/* from here on it may exist there */
		result = two_phase_run(p->server, p->conn, psprintf("PREPARE TRANSACTION '%s'", mine));

		/*
		 * a transaction that has failed there is rolled back, without an
		 * error
		 */
		prepared = strcmp(PQcmdStatus(result), "PREPARE TRANSACTION") == 0;
		PQclear(result);
		if (!prepared)
			ereport(ERROR,
					(errcode(ERRCODE_TRANSACTION_ROLLBACK),
					 errmsg("the transaction has failed on server \"%s\"", p->server)));
	}
	decision = UNKNOWN;
}

void
two_phase_decided(NodeVerdict verdict)
{
	decision = verdict == NODE_COMMITTED ? COMMITTED : verdict == NODE_UNKNOWN ? UNKNOWN : ABORTED;
}

/*
 * Once this transaction's locks are gone: the apply worker may need them, and must not wait
 * for another server.
 */
void
two_phase_end(void)
{
	ResourceOwner owner = CurrentResourceOwner;
	ListCell   *lc;

	CurrentResourceOwner = NULL;	/* it is being released, and takes nothing
									 * any more */
	foreach(lc, participants)
	{
		Participant *p = lfirst(lc);
		char		sql[256];

		if (p->gid != NULL && decision != UNKNOWN)
		{
			snprintf(sql, sizeof(sql), "%s PREPARED '%s'", decision == COMMITTED ? "COMMIT" : "ROLLBACK", p->gid);
			if (!run_bounded(p->conn, sql))
				ereport(decision == COMMITTED ? WARNING : LOG,
						(errmsg("the transaction's part on server \"%s\" will be finished later", p->server),
						 errdetail("%s was not answered there. The cluster's leader repeats it.", sql)));
		}
		libpqsrv_disconnect(p->conn);
	}
	CurrentResourceOwner = owner;
	participants = NIL;			/* its memory goes with the transaction */
	gid = NULL;
	decision = ABORTED;
}

/* A savepoint was rolled back to, or released. */
void
two_phase_end_subxact(int nest_level, bool is_commit)
{
	ListCell   *lc;

	foreach(lc, participants)
	{
		Participant *p = lfirst(lc);
		char		sql[64];

		if (p->level < nest_level)
			continue;
		if (is_commit)
			snprintf(sql, sizeof(sql), "RELEASE SAVEPOINT s%d", nest_level);
		else
			snprintf(sql, sizeof(sql), "ROLLBACK TO SAVEPOINT s%d; RELEASE SAVEPOINT s%d", nest_level, nest_level);

		/*
		 * where that fails, the remote transaction is lost, and PREPARE says
		 * so
		 */
		(void) run_bounded(p->conn, sql);
		p->level = nest_level - 1;
	}
}

/* ---------- for the resolver (sqlsrc/72_two_phase.sql) ---------- */

/*
 * _query_server(server, sql) - first column of the first row of a query on that
 * server, with quorum_admin's user mapping; NULL without one.
 */
Datum
quorum_query_server(PG_FUNCTION_ARGS)
{
	char	   *server = NameStr(*PG_GETARG_NAME(0));
	char	   *sql = text_to_cstring(PG_GETARG_TEXT_PP(1));
	PGconn	   *conn = connect_to(server, get_role_oid("quorum_admin", false),
								  GetForeignServerByName(server, false)->owner);
	text	   *answer = NULL;

	PG_TRY();
	{
		PGresult   *result = two_phase_run(server, conn, sql);

		if (PQntuples(result) > 0 && !PQgetisnull(result, 0, 0))
			answer = cstring_to_text(PQgetvalue(result, 0, 0));
		PQclear(result);
	}
	PG_FINALLY();
	{
		libpqsrv_disconnect(conn);
	}
	PG_END_TRY();
	if (answer == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(answer);
}
