/*-------------------------------------------------------------------------
 *
 * refused_often.c
 *		Keeping large transactions from being starved by small ones.
 *
 * While a large transaction runs, a small one on another member is likely to
 * change one of its rows and commit first, and the same happens to every
 * retry. So after a session has lost three consecutive conflicts with large or
 * slow transactions, its next transaction starts by taking the DDL lock
 * (ddl_lock.h) on the tables that the last one changed. Writers on other
 * members then wait, for at most quorum.ddl_lock_timeout. Nine consecutive
 * losses of any size have the same effect, because a transaction aborted in
 * mid-statement has no keys to measure yet.
 *
 * The lock must be taken before the transaction has a snapshot or other locks:
 * at BEGIN, or at the start of a single-statement transaction. In the latter
 * case we briefly release the planner's lock on the table, and refuse the
 * statement again if the table's definition changes meanwhile.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "executor/execdesc.h"
#include "nodes/plannodes.h"
#include "parser/parsetree.h"
#include "storage/lmgr.h"
#include "utils/timestamp.h"

#include "rows/store/apply.h"
#include "ddl/ddl.h"
#include "ddl/ddl_lock.h"
#include "node/apply_conflict.h"
#include "rows/capture.h"
#include "rows/keys.h"
#include "rows/session.h"
#include "rows/writeset_build.h"

#define OFTEN		9
#define LARGE_WEIGHT 3
#define MANY_KEYS	200
#define LONG_MS		100
#define MAX_TABLES	8

typedef struct Tables
{
	int			n;
	Oid			relids[MAX_TABLES];
} Tables;

static int	lost = 0;			/* consecutive losses, weighted */
static Tables wanted;			/* changed by the last one that lost */
static Tables changed;			/* by the current one; further ones are left
								 * out */

/* At the end of a transaction that changed replicated tables; its write set is still there. */
void
refused_often_note(bool in_log, bool in_favour_of_another)
{
	if (in_log)
		lost = 0;
	else if (in_favour_of_another && changed.n > 0)
	{
		bool		large = writeset_key_count() >= MANY_KEYS ||
			TimestampDifferenceExceeds(GetCurrentTransactionStartTimestamp(), GetCurrentTimestamp(), LONG_MS);

		lost += large ? LARGE_WEIGHT : 1;
		wanted = changed;
	}
	changed.n = 0;
}

static bool
has_table(const Tables *tables, Oid relid)
{
	for (int i = 0; i < tables->n; i++)
		if (tables->relids[i] == relid)
			return true;
	return false;
}

static void
note_tables(const PlannedStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->resultRelations)
	{
		Oid			relid = rt_fetch(lfirst_int(lc), stmt->rtable)->relid;

		if (changed.n < MAX_TABLES && !has_table(&changed, relid))
			changed.relids[changed.n++] = relid;
	}
}

/* In BEGIN. */
void
refused_often_begin(void)
{
	List	   *relids = NIL;

	if (lost < OFTEN || IsAbortedTransactionBlockState())
		return;
	for (int i = 0; i < wanted.n; i++)
		relids = lappend_oid(relids, wanted.relids[i]);
	ddl_lock_acquire(relids);
}

/* Before a statement that changes tables starts; it may be a transaction by itself. */
void
refused_often_statement(const PlannedStmt *stmt)
{
	Relation	rel;
	RelPlan    *plan;
	Oid			relid;
	bool		is_plain;

	note_tables(stmt);
	if (lost < OFTEN || IsTransactionBlock() || list_length(stmt->resultRelations) != 1 ||
		writeset_has_keys() || writeset_has_records())
		return;
	relid = rt_fetch(linitial_int(stmt->resultRelations), stmt->rtable)->relid;
	if (!has_table(&wanted, relid))
		return;
	rel = table_open(relid, NoLock);
	plan = keys_plan(rel);
	is_plain = rel->rd_rel->relkind == RELKIND_RELATION && !rel->rd_rel->relispartition;
	table_close(rel, NoLock);
	if (!is_plain)
		return;
	release_read_locks(relid);
	ddl_lock_acquire(list_make1_oid(relid));
	LockRelationOid(relid, RowExclusiveLock);
	if (!keys_plan_is_valid(plan))
		ereport(ERROR,
				(conflict_errcode(),
				 errmsg("the definition of a table was changed before the statement began"),
				 errhint("The transaction might succeed if retried.")));
}
