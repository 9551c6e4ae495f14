/*-------------------------------------------------------------------------
 *
 * two_phase.c
 *		Transactions that span other PostgreSQL servers: two-phase commit whose
 *		decision is this transaction's own log entry.
 *
 * quorum.execute_on() opens one remote transaction per user mapping. At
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
 * The transaction proposes an entry even where nothing replicated was changed;
 * otherwise nothing would record the decision.
 *
 * The log cannot decide for a transaction whose changes here are all to ordinary
 * or asynchronous tables: they are lost unless this server commits. So its local
 * commit is the decision, and the gid names this member and PostgreSQL's own
 * transaction id. The resolver has to ask this very member.
 *
 * A transaction that repeats an idempotency key commits without an effect. So
 * its remote parts are not prepared, and no entry has the id in its gid.
 *
 * State is private to the process and ends with the transaction. A crash
 * leaves prepared transactions on other servers, which the resolver finds by
 * their gid.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/defrem.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "foreign/foreign.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "ddl/statement_summary.h"
#include "feature.h"
#include "lib/flush_wal.h"
#include "lib/internal_sql.h"
#include "lib/result_row.h"
#include "node/chore.h"
#include "node/remote/remote.h"
#include "lib/subxact.h"
#include "node/node.h"
#include "node/remote/member_conn.h"
#include "rows/capture.h"
#include "rows/session.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

/* For what takes no time there: ending a transaction, and the resolver's questions. */
#define SHORT_TIMEOUT_US	INT64CONST(5000000)
#define MEMBER_TIMEOUT_MS	2000

#define GID_QUERY			"SELECT quorum._gid_prefix() || quorum.current_xact_id()"
#define LOCAL_GID_QUERY		"SELECT quorum._gid_prefix() || $1 || ':' || pg_current_xact_id()"
#define BEGUN_QUERY			"SELECT pg_catalog.date_part('epoch', pg_catalog.now())"

/*
 * Only the role that prepares can finish, and neither this session nor the resolver will have one
 * that the user's statements have set. Deferred triggers still run as that role.
 */
#define AS_LOGIN_ROLE		"SET CONSTRAINTS ALL IMMEDIATE; RESET ROLE; "

/* With a nesting level. Statements of the user may have savepoints of their own. */
#define SAVEPOINT_NAME		"pg_quorum_level_%d"

PG_FUNCTION_INFO_V1(quorum_execute_on);
PG_FUNCTION_INFO_V1(quorum_member_xact_status);
PG_FUNCTION_INFO_V1(quorum_prepare_gid);
PG_FUNCTION_INFO_V1(quorum_query_server);
PG_FUNCTION_INFO_V1(quorum_query_servers);

/* A server in which this transaction has a part. In TopTransactionContext. */
typedef struct Participant
{
	Oid			mapping;		/* the user mapping that it is connected by */
	char	   *server;
	Remote	   *conn;
	int			level;			/* savepoints up to this nesting level are set
								 * there */
	char	   *gid;			/* NULL: not prepared */
} Participant;

static List *participants = NIL;
static char *gid = NULL;		/* of this transaction, without the
								 * participant's number; set at COMMIT */
static bool client_has_gid = false;
static bool is_decided_here = false;	/* by the local commit, not the log */

static bool
repeats_key(void)
{
	return xact.original_id.counter != 0;
}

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
	DefElem    *password = ddl_option(options, "password");

	return password != NULL && defGetString(password)[0] != '\0';
}

/* Options that are the wrapper's own (fetch_size, ...) mean nothing to libpq. */
static void
add_options(StringInfo conninfo, List *options)
{
	static PQconninfoOption *known = NULL;

	if (known == NULL && (known = PQconndefaults()) == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	foreach_node(DefElem, option, options)
	{
		if (is_libpq_option(known, option->defname) && defGetString(option)[0] != '\0')
			conninfo_append(conninfo, option->defname, defGetString(option));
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
 * Begin to connect with the user mapping of this role; trusted is whose rights count
 * for what this server can do without a password. Closed by the caller, errors included.
 */
static Remote *
start_connecting(const char *server_name, Oid userid, Oid trusted)
{
	ForeignServer *server = GetForeignServerByName(server_name, false);
	UserMapping *mapping = GetUserMapping(userid, server->serverid);
	StringInfoData conninfo;

	require_password(trusted, has_password(mapping->options), server_name);
	initStringInfo(&conninfo);
	add_options(&conninfo, server->options);
	add_options(&conninfo, mapping->options);
	conninfo_append(&conninfo, "client_encoding", GetDatabaseEncodingName());
	conninfo_append(&conninfo, "fallback_application_name", "pg_quorum");
	return remote_start(conninfo.data);
}

static void
require_connected(const char *server_name, const Remote *conn, Oid trusted)
{
	if (conn->state != REMOTE_CONNECTED)
		ereport(ERROR,
				(errcode(ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION),
				 errmsg("could not connect to server \"%s\"", server_name),
				 errdetail_internal("%s", remote_reason(conn))));
	require_password(trusted, PQconnectionUsedPassword(conn->pg), server_name);
}

/* Throws what the other side says, with its SQLSTATE. */
static _Noreturn void
report_result(const char *server, const Remote *conn, PGresult *result)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
	const char *detail = PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL);
	const char *hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
	int			code = state ? MAKE_SQLSTATE(state[0], state[1], state[2], state[3], state[4]) :
		ERRCODE_CONNECTION_FAILURE;

	message = message ? pstrdup(message) : remote_reason(conn);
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
check_result(const char *server, const Remote *conn, PGresult *result)
{
	if (PQresultStatus(result) != PGRES_COMMAND_OK && PQresultStatus(result) != PGRES_TUPLES_OK)
		report_result(server, conn, result);
	return result;
}

static PGresult *
two_phase_run(const char *server, Remote *conn, const char *sql)
{
	return check_result(server, conn, remote_exec(conn, sql, REMOTE_WHILE_ALIVE));
}

/* The same where nothing may throw: the end of a transaction. False: not known to be done. */
static bool
run_bounded(Remote *conn, const char *sql)
{
	PGresult   *result;
	const char *state;
	bool		good;

	HOLD_INTERRUPTS();
	result = remote_exec(conn, sql, node_monotonic_us() + SHORT_TIMEOUT_US);
	RESUME_INTERRUPTS();
	state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	/* 42704: the resolver was faster */
	good = PQresultStatus(result) == PGRES_COMMAND_OK || (state && strcmp(state, "42704") == 0);
	PQclear(result);
	return good;
}

/* ---------- one server's part ---------- */

static Participant *
begin_on(const char *server_name, Oid mapping)
{
	MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);
	Participant *p = palloc0_object(Participant);
	PGresult   *result;

	p->mapping = mapping;
	p->server = pstrdup(server_name);
	p->conn = start_connecting(server_name, GetUserId(), GetUserId());
	PG_TRY();
	{
		remote_connect(&p->conn, 1, REMOTE_WHILE_ALIVE);
		require_connected(server_name, p->conn, GetUserId());
		participants = lappend(participants, p);
	}
	PG_CATCH();
	{
		remote_close(p->conn);
		PG_RE_THROW();
	}
	PG_END_TRY();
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
	PQclear(two_phase_run(p->server, p->conn,
						  IsolationIsSerializable() ? "START TRANSACTION ISOLATION LEVEL SERIALIZABLE" :
						  IsolationUsesXactSnapshot() ? "START TRANSACTION ISOLATION LEVEL REPEATABLE READ" : "START TRANSACTION"));
	p->level = 1;
	return p;
}

/* The current role can change within a transaction, so its rights are checked at each call. */
static Participant *
participant_for(const char *server_name)
{
	Oid			server;
	UserMapping *mapping;

	node_require(NEED_MEMBERSHIP);
	server = GetForeignServerByName(server_name, false)->serverid;
	compat_check_server_usage(server, server_name);
	mapping = GetUserMapping(GetUserId(), server);
	foreach_ptr(Participant, p, participants)
	{
		if (p->mapping != mapping->umid)
			continue;
		require_password(GetUserId(), has_password(mapping->options) && PQconnectionUsedPassword(p->conn->pg), server_name);
		return p;
	}
	return begin_on(server_name, mapping->umid);
}

/* Savepoints are set where a statement follows them, as postgres_fdw does. */
static void
follow_savepoints(Participant *p)
{
	for (; p->level < GetCurrentTransactionNestLevel(); p->level++)
		PQclear(two_phase_run(p->server, p->conn, psprintf("SAVEPOINT " SAVEPOINT_NAME, p->level + 1)));
}

typedef struct RemoteText
{
	const char *sql;
	bool		ends_transaction;
} RemoteText;

static void
parse_text(void *arg)
{
	RemoteText *parsed = arg;

	foreach_node(RawStmt, raw, raw_parser(parsed->sql, RAW_PARSE_DEFAULT))
	{
		const TransactionStmt *stmt = (TransactionStmt *) raw->stmt;

		if (IsA(stmt, TransactionStmt) &&
			(stmt->kind == TRANS_STMT_COMMIT || stmt->kind == TRANS_STMT_ROLLBACK || stmt->kind == TRANS_STMT_PREPARE))
			parsed->ends_transaction = true;
	}
}

/* The same text for as long as the transaction there lasts. */
static char *
begun_at(Participant *p)
{
	PGresult   *result = two_phase_run(p->server, p->conn, BEGUN_QUERY);
	char	   *begun = pstrdup(PQgetvalue(result, 0, 0));

	PQclear(result);
	return begun;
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
	Participant *p;
	PGresult   *result;
	int64		rows;
	RemoteText	parsed = {sql};
	const char *begun = NULL;
	bool		is_parsed;

	if (repeats_key())
		PG_RETURN_INT64(0);
	is_parsed = subxact_try(parse_text, &parsed) == NULL;
	if (parsed.ends_transaction)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_TRANSACTION_TERMINATION),
				 errmsg("a statement must not end the transaction on server \"%s\"", server),
				 errdetail("Nothing of this text was run."),
				 errhint("Leave out COMMIT, ROLLBACK and PREPARE TRANSACTION. The transaction there ends with this server's own.")));
	p = participant_for(server);
	(void) commit_xact_id();	/* for current_xact_id_if_assigned() */
	follow_savepoints(p);

	/* The other server may be of a newer major. Then we can only tell afterwards. */
	if (!is_parsed)
		begun = begun_at(p);
	result = two_phase_run(p->server, p->conn, sql);
	rows = PQcmdTuples(result)[0] ? strtoll(PQcmdTuples(result), NULL, 10) : PQntuples(result);
	PQclear(result);
	if (PQtransactionStatus(p->conn->pg) != PQTRANS_INTRANS || (begun != NULL && strcmp(begun, begun_at(p)) != 0))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_TRANSACTION_TERMINATION),
				 errmsg("the statement has ended the transaction on server \"%s\"", p->server),
				 errhint("It is committed with this server's own.")));
	PG_RETURN_INT64(rows);
}

/* prepare_gid() - for a connection of the client's own */
Datum
quorum_prepare_gid(PG_FUNCTION_ARGS)
{
	if (repeats_key())
		PG_RETURN_TEXT_P(cstring_to_text(internal_sql_value("SELECT quorum._gid_prefix() || $1",
															SQL_TEXT(node_xact_id_out(node_next_xact_id())))));
	client_has_gid = true;
	PG_RETURN_TEXT_P(cstring_to_text(internal_sql_value(GID_QUERY)));
}

/* ---------- the end of the transaction ---------- */

/* The key has turned out to be a repeated one after the client got the gid. The entry then gets another id. */
static void
two_phase_withdraw_gid(void)
{
	if (client_has_gid && repeats_key())
		xact.id = (RaftXactId) {0};
}

/* An error aborts the transaction: what is prepared by then is rolled back in two_phase_end(). */
static void
prepare_participants(void)
{
	/* statement_timeout does not cover a COMMIT. */
	int64		deadline_us = quorum_commit_timeout_ms == 0 ? REMOTE_WHILE_ALIVE :
		node_monotonic_us() + quorum_commit_timeout_ms * INT64CONST(1000);

	foreach_ptr(Participant, p, participants)
	{
		char	   *mine = MemoryContextStrdup(TopTransactionContext,
											   psprintf("%s/%d", gid, foreach_current_index(p)));
		const char *first = PQtransactionStatus(p->conn->pg) == PQTRANS_INTRANS ? AS_LOGIN_ROLE : "";
		PGresult   *result;
		bool		prepared;

		p->gid = mine;			/* from here on it may exist there */
		result = check_result(p->server, p->conn,
							  remote_exec(p->conn, psprintf("%sPREPARE TRANSACTION '%s'", first, mine), deadline_us));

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
}

/* A client that has the transaction's id relies on the log's answer. */
static bool
may_decide_here(void)
{
	return mixed_has_ordinary_change() && !mixed_has_replicated_change() && !writeset_has_records() && !xact.id_is_given_out &&
		xact.prepare.gid == NULL && TransactionIdIsValid(GetTopTransactionIdIfAny());
}

/* With replicated changes, rows/mixed.c has objected already. */
static void
warn_if_not_atomic(void)
{
	if (mixed_has_ordinary_change() && !mixed_has_replicated_change() && (xact.id_is_given_out || writeset_has_records()) &&
		quorum_mixed_transactions != QUORUM_MIXED_ALLOW)
		ereport(WARNING,
				(errmsg("a crash could keep this transaction's changes on other servers, and lose those on this one"),
				 errdetail("The log decides a transaction that has requested its id or emitted a message, "
						   "but does not have the changes of ordinary and asynchronous tables."),
				 errhint("Use synchronous tables, or quorum.execute_on without quorum.current_xact_id, quorum.prepare_gid and messages. "
						 "To accept this, set quorum.mixed_transactions to \"allow\".")));
}

/* True: it needs an entry. */
static bool
two_phase_before_commit(void)
{
	if ((participants != NIL || client_has_gid) && !repeats_key())
		warn_if_not_atomic();
	if (participants == NIL || repeats_key())
		return false;
	is_decided_here = may_decide_here();
	PushActiveSnapshot(GetTransactionSnapshot());
	gid = MemoryContextStrdup(TopTransactionContext,
							  is_decided_here ? internal_sql_value(LOCAL_GID_QUERY, SQL_INT8(node_id())) : internal_sql_value(GID_QUERY));
	PopActiveSnapshot();
	if (!is_decided_here)
		return true;

	/*
	 * After a crash, no other transaction may get that id, and no commit that was seen may be missing.
	 * Recovery knows only the ids that are in the WAL, and the transaction may have written none.
	 */
	flush_wal();
	ForceSyncCommit();
	prepare_participants();

	/* What it has locked or read in replicated tables is certified all the same. */
	return writeset_has_keys() || IsolationIsSerializable();
}

static void
two_phase_before_proposal(void)
{
	if (gid != NULL && !is_decided_here)
		prepare_participants();
}

static void
two_phase_refuse_prepare(void)
{
	if (participants != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has used quorum.execute_on"),
				 errdetail("Its parts on other servers would not learn whether it has committed."),
				 errhint("Use COMMIT.")));
}

/*
 * Once this transaction's locks are gone: the apply worker may need them, and must not wait
 * for another server.
 */
static void
two_phase_end(bool is_commit)
{
	const bool	commits = is_decided_here ? is_commit : xact.entry.index != 0;
	ResourceOwner owner = CurrentResourceOwner;

	CurrentResourceOwner = NULL;	/* it is being released, and takes nothing
									 * any more */
	foreach_ptr(Participant, p, participants)
	{
		char		sql[256];

		if (p->gid != NULL && (is_decided_here || !xact.entry.is_in_doubt))
		{
			snprintf(sql, sizeof(sql), "%s PREPARED '%s'", commits ? "COMMIT" : "ROLLBACK", p->gid);
			if (!run_bounded(p->conn, sql))
				ereport(commits ? WARNING : LOG,
						(errmsg("the transaction's part on server \"%s\" will be finished later", p->server),
						 errdetail("%s was not answered there. The cluster's leader repeats it.", sql)));
		}
		remote_close(p->conn);
	}
	CurrentResourceOwner = owner;
	participants = NIL;			/* its memory goes with the transaction */
	gid = NULL;
	client_has_gid = is_decided_here = false;
}

/* A savepoint was rolled back to, or released. */
static void
two_phase_end_subxact(int nest_level, bool is_commit)
{
	foreach_ptr(Participant, p, participants)
	{
		char		sql[128];

		if (p->level < nest_level)
			continue;
		if (is_commit)
			snprintf(sql, sizeof(sql), "RELEASE SAVEPOINT " SAVEPOINT_NAME, nest_level);
		else
			snprintf(sql, sizeof(sql), "ROLLBACK TO SAVEPOINT " SAVEPOINT_NAME "; RELEASE SAVEPOINT " SAVEPOINT_NAME, nest_level, nest_level);

		/*
		 * where that fails, the remote transaction is lost, and PREPARE says
		 * so
		 */
		(void) run_bounded(p->conn, sql);
		p->level = nest_level - 1;
	}
}

/* ---------- for the resolver (src/features/two_phase/72_two_phase.sql) ---------- */

/*
 * Overrides what the owner of the other database can set for it. Only a superuser
 * drops the role: any other login may need it to finish what that role has prepared.
 */
#define RESOLVER_SETTINGS \
	"SET statement_timeout = 0; SET lock_timeout = 0; SET default_transaction_isolation = 'read committed'; " \
	"SET transaction_isolation = 'read committed'; " \
	"SELECT pg_catalog.set_config('role', 'none', false) FROM pg_catalog.pg_roles " \
	"WHERE rolname OPERATOR(pg_catalog.=) SESSION_USER AND rolsuper"

/* One query on one server, with quorum_admin's user mapping. */
typedef struct ServerQuery
{
	char	   *server;
	const char *sql;
	Oid			owner;			/* of the server */
	Remote	   *conn;
	int64		deadline_us;
	text	   *answer;			/* first column of the first row, or NULL */
	ErrorData  *error;
} ServerQuery;

static void
query_connect(void *arg)
{
	ServerQuery *q = arg;

	q->owner = GetForeignServerByName(q->server, false)->owner;
	q->conn = start_connecting(q->server, get_role_oid("quorum_admin", false), q->owner);
}

static void
query_send_settings(void *arg)
{
	ServerQuery *q = arg;

	require_connected(q->server, q->conn, q->owner);
	if (!PQsendQuery(q->conn->pg, RESOLVER_SETTINGS))
		report_result(q->server, q->conn, NULL);
}

static void
query_send(void *arg)
{
	ServerQuery *q = arg;

	PQclear(check_result(q->server, q->conn, remote_result(q->conn, q->deadline_us)));
	if (!PQsendQuery(q->conn->pg, q->sql))
		report_result(q->server, q->conn, NULL);
}

static void
query_receive(void *arg)
{
	ServerQuery *q = arg;
	PGresult   *result = check_result(q->server, q->conn, remote_result(q->conn, q->deadline_us));

	if (PQntuples(result) > 0 && !PQgetisnull(result, 0, 0))
		q->answer = cstring_to_text(PQgetvalue(result, 0, 0));
	PQclear(result);
}

/* One step of each query that has not failed. Whatever error a server causes is its own. */
static void
queries_step(ServerQuery *queries, int count, void (*step) (void *arg))
{
	int64		deadline_us = node_monotonic_us() + SHORT_TIMEOUT_US;

	for (int i = 0; i < count; i++)
	{
		ErrorData  *edata;

		if (queries[i].error != NULL)
			continue;
		queries[i].deadline_us = deadline_us;
		edata = subxact_run(step, &queries[i], true);

		/* A cancel is ours, unless the other server has merely reported one. */
		if (edata != NULL && edata->sqlerrcode == ERRCODE_QUERY_CANCELED &&
			strcmp(edata->funcname, "report_result") != 0)
			ReThrowError(edata);
		if (edata != NULL)
			queries[i].error = edata;
	}
}

/* All at the same time, so that silent servers together cost one timeout. */
static void
queries_run(ServerQuery *queries, int count)
{
	Remote	  **conns = palloc_array(Remote *, count);

	PG_TRY();
	{
		int			nconns = 0;

		queries_step(queries, count, query_connect);
		for (int i = 0; i < count; i++)
			if (queries[i].conn != NULL)
				conns[nconns++] = queries[i].conn;
		remote_connect(conns, nconns, node_monotonic_us() + SHORT_TIMEOUT_US);
		queries_step(queries, count, query_send_settings);
		queries_step(queries, count, query_send);
		queries_step(queries, count, query_receive);
	}
	PG_FINALLY();
	{
		for (int i = 0; i < count; i++)
			if (queries[i].conn != NULL)
				remote_close(queries[i].conn);
	}
	PG_END_TRY();
}

/* _query_server(server, sql) - the answer; an error there is raised here */
Datum
quorum_query_server(PG_FUNCTION_ARGS)
{
	ServerQuery query = {.server = NameStr(*PG_GETARG_NAME(0)),.sql = text_to_cstring(PG_GETARG_TEXT_PP(1))};

	queries_run(&query, 1);
	if (query.error != NULL)
		ReThrowError(query.error);
	if (query.answer == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(query.answer);
}

/* _query_servers(servers, sql) - a row for each: server, answer, error */
Datum
quorum_query_servers(PG_FUNCTION_ARGS)
{
	ServerQuery *queries;
	Datum	   *servers;
	int			count;

	InitMaterializedSRF(fcinfo, 0);
	deconstruct_array(PG_GETARG_ARRAYTYPE_P(0), NAMEOID, NAMEDATALEN, false, TYPALIGN_CHAR, &servers, NULL, &count);
	queries = palloc0_array(ServerQuery, count);
	for (int i = 0; i < count; i++)
	{
		queries[i].server = NameStr(*DatumGetName(servers[i]));
		queries[i].sql = text_to_cstring(PG_GETARG_TEXT_PP(1));
	}
	queries_run(queries, count);
	for (int i = 0; i < count; i++)
		result_add(fcinfo,
				   SQL_ARG(NAMEOID, servers[i]),
				   SQL_NULL_IF(queries[i].answer == NULL,
				   			SQL_ARG(TEXTOID, PointerGetDatum(queries[i].answer))),
				   SQL_NULL_IF(queries[i].error == NULL, SQL_TEXT(queries[i].error->message)));
	return (Datum) 0;
}

/* _member_xact_status(node_id, xid) - what pg_xact_status() says on that member; NULL if it does not answer */
Datum
quorum_member_xact_status(PG_FUNCTION_ARGS)
{
	char	   *sql = psprintf("SELECT pg_xact_status('" INT64_FORMAT "') FROM quorum.status WHERE node_id = " INT64_FORMAT,
							   PG_GETARG_INT64(1), PG_GETARG_INT64(0));
	MemberAnswer *answers;
	int			n;

	node_require(NEED_MEMBERSHIP);
	answers = member_query_cluster("pg_quorum query", NIL, sql, MEMBER_TIMEOUT_MS, &n);
	for (int i = 0; i < n; i++)
		if (answers[i].rows != NULL && answers[i].rows->n == 1 && member_value(answers[i].rows, 0, 0) != NULL)
			PG_RETURN_TEXT_P(cstring_to_text(member_value(answers[i].rows, 0, 0)));
	PG_RETURN_NULL();
}

static const Chore chores[] = {
	{
		.name = "resolve prepared transactions on other servers",
		.worker = CHORE_IN_HOUSEKEEPER,
		.if_sql = "SELECT FROM pg_user_mappings WHERE usename = 'quorum_admin' LIMIT 1",
		.sql = "SELECT quorum.resolve_prepared_xacts(min_age => '10 s')",
	},
	{0}
};

/* The other servers prepare first, so that they can be committed even if this session dies after the proposal. */
const Feature two_phase_feature = {
	.before_commit = two_phase_before_commit,
	.before_seal = two_phase_withdraw_gid,
	.before_proposal = two_phase_before_proposal,
	.before_prepare = two_phase_refuse_prepare,
	.subtransaction_end = two_phase_end_subxact,
	.locks_released = two_phase_end,
	.chores = chores,
};
