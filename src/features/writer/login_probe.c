/*-------------------------------------------------------------------------
 *
 * login_probe.c
 *		Could a client log in to this server, and would its session be able to write?
 *
 * A server can fail every login for a reason of its own, such as a missing library
 * or a damaged catalog, while its background workers go on. The errors of clients
 * do not prove that, since a client can ask for a missing library itself. So they
 * only make us log in as the other members do, and our own result counts.
 *
 * Most refusals say nothing against the server: pg_hba.conf expresses what the
 * administrator wants, and any role can use up the connections. The probe passes
 * then, and also if it gets no answer, which is postmaster_probe.c's subject.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <ctype.h>
#include <poll.h>

#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "features/writer/writer_internal.h"
#include "lib/background_job.h"
#include "node/remote/member_conn.h"
#include "node/remote/remote.h"
#include "node/writer/session_errors.h"
#include "pg/read_only_line.h"

/* A login takes a connection slot for a moment, and may be logged. So it is rare without a reason. */
#define ROUTINE_US		USECS_PER_MINUTE
#define SUSPECTED_US	USECS_PER_SEC

static Remote *login = NULL;	/* while it is under way */
static int64 begun_us = 0;		/* the last one */
static bool is_due = false;
static char failure[32] = "";

/* What the configuration files give a client's session. */
static TimestampTz settings_read_for = 0;	/* the time of that reload */
static char *libraries_option = NULL;
static bool is_read_only = false;

/* ---------- settings ---------- */

/* With this option the probe loads a client's libraries, but none that the database's owner has named. */
static char *
make_libraries_option(const char *libraries)
{
	StringInfoData option;

	initStringInfo(&option);
	appendStringInfoString(&option, "-c local_preload_libraries=");
	for (const char *c = libraries; c != NULL && *c != '\0'; c++)
	{
		if (*c == '\\' || isspace((unsigned char) *c))
			appendStringInfoChar(&option, '\\');
		appendStringInfoChar(&option, *c);
	}
	return MemoryContextStrdup(TopMemoryContext, option.data);
}

/* Our own processes and connections have the built-in values, so we have to look into the files. */
void
login_probe_read_settings(void)
{
	const char *read_only;
	char	   *option;

	if (settings_read_for == PgReloadTime)
		return;
	jobworker_start_xact();
	read_only = configured_value("default_transaction_read_only", true);
	if (read_only == NULL || !parse_bool(read_only, &is_read_only))
		is_read_only = false;
	option = make_libraries_option(configured_value("local_preload_libraries", true));
	if (libraries_option != NULL)
	{
		pfree(libraries_option);
		is_due = true;
	}
	libraries_option = option;
	jobworker_commit_xact();
	settings_read_for = PgReloadTime;
}

bool
login_probe_finds_read_only(void)
{
	return is_read_only;
}

/* ---------- logging in ---------- */

/* If another member fails, we must know whether we are any better before we replace it. */
static bool
is_suspected(const NodeStatus *status)
{
	for (int i = 0; i < status->nmembers; i++)
	{
		if (status->members[i].reachable && status->members[i].report.writer_obstacle == OBSTACLE_LOGINS)
			return true;
	}
	return is_due || failure[0] != '\0' || session_errors_login_failed_since(begun_us);
}

static void
begin_login(const NodeSqlAddress *address)
{
	MemoryContext caller = CurrentMemoryContext;

	/* The name of the user may come from the catalog. */
	jobworker_start_xact();
	login = remote_start(member_conninfo_with(address, libraries_option != NULL ? libraries_option : ""));
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
}

/* Takes the steps for which the socket is ready. */
static void
advance_login(void)
{
	while (login->state == REMOTE_CONNECTING)
	{
		struct pollfd socket = {login->socket, (login->events & WL_SOCKET_READABLE) != 0 ? POLLIN : POLLOUT, 0};
		const bool	is_ready = poll(&socket, 1, 0) > 0;

		if (!is_ready && node_monotonic_us() < login->deadline_us)
			return;
		remote_advance(login, is_ready);
	}
	failure[0] = '\0';

	/* Only the SQLSTATE is kept, since every role may read quorum.health. */
	if (session_errors_login_is_broken(login->refusal))
		snprintf(failure, sizeof(failure), "SQLSTATE %s", unpack_sql_state(login->refusal));
	remote_close(login);
	login = NULL;
}

void
login_probe_run(void)
{
	const int64 now_us = node_monotonic_us();

	if (begun_us == 0)
		begun_us = now_us;
	if (login == NULL && now_us - begun_us >= SUSPECTED_US)
	{
		const NodeStatus *status = node_status();
		const NodeMemberStatus *self = status_find_member(status, node_id());

		if (self == NULL || self->sql.port == 0 || (now_us - begun_us < ROUTINE_US && !is_suspected(status)))
			return;
		begun_us = now_us;
		is_due = false;
		begin_login(&self->sql);
	}
	if (login != NULL)
		advance_login();
}

const char *
login_probe_failure(void)
{
	return failure[0] != '\0' ? failure : NULL;
}
