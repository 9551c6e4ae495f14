/*-------------------------------------------------------------------------
 *
 * create_table.c
 *		CREATE TABLE and other statements that create relations.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/partition.h"

#include "ddl/statement_summary.h"
#include "ddl/tables/schema_commands.h"
#include "ddl/keys/implied_keys.h"
#include "ddl/statements/statements.h"
#include "ddl/tables/unlogged_rows.h"
#include "ddl/values/view_rows.h"
#include "rows/schema_log.h"

static void
note_new(DdlPlan *plan, const RangeVar *name)
{
	if (name && (name->relpersistence == RELPERSISTENCE_TEMP ||
				 (name->schemaname && strcmp(name->schemaname, "pg_temp") == 0)))
		plan->temporary++;
	else
		plan->permanent++;
}

/* ---------- CREATE TABLE, CREATE FOREIGN TABLE ---------- */

/* The relations of its LIKE clauses that have all of these options. */
static List *
copied_tables(const CreateStmt *stmt, bits32 options, LOCKMODE lockmode)
{
	List	   *relids = NIL;

	foreach_ptr(const TableLikeClause, like, stmt->tableElts)
	{
		Oid			relid = IsA(like, TableLikeClause) && (like->options & options) == options ?
			RangeVarGetRelid(like->relation, lockmode, true) : InvalidOid;

		if (OidIsValid(relid))
			relids = lappend_oid(relids, relid);
	}
	return relids;
}

/* A partition of a replicated table is one, and so is a table in a replicated schema. */
void
create_table_search(DdlPlan *plan)
{
	const CreateStmt *stmt = castNode(CreateStmt, plan->stmt);

	if (stmt->relation->relpersistence == RELPERSISTENCE_TEMP)
	{
		plan->temporary++;
		return;
	}
	plan->permanent++;
	foreach_oid(copied, copied_tables(stmt, 0, NoLock))
		plan->copies_temporary |= get_rel_persistence(copied) == RELPERSISTENCE_TEMP;
	plan->index_sources = copied_tables(stmt, CREATE_TABLE_LIKE_INDEXES, NoLock);
	if (stmt->partbound)
		ddl_search_names(plan, stmt->inhRelations);
	else if (stmt->relation->relpersistence == RELPERSISTENCE_PERMANENT && schema_is_replicated_name(stmt->relation))
		plan->replicated = true;
	ddl_search_referenced(plan, stmt->tableElts, plan->replicated);
}

/* Only for a plain CREATE TABLE can create_table_text() spell out what is copied from a temporary table. */
static void
check_sources(const DdlPlan *plan, const CreateStmt *stmt)
{
	foreach_node(RangeVar, parent, stmt->inhRelations)
		ddl_check_may_inherit(parent);
	foreach_oid(copied, IsA(plan->stmt, CreateStmt) ? NIL : copied_tables(stmt, 0, NoLock))
		ddl_check_permanent(plan, copied, "LIKE of", "List its columns.");
}

void
create_table_check(DdlPlan *plan)
{
	const CreateStmt *stmt = (CreateStmt *) plan->stmt;

	check_sources(plan, stmt);
	if (IsA(stmt, CreateForeignTableStmt))
		return;					/* PostgreSQL refuses its foreign keys */
	ddl_check_referenced(stmt->tableElts, plan->replicated);
	if (plan->replicated && stmt->partbound && stmt->relation->relpersistence == RELPERSISTENCE_UNLOGGED)
		ddl_refuse_unlogged_partition(stmt->relation->relname);
}

bool
create_table_permits(Node *stmt, Oid relid)
{
	return castNode(CreateStmt, stmt)->partbound == NULL && ddl_may_refer_to(relid);
}

/* A partition gets its part of each foreign key from or to its table. */
void
create_table_reach(DdlPlan *plan)
{
	const CreateStmt *stmt = (CreateStmt *) plan->stmt;
	Oid			parent = stmt->partbound ? ddl_owned_relid(linitial(stmt->inhRelations)) : InvalidOid;

	/* A statement that will do nothing must not lock other tables. */
	if (stmt->if_not_exists && OidIsValid(get_relname_relid(stmt->relation->relname, RangeVarGetCreationNamespace(stmt->relation))))
		return;
	ddl_reach_referenced(plan, stmt->tableElts);
	ddl_reach_table(plan, parent);
	if (OidIsValid(parent))
		ddl_reach_foreign_keys(plan, parent, 0);
}

/* LIKE copies indexes and constraints, but records no dependency. */
void
create_table_keys(DdlPlan *plan)
{
	foreach_oid(copied, copied_tables((CreateStmt *) plan->stmt, 0, AccessShareLock))
	{
		ddlkeys_add_copied(plan, copied);
		implied_keys_copy_parts(copied);
	}
}

/*
 * The text is sent as written, except in two cases, in which the table is spelled out from the
 * catalog. The other members lack a temporary table that LIKE has copied. And they might number the
 * names of copied indexes differently, or lack an invalid index, whose copy is valid.
 */
char *
create_table_text(const DdlPlan *plan)
{
	const List *sources = plan->index_sources;

	if (OidIsValid(plan->made) &&
		(plan->copies_temporary || (sources != NIL && (index_names_numbered(plan) != NIL || invalid_indexes_of(sources) != NIL))))
		return ddl_text_of_table(plan->made);
	return ddl_text_with_bound(plan, ddl_text_as_written(plan), plan->made, ((CreateStmt *) plan->stmt)->partbound);
}

/* A new partition scans the default one. */
void
create_table_sent(DdlPlan *plan)
{
	if (castNode(CreateStmt, plan->stmt)->partbound)
		ddlrows_note_scan(plan);
}

void
create_table_jobs(Node *stmt, IndexJobNeeds *needs)
{
	needs->tables = list_concat(needs->tables, copied_tables(castNode(CreateStmt, stmt), CREATE_TABLE_LIKE_INDEXES, NoLock));
}

bool
create_table_adapt(Node *stmt)
{
	CreateStmt *create = castNode(CreateStmt, stmt);

	if (create->partbound != NULL)
		unlogged_discard_on_reader(get_default_partition_oid(ddl_relid(linitial(create->inhRelations))));
	ddl_adapt_tablespace(&create->tablespacename);
	return true;
}

/* ---------- CREATE SCHEMA, with the statements in it ---------- */

void
create_schema_check(DdlPlan *plan)
{
	foreach_ptr(Node, part, castNode(CreateSchemaStmt, plan->stmt)->schemaElts)
	{
		if (IsA(part, CreateStmt))
			check_sources(plan, castNode(CreateStmt, part));
		foreach_ptr(RangeVar, name, IsA(part, GrantStmt) ? ((GrantStmt *) part)->objects : NIL)
		{
			if (IsA(name, RangeVar))
				ddl_check_permanent(plan, ddl_relid(name), "GRANT on",
									"Use a statement of its own.");
		}
	}
}

char *
create_schema_text(const DdlPlan *plan)
{
	const CreateSchemaStmt *stmt = castNode(CreateSchemaStmt, plan->stmt);
	Oid			schema = get_namespace_oid(stmt->schemaname != NULL ? stmt->schemaname : get_rolespec_name(stmt->authrole), false);
	char	   *text = ddl_text_as_written(plan);

	/*
	 * Replacing a bound changes the length of the text. Go backwards, so that the locations of the
	 * remaining elements stay valid.
	 */
	for (int i = list_length(stmt->schemaElts) - 1; i >= 0; i--)
	{
		const CreateStmt *table = list_nth(stmt->schemaElts, i);

		if (IsA(table, CreateStmt))
			text = ddl_text_with_bound(plan, text, get_relname_relid(table->relation->relname, schema), table->partbound);
	}
	return text;
}

void
create_schema_reach(DdlPlan *plan)
{
	foreach_ptr(Node, element, castNode(CreateSchemaStmt, plan->stmt)->schemaElts)
	{
		if (IsA(element, CreateStmt))
			ddl_reach_referenced(plan, castNode(CreateStmt, element)->tableElts);
	}
}

void
create_schema_jobs(Node *stmt, IndexJobNeeds *needs)
{
	foreach_ptr(Node, element, castNode(CreateSchemaStmt, stmt)->schemaElts)
	{
		if (IsA(element, CreateStmt))
			create_table_jobs(element, needs);
		else if (IsA(element, IndexStmt))
			create_index_jobs(element, needs);
	}
}

/* ---------- CREATE TABLE AS, materialized views ---------- */

/* EXPLAIN ANALYZE CREATE TABLE AS creates the table. */
DdlRoute
explain_route(Node *stmt)
{
	return GetCommandLogLevel(stmt) == LOGSTMT_DDL ? DDL_REPLICATED : DDL_NONE;
}

void
create_as_search(DdlPlan *plan)
{
	const CreateTableAsStmt *stmt = castNode(CreateTableAsStmt, plan->stmt);

	note_new(plan, stmt->into->rel);
	if (plan->permanent > 0 && stmt->objtype == OBJECT_TABLE && schema_is_replicated_name(stmt->into->rel))
		plan->replicated = true;
	/* PostgreSQL may set skipData while it runs the statement */
	plan->fills_view = stmt->objtype == OBJECT_MATVIEW && !stmt->into->skipData;
}

/* The table's columns are spelled out, and its rows follow at the commit. */
char *
create_as_text(const DdlPlan *plan)
{
	if (castNode(CreateTableAsStmt, plan->stmt)->objtype == OBJECT_TABLE && OidIsValid(plan->made))
		return ddl_text_of_table(plan->made);
	return ddl_text_as_written(plan);
}

void
create_as_sent(DdlPlan *plan)
{
	if (plan->fills_view)
		viewrows_send(plan->made, plan->start_index, false, false);
}

/*
 * The other members do not run the query, since the rows of a materialized view follow as records.
 * A nested statement does run it, because a script or a function may go on to read what it creates.
 */
bool
create_as_adapt(Node *stmt)
{
	ddl_adapt_tablespace(&castNode(CreateTableAsStmt, stmt)->into->tableSpaceName);
	castNode(CreateTableAsStmt, stmt)->into->skipData |= ddl_depth == 0;
	return true;
}

bool
explain_adapt(Node *stmt)
{
	Node	   *explained = castNode(Query, castNode(ExplainStmt, stmt)->query)->utilityStmt;

	return !IsA(explained, CreateTableAsStmt) || create_as_adapt(explained);
}

/* A removed member would bring its rows along when it joins again. */
void
refresh_check(DdlPlan *plan)
{
	if (node_is(MEMBER_REMOVED) && quorum_replicate_ddl == QUORUM_DDL_ALL &&
		viewrows_are_shared(ddl_relid(castNode(RefreshMatViewStmt, plan->stmt)->relation)))
		node_require(NEED_MEMBERSHIP);
}

void
refresh_before(DdlPlan *plan)
{
	const RefreshMatViewStmt *stmt = castNode(RefreshMatViewStmt, plan->stmt);

	node_require(NEED_WRITE);
	ddl_await_current_catalog();
	ddl_require_current_catalog(plan);
	viewrows_lock(ddl_relid(stmt->relation), stmt->concurrent ? ExclusiveLock : AccessExclusiveLock);
	plan->start_index = node_snapshot_index();
}

void
refresh_sent(DdlPlan *plan)
{
	const RefreshMatViewStmt *stmt = castNode(RefreshMatViewStmt, plan->stmt);

	viewrows_send(ddl_relid(stmt->relation), plan->start_index, stmt->concurrent, stmt->skipData);
}

/* ---------- views, sequences, triggers ---------- */

void
create_view_search(DdlPlan *plan)
{
	const ViewStmt *stmt = castNode(ViewStmt, plan->stmt);

	note_new(plan, stmt->view);
	if (stmt->replace && plan->permanent > 0)	/* it may add columns */
		ddl_search_type_users(plan, get_rel_type_id(ddl_relid(stmt->view)));
}

void
create_sequence_search(DdlPlan *plan)
{
	note_new(plan, castNode(CreateSeqStmt, plan->stmt)->sequence);
}

/*
 * A catch-up runs the missed statements before it copies the sequences' values. Our outdated value
 * may then lie outside of the new bounds, and the statement would fail. So add RESTART; the table
 * sync sets the right value afterwards.
 */
bool
alter_sequence_adapt(Node *node)
{
	AlterSeqStmt *stmt = castNode(AlterSeqStmt, node);
	Oid			relid = schema_log_is_replaying() ? ddl_relid(stmt->sequence) : InvalidOid;
	Oid			table;
	int32		column;

	if (!OidIsValid(relid) || get_rel_persistence(relid) != RELPERSISTENCE_PERMANENT ||
		ddl_option(stmt->options, "restart") != NULL)
		return true;

	/* The sequence of a local table is not copied, so a restart would make it repeat its values. */
	if ((sequenceIsOwned(relid, DEPENDENCY_AUTO, &table, &column) || sequenceIsOwned(relid, DEPENDENCY_INTERNAL, &table, &column)) &&
		tables_id_of_oid(table) == 0)
		return true;
	if (ddl_option(stmt->options, "minvalue") != NULL ||
		ddl_option(stmt->options, "maxvalue") != NULL || ddl_option(stmt->options, "as") != NULL)
		stmt->options = lappend(stmt->options, makeDefElem("restart", NULL, -1));
	return true;
}

DdlRoute
create_trigger_route(Node *node)
{
	const CreateTrigStmt *stmt = castNode(CreateTrigStmt, node);

	return ddl_is_own_trigger(stmt->trigname, stmt->relation) ? DDL_SKIPPED : DDL_REPLICATED;
}

/*
 * A dump's statement for one of our triggers is skipped. Within another statement it is not, and
 * would replace our trigger.
 */
void
create_trigger_check(DdlPlan *plan)
{
	if (plan->replicated)
		ddl_refuse_own_trigger(castNode(CreateTrigStmt, plan->stmt)->trigname);
}
