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
 * Each replicated database has a worker that runs this loop. A batch also ends
 * before an entry of another database, whose worker then gets the apply turn
 * (node/databases/apply_turn.h). Home's worker does the work that concerns the whole member.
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
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "replication/origin.h"
#include "storage/bufmgr.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "apply_entry/apply_entry.h"
#include "apply_entry/repair_ahead.h"
#include "node/databases/apply_turn.h"
#include "node/databases/databases.h"
#include "rows/store/apply_handover.h"
#include "apply/apply_worker.h"
#include "apply_entry/prefetch.h"
#include "rows/store/apply.h"
#include "rows/store/commit_time.h"
#include "rows/store/position.h"
#include "rows/locks/ddl_lock.h"
#include "repair/heal.h"
#include "copy/last_term.h"
#include "repair/repair.h"
#include "repair/skip_entry.h"
#include "lib/background_job.h"
#include "lib/code_limit.h"
#include "lib/sleep.h"
#include "lib/unreadable.h"
#include "lib/wait_point.h"
#include "node/raft_worker/entry_kind.h"
#include "node/flow_control.h"
#include "node/log_cursor.h"
#include "node/node.h"
#include "ddl/ddl.h"
#include "ddl/remote/ddl_trial.h"
#include "node/remote/member_role.h"
#include "node/stats.h"
#include "node/timeouts.h"
#include "pg/logical_slots.h"
#include "copy/tablesync.h"
#include "log/rlog.h"

#define BATCH_ENTRIES		256
#define BATCH_BYTES			(Size) (1024 * 1024)
#define BATCH_US			INT64CONST(200000)
#define SMALL_ENTRY_BYTES	(Size) (16 * 1024)
#define FLUSH_INTERVAL_MS	2000
#define PAUSE_POLL_MS		100
#define RETRY_FIRST_MS		5
#define RETRY_LAST_MS		5000
#define HAND_OVER_RETRY_MS	1000
#define START_RETRY_LAST_MS 10000
#define QUIET_CONFLICTS		5	/* of one entry, before it counts as a stop */
#define REPEAT_LOG_US		INT64CONST(60000000)
#define TEST_LATENESS_US	25000

static int	apply_failures = 0; /* of the current entry */
/* As many as fit BATCH_US, judging by the last batch: flow control has to see progress. */
static uint64 batch_entries = BATCH_ENTRIES;

static RepOriginId origin = InvalidRepOriginId;
static uint64 flushed_index = 0;

/* The entry that this worker has last failed at. Another worker may get past it. */
static uint64 failed_index = 0;

/* The words by which a stop names a further database. Renaming the database ends this worker. */
static char of_database[NAMEDATALEN + 16] = "";

static LogCursor cursor;
static bool log_is_unreadable = false;	/* at the last attempt */

static char last_reason[NODE_DETAIL_LEN];
static int64 last_logged_us = 0;

/* ---------- the log ---------- */

static void
close_reader(void)
{
	log_cursor_close(&cursor);
	parallel_close_reader();
	prefetch_forget_log();
}

static void
read_entry(uint64 index, RlogRecord *entry, bool with_data)
{
	char		error[RLOG_ERROR_LEN] = "";
	RlogStatus	status = log_cursor_read(&cursor, index, node_commit_index(), with_data, entry, error);

	log_is_unreadable = status != RLOG_OK;
	if (status == RLOG_OK)
		return;
	close_reader();
	if (status == RLOG_COMPACTED)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("entry " UINT64_FORMAT " is not in this member's log any more", index),
				 errhint("Rejoin this server to the cluster.")));
	if (status == RLOG_NEWER)
		report_newer_version(error, NULL);
	if (status == RLOG_DAMAGED)
		node_log_suspect(index);
	ereport(ERROR,
			(errcode(status == RLOG_DAMAGED ? ERRCODE_DATA_CORRUPTED : ERRCODE_IO_ERROR),
			 errmsg("could not read entry " UINT64_FORMAT " of the log: %s", index,
					error[0] ? error : "it is not there")));
}

/* ---------- one entry ---------- */

/*
 * The database whose worker applies the entry, which has been read with its data. A witness has
 * no further databases, so it applies what it needs of their entries at home.
 */
static DatabaseNumber
database_of(const RlogRecord *entry)
{
	if (entry->type != RAFT_ENTRY_DATA || member_is(MEMBER_WITNESS))
		return HOME_DATABASE;
	return ws_database_of(entry->data, entry->len);
}

static bool
is_prepared_entry(const RlogRecord *entry)
{
	WsReader	rd;
	WsPrepared	prepared;

	return ws_read_prepared(&rd, entry->data, entry->len, &prepared);
}

/* The records of a prepared transaction are applied only at its commit. */
static void
apply_logged_data(const RlogRecord *entry, Batch *batch)
{
	position_of_entry(entry);
	if (is_prepared_entry(entry))
	{
		RaftXactId	xact_id;

		memcpy(&xact_id, entry->xact_id, sizeof(xact_id));
		memcpy(&batch->timestamp, entry->timestamp, sizeof(batch->timestamp));
		replication_note_entry(xact_id.node);
		batch->has_effect = batch->closed = true;
		if (!prepared_apply_entry(entry, entry->index == apply_skipped_index))
		{
			ddl_lock_entry_applied(xact_id);
			return;
		}
	}
	apply_data(entry, batch);
}

/* A statement, or a record that stands for staged rows, is short and can write any amount. */
static bool
is_small_change(const RlogRecord *entry)
{
	WsReader	rd;

	return entry->len < SMALL_ENTRY_BYTES && ws_read_open(&rd, entry->data, entry->len) &&
		(rd.flags & WS_FLAG_LARGE) == 0 && !apply_has_statements(entry->data, entry->len);
}

/*
 * backend_flush_after is on because of bulk writes (pace_writes() in pg_quorum.c).
 * The pages that small transactions evict are scattered, so that flushing them
 * takes a system call and a write for each. That would double the worker's time
 * for an entry. We leave these pages to the kernel, as a standby does by default.
 */
static void
apply_without_pacing(const RlogRecord *entry, Batch *batch)
{
	int			flush_after = backend_flush_after;

	backend_flush_after = 0;
	PG_TRY();
	{
		apply_logged_data(entry, batch);
	}
	PG_FINALLY();
	{
		backend_flush_after = flush_after;
	}
	PG_END_TRY();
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
	position_of_entry(&whole);
	if (apply_failures == 0 && !repair_covers_any(entry->index))
		decision = is_prepared_entry(&whole) ? HANDOVER_PREPARE : HANDOVER_COMMIT;
	while (handover_decide(xact_id, decision, entry->index, (TimestampTz) timestamp.physical_us))
		node_pause(ddl_lock_hand_over() ? 1 : PAUSE_POLL_MS);
}

/* Recovery to a time must be able to stop between entries of different times. */
static bool
is_later_than_batch(const RlogRecord *entry, const Batch *batch)
{
	RaftTimestamp timestamp;

	memcpy(&timestamp, entry->timestamp, sizeof(timestamp));
	return batch->has_effect &&
		!commit_times_are_close((TimestampTz) timestamp.physical_us, (TimestampTz) batch->timestamp.physical_us);
}

static void
apply_entry(uint64 index, Batch *batch)
{
	RlogRecord	entry;
	RaftXactId	xact_id;

	/* apply_from() has looked at the first entry of the batch. */
	const bool	may_be_foreign = databases_are_all() && index != batch->first;

	read_entry(index, &entry, may_be_foreign);
	memcpy(&xact_id, entry.xact_id, sizeof(xact_id));
	if ((may_be_foreign && database_of(&entry) != my_database_number()) ||
		(entry.type == RAFT_ENTRY_DATA && is_later_than_batch(&entry, batch)))
	{
		batch->closed = true;	/* in the next transaction */
		return;
	}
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
		return;
	}
	if (apply_failures == 0 && parallel_is_wanted(&entry) && !member_is(MEMBER_WITNESS) && !repair_covers_any(index))
	{
		if (index != batch->first)
		{
			batch->closed = true;	/* in the next transaction */
			return;
		}
		parallel_plan(index, apply_scratch);
	}
	read_entry(index, &entry, true);
	if (entry.type == RAFT_ENTRY_DATA && batch->entries > 0 && ws_stands_alone(entry.data, entry.len))
	{
		batch->closed = true;	/* in the next transaction */
		return;
	}
	if (entry.index != index)
		elog(ERROR, "requested entry " UINT64_FORMAT ", got " UINT64_FORMAT, index, entry.index);
	if (database_of(&entry) != my_database_number() && index != apply_skipped_index)
		report_unreadable_entry(index, "entry is of a database that this member does not replicate", false);

	if (entry.type == RAFT_ENTRY_NOOP)
		batch->term = (RaftTermRun) {index, entry.term};
	switch (entry.type)
	{
		case RAFT_ENTRY_NOOP:
		case RAFT_ENTRY_CONF:
			break;
		case RAFT_ENTRY_DATA:
			if (is_small_change(&entry))
				apply_without_pacing(&entry, batch);
			else
				apply_logged_data(&entry, batch);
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
	Assert(apply_turn_is_mine());
	Assert(!IsTransactionOrTransactionBlock());
	memset(batch, 0, sizeof(*batch));
	batch->first = first;
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	deadlock_lock_contested();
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
	if (batch->term.term != 0)
		last_term_note(batch->term.first_index, batch->term.term);
	PopActiveSnapshot();
	if (batch->has_effect)
	{
		/* Neither another apply worker nor a session has committed an entry meanwhile. */
		Assert(apply_turn_is_mine());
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
is_transient_error(const ErrorData *edata)
{
	const int	sqlstate = edata->sqlerrcode;

	/* a GRANT that changed nothing has no entry, but writes its catalog row */
	if (sqlstate == ERRCODE_INTERNAL_ERROR)
		return !ddltrial_is_objection(sqlstate, edata->message);
	return sqlstate == ERRCODE_T_R_SERIALIZATION_FAILURE ||
		sqlstate == ERRCODE_QUERY_CANCELED ||
		sqlstate == ERRCODE_LOCK_NOT_AVAILABLE;
}

static const char *
failure_message(const ErrorData *edata)
{
	/* The error for a missing row has a hint, and says so itself. */
	if (repair_is_row_clash(edata) && edata->hint == NULL)
		return psprintf("a row of the log does not fit into table \"%s\": %s",
						edata->table_name, edata->message);
	return edata->message;
}

static const char *
failure_hint(const ErrorData *edata)
{
	if (edata->hint == NULL && repair_is_row_clash(edata))
		return "The table was changed outside of replication on this member; "
			"use quorum.resync_table to repair it.";
	return edata->hint;
}

static MemberCauses
cause_of_failure(const ErrorData *edata)
{
	if (error_is_of_newer_version(edata))
		return CAUSE_NEWER_FORMAT;
	return edata->sqlerrcode == ERRCODE_DISK_FULL && !error_is_raised_by_code(edata) ?
		CAUSE_DISK_FULL : 0;
}

/* Report a failure in quorum.status, and in the server log if it is new. in_batch: a later entry may be to blame. */
static void
report_failure(uint64 index, bool in_batch, const ErrorData *edata)
{
	char		reason[NODE_DETAIL_LEN];
	int64		now_us = node_monotonic_us();

	apply_failures++;
	failed_index = index;
	pg_atomic_write_u32(&apply_shared->has_reported_failure, 1);
	repair_note_stopped(true);
	if ((edata->sqlerrcode == ERRCODE_T_R_DEADLOCK_DETECTED || temp_conflict_resolve(edata) || role_temp_objects_resolve(edata)) &&
		apply_failures <= QUIET_CONFLICTS)
		return;
	if (apply_failures == 1 && (in_batch || is_transient_error(edata) || repair_is_row_clash(edata)))
		return;
	snprintf(reason, sizeof(reason), "stopped at entry " UINT64_FORMAT "%s: %s",
			 index, of_database, failure_message(edata));
	node_apply_stopped_by(index, cause_of_failure(edata), reason);
	heal_note_stop(reason, edata, log_is_unreadable);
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
	static bool is_first = true;	/* our predecessor may have stopped for another reason */

	if (apply_failures == 0 && !is_first && pg_atomic_read_u32(&apply_shared->has_reported_failure) == 0)
		return;
	is_first = false;
	pg_atomic_write_u32(&apply_shared->has_reported_failure, 0);
	apply_failures = 0;
	deadlock_forget_contested();
	repair_note_stopped(false);
	heal_note_stop(NULL, NULL, false);
	if (last_reason[0] != '\0')
		ereport(LOG,
				(errmsg("pg_quorum: entries of the log are applied again")));
	last_reason[0] = '\0';
	node_apply_stopped(0, NULL);
}

static void
count_batch(const Batch *batch)
{
	stats_add(STAT_APPLIED_ENTRIES, batch->entries);
	stats_add(STAT_APPLIED_ROWS, batch->rows);
	stats_add(STAT_APPLIED_BYTES, batch->bytes);
	stats_add(STAT_APPLIED_STATEMENTS, batch->statements);
}

/* For tests: each entry is applied late, as on a busy machine, but no fewer in a second. */
static void
be_late_for(uint64 index)
{
	static uint64 late_through = 0;

	if (index <= late_through)
		return;
	late_through = node_commit_index();
	node_nap(TEST_LATENESS_US);
}

/* If the entry is another database's, passes the turn to that database's worker, and returns true. */
static bool
leave_to_other_worker(uint64 index)
{
	RlogRecord	entry;

	/* If home cannot start a database's worker, home itself stops at that entry. So home must be able to skip the entry. */
	if ((!databases_are_all() && my_database_number() == HOME_DATABASE) || index == apply_skipped_index)
		return false;
	read_entry(index, &entry, true);
	if (database_of(&entry) == my_database_number())
		return false;
	log_cursor_leave_place(&cursor);
	further_workers_pass_turn(database_of(&entry));
	return true;
}

/*
 * Has the entry that cannot be applied been dealt with, or does another apply
 * worker want to do that?
 */
static bool
stopped_entry_resolved(void)
{
	return repair_wanted_here() || apply_turn_others_wait() ||
		(apply_failures > 0 && skip_is_ordered(node_applied_index() + 1));
}

/*
 * Sleep for the full time despite latch wakeups, unless there is work that
 * could resolve the failure.
 */
static void
apply_pause_ms(int64 duration_ms)
{
	int64		end_us = node_monotonic_us() + duration_ms * 1000;
	int64		left_us;

	while ((left_us = end_us - node_monotonic_us()) > 0 && !stopped_entry_resolved())
		jobworker_wait(Min(left_us / 1000 + 1, PAUSE_POLL_MS));
}

/* Apply our entries starting at `first`, or pass the turn on, or pause after a failure. */
static void
apply_from(uint64 first)
{
	uint64		last;
	int64		begun_us = node_monotonic_us();
	volatile bool good = true;
	volatile bool has_passed_turn = false;
	Batch		batch;

	if (first != failed_index)
		apply_failures = 0;

	/* After a failure, apply one entry at a time to isolate the culprit. */
	last = apply_failures ? first : node_apply_run_end(first, first + batch_entries - 1);
	if (WAIT_POINT_IS_SET("apply-late"))
		be_late_for(first);
	apply_skipped_index = apply_failures > 0 && skip_is_ordered(first) ? first : 0;
	pgstat_report_activity(STATE_RUNNING, "applying entries of the log");
	node_apply_busy(first);
	PG_TRY();
	{
		has_passed_turn = leave_to_other_worker(first);
		if (!has_passed_turn)
			apply_batch(first, last, &batch);
	}
	PG_CATCH();
	{
		ErrorData  *edata;

		if (apply_failures > 0)
			deadlock_note_contested();
		edata = apply_clean_up_after_error();
		node_apply_busy(0);
		if (!prepared_must_yield() && !apply_index_has_failed(edata->sqlerrcode))
			report_failure(node_applied_index() + 1, last > first, edata);
		FreeErrorData(edata);
		good = false;
	}
	PG_END_TRY();
	if (has_passed_turn)
		return;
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
	if (apply_failures > 0)
		apply_pause_ms(Min((int64) RETRY_FIRST_MS << Min(apply_failures - 1, 16), RETRY_LAST_MS));
}

/* ---------- what else there is to do ---------- */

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
exit_without_extension(void)
{
	MemberPhase phase = member_phase();

	if ((phase == PHASE_ALONE || phase == PHASE_STARTING) && !apply_extension_exists())
		proc_exit(1);			/* dropped: start again without cached state */
}

/* The tables have changed other than by entries. */
static void
forget_tables(void)
{
	apply_workers_end_all();	/* each has its own caches */
	close_reader();				/* the log may be another one */
	kinds_forget();
	prepared_tables_replaced();
	(void) cluster_version_read();
	if (!member_is(MEMBER_SYNCING))
		report_success();		/* an entry that has failed is behind us */
}

/* A catch-up that keeps failing falls back on a rebuild. The maintenance worker rests meanwhile. */
static void
heal_failed_catch_up(void)
{
	static const Chore table[] = {
		{
			.name = "heal this member",
			.worker = CHORE_IN_OWN_WORKER,
			.plan = heal_plan,
			.run = heal_run,
			.failed = heal_failed,
		},
		{0}
	};
	static List *chores = NIL;
	const ErrorData *edata = tablesync_catch_up_error();

	if (edata != NULL)
	{
		char		reason[NODE_DETAIL_LEN];

		snprintf(reason, sizeof(reason), "it cannot catch up: %s", edata->message);
		heal_note_failed_sync(reason, edata);
		if (chores == NIL)
			chores = chores_add(NIL, table, CHORE_IN_OWN_WORKER, NULL);
		if (!member_is(MEMBER_WITNESS))
			(void) chores_run(chores, 0);
	}
	else if (!member_is(MEMBER_SYNCING))
		heal_note_stop(NULL, NULL, false);
}

/* Returns the milliseconds until it should be called again. */
static long
follow_dissolution(void)
{
	TransactionId xid = member_dissolving_xid();

	if (!TransactionIdIsValid(xid))
		return LONG_MAX;
	if (!TransactionIdIsInProgress(xid))
	{
		forget_tables();
		exit_without_extension();
		hand_over_state(node_applied_index());
		member_finish_dissolution(xid);
	}
	return CATALOG_POLL_MS;
}

/* In home's worker. True: the tables are being replaced, so that no entry can be applied now. */
static bool
replace_tables(void)
{
	int64		pause_ms;

	WAIT_POINT("apply-before-sync");
	if (tablesync_prepare_rebuild())
		return true;
	if (!tablesync_iteration(&pause_ms))
		return false;
	apply_pause_ms(pause_ms);
	forget_tables();
	heal_failed_catch_up();
	return true;
}

static void
tidy_up(void)
{
	apply_hints_expire();
	prepared_tidy();
	parallel_close_reader();
	prefetch_close_idle_reader();
	if (!apply_turn_is_mine())
		log_cursor_close_if_idle(&cursor);
	if (my_database_number() == HOME_DATABASE)
	{
		publish_flushed();
		exit_without_extension();
	}
	pgstat_report_stat(true);	/* else its clock stops when we are idle */
}

/* Unlike Min(), it evaluates each argument once. */
static long
min_wait(long a, long b)
{
	return Min(a, b);
}

static void
main_loop(void)
{
	const bool	is_home = my_database_number() == HOME_DATABASE;
	int64		last_used_us = node_monotonic_us();
	int64		next_flush_us = last_used_us + FLUSH_INTERVAL_MS * INT64CONST(1000);

	for (;;)
	{
		uint64		first;
		int64		now_us;
		long		wait;
		bool		is_used;

		CHECK_FOR_INTERRUPTS();
		(void) jobworker_reload_config();	/* a backlog leaves no time to wait */
		apply_turn_serve_others();
		if (is_home)
			member_role_work();
		wait = ddl_lock_work();
		wait = min_wait(wait, is_home ? cluster_version_work() : LONG_MAX);
		wait = min_wait(wait, prepared_work());
		is_used = wait != LONG_MAX; /* DDL locks would end with this worker */
		wait = Min(wait, FLUSH_INTERVAL_MS);
		wait = min_wait(wait, is_home ? further_workers_serve_requests() : LONG_MAX);
		if (repair_wanted_here())
			serve_repair_request();
		if (is_home)
		{
			wait = min_wait(wait, follow_dissolution());
			if (replace_tables())
				continue;
			if (kinds_between_batches())
				hand_over_state(node_applied_index());
		}
		repair_tidy();
		if (!quorum_debug_apply_hold && apply_turn_is_mine() && node_apply_next(&first))
		{
			apply_from(first);
			is_used = true;
		}
		else
		{
			pgstat_report_stat(false);
			pgstat_report_activity(STATE_IDLE, NULL);
			if (is_home)
				jobworker_wait(wait);
			else
				further_worker_rest(wait, last_used_us);
		}
		now_us = node_monotonic_us();
		if (is_used)
			last_used_us = now_us;
		if (now_us >= next_flush_us)
		{
			tidy_up();
			next_flush_us = now_us + FLUSH_INTERVAL_MS * INT64CONST(1000);
		}
	}
}

/* ---------- start ---------- */

static void
at_exit(int code, Datum arg)
{
	node_apply_busy(0);
	if (my_database_number() == HOME_DATABASE)
	{
		tablesync_copy_abandon();
		node_tablesync_over();
	}
	jobworker_unlock_at_exit(code, arg);
	close_reader();
	apply_turn_detach(code != 0);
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

	apply_scratch = apply_make_record();
	MemoryContextSwitchTo(old);
}

static void
start_in_further_database(void)
{
	frame_connect(NULL, FRAME_OWN);
	StartTransactionCommand();
	snprintf(of_database, sizeof(of_database), " of database \"%s\"", get_database_name(MyDatabaseId));
	CommitTransactionCommand();
	(void) database_install_extension(NULL);
	replication_begin_applying();
	prepare_reading();
	repair_load();
	apply_turn_ready();
}

static void
start_at_home(void)
{
	uint64		progress;

	connect_to_database();
	replication_begin_applying();
	prepare_reading();
	pgstat_report_activity(STATE_IDLE, NULL);
	progress = apply_find_start(&origin);

	/*
	 * If only the worker restarted, shared memory is more recent than the
	 * origin.
	 */
	if (pg_atomic_read_u32(&apply_shared->announced) != 0)
		progress = node_applied_index();
	WAIT_POINT("apply-starting");
	hand_over_state(progress);
	repair_load();				/* before readers are let in */
	node_apply_ready(progress);
	pg_atomic_write_u32(&apply_shared->announced, 1);
	publish_flushed();
	tablesync_resume();
}

void
replication_apply_main(Datum arg)
{
	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	my_database_number_set(frame_worker_database());
	before_shmem_exit(at_exit, (Datum) 0);
	if (!apply_turn_attach())
		return;
	if (my_database_number() == HOME_DATABASE)
		start_at_home();
	else
		start_in_further_database();
	main_loop();
}

/* ---------- in an ahead session or a parallel worker ---------- */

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
	memset(&undecided_id, 0, sizeof(undecided_id));
	undecided.entries = 1;
	undecided.bytes += len;
	if (apply_scratch == NULL)
		prepare_reading();
	PushActiveSnapshot(GetTransactionSnapshot());
	apply_data(&entry, &undecided);
	undecided_id = xact_id;		/* only now: a failed attempt does not count */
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
	ordercommit_arm(index, commit_time);
}
