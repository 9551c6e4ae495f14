/*-------------------------------------------------------------------------
 *
 * trial_stream.c
 *		Sends a transaction's schema statements to the other members, as early as is safe.
 *
 * They go to a trial session on each member (apply/trial_session.c), whose connection we keep for
 * the next transaction. Where several members write, the write set is sent at COMMIT, since the
 * trial has to take over the DDL locks.
 *
 * The one writer lets the members work beside it. After each statement it sends the records so far,
 * as a piece. A slow statement is even sent before it runs, in the form that its record is likely
 * to have (ddl/statements/forecast.c). The last piece follows at COMMIT, with the digests.
 *
 * An early piece only saves time. If the record turns out otherwise, or a savepoint undoes what
 * was sent, we hang up and send the whole write set at COMMIT. A member gives up on early
 * pieces as soon as they are in anyone's way, and its errors reach no client.
 *
 * All state is process-local.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "ddl/ddl_internal.h"
#include "ddl/remote/ddl_trial.h"
#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"
#include "lib/bytes.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "rows/capture.h"
#include "rows/log_command.h"
#include "rows/schema_log.h"
#include "rows/session.h"
#include "rows/store/apply.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"

#define EARLY_LOCK_WAIT_MS	50
#define PIECE_INTERVAL_US	2000	/* quicker statements share a piece */

typedef struct Records
{
	NodePart	bytes;
	uint32		count;
} Records;

/* In TopTransactionContext, and gone with it. */
typedef struct Trial
{
	MemoryContextCallback forget;
	MemberStream *stream;		/* NULL: the members have nothing */
	bool		is_over;		/* no further piece is sent early */
	NodePart	forecast;		/* of the statement that runs, or that has failed */
	uint64		forecast_index; /* the applied index when that was sent */
	int64		sent_us;		/* when the last early piece was */
} Trial;

static Trial *trial = NULL;

static void
forget_trial(void *arg)
{
	trial = NULL;
}

/* ---------- sending ---------- */

static void
open_stream(int lock_wait_ms, bool is_early)
{
	const RaftXactId id = commit_xact_id();
	uint8		head[TRIAL_HEAD_SIZE];

	put_u64(put_u32(put_u32(head, id.node), id.incarnation), id.counter);
	*put_u32(head + 16, lock_wait_ms) = is_early;
	trial->stream = member_stream_resume(TRIAL_APPLICATION_NAME, "CALL quorum._make_trials()",
										 (NodePart) {head, sizeof(head)});
}

/* The parts begin with room for the prefix. */
static void
send_piece(NodePart *parts, int nparts, bool last)
{
	static uint8 prefix[STREAM_PREFIX_SIZE];
	Size		len = 0;

	for (int i = 1; i < nparts; i++)
		len += parts[i].len;
	*put_u64(put_u64(prefix, node_snapshot_index()), len) = last;
	parts[0] = (NodePart) {prefix, sizeof(prefix)};
	member_stream_send(trial->stream, parts, nparts, last, MEMBER_WHILE_REACHABLE,
					   last ? NULL : stream_grace());
}

static void
send_early(Records records, NodePart forecast)
{
	uint8		header[WS_HEADER_SIZE];
	NodePart	parts[] = {{0}, {header, sizeof(header)}, records.bytes, forecast};

	if (trial->stream == NULL)
		open_stream(EARLY_LOCK_WAIT_MS, true);
	ws_encode_header(header, WS_FLAG_PIECE, 0, records.count + (forecast.len > 0), 0);
	send_piece(parts, lengthof(parts), false);
	trial->sent_us = node_monotonic_us();
}

/* The members roll back what they have. */
static void
hang_up(void)
{
	List	   *failed;

	if (trial->stream != NULL)
		(void) member_stream_end(trial->stream, &failed);
	*trial = (Trial) {.forget = trial->forget,.is_over = true};
}

/* ---------- early pieces ---------- */

static void
begin_trial(void)
{
	if (trial != NULL)
		return;
	trial = MemoryContextAllocZero(TopTransactionContext, sizeof(Trial));
	trial->forget.func = forget_trial;
	MemoryContextRegisterResetCallback(TopTransactionContext, &trial->forget);
}

/*
 * Rows may be on their way already, to other sessions. And a member finds the asynchronous tables
 * of a statement by the keys, which only the last piece has.
 */
static bool
may_send_early(const DdlPlan *plan)
{
	if (plan->outer != NULL || plan->can_only_skip || !writer_is_here() || !writer_is_single() ||
		node_is_alone())
		return false;
	if (trial == NULL)
	{
		begin_trial();
		trial->is_over = !cluster_version_at_least(PGQ_V1_4) || tables_asynchronous_ids() != NIL;
	}
	trial->is_over |= trial->stream == NULL && writeset_taken_bytes() != 0;
	return !trial->is_over;
}

/* Some of our commands would take effect at once, as the session registers only at the end. */
static bool
can_go_early(Records records)
{
	WsReader	rd = {.data = records.bytes.data,.len = records.bytes.len,
	.kind = WS_KIND_TRANSACTION,.nrecords = records.count};
	WsRecord   *record = apply_make_record();

	while (ws_read_record(&rd, record))
		if (record->type != 'X' ? strchr("MPIUDT", record->type) == NULL : record->role.len == 0 &&
			log_command_of(record->statement.data, record->statement.len, NULL) != LOG_CHECK_ROWS)
			return false;
	return true;
}

/* Takes the records that are not sent yet. False: we have had to hang up instead. */
static bool
take_records(Records *records)
{
	*records = (Records) {0};
	writeset_contents.statements = true;	/* or rows might stream without those that we take */
	if (writeset_has_piece(0))
		writeset_take_piece(&records->bytes, &records->count);
	if (writeset_taken_bytes() != writeset_record_bytes() || !can_go_early(*records))
		hang_up();
	return !trial->is_over;
}

void
trial_stream_before_statement(DdlPlan *plan)
{
	Records		records;
	NodePart	forecast;
	uint32		count;

	if (trial != NULL && trial->forecast.len > 0 && plan->outer == NULL)
		hang_up();				/* the last statement has failed in a savepoint */
	if (!may_send_early(plan) || (plan->forecast = ddl_forecast(plan)) == NULL ||
		!take_records(&records))
		return;
	writeset_divert();
	ddl_put_statement(plan->forecast, false, NIL);
	forecast.data = writeset_diverted(&forecast.len, &count);
	forecast.data = memcpy(MemoryContextAlloc(TopTransactionContext, forecast.len), forecast.data,
						   forecast.len);
	writeset_divert_end();
	trial->forecast = forecast;
	trial->forecast_index = node_snapshot_index();
	send_early(records, forecast);
}

/*
 * Removes the forecast from the beginning of the records, or returns false.
 *
 * The members may have run the statement before another schema change that it has seen here. That
 * does not matter to one which uses nothing but its locked table, as a restore's index builds do.
 */
static bool
forecast_has_come_true(const DdlPlan *plan, Records *records)
{
	WsReader	rd = {.data = records->bytes.data,.len = records->bytes.len,
	.kind = WS_KIND_TRANSACTION,.nrecords = records->count};
	WsRecord   *record = apply_make_record();
	const NodePart forecast = trial->forecast;
	Size		start = 0;

	if ((IsA(plan->stmt, CreateStmt) || ddl_summarize(plan->stmt).index_computes ||
		 plan->calls_functions) && schema_log_latest_of_server() > trial->forecast_index)
		return false;

	/* The record of the command's number precedes the statement's, which does not need it. */
	for (; ws_read_record(&rd, record) && record->type == 'M'; start = rd.pos)
		records->count--;
	if (rd.pos - start != forecast.len || memcmp(rd.data + start, forecast.data, forecast.len) != 0)
		return false;
	*records = (Records) {{rd.data + rd.pos, rd.len - rd.pos}, records->count - 1};
	trial->forecast.len = 0;
	return true;
}

void
trial_stream_after_statement(const DdlPlan *plan)
{
	Records		records;

	if (plan->forecast == NULL &&
		(!plan->sent || plan->effect == GRANT_CHANGES_NOTHING || trigger_switches_may_cancel() ||
		 !may_send_early(plan) || node_monotonic_us() < trial->sent_us + PIECE_INTERVAL_US))
		return;
	if (trial->is_over || !take_records(&records) ||
		(plan->forecast != NULL && !forecast_has_come_true(plan, &records)))
		hang_up();
	else if (records.count > 0)
		send_early(records, (NodePart) {0});
}

/* ---------- at COMMIT ---------- */

/* False: what the members have is not the beginning of the write set. */
static bool
send_rest(const NodePart *sealed)
{
	const uint8 *head = sealed[0].data;
	const NodePart keys = {head + WS_HEADER_SIZE, sealed[0].len - WS_HEADER_SIZE};
	uint8		header[WS_HEADER_SIZE];
	NodePart	parts[] = {{0}, {header, sizeof(header)}, keys, sealed[1]};
	uint32		count;

	if (trial->forecast.len > 0 || !writeset_last_piece(&parts[3], &count))
		return false;
	ws_encode_header(header, WS_FLAG_PIECE | (writeset_contents.large ? WS_FLAG_LARGE : 0),
					 keys.len / WS_KEY_SIZE, count, get_u64(head + 16));
	send_piece(parts, lengthof(parts), true);
	return true;
}

MemberStream *
trial_stream_finish(const NodePart *parts, bool may_begin, int lock_wait_ms, bool *was_early)
{
	NodePart	whole[] = {{0}, parts[0], parts[1]};

	begin_trial();
	*was_early = trial->stream != NULL && send_rest(parts);
	if (*was_early)
		return trial->stream;
	hang_up();
	if (!may_begin || !cluster_version_at_least(PGQ_V1_4))
		return NULL;
	open_stream(lock_wait_ms, false);
	send_piece(whole, lengthof(whole), true);
	return trial->stream;
}
