/*-------------------------------------------------------------------------
 *
 * new_tables.c
 *		Making new tables of replicated schemas replicated at commit.
 *
 * Migrations, pg_dump and pgbench build a table in steps: columns, rows, then
 * the primary key. So we do not add a table when it is created, moved or
 * detached, but just before commit, as quorum.add_table would, if it still
 * exists and qualifies. Its schema statements have been recorded by then, and
 * run on an empty table on the other members. Its rows follow in their final
 * state; changes before that are not captured.
 *
 * We keep a list of OIDs in TopTransactionContext. Rolled-back savepoints need
 * no handling, since the check at commit sees the outcome.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/pg_class.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "ddl/ddl.h"
#include "ddl/tables/table_commands.h"
#include "rows/tables.h"
#include "xact_state/state.h"
#include "lib/backend_util.h"

void
newtables_note_without_statement(Oid relid)
{
	append_oid_in(TopTransactionContext, &xact.without_statement, relid);
}

/* One that stays out says so. */
static void
note_left_out(Relation rel)
{
	if (rel->rd_rel->relkind == RELKIND_RELATION && rel->rd_rel->relpersistence == RELPERSISTENCE_UNLOGGED &&
		schema_is_replicated(RelationGetNamespace(rel)))
		ereport(NOTICE,
				(errmsg("table \"%s\" is unlogged, so its rows are not replicated", RelationGetRelationName(rel))));
	else if (rel->rd_rel->relkind == RELKIND_RELATION && rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT && rel->rd_rel->relispartition &&
			 get_rel_persistence(tables_root_of(rel)) == RELPERSISTENCE_UNLOGGED &&
			 schema_is_replicated(RelationGetNamespace(rel)))
		ereport(WARNING,
				(errmsg("table \"%s\" is a partition of an unlogged table, so its rows are not replicated", RelationGetRelationName(rel)),
				 errhint("Create the partitioned table without UNLOGGED, or this one with it.")));
}

/* The other members would not have it, although its schema or parent says that they do. */
static void
refuse_if_due(Oid relid)
{
	Relation	rel = try_relation_open(relid, AccessShareLock);

	if (rel == NULL)
		return;
	PushActiveSnapshot(GetTransactionSnapshot());
	if (newtables_is_due(rel))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("table \"%s\" was created without a statement, and cannot be replicated", RelationGetRelationName(rel)),
				 errdetail("A function in C has created it. It and its rows would exist on this server only."),
				 errhint("Use CREATE TABLE, or set quorum.replicate_ddl to \"off\" for a table of this server alone.")));
	PopActiveSnapshot();
	relation_close(rel, NoLock);
}

void
newtables_before_commit(void)
{
	List	   *relids = xact.new_tables;
	List	   *due = NIL;
	List	   *partitions = NIL;
	ListCell   *lc;

	foreach(lc, xact.without_statement)
		refuse_if_due(lfirst_oid(lc));
	if (relids == NIL)
		return;
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(lc, relids)
	{
		Relation	rel = try_relation_open(lfirst_oid(lc), AccessShareLock);

		if (rel == NULL)
			continue;			/* dropped, or its savepoint was rolled back */
		if (newtables_is_due(rel))
			due = lappend_oid(due, lfirst_oid(lc));
		else if (rel->rd_rel->relispartition && tables_id_of(rel) != 0)
			partitions = lappend_oid(partitions, lfirst_oid(lc));
		else
			note_left_out(rel);
		relation_close(rel, NoLock);
	}
	/* CREATE SCHEMA or a script may have made them */
	foreach(lc, partitions)
	{
		table_command_check_partitions(lfirst_oid(lc));
		table_command_check_foreign_keys(lfirst_oid(lc), due);
	}
	xact.new_tables = NIL;
	table_command_add_all(due, ROWS_HERE);
	PopActiveSnapshot();
}
