/*-------------------------------------------------------------------------
 *
 * member_conn.c
 *		SQL connections between members.
 *
 * We never block inside libpq (node/remote/remote.c). member_run() drives any number of
 * connections from a wait event set, from connection start to the last result,
 * so that a slow member does not delay the others and a cancel or shutdown
 * ends the wait.
 *
 * Open connections are tracked in a process-local table. A session's
 * connection is closed when the resource owner that opened it is released.
 * That happens at abort, not when the client ends the failed transaction
 * block, which matters because the remote side may hold locks on our behalf.
 * Table sync connections outlive transactions and have no owner; the code that
 * catches an error must close them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/resowner.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/database_number.h"
#include "node/remote/remote.h"
#include "node/remote/member_conn.h"
#include "node/remote/member_role.h"
#include "node/remote/member_task.h"
#include "node/remote/sql_probe.h"

#define OWN_LOGIN_PATIENCE_US	INT64CONST(10000000)
#define REFUSAL_PATIENCE_US	INT64CONST(3000000)
#define MAX_CONNECTIONS		(NODE_MAX_MEMBERS + 4)
#define WHAT_MEMBER_SAYS	"another member reports"

struct Connection
{
	Remote	   *remote;			/* NULL if the entry is free */
	ResourceOwner owner;		/* closes it on release; may be NULL */
	bool		released;		/* reusable, though a result may be unread */
	bool		is_kept;		/* see connection_keep() */
};

static Connection connections[MAX_CONNECTIONS];
static bool exit_registered = false;

/*
 * Remote settings: identical text output on all members, no timeouts, no JIT,
 * and queries end when their client disconnects.
 */
#define SESSION_OPTIONS \
	"-c datestyle=ISO -c intervalstyle=postgres -c extra_float_digits=3 -c bytea_output=hex " \
	"-c timezone=UTC -c search_path=pg_catalog -c row_security=off -c statement_timeout=0 " \
	"-c lock_timeout=0 -c idle_in_transaction_session_timeout=0 " \
	"-c role=none -c lc_monetary=C -c default_transaction_isolation=read\\ committed " \
	"-c jit=off -c default_transaction_read_only=off -c standard_conforming_strings=on " \
	"-c quorum.read_consistency=eventual -c client_connection_check_interval=1000"

/* For a session's connection, which may be cached and never used again. */
#define KEPT_OPTIONS SESSION_OPTIONS " -c idle_session_timeout=60000"

/*
 * For member_start_all(): use the server's settings, as the apply worker does.
 */
#define STARTED_OPTIONS \
	"-c role=none -c statement_timeout=0 -c default_transaction_isolation=read\\ committed " \
	"-c default_transaction_read_only=off -c client_min_messages=error -c log_parameter_max_length=0 " \
	"-c quorum.read_consistency=eventual -c client_connection_check_interval=1000 " \
	"-c tcp_keepalives_idle=10 -c tcp_keepalives_interval=5 -c tcp_keepalives_count=3"
#define UPLOAD_PIECE_BYTES (1024 * 1024)
#define STRAGGLER_US		INT64CONST(5000000)
#define REVIEW_US			INT64CONST(1000000) /* whether a member is still reachable */

char *
member_conninfo(const NodeSqlAddress *sql)
{
	return member_conninfo_with(sql, SESSION_OPTIONS);
}

char *
member_conninfo_in(const NodeSqlAddress *sql, const char *database)
{
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfo(&text, "%s ", member_conninfo(sql));
	conninfo_append(&text, "dbname", database);
	return text.data;
}

/* ---------- which are open ---------- */

void
connection_close(Connection *c)
{
	Remote	   *remote = c->remote;

	c->remote = NULL;
	remote_close(remote);
}

/* Release without waiting for the result; the next user discards it. */
static void
release_unread(Connection *c)
{
	c->owner = NULL;
	c->released = true;
}

/* Resource release callback: close the connections of the current owner. */
void
member_owner_released(bool is_commit, bool is_top_level)
{
	if (!exit_registered)
		return;					/* this process has never had one */
	for (int i = 0; i < MAX_CONNECTIONS; i++)
	{
		Connection *c = &connections[i];

		if (c->remote == NULL || c->owner == NULL || c->owner != CurrentResourceOwner)
			continue;
		if (is_commit && !is_top_level)
			c->owner = ResourceOwnerGetParent(c->owner);
		else if (is_commit && c->is_kept)
			release_unread(c);
		else
			connection_close(c);
	}
}

static void
process_exits(int code, Datum arg)
{
	member_disconnect_all();
}

static Connection *
connection_of(PGconn *pg)
{
	for (int i = 0; i < MAX_CONNECTIONS; i++)
		if (connections[i].remote != NULL && connections[i].remote->pg == pg && pg != NULL)
			return &connections[i];
	elog(ERROR, "not a connection to a member");
}

static Connection *
free_place(void)
{
	for (int i = 0; i < MAX_CONNECTIONS; i++)
		if (connections[i].remote == NULL)
			return &connections[i];
	for (int i = 0; i < MAX_CONNECTIONS; i++)
		if (connections[i].released)
		{
			connection_close(&connections[i]);
			return &connections[i];
		}
	ereport(ERROR,
			(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
			 errmsg("too many connections to other members")));
}

/* Start connecting; member_run() completes it. */
static Connection *
connection_start(const char *conninfo, ResourceOwner owner)
{
	Connection *c = free_place();

	if (!exit_registered)
	{
		before_shmem_exit(process_exits, (Datum) 0);
		exit_registered = true;
	}
	c->remote = remote_start(conninfo);
	c->owner = owner;
	c->released = c->is_kept = false;
	return c;
}

/* Consume pending results. Returns true if more are outstanding. */
static bool
is_still_answering(Connection *c)
{
	while (PQtransactionStatus(c->remote->pg) == PQTRANS_ACTIVE)
	{
		if (!PQconsumeInput(c->remote->pg))
			return false;		/* broken; the next check reports it */
		if (PQisBusy(c->remote->pg))
			return true;
		PQclear(PQgetResult(c->remote->pg));
	}
	return false;
}

/* Find a released connection that is still usable. */
static Connection *
connection_reuse(const char *conninfo, bool is_kept, ResourceOwner owner)
{
	for (int i = 0; i < MAX_CONNECTIONS; i++)
	{
		Connection *c = &connections[i];

		if (c->remote == NULL || !c->released || c->is_kept != is_kept ||
			strcmp(c->remote->conninfo, conninfo) != 0 ||
			(!c->is_kept && is_still_answering(c)))
			continue;
		if (member_is_connected(c->remote->pg))
		{
			c->released = false;
			c->owner = owner;
			return c;
		}
		connection_close(c);
	}
	return NULL;
}

void
member_disconnect(PGconn *conn)
{
	connection_close(connection_of(conn));
}

void
member_disconnect_all(void)
{
	for (int i = 0; i < MAX_CONNECTIONS; i++)
		if (connections[i].remote != NULL)
			connection_close(&connections[i]);
}

void
member_disconnect_named(const char *application_name)
{
	for (int i = 0; i < MAX_CONNECTIONS; i++)
		if (connections[i].remote != NULL && strstr(connections[i].remote->conninfo, application_name) != NULL)
			connection_close(&connections[i]);
}

void
member_release(PGconn *conn)
{
	Connection *c = connection_of(conn);

	if (c->remote->state != REMOTE_CONNECTED || PQtransactionStatus(conn) != PQTRANS_IDLE)
		connection_close(c);
	else
		release_unread(c);
}

bool
member_is_connected(PGconn *conn)
{
	/*
	 * Read twice: first a possible error message, then the EOF that follows
	 * it.
	 */
	return PQconsumeInput(conn) == 1 && PQconsumeInput(conn) == 1 &&
		PQstatus(conn) == CONNECTION_OK;
}

/* ---------- results ---------- */

static char *
field_of(const PGresult *result, int field)
{
	const char *text = result ? PQresultErrorField(result, field) : NULL;

	return text ? pstrdup(text) : NULL;
}

static MemberRows *
copy_rows(const PGresult *result)
{
	MemberRows *rows = palloc0(sizeof(MemberRows));

	rows->n = PQntuples(result);
	rows->ncols = PQnfields(result);
	rows->values = MemoryContextAllocHuge(CurrentMemoryContext,
										  sizeof(char *) * Max((Size) rows->n * rows->ncols, 1));
	for (int i = 0; i < rows->n; i++)
		for (int k = 0; k < rows->ncols; k++)
			rows->values[i * rows->ncols + k] = PQgetisnull(result, i, k) ? NULL :
				pstrdup(PQgetvalue(result, i, k));
	return rows;
}

/* Convert a result to rows or an error. It is NULL if the connection broke. */
static void
read_result(PGconn *conn, const PGresult *result, MemberAnswer *answer)
{
	ExecStatusType status = PQresultStatus(result);
	const char *state = result ? PQresultErrorField(result, PG_DIAG_SQLSTATE) : NULL;

	if (status == PGRES_TUPLES_OK || status == PGRES_COMMAND_OK || status == PGRES_COPY_IN)
	{
		answer->rows = copy_rows(result);
		return;
	}
	answer->sqlstate = state ? MAKE_SQLSTATE(state[0], state[1], state[2], state[3], state[4]) :
		ERRCODE_CONNECTION_FAILURE;
	answer->message = field_of(result, PG_DIAG_MESSAGE_PRIMARY);
	if (answer->message == NULL)
		answer->message = remote_reason(connection_of(conn)->remote);
	if (answer->message[0] == '\0')
		answer->message = pstrdup("the connection was lost");
	answer->detail = field_of(result, PG_DIAG_MESSAGE_DETAIL);
	answer->hint = field_of(result, PG_DIAG_MESSAGE_HINT);
}

static _Noreturn void
throw_answer(const MemberAnswer *answer, const char *what)
{
	ereport(ERROR,
			(errcode(answer->sqlstate),
			 what ? errmsg("%s: %s", what, answer->message) :
			 errmsg_internal("%s", answer->message),
			 answer->detail ? errdetail_internal("%s", answer->detail) : 0,
			 answer->hint ? errhint("%s", answer->hint) : 0));
}

void
member_remote_error(PGconn *conn, PGresult *result, const char *what)
{
	MemberAnswer answer = {0};

	read_result(conn, result, &answer);
	PQclear(result);
	throw_answer(&answer, what);
}

PGresult *
member_exec(PGconn *conn, const char *sql)
{
	return remote_exec(connection_of(conn)->remote, sql, REMOTE_WHILE_ALIVE);
}

bool
member_receive(PGconn *conn)
{
	return remote_receive(connection_of(conn)->remote, REMOTE_WHILE_ALIVE);
}

PGresult *
member_result(PGconn *conn)
{
	return remote_result(connection_of(conn)->remote, REMOTE_WHILE_ALIVE);
}

MemberRows *
member_query(PGconn *conn, const char *sql)
{
	PGresult   *result = member_exec(conn, sql);
	MemberAnswer answer = {0};

	read_result(conn, result, &answer);
	PQclear(result);
	if (answer.rows == NULL)
		throw_answer(&answer, WHAT_MEMBER_SAYS);
	return answer.rows;
}

/* ---------- several connections at a time ---------- */

/* Has pg_hba.conf, the password or the role kept us out? */
static bool
is_not_admitted(const Remote *remote)
{
	return ERRCODE_TO_CATEGORY(remote->refusal) == ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION;
}

char *
member_refusal(const NodeSqlAddress *sql, const char *database)
{
	Remote	   *remote = remote_start(psprintf("%s application_name='pg_quorum probe'", member_conninfo_in(sql, database)));
	char	   *volatile reason = NULL;

	PG_TRY();
	{
		remote_connect(&remote, 1, node_monotonic_us() + REFUSAL_PATIENCE_US);
		if (remote->state == REMOTE_FAILED && is_not_admitted(remote))
			reason = remote_reason(remote);
	}
	PG_FINALLY();
	{
		remote_close(remote);
	}
	PG_END_TRY();
	return reason;
}

static void
task_not_connected(Task *task, const char *reason)
{
	MemberAnswer *answer = task->answer;

	answer->rows = NULL;
	answer->sqlstate = ERRCODE_CONNECTION_FAILURE;
	answer->message = psprintf("could not connect to the SQL port of member \"%s\": %s",
							   answer->node_name, reason);
	answer->detail = pstrdup("Members read each other's tables over ordinary connections.");
	answer->hint = pstrdup(task->c != NULL && is_not_admitted(task->c->remote) ?
						   "Let role " MEMBER_ROLE " in from this server by pg_hba.conf there "
						   "(scram-sha-256), or set quorum.copy_conninfo (user, passfile, "
						   "sslmode, ...) here." :
						   "Set quorum.copy_conninfo if another host, port or user is to be used. "
						   "Over TCP, members need TLS and scram-sha-256.");
	if (task->c != NULL && task->c->remote->refusal == ERRCODE_TOO_MANY_CONNECTIONS)
		answer->hint = pstrdup("End a session there. Members use superuser_reserved_connections, "
							   "so let applications connect as ordinary roles.");
	if (task->c != NULL)
		connection_close(task->c);
	task->c = NULL;
	task->step = TASK_DONE;
}

static void
task_receive_notice(void *arg, const PGresult *notice)
{
	const char *state = PQresultErrorField(notice, PG_DIAG_SQLSTATE);
	const char *failure = PQresultErrorField(notice, PG_DIAG_MESSAGE_DETAIL);
	Task	   *task = arg;

	if (task == NULL || state == NULL ||
		strcmp(state, unpack_sql_state(ERRCODE_SQL_STATEMENT_NOT_YET_COMPLETE)) != 0)
		return;
	task->has_failed = failure != NULL && strlen(failure) > strlen(state);
	task->notified = !task->has_failed;
	if (task->has_failed)
	{
		task->answer->sqlstate = MAKE_SQLSTATE(failure[0], failure[1], failure[2], failure[3], failure[4]);
		task->answer->message = pstrdup(failure + strlen(state) + 1);
	}
}

void
connection_keep(Connection *c)
{
	c->is_kept = true;
	PQsetNoticeReceiver(c->remote->pg, task_receive_notice, NULL);
}

/*
 * Send the next piece of an upload. One large parameter would be slow: libpq
 * moves all unsent data after each write, and both sides copy parameters.
 */
static bool
task_send_piece(Task *task)
{
	const NodePart *part = &task->upload->parts[task->part];
	const char *piece = (const char *) part->data + task->offset;
	int			len = (int) Min(part->len - task->offset, UPLOAD_PIECE_BYTES);
	const int	binary = 1;

	task->offset += len;
	if (task->offset == part->len)
	{
		task->part++;
		task->offset = 0;
	}
	if (task->step == TASK_STREAMING)
		return PQputCopyData(task->c->remote->pg, piece, len) == 1;
	return PQsendQueryParams(task->c->remote->pg, task->upload->sql, 1, NULL, &piece, &len, &binary, 0);
}

static void
task_send(Task *task, const char *sql, const MemberUpload *upload)
{
	PGconn	   *pg = task->c->remote->pg;
	bool		uploading = upload != NULL && upload->sql != NULL && task->part < upload->nparts;

	task->step = TASK_DONE;
	if (sql == NULL)
		return;
	task->answer->rows = NULL;
	if (upload != NULL)
		PQsetNoticeReceiver(pg, task_receive_notice, task);
	if (uploading ? task_send_piece(task) : PQsendQuery(pg, sql))
		task->step = uploading ? TASK_UPLOADING : TASK_RUNNING;
	else
		read_result(pg, NULL, task->answer);
	task->unsent = PQflush(pg) != 0;
}

/*
 * Challenge the peer. Only a member can answer, because the password is never
 * sent.
 */
static void
task_challenge(Task *task)
{
	uint8		nonce[16];

	if (!pg_strong_random(nonce, sizeof(nonce)))
		ereport(ERROR, (errmsg("could not generate random bytes")));
	hex_encode((const char *) nonce, sizeof(nonce), task->nonce);

	/* The empty query lets the peer install the extension in a new database. */
	task_send(task, psprintf("%sSELECT quorum._member_proof('%s')",
							 my_database_number() != HOME_DATABASE ? "SELECT; " : "", task->nonce),
			  NULL);
	if (task->step == TASK_RUNNING)
		task->step = TASK_PROVING;
}

static void
task_check_proof(Task *task, const char *sql)
{
	MemberAnswer *answer = task->answer;
	MemberRows *rows = answer->rows;

	answer->rows = NULL;
	if (rows != NULL && rows->n == 1 && rows->ncols == 1 && member_value(rows, 0, 0) != NULL &&
		strcmp(member_value(rows, 0, 0), member_proof(task->password, task->nonce)) == 0)
		task_send(task, sql, task->upload);
	else
		task_not_connected(task, rows == NULL ? answer->message :
						   "the server there does not prove that it is this member");
}

static void
task_receive(Task *task)
{
	PGconn	   *pg = task->c->remote->pg;

	task->unsent = task->unsent && PQflush(pg) == 1;
	(void) PQconsumeInput(pg);	/* a failure shows up as an error result */
	while (!PQisBusy(pg))
	{
		PGresult   *next = PQgetResult(pg);

		if (next != NULL)
		{
			PQclear(task->result);
			task->result = next;
		}
		if (next == NULL || PQstatus(pg) == CONNECTION_BAD || PQresultStatus(next) == PGRES_COPY_IN)
		{
			read_result(pg, task->result, task->answer);
			PQclear(task->result);
			task->result = NULL;
			task->step = TASK_DONE;
			return;
		}
	}
	if (task->notified)
		task->answer->rows = palloc0_object(MemberRows);
	if (task->notified || task->has_failed)
		task->step = TASK_DONE;
}

/* During a COPY, libpq passes on notices but no error. So the query fails by ending its session. */
static void
task_listen(Task *task)
{
	PGconn	   *pg = task->c->remote->pg;
	const bool	is_open = PQconsumeInput(pg);

	(void) PQisBusy(pg);		/* which calls the receiver of notices */
	if (task->notified)
		task->answer->rows = palloc0_object(MemberRows);
	task->unsent = false;
	task->step = task->notified || task->has_failed || !is_open ? TASK_DONE : TASK_LISTENING;
}

void
task_stream(Task *task)
{
	PGconn	   *pg = task->c->remote->pg;
	int			unsent = PQconsumeInput(pg) ? PQflush(pg) : -1;

	while (unsent == 0 && task->part < task->upload->nparts)
	{
		/* A small part shares a packet with those that follow. */
		const bool	waits = task->upload->parts[task->part].len < BLCKSZ &&
			task->part + 1 < task->upload->nparts;

		unsent = !task_send_piece(task) ? -1 : waits ? 0 : PQflush(pg);
	}
	task->unsent = true;
	if (unsent > 0)
		return;
	task->step = TASK_DONE;
	if (unsent == 0 && !task->last)
		return;
	task->answer->rows = NULL;
	if (task->resumes)
		task_listen(task);
	else if (unsent == 0 && PQputCopyEnd(pg, NULL) == 1)
		task->step = TASK_RUNNING;
}

/* The socket is ready, or else the connection's own time limit has passed. */
static void
task_connect(Task *task, const char *sql, bool ready)
{
	Remote	   *remote = task->c->remote;

	remote_advance(remote, ready);
	if (remote->state == REMOTE_FAILED)
		task_not_connected(task, remote_reason(remote));
	else if (remote->state == REMOTE_CONNECTED && task->password != NULL)
		task_challenge(task);
	else if (remote->state == REMOTE_CONNECTED)
		task_send(task, sql, task->upload);
}

static void
task_advance(Task *task, const char *sql)
{
	if (task->step == TASK_STREAMING)
	{
		task_stream(task);
		return;
	}
	if (task->step == TASK_LISTENING)
	{
		task_listen(task);
		return;
	}
	if (task->step != TASK_CONNECTING)
	{
		TaskStep	step = task->step;

		task_receive(task);
		if (step == TASK_PROVING && task->step == TASK_DONE)
			task_check_proof(task, sql);
		else if (step == TASK_UPLOADING && task->answer->rows != NULL)
			task_send(task, sql, task->upload);
		else if (step == TASK_RUNNING && task->resumes && task->answer->rows != NULL)
		{
			task->step = TASK_STREAMING;	/* what has been kept while it connected */
			task_stream(task);
		}
		return;
	}
	task_connect(task, sql, true);
}

static uint32
task_socket_events(const Task *task)
{
	if (task->step == TASK_CONNECTING)
		return task->c->remote->events;
	return WL_SOCKET_READABLE | (task->unsent ? WL_SOCKET_WRITEABLE : 0);
}

/* Wait for a socket event, the timeout, or our latch. */
static void
tasks_wait(Task *tasks, int ntasks, const char *sql, int64 deadline_us)
{
	WaitEventSet *set = compat_create_wait_event_set(ntasks + 2);
	WaitEvent	events[NODE_MAX_MEMBERS + 2];
	int			n;

	AddWaitEventToSet(set, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(set, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
	for (int i = 0; i < ntasks; i++)
	{
		if (tasks[i].step == TASK_CONNECTING)
			deadline_us = Min(deadline_us, tasks[i].c->remote->deadline_us);
		if (tasks[i].step != TASK_DONE)
			AddWaitEventToSet(set, task_socket_events(&tasks[i]), tasks[i].c->remote->socket, NULL, &tasks[i]);
	}
	n = WaitEventSetWait(set, Max(deadline_us - node_monotonic_us(), 0) / 1000 + 1, events,
						 lengthof(events),
						 node_wait_event(MyProcPort ? QUORUM_WAIT_MEMBER : QUORUM_WAIT_OTHER));
	FreeWaitEventSet(set);
	for (int i = 0; i < n; i++)
		if (events[i].user_data != NULL)
			task_advance(events[i].user_data, sql);
	for (int i = 0; i < ntasks; i++)
	{
		if (tasks[i].step != TASK_CONNECTING || node_monotonic_us() < tasks[i].c->remote->deadline_us)
			continue;
		task_connect(&tasks[i], sql, false);
		tasks[i].timed_out = tasks[i].step == TASK_DONE;
	}
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
}

bool
tasks_done(const Task *tasks, int ntasks)
{
	for (int i = 0; i < ntasks; i++)
		if (tasks[i].step != TASK_DONE)
			return false;
	return true;
}

/* With this member, they are a majority. */
static bool
faster_half_has_succeeded(const Task *tasks, int ntasks)
{
	int			n = 0;

	for (int i = 0; i < ntasks; i++)
		n += tasks[i].step == TASK_DONE && tasks[i].answer->rows != NULL;
	return 2 * n >= ntasks;
}

void
member_run(Task *tasks, int ntasks, const char *sql, int timeout_ms, const Until *until)
{
	volatile bool enough = false;
	volatile int64 grace_begun_us = 0;
	MemberGrace *volatile grace = until ? until->grace : NULL;
	int64		begun_us = node_monotonic_us();

	PG_TRY();
	{
		int64		deadline_us = timeout_ms == MEMBER_WHILE_REACHABLE ? PG_INT64_MAX : begun_us + (int64) timeout_ms * 1000;

		while (!tasks_done(tasks, ntasks))
		{
			int64		now_us = node_monotonic_us();

			if (grace != NULL && grace_begun_us == 0 && faster_half_has_succeeded(tasks, ntasks))
			{
				grace_begun_us = now_us;
				deadline_us = until->leave_slow ? now_us : Min(deadline_us, now_us + grace->allowed_us - grace->used_us);
			}
			enough = until && until->enough && until->enough(until->answers, ntasks, until->arg);
			if (now_us >= deadline_us || enough)
				break;
			for (int i = 0; i < ntasks; i++)
			{
				if (tasks[i].notified)
					deadline_us = Min(deadline_us, 2 * now_us - begun_us + STRAGGLER_US);
			}
			tasks_wait(tasks, ntasks, sql, Min(deadline_us, now_us + REVIEW_US));
			for (int i = 0; i < ntasks; i++)
			{
				if (timeout_ms == MEMBER_WHILE_REACHABLE && tasks[i].step != TASK_DONE && !member_is_reachable(tasks[i].answer->node_id))
					task_not_connected(&tasks[i], "it cannot be reached any more");
			}
		}
	}
	PG_FINALLY();
	{
		for (int i = 0; i < ntasks; i++)
		{
			PQclear(tasks[i].result);
			tasks[i].result = NULL;
		}
	}
	PG_END_TRY();
	if (until != NULL && until->leave_slow && (grace_begun_us != 0 || grace == NULL))
		return;
	if (grace_begun_us != 0)
		grace->used_us += node_monotonic_us() - grace_begun_us;
	for (int i = 0; i < ntasks; i++)
	{
		Task	   *task = &tasks[i];

		task->timed_out |= task->step != TASK_DONE;
		if (task->step == TASK_CONNECTING || task->step == TASK_PROVING)
			task_not_connected(task, "timeout expired");
		else if (task->step == TASK_RUNNING && enough)
		{
			release_unread(task->c);
			task->c = NULL;
		}
		else if (task->step != TASK_DONE)
		{
			task->step = TASK_DONE;
			task->answer->rows = NULL;
			task->answer->sqlstate = ERRCODE_QUERY_CANCELED;
			task->answer->message = psprintf("member \"%s\" has not answered within %d ms",
											 task->answer->node_name, timeout_ms);
			connection_close(task->c);
			task->c = NULL;
		}
	}
}

/* Attach a connection to the task, or record why there is none. */
static void
task_begin(Task *task, MemberAnswer *answer, const char *conninfo, const char *password,
		   const char *sql, ResourceOwner owner)
{
	task->answer = answer;
	task->password = password;
	task->c = connection_reuse(conninfo, task->resumes, owner);
	if (task->c != NULL && task->resumes)
	{
		task->c->is_kept = false;
		PQsetNoticeReceiver(task->c->remote->pg, task_receive_notice, task);
		answer->rows = palloc0_object(MemberRows);
		task->step = TASK_DONE;
		return;
	}
	if (task->c != NULL)
	{
		task_send(task, sql, task->upload);
		return;
	}
	task->c = connection_start(conninfo, owner);
	task->step = TASK_CONNECTING;
	if (task->c->remote->state == REMOTE_FAILED)
		task_not_connected(task, remote_reason(task->c->remote));
}

static PGconn *
connect_one(const char *conninfo, const char *node_name, const char *password, ResourceOwner owner)
{
	MemberAnswer answer = {0};
	Task		task = {0};

	strlcpy(answer.node_name, node_name, sizeof(answer.node_name));
	task_begin(&task, &answer, conninfo, password, NULL, owner);
	if (task.c != NULL)			/* the lookup, the connection and the proof */
		member_run(&task, 1, NULL, (int) (3 * task.c->remote->timeout_us / 1000), NULL);
	if (task.c == NULL)
		throw_answer(&answer, NULL);
	return task.c->remote->pg;
}

PGconn *
member_connect_to(const char *conninfo, const char *node_name, const char *password)
{
	return connect_one(conninfo, node_name, password, NULL);
}

static PGconn *
connect_to_address(const NodeSqlAddress *address)
{
	if (address->port == 0)
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("member \"%s\" cannot be reached", address->name)));
	return connect_one(member_conninfo_with(address, KEPT_OPTIONS), address->name, address->password,
					   CurrentResourceOwner);
}

/* Just after the member's start, its login may not have been announced yet. */
PGconn *
member_connect_self(void)
{
	int64		deadline_us = node_monotonic_us() + OWN_LOGIN_PATIENCE_US;
	bool		is_listed = true;

	while (is_listed)
	{
		int			n;
		NodeSqlAddress *all = node_sql_addresses(true, &n);

		is_listed = false;
		for (int i = 0; i < n; i++)
		{
			if (strcmp(all[i].name, quorum_node_name) != 0)
				continue;
			if (all[i].port != 0 || node_monotonic_us() > deadline_us)
				return connect_to_address(&all[i]);
			is_listed = true;
		}
		pfree(all);
		node_pause(10L);
	}
	node_require(NEED_MEMBERSHIP);
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this server is not among the members"),
			 errdetail("Its removal is under way."),
			 errhint("Use another member.")));
}

static bool
is_wanted(List *node_names, const char *name)
{
	return node_names == NIL || list_member_cstring(node_names, name);
}

int
tasks_begin(Task *tasks, MemberAnswer *answers, const char *application_name, NodeSqlAddress *members,
			int nmembers, List *node_names, const char *sql, const MemberUpload *upload, ResourceOwner owner)
{
	int			n = 0;

	for (int i = 0; i < nmembers; i++)
	{
		NodeSqlAddress *m = &members[i];

		if (!is_wanted(node_names, m->name))
			continue;
		strlcpy(answers[n].node_name, m->name, sizeof(answers[n].node_name));
		answers[n].node_id = m->id;
		tasks[n].answer = &answers[n];
		tasks[n].upload = upload;
		if (m->port == 0)
			task_not_connected(&tasks[n], "it cannot be reached now");
		else
			task_begin(&tasks[n], &answers[n],
					   psprintf("%s application_name='%s'",
								member_conninfo_with(m, upload ? STARTED_OPTIONS : KEPT_OPTIONS), application_name),
					   m->password, sql, owner);
		n++;
	}
	return n;
}

static MemberAnswer *
query_members(const char *application_name, NodeSqlAddress *members, int nmembers, List *node_names,
			  const char *sql, const MemberUpload *upload, int timeout_ms, Until *until, int *nanswers)
{
	MemberAnswer *answers = palloc0_array(MemberAnswer, Max(nmembers, 1));
	Task	   *tasks = palloc0_array(Task, Max(nmembers, 1));
	int			n = tasks_begin(tasks, answers, application_name, members, nmembers, node_names, sql, upload,
								CurrentResourceOwner);

	if (until)
		until->answers = answers;
	member_run(tasks, n, sql, timeout_ms, until);
	for (int i = 0; i < n; i++)
	{
		if (tasks[i].c != NULL && upload == NULL)
			member_release(tasks[i].c->remote->pg);
		else if (tasks[i].c != NULL && answers[i].rows == NULL && !tasks[i].has_failed)
			connection_close(tasks[i].c);	/* the caller may ask again */
	}
	*nanswers = n;
	return answers;
}

MemberAnswer *
member_query_all(List *node_names, const char *sql, int timeout_ms, int *nanswers)
{
	return member_query_all_as("pg_quorum query", node_names, sql, timeout_ms, nanswers);
}

MemberAnswer *
member_query_all_as(const char *application_name, List *node_names, const char *sql,
					int timeout_ms, int *nanswers)
{
	int			nmembers;
	NodeSqlAddress *members = node_sql_addresses(false, &nmembers);

	return query_members(application_name, members, nmembers, node_names, sql, NULL, timeout_ms, NULL, nanswers);
}

MemberAnswer *
member_start_all(const char *application_name, List *node_names, const char *sql, const MemberUpload *upload,
				 int timeout_ms, MemberGrace *grace, int *nanswers)
{
	int			nmembers;
	NodeSqlAddress *members = node_sql_addresses(false, &nmembers);
	Until		until = {.grace = grace};

	return query_members(application_name, members, nmembers, node_names, sql, upload, timeout_ms, &until, nanswers);
}

MemberAnswer *
member_query_cluster(const char *application_name, List *node_names, const char *sql,
					 int timeout_ms, int *nanswers)
{
	int			nmembers;
	NodeSqlAddress *members = node_sql_addresses(true, &nmembers);

	return query_members(application_name, members, nmembers, node_names, sql, NULL, timeout_ms, NULL, nanswers);
}

MemberAnswer *
member_query_until(const char *sql, int timeout_ms, MemberEnough enough, void *arg, int *nanswers)
{
	int			nmembers;
	NodeSqlAddress *members = node_all_sql_addresses(&nmembers);
	Until		until = {.enough = enough,.arg = arg};

	return query_members("pg_quorum query", members, nmembers, NIL, sql, NULL, timeout_ms, &until, nanswers);
}
