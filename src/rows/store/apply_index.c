/*-------------------------------------------------------------------------
 *
 * apply_index.c
 *		Index maintenance for applied rows.
 *
 * We do not check uniqueness on insertion: certification has established it,
 * and within one entry two rows may briefly share a value (apply_find.c). But
 * we must detect a local session that is inserting the same value. Otherwise
 * it could take this entry as its key's snapshot index and pass certification.
 * So we wait for it, as a unique index would, and it gets canceled
 * (apply_conflict.c).
 *
 * Once the entry is complete, a plain unique index can contain no duplicates,
 * since it had none at the origin. A duplicate means that this member has a
 * row unknown to the log, and the worker stops before the damage spreads.
 * Expression indexes are exempt, as they may compute different values here. So
 * are deferrable ones: a trigger checks them, which the origin may have
 * disabled.
 *
 * Expressions and predicates run as the table's owner. The origin evaluated
 * them under the same conditions (keys.c), but a function falsely marked
 * IMMUTABLE can still fail here. So can an index that the origin did not have
 * yet (ddl/index_jobs/concurrent_index.c), for example on an overlong value. A committed
 * entry cannot be refused, so we apply it again with each step for that index
 * in a subtransaction, omit the failing rows, and mark the index invalid.
 * An index whose evaluation has run out of time (lib/code_limit.h) is not tried
 * again, for any row, until it has been rebuilt.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "executor/executor.h"
#include "nodes/nodeFuncs.h"
#include "storage/lmgr.h"
#include "utils/datum.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "lib/backend_util.h"
#include "rows/store/apply.h"
#include "compat.h"
#include "rows/store/apply_map.h"
#include "lib/code_limit.h"
#include "lib/user_code.h"
#include "lib/subxact.h"
#include "node/node.h"
#include "pg/unfolded_index.h"

static Oid	evaluating = InvalidOid;	/* the index; stays set after an error */
static Oid	evaluating_file = InvalidOid;
static Oid	opening = InvalidOid;	/* likewise, the table whose indexes are opened */
static List *unfolded_tables = NIL; /* where that has failed */
static List *failed_indexes = NIL;	/* in TopMemoryContext */
static List *slow_indexes = NIL;	/* their files, which REINDEX replaces */
static List *incomplete_indexes = NIL;	/* likewise */

/*
 * A table or index that the entry itself creates has another OID at each attempt, so these lists
 * never have it. After the second failure at one applied index, all indexes therefore count as failed there.
 */
static uint64 failed_at = 0;
static bool has_failed_twice = false;

static inline bool
suspects_all_indexes(void)
{
	return has_failed_twice && failed_at == node_applied_index();
}

/* One row being inserted into one index. */
typedef struct IndexRow
{
	ApplyRel   *rel;
	int			index;			/* number in rel->info */
	TupleTableSlot *row;
	Datum	   *values;
	bool	   *isnull;
	bool		unchanged;		/* see is_unchanged() */
	bool		in_subxact;
	bool		result;			/* of the step; false if it failed */
} IndexRow;

static void
evaluate_row(void *arg)
{
	IndexRow   *r = arg;
	ApplyRel   *rel = r->rel;
	IndexInfo  *info = rel->info->ri_IndexRelationInfo[r->index];
	ExprContext *econtext = GetPerTupleExprContext(rel->estate);
	bool		wanted;

	econtext->ecxt_scantuple = r->row;
	if (info->ii_Predicate != NIL && info->ii_PredicateState == NULL)
		info->ii_PredicateState = ExecPrepareQual(info->ii_Predicate, rel->estate);
	wanted = ExecQual(info->ii_PredicateState, econtext);
	if (wanted)
		FormIndexDatum(info, r->row, rel->estate, r->values, r->isnull);
	r->result = wanted;
}

/*
 * Compute the index values. The result is false if the predicate excludes the
 * row.
 */
static void
evaluate_step(void *arg)
{
	IndexRow   *r = arg;
	const IndexInfo *info = r->rel->info->ri_IndexRelationInfo[r->index];

	if (info->ii_Expressions == NIL && info->ii_Predicate == NIL)
		evaluate_row(r);
	else
		code_limit_run(evaluate_row, r, true);
}

/* Inserts the values. Result: another row may conflict with them. */
static void
insert_step(void *arg)
{
	IndexRow   *r = arg;
	Relation	index = r->rel->info->ri_IndexRelationDescs[r->index];
	IndexInfo  *info = r->rel->info->ri_IndexRelationInfo[r->index];
	bool		unique = index->rd_index->indisunique;
	bool		alone;

	/* The old version has kept others from this value. The check would visit all versions. */
	if (r->unchanged && index->rd_index->indimmediate && info->ii_Predicate == NIL)
		unique = false;
	alone = index_insert(index, r->values, r->isnull, &r->row->tts_tid, r->rel->rel,
						 unique ? UNIQUE_CHECK_PARTIAL : UNIQUE_CHECK_NO, r->unchanged, info);
	if (r->in_subxact)
		compat_index_insert_cleanup(index, info);
	r->result = info->ii_ExclusionOps || (unique && !alone);
}

/* A row is left out. */
static void
index_invalidate(ApplyRel *rel, Relation index, int sqlstate, const char *cause)
{
	/* A concurrent build, which holds this lock, must not go on to mark it valid. */
	if (!index->rd_index->indisvalid && !list_member_oid(incomplete_indexes, index->rd_rel->relfilenode))
	{
		LockRelationOid(RelationGetRelid(rel->rel), ShareUpdateExclusiveLock);
		remember_oid(TopMemoryContext, &incomplete_indexes, index->rd_rel->relfilenode);
	}
	if (!index->rd_index->indisvalid)
		return;
	ereport(WARNING,
			(errcode(sqlstate),
			 errmsg("index \"%s\" is marked invalid on this member: %s", RelationGetRelationName(index), cause),
			 errdetail("A row committed by another member could not be added to it."),
			 errhint("Correct the row, or make the functions of the index depend on their arguments only. Then use REINDEX.")));
	index_set_state_flags(RelationGetRelid(index), INDEX_DROP_CLEAR_VALID);
	CacheInvalidateRelcache(rel->rel);
	CommandCounterIncrement();
}

static void
retry_step(void (*step) (void *arg), IndexRow *r, Relation index)
{
	ErrorData  *edata = NULL;

	r->in_subxact = true;
	r->result = false;
	if (!list_member_oid(slow_indexes, index->rd_rel->relfilenode))
	{
		if ((edata = subxact_try(step, r)) == NULL)
			return;
		r->result = false;
		/* it may refer to what the rollback has released */
		r->rel->info->ri_IndexRelationInfo[r->index]->ii_AmCache = NULL;
		if (code_limit_was_reached())
			remember_oid(TopMemoryContext, &slow_indexes, index->rd_rel->relfilenode);
	}
	index_invalidate(r->rel, index, edata ? edata->sqlerrcode : ERRCODE_PROGRAM_LIMIT_EXCEEDED,
					 edata ? edata->message : "its evaluation exceeds quorum.max_evaluation_time");
}

/* Run a step; on failure invalidate the index rather than failing the entry. */
static inline void
try_step(void (*step) (void *arg), IndexRow *r)
{
	Relation	index = r->rel->info->ri_IndexRelationDescs[r->index];

	if (failed_indexes != NIL && (list_member_oid(failed_indexes, RelationGetRelid(index)) || suspects_all_indexes()))
	{
		retry_step(step, r, index);
		return;
	}
	evaluating = RelationGetRelid(index);
	evaluating_file = index->rd_rel->relfilenode;
	step(r);
	evaluating = InvalidOid;
}

bool
apply_index_values(ApplyRel *rel, int i, TupleTableSlot *row, Datum *values, bool *isnull)
{
	IndexRow	r = {rel, i, row, values, isnull};

	try_step(evaluate_step, &r);
	return r.result;
}

/*
 * Opening an index calls those of its functions whose arguments are constant.
 * Once that has failed, we put it off until the first row, where a failure
 * costs only the index.
 */
void
apply_index_open(ApplyRel *rel)
{
	Oid			relid = RelationGetRelid(rel->rel);
	List	   *indexes = NIL;
	List	   *unfolded = NIL;
	ListCell   *lc;

	if (unfolded_tables != NIL && (list_member_oid(unfolded_tables, relid) || suspects_all_indexes()))
		indexes = RelationGetIndexList(rel->rel);
	else
		opening = relid;
	foreach_oid(index, indexes)
		unfolded = lappend(unfolded, unfolded_index_open(index));
	ExecOpenIndices(rel->info, false);
	foreach(lc, unfolded)
		index_close(lfirst(lc), NoLock);
	opening = InvalidOid;
}

bool
apply_index_has_failed(int sqlstate)
{
	Oid			index = evaluating;
	Oid			table = opening;

	evaluating = opening = InvalidOid;
	if ((!OidIsValid(table) && !OidIsValid(index)) || error_is_transient(sqlstate))
		return false;
	has_failed_twice = failed_at == node_applied_index();
	failed_at = node_applied_index();
	if (OidIsValid(table))
	{
		remember_oid(TopMemoryContext, &unfolded_tables, table);
		return true;
	}
	remember_oid(TopMemoryContext, &failed_indexes, index);
	if (code_limit_was_reached())
		remember_oid(TopMemoryContext, &slow_indexes, evaluating_file);
	return true;
}

/* An index scan may return false positives. */
static bool
has_same_values(ApplyRel *rel, int i, TupleTableSlot *row, const ScanKeyData *keys, int nkeys)
{
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];

	if (!apply_index_values(rel, i, row, values, isnull))
		return false;
	for (int c = 0; c < nkeys; c++)
		if (isnull[c] || !DatumGetBool(FunctionCall2Coll(unconstify(FmgrInfo *, &keys[c].sk_func), keys[c].sk_collation,
														 values[c], keys[c].sk_argument)))
			return false;
	return true;
}

/*
 * Scan the rows with these values. Returns true after waiting for an
 * in-progress transaction that has such a row, or, given a snapshot, if two
 * are visible.
 */
static bool
search_duplicates(ApplyRel *rel, int i, ScanKey keys, Snapshot shown)
{
	Relation	index = rel->info->ri_IndexRelationDescs[i];
	int			nkeys = IndexRelationGetNumberOfKeyAttributes(index);
	SnapshotData dirty;
	IndexScanDesc scan;
	TransactionId other = InvalidTransactionId;
	TupleTableSlot *row = table_slot_create(rel->rel, NULL);
	int			n = 0;

	InitDirtySnapshot(dirty);
	scan = compat_index_beginscan(rel->rel, index, shown ? shown : &dirty, nkeys);
	index_rescan(scan, keys, nkeys, NULL, 0);
	while (!TransactionIdIsValid(other) && index_getnext_slot(scan, ForwardScanDirection, row))
	{
		if (scan->xs_recheck && !has_same_values(rel, i, row, keys, nkeys))
			continue;
		n++;
		if (!shown)
			other = TransactionIdIsValid(dirty.xmin) ? dirty.xmin : dirty.xmax;
	}
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(row);
	if (shown)
		return n > 1;
	if (!TransactionIdIsValid(other))
		return false;
	if (dirty.speculativeToken)
		SpeculativeInsertionWait(other, dirty.speculativeToken);
	else
		XactLockTableWait(other, NULL, NULL, XLTW_None);
	return true;
}

/* False: NULLs never conflict. */
static bool
duplicate_scan_keys(Relation index, IndexInfo *info, const Datum *values, const bool *isnull, ScanKey keys)
{
	Oid		   *procs;
	uint16	   *strategies;

	if (info->ii_ExclusionOps == NULL && info->ii_UniqueProcs == NULL)
	{
		MemoryContext old = MemoryContextSwitchTo(info->ii_Context);

		BuildSpeculativeIndexInfo(index, info);
		MemoryContextSwitchTo(old);
	}
	procs = info->ii_ExclusionOps ? info->ii_ExclusionProcs : info->ii_UniqueProcs;
	strategies = info->ii_ExclusionOps ? info->ii_ExclusionStrats : info->ii_UniqueStrats;
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		if (isnull[i] && !info->ii_NullsNotDistinct)
			return false;
		ScanKeyEntryInitialize(&keys[i], isnull[i] ? SK_ISNULL | SK_SEARCHNULL : 0, i + 1,
							   strategies[i], InvalidOid, index->rd_indcollation[i], procs[i], values[i]);
	}
	return true;
}

/* ---------- values that were there already ---------- */

typedef struct Doubt
{
	ApplyRel   *rel;
	int			index;			/* number in rel->info */
	ItemPointerData row;
} Doubt;

/* of the current entry; lives and ends with the open relations */
static List *doubts = NIL;

static void
add_doubt(ApplyRel *rel, int index, TupleTableSlot *row)
{
	MemoryContext old = MemoryContextSwitchTo(rel->estate->es_query_cxt);
	Doubt	   *doubt = palloc_object(Doubt);

	doubt->rel = rel;
	doubt->index = index;
	doubt->row = row->tts_tid;
	doubts = lappend(doubts, doubt);
	MemoryContextSwitchTo(old);
}

static void
settle_doubt(const Doubt *doubt, Snapshot snapshot)
{
	ApplyRel   *rel = doubt->rel;
	Relation	index = rel->info->ri_IndexRelationDescs[doubt->index];
	IndexInfo  *info = rel->info->ri_IndexRelationInfo[doubt->index];
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];
	ScanKeyData keys[INDEX_MAX_KEYS];
	ItemPointerData row = doubt->row;

	if (!table_tuple_fetch_row_version(rel->rel, &row, snapshot, rel->found_slot))
		return;
	if (apply_index_values(rel, doubt->index, rel->found_slot, values, isnull) &&
		duplicate_scan_keys(index, info, values, isnull, keys) &&
		search_duplicates(rel, doubt->index, keys, snapshot))
		ereport(ERROR,
				(errcode(ERRCODE_UNIQUE_VIOLATION),
				 errmsg("duplicate key value violates unique constraint \"%s\"", RelationGetRelationName(index)),
				 errtableconstraint(rel->rel, RelationGetRelationName(index))));
	ExecClearTuple(rel->found_slot);
}

void
apply_index_entry_done(Snapshot snapshot)
{
	foreach_ptr(const Doubt, doubt, doubts)
	{
		SavedRole	saved;

		user_code_begin(&saved, doubt->rel->rel->rd_rel->relowner);
		settle_doubt(doubt, snapshot);
		user_code_end(&saved);
	}
	doubts = NIL;
}

bool
apply_index_has_doubts(void)
{
	return doubts != NIL;
}

bool
apply_index_is_first_doubt(const ApplyRel *rel, ItemPointer row)
{
	Doubt	   *first = doubts != NIL ? linitial(doubts) : NULL;

	return first != NULL && first->rel == rel && ItemPointerEquals(&first->row, row);
}

void
apply_index_forget(void)
{
	doubts = NIL;
}

/* ---------- entries ---------- */

/* A hint for the index that the new version is a mere duplicate of the old one. */
static bool
is_unchanged(const Relation index, const Datum *values, const bool *isnull, TupleTableSlot *old)
{
	for (int i = 0; i < index->rd_index->indnkeyatts; i++)
	{
		AttrNumber	attnum = index->rd_index->indkey.values[i];
		Form_pg_attribute att;
		bool		was_null;
		Datum		was;

		if (attnum <= 0)
			return false;
		att = TupleDescAttr(old->tts_tupleDescriptor, attnum - 1);
		was = slot_getattr(old, attnum, &was_null);
		if (was_null != isnull[i] ||
			(!was_null && !datum_image_eq(was, values[i], att->attbyval, att->attlen)))
			return false;
	}
	return true;
}

static void
index_add_row(ApplyRel *rel, int i, TupleTableSlot *row, TupleTableSlot *old)
{
	Relation	index = rel->info->ri_IndexRelationDescs[i];
	IndexInfo  *info = rel->info->ri_IndexRelationInfo[i];
	bool		unique = index->rd_index->indisunique;
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];
	ScanKeyData keys[INDEX_MAX_KEYS];
	IndexRow	r = {rel, i, row, values, isnull};

	if (!info->ii_ReadyForInserts || !apply_index_values(rel, i, row, values, isnull))
		return;
	r.unchanged = old && is_unchanged(index, values, isnull, old);
	/* the origin had a unique index, too, and rows are found by it */
	if (unique || info->ii_ExclusionOps)
		insert_step(&r);
	else
		try_step(insert_step, &r);
	if (!r.result || !duplicate_scan_keys(index, info, values, isnull, keys))
		return;
	while (search_duplicates(rel, i, keys, NULL))
		;
	if (unique && index->rd_index->indimmediate && info->ii_Expressions == NIL && info->ii_Predicate == NIL)
		add_doubt(rel, i, row);
}

void
apply_index_row(ApplyRel *rel, TupleTableSlot *row, TupleTableSlot *old, bool only_summarizing)
{
	for (int i = 0; i < rel->info->ri_NumIndices; i++)
		if (!only_summarizing || compat_index_is_summarizing(rel->info->ri_IndexRelationInfo[i]))
			index_add_row(rel, i, row, old);
	ResetPerTupleExprContext(rel->estate);
}

void
apply_index_rows(ApplyRel *rel, TupleTableSlot **rows, int nrows)
{
	SavedRole	saved;

	user_code_begin(&saved, rel->rel->rd_rel->relowner);
	for (int i = 0; i < rel->info->ri_NumIndices; i++)
	{
		for (int k = 0; k < nrows; k++)
		{
			index_add_row(rel, i, rows[k], NULL);
			ResetPerTupleExprContext(rel->estate);
		}
	}
	user_code_end(&saved);
}
