/*-------------------------------------------------------------------------
 *
 * tablesync_dump.c
 *		Running pg_dump and pg_dumpall against the source of a table sync.
 *
 * They are this server's programs, and child processes that we read through a
 * nonblocking pipe.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/wait_event.h"

#include "membership/tablesync_internal.h"
#include "node/remote/remote.h"

#define DUMP_ERROR_FILE		NODE_DIRECTORY "/dump.err"
#define DUMP_PROBE_MS	10000
#define MAX_COMMAND			120000	/* bytes; the kernel's limit of one
									 * argument is 128 KB */

static void
append_argument(StringInfo command, const char *argument)
{
	appendStringInfoString(command, " '");
	for (const char *c = argument; *c; c++)
	{
		if (*c == '\'')
			appendStringInfoString(command, "'\\''");
		else
			appendStringInfoChar(command, *c);
	}
	appendStringInfoChar(command, '\'');
}

static char *
program_path(const char *program)
{
	char	   *path = pstrdup(my_exec_path);
	char	   *slash = strrchr(path, '/');

	if (slash == NULL)
		elog(ERROR, "the server does not know where its binaries are");
	*slash = '\0';
	path = psprintf("%s/%s", path, program);
	if (access(path, X_OK) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not execute \"%s\": %m", path),
				 errdetail("pg_dump and pg_dumpall are needed to copy the schema and roles."),
				 errhint("Install the client programs of this PostgreSQL version beside the server.")));
	return path;
}

void
tablesync_check_programs(void)
{
	(void) program_path("pg_dump");
	(void) program_path("pg_dumpall");
}

static char *
dump_command(const char *conninfo, const char *section, const char *snapshot, List *excluded)
{
	StringInfoData command;
	Size		bare;
	ListCell   *lc;

	initStringInfo(&command);
	append_argument(&command, program_path("pg_dump"));
	append_argument(&command, psprintf("--dbname=%s", conninfo));
	append_argument(&command, psprintf("--section=%s", section));
	if (snapshot)
		append_argument(&command, psprintf("--snapshot=%s", snapshot));
	appendStringInfoString(&command, " --no-password --no-tablespaces --no-subscriptions"
						   " --exclude-schema=quorum --lock-wait-timeout=60000");
	/* settings, owner and privileges of the database come before all else */
	if (excluded == NIL && strcmp(section, "pre-data") == 0)
		appendStringInfoString(&command, " --create");
	bare = command.len;
	foreach(lc, excluded)
	{
		append_argument(&command, psprintf("--exclude-table=%s", (char *) lfirst(lc)));
		if (command.len > MAX_COMMAND)
		{
			/* Too long: dump all relations, and skip their statements later. */
			command.len = bare;
			command.data[bare] = '\0';
			break;
		}
	}
	appendStringInfo(&command, " 2>%s", DUMP_ERROR_FILE);
	return command.data;
}

static char *
first_error_line(void)
{
	char		buf[NODE_DETAIL_LEN * 2];
	int			fd = open(DUMP_ERROR_FILE, O_RDONLY);
	ssize_t		len = fd >= 0 ? read(fd, buf, sizeof(buf) - 1) : 0;

	if (fd >= 0)
		close(fd);
	buf[Max(len, 0)] = '\0';

	while (len > 0 && buf[len - 1] == '\n')
		buf[--len] = '\0';

	return pstrdup(buf);
}

/* pg_dump has no limit for a source that has stopped responding. */
static char *
read_all(FILE *stream, const char *conninfo)
{
	StringInfoData text;
	int			fd = fileno(stream);
	int64		probed_us = node_monotonic_us();

	initStringInfo(&text);
	if (fcntl(fd, F_SETFL, O_NONBLOCK) < 0)
		elog(ERROR, "could not set pipe to nonblocking mode: %m");
	for (;;)
	{
		ssize_t		len;

		enlargeStringInfo(&text, 65536);
		len = read(fd, text.data + text.len, 65536);
		if (len > 0)
		{
			text.		len += len;
			text.		data[text.len] = '\0';

			continue;
		}
		if (len == 0)
			return text.data;

		if (errno != EAGAIN && errno != EINTR)
			ereport(ERROR, (errcode_for_file_access(), errmsg("could not read from pg_dump: %m")));
		(void) WaitLatchOrSocket(MyLatch, WL_LATCH_SET | WL_SOCKET_READABLE | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
								 fd, DUMP_PROBE_MS, PG_WAIT_EXTENSION);
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		if (node_monotonic_us() - probed_us < DUMP_PROBE_MS * INT64CONST(1000))
			continue;
		if (!remote_is_alive(conninfo))
			ereport(ERROR,
					(errcode(ERRCODE_CONNECTION_FAILURE),
					 errmsg("pg_dump could not read the schema of the source member"),
					 errdetail("That server has stopped responding.")));
		probed_us = node_monotonic_us();
	}
}

/* The first line of the output, read past the stream's buffer. 0 if there is none. */
static pg_noinline pid_t
read_pid(FILE *stream)
{
	pid_t		pid = 0;
	char		digit;

	while (read(fileno(stream), &digit, 1) == 1 && digit != '\n')
		pid = pid * 10 + (digit - '0');
	return pid;
}

/* Closing the pipe waits for the program, and cannot be canceled. */
static void
end_pg_dump(int code, Datum pid)
{
	if (DatumGetInt32(pid) > 0)
		(void) kill(DatumGetInt32(pid), SIGKILL);
}

static char *
run_pg_dump(const char *command, const char *conninfo, const char *password)
{
	FILE	   *stream;
	pid_t		pid;
	char	   *volatile text;
	int			status;

	/* Other users can see a process's arguments, but not its environment. */
	if (password != NULL)
		setenv("PGPASSWORD", password, 1);
	stream = OpenPipeStream(psprintf("echo $$; exec %s", command), "r");
	unsetenv("PGPASSWORD");
	if (stream == NULL)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not run pg_dump: %m")));
	pid = read_pid(stream);
	PG_ENSURE_ERROR_CLEANUP(end_pg_dump, Int32GetDatum(pid));
	{
		text = read_all(stream, conninfo);
	}
	PG_END_ENSURE_ERROR_CLEANUP(end_pg_dump, Int32GetDatum(pid));

	status = ClosePipeStream(stream);
	if (status != 0)
	{
		char	   *complaint = first_error_line();

		ereport(ERROR,
				(errcode(strstr(complaint, "onnection") != NULL ? ERRCODE_CONNECTION_FAILURE :
						 ERRCODE_EXTERNAL_ROUTINE_EXCEPTION),
				 errmsg("pg_dump could not read the schema of the source member"),
				 errdetail_internal("%s", complaint[0] ? complaint : wait_result_to_str(status))));
	}
	(void) unlink(DUMP_ERROR_FILE);
	return text;
}

char *
tablesync_dump_section(const char *conninfo, const char *section, const char *snapshot, List *excluded)
{
	char	   *password;
	char	   *shown = member_conninfo_public(conninfo, &password);

	return run_pg_dump(dump_command(shown, section, snapshot, excluded), conninfo, password);
}

char *
tablesync_dump_roles(const TablesyncSource *source)
{
	char	   *password;
	char	   *shown = member_conninfo_public(source->conninfo, &password);
	MemberRows *may = member_query(source->conn, "SELECT has_table_privilege('pg_authid', 'SELECT')");
	StringInfoData command;

	initStringInfo(&command);
	append_argument(&command, program_path("pg_dumpall"));
	append_argument(&command, psprintf("--dbname=%s", shown));
	append_argument(&command, psprintf("--database=%s", quorum_database));
	appendStringInfo(&command, " --roles-only --no-password%s 2>%s",
					 member_value(may, 0, 0)[0] == 't' ? "" : " --no-role-passwords", DUMP_ERROR_FILE);
	return run_pg_dump(command.data, source->conninfo, password);
}
