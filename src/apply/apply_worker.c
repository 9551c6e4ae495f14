/*-------------------------------------------------------------------------
 *
 * apply_worker.c
 *		Main loop of the apply worker.
 *
 * The worker applies, in log order, every committed entry that no local
 * session commits itself, reading it directly from the log files. With a
 * backlog, several entries share one transaction; a batch ends before any
 * entry that belongs to a session.
 *
 * Progress is tracked by a replication origin (ordered_commit.c), so a crash
 * always leaves a prefix of the log applied. No-op entries (leader and
 * membership changes) advance the applied index only in memory, and are simply
 * processed again after a crash.
 *
 * An entry that cannot be applied is never skipped. The worker stops there,
 * reports the reason in quorum.status and the server log, and retries with
 * increasing delays until the cause is fixed.
 *
 * An error in an entry aborts only its transaction. Any other error exits this
 * process, which the postmaster restarts; neither causes a server restart.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "commands/dbcommands.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "replication/origin.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "rows/store/apply_handover.h"
#include "apply/apply_worker.h"
#include "rows/store/apply.h"
#include "ddl/concurrent_index.h"
#include "ddl/ddl_lock.h"
#include "feature.h"
#include "membership/repair.h"
#include "membership/skip_entry.h"
#include "node/apply_conflict.h"
#include "node/clock/clock_shmem.h"
#include "compat.h"
#include "lib/background_job.h"
#include "lib/code_limit.h"
#include "lib/internal_sql.h"
#include "lib/unreadable.h"
#include "lib/wait_point.h"
#include "node/raft_worker/entry_kind.h"
#include "node/flow_control.h"
#include "node/node.h"
#include "ddl/ddl.h"
#include "node/remote/member_role.h"
#include "node/stats.h"
#include "pg/decoding.h"
#include "pg/lock_group.h"
#include "pg/logical_slots.h"
#include "rows/capture.h"
#include "membership/tablesync/tablesync.h"
#include "rows/large/large_object.h"
#include "rows/large/staged_rows.h"
#include "rows/log_command.h"
#include "rows/tables.h"
#include "log/rlog.h"
#include "rows/schema_log.h"

#define BATCH_ENTRIES		256
#define BATCH_BYTES			(Size) (1024 * 1024)
#define BATCH_US			INT64CONST(200000)
#define FLUSH_INTERVAL_MS	2000
#define RETRY_FIRST_MS		5
#define RETRY_LAST_MS		5000
#define HAND_OVER_RETRY_MS	1000
#define PAUSE_POLL_MS		100
#define START_RETRY_LAST_MS 10000
#define QUIET_TEMP_CONFLICTS	5	/* of one entry, before it counts as a
									 * stop */
#define REPEAT_LOG_US		INT64CONST(60000000)

/* failures of the current entry */
static int	failures = 0;

/* As many as fit BATCH_US, judging by the last batch: flow control has to see progress. */
static uint64 batch_entries = BATCH_ENTRIES;

static RepOriginId origin = InvalidRepOriginId;
static uint64 flushed_index = 0;

/* entry to skip (skip_entry.h), or 0 */
static uint64 skipped_index = 0;

static RlogReader *reader = NULL;

static WsRecord *record;

static char last_reason[NODE_DETAIL_LEN];
static int64 last_logged_us = 0;

/* ---------- waiting ---------- */

/* Has the entry that cannot be applied been dealt with? */
static bool
stopped_entry_resolved(void)
{
	return repair_wanted_here() || (failures > 0 && skip_is_ordered(node_applied_index() + 1));
}

/*
 * Sleep for the full time despite latch wakeups, unless there is work that
 * could resolve the failure.
 */
void
apply_pause_ms(int64 duration_ms)
{
	int64		end_us = node_monotonic_us() + duration_ms * 1000;
	int64		left_us;

	while ((left_us = end_us - node_monotonic_us()) > 0 && !stopped_entry_resolved())
		jobworker_wait(Min(left_us / 1000 + 1, PAUSE_POLL_MS));
}

/* ---------- the log ---------- */

static void
close_reader(void)
{
	if (reader)
		rlog_reader_close(reader);
	reader = NULL;
	parallel_close_reader();
}

static void
read_entry(uint64 index, RlogRecord *entry, bool with_data)
{
	char		error[RLOG_ERROR_LEN] = "";
	RlogStatus	status;

	if (reader == NULL)
	{
		char	   *dir = node_log_dir();

		status = rlog_reader_open(rlog_env_posix(), dir, &reader, error);
		pfree(dir);
		if (status != RLOG_OK)
		{
			reader = NULL;
			ereport(ERROR,
					(errcode(ERRCODE_IO_ERROR),
					 errmsg("could not open the log for reading: %s", error)));
		}
	}
	status = (with_data ? rlog_reader_get : rlog_reader_peek) (reader, index, node_commit_index(), entry, error);
	if (status == RLOG_OK)
		return;
	close_reader();
	if (status == RLOG_COMPACTED)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("entry " UINT64_FORMAT " is not in this member's log any more", index),
				 errhint("Rejoin this server to the cluster.")));
	if (status == RLOG_NEWER)
		report_other_version(error, NULL);
	if (status == RLOG_DAMAGED)
		node_log_suspect(index);
	ereport(ERROR,
			(errcode(status == RLOG_DAMAGED ? ERRCODE_DATA_CORRUPTED : ERRCODE_IO_ERROR),
			 errmsg("could not read entry " UINT64_FORMAT " of the log: %s", index,
					error[0] ? error : "it is not there")));
}

/* ---------- one entry ---------- */

typedef struct Batch
{
	uint64		first;
	uint64		last;			/* applied so far in this transaction */
	Size		bytes;
	uint64		entries;
	uint64		rows;
	uint64		statements;
	RaftTimestamp timestamp;	/* of the last one with an effect */
	bool		has_effect;
	bool		closed;			/* nothing more in this transaction */
	bool		handed_over;	/* its one entry was committed by an ahead
								 * session */
} Batch;

/* quorum.debug_apply_fails */
static void
fail_for_test(uint32 table_id)
{
	const char *name = get_rel_name(tables_oid_of(table_id));

	if (name && strcmp(name, quorum_debug_apply_fails) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_CHECK_VIOLATION),
				 errmsg("changes of table \"%s\" cannot be applied", name),
				 errdetail("quorum.debug_apply_fails names it.")));
}

/*
 * Limit the time of users' functions, unless this is an ahead session, which holds up
 * no other entry. They get three times as long as they may have had on the origin.
 */
static void
limit_evaluation(int64 origin_ms)
{
	if (MyProcPort == NULL && quorum_max_evaluation_time_ms > 0)
		code_limit_set(quorum_max_evaluation_time_ms + 3 * origin_ms);
}

/* From the start of the current record's statement to the commit. */
static int64
statement_duration_ms(RaftTimestamp committed)
{
	for (uint32 i = 0; i < record->nsettings; i++)
		if (strcmp(pnstrdup(record->setting_names[i].data, record->setting_names[i].len), WS_STATEMENT_TIME) == 0)
			return TimestampDifferenceMilliseconds(strtoi64(pnstrdup(record->setting_values[i].data, record->setting_values[i].len), NULL, 10),
												   (TimestampTz) committed.physical_us);
	return 0;
}

/* A user's statement must not see pending changes of asynchronous tables. */
static void
apply_schema_record(const WsReader *rd)
{
	List	   *async_ids = record->role.len > 0 ? features_tables_of_entry(rd) : NIL;

	FEATURES_CALL(rewind_tables, async_ids);
	apply_statement(record);
	FEATURES_CALL(replay_tables, async_ids);
}

static void
report_unreadable_entry(uint64 index, const char *why, bool newer)
{
	report_unreadable(psprintf("entry " UINT64_FORMAT " of the log", index), why, newer);
}

/* A repaired table has rows from after this TRUNCATE. */
static WsRecord *
without_repaired(WsRecord *truncate, uint64 index)
{
	uint32		kept = 0;

	for (uint32 i = 0; i < truncate->ntables; i++)
		if (!repair_covers(truncate->table_ids[i], index))
			truncate->table_ids[kept++] = truncate->table_ids[i];
	truncate->ntables = kept;
	return truncate;
}

static bool
is_prepared_entry(const RlogRecord *entry)
{
	WsReader	rd;
	WsPrepared	prepared;

	return ws_read_prepared(&rd, entry->data, entry->len, &prepared);
}

static bool
is_truncation(const WsRecord *rec)
{
	return rec->type == 'T' ||
		(rec->type == 'X' && log_command_of(rec->statement.data, rec->statement.len, NULL) == LOG_TRUNCATE_PARTITION);
}

/* The caller checked the type. */
static void
apply_data(const RlogRecord *entry, Batch *batch)
{
	WsReader	rd;
	WsReader	whole;
	WsReader	chunk = {0};
	bool		has_statements = false;
	bool		in_truncate = false;
	bool		is_witness = node_is_witness();
	RaftXactId	xact_id;

	Assert(replication_is_applying());
	Assert(IsTransactionState());
	memcpy(&xact_id, entry->xact_id, sizeof(xact_id));
	memcpy(&batch->timestamp, entry->timestamp, sizeof(batch->timestamp));
	replication_note_entry(xact_id.node);
	if (entry->index != PG_UINT64_MAX && is_prepared_entry(entry))
	{
		batch->has_effect = batch->closed = true;
		if (!prepared_apply_entry(entry, entry->index == skipped_index))
		{
			ddl_lock_entry_applied(xact_id);
			return;
		}
	}
	if (entry->index == skipped_index)
	{
		/* The other members have run its statements, and so must one that catches up from here. */
		if (ws_read_open(&rd, entry->data, entry->len) && rd.kind == WS_KIND_TRANSACTION)
			schema_log_note(rd, xact_id.node);
		ddl_lock_entry_applied(xact_id);
		FEATURES_CALL(table_event, TABLES_MISS_ENTRY, InvalidOid);
		batch->has_effect = true;	/* the origin must advance regardless */
		batch->closed = true;
		return;
	}
	if (kinds_apply(entry->index, xact_id, batch->timestamp, entry->data, entry->len))
	{
		batch->has_effect = true;
		return;
	}
	if (!ws_read_open(&rd, entry->data, entry->len))
		report_unreadable_entry(entry->index, rd.error, rd.newer);
	whole = rd;
	limit_evaluation(0);
	apply_rows_entry(&rd);
	while (is_witness ? witness_read_record(&rd, record) : staged_read_record(&rd, &chunk, record))
	{
		if (in_truncate && !is_truncation(record))
			decoding_end_truncate();
		in_truncate = is_truncation(record);
		switch (record->type)
		{
			case 'M':
			case 'P':
				apply_rows_record(record);
				continue;
			case 'R':
				continue;
			case 'T':
				apply_rows_end();
				apply_truncate(without_repaired(record, entry->index));
				batch->closed = true;
				batch->statements++;
				break;
			case 'X':
				apply_rows_end();
				limit_evaluation(statement_duration_ms(batch->timestamp));
				has_statements |= schema_log_keeps(record);
				apply_schema_record(&rd);
				WAIT_POINT_FOR("statement-applied", "%.*s", (int) record->statement.len, record->statement.data);
				batch->closed = true;
				batch->statements++;
				break;
			case 'G':
				ddl_lock_apply_record(record);
				batch->closed = true;
				break;
			case 'L':
				large_object_apply(record);
				break;
			case 'N':
				notify_apply(record);

				/*
				 * else identical notifications of two entries would be merged
				 */
				batch->closed = true;
				break;
			case 'I':
			case 'U':
			case 'D':
				if (repair_covers(record->table_id, entry->index))
					continue;
				if (quorum_debug_apply_fails[0] != '\0')
					fail_for_test(record->table_id);
				WAIT_POINT_FOR("apply-row", "%s " UINT64_FORMAT, get_rel_name(tables_oid_of(record->table_id)), batch->rows + 1);
				apply_rows_record(record);
				if (++batch->rows % 256 == 0)
					CHECK_FOR_INTERRUPTS();
				continue;
			default:
				apply_rows_end();
				if (!features_apply_record(record, entry->index, xact_id.node, batch->timestamp))
					report_unreadable_entry(entry->index, "record is of an unknown type", true);
				batch->closed = true;
				break;
		}
		CommandCounterIncrement();
		CHECK_FOR_INTERRUPTS();
	}
	if (rd.error)
		report_unreadable_entry(entry->index, rd.error, rd.newer);
	if (in_truncate)
		decoding_end_truncate();
	if (has_statements && !is_witness)
		schema_log_note(whole, xact_id.node);
	apply_rows_entry_done();
	ddl_lock_entry_applied(xact_id);
	batch->has_effect = true;
}

/* Waits for the end of the entry's ahead session (apply_ahead.c). */
static void
hand_over_entry(const RlogRecord *entry, RaftXactId xact_id)
{
	HandoverState decision = HANDOVER_CANCELED;
	RaftTimestamp timestamp;
	RlogRecord	whole;

	memcpy(&timestamp, entry->timestamp, sizeof(timestamp));
	read_entry(entry->index, &whole, true);
	if (failures == 0 && !repair_covers_any(entry->index))
		decision = is_prepared_entry(&whole) ? HANDOVER_PREPARE : HANDOVER_COMMIT;
	while (handover_decide(xact_id, decision, entry->index, (TimestampTz) timestamp.physical_us))
		node_pause(ddl_lock_hand_over() ? 1 : PAUSE_POLL_MS);
}

/* False: it has to wait for the end of a kept trial, in the next transaction. */
static bool
displace_trial(const RlogRecord *entry, const Batch *batch)
{
	if (ws_is_ddl_lock(entry->data, entry->len) || !handover_cancel_trial() || !apply_has_statements(entry->data, entry->len))
		return true;
	if (batch->entries == 0)
		handover_end_trial();
	return batch->entries == 0;
}

static void
apply_entry(uint64 index, Batch *batch)
{
	RlogRecord	entry;
	RaftXactId	xact_id;

	read_entry(index, &entry, false);
	memcpy(&xact_id, entry.xact_id, sizeof(xact_id));
	if (entry.type == RAFT_ENTRY_DATA && handover_find(xact_id, NULL) != HANDOVER_FREE)
	{
		batch->closed = true;
		if (index != batch->first)
			return;				/* in the next transaction */
		hand_over_entry(&entry, xact_id);
	}

	/*
	 * Check even if no session exists now: a previous worker may have let one
	 * commit.
	 */
	if (node_applied_index() >= index)
	{
		Assert(batch->entries == 0);
		batch->closed = batch->handed_over = true;
		ddl_lock_entry_applied(xact_id);
		if (pg_atomic_exchange_u32(&apply_shared->has_new_jobs, 0) != 0)
			indexjob_recheck();
		return;
	}
	if (failures == 0 && parallel_is_wanted(&entry) && !node_is_witness() && !repair_covers_any(index))
	{
		if (index != batch->first)
		{
			batch->closed = true;	/* in the next transaction */
			return;
		}
		parallel_plan(index, record);
	}
	read_entry(index, &entry, true);
	if (entry.type == RAFT_ENTRY_DATA &&
		((batch->entries > 0 && ws_stands_alone(entry.data, entry.len)) || !displace_trial(&entry, batch)))
	{
		batch->closed = true;	/* in the next transaction */
		return;
	}
	if (entry.index != index)
		elog(ERROR, "requested entry " UINT64_FORMAT ", got " UINT64_FORMAT, index, entry.index);
	switch (entry.type)
	{
		case RAFT_ENTRY_NOOP:
		case RAFT_ENTRY_CONF:
			break;
		case RAFT_ENTRY_DATA:
			apply_data(&entry, batch);
			break;
		default:
			report_unreadable_entry(index, "entry is of an unknown type", entry.type > RAFT_ENTRY_CONF);
	}
	Assert(index == batch->first + batch->entries); /* none is left out */
	batch->bytes += entry.len;
	batch->entries++;
	batch->last = index;
}

/* ---------- one transaction ---------- */

static void
apply_batch(uint64 first, uint64 last, Batch *batch)
{
	Assert(first <= last);
	Assert(!IsTransactionOrTransactionBlock());
	memset(batch, 0, sizeof(*batch));
	batch->first = first;
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	ddl_lock_begin();
	for (uint64 index = first; index <= last && !batch->closed; index++)
	{
		apply_entry(index, batch);
		if (batch->rows > 0 && logical_slots_in_use())
			batch->closed = true;	/* a consumer gets each entry by itself */
		if (batch->bytes >= BATCH_BYTES || apply_rows_want_commit(batch->entries))
			batch->closed = true;
	}
	kinds_flush();
	apply_rows_end();
	PopActiveSnapshot();
	if (batch->has_effect)
	{
		/* No session has committed an entry meanwhile. */
		Assert(node_applied_index() + 1 == first);
		Assert(batch->last >= first && batch->last <= last);
		ordercommit_arm(batch->last, (TimestampTz) batch->timestamp.physical_us);
	}
	CommitTransactionCommand();
	ddl_lock_committed();
	if (!batch->has_effect && !batch->handed_over)
		node_commit_order_passed(batch->first, batch->last);
	Assert(node_applied_index() >= first);
}

static bool
is_transient_error(int sqlstate)
{
	return sqlstate == ERRCODE_T_R_SERIALIZATION_FAILURE ||
		sqlstate == ERRCODE_T_R_DEADLOCK_DETECTED ||
		sqlstate == ERRCODE_QUERY_CANCELED ||
		sqlstate == ERRCODE_LOCK_NOT_AVAILABLE;
}

/* A missing or duplicate row, which means that this member has diverged. */
static bool
is_row_clash(int sqlstate)
{
	return sqlstate == ERRCODE_UNIQUE_VIOLATION ||
		sqlstate == ERRCODE_EXCLUSION_VIOLATION ||
		sqlstate == ERRCODE_DATA_CORRUPTED;
}

static const char *
failure_message(const ErrorData *edata)
{
	if (is_row_clash(edata->sqlerrcode) && edata->table_name)
		return psprintf("a row of the log does not fit into table \"%s\": %s",
						edata->table_name, edata->message);
	return edata->message;
}

static const char *
failure_hint(const ErrorData *edata)
{
	if (edata->hint == NULL && is_row_clash(edata->sqlerrcode) && edata->table_name)
		return "The table was changed outside of replication on this member; "
			"use quorum.resync_table to repair it.";
	return edata->hint;
}

/* Report a failure in quorum.status, and in the server log if it is new. in_batch: a later entry may be to blame. */
static void
report_failure(uint64 index, bool in_batch, const ErrorData *edata)
{
	char		reason[NODE_DETAIL_LEN];
	int64		now_us = node_monotonic_us();

	failures++;
	repair_note_stopped(true);
	if (temp_conflict_resolve(edata) && failures <= QUIET_TEMP_CONFLICTS)
		return;
	if (failures == 1 && (in_batch || is_transient_error(edata->sqlerrcode) || is_row_clash(edata->sqlerrcode)))
		return;
	snprintf(reason, sizeof(reason), "stopped at entry " UINT64_FORMAT ": %s",
			 index, failure_message(edata));
	node_apply_stopped(index, reason);
	if (strcmp(reason, last_reason) == 0 && now_us - last_logged_us < REPEAT_LOG_US)
		return;
	strlcpy(last_reason, reason, sizeof(last_reason));
	last_logged_us = now_us;
	ereport(WARNING,
			(errcode(edata->sqlerrcode),
			 errmsg("pg_quorum: could not apply entry " UINT64_FORMAT ": %s",
					index, failure_message(edata)),
			 edata->detail ? errdetail_internal("%s", edata->detail) : 0,
			 failure_hint(edata) ? errhint("%s", failure_hint(edata)) : 0,
			 edata->context ? errcontext("%s", edata->context) : 0));
}

static void
report_success(void)
{
	if (failures == 0)
		return;
	failures = 0;
	repair_note_stopped(false);
	if (last_reason[0] != '\0')
		ereport(LOG,
				(errmsg("pg_quorum: entries of the log are applied again")));
	last_reason[0] = '\0';
	node_apply_stopped(0, NULL);
}

/* Abort the transaction and reset all apply state. Call in PG_CATCH. */
ErrorData *
apply_clean_up_after_error(void)
{
	ErrorData  *edata;

	HOLD_INTERRUPTS();
	edata = jobworker_catch(TopMemoryContext);
	ddl_lock_aborted();
	conflict_spare_writers(false);
	apply_rows_forget();
	kinds_forget();
	apply_in_user_statement = false;
	ddl_depth = 0;
	RESUME_INTERRUPTS();
	return edata;
}

static void
count_batch(const Batch *batch)
{
	stats_add(STAT_APPLIED_ENTRIES, batch->entries);
	stats_add(STAT_APPLIED_ROWS, batch->rows);
	stats_add(STAT_APPLIED_BYTES, batch->bytes);
	stats_add(STAT_APPLIED_STATEMENTS, batch->statements);
}

/* Apply our entries starting at `first`, or pause after a failure. */
static void
apply_from(uint64 first)
{
	/* After a failure, apply one entry at a time to isolate the culprit. */
	uint64		last = failures ? first : node_apply_run_end(first, first + batch_entries - 1);
	int64		begun_us = node_monotonic_us();
	volatile bool good = true;
	Batch		batch;

	skipped_index = failures > 0 && skip_is_ordered(first) ? first : 0;
	pgstat_report_activity(STATE_RUNNING, "applying entries of the log");
	node_apply_busy(first);
	PG_TRY();
	{
		apply_batch(first, last, &batch);
	}
	PG_CATCH();
	{
		ErrorData  *edata = apply_clean_up_after_error();

		node_apply_busy(0);
		if (!prepared_must_yield() && !apply_index_has_failed(edata->sqlerrcode))
			report_failure(node_applied_index() + 1, last > first, edata);
		FreeErrorData(edata);
		good = false;
	}
	PG_END_TRY();
	if (good)
	{
		int64		took_us = Max(node_monotonic_us() - begun_us, 1);

		if (batch.entries == 1 && batch.statements > 0)
			flow_control_note_statement(took_us);
		else if (batch.entries > 0)
			batch_entries = Min(batch.entries * BATCH_US / took_us + 1, BATCH_ENTRIES);
		node_apply_busy(0);
		report_success();
		count_batch(&batch);
		stats_add(STAT_APPLY_COMMITS, 1);
		stats_add(STAT_APPLY_BUSY_US, took_us);
		return;
	}
	if (failures > 0)
		apply_pause_ms(Min((int64) RETRY_FIRST_MS << Min(failures - 1, 16), RETRY_LAST_MS));
}

/* ---------- what else there is to do ---------- */

void
apply_stored_write_set(uint64 index, uint32 origin_node, TimestampTz committed, const void *data, Size len)
{
	RlogRecord	entry = {.index = index,.data = data,.len = len};
	RaftXactId	xact_id = {.node = origin_node};
	RaftTimestamp timestamp = {.physical_us = committed};
	Batch		batch = {0};

	memcpy(entry.xact_id, &xact_id, sizeof(xact_id));
	memcpy(entry.timestamp, &timestamp, sizeof(timestamp));
	apply_data(&entry, &batch);
	apply_rows_end();
}

/* Publish how far WAL is flushed, which allows log truncation. */
static void
publish_flushed(void)
{
	uint64		progress;

	if (node_applied_index() == flushed_index)
		return;
	progress = replorigin_get_progress(origin, true);
	/* a committing session advances the origin before the applied index */
	if (progress > node_applied_index())
		return;
	if (progress != flushed_index)
	{
		flushed_index = progress;
		node_set_flushed_index(progress);
	}
}

/* Serve a session's request to repair a table, so that applying can resume. */
static void
serve_repair_request(void)
{
	handover_end_trial();
	node_apply_busy(node_applied_index() + 1);
	PG_TRY();
	{
		repair_requested_here();
	}
	PG_CATCH();
	{
		ErrorData  *edata = apply_clean_up_after_error();

		ereport(LOG,
				(errcode(edata->sqlerrcode),
				 errmsg("pg_quorum: could not repair a table: %s", edata->message)));
		FreeErrorData(edata);
	}
	PG_END_TRY();
	node_apply_busy(0);
}

/*
 * Give the Raft worker the state that lives in tables. While these cannot be
 * read we apply nothing and say why; exiting would only restart us in a loop.
 */
static void
hand_over_state(uint64 applied_index)
{
	volatile bool failed = false;

	for (;;)
	{
		volatile bool done = false;

		PG_TRY();
		{
			kinds_hand_over(applied_index);
			done = true;
		}
		PG_CATCH();
		{
			ErrorData  *edata = apply_clean_up_after_error();

			report_failure(applied_index + 1, false, edata);
			FreeErrorData(edata);
			failed = true;
		}
		PG_END_TRY();
		if (done)
			break;
		if (!apply_extension_exists())
			proc_exit(1);
		jobworker_wait(HAND_OVER_RETRY_MS);
	}
	if (failed)
		report_success();
}

static void
main_loop(void)
{
	int64		next_flush_us = node_monotonic_us() + FLUSH_INTERVAL_MS * INT64CONST(1000);

	for (;;)
	{
		uint64		first;
		uint64		least;
		int64		now_us;
		long		wait;
		long		other_wait;

		CHECK_FOR_INTERRUPTS();
		(void) jobworker_reload_config();	/* a backlog leaves no time to wait */
		member_role_work();
		wait = ddl_lock_work();
		wait = Min(wait, FLUSH_INTERVAL_MS);
		other_wait = cluster_version_work();
		wait = Min(wait, other_wait);
		other_wait = prepared_work();
		wait = Min(wait, other_wait);
		if (repair_wanted_here())
			serve_repair_request();
		if (tablesync_iteration())
		{
			close_reader();		/* the log may be another one */
			kinds_forget();		/* a table sync brings tables of its own */
			prepared_tables_replaced();
			indexjob_recheck();
			(void) cluster_version_read();
			if (!node_tablesync_wanted(&least))
				report_success();	/* an entry that has failed is behind us */
			continue;
		}
		if (kinds_want_hand_over())
			hand_over_state(node_applied_index());
		handover_admit_trial();
		indexjob_work();
		if (!quorum_debug_apply_hold && node_apply_next(&first))
			apply_from(first);
		else
		{
			pgstat_report_stat(false);
			pgstat_report_activity(STATE_IDLE, NULL);
			jobworker_wait(wait);
		}
		now_us = node_monotonic_us();
		if (now_us >= next_flush_us)
		{
			publish_flushed();
			repair_tidy();
			apply_hints_expire();
			parallel_close_reader();
			if (!node_is_member() && !node_has_former_tables() && !apply_extension_exists())
				proc_exit(1);	/* dropped: start again without cached state */
			pgstat_report_stat(true);	/* else its clock stops when we are idle */
			next_flush_us = now_us + FLUSH_INTERVAL_MS * INT64CONST(1000);
		}
	}
}

/* ---------- start ---------- */

static void
at_exit(int code, Datum arg)
{
	node_apply_busy(0);
	tablesync_copy_abandon();
	node_tablesync_over();
	ddl_lock_exit();
	close_reader();
}

/*
 * A missing database ends the process with a FATAL that names it. The next
 * start then waits a little longer, so that the log does not fill with it.
 */
static void
connect_to_database(void)
{
	uint32		failed = pg_atomic_read_u32(&apply_shared->failed_starts);
	char		reason[NODE_DETAIL_LEN];

	if (failed > 0)
	{
		version_publish_verdict(VERSION_FITS);	/* the log does not need the database */
		apply_pause_ms(Min((int64) failed * 1000, START_RETRY_LAST_MS));
	}
	pg_atomic_write_u32(&apply_shared->failed_starts, failed + 1);
	snprintf(reason, sizeof(reason), "the apply worker cannot connect to database \"%s\" (quorum.database)",
			 quorum_database);
	node_apply_detail(failed > 0 ? reason : NULL);
	frame_connect(NULL, FRAME_OWN);
	pg_atomic_write_u32(&apply_shared->failed_starts, 0);
	node_apply_detail(NULL);
}

static void
prepare_reading(void)
{
	MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);

	record = apply_make_record();
	MemoryContextSwitchTo(old);
}

void
replication_apply_main(Datum arg)
{
	uint64		progress;

	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	before_shmem_exit(at_exit, (Datum) 0);

	connect_to_database();
	lock_group_lead();			/* for trials of schema statements */
	replication_begin_applying();
	prepare_reading();
	pgstat_report_activity(STATE_IDLE, NULL);
	progress = apply_find_start(&origin);

	/*
	 * If only the worker restarted, shared memory is more recent than the
	 * origin.
	 */
	if (pg_atomic_exchange_u32(&apply_shared->announced, 1) != 0)
		progress = node_applied_index();
	hand_over_state(progress);
	node_apply_ready(progress);
	publish_flushed();
	repair_load();
	tablesync_resume();
	main_loop();
}

/* ---------- in an ahead session, a parallel worker or the trial worker ---------- */

/* Statistics of a transaction, which may come in several pieces. */
static Batch undecided;
static RaftXactId undecided_id;

void
apply_undecided(RaftXactId xact_id, const void *data, Size len, bool more_follows)
{
	RlogRecord	entry = {.index = PG_UINT64_MAX,.data = data,.len = len};

	/* Apply conflicts would spare a transaction without an id. */
	Assert(TransactionIdIsValid(GetTopTransactionIdIfAny()));
	memcpy(entry.xact_id, &xact_id, sizeof(xact_id));
	if (!raft_xact_id_equal(xact_id, undecided_id))
		memset(&undecided, 0, sizeof(undecided));
	undecided_id = xact_id;
	undecided.entries = 1;
	undecided.bytes += len;
	if (record == NULL)
		prepare_reading();
	PushActiveSnapshot(GetTransactionSnapshot());
	apply_data(&entry, &undecided);
	if (more_follows)
		apply_rows_pause();
	else
		apply_rows_end();
	PopActiveSnapshot();
}

void
apply_undecided_commit(uint64 index, TimestampTz commit_time)
{
	Assert(handover_is_registered());
	Assert(undecided.has_effect);
	Assert(index == node_applied_index() + 1);
	count_batch(&undecided);
	if (indexjob_were_added())
		pg_atomic_write_u32(&apply_shared->has_new_jobs, 1);
	ordercommit_arm(index, commit_time);
}
