/*-------------------------------------------------------------------------
 *
 * forward.c
 *		Running a statement in quorum.database for a session of another database.
 *
 * It goes over a connection to this same server, which first takes the sender's
 * roles and settings. That connection has logged in as a superuser, and could
 * become one again. So the caller forwards only statements that run no code of
 * users, and we send them in a way that admits no second statement.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/formatting.h"
#include "utils/guc.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "node/remote/member_conn.h"
#include "node/writer/writer.h"

/* Besides those that go into the log with a statement. */
static const char *const forwarded_settings[] = {
	"client_min_messages", "lock_timeout", "password_encryption", "scram_iterations",
	"quorum.applied_timeout", "quorum.commit_timeout", "quorum.ddl_lock_timeout", "quorum.replicate_ddl", "quorum.write_consistency"
};

static void
pass_notice(void *arg, const PGresult *notice)
{
	const char *severity = PQresultErrorField(notice, PG_DIAG_SEVERITY_NONLOCALIZED);
	const char *state = PQresultErrorField(notice, PG_DIAG_SQLSTATE);
	const char *detail = PQresultErrorField(notice, PG_DIAG_MESSAGE_DETAIL);
	const char *hint = PQresultErrorField(notice, PG_DIAG_MESSAGE_HINT);

	if (severity != NULL && state != NULL)
		ereport(strcmp(severity, "WARNING") == 0 ? WARNING : NOTICE,
				(errcode(MAKE_SQLSTATE(state[0], state[1], state[2], state[3], state[4])),
				 errmsg_internal("%s", PQresultErrorField(notice, PG_DIAG_MESSAGE_PRIMARY)),
				 detail ? errdetail_internal("%s", detail) : 0,
				 hint ? errhint("%s", hint) : 0));
}

static void
append_setting(StringInfo sql, const char *name)
{
	const char *value = GetConfigOption(name, true, false);

	if (value != NULL)
		appendStringInfo(sql, "SELECT set_config('%s', %s, false);", name, quote_literal_cstr(value));
}

static void
become_sender(PGconn *conn)
{
	StringInfoData sql;

	initStringInfo(&sql);
	foreach_ptr(char, setting, ddl_sent_settings())
		append_setting(&sql, setting);
	for (int i = 0; i < lengthof(forwarded_settings); i++)
		append_setting(&sql, forwarded_settings[i]);
	appendStringInfo(&sql, "SELECT set_config('session_authorization', pg_get_userbyid(%u), false);"
					 "SELECT set_config('role', pg_get_userbyid(%u), false)", GetSessionUserId(), GetUserId());
	(void) member_query(conn, sql.data);
}

/* Shared catalogs have no encoding. A name or password is the bytes that it has in this database, so nothing is converted. */
static void
keep_bytes(PGconn *conn, const char *statement)
{
	const char *name = PQparameterStatus(conn, "server_encoding");
	const char *lower = asc_tolower(statement, strlen(statement));
	bool		has_escape = strstr(lower, "u&\"") != NULL || strstr(lower, "u&'") != NULL || strstr(lower, "\\u") != NULL;

	if (strcmp(name, GetDatabaseEncodingName()) == 0)
		return;
	if (has_escape || !pg_verify_mbstr(pg_char_to_encoding(name), statement, (int) strlen(statement), true))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the statement has characters that cannot be passed to database \"%s\"", quorum_database),
				 errdetail("That has encoding %s, and this one %s.", name, GetDatabaseEncodingName()),
				 errhint("Run it in database \"%s\".", quorum_database)));
	(void) member_query(conn, psprintf("SET client_encoding = '%s'", name));
}

static void
check_result(PGconn *conn, PGresult *result)
{
	if (PQresultStatus(result) != PGRES_COMMAND_OK)
		member_remote_error(conn, result, NULL);
	PQclear(result);
}

/*
 * From here on, a cancel could not say that the statement had no effect. An unknown outcome ends
 * the session, as that of its own COMMIT would (rows/commit.c).
 */
static void
commit_forwarded(PGconn *conn)
{
	PGresult   *result;
	const char *state;

	CHECK_FOR_INTERRUPTS();
	HOLD_CANCEL_INTERRUPTS();
	result = member_exec(conn, "COMMIT");
	QueryCancelPending = false;
	RESUME_CANCEL_INTERRUPTS();
	state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	if (PQresultStatus(result) != PGRES_COMMAND_OK &&
		(state == NULL || strcmp(state, "40003") == 0))
		ereport(FATAL,
				(errcode(ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN),
				 errmsg("the statement was passed to database \"%s\", and its outcome is unknown", quorum_database),
				 errhint("See whether it has taken effect before you repeat it.")));
	check_result(conn, result);
}

/* After an error, the end of our transaction closes the connection, and so rolls back. */
void
ddl_forward(const char *statement)
{
	PGconn	   *conn;

	node_require(NEED_WRITE);
	writer_require();
	conn = member_connect_self();
	keep_bytes(conn, statement);
	become_sender(conn);
	(void) member_query(conn, "BEGIN");
	PQsetNoticeReceiver(conn, pass_notice, NULL);
	check_result(conn, PQsendQueryParams(conn, statement, 0, NULL, NULL, NULL, NULL, 0) ? member_result(conn) : NULL);
	commit_forwarded(conn);
	member_disconnect(conn);
}
