/*-------------------------------------------------------------------------
 *
 * tablesync_further.c
 *		The further databases in a table sync, each of which a worker copies.
 *
 * With quorum.databases = all, one sync copies every database, as of one log index. The apply worker
 * of the home database takes the snapshot, and visits the other databases in turn. A worker there
 * imports the same snapshot on the source (pg/foreign_snapshot.h), and runs the code that the home
 * database runs: it loads, or it saves a copy for a rebuild, in a file of its own.
 *
 * What belongs to the whole server is left to the home database: the roles, the marker file and the
 * applied index. Home is closed before any further database changes, and its last transaction comes
 * after all of theirs. Until then nothing that they have counts, and an attempt that follows a crash
 * or an error loads each of them again.
 *
 * The source has sessions in only one further database at a time, so it can drop, rename and copy the
 * others. A database that is dropped or renamed before it has been copied makes the sync begin again.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/ipc.h"
#include "utils/builtins.h"

#include "compat.h"
#include "lib/wait_point.h"
#include "copy/tablesync_internal.h"
#include "node/databases/apply_turn.h"
#include "node/databases/databases.h"
#include "rows/store/apply.h"

/* The task of the worker in a further database. It has no pointers that the worker may follow. */
typedef struct FurtherTask
{
	TablesyncDatabase database;
	NodeSqlAddress sql;
	uint32		source_id;
	char		snapshot[sizeof(tablesync_shared->snapshot)];	/* empty: load the saved copy */
	uint64		index;
	uint64		saved_copy;		/* saved_copy_number() */
	TablesyncMissed missed;
	bool		trusts_source;
	bool		may_lose_rows;
} FurtherTask;

/* ---------- in a further database ---------- */

static void
at_exit(int code, Datum arg)
{
	tablesync_copy_abandon();
}

/* The snapshot of a transaction is fixed by its first query, so one connection exports it for another. */
static void
open_source(TablesyncSource *source, const FurtherTask *task)
{
	PGconn	   *exporter;
	MemberRows *exported;

	tablesync_begin();
	tablesync_source_open_in(source, &task->sql, NameStr(task->database.name));
	tablesync_end();
	exporter = member_connect_to(source->conninfo, source->sql.name, NULL);
	exported = member_query(exporter, psprintf("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT quorum._share_snapshot(%s, %u)",
											   quote_literal_cstr(task->snapshot), task->database.oid));
	tablesync_import_snapshot(source->conn, member_value(exported, 0, 0));
	source->snapshot = member_value(member_query(source->conn, "SELECT pg_export_snapshot()"), 0, 0);
	member_disconnect(exporter);

	/* A new database gets the extension outside the log, a moment after its creation. */
	if (member_query(source->conn, "SELECT FROM pg_extension WHERE extname = 'pg_quorum'")->n == 0)
		tablesync_conflict("the source was still creating the database when the table sync began");
	source->point.index = task->index;
	source->point.conf = pstrdup("");
	source->missed = task->missed;
	source->trusts_source = task->trusts_source;
	source->may_lose_rows = task->may_lose_rows;
}

static void
begin_task(const char *argument, FurtherTask *task, TablesyncSource *source)
{
	Assert(strlen(argument) == 2 * sizeof(*task));
	(void) hex_decode(argument, strlen(argument), (char *) task);
	before_shmem_exit(at_exit, (Datum) 0);
	replication_begin_applying();
	tablesync_enter_context();
	tablesync_lift_limits(true);
	apply_turn_stand_in();
	tablesync_begin();
	database_create_extension();
	tablesync_end();
	saved_copy_choose(task->saved_copy, task->database.oid);
	if (task->snapshot[0] != '\0')
		open_source(source, task);
	else
		tablesync_open_saved(source);
	source->further = &task->database;

	/* The snapshot may be hours old. After some changes, the next queries would fail with errors that look permanent. */
	if (source->conn != NULL)
		tablesync_check_not_changed(source);
}

/* A DatabaseVisitor. Returns what a rebuild would lose here, or NULL. */
static char *
save_here(const char *argument)
{
	FurtherTask task;
	TablesyncSource source;

	begin_task(argument, &task, &source);
	if (!task.trusts_source)
		tablesync_require_sound(source.conn, task.source_id, source.sql.name);
	tablesync_describe_for_saving(&source);
	rebuild_save(&source);
	tablesync_source_leave(&source);
	WAIT_POINT_FOR("database-saved", "%s", NameStr(task.database.name));
	return source.losses;
}

/* A DatabaseVisitor. Returns a difference that the load has not removed, or NULL. */
static char *
load_here(const char *argument)
{
	FurtherTask task;
	TablesyncSource source;

	begin_task(argument, &task, &source);
	tablesync_load_further(&source);
	WAIT_POINT_FOR("database-loaded", "%s", NameStr(task.database.name));
	return source.difference;
}

/* ---------- in the home database ---------- */

/* Has the source dropped or renamed that database? We ask on a new connection, since the sync's snapshot shows the old names. */
static bool
has_gone(const TablesyncSource *source, const TablesyncDatabase *database)
{
	PGconn	   *conn = member_connect_to(source->conninfo, source->sql.name, NULL);
	const char *is_locked = psprintf("SELECT pg_sleep(0.05) FROM pg_locks WHERE objid = %u AND "
									 "classid = 'pg_database'::regclass AND "
									 "mode = 'AccessExclusiveLock' LIMIT 1", database->oid);
	MemberRows *rows;

	/* The statement ends our sessions before it commits, so we give it up to five seconds. */
	for (int i = 0; i < 100 && member_query(conn, is_locked)->n > 0; i++)
		;
	rows = member_query(conn, psprintf("SELECT datname FROM pg_database WHERE oid = %u AND "
									   "datconnlimit <> -2", database->oid));
	member_disconnect(conn);
	return rows->n == 0 || strcmp(member_value(rows, 0, 0), NameStr(database->name)) != 0;
}

/* In a PG_CATCH block. quorum.status shows no context, so the message itself must name the database. */
[[noreturn]] static void
report_failure(const TablesyncSource *source, const TablesyncDatabase *database)
{
	ErrorData  *edata;

	MemoryContextSwitchTo(tablesync_context);
	edata = CopyErrorData();
	FlushErrorState();
	if (source->conn != NULL && has_gone(source, database))
		tablesync_conflict("database \"%s\" was dropped or renamed at the source after the table "
						   "sync began", NameStr(database->name));

	/* The source ends our sessions in a database that it copies as a template. That is no reason to give up. */
	if (edata->sqlerrcode == ERRCODE_ADMIN_SHUTDOWN)
		edata->sqlerrcode = ERRCODE_CONNECTION_FAILURE;
	edata->message = psprintf("in database \"%s\": %s", NameStr(database->name), edata->message);
	ReThrowError(edata);
}

/* Runs the visitor in local database `place`, for that database of the source. Outside a transaction. */
static char *
run_task(const TablesyncSource *source, const TablesyncDatabase *database, Oid place, DatabaseVisitor visitor)
{
	FurtherTask task;
	char	   *argument = palloc0(2 * sizeof(task) + 1);
	char	   *volatile result = NULL;

	memset(&task, 0, sizeof(task));
	task.database = *database;
	task.database.fingerprint = task.database.options = NULL;
	task.sql = source->sql;
	task.index = source->point.index;
	task.saved_copy = saved_copy_number();
	task.missed = source->missed;
	task.trusts_source = source->trusts_source;
	task.may_lose_rows = source->may_lose_rows;
	if (source->conn != NULL)
	{
		strlcpy(task.snapshot, source->snapshot, sizeof(task.snapshot));
		task.source_id = atooid(member_value(member_query(source->conn, "SELECT node_id FROM quorum._status()"), 0, 0));
	}
	(void) hex_encode((const char *) &task, sizeof(task), argument);
	tablesync_show_database(NameStr(database->name));
	WAIT_POINT_FOR("database-next", "%s", NameStr(database->name));
	PG_TRY();
	{
		result = database_visit(place, visitor, argument);
	}
	PG_CATCH();
	{
		apply_turn_stand_in();
		report_failure(source, database);
	}
	PG_END_TRY();
	apply_turn_stand_in();
	tablesync_show_database(quorum_database);
	return result;
}

/* For a rebuild: rehearses and saves each further database, and changes none. Adds to the source's `losses`. */
void
tablesync_save_databases(TablesyncSource *source)
{
	StringInfoData losses;
	List	   *kept;

	initStringInfo(&losses);
	tablesync_drop_rehearsal_database();
	tablesync_begin();
	tablesync_check_home_oid(source);
	kept = tablesync_kept_databases(source, &losses);
	tablesync_end();
	saved_copy_begin_further();
	foreach_ptr(const TablesyncDatabase, database, source->databases)
	{
		const Oid	place = list_member_oid(kept, database->oid) ? database->oid : tablesync_rehearsal_database(source, database);
		const char *lost = run_task(source, database, place, save_here);

		if (lost != NULL)
			appendStringInfo(&losses, "%s%s in database \"%s\"", losses.len > 0 ? ", " : "", lost, NameStr(database->name));
	}
	tablesync_drop_rehearsal_database();
	source->losses = losses.len > 0 ? losses.data : NULL;
}

/* From the source or from the saved copy, once the roles exist. */
void
tablesync_load_databases(TablesyncSource *source)
{
	tablesync_guard_close_further(true);
	tablesync_match_databases(source);
	foreach_ptr(const TablesyncDatabase, database, source->databases)
	{
		const char *difference = run_task(source, database, database->oid, load_here);

		if (difference != NULL && source->difference == NULL)
			source->difference = psprintf("%s in database \"%s\"", difference, NameStr(database->name));
	}
}

/* Before a server joins: raises the errors that each attempt would end with. In a transaction. */
void
tablesync_check_databases(const TablesyncSource *source)
{
	tablesync_check_home_oid(source);
	tablesync_require_empty_databases();
	foreach_ptr(TablesyncDatabase, database, source->databases)
	{
		const char *name = NameStr(database->name);

		/* The database may just have been dropped, so only pg_hba.conf counts here. */
		const char *refusal = member_refusal(&source->sql, name);

		if (refusal != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_CONNECTION_FAILURE),
					 errmsg("could not connect to database \"%s\" of member \"%s\": %s", name, source->sql.name, refusal),
					 errdetail("The cluster replicates all databases, so members connect to each of them."),
					 errhint(MEMBER_HBA_ADVICE)));
	}
}
