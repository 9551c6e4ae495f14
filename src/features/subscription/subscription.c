/*-------------------------------------------------------------------------
 *
 * subscription.c
 *		Lets the workers of a subscription write replicated tables, each
 *		transaction exactly once. See README.md.
 *
 * A process can have only one replication origin. A subscription's worker has its own attached, but
 * needs that of the log when it commits an entry. So we detach the worker's once the entry is
 * decided, and attach it again before the next commit, where an error is harmless.
 *
 * After a crash, the log can have entries that the local WAL lacks. Whatever else progress
 * depends on is therefore flushed before the proposal: transactions on ordinary
 * tables, and the states of tables in pg_subscription_rel. The state that the
 * transaction of a copy itself sets is restored when the next worker starts.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xlog.h"
#include "catalog/indexing.h"
#include "catalog/pg_replication_origin.h"
#include "catalog/pg_subscription_rel.h"
#include "commands/defrem.h"
#include "executor/spi.h"
#include "replication/logicalworker.h"
#include "replication/origin.h"
#include "replication/worker_internal.h"
#include "storage/lmgr.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/pg_lsn.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "compat.h"
#include "feature.h"
#include "lib/database_number.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "node/databases/databases.h"
#include "rows/due_tables.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

static bool has_started = false;
static bool must_flush = true;
static int64 home_node = 0;		/* see quorum._subscription_home */

/* From the proposal until the next commit. */
static RepOriginId detached_origin = InvalidRepOriginId;
static XLogRecPtr proposed_lsn = InvalidXLogRecPtr;

/* ---------- progress ---------- */

/* The parameters are node, subscription, table and lsn. Returns the LSN in the result, if any. */
static XLogRecPtr
run_on_progress(const char *sql, int expected, int64 node, XLogRecPtr lsn)
{
	Oid			types[] = {INT8OID, INT8OID, INT8OID, PG_LSNOID};
	Datum		values[] = {
		Int64GetDatum(node), Int64GetDatum(MyLogicalRepWorker->subid), Int64GetDatum(MyLogicalRepWorker->relid), LSNGetDatum(lsn)
	};
	SavedRole	saved;
	bool		isnull = true;

	PushActiveSnapshot(GetTransactionSnapshot());
	internal_sql_begin(&saved);
	internal_sql_run(sql, lengthof(types), types, values, NULL, expected);
	if (SPI_tuptable != NULL && SPI_processed > 0)
		lsn = DatumGetLSN(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull));
	internal_sql_end(&saved);
	PopActiveSnapshot();
	return isnull ? InvalidXLogRecPtr : lsn;
}

static void
note_copy_finished(void)
{
	Relation	catalog = table_open(SubscriptionRelRelationId, RowExclusiveLock);
	HeapTuple	tuple = SearchSysCacheCopy2(SUBSCRIPTIONRELMAP, ObjectIdGetDatum(MyLogicalRepWorker->relid),
											ObjectIdGetDatum(MyLogicalRepWorker->subid));

	if (HeapTupleIsValid(tuple) && ((Form_pg_subscription_rel) GETSTRUCT(tuple))->srsubstate == SUBREL_STATE_DATASYNC)
	{
		((Form_pg_subscription_rel) GETSTRUCT(tuple))->srsubstate = SUBREL_STATE_FINISHEDCOPY;
		CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	}
	table_close(catalog, NoLock);
}

/*
 * In the worker's first transaction, before it reads its replication origin or the state of its
 * table.
 */
static void
restore_progress(void)
{
	Oid			subid = MyLogicalRepWorker->subid;
	Oid			relid = MyLogicalRepWorker->relid;
	XLogRecPtr	lsn = run_on_progress("SELECT quorum._subscription_start($1, $2, $3)", SPI_OK_SELECT, node_id(), InvalidXLogRecPtr);
	RepOriginId origin;

	if (XLogRecPtrIsInvalid(lsn))
		return;
	LockRelationOid(ReplicationOriginRelationId, RowExclusiveLock);
	origin = replorigin_by_name(OidIsValid(relid) ? psprintf("pg_%u_%u", subid, relid) : psprintf("pg_%u", subid), true);
	if (origin != InvalidRepOriginId)
		replorigin_advance(origin, lsn, InvalidXLogRecPtr, false, true);
	if (OidIsValid(relid))
		note_copy_finished();
}

static void
start_worker(void)
{
	static const char *const parallel = "max_parallel_apply_workers_per_subscription";

	has_started = true;

	/* Those of PostgreSQL 16 share their leader's origin, which could not be detached. */
	if (GetConfigOption(parallel, true, false) != NULL)
		SetConfigOption(parallel, "0", PGC_SIGHUP, PGC_S_OVERRIDE);
	if (node_in_cluster() && OidIsValid(tables_catalog_oid()))
		restore_progress();
}

static void
store_progress(void)
{
	/* The copy of a table is no transaction of the publisher. Its origin stands at the copy's snapshot. */
	bool		is_copy = XLogRecPtrIsInvalid(replorigin_session_origin_lsn);

	if (home_node == 0)
		home_node = strtoi64(internal_sql_get_result(psprintf("SELECT quorum._subscription_node(%u, %u)", node_id(), MyLogicalRepWorker->subid)), NULL, 10);
	proposed_lsn = is_copy ? replorigin_session_get_progress(false) : replorigin_session_origin_lsn;
	if (XLogRecPtrIsInvalid(run_on_progress(is_copy ?
											"INSERT INTO quorum._subscription_progress AS p VALUES ($1, $2, $3, $4) "
											"ON CONFLICT (node_id, subscription, copied_table) DO UPDATE SET lsn = $4 WHERE p.lsn IS NULL RETURNING lsn" :
											"INSERT INTO quorum._subscription_progress AS p VALUES ($1, $2, $3, $4) "
											"ON CONFLICT (node_id, subscription, copied_table) DO UPDATE SET lsn = $4 WHERE (p.lsn >= $4) IS NOT TRUE RETURNING lsn",
											SPI_OK_INSERT_RETURNING, home_node, proposed_lsn)))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("this transaction of subscription \"%s\" is in the log already", MySubscription->name),
				 errdetail("The next worker will continue after it.")));
	if (must_flush || OidIsValid(MyLogicalRepWorker->relid) || !AllTablesyncsReady())
		XLogFlush(XactLastRecEnd);
	must_flush = false;
}

/* ---------- a worker's transaction ---------- */

static void
attach_origin(void)
{
	if (detached_origin == InvalidRepOriginId)
		return;
	compat_replorigin_session_setup(detached_origin);
	replorigin_session_origin = detached_origin;
	detached_origin = InvalidRepOriginId;
}

static bool
before_commit(void)
{
	if (!IsLogicalWorker() || MySubscription == NULL || !session_in_home_database())
		return false;
	attach_origin();
	if (!has_started)
		start_worker();
	else if (writeset_has_records())
		store_progress();
	else
		must_flush = true;
	return false;
}

/*
 * A transaction without replicated rows can need an entry, as for a notification. Its commit
 * record then cannot have the worker's origin, and the log must not have its progress.
 */
static void
before_seal(void)
{
	if (IsLogicalWorker() && !XLogRecPtrIsInvalid(replorigin_session_origin_lsn) && replorigin_session_origin_lsn != proposed_lsn)
		(void) run_on_progress("INSERT INTO quorum._subscription_local_progress VALUES ($2, $3, $4) "
							   "ON CONFLICT (subscription, copied_table) DO UPDATE SET lsn = $4",
							   SPI_OK_INSERT, node_id(), replorigin_session_origin_lsn);
}

/* From PostgreSQL 16 on an abort would advance it, too. */
static void
before_proposal(void)
{
	if (!IsLogicalWorker() || replorigin_session_origin == InvalidRepOriginId)
		return;
	detached_origin = replorigin_session_origin;
	replorigin_session_origin = InvalidRepOriginId;
}

/* After any other verdict the worker exits. */
static void
decided(const NodeAnswer *answer)
{
	if (detached_origin == InvalidRepOriginId || answer->verdict != NODE_COMMITTED)
		return;
	WAIT_POINT_FOR("subscription-decided", "%s", OidIsValid(MyLogicalRepWorker->relid) ? get_rel_name(MyLogicalRepWorker->relid) : "main");
	replorigin_session_advance(proposed_lsn, InvalidXLogRecPtr);
	replorigin_session_reset();
}

/*
 * With disable_on_error the worker commits once more before it exits. That must not advance
 * its replication origin past the transaction that has failed, as it would in PostgreSQL 15.
 */
static void
transaction_end(bool is_commit)
{
	if (xact.state != XACT_ABORTED || !IsLogicalWorker())
		return;
	replorigin_session_origin_lsn = InvalidXLogRecPtr;
	detached_origin = InvalidRepOriginId;
}

/* ---------- statements ---------- */

/*
 * Refuses a subscription that could not write replicated tables. This has to come before the
 * statement, which creates a slot on the publisher that no rollback would remove.
 */
static PlannedStmt *
before_utility(PlannedStmt *pstmt)
{
	Node	   *stmt = pstmt->utilityStmt;
	ListCell   *lc;

	if (IsA(stmt, CreateSubscriptionStmt))
		refuse_in_further_database("CREATE SUBSCRIPTION");
	if ((!IsA(stmt, CreateSubscriptionStmt) && !IsA(stmt, AlterSubscriptionStmt)) || !session_in_home_database() ||
		!node_in_cluster() || !schema_is_whole_database())
		return pstmt;
	foreach(lc, IsA(stmt, CreateSubscriptionStmt) ? castNode(CreateSubscriptionStmt, stmt)->options : castNode(AlterSubscriptionStmt, stmt)->options)
	{
		if (strcmp(lfirst_node(DefElem, lc)->defname, "two_phase") == 0 && defGetBoolean(lfirst(lc)))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("a subscription to replicated tables cannot use two_phase"),
					 errdetail("Only the statement PREPARE TRANSACTION is replicated."),
					 errhint("Leave the option out: the publisher's prepared transactions then arrive when they commit.")));
	}
	return pstmt;
}

const Feature subscription_feature = {
	.before_utility = before_utility,
	.before_commit = before_commit,
	.before_seal = before_seal,
	.before_proposal = before_proposal,
	.decided = decided,
	.before_prepare = attach_origin,
	.transaction_end = transaction_end,
};
