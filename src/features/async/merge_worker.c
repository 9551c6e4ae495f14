/*-------------------------------------------------------------------------
 *
 * merge_worker.c
 *		The background worker that merges and sends changes of asynchronous
 *		tables and calls merge functions. Its steps are in src/features/async/76_async.sql.
 *
 * Each step is one transaction, and all state is in tables: an error or a crash
 * costs one attempt. Each is flushed before it is visible: after a crash, rows
 * that sessions have seen must not go back, nor may the number of a batch be
 * given to other changes.
 *
 * Only one runs at a time: two would both make the next batch. The scheduler's
 * handle cannot see to that, since the worker can outlive the scheduler.
 *
 * In a deadlock with a session the merge must be the victim. Its
 * deadlock_timeout is the shorter one, and its lock_timeout ends a wait before
 * a session that closes the cycle later runs its own check. A batch locks many
 * rows and could lose every time, so the attempt after a deadlock locks the
 * tables instead. The attempt after a time-out delays the rows that are still
 * locked (merge_delay.c).
 *
 * It polls for the log. In node_wait_applied() it would count as a session, for
 * whose sake readers are canceled and schema statements overtake the merge.
 *
 * Merge functions hold up merging, and each other. So the tables' owners take
 * turns: the functions of one rest after a while, after an error, and for nine
 * times as long as a slow call has taken.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/vacuum.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "features/async/async_change.h"
#include "lib/shared_part.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/code_limit.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "lib/unreadable.h"
#include "lib/wait_point.h"
#include "features/async/async.h"
#include "node/apply_conflict.h"
#include "node/node.h"
#include "node/unsent.h"
#include "node/version.h"

PG_FUNCTION_INFO_V1(quorum_async_run_as_owner);
PG_FUNCTION_INFO_V1(quorum_async_unknown_command);

extern PGDLLEXPORT void merge_worker_main(Datum arg);

#define CLEANUP_MS		2000
#define CATCH_UP_US		INT64CONST(200000)
#define REST_MIN_MS		10
#define REST_MAX_MS		100
#define RETRY_MS		1000	/* after an unexpected error */
#define FUNCTION_MS		10000	/* limit for one call of a merge function */
#define STEPS_PER_ROUND 16		/* of one kind, so that the others are not
								 * starved */
#define VACUUM_CHANGES	50000
#define TURN_US			INT64CONST(500000)	/* of one owner's merge functions */
#define TURN_REST_US	(2 * REST_MAX_MS * INT64CONST(1000))

/* The result of a step that has failed, or returned NULL. */
#define NO_RESULT		(-1)

bool		async_is_merge_worker = false;

static int	step_sqlstate;		/* of the last step; 0 if it succeeded */
static int64 unvacuumed = 0;	/* changes sent since quorum.async_change was
								 * vacuumed */

/* async_oldest_delay() after the last merge. */
static uint64 oldest_delay = ASYNC_NO_DELAY;

/* An owner of tables whose merge functions were called; in TopMemoryContext. */
typedef struct MergeTurn
{
	Oid			owner;
	int64		used_us;		/* since its last rest */
	int64		rests_until_us;
} MergeTurn;

static List *turns = NIL;
static MergeTurn *current_turn = NULL;	/* of the last step, if it got that far */

typedef struct MergeWorkerShared
{
	pg_atomic_flag is_running;
	pg_atomic_uint32 failures;	/* of attempts to merge a batch */
	pg_atomic_uint64 trying_since_us;	/* to merge the next one; 0: not. The
										 * worker writes it. */
} MergeWorkerShared;

static MergeWorkerShared *shared;

void
merge_worker_shmem_init(void)
{
	if (shared_part(&shared, "pg_quorum merge worker", sizeof(*shared)))
	{
		pg_atomic_init_flag(&shared->is_running);
		pg_atomic_init_u32(&shared->failures, 0);
		pg_atomic_init_u64(&shared->trying_since_us, 0);
	}
}

uint32
merge_worker_failures(void)
{
	return pg_atomic_read_u32(&shared->failures);
}

void
merge_worker_fill_report(NodeReport *report)
{
	int64		since_us = (int64) pg_atomic_read_u64(&shared->trying_since_us);

	report->merge_stalled_s = since_us == 0 ? 0 : (uint32) ((node_monotonic_us() - since_us) / USECS_PER_SEC);
}

/* ---------- in the scheduler ---------- */

static bool
is_needed(void)
{
	return jobworker_execute("SELECT WHERE quorum._async_in_use()");
}

static void
start_worker(ChoreRun *run)
{
	static BackgroundWorkerHandle *handle = NULL;

	if (!pg_atomic_unlocked_test_flag(&shared->is_running) || jobworker_is_running(&handle))
		return;
	run->is_idle = !is_needed();
	if (!run->is_idle)
		run->lacks_slot = !jobworker_ensure(&handle, "pg_quorum merge worker", "merge_worker_main");
}

/* ---------- steps ---------- */

static int64
run_query(const char *query, int64 argument)
{
	char	   *result;

	PushActiveSnapshot(GetTransactionSnapshot());
	result = internal_sql_value(query, SQL_INT8(argument));
	PopActiveSnapshot();
	return result ? strtoi64(result, NULL, 10) : NO_RESULT;
}

/*
 * Autovacuum comes too rarely for a queue: scans step over dead entries, and
 * quorum.max_unsent counts them. Truncation blocks writers briefly, so it is done
 * only near that limit.
 */
static int64
run_vacuum(const char *table, int64 dead_rows)
{
	bool		truncate = async_changes_size() > quorum_max_unsent_kb / 2;
	List	   *parsed;

	if (!truncate && dead_rows < VACUUM_CHANGES)
		return dead_rows;
	MemoryContextReset(PortalContext);
	MemoryContextSwitchTo(PortalContext);	/* VACUUM has transactions of its
											 * own */
	parsed = raw_parser(psprintf("VACUUM (SKIP_LOCKED, PARALLEL 0, INDEX_CLEANUP on, "
								 "TRUNCATE %d) %s", truncate, own_table_in_sql(table)),
						RAW_PARSE_DEFAULT);
	ExecVacuum(make_parsestate(NULL), castNode(VacuumStmt, linitial_node(RawStmt, parsed)->stmt), true);
	return truncate;			/* an old snapshot may have prevented it:
								 * check again */
}

/* _async_unknown_command(request) - raises the error by which run_step() knows a newer version */
Datum
quorum_async_unknown_command(PG_FUNCTION_ARGS)
{
	report_newer_version("a batch of asynchronous changes was " WRITTEN_BY_NEWER,
						 psprintf("Its command %s is unknown.",
								  text_to_cstring(PG_GETARG_TEXT_PP(0))));
	PG_RETURN_VOID();
}

static int64
run_step(int64 (*step) (const char *text, int64 argument), const char *text, int64 argument)
{
	volatile int64 result;

	step_sqlstate = 0;
	PG_TRY();
	{
		SetCurrentStatementStartTimestamp();
		StartTransactionCommand();
		result = step(text, argument);
		CommitTransactionCommand();
	}
	PG_CATCH();
	{
		int			category = ERRCODE_TO_CATEGORY(geterrcode());
		bool		expected = category == ERRCODE_TRANSACTION_ROLLBACK || category == ERRCODE_OPERATOR_INTERVENTION ||
			category == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE;
		ErrorData  *edata;

		step_sqlstate = geterrcode();
		result = NO_RESULT;
		if (!expected)
			EmitErrorReport();
		edata = jobworker_catch(TopMemoryContext);
		/* This lasts until the server is restarted with another version. */
		if (error_is_of_newer_version(edata))
			node_apply_trouble(CAUSE_NEWER_FORMAT, edata->message);
		FreeErrorData(edata);
		if (!expected)
			node_nap(RETRY_MS * 1000L);
	}
	PG_END_TRY();
	return result;
}

static int64
run_merging(const char *query, int64 lock_tables)
{
	const int64 result = run_query(query, lock_tables);

	oldest_delay = async_oldest_delay(0, SnapshotSelf);
	return result;
}

/*
 * The tables of all roles are merged in one order, and any role can make such a table and lock it.
 * So if several roles have tables, an ordinary role's lock holds up the merge
 * for quorum.max_apply_delay at most.
 */
static int64
run_insisting(const char *query, int64 lock_tables)
{
	if (!catalog_version_at_least(PGQ_V1_4) ||
		run_query("SELECT quorum._async_is_held_up($1)::int", quorum_max_apply_delay_ms) != 1)
		return NO_RESULT;
	conflict_insist(0);
	return run_merging(query, lock_tables);
}

/* Returns how many batches were merged. */
static int
merge_batches(void)
{
	static const char query[] = "SELECT quorum._async_merge_next(lock_tables => $1 = 1)::int";
	int			merged;

	for (merged = 0; merged < STEPS_PER_ROUND; merged++)
	{
		const uint64 delay_before = oldest_delay;
		int64		result;
		bool		is_blocked;

		if (pg_atomic_read_u64(&shared->trying_since_us) == 0)
			pg_atomic_write_u64(&shared->trying_since_us, node_monotonic_us());
		result = run_step(run_merging, query, false);
		if (ERRCODE_TO_CATEGORY(step_sqlstate) == ERRCODE_TRANSACTION_ROLLBACK)
			result = run_step(run_merging, query, true);
		if (step_sqlstate == ERRCODE_LOCK_NOT_AVAILABLE)
		{
			merge_delay_stop_waiting();
			result = run_step(run_merging, query, false);
		}
		is_blocked = step_sqlstate == ERRCODE_LOCK_NOT_AVAILABLE;
		if (is_blocked &&
			node_monotonic_us() - (int64) pg_atomic_read_u64(&shared->trying_since_us) >
			quorum_max_apply_delay_ms * INT64CONST(1000))
			result = run_step(run_insisting, query, false);
		if (step_sqlstate != 0 || (is_blocked && result == NO_RESULT))
			pg_atomic_fetch_add_u32(&shared->failures, 1);
		else if (oldest_delay == ASYNC_NO_DELAY || oldest_delay != delay_before)
			pg_atomic_write_u64(&shared->trying_since_us, 0);
		if (result != 1)
			break;
	}
	return merged;
}

/*
 * The data directory may be a copy, or that of a former member, and its pending
 * changes may be in the log already. So nothing is sent before the log is merged.
 */
static bool
may_send(void)
{
	static uint32 checked_id = 0;
	static uint64 read_index = 0;
	uint32		id = node_id();

	if (checked_id == id)
		return true;
	if (read_index == 0 && !node_read_index(node_monotonic_us() + CATCH_UP_US, &read_index))
		read_index = 0;
	else if (node_applied_index() >= read_index && run_step(run_query, "SELECT quorum._async_adopt($1)::int", read_index) == 1)
	{
		checked_id = id;
		read_index = 0;
	}
	return checked_id == id;
}

/* A transaction that dissolves the cluster may found another, while we still see the changes of the former. */
static int64
run_sending(const char *query, int64 member)
{
	LockRelationOid(relid_by_name("quorum", "async_progress"), RowShareLock);	/* which it has emptied */
	return run_query(query, member);
}

/* A reading of the clock from before the batch in quorum.async_sending was made; 0 if we have none. */
static HlcWord batch_made_after = 0;

static int64
run_preparing(const char *query, int64 member)
{
	UnsentState own = unsent_own();

	if (own.written > own.sent && !internal_sql_has_rows(relid_by_name("quorum", "async_sending")))
		batch_made_after = hlc_word_from_timestamp(clock_next());
	return run_sending(query, member);
}

/* Returns the number of changes in the batch, and whether more are waiting. */
static int64
send_batch(bool *backlog)
{
	static int64 submitted_index = 0;
	int64		count;
	int64		is_complete;
	int64		deadline_us;

	if (submitted_index > (int64) node_applied_index() && submitted_index <= (int64) node_known_commit_index())
		return 0;
	async_batch_read_at = node_applied_index();
	count = run_step(run_preparing, "SELECT quorum._async_prepare_batch($1)", node_id());
	if (count <= 0)
		return 0;
	WAIT_POINT("batch-prepared");
	submitted_index = run_step(run_sending, "SELECT quorum._async_submit(batch, coalesce(seen, 0), table_ids, changes) "
							   "FROM quorum.async_sending WHERE node_id = $1", node_id());
	if (submitted_index == NO_RESULT)
		return 0;
	is_complete = run_step(run_query, "SELECT (seen IS NOT NULL)::int FROM quorum.async_sending WHERE node_id = $1", node_id());
	*backlog = is_complete == 0;

	/* Readers on other members need not wait for our own merge, which may be held up. */
	if (is_complete == 1)
		unsent_note_progress(batch_made_after, (uint64) submitted_index, unsent_own().merged_index);
	deadline_us = node_monotonic_us() + CATCH_UP_US;
	while ((int64) node_applied_index() < submitted_index && node_monotonic_us() < deadline_us)
		node_pause(1);
	unvacuumed += count;
	return count;
}

static MergeTurn *
turn_of(Oid owner)
{
	MergeTurn  *turn;

	foreach_ptr(MergeTurn, known, turns)
		if (known->owner == owner)
			return known;
	turn = append_new_in(TopMemoryContext, &turns, MergeTurn);
	turn->owner = owner;
	return turn;
}

/* The step for quorum._async_call_next(), with the owners whose functions rest. */
static int64
run_call(const char *query, int64 member)
{
	StringInfoData resting;
	const char *called;

	initStringInfo(&resting);
	foreach_ptr(const MergeTurn, turn, turns)
		if (turn->rests_until_us > node_monotonic_us())
			appendStringInfo(&resting, "%s%u", resting.len > 0 ? "," : "", turn->owner);
	if (resting.len == 0)
		return run_query(query, member);
	PushActiveSnapshot(GetTransactionSnapshot());
	called = internal_sql_get_result(psprintf("SELECT quorum._async_call_next(" INT64_FORMAT ", '{%s}')", member, resting.data));
	PopActiveSnapshot();
	return called[0] == 't';
}

/* False: there was none to call, or the call has to be repeated. */
static bool
call_merge_function(void)
{
	int64		begun_us = node_monotonic_us();
	bool		called;
	int64		took_us;

	current_turn = NULL;
	called = run_step(run_call, "SELECT quorum._async_call_next($1)::int", node_id()) == 1;
	if (current_turn == NULL)
		return called;
	took_us = node_monotonic_us() - begun_us;
	current_turn->used_us += took_us;
	if (current_turn->used_us > TURN_US || !called)
	{
		current_turn->used_us = 0;
		current_turn->rests_until_us = node_monotonic_us() + (took_us > 2 * TURN_US ? 9 * took_us : TURN_REST_US);
	}
	return called;
}

/*
 * A transaction's changes have timestamps from before its commit. So one that committed before our
 * reading of the clock, and before the oldest pending change was made, has been through the log.
 */
static int64
run_progress(const char *query, int64 unused)
{
	UnsentState own = unsent_own();
	HlcWord		sent = 0;
	int64		merged_index;

	if (own.written > own.sent)
	{
		HlcWord		now = hlc_word_from_timestamp(clock_next());
		HlcWord		oldest;

		PushActiveSnapshot(GetTransactionSnapshot());
		oldest = async_oldest_pending(GetActiveSnapshot());
		PopActiveSnapshot();
		sent = Min(now, oldest - 1);
	}
	merged_index = run_query(query, unused);
	if (merged_index != NO_RESULT)
		unsent_note_progress(sent, (uint64) merged_index,
							 Min((uint64) merged_index, oldest_delay - 1));
	return merged_index;
}

/* Tells read and write levels how far we are. A schema change or a table sync may have merged too. */
static void
report_progress(bool has_merged)
{
	static uint64 reported_at = 0;
	UnsentState own = unsent_own();

	if (!has_merged && own.written <= own.sent && reported_at == node_applied_index())
		return;
	reported_at = node_applied_index();
	(void) run_step(run_progress, "SELECT merged FROM quorum.async_progress", 0);
}

/* One round of all steps. Returns how long to rest. */
static long
run_round(long last_rest_ms)
{
	const uint64 delay_before = oldest_delay;
	bool		backlog = false;
	int64		sent = may_send() ? send_batch(&backlog) : 0;
	int			merged = merge_batches();
	int			called = 0;

	report_progress(merged > 0 || oldest_delay != delay_before);
	while (called < STEPS_PER_ROUND && call_merge_function())
		called++;
	if (called > 0)
		frame_reset_session();
	if (backlog || merged == STEPS_PER_ROUND || called > 0)
		return 0;

	/* A batch has a fixed cost, so resting longer under load saves CPU time. */
	return Min(sent > 0 ? REST_MIN_MS + sent : Max(2 * last_rest_ms, REST_MIN_MS), REST_MAX_MS);
}

/* ---------- chores ---------- */

/* A server that is joining has only some of its tables. */
static bool
is_ready(ChoreRun *run)
{
	return member_may(NEED_MEMBERSHIP) && node_applied_index() > 0;
}

static void
exit_if_needless(void)
{
	if (!is_needed())
		proc_exit(0);
}

static void
trim_conflicts(void)
{
	static int64 checked = 0;

	checked = run_step(run_query, "SELECT quorum._async_trim_conflicts($1)", checked);
}

static void
clean_up(ChoreRun *run)
{
	const long *rest_ms = run->arg;

	(void) run_step(run_query, "SELECT quorum._async_cleanup($1)", node_id());
	if (*rest_ms > 0 && unvacuumed != 0)
		unvacuumed = run_step(run_vacuum, "async_change", unvacuumed);
}

const Chore merge_worker_chores[] = {
	{
		.name = "start the merge worker",
		.worker = CHORE_IN_SCHEDULER,
		.needs = CHORE_NEEDS(MERGE),
		.retry_ms = RETRY_MS,
		.run = start_worker,
	},
	{
		.name = "look for asynchronous tables",
		.worker = CHORE_IN_OWN_WORKER,
		.starts_late = true,
		.period_ms = CLEANUP_MS,
		.call = exit_if_needless,
	},
	{
		/* This reads all conflicts. */
		.name = "delete old conflicts",
		.worker = CHORE_IN_OWN_WORKER,
		.starts_late = true,
		.period_ms = CLEANUP_MS,
		.rest_factor = 9,
		.plan = is_ready,
		.call = trim_conflicts,
	},
	{
		.name = "clean up after merging",
		.worker = CHORE_IN_OWN_WORKER,
		.starts_late = true,
		.period_ms = CLEANUP_MS,
		.plan = is_ready,
		.run = clean_up,
	},
	{0}
};

/* ---------- the worker ---------- */

static void
at_exit(int code, Datum arg)
{
	/* After a failure, the next worker meets the same batch. */
	if (code == 0)
		pg_atomic_write_u64(&shared->trying_since_us, 0);
	unsent_attach_worker(false);
	pg_atomic_clear_flag(&shared->is_running);
}

void
merge_worker_main(Datum arg)
{
	static const char *const settings[][2] = {
		{"deadlock_timeout", "10ms"},
		{"lock_timeout", "100ms"},
		{"quorum.commit_timeout", "3s"},
	};
	long		rest_ms = 0;
	const List *chores = chores_add(NIL, merge_worker_chores, CHORE_IN_OWN_WORKER, &rest_ms);

	if (!pg_atomic_test_set_flag(&shared->is_running))
		proc_exit(0);
	on_shmem_exit(at_exit, (Datum) 0);
	async_is_merge_worker = true;
	unsent_attach_worker(true);
	jobworker_begin();
	frame_fix_settings(settings, lengthof(settings));
	PortalContext = AllocSetContextCreate(TopMemoryContext, "merge worker vacuum", ALLOCSET_DEFAULT_SIZES);
	for (;;)
	{
		rest_ms = is_ready(NULL) ? run_round(rest_ms) : REST_MAX_MS;
		(void) chores_run(chores, 0);
		pgstat_report_stat(false);
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		node_pause(unsent_take_hurry() ? Min(rest_ms, 1) : rest_ms);
		(void) jobworker_reload_config();
	}
}

/* A call that is canceled is repeated. Another server's time-out has the same SQLSTATE, but is a failure. */
static void
execute_statement(void *statement)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		internal_sql_execute(statement);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		if (geterrcode() == ERRCODE_QUERY_CANCELED && !error_is_cancel_signal(CopyErrorData()))
			errcode(ERRCODE_EXTERNAL_ROUTINE_EXCEPTION);
		PG_RE_THROW();
	}
	PG_END_TRY();
}

/* _async_run_as_owner(rel, statement) - for merge functions, with a time limit */
Datum
quorum_async_run_as_owner(PG_FUNCTION_ARGS)
{
	SavedRole	saved;

	current_turn = turn_of(user_code_owner_of(PG_GETARG_OID(0)));
	internal_sql_begin_as(&saved, current_turn->owner);
	code_limit_set(FUNCTION_MS);
	code_limit_run(execute_statement, text_to_cstring(PG_GETARG_TEXT_PP(1)), false);
	internal_sql_end(&saved);
	PG_RETURN_VOID();
}
