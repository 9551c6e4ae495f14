/*-------------------------------------------------------------------------
 *
 * index.c
 *		CREATE INDEX, CREATE STATISTICS and maintenance.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/catalog.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "ddl/tables/unlogged_rows.h"
#include "rows/store/apply.h"
#include "ddl/statements/statements.h"
#include "lib/backend_util.h"

/* ---------- CREATE INDEX ---------- */

DdlRoute
create_index_route(Node *stmt)
{
	return castNode(IndexStmt, stmt)->concurrent ? DDL_CONCURRENTLY : DDL_REPLICATED;
}

void
create_index_check(DdlPlan *plan)
{
	if (castNode(IndexStmt, plan->stmt)->unique && plan->relids != NIL && tables_is_asynchronous_oid(linitial_oid(plan->relids)))
		ddl_refuse("an asynchronous table cannot have a unique index besides its primary key",
				   "Make the table synchronous first.");
}

/* All members have to enforce a unique index from the same place in the log on. */
const char *
create_index_make_plain(Node *node, bool always)
{
	IndexStmt  *stmt = castNode(IndexStmt, node);

	if (!stmt->concurrent || !(always || stmt->unique))
		return NULL;
	stmt->concurrent = false;
	return "CREATE INDEX CONCURRENTLY";
}

/*
 * PostgreSQL takes an invalid index of a partition, left behind by CONCURRENTLY, for part of
 * the new one. The other members have none: they would build it, and may fail as it has.
 */
static void
check_parts_valid(const IndexStmt *stmt, Oid index)
{
	bool		valid = true;

	if (OidIsValid(index) && stmt->relation->inh && get_rel_relkind(index) == RELKIND_PARTITIONED_INDEX)
		foreach_oid(child, find_all_inheritors(index, NoLock, NULL))
			valid &= get_rel_relkind(child) != RELKIND_INDEX || get_index_isvalid(child);
	if (!valid)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a partition has an invalid index that would become part of \"%s\"", get_rel_name(index)),
				 errhint("Drop the invalid index first.")));
}

/*
 * If PostgreSQL has chosen the index's name, another member might choose a different one. So the
 * text gets that name.
 */
char *
create_index_text(const DdlPlan *plan)
{
	const IndexStmt *stmt = castNode(IndexStmt, plan->stmt);

	check_parts_valid(stmt, plan->made);
	if (stmt->idxname == NULL && get_rel_relkind(plan->made) == RELKIND_INDEX)
		return ddl_text_with_index_name(plan, get_rel_name(plan->made));
	return ddl_text_as_written(plan);
}

void
create_index_sent(DdlPlan *plan)
{
	ddlrows_note_ordinary_scan(plan);
	ddlrows_note_scan(plan);
}

/* Indexes of partitions become part of the new one. */
void
create_index_jobs(Node *stmt, IndexJobNeeds *needs)
{
	const RangeVar *table = castNode(IndexStmt, stmt)->relation;

	if (table->inh)
		needs->tables = list_concat(needs->tables, list_delete_first(ddl_with_children(table)));
}

bool
create_index_adapt(Node *stmt)
{
	unlogged_discard_on_reader(ddl_relid(castNode(IndexStmt, stmt)->relation));
	ddl_adapt_tablespace(&castNode(IndexStmt, stmt)->tableSpace);
	return true;
}

/* ---------- unique indexes as identities ---------- */

/*
 * Once its NOT NULL is valid, a unique column can identify the rows of a table that has no
 * primary key. The keys of earlier writers would then miss those of later ones. Returns the
 * tables to which that may happen when this constraint is validated.
 */
List *
ddl_identities_changed_by(Oid relid, const char *validated)
{
	Oid			constraint = OidIsValid(relid) ? get_relation_constraint_oid(relid, validated, true) : InvalidOid;
	const FormData_pg_constraint *form = ddl_catalog_row(ConstraintRelationId, ConstraintOidIndexId, constraint);
	List	   *relids = NIL;

	if (form == NULL || form->contype != CONSTRAINT_NOTNULL)
		return NIL;
	foreach_oid(child, find_all_inheritors(relid, NoLock, NULL))
	{
		Relation	rel = try_relation_open(child, AccessShareLock);

		if (rel == NULL)
			continue;

		/* Only a replicated table with a unique index but no primary key can get a new identity. */
		if (tables_id_of(rel) != 0 && !OidIsValid(compat_primary_key_index(rel)) &&
			!bms_is_empty(RelationGetIndexAttrBitmap(rel, INDEX_ATTR_BITMAP_KEY)))
			relids = lappend_oid(relids, child);
		relation_close(rel, AccessShareLock);
	}
	return relids;
}

/* ---------- extended statistics ---------- */

void
create_statistics_search(DdlPlan *plan)
{
	ddl_search_names(plan, castNode(CreateStatsStmt, plan->stmt)->relations);
}

void
alter_statistics_search(DdlPlan *plan)
{
	ddl_search_object(plan, OBJECT_STATISTIC_EXT, (Node *) castNode(AlterStatsStmt, plan->stmt)->defnames);
}

/* ---------- CLUSTER, VACUUM ---------- */

/* CLUSTER ... USING marks the index, which is a change of the schema. */
static bool
marks_index(const ClusterStmt *stmt)
{
	Oid			relid = stmt->indexname ? ddl_relid(stmt->relation) : InvalidOid;
	Oid			index = OidIsValid(relid) ? get_relname_relid(stmt->indexname, get_rel_namespace(relid)) : InvalidOid;

	return quorum_replicate_ddl != QUORUM_DDL_OFF && get_rel_relkind(index) == RELKIND_INDEX &&
		get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE && !IsCatalogRelationOid(relid) && !get_index_isclustered(index);
}

DdlRoute
cluster_route(Node *stmt)
{
	return marks_index(castNode(ClusterStmt, stmt)) ? DDL_REPLICATED : DDL_MAINTENANCE;
}

bool
cluster_permits(Node *stmt, Oid relid)
{
	return compat_may_maintain(relid, GetUserId());
}

/*
 * The privilege MAINTAIN allows CLUSTER, but not the ALTER TABLE that is sent for it. So for a role
 * that does not own the table, that statement is sent as the extension's. This is safe because it
 * runs no code of users.
 */
void
cluster_before(DdlPlan *plan)
{
	plan->sent_as_own = !OidIsValid(ddl_owned_relid(castNode(ClusterStmt, plan->stmt)->relation));
}

/* The order of rows is local, so only the mark on the index is sent. */
char *
cluster_text(const DdlPlan *plan)
{
	const ClusterStmt *stmt = castNode(ClusterStmt, plan->stmt);

	return psprintf("ALTER TABLE %s CLUSTER ON %s",
					qualified_rel_name(ddl_relid(stmt->relation)),
					quote_identifier(stmt->indexname));
}

/* VACUUM marks pages all-visible only if their commits are flushed, and ours are asynchronous. */
void
vacuum_prepare(DdlPlan *plan)
{
	if (member_may(NEED_MEMBERSHIP))
		(void) replorigin_get_progress(ordercommit_origin(), true);
}
