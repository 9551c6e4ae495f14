/*-------------------------------------------------------------------------
 *
 * feature.c
 *		Which features have a member, and calls whose results have to be combined (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "entry/entry.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "utils/memutils.h"

#include "feature.h"

const Feature *const *features_with[sizeof(Feature) / sizeof(void *)];

/* Few features have any one member, and most members are called for each statement. */
void
features_index(void)
{
	static const char absent[sizeof(void *)];
	const Feature **next;
	int			nfeatures = 0;

	while (features[nfeatures] != NULL)
		nfeatures++;
	next = MemoryContextAlloc(TopMemoryContext, lengthof(features_with) * (nfeatures + 1) * sizeof(void *));
	for (int place = 0; place < lengthof(features_with); place++)
	{
		features_with[place] = next;
		for (int i = 0; i < nfeatures; i++)
			if (memcmp((const char *) features[i] + place * sizeof(absent), absent, sizeof(absent)) != 0)
				*next++ = features[i];
		*next++ = NULL;
	}
}

void
utility_execute(const Utility *u)
{
	Utility		rest = *u;
	const Feature *feature = FEATURES_WITH(execute_utility)[rest.next_feature++];

	if (feature != NULL)
		feature->execute_utility(&rest);
	else
		u->next_hook(u->pstmt, u->query, u->read_only_tree, u->context, u->params, u->env, u->dest, u->qc);
}

/* False if no feature has records of this type. */
bool
features_apply_record(const WsRecord *rec, uint64 index, uint32 node, RaftTimestamp timestamp)
{
	foreach_feature(feature, apply_record)
	{
		if (feature->record_type == rec->type)
		{
			feature->apply_record(rec, index, node, timestamp);
			return true;
		}
	}
	return false;
}

static bool
skip_change(Oid relid, bool replicated)
{
	bool		skip = false;

	foreach_feature(feature, skips_change)
		skip |= feature->skips_change(relid, replicated);
	return skip;
}

bool
features_skip_table(Oid relid)
{
	return skip_change(relid, false);
}

bool
features_skip_schema(bool replicated)
{
	return skip_change(InvalidOid, replicated);
}

PlannedStmt *
features_before_utility(PlannedStmt *pstmt)
{
	foreach_feature(feature, before_utility)
		pstmt = feature->before_utility(pstmt);
	return pstmt;
}

/* Row locks are those of the first feature that offers them. */
static const Feature *
row_locker(void)
{
	foreach_feature(feature, lock_rows)
		return feature;
	elog(ERROR, "this build has no cluster-wide row locks");
}

bool
features_lock_rows(const char *const *names, int n, RowLockCause cause, bool nowait)
{
	return row_locker()->lock_rows(names, n, cause, nowait);
}

int
features_lock_free_rows(const char *const *names, int n, int wanted, RowLockCause cause,
						bool *taken)
{
	return row_locker()->lock_free_rows(names, n, wanted, cause, taken);
}

List *
features_lock_tables(Oid type, List *relids, LOCKMODE mode)
{
	List	   *table_ids = NIL;

	foreach_feature(feature, lock_tables)
		table_ids = list_concat(table_ids, feature->lock_tables(type, relids, mode));
	return table_ids;
}

List *
features_tables_of_entry(const WsReader *rd)
{
	List	   *table_ids = NIL;

	foreach_feature(feature, tables_of_entry)
		table_ids = list_concat(table_ids, feature->tables_of_entry(rd));
	return table_ids;
}

bool
features_before_commit(void)
{
	bool		needs_entry = false;

	foreach_feature(feature, before_commit)
		needs_entry |= feature->before_commit();
	return needs_entry;
}

/* The callbacks must not throw, but they use what other extensions can replace, such as the channel to the client. */
static void
report_late_error(MemoryContext context, uint32 holdoff_count)
{
	ErrorData  *edata;

	InterruptHoldoffCount = holdoff_count;
	LWLockReleaseAll();
	MemoryContextSwitchTo(context);
	edata = CopyErrorData();
	FlushErrorState();
	ereport(LOG_SERVER_ONLY,
			(errcode(edata->sqlerrcode),
			 errmsg("error after the end of a transaction was ignored: %s", edata->message)));
	FreeErrorData(edata);
}

static void
call_after_transaction(const Feature *feature, bool locks_are_released, bool is_commit, uint64 index)
{
	MemoryContext context = CurrentMemoryContext;
	const uint32 holdoff_count = InterruptHoldoffCount;

	PG_TRY();
	{
		if (locks_are_released)
			feature->locks_released(is_commit);
		else
			feature->committed(index);
	}
	PG_CATCH();
	{
		report_late_error(context, holdoff_count);
	}
	PG_END_TRY();
}

void
features_committed(uint64 index)
{
	foreach_feature(feature, committed)
		call_after_transaction(feature, false, true, index);
}

void
features_locks_released(bool is_commit)
{
	foreach_feature(feature, locks_released)
		call_after_transaction(feature, true, is_commit, 0);
}
