/*-------------------------------------------------------------------------
 *
 * tablesync_rebuild.c
 *		Rebuilding a member: the table sync of a join, in place.
 *
 * A catch-up runs the statements that a member has missed, and so cannot help one that fails at a
 * statement, or whose schema differs. A rebuild copies the result instead. The member keeps its id,
 * its vote and its log. The apply worker takes these steps, for the row in quorum._own_repair:
 *
 * 1. The member stops serving, takes the turn to be repaired (27_repair_records.sql), and takes a
 *    snapshot of the source.
 * 2. It rehearses: it drops its objects and creates the source's, in a transaction that is rolled
 *    back. That finds what this server cannot have, such as an extension that is not installed.
 * 3. It keeps the rows that the source lacks (kept_rows.c), and saves the source's schema, roles
 *    and rows in a file (tablesync_saved.c).
 * 4. It writes the marker file of a table sync, closes its tables, and drops the cluster's objects
 *    one by one. 28_rebuild.sql says which those are.
 * 5. It loads the saved copy as a joining server loads its source (tablesync.c).
 *
 * Each further database goes through steps 2 and 3 before any database takes step 4, and through
 * steps 4 and 5 after the home database has taken step 4 (tablesync_further.c). A member that is
 * merely behind but cannot catch up, as with further databases, takes steps 2 to 5 without a row in
 * quorum._own_repair.
 *
 * A failure or a crash before step 4 leaves the member as it was. From then on there is no way
 * back, and none is needed: each further attempt begins with step 4 again, from the saved copy or,
 * if the fault may lie in that, from a new one. The extension's own tables change only in the last
 * transaction, so they always belong to the applied index.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "catalog/pg_extension.h"
#include "pgstat.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "feature.h"
#include "lib/background_job.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "copy/kept_rows.h"
#include "copy/tablesync_internal.h"
#include "node/databases/apply_turn.h"
#include "node/version.h"
#include "rows/tables.h"

/* The attempts to save a copy, counting those that a crash has ended. */
#define MAX_ATTEMPTS	5
#define RETRY_MS		1000

#define FIND_PATIENCE_US	(15 * USECS_PER_SEC)
#define FIND_PAUSE_MS		100

#define RUNNING_REBUILD	"quorum._own_repair o WHERE method = 'rebuild' AND outcome = 'running'"

/* ---------- dropping this member's objects ---------- */

/* Drops one object, with all that depends on it. A callback for subxact_try(). */
static void
drop_object(void *arg)
{
	const ObjectAddress *object = arg;
	SavedRole	saved;

	/* Dropping a relation can run functions of its owner, which must not get our rights. */
	user_code_begin_for(&saved, object->classId == RelationRelationId ? user_code_owner_of(object->objectId) : InvalidOid);
	performDeletion(object, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
	user_code_end(&saved);
	CommandCounterIncrement();
}

/*
 * Drops a list of ObjectAddresses, with all that depends on them. With in_steps, the caller has no
 * transaction and each object gets its own, since the locks of thousands of tables would not fit
 * the lock table. Those commits need no flush, because the next attempt after a crash drops
 * whatever is left.
 */
static void
drop_objects(List *objects, bool in_steps)
{
	List	   *left = NIL;

	foreach_ptr(ObjectAddress, object, objects)
	{
		bool		is_left;

		if (in_steps)
			tablesync_begin_step();

		/*
		 * An object without a description has gone with an earlier one. Some objects cannot be
		 * dropped by themselves, like the tables of an extension, but go with a later one. So an
		 * error here is not final.
		 */
		is_left = getObjectDescription(object, true) != NULL &&
			subxact_try(drop_object, object) != NULL;
		if (in_steps)
		{
			tablesync_end_unflushed();
			WAIT_POINT("rebuild-dropping");
		}
		if (is_left)
			left = lappend(left, object);
	}

	/* Try the rest again. This time an error fails the attempt. */
	if (in_steps)
		tablesync_begin();
	foreach_ptr(ObjectAddress, remaining, left)
	{
		if (getObjectDescription(remaining, true) != NULL)
			drop_object(remaining);
	}
	if (in_steps)
		tablesync_end();
}

/* In a transaction. Ends the replication of all tables here, and returns the objects to drop. */
static List *
release_objects(const TablesyncSource *source)
{
	List	   *objects = tablesync_parse_objects(internal_sql_value("SELECT quorum._dismantle($1::json)", SQL_TEXT(source->schema)));

	tables_forget_caches();
	CommandCounterIncrement();
	return objects;
}

/* Step 4. Outside a transaction. */
void
rebuild_dismantle(const TablesyncSource *source)
{
	List	   *objects;

	Assert(!IsTransactionState());
	tablesync_begin();

	/* From here on, sessions that hold the locks that we need are canceled. */
	node_apply_busy(source->point.index);

	/* The marker file must be on disk before anything is dropped, so that a restart goes on. */
	if (source->further == NULL)
		node_tablesync_require(&source->point);
	Assert(node_tablesync_is_marked());

	/*
	 * The features get one chance to settle what they keep for the tables, such as pending changes
	 * of asynchronous ones. In a second attempt those tables may be gone.
	 */
	if (!tablesync_is_closed())
		FEATURES_CALL(table_event, TABLES_CLOSED, InvalidOid);
	tablesync_guard_close();

	/*
	 * The saved copy and the marker file have led us here, whatever the row says. So we make the
	 * row agree with them: the copy may be a newer one from another source, and an error after the
	 * copy was saved may have been recorded as the outcome. Later attempts go by the row
	 * (rebuild_is_loading()), and would otherwise try a catch-up on tables that are gone.
	 */
	if (source->further == NULL && source->missed == MISSED_IGNORED)
		(void) internal_sql_value("UPDATE quorum._own_repair SET is_loading = true, source = $1, outcome = 'running', is_reported = false",
								  SQL_TEXT(source->sql.name));
	kept_rows_confirm(0);
	objects = release_objects(source);
	tablesync_end();
	drop_objects(objects, true);
}

/* ---------- steps 2 and 3 ---------- */

/*
 * Step 2. Raises an error if this server could not create the source's schema, while the member
 * still has its tables.
 *
 * The rehearsal is one transaction. If the whole schema does not fit the lock table, or a prepared
 * transaction may hold locks on it, only the extensions are rehearsed. Those cannot be left out:
 * what their scripts create here decides what has to be dumped (tablesync_extensions.c), and so
 * what has to be saved.
 */
static void
rehearse(TablesyncSource *source)
{
	TablesyncScripts scripts;
	List	   *objects = NIL;
	char	   *missing;
	bool		is_whole;

	tablesync_fetch_scripts(source, &scripts);
	tablesync_begin();

	/* As when we apply an entry, sessions that hold the locks that we need are canceled. */
	node_apply_busy(node_applied_index() + 1);
	is_whole = tablesync_fits_lock_table(source) &&
		internal_sql_value("SELECT 1 FROM pg_prepared_xacts WHERE database = current_database()") == NULL;
	foreach_ptr(ObjectAddress, object, release_objects(source))
	{
		if (is_whole || object->classId == ExtensionRelationId)
			objects = lappend(objects, object);
	}
	drop_objects(objects, false);
	tablesync_rehearse(source, &scripts, is_whole);

	/* A table sync tolerates some failed statements, so we also check the result. */
	missing = internal_sql_value("SELECT quorum._first_missing_object($1::json, $2)", SQL_TEXT(source->schema), SQL_BOOL(!is_whole));
	if (missing != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this server cannot create %s", missing),
				 errhint("The server log names the statement that has failed.")));
	PopActiveSnapshot();
	AbortCurrentTransaction();
	MemoryContextSwitchTo(tablesync_context);
	node_apply_busy(0);
}

/* What only this server has, and would not have after the rebuild; or NULL. In a transaction. */
static char *
find_losses(const TablesyncSource *source, const char *lost_rows)
{
	return internal_sql_value("SELECT nullif(concat_ws(', ', quorum._rebuild_losses($1::json), "
							  "nullif($2, ''), nullif($3, '')), '')", SQL_TEXT(source->schema),
							  SQL_TEXT(lost_rows != NULL ? lost_rows : ""),
							  SQL_TEXT(source->losses != NULL ? source->losses : ""));
}

/*
 * Saving the copy can take hours, during which this server may get new local objects. So this check
 * comes at the end, but before the file is finished: a member whose catch-up has failed has the
 * marker file already, and would load a finished copy whatever we found. In a transaction.
 */
static void
check_losses(const char *losses, bool is_requested)
{
	if (losses != NULL && !is_requested)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a rebuild would lose %s", losses)));
	if (losses != NULL)
		(void) internal_sql_value("UPDATE quorum._own_repair SET detail = 'it has lost ' || $1", SQL_TEXT(losses));
}

/*
 * Steps 2 and 3. Outside a transaction. The source's description is in the file already. Its
 * field `missed` is saved with the copy, and makes the loading a rebuild.
 */
void
rebuild_save(TablesyncSource *source)
{
	const char *lost_rows;
	bool		is_requested;
	bool		is_decided;

	Assert(!IsTransactionState());
	Assert(tablesync_rebuilds(source));
	tablesync_begin();

	/* The home database decides for all. Once it is closed, an earlier attempt has decided. */
	is_requested = internal_sql_value("SELECT 1 FROM " RUNNING_REBUILD " AND requested") != NULL;
	is_decided = rebuild_is_loading() || (source->has_all && tablesync_is_closed());
	if (source->further == NULL)
		source->may_lose_rows = is_requested || is_decided;
	tablesync_check_server(source);
	tablesync_note_own_large_objects();
	tablesync_check_large_objects(source->conn);
	tablesync_end();
	tablesync_show_phase(TABLESYNC_SCHEMA);
	rehearse(source);
	lost_rows = kept_rows_before_sync(source);
	if (source->has_all)
		tablesync_save_databases(source);
	tablesync_begin();
	WAIT_POINT("rebuild-saving");
	tablesync_save_copy(source);
	tablesync_end();
	tablesync_begin();
	if (source->further != NULL)
		source->losses = find_losses(source, lost_rows);
	else if (!is_decided)
		check_losses(find_losses(source, lost_rows), is_requested);
	saved_copy_finish();
	tablesync_end();
}

/* ---------- step 1 ---------- */

/*
 * Connects to the source that quorum._own_repair names. After a start of this server, that member
 * shows as reachable only a moment later, so we wait for a while.
 */
static void
open_source(TablesyncSource *source)
{
	const char *name = internal_sql_value("SELECT source FROM " RUNNING_REBUILD);
	const int64 deadline_us = node_monotonic_us() + FIND_PATIENCE_US;

	do
	{
		int			count;
		const NodeTablesyncSource *sources = node_tablesync_sources(&count);

		for (int i = 0; i < count; i++)
		{
			if (strcmp(sources[i].sql.name, name) != 0)
				continue;
			tablesync_source_open(source, &sources[i].sql);
			return;
		}
		node_pause(FIND_PAUSE_MS);
	} while (node_monotonic_us() < deadline_us);
	ereport(ERROR,
			(errcode(ERRCODE_CONNECTION_FAILURE),
			 errmsg("member \"%s\" cannot be reached", name)));
}

/*
 * Refuses a source that has a flaw, and the rebuild of the writer. The process that has ordered the
 * rebuild has checked both too, but some time ago; this check is of the very snapshot that we copy.
 * In a transaction.
 */
static void
check_snapshot(const TablesyncSource *source)
{
	const char *flaw = source->trusts_source ? NULL : member_value(member_query(source->conn, "SELECT quorum._own_flaw(NULL)"), 0, 0);

	if (flaw != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("member \"%s\" %s", source->sql.name, flaw)));

	/* The hand-over may not have reached the source yet. try_to_prepare() retries this SQLSTATE. */
	if (member_query(source->conn, psprintf("SELECT FROM quorum._writer WHERE node_id = %u", node_id()))->n > 0)
		tablesync_conflict("this member is the writer");
}

/*
 * Steps 1 to 3. Once this has returned, the member needs a table sync, and has a copy for it. After
 * an error, is_taking_turn says whether quorum._take_turn() has raised it.
 */
static void
prepare_rebuild(volatile bool *is_taking_turn)
{
	TablesyncSource source;
	uint64		least = 0;
	bool		needs_sync = node_tablesync_wanted(&least);

	tablesync_count_attempt();
	tablesync_begin();
	open_source(&source);
	source.missed = MISSED_IGNORED;
	source.trusts_source = internal_sql_value("SELECT 1 FROM " RUNNING_REBUILD " AND trusts_source") != NULL;

	/*
	 * If the cluster has no majority, no entry can give us the turn. The second argument lets the
	 * rebuild go on without the turn then: if an administrator has requested it, or if this member
	 * cannot catch up, and so may be the one that the majority lacks.
	 */
	*is_taking_turn = true;
	(void) member_query(source.conn,
						internal_sql_value("SELECT format('SELECT quorum._take_turn(%L, %L)', "
										   "to_jsonb(o) || jsonb_build_object('version', "
										   "quorum._catalog_version()), requested OR $1) "
										   "FROM " RUNNING_REBUILD, SQL_BOOL(needs_sync)));
	*is_taking_turn = false;
	tablesync_end();

	/*
	 * The snapshot must be of a later entry than the last one that we have applied. After a crash,
	 * only a rise of the applied index shows that the last transaction of the rebuild has
	 * committed. The entry that has given us the turn is such a later one. Without the turn the
	 * source has to be ahead of us already, or the rebuild fails.
	 */
	tablesync_source_hold_databases(&source);
	tablesync_source_begin(&source, Max(needs_sync ? least : 0, node_applied_index() + 1));
	tablesync_describe_for_saving(&source);

	/*
	 * A member that is behind has the others keep their logs from the snapshot's entry on. Not
	 * while an earlier copy waits to be loaded, though: a learner restarts its log at the entry
	 * that we name, and could then no longer continue from that copy.
	 */
	if (needs_sync && !saved_copy_is_pending())
		node_tablesync_begun(&source.point);
	tablesync_begin();
	check_snapshot(&source);
	tablesync_end();
	rebuild_save(&source);
	tablesync_source_leave(&source);
	WAIT_POINT("rebuild-saved");

	/*
	 * The marker file demands a table sync, and is_loading makes that sync a rebuild, so is_loading
	 * is set first. begin_attempt() copes with a crash between the two.
	 */
	(void) jobworker_execute("UPDATE quorum._own_repair SET is_loading = true");
	tablesync_begin();
	node_tablesync_require(&source.point);
	tablesync_end();
}

/*
 * Outside a transaction. A repair that did not get the turn is forgotten, so that it does not count
 * toward the limit of quorum._repair_limit(). Other steps can fail with 55006, too, when the
 * member has the turn and must give it back.
 */
void
tablesync_note_failed_repair(const ErrorData *edata, bool was_taking_turn)
{
	MemoryContext caller = CurrentMemoryContext;

	jobworker_start_xact();
	if (catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._forget_pending_rows(), CASE WHEN $1 THEN "
								  "quorum._note_refused_repair(0) END FROM " RUNNING_REBUILD
								  " AND NOT is_loading",
								  SQL_BOOL(edata->sqlerrcode ==
										   ERRCODE_CONFIGURATION_LIMIT_EXCEEDED));
	if (was_taking_turn && edata->sqlerrcode == ERRCODE_OBJECT_IN_USE)
		(void) internal_sql_value("DELETE FROM quorum._own_repair");
	else
		(void) internal_sql_value("SELECT quorum._end_repair('failed', concat_ws(': ', $1, nullif($2, '')))",
								  SQL_TEXT(edata->message), SQL_TEXT(edata->detail != NULL ? edata->detail : ""));
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
}

/*
 * One attempt at steps 1 to 3. Returns true if the matter is settled: the copy is saved, or the
 * rebuild has failed permanently. Returns false if another attempt may succeed.
 */
static bool
try_to_prepare(int attempt)
{
	ErrorData  *volatile edata = NULL;
	volatile bool is_taking_turn = false;
	bool		is_final;

	tablesync_lift_limits(true);
	PG_TRY();
	{
		/* The earlier attempts have ended in crashes, which the rebuild itself may be causing. */
		if (attempt > MAX_ATTEMPTS)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("it was interrupted %d times", MAX_ATTEMPTS)));
		prepare_rebuild(&is_taking_turn);
	}
	PG_CATCH();
	{
		edata = tablesync_catch();
	}
	PG_END_TRY();
	tablesync_lift_limits(false);
	saved_copy_tidy();
	if (edata == NULL)
		return true;
	tablesync_show_phase(TABLESYNC_IDLE);

	/* Only a conflict, a lost connection, a cancel and a failed pg_dump get another attempt. */
	is_final = attempt >= MAX_ATTEMPTS ||
		(ERRCODE_TO_CATEGORY(edata->sqlerrcode) != ERRCODE_TRANSACTION_ROLLBACK &&
		 ERRCODE_TO_CATEGORY(edata->sqlerrcode) != ERRCODE_CONNECTION_EXCEPTION &&
		 edata->sqlerrcode != ERRCODE_QUERY_CANCELED && edata->sqlerrcode != ERRCODE_SYSTEM_ERROR);
	if (is_final)
		tablesync_note_failed_repair(edata, is_taking_turn);
	else
		ereport(LOG, (errmsg("pg_quorum: could not save a copy for the rebuild, and tries again: %s", edata->message)));
	FreeErrorData(edata);
	return is_final;
}

/* ---------- the order ---------- */

/* In a transaction: is this member past the point from which only a rebuild completes its tables? */
bool
rebuild_is_loading(void)
{
	return internal_sql_value("SELECT 1 FROM " RUNNING_REBUILD " AND is_loading") != NULL;
}

/*
 * Counts an attempt, and returns its number; 0 if no rebuild waits for steps 1 to 3. The count
 * commits before the attempt begins, so that it includes attempts that crash. If the row says
 * is_loading but there is no marker file, a crash has come just before step 4. The saved copy is
 * gone then, and the rebuild begins again.
 */
static int
begin_attempt(void)
{
	char	   *attempt;

	tablesync_begin();
	attempt = internal_sql_value("UPDATE quorum._own_repair SET attempts = attempts + 1, is_loading = false "
								 "WHERE method = 'rebuild' AND outcome = 'running' AND NOT (is_loading AND $1) RETURNING attempts",
								 SQL_BOOL(node_tablesync_is_marked()));
	tablesync_end();
	return attempt != NULL ? pg_strtoint32(attempt) : 0;
}

bool
tablesync_prepare_rebuild(void)
{
	static bool is_noticed = false;
	const bool	was_stopped = member_is(MEMBER_CANNOT_APPLY);
	int			attempt;

	if (!tablesync_rebuild_is_wanted())
		return false;

	/*
	 * Each request takes two calls. After the first one the apply worker's loop comes to
	 * prepared_work(), which sees that a rebuild is wanted, and rolls back the native transactions
	 * that hold locks on the tables.
	 */
	is_noticed = !is_noticed;
	if (is_noticed)
		return true;
	pg_atomic_write_u32(&tablesync_shared->rebuild_is_wanted, 0);
	if (!member_may(NEED_MEMBERSHIP))
		return false;
	apply_workers_end_all();	/* which leaves the apply turn with us */
	tablesync_enter_context();
	while ((attempt = begin_attempt()) != 0)
	{
		/*
		 * We declare that this member has stopped applying. Clients then leave it, the other
		 * members do not wait for it, and it does not lead.
		 *
		 * A member that has stopped at an entry keeps its reason. But the reason of a failed
		 * catch-up is replaced, since quorum._known_repair would take CAUSE_SYNC_FAILED for a
		 * failure of this rebuild.
		 */
		if (!was_stopped || member_is(MEMBER_SYNCING))
			node_apply_stopped_by(node_applied_index() + 1, CAUSE_REBUILD,
								  "this member is being rebuilt");
		pgstat_report_activity(STATE_RUNNING, "saving a copy for a rebuild");
		if (try_to_prepare(attempt))
		{
			/* Without the marker the rebuild has failed, and the member goes on as before. */
			if (!was_stopped && !node_tablesync_is_marked())
				node_apply_stopped(0, NULL);
			tablesync_forget_failures();
			break;
		}
		node_pause(RETRY_MS);
		tablesync_enter_context();
		MemoryContextReset(tablesync_context);
	}
	MemoryContextSwitchTo(TopMemoryContext);
	MemoryContextReset(tablesync_context);
	return attempt != 0;
}

/* ---------- step 5: where a rebuild differs from a join ---------- */

/* In the transaction that creates the schema, before the roles are copied. */
void
rebuild_before_roles(TablesyncSource *source)
{
	source->shared_roles = tablesync_text_array(internal_sql_value("SELECT quorum._prepare_rebuild($1::json, $2)",
																   SQL_TEXT(source->schema), SQL_BOOL(source->further == NULL)));
}

/*
 * Records that the roles just created are the cluster's. A later attempt with a newer copy would
 * otherwise take them for local roles, and keep them even if the cluster has dropped them
 * meanwhile.
 */
void
rebuild_after_roles(const TablesyncSource *source)
{
	(void) internal_sql_value("SELECT quorum._set_origins(array_agg('pg_authid'::regclass::oid), array_agg(role), array_agg(mark)) "
							  "FROM quorum._shared_roles($1::json)", SQL_TEXT(source->schema));
}

/*
 * At the beginning of the last transaction: replaces the extension's own state, and resets the
 * objects that were kept. Returns the roles that the cluster has dropped, as an array for
 * rebuild_drop_roles().
 */
char *
rebuild_begin_last(const TablesyncSource *source)
{
	WAIT_POINT("rebuild-loaded");
	FEATURES_CALL(table_event, TABLES_REPLACING, InvalidOid);
	tablesync_load_state(source);

	/*
	 * An unfinished catch-up, and a repair that has put a table ahead of the log, concerned the
	 * tables that we have dropped. If ahead_until stayed, the apply worker could skip changes that
	 * the new table lacks (../repair_ahead.c).
	 */
	(void) internal_sql_get_result("DELETE FROM quorum._catch_up; UPDATE quorum.resync_state SET ahead_until = 0");
	return internal_sql_value("SELECT quorum._reset_kept_objects($1::json, $2)",
							  SQL_TEXT(source->schema), SQL_BOOL(source->further == NULL));
}

/* After the postponed statements, which give the objects that were kept their new owners. */
void
rebuild_drop_roles(const char *roles)
{
	const char *note = internal_sql_value("SELECT quorum._drop_roles($1::oid[])", SQL_TEXT(roles));

	if (note != NULL)
		(void) internal_sql_value("UPDATE quorum._own_repair SET detail = concat_ws('; ', detail, $1) WHERE outcome = 'running'", SQL_TEXT(note));
}

/*
 * After the schemas have been compared. Some differences do not fail a table sync. If one is left,
 * the outcome is "ineffective", which keeps the member from rebuilding itself again and again for
 * that cause.
 */
void
rebuild_end(const TablesyncSource *source)
{
	(void) internal_sql_value("SELECT quorum._end_repair(CASE WHEN difference IS NULL THEN 'repaired' ELSE 'ineffective' END, difference) "
							  "FROM (SELECT coalesce(min(object || ' ' || problem), nullif($1, '')) FROM quorum._own_schema_differences()) d(difference)",
							  SQL_TEXT(source->difference != NULL ? source->difference : ""));
}
