/*-------------------------------------------------------------------------
 *
 * cluster_query.c
 *		One read-only query on all members at one log index.
 *
 * Query and answers travel over SQL connections. Only a barrier goes through
 * the log:
 *
 *	1. A session on each member takes a local lock named after the request.
 *	2. The caller submits the barrier. An apply worker that reaches it waits until
 *	   that lock is free; everything before it is visible, nothing after it.
 *	3. Each session waits for that state, takes a snapshot, releases the lock, and
 *	   runs the query while the apply worker continues.
 *
 * Applying thus pauses for about one round trip, and for BARRIER_TIMEOUT_US if
 * the caller's server hangs between steps 2 and 3. A member that was not
 * reached in step 1, or replays the barrier after a crash, finds the lock
 * free. There is no other state.
 *
 * TRUNCATE and table rewrites are not MVCC-safe, so step 3 also locks the
 * tables. It must not wait for them while it holds up the apply worker: see
 * cluster_query_locked().
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_inherits.h"
#include "common/pg_prng.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "lib/result_row.h"
#include "rows/internal_entry.h"
#include "rows/tables.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/node.h"
#include "rows/cluster_query.h"

PG_FUNCTION_INFO_V1(quorum_cluster_query_prepare);
PG_FUNCTION_INFO_V1(quorum_cluster_query_barrier);
PG_FUNCTION_INFO_V1(quorum_cluster_query_poll);
PG_FUNCTION_INFO_V1(quorum_cluster_query_run);

#define APPLICATION_NAME	"pg_quorum cluster query"
#define BARRIER_TIMEOUT_US	(5 * USECS_PER_SEC)
#define UNREACHABLE_US		(3 * USECS_PER_SEC)
#define NO_PROGRESS_US		(15 * USECS_PER_SEC)
#define PREPARE_TIMEOUT_MS	15000
#define RUN_TIMEOUT_MS		(PG_INT32_MAX / 2)	/* TCP keepalives detect a
												 * dead member */
#define RETRY_MS			100
#define BACKGROUND_WAIT_US	(3 * USECS_PER_SEC)
#define BACKGROUND_RUN_MS	60000

/* While the query runs: the tables that are locked, and the barrier's index. */
static List *locked = NIL;
static uint64 barrier_index = 0;

bool
cluster_query_locked(uint32 table_id)
{
	return list_member_int(locked, (int) table_id);
}

uint64
cluster_query_index(void)
{
	return barrier_index;
}

/* ---------- on each member ---------- */

/* The request is the first argument. Users cannot take advisory locks without a database. */
static LOCKTAG
request_tag(FunctionCallInfo fcinfo)
{
	uint64		request = PG_GETARG_INT64(0);
	LOCKTAG		tag;

	SET_LOCKTAG_ADVISORY(tag, InvalidOid, (uint32) (request >> 32), (uint32) request, 0);
	return tag;
}

/*
 * _cluster_query_prepare(request) - step 1
 */
Datum
quorum_cluster_query_prepare(PG_FUNCTION_ARGS)
{
	LOCKTAG		tag = request_tag(fcinfo);

	LockReleaseSession(USER_LOCKMETHOD);	/* this step may be repeated */
	(void) LockAcquire(&tag, ShareLock, true, false);
	PG_RETURN_VOID();
}

/*
 * _cluster_query_barrier(request) - step 2, part of the log
 *
 * Polls: a lock wait of the apply worker would cancel the holder as an apply conflict.
 */
Datum
quorum_cluster_query_barrier(PG_FUNCTION_ARGS)
{
	LOCKTAG		tag = request_tag(fcinfo);
	int64		deadline_us = node_monotonic_us() + BARRIER_TIMEOUT_US;

	logentry_require_applying("_cluster_query_barrier");
	while (LockAcquire(&tag, ExclusiveLock, false, true) == LOCKACQUIRE_NOT_AVAIL &&
		   node_monotonic_us() < deadline_us)
		node_pause(1);
	PG_RETURN_VOID();
}

/*
 * _cluster_query_poll(log_index) - before step 3, in the background
 *
 * In node_wait_applied() we would count as a client, for whose sake the apply worker cancels a
 * reader before quorum.max_apply_delay has passed. Nor do this session's statements count as a
 * client's: each would keep an idle member from applying in batches for a while (pacing.c), which
 * costs a busy cluster more than the query does.
 */
Datum
quorum_cluster_query_poll(PG_FUNCTION_ARGS)
{
	uint64		index = PG_GETARG_INT64(0);
	int64		deadline_us = node_monotonic_us() + BACKGROUND_WAIT_US;

	node_session_is_background = true;
	while (node_applied_index() + 1 < index)
	{
		if (node_monotonic_us() > deadline_us)
		{
			LockReleaseSession(USER_LOCKMETHOD);
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("has not applied the log that far: it is at entry " UINT64_FORMAT, node_applied_index())));
		}
		node_pause(1);
	}
	PG_RETURN_VOID();
}

static void
wait_for_barrier(void)
{
	uint64		applied;

	do
	{
		/* A member that has stopped would delay each comparison, also the one for its own repair. */
		const int64 patience_us = member_is(MEMBER_CANNOT_APPLY) ? USECS_PER_SEC / 2 : NO_PROGRESS_US;

		applied = node_applied_index();
		if (node_wait_applied(barrier_index - 1, node_monotonic_us() + patience_us))
			return;
	} while (node_applied_index() > applied && !member_is(MEMBER_CANNOT_APPLY));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("has not applied the log that far: it is at entry " UINT64_FORMAT, node_applied_index())));
}

static bool
try_lock_partition_tree(Oid relid)
{
	ListCell   *lc;

	if (!OidIsValid(relid) || !ConditionalLockRelationOid(relid, AccessShareLock) ||
		!OidIsValid(get_rel_namespace(relid)))
		return false;
	foreach(lc, find_all_inheritors(relid, NoLock, NULL))
	{
		if (!ConditionalLockRelationOid(lfirst_oid(lc), AccessShareLock))
			return false;
	}
	return true;
}

/* Lock the tables and push a snapshot, both before anything behind the barrier is applied. */
static void
snapshot_at_barrier(ArrayType *table_ids)
{
	ArrayIterator iterator = array_create_iterator(table_ids, 0, NULL);
	Datum		id;
	bool		isnull;

	wait_for_barrier();
	while (array_iterate(iterator, &id, &isnull))
		if (try_lock_partition_tree(tables_oid_of(DatumGetInt32(id))))
			locked = lappend_int(locked, DatumGetInt32(id));
	PushActiveSnapshot(GetLatestSnapshot());
	if (node_applied_index() >= barrier_index)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("had passed entry " UINT64_FORMAT " when the query arrived", barrier_index)));
}

/*
 * _cluster_query_run(request, log_index, tables, query) - step 3
 */
Datum
quorum_cluster_query_run(PG_FUNCTION_ARGS)
{
	LOCKTAG		tag = request_tag(fcinfo);
	SavedRole	saved;

	node_require(NEED_MEMBERSHIP);
	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	barrier_index = PG_GETARG_INT64(1);
	PG_TRY();
	{
		snapshot_at_barrier(PG_GETARG_ARRAYTYPE_P(2));
		(void) LockRelease(&tag, ShareLock, true);
		internal_sql_begin(&saved);
		internal_sql_read(text_to_cstring(PG_GETARG_TEXT_PP(3)), 0, NULL, NULL);
		for (uint64 i = 0; i < SPI_processed; i++)
		{
			char	   *text = internal_sql_text(i, 1);

			result_add(fcinfo, SQL_NULL_IF(text == NULL, SQL_TEXT(text)));
		}
		internal_sql_end(&saved);
		PopActiveSnapshot();
	}
	PG_FINALLY();
	{
		locked = NIL;
		LockReleaseSession(USER_LOCKMETHOD);
	}
	PG_END_TRY();
	return (Datum) 0;
}

/* ---------- the caller ---------- */

/* Step 1. A member that has just started needs a moment until it accepts connections. */
static MemberAnswer *
prepare_members(List *node_names, int64 request, int *nanswers, List **prepared)
{
	int64		deadline_us = node_monotonic_us() + UNREACHABLE_US;
	char	   *sql = psprintf("SELECT quorum._cluster_query_prepare(" INT64_FORMAT ")", request);

	for (;;)
	{
		MemberAnswer *answers = member_query_cluster(APPLICATION_NAME, node_names, sql, PREPARE_TIMEOUT_MS, nanswers);

		*prepared = NIL;
		for (int i = 0; i < *nanswers; i++)
			if (answers[i].rows != NULL)
				*prepared = lappend(*prepared, answers[i].node_name);
		if (list_length(*prepared) == *nanswers || node_monotonic_us() > deadline_us)
			return answers;
		node_pause(RETRY_MS);
	}
}

static MemberAnswer *
query_at_barrier(List *node_names, const char *query, List *table_ids, int timeout_ms, bool in_background,
				 uint64 *index, int *nanswers)
{
	int64		request = pg_prng_int64(&pg_global_prng_state);
	List	   *prepared;
	MemberAnswer *answers = prepare_members(node_names, request, nanswers, &prepared);
	MemberAnswer *results;
	int			nresults;
	StringInfoData sql;
	ListCell   *lc;

	*index = logentry_submit(log_command(LOG_CLUSTER_QUERY_BARRIER, INT64_FORMAT, request));
	if (prepared == NIL)
		return answers;
	initStringInfo(&sql);
	if (in_background)
		appendStringInfo(&sql, "SELECT quorum._cluster_query_poll(" UINT64_FORMAT "); ", *index);
	appendStringInfo(&sql, "SET lock_timeout = '3s'; SELECT * FROM quorum._cluster_query_run("
					 INT64_FORMAT ", " UINT64_FORMAT ", '{", request, *index);
	foreach(lc, table_ids)
		appendStringInfo(&sql, "%s%d", foreach_current_index(lc) > 0 ? "," : "", lfirst_int(lc));
	appendStringInfo(&sql, "}', %s)", quote_literal_cstr(query));
	results = member_query_cluster(APPLICATION_NAME, prepared, sql.data, timeout_ms, &nresults);
	for (int i = 0; i < *nanswers; i++)
	{
		if (answers[i].rows != NULL)
			answers[i].message = "has left the cluster";
		answers[i].rows = NULL;
		for (int k = 0; k < nresults; k++)
			if (results[k].node_id == answers[i].node_id)
				answers[i] = results[k];
	}
	return answers;
}

static MemberAnswer *
query_or_disconnect(List *node_names, const char *query, List *table_ids, int timeout_ms, bool in_background,
					uint64 *index, int *nanswers)
{
	MemberAnswer *answers;

	node_require(NEED_MEMBERSHIP);
	PG_TRY();
	{
		answers = query_at_barrier(node_names, query, table_ids, timeout_ms, in_background, index, nanswers);
	}
	PG_CATCH();
	{
		/* the barrier may be in the log, and these sessions hold its lock */
		member_disconnect_named(APPLICATION_NAME);
		PG_RE_THROW();
	}
	PG_END_TRY();
	return answers;
}

MemberAnswer *
cluster_query(const char *query, List *table_ids, uint64 *index, int *nanswers)
{
	return cluster_query_among(NIL, query, table_ids, RUN_TIMEOUT_MS, index, nanswers);
}

MemberAnswer *
cluster_query_among(List *node_names, const char *query, List *table_ids, int timeout_ms, uint64 *index, int *nanswers)
{
	return query_or_disconnect(node_names, query, table_ids, timeout_ms, false, index, nanswers);
}

MemberAnswer *
cluster_query_in_background(List *node_names, const char *query, List *table_ids, uint64 *index, int *nanswers)
{
	return query_or_disconnect(node_names, query, table_ids, BACKGROUND_RUN_MS, true, index, nanswers);
}

void
cluster_query_fix_settings(void)
{
	fix_text_forms();
	set_nested_option("quote_all_identifiers", "off");
	set_nested_option("standard_conforming_strings", "on");
}
