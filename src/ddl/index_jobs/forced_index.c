/*-------------------------------------------------------------------------
 *
 * forced_index.c
 *		Creating or rebuilding an index although PostgreSQL cannot build it from the rows.
 *
 * A member that copies the cluster's tables must take the rows as they are, and must have the same
 * indexes as the others: it computes its certification keys from them, and later statements name
 * them. Yet a build can fail here. A function that is falsely marked IMMUTABLE can raise an error
 * or yield duplicates, and a deferrable constraint has duplicates if its trigger was disabled.
 *
 * We then try two weaker ways, in this order:
 *
 * 1. Build the index without checking for duplicates.
 * 2. Leave it empty, without evaluating any of its expressions.
 *
 * The index is maintained from then on. Unless it is sure to have all rows under the right values,
 * it is marked invalid, so that no query returns wrong results from it.
 *
 * A plain unique index is never forced. Applying finds rows by it, and its failure means that the
 * copy itself is damaged.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "commands/defrem.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "ddl/index_jobs/forced_index.h"
#include "compat.h"
#include "ddl/statement_summary.h"
#include "lib/subxact.h"
#include "lib/user_code.h"
#include "pg/index_reload.h"

typedef struct IndexBuild
{
	Node	   *stmt;
	const ErrorData *cause;		/* NULL if no build of it has failed */
	Oid			relid;
	Oid			index;
	bool		empty;
} IndexBuild;

/* Builds the index, which has new storage, without checking for duplicates; or leaves it empty. */
static void
fill(const IndexBuild *build)
{
	Relation	table = table_open(build->relid, NoLock);
	Relation	index = index_open(build->index, AccessExclusiveLock);
	IndexInfo  *info = build->empty ? BuildDummyIndexInfo(index) : BuildIndexInfo(index);
	bool		computes = info->ii_Expressions != NIL || !heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL);

	/* No function can have caused duplicates in a plain unique index, so the source is damaged. */
	if (!computes && info->ii_Unique && index->rd_index->indimmediate)
		ReThrowError(unconstify(ErrorData *, build->cause));
	info->ii_Unique = false;
	info->ii_ExclusionOps = NULL;

	/* A predicate that no row passes gives a well-formed index without entries. */
	if (build->empty)
		info->ii_Predicate = list_make1(makeBoolConst(false, false));
	index_build(table, index, info, false, false);
	CommandCounterIncrement();

	/* An index of plain columns that has all rows is as good as that of the other members. */
	if (build->cause != NULL && (computes || build->empty))
	{
		ereport(WARNING,
				(errcode(build->cause->sqlerrcode),
				 errmsg("index \"%s\" is marked invalid on this member: %s", RelationGetRelationName(index), build->cause->message),
				 errdetail("It could not be built from the rows that the cluster has committed."),
				 errhint("Correct the rows, or make the functions of the index depend on their arguments only. Then use REINDEX.")));
		index_set_state_flags(build->index, INDEX_DROP_CLEAR_VALID);
	}
	CacheInvalidateRelcache(table);
	CommandCounterIncrement();
	index_close(index, NoLock);
	table_close(table, NoLock);
}

/* ---------- a new index ---------- */

/*
 * Returns the index's expressions, and replaces them in the statement by null values of their
 * types.
 */
static List *
take_expressions(IndexStmt *stmt)
{
	List	   *expressions = NIL;

	foreach_ptr(IndexElem, column, stmt->indexParams)
	{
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

	/*
	 * Defining an index evaluates the calls with constant arguments in its expressions, which may
	 * be what has failed. So define it with placeholders, and write the real expressions into the
	 * catalog afterwards.
	 */
	stmt = ddl_index_of(build->stmt, build->relid);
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

	/* A partitioned index has no storage. */
	if (get_rel_relkind(build->index) == RELKIND_INDEX)
		fill(build);
	user_code_end(&saved);
}

bool
forced_index_create(Node *stmt, const RangeVar *target, const ErrorData *cause)
{
	IndexBuild	build = {.stmt = stmt,.cause = cause};
	bool		duplicates = cause->sqlerrcode == ERRCODE_UNIQUE_VIOLATION || cause->sqlerrcode == ERRCODE_EXCLUSION_VIOLATION;

	if (!ddl_summarize(stmt).builds_index)
		return false;
	build.relid = RangeVarGetRelid(target, NoLock, true);

	/* Without ONLY, the partitions would get indexes on our null values. */
	if (!OidIsValid(build.relid) || (get_rel_relkind(build.relid) == RELKIND_PARTITIONED_TABLE && target->inh))
		return false;

	/* If an expression has failed, it would fail again, so go straight to the empty index. */
	if ((duplicates || !ddl_summarize(stmt).index_computes) && subxact_try(define_and_fill, &build) == NULL)
		return true;
	build.empty = true;
	return subxact_try(define_and_fill, &build) == NULL;
}

/* ---------- an index that exists ---------- */

static void
refill(void *arg)
{
	const IndexBuild *build = arg;
	Relation	index = index_open(build->index, AccessExclusiveLock);

	compat_set_new_storage(index);
	index_close(index, NoLock);
	fill(build);
}

void
forced_index_rebuild(Oid relid, Oid index)
{
	IndexBuild	build = {.relid = relid,.index = index};

	/* If the first way fails, its error is the reason that we report for the empty index. */
	build.cause = subxact_try(refill, &build);
	build.empty = true;
	if (build.cause != NULL)
		refill(&build);
}
