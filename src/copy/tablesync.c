/*-------------------------------------------------------------------------
 *
 * tablesync.c
 *		Table sync: copying all replicated tables from another member at one
 *		log index.
 *
 * This runs in the apply worker. A joining server loads the schema, then the
 * rows, several tables in parallel, and then indexes, constraints and
 * triggers. That takes many transactions. Until the last one commits, the
 * applied index is 0 and the marker file (node/tablesync_state.c) exists,
 * so the loaded data is invalid; after a crash or error we start over with a
 * new snapshot, once what the attempt created is gone (tablesync_undo.c).
 *
 * The last transaction sets the replication origin to the sync's index, like
 * any entry's commit. The Raft worker then continues the log from there and
 * removes the marker.
 *
 * For a member that has tables already, see tablesync_catchup.c. One whose
 * schema has to be replaced loads like a joining server: tablesync_rebuild.c.
 *
 * Further databases are loaded by this code too, each in a worker of its own,
 * between the schema and the rows of the home database: tablesync_further.c.
 *
 * We retry until the sync succeeds, is no longer needed, or has to stop (23_failures.sql), each
 * time with the next suitable source. quorum.status shows the last failure.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_default_acl.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "replication/origin.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

#include "apply_entry/apply_entry.h"
#include "apply_entry/repair_ahead.h"
#include "ddl/object_origin.h"
#include "lib/background_job.h"
#include "lib/unreadable.h"
#include "node/databases/apply_turn.h"
#include "node/databases/databases.h"
#include "node/version.h"
#include "ddl/ddl.h"
#include "copy/tablesync.h"
#include "copy/tablesync_internal.h"
#include "rows/loading/tablesync_stale.h"
#include "lib/backend_util.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "rows/keys.h"

#define SOURCE_WAIT_MS		100
#define OBJECTION_WAIT_MS	1000
#define COPY_REST_FACTOR	3	/* times as long as a failed copy took */
#define RETRY_FIRST_MS		200
#define RETRY_LAST_MS		10000
#define PATIENCE_FAILURES	8	/* some 25 s */
#define NEW_COPY_FAILURES	8	/* for lack of resources; even, like the alternation */
#define DONE_RETRY_MS		100
#define STATEMENTS_PER_XACT	16

static bool is_unfinished = false;
static int	failures = 0;		/* in a row */
static int	last_sqlstate = 0;
static ErrorData *last_error = NULL;	/* in TopMemoryContext */
static int64 next_copy_us = 0;	/* before that, a saved copy is not replaced */
static int64 schema_entry = 0;	/* the last schema change of the last source */
static char last_status[NODE_DETAIL_LEN];

/* ---------- the last transaction ---------- */

static void
notify_raft_worker(const NodeTablesyncPoint *point)
{
	/* Flush the tables' commit before the log changes. */
	(void) replorigin_get_progress(replorigin_by_name(REPLICATION_ORIGIN_NAME, false), true);
	node_tablesync_done(point);
}

/* Outside a transaction. If this fails, the next rebuild or the next start tries again. */
static void
tidy_rehearsal(void)
{
	PG_TRY();
	{
		tablesync_drop_rehearsal_database();
	}
	PG_CATCH();
	{
		FreeErrorData(apply_clean_up_after_error());
	}
	PG_END_TRY();
}

/*
 * At startup, finish an interrupted table sync. If the marker says that it
 * reached its last transaction and the origin shows that this committed, only
 * the Raft worker's part remains. Otherwise the marker causes a new sync.
 */
void
tablesync_resume(void)
{
	NodeTablesyncPoint point;
	bool		is_committed;
	volatile bool done = false;

	saved_copy_tidy();
	tablesync_guard_review();
	tablesync_enter_context();
	tidy_rehearsal();
	MemoryContextSwitchTo(TopMemoryContext);
	if (!node_tablesync_was_loaded(&point))
		return;
	is_committed = point.index == node_applied_index();

	/* If it joins again, that is with another log and configuration. */
	while (is_committed && !done && !member_may(NEED_REJOIN))
	{
		PG_TRY();
		{
			StartTransactionCommand();
			notify_raft_worker(&point);
			CommitTransactionCommand();
			done = true;
		}
		PG_CATCH();
		{
			/* it is not running yet */
			FreeErrorData(apply_clean_up_after_error());
		}
		PG_END_TRY();
		if (!done)
			jobworker_wait(DONE_RETRY_MS);
	}
	free(point.conf);
	if (!done)
		return;
	saved_copy_tidy();
	tablesync_guard_over();
}

/* ---------- a server that has nothing yet ---------- */

/* Installs or removes the guards of the source's tables, in a transaction. */
static void
guard_tables(const TablesyncSource *source, bool on)
{
	ListCell   *lc;

	foreach(lc, source->relations)
	{
		const TablesyncRelation *r = lfirst(lc);

		if (r->relkind != RELKIND_RELATION && r->relkind != RELKIND_PARTITIONED_TABLE)
			continue;
		tablesync_guard_table(quote_qualified_identifier(r->schema, r->name), on);
		tablesync_unlock_created();
	}
}

/* Returns those that the copy workers are to leave alone. */
static List *
note_units(TablesyncSource *source)
{
	List	   *naming = NIL;
	ListCell   *lc;

	foreach(lc, source->units)
	{
		TablesyncUnit *unit = lfirst(lc);
		const TablesyncRelation *r = tablesync_source_relation(source, unit->schema, unit->name);
		bool		is_naming = keys_relation_names_objects(relid_by_name(unit->schema, unit->name));

		if (is_naming)
			naming = lappend(naming, unit);
		(void) internal_sql_value("INSERT INTO quorum._tablesync_table "
								  "VALUES ($1, $2::regclass::oid, $3, $4, $5, true, $6, $7, $8)",
								  SQL_INT8(foreach_current_index(lc)),
								  SQL_TEXT(quote_qualified_identifier(unit->schema, unit->name)),
								  SQL_TEXT(unit->schema), SQL_TEXT(unit->name),
								  SQL_ARG(TEXTARRAYOID,
										  PointerGetDatum(strlist_to_textarray(unit->columns))),
								  SQL_INT8(unit->bytes), SQL_BOOL(r == NULL || !r->here),
								  SQL_BOOL(is_naming));
	}
	return naming;
}

/* Outside a transaction. Returns those whose rows have to wait for the indexes. */
static List *
try_units(const TablesyncSource *source, List *units)
{
	List	   *late = NIL;
	ListCell   *lc;

	foreach(lc, units)
	{
		TablesyncUnit *unit = lfirst(lc);
		bool		is_copied;

		tablesync_begin_step();
		tablesync_show_table(unit->schema, unit->name);
		is_copied = tablesync_try_rows(source->conn, unit, relid_by_name(unit->schema, unit->name));
		tablesync_end();
		if (is_copied)
			pg_atomic_fetch_add_u32(&tablesync_shared->tables_done, 1);
		else
			late = lappend(late, unit);
	}
	return late;
}

static void
show_totals(const TablesyncSource *source)
{
	/* An attempt that loads the copy which it has saved has counted the bytes of all databases already. */
	const bool	has_total = source->conn == NULL && pg_atomic_read_u64(&tablesync_shared->bytes) > 0;
	uint64		bytes = 0;
	ListCell   *lc;

	foreach(lc, source->units)
		bytes += ((TablesyncUnit *) lfirst(lc))->bytes;
	SpinLockAcquire(&tablesync_shared->mutex);
	tablesync_shared->entry = source->point.index;
	if (source->further == NULL)
		tablesync_shared->tables_total = 0;
	tablesync_shared->tables_total += list_length(source->units);
	if (!has_total)
		tablesync_shared->bytes_total = bytes + (source->further != NULL ? tablesync_shared->bytes_total : 0);
	SpinLockRelease(&tablesync_shared->mutex);
}

/* Cancels sessions that block us (apply_conflict.c). */
static void
undo_attempt(uint64 index)
{
	node_apply_busy(index);
	tablesync_undo();
	node_apply_busy(0);
}

static void
drop_default_privileges(const char *condition)
{
	ListCell   *lc;

	foreach(lc, internal_sql_column(psprintf("SELECT oid FROM pg_default_acl WHERE %s", condition)))
	{
		ObjectAddress object = {DefaultAclRelationId, atooid(lfirst(lc)), 0};

		performDeletion(&object, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
	}
	CommandCounterIncrement();
}

/*
 * The condition for the default privileges that would count for objects of the cluster. This server's
 * would give them other privileges here. The scripts of extensions may run as the bootstrap superuser.
 */
static char *
shared_default_privileges(const TablesyncSource *source)
{
	MemberRows *names = tablesync_query(source->conn, "SELECT quote_literal(ARRAY(SELECT rolname FROM pg_roles)), "
									 "quote_literal(ARRAY(SELECT nspname FROM pg_namespace))");

	return psprintf("(defaclrole = %u OR pg_get_userbyid(defaclrole) = ANY (%s)) AND "
					"(defaclnamespace = 0 OR defaclnamespace IN (SELECT oid FROM pg_namespace WHERE nspname = ANY (%s)))",
					BOOTSTRAP_SUPERUSERID, member_value(names, 0, 0), member_value(names, 0, 1));
}

/*
 * A dump assumes that new objects get PostgreSQL's standard privileges. So this
 * server's own default privileges get an unknown kind of object meanwhile, which
 * no other transaction sees. Those of the cluster are postponed, and include
 * any that the script of an extension has added.
 */
static void
create_objects(List *statements, bool has_rows, const TablesyncSource *source)
{
	static const char recode[] = "UPDATE pg_default_acl SET defaclobjtype = "
		"translate(defaclobjtype::text, 'rSfTnL123456', '123456rSfTnL')::\"char\"";

	(void) internal_sql_get_result(recode);
	tablesync_run_statements(statements, has_rows, source);
	drop_default_privileges("defaclobjtype > '9'");
	(void) internal_sql_get_result(recode);
}

/*
 * Indexes, constraints and triggers, in transactions that fit the lock table.
 * An object is committed only with the owner that it is to have.
 */
static void
complete_tables(TablesyncSource *source, List *statements)
{
	List	   *batch = NIL;
	ListCell   *lc;

	foreach(lc, statements)
	{
		ListCell   *next = lnext(statements, lc);

		batch = lappend(batch, lfirst(lc));
		if (next != NULL &&
			(list_length(batch) < STATEMENTS_PER_XACT || ((TablesyncStatement *) lfirst(next))->target == NULL))
			continue;
		tablesync_begin_step();
		create_objects(batch, true, source);
		tablesync_created_list();
		tablesync_end();
		batch = NIL;
	}
}

/* In the last transaction. */
static void
run_postponed(TablesyncSource *source, List *statements)
{
	List	   *postponed = NIL;
	ListCell   *lc;

	foreach(lc, statements)
	{
		TablesyncStatement *statement = lfirst(lc);

		if (!statement->postponed)
			continue;
		statement->is_due = true;
		postponed = lappend(postponed, statement);
	}
	tablesync_run_statements(postponed, true, source);
}

static void
fetch_schema(const TablesyncSource *source, List **before, List **after)
{
	static const char replace[] = "CREATE OR REPLACE ";
	char	   *scripts[2];
	ListCell   *lc;

	tablesync_dump(source, &scripts[0], &scripts[1]);
	*before = tablesync_parse(scripts[0]);
	*after = tablesync_parse(scripts[1]);

	/* A rebuild has dropped the cluster's functions, so one that exists is this server's own. */
	foreach(lc, tablesync_rebuilds(source) ? *before : NIL)
	{
		TablesyncStatement *statement = lfirst(lc);

		if (IsA(statement->stmt, CreateFunctionStmt) && strncmp(statement->text, replace, strlen(replace)) == 0)
			statement->text = psprintf("CREATE %s", statement->text + strlen(replace));
	}
}

void
tablesync_fetch_scripts(const TablesyncSource *source, TablesyncScripts *scripts)
{
	scripts->own_defaults = shared_default_privileges(source);
	fetch_schema(source, &scripts->before, &scripts->after);
}

/* Those that are done are near the beginning. */
static List *
without_statements(List *statements, List *done)
{
	ListCell   *one;
	ListCell   *other;

	foreach(one, done)
	{
		foreach(other, statements)
		{
			if (strcmp(((TablesyncStatement *) lfirst(one))->text, ((TablesyncStatement *) lfirst(other))->text) != 0)
				continue;
			statements = list_delete_nth_cell(statements, foreach_current_index(other));
			break;
		}
	}
	return statements;
}

/*
 * Creates the roles, and runs the first section of the dump, or only the part up to its last
 * extension. Both sections are replaced if the extensions show that they lack something.
 */
static void
create_schema(TablesyncSource *source, TablesyncScripts *scripts, bool is_whole)
{
	List	   *extensions;

	if (tablesync_rebuilds(source))
		rebuild_before_roles(source);
	if (catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._begin_schema($1::json)",
								  SQL_TEXT(source->schema));
	tablesync_created_begin();
	tablesync_add_omitted(source, &scripts->before, &scripts->after);
	scripts->roles = tablesync_copy_roles(source);
	if (tablesync_rebuilds(source) && source->further == NULL)
		rebuild_after_roles(source);
	extensions = tablesync_extension_part(scripts->before);
	create_objects(extensions, false, source);
	if (extensions != NIL && tablesync_compare_extensions(source))
	{
		fetch_schema(source, &scripts->before, &scripts->after);
		tablesync_add_omitted(source, &scripts->before, &scripts->after);
	}
	if (!is_whole)
		return;
	scripts->before = without_statements(scripts->before, extensions);
	create_objects(scripts->before, false, source);
	scripts->before = list_concat(extensions, scripts->before);
}

void
tablesync_rehearse(TablesyncSource *source, TablesyncScripts *scripts, bool is_whole)
{
	create_schema(source, scripts, is_whole);
	if (is_whole)
		create_objects(scripts->after, true, source);
	tablesync_created_end();
}

/* Returns the tables whose rows have to wait for the indexes. */
static List *
load_rows(TablesyncSource *source, List *naming_units)
{
	List	   *late_units;

	/* Only this process can read the saved copy. */
	if (tablesync_rebuilds(source))
		return try_units(source, source->units);
	late_units = try_units(source, naming_units);	/* early, before what they name is changed */
	tablesync_copy_all(source->conn, source->conninfo, source->snapshot);
	tablesync_begin();
	tablesync_load_state(source);
	tablesync_end();
	return late_units;
}

/* The last transaction. */
static void
finish_fresh(TablesyncSource *source, const TablesyncScripts *scripts, List *late_views)
{
	const char *extra_roles = NULL;

	tablesync_begin();
	tablesync_note_replacing(); /* Older snapshots could see a partial state. */
	guard_tables(source, false);
	if (tablesync_rebuilds(source))
		extra_roles = rebuild_begin_last(source);
	else if (source->has_all)
		extra_roles = internal_sql_value("SELECT quorum._extra_roles($1::json)", SQL_TEXT(source->schema));
	drop_default_privileges(scripts->own_defaults);
	run_postponed(source, list_concat(list_concat(scripts->roles, scripts->before), scripts->after));

	/*
	 * This has to wait for the last transaction. Once an object belongs to an extension, it could
	 * not be dropped by itself if the attempt failed.
	 */
	tablesync_adjust_extensions(source->add_commands);
	if (source->further != NULL)
		(void) internal_sql_value("UPDATE pg_database SET datallowconn = $2, datistemplate = $3 WHERE oid = $1", SQL_OID(MyDatabaseId),
								  SQL_BOOL(source->further->allows_connections), SQL_BOOL(source->further->is_template));
	else if (extra_roles != NULL)
		rebuild_drop_roles(extra_roles);
	(void) internal_sql_get_result("DELETE FROM quorum._tablesync_table");
	tablesync_check_schema(source);
	tablesync_copy_late_views(source, late_views);
	if (source->further != NULL)
		source->difference = internal_sql_value("SELECT min(object || ' ' || problem) FROM quorum._own_schema_differences()");
	else if (tablesync_rebuilds(source))
		rebuild_end(source);
	tablesync_source_leave(source);
	tablesync_commit(source);
}

/* A join from its source, or a rebuild from the saved copy. */
static void
load_fresh(TablesyncSource *source)
{
	TablesyncScripts scripts;
	List	   *naming_units;
	List	   *late_units;
	List	   *late_views;

	tablesync_show_phase(TABLESYNC_SCHEMA);
	if (tablesync_rebuilds(source))
		rebuild_dismantle(source);
	else
		undo_attempt(source->point.index);
	tablesync_fetch_scripts(source, &scripts);
	tablesync_begin();
	if (!tablesync_rebuilds(source))
	{
		tablesync_check(source);
		if (source->has_all)
			tablesync_check_databases(source);
		tablesync_note_own_large_objects();
		origin_note_existing("local");
	}
	create_schema(source, &scripts, true);
	naming_units = note_units(source);
	tablesync_created_list();
	guard_tables(source, true);
	tablesync_end();
	if (source->has_all)
		tablesync_load_databases(source);

	tablesync_show_phase(TABLESYNC_DATA);
	late_views = tablesync_copy_views(source);
	late_units = load_rows(source, naming_units);
	if (late_units == NIL && late_views == NIL)
		tablesync_source_leave(source);

	tablesync_show_phase(TABLESYNC_INDEXES);
	node_apply_busy(source->point.index);
	complete_tables(source, scripts.after);
	tablesync_replace_rows(source, late_units);
	finish_fresh(source, &scripts, late_views);
}

/* ---------- a witness, new or behind ---------- */

static void
load_witness(TablesyncSource *source)
{
	tablesync_show_phase(TABLESYNC_DATA);
	node_apply_busy(source->point.index);
	tablesync_begin();
	if (node_applied_index() != 0)
		tablesync_replay_roles(source);
	tablesync_load_state(source);
	tablesync_source_leave(source);
	tablesync_commit(source);
}

/* ---------- choosing, trying, failing ---------- */

/* For a while after a repair (repair.c), a member's tables are not all at one entry. */
static void
check_no_table_ahead(const TablesyncSource *source)
{
	if (member_query(source->conn, psprintf("SELECT FROM quorum.resync_state WHERE ahead_until > " UINT64_FORMAT,
											source->point.index))->n > 0)
		tablesync_conflict("member \"%s\" has a repaired table that is still ahead of its others",
						   source->sql.name);
}

void
tablesync_count_attempt(void)
{
	SpinLockAcquire(&tablesync_shared->mutex);
	tablesync_shared->attempts++;
	tablesync_shared->begun_us = node_monotonic_us();
	SpinLockRelease(&tablesync_shared->mutex);
	tablesync_show_phase(TABLESYNC_CONNECT);
	tablesync_show_database(quorum_database);
}

static void
show_source(const char *name)
{
	SpinLockAcquire(&tablesync_shared->mutex);
	strlcpy(tablesync_shared->source, name, sizeof(tablesync_shared->source));
	SpinLockRelease(&tablesync_shared->mutex);
}

static void
describe_source(TablesyncSource *source)
{
	static const char query[] = "SELECT coalesce(max(entry), 0) FROM quorum._schema_log";

	if (source->conn != NULL)
		schema_entry = pg_strtoint64(member_value(member_query(source->conn, query), 0, 0));
	tablesync_begin();
	tablesync_source_describe(source);
	tablesync_end();
	show_totals(source);
}

void
tablesync_describe_for_saving(TablesyncSource *source)
{
	show_source(source->sql.name);
	check_no_table_ahead(source);
	saved_copy_begin();
	describe_source(source);
}

void
tablesync_load_further(TablesyncSource *source)
{
	if (source->conn != NULL)
		check_no_table_ahead(source);
	describe_source(source);
	load_fresh(source);
}

static void
load_saved_copy(void)
{
	TablesyncSource source;

	tablesync_open_saved(&source);
	show_source(source.sql.name);
	describe_source(&source);
	ereport(LOG,
			(errmsg("pg_quorum: continuing table sync at entry " UINT64_FORMAT " from the saved copy", source.point.index)));
	if (!tablesync_rebuilds(&source))
	{
		tablesync_load_saved(&source);
		return;
	}
	saved_copy_verify_further(source.databases);
	node_tablesync_begun(&source.point);
	load_fresh(&source);
	tablesync_created_end();
	repair_load();
	node_apply_stopped(0, NULL);
}

/*
 * Must this member be rebuilt, although it has tables? Then source->missed says why.
 *
 * Each database keeps only its own schema statements, and those on roles and on
 * databases would have to run in the order of the log. So with further databases there is no catch-up.
 *
 * Statements are kept only from the first entry on that raises the cluster's version. So there is
 * no catch-up from tables that lack that entry either, as those of an old backup can.
 */
static bool
needs_rebuild(TablesyncSource *source)
{
	tablesync_begin();
	if (rebuild_is_loading())
		source->missed = MISSED_IGNORED;
	else if (source->has_all || databases_are_all() ||
			 internal_sql_value("TABLE quorum._version") == NULL)
		source->missed = MISSED_NOT_REPLAYABLE;
	tablesync_end();
	source->trusts_source = tablesync_preferred_source != 0;
	return tablesync_rebuilds(source);
}

static void
load_from(TablesyncSource *source, uint64 least)
{
	bool		catches_up = node_applied_index() != 0 && !member_is(MEMBER_WITNESS);

	if (!member_is(MEMBER_CANNOT_APPLY) && failures == 0)
		node_apply_detail("table sync is in progress");
	tablesync_source_hold_databases(source);
	tablesync_source_begin(source, least);
	check_no_table_ahead(source);
	if (catches_up)
		saved_copy_begin();
	describe_source(source);

	/* A learner's log would begin behind the copy that it has. */
	if (!saved_copy_is_pending())
		node_tablesync_begun(&source->point);
	ereport(LOG,
			(errmsg("pg_quorum: starting table sync at entry " UINT64_FORMAT " from member \"%s\"",
					source->point.index, source->sql.name)));
	if (catches_up && needs_rebuild(source))
	{
		rebuild_save(source);
		tablesync_source_leave(source);
		tablesync_begin();
		node_tablesync_require(&source->point);
		tablesync_end();
		load_saved_copy();
	}
	else if (catches_up)
		tablesync_catch_up(source, failures > 0 && last_sqlstate == ERRCODE_OUT_OF_MEMORY);
	else if (member_is(MEMBER_WITNESS))
		load_witness(source);
	else
		load_fresh(source);
	tablesync_created_end();
}

/* Without candidates, from the saved copy. False: there is no source to be trusted now. */
static bool
tablesync_load(List *candidates, uint64 least)
{
	TablesyncSource source;
	char	   *objection;

	WAIT_POINT("tablesync-attempt");
	tablesync_count_attempt();
	if (candidates == NIL)
	{
		load_saved_copy();
		return true;
	}
	objection = tablesync_choose(&source, candidates, least, tablesync_preferred_source);
	show_source(source.sql.name);
	if (tablesync_preferred_source == 0 && tablesync_adopt(&source))
		member_disconnect(source.conn);
	else if (objection == NULL)
		load_from(&source, least);
	else
	{
		member_disconnect(source.conn);
		if (!saved_copy_is_pending())
		{
			node_apply_trouble(CAUSE_NO_SYNC_SOURCE, psprintf(TABLESYNC_NO_SOURCE ": %s", objection));
			return false;
		}
		load_saved_copy();
	}
	return true;
}

/*
 * A saved copy is tried first. If it fails, the cause may lie in it. So every other
 * attempt makes a new one, as long as that does not keep the source busy.
 */
static List *
next_candidates(uint64 least)
{
	if (!saved_copy_is_pending())
		return tablesync_candidates(least, failures);

	/* A new copy seldom brings the memory or the space that this one lacks. */
	if (ERRCODE_TO_CATEGORY(last_sqlstate) == ERRCODE_INSUFFICIENT_RESOURCES && failures % NEW_COPY_FAILURES != NEW_COPY_FAILURES - 1)
		return NIL;
	return failures % 2 == 0 || node_monotonic_us() < next_copy_us ? NIL : tablesync_candidates(least, failures / 2);
}

/* A member that cannot catch up is stopped, as one that cannot apply an entry, and does not serve. */
static void
set_stuck(MemberCauses causes, const char *reason)
{
	bool		was_stuck = pg_atomic_exchange_u32(&tablesync_shared->is_stuck, reason != NULL) != 0;

	if (reason != NULL)
		node_apply_stopped_by(node_applied_index() + 1, causes, reason);
	else if (was_stuck)
		node_apply_stopped(0, NULL);
}

static bool
may_pass(int sqlstate)
{
	return failures < PATIENCE_FAILURES &&
		(error_is_transient(sqlstate) || ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_CONNECTION_EXCEPTION);
}

const ErrorData *
tablesync_catch_up_error(void)
{
	return pg_atomic_read_u32(&tablesync_shared->is_stuck) != 0 ? last_error : NULL;
}

/* Takes over the error, which may be NULL. */
static void
keep_last_error(ErrorData *edata)
{
	if (last_error != NULL)
		FreeErrorData(last_error);
	last_error = edata;
}

static void
report_failure(const ErrorData *edata)
{
	char		reason[NODE_DETAIL_LEN];
	const MemberCauses causes = CAUSE_SYNC_FAILED |
		(error_is_of_newer_version(edata) ? CAUSE_NEWER_FORMAT : 0);

	failures++;
	last_sqlstate = edata->sqlerrcode;
	snprintf(reason, sizeof(reason), TABLESYNC_FAILED "%s%s%s", edata->message,
			 edata->detail ? ". " : "", edata->detail ? edata->detail : "");
	node_apply_trouble(causes, reason);
	if (node_applied_index() != 0 && member_may(NEED_MEMBERSHIP) && !may_pass(edata->sqlerrcode))
		set_stuck(causes, reason);
	if (failures > 1 && strcmp(reason, last_status) == 0)
		return;
	strlcpy(last_status, reason, sizeof(last_status));
	ereport(LOG,
			(errcode(edata->sqlerrcode),
			 errmsg("pg_quorum: table sync failed: %s", edata->message),
			 edata->detail ? errdetail_internal("%s", edata->detail) : 0,
			 edata->hint ? errhint("%s", edata->hint) : 0,
			 edata->context ? errcontext("%s", edata->context) : 0));
}

/* If this fails as well, the next attempt begins with it, and reports why. */
static void
clean_up_after_failure(bool was_new_copy)
{
	uint64		least;

	PG_TRY();
	{
		if (node_applied_index() == 0 && node_tablesync_wanted(&least))
			undo_attempt(Max(least, 1));
		tablesync_stop_if_repeated(last_error, last_status, schema_entry, was_new_copy);
	}
	PG_CATCH();
	{
		FreeErrorData(apply_clean_up_after_error());
		node_apply_busy(0);
	}
	PG_END_TRY();
}

static void
forget_attempts(void)
{
	is_unfinished = false;
	failures = 0;
	keep_last_error(NULL);
	set_stuck(0, NULL);
	node_apply_detail(NULL);
}

/* The next attempt is then one from the saved copy, without a pause. */
void
tablesync_forget_failures(void)
{
	if (!saved_copy_is_pending())
		return;
	failures = last_sqlstate = 0;
	keep_last_error(NULL);
}

void
tablesync_enter_context(void)
{
	if (tablesync_context == NULL)
		tablesync_context = AllocSetContextCreate(TopMemoryContext, "tablesync", ALLOCSET_DEFAULT_SIZES);
	MemoryContextSwitchTo(tablesync_context);
}

ErrorData *
tablesync_catch(void)
{
	ErrorData  *edata = apply_clean_up_after_error();

	node_apply_busy(0);
	tablesync_created_end();
	tablesync_copy_stop();
	member_disconnect_all();
	node_tablesync_over();
	(void) temp_conflict_resolve(edata);
	tidy_rehearsal();
	return edata;
}

/* Each attempt from a saved copy writes all rows again, which must not keep the disk busy. */
static int64
retry_pause_ms(void)
{
	const int64 took_ms = (node_monotonic_us() - tablesync_shared->begun_us) / 1000;

	return Max(Min((int64) RETRY_FIRST_MS << Min(failures - 1, 10), RETRY_LAST_MS),
			   saved_copy_is_pending() && failures > 1 ? took_ms : 0);
}

bool
tablesync_iteration(int64 *pause_ms)
{
	uint64		least;
	bool		is_wanted = node_tablesync_wanted(&least);
	List	   *candidates;
	volatile bool good = true;
	volatile bool is_loaded = false;

	*pause_ms = 0;
	if (is_wanted)
		apply_workers_end_all();	/* which leaves the apply turn with us */
	if (!is_wanted || !member_may(NEED_MEMBERSHIP))
	{
		if (is_unfinished)
		{
			/* The log has come after all, from a witness say, or this server takes no part any more. */
			tablesync_show_phase(TABLESYNC_IDLE);
			forget_attempts();
		}
		if (is_wanted)
			*pause_ms = SOURCE_WAIT_MS; /* its tables may be closed, so no entry is applied */
		return is_wanted;
	}
	if (!is_unfinished)
	{
		is_unfinished = true;
		return true;			/* prepared_work() may not have seen it yet */
	}
	if (tablesync_shared->phase == TABLESYNC_STOPPED && tablesync_stays_stopped())
	{
		*pause_ms = RETRY_FIRST_MS;
		return true;
	}
	if (tablesync_shared->phase == TABLESYNC_STOPPED)
	{
		/* The sync goes on, and next_candidates() is to begin with a new copy. */
		tablesync_show_phase(TABLESYNC_CONNECT);
		failures = 1;
		next_copy_us = 0;
	}
	tablesync_enter_context();
	candidates = next_candidates(least);
	if (candidates == NIL && !saved_copy_is_pending())
	{
		MemoryContextSwitchTo(TopMemoryContext);
		MemoryContextReset(tablesync_context);
		node_apply_trouble(CAUSE_NO_SYNC_SOURCE, TABLESYNC_NO_SOURCE);
		*pause_ms = SOURCE_WAIT_MS;
		return true;
	}
	pgstat_report_activity(STATE_RUNNING, "table sync");
	if (!member_is(MEMBER_CANNOT_APPLY) && failures > 0)
		node_apply_detail(NULL);
	tablesync_lift_limits(true);
	PG_TRY();
	{
		is_loaded = tablesync_load(candidates, least);
	}
	PG_CATCH();
	{
		ErrorData  *edata = tablesync_catch();

		report_failure(edata);
		keep_last_error(edata);
		good = false;
	}
	PG_END_TRY();
	saved_copy_tidy();
	if (candidates != NIL)
		next_copy_us = node_monotonic_us() + COPY_REST_FACTOR * (node_monotonic_us() - tablesync_shared->begun_us);
	if (!good)
		clean_up_after_failure(candidates != NIL);
	tablesync_lift_limits(false);
	MemoryContextSwitchTo(TopMemoryContext);
	MemoryContextReset(tablesync_context);
	if (is_loaded)
	{
		tablesync_guard_over();
		tablesync_show_phase(TABLESYNC_LOG);
		tablesync_preferred_source = 0;
		forget_attempts();
	}
	else if (good)
		*pause_ms = OBJECTION_WAIT_MS;
	else if (tablesync_shared->phase != TABLESYNC_STOPPED)
		*pause_ms = retry_pause_ms();
	return true;
}
