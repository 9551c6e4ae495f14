/*-------------------------------------------------------------------------
 *
 * ddl.c
 *		Deciding which schema statements are replicated, and how.
 *
 * A statement first runs locally, inside its transaction. It is then appended
 * to the write set as text (ddl_text.c), with its role, search_path and
 * settings (ddl_record.c), and with keys for what it changed (ddl_keys.c).
 * Every other member's apply worker runs it at the same position among the row
 * changes.
 *
 * If a statement computes row values that could differ between members (a
 * volatile default, USING), the others run it on an empty table and then
 * receive our rows (ddl_rows.c). New tables become replicated when the
 * transaction commits (new_tables.c).
 *
 * Indirect effects on replicated tables (DROP ... CASCADE, DROP OWNED) are
 * seen by the object access hook (ddl_guard.c), which adds their keys.
 *
 * A nested statement, typically from an event trigger, is replicated
 * separately, since event triggers do not fire in the apply worker. It follows
 * the outer statement if that has already changed something
 * (statement_triggers.c). Extension scripts run as part of CREATE or ALTER
 * EXTENSION.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parser.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "apply/apply.h"
#include "compat.h"
#include "feature.h"
#include "node/session.h"
#include "rows/capture.h"
#include "ddl/ddl.h"
#include "ddl/ddl_internal.h"
#include "ddl/table_commands.h"
#include "ddl/ddl_lock.h"
#include "ddl/ddl_trial.h"
#include "ddl/concurrent_index.h"
#include "ddl/schema_commands.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_execute_ddl);

int			ddl_depth = 0;
int			ddl_utility_depth = 0;
bool		ddl_forced = false;
DdlPlan    *ddl_running = NULL;

/* ---------- what travels ---------- */

/* CLUSTER ... USING marks the index, which is a change of the schema. */
static bool
marks_index(const ClusterStmt *stmt)
{
	Oid			relid = stmt->indexname ? RangeVarGetRelid(stmt->relation, NoLock, true) : InvalidOid;
	Oid			index = OidIsValid(relid) ? get_relname_relid(stmt->indexname, get_rel_namespace(relid)) : InvalidOid;

	return quorum_replicate_ddl != QUORUM_DDL_OFF && get_rel_relkind(index) == RELKIND_INDEX &&
		get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE && !IsCatalogRelationOid(relid) && !get_index_isclustered(index);
}

static bool
is_maintenance(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_ClusterStmt:
			return !marks_index((ClusterStmt *) stmt);
		case T_VacuumStmt:
		case T_ReindexStmt:
		case T_RefreshMatViewStmt:
			return true;
		default:
			return false;
	}
}

static bool
is_this_database(const char *name)
{
	return strcmp(name, quorum_database) == 0;
}

/* name: looked at for databases only. */
static bool
is_local_object(ObjectType type, Node *name)
{
	return type == OBJECT_TABLESPACE || type == OBJECT_SUBSCRIPTION ||
		(type == OBJECT_DATABASE && (name == NULL || !is_this_database(strVal(name))));
}

/*
 * Does this statement affect only this server: other databases, tablespaces,
 * configuration or subscriptions?
 */
static bool
is_local_statement(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_AlterDatabaseStmt:
			return !is_this_database(((AlterDatabaseStmt *) stmt)->dbname);
		case T_AlterDatabaseSetStmt:
			return !is_this_database(((AlterDatabaseSetStmt *) stmt)->dbname);
		case T_AlterRoleSetStmt:
			return ((AlterRoleSetStmt *) stmt)->database && !is_this_database(((AlterRoleSetStmt *) stmt)->database);
		case T_RenameStmt:
			return is_local_object(((RenameStmt *) stmt)->renameType, NULL);
		case T_AlterOwnerStmt:
			return is_local_object(((AlterOwnerStmt *) stmt)->objectType, ((AlterOwnerStmt *) stmt)->object);
		case T_GrantStmt:
			return is_local_object(((GrantStmt *) stmt)->objtype, NULL) &&
				(((GrantStmt *) stmt)->objtype != OBJECT_DATABASE ||
				 !list_member(((GrantStmt *) stmt)->objects, makeString(quorum_database)));
		case T_CommentStmt:
			return is_local_object(((CommentStmt *) stmt)->objtype, ((CommentStmt *) stmt)->object);
		case T_SecLabelStmt:
			return is_local_object(((SecLabelStmt *) stmt)->objtype, ((SecLabelStmt *) stmt)->object);
		case T_AlterExtensionStmt:
			/* members are upgraded one by one */
			return strcmp(((AlterExtensionStmt *) stmt)->extname, "pg_quorum") == 0;
		case T_AlterDatabaseRefreshCollStmt:
		case T_CreatedbStmt:
		case T_DropdbStmt:
		case T_CreateTableSpaceStmt:
		case T_DropTableSpaceStmt:
		case T_AlterTableSpaceOptionsStmt:
		case T_AlterSystemStmt:
		case T_CreateSubscriptionStmt:
		case T_AlterSubscriptionStmt:
		case T_DropSubscriptionStmt:
		case T_LoadStmt:
			return true;
		default:
			return false;
	}
}

static void
lock_tables(DdlPlan *plan)
{
	ddl_reach(plan, plan->pstmt->utilityStmt);
	ddl_lock_acquire_reached(plan->pstmt->utilityStmt, plan->relids, plan->reached);
}

/* ---------- tables that change sides ---------- */

/*
 * If privileges are missing we do nothing in advance, and let the statement
 * fail.
 */
static bool
is_ordinary(Oid relid)
{
	return OidIsValid(relid) && compat_owns_relation(relid, GetUserId()) && tables_id_of_oid(relid) == 0 && !newtables_will_be_replicated(relid) &&
		get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT &&
		(get_rel_relkind(relid) == RELKIND_RELATION || get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE);
}

/* The new table that has to become replicated now, since it gets a replicated partition. */
static Oid
root_that_joins(const RangeVar *parent, const RangeVar *partition)
{
	Oid			root = RangeVarGetRelid(parent, NoLock, true);
	Oid			relid = RangeVarGetRelid(partition, NoLock, true);

	if (get_rel_relkind(root) != RELKIND_PARTITIONED_TABLE || !OidIsValid(relid) || get_rel_relispartition(relid) ||
		tables_id_of_oid(root) != 0 || tables_id_of_oid(relid) == 0)
		return InvalidOid;
	while (get_rel_relispartition(root))
		root = get_partition_parent(root, true);
	if (!newtables_will_be_replicated(root))
		ddl_refuse(psprintf("replicated table \"%s\" cannot be a partition of \"%s\", which is not replicated",
							partition->relname, parent->relname),
				   "Add the partitioned table with quorum.add_table first.");
	return root;
}

/* A table that the statement makes one of a replicated schema, or the child or root of a replicated table. */
static Oid
table_that_joins(Node *stmt)
{
	ListCell   *lc;
	Oid			relid = InvalidOid;

	if (IsA(stmt, AlterObjectSchemaStmt) && ((AlterObjectSchemaStmt *) stmt)->objectType == OBJECT_TABLE)
	{
		Oid			schema = get_namespace_oid(((AlterObjectSchemaStmt *) stmt)->newschema, true);

		if (OidIsValid(schema) && schema_is_replicated(schema))
			relid = RangeVarGetRelid(((AlterObjectSchemaStmt *) stmt)->relation, NoLock, true);
	}
	else if (IsA(stmt, AlterTableStmt))
		foreach(lc, ((AlterTableStmt *) stmt)->cmds)
	{
		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);
		Oid			parent;

		if (command->subtype == AT_AttachPartition)
			return root_that_joins(((AlterTableStmt *) stmt)->relation, ((PartitionCmd *) command->def)->name);
		if (command->subtype != AT_AddInherit)
			continue;
		parent = RangeVarGetRelid((RangeVar *) command->def, NoLock, true);
		if (OidIsValid(parent) && tables_id_of_oid(parent) != 0)
			relid = RangeVarGetRelid(((AlterTableStmt *) stmt)->relation, NoLock, true);
	}
	return is_ordinary(relid) ? relid : InvalidOid;
}

/*
 * Before: a table that becomes a partition of a replicated one brings the same rows
 * along on all members, and loses its own number to that of its root. What becomes unlogged is
 * replicated no more.
 */
static void
leave_as_tables(DdlPlan *plan, const AlterTableStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);
		Oid			relid = InvalidOid;

		if (command->subtype == AT_AttachPartition && IsA(command->def, PartitionCmd))
		{
			relid = RangeVarGetRelid(((PartitionCmd *) command->def)->name, NoLock, true);
			if (OidIsValid(relid) && tables_id_of_oid(relid) != 0)
				lock_tables(plan);	/* while it has its number */
			else if (is_ordinary(relid) && table_command_rows_are_equal(relid))
				table_command_add_replacing(relid);
			else if (is_ordinary(relid) || (OidIsValid(relid) && newtables_will_be_replicated(relid)))
				table_command_add(relid);
		}
		else if (command->subtype == AT_SetUnLogged)
		{
			relid = RangeVarGetRelid(stmt->relation, NoLock, true);
			/* PostgreSQL accepts it for a partitioned table, and does nothing */
			if (get_rel_relkind(relid) != RELKIND_RELATION)
				continue;
			lock_tables(plan);
			ereport(NOTICE,
					(errmsg("table \"%s\" is not replicated any more, since it becomes unlogged", stmt->relation->relname)));
		}
		if (OidIsValid(relid) && compat_owns_relation(relid, GetUserId()) && tables_id_of_oid(relid) != 0)
			table_command_remove(relid);
	}
}

/* After: detached partitions and tables that are logged again may belong to a replicated schema. */
static void
note_eligible_tables(const AlterTableStmt *stmt, bool replicated)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);
		Oid			relid = InvalidOid;

		if (replicated && command->subtype == AT_DetachPartition && IsA(command->def, PartitionCmd))
		{
			relid = RangeVarGetRelid(((PartitionCmd *) command->def)->name, NoLock, true);
			if (OidIsValid(relid) && get_rel_relkind(relid) != RELKIND_FOREIGN_TABLE &&
				schema_is_replicated(get_rel_namespace(relid)))
				table_command_add_same(relid);
		}
		else if (command->subtype == AT_SetLogged || (replicated && command->subtype == AT_AddInherit))
		{
			relid = RangeVarGetRelid(stmt->relation, NoLock, true);
			if (OidIsValid(relid))
				newtables_note(relid);
			if (command->subtype == AT_SetLogged && newtables_will_be_replicated(relid) && !get_rel_relispartition(relid))
				table_command_add_replacing(relid);
		}
	}
}

/* ---------- CONCURRENTLY ---------- */

static bool
is_unique_index(const DropStmt *stmt)
{
	Oid			relid = RangeVarGetRelid(makeRangeVarFromNameList(linitial(stmt->objects)), NoLock, true);
	Relation	index;
	bool		unique;

	if (!OidIsValid(relid) || get_rel_relkind(relid) != RELKIND_INDEX)
		return false;
	index = relation_open(relid, AccessShareLock);
	unique = index->rd_index->indisunique;
	relation_close(index, AccessShareLock);
	return unique;
}

/*
 * All members have to enforce a unique index, and to route rows to a partition,
 * from the same place in the log on. So do they any index of an asynchronous table, since
 * a merge rejects the rows that it cannot take. These run without that keyword, on every member.
 *
 * Returns PostgreSQL's name for the command if the keyword was removed, else NULL.
 */
static const char *
drop_concurrently(Node *stmt, bool asynchronous)
{
	ListCell   *lc;

	if (IsA(stmt, IndexStmt) && ((IndexStmt *) stmt)->concurrent && (asynchronous || ((IndexStmt *) stmt)->unique))
	{
		((IndexStmt *) stmt)->concurrent = false;
		return "CREATE INDEX CONCURRENTLY";
	}
	if (IsA(stmt, DropStmt) && ((DropStmt *) stmt)->concurrent && (asynchronous || is_unique_index((DropStmt *) stmt)))
	{
		((DropStmt *) stmt)->concurrent = false;
		return "DROP INDEX CONCURRENTLY";
	}
	if (IsA(stmt, AlterTableStmt))
		foreach(lc, ((AlterTableStmt *) stmt)->cmds)
	{
		PartitionCmd *command = (PartitionCmd *) lfirst_node(AlterTableCmd, lc)->def;

		if (lfirst_node(AlterTableCmd, lc)->subtype != AT_DetachPartition || !command->concurrent)
			continue;
		command->concurrent = false;
		return "ALTER TABLE ... DETACH CONCURRENTLY";
	}
	return NULL;
}

static void
make_plain(DdlPlan *plan, bool is_top_level)
{
	PlannedStmt *copy = copyObject(plan->pstmt);
	bool		asynchronous = plan->relids != NIL && tables_is_asynchronous_oid(linitial_oid(plan->relids));
	const char *command = drop_concurrently(copy->utilityStmt, asynchronous);

	if (command == NULL)
		return;
	PreventInTransactionBlock(is_top_level, command);
	plan->pstmt = copy;
	ereport(NOTICE,
			(errmsg("%s runs without CONCURRENTLY, since all members have to change at the same place in the log", plan->tag),
			 errdetail("Writers of the table wait until it is done.")));
}

/* ---------- before ---------- */

/* Some of what is dropped may be temporary: their places in the list. */
static List *
find_temporary(const DropStmt *stmt)
{
	List	   *places = NIL;
	ListCell   *lc;

	switch (stmt->removeType)
	{
		case OBJECT_TABLE:
		case OBJECT_VIEW:
		case OBJECT_SEQUENCE:
		case OBJECT_INDEX:
			break;
		default:
			return NIL;
	}
	foreach(lc, stmt->objects)
	{
		Oid			relid = RangeVarGetRelid(makeRangeVarFromNameList(lfirst(lc)), NoLock, true);

		if (OidIsValid(relid) && get_rel_persistence(relid) == RELPERSISTENCE_TEMP)
			places = lappend_int(places, foreach_current_index(lc));
	}
	return places;
}

/* What the statements around this one have changed comes before what it changes. */
static void
send_outer(DdlPlan *outer)
{
	if (outer == NULL)
		return;
	send_outer(outer->outer);
	/* a function of a default or a query runs in the middle of its statement */
	if (outer->kind == DDL_REPLICATED && !outer->unfinished && !outer->calls_functions)
		ddl_send(outer);
}

/*
 * Does this statement concern the other members, although it names no replicated
 * table? Then a member that cannot act must refuse it.
 */
static bool
is_for_cluster(Node *stmt)
{
	if (is_local_statement(stmt) || !node_in_cluster())
		return false;
	if (node_is_member())
		return true;
	if (IsA(stmt, DropStmt) && leave_drops_extension((DropStmt *) stmt))
		return false;
	/* It exists already; IF NOT EXISTS is what prepares any server for a join. */
	if (IsA(stmt, CreateExtensionStmt) && strcmp(((CreateExtensionStmt *) stmt)->extname, "pg_quorum") == 0)
		return false;
	if (version_fits())
		return true;

	/* A catalog of another version does not say what is replicated. */
	ereport(WARNING,
			(errmsg("this statement takes effect on this server only"),
			 errdetail("pg_quorum is not running: %s.", version_advice())));
	return false;
}

void
ddl_examine(PlannedStmt *pstmt, const char *query, bool is_top_level, DdlPlan *plan)
{
	Node	   *stmt = pstmt->utilityStmt;
	DdlSearch	search = {plan, 0, 0, 0};
	bool		all = ddl_forced || quorum_replicate_ddl == QUORUM_DDL_ALL;
	Oid			joins;

	memset(plan, 0, sizeof(*plan));
	plan->pstmt = pstmt;
	if (IsA(stmt, ExplainStmt))
	{
		/* EXPLAIN ANALYZE CREATE TABLE AS creates the table */
		plan->pstmt = copyObject(pstmt);
		stmt = castNode(Query, ((ExplainStmt *) plan->pstmt->utilityStmt)->query)->utilityStmt;
		plan->pstmt->utilityStmt = stmt;
		if (IsA(stmt, ExecuteStmt) && node_in_cluster())
			ddl_refuse("EXPLAIN ANALYZE of a prepared SELECT INTO cannot be replicated",
					   "Use EXPLAIN ANALYZE CREATE TABLE ... AS EXECUTE.");
		if (!IsA(stmt, CreateTableAsStmt))
			return;
	}
	plan->query = query;
	plan->outer = ddl_running;
	plan->depth = ddl_utility_depth;
	ddlkeys_note_utility();
	if (IsA(stmt, DropStmt))
		leave_before_drop((DropStmt *) stmt);

	/*
	 * VACUUM marks pages all-visible only if their commits are flushed, and
	 * ours are asynchronous
	 */
	if (IsA(stmt, VacuumStmt) && node_is_member())
		(void) replorigin_get_progress(ordercommit_origin(), true);
	if (is_maintenance(stmt))
	{
		plan->kind = DDL_MAINTENANCE;
		plan->refreshes = IsA(stmt, RefreshMatViewStmt) && all && is_for_cluster(stmt);
		if (plan->refreshes)
			node_require_member();
		return;
	}
	if (GetCommandLogLevel(stmt) != LOGSTMT_DDL)
		return;
	plan->tag = GetCommandTagName(CreateCommandTag(stmt));
	if (node_in_cluster() && node_is_member() && !XactReadOnly)
		plan->job_objects = indexjob_settle_at_origin(stmt, ddl_text_as_written(plan));
	ddl_search(&search, stmt);
	if (search.temporary > 0 && search.permanent == 0)
		return;

	joins = node_is_member() ? table_that_joins(stmt) : InvalidOid;
	if (OidIsValid(joins))
		plan->replicated = true;
	if (!plan->replicated && (!all || !is_for_cluster(stmt)))
	{
		if (ddl_forced)
			ddl_refuse(psprintf("%s cannot be replicated", plan->tag),
					   "Run it on each server separately.");
		plan->kind = DDL_LOCAL;
		ddl_check_statement(stmt, false);
		mixed_local_ddl(plan->tag);
		return;
	}
	if (plan->replicated && quorum_replicate_ddl == QUORUM_DDL_OFF && !ddl_forced)
		ddl_refuse(psprintf("%s on a replicated table must go through the cluster", plan->tag),
				   "Use quorum.execute_ddl, or set quorum.replicate_ddl to \"all\".");

	node_require_member();
	if (IsA(stmt, GrantStmt) && search.temporary > 0)
		ddl_refuse(psprintf("%s on both temporary and permanent relations cannot be replicated", plan->tag),
				   "Use a separate statement for the temporary ones.");
	if (IsA(stmt, CreateFunctionStmt))
		ddl_check_signature((CreateFunctionStmt *) stmt);
	ddl_check_statement(stmt, plan->replicated);
	make_plain(plan, is_top_level);
	stmt = plan->pstmt->utilityStmt;
	if (IsA(stmt, IndexStmt) && ((IndexStmt *) stmt)->unique && plan->relids != NIL &&
		tables_is_asynchronous_oid(linitial_oid(plan->relids)))
		ddl_refuse("an asynchronous table cannot have a unique index besides its primary key",
				   "Make the table synchronous first.");
	if (indexjob_is(stmt))
	{
		if (IsA(stmt, IndexStmt))
			ddltrial_before_job(ddl_text(plan));
		plan->job = indexjob_before(stmt);
		plan->kind = DDL_CONCURRENTLY;
		return;
	}
	if (plan->replicated)
		mixed_replicated_change();
	send_outer(plan->outer);
	if (OidIsValid(joins))
	{
		/* as a replicated table it is changed on all members */
		table_command_add(joins);
		ddl_search(&search, stmt);
	}
	if (IsA(stmt, AlterTableStmt) && plan->replicated)
		leave_as_tables(plan, (AlterTableStmt *) stmt);
	if (!plan->light)
	{
		plan->rewound = features_lock_tables(stmt, plan->relids, ddl_statement_lock_mode(stmt));
		lock_tables(plan);
		/* a statement of an event trigger finds them rewound already */
		for (DdlPlan *outer = plan->outer; outer != NULL; outer = outer->outer)
			plan->rewound = list_difference_int(plan->rewound, outer->rewound);
		FEATURES_CALL(rewind_tables, plan->rewound);
	}
	if (IsA(stmt, DropStmt))
		plan->dropped_temporary = find_temporary((DropStmt *) stmt);
	if (IsA(stmt, AlterTableStmt))
		ddlrows_before(plan);
	/* PostgreSQL may set skipData while it runs the statement */
	plan->fills_view = IsA(stmt, CreateTableAsStmt) && ((CreateTableAsStmt *) stmt)->objtype == OBJECT_MATVIEW &&
		!((CreateTableAsStmt *) stmt)->into->skipData;
	ddlkeys_begin(plan);
	plan->issuer = ddl_issuer_now();
	plan->wal_end = XactLastRecEnd;
	plan->kind = DDL_REPLICATED;
}

/* ---------- after ---------- */

/*
 * Have the other members refresh a materialized view from their own tables.
 * They use a background worker, since it may take long.
 */
static void
send_refresh(const RangeVar *name, bool concurrent, bool skip_data)
{
	Oid			view = RangeVarGetRelid(name, NoLock, true);

	if (!OidIsValid(view))
		return;
	keys_add_catalog(false);
	ddl_put_own_statement(indexjob_refresh_call(view, concurrent, skip_data));
}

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

static void
send_statement(DdlPlan *plan)
{
	Node	   *stmt = plan->pstmt->utilityStmt;
	char	   *text;
	ListCell   *id;
	ListCell   *relid;

	CommandCounterIncrement();
	text = ddl_text(plan);

	if (text == NULL)
		return;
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
	ddlrows_empty(plan);
	ddl_put_statement(text, !plan->replicated && !names_new_table(plan));
	ddlguard_forget_dropped_tables();
	ddl_note_catalog(stmt);
	ddlrows_fill(plan);
	ddlrows_note_scans(plan);
	if (plan->fills_view)
		send_refresh(((CreateTableAsStmt *) stmt)->into->rel, false, false);
	if (plan->replicated && OidIsValid(plan->made))
		table_command_check_partitions(plan->made);
	if (IsA(stmt, AlterTableStmt))
		note_eligible_tables((AlterTableStmt *) stmt, plan->replicated);
}

/* A statement that changed nothing (IF EXISTS, IF NOT EXISTS) has written nothing either. */
void
ddl_send(DdlPlan *plan)
{
	if (plan->sent || XactLastRecEnd == plan->wal_end)
		return;
	plan->sent = true;
	ddl_as_issuer(plan, send_statement);
}

void
ddl_done(DdlPlan *plan)
{
	if (plan->kind == DDL_CONCURRENTLY)
		indexjob_after(plan->pstmt->utilityStmt, plan->job);
	if (plan->kind == DDL_REPLICATED)
	{
		ddl_send(plan);
		indexjob_follow(plan->job_objects);
		FEATURES_CALL(schema_event, SCHEMA_CHANGE_SENT, plan->pstmt->utilityStmt);
	}
	if (plan->kind == DDL_LOCAL)
	{
		FEATURES_CALL(schema_event, SCHEMA_CHANGE_LOCAL, plan->pstmt->utilityStmt);
		origin_note_local();
	}
	FEATURES_CALL(replay_tables, plan->rewound);
	if (plan->refreshes)
		send_refresh(((RefreshMatViewStmt *) plan->pstmt->utilityStmt)->relation,
					 ((RefreshMatViewStmt *) plan->pstmt->utilityStmt)->concurrent,
					 ((RefreshMatViewStmt *) plan->pstmt->utilityStmt)->skipData);
}

/* All triggers at once are the user's; ours stay as they are. */
static void
keep_own_triggers(const AlterTableStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		switch (lfirst_node(AlterTableCmd, lc)->subtype)
		{
			case AT_EnableTrigAll:
			case AT_EnableTrigUser:
			case AT_DisableTrigAll:
			case AT_DisableTrigUser:
				table_command_enable_triggers(RangeVarGetRelid(stmt->relation, NoLock, true));
				return;
			default:
				break;
		}
	}
}

void
ddl_note_catalog(Node *stmt)
{
	ListCell   *lc;

	origin_note_replicated(stmt);
	FEATURES_CALL(schema_event, SCHEMA_CHANGED, stmt);
	if (IsA(stmt, RenameStmt) && ((RenameStmt *) stmt)->renameType == OBJECT_SCHEMA)
		schema_renamed(((RenameStmt *) stmt)->subname, ((RenameStmt *) stmt)->newname);
	else if (IsA(stmt, DropStmt) && ((DropStmt *) stmt)->removeType == OBJECT_SCHEMA)
		foreach(lc, ((DropStmt *) stmt)->objects)
			schema_dropped(strVal(lfirst(lc)));
	else if (IsA(stmt, AlterTableStmt) && ((AlterTableStmt *) stmt)->objtype == OBJECT_TABLE)
		keep_own_triggers((AlterTableStmt *) stmt);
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

	node_require_member();
	if (!session_in_quorum_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("only database \"%s\" takes part in the cluster", quorum_database)));
	statements = pg_parse_query(sql);
	foreach(lc, statements)
	{
		Node	   *stmt = lfirst_node(RawStmt, lc)->stmt;

		if (GetCommandLogLevel(stmt) != LOGSTMT_DDL || is_maintenance(stmt))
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
