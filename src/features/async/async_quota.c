/*-------------------------------------------------------------------------
 *
 * async_quota.c
 *		The limit on what is kept for the asynchronous tables of one owner.
 *
 * Two things are kept: unsent changes, which pile up without a majority, and timestamps of rows,
 * which pile up while a member is down. Neither can be discarded, so at the limit writes are
 * refused. Recorded conflicts can be discarded: see quorum._async_trim_conflicts().
 *
 * Nothing is counted while all owners together are below the limit. Above it a
 * session counts, open transactions included, whenever it has written another
 * hundredth of the limit. All state is local to the process.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/detoast.h"
#include "miscadmin.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "features/async/async_change.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"

#define COUNTS_PER_LIMIT	100

/* For a row, besides its values; the same as in quorum.storage_usage. */
#define ROW_BYTES			100

/* What this session may write to an owner's tables before it looks again. */
typedef struct AsyncCredit
{
	Oid			owner;
	int64		bytes;
} AsyncCredit;

static List *credits = NIL;		/* in TopMemoryContext */

static int	max_size_kb = 5 * 1024 * 1024;
static int	max_conflict_size_kb = 1024 * 1024; /* read in SQL */

static void
forget_credits(int new_limit, void *extra)
{
	foreach_ptr(AsyncCredit, known, credits)
		known->bytes = 0;
}

void
async_quota_define_settings(void)
{
	DefineCustomIntVariable("quorum.max_async_size_per_role",
							"Maximum size of the unsent changes and timestamps of one owner's asynchronous tables; -1 means no limit.",
							"Beyond it, only superusers can write to these tables.",
							&max_size_kb, max_size_kb, -1, INT_MAX, PGC_SUSET, GUC_UNIT_KB, NULL, forget_credits, NULL);
	DefineCustomIntVariable("quorum.max_conflict_size_per_role",
							"Maximum size of the conflicts that are kept for one owner's asynchronous tables; -1 means no limit.",
							"Beyond it the oldest are removed, resolved ones first. The leader's value counts.",
							&max_conflict_size_kb, max_conflict_size_kb, -1, INT_MAX, PGC_SIGHUP, GUC_UNIT_KB, NULL, NULL, NULL);
}

static AsyncCredit *
credit_of(Oid owner)
{
	AsyncCredit *credit;

	foreach_ptr(AsyncCredit, known, credits)
		if (known->owner == owner)
			return known;
	credit = append_new_in(TopMemoryContext, &credits, AsyncCredit);
	credit->owner = owner;
	return credit;
}

static int64
size_on_disk(const char *table)
{
	return DatumGetInt64(DirectFunctionCall1(pg_total_relation_size,
											 ObjectIdGetDatum(own_table_oid(table))));
}

/* The bytes that one asynchronous table takes in the extension's table that has this index. */
static int64
size_in(const char *index, uint32 table_id)
{
	SnapshotData dirty;
	int64		bytes = 0;

	/* Include open transactions, or many of them together could pass the limit unnoticed. */
	InitDirtySnapshot(dirty);
	foreach_async_row(scan, async_scan_table(index, table_id, &dirty))
	{
		TupleDesc	desc = scan->slot->tts_tupleDescriptor;

		bytes += ROW_BYTES;
		for (int attnum = 1; attnum <= desc->natts; attnum++)
			if (TupleDescAttr(desc, attnum - 1)->attlen == -1 && !async_scan_isnull(scan, attnum))
				bytes += (int64) toast_datum_size(async_scan_value(scan, attnum));
	}
	return bytes;
}

static int64
size_of_owner(Oid owner)
{
	int64		bytes = 0;

	foreach_oid(table_id, internal_sql_oids("SELECT table_id FROM quorum.replicated_table "
											"JOIN pg_class c ON c.oid = relid "
											"WHERE asynchronous AND relowner = $1", SQL_OID(owner)))
		bytes += size_in("async_change_row", table_id) + size_in("async_row_id", table_id);
	return bytes;
}

void
async_quota_charge(Oid relid, Size change_size)
{
	const int64 limit = max_size_kb * INT64CONST(1024);
	AsyncCredit *credit;
	int64		used;

	if (limit < 0 || superuser())
		return;

	/*
	 * Counting is slow, so each count grants a credit that the session may write without another.
	 */
	credit = credit_of(user_code_owner_of(relid));
	credit->bytes -= (int64) change_size + ROW_BYTES;
	if (credit->bytes >= 0)
		return;

	/*
	 * The size of the files is a cheap upper bound. Count the owner's rows only if that is too
	 * much.
	 */
	used = size_on_disk("async_change") + size_on_disk("async_row");
	if (used > limit)
		used = size_of_owner(credit->owner);
	if (used > limit)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("too much is kept for the asynchronous tables of role \"%s\"", GetUserNameFromId(credit->owner, false)),
				 errdetail("Their unsent changes and timestamps have reached quorum.max_async_size_per_role, which is %d kB.", max_size_kb),
				 errhint("They are removed when all members have seen the changes; quorum.async_status shows which one has not.")));
	credit->bytes = limit / COUNTS_PER_LIMIT;
}
