/*-------------------------------------------------------------------------
 *
 * ddl.c
 *		A schema statement at its origin: the steps before and after it runs.
 *
 * What a step does for each kind of statement is in the table of ddl_ops.c.
 *
 * A statement first runs locally, inside its transaction. It is then appended
 * to the write set as text (ddl_text.c), with its role, search_path and
 * settings (ddl_record.c), and with keys for what it changed (ddl_keys.c).
 * Every other member's apply worker runs it at the same position among the row
 * changes.
 *
 * The commit adds the digests of what has changed, which the others compare
 * with their own result (compare/result_check.c).
 *
 * If a statement computes row values (a volatile default, USING), the others
 * run it on an empty table and then receive our rows (ddl_rows.c). New tables
 * become replicated when the transaction commits (new_tables.c).
 *
 * Indirect effects on replicated tables (DROP ... CASCADE, DROP OWNED) are
 * seen by the object access hook (ddl_guard.c), which adds their keys.
 *
 * A nested statement, typically from an event trigger, is replicated
 * separately, since event triggers do not fire in the apply worker. It follows
 * the outer statement if that has already changed something
 * (statement_triggers.c, midway.c). Extension scripts run as part of CREATE or ALTER
 * EXTENSION (script_statements.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_inherits.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "ddl/other_extensions.h"
#include "ddl/statement_summary.h"
#include "node/databases/databases.h"
#include "rows/store/apply.h"
#include "compat.h"
#include "ddl/object_origin.h"
#include "feature.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "rows/capture.h"
#include "ddl/ddl.h"
#include "ddl/ddl_internal.h"
#include "ddl/statements/statements.h"
#include "ddl/tables/table_commands.h"
#include "ddl/remote/ddl_trial.h"
#include "ddl/index_jobs/concurrent_index.h"
#include "ddl/values/view_rows.h"
#include "rows/tables.h"
#include "rows/uncaptured.h"

PG_FUNCTION_INFO_V1(quorum_execute_ddl);

int			ddl_depth = 0;
int			ddl_utility_depth = 0;
bool		ddl_forced = false;
DdlPlan    *ddl_running = NULL;
DdlPlan    *ddl_followed = NULL;

/* ---------- before ---------- */

/* What the statements around this one have changed comes before what it changes. */
static void
send_outer(DdlPlan *outer)
{
	if (outer == NULL)
		return;
	send_outer(outer->outer);
	/* a function of a default or a query runs in the middle of its statement */
	if (outer->route == DDL_REPLICATED && !outer->unfinished && !outer->calls_functions)
		ddl_send(outer);
}

/*
 * Does a statement concern the other members, although it names no replicated
 * table? Then a member that cannot act must refuse it.
 */
static bool
is_for_cluster(void)
{
	if (!ddl_forced && quorum_replicate_ddl != QUORUM_DDL_ALL)
		return false;
	if (!node_in_cluster())
	{
		if (node_is(MEMBER_REMOVED) && !ddl_forced)
			ereport(WARNING,
					(errmsg("this statement takes effect on this server only"),
					 errdetail("This server was removed from its cluster.")));
		return false;
	}
	if (member_may(NEED_MEMBERSHIP) || version_fits())
		return true;

	/* A catalog of another version does not say what is replicated. */
	ereport(WARNING,
			(errmsg("this statement takes effect on this server only"),
			 errdetail("pg_quorum is not running: %s.", version_advice())));
	return false;
}

/*
 * Some statements have to take effect at one place in the log, and lose the keyword. So do all on
 * an asynchronous table, since a merge rejects the rows that an index cannot take. And so does one
 * that has to be rolled back if it changes anything.
 */
static void
make_plain(DdlPlan *plan, bool is_top_level)
{
	PlannedStmt *copy = copyObject(plan->pstmt);
	bool		asynchronous = plan->relids != NIL && tables_is_asynchronous_oid(linitial_oid(plan->relids));
	const char *command = plan->ops->make_plain(copy->utilityStmt, asynchronous || plan->can_only_skip);

	if (command == NULL)
		return;
	PreventInTransactionBlock(is_top_level, command);
	plan->pstmt = copy;
	plan->stmt = copy->utilityStmt;
	plan->route = DDL_REPLICATED;
	plan->was_concurrent = true;
	if (plan->can_only_skip)
		return;					/* it will do nothing, or fail */
	ereport(NOTICE,
			(errmsg("%s runs without CONCURRENTLY, since all members have to change at the same place in the log", plan->tag),
			 errdetail("Writers of the table wait until it is done.")));
}

void
ddl_search(DdlPlan *plan)
{
	if (plan->ops->relation != 0)
		ddl_search_name(plan, DDL_FIELD(RangeVar *, plan, relation));
	DDL_STEP(plan, search);
	plan->replicated |= OidIsValid(plan->joins);
}

/*
 * The way in which the statement reaches the other members. Its row knows what the text says;
 * the relations that it names, the settings and this member's state decide the rest.
 */
static DdlRoute
choose_route(DdlPlan *plan)
{
	DdlRoute	route = plan->route;

	if (route == DDL_MAINTENANCE || route == DDL_REFRESH)
		return route == DDL_REFRESH && is_for_cluster() ? DDL_REFRESH : DDL_MAINTENANCE;
	if (plan->temporary > 0 && plan->permanent == 0)
		return DDL_NONE;
	if (!plan->replicated && (route == DDL_LOCAL || !is_for_cluster()))
	{
		if (ddl_forced)
			ddl_refuse(psprintf("%s cannot be replicated", plan->tag),
					   "Run it on each server separately.");
		return DDL_LOCAL;
	}
	Assert(route == DDL_REPLICATED || route == DDL_CONCURRENTLY);
	if (quorum_replicate_ddl == QUORUM_DDL_OFF && !ddl_forced)
		ddl_refuse(psprintf("%s on a replicated table must go through the cluster", plan->tag),
				   "Use quorum.execute_ddl, or set quorum.replicate_ddl to \"all\".");
	return route;
}

static void
lock_tables(DdlPlan *plan)
{
	if (plan->light || plan->can_only_skip || !ddl_is_permitted(plan))
		return;
	if (OidIsValid(plan->type) && !compat_owns_type(plan->type, GetUserId()))
		plan->type = InvalidOid;
	plan->rewound = features_lock_tables(plan->type, plan->relids, plan->lockmode);
	ddl_lock_statement(plan);
	/* a statement of an event trigger finds them rewound already */
	for (DdlPlan *outer = plan->outer; outer != NULL; outer = outer->outer)
		plan->rewound = list_difference_int(plan->rewound, outer->rewound);
	FEATURES_CALL(rewind_tables, plan->rewound);
}

void
ddl_note_start(DdlPlan *plan)
{
	CommandCounterIncrement();
	plan->first_command = GetCurrentCommandId(false);
	plan->wal_end = XactLastRecEnd;
}

/* Before a statement that goes into the log. */
static void
begin_replicated(DdlPlan *plan)
{
	/* One that may change nothing can stand beside ordinary changes, so ddl_done() decides. */
	if (plan->replicated && !IsA(plan->stmt, GrantStmt) && !ddl_is_conditional(plan))
		mixed_replicated_change();
	send_outer(plan->outer);
	if (OidIsValid(plan->joins))
	{
		/* as a replicated table it is changed on all members */
		table_command_add(plan->joins, ROWS_HERE);
		ddl_search(plan);
	}
	Assert(list_length(plan->relids) == list_length(plan->table_ids));
	DDL_STEP(plan, prepare);
	lock_tables(plan);
	DDL_STEP(plan, before);
	DDL_STEP(plan, analyze);
	ddlkeys_begin(plan);
	plan->type_oids = makeStringInfo();
	ddl_note_start(plan);
}

/* Only the search tells whether the statement needs the cluster, and so has to wait. */
static void
search_current_catalog(DdlPlan *plan)
{
	DdlPlan		probe = *plan;

	ddl_search(&probe);
	if (choose_route(&probe) > DDL_LOCAL)
	{
		node_require(NEED_CHANGE);
		ddl_await_cluster(plan);
	}
	if (node_may(NEED_MEMBERSHIP) && !XactReadOnly)
		plan->job_objects = indexjob_settle_at_origin(plan);
	ddl_search(plan);
}

/* The statement text for other members; NULL if it created only temporary objects. */
static char *
ddl_text(const DdlPlan *plan)
{
	if (ddlkeys_only_temporary(plan))
		return NULL;

	/*
	 * a view of a temporary table is one, too; ALTER TABLE makes indexes of
	 * temporary children again
	 */
	if (ddl_summarize(plan->stmt).altered == NULL && OidIsValid(plan->made) &&
		SearchSysCacheExists1(RELOID, ObjectIdGetDatum(plan->made)) && get_rel_persistence(plan->made) == RELPERSISTENCE_TEMP)
		return NULL;
	return trigger_names_replace(plan->stmt, plan->ops->text ? plan->ops->text(plan) : ddl_text_as_written(plan));
}

void
ddl_examine(DdlPlan *plan, bool is_top_level)
{
	Assert(!replication_is_applying());
	Assert(plan->route >= DDL_MAINTENANCE);
	plan->depth = ddl_utility_depth;
	plan->tag = GetCommandTagName(CreateCommandTag(plan->stmt));
	ddlkeys_note_utility();
	uncaptured_before_statement();
	if (plan->route != DDL_MAINTENANCE && plan->route != DDL_REFRESH)
		search_current_catalog(plan);

	plan->route = choose_route(plan);
	if (plan->route > DDL_LOCAL || (plan->route != DDL_MAINTENANCE && node_in_cluster()))
		plan->issuer = ddl_issuer_now();
	if (plan->route == DDL_NONE)
		return;
	if (plan->route > DDL_LOCAL)
	{
		node_require(NEED_CHANGE);
		if (!plan->can_only_skip)
			writer_require();
	}
	if (plan->route > DDL_LOCAL && plan->lacks_text)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("an extension has changed or built this %s, and it cannot be replicated", plan->tag),
				 errdetail("The other members run the text of a statement. This one differs from its text in more than names."),
				 errhint("If the extension changes statements in a hook, list it before pg_quorum in shared_preload_libraries.")));
	DDL_STEP(plan, check);
	if (plan->route > DDL_LOCAL && plan->ops->make_plain != NULL)
		make_plain(plan, is_top_level);

	if (plan->route == DDL_MAINTENANCE)
		DDL_STEP(plan, prepare);
	else if (plan->route == DDL_REFRESH)
		DDL_STEP(plan, before);
	else if (plan->route == DDL_LOCAL)
	{
		mixed_local_ddl(plan->tag);
		if (IsA(plan->stmt, AlterExtensionStmt))
			own_update_prepare(castNode(AlterExtensionStmt, plan->stmt));
	}
	else if (plan->route == DDL_REPLICATED)
		begin_replicated(plan);
	else if (plan->route == DDL_CONCURRENTLY)
	{
		if (IsA(plan->stmt, IndexStmt))
			ddltrial_before_job(ddl_relid(castNode(IndexStmt, plan->stmt)->relation),
								ddl_text(plan));
		plan->job = indexjob_before(plan->stmt);
	}
}

/* Leaves in plan->reached those of its relations that the role owns. */
static void
search_owned(DdlPlan *plan)
{
	ddl_search(plan);
	foreach_oid(relid, list_concat_copy(plan->relids, plan->named))
	{
		if (compat_owns_relation(relid, GetUserId()))
			plan->reached = lappend_oid(plan->reached, relid);
	}
}

/*
 * The steps so far hold if the statement still concerns this server alone. Or else, if it
 * still means the same relations, and has gained no right to change them.
 */
static bool
examination_holds(const DdlPlan *plan)
{
	DdlPlan		former = ddl_plan(plan->pstmt, plan->query);
	DdlPlan		current = former;

	current.tag = plan->tag;
	search_owned(&current);
	if (plan->route == DDL_NONE || plan->route == DDL_LOCAL)
		return choose_route(&current) <= DDL_LOCAL;
	if ((current.temporary > 0) != (plan->temporary > 0) ||
		(plan->ops->analyze != NULL && list_difference_oid(current.relids, plan->relids) != NIL))
		return false;
	if (ddl_is_issuer_now(plan->issuer))
		return true;			/* the trigger's own statements are sent first */
	former.issuer = plan->issuer;
	ddl_as_issuer(&former, search_owned);
	return equal(former.relids, current.relids) && equal(former.named, current.named) && former.type == current.type &&
		list_difference_oid(current.reached, former.reached) == NIL;
}

/* After a ddl_command_start trigger. */
void
ddl_follow_issuer(DdlPlan *plan)
{
	MemoryContext old;

	CommandCounterIncrement();
	if (!examination_holds(plan))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("an event trigger has changed the role or the search path of this %s, or its objects, and it cannot be replicated", plan->tag),
				 errdetail("The statement now names other relations, or its role has become their owner."),
				 errhint("Make that change before the statement.")));
	if (plan->route == DDL_CONCURRENTLY)
		plan->job = indexjob_before(plan->stmt);

	old = MemoryContextSwitchTo(GetMemoryChunkContext(plan->issuer));
	if (plan->route == DDL_REPLICATED)
		DDL_STEP(plan, analyze);
	if (!ddl_is_issuer_now(plan->issuer))
	{
		plan->issuer = ddl_issuer_now();
		if (plan->route == DDL_REPLICATED)
			ddlkeys_begin(plan);
	}
	MemoryContextSwitchTo(old);
}

/* ---------- after ---------- */

/* One that becomes replicated when the transaction commits. */
static bool
names_new_table(const DdlPlan *plan)
{
	ListCell   *lc;

	foreach(lc, plan->named)
	{
		if (newtables_will_be_replicated(lfirst_oid(lc)))
			return true;
	}
	return false;
}

/* What the hook has reported, what the statement names, and the indexes that a partitioned one has taken. */
static void
note_touched(const DdlPlan *plan, const List *changed)
{
	List	   *relids = lappend_oid(list_concat_copy(plan->relids, plan->named), plan->made);

	foreach_ptr(const ObjectAddress, object, changed)
	{
		ddl_note_touched(object->classId, object->objectId);
		if (object->classId == RelationRelationId && get_rel_relkind(object->objectId) == RELKIND_PARTITIONED_INDEX)
			relids = list_concat(relids, find_all_inheritors(object->objectId, NoLock, NULL));
	}
	foreach_oid(relid, relids)
		ddl_note_touched(RelationRelationId, relid);
}

static void
send_statement(DdlPlan *plan)
{
	const List *changed = plan->changed;
	char	   *text;
	ListCell   *id;
	ListCell   *relid;

	CommandCounterIncrement();
	text = ddl_text(plan);

	if (text == NULL)
		return;
	if (IsA(plan->stmt, GrantStmt))
		grant_examine(plan);
	if (plan->can_only_skip && plan->effect != GRANT_CHANGES_NOTHING)
		writer_require();		/* which ddl_examine() has left out */
	midway_check(plan);
	index_names_send(plan);
	ddlkeys_end(plan);
	forboth(id, plan->table_ids, relid, plan->relids)
	{
		keys_check_table(lfirst_oid(relid));
		FEATURES_CALL(table_event, TABLE_ALTERED, lfirst_oid(relid));
		if (plan->light)
			keys_add_table_light((uint32) lfirst_int(id), lfirst_oid(relid));
		else
			keys_add_table_as_locked((uint32) lfirst_int(id), lfirst_oid(relid));
	}

	/* Its keys stand for the catalog rows that it has locked. They count only if the transaction is proposed anyway. */
	if (plan->effect == GRANT_CHANGES_NOTHING)
		return;

	ddlrows_empty(plan);
	ddl_add_setting(plan, SCRIPT_SETTINGS, plan->ops->runs_script ? script_settings_pack() : NULL);
	ddl_add_setting(plan, TYPE_OIDS, plan->type_oids->data);
	ddl_add_setting(plan, PRIVILEGE_CHANGES, plan->privilege_changes);
	ddl_add_setting(plan, "session_replication_role", plan->needs_triggers ? "origin" : NULL);
	if (plan->sent_as_own)
		ddl_put_own_statement(text);
	else
		ddl_put_statement(text, !plan->replicated && !names_new_table(plan), plan->settings);
	equal_indexes_send(changed);
	note_touched(plan, changed);
	ddlguard_forget_dropped_tables();
	ddl_note_catalog(plan->stmt);
	ddlrows_fill(plan);
	if (plan->ops->runs_script)
		viewrows_send_scripted(plan->start_index);
	if (plan->replicated && OidIsValid(plan->made))
		table_command_check_partitions(plan->made);
	DDL_STEP(plan, sent);
}

/* A statement that changed nothing (IF EXISTS, IF NOT EXISTS) has written nothing either. */
void
ddl_send(DdlPlan *plan)
{
	midway_end(plan);
	if (plan->route == DDL_REPLICATED && !plan->sent && ddl_has_skipped(plan))
		return;
	if (plan->sent || plan->route <= DDL_LOCAL || (plan->route == DDL_REPLICATED && XactLastRecEnd == plan->wal_end))
		return;
	Assert(plan->issuer != NULL);
	plan->sent = true;
	if (plan->route == DDL_REFRESH)
		midway_check(plan);
	if (plan->route == DDL_CONCURRENTLY)
		indexjob_after(plan->stmt, plan->job);
	else
		ddl_as_issuer(plan, plan->route == DDL_REFRESH ? plan->ops->sent : send_statement);
}

void
ddl_done(DdlPlan *plan)
{
	Assert(ddl_running == plan->outer);
	Assert(!plan->unfinished);
	Assert((plan->job != NULL) == (plan->route == DDL_CONCURRENTLY));
	Assert(plan->rewound == NIL || plan->route == DDL_REPLICATED);
	ddl_send(plan);
	if (plan->route == DDL_REPLICATED)
	{
		if (!plan->sent || plan->effect == GRANT_CHANGES_NOTHING)
			ddl_require_current_catalog(plan);
		else if (plan->replicated)
			mixed_replicated_change();
		indexjob_follow(plan->job_objects);
		FEATURES_CALL(schema_event, SCHEMA_CHANGE_SENT, plan->stmt);
	}
	if (plan->route == DDL_LOCAL)
	{
		FEATURES_CALL(schema_event, SCHEMA_CHANGE_LOCAL, plan->stmt);
		origin_note_local();
	}
	FEATURES_CALL(replay_tables, plan->rewound);
	uncaptured_after_statement();
}

void
ddl_note_catalog(Node *stmt)
{
	origin_note_replicated(stmt);
	if (ddl_ops(stmt)->done != NULL)
		ddl_ops(stmt)->done(stmt);
}

/* ---------- execute_ddl ---------- */

/*
 * execute_ddl(sql) - run schema statements here now, on the other members at
 * commit, whatever quorum.replicate_ddl says. Rights as for the statements.
 */
Datum
quorum_execute_ddl(PG_FUNCTION_ARGS)
{
	char	   *sql = text_to_cstring(PG_GETARG_TEXT_PP(0));
	List	   *statements;
	ListCell   *lc;
	bool		saved = ddl_forced;
	int			result;

	node_require(NEED_MEMBERSHIP);
	require_replicated_database();
	statements = pg_parse_query(sql);
	foreach(lc, statements)
	{
		Node	   *stmt = lfirst_node(RawStmt, lc)->stmt;

		if (GetCommandLogLevel(stmt) != LOGSTMT_DDL || ddl_route(stmt) == DDL_MAINTENANCE || ddl_route(stmt) == DDL_REFRESH)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("%s is not a schema statement that can be replicated",
							GetCommandTagName(CreateCommandTag(stmt))),
					 errhint("Row changes are replicated automatically; run maintenance on each server.")));
	}
	if (statements == NIL)
		PG_RETURN_VOID();

	if (SPI_connect() != SPI_OK_CONNECT)
		elog(ERROR, "SPI_connect failed");
	ddl_forced = true;
	PG_TRY();
	{
		result = SPI_execute(sql, false, 0);
	}
	PG_FINALLY();
	{
		ddl_forced = saved;
	}
	PG_END_TRY();
	if (result < 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the statement cannot be run by quorum.execute_ddl: %s",
						SPI_result_code_string(result))));
	SPI_finish();
	PG_RETURN_VOID();
}
