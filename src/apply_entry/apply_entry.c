/*-------------------------------------------------------------------------
 *
 * apply_entry.c
 *		Applying the records of one entry, and cleaning up if that fails.
 *
 * All ways to apply share this: the worker's loop, ahead sessions, trials,
 * prepared transactions and a catch-up. It calls none of them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "apply_entry/apply_entry.h"
#include "apply_entry/prefetch.h"
#include "apply_entry/repair_ahead.h"
#include "ddl/ddl.h"
#include "rows/locks/ddl_lock.h"
#include "feature.h"
#include "lib/background_job.h"
#include "lib/code_limit.h"
#include "lib/unreadable.h"
#include "lib/wait_point.h"
#include "node/apply_conflict.h"
#include "node/listeners.h"
#include "node/raft_worker/entry_kind.h"
#include "pg/decoding.h"
#include "rows/capture.h"
#include "rows/large/large_object.h"
#include "rows/large/staged_rows.h"
#include "rows/cover.h"
#include "rows/log_command.h"
#include "rows/schema_log.h"
#include "rows/store/apply.h"
#include "rows/tables.h"

uint64		apply_skipped_index = 0;
WsRecord   *apply_scratch = NULL;
bool		apply_is_at_statement = false;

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
 * Limit the time of users' functions. They get three times as long as they may have had on the
 * origin. An ahead session holds up no other entry, so it needs a limit only for a statement that
 * is skipped when the time is over.
 */
static void
limit_evaluation(int64 origin_ms, bool is_skippable)
{
	if (quorum_max_evaluation_time_ms > 0)
		code_limit_set(MyProcPort == NULL || is_skippable ? quorum_max_evaluation_time_ms + 3 * origin_ms : 0);
}

/* From the start of the record's statement to the commit, or to now if that is yet to come. */
static int64
statement_duration_ms(const WsRecord *record, RaftTimestamp committed)
{
	if (committed.physical_us == 0)
		committed.physical_us = GetCurrentTimestamp();
	for (uint32 i = 0; i < record->nsettings; i++)
		if (strcmp(pnstrdup(record->setting_names[i].data, record->setting_names[i].len), WS_STATEMENT_TIME) == 0)
			return TimestampDifferenceMilliseconds(strtoi64(pnstrdup(record->setting_values[i].data, record->setting_values[i].len), NULL, 10),
												   (TimestampTz) committed.physical_us);
	return 0;
}

/* A user's statement must not see pending changes of asynchronous tables. */
static void
apply_schema_record(const WsReader *rd, WsRecord *record)
{
	List	   *async_ids = record->role.len > 0 ? features_tables_of_entry(rd) : NIL;

	FEATURES_CALL(rewind_tables, async_ids);
	apply_statement(record);
	FEATURES_CALL(replay_tables, async_ids);
}

void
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
is_truncation(const WsRecord *rec)
{
	return rec->type == 'T' ||
		(rec->type == 'X' && log_command_of(rec->statement.data, rec->statement.len, NULL) == LOG_TRUNCATE_PARTITION);
}

/*
 * Applies part of an entry that is skipped. No comparison or repair includes the extension's
 * tables, such as those of sagas and idempotency keys. Their rows may be what cannot be applied, so
 * they get one attempt.
 */
static void
apply_own_rows(WsReader rd, uint64 index)
{
	static uint64 attempted = 0;
	WsRecord   *record = apply_scratch;
	WsReader	chunk = {0};

	if (attempted == index || member_is(MEMBER_WITNESS))
		return;
	attempted = index;
	apply_rows_entry(&rd);
	while (staged_read_record(&rd, &chunk, record))
	{
		if (record->type == 'M' || (strchr("IUD", record->type) != NULL && record->table_id >= TABLES_FIRST_OWN_ID))
			apply_rows_record(record);
	}
	apply_rows_entry_done();
}

/* The caller checked the type. */
void
apply_data(const RlogRecord *entry, Batch *batch)
{
	WsReader	rd;
	WsRecord   *record = apply_scratch;
	WsReader	whole;
	WsReader	chunk = {0};
	bool		has_statements = false;
	bool		has_users_rows = false;
	bool		in_truncate = false;
	bool		is_witness = member_is(MEMBER_WITNESS);
	RaftXactId	xact_id;

	Assert(replication_is_applying());
	Assert(IsTransactionState());
	memcpy(&xact_id, entry->xact_id, sizeof(xact_id));
	memcpy(&batch->timestamp, entry->timestamp, sizeof(batch->timestamp));
	replication_note_entry(xact_id.node);
	if (entry->index == apply_skipped_index)
	{
		/* The other members have run its statements, and so must one that catches up from here. */
		if (ws_read_open(&rd, entry->data, entry->len) && rd.kind == WS_KIND_TRANSACTION && rd.database == my_database_number())
		{
			schema_log_note(rd, xact_id.node);
			apply_own_rows(rd, entry->index);
		}
		cover_note_applying(&rd);
		ddl_lock_entry_applied(xact_id);
		listeners_close();		/* the entry may have had notifications */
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
	apply_is_at_statement = false;
	cover_note_applying(&rd);
	limit_evaluation(0, false);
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
				limit_evaluation(statement_duration_ms(record, batch->timestamp), record->may_fail);
				has_statements |= schema_log_keeps(record);
				apply_is_at_statement = true;
				apply_schema_record(&rd, record);
				apply_is_at_statement = false;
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
				if (chunk.data != NULL)
					prefetch_before_row(record, &chunk, 0);
				else
					prefetch_before_row(record, &rd, batch->first != 0 ? entry->index : 0);
				apply_rows_record(record);
				prefetch_after_row();
				has_users_rows |= record->table_id < TABLES_FIRST_OWN_ID;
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
	if ((has_statements || ((rd.flags & WS_FLAG_PIECE) != 0 && schema_log_has_notes())) &&
		!is_witness)
		schema_log_note(whole, xact_id.node);
	if (has_users_rows)
		cover_note_rows_of(xact_id.node);
	apply_rows_entry_done();
	ddl_lock_entry_applied(xact_id);
	batch->has_effect = true;
}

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

/* ---------- after a failure ---------- */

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
