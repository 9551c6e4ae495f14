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
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/multixact.h"
#include "access/table.h"
#include "access/toast_internals.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "commands/cluster.h"
#include "commands/defrem.h"
#include "nodes/makefuncs.h"
#include "parser/parse_utilcmd.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "lib/subxact.h"
#include "lib/user_code.h"
#include "membership/tablesync_internal.h"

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
	IndexInfo  *info = BuildIndexInfo(index);
	bool		computes = info->ii_Expressions != NIL || info->ii_Predicate != NIL;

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

static void
define_and_fill(void *arg)
{
	IndexBuild *build = arg;
	SavedRole	saved;

	user_code_begin_for(&saved, user_code_owner_of(build->relid));
	LockRelationOid(build->relid, AccessExclusiveLock);
	build->index = compat_define_index_unbuilt(build->relid, transformed(build->statement, build->relid)).objectId;
	CommandCounterIncrement();
	fill(build);
	user_code_end(&saved);
}

/* After the statement has failed for that cause. False if this is no remedy. */
bool
tablesync_force_index(const TablesyncStatement *statement, const ErrorData *cause)
{
	IndexBuild	build = {.statement = statement,.cause = cause};

	if (!tablesync_builds_index(statement))
		return false;
	build.relid = RangeVarGetRelid(statement->target, NoLock, true);
	if (get_rel_relkind(build.relid) != RELKIND_RELATION)
		return false;
	if (subxact_try(define_and_fill, &build) == NULL)
		return true;
	build.empty = true;
	return subxact_try(define_and_fill, &build) == NULL;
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
