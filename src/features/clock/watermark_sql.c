/*-------------------------------------------------------------------------
 *
 * watermark_sql.c
 *		quorum.hlc_watermark(), and what holds it back.
 *
 * The watermark belongs to a snapshot: it is the latest announcement whose
 * entries the snapshot shows, unless the snapshot also shows a prepared
 * transaction with an earlier timestamp.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "funcapi.h"
#include "storage/proc.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "lib/result_row.h"
#include "node/apply_conflict.h"
#include "node/clock/hlc_type.h"
#include "node/clock/watermark.h"
#include "node/databases/databases.h"
#include "node/snapshot_index.h"
#include "pg/snapshot_swap.h"
#include "rows/prepared_table.h"

PG_FUNCTION_INFO_V1(quorum_hlc_watermark);
PG_FUNCTION_INFO_V1(quorum_watermark_state);

#define POLL_MS		10

/*
 * A prepared transaction has its entry, but its rows appear only with its decision. So this lowers
 * *word to the floors of those that the snapshot shows as undecided. Returns the gid that has
 * lowered it, or NULL.
 */
static char *
lower_to_prepared(Snapshot snapshot, HlcWord *word)
{
	char	   *gid = NULL;

	foreach_ptr(PreparedRow, row, prepared_rows_in(snapshot))
	{
		WsReader	reader;
		WsPrepared	record;

		if (ws_read_prepared(&reader, row->payload.data, row->payload.len, &record) &&
			record.floor != 0 && record.floor < *word)
		{
			*word = record.floor;
			gid = pstrdup(row->gid);
		}
		prepared_row_free(row);
	}
	return gid;
}

/* After its start, a member knows no watermark until the leader has heard from all members. */
static void
await_first_watermark(void)
{
	int64		deadline_us = node_monotonic_us() + quorum_read_timeout_ms * INT64CONST(1000);

	while (watermark_at(node_applied_index()) == 0)
	{
		if (quorum_read_timeout_ms > 0 && node_monotonic_us() >= deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this member has learned no watermark within quorum.read_timeout (%d ms)",
							quorum_read_timeout_ms),
					 errdetail("After its start, a member needs a leader for that, and has to catch up with the log."),
					 errhint("Retry, or use another member; quorum.health shows what is missing.")));
		node_pause(POLL_MS);
	}
}

static HlcWord
find_watermark(Snapshot snapshot)
{
	HlcWord		word;

	node_require(NEED_TABLES);
	require_replicated_database();

	/* The leader cuts off silent members only while some client uses the watermark. */
	watermark_note_use();
	await_first_watermark();
	word = watermark_at(replication_snapshot_index_or_zero(snapshot));
	if (word == 0)
		ereport(ERROR,
				(conflict_errcode(),
				 errmsg("the snapshot is older than all watermarks that this member knows"),
				 errhint("The transaction might succeed if retried.")));
	(void) lower_to_prepared(snapshot, &word);
	return word;
}

/*
 * hlc_watermark()
 *
 * A later announcement can hold for the same snapshot, but we keep the first result for as long as
 * the snapshot lasts. A consumer selects rows up to the result of one call, and remembers that of
 * another as its position. If the two differed, it would miss the rows between them.
 */
Datum
quorum_hlc_watermark(PG_FUNCTION_ARGS)
{
	static LocalTransactionId transaction = InvalidLocalTransactionId;
	static HlcWord of_transaction;
	HlcTimestamp *result = palloc_object(HlcTimestamp);

	if (IsolationUsesXactSnapshot())
	{
		if (transaction != compat_proc_lxid(MyProc))
			of_transaction = find_watermark(GetTransactionSnapshot());
		transaction = compat_proc_lxid(MyProc);
		*result = hlc_word_timestamp(of_transaction, 0);
	}
	else
	{
		uint64	   *of_statement = snapshot_memo(GetActiveSnapshot());

		if (*of_statement == 0)
			*of_statement = find_watermark(GetActiveSnapshot());
		*result = hlc_word_timestamp(*of_statement, 0);
	}
	PG_RETURN_HLC_P(result);
}

/* _watermark_state() - one row for quorum.health, or none while no client uses the watermark. */
Datum
quorum_watermark_state(PG_FUNCTION_ARGS)
{
	Watermark	newest;
	int64		heard_us;
	char	   *gid;

	InitMaterializedSRF(fcinfo, 0);
	if (!node_is_loaded() || !member_may(NEED_MEMBERSHIP) || !watermark_newest(&newest, &heard_us) ||
		(!newest.is_in_use && !watermark_is_used_here(node_monotonic_us())))
		return (Datum) 0;

	/* A new leader announces 0 until it has heard from all members. */
	newest.word = Max(newest.word, watermark_at(PG_UINT64_MAX));
	gid = lower_to_prepared(GetActiveSnapshot(), &newest.word);
	result_add(fcinfo,
			   SQL_NULL_IF(newest.word == 0, SQL_TIME(hlc_word_physical_us(newest.word))),
			   SQL_INTERVAL(node_monotonic_us() - heard_us),
			   SQL_INT8(newest.holder),
			   SQL_NULL_IF(newest.holder_pid == 0, SQL_INT4(newest.holder_pid)),
			   SQL_BOOL(newest.holder_is_silent != 0),
			   SQL_NULL_IF(gid == NULL, SQL_TEXT(gid)));
	return (Datum) 0;
}
