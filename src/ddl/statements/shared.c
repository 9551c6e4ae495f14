/*-------------------------------------------------------------------------
 *
 * shared.c
 *		Steps and checks that several kinds of statement have in common.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "commands/tablespace.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/syscache.h"

#include "ddl/statements/statements.h"
#include "rows/loading/tablesync_guard.h"

/* ---------- names ---------- */

/* The relation, if the current role may alter it. */
Oid
ddl_owned_relid(const RangeVar *name)
{
	Oid			relid = name ? ddl_relid(name) : InvalidOid;

	return OidIsValid(relid) && compat_owns_relation(relid, GetUserId()) ? relid : InvalidOid;
}

List *
ddl_with_children(const RangeVar *name)
{
	Oid			relid = ddl_relid(name);

	return OidIsValid(relid) ? find_all_inheritors(relid, NoLock, NULL) : NIL;
}

/*
 * An ordinary table that could become replicated. If privileges are missing we
 * do nothing in advance, and let the statement fail.
 */
bool
ddl_may_join(Oid relid)
{
	return OidIsValid(relid) && compat_owns_relation(relid, GetUserId()) && tables_id_of_oid(relid) == 0 && !newtables_will_be_replicated(relid) &&
		get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT && !get_rel_relispartition(relid) &&
		ddl_is_table(relid);
}

void
ddl_check_unmixed(DdlPlan *plan)
{
	if (plan->route == DDL_REPLICATED && plan->temporary > 0)
		ddl_refuse(psprintf("%s on both temporary and permanent objects cannot be replicated", plan->tag),
				   "Use a separate statement for the temporary ones.");
}

/*
 * Refuses a use of a temporary table that leaves no dependency. The other members would resolve the
 * name to a permanent table that the temporary one hides, or fail.
 */
void
ddl_check_permanent(const DdlPlan *plan, Oid relid, const char *use, const char *hint)
{
	if (plan->route != DDL_LOCAL && isAnyTempNamespace(get_rel_namespace(relid)))
		ddl_refuse(psprintf("%s temporary table \"%s\" cannot be replicated in %s", use, get_rel_name(relid), plan->tag), hint);
}

/* ---------- our own triggers ---------- */

bool
ddl_has_own_name(const char *trigger)
{
	return trigger && strncmp(trigger, "!pg_quorum_", 11) == 0;
}

/*
 * Does a client's statement name one of our triggers on a replicated table? A dump has such
 * statements, and so has a loader that disables or drops each trigger. They are skipped. Our own
 * statements are nested, and do run.
 */
bool
ddl_is_own_trigger(const char *trigger, const RangeVar *table)
{
	return ddl_depth == 0 && ddl_has_own_name(trigger) && OidIsValid(ddl_relid(table)) &&
		tables_id_of_oid(ddl_relid(table)) != 0;
}

void
ddl_refuse_own_trigger(const char *name)
{
	if (ddl_has_own_name(name))
		ddl_refuse(psprintf("trigger \"%s\" belongs to pg_quorum", name),
				   "Use quorum.remove_table to make the table an ordinary one.");
}

/* ---------- parents and partitions ---------- */

void
ddl_check_may_inherit(const RangeVar *table)
{
	Oid			relid = ddl_relid(table);

	if (OidIsValid(relid) && tables_is_asynchronous_oid(relid))
		ddl_refuse(psprintf("asynchronous table \"%s\" cannot have parents or children", table->relname),
				   "Make the table synchronous first.");
}

/* ---------- new foreign keys, among a list of columns and constraints ---------- */

static List *
referenced_tables(List *elements)
{
	List	   *tables = NIL;

	foreach_ptr(Constraint, constraint, elements)
	{
		if (IsA(constraint, ColumnDef))
			tables = list_concat(tables,
								 referenced_tables(castNode(ColumnDef, constraint)->constraints));
		else if (IsA(constraint, Constraint) && constraint->contype == CONSTR_FOREIGN && OidIsValid(ddl_relid(constraint->pktable)))
			tables = lappend_oid(tables, ddl_relid(constraint->pktable));
	}
	return tables;
}

/* A new foreign key of a replicated table counts as naming the table that it refers to. */
void
ddl_search_referenced(DdlPlan *plan, List *elements, bool replicated)
{
	foreach_oid(referenced, referenced_tables(elements))
	{
		tablesync_guard_check_schema(referenced);
		if (replicated && tables_id_of_oid(referenced) != 0)
			ddl_search_relation(plan, referenced);
	}
}

/*
 * A foreign key of a replicated table must lead to one that is replicated, or will be when the
 * transaction commits. Otherwise the referenced rows would exist on this member only. One from a
 * local table to a replicated one gets a warning, since other members' deletions do not check it.
 */
void
ddl_check_referenced(List *elements, bool replicated)
{
	foreach_oid(target, referenced_tables(elements))
	{
		if (!replicated && tables_id_of_oid(target) != 0)
			ddl_warn_of_edge(get_rel_name(target));
		if (replicated && tables_id_of_oid(target) == 0 && !newtables_will_be_replicated(target))
			ddl_refuse(psprintf("a replicated table cannot refer to table \"%s\", which is not replicated", get_rel_name(target)),
					   "Add that table with quorum.add_table first.");
	}
}

bool
ddl_may_refer_to(Oid relid)
{
	return pg_class_aclcheck(relid, GetUserId(), ACL_REFERENCES) == ACLCHECK_OK ||
		pg_attribute_aclcheck_all(relid, GetUserId(), ACL_REFERENCES, ACLMASK_ANY) == ACLCHECK_OK;
}

void
ddl_reach_referenced(DdlPlan *plan, List *elements)
{
	foreach_oid(referenced, referenced_tables(elements))
	{
		if (ddl_may_refer_to(referenced))
			ddl_reach_table(plan, referenced);
	}
}

/* ---------- on the other members ---------- */

/* Tablespaces are local to each server. */
void
ddl_adapt_tablespace(char **name)
{
	if (*name != NULL && !OidIsValid(get_tablespace_oid(*name, true)))
		*name = NULL;
}

/*
 * Marks a check constraint as valid, unless local rows violate it. Returns false if there is no
 * need to go on to the children: it is no check constraint, or one that they do not inherit.
 */
bool
ddl_mark_validated(Oid constraint)
{
	HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));
	Form_pg_constraint form = HeapTupleIsValid(tuple) ? (Form_pg_constraint) GETSTRUCT(tuple) : NULL;
	Relation	catalog;

	if (form == NULL || form->contype != CONSTRAINT_CHECK)
		return false;
	form->convalidated = own_rows_satisfy(tuple);
	catalog = table_open(ConstraintRelationId, RowExclusiveLock);
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	if (OidIsValid(form->conrelid))
		CacheInvalidateRelcacheByRelid(form->conrelid);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
	return !form->connoinherit;
}

/* PostgreSQL may have chosen the name, so we take all valid checks that this transaction has written. */
void
ddl_validate_new_checks(Oid relid)
{
	foreach_ptr(const FormData_pg_constraint, constraint,
				ddl_catalog_rows(ConstraintRelationId, ConstraintRelidTypidNameIndexId,
								 Anum_pg_constraint_conrelid, 1, &relid))
	{
		HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint->oid));

		if (constraint->convalidated && TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data)))
			(void) ddl_mark_validated(constraint->oid);
	}
}

/* ---------- tables without their rows, to find out whether those fail a statement ---------- */

static void
empty_relation(Relation rel)
{
	ReindexParams params = {0};
	Oid			toast_id = rel->rd_rel->reltoastrelid;

	if (rel->rd_rel->relkind != RELKIND_RELATION || RELATION_IS_OTHER_TEMP(rel) ||
		RelationGetNumberOfBlocks(rel) == 0)
		return;
	compat_set_new_storage(rel);
	if (OidIsValid(toast_id))
	{
		Relation	toast = table_open(toast_id, AccessExclusiveLock);

		compat_set_new_storage(toast);
		table_close(toast, NoLock);
	}
	compat_reindex_relation(RelationGetRelid(rel), REINDEX_REL_PROCESS_TOAST | REINDEX_REL_CHECK_CONSTRAINTS, &params);
}

/* A table and its partitions: new, empty storage until the rollback. */
void
ddl_empty_until_rollback(Oid relid)
{
	if (!OidIsValid(relid))
		return;
	LockRelationOid(relid, ShareRowExclusiveLock);	/* find_all_inheritors()
													 * locks only the others */
	if (!ddl_is_table(relid))
		return;
	foreach_oid(child, find_all_inheritors(relid, AccessExclusiveLock, NULL))
	{
		Relation	rel = table_open(child, NoLock);

		empty_relation(rel);
		table_close(rel, NoLock);
	}
	CommandCounterIncrement();
}

/* ---------- IF EXISTS, IF NOT EXISTS ---------- */

/* Does the statement have such a clause, in each of its parts? */
bool
ddl_is_conditional(const DdlPlan *plan)
{
	const AlterTableStmt *alter = (AlterTableStmt *) plan->stmt;

	if (!IsA(alter, AlterTableStmt))
		return plan->ops->conditional != 0 && DDL_FIELD(bool, plan, conditional);
	if (alter->missing_ok && !OidIsValid(ddl_relid(alter->relation)))
		return true;
	foreach_node(AlterTableCmd, command, alter->cmds)
	{
		if (!command->missing_ok)
			return false;
	}
	return true;
}
