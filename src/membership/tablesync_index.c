/*-------------------------------------------------------------------------
 *
 * tablesync_index.c
 *		Indexes that cannot be built from the copied rows.
 *
 * The rows are committed, so we cannot refuse them; apply_index.c has the same
 * problem with each entry. A function that is falsely marked IMMUTABLE can fail
 * here, or yield duplicates. A deferrable constraint has duplicates if the
 * origin had disabled its trigger.
 *
 * We build such an index without checking for duplicates or, if that fails too,
 * empty. It is maintained from then on, so that this member certifies by the
 * same keys as the others, but it is marked invalid unless it is sure to be
 * what they have.
 *
 * PostgreSQL evaluates calls with constant arguments whenever it defines or
 * opens an index. An empty one is made without that.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/multixact.h"
#include "access/table.h"
#include "access/toast_internals.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_constraint.h"
#include "commands/cluster.h"
#include "commands/defrem.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "parser/parse_utilcmd.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "compat.h"
#include "lib/subxact.h"
#include "lib/user_code.h"
#include "membership/tablesync_internal.h"
#include "pg/index_reload.h"

typedef struct IndexBuild
{
	const TablesyncStatement *statement;
	const ErrorData *cause;		/* NULL if no build of it has failed */
	Oid			relid;
	Oid			index;
	bool		empty;
} IndexBuild;

/* The statement's constraint, if it adds one. pg_dump adds one at a time. */
static const Constraint *
constraint_of(Node *stmt)
{
	AlterTableCmd *cmd = IsA(stmt, AlterTableStmt) ? linitial(((AlterTableStmt *) stmt)->cmds) : NULL;

	return cmd != NULL && cmd->subtype == AT_AddConstraint ? castNode(Constraint, cmd->def) : NULL;
}

bool
tablesync_builds_index(const TablesyncStatement *statement)
{
	const Constraint *constraint = constraint_of(statement->stmt);

	if (constraint == NULL)
		return IsA(statement->stmt, IndexStmt);
	return constraint->contype == CONSTR_PRIMARY || constraint->contype == CONSTR_UNIQUE ||
		constraint->contype == CONSTR_EXCLUSION;
}

/* Does it build an index that has expressions or a predicate? */
bool
tablesync_index_computes(const TablesyncStatement *statement)
{
	const Constraint *constraint = constraint_of(statement->stmt);
	ListCell   *lc;

	if (!IsA(statement->stmt, IndexStmt))
		return constraint != NULL && constraint->contype == CONSTR_EXCLUSION;
	foreach(lc, castNode(IndexStmt, statement->stmt)->indexParams)
	{
		if (lfirst_node(IndexElem, lc)->expr != NULL)
			return true;
	}
	return castNode(IndexStmt, statement->stmt)->whereClause != NULL;
}

static IndexStmt *
transformed(const TablesyncStatement *statement, Oid relid)
{
	Node	   *stmt = copyObject(statement->stmt);
	List	   *before;
	List	   *after;
	ListCell   *lc;

	if (IsA(stmt, IndexStmt))
		return transformIndexStmt(relid, (IndexStmt *) stmt, NULL);
	foreach(lc, transformAlterTableStmt(relid, (AlterTableStmt *) stmt, NULL, &before, &after)->cmds)
	{
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_AddIndex)
			return castNode(IndexStmt, lfirst_node(AlterTableCmd, lc)->def);
	}
	elog(ERROR, "\"%s\" creates no index", statement->text);
}

/* The index has new storage. */
static void
fill(const IndexBuild *build)
{
	Relation	table = table_open(build->relid, NoLock);
	Relation	index = index_open(build->index, AccessExclusiveLock);
	IndexInfo  *info = build->empty ? BuildDummyIndexInfo(index) : BuildIndexInfo(index);
	bool		computes = info->ii_Expressions != NIL || !heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL);

	/* Rows are found by a plain unique index, so this is damage at the source. */
	if (!computes && info->ii_Unique && index->rd_index->indimmediate)
		ReThrowError(unconstify(ErrorData *, build->cause));
	info->ii_Unique = false;
	info->ii_ExclusionOps = NULL;
	if (build->empty)
		info->ii_Predicate = list_make1(makeBoolConst(false, false));
	index_build(table, index, info, false, false);
	CommandCounterIncrement();
	if (build->cause != NULL && (computes || build->empty))
	{
		ereport(WARNING,
				(errcode(build->cause->sqlerrcode),
				 errmsg("index \"%s\" is marked invalid on this member: %s", RelationGetRelationName(index), build->cause->message),
				 errdetail("It could not be built from the rows of the table sync."),
				 errhint("Correct the rows, or make the functions of the index depend on their arguments only. Then use REINDEX.")));
		index_set_state_flags(build->index, INDEX_DROP_CLEAR_VALID);
	}
	CacheInvalidateRelcache(table);
	CommandCounterIncrement();
	index_close(index, NoLock);
	table_close(table, NoLock);
}

/* ---------- a new index ---------- */

/* Returns the expressions, and leaves null values of their types. */
static List *
take_expressions(IndexStmt *stmt)
{
	List	   *expressions = NIL;
	ListCell   *lc;

	foreach(lc, stmt->indexParams)
	{
		IndexElem  *column = lfirst(lc);
		Node	   *bare = column->expr;

		/* as in ComputeIndexAttrs() */
		while (bare != NULL && IsA(bare, CollateExpr))
			bare = (Node *) ((CollateExpr *) bare)->arg;
		if (bare == NULL || (IsA(bare, Var) && ((Var *) bare)->varattno != InvalidAttrNumber))
			continue;
		expressions = lappend(expressions, bare);
		column->expr = (Node *) makeNullConst(exprType(bare), exprTypmod(bare), exprCollation(column->expr));
	}
	return expressions;
}

/* Sets a column of pg_index, as index_create() would have. */
static void
store_expression(const IndexBuild *build, AttrNumber column, Node *expression)
{
	Relation	catalog = table_open(IndexRelationId, RowExclusiveLock);
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(build->index));
	ObjectAddress index = {RelationRelationId, build->index, 0};
	int			number = column;
	Datum		value = CStringGetTextDatum(nodeToString(expression));
	bool		isnull = false;

	tuple = heap_modify_tuple_by_cols(tuple, RelationGetDescr(catalog), 1, &number, &value, &isnull);
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	table_close(catalog, RowExclusiveLock);
	recordDependencyOnSingleRelExpr(&index, expression, build->relid, DEPENDENCY_NORMAL, DEPENDENCY_AUTO, false);
	CommandCounterIncrement();
}

static void
define_and_fill(void *arg)
{
	IndexBuild *build = arg;
	SavedRole	saved;
	IndexStmt  *stmt;
	List	   *expressions;
	Node	   *predicate;

	user_code_begin_for(&saved, user_code_owner_of(build->relid));
	LockRelationOid(build->relid, AccessExclusiveLock);
	stmt = transformed(build->statement, build->relid);
	expressions = take_expressions(stmt);
	predicate = stmt->whereClause;
	stmt->whereClause = NULL;
	build->index = compat_define_index_unbuilt(build->relid, stmt).objectId;
	CommandCounterIncrement();
	if (expressions != NIL)
		store_expression(build, Anum_pg_index_indexprs, (Node *) expressions);
	if (predicate != NULL)
		store_expression(build, Anum_pg_index_indpred, predicate);
	index_reload(build->index);
	if (get_rel_relkind(build->index) == RELKIND_INDEX)
		fill(build);
	user_code_end(&saved);
}

/* After the statement has failed for that cause. False if this is no remedy. */
bool
tablesync_force_index(const TablesyncStatement *statement, const ErrorData *cause)
{
	IndexBuild	build = {.statement = statement,.cause = cause};
	bool		duplicates = cause->sqlerrcode == ERRCODE_UNIQUE_VIOLATION || cause->sqlerrcode == ERRCODE_EXCLUSION_VIOLATION;

	if (!tablesync_builds_index(statement))
		return false;
	build.relid = RangeVarGetRelid(statement->target, NoLock, true);

	/* Without ONLY, the partitions would get indexes on our null values. */
	if (!OidIsValid(build.relid) || (get_rel_relkind(build.relid) == RELKIND_PARTITIONED_TABLE && statement->target->inh))
		return false;
	if ((duplicates || !tablesync_index_computes(statement)) && subxact_try(define_and_fill, &build) == NULL)
		return true;
	build.empty = true;
	return subxact_try(define_and_fill, &build) == NULL;
}

/* ---------- statements about such an index ---------- */

/*
 * After ATTACH PARTITION of an index has failed, which evaluates its expressions, or
 * CLUSTER ON, which refuses an invalid index. False for other statements.
 */
bool
tablesync_force_on_index(const TablesyncStatement *statement)
{
	const AlterTableStmt *stmt = IsA(statement->stmt, AlterTableStmt) ? (AlterTableStmt *) statement->stmt : NULL;
	const AlterTableCmd *cmd = stmt ? linitial(stmt->cmds) : NULL;
	Oid			target = stmt ? RangeVarGetRelid(stmt->relation, NoLock, true) : InvalidOid;
	Oid			index;
	Relation	rel;

	if (OidIsValid(target) && cmd->subtype == AT_ClusterOn)
		return internal_sql_get_result(psprintf("UPDATE pg_index SET indisclustered = true WHERE indexrelid = %u RETURNING 1",
												get_relname_relid(cmd->name, get_rel_namespace(target)))) != NULL;
	if (!OidIsValid(target) || cmd->subtype != AT_AttachPartition || stmt->objtype != OBJECT_INDEX)
		return false;
	index = RangeVarGetRelid(castNode(PartitionCmd, cmd->def)->name, AccessExclusiveLock, true);
	if (!OidIsValid(index) || get_rel_relispartition(index))
		return false;
	rel = index_open(index, NoLock);
	IndexSetParentIndex(rel, target);
	if (OidIsValid(get_index_constraint(target)))
		ConstraintSetParentConstraint(get_index_constraint(index), get_index_constraint(target), rel->rd_index->indrelid);
	index_close(rel, NoLock);
	CommandCounterIncrement();
	return true;
}

/* ---------- the indexes of a new heap ---------- */

static void
swap(void *arg)
{
	const Oid  *heaps = arg;
	Relation	new_heap = table_open(heaps[1], NoLock);

	/* finish_heap_swap() expects the TOAST table and its index to be locked. */
	if (OidIsValid(new_heap->rd_rel->reltoastrelid))
		(void) toast_get_valid_index(new_heap->rd_rel->reltoastrelid, AccessExclusiveLock);
	table_close(new_heap, NoLock);
	finish_heap_swap(heaps[0], heaps[1], false, false, false, true,
					 RecentXmin, ReadNextMultiXactId(), get_rel_persistence(heaps[0]));
}

static void
refill(void *arg)
{
	const IndexBuild *build = arg;
	Relation	index = index_open(build->index, AccessExclusiveLock);

	compat_set_new_storage(index);
	index_close(index, NoLock);
	fill(build);
}

/* Only an index that is live is rebuilt with its table. */
static void
set_live(Oid table, const char *index, bool live)
{
	(void) internal_sql_get_result(psprintf("UPDATE pg_index SET indislive = %s WHERE indexrelid = %s",
											live ? "true" : "false", index));
	CacheInvalidateRelcacheByRelid(table);
	CommandCounterIncrement();
}

/* If the usual way fails, the indexes that call functions are built one by one. */
void
tablesync_swap_heap(Oid relid, Oid new_heap)
{
	Oid			heaps[] = {relid, new_heap};
	char	   *array;
	List	   *indexes;
	ListCell   *lc;

	if (subxact_try(swap, heaps) == NULL)
		return;
	array = internal_sql_get_result(psprintf("SELECT ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = %u "
											 "AND indislive AND (indexprs IS NOT NULL OR indpred IS NOT NULL))", relid));
	indexes = tablesync_text_array(array);
	foreach(lc, indexes)
		set_live(relid, lfirst(lc), false);
	swap(heaps);
	CommandCounterIncrement();
	foreach(lc, indexes)
	{
		IndexBuild	build = {.relid = relid,.index = atooid(lfirst(lc))};

		set_live(relid, lfirst(lc), true);
		build.cause = subxact_try(refill, &build);
		build.empty = true;
		if (build.cause != NULL)
			refill(&build);
	}
}
