/*-------------------------------------------------------------------------
 *
 * tablesync_dump.c
 *		Running pg_dump and pg_dumpall against the source of a table sync.
 *
 * A joining server gets its schema and roles from PostgreSQL's own programs, those of this server's
 * installation. pg_dump runs once, under the snapshot from which the rows are copied, and writes an
 * archive. pg_restore turns that into two scripts, for before and after the rows.
 *
 * The programs are child processes of the apply worker. We read their output through a nonblocking
 * pipe, so that a shutdown or a source that hangs cannot leave the worker waiting forever.
 *
 * pg_dump keeps no table locks on the source (tablesync_serve.c), so objects can change while it
 * runs. We check afterwards that none was renamed or dropped, and otherwise fail the attempt.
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

#include "lib/disk_reserve.h"
#include "lib/sleep.h"
#include "copy/tablesync_internal.h"
#include "node/remote/remote.h"

#define DUMP_FILE			NODE_DIRECTORY "/dump"
#define DUMP_ERROR_FILE		NODE_DIRECTORY "/dump.err"
#define DUMP_PROBE_MS	10000

/* Appends one argument, quoted for the shell. */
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

	get_parent_directory(path);
	path = psprintf("%s/%s", path, program);
	if (access(path, X_OK) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not execute \"%s\": %m", path),
				 errdetail("pg_dump, pg_restore and pg_dumpall are needed to copy the schema and roles."),
				 errhint("Install the client programs of this PostgreSQL version beside the server.")));
	return path;
}

void
tablesync_check_programs(void)
{
	(void) program_path("pg_dump");
	(void) program_path("pg_restore");
	(void) program_path("pg_dumpall");
}

static char *
first_error_line(void)
{
	char		buf[NODE_DETAIL_LEN * 2];
	int			fd = open(DUMP_ERROR_FILE, O_RDONLY);
	ssize_t		len = fd >= 0 ? read(fd, buf, sizeof(buf) - 1) : 0;

	if (fd >= 0)
		close(fd);
	(void) unlink(DUMP_ERROR_FILE);
	buf[Max(len, 0)] = '\0';

	return pchomp(buf);
}

/*
 * Returns all that the program prints. pg_dump has no time limit for a source that has stopped
 * responding, so we probe the source ourselves while there is no output.
 */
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
		(void) node_sleep_on_socket(fd, WL_SOCKET_READABLE, DUMP_PROBE_MS, PG_WAIT_EXTENSION);
		CHECK_FOR_INTERRUPTS();

		/* Silence alone proves nothing: pg_dump writes to a file, and a large schema takes long. */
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

/*
 * Reads the process id that run_pg_dump() has the shell print first; 0 if there is none. This uses
 * read(), as read_all() does, which would miss what stdio had buffered.
 */
static pg_noinline pid_t
read_pid(FILE *stream)
{
	pid_t		pid = 0;
	char		digit;

	while (read(fileno(stream), &digit, 1) == 1 && digit != '\n')
		pid = pid * 10 + (digit - '0');
	return pid;
}

/*
 * After an error, PostgreSQL closes the pipe. That waits for the program to exit and cannot be
 * canceled, so kill the program first.
 */
static void
end_pg_dump(int code, Datum pid)
{
	if (DatumGetInt32(pid) > 0)
		(void) kill(DatumGetInt32(pid), SIGKILL);
}

/*
 * The SQLSTATE for a program that has failed. Its exit status tells no cause, and its complaint is
 * translated and can quote any name. So we look for the causes that pass by themselves. Without
 * one, a repetition stops the sync (23_failures.sql). None of these codes leads to a rebuild, which
 * would need the same program.
 */
static int
failure_code(const TablesyncSource *source)
{
	if (disk_free_bytes() < DISK_NEARLY_FULL_BYTES)
		return ERRCODE_DISK_FULL;
	if (member_query(source->conn, "SELECT FROM pg_locks JOIN pg_class c ON c.oid = relation "
					 "WHERE mode = 'AccessExclusiveLock' AND relpersistence <> 't'")->n > 0)
		return ERRCODE_QUERY_CANCELED;	/* as after --lock-wait-timeout */

	/* This raises the error of a source that takes no new connection, or has dropped an object. */
	tablesync_check_not_changed(source);
	return ERRCODE_SYSTEM_ERROR;
}

static char *
run_pg_dump(const char *command, const TablesyncSource *source, const char *password)
{
	FILE	   *stream;
	pid_t		pid;
	char	   *volatile text;
	int			status;

	/* Other users can see a process's arguments, but not its environment. */
	if (password != NULL)
		setenv("PGPASSWORD", password, 1);

	/* popen() does not return a process id. The shell prints its own, which exec passes on. */
	stream = OpenPipeStream(psprintf("echo $$; exec %s 2>" DUMP_ERROR_FILE, command), "r");
	unsetenv("PGPASSWORD");
	if (stream == NULL)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not run pg_dump: %m")));
	pid = read_pid(stream);
	PG_ENSURE_ERROR_CLEANUP(end_pg_dump, Int32GetDatum(pid));
	{
		text = read_all(stream, source->conninfo);
	}
	PG_END_ENSURE_ERROR_CLEANUP(end_pg_dump, Int32GetDatum(pid));

	status = ClosePipeStream(stream);
	if (status != 0)
	{
		char	   *complaint = first_error_line();
		const int	sqlstate = failure_code(source);

		ereport(ERROR,
				(errcode(sqlstate),
				 errmsg("pg_dump could not read the schema"),
				 errdetail_internal("%s", complaint[0] ? complaint : wait_result_to_str(status))));
	}
	(void) unlink(DUMP_ERROR_FILE);
	return text;
}

/*
 * Returns the connection string with one more option. That setting makes the source show pg_dump
 * the objects which were added to extensions as ordinary ones (tablesync_extensions.c).
 */
static char *
with_added_members(const char *conninfo, const TablesyncSource *source)
{
	StringInfoData text;

	initStringInfo(&text);
	conninfo_append(&text, "options", psprintf("%s -c " TABLESYNC_ADDED_MEMBERS "=%s",
											   PQoptions(source->conn), source->added_members));
	return psprintf("%s%s", conninfo, text.data);
}

static void
write_archive(const TablesyncSource *source)
{
	char	   *password;
	char	   *shown = member_conninfo_public(source->conninfo, &password);
	StringInfoData command;

	if (source->added_members != NULL)
		shown = with_added_members(shown, source);
	initStringInfo(&command);
	append_argument(&command, program_path("pg_dump"));
	append_argument(&command, psprintf("--dbname=%s application_name='" TABLESYNC_DUMP_NAME "'", shown));
	append_argument(&command, psprintf("--snapshot=%s", source->snapshot));

	/*
	 * Without --schema-only, pg_dump 18 would lock all sequences in one query. Without
	 * --quote-all-identifiers, a source of an older major would not quote the names that are
	 * keywords only here.
	 */
	appendStringInfoString(&command, " --schema-only --no-password --no-subscriptions --exclude-schema=quorum"
						   " --quote-all-identifiers"
						   " --lock-wait-timeout=60000 --format=custom --compress=0 --no-sync --file=" DUMP_FILE);

	/* A role's name can be invalid in the encoding of a further database, and pg_dump would replace its bytes. */
	if (source->further != NULL)
		appendStringInfoString(&command, " --encoding=SQL_ASCII");
	(void) run_pg_dump(command.data, source, password);
}

static char *
read_archive(const TablesyncSource *source, const char *options)
{
	StringInfoData command;

	initStringInfo(&command);
	append_argument(&command, program_path("pg_restore"));
	appendStringInfo(&command, " %s --file=- " DUMP_FILE, options);
	return run_pg_dump(command.data, source, NULL);
}

/*
 * Looks for an object that pg_dump would print in its present state, although it has changed since the snapshot.
 * Returns the object's name, or NULL. It can be a function, an enum type, a table with a changed default, constraint,
 * trigger or policy, or a renamed or dropped role that this database uses. Ends the connection's transaction,
 * which has the snapshot.
 */
static const char *
redefined_object(PGconn *conn)
{
	static const char versions[] =
		"SELECT concat_ws(' ', class, id, creator, name) FROM ("
		"SELECT tableoid, oid, xmin, xmax, pronamespace, proname FROM pg_proc "
		"UNION ALL SELECT e.tableoid, e.oid, e.xmin, e.xmax, typnamespace, typname FROM pg_enum e JOIN pg_type t ON t.oid = enumtypid "
		"UNION ALL SELECT p.tableoid, p.oid, p.xmin, p.xmax, relnamespace, relname FROM ("
		"SELECT tableoid, oid, xmin, xmax, adrelid FROM pg_attrdef UNION ALL SELECT tableoid, oid, xmin, xmax, conrelid FROM pg_constraint "
		"UNION ALL SELECT tableoid, oid, xmin, xmax, tgrelid FROM pg_trigger UNION ALL SELECT tableoid, oid, xmin, xmax, polrelid FROM pg_policy"
		") p JOIN pg_class c ON c.oid = adrelid"
		") d(class, id, creator, deleter, schema, name) JOIN pg_namespace n ON n.oid = schema WHERE nspname !~ '^pg_'";
	MemberRows *rows = member_query(conn,
									"SELECT rolname FROM pg_roles WHERE rolname <> pg_get_userbyid(oid) AND oid IN ("
									"SELECT unnest(refobjid || ARRAY(SELECT setrole FROM pg_db_role_setting WHERE setdatabase = d.oid)) "
									"FROM pg_database d LEFT JOIN pg_shdepend ON dbid = d.oid OR (classid, objid) = (d.tableoid, d.oid) "
									"WHERE datname = current_database())");

	if (rows->n > 0)
		return member_value(rows, 0, 0);

	/* The transaction that has set xmax may not have committed. So we look whether that version of the row still exists. */
	rows = member_query(conn, psprintf("SELECT quote_literal(ARRAY(%s AND deleter <> 0))", versions));
	rows = member_query(conn, psprintf("COMMIT; SELECT substring(version, '^[0-9]+ [0-9]+ [0-9]+ (.*)') "
									   "FROM (SELECT unnest(%s::text[]) EXCEPT %s) gone(version) LIMIT 1", member_value(rows, 0, 0), versions));
	return rows->n > 0 ? member_value(rows, 0, 0) : NULL;
}

/*
 * pg_get_indexdef() and related functions read the present catalog, not that of pg_dump's snapshot.
 * If an object has been renamed or dropped since the snapshot, the dump may mix both states.
 *
 * So find the catalog rows that the snapshot shows and a later transaction has replaced (xmax is
 * set), and check that each object still has its name. This needs a new connection, whose caches
 * cannot have the old names.
 *
 * A further database is dumped long after the snapshot, so other changes that those functions would show
 * are likely too. A rebuild must not find out about them only after it has dropped its tables.
 */
void
tablesync_check_not_changed(const TablesyncSource *source)
{
	PGconn	   *conn = member_connect_to(source->conninfo, source->sql.name, NULL);
	MemberRows *changed;
	const char *redefined;

	tablesync_import_snapshot(conn, source->snapshot);

	/*
	 * The subquery has the names as of the snapshot, and pg_identify_object_as_address() gives the
	 * present ones. Built-in objects, temporary schemas and TOAST tables are not dumped, and so do
	 * not count.
	 */
	changed = member_query(conn,
						   "SELECT o.name FROM ("
						   "SELECT xmax, tableoid, oid, 0, relnamespace, relname FROM pg_class "
						   "UNION ALL SELECT a.xmax, c.tableoid, c.oid, attnum, relnamespace, attname "
						   "FROM pg_attribute a JOIN pg_class c ON c.oid = attrelid WHERE attnum > 0 AND NOT attisdropped "
						   "UNION ALL SELECT t.xmax, t.tableoid, t.oid, 0, relnamespace, tgname "
						   "FROM pg_trigger t JOIN pg_class c ON c.oid = tgrelid "
						   "UNION ALL SELECT xmax, tableoid, oid, 0, oid, nspname FROM pg_namespace "
						   "UNION ALL SELECT xmax, tableoid, oid, 0, typnamespace, typname FROM pg_type WHERE typelem = 0 "
						   "UNION ALL SELECT xmax, tableoid, oid, 0, pronamespace, proname FROM pg_proc "
						   "UNION ALL SELECT xmax, tableoid, oid, 0, collnamespace, collname FROM pg_collation "
						   "UNION ALL SELECT xmax, tableoid, oid, 0, opcnamespace, opcname FROM pg_opclass "
						   "UNION ALL SELECT xmax, tableoid, oid, 0, stxnamespace, stxname FROM pg_statistic_ext"
						   ") o(deleter, class, id, sub, schema, name) JOIN pg_namespace n ON n.oid = o.schema, "
						   "pg_identify_object_as_address(class, id, sub) present "
						   "WHERE deleter <> 0 AND id >= 16384 AND nspname !~ '^pg_' "
						   "AND (present.object_names @> ARRAY[nspname, o.name]::text[] OR "
						   "present.object_names = ARRAY[format('%I.%I', nspname, o.name)]) IS NOT TRUE LIMIT 1");
	redefined = source->further != NULL ? redefined_object(conn) : NULL;
	member_disconnect(conn);
	if (changed->n > 0)
		tablesync_conflict("\"%s\" was renamed or dropped at the source after the table sync began",
						   member_value(changed, 0, 0));
	if (redefined != NULL)
		tablesync_conflict("\"%s\" was changed at the source after the table sync began",
						   redefined);
}

void
tablesync_dump(const TablesyncSource *source, char **before, char **after)
{
	if (source->conn == NULL)
	{
		*before = saved_copy_get_text("schema before the rows");
		*after = saved_copy_get_text("schema after the rows");
		return;
	}
	PG_TRY();
	{
		write_archive(source);
		tablesync_check_not_changed(source);

		/* --create makes pg_restore print the settings and privileges of the database, too. */
		*before = read_archive(source, "--section=pre-data --create");
		*after = read_archive(source, "--section=post-data");
	}
	PG_FINALLY();
	{
		(void) unlink(DUMP_FILE);
	}
	PG_END_TRY();
	saved_copy_put_text("schema before the rows", *before);
	saved_copy_put_text("schema after the rows", *after);
}

/*
 * Returns a script that creates the source's roles. pg_dumpall leaves out the memberships among
 * predefined roles, so we append those.
 */
static char *
dump_roles(const TablesyncSource *source)
{
	char	   *password;
	char	   *shown = member_conninfo_public(source->conninfo, &password);
	MemberRows *may = member_query(source->conn, "SELECT has_table_privilege('pg_authid', 'SELECT')");
	MemberRows *grants = member_query(source->conn,
									  "SELECT string_agg(format('GRANT %s TO %s%s;', roleid::regrole, member::regrole, "
									  "CASE WHEN admin_option THEN ' WITH ADMIN OPTION' END), '') "
									  "FROM pg_auth_members WHERE roleid::regrole::text ~ '^pg_' AND member::regrole::text ~ '^pg_'");
	StringInfoData command;

	initStringInfo(&command);
	append_argument(&command, program_path("pg_dumpall"));
	append_argument(&command, psprintf("--dbname=%s", shown));
	append_argument(&command, psprintf("--database=%s", quorum_database));
	appendStringInfo(&command, " --roles-only --no-password%s",
					 member_value(may, 0, 0)[0] == 't' ? "" : " --no-role-passwords");
	return psprintf("%s%s", run_pg_dump(command.data, source, password),
					member_value(grants, 0, 0) ? member_value(grants, 0, 0) : "");
}

/*
 * pg_dumpall cannot use a snapshot. A join finds out at its end if the roles have changed since,
 * and begins again. A rebuild must know before it drops anything, and so must a join before it
 * copies further databases. Every change leaves a catalog row
 * of another transaction, or one row fewer.
 */
static void
check_roles_not_changed(const TablesyncSource *source)
{
	static const char query[] =
		"SELECT md5(string_agg(xmin::text, ' ' ORDER BY xmin::text)) FROM (SELECT xmin FROM pg_authid "
		"UNION ALL SELECT xmin FROM pg_auth_members UNION ALL SELECT xmin FROM pg_db_role_setting "
		"UNION ALL SELECT xmin FROM pg_parameter_acl UNION ALL SELECT xmin FROM pg_shdescription) r(xmin)";
	PGconn	   *conn = member_connect_to(source->conninfo, source->sql.name, NULL);
	const char *now = member_value(member_query(conn, query), 0, 0);

	member_disconnect(conn);
	if (strcmp(now, member_value(member_query(source->conn, query), 0, 0)) != 0)
		tablesync_conflict("roles were changed at the source after the table sync began");
}

char *
tablesync_dump_roles(const TablesyncSource *source)
{
	char	   *script;

	if (source->conn == NULL)
		return saved_copy_get_text("roles");
	script = dump_roles(source);
	if (tablesync_rebuilds(source) || source->has_all)
		check_roles_not_changed(source);
	saved_copy_put_text("roles", script);
	return script;
}
